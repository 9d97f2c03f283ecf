/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Opens the journal, or says why it cannot. A damaged journal is set aside
 * whole, and is deleted when the other members have filled a new one.
 *
 * A node with a damaged journal begins a new one. If it refused to start, the
 * cluster would lack its vote and its copies. Price: it must get each whole log
 * again, even for one damaged batch.
 */
#include "fabric/daemon/storage/journal.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#include "fabric/daemon/storage/files.h"
#include "fabric/config/replace.h"
#include "fabric/daemon/storage/promise_file.h"
#include "fabric/daemon/host/logging.h"
#include "fabric/daemon/storage/promise_writer.h"
#include "fabric/daemon/storage/trail.h"
#include "fabric/program/folder.h"
#include "fabric/program/holder.h"
#include "fabric/replica/storage/suspect_logs.h"
#include "fabric/replica/epoch/loss.h"
#include "fabric/replica/loop/replica.h"
#include "fabric/replica/core/slots.h"
#include "fabric/replica/storage/rewrite.h"
#include "shm/clock.h"
#include "shm/error.h"

#define DAMAGE_BYTES 1400u
#define PATH_BYTES (PATH_MAX + 32)
#define LONG_BYTES (UINT64_C(1) << 30) /* such a journal may take seconds */
#define LOCK_TRIES 100 /* of 20 ms, for the last writes of a dead petald */

static pid_t find_holder(const struct daemon *d)
{
	char path[PATH_MAX + 16];

	snprintf(path, sizeof(path), "%s/journal.0", d->node.config.dir);
	return petal_file_holder(path);
}

static const char *say_holder(const struct daemon *d, char *text, size_t bytes)
{
	pid_t pid = find_holder(d);

	if (pid == 0)
		return "another petald holds it";
	snprintf(text, bytes, "another petald holds it, process %d", (int)pid);
	return text;
}

/* Says whose journal it is, because it is not this node's. */
static const char *say_whose(const struct daemon *d, char *text, size_t bytes)
{
	int64_t node = petal_journal_node(d->node.config.dir);

	if (node < 0)
		return "it belongs to another cluster or node";
	if (node != d->node.config.self)
		snprintf(text, bytes,
			 "it belongs to node %" PRIi64
			 ", and the configuration says node = %u",
			 node, (unsigned)d->node.config.self);
	else
		snprintf(text, bytes,
			 "it belongs to another cluster than '%s', which the "
			 "configuration names",
			 d->node.config.cluster);
	return text;
}

static int say_journal(const struct daemon *d, int err)
{
	const char *why = petal_strerror(err);
	struct statvfs disk;
	char room[160];

	if (err == -EOPNOTSUPP && d->journal_why[0] != '\0') {
		daemon_say(DAEMON_ERROR,
			   "journal_engine is io_uring, which is not "
			   "available: %s",
			   d->journal_why);
		return err;
	}
	if (err == -EBUSY)
		why = say_holder(d, room, sizeof(room));
	else if (err == -PETAL_EVERSION)
		why = "it was written by another version of petald";
	else if (err == -PETAL_EAUTH)
		why = say_whose(d, room, sizeof(room));
	else if (err == -ENOSPC && statvfs(d->node.config.dir, &disk) == 0) {
		snprintf(room, sizeof(room),
			 "%s: it needs %" PRIu64
			 " KiB, and the disk has %" PRIu64 " free",
			 why, d->node.config.journal_bytes >> 10,
			 (uint64_t)disk.f_bavail * disk.f_frsize >> 10);
		why = room;
	}
	daemon_say(DAEMON_ERROR, "cannot open the journal in '%s': %s",
		   d->node.config.dir, why);
	return err;
}

/* Describes what is damaged, and where. */
static void describe(const struct daemon *d,
		     const struct petal_journal_damage *damage,
		     char text[DAMAGE_BYTES])
{
	const struct petal_journal_range *range = &damage->range;
	char at[64] = "";
	int used;

	if (damage->file_offset != 0)
		snprintf(at, sizeof(at), " at byte %" PRIu64,
			 damage->file_offset);
	used = snprintf(text, DAMAGE_BYTES,
			"the journal '%.900s/journal.0' is damaged: batch "
			"%" PRIu64 ", which was durable, cannot be read%s",
			d->node.config.dir, damage->sequence, at);
	if (damage->named)
		snprintf(text + used, DAMAGE_BYTES - (size_t)used,
			 "; it had lsn %" PRIu64 " to %" PRIu64
			 " of ring id %" PRIu64 " (epoch %" PRIu32
			 ", position %" PRIu64 " to %" PRIu64 ")",
			 range->from_lsn, range->to_lsn,
			 PETAL_RUNS_KEY_RING(range->ring), range->epoch,
			 range->from_pos, range->to_pos);
}

/* The last name is deleted last, because it says that there is a damaged journal. */
static const char *const damaged_names[][2] = {
	{ "bases.damaged.2", DAEMON_JOURNAL_DAMAGED ".2" },
	{ "bases.damaged", DAEMON_JOURNAL_DAMAGED },
};

static const char *path_of(const char *dir, const char *name,
			   char path[PATH_BYTES])
{
	snprintf(path, PATH_BYTES, "%s/%s", dir, name);
	return path;
}

static bool keeps_damaged(const char *dir)
{
	char path[PATH_BYTES];

	return access(path_of(dir, DAEMON_JOURNAL_DAMAGED, path), F_OK) == 0;
}

/*
 * The damaged file is kept as it is, because nobody knows yet which records the
 * other members have. They fill a new journal, which has no vote until then.
 * The first damaged journal and the latest one are kept.
 */
static int set_aside(struct daemon *d,
		     const struct petal_journal_damage *damage)
{
	const char *dir = d->node.config.dir;
	const char *const *names = damaged_names[!keeps_damaged(dir)];
	char from[PATH_BYTES], to[PATH_BYTES], text[DAMAGE_BYTES];

	describe(d, damage, text);
	if (rename(path_of(dir, "journal.0", from),
		   path_of(dir, names[1], to)) < 0) {
		daemon_say(DAEMON_ERROR,
			   "%s; nothing was written, and it cannot be kept as "
			   "'%s' (%s): move it away, and start again",
			   text, to, strerrordesc_np(errno));
		return -PETAL_ECORRUPT;
	}
	daemon_say(DAEMON_WARNING,
		   "%s; nothing was written: it is kept as '%s' until the "
		   "other members have filled a new one",
		   text, to);
	/* The new journal would overwrite the older records of the damaged one. */
	if (petal_journal_bases_are_marked(d->node.journal))
		rename(path_of(dir, "bases.0", from),
		       path_of(dir, names[0], to));
	return 0;
}

/* Runs in a thread, because the loop must not wait for the disk. */
static void *delete_damaged(void *dir)
{
	char path[PATH_BYTES];

	for (unsigned i = 0; i < 4; i++)
		unlink(path_of(dir, damaged_names[i / 2][i % 2], path));
	free(dir);
	return NULL;
}

/* The damaged journal may have records that a ring has lost. */
static bool has_loss(const struct replica *node)
{
	for (unsigned i = 0; i < node->slots_end; i++) {
		if (replica_slots_is_current(&node->rings[i]) &&
		    replica_loss_is_unconfirmed(&node->rings[i].config))
			return true;
	}
	return false;
}

void daemon_journal_step(struct daemon *d)
{
	pthread_t thread;
	char *dir;

	if (!d->damaged.is_kept || d->node.now_ns < d->damaged.look_ns)
		return;
	d->damaged.look_ns = d->node.now_ns + PETAL_S(1);
	if (!replica_suspect_logs_has_all(&d->node) || has_loss(&d->node) ||
	    (dir = strdup(d->node.config.dir)) == NULL)
		return;
	if (pthread_create(&thread, NULL, delete_damaged, dir) != 0) {
		free(dir);
		return;
	}
	pthread_detach(thread);
	d->damaged.is_kept = false;
	daemon_say(
		DAEMON_NOTICE,
		"the new journal has all rings, so '%.900s/" DAEMON_JOURNAL_DAMAGED
		"' is deleted: check the disk",
		d->node.config.dir);
}

static int open_file(struct daemon *d,
		     const struct petal_journal_options *options)
{
	struct timespec pause = { .tv_nsec = (long)PETAL_MS(20) };
	int err, tries = 0;

	do {
		err = petal_journal_open_by(options,
					    d->node.config.journal_engine,
					    &d->node.journal, d->journal_why);
		if (err == -EBUSY)
			nanosleep(&pause, NULL);
	} while (err == -EBUSY && ++tries < LOCK_TRIES);
	return err;
}

/*
 * Logs why the journal may be slower than expected, unless an operator has
 * chosen its engine.
 */
static void say_engine(const struct daemon *d)
{
	struct petal_journal_stats stats;

	petal_journal_stats(d->node.journal, &stats);
	if (d->node.config.journal_engine == PETAL_JOURNAL_AUTO &&
	    strcmp(stats.engine, "io_uring") != 0)
		daemon_say(DAEMON_NOTICE,
			   "the journal's engine is %s, because %s",
			   stats.engine, d->journal_why);
}

/*
 * Logs that a large journal is opened, which may take seconds. A small journal
 * takes no time, and a failed start is told in one sentence.
 */
static void say_long_start(const struct daemon *d)
{
	char path[PATH_MAX + 16];

	if (d->node.config.journal_bytes < LONG_BYTES)
		return;
	snprintf(path, sizeof(path), "%s/journal.0", d->node.config.dir);
	daemon_say(DAEMON_INFO, "%s the journal '%s' of %" PRIu64 " MiB",
		   access(path, F_OK) == 0 ? "reads" : "makes, and fills,",
		   path, d->node.config.journal_bytes >> 20);
}

/*
 * A start opens the gateway and the keeper before the journal. If another
 * petald has them, the holder of the journal tells which process that is.
 */
bool daemon_journal_is_held(const struct daemon *d)
{
	if (find_holder(d) == 0)
		return false;
	say_journal(d, -EBUSY);
	return true;
}

static int open_promise(struct daemon *d)
{
	int err = petal_promise_open(d->node.config.dir, &d->node.promise);

	return err < 0 ? daemon_say_failed("read the votes of this node in",
					   d->node.config.dir, err)
		       : 0;
}

/* Opens the file with the size that it has, because journal_bytes has changed. */
static int open_as_it_is(struct daemon *d,
			 struct petal_journal_options *options)
{
	char path[PATH_MAX + 16];
	struct stat file;

	snprintf(path, sizeof(path), "%s/journal.0", d->node.config.dir);
	if (stat(path, &file) < 0)
		return -errno;
	options->bytes = (uint64_t)file.st_size;
	return open_file(d, options);
}

/* Reads the logs again if replica_tidy() has returned 1 as @err. */
static int reopen(struct daemon *d, struct petal_journal_options *options,
		  int err)
{
	if (err <= 0)
		return err;
	replica_unrestore(&d->node);
	petal_journal_close(d->node.journal);
	d->node.journal = NULL;
	if (options->trail != NULL)
		*options->trail = (struct petal_journal_trail){ 0 };
	err = open_file(d, options);
	return err == 0 ? replica_restore(&d->node) : err;
}

/* A journal that exists opens wherever it is, because its data must not be locked in. */
static int check_disk(const struct daemon *d)
{
	const struct petal_config *config = &d->node.config;
	char path[PATH_BYTES];

	snprintf(path, sizeof(path), "%s/journal.0", config->dir);
	if (config->allow_memory_journal ||
	    !cli_folder_is_in_memory(config->dir) || access(path, F_OK) == 0)
		return 0;
	daemon_say(
		DAEMON_ERROR,
		"cannot create the journal in '%s', which is in memory: expected dir on a "
		"disk, or allow_memory_journal = yes for data that a reboot may erase",
		config->dir);
	return -EMEDIUMTYPE;
}

int daemon_journal_open(struct daemon *d, const uint8_t cluster[16])
{
	struct petal_journal_options options = {
		.dir = d->node.config.dir,
		.bytes = d->node.config.journal_bytes,
		.node = d->node.config.self,
		.direct = true,
		.trail = daemon_trail_open(d),
	};
	struct petal_journal_damage damage;
	int err = check_disk(d);

	if (err < 0)
		return err;
	d->journal_wanted_bytes = options.bytes;
	memcpy(options.cluster, cluster, sizeof(options.cluster));
	say_long_start(d);
	err = open_file(d, &options);
	if (err == -PETAL_EGEOMETRY)
		err = open_as_it_is(d, &options);
	if (err < 0)
		return say_journal(d, err);
	/*
	 * The file of promises names logs by which this node must not speak.
	 * The journal's lock protects this file, too.
	 */
	err = open_promise(d);
	if (err < 0)
		return err;
	d->node.birth = petal_file_birth(d->node.promise.fd);
	d->node.is_overwritten = daemon_files_are_overwritten(&d->node);
	err = replica_restore(&d->node);
	if (err == -PETAL_ECORRUPT &&
	    petal_journal_damage(d->node.journal, &damage) == 0) {
		err = set_aside(d, &damage);
		if (err < 0)
			return err;
		replica_unrestore(&d->node);
		petal_journal_close(d->node.journal);
		d->node.journal = NULL;
		options.bytes = d->node.config.journal_bytes;
		err = open_file(d, &options);
		if (err == 0)
			err = replica_restore(&d->node);
	}
	if (err == 0)
		err = reopen(d, &options, replica_tidy(&d->node, &options));
	if (err < 0)
		return say_journal(d, err);
	d->damaged.is_kept = d->damaged.was_kept = keeps_damaged(options.dir);
	d->scribe = daemon_scribe_open(&d->node.promise);
	say_engine(d);
	return 0;
}
