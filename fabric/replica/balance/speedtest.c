/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/balance/speedtest.h"

#include <string.h>
#include <sys/param.h>

#include "fabric/replica/core/message.h"

#define TIMES 4u
#define SAMPLES ((unsigned)(PETAL_S(1) / DAEMON_LAG_SAMPLE_NS))
#define REST_NS PETAL_S(10)
#define PIECE_BYTES PETAL_WIRE_MESSAGE_MAX
/* Other messages need the rest of the connection's slots. */
#define WINDOW_MAX (PETAL_WIRE_SENDS_MAX / 2)

static bool takes_part(const struct replica *d, uint32_t node)
{
	return node != d->config.self && d->peers[node].up &&
	       d->peers[node].version != 0;
}

static bool tell(struct replica *d, uint32_t to, enum message_test_step step,
		 uint32_t partner, uint64_t value)
{
	const struct {
		struct message_speedtest head;
		uint8_t zeros[PIECE_BYTES - sizeof(struct message_speedtest)];
	} message = { .head = { { MESSAGE_MAGIC, MESSAGE_VERSION,
				  MESSAGE_SPEEDTEST },
				step,
				partner,
				value } };

	return d->world.wire.send(d->wire, to, &message,
				  step == MESSAGE_TEST_PIECE
					  ? sizeof(message)
					  : sizeof(message.head)) == 0;
}

bool replica_speedtest_ask(struct replica *d, uint32_t heir, uint32_t partner,
			   struct daemon_lag_pace pace)
{
	struct daemon_slow *slow = &d->peers[heir].slow;
	uint64_t samples = MAX(pace.ns / DAEMON_LAG_SAMPLE_NS, 1);

	if (d->now_ns < slow->test_ns || !takes_part(d, heir) ||
	    !tell(d, heir, MESSAGE_TEST_ASK, partner,
		  TIMES * pace.bytes / samples))
		return false;
	slow->test_ns = d->now_ns + REST_NS;
	slow->has_passed = false;
	return true;
}

static void send_pieces(struct replica *d)
{
	struct daemon_speedtest *t = &d->pacing.test;

	while (t->unsent > 0 && t->in_flight < t->window &&
	       tell(d, t->partner, MESSAGE_TEST_PIECE, 0, t->begun_ns)) {
		t->unsent--;
		t->in_flight++;
	}
}

void replica_speedtest_step(struct replica *d, bool is_late)
{
	struct daemon_speedtest *t = &d->pacing.test;

	if (!replica_speedtest_is_running(d))
		return;
	if (t->samples > 0 && (is_late || t->unsent > 0 || t->in_flight > 0)) {
		t->asker = 0;
	} else if (t->samples == SAMPLES) {
		tell(d, t->asker, MESSAGE_TEST_PASSED, 0, 0);
		t->asker = 0;
	} else {
		t->samples++;
		t->unsent = t->pieces;
		send_pieces(d);
	}
}

bool replica_speedtest_heard(struct replica *d, uint32_t peer,
			     const void *bytes, uint32_t length)
{
	struct daemon_speedtest *t = &d->pacing.test;
	struct message_speedtest m;

	if (length < sizeof(m))
		return false;
	memcpy(&m, bytes, sizeof(m));
	if (length != (m.step == MESSAGE_TEST_PIECE ? PIECE_BYTES : sizeof(m)))
		return false;
	switch (m.step) {
	case MESSAGE_TEST_ASK:
		if (m.partner < 1 || m.partner > PETAL_MEMBER_NODE_MAX)
			return false;
		if (!replica_speedtest_is_running(d) &&
		    takes_part(d, m.partner))
			*t = (struct daemon_speedtest){
				.asker = peer,
				.partner = m.partner,
				.begun_ns = d->now_ns,
				.pieces = m.value / PIECE_BYTES + 1,
				.window = 1,
			};
		return true;
	case MESSAGE_TEST_PIECE:
		tell(d, peer, MESSAGE_TEST_GOT, 0, m.value);
		return true;
	case MESSAGE_TEST_GOT:
		if (replica_speedtest_is_running(d) && peer == t->partner &&
		    m.value == t->begun_ns && t->in_flight > 0) {
			t->in_flight--;
			t->window = MIN(t->window + 1, WINDOW_MAX);
			send_pieces(d);
		}
		return true;
	case MESSAGE_TEST_PASSED:
		d->peers[peer].slow.has_passed = true;
		return true;
	default:
		return false;
	}
}
