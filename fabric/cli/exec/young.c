/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/exec/young.h"

#include <arpa/inet.h>
#include <linux/inet_diag.h>
#include <linux/rtnetlink.h>
#include <linux/sock_diag.h>
#include <linux/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

/* ESTABLISHED, FIN_WAIT1, FIN_WAIT2 and CLOSE_WAIT, whose header clashes with linux/tcp.h. */
#define STATES (1u << 1 | 1u << 4 | 1u << 5 | 1u << 8)

struct cli_young_socket {
	uint64_t inode;
	struct petal_socket_row row;
};

static void copy_address(uint8_t to[16], const void *from, unsigned family)
{
	if (family == AF_INET6) {
		memcpy(to, from, 16);
		return;
	}
	to[10] = to[11] = 0xff;
	memcpy(to + 12, from, 4);
}

static void read_info(const uint8_t *at, size_t left, struct tcp_info *info)
{
	struct rtattr part;

	while (left >= sizeof(part)) {
		memcpy(&part, at, sizeof(part));
		if (part.rta_len < sizeof(part) ||
		    RTA_ALIGN(part.rta_len) > left)
			return;
		if (part.rta_type == INET_DIAG_INFO)
			memcpy(info, at + sizeof(part),
			       part.rta_len - sizeof(part) < sizeof(*info)
				       ? part.rta_len - sizeof(part)
				       : sizeof(*info));
		at += RTA_ALIGN(part.rta_len);
		left -= RTA_ALIGN(part.rta_len);
	}
}

static void add(struct cli_young *young, const uint8_t *bytes, size_t length)
{
	struct cli_young_socket *one;
	struct inet_diag_msg message;
	struct tcp_info info = { 0 };

	if (length < sizeof(message))
		return;
	if (young->count == young->room) {
		one = reallocarray(young->sockets, 2 * young->room + 64,
				   sizeof(*one));
		if (one == NULL)
			return;
		young->sockets = one;
		young->room = 2 * young->room + 64;
	}
	memcpy(&message, bytes, sizeof(message));
	read_info(bytes + sizeof(message), length - sizeof(message), &info);
	one = &young->sockets[young->count++];
	*one = (struct cli_young_socket){
		.inode = message.idiag_inode,
		.row = { .state = PETAL_SOCKET_OPEN,
			 .reason = PETAL_SOCKET_YOUNG,
			 .local_port = ntohs(message.id.idiag_sport),
			 .remote_port = ntohs(message.id.idiag_dport),
			 .tcp_sent =
				 info.tcpi_bytes_sent - info.tcpi_bytes_retrans,
			 .tcp_received = info.tcpi_bytes_received },
	};
	/* The library would have made a row after so many writes. */
	if (info.tcpi_data_segs_out > 16 * PETAL_SOCKET_MEET_CALLS)
		one->row.reason = PETAL_SOCKET_UNSEEN;
	copy_address(one->row.local, message.id.idiag_src,
		     message.idiag_family);
	copy_address(one->row.remote, message.id.idiag_dst,
		     message.idiag_family);
}

/* Returns whether more answers follow. */
static bool hear(struct cli_young *young, int fd)
{
	uint8_t bytes[32768];
	ssize_t got = recv(fd, bytes, sizeof(bytes), 0);
	struct nlmsghdr head;

	for (size_t at = 0; got > 0 && at + sizeof(head) <= (size_t)got;
	     at += NLMSG_ALIGN(head.nlmsg_len)) {
		memcpy(&head, bytes + at, sizeof(head));
		if (head.nlmsg_type != SOCK_DIAG_BY_FAMILY ||
		    head.nlmsg_len < sizeof(head) ||
		    head.nlmsg_len > (size_t)got - at)
			return false;
		add(young, bytes + at + sizeof(head),
		    head.nlmsg_len - sizeof(head));
	}
	return got > 0;
}

static void ask(struct cli_young *young, uint8_t family)
{
	const struct {
		struct nlmsghdr head;
		struct inet_diag_req_v2 body;
	} request = {
		{ .nlmsg_len = sizeof(request),
		  .nlmsg_type = SOCK_DIAG_BY_FAMILY,
		  .nlmsg_flags = NLM_F_REQUEST | NLM_F_DUMP },
		{ .sdiag_family = family,
		  .sdiag_protocol = IPPROTO_TCP,
		  .idiag_ext = 1u << (INET_DIAG_INFO - 1),
		  .idiag_states = STATES },
	};
	int fd = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);

	if (fd < 0)
		return;
	if (send(fd, &request, sizeof(request), 0) > 0) {
		while (hear(young, fd))
			continue;
	}
	close(fd);
}

static int compare(const void *a, const void *b)
{
	const struct cli_young_socket *one = a, *other = b;

	return (one->inode > other->inode) - (one->inode < other->inode);
}

bool cli_young_take(struct cli_young *young, uint64_t inode,
		    struct petal_socket_row *ret_row)
{
	struct cli_young_socket key = { .inode = inode }, *found;

	if (!young->has_asked) {
		young->has_asked = true;
		ask(young, AF_INET);
		ask(young, AF_INET6);
		if (young->count > 0)
			qsort(young->sockets, young->count, sizeof(key),
			      compare);
	}
	found = young->count == 0 ? NULL
				  : bsearch(&key, young->sockets, young->count,
					    sizeof(key), compare);
	if (found == NULL || found->row.state != PETAL_SOCKET_OPEN)
		return false;
	*ret_row = found->row;
	found->row.state = PETAL_SOCKET_FREE;
	return true;
}

void cli_young_fini(struct cli_young *young)
{
	free(young->sockets);
}
