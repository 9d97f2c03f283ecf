/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TESTS_UNIT_RINGS_CHANNEL_STEPS_H
#define PETAL_TESTS_UNIT_RINGS_CHANNEL_STEPS_H

/* Steps of tests in which one thread plays all programs of the channel "t". */

#include "tests/unit/rings/channel.h"

#include <poll.h>

#include "rings/channel_look.h"

#define MIB (UINT32_C(1) << 20)
#define SETUP(...)                      \
	(&(struct petal_channel_setup){ \
		.size = sizeof(struct petal_channel_setup), __VA_ARGS__ })

static inline struct petal_channel *
with(enum petal_channel_role role, const struct petal_channel_setup *setup)
{
	struct petal_channel *channel = NULL;

	assert_ok(petal_channel_open_with("t", role, setup, &channel));
	return channel;
}

static inline struct petal_channel *as(enum petal_channel_role role,
				       uint32_t flags)
{
	return with(role, SETUP(.flags = flags));
}

static inline struct petal_channel_message
next_of(struct petal_channel *channel)
{
	struct petal_channel_message message;

	assert_ok(petal_channel_next(channel, &message, 0));
	return message;
}

static inline uint64_t number_of(struct petal_channel_message message)
{
	uint64_t number;

	assert_true(message.length >= sizeof(number));
	memcpy(&number, message.bytes, sizeof(number));
	assert_memory_equal((const char *)message.bytes + message.length -
				    sizeof(number),
			    &number, sizeof(number));
	return number;
}

static inline void assert_empty(struct petal_channel *channel)
{
	assert_outcome(petal_channel_next(channel,
					  &(struct petal_channel_message){ 0 },
					  0),
		       -ETIMEDOUT);
}

/* The number stands at both ends of the buffer. */
static inline int loan_fill(struct petal_channel *channel, uint32_t length,
			    uint64_t number, void **ret_bytes)
{
	int err = petal_channel_loan(channel, length, 0, ret_bytes);

	if (!err) {
		memcpy(*ret_bytes, &number, sizeof(number));
		memcpy((char *)*ret_bytes + length - sizeof(number), &number,
		       sizeof(number));
	}
	return err;
}

static inline int loan_send(struct petal_channel *channel, uint32_t length,
			    uint64_t number)
{
	void *bytes;
	int err = loan_fill(channel, length, number, &bytes);

	return err ? err : petal_channel_send(channel, bytes, length, 0);
}

/* Return: how many numbers from @first on had space. */
static inline uint64_t fill(struct petal_channel *channel, uint64_t first)
{
	uint64_t number = first;
	int err;

	while ((err = petal_channel_send(channel, &number, sizeof(number),
					 0)) == 0)
		number++;
	assert_outcome(err, -ETIMEDOUT);
	return number - first;
}

static inline struct petal_channel_state state_now(void)
{
	struct petal_channel_snapshot *snapshot;
	struct petal_channel_state state;

	assert_ok(petal_channel_look("t", NULL, &snapshot));
	state = *petal_channel_snapshot_state(snapshot);
	petal_channel_snapshot_free(snapshot);
	return state;
}

static inline void assert_explains(struct petal_channel *channel, int err,
				   const char *words)
{
	const char *sentence = petal_channel_explain(channel, err);

	if (!strstr(sentence, words))
		fail_msg("\"%s\" lacks \"%s\"", sentence, words);
}

static inline bool is_readable(struct petal_channel *channel)
{
	struct pollfd wanted = { .fd = petal_channel_fd(channel),
				 .events = POLLIN };

	assert_true(wanted.fd > 2);
	return poll(&wanted, 1, 0) == 1;
}

/* Each test begins and ends without a file. */
static inline int nothing_is_left(void **state)
{
	(void)state;
	return access(user_folder, F_OK) == 0;
}

#endif
