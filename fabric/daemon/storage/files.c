/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/daemon/storage/files.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fabric/config/replace.h"

#define PATH_BYTES sizeof(((struct daemon_files *)NULL)->jot_path)

struct daemon_change {
	struct daemon_change *next;
	struct replica *node;
	daemon_files_work *work;
	pthread_t thread;
	int err;
	char name[NAME_MAX + 1];
	size_t length;
	uint8_t bytes[];
};

/* It takes no lock of the C library. The names are short literals. */
static const char *path_of(const struct replica *node, const char *name,
			   char path[PATH_BYTES])
{
	stpcpy(stpcpy(stpcpy(path, node->config.dir), "/"), name);
	return path;
}

static int sync_dir(const struct replica *node)
{
	int fd = open(node->config.dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	int err = fd < 0 || fsync(fd) < 0 ? -errno : 0;

	if (fd >= 0)
		close(fd);
	return err;
}

int daemon_files_read(struct replica *node, const char *name, void *bytes,
		      size_t room)
{
	char path[PATH_BYTES];
	int fd = open(path_of(node, name, path), O_RDONLY | O_CLOEXEC);
	int length = fd < 0 ? -1 : (int)read(fd, bytes, room);

	if (length < 0)
		length = -errno;
	if (fd >= 0)
		close(fd);
	return length;
}

static int write_file(const struct replica *node, const char *name,
		      const void *bytes, size_t length)
{
	char path[PATH_BYTES];

	path_of(node, name, path);
	return strcmp(name, DAEMON_LINEAGE_FILE) == 0
		       ? petal_file_replace_original(path, bytes, length)
		       : petal_file_replace(path, bytes, length);
}

static int replace_file(struct replica *node, const char *name,
			const void *bytes, size_t length)
{
	struct petal_reserve *reserve = &daemon_of(node)->reserve;
	struct petal_reserve_loan loan;
	int err = write_file(node, name, bytes, length);

	if (err != -ENOSPC && err != -EDQUOT)
		return err;
	loan = petal_reserve_lend(reserve, length, true);
	err = write_file(node, name, bytes, length);
	petal_reserve_settle(reserve, loan);
	return err;
}

bool daemon_files_are_overwritten(const struct replica *node)
{
	char path[PATH_BYTES];

	return petal_file_is_copy(path_of(node, DAEMON_LINEAGE_FILE, path));
}

static int remove_file(struct replica *node, const char *name,
		       const void *bytes, size_t length)
{
	char path[PATH_BYTES];

	(void)bytes;
	(void)length;
	return unlink(path_of(node, name, path)) < 0 ? -errno : sync_dir(node);
}

static void *thread_main(void *arg)
{
	struct daemon_change *c = arg;

	c->err = c->work(c->node, c->name, c->bytes, c->length);
	return NULL;
}

/* The bytes may be a secret. */
static void free_change(struct daemon_change **at)
{
	struct daemon_change *c = *at;

	*at = c->next;
	explicit_bzero(c->bytes, c->length);
	free(c);
}

static int change_in_thread(struct replica *node, daemon_files_work *work,
			    const char *name, const void *bytes, size_t length)
{
	struct daemon_change **at = &daemon_of(node)->files.changes, *c;
	int err;

	while (*at != NULL && strcmp((*at)->name, name) != 0)
		at = &(*at)->next;
	if (*at != NULL) {
		bool is_same = (*at)->work == work && (*at)->length == length &&
			       memcmp((*at)->bytes, bytes, length) == 0;

		if (pthread_tryjoin_np((*at)->thread, NULL) != 0)
			return -EINPROGRESS;
		err = (*at)->err;
		free_change(at);
		if (is_same)
			return err;
	}
	c = malloc(sizeof(*c) + length);
	if (c == NULL)
		return -ENOMEM;
	*c = (struct daemon_change){
		.next = *at, .node = node, .work = work, .length = length
	};
	memccpy(c->name, name, '\0', NAME_MAX);
	memcpy(c->bytes, bytes, length);
	*at = c;
	err = pthread_create(&c->thread, NULL, thread_main, c);
	if (err == 0)
		return -EINPROGRESS;
	free_change(at);
	return -err;
}

int daemon_files_change(struct replica *node, daemon_files_work *work,
			const char *name, const void *bytes, size_t length)
{
	return node->counts.loops == 0
		       ? work(node, name, bytes, length)
		       : change_in_thread(node, work, name, bytes, length);
}

void daemon_files_close(struct daemon *d)
{
	for (struct daemon_change **at = &d->files.changes; *at != NULL;) {
		if (d->files.name != NULL &&
		    strcmp((*at)->name, d->files.name) == 0) {
			at = &(*at)->next;
			continue;
		}
		pthread_join((*at)->thread, NULL);
		free_change(at);
	}
}

int daemon_files_replace(struct replica *node, const char *name,
			 const void *bytes, size_t length)
{
	return daemon_files_change(node, replace_file, name, bytes, length);
}

int daemon_files_remove(struct replica *node, const char *name)
{
	return daemon_files_change(node, remove_file, name, "", 0);
}

int daemon_files_begin(struct replica *node, const char *name,
		       const void *bytes, size_t length)
{
	struct daemon_files *files = &daemon_of(node)->files;
	int err;

	files->name = name;
	files->bytes = bytes;
	files->length = length;
	err = daemon_files_end(node);
	return err == -EINPROGRESS ? 0 : err;
}

int daemon_files_end(struct replica *node)
{
	struct daemon_files *files = &daemon_of(node)->files;
	int err = change_in_thread(node, replace_file, files->name,
				   files->bytes, files->length);

	if (err != -EINPROGRESS)
		files->name = NULL;
	return err;
}

/*
 * After a kill this runs in another process, on a small stack. So the path is not there. That
 * process creates no file, because an operator may already be removing the directory.
 */
void daemon_files_jot(struct replica *node, const char *name, const void *bytes,
		      size_t length, bool is_durable)
{
	int create = is_durable || length == 0 ? O_CREAT : 0;
	int fd;

	static_assert(sizeof(node->note.bytes) < PETAL_RESERVE_START_BYTES,
		      "the loan at the start covers the note");
	if (is_durable)
		petal_reserve_lend(&daemon_of(node)->reserve, length, false);
	fd = open(path_of(node, name, daemon_of(node)->files.jot_path),
		  O_WRONLY | create | O_CLOEXEC, 0600);
	if (fd < 0)
		return;
	/* The blocks of the empty file are for the last word, which may meet a full disk. */
	if (write(fd, bytes, length) >= 0 &&
	    ftruncate(fd, (off_t)length) == 0 && is_durable && fsync(fd) == 0)
		sync_dir(node);
	if (length == 0)
		fallocate(fd, FALLOC_FL_KEEP_SIZE, 0, sizeof(node->note.bytes));
	close(fd);
}
