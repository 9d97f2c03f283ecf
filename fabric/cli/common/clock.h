/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_COMMON_CLOCK_H
#define PETAL_FABRIC_CLI_COMMON_CLOCK_H

#include <stdbool.h>
#include <stdint.h>

/*
 * Points have the cluster's time (fabric/replica/core/clocks.h), so the clock of the host that
 * writes them does not matter. That clock counts only until a node has told the time.
 */

#define BACKUP_TIME_BYTES 32u

/* From now on, this process continues @cluster_ms by the monotonic clock. */
void backup_clock_set(uint64_t cluster_ms);
bool backup_clock_is_set(void);

uint64_t backup_now_ms(void);
uint64_t backup_host_ms(void);

/* Such as 2027-01-31T12:00:00.250Z. */
const char *backup_time_text(uint64_t ms, char ret_text[BACKUP_TIME_BYTES]);

/*
 * Also accepts a blank for the T, no fraction or no seconds, and +09:00, +0900 or +09 for the Z.
 * Without either, the time is local.
 */
bool backup_time_parse(const char *text, uint64_t *ret_ms);

#endif
