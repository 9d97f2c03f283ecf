/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_HOST_WATCH_H
#define PETAL_FABRIC_DAEMON_HOST_WATCH_H

#include "fabric/daemon/state.h"

/* The kind of a descriptor. Epoll returns it in the low bits, and an index above. */
enum daemon_tag {
	DAEMON_TAG_WIRE,
	DAEMON_TAG_JOURNAL,
	DAEMON_TAG_REGISTRY,
	DAEMON_TAG_SIGNAL,
	DAEMON_TAG_LISTEN,
	DAEMON_TAG_CLIENT,
	DAEMON_TAG_DEATH,
	DAEMON_TAG_BELL,
	DAEMON_TAG_CHILD,
	DAEMON_TAG_PACKS,
};

int daemon_watch(struct daemon *d, int fd, enum daemon_tag tag, unsigned index);
void daemon_unwatch(struct daemon *d, int fd);

/* Reads an eventfd empty. */
void daemon_drain_fd(int fd);

#endif
