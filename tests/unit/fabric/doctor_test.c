/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests fabric/cli/doctor/doctor.h. Healthy hosts raise no alarm: one with
 * RoCE and systemd, one with InfiniBand, one with a plain network, and a
 * container. Then each row of the table plants one fault in a healthy host. The
 * check of that name has to say so, with the command that mends it, and no other
 * check may raise an alarm.
 *
 * The hosts are folders with files of /proc, /sys and /etc. Addresses, the clock
 * and system calls are no files, so a row changes them by a function.
 */
#include "tests/check.h"

#include <arpa/inet.h>
#include <grp.h>
#include <jansson.h>
#include <net/if.h>
#include <pwd.h>
#include <sys/stat.h>

#include "fabric/cli/doctor/doctor.h"
#include "fabric/journal/superblock.h"
#include "fabric/auth/seal.h"

#define ADAPTER "/sys/class/infiniband/mlx5_0"
#define PORT ADAPTER "/ports/1"
#define UNIT "/etc/systemd/system/petald.service"
#define CONFIG "/etc/petald.conf"
#define KEY "/etc/petalith.key"
#define CPU "/sys/devices/system/cpu"
#define CALL "ExecStart=/usr/bin/petald --config " CONFIG "\n"
#define SERVICE "[Service]\n" CALL
#define ROUTER "/etc/petalith/router.conf"
#define ROUTER_UNIT "/etc/systemd/system/petal-router.service"
#define ROUTER_SERVICE \
	"[Service]\nExecStart=/usr/bin/petal router --config " ROUTER "\n"
#define DAX "/sys/bus/dax/devices/dax0.0"
#define INTERFACES 4u
#define FILES 5u /* that a row changes */

struct file {
	const char *path;
	const char *text; /* NULL: it is removed */
};

/* An interface, as getifaddrs() has it. */
struct interface {
	struct ifaddrs entry;
	struct sockaddr_in6 address;
	char name[IF_NAMESIZE];
};

struct fixture {
	char *root;
	struct doctor_host host;
	struct interface interfaces[INTERFACES];
	struct doctor_finding findings[DOCTOR_FINDINGS_MAX];
	unsigned count;
};

/* ---- files ---- */

static void put_file(const struct fixture *f, const char *path,
		     const char *text)
{
	char *whole;
	FILE *file;

	assert_true(asprintf(&whole, "%s%s", f->root, path) > 0);
	if (text == NULL) {
		assert_int_equal(remove(whole), 0);
		free(whole);
		return;
	}
	for (char *c = strchr(whole + strlen(f->root) + 1, '/'); c != NULL;
	     c = strchr(c + 1, '/')) {
		*c = '\0';
		mkdir(whole, 0755);
		*c = '/';
	}
	file = fopen(whole, "we");
	assert_non_null(file);
	fputs(text, file);
	fclose(file);
	free(whole);
}

static void put_files(const struct fixture *f, const struct file *files)
{
	for (; files->path != NULL; files++)
		put_file(f, files->path, files->text);
}

static void set_mode(const struct fixture *f, const char *path, mode_t mode)
{
	char *whole;

	assert_true(asprintf(&whole, "%s%s", f->root, path) > 0);
	assert_int_equal(chmod(whole, mode), 0);
	free(whole);
}

static const char nodes[] = "[node 1]\n"
			    "name = a\n"
			    "domain = rack-1\n"
			    "fabric = 10.0.0.1:7101\n"
			    "registry = 10.0.0.1:7201\n"
			    "[node 2]\n"
			    "name = b\n"
			    "domain = rack-2\n"
			    "fabric = 10.0.0.2:7101\n"
			    "registry = 10.0.0.2:7201\n"
			    "[node 3]\n"
			    "name = c\n"
			    "domain = rack-3\n"
			    "fabric = 10.0.0.3:7101\n"
			    "registry = 10.0.0.3:7201\n";

/* @setting replaces the line with its key, or is one more. */
static void configure(const struct fixture *f, const char *setting)
{
	static const char *const usual[] = { "node = 1",
					     "dir = /var/lib/petalith",
					     "key = /etc/petalith.key",
					     "provider = verbs",
					     "journal_bytes = 64M" };
	char text[2048] = "[petal]\n";

	for (unsigned i = 0; i < sizeof(usual) / sizeof(usual[0]); i++) {
		size_t key = strcspn(usual[i], "=") + 1;

		if (setting != NULL && strncmp(usual[i], setting, key) == 0)
			continue;
		strcat(strcat(text, usual[i]), "\n");
	}
	if (setting != NULL)
		strcat(strcat(text, setting), "\n");
	put_file(f, CONFIG, strcat(text, nodes));
}

/* Each host has these. */
static const struct file of_all[] = {
	{ KEY, "000102030405060708090a0b0c0d0e0f"
	       "101112131415161718191a1b1c1d1e1f\n" },
	{ "/var/lib/petalith/ended", "" },
	{ "/dev/shm/some", "" },
	{ "/proc/self/limits",
	  "Limit                     Soft Limit  Hard Limit  Units\n"
	  "Max file size             unlimited   unlimited   bytes\n"
	  "Max open files            1024        524288      files\n"
	  "Max locked memory         unlimited   unlimited   bytes\n" },
	{ "/proc/self/status", "Name:\tpetal\nCapEff:\t0000000000000000\n" },
	{ "/proc/self/uid_map", "         0          0 4294967295\n" },
	{ "/proc/self/mounts", "/dev/sda1 / ext4 rw,relatime 0 0\n"
			       "tmpfs /tmp tmpfs rw 0 0\n" },
	{ "/proc/meminfo", "MemTotal:       32000000 kB\n"
			   "MemAvailable:   16000000 kB\n"
			   "CommitLimit:    16000000 kB\n"
			   "Committed_AS:    1000000 kB\n"
			   "HugePages_Total:       0\n"
			   "HugePages_Free:        0\n"
			   "Hugepagesize:       2048 kB\n" },
	{ "/proc/stat", "cpu  1000 0 1000 50000 0 0 10 0 0 0\n" },
	{ "/proc/net/tcp",
	  "  sl  local_address rem_address   st tx_queue rx_queue\n"
	  "   0: 0100007F:1BBD 00000000:0000 0A 00000000:00000000 00:0 0 0\n"
	  "   1: 0100000A:1BBD 0200000A:9000 01 00000000:00000000 00:0 0 0\n" },
	{ "/proc/sys/kernel/osrelease", "6.1.0-18-amd64\n" },
	{ "/proc/sys/kernel/io_uring_disabled", "0\n" },
	{ "/proc/sys/net/ipv4/ip_local_port_range", "32768\t60999\n" },
	{ "/proc/sys/net/ipv4/ip_local_reserved_ports", "\n" },
	{ NULL, NULL },
};

static const struct file of_roce[] = {
	{ PORT "/state", "4: ACTIVE\n" },
	{ PORT "/link_layer", "Ethernet\n" },
	{ PORT "/gid_attrs/ndevs/0", "ens1\n" },
	{ PORT "/gid_attrs/types/0", "IB/RoCE v1\n" },
	{ PORT "/gid_attrs/ndevs/1", "ens1\n" },
	{ PORT "/gid_attrs/types/1", "RoCE v2\n" },
	{ "/sys/class/net/ens1/speed", "100000\n" },
	{ "/sys/class/net/eth0/speed", "1000\n" },
	{ "/sys/module/ib_core/parameters/netns_mode", "Y\n" },
	{ "/dev/infiniband/rdma_cm", "" },
	{ "/dev/infiniband/uverbs0", "" },
	{ "/etc/libibverbs.d/mlx5.driver", "driver mlx5\n" },
	{ "/run/systemd/system/mark", "" },
	{ UNIT, SERVICE "LimitMEMLOCK=infinity\nUser=petalith\n" },
	{ NULL, NULL },
};

static const struct file of_infiniband[] = {
	{ PORT "/state", "4: ACTIVE\n" },
	{ PORT "/link_layer", "InfiniBand\n" },
	{ ADAPTER "/device/net/ens1/type", "32\n" },
	{ "/sys/class/net/ens1/dev_port", "0\n" },
	{ "/sys/class/net/ens1/speed", "100000\n" },
	{ "/dev/infiniband/rdma_cm", "" },
	{ "/dev/infiniband/uverbs0", "" },
	{ "/etc/libibverbs.d/mlx5.driver", "driver mlx5\n" },
	{ NULL, NULL },
};

/* ---- facts that are no files ---- */

static void set_interface(struct fixture *f, unsigned at, const char *name,
			  const char *address, unsigned flags)
{
	struct interface *one = &f->interfaces[at];
	struct sockaddr_in *in4 = (void *)&one->address;

	snprintf(one->name, sizeof(one->name), "%s", name);
	in4->sin_family = AF_INET;
	assert_int_equal(inet_pton(AF_INET, address, &in4->sin_addr), 1);
	one->entry = (struct ifaddrs){
		.ifa_name = one->name,
		.ifa_flags = flags,
		.ifa_addr = (void *)&one->address,
		.ifa_next = at == 0 ? NULL : &f->interfaces[at - 1].entry,
	};
	f->host.interfaces = &one->entry;
}

/* Reads the folder, and makes the rest healthy. */
static void open_host(struct fixture *f)
{
	unsetenv("SLURM_JOB_ID");
	doctor_host_open(f->root, NULL, NULL, &f->host);
	freeifaddrs(f->host.interfaces);
	f->host.lacks_call = NULL;
	f->host.fi_provider = "";
	f->host.uring_error = 0;
	f->host.clock_runs_free = false;
	f->host.disk_free = UINT64_MAX;
	/* The files belong to whoever runs the test. */
	f->host.uid = geteuid();
	set_interface(f, 0, "lo", "127.0.0.1", IFF_UP | IFF_RUNNING);
	set_interface(f, 1, "eth0", "192.0.2.1", IFF_UP | IFF_RUNNING);
	set_interface(f, 2, "ens1", "10.0.0.1", IFF_UP | IFF_RUNNING);
}

static void close_host(struct fixture *f)
{
	f->host.interfaces = NULL;
	doctor_host_close(&f->host);
}

/* ---- findings ---- */

static void examine(struct fixture *f)
{
	f->count = doctor_examine(&f->host, f->findings);
}

static const struct doctor_finding *find(const struct fixture *f,
					 const char *name)
{
	for (unsigned i = 0; i < f->count; i++) {
		if (strcmp(f->findings[i].name, name) == 0)
			return &f->findings[i];
	}
	fail_msg("there is no check '%s'", name);
	return NULL;
}

/* Only the check of that name may raise an alarm; NULL: none may. */
static void expect_quiet(const struct fixture *f, const char *but)
{
	for (unsigned i = 0; i < f->count; i++) {
		const struct doctor_finding *one = &f->findings[i];

		if (one->state <= DOCTOR_ADVICE &&
		    (but == NULL || strcmp(one->name, but) != 0))
			fail_msg("%s: a false alarm by %s: %s",
				 but == NULL ? "healthy" : but, one->name,
				 one->what);
	}
}

static int setup(void **state)
{
	struct fixture *f = calloc(1, sizeof(*f));

	assert_non_null(f);
	f->root = petal_test_tmpdir();
	put_files(f, of_all);
	set_mode(f, KEY, 0600);
	configure(f, NULL);
	*state = f;
	return 0;
}

static int teardown(void **state)
{
	struct fixture *f = *state;

	petal_test_tmpdir_remove(f->root);
	free(f);
	return 0;
}

/* ---- healthy hosts ---- */

static void examine__a_healthy_host_with_roce_raises_no_alarm(void **state)
{
	struct fixture *f = *state;

	put_files(f, of_roce);
	open_host(f);
	assert_string_equal(f->host.file, CONFIG);
	assert_string_equal(f->host.service_file, UNIT);
	examine(f);
	expect_quiet(f, NULL);
	assert_int_equal(find(f, "rdma-port")->state, DOCTOR_HEALTHY);
	assert_non_null(strstr(find(f, "roce")->what, "mlx5_0:1 has RoCE v2 at "
						      "GID index 1"));
	close_host(f);
}

static void
examine__a_healthy_host_with_infiniband_raises_no_alarm(void **state)
{
	struct fixture *f = *state;

	put_files(f, of_infiniband);
	open_host(f);
	assert_null(f->host.service);
	examine(f);
	expect_quiet(f, NULL);
	assert_int_equal(find(f, "rdma-address")->state, DOCTOR_HEALTHY);
	close_host(f);
}

static void examine__a_healthy_plain_host_raises_no_alarm(void **state)
{
	struct fixture *f = *state;

	configure(f, "provider = tcp");
	open_host(f);
	examine(f);
	expect_quiet(f, NULL);
	assert_int_equal(find(f, "rdma-adapter")->state, DOCTOR_IDLE);
	close_host(f);
}

static void examine__a_host_that_hides_its_files_raises_no_alarm(void **state)
{
	static const struct file hidden[] = {
		{ "/proc/self/limits", NULL },
		{ "/proc/self/status", NULL },
		{ "/proc/self/uid_map", NULL },
		{ "/proc/self/mounts", NULL },
		{ "/proc/meminfo", NULL },
		{ "/proc/stat", NULL },
		{ "/proc/net/tcp", NULL },
		{ "/proc/sys/kernel/osrelease", NULL },
		{ "/proc/sys/kernel/io_uring_disabled", NULL },
		{ "/proc/sys/net/ipv4/ip_local_port_range", NULL },
		{ "/proc/sys/net/ipv4/ip_local_reserved_ports", NULL },
		{ NULL, NULL },
	};
	struct fixture *f = *state;

	configure(f, "provider = tcp");
	put_files(f, hidden);
	open_host(f);
	f->host.interfaces = NULL;
	examine(f);
	expect_quiet(f, NULL);
	close_host(f);
}

static void examine__without_a_configuration_the_host_is_examined(void **state)
{
	struct fixture *f = *state;

	put_file(f, CONFIG, NULL);
	open_host(f);
	f->host.clock_runs_free = true;
	examine(f);
	assert_int_equal(find(f, "config")->state, DOCTOR_WARNING);
	assert_int_equal(find(f, "clock")->state, DOCTOR_WARNING);
	assert_int_equal(find(f, "key")->state, DOCTOR_HIDDEN);
	close_host(f);
}

/* ---- planted faults ---- */

static void lose_address(struct fixture *f)
{
	set_interface(f, 2, "ens1", "10.0.9.9", IFF_UP | IFF_RUNNING);
}

static void be_node_2(struct fixture *f)
{
	set_interface(f, 2, "ens1", "10.0.0.2", IFF_UP | IFF_RUNNING);
}

static void be_two_nodes(struct fixture *f)
{
	set_interface(f, 3, "ens1", "10.0.0.2", IFF_UP | IFF_RUNNING);
}

/* The adapter's interface is there, and has no address. */
static void lose_all_addresses(struct fixture *f)
{
	f->host.interfaces = &f->interfaces[1].entry;
}

static void move_address(struct fixture *f)
{
	set_interface(f, 2, "eth1", "10.0.0.1", IFF_UP | IFF_RUNNING);
}

static void lose_link(struct fixture *f)
{
	f->interfaces[2].entry.ifa_flags = IFF_UP;
}

static void be_down(struct fixture *f)
{
	f->interfaces[2].entry.ifa_flags = 0;
}

static void add_clients(struct fixture *f)
{
	strcpy(f->host.config.nodes[0].clients, "10.0.0.1:7301");
}

static void report_front(struct fixture *f, bool is_down, int days,
			 bool names_node)
{
	add_clients(f);
	f->host.front = json_pack(
		"{s:b, s:I, s:b}", "down", is_down, "certificate_expires_s",
		(json_int_t)time(NULL) + (json_int_t)days * 86400,
		"certificate_names_node", names_node);
}

static void lack_sqs_key(struct fixture *f)
{
	report_front(f, false, 100, true);
	put_file(
		f, "/etc/sqs.key",
		"This line has as many characters as a key has, but is no key at all.\n");
	set_mode(f, "/etc/sqs.key", 0600);
	json_object_set_new(f->host.front, "sqs_key_refusal",
			    json_string("it is damaged"));
}

static void fill_journal(struct fixture *f)
{
	f->host.is_journal_full = true;
}

static void fail_front(struct fixture *f)
{
	report_front(f, true, 100, true);
}

static void expire_certificate(struct fixture *f)
{
	report_front(f, false, -1, true);
}

static void age_certificate(struct fixture *f)
{
	report_front(f, false, 5, true);
}

static void misname_certificate(struct fixture *f)
{
	report_front(f, false, 100, false);
}

static void use_ethernet(struct fixture *f)
{
	add_clients(f);
	strcpy(f->host.config.nodes[0].member.address, "192.0.2.1:7101");
}

static void open_key(struct fixture *f)
{
	set_mode(f, KEY, 0640);
}

/* The node's secret key is the same file as the cluster's key. */
#define PAIRS "/etc/nodes.pub"
#define WITH_PAIRS "node_key = " KEY "\npublic_keys = " PAIRS

static void close_pairs(struct fixture *f)
{
	set_mode(f, PAIRS, 0644);
}

static void open_pairs(struct fixture *f)
{
	set_mode(f, PAIRS, 0664);
}

static void list_own_key(struct fixture *f)
{
	struct petal_roster_entry own;
	char path[PATH_MAX];

	snprintf(path, sizeof(path), "%s" KEY, f->root);
	assert_int_equal(petal_keyring_entry(path, 1, "a", &own), 0);
	snprintf(path, sizeof(path), "%s" PAIRS, f->root);
	assert_int_equal(petal_roster_put(path, own.name, &own), 0);
}

static void link_key(struct fixture *f)
{
	char *path;

	put_file(f, KEY, NULL);
	assert_true(asprintf(&path, "%s" KEY, f->root) > 0);
	assert_int_equal(symlink("absent.key", path), 0);
	free(path);
}

static void refuse_uring(struct fixture *f)
{
	f->host.uring_error = EPERM;
}

static void refuse_call(struct fixture *f)
{
	f->host.lacks_call = "epoll_pwait2";
}

static void hide_petald(struct fixture *f)
{
	f->host.petald = DOCTOR_PETALD_HIDDEN;
}

static void free_clock(struct fixture *f)
{
	f->host.clock_runs_free = true;
}

/* A journal without batches, which takes no room on the disk. */
static void put_journal(struct fixture *f, uint64_t bytes, uint32_t node)
{
	struct petal_journal_options options = { .bytes = bytes, .node = node };
	struct superblock superblock;
	char path[PATH_MAX];
	FILE *file;

	petal_seal_cluster_id(f->host.config.cluster, options.cluster);
	petal_journal_superblock_fill(&superblock, options.cluster, &options);
	put_file(f, "/var/lib/petalith/journal.0", "");
	snprintf(path, sizeof(path), "%s/var/lib/petalith/journal.0", f->root);
	file = fopen(path, "we");
	assert_non_null(file);
	for (unsigned i = 0; i < SUPERBLOCK_COPIES; i++)
		assert_int_equal(
			fwrite(&superblock, sizeof(superblock), 1, file), 1);
	assert_ok(fclose(file));
	assert_ok(truncate(path, (off_t)bytes));
}

static void lose_registry(struct fixture *f)
{
	put_journal(f, 64 << 20, 1);
}

static void have_small_journal(struct fixture *f)
{
	put_file(f, "/var/lib/petalith/registry/asking", "");
	put_journal(f, 32 << 20, 1);
}

static void lack_room_to_grow(struct fixture *f)
{
	have_small_journal(f);
	f->host.disk_free = 60 << 20;
}

static void lack_room_when_full(struct fixture *f)
{
	lack_room_to_grow(f);
	fill_journal(f);
}

static void have_journal_of_node_2(struct fixture *f)
{
	put_file(f, "/var/lib/petalith/registry/asking", "");
	put_journal(f, 64 << 20, 2);
}

static void fill_disk(struct fixture *f)
{
	f->host.disk_free = 70 << 20;
}

static void hide_provider(struct fixture *f)
{
	f->host.fi_provider = "^udp,tcp";
}

static void be_slurm_job(struct fixture *f)
{
	f->host.is_slurm_job = true;
}

static void bind_dax(struct fixture *f, const char *driver)
{
	char path[PATH_MAX];

	put_file(f, DAX "/size", "268435456\n");
	snprintf(path, sizeof(path), "%s" DAX "/driver", f->root);
	unlink(path);
	assert_int_equal(symlink(driver, path), 0);
}

static void make_system_ram(struct fixture *f)
{
	bind_dax(f, "../../bus/dax/drivers/kmem");
}

static void make_devdax(struct fixture *f)
{
	bind_dax(f, "../../bus/dax/drivers/device_dax");
	put_file(f, "/dev/dax0.0", "");
	set_mode(f, "/dev/dax0.0", 0600);
}

static void close_dax(struct fixture *f)
{
	make_devdax(f);
	f->host.router->uid = geteuid() + 7;
}

static void open_dax(struct fixture *f)
{
	make_devdax(f);
	set_mode(f, "/dev/dax0.0", 0666);
}

struct plant {
	const char *check;
	enum doctor_state state;
	const char *command; /* a part of it */
	const char *setting; /* of the configuration */
	struct file files[FILES];
	void (*change)(struct fixture *f);
	bool is_alone; /* without systemd */
};

#define FAULT DOCTOR_FAULT
#define WARNING DOCTOR_WARNING
#define ADVICE DOCTOR_ADVICE
#define NUMA "/sys/devices/system/node/node"
#define HUGE_PAGES(node, count)                                              \
	{ NUMA #node "/cpulist", "0-3\n" },                                  \
	{                                                                    \
		NUMA #node "/hugepages/hugepages-2048kB/nr_hugepages", count \
	}
#define LIMITS(rest) { { "/proc/self/limits", rest "\n" } }

#define WITH_ROUTER(lines, settings)                 \
	{ ROUTER, "[router]\n" lines "\n" },         \
	{                                            \
		ROUTER_UNIT, ROUTER_SERVICE settings \
	}
#define WITH_CXL                                                                  \
	WITH_ROUTER(                                                              \
		"listen = 0.0.0.0, cxl://n2/dev/dax0.0, cxl://n3/dev/dax0.0@10M", \
		"")
#define TWO_SOCKETS                                                   \
	{ NUMA "0/cpulist", "0-3\n" }, { NUMA "1/cpulist", "4-7\n" }, \
		{ ADAPTER "/device/numa_node", "1\n" }
#define MEMORY(node) { NUMA #node "/meminfo", "Node 0 MemTotal: 16000000 kB\n" }

static const struct plant plants[] = {
	/* The configuration and the key. */
	{ "config", FAULT, "man petald.conf",
	  .setting = "journal_bytes = 10K" },
	{ "hosts", FAULT, "'domain'", .change = be_two_nodes },
	{ "key", FAULT, "scp -p OTHER_NODE:" KEY, .files = { { KEY, NULL } } },
	{ "key", FAULT, "scp -p", .files = { { KEY, "short\n" } } },
	{ "key", FAULT, "scp -p",
	  .files = { { KEY, "zz0102030405060708090a0b0c0d0e0f"
			    "101112131415161718191a1b1c1d1e1f\n" } } },
	{ "key", FAULT, "sed -i",
	  .files = { { KEY, "\xff\xfe"
			    "000102030405060708090a0b0c0d0e0f"
			    "101112131415161718191a1b1c1d1e1f" } } },
	{ "key", FAULT, "chmod 600 " KEY, .change = open_key },
	{ "key", FAULT, "scp -p", .change = link_key },
	{ "pairs", FAULT, "scp -p OTHER_NODE:" PAIRS, .setting = WITH_PAIRS },
	{ "pairs", FAULT, "chmod 644 " PAIRS, .setting = WITH_PAIRS,
	  .files = { { PAIRS, "" } }, .change = open_pairs },
	{ "pairs", FAULT, "petal key --node", .setting = WITH_PAIRS,
	  .files = { { PAIRS, "" } }, .change = close_pairs },
	{ "pairs", WARNING, "'key' to 'old_key'", .setting = WITH_PAIRS,
	  .change = list_own_key },
	{ "group", FAULT, "addgroup", .setting = "group = nobody-has-it" },

	/* The service. */
	{ "sandbox", FAULT, "PrivateNetwork=no below [Service] in " UNIT,
	  .files = { { UNIT, SERVICE "PrivateNetwork=yes\n"
				     "LimitMEMLOCK=infinity\n" } } },
	{ "sandbox", FAULT, "PrivateDevices=no",
	  .files = { { "/etc/systemd/system/petald.service.d/more.conf",
		       "[Service]\nPrivateDevices=true\n" } } },
	{ "keeper", FAULT, "KillMode=process",
	  .setting = "keep_memory_ms = 60000" },

	/* The kernel. */
	{ "system-calls", FAULT, "seccomp", .change = refuse_call },
	{ "system-calls", FAULT, "Linux 5.11",
	  .files = { { "/proc/sys/kernel/osrelease", "5.4.0-150\n" } },
	  .change = refuse_call },
	{ "io-uring", FAULT, "io_uring_setup", "journal_engine = io_uring",
	  .change = refuse_uring },
	{ "io-uring", ADVICE, "io_uring_setup", .change = refuse_uring },
	{ "io-uring", ADVICE, "sysctl -w kernel.io_uring_disabled=0",
	  .files = { { "/proc/sys/kernel/io_uring_disabled", "2\n" } } },
	{ "pid-namespace", FAULT, "--pid=host", .change = hide_petald },
	{ "clock", WARNING, "timedatectl set-ntp true", .change = free_clock },

	/* Limits. */
	{ "locked-memory", FAULT, "ulimit -l unlimited",
	  .files = LIMITS("Max locked memory  65536  65536  bytes"),
	  .is_alone = true },
	{ "locked-memory", FAULT, "--ulimit memlock=-1",
	  .files = { { "/proc/self/limits",
		       "Max locked memory  65536  65536  bytes\n" },
		     { "/.dockerenv", "" } },
	  .is_alone = true },
	{ "locked-memory", FAULT, "LimitMEMLOCK=infinity below [Service]",
	  .files = { { UNIT, SERVICE "CapabilityBoundingSet=\n" } } },
	{ "locked-memory", WARNING, "LimitMEMLOCK=infinity",
	  "journal_bytes = 4G",
	  .files = { { UNIT, SERVICE "CapabilityBoundingSet=\n"
				     "LimitMEMLOCK=100M\n" } } },
	{ "locked-memory", FAULT, "slurmd.service",
	  .files = LIMITS("Max locked memory  65536  65536  bytes"),
	  .change = be_slurm_job, .is_alone = true },
	{ "router-memory", WARNING,
	  "LimitMEMLOCK=infinity below [Service] in " ROUTER_UNIT,
	  .files = { WITH_ROUTER("listen = rdma://10.0.0.1",
				 "CapabilityBoundingSet=\n") } },
	{ "router-memory", FAULT, "LimitMEMLOCK=infinity",
	  .files = { WITH_ROUTER(
		  "peer = b=rdma://10.0.0.2",
		  "CapabilityBoundingSet=\nLimitMEMLOCK=64K\n") } },
	{ "descriptors", FAULT, "ulimit -n 4096",
	  .files = LIMITS("Max open files  16  16  files"), .is_alone = true },
	{ "descriptors", WARNING, "LimitNOFILE=4096",
	  .files = { { UNIT, SERVICE "LimitMEMLOCK=infinity\n"
				     "LimitNOFILE=256\n" } } },
	{ "file-size", FAULT, "ulimit -f unlimited",
	  .files = LIMITS("Max file size  1048576  1048576  bytes"),
	  .is_alone = true },

	/* Memory. */
	{ "memory", FAULT, "end other programs",
	  .files = { { "/proc/meminfo", "MemAvailable: 20000 kB\n" } } },
	{ "memory", FAULT, "vm.overcommit_memory=0",
	  .files = { { "/proc/sys/vm/overcommit_memory", "2\n" },
		     { "/proc/meminfo", "MemAvailable: 16000000 kB\n"
					"CommitLimit:   8000000 kB\n"
					"Committed_AS:  7999000 kB\n" } } },
	{ "memory", FAULT,
	  "MemoryMax=", .files = { { UNIT, SERVICE "MemoryMax=16M\n" } } },
	{ "memory", FAULT, "docker run --memory",
	  .files = { { "/proc/self/cgroup", "0::/\n" },
		     { "/proc/self/mountinfo", "36 25 0:31 / /sys/fs/cgroup rw "
					       "- cgroup2 cgroup2 rw\n" },
		     { "/sys/fs/cgroup/memory.max", "16777216\n" },
		     { "/sys/fs/cgroup/memory.current", "0\n" } },
	  .is_alone = true },
	{ "memory", WARNING, "end other programs",
	  .setting = "journal_bytes = 100G" },
	{ "numa", FAULT, "has_memory", .setting = "numa_node = 5" },
	{ "numa", FAULT, "--mode=system-ram dax0.0", "numa_node = 2",
	  .files = { { DAX "/target_node", "2\n" } } },
	{ "huge-pages", FAULT, "mm/hugepages",
	  .setting = "huge_pages = require" },
	{ "huge-pages", WARNING, "mm/hugepages", "huge_pages = require",
	  .files = { { "/sys/kernel/mm/hugepages/hugepages-2048kB/nr_hugepages",
		       "2\n" } } },
	{ "huge-pages", FAULT, "node0/hugepages",
	  "huge_pages = require\nnuma_node = 0",
	  .files = { { "/sys/kernel/mm/hugepages/hugepages-2048kB/nr_hugepages",
		       "512\n" },
		     { "/sys/devices/system/node/node0/meminfo",
		       "Node 0 MemTotal: 16000000 kB\n" },
		     HUGE_PAGES(0, "0\n") } },
	{ "huge-pages", ADVICE, "node1/hugepages",
	  .files = { { "/proc/meminfo", "MemAvailable: 16000000 kB\n"
					"HugePages_Total: 512\n"
					"HugePages_Free:  512\n"
					"Hugepagesize:   2048 kB\n" },
		     HUGE_PAGES(0, "512\n"),
		     HUGE_PAGES(1, "0\n") } },
	{ "huge-pages", ADVICE, "vm.nr_hugepages=",
	  .files = { { "/proc/meminfo", "MemAvailable: 16000000 kB\n"
					"HugePages_Total: 8\n"
					"HugePages_Free:  2\n"
					"Hugepagesize:   2048 kB\n" } } },
	{ "huge-pages", ADVICE, "hugepages-2048kB/nr_hugepages",
	  .files = { { "/proc/meminfo", "MemAvailable: 16000000 kB\n"
					"HugePages_Total: 8\n"
					"HugePages_Free:  8\n"
					"Hugepagesize: 524288 kB\n" },
		     { "/sys/kernel/mm/hugepages/hugepages-2048kB/nr_hugepages",
		       "2\n" } } },
	{ "dev-shm", WARNING, "/dev/shm",
	  .files = { { "/dev/shm/some", NULL }, { "/dev/shm", NULL } } },

	/* The disk. */
	{ "directory", FAULT, "install -d -m 0700 /srv/petal/a",
	  .setting = "dir = /srv/petal/a" },
	{ "directory", FAULT, "correct 'dir'", .setting = "dir = " KEY },
	{ "directory", WARNING, "mv /var/lib/petalith /var/lib/petalith.old",
	  .change = lose_registry },
	{ "file-system", WARNING, "mount a disk at /var/lib/petalith",
	  .files = { { "/proc/self/mounts",
		       "/dev/sda1 / ext4 rw 0 0\n"
		       "tmpfs /var/lib tmpfs rw 0 0\n" } } },
	{ "file-system", WARNING, "mount a disk",
	  .files = { { "/proc/self/mounts", "overlay / overlay rw 0 0\n" } } },
	{ "file-system", WARNING, "mount a disk",
	  .files = { { "/proc/self/mounts",
		       "/dev/sda1 / ext4 rw 0 0\n"
		       "nas:/a /var/lib/petalith nfs4 rw 0 0\n" } } },
	{ "file-system", WARNING, "mount a disk",
	  .files = { { "/proc/self/mounts", "tank / zfs rw 0 0\n" } } },
	{ "file-system", FAULT, "mount -o remount,rw",
	  .files = { { "/proc/self/mounts", "/dev/sda1 / ext4 ro 0 0\n" } } },
	{ "journal", FAULT, "free space", .change = fill_disk },
	{ "journal", ADVICE, "restart petald", .change = have_small_journal },
	{ "journal", WARNING, "free space", .change = lack_room_to_grow },
	{ "owner", FAULT, "correct 'node'", .change = have_journal_of_node_2 },

	/* The network. */
	{ "address", FAULT, "correct [node 1]", .change = lose_address },
	{ "address", FAULT, "node = 2 below [petal]", .change = be_node_2 },
	{ "address", FAULT, "ip addr add 10.0.0.1/24 dev ens1",
	  .change = lose_all_addresses },
	{ "port", FAULT, "ss -ltnp sport = :7201",
	  .files = { { "/proc/net/tcp",
		       "   0: 0100000A:1C21 00000000:0000 0A 0:0 0:0 0\n" } } },
	{ "port", FAULT, "ss -ltnp sport = :7101",
	  .files = { { "/proc/net/tcp6",
		       "   0: 00000000000000000000000000000000:1BBD "
		       "00000000000000000000000000000000:0000 0A 0:0\n" } } },
	{ "membership", FAULT, "mv /var/lib/petalith /var/lib/petalith.old",
	  .files = { { "/var/lib/petalith/marks.outdated", "" } } },
	{ "membership", FAULT, "petal node add",
	  .files = { { "/var/lib/petalith/removed", "" } } },
	{ "journal", FAULT, "free space on the disk", .change = fill_journal },
	{ "journal", FAULT, "free space", .change = lack_room_when_full },
	{ "front", FAULT, "log of petald", .change = fail_front },
	{ "certificate", FAULT, "petal certificate",
	  .change = expire_certificate },
	{ "certificate", WARNING, "petal certificate",
	  .change = age_certificate },
	{ "certificate", WARNING, "petal certificate",
	  .change = misname_certificate },
	{ "sqs_key", WARNING, "from another node", "sqs_key = /etc/sqs.key",
	  .change = lack_sqs_key },
	{ "relay", FAULT, "'clients'", .setting = "relay_port = 7601" },
	{ "port", FAULT, "ss -ltnp sport = :7601", "relay_port = 7601",
	  .files = { { "/proc/net/tcp",
		       "   0: 0100000A:1DB1 00000000:0000 0A 0:0 0:0 0\n" } },
	  .change = add_clients },
	{ "port", FAULT, "another relay_port", "relay_port = 7101",
	  .change = add_clients },
	{ "outgoing-ports", WARNING, "ip_local_reserved_ports=40000",
	  "relay_port = 40000", .change = add_clients },
	{ "firewall", FAULT, "ufw allow 7601/tcp",
	  "provider = tcp\nrelay_port = 7601",
	  .files = { { "/etc/ufw/ufw.conf", "ENABLED=yes\n" },
		     { "/etc/ufw/user.rules",
		       "### tuple ### allow tcp 7101:7301 0.0.0.0/0 any "
		       "10.0.0.0/24 in\n" } },
	  .change = use_ethernet },
	{ "outgoing-ports", WARNING, "ip_local_reserved_ports=7101",
	  .files = { { "/proc/sys/net/ipv4/ip_local_port_range",
		       "1024\t60999\n" },
		     { "/proc/sys/net/ipv4/ip_local_reserved_ports",
		       "80,7200-7300\n" } } },
	{ "link", FAULT, "ip link show ens1", .change = lose_link },
	{ "link", FAULT, "ip link set ens1 up", .change = be_down },
	{ "time-outs", WARNING, "heartbeat_ms = 50",
	  .files = { { "/sys/class/net/ens1/speed", "100\n" } } },
	{ "firewall", FAULT, "ufw allow 7201/tcp",
	  .files = { { "/etc/ufw/ufw.conf", "ENABLED=yes\n" },
		     { "/etc/ufw/user.rules",
		       "### tuple ### allow tcp 22 0.0.0.0/0 any 0.0.0.0/0 in\n"
		       "### tuple ### allow any 7000:7101 0.0.0.0/0 any "
		       "10.0.0.0/24 in\n"
		       "### tuple ### deny tcp 7201 0.0.0.0/0 any 0.0.0.0/0 "
		       "in\n" } } },
	{ "firewall", FAULT, "firewall-cmd --permanent --add-port=7101/tcp",
	  .files = { { "/proc/77/comm", "firewalld\n" },
		     { "/usr/lib/firewalld/zones/public.xml",
		       "<zone>\n<service name=\"ssh\"/>\n</zone>\n" },
		     { "/etc/firewalld/zones/public.xml",
		       "<zone>\n<port port=\"80\" protocol=\"tcp\"/>\n"
		       "</zone>\n" } } },

	/* RDMA. */
	{ "provider", FAULT, "provider = tcp", .setting = "provider = cxi" },
	{ "provider", FAULT, "unset FI_PROVIDER", .change = hide_provider,
	  .is_alone = true },
	{ "provider", FAULT, "remove FI_PROVIDER from " UNIT,
	  .files = { { UNIT, SERVICE "LimitMEMLOCK=infinity\n"
				     "Environment=\"FI_PROVIDER=verbs\"\n" } } },
	{ "rdma-adapter", FAULT, "modprobe",
	  .files = { { PORT "/state", NULL } } },
	{ "rdma-adapter", FAULT, "rdma dev set",
	  .files = { { PORT "/state", NULL },
		     { "/sys/module/ib_core/parameters/netns_mode", "N\n" } } },
	{ "rdma-access", FAULT, "modprobe rdma_ucm",
	  .files = { { "/dev/infiniband/rdma_cm", NULL } } },
	{ "rdma-access", FAULT, "docker run --device",
	  .files = { { "/dev/infiniband/rdma_cm", NULL },
		     { "/.dockerenv", "" } } },
	{ "rdma-driver", WARNING, "ibverbs-providers",
	  .files = { { "/etc/libibverbs.d/mlx5.driver", NULL } } },
	{ "rdma-address", FAULT, "dev ens1", .change = move_address },
	{ "rdma-port", FAULT, "ip link set ens1 up",
	  .files = { { PORT "/state", "1: DOWN\n" } } },
	{ "rdma-port", FAULT, "opensm",
	  .files = { { PORT "/state", "2: INIT\n" },
		     { PORT "/link_layer", "InfiniBand\n" } } },
	{ "roce", WARNING, "cma_roce_mode",
	  .files = { { PORT "/gid_attrs/types/1", "IB/RoCE v1\n" } } },
	{ "rdma-completions", ADVICE, "/var/lib/petalith/probe", "encrypt = no",
	  .files = { { "/var/lib/petalith/probe",
		       "petald\ncompletions do not count: P2 has not passed\n" } } },
	{ "rdma-unused", ADVICE, "provider = verbs",
	  .setting = "provider = tcp" },
	{ "rdma-numa", ADVICE, "numa_node = 1 below",
	  .files = { TWO_SOCKETS } },
	{ "rdma-numa", WARNING, "numa_node = 1 below", "numa_node = 0",
	  .files = { TWO_SOCKETS, MEMORY(0) } },

	/* A router. */
	{ "router", FAULT, "petal router --help",
	  .files = { WITH_ROUTER("listen", "") } },
	{ "cxl", FAULT, "daxctl list", .files = { WITH_CXL } },
	{ "cxl", FAULT, "--mode=devdax --force dax0.0", .files = { WITH_CXL },
	  .change = make_system_ram },
	{ "cxl", FAULT, "--mode=devdax dax0.0",
	  .files = { WITH_CXL, { DAX "/size", "268435456\n" } } },
	{ "cxl", FAULT, "KERNEL==\"dax0.0\", OWNER=", .files = { WITH_CXL },
	  .change = close_dax },
	{ "cxl", WARNING, "MODE=\"0600\"", .files = { WITH_CXL },
	  .change = open_dax },
	{ "cxl", FAULT, "truncate -s",
	  .files = { WITH_ROUTER("peer = n2=cxl://n2/srv/memory", "") } },

	/* CPUs. */
	{ "frequency", ADVICE, "performance",
	  .files = { { CPU "/cpu0/cpufreq/scaling_governor", "powersave\n" } } },
	{ "sleep-states", ADVICE, "cpupower idle-set -D",
	  .files = { { CPU "/cpu0/cpuidle/state0/latency", "2\n" },
		     { CPU "/cpu0/cpuidle/state1/latency", "133\n" } } },
	{ "shared-cores", ADVICE,
	  "CPUAffinity=", .files = { { CPU "/smt/active", "1\n" } } },
	{ "stolen-time", ADVICE, "heartbeat_ms",
	  .files = { { "/proc/stat",
		       "cpu  1000 0 1000 9000 0 0 0 100 0 0\n" } } },
	{ "cpu-quota", ADVICE, "--cpuset-cpus",
	  .files = { { "/sys/fs/cgroup/cpu.max", "50000 100000\n" } } },
	{ "polling", WARNING, "poll_us = auto", "poll_us = always",
	  .files = { { CPU "/online", "0,2\n" } } },
	{ "polling", ADVICE, "poll_us = always",
	  .files = { { CPU "/online", "0-7,16-23\n" } } },
	{ "clock-source", ADVICE, "tsc",
	  .files = { { "/sys/devices/system/clocksource/clocksource0/"
		       "current_clocksource",
		       "hpet\n" } } },
};

static void plant_one(const struct plant *plant)
{
	const struct doctor_finding *found;
	void *state;
	struct fixture *f;

	setup(&state);
	f = state;
	put_files(f, of_roce);
	if (plant->is_alone)
		put_file(f, UNIT, NULL);
	if (plant->setting != NULL)
		configure(f, plant->setting);
	for (unsigned i = 0; i < FILES && plant->files[i].path != NULL; i++)
		put_file(f, plant->files[i].path, plant->files[i].text);
	open_host(f);
	if (plant->change != NULL)
		plant->change(f);
	examine(f);
	found = find(f, plant->check);
	if (found->state != plant->state ||
	    strstr(found->command, plant->command) == NULL ||
	    found->what[0] == '\0' ||
	    (found->effect[0] == '\0' && plant->state <= DOCTOR_ADVICE))
		fail_msg("%s is in state %d, expected %d and '%s': %s; %s; %s",
			 plant->check, found->state, plant->state,
			 plant->command, found->what, found->effect,
			 found->command);
	expect_quiet(f, plant->check);
	close_host(f);
	teardown(&state);
}

static void examine__each_planted_fault_is_found_and_no_other(void **state)
{
	(void)state;
	for (unsigned i = 0; i < sizeof(plants) / sizeof(plants[0]); i++)
		plant_one(&plants[i]);
}

/* Each row is a setting that is right, and a check that has to see it. */
static void
examine__numa_nodes_limits_and_cxl_raise_no_false_alarm(void **state)
{
	static const struct plant fine[] = {
		{ "rdma-numa", DOCTOR_HEALTHY, "", "numa_node = 1",
		  .files = { TWO_SOCKETS, MEMORY(1) } },
		{ "polling", DOCTOR_HEALTHY, "", "poll_us = always",
		  .files = { { CPU "/online", "0-2\n" } } },
		{ "polling", DOCTOR_IDLE, "", "poll_us = 0",
		  .files = { { CPU "/online", "0-63\n" } } },
		{ "rdma-numa", DOCTOR_IDLE, "", "numa_node = 2",
		  .files = { TWO_SOCKETS, MEMORY(2) } },
		{ "rdma-numa", DOCTOR_IDLE, "",
		  .files = { TWO_SOCKETS,
			     { ADAPTER "/device/numa_node", "-1\n" } } },
		{ "rdma-numa", DOCTOR_IDLE, "",
		  .files = { TWO_SOCKETS, { NUMA "0/cpulist", "\n" } } },
		{ "locked-memory", DOCTOR_HEALTHY, "",
		  .files = LIMITS("Max locked memory  65536  unlimited  bytes"),
		  .is_alone = true },
		{ "router-memory", DOCTOR_HEALTHY, "",
		  .files = { WITH_ROUTER(
			  "listen = rdma://10.0.0.1",
			  "CapabilityBoundingSet=\nLimitMEMLOCK=64K:infinity\n") } },
		{ "router-memory", DOCTOR_IDLE, "",
		  .files = { WITH_ROUTER(
			  "listen = rdma://10.0.0.1\nprovider = tcp",
			  "CapabilityBoundingSet=\n") } },
		{ "router", DOCTOR_IDLE, "",
		  .files = { { ROUTER_UNIT, ROUTER_SERVICE } } },
		{ "cxl", DOCTOR_IDLE, "", .change = make_system_ram },
		{ "cxl", DOCTOR_HEALTHY, "", .files = { WITH_CXL },
		  .change = make_devdax },
	};

	(void)state;
	for (unsigned i = 0; i < sizeof(fine) / sizeof(fine[0]); i++)
		plant_one(&fine[i]);
}

/* A firewall that may let the other nodes in is no fault. */
static void examine__open_ports_of_a_firewall_are_seen(void **state)
{
	static const struct file ufw[] = {
		{ "/etc/ufw/ufw.conf", "ENABLED=yes\n" },
		{ "/etc/ufw/user.rules",
		  "### tuple ### allow any any 0.0.0.0/0 any 10.0.0.0/24 in\n" },
		{ NULL, NULL },
	};
	static const struct file firewalld[] = {
		{ "/etc/ufw/ufw.conf", "ENABLED=no\n" },
		{ "/proc/77/comm", "firewalld\n" },
		{ "/etc/firewalld/firewalld.conf", "DefaultZone=work\n" },
		{ "/usr/lib/firewalld/zones/work.xml",
		  "<port protocol=\"tcp\" port=\"1025-65535\"/>\n" },
		{ NULL, NULL },
	};
	struct fixture *f = *state;

	put_files(f, of_roce);
	put_files(f, ufw);
	open_host(f);
	examine(f);
	expect_quiet(f, NULL);
	assert_int_equal(find(f, "firewall")->state, DOCTOR_HEALTHY);
	put_files(f, firewalld);
	examine(f);
	expect_quiet(f, NULL);
	assert_int_equal(find(f, "firewall")->state, DOCTOR_HEALTHY);
	close_host(f);
}

/* As petal init writes them. */
static void examine__relative_paths_begin_at_the_configuration(void **state)
{
	struct fixture *f = *state;
	char text[sizeof(nodes) + 128] = "[petal]\n"
					 "node = 1\n"
					 "dir = ../var/lib/petalith\n"
					 "key = petalith.key\n";

	put_file(f, CONFIG, strcat(text, nodes));
	open_host(f);
	examine(f);
	expect_quiet(f, NULL);
	assert_int_equal(find(f, "key")->state, DOCTOR_HEALTHY);
	assert_string_equal(f->host.config.key, KEY);
	close_host(f);
}

static void examine__files_of_another_user_are_found(void **state)
{
	struct fixture *f = *state;

	configure(f, "provider = tcp");
	open_host(f);
	f->host.uid = geteuid() + 7;
	examine(f);
	assert_int_equal(find(f, "key")->state, DOCTOR_FAULT);
	assert_non_null(strstr(find(f, "key")->command, "chown"));
	assert_int_equal(find(f, "directory")->state, DOCTOR_FAULT);
	assert_non_null(strstr(find(f, "directory")->command, "chown -R"));
	close_host(f);
}

static void expect_warning(struct fixture *f, const char *name,
			   const char *words, const char *command)
{
	examine(f);
	assert_int_equal(find(f, name)->state, DOCTOR_WARNING);
	assert_non_null(strstr(find(f, name)->what, words));
	assert_non_null(strstr(find(f, name)->command, command));
}

static void examine__files_of_the_front_are_checked_before_it_runs(void **state)
{
	struct fixture *f = *state;

	configure(f, "tls_certificate = /etc/tls.crt\ntls_key = /etc/tls.key\n"
		     "sqs_key = /etc/sqs.key");
	open_host(f);
	add_clients(f);
	f->host.uid = geteuid() + 7;
	expect_warning(f, "certificate", "/etc/tls.crt", "petal certificate");
	expect_warning(f, "sqs_key", "/etc/sqs.key", "scp");
	put_file(f, "/etc/tls.crt", "");
	put_file(f, "/etc/tls.key", "");
	put_file(f, "/etc/sqs.key", of_all[0].text);
	set_mode(f, "/etc/tls.crt", 0644);
	set_mode(f, "/etc/tls.key", 0600);
	set_mode(f, "/etc/sqs.key", 0600);
	expect_warning(f, "certificate", "/etc/tls.key belongs to", "chown");
	expect_warning(f, "sqs_key", "/etc/sqs.key belongs to", "chown");

	/* A group or an access control list may let petald read it. */
	set_mode(f, "/etc/tls.key", 0640);
	examine(f);
	assert_int_equal(find(f, "certificate")->state, DOCTOR_HIDDEN);
	set_mode(f, "/etc/tls.key", 0600);
	f->host.uid = geteuid();
	examine(f);
	assert_int_equal(find(f, "certificate")->state, DOCTOR_HIDDEN);
	assert_int_equal(find(f, "sqs_key")->state, DOCTOR_HIDDEN);

	/* A running front says only that it cannot read them. */
	f->host.uid = geteuid() + 7;
	f->host.front = json_pack("{s:s, s:s}", "certificate_refusal", "denied",
				  "sqs_key_refusal", "denied");
	expect_warning(f, "certificate", "/etc/tls.key belongs to", "chown");
	expect_warning(f, "sqs_key", "/etc/sqs.key belongs to", "chown");
	close_host(f);
}

static void examine__a_key_needs_no_newline(void **state)
{
	struct fixture *f = *state;

	put_file(f, KEY,
		 "000102030405060708090a0b0c0d0e0f"
		 "101112131415161718191a1b1c1d1e1f");
	set_mode(f, KEY, 0600);
	put_files(f, of_roce);
	open_host(f);
	examine(f);
	assert_int_equal(find(f, "key")->state, DOCTOR_HEALTHY);
	close_host(f);
}

static void examine__a_key_of_root_needs_a_group_of_petald(void **state)
{
	const struct passwd *user = getpwnam("nobody");
	struct fixture *f = *state;
	char key[PATH_MAX];
	gid_t group;

	snprintf(key, sizeof(key), "%s" KEY, f->root);
	/* Only root can give files away. */
	if (user == NULL || geteuid() != 0 || chown(key, 0, user->pw_gid) < 0)
		return;
	group = user->pw_gid;
	set_mode(f, KEY, 0440);
	put_files(f, of_roce);
	open_host(f);
	f->host.uid = getpwnam("nobody")->pw_uid;
	examine(f);
	assert_int_equal(find(f, "key")->state, DOCTOR_HEALTHY);
	strcpy(f->host.group, getgrgid(group)->gr_name);
	examine(f);
	assert_int_equal(find(f, "key")->state, DOCTOR_FAULT);
	assert_int_equal(find(f, "group")->state, DOCTOR_HEALTHY);
	strcpy(f->host.group, "root");
	assert_int_equal(chown(key, 0, group - 1), 0);
	examine(f);
	assert_int_equal(find(f, "key")->state, DOCTOR_FAULT);
	assert_non_null(strstr(find(f, "group")->command, "adduser"));
	close_host(f);
}

/* An operator examines the node of another user. */
static void examine__an_unknown_user_raises_no_alarm(void **state)
{
	struct fixture *f = *state;

	put_files(f, of_infiniband);
	put_file(f, "/proc/self/limits",
		 "Max locked memory 65536 65536\n"
		 "Max open files 16 16\n"
		 "Max file size 4096 4096\n");
	open_host(f);
	f->host.uid = DOCTOR_USER_UNKNOWN;
	f->host.petald = DOCTOR_PETALD_SECRET;
	f->host.uring_error = EPERM;
	examine(f);
	expect_quiet(f, NULL);
	close_host(f);
}

/* Its ports are taken by itself, and its memory is in use. */
static void examine__a_node_that_runs_raises_no_alarm(void **state)
{
	static const struct file used[] = {
		{ "/proc/meminfo", "MemAvailable: 20000 kB\n" },
		{ "/proc/net/tcp",
		  "   0: 0100000A:1BBD 00000000:0000 0A 0:0 0:0 0\n"
		  "   1: 0100000A:1C21 00000000:0000 0A 0:0 0:0 0\n" },
		{ "/proc/321/limits", "Max locked memory unlimited unlimited\n"
				      "Max open files 4096 524288 files\n" },
		{ NULL, NULL },
	};
	struct fixture *f = *state;

	put_files(f, of_roce);
	put_files(f, used);
	open_host(f);
	f->host.petald = 321;
	examine(f);
	expect_quiet(f, NULL);
	close_host(f);
}

static void examine__a_logout_that_removes_channels_is_found(void **state)
{
#define LOGIND "/etc/systemd/logind.conf"
#define VENDOR "/usr/lib/systemd/logind.conf.d/"
	static const struct {
		uid_t user;
		enum doctor_state state;
		const char *folder;
		struct file file; /* it stays for the following steps */
	} steps[] = {
		{ 1000,
		  DOCTOR_IDLE,
		  "",
		  { "/etc/passwd", "ann:x:1000:1::/:\n" } },
		{ 1000, WARNING, "", { "/run/systemd/seats/seat0", "" } },
		{ 1000, DOCTOR_HEALTHY, "", { LOGIND, "#RemoveIPC=no\n" } },
		{ 1000, WARNING, "", { LOGIND, "#RemoveIPC=yes\n" } },
		{ 999, DOCTOR_HEALTHY, "", { LOGIND, "" } },
		{ 1000, DOCTOR_HEALTHY, "/run/shop", { LOGIND, "" } },
		{ 1000, WARNING, "/dev/shm/shop", { LOGIND, "" } },
		{ 1000, DOCTOR_HEALTHY, "", { LOGIND, "RemoveIPC = off\n" } },
		{ 1000,
		  WARNING,
		  "/run/user/1000/shop",
		  { VENDOR "a.conf", "" } },
		{ 1000, WARNING, "", { VENDOR "b.conf", "RemoveIPC=yes\n" } },
		{ 1000, WARNING, "", { LOGIND ".d/a.conf", "RemoveIPC=no\n" } },
		{ 1000, DOCTOR_HEALTHY, "", { LOGIND ".d/b.conf", "" } },
		{ 1000, WARNING, "", { LOGIND ".d/c.conf", "RemoveIPC=1\n" } },
		{ 1000,
		  DOCTOR_HEALTHY,
		  "",
		  { "/var/lib/systemd/linger/ann", "" } },
	};
	struct fixture *f = *state;

	put_files(f, of_roce);
	open_host(f);
	for (unsigned i = 0; i < sizeof(steps) / sizeof(steps[0]); i++) {
		const struct doctor_finding *found;

		put_file(f, steps[i].file.path, steps[i].file.text);
		f->host.caller = steps[i].user;
		f->host.channel_dir = steps[i].folder;
		examine(f);
		found = find(f, "logout");
		if (found->state != steps[i].state)
			fail_msg("step %u: %s", i, found->what);
		if (found->state == WARNING)
			assert_non_null(strstr(found->command,
					       "loginctl enable-linger ann"));
	}
	close_host(f);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(examine__a_healthy_host_with_roce_raises_no_alarm),
		TEST(examine__a_healthy_host_with_infiniband_raises_no_alarm),
		TEST(examine__a_healthy_plain_host_raises_no_alarm),
		TEST(examine__a_host_that_hides_its_files_raises_no_alarm),
		TEST(examine__without_a_configuration_the_host_is_examined),
		TEST(examine__a_node_that_runs_raises_no_alarm),
		TEST(examine__relative_paths_begin_at_the_configuration),
		TEST(examine__files_of_another_user_are_found),
		TEST(examine__files_of_the_front_are_checked_before_it_runs),
		TEST(examine__a_logout_that_removes_channels_is_found),
		TEST(examine__a_key_needs_no_newline),
		TEST(examine__a_key_of_root_needs_a_group_of_petald),
		TEST(examine__an_unknown_user_raises_no_alarm),
		TEST(examine__open_ports_of_a_firewall_are_seen),
		cmocka_unit_test(
			examine__numa_nodes_limits_and_cxl_raise_no_false_alarm),
		cmocka_unit_test(
			examine__each_planted_fault_is_found_and_no_other),
	};

	/* The hosts have thousands of files, which a disk's file system makes slowly. */
	if (access("/dev/shm", W_OK) == 0)
		setenv("TMPDIR", "/dev/shm", 1);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
