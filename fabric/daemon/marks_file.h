/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_MARKS_FILE_H
#define PETAL_FABRIC_DAEMON_MARKS_FILE_H

#include "fabric/replica/marks.h"

/**
 * daemon_marks_read() - read the file of a directory
 * @ret_marks: without any marks if there is no file, and after a failure
 *
 * Return: 0; -PETAL_ECORRUPT; -PETAL_EVERSION; or the kernel's error.
 */
int daemon_marks_read(const char *dir, struct daemon_marks *ret_marks);

#endif
