/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_RING_CONTROL_H
#define PETAL_FABRIC_RING_CONTROL_H

#include <jansson.h>

/**
 * DOC: control - packets between petald and the programs of its host
 *
 * Each packet on a unix socket (SOCK_SEQPACKET) has one JSON object, and may
 * have file descriptors (SCM_RIGHTS). The length of a packet is checked before
 * it is parsed. Unexpected descriptors are closed.
 *
 * Threads: one per socket.
 */

#define PETAL_CONTROL_VERSION 2
#define PETAL_CONTROL_BYTES_MAX (320u << 10)
#define PETAL_CONTROL_FDS_MAX 4u

/**
 * petal_control_send() - send one object
 * @fds: descriptors to send along, may be NULL
 *
 * Return: 0; -EMSGSIZE; -EAGAIN if a non-blocking socket is full; -EPIPE if the
 * other end is gone.
 */
int petal_control_send(int fd, const json_t *object, const int *fds,
		       unsigned fd_count);

/**
 * petal_control_receive() - receive one object
 * @ret_fds: room for @fd_max descriptors; -1 for each that did not come
 * @ret_object: the caller releases it by json_decref()
 *
 * Return: 0; -EPIPE at the end, or for an empty packet; -EAGAIN if there is no
 * packet; -PETAL_ECORRUPT if the packet is too long, or not a JSON object.
 * After an error no descriptor stays open.
 */
int petal_control_receive(int fd, json_t **ret_object, int *ret_fds,
			  unsigned fd_max);

/**
 * petal_control_ask_pages() - send "rings" or "status", and join the pages of the answer
 * @ask: sends one request, and gets its answer. It returns 0 or an error
 *
 * Return: 0, or the first error.
 */
int petal_control_ask_pages(const json_t *request,
			    int (*ask)(void *arg, json_t *request,
				       json_t **ret_answer),
			    void *arg, json_t **ret_answer);

#endif
