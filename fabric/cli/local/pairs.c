/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/local/pairs.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <jansson.h>
#include <libgen.h>
#include <signal.h>
#include <sodium.h>
#include <spawn.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "fabric/auth/keyring.h"
#include "fabric/cli/local/cluster.h"
#include "fabric/cli/local/ports.h"
#include "fabric/program/ask.h"
#include "fabric/program/patience.h"
#include "fabric/program/program.h"
#include "shm/clock.h"
#include "shm/error.h"

#define AGAIN_NS PETAL_MS(200)
#define QUIET_NS PETAL_S(2)
#define LIMIT_NS PETAL_S(180)

/* The keys of the node that runs on this host. */
struct pairs {
	const char *command;
	const char *dir;
	bool has_key, has_old_key, has_pairs;
	char path[PATH_MAX]; /* of the public keys */
	struct petal_roster roster;
};

static int fail(const char *command, const char *path, const char *why)
{
	fprintf(stderr, "petal %s: '%s': %s\n", command, path, why);
	return 1;
}

/* Makes the secret key, unless the file exists. */
static int make_entry(const char *command, const char *path, uint32_t node,
		      const char *name, struct petal_roster_entry *ret_entry)
{
	int err = access(path, F_OK) == 0 ? 0 : petal_seal_key_create(path);

	if (err == 0)
		err = petal_keyring_entry(path, node, name, ret_entry);
	return err == 0 ? 0 : fail(command, path, petal_keyring_strerror(err));
}

int cli_pairs_print(const char *config_path)
{
	static struct petal_keyring_files files;
	static struct petal_config config;
	char error[PETAL_CONFIG_ERROR_BYTES], path[2 * PATH_MAX];
	char folder[PATH_MAX];
	struct petal_roster_entry entry;
	const char *name = "";

	if (petal_config_load_keys(config_path, &config, &files, error) < 0) {
		fprintf(stderr, "petal key: %s\n", error);
		return 2;
	}
	if (files.node_key[0] == '\0')
		return fail("key", config_path,
			    "expected 'node_key' and 'public_keys' in [petal]");
	for (unsigned i = 0; i < config.node_count; i++) {
		if (config.nodes[i].member.node == config.self)
			name = config.nodes[i].member.name;
	}
	snprintf(folder, sizeof(folder), "%s", config_path);
	if (files.node_key[0] == '/')
		strcpy(path, files.node_key);
	else
		snprintf(path, sizeof(path), "%s/%s", dirname(folder),
			 files.node_key);
	if (make_entry("key", path, config.self, name, &entry) != 0)
		return 1;
	petal_roster_print(&entry, stdout);
	return 0;
}

/* Questions to petald. */

static int ask_once(const struct pairs *pairs, struct petal_node *node,
		    json_t *request, json_t **ret_answer)
{
	struct cli_patience patience;
	int err;

	cli_patience_begin(&patience, pairs->dir);
	err = petal_node_request(node, request, NULL, 0, ret_answer);
	cli_patience_end(&patience);
	return err;
}

/* Returns the answer, or NULL after a sentence. */
static json_t *ask(const struct pairs *pairs, json_t *request)
{
	const struct timespec pause = petal_clock_timespec(AGAIN_NS);
	uint64_t begun_ns = petal_clock_now_ns();
	json_t *answer = NULL;
	struct petal_node node;
	bool is_said = false;
	int err;

	if (cli_ask_attach(pairs->dir, &node) < 0) {
		json_decref(request);
		return NULL;
	}
	while ((err = ask_once(pairs, &node, request, &answer)) == -EAGAIN &&
	       petal_clock_now_ns() < begun_ns + LIMIT_NS) {
		if (!is_said && petal_clock_now_ns() > begun_ns + QUIET_NS) {
			fprintf(stderr, "petal %s: waits, because %s\n",
				pairs->command, node.error);
			is_said = true;
		}
		nanosleep(&pause, NULL);
	}
	if (err < 0)
		fprintf(stderr, "petal %s: %s\n", pairs->command,
			node.error[0] != '\0' ? node.error
					      : petal_strerror(err));
	petal_node_detach(&node);
	json_decref(request);
	return err < 0 ? NULL : answer;
}

static int read_pairs(const char *command, const char *dir, struct pairs *pairs)
{
	char why[PETAL_SETTINGS_ERROR_BYTES];
	json_t *answer;

	*pairs = (struct pairs){ .command = command, .dir = dir };
	answer = ask(pairs, json_pack("{s:s}", "op", "keys"));
	if (answer == NULL)
		return 1;
	pairs->has_key = json_is_true(json_object_get(answer, "key"));
	pairs->has_old_key = json_is_true(json_object_get(answer, "old_key"));
	pairs->has_pairs = json_is_true(json_object_get(answer, "node_key"));
	snprintf(pairs->path, sizeof(pairs->path), "%s",
		 cli_ask_text(answer, "public_keys"));
	json_decref(answer);
	if (pairs->has_pairs &&
	    petal_roster_read(pairs->path, &pairs->roster, why) < 0)
		return fail(command, pairs->path, why);
	return 0;
}

int cli_pairs_look(const char *dir, bool *ret_has_pairs)
{
	struct pairs pairs;

	if (read_pairs("node", dir, &pairs) != 0)
		return 1;
	*ret_has_pairs = pairs.has_pairs;
	return 0;
}

/* Revoking. */

static const struct petal_roster_entry *find(const struct pairs *pairs,
					     const char *node)
{
	const struct petal_roster_entry *entry =
		petal_roster_named(&pairs->roster, node);

	for (unsigned i = 0; entry == NULL && i < pairs->roster.count; i++) {
		if (strcmp(pairs->roster.entries[i].note, node) == 0)
			entry = &pairs->roster.entries[i];
	}
	return entry;
}

static int revoke_entry(const struct pairs *pairs,
			const struct petal_roster_entry *entry)
{
	char hex[PETAL_ROSTER_HEX_BYTES];
	json_t *answer;

	sodium_bin2hex(hex, sizeof(hex), entry->key, sizeof(entry->key));
	answer = ask(pairs,
		     json_pack("{s:s, s:s}", "op", "key-revoke", "key", hex));
	if (answer == NULL)
		return 1;
	json_decref(answer);
	/* The line has no effect any more, so a file that cannot be changed does no harm. */
	petal_roster_put(pairs->path, entry->name, NULL);
	printf("the key pair of node %s is revoked\n", entry->name);
	if (pairs->has_key || pairs->has_old_key)
		fprintf(stderr,
			"petal %s: the nodes still accept the cluster's key, "
			"which node %s may have, too\n",
			pairs->command, entry->name);
	return 0;
}

int cli_pairs_revoke(const char *dir, const char *node)
{
	const struct petal_roster_entry *entry;
	struct pairs pairs;

	if (read_pairs("key", dir, &pairs) != 0)
		return 1;
	if (!pairs.has_pairs)
		return fail("key", dir,
			    "this node uses no key pairs, expected 'node_key' "
			    "in its configuration");
	entry = node[0] == '\0' ? NULL : find(&pairs, node);
	if (entry != NULL)
		return revoke_entry(&pairs, entry);
	fprintf(stderr,
		"petal key: '%s' has no line for '%s', expected the number or "
		"the name of a node whose key is not revoked yet\n",
		pairs.path, node);
	return 1;
}

int cli_pairs_remove(const char *dir, uint32_t node, const char *name)
{
	const struct petal_roster_entry *entry;
	struct pairs pairs;
	char number[16];

	snprintf(number, sizeof(number), "%" PRIu32, node);
	if (read_pairs("node", dir, &pairs) == 0) {
		entry = find(&pairs, node == 0 ? name : number);
		if (entry == NULL || revoke_entry(&pairs, entry) == 0)
			return 0;
	}
	fprintf(stderr,
		"petal node: the key pair of the node may still be valid: run "
		"petal key --revoke %s\n",
		node == 0 ? name : number);
	return 1;
}

/* Adding. */

static int add_pair(const struct pairs *pairs, uint32_t node, const char *name,
		    const char *secret)
{
	const struct petal_roster_entry *present;
	struct petal_roster_entry entry;
	char number[16];
	int err;

	snprintf(number, sizeof(number), "%" PRIu32, node);
	present = petal_roster_named(&pairs->roster, number);
	if (present != NULL && strcmp(present->note, name) == 0 &&
	    !petal_keyring_is_revoked(pairs->dir, present->key))
		return 0;
	/* A removed node of the same name may have left its key. */
	if (petal_keyring_entry(secret, node, name, &entry) == 0 &&
	    petal_keyring_is_revoked(pairs->dir, entry.key))
		unlink(secret);
	if (make_entry("node", secret, node, name, &entry) != 0)
		return 1;
	present = petal_roster_owner(&pairs->roster, entry.key);
	if (present != NULL && strcmp(present->name, number) != 0)
		return fail("node", secret,
			    "this key belongs to another node: move the file "
			    "away, and run the same command again");
	err = petal_roster_put(pairs->path, number, &entry);
	if (err < 0)
		return fail("node", pairs->path, petal_strerror(err));
	return 0;
}

int cli_pairs_add(const char *dir, uint32_t node, const char *name,
		  bool is_here, char ret_lines[CLI_PAIRS_LINES_BYTES])
{
	char folder[PATH_MAX], secret[2 * PATH_MAX];
	struct pairs pairs;
	int at = 0;

	if (read_pairs("node", dir, &pairs) != 0)
		return 1;
	if (pairs.has_key || pairs.has_old_key)
		at = snprintf(ret_lines, CLI_PAIRS_LINES_BYTES, "%s = %s\n",
			      pairs.has_key ? "key" : "old_key",
			      is_here ? CLI_CLUSTER_KEY : CLI_HOST_KEY);
	if (!pairs.has_pairs)
		return 0;
	strcpy(folder, pairs.path);
	snprintf(secret, sizeof(secret), "%s/%s." CLI_PAIRS_SECRET,
		 is_here ? dirname(folder) : ".", name);
	if (add_pair(&pairs, node, name, secret) != 0)
		return 1;
	if (is_here) {
		snprintf(ret_lines + at, CLI_PAIRS_LINES_BYTES - (size_t)at,
			 "node_key = %s." CLI_PAIRS_SECRET "\n"
			 "public_keys = %.255s\n",
			 name, basename(pairs.path));
		return 0;
	}
	snprintf(ret_lines + at, CLI_PAIRS_LINES_BYTES - (size_t)at,
		 "node_key = " CLI_PAIRS_HOST_DIR CLI_PAIRS_SECRET "\n"
		 "public_keys = " CLI_PAIRS_HOST_DIR CLI_PAIRS_PUBLIC "\n");
	fprintf(stderr,
		"petal node: move the secret key %s to the new host, as " CLI_PAIRS_HOST_DIR
			CLI_PAIRS_SECRET ", and copy %s to all "
		"hosts\n",
		secret, pairs.path);
	return 0;
}

int cli_pairs_certify(const char *address, const char *shared, char *path)
{
	char program[PATH_MAX], host[CLI_PORTS_HOST_BYTES], end[] = "--";
	char option[512];
	char *argv[] = { program, option, end, path, host, NULL };
	bool is_plain = shared[0] == '\0';
	posix_spawn_file_actions_t files;
	int err, status = 0;
	pid_t pid;

	snprintf(host, sizeof(host), "%s", address + (address[0] == '['));
	host[strcspn(host, "]")] = '\0';
	snprintf(option, sizeof(option), "--shared-name=%s", shared);
	argv[is_plain] = program;
	if (!cli_program_find("fabric/front", "petal-certificate", program))
		fprintf(stderr, "petal: there is no '%s'\n", program);
	/* A starter that ignores this signal would hide the status. */
	signal(SIGCHLD, SIG_DFL);
	posix_spawn_file_actions_init(&files);
	posix_spawn_file_actions_addopen(&files, STDOUT_FILENO, "/dev/null",
					 O_WRONLY, 0);
	err = posix_spawn(&pid, program, &files, NULL, argv + is_plain,
			  environ);
	posix_spawn_file_actions_destroy(&files);
	if (err != 0)
		return -err;
	return waitpid(pid, &status, 0) == pid && status == 0 ? 0 : -EIO;
}
