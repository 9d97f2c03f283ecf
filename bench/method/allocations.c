/* SPDX-License-Identifier: Apache-2.0 */
/* These functions replace those of glibc in the whole process, and pass each call on. */
#include "bench/method/allocations.h"

#include <errno.h>
#include <stdlib.h>

void *glibc_malloc(size_t size) __asm__("__libc_malloc");
void *glibc_calloc(size_t count, size_t size) __asm__("__libc_calloc");
void *glibc_realloc(void *old, size_t size) __asm__("__libc_realloc");
void *glibc_memalign(size_t alignment, size_t size) __asm__("__libc_memalign");
void glibc_free(void *old) __asm__("__libc_free");

#define EXPORTED __attribute__((visibility("default")))

static _Thread_local uint64_t allocations;

uint64_t petal_allocations(void)
{
	return allocations;
}

EXPORTED void *malloc(size_t size)
{
	allocations++;
	return glibc_malloc(size);
}

EXPORTED void *calloc(size_t nmemb, size_t size)
{
	allocations++;
	return glibc_calloc(nmemb, size);
}

EXPORTED void *realloc(void *ptr, size_t size)
{
	allocations++;
	return glibc_realloc(ptr, size);
}

EXPORTED void *aligned_alloc(size_t alignment, size_t size)
{
	allocations++;
	return glibc_memalign(alignment, size);
}

EXPORTED int posix_memalign(void **memptr, size_t alignment, size_t size)
{
	void *memory = aligned_alloc(alignment, size);

	if (!memory)
		return errno;
	*memptr = memory;
	return 0;
}

EXPORTED void free(void *ptr)
{
	glibc_free(ptr);
}
