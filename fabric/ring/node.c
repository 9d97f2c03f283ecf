/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/node.h"

#include <errno.h>
#include <jansson.h>
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fabric/ring/attach.h"
#include "fabric/ring/dial.h"
#include "shm/clock.h"
#include "shm/kernel/packet.h"

static int wait_answer(int fd, uint64_t end_ns)
{
	struct pollfd poll_fd = { .fd = fd, .events = POLLIN };
	uint64_t now_ns;
	int n;

	do {
		now_ns = petal_clock_now_ns();
		if (now_ns >= end_ns)
			return -ETIMEDOUT;
		n = poll(&poll_fd, 1,
			 (int)((end_ns - now_ns) / PETAL_MS(1)) + 1);
	} while (n < 0 && errno == EINTR);
	if (n < 0)
		return -errno;
	return n == 0 ? -ETIMEDOUT : 0;
}

static int receive_answer(struct petal_node *node, uint64_t patience_ns,
			  int *ret_fds, unsigned fd_max, json_t **ret_answer)
{
	uint64_t end_ns = petal_clock_now_ns() + patience_ns;
	json_t *answer;
	int err;

	for (;;) {
		err = wait_answer(node->fd, end_ns);
		if (err == 0)
			err = petal_control_receive(node->fd, &answer, ret_fds,
						    fd_max);
		if (err < 0)
			return err;
		if (!node_is_late(node, answer))
			break;
		petal_packet_close(ret_fds, fd_max);
		json_decref(answer);
	}
	*ret_answer = answer;
	return 0;
}

int petal_node_tell(struct petal_node *node, struct json_t *request)
{
	int err;

	json_object_set_new(request, "id",
			    json_integer((json_int_t)++node->request_id));
	err = petal_control_send(node->fd, request, NULL, 0);
	return err == -EAGAIN ? -ETIMEDOUT : err;
}

static int request_within(struct petal_node *node, json_t *request,
			  uint64_t patience_ns, int *ret_fds, unsigned fd_max,
			  json_t **ret_answer)
{
	json_t *answer = NULL;
	int err;

	node->error[0] = '\0';
	err = petal_node_tell(node, request);
	if (err == 0)
		err = receive_answer(node, patience_ns, ret_fds, fd_max,
				     &answer);
	/*
	 * A node that refuses a program says why, and then closes the socket.
	 * So read once more.
	 */
	if (err == -EPIPE)
		err = receive_answer(node, patience_ns, ret_fds, fd_max,
				     &answer);
	if (err < 0)
		return err;
	err = node_judge(node, answer, "no reason given");
	if (err < 0) {
		petal_packet_close(ret_fds, fd_max);
		json_decref(answer);
		return err;
	}
	*ret_answer = answer;
	return 0;
}

static int ask_page(void *node, json_t *request, json_t **ret_answer)
{
	return request_within(node, request, PETAL_NODE_REQUEST_NS, NULL, 0,
			      ret_answer);
}

int petal_node_request(struct petal_node *node, struct json_t *request,
		       int *ret_fds, unsigned fd_max,
		       struct json_t **ret_answer)
{
	const char *op = json_string_value(json_object_get(request, "op"));

	if (op != NULL && fd_max == 0 &&
	    json_object_get(request, "after") == NULL &&
	    (strcmp(op, "rings") == 0 || strcmp(op, "status") == 0))
		return petal_control_ask_pages(request, ask_page, node,
					       ret_answer);
	return request_within(node, request, PETAL_NODE_REQUEST_NS, ret_fds,
			      fd_max, ret_answer);
}

static int refuse_name(struct petal_node *node, const char *whose)
{
	snprintf(
		node->error, sizeof(node->error),
		"the name of %s is no text, expected 1 to 31 ASCII letters, digits, '-' or '_'",
		whose);
	return -EINVAL;
}

static int request_and_forget(struct petal_node *node, json_t *request)
{
	json_t *answer;
	int err;

	if (request == NULL)
		return refuse_name(node, "the ring");
	err = petal_node_request(node, request, NULL, 0, &answer);
	json_decref(request);
	if (err == 0)
		json_decref(answer);
	return err;
}

static int hello(struct petal_node *node, uint64_t patience_ns)
{
	json_t *request = json_pack("{s:s, s:i}", "op", "hello", "version",
				    PETAL_CONTROL_VERSION);
	const char *name;
	json_t *answer;
	int err;

	err = request_within(node, request, patience_ns, NULL, 0, &answer);
	json_decref(request);
	if (err < 0)
		return err;
	node->id =
		(uint32_t)json_integer_value(json_object_get(answer, "node"));
	name = json_string_value(json_object_get(answer, "name"));
	snprintf(node->name, sizeof(node->name), "%s", name ? name : "?");
	json_decref(answer);
	return 0;
}

static int check_release(struct petal_node *node, uint64_t patience_ns)
{
	json_t *request = node_release_request(), *answer;
	int err = request_within(node, request, patience_ns, NULL, 0, &answer);

	json_decref(request);
	if (err < 0)
		return err;
	err = node_judge_release(node, answer);
	json_decref(answer);
	return err;
}

int petal_node_attach_within(const char *dir, uint64_t patience_ns,
			     struct petal_node *ret_node)
{
	struct petal_node node = { .fd = node_dial(dir, patience_ns) };
	int err;

	ret_node->error[0] = '\0';
	if (node.fd < 0)
		return node.fd == -EAGAIN ? -ETIMEDOUT : node.fd;
	err = hello(&node, patience_ns);
	if (err == 0)
		err = check_release(&node, patience_ns);
	if (err == 0 && (node.dir = realpath(dir, NULL)) == NULL)
		err = -errno;
	if (err < 0) {
		strcpy(ret_node->error, node.error);
		close(node.fd);
		return err;
	}
	*ret_node = node;
	return 0;
}

int petal_node_attach(const char *dir, struct petal_node *ret_node)
{
	return petal_node_attach_within(dir, PETAL_NODE_REQUEST_NS, ret_node);
}

int petal_node_attach_any(const char *const *dirs, unsigned dir_count,
			  struct petal_node *ret_node)
{
	int err = -ENOENT;

	for (unsigned i = 0; dir_count > 1 && err < 0 && i < dir_count; i++)
		err = petal_node_attach_within(dirs[i], PETAL_NODE_BRIEF_NS,
					       ret_node);
	for (unsigned i = 0; err < 0 && i < dir_count; i++)
		err = petal_node_attach(dirs[i], ret_node);
	return err;
}

void petal_node_detach(struct petal_node *node)
{
	/* Programs mark a struct that has never been attached by this field alone. */
	if (node->fd < 0)
		return;
	close(node->fd);
	free(node->dir);
	node->fd = -1;
	node->dir = NULL;
}

static json_t *queue_json(const struct petal_node_queue *queue)
{
	return json_pack("{s:s, s:I, s:I, s:I, s:I}", "name", queue->name,
			 "slots", (json_int_t)queue->slots, "lease_ns",
			 (json_int_t)queue->lease_ns, "known_ids",
			 (json_int_t)queue->known_ids, "follows",
			 (json_int_t)queue->follows);
}

int petal_ring_add_queue(struct petal_node *node, const char *name,
			 const struct petal_node_queue *queue)
{
	json_t *object = queue_json(queue);

	if (object == NULL)
		return refuse_name(node, "the queue");
	return request_and_forget(node, json_pack("{s:s, s:s, s:o}", "op",
						  "ring-queue", "name", name,
						  "queue", object));
}

int petal_ring_create(struct petal_node *node, const char *name,
		      uint64_t data_bytes,
		      const struct petal_node_queue *queues,
		      unsigned queue_count)
{
	json_t *list = json_array();
	int err = 0;

	for (unsigned i = 0; i < queue_count; i++)
		err |= json_array_append_new(list, queue_json(&queues[i]));
	/*
	 * If one queue were left out, all later ones would have other numbers.
	 */
	if (err != 0) {
		json_decref(list);
		return refuse_name(node, "a queue");
	}
	return request_and_forget(
		node, json_pack("{s:s, s:s, s:I, s:o}", "op", "ring-create",
				"name", name, "data_bytes",
				(json_int_t)data_bytes, "queues", list));
}

int petal_ring_delete(struct petal_node *node, const char *name)
{
	return request_and_forget(node, json_pack("{s:s, s:s}", "op",
						  "ring-delete", "name", name));
}

int petal_ring_discard(struct petal_node *node, const char *name)
{
	return request_and_forget(node, json_pack("{s:s, s:s, s:b}", "op",
						  "ring-delete", "name", name,
						  "discard", 1));
}

static int ask(struct petal_node *node, const char *op,
	       struct json_t **ret_answer)
{
	json_t *request = json_pack("{s:s}", "op", op);
	int err;

	if (request == NULL)
		return -ENOMEM;
	err = petal_node_request(node, request, NULL, 0, ret_answer);
	json_decref(request);
	return err;
}

int petal_ring_list(struct petal_node *node, struct json_t **ret_answer)
{
	return ask(node, "rings", ret_answer);
}

int petal_node_status(struct petal_node *node, struct json_t **ret_answer)
{
	return ask(node, "status", ret_answer);
}
