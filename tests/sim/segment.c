/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Segments on the heap. The program is linked with --wrap for the three functions below, because
 * real segments would take a third of a history's time. A descriptor is a place in a table.
 */
#include "tests/sim/private.h"

#define SEGMENTS_MAX 1024
#define PAGE_BYTES 4096u

static struct {
	struct petal_segment segment;
	unsigned users;
} table[SEGMENTS_MAX];

void sim_segment_hold(int fd)
{
	table[fd].users++;
}

void sim_segment_drop(int fd)
{
	if (--table[fd].users == 0)
		free(table[fd].segment.base);
}

/* NOLINTBEGIN(*-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
int __wrap_petal_segment_open(const struct petal_segment_options *options,
			      struct petal_segment *ret_segment);
int __wrap_petal_segment_attach_first(int fd, bool writable, uint64_t bytes,
				      struct petal_segment *ret_segment);
void __wrap_petal_segment_close(struct petal_segment *segment);

int __wrap_petal_segment_open(const struct petal_segment_options *options,
			      struct petal_segment *ret_segment)
{
	uint64_t bytes =
		PAGE_BYTES + options->body_bytes + options->extent_bytes;
	void *base;
	int fd = 0;

	while (fd < SEGMENTS_MAX && table[fd].users != 0)
		fd++;
	if (fd == SEGMENTS_MAX || posix_memalign(&base, PAGE_BYTES, bytes) != 0)
		return -ENOMEM;
	table[fd].segment = (struct petal_segment){
		.base = memset(base, 0, bytes),
		.total_bytes = bytes,
		.fd = fd,
		.writable = true,
		.header_bytes = PAGE_BYTES,
		.fixed_bytes = bytes - options->extent_bytes,
		.extent_bytes = options->extent_bytes,
	};
	return __wrap_petal_segment_attach_first(fd, true, 0, ret_segment);
}

int __wrap_petal_segment_attach_first(int fd, bool writable, uint64_t bytes,
				      struct petal_segment *ret_segment)
{
	(void)writable;
	(void)bytes;
	sim_segment_hold(fd);
	*ret_segment = table[fd].segment;
	return 0;
}

void __wrap_petal_segment_close(struct petal_segment *segment)
{
	if (segment->base != NULL)
		sim_segment_drop(segment->fd);
	*segment = (struct petal_segment){ .fd = -1 };
}
/* NOLINTEND(*-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
