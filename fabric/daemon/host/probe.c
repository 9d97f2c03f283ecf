/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests the libfabric provider before anything is opened: does it do, at our
 * own address, what the levels above local need? A child process answers, and
 * this process asks. The child has ended before the journal is opened. A
 * provider that passes is noted in DIR/probe, so that a restart does not repeat
 * the test. The note's second line says whether completions may count, and why.
 */
#include "fabric/daemon/host/probe.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fabric/config/notes.h"
#include "fabric/daemon/host/logging.h"
#include "fabric/wire/probe/probe.h"
#include "shm/clock.h"
#include "shm/error.h"

#define CHILD_NS PETAL_S(600)
#define QUIET_NS PETAL_S(2)
#define BOOT_PATH "/proc/sys/kernel/random/boot_id"

/* The child's report: where it listens, or why it cannot. */
struct ready {
	int32_t err;
	char address[80];
};

static const char *own_address(const struct daemon *d)
{
	return d->own.member.address;
}

/*
 * Names what was tested. With another release, libfabric, boot, address or
 * provider, the test is repeated.
 */
static void name_trial(const struct daemon *d, char *line, size_t size)
{
	char boot[40] = "?";
	int fd = open(BOOT_PATH, O_RDONLY | O_CLOEXEC);
	ssize_t got = fd < 0 ? -1 : read(fd, boot, sizeof(boot) - 1);

	if (fd >= 0)
		close(fd);
	boot[got > 0 ? (size_t)got : 1] = '\0';
	boot[strcspn(boot, "\n")] = '\0';
	snprintf(line, size, "petald %s, libfabric %x, boot %s, %s, %s\n",
		 PETAL_VERSION, petal_wire_version(), boot, own_address(d),
		 d->node.config.provider);
}

static void name_note(const struct daemon *d, char path[PATH_MAX + 16])
{
	snprintf(path, PATH_MAX + 16, "%s/" PETAL_NOTE_PROBE,
		 d->node.config.dir);
}

/* @ret_verdict: the note's second line */
static bool read_note(const struct daemon *d,
		      char ret_verdict[DAEMON_VERDICT_BYTES])
{
	char path[PATH_MAX + 16], wanted[256], found[256];
	FILE *note;
	bool same;

	name_note(d, path);
	name_trial(d, wanted, sizeof(wanted));
	note = fopen(path, "re");
	if (note == NULL)
		return false;
	same = fgets(found, sizeof(found), note) != NULL &&
	       strcmp(found, wanted) == 0 &&
	       fgets(ret_verdict, DAEMON_VERDICT_BYTES, note) != NULL &&
	       strchr(ret_verdict, '\n') != NULL;
	fclose(note);
	return same;
}

bool daemon_probe_completes(const struct daemon *d)
{
	return strncmp(d->verdict, PETAL_NOTE_COMPLETES,
		       strlen(PETAL_NOTE_COMPLETES)) == 0;
}

/*
 * A note that is cut off does not count. Without a note the next start only
 * takes longer.
 */
void daemon_probe_note(const struct daemon *d)
{
	char path[PATH_MAX + 16], line[256], verdict[DAEMON_VERDICT_BYTES];
	FILE *note;

	if (read_note(d, verdict))
		return;
	name_note(d, path);
	name_trial(d, line, sizeof(line));
	note = fopen(path, "we");
	if (note == NULL)
		return;
	fputs(line, note);
	fputs(d->verdict, note);
	fclose(note);
}

/*
 * Answers as long as the parent asks. If that takes long, somebody at a
 * terminal is told why.
 */
static void answer(struct petal_probe_answerer *answerer, const char *provider)
{
	uint64_t since_ns = petal_clock_now_ns();

	if (petal_probe_answer(answerer, -1, since_ns + QUIET_NS) != -ETIMEDOUT)
		return;
	if (isatty(STDERR_FILENO))
		daemon_say(DAEMON_NOTICE,
			   "still tests the provider '%s', which takes long "
			   "on a busy machine",
			   provider);
	petal_probe_answer(answerer, -1, since_ns + CHILD_NS);
}

static void be_child(const struct petal_probe_options *options,
		     const char *provider, pid_t parent, int fd)
{
	struct petal_probe_answerer *answerer;
	struct ready ready = { 0 };

	prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (getppid() != parent)
		_exit(1);
	ready.err = petal_probe_open(options, &answerer);
	if (ready.err == 0)
		strncpy(ready.address, petal_probe_address(answerer),
			sizeof(ready.address) - 1);
	if (write(fd, &ready, sizeof(ready)) == sizeof(ready) && ready.err == 0)
		answer(answerer, provider);
	_exit(0);
}

static int try_provider(const struct petal_probe_options *options,
			const char *provider, struct petal_probe_row *row)
{
	struct petal_probe_asker *asker;
	int err = petal_probe_call(options, &asker);

	if (err < 0)
		return err;
	err = petal_probe_ask(asker, provider, row);
	petal_probe_hang_up(asker);
	return err;
}

static int say_listen(const struct daemon *d, int err)
{
	bool is_loopback = strncmp(own_address(d), "127.", 4) == 0 ||
			   strncmp(own_address(d), "[::1]", 5) == 0;

	daemon_say(
		DAEMON_ERROR, "cannot listen for nodes at '%s': %s%s",
		own_address(d), petal_wire_strerror(err),
		err == -EADDRNOTAVAIL
			? is_loopback && strcmp(d->node.config.provider,
						"tcp") != 0
				  ? ": an RDMA adapter has no loopback "
				    "address, expected its own"
				  : ": expected an address of this host in the "
				    "section that 'node' of [petal] names"
			: "");
	return err;
}

/* The parent's part of the test. The child reports through the pipe @fd. */
static int be_parent(const struct daemon *d,
		     struct petal_probe_options *options, int fd,
		     struct petal_probe_row *row)
{
	struct ready ready;
	int err;

	if (read(fd, &ready, sizeof(ready)) != sizeof(ready))
		ready.err = -ECHILD;
	if (ready.err < 0)
		return say_listen(d, ready.err);
	ready.address[sizeof(ready.address) - 1] = '\0';
	options->peer = ready.address;
	err = try_provider(options, d->node.config.provider, row);
	if (err < 0)
		daemon_say(DAEMON_ERROR, "cannot test the provider '%s': %s",
			   d->node.config.provider, petal_strerror(err));
	return err;
}

static int judge(const struct daemon *d, const struct petal_probe_row *row)
{
	char why[PETAL_PROBE_WORDS_BYTES];

	if (row->status == -ENODATA) {
		daemon_say(DAEMON_ERROR,
			   "libfabric has no provider '%s' for '%s' "
			   "(fi_info lists them)",
			   row->provider, own_address(d));
		return row->status;
	}
	if (row->status == -EOPNOTSUPP) {
		daemon_say(DAEMON_ERROR,
			   "the provider '%s' has no connections with "
			   "one-sided writes, which durable rings need",
			   row->provider);
		return row->status;
	}
	if (row->status == -EADDRNOTAVAIL || row->status == -EMSGSIZE ||
	    row->status == -EPROTONOSUPPORT)
		return say_listen(d, row->status);
	if (petal_probe_replicates(row, why))
		return 0;
	daemon_say(DAEMON_ERROR,
		   "the provider '%s' cannot carry levels mem2, mem3, disk2 "
		   "and disk3 at '%s': %s",
		   row->provider, own_address(d), why);
	return -EOPNOTSUPP;
}

static void note_verdict(struct daemon *d, const struct petal_probe_row *row)
{
	char words[PETAL_PROBE_WORDS_BYTES];
	bool counts = petal_probe_completes(row, words);

	snprintf(d->verdict, sizeof(d->verdict), "%s%s\n",
		 counts ? PETAL_NOTE_COMPLETES : PETAL_NOTE_ANSWERS, words);
}

static int run_trial(struct daemon *d, struct petal_probe_options *options)
{
	const pid_t parent = getpid();
	struct petal_probe_row row;
	int ends[2], err;
	pid_t child;

	if (pipe2(ends, O_CLOEXEC) < 0)
		return -errno;
	child = fork();
	if (child == 0)
		be_child(options, d->node.config.provider, parent, ends[1]);
	close(ends[1]);
	if (child < 0) {
		err = say_listen(d, -errno);
	} else {
		err = be_parent(d, options, ends[0], &row);
		kill(child, SIGKILL);
		waitpid(child, NULL, 0);
	}
	close(ends[0]);
	if (err < 0)
		return err;
	note_verdict(d, &row);
	return judge(d, &row);
}

int daemon_probe(struct daemon *d, const uint8_t cluster[16])
{
	struct petal_probe_options options = { .quick = true };
	const char *address = own_address(d);
	const char *colon = strrchr(address, ':');
	char host[PETAL_MEMBER_ADDRESS_BYTES + 2];
	int err;

	/*
	 * If the address makes no sense, the code that listens there says so.
	 */
	if (colon == NULL || read_note(d, d->verdict))
		return 0;
	snprintf(host, sizeof(host), "%.*s:0", (int)(colon - address), address);
	options.listen = host;
	memcpy(options.cluster, cluster, sizeof(options.cluster));
	/* Only this process and its child take part. */
	randombytes_buf(options.key, sizeof(options.key));
	err = run_trial(d, &options);
	sodium_memzero(&options, sizeof(options));
	return err;
}
