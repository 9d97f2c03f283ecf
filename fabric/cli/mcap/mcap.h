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
 * when its type appears or grows. docs/internals/formats.md says how types and losses are stored.
 */

#define MCAP_MAGIC "\x89MCAP0\r\n"
#define MCAP_MAGIC_BYTES 8u
#define MCAP_PREFIX_BYTES 9u  /* opcode and length */
#define MCAP_FOOTER_BYTES 20u /* without the prefix */
#define MCAP_IDS 65536u

#define MCAP_LOSSES "petalith.lost"         /* name of a metadata record */
#define MCAP_ALIGNMENT "petalith.alignment" /* key in each of our streams */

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
	uint64_t time_ns; /* since 1970 */
	const void *bytes;
	uint32_t length;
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

/* ---- writing: after an error, calls do nothing, and each flush and the close return it ---- */

struct mcap_writer;

/** mcap_writer_open() - create a file that does not exist yet; returns 0 or -errno */
int mcap_writer_open(const char *path, struct mcap_writer **ret_writer);

/** mcap_writer_stream() - begin a stream, whose @type may be NULL; returns its number */
uint16_t mcap_writer_stream(struct mcap_writer *writer, const char *name,
			    const struct petal_channel_type *type);

/** mcap_writer_add() - copy a message and its losses; returns whether the chunk is full */
bool mcap_writer_add(struct mcap_writer *writer, uint16_t stream,
		     uint64_t time_ns,
		     const struct petal_channel_message *message);

/** mcap_writer_flush() - write the chunk, if it has messages; returns 0 or -errno */
int mcap_writer_flush(struct mcap_writer *writer);

/** mcap_writer_close() - complete the file, sync it, and free the writer; returns 0 or -errno */
int mcap_writer_close(struct mcap_writer *writer);

/* ---- reading ---- */

struct mcap_schema {
	char *name;
	void *bytes;
	uint32_t length;
};

struct mcap_stream {
	char *name;
	char *encoding;
	uint16_t schema; /* 0: none */
	bool is_ours;    /* gaps in its sequence numbers are losses */
	bool has_gap;    /* more messages than @lost may be missing */
	uint32_t alignment;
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

/**
 * mcap_reader_next() - after the survey, return the messages in the order of the file
 * @from_ns: earlier messages are skipped
 * @ret_message: valid until the next call; its stream is in the contents
 *
 * Return: whether there is one. If not, mcap_reader_fault() tells the end from a fault. A file that
 * ends inside a record has a fault behind its last whole message.
 */
bool mcap_reader_next(struct mcap_reader *reader, uint64_t from_ns,
		      struct mcap_message *ret_message);

/** mcap_reader_fault() - the words that follow the file's name in a sentence; NULL: no fault */
const char *mcap_reader_fault(const struct mcap_reader *reader);

void mcap_reader_close(struct mcap_reader *reader);

#endif
