/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_WIRE_GATE_H
#define PETAL_FABRIC_WIRE_GATE_H

#include <netinet/in.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/socket.h>

/**
 * DOC: wire_gate - limits the connections of strangers to the wire's port
 *
 * libfabric's tcp provider accepts each TCP connection to the listening port.
 * Then it waits for a connection request there, inside fi_eq_read(). A stranger
 * can misuse this in three ways:
 *
 * - The accepted socket blocks. A stranger may send the 32 bytes of a request's
 *   header, and not the private data that it announces. Then the thread in
 *   fi_eq_read() is stopped for as long as the stranger likes.
 * - A stranger that sends nothing keeps a descriptor for ever.
 * - fi_reject() sends an answer to a stranger.
 *
 * libfabric has no settings for this. But the kernel lists all sockets in this
 * state as members of an epoll descriptor, in /proc/self/fdinfo/FD. Up to
 * libfabric 1.17 that descriptor is the event queue's own. From 1.18 on it is a
 * member of that one. The gate finds it by the listener, which is in the same
 * descriptor.
 *
 * The gate reads that list before each fi_eq_read(), and before each
 * fi_trywait() on the queue, which may do the same work. It makes new sockets
 * non-blocking, and notes their age. If a socket is too old, or there are too
 * many, the gate ends the connection. The provider then sees an error, and
 * closes the socket.
 *
 * From 1.18 on, the provider has another fault. If a request's header comes
 * without the rest, it forgets the socket, and leaves it open. So the gate
 * closes each socket that has left the list, unless the queue has reported it:
 * wire_gate_drained().
 *
 * Always true: when fi_eq_read() runs, no half-open socket of the listening
 * port blocks. At most WIRE_GATE_MAX of them are open, and one more that this
 * call accepts.
 * Checked by tests/unit/fabric/wire_stranger_test.c.
 *
 * A look before each call is enough. The provider registers a socket in one
 * call of fi_eq_read(), and reads from it only in a later one.
 *
 * Descriptors are used again, so a socket is identified by its descriptor and
 * its inode. The provider closes such a socket only inside fi_eq_read(), in
 * this thread. So that cannot happen between the look and the shutdown().
 *
 * If the event queue has no TCP listener (verbs), the gate finds nothing, and
 * does nothing.
 *
 * Threads: the wire's thread.
 */

/**
 * How many half-open connections may wait. If there are more, the oldest is
 * ended.
 */
#define WIRE_GATE_MAX 64

/**
 * How long a caller may take to send its request. A request that has arrived is
 * always read.
 */
#define WIRE_GATE_NS UINT64_C(2000000000)

/**
 * struct wire_gate - the half-open connections
 * @list_fd: the kernel's list. It is opened once, because strangers may later
 *	use up all descriptors
 * @is_nested: the list belongs to a member of the event queue's descriptor
 * @listen: the address on which the wire listens
 * @visitors: the half-open sockets, and those that have just left the list
 *	because their request is being checked
 * @count: how many of @visitors are in use
 * @expired: connections that were ended because of their age
 * @evicted: connections that were ended because there were too many
 */
struct wire_gate {
	int list_fd;
	bool is_nested;
	struct sockaddr_storage listen;
	struct wire_gate_visitor {
		int fd;
		bool listed;
		bool cut;
		bool passed;
		uint64_t inode;
		uint64_t since_ns;
		struct sockaddr_storage from;
	} visitors[WIRE_GATE_MAX];
	unsigned count;
	uint64_t expired;
	uint64_t evicted;
};

/**
 * wire_gate_open() - begin to watch the sockets of an event queue
 * @eq_fd: the event queue's epoll descriptor
 * @listen: where the wire listens
 * @ret_gate: the gate
 *
 * Return: 0; or the error when the list was opened.
 */
int wire_gate_open(int eq_fd, const struct sockaddr *listen,
		   struct wire_gate *ret_gate);

/**
 * wire_gate_close() - stop watching
 * @gate: the gate
 */
void wire_gate_close(struct wire_gate *gate);

/**
 * wire_gate_sweep() - look for half-open connections, and end old ones
 * @gate: the gate
 * @now_ns: CLOCK_MONOTONIC
 *
 * Call it before each fi_eq_read() that may find something.
 *
 * Return: 0; or the error when the list was read. Then fi_eq_read() is not
 * safe.
 */
int wire_gate_sweep(struct wire_gate *gate, uint64_t now_ns);

/**
 * wire_gate_cut() - end a connection without an answer
 * @gate: the gate
 * @from: the address of the other side
 *
 * Nothing that is sent on the socket arrives any more. Its owner still has to
 * close it.
 */
void wire_gate_cut(struct wire_gate *gate, const struct sockaddr *from);

/**
 * wire_gate_pass() - a connection was accepted, so leave it alone
 * @gate: the gate
 * @from: the address of the other side
 */
void wire_gate_pass(struct wire_gate *gate, const struct sockaddr *from);

/**
 * wire_gate_drained() - close the sockets that the provider has forgotten
 * @gate: the gate; it was swept before the queue was read
 *
 * Call it when the event queue has no more events.
 */
void wire_gate_drained(struct wire_gate *gate);

/**
 * wire_gate_cut_all() - end all half-open connections
 * @gate: the gate, after a sweep
 *
 * Call it before the event queue is closed. The provider then forgets these
 * sockets, and would leave them open.
 */
void wire_gate_cut_all(struct wire_gate *gate);

/**
 * wire_gate_deadline_ns() - when a sweep has to end the next connection
 * @gate: the gate
 *
 * Return: CLOCK_MONOTONIC; UINT64_MAX: no connection is half-open.
 */
uint64_t wire_gate_deadline_ns(const struct wire_gate *gate);

#endif
