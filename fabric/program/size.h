/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROGRAM_SIZE_H
#define PETAL_FABRIC_PROGRAM_SIZE_H

#include <inttypes.h>
#include <stdio.h>

/**
 * DOC: size - a number of bytes, for a table
 */

#define CLI_SIZE_BYTES 32u

/** cli_size_text() - "12 B", "50 KiB" or "30 MiB" */
static inline const char *cli_size_text(int64_t bytes,
					char ret_text[CLI_SIZE_BYTES])
{
	static const char *const units[] = { "B", "KiB", "MiB", "GiB" };
	unsigned unit = 0;

	for (; bytes >= 10240 && unit < 3; unit++)
		bytes >>= 10;
	snprintf(ret_text, CLI_SIZE_BYTES, "%" PRId64 " %s", bytes,
		 units[unit]);
	return ret_text;
}

#endif
