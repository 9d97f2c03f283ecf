/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A file is untrusted, and may still grow. Each field is read through a span, which knows its end.
 * The reader keeps one record in memory, and stops at the size that the file had at the survey.
 */
#include "fabric/cli/mcap/mcap.h"

#include <endian.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

/* zstd reaches this ratio with a repeated byte, and lz4 stays below it. */
#define RATIO_MAX 32768u
#define TAIL_BYTES (MCAP_PREFIX_BYTES + MCAP_FOOTER_BYTES + MCAP_MAGIC_BYTES)

struct span {
	const uint8_t *at;
	uint64_t left;
	bool is_short; /* a field has reached beyond the end */
};

enum pass { PASS_SUMMARY, PASS_COUNT, PASS_PLAY };

struct mcap_reader {
	FILE *file;
	enum pass pass;
	uint64_t size;
	uint64_t offset; /* of the present record */
	uint64_t next;   /* of the one behind it */
	uint8_t *record, *inflated;
	struct span chunk; /* its remaining records */
	bool is_partial;   /* the file ends inside the present record */
	uint64_t losses;   /* offset of that record; 0: not known */
	uint64_t counted;  /* messages that the summary assigns to streams */
	uint32_t stream_count; /* streams that have been declared */
	bool is_summed_up;     /* the summary describes each stream */
	char fault[200];
	char end_fault[200]; /* behind the last part */
	struct mcap_contents contents;
};

static struct span take(struct span *span, uint64_t length)
{
	struct span part = { span->at, length, false };

	if (length > span->left) {
		span->is_short = part.is_short = true;
		part.left = span->left;
	}
	span->at += part.left;
	span->left -= part.left;
	return part;
}

static uint64_t number(struct span *span, unsigned width)
{
	struct span part = take(span, width);
	uint64_t value = 0;

	if (!part.is_short)
		memcpy(&value, part.at, width);
	return le64toh(value);
}

/* A string, a map or an array. */
static struct span sized(struct span *span)
{
	return take(span, number(span, 4));
}

static bool equals(struct span span, const char *text)
{
	return span.left == strlen(text) &&
	       memcmp(span.at, text, span.left) == 0;
}

/* Copies as much of a string as fits. */
static char *text_of(struct span span, char *to, size_t size)
{
	size = span.left < size ? span.left : size - 1;
	memcpy(to, span.at, size);
	to[size] = '\0';
	return to;
}

/* These functions return false, as do their callers after a fault. */

static bool damaged(struct mcap_reader *reader, const char *expected)
{
	snprintf(reader->fault, sizeof(reader->fault),
		 "is damaged in the record at byte %" PRIu64 ": expected %s",
		 reader->offset, expected);
	return false;
}

static bool failed(struct mcap_reader *reader, int err)
{
	snprintf(reader->fault, sizeof(reader->fault), "cannot be read: %s",
		 strerror(-err));
	return false;
}

static bool load(struct mcap_reader *reader, uint64_t offset, void *to,
		 size_t length)
{
	if (fseeko(reader->file, (off_t)offset, SEEK_SET) < 0)
		return failed(reader, -errno);
	if (fread(to, 1, length, reader->file) == length)
		return true;
	return failed(reader, ferror(reader->file) ? -errno : -ENODATA);
}

static bool resize(struct mcap_reader *reader, uint8_t **bytes, uint64_t length)
{
	if (length > MCAP_RECORD_MAX)
		return damaged(reader, "at most 1088 MiB");
	free(*bytes);
	*bytes = malloc(length + (length == 0));
	return *bytes != NULL || failed(reader, -ENOMEM);
}

static void *copy_of(struct mcap_reader *reader, struct span span)
{
	char *copy = malloc(span.left + 1);

	if (copy == NULL)
		failed(reader, -ENOMEM);
	return copy != NULL ? text_of(span, copy, span.left + 1) : NULL;
}

static void *entry_new(struct mcap_reader *reader, uint64_t id, size_t size)
{
	void *entry = calloc(1, size);

	if (entry == NULL)
		failed(reader, -ENOMEM);
	if (id >= reader->contents.ids)
		reader->contents.ids = (uint32_t)id + 1;
	return entry;
}

/* Schemas and streams may be repeated. The first record counts. */
static void schema_read(struct mcap_reader *reader, struct span *body)
{
	const uint64_t id = number(body, 2);
	struct mcap_schema **schema = &reader->contents.schemas[id];
	struct span name = sized(body), encoding = sized(body);
	struct span bytes = sized(body);

	if (body->is_short || id == 0 || *schema != NULL)
		return;
	*schema = entry_new(reader, id, sizeof(**schema));
	if (*schema != NULL)
		**schema = (struct mcap_schema){ copy_of(reader, name),
						 copy_of(reader, encoding),
						 copy_of(reader, bytes),
						 (uint32_t)bytes.left };
}

static void stream_read(struct mcap_reader *reader, struct span *body)
{
	const uint64_t id = number(body, 2), schema = number(body, 2);
	struct span name = sized(body), encoding = sized(body);
	struct span map = sized(body);
	struct mcap_stream *stream;
	char text[40];

	if (body->is_short || reader->contents.streams[id] != NULL)
		return;
	if (schema != 0 && reader->contents.schemas[schema] == NULL) {
		damaged(reader, "a channel's schema before the channel");
		return;
	}
	stream = entry_new(reader, id, sizeof(*stream));
	if (stream == NULL)
		return;
	reader->contents.streams[id] = stream;
	reader->stream_count++;
	stream->name = copy_of(reader, name);
	stream->encoding = copy_of(reader, encoding);
	stream->schema = (uint16_t)schema;
	if (schema != 0 &&
	    (stream->type = strdup(reader->contents.schemas[schema]->name)) ==
		    NULL)
		failed(reader, -ENOMEM);
	while (map.left > 0) {
		struct span key = sized(&map), value = sized(&map);

		if (equals(key, MCAP_TYPE) && stream->type == NULL)
			stream->type = copy_of(reader, value);
		if (equals(key, MCAP_KEYS))
			sscanf(text_of(value, text, sizeof(text)),
			       "%9u %9u %9u", &stream->keys.count,
			       &stream->keys.key_bytes,
			       &stream->keys.value_bytes);
		if (!equals(key, MCAP_ALIGNMENT))
			continue;
		stream->is_ours = true;
		stream->alignment = (uint32_t)strtoul(
			text_of(value, text, sizeof(text)), NULL, 10);
	}
}

/* A tool that filters or merges files may have renumbered the streams, so the name must fit too. */
static void losses_read(struct mcap_reader *reader, struct span *body)
{
	struct span name = sized(body), map = sized(body);

	while (equals(name, MCAP_LOSSES) && map.left > 0) {
		char key[256], value[24], *rest;
		struct mcap_stream *stream;
		unsigned long id = strtoul(
			text_of(sized(&map), key, sizeof(key)), &rest, 10);

		text_of(sized(&map), value, sizeof(value));
		stream = id < MCAP_IDS ? reader->contents.streams[id] : NULL;
		if (stream == NULL || *rest != ' ' ||
		    strcmp(rest + 1, stream->name) != 0)
			continue;
		stream->lost = strtoull(value, &rest, 10);
		stream->has_gap = *rest == '+';
	}
}

static void statistics_read(struct mcap_reader *reader, struct span *body)
{
	struct mcap_contents *contents = &reader->contents;
	uint64_t streams;
	struct span map;

	contents->messages = number(body, 8);
	take(body, 2);
	streams = number(body, 4);
	take(body, 12);
	contents->first_ns = number(body, 8);
	contents->last_ns = number(body, 8);
	for (map = sized(body); map.left > 0;) {
		struct mcap_stream *stream = contents->streams[number(&map, 2)];
		uint64_t count = number(&map, 8);

		if (stream != NULL) {
			stream->messages = count;
			reader->counted += count;
		}
	}
	reader->is_summed_up = streams == reader->stream_count &&
			       reader->counted == contents->messages &&
			       contents->first_ns <= contents->last_ns;
}

static bool chunk_inflate(struct mcap_reader *reader, const char *method,
			  uint64_t size, struct span *records)
{
	int err;

	if (size / RATIO_MAX > records->left)
		return damaged(reader, "a size that the chunk can have");
	if (!resize(reader, &reader->inflated, size))
		return false;
	err = mcap_inflate(method, records->at, records->left, reader->inflated,
			   size);
	if (err == -EPROTONOSUPPORT || err == -ELIBACC)
		snprintf(reader->fault, sizeof(reader->fault),
			 "is compressed with '%s', %s", method,
			 err == -ELIBACC ? "whose library this host lacks"
					 : "expected zstd, lz4 or none");
	else if (err < 0)
		damaged(reader, "a chunk that decompresses to its size");
	*records = (struct span){ reader->inflated, size, false };
	return err == 0;
}

static void chunk_read(struct mcap_reader *reader, struct span *body)
{
	uint64_t size, crc;
	struct span records;
	char method[32];

	take(body, 16);
	size = number(body, 8);
	crc = number(body, 4);
	text_of(sized(body), method, sizeof(method));
	records = take(body, number(body, 8));
	records.is_short = false;
	if (body->is_short) {
		if (reader->is_partial && method[0] == '\0')
			reader->chunk = records;
		return;
	}
	if (method[0] != '\0' && !chunk_inflate(reader, method, size, &records))
		return;
	if (crc != 0 && crc != mcap_crc(records.at, records.left))
		damaged(reader, "a chunk that matches its checksum");
	else
		reader->chunk = records;
}

static bool message_read(struct mcap_reader *reader, struct span *body,
			 struct mcap_message *message)
{
	struct mcap_contents *contents = &reader->contents;
	struct mcap_stream *stream;
	uint32_t sequence;

	message->stream = (uint16_t)number(body, 2);
	sequence = (uint32_t)number(body, 4);
	message->time_ns = number(body, 8);
	take(body, 8);
	message->bytes = body->at;
	message->length = (uint32_t)body->left;
	stream = contents->streams[message->stream];
	if (body->is_short || stream == NULL)
		return damaged(reader, "a whole message of a known channel");
	message->is_repeat = stream->is_ours && sequence == 0;
	if (reader->pass != PASS_COUNT)
		return true;
	if (stream->is_ours && stream->messages > 0 &&
	    sequence - stream->sequence - 1 <= INT32_MAX)
		stream->lost += sequence - stream->sequence - 1;
	if (!message->is_repeat)
		stream->sequence = sequence;
	stream->messages++;
	if (contents->messages++ == 0 || message->time_ns < contents->first_ns)
		contents->first_ns = message->time_ns;
	if (message->time_ns > contents->last_ns)
		contents->last_ns = message->time_ns;
	return true;
}

static bool is_needed(const struct mcap_reader *reader, uint64_t opcode)
{
	if (opcode == MCAP_MESSAGE || opcode == MCAP_CHUNK)
		return reader->pass != PASS_SUMMARY;
	if (opcode == MCAP_STATISTICS || opcode == MCAP_METADATA_INDEX)
		return reader->pass == PASS_SUMMARY;
	return reader->pass != PASS_PLAY &&
	       (opcode == MCAP_SCHEMA || opcode == MCAP_CHANNEL ||
		opcode == MCAP_METADATA);
}

/* Finds the next record that the pass needs. Returns its opcode; 0: the end, or a fault. */
static uint64_t record_find(struct mcap_reader *reader,
			    struct mcap_part *ret_part)
{
	while (reader->next <= reader->size - MCAP_PREFIX_BYTES) {
		uint8_t bytes[MCAP_PREFIX_BYTES + 16];
		const uint64_t left = reader->size - reader->next;
		struct span head = { bytes, sizeof(bytes), false };
		uint64_t opcode, length;

		reader->offset = reader->next;
		if (left < head.left)
			head.left = left;
		if (!load(reader, reader->offset, bytes, head.left))
			return 0;
		opcode = number(&head, 1);
		length = number(&head, 8);
		/* After a power cut, a file may end in zeros. */
		if (opcode == 0 || opcode == MCAP_FOOTER)
			break;
		/* The summary only repeats the data, and may be damaged. */
		if (opcode == MCAP_DATA_END && length == 4 &&
		    reader->pass != PASS_SUMMARY)
			return 0;
		reader->is_partial = length > left - MCAP_PREFIX_BYTES;
		if (reader->is_partial)
			length = left - MCAP_PREFIX_BYTES;
		reader->next += MCAP_PREFIX_BYTES + length;
		if (reader->is_partial && !reader->contents.is_cut)
			return damaged(reader, "a length within the file");
		if (!is_needed(reader, opcode) ||
		    (reader->is_partial && opcode != MCAP_CHUNK))
			continue;
		take(&head, opcode == MCAP_CHUNK ? 0 : 6);
		ret_part->offset = reader->offset;
		ret_part->first_ns = number(&head, 8);
		ret_part->last_ns = opcode == MCAP_CHUNK ? number(&head, 8)
							 : ret_part->first_ns;
		return opcode;
	}
	if (!reader->contents.is_cut &&
	    reader->next != reader->size - TAIL_BYTES)
		damaged(reader, "records up to the footer");
	/* A killed recorder leaves whole records. Any other cut has destroyed written data. */
	if (reader->contents.is_cut && reader->pass == PASS_PLAY &&
	    (reader->is_partial || reader->next != reader->size))
		strcpy(reader->fault,
		       "ends inside a record, so its rest is lost");
	return 0;
}

/* The same, and loads the record. */
static uint64_t record_load(struct mcap_reader *reader, struct span *ret_body)
{
	struct mcap_part part;
	const uint64_t opcode = record_find(reader, &part);
	const uint64_t length =
		reader->next - reader->offset - MCAP_PREFIX_BYTES;

	if (opcode == 0 || !resize(reader, &reader->record, length) ||
	    !load(reader, reader->offset + MCAP_PREFIX_BYTES, reader->record,
		  length))
		return 0;
	*ret_body = (struct span){ reader->record, length, false };
	return opcode;
}

/* Takes the chunk's next record. Returns its opcode; 0: the chunk has no more. */
static uint64_t record_take(struct mcap_reader *reader, struct span *ret_body)
{
	while (reader->chunk.left > 0) {
		const uint64_t opcode = number(&reader->chunk, 1);

		*ret_body = take(&reader->chunk, number(&reader->chunk, 8));
		if (reader->chunk.is_short && !reader->is_partial)
			return damaged(reader, "whole records in the chunk");
		if (!reader->chunk.is_short && opcode <= MCAP_MESSAGE &&
		    is_needed(reader, opcode))
			return opcode;
	}
	return 0;
}

/* Reads all records that a pass of the survey needs. */
static void pass_run(struct mcap_reader *reader)
{
	while (reader->fault[0] == '\0') {
		struct span body = { 0 };
		uint64_t opcode = record_take(reader, &body), offset;
		struct mcap_message message;

		if (opcode == 0 && reader->fault[0] == '\0')
			opcode = record_load(reader, &body);
		switch (opcode) {
		case MCAP_MESSAGE:
			message_read(reader, &body, &message);
			break;
		case MCAP_CHUNK:
			chunk_read(reader, &body);
			break;
		case MCAP_SCHEMA:
			schema_read(reader, &body);
			break;
		case MCAP_CHANNEL:
			stream_read(reader, &body);
			break;
		case MCAP_METADATA:
			losses_read(reader, &body);
			break;
		case MCAP_STATISTICS:
			statistics_read(reader, &body);
			break;
		case MCAP_METADATA_INDEX:
			offset = number(&body, 8);
			take(&body, 8);
			if (equals(sized(&body), MCAP_LOSSES))
				reader->losses = offset;
			break;
		default:
			return;
		}
		if (body.is_short && !reader->is_partial)
			damaged(reader, "fields within the record's length");
	}
}

bool mcap_reader_part(struct mcap_reader *reader, struct mcap_part *ret_part)
{
	if (record_find(reader, ret_part) != 0)
		return true;
	memcpy(reader->end_fault, reader->fault, sizeof(reader->fault));
	reader->fault[0] = '\0';
	return false;
}

static void block_add(struct mcap_reader *reader, struct mcap_block *block,
		      struct span *body)
{
	struct mcap_message *messages = block->messages;

	if ((block->count & (block->count - 1)) == 0)
		messages = reallocarray(messages, 2 * block->count + 1,
					sizeof(*messages));
	if (messages == NULL) {
		failed(reader, -ENOMEM);
		return;
	}
	block->messages = messages;
	block->count += message_read(reader, body, &messages[block->count]);
}

bool mcap_reader_load(struct mcap_reader *reader, uint64_t offset,
		      struct mcap_block *ret_block)
{
	struct span body = {};
	uint8_t **memory;
	uint64_t opcode;

	*ret_block = (struct mcap_block){};
	free(reader->inflated);
	reader->inflated = NULL;
	reader->next = offset;
	reader->chunk = (struct span){};
	opcode = record_load(reader, &body);
	ret_block->bytes = body.left;
	if (opcode == MCAP_MESSAGE)
		block_add(reader, ret_block, &body);
	if (opcode == MCAP_CHUNK) {
		chunk_read(reader, &body);
		ret_block->bytes += reader->inflated ? reader->chunk.left : 0;
	}
	if (body.is_short && !reader->is_partial)
		damaged(reader, "fields within the record's length");
	while (reader->fault[0] == '\0' && record_take(reader, &body) != 0)
		block_add(reader, ret_block, &body);
	memory = reader->inflated ? &reader->inflated : &reader->record;
	ret_block->memory = *memory;
	ret_block->bytes += ret_block->count * sizeof(*ret_block->messages);
	*memory = NULL;
	if (reader->fault[0] != '\0')
		mcap_block_free(ret_block);
	return reader->fault[0] == '\0';
}

void mcap_block_free(struct mcap_block *block)
{
	free(block->messages);
	free(block->memory);
}

static void contents_clear(struct mcap_contents *contents)
{
	for (uint32_t id = 0; id < contents->ids; id++) {
		if (contents->schemas[id] != NULL) {
			free(contents->schemas[id]->name);
			free(contents->schemas[id]->encoding);
			free(contents->schemas[id]->bytes);
		}
		if (contents->streams[id] != NULL) {
			free(contents->streams[id]->name);
			free(contents->streams[id]->encoding);
			free(contents->streams[id]->type);
		}
		free(contents->schemas[id]);
		free(contents->streams[id]);
		contents->schemas[id] = NULL;
		contents->streams[id] = NULL;
	}
	contents->ids = 0;
	contents->messages = contents->first_ns = contents->last_ns = 0;
}

static void pass_begin(struct mcap_reader *reader, enum pass pass,
		       uint64_t offset)
{
	reader->pass = pass;
	reader->next = offset;
	reader->chunk = (struct span){ 0 };
	reader->fault[0] = '\0';
}

/* The checksum covers the summary, and the footer up to itself. Zero means that there is none. */
static bool summary_check(struct mcap_reader *reader, uint64_t offset,
			  uint64_t crc)
{
	const uint64_t end = reader->size - MCAP_MAGIC_BYTES - 4;

	return crc == 0 ||
	       (offset < end && resize(reader, &reader->record, end - offset) &&
		load(reader, offset, reader->record, end - offset) &&
		mcap_crc(reader->record, end - offset) == crc);
}

/* Returns whether the file has a footer, and a summary that says all. Both are optional. */
static bool summary_read(struct mcap_reader *reader)
{
	uint8_t bytes[TAIL_BYTES];
	struct span tail = { bytes, sizeof(bytes), false }, body;
	uint64_t offset;

	reader->contents.is_cut =
		reader->size < MCAP_MAGIC_BYTES + TAIL_BYTES ||
		!load(reader, reader->size - TAIL_BYTES, bytes, TAIL_BYTES) ||
		number(&tail, 1) != MCAP_FOOTER ||
		number(&tail, 8) != MCAP_FOOTER_BYTES ||
		memcmp(bytes + TAIL_BYTES - MCAP_MAGIC_BYTES, MCAP_MAGIC,
		       MCAP_MAGIC_BYTES) != 0;
	offset = reader->contents.is_cut ? 0 : number(&tail, 8);
	take(&tail, 8);
	if (offset == 0 || !summary_check(reader, offset, number(&tail, 4)))
		return false;
	pass_begin(reader, PASS_SUMMARY, offset);
	pass_run(reader);
	reader->next = reader->losses;
	if (reader->losses != 0 && reader->fault[0] == '\0' &&
	    record_load(reader, &body) == MCAP_METADATA)
		losses_read(reader, &body);
	return reader->is_summed_up && reader->fault[0] == '\0';
}

const struct mcap_contents *mcap_reader_survey(struct mcap_reader *reader)
{
	char magic[MCAP_MAGIC_BYTES] = "";

	if (fseeko(reader->file, 0, SEEK_END) < 0) {
		failed(reader, -errno);
		return NULL;
	}
	reader->size = (uint64_t)ftello(reader->file);
	if (reader->size >= MCAP_PREFIX_BYTES &&
	    !load(reader, 0, magic, sizeof(magic)))
		return NULL;
	if (memcmp(magic, MCAP_MAGIC, sizeof(magic)) != 0) {
		strcpy(reader->fault, "is no recording: expected an MCAP file");
		return NULL;
	}
	if (!summary_read(reader)) {
		contents_clear(&reader->contents);
		pass_begin(reader, PASS_COUNT, MCAP_MAGIC_BYTES);
		pass_run(reader);
		if (reader->fault[0] != '\0')
			return NULL;
	}
	pass_begin(reader, PASS_PLAY, MCAP_MAGIC_BYTES);
	return &reader->contents;
}

struct mcap_reader *mcap_reader_open(FILE *file)
{
	struct mcap_reader *reader = calloc(1, sizeof(*reader));

	if (reader == NULL)
		fclose(file);
	else
		reader->file = file;
	return reader;
}

const char *mcap_reader_fault(const struct mcap_reader *reader)
{
	if (reader->fault[0] != '\0')
		return reader->fault;
	return reader->end_fault[0] != '\0' ? reader->end_fault : NULL;
}

void mcap_reader_close(struct mcap_reader *reader)
{
	if (reader == NULL)
		return;
	contents_clear(&reader->contents);
	fclose(reader->file);
	free(reader->record);
	free(reader->inflated);
	free(reader);
}
