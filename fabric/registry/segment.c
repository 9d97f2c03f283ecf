/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A file of C-Raft has a version of 8 bytes, and then batches. Numbers are little-endian:
 *
 *    batch   checksums, 8 | count, 8 | a head for each entry | the data of each entry
 *    head    term, 8 | type, 1 | unused, 3 | length of the data, 4
 *
 * The first checksum covers the count and the heads, and the second one the data.
 */
#include "fabric/registry/segment.h"

#include <assert.h>
#include <dirent.h>
#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "shm/error.h"

#define FORMAT 1u
#define WORD_BYTES 8u
#define HEAD_BYTES 16u
#define TERM_AND_TYPE_BYTES 9u
#define LENGTH_AT 12u
#define SECTOR_BYTES 512u
#define CRC_POLYNOMIAL 0x04c11db7u
#define FILE_BYTES_MAX (64 << 20)
#define COPY_MAGIC UINT64_C(0x7365746f76746570) /* "petvotes" */
#define COPY_VERSION 1u
#define CONFIRMED_MAGIC UINT64_C(0x6d7269666e6f6370) /* "pconfirm" */

/* A file in memory, and the place of its next entry. */
struct reader {
	uint8_t *bytes;
	size_t size;
	size_t head_at;
	size_t data_at; /* after the last entry of a batch: the next batch */
	uint64_t left;  /* entries of this batch */
};

struct entry {
	const uint8_t *head;
	const uint8_t *data;
	uint32_t length;
};

static uint64_t word_at(const struct reader *reader, size_t at)
{
	uint64_t word;

	memcpy(&word, reader->bytes + at, sizeof(word));
	return le64toh(word);
}

/* The caller frees the bytes, also after a failure. */
static bool reader_open(struct reader *reader, int log_fd, const char *name)
{
	int fd = openat(log_fd, name, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
	struct stat file;
	bool is_read = false;

	if (fd < 0)
		return false;
	if (fstat(fd, &file) == 0 && file.st_size >= WORD_BYTES &&
	    file.st_size <= FILE_BYTES_MAX) {
		reader->size = (size_t)file.st_size;
		reader->bytes = malloc(reader->size);
		is_read = reader->bytes != NULL &&
			  read(fd, reader->bytes, reader->size) == file.st_size;
	}
	close(fd);
	reader->data_at = WORD_BYTES;
	return is_read && word_at(reader, 0) == FORMAT;
}

static bool begin_batch(struct reader *reader)
{
	if (reader->size - reader->data_at < 2 * WORD_BYTES)
		return false;
	reader->left = word_at(reader, reader->data_at + WORD_BYTES);
	reader->head_at = reader->data_at + 2 * WORD_BYTES;
	if (reader->left == 0 ||
	    reader->left > (reader->size - reader->head_at) / HEAD_BYTES)
		return false;
	reader->data_at = reader->head_at + reader->left * HEAD_BYTES;
	return true;
}

static bool read_entry(struct reader *reader, struct entry *ret_entry)
{
	uint32_t length;

	if (reader->left == 0 && !begin_batch(reader))
		return false;
	memcpy(&length, reader->bytes + reader->head_at + LENGTH_AT,
	       sizeof(length));
	length = le32toh(length);
	if (length > reader->size - reader->data_at)
		return false;
	*ret_entry = (struct entry){
		.head = reader->bytes + reader->head_at,
		.data = reader->bytes + reader->data_at,
		.length = length,
	};
	reader->left--;
	reader->head_at += HEAD_BYTES;
	reader->data_at += length;
	return true;
}

static bool have_same_entry(struct reader *one, struct reader *other)
{
	struct entry a, b;

	return read_entry(one, &a) && read_entry(other, &b) &&
	       memcmp(a.head, b.head, TERM_AND_TYPE_BYTES) == 0 &&
	       a.length == b.length && memcmp(a.data, b.data, a.length) == 0;
}

/* Whether two files begin with the same @count entries. */
static bool begin_alike(int log_fd, const char *one, const char *other,
			uint64_t count)
{
	struct reader a = { 0 }, b = { 0 };
	bool alike = reader_open(&a, log_fd, one) &&
		     reader_open(&b, log_fd, other);

	for (; alike && count > 0; count--)
		alike = have_same_entry(&a, &b);
	free(a.bytes);
	free(b.bytes);
	return alike;
}

/* Open files. */

/* C-Raft's checksum. */
static uint32_t crc_of(const uint8_t *bytes, size_t length)
{
	uint32_t crc = 0;

	for (size_t i = 0; i < length; i++) {
		crc ^= (uint32_t)bytes[i] << 24;
		for (unsigned bit = 0; bit < 8; bit++)
			crc = crc << 1 ^ (crc >> 31 ? CRC_POLYNOMIAL : 0);
	}
	return crc;
}

/*
 * Whether the batch at @at has the right checksums.
 *
 * @ret_end: the end of the batch, or of its first part that is wrong
 */
static bool is_whole(struct reader reader, size_t at, size_t *ret_end)
{
	uint64_t sums = word_at(&reader, at);
	struct entry entry;
	size_t data_at;

	reader.data_at = at;
	*ret_end = at + 2 * WORD_BYTES;
	if (!begin_batch(&reader))
		return false;
	*ret_end = data_at = reader.data_at;
	if (crc_of(reader.bytes + at + WORD_BYTES, data_at - at - WORD_BYTES) !=
	    (uint32_t)sums)
		return false;
	while (reader.left > 0) {
		if (!read_entry(&reader, &entry))
			return false;
	}
	*ret_end = reader.data_at;
	return crc_of(reader.bytes + data_at, reader.data_at - data_at) ==
	       sums >> 32;
}

/* Whether a sector of a batch still has the zeros with which the file was made. */
static bool lacks_sector(const struct reader *reader, size_t at, size_t end)
{
	static const uint8_t zeros[SECTOR_BYTES];

	while (at < end && at < reader->size) {
		size_t length = SECTOR_BYTES - at % SECTOR_BYTES;

		if (length > reader->size - at ||
		    memcmp(reader->bytes + at, zeros, length) == 0)
			return true;
		at += length;
	}
	return at < end;
}

/*
 * Whether anything else than an unfinished write follows the whole batches.
 *
 * @last: the index before the file's first entry; moves on to its last whole one
 */
static bool is_damaged(const struct reader *reader, uint64_t confirmed,
		       uint64_t *last)
{
	size_t at = WORD_BYTES, end;

	for (;; at = end) {
		if (reader->size - at < 2 * WORD_BYTES)
			return false;
		if (!is_whole(*reader, at, &end))
			break;
		*last += word_at(reader, at + WORD_BYTES);
	}
	if (!lacks_sector(reader, at, end))
		return true;
	for (at += WORD_BYTES;
	     *last < confirmed && at + 2 * WORD_BYTES <= reader->size;
	     at += WORD_BYTES) {
		if (is_whole(*reader, at, &end))
			return true;
	}
	return false;
}

static int is_open(const struct dirent *entry)
{
	return strncmp(entry->d_name, "open-", strlen("open-")) == 0;
}

/* The term and the vote. */

/* C-Raft writes this to the files metadata1 and metadata2 in turns. */
struct vote {
	uint64_t format;
	uint64_t serial;
	uint64_t term;
	uint64_t node; /* 0: no vote in this term */
};

struct vote_copy {
	uint64_t magic;
	uint32_t version;
	uint32_t crc;
	struct vote vote;
};

static_assert(offsetof(struct vote_copy, version) == 8 &&
		      offsetof(struct vote_copy, vote) == 16 &&
		      sizeof(struct vote_copy) == 48,
	      "layout");

/* Bytes that the file lacks stay as they are. */
static int read_small(int log_fd, const char *name, void *bytes, size_t length)
{
	int fd = openat(log_fd, name, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
	int err;

	if (fd < 0)
		return errno == ENOENT ? 0 : -errno;
	/* After a failed flush, the page cache may have bytes that the disk lacks. */
	posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
	err = read(fd, bytes, length) < 0 ? -PETAL_EDISK : 0;
	close(fd);
	return err;
}

/* Reads the one of the two files that C-Raft would use. */
static int read_vote(int log_fd, struct vote *ret_vote)
{
	struct vote a = { 0 }, b = { 0 };
	int err = read_small(log_fd, "metadata1", &a, sizeof(a));

	if (err == 0)
		err = read_small(log_fd, "metadata2", &b, sizeof(b));
	if (err < 0)
		return err;
	if (a.serial == 0 && b.serial == 0)
		return -PETAL_EDATALOSS;
	*ret_vote = le64toh(a.serial) > le64toh(b.serial) ? a : b;
	return 0;
}

static struct vote_copy copy_of(const struct vote *vote)
{
	return (struct vote_copy){
		.magic = htole64(COPY_MAGIC),
		.version = htole32(COPY_VERSION),
		.crc = htole32(crc_of((const uint8_t *)vote, sizeof(*vote))),
		.vote = *vote,
	};
}

/* Whether Raft can get from @before to @now. */
static bool follows(const struct vote *now, const struct vote *before)
{
	if (le64toh(now->serial) <= le64toh(before->serial))
		return memcmp(now, before, sizeof(*now)) == 0;
	if (now->term != before->term)
		return le64toh(now->term) > le64toh(before->term);
	return before->node == 0 || now->node == before->node;
}

static int check_vote(int log_fd)
{
	struct vote_copy copy = { 0 }, intact;
	struct vote vote = { 0 };
	int err;

	(void)read_small(log_fd, REGISTRY_VOTE_FILE, &copy, sizeof(copy));
	intact = copy_of(&copy.vote);
	err = read_vote(log_fd, &vote);
	if (err < 0 || memcmp(&copy, &intact, sizeof(copy)) != 0)
		return err;
	return follows(&vote, &copy.vote) ? 0 : -PETAL_ECORRUPT;
}

static int write_copy(int log_fd, const struct vote *vote)
{
	struct vote_copy copy = copy_of(vote);
	int fd = openat(log_fd, REGISTRY_VOTE_FILE,
			O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
	int err;

	if (fd < 0)
		return -errno;
	err = write(fd, &copy, sizeof(copy)) == sizeof(copy) ? 0 : -PETAL_EDISK;
	close(fd);
	return err;
}

int registry_segments_copy_vote(int dir_fd, const char *name)
{
	int log_fd = openat(dir_fd, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	struct vote vote = { 0 };
	int err;

	if (log_fd < 0)
		return -errno;
	err = read_vote(log_fd, &vote);
	if (err == 0)
		err = write_copy(log_fd, &vote);
	close(log_fd);
	return err;
}

/* C-Raft refuses this file with zeros, which a power cut leaves while it is created. */
static void mend_vote(int log_fd)
{
	static const struct vote zeros;
	struct vote first = { 0 }, second = { .serial = 1 };

	if (read_small(log_fd, "metadata1", &first, sizeof(first)) == 0 &&
	    read_small(log_fd, "metadata2", &second, sizeof(second)) == 0 &&
	    le64toh(first.serial) == 1 &&
	    memcmp(&second, &zeros, sizeof(zeros)) == 0)
		unlinkat(log_fd, "metadata2", 0);
}

/* The file "confirmed". */

struct confirmed_file {
	uint64_t magic;
	uint32_t version;
	uint32_t crc;
	struct registry_confirmed says;
};

static_assert(sizeof(struct confirmed_file) == 40, "layout");

static struct confirmed_file file_of(const struct registry_confirmed *says)
{
	struct confirmed_file file = {
		.magic = htole64(CONFIRMED_MAGIC),
		.version = htole32(COPY_VERSION),
		.says = { htole64(says->index), htole64(says->cut_end),
			  htole64(says->snapshot) },
	};

	file.crc = htole32(crc_of((const uint8_t *)&file.says, sizeof(*says)));
	return file;
}

/* Without an intact file, any entry may have been confirmed. */
static struct registry_confirmed read_confirmed(int log_fd)
{
	struct confirmed_file file = { 0 }, intact;
	struct registry_confirmed says;

	(void)read_small(log_fd, REGISTRY_CONFIRMED_FILE, &file, sizeof(file));
	says = (struct registry_confirmed){ le64toh(file.says.index),
					    le64toh(file.says.cut_end),
					    le64toh(file.says.snapshot) };
	intact = file_of(&says);
	return memcmp(&file, &intact, sizeof(file)) == 0
		       ? says
		       : (struct registry_confirmed){ .index = UINT64_MAX };
}

int registry_segments_confirm(int dir_fd, const char *name,
			      const struct registry_confirmed *confirmed,
			      bool flushes)
{
	struct confirmed_file file = file_of(confirmed);
	char path[NAME_MAX + sizeof("/" REGISTRY_CONFIRMED_FILE)];
	int fd, err = 0;

	snprintf(path, sizeof(path), "%s/" REGISTRY_CONFIRMED_FILE, name);
	fd = openat(dir_fd, path, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW,
		    0600);
	if (fd < 0)
		return -errno;
	/* C-Raft flushes the directory before it writes an entry. */
	if (write(fd, &file, sizeof(file)) < 0 || (flushes && fsync(fd) < 0))
		err = -errno;
	close(fd);
	return err;
}

/* Closed files. */

struct range {
	uint64_t first;
	uint64_t last;
};

static bool read_range(const char *name, struct range *ret_range)
{
	int length = 0;

	return sscanf(name, "%16" SCNu64 "-%16" SCNu64 "%n", &ret_range->first,
		      &ret_range->last, &length) == 2 &&
	       name[length] == '\0';
}

static int is_range(const struct dirent *entry)
{
	struct range range;

	return read_range(entry->d_name, &range);
}

/*
 * Finds the copy among sorted names. C-Raft makes one truncation at a time, so there is at most
 * one copy. Returns its place; @count: there is none; or an error.
 */
static int find_copy(int log_fd, struct dirent **names, int count)
{
	struct range before = { 0 }, range = { 0 };
	int copy = count;

	for (int i = 0; i < count; i++, before = range) {
		if (!read_range(names[i]->d_name, &range) ||
		    range.first > before.last)
			continue;
		if (i == 0 || copy != count || range.first != before.first ||
		    !begin_alike(log_fd, names[i - 1]->d_name, names[i]->d_name,
				 before.last - before.first + 1))
			return -PETAL_ECORRUPT;
		copy = i - 1;
	}
	return copy;
}

/* The last entry of a snapshot or a log. */
struct last_entry {
	uint64_t term; /* 0: unknown */
	uint64_t index;
};

/* Whether @name is a snapshot that has both of its files. */
static bool read_snapshot(int log_fd, const char *name,
			  struct last_entry *ret_last)
{
	char meta[NAME_MAX + sizeof(".meta")];
	struct stat file;
	int length = 0;

	snprintf(meta, sizeof(meta), "%s.meta", name);
	return sscanf(name, "snapshot-%" SCNu64 "-%" SCNu64 "-%*[0-9]%n",
		      &ret_last->term, &ret_last->index, &length) == 2 &&
	       name[length] == '\0' && faccessat(log_fd, meta, F_OK, 0) == 0 &&
	       fstatat(log_fd, name, &file, 0) == 0 && file.st_size > 0;
}

/* A damaged file has no term. */
static struct last_entry read_closed(int log_fd, const char *name)
{
	struct reader reader = { 0 };
	struct range range = { 0 };
	bool is_read = reader_open(&reader, log_fd, name);
	uint64_t term = 0;
	size_t at = WORD_BYTES, end;

	read_range(name, &range);
	while (is_read && reader.size - at >= 2 * WORD_BYTES &&
	       is_whole(reader, at, &end)) {
		uint64_t count = word_at(&reader, at + WORD_BYTES);

		term = word_at(&reader,
			       at + 2 * WORD_BYTES + (count - 1) * HEAD_BYTES);
		at = end;
	}
	free(reader.bytes);
	return (struct last_entry){ at == reader.size ? term : 0, range.last };
}

/* Whether no entry of the log after the snapshot's end can be committed. */
static bool replaces(const struct last_entry *snapshot,
		     const struct last_entry *log)
{
	if (log->index < snapshot->index)
		return true;
	return log->term != 0 &&
	       (log->index == snapshot->index ? log->term != snapshot->term
					      : log->term < snapshot->term);
}

/* Whether an open file may have an entry. */
static bool is_used(int log_fd, const char *name)
{
	struct reader reader = { 0 };
	size_t end;
	bool used;

	/* A file without a batch has no version yet. */
	if (reader_open(&reader, log_fd, name))
		used = reader.size >= 3 * WORD_BYTES &&
		       is_whole(reader, WORD_BYTES, &end);
	else
		used = reader.bytes != NULL && word_at(&reader, 0) != 0;
	free(reader.bytes);
	return used;
}

/* Whether a snapshot replaces the log, whose last closed file is @last. */
static bool is_overtaken(int log_fd, const char *last,
			 const struct registry_confirmed *confirmed)
{
	struct dirent **names = NULL;
	int count = scandirat(log_fd, ".", &names, NULL, NULL);
	bool is_behind = false, goes_on = false;
	struct last_entry log = read_closed(log_fd, last), snapshot;

	for (int i = 0; i < count; i++)
		if (read_snapshot(log_fd, names[i]->d_name, &snapshot) &&
		    (replaces(&snapshot, &log) ||
		     (snapshot.index == confirmed->snapshot &&
		      log.index == confirmed->cut_end)))
			is_behind = true;
	for (int i = 0; i < count; i++) {
		if (is_behind && is_open(names[i]) &&
		    is_used(log_fd, names[i]->d_name))
			goes_on = true;
		free(names[i]);
	}
	free(names);
	return is_behind && !goes_on;
}

static int remove_files(int log_fd, struct dirent **names, int count)
{
	for (int i = 0; i < count; i++)
		if (unlinkat(log_fd, names[i]->d_name, 0) < 0)
			return -errno;
	return fsync(log_fd) < 0 ? -PETAL_EDISK : 0;
}

/* Returns the place of the first file behind the gap of an announced cut, or @count. */
static int find_gap(struct dirent **names, int count,
		    const struct registry_confirmed *confirmed)
{
	uint64_t last = confirmed->index;
	struct range range = { 0 };

	for (int i = 0; i < count && confirmed->cut_end != 0; i++) {
		read_range(names[i]->d_name, &range);
		if (range.first > last + 1 && confirmed->snapshot == 0)
			return i;
		if (range.last > last)
			last = range.last;
	}
	return count;
}

static int mend_closed(int log_fd, struct dirent **names, int count)
{
	struct registry_confirmed confirmed = read_confirmed(log_fd);
	int copy = find_copy(log_fd, names, count);
	int gap = find_gap(names, count, &confirmed);
	int err = 0;

	if (copy < 0)
		return copy;
	if (count > 0 &&
	    is_overtaken(log_fd, names[count - 1]->d_name, &confirmed))
		return remove_files(log_fd, names, count);
	if (gap < count)
		err = remove_files(log_fd, names + gap, count - gap);
	return err < 0 || copy >= gap ? err
				      : remove_files(log_fd, names + copy, 1);
}

/* The whole log. */

/* The index of the last entry in closed files and snapshots. */
static uint64_t find_closed_end(int log_fd, struct dirent **names, int count)
{
	struct last_entry snapshot;
	struct range range;
	uint64_t last = 0;

	for (int i = 0; i < count; i++) {
		if (read_range(names[i]->d_name, &range) && range.last > last)
			last = range.last;
		if (read_snapshot(log_fd, names[i]->d_name, &snapshot) &&
		    snapshot.index > last)
			last = snapshot.index;
	}
	return last;
}

/* Whether a file has bytes, but not the sector with its version. */
static bool lacks_version(const struct reader *reader)
{
	return reader->bytes != NULL && reader->size > SECTOR_BYTES &&
	       lacks_sector(reader, 0, 1) &&
	       memcmp(reader->bytes, reader->bytes + 1, reader->size - 1) != 0;
}

/* @mends: removes a file whose first write is unfinished, because C-Raft would refuse it */
static int check_open(int log_fd, bool mends)
{
	struct dirent **names = NULL, **torn = NULL;
	int count = scandirat(log_fd, ".", &names, NULL, versionsort);
	int err = count < 0 ? -errno : 0;
	uint64_t confirmed = read_confirmed(log_fd).index;
	uint64_t last = find_closed_end(log_fd, names, count);

	for (int i = 0; i < count && err == 0; i++) {
		struct reader reader = { 0 };

		if (!is_open(names[i]))
			continue;
		if (reader_open(&reader, log_fd, names[i]->d_name)) {
			torn = NULL;
			if (is_damaged(&reader, confirmed, &last))
				err = -PETAL_ECORRUPT;
		} else if (last >= confirmed && lacks_version(&reader)) {
			torn = names + i;
		}
		free(reader.bytes);
	}
	if (err == 0 && mends && torn != NULL)
		err = remove_files(log_fd, torn, 1);
	for (int i = 0; i < count; i++)
		free(names[i]);
	free(names);
	return err;
}

int registry_segments_check(int dir_fd, const char *name)
{
	int log_fd = openat(dir_fd, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	int err;

	if (log_fd < 0)
		return -errno;
	err = check_vote(log_fd);
	if (err == 0)
		err = check_open(log_fd, false);
	close(log_fd);
	return err;
}

static int check_cut(int log_fd, struct dirent **names, int count,
		     uint64_t first)
{
	struct range range;
	unsigned used = 0;
	bool is_cut = true;

	for (int i = 0; i < count; i++) {
		if (read_range(names[i]->d_name, &range) && range.last >= first)
			is_cut = false;
		used += is_open(names[i]) && is_used(log_fd, names[i]->d_name);
	}
	if (is_cut && used <= 1)
		return 0;
	/* A file that C-Raft failed to close has confirmed entries. */
	if (find_closed_end(log_fd, names, count) + 1 < first)
		return -PETAL_EDISK;
	for (int i = 0; i < count; i++)
		if (is_open(names[i]))
			(void)remove_files(log_fd, names + i, 1);
	return -PETAL_EDISK;
}

int registry_segments_check_cut(int dir_fd, const char *name, uint64_t first)
{
	int log_fd = openat(dir_fd, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	struct dirent **names = NULL;
	int count, err;

	if (log_fd < 0)
		return -errno;
	count = scandirat(log_fd, ".", &names, NULL, NULL);
	err = count < 0 ? -errno : check_cut(log_fd, names, count, first);
	for (int i = 0; i < count; i++)
		free(names[i]);
	free(names);
	close(log_fd);
	return err;
}

uint64_t registry_segments_open_bytes(int dir_fd, const char *name)
{
	int log_fd = openat(dir_fd, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	struct dirent **names = NULL;
	uint64_t bytes = 0;
	struct stat file;
	int count;

	if (log_fd < 0)
		return 0;
	count = scandirat(log_fd, ".", &names, is_open, NULL);
	for (int i = 0; i < count; i++) {
		if (fstatat(log_fd, names[i]->d_name, &file, 0) == 0)
			bytes += (uint64_t)file.st_blocks * 512;
		free(names[i]);
	}
	free(names);
	close(log_fd);
	return bytes;
}

int registry_segments_mend(int dir_fd, const char *name)
{
	int log_fd = openat(dir_fd, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	struct dirent **names = NULL;
	int count, err;

	if (log_fd < 0)
		return -errno;
	count = scandirat(log_fd, ".", &names, is_range, alphasort);
	err = count < 0 ? -errno : mend_closed(log_fd, names, count);
	if (err == 0)
		err = check_open(log_fd, true);
	mend_vote(log_fd);
	for (int i = 0; i < count; i++)
		free(names[i]);
	free(names);
	close(log_fd);
	return err;
}
