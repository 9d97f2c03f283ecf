/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Causal order, on four simulated hosts.
 *
 * Harder: PETAL_TEST_HARDER=100 for a million trials, and a hundred times as many seeds.
 */
#include "tests/check.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "actors/causal.h"
#include "actors/troupe/causal_layout.h"
#include "topology/sim.h"

#define MEMBERS 4u
#define TRIALS 10000u /* of one seed */
#define RUMOURS 1024u
#define PATIENCE_NS PETAL_MS(100)

enum { TRIAL = 1, QUESTION, ANSWER, CHAT, RUMOUR };

/* A rumour's number is twice in its message, so that damage shows. */
struct word {
	uint32_t number, copy;
};

struct member {
	uint32_t index;
	struct petal_sched *sched;
	struct petal_causal *causal;
	struct petal_address peers[MEMBERS];
	uint64_t past[RUMOURS / 64]; /* the rumours that have led to its state */
	uint64_t heard, lost, damaged;
	bool has_refused;
};

static struct petal_sim *sim;
static struct member members[MEMBERS];
static struct {
	bool is_plain, is_moody;
	uint32_t held_bytes;
	uint64_t inversions, answers, crashes;
	uint32_t rumours;
	bool is_asked[TRIALS];
	uint64_t pasts[RUMOURS][RUMOURS / 64];
} run;

/* ---- members ---- */

static int say(struct member *self, uint32_t to, uint32_t type, uint32_t number)
{
	const struct word word = { number, number };

	return run.is_plain ? petal_sched_send(self->sched, self->peers[to],
					       type, &word, sizeof(word))
			    : petal_causal_send(self->causal, self->peers[to],
						type, &word, sizeof(word));
}

static void rumour_send(struct member *self, uint32_t to)
{
	uint32_t number = run.rumours;

	if (number == RUMOURS || say(self, to, RUMOUR, number))
		return;
	run.rumours++;
	self->past[number / 64] |= UINT64_C(1) << number % 64;
	memcpy(run.pasts[number], self->past, sizeof(self->past));
}

/* A member that knows of a rumour before it arrives has got an effect first, or a repetition. */
static int rumour_hear(struct member *self, const struct word *word)
{
	uint32_t number = word->number;

	if (run.is_moody && (self->has_refused = !self->has_refused))
		return petal_sim_random(sim, 2) ? PETAL_ACTOR_LATER
						: (run.crashes++, -EIO);
	self->heard++;
	self->damaged += number != word->copy;
	if (number != word->copy)
		return 0;
	run.inversions += self->past[number / 64] >> number % 64 & 1;
	for (uint32_t i = 0; i < RUMOURS / 64; i++)
		self->past[i] |= run.pasts[number][i];
	return 0;
}

static void peer_find(struct member *self, uint32_t index)
{
	char name[32];

	snprintf(name, sizeof(name), "member@p@n%u", index);
	if (petal_sched_find(self->sched, name, &self->peers[index]) == 0)
		assert_ok(petal_causal_meet(self->causal, index,
					    self->peers[index]));
}

static int behave(struct petal_actor *actor, void *state,
		  const struct petal_mail *mail)
{
	const struct petal_causal_loss *loss = mail->bytes;
	const struct word *word = mail->bytes;
	struct member *self = state;
	uint32_t other = (self->index + 1 +
			  (uint32_t)petal_sim_random(sim, MEMBERS - 1)) %
			 MEMBERS;

	/* A change of the behaviour must keep the member in its group. */
	petal_actor_become(actor, behave);
	switch (mail->type) {
	case TRIAL: /* 0 asks 3, and then lets its answer travel by 1, and perhaps by 2 */
		assert_ok(say(self, 3, QUESTION, word->number));
		assert_ok(say(self, 1, ANSWER, word->number));
		return word->number + 1 == TRIALS
			       ? 0
			       : petal_sched_after(
					 self->sched, PETAL_MS(2), TRIAL,
					 &(struct word){ word->number + 1, 0 },
					 sizeof(*word));
	case QUESTION:
		run.is_asked[word->number] = true;
		return 0;
	case ANSWER:
		if (self->index < 3)
			return say(self, self->index == 1 && other == 2 ? 2 : 3,
				   ANSWER, word->number);
		run.answers++;
		run.inversions += !run.is_asked[word->number];
		return 0;
	case CHAT:
		if (petal_sched_distance(self->sched, self->peers[other]) < 0)
			peer_find(self, other);
		rumour_send(self, other);
		return run.rumours == RUMOURS
			       ? 0
			       : petal_sched_after(self->sched, PETAL_MS(2),
						   CHAT, NULL, 0);
	case RUMOUR:
		return rumour_hear(self, word);
	default:
		assert_int_equal(mail->type, PETAL_CAUSAL_LOST);
		assert_true(loss->count > 0 && loss->member < MEMBERS);
		self->lost += loss->count;
		return 0;
	}
}

static int boot(struct petal_sched *sched, void *context)
{
	struct member *self = context;
	const struct petal_causal_options options = {
		.size = sizeof(options),
		.members = MEMBERS,
		.self = self->index,
		.held_bytes = run.held_bytes,
		.incarnation = petal_clock_realtime_ns() + 1,
		.patience_ns = PATIENCE_NS,
		.behave = behave,
		.state = self,
	};
	struct petal_sched_spec spec = { .behave = behave,
					 .state = self,
					 .deliveries_max = 2 };
	struct petal_address address;

	petal_causal_close(self->causal);
	*self = (struct member){ .index = self->index, .sched = sched };
	assert_ok(petal_causal_open(sched, &options, &self->causal));
	if (!run.is_plain) {
		spec.behave = petal_causal_behave;
		spec.state = self->causal;
	}
	assert_ok(petal_sched_spawn(sched, &spec, &address));
	assert_ok(petal_sched_name(sched, address, "member"));
	self->peers[self->index] = address;
	for (uint32_t i = 0; i < MEMBERS; i++) {
		if (i != self->index)
			peer_find(self, i);
	}
	return 0;
}

/* ---- runs ---- */

static int end(void **state)
{
	(void)state;
	if (sim)
		petal_sim_close(sim);
	sim = NULL;
	for (uint32_t i = 0; i < MEMBERS; i++)
		petal_causal_close(members[i].causal);
	memset(members, 0, sizeof(members));
	memset(&run, 0, sizeof(run));
	return 0;
}

static void begin(uint64_t seed, const char *rules)
{
	char name[16];

	assert_ok(petal_sim_open(seed, &sim));
	for (uint32_t i = 0; i < MEMBERS; i++) {
		snprintf(name, sizeof(name), "p@n%u", i);
		members[i].index = i;
		assert_ok(petal_sim_process(sim, name, boot, &members[i]));
	}
	assert_ok(petal_sim_run(sim, PETAL_S(1)));
	assert_ok(petal_sim_faults(sim, rules));
}

static void start(uint32_t index, uint32_t type)
{
	char name[16];

	snprintf(name, sizeof(name), "p@n%u", index);
	assert_ok(petal_sched_send(petal_sim_sched(sim, name),
				   members[index].peers[index], type,
				   &(struct word){ 0 }, sizeof(struct word)));
}

static void chat(uint64_t seed, const char *rules)
{
	begin(seed, rules);
	for (uint32_t i = 0; i < MEMBERS; i++)
		start(i, CHAT);
}

/* Return: the messages that have arrived. */
static uint64_t finish(uint64_t *ret_lost)
{
	uint64_t heard = 0;

	assert_ok(petal_sim_run(sim, PETAL_S(60)));
	*ret_lost = 0;
	for (uint32_t i = 0; i < MEMBERS; i++) {
		heard += members[i].heard;
		*ret_lost += members[i].lost;
	}
	return heard;
}

/* ---- tests ---- */

static void send__no_answer_overtakes_its_question(void **state)
{
	uint64_t seeds = petal_test_rounds(1), inversions[2] = { 0 }, lost;

	for (uint64_t i = 0; i < 2 * seeds; i++) {
		run.is_plain = i % 2;
		begin(1 + i / 2, "delay 0ms to 10ms; reorder 10%");
		start(0, TRIAL);
		finish(&lost);
		assert_int_equal(run.answers, TRIALS);
		assert_int_equal(lost, 0);
		inversions[run.is_plain] += run.inversions;
		end(state);
	}
	printf("%llu trials: %llu inversions with causal order, and %llu without\n",
	       (unsigned long long)seeds * TRIALS,
	       (unsigned long long)inversions[0],
	       (unsigned long long)inversions[1]);
	assert_int_equal(inversions[0], 0);
	assert_true(inversions[1] > 0);
}

static void behave__each_message_comes_once_although_tries_fail(void **state)
{
	uint64_t lost;

	for (uint64_t i = 0; i <= petal_test_rounds(2); i++) {
		run.is_plain = i == 0;
		run.is_moody = i > 0;
		chat(i, i ? "delay 0ms to 20ms; reorder 30%; repeat 10%"
			  : "delay 0ms to 20ms");
		assert_int_equal(finish(&lost), RUMOURS);
		assert_int_equal(lost, 0);
		assert_int_equal(run.inversions > 0, run.is_plain);
		assert_int_equal(run.crashes > 0, run.is_moody);
		end(state);
	}
}

static void behave__a_loss_is_reported_and_keeps_the_order(void **state)
{
	uint64_t heard, lost;

	for (uint64_t seed = 0; seed < petal_test_rounds(4); seed++) {
		run.held_bytes = seed % 2 ? 2000 : 0;
		/* Later messages notice each of these losses. */
		chat(seed,
		     "delay 0ms to 20ms; drop 5% for 300ms; damage 5% for 300ms;"
		     "reorder 5% by 50ms to 200ms for 300ms");
		heard = finish(&lost);
		assert_int_equal(heard + lost, RUMOURS);
		assert_true(lost > 0);
		assert_int_equal(run.inversions, 0);
		end(state);
	}
}

static void damage__hits_only_the_bytes_of_the_user(void **state)
{
	uint64_t lost;

	(void)state;
	chat(1, "damage");
	assert_int_equal(finish(&lost), RUMOURS);
	assert_int_equal(lost, 0);
	for (uint32_t i = 0; i < MEMBERS; i++)
		assert_int_equal(members[i].damaged, members[i].heard);
}

static void behave__drops_a_message_with_a_damaged_head(void **state)
{
	struct {
		struct causal_head head;
		uint64_t matrix[MEMBERS][MEMBERS + 1];
		struct word word;
	} message = { .head = { .type = RUMOUR, .members = MEMBERS, .to = 3 },
		      .matrix[0] = { [0] = 1, [1 + 3] = 1 } };
	uint64_t lost;

	(void)state;
	begin(1, "");
	assert_ok(petal_sched_send(petal_sim_sched(sim, "p@n0"),
				   members[0].peers[3], CAUSAL_TYPE, &message,
				   sizeof(message)));
	assert_int_equal(finish(&lost), 0);
}

static void behave__waits_only_for_the_patience_or_the_limit(void **state)
{
	for (uint32_t is_small = 0; is_small < 2; is_small++) {
		run.held_bytes = is_small;
		begin(1, "drop message 1 to n3");
		petal_sim_latency(sim, PETAL_MS(1), 0);
		for (int i = 0; i < 2; i++) {
			petal_sim_sched(sim, "p@n0");
			rumour_send(&members[0], 3);
		}
		assert_ok(petal_sim_run(sim, PATIENCE_NS));
		assert_int_equal(members[3].heard, is_small);
		assert_ok(petal_sim_run(sim, PETAL_MS(10)));
		assert_true(members[3].heard == 1 && members[3].lost == 1);
		end(state);
	}
}

static void behave__the_group_goes_on_after_a_crash(void **state)
{
	uint64_t lost, before;

	for (uint64_t seed = 0; seed < petal_test_rounds(2); seed++) {
		chat(seed,
		     "delay 0ms to 20ms; reorder 20% by 0ms to 90ms; crash p@n1 at 100ms for 10ms");
		assert_ok(petal_sim_run(sim, PETAL_MS(300)));
		before = run.rumours;
		start(1, CHAT);
		/* Only messages from the time before the new start may be missing. */
		assert_true(finish(&lost) >= RUMOURS - before);
		assert_true(members[1].heard > 0 && members[1].lost > 0);
		assert_int_equal(run.inversions, 0);
		for (uint32_t i = 0; i < MEMBERS; i++)
			assert_int_not_equal(members[i].past[RUMOURS / 64 - 1],
					     0);
		/* The others hear the successor, whose count begins anew. */
		before = members[0].heard;
		run.rumours = 0;
		petal_sim_sched(sim, "p@n1");
		rumour_send(&members[1], 0);
		finish(&lost);
		assert_int_equal(members[0].heard, before + 1);
		end(state);
	}
}

static void calls__refuse_wrong_arguments(void **state)
{
	static const uint8_t bytes[PETAL_SCHED_LENGTH_MAX];
	struct petal_causal_options options = { .size = sizeof(options),
						.members = 2,
						.self = 2,
						.incarnation = 1,
						.behave = behave };
	const struct member *first = &members[0];
	struct petal_causal *causal;

	(void)state;
	begin(1, "");
	assert_outcome(petal_causal_open(first->sched, &options, &causal),
		       -EINVAL);
	assert_outcome(petal_causal_meet(first->causal, MEMBERS,
					 first->peers[1]),
		       -EINVAL);
	assert_outcome(petal_causal_send(first->causal, first->peers[1],
					 PETAL_CAUSAL_LOST, NULL, 0),
		       -EINVAL);
	assert_outcome(petal_causal_send(first->causal, petal_address_of(9, 9),
					 RUMOUR, NULL, 0),
		       -ENXIO);
	assert_outcome(petal_causal_send(first->causal, first->peers[1], RUMOUR,
					 bytes, sizeof(bytes) - 191),
		       -EMSGSIZE);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(
			send__no_answer_overtakes_its_question, end),
		cmocka_unit_test_teardown(
			behave__each_message_comes_once_although_tries_fail,
			end),
		cmocka_unit_test_teardown(
			behave__a_loss_is_reported_and_keeps_the_order, end),
		cmocka_unit_test_teardown(
			damage__hits_only_the_bytes_of_the_user, end),
		cmocka_unit_test_teardown(
			behave__drops_a_message_with_a_damaged_head, end),
		cmocka_unit_test_teardown(
			behave__waits_only_for_the_patience_or_the_limit, end),
		cmocka_unit_test_teardown(
			behave__the_group_goes_on_after_a_crash, end),
		cmocka_unit_test_teardown(calls__refuse_wrong_arguments, end),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
