/* SPDX-License-Identifier: Apache-2.0 */
/* The fields of a typed channel: a message as one line of JSON, and the type as a table. */
#include "fabric/cli/channel/script.h"

#include <errno.h>
#include <float.h>
#include <inttypes.h>
#include <jansson.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fabric/cli/pipeline/text.h"
#include "rings/channel/type.h"

__extension__ typedef unsigned __int128 wide;

static bool is_little_endian(const struct petal_channel_field *field)
{
	return (__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__) != field->is_swapped;
}

/* ---- from a struct to JSON ---- */

static wide bits_load(const struct petal_channel_field *field,
		      const uint8_t *at)
{
	bool is_little = is_little_endian(field);
	uint32_t last = field->item_bytes - 1;
	wide bits = field->kind == 'i' && at[is_little ? last : 0] & 0x80
			    ? ~(wide)0
			    : 0;

	for (uint32_t i = 0; i <= last; i++)
		bits = bits << 8 | at[is_little ? last - i : i];
	return bits;
}

/* Many parsers of JSON, also ours, end at the range of int64_t. A number beyond it gets quotes. */
static void integer_print(FILE *out, wide bits, bool is_signed)
{
	char digits[48] = "", *at = digits + sizeof(digits) - 1;
	bool is_negative = is_signed && bits >> 127;
	const char *quote = (is_negative ? ~bits : bits) >> 63 ? "\"" : "";

	if (is_negative)
		bits = -bits;
	do
		*--at = (char)('0' + bits % 10);
	while (bits /= 10);
	fprintf(out, "%s%s%s%s", quote, is_negative ? "-" : "", at, quote);
}

/* Prints the fewest digits that read back as the same number. JSON has no NaN or infinity. */
static void float_print(FILE *out, uint64_t bits, bool is_single)
{
	char text[32];
	double value;
	float single;

	memcpy(&single, &(uint32_t){ (uint32_t)bits }, sizeof(single));
	memcpy(&value, &bits, sizeof(value));
	if (is_single)
		value = single;
	for (int digits = is_single ? FLT_DIG : DBL_DIG;
	     digits <= DBL_DECIMAL_DIG; digits++) {
		snprintf(text, sizeof(text), "%.*g", digits, value);
		if (is_single ? strtof(text, NULL) == single
			      : strtod(text, NULL) == value)
			break;
	}
	fprintf(out, isfinite(value) ? "%s" : "\"%s\"",
		strcmp(text, "-0") ? text : "-0.0");
}

/* The output is ASCII, so no message can steer a terminal. Return: false: it is not UTF-8. */
static bool text_print(FILE *out, const uint8_t *at, uint32_t bytes)
{
	json_t *text;

	while (bytes && !at[bytes - 1])
		bytes--;
	text = json_stringn((const char *)at, bytes);
	if (!text)
		return false;
	json_dumpf(text, out, JSON_ENCODE_ANY | JSON_ENSURE_ASCII);
	json_decref(text);
	return true;
}

static void struct_print(FILE *out, const struct petal_channel_type *type,
			 const uint8_t *at, uint32_t length);

static void items_print(FILE *out, const struct petal_channel_field *field,
			const uint8_t *at)
{
	bool is_array = field->bytes > field->item_bytes;

	for (uint32_t i = 0; i < field->bytes; i += field->item_bytes) {
		fputs(i ? ", " : is_array ? "[" : "", out);
		if (field->kind == 'T')
			struct_print(out, field->type, at + i,
				     field->item_bytes);
		else if (field->kind == 'b')
			fputs(at[i] ? "true" : "false", out);
		else if (field->kind == 'f')
			float_print(out, (uint64_t)bits_load(field, at + i),
				    field->item_bytes == sizeof(float));
		else
			integer_print(out, bits_load(field, at + i),
				      field->kind == 'i');
	}
	fputs(is_array ? "]" : "", out);
}

/* A writer with an earlier version of the struct sends only the first fields. */
static void struct_print(FILE *out, const struct petal_channel_type *type,
			 const uint8_t *at, uint32_t length)
{
	fputc('{', out);
	for (uint32_t i = 0; i < type->field_count; i++) {
		const struct petal_channel_field *field = &type->fields[i];

		if (field->offset + field->bytes > length)
			break;
		fprintf(out, "%s\"%s\": ", i ? ", " : "", field->name);
		if (field->kind != 'S' ||
		    !text_print(out, at + field->offset, field->bytes))
			items_print(out, field, at + field->offset);
	}
	fputc('}', out);
}

int cli_script_fields(struct cli_script *script,
		      const struct petal_channel_message *message,
		      char **ret_json)
{
	const struct petal_channel_type *type = NULL;
	int err = petal_channel_get_type(
		script->channel, script->role == PETAL_CHANNEL_CALL, &type);
	char *json = NULL;
	size_t length;
	FILE *out;

	if (err || !type->fields ||
	    message->length < type->fields[0].offset + type->fields[0].bytes)
		return err ? err : -ENODATA;
	out = open_memstream(&json, &length);
	if (!out)
		return -ENOMEM;
	struct_print(out, type, message->bytes, message->length);
	err = ferror(out);
	if (fclose(out) || err || length > UINT32_MAX) {
		free(json);
		return -ENOMEM;
	}
	*ret_json = json;
	return 0;
}

/* ---- from JSON to a struct ---- */

int cli_script_struct(struct cli_script *script,
		      const struct petal_channel_type *type, const char *text,
		      size_t length, void *bytes)
{
	char wrong[PETAL_CHANNEL_TYPE_NAME_MAX + 1];
	int err = petal_far_json_read(type, text, length, false, bytes, wrong);
	json_error_t error;
	json_t *value;

	if (!err)
		return 0;
	/* This parser explains a mistake in the syntax. */
	value = json_loadb(text, length,
			   JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL, &error);
	if (!json_is_object(value))
		cli_script_say(script,
			       "message %" PRIu64
			       " is no JSON object (%s), expected "
			       "the fields of '%s', or --whole for raw bytes",
			       script->done + 1,
			       value ? "it is an array" : error.text,
			       type->name);
	else
		cli_script_say(
			script,
			"in message %" PRIu64 ", the field '%s' is unknown or "
			"does not fit; petal channel type lists the fields",
			script->done + 1, wrong);
	json_decref(value);
	return 1;
}

/* ---- the type ---- */

static void table_print(const struct petal_channel_type *type, uint32_t offset,
			int indent)
{
	static const char *const kinds[] = {
		['i'] = "int",  ['u'] = "uint", ['f'] = "float",
		['b'] = "bool", ['S'] = "char", ['T'] = "struct"
	};

	for (uint32_t i = 0; i < type->field_count; i++) {
		const struct petal_channel_field *field = &type->fields[i];

		printf("%6u  %*s%s", offset + field->offset, indent, "",
		       kinds[(uint8_t)field->kind]);
		if (strchr("iuf", field->kind))
			printf("%u", 8 * field->item_bytes);
		printf(" %s", field->name);
		if (field->bytes > field->item_bytes)
			printf("[%u]", field->bytes / field->item_bytes);
		puts(field->is_swapped ? ", byte-swapped" : "");
		if (field->type)
			table_print(field->type, offset + field->offset,
				    indent + 2);
	}
}

int cli_script_type(struct cli_script *script, bool of_answers, bool as_schema)
{
	struct petal_channel_type *type;
	int err = petal_channel_look_type(script->name, script->setup.folder,
					  of_answers, &type);

	if (err)
		return cli_script_fail(script, err);
	if (as_schema && isatty(STDOUT_FILENO)) {
		cli_text_print(stdout, type->schema, type->schema_bytes, true);
	} else if (as_schema) {
		fwrite(type->schema, 1, type->schema_bytes, stdout);
	} else if (type->fields) {
		printf("struct %s, %u bytes\nOFFSET  FIELD\n", type->name,
		       type->bytes);
		table_print(type, 0, 0);
	} else {
		printf("%s %s, with a schema of %u bytes\n", type->encoding,
		       type->name, type->schema_bytes);
	}
	petal_channel_type_free(type);
	return 0;
}
