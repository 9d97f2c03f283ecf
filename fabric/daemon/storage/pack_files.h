/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_STORAGE_PACK_FILES_H
#define PETAL_FABRIC_DAEMON_STORAGE_PACK_FILES_H

#include "fabric/daemon/state.h"

/**
 * DOC: pack_files - the jobs of fabric/replica/storage/pack_job.h, on the real disk
 *
 *    DIR/packs/RING/ROW-NUMBER      RING is the ring's id
 *    DIR/packs/new.N                the pack that a thread is writing
 *
 * One thread writes, one reads, and one surveys. So a hung disk never stops the loop, and a load
 * waits for no flush. Two more write the packs that a member lacks, so that these hold up no new
 * pack. A thread begins with its first job. Before the directory's first pack, the journal gets a
 * version that older releases refuse.
 *
 * Packs leave 1/32 of the file system free, between 8 MiB and 4 GiB, because the registry and new
 * rings need room, too. A pack that may use this reserve only takes space that its ring has
 * freed. It leaves nothing, or consumers would stall on a disk that other programs have filled.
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
