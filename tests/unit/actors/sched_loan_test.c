/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Loans between actors: in one process, between three processes, as copies, through kills, and
 * beside hostile records. channel_loans_test.c has the kills at each instruction.
 *
 * Harder: PETAL_TEST_HARDER=100 for a hundred times as many kills and records.
 */
#include "tests/check.h"

#include <poll.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>

#include "actors/sched/buffer.h"
#include "actors/sched/gate.h"
#include "tests/doubles/one_sched.h"

#define LONG_NS PETAL_S(100)
#define MIB (1u << 20)

enum {
	LOOK = 1,
	KEEP,
	LOOK_KEPT,
	DROP,
	ECHO,
	PASS,
	LEAVE,
	CRASH,
	SUM,
	FRAME,
	SPOIL
};

static char *directory, *folder;

#define await(condition)                                                       \
	for (uint64_t until_ns = petal_clock_now_ns() + LONG_NS; !(condition); \
	     poll(NULL, 0, 1))                                                 \
	assert_true(petal_clock_now_ns() < until_ns)

/* ---- messages ---- */

static void fill(uint8_t *bytes, uint32_t length, uint8_t seed)
{
	for (uint32_t i = 0; i < length; i += i + 1000 < length ? 997 : 1)
		bytes[i] = (uint8_t)(seed + i % 251);
}

static bool is_filled(const uint8_t *bytes, uint32_t length)
{
	for (uint32_t i = 0; i < length; i += i + 1000 < length ? 997 : 1)
		if (bytes[i] != (uint8_t)(bytes[0] + i % 251))
			return false;
	return true;
}

static struct petal_loan *filled(uint32_t length, uint8_t seed)
{
	struct petal_loan *loan = NULL;
	int err;

	await((err = petal_sched_loan(sched, length, &loan)) != -EAGAIN);
	assert_ok(err);
	fill(petal_loan_bytes(loan), length, seed);
	return loan;
}

/* The result of a look at a message. */
struct finding {
	uint64_t offset; /* in the file of its mapping */
	uint32_t length, frames, damaged;
	bool is_whole, is_aligned;
	char rights[5];
};

static struct finding look_at(const void *bytes, uint32_t length)
{
	struct finding finding = { .length = length,
				   .is_whole = is_filled(bytes, length),
				   .is_aligned = (uintptr_t)bytes % 64 == 0 };
	FILE *maps = fopen("/proc/self/maps", "re");
	unsigned long from, to, offset;
	char line[512];

	while (fgets(line, sizeof(line), maps) &&
	       sscanf(line, "%lx-%lx %4s %lx", &from, &to, finding.rights,
		      &offset) == 4) {
		finding.offset = offset + (uintptr_t)bytes - from;
		if (from <= (uintptr_t)bytes && (uintptr_t)bytes < to)
			break;
	}
	fclose(maps);
	return finding;
}

/* ---- the clerk of each process ---- */

struct clerk {
	struct petal_loan *kept;
	uint32_t frames, damaged;
};

static void spoil(void);

static int echo(const struct petal_mail *mail)
{
	struct petal_loan *loan = NULL;
	int err = petal_sched_keep(sched, &loan);

	if (err == 0)
		err = petal_sched_answer_loan(sched, mail->from, mail->request,
					      ECHO, loan, mail->length);
	petal_sched_release(sched, loan);
	return outcome_of(err);
}

/* The third process may be dead or starting, and then the message is dropped. */
static int pass_on(uint32_t type)
{
	struct petal_address third;
	int err = petal_sched_find(sched, "clerk@third", &third);

	if (err == 0)
		err = petal_sched_forward(sched, third, type);
	return err == -EAGAIN ? PETAL_ACTOR_LATER : 0;
}

static int serve(struct petal_actor *actor, void *state,
		 const struct petal_mail *mail)
{
	struct clerk *clerk = state;
	struct finding finding = { 0 };

	(void)actor;
	switch (mail->type) {
	case FRAME:
		clerk->frames++;
		clerk->damaged += !is_filled(mail->bytes, mail->length);
		/* fall through */
	case KEEP:
		petal_sched_release(sched, clerk->kept);
		clerk->kept = NULL;
		return outcome_of(petal_sched_keep(sched, &clerk->kept));
	case PASS:
		return pass_on(FRAME);
	case ECHO:
		return echo(mail);
	case LEAVE:
		return PETAL_ACTOR_STOP;
	case CRASH:
		return -EIO;
	case DROP:
		petal_sched_release(sched, clerk->kept);
		clerk->kept = NULL;
		break;
	case LOOK:
		finding = look_at(mail->bytes, mail->length);
		break;
	case LOOK_KEPT:
		if (clerk->kept)
			finding = look_at(petal_loan_bytes(clerk->kept),
					  petal_loan_length(clerk->kept));
		break;
	case SPOIL:
		spoil();
		break;
	}
	finding.frames = clerk->frames;
	finding.damaged = clerk->damaged;
	return outcome_of(petal_sched_answer(sched, mail->from, mail->request,
					     mail->type, &finding,
					     sizeof(finding)));
}

static struct petal_address spawn_clerk(void)
{
	return spawn(serve, NULL, sizeof(struct clerk));
}

/* ---- processes ---- */

static void settle(const char *name, const char *subfolder)
{
	char home[108], path[256];
	const struct petal_channel_setup setup = { .size = sizeof(setup),
						   .folder = path };

	snprintf(home, sizeof(home), "%s/%s", directory, name);
	open_with((struct petal_sched_options){ .threads = 1, .home = home });
	if (subfolder) {
		snprintf(path, sizeof(path), "%s/%s", folder, subfolder);
		assert_ok(petal_sched_loan_memory(sched, &setup));
	}
	assert_ok(petal_sched_name(sched, spawn_clerk(), "clerk"));
}

/* The process is stopped until wake(), because a fork must come before the test's threads. */
static pid_t prepare(const char *name, const char *subfolder, void (*run)(void))
{
	pid_t parent = getpid(), child = fork();

	if (child > 0) {
		assert_int_equal(waitpid(child, NULL, WUNTRACED), child);
		return child;
	}
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (getppid() != parent)
		_exit(1);
	setenv("CMOCKA_TEST_ABORT", "1", 1);
	raise(SIGSTOP);
	settle(name, subfolder);
	if (run)
		run();
	for (;;)
		pause();
}

static pid_t wake(pid_t process)
{
	assert_ok(kill(process, SIGCONT));
	return process;
}

static pid_t begin(const char *name)
{
	return wake(prepare(name, NULL, NULL));
}

static void end(pid_t process)
{
	int status;

	kill(process, SIGKILL);
	assert_int_equal(waitpid(process, &status, 0), process);
	assert_int_equal(WTERMSIG(status), SIGKILL);
}

static void suspend(pid_t process)
{
	assert_ok(kill(process, SIGSTOP));
	assert_int_equal(waitpid(process, NULL, WUNTRACED), process);
}

static struct petal_address find(const char *name)
{
	struct petal_address found = { 0 };

	await(petal_sched_find(sched, name, &found) == 0);
	return found;
}

static struct finding ask(struct petal_address to, uint32_t type)
{
	struct finding finding;
	struct petal_sched_reply reply = { &finding, sizeof(finding), 0, 0 };

	assert_ok(petal_sched_call(sched, to, type, NULL, 0,
				   petal_clock_now_ns() + LONG_NS, &reply));
	return finding;
}

static struct petal_loan *call(struct petal_address to, uint32_t type,
			       const struct petal_loan *loan, uint32_t length)
{
	struct petal_loan *answer = NULL;
	uint32_t answer_type = 0;

	assert_ok(petal_sched_call_loan(sched, to, type, loan, length,
					petal_clock_now_ns() + LONG_NS,
					&answer_type, &answer));
	assert_int_equal(answer_type, type);
	return answer;
}

static struct finding show(struct petal_address to,
			   const struct petal_loan *loan, uint32_t length)
{
	struct petal_loan *answer = call(to, LOOK, loan, length);
	struct finding finding;

	memcpy(&finding, petal_loan_bytes(answer), sizeof(finding));
	assert_ok(petal_sched_release(sched, answer));
	return finding;
}

static void give(struct petal_address to, uint32_t type,
		 struct petal_loan *loan)
{
	int err;

	await((err = petal_sched_send_loan(sched, to, type, loan,
					   petal_loan_length(loan))) !=
	      -EAGAIN);
	assert_ok(err);
	assert_ok(petal_sched_release(sched, loan));
}

static struct petal_loan_counts loans(void)
{
	struct petal_loan_counts result = { .size = sizeof(result) };

	assert_ok(petal_sched_loan_counts(sched, &result));
	return result;
}

static uint64_t offset_of(const struct petal_loan *loan)
{
	return look_at(petal_loan_bytes(loan), 0).offset;
}

/* ---- one process ---- */

static void send__one_buffer_reaches_many_in_place(void **state)
{
	struct petal_address clerks[3];
	struct petal_loan *loan;
	uint64_t offset;

	(void)state;
	open_with(
		(struct petal_sched_options){ .threads = 2, .trace_each = 2 });
	loan = filled(MIB, 1);
	offset = offset_of(loan);
	for (unsigned i = 0; i < 3; i++) {
		clerks[i] = spawn_clerk();
		assert_ok(petal_sched_send_loan(sched, clerks[i], KEEP, loan,
						MIB >> i));
	}
	assert_outcome(petal_sched_send_loan(sched, clerks[0], KEEP, loan,
					     MIB + 1),
		       -EMSGSIZE);
	assert_ok(petal_sched_release(sched, loan));
	for (unsigned i = 0; i < 3; i++) {
		struct finding kept = ask(clerks[i], LOOK_KEPT);

		assert_int_equal(kept.offset, offset);
		assert_int_equal(kept.length, MIB >> i);
		assert_int_equal(loans().lent, 1);
		ask(clerks[i], DROP);
	}
	assert_int_equal(loans().lent, 0);
	assert_outcome(petal_sched_loan(sched, PETAL_LOAN_LENGTH_MAX + 1,
					&loan),
		       -EMSGSIZE);
	petal_sched_close(sched);
}

static void end__of_an_actor_or_a_message_frees_its_buffers(void **state)
{
	struct petal_address clerk;
	struct clerk own = { 0 };

	(void)state;
	open_with((struct petal_sched_options){ 0 });
	clerk = spawn(serve, &own, 0);
	give(clerk, KEEP, filled(100, 1));
	give(clerk, CRASH, filled(100, 2));
	run_all();
	assert_int_equal(loans().lent, 1);
	assert_outcome(petal_sched_release(sched, own.kept), -EPERM);
	give(clerk, LEAVE, filled(100, 3));
	give(clerk, KEEP, filled(100, 4));
	run_all();
	assert_int_equal(loans().lent, 0);
	petal_sched_close(sched);
}

static void loan__has_backpressure_and_the_chosen_memory(void **state)
{
	struct petal_channel_setup setup = { .size = sizeof(setup),
					     .flags = PETAL_CHANNEL_FIXED,
					     .arena_bytes = 4 * MIB };
	struct petal_loan *all[4], *loan;

	(void)state;
	open_with((struct petal_sched_options){ 0 });
	assert_ok(petal_sched_loan_memory(sched, &setup));
	assert_int_equal(loans().memory.arena_bytes, 4 * MIB);
	assert_outcome(petal_sched_loan(sched, 5 * MIB, &loan), -EMSGSIZE);
	for (unsigned i = 0; i < 4; i++)
		all[i] = filled(MIB, 0);
	assert_outcome(petal_sched_loan(sched, 1, &loan), -EAGAIN);
	assert_ok(petal_sched_release(sched, all[2]));
	assert_ok(petal_sched_loan(sched, MIB, &loan));
	setup.flags |= PETAL_CHANNEL_HUGE_PAGES;
	assert_outcome(petal_sched_loan_memory(sched, &setup),
		       -PETAL_ECONFLICT);
	petal_sched_close(sched);
}

/* The caller itself holds the buffers, so it would wait in vain. */
static void call__gets_its_answer_when_all_buffers_are_lent(void **state)
{
	struct petal_channel_setup setup = { .size = sizeof(setup),
					     .arena_bytes = 2 * MIB };

	(void)state;
	for (unsigned fixed = 0; fixed < 2; fixed++) {
		struct petal_loan *loan, *answer = NULL;
		uint32_t type;

		open_with((struct petal_sched_options){ .threads = 1 });
		setup.flags = fixed ? PETAL_CHANNEL_FIXED : 0;
		assert_ok(petal_sched_loan_memory(sched, &setup));
		filled(MIB, 1);
		loan = filled(MIB, 2);
		assert_ok(petal_sched_call_loan(
			sched, spawn_clerk(), SUM, loan, MIB,
			petal_clock_now_ns() + PETAL_S(10), &type, &answer));
		assert_int_equal(petal_loan_length(answer),
				 sizeof(struct finding));
		assert_int_equal((uintptr_t)petal_loan_bytes(answer) % 64, 0);
		assert_ok(petal_sched_release(sched, answer));
		petal_sched_close(sched);
	}
}

static void loan__may_lie_in_huge_pages(void **state)
{
	char path[] = "/dev/shm/petal-loans-XXXXXX";
	const struct petal_channel_setup setup = {
		.size = sizeof(setup),
		.flags = PETAL_CHANNEL_HUGE_PAGES,
		.folder = mkdtemp(path),
	};
	int err;

	(void)state;
	open_with((struct petal_sched_options){ 0 });
	err = setup.folder ? petal_sched_loan_memory(sched, &setup) : -ENOENT;
	if (err == 0) {
		filled(MIB, 1);
		assert_int_equal(loans().memory.pages,
				 PETAL_CHANNEL_PAGES_TRANSPARENT);
	}
	petal_sched_close(sched);
	rmdir(path);
	if (err == -PETAL_EHUGEPAGES || err == -EOPNOTSUPP || err == -ENOENT)
		skip();
	assert_ok(err);
}

/* ---- several processes ---- */

static void call__is_read_in_place_and_comes_back_in_place(void **state)
{
	static const uint32_t lengths[] = { 0, 1, 60000, 32 * MIB };
	unsigned fds = petal_test_fds();
	pid_t second = begin("second");
	struct petal_address clerk;

	(void)state;
	settle("first", NULL);
	clerk = find("clerk@second");
	for (unsigned i = 0; i < 4; i++) {
		struct petal_loan *loan = filled(lengths[i], 7), *answer;
		struct finding finding = show(clerk, loan, lengths[i]);

		assert_true(finding.is_whole);
		assert_int_equal(finding.length, lengths[i]);
		assert_int_equal(finding.offset, offset_of(loan));
		assert_string_equal(finding.rights, "r--s");
		answer = call(clerk, ECHO, loan, lengths[i]);
		assert_int_equal(offset_of(answer), offset_of(loan));
		assert_int_equal(petal_loan_length(answer), lengths[i]);
		petal_sched_release(sched, answer);
		petal_sched_release(sched, loan);
	}
	await(loans().lent == 0);
	assert_int_equal(loans().shared, 8);
	assert_int_equal(loans().copied, 0);
	end(second);
	petal_sched_close(sched);
	assert_int_equal(petal_test_fds(), fds);
}

static void
forward__reaches_a_third_process_and_outlives_the_second(void **state)
{
	pid_t second = begin("second"), third = begin("third");
	struct petal_address last;
	struct petal_loan *loan;
	struct finding finding;
	uint64_t offset;

	(void)state;
	settle("first", NULL);
	last = find("clerk@third");
	loan = filled(MIB, 1);
	offset = offset_of(loan);
	give(find("clerk@second"), PASS, loan);
	await(ask(last, SUM).frames == 1);
	end(second);
	for (unsigned i = 0; i < 3; i++)
		memset(petal_loan_bytes(loan = filled(MIB, 0)), 0, MIB),
			petal_sched_release(sched, loan);
	finding = ask(last, LOOK_KEPT);
	assert_true(finding.is_whole);
	assert_int_equal(finding.offset, offset);
	assert_int_equal(loans().lent, 1);
	end(third);
	await(loans().lent == 0);
	petal_sched_close(sched);
}

/* The second message leaves while its receiver is suspended. */
static void lend_and_leave(void)
{
	struct petal_address third = find("clerk@third");

	give(third, FRAME, filled(100, 1));
	ask(third, SUM);
	raise(SIGSTOP);
	give(third, FRAME, filled(MIB, 2));
	petal_sched_close(sched);
	_exit(0);
}

static void close__of_the_lender_leaves_a_message_in_flight(void **state)
{
	pid_t third = begin("third");
	pid_t second = wake(prepare("second", NULL, lend_and_leave));
	struct petal_address last;
	struct finding finding;
	int status;

	(void)state;
	assert_int_equal(waitpid(second, NULL, WUNTRACED), second);
	suspend(third);
	assert_int_equal(waitpid(wake(second), &status, 0), second);
	assert_int_equal(status, 0);
	/* This process takes over the lender's arena. */
	settle("first", NULL);
	for (unsigned i = 0; i < 3; i++)
		memset(petal_loan_bytes(filled(MIB, 0)), 0, MIB);
	wake(third);
	last = find("clerk@third");
	await(ask(last, SUM).frames == 2);
	finding = ask(last, LOOK_KEPT);
	assert_int_equal(finding.length, MIB);
	assert_true(finding.is_whole);
	end(third);
	petal_sched_close(sched);
}

static void call__to_another_folder_is_copied(void **state)
{
	static const uint32_t lengths[] = {
		0, PETAL_SCHED_LENGTH_MAX, PETAL_SCHED_LENGTH_MAX + 1,
		GATE_FIRST_BYTES + 3 * GATE_PIECE_BYTES, 5 * MIB + 3
	};
	pid_t second = wake(prepare("second", "other", NULL));
	struct petal_address clerk;
	char home[108];

	(void)state;
	snprintf(home, sizeof(home), "%s/first", directory);
	open_with((struct petal_sched_options){
		.threads = 2, .home = home, .trace_each = 2 });
	clerk = find("clerk@second");
	for (unsigned i = 0; i < 20; i++) {
		uint32_t length = lengths[i % 5];
		struct petal_loan *loan = filled(length, 7);
		struct petal_loan *answer = call(clerk, ECHO, loan, length);

		assert_int_equal(petal_loan_length(answer), length);
		assert_ok(memcmp(petal_loan_bytes(answer),
				 petal_loan_bytes(loan), length));
		petal_sched_release(sched, answer);
		petal_sched_release(sched, loan);
	}
	assert_int_equal(loans().copied, 20);
	for (unsigned i = 0; i < 10; i++) {
		struct petal_loan *loan = filled(lengths[i % 5], 7);
		struct finding finding = show(clerk, loan, lengths[i % 5]);

		assert_true(finding.is_whole);
		assert_true(finding.is_aligned);
		petal_sched_release(sched, loan);
	}
	assert_int_equal(counts().strange, 0);
	end(second);
	petal_sched_close(sched);
}

/* A send waits a second for the first reply of a process, but a call must not. */
static void call__to_a_suspended_process_keeps_its_deadline(void **state)
{
	pid_t second = begin("second");
	struct petal_loan *loan, *answer;
	struct petal_address clerk;
	uint64_t begun_ns;
	uint32_t type;

	(void)state;
	settle("first", NULL);
	clerk = find("clerk@second");
	loan = filled(100, 1);
	suspend(second);
	begun_ns = petal_clock_now_ns();
	for (unsigned i = 0; i < 10; i++)
		assert_outcome(petal_sched_call_loan(
				       sched, clerk, ECHO, loan, 100,
				       petal_clock_now_ns() + PETAL_MS(1),
				       &type, &answer),
			       -EAGAIN);
	assert_in_range(petal_clock_now_ns() - begun_ns, 0, PETAL_S(9));
	end(second);
	petal_sched_close(sched);
}

static void close__sends_the_rest_of_a_copy(void **state)
{
	pid_t second = wake(prepare("second", "other", NULL));
	struct petal_address clerk;

	(void)state;
	settle("first", NULL);
	give(find("clerk@second"), FRAME, filled(16 * MIB, 1));
	petal_sched_close(sched);
	settle("third", NULL);
	clerk = find("clerk@second");
	await(ask(clerk, SUM).frames == 1);
	assert_true(ask(clerk, LOOK_KEPT).is_whole);
	end(second);
	petal_sched_close(sched);
}

#define KILLS_MAX 1000u

static void kill__at_random_times_loses_no_buffer(void **state)
{
	static pid_t spares[KILLS_MAX];
	uint64_t kills = petal_test_rounds(10), seed = 1, sent = 0;
	pid_t living[2] = { begin("second"), begin("third") };

	(void)state;
	kills = kills < KILLS_MAX ? kills : KILLS_MAX;
	for (uint64_t i = 0; i < kills; i++)
		spares[i] = prepare(i % 2 ? "third" : "second", NULL, NULL);
	settle("first", NULL);
	for (uint64_t i = 0; i < kills; i++) {
		struct petal_address second = find("clerk@second");
		struct petal_address third = find("clerk@third");
		uint32_t before = ask(third, SUM).frames;

		await((give(second, PASS, filled(100, 0)),
		       ask(third, SUM).frames > before));
		for (uint64_t n = petal_test_random(&seed) % 200; n > 0; n--)
			give(second, PASS,
			     filled(1 + petal_test_random(&seed) % 20000,
				    (uint8_t)sent++));
		if (i % 2)
			assert_int_equal(ask(third, SUM).damaged, 0);
		end(living[i % 2]);
		await(petal_sched_distance(sched, i % 2 ? third : second) < 0);
		living[i % 2] = wake(spares[i]);
	}
	end(living[0]);
	end(living[1]);
	await(loans().lent == 0);
	petal_sched_close(sched);
}

/* ---- hostile records ---- */

static uint64_t odd_word(uint64_t *seed)
{
	return petal_test_random(seed) >> (32 + petal_test_random(seed) % 32);
}

static void forge(struct gate *gate, uint64_t *seed, uint64_t to)
{
	static const uint32_t types[] = { KEEP,
					  KEEP,
					  GATE_TYPE_PIECE,
					  GATE_TYPE_PIECE,
					  GATE_TYPE_JOIN,
					  GATE_TYPE_JOINED };
	static const uint32_t lengths[] = {
		0, 7, 16, 24, 24, 64, GATE_FIRST_BYTES, 40000
	};
	const struct gate_head head = { .to = to,
					.type = types[odd_word(seed) % 6] };
	uint32_t length = lengths[petal_test_random(seed) >> 61];
	uint32_t flags = (uint32_t)(petal_test_random(seed) >> 40) &
			 (GATE_LAST | GATE_SERIAL(1) | PETAL_LETTER_TRACED);
	uint32_t words[6];
	uint8_t *bytes;

	await((bytes = gate_claim(gate, &head, length)) != NULL);
	for (unsigned i = 0; i < 6; i++)
		words[i] = (uint32_t)odd_word(seed) % (1u << 20);
	if (words[0] % 2)
		words[1] = words[2] % 2 ? GATE_FIRST_BYTES
					: GATE_FIRST_BYTES + 39992;
	if (words[3] % 2)
		words[0] = 70000;
	memcpy(bytes, words, length < sizeof(words) ? length : sizeof(words));
	gate_publish(gate, length,
		     flags & GATE_LAST ? flags : flags | GATE_REFERENCE);
	petal_doorbell_ring(petal_segment_body(&gate->bells), 1);
}

static void spoil(void)
{
	struct gate *gate = &sched->gates->gates[0];
	uint64_t seed = 1;

	pthread_mutex_lock(&gate->out_lock);
	/* The first process at a gate has the same address there, and so has its clerk. */
	for (uint64_t n = petal_test_rounds(1000); n > 0; n--)
		forge(gate, &seed,
		      petal_sched_self(sched).word |
			      UINT64_C(1) << PETAL_ADDRESS_GATE_SHIFT);
	pthread_mutex_unlock(&gate->out_lock);
}

static void strange_records__are_dropped_and_counted(void **state)
{
	pid_t second = begin("second");
	struct petal_address clerk;
	struct petal_loan *loan;

	(void)state;
	settle("first", NULL);
	clerk = find("clerk@second");
	loan = filled(MIB, 1);
	petal_sched_release(sched, call(clerk, ECHO, loan, MIB));
	ask(clerk, SPOIL);
	assert_in_range(counts().strange, petal_test_rounds(500), UINT64_MAX);
	assert_int_equal(ask(find("clerk"), LOOK_KEPT).length, 0);
	assert_int_equal(offset_of(call(clerk, ECHO, loan, MIB)),
			 offset_of(loan));
	end(second);
	petal_sched_close(sched);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(send__one_buffer_reaches_many_in_place),
		cmocka_unit_test(
			end__of_an_actor_or_a_message_frees_its_buffers),
		cmocka_unit_test(loan__has_backpressure_and_the_chosen_memory),
		cmocka_unit_test(
			call__gets_its_answer_when_all_buffers_are_lent),
		cmocka_unit_test(loan__may_lie_in_huge_pages),
		cmocka_unit_test(
			call__is_read_in_place_and_comes_back_in_place),
		cmocka_unit_test(
			forward__reaches_a_third_process_and_outlives_the_second),
		cmocka_unit_test(
			close__of_the_lender_leaves_a_message_in_flight),
		cmocka_unit_test(call__to_another_folder_is_copied),
		cmocka_unit_test(
			call__to_a_suspended_process_keeps_its_deadline),
		cmocka_unit_test(close__sends_the_rest_of_a_copy),
		cmocka_unit_test(kill__at_random_times_loses_no_buffer),
		cmocka_unit_test(strange_records__are_dropped_and_counted),
	};
	int failures;

	directory = petal_test_tmpdir();
	folder = petal_test_tmpdir();
	setenv("PETAL_CHANNEL_DIR", folder, 1);
	failures = cmocka_run_group_tests(tests, NULL, NULL);
	petal_test_tmpdir_remove(folder);
	petal_test_tmpdir_remove(directory);
	return failures;
}
