/* SPDX-License-Identifier: Apache-2.0 */

/*
 * The owners of sockets from /proc/net/tcp, for services whose sandbox forbids
 * netlink. The table has the same facts as sock_diag, but reading it takes
 * milliseconds. So a meeting reads it only when a peer has come, one scan serves
 * all standing offers, and scans get a small share of the process's time.
 *
 * The table does not show the device that a socket is bound to, so two rows may
 * have the same ends. It is therefore used only for loopback addresses, and all
 * matching rows must name one socket.
 */

#include <fcntl.h>
#include <linux/magic.h>
#include <stdlib.h>
#include <sys/vfs.h>

#include "rings/socket/private.h"

#define MOST_ROWS 8192 /* of a file; more would stall the program's call */
#define SHARE 32       /* scans take one part in so many of the time */

static const char *const paths[] = { "/proc/thread-self/net/tcp",
				     "/proc/thread-self/net/tcp6" };

static struct petal_u64 next_scan; /* ns */

/* The kernel prints an address as words in the host's byte order. */
static bool read_address(char **at, uint8_t *address, uint16_t *port)
{
	size_t digits = strspn(++*at, "0123456789ABCDEF");

	if (digits != 8 && digits != 32)
		return false;
	address[10] = address[11] = 0xff;
	for (size_t i = 16 - digits / 2; i < 16; i += 4, *at += 8) {
		char text[9] = "";
		uint32_t word =
			(uint32_t)strtoul(memcpy(text, *at, 8), NULL, 16);

		memcpy(address + i, &word, sizeof(word));
	}
	if (**at != ':')
		return false;
	*port = (uint16_t)strtoul(*at + 1, at, 16);
	return **at == ' ';
}

static void read_row(char *row, struct lookup *const *list, int count)
{
	enum { STATE, SENT, UNREAD, USER = 6, INODE = 8, FIELDS };
	char *at = strstr(row, ": ");
	uint64_t fields[FIELDS];
	struct ends ours = { 0 }; /* as the row's peer sees them */

	if (!at++ || !read_address(&at, ours.remote, &ours.remote_port) ||
	    !read_address(&at, ours.local, &ours.local_port))
		return;
	for (int i = 0; i < FIELDS; i++)
		fields[i] =
			strtoull(at + (*at == ':'), &at, i < USER ? 16 : 10);
	for (int i = 0; i < count; i++) {
		struct lookup *one = list[i];

		if (memcmp(&one->ends, &ours, sizeof(ours)) != 0)
			continue;
		if (one->error != -ENOENT) {
			one->error = one->inode == fields[INODE] ? one->error
								 : -ENOSYS;
			continue;
		}
		one->error = 0;
		one->inode = fields[INODE];
		one->owner =
			(struct owner){ .accepted = one->inode &&
						    fields[STATE] !=
							    STATE_SYN_SENT,
					.user = (uid_t)fields[USER],
					.unread = (uint32_t)fields[UNREAD] };
	}
}

/* A folder named /proc in a chroot may belong to anybody. */
static long open_table(const char *path)
{
	long fd = KERNEL(openat, AT_FDCWD, path,
			 O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY);
	struct statfs system = { 0 };

	if (fd < 0 || (!KERNEL(fstatfs, fd, &system) &&
		       system.f_type == PROC_SUPER_MAGIC))
		return fd;
	KERNEL(close, fd);
	return -EPERM;
}

/* Returns whether all rows were read. */
static bool read_table(const char *path, struct lookup *const *list, int count)
{
	long fd = open_table(path), got = -1;
	char text[2048], *row, *end;
	size_t held = 0;
	int rows = 0;

	/* A kernel without IPv6 lacks the second file. */
	if (fd < 0)
		return fd == -ENOENT && path == paths[1];
	while (rows < MOST_ROWS && held < sizeof(text) &&
	       (got = KERNEL(read, fd, text + held, sizeof(text) - held)) > 0) {
		held += (size_t)got;
		for (row = text; (end = memchr(row, '\n', held)); rows++) {
			*end++ = 0;
			read_row(row, list, count);
			held -= (size_t)(end - row);
			row = end;
		}
		memmove(text, row, held);
	}
	KERNEL(close, fd);
	return got == 0;
}

/* Says whether the table can name the other end, without reading it. */
bool table_covers(const struct ends *ends)
{
	long fd = kernel_is_loopback(ends->remote) ? open_table(paths[0]) : -1;

	if (fd >= 0)
		KERNEL(close, fd);
	return fd >= 0;
}

bool table_is_affordable(void)
{
	return process.force || PEEK(next_scan) <= kernel_now();
}

/* Answers all lookups by one scan. */
void table_scan(struct lookup *const *list, int count)
{
	uint64_t start = kernel_now();
	int saved = errno;
	bool is_whole;

	for (int i = 0; i < count; i++)
		list[i]->error = kernel_is_loopback(list[i]->ends.remote)
					 ? -ENOENT
					 : -ENOSYS;
	/* An IPv6 socket may have an IPv4 connection. */
	is_whole = read_table(paths[0], list, count) &&
		   read_table(paths[1], list, count);
	for (int i = 0; i < count && !is_whole; i++)
		list[i]->error = -ENOSYS;
	errno = saved;
	POKE(next_scan, start + SHARE * (kernel_now() - start));
}
