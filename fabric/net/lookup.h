/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_NET_LOOKUP_H
#define PETAL_FABRIC_NET_LOOKUP_H

#include "fabric/net/address.h"

/*
 * net_find() in a thread, which sends its result through a pair of sockets. So it shares no memory
 * with the caller, which may close the descriptor at any time.
 *
 * Return: a descriptor from 3 on, which becomes readable at the end; or an error of the kernel.
 */
int lookup_start(const char *host, uint16_t port, uint32_t turn);
/* The code is EAI_INPROGRESS until the end. */
struct net_found lookup_result(int fd);

/* Starts a detached thread. The program's signals must not reach the thread. */
int lookup_thread_start(void *(*run)(void *argument), void *argument);

#endif
