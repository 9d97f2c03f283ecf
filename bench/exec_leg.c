/* SPDX-License-Identifier: Apache-2.0 */
#include "bench/exec_leg.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <poll.h>
#include <regex.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "bench/method/delay.h"
#include "bench/method/note.h"
#include "shm/clock.h"

#define LIMIT_NS PETAL_S(60) /* ends a hang only */
#define IDLE_MS 2000
/* The namespaces have no other interfaces, so these addresses reach nobody else. */
#define NEAR "10.77.0.1"
#define FAR "10.77.0.2"

struct play {
	const struct exec_site *site;
	const struct exec_work *work;
	enum exec_way way;
	struct exec_leg *leg;
	struct petal_nest nest;
	uint64_t end_ns;
	char group[PATH_MAX]; /* the cgroup with the quota, or "" */
	unsigned loops; /* the first children, which only keep CPUs busy */
	cpu_set_t cpus; /* all that we may use */
};

/* The start of a file, or "". The next call overwrites it. */
static const char *text_of(const char *path)
{
	static char text[1 << 16];
	FILE *file = fopen(path, "re");

	text[file ? fread(text, 1, sizeof(text) - 1, file) : 0] = '\0';
	if (file)
		fclose(file);
	return text;
}

static const char *text_of_process(pid_t pid, const char *file)
{
	char path[64];

	snprintf(path, sizeof(path), "/proc/%d/%s", (int)pid, file);
	return text_of(path);
}

static const char *said(const struct play *play, const char *name)
{
	char file[32], path[PETAL_NEST_PATH];

	snprintf(file, sizeof(file), "%s.log", name);
	petal_nest_path(&play->nest, file, path);
	return text_of(path);
}

/* The first group of the first match, or 0. */
static double number_in(const char *text, const char *pattern)
{
	regmatch_t groups[2];
	regex_t regex;
	double number = 0;

	if (regcomp(&regex, pattern, REG_EXTENDED) != 0)
		return 0;
	if (regexec(&regex, text, 2, groups, 0) == 0)
		number = strtod(text + groups[1].rm_so, NULL);
	regfree(&regex);
	return number;
}

static int fail(struct play *play, const char *name, const char *what)
{
	char last[120];

	petal_nest_words(&play->nest, name, last, sizeof(last));
	petal_note_add(play->leg->words, EXEC_WORDS_BYTES, "the %s %s: %s",
		       name, what, last);
	return -ECHILD;
}

static int lack(struct play *play, const char *what)
{
	petal_note_add(play->leg->words, EXEC_WORDS_BYTES, "it needs %s", what);
	return -ENOTSUP;
}

/* --- the place --- */

static bool put(const char *folder, const char *name, const char *text)
{
	char path[PATH_MAX + 32];
	bool is_put;
	int fd;

	snprintf(path, sizeof(path), "%s/%s", folder, name);
	fd = open(path, O_WRONLY | O_CLOEXEC);
	if (fd < 0)
		return false;
	is_put = write(fd, text, strlen(text)) > 0;
	close(fd);
	return is_put;
}

/* The new cgroup is below our own, so that all limits of the caller still hold. */
static bool open_quota_in(struct play *play, const char *mount,
			  const char *mark, const char *file, const char *quota)
{
	const char *own = strstr(text_of("/proc/self/cgroup"), mark);

	if (!own)
		return false;
	own += strlen(mark);
	snprintf(play->group, sizeof(play->group), "%s/%.*s/petalith-bench-%d",
		 mount, (int)strcspn(own, "\n"), own, (int)getpid());
	if (mkdir(play->group, 0755) == 0 && put(play->group, file, quota))
		return true;
	rmdir(play->group);
	play->group[0] = '\0';
	return false;
}

static int open_quota(struct play *play)
{
	const char *v1 = "/sys/fs/cgroup/cpu", *v1_file = "cpu.cfs_quota_us";

	if (open_quota_in(play, v1, ":cpu:/", v1_file, "50000") ||
	    open_quota_in(play, v1, ":cpu,cpuacct:/", v1_file, "50000") ||
	    open_quota_in(play, "/sys/fs/cgroup", "0::/", "cpu.max",
			  "50000 100000"))
		return 0;
	return lack(play, "a cgroup with the controller cpu below its own");
}

static int open_network(struct play *play)
{
	if (petal_delay_unshare() < 0 ||
	    petal_delay_configure("ip", "link set lo up\n") < 0)
		return lack(play, "network namespaces and iproute2");
	return 0;
}

/* Leaves the server in the present namespace, and moves us to a new one. */
static int move_away(struct play *play)
{
	int far = open("/proc/self/ns/net", O_RDONLY | O_CLOEXEC), near = -1;
	int err = open_network(play);
	char commands[200];

	snprintf(commands, sizeof(commands),
		 "link add near type veth peer name far netns %d\n"
		 "address add " NEAR "/24 dev near\nlink set near up\n",
		 (int)play->nest.children[play->nest.count - 1]);
	if (err == 0)
		near = open("/proc/self/ns/net", O_RDONLY | O_CLOEXEC);
	if (err == 0 &&
	    (petal_delay_configure("ip", commands) < 0 ||
	     setns(far, CLONE_NEWNET) < 0 ||
	     petal_delay_configure("ip", "address add " FAR "/24 dev far\n"
					 "link set far up\n") < 0 ||
	     setns(near, CLONE_NEWNET) < 0))
		err = lack(play, "veth");
	if (far >= 0)
		close(far);
	if (near >= 0)
		close(near);
	return err;
}

/* --- the processes --- */

/* @side: 0 for the client, 1 for a server. */
static int start(struct play *play, const char *name, const char *command,
		 unsigned side)
{
	const enum exec_place place = play->work->place;
	char line[2048];
	const char *argv[] = { "/bin/sh", "-ec", line, play->group, NULL };
	cpu_set_t one;
	int err;

	snprintf(line, sizeof(line), "%sHOST=%s N=%u UNIX=%s RUN='%s%s'\n%s",
		 play->group[0] ? "echo $$ >\"$0\"/cgroup.procs\n" : "",
		 place == EXEC_VETH ? FAR : "127.0.0.1", play->work->size,
		 play->way == EXEC_UNIX ? "yes" : "",
		 play->way == EXEC_RINGS ? "./petal exec " : "",
		 play->way != EXEC_RINGS ? ""
		 : place == EXEC_VETH    ? "--folder . --"
					 : "--",
		 command);
	CPU_ZERO(&one);
	CPU_SET((size_t)play->site->cpus[place == EXEC_ONE_CPU ? 0 : side],
		&one);
	if (place == EXEC_BUSY && play->loops == 2)
		CPU_SET((size_t)play->site->cpus[!side], &one);
	if (place != EXEC_FREE)
		sched_setaffinity(0, sizeof(one), &one);
	err = petal_nest_start(&play->nest, name, argv, NULL);
	sched_setaffinity(0, sizeof(play->cpus), &play->cpus);
	return err;
}

static bool nap(const struct play *play, int ms)
{
	poll(NULL, 0, ms);
	return !petal_nest_stopped() && petal_clock_now_ns() < play->end_ns;
}

static bool lives(const struct play *play)
{
	return petal_nest_check(&play->nest, play->nest.count - 1, 1) == 0;
}

/* Waits for the end of the process that was started last. */
static int finish(struct play *play, const char *name)
{
	siginfo_t info = { 0 };

	while (lives(play))
		if (!nap(play, 20))
			return fail(play, name, "has not ended");
	waitid(P_PID, (id_t)play->nest.children[play->nest.count - 1], &info,
	       WEXITED | WNOWAIT);
	return info.si_status == 0 ? 0 : fail(play, name, "has failed");
}

/* A connection for a try would be the only one that some servers take. */
static bool listens(const struct play *play, unsigned port)
{
	char path[PETAL_NEST_PATH], line[32];

	petal_nest_path(&play->nest, "socket", path);
	snprintf(line, sizeof(line), ":%04X 00000000:0000 0A", port);
	return play->way == EXEC_UNIX
		       ? access(path, F_OK) == 0
		       : strstr(text_of("/proc/self/net/tcp"), line) != NULL;
}

static int serve(struct play *play, unsigned at)
{
	const struct exec_server *server = play->work->servers[at];
	int err = 0;

	if (server->prepare) {
		err = start(play, "preparation", server->prepare, 1);
		if (err == 0)
			err = finish(play, "preparation");
	}
	if (err == 0)
		err = start(play, "server", server->command, 1);
	while (err == 0 && (!listens(play, EXEC_PORT + at) ||
			    (server->ready &&
			     !strstr(said(play, "server"), server->ready))))
		if (!lives(play) || !nap(play, 10))
			err = fail(play, "server", "does not listen");
	return err;
}

/* --- the counters --- */

/* Includes the children that have ended, such as the backends of PostgreSQL. */
static double cpu_ns(const struct play *play)
{
	double ticks = 0;

	for (unsigned i = play->loops; i < play->nest.count; i++) {
		const char *stat =
			text_of_process(play->nest.children[i], "stat");
		const char *at = strrchr(stat, ')');

		/* The fields 16 and 17 are cutime and cstime. */
		for (unsigned field = 3; at && field <= 17; field++) {
			at = strchr(at + 1, ' ');
			if (at && field >= 16)
				ticks += strtod(at, NULL);
		}
	}
	return (double)petal_nest_cpu_ns(&play->nest, play->loops,
					 play->nest.count - play->loops) +
	       ticks * 1e9 / (double)sysconf(_SC_CLK_TCK);
}

static double packets(const struct play *play)
{
	const char *text = text_of("/proc/self/net/dev");

	if (play->work->place != EXEC_VETH)
		return number_in(text, " lo: *[0-9]+ +([0-9]+)");
	return number_in(text, " near: *[0-9]+ +([0-9]+)") +
	       number_in(
		       strstr(text, " near:") ? strstr(text, " near:") : "",
		       "^ near: *[0-9]+ +[0-9]+ +[0-9]+ +[0-9]+ +[0-9]+ +[0-9]+ "
		       "+[0-9]+ +[0-9]+ +[0-9]+ +([0-9]+)");
}

static double wakes(const struct play *play)
{
	double sum = 0;

	for (unsigned i = 0; i < play->nest.count; i++) {
		char pattern[64];
		glob_t threads;

		snprintf(pattern, sizeof(pattern), "/proc/%d/task/*/status",
			 (int)play->nest.children[i]);
		if (glob(pattern, 0, NULL, &threads) != 0)
			continue;
		for (size_t t = 0; t < threads.gl_pathc; t++)
			sum += number_in(
				text_of(threads.gl_pathv[t]),
				"\nvoluntary_ctxt_switches:\t([0-9]+)");
		globfree(&threads);
	}
	return sum;
}

static int watch_idle(struct play *play)
{
	struct exec_leg *leg = play->leg;

	while (!strstr(said(play, "client"), "idle\n"))
		if (!lives(play) || !nap(play, 20))
			return fail(play, "client", "has not connected");
	nap(play, IDLE_MS / 2);
	leg->wakes = -wakes(play);
	nap(play, IDLE_MS);
	leg->wakes = (leg->wakes + wakes(play)) * 1000 / IDLE_MS;
	for (unsigned i = 0; i < play->nest.count; i++)
		leg->memory_bytes +=
			1024 * number_in(text_of_process(play->nest.children[i],
							 "smaps_rollup"),
					 "\nPss: +([0-9]+)");
	return petal_nest_check(&play->nest, 0, play->nest.count) == 0
		       ? 0
		       : fail(play, "server", "or the client has ended");
}

static int read_result(struct play *play)
{
	const struct exec_client *client = play->work->client;
	const char *text = said(play, "client");
	const char *fault = client->fault ? strstr(text, client->fault) : NULL;
	struct exec_leg *leg = play->leg;
	double seconds = client->rate ? 0 : number_in(text, client->seconds);

	if (fault) {
		petal_note_add(leg->words, EXEC_WORDS_BYTES,
			       "the client says: %.*s",
			       (int)strcspn(fault, "\n"), fault);
		return -ECHILD;
	}
	leg->count = client->count ? number_in(text, client->count)
				   : play->work->size;
	leg->rate = client->rate  ? number_in(text, client->rate)
		    : seconds > 0 ? leg->count / seconds
				  : 0;
	return leg->count > 0 && leg->rate > 0
		       ? 0
		       : fail(play, "client", "has printed no rate");
}

static int measure(struct play *play)
{
	const struct exec_work *work = play->work;
	double before_ns = cpu_ns(play), before = packets(play);
	int err = start(play, "client", work->command, 0);

	if (err == 0)
		err = work->stays ? watch_idle(play) : finish(play, "client");
	if (err < 0)
		return err;
	/* A server needs a moment to collect the child that served the client. */
	nap(play, 30);
	play->leg->cpu_ns = cpu_ns(play) - before_ns;
	play->leg->packets = packets(play) - before;
	return read_result(play);
}

static int play_all(struct play *play)
{
	const struct exec_work *work = play->work;
	char path[PETAL_NEST_PATH];
	int err = open_network(play);

	petal_nest_path(&play->nest, "petal", path);
	if (err == 0 && symlink(play->site->petal, path) < 0)
		err = -errno;
	if (err == 0 && work->place == EXEC_QUOTA)
		err = open_quota(play);
	for (; work->place == EXEC_BUSY && play->loops < 2 && err == 0;
	     play->loops++)
		err = start(play, "loop", "while :; do :; done", play->loops);
	for (unsigned i = 0; i < 2 && work->servers[i] && err == 0; i++)
		err = serve(play, i);
	if (err == 0 && work->place == EXEC_VETH)
		err = move_away(play);
	return err < 0 ? err : measure(play);
}

static void close_quota(struct play *play)
{
	for (unsigned i = 0; i < play->nest.count; i++)
		petal_nest_kill(&play->nest, i);
	for (unsigned i = 0; i < 500 && rmdir(play->group) < 0; i++)
		poll(NULL, 0, 10);
}

int exec_leg_run(const struct exec_site *site, const struct exec_work *work,
		 enum exec_way way, struct exec_leg *leg)
{
	struct play play = { .site = site,
			     .work = work,
			     .way = way,
			     .leg = leg,
			     .end_ns = petal_clock_now_ns() + LIMIT_NS };
	int err = petal_nest_open(&play.nest, site->kept.dir);

	*leg = (struct exec_leg){ 0 };
	sched_getaffinity(0, sizeof(play.cpus), &play.cpus);
	if (err == 0)
		err = play_all(&play);
	if (err < 0 && leg->words[0] == '\0')
		petal_note_add(leg->words, EXEC_WORDS_BYTES, "%s",
			       strerrordesc_np(-err));
	if (play.group[0])
		close_quota(&play);
	petal_nest_close(&play.nest);
	return err;
}
