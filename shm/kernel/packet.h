/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_SHM_KERNEL_PACKET_H
#define PETAL_SHM_KERNEL_PACKET_H

#include <stddef.h>
#include <sys/types.h>

/**
 * DOC: packet - send bytes and descriptors to another process on this host
 *
 *    petal_packet_send()                         petal_packet_receive()
 *    bytes, up to 4 descriptors --> [socket] --> bytes, copies of the descriptors
 *
 * The socket is a unix socket of type SOCK_SEQPACKET, so each packet arrives
 * completely or not at all.
 *
 * Threads: several threads may call these functions at the same time.
 *
 * Crash: if the sender dies after petal_packet_send(), the packet still
 * arrives.
 */

#define PETAL_PACKET_FDS_MAX 4u

/**
 * petal_packet_send() - send one packet
 * @fds: @fd_count descriptors, at most PETAL_PACKET_FDS_MAX. The call does not
 *	close @fds.
 * @flags: MSG_DONTWAIT, or 0
 *
 * Return: 0.
 * -EAGAIN: the socket's buffer is full.
 * -EPIPE: the other process has closed its end of the socket.
 * -EMSGSIZE: the packet is too long.
 * Other errors come from the kernel.
 */
int petal_packet_send(int socket, const void *bytes, size_t length,
		      const int *fds, unsigned fd_count, int flags);

/**
 * petal_packet_receive() - receive one packet
 * @size: size of the buffer @bytes
 * @ret_fds: array for up to @fd_max descriptors, which are close-on-exec. The
 *	call sets unused elements to -1, also after an error. If the packet has
 *	more than @fd_max descriptors, the call closes the surplus ones.
 * @flags: MSG_DONTWAIT, or 0
 *
 * Return: the length of the packet. If the length is 0, and no descriptor has
 * arrived, there are two possible reasons: the packet was empty, or the other
 * process has closed its end.
 * -EPIPE: the other process has closed its end before it read all packets.
 * -EAGAIN: no packet has arrived.
 * -EPROTO: the packet is longer than @size.
 * Other errors come from the kernel.
 */
ssize_t petal_packet_receive(int socket, void *bytes, size_t size, int *ret_fds,
			     unsigned fd_max, int flags);

/** petal_packet_close() - close the descriptors that came with a packet */
void petal_packet_close(int *fds, unsigned count);

#endif
