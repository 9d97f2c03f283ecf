/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/daemon/world.h"

#include <errno.h>
#include <poll.h>
#include <sodium.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <unistd.h>

#include "fabric/registry/bar.h"
#include "fabric/config/names.h"
#include "fabric/daemon/death.h"
#include "fabric/daemon/storage/files.h"
#include "fabric/daemon/storage/pack_files.h"
#include "fabric/daemon/host/logging.h"
#include "fabric/daemon/storage/promise_writer.h"
#include "fabric/daemon/serve/serve.h"
#include "fabric/daemon/serve/socket.h"
#include "fabric/daemon/host/preallocation.h"
#include "fabric/daemon/host/watch.h"
#include "fabric/wire/service.h"
#include "shm/barrier.h"
#include "shm/clock.h"

static bool promise_waits(struct replica *node)
{
	return daemon_scribe_is_busy(daemon_of(node)->scribe);
}

static uint64_t pack_room(struct replica *node)
{
	return daemon_pack_files_room(node->config.dir, false);
}

static void wait_for_journal(struct petal_journal *journal)
{
	struct pollfd ready = { .fd = petal_journal_fd(journal),
				.events = POLLIN };

	poll(&ready, 1, -1);
}

static bool is_coming(struct replica *node,
		      const struct petal_ring_config *config)
{
	return daemon_stock_is_coming(daemon_of(node), config);
}

static int attach(struct replica *node, int fd, struct petal_log *ret_log)
{
	(void)node;
	return petal_log_attach(fd, 0, ret_log);
}

static void detach(struct replica *node, struct petal_log *log)
{
	(void)node;
	petal_log_close(log);
}

static int room(const struct replica *node, uint64_t bytes)
{
	return daemon_stock_room(daemon_of(node), bytes);
}

static int may_grow(const struct replica *node, uint64_t more_bytes)
{
	return daemon_stock_may_grow(daemon_of(node), more_bytes);
}

static int is_busy(const struct replica *node, int pid)
{
	(void)node;
	return petal_peer_busy(pid);
}

static int open_signal(struct replica *node)
{
	int fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);

	(void)node;
	return fd < 0 ? -errno : fd;
}

/* A write fails only if the descriptor is full, and so readable. */
static void raise_signal(struct replica *node, int fd)
{
	(void)node;
	eventfd_write(fd, 1);
}

static int share(struct replica *node, const void *bytes, size_t length)
{
	int fd = memfd_create("petalith-history", MFD_CLOEXEC);

	(void)node;
	if (fd < 0)
		return -errno;
	if (write(fd, bytes, length) == (ssize_t)length)
		return fd;
	close(fd);
	return -ENOMEM;
}

static void close_fd(struct replica *node, int fd)
{
	(void)node;
	close(fd);
}

static int open_bell(struct daemon_ring *ring)
{
	struct replica *node = ring->daemon;
	int fd = open_signal(node);

	if (fd < 0)
		return fd;
	daemon_watch(daemon_of(node), fd, DAEMON_TAG_BELL,
		     (unsigned)(ring - node->rings));
	/* A ring has its bell exactly while this node is its primary. */
	daemon_death_watch(ring->log.marks);
	return fd;
}

static int arm_bell(struct daemon_ring *ring)
{
	/*
	 * A process may have filled the descriptor by mistake. If it were full,
	 * it would not wake the loop again.
	 */
	if (ring->bell_armed)
		daemon_drain_fd(ring->bell_fd);
	return petal_doorbell_arm_fd(&ring->log.marks->node_bell);
}

static void close_bell(struct daemon_ring *ring)
{
	daemon_death_unwatch(ring->log.marks);
	daemon_unwatch(daemon_of(ring->daemon), ring->bell_fd);
	close(ring->bell_fd);
}

static uint64_t now_ns(const struct replica *node)
{
	(void)node;
	return petal_clock_now_ns();
}

static uint64_t day_ns(const struct replica *node)
{
	(void)node;
	return petal_clock_realtime_ns();
}

static void fill_random(struct replica *node, void *bytes, size_t length)
{
	(void)node;
	randombytes_buf(bytes, length);
}

static void say(const struct replica *node, enum daemon_level level,
		const char *text)
{
	(void)node;
	daemon_say(level, "%s", text);
}

const struct replica_world daemon_world = {
	.wire = {
		.poll = petal_wire_poll,
		.spin = petal_wire_spin,
		.arm = petal_wire_arm,
		.peer_polls = petal_wire_peer_polls,
		.connect = petal_wire_connect,
		.drop = petal_wire_drop,
		.send = petal_wire_send,
		.write = petal_wire_write,
		.push = petal_wire_push,
		.put = petal_wire_put,
		.plug = petal_wire_plug,
		.open_region = petal_wire_register,
		.region_key = petal_wire_region_key,
		.unregister = petal_wire_unregister,
		.counters = petal_wire_counters,
		.find = petal_names_find,
	},
	.registry = {
		.poll = petal_registry_poll,
		.cas = petal_registry_cas,
		.get = petal_registry_get,
		.each = petal_registry_each,
		.leader = petal_registry_leader,
		.status = petal_registry_status,
		.meet = petal_registry_meet,
		.miss = petal_registry_miss,
		.admit = petal_registry_admit,
		.bar = petal_registry_bar,
		.doubt = petal_registry_doubt,
		.joins = petal_registry_joins,
		.awaited = petal_registry_awaited,
		.began = petal_registry_began,
		.begin = petal_registry_begin,
		.last_word = petal_registry_last_word,
		.close = petal_registry_close,
	},
	.journal = {
		.replay = petal_journal_replay,
		.read = petal_journal_read,
		.dropped = petal_journal_dropped,
		.attach = petal_journal_attach,
		.attach_sparse = petal_journal_attach_sparse,
		.detach = petal_journal_detach,
		.retire = petal_journal_retire,
		.append_summed = petal_journal_append_summed,
		.plug = petal_journal_plug,
		.poll = petal_journal_poll,
		.trim = petal_journal_trim,
		.reclaim = petal_journal_reclaim,
		.progress = petal_journal_progress,
		.stall = petal_journal_stall,
		.is_stalled = petal_journal_is_stalled,
		.uuid = petal_journal_uuid,
		.stats = petal_journal_stats,
		.bases_enable = petal_journal_bases_enable,
		.bases_reserve = petal_journal_bases_reserve,
		.bases_lost = petal_journal_bases_lost,
		.bases_look = petal_journal_bases_look,
		.bases_stats = petal_journal_bases_stats,
		.open_anew = petal_journal_open_anew,
		.wait = wait_for_journal,
		.replace = petal_journal_replace,
		.close = petal_journal_close,
	},
	.files = {
		.read = daemon_files_read,
		.replace = daemon_files_replace,
		.begin_replace = daemon_files_begin,
		.end_replace = daemon_files_end,
		.remove = daemon_files_remove,
		.jot = daemon_files_jot,
		.promise_waits = promise_waits,
	},
	.packs = {
		.begin = daemon_pack_files_begin,
		.poll = daemon_pack_files_poll,
		.room = pack_room,
	},
	.keep = {
		.begin = petal_keep_begin,
		.put = petal_keep_put,
		.mark = petal_keep_mark,
		.drop = petal_keep_drop,
	},
	.memory = {
		.is_coming = is_coming,
		.take = daemon_stock_take,
		.drop = daemon_stock_drop,
		.attach = attach,
		.detach = detach,
		.room = room,
		.may_grow = may_grow,
		.say_lack = daemon_stock_say_lack,
		.barrier = petal_barrier_heavy,
	},
	.programs = {
		.answer = daemon_socket_answer,
		.serve = daemon_serve,
		.report = daemon_serve_report,
		.is_busy = is_busy,
		.open_signal = open_signal,
		.signal = raise_signal,
		.share = share,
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
