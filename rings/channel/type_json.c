/* SPDX-License-Identifier: Apache-2.0 */
/*
 * From a JSON object to a struct. `petal channel` does this before it sends, and a receiver does it
 * for JSON that was sent before the channel had a type. The type steers the parser, so it needs no
 * memory, and its depth is that of the type.
 */
#include "rings/channel/type.h"

#include <errno.h>
#include <locale.h>
#include <math.h>
#include <stdckdint.h>
#include <stdlib.h>
#include <string.h>

#define NUMBER_BYTES 512u
#define DIGITS "0123456789"

__extension__ typedef unsigned __int128 wide;

struct parser {
	const char *at, *end;
	bool is_lenient;
	char *wrong; /* the name of the field that is being read */
};

/* ---- tokens ---- */

/* The next character behind white space, or 0. */
static char peek(struct parser *parser)
{
	while (parser->at < parser->end && *parser->at &&
	       strchr(" \t\n\r", *parser->at))
		parser->at++;
	return parser->at < parser->end ? *parser->at : 0;
}

static bool take(struct parser *parser, const char *word)
{
	size_t length = strlen(word);

	peek(parser);
	if ((size_t)(parser->end - parser->at) < length ||
	    memcmp(parser->at, word, length) != 0)
		return false;
	parser->at += length;
	return true;
}

/* The four digits behind \u. Return: their number, or -1. */
static long unit_read(struct parser *parser)
{
	char digits[5] = "";

	if (parser->end - parser->at < 4)
		return -1;
	memcpy(digits, parser->at, 4);
	parser->at += 4;
	return strspn(digits, DIGITS "abcdefABCDEF") == 4
		       ? strtol(digits, NULL, 16)
		       : -1;
}

/* Return: the code point behind a backslash, or -1. */
static long escape_read(struct parser *parser)
{
	static const char letters[] = "\"\\/bfnrt", meant[] = "\"\\/\b\f\n\r\t";
	char letter = parser->at < parser->end ? *parser->at++ : 0;
	const char *found = letter ? strchr(letters, letter) : NULL;
	long high, low;

	if (letter != 'u')
		return found ? meant[found - letters] : -1;
	high = unit_read(parser);
	if (high < 0xd800 || high > 0xdfff)
		return high;
	if (high > 0xdbff || parser->end - parser->at < 2 ||
	    memcmp(parser->at, "\\u", 2) != 0)
		return -1;
	parser->at += 2;
	low = unit_read(parser);
	return low < 0xdc00 || low > 0xdfff
		       ? -1
		       : 0x10000 + ((high - 0xd800) << 10) + low - 0xdc00;
}

static uint32_t utf8_put(long point, uint8_t bytes[4])
{
	static const uint8_t marks[] = { 0, 0, 0xc0, 0xe0, 0xf0 };
	uint32_t count =
		1u + (point > 0x7f) + (point > 0x7ff) + (point > 0xffff);

	for (uint32_t i = count - 1; i > 0; i--, point >>= 6)
		bytes[i] = (uint8_t)(0x80 | (point & 0x3f));
	bytes[0] = (uint8_t)(marks[count] | point);
	return count;
}

/* Return: the string's length; -EBADMSG; or -ERANGE: it has more than @most bytes. */
static long string_read(struct parser *parser, void *to, size_t most)
{
	size_t length = 0;

	if (!take(parser, "\""))
		return -EBADMSG;
	while (parser->at < parser->end) {
		uint8_t bytes[4] = { (uint8_t)*parser->at++ };
		uint32_t count = 1;

		if (bytes[0] == '"')
			return (long)length;
		if (bytes[0] < ' ')
			break;
		if (bytes[0] == '\\') {
			long point = escape_read(parser);

			if (point < 0)
				break;
			count = utf8_put(point, bytes);
		}
		if (count > most - length)
			return -ERANGE;
		memcpy((char *)to + length, bytes, count);
		length += count;
	}
	return -EBADMSG;
}

static bool is_number(const char *text)
{
	size_t count;

	text += *text == '-';
	count = strspn(text, DIGITS);
	if (count > 1 && *text == '0')
		return false;
	text += count;
	if (count && *text == '.') {
		count = strspn(++text, DIGITS);
		text += count;
	}
	if (count && (*text == 'e' || *text == 'E')) {
		text += 1 + (text[1] == '+' || text[1] == '-');
		count = strspn(text, DIGITS);
		text += count;
	}
	return count && !*text;
}

/* A string stands for a number that JSON or its parsers cannot express. Fills zeroed @text. */
static bool number_read(struct parser *parser, char text[NUMBER_BYTES])
{
	size_t length = 0;

	if (peek(parser) == '"') {
		long count = string_read(parser, text, NUMBER_BYTES - 1);

		return count > 0 && (size_t)count == strlen(text);
	}
	while (parser->at < parser->end && length < NUMBER_BYTES - 1 &&
	       *parser->at && strchr(DIGITS "+-.eE", *parser->at))
		text[length++] = *parser->at++;
	return is_number(text);
}

/* ---- values ---- */

static bool integer_read(const struct petal_channel_field *field,
			 bool is_lenient, const char *text, wide *ret_bits)
{
	uint32_t bits = 8 * field->item_bytes - (field->kind == 'i');
	bool is_negative = *text == '-';
	wide number = 0;

	text += is_negative;
	do {
		wide digit = (wide)(*text - '0');

		if (digit > 9 || ckd_mul(&number, number, 10) ||
		    ckd_add(&number, number, digit))
			return false;
	} while (*++text);
	*ret_bits = is_negative ? -number : number;
	if (is_negative && number)
		return (field->kind == 'i' || is_lenient) &&
		       !(bits < 128 && (number - 1) >> bits);
	return bits == 128 || !(number >> bits);
}

static bool float_read(const struct petal_channel_field *field,
		       const char *text, wide *ret_bits)
{
	/* The program's own locale may have a decimal comma. */
	locale_t locale = newlocale(LC_NUMERIC_MASK, "C", NULL);
	uint32_t narrow;
	uint64_t broad;
	double number;
	char *end;

	if (!locale)
		return false;
	number = strtod_l(text, &end, locale);
	freelocale(locale);
	if (field->item_bytes == sizeof(float)) {
		memcpy(&narrow, &(float){ (float)number }, sizeof(narrow));
		*ret_bits = narrow;
		number = (float)number;
	} else {
		memcpy(&broad, &number, sizeof(broad));
		*ret_bits = broad;
	}
	/* Only a word stands for infinity. */
	return !*end && (!isinf(number) || !strpbrk(text, DIGITS));
}

/* These functions return as petal_far_json_read(). */
static int struct_fill(struct parser *parser,
		       const struct petal_channel_type *type, uint8_t *at);

static int item_fill(struct parser *parser,
		     const struct petal_channel_field *field, uint8_t *at)
{
	bool is_little = (__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__) !=
			 field->is_swapped;
	char text[NUMBER_BYTES] = "";
	wide bits = 0;

	if (field->kind == 'T')
		return peek(parser) == '{'
			       ? struct_fill(parser, field->type, at)
			       : -ERANGE;
	if (field->kind == 'b' && take(parser, "false"))
		return 0;
	if (field->kind == 'b' && take(parser, "true"))
		bits = 1;
	else if ((field->kind == 'b' && !parser->is_lenient) ||
		 !number_read(parser, text) ||
		 !(field->kind == 'f' ? float_read(field, text, &bits)
				      : integer_read(field, parser->is_lenient,
						     text, &bits)))
		return -ERANGE;
	for (uint32_t i = 0; i < field->item_bytes; i++, bits >>= 8)
		at[is_little ? i : field->item_bytes - 1 - i] = (uint8_t)bits;
	return 0;
}

static int field_fill(struct parser *parser,
		      const struct petal_channel_field *field, uint8_t *at)
{
	uint32_t done = 0;

	if (field->kind == 'S' && peek(parser) == '"') {
		long length = string_read(parser, at, field->bytes);

		return length < 0 ? (int)length : 0;
	}
	if (field->bytes == field->item_bytes)
		return item_fill(parser, field, at);
	if (!take(parser, "["))
		return -ERANGE;
	if (take(parser, "]"))
		return 0;
	do {
		int err;

		strcpy(parser->wrong, field->name);
		err = done < field->bytes ? item_fill(parser, field, at + done)
					  : -ERANGE;
		if (err)
			return err;
		done += field->item_bytes;
	} while (take(parser, ","));
	return take(parser, "]") ? 0 : -EBADMSG;
}

static int struct_fill(struct parser *parser,
		       const struct petal_channel_type *type, uint8_t *at)
{
	uint8_t seen[PETAL_CHANNEL_SCHEMA_MAX / 8] = { 0 };

	if (!take(parser, "{"))
		return -EBADMSG;
	if (take(parser, "}"))
		return 0;
	do {
		const struct petal_channel_field *fields = type->fields;
		uint32_t i = 0;
		long length;
		int err;

		memset(parser->wrong, 0, PETAL_CHANNEL_TYPE_NAME_MAX + 1);
		length = string_read(parser, parser->wrong,
				     PETAL_CHANNEL_TYPE_NAME_MAX);
		if (length < 0)
			return (int)length;
		if (!take(parser, ":"))
			return -EBADMSG;
		while (i < type->field_count &&
		       strcmp(fields[i].name, parser->wrong) != 0)
			i++;
		if (i == type->field_count ||
		    (size_t)length != strlen(parser->wrong))
			return -ERANGE;
		if (seen[i / 8] >> i % 8 & 1)
			return -EBADMSG;
		seen[i / 8] |= (uint8_t)(1u << i % 8);
		err = field_fill(parser, &fields[i], at + fields[i].offset);
		if (err)
			return err;
	} while (take(parser, ","));
	return take(parser, "}") ? 0 : -EBADMSG;
}

int petal_far_json_read(const struct petal_channel_type *type, const char *text,
			size_t length, bool is_lenient, void *bytes,
			char wrong[PETAL_CHANNEL_TYPE_NAME_MAX + 1])
{
	struct parser parser = { text, text + length, is_lenient, wrong };
	int err;

	memset(bytes, 0, type->bytes);
	err = struct_fill(&parser, type, bytes);
	peek(&parser);
	return err || parser.at == parser.end ? err : -EBADMSG;
}
