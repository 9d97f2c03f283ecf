/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_NODE_H
#define PETAL_FABRIC_NODE_H

#include <stdint.h>

#include "fabric/ring_log.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: node - a program's control connection to the petald of its host
 *
 *    program ---- requests, JSON ----> petald.sock in the node's directory
 *            <--- answers, and descriptors of shared memory
 *
 * A node is a running petald with its own directory. A durable ring is a log of messages on three
 * nodes, the members of the ring. One member, the primary, accepts the messages and hands them out
 * from the queues of the ring.
 *
 * A program uses this connection only for requests, for example to open a ring.
 *
 * Crash: when the program ends, the messages that it had taken and not acknowledged return to their
 * queues.
 *
 * Threads: only one thread at a time may use a struct petal_node. A request blocks its thread for
 * up to PETAL_NODE_REQUEST_NS.
 *
 * Fork: a child process must not use the connection of its parent, but call petal_node_attach()
 * itself.
 */

#define PETAL_NODE_SOCKET "petald.sock"
#define PETAL_NODE_REQUEST_NS UINT64_C(10000000000)

struct petal_node {
	/* The connection, which becomes readable when petald ends. */
	int fd;
	uint32_t id;         /* the number of the node, 1 to 255 */
	uint64_t request_id; /* the number of the last request */
	char name[32];       /* the name of the node */
	/* Why the node refused the last request, in one sentence. */
	char error[504];
	char *dir; /* the node's directory, for the library */
};

/**
 * petal_node_attach() - connect to the petald that uses a directory
 * @dir: the node's directory, as in the key dir of its petald.conf(5)
 *
 * When the node refuses the connection, ret_node->error says why, in one sentence. After other
 * failures, ret_node->error is empty.
 *
 * Return: 0, or one of these:
 *
 *    -ENOENT, -ECONNREFUSED    no petald runs in that directory
 *    -EACCES                   petald does not serve the user of this process
 *    -EUSERS                   petald already serves as many processes as it can
 *    -ETIMEDOUT                petald did not answer within PETAL_NODE_REQUEST_NS
 *    -PETAL_EVERSION           petald speaks another version of the protocol
 */
int petal_node_attach(const char *dir, struct petal_node *ret_node);

/**
 * petal_node_detach() - end the connection
 *
 * Before this call, the caller must close all rings that it has opened through this connection.
 */
void petal_node_detach(struct petal_node *node);

/**
 * petal_node_request() - send a request, and wait for the answer
 * @request: {"op": ...}; petald(8) lists the operations. The call sets the key "id" of this object
 * @ret_fds: room for @fd_max descriptors, which may come with the answer; or NULL
 * @ret_answer: the answer, a JSON object. The caller must release it by json_decref()
 *
 * Return: 0, or one of these:
 *
 *    -ETIMEDOUT         no answer came within PETAL_NODE_REQUEST_NS
 *    -EPIPE             petald has ended
 *    -PETAL_ECORRUPT    the answer is invalid
 *    any other error    the node refused the request; node->error says why
 */
struct json_t;
int petal_node_request(struct petal_node *node, struct json_t *request,
		       int *ret_fds, unsigned fd_max,
		       struct json_t **ret_answer);

/**
 * petal_node_tell() - send a request, and ignore its answer
 *
 * Return: 0, or a negative error when the request could not be sent.
 */
int petal_node_tell(struct petal_node *node, struct json_t *request);

/* A queue of a new ring. */
struct petal_node_queue {
	const char *name;
	/*
	 * How many messages fit into the queue's table; a power of two. A message must be in this
	 * table before a taker can get it, and stays there until it is acknowledged. Further
	 * messages wait in the ring.
	 */
	uint32_t slots;
	/* How long a taker may work on a message before the queue hands it out again. */
	uint64_t lease_ns;
	/*
	 * For deduplication: how many message ids the queue remembers, at most one for each 64
	 * bytes of the ring's memory. The queue drops a new message that has one of these ids
	 * (petal_ring_put()). 0: messages may have no id.
	 */
	uint32_t known_ids;
	/*
	 * For consumer groups: the number of the queue that this queue follows; 0: none. This queue
	 * also gets every message that is put into the followed queue. Both queues hand out the
	 * message, each to one of its own takers, and each taker must acknowledge it. The followed
	 * queue must not follow a queue itself.
	 */
	uint32_t follows;
};

/**
 * petal_ring_create() - create a durable ring on three nodes
 * @name: 1 to 31 letters, digits, '-' or '_'
 * @data_bytes: memory for records on each of the three nodes, in bytes. The size must be a power of
 *	two, and at least 64 KiB
 * @queues: up to 24 queues, numbered from 1 in this order
 *
 * @node becomes the ring's primary, unless another node of the same failure domain
 * (petald.conf(5)) is the primary of fewer rings. In this case, that other node becomes the ring's
 * primary.
 *
 * A message is confirmed, and handed to a taker, only when two members have it on disk.
 * So the ring's least level is disk2 (enum petal_level in actors/port.h). If a member stays away,
 * the key when_out in the configuration of @node says what the ring does. To choose another least
 * level or another when_out, send the request ring-create of petald(8) by petal_node_request().
 *
 * Return: 0, or one of these:
 *
 *    -EEXIST               a ring has that name
 *    -EINVAL               a name, size or queue is out of range
 *    -EUSERS               the cluster has as many rings or queues as it can have
 *    -ENOMEM               one of the three nodes lacks memory for the ring. If node->error says
 *                          that the ring was created, the caller must delete it
 *    -PETAL_ENOQUORUM      fewer than three nodes keep copies, or only one of them is running
 *    -ENOTUNIQ             the running nodes are in too few failure domains
 *    -EAGAIN               the node has not read the list of rings yet, or is making too many
 *                          changes: retry later
 *    -PETAL_EUNKNOWN       the cluster's registry did not answer in time, so the ring may
 *                          exist or not. The caller must look for the ring by petal_ring_list(),
 *                          and retry if the ring is missing
 */
int petal_ring_create(struct petal_node *node, const char *name,
		      uint64_t data_bytes,
		      const struct petal_node_queue *queues,
		      unsigned queue_count);

/**
 * petal_ring_add_queue() - add a queue to an existing ring
 * @node: the connection to the ring's primary
 * @queue: the new queue, which gets the number after the ring's last queue. The new queue must not
 *	follow another queue
 *
 * After the call, programs that have the ring open must open it again by petal_ring_find(), as
 * after a failover. Programs can use the queue when petal_ring_list() shows it.
 *
 * Return: 0, or one of these:
 *
 *    -ENOENT               no ring has that name
 *    -EINVAL               the queue is invalid, its name is taken, or the ring has 24 queues
 *    -ENOMEM               a member has no memory for the queue; the ring did not change
 *    -PETAL_ENOTPRIMARY    @node is not the ring's primary
 *    -EAGAIN               another change of the ring is in progress, or no other member has all
 *                          records: retry later
 */
int petal_ring_add_queue(struct petal_node *node, const char *name,
			 const struct petal_node_queue *queue);

/**
 * petal_ring_delete() - delete a ring that has no messages, states or history, on all nodes
 *
 * Return: 0, or one of these:
 *
 *    -ENOENT            no ring has that name
 *    -ENOTEMPTY         the ring has data, which @node's error names
 *    -EBUSY             a program has the ring open at this node
 *    -PETAL_EUNKNOWN    the registry did not answer in time, so the ring may be deleted or not
 */
int petal_ring_delete(struct petal_node *node, const char *name);

/** petal_ring_discard() - as petal_ring_delete(), but with all the ring's data. Since 0.6.0 */
int petal_ring_discard(struct petal_node *node, const char *name);

/**
 * petal_ring_list() - list the rings of the cluster
 * @ret_answer: {"rings": [{"name", "primary", "members", ...}]}. The caller must release it by
 *	json_decref()
 *
 * Return: the result of petal_node_request().
 */
int petal_ring_list(struct petal_node *node, struct json_t **ret_answer);

/**
 * petal_node_status() - get the state and all counters of the node
 * @ret_answer: a JSON object, whose keys petald(8) lists. The caller must release it by
 *	json_decref()
 *
 * Return: the result of petal_node_request().
 */
int petal_node_status(struct petal_node *node, struct json_t **ret_answer);

#ifdef __cplusplus
}
#endif

#endif
