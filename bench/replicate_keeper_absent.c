/* SPDX-License-Identifier: Apache-2.0 */
/* A build without liburing has no full star: its rows say so, and the others are measured. */
#include <errno.h>

#include "bench/replicate_keeper.h"

uint64_t keeper_slot_bytes(uint64_t bytes)
{
	return bytes;
}

void keeper_fill(uint8_t *slot, uint64_t bytes, uint64_t number)
{
	(void)slot, (void)bytes, (void)number;
}

int keeper_prepare(const char *path)
{
	(void)path;
	return -ENOSYS;
}

int keeper_open(struct keeper *keeper, const char *path, uint8_t *region)
{
	(void)keeper, (void)path, (void)region;
	return -ENOSYS;
}

int keeper_check(struct keeper *keeper, const struct keeper_leg *leg,
		 uint64_t count)
{
	(void)keeper, (void)leg, (void)count;
	return -ENOSYS;
}

int keeper_store(struct keeper *keeper)
{
	(void)keeper;
	return 0;
}

int keeper_fd(const struct keeper *keeper)
{
	(void)keeper;
	return -1;
}
