/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The routers of two nodes on the loopback. This test plays their petald, their programs
 * and their doors. In some cases it also plays one of the relays, by a tunnel of
 * its own. PETAL_TEST_PROVIDER names the provider. system/relay.sh has real nodes.
 */
#include "tests/unit/fabric/wire.h"

#include <arpa/inet.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>

#include "fabric/router/relay.h"
#include "fabric/router/tunnel.h"
#include "shm/error.h"
#include "shm/kernel/packet.h"
#include "topology/mirror.h"

#define WAIT_MS 60000

struct host {
	int pid;
	int calls[2], door[2]; /* the relay has the second ends */
	char address[PETAL_MEMBER_ADDRESS_BYTES];
	struct petal_keyring_files keys;
	struct petal_relay_options options;
	struct petal_relay_counts *counts;
};

struct hosts {
	char *dir;
	char key[256];
	struct host a, b;
};

/* Both ends of a stream. */
struct ends {
	int near, far;
};

#define await_true(condition)                                            \
	for (uint64_t end_ns = petal_clock_now_ns() + PETAL_MS(WAIT_MS); \
	     !(condition); poll(NULL, 0, 1))                             \
	assert_true(petal_clock_now_ns() < end_ns)

static void start(struct host *h)
{
	uint64_t starts = petal_load(&h->counts->starts, PETAL_RELAXED);

	h->pid = fork();
	if (h->pid == 0) {
		signals_reset();
		prctl(PR_SET_PDEATHSIG, SIGKILL);
		petal_relay_run(&h->options, h->calls[1], h->door[1],
				h->counts);
		_exit(1);
	}
	await_true(petal_load(&h->counts->starts, PETAL_RELAXED) > starts);
}

static void end(struct host *h)
{
	if (h->pid > 0) {
		kill(h->pid, SIGKILL);
		waitpid(h->pid, NULL, 0);
	}
	h->pid = 0;
}

/* Each test process has an address of its own, so no other program takes the port. */
static void open_host(struct host *h, uint32_t node, const struct hosts *f)
{
	snprintf(h->address, sizeof(h->address), "127.%u.%u.%u:7401",
		 64 + node + 4 * (getpid() >> 16 & 31), getpid() >> 8 & 255,
		 getpid() & 255);
	assert_ok(socketpair(AF_UNIX, SOCK_SEQPACKET, 0, h->calls));
	assert_ok(socketpair(AF_UNIX, SOCK_SEQPACKET, 0, h->door));
	h->counts = mmap(NULL, sizeof(*h->counts), PROT_READ | PROT_WRITE,
			 MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	strcpy(h->keys.key, f->key);
	h->options = (struct petal_relay_options){
		.node = node,
		.dir = f->dir,
		.keys = &h->keys,
		.address = h->address,
		.provider = wire_provider(),
	};
}

static void close_host(struct host *h)
{
	end(h);
	petal_packet_close(h->calls, 2);
	petal_packet_close(h->door, 2);
	munmap(h->counts, sizeof(*h->counts));
}

/* Only the relay of a runs at first. */
static int set_up(void **state)
{
	struct hosts *f = calloc(1, sizeof(*f));

	f->dir = petal_test_tmpdir();
	snprintf(f->key, sizeof(f->key), "%s/key", f->dir);
	assert_ok(petal_seal_key_create(f->key));
	open_host(&f->a, 1, f);
	open_host(&f->b, 2, f);
	start(&f->a);
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	struct hosts *f = *state;

	close_host(&f->a);
	close_host(&f->b);
	petal_test_tmpdir_remove(f->dir);
	free(f);
	return 0;
}

static void await_readable(int fd)
{
	struct pollfd one = { .fd = fd, .events = POLLIN };

	assert_int_equal(poll(&one, 1, WAIT_MS), 1);
}

static void expect_byte(int fd, char expected)
{
	char byte;

	await_readable(fd);
	assert_int_equal(recv(fd, &byte, 1, 0), 1);
	assert_int_equal(byte, expected);
}

static void expect_end(int fd)
{
	char byte;

	await_readable(fd);
	assert_true(recv(fd, &byte, 1, 0) <= 0);
	close(fd);
}

/* Returns a program's socket. */
static int call(const struct host *from, const struct host *to)
{
	struct petal_relay_call packet = { .node = to->options.node };
	int fds[2];

	strcpy(packet.address, to->address);
	assert_ok(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds));
	assert_ok(petal_packet_send(from->calls[0], &packet, sizeof(packet),
				    &fds[1], 1, 0));
	close(fds[1]);
	return fds[0];
}

static struct ends finish_call(int near, const struct host *to)
{
	struct ends ends = { .near = near };
	char byte;

	expect_byte(near, 0);
	assert_int_equal(send(near, "h", 1, 0), 1);
	await_readable(to->door[0]);
	assert_int_equal(petal_packet_receive(to->door[0], &byte, 1, &ends.far,
					      1, 0),
			 1);
	expect_byte(ends.far, 'h');
	return ends;
}

static struct ends open_stream(const struct host *from, const struct host *to)
{
	return finish_call(call(from, to), to);
}

/* A relay that was forked later has a copy of the socket. */
static void close_stream(struct ends ends)
{
	shutdown(ends.near, SHUT_RDWR);
	close(ends.near);
	expect_end(ends.far);
}

/* The bytes of one direction. Each byte depends on its place. */
struct flow {
	int from, to;
	uint64_t total, sent, got;
	uint32_t seed;
};

static uint8_t byte_at(uint64_t place)
{
	return (uint8_t)(place * UINT64_C(0x9e3779b97f4a7c15) >> 56);
}

/* Sends a piece of a random length. Returns whether the socket had room. */
static bool feed(struct flow *flow)
{
	static uint8_t bytes[1 << 17];
	uint64_t length;
	ssize_t n;

	flow->seed = flow->seed * 1664525 + 1013904223;
	length = 1 + (flow->seed >> (15 + (flow->seed >> 8) % 12));
	if (length > flow->total - flow->sent)
		length = flow->total - flow->sent;
	for (uint64_t i = 0; i < length; i++)
		bytes[i] = byte_at(flow->sent + i);
	n = send(flow->from, bytes, length, MSG_DONTWAIT | MSG_NOSIGNAL);
	assert_true(n >= 0 || errno == EAGAIN);
	flow->sent += n > 0 ? (uint64_t)n : 0;
	return n > 0;
}

static void drain(struct flow *flow)
{
	static uint8_t bytes[50001];
	ssize_t n = recv(flow->to, bytes, sizeof(bytes), MSG_DONTWAIT);
	bool is_right = n > 0;

	for (ssize_t i = 0; i < n; i++)
		is_right &= bytes[i] == byte_at(flow->got++);
	assert_true(is_right);
}

static void run_flows(struct flow *flows, unsigned count)
{
	struct pollfd polls[16];

	for (;;) {
		unsigned left = 0;

		for (size_t i = 0; i < count; i++) {
			const struct flow *one = &flows[i];

			polls[2 * i] = (struct pollfd){ one->sent < one->total
								? one->from
								: -1,
							POLLOUT, 0 };
			polls[2 * i + 1] = (struct pollfd){
				one->got < one->total ? one->to : -1, POLLIN, 0
			};
			left += one->got < one->total;
		}
		if (left == 0)
			return;
		assert_true(poll(polls, 2 * (nfds_t)count, WAIT_MS) > 0);
		for (size_t i = 0; i < count; i++) {
			if (polls[2 * i].revents != 0)
				feed(&flows[i]);
			if (polls[2 * i + 1].revents != 0)
				drain(&flows[i]);
		}
	}
}

static void exchange(struct ends ends, uint64_t bytes)
{
	struct flow flows[] = { { ends.near, ends.far, .total = bytes },
				{ ends.far, ends.near, .total = bytes } };

	run_flows(flows, 2);
}

static void streams__of_both_hosts_carry_all_bytes(void **state)
{
	struct hosts *f = *state;
	struct flow flows[8];
	struct ends ends[4];

	start(&f->b);
	for (size_t i = 0; i < 4; i++) {
		ends[i] = i % 2 ? open_stream(&f->a, &f->b)
				: open_stream(&f->b, &f->a);
		flows[2 * i] = (struct flow){ ends[i].near, ends[i].far,
					      3 * PETAL_TUNNEL_BYTES + i,
					      .seed = (uint32_t)i };
		flows[2 * i + 1] = (struct flow){ ends[i].far, ends[i].near,
						  2 * PETAL_TUNNEL_BYTES + i,
						  .seed = (uint32_t)i + 4 };
	}
	run_flows(flows, 8);
	for (unsigned i = 0; i < 4; i++)
		close_stream(ends[i]);
	await_true(petal_load(&f->a.counts->called, PETAL_RELAXED) == 0 &&
		   petal_load(&f->a.counts->answered, PETAL_RELAXED) == 0);
	assert_int_equal(petal_load(&f->a.counts->failures, PETAL_RELAXED), 0);
}

static void calls__that_cross_both_get_a_tunnel(void **state)
{
	struct hosts *f = *state;
	int of_a, of_b;

	start(&f->b);
	of_a = call(&f->a, &f->b);
	of_b = call(&f->b, &f->a);
	expect_byte(of_a, 0);
	expect_byte(of_b, 0);
	close(of_a);
	close(of_b);
}

/* Together, the unread streams have more bytes under way than a tunnel holds. */
static void streams__that_nobody_reads_stop_their_writers_only(void **state)
{
	struct hosts *f = *state;
	struct flow stuck[3];
	struct ends other;

	start(&f->b);
	other = open_stream(&f->a, &f->b);
	for (unsigned i = 0; i < 3; i++) {
		struct ends ends = open_stream(&f->a, &f->b);

		stuck[i] = (struct flow){ ends.near, ends.far,
					  .total = 64 * PETAL_RELAY_WINDOW };
		await_true(
			(feed(&stuck[i]), stuck[i].sent >= PETAL_RELAY_WINDOW));
	}
	for (unsigned i = 0; i < 30; i++) {
		while (feed(&stuck[i % 3]))
			;
		exchange(other, 50000);
	}
	/* The writers end, and their last bytes still arrive. */
	for (unsigned i = 0; i < 3; i++) {
		assert_true(stuck[i].sent < stuck[i].total / 2);
		stuck[i].total = stuck[i].sent;
		close(stuck[i].from);
	}
	run_flows(stuck, 3);
	for (unsigned i = 0; i < 3; i++)
		expect_end(stuck[i].to);
	close_stream(other);
}

static void stream__whose_end_came_delivers_what_is_held(void **state)
{
	struct hosts *f = *state;
	struct flow flow = { .total = PETAL_RELAY_WINDOW - 100 };
	struct ends ends;

	start(&f->b);
	ends = open_stream(&f->a, &f->b);
	flow.from = ends.far;
	flow.to = ends.near;
	await_true((feed(&flow), flow.sent == flow.total));
	close(ends.far);
	await_true(petal_load(&f->b.counts->answered, PETAL_RELAXED) == 0);
	run_flows(&flow, 1);
	expect_end(ends.near);
}

static void relay__killed_ends_streams_and_the_next_one_is_reached(void **state)
{
	struct hosts *f = *state;
	struct ends ends;
	int waiting;

	start(&f->b);
	ends = open_stream(&f->a, &f->b);
	exchange(ends, 100000);
	end(&f->b);
	expect_end(ends.near);
	expect_end(ends.far);
	assert_int_equal(petal_load(&f->a.counts->failures, PETAL_RELAXED), 1);
	assert_int_equal(petal_load(&f->a.counts->failed_node, PETAL_RELAXED),
			 2);
	waiting = call(&f->a, &f->b);
	await_true(petal_load(&f->a.counts->called, PETAL_RELAXED) == 1);
	start(&f->b);
	ends = finish_call(waiting, &f->b);
	exchange(ends, 100000);
	close_stream(ends);
}

static void door__that_takes_no_caller_ends_the_stream(void **state)
{
	struct hosts *f = *state;
	int near;

	start(&f->b);
	shutdown(f->b.door[0], SHUT_RD);
	near = call(&f->a, &f->b);
	expect_byte(near, 0);
	assert_int_equal(send(near, "h", 1, 0), 1);
	expect_end(near);
	close_stream(open_stream(&f->b, &f->a));
}

static void relay__with_another_key_is_refused(void **state)
{
	struct hosts *f = *state;
	char byte;
	int near;

	assert_ok(unlink(f->key));
	assert_ok(petal_seal_key_create(f->key));
	start(&f->b);
	near = call(&f->b, &f->a);
	await_true(petal_load(&f->a.counts->refused, PETAL_RELAXED) > 1);
	assert_int_equal(recv(near, &byte, 1, MSG_DONTWAIT), -1);
	close(near);
	await_true(petal_load(&f->b.counts->failures, PETAL_RELAXED) == 1);
}

/* Gives a host a key pair instead of the cluster's key. Returns its line of public keys. */
static struct petal_roster_entry give_pair(struct host *h, const char *dir)
{
	uint32_t node = h->options.node;
	struct petal_roster_entry entry;

	h->keys = (struct petal_keyring_files){ 0 };
	sprintf(h->keys.node_key, "%s/%u.key", dir, node);
	sprintf(h->keys.public_keys, "%s/nodes.pub", dir);
	assert_ok(petal_seal_key_create(h->keys.node_key));
	assert_ok(petal_keyring_entry(h->keys.node_key, node, "n", &entry));
	assert_ok(petal_roster_put(h->keys.public_keys, entry.name, &entry));
	return entry;
}

static void relay__whose_key_is_revoked_loses_its_tunnel(void **state)
{
	struct hosts *f = *state;
	struct petal_roster_entry revoked = give_pair(&f->b, f->dir);
	struct ends ends;

	end(&f->a);
	give_pair(&f->a, f->dir);
	start(&f->a);
	start(&f->b);
	ends = open_stream(&f->b, &f->a);
	assert_ok(petal_keyring_revoke(f->dir, revoked.key));
	expect_end(ends.far);
	expect_end(ends.near);
	assert_string_equal(f->a.counts->failure, "its key is revoked");
}

/* This test as the relay of b. */

/* Runs a tunnel for a moment. Returns false when its connection has ended. */
static bool run_tunnel(struct petal_wire *wire, struct petal_tunnel *tunnel)
{
	uint64_t now_ns = petal_clock_now_ns();
	struct petal_wire_event event;

	while (petal_wire_poll(wire, &event, 1) == 1) {
		if (event.type == PETAL_WIRE_DOWN) {
			petal_tunnel_close(tunnel);
			return false;
		}
		assert_ok(event.type == PETAL_WIRE_UP
				  ? petal_tunnel_open(tunnel, wire, 1, now_ns)
				  : petal_tunnel_event(tunnel, &event, now_ns));
	}
	if (tunnel->wire != NULL)
		petal_tunnel_flush(tunnel, now_ns);
	return true;
}

static struct petal_wire *open_own_wire(const struct hosts *f)
{
	struct petal_wire_options options = { .node = 2,
					      .provider = wire_provider(),
					      .listen = f->b.address };
	struct petal_wire *wire;

	assert_ok(petal_seal_key_load(f->key, options.key));
	petal_seal_key_derive(options.key, PETAL_RELAY_PURPOSE, options.key);
	assert_ok(petal_wire_open(&options, &wire));
	return wire;
}

/* Return: false: the tunnel is full. */
static bool put_frame(struct petal_tunnel *tunnel, struct petal_frame frame)
{
	static const uint8_t payload[PETAL_TUNNEL_LENGTH_MAX] = "2";
	uint8_t *room = petal_tunnel_claim(tunnel);

	if (room == NULL)
		return false;
	if (frame.payload == NULL)
		frame.payload = payload;
	petal_frame_write(&frame, false, room);
	memcpy(room + PETAL_MIRROR_HEAD_BYTES, frame.payload, frame.length);
	petal_tunnel_publish(tunnel, (struct petal_tunnel_head){
					     .length = PETAL_MIRROR_HEAD_BYTES +
						       frame.length });
	return true;
}

/* Sends a frame so often, and waits until the router says @words and closes the connection. */
static void expect_refusal(struct petal_wire *wire, struct petal_tunnel *tunnel,
			   struct petal_frame frame, unsigned count,
			   const char *words)
{
	uint64_t limit_ns = petal_clock_now_ns() + WAIT_NS;
	struct petal_tunnel_head head = { 0 };
	bool is_said = false;

	while (head.kind == 0) {
		const void *bytes;

		assert_true(run_tunnel(wire, tunnel));
		assert_true(petal_clock_now_ns() < limit_ns);
		if (count > 0 && put_frame(tunnel, frame))
			count--;
		bytes = petal_tunnel_peek(tunnel, &head);
		if (bytes == NULL) {
			poll(NULL, 0, 1);
			continue;
		}
		is_said |= memmem(bytes, head.length, words, strlen(words)) !=
			   NULL;
		petal_tunnel_release(tunnel, head.length, petal_clock_now_ns());
	}
	assert_true(is_said);
	petal_wire_drop(wire, 1);
	await_true(!run_tunnel(wire, tunnel));
}

static void connect_tunnel(struct petal_wire *wire, struct petal_tunnel *tunnel,
			   const struct host *to)
{
	assert_ok(petal_wire_connect(wire, 1, to->address));
	await_true(run_tunnel(wire, tunnel) &&
		   petal_tunnel_claim(tunnel) != NULL);
}

static void frames__that_make_no_sense_end_the_tunnel(void **state)
{
	/* Each case has opened stream 1, whose socket nobody reads. */
	static const struct {
		struct petal_frame frame;
		const char *words;
	} cases[] = {
		{ { .type = PETAL_FRAME_PIECE + 1 }, "an unknown type" },
		{ { .type = PETAL_FRAME_OPEN, .number = 1, .length = 1 },
		  "a damaged request to open" },
		{ { .type = PETAL_FRAME_WAY }, "a frame that no stream has" },
		{ { .type = PETAL_FRAME_CREDIT, .number = 1 },
		  "credit for data" },
		{ { .type = PETAL_FRAME_PIECE, .length = 30000, .total = 30000 },
		  "more data than its credit allows" },
	};
	static const struct petal_frame first[] = {
		{ .type = PETAL_FRAME_HELLO,
		  .number = 1,
		  .value = 1,
		  .offset = 1,
		  .length = 1 },
		{ .type = PETAL_FRAME_OPEN,
		  .mirror = 1,
		  .way = 4,
		  .number = 1,
		  .length = 1 },
		{ .type = PETAL_FRAME_PIECE,
		  .mirror = 1,
		  .length = 1,
		  .total = 1 },
	};
	struct hosts *f = *state;
	struct petal_wire *wire = open_own_wire(f);
	struct petal_tunnel tunnel = { 0 };
	struct petal_frame frame;

	for (unsigned i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		connect_tunnel(wire, &tunnel, &f->a);
		for (unsigned j = 0; j < 3; j++)
			assert_true(put_frame(&tunnel, first[j]));
		frame = cases[i].frame;
		frame.mirror = 1;
		/* Bytes are nonsense only beyond the credit. */
		expect_refusal(wire, &tunnel, frame, frame.total > 0 ? 100 : 1,
			       cases[i].words);
		await_true(petal_load(&f->a.counts->failures, PETAL_RELAXED) ==
			   i + 1);
		assert_non_null(strstr(f->a.counts->failure, cases[i].words));
	}
	frame = first[0];
	frame.payload = (const uint8_t *)"3";
	connect_tunnel(wire, &tunnel, &f->a);
	expect_refusal(wire, &tunnel, frame, 1, "the name of another node");
	petal_wire_close(wire);
}

/* The test copies bytes from "out" to "in" of one tunnel, as a provider might. */
static void frame__counts_only_when_whole_and_only_once(void **state)
{
	struct petal_wire *wire = open_own_wire(*state);
	size_t size = sizeof(struct petal_tunnel_head) + 8;
	struct petal_tunnel_head head = { .length = 8 };
	struct petal_tunnel t;

	assert_ok(petal_tunnel_open(&t, wire, 1, 0));
	assert_null(petal_tunnel_claim(&t));
	t.theirs = t.own;
	memcpy(petal_tunnel_claim(&t), "12345678", 8);
	petal_tunnel_publish(&t, head);
	for (size_t late = 0; late < size; late++) {
		memcpy(t.in, t.out, size);
		t.in[late] ^= 0x10;
		assert_null(petal_tunnel_peek(&t, &head));
	}
	memcpy(t.in, t.out, size);
	assert_memory_equal(petal_tunnel_peek(&t, &head), "12345678", 8);
	t.own.read = PETAL_TUNNEL_BYTES;
	assert_null(petal_tunnel_peek(&t, &head));
	assert_outcome(petal_tunnel_flush(&t, PETAL_TUNNEL_SILENCE_NS),
		       -ETIMEDOUT);
	petal_tunnel_close(&t);
	petal_wire_close(wire);
}

#define relay_test(name) \
	cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		relay_test(streams__of_both_hosts_carry_all_bytes),
		relay_test(calls__that_cross_both_get_a_tunnel),
		relay_test(streams__that_nobody_reads_stop_their_writers_only),
		relay_test(stream__whose_end_came_delivers_what_is_held),
		relay_test(
			relay__killed_ends_streams_and_the_next_one_is_reached),
		relay_test(door__that_takes_no_caller_ends_the_stream),
		relay_test(relay__with_another_key_is_refused),
		relay_test(relay__whose_key_is_revoked_loses_its_tunnel),
		relay_test(frames__that_make_no_sense_end_the_tunnel),
		relay_test(frame__counts_only_when_whole_and_only_once),
	};

	signals_reset();
	/* The first call of libfabric is slow, and each relay would make it. */
	petal_wire_look(wire_provider());
	return cmocka_run_group_tests(tests, NULL, NULL);
}
