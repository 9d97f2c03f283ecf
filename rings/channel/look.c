/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Snapshots. A looker copies what it needs by pread(2), and maps nothing of the file. So the users
 * of a channel cannot end a monitor by SIGBUS, and a look allocates no page of a sparse file.
 */
#include "rings/channel_look.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "rings/channel/private.h"

struct petal_channel_snapshot {
	struct petal_channel_state state;
	struct petal_channel_memory memory;
	char *path;
	char device[CHANNEL_DEVICE_BYTES];
	uint64_t buckets[CHANNEL_BUCKETS];
	uint32_t count;
	struct petal_channel_peer peers[];
};

/* The work on one snapshot. The looker's table is a private copy. */
struct look {
	struct petal_channel *channel;
	struct petal_channel_snapshot *snapshot;
	struct petal_channel_peer *peers[2][CHANNEL_SEATS];
	uint64_t now_ns; /* in shared time */
	uint32_t writer; /* the only one whose waits count, or CHANNEL_NONE */
};

static uint64_t word(const struct petal_u64 *copy)
{
	return petal_load(copy, PETAL_RELAXED);
}

/* Numbers of different moments may lie in the wrong order. */
static uint64_t minus(uint64_t later, uint64_t earlier)
{
	return later > earlier ? later - earlier : 0;
}

static void raise_to(uint64_t *most, uint64_t number)
{
	if (number > *most)
		*most = number;
}

/* ---- the table ---- */

static int part_fetch(struct petal_channel *channel, void *part, uint64_t bytes)
{
	return channel_file_fetch(
		channel,
		(uint64_t)((uint8_t *)part - (uint8_t *)channel->table), part,
		bytes);
}

static int table_fetch(struct petal_channel *channel)
{
	struct channel_shared *shared = channel_shared(channel);
	int err = part_fetch(channel, shared, sizeof(*shared));

	for (uint32_t i = 0; i < CHANNEL_SEATS && !err; i++) {
		bool writes =
			channel_set_has(&shared->made[CHANNEL_WRITERS], i);

		if (writes && channel->kind == CHANNEL_BROADCAST)
			err = part_fetch(channel, channel->table->cursors[i],
					 sizeof(channel->table->cursors[i]));
		if (!err &&
		    (writes ||
		     channel_set_has(&shared->made[CHANNEL_READERS], i)))
			err = part_fetch(channel, channel->table->seats[i],
					 sizeof(channel->table->seats[i]));
	}
	return err;
}

static void text_copy(char to[32], const char from[32])
{
	for (int i = 0; i < 31 && from[i]; i++)
		to[i] = (char)(from[i] < ' ' || from[i] > '~' ? '?' : from[i]);
}

static void peer_add(struct look *look, enum channel_side side, uint32_t index,
		     uint64_t pid_space)
{
	static const enum petal_channel_role roles[][2] = {
		[CHANNEL_QUEUE] = { PETAL_CHANNEL_SEND, PETAL_CHANNEL_RECEIVE },
		[CHANNEL_BROADCAST] = { PETAL_CHANNEL_PUBLISH,
					PETAL_CHANNEL_SUBSCRIBE },
		[CHANNEL_REQUESTS] = { PETAL_CHANNEL_CALL,
				       PETAL_CHANNEL_SERVE },
	};
	const struct channel_seat *seat =
		channel_seat(look->channel, side, index);
	struct petal_channel_state *state = &look->snapshot->state;
	struct petal_channel_peer *peer =
		&look->snapshot->peers[look->snapshot->count++];

	*peer = (struct petal_channel_peer){
		.size = sizeof(*peer),
		.role = roles[look->channel->kind][side],
		.flags = petal_load(&seat->flags, PETAL_RELAXED) &
			 ~(CHANNEL_FOLLOWS | CHANNEL_YIELDS),
		.seat = index + 1,
		.pid = petal_load(&seat->pid, PETAL_RELAXED),
		.uid = petal_load(&seat->uid, PETAL_RELAXED),
		.is_alive = channel_is_locked(look->channel,
					      CHANNEL_LOCK_SEAT(side, index)),
		.is_foreign = word(&seat->pid_space) != pid_space,
		.joined_ns = minus(look->now_ns, word(&seat->joined_ns)),
		.messages =
			minus(word(&seat->count), word(&seat->count_before)),
		.lost = minus(word(&seat->lost), word(&seat->lost_before)),
		.behind = side == CHANNEL_READERS && word(&seat->hand),
	};
	if (peer->is_foreign && peer->is_alive) {
		uint32_t pid = channel_pid_find(word(&seat->pid_space),
						peer->pid, &peer->uid);

		peer->pid = pid ? pid : peer->pid;
		peer->is_foreign = pid == 0;
	}
	text_copy(peer->program, seat->program);
	text_copy(peer->host, seat->host);
	*(side == CHANNEL_WRITERS ? &state->writers : &state->readers) +=
		peer->is_alive;
	look->peers[side][index] = peer;
}

static void seats_add(struct look *look, enum channel_side side)
{
	const struct channel_shared *shared = channel_shared(look->channel);
	struct petal_channel_state *state = &look->snapshot->state;
	uint64_t pid_space = channel_pid_space(), lost = 0;

	channel_set_for_each (i, &shared->made[side]) {
		const struct channel_seat *seat =
			channel_seat(look->channel, side, i);

		*(side == CHANNEL_WRITERS ? &state->sent : &state->received) +=
			word(&seat->count);
		state->sent_bytes += word(&seat->bytes);
		lost += word(&seat->lost);
		state->again += word(&seat->again);
		state->expired += word(&seat->expired);
		if (channel_set_has(&shared->present[side], i))
			peer_add(look, side, i, pid_space);
		/* The message of a dead member of a pool waits for another receiver. */
		if (side == CHANNEL_READERS && word(&seat->hand) &&
		    !(look->peers[side][i] && look->peers[side][i]->is_alive))
			state->depth++;
	}
	raise_to(&state->lost, lost);
}

/* ---- waits ---- */

static struct petal_channel_peer *living(const struct look *look,
					 enum channel_side side, uint32_t index)
{
	struct petal_channel_peer *peer =
		index < CHANNEL_SEATS ? look->peers[side][index] : NULL;

	return peer && peer->is_alive ? peer : NULL;
}

/* In a pool, this is the first member that is at work. */
static struct petal_channel_peer *any_reader(const struct look *look)
{
	struct petal_channel_peer *found = NULL;

	for (uint32_t i = 0; i < CHANNEL_SEATS; i++) {
		struct petal_channel_peer *peer =
			living(look, CHANNEL_READERS, i);

		if (peer && (!found || (!found->behind && peer->behind)))
			found = peer;
	}
	return found;
}

static void hold_add(struct look *look, uint32_t writer, uint64_t ns,
		     const struct petal_channel_peer *holder)
{
	struct petal_channel_state *state = &look->snapshot->state;

	if (ns <= state->held_ns ||
	    (look->writer != CHANNEL_NONE && look->writer != writer))
		return;
	state->held_ns = ns;
	state->holder = holder;
}

/* A writer that has given up is not waiting any more when its readers have gone on. */
static uint64_t full_ns(const struct look *look,
			const struct channel_seat *seat, uint64_t pos)
{
	uint64_t since_ns = word(&seat->full_ns);

	return since_ns && word(&seat->full_pos) == pos
		       ? minus(look->now_ns, since_ns) + 1
		       : 0;
}

/* ---- rings ---- */

/* Return: the number of a writer's messages from a position on. */
static uint64_t records_count(struct look *look,
			      const struct channel_seat *seat, uint64_t pos,
			      uint64_t *ret_age_ns)
{
	uint64_t area = word(&seat->area), bytes = UINT64_C(1) << (area & 63),
		 count = 0;
	uint64_t tail = channel_tail_pos(word(&seat->tail));
	struct channel_record record;

	/* A fast writer of release 0.3.0 may note the time only in its samples. */
	for (int i = 0;
	     i < 258 && pos < tail && !(count && (!ret_age_ns || *ret_age_ns));
	     i++) {
		uint64_t stamp;

		if (channel_area_fetch(look->channel,
				       (area & ~UINT64_C(63)) +
					       (pos & (bytes - 1)),
				       &record, sizeof(record)))
			break;
		stamp = word(&record.stamp);
		if (stamp & CHANNEL_RECORD && !count)
			count = (uint32_t)word(&seat->count) -
				petal_load(&record.number, PETAL_RELAXED);
		/* The writer has overwritten the record meanwhile. */
		if (!stamp ||
		    count > (tail - pos) / sizeof(record) + (uint64_t)i + 1)
			return 0;
		if (ret_age_ns && stamp >> CHANNEL_STAMP_TIME)
			*ret_age_ns = channel_age_ns(stamp, look->now_ns) + 1;
		pos += channel_extent(
			petal_load(&record.length, PETAL_RELAXED));
	}
	return count;
}

/* A member of a pool has a copy of its record in its own area. */
static void hands_add(struct look *look)
{
	for (uint32_t i = 0; i < CHANNEL_SEATS; i++) {
		const struct channel_seat *seat =
			channel_seat(look->channel, CHANNEL_READERS, i);
		struct petal_u64 stamp;

		if (living(look, CHANNEL_READERS, i) && word(&seat->hand) &&
		    channel_area_fetch(look->channel,
				       word(&seat->area) & ~UINT64_C(63),
				       &stamp, sizeof(stamp)) == 0 &&
		    word(&stamp) >> CHANNEL_STAMP_TIME)
			raise_to(&look->snapshot->state.unfinished_ns,
				 channel_age_ns(word(&stamp), look->now_ns) +
					 1);
	}
}

static void queue_add(struct look *look, uint32_t index)
{
	const struct channel_seat *seat =
		channel_seat(look->channel, CHANNEL_WRITERS, index);
	struct petal_channel_peer *writer = look->peers[CHANNEL_WRITERS][index];
	struct petal_channel_peer *reader = any_reader(look);
	struct petal_channel_state *state = &look->snapshot->state;
	uint64_t pos = CHANNEL_TAKEN_POS(word(&seat->taken)), age_ns = 0, depth;
	bool in_work = reader && !(reader->flags & PETAL_CHANNEL_SHARED) &&
		       word(&seat->hand) > pos;

	depth = records_count(look, seat, in_work ? word(&seat->hand) : pos,
			      &age_ns);
	state->depth += depth;
	raise_to(&state->oldest_ns, depth ? age_ns : 0);
	if (in_work) {
		age_ns = 0;
		records_count(look, seat, pos, &age_ns);
		raise_to(&state->unfinished_ns, age_ns);
		reader->behind++;
	}
	if (!writer)
		return;
	writer->behind = depth + in_work;
	writer->waits_ns = writer->is_alive ? full_ns(look, seat, pos) : 0;
	hold_add(look, index, writer->waits_ns, reader);
}

static void broadcast_add(struct look *look, uint32_t index)
{
	const struct channel_seat *seat =
		channel_seat(look->channel, CHANNEL_WRITERS, index);
	struct petal_channel_peer *writer = look->peers[CHANNEL_WRITERS][index];
	struct petal_channel_state *state = &look->snapshot->state;
	uint64_t head = word(&seat->head),
		 tail = channel_tail_pos(word(&seat->tail));
	uint32_t slowest = CHANNEL_NONE;
	uint64_t gate =
		channel_gate(look->channel, index, head, tail, false, &slowest);

	for (uint32_t i = 0; i < CHANNEL_SEATS; i++) {
		struct petal_channel_peer *reader =
			living(look, CHANNEL_READERS, i);
		uint64_t pos, behind, age_ns = 0;

		if (!reader)
			continue;
		pos = word(&channel_cursor(look->channel, index, i)->pos);
		behind = records_count(look, seat, pos > head ? pos : head,
				       &age_ns);
		reader->behind += behind;
		raise_to(&state->depth, reader->behind);
		raise_to(&state->oldest_ns, behind ? age_ns : 0);
		if (writer)
			raise_to(&writer->behind, behind);
	}
	if (!writer || !writer->is_alive)
		return;
	writer->waits_ns = full_ns(look, seat, gate);
	hold_add(look, index, writer->waits_ns,
		 living(look, CHANNEL_READERS, slowest));
}

/* ---- slots ---- */

static void slot_add(struct look *look, uint32_t index,
		     const struct channel_slot *slot, uint64_t take)
{
	struct petal_channel_peer *writer = look->peers[CHANNEL_WRITERS][index],
				  *server = NULL;
	struct petal_channel_state *state = &look->snapshot->state;
	uint64_t ticket = word(&slot->ticket);
	uint64_t age_ns = channel_age_ns(word(&slot->stamp), look->now_ns) + 1;

	if (word(&slot->done) >= ticket || word(&slot->answered) == ticket)
		return;
	if (CHANNEL_TAKE_TICKET(take) == ticket)
		server = living(look, CHANNEL_READERS,
				CHANNEL_TAKEN_BY(take) - 1);
	if (server) {
		server->behind++;
		raise_to(&state->unfinished_ns, age_ns);
	} else {
		state->depth++;
		raise_to(&state->oldest_ns, age_ns);
	}
	writer->behind++;
	/* A caller that asks about its own timeout has just cancelled the request. */
	if (writer->is_alive &&
	    (word(&slot->deadline_ns) > look->now_ns || look->writer == index))
		hold_add(look, index, age_ns,
			 server ? server : any_reader(look));
}

static int requests_add(struct look *look, uint32_t index)
{
	const struct channel_seat *seat =
		channel_seat(look->channel, CHANNEL_WRITERS, index);
	struct petal_channel_peer *writer = look->peers[CHANNEL_WRITERS][index];
	struct channel_slots *slots;
	int err;

	if (!writer || !word(&seat->area))
		return 0;
	slots = malloc(sizeof(*slots));
	err = slots ? channel_area_fetch(look->channel,
					 word(&seat->area) & ~UINT64_C(63),
					 slots, sizeof(*slots))
		    : -ENOMEM;
	for (uint32_t i = 0; i < CHANNEL_SLOTS && !err; i++)
		slot_add(look, index, &slots->slots[i], word(&slots->takes[i]));
	free(slots);
	if (writer->is_alive && (writer->behind || !any_reader(look)))
		writer->waits_ns = full_ns(look, seat, word(&seat->taken));
	if (!writer->behind)
		hold_add(look, index, writer->waits_ns, NULL);
	return err;
}

/* ---- a snapshot ---- */

static int snapshot_fill(struct look *look)
{
	struct petal_channel *channel = look->channel;
	struct petal_channel_snapshot *snapshot = look->snapshot;
	const struct channel_shared *shared = channel_shared(channel);
	struct stat status;
	int err = 0;

	if (fstat(channel->lock_fd, &status))
		return -errno;
	snapshot->state = (struct petal_channel_state){
		.size = sizeof(snapshot->state),
		.role = channel->kind == CHANNEL_QUEUE ? PETAL_CHANNEL_SEND
			: channel->kind == CHANNEL_BROADCAST
				? PETAL_CHANNEL_PUBLISH
				: PETAL_CHANNEL_CALL,
		.id = channel->id,
		.taken_ns = petal_clock_now_ns(),
		.used_bytes =
			(uint64_t)status.st_blocks * 512 +
			(channel->device_bytes ? word(&shared->areas_end) : 0),
		.memory = &snapshot->memory,
	};
	look->now_ns = snapshot->state.taken_ns - channel_clock_offset_ns();
	channel_memory_describe(channel, &snapshot->memory);
	snapshot->memory.device = strcpy(snapshot->device, channel->device);
	for (uint32_t i = 0; i < CHANNEL_BUCKETS; i++) {
		snapshot->buckets[i] = word(&shared->buckets[i]);
		snapshot->state.samples += snapshot->buckets[i];
	}
	seats_add(look, CHANNEL_WRITERS);
	seats_add(look, CHANNEL_READERS);
	hands_add(look);
	channel_set_for_each (i, &shared->made[CHANNEL_WRITERS]) {
		if (channel->kind == CHANNEL_QUEUE)
			queue_add(look, i);
		else if (channel->kind == CHANNEL_BROADCAST)
			broadcast_add(look, i);
		else if (!err)
			err = requests_add(look, i);
	}
	return err;
}

static int snapshot_take(struct look *look)
{
	const struct petal_channel_setup no_wish = { 0 };
	struct petal_channel *channel = look->channel;
	int err = channel_load(channel);
	size_t peers = 0;

	if (err)
		return err == CHANNEL_IS_OLD
			       ? channel_refuse(
					 -PETAL_EVERSION,
					 "the channel '%s' has the layout of release 0.2.0, which "
					 "has no counters",
					 channel->path)
			       : err;
	channel->table = calloc(1, channel_table_bytes(channel));
	err = channel->table ? table_fetch(channel) : -ENOMEM;
	if (!err)
		err = channel_memory_join(channel, &no_wish);
	if (err)
		return err;
	for (uint32_t i = 0; i < 2 * CHANNEL_SEATS; i++)
		peers += channel_set_has(
			&channel_shared(channel)->present[i % 2], i / 2);
	look->snapshot =
		calloc(1, sizeof(*look->snapshot) +
				  peers * sizeof(*look->snapshot->peers));
	return look->snapshot ? snapshot_fill(look) : -ENOMEM;
}

/* Takes the snapshot unless @err is set, and frees the looker. */
static int look_finish(struct petal_channel *looker, int err, uint32_t writer,
		       struct petal_channel_snapshot **ret_snapshot)
{
	struct look look = { .channel = looker, .writer = writer };

	if (!err)
		err = snapshot_take(&look);
	if (!err) {
		look.snapshot->path = looker->path;
		looker->path = NULL;
		*ret_snapshot = look.snapshot;
	} else {
		free(look.snapshot);
		if (looker->path && !channel_refusal(err))
			channel_refuse(err,
				       "cannot look at the channel '%s': %s",
				       looker->path, channel_error_text(err));
	}
	free(looker->table);
	channel_free(looker);
	return err;
}

int petal_channel_look(const char *name, const char *folder,
		       struct petal_channel_snapshot **ret_snapshot)
{
	struct petal_channel *looker;
	int err, fd;

	channel_refuse(0, "%s", "");
	err = channel_name_check(name);
	if (err)
		return err;
	looker = channel_new(CHANNEL_LOOKER);
	if (!looker)
		return -ENOMEM;
	fd = channel_folder_open(looker, folder, name, false);
	err = fd < 0 ? fd : channel_file_open(looker, fd, name, O_RDONLY);
	if (fd >= 0)
		close(fd);
	return look_finish(looker, err == -ELOOP ? -PETAL_EKIND : err,
			   CHANNEL_NONE, ret_snapshot);
}

int petal_channel_look_own(struct petal_channel *channel,
			   struct petal_channel_snapshot **ret_snapshot)
{
	struct petal_channel *looker;
	int fd, err = -ENOMEM;

	if (channel->mode == CHANNEL_GONE)
		return -EPERM;
	looker = channel_new(CHANNEL_LOOKER);
	if (!looker)
		return -ENOMEM;
	looker->path = strdup(channel->path);
	/* Through the other description, this program's own locks are visible, too. */
	fd = looker->path ? channel_file_borrow(channel) : -ENOMEM;
	if (fd > 0) {
		looker->name = looker->path + (channel->name - channel->path);
		looker->lock_fd = fcntl(fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
		err = looker->lock_fd < 0 ? -errno : 0;
		channel_file_return(channel, fd);
	}
	return look_finish(looker, fd < 0 ? fd : err,
			   channel->side == CHANNEL_WRITERS ? channel->index
							    : CHANNEL_NONE,
			   ret_snapshot);
}

int petal_channel_list(const char *folder,
		       int (*found)(void *context, const char *name),
		       void *context)
{
	char fallback[32];
	bool is_default = !folder || !folder[0];
	const struct dirent *file;
	DIR *files;
	int outcome = 0;

	channel_folder_choose(&folder, fallback);
	files = opendir(folder);
	if (!files)
		return errno == ENOENT && is_default ? 0 : -errno;
	while (outcome == 0 && (file = readdir(files)) != NULL) {
		if (channel_name_check(file->d_name) == 0)
			outcome = found(context, file->d_name);
	}
	closedir(files);
	return outcome;
}

const struct petal_channel_state *
petal_channel_snapshot_state(const struct petal_channel_snapshot *snapshot)
{
	return &snapshot->state;
}

const struct petal_channel_peer *
petal_channel_snapshot_peer(const struct petal_channel_snapshot *snapshot,
			    uint32_t index)
{
	return index < snapshot->count ? &snapshot->peers[index] : NULL;
}

uint64_t
petal_channel_snapshot_quantile(const struct petal_channel_snapshot *snapshot,
				const struct petal_channel_snapshot *earlier,
				double quantile)
{
	uint64_t counts[CHANNEL_BUCKETS], ns = 0;
	double total = 0, below = 0;

	if (earlier && earlier->state.id != snapshot->state.id)
		earlier = NULL;
	for (uint32_t i = 0; i < CHANNEL_BUCKETS; i++) {
		counts[i] = minus(snapshot->buckets[i],
				  earlier ? earlier->buckets[i] : 0);
		total += (double)counts[i];
	}
	for (uint32_t i = 0;
	     i < CHANNEL_BUCKETS && !(ns && below >= quantile * total); i++) {
		below += (double)counts[i];
		if (counts[i])
			ns = channel_bucket_ns(i) + (i == 0);
	}
	return ns;
}

void petal_channel_snapshot_free(struct petal_channel_snapshot *snapshot)
{
	if (snapshot)
		free(snapshot->path);
	free(snapshot);
}
