/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/wire/adapters.h"

#include <fcntl.h>
#include <stdint.h>
#include <sys/syscall.h>
#include <unistd.h>

#define ADAPTERS " /dev/infiniband/"

/* The part of /proc/self/maps that has been read of a line: "FROM-TO ... PATH". */
struct maps_line {
	uintptr_t range[2];
	unsigned field;   /* 0, 1: that part of the range; 2: the rest */
	unsigned matched; /* characters of ADAPTERS */
};

PETAL_BARE static void read_map(struct maps_line *line, char c)
{
	bool is_adapter = line->matched == sizeof(ADAPTERS) - 1;

	if (c == '\n') {
		if (is_adapter)
			syscall(SYS_munmap, line->range[0],
				line->range[1] - line->range[0]);
		*line = (struct maps_line){};
	} else if (line->field < 2 && (c == '-' || c == ' ')) {
		line->field++;
	} else if (line->field < 2) {
		line->range[line->field] = line->range[line->field] << 4 |
					   (c <= '9' ? c - '0' : c - 'a' + 10);
	} else if (!is_adapter) {
		line->matched = c == ADAPTERS[line->matched] ? line->matched + 1
							     : c == ADAPTERS[0];
	}
}

PETAL_BARE bool petal_adapters_unmap(void)
{
	long fd, got = -1;
	struct maps_line line = {};
	char text[1024];

	if (syscall(SYS_faccessat, AT_FDCWD, ADAPTERS + 1, F_OK) < 0)
		return true;
	fd = syscall(SYS_openat, AT_FDCWD, "/proc/self/maps", O_RDONLY);
	while (fd >= 0 &&
	       (got = syscall(SYS_read, fd, text, sizeof(text))) > 0) {
		for (long i = 0; i < got; i++)
			read_map(&line, text[i]);
	}
	if (fd >= 0)
		syscall(SYS_close, fd);
	return got == 0;
}
