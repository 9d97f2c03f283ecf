/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The calls of fabric/registry/registry.h. private.h describes the other files, and
 * which thread owns what.
 *
 * Open makes the directory, lets C-Raft read the log, and listens. All that
 * happens in the caller's thread. Then the loop gets a thread of its own. If a
 * voter has no log, that thread begins one when the other voters have answered.
 *
 * A compare-and-swap is encoded in the caller's thread, and waits in `queued`.
 * The loop gives it to C-Raft. When a majority has it, C-Raft applies it to the
 * state machine, and calls back. The result waits in `done` until it is polled.
 * A read copies one key out of the state machine, under the lock.
 *
 * These things can go wrong:
 *
 * - Open fails. Everything that is open already is closed in the caller's
 *   thread, in the same way as by the loop's thread.
 * - This member does not lead, or no request is free. The call is refused at
 *   once.
 * - The registry has failed. Reads go on, and changes are refused.
 * - The loop's thread hangs in its disk during close. Then its memory is not
 *   freed.
 */
#include "fabric/registry/generation.h"

#include <errno.h>
#include <limits.h>
#include <signal.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <time.h>
#include <unistd.h>

#include "fabric/registry/bar.h"
#include "fabric/registry/reserved.h"
#include "fabric/config/host.h"

/* Opening and closing. */

static int options_check(const struct petal_registry_options *options)
{
	unsigned election_ms = options->election_ms, us = 0, voters = 0;

	if (options->dir == NULL ||
	    options->member_count > PETAL_REGISTRY_MEMBERS_MAX)
		return -EINVAL;
	if (election_ms == 0)
		election_ms = PETAL_REGISTRY_ELECTION_MS;
	if (election_ms > INT_MAX / 4 || options->heartbeat_ms >= election_ms)
		return -EINVAL;
	if (options->heartbeat_ms == 0 &&
	    election_ms <= PETAL_REGISTRY_HEARTBEAT_MS)
		return -EINVAL;
	for (unsigned i = 0; i < options->member_count; i++) {
		const struct petal_registry_member *member =
			&options->members[i];

		if (member->node == 0 ||
		    strnlen(member->address, sizeof(member->address)) ==
			    sizeof(member->address) ||
		    petal_host_check(member->address) < 0)
			return -EINVAL;
		us += member->node == options->node;
		voters += !member->stands_by;
		for (unsigned j = 0; j < i; j++)
			if (options->members[j].node == member->node ||
			    !strcmp(options->members[j].address,
				    member->address))
				return -EINVAL;
	}
	return us == 1 && voters > 0 && voters <= PETAL_REGISTRY_VOTERS_MAX
		       ? 0
		       : -EINVAL;
}

static int by_node(const void *a, const void *b)
{
	const struct petal_registry_member *left = a, *right = b;

	return (left->node > right->node) - (left->node < right->node);
}

static void memory_free(struct petal_registry *registry)
{
	for (unsigned i = 0; i < PETAL_REGISTRY_INFLIGHT_MAX; i++)
		if (registry->requests[i].state == REGISTRY_REQUEST_QUEUED)
			raft_free(registry->requests[i].command.base);
	registry_linger_end(registry);
	if (registry->event_fd >= 0)
		close(registry->event_fd);
	if (registry->dir_fd >= 0)
		close(registry->dir_fd);
	free(registry->begin_dir);
	free(registry->replay);
	petal_keyring_fini(&registry->transport.keyring);
	pthread_cond_destroy(&registry->ended_cond);
	pthread_mutex_destroy(&registry->lock);
	free(registry);
}

static struct petal_registry *
memory_new(const struct petal_registry_options *options)
{
	struct petal_registry *registry = calloc(1, sizeof(*registry));
	pthread_condattr_t monotonic;

	if (registry == NULL)
		return NULL;
	registry->node = options->node;
	registry->member_count = options->member_count;
	registry->dir_fd = -1;
	registry->event_fd = -1;
	registry->linger_fd = -1;
	registry->barrier_term = 0;
	registry->generation = 1;
	pthread_mutex_init(&registry->lock, NULL);
	pthread_condattr_init(&monotonic);
	pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
	pthread_cond_init(&registry->ended_cond, &monotonic);
	pthread_condattr_destroy(&monotonic);
	petal_registry_fsm_init(&registry->fsm);
	return registry;
}

/* @members: room for the members of a later generation */
static int open_parts(struct petal_registry *registry,
		      struct petal_registry_options *options,
		      struct petal_registry_member *members,
		      struct registry_history *ret_logged)
{
	int err = registry_store_open(registry, options);

	if (err == 0)
		err = registry_generation_open(registry, options, members);
	if (err < 0)
		return err;
	registry_linger_start(registry);
	registry->event_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	if (registry->event_fd < 0)
		return -errno;
	err = registry_loop_open(registry, options);
	if (err < 0)
		return err;
	registry_note_all_changed(registry);
	err = registry_ask_open(registry, options);
	if (ret_logged != NULL)
		*ret_logged = registry->first_loaded;
	/* Only a full disk delays the load of an existing log. */
	registry->has_loaded |= registry->failed != -ENOSPC;
	if (!registry->has_loaded)
		registry->ret_logged = ret_logged;
	if (err == 0)
		err = registry_thread_start(registry);
	if (err < 0)
		registry_loop_close(registry);
	return err;
}

/*
 * Blocks all signals except faults, so that the program's own threads get them.
 * The loop's thread and libuv's threads inherit this, because all of them are
 * started under it.
 */
static void signals_block(sigset_t *ret_before)
{
	static const int faults[] = { SIGSEGV, SIGBUS,  SIGFPE, SIGILL,
				      SIGABRT, SIGTRAP, SIGSYS };
	sigset_t set;

	sigfillset(&set);
	for (unsigned i = 0; i < sizeof(faults) / sizeof(faults[0]); i++)
		sigdelset(&set, faults[i]);
	pthread_sigmask(SIG_BLOCK, &set, ret_before);
}

int petal_registry_open(const struct petal_registry_options *options,
			struct petal_registry **ret_registry)
{
	return petal_registry_open_keyring(options, NULL, ret_registry);
}

int petal_registry_open_keyring(const struct petal_registry_options *options,
				const struct petal_keyring *keyring,
				struct petal_registry **ret_registry)
{
	return petal_registry_open_reserved(options, keyring, NULL, NULL, NULL,
					    ret_registry);
}

int petal_registry_open_reserved(const struct petal_registry_options *options,
				 const struct petal_keyring *keyring,
				 struct petal_reserve *reserve,
				 const struct registry_history *history,
				 struct registry_history *ret_logged,
				 struct petal_registry **ret_registry)
{
	struct petal_registry_member members[PETAL_REGISTRY_MEMBERS_MAX];
	struct petal_registry_member later[PETAL_REGISTRY_MEMBERS_MAX];
	struct petal_registry_options sorted = *options;
	struct petal_registry *registry;
	sigset_t before;
	int err = options_check(options);

	if (err < 0)
		return err;
	memcpy(members, options->members,
	       options->member_count * sizeof(*members));
	qsort(members, options->member_count, sizeof(*members), by_node);
	sorted.members = members;
	registry = memory_new(&sorted);
	if (registry == NULL)
		return -ENOMEM;
	if (keyring != NULL)
		registry->transport.keyring = *keyring;
	registry->admits_all = keyring == NULL;
	registry->reserve = reserve;
	if (history != NULL)
		registry->remembered = *history;

	signals_block(&before);
	err = open_parts(registry, &sorted, later, ret_logged);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	if (err < 0) {
		memory_free(registry);
		return err;
	}
	*ret_registry = registry;
	return 0;
}

void petal_registry_close(struct petal_registry *registry)
{
	if (registry == NULL)
		return;
	if (!registry_thread_end(registry)) {
		/* The thread hangs in the disk, and still uses its memory. */
		pthread_detach(registry->thread);
		return;
	}
	pthread_join(registry->thread, NULL);
	registry_loop_close(registry);
	memory_free(registry);
}

/* Changing and reading. */

/* Notes that the connection to a member may be dead. Called under the lock. */
static void note_link(struct petal_registry *registry, uint32_t node)
{
	const struct petal_registry_transport *t = &registry->transport;

	for (unsigned i = 0; i < t->member_count; i++)
		if (t->members[i].node == node && node != registry->node)
			registry->links_doubted |= UINT64_C(1) << i;
	if (!registry->closing)
		uv_async_send(&registry->async);
}

void petal_registry_miss(struct petal_registry *registry, uint32_t node)
{
	registry_lock(registry);
	registry->gone = node;
	note_link(registry, node);
	registry_unlock(registry);
}

void petal_registry_meet(struct petal_registry *registry, uint32_t node)
{
	registry_lock(registry);
	note_link(registry, node);
	registry_unlock(registry);
}

void petal_registry_admit(struct petal_registry *registry, uint32_t node)
{
	registry_lock(registry);
	registry->admitted[node] = true;
	registry_unlock(registry);
}

void petal_registry_bar(struct petal_registry *registry, uint32_t node,
			bool is_barred)
{
	petal_store(&registry->barred[node], is_barred, PETAL_RELAXED);
}

void petal_registry_doubt(struct petal_registry *registry)
{
	petal_store(&registry->is_doubted, true, PETAL_RELAXED);
}

int petal_registry_cas(struct petal_registry *registry, const char *key,
		       uint64_t expected_version, const void *value,
		       uint32_t length, uint64_t cookie)
{
	struct petal_registry_command command = {
		.expected_version = expected_version,
		.value = value,
		.length = length,
	};
	struct raft_buffer buf;
	int bytes = petal_registry_key_check(key);
	int err;

	if (bytes < 0)
		return bytes;
	memcpy(command.key, key, (size_t)bytes);
	bytes = petal_registry_command_bytes(&command);
	if (bytes < 0)
		return bytes;
	buf.len = (size_t)bytes;
	buf.base = raft_malloc(buf.len);
	if (buf.base == NULL)
		return -ENOMEM;
	petal_registry_command_encode(&command, buf.base);

	registry_lock(registry);
	err = registry_request_put(registry, buf, cookie);
	registry_unlock(registry);
	if (err < 0)
		raft_free(buf.base);
	else
		uv_async_send(&registry->async);
	return err;
}

/* Copies an entry for the caller. Called under the lock. */
static int entry_copy(const struct petal_registry_entry *entry, void *value,
		      uint32_t size, uint32_t *ret_length,
		      uint64_t *ret_version)
{
	if (entry == NULL)
		return -ENOENT;
	if (value != NULL && size < entry->length)
		return -EMSGSIZE;
	if (value != NULL)
		memcpy(value, entry->value, entry->length);
	if (ret_length != NULL)
		*ret_length = entry->length;
	if (ret_version != NULL)
		*ret_version = entry->version;
	return 0;
}

int petal_registry_get(struct petal_registry *registry, const char *key,
		       void *value, uint32_t size, uint32_t *ret_length,
		       uint64_t *ret_version)
{
	int err;

	registry_lock(registry);
	err = entry_copy(petal_registry_fsm_find(&registry->fsm, key), value,
			 size, ret_length, ret_version);
	registry_unlock(registry);
	return err;
}

/* Copies the next entry of a walk. Returns false at the end. */
static bool entry_next(struct petal_registry *registry, const char *prefix,
		       const char *last, struct petal_registry_entry *ret_entry)
{
	const struct petal_registry_entry *entry;
	bool found = false;

	registry_lock(registry);
	entry = petal_registry_fsm_after(&registry->fsm, last ? last : prefix,
					 last == NULL);
	if (entry != NULL && !strncmp(entry->key, prefix, strlen(prefix))) {
		memcpy(ret_entry, entry,
		       offsetof(struct petal_registry_entry, value) +
			       entry->length);
		found = true;
	}
	registry_unlock(registry);
	return found;
}

int petal_registry_each(struct petal_registry *registry, const char *prefix,
			petal_registry_visit visit, void *arg)
{
	struct petal_registry_entry entry;
	char last[PETAL_REGISTRY_KEY_MAX + 1];
	bool begun = false;

	/* Each step goes to a greater key, so the loop ends. */
	while (entry_next(registry, prefix, begun ? last : NULL, &entry)) {
		int outcome = visit(arg, entry.key, entry.value, entry.length,
				    entry.version);

		if (outcome != 0)
			return outcome;
		memcpy(last, entry.key, sizeof(last));
		begun = true;
	}
	return 0;
}

/* Events and status. */

int petal_registry_fd(struct petal_registry *registry)
{
	return registry->event_fd;
}

int petal_registry_poll(struct petal_registry *registry,
			struct petal_registry_event *events, unsigned max)
{
	unsigned taken;

	registry_lock(registry);
	if (registry->ret_logged != NULL &&
	    registry->first_loaded.revision != 0) {
		*registry->ret_logged = registry->first_loaded;
		registry->ret_logged = NULL;
	}
	taken = registry_events_take(registry, events, max);
	registry_unlock(registry);
	return (int)taken;
}

uint32_t petal_registry_leader(struct petal_registry *registry)
{
	uint32_t leader;

	registry_lock(registry);
	leader = registry->leader;
	registry_unlock(registry);
	return leader;
}

static uint64_t counter(const struct petal_u64 *counter)
{
	return petal_load(counter, PETAL_RELAXED);
}

void petal_registry_status(struct petal_registry *registry,
			   struct petal_registry_status *ret_status)
{
	const struct petal_registry_links *links =
		&registry->transport.counters;

	*ret_status = (struct petal_registry_status){
		.accepted = counter(&links->accepted),
		.refused = counter(&links->refused),
		.timed_out = counter(&links->timed_out),
		.evicted = counter(&links->evicted),
		.dialled = counter(&links->dialled),
		.dial_refused = counter(&links->dial_refused),
		.dial_failed = counter(&links->dial_failed),
	};
	registry_lock(registry);
	ret_status->leader = registry->leader;
	ret_status->failed = registry->failed;
	ret_status->keys = registry->fsm.count;
	ret_status->revision = registry->fsm.revision;
	ret_status->applied = registry->fsm.applied;
	ret_status->conflicts = registry->fsm.conflicts;
	ret_status->snapshots_taken = registry->snapshots_taken;
	ret_status->snapshots_restored = registry->snapshots_restored;
	ret_status->changed_overflows = registry->changed_overflows;
	registry_unlock(registry);
}
