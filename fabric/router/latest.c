/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The latest message of each publisher of NAME@*. Only a message can show a subscriber what it has
 * lost, and a feed may be quiet for any time. So a router keeps these messages in a file, which
 * outlives it and its publishers. It tells all nodes where its streams stand, and repeats the
 * messages for a subscriber that is behind. That compares states, so the cause does not matter.
 */
#include "fabric/router/topics.h"

#include <assert.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/statvfs.h>
#include <sys/uio.h>
#include <unistd.h>

#include "rings/channel/type.h"
#include "shm/crc32c.h"

#define LATEST_FILE "+router.latest"
/* A further publisher takes the slot of the one that has been quiet for longest. */
#define SLOTS 4096u
#define SLOT_BYTES (128u << 10)
/* The same happens above this budget, or above this part of the file system. */
#define BUDGET_BYTES (UINT64_C(32) << 20)
#define BUDGET_PART 8u
/* The overlay offers a new neighbour only recent broadcasts, and one of these is always recent. */
#define TELL_NS PETAL_S(10)
/* The repetitions pause after so many bytes. */
#define BURST_BYTES (1u << 20)
#define PAUSE_NS PETAL_MS(50)

static_assert(sizeof(struct latest_record) == 176 &&
		      sizeof(struct latest_record) + PETAL_FAR_TYPE_BYTES +
				      PETAL_FAR_ALL_BYTES <=
			      SLOT_BYTES,
	      "layout");

struct latest {
	struct latest *next; /* the messages of a stream are in their order */
	uint32_t slot;
	bool is_inherited;
	bool is_asked, is_missed;
	struct latest_record record;
};

struct latest_file {
	int fd; /* negative: there is no file yet */
	bool has_questions;
	uint32_t turn; /* the next bucket whose questions get an answer */
	uint64_t answer_ns;
	struct latest *buckets[NETWORK_BUCKETS]; /* by their names */
	struct latest *slots[SLOTS];
	uint32_t taken[SLOTS]; /* bytes of the file's pages */
	uint64_t taken_bytes;
	uint8_t bytes[SLOT_BYTES];
};

static struct latest **bucket_of(struct latest_file *file, const void *name,
				 size_t length)
{
	return &file->buckets[petal_crc32c(0, name, length) % NETWORK_BUCKETS];
}

static struct latest **list_of(struct latest_file *file,
			       const struct origin *origin)
{
	return bucket_of(file, origin->name, strlen(origin->name));
}

static bool is_of(const struct latest *latest, const struct origin *origin)
{
	return latest->record.origin.key == origin->key &&
	       strcmp(latest->record.origin.name, origin->name) == 0;
}

static bool is_last(const struct latest *latest)
{
	const struct latest *other = latest->next;

	while (other && !is_of(other, &latest->record.origin))
		other = other->next;
	return !other;
}

static void enter(struct latest_file *file, struct latest *latest)
{
	const struct origin *origin = &latest->record.origin;
	struct latest **at = list_of(file, origin);

	while (*at && !(is_of(*at, origin) &&
			(*at)->record.origin.number > origin->number))
		at = &(*at)->next;
	latest->next = *at;
	*at = file->slots[latest->slot] = latest;
}

static void forget(struct latest_file *file, struct latest *latest)
{
	struct latest **at = list_of(file, &latest->record.origin);

	while (*at != latest)
		at = &(*at)->next;
	*at = latest->next;
	file->slots[latest->slot] = NULL;
	free(latest);
}

/* ---- the file ---- */

static uint32_t crc_of(const struct latest_record *record, const void *message)
{
	return petal_crc32c(petal_crc32c(0, &record->way,
					 sizeof(*record) - sizeof(record->crc)),
			    message, record->length);
}

/* Reads a message to @bytes, and its type behind it. A kill may have cut the last write short. */
static bool slot_read(int fd, uint32_t slot, struct latest_record *record,
		      uint8_t *bytes)
{
	off_t at = (off_t)slot * SLOT_BYTES;
	struct iovec parts[2];

	if (pread(fd, record, sizeof(*record), at) != sizeof(*record) ||
	    record->length > PETAL_FAR_ALL_BYTES ||
	    record->type_length > PETAL_FAR_TYPE_BYTES ||
	    record->way >= PETAL_CHANNEL_PEERS_MAX ||
	    record->origin.number >= PETAL_MIRROR_NUMBER_MAX / 2 ||
	    record->origin.name[PETAL_CHANNEL_NAME_MAX])
		return false;
	parts[0] =
		(struct iovec){ bytes + record->length, record->type_length };
	parts[1] = (struct iovec){ bytes, record->length };
	return preadv(fd, parts, 2, at + (off_t)sizeof(*record)) ==
		       record->length + record->type_length &&
	       record->crc == crc_of(record, bytes) &&
	       (!record->type_length ||
		record->type_hash == (petal_crc32c(0, parts[0].iov_base,
						   record->type_length) |
				      1));
}

static uint32_t pages_of(const struct latest_record *record)
{
	uint32_t page = (uint32_t)getpagesize();
	uint32_t bytes = (uint32_t)sizeof(*record) + record->type_length +
			 record->length;

	return (bytes + page - 1) / page * page;
}

/* Frees the pages of a slot behind its first @bytes. */
static void slot_cut(struct latest_file *file, uint32_t slot, uint32_t bytes)
{
	if (bytes < SLOT_BYTES)
		(void)fallocate(file->fd,
				FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
				(off_t)slot * SLOT_BYTES + bytes,
				SLOT_BYTES - bytes);
	file->taken_bytes = file->taken_bytes - file->taken[slot] + bytes;
	file->taken[slot] = bytes;
}

static void inherit(struct petal_router *router, struct latest_file *file)
{
	off_t size = lseek(file->fd, 0, SEEK_END);

	for (uint32_t i = 0; i < SLOTS && (off_t)i * SLOT_BYTES < size; i++) {
		struct latest_record record;
		struct latest *latest =
			slot_read(file->fd, i, &record, file->bytes) &&
					topics_continue(router,
							record.origin_slot,
							record.origin.key)
				? malloc(sizeof(*latest))
				: NULL;

		slot_cut(file, i, latest ? pages_of(&record) : 0);
		if (!latest)
			continue;
		*latest = (struct latest){ .slot = i,
					   .is_inherited = true,
					   .record = record };
		enter(file, latest);
	}
}

/* NULL: there is no memory. */
static struct latest_file *file_of(struct petal_router *router)
{
	struct latest_file *file = router->network->latest;

	if (file)
		return file;
	file = router->network->latest = calloc(1, sizeof(*file));
	if (!file)
		return NULL;
	file->fd = faccessat(router->folder_fd, LATEST_FILE, F_OK, 0) == 0
			   ? router_file_open(router, LATEST_FILE)
			   : -ENOENT;
	if (file->fd >= 0)
		inherit(router, file);
	return file;
}

static uint32_t slot_free(struct latest_file *file)
{
	uint32_t oldest = 0;

	for (uint32_t i = 0; i < SLOTS; i++) {
		if (!file->slots[i])
			return i;
		if (file->slots[i]->record.sent_ns <
		    file->slots[oldest]->record.sent_ns)
			oldest = i;
	}
	forget(file, file->slots[oldest]);
	return oldest;
}

static uint64_t budget_of(int fd)
{
	struct statvfs system;
	uint64_t part;

	if (fstatvfs(fd, &system) < 0 || system.f_blocks == 0)
		return BUDGET_BYTES;
	part = (uint64_t)system.f_blocks * system.f_frsize / BUDGET_PART;
	return part < BUDGET_BYTES ? part : BUDGET_BYTES;
}

/* Returns another slot with pages: an unused one, or that of the oldest message. SLOTS: none. */
static uint32_t victim_of(const struct latest_file *file, uint32_t spared)
{
	uint32_t victim = SLOTS;

	for (uint32_t i = 0; i < SLOTS; i++) {
		if (i == spared || !file->taken[i])
			continue;
		if (!file->slots[i])
			return i;
		if (victim == SLOTS ||
		    file->slots[i]->record.sent_ns <
			    file->slots[victim]->record.sent_ns)
			victim = i;
	}
	return victim;
}

static void slot_reserve(struct latest_file *file, uint32_t slot,
			 uint32_t bytes)
{
	uint32_t victim;
	uint64_t budget;

	if (bytes <= file->taken[slot])
		return;
	budget = budget_of(file->fd);
	file->taken_bytes += bytes - file->taken[slot];
	file->taken[slot] = bytes;
	while (file->taken_bytes > budget &&
	       (victim = victim_of(file, slot)) != SLOTS) {
		if (file->slots[victim])
			forget(file, file->slots[victim]);
		slot_cut(file, victim, 0);
	}
}

static int slot_write(int fd, struct latest *latest, const void *type,
		      const void *message)
{
	struct latest_record *record = &latest->record;
	const struct iovec parts[] = { { record, sizeof(*record) },
				       { (void *)type, record->type_length },
				       { (void *)message, record->length } };
	ssize_t length;

	record->crc = crc_of(record, message);
	length = pwritev(fd, parts, 3, (off_t)latest->slot * SLOT_BYTES);
	if (length < 0)
		return -errno;
	return (size_t)length < sizeof(*record) + record->type_length +
					record->length
		       ? -ENOSPC
		       : 0;
}

void latest_store(struct petal_router *router, struct latest_record record,
		  const void *type, const void *message)
{
	struct latest_file *file = file_of(router);
	struct latest *latest = file ? malloc(sizeof(*latest)) : NULL;
	int err;

	if (!latest)
		return;
	*latest = (struct latest){ .slot = SLOTS, .record = record };
	for (struct latest *other = *list_of(file, &record.origin), *next;
	     other; other = next) {
		next = other->next;
		if (strcmp(other->record.origin.name, record.origin.name) != 0)
			continue;
		/* A subscriber that waits for the repetition may drop this batch. */
		latest->is_missed |= other->is_missed;
		if (other->record.way == record.way)
			latest->slot = other->slot;
		if (other->record.way == record.way ||
		    other->record.origin.key != record.origin.key)
			forget(file, other);
	}
	if (latest->slot == SLOTS)
		latest->slot = slot_free(file);
	if (file->fd < 0)
		file->fd = router_file_open(router, LATEST_FILE);
	if (file->fd >= 0)
		slot_reserve(file, latest->slot, pages_of(&record));
	err = file->fd < 0 ? file->fd
			   : slot_write(file->fd, latest, type, message);
	if (!err) {
		enter(file, latest);
		return;
	}
	router_say_refusal(router, "cannot write '%s/%s': %s", router->folder,
			   LATEST_FILE, petal_strerror(err));
	free(latest);
}

bool latest_has(struct petal_router *router, const struct origin *origin,
		uint32_t way, uint64_t stub, uint64_t end)
{
	struct latest_file *file = file_of(router);

	for (const struct latest *latest = file ? *list_of(file, origin) : NULL;
	     latest; latest = latest->next) {
		if (latest->is_inherited && latest->record.way == way &&
		    latest->record.stub == stub && latest->record.end == end)
			return true;
	}
	return false;
}

void latest_count(struct petal_router *router, struct origin *origin)
{
	struct latest_file *file = file_of(router);

	for (const struct latest *latest = file ? *list_of(file, origin) : NULL;
	     latest; latest = latest->next) {
		if (is_of(latest, origin) &&
		    latest->record.origin.number >= origin->number)
			origin->number = latest->record.origin.number + 1;
	}
}

void latest_close(struct router_network *network)
{
	struct latest_file *file = network->latest;

	for (uint32_t i = 0; file && i < SLOTS; i++)
		free(file->slots[i]);
	if (file && file->fd >= 0)
		close(file->fd);
	free(file);
}

/* ---- the network ---- */

void latest_hear(struct petal_router *router, const struct head *head,
		 const uint8_t *name)
{
	struct latest_file *file = file_of(router);

	for (struct latest *latest =
		     file ? *bucket_of(file, name, head->name_length) : NULL;
	     latest; latest = latest->next) {
		const struct origin *origin = &latest->record.origin;

		if (strlen(origin->name) != head->name_length ||
		    memcmp(origin->name, name, head->name_length) != 0)
			continue;
		latest->is_asked |= head->kind == NETWORK_SUBSCRIBED;
		latest->is_missed |= head->kind == NETWORK_MISSED &&
				     head->stream == origin->key;
		file->has_questions = true;
		router_chores_at(router, file->answer_ns);
	}
}

/* Writes the position behind a message. Return: its length. */
static size_t position_put(uint8_t *bytes, enum network_kind kind,
			   const struct latest_record *record)
{
	struct origin origin = record->origin;

	origin.number++;
	return topics_head_put(bytes, kind, &origin, record->sent_ns,
			       record->way);
}

static size_t repetition_put(struct latest_file *file,
			     const struct latest *latest)
{
	struct latest_record record = latest->record;
	size_t length = topics_head_put(file->bytes, NETWORK_AGAIN,
					&record.origin, record.sent_ns,
					record.way);

	if (!slot_read(file->fd, latest->slot, &record,
		       file->bytes + length + 4) ||
	    record.crc != latest->record.crc)
		return 0;
	memcpy(file->bytes + offsetof(struct head, type), &record.type_hash,
	       sizeof(record.type_hash));
	petal_batch_set_length(file->bytes + length, record.length);
	return length + 4 + record.length + record.type_length;
}

/* All messages of a stream go together, because a subscriber takes none behind a later one. */
static size_t bucket_answer(struct petal_router *router,
			    struct latest_file *file, struct latest *latest)
{
	size_t total = 0;

	for (; latest; latest = latest->next) {
		bool is_asked = latest->is_asked && is_last(latest);
		size_t length = latest->is_missed ? repetition_put(file, latest)
						  : 0;

		latest->is_asked = latest->is_missed = false;
		total += length;
		if (length)
			network_broadcast(router, file->bytes, length);
		if (is_asked)
			network_broadcast(router, file->bytes,
					  position_put(file->bytes,
						       NETWORK_MESSAGES,
						       &latest->record));
	}
	return total;
}

static void questions_answer(struct petal_router *router,
			     struct latest_file *file)
{
	size_t total = 0;

	file->has_questions = false;
	for (uint32_t i = 0; i < NETWORK_BUCKETS && total < BURST_BYTES; i++)
		total += bucket_answer(
			router, file,
			file->buckets[file->turn++ % NETWORK_BUCKETS]);
	file->has_questions |= total >= BURST_BYTES;
	if (total)
		file->answer_ns = router->now_ns + PAUSE_NS;
}

static void positions_tell(struct petal_router *router,
			   struct latest_file *file)
{
	size_t length = 0;

	for (uint32_t i = 0; i < NETWORK_BUCKETS; i++) {
		for (const struct latest *latest = file->buckets[i]; latest;
		     latest = latest->next) {
			if (length > SLOT_BYTES - TOPICS_HEAD_BYTES) {
				network_broadcast(router, file->bytes, length);
				length = 0;
			}
			if (is_last(latest))
				length += position_put(file->bytes + length,
						       NETWORK_POSITIONS,
						       &latest->record);
		}
	}
	if (length)
		network_broadcast(router, file->bytes, length);
}

void latest_chores(struct petal_router *router)
{
	struct latest_file *file = file_of(router);

	if (!file || file->fd < 0 || seeds_problem(router)[0])
		return;
	if (router->now_ns >= router->network->tell_ns) {
		router->network->tell_ns = router->now_ns + TELL_NS;
		positions_tell(router, file);
	}
	if (file->has_questions && router->now_ns >= file->answer_ns)
		questions_answer(router, file);
	if (file->has_questions)
		router_chores_at(router, file->answer_ns);
}
