/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TESTS_UNIT_FABRIC_HEIRS_H
#define PETAL_TESTS_UNIT_FABRIC_HEIRS_H

/**
 * DOC: heirs - a ring that goes through many epochs, in virtual time
 *
 * The first epoch is a trio. Each later primary has one member that
 * acknowledges everything. A primary gets a step only when it has asked for one,
 * or when a program has done something.
 */

#include "fabric/protocol/primary/private.h"
#include "tests/check.h"
#include "tests/unit/fabric/duo.h"

#define LEASE_NS PETAL_S(1000)
#define HOUR_NS INT64_C(3600000000000)
#define NEAR_NS PETAL_MS(20)
#define REASON (-EIO)

struct fixture {
	struct duo d; /* d.t.now_ns is the clock of the present primary */
	struct petal_primary *p;
	struct petal_log logs[2];
	struct petal_primary heirs[2];
	unsigned count; /* of epochs after the first */
	/* If not 0, the next epochs have these. */
	uint64_t data_bytes, known_ns;
	uint32_t slots, known_ids;
};

static inline void open_with(struct fixture *f, uint32_t slots)
{
	struct trio_options options = duo_options(LEASE_NS);

	options.memos = true;
	options.slots = slots;
	options.data_bytes = UINT64_C(1) << 18;
	duo_open(&f->d, &options);
	f->d.t.now_ns = PETAL_S(5000);
	f->p = &f->d.t.primary;
	duo_link(&f->d);
}

static inline int setup(void **state)
{
	*state = calloc(1, sizeof(struct fixture));
	open_with(*state, 256);
	return 0;
}

static inline int setup_few_slots(void **state)
{
	*state = calloc(1, sizeof(struct fixture));
	open_with(*state, 4);
	return 0;
}

static inline void close_heir(struct fixture *f, unsigned i)
{
	petal_primary_close(&f->heirs[i]);
	petal_log_close(&f->logs[i]);
}

static inline int teardown(void **state)
{
	struct fixture *f = *state;

	if (f->count > 0)
		close_heir(f, f->count % 2);
	duo_close(&f->d);
	free(f);
	return 0;
}

/* ---- time ---- */

static inline void rest(struct fixture *f)
{
	struct petal_primary *p = f->p;
	struct petal_log_line line;
	int more;

	if (f->count == 0) {
		trio_rest(&f->d.t);
		return;
	}
	do {
		line = (struct petal_log_line){ { p->accepted.pos,
						  p->accepted.pos,
						  PETAL_LOG_READS_NAMES } };
		petal_log_line_write(&p->log->acks[2], &line);
		assert_ok(petal_primary_acked(p, 2));
		p->replication.members[2].wrote_pos =
			p->replication.members[2].sent_pos = p->accepted.pos;
		more = petal_primary_step(p, f->d.t.now_ns);
		assert_true(more >= 0);
	} while (more > 0 || line.words[0] < p->accepted.pos);
}

static inline void run(struct fixture *f, uint64_t for_ns)
{
	uint64_t end_ns = f->d.t.now_ns + for_ns, next_ns;

	for (unsigned n = 0; (next_ns = petal_primary_next_ns(f->p)) <= end_ns;
	     n++) {
		assert_true(n < 100000);
		if (next_ns > f->d.t.now_ns)
			f->d.t.now_ns = next_ns;
		rest(f);
	}
	f->d.t.now_ns = end_ns;
}

/* ---- epochs ---- */

static inline int no_write(void *self, unsigned member, uint64_t pos,
			   uint64_t length, enum petal_primary_told told)
{
	(void)self, (void)member, (void)pos, (void)length, (void)told;
	return -EAGAIN;
}

static inline void nothing(void *self, unsigned number)
{
	(void)self, (void)number;
}

static inline void reopen(struct fixture *f, struct trio_actor *actor)
{
	petal_log_close(&actor->log);
	actor->session = ++f->d.t.sessions;
	actor->sequence = 0;
	assert_ok(petal_primary_attach(f->p, actor->owner, actor->session));
	assert_ok(petal_log_attach(f->p->log->segment.fd, actor->owner,
				   &actor->log));
}

static inline void succeed(struct fixture *f, struct petal_recovery *left)
{
	struct petal_primary_port port = f->d.t.primary.port;
	struct petal_log_geometry geometry = left->log->geometry;
	unsigned i = ++f->count % 2;
	struct petal_record_cursor start;
	bool exact;

	port.write = no_write;
	port.order = port.admit = port.signal = nothing;
	left->journal_frozen = true;
	port.known_ns = f->known_ns;
	geometry.queues[0].known_ids = f->known_ids;
	if (f->data_bytes != 0)
		geometry.data_bytes = f->data_bytes;
	if (f->slots != 0)
		geometry.queues[0].slot_count = f->slots;
	geometry.epoch++;
	geometry.start_pos = left->base.pos;
	assert_ok(petal_log_open(&geometry, &f->logs[i]));
	assert_ok(petal_recovery_copy(left, &f->logs[i]));
	f->p = &f->heirs[i];
	assert_ok(petal_primary_open(f->p, &f->logs[i], 1, &port, left));
	petal_primary_join(f->p, 2, &left->end, true, true, true, &start,
			   &exact);
	if (f->count > 1)
		close_heir(f, 1 - i);
	reopen(f, &f->d.source);
	reopen(f, &f->d.worker);
	rest(f);
}

/* The primary follows itself, as after a resize. */
static inline void plan(struct fixture *f)
{
	struct petal_recovery left;

	petal_primary_note_all(f->p);
	rest(f);
	assert_ok(petal_primary_leaves(f->p, &left));
	succeed(f, &left);
}

/* The primary is lost. The heir's two clocks differ from the primary's. */
static inline void fail_over(struct fixture *f, uint64_t for_ns)
{
	struct petal_recovery left;

	assert_int_equal(f->count, 0);
	assert_ok(petal_backup_leaves(&f->d.t.members[1].backup, &left));
	f->d.t.now_ns += for_ns + TRIO_BACKUP_AHEAD_NS;
	f->d.t.day = (struct petal_memo_day){ 0 };
	succeed(f, &left);
}

/* The power fails, and the host boots again with the right time of day. */
static inline void reboot(struct fixture *f, uint64_t for_ns)
{
	struct trio *t = &f->d.t;
	int64_t day_ns = t->day.early_ns + (int64_t)(t->now_ns + for_ns);
	struct petal_recovery left;

	assert_ok(petal_primary_leaves(f->p, &left));
	left.clock = (struct petal_memo_clock){ 0 };
	t->now_ns = PETAL_S(1);
	t->day.early_ns = t->day.late_ns = day_ns - (int64_t)t->now_ns;
	succeed(f, &left);
}

/* ---- programs ---- */

static inline void put(struct fixture *f, struct petal_output output)
{
	output.queue = DUO_WORK;
	output.bytes = "text";
	output.length = 4;
	assert_true(trio_forward(&f->d.source, NULL, 0, &output, 1) > 0);
	rest(f);
}

static inline void put_plain(struct fixture *f)
{
	assert_true(trio_put(&f->d.source, DUO_WORK, "text", 4) > 0);
	rest(f);
}

static inline struct petal_queue *queue_of(struct fixture *f)
{
	return &f->d.worker.log.queues[DUO_WORK - 1];
}

static inline struct petal_message take(struct fixture *f)
{
	struct petal_message message;

	assert_ok(trio_take(&f->d.worker, DUO_WORK, &message));
	return message;
}

static inline void assert_none(struct fixture *f)
{
	struct petal_message message;

	assert_int_equal(trio_take(&f->d.worker, DUO_WORK, &message), 1);
}

static inline void give_back(struct fixture *f, struct petal_message message,
			     uint64_t after_ns)
{
	const struct petal_queue_lease lease = { message.ordinal,
						 message.lease };

	assert_ok(petal_queue_delay(queue_of(f), &lease,
				    f->d.t.now_ns + after_ns, REASON));
	rest(f);
}

/* The next message comes after this time, and not before. */
static inline struct petal_message take_after(struct fixture *f,
					      uint64_t after_ns)
{
	run(f, after_ns - 1);
	assert_none(f);
	run(f, NEAR_NS);
	return take(f);
}

static inline void assert_expires_after(struct fixture *f, uint64_t after_ns)
{
	uint64_t lapse_ns = petal_queue_lapses(queue_of(f), take(f).ordinal);

	assert_in_range(lapse_ns - f->d.t.now_ns, after_ns, after_ns + NEAR_NS);
}

/* Other records pass, until the log has only copies of the waiting messages. */
static inline void carry_all(struct fixture *f)
{
	static const uint8_t bytes[4000];
	uint64_t end_pos = f->p->accepted.pos;

	for (unsigned n = 0; n < 100; n++) {
		run(f, PETAL_MS(10));
		assert_true(trio_put(&f->d.source, 0, bytes, sizeof(bytes)) >
			    0);
		rest(f);
	}
	assert_true(f->p->trim_pos >= end_pos);
}

#define CARRY_NS PETAL_S(1)

#endif
