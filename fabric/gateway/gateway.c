/* SPDX-License-Identifier: Apache-2.0 */
/* The minders and the door. The process of a client is in serve.c. */
#include "fabric/gateway/gateway.h"

#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <spawn.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sodium.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "fabric/config/host.h"
#include "fabric/ring/remote_line.h"
#include "shm/clock.h"
#include "shm/error.h"
#include "shm/packet.h"

#define BACKLOG 64
/* With 10 ms in between, because an earlier gateway may still be ending. */
#define LISTEN_TRIES 100
#define REAP_NS PETAL_S(1)
#define NODES 256u
#define LOOK_NS PETAL_S(1)
#define STALL_LOOKS 5u

struct stranger {
	int fd;
	uint32_t got;
	uint32_t node; /* whose token it has, once that is checked */
	uint64_t until_ns;
	struct petal_far_hello hello;
};

/* The process of a client, and the public key of the client's node. */
struct client {
	int pid;
	struct petal_keyring_pin pin;
};

/* The descriptors of a minder. The door needs the first two, and the relay the others. */
enum { LISTEN_FD, RELAYED_FD, TO_DOOR_FD, CALLS_FD, FDS };

struct door {
	struct petal_gateway_options options;
	struct petal_gateway_counts *counts;
	int fds[FDS]; /* without a relay, all but the first are -1 */
	unsigned clients;
	unsigned count;
	/* The oldest first. */
	struct stranger strangers[PETAL_GATEWAY_STRANGERS];
	struct client served[PETAL_GATEWAY_CLIENTS];
	struct petal_keyring keyring;
	struct petal_seal_clock clock;
	struct petal_seal_replay replay;
	/* For each node: the time of its latest token that came to a full door. */
	uint64_t full_ns[NODES];
};

/* The options without pointers, and the descriptors. A new minder reads a copy. */
struct petal_gateway_seed {
	char version[32]; /* the libraries may have been replaced */
	int parent;
	int fds[FDS];
	int counts_fd;
	uint32_t node;
	uint8_t cluster[PETAL_SEAL_CLUSTER_BYTES];
	char dir[PATH_MAX];
	char relay_address[256];
	char provider[256];
	struct petal_keyring_files keys;
};

#define SEED_VERSION "petal-gateway 3"

static void count(struct petal_u64 *counter)
{
	petal_add(counter, 1, PETAL_RELAXED);
}

/* Standard error stays open for the reports of sanitizers. */
static void close_others(const int *kept, unsigned count)
{
	for (unsigned from = STDERR_FILENO + 1;;) {
		unsigned next = UINT_MAX;

		for (unsigned i = 0; i < count; i++) {
			if (kept[i] >= (int)from && (unsigned)kept[i] < next)
				next = (unsigned)kept[i];
		}
		if (next > from)
			syscall(SYS_close_range, from, next - 1, 0);
		if (next == UINT_MAX)
			return;
		from = next + 1;
	}
}

/*
 * Lets this process end with its parent, and keeps only some descriptors besides
 * the standard ones. A terminal and a service manager ask all processes of
 * petald to end. petald then ends in order, and ends these last. So the signals
 * that ask for it are blocked here.
 */
static void settle_below(int parent, const int *kept, unsigned count)
{
	sigset_t blocked;

	prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (getppid() != parent)
		_exit(0);
	close_others(kept, count);
	sigemptyset(&blocked);
	sigaddset(&blocked, SIGINT);
	sigaddset(&blocked, SIGTERM);
	sigaddset(&blocked, SIGHUP);
	sigprocmask(SIG_SETMASK, &blocked, NULL);
}

static int fork_below(const int *kept, unsigned count)
{
	int parent = getpid(), pid = fork();

	if (pid == 0)
		settle_below(parent, kept, count);
	return pid < 0 ? -errno : pid;
}

/* Callers without a checked token. */

static void forget(struct door *door, unsigned i)
{
	close(door->strangers[i].fd);
	door->count--;
	memmove(&door->strangers[i], &door->strangers[i + 1],
		(door->count - i) * sizeof(door->strangers[0]));
}

static void add_stranger(struct door *door, int fd)
{
	if (door->count == PETAL_GATEWAY_STRANGERS) {
		count(&door->counts->silent);
		forget(door, 0);
	}
	door->strangers[door->count++] = (struct stranger){
		.fd = fd,
		.until_ns = petal_clock_now_ns() + PETAL_GATEWAY_STRANGER_NS,
	};
}

static void welcome(struct door *door)
{
	const struct timespec pause = petal_clock_timespec(PETAL_MS(10));
	int fd = accept4(door->fds[LISTEN_FD], NULL, NULL,
			 SOCK_CLOEXEC | SOCK_NONBLOCK);

	/*
	 * A caller that cannot be accepted stays in the queue. Without a pause,
	 * it would wake this loop again at once.
	 */
	if (fd < 0 && errno != EAGAIN && errno != ECONNABORTED)
		nanosleep(&pause, NULL);
	if (fd >= 0)
		add_stranger(door, fd);
}

/* A caller from the relay needs a token like any other. */
static void welcome_relayed(struct door *door)
{
	char byte;
	int fd;

	petal_packet_receive(door->fds[RELAYED_FD], &byte, sizeof(byte), &fd, 1,
			     MSG_DONTWAIT);
	if (fd >= 0)
		add_stranger(door, fd);
}

/*
 * Checks a caller's token. Programs that find the door full try again and again.
 * Their tokens would fill the table of used ones, and keep everybody out for a
 * minute. So a full door notes only the time of each node's latest token, and
 * admits no token up to that time later.
 *
 * Return: 0; -EUSERS if the door is full; -EAGAIN if the token is valid, but may
 * have been used; or -PETAL_EAUTH.
 */
static int judge(struct door *door, struct stranger *stranger)
{
	static struct petal_seal_replay none;
	const struct petal_far_hello *hello = &stranger->hello;
	struct petal_seal_now now = petal_seal_clock_now(
		&door->clock, petal_clock_realtime_ns(), petal_clock_now_ns());
	bool is_full = door->clients == PETAL_GATEWAY_CLIENTS;
	uint64_t made_ns = petal_seal_token_time_ns(hello->token), *full_ns;
	int err;

	if (hello->magic != PETAL_FAR_MAGIC || hello->reserved != 0 ||
	    memchr(hello->ring, 0, sizeof(hello->ring)) == NULL)
		return -PETAL_EAUTH;
	if (is_full)
		memset(&none, 0, sizeof(none));
	err = petal_keyring_token_check(&door->keyring, door->options.cluster,
					hello->token, &now,
					is_full ? &none : &door->replay,
					&stranger->node);
	if (err < 0)
		return err == -EAGAIN ? err : -PETAL_EAUTH;
	full_ns = &door->full_ns[stranger->node % NODES];
	if (is_full && made_ns > *full_ns)
		*full_ns = made_ns;
	if (is_full)
		return -EUSERS;
	return made_ns <= *full_ns ? -EAGAIN : 0;
}

/* Sends the answer to the token. A new socket has room for it. */
static bool greet(const struct door *door, const struct stranger *stranger)
{
	uint8_t answer[PETAL_SEAL_ANSWER_BYTES];

	petal_keyring_answer_make(&door->keyring, door->options.cluster,
				  door->options.node, stranger->hello.token,
				  answer);
	return send(stranger->fd, answer, sizeof(answer), MSG_NOSIGNAL) ==
	       sizeof(answer);
}

/* Tells a caller with a valid token why it is refused. */
static void turn_away(int fd, int status, const char *why)
{
	struct petal_far_answer answer = { .status = status };
	struct petal_far_line line = { .fd = fd, .moved_fd = -1 };

	petal_far_line_send(&line, PETAL_FAR_ANSWER,
			    (struct iovec[]){ { &answer, sizeof(answer) },
					      { (void *)why, strlen(why) } },
			    2);
}

/*
 * Starts the process of a client. It first clears the door's key, because it
 * will read the client's bytes.
 */
static void serve(struct door *door, struct stranger *stranger)
{
	int fd = stranger->fd, pid = fork_below(&fd, 1);
	int err;

	if (pid > 0)
		door->served[door->clients++] = (struct client){
			.pid = pid,
			.pin = petal_keyring_pin(&door->keyring,
						 stranger->node),
		};
	if (pid != 0)
		return;
	petal_keyring_fini(&door->keyring);
	err = petal_gateway_serve(fd, door->options.dir, stranger->hello.ring);
	if (err == -PETAL_ECORRUPT)
		count(&door->counts->broken);
	_exit(0);
}

/*
 * Reads from a caller. Returns false if it has a process of its own now, or was
 * refused.
 */
static bool hear(struct door *door, struct stranger *stranger)
{
	struct petal_far_hello *hello = &stranger->hello;
	ssize_t n = recv(stranger->fd, (uint8_t *)hello + stranger->got,
			 sizeof(*hello) - stranger->got, 0);
	char why[160];
	int err;

	if (n < 0 && (errno == EAGAIN || errno == EINTR))
		return true;
	stranger->got += n > 0 ? (uint32_t)n : 0;
	if (n > 0 && stranger->got < sizeof(*hello))
		return true;
	/* A health check connects, and ends without a byte. */
	if (stranger->got == 0) {
		count(&door->counts->silent);
		return false;
	}
	err = n <= 0 ? -PETAL_EAUTH : judge(door, stranger);
	if (err == -PETAL_EAUTH) {
		count(&door->counts->refused);
		return false;
	}
	count(&door->counts->admitted);
	if (!greet(door, stranger))
		return false;
	if (hello->version != PETAL_FAR_VERSION) {
		count(&door->counts->refused);
		turn_away(stranger->fd, -PETAL_EVERSION,
			  "the petald of the ring's primary has another "
			  "version than this program");
	} else if (err == -EUSERS) {
		count(&door->counts->full);
		snprintf(
			why, sizeof(why),
			"the ring's primary, node %u, serves %u programs of "
			"other hosts, which is its limit for all rings together",
			door->options.node, PETAL_GATEWAY_CLIENTS);
		turn_away(stranger->fd, err, why);
	} else if (err < 0) {
		count(&door->counts->busy);
		snprintf(
			why, sizeof(why),
			"the ring's primary, node %u, has had too many new "
			"programs of other hosts: it admits %u in half a minute",
			door->options.node, PETAL_SEAL_REPLAY_MAX);
		turn_away(stranger->fd, err, why);
	} else {
		serve(door, stranger);
	}
	return false;
}

static void reap(struct door *door)
{
	int pid;

	while (door->clients > 0 && (pid = waitpid(-1, NULL, WNOHANG)) > 0) {
		unsigned i = 0;

		while (i + 1 < door->clients && door->served[i].pid != pid)
			i++;
		door->served[i] = door->served[--door->clients];
	}
}

/* Ends the clients of nodes whose keys are not valid any more. */
static void expel(struct door *door)
{
	char error[PETAL_CONFIG_ERROR_BYTES];

	petal_keyring_follow(&door->keyring, error);
	for (unsigned i = 0; i < door->clients; i++) {
		if (petal_keyring_has_lost(&door->keyring,
					   &door->served[i].pin))
			kill(door->served[i].pid, SIGKILL);
	}
}

static uint64_t sleep_ns(const struct door *door)
{
	uint64_t now_ns = petal_clock_now_ns();
	uint64_t until_ns = door->clients > 0 ? now_ns + REAP_NS
					      : PETAL_CLOCK_NEVER;

	if (door->count > 0 && door->strangers[0].until_ns < until_ns)
		until_ns = door->strangers[0].until_ns;
	return until_ns > now_ns ? until_ns - now_ns : 0;
}

static void turn(struct door *door)
{
	struct pollfd polls[PETAL_GATEWAY_STRANGERS + 2];
	struct timespec timeout = petal_clock_timespec(sleep_ns(door));
	unsigned there = door->count;

	for (unsigned i = 0; i < there; i++)
		polls[i] = (struct pollfd){ .fd = door->strangers[i].fd,
					    .events = POLLIN };
	for (unsigned i = LISTEN_FD; i <= RELAYED_FD; i++)
		polls[there + i] =
			(struct pollfd){ .fd = door->fds[i], .events = POLLIN };
	if (ppoll(polls, there + 2, &timeout, NULL) < 0)
		return;
	reap(door);
	expel(door);
	/*
	 * Begin with the last one, because each removal moves the callers
	 * behind it.
	 */
	for (unsigned i = there; i-- > 0;) {
		if (polls[i].revents != 0 && !hear(door, &door->strangers[i]))
			forget(door, i);
	}
	while (door->count > 0 &&
	       petal_clock_now_ns() >= door->strangers[0].until_ns) {
		count(&door->counts->silent);
		forget(door, 0);
	}
	if (polls[there].revents != 0)
		welcome(door);
	if (polls[there + RELAYED_FD].revents != 0)
		welcome_relayed(door);
	petal_store(&door->counts->open, door->clients, PETAL_RELAXED);
}

static void door_main(struct door *door)
{
	char error[PETAL_CONFIG_ERROR_BYTES];

	count(&door->counts->doors);
	if (petal_keyring_load(&door->keyring, door->options.keys,
			       door->options.node, door->options.dir,
			       error) < 0)
		return;
	petal_keyring_narrow(&door->keyring, PETAL_GATEWAY_PURPOSE);
	petal_seal_clock_open(&door->clock, petal_clock_realtime_ns(),
			      petal_clock_now_ns());
	for (;;)
		turn(door);
}

/* The minders. */

/*
 * Prepares the lock that the working minder holds. The kernel gives it to the
 * next one when its holder dies.
 */
static int open_turn(pthread_mutex_t *turn)
{
	pthread_mutexattr_t attributes;
	int err;

	pthread_mutexattr_init(&attributes);
	pthread_mutexattr_setpshared(&attributes, PTHREAD_PROCESS_SHARED);
	pthread_mutexattr_setrobust(&attributes, PTHREAD_MUTEX_ROBUST);
	err = pthread_mutex_init(turn, &attributes);
	pthread_mutexattr_destroy(&attributes);
	return -err;
}

static int start_door(struct door *door)
{
	int pid = fork_below(door->fds, TO_DOOR_FD);

	if (pid != 0)
		return pid;
	door_main(door);
	_exit(1);
}

static int start_relay(struct door *door)
{
	const struct timespec pause = petal_clock_timespec(PETAL_S(1));
	int pid = fork_below(door->fds + TO_DOOR_FD, FDS - TO_DOOR_FD);

	if (pid != 0)
		return pid;
	door->options.relay(&door->options, door->fds[CALLS_FD],
			    door->fds[TO_DOOR_FD], &door->counts->relay);
	/* The relay cannot listen, and each try costs 0.1 s of CPU time. */
	nanosleep(&pause, NULL);
	_exit(1);
}

/* A minder's last look at its relay. */
struct watch {
	uint64_t first_turns, turns;
	uint64_t look_ns;
	unsigned stalled_looks;
};

static bool is_stopped(int pid)
{
	siginfo_t info = { 0 };

	return waitid(P_PID, (id_t)pid, &info, WSTOPPED | WNOHANG | WNOWAIT) ==
		       0 &&
	       info.si_pid == pid;
}

/* False for a process that waits for a CPU or a disk, and if /proc hides it. */
static bool is_asleep(int pid)
{
	char text[128];
	const char *state = NULL;
	FILE *file;

	snprintf(text, sizeof(text), "/proc/%d/stat", pid);
	file = fopen(text, "re");
	if (file == NULL)
		return false;
	if (fgets(text, sizeof(text), file) != NULL)
		state = strrchr(text, ')');
	fclose(file);
	return state != NULL && strncmp(state, ") S", 3) == 0;
}

/*
 * Kills a relay whose loop stands still, unless it only waits for a CPU. A provider
 * may sleep for long before the first turn. The minder counts its own looks, and
 * not the time, because the whole host may have been suspended.
 */
static void watch_relay(struct watch *watch, int pid,
			struct petal_relay_counts *counts)
{
	uint64_t turns = petal_load(&counts->turns, PETAL_RELAXED);
	uint64_t now_ns = petal_clock_now_ns();

	if (now_ns < watch->look_ns)
		return;
	watch->look_ns = now_ns + LOOK_NS;
	if (turns != watch->turns ||
	    !(is_stopped(pid) ||
	      (turns != watch->first_turns && is_asleep(pid)))) {
		watch->stalled_looks = 0;
	} else if (++watch->stalled_looks == STALL_LOOKS) {
		count(&counts->stalls);
		kill(pid, SIGKILL);
	}
	watch->turns = turns;
}

/* Returns the pid of a child that has ended, or 0 after LOOK_NS at the latest. */
static int await_child(void)
{
	const struct timespec timeout = petal_clock_timespec(LOOK_NS);
	sigset_t child;
	int pid;

	sigemptyset(&child);
	sigaddset(&child, SIGCHLD);
	sigprocmask(SIG_BLOCK, &child, NULL);
	pid = waitpid(-1, NULL, WNOHANG);
	if (pid != 0)
		return pid;
	sigtimedwait(&child, NULL, &timeout);
	return waitpid(-1, NULL, WNOHANG);
}

static void minder_main(struct door *door)
{
	const struct timespec pause = petal_clock_timespec(PETAL_MS(100));
	int door_pid = -1, relay_pid = door->options.relay != NULL ? -1 : 0;
	struct petal_relay_counts *relay = &door->counts->relay;
	struct watch watch = { 0 };
	int ended;

	prctl(PR_SET_NAME, "petal-gateway", 0, 0, 0);
	if (pthread_mutex_lock(&door->counts->turn) == EOWNERDEAD)
		pthread_mutex_consistent(&door->counts->turn);
	petal_store(&door->counts->minder, (uint32_t)getpid(), PETAL_RELAXED);
	for (;;) {
		if (door_pid < 0)
			door_pid = start_door(door);
		if (relay_pid < 0) {
			watch = (struct watch){
				.first_turns =
					petal_load(&relay->turns, PETAL_RELAXED)
			};
			relay_pid = start_relay(door);
		}
		if (relay_pid > 0)
			watch_relay(&watch, relay_pid, relay);
		if (door_pid < 0 || relay_pid < 0)
			ended = waitpid(-1, NULL, WNOHANG);
		else
			ended = relay_pid > 0 ? await_child()
					      : waitpid(-1, NULL, 0);
		if (ended > 0 && ended == door_pid)
			door_pid = -1;
		if (ended > 0 && ended == relay_pid)
			relay_pid = -1;
		if (door_pid < 0 || relay_pid < 0)
			nanosleep(&pause, NULL);
	}
}

static int listen_at(const char *address)
{
	const struct timespec pause = petal_clock_timespec(PETAL_MS(10));
	struct sockaddr_storage storage;
	int one = 1, tries = 0, err = 0, fd;

	if (petal_host_address(address, &storage) < 0)
		return -EINVAL;
	fd = socket(storage.ss_family,
		    SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (fd < 0)
		return -errno;
	setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof(one));
	while (bind(fd, (struct sockaddr *)&storage, sizeof(storage)) < 0) {
		err = -errno;
		if (err != -EADDRINUSE || ++tries == LISTEN_TRIES)
			break;
		nanosleep(&pause, NULL);
		err = 0;
	}
	if (err == 0 && listen(fd, BACKLOG) < 0)
		err = -errno;
	if (err == 0)
		return fd;
	close(fd);
	return err;
}

static int hold_minder(int pid, struct petal_gateway_minder *minder)
{
	minder->pid = pid;
	minder->fd = (int)syscall(SYS_pidfd_open, pid, 0);
	return minder->fd < 0 ? -errno : 0;
}

static int start_minder(struct door *door, struct petal_gateway_minder *minder)
{
	int pid = fork_below(door->fds, FDS);

	if (pid == 0)
		minder_main(door);
	return pid < 0 ? pid : hold_minder(pid, minder);
}

static struct petal_gateway_counts *map_counts(int fd)
{
	void *counts = mmap(NULL, sizeof(struct petal_gateway_counts),
			    PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);

	return counts == MAP_FAILED ? NULL : counts;
}

/* Minders that replace others. */

static void fill_seed(struct petal_gateway_seed *seed, const struct door *door)
{
	const struct petal_gateway_options *options = &door->options;

	strcpy(seed->version, SEED_VERSION);
	seed->parent = getpid();
	memcpy(seed->fds, door->fds, sizeof(seed->fds));
	seed->node = options->node;
	memcpy(seed->cluster, options->cluster, sizeof(seed->cluster));
	snprintf(seed->dir, sizeof(seed->dir), "%s", options->dir);
	seed->keys = *options->keys;
	if (options->relay == NULL)
		return;
	snprintf(seed->relay_address, sizeof(seed->relay_address), "%s",
		 options->relay_address);
	snprintf(seed->provider, sizeof(seed->provider), "%s",
		 options->provider);
}

/* The directory among the arguments tells an operator whose process it is. */
static int spawn(struct petal_gateway_seed *seed, int seed_fd, int *ret_pid)
{
	char name[] = "petal-gateway", word[] = PETAL_GATEWAY_ARGUMENT, fd[16];
	char *argv[] = { name, word, fd, seed->dir, NULL };
	int kept[FDS + 2] = { [FDS] = seed->counts_fd, seed_fd };
	posix_spawn_file_actions_t actions;
	int err = posix_spawn_file_actions_init(&actions);

	if (err != 0)
		return -err;
	snprintf(fd, sizeof(fd), "%d", seed_fd);
	memcpy(kept, seed->fds, sizeof(seed->fds));
	/* A copy onto itself only clears FD_CLOEXEC. */
	for (unsigned i = 0; i < FDS + 2 && err == 0; i++) {
		if (kept[i] >= 0)
			err = posix_spawn_file_actions_adddup2(
				&actions, kept[i], kept[i]);
	}
	if (err == 0)
		err = posix_spawn(ret_pid, "/proc/self/exe", &actions, NULL,
				  argv, environ);
	posix_spawn_file_actions_destroy(&actions);
	return -err;
}

int petal_gateway_renew(struct petal_gateway *gateway, unsigned minder)
{
	int fd = memfd_create("petalith-seed", MFD_CLOEXEC), pid = 0;
	int err = -ENOMEM;

	if (fd < 0)
		return -errno;
	if (write(fd, gateway->seed, sizeof(*gateway->seed)) ==
	    sizeof(*gateway->seed))
		err = spawn(gateway->seed, fd, &pid);
	close(fd);
	if (err < 0)
		return err;
	err = hold_minder(pid, &gateway->minders[minder]);
	if (err < 0) {
		kill(pid, SIGKILL);
		petal_gateway_reap(gateway, minder);
	}
	return err;
}

void petal_gateway_main(int argc, char **argv, petal_gateway_relay *relay)
{
	static struct petal_gateway_seed seed;
	static struct door door;

	if (argc != 4 || strcmp(argv[1], PETAL_GATEWAY_ARGUMENT) != 0)
		return;
	prctl(PR_SET_DUMPABLE, 0);
	if (pread((int)strtol(argv[2], NULL, 10), &seed, sizeof(seed), 0) !=
		    sizeof(seed) ||
	    memcmp(seed.version, SEED_VERSION, sizeof(SEED_VERSION)) != 0 ||
	    (door.counts = map_counts(seed.counts_fd)) == NULL ||
	    sodium_init() < 0)
		_exit(1);
	settle_below(seed.parent, seed.fds, FDS);
	memcpy(door.fds, seed.fds, sizeof(door.fds));
	door.options = (struct petal_gateway_options){
		.node = seed.node,
		.dir = seed.dir,
		.keys = &seed.keys,
		.relay = seed.fds[CALLS_FD] >= 0 ? relay : NULL,
		.relay_address = seed.relay_address,
		.provider = seed.provider,
	};
	memcpy(door.options.cluster, seed.cluster, sizeof(seed.cluster));
	minder_main(&door);
}

/* Opening and closing. */

static int open_counts(struct petal_gateway *gateway)
{
	int fd = memfd_create("petalith-gateway", MFD_CLOEXEC);

	gateway->seed->counts_fd = fd;
	if (fd < 0 || ftruncate(fd, sizeof(*gateway->counts)) < 0)
		return -errno;
	gateway->counts = map_counts(fd);
	return gateway->counts == NULL ? -ENOMEM
				       : open_turn(&gateway->counts->turn);
}

/* The minders keep these sockets, so packets wait there for the next door or relay. */
static int open_pairs(struct door *door, int *ret_relay_fd)
{
	int type = SOCK_SEQPACKET | SOCK_CLOEXEC, calls[2];

	if (socketpair(AF_UNIX, type, 0, &door->fds[RELAYED_FD]) < 0 ||
	    socketpair(AF_UNIX, type, 0, calls) < 0)
		return -errno;
	door->fds[CALLS_FD] = calls[0];
	*ret_relay_fd = calls[1];
	return 0;
}

int petal_gateway_open(const struct petal_gateway_options *options,
		       struct petal_gateway *ret_gateway)
{
	static struct door door; /* the minders use their copy after the fork */
	struct petal_gateway gateway = { .relay_fd = -1 };
	int err;

	door = (struct door){ .options = *options, .fds = { -1, -1, -1, -1 } };
	door.fds[LISTEN_FD] = listen_at(options->address);
	if (door.fds[LISTEN_FD] < 0)
		return door.fds[LISTEN_FD];
	gateway.seed = calloc(1, sizeof(*gateway.seed));
	if (gateway.seed == NULL) {
		close(door.fds[LISTEN_FD]);
		return -ENOMEM;
	}
	err = open_counts(&gateway);
	door.counts = gateway.counts;
	if (err == 0 && options->relay != NULL)
		err = open_pairs(&door, &gateway.relay_fd);
	fill_seed(gateway.seed, &door);
	for (unsigned i = 0; i < PETAL_GATEWAY_MINDERS && err == 0; i++)
		err = start_minder(&door, &gateway.minders[i]);
	if (err == 0)
		*ret_gateway = gateway;
	else
		petal_gateway_close(&gateway);
	return err;
}

unsigned petal_gateway_left(const struct petal_gateway *gateway)
{
	unsigned left = 0;

	for (unsigned i = 0; i < PETAL_GATEWAY_MINDERS; i++)
		left += gateway->minders[i].pid > 0;
	return left;
}

unsigned petal_gateway_reap(struct petal_gateway *gateway, unsigned minder)
{
	struct petal_gateway_minder *ended = &gateway->minders[minder];

	while (waitpid(ended->pid, NULL, 0) < 0 && errno == EINTR)
		;
	if (ended->fd >= 0)
		close(ended->fd);
	*ended = (struct petal_gateway_minder){ 0 };
	return petal_gateway_left(gateway);
}

void petal_gateway_close(struct petal_gateway *gateway)
{
	/* Kill all of them first. Otherwise the next minder would take over. */
	for (unsigned i = 0; i < PETAL_GATEWAY_MINDERS; i++) {
		if (gateway->minders[i].pid > 0)
			kill(gateway->minders[i].pid, SIGKILL);
	}
	for (unsigned i = 0; i < PETAL_GATEWAY_MINDERS; i++) {
		if (gateway->minders[i].pid > 0)
			petal_gateway_reap(gateway, i);
	}
	if (gateway->counts != NULL)
		munmap(gateway->counts, sizeof(*gateway->counts));
	if (gateway->seed != NULL) {
		petal_packet_close(&gateway->relay_fd, 1);
		petal_packet_close(gateway->seed->fds, FDS);
		petal_packet_close(&gateway->seed->counts_fd, 1);
	}
	free(gateway->seed);
	*gateway = (struct petal_gateway){ 0 };
}
