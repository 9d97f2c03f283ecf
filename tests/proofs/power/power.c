/* SPDX-License-Identifier: Apache-2.0 */

/*
 * The first process of a kernel whose disk loses its power.
 *
 *   power FS DIRECT SEED BATCHES SUBSETS OUT
 *
 * ubda holds a file system, and ubdc the same one; ubdb takes the log, ubdd
 * what a cut changes. The journal works on ubda behind dm-log-writes. Then
 * ubdc follows the log, entry by entry, and at each place where the power may
 * have gone, a snapshot of it is mounted, and the journal in it is opened. In
 * the end dm-flakey lets writes fail, and then lets them vanish.
 *
 * OUT is a directory of the host: "begun" says that this kernel runs, "said"
 * what went wrong, "result" is one line of JSON. Every end is a power off.
 */

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/reboot.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/utsname.h>

#include "shm/error.h"
#include "tests/proofs/power/chain.h"
#include "tests/proofs/power/mapper.h"
#include "tests/proofs/power/write_log.h"

#define OUT "/mnt/out"
#define DISK "/mnt/disk"
#define MODULES "/usr/lib/uml/modules"

enum {
	/* It ends a hang. A whole life can take longer on a busy machine. */
	STEP_SECONDS = 280,
	/* The kernel takes a ring apart some time after its end. */
	UNMOUNT_TRIES = 2000,
	FLAKEY_BATCHES = 8,
	TOLD_MAX = 8,
	/* Of how many cuts one is opened twice. */
	AGAIN_SHARE = 8,
};

/* What an earlier line of the log has promised. */
struct promise {
	bool begun;
	bool made;
	unsigned int acked;
	unsigned int trimmed;
};

static struct {
	const char *fs;
	bool direct;
	uint64_t seed;
	unsigned int batches;
	unsigned int subsets;
} job;

static struct {
	unsigned int cuts;
	unsigned int subsets;
	unsigned int writes;
	unsigned int flushes;
	unsigned int marks;
	unsigned int failed;
	unsigned int dropped;
	unsigned int refused;
	unsigned int vanished;
	char engine[16];
	bool direct;
} result;

static struct chain chain;
static uint64_t sectors;
static int log_fd, base_fd;

__attribute__((noreturn)) static void power_off(void)
{
	sync();
	reboot(RB_POWER_OFF);
	abort();
}

__attribute__((noreturn)) static void give_up(const char *what, int err)
{
	fprintf(stderr, "%s: %s\n", what, petal_error_name(err));
	power_off();
}

static void need(const char *what, int err)
{
	if (err)
		give_up(what, err);
}

static void wrong(const char *where, unsigned int at, const char *why, int err)
{
	if (result.failed++ < TOLD_MAX)
		fprintf(stderr, "%s, seed %lu, %s %u: %s (%s)\n", job.fs,
			(unsigned long)job.seed, where, at, why,
			err ? petal_error_name(err) : "0");
}

/*
 * The machine.
 */

static void begin(const char *out)
{
	int fd;

	if (mount("none", "/mnt", "tmpfs", 0, "") || mkdir(OUT, 0755) ||
	    mkdir(DISK, 0755) || mount("none", OUT, "hostfs", 0, out))
		power_off();
	fd = open(OUT "/said", O_WRONLY | O_CREAT | O_APPEND, 0644);
	if (fd < 0 || dup2(fd, 2) < 0)
		power_off();
	close(open(OUT "/begun", O_WRONLY | O_CREAT, 0644));
}

static void module_load(const char *release, const char *name)
{
	char path[256];
	int fd;

	snprintf(path, sizeof(path), MODULES "/%s/kernel/drivers/md/%s.ko",
		 release, name);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0 || (syscall(SYS_finit_module, fd, "", 0) && errno != EEXIST))
		give_up(name, -errno);
	close(fd);
}

static void modules_load(void)
{
	static const char *const names[] = {
		"dm-mod",      "dm-bufio",  "dm-log-writes",
		"dm-snapshot", "dm-flakey",
	};
	struct utsname name;

	uname(&name);
	for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
		module_load(name.release, names[i]);
}

static int device_open(const char *path)
{
	int fd = open(path, O_RDWR | O_CLOEXEC);

	if (fd < 0)
		give_up(path, -errno);
	return fd;
}

static int disk_mount(const char *device)
{
	return mount(device, DISK, job.fs, MS_NOATIME, "") ? -errno : 0;
}

static int disk_unmount(void)
{
	for (unsigned int i = 0; i < UNMOUNT_TRIES; i++) {
		if (!umount2(DISK, 0))
			return 0;
		if (errno != EBUSY)
			break;
		usleep(1000);
	}
	return -errno;
}

/*
 * What is written, and what the log says of it.
 */

static void mark(const char *text)
{
	char message[sizeof("mark ") + WRITE_LOG_MARK_BYTES];

	snprintf(message, sizeof(message), "mark %s", text);
	need("mark", mapper_message("power", message));
}

static void mark_counts(const struct chain *now)
{
	char text[WRITE_LOG_MARK_BYTES];

	snprintf(text, sizeof(text), "a%u,%u", now->acked, now->trimmed);
	mark(text);
}

static void promise_take(struct promise *promise, const char *text)
{
	if (!strcmp(text, "begun"))
		promise->begun = true;
	else if (!strcmp(text, "made"))
		promise->made = true;
	else if (*text == 'a')
		sscanf(text, "a%u,%u", &promise->acked, &promise->trimmed);
}

static void stats_take(void)
{
	struct petal_journal_stats stats;

	petal_journal_stats(chain.journal, &stats);
	snprintf(result.engine, sizeof(result.engine), "%s", stats.engine);
	result.direct = stats.direct;
}

static void journal_live(void)
{
	char device[MAPPER_PATH_BYTES];
	const char *why;
	int err;

	need("dm-log-writes", mapper_create("power", sectors, "log-writes",
					    "/dev/ubda /dev/ubdb", device));
	need("the first mount", disk_mount(device));
	sync();
	mark("begun");
	why = chain_open(&chain, DISK, job.direct, &err);
	if (why)
		give_up(why, err);
	mark("made");
	stats_take();
	chain.told = mark_counts;
	need("a journal at work", chain_write(&chain, job.batches));
	if (chain.refused)
		give_up("a write was refused", -EIO);
	chain.told = NULL;
	chain_close(&chain);
	need("the first end", disk_unmount());
	need("the end of the log", mapper_remove("power"));
}

/*
 * Power cuts.
 */

/* What is found once is found again, and what was dropped stays so. */
static const char *again(int *ret_err)
{
	unsigned int first = chain.first;
	unsigned int end = chain.end;
	const char *why = chain_open(&chain, DISK, job.direct, ret_err);

	if (why)
		return why;
	chain_close(&chain);
	return chain.first == first && chain.end == end
		       ? NULL
		       : "opened again it gives back something else";
}

static const char *journal_judge(const struct promise *promise, int *ret_err)
{
	struct petal_journal_stats stats;
	const char *why;

	*ret_err = 0;
	if (promise->made && access(DISK "/journal.0", F_OK))
		return "the journal that was made is not there";
	chain.acked = promise->acked;
	chain.trimmed = promise->trimmed;
	why = chain_open(&chain, DISK, job.direct, ret_err);
	if (why)
		return why;
	petal_journal_stats(chain.journal, &stats);
	chain_close(&chain);
	/* It takes as long again, and shows most where something was dropped. */
	if (!stats.dropped_batches && result.cuts % AGAIN_SHARE)
		return NULL;
	result.dropped += stats.dropped_batches != 0;
	return again(ret_err);
}

static uint64_t chance(uint64_t below)
{
	static uint64_t state;

	state = (state ^ job.seed) * UINT64_C(6364136223846793005) +
		UINT64_C(1442695040888963407);
	return (state >> 32) % below;
}

/* What a cut leaves of writes in flight: all of one, a part, or nothing. */
static void flying_apply(const char *device,
			 const struct write_log_entry *flying,
			 unsigned int count)
{
	int fd = device_open(device);

	for (unsigned int i = 0; i < count; i++) {
		uint64_t most = flying[i].sectors;
		/* The first 4 KiB have the superblock, and no file system mounts a torn one. */
		bool may_tear = flying[i].sector >= 8;
		uint64_t left = may_tear && chance(2) ? chance(most + 1) : most;

		if (chance(3))
			need("a write in flight",
			     write_log_apply(log_fd, &flying[i], left, fd));
	}
	need("writes in flight", fsync(fd) ? -errno : 0);
	close(fd);
}

static void cut(const struct promise *promise, unsigned int at,
		const struct write_log_entry *flying, unsigned int count)
{
	char device[MAPPER_PATH_BYTES];
	const char *why = NULL;
	int err;

	alarm(STEP_SECONDS);
	need("the disk as it was", fdatasync(base_fd) ? -errno : 0);
	need("dm-snapshot", mapper_create("cut", sectors, "snapshot",
					  "/dev/ubdc /dev/ubdd N 8", device));
	if (count)
		flying_apply(device, flying, count);
	err = disk_mount(device);
	if (err) {
		wrong("cut", at, "the file system cannot be mounted", err);
	} else {
		why = journal_judge(promise, &err);
		if (why)
			wrong(count ? "writes lost before" : "cut", at, why,
			      err);
		need("the end of a cut", disk_unmount());
	}
	need("the end of a snapshot", mapper_remove("cut"));
	result.cuts++;
}

/* Plain writes from @at on that lie in the log before the same flush. */
static unsigned int group(const struct write_log_entry *entries, int count,
			  int at)
{
	unsigned int length = 0;

	while (at < count && !entries[at].mark && !entries[at].flush &&
	       !entries[at].fua && !entries[at].discard) {
		length++;
		at++;
	}
	return length;
}

static void entry_count(const struct write_log_entry *entry)
{
	result.marks += entry->mark;
	result.flushes += entry->flush || entry->fua;
	result.writes += entry->sectors != 0 && !entry->mark;
}

/* The power goes before the flush that a group of writes waits for. */
static void group_cuts(const struct promise *promise, unsigned int at,
		       const struct write_log_entry *group, unsigned int count)
{
	for (unsigned int i = 0; promise->begun && i < job.subsets; i++) {
		cut(promise, at, group, count);
		result.subsets++;
	}
}

static void power_cuts(void)
{
	struct write_log_entry *entries;
	struct promise promise = { 0 };
	unsigned int grouped = 0;
	int count = write_log_read(log_fd, &entries);

	if (count < 0)
		give_up("the log of writes", count);
	for (int i = 0; i < count; i++) {
		const struct write_log_entry *entry = &entries[i];

		if (!grouped) {
			grouped = group(entries, count, i);
			if (grouped)
				group_cuts(&promise, (unsigned int)i, entry,
					   grouped);
		}
		if (grouped)
			grouped--;
		if (entry->mark)
			promise_take(&promise, entry->text);
		entry_count(entry);
		need("the log's next write",
		     write_log_apply(log_fd, entry, entry->sectors, base_fd));
		/* A mark that follows promises more of the same disk. */
		if (promise.begun && (i + 1 == count || !entries[i + 1].mark))
			cut(&promise, (unsigned int)i, NULL, 0);
	}
	free(entries);
}

/*
 * Disks that fail.
 */

static void flakey(const char *how)
{
	char parameters[64];

	snprintf(parameters, sizeof(parameters), "/dev/ubdc 0 %s", how);
	need("dm-flakey",
	     mapper_reload("flakey", sectors, "flakey", parameters));
}

/* More of the chain on a disk that is well, and then is not. */
static const char *fail(const char *how, unsigned int *ret_well, int *ret_err)
{
	char device[MAPPER_PATH_BYTES];
	const char *why;

	need("dm-flakey", mapper_create("flakey", sectors, "flakey",
					"/dev/ubdc 0 3600 0", device));
	need("a mount before a failure", disk_mount(device));
	why = chain_open(&chain, DISK, job.direct, ret_err);
	if (!why) {
		chain.next = chain.acked;
		*ret_well = chain.next + FLAKEY_BATCHES;
		*ret_err = chain_write(&chain, *ret_well);
		flakey(how);
		if (!*ret_err)
			*ret_err =
				chain_write(&chain, *ret_well + FLAKEY_BATCHES);
		if (*ret_err)
			why = "a disk that fails stops the journal";
		chain_close(&chain);
	}
	need("the end before dm-flakey's", disk_unmount());
	need("the end of dm-flakey", mapper_remove("flakey"));
	return why;
}

static const char *after_failure(int *ret_err)
{
	const char *why;

	*ret_err = disk_mount("/dev/ubdc");
	if (*ret_err)
		return "after a failure the file system cannot be mounted";
	why = chain_open(&chain, DISK, job.direct, ret_err);
	chain_close(&chain);
	need("the end after a failure", disk_unmount());
	return why;
}

/* Writes that fail are not acknowledged, nor is any that follows. */
static const char *errors(int *ret_err)
{
	unsigned int well;
	const char *why = fail("0 1 1 error_writes", &well, ret_err);

	if (why)
		return why;
	result.refused = chain.refused;
	if (chain.acked != well || !chain.refused)
		return "a write that failed was acknowledged";
	chain.refused = 0;
	return after_failure(ret_err);
}

/* A disk that lies loses what it was given then, and nothing of before. */
static const char *lies(int *ret_err)
{
	unsigned int well, trimmed;
	const char *why = fail("0 1 1 drop_writes", &well, ret_err);

	if (why)
		return why;
	result.vanished = chain.acked - well;
	trimmed = well < CHAIN_KEPT ? 0 : well - CHAIN_KEPT;
	if (chain.trimmed > trimmed)
		chain.trimmed = trimmed;
	chain.acked = well;
	return after_failure(ret_err);
}

static void disk_failures(void)
{
	const char *why;
	int err = 0;

	alarm(STEP_SECONDS);
	chain.acked = job.batches;
	why = errors(&err);
	if (!why)
		why = lies(&err);
	if (why)
		wrong("disk that fails, after batch", job.batches, why, err);
}

/*
 * All of it.
 */

static void too_late(int number)
{
	static const char text[] = "a step does not end\n";

	(void)number;
	if (write(STDERR_FILENO, text, sizeof(text) - 1) > 0)
		fsync(STDERR_FILENO);
	reboot(RB_POWER_OFF); /* NOLINT(bugprone-signal-handler): a system call */
}

static void job_take(char **argv)
{
	job.fs = argv[1];
	job.direct = *argv[2] == '1';
	job.seed = strtoull(argv[3], NULL, 10);
	job.batches = (unsigned int)strtoul(argv[4], NULL, 10);
	job.subsets = (unsigned int)strtoul(argv[5], NULL, 10);
	if (job.batches > CHAIN_BATCHES_MAX - 4 * FLAKEY_BATCHES)
		give_up("so many batches", -EINVAL);
	chain_make(&chain, job.seed, job.batches + 4 * FLAKEY_BATCHES);
}

static void devices_open(void)
{
	uint64_t bytes;

	log_fd = device_open("/dev/ubdb");
	base_fd = device_open("/dev/ubdc");
	if (ioctl(base_fd, BLKGETSIZE64, &bytes))
		give_up("the size of ubdc", -errno);
	sectors = bytes / 512;
}

static void result_write(void)
{
	FILE *file = fopen(OUT "/result", "w");

	if (!file)
		give_up("the result", -errno);
	fprintf(file,
		"{\"tried\": %u, \"failed\": %u, \"subsets\": %u, "
		"\"batches\": %u, \"writes\": %u, \"flushes\": %u, "
		"\"marks\": %u, \"dropped\": %u, \"refused\": %u, \"vanished\": %u, "
		"\"engine\": \"%s\", \"direct\": %s}\n",
		result.cuts, result.failed, result.subsets, job.batches,
		result.writes, result.flushes, result.marks, result.dropped,
		result.refused, result.vanished, result.engine,
		result.direct ? "true" : "false");
	fclose(file);
}

int main(int argc, char **argv)
{
	/* The kernel puts what it has of its own behind these. */
	if (getpid() != 1 || argc < 7) {
		fprintf(stderr, "only as the first process of a kernel\n");
		return 2;
	}
	begin(argv[6]);
	signal(SIGALRM, too_late);
	alarm(STEP_SECONDS);
	job_take(argv);
	modules_load();
	devices_open();
	journal_live();
	power_cuts();
	disk_failures();
	result_write();
	power_off();
}
