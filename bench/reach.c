/* SPDX-License-Identifier: Apache-2.0 */
/*
 * reach - what a message to an actor of another process costs
 *
 * The question: two processes of this host, an actor in each. How long does one wait for the
 * other's answer (ask), and how many messages can it send, one after the other (send)? Ours
 * beside Erlang, whose two machines talk over the loopback, as they do between hosts.
 *
 * A sample is a leg: in ask the median of its answers, for on a busy machine a few of them
 * take longer than all others together; in send its time divided by its messages. That ends
 * with an answer, which comes after all of them.
 *
 * What can go wrong: a process does not start, which is a row without samples; a message
 * gets lost, and the program fails.
 */
#include <errno.h>
#include <inttypes.h>
#include <netinet/in.h>
#include <semaphore.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "actors/sched.h"
#include "bench/method/homes.h"
#include "bench/method/options.h"
#include "bench/method/row.h"
#include "bench/peers/erl.h"
#include "shm/clock.h"

#define EPMD_PATH "/usr/bin/epmd"
#define BYTES 64u
#define PATIENCE_NS PETAL_S(10)

enum question { ASK, SEND, QUESTIONS };

static const struct {
	const char *name;
	uint64_t messages; /* in a leg */
} questions[QUESTIONS] = {
	[ASK] = { "ask", 20000 },
	[SEND] = { "send", 200000 },
};

/* ---- ours ---- */

enum { BEGIN = 1, MESSAGE, COUNT };

static struct petal_sched *sched;
static char home[64]; /* a directory */

static int later(int err)
{
	return err == -EAGAIN ? PETAL_ACTOR_LATER : err;
}

/* How many have come; the answer to whoever asks. */
static int count(struct petal_actor *actor, void *state,
		 const struct petal_mail *mail)
{
	uint64_t *messages = state;
	int err = 0;

	(void)actor;
	if (mail->request != 0)
		err = petal_sched_answer(sched, mail->from, mail->request,
					 COUNT, messages, sizeof(*messages));
	*messages += err == 0 && mail->type == MESSAGE;
	return later(err);
}

static _Noreturn void serve(pid_t parent)
{
	const struct petal_sched_spec spec = {
		.behave = count,
		.state_bytes = sizeof(uint64_t),
	};
	struct petal_address counter;

	prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (getppid() != parent ||
	    petal_homes_settle(home, "server", &spec, &sched, &counter) < 0)
		_exit(1);
	for (;;)
		pause();
}

/* The one who asks, and what it does in this leg. */
struct caller {
	struct petal_address server;
	enum question question;
	uint64_t messages, done, before; /* counted there, before this leg */
	uint64_t begin_ns, asked_ns, ns;
	struct petal_histogram answers;
	int err;
	sem_t over;
};

static struct caller caller;

/* The next question, or all messages that are left and then one. */
static int go_on(void)
{
	static const uint8_t bytes[BYTES];
	uint32_t request;
	int err = 0;

	while (err == 0 && caller.question == SEND &&
	       caller.done < caller.messages) {
		err = petal_sched_send(sched, caller.server, MESSAGE, bytes,
				       BYTES);
		caller.done += err == 0;
	}
	caller.asked_ns = petal_clock_now_ns();
	if (err == 0)
		err = petal_sched_ask(sched, caller.server,
				      caller.question == ASK ? MESSAGE : COUNT,
				      bytes, BYTES, PATIENCE_NS, &request);
	return later(err);
}

static int end_leg(int err)
{
	caller.ns = caller.question == ASK
			    ? petal_histogram_quantile(&caller.answers,
						       PETAL_HISTOGRAM_P50)
			    : (petal_clock_now_ns() - caller.begin_ns) /
				      caller.messages;
	caller.err = err;
	sem_post(&caller.over);
	return 0;
}

static int play(struct petal_actor *actor, void *state,
		const struct petal_mail *mail)
{
	uint64_t counted;

	(void)actor;
	(void)state;
	if (!mail->is_answer)
		return go_on();
	if (mail->type == PETAL_SCHED_TIMEOUT)
		return end_leg(-ETIMEDOUT);
	petal_histogram_record(&caller.answers,
			       petal_clock_now_ns() - caller.asked_ns);
	if (caller.question == ASK && ++caller.done < caller.messages)
		return go_on();
	memcpy(&counted, mail->bytes, sizeof(counted));
	/* A question is counted after its answer was written. */
	counted += caller.question == ASK;
	return end_leg(counted == caller.before + caller.messages ? 0
								  : -EBADMSG);
}

static struct petal_address player;

static int open_petal(void)
{
	const struct petal_sched_spec spec = { .behave = play };
	pid_t parent = getpid(), child = fork();
	int err = child < 0 ? -errno : 0;

	if (child == 0)
		serve(parent);
	sem_init(&caller.over, 0, 0);
	if (err == 0)
		err = petal_homes_settle(home, "caller", &spec, &sched,
					 &player);
	return err < 0 ? err : petal_homes_find(sched, &caller.server);
}

static int run_petal(enum question question, uint64_t *ret_ns)
{
	int err;

	caller.question = question;
	caller.before += caller.messages;
	caller.messages = questions[question].messages;
	caller.done = 0;
	petal_histogram_init(&caller.answers);
	caller.begin_ns = petal_clock_now_ns();
	err = petal_sched_send(sched, player, BEGIN, NULL, 0);
	if (err < 0)
		return err;
	while (sem_wait(&caller.over) < 0)
		;
	*ret_ns = caller.ns;
	return caller.err;
}

/* ---- Erlang ---- */

/* Both machines run it; the second one also calls. */
static const char module[] =
	"-module(reach).\n"
	"-export([main/0]).\n"
	"main() -> register(counter, spawn(fun() -> count(0) end)),\n"
	"  io:put_chars([erlang:system_info(otp_release), $\\n]), wait().\n"
	"count(N) -> receive\n"
	"  {ask, P, R, _} -> P ! {R, N + 1}, count(N + 1);\n"
	"  {count, P, R} -> P ! {R, N}, count(N);\n"
	"  _ -> count(N + 1) end.\n"
	"wait() -> case io:get_line('') of\n"
	"  eof -> halt();\n"
	"  L -> [Q, N] = [list_to_integer(T) || T <- string:lexemes(L, \" \\n\")],\n"
	"    C = {counter, 'petal_server@localhost'}, S = self(),\n"
	"    spawn(fun() -> S ! leg(C, Q, N) end),\n"
	"    receive {M, T} -> io:format(\"~w ~w~n\", [M, T]) end, wait() end.\n"
	"leg(C, Q, N) -> B = total(C), T = now_ns(),\n"
	"  A = run(C, Q, N, <<0:512>>, []), M = total(C) - B,\n"
	"  {M, case Q of 0 -> lists:nth(N div 2, lists:sort(A));\n"
	"    1 -> (now_ns() - T) div N end}.\n"
	"now_ns() -> erlang:monotonic_time(nanosecond).\n"
	"total(C) -> R = make_ref(), C ! {count, self(), R},\n"
	"  receive {R, N} -> N end.\n"
	"run(_, _, 0, _, A) -> A;\n"
	"run(C, 0, N, B, A) -> R = make_ref(), T = now_ns(),\n"
	"  C ! {ask, self(), R, B},\n"
	"  receive {R, _} -> run(C, 0, N - 1, B, [now_ns() - T | A]) end;\n"
	"run(C, 1, N, B, A) -> C ! B, run(C, 1, N - 1, B, A).\n";

static struct petal_erl servers[2]; /* and who calls */

/* A port that nobody has just now. */
static int free_port(void)
{
	struct sockaddr_in address = {
		.sin_family = AF_INET,
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK),
	};
	socklen_t size = sizeof(address);
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), err = 0;

	if (fd < 0)
		return -errno;
	if (bind(fd, (struct sockaddr *)&address, size) < 0 ||
	    getsockname(fd, (struct sockaddr *)&address, &size) < 0)
		err = -errno;
	close(fd);
	return err < 0 ? err : ntohs(address.sin_port);
}

/* By which Erlang's machines find each other; it ends with us. */
static int open_epmd(void)
{
	pid_t parent = getpid(), child;
	int number = free_port();
	char port[16];

	if (number < 0)
		return number;
	snprintf(port, sizeof(port), "%d", number);
	setenv("ERL_EPMD_PORT", port, 1);
	child = fork();
	if (child != 0)
		return child < 0 ? -errno : 0;
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (getppid() == parent)
		execl(EPMD_PATH, EPMD_PATH, "-address", "127.0.0.1", "-port",
		      port, (char *)NULL);
	_exit(127);
}

static int open_erlang(void)
{
	static const char *const names[2] = { "petal_server", "petal_caller" };
	char flags[128];
	int err = open_epmd();

	for (unsigned i = 0; err == 0 && i < 2; i++) {
		snprintf(
			flags, sizeof(flags),
			"-sname %s@localhost -setcookie petal -start_epmd false",
			names[i]);
		setenv("ERL_FLAGS", flags, 1);
		err = petal_erl_open(&servers[i], module);
	}
	return err;
}

static int run_erlang(enum question question, uint64_t *ret_ns)
{
	uint64_t messages;
	char line[64];
	int err;

	fprintf(servers[1].to, "%d %" PRIu64 "\n", (int)question,
		questions[question].messages);
	err = petal_erl_hear(&servers[1], line, sizeof(line));
	if (err < 0)
		return err;
	return sscanf(line, "%" SCNu64 " %" SCNu64, &messages, ret_ns) == 2 &&
			       messages == questions[question].messages
		       ? 0
		       : -EBADMSG;
}

/* ---- the rows ---- */

struct contender {
	const char *impl;
	const char *version;
	int (*run)(enum question question, uint64_t *ret_ns);
	const char *refusal; /* NULL: it runs */
	struct petal_histogram samples[QUESTIONS];
};

static struct contender contenders[] = {
	{ "petalith", "", run_petal, NULL, { { 0 } } },
	{ "erlang", servers[1].version, run_erlang, NULL, { { 0 } } },
};

#define CONTENDERS (sizeof(contenders) / sizeof(*contenders))

static int run_round(const char *only)
{
	int err = 0;

	for (unsigned i = 0; i < CONTENDERS * QUESTIONS && err == 0; i++) {
		struct contender *c = &contenders[i % CONTENDERS];
		enum question question = (enum question)(i / CONTENDERS);
		uint64_t ns;

		if (c->refusal != NULL ||
		    !petal_options_want(only, questions[question].name))
			continue;
		err = c->run(question, &ns);
		if (err == 0)
			petal_histogram_record(&c->samples[question], ns);
	}
	return err;
}

static uint64_t median_of(const struct contender *c, enum question question)
{
	return c->refusal != NULL
		       ? 0
		       : petal_histogram_quantile(&c->samples[question],
						  PETAL_HISTOGRAM_P50);
}

static int print(struct petal_row_sink *sink, const struct contender *c,
		 enum question question, unsigned rounds)
{
	uint64_t ns = median_of(c, question);
	uint64_t peer_ns = median_of(&contenders[1], question);
	struct petal_row row;
	char note[96] = "";

	petal_row_init(&row, "reach");
	row.question = questions[question].name;
	row.impl = c->impl;
	row.version = c->version;
	row.peer = c != contenders;
	row.bytes = BYTES;
	row.rounds = rounds;
	row.note = c->refusal != NULL ? c->refusal : note;
	if (c == contenders && ns != 0 && peer_ns != 0)
		snprintf(note, sizeof(note), "Erlang takes %.1f x as long",
			 (double)peer_ns / (double)ns);
	if (ns != 0) {
		petal_row_take(&row, &c->samples[question]);
		row.msgs_per_s = 1e9 / (double)ns;
	}
	return petal_row_print(sink, &row);
}

static int run(struct petal_row_sink *sink, const struct petal_options *options)
{
	int err = 0;

	for (unsigned i = 0; i < CONTENDERS * QUESTIONS; i++)
		petal_histogram_init(
			&contenders[i % CONTENDERS].samples[i / CONTENDERS]);
	for (unsigned n = 0; err == 0 && n < options->rounds; n++)
		err = run_round(options->only);
	for (unsigned i = 0; err == 0 && i < CONTENDERS * QUESTIONS; i++) {
		enum question question = (enum question)(i / CONTENDERS);

		if (petal_options_want(options->only, questions[question].name))
			err = print(sink, &contenders[i % CONTENDERS], question,
				    options->rounds);
	}
	return err;
}

/* Who have found each other need it no more, and nothing is left if we are killed. */
static void remove_home(void)
{
	static const char *const names[] = { "server", "caller" };
	char path[96];

	for (unsigned i = 0; i < 2; i++) {
		snprintf(path, sizeof(path), "%s/%s", home, names[i]);
		unlink(path);
	}
	rmdir(home);
}

/* Erlang first: a fork has no threads of ours. */
static int open_all(void)
{
	if (access(PETAL_ERL_PATH, X_OK) != 0 || access(EPMD_PATH, X_OK) != 0)
		contenders[1].refusal = "erlang-base is not installed";
	else if (open_erlang() < 0)
		contenders[1].refusal = "its virtual machines do not start";
	return open_petal();
}

static int run_all(struct petal_row_sink *sink,
		   const struct petal_options *options)
{
	int err;

	strcpy(home, "/tmp/petal-reach-XXXXXX");
	err = mkdtemp(home) == NULL ? -errno : open_all();
	remove_home();
	if (err == 0)
		err = run(sink, options);
	if (sched != NULL)
		petal_sched_close(sched);
	return err;
}

int main(int argc, char **argv)
{
	static const struct petal_options_form form = {
		.rounds = 20,
		.quick_rounds = 5,
		.rounds_help = "runs of each row",
	};

	return petal_options_main("reach", &form, argc, argv, run_all);
}
