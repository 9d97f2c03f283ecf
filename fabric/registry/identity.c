/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/registry/identity.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "shm/error.h"

#define FIRST_LINE "petalith registry 1\n"
#define LATER_LINE "petalith registry 2\n" /* of a later generation */

int registry_identity_text(uint32_t generation,
			   const struct petal_registry_options *options,
			   char text[static IDENTITY_BYTES])
{
	bool is_first = generation == 1;
	int at = snprintf(text, IDENTITY_BYTES, "%scluster ",
			  is_first ? FIRST_LINE : LATER_LINE);

	for (unsigned i = 0; i < sizeof(options->cluster); i++)
		at += snprintf(text + at, IDENTITY_BYTES - (size_t)at, "%02x",
			       options->cluster[i]);
	at += snprintf(text + at, IDENTITY_BYTES - (size_t)at, "\nnode %u\n",
		       (unsigned)options->node);
	if (!is_first)
		return at + snprintf(text + at, IDENTITY_BYTES - (size_t)at,
				     "generation %" PRIu32 "\n", generation);
	for (unsigned i = 0; i < options->member_count; i++)
		at += snprintf(
			text + at, IDENTITY_BYTES - (size_t)at, "%s %u %s\n",
			options->members[i].stands_by ? "standby" : "voter",
			(unsigned)options->members[i].node,
			options->members[i].address);
	/* 64 members need 80 bytes each, so the text has 6 KiB at most. */
	assert(at < IDENTITY_BYTES);
	return at;
}

/* Returns the length of a line. The address of a member does not count. */
static size_t told_length(const char *line, size_t length)
{
	const char *blank = memrchr(line, ' ', length);
	bool is_member = strncmp(line, "voter ", 6) == 0 ||
			 strncmp(line, "standby ", 8) == 0;

	return is_member && blank != NULL ? (size_t)(blank - line) : length;
}

/* Whether two identities differ only in addresses. Both end with a 0. */
static bool has_moved(const char *a, const char *b)
{
	while (*a != '\0' && *b != '\0') {
		size_t a_line = strcspn(a, "\n"), b_line = strcspn(b, "\n");
		size_t told = told_length(a, a_line);

		if (told != told_length(b, b_line) || memcmp(a, b, told) != 0)
			return false;
		a += a_line + (a[a_line] == '\n');
		b += b_line + (b[b_line] == '\n');
	}
	return *a == *b;
}

int registry_identity_read(int dir_fd, const char *text, int length)
{
	static const char first_line[] = FIRST_LINE;
	char found[IDENTITY_BYTES + 1];
	ssize_t got;
	int fd = openat(dir_fd, "identity", O_RDONLY | O_CLOEXEC | O_NOFOLLOW);

	if (fd < 0)
		return -errno;
	got = read(fd, found, sizeof(found));
	close(fd);
	if (got < 0)
		return -PETAL_EDISK;
	if (got == length && memcmp(found, text, (size_t)length) == 0)
		return 0;
	found[got < IDENTITY_BYTES ? got : IDENTITY_BYTES] = '\0';
	if (got < IDENTITY_BYTES && has_moved(found, text))
		return IDENTITY_MOVED;
	if ((size_t)got < sizeof(first_line) - 1)
		return -PETAL_ECORRUPT;
	if (memcmp(found, text, sizeof(first_line) - 1) != 0)
		return memcmp(found, first_line, 18) == 0 ? -PETAL_EVERSION
							  : -PETAL_ECORRUPT;
	return -EINVAL;
}

int registry_identity_generation(int dir_fd, uint32_t *ret_generation)
{
	char text[IDENTITY_BYTES];
	uint32_t generation;
	ssize_t got;
	int fd = openat(dir_fd, "identity", O_RDONLY | O_CLOEXEC | O_NOFOLLOW);

	*ret_generation = 1;
	if (fd < 0)
		return errno == ENOENT ? 0 : -errno;
	got = read(fd, text, sizeof(text) - 1);
	close(fd);
	if (got < 0)
		return -PETAL_EDISK;
	text[got] = '\0';
	/* Anything else is refused when the whole text is compared. */
	if (strncmp(text, LATER_LINE, strlen(LATER_LINE)) == 0 &&
	    sscanf(text + strlen(LATER_LINE),
		   "cluster %*s node %*u generation %" SCNu32,
		   &generation) == 1 &&
	    generation > 1)
		*ret_generation = generation;
	return 0;
}
