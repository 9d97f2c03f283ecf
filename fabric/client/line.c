/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/client/line.h"

#include <errno.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "shm/clock.h"
#include "shm/crc32c.h"

/* The most that one call reads, so that one connection cannot delay the others. */
#define READ_BYTES 65536u
#define SEAL_BYTES 262144u
#define RECORD_BYTES 16384u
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
	if (line->err == 0)
		line->tls_error = line->tls->strerror(code);
	return fail(line, -EPROTO);
}

/* Returns room for @length more bytes, or NULL. */
static uint8_t *reserve(struct line *line, struct net_bytes *bytes,
			size_t length)
{
	uint8_t *to = bytes_reserve(bytes, bytes->at || length > RECORD_BYTES
						   ? length
						   : RECORD_BYTES);

	if (!to)
		fail(line, -ENOMEM);
	return to;
}

static bool append(struct line *line, struct net_bytes *bytes, const void *from,
		   size_t length)
{
	if (bytes_append(bytes, from, length))
		return true;
	fail(line, -ENOMEM);
	return false;
}

void line_fini(struct line *line)
{
	if (line->fd >= 0)
		close(line->fd);
	line->fd = -1;
	bytes_free(&line->in);
	bytes_free(&line->out);
	bytes_free(&line->wire);
}

int line_greet(struct line *line, uint32_t flags)
{
	static const int options[][3] = {
		{ IPPROTO_TCP, TCP_NODELAY, 1 },
		{ SOL_SOCKET, SO_KEEPALIVE, 1 },
		{ IPPROTO_TCP, TCP_KEEPIDLE, IDLE_S },
		{ IPPROTO_TCP, TCP_KEEPINTVL, 1 },
		{ IPPROTO_TCP, TCP_KEEPCNT, LINE_DEAD_S - WATCHED_IDLE_S },
		/* Keeps the probes of a closed receive window frequent. */
		{ IPPROTO_TCP, TCP_RTO_MAX_MS, 3000 },
	};

	for (size_t i = 0; i < sizeof(options) / sizeof(options[0]); i++)
		setsockopt(line->fd, options[i][0], options[i][1],
			   &options[i][2], sizeof(int));
	memcpy(line->mine.magic, FRAME_MAGIC, sizeof(line->mine.magic));
	line->mine.version = FRAME_VERSION;
	line->mine.flags = flags;
	randombytes_buf(line->mine.nonce, sizeof(line->mine.nonce));
	append(line, &line->wire, &line->mine, sizeof(line->mine));
	return line_write(line) < 0 ? line->err : 0;
}

void line_watch_peer(const struct line *line)
{
	setsockopt(line->fd, IPPROTO_TCP, TCP_KEEPIDLE,
		   &(int){ WATCHED_IDLE_S }, sizeof(int));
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

static ssize_t push(gnutls_transport_ptr_t pointer, const void *bytes,
		    size_t length)
{
	struct line *line = pointer;

	if (append(line, &line->wire, bytes, length))
		return (ssize_t)length;
	line->tls->transport_set_errno(line->session, ENOMEM);
	return -1;
}

static ssize_t pull(gnutls_transport_ptr_t pointer, void *bytes, size_t length)
{
	struct line *line = pointer;

	if (line->raw_length == 0) {
		line->tls->transport_set_errno(line->session, EAGAIN);
		return -1;
	}
	if (length > line->raw_length)
		length = line->raw_length;
	memcpy(bytes, line->raw, length);
	line->raw += length;
	line->raw_length -= length;
	return (ssize_t)length;
}

static int pull_wait(gnutls_transport_ptr_t pointer, unsigned timeout_ms)
{
	const struct line *line = pointer;

	(void)timeout_ms;
	return line->raw_length > 0;
}

static void shake(struct line *line)
{
	size_t left;
	int code;

	do {
		left = line->raw_length;
		code = line->tls->handshake(line->session);
	} while (code != 0 && !line->tls->error_is_fatal(code) &&
		 line->raw_length > 0 && line->raw_length < left);
	if (code == 0 &&
	    line->tls->protocol_get_version(line->session) != GNUTLS_TLS1_3)
		code = GNUTLS_E_UNSUPPORTED_VERSION_PACKET;
	if (code == 0)
		line->is_shaking = false;
	else if (line->tls->error_is_fatal(code) || line->raw_length > 0)
		fail_tls(line, code);
}

void line_secure(struct line *line, const struct tls *tls,
		 gnutls_session_t session)
{
	line->tls = tls;
	line->session = session;
	line->is_shaking = true;
	tls->handshake_set_timeout(session, 0);
	tls->transport_set_ptr(session, line);
	tls->transport_set_push_function(session, push);
	tls->transport_set_pull_function(session, pull);
	tls->transport_set_pull_timeout_function(session, pull_wait);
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
	if (line->session &&
	    line->tls->prf_rfc5705(line->session, strlen(EXPORTER), EXPORTER, 0,
				   NULL, sizeof(text.exported),
				   text.exported) != 0)
		randombytes_buf(text.exported, sizeof(text.exported));
	crypto_auth_hmacsha256_init(&state, (const uint8_t *)secret,
				    strlen(secret));
	crypto_auth_hmacsha256_update(&state, (const uint8_t *)&text,
				      sizeof(text));
	crypto_auth_hmacsha256_final(&state, ret_proof);
}

static void unseal(struct line *line)
{
	while (line->err == 0 &&
	       (line->raw_length > 0 ||
		line->tls->record_check_pending(line->session) > 0)) {
		uint8_t *to = reserve(line, &line->in, RECORD_BYTES);
		size_t left = line->raw_length;
		ssize_t got = to ? line->tls->record_recv(line->session, to,
							  RECORD_BYTES)
				 : GNUTLS_E_MEMORY_ERROR;

		if (got > 0)
			line->in.end += (size_t)got;
		else if (got == 0)
			fail(line, -EPIPE);
		else if (got != GNUTLS_E_AGAIN || line->raw_length == left)
			fail_tls(line, (int)got);
	}
}

int line_read(struct line *line)
{
	uint8_t raw[READ_BYTES];
	ssize_t got = receive(line, raw, sizeof(raw));

	if (got <= 0)
		return (int)got;
	if (!line->session)
		return append(line, &line->in, raw, (size_t)got) ? 0 : -ENOMEM;
	line->raw = raw;
	line->raw_length = (size_t)got;
	if (line->is_shaking)
		shake(line);
	if (!line->is_shaking)
		unseal(line);
	line->raw = NULL;
	line->raw_length = 0;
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
	return result;
}

void *line_frame(struct line *line, enum frame_type type, size_t length)
{
	struct frame_head *head =
		(void *)reserve(line, &line->out, sizeof(*head) + length);

	if (!head)
		return NULL;
	*head = (struct frame_head){ (uint32_t)length, type };
	line->out.end += sizeof(*head) + length;
	return head + 1;
}

void line_note(struct line *line, enum frame_type type, int status,
	       uint32_t value, const char *text)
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

static void seal(struct line *line)
{
	struct net_bytes *out = &line->out;

	for (unsigned tries = 0; line->err == 0 && bytes_used(out) > 0 &&
				 bytes_used(&line->wire) < SEAL_BYTES;) {
		ssize_t done = line->tls->record_send(
			line->session, out->at + out->begin, bytes_used(out));

		if (done > 0)
			out->begin += (size_t)done;
		/* GnuTLS asks for another call after it has changed its keys. */
		else if (done != GNUTLS_E_AGAIN || ++tries == 16)
			fail_tls(line, (int)done);
	}
}

int line_write(struct line *line)
{
	while (line->err == 0) {
		struct net_bytes *next = &line->wire;
		ssize_t sent;

		if (line->session && !line->is_shaking)
			seal(line);
		if (!line->session && bytes_used(next) == 0)
			next = &line->out;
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
	if (bytes_used(&line->out) == 0)
		bytes_free(&line->out);
	bytes_free(&line->wire);
	return line->err;
}
