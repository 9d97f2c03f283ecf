/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/demo/line.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include <sodium.h>

size_t line_record_write(const struct line_record *record,
			 char line[LINE_RECORD_BYTES])
{
	const char *end = record->bytes + record->length;
	char *to = line + sprintf(line, "%" PRIu64 "%c", record->number,
				  record->is_marked ? '!' : ' ');

	for (const char *at = record->bytes; at < end; at++) {
		if (*at == '\n' || *at == '\\')
			*to++ = '\\';
		*to++ = *at == '\n' ? 'n' : *at;
	}
	*to++ = '\n';
	return (size_t)(to - line);
}

int line_record_read(const char *line, size_t length,
		     char room[LINE_RECORD_BYTES],
		     struct line_record *ret_record)
{
	struct line_record record = { .bytes = room };
	const char *at = line, *end = line + length;

	for (; at < end && isdigit((unsigned char)*at); at++)
		record.number = 10 * record.number + (uint64_t)(*at - '0');
	if (at == end || length > LINE_RECORD_BYTES)
		return -EINVAL;
	record.is_marked = *at++ == '!';
	for (; at < end; at++) {
		if (*at == '\\' && at + 1 < end)
			room[record.length++] = *++at == 'n' ? '\n' : *at;
		else
			room[record.length++] = *at;
	}
	*ret_record = record;
	return 0;
}

size_t line_result_write(const struct stanza_result *result,
			 char line[LINE_RESULT_BYTES])
{
	uint8_t bytes[STANZA_RESULT_BYTES_MAX];
	const size_t length = stanza_result_write(result, bytes);

	sodium_bin2hex(line, LINE_RESULT_BYTES, bytes, length);
	return 2 * length;
}

int line_result_read(const char *line, struct stanza_result *ret_result)
{
	uint8_t bytes[STANZA_RESULT_BYTES_MAX];
	size_t length;

	if (sodium_hex2bin(bytes, sizeof(bytes), line, strlen(line), NULL,
			   &length, NULL) < 0)
		return -EINVAL;
	return stanza_result_check(bytes, length, ret_result);
}
