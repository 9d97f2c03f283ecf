/* SPDX-License-Identifier: Apache-2.0 */
/* The connections of the native protocol: the greeting, the frames, and the end. */
#include <errno.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "fabric/front/native_private.h"
#include "shm/clock.h"
#include "shm/error.h"

/* From the first byte until the key is proved. */
#define GREETING_NS PETAL_S(5)
#define GREETING_BYTES 16384u
/* A frame that has begun must end, or grow by PACE_BYTES, in each PACE_NS. */
#define PACE_NS PETAL_S(10)
#define PACE_BYTES 16384u
/*
 * The connections of a killed process end one after the other. The leases of the first one wait so
 * long, or the takes of the others would get its messages, and cost them more tries.
 */
#define DYING_NS PETAL_MS(20)
/* Strangers must not make the registry write all the time. */
#define SYNC_REST_NS PETAL_MS(200)
/* A front with stale keys refuses a client only after this time, which slows its retries. */
#define STALE_NS PETAL_MS(400)
#define PATROL_NS PETAL_S(1)
#define NO_REGISTRY \
	"this node does not know the client key, and cannot reach the registry"
#define TOO_OLD \
	"this program has a library before 0.5.0: upgrade it, and restart the program"

#define FOR_CALLERS(caller, link)                                  \
	for (struct native_caller * next_,                         \
	     *caller = LIST_FIRST(&(link)->callers);               \
	     caller && (next_ = LIST_NEXT(caller, sibling), true); \
	     caller = next_)

void native_link_drop(struct native_link *link)
{
	if (--link->holds > 0) {
		native_link_charge(link);
		return;
	}
	front_charge(link->native->front, &link->account, 0);
	free(link->slots);
	free(link);
}

bool native_is_unconfirmed(const struct native_link *link)
{
	return link->key && !link->key->is_pass &&
	       front_keys_are_stale(link->native->parts,
				    front_now_ns(link->native->front));
}

void native_close(struct native_link *link, int absence)
{
	struct native *native = link->native;

	if (link->stage == NATIVE_CLOSED)
		return;
	link->stage = NATIVE_CLOSED;
	front_unwatch(native->front, &link->watch);
	front_cancel(&link->flush);
	front_timer(native->front, &link->timer, PETAL_CLOCK_NEVER);
	if (link->line.wire.session)
		front_trust_end(link->line.wire.session);
	line_fini(&link->line);
	FOR_CALLERS (caller, link) {
		if (caller->key)
			caller->absence = absence;
		native_caller_close(caller);
	}
	front_key_drop(link->key);
	link->key = NULL;
	TAILQ_REMOVE(&native->open, link, sibling);
	front_count(native->parts->counts, FRONT_NATIVE_OPEN, -1);
	native_link_drop(link);
}

/* A proxy may turn any end into an orderly one: see line_end_by_reset(). */
static void lose(struct native_link *link, int err)
{
	bool is_gone = err == -EPIPE && link->line.is_direct;

	if (link->stage == NATIVE_CLOSED)
		return;
	link->release_ns = front_now_ns(link->native->front) + DYING_NS;
	if (err == -ETIMEDOUT || err == -EHOSTUNREACH || err == -ENETUNREACH)
		native_close(link, CLIENT_HOLDER_SILENT);
	else
		native_close(link, is_gone ? 0 : CLIENT_HOLDER_ABSENT);
}

void native_refuse(struct native_link *link, enum front_count count, int status,
		   const char *why)
{
	if (count != NATIVE_NO_COUNT)
		front_count(link->native->parts->counts, count, 1);
	if (link->stage != NATIVE_PREAMBLE) {
		line_note(&link->line, FRAME_BYE, status, 0, why);
		line_write(&link->line);
	}
	native_close(link, status == -EACCES ? 0 : CLIENT_HOLDER_ABSENT);
}

void native_note_denial(struct native_link *link, const char *why)
{
	front_count(link->native->parts->counts, FRONT_DENIED, 1);
	front_audit_refusal(&link->native->audit, link->native->parts,
			    link->line.fd, link->key, why);
}

/* @key: NULL: the client has proved none. */
static void deny(struct native_link *link, enum front_count count,
		 const struct front_key *key, const char *why)
{
	front_audit_refusal(&link->native->audit, link->native->parts,
			    link->line.fd, key, why);
	native_refuse(link, count, -EACCES, why);
}

/* Ends the connection, and also the forwards that would otherwise linger. */
static void expel(struct native_link *link, int status, const char *why)
{
	FOR_CALLERS (caller, link)
		native_calls_cancel(caller, false);
	if (link->stage != NATIVE_CLOSED)
		native_refuse(link, NATIVE_NO_COUNT, status, why);
}

static void evict(struct front_account *account)
{
	expel(FRONT_OF(account, struct native_link, account), -ENOMEM,
	      "its memory for clients is used up, and this connection had the most");
}

static void refuse_frame(struct native_link *link, int err)
{
	if (err == -ENOMEM)
		native_refuse(link, FRONT_FULL, err, "the front has no memory");
	else
		native_refuse(link, FRONT_MALFORMED, err,
			      err == -EMSGSIZE  ? "a frame is too long"
			      : err == -ENOBUFS ? "too many calls are under way"
						: "a frame is malformed");
}

/* The client is not too slow while the front does not read. */
static void pace(struct native_link *link, bool has_frame)
{
	struct front *front = link->native->front;

	if (bytes_used(&link->line.in) == 0 || link->is_throttled) {
		if (link->paced != 0)
			front_timer(front, &link->timer, PETAL_CLOCK_NEVER);
		link->paced = 0;
	} else if (link->paced == 0 || has_frame ||
		   link->line.received >= link->paced + PACE_BYTES) {
		link->paced = link->line.received;
		front_timer(front, &link->timer, front_now_ns(front) + PACE_NS);
	}
}

static void flush(struct front_task *task)
{
	struct native_link *link = FRONT_OF(task, struct native_link, flush);
	int left = line_write(&link->line);
	bool was_throttled = link->is_throttled;
	uint32_t events = left == 1 ? EPOLLOUT : 0;

	link->is_throttled = line_backlog(&link->line) > NATIVE_BACKLOG;
	if (!link->is_throttled && link->stage != NATIVE_KEY)
		events |= EPOLLIN;
	if (left < 0 || front_watch(link->native->front, &link->watch,
				    link->line.fd, events) < 0) {
		lose(link, left);
		return;
	}
	native_link_charge(link);
	if (link->is_throttled == was_throttled)
		return;
	pace(link, false);
	if (!link->is_throttled)
		return;
	FOR_CALLERS (caller, link)
		native_calls_defer(caller);
}

/* The greeting. */

static bool has_slots(const struct native_link *link)
{
	return (link->line.theirs.flags & FRAME_SLOTS) != 0;
}

static void tell_fronts(struct native_link *link)
{
	const struct front_view *view = link->native->parts->view;
	char list[sizeof(view->fronts)];

	if (!view || link->key->is_pass)
		return;
	memcpy(list, view->fronts, sizeof(list));
	list[sizeof(list) - 1] = '\0';
	line_note(&link->line, FRAME_FRONTS, 0, 0, list);
}

static void welcome(struct native_link *link, struct front_key *key)
{
	struct native *native = link->native;
	const struct frame_hello *hello = &link->hello;
	uint8_t proof[FRAME_PROOF_BYTES], *to;
	int err;

	if (key && !key->is_pass &&
	    (key->is_locked ||
	     front_keys_are_stale(native->parts,
				  front_now_ns(native->front)))) {
		native_refuse(link, NATIVE_NO_COUNT, -EAGAIN,
			      key->is_locked ? FRONT_KEY_LOCKED
					     : FRONT_KEYS_STALE);
		return;
	}
	line_prove(&link->line, true, false, hello, key ? key->secret : "",
		   proof);
	if (!key || sodium_memcmp(proof, hello->proof, sizeof(proof)) != 0) {
		deny(link, FRONT_BAD_KEYS, NULL,
		     "the client key is unknown or revoked, or its secret is wrong");
		return;
	}
	if (!key->is_pass && !link->is_loopback &&
	    !(link->line.mine.flags & FRAME_CERTIFIED)) {
		deny(link, FRONT_PLAIN, key, FRONT_TRUST_NO_CERTIFICATE);
		return;
	}
	link->key = front_key_hold(key);
	link->stage = NATIVE_UP;
	front_timer(native->front, &link->timer, PETAL_CLOCK_NEVER);
	link->slot_end = has_slots(link);
	if (!has_slots(link) &&
	    (err = native_slot_open(link, 0, hello->ring)) < 0)
		refuse_frame(link, err);
	if (link->stage == NATIVE_CLOSED)
		return;
	to = line_frame(&link->line, FRAME_WELCOME, sizeof(proof));
	if (to)
		line_prove(&link->line, true, true, hello, key->secret, to);
	tell_fronts(link);
}

static struct front_key *key_of(const struct native_link *link)
{
	return front_keys_find(link->native->parts->keys, link->hello.key_id,
			       strlen(link->hello.key_id));
}

static void want_sync(struct native *native)
{
	if (!native->is_syncing)
		front_timer(native->front, &native->sync,
			    native->synced_ns + SYNC_REST_NS);
}

static int on_hello(struct native_link *link, const struct frame *frame)
{
	const struct frame_hello *hello =
		frame->type == FRAME_HELLO ? frame_hello_read(frame) : NULL;
	struct front_key *key;

	if (!hello)
		return -EBADMSG;
	/* After any other status, such a client would try again until its deadline. */
	if ((link->line.theirs.flags & FRAME_CLIENT_BITS) !=
	    FRAME_CLIENT_BITS) {
		native_refuse(link, FRONT_MALFORMED, -EACCES, TOO_OLD);
		return 0;
	}
	link->hello = *hello;
	key = key_of(link);
	if (key && !key->is_pass &&
	    front_keys_are_stale(link->native->parts, link->read_ns)) {
		link->stage = NATIVE_KEY;
		front_timer(link->native->front, &link->timer,
			    link->read_ns + STALE_NS);
		return 0;
	}
	if (key || strlen(hello->key_id) != FRONT_KEY_ID_CHARS) {
		welcome(link, key);
		return 0;
	}
	link->stage = NATIVE_KEY;
	link->sync = link->native->syncs + 1;
	want_sync(link->native);
	return 0;
}

static int on_ends(struct native_link *link, const struct frame *frame)
{
	const char *text;
	const struct frame_note *note = frame_note_read(frame, &text);

	link->line.is_direct = note && note->value != 0 &&
			       note->value == line_ends(&link->line);
	return note ? 0 : -EBADMSG;
}

static int on_frame(struct native_link *link, const struct frame *frame)
{
	const struct frame_open *open;

	if (link->stage == NATIVE_HELLO)
		return frame->slot == 0 ? on_hello(link, frame) : -EBADMSG;
	if (frame->slot == 0 && frame->type == FRAME_ENDS)
		return on_ends(link, frame);
	if ((frame->slot != 0) != has_slots(link))
		return -EBADMSG;
	/* The client repeats its calls at another front. */
	if ((frame->type == FRAME_CALL || frame->type == FRAME_OPEN) &&
	    native_is_unconfirmed(link)) {
		expel(link, -EAGAIN, FRONT_KEYS_STALE);
		return 0;
	}
	if (frame->type == FRAME_OPEN) {
		open = frame_open_read(frame);
		return open ? native_slot_open(link, frame->slot, open->ring)
			    : -EBADMSG;
	}
	if (frame->slot >= link->slot_end)
		return -EBADMSG;
	return link->slots[frame->slot]
		       ? native_slot_hear(link->slots[frame->slot], frame)
		       : 0;
}

/* The client's pings are behind a long frame. */
static void show_life(struct native_link *link)
{
	link->told_ns = link->read_ns;
	if (has_slots(link))
		line_note(&link->line, FRAME_STATE, 0, 0, "");
	else
		native_tell_state(link->slots[0]);
}

/* The caller of this function holds the connection. */
static void read_frames(struct native_link *link)
{
	bool has_frame = false;
	struct frame frame;
	int result = 0;

	link->read_ns = petal_clock_now_ns();
	while (result == 0 &&
	       (link->stage == NATIVE_HELLO || link->stage == NATIVE_UP)) {
		result = line_next(&link->line,
				   link->stage == NATIVE_UP ? FRAME_CALL_MAX
							    : FRAME_HELLO_MAX,
				   &frame);
		has_frame = has_frame || result == 0;
		if (result == 0)
			result = on_frame(link, &frame);
	}
	if (result < 0 && link->stage != NATIVE_CLOSED)
		refuse_frame(link, result);
	if (link->stage == NATIVE_CLOSED)
		return;
	if (link->stage == NATIVE_UP) {
		pace(link, has_frame);
		if (!has_frame && link->read_ns > link->told_ns + PETAL_S(1))
			show_life(link);
	}
	if (link->stage == NATIVE_KEY || link->line.err != 0 ||
	    line_backlog(&link->line) > 0 ||
	    !(link->watch.net.events & EPOLLIN))
		front_soon(link->native->front, &link->flush);
}

static void welcome_late(struct native_link *link)
{
	link->holds++;
	welcome(link, key_of(link));
	read_frames(link);
	native_link_drop(link);
}

static void synced(void *arg, int status)
{
	struct native *native = arg;

	native->is_syncing = false;
	for (struct native_link *next, *link = TAILQ_FIRST(&native->open); link;
	     link = next) {
		next = TAILQ_NEXT(link, sibling);
		if (link->stage != NATIVE_KEY)
			continue;
		if (link->sync > native->syncs) {
			want_sync(native);
		} else if (status < 0 && !key_of(link)) {
			native_refuse(link, NATIVE_NO_COUNT, -EAGAIN,
				      NO_REGISTRY);
		} else {
			welcome_late(link);
		}
	}
}

static void begin_sync(struct front_timer *timer)
{
	struct native *native = FRONT_OF(timer, struct native, sync);
	int err;

	native->syncs++;
	native->synced_ns = front_now_ns(native->front);
	native->is_syncing = true;
	err = front_store_sync(native->parts->store, synced, native);
	if (err < 0)
		synced(native, err);
}

static void read_preamble(struct native_link *link)
{
	struct front_trust *trust = link->native->parts->trust;
	struct line *line = &link->line;
	int result = line_read_preamble(line);
	bool has_tls = (line->theirs.flags & FRAME_TLS) || !link->is_loopback;
	uint32_t flags = FRAME_FRONT_BITS | FRAME_SLOTS |
			 (has_tls ? FRAME_TLS : 0) |
			 (uint32_t)link->native->parts->seed->poll_us << 16;
	const struct tls *tls = has_tls ? tls_load() : NULL;
	gnutls_session_t session;

	if (result == 1 && (line->received <= sizeof(line->theirs.magic) ||
			    line->theirs.version == FRAME_VERSION))
		return;
	if (front_trust_has_certificate(trust))
		flags |= FRAME_CERTIFIED;
	if (result < 0 || line_greet(line, flags) < 0) {
		native_close(link, 0);
	} else if (line->theirs.version != FRAME_VERSION) {
		native_refuse(link, FRONT_MALFORMED, -PETAL_EVERSION, NULL);
	} else if (has_tls &&
		   (!tls || front_trust_begin(trust, &session) < 0)) {
		native_refuse(link, FRONT_FULL, -ENOMEM, NULL);
	} else {
		if (has_tls)
			line_secure(line, tls, session);
		line_watch_peer(line);
		link->stage = NATIVE_HELLO;
	}
}

static void receive(struct native_link *link)
{
	int err = line_read(&link->line);

	if (err == -EPROTO)
		front_count(link->native->parts->counts, FRONT_TLS_FAILURES, 1);
	/* The last frames may have come together with the end. */
	read_frames(link);
	if (err < 0)
		lose(link, err);
	else if (link->stage < NATIVE_UP &&
		 link->line.received > GREETING_BYTES)
		refuse_frame(link, -EMSGSIZE);
}

static void link_ready(struct front_watch *watch, uint32_t events)
{
	struct native_link *link = FRONT_OF(watch, struct native_link, watch);

	link->holds++;
	if (events & EPOLLOUT)
		front_soon(link->native->front, &link->flush);
	if (link->stage == NATIVE_PREAMBLE)
		read_preamble(link);
	else if (events & EPOLLIN)
		receive(link);
	else if (events & (EPOLLERR | EPOLLHUP))
		lose(link, -ECONNRESET);
	native_link_drop(link);
}

static void link_late(struct front_timer *timer)
{
	struct native_link *link = FRONT_OF(timer, struct native_link, timer);

	if (link->stage == NATIVE_KEY && key_of(link))
		welcome_late(link);
	else if (link->stage == NATIVE_KEY)
		native_refuse(link, NATIVE_NO_COUNT, -EAGAIN, NO_REGISTRY);
	else
		native_refuse(link, FRONT_SLOW, -ETIMEDOUT,
			      "the client has sent a frame too slowly");
}

/* A worker may compute for hours without a call, so only its kernel is expected to answer. */
static void check_holders(struct native_link *link, uint64_t now_ns)
{
	uint64_t silent_ns =
		now_ns < link->read_ns + PATROL_NS
			? 0
			: line_silence_ns(&link->line, petal_clock_now_ns());

	if (silent_ns >= PETAL_S(LINE_DEAD_S)) {
		lose(link, -ETIMEDOUT);
		return;
	}
	FOR_CALLERS (caller, link) {
		if (caller->leases.count == 0)
			continue;
		native_calls_challenge(caller, PATROL_NS + PATROL_NS / 2);
		if (silent_ns > 0 || caller->is_silent)
			native_calls_report(caller, silent_ns);
	}
}

static bool has_calls(const struct native_link *link)
{
	FOR_CALLERS (caller, link) {
		if (caller->key && caller->call_bytes > 0)
			return true;
	}
	return false;
}

/* A client may outlive all nodes that it was told of in its greeting. */
static void announce_fronts(struct native *native)
{
	const struct front_view *view = native->parts->view;

	if (!view ||
	    memcmp(native->fronts, view->fronts, sizeof(native->fronts)) == 0)
		return;
	/* If petald is still writing the text, the next patrol sends it again. */
	memcpy(native->fronts, view->fronts, sizeof(native->fronts));
	for (struct native_link *link = TAILQ_FIRST(&native->open); link;
	     link = TAILQ_NEXT(link, sibling)) {
		if (link->stage != NATIVE_UP)
			continue;
		tell_fronts(link);
		front_soon(native->front, &link->flush);
	}
}

static void patrol(struct front_timer *timer)
{
	struct native *native = FRONT_OF(timer, struct native, patrol);
	uint64_t now_ns = front_now_ns(native->front);

	for (struct native_link *next, *link = TAILQ_FIRST(&native->open); link;
	     link = next) {
		next = TAILQ_NEXT(link, sibling);
		if (native_is_unconfirmed(link) && has_calls(link))
			expel(link, -EAGAIN, FRONT_KEYS_STALE);
		else if (link->holders > 0)
			check_holders(link, now_ns);
	}
	announce_fronts(native);
	if (!TAILQ_EMPTY(&native->open))
		front_timer(native->front, timer, now_ns + PATROL_NS);
}

static void adopt(void *context, int fd, bool is_loopback)
{
	struct native *native = context;
	struct native_link *link = calloc(1, sizeof(*link));

	if (!link ||
	    front_watch(native->front, &link->watch, fd, EPOLLIN) < 0) {
		front_count(native->parts->counts, FRONT_FULL, 1);
		free(link);
		close(fd);
		return;
	}
	link->native = native;
	link->holds = 1;
	link->is_loopback = is_loopback;
	link->line.fd = fd;
	link->watch.ready = link_ready;
	link->flush.run = flush;
	link->timer.fire = link_late;
	link->account.evict = evict;
	front_timer(native->front, &link->timer,
		    front_now_ns(native->front) + GREETING_NS);
	if (TAILQ_EMPTY(&native->open))
		front_timer(native->front, &native->patrol,
			    front_now_ns(native->front) + PATROL_NS);
	TAILQ_INSERT_TAIL(&native->open, link, sibling);
	front_count(native->parts->counts, FRONT_NATIVE_OPEN, 1);
}

static void revoked(void *arg, const struct front_key *key)
{
	struct native *native = arg;

	for (struct native_link *next, *link = TAILQ_FIRST(&native->open); link;
	     link = next) {
		next = TAILQ_NEXT(link, sibling);
		if (link->key == key)
			expel(link, -EACCES, "the client key was revoked");
	}
}

int native_open(struct front *front, const struct front_parts *parts)
{
	struct native *native = calloc(1, sizeof(*native));
	int err = native ? front_keys_watch(parts->keys, revoked, native)
			 : -ENOMEM;

	if (err < 0) {
		free(native);
		return err;
	}
	native->front = front;
	native->parts = parts;
	native->sync.fire = begin_sync;
	native->patrol.fire = patrol;
	TAILQ_INIT(&native->open);
	front_serve(front, FRONT_NATIVE, adopt, native);
	return 0;
}
