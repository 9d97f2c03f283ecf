/* SPDX-License-Identifier: Apache-2.0 */
/* Connects to the keeper, which holds the journal's trail beside the memory of the rings. */
#include "fabric/daemon/storage/trail.h"

#include <string.h>
#include <unistd.h>

int daemon_trail_connect(struct daemon *d, const uint8_t cluster[16])
{
	struct petal_keep_owner owner = { .node = d->node.config.self };

	memcpy(owner.cluster, cluster, sizeof(owner.cluster));
	if (d->node.config.keep_memory_ns > 0)
		return petal_keep_open(d->node.config.dir, &owner,
				       d->node.config.keep_memory_ns,
				       &d->node.keep);
	d->node.keep.fd = d->node.keep.pidfd = -1;
	petal_keep_end(d->node.config.dir);
	return 0;
}

static void take_trail(struct daemon *d, unsigned at)
{
	struct petal_keep *keep = &d->node.keep;
	uint64_t id = keep->items[at].id;
	int err = petal_segment_attach(keep->fds[at], true, &d->trail);

	close(keep->fds[at]);
	keep->count--;
	keep->items[at] = keep->items[keep->count];
	keep->fds[at] = keep->fds[keep->count];
	if (err == 0 && petal_segment_body_bytes(&d->trail) >=
				sizeof(struct petal_journal_trail)) {
		d->trail_id = id;
		return;
	}
	petal_segment_close(&d->trail);
	petal_keep_drop(keep, id);
}

struct petal_journal_trail *daemon_trail_open(struct daemon *d)
{
	const struct petal_segment_options options = {
		.name = "petalith-trail",
		.body_bytes = sizeof(struct petal_journal_trail),
	};

	if (d->node.keep.fd < 0)
		return NULL;
	for (unsigned i = 0; i < d->node.keep.count && d->trail_id == 0; i++) {
		if (d->node.keep.items[i].flags == PETAL_KEEP_TRAIL)
			take_trail(d, i);
	}
	/* Without a trail the journal takes longer to open. */
	if (d->trail_id == 0 && petal_segment_open(&options, &d->trail) < 0)
		return NULL;
	return petal_segment_body(&d->trail);
}

void daemon_trail_put(struct daemon *d)
{
	struct petal_keep_item item = { .flags = PETAL_KEEP_TRAIL };

	if (d->trail.base == NULL || (d->trail_id != 0 && d->node.resumed))
		return;
	petal_keep_put(&d->node.keep, &item, d->trail.fd);
	d->trail_id = item.id;
}
