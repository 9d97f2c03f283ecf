/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A caller connects, sends the hello, reads the answer, and gives the stream to
 * C-Raft. An acceptor reads the hello, checks it, sends the answer, and gives
 * the stream to C-Raft.
 *
 * Every failure ends in link_fail(): no connection, a broken one, a bad hello
 * or answer, a deadline, an eviction, or the end of the transport. The stream
 * is closed. When libuv does not use it any more, the link is freed, and C-Raft
 * is told if it has called. When the transport closes, C-Raft requires
 * RAFT_CANCELED for each of its calls. That includes calls that had failed
 * before and were not reported. With any other status it would call again.
 *
 * Streams come from raft_malloc(), because C-Raft frees them.
 */
#include "fabric/registry/transport.h"

#include <assert.h>
#include <endian.h>
#include <errno.h>
#include <inttypes.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fabric/config/names.h"
#include "fabric/net/keepalive.h"
#include "fabric/registry/craft.h"
#include "shm/clock.h"
#include "shm/error.h"
#include "shm/invariant.h"

#define HELLO_MAGIC UINT32_C(0x01685250) /* "PRh\1" */
#define HELLO_VERSION 1
#define HELLO_QUESTION 2
#define HELLO_BASE 3
#define HELLO_TLS 4
#define SWEEP_MS 250
#define WATCH_MS 1000
#define KEEPALIVE_S 10
#define UNACKED_MS 5000
#define BACKLOG 64
#define REMOVED "petalith removed" /* in place of an answer */

static_assert(sizeof(REMOVED) - 1 == PETAL_SEAL_ANSWER_BYTES, "one answer");

struct hello {
	uint32_t magic;
	uint32_t version;
	uint32_t from;
	uint32_t to;
	uint8_t token[PETAL_SEAL_TOKEN_BYTES];
	char address[PETAL_REGISTRY_HELLO_ADDRESS_BYTES];
	uint32_t generation;
	uint8_t zero[12];
};

static_assert(sizeof(struct hello) == PETAL_REGISTRY_HELLO_BYTES,
	      "a hello has no padding");
static_assert(offsetof(struct hello, token) == 16, "drawn in the doc");
static_assert(offsetof(struct hello, address) == 64, "drawn in the doc");

/*
 * The answer to a question: the answer to the token, and then the fields of
 * struct registry_report.
 */
struct answer {
	uint8_t seal[PETAL_SEAL_ANSWER_BYTES];
	uint32_t standing;
	uint32_t generation;
	uint64_t term; /* or the length of the base */
	uint64_t last_index;
};

static_assert(sizeof(struct answer) ==
		      PETAL_SEAL_ANSWER_BYTES + PETAL_REGISTRY_REPORT_BYTES,
	      "an answer has no padding");

/* A connection that C-Raft has yet to get. */
struct petal_registry_link {
	struct petal_registry_transport *transport;
	struct petal_registry_link *next;
	uv_tcp_t *tcp;
	struct raft_uv_connect *dial; /* NULL: C-Raft did not make this call */
	bool asks;                    /* this is our own question */
	bool follows;                 /* it asks for the base */
	uint8_t *base;                /* that is received, or sent */
	size_t base_want;
	size_t base_got;
	uv_write_t write;
	uv_connect_t connect;
	uint64_t deadline_ms;
	uint32_t peer;
	uint32_t want; /* how many bytes to read: a hello or an answer */
	uint32_t got;
	bool closing;
	bool has_tls; /* @tcp leads to a proxy, which only @peer can pass */
	union {
		struct hello hello;
		struct answer answer;
		uint8_t bytes[PETAL_REGISTRY_HELLO_BYTES];
	} in;
	/* The token of the hello that we have sent. */
	uint8_t token[PETAL_SEAL_TOKEN_BYTES];
};

static void count(struct petal_u64 *counter)
{
	petal_add(counter, 1, PETAL_RELAXED);
}

/* The first generation is 0 in all messages, as earlier releases expect. */
static uint32_t generation_write(uint32_t generation)
{
	return htole32(generation == 1 ? 0 : generation);
}

static uint32_t generation_read(uint32_t generation)
{
	return generation == 0 ? 1 : le32toh(generation);
}

static bool is_accepted(const struct petal_registry_link *link)
{
	return link->dial == NULL && !link->asks;
}

static const struct petal_registry_member *
member_find(const struct petal_registry_transport *transport, uint32_t node)
{
	for (unsigned i = 0; i < transport->member_count; i++)
		if (transport->members[i].node == node)
			return &transport->members[i];
	return NULL;
}

const char *petal_registry_transport_address(
	const struct petal_registry_transport *transport, uint32_t node)
{
	const struct petal_registry_member *member =
		member_find(transport, node);

	return member == NULL ? NULL : member->address;
}

static void maybe_closed(struct petal_registry_transport *transport)
{
	raft_uv_transport_close_cb cb = transport->close_cb;

	if (!transport->closing || transport->handles > 0 ||
	    transport->links != NULL)
		return;
	transport->close_cb = NULL;
	if (cb != NULL)
		cb(&transport->base);
}

static void link_remove(struct petal_registry_link *link)
{
	struct petal_registry_transport *transport = link->transport;
	struct petal_registry_link **at = &transport->links;

	while (*at != link)
		at = &(*at)->next;
	*at = link->next;
	if (transport->links == NULL && !transport->closing)
		uv_timer_stop(&transport->sweep);
}

static void link_closed(uv_handle_t *handle)
{
	struct petal_registry_link *link = handle->data;
	struct petal_registry_transport *transport = link->transport;

	link_remove(link);
	if (link->dial != NULL)
		link->dial->cb(link->dial, NULL,
			       transport->closing ? RAFT_CANCELED
						  : RAFT_NOCONNECTION);
	raft_free(link->tcp);
	free(link->base);
	free(link);
	maybe_closed(transport);
}

/* Ends a connection. @reason is the counter of the reason, or NULL. */
static void link_fail(struct petal_registry_link *link,
		      struct petal_u64 *reason)
{
	if (link->closing)
		return;
	link->closing = true;
	if (reason != NULL)
		count(reason);
	uv_close((uv_handle_t *)link->tcp, link_closed);
}

static void sweep_cb(uv_timer_t *timer)
{
	struct petal_registry_transport *transport = timer->data;
	uint64_t now_ms = uv_now(transport->loop);

	for (struct petal_registry_link *link = transport->links; link != NULL;
	     link = link->next)
		if (now_ms >= link->deadline_ms)
			link_fail(link, &transport->counters.timed_out);
}

/*
 * Makes room for an accepted connection. Connections that are closing do not
 * count.
 */
static void evict_oldest(struct petal_registry_transport *transport)
{
	struct petal_registry_link *oldest = NULL;
	unsigned open = 0;

	for (struct petal_registry_link *link = transport->links; link != NULL;
	     link = link->next) {
		if (!is_accepted(link) || link->closing)
			continue;
		if (oldest == NULL)
			oldest = link;
		open++;
	}
	PETAL_INVARIANT("transport.half_open_is_bounded",
			open <= PETAL_REGISTRY_HALF_OPEN_MAX);
	if (open >= PETAL_REGISTRY_HALF_OPEN_MAX)
		link_fail(oldest, &transport->counters.evicted);
}

static struct petal_registry_link *
link_new(struct petal_registry_transport *transport,
	 struct raft_uv_connect *dial)
{
	struct petal_registry_link *link = calloc(1, sizeof(*link));
	struct petal_registry_link **at = &transport->links;

	if (link == NULL)
		return NULL;
	link->tcp = raft_malloc(sizeof(*link->tcp));
	if (link->tcp == NULL || uv_tcp_init(transport->loop, link->tcp) != 0) {
		raft_free(link->tcp);
		free(link);
		return NULL;
	}
	link->tcp->data = link;
	link->connect.data = link;
	link->transport = transport;
	link->dial = dial;
	link->deadline_ms = uv_now(transport->loop) + PETAL_REGISTRY_HELLO_MS;
	if (transport->links == NULL)
		uv_timer_start(&transport->sweep, sweep_cb, SWEEP_MS, SWEEP_MS);
	while (*at != NULL)
		at = &(*at)->next;
	*at = link;
	return link;
}

/*
 * Sets options by which a vanished peer is noticed, because C-Raft has no check
 * for that.
 */
static void link_tune(struct petal_registry_link *link)
{
	uv_os_fd_t fd;

	if (uv_fileno((uv_handle_t *)link->tcp, &fd) == 0)
		net_keep_alive(fd, KEEPALIVE_S, 1, 10, UNACKED_MS);
}

static bool link_write(struct petal_registry_link *link, void *bytes,
		       unsigned length)
{
	uv_buf_t buf = uv_buf_init(bytes, length);

	/* A new connection has a send buffer that is many times larger. */
	return uv_try_write((uv_stream_t *)link->tcp, &buf, 1) == (int)length;
}

/* C-Raft closes its streams without a word. Then the descriptor may be another file. */
static bool is_open(const struct petal_registry_stream *stream)
{
	struct stat now;

	return stream->pin.node != 0 && fstat(stream->fd, &now) == 0 &&
	       S_ISSOCK(now.st_mode) && now.st_ino == stream->inode;
}

/* Ends the streams of nodes whose keys are not valid any more. */
static void watch_cb(uv_timer_t *timer)
{
	struct petal_registry_transport *transport = timer->data;
	char error[PETAL_CONFIG_ERROR_BYTES];

	petal_keyring_follow(&transport->keyring, error);
	for (unsigned i = 0; i < PETAL_REGISTRY_STREAMS_MAX; i++) {
		struct petal_registry_stream *stream = &transport->streams[i];

		if (!petal_keyring_has_lost(&transport->keyring, &stream->pin))
			continue;
		if (is_open(stream))
			shutdown(stream->fd, SHUT_RDWR);
		stream->pin.node = 0;
	}
}

/* Notes a stream for watch_cb(). Returns false if there is no room. */
static bool link_watch(struct petal_registry_link *link)
{
	struct petal_registry_transport *transport = link->transport;
	struct petal_registry_stream stream = {
		.pin = petal_keyring_pin(&transport->keyring, link->peer),
	};
	struct stat file;

	if (stream.pin.node == 0)
		return true;
	if (uv_fileno((uv_handle_t *)link->tcp, &stream.fd) != 0 ||
	    fstat(stream.fd, &file) < 0)
		return false;
	stream.inode = file.st_ino;
	for (unsigned i = 0; i < PETAL_REGISTRY_STREAMS_MAX; i++) {
		if (!is_open(&transport->streams[i])) {
			transport->streams[i] = stream;
			return true;
		}
	}
	return false;
}

/*
 * Gives the stream to C-Raft, because both sides have proved that they have the
 * key.
 */
static void link_hand_over(struct petal_registry_link *link)
{
	struct petal_registry_transport *transport = link->transport;
	uv_stream_t *stream = (uv_stream_t *)link->tcp;

	if (!link_watch(link)) {
		link_fail(link, &transport->counters.evicted);
		return;
	}
	uv_read_stop(stream);
	link_remove(link);
	if (link->dial != NULL) {
		count(&transport->counters.dialled);
		link->dial->cb(link->dial, stream, 0);
	} else {
		count(&transport->counters.accepted);
		transport->accept_cb(
			&transport->base, link->peer,
			member_find(transport, link->peer)->address, stream);
	}
	free(link);
}

static void handle_closed(uv_handle_t *handle)
{
	struct petal_registry_transport *transport = handle->data;

	transport->handles--;
	maybe_closed(transport);
}

static void replaced_closed(uv_handle_t *handle)
{
	handle_closed(handle);
	raft_free(handle);
}

/* Puts a proxy between the link and its socket. @token is that of the hello. */
static bool link_secure(struct petal_registry_link *link, const uint8_t *token)
{
	struct petal_registry_transport *transport = link->transport;
	uv_tcp_t *inner = raft_malloc(sizeof(*inner));
	uint8_t key[TLS_PSK_KEY_BYTES];
	uv_os_fd_t fd;

	if (inner == NULL || uv_fileno((uv_handle_t *)link->tcp, &fd) != 0 ||
	    uv_tcp_init(transport->loop, inner) != 0) {
		raft_free(inner);
		return false;
	}
	keyring_psk(&transport->keyring, transport->cluster,
		    is_accepted(link) ? transport->node : link->peer, token,
		    key);
	fd = registry_proxy_open(&transport->proxies, transport->loop, fd,
				 !is_accepted(link), key);
	explicit_bzero(key, sizeof(key));
	link->tcp->data = transport;
	transport->handles++;
	uv_close((uv_handle_t *)link->tcp, replaced_closed);
	link->tcp = inner;
	inner->data = link;
	link->has_tls = true;
	link->deadline_ms = uv_now(transport->loop) + PETAL_REGISTRY_HELLO_MS;
	if (fd < 0 || uv_tcp_open(inner, fd) == 0)
		return fd >= 0;
	close(fd);
	return false;
}

/* Whether our next or unanswered hello is the one that asks for TLS. */
static bool asks_for_tls(const struct petal_registry_link *link)
{
	return link->transport->keyring.encrypt != PETAL_ENCRYPT_NO &&
	       !link->has_tls;
}

/* Whether such a hello may come on this connection. */
static bool is_in_place(const struct petal_registry_link *link,
			const struct hello *hello)
{
	bool is_tls = le32toh(hello->version) == HELLO_TLS;

	if (link->has_tls)
		return !is_tls && le32toh(hello->from) == link->peer;
	return is_tls || link->transport->keyring.encrypt != PETAL_ENCRYPT_YES;
}

static int link_read(struct petal_registry_link *link, uint32_t want);
static void hello_begin(struct petal_registry_link *link);

/* Whether the caller has proved that it is this node, and has the key. */
static bool hello_check(struct petal_registry_transport *transport,
			const struct hello *hello)
{
	static const uint8_t zero[sizeof(hello->zero)];
	struct petal_seal_now now = petal_seal_clock_now(
		&transport->clock, petal_clock_realtime_ns(),
		petal_clock_now_ns());
	uint32_t from;

	if (le32toh(hello->magic) != HELLO_MAGIC ||
	    le32toh(hello->version) < HELLO_VERSION ||
	    le32toh(hello->version) > HELLO_TLS ||
	    le32toh(hello->to) != transport->node)
		return false;
	if (petal_keyring_token_check(&transport->keyring, transport->cluster,
				      hello->token, &now, &transport->replay,
				      &from) != 0)
		return false;
	return from != transport->node && from == le32toh(hello->from) &&
	       memchr(hello->address, 0, sizeof(hello->address)) != NULL &&
	       memcmp(hello->zero, zero, sizeof(zero)) == 0;
}

/* A hello has the numbers in place of a longer name. */
static bool fits_hello(const char *address)
{
	return strlen(address) < PETAL_REGISTRY_HELLO_ADDRESS_BYTES;
}

/* Whether the caller is a member, at the address in our list. */
static bool is_member(const struct petal_registry_transport *transport,
		      const struct hello *hello)
{
	const struct petal_registry_member *member =
		member_find(transport, le32toh(hello->from));

	return member != NULL && (!fits_hello(member->address) ||
				  strcmp(hello->address, member->address) == 0);
}

/* Whether the caller seems to be a removed node. Its key is revoked, so it cannot prove that. */
static bool is_removed(const struct petal_registry_transport *transport,
		       const struct hello *hello)
{
	return transport->keyring.has_pair &&
	       !petal_load(transport->is_withheld, PETAL_RELAXED) &&
	       le32toh(hello->magic) == HELLO_MAGIC &&
	       le32toh(hello->to) == transport->node &&
	       generation_read(hello->generation) < transport->generation &&
	       le32toh(hello->from) <= transport->last_node &&
	       member_find(transport, le32toh(hello->from)) == NULL;
}

/*
 * The proof of a removal is the answer that another cluster would give to the token, as in
 * keyring_psk(). So it holds only for this token, which names the caller, and for this generation.
 */
static void removal_cluster(const struct petal_registry_transport *transport,
			    uint32_t generation,
			    uint8_t ret_cluster[PETAL_SEAL_CLUSTER_BYTES])
{
	memcpy(ret_cluster, transport->cluster, PETAL_SEAL_CLUSTER_BYTES);
	ret_cluster[2] ^= 0xff;
	for (unsigned i = 0; i < sizeof(generation); i++)
		ret_cluster[4 + i] ^= (uint8_t)(generation >> 8 * i);
}

/* Our list lacks the caller's public key, so the proof uses the one in the hello. */
static void removal_prove(const struct petal_registry_transport *transport,
			  const struct hello *hello,
			  uint8_t ret_proof[PETAL_SEAL_ANSWER_BYTES])
{
	struct petal_keyring keyring = transport->keyring;
	struct petal_roster_entry *entry = &keyring.roster.entries[0];
	uint8_t cluster[PETAL_SEAL_CLUSTER_BYTES];

	/* If the token names another caller than the hello, the keyring finds no key. */
	keyring.has_cluster_key = false;
	keyring.roster.count = 1;
	snprintf(entry->name, sizeof(entry->name), "%" PRIu32,
		 le32toh(hello->from));
	memcpy(entry->key, hello->address, sizeof(entry->key));
	removal_cluster(transport, generation_read(hello->generation), cluster);
	petal_keyring_answer_make(&keyring, cluster, transport->node,
				  hello->token, ret_proof);
	petal_keyring_fini(&keyring);
}

static void removal_tell(struct petal_registry_link *link)
{
	const struct hello *hello = &link->in.hello;
	uint8_t answer[] = REMOVED;

	if (le32toh(hello->version) == HELLO_TLS)
		removal_prove(link->transport, hello, answer);
	link_write(link, answer, PETAL_SEAL_ANSWER_BYTES);
}

/* Whether the answer to our hello says that we were removed. */
static bool removal_is_told(const struct petal_registry_link *link)
{
	const struct petal_registry_transport *transport = link->transport;
	uint8_t cluster[PETAL_SEAL_CLUSTER_BYTES];

	if (!transport->keyring.has_pair || link->got < PETAL_SEAL_ANSWER_BYTES)
		return false;
	if (!asks_for_tls(link))
		return memcmp(link->in.bytes, REMOVED,
			      PETAL_SEAL_ANSWER_BYTES) == 0;
	removal_cluster(transport, transport->generation, cluster);
	return petal_keyring_answer_check(&transport->keyring, cluster,
					  link->peer, link->token,
					  link->in.answer.seal) == 0;
}

/* Sends our report, and ends the connection. */
static void question_answer(struct petal_registry_link *link,
			    struct answer *answer)
{
	struct petal_registry_transport *transport = link->transport;
	struct registry_report report;

	transport->tell(transport->owner, &report);
	answer->standing = htole32(report.standing);
	answer->generation = generation_write(report.generation);
	answer->term = htole64(report.term);
	answer->last_index = htole64(report.last_index);
	link_fail(link, link_write(link, answer, sizeof(*answer))
				? &transport->counters.accepted
				: &transport->counters.refused);
}

static void base_sent(uv_write_t *write, int status)
{
	struct petal_registry_link *link = write->data;
	struct petal_registry_links *counters = &link->transport->counters;

	link_fail(link, status == 0 ? &counters->accepted : &counters->refused);
}

/* Sends our base behind the answer. The connection ends after that. */
static void base_answer(struct petal_registry_link *link, struct answer *answer)
{
	struct petal_registry_transport *transport = link->transport;
	size_t length;
	uint8_t *base = transport->tell_base(transport->owner, &length);
	uv_buf_t buf;

	answer->standing = htole32(REGISTRY_VOTER);
	answer->generation = generation_write(transport->generation);
	answer->term = htole64(length);
	link->base = malloc(sizeof(*answer) + length);
	if (link->base != NULL) {
		memcpy(link->base, answer, sizeof(*answer));
		if (length > 0)
			memcpy(link->base + sizeof(*answer), base, length);
	}
	free(base);
	/* Nothing more is read, and there would be no room for it. */
	uv_read_stop((uv_stream_t *)link->tcp);
	link->deadline_ms = uv_now(transport->loop) + PETAL_REGISTRY_BASE_MS;
	link->write.data = link;
	buf = uv_buf_init((char *)link->base,
			  (unsigned)(sizeof(*answer) + length));
	if (link->base == NULL ||
	    uv_write(&link->write, (uv_stream_t *)link->tcp, &buf, 1,
		     base_sent) != 0)
		link_fail(link, &transport->counters.refused);
}

static void hello_received(struct petal_registry_link *link)
{
	struct petal_registry_transport *transport = link->transport;
	const struct hello *hello = &link->in.hello;
	uint32_t generation = generation_read(hello->generation);
	struct answer answer = { .standing = 0 };

	if (!is_in_place(link, hello)) {
		link_fail(link, &transport->counters.refused);
		return;
	}
	if (!hello_check(transport, hello)) {
		if (is_removed(transport, hello))
			removal_tell(link);
		link_fail(link, &transport->counters.refused);
		return;
	}
	link->peer = le32toh(hello->from);
	petal_keyring_answer_make(&transport->keyring, transport->cluster,
				  transport->node, hello->token, answer.seal);
	if (le32toh(hello->version) == HELLO_TLS) {
		if (!link_write(link, answer.seal, sizeof(answer.seal)) ||
		    !link_secure(link, hello->token) ||
		    link_read(link, PETAL_REGISTRY_HELLO_BYTES) != 0)
			link_fail(link, &transport->counters.refused);
		return;
	}
	if (generation > transport->generation)
		transport->later(transport->owner, link->peer, hello->address);
	if (le32toh(hello->version) == HELLO_BASE) {
		base_answer(link, &answer);
		return;
	}
	if (!is_member(transport, hello)) {
		link_fail(link, &transport->counters.refused);
		return;
	}
	if (le32toh(hello->version) == HELLO_QUESTION) {
		question_answer(link, &answer);
		return;
	}
	/* The member calls again after a heartbeat. */
	if (!transport->admits(transport->owner, link->peer)) {
		link_fail(link, NULL);
		return;
	}
	if (generation != transport->generation ||
	    transport->accept_cb == NULL ||
	    !link_write(link, answer.seal, sizeof(answer.seal))) {
		link_fail(link, &transport->counters.refused);
		return;
	}
	link_hand_over(link);
}

static void report_received(struct petal_registry_link *link)
{
	struct petal_registry_transport *transport = link->transport;
	const struct answer *answer = &link->in.answer;
	const struct registry_report report = {
		.standing = le32toh(answer->standing),
		.generation = generation_read(answer->generation),
		.term = le64toh(answer->term),
		.last_index = le64toh(answer->last_index),
	};

	if (report.standing < REGISTRY_EMPTY ||
	    report.standing > REGISTRY_JOINING || report.term > INT64_MAX) {
		link_fail(link, &transport->counters.dial_refused);
		return;
	}
	link_fail(link, &transport->counters.dialled);
	transport->heard(transport->owner, link->peer, &report);
}

/* The base follows, if the other node has a later one. */
static void base_begin(struct petal_registry_link *link)
{
	struct petal_registry_transport *transport = link->transport;
	const struct answer *answer = &link->in.answer;
	uint64_t length = le64toh(answer->term);

	if (generation_read(answer->generation) > transport->generation &&
	    length > 0 && length <= PETAL_REGISTRY_BASE_MAX)
		link->base = malloc(length);
	if (link->base == NULL) {
		link_fail(link, &transport->counters.dialled);
		return;
	}
	link->base_want = length;
	link->deadline_ms = uv_now(transport->loop) + PETAL_REGISTRY_BASE_MS;
}

static void base_received(struct petal_registry_link *link)
{
	struct petal_registry_transport *transport = link->transport;

	link_fail(link, &transport->counters.dialled);
	transport->heard_base(transport->owner,
			      generation_read(link->in.answer.generation),
			      link->base, link->base_want);
}

static void tls_answered(struct petal_registry_link *link)
{
	if (link_secure(link, link->token))
		hello_begin(link);
	else
		link_fail(link, &link->transport->counters.dial_failed);
}

static void answer_received(struct petal_registry_link *link)
{
	struct petal_registry_transport *transport = link->transport;

	if (petal_keyring_answer_check(&transport->keyring, transport->cluster,
				       link->peer, link->token,
				       link->in.answer.seal) != 0)
		link_fail(link, &transport->counters.dial_refused);
	else if (asks_for_tls(link))
		tls_answered(link);
	else if (link->follows)
		base_begin(link);
	else if (link->asks)
		report_received(link);
	else
		link_hand_over(link);
}

/* Reads exactly the missing bytes, because all later ones are for C-Raft. */
static void alloc_cb(uv_handle_t *handle, size_t suggested, uv_buf_t *buf)
{
	struct petal_registry_link *link = handle->data;

	(void)suggested;
	if (link->base != NULL)
		*buf = uv_buf_init(
			(char *)link->base + link->base_got,
			(unsigned)(link->base_want - link->base_got));
	else
		*buf = uv_buf_init((char *)link->in.bytes + link->got,
				   link->want - link->got);
}

static void read_cb(uv_stream_t *stream, ssize_t got, const uv_buf_t *buf)
{
	struct petal_registry_link *link = stream->data;
	struct petal_registry_transport *transport = link->transport;

	(void)buf;
	if (got == 0)
		return;
	if (got < 0) {
		link_fail(link, is_accepted(link)
					? &transport->counters.refused
					: &transport->counters.dial_failed);
		return;
	}
	if (link->base != NULL) {
		link->base_got += (size_t)got;
		if (link->base_got == link->base_want)
			base_received(link);
		return;
	}
	link->got += (uint32_t)got;
	if (!is_accepted(link) && removal_is_told(link))
		transport->removed(transport->owner);
	if (link->got < link->want)
		return;
	if (is_accepted(link))
		hello_received(link);
	else
		answer_received(link);
}

static int link_read(struct petal_registry_link *link, uint32_t want)
{
	link->want = want;
	link->got = 0;
	return uv_read_start((uv_stream_t *)link->tcp, alloc_cb, read_cb);
}

static void listen_cb(uv_stream_t *listener, int status)
{
	struct petal_registry_transport *transport = listener->data;
	struct petal_registry_link *link;

	if (status != 0 || transport->closing)
		return;
	evict_oldest(transport);
	link = link_new(transport, NULL);
	if (link == NULL)
		return;
	if (uv_accept(listener, (uv_stream_t *)link->tcp) != 0) {
		link_fail(link, &transport->counters.refused);
		return;
	}
	link_tune(link);
	if (link_read(link, PETAL_REGISTRY_HELLO_BYTES) != 0)
		link_fail(link, &transport->counters.refused);
}

static bool hello_send(struct petal_registry_link *link)
{
	struct petal_registry_transport *transport = link->transport;
	struct hello hello = {
		.magic = htole32(HELLO_MAGIC),
		.version = htole32(asks_for_tls(link) ? HELLO_TLS
				   : link->follows    ? HELLO_BASE
				   : link->asks       ? HELLO_QUESTION
						      : HELLO_VERSION),
		.from = htole32(transport->node),
		.to = htole32(link->peer),
		.generation = generation_write(transport->generation),
	};
	const char *address = member_find(transport, transport->node)->address;

	if (!fits_hello(address))
		address = transport->own;
	if (asks_for_tls(link))
		memcpy(hello.address, transport->keyring.public_key,
		       sizeof(transport->keyring.public_key));
	else
		memcpy(hello.address, address,
		       strnlen(address, sizeof(hello.address) - 1));
	petal_keyring_token_make(
		&transport->keyring, transport->cluster, link->peer,
		petal_seal_clock_call(&transport->clock,
				      petal_clock_realtime_ns(),
				      petal_clock_now_ns()),
		hello.token);
	memcpy(link->token, hello.token, sizeof(link->token));
	return link_write(link, &hello, sizeof(hello));
}

static void hello_begin(struct petal_registry_link *link)
{
	if (!hello_send(link) ||
	    link_read(link, link->asks && !asks_for_tls(link)
				    ? sizeof(struct answer)
				    : PETAL_SEAL_ANSWER_BYTES) != 0)
		link_fail(link, &link->transport->counters.dial_failed);
}

static void connect_cb(uv_connect_t *connect, int status)
{
	struct petal_registry_link *link = connect->data;
	struct petal_registry_transport *transport = link->transport;

	if (link->closing)
		return;
	if (status != 0) {
		link_fail(link, &transport->counters.dial_failed);
		return;
	}
	link_tune(link);
	hello_begin(link);
}

/* The functions of struct raft_uv_transport. */

static int transport_init(struct raft_uv_transport *base, raft_id id,
			  const char *address)
{
	(void)base;
	(void)id;
	(void)address;
	return 0;
}

int petal_registry_transport_listen(struct petal_registry_transport *transport)
{
	struct sockaddr_storage storage;
	int err;

	if (transport->listening)
		return 0;
	/* Only the first call waits for the resolver, before the loop has its thread. */
	if (transport->own[0] == '\0')
		petal_host_resolve(
			member_find(transport, transport->node)->address, true,
			transport->own);
	err = petal_host_address(transport->own, &storage) < 0 ? -EADDRNOTAVAIL
							       : 0;
	if (err == 0)
		err = uv_tcp_bind(&transport->listener,
				  (struct sockaddr *)&storage, 0);
	if (err == 0)
		err = uv_listen((uv_stream_t *)&transport->listener, BACKLOG,
				listen_cb);
	transport->listening = err == 0;
	transport->error = err; /* libuv returns -errno */
	return err;
}

static int transport_listen(struct raft_uv_transport *base,
			    raft_uv_accept_cb cb)
{
	struct petal_registry_transport *transport = base->impl;

	transport->accept_cb = cb;
	return petal_registry_transport_listen(transport) == 0 ? 0 : RAFT_IOERR;
}

/* Begins a connection. connect_cb() handles later errors. */
static void link_dial(struct petal_registry_link *link, uint32_t peer,
		      const char *address)
{
	char numeric[PETAL_HOST_ADDRESS_BYTES];
	struct sockaddr_storage storage;

	link->peer = peer;
	if (petal_names_find(address, numeric) < 0 ||
	    petal_host_address(numeric, &storage) < 0 ||
	    uv_tcp_connect(&link->connect, link->tcp,
			   (const struct sockaddr *)&storage, connect_cb) != 0)
		link_fail(link, &link->transport->counters.dial_failed);
}

static void ask_at(struct petal_registry_transport *transport, uint32_t node,
		   const char *address, bool follows)
{
	struct petal_registry_link *link;

	if (transport->closing)
		return;
	link = link_new(transport, NULL);
	if (link == NULL)
		return;
	link->asks = true;
	link->follows = follows;
	link_dial(link, node, address);
}

void petal_registry_transport_ask(struct petal_registry_transport *transport,
				  uint32_t node)
{
	const struct petal_registry_member *member =
		member_find(transport, node);

	if (member != NULL)
		ask_at(transport, node, member->address, false);
}

void petal_registry_transport_follow(struct petal_registry_transport *transport,
				     uint32_t node, const char *address)
{
	ask_at(transport, node, address, true);
}

static int transport_connect(struct raft_uv_transport *base,
			     struct raft_uv_connect *req, raft_id id,
			     const char *address, raft_uv_connect_cb cb)
{
	struct petal_registry_transport *transport = base->impl;
	struct petal_registry_link *link;

	if (transport->closing)
		return RAFT_CANCELED;
	/* C-Raft's own address is the one with which the log began. */
	address = petal_registry_transport_address(transport, (uint32_t)id);
	if (address == NULL)
		return RAFT_INVALID;
	link = link_new(transport, req);
	if (link == NULL)
		return RAFT_NOMEM;
	req->cb = cb;
	link_dial(link, (uint32_t)id, address);
	return 0;
}

static void transport_close(struct raft_uv_transport *base,
			    raft_uv_transport_close_cb cb)
{
	struct petal_registry_transport *transport = base->impl;

	transport->closing = true;
	transport->close_cb = cb;
	uv_close((uv_handle_t *)&transport->listener, handle_closed);
	uv_close((uv_handle_t *)&transport->sweep, handle_closed);
	uv_close((uv_handle_t *)&transport->watch, handle_closed);
	for (struct petal_registry_link *link = transport->links; link != NULL;
	     link = link->next)
		link_fail(link, NULL);
	registry_proxies_close(&transport->proxies);
	if (!transport->goes_on)
		petal_keyring_fini(&transport->keyring);
}

static void handles_open(struct petal_registry_transport *transport)
{
	/*
	 * These cannot fail, because no socket is made before the address is
	 * known.
	 */
	uv_tcp_init(transport->loop, &transport->listener);
	uv_timer_init(transport->loop, &transport->sweep);
	transport->listener.data = transport;
	transport->sweep.data = transport;
	uv_timer_init(transport->loop, &transport->watch);
	transport->watch.data = transport;
	transport->handles = 3;
	if (transport->keyring.has_pair)
		uv_timer_start(&transport->watch, watch_cb, WATCH_MS, WATCH_MS);
}

void petal_registry_transport_reopen(struct petal_registry_transport *transport)
{
	transport->goes_on = false;
	if (!transport->closing)
		return;
	transport->closing = false;
	transport->listening = false;
	transport->accept_cb = NULL;
	handles_open(transport);
}

void petal_registry_transport_init(struct petal_registry_transport *transport,
				   uv_loop_t *loop,
				   const struct petal_registry_options *options)
{
	craft_transport_init(&transport->base);
	transport->base.impl = transport;
	transport->base.init = transport_init;
	transport->base.listen = transport_listen;
	transport->base.connect = transport_connect;
	transport->base.close = transport_close;
	transport->loop = loop;
	transport->node = options->node;
	petal_seal_clock_open(&transport->clock, petal_clock_realtime_ns(),
			      petal_clock_now_ns());
	transport->member_count = options->member_count;
	memcpy(transport->members, options->members,
	       options->member_count * sizeof(transport->members[0]));
	memcpy(transport->cluster, options->cluster,
	       sizeof(transport->cluster));
	if (!transport->keyring.has_pair && !transport->keyring.has_cluster_key)
		petal_keyring_init(&transport->keyring, options->node,
				   options->key);
	petal_keyring_narrow(&transport->keyring, "registry");
	handles_open(transport);
}

void petal_registry_transport_fini(struct petal_registry_transport *transport)
{
	transport->goes_on = false;
	if (!transport->closing)
		transport_close(&transport->base, NULL);
	petal_keyring_fini(&transport->keyring);
}
