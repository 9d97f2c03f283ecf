/* SPDX-License-Identifier: Apache-2.0 */
/*
 * petal up: starts those nodes of a directory that do not run, and waits until all of them serve.
 * The petalds have sessions of their own, so they outlive this command and its terminal.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include <jansson.h>

#include "fabric/config/quote.h"
#include "fabric/cli/local/cluster.h"
#include "fabric/cli/local/welcome.h"
#include "fabric/program/ask.h"
#include "fabric/program/cli.h"
#include "fabric/program/program.h"
#include "fabric/ring/attach.h"
#include "shm/clock.h"
#include "shm/error.h"

#define LOOK_NS PETAL_MS(50)
#define SILENCE_NS PETAL_S(2)
#define LIMIT_NS PETAL_S(60) /* after all nodes have started */
#define WHY_BYTES 384
#define HOPELESS (-2)

extern char **environ;

struct up {
	struct cli_cluster cluster;
	char petald[PATH_MAX];
	int pidfds[PETAL_MEMBER_MAX];
};

/* Start. */

static int spawn(const struct up *up, const struct cli_petal *node)
{
	char config[NAME_MAX + 8];
	char *argv[] = { (char *)up->petald,    (char *)"--config",      config,
			 (char *)"--directory", (char *)up->cluster.dir, NULL };
	posix_spawn_file_actions_t files;
	posix_spawnattr_t how;
	pid_t pid = 0;
	int err;

	snprintf(config, sizeof(config), "%s.conf", node->name);
	posix_spawnattr_init(&how);
	posix_spawnattr_setflags(&how, POSIX_SPAWN_SETSID);
	posix_spawn_file_actions_init(&files);
	posix_spawn_file_actions_addopen(&files, STDIN_FILENO, "/dev/null",
					 O_RDONLY, 0);
	posix_spawn_file_actions_addopen(&files, STDOUT_FILENO, node->log,
					 O_WRONLY | O_CREAT | O_APPEND, 0600);
	posix_spawn_file_actions_adddup2(&files, STDOUT_FILENO, STDERR_FILENO);
	/* A lock or a pipe of our starter must not live as long as the node. */
	posix_spawn_file_actions_addclosefrom_np(&files, STDERR_FILENO + 1);
	err = posix_spawn(&pid, up->petald, &files, &how, argv, environ);
	posix_spawn_file_actions_destroy(&files);
	posix_spawnattr_destroy(&how);
	return err != 0 ? -err : pid;
}

/* Returns whether the node runs or starts. */
static bool start(struct up *up, unsigned i)
{
	struct cli_petal *node = &up->cluster.nodes[i];
	int err = cli_cluster_petald(node);

	cli_petal_skip_log(node);
	if (err == 0) {
		node->pid = spawn(up, node);
		err = node->pid < 0
			      ? node->pid
			      : (int)syscall(SYS_pidfd_open, node->pid, 0);
		if (err == -1)
			err = -errno;
	}
	up->pidfds[i] = err;
	if (err < 0)
		fprintf(stderr, "petal up: cannot start node '%s': %s\n",
			node->name, petal_strerror(err));
	return err > 0;
}

/* Wait. */

/* Goes on with the petald that an interrupted petal up has started, if that one was faster. */
static bool adopt(struct up *up, unsigned i)
{
	int pidfd = cli_cluster_petald(&up->cluster.nodes[i]);

	if (pidfd <= 0)
		return false;
	/* Ours waits for the journal's lock, and would get it after the next petal down. */
	syscall(SYS_pidfd_send_signal, up->pidfds[i], SIGKILL, NULL, 0);
	close(up->pidfds[i]);
	up->pidfds[i] = pidfd;
	up->cluster.nodes[i].pid = 0;
	return true;
}

static bool has_ended(struct up *up, unsigned i)
{
	struct pollfd end = { .fd = up->pidfds[i], .events = POLLIN };
	const struct cli_petal *node = &up->cluster.nodes[i];
	char error[CLI_PETAL_ERROR_BYTES];

	if (poll(&end, 1, 0) != 1 || (node->pid != 0 && adopt(up, i)))
		return false;
	cli_petal_last_error(node, error);
	fprintf(stderr, "petal up: node '%s' has ended: %s\n", node->name,
		error);
	return true;
}

static bool has_file(const struct cli_cluster *c, const json_t *node)
{
	for (unsigned i = 0; i < c->node_count; i++) {
		if (c->nodes[i].number ==
		    json_integer_value(json_object_get(node, "node")))
			return true;
	}
	return false;
}

/* Finds out what a node still lacks. Returns false, with a sentence, if there is something. */
static bool judge(const struct cli_cluster *c, const char *dir,
		  const json_t *status, char why[WHY_BYTES])
{
	const json_t *registry = json_object_get(status, "registry");
	const json_t *line;
	size_t i;

	json_array_foreach (json_object_get(status, "nodes"), i, line) {
		if (json_is_true(json_object_get(line, "up")))
			continue;
		if (has_file(c, line))
			snprintf(why, WHY_BYTES,
				 "node '%s' is not connected yet",
				 cli_ask_text(line, "name"));
		else
			snprintf(
				why, WHY_BYTES,
				"node '%s' has no file in '%s': store the file that petal node add "
				"prints, or remove the node",
				cli_ask_text(line, "name"), c->called);
		return false;
	}
	if (json_integer_value(json_object_get(registry, "leader")) == 0 ||
	    json_is_true(json_object_get(registry, "joins")) ||
	    !json_is_true(json_object_get(status, "complete"))) {
		snprintf(why, WHY_BYTES,
			 "node '%s' knows no leader of the registry yet",
			 cli_ask_text(status, "name"));
		return false;
	}
	json_array_foreach (json_object_get(status, "rings"), i, line) {
		if (json_is_true(json_object_get(line, "served")))
			continue;
		snprintf(
			why, WHY_BYTES,
			"ring '%s' has no primary yet: 'petal recover --dir %s %s' "
			"says why",
			cli_ask_text(line, "name"),
			petal_quote(dir, (char[WHY_BYTES / 2]){ 0 },
				    WHY_BYTES / 2),
			cli_ask_text(line, "name"));
		return false;
	}
	return true;
}

/*
 * Returns 1 if the node serves, 0 if it lacks something, and -1 if it has not started yet.
 * HOPELESS: its configuration or its release is wrong.
 */
static int look(struct up *up, unsigned i, char why[WHY_BYTES])
{
	const struct cli_petal *node = &up->cluster.nodes[i];
	const char *stale;
	struct petal_node attached;
	json_t *status = NULL;
	int serves, err = petal_node_attach_within(node->dir, SILENCE_NS,
						   &attached);

	if (err == -ETIMEDOUT) {
		snprintf(why, WHY_BYTES, "node '%s' does not answer",
			 node->name);
		return 0;
	}
	if (err == -PETAL_EVERSION) {
		snprintf(
			why, WHY_BYTES,
			"node '%s' runs a release before 0.5.0: stop it with petal down",
			node->name);
		return HOPELESS;
	}
	if (err < 0) {
		snprintf(why, WHY_BYTES,
			 "node '%s' is starting; the first start fills its "
			 "journal",
			 node->name);
		return -1;
	}
	petal_node_status(&attached, &status);
	petal_node_detach(&attached);
	serves = judge(&up->cluster, node->dir, status, why);
	if (status != NULL &&
	    json_integer_value(json_object_get(status, "pid")) != node->pid &&
	    node->pid != 0)
		adopt(up, i);
	stale = cli_ask_text(status, "stale_address");
	if (stale[0] != '\0') {
		snprintf(why, WHY_BYTES, "%s", stale);
		serves = HOPELESS;
	}
	json_decref(status);
	return serves;
}

/* The least of all nodes, and the first reason for it. */
static int look_at_all(struct up *up, char why[WHY_BYTES])
{
	char reason[WHY_BYTES];
	int least = 1;

	for (unsigned i = 0; i < up->cluster.node_count && least >= 0; i++) {
		int serves = look(up, i, reason);

		if (serves >= least)
			continue;
		least = serves;
		strcpy(why, reason);
	}
	return least;
}

static bool has_any_ended(struct up *up)
{
	bool ended = false;

	for (unsigned i = 0; i < up->cluster.node_count; i++)
		ended |= has_ended(up, i);
	return ended;
}

/* Returns whether all nodes serve. Otherwise the reason was said. */
static bool await(struct up *up)
{
	const struct timespec pause = petal_clock_timespec(LOOK_NS);
	uint64_t say_ns = petal_clock_now_ns() + SILENCE_NS, started_ns = 0;
	uint64_t hope_ns = petal_clock_now_ns();
	char why[WHY_BYTES] = "", said[WHY_BYTES] = "";
	int serve;

	while ((serve = look_at_all(up, why)) != 1) {
		uint64_t now_ns = petal_clock_now_ns();

		if (has_any_ended(up))
			return false;
		if (serve == 0 && started_ns == 0)
			started_ns = now_ns;
		if (serve != HOPELESS)
			hope_ns = now_ns;
		/* A node that was just moved needs a moment to get the present list of nodes. */
		if (now_ns - hope_ns > 2 * SILENCE_NS ||
		    (started_ns != 0 && now_ns - started_ns > LIMIT_NS)) {
			fprintf(stderr, "petal up: gives up, because %s\n",
				why);
			return false;
		}
		if (now_ns >= say_ns && strcmp(why, said) != 0) {
			fprintf(stderr, "petal up: waits, because %s\n", why);
			strcpy(said, why);
		}
		nanosleep(&pause, NULL);
	}
	return true;
}

/* After a failure, waits until petal down can find each started node that has not ended. */
static void await_started(const struct up *up)
{
	uint64_t end_ns = petal_clock_now_ns() + LIMIT_NS;

	for (unsigned i = 0; i < up->cluster.node_count; i++) {
		struct pollfd end = { .fd = up->pidfds[i], .events = POLLIN };
		const struct cli_petal *node = &up->cluster.nodes[i];
		uint64_t say_ns = petal_clock_now_ns() + SILENCE_NS;
		int found = 0;

		while (node->pid > 0 && petal_clock_now_ns() < end_ns &&
		       (found = cli_cluster_petald(node)) == 0 &&
		       poll(&end, 1, (int)(LOOK_NS / PETAL_MS(1))) != 1) {
			if (petal_clock_now_ns() < say_ns)
				continue;
			fprintf(stderr,
				"petal up: waits, because node '%s' is starting\n",
				node->name);
			say_ns = UINT64_MAX;
		}
		if (found > 0)
			close(found);
	}
}

static void print_nodes(const struct cli_cluster *c)
{
	bool is_default = strcmp(c->called, CLI_CLUSTER_DIR) == 0;
	const char *first = PETAL_QUOTED(c->nodes[0].dir);

	printf("The cluster in '%s' serves programs of this host. The "
	       "directories of its nodes:\n\n",
	       c->called);
	for (unsigned i = 0; i < c->node_count; i++) {
		if (c->nodes[i].pid > 0)
			printf("  %s   started as process %d\n",
			       c->nodes[i].dir, c->nodes[i].pid);
		else
			printf("  %s   was running\n", c->nodes[i].dir);
	}
	printf("\nFor example:\n\n"
	       "  petal ring create jobs --dir %s   # makes a queue\n"
	       "  petal --dir %s                    # shows the cluster\n"
	       "  petal down%s%s\n",
	       first, first, is_default ? "" : " ",
	       is_default ? "" : PETAL_QUOTED(c->called));
}

static void usage(FILE *to)
{
	fputs("Usage: petal up [DIR]\n\n"
	      "Starts the nodes of a cluster on this host, "
	      "and returns when programs can connect.\n"
	      "The nodes run until petal down.\n"
	      "For a client key, source DIR/client.env.\n\n" CLI_CLUSTER_HELP,
	      to);
}

int cli_up(int argc, char **argv)
{
	static struct up up;
	const char *dir;
	int code = cli_cluster_read(argc, argv, usage, &dir);

	if (code >= 0)
		return code;
	if (!cli_program_beside("petald", up.petald)) {
		fprintf(stderr, "petal up: " CLI_PROGRAM_NO_PETALD "\n",
			up.petald);
		return 1;
	}
	if (!cli_cluster_open(dir, &up.cluster))
		return 1;
	/* A service manager hears of its own petald alone. */
	unsetenv("NOTIFY_SOCKET");
	code = 0;
	for (unsigned i = 0; i < up.cluster.node_count && code == 0; i++)
		code = start(&up, i) ? 0 : 1;
	if (code == 0 && !await(&up))
		code = 1;
	if (code == 0)
		print_nodes(&up.cluster);
	if (code == 0)
		cli_welcome(&up.cluster);
	else
		await_started(&up);
	cli_cluster_close(&up.cluster);
	return code;
}
