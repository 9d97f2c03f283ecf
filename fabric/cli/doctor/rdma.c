/* SPDX-License-Identifier: Apache-2.0 */
/*
 * RDMA adapters, as /sys/class/infiniband shows them. A port belongs to one or
 * more network interfaces. Connections are made by the IP address of such an
 * interface, also on InfiniBand.
 */
#include "fabric/cli/doctor/check.h"

#include <arpa/inet.h>
#include <inttypes.h>
#include <net/if.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fabric/config/host.h"
#include "fabric/config/notes.h"
#include "fabric/config/quote.h"
#include "shm/numa.h"

#define CLASS "/sys/class/infiniband"
#define NODES "/sys/devices/system/node"
#define GIDS_MAX 256 /* places in the table of a port */
#define PORTS_MAX 64u

struct port {
	char device[64];
	unsigned number;
};

/*
 * Providers that reach no other host by themselves, or have no reliable
 * messages. cxi registers memory in another way (fabric/wire/wire.h), and petald
 * keeps libfabric from loading psm2 (absent/absent.h). petald finds out about
 * all others by its own test.
 */
static const char *const unusable[] = { "cxi",  "lnx", "ofi_rxd", "ofi_rxm",
					"psm2", "shm", "udp" };

static bool is_rdma(const struct doctor_host *host)
{
	return strcmp(host->config.provider, "verbs") == 0;
}

/* A list "tcp,verbs" of what libfabric may use, or "^udp,shm" of what not. */
static bool is_hidden(const char *list, const char *provider)
{
	size_t length = strlen(provider);
	bool is_shut_out = list[0] == '^', is_listed = false;

	for (list += is_shut_out; *list != '\0'; list += strspn(list, ",;")) {
		size_t next = strcspn(list, ",;");

		is_listed |= next == length &&
			     strncasecmp(list, provider, length) == 0;
		list += next;
	}
	return is_listed == is_shut_out;
}

/* FI_PROVIDER in the environment of petald; "" if there is none. */
static void read_environment(const struct doctor_host *host,
			     char list[DOCTOR_TEXT_BYTES])
{
	const char *value;

	if (host->service == NULL) {
		snprintf(list, DOCTOR_TEXT_BYTES, "%s", host->fi_provider);
		return;
	}
	value = strstr(host->service, "FI_PROVIDER=");
	value = value == NULL ? "" : value + strlen("FI_PROVIDER=");
	snprintf(list, DOCTOR_TEXT_BYTES, "%.*s", (int)strcspn(value, " \"'\n"),
		 value);
}

static void look_provider(const struct doctor_host *host,
			  struct doctor_finding *finding)
{
	const char *provider = host->config.provider;
	char list[DOCTOR_TEXT_BYTES];

	doctor_say(finding, DOCTOR_HEALTHY, "the provider is '%s'", provider);
	doctor_effect(finding, "petald does not start");
	for (unsigned i = 0; i < sizeof(unusable) / sizeof(unusable[0]); i++) {
		if (strcmp(provider, unusable[i]) != 0)
			continue;
		doctor_say(finding, DOCTOR_FAULT,
			   "petald cannot connect nodes by libfabric's "
			   "provider '%s'",
			   provider);
		doctor_mend(finding,
			    "provider = tcp below [petal], at all nodes");
		return;
	}
	read_environment(host, list);
	/* petald tries each provider beside 'tcp'. */
	if (list[0] == '\0' ||
	    (!is_hidden(list, provider) && !is_hidden(list, "tcp")))
		return;
	doctor_say(finding, DOCTOR_FAULT,
		   "FI_PROVIDER=%s in the environment hides the provider '%s'",
		   list, is_hidden(list, provider) ? provider : "tcp");
	doctor_mend(finding,
		    host->service == NULL ? "unset FI_PROVIDER%s"
					  : "remove FI_PROVIDER from %s",
		    host->service_file);
}

/* A place of the port's table of GIDs that belongs to the interface, or -1. */
static int find_gid(const struct doctor_host *host, const struct port *port,
		    const char *interface, const char *type)
{
	char name[64], its[64];

	for (int i = 0; i < GIDS_MAX; i++) {
		if (doctor_line(host, name, sizeof(name),
				CLASS "/%s/ports/%u/gid_attrs/ndevs/%d",
				port->device, port->number, i) &&
		    strcmp(name, interface) == 0 &&
		    (type == NULL ||
		     (doctor_line(host, its, sizeof(its),
				  CLASS "/%s/ports/%u/gid_attrs/types/%d",
				  port->device, port->number, i) &&
		      strcmp(its, type) == 0)))
			return i;
	}
	return -1;
}

/* InfiniBand's interfaces belong to the device, and count its ports from 0. */
static bool has_interface(const struct doctor_host *host,
			  const struct port *port, const char *interface)
{
	uint64_t its = 0;
	struct stat link;

	if (find_gid(host, port, interface, NULL) >= 0)
		return true;
	if (doctor_stat(host, &link, CLASS "/%s/device/net/%s", port->device,
			interface) < 0)
		return false;
	doctor_number(host, &its, "/sys/class/net/%s/dev_port", interface);
	return its + 1 == port->number;
}

static unsigned list_ports(const struct doctor_host *host,
			   struct port ports[PORTS_MAX])
{
	DIR *devices = doctor_list(host, CLASS);
	const char *device;
	unsigned count = 0;
	char state[64];

	while (devices != NULL && (device = doctor_next(devices)) != NULL) {
		for (unsigned number = 1;
		     count < PORTS_MAX &&
		     doctor_line(host, state, sizeof(state),
				 CLASS "/%s/ports/%u/state", device, number);
		     number++) {
			snprintf(ports[count].device,
				 sizeof(ports[count].device), "%s", device);
			ports[count++].number = number;
		}
	}
	if (devices != NULL)
		closedir(devices);
	return count;
}

/* The first interface of a port; false if the kernel shows none. */
static bool name_interface(const struct doctor_host *host,
			   const struct port *port, char name[IF_NAMESIZE])
{
	DIR *interfaces = doctor_list(host, "/sys/class/net");
	const char *its;
	bool found = false;

	while (interfaces != NULL && !found &&
	       (its = doctor_next(interfaces)) != NULL) {
		found = has_interface(host, port, its);
		if (found)
			snprintf(name, IF_NAMESIZE, "%s", its);
	}
	if (interfaces != NULL)
		closedir(interfaces);
	return found;
}

/* An address of the link alone does not count: other hosts cannot name it. */
static bool has_address(const struct doctor_host *host, const char *name)
{
	const struct ifaddrs *one;

	for (one = host->interfaces; one != NULL; one = one->ifa_next) {
		const struct sockaddr_in6 *in6 = (const void *)one->ifa_addr;

		if (in6 == NULL || strcmp(one->ifa_name, name) != 0)
			continue;
		if (in6->sin6_family == AF_INET ||
		    (in6->sin6_family == AF_INET6 &&
		     !IN6_IS_ADDR_LINKLOCAL(&in6->sin6_addr)))
			return true;
	}
	return false;
}

bool doctor_rdma_bare(const struct doctor_host *host,
		      char ret_interface[IF_NAMESIZE])
{
	struct port ports[PORTS_MAX];
	unsigned count = list_ports(host, ports);
	char name[IF_NAMESIZE];
	bool found = false;

	for (unsigned i = 0; i < count; i++) {
		if (!name_interface(host, &ports[i], name))
			continue;
		if (has_address(host, name))
			return false;
		if (!found)
			strcpy(ret_interface, name);
		found = true;
	}
	return found;
}

/* The interface with the node's address, or "". */
static const char *own_interface(const struct doctor_host *host)
{
	const struct ifaddrs *interface =
		doctor_interface(host, doctor_self(host)->member.address);

	return interface == NULL ? "" : interface->ifa_name;
}

/* The port with the node's address. */
static bool find_own(const struct doctor_host *host, struct port *ret_port)
{
	struct port ports[PORTS_MAX];
	unsigned count = list_ports(host, ports);
	const char *interface = own_interface(host);

	for (unsigned i = 0; i < count; i++) {
		if (interface[0] != '\0' &&
		    has_interface(host, &ports[i], interface)) {
			*ret_port = ports[i];
			return true;
		}
	}
	return false;
}

static void say_idle(struct doctor_finding *finding)
{
	doctor_say(finding, DOCTOR_IDLE,
		   "the provider of this node needs no adapter");
}

/* The checks. */

static void look_device(const struct doctor_host *host,
			struct doctor_finding *finding)
{
	struct port ports[PORTS_MAX];
	unsigned count = list_ports(host, ports);
	char shared[8] = "Y";

	if (!is_rdma(host)) {
		say_idle(finding);
		return;
	}
	if (count > 0) {
		doctor_say(finding, DOCTOR_HEALTHY,
			   "this host has %u RDMA ports, the first at %s",
			   count, ports[0].device);
		return;
	}
	doctor_line(host, shared, sizeof(shared),
		    "/sys/module/ib_core/parameters/netns_mode");
	doctor_effect(finding,
		      "libfabric does not list the provider 'verbs', and "
		      "petald does not start");
	if (shared[0] == 'N') {
		doctor_say(finding, DOCTOR_FAULT,
			   "each RDMA adapter belongs to one network namespace "
			   "(netns exclusive), and this one has none");
		doctor_mend(finding,
			    "rdma dev set DEVICE netns NAME, on the host; or "
			    "use its network (hostNetwork: true)");
	} else {
		doctor_say(finding, DOCTOR_FAULT,
			   "this host has no RDMA adapter in " CLASS);
		doctor_mend(finding,
			    "load the adapter's driver (modprobe mlx5_ib), or "
			    "set provider = tcp at all nodes");
	}
}

/* Lenient: the groups of another user are not known. */
static bool may_use(const struct doctor_host *host, const struct stat *device)
{
	return host->uid == 0 || host->uid == DOCTOR_USER_UNKNOWN ||
	       device->st_uid == host->uid ||
	       (device->st_mode & (S_IRGRP | S_IROTH)) != 0;
}

static void look_access(const struct doctor_host *host,
			struct doctor_finding *finding)
{
	static const char *const names[] = { "rdma_cm", "uverbs0" };
	static const char *const modules[] = { "rdma_ucm", "ib_uverbs" };
	struct port ports[PORTS_MAX];
	struct stat device;

	if (!is_rdma(host) || list_ports(host, ports) == 0) {
		say_idle(finding);
		return;
	}
	doctor_say(finding, DOCTOR_HEALTHY, "petald may use /dev/infiniband");
	for (unsigned i = 0; i < 2; i++) {
		int err = doctor_stat(host, &device, "/dev/infiniband/%s",
				      names[i]);

		if (err == 0 && may_use(host, &device))
			continue;
		/* A container may have any of the adapters. */
		if (err < 0 && i == 1 && doctor_is_container(host))
			continue;
		doctor_say(finding, DOCTOR_FAULT,
			   err < 0 ? "there is no /dev/infiniband/%s"
				   : "petald's user may not open "
				     "/dev/infiniband/%s",
			   names[i]);
		doctor_effect(finding, "libfabric does not list the provider "
				       "'verbs', and petald does not start");
		if (err == 0)
			doctor_mend(finding,
				    "chmod 666 /dev/infiniband/%s "
				    "(and a rule of udev)",
				    names[i]);
		else if (doctor_is_container(host))
			doctor_mend(finding,
				    "docker run --device /dev/infiniband, or "
				    "a device plugin of Kubernetes");
		else
			doctor_mend(finding, "modprobe %s", modules[i]);
		return;
	}
}

/* Without its part in user space, an adapter is not listed. */
static void look_driver(const struct doctor_host *host,
			struct doctor_finding *finding)
{
	DIR *drivers = doctor_list(host, "/etc/libibverbs.d");
	bool has_one = drivers != NULL && doctor_next(drivers) != NULL;

	if (drivers != NULL)
		closedir(drivers);
	if (!is_rdma(host)) {
		say_idle(finding);
	} else if (has_one) {
		doctor_say(finding, DOCTOR_HEALTHY, "libibverbs has drivers");
	} else {
		doctor_say(finding, DOCTOR_WARNING,
			   "libibverbs has no driver in /etc/libibverbs.d");
		doctor_effect(finding, "libfabric may not list the provider "
				       "'verbs'");
		doctor_mend(finding, "apt-get install ibverbs-providers "
				     "(rdma-core on other distributions)");
	}
}

static void look_rdma_address(const struct doctor_host *host,
			      struct doctor_finding *finding)
{
	const char *address = doctor_self(host)->member.address;
	const char *interface = own_interface(host);
	struct port ports[PORTS_MAX], own;
	unsigned count = list_ports(host, ports);
	char name[IF_NAMESIZE] = "";

	if (!is_rdma(host) || count == 0 || interface[0] == '\0') {
		say_idle(finding);
		return;
	}
	if (find_own(host, &own)) {
		doctor_say(finding, DOCTOR_HEALTHY,
			   "%s is the address of %s, port %u", address,
			   own.device, own.number);
		return;
	}
	for (unsigned i = 0; i < count; i++) {
		if (name_interface(host, &ports[i], name))
			continue;
		doctor_say(finding, DOCTOR_HIDDEN,
			   "the kernel does not say which interface belongs "
			   "to %s",
			   ports[i].device);
		return;
	}
	doctor_say(finding, DOCTOR_FAULT,
		   "%s belongs to %s, which is no interface of an RDMA adapter",
		   address, interface);
	doctor_effect(finding, "petald cannot listen there with the provider "
			       "'verbs'");
	if (has_address(host, name))
		doctor_mend(finding,
			    "the address of %s (ip -brief address show %s) as "
			    "'fabric' of node %u, at all nodes",
			    name, name, doctor_self(host)->member.node);
	else
		doctor_mend(finding,
			    "ip addr add ADDRESS/24 dev %s, and that address "
			    "as 'fabric' of node %u, at all nodes",
			    name, doctor_self(host)->member.node);
}

static void look_rdma_port(const struct doctor_host *host,
			   struct doctor_finding *finding)
{
	char state[64], layer[64] = "";
	struct port port;

	if (!is_rdma(host) || !find_own(host, &port)) {
		say_idle(finding);
		return;
	}
	if (!doctor_line(host, state, sizeof(state), CLASS "/%s/ports/%u/state",
			 port.device, port.number) ||
	    strstr(state, "ACTIVE") != NULL) {
		doctor_say(finding, DOCTOR_HEALTHY, "port %u of %s is active",
			   port.number, port.device);
		return;
	}
	doctor_line(host, layer, sizeof(layer), CLASS "/%s/ports/%u/link_layer",
		    port.device, port.number);
	doctor_say(finding, DOCTOR_FAULT, "port %u of %s is not active (%s)",
		   port.number, port.device, state);
	doctor_effect(finding, "no other node is reached");
	if (strcmp(layer, "InfiniBand") == 0 && strstr(state, "INIT") != NULL)
		doctor_mend(finding, "systemctl start opensm, on one host: the "
				     "network has no subnet manager");
	else
		doctor_mend(finding,
			    "ip link set %s up, then check the cable "
			    "(rdma link show %s/%u)",
			    own_interface(host), port.device, port.number);
}

/* Other tools ask for the index; petald goes by the address. */
static void look_roce(const struct doctor_host *host,
		      struct doctor_finding *finding)
{
	const char *interface = own_interface(host);
	struct port port;
	int index;

	if (!is_rdma(host) || !find_own(host, &port) ||
	    find_gid(host, &port, interface, NULL) < 0) {
		say_idle(finding);
		return;
	}
	index = find_gid(host, &port, interface, "RoCE v2");
	if (index >= 0 || find_gid(host, &port, interface, "IB/RoCE v1") < 0) {
		doctor_say(finding, DOCTOR_HEALTHY,
			   index < 0 ? "%s:%u needs no RoCE"
				     : "%s:%u has RoCE v2 at GID index %d",
			   port.device, port.number, index);
		return;
	}
	doctor_say(finding, DOCTOR_WARNING,
		   "%s:%u has RoCE v1 for %s, and not v2", port.device,
		   port.number, interface);
	doctor_effect(finding, "connections to hosts with v2, or through a "
			       "router, time out");
	doctor_mend(finding, "cma_roce_mode -d %s -p %u -m 2", port.device,
		    port.number);
}

/* Whether the host has this NUMA node, with CPUs. */
static bool has_cpus(const struct doctor_host *host, uint64_t node)
{
	char cpus[8];

	return doctor_line(host, cpus, sizeof(cpus),
			   NODES "/node%" PRIu64 "/cpulist", node) &&
	       cpus[0] != '\0';
}

static unsigned count_sockets(const struct doctor_host *host)
{
	unsigned count = 0;

	for (unsigned node = 0; node < PETAL_NUMA_NODES_MAX; node++)
		count += has_cpus(host, node);
	return count;
}

static void look_rdma_numa(const struct doctor_host *host,
			   struct doctor_finding *finding)
{
	struct port port;
	uint64_t its;

	if (strcmp(host->config.provider, "tcp") == 0 ||
	    !find_own(host, &port)) {
		say_idle(finding);
		return;
	}
	/* The file has -1 if the firmware does not tell, and soft-RoCE has none. */
	if (!doctor_number(host, &its, CLASS "/%s/device/numa_node",
			   port.device) ||
	    count_sockets(host) < 2) {
		doctor_say(finding, DOCTOR_IDLE,
			   "no NUMA node is closer to %s than another",
			   port.device);
		return;
	}
	if (host->numa_node >= 0 && (uint64_t)host->numa_node == its) {
		doctor_say(finding, DOCTOR_HEALTHY,
			   "%s and the rings are on NUMA node %" PRIu64,
			   port.device, its);
		return;
	}
	/* Memory without CPUs, such as CXL memory, was chosen for its size. */
	if (host->numa_node >= 0 &&
	    !has_cpus(host, (uint64_t)host->numa_node)) {
		doctor_say(finding, DOCTOR_IDLE,
			   "the rings are on a NUMA node without CPUs");
		return;
	}
	if (host->numa_node < 0)
		doctor_say(finding, DOCTOR_ADVICE,
			   "%s is on NUMA node %" PRIu64
			   ", and numa_node is not set",
			   port.device, its);
	else
		doctor_say(finding, DOCTOR_WARNING,
			   "%s is on NUMA node %" PRIu64
			   ", and numa_node is %d",
			   port.device, its, host->numa_node);
	doctor_effect(
		finding,
		"the adapter %s the rings through the link between NUMA nodes",
		host->numa_node < 0 ? "may reach" : "reaches");
	doctor_mend(finding, "numa_node = %" PRIu64 " below [petal] in %s", its,
		    host->file);
}

static void look_unused(const struct doctor_host *host,
			struct doctor_finding *finding)
{
	struct port port;
	char state[64];

	if (strcmp(host->config.provider, "tcp") != 0 ||
	    !find_own(host, &port) ||
	    !doctor_line(host, state, sizeof(state), CLASS "/%s/ports/%u/state",
			 port.device, port.number) ||
	    strstr(state, "ACTIVE") == NULL) {
		doctor_say(finding, DOCTOR_IDLE, "no adapter is left unused");
		return;
	}
	doctor_say(finding, DOCTOR_ADVICE,
		   "the node's address belongs to the RDMA adapter %s, and the "
		   "provider is '%s'",
		   port.device, host->config.provider);
	doctor_effect(finding, "messages between nodes take the way through "
			       "the kernel");
	doctor_mend(finding, "provider = verbs below [petal], at all nodes "
			     "(first try it: petal probe)");
}

/* Reads the second line of petald's note about its last probe. */
static bool read_verdict(const struct doctor_host *host,
			 char line[DOCTOR_TEXT_BYTES])
{
	FILE *note =
		doctor_open(host, "%s/" PETAL_NOTE_PROBE, host->config.dir);
	bool is_read = note != NULL;

	for (unsigned i = 0; is_read && i < 2; i++)
		is_read = fgets(line, DOCTOR_TEXT_BYTES, note) != NULL;
	if (note != NULL)
		fclose(note);
	if (is_read)
		line[strcspn(line, "\n")] = '\0';
	return is_read;
}

static void look_completions(const struct doctor_host *host,
			     struct doctor_finding *finding)
{
	char line[DOCTOR_TEXT_BYTES];

	if (!is_rdma(host)) {
		say_idle(finding);
	} else if (host->keys.encrypt != PETAL_ENCRYPT_NO) {
		doctor_say(
			finding, DOCTOR_IDLE,
			"with encryption, a primary waits for its backups' answers");
	} else if (!read_verdict(host, line)) {
		doctor_say(
			finding, DOCTOR_HIDDEN,
			"petald has not tested the adapter, or its note is unreadable");
	} else if (strstr(line, PETAL_NOTE_COMPLETES) == line) {
		doctor_say(finding, DOCTOR_HEALTHY, "%.300s", line);
	} else {
		doctor_say(finding, DOCTOR_ADVICE, "%.300s", line);
		doctor_effect(finding,
			      "mem2 and mem3 wait for the CPU of a backup");
		doctor_mend(finding,
			    "rm %s/" PETAL_NOTE_PROBE
			    ", and restart petald to test again",
			    PETAL_QUOTED(host->config.dir));
	}
}

const struct doctor_check doctor_rdma[] = {
	{ "provider", look_provider, true },
	{ "rdma-adapter", look_device, true },
	{ "rdma-access", look_access, true },
	{ "rdma-driver", look_driver, true },
	{ "rdma-address", look_rdma_address, true },
	{ "rdma-port", look_rdma_port, true },
	{ "roce", look_roce, true },
	{ "rdma-completions", look_completions, true },
	{ "rdma-numa", look_rdma_numa, true },
	{ "rdma-unused", look_unused, true },
	{ NULL, NULL, false },
};
