/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Mirrors on their links. A broken link, a refusal and a move to another lane all end alike: both
 * routers leave their channels as if they were killed, and a new OPEN continues.
 */
#include "fabric/router/private.h"

#include <fnmatch.h>
#include <stdarg.h>
#include <stdio.h>

#include "fabric/router/fault.h"

#define MIRRORS_MAX 4096u        /* of one link */
#define OVERDUE_NS PETAL_MS(100) /* for the confirmation of a CLOSE */
#define RETRY_NS PETAL_S(1)
#define HURRY_NS PETAL_MS(5)

/* The place of a kind is its number in OPEN, and never changes. */
static const struct router_kind *const kinds[] = {
	&router_queue,    &router_broadcast,     &router_publishing,
	&router_requests, &router_socket_stream,
};

#define KINDS (sizeof(kinds) / sizeof(kinds[0]))

static uint16_t kind_number(const struct router_kind *kind)
{
	uint16_t i = 0;

	while (kinds[i] != kind)
		i++;
	return i;
}

static enum task_state mirror_run(struct router_task *task);
static void mirror_arm(struct router_task *task, bool is_armed);

struct router_mirror *mirror_new_of(struct petal_router *router,
				    const struct router_kind *kind)
{
	struct router_mirror *mirror = calloc(1, sizeof(*mirror));

	if (!mirror)
		return NULL;
	mirror->router = router;
	mirror->kind = kind;
	mirror->task.run = mirror_run;
	mirror->task.arm = mirror_arm;
	router->mirror_count++;
	/* No other mirror continues a stream. */
	mirror->is_over = kind == &router_socket_stream;
	mirror->next = router->mirrors;
	router->mirrors = mirror;
	return mirror;
}

struct router_mirror *mirror_new(struct petal_router *router,
				 enum petal_channel_role role)
{
	uint32_t i = 0;

	while (kinds[i] != &router_requests && kinds[i]->far_role != role)
		i++;
	return mirror_new_of(router, kinds[i]);
}

void mirror_fail(struct router_mirror *mirror, int err, const char *format, ...)
{
	va_list arguments;

	if (mirror->fault)
		return;
	va_start(arguments, format);
	vsnprintf(mirror->text, sizeof(mirror->text), format, arguments);
	va_end(arguments);
	mirror->fault = err;
	mirror->router->has_faults = true;
}

void mirror_fail_by(struct router_mirror *mirror, struct petal_channel *channel,
		    int err)
{
	mirror_fail(mirror, err == -EIDRM ? -EAGAIN : err,
		    "the router '%s' says: %s", mirror->router->node,
		    petal_channel_explain(channel, err));
}

/* ---- the channels of a kind ---- */

static uint64_t keep_ns(const struct router_mirror *mirror)
{
	uint64_t patience_ns = mirror->router->patience_ns;
	bool holds_up = mirror->kind == &router_broadcast && !mirror->is_near;

	return holds_up || patience_ns > PETAL_FAR_KEEP_NS ? patience_ns
							   : PETAL_FAR_KEEP_NS;
}

struct petal_channel *
mirror_channel_open(struct router_mirror *mirror, enum petal_channel_role role,
		    const struct petal_channel_setup *options, uint64_t key)
{
	struct petal_channel_setup setup = { 0 };
	struct petal_channel *channel = NULL;
	int err;

	if (options)
		setup = *options;
	setup.size = sizeof(setup);
	setup.folder = mirror->router->folder;
	err = petal_far_sit_since(mirror->file, role, &setup, key,
				  keep_ns(mirror), terms_age_ns(mirror),
				  &channel);
	/* This host may have less memory than the publisher's. */
	if (setup.bytes && (err == -ENOSPC || err == -ENOMEM)) {
		setup.bytes = 0;
		err = petal_far_sit(mirror->file, role, &setup, key,
				    keep_ns(mirror), &channel);
	}
	/* The types were compared in the watched file, which may have been replaced. */
	if (!err && petal_far_id(channel) != petal_far_id(mirror->watch))
		err = -EIDRM;
	if (!err)
		err = task_watch(mirror->router, &mirror->task,
				 petal_channel_fd(channel));
	if (!err)
		return channel;
	mirror_fail_by(mirror, channel, err);
	petal_far_abandon(channel);
	return NULL;
}

void mirror_channel_tick(struct router_mirror *mirror,
			 struct petal_channel *channel)
{
	int err = petal_far_tick(channel, keep_ns(mirror));

	if (err)
		mirror_fail_by(mirror, channel, err);
}

void mirror_channel_close(struct router_mirror *mirror,
			  struct petal_channel *channel, bool is_final)
{
	if (!channel)
		return;
	router_unwatch(mirror->router, petal_channel_fd(channel));
	if (is_final) {
		petal_channel_abort(channel);
		return;
	}
	petal_far_tick(channel, keep_ns(mirror));
	petal_far_abandon(channel);
}

/* ---- sending ---- */

static void control_put(struct router_mirror *mirror, struct petal_frame frame,
			const char *text)
{
	frame.mirror = mirror->step.id;
	frame.payload = (const uint8_t *)text;
	frame.length = (uint32_t)strlen(text);
	link_put(mirror->link, &frame, true);
}

bool mirror_may_send(const struct router_mirror *mirror)
{
	return !mirror->fault && !mirror->is_moving &&
	       petal_mirror_may_send(&mirror->step) &&
	       !link_is_full(mirror->link);
}

/* The lane that the fewest mirrors use. */
static uint32_t lane_choose(const struct router_mirror *mirror)
{
	uint32_t counts[1 + PETAL_ROUTER_CONNECTIONS_MAX] = { 0 }, best = 1;

	for (const struct router_mirror *other = mirror->router->mirrors; other;
	     other = other->next)
		counts[other->next_lane ? other->next_lane : other->lane] +=
			other->peer == mirror->peer;
	for (uint32_t lane = 2; lane <= mirror->router->connections; lane++) {
		if (counts[lane] < counts[best])
			best = lane;
	}
	return best;
}

static void move(struct router_mirror *mirror)
{
	if (mirror->is_bulk)
		return;
	if (mirror->is_near) {
		mirror->lane = mirror->next_lane ? mirror->next_lane
						 : lane_choose(mirror);
		mirror->is_bulk = true;
		mirror_fail(mirror, -EINPROGRESS,
			    "it moves to a lane for large messages");
	} else {
		control_put(mirror,
			    (struct petal_frame){ .type = PETAL_FRAME_MOVE },
			    "");
	}
	mirror->next_lane = 0;
	mirror->is_moving = true;
}

/* A move takes several round trips, for which a program that only sends makes no call. */
bool mirror_admits(struct router_mirror *mirror, uint32_t length)
{
	if (length <= ROUTER_SMALL_BYTES || mirror->is_bulk)
		return true;
	if (router_is_attended(mirror->router)) {
		move(mirror);
		return false;
	}
	if (!mirror->next_lane)
		mirror->next_lane = mirror->is_near ? lane_choose(mirror) : 1;
	mirror->router->has_movers = true;
	return true;
}

void mirrors_move(struct petal_router *router)
{
	router->has_movers = false;
	for (struct router_mirror *mirror = router->mirrors; mirror;
	     mirror = mirror->next) {
		const struct router_link *link;

		if (!mirror->next_lane)
			continue;
		link = mirror->is_near ? peer_lane(router, mirror->peer,
						   mirror->next_lane)
				       : mirror->link;
		if (mirror->end && !mirror->fault && !mirror->step.mark_count &&
		    link && (link->state == LINK_UP || link->is_unavailable))
			move(mirror);
		else
			router->has_movers = true;
	}
}

void mirror_send(struct router_mirror *mirror, struct petal_frame *frame)
{
	petal_mirror_send(&mirror->step, frame);
	link_put(mirror->link, frame, true);
}

void mirror_send_piece(struct router_mirror *mirror, struct petal_frame *frame,
		       const void *message)
{
	uint32_t left = frame->total - frame->offset;

	if (terms_are_stale(mirror))
		terms_send(mirror, false);
	frame->type = PETAL_FRAME_PIECE;
	frame->payload = (const uint8_t *)message + frame->offset;
	frame->length = left < PETAL_MIRROR_PAYLOAD_MAX
				? left
				: PETAL_MIRROR_PAYLOAD_MAX;
	mirror_send(mirror, frame);
	frame->offset += frame->length;
}

/* ---- opening ---- */

static void link_enter(struct router_mirror *mirror, struct router_link *link,
		       uint32_t id)
{
	struct router_mirror **bucket = &link->buckets[id % ROUTER_BUCKETS];

	mirror->step =
		(struct petal_mirror){ .id = id, .is_opener = mirror->is_near };
	mirror->link = link;
	mirror->next_in_bucket = *bucket;
	*bucket = mirror;
	link->mirror_count++;
	link->router->grown += ROUTER_MIRROR_BYTES;
}

void mirror_attach(struct router_mirror *mirror, struct router_link *link)
{
	if (link->last_id == ROUTER_GATE_MIRROR - 1) {
		link_fail(link, -ENOLINK,
			  "the connection has used all numbers of mirrors");
		return;
	}
	link_enter(mirror, link, ++link->last_id);
	control_put(mirror,
		    (struct petal_frame){
			    .type = PETAL_FRAME_OPEN,
			    .way = kind_number(mirror->kind),
			    .number = mirror->key,
			    .value = mirror->kind == &router_broadcast
					     ? petal_far_flags(mirror->watch)
					     : 0,
			    .total = mirror->is_bulk,
			    .offset = mirror->watch != NULL,
		    },
		    mirror->name.name);
	if (mirror->watch)
		terms_send(mirror, true);
}

bool router_is_exported(const struct petal_router *router, const char *name)
{
	const char *list = router->exports, *word;

	for (size_t length; (length = router_word_next(&list, &word)) > 0;) {
		char pattern[PETAL_CHANNEL_NAME_MAX + 1];

		snprintf(pattern, sizeof(pattern), "%.*s", (int)length, word);
		if (fnmatch(pattern, name, 0) == 0)
			return true;
	}
	return false;
}

static uint32_t peers_count(struct router_mirror *mirror)
{
	if (!mirror->watch)
		return 0;
	mirror->sittings = petal_far_sittings(mirror->watch);
	return petal_far_peers_until(mirror->watch, mirror->sittings);
}

/* The stub's earlier mirror may not have noticed yet that its connection is dead. */
static void predecessor_end(const struct router_mirror *mirror)
{
	for (struct router_mirror *other = mirror->router->mirrors; other;
	     other = other->next) {
		if (other == mirror || other->is_near ||
		    other->key != mirror->key)
			continue;
		mirror_fail(other, -EAGAIN,
			    "another connection has taken the channel over");
		if (other->end)
			other->kind->close(other, other->is_over);
		other->end = NULL;
	}
}

static void far_watch(struct router_mirror *mirror)
{
	struct petal_channel_setup setup = {
		.size = sizeof(setup),
		.flags = mirror->options.memory_flags,
		.nodes = mirror->options.nodes,
		.folder = mirror->router->folder
	};
	enum petal_channel_role role = mirror->kind->far_role;
	int err = petal_far_watch(mirror->file, role, &setup, &mirror->watch);

	/* The far program's choice of memory counts only where this host can follow it. */
	if (err && (setup.flags || setup.nodes)) {
		setup.flags = 0;
		setup.nodes = 0;
		err = petal_far_watch(mirror->file, role, &setup,
				      &mirror->watch);
	}
	if (err) {
		mirror_fail_by(mirror, NULL, err);
		return;
	}
	predecessor_end(mirror);
	terms_apply(mirror);
}

static void far_accept(struct router_mirror *mirror)
{
	if (!mirror->router->relay)
		far_watch(mirror);
	if (!mirror->fault)
		mirror->kind->open(mirror);
	if (mirror->fault)
		return;
	mirror->peers = peers_count(mirror);
	control_put(mirror,
		    (struct petal_frame){
			    .type = PETAL_FRAME_ACCEPT,
			    .number = mirror->peers,
			    .total = mirror->kind == &router_broadcast
					     ? petal_far_is_older(
						       mirror->watch,
						       terms_age_ns(mirror))
					     : records_lack_past(mirror),
			    .value = mirror->kind == &router_broadcast
					     ? records_key(mirror->watch, 0)
					     : 0,
			    .offset = mirror->watch != NULL },
		    "");
	if (mirror->watch)
		terms_send(mirror, true);
}

static void export_refuse(struct router_mirror *mirror)
{
	mirror_fail(mirror, -EACCES,
		    "the node '%s' does not export '%s': expected the "
		    "option --export %s for its router",
		    mirror->router->node, mirror->file, mirror->file);
}

void mirrors_revoke(struct petal_router *router)
{
	for (struct router_mirror *mirror = router->mirrors; mirror;
	     mirror = mirror->next) {
		if (mirror->is_near || router_is_exported(router, mirror->file))
			continue;
		export_refuse(mirror);
		/* A subscriber that is shut out must not block the publishers. */
		if (mirror->kind == &router_broadcast && mirror->end) {
			mirror->kind->close(mirror, true);
			mirror->end = NULL;
		}
	}
}

static void far_open(struct router_mirror *mirror,
		     const struct petal_frame *frame)
{
	struct petal_router *router = mirror->router;

	if (frame->way >= KINDS)
		mirror_fail(
			mirror, -PETAL_EVERSION,
			"the router '%s' is too old for this kind of channel",
			router->node);
	else if ((mirror->kind == &router_socket_stream) !=
		 (router->relay != NULL))
		mirror_fail(
			mirror, -EACCES,
			"the router '%s' does not carry this kind of channel",
			router->node);
	else if (!router->relay && !router_is_exported(router, mirror->file))
		export_refuse(mirror);
	else if (mirror->link->mirror_count > MIRRORS_MAX)
		mirror_fail(mirror, -EUSERS,
			    "the link has %u open channels already",
			    MIRRORS_MAX);
	if (mirror->fault)
		return;
	mirror->key = frame->number;
	mirror->flags = (uint32_t)frame->value & PETAL_FAR_SUBSCRIBER_FLAGS;
	mirror->is_bulk = frame->total != 0;
	/* The field "offset" says that terms follow. */
	if (!frame->offset)
		far_accept(mirror);
}

static void open_hear(struct router_link *link, const struct petal_frame *frame)
{
	char name[ROUTER_TEXT_BYTES];
	struct router_mirror *mirror;
	const char *why;

	router_text_copy(name, sizeof(name), frame->payload, frame->length);
	if (link->peer || frame->mirror <= link->last_id ||
	    frame->number == 0 ||
	    !petal_far_is_name(name, frame->length, PETAL_CHANNEL_NAME_MAX)) {
		link_refuse(link, "a damaged request to open a channel");
		return;
	}
	link->last_id = frame->mirror;
	mirror = mirror_new_of(link->router, kinds[frame->way % KINDS]);
	if (!mirror) {
		link_fail(link, -ENOLINK, "there is no memory for its channel");
		return;
	}
	memcpy(mirror->file, name, frame->length);
	link_enter(mirror, link, frame->mirror);
	petal_mirror_hear(&mirror->step, frame, &why);
	task_wake(link->router, &mirror->task);
	far_open(mirror, frame);
}

bool mirror_lacks_seat(const struct router_mirror *mirror)
{
	return mirror->is_near && mirror->kind == &router_publishing &&
	       !mirror->step.confirmed;
}

static void near_open(struct router_mirror *mirror)
{
	if (mirror->watch)
		terms_apply(mirror);
	if (!mirror->fault)
		mirror->kind->open(mirror);
	if (mirror->fault || !mirror->watch)
		return;
	mirror->text[0] = '\0';
	/* A CLOSE frees only the seats of the writers that this mirror has announced. */
	if (mirror->kind != &router_requests &&
	    !petal_far_is_wanted(mirror->watch))
		mirror->kind->pump(mirror);
	stub_check(mirror);
	petal_far_report_peers(mirror->watch, mirror->peers);
	petal_far_report(mirror->watch, 0, "", !mirror_lacks_seat(mirror));
}

static void accept_hear(struct router_mirror *mirror,
			const struct petal_frame *frame)
{
	mirror->peers = (uint32_t)frame->number;
	mirror->wants_past = mirror->kind == &router_publishing && frame->total;
	if (mirror->kind == &router_broadcast && frame->total)
		petal_far_set_only_source(mirror->watch, frame->value);
	else if (mirror->kind == &router_broadcast)
		petal_far_set_source(mirror->watch, frame->value, false);
	if (!frame->offset)
		near_open(mirror);
}

static void terms_take(struct router_mirror *mirror,
		       const struct petal_frame *frame)
{
	if (mirror->router->relay || !terms_hear(mirror, frame))
		return;
	if (mirror->end)
		terms_apply(mirror);
	else if (mirror->is_near)
		near_open(mirror);
	else
		far_accept(mirror);
}

static void close_hear(struct router_mirror *mirror,
		       const struct petal_frame *frame)
{
	int err = frame->value == 0 || frame->value > UINT16_MAX
			  ? -EAGAIN
			  : -(int)frame->value;
	char text[ROUTER_TEXT_BYTES];

	router_text_copy(text, sizeof(text), frame->payload, frame->length);
	mirror->is_over |= !mirror->is_near && frame->value == 0;
	/* A file that yields to its owner has had no publisher, so its end is no gap. */
	if (mirror->is_near && mirror->kind == &router_broadcast &&
	    err == -EAGAIN)
		petal_far_forget_source(mirror->watch);
	/* The next stub of that node may follow at once, and must find no kept seat and no type. */
	if (mirror->is_over && !mirror->is_near && mirror->watch) {
		if (mirror->end)
			mirror->kind->close(mirror, true);
		mirror->end = NULL;
		petal_channel_close(mirror->watch);
		mirror->watch = NULL;
	}
	mirror->is_told = true;
	mirror_fail(mirror, err, "%s", text);
}

/* ---- receiving ---- */

static bool take(struct router_mirror *mirror, const struct petal_frame *frame)
{
	bool is_taken = mirror->router->has_rules
				? faults_take(mirror, frame)
				: mirror->kind->take(mirror, frame);

	if (!is_taken || mirror->fault || mirror->link->fault)
		return false;
	petal_mirror_take(&mirror->step, frame);
	mirror->link->is_urgent |= mirror->step.is_owed;
	return true;
}

static void data_hear(struct router_mirror *mirror,
		      const struct petal_frame *frame)
{
	mirror->router->hot = mirror->link;
	if (!bytes_used(&mirror->held) && take(mirror, frame))
		return;
	if (!bytes_append(&mirror->held, frame, sizeof(*frame)) ||
	    !bytes_append(&mirror->held, frame->payload, frame->length))
		mirror_fail(mirror, -ENOMEM, "the router '%s' has no memory",
			    mirror->router->node);
}

void mirrors_hear(struct router_link *link, const struct petal_frame *frame)
{
	struct router_mirror *mirror =
		link->buckets[frame->mirror % ROUTER_BUCKETS];
	const char *why;
	bool lacked_seat;

	if (frame->type == PETAL_FRAME_OPEN) {
		open_hear(link, frame);
		return;
	}
	while (mirror && mirror->step.id != frame->mirror)
		mirror = mirror->next_in_bucket;
	/* The peer has sent this frame before it heard of the mirror's end. */
	if (!mirror || mirror->fault)
		return;
	task_wake(link->router, &mirror->task);
	lacked_seat = mirror->end && mirror_lacks_seat(mirror);
	if (petal_mirror_hear(&mirror->step, frame, &why))
		link_refuse(link, why);
	else if (frame->type == PETAL_FRAME_ACCEPT)
		accept_hear(mirror, frame);
	else if (frame->type == PETAL_FRAME_CLOSE)
		close_hear(mirror, frame);
	else if (frame->type == PETAL_FRAME_NOTE &&
		 frame->way == ROUTER_NOTE_TERMS)
		terms_take(mirror, frame);
	else if (!mirror->end)
		link_refuse(link, "a frame before the options of its channel");
	else if (frame->type >= PETAL_FRAME_WAY)
		data_hear(mirror, frame);
	else if (!mirror->watch)
		return;
	else if (frame->type == PETAL_FRAME_MOVE)
		move(mirror);
	else if (frame->type == PETAL_FRAME_PEERS)
		petal_far_report_peers(mirror->watch, (uint32_t)frame->number);
	else
		mirror->kind->note(mirror, frame);
	if (lacked_seat && !mirror_lacks_seat(mirror))
		petal_far_report(mirror->watch, 0, "", true);
}

/* Return: whether the channel has taken a frame. */
static bool held_offer(struct router_mirror *mirror)
{
	struct net_bytes *held = &mirror->held;
	size_t done = 0;

	while (bytes_used(held) && done < PETAL_MIRROR_PAYLOAD_MAX) {
		struct petal_frame frame;

		memcpy(&frame, held->at + held->begin, sizeof(frame));
		frame.payload = held->at + held->begin + sizeof(frame);
		if (!take(mirror, &frame))
			break;
		bytes_drop(held, sizeof(frame) + frame.length);
		done += sizeof(frame) + frame.length;
	}
	return done > 0;
}

static void peers_tell(struct router_mirror *mirror, uint32_t peers)
{
	if (peers != mirror->peers)
		control_put(mirror,
			    (struct petal_frame){ .type = PETAL_FRAME_PEERS,
						  .number = peers },
			    "");
	mirror->peers = peers;
}

static bool is_working(const struct router_mirror *mirror)
{
	return mirror->end && !mirror->fault && !mirror->link->fault;
}

/* Tells the other router of the programs that have come or gone. */
static void changes_tell(struct router_mirror *mirror)
{
	uint64_t before = mirror->sittings;
	uint32_t peers;

	mirror->changes = petal_far_changes(mirror->watch);
	terms_send(mirror, false);
	if (mirror->is_near)
		return;
	mirror_channel_tick(mirror, mirror->watch);
	peers = peers_count(mirror);
	/* A program that has replaced another one shows as two changes. */
	if (mirror->sittings != before)
		peers_tell(mirror,
			   petal_far_peers_until(mirror->watch, before));
	peers_tell(mirror, peers);
}

static enum task_state mirror_run(struct router_task *task)
{
	struct router_mirror *mirror = (struct router_mirror *)task;
	uint64_t sent = mirror->step.sent;
	struct petal_frame credit;
	bool has_more;

	if (!is_working(mirror))
		return TASK_IDLE;
	has_more = held_offer(mirror);
	if (mirror->watch &&
	    mirror->changes != petal_far_changes(mirror->watch))
		changes_tell(mirror);
	if (petal_mirror_credit(&mirror->step, &credit))
		link_put(mirror->link, &credit, true);
	if (is_working(mirror))
		has_more |= mirror->kind->pump(mirror);
	if (has_more)
		return TASK_BUSY;
	if (link_is_full(mirror->link) || bytes_used(&mirror->held))
		return TASK_BLOCKED;
	return sent == mirror->step.sent ? TASK_IDLE : TASK_DONE;
}

static void mirror_arm(struct router_task *task, bool is_armed)
{
	struct router_mirror *mirror = (struct router_mirror *)task;

	if (mirror->end && !mirror->fault && mirror->watch)
		mirror->kind->arm(mirror, is_armed);
}

static void mirror_tick(struct router_mirror *mirror)
{
	if (!bytes_used(&mirror->held))
		bytes_free(&mirror->held);
	if (!mirror->watch)
		return;
	if (mirror->is_near)
		stub_check(mirror);
	if (!is_working(mirror))
		return;
	mirror->kind->tick(mirror);
	changes_tell(mirror);
	/* A writer may have died between its message and the wake-up. */
	task_poll(mirror->router, &mirror->task);
}

uint32_t mirrors_patrol(struct petal_router *router)
{
	if (!router->patrol)
		router->patrol = router->mirrors;
	for (uint32_t i = 0; i < ROUTER_PATROL && router->patrol; i++) {
		mirror_tick(router->patrol);
		router->patrol = router->patrol->next;
	}
	return router->mirror_count;
}

/* ---- closing ---- */

static void detach(struct router_mirror *mirror)
{
	struct router_link *link = mirror->link;
	struct router_mirror **at =
		&link->buckets[mirror->step.id % ROUTER_BUCKETS];

	if (!mirror->is_told)
		control_put(
			mirror,
			(struct petal_frame){
				.type = PETAL_FRAME_CLOSE,
				.value = mirror->is_over
						 ? 0
						 : (uint64_t)-mirror->fault },
			mirror->text);
	if (mirror->end)
		mirror->kind->close(mirror, mirror->is_over);
	while (*at != mirror)
		at = &(*at)->next_in_bucket;
	*at = mirror->next_in_bucket;
	link->mirror_count--;
	bytes_free(&mirror->held);
	terms_free(&mirror->terms);
	task_remove(mirror->router, &mirror->task);
	mirror->copy_bytes = 0;
	mirror->link = NULL;
	mirror->end = NULL;
}

/* Tells the stub's programs why the mirror has ended, and plans the next try. */
static void near_retry(struct router_mirror *mirror, bool is_link_fault)
{
	struct petal_router *router = mirror->router;
	int err = mirror->fault;
	bool is_passing = is_link_fault || err == -EAGAIN ||
			  err == -EINPROGRESS;

	if (!is_passing)
		petal_far_report(mirror->watch, err == -EBUSY ? -EIO : err,
				 mirror->text, true);
	/* The far channel has another type now, so it needs no CLOSE of this stub. */
	if (err == -EPROTOTYPE && !petal_far_is_wanted(mirror->watch))
		petal_far_retain(mirror->watch, 0, false);
	if (err != -EINPROGRESS)
		petal_far_report_peers(mirror->watch, 0);
	mirror->due_ns = router->now_ns + (!is_passing      ? RETRY_NS
					   : err == -EAGAIN ? HURRY_NS
							    : 0);
	mirror->fault = 0;
	mirror->is_told = mirror->is_moving = false;
	router_chores_at(router, mirror->due_ns);
}

/* Follows a CLOSE with a PING. Routers of all releases handle the two in this order. */
static void close_await(struct router_mirror *mirror)
{
	link_put(mirror->closing,
		 &(struct petal_frame){ .type = PETAL_FRAME_PING,
					.number = ROUTER_CLOSE_PING +
						  mirror->step.id,
					.value = mirror->router->boot },
		 true);
	mirror->closed_ns = petal_clock_now_ns();
	mirror->is_over = false;
	near_retry(mirror, true);
}

void mirrors_reap(struct petal_router *router)
{
	for (struct router_mirror **at = &router->mirrors, *mirror;
	     (mirror = *at) != NULL;) {
		bool is_link_fault = mirror->link && mirror->link->fault &&
				     !mirror->fault;

		if (!mirror->fault && !is_link_fault) {
			at = &mirror->next;
			continue;
		}
		if (mirror->link && !mirror->is_near && !is_link_fault &&
		    !mirror->is_told && mirror->fault != -EAGAIN &&
		    mirror->fault != -ENOBUFS)
			router_say_refusal(
				router,
				"refused a channel to the node '%s': %s",
				mirror->link->node, mirror->text);
		if (mirror->link)
			detach(mirror);
		if (mirror->closing && !mirror->is_leaving) {
			close_await(mirror);
			continue;
		}
		/* A router that ends cannot wait. Its successor repeats only an overdue CLOSE. */
		if (mirror->closing &&
		    (mirror->is_over ||
		     !petal_clock_has_come(mirror->closed_ns + OVERDUE_NS)))
			petal_far_retain(mirror->watch, 0, false);
		if (mirror->is_near && !mirror->is_over &&
		    !mirror->is_leaving) {
			near_retry(mirror, is_link_fault);
			continue;
		}
		*at = mirror->next;
		router->mirror_count--;
		if (router->patrol == mirror)
			router->patrol = mirror->next;
		task_remove(router, &mirror->task);
		petal_channel_close(mirror->watch);
		relay_socket_close(mirror);
		free(mirror);
	}
}
