/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_METHOD_QUOTA_H
#define PETAL_BENCH_METHOD_QUOTA_H

#include <sys/types.h>

/**
 * DOC: quota - give some processes together a fixed part of one CPU
 *
 * A quota is a control group of version 1 or 2, and needs root. Its processes run until they have
 * used their part of a period of 25 ms, and then stand still until the next period.
 *
 * A program that is killed leaves its empty groups behind, and the next one removes them.
 */

#define PETAL_QUOTA_PERCENT_MIN 4u /* the kernel's least quota is 1 ms */

struct petal_quota {
	char dir[96]; /* "": it is not open */
};

/** petal_quota_open() - make a group without processes; 0 or -errno */
int petal_quota_open(struct petal_quota *quota, unsigned percent);

/** petal_quota_add() - move a process with all its threads into the group; 0 or -errno */
int petal_quota_add(const struct petal_quota *quota, pid_t pid);

/** petal_quota_close() - set the group's processes free, and remove it */
void petal_quota_close(struct petal_quota *quota);

#endif
