/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CONFIG_REPLACE_H
#define PETAL_FABRIC_CONFIG_REPLACE_H

#include <stddef.h>

/**
 * petal_file_replace() - write a whole file, and wait for the disk
 *
 * A crash leaves the old file or the new one, and perhaps PATH.new. The file keeps its owner and
 * its mode. A file that did not exist gets mode 0600.
 *
 * Return: 0, or the kernel's error.
 */
int petal_file_replace(const char *path, const void *bytes, size_t length);

#endif
