/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CONFIG_SILENCE_H
#define PETAL_FABRIC_CONFIG_SILENCE_H

#include "fabric/config/config.h"
#include "shm/clock.h"

/* The defaults of struct petal_member_options. */
#define CONFIG_HEARTBEAT_NS PETAL_MS(20)
#define CONFIG_SUSPECT_BEATS 5u

/** config_silence_ns() - how long another node may be silent before its connection is closed */
static inline uint64_t config_silence_ns(const struct petal_config *c)
{
	return (c->heartbeat_ns == 0 ? CONFIG_HEARTBEAT_NS : c->heartbeat_ns) *
	       (c->suspect_beats == 0 ? CONFIG_SUSPECT_BEATS
				      : c->suspect_beats);
}

#endif
