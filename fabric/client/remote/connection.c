/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/client/remote/connection.h"

#include <errno.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "fabric/net/keepalive.h"
#include "shm/clock.h"
#include "shm/crc32c.h"

/* The most that one call reads, so that one connection cannot delay the others. */
#define READ_BYTES LINE_LONG_BYTES
#define DIRECT_READ_BYTES (1u << 20)
/* A peer must send a part of a frame before that costs the whole memory. */
#define AHEAD_TIMES 16u
#define SEAL_BYTES 262144u
#define FIRST_BYTES 16384u /* of a new buffer for frames */
/* The time before the first keepalive probe of a client, and of a front. */
#define IDLE_S 5
#define WATCHED_IDLE_S 2
#define JIFFIES_NS \
	PETAL_MS(50) /* more than the error of the times in tcp_info */
#define EXPORTER "EXPORTER-petalith-front"
#ifndef TCP_RTO_MAX_MS
#define TCP_RTO_MAX_MS 44 /* Linux 6.15 */
#endif

static int fail(struct line *line, int err)
{
	if (line->err == 0)
		line->err = err;
	return line->err;
}

static int fail_tls(struct line *line, int code)
{
	if (code == GNUTLS_E_PUSH_ERROR || code == GNUTLS_E_MEMORY_ERROR)
		return fail(line, -ENOMEM);
	if (line->err == 0)
		line->tls_error = line->wire.tls->strerror(code);
	return fail(line, -EPROTO);
}

void line_fini(struct line *line)
{
	if (line->fd >= 0)
		close(line->fd);
	line->fd = -1;
	bytes_free(&line->in);
	bytes_free(&line->out);
	bytes_free(&line->wire.out);
}

int line_greet(struct line *line, uint32_t flags)
{
	net_keep_alive(line->fd, IDLE_S, 1, LINE_DEAD_S - WATCHED_IDLE_S, 0);
	/* Keeps the probes of a closed receive window frequent. */
	setsockopt(line->fd, IPPROTO_TCP, TCP_RTO_MAX_MS, &(int){ 3000 },
		   sizeof(int));
	memcpy(line->mine.magic, FRAME_MAGIC, sizeof(line->mine.magic));
	line->mine.version = FRAME_VERSION;
	line->mine.flags = flags;
	randombytes_buf(line->mine.nonce, sizeof(line->mine.nonce));
	if (!bytes_append(&line->wire.out, &line->mine, sizeof(line->mine)))
		return fail(line, -ENOMEM);
	return line_write(line) < 0 ? line->err : 0;
}

void line_watch_peer(const struct line *line)
{
	net_keep_alive(line->fd, WATCHED_IDLE_S, 0, 0, 0);
}

void line_end_by_reset(const struct line *line)
{
	const struct linger none = { .l_onoff = 1 };

	setsockopt(line->fd, SOL_SOCKET, SO_LINGER, &none, sizeof(none));
}

static uint32_t hash_of(const struct sockaddr_storage *address)
{
	const struct sockaddr_in6 *six = (const void *)address;
	const struct sockaddr_in *four = (const void *)address;
	size_t skipped;

	if (address->ss_family == AF_INET)
		return petal_crc32c(four->sin_port, &four->sin_addr,
				    sizeof(four->sin_addr));
	if (address->ss_family != AF_INET6)
		return 0;
	skipped = IN6_IS_ADDR_V4MAPPED(&six->sin6_addr) ? 12 : 0;
	return petal_crc32c(six->sin6_port, six->sin6_addr.s6_addr + skipped,
			    sizeof(six->sin6_addr) - skipped);
}

uint32_t line_ends(const struct line *line)
{
	struct sockaddr_storage own = { 0 }, peer = { 0 };
	socklen_t own_size = sizeof(own), peer_size = sizeof(peer);

	if (getsockname(line->fd, (struct sockaddr *)&own, &own_size) < 0 ||
	    getpeername(line->fd, (struct sockaddr *)&peer, &peer_size) < 0)
		return 0;
	return hash_of(&own) + hash_of(&peer);
}

/* A peer sends no keepalive probes while our own window is closed. */
static bool has_input(const struct line *line)
{
	char bytes[1024];

	return recv(line->fd, bytes, sizeof(bytes), MSG_PEEK | MSG_DONTWAIT) ==
	       (ssize_t)sizeof(bytes);
}

uint64_t line_silence_ns(struct line *line, uint64_t now_ns)
{
	struct tcp_info info = { 0 };
	socklen_t size = sizeof(info);

	if (getsockopt(line->fd, IPPROTO_TCP, TCP_INFO, &info, &size) < 0)
		return 0;
	if (info.tcpi_segs_in != line->segments) {
		/* A probe is a segment that does not count as an acknowledgement. */
		line->has_probes |=
			PETAL_MS(info.tcpi_last_ack_recv) >
				now_ns - line->checked_ns + JIFFIES_NS &&
			info.tcpi_last_data_sent / 1000 - IDLE_S < 2;
		line->segments = info.tcpi_segs_in;
		line->segment_ns = now_ns;
	}
	line->checked_ns = now_ns;
	if (info.tcpi_last_ack_recv < WATCHED_IDLE_S * 1000 + 500)
		return 0;
	/* One probe of a closed window may be in flight after a long pause. */
	if (info.tcpi_retransmits > 1 ||
	    info.tcpi_probes > (info.tcpi_notsent_bytes > 0))
		return PETAL_MS(info.tcpi_last_ack_recv);
	if (info.tcpi_notsent_bytes == 0 ||
	    !(line->is_direct || line->has_probes) ||
	    now_ns < line->segment_ns + PETAL_MS(IDLE_S * 1000 + 500) ||
	    has_input(line))
		return 0;
	return now_ns - line->segment_ns;
}

/* Returns the number of bytes, which may be 0, or an error. */
static ssize_t receive(struct line *line, void *to, size_t most)
{
	ssize_t got = recv(line->fd, to, most, MSG_DONTWAIT);

	if (got > 0) {
		line->received += (size_t)got;
		return got;
	}
	if (got < 0 && (errno == EAGAIN || errno == EINTR))
		return 0;
	return fail(line, got == 0 ? -EPIPE : -errno);
}

int line_read_preamble(struct line *line)
{
	ssize_t got = receive(line, (char *)&line->theirs + line->received,
			      sizeof(line->theirs) - line->received);

	return got < 0 ? (int)got : line->received < sizeof(line->theirs);
}

static void shake(struct line *line)
{
	struct tls_stream *wire = &line->wire;
	int code = tls_stream_shake(wire);

	if (code == 0 &&
	    wire->tls->protocol_get_version(wire->session) != GNUTLS_TLS1_3)
		code = GNUTLS_E_UNSUPPORTED_VERSION_PACKET;
	if (code == 0)
		line->is_shaking = false;
	else if (wire->tls->error_is_fatal(code) || bytes_used(&wire->in) > 0)
		fail_tls(line, code);
}

void line_secure(struct line *line, const struct tls *tls,
		 gnutls_session_t session)
{
	line->is_shaking = true;
	tls_stream_begin(&line->wire, tls, session);
	shake(line);
}

void line_prove(const struct line *line, bool is_front, bool for_front,
		const struct frame_hello *hello, const char *secret,
		uint8_t ret_proof[FRAME_PROOF_BYTES])
{
	struct {
		char role[8];
		struct frame_preamble client, front;
		char exported[32];
		char ring[sizeof(hello->ring)], key_id[sizeof(hello->key_id)];
	} text = { .client = is_front ? line->theirs : line->mine,
		   .front = is_front ? line->mine : line->theirs };
	crypto_auth_hmacsha256_state state;

	strcpy(text.role, for_front ? "front" : "client");
	memcpy(text.ring, hello->ring, sizeof(text.ring));
	memcpy(text.key_id, hello->key_id, sizeof(text.key_id));
	/* A proof without its binding must fail. */
	if (line->wire.session &&
	    line->wire.tls->prf_rfc5705(
		    line->wire.session, strlen(EXPORTER), EXPORTER, 0, NULL,
		    sizeof(text.exported), text.exported) != 0)
		randombytes_buf(text.exported, sizeof(text.exported));
	crypto_auth_hmacsha256_init(&state, (const uint8_t *)secret,
				    strlen(secret));
	crypto_auth_hmacsha256_update(&state, (const uint8_t *)&text,
				      sizeof(text));
	crypto_auth_hmacsha256_final(&state, ret_proof);
}

static void unseal(struct line *line)
{
	int code = tls_stream_unseal(&line->wire, &line->in, false);

	if (code > 0)
		fail(line, -EPIPE);
	else if (code < 0)
		fail_tls(line, code);
}

/* Returns for how many more bytes of a long frame the buffer should have room; 0: it is short. */
static size_t bytes_ahead(const struct line *line)
{
	size_t used = bytes_used(&line->in);
	size_t ahead = MIN(line->missing, AHEAD_TIMES * used);

	return ahead > 0 && used + ahead > READ_BYTES ? ahead : 0;
}

static int read_directly(struct line *line, size_t ahead)
{
	uint8_t *to = bytes_reserve(&line->in, ahead);
	ssize_t got = to ? receive(line, to, MIN(ahead, DIRECT_READ_BYTES))
			 : fail(line, -ENOMEM);

	if (got < 0)
		return (int)got;
	line->in.end += (size_t)got;
	return 0;
}

int line_read(struct line *line)
{
	size_t ahead = bytes_ahead(line);
	uint8_t raw[READ_BYTES];
	ssize_t got;

	line->missing = 0;
	if (ahead > 0 && !line->wire.session)
		return read_directly(line, ahead);
	/* TLS decrypts beyond the end of the frame. */
	if (ahead > 0 && !bytes_reserve(&line->in, ahead + 2 * READ_BYTES))
		return fail(line, -ENOMEM);
	got = receive(line, raw, sizeof(raw));
	if (got <= 0)
		return (int)got;
	if (!line->wire.session)
		return bytes_append(&line->in, raw, (size_t)got)
			       ? 0
			       : fail(line, -ENOMEM);
	line->wire.in = (struct net_bytes){ .at = raw, .end = (size_t)got };
	if (line->is_shaking)
		shake(line);
	if (!line->is_shaking && line->err == 0)
		unseal(line);
	line->wire.in = (struct net_bytes){ 0 };
	return line->err;
}

int line_next(struct line *line, uint32_t most, struct frame *ret_frame)
{
	struct net_bytes *in = &line->in;
	int result;

	if (bytes_used(in) == 0) {
		bytes_free(in);
		return 1;
	}
	result =
		frame_next(in->at + in->begin, bytes_used(in), most, ret_frame);
	if (result == 0)
		in->begin += sizeof(struct frame_head) + ret_frame->length;
	if (result == 1 && bytes_used(in) >= sizeof(struct frame_head)) {
		const struct frame_head *head = (void *)(in->at + in->begin);

		line->missing = sizeof(*head) + head->length - bytes_used(in);
	}
	return result;
}

void *line_keep(struct line *line, size_t *ret_bytes)
{
	const struct net_bytes kept = line->in;
	struct net_bytes rest = { 0 };

	if (bytes_used(&kept) > 0 &&
	    !bytes_append(&rest, kept.at + kept.begin, bytes_used(&kept)))
		return NULL;
	line->in = rest;
	*ret_bytes = kept.room;
	return kept.at;
}

void *line_frame(struct line *line, uint32_t type, size_t length)
{
	size_t room = sizeof(struct frame_head) + length;
	struct frame_head *head = (void *)bytes_reserve(
		&line->out,
		line->out.at || room > FIRST_BYTES ? room : FIRST_BYTES);

	if (!head) {
		fail(line, -ENOMEM);
		return NULL;
	}
	*head = (struct frame_head){ (uint32_t)length, type };
	line->out.end += sizeof(*head) + length;
	return head + 1;
}

void line_note(struct line *line, uint32_t type, int status, uint32_t value,
	       const char *text)
{
	char cut[FRAME_NOTE_MAX];
	struct frame_note *note;

	snprintf(cut, sizeof(cut), "%s", text ? text : "");
	note = line_frame(line, type, sizeof(*note) + frame_text_length(cut));
	if (!note)
		return;
	*note = (struct frame_note){ status, value };
	frame_text_write(note + 1, cut);
}

/* Returns as line_write(). */
static int send_bytes(struct line *line, struct net_bytes *plain)
{
	while (line->err == 0) {
		struct net_bytes *next = &line->wire.out;
		int code = line->wire.session && !line->is_shaking
				   ? tls_stream_seal(&line->wire, plain,
						     SEAL_BYTES)
				   : 0;
		ssize_t sent;

		if (code < 0)
			fail_tls(line, code);
		if (!line->wire.session && bytes_used(next) == 0)
			next = plain;
		if (bytes_used(next) == 0)
			break;
		sent = send(line->fd, next->at + next->begin, bytes_used(next),
			    MSG_DONTWAIT | MSG_NOSIGNAL);
		if (sent < 0 && (errno == EAGAIN || errno == EINTR))
			return 1;
		if (sent < 0)
			return fail(line, -errno);
		next->begin += (size_t)sent;
	}
	return line->err;
}

/* Sends @bytes in place of the next ones of "out". Returns how many have left. */
static size_t send_instead(struct line *line, const void *bytes, size_t length)
{
	struct net_bytes plain = { .at = (uint8_t *)bytes, .end = length };

	send_bytes(line, &plain);
	line->out.begin += length - bytes_used(&plain);
	return length - bytes_used(&plain);
}

void line_fill(struct line *line, const struct frame_gap *gap)
{
	const uint8_t *next = line->out.at + line->out.begin;
	size_t before = (size_t)(gap->to - next), sent = 0;

	if (gap->length >= LINE_LONG_BYTES &&
	    send_instead(line, next, before) == before)
		sent = send_instead(line, gap->bytes, gap->length - 1);
	if (gap->length > 0)
		memcpy(gap->to + sent, (const uint8_t *)gap->bytes + sent,
		       gap->length - sent);
}

int line_write(struct line *line)
{
	int result = send_bytes(line, &line->out);

	if (result == 1)
		return result;
	if (bytes_used(&line->out) == 0)
		bytes_free(&line->out);
	bytes_free(&line->wire.out);
	return result;
}
