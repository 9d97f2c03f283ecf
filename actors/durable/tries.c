/* SPDX-License-Identifier: Apache-2.0 */
#include "actors/durable/tries.h"

#include <assert.h>
#include <endian.h>
#include <string.h>

#define TALLY_WORDS 9u
#define MAGIC UINT32_C(0x797274d8)

struct head {
	uint32_t tally[TALLY_WORDS];
	uint32_t magic, reason, count, limit, pid, index;
	uint64_t lsn, key, since_ns, next_ns;
} __attribute__((packed));

static_assert(sizeof(struct head) == DURABLE_TRIES_HEAD_BYTES &&
		      sizeof(struct durable_tally) == 4 * TALLY_WORDS,
	      "the record is stored");

const char *durable_wait_name(enum durable_wait reason)
{
	static const char *const names[DURABLE_WAITS] = {
		[DURABLE_WAIT_UNTOLD] = "unknown",
		[DURABLE_WAIT_RUNNING] = "running",
		[DURABLE_WAIT_ERROR] = "error",
		[DURABLE_WAIT_TIMEOUT] = "timeout",
		[DURABLE_WAIT_DEATH] = "worker-lost",
		[DURABLE_WAIT_METHOD] = "unknown-method",
		[DURABLE_WAIT_VERSION] = "newer-state",
		[DURABLE_WAIT_ROOM] = "no-room",
		[DURABLE_WAIT_STOP] = "worker-stopped",
		[DURABLE_WAIT_KIND] = "unserved-kind",
	};

	return names[reason < DURABLE_WAITS ? reason : DURABLE_WAIT_UNTOLD];
}

/* A cut never splits a character of UTF-8. */
static uint8_t *write_text(uint8_t *to, const char *text, size_t most)
{
	size_t length = text != NULL ? strnlen(text, most) : 0;

	while (length > 0 && (text[length] & 0xc0) == 0x80)
		length--;
	if (length > 0)
		memcpy(to, text, length);
	to[length] = 0;
	return to + length + 1;
}

uint32_t durable_tries_write(const struct durable_tries *tries, uint8_t *to)
{
	struct head head = {
		.magic = htole32(MAGIC),
		.reason = htole32(tries->reason),
		.count = htole32(tries->count),
		.limit = htole32(tries->limit),
		.pid = htole32(tries->pid),
		.index = htole32(tries->index),
		.lsn = htole64(tries->lsn),
		.key = htole64(tries->key),
		.since_ns = htole64(tries->since_ns),
		.next_ns = htole64(tries->next_ns),
	};
	uint8_t *at = to + sizeof(head);
	uint32_t words[TALLY_WORDS];

	memcpy(words, &tries->tally, sizeof(words));
	for (unsigned i = 0; i < TALLY_WORDS; i++)
		head.tally[i] = htole32(words[i]);
	memcpy(to, &head, sizeof(head));
	at = write_text(at, tries->host, DURABLE_TRIES_HOST_MAX);
	at = write_text(at, tries->actor, PETAL_TURN_NAME_MAX);
	at = write_text(at, tries->method, PETAL_TURN_NAME_MAX);
	at = write_text(at, tries->error, DURABLE_TRIES_ERROR_MAX);
	return (uint32_t)(at - to);
}

bool durable_tries_read(uint64_t key, const void *bytes, size_t length,
			struct durable_tries *tries)
{
	size_t at = sizeof(struct head);
	uint32_t words[TALLY_WORDS];
	struct head head = { 0 };
	const char *texts[4];

	if (length > 0)
		memcpy(&head, bytes, length < at ? length : at);
	for (unsigned i = 0; i < TALLY_WORDS; i++)
		words[i] = le32toh(head.tally[i]);
	*tries = (struct durable_tries){
		.host = "", .actor = "", .method = "", .error = ""
	};
	memcpy(&tries->tally, words, sizeof(words));
	if (le32toh(head.magic) != MAGIC ||
	    key != durable_tries_key(le64toh(head.key), le64toh(head.lsn),
				     le32toh(head.index)))
		return false;
	for (unsigned i = 0; i < 4; i++) {
		if (at >= length ||
		    memchr((const char *)bytes + at, 0, length - at) == NULL)
			return false;
		texts[i] = (const char *)bytes + at;
		at += strlen(texts[i]) + 1;
	}
	if (le32toh(head.reason) < DURABLE_WAITS)
		tries->reason = le32toh(head.reason);
	tries->count = le32toh(head.count);
	tries->limit = le32toh(head.limit);
	tries->pid = le32toh(head.pid);
	tries->index = le32toh(head.index);
	tries->lsn = le64toh(head.lsn);
	tries->key = le64toh(head.key);
	tries->since_ns = le64toh(head.since_ns);
	tries->next_ns = le64toh(head.next_ns);
	tries->host = texts[0];
	tries->actor = texts[1];
	tries->method = texts[2];
	tries->error = texts[3];
	return true;
}
