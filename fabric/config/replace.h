/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CONFIG_REPLACE_H
#define PETAL_FABRIC_CONFIG_REPLACE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

/**
 * DOC: replace - write a whole file, and wait for the disk
 *
 * The bytes go to PATH.new, which is flushed and renamed. Then the folder is flushed. So a crash
 * leaves the old file or the new one, and perhaps PATH.new.
 */

struct petal_file_rights {
	mode_t mode;    /* whatever the umask is */
	bool has_owner; /* false: the file belongs to the caller */
	uid_t uid;
	gid_t gid;
};

/**
 * petal_file_replace() - replace a file, which keeps its mode and, for root, its owner
 *
 * A file that did not exist gets mode 0600.
 *
 * Return: 0, or the kernel's error.
 */
[[nodiscard]] int petal_file_replace(const char *path, const void *bytes,
				     size_t length);

/**
 * petal_file_replace_at() - the same, whatever rights the old file has
 * @dir_fd: where a relative @path begins, or AT_FDCWD
 * @rights: NULL: mode 0600
 */
[[nodiscard]] int petal_file_replace_at(int dir_fd, const char *path,
					const struct petal_file_rights *rights,
					const void *bytes, size_t length);

/** petal_file_birth() - a number of a file that neither cp nor tar can set; 0: unknown */
uint64_t petal_file_birth(int fd);

/** petal_file_replace_original() - as petal_file_replace(), and appends the new file's birth */
[[nodiscard]] int petal_file_replace_original(const char *path,
					      const void *bytes, size_t length);

/** petal_file_is_copy() - whether such a file exists, and ends with the birth of another one */
bool petal_file_is_copy(const char *path);

/** petal_file_fill() - write all bytes to a new file, and flush it; returns 0 or -errno */
[[nodiscard]] int petal_file_fill(int fd, const void *bytes, size_t length);

/** petal_file_flush_name() - flush the folder of a new file; returns 0 or -errno */
[[nodiscard]] int petal_file_flush_name(int dir_fd, const char *path);

#endif
