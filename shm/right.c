/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A packet contains a right, and says which end of which ring it is for. Two
 * descriptors come with it: the segment, and the giver's pidfd.
 *
 * The kernel keeps packets in order. But the message for a packet may never
 * come, because its publish was refused, or its reader dropped it. So the taker
 * keeps all packets before the one that it looks for, and drops them only when
 * it has found that one. Otherwise a wrong token, which finds nothing, would
 * destroy valid rights.
 *
 * The token says to which message a descriptor belongs. A descriptor in a
 * socket still arrives after its sender's death, so the giver also sends its
 * own pidfd. Rejected: pidfd_getfd(2) and /proc/PID/fd, which need the
 * permission to trace the giver; and matching by order, which one unpublished
 * message would shift. Price: system calls and a new mapping for each right.
 */
#include "shm/right.h"

#include <errno.h>
#include <string.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "shm/error.h"
#include "shm/kernel/calls.h"
#include "shm/kernel/packet.h"
#include "shm/peer.h"

struct packet {
	struct petal_right right;
	struct petal_right_end end;
};

enum { SEGMENT, GIVER, FDS };

/* ---- the giver ---- */

int petal_right_give(int socket, int fd, const struct petal_right_end *end,
		     struct petal_right *ret_right)
{
	struct packet packet = { .end = *end };
	int fds[FDS] = { fd };
	int err;

	if (end->bytes == 0)
		return -EINVAL;
	/* getrandom(2) returns 16 bytes completely, or not at all. */
	if (getrandom(&packet.right, sizeof(packet.right), 0) < 0)
		return -errno;
	fds[GIVER] = (int)syscall(SYS_pidfd_open, getpid(), 0);
	if (fds[GIVER] < 0)
		return -errno;
	err = petal_packet_send(socket, &packet, sizeof(packet), fds, FDS,
				MSG_DONTWAIT);
	close(fds[GIVER]);
	if (err == 0)
		*ret_right = packet.right;
	return err;
}

/* ---- the taker ---- */

void petal_right_taker_init(struct petal_right_taker *taker, int socket)
{
	*taker = (struct petal_right_taker){ .socket = socket };
}

/* Receives the next packet. Return: -EAGAIN: there is none. */
static int receive(int socket, struct petal_right_kept *ret_kept)
{
	struct packet packet;
	int fds[FDS];
	ssize_t length = petal_packet_receive(socket, &packet, sizeof(packet),
					      fds, FDS, MSG_DONTWAIT);

	if (length < 0)
		return length == -EPIPE ? -EAGAIN : (int)length;
	if (length == 0 && fds[0] < 0)
		return -EAGAIN; /* the giver has closed the socket */
	if (length == sizeof(packet) && fds[GIVER] >= 0) {
		*ret_kept = (struct petal_right_kept){
			.right = packet.right,
			.end = packet.end,
			.fd = fds[SEGMENT],
			.giver = fds[GIVER],
		};
		return 0;
	}
	petal_packet_close(fds, FDS);
	return -EPROTO;
}

static void let_go(const struct petal_right_kept *kept)
{
	close(kept->fd);
	close(kept->giver);
}

/* Drops the oldest rights. A segment that is mapped stays mapped. */
static void drop(struct petal_right_taker *taker, uint32_t count)
{
	for (uint32_t i = 0; i < count; i++)
		let_go(&taker->kept[i]);
	taker->count -= count;
	memmove(taker->kept, taker->kept + count,
		taker->count * sizeof(taker->kept[0]));
}

static bool is(const struct petal_right_kept *kept,
	       const struct petal_right *right)
{
	return memcmp(&kept->right, right, sizeof(*right)) == 0;
}

/* Finds a right, and counts the rights before it. */
static int find(struct petal_right_taker *taker,
		const struct petal_right *right, uint32_t *ret_before)
{
	uint32_t i = 0;

	for (;; i++) {
		if (i == PETAL_RIGHT_KEPT_MAX)
			return -ENOBUFS;
		if (i == taker->count) {
			int err = receive(taker->socket, &taker->kept[i]);

			if (err < 0)
				return err == -EAGAIN ? -ENOENT : err;
			taker->count++;
		}
		if (is(&taker->kept[i], right))
			break;
	}
	*ret_before = i;
	return 0;
}

/* Return: 0: the giver lives, even if its identity is hidden. */
static int check_giver(int pidfd)
{
	struct petal_peer giver;
	int err = petal_peer_open_fd(pidfd, &giver);

	if (err == 0)
		petal_peer_close(&giver);
	if (err == -EXDEV || err == -EACCES)
		return 0;
	return err == -ESRCH ? -EOWNERDEAD : err;
}

static int attach(const struct petal_right_kept *kept,
		  struct petal_segment *ret_segment)
{
	const struct petal_right_end *end = &kept->end;
	struct petal_segment segment;
	uint64_t body_bytes;
	int err = petal_segment_attach(kept->fd, end->writable, &segment);

	if (err < 0)
		return err;
	body_bytes = petal_segment_body_bytes(&segment);
	if (end->bytes == 0 || end->bytes > body_bytes ||
	    end->offset > body_bytes - end->bytes) {
		petal_segment_close(&segment);
		return -PETAL_EGEOMETRY;
	}
	*ret_segment = segment;
	return 0;
}

int petal_right_take(struct petal_right_taker *taker,
		     const struct petal_right *right,
		     struct petal_segment *ret_segment,
		     struct petal_right_end *ret_end)
{
	/* The right may be in shared memory, so copy it once. */
	const struct petal_right asked =
		*(const volatile struct petal_right *)right;
	const struct petal_right_kept *kept;
	uint32_t before;
	int err = find(taker, &asked, &before);

	if (err < 0)
		return err;
	kept = &taker->kept[before];
	err = check_giver(kept->giver);
	if (err == 0)
		err = attach(kept, ret_segment);
	if (err == 0)
		*ret_end = kept->end;
	taker->dropped += before + (err < 0);
	drop(taker, before + 1);
	return err;
}

void petal_right_taker_fini(struct petal_right_taker *taker)
{
	drop(taker, taker->count);
}
