/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_STORAGE_KEEPER_H
#define PETAL_FABRIC_DAEMON_STORAGE_KEEPER_H

#include <stdbool.h>
#include <stdint.h>

#include "fabric/replica/storage/kept.h"

/**
 * DOC: keep - memory that outlives its process
 *
 *    petald ---- packets, with descriptors ---> keeper, one for each directory
 *    ends, or is killed                         waits for linger_ns
 *    next petald <---- all that it holds ------ and keeps it
 *
 * The keeper is a process that holds the descriptors of a node's memory, and
 * does nothing else. So the memory can be sealed, which a file with a name
 * cannot: another process could truncate it while petald uses it. And if no
 * petald comes in time, the memory is certainly freed.
 *
 * The keeper guarantees that it holds everything that the node has acknowledged
 * from its memory. With a part of it, a member would vote that lacks
 * acknowledged records (I10). So anything unexpected ends the keeper, and
 * nothing is kept. Examples are an unknown packet, one without room, another
 * layout, another node, or a packet that the keeper does not take in time.
 *
 * Trust: only the node's user can open the socket. Even so, no byte of a packet
 * or of the memory is trusted.
 *
 * Threads: one.
 */

#define PETAL_KEEP_SOCKET "keeper.sock"
#define PETAL_KEEP_LINGER_NS_MAX UINT64_C(86400000000000)

struct petal_keep_owner {
	uint8_t cluster[16];
	uint32_t node;
	uint32_t reserved;
};

/**
 * petal_keep_open() - connect to a directory's keeper, or make one
 * @dir: where its socket is; the directory belongs to this node alone
 * @linger_ns: how long it waits for the next petald, up to
 *	PETAL_KEEP_LINGER_NS_MAX
 * @ret_keep: also lists what the keeper holds of @owner
 *
 * If there is no keeper, this call forks one. Call it while the process has
 * neither secrets nor much memory, because the keeper would have a copy.
 *
 * Return: 0; -EBUSY: another process uses the keeper; -ENAMETOOLONG: @dir is
 * too long; or the kernel's error. Without a keeper the other calls do nothing.
 */
int petal_keep_open(const char *dir, const struct petal_keep_owner *owner,
		    uint64_t linger_ns, struct petal_keep *ret_keep);

/**
 * petal_keep_end() - end a directory's keeper, if there is one
 *
 * The memory that it holds is freed, unless other processes have it, too.
 */
void petal_keep_end(const char *dir);

/**
 * petal_keep_begin() - let the keeper forget everything, and begin anew
 * @name: incarnation of the memory that it will hold
 */
void petal_keep_begin(struct petal_keep *keep, const char *name);

/**
 * petal_keep_put() - give the keeper another piece of memory
 * @item: the call fills in its id
 */
void petal_keep_put(struct petal_keep *keep, struct petal_keep_item *item,
		    int fd);

/**
 * petal_keep_mark() - change the flags of an item
 */
void petal_keep_mark(struct petal_keep *keep, uint64_t id, uint32_t flags);

/**
 * petal_keep_drop() - let the keeper forget an item
 */
void petal_keep_drop(struct petal_keep *keep, uint64_t id);

/**
 * petal_keep_is_there() - whether the memory would outlive this process
 */
bool petal_keep_is_there(const struct petal_keep *keep);

/**
 * petal_keep_close() - leave the keeper alone with what it holds
 *
 * A keeper without a name for its memory holds nothing, and ends.
 */
void petal_keep_close(struct petal_keep *keep);

#endif
