/* SPDX-License-Identifier: Apache-2.0 */
/* The connections of the native protocol: the greeting, the frames, and the end. */
#include <errno.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "fabric/client/shards.h"
#include "fabric/front/backup.h"
#include "fabric/front/native_private.h"
#include "shm/clock.h"
#include "shm/error.h"

/* From the first byte until the key is proved. */
#define GREETING_NS PETAL_S(5)
#define GREETING_BYTES 16384u
/* A frame that has begun must end, or grow by PACE_BYTES, in each PACE_NS. */
#define PACE_NS PETAL_S(10)
#define PACE_BYTES 16384u
/* After a connection's end, its forwards go on for so long, because the client may come back. */
#define LINGER_NS PETAL_S(30)
/*
 * The connections of a killed process end one after the other. The leases of the first one wait so
 * long, or the takes of the others would get its messages, and cost them more tries.
 */
#define DYING_NS PETAL_MS(20)
#define REACH_NS PETAL_S(2)
/* A new client of a shard on another node hears so soon of the other shards. */
#define REACH_SHARD_NS PETAL_MS(250)
/* Strangers must not make the registry write all the time. */
#define SYNC_REST_NS PETAL_MS(200)
/* A front with stale keys refuses a client only after this time, which slows its retries. */
#define STALE_NS PETAL_MS(400)
#define PATROL_NS PETAL_S(1)
#define NO_COUNT FRONT_COUNTS
#define NO_REGISTRY \
	"this node does not know the client key, and cannot reach the registry"
#define TOO_OLD \
	"this program has a library before 0.5.0: upgrade it, and restart the program"

static void caller_close(struct native_caller *caller)
{
	struct native *native = caller->native;

	if (caller->stage == NATIVE_CLOSED)
		return;
	if (caller->stage == NATIVE_UP)
		LIST_REMOVE(&caller->follower, link);
	caller->stage = NATIVE_CLOSED;
	front_unwatch(native->front, &caller->watch);
	front_cancel(&caller->flush);
	if (caller->line.wire.session)
		front_trust_end(caller->line.wire.session);
	line_fini(&caller->line);
	front_key_drop(caller->key);
	caller->key = NULL;
	TAILQ_REMOVE(&native->open, caller, link);
	native->open_count--;
	front_count(native->parts->counts, FRONT_NATIVE_OPEN, -1);
	native_calls_cancel(caller, true);
	native_calls_leave(caller);
	front_timer(native->front, &caller->timer,
		    front_now_ns(native->front) + LINGER_NS);
	native_caller_drop(caller);
}

/* A proxy may turn any end into an orderly one: see line_end_by_reset(). */
static void caller_lose(struct native_caller *caller, int err)
{
	bool is_gone = err == -EPIPE && caller->line.is_direct;

	if (caller->stage == NATIVE_CLOSED)
		return;
	if (err == -ETIMEDOUT || err == -EHOSTUNREACH || err == -ENETUNREACH)
		caller->absence = CLIENT_HOLDER_SILENT;
	else if (!is_gone)
		caller->absence = CLIENT_HOLDER_ABSENT;
	caller->release_ns = front_now_ns(caller->native->front) + DYING_NS;
	caller_close(caller);
}

/* Ends the connection with a sentence, if the socket takes that at once. */
static void refuse(struct native_caller *caller, enum front_count count,
		   int status, const char *why)
{
	if (count != NO_COUNT)
		front_count(caller->native->parts->counts, count, 1);
	if (caller->stage != NATIVE_PREAMBLE) {
		line_note(&caller->line, FRAME_BYE, status, 0, why);
		line_write(&caller->line);
	}
	if (status != -EACCES)
		caller->absence = CLIENT_HOLDER_ABSENT;
	caller_close(caller);
}

/* @key: NULL: the client has proved none. */
static void deny(struct native_caller *caller, enum front_count count,
		 const struct front_key *key, const char *why)
{
	front_audit_refusal(&caller->native->audit, caller->native->parts,
			    caller->line.fd, key, why);
	refuse(caller, count, -EACCES, why);
}

static void evict(struct front_account *account)
{
	struct native_caller *caller =
		FRONT_OF(account, struct native_caller, account);

	caller->holds++;
	if (caller->stage != NATIVE_CLOSED)
		refuse(caller, NO_COUNT, -ENOMEM,
		       "its memory for clients is used up, and this connection had the most");
	native_calls_cancel(caller, false);
	native_caller_drop(caller);
}

/* The client repeats its calls at another front. */
static void refuse_unconfirmed(struct native_caller *caller)
{
	native_calls_cancel(caller, false);
	refuse(caller, NO_COUNT, -EAGAIN, FRONT_KEYS_STALE);
}

static void refuse_frame(struct native_caller *caller, int err)
{
	if (err == -ENOMEM)
		refuse(caller, FRONT_FULL, err, "the front has no memory");
	else
		refuse(caller, FRONT_MALFORMED, err,
		       err == -EMSGSIZE  ? "a frame is too long"
		       : err == -ENOBUFS ? "too many calls are under way"
					 : "a frame is malformed");
}

/* The client is not too slow while the front does not read. */
static void pace(struct native_caller *caller, bool has_frame)
{
	struct front *front = caller->native->front;

	if (bytes_used(&caller->line.in) == 0 || caller->is_throttled) {
		if (caller->paced != 0)
			front_timer(front, &caller->timer, PETAL_CLOCK_NEVER);
		caller->paced = 0;
	} else if (caller->paced == 0 || has_frame ||
		   caller->line.received >= caller->paced + PACE_BYTES) {
		caller->paced = caller->line.received;
		front_timer(front, &caller->timer,
			    front_now_ns(front) + PACE_NS);
	}
}

static void flush(struct front_task *task)
{
	struct native_caller *caller =
		FRONT_OF(task, struct native_caller, flush);
	int left = line_write(&caller->line);
	bool was_throttled = caller->is_throttled;
	uint32_t events = left == 1 ? EPOLLOUT : 0;

	caller->is_throttled = line_backlog(&caller->line) > NATIVE_BACKLOG;
	if (!caller->is_throttled && caller->stage != NATIVE_KEY)
		events |= EPOLLIN;
	if (left < 0 || front_watch(caller->native->front, &caller->watch,
				    caller->line.fd, events) < 0) {
		caller_lose(caller, left);
		return;
	}
	native_charge(caller);
	if (caller->is_throttled == was_throttled)
		return;
	pace(caller, false);
	if (caller->is_throttled)
		native_calls_cancel(caller, true);
}

/* The ring. */

static void tell_ring(struct native_caller *caller)
{
	const struct client_ring *ring =
		client_ring(front_ring_client(caller->ring));
	const json_t *rights = caller->key->rights;
	uint64_t reuses = 0;
	struct frame_ring *to;

	for (uint32_t i = 0; i < ring->queue_count; i++)
		reuses += ring->since_lsn[i];
	/* The numbers of its queues have another meaning now. */
	if (caller->ring_id != 0 && caller->ring_id != ring->id) {
		native_calls_cancel(caller, false);
		refuse(caller, NO_COUNT, -EIDRM,
		       "the ring was deleted, and another ring has its name");
		return;
	}
	/* A call for a removed queue may be on its way: see fabric/client/removals.h. */
	if (caller->ring_id != 0 && caller->reuses != reuses) {
		native_calls_cancel(caller, false);
		refuse(caller, NO_COUNT, -EAGAIN,
		       "a new queue has the number of a removed one");
		return;
	}
	native_tell_map(caller);
	caller->ring_id = ring->id;
	caller->reuses = reuses;
	caller->may_put = caller->may_take = 0;
	for (uint32_t i = 0; !caller->key->is_pass && i < ring->queue_count;
	     i++) {
		if (front_rights_allow(rights, FRONT_PUT, caller->hello.ring,
				       ring->names[i]))
			caller->may_put |= 1u << i;
		if (front_rights_allow(rights, FRONT_TAKE, caller->hello.ring,
				       ring->names[i]))
			caller->may_take |= 1u << i;
	}
	if (!caller->key->is_pass)
		front_answers_follow(&caller->answers, rights,
				     caller->hello.ring, ring);
	to = line_frame(&caller->line, FRAME_RING, sizeof(*to));
	if (to)
		frame_ring_write(to, ring, front_ring_primary(caller->ring));
	front_soon(caller->native->front, &caller->flush);
}

static void ring_changed(struct front_follower *follower)
{
	struct native_caller *caller =
		FRONT_OF(follower, struct native_caller, follower);

	front_ring_resume(caller->ring, &caller->leases);
	if (caller->ring_id != 0)
		tell_ring(caller);
}

static void ring_away(struct front_follower *follower)
{
	native_tell_map(FRONT_OF(follower, struct native_caller, follower));
}

static int reach(struct native_caller *caller);

static void reached(struct petal_client_call *call)
{
	struct native_caller *caller =
		FRONT_OF(call, struct native_caller, reach);

	caller->is_reaching = false;
	/* Only the front has known the deleted ring. */
	if (caller->stage == NATIVE_UP && call->result == -EIDRM &&
	    caller->ring_id == 0 && reach(caller) == 0) {
		native_caller_drop(caller);
		return;
	}
	if (caller->stage == NATIVE_UP && call->result == -ETIMEDOUT)
		native_tell_map(caller);
	if (caller->stage == NATIVE_UP && call->result < 0) {
		line_note(&caller->line, FRAME_NO_RING, call->result, 0,
			  call->why);
		front_soon(caller->native->front, &caller->flush);
	} else if (caller->stage == NATIVE_UP) {
		tell_ring(caller);
	}
	native_caller_drop(caller);
}

/* The front's knowledge may be that of a deleted ring, so each connection looks for itself. */
static int reach(struct native_caller *caller)
{
	bool owes_map = caller->told_map == 0 &&
			client_map(front_ring_client(caller->ring)) != 0 &&
			!front_ring_is_here(caller->ring);
	int err;

	if (caller->is_reaching || caller->hello.ring[0] == '\0')
		return -EBADMSG;
	caller->reach = (struct petal_client_call){
		.size = sizeof(caller->reach),
		.verb = PETAL_CLIENT_LOOK,
		.deadline_ns = caller->read_ns +
			       (owes_map ? REACH_SHARD_NS : REACH_NS),
		.done = reached,
	};
	err = front_ring_start(caller->ring, &caller->reach);
	if (err == 0) {
		caller->is_reaching = true;
		caller->holds++;
	}
	return err;
}

/* The greeting. */

static void tell_fronts(struct native_caller *caller)
{
	const struct front_view *view = caller->native->parts->view;
	char list[sizeof(view->fronts)];

	if (!view || caller->key->is_pass)
		return;
	memcpy(list, view->fronts, sizeof(list));
	list[sizeof(list) - 1] = '\0';
	line_note(&caller->line, FRAME_FRONTS, 0, 0, list);
}

static void welcome(struct native_caller *caller, struct front_key *key)
{
	struct native *native = caller->native;
	const struct frame_hello *hello = &caller->hello;
	uint8_t proof[FRAME_PROOF_BYTES], *to;
	char why[FRAME_NOTE_MAX];
	int err;

	if (key && !key->is_pass &&
	    (key->is_locked ||
	     front_keys_are_stale(native->parts,
				  front_now_ns(native->front)))) {
		refuse(caller, NO_COUNT, -EAGAIN,
		       key->is_locked ? FRONT_KEY_LOCKED : FRONT_KEYS_STALE);
		return;
	}
	line_prove(&caller->line, true, false, hello, key ? key->secret : "",
		   proof);
	if (!key || sodium_memcmp(proof, hello->proof, sizeof(proof)) != 0) {
		deny(caller, FRONT_BAD_KEYS, NULL,
		     "the client key is unknown or revoked, or its secret is wrong");
		return;
	}
	if (!key->is_pass && !caller->is_loopback &&
	    !(caller->line.mine.flags & FRAME_CERTIFIED)) {
		deny(caller, FRONT_PLAIN, key, FRONT_TRUST_NO_CERTIFICATE);
		return;
	}
	if (!key->is_pass && hello->ring[0] &&
	    !front_rights_allow_ring(key->rights, hello->ring) &&
	    !front_backup_allows(native->parts->store, key->rights,
				 hello->ring)) {
		snprintf(why, sizeof(why),
			 "the key '%s' has no right for the ring '%s'",
			 key->name, hello->ring);
		deny(caller, FRONT_DENIED, key, why);
		return;
	}
	err = front_ring(native->front, hello->ring, &caller->ring);
	if (err < 0) {
		snprintf(why, sizeof(why), "cannot open the ring: %s",
			 petal_strerror(err));
		refuse(caller, err == -EINVAL ? FRONT_MALFORMED : FRONT_FULL,
		       err, why);
		return;
	}
	caller->key = front_key_hold(key);
	caller->stage = NATIVE_UP;
	front_ring_follow(caller->ring, &caller->follower);
	front_timer(native->front, &caller->timer, PETAL_CLOCK_NEVER);
	to = line_frame(&caller->line, FRAME_WELCOME, sizeof(proof));
	if (to)
		line_prove(&caller->line, true, true, hello, key->secret, to);
	tell_fronts(caller);
}

static struct front_key *key_of(const struct native_caller *caller)
{
	return front_keys_find(caller->native->parts->keys,
			       caller->hello.key_id,
			       strlen(caller->hello.key_id));
}

static void want_sync(struct native *native)
{
	if (!native->is_syncing)
		front_timer(native->front, &native->sync,
			    native->synced_ns + SYNC_REST_NS);
}

static int on_hello(struct native_caller *caller, const struct frame *frame)
{
	const struct frame_hello *hello =
		frame->type == FRAME_HELLO ? frame_hello_read(frame) : NULL;
	struct front_key *key;

	if (!hello)
		return -EBADMSG;
	/* After any other status, such a client would try again until its deadline. */
	if ((caller->line.theirs.flags & FRAME_CLIENT_BITS) !=
	    FRAME_CLIENT_BITS) {
		refuse(caller, FRONT_MALFORMED, -EACCES, TOO_OLD);
		return 0;
	}
	caller->hello = *hello;
	key = key_of(caller);
	if (key && !key->is_pass &&
	    front_keys_are_stale(caller->native->parts, caller->read_ns)) {
		caller->stage = NATIVE_KEY;
		front_timer(caller->native->front, &caller->timer,
			    caller->read_ns + STALE_NS);
		return 0;
	}
	if (key || strlen(hello->key_id) != FRONT_KEY_ID_CHARS) {
		welcome(caller, key);
		return 0;
	}
	caller->stage = NATIVE_KEY;
	caller->sync = caller->native->syncs + 1;
	want_sync(caller->native);
	return 0;
}

static int on_frame(struct native_caller *caller, const struct frame *frame)
{
	const struct frame_note *note;
	const char *text;

	if (caller->stage == NATIVE_HELLO)
		return on_hello(caller, frame);
	switch (frame->type) {
	case FRAME_CALL:
		if (!native_is_unconfirmed(caller))
			return native_call_begin(caller, frame);
		refuse_unconfirmed(caller);
		return 0;
	case FRAME_CANCEL:
		note = frame_note_read(frame, &text);
		if (note)
			native_call_cancel(caller, note->value);
		return note ? 0 : -EBADMSG;
	case FRAME_ENDS:
		note = frame_note_read(frame, &text);
		caller->line.is_direct = note && note->value != 0 &&
					 note->value ==
						 line_ends(&caller->line);
		return note ? 0 : -EBADMSG;
	case FRAME_LEAVE:
		if (native_calls_inherit(caller, frame) < 0)
			return -EBADMSG;
		caller_close(caller);
		return 0;
	case FRAME_REACH:
		return reach(caller);
	case FRAME_PING:
		native_tell_state(caller);
		return 0;
	default:
		return -EBADMSG;
	}
}

/* The caller of this function holds the connection. */
static void read_frames(struct native_caller *caller)
{
	bool has_frame = false;
	struct frame frame;
	int result = 0;

	caller->read_ns = petal_clock_now_ns();
	while (result == 0 &&
	       (caller->stage == NATIVE_HELLO || caller->stage == NATIVE_UP)) {
		result = line_next(&caller->line,
				   caller->stage == NATIVE_UP ? FRAME_CALL_MAX
							      : FRAME_HELLO_MAX,
				   &frame);
		has_frame = has_frame || result == 0;
		if (result == 0)
			result = on_frame(caller, &frame);
	}
	if (result < 0)
		refuse_frame(caller, result);
	if (caller->stage == NATIVE_CLOSED)
		return;
	if (caller->stage == NATIVE_UP) {
		pace(caller, has_frame);
		/* The client's ping is behind a long frame. */
		if (!has_frame &&
		    caller->read_ns > caller->told_ns + PETAL_S(1))
			native_tell_state(caller);
	}
	if (caller->stage == NATIVE_KEY || caller->line.err != 0 ||
	    line_backlog(&caller->line) > 0 ||
	    !(caller->watch.net.events & EPOLLIN))
		front_soon(caller->native->front, &caller->flush);
}

static void welcome_late(struct native_caller *caller)
{
	caller->holds++;
	welcome(caller, key_of(caller));
	read_frames(caller);
	native_caller_drop(caller);
}

static void synced(void *arg, int status)
{
	struct native *native = arg;

	native->is_syncing = false;
	for (struct native_caller *next, *caller = TAILQ_FIRST(&native->open);
	     caller; caller = next) {
		next = TAILQ_NEXT(caller, link);
		if (caller->stage != NATIVE_KEY)
			continue;
		if (caller->sync > native->syncs) {
			want_sync(native);
		} else if (status < 0 && !key_of(caller)) {
			refuse(caller, NO_COUNT, -EAGAIN, NO_REGISTRY);
		} else {
			welcome_late(caller);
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

static void read_preamble(struct native_caller *caller)
{
	struct front_trust *trust = caller->native->parts->trust;
	struct line *line = &caller->line;
	int result = line_read_preamble(line);
	bool has_tls = (line->theirs.flags & FRAME_TLS) || !caller->is_loopback;
	uint32_t flags = FRAME_FRONT_BITS | (has_tls ? FRAME_TLS : 0);
	const struct tls *tls = has_tls ? tls_load() : NULL;
	gnutls_session_t session;

	if (result == 1 && (line->received <= sizeof(line->theirs.magic) ||
			    line->theirs.version == FRAME_VERSION))
		return;
	if (front_trust_has_certificate(trust))
		flags |= FRAME_CERTIFIED;
	if (result < 0 || line_greet(line, flags) < 0) {
		caller_close(caller);
	} else if (line->theirs.version != FRAME_VERSION) {
		refuse(caller, FRONT_MALFORMED, -PETAL_EVERSION, NULL);
	} else if (has_tls &&
		   (!tls || front_trust_begin(trust, &session) < 0)) {
		refuse(caller, FRONT_FULL, -ENOMEM, NULL);
	} else {
		if (has_tls)
			line_secure(line, tls, session);
		line_watch_peer(line);
		caller->stage = NATIVE_HELLO;
	}
}

static void receive(struct native_caller *caller)
{
	int err = line_read(&caller->line);

	if (err == -EPROTO)
		front_count(caller->native->parts->counts, FRONT_TLS_FAILURES,
			    1);
	/* The last frames may have come together with the end. */
	read_frames(caller);
	if (err < 0)
		caller_lose(caller, err);
	else if (caller->stage < NATIVE_UP &&
		 caller->line.received > GREETING_BYTES)
		refuse_frame(caller, -EMSGSIZE);
}

static void caller_ready(struct front_watch *watch, uint32_t events)
{
	struct native_caller *caller =
		FRONT_OF(watch, struct native_caller, watch);

	caller->holds++;
	if (events & EPOLLOUT)
		front_soon(caller->native->front, &caller->flush);
	if (caller->stage == NATIVE_PREAMBLE)
		read_preamble(caller);
	else if (events & EPOLLIN)
		receive(caller);
	else if (events & (EPOLLERR | EPOLLHUP))
		caller_lose(caller, -ECONNRESET);
	native_caller_drop(caller);
}

static void caller_late(struct front_timer *timer)
{
	struct native_caller *caller =
		FRONT_OF(timer, struct native_caller, timer);

	if (caller->stage == NATIVE_CLOSED)
		native_calls_cancel(caller, false);
	else if (caller->stage == NATIVE_KEY && key_of(caller))
		welcome_late(caller);
	else if (caller->stage == NATIVE_KEY)
		refuse(caller, NO_COUNT, -EAGAIN, NO_REGISTRY);
	else
		refuse(caller, FRONT_SLOW, -ETIMEDOUT,
		       "the client has sent a frame too slowly");
}

/* A worker may compute for hours without a call, so only its kernel is expected to answer. */
static void check_host(struct native_caller *caller, uint64_t now_ns)
{
	uint64_t silent_ns =
		now_ns < caller->read_ns + PATROL_NS
			? 0
			: line_silence_ns(&caller->line, petal_clock_now_ns());

	if (silent_ns >= PETAL_S(LINE_DEAD_S))
		caller_lose(caller, -ETIMEDOUT);
	else if (silent_ns > 0 || caller->is_silent)
		native_calls_report(caller, silent_ns);
}

static void check_holder(struct native_caller *caller, uint64_t now_ns)
{
	native_calls_challenge(caller, PATROL_NS + PATROL_NS / 2);
	check_host(caller, now_ns);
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
	for (struct native_caller *caller = TAILQ_FIRST(&native->open); caller;
	     caller = TAILQ_NEXT(caller, link)) {
		if (caller->stage != NATIVE_UP)
			continue;
		tell_fronts(caller);
		front_soon(native->front, &caller->flush);
	}
}

static void patrol(struct front_timer *timer)
{
	struct native *native = FRONT_OF(timer, struct native, patrol);
	uint64_t now_ns = front_now_ns(native->front);

	for (struct native_caller *next, *caller = TAILQ_FIRST(&native->open);
	     caller; caller = next) {
		next = TAILQ_NEXT(caller, link);
		if (caller->call_bytes > 0 && native_is_unconfirmed(caller))
			refuse_unconfirmed(caller);
		else if (caller->leases.count > 0)
			check_holder(caller, now_ns);
	}
	announce_fronts(native);
	if (native->open_count > 0)
		front_timer(native->front, timer, now_ns + PATROL_NS);
}

static void adopt(void *context, int fd, bool is_loopback)
{
	struct native *native = context;
	struct native_caller *caller = calloc(1, sizeof(*caller));

	if (!caller ||
	    front_watch(native->front, &caller->watch, fd, EPOLLIN) < 0) {
		front_count(native->parts->counts, FRONT_FULL, 1);
		free(caller);
		close(fd);
		return;
	}
	caller->native = native;
	caller->holds = 1;
	caller->is_loopback = is_loopback;
	caller->line.fd = fd;
	caller->watch.ready = caller_ready;
	caller->flush.run = flush;
	caller->timer.fire = caller_late;
	caller->account.evict = evict;
	caller->follower.changed = ring_changed;
	caller->follower.away = ring_away;
	front_timer(native->front, &caller->timer,
		    front_now_ns(native->front) + GREETING_NS);
	TAILQ_INSERT_TAIL(&native->open, caller, link);
	if (native->open_count++ == 0)
		front_timer(native->front, &native->patrol,
			    front_now_ns(native->front) + PATROL_NS);
	front_count(native->parts->counts, FRONT_NATIVE_OPEN, 1);
}

static void revoked(void *arg, const struct front_key *key)
{
	struct native *native = arg;

	for (struct native_caller *next, *caller = TAILQ_FIRST(&native->open);
	     caller; caller = next) {
		next = TAILQ_NEXT(caller, link);
		if (caller->key != key)
			continue;
		native_calls_cancel(caller, false);
		refuse(caller, NO_COUNT, -EACCES, "the client key was revoked");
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
