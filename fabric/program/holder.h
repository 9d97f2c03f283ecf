/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROGRAM_HOLDER_H
#define PETAL_FABRIC_PROGRAM_HOLDER_H

#include <sys/types.h>

/**
 * petal_file_holder() - the process that has locked a file by flock(2)
 *
 * Return: its pid; 0: there is none, or the kernel does not say.
 */
pid_t petal_file_holder(const char *path);

#endif
