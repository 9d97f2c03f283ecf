/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_CLI_MCAP_MCAP_H
#define PETAL_CLI_MCAP_MCAP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "rings/channel_type.h"

/**
 * DOC: mcap - the file format of recordings (https://mcap.dev/spec)
 *
 *    magic | header | schemas, channels, chunks with their indexes | losses | summary | magic
 *
 * A record is an opcode, a 64-bit length and its fields, in little-endian. A chunk is a record that
 * contains the records of messages. The writer only appends, so a file that was cut off is a prefix
 * of a whole one, and the reader returns each message that lies wholly in that prefix.
 *
 * MCAP's channels are called streams here. A stream has one type, so a channel gets a new stream
 * when its type appears or grows.
 *
 * A recording has an empty profile, uncompressed chunks with checksums, message indexes and a
 * summary. It uses MCAP's fields like this:
 *
 *    topic               the channel's name
 *    message encoding    the type's encoding; none for a channel without a type
 *    schema              the type's name and schema, if it has one, labelled as in MCAP's registry.
 *                        The text of a FlatBuffers schema has the label "fbs"
 *    petalith.type       a stream's metadata: the name of a type without a schema
 *    petalith.alignment  likewise: the type's alignment in bytes, or 0
 *    petalith.keys       likewise: "KEYS KEY_BYTES VALUE_BYTES", if the channel has last values
 *    publish time        the time of the send, in nanoseconds since 1970
 *    log time            the same, but never before the previous message, and after the previous
 *                        split file
 *    sequence            counts from 1, and skips a number for each lost message. 0: a last value
 *                        from before the file began, which a replay skips if it has sent it
 *    petalith.lost       a metadata record that maps "ID TOPIC" to its losses, followed by "+" if
 *                        more may be missing
 */

#define MCAP_MAGIC "\x89MCAP0\r\n"
#define MCAP_MAGIC_BYTES 8u
#define MCAP_PREFIX_BYTES 9u  /* opcode and length */
#define MCAP_FOOTER_BYTES 20u /* without the prefix */
#define MCAP_IDS 65536u
/* The longest message fits, behind a chunk's worth of others. */
#define MCAP_RECORD_MAX (PETAL_CHANNEL_LENGTH_MAX + (UINT64_C(64) << 20))

#define MCAP_LOSSES "petalith.lost"         /* name of a metadata record */
#define MCAP_ALIGNMENT "petalith.alignment" /* key in each of our streams */
#define MCAP_KEYS "petalith.keys"           /* key for struct mcap_keys */
#define MCAP_TYPE \
	"petalith.type" /* key for the name of a type without a schema */

enum mcap_opcode {
	MCAP_HEADER = 1,
	MCAP_FOOTER,
	MCAP_SCHEMA,
	MCAP_CHANNEL,
	MCAP_MESSAGE,
	MCAP_CHUNK,
	MCAP_MESSAGE_INDEX,
	MCAP_CHUNK_INDEX,
	MCAP_STATISTICS = 11,
	MCAP_METADATA,
	MCAP_METADATA_INDEX,
	MCAP_DATA_END = 15,
};

struct mcap_message {
	uint16_t stream;
	bool is_repeat;   /* a last value from before the file's beginning */
	uint64_t time_ns; /* since 1970 */
	const void *bytes;
	uint32_t length;
};

/* The options of a channel with last values. */
struct mcap_keys {
	uint32_t count; /* 0: it has none */
	uint32_t key_bytes;
	uint32_t value_bytes;
};

/** mcap_crc() - the CRC-32 of zlib, which is not that of shm/crc32c.h */
uint32_t mcap_crc(const void *bytes, size_t length);

/**
 * mcap_inflate() - decompress a chunk of exactly @size bytes
 *
 * Return: 0; -EPROTONOSUPPORT: @method is neither "zstd" nor "lz4"; -ELIBACC: this host lacks its
 * library; -EBADMSG; or -ENOMEM.
 */
int mcap_inflate(const char *method, const void *from, size_t length, void *to,
		 size_t size);

/** mcap_schema_encoding() - the usual encoding of the schema of messages in this encoding */
const char *mcap_schema_encoding(const char *encoding);

/* ---- writing: after an error, calls do nothing, and each flush and the close return it ---- */

struct mcap_writer;

/**
 * mcap_writer_open() - create a file that does not exist yet, and lock it by flock(2)
 * @from_ns: the earliest log time, which orders this file's messages behind those of another
 *
 * Return: 0 or -errno.
 */
int mcap_writer_open(const char *path, uint64_t from_ns,
		     struct mcap_writer **ret_writer);

/** mcap_writer_stream() - begin a stream, whose @type may be NULL; returns its number */
uint16_t mcap_writer_stream(struct mcap_writer *writer, const char *name,
			    const struct petal_channel_type *type,
			    struct mcap_keys keys);

/** mcap_writer_gap() - note that a stream lacks an unknown number of messages */
void mcap_writer_gap(struct mcap_writer *writer, uint16_t stream);

/**
 * mcap_writer_add() - copy a message and its losses
 * @message: with @again, it is a repeat
 *
 * Return: whether the chunk is full.
 */
bool mcap_writer_add(struct mcap_writer *writer, uint16_t stream,
		     uint64_t time_ns,
		     const struct petal_channel_message *message);

/** mcap_writer_bytes() - the size of the file after the next flush; 0 while it has no message */
uint64_t mcap_writer_bytes(const struct mcap_writer *writer);

/** mcap_writer_last_ns() - the log time of the last message */
uint64_t mcap_writer_last_ns(const struct mcap_writer *writer);

/** mcap_writer_flush() - write the chunk, if it has messages; returns 0 or -errno */
int mcap_writer_flush(struct mcap_writer *writer);

/** mcap_writer_close() - complete the file, sync it, and free the writer; returns 0 or -errno */
int mcap_writer_close(struct mcap_writer *writer);

/* ---- reading ---- */

struct mcap_schema {
	char *name;
	char *encoding;
	void *bytes;
	uint32_t length;
};

struct mcap_stream {
	char *name;
	char *encoding;
	char *type;      /* its name; NULL: none */
	uint16_t schema; /* 0: none */
	bool is_ours;    /* gaps in its sequence numbers are losses */
	bool has_gap;    /* more messages than @lost may be missing */
	uint32_t alignment;
	struct mcap_keys keys;
	uint32_t sequence; /* of the last message */
	uint64_t messages;
	uint64_t lost;
};

/* The contents of a file. The tables have NULL for unused numbers. */
struct mcap_contents {
	struct mcap_schema *schemas[MCAP_IDS];
	struct mcap_stream *streams[MCAP_IDS];
	uint32_t ids; /* above each used number */
	uint64_t messages;
	uint64_t first_ns;
	uint64_t last_ns;
	bool is_cut;
};

struct mcap_reader;

/** mcap_reader_open() - make a reader, which owns @file; NULL: there is no memory */
struct mcap_reader *mcap_reader_open(FILE *file);

/**
 * mcap_reader_survey() - find the contents, in the summary or else by reading the whole file
 *
 * Return: the contents, valid until the close; NULL: mcap_reader_fault() says what is wrong.
 */
const struct mcap_contents *mcap_reader_survey(struct mcap_reader *reader);

/* A chunk, or a message outside of chunks. */
struct mcap_part {
	uint64_t offset;
	uint64_t first_ns;
	uint64_t last_ns;
};

/**
 * mcap_reader_part() - after the survey, return the parts in the order of the file
 *
 * Return: whether there is one. If not, mcap_reader_fault() tells the end from a fault. A file that
 * ends inside a record has a fault behind its last part.
 */
bool mcap_reader_part(struct mcap_reader *reader, struct mcap_part *ret_part);

/* The whole messages of a part. Their streams are in the contents. */
struct mcap_block {
	struct mcap_message *messages;
	size_t count;
	void *memory;
	uint64_t bytes; /* of all its memory */
};

/** mcap_reader_load() - after the last part, read any of them; false: there is a new fault */
bool mcap_reader_load(struct mcap_reader *reader, uint64_t offset,
		      struct mcap_block *ret_block);

void mcap_block_free(struct mcap_block *block);

/** mcap_reader_fault() - the words that follow the file's name in a sentence; NULL: no fault */
const char *mcap_reader_fault(const struct mcap_reader *reader);

void mcap_reader_close(struct mcap_reader *reader);

/* ---- the messages of several files, in the order of their times ---- */

struct mcap_merge;

/**
 * mcap_merge_open() - find the parts of surveyed files, which must stay open
 * @from_ns: earlier messages are skipped
 *
 * Return: NULL: there is no memory.
 */
struct mcap_merge *mcap_merge_open(struct mcap_reader *const *readers,
				   uint32_t count, uint64_t from_ns);

/**
 * mcap_merge_next() - return the next message, which is valid until the next call
 *
 * Return: whether there is one. If not, mcap_merge_fault() tells the end from a fault.
 */
bool mcap_merge_next(struct mcap_merge *merge, struct mcap_message *ret_message,
		     uint32_t *ret_file);

/** mcap_merge_fault() - as mcap_reader_fault(), for the fault that has ended the messages */
const char *mcap_merge_fault(const struct mcap_merge *merge,
			     uint32_t *ret_file);

void mcap_merge_close(struct mcap_merge *merge);

#endif
