/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The frames of a link over tcp (frames.h). A caller appends an offer with the key of its inbox to
 * its token, and the other side appends its own to the answer. A link has frames only if both
 * sides offer them.
 *
 * A frame is a write without a completion. Any call of libfabric that makes progress may move one
 * into an inbox, so the wire looks there before it reports an event, and before a sleep.
 */
#include "fabric/wire/ofi.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define OFFER_MAGIC UINT64_C(0x3173656d61726650)

struct offer {
	uint64_t magic;
	uint64_t key;
	uint64_t base;
};

static_assert(sizeof(struct offer) == WIRE_OFFER_BYTES, "no holes");

struct wire_gather {
	struct fid_mr *inbox_mr;
	struct offer theirs;
	struct wire_frames frames;
};

void petal_wire_gather(struct petal_wire *wire)
{
	wire->gathers = wire_has_sockets(wire);
}

/* Regions by their keys, which are random. */

static struct petal_wire_region **chain_of(struct petal_wire *wire,
					   uint64_t key)
{
	return &wire->keyed[key % WIRE_KEY_CHAINS];
}

void wire_gather_share(struct petal_wire_region *region, uint64_t key)
{
	struct petal_wire_region **chain = chain_of(region->wire, key);

	region->key = key;
	region->is_keyed = true;
	pthread_mutex_lock(&region->wire->lock);
	region->next_keyed = *chain;
	*chain = region;
	pthread_mutex_unlock(&region->wire->lock);
}

void wire_gather_revoke(const struct petal_wire_region *region)
{
	struct petal_wire_region **at;

	if (!region->is_keyed)
		return;
	at = chain_of(region->wire, region->key);
	pthread_mutex_lock(&region->wire->lock);
	while (*at != NULL && *at != region)
		at = &(*at)->next_keyed;
	if (*at != NULL)
		*at = region->next_keyed;
	pthread_mutex_unlock(&region->wire->lock);
}

/* The port. */

void *wire_gather_find(void *self, uint64_t key, uint64_t offset,
		       uint32_t length)
{
	const struct wire_link *link = self;
	struct petal_wire_region *region = *chain_of(link->wire, key);

	while (region != NULL && region->key != key)
		region = region->next_keyed;
	if (region == NULL || offset > region->bytes ||
	    length > region->bytes - offset)
		return NULL;
	return region->base + offset;
}

int wire_gather_post(struct wire_link *link, const void *frame, uint32_t bytes,
		     uint64_t key, uint64_t address)
{
	struct iovec source = { (void *)(uintptr_t)frame, bytes };
	struct fi_rma_iov target = { .addr = address,
				     .len = bytes,
				     .key = key };
	void *desc = NULL;
	struct fi_msg_rma message = {
		.msg_iov = &source,
		.desc = &desc,
		.iov_count = 1,
		.rma_iov = &target,
		.rma_iov_count = 1,
	};

	return wire_link_posted(link, bytes,
				fi_writemsg(link->ep, &message, 0));
}

static int post(void *self, const void *frame, uint32_t bytes, uint32_t offset)
{
	struct wire_link *link = self;

	return wire_gather_post(link, frame, bytes, link->gather->theirs.key,
				link->gather->theirs.base + offset);
}

/* The handshake. */

size_t wire_gather_offer(struct wire_link *link, uint8_t *ret_offer)
{
	struct petal_wire *wire = link->wire;
	struct offer ours = { .magic = OFFER_MAGIC };
	struct wire_gather *gather;

	if (!wire->gathers || (gather = calloc(1, sizeof(*gather))) == NULL)
		return 0;
	if (wire_mr_open(wire, gather->frames.inbox, WIRE_FRAMES_BOX_BYTES,
			 FI_REMOTE_WRITE, &gather->inbox_mr) != 0) {
		free(gather);
		return 0;
	}
	gather->frames.port =
		(struct wire_frames_port){ link, post, wire_gather_find };
	link->gather = gather;
	ours.key = fi_mr_key(gather->inbox_mr);
	if (wire->info->domain_attr->mr_mode & FI_MR_VIRT_ADDR)
		ours.base = (uintptr_t)gather->frames.inbox;
	memcpy(ret_offer, &ours, sizeof(ours));
	return sizeof(ours);
}

bool wire_gather_agree(struct wire_link *link, const uint8_t *offer,
		       size_t size)
{
	if (link->gather == NULL)
		return false;
	if (size >= sizeof(struct offer))
		memcpy(&link->gather->theirs, offer, sizeof(struct offer));
	if (link->gather->theirs.magic != OFFER_MAGIC)
		wire_gather_close(link);
	return link->gather != NULL;
}

void wire_gather_close(struct wire_link *link)
{
	if (link->gather == NULL)
		return;
	fi_close(&link->gather->inbox_mr->fid);
	free(link->gather);
	link->gather = NULL;
}

/* Sending. */

static bool is_live(const struct wire_link *link)
{
	return link != NULL && link->gather != NULL && link->state == WIRE_UP;
}

int wire_gather_flush(struct wire_link *link)
{
	if (link != NULL && link->sealed != NULL)
		wire_tls_flush(link);
	return is_live(link) ? wire_frames_flush(&link->gather->frames) : 0;
}

int wire_gather_add(struct wire_link *link,
		    const struct wire_frames_write *write)
{
	int outcome;

	if (link->sealed != NULL)
		return wire_tls_add(link, write);
	if (link->gather == NULL)
		return WIRE_FRAMES_DIRECT;
	outcome = wire_frames_add(&link->gather->frames, write);
	if (outcome == -EAGAIN)
		return wire_link_refuse(link,
					&link->wire->counters.busy_writes);
	/* The write is accepted. If this fails, a later flush or DOWN follows. */
	if (outcome == 0 && !link->wire->is_plugged)
		wire_gather_flush(link);
	return outcome;
}

void petal_wire_plug(struct petal_wire *wire, bool is_on)
{
	wire->is_plugged = is_on;
	if (is_on)
		return;
	for (unsigned i = 0; i < wire->link_count; i++)
		wire_gather_flush(wire->links[i]);
}

/* Receiving. */

int wire_gather_take(struct wire_link *link)
{
	struct wire_frames *frames;
	uint64_t freed_pos;

	if (link->gather == NULL)
		return 0;
	frames = &link->gather->frames;
	if (link->state != WIRE_UP || frames->status != 0)
		return frames->status;
	freed_pos = frames->freed_pos;
	if (wire_frames_take(frames) != 0)
		wire_link_end(link, frames->status);
	if (frames->freed_pos != freed_pos)
		wire_link_relieve(link);
	return frames->status;
}

unsigned wire_gather_step(struct wire_link *link,
			  struct petal_wire_event *events, unsigned max)
{
	unsigned count = 0;

	if (link->gather == NULL)
		return 0;
	wire_gather_take(link);
	while (count < max &&
	       wire_frames_event(&link->gather->frames,
				 link->state == WIRE_ENDING, &events[count]))
		events[count++].peer = link->peer;
	return count;
}

bool wire_gather_rests(struct petal_wire *wire)
{
	for (unsigned i = 0; i < wire->link_count; i++) {
		struct wire_link *link = wire->links[i];

		if (link != NULL && link->sealed != NULL &&
		    !wire_tls_rests(link))
			return false;
		if (!is_live(link))
			continue;
		if (wire_gather_take(link) != 0 ||
		    wire_frames_has_event(&link->gather->frames))
			return false;
		/* A post needs another fi_trywait(). After a refusal, the descriptor shows room. */
		if (wire_frames_is_due(&link->gather->frames) &&
		    wire_gather_flush(link) != -EAGAIN)
			return false;
	}
	return !wire->relief;
}
