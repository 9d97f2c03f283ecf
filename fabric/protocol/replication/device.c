/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/protocol/replication/device.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "fabric/protocol/replication/gate.h"
#include "shm/cache.h"
#include "shm/error.h"
#include "shm/invariant.h"

#define MAGIC UINT64_C(0x5645444c41544550) /* "PETALDEV" */
#define VERSION 1u
#define LINE PETAL_CACHE_LINE_BYTES
#define PAGE 4096u
/* A pull invalidates so much at once, because each invalidation waits for the device. */
#define WINDOW_BYTES (PETAL_DEVICE_STEP_BYTES / 16)

/* A token has this bit, and the index of its gate in the lowest bits. */
#define TOKEN_BIT (UINT64_C(1) << 63)
/* In place of the token in an entry that was used. A search ends at the first one that was not. */
#define FREED 1u

struct gate_line {
	uint64_t open_token; /* 0: shut */
	uint64_t primary;
	uint64_t token;
};

struct entry {
	uint64_t backup;
	uint64_t offset;
	uint64_t bytes;
	uint64_t token;
};

/* Lines. */

static void read_line(const void *line, void *ret_words, size_t bytes)
{
	const struct petal_u64 *words = line;

	petal_cache_invalidate(line, LINE);
	for (size_t i = bytes / 8; i-- > 0;) {
		uint64_t word = petal_load(&words[i], PETAL_ACQUIRE(DEVICE));

		memcpy((uint8_t *)ret_words + 8 * i, &word, 8);
	}
}

static void flush(const void *bytes, uint64_t length)
{
	petal_cache_writeback(bytes, length);
	petal_cache_fence();
}

static void write_line(void *line, const void *from, size_t bytes)
{
	struct petal_u64 *words = line;

	for (size_t i = 0; i < bytes / 8; i++) {
		uint64_t word;

		memcpy(&word, (const uint8_t *)from + 8 * i, 8);
		petal_store(&words[i], word, PETAL_RELEASE(DEVICE));
	}
	flush(line, LINE);
}

static uint8_t *label_at(const struct petal_device *d, uint32_t node)
{
	return d->memory + (size_t)node * LINE;
}

static bool has_share(const struct petal_device *d, uint64_t node)
{
	return node >= 1 && node <= d->shares;
}

static uint8_t *share_at(const struct petal_device *d, uint32_t node)
{
	return d->memory + PETAL_DEVICE_LABELS_BYTES +
	       (node - 1) * d->share_bytes;
}

static uint8_t *gate_at(const struct petal_device *d, uint32_t node,
			uint64_t token)
{
	return share_at(d, node) + token % PETAL_DEVICE_GATES * LINE;
}

static uint8_t *entry_at(const struct petal_device *d, uint32_t node,
			 size_t index)
{
	return share_at(d, node) + (PETAL_DEVICE_GATES + index) * LINE;
}

static struct gate_line read_gate(const struct petal_device *d, uint32_t node,
				  uint64_t token)
{
	struct gate_line line;

	read_line(gate_at(d, node, token), &line, sizeof(line));
	return line;
}

static bool is_valid(const struct petal_device *d, const struct entry *entry)
{
	return has_share(d, entry->backup) && entry->bytes > 0 &&
	       entry->offset >= PETAL_DEVICE_TABLES_BYTES &&
	       (entry->offset | entry->bytes) % LINE == 0 &&
	       entry->offset <= d->share_bytes &&
	       entry->bytes <= d->share_bytes - entry->offset;
}

/* The start. */

uint64_t petal_device_share_bytes(uint64_t device_bytes, uint32_t shares)
{
	uint64_t bytes =
		(device_bytes - MIN(device_bytes, PETAL_DEVICE_LABELS_BYTES)) /
		shares / PAGE * PAGE;

	return bytes < PETAL_DEVICE_TABLES_BYTES + PETAL_LOG_DATA_BYTES_MIN
		       ? 0
		       : bytes;
}

/* Another node may be writing its label, or may have died then. */
static bool differs(uint64_t theirs, uint64_t ours)
{
	return theirs != 0 && theirs != ours;
}

static int check_labels(const struct petal_device *d,
			const struct petal_device_label *own)
{
	for (uint32_t node = 0; node < PETAL_DEVICE_LABELS_BYTES / LINE;
	     node++) {
		struct petal_device_label label;

		read_line(label_at(d, node), &label, sizeof(label));
		if (label.magic != MAGIC &&
		    memcmp(&label, &(struct petal_device_label){ 0 },
			   sizeof(label)) != 0)
			return -ENOTEMPTY;
		if (differs(label.version, own->version))
			return -PETAL_EVERSION;
		if (differs(label.cluster, own->cluster) ||
		    (node == d->self && differs(label.disk, own->disk) &&
		     differs(label.address, own->address)))
			return -PETAL_ETAKEN;
		if (differs(label.share_bytes, own->share_bytes))
			return -PETAL_EGEOMETRY;
	}
	return 0;
}

static bool has_label(const struct petal_device *d, uint32_t node)
{
	struct petal_device_label label;

	read_line(label_at(d, node), &label, sizeof(label));
	return label.address != 0;
}

static bool is_blank(const struct petal_device *d)
{
	const uint8_t *share = share_at(d, d->self);

	petal_cache_invalidate(share, d->share_bytes);
	return share[0] == 0 &&
	       memcmp(share, share + 1, d->share_bytes - 1) == 0;
}

/* Adds an extent to the list. Returns false if it overlaps another one. */
static bool insert(struct petal_device *d, struct petal_device_extent *extent,
		   const struct entry *entry)
{
	struct petal_device_extent **at = &d->first;

	while (*at != NULL && (*at)->offset + (*at)->bytes <= entry->offset)
		at = &(*at)->next;
	if (*at != NULL && (*at)->offset < entry->offset + entry->bytes)
		return false;
	*extent = (struct petal_device_extent){
		.state = PETAL_DEVICE_LEFT,
		.backup = (uint32_t)entry->backup,
		.token = entry->token,
		.offset = entry->offset,
		.bytes = entry->bytes,
		.next = *at,
	};
	*at = extent;
	d->used_bytes += entry->bytes;
	return true;
}

static int load_extents(struct petal_device *d)
{
	for (unsigned i = 0; i < PETAL_DEVICE_EXTENTS; i++) {
		struct entry entry;

		read_line(entry_at(d, d->self, i), &entry, sizeof(entry));
		if (entry.token > FREED && (!is_valid(d, &entry) ||
					    !insert(d, &d->extents[i], &entry)))
			return -PETAL_ECORRUPT;
	}
	return 0;
}

int petal_device_init(struct petal_device *d, struct petal_device_label label)
{
	int err = petal_cache_check();

	label.magic = MAGIC;
	label.version = VERSION;
	label.share_bytes = d->share_bytes;
	if (err == 0)
		err = check_labels(d, &label);
	if (err < 0)
		return err;
	if (!has_label(d, d->self) && !is_blank(d))
		return -ENOTEMPTY;
	write_line(label_at(d, d->self), &label, sizeof(label));
	/* If two nodes start together and disagree, at least one sees the other now. */
	err = check_labels(d, &label);
	return err < 0 ? err : load_extents(d);
}

int petal_device_recover(struct petal_device *d, const struct petal_log *log)
{
	struct petal_device_gate gate = {
		.device = d,
		.token = petal_load(&log->marks->device_token, PETAL_RELAXED),
	};
	struct petal_record_cursor last;
	struct gate_line line;

	if (gate.token == 0 ||
	    petal_load(&log->marks->gate, PETAL_RELAXED) == PETAL_GATE_SEALED)
		return 0;
	if (d == NULL)
		return -ENODEV;
	line = read_gate(d, d->self, gate.token);
	if (line.token != gate.token || !has_share(d, line.primary) ||
	    !petal_log_read_last(log, &last))
		return -ENODEV;
	gate.primary = (uint32_t)line.primary;
	petal_device_shut_gate(&gate);
	petal_device_pull(&gate, log, last, UINT64_MAX, UINT64_MAX);
	return 0;
}

static void clear_gate(const struct petal_device *d, uint64_t token)
{
	write_line(gate_at(d, d->self, token), &(struct gate_line){ 0 },
		   sizeof(struct gate_line));
}

void petal_device_begin(struct petal_device *d)
{
	for (unsigned i = 0; i < PETAL_DEVICE_GATES; i++)
		clear_gate(d, i);
}

/* The backup. */

struct petal_device_gate *petal_device_offer(struct petal_device *d,
					     unsigned index, uint32_t primary,
					     uint64_t random)
{
	struct petal_device_gate *gate = &d->gates[index];
	struct gate_line line = {
		.primary = primary,
		.token = TOKEN_BIT | (random * PETAL_DEVICE_GATES + index),
	};

	if (gate->token != 0) {
		PETAL_INVARIANT("device.one_primary_for_a_gate",
				gate->primary == primary);
		return gate;
	}
	if (!has_share(d, primary) || !has_label(d, primary))
		return NULL;
	write_line(gate_at(d, d->self, index), &line, sizeof(line));
	*gate = (struct petal_device_gate){ .device = d,
					    .token = line.token,
					    .primary = primary };
	return gate;
}

static void set_gate(const struct petal_device_gate *gate, uint64_t open_token)
{
	write_line(gate_at(gate->device, gate->device->self, gate->token),
		   &open_token, sizeof(open_token));
}

void petal_device_open_gate(const struct petal_device_gate *gate,
			    const struct petal_log *log)
{
	petal_store(&log->marks->device_token, gate->token, PETAL_RELAXED);
	set_gate(gate, gate->token);
}

void petal_device_shut_gate(const struct petal_device_gate *gate)
{
	set_gate(gate, 0);
}

/* The primary writes the entry before its first copy, so a held record always has one. */
static const uint8_t *find_extent(const struct petal_device_gate *gate,
				  uint64_t bytes)
{
	const struct petal_device *d = gate->device;
	struct entry entry = { .token = FREED };

	for (unsigned i = 0; i < PETAL_DEVICE_EXTENTS && entry.token != 0;
	     i++) {
		read_line(entry_at(d, gate->primary, i), &entry, sizeof(entry));
		if (entry.token == gate->token && entry.bytes == bytes &&
		    is_valid(d, &entry))
			return share_at(d, gate->primary) + entry.offset;
	}
	return NULL;
}

/* The part of an extent that one pull has invalidated so far. */
struct window {
	const struct petal_log *log;
	const uint8_t *extent;
	uint64_t end_pos;
	uint64_t limit_pos; /* nothing is invalidated in advance beyond it */
};

/* Returns the device's present bytes, up to the end of the extent at most. */
static const void *look(struct window *w, uint64_t pos, uint64_t length)
{
	const uint8_t *bytes =
		w->extent + (petal_log_at(w->log, pos) - w->log->data);

	if (pos + length > w->end_pos) {
		length = MAX(length, MIN(w->limit_pos - pos, WINDOW_BYTES));
		length = petal_log_run(w->log, pos, pos + length);
		petal_cache_invalidate(bytes, length);
		w->end_pos = pos + length;
	}
	return bytes;
}

/*
 * The record is checked first, because the log may still need the bytes of its last lap there.
 * The backup checks its copy again. Only the header of padding is sent.
 */
static bool pull_record(struct window *w, struct petal_record_cursor *end)
{
	uint64_t pos = end->pos, length = PETAL_RECORD_DURABLE_BYTES;
	uint64_t run = petal_log_run(w->log, pos, UINT64_MAX);
	const void *bytes = look(w, pos, length);
	struct petal_record_durable header;

	memcpy((void *)&header, bytes, sizeof(header));
	if (header.lsn != end->lsn + 1)
		return false;
	if (header.record.type != PETAL_RECORD_TYPE_PADDING)
		length = petal_record_extent(header.record.length);
	if (length > run ||
	    petal_gate_check(look(w, pos, length), run, end) != 0)
		return false;
	memcpy(petal_log_at(w->log, pos), bytes, length);
	return true;
}

void petal_device_pull(struct petal_device_gate *gate,
		       const struct petal_log *log,
		       struct petal_record_cursor end, uint64_t to_pos,
		       uint64_t most)
{
	struct window window = { .log = log, .limit_pos = to_pos };

	if (end.pos >= to_pos)
		return;
	if (gate->extent == NULL)
		gate->extent = find_extent(gate, log->geometry.data_bytes);
	window.extent = gate->extent;
	while (window.extent != NULL && end.pos < to_pos && most-- > 0 &&
	       pull_record(&window, &end))
		continue;
}

void petal_device_withdraw(struct petal_device_gate *gate)
{
	if (gate->token != 0)
		clear_gate(gate->device, gate->token);
	gate->token = 0;
}

/* The primary. */

/* Takes the first free entry, and the first gap that is large enough. */
static struct petal_device_extent *allocate(struct petal_device *d,
					    struct entry entry)
{
	unsigned i = 0;

	while (i < PETAL_DEVICE_EXTENTS &&
	       d->extents[i].state != PETAL_DEVICE_FREE)
		i++;
	entry.offset = PETAL_DEVICE_TABLES_BYTES;
	for (const struct petal_device_extent *e = d->first;
	     e != NULL && e->offset < entry.offset + entry.bytes; e = e->next)
		entry.offset = e->offset + e->bytes;
	if (i == PETAL_DEVICE_EXTENTS || !is_valid(d, &entry) ||
	    !insert(d, &d->extents[i], &entry))
		return NULL;
	write_line(entry_at(d, d->self, i), &entry, sizeof(entry));
	return &d->extents[i];
}

int petal_device_accept(struct petal_device *d, uint32_t backup, uint64_t token,
			uint64_t bytes, struct petal_device_extent **ret_extent)
{
	struct petal_device_extent *extent = d->first;
	struct gate_line line;

	if (!has_share(d, backup) || token < TOKEN_BIT)
		return -ENOENT;
	line = read_gate(d, backup, token);
	if (line.token != token || line.primary != d->self)
		return -ENOENT;
	while (extent != NULL && extent->token != token)
		extent = extent->next;
	if (extent == NULL)
		extent = allocate(d, (struct entry){ .backup = backup,
						     .bytes = bytes,
						     .token = token });
	if (extent == NULL)
		return -ENOSPC;
	if (extent->state != PETAL_DEVICE_LEFT || extent->backup != backup ||
	    extent->bytes != bytes)
		return -ENOENT;
	extent->state = PETAL_DEVICE_WRITTEN;
	*ret_extent = extent;
	return 0;
}

/* A write-back may evict the lines. So a private copy is checked, unless that would be too long. */
const uint8_t *petal_device_copy(struct petal_device *d,
				 const struct petal_device_extent *extent,
				 uint64_t pos, const uint8_t *bytes,
				 uint64_t length)
{
	uint64_t at = pos & (extent->bytes - 1);
	uint8_t *to = share_at(d, d->self) + extent->offset + at;

	PETAL_INVARIANT("device.copy_within_extent",
			extent->state == PETAL_DEVICE_WRITTEN &&
				length <= extent->bytes - at);
	if (length <= sizeof(d->copy))
		bytes = memcpy(d->copy, bytes, length);
	flush(memcpy(to, bytes, length), length);
	return bytes == d->copy ? bytes : to;
}

bool petal_device_is_open(const struct petal_device *d,
			  const struct petal_device_extent *extent)
{
	return read_gate(d, extent->backup, extent->token).open_token ==
	       extent->token;
}

bool petal_device_is_offered(const struct petal_device *d,
			     const struct petal_device_extent *extent)
{
	return read_gate(d, extent->backup, extent->token).token ==
	       extent->token;
}

/* The entry stays until all is zero, so the next process finishes the work. */
bool petal_device_wipe(struct petal_device *d)
{
	struct petal_device_extent **at = &d->first, *extent;
	uint64_t length;
	uint8_t *from;

	while (*at != NULL && (*at)->state != PETAL_DEVICE_RELEASED)
		at = &(*at)->next;
	extent = *at;
	if (extent == NULL)
		return false;
	from = share_at(d, d->self) + extent->offset + extent->zeroed_bytes;
	length = MIN(extent->bytes - extent->zeroed_bytes,
		     PETAL_DEVICE_STEP_BYTES);
	flush(memset(from, 0, length), length);
	extent->zeroed_bytes += length;
	if (extent->zeroed_bytes < extent->bytes)
		return true;
	write_line(entry_at(d, d->self, (size_t)(extent - d->extents)),
		   &(struct entry){ extent->backup, extent->offset,
				    extent->bytes, FREED },
		   sizeof(struct entry));
	*at = extent->next;
	d->used_bytes -= extent->bytes;
	extent->state = PETAL_DEVICE_FREE;
	return true;
}
