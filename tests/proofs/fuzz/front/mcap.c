/* SPDX-License-Identifier: Apache-2.0 */
/* The reader of recordings. The seeds are a file of our writer, whole and cut off. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fabric/cli/mcap/mcap.h"
#include "tests/proofs/fuzz/front/subject.h"

static size_t seed_write(uint8_t *bytes, size_t size)
{
	static const struct petal_channel_type type = { .name = "T",
							.encoding = "raw",
							.schema = "abc",
							.schema_bytes = 3 };
	const struct petal_channel_message message = { .bytes = "hello",
						       .length = 5,
						       .lost = 2 };
	char folder[] = "/tmp/petal-mcap-XXXXXX", path[64];
	struct mcap_writer *writer;
	FILE *file;

	CLAIM(mkdtemp(folder) != NULL);
	snprintf(path, sizeof(path), "%s/seed", folder);
	CLAIM(mcap_writer_open(path, 0, &writer) == 0);
	mcap_writer_stream(writer, "plain", NULL, (struct mcap_keys){ 0 });
	mcap_writer_stream(writer, "typed", &type,
			   (struct mcap_keys){ 9, 8, 256 });
	for (unsigned i = 0; i < 4; i++)
		mcap_writer_add(writer, 1 + i % 2, 100 + i, &message);
	CLAIM(mcap_writer_close(writer) == 0);
	file = fopen(path, "re");
	CLAIM(file != NULL);
	size = fread(bytes, 1, size, file);
	fclose(file);
	unlink(path);
	rmdir(folder);
	return size;
}

static bool parse(const uint8_t *bytes, size_t length)
{
	FILE *file = fmemopen((void *)(uintptr_t)bytes, length, "r");
	struct mcap_reader *reader = file ? mcap_reader_open(file) : NULL;
	const struct mcap_contents *all = reader ? mcap_reader_survey(reader)
						 : NULL;
	struct mcap_merge *merge = all ? mcap_merge_open(&reader, 1, 0) : NULL;
	struct mcap_message message;
	uint64_t count = 0;
	uint32_t number;
	bool is_valid;

	while (merge != NULL && mcap_merge_next(merge, &message, &number)) {
		const struct mcap_stream *stream = all->streams[message.stream];
		const struct mcap_schema *schema = all->schemas[stream->schema];

		engine_touch(message.bytes, message.length);
		engine_touch(stream->name, strlen(stream->name));
		CLAIM((schema != NULL) == (stream->schema != 0));
		if (schema != NULL)
			engine_touch(schema->bytes, schema->length);
		count++;
	}
	/* A cut inside a record is reported, but only after all whole messages. */
	is_valid = all != NULL && (mcap_reader_fault(reader) == NULL ||
				   strstr(mcap_reader_fault(reader),
					  "ends inside a record") != NULL);
	CLAIM(!is_valid || !all->is_cut || count == all->messages);
	mcap_merge_close(merge);
	mcap_reader_close(reader);
	return is_valid;
}

static void begin(void)
{
	uint8_t bytes[2048];
	const size_t length = seed_write(bytes, sizeof(bytes));
	uint8_t *chunk = memchr(bytes + 32, MCAP_CHUNK, length - 32);

	for (size_t cut = MCAP_PREFIX_BYTES; cut < length; cut++)
		CLAIM(parse(bytes, cut));
	engine_add(bytes, length);
	/* Without the chunk's checksum, mutants of its records reach their parsers. */
	memset(chunk + MCAP_PREFIX_BYTES + 24, 0, 4);
	engine_add(bytes, length);
	engine_add(bytes, length / 2);
}

const struct subject subject_mcap = {
	"mcap", begin, parse,
	(const char *const[]){ "zstd", "lz4", MCAP_MAGIC, MCAP_LOSSES, NULL }
};
