/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Programs that keep states, and the rules for them.
 *
 * Each try to serve a message is a turn with a number of its own. It writes that number into its
 * key's state, and into an answer under the message's number. Its parent is the turn whose state it
 * has got. So whatever a program reads proves that a turn and all its ancestors have taken effect,
 * and these turns must form one chain for each key: the fold of the key's messages.
 *
 * A turn that deletes its state leaves its number under a second key, for the next turn to find.
 */
#include "tests/sim/clients/private.h"

#include "fabric/client/core/private.h"
#include "shm/mix.h"

#define ACTORS 1u /* the two queues */
#define ANSWERS 2u
#define KEYS_MAX 64u
#define GRAVE UINT64_C(1000) /* added to the key of a deleted state */
#define BALLAST UINT64_C(2000)
#define STATE_BYTES_MAX 296u
#define BALLAST_BYTES 100u
#define MESSAGE_BYTES_MAX 1500u
#define WINDOW 8u /* messages of a caller in flight */

struct command {
	uint32_t number;
	uint64_t key;
	uint64_t due_ns, expires_ns;
	int result;        /* of its put; 1: none yet */
	struct turn *turn; /* the one that is known to have taken effect */
	bool is_consumed;  /* its caller may have deleted the answer */
};

struct turn {
	uint32_t number, depth;
	struct command *command;
	struct turn *parent, *child;
	uint64_t begun_ns;
	uint64_t known_ns; /* since when it is known to have taken effect; 0: it is not */
	bool deletes, is_refused;
};

static SIM_LIST(struct command *) commands;
static SIM_LIST(struct turn *) turns;
static struct turn roots[KEYS_MAX + 1];
static unsigned key_count, ballast_count;
static uint64_t audited_ns;

void states_begin(unsigned keys, unsigned ballast)
{
	key_count = keys;
	ballast_count = ballast;
	assert_in_range(keys, 1, KEYS_MAX);
	for (unsigned i = 0; i <= KEYS_MAX; i++)
		roots[i] = (struct turn){ .known_ns = 1, .deletes = true };
}

/* The bytes of a message or a value follow from its number. */
static uint32_t write_bytes(uint32_t number, uint32_t most, uint8_t *bytes)
{
	uint32_t length = 4 + (uint32_t)(petal_mix(number) % (most - 3));

	memset(bytes, (int)(number * 7), length);
	memcpy(bytes, &number, sizeof(number));
	return length;
}

static uint32_t read_bytes(const void *bytes, uint32_t length, uint32_t most,
			   size_t count)
{
	uint8_t right[MESSAGE_BYTES_MAX];
	uint32_t number = 0;

	if (length >= sizeof(number))
		memcpy(&number, bytes, sizeof(number));
	SIM_EXPECT(sim_current,
		   number > 0 && number <= count &&
			   write_bytes(number, most, right) == length &&
			   memcmp(right, bytes, length) == 0,
		   "a program gets bytes that nobody has written");
	return number;
}

/* The rules. */

static void note_effect(struct turn *turn)
{
	for (; turn->known_ns == 0; turn = turn->parent) {
		judge(!turn->is_refused, "definite",
		      "turn %u has taken effect, and was refused",
		      turn->number);
		judge(turn->command->turn == NULL, "once",
		      "message %u has two turns", turn->command->number);
		judge(turn->parent->child == NULL, "fold",
		      "turn %u and another one have changed the same state",
		      turn->number);
		turn->known_ns = os_now_ns();
		turn->command->turn = turn->parent->child = turn;
		met->turns++;
	}
}

/* The last turn of a key that was known before a call. */
static const struct turn *last_before(uint64_t key, uint64_t begun_ns)
{
	const struct turn *turn = &roots[key];

	while (turn->child != NULL && turn->child->known_ns < begun_ns)
		turn = turn->child;
	return turn;
}

static struct turn *turn_of(const struct petal_client_message *message,
			    uint32_t most)
{
	struct turn *turn =
		turns.at[read_bytes(message->state, message->state_length, most,
				    turns.count) -
			 1];

	note_effect(turn);
	return turn;
}

static struct turn *judge_state(const struct program *p, uint64_t key,
				struct turn *turn, uint64_t begun_ns)
{
	judge(turn == &roots[key] || turn->command->key == key, "bytes",
	      "%s gets the state of another key", p->name);
	judge(turn->depth >= last_before(key, begun_ns)->depth, "stale",
	      "%s gets state %u of key %" PRIu64 ", which has had state %u",
	      p->name, turn->depth, key, last_before(key, begun_ns)->depth);
	return turn;
}

static void judge_absence(const struct program *p, uint64_t key,
			  uint64_t begun_ns)
{
	const struct turn *last = last_before(key, begun_ns);
	bool may_lack = last->deletes;

	for (size_t i = 0; i < turns.count && !may_lack; i++) {
		const struct turn *turn = turns.at[i];

		may_lack = turn->command->key == key && turn->deletes &&
			   !turn->is_refused && turn->depth > last->depth;
	}
	judge(may_lack, "lost", "%s finds no state for key %" PRIu64, p->name,
	      key);
}

static void judge_answer(const struct petal_client_call *call,
			 uint64_t begun_ns)
{
	const struct command *command = commands.at[call->key - 1];
	const struct turn *turn = command->turn;

	if (call->result > 0)
		judge(turn_of(call->messages[0], 8)->command == command,
		      "bytes", "message %u has the answer of another one",
		      command->number);
	else if (call->result == 0 && turn != NULL && !command->is_consumed)
		judge(turn->known_ns >= begun_ns ||
			      os_now_ns() + PETAL_MS(1) >=
				      turn->begun_ns + command->expires_ns,
		      "lost",
		      "the answer to message %u is gone before its time",
		      command->number);
	met->answers += call->result > 0;
}

/* Calls. */

static struct petal_client_call call_of(struct program *p,
					enum petal_client_verb verb)
{
	return (struct petal_client_call){
		.size = sizeof(struct petal_client_call),
		.verb = verb,
		.deadline_ns = petal_clock_now_ns() + p->timeout_ns,
		.context = p,
	};
}

static int run(struct program *p, struct petal_client_call *call)
{
	uint64_t begun_ns = os_now_ns();

	call->result = petal_client_run(p->client, call);
	judge_call(p, call, begun_ns);
	return call->result;
}

static int get(struct program *p, uint64_t key, struct petal_client_call *call)
{
	*call = call_of(p, PETAL_CLIENT_GET);
	call->queue = ACTORS;
	call->key = key;
	return run(p, call);
}

static void write_until_done(struct program *p, struct petal_output output)
{
	struct petal_client_call call;

	do {
		call = call_of(p, PETAL_CLIENT_FORWARD);
		call.outputs = &output;
		call.output_count = 1;
	} while (run(p, &call) < 0);
}

/* No program changes the ballast, so only copies keep it. No timer may block its key. */
void states_load(struct program *p)
{
	uint8_t bytes[BALLAST_BYTES];

	for (uint32_t i = 1; i <= ballast_count; i++)
		write_until_done(p, (struct petal_output){
					    .queue = ACTORS | PETAL_STATE_SET,
					    .length = write_bytes(
						    i, BALLAST_BYTES, bytes),
					    .bytes = bytes,
					    .key = BALLAST + i });
	for (uint64_t key = 1; key <= key_count; key += 2)
		write_until_done(p,
				 (struct petal_output){ .queue = ACTORS,
							.after_ns = 9 * HOUR_NS,
							.key = key });
	p->is_ending = true;
}

/* Callers. */

struct ask {
	struct petal_client_call call; /* first */
	struct command *command;       /* NULL: the struct is free */
	uint64_t begun_ns;
	struct petal_output output;
	uint8_t bytes[MESSAGE_BYTES_MAX];
};

static void on_asked(struct petal_client_call *call);

static void begin_call(struct program *p, struct ask *ask,
		       enum petal_client_verb verb)
{
	ask->begun_ns = os_now_ns();
	ask->call = call_of(p, verb);
	ask->call.done = on_asked;
	if (verb == PETAL_CLIENT_FORWARD) {
		ask->call.outputs = &ask->output;
		ask->call.output_count = 1;
		/* The primary must ignore this for timers and deletions. */
		ask->call.until = CLIENT_EARLY;
	} else {
		ask->call.queue = ANSWERS;
		ask->call.key = ask->command->number;
		ask->call.until = PETAL_STATE_EXISTS;
		ask->call.deadline_ns = petal_clock_now_ns() + PETAL_S(4);
	}
	assert_ok(petal_client_start(p->client, &ask->call));
}

static void on_asked(struct petal_client_call *call)
{
	struct ask *ask = (struct ask *)call;
	struct command *command = ask->command;
	struct program *p = call->context;

	judge_call(p, call, ask->begun_ns);
	if (call->verb == PETAL_CLIENT_GET) {
		judge_answer(call, ask->begun_ns);
		if (call->result > 0)
			p->served_ns = ask->begun_ns;
		command->is_consumed = call->result > 0 && os_dice(4) != 0;
		ask->output = (struct petal_output){
			.queue = ANSWERS | PETAL_STATE_DELETE,
			.key = command->number,
		};
		if (command->is_consumed) {
			begin_call(p, ask, PETAL_CLIENT_FORWARD);
			return;
		}
	} else if (!command->is_consumed) {
		command->result = call->result;
		if (call->result == 0) {
			begin_call(p, ask, PETAL_CLIENT_GET);
			return;
		}
	}
	ask->command = NULL;
}

static void begin_ask(struct program *p, struct ask *ask, uint64_t key)
{
	struct command *command = ask->command = os_zeros(sizeof(*command));
	uint64_t after_ns =
		p->is_careless && os_dice(8) == 0 ? 1 + os_dice(PETAL_S(2)) : 0;

	*SIM_PUSH(commands) = command;
	*command = (struct command){
		.number = (uint32_t)commands.count,
		.key = key,
		.due_ns = os_now_ns() + after_ns,
		.expires_ns = os_dice(8) == 0 ? STATES_ANSWER_NS
					      : PETAL_MS(500),
		.result = 1,
	};
	ask->output = (struct petal_output){
		.queue = ACTORS,
		.length = write_bytes(command->number, MESSAGE_BYTES_MAX,
				      ask->bytes),
		.bytes = ask->bytes,
		.after_ns = after_ns,
		.key = command->key,
	};
	met->timers += after_ns != 0;
	p->wanted--;
	begin_call(p, ask, PETAL_CLIENT_FORWARD);
}

void states_call(struct program *p)
{
	struct ask *asks = os_zeros(WINDOW * sizeof(*asks));
	uint64_t next_ns = 0, key = 0;

	for (;;) {
		struct ask *unused = NULL, *used = NULL;

		for (unsigned i = 0; i < WINDOW; i++)
			*(asks[i].command == NULL ? &unused : &used) = &asks[i];
		if (used == NULL && p->wanted == 0)
			break;
		if (unused == NULL || p->wanted == 0) {
			petal_client_step(p->client, PETAL_CLOCK_NEVER);
		} else if (p->burst == 0 && petal_clock_now_ns() < next_ns) {
			petal_client_step(p->client, next_ns);
		} else {
			if (key == 0)
				key = 1 + os_dice(1 + os_dice(key_count));
			begin_ask(p, unused, key);
			/* The next message may follow at once, with the same key. */
			if (os_dice(4) == 0)
				continue;
			key = 0;
			p->burst -= p->burst > 0;
			next_ns =
				petal_clock_now_ns() + os_dice(p->pause_ns + 1);
		}
	}
	p->is_ending = true;
}

/* Workers. */

/* Returns the last turn of a key without a state; NULL: the ring does not answer. */
static struct turn *find_grave(struct program *p, uint64_t key)
{
	struct petal_client_call call;
	int found = get(p, GRAVE + key, &call);

	if (found <= 0)
		return found == 0 ? &roots[key] : NULL;
	return turn_of(call.messages[0], 8);
}

struct work {
	struct turn *turn;
	uint8_t state[STATE_BYTES_MAX], number[8];
};

static void judge_level(const struct program *p,
			const struct petal_client_call *take,
			const struct petal_client_message *message)
{
	const struct sim_epoch *epoch =
		&sim_current->rings[0]
			 .epochs.at[client_receipt_epoch(&message->receipt)];
	bool is_early = message->lsn >
			epoch->base.lsn + epoch->reached[PETAL_LEVEL_MEM2];

	judge(!is_early ||
		      (client_takes(take, CLIENT_TAKES_EARLY) &&
		       sim_current->rings[0].shape.least == PETAL_LEVEL_DISK2),
	      "early", "%s gets lsn %" PRIu64 " before its level", p->name,
	      message->lsn);
	met->early_turns += is_early;
}

static struct turn *begin_turn(struct program *p,
			       const struct petal_client_message *message)
{
	struct turn *turn = os_zeros(sizeof(*turn));

	turn->command =
		commands.at[read_bytes(message->bytes, message->length,
				       MESSAGE_BYTES_MAX, commands.count) -
			    1];
	judge(message->key == turn->command->key &&
		      os_now_ns() + PETAL_MS(1) >= turn->command->due_ns,
	      "timer", "%s gets message %u too early, or with another key",
	      p->name, turn->command->number);
	if (message->state != NULL) {
		turn->parent = turn_of(message, STATE_BYTES_MAX);
		judge(!turn->parent->deletes, "bytes",
		      "%s gets the state of a deletion", p->name);
	}
	*SIM_PUSH(turns) = turn;
	turn->number = (uint32_t)turns.count;
	turn->deletes = os_dice(8) == 0;
	return turn;
}

/* Returns the number of outputs. */
static unsigned write_turn(struct work *work, struct petal_output *outputs)
{
	struct turn *turn = work->turn;
	const struct command *command = turn->command;

	turn->depth = turn->parent->depth + 1;
	turn->begun_ns = os_now_ns();
	outputs[0] = (struct petal_output){
		.queue = ANSWERS | PETAL_STATE_SET,
		.length = write_bytes(turn->number, 8, work->number),
		.bytes = work->number,
		.expires_ns = command->expires_ns,
		.key = command->number,
	};
	outputs[1] = (struct petal_output){
		.queue = ACTORS | PETAL_STATE_DELETE,
		.key = command->key,
	};
	outputs[2] = (struct petal_output){
		.queue = ACTORS | PETAL_STATE_SET,
		.length = outputs[0].length,
		.bytes = work->number,
		.key = GRAVE + command->key,
	};
	if (turn->deletes)
		return 3;
	outputs[1].queue = ACTORS | PETAL_STATE_SET;
	outputs[1].length =
		write_bytes(turn->number, STATE_BYTES_MAX, work->state);
	outputs[1].bytes = work->state;
	return 2;
}

static void serve(struct program *p, const struct petal_client_call *take,
		  uint64_t begun_ns)
{
	struct petal_receipt receipts[HELD_MAX];
	struct petal_output outputs[3 * HELD_MAX];
	unsigned count = (unsigned)take->result, output_count = 0;
	struct petal_client_call call;
	struct work works[HELD_MAX];
	uint64_t compute_ns = p->compute_ns;

	for (unsigned i = 0; i < count; i++) {
		const struct petal_client_message *message = take->messages[i];

		receipts[i] = message->receipt;
		judge_level(p, take, message);
		works[i].turn = begin_turn(p, message);
		if (i == 0 || message->key != take->messages[i - 1]->key)
			continue;
		judge(client_takes(take, CLIENT_TAKES_RUNS) &&
			      message->lsn >= take->messages[i - 1]->lsn,
		      "run", "%s gets a wrong run", p->name);
		works[i].turn->parent = works[i - 1].turn;
		met->run_turns++;
	}
	p->held_count = count;
	for (unsigned i = 0; i < count; i++) {
		struct turn *turn = works[i].turn;

		while (turn->parent == NULL)
			turn->parent = find_grave(p, turn->command->key);
		judge_state(p, turn->command->key, turn->parent, begun_ns);
		output_count += write_turn(&works[i], outputs + output_count);
	}
	p->compute_ns = 0;
	os_sleep(compute_ns + os_dice(p->pause_ns + 1));
	do {
		call = call_of(p, PETAL_CLIENT_FORWARD);
		call.receipts = receipts;
		call.receipt_count = count;
		call.outputs = outputs;
		call.output_count = output_count;
	} while (run(p, &call) == -EAGAIN);
	p->held_count = 0;
	for (unsigned i = 0; i < count; i++) {
		works[i].turn->is_refused = judge_is_refusal(call.result);
		judge(!works[i].turn->is_refused ||
			      works[i].turn->known_ns == 0,
		      "definite", "turn %u has taken effect, and was refused",
		      works[i].turn->number);
		if (call.result == 0)
			note_effect(works[i].turn);
	}
}

void states_work(struct program *p)
{
	while (!p->is_ending) {
		struct petal_client_call take = call_of(p, PETAL_CLIENT_TAKE);
		uint64_t begun_ns = os_now_ns();

		take.queue = ACTORS;
		take.most = 1 + (uint32_t)os_dice(HELD_MAX);
		take.for_ns = p->lease_ns;
		take.until = p->is_careless ? CLIENT_NO_NOTE : 0;
		take.index = (os_dice(4) != 0 ? CLIENT_TAKES_RUNS : 0) |
			     (os_dice(4) != 0 ? CLIENT_TAKES_EARLY : 0);
		if (run(p, &take) > 0)
			serve(p, &take, begun_ns);
		else
			os_sleep(PETAL_MS(10));
	}
}

/* Readers. */

static void read_key(struct program *p, uint64_t key)
{
	struct petal_client_call call;
	uint64_t begun_ns = os_now_ns();
	int found = get(p, key, &call);

	if (found > 0)
		judge_state(p, key, turn_of(call.messages[0], STATE_BYTES_MAX),
			    begun_ns);
	else if (found == 0)
		judge_absence(p, key, begun_ns);
	met->state_reads += found >= 0;
}

void states_read(struct program *p)
{
	while (!p->is_ending) {
		read_key(p, 1 + os_dice(1 + os_dice(key_count)));
		os_sleep(PETAL_MS(1) + os_dice(p->pause_ns + 1));
	}
}

static void judge_scanned(struct program *p,
			  const struct petal_client_message *message,
			  uint64_t begun_ns)
{
	if (message->key > BALLAST)
		judge(read_bytes(message->state, message->state_length,
				 BALLAST_BYTES,
				 ballast_count) == message->key - BALLAST,
		      "bytes", "%s gets the ballast of another key", p->name);
	else if (message->key > GRAVE)
		turn_of(message, 8);
	else
		judge_state(p, message->key, turn_of(message, STATE_BYTES_MAX),
			    begun_ns);
}

/* One scan, in short steps. Returns the number of keys. */
static unsigned scan(struct program *p, uint32_t queue)
{
	bool *seen = os_zeros(BALLAST + ballast_count + 1);
	uint64_t cursor = 0, first_ns = os_now_ns();
	struct petal_client_call call;
	unsigned count = 0;

	do {
		uint64_t begun_ns = os_now_ns();

		call = call_of(p, PETAL_CLIENT_SCAN);
		call.queue = queue;
		call.most = 1 + (uint32_t)os_dice(32);
		call.cursor = cursor;
		if (run(p, &call) < 0)
			os_sleep(PETAL_MS(10));
		for (int i = 0; queue == ACTORS && i < call.result; i++) {
			uint64_t key = call.messages[i]->key;

			assert_in_range(key, 1, BALLAST + ballast_count);
			judge(!seen[key], "scan", "key %" PRIu64 " comes twice",
			      key);
			seen[key] = true;
			judge_scanned(p, call.messages[i], begun_ns);
		}
		count += call.result > 0 ? (unsigned)call.result : 0;
		cursor = call.cursor;
	} while (call.result < 0 || cursor != 0);
	for (uint64_t key = 1; queue == ACTORS && key <= key_count; key++) {
		if (!seen[key])
			judge_absence(p, key, first_ns);
	}
	for (uint64_t i = 1; queue == ACTORS && i <= ballast_count; i++)
		judge(seen[BALLAST + i], "lost", "ballast %" PRIu64 " is gone",
		      i);
	free(seen);
	return count;
}

void states_audit(struct program *p)
{
	while (!p->is_ending) {
		uint64_t begun_ns = os_now_ns();

		scan(p, ACTORS);
		if (scan(p, ANSWERS) == 0)
			audited_ns = begun_ns;
		met->scans++;
		os_sleep(p->pause_ns);
	}
}

bool states_rest_since(uint64_t since_ns)
{
	for (size_t i = 0; audited_ns > since_ns && i < commands.count; i++) {
		const struct command *command = commands.at[i];

		judge(command->turn == NULL ||
			      !judge_is_refusal(command->result),
		      "definite", "message %u has a turn, and was refused",
		      command->number);
		if (command->result == 0 && command->turn == NULL)
			return false;
	}
	return audited_ns > since_ns;
}
