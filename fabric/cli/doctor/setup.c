/* SPDX-License-Identifier: Apache-2.0 */
/* The configuration, and the key that it names. */
#include "fabric/cli/doctor/check.h"

#include <errno.h>
#include <grp.h>
#include <inttypes.h>
#include <pwd.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fabric/config/quote.h"
#include "fabric/config/votes.h"
#include "fabric/auth/seal.h"
#include "shm/error.h"

#define KEY_BYTES 64 /* of the shortest key file */
#define GROUPS_MAX 256

static void look_config(const struct doctor_host *host,
			struct doctor_finding *finding)
{
	const struct petal_config_node *self;

	if (host->file[0] == '\0' && host->router != NULL) {
		doctor_say(finding, DOCTOR_IDLE,
			   "this host has a router, and no petald.conf");
		return;
	}
	if (host->file[0] == '\0') {
		doctor_say(finding, DOCTOR_WARNING, "/etc has no petald.conf");
		doctor_effect(finding, "only the host itself was looked at");
		doctor_mend(finding, "petal doctor --config FILE");
		return;
	}
	if (!host->has_config || host->said[0] != '\0') {
		doctor_say(finding,
			   host->has_config ? DOCTOR_WARNING : DOCTOR_FAULT,
			   "%s", host->said);
		doctor_effect(
			finding, "%s",
			host->has_config
				? "it may not mean what you intend, and a new node may refuse it"
				: "petald does not start");
		doctor_mend(finding, "man petald.conf");
		return;
	}
	self = doctor_self(host);
	doctor_say(finding, DOCTOR_HEALTHY,
		   "%s describes node %u '%s' of cluster '%s'", host->file,
		   self->member.node, self->member.name, host->config.cluster);
}

static void look_nodes(const struct doctor_host *host,
		       struct doctor_finding *finding)
{
	unsigned nodes = petal_votes_servers(host->config.nodes,
					     host->config.node_count);
	unsigned domains = petal_votes_domains(host->config.nodes,
					       host->config.node_count);

	if (nodes >= 3 && (domains >= 3 || host->config.allow_same_host)) {
		doctor_say(finding, DOCTOR_HEALTHY,
			   "%u nodes in %u domains can keep a ring", nodes,
			   domains);
		return;
	}
	doctor_say(finding, DOCTOR_FAULT,
		   "%s has %u nodes in %u failure domains", host->file, nodes,
		   domains);
	doctor_effect(finding, "no ring can be made, because its three copies "
			       "lie in three domains");
	doctor_mend(finding, "add sections [node N], or correct 'domain', in "
			     "the files of all nodes");
}

/* Another node, of another domain, that has an address of this host; or NULL. */
static const struct petal_config_node *
find_neighbour(const struct doctor_host *host)
{
	const struct petal_config_node *self = doctor_self(host);

	for (unsigned i = 0; i < host->config.node_count; i++) {
		const struct petal_config_node *node = &host->config.nodes[i];

		if (node != self &&
		    strcmp(node->member.domain, self->member.domain) != 0 &&
		    doctor_interface(host, node->member.address) != NULL)
			return node;
	}
	return NULL;
}

static bool may_share(const struct doctor_host *host)
{
	char call[DOCTOR_TEXT_BYTES];

	return host->config.allow_same_host ||
	       host->petald != DOCTOR_PETALD_NONE ||
	       (doctor_setting(host, "ExecStart", call) &&
		strstr(call, "--allow-same-host") != NULL);
}

static void look_hosts(const struct doctor_host *host,
		       struct doctor_finding *finding)
{
	const struct petal_config_node *self = doctor_self(host);
	const struct petal_config_node *other = find_neighbour(host);
	char error[PETAL_CONFIG_ERROR_BYTES];

	if (may_share(host)) {
		doctor_say(finding, DOCTOR_IDLE,
			   "nodes may share a host, or this one runs already");
		return;
	}
	if (petal_config_hosts(&host->config, host->file, error) < 0)
		doctor_say(finding, DOCTOR_FAULT, "%s", error);
	else if (other != NULL &&
		 doctor_interface(host, self->member.address) != NULL)
		doctor_say(finding, DOCTOR_FAULT,
			   "this host has the addresses of node %u (%s) and of "
			   "node %u (%s), which are in different domains",
			   self->member.node, self->member.address,
			   other->member.node, other->member.address);
	else
		doctor_say(finding, DOCTOR_HEALTHY,
			   "nodes of other domains are on other hosts");
	if (finding->state != DOCTOR_FAULT)
		return;
	doctor_effect(finding, "petald refuses that, because both copies of a "
			       "ring would be lost with the host");
	doctor_mend(finding,
		    "give them the same 'domain' in %s (for a trial: "
		    "allow_same_host = yes)",
		    host->file);
}

/* Whether petald surely runs without this group. */
static bool is_outside(const struct doctor_host *host, gid_t group)
{
	char value[DOCTOR_TEXT_BYTES];
	const struct passwd *user;
	gid_t groups[GROUPS_MAX];
	int count = GROUPS_MAX;

	if (host->service == NULL)
		return host->uid == geteuid() && group != getegid() &&
		       !group_member(group);
	if (doctor_setting(host, "Group", value) ||
	    doctor_setting(host, "SupplementaryGroups", value) ||
	    (user = getpwuid(host->uid)) == NULL ||
	    getgrouplist(user->pw_name, user->pw_gid, groups, &count) < 0)
		return false;
	while (count > 0 && groups[count - 1] != group)
		count--;
	return count == 0;
}

static void look_group(const struct doctor_host *host,
		       struct doctor_finding *finding)
{
	const struct group *group;

	if (host->group[0] == '\0') {
		doctor_say(finding, DOCTOR_IDLE,
			   "the node lets no other users in (group)");
	} else if ((group = getgrnam(host->group)) == NULL) {
		doctor_say(finding, DOCTOR_FAULT, "this host has no group '%s'",
			   host->group);
		doctor_mend(finding, "addgroup --system %s",
			    PETAL_QUOTED(host->group));
	} else if (host->uid != 0 && host->petald == DOCTOR_PETALD_NONE &&
		   is_outside(host, group->gr_gid)) {
		doctor_say(finding, DOCTOR_FAULT,
			   "petald runs as user %u, who is not in group '%s'",
			   host->uid, host->group);
		doctor_mend(finding, "adduser $(id -nu %u) %s", host->uid,
			    PETAL_QUOTED(host->group));
	} else {
		doctor_say(finding, DOCTOR_HEALTHY, "group '%s' exists",
			   host->group);
	}
	doctor_effect(finding, "petald does not start");
}

/* Whether petald may have a key of root by its group: see petal_seal_key_load(). */
static bool is_of_group(const struct doctor_host *host, const struct stat *file)
{
	const struct group *programs = getgrnam(host->group);

	if (file->st_uid != 0 ||
	    (file->st_mode & (S_IRWXG | S_IRWXO)) != S_IRGRP ||
	    (programs != NULL && programs->gr_gid == file->st_gid))
		return false;
	if (host->uid == 0 || host->uid == DOCTOR_USER_UNKNOWN)
		return file->st_gid != 0 && !is_outside(host, file->st_gid);
	return !is_outside(host, file->st_gid);
}

/* Says how to get a key file that is missing or damaged. A damaged file may still have the key. */
static void mend_key(const struct doctor_host *host, const char *path,
		     struct doctor_finding *finding)
{
	if (path == host->keys.node_key)
		doctor_mend(
			finding,
			"mv -b %s %s.old 2>/dev/null; petal key --node %s, and put that "
			"line into %s on all hosts",
			PETAL_QUOTED(path), PETAL_QUOTED(path),
			PETAL_QUOTED(host->file), host->keys.public_keys);
	else
		doctor_mend(finding, "scp -p OTHER_NODE:%s %s",
			    PETAL_QUOTED(path), PETAL_QUOTED(path));
}

/* Looks at the file without reading the key. Returns whether it is at fault. */
static bool judge_file(const struct doctor_host *host, const char *path,
		       const struct stat *file, struct doctor_finding *finding)
{
	bool by_group = is_of_group(host, file);

	if (!S_ISREG(file->st_mode)) {
		doctor_say(finding, DOCTOR_FAULT, "the key %s is no plain file",
			   path);
		mend_key(host, path, finding);
	} else if (!by_group && (file->st_mode & (S_IRWXG | S_IRWXO)) != 0) {
		doctor_say(finding, DOCTOR_FAULT,
			   "other users have access to the key %s (mode %04o)",
			   path, file->st_mode & 07777);
		doctor_mend(finding, "chmod 600 %s", PETAL_QUOTED(path));
	} else if (!by_group && host->uid != DOCTOR_USER_UNKNOWN &&
		   file->st_uid != host->uid) {
		doctor_say(finding, DOCTOR_FAULT,
			   "the key %s belongs to user %u, and petald runs as "
			   "user %u",
			   path, file->st_uid, host->uid);
		doctor_mend(finding, "chown %u %s", host->uid,
			    PETAL_QUOTED(path));
	} else if (file->st_size < KEY_BYTES) {
		doctor_say(finding, DOCTOR_FAULT,
			   "the key %s has %lld bytes, expected 64 hexadecimal "
			   "digits",
			   path, (long long)file->st_size);
		mend_key(host, path, finding);
	}
	return finding->state == DOCTOR_FAULT;
}

/* Nodes with different keys refuse each other. People can compare these digits. */
static void name_key(const struct doctor_host *host, const char *path,
		     struct doctor_finding *finding)
{
	uint8_t key[PETAL_SEAL_KEY_BYTES], mark[PETAL_SEAL_KEY_BYTES];
	char *whole;
	int err;

	if (asprintf(&whole, "%s%s", host->root, path) < 0)
		return;
	err = petal_seal_key_follow(whole, key);
	free(whole);
	if (err == -EILSEQ) {
		doctor_say(finding, DOCTOR_FAULT,
			   "the key %s is in UTF-16, expected ASCII", path);
		doctor_mend(
			finding,
			"LC_ALL=C sed -i --follow-symlinks 's/[^0-9a-fA-F]//g' %s",
			PETAL_QUOTED(path));
	} else if (err == -PETAL_ECORRUPT) {
		doctor_say(finding, DOCTOR_FAULT,
			   "the key %s is not made of 64 hexadecimal digits",
			   path);
		mend_key(host, path, finding);
	} else if (err < 0 || path == host->keys.node_key) {
		doctor_say(finding, DOCTOR_HEALTHY,
			   "the key %s is for petald alone", path);
	} else {
		petal_seal_key_derive(key, "petal doctor", mark);
		doctor_say(finding, DOCTOR_HEALTHY,
			   "the key %s is for petald alone; its mark %02x%02x"
			   "%02x%02x has to be the same at all nodes",
			   path, mark[0], mark[1], mark[2], mark[3]);
	}
	sodium_memzero(key, sizeof(key));
}

int doctor_stat_key(const struct doctor_host *host, const char *path,
		    struct stat *ret_file)
{
	char *whole;
	int err;

	if (asprintf(&whole, "%s%s", host->root, path) < 0)
		return -ENOMEM;
	err = stat(whole, ret_file) < 0 ? -errno : 0;
	free(whole);
	return err;
}

bool doctor_judge_key(const struct doctor_host *host, const char *path,
		      struct doctor_finding *finding)
{
	struct stat file;
	int err = doctor_stat_key(host, path, &file);

	if (err == -ENOENT) {
		doctor_say(finding, DOCTOR_FAULT, "there is no key %s", path);
		mend_key(host, path, finding);
	} else if (err < 0) {
		doctor_say(finding, DOCTOR_HIDDEN, "cannot look at the key %s",
			   path);
	}
	return err < 0 || judge_file(host, path, &file, finding);
}

static void look_secret(const struct doctor_host *host, const char *path,
			struct doctor_finding *finding)
{
	if (!doctor_judge_key(host, path, finding))
		name_key(host, path, finding);
	doctor_effect(finding, "petald does not start");
}

static const char *find_shared(const struct petal_keyring_files *keys)
{
	return keys->key[0] != '\0' ? keys->key : keys->old_key;
}

static void look_key(const struct doctor_host *host,
		     struct doctor_finding *finding)
{
	if (host->keys.node_key[0] != '\0')
		look_secret(host, host->keys.node_key, finding);
	if (find_shared(&host->keys)[0] != '\0' &&
	    finding->state != DOCTOR_FAULT)
		look_secret(host, find_shared(&host->keys), finding);
}

/* Returns whether the line of this node is at fault. Other users cannot check its key. */
static bool judge_own_line(const struct doctor_host *host,
			   const struct petal_roster *roster,
			   struct doctor_finding *finding)
{
	const struct petal_roster_entry *line;
	struct petal_roster_entry own;
	char path[2 * PATH_MAX];

	snprintf(path, sizeof(path), "%s%s", host->root, host->keys.node_key);
	if (petal_keyring_entry(path, host->config.self, "", &own) < 0)
		return false;
	line = petal_roster_owner(roster, own.key);
	snprintf(path, sizeof(path), "%s%s", host->root, host->config.dir);
	if (petal_keyring_is_revoked(path, own.key)) {
		doctor_say(finding, DOCTOR_FAULT, "the key %s was revoked",
			   host->keys.node_key);
		mend_key(host, host->keys.node_key, finding);
	} else if (line == NULL || strcmp(line->name, own.name) != 0) {
		doctor_say(finding, DOCTOR_FAULT,
			   "%s lacks the public key of this node",
			   host->keys.public_keys);
		doctor_mend(finding,
			    "petal key --node %s, and put that line into %s on "
			    "all hosts",
			    PETAL_QUOTED(host->file), host->keys.public_keys);
	}
	return finding->state == DOCTOR_FAULT;
}

/* People can compare these digits between hosts. The order of the lines does not count. */
static uint32_t mark_roster(const struct petal_roster *roster)
{
	uint32_t mark = 0;

	for (unsigned i = 0; i < roster->count; i++) {
		const struct petal_roster_entry *entry = &roster->entries[i];
		uint8_t hash[PETAL_SEAL_KEY_BYTES];

		petal_seal_key_derive(entry->key, entry->name, hash);
		for (unsigned j = 0; j < sizeof(mark); j++)
			mark ^= (uint32_t)hash[j] << (8 * j);
	}
	return mark;
}

static void look_pairs(const struct doctor_host *host,
		       struct doctor_finding *finding)
{
	const char *path = host->keys.public_keys;
	char whole[2 * PATH_MAX], why[PETAL_SETTINGS_ERROR_BYTES];
	struct petal_roster roster;
	int err;

	if (path[0] == '\0') {
		doctor_say(finding, DOCTOR_HEALTHY,
			   "the nodes share one key, and have no key pairs");
		return;
	}
	snprintf(whole, sizeof(whole), "%s%s", host->root, path);
	err = petal_roster_read(whole, &roster, why);
	if (err == -EACCES) {
		doctor_say(finding, DOCTOR_HIDDEN, "cannot look at %s", path);
	} else if (err < 0) {
		doctor_say(finding, DOCTOR_FAULT, "cannot use %s: %s", path,
			   why);
		if (err == -EPERM)
			doctor_mend(finding, "chmod 644 %s",
				    PETAL_QUOTED(path));
		else
			mend_key(host, path, finding);
	} else if (judge_own_line(host, &roster, finding)) {
		/* The finding is complete. */
	} else if (find_shared(&host->keys)[0] != '\0') {
		doctor_say(finding, DOCTOR_WARNING,
			   "this node still accepts the cluster's key");
		doctor_effect(finding,
			      "each holder of that key can pose as any node");
		doctor_mend(finding,
			    host->keys.key[0] != '\0'
				    ? "when all nodes have 'node_key', rename "
				      "'key' to 'old_key' in %s"
				    : "when no node has 'key' any more, remove "
				      "'old_key' from %s",
			    host->file);
	} else {
		doctor_say(finding, DOCTOR_HEALTHY,
			   "%s has %u public keys; its mark %08" PRIx32
			   " has to be the same at all nodes",
			   path, roster.count, mark_roster(&roster));
	}
	if (finding->state == DOCTOR_FAULT)
		doctor_effect(finding, "petald does not start");
}

const struct doctor_check doctor_setup[] = {
	{ "config", look_config, false },
	{ "nodes", look_nodes, true },
	{ "hosts", look_hosts, true },
	{ "key", look_key, true },
	{ "pairs", look_pairs, true },
	{ "group", look_group, true },
	{ NULL, NULL, false },
};
