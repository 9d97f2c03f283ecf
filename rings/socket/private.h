/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_RINGS_SOCKET_PRIVATE_H
#define PETAL_RINGS_SOCKET_PRIVATE_H

/*
 * The inside of the library. README.md has the rules that it keeps.
 *
 * Hooks run in signal handlers and in children of vfork(). So nothing here uses
 * malloc() or stdio, and errno changes only if the program's call fails. Slots
 * and links are never freed, so a stale pointer to one is safe to follow.
 *
 * The edges within a process (shm/atomic.h). ring.h has those between the ends.
 *
 * [START] store of the pid -> load: the hooks of a new process may run.
 * [LOCK] drop -> take: the new holder sees all that the lock protects.
 * [ABANDON] note a lock, take it <-> a handler's longjmp(): the handler finds
 *	each lock that its thread holds.
 * [HANDLER] store of a handler, its depth or its bit -> load: a relay finds its
 *	handler, and the interrupted call learns of the signal.
 * [CHUNK] swap of a chunk -> load: its slots are mapped.
 * [MEET] store of a slot's kind, counts or bar -> load: the earlier steps of the
 *	meeting or of the close are done.
 * [ROW] store of a row's state or address -> load, or pread(): the row is filled.
 * [LINK] store of a pointer of a link or to it -> load: the link is filled.
 * [SLEEP] count a thread in the kernel, look for a link <-> attach or heat a
 *	link, load the count: at least one thread sees the other.
 * [EPOLL] store of a set's number -> load: the registration is filled.
 * [MEMBERS] change of a set of links or of its count -> load: the link is ready
 *	for that set's users.
 * [PROMISE] store of a promise or of patience -> load: a thread without the
 *	link's lock sees the steps before it.
 * [WATCH] store ASLEEP, look at the set <-> mark a link, load the state: the
 *	watchdog never sleeps while a link is marked.
 */

#include <errno.h>
#include <linux/tcp.h>
#include <signal.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/types.h>
#include <sys/uio.h>
#include <time.h>

#include "rings/socket/real.h"
#include "rings/socket/report.h"
#include "rings/socket/ring.h"

#define US UINT64_C(1000)
#define MS (1000 * US)
#define SECOND (1000 * MS)

#define LEAST(a, b) ((a) < (b) ? (a) : (b))
#define PEEK(word) petal_load(&(word), PETAL_RELAXED)
#define POKE(word, value) petal_store(&(word), value, PETAL_RELAXED)
#define MINUS_ONE UINT32_MAX /* for petal_add() on a word of 32 bits */

/* Threads share a pointer as a word of 64 bits. */
static inline void *pointer_in(uint64_t value)
{
	return (void *)(uintptr_t)value;
}

/* kernel.c: system calls and questions about sockets */

/*
 * Returns a negative error, keeps errno, and is no cancellation point. Under a
 * seccomp filter that is not known to be harmless, it gives -EPERM and makes no
 * call. A new call needs a line in filter.c. RAW() makes the call in any case.
 */
long kernel_call(long number, long a, long b, long c, long d, long e, long f);
long kernel_raw(long number, long a, long b, long c, long d, long e, long f);
#define KERNEL_6(call, n, a, b, c, d, e, f, ...)                       \
	call(n, (long)(a), (long)(b), (long)(c), (long)(d), (long)(e), \
	     (long)(f))
#define KERNEL_ANY(...) KERNEL_6(__VA_ARGS__)
#define KERNEL(...) \
	KERNEL_ANY(kernel_call, SYS_##__VA_ARGS__, 0, 0, 0, 0, 0, 0, 0)
#define RAW(...) KERNEL_ANY(kernel_raw, SYS_##__VA_ARGS__, 0, 0, 0, 0, 0, 0, 0)

enum { STATE_ESTABLISHED = 1, STATE_SYN_SENT, STATE_SYN_RECV };
enum {
	STATE_FIN_WAIT1 = 4,
	STATE_FIN_WAIT2,
	STATE_CLOSE = 7,
	STATE_CLOSE_WAIT
};
enum { STATE_LISTEN = 10 };

/* The kernel's view of one end of a connection. */
struct stream {
	int state;
	bool acknowledged; /* the peer's kernel has all that was sent */
	bool fast_open;
	uint64_t sent;     /* bytes that any holder has written */
	uint64_t received; /* bytes that have arrived */
	uint64_t print;    /* changes with each packet */
};

/* The kernel's view of the other end. */
struct owner {
	bool accepted;
	uid_t user;
	uint32_t unread; /* bytes */
};

/* A descriptor of ours. The program may close it and use its number again. */
struct own_fd {
	int fd; /* 0: none */
	uint64_t device, inode;
};

uint64_t kernel_now(void);
void kernel_poll(int fd, short events, uint64_t ns);
void *kernel_map(void *at, size_t size, int fd);
bool kernel_read(const char *path, char *to, size_t size);
int kernel_memfd(const char *name, size_t size);
int kernel_option(int fd, int level, int name);
void kernel_set_option(int fd, int level, int name, int value);
uint64_t kernel_cookie(int fd);
int kernel_queued(int fd);
bool kernel_stream(int fd, struct stream *ret_stream);
bool kernel_ends(int fd, struct ends *ret_ends);
bool kernel_is_loopback(const uint8_t *address);
int kernel_diag(const struct ends *ends, struct owner *ret_owner);
int kernel_owner(const struct ends *ends, struct owner *ret_owner);
bool own_keep(struct own_fd *own, int fd);
bool own_valid(const struct own_fd *own);
void own_close(struct own_fd *own);

/* table.c: the owner of a socket, without netlink */

struct lookup {
	struct ends ends;
	int error; /* -ENOENT: no such socket; -ENOSYS: the table cannot tell */
	struct owner owner;
	uint64_t inode;
};

bool table_covers(const struct ends *ends);
bool table_is_affordable(void);
void table_scan(struct lookup *const *list, int count);

/* filter.c: whether the library may make system calls */

enum { FILTER_OPEN, FILTER_UNTRIED, FILTER_ON_TRIAL, FILTER_SHUT };

extern struct petal_u32 filter_state;

static inline bool filter_is_open(void)
{
	return petal_load(&filter_state, PETAL_SEQ_CST(START)) == FILTER_OPEN;
}

void filter_start(const char *may_fork);
void filter_try(void);
void filter_allows_threads(void);

/* tasks.c: whether the process can spare a thread */

bool tasks_are_ample(void);

/* lock.c: locks whose holder is neither cancelled nor interrupted */

typedef struct petal_u32 lock_t;

/* Locks that this thread holds. A hook that finds any is in a signal handler. */
extern _Thread_local int lock_depth;

void lock_take(lock_t *lock);
bool lock_try(lock_t *lock);
void lock_drop(lock_t *lock);
void lock_abandon(void);

/* signal.c: the program's signal handlers */

/* A bit for each signal whose handler has run. A call that may wait clears it first. */
extern _Thread_local struct petal_u64 signal_handled;
extern _Thread_local struct petal_u32 signal_depth; /* handlers that run now */

extern _Thread_local struct petal_u32
	signal_held; /* signals that wait for a lock's end */

void signal_release(void);
bool signal_ends_wait(const sigset_t *mask);
bool signal_ends_transfer(int fd, int option, size_t done);

/* process.c: the settings, fork, exec and exit */

struct process {
	struct petal_u32
		*pid; /* on a page that every fork wipes; NULL: not started */
	bool force;
	struct petal_u32 locks_memory;
	struct petal_u32 barred; /* a reason against all rings; 0: none */
	lock_t lock;        /* for meetings and rows; taken before a link's */
	const char *folder; /* NULL: none */
};

extern struct process process;

bool process_awake(void);
void process_forked(void);
bool process_borrowed(void);
void process_bar(int reason);
void process_confine(void);
void process_lock_memory(void);
void process_pause(void);
void process_spawn(void);
void process_exec(void);
void process_exit(void);

/* Says whether a hook may use the library's state. */
static inline bool process_ready(void)
{
	if (!process.pid || lock_depth)
		return false;
	if (!PEEK(*process.pid))
		process_forked();
	return true;
}

/* Makes a call while the watchdog does not exist. The next one is a copy of this thread. */
#define ALONE(call)                                                    \
	__extension__({                                                \
		bool pauses_ = process_ready() && !process_borrowed(); \
		if (pauses_)                                           \
			process_pause();                               \
		__typeof__(call) result_ = (call);                     \
		if (pauses_)                                           \
			watchdog_resume();                             \
		result_;                                               \
	})

/* machine.c: facts from /proc and /sys */

bool machine_may_spin(void);
bool machine_has_io_uring(void);
bool machine_knows_user(uid_t user);

struct cpu_times {
	uint64_t ran, queued; /* ns */
};

struct cpu_times machine_cpu_times(void);

/* slot.c: the state of each descriptor */

enum slot_kind {
	SLOT_YOUNG,   /* not examined yet */
	SLOT_OTHER,   /* no TCP connection */
	SLOT_MEETING, /* looks for its peer now and then */
	SLOT_SETTLED, /* has a link, or stays on TCP */
};

struct slot {
	_Alignas(64) struct petal_u64 link; /* struct link * */
	struct petal_u64 row;               /* struct petal_socket_row * */
	struct petal_u64 epoll_data;
	struct petal_u32 epoll_events;
	struct petal_u32 epoll_set; /* the set that watches it; 0: none */
	struct petal_u32 is_set;    /* the set that it is; 0: none */
	struct petal_u32 life;      /* times that the number was closed */
	struct petal_u32 calls;
	struct petal_u32 due;     /* @calls at the next step of the meeting */
	struct petal_u32 readers; /* threads in a read of the kernel */
	struct petal_u32 writers;
	struct petal_u32 kind;
	struct petal_u32 barred; /* a reason against rings; 0: none */
	struct petal_u32
		is_checked; /* for LINK_DEBT; only an inherited socket can have it */
	struct petal_u32
		error; /* the socket's, which a call of ours has consumed */
};

#define SLOT_CHUNK 256
#define SLOT_CHUNKS 4096

extern struct petal_u64 slot_chunks[SLOT_CHUNKS]; /* struct slot * */

static inline struct slot *slot_find(int fd)
{
	struct slot *chunk;

	if ((unsigned)fd >= SLOT_CHUNK * SLOT_CHUNKS)
		return NULL;
	chunk = pointer_in(petal_load(&slot_chunks[fd / SLOT_CHUNK],
				      PETAL_SEQ_CST(CHUNK)));
	return chunk ? &chunk[fd % SLOT_CHUNK] : NULL;
}

static inline struct link *slot_link(const struct slot *slot)
{
	return pointer_in(petal_load(&slot->link, PETAL_SEQ_CST(LINK)));
}

static inline struct petal_socket_row *slot_row(const struct slot *slot)
{
	return pointer_in(petal_load(&slot->row, PETAL_SEQ_CST(ROW)));
}

struct slot *slot_make(int fd);
struct slot *slot_for_io(int fd);
void slot_moved(struct slot *slot, int fd, size_t bytes);
void slot_bar(int fd, int reason);
void slot_bequeath(int fd);
void slot_recall(int fd, int reason);
void slot_check_debt(int fd);
void slot_owe(struct slot *slot, long result);
void slot_hand_over(int fd, int reason);
void slot_close(int fd);
void slot_close_range(unsigned first, unsigned last);
void slot_opened(int fd);
void slot_copied(int fd, int copy);
void slot_forked(void);

/* board.c: the counters that `petal top` and `--report` read */

/* The board's format has plain integers, because its readers take copies. */
#define BOARD_WORD(field)                                         \
	_Generic(field, uint32_t                                  \
		 : (struct petal_u32 *)(void *)&(field), uint64_t \
		 : (struct petal_u64 *)(void *)&(field))

#define COUNT(slot, field, n)                                                  \
	do {                                                                   \
		struct petal_socket_row *row_ = pointer_in(PEEK((slot)->row)); \
		if (row_)                                                      \
			petal_add(BOARD_WORD(row_->field), n, PETAL_RELAXED);  \
	} while (0)

extern bool board_is_common;

void board_join(const char *path);
void board_add(struct slot *slot, int fd, const struct ends *ends);
void board_reason(struct slot *slot, int reason);
void board_remove(struct slot *slot);
void board_forked(void);

/* meet.c: finding the other end */

void meet_step(struct slot *slot, int fd);
void meet_withdraw(struct slot *slot);
void meet_withdraw_all(bool inherited);

/* link.c: the life of one end's rings */

struct link {
	_Alignas(64) lock_t lock;
	struct petal_u64 slot; /* a pointer; 0: the link is free */
	int fd;
	uint64_t cookie;
	uint64_t print; /* of the stream when @cookie last matched */
	struct ends ends;

	unsigned char *
		page; /* the first of @memory; stays mapped when the link is free */
	unsigned char *memory;
	struct petal_u64 in; /* struct ring * */
	struct ring *out;
	unsigned char *in_bytes, *out_bytes;

	bool heir;       /* a second holder, which only drains the ring */
	uint32_t lonely; /* calls since our visit, until the peer is present */
	bool has_waited; /* for the first holder's take-back */
	bool has_debt;   /* the socket has the mark LINK_DEBT */
	bool says_inq;   /* TCP_INQ is on */

	/* Reading */
	bool counts_reads; /* @consumed is valid */
	uint64_t consumed;
	bool owes_ack;    /* the last message came by TCP */
	bool nonblocking; /* a guess */
	unsigned guesses;
	struct petal_u64
		told; /* the count up to which an edge has reported bytes; 0: none */
	struct petal_u32 promised; /* a wait has reported the ring's bytes */
	struct petal_u32 edge;     /* the tail + 1 at the last edge; 0: none */
	struct petal_u32 idle;     /* waits since the last read */
	struct petal_u64 patience; /* ns left for a slow take-back */

	/* Writing */
	bool counts_writes; /* @sent is valid */
	uint64_t sent;
	uint64_t base;  /* the ring's base, out of the peer's reach */
	uint32_t taken; /* bytes of the current take-back that are sent */
	uint32_t room;  /* bytes that a take-back can send at once */
	bool wide;
	uint64_t put;      /* bytes ever put into the ring */
	uint64_t put_then; /* @put at the watchdog's last look */
	uint32_t stuck;    /* looks at bytes that cannot be taken back */
	uint32_t penalty, shunned; /* writes that avoid the ring */
};

static inline struct slot *link_slot(const struct link *link)
{
	return pointer_in(petal_load(&link->slot, PETAL_SEQ_CST(LINK)));
}

static inline struct ring *link_inbound(const struct link *link)
{
	return pointer_in(petal_load(&link->in, PETAL_SEQ_CST(LINK)));
}

#define LINK_PATIENCE SECOND

/*
 * A mark on a socket, for a new program that inherits it: the stream lacks bytes
 * that only a ring has. It is the signal of F_SETSIG, unused without O_ASYNC.
 */
#define LINK_DEBT 63

/* A set of links. */
#define LINK_WORDS (PETAL_SOCKET_LINKS / 64)
typedef struct petal_u64 link_set[LINK_WORDS];

extern struct link links[PETAL_SOCKET_LINKS];
extern struct petal_u32 link_count;

static inline bool link_in(link_set set, const struct link *link)
{
	size_t i = (size_t)(link - links);

	return petal_load(&set[i / 64], PETAL_SEQ_CST(MEMBERS)) >> i % 64 & 1;
}

/* Returns whether the set has changed. */
static inline bool link_mark(link_set set, const struct link *link, bool in)
{
	size_t i = (size_t)(link - links);
	uint64_t bit = UINT64_C(1) << i % 64;

	if (link_in(set, link) == in)
		return false;
	if (in)
		petal_or(&set[i / 64], bit, PETAL_SEQ_CST(MEMBERS));
	else
		petal_and(&set[i / 64], ~bit, PETAL_SEQ_CST(MEMBERS));
	return true;
}

/* The first member of @set after @link; NULL stands before and after all. */
static inline struct link *link_next(link_set set, const struct link *link)
{
	size_t i = link ? (size_t)(link - links) + 1 : 0;

	for (; i < PETAL_SOCKET_LINKS; i = (i | 63) + 1) {
		uint64_t bits =
			petal_load(&set[i / 64], PETAL_SEQ_CST(MEMBERS)) >>
			i % 64;

		if (bits)
			return &links[i + (size_t)__builtin_ctzll(bits)];
	}
	return NULL;
}

extern link_set link_used;

bool link_is_affordable(void);
bool link_open(struct slot *slot, int fd, const struct ends *ends, int memfd,
	       int side);
void link_copy(struct slot *from, struct slot *to, int fd);
struct link *link_lock(struct slot *slot);
void link_forked(void);

/* The caller of these holds the link's lock. */
void link_unlock(struct link *link);
void link_read_options(struct link *link);
bool link_widen(struct link *link);
bool link_is_ours(struct link *link);
bool link_stream(struct link *link, struct stream *ret_stream);
void link_end(struct link *link, int reason);
bool link_recall(struct link *link, uint64_t ns);
void link_bequeath(struct link *link);
void link_hand_over(struct link *link, int reason);
void link_reset(struct link *link, int reason);
void link_close(struct link *link);
void link_lose(struct link *link);

/* send.c and receive.c: a program's reads and writes */

struct transfer {
	int fd;
	int flags;
	const struct iovec *vector;
	size_t count;
	struct msghdr *message;   /* of recvmsg() and sendmsg() */
	struct sockaddr *address; /* of recvfrom() and sendto() */
	socklen_t *address_size;
	bool is_file_call; /* read(), write() and their vector forms */
	bool needs_kernel;
	int file; /* of sendfile(), if @offset is set */
	off_t *offset;
	off_t *original; /* the offset that the program gave */
	ssize_t (*kernel)(const struct transfer *transfer); /* the real call */
};

/* A place in a vector. */
struct cursor {
	const struct iovec *part;
	size_t offset;
};

/* Steps over up to *@size bytes, and returns them. The vector has that many. */
static inline void *cursor_step(struct cursor *at, size_t *size)
{
	while (at->offset == at->part->iov_len) {
		at->part++;
		at->offset = 0;
	}
	*size = LEAST(*size, at->part->iov_len - at->offset);
	at->offset += *size;
	return (char *)at->part->iov_base + at->offset - *size;
}

ssize_t transfer_size(const struct transfer *transfer);
size_t transfer_rest(const struct transfer *transfer, size_t done, int flags,
		     bool sending);
bool transfer_fails(struct slot *slot, int fd);
ssize_t transfer_send(const struct transfer *transfer);
ssize_t transfer_receive(const struct transfer *transfer);

enum take_back { BACK_DONE, BACK_FULL, BACK_NEVER };

enum take_back send_take_back(struct link *link);
bool send_flush(struct link *link);
void send_finish(struct link *link);
void send_penalize(struct link *link);
int receive_queued(struct link *link, int *ret_bytes);

/* gate.c: which rings may receive. The caller holds the link's lock. */

extern link_set gate_hot;
extern struct petal_u32 gate_hot_count;

void gate_heat(struct link *link);
void gate_cool(struct link *link);
void gate_open(struct link *link);
uint64_t gate_shut(struct link *link);

/* spin.c: whether a thread spins before it sleeps */

#define SPIN_NS (50 * US)

extern struct petal_u32 spin_allowed;

/* The reason that the board shows for a connection with rings. */
static inline int link_reason(void)
{
	return petal_load(&spin_allowed, PETAL_SEQ_CST(MEET))
		       ? PETAL_SOCKET_RING
		       : PETAL_SOCKET_NO_SPIN;
}

bool spin_wanted(int watched);
bool spin_falls_dormant(int watched);
bool spin_is_dormant(void);
void spin_step(void);
void spin_ended(bool found);
void spin_ended_late(void);
bool spin_count(int events);

/* Says whether the peer began a write during the spin from @start. */
static inline bool spin_saw_writer(const struct ring *ring, uint64_t start)
{
	return PEEK(ring->since) - start < SPIN_NS;
}

static inline void spin_pause(void)
{
#if defined(__x86_64__)
	__builtin_ia32_pause();
#elif defined(__aarch64__)
	__asm__ volatile("yield");
#endif
}

/* wait.c: the steps that epoll, poll and select share */

struct wait {
	struct watched {
		struct link *link;
		struct slot *slot;
		int index; /* the caller's */
		bool by_edge;
		bool ready;
	} watched[PETAL_SOCKET_GATES];
	int count;
	bool instant; /* the time-out is too short for a spin */
	struct petal_u32 *sleepers;
	const sigset_t *mask; /* of ppoll() and its kin; NULL: none */

	/* The real call: with the program's time-out, or with none. */
	int (*kernel)(struct wait *wait, bool sleep);
	/* Adds the ready rings to @found results of the kernel. */
	int (*merge)(struct wait *wait, int found);
};

/* Says whether a spin would stretch a time-out too much. NULL means none. */
static inline bool wait_is_short(const struct timespec *limit)
{
	return limit && limit->tv_sec <= 0 &&
	       limit->tv_nsec < (long)(4 * SPIN_NS);
}

void wait_add(struct wait *wait, struct slot *slot, int index, bool by_edge);
void wait_promise(const struct watched *watched);
int wait_run(struct wait *wait);

/* epoll.c: the program's epoll sets */

struct epoll_event;

void epoll_created(int fd);
void epoll_hold(uint32_t set, int change);
bool epoll_sleeps(const struct slot *slot);
void epoll_changed(int set_fd, int operation, int fd,
		   const struct epoll_event *event, int error);

/* watchdog.c: the thread that takes back unread bytes */

enum watch { WATCH_NONE, WATCH_WANTED, WATCH_KEPT };

enum watch watchdog_watch(struct link *link);
bool watchdog_provide(void);
void watchdog_look(struct link *link);
void watchdog_pause(void);
void watchdog_resume(void);
void watchdog_forked(void);

#endif
