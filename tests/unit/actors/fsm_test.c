/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An actor that decides by a table: what it does, what it does not, and what the table
 * says of itself. It is a door: who knocks is let in, if there is room.
 */
#include "tests/doubles/one_sched.h"

#include "actors/fsm.h"

enum { CLOSED, OPEN, LOST };
enum { KNOCK = 1, LEAVE, LOCK, BURN, DEAD };

struct door {
	struct petal_fsm fsm;
	unsigned guests, room;
};

static int let_in(struct petal_actor *actor, void *state,
		  const struct petal_mail *mail)
{
	struct door *door = state;

	(void)actor;
	(void)mail;
	if (door->guests == door->room)
		return -EBUSY;
	door->guests++;
	return 0;
}

static int let_out(struct petal_actor *actor, void *state,
		   const struct petal_mail *mail)
{
	struct door *door = state;

	(void)actor;
	(void)mail;
	return --door->guests == 0 ? PETAL_ACTOR_STOP : 0;
}

static const char *const states[] = { "closed", "open", "lost" };
static const struct petal_fsm_type types[] = {
	{ KNOCK, "knock" },
	{ LEAVE, "leave" },
	{ LOCK, "lock" },
};
static const struct petal_fsm_rule rules[] = {
	{ CLOSED, KNOCK, OPEN, let_in }, { OPEN, KNOCK, OPEN, let_in },
	{ OPEN, LEAVE, OPEN, let_out },  { OPEN, LOCK, CLOSED, NULL },
	{ LOST, KNOCK, CLOSED, NULL },
};
static struct petal_u64 taken[5];
static const struct petal_fsm_table table = {
	.states = states,
	.state_count = 3,
	.types = types,
	.type_count = 3,
	.rules = rules,
	.rule_count = 5,
	.taken = taken,
};

static int setup(void **state)
{
	(void)state;
	memset(taken, 0, sizeof(taken));
	return 0;
}

static void tell(struct petal_address to, uint32_t type)
{
	assert_ok(petal_sched_send(sched, to, type, "but why", 8));
	petal_sched_run(sched, 0);
}

static void behave__follows_the_table(void **state)
{
	struct door door = { .fsm.table = &table, .room = 2 };
	struct petal_address address;

	(void)state;
	open_with((struct petal_sched_options){ 0 });
	address = spawn(petal_fsm_behave, &door, 0);
	tell(address, KNOCK);
	assert_int_equal(door.fsm.state, OPEN);
	tell(address, KNOCK);
	tell(address, LOCK);
	assert_int_equal(door.fsm.state, CLOSED);
	/* Its action fails: nothing has changed. */
	tell(address, KNOCK);
	assert_int_equal(door.fsm.state, CLOSED);
	assert_int_equal(door.guests, 2);
	assert_int_equal(door.fsm.unhandled, 0);
	petal_sched_close(sched);
}

static int collect(struct petal_actor *actor, void *state,
		   const struct petal_mail *mail)
{
	struct petal_fsm_dead *dead = state;

	(void)actor;
	assert_int_equal(mail->type, DEAD);
	memcpy(dead, mail->bytes, mail->length);
	return 0;
}

static void behave__what_has_no_rule_is_a_dead_letter(void **state)
{
	static uint8_t longer[PETAL_FSM_DEAD_MAX + 1];
	struct door door = { .fsm.table = &table };
	struct petal_fsm_dead dead = {};
	struct petal_address address;

	(void)state;
	open_with((struct petal_sched_options){ 0 });
	door.fsm.sched = sched;
	door.fsm.dead_type = DEAD;
	door.fsm.dead_letters = spawn(collect, &dead, 0);
	address = spawn(petal_fsm_behave, &door, 0);
	tell(address, LEAVE);
	assert_string_equal(dead.state, "closed");
	assert_int_equal(dead.type, LEAVE);
	assert_int_equal(dead.length, 8);
	assert_string_equal((char *)dead.bytes, "but why");
	assert_ok(
		petal_sched_send(sched, address, BURN, longer, sizeof(longer)));
	petal_sched_run(sched, 0);
	assert_int_equal(dead.type, BURN);
	assert_int_equal(dead.length, sizeof(longer));
	assert_int_equal(door.fsm.unhandled, 2);
	door.fsm.dead_letters.word = 7;
	tell(address, LEAVE);
	assert_int_equal(door.fsm.lost, 1);
	petal_sched_close(sched);
}

static void behave__also_pulls_from_a_mailbox(void **state)
{
	const struct petal_mailbox_geometry geometry = {
		.data_bytes = 4096,
		.senders = 1,
	};
	uint64_t bytes = petal_mailbox_bytes(&geometry);
	struct door door = { .fsm.table = &table, .room = 1 };
	struct petal_mailbox sender, box;
	struct petal_actor actor;
	void *memory = aligned_alloc(4096, (bytes + 4095) / 4096 * 4096);

	(void)state;
	assert_non_null(memory);
	memset(memory, 0, bytes);
	assert_ok(petal_mailbox_format(memory, &geometry));
	assert_ok(petal_mailbox_attach(memory, bytes, 1, &sender));
	assert_ok(
		petal_mailbox_attach(memory, bytes, PETAL_MAILBOX_ACTOR, &box));
	assert_ok(petal_actor_init(&actor, &(struct petal_actor_options){
						   .behave = petal_fsm_behave,
						   .state = &door,
						   .mailbox = &box,
						   .deliveries_max = 1 }));
	assert_ok(petal_mailbox_send(&sender, LOCK, NULL, 0, 0));
	assert_ok(petal_mailbox_send(&sender, KNOCK, NULL, 0, 0));
	assert_ok(petal_mailbox_send(&sender, LEAVE, NULL, 0, 0));
	assert_ok(petal_actor_step(&actor));
	assert_int_equal(door.fsm.unhandled, 1);
	assert_ok(petal_actor_step(&actor));
	assert_int_equal(door.fsm.state, OPEN);
	assert_outcome(petal_actor_step(&actor), PETAL_ACTOR_STOP);
	free(memory);
}

static void text__says_what_is_forgotten_and_untried(void **state)
{
	static const char expected[] = "state   message  next\n"
				       "closed  knock    open\n"
				       "closed  leave    -       unhandled\n"
				       "closed  lock     -       unhandled\n"
				       "open    knock    open    untaken\n"
				       "open    leave    open    untaken\n"
				       "open    lock     closed  untaken\n"
				       "lost    knock    closed  unreachable\n"
				       "lost    leave    -       unreachable\n"
				       "lost    lock     -       unreachable\n";
	char text[1024], little[10];

	(void)state;
	petal_store(&taken[0], 1, PETAL_RELAXED);
	assert_int_equal(petal_fsm_text(&table, text, sizeof(text)),
			 sizeof(expected) - 1);
	assert_string_equal(text, expected);
	assert_int_equal(petal_fsm_text(&table, little, sizeof(little)),
			 sizeof(expected) - 1);
	assert_string_equal(little, "state   m");
}

static void table__lists_pairs(void **state)
{
	struct petal_fsm_pair pairs[2];

	(void)state;
	assert_int_equal(petal_fsm_reachable(&table), 1 << CLOSED | 1 << OPEN);
	assert_int_equal(petal_fsm_unhandled(&table, pairs, 1), 2);
	assert_int_equal(pairs[0].state, CLOSED);
	assert_int_equal(pairs[0].type, LEAVE);
	petal_store(&taken[0], 1, PETAL_RELAXED);
	assert_int_equal(petal_fsm_untaken(&table, pairs, 2), 4);
	assert_int_equal(pairs[0].state, OPEN);
	assert_int_equal(pairs[1].type, LEAVE);
}

static void check__refuses_what_contradicts_itself(void **state)
{
	static const struct petal_fsm_rule bad[][2] = {
		{ { 3, KNOCK, OPEN, NULL }, { 3, LEAVE, OPEN, NULL } },
		{ { OPEN, KNOCK, 3, NULL }, { OPEN, LEAVE, OPEN, NULL } },
		{ { OPEN, KNOCK, OPEN, NULL }, { OPEN, BURN, OPEN, NULL } },
		{ { OPEN, LEAVE, OPEN, NULL }, { OPEN, KNOCK, OPEN, NULL } },
		{ { OPEN, KNOCK, OPEN, NULL }, { CLOSED, LEAVE, OPEN, NULL } },
		{ { OPEN, KNOCK, OPEN, NULL }, { OPEN, KNOCK, LOST, NULL } },
	};
	struct petal_fsm_table wrong = table;

	(void)state;
	assert_ok(petal_fsm_check(&table));
	wrong.rule_count = 2;
	for (unsigned i = 0; i < 6; i++) {
		wrong.rules = bad[i];
		assert_outcome(petal_fsm_check(&wrong), -EINVAL);
	}
	wrong = table;
	wrong.state_count = 0;
	assert_outcome(petal_fsm_check(&wrong), -EINVAL);
	wrong.state_count = PETAL_FSM_STATES_MAX + 1;
	assert_outcome(petal_fsm_check(&wrong), -EINVAL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(behave__follows_the_table, setup),
		cmocka_unit_test_setup(
			behave__what_has_no_rule_is_a_dead_letter, setup),
		cmocka_unit_test_setup(behave__also_pulls_from_a_mailbox,
				       setup),
		cmocka_unit_test_setup(text__says_what_is_forgotten_and_untried,
				       setup),
		cmocka_unit_test_setup(table__lists_pairs, setup),
		cmocka_unit_test_setup(check__refuses_what_contradicts_itself,
				       setup),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
