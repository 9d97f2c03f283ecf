/* SPDX-License-Identifier: Apache-2.0 */
/* The namespaces of this process, and the PID under which it sees a program of a container. */
#include "rings/channel/private.h"

#include <dirent.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "shm/text.h"

#define KNOWN_MAX 1021u
#define MISSING (UINT64_C(1) << 63)

uint64_t channel_pid_space(void)
{
	struct stat status;

	return stat("/proc/self/ns/pid", &status) ? 0 : status.st_ino;
}

/* A time namespace moves the monotonic clock. */
uint64_t channel_clock_offset_ns(void)
{
	char text[128], *end;
	int64_t seconds;

	if (petal_text_read(AT_FDCWD, "/proc/self/timens_offsets", text,
			    sizeof(text)) ||
	    strncmp(text, "monotonic", 9) != 0)
		return 0;
	seconds = strtoll(text + 9, &end, 10);
	return PETAL_S(seconds) + strtoull(end, NULL, 10);
}

/* The line "NSpid" of a process ends with its PID in its own namespace. */
static bool process_is(uint32_t outer, uint64_t space, uint32_t inner,
		       uint32_t *ret_uid)
{
	char path[48], text[4096];
	const char *line, *uid;
	struct stat status;

	snprintf(path, sizeof(path), "/proc/%" PRIu32 "/ns/pid", outer);
	if (stat(path, &status) || status.st_ino != space)
		return false;
	snprintf(path, sizeof(path), "/proc/%" PRIu32 "/status", outer);
	if (petal_text_read(AT_FDCWD, path, text, sizeof(text)))
		return false;
	uid = strstr(text, "\nUid:\t");
	line = strstr(text, "\nNSpid:\t");
	if (!uid || !line)
		return false;
	line = memrchr(line, '\t', 1 + strcspn(line + 1, "\n"));
	if (strtoul(line, NULL, 10) != inner)
		return false;
	*ret_uid = (uint32_t)strtoul(uid + strlen("\nUid:"), NULL, 10);
	return true;
}

static uint32_t process_search(uint64_t space, uint32_t inner,
			       uint32_t *ret_uid)
{
	DIR *processes = opendir("/proc");
	const struct dirent *process;
	uint32_t outer = 0;

	while (processes && !outer && (process = readdir(processes)) != NULL) {
		outer = (uint32_t)strtoul(process->d_name, NULL, 10);
		if (outer && !process_is(outer, space, inner, ret_uid))
			outer = 0;
	}
	if (processes)
		closedir(processes);
	return outer;
}

/* A monitor meets one program in many channels. So a search is not repeated within a second. */
uint32_t channel_pid_find(uint64_t space, uint32_t inner, uint32_t *ret_uid)
{
	static struct petal_u64 known[KNOWN_MAX];
	uint64_t key = space * UINT64_C(4194319) + inner;
	uint64_t missing = MISSING | key << 16 |
			   channel_coarse_ns() / PETAL_S(1) % 65536;
	struct petal_u64 *entry = &known[key % KNOWN_MAX];
	uint64_t word = petal_load(entry, PETAL_RELAXED);
	uint32_t outer;

	if (word == missing)
		return 0;
	if (word && !(word & MISSING) &&
	    process_is((uint32_t)word, space, inner, ret_uid))
		return (uint32_t)word;
	outer = process_search(space, inner, ret_uid);
	petal_store(entry, outer ? outer : missing, PETAL_RELAXED);
	return outer;
}
