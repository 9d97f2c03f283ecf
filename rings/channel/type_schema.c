/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Printing, parsing and comparing types. A table of fields is first printed as a schema, so one
 * parser checks all types: those of programs, of shared memory and of other hosts.
 */
#include "rings/channel/type.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define NATIVE (__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__ ? '<' : '>')
#define SWAPPED (NATIVE == '<' ? '>' : '<')
#define NAME_BYTES (PETAL_CHANNEL_TYPE_NAME_MAX + 1)
#define ALIGNMENT_MAX 4096u

static __attribute__((format(printf, 2, 3))) bool
fail(struct channel_type_reason *reason, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(reason->text, sizeof(reason->text), format, arguments);
	va_end(arguments);
	return false;
}

/* A copy owns everything that its constant pointers point to. */
static void *owned(const void *pointer)
{
	return (void *)(uintptr_t)pointer;
}

void petal_channel_type_free(struct petal_channel_type *type)
{
	if (!type)
		return;
	for (uint32_t i = 0; i < type->field_count; i++) {
		free(owned(type->fields[i].name));
		petal_channel_type_free(owned(type->fields[i].type));
	}
	free(owned(type->fields));
	free(owned(type->schema));
	free(owned(type->encoding));
	free(owned(type->name));
	free(type);
}

static bool is_identifier(const char *name)
{
	return !name[strspn(name, "abcdefghijklmnopqrstuvwxyz_0123456789"
				  "ABCDEFGHIJKLMNOPQRSTUVWXYZ")];
}

/* ---- from fields to a schema ---- */

static bool struct_print(FILE *out, const struct petal_channel_type *type,
			 uint32_t depth, struct channel_type_reason *reason);

static bool field_print(FILE *out, const struct petal_channel_field *field,
			uint32_t depth, struct channel_type_reason *reason)
{
	int order = field->is_swapped ? SWAPPED : NATIVE;

	if (!field->item_bytes || field->bytes % field->item_bytes ||
	    (field->kind == 'T' &&
	     (!field->type || field->type->bytes != field->item_bytes)))
		return fail(
			reason,
			"the size of the field '%s' is no multiple of that of its type",
			field->name);
	fprintf(out, "('%s',", field->name);
	if (field->kind == 'S')
		fprintf(out, "'|S%u'", field->bytes);
	else if (field->kind != 'T')
		fprintf(out, "'%c%c%u'", field->item_bytes == 1 ? '|' : order,
			field->kind, field->item_bytes);
	else if (!struct_print(out, field->type, depth + 1, reason))
		return false;
	if (field->kind != 'S' && field->bytes != field->item_bytes)
		fprintf(out, ",(%u,)", field->bytes / field->item_bytes);
	fputc(')', out);
	return true;
}

static bool struct_print(FILE *out, const struct petal_channel_type *type,
			 uint32_t depth, struct channel_type_reason *reason)
{
	const struct petal_channel_field *field = type->fields;
	uint32_t end = 0;

	if (depth == PETAL_CHANNEL_TYPE_DEPTH_MAX)
		return fail(reason, "it has more than %u levels of structs",
			    depth);
	fputc('[', out);
	for (uint32_t i = 0; i < type->field_count; i++) {
		if (!field || field->size < sizeof(*field) || !field->name ||
		    !is_identifier(field->name))
			return fail(
				reason,
				"its field %u lacks its size, or a name of letters, digits and '_'",
				i + 1);
		if (field->offset < end ||
		    (uint64_t)field->offset + field->bytes > type->bytes)
			return fail(
				reason,
				"the field '%s' is out of place: expected each "
				"field once, in the order of the struct",
				field->name);
		fputs(i ? "," : "", out);
		if (field->offset > end)
			fprintf(out, "('','|V%u'),", field->offset - end);
		if (!field_print(out, field, depth, reason))
			return false;
		end = field->offset + field->bytes;
		field = (const void *)((const char *)field + field->size);
	}
	if (end && type->bytes > end)
		fprintf(out, ",('','|V%u')", type->bytes - end);
	fputc(']', out);
	return true;
}

static int length_check(size_t length, struct channel_type_reason *reason)
{
	if (length <= PETAL_CHANNEL_SCHEMA_MAX)
		return 0;
	fail(reason, "its schema has %zu bytes: expected at most %u", length,
	     PETAL_CHANNEL_SCHEMA_MAX);
	return -EINVAL;
}

/* Replaces the schema of @to by that of the fields of @from. */
static int schema_print(struct petal_channel_type *to,
			const struct petal_channel_type *from,
			struct channel_type_reason *reason)
{
	char *text = NULL;
	size_t length = 0;
	FILE *out = open_memstream(&text, &length);
	int err;

	if (!out)
		return -ENOMEM;
	err = !struct_print(out, from, 0, reason) ? -EINVAL
	      : ferror(out)                       ? -ENOMEM
						  : 0;
	if (fclose(out) || !text)
		err = -ENOMEM;
	free(owned(to->schema));
	to->schema = text;
	to->schema_bytes = (uint32_t)length;
	return err ? err : length_check(length, reason);
}

/* ---- from a schema to fields ---- */

struct parser {
	const char *start, *at;
	struct channel_type_reason *reason;
	bool lacks_memory;
};

static bool expected(struct parser *parser, const char *what)
{
	return fail(parser->reason, "expected %s at byte %td of its schema",
		    what, parser->at - parser->start);
}

static bool is_allocated(struct parser *parser, const void *pointer)
{
	parser->lacks_memory |= !pointer;
	return pointer != NULL;
}

static bool skip(struct parser *parser, char token)
{
	parser->at += strspn(parser->at, " \t\n");
	if (*parser->at != token)
		return false;
	parser->at++;
	return true;
}

static bool need(struct parser *parser, char token)
{
	return skip(parser, token) ||
	       expected(parser, (char[]){ '"', token, '"', '\0' });
}

static bool string_parse(struct parser *parser, char text[NAME_BYTES])
{
	size_t length;

	if (!need(parser, '\''))
		return false;
	length = strcspn(parser->at, "'");
	if (length >= NAME_BYTES)
		return expected(parser, "a shorter name");
	memcpy(text, parser->at, length);
	text[length] = '\0';
	parser->at += length;
	return need(parser, '\'');
}

/* Return: a number up to the length of a message; 0: there is none. */
static uint32_t number_parse(const char **at)
{
	uint64_t number = 0;

	for (; **at >= '0' && **at <= '9'; ++*at) {
		number = number * 10 + (uint64_t)(**at - '0');
		if (number > PETAL_CHANNEL_LENGTH_MAX)
			return 0;
	}
	return (uint32_t)number;
}

static bool has_valid_size(const struct petal_channel_field *field)
{
	uint32_t bytes = field->bytes;

	if (field->kind == 'i' || field->kind == 'u')
		return bytes && bytes <= 16 && !(bytes & (bytes - 1));
	if (field->kind == 'f')
		return bytes == 4 || bytes == 8;
	if (field->kind == 'b')
		return bytes == 1;
	return bytes && (field->kind == 'S' || field->kind == 'V');
}

static bool scalar_parse(struct parser *parser,
			 struct petal_channel_field *field)
{
	char code[NAME_BYTES] = "";
	const char *at = code + 2;

	if (!string_parse(parser, code))
		return false;
	field->kind = code[1];
	field->bytes = number_parse(&at);
	field->item_bytes =
		field->kind == 'S' || field->kind == 'V' ? 1 : field->bytes;
	field->is_swapped = field->item_bytes > 1 && code[0] == SWAPPED;
	if (*at || !has_valid_size(field) ||
	    !strchr(field->item_bytes > 1 ? "<>" : "<>|", code[0]))
		return fail(parser->reason,
			    "the field '%s' is '%s': expected an integer, "
			    "a float of 4 or 8 bytes, a bool or bytes",
			    field->name, code);
	if (field->kind == 'V')
		field->kind = 'u';
	return true;
}

/* An array of several dimensions counts as a flat one. */
static bool shape_parse(struct parser *parser,
			struct petal_channel_field *field)
{
	if (!need(parser, '('))
		return false;
	do {
		uint64_t bytes;

		if (skip(parser, ')'))
			return true;
		bytes = (uint64_t)field->bytes * number_parse(&parser->at);
		if (!bytes || bytes > PETAL_CHANNEL_LENGTH_MAX)
			return expected(parser, "an array of 1 byte to 1 GiB");
		field->bytes = (uint32_t)bytes;
	} while (skip(parser, ','));
	return need(parser, ')');
}

static bool struct_parse(struct parser *parser, struct petal_channel_type *type,
			 uint32_t depth);

static bool field_parse(struct parser *parser,
			struct petal_channel_field *field, uint32_t depth)
{
	struct petal_channel_type *inner;
	char name[NAME_BYTES] = "";

	if (!need(parser, '(') || !string_parse(parser, name))
		return false;
	if (!is_identifier(name))
		return expected(parser, "a name of letters, digits and '_'");
	field->name = strdup(name);
	if (!is_allocated(parser, field->name) || !need(parser, ','))
		return false;
	if (skip(parser, '[')) {
		field->type = inner = calloc(1, sizeof(*inner));
		if (!is_allocated(parser, inner) ||
		    !struct_parse(parser, inner, depth + 1))
			return false;
		field->kind = 'T';
		field->bytes = field->item_bytes = inner->bytes;
	} else if (!scalar_parse(parser, field)) {
		return false;
	}
	return (!skip(parser, ',') || shape_parse(parser, field)) &&
	       need(parser, ')');
}

/* Appends a field to a type, which owns its memory even after an error. */
static bool field_append(struct parser *parser, struct petal_channel_type *type,
			 uint32_t depth)
{
	struct petal_channel_field *fields = reallocarray(
		owned(type->fields), type->field_count + 1, sizeof(*fields));
	struct petal_channel_field *field;

	if (!is_allocated(parser, fields))
		return false;
	type->fields = fields;
	field = &fields[type->field_count++];
	*field = (struct petal_channel_field){ .size = sizeof(*field),
					       .offset = type->bytes };
	if (!field_parse(parser, field, depth) || !field->name)
		return false;
	type->bytes += field->bytes;
	if (type->bytes > PETAL_CHANNEL_LENGTH_MAX)
		return expected(parser, "a struct of at most 1 GiB");
	for (; fields < field; fields++) {
		if (strcmp(fields->name, field->name) == 0)
			return fail(parser->reason,
				    "it has the field '%s' twice", field->name);
	}
	if (!field->name[0] || field->name[0] == '_') {
		type->field_count--;
		free(owned(field->name));
		petal_channel_type_free(owned(field->type));
	}
	return true;
}

/* Begins behind the opening bracket. */
static bool struct_parse(struct parser *parser, struct petal_channel_type *type,
			 uint32_t depth)
{
	type->size = sizeof(*type);
	if (depth == PETAL_CHANNEL_TYPE_DEPTH_MAX)
		return fail(parser->reason,
			    "it has more than %u levels of structs", depth);
	while (!skip(parser, ']')) {
		if (!field_append(parser, type, depth))
			return false;
		if (!skip(parser, ',') && *parser->at != ']')
			return expected(parser, "\",\" or \"]\"");
	}
	return type->field_count || expected(parser, "a field with a name");
}

static int schema_parse(struct petal_channel_type *type,
			struct channel_type_reason *reason)
{
	struct parser parser = { .start = type->schema,
				 .at = type->schema,
				 .reason = reason };

	if (need(&parser, '[') && struct_parse(&parser, type, 0) &&
	    (skip(&parser, '\0') || expected(&parser, "the end")))
		return schema_print(type, type, reason);
	return parser.lacks_memory ? -ENOMEM : -EINVAL;
}

/* ---- copies ---- */

static bool is_label(const char *text)
{
	size_t length = 0;

	while (text && text[length] >= ' ' && text[length] <= '~')
		length++;
	return length && length < NAME_BYTES && !text[length];
}

static bool is_plausible(const struct petal_channel_type *given,
			 struct channel_type_reason *reason)
{
	if (given->size < sizeof(*given))
		return fail(
			reason,
			"it has the size %u: expected sizeof(struct petal_channel_type)",
			given->size);
	if (!is_label(given->name) ||
	    (given->encoding && !is_label(given->encoding)))
		return fail(
			reason,
			"expected a name and an encoding of 1 to %u printable characters",
			PETAL_CHANNEL_TYPE_NAME_MAX);
	if (given->alignment > ALIGNMENT_MAX ||
	    given->alignment & (given->alignment - 1))
		return fail(
			reason,
			"its alignment is %u: expected a power of two up to %u",
			given->alignment, ALIGNMENT_MAX);
	return length_check(given->schema_bytes, reason) == 0;
}

static int copy_fill(struct petal_channel_type *type,
		     const struct petal_channel_type *given,
		     struct channel_type_reason *reason)
{
	uint32_t length = given->schema ? given->schema_bytes : 0;
	bool has_tag = strncmp(given->name, "struct ", 7) == 0 &&
		       given->name[7];
	int err;

	*type = (struct petal_channel_type){
		.size = sizeof(*type),
		.alignment = given->alignment,
		.name = strdup(given->name + (has_tag ? 7 : 0)),
		.encoding =
			strdup(given->encoding ? given->encoding : "struct"),
		.schema = calloc(1, length + 1),
		.schema_bytes = length,
	};
	if (!type->name || !type->encoding || !type->schema)
		return -ENOMEM;
	if (length)
		memcpy(owned(type->schema), given->schema, length);
	if (strcmp(type->encoding, "struct") != 0)
		return 0;
	err = given->fields ? schema_print(type, given, reason) : 0;
	return err ? err : schema_parse(type, reason);
}

int channel_type_copy(const struct petal_channel_type *given,
		      struct channel_type_reason *reason,
		      struct petal_channel_type **ret_type)
{
	struct petal_channel_type *type;
	int err;

	if (!is_plausible(given, reason))
		return -EINVAL;
	type = malloc(sizeof(*type));
	err = type ? copy_fill(type, given, reason) : -ENOMEM;
	if (err)
		petal_channel_type_free(type);
	else
		*ret_type = type;
	return err;
}

/* ---- comparing ---- */

/* Such as "float64[3] at byte 16". */
static const char *field_describe(const struct petal_channel_field *field,
				  char text[80])
{
	const char *kind = field->kind == 'T'   ? "struct"
			   : field->kind == 'S' ? "char"
			   : field->kind == 'b' ? "bool"
			   : field->kind == 'f' ? "float"
			   : field->kind == 'i' ? "int"
						: "uint";
	char bits[12] = "", count[16] = "";

	if (strchr("iuf", field->kind))
		snprintf(bits, sizeof(bits), "%u", field->item_bytes * 8);
	if (field->bytes != field->item_bytes)
		snprintf(count, sizeof(count), "[%u]",
			 field->bytes / field->item_bytes);
	snprintf(text, 80, "%s%s%s%s at byte %u",
		 field->is_swapped ? "byte-swapped " : "", kind, bits, count,
		 field->offset);
	return text;
}

static int plain_kind(const struct petal_channel_field *field)
{
	return field->kind == 'S' || field->kind == 'b' ? 'u' : field->kind;
}

static bool structs_match(const struct petal_channel_type *stored,
			  const struct petal_channel_type *own,
			  const char *path, struct channel_type_reason *reason);

static bool fields_match(const struct petal_channel_field *stored,
			 const struct petal_channel_field *own,
			 const char *path, struct channel_type_reason *reason)
{
	char inner[NAME_BYTES], ours[80], theirs[80];

	if (strcmp(stored->name, own->name) != 0)
		return fail(reason,
			    "it has the field '%s%s' in place of '%s%s'", path,
			    stored->name, path, own->name);
	snprintf(inner, sizeof(inner), "%.60s%.60s.", path, own->name);
	if (stored->type && own->type &&
	    !structs_match(stored->type, own->type, inner, reason))
		return false;
	if (plain_kind(stored) == plain_kind(own) &&
	    stored->offset == own->offset && stored->bytes == own->bytes &&
	    stored->item_bytes == own->item_bytes &&
	    stored->is_swapped == own->is_swapped)
		return true;
	return fail(reason, "its field '%s%s' is %s, not %s", path, own->name,
		    field_describe(stored, theirs), field_describe(own, ours));
}

/* Only the outermost struct, whose path is empty, may have appended fields. */
static bool structs_match(const struct petal_channel_type *stored,
			  const struct petal_channel_type *own,
			  const char *path, struct channel_type_reason *reason)
{
	const struct petal_channel_type *longer =
		own->field_count > stored->field_count ? own : stored;
	const struct petal_channel_type *shorter = longer == own ? stored : own;
	bool is_appended = longer->field_count > shorter->field_count;

	for (uint32_t i = 0; i < shorter->field_count; i++) {
		if (!fields_match(&stored->fields[i], &own->fields[i], path,
				  reason))
			return false;
	}
	if (is_appended && path[0])
		return fail(reason, "it %s the field '%s%s'",
			    longer == own ? "lacks" : "also has", path,
			    longer->fields[shorter->field_count].name);
	if (is_appended ? longer->bytes >= shorter->bytes
			: longer->bytes == shorter->bytes)
		return true;
	return fail(
		reason,
		"the padding behind its field '%s%s' ends at byte %u, not %u",
		path, stored->fields[stored->field_count - 1].name,
		stored->bytes, own->bytes);
}

bool channel_type_matches(const struct petal_channel_type *stored,
			  const struct petal_channel_type *own,
			  struct channel_type_reason *reason)
{
	if (strcmp(stored->encoding, own->encoding) != 0)
		return fail(reason, "its encoding is '%s', not '%s'",
			    stored->encoding, own->encoding);
	if (stored->fields)
		return structs_match(stored, own, "", reason);
	return strcmp(stored->name, own->name) == 0 ||
	       fail(reason, "its name is not '%s'", own->name);
}

uint32_t channel_type_common_fields(const struct petal_channel_type *stored,
				    const struct petal_channel_type *own)
{
	struct channel_type_reason reason;
	uint32_t count = 0;

	while (count < stored->field_count && count < own->field_count &&
	       fields_match(&stored->fields[count], &own->fields[count], "",
			    &reason))
		count++;
	return count;
}

static void kinds_inherit(const struct petal_channel_type *stored,
			  const struct petal_channel_type *own)
{
	struct petal_channel_field *fields = owned(own->fields);

	for (uint32_t i = 0; i < stored->field_count && i < own->field_count;
	     i++) {
		if (fields[i].type)
			kinds_inherit(stored->fields[i].type, fields[i].type);
		else if (stored->fields[i].kind != 'u')
			fields[i].kind = stored->fields[i].kind;
	}
}

int channel_type_inherit(const struct petal_channel_type *stored,
			 struct petal_channel_type *own)
{
	struct channel_type_reason reason;

	kinds_inherit(stored, own);
	return own->fields ? schema_print(own, own, &reason) : 0;
}

static uint32_t texts_and_bools(const struct petal_channel_type *type)
{
	uint32_t count = 0;

	for (uint32_t i = 0; i < type->field_count; i++) {
		const struct petal_channel_field *field = &type->fields[i];

		count += field->type ? texts_and_bools(field->type)
				     : plain_kind(field) != field->kind;
	}
	return count;
}

/* This is a strict order, so programs that take turns do not store their types again and again. */
bool channel_type_extends(const struct petal_channel_type *stored,
			  const struct petal_channel_type *own)
{
	if (!own->fields)
		return own->schema_bytes > stored->schema_bytes;
	if (own->field_count != stored->field_count)
		return own->field_count > stored->field_count;
	return texts_and_bools(own) > texts_and_bools(stored);
}
