/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An encrypted link (sealed.h). The caller asks for it beside its token, and never falls back to
 * plaintext. The link comes up like any other, but its own messages carry only the stream of the
 * handshake and the records. This file hides these events, and reports UP after the handshake.
 */
#include "fabric/wire/ofi.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "fabric/wire/service.h"
#include "shm/error.h"

static int post(void *self, const void *record, uint32_t bytes, uint32_t offset)
{
	struct wire_link *link = self;

	return wire_gather_post(link, record, bytes, link->sealed->theirs.key,
				link->sealed->theirs.base + offset);
}

int wire_tls_open(struct wire_link *link, const uint8_t *token)
{
	const struct wire_frames_port port = { link, post, wire_gather_find };
	struct petal_wire *wire = link->wire;
	uint8_t key[TLS_PSK_KEY_BYTES];

	keyring_psk(&wire->keyring, wire->cluster,
		    link->ours ? wire_link_called(link) : wire->node, token,
		    key);
	link->sealed = wire_sealed_open(&port, link->ours, key);
	explicit_bzero(key, sizeof(key));
	return link->sealed == NULL ? -ENOMEM : 0;
}

int wire_tls_judge(struct petal_wire *wire, uint32_t peer, bool is_asked)
{
	wire->is_refused[peer] = !is_asked &&
				 wire->keyring.encrypt == PETAL_ENCRYPT_YES;
	wire->refused_plaintext += wire->is_refused[peer];
	return wire->is_refused[peer] ? -EPERM : 0;
}

/* The bytes of a write land in order only over a socket. Without an inbox, the stream serves. */
static int offer_inbox(struct wire_link *link)
{
	struct petal_wire *wire = link->wire;
	struct wire_sealed_offer offer = { 0 };

	if (!wire_has_sockets(wire) ||
	    wire_mr_open(wire, link->sealed->inbox, WIRE_SEALED_BOX_BYTES,
			 FI_REMOTE_WRITE, &link->inbox_mr) != 0)
		return 0;
	offer.key = fi_mr_key(link->inbox_mr);
	if (wire->info->domain_attr->mr_mode & FI_MR_VIRT_ADDR)
		offer.base = (uintptr_t)link->sealed->inbox;
	return wire_sealed_offer(link->sealed, &offer);
}

void wire_tls_flush(struct wire_link *link)
{
	struct wire_sealed *sealed = link->sealed;
	struct net_bytes *out = &sealed->psk->stream.out;
	size_t waiting = bytes_used(&sealed->waiting);
	/* Only a peer over tcp makes an offer, and has the large buffers. */
	size_t most = sealed->has_offer ? link->buffer_bytes
					: PETAL_WIRE_MESSAGE_MAX;
	bool has_sent = true;

	while (has_sent && link->state == WIRE_UP) {
		int err = wire_sealed_flush(sealed);

		if (err != 0)
			wire_link_end(link, err);
		has_sent = false;
		while (bytes_used(out) > 0 && link->state == WIRE_UP) {
			size_t length = MIN(bytes_used(out), most);

			if (wire_link_send(link, out->at + out->begin,
					   (uint32_t)length) != 0)
				break;
			bytes_drop(out, length);
			has_sent = true;
		}
	}
	if (bytes_used(&sealed->waiting) < waiting)
		link->wire->relief = true;
}

int wire_tls_add(struct wire_link *link, const struct wire_frames_write *write)
{
	struct petal_wire *wire = link->wire;
	bool is_message = write->offset == WIRE_SEALED_MESSAGE;
	bool may_wait = !is_message || write->length == PETAL_WIRE_MESSAGE_MAX;
	int err = wire_sealed_add(link->sealed, write);

	if (err == -EAGAIN)
		return wire_link_refuse(
			link, is_message ? &wire->counters.busy_sends
					 : &wire->counters.busy_writes);
	if (err != 0)
		wire_link_end(link, err);
	else if (!may_wait || !wire->is_plugged)
		wire_tls_flush(link);
	return err;
}

void wire_tls_take(struct wire_link *link)
{
	struct petal_wire *wire = link->wire;
	/* Another thread must not unregister a region while a record is placed there. */
	bool locks = petal_wire_shares_regions(wire);
	int err;

	if (link->state != WIRE_UP || link->sealed->status != 0)
		return;
	if (locks)
		pthread_mutex_lock(&wire->lock);
	err = wire_sealed_take(link->sealed);
	if (locks)
		pthread_mutex_unlock(&wire->lock);
	if (err == -PETAL_EAUTH) {
		wire->refused_records++;
		wire->tls_failure = link->sealed->psk->failure;
	}
	if (err != 0)
		wire_link_end(link, err);
}

/* DOWN is the only event of the link that its user gets. Returns whether it has come. */
static bool absorb(struct wire_link *link, struct petal_wire_event *events,
		   unsigned count)
{
	for (unsigned i = 0; i < count; i++) {
		if (events[i].type == PETAL_WIRE_DOWN) {
			events[0] = events[i];
			/* A node without TLS accepts the call, and drops it at the handshake. */
			if (link->was_up && !link->is_proved &&
			    events[0].status == -ECONNRESET)
				events[0].status = -PETAL_EAUTH;
			return true;
		}
		if (events[i].type != PETAL_WIRE_MESSAGE)
			continue;
		/* Each record is opened while its copy is in the cache. */
		if (bytes_append(&link->sealed->psk->stream.in, events[i].bytes,
				 events[i].length))
			wire_tls_take(link);
		else
			wire_link_end(link, -ENOMEM);
	}
	return false;
}

unsigned wire_tls_step(struct wire_link *link, struct petal_wire_event *events,
		       unsigned max)
{
	unsigned count = 0;

	if (absorb(link, events, wire_link_step(link, events, max)))
		return link->is_proved || link->announce;
	wire_tls_take(link);
	if (link->sealed->is_up && !link->is_proved &&
	    (link->state == WIRE_UP || wire_tls_owes(link))) {
		link->is_proved = true;
		link->wire->is_refused[link->peer] = false;
		wire_event(&events[count++], PETAL_WIRE_UP, link);
		if (link->state == WIRE_UP && offer_inbox(link) != 0)
			wire_link_end(link, -ENOMEM);
	}
	while (count < max &&
	       wire_sealed_event(link->sealed, link->state == WIRE_ENDING,
				 &events[count]))
		events[count++].peer = link->peer;
	/* Credit alone waits for the next flush, which may have entries, too. */
	if (bytes_used(&link->sealed->waiting) > 0 ||
	    bytes_used(&link->sealed->psk->stream.out) > 0)
		wire_tls_flush(link);
	return count;
}

bool wire_tls_rests(struct wire_link *link)
{
	const struct wire_sealed *sealed = link->sealed;
	uint64_t number = sealed->sending.number;
	size_t unsent = bytes_used(&sealed->psk->stream.out);

	if (link->state != WIRE_UP)
		return true;
	wire_tls_take(link);
	wire_tls_flush(link);
	/* A post needs another fi_trywait(), and a record may wait for the room of messages. */
	return link->state == WIRE_UP && sealed->is_up == link->is_proved &&
	       sealed->sending.number == number &&
	       bytes_used(&sealed->psk->stream.out) == unsent &&
	       sealed->messages_end == 0 &&
	       !wire_sealed_has_event(sealed, false);
}

const char *petal_wire_tls_failure(const struct petal_wire *wire)
{
	return wire->tls_failure;
}

bool petal_wire_can_encrypt(const struct petal_wire *wire)
{
	return wire->info->ep_attr->type == FI_EP_MSG;
}

bool petal_wire_has_refused(const struct petal_wire *wire, uint32_t peer)
{
	return peer < PETAL_WIRE_PEER_MAX && wire->is_refused[peer];
}

void petal_wire_refusals(const struct petal_wire *wire, uint64_t *ret_plaintext,
			 uint64_t *ret_records)
{
	*ret_plaintext = wire->refused_plaintext;
	*ret_records = wire->refused_records;
}
