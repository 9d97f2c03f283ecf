/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROGRAM_ACCESS_H
#define PETAL_FABRIC_PROGRAM_ACCESS_H

#include <stdbool.h>

/**
 * DOC: access - whether this user may speak to petald
 *
 * A petald serves the processes of its own user, those of root, and those of the group that its
 * configuration names. Its directory is closed to everybody else. So an attempt of others looks
 * as if no petald ran there.
 */

#define CLI_ACCESS_BYTES 512u

/**
 * cli_access_refused() - look at the directory of a petald, or of a pipeline's own ones
 * @ret_reason: written if so: a sentence that names both users
 *
 * Return: whether this user may not use it. A directory that does not exist refuses nobody.
 */
bool cli_access_refused(const char *dir, char ret_reason[CLI_ACCESS_BYTES]);

#endif
