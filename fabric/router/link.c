/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One connection. Both routers prove the key by a TLS handshake. Then the dialler sends HELLO, and
 * the listener answers with HELLO or BYE. A link in clear ends TLS after these two frames. The
 * routers of nodes begin with HELLO, because their carrier has proved the keys.
 */
#include "fabric/router/private.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/epoll.h>

#include "fabric/router/fault.h"

/* Rounding, and the drift of two hosts' clocks in so many milliseconds. */
#define CLOCK_ERROR_MS(ms) (10 + (ms) / 1000)
#define GREETING_NS PETAL_S(10)
#define GREETING_BYTES 4096u
#define RECEIVE_BYTES (320u << 10)
#define GOSSIP_BYTES (32u << 10)
/* No data is added while so many bytes wait. */
#define FULL_BYTES (128u << 10)
/* Only a peer that asks and never reads can make so many bytes wait. */
#define FLOOD_BYTES (64u << 20)
/* A payload of this size is sent from its place. */
#define DIRECT_BYTES (32u << 10)
#define HELLO_IN_CLEAR 1u
/* So many dense sends take several round trips, so a shorter burst is faster without coalescing. */
#define BURST_SENDS 16u

void link_fail(struct router_link *link, int err, const char *format, ...)
{
	va_list arguments;

	if (link->fault)
		return;
	va_start(arguments, format);
	vsnprintf(link->text, sizeof(link->text), format, arguments);
	va_end(arguments);
	link->fault = err;
	link->router->has_faults = true;
}

static void carrier_fail(struct router_link *link, ssize_t err)
{
	if (err == 0)
		link_fail(link, -ENOLINK, "it has closed the connection");
	else
		link_fail(link, err == -PETAL_EAUTH ? -PETAL_EAUTH : -ENOLINK,
			  "%s",
			  link->stream->why[0] ? link->stream->why
			  : strerrordesc_np((int)-err)
				  ? strerrordesc_np((int)-err)
				  : petal_strerror((int)err));
}

/* ---- sending ---- */

/* A router reads all its links, except one whose twin is full. */
static void events_watch(struct router_link *link)
{
	bool is_paused = link->twin && link_is_full(link->twin);
	struct epoll_event event = { .events = (is_paused ? 0 : EPOLLIN) |
					       (link->is_stuck ? EPOLLOUT : 0),
				     .data.ptr = link };

	if (link->stream->carrier->poll || event.events == link->watched ||
	    link == link->router->direct)
		return;
	epoll_ctl(link->router->epoll_fd, EPOLL_CTL_MOD, link->stream->fd,
		  &event);
	link->watched = event.events;
}

void link_set_direct(struct petal_router *router, struct router_link *link)
{
	struct router_link *old = router->direct;

	router->direct = link;
	if (old) {
		int err = router_watch(router, old->stream->fd, (uintptr_t)old);

		if (err)
			carrier_fail(old, err);
		old->watched = EPOLLIN;
		events_watch(old);
	}
	if (link)
		router_unwatch(router, link->stream->fd);
}

/* Return: the bytes that the carrier has taken. */
static size_t carrier_send(struct router_link *link, const struct iovec *parts,
			   int count)
{
	ssize_t length =
		link->stream->carrier->send(link->stream, parts, count);

	link->is_stuck = length == -EAGAIN;
	if (length < 0 && !link->is_stuck)
		carrier_fail(link, length);
	link->sent += length < 0 ? 0 : (uint64_t)length;
	return length < 0 ? 0 : (size_t)length;
}

static void bytes_send(struct router_link *link, struct net_bytes *bytes)
{
	for (size_t length = 1;
	     length && bytes_used(bytes) && !link->is_stuck;) {
		const struct iovec part = { bytes->at + bytes->begin,
					    bytes_used(bytes) };

		length = carrier_send(link, &part, 1);
		bytes_drop(bytes, length);
	}
}

static void out_seal(struct router_link *link)
{
	if (!link->wire.session || !bytes_used(&link->out))
		return;
	tls_seal(link, link->out.at + link->out.begin, bytes_used(&link->out));
	bytes_drop(&link->out, bytes_used(&link->out));
}

void link_end_burst(struct router_link *link)
{
	if (link->is_coalescing)
		link->stream->carrier->coalesce(link->stream, false);
	link->is_coalescing = false;
	link->burst = 0;
}

/*
 * A program that does nothing but send would pay for a segment with each message. So in a burst,
 * the carrier may hold bytes until the earlier ones are acknowledged. All frames of a burst ask for
 * credit, which the other router sends as soon as its channel has them. That credit carries
 * the ACK, so only a receiver that does not read meets a delayed ACK. Any other frame ends the
 * burst, so a full channel delays no other one.
 */
static void burst_count(struct router_link *link)
{
	if (!link->router->is_dense || link->is_mixed || link->is_stuck)
		link_end_burst(link);
	else if (++link->burst == BURST_SENDS && !link->is_coalescing &&
		 link->stream->carrier->coalesce && !link->is_forwarded &&
		 !(link->peer && link->peer->is_forwarded))
		link->is_coalescing =
			link->stream->carrier->coalesce(link->stream, true);
	link->is_mixed = false;
}

void link_flush(struct router_link *link)
{
	if (!link->stream)
		return;
	out_seal(link);
	bytes_send(link, &link->wire.out);
	if (!bytes_used(&link->wire.out))
		bytes_send(link, &link->out);
	link->is_urgent = link->is_stuck;
	burst_count(link);
	events_watch(link);
	if (link->twin)
		events_watch(link->twin);
}

size_t link_waiting_bytes(const struct router_link *link)
{
	return bytes_used(&link->out) + bytes_used(&link->wire.out);
}

bool link_is_full(const struct router_link *link)
{
	return link_waiting_bytes(link) >= FULL_BYTES || link->fault;
}

uint8_t *link_space(struct router_link *link, size_t length)
{
	uint8_t *at = link_waiting_bytes(link) < FLOOD_BYTES
			      ? bytes_reserve(&link->out,
					      PETAL_MIRROR_HEAD_BYTES + length)
			      : NULL;

	if (!at)
		link_fail(
			link, -ENOLINK,
			"there is no memory for the frames that it has not read");
	return at ? at + PETAL_MIRROR_HEAD_BYTES : NULL;
}

/* Sends what waits, and then a payload, without a copy if possible. */
static void payload_send(struct router_link *link, const uint8_t *payload,
			 size_t length)
{
	size_t before = bytes_used(&link->out), done = 0;
	const struct iovec parts[] = { { link->out.at + link->out.begin,
					 before },
				       { (void *)payload, length } };

	if (link->wire.session) {
		out_seal(link);
		tls_seal(link, payload, length);
		return;
	}
	if (!link->is_stuck && !bytes_used(&link->wire.out))
		done = carrier_send(link, parts, 2);
	bytes_drop(&link->out, done < before ? done : before);
	done = done < before ? 0 : done - before;
	if (!bytes_append(&link->out, payload + done, length - done))
		link_fail(link, -ENOLINK, "there is no memory for a frame");
}

void link_put(struct router_link *link, const struct petal_frame *frame,
	      bool is_urgent)
{
	uint8_t *to = link->fault ? NULL : link_space(link, frame->length);
	bool asks = frame->type == PETAL_FRAME_BATCH &&
		    frame->flags & PETAL_FRAME_URGENT &&
		    frame->mirror != ROUTER_GATE_MIRROR;

	if (!to)
		return;
	link->is_mixed |= !asks || frame->mirror != link->burst_mirror;
	link->burst_mirror = asks ? frame->mirror : 0;
	petal_frame_write(frame, link->wire.session != NULL,
			  to - PETAL_MIRROR_HEAD_BYTES);
	link->out.end += PETAL_MIRROR_HEAD_BYTES;
	if (frame->payload != to && frame->length >= DIRECT_BYTES) {
		payload_send(link, frame->payload, frame->length);
	} else {
		if (frame->payload != to && frame->length)
			memcpy(to, frame->payload, frame->length);
		link->out.end += frame->length;
	}
	link->is_urgent |= is_urgent ||
			   bytes_used(&link->out) >
				   (size_t)32 * PETAL_MIRROR_HEAD_BYTES;
}

static void text_put(struct router_link *link, struct petal_frame frame,
		     const char *text)
{
	frame.payload = (const uint8_t *)text;
	frame.length = (uint32_t)strlen(text);
	link_put(link, &frame, true);
}

void link_bye(struct router_link *link, int err, const char *theirs,
	      const char *ours)
{
	text_put(link,
		 (struct petal_frame){ .type = PETAL_FRAME_BYE,
				       .value = (uint64_t)-err },
		 theirs);
	link_fail(link, err, "%s", ours);
}

void link_refuse(struct router_link *link, const char *what)
{
	char theirs[ROUTER_TEXT_BYTES], ours[ROUTER_TEXT_BYTES];

	snprintf(theirs, sizeof(theirs), "it has received %s", what);
	snprintf(ours, sizeof(ours), "it has sent %s", what);
	link_bye(link, -ENOLINK, theirs, ours);
}

/* ---- signs of life ---- */

void link_ping(struct router_link *link)
{
	if (link->state != LINK_UP || link->ping_ns || link->twin)
		return;
	link->ping_ns = petal_clock_now_ns();
	link_put(link,
		 &(struct petal_frame){ .type = PETAL_FRAME_PING,
					.number = link->ping_ns,
					.offset = link_clock_ms(),
					.value = link->router->boot },
		 true);
}

uint64_t link_silence_ns(const struct router_link *link)
{
	uint64_t now_ns = link->router->now_ns;
	uint64_t since_ns = link->ping_ns > link->heard_ns ? link->ping_ns
							   : link->heard_ns;
	bool is_asked = link->state == LINK_UP ? link->ping_ns != 0
					       : link->stream != NULL;

	return is_asked && now_ns > since_ns ? now_ns - since_ns : 0;
}

/* ---- the delay of a frame ---- */

static uint32_t clock_ms(uint64_t ns)
{
	return (uint32_t)(ns / PETAL_MS(1)) | 1;
}

/* If this clock stood still in a suspend, the other router would take the pause for a delay. */
uint32_t link_clock_ms(void)
{
	struct timespec now = { 0 };

	clock_gettime(CLOCK_BOOTTIME, &now);
	return clock_ms(PETAL_S((uint64_t)now.tv_sec) + (uint64_t)now.tv_nsec);
}

static void clock_hear(struct router_link *link, uint32_t sent_ms)
{
	link->clocks[1] = link->clocks[0];
	link->clocks[0] =
		(struct router_clock){ sent_ms,
				       clock_ms(petal_clock_now_ns()) };
}

bool link_lacks_clock(const struct router_link *link)
{
	return link->peer && link->peer->is_forwarded && !link->round_trip_ns;
}

/* Each reading follows the answer to the one before it, so a stall delays only one of the two. */
uint64_t link_delay_ns(const struct router_link *link, uint32_t sent_ms)
{
	int64_t most_ms = 0;

	for (unsigned i = 0; i < 2; i++) {
		const struct router_clock *clock = &link->clocks[i];
		int64_t ours_ms =
			clock_ms(petal_clock_now_ns()) - clock->heard_ms;
		int64_t theirs_ms = sent_ms - clock->sent_ms;
		int64_t ms = ours_ms - theirs_ms - CLOCK_ERROR_MS(ours_ms);

		if (sent_ms && clock->sent_ms && ms > most_ms)
			most_ms = ms;
	}
	return PETAL_MS((uint64_t)most_ms);
}

/* ---- the greeting ---- */

/* A relay has no TLS of its own, because it carries the TLS connections of programs. */
static bool is_in_clear(const struct router_link *link)
{
	uint32_t flags = link->router->flags;

	return link->router->relay || flags & PETAL_ROUTER_IN_CLEAR ||
	       (flags & PETAL_ROUTER_DIRECT_IN_CLEAR &&
		link->stream->carrier != &router_tcp);
}

static void hello_put(struct router_link *link, const char *node)
{
	bool is_forwarded = link->peer && link->peer->is_forwarded;
	char text[2 * ROUTER_NODE_BYTES];

	snprintf(text, sizeof(text), "%s%s%s", node, is_forwarded ? "@" : "",
		 is_forwarded ? link->peer->node : "");
	text_put(link,
		 (struct petal_frame){
			 .type = PETAL_FRAME_HELLO,
			 .way = (uint16_t)(link->lane == ROUTER_LANE_BACK &&
							   link->twin
						   ? link->twin->lane
						   : link->lane),
			 .number = PETAL_MIRROR_VERSION,
			 .value = is_in_clear(link) ? HELLO_IN_CLEAR : 0,
			 .total = link->token,
			 .offset = link_clock_ms(),
		 },
		 text);
}

void link_rise(struct router_link *link, const char *answer)
{
	if (answer)
		hello_put(link, answer);
	link->state = LINK_UP;
	if (is_in_clear(link)) {
		out_seal(link);
		tls_end(link);
	}
	if (link->lane == ROUTER_LANE_OVERLAY) {
		network_greet(link);
		return;
	}
	link_ping(link);
	link->router->has_new_link = true;
	router_chores_at(link->router, 0);
}

/* Reads NODE, or NODE@WANTED from a caller. Return: whether the names are valid. */
static bool names_read(struct router_link *link,
		       const struct petal_frame *frame,
		       char wanted[ROUTER_TEXT_BYTES])
{
	size_t length;

	router_text_copy(wanted, ROUTER_TEXT_BYTES, frame->payload,
			 frame->length);
	length = strcspn(wanted, "@");
	router_text_copy(link->node, sizeof(link->node), wanted, length);
	memmove(wanted, wanted + length, frame->length - length + 1);
	return petal_far_is_name(link->node, length, PETAL_FAR_NODE_MAX) &&
	       (!wanted[0] || (!link->peer && link->router->network &&
			       frame->way < ROUTER_LANE_OVERLAY));
}

/* A later version names itself, and speaks the lower one of the two. */
static void hello_hear(struct router_link *link,
		       const struct petal_frame *frame)
{
	const char *const clear =
		link->stream->carrier == &router_tcp
			? "only one of the two routers has the option in-clear"
			: "only one of the two routers encrypts RDMA and CXL: expected the "
			  "option direct-in-clear at both or at neither";
	char wanted[ROUTER_TEXT_BYTES];

	if (!names_read(link, frame, wanted) || frame->number == 0 ||
	    (link->token && !link->peer))
		link_refuse(link, "a damaged greeting");
	else if (link->router->relay &&
		 strtoul(link->node, NULL, 10) != link->stream->node)
		link_refuse(link, "the name of another node");
	else if (!(frame->value & HELLO_IN_CLEAR) == is_in_clear(link))
		link_bye(link, -PETAL_EAUTH, clear, clear);
	else if (link->peer && !link->peer->is_passing &&
		 strcmp(link->node, link->peer->node) != 0)
		link_fail(link, link->peer->is_sought ? -ENOLINK : -PETAL_EAUTH,
			  "the router there has the name '%s'", link->node);
	if (link->router->has_rules)
		faults_cut(link);
	if (link->fault)
		return;
	if (!link->peer)
		link->lane = frame->way;
	/* On a forwarded link, this greeting is that of the seed. */
	if (!link->peer && link->lane != ROUTER_LANE_BACK)
		clock_hear(link, frame->offset);
	if (wanted[0])
		forward_ask(link, wanted + 1);
	else if (link->lane == ROUTER_LANE_BACK)
		forward_join(link, frame);
	else
		link_rise(link, link->peer ? NULL : link->router->node);
}

void link_begin(struct router_link *link, struct router_stream *stream)
{
	int err = stream->fd < 0 ? 0
				 : router_watch(link->router, stream->fd,
						(uintptr_t)link);

	link->stream = stream;
	link->watched = EPOLLIN;
	link->router->grown += RECEIVE_BYTES;
	link->state = link->router->relay ? LINK_GREETING : LINK_PROVING;
	link->heard_ns = link->router->now_ns;
	link->due_ns = link->router->now_ns + GREETING_NS;
	if (err)
		carrier_fail(link, err);
	else if (!link->router->relay)
		tls_begin(link);
	else if (link->peer)
		hello_put(link, link->router->node);
	if (!link->fault && link->wire.session)
		tls_prove(link);
	link->is_urgent = true;
}

/* ---- receiving ---- */

/*
 * Routers tell their clock since 0.4.0. On a forwarded link the greeting is that of the seed, but
 * the first frame of the other router is a PING.
 */
static bool is_from_old_router(const struct petal_frame *frame)
{
	return (frame->type == PETAL_FRAME_HELLO ||
		(frame->type == PETAL_FRAME_PING &&
		 frame->number < ROUTER_CLOSE_PING)) &&
	       !frame->offset;
}

static void frame_hear(struct router_link *link,
		       const struct petal_frame *frame)
{
	char text[ROUTER_TEXT_BYTES];

	if (link->twin) {
		link_put(link->twin, frame, true);
	} else if (frame->type == PETAL_FRAME_BYE) {
		router_text_copy(text, sizeof(text), frame->payload,
				 frame->length);
		link_fail(link,
			  frame->value == PETAL_EAUTH ? -PETAL_EAUTH : -ENOLINK,
			  "%s", text);
	} else if ((frame->type == PETAL_FRAME_HELLO) !=
		   (link->state == LINK_GREETING)) {
		link_refuse(link,
			    "a frame that the connection does not expect");
	} else if (frame->mirror && link->lane == ROUTER_LANE_OVERLAY) {
		network_hear(link, frame);
	} else if (frame->mirror == ROUTER_GATE_MIRROR) {
		gates_hear(link, frame);
	} else if (frame->mirror) {
		mirrors_hear(link, frame);
	} else if (is_from_old_router(frame)) {
		link_bye(
			link, -PETAL_EAUTH,
			"it refuses releases before 0.5.0: upgrade this router",
			"its release is older than 0.5.0: upgrade that router");
	} else if (frame->type == PETAL_FRAME_HELLO) {
		hello_hear(link, frame);
	} else if (frame->type == PETAL_FRAME_PING) {
		boots_hear(link, frame->value);
		if (frame->number < ROUTER_CLOSE_PING)
			clock_hear(link, frame->offset);
		link_put(link,
			 &(struct petal_frame){ .type = PETAL_FRAME_PONG,
						.number = frame->number },
			 true);
	} else if (frame->number >= ROUTER_CLOSE_PING) {
		stub_close_confirm(link, (uint32_t)frame->number);
	} else if (link->ping_ns && frame->number == link->ping_ns) {
		link->router->has_new_link |= link->round_trip_ns == 0 &&
					      link->lane != ROUTER_LANE_OVERLAY;
		if (link_lacks_clock(link))
			router_chores_at(link->router, 0);
		link->round_trip_ns = petal_clock_now_ns() - link->ping_ns;
		link->ping_ns = 0;
		link->is_superseded = false;
	}
}

static void frames_hear(struct router_link *link)
{
	while (!link->fault && bytes_used(&link->in)) {
		struct petal_frame frame;
		const char *why;
		int err = petal_frame_read(link->in.at + link->in.begin,
					   bytes_used(&link->in),
					   link->wire.session != NULL, &frame,
					   &why);

		if (err == -EPROTO)
			link_refuse(link, why);
		if (err)
			return;
		frame_hear(link, &frame);
		bytes_drop(&link->in, PETAL_MIRROR_HEAD_BYTES + frame.length);
	}
}

static void greeting_go_on(struct router_link *link)
{
	link->is_urgent = true;
	if (link->state == LINK_PROVING && tls_prove(link)) {
		link->state = LINK_GREETING;
		if (link->peer)
			hello_put(link, link->router->node);
	}
	for (size_t left = SIZE_MAX; link->state == LINK_GREETING &&
				     !link->fault &&
				     bytes_used(&link->wire.in) < left;) {
		left = bytes_used(&link->wire.in);
		tls_unseal(link);
		frames_hear(link);
	}
	if (link->state != LINK_UP || link->wire.session ||
	    !bytes_used(&link->wire.in))
		return;
	if (!bytes_append(&link->in, link->wire.in.at + link->wire.in.begin,
			  bytes_used(&link->wire.in)))
		carrier_fail(link, -ENOMEM);
	bytes_free(&link->wire.in);
}

void link_receive(struct router_link *link)
{
	struct net_bytes *bytes = link->wire.session ? &link->wire.in
						     : &link->in;
	size_t most = link->state != LINK_UP              ? GREETING_BYTES
		      : link->lane == ROUTER_LANE_OVERLAY ? GOSSIP_BYTES
							  : RECEIVE_BYTES;
	uint8_t *to = bytes_reserve(bytes, most);
	ssize_t length =
		to ? link->stream->carrier->receive(link->stream, to, most)
		   : -ENOMEM;

	if (length <= 0) {
		if (length != -EAGAIN)
			carrier_fail(link, length);
		return;
	}
	bytes->end += (size_t)length;
	link->received += (uint64_t)length;
	link->router->grown += (size_t)length;
	link->heard_ns = link->router->now_ns;
	if (link->state != LINK_UP && link->wire.session)
		greeting_go_on(link);
	if (link->state != LINK_UP && link->wire.session)
		return;
	if (link->wire.session && !link->fault)
		tls_unseal(link);
	frames_hear(link);
}

void link_end(struct router_link *link)
{
	if (link->router->hot == link)
		link->router->hot = NULL;
	if (link->router->direct == link)
		link->router->direct = NULL;
	link->key_name[0] = '\0';
	stubs_leave(link);
	gates_leave(link);
	if (link->lane == ROUTER_LANE_OVERLAY)
		network_leave(link);
	if (link->twin) {
		link_fail(link->twin, -ENOLINK, "the node '%s' has left",
			  link->node);
		link->twin->twin = NULL;
		link->twin = NULL;
	}
	lookup_free(link->router, &link->lookup);
	if (link->stream) {
		/* The peer should learn the reason. */
		link_flush(link);
		link_end_burst(link);
		router_unwatch(link->router, link->stream->fd);
		link->stream->carrier->close(link->stream, link->fault);
	}
	tls_end(link);
	bytes_free(&link->in);
	bytes_free(&link->out);
	bytes_free(&link->wire.in);
	bytes_free(&link->wire.out);
	link->stream = NULL;
	link->state = LINK_DOWN;
	link->ready = 0;
	link->is_stuck = link->is_urgent = false;
	link->ping_ns = link->round_trip_ns = link->boot = 0;
	link->is_reported = link->is_superseded = false;
	memset(link->clocks, 0, sizeof(link->clocks));
	link->last_id = 0;
	link->err = link->fault;
	link->fault = 0;
}
