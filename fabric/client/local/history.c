/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads a history (fabric/protocol/backlog/history.h). petald answers with the descriptor of a
 * pack, or of a copy of the tail, and the opening reads and checks it. A call has its whole
 * position, so a source is only a cache: the next call finds it by that position, or else asks
 * petald again. A peek is read in the same way, and all its packs are copies.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#include "fabric/client/local/backend.h"
#include "fabric/log/pack.h"
#include "fabric/log/stamps.h"
#include "shm/clock.h"
#include "shm/error.h"

#define SOURCES 32u
#define READ_BYTES (256u << 10)
/* An open file keeps its blocks after it has expired. */
#define IDLE_NS PETAL_S(5)
/* A read that the kernel has not finished by then blocks, and so gets its error. */
#define DISK_NS PETAL_S(1)
#define LATE_NS PETAL_S(2)

struct position {
	uint64_t after, from_ns, stamp;
	uint32_t queue; /* 0: the source is unused */
	bool is_peek;
};

struct source {
	struct position at;
	uint64_t floor; /* earlier messages have expired */
	struct petal_pack_name name;
	int fd; /* -1: the name is the guess for the next request */
	bool is_damaged;
	bool is_checked; /* petald has found the position's stamp */
	uint32_t offset, bytes;
	uint32_t room; /* of the part */
	struct petal_pack *part;
	uint64_t end_pos; /* not 0: there was no further message up to this place + 1 of the log */
	uint64_t used_ns, waits_ns;
};

struct opening_sources {
	struct client_timer idle;
	struct source at[SOURCES];
	struct petal_client_message messages[PETAL_CLIENT_TAKE_MAX];
	const struct petal_client_message *list[PETAL_CLIENT_TAKE_MAX];
	char names[PETAL_CLIENT_TAKE_MAX][PETAL_STAMPS_NAME_BYTES];
};

static uint64_t number_of(const json_t *object, const char *key)
{
	return (uint64_t)json_integer_value(json_object_get(object, key));
}

static uint64_t visible_pos(const struct opening *opening)
{
	return 1 +
	       petal_load(&opening->ring.log.marks->level_pos[PETAL_LEVEL_MEM2],
			  PETAL_RELAXED);
}

static struct position position_of(const struct petal_client_call *call)
{
	struct position at = { .queue = call->queue,
			       .is_peek = call->until == CLIENT_PEEK };

	if (call->lsn == 0) {
		at.from_ns = call->for_ns;
	} else {
		at.after = petal_pack_message(call->lsn, call->index) - 1;
		at.stamp = call->for_ns;
	}
	return at;
}

/* The sources. */

static void close_file(struct source *source)
{
	if (source->fd >= 0)
		close(source->fd);
	source->fd = -1;
}

static void forget(struct source *source)
{
	if (source->at.queue != 0)
		close_file(source);
	petal_pack_close(source->part);
	*source = (struct source){ .fd = -1 };
}

static void on_idle(struct petal_client *client, struct client_timer *timer)
{
	struct opening_sources *sources =
		CLIENT_OF(timer, struct opening_sources, idle);
	uint64_t now_ns = petal_clock_now_ns();

	for (unsigned n = 0; n < SOURCES; n++) {
		if (now_ns >= sources->at[n].used_ns + IDLE_NS)
			forget(&sources->at[n]);
		else
			client_timer(client, timer, now_ns + IDLE_NS);
	}
}

/* Returns NULL without memory. */
static struct source *source_of(struct opening *opening,
				const struct petal_client_call *call)
{
	const struct position at = position_of(call);
	struct source *source = NULL, *oldest;

	if (opening->sources == NULL)
		opening->sources = calloc(1, sizeof(*opening->sources));
	if (opening->sources == NULL)
		return NULL;
	oldest = opening->sources->at;
	for (unsigned n = 0; source == NULL && n < SOURCES; n++) {
		struct source *one = &opening->sources->at[n];

		if (one->at.queue == at.queue && one->at.after == at.after &&
		    one->at.from_ns == at.from_ns &&
		    one->at.stamp == at.stamp && one->at.is_peek == at.is_peek)
			source = one;
		else if (one->used_ns < oldest->used_ns)
			oldest = one;
	}
	if (source == NULL) {
		forget(source = oldest);
		source->at = at;
	}
	source->used_ns = petal_clock_now_ns();
	opening->sources->idle.fire = on_idle;
	if (opening->sources->idle.net.at_ns == 0)
		client_timer(opening->backend.client, &opening->sources->idle,
			     source->used_ns + IDLE_NS);
	return source;
}

void opening_close_history(struct opening *opening)
{
	if (opening->sources == NULL)
		return;
	client_timer(opening->backend.client, &opening->sources->idle,
		     PETAL_CLOCK_NEVER);
	for (unsigned n = 0; n < SOURCES; n++)
		forget(&opening->sources->at[n]);
	free(opening->sources);
}

/* Reading. */

/* Reads @least bytes or more. Returns 0, -EAGAIN while the disk works, -ENOMEM, or -EIO. */
static int fill(struct source *source, uint32_t least)
{
	uint32_t left = source->bytes - MIN(source->offset, source->bytes);
	struct iovec to = { .iov_len = MIN(MAX(least, READ_BYTES), left) };
	bool may_block = source->waits_ns != 0 &&
			 source->used_ns >= source->waits_ns + DISK_NS;
	ssize_t got = -1;

	if (least > left)
		return -EIO;
	if (source->room < to.iov_len) {
		petal_pack_close(source->part);
		source->part = petal_pack_open(0, (uint32_t)to.iov_len);
		source->room = source->part == NULL ? 0 : (uint32_t)to.iov_len;
	}
	if (source->part == NULL)
		return -ENOMEM;
	to.iov_base = source->part->bytes;
	if (!may_block)
		got = preadv2(source->fd, &to, 1, source->offset, RWF_NOWAIT);
	may_block |= got < 0 && errno != EAGAIN;
	if (may_block)
		got = pread(source->fd, to.iov_base, to.iov_len,
			    source->offset);
	source->part->offset = source->offset;
	source->part->length = (uint32_t)MAX(got, 0);
	if (got >= (ssize_t)least)
		source->waits_ns = 0;
	else if (source->waits_ns == 0)
		source->waits_ns = source->used_ns;
	return got >= (ssize_t)least ? 0 : may_block ? -EIO : -EAGAIN;
}

static uint64_t stamp_of(const struct petal_pack_entry *entry)
{
	return *(const uint64_t *)(const void *)(entry + 1);
}

static bool describe(struct opening_sources *sources, unsigned n,
		     uint32_t queue, const struct petal_pack_entry *entry)
{
	const uint64_t *stamp = (const void *)(entry + 1);
	const uint8_t *bytes = petal_pack_payload(entry);
	struct petal_client_message *message = &sources->messages[n];

	if ((entry->flags & PETAL_PACK_STAMPED) == 0 ||
	    *stamp > PETAL_STAMPS_MOST)
		return false;
	/* The other fields stay zero. */
	message->size = sizeof(*message);
	message->bytes = bytes;
	message->length = entry->length;
	message->queue = queue;
	message->index = entry->name & UINT8_MAX;
	message->lsn = entry->name >> 8;
	message->key = entry->key;
	message->time_ns = entry->accepted_ns;
	message->name = petal_stamps_name(message->lsn, message->index, *stamp,
					  sources->names[n]);
	message->trace = (entry->flags & PETAL_PACK_TRACED) != 0
				 ? (const struct petal_trace *)(stamp + 1)
				 : NULL;
	sources->list[n] = message;
	return true;
}

/* Returns the number of messages; 0: the file is closed; -EAGAIN or -ENOMEM. */
static int gather(struct opening_sources *sources, struct source *source,
		  unsigned most)
{
	unsigned count = 0;

	while (source->fd >= 0 && count < most) {
		const struct petal_pack_entry *entry = NULL;
		int err = source->part == NULL
				  ? (int)sizeof(*entry)
				  : petal_pack_entry(source->part, source->name,
						     source->offset, &entry);

		if (err != 0 && count > 0)
			break;
		if (err > 0 && (err = fill(source, (uint32_t)err)) == 0)
			continue;
		if (err == -EAGAIN || err == -ENOMEM)
			return err;
		if (err == 0 &&
		    entry->name > MAX(source->at.after, source->floor) &&
		    entry->accepted_ns >= source->at.from_ns) {
			if (describe(sources, count, source->at.queue, entry)) {
				count++;
				source->at.after = entry->name;
				source->at.from_ns = 0;
				source->at.stamp = stamp_of(entry);
			} else {
				err = -EIO;
			}
		}
		source->is_damaged = err < 0;
		if (err < 0 || (entry->flags & PETAL_PACK_LAST) != 0) {
			close_file(source);
			source->name.number += err == 0;
		} else {
			source->offset += (uint32_t)petal_pack_entry_bytes(
				entry->flags, entry->length);
		}
	}
	return (int)count;
}

static void ask(struct opening *opening, struct petal_client_call *call,
		const struct source *source)
{
	opening->asked_id = 0;
	opening_ask_disk(
		opening, call,
		json_pack("{s:s, s:s, s:i, s:I, s:I, s:I, s:I, s:b, s:I}", "op",
			  source->at.is_peek ? "queue-peek" : "history-read",
			  "name", opening->ring.name, "queue", (int)call->queue,
			  "after", (json_int_t)source->at.after, "from_ns",
			  (json_int_t)source->at.from_ns, "row",
			  (json_int_t)source->name.row, "number",
			  (json_int_t)source->name.number, "damaged",
			  source->is_damaged, "stamp",
			  (json_int_t)(source->is_checked ? 0
							  : source->at.stamp)));
}

/* Whether the history had no further message at some moment of the call. */
static bool is_at_end(const struct opening *opening,
		      struct petal_client_call *call,
		      const struct source *source)
{
	uint64_t begun_pos = opening_record(call)->unseen_pos;

	return source != NULL && begun_pos != 0 &&
	       source->end_pos >= begun_pos && opening_is_primary(opening);
}

/* Records of other queues wake a read, too. So after a signal, it is polled for one pause. */
static bool await_records(struct opening *opening,
			  struct petal_client_call *call,
			  const struct source *source)
{
	const struct opening_record *record = opening_record(call);

	if (source->at.is_peek || record->is_late ||
	    source->used_ns < record->polls_ns)
		return false;
	if (client_list_is_empty(&opening->reads))
		opening->read_pos = source->end_pos;
	opening_enter(&opening->reads, call);
	return true;
}

bool opening_has_records(const struct opening *opening)
{
	return !client_list_is_empty(&opening->reads) &&
	       visible_pos(opening) > opening->read_pos;
}

void opening_wake_reads(struct opening *opening)
{
	uint64_t polls_ns = petal_clock_now_ns() + opening->pause_ns;
	struct petal_client_call *call;

	while ((call = client_list_first(&opening->reads)) != NULL) {
		opening_record(call)->polls_ns = polls_ns;
		opening_enter(&opening->polled, call);
	}
	opening->is_due = true;
}

bool opening_read_history(struct opening *opening,
			  struct petal_client_call *call, bool may_ask)
{
	struct opening_record *record = opening_record(call);
	struct source *source;
	int count;

	if (record->unseen_pos == 0)
		record->unseen_pos = visible_pos(opening);
	source = source_of(opening, call);
	count = source == NULL ? -ENOMEM
			       : gather(opening->sources, source, call->most);
	if (count == -EAGAIN)
		return false;
	if (count == 0 &&
	    !(record->is_late && is_at_end(opening, call, source))) {
		if (source->end_pos >= visible_pos(opening))
			return await_records(opening, call, source);
		if (may_ask)
			ask(opening, call, source);
		return false;
	}
	call->messages = count > 0 ? opening->sources->list : NULL;
	opening_end(opening, call, count, NULL);
	return true;
}

/* Unlike a time or the start, a name shows when the next messages expire unread. */
static void fix_position(struct petal_client_call *call, struct source *source,
			 const json_t *answer)
{
	const uint64_t next = number_of(answer, "next");

	if (call->lsn != 0 || next == 0)
		return;
	call->lsn = next >> 8;
	call->index = next & UINT8_MAX;
	call->for_ns = number_of(answer, "stamp");
	source->at = position_of(call);
}

void opening_history_answered(struct opening *opening,
			      struct petal_client_call *call,
			      struct client_answer *answer)
{
	struct source *source = source_of(opening, call);
	struct stat file;

	/* The other readers get their turns to ask. */
	opening_enter(&opening->polled, call);
	if (answer->err < 0 && answer->err != -EAGAIN)
		opening_end(opening, call, answer->err,
			    opening->link.node.error);
	if (answer->err < 0 || source == NULL || source->fd >= 0)
		return;
	opening->is_due = source->is_checked = true;
	if (json_object_get(answer->object, "end") != NULL) {
		source->end_pos = number_of(answer->object, "end") + 1;
		fix_position(call, source, answer->object);
	} else if (fstat(answer->fds[0], &file) < 0) {
		opening_end(opening, call, -EMFILE,
			    "this process has no descriptor for the history");
	} else {
		source->fd = answer->fds[0];
		answer->fds[0] = -1;
		source->floor = number_of(answer->object, "after");
		source->name.row = number_of(answer->object, "row");
		source->name.number =
			(uint32_t)number_of(answer->object, "number");
		source->offset = sizeof(struct petal_pack_head);
		source->bytes =
			(uint32_t)MIN(file.st_size, PETAL_PACK_BYTES_MAX);
		source->end_pos = source->waits_ns = 0;
		if (source->part != NULL)
			source->part->length = 0;
		posix_fadvise(source->fd, 0, 0, POSIX_FADV_WILLNEED);
	}
}

void opening_expire_history(struct opening *opening,
			    struct petal_client_call *call)
{
	struct petal_client *client = opening->backend.client;
	struct opening_record *record = opening_record(call);
	bool is_cancelled = client_state(call)->is_cancelled;

	if (!is_cancelled &&
	    is_at_end(opening, call, source_of(opening, call))) {
		opening_end(opening, call, 0, NULL);
	} else if (!is_cancelled && !record->is_late) {
		/* Like a take, a read looks once. */
		record->is_late = opening->is_due = true;
		opening_enter(&opening->polled, call);
		client_postpone(client, call, petal_clock_now_ns() + LATE_NS);
	} else {
		opening->asker = opening->asker == call ? NULL : opening->asker;
		client_give_up(client, call);
	}
}
