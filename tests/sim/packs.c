/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The pack files of the simulated disks, and the rules for them
 * (fabric/protocol/backlog/backlog.h). A job takes effect at its end, except for a delayed survey.
 * A power cut may bring back files whose deletion was not flushed.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/private.h"

#define CAPACITY_BYTES (UINT64_C(64) << 20)
#define RESERVE_BYTES (UINT64_C(128) << 10)

static struct sim_ring *ring_of(struct sim *sim, uint64_t id)
{
	for (unsigned i = 0; i < sim->ring_count; i++) {
		if (sim->rings[i].config.id == id)
			return &sim->rings[i];
	}
	return NULL;
}

/* Files. */

static struct sim_pack *find(const struct sim_directory *directory,
			     uint64_t ring, struct petal_pack_name name)
{
	for (size_t i = directory->packs.count; i-- > 0;) {
		struct sim_pack *file = &directory->packs.at[i];

		if (file->ring == ring && petal_pack_is(file->name, name) &&
		    !file->is_deleted)
			return file;
	}
	return NULL;
}

const struct petal_pack *sim_packs_find(const struct sim_node *node,
					const struct sim_ring *ring,
					struct petal_pack_name name)
{
	const struct sim_pack *file =
		find(&node->drive.directory, ring->config.id, name);

	return file != NULL ? file->pack : NULL;
}

static struct petal_pack *copy_of(const struct petal_pack *pack,
				  uint32_t offset, uint32_t length)
{
	struct petal_pack *copy;

	offset = offset < pack->length ? offset : pack->length;
	length = length < pack->length - offset ? length
						: pack->length - offset;
	copy = petal_pack_open(offset, length);
	if (copy == NULL)
		abort();
	memcpy(copy->bytes, pack->bytes + offset, length);
	return copy;
}

static void flush_names(struct sim_directory *directory)
{
	size_t left = 0;

	for (size_t i = 0; i < directory->packs.count; i++) {
		if (directory->packs.at[i].is_deleted)
			petal_pack_close(directory->packs.at[i].pack);
		else
			directory->packs.at[left++] = directory->packs.at[i];
	}
	directory->packs.count = left;
}

void sim_packs_wipe(struct sim_directory *directory)
{
	for (size_t i = 0; i < directory->packs.count; i++)
		petal_pack_close(directory->packs.at[i].pack);
	free(directory->packs.at);
}

void sim_packs_copy(struct sim_directory *to, const struct sim_directory *from)
{
	to->packs.at = NULL;
	to->packs.count = 0;
	for (size_t i = 0; i < from->packs.count; i++) {
		*SIM_PUSH(to->packs) = from->packs.at[i];
		petal_pack_share(from->packs.at[i].pack);
	}
}

uint64_t sim_pack_bytes(const struct sim *sim, uint32_t node)
{
	const struct sim_directory *directory =
		&sim->nodes[node].drive.directory;
	uint64_t bytes = 0;

	for (size_t i = 0; i < directory->packs.count; i++) {
		if (!directory->packs.at[i].is_deleted)
			bytes += directory->packs.at[i].pack->length;
	}
	return bytes;
}

static uint64_t room_of(const struct sim_node *node, bool may_use_reserve)
{
	uint64_t used = sim_pack_bytes(node->sim, node->id) +
			node->drive.neighbour_bytes;
	uint64_t most = CAPACITY_BYTES + (may_use_reserve ? RESERVE_BYTES : 0);

	return used < most && node->drive.state != SIM_DISK_FULL ? most - used
								 : 0;
}

void sim_crowd(struct sim *sim, uint32_t node, uint64_t left_bytes)
{
	uint64_t used = sim_pack_bytes(sim, node);

	sim_tell(sim, "* a neighbour %s the disk of n%u",
		 left_bytes == UINT64_MAX ? "leaves" : "fills", node);
	sim->nodes[node].drive.neighbour_bytes =
		left_bytes > CAPACITY_BYTES - used
			? 0
			: CAPACITY_BYTES - used - left_bytes;
}

/* Rules. */

/* Whether the log that ends at @end has messages in a pack. */
static bool needs(const struct sim_ring *ring, struct sim_spot end,
		  struct petal_pack_name name)
{
	for (size_t i = ring->notes.count; i-- > 0;) {
		const struct sim_note *note = &ring->notes.at[i];

		if (note->row == name.row &&
		    sim_ledger_holds(ring, end, note->spot))
			return name.number >= note->first &&
			       name.number < note->end;
	}
	return false;
}

static bool is_needed(const struct sim_ring *ring, struct petal_pack_name name)
{
	return needs(ring, ring->acked[PETAL_LEVEL_DISK2], name) ||
	       needs(ring, (struct sim_spot){ ring->epoch, UINT64_MAX }, name);
}

struct sim_written *sim_written(const struct sim_ring *ring,
				struct petal_pack_name name)
{
	for (size_t i = ring->written.count; i-- > 0;) {
		if (petal_pack_is(ring->written.at[i].name, name))
			return &ring->written.at[i];
	}
	return NULL;
}

static const struct petal_pack_head *head_of(const struct petal_pack *pack)
{
	return (const void *)pack->bytes;
}

static bool has_good(const struct sim *sim, uint32_t node,
		     const struct sim_pack *file);

/* A stub needs the ring's warning, and no running node may have had the pack. */
static void check_stub(struct sim_ring *ring, struct sim_written *written)
{
	const struct petal_ring_config_loss *loss = &ring->config.loss;
	const struct sim_pack file = { .ring = ring->config.id,
				       .name = written->name };
	const struct petal_pack_head *head = head_of(written->pack);

	if (written->is_given_up)
		return;
	written->is_given_up = true;
	SIM_EXPECT(ring->sim,
		   loss->epoch != 0 && loss->lsn <= head->low >> 8 &&
			   (loss->most == 0 ||
			    head->high >> 8 < loss->lsn + loss->most),
		   "r%u gives up a pack without a warning", ring->index);
	for (uint32_t id = 1; id <= ring->sim->options.nodes; id++)
		SIM_EXPECT(ring->sim,
			   !sim_is_up(ring->sim, id) ||
				   !has_good(ring->sim, id, &file),
			   "r%u gives up a pack that n%u has", ring->index, id);
}

bool sim_is_given_up(const struct sim_ring *ring, uint64_t lsn)
{
	for (size_t i = 0; i < ring->written.count; i++) {
		const struct sim_written *written = &ring->written.at[i];

		if (written->is_given_up &&
		    lsn >= head_of(written->pack)->low >> 8 &&
		    lsn <= head_of(written->pack)->high >> 8)
			return true;
	}
	return false;
}

static void check_store(struct sim_node *node,
			const struct daemon_pack_job *job)
{
	struct sim_ring *ring = ring_of(node->sim, job->ring);
	struct sim_written *written;

	SIM_EXPECT(node->sim, petal_pack_is_whole(job->pack, job->name),
		   "n%u writes a damaged pack", node->id);
	if (ring == NULL)
		return;
	written = sim_written(ring, job->name);
	if (written == NULL)
		*(written = SIM_PUSH(ring->written)) = (struct sim_written){
			.name = job->name,
			.pack = copy_of(job->pack, 0, job->pack->length)
		};
	if (head_of(job->pack)->count == 0 &&
	    head_of(written->pack)->count > 0) {
		check_stub(ring, written);
		return;
	}
	SIM_EXPECT(node->sim,
		   written->pack->length == job->pack->length &&
			   memcmp(written->pack->bytes, job->pack->bytes,
				  job->pack->length) == 0,
		   "two packs of r%u have one name", ring->index);
	written->nodes |= 1u << node->id;
	written->epoch = ring->config.epoch;
}

/* The first note of a record names a new pack, if any does. */
static void check_new_pack(struct sim_ring *ring,
			   const struct daemon_ring *slot,
			   const struct petal_notes *notes)
{
	static const char *const kinds[] = { "ready", "behind", "later" };
	const struct petal_note *note = notes->notes;
	enum petal_level least = slot->primary.replication.least;
	struct sim_written *written = sim_written(
		ring, (struct petal_pack_name){ note->row, note->end - 1, 0 });

	if (written != NULL && written->is_noted)
		return;
	SIM_EXPECT(ring->sim,
		   written != NULL && __builtin_popcount(written->nodes) >=
					      2 + (least == PETAL_LEVEL_MEM3 ||
						   least == PETAL_LEVEL_DISK3),
		   "r%u shelves messages that too few disks have", ring->index);
	written->is_noted = true;
	if (note->end == 1 && note->kind < PETAL_SHELF_KINDS)
		sim_tell(ring->sim, "  r%u %s a %s row", ring->index,
			 notes->about.name_count > 0 ? "begins" : "merges into",
			 kinds[note->kind]);
	if (petal_note_has_index(note))
		sim_tell(ring->sim, "  r%u spills delayed keys", ring->index);
	else if (notes->about.key_count > 1 && note->end == 1)
		sim_tell(ring->sim, "  keys of r%u share a row", ring->index);
}

static void note_load(struct sim_ring *ring, struct sim_spot spot,
		      const struct petal_note_step *step)
{
	for (size_t i = ring->notes.count; i-- > 0;) {
		struct sim_note note = ring->notes.at[i];

		if (note.row != step->row ||
		    !sim_ledger_holds(ring, spot, note.spot))
			continue;
		note.spot = spot;
		note.first = step->first;
		*SIM_PUSH(ring->notes) = note;
		return;
	}
	SIM_EXPECT(ring->sim, false, "r%u loads from a row without a note",
		   ring->index);
}

void sim_packs_note(struct sim_ring *ring, const struct daemon_ring *slot,
		    const struct petal_record_durable *record)
{
	struct petal_notes notes;

	if (!petal_notes_read(record, record->record.length, &notes))
		return;
	if (notes.step != NULL) {
		note_load(ring, (struct sim_spot){ record->epoch, record->lsn },
			  notes.step);
		return;
	}
	for (uint32_t n = 0; n < notes.about.note_count; n++)
		*SIM_PUSH(ring->notes) = (struct sim_note){
			{ record->epoch, record->lsn },
			notes.notes[n].row,
			notes.notes[n].first,
			notes.notes[n].end,
			notes.notes[n].kind,
		};
	check_new_pack(ring, slot, &notes);
}

static bool is_at_a_member(const struct sim_ring *ring,
			   struct petal_pack_name name)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (sim_packs_find(&ring->sim->nodes[ring->config.members[i]],
				   ring, name) != NULL)
			return true;
	}
	return false;
}

static void check_delete(struct sim_node *node, const struct sim_pack *file,
			 const struct petal_pack_list *list)
{
	const struct sim_ring *ring = ring_of(node->sim, file->ring);
	const struct sim_copy *own;

	if (ring == NULL || !ring->exists)
		return;
	if (list->ring == 0) {
		SIM_EXPECT(
			node->sim,
			petal_ring_config_member(&ring->config, node->id) < 0 ||
				node->view.revision < ring->config.version ||
				node->view.revision > node->drive.job_revision,
			"n%u deletes all packs of r%u, and is a member",
			node->id, ring->index);
		SIM_EXPECT(node->sim,
			   ring->accepts_loss || file->is_damaged ||
				   !is_needed(ring, file->name) ||
				   is_at_a_member(ring, file->name),
			   "n%u deletes pack %" PRIx64
			   "-%u, which no member of r%u has",
			   node->id, file->name.row, file->name.number,
			   ring->index);
		return;
	}
	/* A loss may bring a log back that is older than the list. */
	if (list->epoch < ring->loss_epoch || ring->accepts_loss)
		return;
	sim_disk_read(node);
	own = &node->drive.copies[ring->index];
	SIM_EXPECT(node->sim,
		   !is_needed(ring, file->name) &&
			   (own->state != SIM_SPEAKS ||
			    !needs(ring, own->end, file->name)),
		   "n%u deletes pack %" PRIx64 "-%u, which r%u needs", node->id,
		   file->name.row, file->name.number, ring->index);
}

static bool has_good(const struct sim *sim, uint32_t node,
		     const struct sim_pack *file)
{
	const struct sim_pack *copy =
		find(&sim->nodes[node].drive.directory, file->ring, file->name);

	return copy != NULL && !copy->is_damaged;
}

/* Whether another member has a good copy of a file, or no log needs one. */
static bool is_spare(struct sim *sim, uint32_t node,
		     const struct sim_pack *file)
{
	const struct sim_ring *ring = ring_of(sim, file->ring);
	const struct sim_written *written;
	unsigned copies = 0;

	if (ring == NULL || !ring->exists || file->is_deleted)
		return true;
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		uint32_t other = ring->config.members[i];

		copies += other != node && has_good(sim, other, file) &&
			  petal_nodes_find(&sim->list, other) != NULL;
	}
	/* A pack may be on its way to a note, also in the older row of a merge. */
	written = sim_written(ring, file->name);
	return copies > 0 || (file->name.row >> 32 < ring->epoch &&
			      (written == NULL || written->is_noted ||
			       written->epoch < ring->epoch) &&
			      !is_needed(ring, file->name));
}

bool sim_packs_are_spare(struct sim *sim, uint32_t node)
{
	const struct sim_directory *directory =
		&sim->nodes[node].drive.directory;

	for (size_t i = 0; i < directory->packs.count; i++) {
		if (!is_spare(sim, node, &directory->packs.at[i]))
			return false;
	}
	return true;
}

unsigned sim_rot(struct sim *sim, uint32_t node, unsigned count,
		 bool spares_one)
{
	struct sim_directory *directory = &sim->nodes[node].drive.directory;
	unsigned rotten = 0;

	for (size_t i = 0; i < directory->packs.count && rotten < count; i++) {
		struct sim_pack *file = &directory->packs.at[i];
		struct petal_pack *good = file->pack;
		uint32_t at = (uint32_t)sim_dice(sim, good->length);
		bool is_cut = sim_dice(sim, 4) == 0;

		if (file->is_deleted || file->is_damaged ||
		    (spares_one &&
		     (!is_spare(sim, node, file) || sim_dice(sim, 4) == 0)))
			continue;
		file->pack = copy_of(good, 0, is_cut ? at : good->length);
		if (!is_cut)
			file->pack->bytes[at] ^=
				(uint8_t)(1u << sim_dice(sim, 8));
		file->is_damaged = true;
		petal_pack_close(good);
		rotten++;
	}
	if (rotten > 0)
		sim_tell(sim, "* %u packs of n%u rot", rotten, node);
	return rotten;
}

void sim_lose_pack(struct sim *sim, unsigned index, uint32_t kind,
		   uint32_t number)
{
	const struct sim_ring *ring = &sim->rings[index];
	struct petal_pack_name name = { .number = number };
	uint32_t most = number;

	for (size_t i = 0; i < ring->notes.count; i++) {
		if (ring->notes.at[i].kind != kind ||
		    ring->notes.at[i].end <= most)
			continue;
		most = ring->notes.at[i].end;
		name.row = ring->notes.at[i].row;
	}
	sim_lose_named(sim, index, name);
}

void sim_lose_named(struct sim *sim, unsigned index,
		    struct petal_pack_name name)
{
	const struct sim_ring *ring = &sim->rings[index];

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		struct sim_pack *file = find(
			&sim->nodes[ring->config.members[i]].drive.directory,
			ring->config.id, name);

		assert_non_null(file);
		file->pack->bytes[0] ^= 1;
		file->is_damaged = true;
	}
}

unsigned sim_rotten(const struct sim *sim, uint32_t node)
{
	const struct sim_directory *directory =
		&sim->nodes[node].drive.directory;
	unsigned count = 0;

	for (size_t i = 0; i < directory->packs.count; i++)
		count += directory->packs.at[i].is_damaged &&
			 !directory->packs.at[i].is_deleted;
	return count;
}

/* Jobs. */

static int store(struct sim_node *node, const struct daemon_pack_job *job)
{
	struct sim_directory *directory = &node->drive.directory;
	struct sim_pack *old = find(directory, job->ring, job->name);

	if (node->drive.state == SIM_DISK_FAILS)
		return -EIO;
	if (room_of(node, job->may_use_reserve) < job->pack->length)
		return -ENOSPC;
	check_store(node, job);
	if (old != NULL)
		old->is_deleted = true;
	flush_names(directory);
	*SIM_PUSH(directory->packs) = (struct sim_pack){
		.ring = job->ring,
		.name = job->name,
		.pack = copy_of(job->pack, 0, job->pack->length),
	};
	return 0;
}

static int read_pack(struct sim_node *node, struct daemon_pack_job *job)
{
	const struct sim_pack *file =
		find(&node->drive.directory, job->ring, job->name);

	if (file == NULL)
		return -ENOENT;
	job->pack = copy_of(file->pack, job->offset, job->length);
	job->pack->offset = job->offset;
	return 0;
}

/* A link shares the bytes of its file, and so its damage. */
static void link_packs(struct sim_node *node, const struct daemon_pack_job *job)
{
	struct sim_directory *directory = &node->drive.directory;
	struct petal_pack_name name = { 0 };

	while (job->parent != 0 && node->drive.state != SIM_DISK_FAILS &&
	       petal_pack_list_after(&job->survey->list, &name)) {
		const struct sim_pack *file =
			find(directory, job->parent, name);
		struct sim_pack link;

		if (file == NULL || find(directory, job->ring, name) != NULL)
			continue;
		link = *file;
		link.ring = job->ring;
		link.pack = copy_of(file->pack, 0, file->pack->length);
		*SIM_PUSH(directory->packs) = link;
	}
}

static void survey(struct sim_node *node, struct daemon_pack_job *job)
{
	struct sim_directory *directory = &node->drive.directory;
	unsigned left = 1 + (unsigned)sim_dice(node->sim, DAEMON_PACK_DELETES);

	link_packs(node, job);
	for (size_t i = 0; i < directory->packs.count; i++) {
		struct sim_pack *file = &directory->packs.at[i];

		if (file->ring != job->ring || file->is_deleted ||
		    petal_pack_survey_keeps(job->survey, file->name) ||
		    node->drive.state == SIM_DISK_FAILS)
			continue;
		job->has_more |= left == 0;
		if (left == 0)
			continue;
		check_delete(node, file, &job->survey->list);
		file->is_deleted = true;
		left--;
	}
	job->free_bytes = room_of(node, false);
}

static void list_rings(const struct sim_node *node, struct daemon_pack_job *job)
{
	const struct sim_directory *directory = &node->drive.directory;

	for (size_t i = 0; i < directory->packs.count; i++) {
		uint32_t n = 0;

		while (n < job->length &&
		       job->rings[n] != directory->packs.at[i].ring)
			n++;
		job->rings[n] = directory->packs.at[i].ring;
		job->length += n == job->length;
	}
}

static void append(struct daemon_pack_job **list, struct daemon_pack_job *job)
{
	while (*list != NULL)
		list = &(*list)->queued;
	job->queued = NULL;
	*list = job;
}

static void end_job(void *arg, const void *bytes, size_t length);

static void spin(struct sim_node *node, enum daemon_pack_op op)
{
	uint64_t most_ns = node->drive.state == SIM_DISK_WELL ? PETAL_MS(2)
							      : PETAL_MS(300);
	uint64_t least_ns =
		1 + (op == DAEMON_PACK_STORE ? node->drive.store_delay_ns : 0);

	sim_after(node->sim, least_ns + sim_dice(node->sim, most_ns), end_job,
		  node, node->drive.job_life << 8 | op);
}

void sim_delay_packs(struct sim *sim, uint32_t node, uint64_t store_ns,
		     uint64_t survey_ns)
{
	sim->nodes[node].drive.store_delay_ns = store_ns;
	sim->nodes[node].drive.survey_delay_ns = survey_ns;
}

static void end_job(void *arg, const void *bytes, size_t length)
{
	struct sim_node *node = arg;
	struct sim_drive *drive = &node->drive;
	enum daemon_pack_op op = sim_word(bytes) & 0xff;
	struct daemon_pack_job *job = drive->jobs[op];

	(void)length;
	if (sim_word(bytes) >> 8 != drive->job_life)
		return;
	if (drive->state != SIM_DISK_HUNG) {
		if (op != DAEMON_PACK_SURVEY) {
			job->err = op == DAEMON_PACK_STORE
					   ? store(node, job)
					   : read_pack(node, job);
		} else if (drive->has_surveyed) {
			drive->has_surveyed = false;
		} else {
			survey(node, job);
			drive->has_surveyed = drive->survey_delay_ns != 0;
			if (drive->has_surveyed) {
				sim_after(node->sim, drive->survey_delay_ns,
					  end_job, node, sim_word(bytes));
				return;
			}
		}
		drive->jobs[op] = job->queued;
		append(&drive->ended_jobs, job);
		sim_node_wake(node);
	}
	if (drive->jobs[op] != NULL)
		spin(node, op);
}

static void begin(struct replica *d, struct daemon_pack_job *job)
{
	struct sim_node *node = sim_node_of(d);
	struct sim_drive *drive = &node->drive;

	if (job->op == DAEMON_PACK_LIST) {
		list_rings(node, job);
		append(&drive->ended_jobs, job);
		return;
	}
	if (job->op == DAEMON_PACK_SURVEY && job->survey->list.ring == 0)
		drive->job_revision = node->view.revision;
	if (drive->jobs[job->op] == NULL)
		spin(node, job->op);
	append(&drive->jobs[job->op], job);
}

static struct daemon_pack_job *poll_jobs(struct replica *d)
{
	struct sim_drive *drive = &sim_node_of(d)->drive;
	struct daemon_pack_job *job = drive->ended_jobs;

	if (job != NULL)
		drive->ended_jobs = job->queued;
	return job;
}

static uint64_t pack_room(struct replica *d)
{
	return room_of(sim_node_of(d), false);
}

const struct replica_packs sim_packs = { begin, poll_jobs, pack_room };

void sim_packs_close(struct sim_node *node, bool has_power)
{
	struct sim_drive *drive = &node->drive;
	const struct daemon_pack_job *job = drive->jobs[DAEMON_PACK_STORE];

	if (job != NULL && drive->state != SIM_DISK_HUNG &&
	    sim_dice(node->sim, 2) == 0)
		store(node, job);
	for (size_t i = 0; !has_power && i < drive->directory.packs.count;
	     i++) {
		struct sim_pack *file = &drive->directory.packs.at[i];

		file->is_deleted = file->is_deleted &&
				   sim_dice(node->sim, 2) == 0;
	}
	flush_names(&drive->directory);
	memset(drive->jobs, 0, sizeof(drive->jobs));
	drive->ended_jobs = NULL;
	drive->has_surveyed = false;
	drive->job_life++;
}
