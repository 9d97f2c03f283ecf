/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/unit/fabric/lone.h"

#include "tests/check.h"

#include <errno.h>
#include <sodium.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "fabric/daemon/storage/files.h"
#include "fabric/daemon/host/logging.h"
#include "fabric/replica/core/cas.h"
#include "shm/barrier.h"
#include "shm/clock.h"
#include "shm/error.h"

/* The wire, the registry and the node all point to the struct. */
static struct lone *lone_of(const void *handle)
{
	return (struct lone *)handle;
}

/* ---- the wire ---- */

static int send_message(struct petal_wire *wire, uint32_t peer,
			const void *bytes, uint32_t length)
{
	struct lone *lone = lone_of(wire);
	struct message_head head;

	memcpy(&head, bytes, sizeof(head));
	assert_true(head.type < LONE_TYPES);
	lone->sent[head.type]++;
	lone->sent_to = peer;
	memcpy(lone->message, bytes, length);
	return lone->daemon.node.peers[peer].up ? 0 : -ENOTCONN;
}

static int drop(struct petal_wire *wire, uint32_t peer)
{
	(void)wire, (void)peer;
	return -ENOTCONN;
}

static int push(struct petal_wire *wire, uint32_t peer,
		struct petal_wire_region *from, const void *local,
		uint64_t length, const struct petal_wire_key *to,
		uint64_t offset)
{
	(void)wire, (void)peer, (void)from, (void)local, (void)length, (void)to,
		(void)offset;
	return -ENOTCONN;
}

static int write_data(struct petal_wire *wire, uint32_t peer,
		      struct petal_wire_region *from, const void *local,
		      uint64_t length, const struct petal_wire_key *to,
		      uint64_t offset, bool notify, uint64_t data,
		      uint64_t cookie)
{
	(void)wire, (void)peer, (void)from, (void)local, (void)length, (void)to,
		(void)offset, (void)notify, (void)data, (void)cookie;
	return -ENOTCONN;
}

static int put(struct petal_wire *wire, uint32_t peer, const void *bytes,
	       uint32_t length, const struct petal_wire_key *to,
	       uint64_t offset)
{
	(void)wire, (void)peer, (void)bytes, (void)length, (void)to,
		(void)offset;
	return -ENOTCONN;
}

static int region_key(struct petal_wire_region *region,
		      struct petal_wire_key *ret_key)
{
	(void)region;
	*ret_key = (struct petal_wire_key){ 0 };
	return 0;
}

static void unregister(struct petal_wire_region *region)
{
	(void)region;
}

/* ---- the registry ---- */

/* The caller frees the text. */
static char *value_of(const struct lone *lone,
		      const struct petal_ring_config *config)
{
	json_t *object = petal_ring_config_json(config);
	char *text = lone->value != NULL ? strdup(lone->value)
					 : json_dumps(object, JSON_COMPACT);

	json_decref(object);
	return text;
}

static int get(struct petal_registry *registry, const char *key, void *value,
	       uint32_t size, uint32_t *ret_length, uint64_t *ret_version)
{
	const size_t prefix = strlen(PETAL_RING_CONFIG_PREFIX);
	struct lone *lone = lone_of(registry);

	if (strncmp(key, PETAL_RING_CONFIG_PREFIX, prefix) != 0)
		return -ENOENT;
	for (unsigned i = 0; i < LONE_RINGS; i++) {
		const struct petal_ring_config *config = &lone->rings[i];
		char *text;

		if (config->id == 0 || strcmp(key + prefix, config->name) != 0)
			continue;
		text = value_of(lone, config);
		*ret_length = (uint32_t)strlen(text);
		*ret_version = config->version;
		assert_true(*ret_length <= size);
		memcpy(value, text, *ret_length);
		free(text);
		return 0;
	}
	return -ENOENT;
}

static int each(struct petal_registry *registry, const char *prefix,
		petal_registry_visit visit, void *arg)
{
	struct lone *lone = lone_of(registry);

	for (unsigned i = 0; i < LONE_RINGS; i++) {
		const struct petal_ring_config *config = &lone->rings[i];
		char key[PETAL_REGISTRY_KEY_MAX + 1];
		char *text;

		if (config->id == 0)
			continue;
		snprintf(key, sizeof(key), "%s%s", prefix, config->name);
		text = value_of(lone, config);
		visit(arg, key, text, (uint32_t)strlen(text), config->version);
		free(text);
	}
	if (lone->next_revision != 0)
		lone->revision = lone->next_revision;
	return 0;
}

static void status(struct petal_registry *registry,
		   struct petal_registry_status *ret_status)
{
	*ret_status = (struct petal_registry_status){
		.revision = lone_of(registry)->revision
	};
}

static uint32_t leader(struct petal_registry *registry)
{
	return lone_of(registry)->leader;
}

static bool began(const struct petal_registry *registry)
{
	return lone_of(registry)->began;
}

static bool joins(struct petal_registry *registry)
{
	return lone_of(registry)->joins;
}

static void close_registry(struct petal_registry *registry)
{
	(void)registry;
}

/* ---- memory ---- */

static int take(struct daemon_ring *ring, uint64_t start_pos)
{
	struct petal_log_geometry geometry =
		petal_ring_config_geometry(&ring->config);
	int err;

	geometry.start_pos = start_pos;
	err = petal_log_open(&geometry, &ring->log);
	if (err == 0)
		err = lone_of(ring->daemon)->wire_says;
	if (err < 0)
		return err;
	ring->data_region = (void *)ring->log.data;
	ring->lines_region = (void *)ring->log.acks;
	return 0;
}

static void give_back(struct daemon_ring *ring)
{
	ring->data_region = ring->lines_region = NULL;
	petal_log_close(&ring->log);
}

static bool is_coming(struct replica *d, const struct petal_ring_config *config)
{
	(void)d, (void)config;
	return false;
}

static int attach(struct replica *d, int fd, struct petal_log *ret_log)
{
	(void)d;
	return petal_log_attach(fd, 0, ret_log);
}

static void detach(struct replica *d, struct petal_log *log)
{
	(void)d;
	petal_log_close(log);
}

static int room(const struct replica *d, uint64_t bytes)
{
	(void)d;
	return petal_segment_room(bytes);
}

static int may_grow(const struct replica *d, uint64_t more_bytes)
{
	(void)d, (void)more_bytes;
	return 0;
}

static bool say_lack(const struct daemon_ring *ring)
{
	(void)ring;
	return false;
}

/* ---- programs, and the rest ---- */

static int open_signal(struct replica *d)
{
	(void)d;
	return eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
}

static void raise_signal(struct replica *d, int fd)
{
	(void)d;
	eventfd_write(fd, 1);
}

static void close_fd(struct replica *d, int fd)
{
	(void)d;
	close(fd);
}

static int open_bell(struct daemon_ring *ring)
{
	return open_signal(ring->daemon);
}

static int arm_bell(struct daemon_ring *ring)
{
	return petal_doorbell_arm_fd(&ring->log.marks->node_bell);
}

static void close_bell(struct daemon_ring *ring)
{
	close(ring->bell_fd);
}

static bool promise_waits(struct replica *d)
{
	(void)d;
	return false;
}

static uint64_t now_ns(const struct replica *d)
{
	(void)d;
	return petal_clock_now_ns();
}

static uint64_t day_ns(const struct replica *d)
{
	(void)d;
	return petal_clock_realtime_ns();
}

static void fill_random(struct replica *d, void *bytes, size_t length)
{
	(void)d;
	randombytes_buf(bytes, length);
}

static void say(const struct replica *d, enum daemon_level level,
		const char *text)
{
	(void)d;
	daemon_say(level, "%s", text);
}

static void plug_wire(struct petal_wire *wire, bool is_on)
{
	(void)wire;
	(void)is_on;
}

/* Some tests have no journal. */
static void plug_journal(struct petal_journal *journal, bool is_on)
{
	if (journal != NULL)
		petal_journal_plug(journal, is_on);
}

/* An entry that no test has needed is NULL. */
static const struct replica_world world = {
	.wire = {
		.send = send_message,
		.drop = drop,
		.write = write_data,
		.push = push,
		.put = put,
		.plug = plug_wire,
		.region_key = region_key,
		.unregister = unregister,
	},
	.registry = {
		.get = get,
		.each = each,
		.status = status,
		.leader = leader,
		.began = began,
		.joins = joins,
		.close = close_registry,
	},
	.journal = {
		.replay = petal_journal_replay,
		.read = petal_journal_read,
		.dropped = petal_journal_dropped,
		.attach = petal_journal_attach,
		.detach = petal_journal_detach,
		.retire = petal_journal_retire,
		.append_summed = petal_journal_append_summed,
		.plug = plug_journal,
		.poll = petal_journal_poll,
		.trim = petal_journal_trim,
		.reclaim = petal_journal_reclaim,
		.progress = petal_journal_progress,
		.stall = petal_journal_stall,
		.is_stalled = petal_journal_is_stalled,
		.uuid = petal_journal_uuid,
		.bases_stats = petal_journal_bases_stats,
		.bases_lost = petal_journal_bases_lost,
		.stats = petal_journal_stats,
	},
	.files = {
		.read = daemon_files_read,
		.replace = daemon_files_replace,
		.remove = daemon_files_remove,
		.jot = daemon_files_jot,
		.promise_waits = promise_waits,
	},
	.keep = {
		.begin = petal_keep_begin,
		.put = petal_keep_put,
		.mark = petal_keep_mark,
		.drop = petal_keep_drop,
	},
	.memory = {
		.is_coming = is_coming,
		.take = take,
		.drop = give_back,
		.attach = attach,
		.detach = detach,
		.room = room,
		.may_grow = may_grow,
		.say_lack = say_lack,
		.barrier = petal_barrier_heavy,
	},
	.programs = {
		.open_signal = open_signal,
		.signal = raise_signal,
		.close = close_fd,
		.open_bell = open_bell,
		.arm_bell = arm_bell,
		.close_bell = close_bell,
	},
	.now_ns = now_ns,
	.day_ns = day_ns,
	.random = fill_random,
	.say = say,
};

struct replica *lone_begin(struct lone *lone, uint32_t self, const char *dir)
{
	struct replica *d = &lone->daemon.node;
	char *rest = (char *)(d->rings + DAEMON_SLOTS_MAX);
	size_t used = 0;

	/* Most of a node are slots, which it uses from the first one on. */
	while (used < DAEMON_SLOTS_MAX &&
	       (d->rings[used].daemon != NULL || d->rings[used].config.id != 0))
		used++;
	memset(d, 0, (size_t)((char *)(d->rings + used) - (char *)d));
	memset(rest, 0, (size_t)((char *)(&lone->daemon + 1) - rest));
	d->world = world;
	d->wire = (void *)lone;
	d->registry = (void *)lone;
	d->keep.fd = d->keep.pidfd = -1;
	d->config.self = self;
	if (dir != NULL)
		strcpy(d->config.dir, dir);
	return d;
}

struct daemon_swap *lone_barrier(struct replica *d)
{
	for (unsigned i = 0; i < d->swaps_end; i++) {
		if (d->swaps[i].used && d->swaps[i].kind == DAEMON_SWAP_BARRIER)
			return &d->swaps[i];
	}
	return NULL;
}

void lone_answer(struct replica *d)
{
	struct daemon_swap *swap = lone_barrier(d);

	assert_non_null(swap);
	/* Time may have passed in the test. */
	swap->give_up_ns = PETAL_CLOCK_NEVER;
	replica_swaps_applied(d, swap->at_peer, swap->cookie, -PETAL_ECONFLICT,
			      0, lone_of(d)->revision);
	replica_swaps_step(d);
}
