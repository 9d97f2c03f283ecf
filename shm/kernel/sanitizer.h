/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_SHM_KERNEL_SANITIZER_H
#define PETAL_SHM_KERNEL_SANITIZER_H

#include <stddef.h>

/**
 * DOC: sanitizer - shows the library's edges to the ThreadSanitizer of a program
 *
 * ThreadSanitizer sees the locks of an installed library, and its calls of memcpy(), but not its
 * atomic operations. So where an edge of shm/atomic.h hands a program's data to another thread,
 * call sanitizer_release() before the store, and sanitizer_acquire() after the load.
 *
 * A library that is itself built with ThreadSanitizer makes no such calls. They would hide a wrong
 * memory order.
 *
 * Price: a comparison and a branch that is not taken. The attribute "cold" would make gcc move the
 * code around a call out of line, too.
 */

#ifdef __SANITIZE_THREAD__
#define sanitizer_is_on() 0
#define sanitizer_acquire(word) ((void)(word))
#define sanitizer_release(word) ((void)(word))
void AnnotateIgnoreReadsBegin(const char *file, int line);
void AnnotateIgnoreReadsEnd(const char *file, int line);
/* These two surround a load whose result may be wrong, so that its race is not reported. */
#define sanitizer_ignore() AnnotateIgnoreReadsBegin(__FILE__, __LINE__)
#define sanitizer_watch() AnnotateIgnoreReadsEnd(__FILE__, __LINE__)
#else
#define sanitizer_ignore() ((void)0)
#define sanitizer_watch() ((void)0)
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
__attribute__((weak, visibility("default"))) void __tsan_acquire(void *address);
__attribute__((weak, visibility("default"))) void __tsan_release(void *address);
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static inline int sanitizer_is_on(void)
{
	return __tsan_acquire != NULL;
}

static inline void sanitizer_acquire(const void *word)
{
	if (__builtin_expect(__tsan_acquire != NULL, 0))
		__tsan_acquire((void *)word);
}

static inline void sanitizer_release(const void *word)
{
	if (__builtin_expect(__tsan_release != NULL, 0))
		__tsan_release((void *)word);
}
#endif

#endif
