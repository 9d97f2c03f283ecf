/* SPDX-License-Identifier: Apache-2.0 */
/* The users of fabric/actors.h. Each is a process, and shows all that it learns to the judge. */
#include "tests/sim/clients/actors.h"

#include "actors/deadletter.h"
#include "actors/durable/format.h"

#define WINDOW 32u /* calls of a program in flight */
#define NAME_BYTES 16u

struct plan plan;

static struct message *next_messages[PROGRAMS];

static bool one_in(unsigned count)
{
	return count != 0 && os_dice(count) == 0;
}

static const char *name_of(unsigned actor, char name[NAME_BYTES])
{
	snprintf(name, NAME_BYTES, "%s/%u",
		 actor < ONCE_ACTORS ? "once" : "plain", actor);
	return name;
}

static unsigned any_actor(void)
{
	return (unsigned)os_dice(LOADED_ACTORS);
}

/* Decides what the message's handler will do. */
static struct message *draw_nature(struct message *message)
{
	bool is_harmful = one_in(plan.harmful);

	if (one_in(plan.slow))
		message->work_ns = os_dice(one_in(4) ? plan_limit_ns() * 7 / 8
						     : PETAL_MS(300));
	if (is_harmful || one_in(plan.flaky)) {
		message->flaw = is_harmful ? os_dice(FLAWS) : FLAW_TRANSIENT;
		message->failures = 1 + (unsigned)os_dice(2);
	}
	if (is_harmful && plan.poisons > 0 && one_in(2)) {
		message->failures = POISON;
		plan.poisons--;
	}
	message->is_rejected = one_in(plan.rejected);
	message->release = one_in(plan.unknown) ? 1 : 0;
	return message;
}

/* Handlers. */

static struct message *add_child(struct run *run, unsigned actor, int role)
{
	struct message *message = ledger_add(actor, run);

	message->role = role;
	if (role == REPLY)
		return message;
	if (role != TIMER)
		message->sender = ledger_sender(run->message->actor);
	return draw_nature(message);
}

/* A turn has less than one child on average, so the work ends. */
static void add_children(struct run *run)
{
	unsigned self = run->message->actor, actor = any_actor();
	struct message *child, *reply;
	char name[NAME_BYTES];

	for (uint64_t i = one_in(8) ? 1 + os_dice(3) : 0; i > 0; i--) {
		child = add_child(run, actor, SEND);
		petal_turn_send(run->turn, name_of(actor, name), "work",
				&child->number, sizeof(child->number));
		met->actor_sends++;
	}
	if (one_in(16) && self >= ONCE_ACTORS) {
		child = add_child(run, actor, ASK);
		reply = add_child(run, self, REPLY);
		reply->request = child;
		petal_turn_ask(run->turn, name_of(actor, name), "work",
			       &child->number, sizeof(child->number), "reply",
			       reply->number);
	}
	if (one_in(8)) {
		uint64_t after_ns = os_dice(PETAL_MS(one_in(2) ? 20 : 1500));

		run->timer = child = add_child(run, self, TIMER);
		child->due_ns = os_now_ns() + after_ns;
		petal_turn_timer(run->turn, "timer", after_ns, &child->number,
				 sizeof(child->number));
	}
}

static int fail_for_now(struct run *run)
{
	unsigned failures = run->message->failed_runs;
	uint64_t pause_ns = os_dice(PETAL_MS(300));

	if (one_in(2)) {
		run->retry_ns = os_now_ns() + pause_ns;
		return petal_turn_retry(run->turn, pause_ns);
	}
	/* An earlier failure may have cost no try, unless it is the only event of a trial. */
	run->retry_ns = os_now_ns() + PETAL_MS(50);
	if (run->message->failures == POISON && failures > 2)
		run->retry_ns = os_now_ns() + PETAL_MS(800);
	return plan.retry == PETAL_RETRY_ERRORS ? -ECONNREFUSED : -EAGAIN;
}

/* A turn that fails has made its results first, so that there is something to drop. */
static int end_run(struct run *run)
{
	const struct message *message = run->message;

	TRACE(run->server->program, "ends run %u of message %u", run->number,
	      message->number);
	petal_turn_answer(run->turn, &run->number, sizeof(run->number));
	if (message->role != LOOKUP) {
		petal_turn_save(run->turn, &run->number, sizeof(run->number));
		if (message->actor < LOADED_ACTORS)
			add_children(run);
	}
	if (run->has_flaw && message->flaw == FLAW_DEATH) {
		server_harm(run->server);
		met->fatal_turns++;
		os_kill(run->server->process);
		os_sleep(PETAL_CLOCK_NEVER);
	}
	run->is_void |= run->has_flaw || message->is_rejected;
	if (run->has_flaw && message->flaw == FLAW_TRANSIENT)
		return fail_for_now(run);
	return message->is_rejected ? petal_turn_fail(run->turn, "rejected")
				    : 0;
}

/* The turn ends long after its limit, or a supervisor replaces the process then. */
static uint64_t hang(struct run *run, bool keeps_thread)
{
	uint64_t for_ns = plan_limit_ns() + plan_lease_ns() + PETAL_S(1);

	if (keeps_thread)
		server_harm(run->server);
	met->hung_turns++;
	if (!keeps_thread || one_in(2))
		return for_ns;
	os_sleep(plan_limit_ns() + os_dice(PETAL_S(2)));
	os_kill(run->server->process);
	os_sleep(PETAL_CLOCK_NEVER);
	return 0;
}

static struct message *message_of(const struct petal_turn *turn)
{
	uint32_t tag = (uint32_t)turn->tag;

	return tag != 0 ? ledger_message(&tag, sizeof(tag))
			: ledger_message(turn->bytes, turn->length);
}

static int check(struct petal_turn *turn)
{
	const struct server *server = turn->context;

	if (message_of(turn)->release <= server->release)
		return 0;
	met->unknown_methods++;
	return -ENOSYS;
}

static int handle(struct petal_turn *turn)
{
	struct message *message = message_of(turn);
	struct server *server = turn->context;
	uint64_t work_ns = message->work_ns;
	bool keeps_thread = !server->is_async;
	struct run *run;

	if (check(turn) < 0)
		return -ENOSYS;
	if (message->role == REPLY)
		judge_outcome(message->request, turn->error, turn->bytes,
			      turn->length);
	run = judge_run(server, turn, message);
	server->program->held_count++;
	TRACE(server->program,
	      "begins run %u of message %u at %s: try %u, work %.3f s, flaw %d",
	      run->number, message->number, turn->actor, turn->tries,
	      (double)work_ns / 1e9, run->has_flaw ? (int)message->flaw : -1);
	if (run->has_flaw && message->flaw == FLAW_HANG) {
		keeps_thread |= one_in(2);
		work_ns = hang(run, keeps_thread);
	} else if (work_ns > plan_limit_ns()) {
		petal_turn_extend(turn, work_ns + PETAL_MS(200));
	}
	if (keeps_thread || work_ns == 0) {
		os_sleep(work_ns);
		return end_run(run);
	}
	run->due_ns = os_now_ns() + work_ns;
	*SIM_PUSH(server->pending) = run;
	return PETAL_TURN_LATER;
}

static void cancel(struct petal_turn *turn)
{
	struct server *server = turn->context;
	struct run **run = server->pending.at;

	while (run < server->pending.at + server->pending.count &&
	       (*run)->turn != turn)
		run++;
	SIM_EXPECT(sim_current,
		   run < server->pending.at + server->pending.count,
		   "a finished turn is cancelled");
	judge_cancel(*run);
	(*run)->due_ns = os_now_ns();
}

/* Workers. */

/* Finishes the turns that are due. Returns the deadline of the next step. */
static uint64_t finish_pending(struct server *server)
{
	uint64_t for_ns = PETAL_CLOCK_NEVER;

	for (size_t i = server->pending.count; i-- > 0;) {
		struct run *run = server->pending.at[i];

		if (run->due_ns > os_now_ns()) {
			if (run->due_ns - os_now_ns() < for_ns)
				for_ns = run->due_ns - os_now_ns();
			continue;
		}
		server->pending.at[i] =
			server->pending.at[--server->pending.count];
		petal_turn_finish(run->turn, end_run(run));
		for_ns = 0;
	}
	return for_ns == 0 ? 0
			   : petal_clock_after_ns(petal_clock_now_ns(), for_ns);
}

static void *on_signal(void *arg)
{
	struct server *server = arg;

	if (server->is_closed)
		return NULL;
	server->is_stopping = true;
	server->is_impatient |= plan.calm_ns == 0 && one_in(4);
	petal_durable_stop(server->program->durable);
	return NULL;
}

void actors_stop(struct server *server)
{
	if (server == NULL || server->process->is_dead)
		return;
	sim_tell(sim_current, "* %s: SIGTERM", server->program->name);
	os_thread(server->process, on_signal, server);
}

void actors_serve(struct program *p)
{
	struct server *server = os_zeros(sizeof(*server));
	struct petal_kind kind = {
		.size = sizeof(kind),
		.name = "plain",
		.handle = handle,
		.context = server,
		.version = plan.has_versions ? plan.release : 0,
		.lease_ns = plan.lease_ns,
		.timeout_ns = plan.timeout_ns,
		.tries = plan.tries,
		.in_flight = plan.in_flight,
		.retry = plan.retry,
		.cancel = one_in(2) ? cancel : NULL,
	};
	int result;

	*server = (struct server){ .program = p,
				   .process = p->process,
				   .release = plan.release,
				   .is_async = one_in(2) };
	p->server = server;
	actors_own_statics(p->process);
	assert_ok(petal_durable_add(p->durable, &kind));
	kind.name = "once";
	kind.tries = 1;
	kind.check = check;
	assert_ok(petal_durable_add(p->durable, &kind));
	workflows_serve(p);
	do
		result = petal_durable_step(p->durable, finish_pending(server));
	while (result == 0 && !server->is_impatient);
	server->is_closed = true;
	judge(server->is_stopping && (result >= 0 || (result == -ETIMEDOUT &&
						      plan.calm_ns == 0)),
	      "stop", "%s ends with %d: %s", p->name, result,
	      petal_durable_why(p->durable));
	met->worker_stops += result == PETAL_DURABLE_STOPPED;
}

/* Callers. */

struct call {
	struct petal_durable_call call; /* first */
	struct message *message;        /* NULL: the struct is free */
	unsigned repeats;               /* so far */
	bool is_repeated;               /* when it has ended */
};

static void on_done(struct petal_durable_call *own)
{
	struct call *call = (struct call *)own;
	struct message *message = call->message;
	struct program *p = own->context;

	TRACE(p, "message %u ends with %d: %s", message->number, own->result,
	      own->result < 0 ? own->why : "");
	if (own->result == -ETIMEDOUT && message->role != SEND)
		message->timed_out_ns = os_now_ns();
	if (own->result < 0)
		judge_outcome(message, own->result, own->why, strlen(own->why));
	else
		judge_outcome(message, 0,
			      message->role == SEND ? NULL : own->answer,
			      own->answer_length);
	judge(own->result == 0 || p->work != actors_probe, "progress",
	      "actor %u does not answer message %u within %.1f s",
	      message->actor, message->number, (double)p->timeout_ns / 1e9);
	call->is_repeated = message->has_id && call->repeats < 2 &&
			    one_in(own->result < 0 ? 1 + (p->wanted == 0) : 4);
	if (!call->is_repeated)
		call->message = NULL;
}

static void begin_call(struct program *p, struct call *call,
		       struct message *message)
{
	char name[NAME_BYTES], id[NAME_BYTES];

	snprintf(id, sizeof(id), "%u", message->number);
	met->repeated_ids += call->is_repeated;
	if (!call->is_repeated)
		message->deadline_ns = os_now_ns() + p->timeout_ns;
	message->calls++;
	message->repeated = ledger_count();
	*call = (struct call){
		.call = { .size = sizeof(call->call),
			  .verb = message->role == SEND ? PETAL_DURABLE_SEND
							: PETAL_DURABLE_ASK,
			  .to = name_of(message->actor, name),
			  .method = "work",
			  .bytes = &message->number,
			  .length = sizeof(message->number),
			  .id = message->has_id ? id : NULL,
			  .deadline_ns = petal_clock_now_ns() + p->timeout_ns,
			  .done = on_done,
			  .context = p },
		.message = message,
		.repeats = call->is_repeated ? call->repeats + 1 : 0,
	};
	TRACE(p, "sends message %u to %s: role %d, id %d", message->number,
	      name, message->role, message->has_id);
	assert_ok(petal_durable_start(p->durable, &call->call));
}

static void step(struct program *p, uint64_t deadline_ns)
{
	int err = petal_durable_step(p->durable, deadline_ns);

	SIM_EXPECT(sim_current, err == 0, "a step of %s ends with %d: %s",
		   p->name, err, petal_durable_why(p->durable));
}

static void call_all(struct program *p,
		     struct message *(*make)(struct program *p))
{
	struct call *calls = os_zeros(WINDOW * sizeof(*calls));
	struct sender *sender = os_zeros(sizeof(*sender));
	uint64_t next_ns = 0;

	for (;;) {
		struct call *unused = NULL, *used = NULL;

		for (struct call *call = calls; call < calls + WINDOW; call++) {
			if (call->is_repeated)
				begin_call(p, call, call->message);
			*(call->message == NULL ? &unused : &used) = call;
		}
		if (used == NULL && p->wanted == 0)
			break;
		if (unused == NULL || p->wanted == 0) {
			step(p, PETAL_CLOCK_NEVER);
		} else if (p->burst == 0 && petal_clock_now_ns() < next_ns) {
			step(p, next_ns);
		} else {
			begin_call(p, unused, make(p));
			unused->message->sender = sender;
			p->wanted--;
			p->burst -= p->burst > 0;
			next_ns =
				petal_clock_now_ns() + os_dice(p->pause_ns + 1);
		}
	}
	p->is_ending = true;
}

static struct message *make_any(struct program *p)
{
	struct message *message =
		ledger_add(p->burst > 0 ? BUSY_ACTOR : any_actor(), NULL);

	message->role = one_in(8) ? LOOKUP : one_in(3) ? SEND : ASK;
	if (message->role == LOOKUP)
		return message;
	message->has_id = one_in(4);
	return draw_nature(message);
}

void actors_call(struct program *p)
{
	call_all(p, make_any);
}

static struct message *make_busy(struct program *p)
{
	p->burst = 1;
	met->busy_calls++;
	return make_any(p);
}

void actors_flood(struct program *p)
{
	call_all(p, make_busy);
}

static struct message *make_probe(struct program *p)
{
	struct message *message = ledger_add(
		LOADED_ACTORS + p->wanted % (ACTORS - LOADED_ACTORS), NULL);

	message->role = ASK;
	return message;
}

void actors_probe(struct program *p)
{
	call_all(p, make_probe);
}

static struct message *make_given(struct program *p)
{
	return next_messages[p - programs];
}

static void send_given(struct program *p)
{
	call_all(p, make_given);
}

void actors_send(struct program *p, struct message *message)
{
	next_messages[p - programs] = message;
	p->work = send_given;
	p->wanted = 1;
}

/* Readers. */

struct reading {
	unsigned actor;
	uint64_t begun_ns;
};

static void on_state(struct petal_durable_call *call,
		     const struct petal_durable_actor *actor)
{
	const struct reading *reading = call->context;

	judge_read(reading->actor, actor->state, actor->state_length,
		   reading->begun_ns);
}

static void read_actor(struct program *p, unsigned actor)
{
	struct reading reading = { actor, os_now_ns() };
	char name[NAME_BYTES];
	struct petal_durable_call call = {
		.size = sizeof(call),
		.verb = PETAL_DURABLE_READ,
		.to = name_of(actor, name),
		.deadline_ns = petal_clock_now_ns() + p->timeout_ns,
		.each = on_state,
		.context = &reading,
	};
	int err = petal_durable_run(p->durable, &call);

	if (err == -ENOENT)
		judge_read(actor, NULL, 0, reading.begun_ns);
	else
		judge(err == 0, "error", "a read of %s ends with %d: %s", name,
		      err, petal_durable_why(p->durable));
}

static struct message *make_lookup(struct program *p)
{
	struct message *message = ledger_add(p->wanted - 1, NULL);

	message->role = LOOKUP;
	return message;
}

void actors_audit(struct program *p)
{
	p->wanted = ACTORS;
	call_all(p, make_lookup);
	for (unsigned actor = 0; actor < ACTORS; actor++)
		read_actor(p, actor);
}

static void read_dead_letter(const struct petal_client_message *taken)
{
	const struct petal_message letter = { .bytes = taken->bytes,
					      .length = taken->length };
	struct durable_message message;
	struct petal_deadletter head;
	struct petal_output output;
	uint32_t tag;

	assert_ok(petal_deadletter_read(&letter, &head, &output));
	assert_ok(durable_message_read(output.bytes, output.length, &message));
	tag = (uint32_t)message.token;
	judge_dead_letter(message.role == DURABLE_REPLY
				  ? ledger_message(&tag, sizeof(tag))
				  : ledger_message(message.bytes,
						   message.length),
			  head.time_ns, head.reason);
}

void actors_take_dead_letters(struct program *p)
{
	const struct petal_client_message *taken;

	for (;;) {
		int count = petal_client_take(p->client, plan.dead_letters, 1,
					      PETAL_CLOCK_NEVER, &taken);

		SIM_EXPECT(sim_current, count == 1,
			   "a take of dead letters ends with %d: %s", count,
			   petal_client_why(p->client));
		read_dead_letter(taken);
		petal_client_ack(p->client, &taken->receipt, 1,
				 PETAL_CLOCK_NEVER);
	}
}
