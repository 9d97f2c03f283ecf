/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/backup/chain.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fabric/client/local/cut.h"

#define DIGITS 12
#define SUFFIX ".petal"
#define COPIES_MAX 10u  /* of a pack, each with one digit */
#define SKIPS_MAX 1000u /* bad files in a row, in a search for a good one */
#define SKEW_MS 60000u  /* a point that is further ahead had a wrong clock */

static const char *name_file(const struct backup_chain *chain, uint64_t number,
			     char path[PATH_MAX])
{
	snprintf(path, PATH_MAX, "%s/%0*" PRIu64 SUFFIX, chain->path, DIGITS,
		 number);
	return path;
}

void backup_chain_name_file(const struct backup_chain *chain, uint64_t number,
			    char path[PATH_MAX])
{
	name_file(chain, backup_index_file(chain->index, number), path);
}

/* Puts the path of a file before the part of a sentence in @why. */
static int blame_path(const char *path, char *why)
{
	char part[BACKUP_WHY_BYTES];

	strcpy(part, why);
	backup_fail(why, "'%s' %s", path, part);
	return -1;
}

static int blame(const struct backup_chain *chain, uint64_t number, char *why)
{
	char path[PATH_MAX];

	backup_chain_name_file(chain, number, path);
	return blame_path(path, why);
}

json_t *backup_chain_names(const char *folder, char why[BACKUP_WHY_BYTES])
{
	struct dirent **entries;
	int count = scandir(folder, &entries, NULL, alphasort);
	json_t *names;

	if (count < 0) {
		backup_fail(why, "cannot read the folder '%s': %s", folder,
			    strerror(errno));
		return NULL;
	}
	names = json_array();
	for (int i = 0; i < count; i++) {
		char *name = entries[i]->d_name;
		bool is_folder = entries[i]->d_type != DT_REG;

		/* Some file systems refuse a colon. */
		if (strncmp(name, "sqs.", strlen("sqs.")) == 0)
			name[strlen("sqs")] = ':';
		if (is_folder && backup_is_name(name))
			json_array_append_new(names, json_string(name));
		free(entries[i]);
	}
	free((void *)entries);
	return names;
}

int backup_chain_scan(struct backup_chain *chain,
		      const struct backup_keys *keys, const char *folder,
		      const char *name, char why[BACKUP_WHY_BYTES])
{
	struct backup_index *index = calloc(1, sizeof(*index));
	const struct dirent *entry;
	char path[PATH_MAX], ring[PETAL_QUEUE_NAME_BYTES];
	unsigned first = petal_lanes_ring(name, ring);
	DIR *dir;
	int err;

	*chain = (struct backup_chain){ .keys = keys,
					.folder = folder,
					.index = index };
	if (index == NULL)
		return backup_fail(why, "there is no memory");
	snprintf(chain->name, sizeof(chain->name), "%s", name);
	if (first != 0)
		snprintf(path, sizeof(path), "%s/shard-%u", ring, first);
	if (snprintf(chain->path, sizeof(chain->path), "%s/%s", folder,
		     first != 0 ? path : name) >= (int)sizeof(chain->path))
		return backup_fail(why, "the path of the folder is too long");
	if (strchr(name, ':') != NULL)
		*strrchr(chain->path, ':') = '.';
	dir = opendir(chain->path);
	if (dir == NULL && errno == ENOENT)
		return 0;
	while (dir != NULL && (errno = 0, entry = readdir(dir)) != NULL) {
		uint64_t number;

		if (strspn(entry->d_name, "0123456789") != DIGITS ||
		    strcmp(entry->d_name + DIGITS, SUFFIX) != 0)
			continue;
		number = strtoull(entry->d_name, NULL, 10);
		if (number != 0 && !backup_index_add(index, number))
			break;
	}
	err = errno;
	if (dir != NULL)
		closedir(dir);
	if (err != 0)
		return backup_fail(why, "cannot read the folder '%s': %s",
				   chain->path, strerror(err));
	backup_index_sort(index);
	if (index->count > 0) {
		uint64_t last = index->files[index->count - 1];

		backup_index_read(index, last, name_file(chain, last, path));
		chain->first = index->files[0];
		chain->last = last + index->entry_count - 1;
	}
	return 0;
}

int backup_chain_scan_shard(struct backup_chain *chain,
			    const struct backup_chain *ring, unsigned first,
			    char why[BACKUP_WHY_BYTES])
{
	char name[PETAL_QUEUE_NAME_BYTES];

	petal_lanes_name(ring->name, first, name);
	return backup_chain_scan(chain, ring->keys, ring->folder, name, why);
}

void backup_chain_fini(struct backup_chain *chain)
{
	if (chain->index != NULL)
		free(chain->index->files);
	free(chain->index);
	chain->index = NULL;
}

static int read_all(int fd, void *to, size_t length, char *why)
{
	for (size_t done = 0; done < length;) {
		ssize_t got = read(fd, (uint8_t *)to + done, length - done);

		if (got <= 0)
			return backup_fail(why, "cannot be read: %s",
					   got == 0 ? "it has become shorter"
						    : strerror(errno));
		done += (size_t)got;
	}
	return 0;
}

/* Whether the bytes from @at on may be further entries, the last of which may be torn. */
static bool may_follow(int fd, uint64_t at, uint64_t size)
{
	char magic[sizeof(BACKUP_MAGIC) - 1];
	size_t length = MIN(size - at, sizeof(magic));

	return size <= BACKUP_FILE_BYTES &&
	       (size - at >= sizeof(struct backup_head) ||
		(pread(fd, magic, length, (off_t)at) == (ssize_t)length &&
		 memcmp(magic, BACKUP_MAGIC, length) == 0));
}

static int read_entry(const struct backup_chain *chain, int fd, uint32_t offset,
		      uint64_t number, struct backup_head *head,
		      uint8_t **ret_body, char *why)
{
	uint64_t end = offset + sizeof(*head), size;
	struct stat about;
	uint8_t *body;

	if (fstat(fd, &about) < 0 || !S_ISREG(about.st_mode) ||
	    lseek(fd, offset, SEEK_SET) < 0)
		return backup_fail(why, "is no regular file");
	size = (uint64_t)about.st_size;
	if (size < end)
		return backup_fail(why,
				   "is truncated: it has %" PRIu64
				   " bytes, expected more than %" PRIu64,
				   size, end);
	if (read_all(fd, head, sizeof(*head), why) < 0 ||
	    backup_head_check(chain->keys, head, chain->name, number, why) < 0)
		return -1;
	end += head->body_bytes;
	if (size < end ||
	    (size > end && (number == 0 || !may_follow(fd, end, size))))
		return backup_fail(why,
				   "is %s: it has %" PRIu64
				   " bytes, expected %" PRIu64,
				   size < end ? "truncated" : "too long", size,
				   end);
	if (ret_body == NULL)
		return 0;
	body = malloc(head->body_bytes);
	if (body == NULL)
		return backup_fail(why, "does not fit into memory");
	if (read_all(fd, body, head->body_bytes, why) < 0 ||
	    backup_body_check(head, body, why) < 0) {
		free(body);
		return -1;
	}
	*ret_body = body;
	return 0;
}

static int read_at(const struct backup_chain *chain, const char *path,
		   uint32_t offset, uint64_t number,
		   struct backup_head *ret_head, uint8_t **ret_body, char *why)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK), err = -1;

	if (fd >= 0) {
		if (chain->is_uncached)
			posix_fadvise(fd, offset - offset % getpagesize(), 0,
				      POSIX_FADV_DONTNEED);
		err = read_entry(chain, fd, offset, number, ret_head, ret_body,
				 why);
		close(fd);
	} else if (errno == ENOENT) {
		backup_fail(why, "is missing");
	} else {
		backup_fail(why, "cannot be read: %s", strerror(errno));
	}
	return err < 0 ? blame_path(path, why) : 0;
}

int backup_chain_read_path(const struct backup_chain *chain, const char *path,
			   uint64_t number, struct backup_head *ret_head,
			   uint8_t **ret_body, char why[BACKUP_WHY_BYTES])
{
	return read_at(chain, path, 0, number, ret_head, ret_body, why);
}

int backup_chain_read(const struct backup_chain *chain, uint64_t number,
		      struct backup_head *ret_head, uint8_t **ret_body,
		      char why[BACKUP_WHY_BYTES])
{
	struct backup_index *index = chain->index;
	uint64_t file = backup_index_file(index, number), place = number - file;
	char path[PATH_MAX];

	name_file(chain, file, path);
	if (place == 0)
		return read_at(chain, path, 0, number, ret_head, ret_body, why);
	if (index->file != file || place >= index->entry_count)
		backup_index_read(index, file, path);
	if (place < index->entry_count && index->offsets[place] != 0)
		return read_at(chain, path, index->offsets[place], number,
			       ret_head, ret_body, why);
	*ret_head = (struct backup_head){ 0 };
	if (place < index->entry_count || index->is_torn)
		return backup_fail(
			why, "'%s' is %s: it lacks entry %" PRIu64, path,
			place < index->entry_count ? "damaged" : "truncated",
			number);
	if (access(path, F_OK) == 0)
		name_file(chain, file + index->entry_count, path);
	return backup_fail(why, "'%s' is missing", path);
}

int backup_chain_last(const struct backup_chain *chain,
		      struct backup_head *ret_head, char why[BACKUP_WHY_BYTES])
{
	struct backup_head last = { .number = chain->last };
	char earlier[BACKUP_WHY_BYTES];

	*ret_head = (struct backup_head){ 0 };
	if (chain->last == 0 ||
	    backup_chain_read(chain, chain->last, ret_head, NULL, why) == 0)
		return 0;
	for (uint64_t n = chain->last;
	     n >= chain->first && chain->last - n < SKIPS_MAX; n--) {
		struct backup_head head = { 0 };

		backup_chain_read(chain, n, &head, NULL, earlier);
		if (!backup_head_is_whole(&head))
			continue;
		if (backup_head_check(chain->keys, &head, chain->name, n,
				      earlier) < 0) {
			strcpy(why, earlier);
			return blame(chain, n, why);
		}
		last.time_ms = head.time_ms;
		last.ordered_from = head.ordered_from;
		break;
	}
	*ret_head = last;
	return 1;
}

int backup_chain_base(const struct backup_chain *chain,
		      const struct backup_head *head,
		      struct backup_head *ret_base, char why[BACKUP_WHY_BYTES])
{
	struct backup_head at = *head, previous;

	while (at.from_pos > head->trim_pos) {
		if ((at.flags & BACKUP_BEGINS) != 0 || at.number == 1) {
			backup_fail(why, "needs records that no file has");
			return blame(chain, head->number, why);
		}
		if (backup_chain_read(chain, at.number - 1, &previous, NULL,
				      why) < 0)
			return -1;
		if (backup_head_follows(&previous, &at, why) < 0)
			return blame(chain, at.number, why);
		at = previous;
	}
	*ret_base = at;
	return 0;
}

/* Times do not decrease within @chain, so a bisection leaves most later files unread. */
static int find_ordered(const struct backup_chain *chain, uint64_t at_ms,
			uint32_t flags, struct backup_head *ret_head, char *why)
{
	uint64_t low = chain->first, high = chain->last;

	while (at_ms != UINT64_MAX && low < high) {
		uint64_t middle = low + (high - low + 1) / 2, number = middle;
		int err;

		while ((err = backup_chain_read(chain, number, ret_head, NULL,
						why)) < 0 &&
		       number > low && middle - number < SKIPS_MAX)
			number--;
		if (err == 0 && ret_head->time_ms > at_ms)
			high = number - 1;
		else if (err == 0 && ret_head->time_ms == at_ms &&
			 number < middle)
			high = number;
		else
			low = middle;
	}
	for (; high != 0 && high >= chain->first; high--) {
		if (backup_chain_read(chain, high, ret_head, NULL, why) < 0)
			return -1;
		if (ret_head->time_ms <= at_ms &&
		    (ret_head->flags & flags) != 0)
			return 0;
	}
	*ret_head = (struct backup_head){ 0 };
	return 0;
}

/* The first entry from which times do not decrease up to the last one. */
static uint64_t ordered_from(const struct backup_chain *chain)
{
	char why[BACKUP_WHY_BYTES];
	struct backup_head last;

	return backup_chain_last(chain, &last, why) < 0
		       ? chain->first
		       : MAX(chain->first, last.ordered_from);
}

int backup_chain_find(const struct backup_chain *chain, uint64_t at_ms,
		      uint32_t flags, struct backup_head *ret_head,
		      char why[BACKUP_WHY_BYTES])
{
	struct backup_head found = { 0 };
	struct backup_chain part = *chain;

	for (; part.last != 0 && part.last >= chain->first;
	     part.last = part.first - 1) {
		int err;

		part.first = chain->first;
		if (at_ms != UINT64_MAX)
			part.first = ordered_from(&part);
		err = find_ordered(&part, at_ms, flags, ret_head, why);
		if (err < 0 && found.number == 0)
			return -1;
		/* A point with a wrong time can still be chosen by exactly that time. */
		if (err == 0 && ret_head->number != 0 &&
		    (found.number == 0 ||
		     (ret_head->time_ms == at_ms && found.time_ms != at_ms)))
			found = *ret_head;
	}
	*ret_head = found;
	return 0;
}

int backup_chain_find_part(const struct backup_chain *chain, uint64_t time_ms,
			   struct backup_head *ret_head,
			   char why[BACKUP_WHY_BYTES])
{
	char time[BACKUP_TIME_BYTES];

	if (backup_chain_find(chain, time_ms, BACKUP_POINT, ret_head, why) < 0)
		return -1;
	return ret_head->number != 0 && ret_head->time_ms == time_ms
		       ? 0
		       : backup_fail(why, "'%s' lacks its part of the point %s",
				     chain->path,
				     backup_time_text(time_ms, time));
}

int backup_chain_check_parts(const struct backup_chain *ring,
			     const struct backup_head *point,
			     char why[BACKUP_WHY_BYTES])
{
	struct backup_head part = *point, base;
	int err = 0;

	while (err == 0 && backup_head_next_lane(&part) != 0) {
		struct backup_chain shard;

		err = backup_chain_scan_shard(
			&shard, ring, backup_head_next_lane(&part), why);
		if (err == 0)
			err = backup_chain_find_part(&shard, point->time_ms,
						     &part, why);
		if (err == 0)
			err = backup_chain_base(&shard, &part, &base, why);
		backup_chain_fini(&shard);
	}
	return err;
}

static bool write_all(int fd, const void *bytes, size_t length)
{
	for (size_t done = 0; done < length;) {
		ssize_t put =
			write(fd, (const uint8_t *)bytes + done, length - done);

		if (put < 0)
			return false;
		done += (size_t)put;
	}
	return true;
}

static bool fill(int fd, const struct backup_head *head, const uint8_t *body)
{
	return write_all(fd, head, sizeof(*head)) &&
	       write_all(fd, body, head->body_bytes) && fsync(fd) == 0;
}

/* A file without a name leaves nothing that would have to be deleted. Returns 0, or errno. */
static int put_unnamed(const char *folder, const char *path,
		       const struct backup_head *head, const uint8_t *body)
{
	int fd = open(folder, O_TMPFILE | O_WRONLY | O_CLOEXEC, 0644), err = 0;
	char own[32];

	if (fd < 0)
		return errno == EISDIR ? EOPNOTSUPP : errno;
	snprintf(own, sizeof(own), "/proc/self/fd/%d", fd);
	if (!fill(fd, head, body))
		err = errno;
	else if (linkat(AT_FDCWD, own, AT_FDCWD, path, AT_SYMLINK_FOLLOW) < 0)
		err = errno == ENOENT ? EOPNOTSUPP : errno;
	close(fd);
	return err;
}

/* For file systems without O_TMPFILE, such as NFS. */
static int put_renamed(const char *folder, const char *path,
		       const struct backup_head *head, const uint8_t *body)
{
	char part[PATH_MAX];
	int fd, err = 0;

	snprintf(part, sizeof(part), "%s/.part-%08" PRIx32, folder,
		 randombytes_random());
	fd = open(part, O_CREAT | O_EXCL | O_WRONLY | O_CLOEXEC, 0644);
	if (fd < 0)
		return errno;
	if (!fill(fd, head, body))
		err = errno;
	if (close(fd) < 0 && err == 0)
		err = errno;
	if (err == 0 && link(part, path) < 0 &&
	    (errno == EEXIST || access(path, F_OK) == 0 ||
	     rename(part, path) < 0))
		err = errno;
	unlink(part);
	return err;
}

static int flush_folder(const char *folder, const char *relative)
{
	char path[PATH_MAX];
	int fd, err;

	snprintf(path, sizeof(path), "%s/%s", folder, relative);
	fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0)
		return errno;
	err = fsync(fd) == 0 || errno == EINVAL ? 0 : errno;
	close(fd);
	return err;
}

/* Frees @body, which may be NULL. Returns 0, or errno. */
static int put_file(const char *folder, const char *path,
		    const struct backup_head *head, uint8_t *body)
{
	int err = body == NULL ? ENOMEM : put_unnamed(folder, path, head, body);

	if (err == EOPNOTSUPP && body != NULL)
		err = put_renamed(folder, path, head, body);
	free(body);
	return err == 0 ? flush_folder(folder, ".") : err;
}

/* Returns 0, or errno. */
static int make_folder(const char *folder)
{
	return mkdir(folder, 0777) < 0 && errno != EEXIST
		       ? errno
		       : flush_folder(folder, "..");
}

/* A shard may write before the first one of its ring does. Returns 0, or errno. */
static int make_chain_folder(const struct backup_chain *chain)
{
	char ring[PATH_MAX];
	int err = make_folder(chain->path);

	if (err != ENOENT)
		return err;
	*strrchr(strcpy(ring, chain->path), '/') = '\0';
	err = strcmp(ring, chain->folder) == 0 ? err : make_folder(ring);
	return err == 0 ? make_folder(chain->path) : err;
}

/* One of the files of a pack. */
struct pack_file {
	const struct backup_chain *chain;
	const uint8_t *reader;
	struct petal_pack_name name;
	uint32_t kind; /* BACKUP_PACK or BACKUP_LOST */
	unsigned copy;
	char path[PATH_MAX];
};

static const char *name_pack(struct pack_file *file)
{
	char key[9], text[PETAL_PACK_TEXT_BYTES], copy[16] = "";

	sodium_bin2hex(key, sizeof(key), file->reader, 4);
	if (file->copy > 0)
		snprintf(copy, sizeof(copy), ".%c", '0' + file->copy);
	snprintf(file->path, PATH_MAX, "%s/packs-%s/%s%s%.2s" SUFFIX,
		 file->chain->path, key, petal_pack_text(file->name, text),
		 file->kind == BACKUP_LOST ? ".lost" : "", copy);
	return file->path;
}

/* Moves on to the next copy that exists. */
static bool find_copy(struct pack_file *file)
{
	while (file->copy < COPIES_MAX && access(name_pack(file), F_OK) < 0 &&
	       errno == ENOENT)
		file->copy++;
	return file->copy < COPIES_MAX;
}

static int read_copy(struct pack_file *file, struct backup_head *ret_head,
		     uint8_t **ret_body, char *why)
{
	if (backup_chain_read_path(file->chain, name_pack(file), 0, ret_head,
				   ret_body, why) < 0)
		return -1;
	if (ret_head->flags == file->kind &&
	    memcmp(ret_head->previous, &file->name, sizeof(file->name)) == 0 &&
	    memcmp(ret_head->reader, file->reader, sizeof(ret_head->reader)) ==
		    0)
		return 0;
	if (ret_body != NULL)
		free(*ret_body);
	backup_fail(why, "was renamed: it has another pack");
	return blame_path(file->path, why);
}

/* Reads the first good copy. */
static int read_pack(struct pack_file *file, struct backup_head *ret_head,
		     uint8_t **ret_body, char *why)
{
	file->copy = 0;
	while (read_copy(file, ret_head, ret_body, why) < 0) {
		file->copy++;
		if (!find_copy(file))
			return -1;
	}
	return 0;
}

static bool has_file(struct pack_file *file, enum backup_check check)
{
	char why[BACKUP_WHY_BYTES];
	struct backup_head head;
	uint8_t *body = NULL;

	if (check == BACKUP_CHECK_NAME)
		return find_copy(file);
	if (read_pack(file, &head, check == BACKUP_CHECK_ALL ? &body : NULL,
		      why) < 0)
		return false;
	free(body);
	return true;
}

bool backup_chain_has_pack(const struct backup_chain *chain,
			   struct petal_pack_name name, enum backup_check check)
{
	struct pack_file file = { .chain = chain,
				  .reader = chain->keys->reader,
				  .name = name,
				  .kind = BACKUP_PACK };

	return has_file(&file, check);
}

int backup_chain_add_pack(const struct backup_chain *chain,
			  struct petal_pack_name name,
			  const struct petal_pack *pack,
			  char why[BACKUP_WHY_BYTES])
{
	struct pack_file file = { .chain = chain,
				  .reader = chain->keys->reader,
				  .name = name,
				  .kind = pack == NULL ? BACKUP_LOST
						       : BACKUP_PACK };
	struct backup_head head = { .flags = file.kind,
				    .time_ms = backup_now_ms() };
	char folder[PATH_MAX];
	int err;

	if (pack == NULL && has_file(&file, BACKUP_CHECK_ALL))
		return 0;
	for (file.copy = 0; access(name_pack(&file), F_OK) == 0; file.copy++) {
		if (file.copy == COPIES_MAX - 1)
			return backup_fail(
				why,
				"'%s' and its earlier copies are damaged: remove them",
				file.path);
	}
	*strrchr(strcpy(folder, file.path), '/') = '\0';
	memcpy(head.name, chain->name, sizeof(head.name));
	memcpy(head.previous, &name, sizeof(name));
	err = make_chain_folder(chain);
	if (err == 0)
		err = make_folder(folder);
	if (err == 0)
		err = put_file(folder, file.path, &head,
			       backup_file_seal(
				       chain->keys, &head, "",
				       pack == NULL ? NULL : pack->bytes,
				       pack == NULL ? 0 : pack->length, NULL));
	return err == 0 ? 0
			: backup_fail(why, "cannot write '%s': %s", file.path,
				      strerror(err));
}

static bool is_lost(const struct backup_chain *chain,
		    const struct backup_head *point,
		    struct petal_pack_name name)
{
	struct pack_file file = { .chain = chain,
				  .reader = point->reader,
				  .name = name,
				  .kind = BACKUP_PACK };

	if (has_file(&file, BACKUP_CHECK_NAME))
		return false;
	file.kind = BACKUP_LOST;
	return has_file(&file, BACKUP_CHECK_HEAD);
}

int backup_chain_packs(const struct backup_chain *chain,
		       const struct backup_head *point,
		       struct petal_pack_list *ret_packs,
		       char why[BACKUP_WHY_BYTES])
{
	struct backup_head head;
	uint8_t *body;
	int err;

	if (backup_chain_read(chain, point->number, &head, &body, why) < 0)
		return -1;
	err = backup_body_packs(&head, body, ret_packs, why);
	free(body);
	return err < 0 ? blame(chain, point->number, why) : 0;
}

int backup_chain_pack(const struct backup_chain *chain,
		      const struct backup_head *point,
		      struct petal_pack_name name, uint8_t *to,
		      size_t *ret_length, char why[BACKUP_WHY_BYTES])
{
	struct pack_file file = { .chain = chain,
				  .reader = point->reader,
				  .name = name,
				  .kind = BACKUP_PACK };
	struct backup_head head;
	uint8_t *body, *plain = NULL;

	*ret_length = 0;
	if (is_lost(chain, point, name))
		return 1;
	if (read_pack(&file, &head, &body, why) < 0)
		return -1;
	*ret_length = head.body_bytes;
	if (to != NULL)
		plain = backup_body_open(chain->keys, &head, body, ret_length,
					 why);
	free(body);
	if (plain != NULL && *ret_length > PETAL_PACK_BYTES_MAX)
		backup_fail(why, "is too long for a pack");
	else if (plain != NULL)
		memcpy(to, plain, *ret_length);
	if (to != NULL &&
	    (plain == NULL || *ret_length > PETAL_PACK_BYTES_MAX)) {
		free(plain);
		return blame_path(file.path, why);
	}
	free(plain);
	return 0;
}

/* Checks the packs of a point that @checked lacks, and then makes that the point's list. */
static int verify_packs(const struct backup_chain *chain,
			const struct backup_head *point,
			struct petal_pack_list *checked,
			void (*progress)(uint64_t bytes), char *why)
{
	const struct petal_pack_span *known = checked->rows,
				     *end = known + checked->count;
	struct petal_pack_name name = { 0 };
	struct petal_pack_list packs;
	size_t length;

	if (backup_chain_packs(chain, point, &packs, why) < 0)
		return -1;
	while (petal_pack_list_after(&packs, &name)) {
		while (known < end && known->row < name.row)
			known++;
		/* A mirror has many points with nearly the same packs. */
		if (petal_pack_list_has(checked, name))
			name.number = (known->end & ~PETAL_PACK_OPEN) - 1;
		else if (backup_chain_pack(chain, point, name, NULL, &length,
					   why) < 0)
			return -1;
		else
			progress(length);
	}
	memcpy(checked, &packs, petal_pack_list_bytes(&packs));
	return 0;
}

static uint64_t pack_bytes(struct pack_file *file)
{
	struct stat about;

	return find_copy(file) && stat(file->path, &about) == 0
		       ? (uint64_t)about.st_size
		       : 0;
}

/* The size of the packs in @some that are not in @others. */
static uint64_t surplus_bytes(const struct backup_chain *chain,
			      const uint8_t *reader,
			      const struct petal_pack_list *some,
			      const struct petal_pack_list *others)
{
	struct petal_pack_name name = { 0 };
	uint64_t bytes = 0;

	while (petal_pack_list_after(some, &name)) {
		if (!petal_pack_list_has(others, name))
			bytes += pack_bytes(
				&(struct pack_file){ .chain = chain,
						     .reader = reader,
						     .name = name,
						     .kind = BACKUP_PACK });
	}
	return bytes;
}

int backup_chain_size(const struct backup_chain *chain,
		      const struct backup_head *point, struct backup_size *size,
		      char why[BACKUP_WHY_BYTES])
{
	struct petal_pack_list packs = { 0 };

	if (point->row_count > 0 &&
	    backup_chain_packs(chain, point, &packs, why) < 0)
		return -1;
	if (memcmp(size->reader, point->reader, sizeof(size->reader)) != 0) {
		*size = (struct backup_size){ 0 };
		memcpy(size->reader, point->reader, sizeof(size->reader));
	}
	if (memcmp(&packs, &size->packs, petal_pack_list_bytes(&packs)) != 0) {
		uint64_t gone = surplus_bytes(chain, size->reader, &size->packs,
					      &packs);

		size->pack_bytes -= MIN(gone, size->pack_bytes);
		size->pack_bytes += surplus_bytes(chain, size->reader, &packs,
						  &size->packs);
		size->packs = packs;
	}
	size->bytes = size->pack_bytes + point->to.pos - point->trim_pos;
	return 0;
}

/* Returns 0, errno, or -1 if the entry needs a file of its own, as on write-once storage. */
static int append(const struct backup_chain *chain, const char *path,
		  const struct backup_head *head, const uint8_t *body)
{
	uint64_t size = chain->index->open_bytes;
	struct stat about;
	int fd, err = 0;

	if (size == 0 ||
	    size + sizeof(*head) + head->body_bytes > BACKUP_FILE_BYTES)
		return -1;
	fd = open(path, O_WRONLY | O_APPEND | O_CLOEXEC);
	if (fd < 0)
		return errno == ENOENT ? errno : -1;
	if (fstat(fd, &about) < 0 || (uint64_t)about.st_size != size)
		err = ESTALE;
	else if (!fill(fd, head, body))
		err = errno;
	if (err != 0 && fstat(fd, &about) == 0 &&
	    (uint64_t)about.st_size == size)
		err = -1;
	if (close(fd) < 0 && err == 0)
		err = errno;
	return err;
}

/* Frees @body. Returns 0, or errno with the file in @path. */
static int put_entry(struct backup_chain *chain, const struct backup_head *head,
		     uint8_t *body, char path[PATH_MAX])
{
	struct backup_index *index = chain->index;
	uint64_t size = index->open_bytes;
	int err;

	backup_chain_name_file(chain, head->number, path);
	err = body == NULL || head->number != chain->last + 1
		      ? -1
		      : append(chain, path, head, body);
	if (err < 0) {
		size = 0;
		err = put_file(chain->path,
			       name_file(chain, head->number, path), head,
			       body);
		if (err == 0 && !backup_index_add(index, head->number))
			err = ENOMEM;
	} else {
		free(body);
	}
	index->open_bytes = err == 0 && chain->appends
				    ? size + sizeof(*head) + head->body_bytes
				    : 0;
	return err;
}

static bool had_wrong_clock(const struct backup_head *last, uint64_t time_ms)
{
	return time_ms + SKEW_MS < last->time_ms && backup_clock_is_set();
}

uint64_t backup_chain_new_time(const struct backup_head *last, uint64_t time_ms)
{
	return had_wrong_clock(last, time_ms) ? time_ms
					      : MAX(time_ms, last->time_ms + 1);
}

int backup_chain_add(struct backup_chain *chain, const struct backup_head *last,
		     struct backup_head *head, const char *settings,
		     const void *records, size_t length,
		     const struct petal_pack_list *packs,
		     char why[BACKUP_WHY_BYTES])
{
	char path[PATH_MAX];
	int err = 0;

	head->number = last->number + 1;
	head->ordered_from = last->ordered_from;
	if (had_wrong_clock(last, head->time_ms))
		head->ordered_from = head->number;
	else if (head->time_ms < last->time_ms)
		head->time_ms = last->time_ms;
	memcpy(head->name, chain->name, sizeof(head->name));
	if (last->version != 0)
		backup_head_hash(last, head->previous);
	else
		err = make_chain_folder(chain);
	name_file(chain, head->number, path);
	if (err == 0)
		err = put_entry(chain, head,
				backup_file_seal(chain->keys, head, settings,
						 records, length, packs),
				path);
	if (err != 0)
		return backup_fail(why, "cannot write '%s': %s", path,
				   strerror(err));
	chain->last = head->number;
	if (chain->first == 0)
		chain->first = head->number;
	return 0;
}

/* Returns as backup_chain_verify(). Only the points from the file @first_point on need packs. */
static int verify(const struct backup_chain *chain, uint64_t first_point,
		  void (*progress)(uint64_t bytes),
		  struct backup_head *ret_point, char *why)
{
	struct backup_head head, previous = { 0 };
	struct petal_pack_list checked = { 0 };
	struct petal_pack_name name = { 0 };
	uint8_t *body;
	int lost = 0;

	*ret_point = previous;
	for (uint64_t n = chain->first; n != 0 && n <= chain->last; n++) {
		if (backup_chain_read(chain, n, &head, &body, why) < 0)
			return -1;
		free(body);
		if (n > chain->first &&
		    backup_head_follows(&previous, &head, why) < 0)
			return blame(chain, n, why);
		progress(sizeof(head) + head.body_bytes);
		previous = head;
		if ((head.flags & BACKUP_POINT) == 0)
			continue;
		if (head.row_count == 0 ||
		    memcmp(head.reader, ret_point->reader,
			   sizeof(head.reader)) != 0)
			checked.count = 0;
		*ret_point = head;
		if (n >= first_point && head.row_count > 0 &&
		    verify_packs(chain, &head, &checked, progress, why) < 0)
			return -1;
	}
	if (ret_point->number == 0)
		return backup_fail(why, "'%s' has no finished backup",
				   chain->path);
	while (petal_pack_list_after(&checked, &name))
		lost += is_lost(chain, ret_point, name);
	return backup_chain_base(chain, ret_point, &head, why) < 0 ? -1 : lost;
}

int backup_chain_verify(const struct backup_chain *chain,
			void (*progress)(uint64_t bytes),
			struct backup_head *ret_point,
			char why[BACKUP_WHY_BYTES])
{
	return verify(chain, 0, progress, ret_point, why);
}

int backup_chain_verify_point(const struct backup_chain *chain,
			      const struct backup_head *point,
			      void (*progress)(uint64_t bytes),
			      struct backup_head *ret_base,
			      char why[BACKUP_WHY_BYTES])
{
	struct backup_chain part = *chain;
	struct backup_head same;

	if (backup_chain_base(chain, point, ret_base, why) < 0)
		return -1;
	part.first = ret_base->number;
	part.last = point->number;
	return verify(&part, part.last, progress, &same, why) < 0 ? -1 : 0;
}

bool backup_chain_is_usable(const struct backup_chain *chain,
			    void (*progress)(uint64_t bytes))
{
	struct backup_head point, base;
	char why[BACKUP_WHY_BYTES];
	bool is_usable = backup_chain_find(chain, UINT64_MAX, BACKUP_POINT,
					   &point, why) == 0 &&
			 point.number != 0 &&
			 backup_chain_verify_point(chain, &point, progress,
						   &base, why) == 0;

	while (is_usable && backup_head_next_lane(&point) != 0) {
		struct backup_chain shard;

		is_usable = backup_chain_scan_shard(
				    &shard, chain,
				    backup_head_next_lane(&point), why) == 0 &&
			    backup_chain_find_part(&shard, point.time_ms,
						   &point, why) == 0 &&
			    backup_chain_verify_point(&shard, &point, progress,
						      &base, why) == 0;
		backup_chain_fini(&shard);
	}
	return is_usable;
}

static uint8_t *open_file(const struct backup_chain *chain, uint64_t number,
			  struct backup_head *head, size_t *ret_length,
			  char *why)
{
	uint8_t *body, *plain;

	if (backup_chain_read(chain, number, head, &body, why) < 0)
		return NULL;
	plain = backup_body_open(chain->keys, head, body, ret_length, why);
	free(body);
	if (plain == NULL)
		blame(chain, number, why);
	return plain;
}

json_t *backup_chain_settings(const struct backup_chain *chain,
			      const struct backup_head *point,
			      char why[BACKUP_WHY_BYTES])
{
	struct backup_head head;
	size_t length;
	uint8_t *plain = open_file(chain, point->number, &head, &length, why);
	json_t *settings;

	if (plain == NULL)
		return NULL;
	settings = json_loadb((char *)plain, head.settings_bytes, 0, NULL);
	free(plain);
	if (json_is_object(settings))
		return settings;
	json_decref(settings);
	backup_fail(why, "is damaged: it has no settings");
	blame(chain, point->number, why);
	return NULL;
}

/* Where a cut goes, and how far it has come. */
struct load {
	uint8_t *data;
	uint64_t data_bytes;
	struct petal_record_cursor at; /* lsn 0: no record yet */
};

static bool load_records(struct load *load, uint64_t pos, const uint8_t *bytes,
			 size_t length)
{
	struct petal_record_durable head;

	while (length >= sizeof(head)) {
		uint64_t offset = pos & (load->data_bytes - 1), size, extent;

		memcpy((void *)&head, bytes, sizeof(head));
		size = client_cut_bytes(&head.record);
		extent = petal_record_extent(head.record.length);
		if (size > length)
			return false;
		if (pos >= load->at.pos) {
			if (pos != load->at.pos ||
			    extent > load->data_bytes - offset)
				return false;
			if (load->at.lsn == 0)
				load->at = client_cut_before(&head, pos);
			memcpy(load->data + offset, bytes, size);
			if (client_cut_next(load->data + offset, size,
					    &load->at) == 0)
				return false;
		}
		pos += extent;
		bytes += size;
		length -= size;
	}
	return length == 0 && pos == load->at.pos;
}

int backup_chain_load(const struct backup_chain *chain,
		      const struct backup_head *point, uint8_t *data,
		      uint64_t data_bytes, void (*progress)(uint64_t bytes),
		      char why[BACKUP_WHY_BYTES])
{
	struct load load = { data, data_bytes, { .pos = point->trim_pos } };
	struct backup_head head, previous;
	bool is_valid = point->to.pos - point->trim_pos <= data_bytes;
	uint64_t first, n;

	if (backup_chain_base(chain, point, &head, why) < 0)
		return -1;
	first = head.number;
	for (n = first; is_valid && n <= point->number; n++) {
		size_t length;
		uint8_t *plain;

		previous = head;
		plain = open_file(chain, n, &head, &length, why);
		if (plain == NULL)
			return -1;
		is_valid = (n == first ||
			    backup_head_follows(&previous, &head, why) == 0) &&
			   load_records(&load, head.from_pos,
					plain + head.settings_bytes,
					length - head.settings_bytes);
		free(plain);
		progress(sizeof(head) + head.body_bytes);
	}
	if (is_valid && load.at.pos == point->to.pos &&
	    (load.at.lsn == 0 || load.at.crc == point->to.crc))
		return 0;
	backup_fail(why, "is damaged: its records are no valid log");
	return blame(chain, n > first ? n - 1 : point->number, why);
}
