/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/config/config.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdckdint.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "fabric/auth/keyring.h"
#include "fabric/config/host.h"
#include "fabric/config/silence.h"
#include "fabric/config/spelling.h"
#include "fabric/config/votes.h"
#include "fabric/journal/journal.h"
#include "fabric/config/settings.h"
#include "shm/clock.h"
#include "shm/error.h"
#include "shm/numa.h"
#include "topology/place.h"

/* Four of the longest records fit, so it limits no ring. */
#define FAILBACK_MS 60000u
#define FAILBACK_MS_MAX 86400000u
#define JOURNAL_BYTES_DEFAULT (UINT64_C(80) << 20)
#define DIAL_NS_DEFAULT_MIN PETAL_S(1)
#define STALL_NS_DEFAULT PETAL_S(1)
#define MEMBER_OUT_NS_DEFAULT PETAL_S(30)

struct reading {
	struct petal_settings
		settings; /* first, so its address leads to the files */
	struct petal_keyring_files *files;
};

int petal_config_bytes(const char *text, uint64_t *ret_bytes)
{
	static const char units[] = "KMGT";
	unsigned shift = 0;
	uint64_t value;
	const char *unit;
	char *end;

	if (!isdigit((unsigned char)text[0]))
		return -EINVAL;
	errno = 0;
	value = strtoull(text, &end, 10);
	if (errno != 0)
		return -EINVAL;
	if (*end != '\0') {
		unit = strchr(units, end[strspn(end, " ")]);
		if (unit == NULL || *unit == '\0')
			return -EINVAL;
		end = strchr(end, *unit) + 1;
		if (*end != '\0' && strcmp(end, "iB") != 0)
			return -EINVAL;
		shift = 10 * (unsigned)(unit - units + 1);
	}
	if (ckd_mul(&value, value, UINT64_C(1) << shift))
		return -EINVAL;
	*ret_bytes = value;
	return 0;
}

static int read_ms(struct petal_settings *settings, const char *name,
		   const char *value, uint64_t least, uint64_t most,
		   uint64_t *ret_ns)
{
	uint64_t ms;

	if (petal_settings_number(settings, name, value, least, most, &ms) == 0)
		return 0;
	*ret_ns = PETAL_MS(ms);
	return 1;
}

static int read_timing(struct petal_settings *settings, const char *name,
		       const char *value)
{
	struct petal_config *c = settings->self;
	uint64_t number;

	if (strcmp(name, "heartbeat_ms") == 0)
		return read_ms(settings, name, value, 1, 60000,
			       &c->heartbeat_ns);
	if (strcmp(name, "dial_ms") == 0)
		return read_ms(settings, name, value, 10,
			       PETAL_CONFIG_DIAL_MS_MAX, &c->dial_timeout_ns);
	if (strcmp(name, "stall_ms") == 0)
		return read_ms(settings, name, value, 10, 60000, &c->stall_ns);
	if (strcmp(name, "member_out_ms") == 0)
		return read_ms(settings, name, value, 100, 86400000,
			       &c->member_out_ns);
	if (strcmp(name, "keep_memory_ms") == 0)
		return read_ms(settings, name, value, 0, 86400000,
			       &c->keep_memory_ns);
	if (strcmp(name, "suspect_beats") == 0) {
		if (petal_settings_number(settings, name, value, 2, 1000,
					  &number) == 0)
			return 0;
		c->suspect_beats = (unsigned)number;
		return 1;
	}
	if (petal_settings_number(settings, name, value, 20, 60000, &number) ==
	    0)
		return 0;
	c->election_ms = (unsigned)number;
	return 1;
}

static int read_journal_bytes(struct petal_settings *settings, const char *name,
			      const char *value)
{
	uint64_t bytes;

	if (petal_config_bytes(value, &bytes) < 0 ||
	    bytes < PETAL_JOURNAL_BYTES_MIN ||
	    bytes > PETAL_JOURNAL_BYTES_MAX ||
	    bytes % PETAL_JOURNAL_BLOCK_BYTES != 0)
		return petal_settings_complain(
			settings, name, value,
			"a size such as 64M, from 1M to 1T, a multiple "
			"of 4K");
	((struct petal_config *)settings->self)->journal_bytes = bytes;
	return 1;
}

static int read_huge_pages(struct petal_settings *settings, const char *name,
			   const char *value, bool *ret_is_required)
{
	if (strcmp(value, "auto") != 0 && strcmp(value, "require") != 0)
		return petal_settings_complain(settings, name, value,
					       "auto or require");
	*ret_is_required = strcmp(value, "require") == 0;
	return 1;
}

static int read_ring_memory(struct petal_settings *settings, const char *name,
			    const char *value, uint64_t *ret_bytes)
{
	return (petal_config_bytes(value, ret_bytes) == 0 && *ret_bytes > 0) ||
	       petal_settings_complain(settings, name, value,
				       "a size such as 4G");
}

static int read_journal_engine(struct petal_settings *settings,
			       const char *name, const char *value)
{
	static const char *const names[] = {
		[PETAL_JOURNAL_AUTO] = "auto",
		[PETAL_JOURNAL_IO_URING] = "io_uring",
		[PETAL_JOURNAL_POSIX] = "posix",
	};

	for (unsigned i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
		if (strcmp(value, names[i]) != 0)
			continue;
		((struct petal_config *)settings->self)->journal_engine = i;
		return 1;
	}
	return petal_settings_complain(settings, name, value,
				       "auto, io_uring or posix");
}

static int read_poll(struct petal_settings *settings, const char *name,
		     const char *value)
{
	struct petal_config *c = settings->self;
	uint64_t us = PETAL_CONFIG_POLL_AUTO;

	if (strcmp(value, "always") == 0)
		us = PETAL_CONFIG_POLL_ALWAYS;
	else if (strcmp(value, "auto") != 0 &&
		 petal_settings_parse(value, PETAL_CONFIG_POLL_US_MAX, &us) < 0)
		return petal_settings_complain(settings, name, value,
					       "always, auto, or 0 to 10000");
	c->poll_us = (uint16_t)us;
	return 1;
}

static bool is_utf8(const char *value)
{
	json_t *text = json_string(value);

	json_decref(text);
	return text != NULL;
}

static int read_word(struct petal_settings *settings, const char *name,
		     const char *value, char *to, size_t size)
{
	if (settings->strict && !is_utf8(value))
		return petal_settings_complain(settings, name, value,
					       "a text in UTF-8");
	return petal_settings_text(settings, name, value, to, size);
}

/*
 * Converts from Latin-1. If there is no room, letters beyond ASCII are
 * replaced, but still differ from each other.
 */
static void make_utf8(const char *value, char *to, size_t size)
{
	size_t length = 0;

	for (const char *c = value; *c != '\0'; c++)
		length += (*c & 0x80) != 0 ? 2 : 1;
	for (; *value != '\0'; value++) {
		unsigned letter = (unsigned char)*value;

		if (letter < 0x80 || length >= size) {
			*to++ = (char)(letter & 0x7f);
			continue;
		}
		*to++ = (char)(0xc0 | letter >> 6);
		*to++ = (char)(0x80 | (letter & 0x3f));
	}
	*to = '\0';
}

/* Reads a text that other programs get as JSON. So it has to be UTF-8. */
static int read_label(struct petal_settings *settings, const char *name,
		      const char *value, char *to, size_t size)
{
	if (read_word(settings, name, value, to, size) == 0)
		return 0;
	if (!is_utf8(value))
		make_utf8(value, to, size);
	return 1;
}

static int read_path(struct petal_settings *settings, const char *name,
		     const char *value, char *to, size_t size)
{
	if (settings->strict && value[0] == '"' && value[1] == '/')
		return petal_settings_complain(settings, name, value,
					       "a path without quotes");
	return petal_settings_text(settings, name, value, to, size);
}

static int read_sqs_level(struct petal_settings *settings, const char *name,
			  const char *value, struct petal_keyring_files *files)
{
	enum petal_level level;

	if (petal_level_parse(value, &level) < 0 || level < PETAL_LEVEL_MEM2)
		return petal_settings_complain(settings, name, value,
					       "mem2, mem3, disk2 or disk3");
	strcpy(files->sqs_level, petal_level_name(level));
	return 1;
}

static int read_encrypt(struct petal_settings *settings, const char *name,
			const char *value, struct petal_keyring_files *files)
{
	for (unsigned i = 0; i <= PETAL_ENCRYPT_YES; i++) {
		files->encrypt = i;
		if (strcmp(value, keyring_encrypt_name(i)) == 0)
			return 1;
	}
	return petal_settings_complain(settings, name, value,
				       "yes, outgoing or no");
}

/* The URL has no path, because clients sign the path that they send. */
static int read_sqs_url(struct petal_settings *settings, const char *name,
			const char *value, struct petal_keyring_files *files)
{
	size_t host = strncmp(value, "https://", 8) == 0  ? 8
		      : strncmp(value, "http://", 7) == 0 ? 7
							  : 0;
	size_t end = host;

	while (isalnum((unsigned char)value[end]) ||
	       (value[end] != '\0' && strchr("-_.:[]", value[end]) != NULL))
		end++;
	if (host == 0 || end == host || end >= sizeof(files->sqs_url) ||
	    value[end + (value[end] == '/')] != '\0')
		return petal_settings_complain(
			settings, name, value,
			"a URL without a path, such as https://sqs.example.org:7301");
	snprintf(files->sqs_url, end + 1, "%s", value);
	return 1;
}

static int read_petal(struct petal_settings *settings, const char *name,
		      const char *value)
{
	struct petal_keyring_files *files = ((struct reading *)settings)->files;
	struct petal_config *c = settings->self;
	char group[PETAL_CONFIG_GROUP_BYTES] = ""; /* petal_config_group() */
	uint64_t number;

	if (strcmp(name, "cluster") == 0)
		return read_word(settings, name, value, c->cluster,
				 sizeof(c->cluster));
	if (strcmp(name, "dir") == 0)
		return read_path(settings, name, value, c->dir, sizeof(c->dir));
	if (strcmp(name, "key") == 0)
		return read_path(settings, name, value, c->key, sizeof(c->key));
	if (strcmp(name, "old_key") == 0)
		return read_path(settings, name, value, files->old_key,
				 PATH_MAX);
	if (strcmp(name, "node_key") == 0)
		return read_path(settings, name, value, files->node_key,
				 PATH_MAX);
	if (strcmp(name, "public_keys") == 0)
		return read_path(settings, name, value, files->public_keys,
				 PATH_MAX);
	if (strcmp(name, "encrypt") == 0)
		return read_encrypt(settings, name, value, files);
	if (strcmp(name, "tls_certificate") == 0)
		return read_path(settings, name, value, files->tls_certificate,
				 PATH_MAX);
	if (strcmp(name, "tls_key") == 0)
		return read_path(settings, name, value, files->tls_key,
				 PATH_MAX);
	if (strcmp(name, "sqs_key") == 0)
		return read_path(settings, name, value, files->sqs_key,
				 PATH_MAX);
	if (strcmp(name, "sqs_level") == 0)
		return read_sqs_level(settings, name, value, files);
	if (strcmp(name, "sqs_strict") == 0)
		return petal_settings_bool(settings, name, value,
					   &files->sqs_strict);
	if (strcmp(name, "sqs_url") == 0)
		return read_sqs_url(settings, name, value, files);
	if (strcmp(name, "provider") == 0)
		return petal_settings_text(settings, name, value, c->provider,
					   sizeof(c->provider));
	if (strcmp(name, "allow_same_host") == 0)
		return petal_settings_bool(settings, name, value,
					   &c->allow_same_host);
	if (strcmp(name, "map_backups") == 0) {
		bool maps = true;
		int is_valid =
			petal_settings_bool(settings, name, value, &maps);

		c->uses_network = !maps;
		return is_valid;
	}
	if (strcmp(name, "device") == 0)
		return read_path(settings, name, value, files->device,
				 PATH_MAX);
	if (strcmp(name, "device_shares") == 0) {
		if (petal_settings_number(settings, name, value, 2,
					  PETAL_MEMBER_NODE_MAX, &number) == 0)
			return 0;
		files->device_shares = (uint32_t)number;
		return 1;
	}
	if (strcmp(name, "allow_memory_journal") == 0)
		return petal_settings_bool(settings, name, value,
					   &c->allow_memory_journal);
	if (strcmp(name, "allow_same_domain") ==
	    0) /* petal_config_same_domain() */
		return petal_settings_bool(settings, name, value,
					   &(bool){ false });
	if (strcmp(name, "heartbeat_ms") == 0 ||
	    strcmp(name, "suspect_beats") == 0 ||
	    strcmp(name, "dial_ms") == 0 || strcmp(name, "stall_ms") == 0 ||
	    strcmp(name, "member_out_ms") == 0 ||
	    strcmp(name, "keep_memory_ms") == 0 ||
	    strcmp(name, "election_ms") == 0)
		return read_timing(settings, name, value);
	if (strcmp(name, "when_out") == 0)
		return petal_ring_config_out_parse(value, &c->when_out) == 0 ||
		       petal_settings_complain(settings, name, value,
					       "replace, degrade or block");
	if (strcmp(name, "node") == 0) {
		if (petal_settings_number(settings, name, value, 1,
					  PETAL_MEMBER_NODE_MAX, &number) == 0)
			return 0;
		c->self = (uint32_t)number;
		return 1;
	}
	if (strcmp(name, "journal_bytes") == 0)
		return read_journal_bytes(settings, name, value);
	if (strcmp(name, "journal_engine") == 0)
		return read_journal_engine(settings, name, value);
	if (strcmp(name, "group") == 0)
		return petal_settings_text(settings, name, value, group,
					   sizeof(group));
	if (strcmp(name, "relay_port") == 0) /* petal_config_relay_port() */
		return petal_settings_number(settings, name, value, 1,
					     UINT16_MAX, &number);
	if (strcmp(name, "ring_memory") == 0) /* petal_config_ring_memory() */
		return read_ring_memory(settings, name, value, &number);
	if (strcmp(name, "failback_ms") == 0) /* petal_config_failback_ns() */
		return petal_settings_number(settings, name, value, 0,
					     FAILBACK_MS_MAX, &number);
	if (strcmp(name, "huge_pages") == 0) /* petal_config_huge_pages() */
		return read_huge_pages(settings, name, value, &(bool){ false });
	if (strcmp(name, "numa_node") == 0) /* petal_config_numa_node() */
		return petal_settings_number(settings, name, value, 0,
					     PETAL_NUMA_NODES_MAX - 1, &number);
	if (strcmp(name, "poll_us") == 0)
		return read_poll(settings, name, value);
	return petal_settings_unknown(
		settings, "a key of [petal]", name,
		"node, dir, key, node_key, public_keys, old_key, encrypt, "
		"tls_certificate, tls_key, sqs_key, sqs_level, sqs_url, "
		"sqs_strict, cluster, provider, journal_bytes, "
		"journal_engine, poll_us, map_backups, heartbeat_ms, suspect_beats, dial_ms, "
		"election_ms, stall_ms, when_out, member_out_ms, "
		"failback_ms, device, device_shares, "
		"keep_memory_ms, ring_memory, huge_pages, numa_node, "
		"relay_port, group, allow_memory_journal, allow_same_domain or allow_same_host");
}

static struct petal_config_node *node_of(struct petal_config *c, uint32_t id)
{
	for (unsigned i = 0; i < c->node_count; i++) {
		if (c->nodes[i].member.node == id)
			return &c->nodes[i];
	}
	if (c->node_count == PETAL_MEMBER_MAX)
		return NULL;
	c->nodes[c->node_count].member.node = id;
	return &c->nodes[c->node_count++];
}

static int read_node(struct petal_settings *settings, const char *section,
		     const char *name, const char *value)
{
	struct petal_config_node *node;
	uint64_t id;

	if (petal_settings_parse(section + strlen("node "),
				 PETAL_MEMBER_NODE_MAX, &id) < 0 ||
	    id == 0)
		return petal_settings_complain(settings, "a section", section,
					       "[node N], N from 1 to 255");
	node = node_of(settings->self, (uint32_t)id);
	if (node == NULL)
		return petal_settings_complain(settings, "a section", section,
					       "at most 64 nodes");
	if (strcmp(name, "name") == 0)
		return read_label(settings, name, value, node->member.name,
				  sizeof(node->member.name));
	if (strcmp(name, "domain") == 0)
		return read_label(settings, name, value, node->member.domain,
				  sizeof(node->member.domain));
	if (strcmp(name, "fabric") == 0)
		return petal_settings_text(settings, name, value,
					   node->member.address,
					   sizeof(node->member.address));
	if (strcmp(name, "registry") == 0)
		return petal_settings_text(settings, name, value,
					   node->registry,
					   sizeof(node->registry));
	if (strcmp(name, "clients") == 0)
		return petal_settings_text(settings, name, value, node->clients,
					   sizeof(node->clients));
	if (strcmp(name, "role") == 0)
		return petal_votes_role_parse(value, &node->is_client) == 0 ||
		       petal_settings_complain(settings, name, value,
					       "server or client");
	return petal_settings_unknown(
		settings, "a key of [node]", name,
		"name, domain, role, fabric, registry or clients");
}

static int set(struct petal_settings *settings, const char *section,
	       const char *name, const char *value)
{
	if (strcmp(section, "petal") == 0)
		return read_petal(settings, name, value);
	if (strncmp(section, "node ", strlen("node ")) == 0)
		return read_node(settings, section, name, value);
	return petal_settings_complain(settings, "a section", section,
				       "[petal] or [node N]");
}

/* Returns the key of [petal] that the other key files need, or NULL. */
static const char *find_missing_file(const struct petal_keyring_files *files)
{
	if (files->tls_key[0] != '\0' && files->tls_certificate[0] == '\0')
		return "tls_certificate";
	if (files->node_key[0] != '\0')
		return files->public_keys[0] == '\0' ? "public_keys" : NULL;
	if (files->public_keys[0] != '\0' || files->old_key[0] != '\0')
		return "node_key";
	return files->key[0] == '\0' ? "key" : NULL;
}

static int missing(struct petal_config *c,
		   const struct petal_keyring_files *files, const char *path,
		   char *error)
{
	const char *what = NULL;
	int err;

	if (c->dir[0] == '\0')
		what = "dir";
	else if (find_missing_file(files) != NULL)
		what = find_missing_file(files);
	else if (c->self == 0)
		what = "node";
	if (what != NULL) {
		snprintf(error, PETAL_CONFIG_ERROR_BYTES,
			 "%s: [petal] lacks '%s'", path, what);
		return -EINVAL;
	}
	if (files->key[0] != '\0' && files->old_key[0] != '\0') {
		snprintf(error, PETAL_CONFIG_ERROR_BYTES,
			 "%s: [petal] has 'key' and 'old_key', expected one of "
			 "them",
			 path);
		return -EINVAL;
	}
	for (unsigned i = 0; i < c->node_count; i++) {
		struct petal_member_node one = c->nodes[i].member;

		err = petal_member_check(&one, 1, one.node);
		if (err == 0 && c->nodes[i].registry[0] != '\0')
			continue;
		snprintf(
			error, PETAL_CONFIG_ERROR_BYTES,
			"%s: [node %u] needs name, domain, fabric and registry",
			path, one.node);
		return -EINVAL;
	}
	return 0;
}

/*
 * A text that must differ between nodes, by its offset in struct
 * petal_config_node.
 */
struct own_text {
	size_t place;
	const char *name;
};

/* Finds two nodes with the same text. Returns 0 and the message, or -ENOENT. */
static int find_pair(const struct petal_config *c, const struct own_text *own,
		     const char *path, char *error)
{
	for (unsigned i = 0; i < c->node_count; i++) {
		const char *text = (const char *)&c->nodes[i] + own->place;

		for (unsigned j = 0; j < i; j++) {
			if (strcmp(text, (const char *)&c->nodes[j] +
						 own->place) != 0)
				continue;
			snprintf(error, PETAL_CONFIG_ERROR_BYTES,
				 "%s: nodes %u and %u have the same %s, '%s'",
				 path, c->nodes[j].member.node,
				 c->nodes[i].member.node, own->name, text);
			return 0;
		}
	}
	return -ENOENT;
}

/* Returns what an address should be, or NULL if it is right. */
static const char *find_fault(const char *address, bool strict)
{
	const uint8_t v4_any[16] = { [10] = 0xff, [11] = 0xff };
	struct in6_addr host;

	if (petal_host_is_name(address) && petal_host_check(address) == 0)
		return NULL;
	if (petal_host_of(address, &host) < 0)
		return "one such as 10.0.0.1:7101 or a.example.org:7101";
	return strict && (IN6_IS_ADDR_UNSPECIFIED(&host) ||
			  memcmp(&host, v4_any, sizeof(host)) == 0)
		       ? "the address by which other nodes reach this node"
		       : NULL;
}

/*
 * Finds wrong addresses early. Otherwise they would fail only when a node
 * listens or connects. Release 0.1.0 did not check the addresses for clients.
 * And 0.0.0.0 works where a host has one address. So files from that time are
 * checked less strictly.
 */
static int check_addresses(const struct petal_config *c, const char *path,
			   bool strict, char *error)
{
	for (unsigned i = 0; i < c->node_count; i++) {
		const struct petal_config_node *node = &c->nodes[i];
		const char *at[] = { node->member.address, node->registry,
				     node->clients };

		for (unsigned j = 0; j < (strict ? 3 : 2); j++) {
			const char *fault = at[j][0] == '\0'
						    ? NULL
						    : find_fault(at[j], strict);

			if (fault == NULL)
				continue;
			snprintf(error, PETAL_CONFIG_ERROR_BYTES,
				 "%s: an address of [node %u] is '%s', "
				 "expected %s",
				 path, node->member.node, at[j], fault);
			return -EINVAL;
		}
	}
	return 0;
}

static int check_roles(const struct petal_config *c, const char *path,
		       char *error)
{
	unsigned servers = petal_votes_servers(c->nodes, c->node_count);

	if (servers == c->node_count || servers >= PETAL_PLACE_MEMBERS)
		return 0;
	snprintf(error, PETAL_CONFIG_ERROR_BYTES,
		 "%s: %u of the nodes are servers, expected at least three "
		 "beside those with 'role = client'",
		 path, servers);
	return -EINVAL;
}

static int check_members(struct petal_config *c, const char *path, bool strict,
			 char *error)
{
	static const struct own_text own[] = {
		{ offsetof(struct petal_config_node, member.name), "name" },
		{ offsetof(struct petal_config_node, member.address),
		  "fabric address" },
		{ offsetof(struct petal_config_node, registry),
		  "registry address" },
	};
	struct petal_member_node list[PETAL_MEMBER_MAX];
	int err;

	for (unsigned i = 0; i < sizeof(own) / sizeof(own[0]); i++) {
		if (find_pair(c, &own[i], path, error) == 0)
			return -EINVAL;
	}
	for (unsigned i = 0; i < c->node_count; i++)
		list[i] = c->nodes[i].member;
	err = petal_member_check(list, c->node_count, c->self);
	if (err == 0)
		return check_addresses(c, path, strict, error);
	snprintf(error, PETAL_CONFIG_ERROR_BYTES, "%s: %s", path,
		 err == -ENOENT ? "there is no [node N] for the node that "
				  "[petal] names"
				: petal_strerror(err));
	return -EINVAL;
}

static bool domains_same(const struct petal_config_node *one,
			 const struct petal_config_node *other)
{
	return strcmp(one->member.domain, other->member.domain) == 0;
}

/* Domains stay as typed, so two spellings of one rack could get two copies of a ring. */
static int check_domains(const struct petal_config *c, const char *path,
			 char *error)
{
	char plain[PETAL_MEMBER_MAX][sizeof(c->nodes[0].member.domain)];

	for (unsigned i = 0; i < c->node_count; i++) {
		strcpy(plain[i], c->nodes[i].member.domain);
		spelling_value(plain[i]);
		for (unsigned j = 0; j < i; j++) {
			if (strcmp(plain[i], plain[j]) != 0 ||
			    domains_same(&c->nodes[i], &c->nodes[j]))
				continue;
			snprintf(
				error, PETAL_CONFIG_ERROR_BYTES,
				"%s: nodes %u and %u count as two domains because of "
				"quotes, blanks or a comment, expected one spelling of '%s'",
				path, c->nodes[j].member.node,
				c->nodes[i].member.node, plain[i]);
			return -EINVAL;
		}
	}
	return 0;
}

int petal_config_hosts(const struct petal_config *c, const char *path,
		       char ret_error[PETAL_CONFIG_ERROR_BYTES])
{
	ret_error[0] = '\0';
	for (unsigned i = 0; !c->allow_same_host && i < c->node_count; i++) {
		for (unsigned j = 0; j < i; j++) {
			const struct petal_config_node *one = &c->nodes[j];
			const struct petal_config_node *other = &c->nodes[i];

			if (domains_same(one, other) ||
			    (!petal_host_alike(one->member.address,
					       other->member.address) &&
			     !petal_host_alike(one->registry, other->registry)))
				continue;
			snprintf(ret_error, PETAL_CONFIG_ERROR_BYTES,
				 "%s: nodes %u and %u are on one host (%s, "
				 "%s), expected a host each, one domain for "
				 "both, or --allow-same-host",
				 path, one->member.node, other->member.node,
				 one->member.address, other->member.address);
			return -EINVAL;
		}
	}
	return 0;
}

/*
 * Each attempt to connect begins anew. If a busy host needs longer than the timeout, no attempt
 * succeeds, and the attempts add to its load. So a node may be as slow to connect as it may be
 * once it is connected.
 */
static uint64_t default_dial_ns(const struct petal_config *c)
{
	uint64_t wait_ns = MAX(config_silence_ns(c), DIAL_NS_DEFAULT_MIN);

	return MIN(wait_ns, PETAL_MS(PETAL_CONFIG_DIAL_MS_MAX));
}

static int check_device(const struct petal_config *c,
			const struct petal_keyring_files *files,
			const char *path, char *error)
{
	if (files->device[0] == '\0')
		return 0;
	if (files->encrypt != PETAL_ENCRYPT_NO)
		snprintf(error, PETAL_CONFIG_ERROR_BYTES,
			 "%s: [petal] has 'device', expected 'encrypt = no' "
			 "beside it, because records lie there in plaintext",
			 path);
	else if (c->self > files->device_shares)
		snprintf(
			error, PETAL_CONFIG_ERROR_BYTES,
			"%s: device_shares is %u, expected a share for node %u",
			path, files->device_shares, c->self);
	else
		return 0;
	return -EINVAL;
}

/* Which sections are read strictly: see fabric/config/settings.h. */
enum strict { STRICT_NONE, STRICT_PETAL, STRICT_ALL };

static int load(const char *path, enum strict strict, struct petal_config *c,
		struct petal_keyring_files *files,
		char error[PETAL_CONFIG_ERROR_BYTES])
{
	struct reading reading = {
		.settings = { .path = path,
			      .error = error,
			      .self = c,
			      .strict = strict != STRICT_NONE,
			      .spare_nodes = strict == STRICT_PETAL,
			      .set = set },
		.files = files,
	};
	int err;

	memset(c, 0, sizeof(*c));
	c->journal_bytes = JOURNAL_BYTES_DEFAULT;
	c->stall_ns = STALL_NS_DEFAULT;
	c->member_out_ns = MEMBER_OUT_NS_DEFAULT;
	c->poll_us = PETAL_CONFIG_POLL_AUTO;
	*files = (struct petal_keyring_files){
		.encrypt = PETAL_ENCRYPT_YES,
		.device_shares = PETAL_DEVICE_SHARES,
	};
	strcpy(files->sqs_level, petal_level_name(PETAL_RING_CONFIG_LEVEL));
	err = petal_settings_read(&reading.settings);
	if (err < 0)
		return err;
	strcpy(files->key, c->key);
	if (c->cluster[0] == '\0')
		strcpy(c->cluster, "petalith");
	if (c->provider[0] == '\0')
		strcpy(c->provider, "tcp");
	if (c->dial_timeout_ns == 0)
		c->dial_timeout_ns = default_dial_ns(c);
	err = missing(c, files, path, error);
	if (err == 0)
		err = check_device(c, files, path, error);
	if (err == 0)
		err = check_members(c, path, strict == STRICT_ALL, error);
	if (err == 0 && strict == STRICT_ALL)
		err = check_domains(c, path, error);
	if (err == 0)
		err = check_roles(c, path, error);
	if (err == 0)
		petal_votes_give(c->nodes, c->node_count);
	return err;
}

/* Whether the directory has a journal. If we may not look there, assume so. */
static bool has_data(const struct petal_config *c)
{
	char path[PATH_MAX + 16];

	snprintf(path, sizeof(path), "%s/journal.0", c->dir);
	return access(path, F_OK) == 0 || (errno != ENOENT && errno != ENOTDIR);
}

int petal_config_load_keys(const char *path, struct petal_config *ret_config,
			   struct petal_keyring_files *ret_files,
			   char ret_error[PETAL_CONFIG_ERROR_BYTES])
{
	char error[PETAL_CONFIG_ERROR_BYTES];
	int err = load(path, STRICT_ALL, ret_config, ret_files, ret_error);

	if (err != -EINVAL)
		return err;
	if (load(path, STRICT_NONE, ret_config, ret_files, error) < 0 ||
	    !has_data(ret_config))
		err = load(path, STRICT_PETAL, ret_config, ret_files, error);
	else
		err = 0;
	if (err == 0)
		petal_settings_keep(ret_error);
	else
		memcpy(ret_error, error, sizeof(error));
	return err;
}

int petal_config_load(const char *path, struct petal_config *ret_config,
		      char ret_error[PETAL_CONFIG_ERROR_BYTES])
{
	struct petal_keyring_files files;

	return petal_config_load_keys(path, ret_config, &files, ret_error);
}

static int set_group(struct petal_settings *settings, const char *section,
		     const char *name, const char *value)
{
	if (strcmp(section, "petal") != 0 || strcmp(name, "group") != 0)
		return 1;
	return petal_settings_text(settings, name, value, settings->self,
				   PETAL_CONFIG_GROUP_BYTES);
}

int petal_config_group(const char *path,
		       char ret_group[PETAL_CONFIG_GROUP_BYTES],
		       char ret_error[PETAL_CONFIG_ERROR_BYTES])
{
	struct petal_settings settings = { .path = path,
					   .error = ret_error,
					   .self = ret_group,
					   .set = set_group };

	ret_group[0] = '\0';
	return petal_settings_read(&settings);
}

struct wanted {
	const char *name;
	uint64_t most, number;
};

static int set_number(struct petal_settings *settings, const char *section,
		      const char *name, const char *value)
{
	struct wanted *wanted = settings->self;

	if (strcmp(section, "petal") != 0 || strcmp(name, wanted->name) != 0)
		return 1;
	return petal_settings_number(settings, name, value, 0, wanted->most,
				     &wanted->number);
}

/* Reads one key of [petal]. Without the key, the number stays as it is. */
static int read_number(const char *path, struct wanted *wanted, char *error)
{
	struct petal_settings settings = {
		.path = path, .error = error, .self = wanted, .set = set_number
	};

	return petal_settings_read(&settings);
}

static int set_ring_memory(struct petal_settings *settings, const char *section,
			   const char *name, const char *value)
{
	if (strcmp(section, "petal") != 0 || strcmp(name, "ring_memory") != 0)
		return 1;
	return read_ring_memory(settings, name, value, settings->self);
}

int petal_config_ring_memory(const char *path, uint64_t *ret_bytes,
			     char ret_error[PETAL_CONFIG_ERROR_BYTES])
{
	struct petal_settings settings = { .path = path,
					   .error = ret_error,
					   .self = ret_bytes,
					   .set = set_ring_memory };

	*ret_bytes = 0;
	return petal_settings_read(&settings);
}

static int set_huge_pages(struct petal_settings *settings, const char *section,
			  const char *name, const char *value)
{
	if (strcmp(section, "petal") != 0 || strcmp(name, "huge_pages") != 0)
		return 1;
	return read_huge_pages(settings, name, value, settings->self);
}

int petal_config_huge_pages(const char *path, bool *ret_is_required,
			    char ret_error[PETAL_CONFIG_ERROR_BYTES])
{
	struct petal_settings settings = { .path = path,
					   .error = ret_error,
					   .self = ret_is_required,
					   .set = set_huge_pages };

	*ret_is_required = false;
	return petal_settings_read(&settings);
}

static int set_same_domain(struct petal_settings *settings, const char *section,
			   const char *name, const char *value)
{
	if (strcmp(section, "petal") != 0 ||
	    strcmp(name, "allow_same_domain") != 0)
		return 1;
	return petal_settings_bool(settings, name, value, settings->self);
}

int petal_config_same_domain(const char *path, bool *ret_is_allowed,
			     char ret_error[PETAL_CONFIG_ERROR_BYTES])
{
	struct petal_settings settings = { .path = path,
					   .error = ret_error,
					   .self = ret_is_allowed,
					   .set = set_same_domain };

	*ret_is_allowed = true;
	return petal_settings_read(&settings);
}

int petal_config_relay_port(const char *path, uint16_t *ret_port,
			    char ret_error[PETAL_CONFIG_ERROR_BYTES])
{
	struct wanted port = { "relay_port", UINT16_MAX, 0 };
	int err = read_number(path, &port, ret_error);

	if (err == 0)
		*ret_port = (uint16_t)port.number;
	return err;
}

int petal_config_failback_ns(const char *path, uint64_t *ret_ns,
			     char ret_error[PETAL_CONFIG_ERROR_BYTES])
{
	struct wanted ms = { "failback_ms", FAILBACK_MS_MAX, FAILBACK_MS };
	int err = read_number(path, &ms, ret_error);

	if (err == 0)
		*ret_ns = PETAL_MS(ms.number);
	return err;
}

int petal_config_numa_node(const char *path, int *ret_node,
			   char ret_error[PETAL_CONFIG_ERROR_BYTES])
{
	struct wanted node = { "numa_node", PETAL_NUMA_NODES_MAX - 1,
			       UINT64_MAX };
	int err = read_number(path, &node, ret_error);

	if (err == 0)
		*ret_node = node.number == UINT64_MAX ? -1 : (int)node.number;
	return err;
}
