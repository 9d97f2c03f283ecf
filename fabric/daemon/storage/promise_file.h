/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_STORAGE_PROMISE_FILE_H
#define PETAL_FABRIC_DAEMON_STORAGE_PROMISE_FILE_H

#include "fabric/replica/storage/promise.h"

/**
 * petal_promise_open() - read the promises, or make a file without any
 * @dir: an existing directory that is ours alone, by the journal's lock
 *
 * Return: 0; -PETAL_ECORRUPT: the file exists, and neither block is whole;
 * -PETAL_EVERSION; or the kernel's error.
 */
int petal_promise_open(const char *dir, struct petal_promise *ret_promise);

void petal_promise_close(struct petal_promise *promise);

#endif
