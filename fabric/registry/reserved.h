/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REGISTRY_RESERVED_H
#define PETAL_FABRIC_REGISTRY_RESERVED_H

#include "fabric/auth/keyring.h"
#include "fabric/config/reserve.h"
#include "fabric/registry/registry.h"
#include "fabric/registry/recovery.h"

/*
 * Like petal_registry_open_keyring(), but takes the space for new files from @reserve if the disk
 * is full. @reserve may be NULL, and must stay until the process ends.
 *
 * A member applies its log only when it has a leader. So @history, if not NULL, says how far it had
 * come before. It then fetches no base of another history, and stops with -ESTALE at such a log.
 * @ret_logged, if not NULL, gets the history at the end of the log, which may be uncommitted. If a
 * full disk delays the load, petal_registry_poll() fills it in later, so it must stay valid.
 */
int petal_registry_open_reserved(const struct petal_registry_options *options,
				 const struct petal_keyring *keyring,
				 struct petal_reserve *reserve,
				 const struct registry_history *history,
				 struct registry_history *ret_logged,
				 struct petal_registry **ret_registry);

#endif
