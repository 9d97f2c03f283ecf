/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TOPOLOGY_SIM_KERNEL_H
#define PETAL_TOPOLOGY_SIM_KERNEL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/**
 * DOC: kernel - virtual time, events and links for a simulation
 *
 * An event is a call of a function at a virtual time, with a copy of some bytes. A step moves the
 * clock to the earliest event, and makes its call. Events of the same time keep the order in which
 * they were added. A link is one direction of a network path. It turns a message into an event,
 * after a random delay.
 *
 *                    a lossy link                 an ordered link
 *    like            UDP                          TCP
 *    order           any                          as sent
 *    a lost message  never arrives                arrives late, and delays those behind it
 *    during a cut    messages are lost            messages wait until the cut ends
 *
 * Always true: the same seed and the same calls give the same events. The kernel reads no clock,
 * and does no I/O. tests/unit/topology/kernel_test.c compares the hashes of two runs.
 *
 * Threads: one for each kernel.
 */

struct petal_kernel;
struct petal_link;

/* @bytes are aligned as by malloc(), and valid during the call. */
typedef void petal_kernel_call(void *arg, const void *bytes, size_t length);

/**
 * petal_kernel_open() - make a kernel without events, at time 0
 *
 * Return: 0, or -ENOMEM.
 */
int petal_kernel_open(uint64_t seed, struct petal_kernel **ret_kernel);

/** petal_kernel_close() - free a kernel, its events and its links; @kernel may be NULL */
void petal_kernel_close(struct petal_kernel *kernel);

uint64_t petal_kernel_now_ns(const struct petal_kernel *kernel);

/** petal_kernel_steps() - the number of calls so far */
uint64_t petal_kernel_steps(const struct petal_kernel *kernel);

/** petal_kernel_hash() - a hash of the times and the order of all calls, to compare two runs */
uint64_t petal_kernel_hash(const struct petal_kernel *kernel);

/** petal_kernel_random() - a number below @bound, from the seed; @bound 0: any number */
uint64_t petal_kernel_random(struct petal_kernel *kernel, uint64_t bound);

/**
 * petal_kernel_after() - add an event
 * @bytes: copied; may be NULL if @length is 0
 *
 * Return: 0, or -ENOMEM.
 */
int petal_kernel_after(struct petal_kernel *kernel, uint64_t delay_ns,
		       petal_kernel_call *call, void *arg, const void *bytes,
		       size_t length);

/**
 * petal_kernel_step() - make the next call that is due by @end_ns
 *
 * A call may add events, and may make steps itself.
 *
 * Return: true; or false if no call is due. Then the clock has moved on to @end_ns.
 */
bool petal_kernel_step(struct petal_kernel *kernel, uint64_t end_ns);

/**
 * petal_link_open() - make a link without delay, loss or cut, which lives as long as @kernel
 *
 * Return: 0, or -ENOMEM.
 */
int petal_link_open(struct petal_kernel *kernel, bool is_ordered,
		    struct petal_link **ret_link);

/** petal_link_delay() - let each later message take @least_ns, and up to @more_ns longer */
void petal_link_delay(struct petal_link *link, uint64_t least_ns,
		      uint64_t more_ns);

/**
 * petal_link_lose() - lose so many of a million messages
 * @resend_ns: the additional delay of a lost message on an ordered link
 */
void petal_link_lose(struct petal_link *link, uint32_t per_million,
		     uint64_t resend_ns);

/** petal_link_cut() - begin or end a cut, which also affects messages on their way */
void petal_link_cut(struct petal_link *link, bool is_cut);

bool petal_link_is_cut(const struct petal_link *link);

/**
 * petal_link_send() - send a message, whose arrival is a call
 *
 * Return: 0, also if the message gets lost; or -ENOMEM.
 */
int petal_link_send(struct petal_link *link, petal_kernel_call *call, void *arg,
		    const void *bytes, size_t length);

#endif
