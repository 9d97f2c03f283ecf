/* SPDX-License-Identifier: Apache-2.0 */
#include "bench/method/delay.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "bench/method/nest.h"
#include "shm/clock.h"
#include "shm/error.h"

#define DEVICE "slow"
#define PACKET_BYTES 65535u
/* If more packets are under way, they wait in the queue of the device. */
#define PACKETS 2048u

/* Packets of this host take the table 7, and packets from the device take the table "local". */
static const char routes[] =
	"link set lo up\n"
	"link set " DEVICE " up mtu 65535 txqueuelen 4096\n"
	"route add 127.0.0.1 dev " DEVICE " table 7 src 127.0.0.1\n"
	"rule add pref 10 iif lo lookup 7\n"
	"rule add pref 20 lookup local\n"
	"rule del pref 0\n";

static const char *const settings[][2] = {
	{ "/proc/sys/net/ipv4/conf/" DEVICE "/route_localnet", "1" },
	{ "/proc/sys/net/ipv4/conf/" DEVICE "/accept_local", "1" },
	{ "/proc/sys/net/ipv4/conf/" DEVICE "/rp_filter", "0" },
	{ "/proc/sys/net/ipv4/conf/all/rp_filter", "0" },
	/* A connection rests while another system is measured. */
	{ "/proc/sys/net/ipv4/tcp_slow_start_after_idle", "0" },
};

static struct packet {
	uint64_t due_ns;
	size_t length;
	uint8_t bytes[PACKET_BYTES];
} packets[PACKETS];

static int write_file(const char *path, const char *text)
{
	int fd = open(path, O_WRONLY | O_CLOEXEC);
	int err = fd < 0 || write(fd, text, strlen(text)) < 0 ? -errno : 0;

	if (fd >= 0)
		close(fd);
	return err;
}

/* Another user than root becomes root of a user namespace, so that ip may change the network. */
int petal_delay_unshare(void)
{
	char users[32], groups[32];
	int err;

	snprintf(users, sizeof(users), "0 %u 1", geteuid());
	snprintf(groups, sizeof(groups), "0 %u 1", getegid());
	if (geteuid() == 0 && unshare(CLONE_NEWNET) == 0)
		return 0;
	if (unshare(CLONE_NEWUSER | CLONE_NEWNET) < 0)
		return -errno;
	err = write_file("/proc/self/setgroups", "deny");
	if (err == 0)
		err = write_file("/proc/self/uid_map", users);
	return err < 0 ? err : write_file("/proc/self/gid_map", groups);
}

/* Returns the descriptor of the device, or -errno. */
static int open_device(void)
{
	struct ifreq request = { .ifr_name = DEVICE,
				 .ifr_flags = IFF_TUN | IFF_NO_PI };
	int fd = open("/dev/net/tun", O_RDWR | O_CLOEXEC | O_NONBLOCK);
	int err = fd < 0 || ioctl(fd, TUNSETIFF, &request) < 0 ? -errno : 0;

	for (size_t i = 0; err == 0 && i < sizeof(settings) / sizeof(*settings);
	     i++)
		err = write_file(settings[i][0], settings[i][1]);
	if (err < 0 && fd >= 0)
		close(fd);
	return err < 0 ? err : fd;
}

int petal_delay_configure(const char *program, const char *commands)
{
	char path[PETAL_NEST_PATH];
	int ends[2], status = 1;
	pid_t pid;

	if (!petal_nest_find(program, path))
		return -ENOENT;
	if (pipe2(ends, O_CLOEXEC) < 0)
		return -errno;
	pid = write(ends[1], commands, strlen(commands)) < 0 ? -1 : fork();
	if (pid == 0) {
		dup2(ends[0], STDIN_FILENO);
		execl(path, program, "-batch", "-", (char *)NULL);
		_exit(127);
	}
	close(ends[0]);
	close(ends[1]);
	if (pid < 0 || waitpid(pid, &status, 0) < 0)
		return -errno;
	return status == 0 ? 0 : -EOPNOTSUPP;
}

static void sleep_until(int fd, uint64_t due_ns)
{
	struct pollfd device = { .fd = fd, .events = POLLIN };
	uint64_t now_ns = petal_clock_now_ns();
	struct timespec left =
		petal_clock_timespec(due_ns > now_ns ? due_ns - now_ns : 0);

	ppoll(&device, 1, due_ns == PETAL_CLOCK_NEVER ? NULL : &left, NULL);
}

static _Noreturn void delay(int fd, uint64_t delay_ns)
{
	uint64_t came = 0, gone = 0;

	while (true) {
		struct packet *next = &packets[came % PACKETS];
		struct packet *oldest = &packets[gone % PACKETS];
		bool is_full = came - gone == PACKETS;
		ssize_t length = is_full ? 0
					 : read(fd, next->bytes, PACKET_BYTES);

		if (length > 0) {
			next->length = (size_t)length;
			next->due_ns = petal_clock_now_ns() + delay_ns;
			came++;
		}
		if (gone < came && petal_clock_has_come(oldest->due_ns)) {
			if (write(fd, oldest->bytes, oldest->length) < 0 &&
			    errno != EINVAL)
				_exit(1);
			gone++;
		} else if (length <= 0) {
			sleep_until(is_full ? -1 : fd,
				    gone < came ? oldest->due_ns
						: PETAL_CLOCK_NEVER);
		}
	}
}

static int start(int fd, uint64_t delay_ns)
{
	pid_t parent = getpid(), pid = fork();

	if (pid != 0)
		return pid < 0 ? -errno : 0;
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (getppid() != parent)
		_exit(1);
	/* After Ctrl-C, the servers need the network until they have ended. */
	signal(SIGINT, SIG_IGN);
	delay(fd, delay_ns);
}

static int fail(const char *bench, const char *what, int err)
{
	fprintf(stderr, "%s: a network with a delay needs %s: %s\n", bench,
		what, petal_strerror(err));
	return err;
}

int petal_delay_enter(const char *bench, uint64_t delay_ns)
{
	int fd, err = petal_delay_unshare();

	if (err < 0)
		return fail(bench, "a network namespace", err);
	fd = open_device();
	if (fd < 0)
		return fail(bench, "/dev/net/tun", fd);
	err = petal_delay_configure("ip", routes);
	if (err < 0)
		fail(bench, "the program ip (iproute2), and routing rules",
		     err);
	else if ((err = start(fd, delay_ns)) < 0)
		fail(bench, "a process", err);
	close(fd);
	return err;
}
