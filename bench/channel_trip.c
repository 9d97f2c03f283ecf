/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Round trips. Each way has four steps: party 0 asks and hears, and party 1 takes and answers. The
 * steps are compiled into one loop for each way, so that no way pays for an indirect call.
 */
#include <sys/epoll.h>
#include <sys/eventfd.h>

#include "bench/channel_small.h"
#include "bench/method/ticks.h"

/* The first trips may allocate memory, so the time for warming up begins after them. */
#define FIRST_TRIPS 4u

typedef int step(struct channel_leg *leg, uint64_t sequence);

/* Spins, so that the other side falls asleep. */
ALWAYS void think(uint64_t ticks)
{
	if (ticks > 0)
		for (uint64_t end = petal_ticks() + ticks; petal_ticks() < end;)
			;
}

ALWAYS int client(struct channel_leg *leg, step *ask, step *hear)
{
	const uint64_t pause = channel_leg_ticks(leg, leg->way->think_ns);
	const uint64_t length = channel_leg_ticks(leg, leg->leg_ns);
	uint64_t sequence = 0, last = 0, start = UINT64_MAX;

	while (leg->samples->count == 0 || last - start < length) {
		uint64_t now;
		int err;

		if (pause > 0) {
			think(pause);
			last = petal_ticks();
		}
		err = ask(leg, ++sequence);
		if (err == 0)
			err = hear(leg, PETAL_PAYLOAD_ANSWER(sequence));
		if (err != 0)
			return err < 0 ? err : -EBADMSG;
		now = petal_ticks();
		if (last >= start) {
			/* A slow trip of the warm-up must not use up the time for samples. */
			if (leg->samples->count == 0)
				start = last;
			petal_histogram_record(leg->samples,
					       now - last - pause);
		}
		if (sequence == FIRST_TRIPS)
			start = now + length / 8;
		last = now;
	}
	leg->seat->messages = sequence;
	channel_leg_score(leg, 1);
	return ask(leg, 0);
}

ALWAYS int server(struct channel_leg *leg, step *take, step *answer)
{
	const uint64_t pause = channel_leg_ticks(leg, leg->way->think_ns);
	uint64_t sequence = 0;
	int result;

	while ((result = take(leg, sequence + 1)) == 0) {
		think(pause);
		result = answer(leg, PETAL_PAYLOAD_ANSWER(++sequence));
		if (result < 0)
			break;
	}
	leg->seat->messages = sequence;
	return result == CHANNEL_END ? 0 : result;
}

ALWAYS int play(struct channel_leg *leg, step *ask, step *hear, step *take,
		step *answer)
{
	return leg->party ? server(leg, take, answer) : client(leg, ask, hear);
}

int channel_trip_pipe(struct channel_leg *leg)
{
	int err = channel_leg_pipes(leg);

	return err < 0 ? err
		       : play(leg, bare_send, bare_receive, bare_receive,
			      bare_send);
}

/* ---- requests and answers ---- */

static int calls_open(struct channel_leg *leg)
{
	int err = channel_leg_open(leg, leg->way->impl,
				   leg->party ? PETAL_CHANNEL_SERVE
					      : PETAL_CHANNEL_CALL,
				   &leg->out);

	leg->in = leg->out;
	if (err == 0)
		channel_leg_meet(leg);
	return err;
}

static int calls_end(struct channel_leg *leg)
{
	struct petal_channel_message answer;
	int err = petal_channel_call(leg->out, "", 0, PETAL_CHANNEL_FOREVER,
				     &answer);

	return err == -ENODATA ? 0 : err;
}

ALWAYS int claim_fill(struct channel_leg *leg, uint64_t sequence)
{
	int err;

	if (sequence == 0)
		return calls_end(leg);
	err = petal_channel_claim(leg->out, CHANNEL_SMALL,
				  PETAL_CHANNEL_FOREVER, &leg->claimed);
	if (err == 0)
		petal_payload_fill(leg->claimed, CHANNEL_SMALL, sequence);
	return err;
}

ALWAYS int call(struct channel_leg *leg, uint64_t sequence)
{
	struct petal_channel_message answer;
	int err = petal_channel_call(leg->out, leg->claimed, leg->bytes,
				     PETAL_CHANNEL_FOREVER, &answer);

	return err < 0 ? err
		       : small_check(answer.bytes, answer.length, sequence);
}

ALWAYS int claim_answer(struct channel_leg *leg, uint64_t sequence)
{
	int err = claim_fill(leg, sequence);

	return err < 0 ? err
		       : petal_channel_answer(leg->out, leg->claimed,
					      CHANNEL_SMALL);
}

int channel_trip_claim(struct channel_leg *leg)
{
	int err = calls_open(leg);

	return err < 0 ? err
		       : play(leg, claim_fill, call, small_receive,
			      claim_answer);
}

ALWAYS int copy_fill(struct channel_leg *leg, uint64_t sequence)
{
	if (sequence == 0)
		return calls_end(leg);
	petal_payload_fill(leg->message, CHANNEL_SMALL, sequence);
	return 0;
}

ALWAYS int copy_answer(struct channel_leg *leg, uint64_t sequence)
{
	petal_payload_fill(leg->message, CHANNEL_SMALL, sequence);
	return petal_channel_answer(leg->out, leg->message, CHANNEL_SMALL);
}

int channel_trip_copy(struct channel_leg *leg)
{
	int err = calls_open(leg);

	leg->claimed = leg->message;
	return err < 0 ? err
		       : play(leg, copy_fill, call, small_receive, copy_answer);
}

/* ---- large requests, of which both sides touch the first and the last word ---- */

ALWAYS int loan_fill(struct channel_leg *leg, uint64_t sequence)
{
	int err;

	if (sequence == 0)
		return calls_end(leg);
	err = petal_channel_claim(leg->out, leg->bytes, PETAL_CHANNEL_FOREVER,
				  &leg->claimed);
	if (err < 0)
		return err;
	memcpy(leg->claimed, &sequence, sizeof(sequence));
	memcpy((uint8_t *)leg->claimed + leg->bytes - sizeof(sequence),
	       &sequence, sizeof(sequence));
	return 0;
}

ALWAYS int loan_take(struct channel_leg *leg, uint64_t sequence)
{
	struct petal_channel_message request;
	int err = petal_channel_next(leg->in, &request, PETAL_CHANNEL_FOREVER);
	const uint8_t *bytes;

	if (err < 0)
		return err;
	if (request.length != leg->bytes)
		return request.length == 0 ? CHANNEL_END : -EBADMSG;
	bytes = request.bytes;
	if (memcmp(bytes, &sequence, sizeof(sequence)) != 0 ||
	    memcmp(bytes + leg->bytes - sizeof(sequence), &sequence,
		   sizeof(sequence)) != 0)
		return -EBADMSG;
	return 0;
}

int channel_trip_loan(struct channel_leg *leg)
{
	int err = calls_open(leg);

	return err < 0 ? err
		       : play(leg, loan_fill, call, loan_take, claim_answer);
}

/* ---- a queue each way ---- */

static int queues_open(struct channel_leg *leg)
{
	static const char *const names[] = { "back", "there" };
	int err = channel_leg_open(leg, names[leg->party],
				   PETAL_CHANNEL_RECEIVE, &leg->in);

	return err < 0 ? err
		       : channel_leg_open(leg, names[!leg->party],
					  PETAL_CHANNEL_SEND, &leg->out);
}

int channel_trip_queues(struct channel_leg *leg)
{
	int err = queues_open(leg);

	if (err < 0)
		return err;
	channel_leg_meet(leg);
	return play(leg, small_send, small_receive, small_receive, small_send);
}

/* ---- epoll ---- */

static int epoll_open(struct channel_leg *leg, int fd)
{
	struct epoll_event event = { .events = EPOLLIN };

	leg->epoll = epoll_create1(EPOLL_CLOEXEC);
	if (leg->epoll < 0 ||
	    epoll_ctl(leg->epoll, EPOLL_CTL_ADD, fd, &event) != 0)
		return -errno;
	channel_leg_meet(leg);
	return 0;
}

ALWAYS int epoll_sleep(struct channel_leg *leg)
{
	struct epoll_event event;

	return epoll_wait(leg->epoll, &event, 1, -1) < 0 && errno != EINTR
		       ? -errno
		       : 0;
}

/* The eventfd's counter is the length plus 1. The payload lies in shared memory. */
ALWAYS int eventfd_send(struct channel_leg *leg, uint64_t sequence)
{
	petal_payload_fill(leg->court->media[!leg->party], CHANNEL_SMALL,
			   sequence);
	return eventfd_write(leg->events[!leg->party],
			     sequence ? CHANNEL_SMALL + 1 : 1)
		       ? -errno
		       : 0;
}

ALWAYS int eventfd_receive(struct channel_leg *leg, uint64_t sequence)
{
	eventfd_t count;

	do {
		int err = epoll_sleep(leg);

		if (err < 0)
			return err;
	} while (eventfd_read(leg->events[leg->party], &count) != 0);
	return small_check(leg->court->media[leg->party], (uint32_t)count - 1,
			   sequence);
}

int channel_trip_eventfd(struct channel_leg *leg)
{
	int err = epoll_open(leg, leg->events[leg->party]);

	return err < 0 ? err
		       : play(leg, eventfd_send, eventfd_receive,
			      eventfd_receive, eventfd_send);
}

ALWAYS int epoll_receive(struct channel_leg *leg, uint64_t sequence)
{
	struct petal_channel_message message;
	int err;

	while ((err = petal_channel_next(leg->in, &message, 0)) == -ETIMEDOUT) {
		err = epoll_sleep(leg);
		if (err < 0)
			break;
	}
	return err < 0 ? err
		       : small_check(message.bytes, message.length, sequence);
}

int channel_trip_epoll(struct channel_leg *leg)
{
	int err = queues_open(leg);
	int fd = err < 0 ? err : petal_channel_fd(leg->in);

	if (fd == -EOPNOTSUPP)
		return channel_leg_skip(
			leg, "the kernel does not allow membarrier(2)");
	err = fd < 0 ? fd : epoll_open(leg, fd);
	return err < 0 ? err
		       : play(leg, small_send, epoll_receive, epoll_receive,
			      small_send);
}
