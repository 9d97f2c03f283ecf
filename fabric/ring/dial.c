/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/ring/dial.h"

#include <stdio.h>
#include <sys/socket.h>

#include "fabric/config/local.h"
#include "shm/clock.h"
#include "shm/error.h"
#include "shm/kernel/descriptor.h"

static void limit_sends(int fd, uint64_t patience_ns)
{
	struct timespec time = petal_clock_timespec(patience_ns);
	struct timeval limit = { time.tv_sec, time.tv_nsec / 1000 };

	setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof(limit));
}

int node_dial(const char *dir, uint64_t patience_ns)
{
	int type = SOCK_SEQPACKET | SOCK_CLOEXEC |
		   (patience_ns == 0 ? SOCK_NONBLOCK : 0);
	struct petal_local local;
	int fd, err = petal_local_open(dir, PETAL_NODE_SOCKET, &local);

	if (err < 0)
		return err;
	fd = petal_descriptor_raise(socket(AF_UNIX, type, 0));
	/* A stopped node neither accepts connections nor reads from them. */
	if (fd >= 0 && patience_ns != 0)
		limit_sends(fd, patience_ns);
	if (fd >= 0 && connect(fd, (const struct sockaddr *)&local.address,
			       sizeof(local.address)) < 0) {
		err = -errno;
		close(fd);
		fd = err;
	}
	if (fd >= 0 && patience_ns != 0)
		limit_sends(fd, PETAL_NODE_REQUEST_NS);
	petal_local_close(&local);
	return fd;
}

int node_receive(int fd, json_t **ret_answer, int *ret_fds, unsigned fd_max)
{
	int err = petal_control_receive(fd, ret_answer, ret_fds, fd_max);

	/* A node that refuses a program says why, and closes the socket. Its words come second. */
	return err == -EPIPE
		       ? petal_control_receive(fd, ret_answer, ret_fds, fd_max)
		       : err;
}

bool node_is_late(const struct petal_node *node, const json_t *answer)
{
	const json_t *id = json_object_get(answer, "id");

	return id != NULL &&
	       (uint64_t)json_integer_value(id) != node->request_id;
}

int node_judge(struct petal_node *node, const json_t *answer,
	       const char *otherwise)
{
	json_int_t err = json_integer_value(json_object_get(answer, "error"));
	const char *why = json_string_value(json_object_get(answer, "message"));

	if (json_is_true(json_object_get(answer, "ok")))
		return 0;
	snprintf(node->error, sizeof(node->error), "%s",
		 why == NULL ? otherwise : why);
	return err < 0 && err > INT16_MIN ? (int)err : -PETAL_ECORRUPT;
}

json_t *node_release_request(void)
{
	return json_pack("{s:s, s:s}", "op", "rings", "only", "");
}

int node_judge_release(struct petal_node *node, const json_t *answer)
{
	return json_object_get(answer, "time_ms") != NULL
		       ? 0
		       : node_refuse_old(node);
}

int node_refuse_old(struct petal_node *node)
{
	snprintf(node->error, sizeof(node->error), NODE_TOO_OLD);
	return -PETAL_EVERSION;
}
