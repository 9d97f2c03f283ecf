/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_LOOP_REPLICA_H
#define PETAL_FABRIC_REPLICA_LOOP_REPLICA_H

#include "fabric/replica/core/state.h"

/**
 * DOC: replica - the life of a node, as its owner drives it
 *
 * The owner is petald or the simulator. It opens and closes the devices, and waits for events.
 *
 *    the owner sets                      and calls
 *    all to zero, then config and host   replica_init()
 *    keep, journal, promise              replica_restore(), replica_resume()
 *    registry                            replica_join()
 *    wire                                replica_begin()
 *
 *    now_ns, wire_ready, journal_ready   replica_step(), the functions for events, and polling.h
 *
 *    stopping                            replica_step() while replica_drains()
 *                                        replica_bury() for each client
 *                                        replica_flush() while it returns true
 *                                        replica_end() while it returns true
 *    closes keep, registry and journal   replica_close(), and closes the wire
 *
 * The node sets stopping itself if the cluster refuses it. After a failed start, the owner goes on
 * at replica_flush(). A simulated crash needs only replica_forget().
 *
 * Threads: one. Nodes share nothing, so a thread may drive many.
 */

/* Return: 0, or the error of petal_member_init(). keep.fd is -1 afterwards: there is no keeper. */
int replica_init(struct replica *d, const struct replica_world *world);

/* Reads the journal. Return: 0, or the error of journal.replay. */
int replica_restore(struct replica *d);

/* Frees the logs that replica_restore() has read, so that it can read another journal. */
void replica_unrestore(struct replica *d);

/* Takes over the memory that the keeper has. Return: 0, or an error that may pass. */
int replica_resume(struct replica *d);

/* Reads the note and the marks of the directory, and the list of nodes. Logs a failure. */
int replica_join(struct replica *d);

/* Calls the other nodes, and opens the rings. */
void replica_begin(struct replica *d);

/*
 * Does one round of the loop (upkeep.h). It polls the wire if wire_ready is set, and the journal if
 * journal_ready is set. Return: whether there is more to do at once.
 */
bool replica_step(struct replica *d);

/* How long the owner may wait for an event before the next step: a second at most. */
uint64_t replica_sleep_ns(const struct replica *d);

/* Events. A step has to follow each one. */

/* registry.poll has events. It takes 16 of them at most. */
void replica_poll_registry(struct replica *d);

/* A program has rung the bell of the ring in this slot. */
void replica_rang(struct replica *d, unsigned slot);

/* A program has connected. @index is that of an unused entry of d->clients. */
struct daemon_client *replica_connect(struct replica *d, unsigned index,
				      int pid);

/* A request of petald(8). programs.answer gets the answer, now or in a later step. */
void replica_request(struct replica *d, struct daemon_client *client,
		     json_t *request);

/* The client's connection has ended. Return: whether its process still has rings open. */
bool replica_hang_up(struct replica *d, struct daemon_client *client);

/* The client's process is dead, or has no rings. The node repairs what it has left. */
void replica_bury(struct replica *d, struct daemon_client *client);

/* The orderly stop. */

/* Closes the intake of all rings. Return: whether backups still lack records; a second at most. */
bool replica_drains(struct replica *d);

/*
 * Writes the next records to the disk, and reads the clock itself. Return: whether to call it again
 * when the journal has events, or in 10 ms. If the disk does not take all records, the node logs
 * that and sets stop_failed. After 250 ms it closes the registry, and clears d->registry.
 */
bool replica_flush(struct replica *d);

/* Leaves the note for the next start. Return: whether to call it again in 1 ms, for the marks. */
bool replica_end(struct replica *d);

/*
 * Closes all rings, and frees everything. The journal must be closed, because it reads the rings.
 * If keep.fd is -1 by now, the keeper keeps their memory.
 */
void replica_close(struct replica *d);

/* Frees what the node has on the heap, without a call through the table. The logs must
 * still be there, and are the owner's to free. */
void replica_forget(struct replica *d);

#endif
