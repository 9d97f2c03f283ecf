/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Makes a process see pages of 64 KiB on a kernel with smaller ones.
 *
 *   LD_PRELOAD=libpages.so COMMAND
 *
 * Mappings begin at multiples of that size and cover whole pages, and an address or an offset in
 * between gets EINVAL. QEMU's option -p only reports another size. This library does not see system
 * calls that bypass glibc, and the kernel still counts memory in its own pages.
 */
#undef _FILE_OFFSET_BITS

#include <dlfcn.h>
#include <errno.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

#define PAGE_BYTES 65536ul

static uintptr_t whole(uintptr_t bytes)
{
	return (bytes + PAGE_BYTES - 1) & ~(PAGE_BYTES - 1);
}

static bool is_refused(const void *address, off_t offset)
{
	if (((uintptr_t)address | (uintptr_t)offset) % PAGE_BYTES == 0)
		return false;
	errno = EINVAL;
	return true;
}

/* Reserves aligned addresses for whole pages. */
static void *reserve(size_t bytes)
{
	long at = syscall(SYS_mmap, NULL, bytes + PAGE_BYTES, PROT_NONE,
			  MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0l);
	size_t head = whole((uintptr_t)at) - (uintptr_t)at;

	if (at == -1)
		return MAP_FAILED;
	if (head)
		syscall(SYS_munmap, at, head);
	syscall(SYS_munmap, at + head + bytes, PAGE_BYTES - head);
	return (void *)(at + head);
}

void *mmap(void *address, size_t bytes, int protection, int flags, int fd,
	   off_t offset)
{
	bool is_fixed = flags & (MAP_FIXED | MAP_FIXED_NOREPLACE);
	void *at;

	if (is_refused(is_fixed ? address : NULL, offset))
		return MAP_FAILED;
	bytes = whole(bytes);
	at = (void *)syscall(SYS_mmap, address, bytes, protection, flags, fd,
			     offset);
	if (at == MAP_FAILED || (uintptr_t)at % PAGE_BYTES == 0)
		return at;
	syscall(SYS_munmap, at, bytes);
	at = reserve(bytes);
	if (at == MAP_FAILED)
		return at;
	return (void *)syscall(SYS_mmap, at, bytes, protection,
			       flags | MAP_FIXED, fd, offset);
}

void *mmap64(void *address, size_t bytes, int protection, int flags, int fd,
	     off64_t offset)
{
	return mmap(address, bytes, protection, flags, fd, offset);
}

void *mremap(void *address, size_t bytes, size_t new_bytes, int flags, ...)
{
	void *to = NULL;
	va_list rest;

	va_start(rest, flags);
	if (flags & MREMAP_FIXED)
		to = va_arg(rest, void *);
	va_end(rest);
	if (is_refused(address, 0) || is_refused(to, 0))
		return MAP_FAILED;
	if (flags == MREMAP_MAYMOVE) {
		to = reserve(whole(new_bytes));
		flags |= MREMAP_FIXED;
	}
	if (to == MAP_FAILED)
		return to;
	return (void *)syscall(SYS_mremap, address, whole(bytes),
			       whole(new_bytes), flags, to);
}

static int on_pages(long call, void *address, size_t bytes, int argument)
{
	return is_refused(address, 0)
		       ? -1
		       : (int)syscall(call, address, whole(bytes), argument);
}

int munmap(void *address, size_t bytes)
{
	return on_pages(SYS_munmap, address, bytes, 0);
}

int mprotect(void *address, size_t bytes, int protection)
{
	return on_pages(SYS_mprotect, address, bytes, protection);
}

int madvise(void *address, size_t bytes, int advice)
{
	return on_pages(SYS_madvise, address, bytes, advice);
}

int msync(void *address, size_t bytes, int flags)
{
	return on_pages(SYS_msync, address, bytes, flags);
}

int getpagesize(void)
{
	return PAGE_BYTES;
}

long sysconf(int name)
{
	long (*real)(int);

	if (name == _SC_PAGESIZE)
		return PAGE_BYTES;
	*(void **)&real = dlsym(RTLD_NEXT, "sysconf");
	return real(name);
}
