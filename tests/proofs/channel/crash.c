/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A program of a channel is killed or suspended at each moment of a scene.
 *
 *    crash --dir FOLDER [--only SCENE] [--sequel NAME] [--amount N [--seed S]] [--list]
 *
 * A moment is between two calls, before an access to a shared word, or before or after a system
 * call. A death before a load leaves the same as a death before the next store, so only suspensions
 * are tried there. A loop counts for its first REPEATS rounds in each call. With --amount, only one
 * of N moments is tried, and the seed says which. The program prints one line of JSON, or the first
 * failure.
 */
#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/ptrace.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "tests/proofs/channel/company.h"
#include "tests/proofs/channel/machine.h"

#define REPEATS 4u
/* In the order of enum party_option. */
#define SIGNS "=<:#>?%^&"
#define PLACES 4096u
/* Shorter than the second after which a program looks again without a wake-up. */
#define WAIT_NS PETAL_MS(500)
/* Real seconds. They only end a hang. */
#define PATIENCE_S 120u

/*
 * In a script, a digit chooses a party, and each letter is a call of that party:
 *
 *    W R    open as a writer, or as a reader      x !   close; abort, as if the party had died
 *    G      open as a writer with a larger ring   d     ask for the descriptor
 *    s m    send a small or a medium message      n k   take the next message; keep it
 *    l h    send a large or a huge one            a A   give a short or a long answer
 *    c o    send by a claim, or by a loan         r u   release a kept message; without an answer
 *    F      send until the channel is full        z     cancel a request
 *    e C    send a hasty request; call and wait   t T   let two seconds pass, or twelve
 *    N S    wait for a message, or for space      E     wait for a message by the descriptor
 *    b B    send a batch; take batches from now   p w   poll until writers are parked; use a set
 *    O      send the tail of a loan               H     put the last message or batch on hold
 *    q      send one of two acquired buffers
 *    f g    finish a hold; give it back           v     check that no message is missing now
 *    y      use a set that has slept
 *
 * Signs before an open are its options:
 *
 *    = aligned    < history    : typed    # FIXED    > NEWEST    ? reads peer events
 *    % FIXED, with little room    ^ TIMES, LOSSY and NO_WAKE
 *    & a stage, which forwards each large message from a source of its own
 *
 * The victim is party 0, in a process of its own. Brackets limit its moments.
 */
struct scene {
	const char *name;
	unsigned pattern;
	const char *before; /* the other parties, before the victim starts */
	const char *victim;
	const char *
		waker; /* ends the victim's only wait; NULL: the scene is not about a wait */
};

static const struct scene scenes[] = {
	{ "creator", QUEUE, "", "Wsx", NULL },
	{ "remover", QUEUE, "1Wsx", "Rdnx", NULL },
	{ "sender", QUEUE, "1Rd", "Wdslcohx", NULL },
	{ "joiner", QUEUE, "1R", "[W]sx", NULL },
	{ "wrap", QUEUE, "1R", "Wmmmm1nnnnn0[m]x", NULL },
	{ "next-sender", QUEUE, "1R 2Wsl! 1n", "Wslx", NULL },
	{ "receiver", QUEUE, "1Wslsl 2Wm", "Rdnnknknrnx", NULL },
	{ "heir", QUEUE, "1Wlss 2Rn!", "Rnnx", NULL },
	{ "growth", QUEUE, "1R 2Wmmmx", "G[Fx", NULL },
	{ "grown", QUEUE, "1Wmmm 2Gx 1mmmm", "R[nnnnnnx", NULL },
	{ "shrinking", QUEUE, "1Rd", "Wh[Tlx", NULL },
	{ "sleeper", QUEUE, "1W", "R[N]x", "1s" },
	{ "poller", QUEUE, "", "Rd[E]x", "1Ws" },
	{ "blocked", QUEUE, "1R", "WF[S]x", "1nnnnnn" },
	{ "batch-sender", QUEUE, "1RB", "Wsss[bb]x", NULL },
	{ "batch-receiver", QUEUE, "1Wbbb", "RBw[nnknx", NULL },
	{ "restart", QUEUE, "1R 2Wsss 3Wsx 2!", "Ws]x", NULL },
	{ "parked", QUEUE, "1R 2W 3Ws", "Ws1nn3s1p0[ss]x", NULL },
	{ "parker", QUEUE, "1Ws 2Ws 3Ws", "Rnnn[p]x", NULL },
	{ "parked-sleeper", QUEUE, "1Ws 2Ws 3Ws", "Rp[N]x", "1s" },
	{ "first-type", QUEUE, "1Ws", ":R]x", NULL },
	{ "longer-type", QUEUE, "1:?Rn", ":Ws1nn0]x", NULL },
	{ "watcher", QUEUE, "1W 2W", "?R[n2!0tn]x", NULL },
	{ "fixed", QUEUE, "1R", "#WOx", NULL },
	{ "holder", QUEUE, "1Wlb", "RBn[HnHgnHff]x", NULL },
	{ "heir-of-holds", QUEUE, "1Wls 2RnHnH!", "R[nHnf]x", NULL },
	{ "acquirer", QUEUE, "1R", "W[qq]x", NULL },
	{ "stage", QUEUE, "1R", "&W[ll1nk0lx", NULL },
	{ "next-stage", QUEUE, "1R 2&Wll! 1n", "&W[l]x", NULL },
	{ "sink", QUEUE, "1&Wlll", "R[nknHnrfx", NULL },
	{ "sink-of-the-dead", QUEUE, "1&Wll!", "R[nntnx", NULL },

	{ "short-takes", POOL, "1Wssssssss 2R", "Rnnnn[nnnn]x", NULL },
	{ "sink", POOL, "1&Wlll 2Rn 3R 2!", "R[nknrn]x", NULL },
	{ "holder", POOL, "1Wls 2R", "Rn[HnHgnHff]x", NULL },
	{ "sender", POOL, "1Rd 2R", "Wslx", NULL },
	{ "receiver", POOL, "1Wslsl 2Rn", "Rdnnknrnx", NULL },
	{ "taker", POOL, "1Wsls 2R", "R[nn]x", NULL },
	{ "heir", POOL, "1Wsls 2Rn 3Rn 4R 2! 3!", "Rnnnx", NULL },
	{ "adopter", POOL, "1Wls 2Rn 3Rn 4R 2! 3!", "R[nnn]x", NULL },
	{ "finder", POOL, "1Wls 2Rn 3R", "R[tnnx", NULL },
	{ "grown", POOL, "1Wmmm 2Gx 1mmmm 3R", "R[nnnnnnx", NULL },
	{ "restart", POOL, "1Wsl 2Wsx 1! 3Ws 4R", "R[nnnn]x", NULL },
	{ "sleeper", POOL, "1W 2R", "R[N]x", "1s" },

	{ "creator", LOSSY, "", "Wslx", NULL },
	{ "publisher", LOSSY, "1Rd", "Wslmmmmmhhhx", NULL },
	{ "next-publisher", LOSSY, "1R 2Wlmm! 1n", "Wlmmmx", NULL },
	{ "growth", LOSSY, "1R 2Wmmmx", "G[mmmmx", NULL },
	{ "subscriber", LOSSY, "1W 2R", "Rd1slsl0nnknknrx", NULL },
	{ "overtaken", LOSSY, "1W", "R1mmmmmhhh0[nnnnx", NULL },
	{ "history", LOSSY, "1RB", "=<Wsbllmlx", NULL },
	{ "late-subscriber", LOSSY, "1<Wshls", "<Rnn]x", NULL },
	{ "late-and-lapped", LOSSY, "1Wsss 2<R 1mmmmmmmm", "<R1mmmmmm0[n]x",
	  NULL },
	{ "newest", LOSSY, "1W", ">R1slm0[n1sl0n]x", NULL },
	{ "feed-of-newest", LOSSY, "1>Rw", "W[slm]x", NULL },
	{ "fixed", LOSSY, "1#R", "#W[hO]x", NULL },
	{ "greedy", LOSSY, "1%W", "R1h0nk1h0[nk1h0n]x", NULL },
	{ "feed-of-greedy", LOSSY, "1R", "%Wh1nk0h1nk0[hlh]x", NULL },
	{ "feed-of-sets", LOSSY, "1R 2Ry 1y", "W1nn2nn0[s]x", NULL },
	{ "member-of-a-set", LOSSY, "1W 2R", "R[y1s0nn]x", NULL },
	{ "strict", LOSSY, "1R", "^Wslx", NULL },
	{ "unwoken-sleeper", LOSSY, "1^W", "R[N]x", "1s" },
	{ "sleeper-before-strict", LOSSY, "", "R[N]x", "1^Ws" },
	{ "acquirer", LOSSY, "1R", "W[qq]x", NULL },
	{ "stage", LOSSY, "1R", "&W[l]lllll[l1nk0lx", NULL },
	{ "sink", LOSSY, "1&W 2R", "R1ll0[nknr1llllllll0nx", NULL },
	{ "watched", LOSSY, "1?Ws", "R1s0x", NULL },
	{ "batch-subscriber", LOSSY, "1W", "RB1bb0[nn]x", NULL },
	{ "sleeper", LOSSY, "1W", "R[N]x", "1s" },

	{ "short-sends", LOSSY, "1R", "Wssss[ssss]x", NULL },
	{ "short-takes", LOSSY, "1W", "R1ssssssss0nnnn[nnnn]x", NULL },

	{ "publisher", LATEST, "1R", "Wsmshsmmmmmx", NULL },
	{ "next-publisher", LATEST, "1R 2Wshmmmmm!", "Wmmmmmx", NULL },
	{ "late-subscriber", LATEST, "1Wshm", "Rnnnnvx", NULL },
	{ "overtaken", LATEST, "1W", "R1shmmmmm0[nnn]nnnnnnvx", "1smsm" },

	{ "publisher", LOSSLESS, "1Rd 2R", "WslFx", NULL },
	{ "subscriber", LOSSLESS, "1W 2R", "Rd1slsl0nnknknrx", NULL },
	{ "growth", LOSSLESS, "1R 2Wmmmx", "G[Fx", NULL },
	{ "stage", LOSSLESS, "1R", "&W[l1n0lx", NULL },
	{ "finder", LOSSLESS, "1R 2R", "Whh2n!1nnn0[thx", NULL },
	{ "late-subscriber", LOSSLESS, "1Wss", "<R]nnnnnnnvx", "1sssss" },
	{ "blocked", LOSSLESS, "1R", "WF[S]x", "1nnnnnn" },

	{ "publisher", PUBLISHERS, "1Rd 2Wsl", "Wslmmmmx", NULL },
	{ "subscriber", PUBLISHERS, "1W 2W", "R1sl2ls0nnknnx", NULL },
	{ "poller", PUBLISHERS, "1W", "Rd[E]x", "2Ws" },
	{ "joiner", PUBLISHERS, "1W 2Wx", "R]3s0nnnx", "1ss 3Ws" },
	{ "parker", PUBLISHERS, "1Ws 2Ws 3Ws 4R", "R[p]4nv0x", "4p 1s" },
	{ "late-subscriber", LOSSLESS_PUBLISHERS, "1Wss", "<R]nnnnnnnvx",
	  "1sssss" },
	{ "publisher", LOSSLESS_PUBLISHERS, "1Rd 2Wsl", "WslFx", NULL },
	{ "subscriber", LOSSLESS_PUBLISHERS, "1W 2W", "R1sl2ls0nnknnx", NULL },

	{ "creator", SERVICE, "", "WsCx", NULL },
	{ "caller", SERVICE, "1Rd", "Wdslsez1nAnknan0nknnrx", NULL },
	{ "next-caller", SERVICE, "1R 2Wlsl 1nAnk 2!", "Wsl1rnana0nnx", NULL },
	{ "server", SERVICE, "1Wdslsls", "RdnanknknAnrux", NULL },
	{ "answerer", SERVICE, "1Wsl", "R[nAnan]x", NULL },
	{ "heir", SERVICE, "1Wsls 2RnAnknk!", "RnanAx", NULL },
	{ "sleeper", SERVICE, "1R", "Ws[N]x", "1na" },
	{ "poller", SERVICE, "1W", "Rd[E]x", "1s" },

	{ "caller", SERVERS, "1R 2R", "Wsls1nk2nA1r0nnx", NULL },
	{ "server", SERVERS, "1Wdslsls 2Rnk", "RnknAnkrrx", NULL },
	{ "heir", SERVERS, "1Wsls 2Rnknk 3R 2!", "RnanAx", NULL },
};

/* The events after a moment. */
enum sequel {
	DEATH,          /* the others must notice it by themselves */
	DEATH_AND_HEIR, /* a program with the same role opens the channel at once */
	PAUSE,          /* the others go on, and new programs join them */
	SHORT_PAUSE,  /* the others only take what they can get */
	LONELY_PAUSE, /* the others close the channel, and new ones open it */
	WAKING_PAUSE, /* the scene's waker runs */
	SEQUELS,
};

static const char *const sequel_names[SEQUELS] = {
	"death", "heir", "pause", "short-pause", "lonely-pause", "waking-pause",
};

/* The victim shares this with the judge. */
struct stage {
	uint64_t moments_left;
	bool counts_loads;
	bool is_counting;
	uintptr_t place;
	const char *
		request; /* calls of other parties, for which the victim has stopped */
};

static struct stage *stage;
static struct party *cast[10];
static uint8_t visits[PLACES];
static struct book_totals totals;
static uint64_t deaths, pauses;

/* ---- scripts ---- */

static void pass(uint64_t ns)
{
	struct timespec span = petal_clock_timespec(ns);

	nanosleep(&span, NULL);
}

static void wait_by_descriptor(struct party *party)
{
	if (party_next(party, 0))
		return;
	machine_hook(NULL, 0, false, 0);
	machine->long_sleeps += !party_is_woken(party, 0);
}

/* A reader parks its quiet writers after some thousand looks. */
static void poll_long(struct party *party)
{
	for (unsigned i = 0; i < 2000; i++)
		party_next(party, 0);
}

static void act_as_writer(struct party *party, char letter)
{
	static const struct {
		char letter;
		uint32_t length;
		enum party_way way;
		uint64_t timeout_ns;
	} sends[] = {
		{ 's', PARTY_SMALL, PARTY_COPY, 0 },
		{ 'm', PARTY_MEDIUM, PARTY_COPY, 0 },
		{ 'l', PARTY_LARGE, PARTY_COPY, 0 },
		{ 'h', PARTY_HUGE, PARTY_COPY, 0 },
		{ 'c', PARTY_MEDIUM, PARTY_CLAIM, 0 },
		{ 'o', PARTY_SMALL, PARTY_LOAN, 0 },
		{ 'O', PARTY_SMALL, PARTY_TAIL, 0 },
		{ 'q', PARTY_LARGE, PARTY_ACQUIRE, 0 },
		{ 'e', PARTY_SMALL, PARTY_HASTY, 0 },
		{ 'C', PARTY_LARGE, PARTY_CALL, WAIT_NS },
		{ 'S', PARTY_MEDIUM, PARTY_COPY, WAIT_NS },
	};

	for (unsigned i = 0; i < sizeof(sends) / sizeof(sends[0]); i++) {
		if (sends[i].letter != letter)
			continue;
		party_send(party, sends[i].length, sends[i].way,
			   sends[i].timeout_ns);
		return;
	}
	EXPECT(letter == 'F', "a script has the unknown letter '%c'", letter);
	while (party_send(party, PARTY_MEDIUM, PARTY_COPY, 0))
		;
}

static void act(struct party *party, char letter)
{
	memset(visits, 0, sizeof(visits));
	if (strchr(SIGNS, letter))
		party->options |= 1u << strcspn(SIGNS, (char[]){ letter, 0 });
	else if (strchr("WRG", letter))
		party_open(party, PARTY_RING_BYTES << (letter == 'G'));
	else if (!party->channel)
		return; /* Another program has opened or closed it during a pause. */
	else if (letter == 'x')
		party_close(party);
	else if (letter == 'b')
		party_send_batch(party, PARTY_SMALL, 0);
	else if (letter == 'B')
		party->takes_batches = true;
	else if (letter == 'w' || letter == 'y')
		party_use_set(party, letter == 'y');
	else if (letter == 'p')
		poll_long(party);
	else if (letter == 'v')
		party_check(party);
	else if (letter == 'd')
		party_watch(party);
	else if (letter == 'n' || letter == 'N')
		party_next(party, letter == 'N' ? WAIT_NS : 0);
	else if (letter == 'E')
		wait_by_descriptor(party);
	else if (letter == 'k')
		party_keep(party);
	else if (letter == 'a' || letter == 'A')
		party_answer(party, letter == 'A' ? PARTY_LARGE : PARTY_SMALL);
	else if (letter == 'r' || letter == 'u')
		party_release(party, letter == 'r' ? PARTY_LARGE : 0);
	else if (letter == 'H')
		party_hold(party);
	else if (letter == 'f' || letter == 'g')
		party_unhold(party, letter == 'f');
	else if (letter == 'z')
		party_cancel(party);
	else if (letter == 't' || letter == 'T')
		pass(PETAL_S(letter == 'T' ? 12 : 2));
	else
		act_as_writer(party, letter);
}

static struct party *party_of(const char *script)
{
	return party_new(script[strspn(script, SIGNS)] != 'R');
}

/* Runs a script of the other parties, until its end or until the victim's turn. */
static void play(const char *script)
{
	unsigned who = 0;

	for (; *script && *script != '0'; script++) {
		if (isdigit(*script)) {
			who = (unsigned)(*script - '0');
		} else if (*script == '!' && cast[who]->channel) {
			party_doom(cast[who]);
			petal_channel_holds_free(cast[who]->holds);
			petal_channel_abort(cast[who]->channel);
			party_close_source(cast[who]);
			cast[who]->channel = NULL;
		} else if (*script != ' ') {
			if (!cast[who]) {
				cast[who] = party_of(script);
				company_add(cast[who]);
			}
			act(cast[who], *script);
		}
	}
}

/* ---- the victim ---- */

static void on_access(const volatile void *word, unsigned bytes, bool is_store,
		      uintptr_t place)
{
	uint8_t *count = &visits[place % PLACES];

	(void)bytes;
	if (!stage->is_counting || !stage->moments_left ||
	    !(is_store || stage->counts_loads) || (word && *count == REPEATS))
		return;
	*count += word != NULL;
	stage->place = place;
	if (--stage->moments_left == 0)
		raise(SIGSTOP);
}

static _Noreturn void victim_run(const char *script, bool is_traced)
{
	alarm(PATIENCE_S);
	if (is_traced) {
		EXPECT(ptrace(PTRACE_TRACEME, 0, NULL, NULL) == 0, "ptrace: %s",
		       petal_strerror(errno));
		raise(SIGSTOP);
	} else {
		machine_hook = on_access;
	}
	stage->is_counting = !strchr(script, '[');
	for (; *script; script++) {
		bool was_counting = stage->is_counting;

		if (*script == '[' || *script == ']') {
			stage->is_counting = *script == '[';
		} else if (isdigit(*script)) {
			stage->is_counting = false;
			stage->request = script;
			raise(SIGSTOP);
			stage->is_counting = was_counting;
			script = strchr(script, '0');
		} else {
			act(cast[0], *script);
			if (!is_traced)
				on_access(NULL, 0, true, 0);
		}
	}
	stage->is_counting = false;
	_exit(0);
}

/* Lets the victim run. Return: true if it has stopped at its moment; false if it has ended. */
static bool victim_await(pid_t victim, bool is_traced)
{
	for (;;) {
		int status;

		EXPECT(waitpid(victim, &status, WUNTRACED) == victim,
		       "waitpid: %s", petal_strerror(errno));
		if (!WIFSTOPPED(status)) {
			EXPECT(status == 0, "the victim ends with status %#x",
			       status);
			return false;
		}
		EXPECT(WSTOPSIG(status) == SIGSTOP ||
			       WSTOPSIG(status) == SIGTRAP,
		       "the victim gets signal %d", WSTOPSIG(status));
		if (stage->request) {
			play(stage->request);
			stage->request = NULL;
		} else if (!is_traced ||
			   (stage->is_counting && stage->moments_left &&
			    --stage->moments_left == 0)) {
			return true;
		}
		if (is_traced)
			ptrace(stage->moments_left ? PTRACE_SYSCALL
						   : PTRACE_CONT,
			       victim, NULL, NULL);
		else
			kill(victim, SIGCONT);
	}
}

static void victim_continue(pid_t victim, bool is_traced)
{
	if (is_traced)
		ptrace(PTRACE_CONT, victim, NULL, NULL);
	else
		kill(victim, SIGCONT);
	EXPECT(!victim_await(victim, is_traced), "the victim stops twice");
}

/* ---- sequels ---- */

static void death(pid_t victim, bool has_heir)
{
	party_doom(cast[0]);
	kill(victim, SIGKILL);
	EXPECT(waitpid(victim, NULL, 0) == victim, "waitpid: %s",
	       petal_strerror(errno));
	if (has_heir)
		EXPECT(company_join(cast[0]->is_writer) == 0,
		       "the dead program's place is not free");
	if (!has_heir && company_has(true) && company_has(false))
		company_flow(true);
	deaths++;
}

/* Only the single reader of a channel, and a lossless subscriber, may hold up the writers. */
static void others_go_on(const struct pattern *pattern)
{
	bool may_hold_up = !cast[0]->is_writer &&
			   (party_is_alone(false) ||
			    ((pattern->writer_flags | pattern->reader_flags) &
			     PETAL_CHANNEL_LOSSLESS));

	company_join(false);
	company_join(true);
	company_flow(company_has(false) && !may_hold_up);
}

static void pause_for(const struct scene *scene, enum sequel sequel,
		      pid_t victim, bool is_traced)
{
	const struct pattern *pattern = &patterns[scene->pattern];
	uint64_t long_sleeps;

	if (sequel == WAKING_PAUSE)
		play(scene->waker);
	else if (sequel == SHORT_PAUSE)
		company_drain(false);
	if (sequel == LONELY_PAUSE)
		company_leave();
	if (sequel == LONELY_PAUSE || sequel == PAUSE)
		others_go_on(pattern);
	long_sleeps = machine->long_sleeps;
	victim_continue(victim, is_traced);
	EXPECT(sequel != WAKING_PAUSE || machine->long_sleeps == long_sleeps,
	       "the victim sleeps, although its wait is over");
	company_drain(sequel == SHORT_PAUSE &&
		      !(pattern->reader_flags & PETAL_CHANNEL_SHARED));
	pauses++;
}

/* Return: false if the scene has fewer moments. */
static bool try_moment(const char *name, const struct scene *scene,
		       enum sequel sequel, bool is_traced, uint64_t moment)
{
	int length = snprintf(machine->where, sizeof(machine->where),
			      "crash: %s: %s at %s %" PRIu64, name,
			      sequel_names[sequel],
			      is_traced ? "system call" : "access", moment);
	bool has_stopped;
	pid_t victim;

	alarm(PATIENCE_S);
	book_begin(&patterns[scene->pattern]);
	memset(cast, 0, sizeof(cast));
	*stage = (struct stage){ .moments_left = moment,
				 .counts_loads = sequel >= PAUSE };
	play(scene->before);
	cast[0] = party_of(scene->victim);
	victim = machine_fork();
	if (victim == 0)
		victim_run(scene->victim, is_traced);
	has_stopped = victim_await(victim, is_traced);
	if (has_stopped && !is_traced)
		snprintf(machine->where + length,
			 sizeof(machine->where) - (size_t)length,
			 ", place 0x%" PRIxPTR, stage->place);
	if (has_stopped && sequel < PAUSE)
		death(victim, sequel == DEATH_AND_HEIR);
	else if (has_stopped)
		pause_for(scene, sequel, victim, is_traced);
	company_judge(&totals);
	return has_stopped;
}

static void try_scene(const char *name, const struct scene *scene,
		      bool may_trace)
{
	uint64_t stride = machine_options.amount ? machine_options.amount : 1;

	for (unsigned sequel = 0; sequel < SEQUELS; sequel++) {
		bool is_waking = sequel == WAKING_PAUSE;
		/* A wait has few moments, and a wake-up is lost at only one of them. */
		uint64_t step = is_waking ? 1 : stride;

		if (is_waking != (scene->waker != NULL) ||
		    (machine_options.sequel &&
		     strcmp(machine_options.sequel, sequel_names[sequel]) != 0))
			continue;
		for (unsigned traced = 0; traced <= (may_trace && !is_waking);
		     traced++)
			for (uint64_t moment =
				     1 + machine_random(&machine_options.seed,
							step);
			     try_moment(name, scene, sequel, traced, moment);)
				moment += step;
	}
}

static bool may_trace_here(void)
{
	pid_t child = machine_fork();
	int status = 1;

	if (child == 0)
		_exit(ptrace(PTRACE_TRACEME, 0, NULL, NULL) != 0);
	waitpid(child, &status, 0);
	if (status != 0)
		fputs("crash: the kernel refuses ptrace, so no system call is a moment\n",
		      stderr);
	return status == 0;
}

static void on_alarm(int number)
{
	(void)number;
	/* NOLINTNEXTLINE(bugprone-signal-handler): the process ends here. */
	machine_fail("a call does not end");
}

int main(int argc, char **argv)
{
	bool may_trace;

	machine_start(argc, argv, true);
	stage = machine_share(sizeof(*stage));
	signal(SIGALRM, on_alarm);
	may_trace = may_trace_here();
	for (unsigned i = 0; i < sizeof(scenes) / sizeof(scenes[0]); i++) {
		char name[64];

		snprintf(name, sizeof(name), "%s.%s",
			 patterns[scenes[i].pattern].name, scenes[i].name);
		if (machine_wants(name))
			try_scene(name, &scenes[i], may_trace);
	}
	if (!machine_options.is_list)
		printf("{\"tried\": %" PRIu64 ", \"failed\": 0, "
		       "\"channel_deaths\": %" PRIu64
		       ", \"channel_pauses\": %" PRIu64 "}\n",
		       deaths + pauses, deaths, pauses);
	return 0;
}
