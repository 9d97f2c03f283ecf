/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_STORAGE_LOG_ENDS_H
#define PETAL_FABRIC_REPLICA_STORAGE_LOG_ENDS_H

#include <stdbool.h>
#include <stdint.h>

#include "rings/record.h"

/**
 * DOC: log_ends - where the logs ended of which the journal has no batch any more
 *
 * Releases without bases dropped the last batch of a ring whose records were all finished, and
 * wrote the end of its log to a file. The disk still has to vote with that end. Otherwise an older
 * log of another member would win, and finished messages would come again. This release only reads
 * the file.
 *
 * An entry is a whole run without records (fabric/protocol/replication/runs.h). It counts only if
 * the journal has no whole run of the ring. An older release ignores the file, and may write such a
 * run.
 *
 *    the file "rests", in the machine's byte order
 *    byte 0    8         12    16                    32
 *    +---------+---------+-----+---------------------+-------------------+
 *    | magic   | version | CRC | uuid of the journal | 40 for each entry |
 *    +---------+---------+-----+---------------------+-------------------+
 */

#define DAEMON_RESTS_FILE "rests"
#define DAEMON_RESTS_MAX 1024u
#define DAEMON_RESTS_STEP 64u /* the file has a multiple of so many entries */

struct replica;

struct daemon_rest {
	uint64_t key; /* PETAL_RUNS_KEY(); 0: free */
	uint64_t data_bytes;
	struct petal_record_cursor end;
};

struct daemon_rests {
	uint64_t magic;
	uint32_t version;
	uint32_t crc; /* of all bytes behind it */
	uint8_t disk[16];
	struct daemon_rest at[DAEMON_RESTS_MAX];
};

/*
 * Fills d->rests. The file of another journal has no entries.
 *
 * Return: 0; or an error, with a log line, if the file is there and cannot be read.
 */
int replica_log_ends_read(struct replica *d);

#endif
