/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_EXPLORE_CHANNEL_KERNEL_H
#define PETAL_EXPLORE_CHANNEL_KERNEL_H

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "tests/proofs/explore/explore.h"

/**
 * DOC: channel_kernel - the kernel under a channel, for the explorer
 *
 * The compiler includes this header before each source of rings/channel. channel_kernel.c replaces
 * the functions that only call the kernel: those for files, folders, mappings and processes.
 *
 *    a lock       orders the programs that set or test it, and ends with its program
 *    an area      must be allocated before another program maps it; otherwise that is a race
 *    a pipe       orders its writer and its reader
 *    a nap        lasts until all earlier stores are visible, as bell.c assumes
 *    a sleep      never ends by itself, and no patrol is due, so a lost wake-up is a failure
 */

#define KERNEL_PID 7
#define KERNEL_RESULTS 16u
#define KERNEL_SHARED_BYTES (1280u << 10)
#define KERNEL_STATE_BYTES (224u << 10)

extern struct kernel_shared kernel_shared;
extern struct kernel_state kernel_state;

void kernel_reset(void);
/* Until the next reset, a nap never ends by itself either. */
void kernel_forbid_naps(void);
/* Until the next reset, the CPU's counter stands still, so that sends take their short path. */
void kernel_hold_ticks(void);
bool kernel_is_shared(uintptr_t address);
/* A plain word of shared memory that stands for any other data of a program. */
uint64_t *kernel_scratch(void);
/* A word that outlives its program, for the result of the work on a message. */
struct petal_u64 *kernel_result(uint64_t number);
/* The address at which the explorer sees a word. Threads share "is_interrupted", too. */
void *kernel_word(const void *word);

/* Zeroed memory. Each run begins with the heap that the setup has left. */
void *kernel_allocate(size_t bytes);
void *kernel_copy(void *to, const void *from, size_t bytes);
int kernel_open(const char *path);
int kernel_fstat(struct stat *status);
ssize_t kernel_read(int fd);
ssize_t kernel_write(int fd);
int kernel_clock(struct timespec *time);
uint64_t kernel_ticks(void);
void kernel_unreached(void);
long kernel_ignore(long result, ...);

#undef EXPLORE_WORD
#define EXPLORE_WORD(word) kernel_word(word), (unsigned)sizeof((word)->bits)

#undef memcpy
#undef snprintf
#define memcpy kernel_copy
#define memmove kernel_copy
#define snprintf(to, ...)                               \
	kernel_ignore(kernel_is_shared((uintptr_t)(to)) \
			      ? 0                       \
			      : snprintf(to, __VA_ARGS__))
#define malloc kernel_allocate
#define calloc(count, bytes) kernel_allocate((size_t)(count) * (bytes))
#define aligned_alloc(alignment, bytes) kernel_allocate(bytes)
#define strdup(text) strcpy(kernel_allocate(strlen(text) + 1), text)
#define free(memory) kernel_ignore(0, memory)
#define open(path, ...) ((void)(__VA_ARGS__), kernel_open(path))
#define fstat(fd, status) kernel_fstat(status)
#define read(fd, bytes, length) kernel_read(fd)
#define write(fd, bytes, length) kernel_write(fd)
#define close(fd) kernel_ignore(0, fd)
#define fcntl(...) kernel_ignore(0, __VA_ARGS__)
#define ioctl(...) kernel_ignore(0, __VA_ARGS__)
#define gethostname(...) kernel_ignore(0, __VA_ARGS__)
#define sysconf(name) 4096
#define getpid() KERNEL_PID
#define geteuid() 0
#define clock_gettime(clock, time) kernel_clock(time)
/* No spin may depend on real time. */
#define __builtin_ia32_rdtsc kernel_ticks

#endif
