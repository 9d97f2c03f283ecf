/* SPDX-License-Identifier: Apache-2.0 */

/*
 * One direction of a connection under `petal exec`. The library's own writes, reads, take-backs
 * and gates run on a small model of TCP. The reader must get each message whose write has
 * returned, once and in order, also if the writer dies at any store.
 *
 * Each end has one thread, so the locks do nothing here.
 */

#include <fcntl.h>
#include <poll.h>

#include "rings/socket/private.h"
#include "tests/proofs/explore/explore.h"

const char explore_kind[] = "socket";

enum { WRITER, READER, ENDS }; /* threads, descriptors and links */
enum { MESSAGES = 3, MESSAGE = sizeof(uint64_t) };

static struct {
	struct ring rings[ENDS];
	struct petal_u64 kernel; /* puts its calls in a sequence */
	char rest[RING_PAGE - ENDS * sizeof(struct ring) - 8];
	uint64_t bytes[MESSAGES];
	/* The programs' buffers are here, so that the explorer sees each copy. */
	uint64_t outbox, inbox[MESSAGES];
} shared;

static struct {
	struct slot slots[ENDS];
	uint64_t stream[2 * MESSAGES];
	size_t sent, consumed; /* bytes */
	bool is_closed;
	uint64_t written, read; /* messages */
	uint64_t now;
} state;

static struct link fresh[ENDS];

/* Each socket has its own lock. So only the bytes of TCP order anything between the ends. */
static void enter_kernel(unsigned order)
{
	if (explore_is_running())
		petal_add(&shared.kernel, 1, order);
}

static long tcp_send(const void *message)
{
	enter_kernel(EXPLORE_RELEASE);
	explore_check(state.sent < sizeof(state.stream));
	state.stream[state.sent / MESSAGE] = explore_read(message);
	state.sent += MESSAGE;
	return MESSAGE;
}

static long tcp_receive(void *bytes, size_t size, long flags)
{
	enter_kernel(EXPLORE_ACQUIRE);
	size = LEAST(size, state.sent - state.consumed);
	if (!size)
		return state.is_closed ? 0 : -EAGAIN;
	if (flags & MSG_PEEK) {
		memcpy(bytes, (char *)state.stream + state.consumed, size);
		return (long)size;
	}
	for (size_t at = 0; at < size; at += MESSAGE)
		explore_write((char *)bytes + at,
			      state.stream[(state.consumed + at) / MESSAGE]);
	state.consumed += size;
	return (long)size;
}

long kernel_call(long number, long a, long b, long c, long d, long e, long f)
{
	void *pointer = pointer_in((uint64_t)b);
	const struct msghdr *message = pointer;

	(void)e, (void)f;
	switch (number) {
	case SYS_sendto:
		/* A death between two pieces leaves half a take-back. */
		return tcp_send(pointer);
	case SYS_recvfrom:
		return tcp_receive(pointer, (size_t)c, d);
	case SYS_recvmsg:
		return tcp_receive(message->msg_iov->iov_base,
				   message->msg_iov->iov_len, c);
	case SYS_mremap:
		return a;
	case SYS_connect:
		explore_fail("the library resets the connection", EXPLORE_HERE);
	default:
		return 0;
	}
}

bool kernel_stream(int fd, struct stream *ret_stream)
{
	enter_kernel(EXPLORE_ACQUIRE);
	*ret_stream = (struct stream){
		.state = state.is_closed ? STATE_CLOSE_WAIT : STATE_ESTABLISHED,
		.sent = fd == WRITER ? state.sent : 0,
		.received = fd == READER ? state.sent : 0,
	};
	return true;
}

int kernel_queued(int fd)
{
	enter_kernel(EXPLORE_ACQUIRE);
	return fd == READER ? (int)(state.sent - state.consumed) : 0;
}

/* Each wait ends at its second look at the clock. */
uint64_t kernel_now(void)
{
	return state.now += 2 * SECOND;
}

struct slot *slot_for_io(int fd)
{
	return &state.slots[fd];
}

/* The rest of the library has no part in this. */
#pragma GCC diagnostic ignored "-Wunused-parameter"
/* NOLINTBEGIN(misc-unused-parameters) */
/* clang-format off */
struct process process = { .force = true };
struct petal_u32 filter_state, spin_allowed;
struct petal_u64 slot_chunks[SLOT_CHUNKS];
real_function real_functions[REAL_COUNT];
_Thread_local int lock_depth = 1;
_Thread_local struct petal_u64 signal_handled;

void *kernel_map(void *at, size_t size, int fd) { return &shared; }
int kernel_option(int fd, int level, int name) { return 1 << 16; }
void kernel_set_option(int fd, int level, int name, int value) {}
uint64_t kernel_cookie(int fd) { return 1; }
void kernel_poll(int fd, short events, uint64_t ns) {}
real_function real_find(enum real_index index) { return NULL; }
void lock_take(lock_t *lock) {}
bool lock_try(lock_t *lock) { return true; }
void lock_drop(lock_t *lock) {}
bool process_borrowed(void) { return false; }
bool signal_ends_transfer(int fd, int option, size_t done) { return false; }
void slot_moved(struct slot *slot, int fd, size_t bytes) {}
void slot_owe(struct slot *slot, long result) {}
void slot_recall(int fd, int reason) {}
void slot_check_debt(int fd) {}
void board_reason(struct slot *slot, int reason) {}
bool spin_wanted(int watched) { return false; }
void spin_ended(bool found) {}
void spin_ended_late(void) {}
void spin_step(void) {}
bool spin_is_dormant(void) { return false; }
bool spin_count(int events) { return true; }
bool epoll_sleeps(const struct slot *slot) { return false; }
enum watch watchdog_watch(struct link *link) { return WATCH_KEPT; }
bool watchdog_provide(void) { return true; }
void watchdog_look(struct link *link) {}
/* clang-format on */
/* NOLINTEND(misc-unused-parameters) */

static void set_word_edges(unsigned from, unsigned to)
{
	for (unsigned i = 0; i < explore_edge_count; i++)
		if (!strcmp(explore_edges[i].name, "WORD") &&
		    explore_edges[i].order == from)
			explore_edges[i].order = to;
}

static void make(void)
{
	set_word_edges(EXPLORE_RELAXED, EXPLORE_SEQ_CST);
	memset(&shared, 0, sizeof(shared));
	memset(&state, 0, sizeof(state));
	memset(links, 0, sizeof(fresh));
	memset(link_used, 0, sizeof(link_used));
	memset(gate_hot, 0, sizeof(gate_hot));
	POKE(gate_hot_count, 0);
	for (int end = 0; end < ENDS; end++) {
		link_open(&state.slots[end], end, &(struct ends){ 0 }, 0, end);
		fresh[end] = links[end];
	}
	fresh[WRITER].owes_ack = true;
}

/* The planted bug: the word orders nothing. */
static void make_relaxed(void)
{
	make();
	set_word_edges(EXPLORE_SEQ_CST, EXPLORE_RELAXED);
}

/* The library's tables are outside the state, so each run restores its part of them. */
static void begin(int end)
{
	links[end] = fresh[end];
	gate_heat(&links[end]);
}

static ssize_t real_write(const struct transfer *transfer)
{
	return tcp_send(transfer->vector->iov_base);
}

static ssize_t real_read(const struct transfer *transfer)
{
	long got = tcp_receive(transfer->vector->iov_base,
			       transfer->vector->iov_len, 0);

	errno = got < 0 ? (int)-got : 0;
	return got < 0 ? -1 : got;
}

static void write_one(void)
{
	const struct transfer transfer = {
		.fd = WRITER,
		.vector = &(struct iovec){ &shared.outbox, MESSAGE },
		.count = 1,
		.kernel = real_write
	};

	explore_write(&shared.outbox, state.written + 1);
	explore_check(transfer_send(&transfer) == MESSAGE);
	state.written++;
}

static ssize_t read_some(size_t most)
{
	const struct transfer transfer = {
		.fd = READER,
		.flags = MSG_DONTWAIT,
		.vector = &(struct iovec){ shared.inbox, most * MESSAGE },
		.count = 1,
		.kernel = real_read
	};
	ssize_t got = transfer_receive(&transfer);

	for (ssize_t i = 0; i < got / MESSAGE; i++)
		explore_check(explore_read(&shared.inbox[i]) == ++state.read);
	return got;
}

/* The watchdog does this. */
static void take_back(void)
{
	if (slot_link(&state.slots[WRITER]))
		send_take_back(&links[WRITER]);
}

static void write_two(void)
{
	begin(WRITER);
	write_one();
	write_one();
}

static void write_two_and_take_back(void)
{
	write_two();
	take_back();
}

static void write_around_a_take_back(void)
{
	begin(WRITER);
	write_one();
	take_back();
	write_one();
	write_one();
}

static void read_to_the_end(void)
{
	ssize_t got = 1;

	explore_proved_dead(WRITER);
	state.is_closed = true;
	for (int i = 0; got > 0 && i <= MESSAGES; i++)
		got = read_some(1);
	explore_check(got == 0);
	explore_check(state.read >= state.written);
}

static void read_awake(void)
{
	begin(READER);
	read_some(1);
	read_some(2);
	read_to_the_end();
}

/* It shuts its gate as before a sleep. The next read opens it again. */
static void read_and_doze(void)
{
	begin(READER);
	gate_shut(&links[READER]);
	read_some(2);
	read_to_the_end();
}

static void read_and_leave(void)
{
	begin(READER);
	link_end(&links[READER], 0);
	link_recall(&links[READER], 0);
	read_some(2);
	read_to_the_end();
}

#define MODEL(...)                                                            \
	&(const struct explore_model)                                         \
	{                                                                     \
		__VA_ARGS__, .shared = &shared,                               \
			     .shared_bytes = sizeof(shared), .state = &state, \
			     .state_bytes = sizeof(state),                    \
			     .has_private_words = true, .is_large = true      \
	}

const struct explore_model *const explore_models[] = {
	MODEL(.name = "awake", .setup = make,
	      .threads = { write_two, read_awake }),
	MODEL(.name = "dozes", .setup = make,
	      .threads = { write_around_a_take_back, read_and_doze }),
	MODEL(.name = "taken-back", .setup = make,
	      .threads = { write_around_a_take_back, read_awake }),
	MODEL(.name = "leaves", .setup = make,
	      .threads = { write_two_and_take_back, read_and_leave }),
	MODEL(.name = "writer-dies", .setup = make,
	      .threads = { write_two_and_take_back, read_awake },
	      .mortal = 1u << WRITER),
	MODEL(.name = "relaxed", .setup = make_relaxed,
	      .threads = { write_two, read_awake }, .must_fail = true),
	NULL,
};

/* The other edges lie between the threads of one end. Some need their full order. */
const char *const explore_names[] = { "WORD", "COUNTS", "NOTES", NULL };

/* The gate and the tail share a word, so no end stores to one word and then relies on another. */
const bool explore_excuses_add_up = true;

#define BETWEEN(file, name)                                                   \
	{                                                                     \
		"rings/socket/" file, name, EXPLORE_SEQ_CST, EXPLORE_ACQ_REL, \
			"release and acquire suffice between the ends"        \
	}

const struct explore_excuse explore_excuses[] = {
	BETWEEN("ring.h", "WORD"),    BETWEEN("gate.c", "WORD"),
	BETWEEN("gate.c", "COUNTS"),  BETWEEN("link.c", "WORD"),
	BETWEEN("link.c", "COUNTS"),  BETWEEN("link.c", "NOTES"),
	BETWEEN("receive.c", "WORD"), BETWEEN("receive.c", "COUNTS"),
	BETWEEN("send.c", "WORD"),    BETWEEN("send.c", "COUNTS"),
	BETWEEN("send.c", "NOTES"),   { .file = NULL },
};
