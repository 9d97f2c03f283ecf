/* SPDX-License-Identifier: Apache-2.0 */
/*
 * hosts - whether the router meets its targets
 *
 * The question: how do channels across hosts compare with bare TCP and TLS, gRPC, distributed
 * Erlang, ZeroMQ and NATS? The two hosts are private network namespaces with a veth pair between
 * them. The case "20ms" needs a delay, so its packets pass a TUN device (bench/method/delay.h).
 * The legs are those of `petal bench rpc --to`. The rows are followed by a line for each target.
 */
#include <sched.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "bench/method/delay.h"
#include "bench/method/note.h"
#include "bench/method/pair.h"
#include "bench/remote/caller.h"
#include "bench/remote/line.h"
#include "bench/remote/listener.h"
#include "fabric/program/signals.h"
#include "fabric/cli/report/table.h"
#include "shm/error.h"

#define WAYS_MAX 11u
#define LARGE (UINT32_C(8) << 20)
/* The namespaces have no other interfaces, so these addresses reach nobody else. */
#define NEAR "10.77.0.1"
#define FAR "10.77.0.2"

enum question {
	TRIP,
	PAUSE,
	SPIN,
	STREAM,
	BATCH,
	DELAYED,
	BESIDE,
	IDLE,
	QUESTIONS
};

static const struct {
	const char *name;
	struct rpc_leg leg;
	unsigned rounds_max;
	const struct rpc_way *ways[WAYS_MAX + 1];
} questions[QUESTIONS] = {
	[TRIP] = { "trip",
		   { .bytes = 64,
		     .answer_bytes = 64,
		     .pairs = 1,
		     .for_ns = PETAL_MS(200) },
		   PETAL_OPTIONS_ROUNDS_MAX,
		   { &rpc_tcp, &rpc_embedded, &rpc_router, &rpc_tls,
		     &rpc_embedded_tls, &rpc_router_tls, &rpc_grpc,
		     &rpc_grpc_stream, &rpc_erlang, &rpc_zmq, &rpc_nats } },
	[PAUSE] = { PETAL_ROW_PAUSE,
		    { .bytes = 64,
		      .answer_bytes = 64,
		      .pairs = 1,
		      .pause_ns = PETAL_US(PETAL_ROW_PAUSE_US),
		      .for_ns = PETAL_MS(100) },
		    PETAL_OPTIONS_ROUNDS_MAX,
		    { &rpc_tcp, &rpc_embedded, &rpc_router, &rpc_tls,
		      &rpc_embedded_tls, &rpc_router_tls, &rpc_grpc,
		      &rpc_grpc_stream, &rpc_zmq, &rpc_nats } },
	[STREAM] = { "stream",
		     { .bytes = 64, .pairs = 1, .for_ns = PETAL_MS(300) },
		     5,
		     { &rpc_tcp, &rpc_router, &rpc_tls, &rpc_router_tls,
		       &rpc_erlang } },
	[SPIN] = { "spin",
		   { .bytes = 64,
		     .answer_bytes = 64,
		     .pairs = 1,
		     .spin = true,
		     .for_ns = PETAL_MS(200) },
		   5,
		   { &rpc_tcp, &rpc_embedded, &rpc_embedded_crowd } },
	[BATCH] = { "batch",
		    { .bytes = 64,
		      .pairs = 1,
		      .spin = true,
		      .for_ns = PETAL_MS(200) },
		    5,
		    { &rpc_tcp, &rpc_tcp_each, &rpc_tcp_cork, &rpc_embedded,
		      &rpc_embedded_batch } },
	[DELAYED] = { "20ms",
		      { .bytes = LARGE,
			.answer_bytes = 8,
			.pairs = 16,
			.for_ns = PETAL_MS(1500) },
		      3,
		      { &rpc_tcp, &rpc_router, &rpc_erlang } },
	[BESIDE] = { "beside",
		     { .bytes = 64,
		       .answer_bytes = 64,
		       .bulk_bytes = LARGE,
		       .pairs = 1,
		       .for_ns = PETAL_S(1) },
		     3,
		     { &rpc_tcp, &rpc_router, &rpc_erlang } },
	[IDLE] = { "idle",
		   { .bytes = 64,
		     .answer_bytes = 64,
		     .pairs = 1,
		     .for_ns = PETAL_S(10) },
		   1,
		   { &rpc_idle } },
};

static const struct rpc_way *const all_ways[] = {
	&rpc_tcp,
	&rpc_tls,
	&rpc_embedded,
	&rpc_embedded_tls,
	&rpc_router,
	&rpc_router_tls,
	&rpc_idle,
	&rpc_grpc,
	&rpc_grpc_stream,
	&rpc_erlang,
	&rpc_zmq,
	&rpc_nats,
	&rpc_embedded_batch,
	&rpc_embedded_crowd,
	&rpc_tcp_each,
	&rpc_tcp_cork,
	NULL,
};

/* With TIME, ours may take at most so many times as long. With SPEED, it must be so much faster. */
static const struct target {
	enum question question;
	enum { TIME, SPEED, CPU } kind;
	const struct rpc_way *ours, *other;
	double bound;
} targets[] = {
	{ TRIP, TIME, &rpc_embedded, &rpc_tcp, 1.3 },
	{ TRIP, TIME, &rpc_embedded_tls, &rpc_tls, 1.3 },
	{ TRIP, SPEED, &rpc_embedded, &rpc_grpc, 3 },
	{ TRIP, SPEED, &rpc_embedded_tls, &rpc_grpc, 3 },
	{ TRIP, SPEED, &rpc_embedded, &rpc_grpc_stream, 1 },
	{ TRIP, SPEED, &rpc_router, &rpc_grpc_stream, 1 },
	{ TRIP, SPEED, &rpc_embedded, &rpc_erlang, 1.3 },
	{ TRIP, TIME, &rpc_router, &rpc_tcp, 2.5 },
	{ TRIP, TIME, &rpc_router_tls, &rpc_tls, 2.5 },
	{ TRIP, SPEED, &rpc_router, &rpc_zmq, 1 },
	{ TRIP, SPEED, &rpc_router, &rpc_nats, 1 },
	{ SPIN, TIME, &rpc_embedded, &rpc_tcp, 1.15 },
	{ SPIN, TIME, &rpc_embedded_crowd, &rpc_embedded, 1.1 },
	{ STREAM, SPEED, &rpc_router_tls, &rpc_erlang, 15 },
	{ DELAYED, SPEED, &rpc_router, &rpc_tcp, 0.7 },
	{ DELAYED, SPEED, &rpc_router, &rpc_erlang, 5 },
	{ BESIDE, TIME, &rpc_router, &rpc_tcp, 1.5 },
	{ BESIDE, SPEED, &rpc_router, &rpc_erlang, 20 },
	{ IDLE, CPU, &rpc_idle, &rpc_idle, 0.5 },
};

static struct rpc_entry entries[QUESTIONS][WAYS_MAX];

/* In the child: make the far host, and send its port. Each byte on @fd ends a step of one side. */
static _Noreturn void listen_far(int fd, bool is_delayed, int cpu)
{
	struct rpc_listener listener = { .ways = all_ways,
					 .cpu = cpu,
					 .is_private = true };
	struct rpc_address address;
	const char *why;
	char step;

	prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (!is_delayed &&
	    (unshare(CLONE_NEWNET) < 0 || write(fd, "", 1) < 0 ||
	     read(fd, &step, 1) != 1 ||
	     petal_delay_configure("ip", "link set lo up\n"
					 "address add " FAR "/24 dev far\n"
					 "link set far up\n") < 0))
		_exit(1);
	if (rpc_address_parse(is_delayed ? "127.0.0.1:0" : FAR ":0", &address,
			      &why) < 0)
		_exit(1);
	listener.fd = rpc_listen(&address);
	if (listener.fd < 0 ||
	    rpc_address_of(listener.fd, false, &address) < 0 ||
	    write(fd, &address, sizeof(address)) < 0)
		_exit(1);
	rpc_listener_run(&listener);
	_exit(1);
}

static int join_hosts(int fd, pid_t far, bool is_limited)
{
	char commands[256], step;
	int err;

	snprintf(commands, sizeof(commands),
		 "link set lo up\n"
		 "link add near type veth peer name far netns %d\n"
		 "address add " NEAR "/24 dev near\n"
		 "link set near up\n",
		 (int)far);
	err = read(fd, &step, 1) == 1 ? petal_delay_configure("ip", commands)
				      : -ECHILD;
	if (err == 0 && is_limited)
		err = petal_delay_configure(
			"tc",
			"qdisc add dev near root tbf rate 1gbit burst 128k limit 8m\n");
	return err == 0 && write(fd, "", 1) < 0 ? -errno : err;
}

/* Each case gets a new network. Returns the listener's process id, or -errno. */
static pid_t open_network(enum question question, int cpu,
			  struct rpc_address *ret_address)
{
	int ends[2], err = question == DELAYED
				   ? petal_delay_enter("hosts", PETAL_MS(10))
				   : petal_delay_unshare();
	pid_t pid;

	if (err < 0)
		return err;
	if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) < 0)
		return -errno;
	pid = fork();
	if (pid == 0) {
		close(ends[0]);
		listen_far(ends[1], question == DELAYED, cpu);
	}
	err = pid < 0 ? -errno : 0;
	close(ends[1]);
	if (err == 0 && question != DELAYED)
		err = join_hosts(ends[0], pid, question == BESIDE);
	if (err == 0 && read(ends[0], ret_address, sizeof(*ret_address)) !=
				sizeof(*ret_address))
		err = -ECHILD;
	close(ends[0]);
	return err < 0 ? err : pid;
}

static int ask(struct rpc_caller *caller, enum question question)
{
	const struct petal_options *options = caller->options;
	unsigned count = 0, most = questions[question].rounds_max;
	/* A move of a virtual CPU costs a call more than a router does. Short legs meet fewer. */
	bool is_split = question == SPIN && options->only;
	unsigned rounds = is_split || options->rounds < most ? options->rounds
							     : most;
	struct rpc_address address;
	pid_t far = open_network(question, options->cpus[1], &address);
	int err;

	if (far < 0) {
		fprintf(stderr,
			"hosts: the case %s needs network namespaces, veth, tbf and iproute2: %s\n",
			questions[question].name, petal_strerror(far));
		return far;
	}
	for (const struct rpc_way *const *way = questions[question].ways; *way;
	     way++) {
		struct rpc_entry *entry = &entries[question][count];

		if (count > 0 &&
		    !petal_options_want(options->only, (*way)->name))
			continue;
		entry->question = questions[question].name;
		entry->leg = questions[question].leg;
		entry->leg.way = *way;
		entry->leg.window = 1;
		entry->leg.for_ns /= options->quick ? 2 : 1;
		if (rounds > most)
			entry->leg.for_ns = entry->leg.for_ns * most / rounds;
		entry->leg.warm_ns = entry->leg.for_ns / 4;
		strcpy(entry->leg.provider, "tcp");
		count++;
	}
	err = rpc_caller_open(caller, &address);
	if (err == 0)
		err = rpc_caller_compare(caller, entries[question], count,
					 rounds);
	close(caller->fd);
	kill(far, SIGKILL);
	waitpid(far, NULL, 0);
	return err;
}

static const struct rpc_entry *entry_of(enum question question,
					const struct rpc_way *way)
{
	for (unsigned i = 0; i < WAYS_MAX; i++)
		if (entries[question][i].leg.way == way &&
		    entries[question][i].rounds > 0)
			return &entries[question][i];
	return NULL;
}

/* The figure of a target, with @way in the place of ours. */
static struct rpc_ratio figure_of(const struct target *target,
				  const struct rpc_way *way)
{
	const struct rpc_entry *ours = entry_of(target->question, way);
	const struct rpc_entry *other =
		entry_of(target->question, target->other);
	double percent;

	if (!ours || !other)
		return (struct rpc_ratio){ 0 };
	if (target->kind != CPU)
		return target->kind == TIME ? rpc_entry_ratio(ours, other)
					    : rpc_entry_ratio(other, ours);
	percent = 100.0 * (double)ours->cpu_ns[1] / (double)ours->wall_ns;
	return (struct rpc_ratio){ percent, percent, percent, 1 };
}

/* A bare socket shows how much faster than a peer any system can be. NULL: there is no peer. */
static const struct rpc_way *floor_of(const struct target *target)
{
	if (!target->other->peer)
		return NULL;
	return target->ours == &rpc_embedded_tls ||
			       target->ours == &rpc_router_tls
		       ? &rpc_tls
		       : &rpc_tcp;
}

static void figure_add(char *text, size_t size, const char *before,
		       double figure, const char *after)
{
	petal_note_add(text, size, "%s%s%s", before,
		       petal_figure(PETAL_UNIT_COUNT, figure, "").text, after);
}

static void print_ratio(const char *prefix, struct rpc_ratio ratio)
{
	printf("\"%sfigure\":%.3f,\"%slow\":%.3f,\"%shigh\":%.3f,", prefix,
	       ratio.median, prefix, ratio.low, prefix, ratio.high);
}

static void print_target(const struct target *target, bool json)
{
	static const char *const units[] = {
		[TIME] = "x the time of",
		[SPEED] = "x as fast as",
		[CPU] = "% of a CPU",
	};
	const char *other = target->kind == CPU ? "" : target->other->name;
	const struct rpc_way *floor = floor_of(target);
	struct rpc_ratio ours = figure_of(target, target->ours),
			 bare = figure_of(target, floor);
	bool holds = target->kind == SPEED ? ours.median >= target->bound
					   : ours.median <= target->bound;
	const char *verdict = ours.rounds == 0 ? "not measured"
			      : holds          ? "holds"
					       : "missed";
	const char *side = target->kind == SPEED ? "at least" : "at most";
	char text[PETAL_TABLE_COLUMNS + 1] = "", figure[32] = "";

	figure_add(figure, sizeof(figure), "", ours.median, "");
	if (ours.rounds > 1) {
		figure_add(figure, sizeof(figure), " (", ours.low, " to ");
		figure_add(figure, sizeof(figure), "", ours.high, ")");
	}
	petal_note_add(text, sizeof(text), " %-6s %-18s %-20s %-13s %s",
		       questions[target->question].name, target->ours->name,
		       ours.rounds > 0 ? figure : "not measured",
		       units[target->kind], other);
	if (floor && ours.rounds > 0 && bare.rounds > 0) {
		petal_note_add(text, sizeof(text), "%*s %s",
			       14 - (int)strlen(other), "", floor->name);
		figure_add(text, sizeof(text), ": ", bare.median, "");
	}
	if (!json) {
		puts(text);
		return;
	}
	printf("{\"target\":{\"bench\":\"hosts\",\"case\":\"%s\",\"impl\":\"%s\",",
	       questions[target->question].name, target->ours->name);
	print_ratio("", ours);
	if (floor && bare.rounds > 0) {
		printf("\"floor\":\"%s\",", floor->name);
		print_ratio("floor_", bare);
	}
	printf("\"rounds\":%u,\"unit\":\"%s\",\"other\":\"%s\",\"side\":\"%s\","
	       "\"bound\":%g,\"verdict\":\"%s\",\"text\":\"%s\"}}\n",
	       ours.rounds, units[target->kind], other, side, target->bound,
	       verdict, text);
}

static bool is_asked(const struct petal_options *options,
		     enum question question)
{
	if (question == IDLE &&
	    !petal_options_want(options->only, rpc_idle.name))
		return false;
	return !options->question ||
	       strcmp(options->question, questions[question].name) == 0;
}

static int run(const struct petal_options *options)
{
	struct petal_row_sink sink = { .out = stdout, .json = options->json };
	struct rpc_caller caller = { .bench = "hosts",
				     .options = options,
				     .sink = &sink };
	int err = 0;

	petal_machine_read(&caller.here);
	petal_row_host_print(&sink, "machine", &caller.here);
	for (enum question question = 0; question < QUESTIONS && err == 0;
	     question++)
		if (is_asked(options, question))
			err = ask(&caller, question);
	if (err < 0)
		return err;
	petal_row_finish(&sink);
	/* The case with pauses has no targets. */
	if (!options->json &&
	    (is_asked(options, TRIP) || !is_asked(options, PAUSE)))
		printf("\n %-6s %-18s %-49s %s\n", "case", "name",
		       "median (range of the rounds)", "baseline in its place");
	for (size_t i = 0; i < sizeof(targets) / sizeof(*targets); i++)
		if (is_asked(options, targets[i].question))
			print_target(&targets[i], options->json);
	if (fflush(stdout) != 0 || caller.has_failed) {
		fputs(caller.has_failed
			      ? "hosts: a contender has failed, and the note of its row says why\n"
			      : "hosts: cannot write to standard output\n",
		      stderr);
		return -EIO;
	}
	return 0;
}

int main(int argc, char **argv)
{
	static const struct petal_options_form form = {
		.rounds = 9,
		.quick_rounds = 2,
		.rounds_help =
			"rounds of trip and pause, and of spin with --only",
		.cases = true,
	};
	struct petal_options options;
	bool is_known = false;
	int err;

	petal_signals_reset();
	err = petal_options_parse(&form, argc, argv, &options);
	if (err != 0)
		return err > 0 ? 0 : 2;
	for (enum question question = 0; question < QUESTIONS; question++)
		is_known |= is_asked(&options, question);
	if (!is_known) {
		fprintf(stderr,
			"hosts: --case is '%s', expected trip, pause, spin, stream, batch, 20ms, "
			"beside or idle\n",
			options.question);
		return 2;
	}
	return petal_pair_cpus(options.cpus) < 0 || run(&options) < 0;
}
