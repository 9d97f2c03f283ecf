/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/mcap/mcap.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/param.h>
#include <unistd.h>

/* Nobody reads the channels while a chunk is written, so it is no larger than a default ring. */
#define CHUNK_BYTES (256u << 10)
#define MESSAGE_BYTES 22u /* the fields before the payload */

struct buffer {
	uint8_t *bytes;
	size_t length;
	size_t size;
	int *err; /* the writer's */
};

struct stream {
	char *name;
	uint64_t messages;
	uint64_t lost;
	uint32_t sequence;
	bool has_gap;
	struct buffer index; /* time and offset of each message in the chunk */
};

struct mcap_writer {
	int fd;
	int err;
	uint64_t offset; /* bytes in the file */
	struct buffer chunk;
	struct buffer out; /* records on their way to the file */
	struct buffer schemas, channels, chunk_indexes; /* for the summary */
	uint64_t messages, from_ns, first_ns, chunk_first_ns, last_ns;
	uint32_t chunks;
	uint16_t schema_count, stream_count;
	struct stream streams[MCAP_IDS]; /* from 1 */
};

static __attribute__((noinline)) void grow(struct buffer *buffer, size_t length)
{
	size_t size = buffer->size * 2 + length + 64;
	uint8_t *bytes = realloc(buffer->bytes, size);

	if (bytes == NULL) {
		*buffer->err = -ENOMEM;
		return;
	}
	buffer->bytes = bytes;
	buffer->size = size;
}

/* Returns space at the end; NULL: the writer has failed. */
static inline uint8_t *extend(struct buffer *buffer, size_t length)
{
	if (length >= buffer->size - buffer->length && *buffer->err == 0)
		grow(buffer, length);
	if (*buffer->err != 0)
		return NULL;
	buffer->length += length;
	return buffer->bytes + buffer->length - length;
}

static uint8_t *store(uint8_t *at, uint64_t number, unsigned width)
{
	number = htole64(number);
	memcpy(at, &number, width);
	return at + width;
}

static void put(struct buffer *buffer, uint64_t number, unsigned width)
{
	uint8_t *at = extend(buffer, width);

	if (at != NULL)
		store(at, number, width);
}

static void put_bytes(struct buffer *buffer, const void *bytes, size_t length)
{
	uint8_t *at = extend(buffer, length);

	if (at != NULL && length > 0)
		memcpy(at, bytes, length);
}

static void put_text(struct buffer *buffer, const char *text)
{
	put(buffer, strlen(text), 4);
	put_bytes(buffer, text, strlen(text));
}

/* Leaves space for the length of what follows, which span_end() fills in. */
static size_t span_begin(struct buffer *buffer, unsigned width)
{
	put(buffer, 0, width);
	return buffer->length;
}

static void span_end(struct buffer *buffer, size_t begin, unsigned width)
{
	if (*buffer->err == 0)
		store(buffer->bytes + begin - width, buffer->length - begin,
		      width);
}

static size_t record_begin(struct buffer *buffer, enum mcap_opcode opcode)
{
	put(buffer, opcode, 1);
	return span_begin(buffer, 8);
}

/* Writes a buffer to the file, and empties it. */
static void emit(struct mcap_writer *writer, struct buffer *buffer)
{
	for (size_t done = 0; done < buffer->length && writer->err == 0;) {
		ssize_t count = write(writer->fd, buffer->bytes + done,
				      buffer->length - done);

		if (count >= 0)
			done += (size_t)count;
		else if (errno != EINTR)
			writer->err = -errno;
	}
	writer->offset += buffer->length;
	buffer->length = 0;
}

/* Ends a record of the summary, and repeats it among the data. */
static void declare(struct mcap_writer *writer, struct buffer *summary,
		    size_t record)
{
	span_end(summary, record, 8);
	if (writer->err == 0)
		put_bytes(&writer->out,
			  summary->bytes + record - MCAP_PREFIX_BYTES,
			  summary->length - record + MCAP_PREFIX_BYTES);
	emit(writer, &writer->out);
}

int mcap_writer_open(const char *path, uint64_t from_ns,
		     struct mcap_writer **ret_writer)
{
	struct mcap_writer *writer = calloc(1, sizeof(*writer));
	size_t record;
	int err;

	if (writer == NULL)
		return -ENOMEM;
	writer->fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	if (writer->fd < 0) {
		err = -errno;
		free(writer);
		return err;
	}
	/* Without locks, a second recorder merely goes unnoticed. */
	flock(writer->fd, LOCK_EX);
	writer->from_ns = from_ns;
	writer->chunk = writer->out = writer->schemas = writer->channels =
		writer->chunk_indexes = (struct buffer){ .err = &writer->err };
	put_bytes(&writer->out, MCAP_MAGIC, MCAP_MAGIC_BYTES);
	record = record_begin(&writer->out, MCAP_HEADER);
	put_text(&writer->out, "");
	put_text(&writer->out, "petalith");
	span_end(&writer->out, record, 8);
	emit(writer, &writer->out);
	*ret_writer = writer;
	return 0;
}

const char *mcap_schema_encoding(const char *encoding)
{
	/* From https://mcap.dev/spec/registry. All others have the name of their messages. */
	static const char *const pairs[][2] = { { "cdr", "ros2msg" },
						{ "ros1", "ros1msg" },
						{ "json", "jsonschema" } };

	for (size_t i = 0; i < sizeof(pairs) / sizeof(pairs[0]); i++)
		if (strcmp(encoding, pairs[i][0]) == 0)
			return pairs[i][1];
	return encoding;
}

/* MCAP's "flatbuffer" means a binary schema, which has its identifier at byte 4. */
static const char *schema_label(const struct petal_channel_type *type)
{
	return strcmp(type->encoding, "flatbuffer") == 0 &&
			       (type->schema_bytes < 8 ||
				memcmp((const char *)type->schema + 4, "BFBS",
				       4) != 0)
		       ? "fbs"
		       : mcap_schema_encoding(type->encoding);
}

static uint16_t schema_add(struct mcap_writer *writer,
			   const struct petal_channel_type *type)
{
	struct buffer *to = &writer->schemas;
	size_t record = record_begin(to, MCAP_SCHEMA);

	put(to, ++writer->schema_count, 2);
	put_text(to, type->name);
	put_text(to, schema_label(type));
	put(to, type->schema_bytes, 4);
	put_bytes(to, type->schema, type->schema_bytes);
	declare(writer, to, record);
	return writer->schema_count;
}

uint16_t mcap_writer_stream(struct mcap_writer *writer, const char *name,
			    const struct petal_channel_type *type,
			    struct mcap_keys keys)
{
	struct buffer *to = &writer->channels;
	size_t record, map;
	char text[40], *copy;

	if (writer->stream_count == MCAP_IDS - 1)
		writer->err = -EOVERFLOW;
	if (writer->err != 0)
		return 0;
	copy = strdup(name);
	if (copy == NULL) {
		writer->err = -ENOMEM;
		return 0;
	}
	writer->streams[++writer->stream_count] =
		(struct stream){ .name = copy, .index.err = &writer->err };
	snprintf(text, sizeof(text), "%u", type != NULL ? type->alignment : 0);
	record = record_begin(to, MCAP_CHANNEL);
	put(to, writer->stream_count, 2);
	put(to,
	    type != NULL && type->schema_bytes > 0 ? schema_add(writer, type)
						   : 0,
	    2);
	put_text(to, name);
	put_text(to, type != NULL ? type->encoding : "");
	map = span_begin(to, 4);
	put_text(to, MCAP_ALIGNMENT);
	put_text(to, text);
	if (keys.count > 0) {
		snprintf(text, sizeof(text), "%u %u %u", keys.count,
			 keys.key_bytes, keys.value_bytes);
		put_text(to, MCAP_KEYS);
		put_text(to, text);
	}
	if (type != NULL && type->schema_bytes == 0) {
		put_text(to, MCAP_TYPE);
		put_text(to, type->name);
	}
	span_end(to, map, 4);
	declare(writer, to, record);
	return writer->stream_count;
}

void mcap_writer_gap(struct mcap_writer *writer, uint16_t id)
{
	writer->streams[id].has_gap = true;
}

bool mcap_writer_add(struct mcap_writer *writer, uint16_t id, uint64_t time_ns,
		     const struct petal_channel_message *message)
{
	struct stream *stream = &writer->streams[id];
	const size_t offset = writer->chunk.length;
	const size_t length = MESSAGE_BYTES + (size_t)message->length;
	uint8_t *at = extend(&writer->chunk, MCAP_PREFIX_BYTES + length);
	uint8_t *entry = at != NULL ? extend(&stream->index, 16) : NULL;

	if (entry == NULL)
		return true;
	/* Log times never fall, so the order of the index is that of the file. */
	writer->last_ns = MAX(time_ns, MAX(writer->last_ns, writer->from_ns));
	if (offset == 0)
		writer->chunk_first_ns = writer->last_ns;
	if (writer->messages++ == 0)
		writer->first_ns = writer->last_ns;
	stream->lost += message->lost;
	stream->has_gap |= message->after_gap;
	stream->messages++;
	stream->sequence += (uint32_t)message->lost + !message->again;
	at = store(store(at, MCAP_MESSAGE, 1), length, 8);
	at = store(store(at, id, 2), message->again ? 0 : stream->sequence, 4);
	at = store(store(at, writer->last_ns, 8), time_ns, 8);
	memcpy(at, message->bytes, message->length);
	store(store(entry, writer->last_ns, 8), offset, 8);
	return writer->chunk.length >= CHUNK_BYTES;
}

uint64_t mcap_writer_bytes(const struct mcap_writer *writer)
{
	return writer->messages > 0 ? writer->offset + writer->chunk.length : 0;
}

uint64_t mcap_writer_last_ns(const struct mcap_writer *writer)
{
	return writer->last_ns;
}

/* Writes the index of each stream in the chunk, and notes their places in the summary. */
static void indexes_write(struct mcap_writer *writer)
{
	struct buffer *out = &writer->out, *summary = &writer->chunk_indexes;
	size_t map = span_begin(summary, 4);

	for (uint32_t id = 1; id <= writer->stream_count; id++) {
		struct buffer *index = &writer->streams[id].index;
		size_t record;

		if (index->length == 0)
			continue;
		put(summary, id, 2);
		put(summary, writer->offset + out->length, 8);
		record = record_begin(out, MCAP_MESSAGE_INDEX);
		put(out, id, 2);
		put(out, index->length, 4);
		put_bytes(out, index->bytes, index->length);
		span_end(out, record, 8);
		index->length = 0;
	}
	span_end(summary, map, 4);
	put(summary, out->length, 8);
	emit(writer, out);
}

int mcap_writer_flush(struct mcap_writer *writer)
{
	struct buffer *out = &writer->out, *summary = &writer->chunk_indexes;
	const uint64_t begin = writer->offset, length = writer->chunk.length;
	size_t record;

	if (length == 0 || writer->err != 0)
		return writer->err;
	record = record_begin(out, MCAP_CHUNK);
	put(out, writer->chunk_first_ns, 8);
	put(out, writer->last_ns, 8);
	put(out, length, 8);
	put(out, mcap_crc(writer->chunk.bytes, length), 4);
	put_text(out, ""); /* no compression */
	put(out, length, 8);
	if (writer->err == 0)
		store(out->bytes + record - 8, out->length - record + length,
		      8);
	emit(writer, out);
	emit(writer, &writer->chunk);
	writer->chunks++;

	record = record_begin(summary, MCAP_CHUNK_INDEX);
	put(summary, writer->chunk_first_ns, 8);
	put(summary, writer->last_ns, 8);
	put(summary, begin, 8);
	put(summary, writer->offset - begin, 8);
	indexes_write(writer);
	put_text(summary, "");
	put(summary, length, 8);
	put(summary, length, 8);
	span_end(summary, record, 8);
	return writer->err;
}

static void losses_put(struct mcap_writer *writer)
{
	struct buffer *out = &writer->out;
	size_t record = record_begin(out, MCAP_METADATA), map;

	put_text(out, MCAP_LOSSES);
	map = span_begin(out, 4);
	for (uint32_t id = 1; id <= writer->stream_count; id++) {
		const struct stream *stream = &writer->streams[id];
		char key[PETAL_CHANNEL_NAME_MAX * 2 + 16], value[24];

		snprintf(key, sizeof(key), "%u %s", id, stream->name);
		snprintf(value, sizeof(value), "%" PRIu64 "%s", stream->lost,
			 stream->has_gap ? "+" : "");
		put_text(out, key);
		put_text(out, value);
	}
	span_end(out, map, 4);
	span_end(out, record, 8);
}

static void statistics_put(struct mcap_writer *writer)
{
	struct buffer *out = &writer->out;
	size_t record = record_begin(out, MCAP_STATISTICS), map;

	put(out, writer->messages, 8);
	put(out, writer->schema_count, 2);
	put(out, writer->stream_count, 4);
	put(out, 0, 4); /* attachments */
	put(out, 1, 4); /* metadata records */
	put(out, writer->chunks, 4);
	put(out, writer->first_ns, 8);
	put(out, writer->last_ns, 8);
	map = span_begin(out, 4);
	for (uint32_t id = 1; id <= writer->stream_count; id++) {
		put(out, id, 2);
		put(out, writer->streams[id].messages, 8);
	}
	span_end(out, map, 4);
	span_end(out, record, 8);
}

static void summary_write(struct mcap_writer *writer)
{
	const struct buffer *parts[] = { &writer->schemas, &writer->channels,
					 &writer->chunk_indexes };
	struct buffer *out = &writer->out;
	const uint64_t losses = writer->offset;
	size_t losses_length, record;

	losses_put(writer);
	losses_length = out->length;
	record = record_begin(out, MCAP_DATA_END);
	put(out, 0, 4); /* the chunks have the checksums */
	span_end(out, record, 8);
	emit(writer, out);

	for (unsigned i = 0; i < 3; i++)
		put_bytes(out, parts[i]->bytes, parts[i]->length);
	statistics_put(writer);
	record = record_begin(out, MCAP_METADATA_INDEX);
	put(out, losses, 8);
	put(out, losses_length, 8);
	put_text(out, MCAP_LOSSES);
	span_end(out, record, 8);

	put(out, MCAP_FOOTER, 1);
	put(out, MCAP_FOOTER_BYTES, 8);
	put(out, writer->offset, 8);
	put(out, 0, 8); /* no table of the summary's parts */
	put(out, mcap_crc(out->bytes, out->length), 4);
	put_bytes(out, MCAP_MAGIC, MCAP_MAGIC_BYTES);
	emit(writer, out);
}

int mcap_writer_close(struct mcap_writer *writer)
{
	int err;

	if (mcap_writer_flush(writer) == 0)
		summary_write(writer);
	err = writer->err;
	if (fdatasync(writer->fd) < 0 && err == 0)
		err = -errno;
	close(writer->fd);
	for (uint32_t id = 1; id <= writer->stream_count; id++) {
		free(writer->streams[id].name);
		free(writer->streams[id].index.bytes);
	}
	free(writer->chunk.bytes);
	free(writer->out.bytes);
	free(writer->schemas.bytes);
	free(writer->channels.bytes);
	free(writer->chunk_indexes.bytes);
	free(writer);
	return err;
}
