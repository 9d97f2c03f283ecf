/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Publishers wait for the kept seat of a far subscriber whose link has ended. That is in vain once
 * the subscriber's stub is gone. So each PING names its router's boot, and the first one of a link
 * frees the seats of that router's other boots, whether or not it subscribes again.
 *
 * The high half of a boot identifies a router. The low half changes when all its stubs have ended.
 */
#include "fabric/router/network.h"

#include <fcntl.h>
#include <sys/stat.h>

#include "rings/channel_look.h"
#include "shm/crc32c.h"

/* A channel that may have a kept seat without a mirror. */
struct router_orphan {
	struct router_orphan *next;
	uint64_t boot; /* of that seat; 0: not known */
	uint64_t until_ns;
	char file[];
};

uint64_t boot_of(const struct petal_router *router)
{
	uint32_t who = petal_crc32c(0, router->node, strlen(router->node));
	uint32_t when = router_host_mark(router);
	struct statx folder = { 0 };

	if (statx(router->folder_fd, "", AT_EMPTY_PATH, STATX_INO | STATX_BTIME,
		  &folder))
		return 0;
	/* Outside a network, the routers of one host may all have the host's name. */
	if (!router->network->seed_count)
		who = petal_crc32c(who, router->folder, strlen(router->folder));
	/* A restarted container has the same boot id, and its new tmpfs repeats inode numbers. */
	when = petal_crc32c(when, &folder.stx_ino, sizeof(folder.stx_ino));
	if (folder.stx_mask & STATX_BTIME)
		when = petal_crc32c(when, &folder.stx_btime,
				    sizeof(folder.stx_btime));
	return (uint64_t)who << 32 | when;
}

void boots_note(struct petal_router *router, const char *file, uint64_t boot)
{
	struct router_orphan *orphan = boot ? router->orphans : NULL;

	while (orphan &&
	       (orphan->boot != boot || strcmp(orphan->file, file) != 0))
		orphan = orphan->next;
	if (!orphan) {
		orphan = malloc(sizeof(*orphan) + strlen(file) + 1);
		if (!orphan)
			return;
		orphan->next = router->orphans;
		orphan->boot = boot;
		strcpy(orphan->file, file);
		router->orphans = orphan;
	}
	orphan->until_ns = router->now_ns + router->patience_ns;
}

static int inherit(void *router, const char *file)
{
	if (!strchr(file, '@') && router_is_exported(router, file))
		boots_note(router, file, 0);
	return 0;
}

/* Return: whether the channel still has kept seats without a mirror. */
static bool seats_free(const struct petal_router *router, const char *file,
		       uint64_t boot)
{
	const struct petal_channel_setup setup = { .size = sizeof(setup),
						   .folder = router->folder };
	struct petal_channel *watch;
	struct stat status;
	bool has_others;

	/* Only the file of a channel has the sticky bit. */
	if (fstatat(router->folder_fd, file, &status, AT_SYMLINK_NOFOLLOW) ||
	    !(status.st_mode & S_ISVTX) ||
	    petal_far_watch(file, PETAL_CHANNEL_SUBSCRIBE, &setup, &watch))
		return false;
	has_others = petal_far_end_boots(watch, boot);
	petal_channel_close(watch);
	return has_others;
}

void boots_hear(struct router_link *link, uint64_t boot)
{
	struct petal_router *router = link->router;

	if (link->boot || !boot || router->relay)
		return;
	link->boot = boot;
	/* Two live routers may look alike, so an earlier link gets the chance to answer. */
	for (struct router_link *other = router->links; other;
	     other = other->next) {
		if (!petal_far_is_reboot(other->boot, boot))
			continue;
		other->is_superseded = true;
		link_ping(other);
	}
	/* An earlier router of this folder may have kept seats in any channel. */
	if (!router->has_inherited)
		petal_channel_list(router->folder, inherit, router);
	router->has_inherited = true;
	for (struct router_orphan **at = &router->orphans, *orphan;
	     (orphan = *at) != NULL;) {
		bool stays = router->now_ns < orphan->until_ns;

		if (stays &&
		    (!orphan->boot || petal_far_is_reboot(orphan->boot, boot)))
			stays = seats_free(router, orphan->file, boot);
		if (stays) {
			at = &orphan->next;
			continue;
		}
		*at = orphan->next;
		free(orphan);
	}
}

void boots_free(struct petal_router *router)
{
	for (struct router_orphan *orphan = router->orphans, *next; orphan;
	     orphan = next) {
		next = orphan->next;
		free(orphan);
	}
}
