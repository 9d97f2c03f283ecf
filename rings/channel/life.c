/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Creating and finding the file of a channel. A new file has a name that ends in "~"
 * until it is complete. No lock concerns more than one channel.
 *
 * If only routers have filled a queue, and a local program needs its name for another kind, the
 * file is parked under another name. It returns when somebody next opens the free name as a queue.
 * The same happens to a queue or a request channel that only lost far writers keep.
 */
#include "rings/channel/private.h"

#include <dirent.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "rings/channel/type.h"
#include "shm/kernel/descriptor.h"
#include "shm/segment.h"

/* A folder with at most so many files is swept at each creation. */
#define FEW_FILES 16u
#define PARKED_SUFFIX "~parked"
#define PARKED_CALLS_SUFFIX "~called"
#define HALF_SUFFIX "~new~"

static const char *const kind_names[] = {
	[CHANNEL_QUEUE] = "a queue",
	[CHANNEL_BROADCAST] = "a broadcast",
	[CHANNEL_REQUESTS] = "for requests",
};

void channel_free(struct petal_channel *channel)
{
	while (channel->sources) {
		struct petal_channel *source = channel->sources;

		channel->sources = source->sources;
		channel_sibling_close(source);
	}
	channel_file_close(channel);
	channel_memory_close(channel);
	channel_reader_free(channel);
	channel_type_free(channel);
	channel_ways_free(channel);
	free(channel->arena);
	free(channel->caller);
	free(channel->events);
	free(channel->bounce);
	free(channel->path);
	free(channel);
}

void channel_locks_close(struct petal_channel *locks)
{
	if (!locks)
		return;
	locks->path = NULL;
	channel_free(locks);
}

int channel_locks_open(const struct petal_channel *channel,
		       struct petal_channel **ret_locks)
{
	struct petal_channel *locks = channel_new(CHANNEL_POOLED);
	int err;

	if (!locks)
		return -ENOMEM;
	locks->path = channel->path;
	err = channel_file_open(locks, AT_FDCWD, channel->path, O_RDWR);
	if (channel_file_is_removed(channel))
		err = -EIDRM;
	if (err)
		channel_locks_close(locks);
	else
		*ret_locks = locks;
	return err;
}

/* ---- an existing file ---- */

/* Whether a server may still get a request of this caller. */
static bool has_request(struct petal_channel *channel, uint32_t index)
{
	struct channel_way *way = channel_way(channel, CHANNEL_WRITERS, index);
	uint64_t now_ns = channel_coarse_ns() - channel_clock_offset_ns();
	int err = way ? channel_way_map(channel, way) : -ENOMEM;

	for (uint32_t i = 0; i < CHANNEL_SLOTS && !err; i++) {
		const struct channel_slot *slot = channel_slot(way, i);

		if (petal_load(&slot->ticket, PETAL_RELAXED) >
			    petal_load(&slot->done, PETAL_RELAXED) &&
		    petal_load(&slot->deadline_ns, PETAL_RELAXED) > now_ns)
			return true;
	}
	return err && err != -EAGAIN;
}

/* Whether the file stays only for far writers that have been cut off for long, and may be gone. */
static bool is_forsaken(struct petal_channel *channel)
{
	const struct channel_set *made = channel_shared(channel)->made;
	uint64_t limit_ns = petal_clock_now_ns() - channel_clock_offset_ns() +
			    PETAL_FAR_KEEP_NS - PETAL_FAR_TYPE_NS;
	bool has_writer = false;

	channel_set_for_each (i, &made[CHANNEL_READERS]) {
		if (channel_seat_is_kept(
			    channel_seat(channel, CHANNEL_READERS, i)))
			return false;
	}
	channel_set_for_each (i, &made[CHANNEL_WRITERS]) {
		const struct channel_seat *seat =
			channel_seat(channel, CHANNEL_WRITERS, i);

		if (!channel_seat_is_kept(seat))
			continue;
		if (petal_load(&seat->kept_ns, PETAL_RELAXED) > limit_ns ||
		    (channel->kind == CHANNEL_REQUESTS &&
		     has_request(channel, i)))
			return false;
		has_writer = true;
	}
	return has_writer && !channel_has_unread(channel);
}

static const char *parked_suffix(const struct petal_channel *channel)
{
	static_assert(sizeof(PARKED_CALLS_SUFFIX) == sizeof(PARKED_SUFFIX),
		      "one size of buffer");
	return channel->kind == CHANNEL_REQUESTS ? PARKED_CALLS_SUFFIX
						 : PARKED_SUFFIX;
}

/* Return: false: the file cannot be parked, even when the routers have left it. */
static bool park(struct petal_channel *channel)
{
	char parked[PATH_MAX + sizeof(PARKED_SUFFIX)];

	if (channel_lock(channel, CHANNEL_LOCK_MEMBER, F_WRLCK) ||
	    !channel_has_name(channel, AT_FDCWD, channel->path))
		return true;
	snprintf(parked, sizeof(parked), "%s%s", channel->path,
		 parked_suffix(channel));
	channel_fifos_remove(channel);
	return channel_rename(AT_FDCWD, channel->path, parked) == 0;
}

/*
 * The seats of senders and callers stay, because they prevent duplicates if their programs return.
 * A broadcast has old messages, and no subscriber that could get one twice.
 */
static bool forsaken_yield(struct petal_channel *channel, int conflict)
{
	if (channel->kind == CHANNEL_BROADCAST)
		return channel_retire(channel, AT_FDCWD, channel->path, true);
	if (conflict == -EPROTOTYPE)
		return channel_type_erase(channel) == 0;
	if (conflict == -PETAL_ECONFLICT) {
		channel_refuse(
			conflict,
			"the channel '%s' has other memory options, and stays for up to an hour "
			"for a writer on a lost host: run `petal channel remove %s`, after which "
			"that writer's unconfirmed messages may come twice",
			channel->name, channel->name);
		return false;
	}
	/* A time in the past makes other opens check the file's name. */
	petal_store(&channel_shared(channel)->yield_ns, 1, PETAL_RELAXED);
	return park(channel);
}

bool channel_forsaken_release(struct petal_channel *channel, int conflict)
{
	bool is_free;

	if (channel_lock(channel, CHANNEL_LOCK_MEMBER, F_WRLCK))
		return false;
	is_free = !strchr(channel->name, '@') && is_forsaken(channel) &&
		  forsaken_yield(channel, conflict);
	channel_lock(channel, CHANNEL_LOCK_MEMBER, F_RDLCK);
	return is_free;
}

void petal_far_remove(struct petal_channel *channel)
{
	if (channel->mode != CHANNEL_GONE && !strchr(channel->name, '@') &&
	    !channel_lock(channel, CHANNEL_LOCK_MEMBER, F_WRLCK) &&
	    is_forsaken(channel))
		channel_retire(channel, AT_FDCWD, channel->path, true);
}

static bool unpark(const struct petal_channel *channel, int folder)
{
	char parked[CHANNEL_FILE_MAX + sizeof(PARKED_SUFFIX)];

	snprintf(parked, sizeof(parked), "%s%s", channel->name,
		 parked_suffix(channel));
	return channel_rename(folder, parked, channel->name) == 0;
}

bool channel_routers_evict(struct petal_channel *channel, uint32_t *subscribers)
{
	struct channel_shared *shared = channel_shared(channel);
	uint64_t now_ns = petal_clock_now_ns() - channel_clock_offset_ns();
	bool wants_queue = channel->role == PETAL_CHANNEL_SEND ||
			   channel->role == PETAL_CHANNEL_RECEIVE;
	uint32_t count = 0;

	if (channel->is_routed ||
	    !petal_load(&shared->is_provisional, PETAL_RELAXED) ||
	    (wants_queue && channel_has_unread(channel)))
		return false;
	channel_set_for_each (i, &shared->present[CHANNEL_READERS])
		count += channel->kind == CHANNEL_BROADCAST;
	if (count > *subscribers)
		*subscribers = count;
	if (petal_swap(&shared->yield_ns, now_ns + CHANNEL_YIELD_NS,
		       PETAL_RELAXED) < now_ns)
		channel_announce(channel);
	if (!wants_queue && channel_has_unread(channel))
		return park(channel);
	channel_retire(channel, AT_FDCWD, channel->path, true);
	return true;
}

static bool has_old_program(const struct petal_channel *channel,
			    enum channel_side side)
{
	channel_set_for_each (i, &channel_shared(channel)->present[side]) {
		const struct channel_seat *seat =
			channel_seat(channel, side, i);
		uint64_t sitting = petal_load(&seat->sitting, PETAL_RELAXED);

		if (channel_is_locked(channel, CHANNEL_LOCK_SEAT(side, i)) &&
		    petal_load(&seat->described, PETAL_RELAXED) < sitting)
			return true;
	}
	return false;
}

/*
 * Closes the file to the releases before 0.5.0. A program of 0.4.0 that has a seat already looks
 * like one of 0.5.0, and may keep it, because it reads and writes the same records.
 */
static int layout_raise(struct petal_channel *channel)
{
	struct petal_u32 *layout = &channel_shared(channel)->layout;

	if (petal_load(layout, PETAL_RELAXED) == CHANNEL_LAYOUT)
		return 0;
	/* Another open may have raised it since, and have locked the seat of a dead program. */
	if ((has_old_program(channel, CHANNEL_WRITERS) ||
	     has_old_program(channel, CHANNEL_READERS)) &&
	    petal_load(layout, PETAL_RELAXED) != CHANNEL_LAYOUT)
		return channel_refuse_old(channel);
	petal_store(layout, CHANNEL_LAYOUT, PETAL_RELAXED);
	return 0;
}

static int join(struct petal_channel *channel, int folder,
		enum channel_kind kind, const struct petal_channel_setup *setup)
{
	int err = channel_load(channel);

	if (!err)
		err = channel_table_map(channel);
	if (err)
		return err;
	/*
	 * A new file replaces one that nobody needs, because its kind or its memory may be
	 * another.
	 */
	if (channel_retire(channel, folder, channel->name, false))
		return -EAGAIN;
	err = channel_lock(channel, CHANNEL_LOCK_MEMBER, F_RDLCK);
	if (err || channel_file_is_removed(channel))
		return err ? err : -EAGAIN;
	/* The file may have been parked since its open. */
	if (petal_load(&channel_shared(channel)->yield_ns, PETAL_RELAXED) &&
	    !channel_has_name(channel, folder, channel->name))
		return -EAGAIN;
	if (channel->kind != kind)
		return channel_refuse(
			-PETAL_EKIND,
			"the channel '%s' is %s: expected one that is %s",
			channel->name, kind_names[channel->kind],
			kind_names[kind]);
	err = layout_raise(channel);
	return err ? err : channel_memory_join(channel, setup);
}

/* ---- files that killed programs have left ---- */

/*
 * The file of a channel has the sticky bit. A sweep opens no other file in a folder that the user
 * has chosen, because closing it would end this process's POSIX locks on that file.
 */
static bool may_be_channel(const struct petal_channel *channel, int folder,
			   const char *name)
{
	struct stat status;

	return channel->rights.is_private ||
	       (fstatat(folder, name, &status, AT_SYMLINK_NOFOLLOW) == 0 &&
		status.st_mode & S_ISVTX);
}

static void sweep_one(const struct petal_channel *channel, int folder,
		      const char *name, bool is_half)
{
	struct petal_channel *other = channel_new(CHANNEL_WRITER);
	int length = (int)(channel->name - channel->path), err;

	if (!other)
		return;
	other->rights = channel->rights;
	if (asprintf(&other->path, "%.*s%s", length, channel->path, name) < 0) {
		other->path = NULL;
	} else if (channel_file_open(other, folder, name, O_RDWR) == 0 &&
		   !channel_is_locked(other, CHANNEL_LOCK_MEMBER)) {
		other->name = other->path + length;
		err = is_half ? -PETAL_EKIND : channel_load(other);
		if (is_half)
			unlinkat(folder, name, 0);
		else if (!err && channel_table_map(other) == 0)
			channel_retire(other, folder, name, false);
	}
	channel_free(other);
}

/* Removes a named pipe whose channel a user has removed, unless a program has the pipe open. */
static void fifo_sweep(int folder, const char *name)
{
	const char *plus = strchr(name, '+');
	char base[CHANNEL_FILE_MAX + 1];
	int fd;

	if (!plus || (plus[1] != 'r' && plus[1] != 'w') || plus[2] < '0' ||
	    plus[2] > '9')
		return;
	snprintf(base, sizeof(base), "%.*s", (int)(plus - name), name);
	if (faccessat(folder, base, F_OK, 0) == 0 || errno != ENOENT)
		return;
	fd = openat(folder, name,
		    O_WRONLY | O_NONBLOCK | O_CLOEXEC | O_NOFOLLOW);
	if (fd >= 0)
		close(fd);
	else if (errno == ENXIO)
		unlinkat(folder, name, 0);
}

/* A process sweeps a large folder again only when it has created half as many channels. */
static void sweep(const struct petal_channel *channel, int folder)
{
	static struct petal_u32 creations, files_seen;
	uint32_t seen = petal_load(&files_seen, PETAL_RELAXED);
	const struct dirent *file;
	DIR *files;
	int fd;

	if (seen > FEW_FILES &&
	    petal_add(&creations, 1, PETAL_RELAXED) < seen / 2)
		return;
	fd = openat(folder, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	files = fd < 0 ? NULL : fdopendir(fd);
	if (!files) {
		if (fd >= 0)
			close(fd);
		return;
	}
	for (seen = 0; (file = readdir(files)) != NULL;) {
		const char *suffix = strstr(file->d_name, HALF_SUFFIX);

		if (file->d_type == DT_FIFO)
			fifo_sweep(folder, file->d_name);
		if (file->d_name[0] == '.' ||
		    (file->d_type != DT_REG && file->d_type != DT_UNKNOWN))
			continue;
		seen++;
		if (may_be_channel(channel, folder, file->d_name))
			sweep_one(channel, folder, file->d_name,
				  suffix && strlen(suffix) ==
						    strlen(HALF_SUFFIX) + 17);
	}
	closedir(files);
	petal_store(&files_seen, seen, PETAL_RELAXED);
	petal_store(&creations, 0, PETAL_RELAXED);
}

/* ---- a new file ---- */

static int format(struct petal_channel *channel,
		  const struct petal_channel_setup *setup)
{
	struct channel_shared *shared;
	int err = channel_memory_choose(channel, setup);

	if (!err)
		err = channel_table_make(channel);
	if (err)
		return err;
	shared = channel_shared(channel);
	petal_store(&shared->layout, CHANNEL_LAYOUT, PETAL_RELAXED);
	petal_store(&shared->kind, (uint32_t)channel->kind, PETAL_RELAXED);
	petal_store(&shared->id, channel->id, PETAL_RELAXED);
	petal_store(&shared->page_bytes, channel->page_bytes, PETAL_RELAXED);
	petal_store(&shared->nodes, channel->nodes, PETAL_RELAXED);
	petal_store(&shared->pages, (uint32_t)channel->pages, PETAL_RELAXED);
	memcpy(shared->device, channel->device, sizeof(shared->device));
	petal_store(&shared->born_ns,
		    petal_clock_now_ns() - channel_clock_offset_ns(),
		    PETAL_RELAXED);
	/* A router may store its type before the creator does. */
	petal_store(&shared->is_provisional,
		    channel->is_routed || setup->type || setup->answer_type,
		    PETAL_RELAXED);
	/* A default is no wish, except for the arenas of a device, whose size never changes. */
	petal_store(&shared->bytes, setup->bytes, PETAL_RELAXED);
	petal_store(&shared->arena_bytes,
		    setup->arena_bytes || !setup->device
			    ? setup->arena_bytes
			    : PETAL_CHANNEL_ARENA_BYTES,
		    PETAL_RELAXED);
	petal_store(&shared->areas_end,
		    channel_round_up(channel->pages ==
						     PETAL_CHANNEL_PAGES_DEVICE
					     ? 1
					     : channel_table_bytes(channel),
				     channel->page_bytes),
		    PETAL_RELAXED);
	petal_store(&shared->magic, PETAL_SEGMENT_MAGIC, PETAL_RELAXED);
	return channel_memory_try(channel);
}

/* @old: the file that the new one replaces, or NULL. */
static int create(struct petal_channel *channel, int folder,
		  const struct petal_channel_setup *setup,
		  const struct petal_segment *old)
{
	char half[CHANNEL_FILE_MAX + 32];
	int err;

	sweep(channel, folder);
	if (getrandom(&channel->id, sizeof(channel->id), 0) < 0)
		return -errno;
	snprintf(half, sizeof(half), "%s" HALF_SUFFIX "%016" PRIx64 "~",
		 channel->name, channel->id);
	err = channel_file_open(channel, folder, half,
				O_RDWR | O_CREAT | O_EXCL);
	if (!err)
		err = channel_lock(channel, CHANNEL_LOCK_MEMBER, F_RDLCK);
	if (!err)
		err = channel_rights_give(channel, channel->lock_fd);
	if (!err)
		err = format(channel, setup);
	if (!err && old)
		err = channel_old_copy(channel, old);
	if (!err && old)
		err = renameat(folder, half, folder, channel->name) ? -errno
								    : 0;
	else if (!err)
		err = channel_rename(folder, half, channel->name);
	if (!err)
		return 0;
	unlinkat(folder, half, 0);
	channel->table = NULL;
	/*
	 * Another program has created the channel, or has removed the folder or the unfinished
	 * file.
	 */
	return err == -EEXIST ||
			       (err == -ENOENT && (channel->lock_fd ||
						   channel->rights.is_private))
		       ? -EAGAIN
		       : err;
}

/* Replaces a file of release 0.2.0 by a queue. Return: -EAGAIN, also on success; or an error. */
static int convert(struct petal_channel *channel, int folder,
		   const struct petal_channel_setup *setup)
{
	int lock = petal_descriptor_raise(
		openat(folder, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC));
	struct petal_segment old = { 0 };
	int err = -EAGAIN;

	if (lock < 0)
		return lock;
	if (flock(lock, LOCK_EX | LOCK_NB) == 0 &&
	    channel_has_name(channel, folder, channel->name))
		err = channel_old_open(channel, &old);
	channel->kind = CHANNEL_QUEUE;
	if (!err)
		err = create(channel, folder, setup, &old);
	petal_segment_close(&old);
	/* A child that was forked meanwhile would keep the lock. */
	flock(lock, LOCK_UN);
	close(lock);
	return err ? err : -EAGAIN;
}

int channel_enter(struct petal_channel *channel, int folder,
		  enum channel_kind kind,
		  const struct petal_channel_setup *setup)
{
	int err = channel_file_open(channel, folder, channel->name, O_RDWR);

	channel->kind = kind;
	if (err == -ENOENT && kind != CHANNEL_BROADCAST &&
	    unpark(channel, folder))
		return -EAGAIN;
	if (err == -ENOENT)
		return create(channel, folder, setup, NULL);
	if (!err)
		err = join(channel, folder, kind, setup);
	return err == CHANNEL_IS_OLD ? convert(channel, folder, setup) : err;
}
