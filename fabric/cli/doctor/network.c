/* SPDX-License-Identifier: Apache-2.0 */
/* The addresses at which the node listens. */
#include "fabric/cli/doctor/check.h"

#include <arpa/inet.h>
#include <errno.h>
#include <inttypes.h>
#include <net/if.h>
#include <string.h>

#include "fabric/config/host.h"
#include "fabric/config/notes.h"
#include "fabric/config/quote.h"
#include "fabric/config/silence.h"
#include "fabric/registry/stored.h"
#include "fabric/ring/attach.h"
#include "shm/clock.h"
#include "shm/error.h"

#define LISTENS 0x0au /* a state in /proc/net/tcp */

#define ANSWER_NS PETAL_S(2)
#define OWN_MAX 4u

struct own {
	const char *key;
	char address[PETAL_MEMBER_ADDRESS_BYTES];
};

static struct own make_own(const char *key, const char *address)
{
	struct own own = { .key = key };

	snprintf(own.address, sizeof(own.address), "%s", address);
	return own;
}

/* Returns how many addresses the node has. */
static unsigned list_own(const struct doctor_host *host,
			 struct own own[OWN_MAX])
{
	const struct petal_config_node *self = doctor_self(host);
	const char *fabric = self->member.address;
	const char *colon = strrchr(fabric, ':');
	unsigned count = 0;

	own[count++] = make_own("fabric", fabric);
	own[count++] = make_own("registry", self->registry);
	if (self->clients[0] != '\0')
		own[count++] = make_own("clients", self->clients);
	if (host->relay_port == 0 || colon == NULL)
		return count;
	own[count].key = "relay_port";
	snprintf(own[count].address, sizeof(own[count].address), "%.*s:%u",
		 (int)(colon - fabric), fabric, host->relay_port);
	return count + 1;
}

static void resolve(struct doctor_host *host, uint32_t node, char *address)
{
	bool is_own = node == host->config.self;
	char numeric[PETAL_HOST_ADDRESS_BYTES];
	const char *why = NULL;

	if (!petal_host_is_name(address))
		return;
	if (is_own)
		why = petal_host_resolve_own(
			address, host->config.allow_same_host, numeric);
	else if (petal_host_resolve(address, false, numeric) < 0)
		why = "the resolver has no address for the name";
	if (why == NULL) {
		strcpy(address, numeric);
	} else if (host->bad_name[0] == '\0' ||
		   (is_own && !host->is_own_name_bad)) {
		snprintf(host->bad_name, sizeof(host->bad_name),
			 "node %" PRIu32 " is at %s, but %s", node, address,
			 why);
		host->is_own_name_bad = is_own;
	}
}

void doctor_names_find(struct doctor_host *host)
{
	host->written = *doctor_self(host);
	for (unsigned i = 0; i < host->config.node_count; i++) {
		struct petal_config_node *node = &host->config.nodes[i];

		resolve(host, node->member.node, node->member.address);
		resolve(host, node->member.node, node->registry);
		resolve(host, node->member.node, node->clients);
	}
}

static void look_names(const struct doctor_host *host,
		       struct doctor_finding *finding)
{
	if (host->bad_name[0] == '\0') {
		doctor_say(finding, DOCTOR_HEALTHY,
			   "each node of the configuration has an address");
		return;
	}
	doctor_say(finding,
		   host->is_own_name_bad ? DOCTOR_FAULT : DOCTOR_WARNING, "%s",
		   host->bad_name);
	doctor_effect(finding, host->is_own_name_bad
				       ? "petald waits at its start"
				       : "this node cannot reach that one");
	doctor_mend(finding, "correct the name in DNS, in /etc/hosts or in %s",
		    host->file);
}

static bool is_any(const struct in6_addr *address)
{
	static const uint8_t v4_any[16] = { [10] = 0xff, [11] = 0xff };

	return IN6_IS_ADDR_UNSPECIFIED(address) ||
	       memcmp(address, v4_any, sizeof(v4_any)) == 0;
}

static bool may_listen(const struct doctor_host *host, const char *address)
{
	struct in6_addr wanted;
	uint64_t any = 0;

	doctor_number(host, &any, "/proc/sys/net/ipv4/ip_nonlocal_bind");
	return any == 1 || petal_host_of(address, &wanted) < 0 ||
	       is_any(&wanted) || doctor_interface(host, address) != NULL;
}

/* The node whose address this host has, if 'node' names the wrong one. */
static const struct petal_config_node *
find_right(const struct doctor_host *host)
{
	for (unsigned i = 0; i < host->config.node_count; i++) {
		const struct petal_config_node *node = &host->config.nodes[i];

		if (!doctor_is_loopback(node->member.address) &&
		    doctor_interface(host, node->member.address) != NULL)
			return node;
	}
	return NULL;
}

static void say_missing(const struct doctor_host *host, const struct own *own,
			struct doctor_finding *finding)
{
	const struct petal_config_node *self = doctor_self(host);
	const struct petal_config_node *right = find_right(host);
	int length = (int)(strrchr(own->address, ':') - own->address);
	char interface[IF_NAMESIZE];

	doctor_say(finding, DOCTOR_FAULT,
		   "no interface of this host has the address of node %u, "
		   "%s = %s",
		   self->member.node, own->key, own->address);
	doctor_effect(finding, "petald does not start");
	if (right != NULL && right != self)
		doctor_mend(finding,
			    "node = %u below [petal] in %s, because this host "
			    "has %s",
			    right->member.node, host->file,
			    right->member.address);
	else if (strcmp(host->config.provider, "tcp") != 0 &&
		 doctor_rdma_bare(host, interface))
		doctor_mend(finding, "ip addr add %.*s/24 dev %s", length,
			    own->address, interface);
	else
		doctor_mend(finding,
			    "correct [node %u] in %s (ip -brief address lists "
			    "what there is)",
			    self->member.node, host->file);
}

static void look_address(const struct doctor_host *host,
			 struct doctor_finding *finding)
{
	struct own own[OWN_MAX];
	unsigned count = list_own(host, own);

	if (host->interfaces == NULL) {
		doctor_say(finding, DOCTOR_HIDDEN,
			   "the kernel does not list the interfaces");
		return;
	}
	for (unsigned i = 0; i < count; i++) {
		if (!may_listen(host, own[i].address)) {
			say_missing(host, &own[i], finding);
			return;
		}
	}
	doctor_say(finding, DOCTOR_HEALTHY,
		   "this host has the node's addresses");
}

/*
 * A line is "SLOT: ADDRESS:PORT REMOTE STATE ...". The address is made of words
 * of 32 bits, each in the order of this host.
 */
static bool read_socket(const char *line, struct in6_addr *ret_address,
			unsigned *ret_port)
{
	char address[33], state[3];
	uint32_t words[4];
	unsigned count;

	if (sscanf(line, " %*u: %32[0-9A-F]:%X %*s %2s", address, ret_port,
		   state) != 3 ||
	    strcmp(state, "0A") != 0)
		return false;
	count = (unsigned)strlen(address) / 8;
	if (count != 1 && count != 4)
		return false;
	for (unsigned i = 0; i < count; i++) {
		if (sscanf(address + 8 * i, "%8" SCNx32, &words[i]) != 1)
			return false;
	}
	*ret_address = (struct in6_addr){ .s6_addr = { [10] = 0xff, 0xff } };
	memcpy(&ret_address->s6_addr[count == 1 ? 12 : 0], words, 4 * count);
	return true;
}

static unsigned port_of(const char *address)
{
	struct sockaddr_storage storage;

	if (petal_host_address(address, &storage) < 0)
		return 0;
	/* Both families have the port at the same place. */
	return ntohs(((const struct sockaddr_in *)&storage)->sin_port);
}

static bool is_taken_in(const struct doctor_host *host, const char *table,
			const char *address)
{
	FILE *sockets = doctor_open(host, "/proc/net/%s", table);
	struct in6_addr wanted, its;
	bool is_taken = false;
	char line[512];
	unsigned port;

	if (sockets == NULL)
		return false;
	while (!is_taken && petal_host_of(address, &wanted) == 0 &&
	       fgets(line, sizeof(line), sockets))
		is_taken = read_socket(line, &its, &port) &&
			   port == port_of(address) &&
			   (is_any(&its) || is_any(&wanted) ||
			    IN6_ARE_ADDR_EQUAL(&its, &wanted));
	fclose(sockets);
	return is_taken;
}

static void look_port(const struct doctor_host *host,
		      struct doctor_finding *finding)
{
	struct own own[OWN_MAX];
	unsigned count = list_own(host, own);

	if (host->petald != DOCTOR_PETALD_NONE) {
		doctor_say(finding,
			   host->petald == DOCTOR_PETALD_SECRET ? DOCTOR_HIDDEN
								: DOCTOR_IDLE,
			   host->petald == DOCTOR_PETALD_SECRET
				   ? "only petald's user can see whether it "
				     "has the ports"
				   : "petald runs, and has its ports");
		return;
	}
	for (unsigned i = 0; i < count; i++) {
		if (!is_taken_in(host, "tcp", own[i].address) &&
		    !is_taken_in(host, "tcp6", own[i].address))
			continue;
		doctor_say(finding, DOCTOR_FAULT,
			   "another program listens at %s = %s", own[i].key,
			   own[i].address);
		doctor_effect(finding, "petald does not start");
		doctor_mend(finding, "ss -ltnp sport = :%u",
			    port_of(own[i].address));
		return;
	}
	for (unsigned i = 0; i < count; i++) {
		for (unsigned j = 0; j < i; j++) {
			if (strcmp(own[i].address, own[j].address) != 0)
				continue;
			doctor_say(finding, DOCTOR_FAULT,
				   "%s and %s of node %u are both %s",
				   own[j].key, own[i].key,
				   doctor_self(host)->member.node,
				   own[i].address);
			doctor_effect(finding, "petald does not start");
			doctor_mend(
				finding, "%s",
				strcmp(own[i].key, "relay_port") == 0
					? "another relay_port below [petal]"
					: "another port for one of them, in "
					  "the files of all nodes");
			return;
		}
	}
	doctor_say(finding, DOCTOR_HEALTHY, "the node's ports are free");
}

static void look_relay(const struct doctor_host *host,
		       struct doctor_finding *finding)
{
	const struct petal_config_node *self = doctor_self(host);

	if (host->relay_port == 0) {
		doctor_say(finding, DOCTOR_IDLE,
			   "the node has no relay (relay_port)");
	} else if (self->clients[0] != '\0') {
		doctor_say(finding, DOCTOR_HEALTHY,
			   "the node has 'clients', which its relay needs");
	} else {
		doctor_say(finding, DOCTOR_FAULT,
			   "%s has 'relay_port', and no 'clients' in [node %u]",
			   host->file, self->member.node);
		doctor_effect(finding, "petald does not start");
		doctor_mend(finding, "add 'clients', or remove 'relay_port'");
	}
}

/* The list is "7101,7200-7300". */
static bool is_reserved(const struct doctor_host *host, unsigned port)
{
	char list[512], *part, *rest = list;
	unsigned from, to;

	if (!doctor_line(host, list, sizeof(list),
			 "/proc/sys/net/ipv4/ip_local_reserved_ports"))
		return false;
	while ((part = strsep(&rest, ",")) != NULL) {
		int count = sscanf(part, "%u-%u", &from, &to);

		if (count > 0 && port >= from &&
		    port <= (count == 2 ? to : from))
			return true;
	}
	return false;
}

static void look_outgoing(const struct doctor_host *host,
			  struct doctor_finding *finding)
{
	struct own own[OWN_MAX];
	unsigned count = list_own(host, own), from, to;
	char range[64];

	if (!doctor_line(host, range, sizeof(range),
			 "/proc/sys/net/ipv4/ip_local_port_range") ||
	    sscanf(range, "%u %u", &from, &to) != 2) {
		doctor_say(finding, DOCTOR_HIDDEN,
			   "the range of outgoing ports is hidden");
		return;
	}
	doctor_say(finding, DOCTOR_HEALTHY,
		   "no outgoing connection can take a port of the node");
	for (unsigned i = 0; i < count; i++) {
		unsigned port = port_of(own[i].address);

		if (port < from || port > to || is_reserved(host, port))
			continue;
		doctor_say(finding, DOCTOR_WARNING,
			   "%s uses port %u, which the kernel also gives to "
			   "outgoing connections (%u to %u)",
			   own[i].key, port, from, to);
		doctor_effect(finding, "petald may find it taken when it "
				       "starts again");
		doctor_mend(finding,
			    "sysctl -w net.ipv4.ip_local_reserved_ports=%u",
			    port);
		return;
	}
}

static void look_link(const struct doctor_host *host,
		      struct doctor_finding *finding)
{
	const char *address = doctor_self(host)->member.address;
	const struct ifaddrs *interface = doctor_interface(host, address);

	if (interface == NULL) {
		doctor_say(finding, DOCTOR_IDLE, "no interface has %s",
			   address);
	} else if ((interface->ifa_flags & IFF_UP) == 0 ||
		   (interface->ifa_flags & IFF_RUNNING) == 0) {
		bool is_up = (interface->ifa_flags & IFF_UP) != 0;

		doctor_say(finding, DOCTOR_FAULT, "%s, which has %s, %s",
			   interface->ifa_name, address,
			   is_up ? "has no link" : "is down");
		doctor_effect(finding, "other nodes do not reach this one");
		doctor_mend(finding,
			    is_up ? "check the cable and the switch (ip link "
				    "show %s)"
				  : "ip link set %s up",
			    interface->ifa_name);
	} else {
		doctor_say(finding, DOCTOR_HEALTHY, "%s has a link",
			   interface->ifa_name);
	}
}

/* Heartbeats come behind the data that is under way. */
static void look_patience(const struct doctor_host *host,
			  struct doctor_finding *finding)
{
	const struct ifaddrs *interface =
		doctor_interface(host, doctor_self(host)->member.address);
	uint64_t silence_ns = config_silence_ns(&host->config);
	uint64_t megabits, message_ns;

	if (interface == NULL ||
	    !doctor_number(host, &megabits, "/sys/class/net/%s/speed",
			   interface->ifa_name) ||
	    megabits == 0 || megabits > UINT32_MAX - 1) {
		doctor_say(finding, DOCTOR_IDLE,
			   "no interface of the node tells its speed");
		return;
	}
	message_ns = (UINT64_C(8) << 20) * 1000 / megabits;
	doctor_say(finding, DOCTOR_HEALTHY,
		   "%s has %" PRIu64 " Mbit/s, enough for time-outs of "
		   "%" PRIu64 " ms",
		   interface->ifa_name, megabits, silence_ns / PETAL_MS(1));
	if (2 * message_ns < silence_ns)
		return;
	doctor_say(finding, DOCTOR_WARNING,
		   "%s has %" PRIu64 " Mbit/s, so a message of 1 MiB takes "
		   "%" PRIu64 " ms, and a node is cut off after %" PRIu64
		   " ms of silence",
		   interface->ifa_name, megabits, message_ns / PETAL_MS(1),
		   silence_ns / PETAL_MS(1));
	doctor_effect(finding, "healthy nodes may lose their rings");
	doctor_mend(finding,
		    "heartbeat_ms = 50 and suspect_beats = %" PRIu64
		    " below [petal], at all nodes",
		    4 * message_ns / PETAL_MS(50) + 1);
}

/* The node may also have moved by the ordinary command, which its directory learns later. */
static void look_listed(const struct doctor_host *host,
			struct doctor_finding *finding)
{
	const struct petal_config_node *listed = NULL;
	char dir[2 * PATH_MAX];
	struct petal_nodes list;

	snprintf(dir, sizeof(dir), "%s%s", host->root, host->config.dir);
	if (petal_stored_read(dir, &list) == 0)
		listed = petal_nodes_find(&list, host->config.self);
	if (listed == NULL ||
	    petal_nodes_is_same_place(listed, &host->written)) {
		doctor_say(finding, DOCTOR_HEALTHY,
			   "the node's directory has no other address for it");
		return;
	}
	doctor_say(finding, DOCTOR_WARNING,
		   "the list of nodes in the directory has other addresses for "
		   "this node than the configuration (fabric = %s)",
		   listed->member.address);
	doctor_effect(finding, "other nodes refuse this one, unless petal "
			       "node move has told them");
	doctor_mend(finding,
		    "petal node move --stopped --config %s, on each host, if "
		    "the nodes have no majority",
		    PETAL_QUOTED(host->file));
}

static bool has_damaged_votes(const struct doctor_host *host)
{
	char dir[2 * PATH_MAX];

	snprintf(dir, sizeof(dir), "%s%s", host->root, host->config.dir);
	return host->petald == DOCTOR_PETALD_NONE &&
	       petal_stored_is_damaged(dir);
}

/* Only other nodes can recognize an older copy or a removal, so petald has noted that. */
static void look_membership(const struct doctor_host *host,
			    struct doctor_finding *finding)
{
	const char *dir = host->config.dir;
	struct stat note;
	bool is_older =
		doctor_stat(host, &note, "%s/" PETAL_NOTE_OUTDATED, dir) == 0;

	if (is_older || has_damaged_votes(host)) {
		doctor_say(finding, DOCTOR_FAULT, "%s %s", dir,
			   is_older ? "is an older copy of the node's directory"
				    : "has a damaged log of the registry");
		doctor_effect(finding, "petald does not start");
		doctor_mend(finding, "mv %s %s.old", PETAL_QUOTED(dir),
			    PETAL_QUOTED(dir));
	} else if (doctor_stat(host, &note, "%s/" PETAL_NOTE_REMOVED, dir) ==
		   0) {
		doctor_say(finding, DOCTOR_FAULT,
			   "the cluster has removed this node");
		doctor_effect(finding, "petald ends at each start");
		doctor_mend(finding,
			    "petal node add, on a host of the cluster, "
			    "and an empty directory here");
	} else {
		doctor_say(finding, DOCTOR_HEALTHY,
			   "no other node has rejected the node's directory");
	}
}

static bool is_stopped(const struct doctor_host *host)
{
	char line[256], *state;

	if (host->petald <= 0 ||
	    !doctor_line(host, line, sizeof(line), "/proc/%d/stat",
			 (int)host->petald))
		return false;
	state = strrchr(line, ')');
	return state != NULL && strncmp(state, ") T", 3) == 0;
}

static void look_answer(const struct doctor_host *host,
			struct doctor_finding *finding)
{
	struct petal_node node;
	int err;

	if (host->petald == DOCTOR_PETALD_NONE) {
		doctor_say(finding, DOCTOR_IDLE, "petald does not run");
		return;
	}
	if (is_stopped(host)) {
		doctor_say(finding, DOCTOR_FAULT,
			   "a signal has suspended petald");
		doctor_effect(finding, "the node does no work");
		doctor_mend(finding, "kill -CONT %d", (int)host->petald);
		return;
	}
	err = petal_node_attach_within(host->config.dir, ANSWER_NS, &node);
	if (err == 0) {
		petal_node_detach(&node);
		doctor_say(finding, DOCTOR_HEALTHY, "petald answers");
	} else if (err == -ETIMEDOUT) {
		doctor_say(finding, DOCTOR_WARNING,
			   "petald has not answered within two seconds");
		doctor_effect(finding,
			      "other nodes may go on without this one");
		doctor_mend(
			finding,
			"look for a hung disk (dmesg) and for busy CPUs (top)");
	} else {
		doctor_say(finding, DOCTOR_HIDDEN, "petald cannot be asked: %s",
			   node.error[0] != '\0' ? node.error
						 : petal_strerror(err));
	}
}

const struct doctor_check doctor_network[] = {
	{ "answer", look_answer, true },
	{ "membership", look_membership, true },
	{ "moved", look_listed, true },
	{ "names", look_names, true },
	{ "address", look_address, true },
	{ "port", look_port, true },
	{ "outgoing-ports", look_outgoing, true },
	{ "link", look_link, true },
	{ "time-outs", look_patience, true },
	{ "relay", look_relay, true },
	{ NULL, NULL, false },
};
