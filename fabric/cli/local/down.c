/* SPDX-License-Identifier: Apache-2.0 */
/*
 * petal down: asks all petalds of a directory to end, and waits until they have written to disk
 * what only their memory had. The nodes are not our children, so only their logs say how they
 * ended.
 */
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "fabric/cli/local/cluster.h"
#include "fabric/program/cli.h"
#include "shm/clock.h"
#include "shm/error.h"

#define LOOK_MS 100
#define SILENCE_NS PETAL_S(2)
#define LIMIT_NS PETAL_S(60) /* without a new line about the stop */

/* The stop of a node, as its log tells it. */
struct stop {
	FILE *log; /* NULL: petal up has not started this node */
	bool has_begun;
	int status; /* of petald; -1: not said yet */
};

/* Before the signal, and as a descriptor, because logrotate may rename the file. */
static struct stop open_stop(const struct cli_petal *node)
{
	struct stop stop = { .log = fopen(node->log, "re"), .status = -1 };

	if (stop.log != NULL)
		fseek(stop.log, 0, SEEK_END);
	return stop;
}

/* Repeats the new lines about a stop that is slow or fails. Returns whether there were any. */
static bool read_stop(struct stop *stop, const char *name)
{
	static const char program[] = " petald: ", end[] = "end: status ";
	bool has_news = false;
	char line[4096];

	if (stop->log == NULL)
		return false;
	clearerr(stop->log);
	while (fgets(line, sizeof(line), stop->log) != NULL) {
		const char *text = strstr(line, program);

		if (text == NULL)
			continue;
		text += strlen(program);
		if (strncmp(text, end, strlen(end)) == 0) {
			stop->status =
				(int)strtol(text + strlen(end), NULL, 10);
		} else if (strstr(text, "stop: asked to end") == text) {
			stop->has_begun = true;
		} else if (strstr(text, "stop: ") == text) {
			fprintf(stderr, "petal down: node '%s': %s", name,
				text + strlen("stop: "));
			has_news = true;
		}
	}
	return has_news;
}

/* Returns whether the node has ended in order. Otherwise the reason was said. */
static bool await(const char *name, int pidfd, struct stop *stop)
{
	struct pollfd end = { .fd = pidfd, .events = POLLIN };
	uint64_t news_ns = petal_clock_now_ns();
	bool has_ended = false, is_said = false;

	while (!has_ended) {
		uint64_t quiet_ns;

		has_ended = poll(&end, 1, LOOK_MS) == 1;
		if (read_stop(stop, name))
			news_ns = petal_clock_now_ns();
		quiet_ns = petal_clock_now_ns() - news_ns;
		if (has_ended || quiet_ns < SILENCE_NS)
			continue;
		/* A disk that hangs may keep the process, although it has given up. */
		if (stop->status > 0)
			break;
		if (!is_said)
			fprintf(stderr,
				"petal down: waits for node '%s' to end\n",
				name);
		is_said = true;
		if (quiet_ns > LIMIT_NS) {
			fprintf(stderr,
				"petal down: node '%s' has not ended after %d s\n",
				name, (int)(LIMIT_NS / PETAL_S(1)));
			return false;
		}
	}
	if (stop->status > 0)
		fprintf(stderr,
			"petal down: the stop of node '%s' has failed, with status %d\n",
			name, stop->status);
	else if (stop->status < 0 && stop->has_begun)
		fprintf(stderr,
			"petal down: node '%s' has died during its stop, so its disk "
			"may lack records\n",
			name);
	else
		return true;
	return false;
}

static void usage(FILE *to)
{
	fputs("Usage: petal down [DIR]\n\n"
	      "Stops the nodes that petal up has started, "
	      "and keeps their messages.\n\n" CLI_CLUSTER_HELP,
	      to);
}

int cli_down(int argc, char **argv)
{
	static struct cli_cluster cluster;
	int pidfds[PETAL_MEMBER_MAX] = { 0 };
	struct stop stops[PETAL_MEMBER_MAX] = { 0 };
	unsigned count = 0;
	const char *dir;
	int code = cli_cluster_read(argc, argv, usage, &dir);

	if (code >= 0)
		return code;
	if (!cli_cluster_open(dir, &cluster))
		return 1;
	code = 0;
	/* All are asked at once, so that no ring gets another primary in between. */
	for (unsigned i = 0; i < cluster.node_count; i++) {
		stops[i] = open_stop(&cluster.nodes[i]);
		pidfds[i] = cli_cluster_petald(&cluster.nodes[i]);
		if (pidfds[i] > 0 && syscall(SYS_pidfd_send_signal, pidfds[i],
					     SIGTERM, NULL, 0) < 0)
			pidfds[i] = errno == ESRCH ? 0 : -errno;
		if (pidfds[i] >= 0)
			continue;
		fprintf(stderr,
			"petal down: cannot end node '%s', whose directory is "
			"'%s': %s\n",
			cluster.nodes[i].name, cluster.nodes[i].dir,
			petal_strerror(pidfds[i]));
		code = 1;
	}
	for (unsigned i = 0; i < cluster.node_count; i++) {
		if (pidfds[i] > 0 &&
		    await(cluster.nodes[i].name, pidfds[i], &stops[i]))
			count++;
		else if (pidfds[i] > 0)
			code = 1;
		if (stops[i].log != NULL)
			fclose(stops[i].log);
	}
	if (count > 0)
		printf("%u node%s of '%s' ha%s ended\n", count,
		       count == 1 ? "" : "s", dir, count == 1 ? "s" : "ve");
	else if (code == 0)
		printf("no node runs in '%s'\n", dir);
	cli_cluster_close(&cluster);
	return code;
}
