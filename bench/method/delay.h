/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_METHOD_DELAY_H
#define PETAL_BENCH_METHOD_DELAY_H

#include <stdint.h>

/**
 * DOC: delay - a network in which each packet to 127.0.0.1 is late
 *
 *    sender --> route --> TUN device --> a process keeps the packet --> TUN device --> receiver
 *
 * The network is a namespace of its own, so no other program is affected. The method needs
 * /dev/net/tun and the program ip, but neither root nor the kernel module netem.
 */

/**
 * petal_delay_enter() - move this process, and its later children, into such a network
 * @bench: begins the sentence that explains a failure
 * @delay_ns: for each packet, so a round trip takes twice as long
 *
 * The caller must have only one thread. The delaying process ends with the caller.
 *
 * Return: 0, or -errno after a sentence on stderr.
 */
int petal_delay_enter(const char *bench, uint64_t delay_ns);

/**
 * petal_delay_unshare() - only the first step: move into a new network without interfaces
 *
 * Return: 0 or -errno.
 */
int petal_delay_unshare(void);

/**
 * petal_delay_configure() - give lines of commands to "ip" or "tc"
 *
 * Return: 0 or -errno.
 */
int petal_delay_configure(const char *program, const char *commands);

#endif
