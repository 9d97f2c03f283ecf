/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Covers the carriers RDMA (over the provider tcp) and CXL (in a file), through
 * fabric/router/carrier.h. One thread plays both routers, and sleeps as a router
 * does. cxl_test has the caches and the time-outs of CXL.
 */
#include "tests/check.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <poll.h>

#include "fabric/program/provider.h"
#include "fabric/router.h"
#include "fabric/router/cxl.h"
#include "fabric/router/cxl_carrier.h"
#include "fabric/router/rdma.h"
#include "shm/clock.h"

enum { STREAMS = 24, CHUNK = 100000 };

static const char *const nodes[] = { "n1", "n10" };
static const uint8_t key[PETAL_ROUTER_KEY_BYTES] = { 1 };
static uint8_t pattern[CHUNK + 251];

static struct {
	const struct router_carrier *carrier;
	char *folder;
	char path[256], texts[2][300], why[ROUTER_WHY_BYTES];
	/* that of each node, for its listener and its dials */
	struct router_address addresses[2];
	struct router_stream *listeners[2], *streams[STREAMS];
	unsigned fds;
} t;

uint64_t __wrap_petal_clock_realtime_ns(void);

/* The time of day jumps by an hour at each look, so no two routers agree on it. */
uint64_t __wrap_petal_clock_realtime_ns(void)
{
	static uint64_t now_ns = PETAL_S(1700000000);

	return now_ns += PETAL_S(3600);
}

/* Polls all streams, and sleeps, until @goal has one of the bits @wanted. */
static void await(struct router_stream *goal, unsigned wanted)
{
	for (;;) {
		struct pollfd fds[STREAMS];
		uint64_t nap_ns = PETAL_S(3600);
		struct timespec nap;
		unsigned count = 0, found = 0;

		for (unsigned i = 0; i < STREAMS; i++) {
			struct router_stream *s = t.streams[i];

			if (s == NULL)
				continue;
			found |= s->carrier->poll(s, s == goal ? wanted : 0,
						  true);
			fds[count++] = (struct pollfd){ s->fd, POLLIN, 0 };
			if (s->nap_ns != 0 && s->nap_ns < nap_ns)
				nap_ns = s->nap_ns;
		}
		if (found != 0)
			return;
		nap = petal_clock_timespec(nap_ns);
		ppoll(fds, count, &nap, NULL);
	}
}

static struct router_stream *keep(struct router_stream *stream)
{
	unsigned i = 0;

	while (t.streams[i] != NULL)
		assert_true(++i < STREAMS);
	return t.streams[i] = stream;
}

static void hang_up(struct router_stream *stream)
{
	for (unsigned i = 0; i < STREAMS; i++) {
		if (t.streams[i] == stream)
			t.streams[i] = NULL;
	}
	stream->carrier->close(stream, 0);
}

static int listen_at(unsigned node)
{
	int err = t.carrier->listen(&t.addresses[node], &t.listeners[node],
				    t.why);

	if (err == 0)
		keep(t.listeners[node]);
	return err;
}

static struct router_stream *dial(unsigned node, uint32_t lane)
{
	struct router_address address = t.addresses[node];
	struct router_stream *stream;

	address.lane = lane;
	if (t.carrier->has_hosts)
		((struct sockaddr_in *)&address.socket)->sin_port = htons(
			strtoul(strchr(t.listeners[!node]->address, ':') + 1,
				NULL, 10));
	assert_ok(t.carrier->dial(&address, &stream, t.why));
	return keep(stream);
}

static void join(unsigned node, uint32_t lane, struct router_stream *ends[2])
{
	ends[0] = dial(node, lane);
	await(t.listeners[!node], ROUTER_READABLE);
	assert_ok(t.carrier->accept(t.listeners[!node], &ends[1]));
	keep(ends[1]);
	await(ends[0], ROUTER_WRITABLE);
	await(ends[1], ROUTER_WRITABLE);
}

static ssize_t put(struct router_stream *stream, uint64_t at, size_t length)
{
	struct iovec parts[] = {
		{ pattern + at % 251, length / 5 },
		{ pattern + at % 251 + length / 5, length - length / 5 },
	};

	return t.carrier->send(stream, parts, 2);
}

static ssize_t get(struct router_stream *stream, uint64_t at, size_t room)
{
	static uint8_t bytes[CHUNK];
	ssize_t got;

	await(stream, ROUTER_READABLE);
	got = t.carrier->receive(stream, bytes, room);
	assert_int_not_equal(got, -EAGAIN);
	assert_true(got <= 0 ||
		    memcmp(bytes, pattern + at % 251, (size_t)got) == 0);
	return got;
}

/* Sends until the stream is full. Returns the number of bytes. */
static uint64_t fill(struct router_stream *stream)
{
	uint64_t sent = 0;
	ssize_t got;

	while ((got = put(stream, sent, CHUNK)) > 0)
		sent += (uint64_t)got;
	assert_int_equal(got, -EAGAIN);
	assert_in_range(sent, 200000, 1 << 20);
	return sent;
}

static void drain(struct router_stream *stream, uint64_t at, uint64_t end,
		  size_t room)
{
	while (at < end) {
		ssize_t got = get(stream, at, room);

		assert_true(got > 0);
		at += (uint64_t)got;
	}
	assert_int_equal(at, end);
}

static void carry(struct router_stream *from, struct router_stream *to,
		  uint64_t bytes)
{
	uint64_t random = bytes;

	for (uint64_t at = 0; at < bytes;) {
		size_t most = petal_test_random(&random) % 2 ? 300 : CHUNK;
		ssize_t got;

		await(from, ROUTER_WRITABLE);
		got = put(from, at, 1 + petal_test_random(&random) % most);
		assert_true(got > 0);
		drain(to, at, at + (uint64_t)got,
		      100 + petal_test_random(&random) % (CHUNK - 100));
		at += (uint64_t)got;
	}
}

static void begin(const struct router_carrier *carrier)
{
	memset(&t, 0, sizeof(t));
	t.carrier = carrier;
	for (unsigned i = 0; i < 2; i++)
		t.addresses[i] = (struct router_address){
			.text = t.texts[i],
			.node = nodes[i],
			.key = key,
			.provider = "tcp",
		};
}

static int setup_rdma(void **state)
{
	struct sockaddr_in loopback = {
		.sin_family = AF_INET,
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK),
	};

	(void)state;
	begin(&petal_rdma_carrier);
	for (unsigned i = 0; i < 2; i++) {
		memcpy(&t.addresses[i].socket, &loopback, sizeof(loopback));
		t.addresses[i].socket_bytes = sizeof(loopback);
	}
	/* libfabric keeps some descriptors of its first use. */
	assert_ok(listen_at(0));
	hang_up(t.listeners[0]);
	t.fds = petal_test_fds();
	return 0;
}

/* A provider without connections. */
static int setup_rxm(void **state)
{
	setup_rdma(state);
	t.addresses[0].provider = t.addresses[1].provider = "tcp;ofi_rxm";
	return 0;
}

/* The same, but the close of an endpoint waits while a file exists. */
static int setup_slow(void **state)
{
	setup_rdma(state);
	t.folder = petal_test_tmpdir();
	snprintf(t.path, sizeof(t.path), "%s/hold", t.folder);
	setenv("PETAL_LIAR", "mute", 1);
	setenv("PETAL_LIAR_HOLD", t.path, 1);
	t.addresses[0].provider = t.addresses[1].provider = "liar";
	return 0;
}

static int setup_cxl(void **state)
{
	int fd;

	(void)state;
	begin(&router_cxl);
	t.folder = petal_test_tmpdir();
	snprintf(t.path, sizeof(t.path), "%s/memory", t.folder);
	fd = open(t.path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	assert_ok(ftruncate(fd, PETAL_CXL_BYTES));
	close(fd);
	for (unsigned i = 0; i < 2; i++)
		snprintf(t.texts[i], sizeof(t.texts[i]), "%s%s", nodes[!i],
			 t.path);
	t.fds = petal_test_fds();
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	for (unsigned i = STREAMS; i-- > 0;) {
		if (t.streams[i] != NULL)
			hang_up(t.streams[i]);
	}
	for (unsigned i = 0; i < 2 && t.carrier->leave != NULL; i++)
		t.carrier->leave(nodes[i]);
	assert_int_equal(petal_test_fds(), t.fds);
	if (t.folder != NULL)
		petal_test_tmpdir_remove(t.folder);
	return 0;
}

static void streams__carry_bytes_whoever_has_dialled(void **state)
{
	struct router_stream *ends[4][2];

	(void)state;
	assert_true(listen_at(0) == 0 && listen_at(1) == 0);
	for (unsigned i = 0; i < 4; i++)
		join(i % 2, i / 2, ends[i]);
	for (unsigned i = 0; i < 8; i++)
		carry(ends[i / 2][i % 2], ends[i / 2][!(i % 2)], 1500000 + i);
}

static void full_stream__delays_no_other_one(void **state)
{
	struct router_stream *slow[2], *quick[2];
	uint64_t sent;

	(void)state;
	assert_ok(listen_at(1));
	join(0, 1, slow);
	join(0, 0, quick);
	sent = fill(slow[0]);
	carry(quick[0], quick[1], 1500000);
	assert_int_equal(put(slow[0], sent, 1), -EAGAIN);
	drain(slow[1], 0, sent, CHUNK);
	await(slow[0], ROUTER_WRITABLE);
}

/* There are more rounds than CXL has lanes. */
static void close__lets_the_last_bytes_arrive(void **state)
{
	(void)state;
	assert_true(listen_at(0) == 0 && listen_at(1) == 0);
	for (unsigned i = 0; i < 10; i++) {
		struct router_stream *ends[2];
		uint64_t sent;

		join(0, i % 3, ends);
		sent = fill(ends[i % 2]);
		hang_up(ends[i % 2]);
		drain(ends[!(i % 2)], 0, sent, CHUNK);
		assert_int_equal(get(ends[!(i % 2)], 0, 1), 0);
		hang_up(ends[!(i % 2)]);
	}
}

static void router_that_ends__ends_its_streams_and_may_return(void **state)
{
	(void)state;
	assert_ok(listen_at(0));
	for (unsigned i = 0; i < 3; i++) {
		struct router_stream *ends[2];

		join(1, 0, ends);
		carry(ends[0], ends[1], 1000);
		hang_up(ends[0]);
		assert_true(get(ends[1], 0, 1) <= 0);
		hang_up(ends[1]);
	}
}

static void assert_says(const char *sentence, const char *words)
{
	if (strstr(sentence, words) == NULL)
		fail_msg("'%s' lacks '%s'", sentence, words);
}

static void rdma__tells_both_sides_of_a_wrong_key(void **state)
{
	static const uint8_t other[PETAL_ROUTER_KEY_BYTES] = { 2 };
	struct router_stream *good[2], *bad;

	(void)state;
	assert_ok(listen_at(1));
	t.addresses[0].key = other;
	bad = dial(0, 0);
	assert_int_equal(get(bad, 0, 1), -ECONNREFUSED);
	assert_says(bad->why, "another key");
	hang_up(bad);
	await(t.listeners[1], ROUTER_READABLE);
	assert_outcome(t.carrier->accept(t.listeners[1], &bad), -PETAL_EAUTH);
	assert_says(t.listeners[1]->why, "127.0.0.1");
	assert_outcome(t.carrier->accept(t.listeners[1], &bad), -EAGAIN);
	t.addresses[0].key = key;
	join(0, 0, good);
	assert_says(good[1]->address, "127.0.0.1:");
}

static void rdma__does_not_replace_a_missing_provider(void **state)
{
	(void)state;
	assert_ok(t.carrier->check(t.addresses, t.why));
	t.addresses[0].provider = "none";
	assert_outcome(t.carrier->check(t.addresses, t.why), -ENODATA);
	assert_outcome(listen_at(0), -ENODATA);
	assert_says(t.why, "no provider 'none'");
}

static void set_host(struct router_address *address, const char *host)
{
	inet_pton(AF_INET, host,
		  &((struct sockaddr_in *)&address->socket)->sin_addr);
}

/* The kernel would choose 127.0.0.1. */
static void rdma__dials_from_the_address_of_its_listener(void **state)
{
	struct router_stream *ends[2];

	(void)state;
	set_host(&t.addresses[0], "127.0.0.5");
	set_host(&t.addresses[1], "127.0.0.6");
	assert_true(listen_at(0) == 0 && listen_at(1) == 0);
	set_host(&t.addresses[0], "127.0.0.6");
	join(0, 0, ends);
	assert_says(ends[1]->address, "127.0.0.5:");
}

static void rdma__names_the_addresses_that_verbs_cannot_use(void **state)
{
	(void)state;
	t.addresses[0].provider = "verbs";
	set_host(&t.addresses[0], "0.0.0.0");
	assert_outcome(listen_at(0), -EINVAL);
	assert_says(t.why, "0.0.0.0, expected the IP address of one RDMA");
}

/* A close that has waited removes the file. The dialler loses its last stream, with no listener. */
static void rdma__waits_for_no_slow_close(void **state)
{
	struct router_stream *ends[2];

	(void)state;
	assert_ok(listen_at(1));
	close(open(t.path, O_CREAT | O_WRONLY | O_CLOEXEC, 0600));
	for (unsigned i = 0; i < 3; i++) {
		join(0, 0, ends);
		carry(ends[0], ends[1], 1000);
		/* The provider still has these bytes. */
		fill(ends[0]);
		hang_up(ends[i % 2]);
		hang_up(ends[!(i % 2)]);
	}
	assert_ok(unlink(t.path));
}

static void cxl__refuses_what_it_cannot_use(void **state)
{
	static const struct {
		const char *text, *words;
		int err;
	} cases[] = {
		{ "/dev/null", "name of the other router", -EINVAL },
		{ "n2", "name of the other router", -EINVAL },
		{ "n1/dev/null", "name of the other router", -EINVAL },
		{ "n2/dev/null/x", "'/dev/null/x'", -ENOTDIR },
		{ "n2/dev/null@9M", "multiple of 10M", -EINVAL },
		{ "n2/dev/null@10", "multiple of 10M", -EINVAL },
		{ "n2/dev/null@10485760000000000000M", "multiple of 10M",
		  -EINVAL },
		{ "n2/dev/null@home", "does not exist", -ENOENT },
		{ "n2/dev/null", "neither a DAX device", -EMEDIUMTYPE },
	};

	(void)state;
	for (unsigned i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		t.addresses[0].text = cases[i].text;
		assert_outcome(listen_at(0), cases[i].err);
		assert_says(t.why, cases[i].words);
	}
	t.addresses[0].text = t.texts[0];
	assert_ok(listen_at(0));
	t.addresses[1] = t.addresses[0];
	t.addresses[1].node = "n0";
	assert_outcome(listen_at(1), -PETAL_ETAKEN);
	hang_up(t.listeners[0]);
	assert_ok(truncate(t.path, PETAL_CXL_BYTES - 1));
	assert_outcome(listen_at(0), -PETAL_EGEOMETRY);
	assert_ok(unlink(t.path));
	assert_outcome(t.carrier->check(t.addresses, t.why), -ENOENT);
	assert_says(t.why, "does not exist");
}

static void set_offset(const char *offset)
{
	for (unsigned i = 0; i < 2; i++)
		snprintf(t.texts[i], sizeof(t.texts[i]), "%s%s%s", nodes[!i],
			 t.path, offset);
}

static void cxl__pairs_share_a_device_by_offsets(void **state)
{
	static const char *const offsets[] = { "", "@10M", "@20M" };
	struct router_stream *ends[3][2];
	uint64_t sent[3];

	(void)state;
	set_offset("@10M");
	assert_outcome(listen_at(1), -PETAL_EGEOMETRY);
	assert_ok(truncate(t.path, 29 << 20));
	for (unsigned i = 0; i < 3; i++) {
		set_offset(offsets[i]);
		assert_ok(listen_at(1));
		join(0, 0, ends[i]);
		sent[i] = fill(ends[i][0]);
	}
	for (unsigned i = 0; i < 3; i++)
		drain(ends[i][1], 0, sent[i], CHUNK);
}

/* n1 is side 0 beside n10, and side 1 beside n0. So no lock keeps it from meeting itself. */
static void cxl__refuses_one_offset_for_two_pairs(void **state)
{
	(void)state;
	assert_ok(listen_at(0));
	snprintf(t.texts[0], sizeof(t.texts[0]), "n0%s@0M", t.path);
	assert_outcome(listen_at(0), -EADDRINUSE);
	assert_says(t.why, "an offset for each pair");
}

static void cxl__overwrites_only_if_asked(void **state)
{
	int fd = open(t.path, O_RDWR | O_CLOEXEC);
	char found[5] = "";

	(void)state;
	assert_int_equal(pwrite(fd, "mine", 4, 0), 4);
	assert_outcome(listen_at(0), -ENOTEMPTY);
	assert_says(t.why, "--overwrite");
	assert_int_equal(pread(fd, found, 4, 0), 4);
	assert_string_equal(found, "mine");
	close(fd);
	t.addresses[0].flags = PETAL_ROUTER_OVERWRITE;
	assert_ok(listen_at(0));
}

#define TEST(name, carrier)                                                    \
	{                                                                      \
#name " (" #carrier ")", name, setup_##carrier, teardown, NULL \
	}
#define EACH(name) TEST(name, rdma), TEST(name, cxl)

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		EACH(streams__carry_bytes_whoever_has_dialled),
		TEST(full_stream__delays_no_other_one, rxm),
		EACH(full_stream__delays_no_other_one),
		EACH(close__lets_the_last_bytes_arrive),
		EACH(router_that_ends__ends_its_streams_and_may_return),
		TEST(rdma__tells_both_sides_of_a_wrong_key, rdma),
		TEST(rdma__does_not_replace_a_missing_provider, rdma),
		TEST(rdma__dials_from_the_address_of_its_listener, rdma),
		TEST(rdma__names_the_addresses_that_verbs_cannot_use, rdma),
		TEST(rdma__waits_for_no_slow_close, slow),
		TEST(cxl__refuses_what_it_cannot_use, cxl),
		TEST(cxl__pairs_share_a_device_by_offsets, cxl),
		TEST(cxl__refuses_one_offset_for_two_pairs, cxl),
		TEST(cxl__overwrites_only_if_asked, cxl),
	};

	if (argc != 2) {
		fprintf(stderr,
			"carrier_test: expected the liar's directory\n");
		return 2;
	}
	setenv("FI_PROVIDER_PATH", argv[1], 1);
	petal_provider_prepare("");
	for (unsigned i = 0; i < sizeof(pattern); i++)
		pattern[i] = (uint8_t)(i % 251);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
