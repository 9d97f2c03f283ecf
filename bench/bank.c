/* SPDX-License-Identifier: Apache-2.0 */
/*
 * bank - the README's bank.py under petal run, with its defaults, but over the network
 *
 * The question: what does a first Python program get? bank_caller.py makes the calls and the
 * statistics. It gets one line for each case, and answers with the rows and an empty line.
 *
 * With $PETAL_BENCH_PETALD, the command petal and the Python module are those of that build, too.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "bench/cells.h"
#include "bench/method/options.h"
#include "bench/method/row.h"
#include "bench/method/steady.h"
#include "bench/method/talk.h"

static const char *const cases[] = { "one",   "busy",   "read",     "levels",
				     "steps", "orders", "sleepers", "growth" };

/* The README's class, with methods that grow or only read the state; and workflows. */
static const char bank[] =
	"from petalith.actors import Actor, Actors, Reply, workflow\n"
	"\n"
	"class Account(Actor):\n"
	"    balance = 0\n"
	"\n"
	"    def deposit(self, amount):\n"
	"        self.balance += amount\n"
	"        return self.balance\n"
	"\n"
	"    def fill(self, history):\n"
	"        self.history = history\n"
	"\n"
	"    def peek(self):\n"
	"        return self.balance\n"
	"\n"
	"async def effect():\n"
	"    return 1\n"
	"\n"
	"class Flow(Actor):\n"
	"    left = 0\n"
	"\n"
	"    def go(self, way, count):\n"
	"        self.way, self.left = way, count + 1\n"
	"        self.next(None)\n"
	"\n"
	"    def next(self, _: Reply):\n"
	"        self.left -= 1\n"
	"        if self.left == 0:\n"
	"            self.turn.send(Flow, 'end').go('', -2)\n"
	"        elif self.way == 'callbacks':\n"
	"            self.turn.ask(Account, 'ann', then=self.next).peek()\n"
	"        elif self.way == 'sends':\n"
	"            self.turn.send('flow', self.turn.name).next()\n"
	"\n"
	"    @workflow\n"
	"    async def chain(self, way, count):\n"
	"        self.left = 0\n"
	"        self.turn.send(Flow, 'chain').go(way, count)\n"
	"        await self.turn.until(lambda: self.left < 0)\n"
	"\n"
	"    @workflow\n"
	"    async def steps(self, way, count, seconds=0):\n"
	"        turn = self.turn\n"
	"        for self.left in range(count):\n"
	"            await (turn.sleep(seconds) if way == 'sleep' else\n"
	"                   turn.ask(Account, 'ann').peek() if way == 'ask' else\n"
	"                   turn.once(effect if way == 'once' else int))\n"
	"\n"
	"if __name__ == '__main__':\n"
	"    Actors('bank').serve(Account, Flow)\n";

static int start(struct petal_nest *nest, struct petal_talk *talk)
{
	char petal[PETAL_NEST_PATH], python[PETAL_NEST_PATH],
		caller[PETAL_NEST_PATH];
	char modules[PETAL_NEST_PATH + 48], number[8];
	const char *const run[] = { petal, "run", "bank.py", NULL };
	const char *const call[] = { python, "-B", caller, number, petal, NULL };
	const char *const env[] = { modules, "PETAL_URL=", "PETAL_DIRS=",
				    "PETAL_MAP_BACKUPS=no", NULL };
	uint16_t port;
	int err = petal_trio_find_petald(petal);

	if (err < 0)
		return err;
	if (!petal_nest_find_python(python) ||
	    !petal_nest_find_beside("bank_caller.py", caller))
		return -ENOPKG;
	*strrchr(petal, '/') = '\0';
	/* A build directory has the module of its own build. */
	snprintf(modules, sizeof(modules),
		 "PYTHONPATH=%s/../rings/bindings/python", petal);
	strcat(petal, "/petal");
	err = petal_nest_write(nest, "bank.py", bank, 0644);
	if (err == 0)
		err = petal_nest_ports(&port, 1);
	if (err < 0)
		return err;
	snprintf(number, sizeof(number), "%u", port);
	err = petal_nest_start(nest, "run", run, env);
	if (err == 0)
		err = petal_nest_start(nest, "caller", call, env);
	return err < 0 ? err : petal_talk_open(talk, port, TRIAL_START_S);
}

/* Waits until petal run has created the ring. */
static int check_way(struct petal_nest *nest)
{
	static const char *const dirs[PETAL_TRIO] = { "bank.petals/a",
						      "bank.petals/b",
						      "bank.petals/c" };
	struct petal_trio trio = { .count = PETAL_TRIO, .nest = nest };

	for (unsigned i = 0; i < PETAL_TRIO; i++)
		petal_nest_path(nest, dirs[i], trio.dirs[i]);
	return petal_steady_check_way(&trio);
}

static int print_row(struct petal_row_sink *sink, const char *question,
		     const char *line)
{
	struct petal_row row;
	char impl[32];
	int length = 0;

	petal_row_init(&row, "bank");
	/* NOLINTNEXTLINE(cert-err34-c): the numbers are from our own script. */
	sscanf(line,
	       "%31s %u %u %" SCNu64 " %" SCNu64 " %" SCNu64 " %" SCNu64
	       " %" SCNu64 " %lf %n",
	       impl, &row.window, &row.rounds, &row.n, &row.p50_ns, &row.p99_ns,
	       &row.p999_ns, &row.max_ns, &row.msgs_per_s, &length);
	if (length == 0)
		return -EPROTO;
	row.question = question;
	row.impl = impl;
	row.level = strncmp(impl, "mem2", 4) == 0 ? "mem2" : "disk2";
	row.note = line + length;
	return petal_row_print(sink, &row);
}

static int run_case(struct petal_row_sink *sink,
		    const struct petal_options *options,
		    struct petal_talk *talk, const char *question)
{
	const unsigned share = options->quick ? 50 : 5; /* of the actors */
	char *line;
	int err = petal_talk_print(talk, "%s %u %u %u\n", question,
				   options->rounds, options->quick ? 100 : 300,
				   (cells_many() + share - 1) / share);

	if (err == 0)
		err = petal_talk_flush(talk);
	while (err == 0 && (err = petal_talk_line(talk, &line)) == 0 &&
	       line[0] != '\0') {
		/* A dot only shows that the caller lives. */
		if (line[0] != '.')
			err = print_row(sink, question, line);
	}
	return err;
}

static int run_all(struct petal_row_sink *sink,
		   const struct petal_options *options)
{
	struct petal_talk talk = { 0 };
	struct petal_nest nest;
	char words[256];
	int err = petal_nest_open(&nest, options->dir);

	if (err < 0)
		return err;
	err = start(&nest, &talk);
	if (err == 0)
		err = check_way(&nest);
	for (size_t i = 0; err == 0 && i < sizeof(cases) / sizeof(*cases);
	     i++) {
		if (options->question == NULL ||
		    strstr(options->question, cases[i]) != NULL)
			err = run_case(sink, options, &talk, cases[i]);
	}
	for (unsigned i = 0; err < 0 && i < nest.count; i++) {
		petal_nest_words(&nest, i == 0 ? "run" : "caller", words,
				 sizeof(words));
		if (words[0] != '\0')
			fprintf(stderr, "bank: %s\n", words);
	}
	petal_talk_close(&talk);
	petal_nest_close(&nest);
	return err;
}

int main(int argc, char **argv)
{
	static const struct petal_options_form form = {
		.rounds = 9,
		.quick_rounds = 3,
		.stores = true,
		.cases = true,
		.cases_help =
			"only some of one, busy, read, levels, steps, orders, "
			"sleepers and growth",
	};

	return petal_options_main("bank", &form, argc, argv, run_all);
}
