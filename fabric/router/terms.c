/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The terms of a mirror: the channel's type, and the options that do not fit into OPEN. They travel
 * in NOTE frames. Each end sends them right behind its OPEN or ACCEPT, and again before the first
 * message that needs another type.
 */
#include "fabric/router/private.h"

#include <endian.h>

#include "rings/channel/type.h"

#define TERMS_BYTES_MAX (sizeof(struct head) + PETAL_FAR_TYPE_BYTES)

/* Little-endian. The description of the types follows. */
struct head {
	uint64_t age_ns, nodes;
	uint32_t history, memory_flags;
	uint32_t sent_ms; /* link_clock_ms() */
	uint8_t reserved[36];
};

static void terms_put(struct router_mirror *mirror, const void *type,
		      uint32_t length)
{
	struct petal_frame frame = { .type = PETAL_FRAME_NOTE,
				     .mirror = mirror->step.id,
				     .way = ROUTER_NOTE_TERMS,
				     .length = sizeof(struct head),
				     .total = (uint32_t)sizeof(struct head) +
					      length };
	const struct petal_far_options options =
		mirror->is_near ? mirror->options
				: (struct petal_far_options){ 0 };
	struct head head;

	head = (struct head){ .age_ns = htole64(options.age_ns),
			      .sent_ms = htole32(link_clock_ms()),
			      .nodes = htole64(options.nodes),
			      .history = htole32(options.history),
			      .memory_flags = htole32(options.memory_flags) };
	frame.payload = (const uint8_t *)&head;
	link_put(mirror->link, &frame, true);
	for (uint32_t done = 0; done < length; done += frame.length) {
		frame.offset += frame.length;
		frame.payload = (const uint8_t *)type + done;
		frame.length = length - done < PETAL_MIRROR_TEXT_MAX
				       ? length - done
				       : PETAL_MIRROR_TEXT_MAX;
		link_put(mirror->link, &frame, true);
	}
}

void terms_send(struct router_mirror *mirror, bool is_first)
{
	struct router_terms *terms = &mirror->terms;
	uint32_t length = 0, history = mirror->options.history;
	void *type = NULL;
	int err;

	terms->version = petal_far_type_version(mirror->watch);
	err = petal_far_type_export(mirror->watch, &type, &length);
	if (err) {
		mirror_fail_by(mirror, mirror->watch, err);
		return;
	}
	if (mirror->is_near)
		petal_far_get_options(mirror->watch, &mirror->options);
	if (is_first || history != mirror->options.history ||
	    length != terms->sent_length ||
	    (length && memcmp(type, terms->sent, length) != 0))
		terms_put(mirror, type, length);
	free(terms->sent);
	terms->sent = type;
	terms->sent_length = length;
}

bool terms_are_stale(const struct router_mirror *mirror)
{
	return mirror->watch &&
	       mirror->terms.version != petal_far_type_version(mirror->watch);
}

bool terms_hear(struct router_mirror *mirror, const struct petal_frame *frame)
{
	struct net_bytes *heard = &mirror->terms.heard;
	struct head head;

	if (frame->total < sizeof(head) || frame->total > TERMS_BYTES_MAX ||
	    frame->offset != bytes_used(heard) ||
	    frame->offset + frame->length > frame->total) {
		link_refuse(mirror->link, "damaged options of a channel");
		return false;
	}
	if (!bytes_append(heard, frame->payload, frame->length))
		mirror_fail_by(mirror, NULL, -ENOMEM);
	if (bytes_used(heard) < frame->total)
		return false;
	memcpy(&head, heard->at + heard->begin, sizeof(head));
	bytes_drop(heard, sizeof(head));
	if (mirror->is_near)
		return true;
	/* A seat gets its history when it is opened. */
	if (mirror->end && le32toh(head.history) > mirror->options.history)
		mirror_fail(mirror, -EAGAIN,
			    "a publisher has a longer history");
	mirror->options = (struct petal_far_options){
		.age_ns = le64toh(head.age_ns),
		.nodes = le64toh(head.nodes),
		.history = le32toh(head.history),
		.memory_flags = le32toh(head.memory_flags) &
				PETAL_CHANNEL_HUGE_PAGES,
	};
	mirror->terms.written_ns =
		petal_clock_now_ns() -
		link_delay_ns(mirror->link, le32toh(head.sent_ms));
	return true;
}

uint64_t terms_age_ns(const struct router_mirror *mirror)
{
	if (mirror->is_near || !mirror->options.age_ns)
		return 0;
	return mirror->options.age_ns + petal_clock_now_ns() -
	       mirror->terms.written_ns;
}

void terms_apply(struct router_mirror *mirror)
{
	struct net_bytes *heard = &mirror->terms.heard;
	const uint8_t *type = heard->at ? heard->at + heard->begin : NULL;
	uint32_t length = (uint32_t)bytes_used(heard);
	bool is_text = mirror->kind != &router_requests && length &&
		       petal_far_type_is_text(type, length);
	int err = 0;

	/* Terms overtake held frames. The next mirror gets their text as structs. */
	if (mirror->terms.is_text && !is_text)
		mirror_fail(mirror, -EAGAIN, "its channel has got a type");
	else
		err = petal_far_type_import(mirror->watch, type,
					    is_text ? 0 : length);
	mirror->terms.is_text = is_text && records_is_sink(mirror);
	bytes_free(heard);
	if (err == -EPROTOTYPE)
		mirror_fail(mirror, err, "%s", petal_far_type_refusal());
	else if (err == -EBUSY && mirror->kind != &router_requests)
		mirror_fail(mirror, -EAGAIN, "its channel is getting text");
	else if (err)
		mirror_fail_by(mirror, mirror->watch, err);
}

void terms_free(struct router_terms *terms)
{
	bytes_free(&terms->heard);
	free(terms->sent);
	*terms = (struct router_terms){ 0 };
}
