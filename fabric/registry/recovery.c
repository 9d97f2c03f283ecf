/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/registry/private.h"

#include <errno.h>
#include <sodium.h>
#include <stdlib.h>

#include "fabric/registry/craft.h"
#include "fabric/registry/generation.h"

#define ERA_STEP_MAX (1u << 20)

static struct registry_history history_of(const struct petal_registry_fsm *fsm)
{
	const struct petal_registry_entry *entry =
		petal_registry_fsm_find(fsm, REGISTRY_RECOVERY_KEY);
	struct registry_history history = { .revision = fsm->revision };

	if (entry != NULL && entry->length == sizeof(history.recoveries))
		memcpy(&history.recoveries, entry->value, entry->length);
	return history;
}

bool registry_recovery_diverges(const struct petal_registry *registry,
				const struct petal_registry_fsm *keys)
{
	struct registry_history theirs = history_of(keys);
	struct registry_history ours = history_of(&registry->fsm);

	return registry_history_diverges(&theirs, &ours) ||
	       registry_history_diverges(&theirs, &registry->remembered);
}

static uint32_t era_of(uint64_t term)
{
	return (uint32_t)(term / REGISTRY_ERA_TERMS);
}

static uint64_t first_term_of(uint64_t era)
{
	return era * REGISTRY_ERA_TERMS + 1;
}

void registry_recovery_begin(struct petal_registry *registry)
{
	uint64_t term = registry->raft.current_term;

	for (unsigned i = 0; i < PETAL_REGISTRY_VOTERS_MAX; i++)
		if (registry->reports[i].term > term)
			term = registry->reports[i].term;
	registry->first_term = first_term_of(term / REGISTRY_ERA_TERMS + 1 +
					     randombytes_uniform(ERA_STEP_MAX));
}

static bool is_unrecorded(const struct petal_registry *registry)
{
	uint32_t era = era_of(registry->raft.current_term);

	return era != 0 &&
	       era != history_of(&registry->fsm).recoveries.at[0].era;
}

bool registry_recovery_admits_base(const struct petal_registry *registry,
				   const struct petal_registry_fsm *base)
{
	struct registry_history theirs = history_of(base);
	struct registry_history ours = history_of(&registry->fsm);

	if (ours.revision < registry->remembered.revision)
		ours = registry->remembered;
	if (is_unrecorded(registry) && theirs.revision < ours.revision)
		return false;
	return !registry_recovery_diverges(registry, base) &&
	       !registry_history_diverges(&theirs, &registry->loaded) &&
	       !registry_recoveries_exclude(&registry->loaded.recoveries,
					    &theirs.recoveries, UINT64_MAX) &&
	       !registry_recoveries_exclude(&ours.recoveries,
					    &theirs.recoveries, UINT64_MAX);
}

void registry_recovery_leave(struct petal_registry *registry)
{
	registry->loaded = (struct registry_history){ 0 };
	registry->first_term =
		is_unrecorded(registry)
			? first_term_of(era_of(registry->raft.current_term))
			: 0;
}

bool registry_recovery_is_due(const struct petal_registry *registry)
{
	const struct petal_registry_fsm *fsm = &registry->fsm;

	return is_unrecorded(registry) &&
	       (petal_registry_fsm_find(fsm, REGISTRY_RECOVERY_KEY) != NULL ||
		fsm->count != PETAL_REGISTRY_KEYS_MAX);
}

void registry_recovery_note_snapshot(struct petal_registry *registry,
				     const struct raft_snapshot *snapshot)
{
	registry->loaded = (struct registry_history){ 0 };
	memset(registry->logged, 0, sizeof(registry->logged));
	if (snapshot != NULL)
		registry->logged[snapshot->index % REGISTRY_LOGGED] =
			(struct registry_logged){ snapshot->index,
						  snapshot->term };
}

void registry_recovery_note_entries(struct petal_registry *registry,
				    raft_index first,
				    const struct raft_entry *entries,
				    size_t count)
{
	registry->loaded = (struct registry_history){ 0 };
	for (size_t i = 0; i < count; i++)
		registry->logged[(first + i) % REGISTRY_LOGGED] =
			(struct registry_logged){ first + i, entries[i].term };
}

/* Bytes that cannot be read end this replay. They stop the registry when C-Raft applies them. */
int registry_recovery_note_load(struct petal_registry *registry,
				const struct raft_snapshot *snapshot,
				raft_index first,
				const struct raft_entry *entries, size_t count)
{
	struct petal_registry_fsm *keys = malloc(sizeof(*keys));
	struct petal_registry_outcome outcome;
	int err = 0;

	if (keys == NULL)
		return -ENOMEM;
	*keys = registry->fsm;
	if (snapshot != NULL)
		err = petal_registry_fsm_restore(keys, snapshot->bufs[0].base,
						 snapshot->bufs[0].len);
	registry->loaded = history_of(keys);
	for (size_t i = 0; i < count && err == 0 &&
			   !registry_generation_is_sealed(registry, keys);
	     i++) {
		if (entries[i].type != RAFT_COMMAND ||
		    (snapshot != NULL && first + i <= snapshot->index))
			continue;
		err = petal_registry_fsm_apply(keys, entries[i].buf.base,
					       entries[i].buf.len, &outcome);
		/* Until another command follows a record, the next leader may replace it. */
		if (err < 0 || strcmp(outcome.key, REGISTRY_RECOVERY_KEY) == 0)
			continue;
		if (keys->revision > registry->loaded.revision)
			registry->loaded_index = first + i;
		registry->loaded = history_of(keys);
	}
	free(keys);
	registry->has_loaded = true;
	registry_lock(registry);
	registry->first_loaded = registry->loaded;
	registry_unlock(registry);
	return 0;
}

/* The term of the entry before those of @append if @i is 0, and otherwise of its entry @i. */
static raft_term term_at(const struct raft_append_entries *append, size_t i)
{
	return i == 0 ? append->prev_log_term : append->entries[i - 1].term;
}

static bool contradicts(const struct petal_registry *registry,
			const struct raft_append_entries *append)
{
	for (size_t i = 0; i <= append->n_entries; i++) {
		raft_index index = append->prev_log_index + i;
		raft_term term = term_at(append, i);
		const struct registry_logged *ours =
			&registry->logged[index % REGISTRY_LOGGED];

		if (index <= registry->raft.commit_index &&
		    ours->index == index && ours->term != term &&
		    era_of(append->term) != 0)
			return true;
	}
	return false;
}

/*
 * Whether a leader would replace loaded changes by entries of another era. Its log then ended
 * before ours when its era began, so it did not need our vote, and those changes may be committed.
 */
static bool replaces_loaded(const struct petal_registry *registry,
			    const struct raft_append_entries *append)
{
	for (size_t i = 0; i <= append->n_entries; i++) {
		raft_index index = append->prev_log_index + i;
		raft_term term = term_at(append, i);
		const struct registry_logged *ours =
			&registry->logged[index % REGISTRY_LOGGED];

		/* Only the first difference counts, and the leader may still search for it. */
		if (ours->index == index && ours->term != term)
			return i > 0 && registry->loaded.revision != 0 &&
			       index <= registry->loaded_index &&
			       era_of(term) != era_of(ours->term);
	}
	return false;
}

/* Returns 0, -ESTALE or -ENOMEM. A damaged snapshot is refused when C-Raft restores it. */
static int check_snapshot(const struct petal_registry *registry,
			  const struct raft_buffer *snapshot)
{
	struct petal_registry_fsm *keys = malloc(sizeof(*keys));
	bool diverges = false;

	if (keys == NULL)
		return -ENOMEM;
	if (petal_registry_fsm_restore(keys, snapshot->base, snapshot->len) ==
	    0) {
		struct registry_history theirs = history_of(keys);

		diverges =
			registry_recovery_diverges(registry, keys) ||
			registry_history_diverges(&theirs, &registry->loaded);
	}
	free(keys);
	return diverges ? -ESTALE : 0;
}

bool registry_recovery_stops_at(struct petal_registry *registry,
				const struct raft_message *message)
{
	const struct raft_append_entries *append = &message->append_entries;
	const struct raft_install_snapshot *install =
		&message->install_snapshot;
	raft_term term = registry->raft.current_term;
	int err = 0;

	if (message->type == RAFT_APPEND_ENTRIES && append->term >= term &&
	    (contradicts(registry, append) ||
	     replaces_loaded(registry, append)))
		err = -ESTALE;
	else if (message->type == RAFT_INSTALL_SNAPSHOT &&
		 install->term >= term && era_of(install->term) != 0)
		err = check_snapshot(registry, &install->data);
	if (err == 0)
		return false;
	registry_lock(registry);
	registry_note_failed(registry, err);
	registry_unlock(registry);
	return true;
}

static void recorded(struct raft_apply *apply, int status, void *result)
{
	struct petal_registry *registry = apply->data;

	(void)status;
	(void)result;
	registry->is_recording = false;
}

void registry_recovery_record(struct petal_registry *registry)
{
	const struct petal_registry_entry *entry =
		petal_registry_fsm_find(&registry->fsm, REGISTRY_RECOVERY_KEY);
	struct registry_recoveries list = history_of(&registry->fsm).recoveries;
	const struct petal_registry_command command = {
		.key = REGISTRY_RECOVERY_KEY,
		.expected_version = entry != NULL ? entry->version : 0,
		.value = &list,
		.length = sizeof(list),
	};
	struct raft_buffer buf;

	/* The revision is known only when no other change is in flight. */
	if (registry->is_recording || raft_last_applied(&registry->raft) !=
					      raft_last_index(&registry->raft))
		return;
	memmove(list.at + 1, list.at, sizeof(list) - sizeof(list.at[0]));
	list.at[0] = (struct registry_recovery){
		.revision = registry->fsm.revision + 1,
		.era = era_of(registry->raft.current_term),
		.nonce = randombytes_random(),
	};
	buf.len = (size_t)petal_registry_command_bytes(&command);
	buf.base = raft_malloc(buf.len);
	if (buf.base == NULL)
		return;
	petal_registry_command_encode(&command, buf.base);
	registry->record.data = registry;
	registry->is_recording = true;
	if (raft_apply(&registry->raft, &registry->record, &buf, 1, recorded) !=
	    0) {
		registry->is_recording = false;
		raft_free(buf.base);
	}
}
