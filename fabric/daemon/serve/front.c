/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/daemon/serve/front.h"

#include <errno.h>
#include <signal.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "fabric/config/host.h"
#include "fabric/daemon/storage/journal.h"
#include "fabric/daemon/serve/reach.h"
#include "fabric/daemon/host/logging.h"
#include "fabric/daemon/host/watch.h"
#include "fabric/program/below.h"
#include "fabric/program/program.h"
#include "shm/clock.h"
#include "shm/error.h"
#include "shm/kernel/packet.h"

#define RELAY_OPTION "--as-relay"
#define BACKLOG 4096
/* With 10 ms in between, because an earlier front may still be ending. */
#define LISTEN_TRIES 100
#define QUIET_NS PETAL_S(60)

enum { FRONT, RELAY };
enum { CALLS_FD, TO_FRONT_FD };

static_assert(FRONT_FDS <= DAEMON_CHILD_FDS, "the front gets all of them");

static json_int_t counted(const struct petal_u64 *counter)
{
	return (json_int_t)petal_load(counter, PETAL_RELAXED);
}

void daemon_front_main(int argc, char **argv)
{
	static struct petal_relay_options options;
	struct daemon_shared *shared;
	const struct front_seed *seed;

	if (argc != 4 || strcmp(argv[1], RELAY_OPTION) != 0)
		return;
	shared = petal_below_map(argv[2], sizeof(*shared));
	if (shared == NULL || sodium_init() < 0)
		_exit(1);
	seed = &shared->front.seed;
	petal_below_settle(seed->parent, shared->relay_fds, 2);
	options = (struct petal_relay_options){
		.node = seed->node,
		.dir = seed->dir,
		.keys = &seed->keys,
		.address = shared->relay_address,
		.provider = shared->provider,
	};
	memcpy(options.cluster, seed->cluster, sizeof(options.cluster));
	petal_relay_run(&options, shared->relay_fds[CALLS_FD],
			shared->relay_fds[TO_FRONT_FD], &shared->relay);
	_exit(1);
}

/* Running. */

static void step_child(struct daemon *d, struct daemon_child *child,
		       unsigned index, uint64_t now_ns)
{
	int outcome = daemon_child_step(child, now_ns);

	if (outcome > 0)
		daemon_watch(d, child->pidfd, DAEMON_TAG_CHILD, index);
	if (outcome >= 0 || child->failures > 1)
		return;
	if (index == FRONT)
		snprintf(d->front.why, sizeof(d->front.why),
			 "its program cannot be run: %s",
			 petal_strerror(outcome));
	daemon_say(DAEMON_ERROR, "cannot start %s, expected at '%.900s': %s",
		   child->name, child->path, petal_strerror(outcome));
}

/* Copies a text of the front, which may change meanwhile, as printable ASCII. */
static const char *copy_text(char *to, const char *from, size_t size)
{
	memcpy(to, from, size);
	to[size - 1] = '\0';
	for (char *c = to; *c != '\0'; c++) {
		if (*c < ' ' || *c > '~')
			*c = '?';
	}
	return to;
}

static void say_certificate(struct daemon *d)
{
	struct daemon_front *f = &d->front;
	const struct front_certificate_counts *c =
		&f->shared->front.counts.certificate;
	uint64_t refusals = petal_load(&c->refusals, PETAL_ACQUIRE(REFUSAL));
	uint64_t loads = petal_load(&c->loads, PETAL_RELAXED);
	char text[sizeof(c->refusal)];

	if (loads != f->said_loads)
		daemon_say(DAEMON_INFO,
			   "the front uses the certificate '%.900s'",
			   d->keys.files.tls_certificate);
	if (refusals != f->said_refusals &&
	    copy_text(text, c->refusal, sizeof(text))[0] != '\0')
		daemon_say(
			DAEMON_WARNING, "%s; %s", text,
			counted(&c->expires_s) != 0
				? "the front keeps the certificate that it has"
				: "clients with keys must be on this host");
	f->said_loads = loads;
	f->said_refusals = refusals;
}

static void say_failed_moves(struct daemon *d)
{
	struct daemon_front *f = &d->front;
	const struct front_counts *c = &f->shared->front.counts;
	uint64_t moves =
		petal_load(&c->counts[FRONT_SQS_FAILED_MOVES], PETAL_RELAXED);
	char text[sizeof(c->sqs_failed_move)];

	if (moves == f->said_moves || d->node.now_ns < f->moves_ns)
		return;
	daemon_say(
		DAEMON_WARNING,
		"SQS cannot move a message %s; it stays in its queue for a later try",
		copy_text(text, c->sqs_failed_move, sizeof(text)));
	f->said_moves = moves;
	f->moves_ns = d->node.now_ns + QUIET_NS;
}

static void say_stuck_parcels(struct daemon *d)
{
	struct daemon_front *f = &d->front;
	const struct front_counts *c = &f->shared->front.counts;
	uint64_t parcels =
		petal_load(&c->counts[FRONT_STUCK_PARCELS], PETAL_RELAXED);
	char text[sizeof(c->stuck_parcel)];

	if (parcels == f->said_parcels || d->node.now_ns < f->parcels_ns)
		return;
	daemon_say(DAEMON_WARNING, "sends wait %s",
		   copy_text(text, c->stuck_parcel, sizeof(text)));
	f->said_parcels = parcels;
	f->parcels_ns = d->node.now_ns + QUIET_NS;
}

void daemon_front_step(struct daemon *d)
{
	daemon_reach_step(d);
	if (d->front.shared == NULL)
		return;
	step_child(d, &d->front.front, FRONT, d->node.now_ns);
	if (d->node.relay_port != 0)
		step_child(d, &d->front.relay, RELAY, d->node.now_ns);
	say_certificate(d);
	say_failed_moves(d);
	say_stuck_parcels(d);
}

static void say_end(struct daemon *d, int status)
{
	struct daemon_front *f = &d->front;
	char *failure = f->shared->front.counts.failure;

	if (f->front.stalls != f->said_stalls)
		strcpy(f->why, "it was suspended or stuck for five seconds");
	else if (failure[0] != '\0')
		copy_text(f->why, failure, sizeof(f->why));
	else if (WIFSIGNALED(status))
		snprintf(f->why, sizeof(f->why), "it got signal %d",
			 WTERMSIG(status));
	else
		snprintf(f->why, sizeof(f->why), "its exit status was %d",
			 WEXITSTATUS(status));
	f->said_stalls = f->front.stalls;
	failure[0] = '\0';
	if (f->front.failures > 1 && d->node.now_ns < f->quiet_ns)
		return;
	f->quiet_ns = d->node.now_ns + QUIET_NS;
	daemon_say(DAEMON_WARNING,
		   "the front has ended, and petald starts another one: %s",
		   f->why);
}

void daemon_front_ended(struct daemon *d, unsigned index)
{
	struct daemon_child *child = index == FRONT ? &d->front.front
						    : &d->front.relay;
	struct front_counts *counts = &d->front.shared->front.counts;
	int status;

	daemon_unwatch(d, child->pidfd);
	status = daemon_child_reap(child, d->node.now_ns);
	if (index != FRONT)
		return;
	say_end(d, status);
#define CLEAR(name, key, text) \
	petal_store(&counts->counts[FRONT_##name], 0, PETAL_RELAXED);
	FRONT_GAUGES(CLEAR)
#undef CLEAR
	petal_store(&counts->revision, 0, PETAL_RELAXED);
}

void daemon_front_reload(struct daemon *d)
{
	if (d->front.front.pid != 0)
		kill(d->front.front.pid, SIGHUP);
}

bool daemon_front_is(const struct daemon *d, int pid)
{
	return pid != 0 &&
	       (pid == d->front.front.pid || pid == d->front.front.ended_pid);
}

/* The status. */

const char *daemon_front_address(const struct daemon *d, uint32_t node)
{
	for (unsigned i = 0; i < d->node.config.node_count; i++) {
		if (d->node.config.nodes[i].member.node == node)
			return d->node.config.nodes[i].clients;
	}
	return "";
}

json_t *daemon_front_clients_json(const struct daemon *d)
{
	const struct daemon_front *f = &d->front;
	const struct front_counts *c;

	if (f->shared == NULL)
		return json_null();
	c = &f->shared->front.counts;
	return json_pack("{s:s, s:I, s:I, s:I, s:I, s:I, s:i}", "address",
			 daemon_front_address(d, d->node.config.self), "open",
			 counted(&c->counts[FRONT_NATIVE_OPEN]), "limit",
			 (json_int_t)FRONT_CONNECTIONS_MAX, "refused",
			 counted(&c->strangers.refused), "silent",
			 counted(&c->strangers.silent), "doors",
			 (json_int_t)f->front.starts, "minders",
			 (int)!daemon_child_is_down(&f->front));
}

json_t *daemon_front_json(const struct daemon *d)
{
	static const char *const keys[FRONT_COUNTS] = {
#define KEY(name, key, text) key,
		FRONT_GAUGES(KEY) FRONT_COUNTERS(KEY)
#undef KEY
	};
	const struct daemon_front *f = &d->front;
	const struct front_counts *c;
	char refusal[sizeof(c->certificate.refusal)];
	char name[sizeof(c->certificate.shared_name)];
	json_t *object;

	if (f->shared == NULL)
		return json_null();
	c = &f->shared->front.counts;
	object = json_pack(
		"{s:i, s:b, s:s, s:I, s:I, s:I, s:I, s:I, s:b, s:s, s:s}",
		"process", f->front.pid, "down",
		daemon_child_is_down(&f->front), "last_end", f->why, "starts",
		(json_int_t)f->front.starts, "stalls",
		(json_int_t)f->front.stalls, "revision", counted(&c->revision),
		"certificate_loads", counted(&c->certificate.loads),
		"certificate_expires_s", counted(&c->certificate.expires_s),
		"certificate_names_node",
		counted(&c->certificate.names_node) != 0, "certificate_refusal",
		copy_text(refusal, c->certificate.refusal, sizeof(refusal)),
		"certificate_shared_name",
		copy_text(name, c->certificate.shared_name, sizeof(name)));
	for (unsigned i = 0; i < FRONT_COUNTS; i++)
		json_object_set_new(object, keys[i],
				    json_integer(counted(&c->counts[i])));
	json_object_set_new(object, "sqs_key",
			    json_string(d->keys.files.sqs_key));
	json_object_set_new(object, "sqs_key_refusal",
			    json_string(copy_text(refusal, c->sqs_key_refusal,
						  sizeof(c->sqs_key_refusal))));
	json_object_set_new(object, "sqs_missing_key",
			    json_string(copy_text(refusal, c->sqs_missing_key,
						  sizeof(c->sqs_missing_key))));
	json_object_set_new(object, "sqs_level",
			    json_string(d->keys.files.sqs_level));
	json_object_set_new(object, "sqs_strict",
			    json_boolean(d->keys.files.sqs_strict));
	json_object_set_new(object, "sqs_url",
			    json_string(d->keys.files.sqs_url));
	json_object_set_new(object, "unreachable", daemon_reach_json(d));
	json_object_set_new(
		object, "keys_stale",
		json_boolean(
			d->node.checked &&
			d->node.now_ns >=
				petal_load(&f->shared->front.view.keys_until_ns,
					   PETAL_RELAXED)));
	return object;
}

/* Opening and closing. */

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

static int open_shared(struct daemon *d)
{
	const size_t bytes = sizeof(*d->front.shared);
	int fd = memfd_create("petalith-front", MFD_CLOEXEC), err;
	void *shared = MAP_FAILED;

	if (fd >= 0 && ftruncate(fd, bytes) == 0)
		shared = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED,
			      fd, 0);
	if (shared == MAP_FAILED) {
		err = -errno;
		petal_packet_close(&fd, 1);
		return err;
	}
	d->front.shared = shared;
	d->front.calls_fd = -1;
	d->front.front = (struct daemon_child){
		.name = FRONT_PROGRAM,
		.dir = d->node.config.dir,
		.shared_fd = fd,
		.fds = { -1, -1, -1, -1 },
		.turns = &d->front.shared->front.counts.turns,
	};
	d->front.relay = d->front.front;
	cli_program_find("fabric/front", FRONT_PROGRAM, d->front.front.path);
	return 0;
}

/* Packets wait in these sockets for the next front or relay. */
static int prepare_relay(struct daemon *d)
{
	const int type = SOCK_SEQPACKET | SOCK_CLOEXEC;
	struct daemon_shared *shared = d->front.shared;
	struct daemon_child *relay = &d->front.relay;
	int pair[2];

	if (socketpair(AF_UNIX, type, 0, pair) < 0)
		return -errno;
	d->front.front.fds[FRONT_FD_RELAYED] = pair[0];
	relay->fds[TO_FRONT_FD] = pair[1];
	if (socketpair(AF_UNIX, type, 0, pair) < 0)
		return -errno;
	relay->fds[CALLS_FD] = pair[0];
	d->front.calls_fd = pair[1];
	strcpy(relay->path, "/proc/self/exe");
	relay->name = "petal-relay";
	relay->option = RELAY_OPTION;
	relay->turns = &shared->relay.turns;
	memcpy(shared->relay_fds, relay->fds, sizeof(shared->relay_fds));
	strcpy(shared->relay_address, d->tunnel.address);
	strcpy(shared->provider, d->node.config.provider);
	return 0;
}

static void fill_seed(struct daemon *d, const uint8_t cluster[16])
{
	struct front_seed *seed = &d->front.shared->front.seed;
	uint8_t secret[sizeof(seed->own_secret) / 2];

	randombytes_buf(secret, sizeof(secret));
	sodium_bin2hex(seed->own_secret, sizeof(seed->own_secret), secret,
		       sizeof(secret));
	strcpy(seed->version, FRONT_SEED_VERSION);
	seed->parent = getpid();
	memcpy(seed->fds, d->front.front.fds, sizeof(seed->fds));
	seed->node = d->node.config.self;
	seed->poll_us = d->node.config.poll_us;
	memcpy(seed->cluster, cluster, sizeof(seed->cluster));
	strcpy(seed->address, daemon_front_address(d, d->node.config.self));
	strcpy(seed->dir, d->node.config.dir);
	seed->keys = d->keys.files;
}

static int open_descriptors(struct daemon *d)
{
	int *fds = d->front.front.fds, err = open_shared(d);

	if (err < 0)
		return err;
	fds[FRONT_FD_LISTEN] = listen_at(d->own.clients);
	if (fds[FRONT_FD_LISTEN] < 0)
		return fds[FRONT_FD_LISTEN];
	fds[FRONT_FD_CHANGED] = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	if (fds[FRONT_FD_CHANGED] < 0)
		return -errno;
	return d->node.relay_port != 0 ? prepare_relay(d) : 0;
}

int daemon_front_open(struct daemon *d, const uint8_t cluster[16])
{
	int err;

	if (d->own.clients[0] == '\0')
		return 0;
	err = open_descriptors(d);
	if (err < 0 && (err != -EADDRINUSE || !daemon_journal_is_held(d)))
		daemon_say(DAEMON_ERROR,
			   "cannot listen for clients at '%s': %s",
			   d->own.clients, petal_strerror(err));
	if (err < 0)
		return err;
	fill_seed(d, cluster);
	if (d->node.relay_port == 0)
		return 0;
	step_child(d, &d->front.relay, RELAY, petal_clock_now_ns());
	return d->front.relay.pid != 0 ? 0 : -ECHILD;
}

void daemon_front_close(struct daemon *d)
{
	struct daemon_front *f = &d->front;

	daemon_reach_close(d);
	if (f->shared == NULL)
		return;
	daemon_child_end(&f->front);
	daemon_child_end(&f->relay);
	petal_packet_close(f->front.fds, DAEMON_CHILD_FDS);
	petal_packet_close(f->relay.fds, DAEMON_CHILD_FDS);
	petal_packet_close(&f->calls_fd, 1);
	close(f->front.shared_fd);
	munmap(f->shared, sizeof(*f->shared));
	f->shared = NULL;
}
