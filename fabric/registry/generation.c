/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Leaves the log of one generation, and begins that of the next one.
 *
 * The loop does all of this: fsm_apply() notes that the new list has come, and
 * watch() stops C-Raft. A leader first waits for some heartbeats, so that the
 * others learn that the list is committed. When C-Raft has closed, the base is
 * written, and C-Raft begins again in another directory.
 *
 * These things can go wrong:
 *
 * - A member does not learn in time that the list is committed. It finds no
 *   leader, and the members of the next generation call it.
 * - This process is killed. The next one finds the old identity, and reads the
 *   same list again, or is called.
 * - The disk fails. The registry stops, and tries again later (resume.c).
 * - The new list does not have this member. The registry stops with -EIDRM.
 */
#include "fabric/registry/generation.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/registry/nodes.h"
#include "shm/error.h"
#include "shm/invariant.h"

/* So many heartbeats tell the others what the last leader has committed. */
#define LINGER_BEATS 3u
/* Until the base is asked for again. */
#define FOLLOW_MS 500u
/* From so many voters on, a first log was begun together with two other nodes. */
#define WITNESSED_VOTERS 3u

/*
 * A closed log of C-Raft. Version 0.15 may still use this memory, because it may
 * report its end twice: see close_once() in raft.c.
 */
struct registry_retired {
	struct raft_io io;
	struct registry_retired *next;
};

static bool read_list(const struct petal_registry_fsm *fsm,
		      struct petal_nodes *ret_list)
{
	const struct petal_registry_entry *entry =
		petal_registry_fsm_find(fsm, PETAL_NODES_KEY);

	return entry != NULL &&
	       petal_nodes_parse(entry->value, entry->length, ret_list) == 0;
}

/* Copies the members of a list. The address of this member stays @own. */
static void fill_members(const struct petal_nodes *list, uint32_t self,
			 const char *own, struct petal_registry_member *members)
{
	char address[PETAL_REGISTRY_ADDRESS_BYTES];

	strcpy(address, own);
	for (unsigned i = 0; i < list->count; i++) {
		const struct petal_config_node *node = &list->at[i];

		members[i] = (struct petal_registry_member){
			.node = node->member.node,
			.stands_by = !node->votes,
		};
		strcpy(members[i].address,
		       node->member.node == self ? address : node->registry);
	}
}

/* The start. */

int registry_generation_open(struct petal_registry *registry,
			     struct petal_registry_options *options,
			     struct petal_registry_member *members)
{
	struct petal_nodes list;
	const char *own = "";
	size_t length;
	uint8_t *base;
	int err = registry_store_generation(registry, &registry->generation);

	if (err < 0 || registry->generation == 1)
		return err;
	err = registry_store_base_read(registry, &base, &length);
	if (err < 0)
		return err;
	err = petal_registry_fsm_restore(&registry->fsm, base, length);
	free(base);
	if (err < 0)
		return err;
	if (!read_list(&registry->fsm, &list) ||
	    list.generation != registry->generation ||
	    petal_nodes_find(&list, options->node) == NULL)
		return -PETAL_ECORRUPT;
	for (unsigned i = 0; i < options->member_count; i++) {
		if (options->members[i].node == options->node)
			own = options->members[i].address;
	}
	fill_members(&list, options->node, own, members);
	registry->transport.last_node = list.last;
	options->members = members;
	options->member_count = registry->member_count = list.count;
	return 0;
}

int registry_generation_restore(struct petal_registry *registry,
				const void *bytes, size_t length)
{
	const struct petal_registry_entry *entry =
		petal_registry_fsm_find(&registry->fsm, PETAL_NODES_KEY);
	struct petal_registry_entry before = { 0 };
	int err;

	if (entry != NULL)
		before = *entry;
	err = petal_registry_fsm_restore(&registry->fsm, bytes, length);
	entry = petal_registry_fsm_find(&registry->fsm, PETAL_NODES_KEY);
	if (entry != NULL && entry->version == before.version)
		petal_registry_fsm_amend(&registry->fsm, PETAL_NODES_KEY,
					 before.value, before.length);
	return err;
}

/* Questions of other members, and to them. */

static uint8_t *tell_base(void *owner, size_t *ret_length)
{
	struct petal_registry *registry = owner;
	uint8_t *base = NULL;

	*ret_length = 0;
	if (registry->generation == 1 || registry->begins_next ||
	    registry_bars(registry, registry->node) ||
	    registry_store_base_read(registry, &base, ret_length) < 0)
		return NULL;
	return base;
}

static void heard_later(void *owner, uint32_t node, const char *address)
{
	registry_generation_follow(owner, node, address);
}

void registry_generation_follow(struct petal_registry *registry, uint32_t node,
				const char *address)
{
	uint64_t now_ms = uv_now(&registry->loop);

	if (now_ms < registry->follow_ms)
		return;
	registry->follow_ms = now_ms + FOLLOW_MS;
	registry->followed = node;
	petal_registry_transport_follow(&registry->transport, node, address);
}

/* Whether this directory remembers all votes of this member: see generation.h. */
static bool remembers_all(const struct petal_registry *registry)
{
	return !registry->asking && registry->floor == 0 &&
	       !registry_store_is_forgetful(registry) &&
	       (registry->generation > 1 || registry_ask_has_vote(registry));
}

/* Whether the log may belong to a cluster of its own: see generation.h. */
static bool may_be_apart(const struct petal_registry *registry)
{
	return registry->generation == 1 &&
	       registry_ask_count_voters(registry) < WITNESSED_VOTERS;
}

/* Whether a base is later than what this member has. Called under the lock. */
static bool is_later(const struct petal_registry *registry, uint32_t generation)
{
	struct petal_nodes list;

	if (registry->failed != 0 || generation <= registry->generation)
		return false;
	return !registry->sealed || !read_list(&registry->fsm, &list) ||
	       generation > list.generation;
}

static void heard_base(void *owner, uint32_t generation, const uint8_t *base,
		       size_t length)
{
	struct petal_registry *registry = owner;
	struct petal_registry_fsm *fsm = malloc(sizeof(*fsm));
	struct petal_nodes list;

	if (fsm == NULL)
		return;
	petal_registry_fsm_init(fsm);
	if (petal_registry_fsm_restore(fsm, base, length) == 0 &&
	    read_list(fsm, &list) && list.generation == generation &&
	    registry_recovery_admits_base(registry, fsm)) {
		registry_lock(registry);
		if (is_later(registry, generation)) {
			registry->fsm = *fsm;
			registry->sealed = true;
			registry->base_sender = registry->followed;
			registry->asking |= may_be_apart(registry);
			registry_note_all_changed(registry);
		}
		registry_unlock(registry);
	}
	free(fsm);
}

/* Without encryption, this answer has no proof. So it counts only until a node accepts this one. */
static void heard_removed(void *owner)
{
	struct petal_registry *registry = owner;

	registry_lock(registry);
	if (memchr(registry->admitted, true, sizeof(registry->admitted)) ==
	    NULL)
		registry_note_failed(registry, -EIDRM);
	registry_unlock(registry);
}

void registry_generation_init(struct petal_registry *registry)
{
	struct petal_registry_transport *transport = &registry->transport;

	transport->generation = registry->generation;
	transport->is_withheld =
		&registry->barred[registry->node <= PETAL_MEMBER_NODE_MAX
					  ? registry->node
					  : 0];
	transport->removed = heard_removed;
	transport->later = heard_later;
	transport->tell_base = tell_base;
	transport->heard_base = heard_base;
}

/* The end of a generation. */

bool registry_generation_is_sealed(const struct petal_registry *registry,
				   const struct petal_registry_fsm *keys)
{
	struct petal_nodes list;

	return read_list(keys, &list) && list.generation > registry->generation;
}

void registry_generation_look(struct petal_registry *registry)
{
	if (registry_generation_is_sealed(registry, &registry->fsm))
		registry->sealed = true;
}

bool registry_generation_ends(struct petal_registry *registry)
{
	uint64_t now_ms = uv_now(&registry->loop);
	unsigned beats = 0;

	if (!registry->sealed)
		return false;
	if (registry->leave_ms == 0) {
		if (registry->raft_open &&
		    raft_state(&registry->raft) == RAFT_LEADER)
			beats = LINGER_BEATS;
		registry->leave_ms = now_ms + beats * registry->tick_ms + 1;
	}
	if (now_ms + 1 < registry->leave_ms)
		return false;
	/* Its key is needed again. */
	registry->transport.goes_on = true;
	return true;
}

/* Writes the base of the generation that begins. */
static int write_base(struct petal_registry *registry, uint32_t generation)
{
	size_t length;
	uint8_t *base;
	int err;

	registry_lock(registry);
	length = petal_registry_fsm_snapshot_bytes(&registry->fsm);
	base = malloc(length);
	if (base != NULL)
		petal_registry_fsm_snapshot(&registry->fsm, base);
	registry_unlock(registry);
	if (base == NULL)
		return -ENOMEM;
	err = registry_store_base_write(registry, generation, base, length);
	free(base);
	return err;
}

int registry_generation_retire(struct petal_registry *registry)
{
	struct registry_retired *retired;

	if (registry->io_open) {
		retired = malloc(sizeof(*retired));
		if (retired == NULL)
			return -ENOMEM;
		retired->io = registry->io;
		retired->next = registry->retired;
		registry->retired = retired;
		registry->io_open = false;
	}
	memset(&registry->io, 0, sizeof(registry->io));
	memset(&registry->raft, 0, sizeof(registry->raft));
	memset(&registry->match, 0, sizeof(registry->match));
	free(registry->replay);
	registry->replay = NULL;
	registry->raft_closing = false;
	registry->recv = NULL;
	registry->is_led = false;
	registry->stored_term = registry->last_term = 0;
	registry->truncations = registry->truncations_done = 0;
	registry->snapshots_writing = 0;
	registry->barrier_term = registry->ready_term = 0;
	registry->floor_index = 0;
	registry->ask_rounds = 0;
	registry->missed = 0;
	registry->leave_ms = 0;
	return 0;
}

/* Takes over the members of the new list. Other threads read them. */
static void take_members(struct petal_registry *registry,
			 const struct petal_nodes *list)
{
	struct petal_registry_transport *transport = &registry->transport;

	registry_lock(registry);
	fill_members(list, registry->node,
		     petal_registry_transport_address(transport,
						      registry->node),
		     transport->members);
	PETAL_INVARIANT("generation.old_log_is_closed",
			!registry->raft_open && !registry->io_open);
	transport->member_count = list->count;
	transport->generation = list->generation;
	transport->last_node = list->last;
	registry->member_count = registry->begin.member_count = list->count;
	registry->generation = list->generation;
	/* An operator's word that has had no effect yet holds for the new members, too. */
	registry->trusted &= registry->asking || registry->floor != 0;
	registry->floor = 0;
	registry->base_sender = 0;
	registry->links_doubted = 0;
	registry->sealed = false;
	memset(registry->reports, 0, sizeof(registry->reports));
	registry_unlock(registry);
}

static int begin_next(struct petal_registry *registry,
		      const struct petal_nodes *list)
{
	bool remembers = remembers_all(registry);
	int err;

	if (petal_nodes_find(list, registry->node) == NULL)
		return -EIDRM;
	registry_recovery_leave(registry);
	err = write_base(registry, list->generation);
	if (err == 0)
		err = registry_ask_leave(registry);
	if (err == 0)
		err = registry_generation_retire(registry);
	if (err < 0)
		return err;
	take_members(registry, list);
	petal_registry_transport_reopen(&registry->transport);
	registry->begins_next = true;
	return registry_ask_next(registry, remembers);
}

void registry_generation_next(struct petal_registry *registry)
{
	struct petal_nodes list;
	bool is_due;
	int err;

	registry_lock(registry);
	is_due = registry->sealed && registry->failed == 0 &&
		 read_list(&registry->fsm, &list);
	registry_unlock(registry);
	if (!is_due || registry->raft_open)
		return;
	err = begin_next(registry, &list);
	if (err == 0)
		return;
	registry_lock(registry);
	registry_note_failed(registry, err);
	registry_unlock(registry);
}

void registry_generation_close(struct petal_registry *registry)
{
	while (registry->retired != NULL) {
		struct registry_retired *retired = registry->retired;

		registry->retired = retired->next;
		raft_uv_close(&retired->io);
		free(retired);
	}
}
