/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_RING_DIAL_H
#define PETAL_FABRIC_RING_DIAL_H

#include <stdbool.h>

#include "fabric/node.h"
#include "fabric/ring/control.h"

/*
 * Connects to the petald in @dir. With @patience_ns 0, the socket never blocks.
 * Return: the socket; -EAGAIN: petald has accepted nobody for a long time; or another error.
 */
int node_dial(const char *dir, uint64_t patience_ns);

/* As petal_control_receive(), for a socket that never blocks. */
int node_receive(int fd, json_t **ret_answer, int *ret_fds, unsigned fd_max);

/* Whether the answer is for an earlier request, which was given up. */
bool node_is_late(const struct petal_node *node, const json_t *answer);

/*
 * Returns the node's own error, and keeps its message; or says that the answer
 * makes no sense. @otherwise stands for a missing message.
 */
int node_judge(struct petal_node *node, const json_t *answer,
	       const char *otherwise);

/*
 * The answer to "hello" is the same in all releases. So a program then sends this request, whose
 * answer has "time_ms" from 0.5.0 on.
 */
json_t *node_release_request(void);
/* Returns 0, or the result of node_refuse_old(). */
int node_judge_release(struct petal_node *node, const json_t *answer);

#define NODE_TOO_OLD \
	"the node runs a release before 0.5.0: upgrade it, and restart petald"

/* Keeps that sentence, and returns -PETAL_EVERSION. */
int node_refuse_old(struct petal_node *node);

#endif
