/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/local/cluster.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "fabric/config/config.h"
#include "fabric/node.h"
#include "fabric/program/cli.h"
#include "fabric/program/option.h"
#include "fabric/program/holder.h"
#include "fabric/ring/attach.h"
#include "shm/peer.h"

#define SUFFIX ".conf"

int cli_cluster_read(int argc, char **argv, void (*usage)(FILE *to),
		     const char **ret_dir)
{
	const char *command = argv[0];
	int code =
		cli_option_read(argc, argv, &(struct cli_option){ 0 }, usage);

	if (code >= 0)
		return code;
	*ret_dir = optind < argc ? argv[optind++] : CLI_CLUSTER_DIR;
	if (optind == argc)
		return -1;
	fprintf(stderr,
		"petal %s: unexpected argument '%s', expected at most one DIR\n",
		command, argv[optind]);
	return 2;
}

static int is_config(const struct dirent *entry)
{
	size_t length = strlen(entry->d_name);

	return entry->d_name[0] != '.' && length > strlen(SUFFIX) &&
	       strcmp(entry->d_name + length - strlen(SUFFIX), SUFFIX) == 0;
}

static bool add_node(struct cli_cluster *c, const char *file)
{
	struct cli_petal *node = &c->nodes[c->node_count];
	char path[PATH_MAX + 256], name[NAME_MAX + 1],
		error[PETAL_CONFIG_ERROR_BYTES];
	static struct petal_config config;

	if (c->node_count == PETAL_MEMBER_MAX) {
		fprintf(stderr, "petal: '%s' has more than %u configurations\n",
			c->called, PETAL_MEMBER_MAX);
		return false;
	}
	snprintf(path, sizeof(path), "%s/%s", c->called, file);
	if (petal_config_load(path, &config, error) < 0) {
		fprintf(stderr, "petal: %s\n", error);
		return false;
	}
	if (!config.allow_same_host) {
		fprintf(stderr,
			"petal: '%s' is for a host of its own, expected "
			"'allow_same_host = yes', as petal init -n writes it\n",
			path);
		return false;
	}
	snprintf(name, sizeof(name), "%.*s",
		 (int)(strlen(file) - strlen(SUFFIX)), file);
	node->number = config.self;
	if (cli_petal_init(node, c->dir, name) < 0 ||
	    snprintf(node->dir, PATH_MAX, "%s%s%s",
		     config.dir[0] == '/' ? "" : c->dir,
		     config.dir[0] == '/' ? "" : "/", config.dir) >= PATH_MAX) {
		fprintf(stderr, "petal: the path of '%s' is too long\n",
			c->called);
		return false;
	}
	c->node_count++;
	return true;
}

static bool find_nodes(struct cli_cluster *c)
{
	struct dirent **files = NULL;
	int count = scandir(c->dir, &files, is_config, versionsort);
	bool good = count > 0;

	for (int i = 0; i < count; i++) {
		good = good && add_node(c, files[i]->d_name);
		free(files[i]);
	}
	free(files);
	if (count <= 0)
		fprintf(stderr,
			"petal: there is no cluster in '%s': petal init makes "
			"one\n",
			c->called);
	return good;
}

bool cli_cluster_open(const char *dir, struct cli_cluster *ret_cluster)
{
	struct cli_cluster *c = ret_cluster;

	memset(c, 0, sizeof(*c));
	c->called = dir;
	c->lock_fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (c->lock_fd < 0 && errno != ENOENT) {
		fprintf(stderr, "petal: cannot open '%s': %s\n", dir,
			strerrordesc_np(errno));
		return false;
	}
	if (c->lock_fd >= 0 &&
	    cli_petal_lock(c->lock_fd, 2000) == -EWOULDBLOCK) {
		fprintf(stderr,
			"petal: waits for another petal that is at work in '%s'\n",
			dir);
		while (flock(c->lock_fd, LOCK_EX) < 0 && errno == EINTR)
			continue;
	}
	if (realpath(dir, c->dir) == NULL)
		c->dir[0] = '\0';
	if (find_nodes(c))
		return true;
	cli_cluster_close(c);
	return false;
}

/*
 * A new journal has another name until it is complete. That name is looked at
 * first, because the file may be renamed meanwhile.
 */
static pid_t find_holder(const struct cli_petal *node)
{
	static const char *const names[] = { "journal.0.new", "journal.0" };
	char path[PATH_MAX + 16];
	pid_t pid = 0;

	for (unsigned i = 0; i < 2 && pid == 0; i++) {
		snprintf(path, sizeof(path), "%s/%s", node->dir, names[i]);
		pid = petal_file_holder(path);
	}
	return pid;
}

int cli_cluster_petald(const struct cli_petal *node)
{
	struct petal_node attached;
	struct petal_peer peer;
	int err, pid;

	err = petal_node_attach_within(node->dir, PETAL_NODE_BRIEF_NS,
				       &attached);
	if (err == -EACCES)
		return err;
	if (err == 0) {
		err = petal_peer_watch_socket(attached.fd, &peer);
		petal_node_detach(&attached);
		return err == -ESRCH ? 0 : err < 0 ? err : petal_peer_fd(&peer);
	}
	pid = find_holder(node);
	if (pid == 0)
		return 0;
	err = (int)syscall(SYS_pidfd_open, pid, 0);
	if (err < 0)
		return errno == ESRCH ? 0 : -errno;
	/* Another process may have the number by now. */
	if (find_holder(node) == pid)
		return err;
	close(err);
	return 0;
}

void cli_cluster_close(struct cli_cluster *c)
{
	if (c->lock_fd >= 0)
		close(c->lock_fd);
	c->lock_fd = -1;
}
