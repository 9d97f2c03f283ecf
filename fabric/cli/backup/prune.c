/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/backup/prune.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

struct prune {
	const struct backup_chain *chain;
	struct backup_head base; /* the oldest entry that stays */
	/* For each row, in ascending order: all packs that a kept point names. */
	struct petal_pack_span *rows;
	size_t count, room;
	struct backup_pruned *pruned; /* of all shards */
};

/* Returns the index of the first row from @row on. */
static size_t find_row(const struct prune *p, uint64_t row)
{
	size_t low = 0, high = p->count;

	while (low < high) {
		size_t middle = low + (high - low) / 2;

		if (p->rows[middle].row < row)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

static bool keep_span(struct prune *p, struct petal_pack_span span)
{
	size_t i = find_row(p, span.row);

	span.end &= ~PETAL_PACK_OPEN;
	if (i < p->count && p->rows[i].row == span.row) {
		p->rows[i].first = MIN(p->rows[i].first, span.first);
		p->rows[i].end = MAX(p->rows[i].end, span.end);
		return true;
	}
	if (p->count == p->room) {
		void *more =
			reallocarray(p->rows, 2 * p->room + 64, sizeof(span));

		if (more == NULL)
			return false;
		p->rows = more;
		p->room = 2 * p->room + 64;
	}
	memmove(p->rows + i + 1, p->rows + i, (p->count++ - i) * sizeof(span));
	p->rows[i] = span;
	return true;
}

static bool is_kept(const struct prune *p, struct petal_pack_name name)
{
	size_t i = find_row(p, name.row);

	return i < p->count && p->rows[i].row == name.row &&
	       name.number >= p->rows[i].first && name.number < p->rows[i].end;
}

/* The point of a bad file cannot be restored, so it needs no pack. */
static int find_kept(struct prune *p, void (*progress)(uint64_t bytes),
		     char *why)
{
	for (uint64_t n = p->base.number; n <= p->chain->last; n++) {
		const struct backup_head file = { .number = n };
		struct petal_pack_list packs;

		if (backup_chain_packs(p->chain, &file, &packs, why) < 0) {
			strcpy(p->pruned->damage, why);
			continue;
		}
		for (unsigned i = 0; i < packs.count; i++) {
			if (!keep_span(p, packs.rows[i]))
				return backup_fail(
					why,
					"there is no memory for the list of packs");
		}
		progress(sizeof(file));
	}
	return 0;
}

static int delete_file(struct prune *p, const char *path, char *why)
{
	struct stat file;

	if (lstat(path, &file) < 0 || unlink(path) < 0)
		return errno == ENOENT
			       ? 0
			       : backup_fail(why, "cannot delete '%s': %s",
					     path, strerror(errno));
	p->pruned->files++;
	p->pruned->bytes += (uint64_t)file.st_size;
	return 0;
}

/* A file that is no signed pack of this ring is left alone. */
static int prune_packs(struct prune *p, const char *folder, char *why)
{
	char path[PATH_MAX + NAME_MAX + 2], other[BACKUP_WHY_BYTES];
	DIR *dir = opendir(folder);
	const struct dirent *entry;
	int err = 0;

	if (dir == NULL)
		return backup_fail(why, "cannot read the folder '%s': %s",
				   folder, strerror(errno));
	while (err == 0 && (entry = readdir(dir)) != NULL) {
		char text[PETAL_PACK_TEXT_BYTES];
		struct petal_pack_name name;
		struct backup_head head;

		snprintf(text, sizeof(text), "%.25s", entry->d_name);
		snprintf(path, sizeof(path), "%s/%s", folder, entry->d_name);
		if (petal_pack_parse(text, &name) && !is_kept(p, name) &&
		    backup_chain_read_path(p->chain, path, 0, &head, NULL,
					   other) == 0 &&
		    head.time_ms < p->base.time_ms)
			err = delete_file(p, path, why);
	}
	closedir(dir);
	return err;
}

static int delete_old(struct prune *p, char *why)
{
	const struct dirent *entry;
	char path[PATH_MAX];
	int err = 0;
	DIR *dir;

	for (const uint64_t *file = p->chain->index->files;
	     err == 0 && *file < p->base.number; file++) {
		backup_chain_name_file(p->chain, *file, path);
		err = delete_file(p, path, why);
	}
	if (err < 0)
		return err;
	dir = opendir(p->chain->path);
	if (dir == NULL)
		return backup_fail(why, "cannot read the folder '%s': %s",
				   p->chain->path, strerror(errno));
	fsync(dirfd(dir));
	while (err == 0 && (entry = readdir(dir)) != NULL) {
		snprintf(path, sizeof(path), "%s/%.32s", p->chain->path,
			 entry->d_name);
		if (strncmp(entry->d_name, "packs-", strlen("packs-")) == 0)
			err = prune_packs(p, path, why);
	}
	closedir(dir);
	return err;
}

/* The earlier entries of the base's file stay, and so must their packs. */
static void keep_file(struct prune *p)
{
	uint64_t file = backup_index_file(p->chain->index, p->base.number);
	char why[BACKUP_WHY_BYTES];
	struct backup_head first;

	if (backup_chain_read(p->chain, file, &first, NULL, why) == 0)
		p->base.time_ms = MIN(p->base.time_ms, first.time_ms);
	p->base.number = file;
}

/* Finds what stays of a chain. p->base.number remains 0 if it has no point that old. */
static int plan(struct prune *p, uint64_t time_ms,
		void (*progress)(uint64_t bytes), char *why)
{
	struct backup_head point;

	if (backup_chain_find(p->chain, time_ms, BACKUP_POINT, &point, why) < 0)
		return -1;
	if (point.number == 0)
		return 0;
	if (backup_chain_verify_point(p->chain, &point, progress, &p->base,
				      why) < 0)
		return -1;
	keep_file(p);
	return find_kept(p, progress, why);
}

int backup_prune(const struct backup_chain *chain, uint64_t time_ms,
		 void (*progress)(uint64_t bytes),
		 struct backup_pruned *ret_pruned, char why[BACKUP_WHY_BYTES])
{
	struct {
		struct backup_chain chain;
		struct prune prune;
	} * shards;
	struct backup_head point;
	int err;

	if (backup_chain_find(chain, time_ms, BACKUP_POINT, &point, why) < 0)
		return -1;
	*ret_pruned = (struct backup_pruned){ .time_ms = point.time_ms };
	if (point.number == 0)
		return 0;
	shards = calloc(PETAL_LANES, sizeof(*shards));
	if (shards == NULL)
		return backup_fail(why, "there is no memory");
	err = backup_chain_check_parts(chain, &point, why);
	for (unsigned i = 0; err == 0 && i < PETAL_LANES; i++) {
		shards[i].prune.chain = i == 0 ? chain : &shards[i].chain;
		shards[i].prune.pruned = ret_pruned;
		if (i > 0)
			err = backup_chain_scan_shard(&shards[i].chain, chain,
						      i, why);
		if (err == 0)
			err = plan(&shards[i].prune,
				   i == 0 ? time_ms : point.time_ms, progress,
				   why);
	}
	for (unsigned i = 0; i < PETAL_LANES; i++) {
		if (err == 0 && shards[i].prune.base.number != 0)
			err = delete_old(&shards[i].prune, why);
		free(shards[i].prune.rows);
		backup_chain_fini(&shards[i].chain);
	}
	free(shards);
	return err;
}
