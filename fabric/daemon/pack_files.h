/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_PACK_FILES_H
#define PETAL_FABRIC_DAEMON_PACK_FILES_H

#include "fabric/daemon/state.h"

/**
 * DOC: pack_files - the jobs of fabric/replica/pack_job.h, on the real disk
 *
 *    DIR/packs/RING/ROW-NUMBER      RING is the ring's id
 *    DIR/packs/new                  the pack that is being written
 *
 * One thread writes, one reads, and one surveys. So a hung disk never stops the loop, and a load
 * waits for no flush. A thread begins with its first job. The loop itself waits for the disk once,
 * before the directory's first pack, to give the journal a version that older releases refuse.
 *
 * Packs leave 1/32 of the file system free, between 8 MiB and 4 GiB, because the registry and new
 * rings need room, too. A pack that may use this reserve leaves half of it.
 */

#define DAEMON_PACKS_DIR "packs"

/* Return: 0, or an error. DAEMON_TAG_PACKS then tells of finished jobs. */
int daemon_pack_files_open(struct daemon *d);

void daemon_pack_files_begin(struct replica *node, struct daemon_pack_job *job);
struct daemon_pack_job *daemon_pack_files_poll(struct replica *node);
void daemon_pack_files_rang(struct daemon *d);

/* The bytes that packs may still take in a directory's file system. */
uint64_t daemon_pack_files_room(const char *dir, bool may_use_reserve);

/* Waits for the jobs that are running. The others are left undone. */
void daemon_pack_files_close(struct daemon *d);

#endif
