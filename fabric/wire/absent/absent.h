/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_ABSENT_H
#define PETAL_FABRIC_ABSENT_H

/**
 * DOC: absent - libraries that stand in for those that petald cannot use
 *
 * Debian's libfabric is linked with libpsm_infinipath and libpsm2, of Intel's
 * adapters. Each measures its clock for 0.1 s before main(), whether there is
 * such an adapter or not. petald does not need them, because it uses these
 * adapters by the providers verbs, opx and tcp, which do without.
 *
 *    petald ------> libpsm2.so.2 of ours            loaded first
 *       `---------> libfabric.so.1 ---> libpsm2.so.2, which is there already
 *
 * They have every function of the real ones, for libfabric binds all when it is
 * loaded, and each says that it failed; so libfabric finds no such adapter. Where
 * ours are not found, the loader takes the real ones. Other programs have those
 * anyhow, `petal probe` among them.
 */

/* The callers' types are not ours to know: none gets as far as an argument. */
#define ABSENT(name)      \
	int name(void);   \
	int name(void)    \
	{                 \
		return 1; \
	}

/* How the failure is put into words. */
#define ABSENT_WORDS(name)                       \
	const char *name(void);                  \
	const char *name(void)                   \
	{                                        \
		return "petald does without it"; \
	}

#endif
