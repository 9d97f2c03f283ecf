/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Loans between actors: in one process, between three processes, as copies, through kills, and
 * beside hostile records. channel_loans_test.c has the kills at each instruction.
 *
 * With an argument, the tests between processes run in other memory, or exit with 77:
 *
 *    hugetlbfs    needs root, and 80 free huge pages of 2 MiB
 *    numa         needs root; on a node without CPUs, such as CXL memory, or else on node 0
 *    dax          overwrites the device PETAL_TEST_DAX, or uses a file (doubles/dax.c)
 *    large        loans of 1 GiB, in plain memory; needs root and 6 GiB
 *
 * Harder: PETAL_TEST_HARDER=100 for a hundred times as many kills and records.
 */
#include "tests/check.h"

#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/statfs.h>
#include <sys/wait.h>

#include "actors/sched/buffer.h"
#include "actors/sched/gate.h"
#include "shm/numa.h"
#include "shm/segment.h"
#include "tests/doubles/one_sched.h"
#include "tests/parallel.h"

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
	SPOIL,
	LEND,
	SCRIBBLE,
	HAND_BACK,
	FORK
};

static char *directory, *folder;
static struct petal_channel_setup memory = { .size = sizeof(memory) };
static uint32_t pages = PETAL_CHANNEL_PAGES_PLAIN;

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
	uint32_t length, frames, damaged, passed, lent;
	pid_t child;
	uint8_t seed;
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
	finding.seed = length > 0 ? *(const uint8_t *)bytes : 0;
	return finding;
}

/* ---- the clerk of each process ---- */

struct clerk {
	struct petal_loan *kept;
	uint32_t frames, damaged, passed;
};

static void spoil(void);
static struct petal_loan_counts loans(void);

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

/* A search needs the other process, which may be suspended. */
static int find_once(const char *name, struct petal_address *known)
{
	return petal_sched_distance(sched, *known) == PETAL_SCHED_BESIDE
		       ? 0
		       : petal_sched_find(sched, name, known);
}

/* The third process may be dead or starting, and then the message is dropped. */
static int pass_on(uint32_t type)
{
	static struct petal_address third;
	int err = find_once("clerk@third", &third);

	if (err == 0)
		err = petal_sched_forward(sched, third, type);
	return err == -EAGAIN ? PETAL_ACTOR_LATER : 0;
}

/* Each process uses only one name. */
static int send_to(const char *name, uint32_t type,
		   const struct petal_loan *loan)
{
	static struct petal_address to;
	int err = find_once(name, &to);

	if (err == 0)
		err = petal_sched_send_loan(sched, to, type, loan,
					    petal_loan_length(loan));
	return err == -EAGAIN ? PETAL_ACTOR_LATER : 0;
}

static int lend(uint8_t seed)
{
	struct petal_loan *loan = filled(MIB, seed);
	int outcome = send_to("clerk@second", PASS, loan);

	petal_sched_release(sched, loan);
	return outcome;
}

/* Overwrites the buffers that this process takes for free. */
static void scribble(void)
{
	struct petal_loan *all[3];

	for (unsigned i = 0; i < 3; i++)
		memset(petal_loan_bytes(all[i] = filled(MIB, 0)), 0, MIB);
	for (unsigned i = 0; i < 3; i++)
		petal_sched_release(sched, all[i]);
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
		__attribute__((fallthrough));
	case KEEP:
		petal_sched_release(sched, clerk->kept);
		clerk->kept = NULL;
		return outcome_of(petal_sched_keep(sched, &clerk->kept));
	case PASS:
		if (pass_on(FRAME) != 0)
			return PETAL_ACTOR_LATER;
		clerk->passed++;
		return 0;
	case LEND:
		if (lend(*(const uint8_t *)mail->bytes) != 0)
			return PETAL_ACTOR_LATER;
		break;
	case HAND_BACK:
		if (send_to("clerk@first", FRAME, clerk->kept) != 0)
			return PETAL_ACTOR_LATER;
		break;
	case SCRIBBLE:
		scribble();
		break;
	case FORK:
		finding.child = fork();
		if (finding.child == 0)
			_exit((int)sleep(200));
		break;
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
	finding.passed = clerk->passed;
	finding.lent = loans().lent;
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
	} else if (memory.folder != NULL) {
		assert_ok(petal_sched_loan_memory(sched, &memory));
		assert_int_equal(loans().memory.pages, pages);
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

static struct finding ask_with(struct petal_address to, uint32_t type,
			       uint8_t seed)
{
	struct finding finding;
	struct petal_sched_reply reply = { &finding, sizeof(finding), 0, 0 };

	assert_ok(petal_sched_call(sched, to, type, &seed, 1,
				   petal_clock_now_ns() + LONG_NS, &reply));
	return finding;
}

static struct finding ask(struct petal_address to, uint32_t type)
{
	return ask_with(to, type, 0);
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

#define LENDERS 6000u

static struct petal_u32 frames_read;

static int read_slowly(struct petal_actor *actor, void *state,
		       const struct petal_mail *mail)
{
	uint64_t until_ns = petal_clock_now_ns() + PETAL_US(120);

	(void)actor, (void)state, (void)mail;
	while (!petal_clock_has_come(until_ns))
		continue;
	petal_add(&frames_read, 1, PETAL_RELAXED);
	return 0;
}

static int lend_once(struct petal_actor *actor, void *state,
		     const struct petal_mail *mail)
{
	struct petal_loan *loan = NULL;
	int err = petal_sched_loan(sched, 64, &loan);

	(void)actor, (void)mail;
	if (err == 0)
		err = petal_sched_send_loan(
			sched, *(struct petal_address *)state, FRAME, loan, 64);
	petal_sched_release(sched, loan);
	return outcome_of(err);
}

/* Four such tries take longer than the pause between two polls. */
static int lend_slowly(struct petal_actor *actor, void *state,
		       const struct petal_mail *mail)
{
	uint64_t until_ns = petal_clock_now_ns() + PETAL_US(300);

	while (!petal_clock_has_come(until_ns))
		continue;
	return lend_once(actor, state, mail);
}

/*
 * A thread polls 16 lenders after a slow turn. With all of them in its line, it would poll 60. An
 * idle thread polls in proportion to the time, so there is only one.
 */
static void lend_to_slow_reader(bool is_slow, unsigned count)
{
	struct petal_address reader;

	petal_store(&frames_read, 0, PETAL_RELAXED);
	open_with((struct petal_sched_options){ .threads = 1 });
	reader = spawn(read_slowly, NULL, 0);
	for (unsigned i = 0; i < count; i++)
		assert_ok(petal_sched_send(sched,
					   spawn(is_slow ? lend_slowly
							 : lend_once,
						 &reader, sizeof(reader)),
					   LEND, NULL, 0));
	/* Under ThreadSanitizer, all frames together take longer than one wait. */
	for (unsigned read = 500; read <= count; read += 500)
		await(petal_load(&frames_read, PETAL_RELAXED) >= read ||
		      counts().refused > 35 * count);
	assert_in_range(counts().refused, 0, 35 * count);
	petal_sched_close(sched);
}

static void loan__waiting_lenders_do_not_crowd_out_a_slow_reader(void **state)
{
	(void)state;
	lend_to_slow_reader(false, LENDERS);
	lend_to_slow_reader(true, 1000);
}

static struct petal_u32 lenders_done;

static int lend_and_count(struct petal_actor *actor, void *state,
			  const struct petal_mail *mail)
{
	int outcome = lend_once(actor, state, mail);

	petal_add(&lenders_done, outcome == 0, PETAL_RELAXED);
	return outcome;
}

/* Every other lender handles a request with a deadline. */
static int start_lenders(struct petal_actor *actor, void *state,
			 const struct petal_mail *mail)
{
	uint32_t request;

	(void)actor;
	for (unsigned i = 0; mail->type == LEND && i < LENDERS / 10; i++) {
		struct petal_address lender = spawn(
			lend_and_count, state, sizeof(struct petal_address));

		assert_ok(i % 2 ? petal_sched_send(sched, lender, LEND, NULL, 0)
				: petal_sched_ask(sched, lender, LEND, NULL, 0,
						  LONG_NS, &request));
	}
	return 0;
}

/* The budget is used up. Load only lowers the rate of the retries. */
static void assert_lenders_sleep(struct petal_address reader)
{
	uint64_t refused = counts().refused, since_ns;

	petal_store(&lenders_done, 0, PETAL_RELAXED);
	assert_ok(petal_sched_send(
		sched, spawn(start_lenders, &reader, sizeof(reader)), LEND,
		NULL, 0));
	await(counts().refused > refused + LENDERS / 5);
	since_ns = petal_clock_now_ns();
	refused = counts().refused;
	await(counts().refused > refused + 2000);
	refused = counts().refused - refused;
	assert_in_range(refused, 0,
			LENDERS / 10 + (petal_clock_now_ns() - since_ns) /
					       PETAL_US(100));
}

static void loan__lenders_sleep_until_a_buffer_comes_back(void **state)
{
	struct petal_loan *last = NULL;

	(void)state;
	open_with((struct petal_sched_options){ .threads = 2 });
	for (unsigned i = 0; i < CHANNEL_BUDGET_BUFFERS; i++)
		last = filled(64, 1);
	assert_lenders_sleep(spawn(idle, NULL, 0));
	assert_ok(petal_sched_release(sched, last));
	await(petal_load(&lenders_done, PETAL_RELAXED) == LENDERS / 10);
	petal_sched_close(sched);
}

static void send__one_buffer_reaches_many_in_place(void **state)
{
	struct petal_address keepers[3];
	struct petal_loan *loan;
	uint64_t offset;

	(void)state;
	open_with(
		(struct petal_sched_options){ .threads = 2, .trace_each = 2 });
	loan = filled(MIB, 1);
	offset = offset_of(loan);
	for (unsigned i = 0; i < 3; i++) {
		keepers[i] = spawn_clerk();
		assert_ok(petal_sched_send_loan(sched, keepers[i], KEEP, loan,
						MIB >> i));
	}
	assert_outcome(petal_sched_send_loan(sched, keepers[0], KEEP, loan,
					     MIB + 1),
		       -EMSGSIZE);
	assert_ok(petal_sched_release(sched, loan));
	for (unsigned i = 0; i < 3; i++) {
		struct finding kept = ask(keepers[i], LOOK_KEPT);

		assert_int_equal(kept.offset, offset);
		assert_int_equal(kept.length, MIB >> i);
		assert_int_equal(loans().lent, 1);
		ask(keepers[i], DROP);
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

static pid_t sleeper;

/* The close ends the threads first, and only then waits for other processes. */
static void *wake_in_close(void *scheduler_thread)
{
	while (kill(*(pid_t *)scheduler_thread, 0) == 0)
		poll(NULL, 0, 1);
	/* A short pause of the receiver is no reason to give up. */
	poll(NULL, 0, 2500);
	wake(sleeper);
	return NULL;
}

static int tell_thread(struct petal_actor *actor, void *state,
		       const struct petal_mail *mail)
{
	pid_t thread = gettid();

	(void)actor, (void)state;
	return outcome_of(petal_sched_answer(sched, mail->from, mail->request,
					     SUM, &thread, sizeof(thread)));
}

static void close_and_wake(pid_t process)
{
	pid_t thread;
	struct petal_sched_reply reply = { &thread, sizeof(thread), 0, 0 };
	pthread_t waker;

	assert_ok(petal_sched_call(sched, spawn(tell_thread, NULL, 0), SUM,
				   NULL, 0, PETAL_CLOCK_NEVER, &reply));
	sleeper = process;
	assert_int_equal(pthread_create(&waker, NULL, wake_in_close, &thread),
			 0);
	petal_sched_close(sched);
	assert_int_equal(pthread_join(waker, NULL), 0);
}

static void close__sends_the_message_that_found_the_ring_full(void **state)
{
	static uint8_t bytes[60000];
	pid_t second = begin("second");
	struct petal_address clerk;
	uint32_t sent = 0;

	(void)state;
	settle("first", NULL);
	clerk = find("clerk@second");
	suspend(second);
	while (petal_sched_send(sched, clerk, FRAME, bytes, sizeof(bytes)) == 0)
		sent++;
	close_and_wake(second);
	settle("third", NULL);
	clerk = find("clerk@second");
	await(ask(clerk, SUM).frames == sent);
	end(second);
	petal_sched_close(sched);
}

static int hoard(struct petal_actor *actor, void *state,
		 const struct petal_mail *mail)
{
	struct petal_loan *loan;

	(void)actor;
	if (mail->type == FRAME && is_filled(mail->bytes, mail->length) &&
	    petal_sched_keep(sched, &loan) == 0)
		petal_add((struct petal_u32 *)state, 1, PETAL_RELAXED);
	return 0;
}

static void give_four_and_leave(void)
{
	struct petal_address hoarder = find("hoarder@first");

	for (uint8_t i = 0; i < 4; i++)
		give(hoarder, FRAME, filled(70000, i));
	petal_sched_close(sched);
	_exit(0);
}

static void close__of_the_sender_leaves_copies_beyond_the_budget(void **state)
{
	const struct petal_channel_setup small = { .size = sizeof(small),
						   .arena_bytes = 65536 };
	pid_t second = prepare("second", "other", give_four_and_leave);
	struct petal_u32 kept = { 0 };

	(void)state;
	settle("first", NULL);
	assert_ok(petal_sched_loan_memory(sched, &small));
	assert_ok(petal_sched_name(sched, spawn(hoard, &kept, 0), "hoarder"));
	assert_int_equal(waitpid(wake(second), NULL, 0), second);
	await(petal_load(&kept, PETAL_RELAXED) == 4);
	petal_sched_close(sched);
}

static void loan__lenders_wake_when_another_process_is_done(void **state)
{
	pid_t second = begin("second");
	struct petal_address clerk;

	(void)state;
	settle("first", NULL);
	clerk = find("clerk@second");
	give(clerk, DROP, filled(64, 1));
	await(loans().lent == 0);
	suspend(second);
	/* One receiver gets only half of the budget, so this thread keeps the rest. */
	for (unsigned i = 0; i < CHANNEL_BUDGET_BUFFERS / 2; i++)
		give(clerk, FRAME, filled(64, 1));
	for (unsigned i = 0; i < CHANNEL_BUDGET_BUFFERS / 2; i++)
		filled(64, 1);
	assert_lenders_sleep(spawn(idle, NULL, 0));
	wake(second);
	await(petal_load(&lenders_done, PETAL_RELAXED) == LENDERS / 10);
	end(second);
	petal_sched_close(sched);
}

/* ---- a receiver whose memory is full ---- */

#define LONG_LETTERS 12u /* fit into a scheduler of 1 MiB */

static struct petal_u32 is_stuck;
static bool is_read_only;

static int count_frames(struct petal_actor *actor, void *state,
			const struct petal_mail *mail)
{
	(void)actor;
	if (petal_load(&is_stuck, PETAL_RELAXED) != 0)
		return PETAL_ACTOR_LATER;
	petal_add((struct petal_u32 *)state,
		  is_filled(mail->bytes, mail->length), PETAL_RELAXED);
	return 0;
}

static struct petal_sched *open_at(const char *name)
{
	struct petal_sched *opened = NULL;
	char home[108];

	snprintf(home, sizeof(home), "%s/%s", directory, name);
	assert_ok(petal_sched_open(
		&(struct petal_sched_options){ .threads = 1,
					       .home = home,
					       .memory_bytes = MIB,
					       .read_only = is_read_only },
		&opened));
	return opened;
}

static uint32_t fill_memory(struct petal_address counter)
{
	static uint8_t bytes[60000];
	uint32_t sent = 0;

	fill(bytes, sizeof(bytes), 1);
	petal_store(&is_stuck, 1, PETAL_RELAXED);
	while (petal_sched_send(sched, counter, FRAME, bytes, sizeof(bytes)) ==
	       0)
		sent++;
	return sent;
}

/* Sends two plain messages and a short copy, and waits until the receiver has seen the end. */
static void send_three_and_close(void)
{
	struct petal_sched *receiver = sched;
	struct petal_address counter, sender = { 0 };
	struct petal_channel_setup setup = { .size = sizeof(setup) };
	struct petal_loan *loan;
	char path[256];

	sched = open_at("second");
	snprintf(path, sizeof(path), "%s/other", folder);
	setup.folder = path;
	assert_ok(petal_sched_loan_memory(sched, &setup));
	assert_ok(petal_sched_name(sched, spawn(idle, NULL, 0), "idle"));
	counter = find("counter@first");
	await(petal_sched_find(receiver, "idle@second", &sender) == 0);
	loan = filled(60000, 1);
	await(petal_sched_send_loan(sched, counter, FRAME, loan, 60000) == 0);
	for (unsigned i = 0; i < 2; i++)
		assert_ok(petal_sched_send(sched, counter, FRAME,
					   petal_loan_bytes(loan), 60000));
	petal_sched_close(sched);
	sched = receiver;
	await(petal_sched_distance(sched, sender) < 0);
}

/* 43 senders leave more than 8 MiB. */
static void close__of_senders_leaves_messages_beyond_the_memory(void **state)
{
	struct petal_address counter, found;
	struct petal_u32 frames = { 0 };
	struct petal_sched *late;
	uint32_t sent;

	(void)state;
	sched = open_at("first");
	counter = spawn(count_frames, &frames, 0);
	assert_ok(petal_sched_name(sched, counter, "counter"));
	sent = fill_memory(counter);
	assert_int_equal(sent, LONG_LETTERS);
	for (unsigned i = 0; i < 43; i++, sent += 3)
		send_three_and_close();
	late = open_at("third");
	assert_outcome(petal_sched_find(late, "counter@first", &found),
		       -ETIMEDOUT);
	petal_store(&is_stuck, 0, PETAL_RELAXED);
	await(petal_load(&frames, PETAL_RELAXED) == sent);
	await(petal_sched_find(late, "counter@first", &found) == 0);
	petal_sched_close(late);
	assert_in_range(fill_memory(counter), 1, LONG_LETTERS);
	petal_sched_close(sched);
}

static void close__of_a_sender_leaves_read_only_messages(void **state)
{
	struct petal_u32 frames = { 0 };
	struct petal_address counter;
	uint32_t sent;

	(void)state;
	is_read_only = true;
	sched = open_at("first");
	is_read_only = false;
	counter = spawn(count_frames, &frames, 0);
	assert_ok(petal_sched_name(sched, counter, "counter"));
	sent = fill_memory(counter);
	for (unsigned i = 0; i < 7; i++, sent += 3)
		send_three_and_close();
	petal_store(&is_stuck, 0, PETAL_RELAXED);
	await(petal_load(&frames, PETAL_RELAXED) == sent);
	petal_sched_close(sched);
}

static uint64_t mapped_bytes(void)
{
	FILE *statm = fopen("/proc/self/statm", "re");
	char line[128];

	assert_non_null(fgets(line, sizeof(line), statm));
	fclose(statm);
	return strtoull(line, NULL, 10) * (uint64_t)getpagesize();
}

/* Address space counts for RLIMIT_AS, for strict overcommit, and for mlockall(2). */
static void open__maps_nothing_for_an_overdraft(void **state)
{
	uint64_t before = mapped_bytes();

	(void)state;
	open_with((struct petal_sched_options){ .memory_bytes = MIB,
						.actors_max = 100 });
	assert_in_range(mapped_bytes(), 0, before + 64 * MIB);
	petal_sched_close(sched);
}

/* ---- closes that wait ---- */

#define CYCLE_MAX 3u

static void *close_other(void *other)
{
	return petal_sched_close_within(other, LONG_NS) == 0 ? NULL : other;
}

/* Each has a copy for the next one that is far longer than the ring. */
static void close_cycle(unsigned count)
{
	struct petal_channel_setup setup = { .size = sizeof(setup) };
	struct petal_sched *all[CYCLE_MAX];
	struct petal_address others[CYCLE_MAX];
	struct petal_loan *copies[CYCLE_MAX];
	pthread_t closers[CYCLE_MAX];
	char name[256];

	for (unsigned i = 0; i < count; i++) {
		snprintf(name, sizeof(name), "p%u", i);
		sched = all[i] = open_at(name);
		snprintf(name, sizeof(name), "%s/p%u", folder, i);
		setup.folder = name;
		assert_ok(petal_sched_loan_memory(sched, &setup));
		assert_ok(
			petal_sched_name(sched, spawn(idle, NULL, 0), "idle"));
	}
	for (unsigned i = 0; i < count; i++) {
		sched = all[i];
		snprintf(name, sizeof(name), "idle@p%u", (i + 1) % count);
		others[i] = find(name);
		copies[i] = filled(16 * MIB, 1);
		give(others[i], FRAME, filled(1, 1));
	}
	for (unsigned i = 0; i < count; i++) {
		sched = all[i];
		give(others[i], FRAME, copies[i]);
	}
	for (unsigned i = 0; i < count; i++)
		assert_int_equal(pthread_create(&closers[i], NULL, close_other,
						all[i]),
				 0);
	for (unsigned i = 0; i < count; i++) {
		void *timed_out;

		assert_int_equal(pthread_join(closers[i], &timed_out), 0);
		assert_null(timed_out);
	}
}

static void close__of_a_whole_cycle_waits_for_nobody(void **state)
{
	(void)state;
	close_cycle(2);
	close_cycle(CYCLE_MAX);
}

/* Lends so many buffers for each message. Without copies, it is the sink. */
struct hop {
	struct petal_sched *sched;
	struct petal_address next;
	uint32_t copies, done;
	struct petal_u32 inputs;
};

static int lend_on(struct petal_actor *actor, void *state,
		   const struct petal_mail *mail)
{
	struct hop *hop = state;

	(void)actor;
	(void)mail;
	for (; hop->done < hop->copies; hop->done++) {
		struct petal_loan *loan = NULL;
		int err = petal_sched_loan(hop->sched, MIB / 8, &loan);

		if (err == 0)
			err = petal_sched_send_loan(hop->sched, hop->next,
						    FRAME, loan, MIB / 8);
		petal_sched_release(hop->sched, loan);
		if (err < 0)
			return outcome_of(err);
	}
	hop->done = 0;
	petal_add(&hop->inputs, 1, PETAL_RELAXED);
	return 0;
}

/* The source alone would fill both budgets for copies, and each gate would wait for the other. */
static void copies__flow_to_and_fro_between_two_processes(void **state)
{
	struct petal_channel_setup setup = { .size = sizeof(setup),
					     .arena_bytes = 2 * MIB };
	static struct hop hops[5];
	struct petal_address first;
	struct petal_sched *both[2];
	char name[256];

	(void)state;
	for (unsigned i = 0; i < 2; i++) {
		snprintf(name, sizeof(name), "p%u", i);
		both[i] = open_at(name);
		snprintf(name, sizeof(name), "%s/p%u", folder, i);
		setup.folder = name;
		assert_ok(petal_sched_loan_memory(both[i], &setup));
	}
	for (unsigned i = 5; i-- > 0;) {
		sched = both[i % 2];
		hops[i] = (struct hop){ .sched = sched };
		if (i < 4) {
			snprintf(name, sizeof(name), "hop%u@p%u", i + 1,
				 (i + 1) % 2);
			hops[i].next = find(name);
			hops[i].copies = i == 0 ? 100 : 2;
		}
		first = spawn(lend_on, &hops[i], 0);
		snprintf(name, sizeof(name), "hop%u", i);
		assert_ok(petal_sched_name(sched, first, name));
	}
	assert_ok(petal_sched_send(sched, first, LEND, NULL, 0));
	await(petal_load(&hops[4].inputs, PETAL_RELAXED) == 800);
	petal_sched_close(both[0]);
	petal_sched_close(both[1]);
}

/* Sends each copy back, for so many times. */
static int bounce(struct petal_actor *actor, void *state,
		  const struct petal_mail *mail)
{
	struct hop *hop = state;
	int err = 0;

	if (mail->type == LEND)
		return lend_on(actor, state, mail);
	if (petal_load(&hop->inputs, PETAL_RELAXED) < 200)
		err = petal_sched_forward(hop->sched, mail->from, FRAME);
	petal_add(&hop->inputs, err == 0, PETAL_RELAXED);
	return outcome_of(err);
}

/* Each actor has more than half of its process's budget in its inbox. */
static void copies__bounce_between_two_crowded_inboxes(void **state)
{
	struct petal_channel_setup setup = { .size = sizeof(setup),
					     .arena_bytes = 4 * MIB };
	static struct hop hops[2];
	struct petal_address actors[2];
	char name[256];

	(void)state;
	for (unsigned i = 0; i < 2; i++) {
		snprintf(name, sizeof(name), "p%u", i);
		sched = open_at(name);
		snprintf(name, sizeof(name), "%s/p%u", folder, i);
		setup.folder = name;
		assert_ok(petal_sched_loan_memory(sched, &setup));
		hops[i] = (struct hop){ .sched = sched, .copies = 16 };
		actors[i] = spawn(bounce, &hops[i], 0);
		assert_ok(petal_sched_name(sched, actors[i], "peer"));
	}
	for (unsigned i = 0; i < 2; i++) {
		sched = hops[i].sched;
		hops[i].next = find(i == 0 ? "peer@p1" : "peer@p0");
	}
	for (unsigned i = 0; i < 2; i++)
		assert_ok(petal_sched_send(hops[i].sched, actors[i], LEND, NULL,
					   0));
	for (unsigned i = 0; i < 2; i++)
		await(petal_load(&hops[i].inputs, PETAL_RELAXED) >= 150);
	petal_sched_close(hops[0].sched);
	petal_sched_close(hops[1].sched);
}

static void fill_ring_of(pid_t process)
{
	static uint8_t bytes[60000];
	struct petal_address clerk = find("clerk@second");

	suspend(process);
	while (petal_sched_send(sched, clerk, FRAME, bytes, sizeof(bytes)) == 0)
		continue;
}

static void close__tells_other_processes_while_it_waits_for_one(void **state)
{
	pid_t second = begin("second");
	struct petal_address closing = { 0 };
	struct petal_sched *third = open_at("third");
	pthread_t closer;
	void *timed_out;

	(void)state;
	sched = open_at("first");
	assert_ok(petal_sched_name(sched, spawn(idle, NULL, 0), "idle"));
	await(petal_sched_find(third, "idle@first", &closing) == 0);
	fill_ring_of(second);
	assert_int_equal(pthread_create(&closer, NULL, close_other, sched), 0);
	await(petal_sched_distance(third, closing) < 0);
	wake(second);
	assert_int_equal(pthread_join(closer, &timed_out), 0);
	assert_null(timed_out);
	sched = third;
	end(second);
	petal_sched_close(sched);
}

static void close_within__reports_the_messages_that_it_gives_up(void **state)
{
	pid_t second = begin("second");

	(void)state;
	settle("first", NULL);
	fill_ring_of(second);
	assert_outcome(petal_sched_close_within(sched, 0), -ETIMEDOUT);
	wake(second);
	settle("third", NULL);
	end(second);
	assert_ok(petal_sched_close_within(sched, 0));
}

static void *close_plainly(void *other)
{
	petal_sched_close(other);
	return NULL;
}

/* Points stderr at @fd, and returns the earlier one. */
static int swap_stderr(int fd)
{
	int old = dup(STDERR_FILENO);

	dup2(fd, STDERR_FILENO);
	close(fd);
	return old;
}

static void close__says_for_whom_it_waits_and_what_it_drops(void **state)
{
	pid_t second = begin("second");
	char text[1024] = "";
	pthread_t closer;
	int ends[2], old;

	(void)state;
	assert_ok(pipe(ends));
	settle("first", NULL);
	fill_ring_of(second);
	old = swap_stderr(ends[1]);
	pthread_create(&closer, NULL, close_plainly, sched);
	poll(&(struct pollfd){ ends[0], POLLIN, 0 }, 1, 19000);
	wake(second);
	pthread_join(closer, NULL);

	settle("third", NULL);
	fill_ring_of(second);
	sched_close(sched, 0, true);
	close(swap_stderr(old));
	assert_true(read(ends[0], text, sizeof(text) - 1) >= 0);
	close(ends[0]);
	wake(second);
	settle("fourth", NULL);
	end(second);
	petal_sched_close(sched);
	assert_string_equal(
		text,
		"petal_sched_close: waiting for the process 'second' to take its last messages\n"
		"petal_sched_close: dropped the last messages for the process 'second', "
		"which has taken none for 0 s\n");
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

/* The lender, the forwarder and the keeper of a buffer. */
enum { FIRST, SECOND, THIRD, ROLES };

static const char *const names[ROLES] = { "first", "second", "third" };
static pid_t chain[ROLES];
static struct petal_address clerks[ROLES];

static void enlist(unsigned role, pid_t process)
{
	char name[32];

	chain[role] = process;
	snprintf(name, sizeof(name), "clerk@%s", names[role]);
	clerks[role] = find(name);
}

static void begin_chain(void)
{
	pid_t processes[ROLES];

	for (unsigned i = 0; i < ROLES; i++)
		processes[i] = begin(names[i]);
	settle("observer", NULL);
	for (unsigned i = 0; i < ROLES; i++)
		enlist(i, processes[i]);
}

static void replace(unsigned role, pid_t spare)
{
	end(chain[role]);
	await(petal_sched_distance(sched, clerks[role]) < 0);
	enlist(role, wake(spare));
}

static void end_chain(void)
{
	for (unsigned i = 0; i < ROLES; i++)
		end(chain[i]);
	petal_sched_close(sched);
}

static bool has_kept(unsigned role, uint8_t seed)
{
	struct finding kept = ask(clerks[role], LOOK_KEPT);

	assert_true(kept.length == 0 || kept.is_whole);
	return kept.seed == seed;
}

/* The first messages to a new process may be lost. */
static void await_chain(uint8_t seed)
{
	await((ask_with(clerks[FIRST], LEND, seed), has_kept(THIRD, seed)));
	ask_with(clerks[FIRST], LEND, seed + 1);
	await(has_kept(THIRD, seed + 1));
}

/* The buffer waits in the ring of the suspended process; ROLES: it has reached its keeper. */
static void kill_at(unsigned victim, unsigned suspended, pid_t spare,
		    uint8_t seed)
{
	uint32_t passed = ask(clerks[SECOND], SUM).passed;

	if (suspended != ROLES)
		suspend(chain[suspended]);
	ask_with(clerks[FIRST], LEND, seed);
	if (suspended == THIRD)
		await(ask(clerks[SECOND], SUM).passed > passed);
	if (suspended == ROLES)
		await(has_kept(THIRD, seed));
	replace(victim, spare);
	for (unsigned i = 0; i < ROLES; i++)
		if (i != suspended || i == victim)
			ask(clerks[i], SCRIBBLE);
	if (suspended != ROLES)
		wake(chain[suspended]);
	if (victim != THIRD && victim != suspended)
		await(has_kept(THIRD, seed));
	/* A new keeper may still get the buffer. */
	await((ask(clerks[THIRD], DROP), ask(clerks[FIRST], SUM).lent == 0));
}

static void kill__of_each_holder_at_each_step_spares_the_others(void **state)
{
	pid_t spares[3 * ROLES];

	(void)state;
	for (unsigned i = 0; i < 3 * ROLES; i++)
		spares[i] = prepare(names[i % ROLES], NULL, NULL);
	begin_chain();
	for (unsigned i = 0; i < 3 * ROLES; i++) {
		await_chain(3 * i + 1);
		kill_at(i % ROLES, SECOND + i / ROLES, spares[i], 3 * i + 3);
	}
	end_chain();
}

/* The new process has taken over the arena in which the buffer lies, and has lent nothing yet. */
static void restart__the_lenders_successor_gets_its_buffer(void **state)
{
	pid_t spare = prepare("first", NULL, NULL);

	(void)state;
	begin_chain();
	await_chain(1);
	replace(FIRST, spare);
	ask(clerks[THIRD], HAND_BACK);
	await(has_kept(FIRST, 2));
	ask(clerks[THIRD], DROP);
	ask(clerks[FIRST], SCRIBBLE);
	assert_true(has_kept(FIRST, 2));
	end_chain();
}

static void fork__a_child_keeps_no_buffer_of_its_dead_parent(void **state)
{
	pid_t spare = prepare("fourth", NULL, NULL), child;

	(void)state;
	begin_chain();
	await_chain(1);
	child = ask(clerks[THIRD], FORK).child;
	assert_true(child > 0);
	assert_true(has_kept(THIRD, 2));
	suspend(chain[THIRD]);
	ask_with(clerks[FIRST], LEND, 3);
	end(chain[THIRD]);
	chain[THIRD] = spare;
	await(ask(clerks[FIRST], SUM).lent == 0);
	kill(child, SIGKILL);
	end_chain();
}

/* ---- other memory ---- */

static uint64_t used_bytes(void)
{
	struct statfs system;

	if (pages == PETAL_CHANNEL_PAGES_DEVICE)
		return 0;
	assert_ok(statfs(folder, &system));
	return (system.f_blocks - system.f_bfree) * (uint64_t)system.f_bsize;
}

/* The file system has 160 MiB, and an arena on a device has 64. */
static void full__memory_refuses_loans_and_still_takes_messages(void **state)
{
	pid_t second = begin("second"), third = prepare("third", "other", NULL);
	struct petal_loan *all[CHANNEL_BUDGET_BUFFERS], *answer;
	struct petal_channel_setup chosen = memory;
	struct petal_address stranger;
	unsigned count = 0;
	int err;

	(void)state;
	settle("first", NULL);
	wake(third);
	stranger = find("clerk@third");
	all[count++] = filled(MIB, 1);
	/* The default budget leaves most of the memory to other processes. */
	if (pages != PETAL_CHANNEL_PAGES_DEVICE) {
		while (petal_sched_loan(sched, MIB, &all[count]) == 0)
			count++;
		assert_in_range(count, 20, 40);
		while (count > 1)
			assert_ok(petal_sched_release(sched, all[--count]));
		chosen.arena_bytes = 1024 * MIB;
		assert_ok(petal_sched_loan_memory(sched, &chosen));
	}
	/* No wait can help this loan, and it must not hold up smaller ones. */
	assert_outcome(petal_sched_loan(sched, 200 * MIB, &answer),
		       pages == PETAL_CHANNEL_PAGES_DEVICE ? -EMSGSIZE
		       : pages == PETAL_CHANNEL_PAGES_RESERVED
			       ? -PETAL_EHUGEPAGES
			       : -ENOSPC);
	while ((err = petal_sched_loan(sched, MIB, &all[count])) == 0)
		fill(petal_loan_bytes(all[count++]), MIB, 1);
	assert_outcome(err, -EAGAIN);
	assert_in_range(count, 60, 160);
	assert_true(show(find("clerk@second"), all[count - 1], MIB).is_whole);
	answer = call(stranger, ECHO, all[0], MIB);
	assert_true(is_filled(petal_loan_bytes(answer), MIB));
	assert_ok(petal_sched_release(sched, all[1]));
	filled(MIB, 2);
	end(second);
	end(third);
	petal_sched_close(sched);
}

static void lend_much(void)
{
	give(find("clerk@first"), FRAME, filled(MIB, 1));
	filled(50 * MIB, 1);
	raise(SIGSTOP);
}

static void kill__of_a_lender_gives_its_memory_back(void **state)
{
	pid_t second = prepare("second", NULL, lend_much);

	(void)state;
	settle("first", NULL);
	assert_int_equal(waitpid(wake(second), NULL, WUNTRACED), second);
	assert_true(pages == PETAL_CHANNEL_PAGES_DEVICE ||
		    used_bytes() > 50 * MIB);
	end(second);
	await(used_bytes() < 30 * MIB);
	await(ask(find("clerk"), LOOK_KEPT).length == MIB);
	assert_true(ask(find("clerk"), LOOK_KEPT).is_whole);
	petal_sched_close(sched);
}

static void large__passes_three_processes_and_is_copied(void **state)
{
	pid_t second = begin("second"), third = begin("third");
	pid_t fourth = wake(prepare("fourth", "other", NULL));
	struct petal_loan *loan, *other, *answer;
	struct finding finding;

	(void)state;
	settle("first", NULL);
	find("clerk@third");
	loan = filled(PETAL_LOAN_LENGTH_MAX, 1);
	assert_ok(petal_sched_loan(sched, PETAL_LOAN_LENGTH_MAX, &other));
	assert_outcome(petal_sched_loan(sched, 1, &answer), -EAGAIN);
	answer = call(find("clerk@fourth"), ECHO, loan, PETAL_LOAN_LENGTH_MAX);
	assert_int_equal(petal_loan_length(answer), PETAL_LOAN_LENGTH_MAX);
	assert_ok(memcmp(petal_loan_bytes(answer), petal_loan_bytes(loan),
			 PETAL_LOAN_LENGTH_MAX));
	give(find("clerk@second"), PASS, loan);
	await((finding = ask(find("clerk@third"), LOOK_KEPT)).length > 0);
	assert_int_equal(finding.length, PETAL_LOAN_LENGTH_MAX);
	assert_true(finding.is_whole);
	assert_int_equal(loans().shared, 1);
	end(second);
	end(third);
	end(fourth);
	await(loans().lent == 1);
	petal_sched_close(sched);
}

static bool has_huge_pages(void)
{
	FILE *file = fopen(
		"/sys/kernel/mm/hugepages/hugepages-2048kB/free_hugepages",
		"re");
	unsigned count = 0;
	bool has = file && fscanf(file, "%u", &count) == 1 && count >= 80;

	if (file)
		fclose(file);
	return has;
}

static const char *mount_folder(const char *kind, const char *options)
{
	return unshare(CLONE_NEWNS) != 0 ||
			       mount("none", "/", NULL, MS_REC | MS_PRIVATE,
				     NULL) != 0 ||
			       mount(kind, folder, kind, 0, options) != 0
		       ? "the right to mount a file system"
		       : NULL;
}

static const char *choose_device(void)
{
	static char path[256];
	int fd;

	pages = PETAL_CHANNEL_PAGES_DEVICE;
	memory.device = getenv("PETAL_TEST_DAX");
	if (memory.device != NULL)
		return NULL;
	snprintf(path, sizeof(path), "%s/device", directory);
	memory.device = path;
	fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	return fd < 0 || ftruncate(fd, (off_t)500 * MIB) != 0 || close(fd) != 0
		       ? "a file for the device"
		       : NULL;
}

/* Return: what the machine lacks, or NULL. */
static const char *choose_memory(const char *kind)
{
	uint64_t slow;

	memory.folder = folder;
	if (strcmp(kind, "dax") == 0)
		return choose_device();
	if (strcmp(kind, "large") == 0)
		return petal_segment_room(UINT64_C(6) << 30) < 0
			       ? "6 GiB of free memory"
			       : mount_folder("tmpfs", "mode=700,size=6G");
	if (strcmp(kind, "hugetlbfs") == 0) {
		pages = PETAL_CHANNEL_PAGES_RESERVED;
		return has_huge_pages()
			       ? mount_folder("hugetlbfs",
					      "mode=700,pagesize=2M,size=160M")
			       : "80 free huge pages";
	}
	if (petal_numa_slow(&slow) == 0)
		memory.flags = PETAL_CHANNEL_SLOW_TIER;
	else if (petal_numa_nodes(&slow) == 0 && slow & 1)
		memory.nodes = 1;
	else
		return "NUMA nodes";
	return mount_folder("tmpfs", "mode=700,size=160M");
}

static int run_in(const char *kind)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(
			call__is_read_in_place_and_comes_back_in_place),
		cmocka_unit_test(
			close__of_the_lender_leaves_a_message_in_flight),
		cmocka_unit_test(
			kill__of_each_holder_at_each_step_spares_the_others),
		cmocka_unit_test(
			restart__the_lenders_successor_gets_its_buffer),
		cmocka_unit_test(
			full__memory_refuses_loans_and_still_takes_messages),
		cmocka_unit_test(kill__of_a_lender_gives_its_memory_back),
	};
	const struct CMUnitTest large[] = {
		cmocka_unit_test(large__passes_three_processes_and_is_copied),
	};
	const char *lacks = choose_memory(kind);
	int failures;

	if (lacks != NULL) {
		printf("sched_loan: this machine lacks %s\n", lacks);
		return 77;
	}
	failures = strcmp(kind, "large") == 0
			   ? cmocka_run_group_tests(large, NULL, NULL)
			   : cmocka_run_group_tests(tests, NULL, NULL);
	umount2(folder, MNT_DETACH);
	return failures;
}

/* ---- slow neighbours ---- */

/* Return: how many frames the receiver has got, until it was refused one after a pause. */
static unsigned frames_until_refused(struct petal_address to,
				     struct petal_address echo)
{
	for (unsigned count = 0;; count++) {
		struct petal_loan *loan = filled(MIB, 1);
		int err = petal_sched_send_loan(sched, to, FRAME, loan, MIB);

		petal_sched_release(sched, loan);
		if (err == -EAGAIN)
			return count;
		assert_ok(err);
		assert_in_range(count, 0, 12);
		/* After two answers, that process has accepted the frame and raised its flags. */
		ask(echo, LOOK_KEPT);
		ask(echo, LOOK_KEPT);
	}
}

static void lend_16_mib(void)
{
	const struct petal_channel_setup setup = { .size = sizeof(setup),
						   .arena_bytes = 16 * MIB };

	settle("first", NULL);
	assert_ok(petal_sched_loan_memory(sched, &setup));
}

static void send__a_suspended_receiver_gets_half_of_the_budget(void **state)
{
	pid_t second = begin("second"), third = begin("third");
	struct petal_address recorder, viewer;

	(void)state;
	lend_16_mib();
	recorder = find("clerk@second");
	viewer = find("clerk@third");
	give(recorder, DROP, filled(64, 1));
	await(loans().lent == 0);
	suspend(second);
	assert_int_equal(frames_until_refused(recorder, viewer), 8);
	for (unsigned i = 0; i < 40; i++)
		give(viewer, FRAME, filled(MIB, 1));
	assert_int_equal(ask(viewer, DROP).frames, 40);
	wake(second);
	give(recorder, FRAME, filled(MIB, 1));
	assert_int_equal(ask(recorder, DROP).frames, 9);
	end(second);
	end(third);
	petal_sched_close(sched);
}

static void add_stuck_actor(void)
{
	petal_store(&is_stuck, 1, PETAL_RELAXED);
	assert_ok(petal_sched_name(
		sched, spawn(count_frames, NULL, sizeof(struct petal_u32)),
		"stuck"));
}

static void send__a_stuck_actor_gets_half_of_the_budget(void **state)
{
	pid_t second = wake(prepare("second", NULL, add_stuck_actor));
	struct petal_address stuck, clerk;

	(void)state;
	lend_16_mib();
	stuck = find("stuck@second");
	clerk = find("clerk@second");
	assert_int_equal(frames_until_refused(stuck, clerk), 9);
	assert_ok(petal_sched_send(sched, stuck, FRAME, NULL, 0));
	for (unsigned i = 0; i < 40; i++)
		give(clerk, FRAME, filled(MIB, 1));
	assert_int_equal(ask(clerk, DROP).frames, 40);
	end(second);
	petal_sched_close(sched);
}

static struct petal_u32 sends_done;
static int send_errors[2];

/* Sends a frame of 4 MiB, and then a message that drops it, without a second try. */
static int send_two(struct petal_actor *actor, void *state,
		    const struct petal_mail *mail)
{
	const struct petal_address to = *(struct petal_address *)state;
	struct petal_loan *loan = filled(4 * MIB, 1);

	(void)actor, (void)mail;
	send_errors[0] = petal_sched_send_loan(sched, to, FRAME, loan, 4 * MIB);
	send_errors[1] = petal_sched_send(sched, to, DROP, NULL, 0);
	petal_sched_release(sched, loan);
	petal_store(&sends_done, 1, PETAL_SEQ_CST(TEST));
	return 0;
}

static void send_two_to(struct petal_address to)
{
	petal_store(&sends_done, 0, PETAL_RELAXED);
	assert_ok(petal_sched_send(sched, spawn(send_two, &to, sizeof(to)),
				   LEND, NULL, 0));
	await(petal_load(&sends_done, PETAL_SEQ_CST(TEST)) != 0);
}

static void send__the_first_loan_of_a_behaviour_is_not_refused(void **state)
{
	pid_t second = begin("second");
	struct petal_address clerk;

	(void)state;
	settle("first", NULL);
	clerk = find("clerk@second");
	suspend(second);
	send_two_to(clerk);
	assert_ok(send_errors[0]);
	assert_ok(send_errors[1]);
	wake(second);
	await(ask(clerk, LOOK).frames == 1);
	await(loans().lent == 0);
	assert_int_equal(loans().shared, 1);
	end(second);
	petal_sched_close(sched);
}

static void call__passes_the_long_copy_of_another_sender(void **state)
{
	pid_t second = wake(prepare("second", "other", NULL));
	struct petal_address clerk;

	(void)state;
	settle("first", NULL);
	clerk = find("clerk@second");
	give(clerk, DROP, filled(64, 1));
	suspend(second);
	send_two_to(clerk);
	assert_ok(send_errors[0]);
	assert_outcome(send_errors[1], -EAGAIN);
	/* If this message came after the frame, the clerk would not keep the frame. */
	assert_ok(petal_sched_send(sched, clerk, DROP, NULL, 0));
	wake(second);
	await(ask(clerk, LOOK).frames == 1);
	assert_int_equal(ask(clerk, LOOK_KEPT).length, 4 * MIB);
	assert_true(ask(clerk, LOOK_KEPT).is_whole);
	end(second);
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
		0, 7, 16, 24, 48, 64, GATE_FIRST_BYTES, 40000
	};
	const struct gate_head head = { .to = to,
					.type = types[odd_word(seed) % 6] };
	uint32_t length = lengths[petal_test_random(seed) >> 61];
	uint32_t flags = (uint32_t)(petal_test_random(seed) >> 40) &
			 (GATE_LAST | GATE_SERIAL(1) | PETAL_LETTER_TRACED);
	uint32_t words[12] = { 0 };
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

int main(int argc, char **argv)
{
	struct CMUnitTest tests[] = {
		cmocka_unit_test(
			loan__waiting_lenders_do_not_crowd_out_a_slow_reader),
		cmocka_unit_test(loan__lenders_sleep_until_a_buffer_comes_back),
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
		cmocka_unit_test(
			close__sends_the_message_that_found_the_ring_full),
		cmocka_unit_test(
			close__of_the_sender_leaves_copies_beyond_the_budget),
		cmocka_unit_test(
			loan__lenders_wake_when_another_process_is_done),
		cmocka_unit_test(
			close__of_senders_leaves_messages_beyond_the_memory),
		cmocka_unit_test(close__of_a_sender_leaves_read_only_messages),
		cmocka_unit_test(open__maps_nothing_for_an_overdraft),
		cmocka_unit_test(close__of_a_whole_cycle_waits_for_nobody),
		cmocka_unit_test(copies__bounce_between_two_crowded_inboxes),
		cmocka_unit_test(copies__flow_to_and_fro_between_two_processes),
		cmocka_unit_test(
			close__tells_other_processes_while_it_waits_for_one),
		cmocka_unit_test(
			close_within__reports_the_messages_that_it_gives_up),
		cmocka_unit_test(
			close__says_for_whom_it_waits_and_what_it_drops),
		cmocka_unit_test(kill__at_random_times_loses_no_buffer),
		cmocka_unit_test(
			kill__of_each_holder_at_each_step_spares_the_others),
		cmocka_unit_test(
			restart__the_lenders_successor_gets_its_buffer),
		cmocka_unit_test(
			fork__a_child_keeps_no_buffer_of_its_dead_parent),
		cmocka_unit_test(
			send__a_suspended_receiver_gets_half_of_the_budget),
		cmocka_unit_test(send__a_stuck_actor_gets_half_of_the_budget),
		cmocka_unit_test(
			send__the_first_loan_of_a_behaviour_is_not_refused),
		cmocka_unit_test(call__passes_the_long_copy_of_another_sender),
		cmocka_unit_test(strange_records__are_dropped_and_counted),
	};
	int failures;

	if (argc == 1)
		petal_test_split(tests, 4);
	directory = petal_test_tmpdir();
	folder = petal_test_tmpdir();
	setenv("PETAL_CHANNEL_DIR", folder, 1);
	failures = argc > 1 ? run_in(argv[1])
			    : cmocka_run_group_tests(tests, NULL, NULL);
	petal_test_tmpdir_remove(folder);
	petal_test_tmpdir_remove(directory);
	return failures;
}
