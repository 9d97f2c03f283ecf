/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/daemon/storage/pack_files.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "fabric/daemon/host/watch.h"
#include "fabric/journal/bases.h"
#include "fabric/replica/storage/packs.h"
#include "shm/clock.h"

#define PATH_BYTES (PATH_MAX + 64)
/* The disk gets a pack in pieces, so that a flush of the journal waits for only a few. */
#define PIECE_BYTES (256u << 10)
#define RESERVE_LEAST (UINT64_C(8) << 20)
#define RESERVE_MOST (UINT64_C(4) << 30)
/* One for each of the first three kinds of jobs, and two for missing packs. */
#define KIND_LANES 3u
#define LANES (KIND_LANES + 2)
#define ROOM_LOOK_NS PETAL_S(2)

struct lane {
	struct daemon_pack_files *files;
	pthread_t thread;
	pthread_cond_t work;
	bool has_thread;
	struct daemon_pack_job *jobs;
	uint64_t flushed_ring; /* the name of its folder is durable */
};

struct daemon_pack_files {
	const char *dir;
	int event_fd;
	pthread_mutex_t lock; /* for the lists, these two and writing_bytes */
	bool is_closing, has_new_room;
	struct petal_journal **journal;
	pthread_mutex_t mark_lock;
	bool is_marked;
	uint64_t writing_bytes;
	unsigned fills; /* so far; only for the loop */
	struct daemon_pack_job *finished;
	struct lane lanes[LANES];
};

/* Without @text, the path is that of the ring's folder; without @ring, that of all rings. */
static const char *path_of(const struct daemon_pack_files *f, uint64_t ring,
			   const char *text, char path[PATH_BYTES])
{
	int length = snprintf(path, PATH_BYTES, "%s/" DAEMON_PACKS_DIR, f->dir);

	if (ring != 0)
		length += snprintf(path + length, PATH_BYTES - (size_t)length,
				   "/%" PRIu64, ring);
	if (text != NULL)
		snprintf(path + length, PATH_BYTES - (size_t)length, "/%s",
			 text);
	return path;
}

uint64_t daemon_pack_files_room(const char *dir, bool may_use_reserve)
{
	struct statvfs disk;
	uint64_t reserve, left;

	if (statvfs(dir, &disk) < 0 || disk.f_blocks == 0)
		return INT64_MAX;
	reserve = (uint64_t)disk.f_blocks * disk.f_frsize / 32;
	reserve = MIN(MAX(reserve, RESERVE_LEAST), RESERVE_MOST);
	if (may_use_reserve)
		reserve = 0;
	left = (uint64_t)disk.f_bavail * disk.f_frsize;
	return left > reserve ? left - reserve : 0;
}

static int flush_dir(const char *path)
{
	int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	int err = fd < 0 || fsync(fd) < 0 ? -errno : 0;

	if (fd >= 0)
		close(fd);
	return err;
}

static int write_pieces(int fd, const struct daemon_pack_job *job)
{
	const struct petal_pack *pack = job->pack;
	uint32_t piece = job->yield_bytes != 0 ? job->yield_bytes : PIECE_BYTES;
	uint32_t ahead = job->yield_bytes != 0 ? 0 : PIECE_BYTES;

	for (uint32_t at = 0; at < pack->length;) {
		ssize_t count = write(fd, pack->bytes + at,
				      MIN(pack->length - at, piece));

		if (count <= 0)
			return count == 0 ? -ENOSPC : -errno;
		/* This waits for earlier pieces. Only the flush decides. */
		if (at > ahead)
			sync_file_range(fd, 0, at - ahead,
					SYNC_FILE_RANGE_WAIT_BEFORE);
		sync_file_range(fd, at, count, SYNC_FILE_RANGE_WRITE);
		at += (uint32_t)count;
	}
	return 0;
}

static int write_new(const char *path, const struct daemon_pack_job *job)
{
	int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	int err = fd < 0 ? -errno : write_pieces(fd, job);

	if (err == 0 && fdatasync(fd) < 0)
		err = -errno;
	if (fd >= 0)
		close(fd);
	return err;
}

/* A survey may remove the ring's folder at any time while it is empty. */
static int give_name(struct lane *lane, const char *from,
		     const struct daemon_pack_job *job)
{
	const struct daemon_pack_files *f = lane->files;
	char path[PATH_BYTES], text[PETAL_PACK_TEXT_BYTES];
	int err;

	petal_pack_text(job->name, text);
	for (unsigned n = 0;
	     rename(from, path_of(f, job->ring, text, path)) < 0; n++) {
		if (errno != ENOENT || n == 3 ||
		    (mkdir(path_of(f, job->ring, NULL, path), 0700) < 0 &&
		     errno != EEXIST))
			return -errno;
		lane->flushed_ring = 0;
	}
	err = flush_dir(path_of(f, job->ring, NULL, path));
	if (err == 0 && lane->flushed_ring != job->ring)
		err = flush_dir(path_of(f, 0, NULL, path));
	if (err == 0 && lane->flushed_ring == 0)
		err = flush_dir(f->dir);
	if (err == 0)
		lane->flushed_ring = job->ring;
	return err;
}

/* An older release would lose the messages of packs, so it has to refuse this directory. */
static int mark(struct daemon_pack_files *f)
{
	int err;

	pthread_mutex_lock(&f->mark_lock);
	err = f->is_marked ? 0 : petal_journal_bases_mark(*f->journal);
	f->is_marked = err == 0;
	pthread_mutex_unlock(&f->mark_lock);
	return err;
}

/* Returns the bytes that all lanes are writing then. */
static uint64_t count_writing(struct daemon_pack_files *f, int64_t more)
{
	uint64_t bytes;

	pthread_mutex_lock(&f->lock);
	bytes = f->writing_bytes += (uint64_t)more;
	pthread_mutex_unlock(&f->lock);
	return bytes;
}

static int write_pack(struct lane *lane, const struct daemon_pack_job *job)
{
	struct daemon_pack_files *f = lane->files;
	char path[PATH_BYTES], name[16];
	int err;

	snprintf(name, sizeof(name), "new.%d", (int)(lane - f->lanes));
	if (mkdir(path_of(f, 0, NULL, path), 0700) < 0 && errno != EEXIST)
		return -errno;
	err = write_new(path_of(f, 0, name, path), job);
	if (err == 0)
		err = give_name(lane, path, job);
	if (err < 0)
		unlink(path);
	return err == -EDQUOT ? -ENOSPC : err;
}

static int store(struct lane *lane, const struct daemon_pack_job *job)
{
	struct daemon_pack_files *f = lane->files;
	uint64_t bytes;
	int err;

	if (mark(f) < 0)
		return -EAGAIN;
	bytes = count_writing(f, job->pack->length);
	err = daemon_pack_files_room(f->dir, job->may_use_reserve) < bytes
		      ? -ENOSPC
		      : write_pack(lane, job);
	count_writing(f, -(int64_t)job->pack->length);
	return err;
}

static int read_part(int fd, struct daemon_pack_job *job)
{
	struct stat file;
	uint32_t length, at = 0;

	if (fstat(fd, &file) < 0)
		return -errno;
	length = (uint32_t)MIN(MAX(file.st_size - job->offset, 0), job->length);
	job->pack = petal_pack_open(job->offset, length);
	while (job->pack != NULL && at < length) {
		ssize_t count = pread(fd, job->pack->bytes + at, length - at,
				      (off_t)job->offset + at);

		if (count <= 0)
			return count == 0 ? -EIO : -errno;
		at += (uint32_t)count;
	}
	return job->pack == NULL ? -ENOMEM : 0;
}

static int copy_part(int fd, struct daemon_pack_job *job)
{
	off_t at = job->offset, end;
	struct stat file;

	if (fstat(fd, &file) < 0)
		return -errno;
	job->file_bytes = (uint64_t)file.st_size;
	job->fd = memfd_create("petal-pack", MFD_CLOEXEC);
	if (job->fd < 0)
		return -errno;
	end = MIN(file.st_size, at + job->length);
	while (at < end && sendfile(job->fd, fd, &at, (size_t)(end - at)) > 0)
		continue;
	if (at >= end)
		return 0;
	close(job->fd);
	return -EIO;
}

static int open_pack(const struct daemon_pack_files *f, uint64_t ring,
		     struct petal_pack_name name)
{
	char path[PATH_BYTES], text[PETAL_PACK_TEXT_BYTES];

	return open(path_of(f, ring, petal_pack_text(name, text), path),
		    O_RDONLY | O_CLOEXEC);
}

static int read_pack(const struct daemon_pack_files *f,
		     struct daemon_pack_job *job)
{
	int fd = open_pack(f, job->ring, job->name);
	int err = fd < 0                ? -errno
		  : job->is_for_program ? copy_part(fd, job)
					: read_part(fd, job);

	if (job->wants_fd)
		job->fd = fd;
	else if (fd >= 0)
		close(fd);
	return err;
}

/* Whether a file has the head and the length of its pack. The scrubber reads the rest. */
static bool is_complete(const struct daemon_pack_files *f, uint64_t ring,
			struct petal_pack_name name)
{
	struct daemon_pack_job job = { .length =
					       sizeof(struct petal_pack_head) };
	const struct petal_pack_head *head = NULL;
	int fd = open_pack(f, ring, name);
	bool is_whole;

	if (fd >= 0 && read_part(fd, &job) == 0)
		head = petal_pack_head(job.pack, name);
	is_whole = head != NULL && lseek(fd, 0, SEEK_END) == head->bytes;
	petal_pack_close(job.pack);
	if (fd >= 0)
		close(fd);
	return is_whole;
}

/* Enters a file into the survey, and says whether it has to stay. */
static bool keeps(const struct daemon_pack_files *f,
		  struct daemon_pack_job *job, struct petal_pack_name name)
{
	if (!petal_pack_survey_keeps(job->survey, name)) {
		bool is_pinned = job->pinned.row != 0 &&
				 !replica_pack_is_before(name, job->pinned);

		job->survey->files += is_pinned;
		return is_pinned;
	}
	if (job->checks && !is_complete(f, job->ring, name)) {
		petal_pack_survey_doubt(job->survey, name);
		job->has_torn = true;
	}
	return true;
}

static const struct dirent *next_file(DIR *dir)
{
	errno = 0;
	return readdir(dir);
}

static int survey(const struct daemon_pack_files *f,
		  struct daemon_pack_job *job)
{
	char path[PATH_BYTES];
	DIR *dir = opendir(path_of(f, job->ring, NULL, path));
	int err = dir == NULL && errno != ENOENT ? -errno : 0;
	const struct dirent *file;
	struct petal_pack_name name;
	unsigned deleted = 0;

	while (dir != NULL && (file = next_file(dir)) != NULL) {
		if (!petal_pack_parse(file->d_name, &name) ||
		    keeps(f, job, name))
			continue;
		if (deleted == DAEMON_PACK_DELETES)
			job->has_more = true;
		else if (unlinkat(dirfd(dir), file->d_name, 0) == 0)
			deleted++;
		else if (errno != ENOENT)
			job->survey->files++;
	}
	if (dir != NULL) {
		err = -errno;
		closedir(dir);
	}
	if (job->survey->files == 0 && job->survey->list.count == 0)
		rmdir(path);
	job->free_bytes = daemon_pack_files_room(f->dir, false);
	return err;
}

/* For a file system without hard links, or a file that has too many. */
static void copy_pack(struct lane *lane, const struct daemon_pack_job *of,
		      struct petal_pack_name name)
{
	struct daemon_pack_job job = { .ring = of->parent,
				       .name = name,
				       .length = PETAL_PACK_BYTES_MAX };

	if (read_pack(lane->files, &job) == 0) {
		job.ring = of->ring;
		store(lane, &job);
	}
	petal_pack_close(job.pack);
}

/* The survey counts what this leaves out as missing, and the node fetches it. */
static int link_packs(struct lane *lane, const struct daemon_pack_job *job)
{
	const struct daemon_pack_files *f = lane->files;
	char from[PATH_BYTES], to[PATH_BYTES], text[PETAL_PACK_TEXT_BYTES];
	struct petal_pack_name name = { 0 };
	int err;

	if (job->parent == 0 || job->survey->list.count == 0)
		return 0;
	if (mkdir(path_of(f, job->ring, NULL, to), 0700) < 0 && errno != EEXIST)
		return errno == ENOENT ? 0 : -errno;
	while (petal_pack_list_after(&job->survey->list, &name)) {
		petal_pack_text(name, text);
		if (link(path_of(f, job->parent, text, from),
			 path_of(f, job->ring, text, to)) < 0 &&
		    errno != EEXIST && errno != ENOENT)
			copy_pack(lane, job, name);
	}
	err = flush_dir(path_of(f, job->ring, NULL, to));
	return err < 0 ? err : flush_dir(path_of(f, 0, NULL, to));
}

static int list_rings(const struct daemon_pack_files *f,
		      struct daemon_pack_job *job)
{
	char path[PATH_BYTES], *end;
	DIR *dir = opendir(path_of(f, 0, NULL, path));
	const struct dirent *file;

	if (dir == NULL)
		return -errno;
	while (job->length < DAEMON_PACK_RINGS &&
	       (file = readdir(dir)) != NULL) {
		uint64_t ring = strtoull(file->d_name, &end, 10);

		if (ring != 0 && *end == '\0')
			job->rings[job->length++] = ring;
	}
	closedir(dir);
	return 0;
}

static int work(struct lane *lane, struct daemon_pack_job *job)
{
	const struct daemon_pack_files *f = lane->files;
	int err;

	if (job->op == DAEMON_PACK_STORE)
		return store(lane, job);
	if (job->op == DAEMON_PACK_READ)
		return read_pack(f, job);
	if (job->op == DAEMON_PACK_LIST)
		return list_rings(f, job);
	err = link_packs(lane, job);
	return err < 0 ? err : survey(f, job);
}

static void append(struct daemon_pack_job **list, struct daemon_pack_job *job)
{
	while (*list != NULL)
		list = &(*list)->queued;
	job->queued = NULL;
	*list = job;
}

/* Tells the loop if the disk's room has changed by a sixteenth. Returns the room that it knows. */
static uint64_t watch_room(struct daemon_pack_files *f, uint64_t known)
{
	uint64_t room;

	pthread_mutex_unlock(&f->lock);
	room = daemon_pack_files_room(f->dir, false);
	pthread_mutex_lock(&f->lock);
	if (MAX(room, known) - MIN(room, known) <= known / 16)
		return known;
	f->has_new_room = true;
	eventfd_write(f->event_fd, 1);
	return room;
}

static void *thread_main(void *arg)
{
	struct lane *lane = arg;
	struct daemon_pack_files *f = lane->files;
	const bool surveys = lane == &f->lanes[DAEMON_PACK_SURVEY];
	struct timespec next_look = { 0 };
	uint64_t room = 0;

	pthread_mutex_lock(&f->lock);
	while (!f->is_closing) {
		struct daemon_pack_job *job = lane->jobs;

		if (job == NULL) {
			if (!surveys) {
				pthread_cond_wait(&lane->work, &f->lock);
			} else if (pthread_cond_timedwait(&lane->work, &f->lock,
							  &next_look) != 0) {
				room = watch_room(f, room);
				next_look = petal_clock_timespec(
					petal_clock_now_ns() + ROOM_LOOK_NS);
			}
			continue;
		}
		lane->jobs = job->queued;
		pthread_mutex_unlock(&f->lock);
		job->err = work(lane, job);
		pthread_mutex_lock(&f->lock);
		append(&f->finished, job);
		eventfd_write(f->event_fd, 1);
	}
	pthread_mutex_unlock(&f->lock);
	return NULL;
}

static bool begin_thread(struct lane *lane)
{
	sigset_t all, before;

	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	lane->has_thread =
		pthread_create(&lane->thread, NULL, thread_main, lane) == 0;
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	if (lane->has_thread)
		pthread_setname_np(lane->thread, "petal-packs");
	return lane->has_thread;
}

static struct lane *find_lane(struct daemon_pack_files *f,
			      const struct daemon_pack_job *job)
{
	if (job->op == DAEMON_PACK_STORE && job->is_fill)
		return &f->lanes[KIND_LANES + f->fills++ % (LANES - KIND_LANES)];
	return &f->lanes[MIN((unsigned)job->op, KIND_LANES - 1)];
}

void daemon_pack_files_begin(struct replica *node, struct daemon_pack_job *job)
{
	struct daemon_pack_files *f = daemon_of(node)->pack_files;
	struct lane *lane = find_lane(f, job);
	/* The list is made once, at the start. So a node without packs has no thread. */
	bool is_queued = job->op != DAEMON_PACK_LIST &&
			 (lane->has_thread || begin_thread(lane));

	if (!is_queued)
		job->err = job->op == DAEMON_PACK_LIST ? work(lane, job)
						       : -EAGAIN;
	pthread_mutex_lock(&f->lock);
	append(is_queued ? &lane->jobs : &f->finished, job);
	pthread_mutex_unlock(&f->lock);
	if (is_queued)
		pthread_cond_signal(&lane->work);
	else
		eventfd_write(f->event_fd, 1);
}

struct daemon_pack_job *daemon_pack_files_poll(struct replica *node)
{
	struct daemon_pack_files *f = daemon_of(node)->pack_files;
	struct daemon_pack_job *job;

	pthread_mutex_lock(&f->lock);
	job = f->finished;
	if (job != NULL)
		f->finished = job->queued;
	pthread_mutex_unlock(&f->lock);
	return job;
}

void daemon_pack_files_rang(struct daemon *d)
{
	struct daemon_pack_files *f = d->pack_files;

	daemon_drain_fd(f->event_fd);
	pthread_mutex_lock(&f->lock);
	if (f->has_new_room)
		replica_packs_room_changed(&d->node);
	f->has_new_room = false;
	pthread_mutex_unlock(&f->lock);
}

int daemon_pack_files_open(struct daemon *d)
{
	struct daemon_pack_files *f = calloc(1, sizeof(*f));
	pthread_condattr_t monotonic;
	char path[PATH_BYTES];

	if (f == NULL)
		return -ENOMEM;
	f->dir = d->node.config.dir;
	f->journal = &d->node.journal;
	pthread_mutex_init(&f->lock, NULL);
	pthread_mutex_init(&f->mark_lock, NULL);
	pthread_condattr_init(&monotonic);
	pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
	for (unsigned i = 0; i < LANES; i++) {
		f->lanes[i].files = f;
		pthread_cond_init(&f->lanes[i].work, &monotonic);
	}
	pthread_condattr_destroy(&monotonic);
	d->pack_files = f;
	/* This start may have written the journal anew. */
	if (access(path_of(f, 0, NULL, path), F_OK) == 0)
		mark(f);
	f->event_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	return f->event_fd < 0
		       ? -errno
		       : daemon_watch(d, f->event_fd, DAEMON_TAG_PACKS, 0);
}

void daemon_pack_files_close(struct daemon *d)
{
	struct daemon_pack_files *f = d->pack_files;

	if (f == NULL)
		return;
	pthread_mutex_lock(&f->lock);
	f->is_closing = true;
	pthread_mutex_unlock(&f->lock);
	for (unsigned i = 0; i < LANES; i++) {
		pthread_cond_signal(&f->lanes[i].work);
		if (f->lanes[i].has_thread)
			pthread_join(f->lanes[i].thread, NULL);
		pthread_cond_destroy(&f->lanes[i].work);
	}
	pthread_mutex_destroy(&f->lock);
	pthread_mutex_destroy(&f->mark_lock);
	if (f->event_fd >= 0)
		close(f->event_fd);
	free(f);
	d->pack_files = NULL;
}
