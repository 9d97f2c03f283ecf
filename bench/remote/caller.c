/* SPDX-License-Identifier: Apache-2.0 */
#include "bench/remote/caller.h"

#include <poll.h>
#include <sodium.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "bench/method/median.h"
#include "bench/method/note.h"
#include "bench/remote/line.h"
#include "bench/remote/side.h"
#include "shm/error.h"

static int lose(const struct rpc_caller *caller, int err)
{
	petal_note_progress_end();
	fprintf(stderr, "%s: the listener at %s is lost: %s\n", caller->bench,
		caller->address.text, petal_strerror(err));
	return err;
}

static bool greeting_parse(char *line, struct petal_machine *machine)
{
	char *at = line + strlen(RPC_GREETING " ");
	const char *boot, *kernel;
	uint64_t numbers[4];

	if (strncmp(line, RPC_GREETING " ", strlen(RPC_GREETING " ")) != 0 ||
	    !rpc_line_numbers(&at, UINT16_MAX, numbers, 4))
		return false;
	boot = strsep(&at, " ");
	kernel = strsep(&at, " ");
	if (!at)
		return false;
	machine->cpus = (unsigned)numbers[0];
	machine->busy_percent = (unsigned)numbers[1];
	machine->hugepages = numbers[2] != 0;
	machine->saves_power = numbers[3] != 0;
	snprintf(machine->boot, sizeof(machine->boot), "%s", boot);
	snprintf(machine->kernel, sizeof(machine->kernel), "%s", kernel);
	snprintf(machine->cpu, sizeof(machine->cpu), "%s", at);
	return true;
}

/* Answers the listener's challenge in @line, and hears the next line. */
static int prove(const struct rpc_caller *caller, char line[RPC_LINE_BYTES])
{
	char proof[RPC_PROOF_BYTES];
	int err;

	if (!caller->key)
		return -EACCES;
	rpc_line_proof(caller->key, line, proof);
	err = rpc_line_say(caller->fd, "%s", proof);
	if (err == 0)
		err = rpc_line_hear(caller->fd,
				    petal_clock_now_ns() + RPC_PATIENCE_NS,
				    line);
	return err == 0 && strncmp(line, "fails ", 6) == 0 ? -EACCES : err;
}

int rpc_caller_open(struct rpc_caller *caller,
		    const struct rpc_address *address)
{
	char line[RPC_LINE_BYTES];
	int err;

	caller->address = *address;
	caller->fd = rpc_dial(address);
	if (caller->fd < 0) {
		fprintf(stderr,
			"%s: cannot reach %s: %s; expected 'petal bench rpc --listen' there\n",
			caller->bench, address->text,
			petal_strerror(caller->fd));
		return caller->fd;
	}
	if (rpc_poll(caller->fd, POLLIN, petal_clock_now_ns() + PETAL_S(2)) ==
	    1)
		fprintf(stderr,
			"%s: waiting for %s, which may be serving another caller\n",
			caller->bench, address->text);
	err = rpc_line_hear(caller->fd,
			    petal_clock_now_ns() + 4 * RPC_PATIENCE_NS, line);
	if (err == 0 && strncmp(line, RPC_PROVE, strlen(RPC_PROVE)) == 0)
		err = prove(caller, line);
	if (err == -EACCES) {
		fprintf(stderr,
			"%s: %s refuses this caller: expected --key with the listener's key\n",
			caller->bench, address->text);
		return err;
	}
	if (err == -EPROTO ||
	    (err == 0 && !greeting_parse(line, &caller->there))) {
		fprintf(stderr,
			"%s: %s is no 'petal bench rpc --listen' of this version\n",
			caller->bench, address->text);
		return -EPROTO;
	}
	return err < 0 ? lose(caller, err) : 0;
}

static bool is_one_machine(const struct rpc_caller *caller)
{
	return *caller->here.boot &&
	       strcmp(caller->here.boot, caller->there.boot) == 0;
}

/* Returns why a leg cannot be measured fairly, or NULL. */
static const char *refusal_of(const struct rpc_caller *caller,
			      const struct rpc_leg *leg)
{
	unsigned each = leg->way->needs_cpu ? 2 : 1;
	bool has_both = leg->way->is_local || is_one_machine(caller);

	if (leg->spin && !caller->options->crowd &&
	    (caller->here.cpus < each * (has_both ? 2 : 1) ||
	     (!leg->way->is_local && caller->there.cpus < each)))
		return "each spinning process needs a CPU of its own (--one-cpu runs it)";
	return NULL;
}

static void fail(struct rpc_entry *entry, int err, const char *where,
		 const char *words)
{
	entry->err = err;
	snprintf(entry->words, sizeof(entry->words), "%s%.255s", where, words);
}

/* Returns the port of the server; 0: the entry has failed; or -errno. */
static int ask_server(struct rpc_caller *caller, struct rpc_entry *entry)
{
	struct rpc_leg *leg = &entry->leg;
	char line[RPC_LINE_BYTES], key[2 * RPC_KEY_BYTES + 1], *at = line;
	const char *verb;
	uint64_t port;
	int err;

	if (getrandom(leg->key, sizeof(leg->key), 0) < 0)
		return -errno;
	sodium_bin2hex(key, sizeof(key), leg->key, sizeof(leg->key));
	err = rpc_line_say(caller->fd, "leg %s %u %u %u %u %u %d %s %s",
			   leg->way->name, leg->bytes, leg->answer_bytes,
			   leg->bulk_bytes, leg->window, leg->pairs, leg->spin,
			   leg->provider, key);
	if (err == 0)
		err = rpc_line_hear(caller->fd,
				    petal_clock_now_ns() + 2 * RPC_PATIENCE_NS,
				    line);
	if (err < 0)
		return err;
	verb = strsep(&at, " ");
	if (strcmp(verb, "port") == 0)
		return rpc_line_numbers(&at, UINT16_MAX, &port, 1) && port
			       ? (int)port
			       : -EPROTO;
	if (!at)
		return -EPROTO;
	fail(entry, strcmp(verb, "lacks") == 0 ? RPC_LACKS : -EREMOTEIO,
	     "at the listener, ", at);
	return 0;
}

/* The answer to a mark and the word "broken" may come first. */
static int end_server(struct rpc_caller *caller, struct rpc_entry *entry)
{
	uint64_t deadline_ns = petal_clock_now_ns() + RPC_PATIENCE_NS;
	static const char ended[] = "ended ";
	char line[RPC_LINE_BYTES] = "";
	int err = rpc_line_say(caller->fd, "end");

	for (unsigned i = 0;
	     err == 0 && strncmp(line, ended, strlen(ended)) != 0; i++)
		err = i < 4 ? rpc_line_hear(caller->fd, deadline_ns, line)
			    : -EPROTO;
	if (err == 0 && entry->err < 0 && entry->err != RPC_LACKS &&
	    line[strlen(ended)])
		petal_note_add(entry->words, sizeof(entry->words),
			       "; at the listener, %s", line + strlen(ended));
	return err;
}

static uint64_t growth(uint64_t before, uint64_t after)
{
	return after > before ? after - before : 0;
}

static void take_round(const struct rpc_caller *caller, struct rpc_entry *entry,
		       const struct rpc_board *board)
{
	const struct rpc_meter *before = board->meters[0],
			       *after = board->meters[1];
	const struct rpc_leg *leg = &entry->leg;
	bool is_timed = board->samples.count > 0 &&
			(leg->window * leg->pairs == 1 || leg->due_per_s);
	bool has_two = !leg->way->is_local && !is_one_machine(caller);
	uint64_t here_uj = growth(before[0].energy_uj, after[0].energy_uj);
	uint64_t there_uj =
		has_two ? growth(before[1].energy_uj, after[1].energy_uj) : 0;

	if (entry->rounds == 0)
		petal_histogram_init(&entry->samples);
	petal_histogram_merge(&entry->samples, &board->samples);
	entry->cost_ns[entry->rounds++] =
		is_timed ? (double)petal_histogram_quantile(&board->samples,
							    PETAL_HISTOGRAM_P50)
			 : (double)board->wall_ns / (double)board->answered;
	entry->answered += board->answered;
	entry->unsent += board->unsent;
	entry->wall_ns += board->wall_ns;
	for (unsigned host = 0; host < 2; host++)
		entry->cpu_ns[host] +=
			growth(before[host].cpu_ns, after[host].cpu_ns);
	if (here_uj > 0 && (there_uj > 0 || !has_two)) {
		entry->energy.uj += here_uj + there_uj;
		entry->energy.messages += board->answered;
	}
	snprintf(entry->version, sizeof(entry->version), "%s", board->version);
}

static void run_client(struct rpc_caller *caller, struct rpc_entry *entry,
		       uint16_t port)
{
	const struct rpc_leg *leg = &entry->leg;
	struct rpc_side side = {
		.end = { .leg = leg,
			 .address = caller->address,
			 .dir = caller->options->dir,
			 .device = caller->device,
			 .cpu = caller->options->cpus[1],
			 .control_fd = leg->way->is_local ? -1 : caller->fd }
	};
	char words[RPC_WORDS_BYTES];
	int err = rpc_side_open(&side);

	rpc_address_move(&side.end.address, port);
	if (err == 0 && leg->way->is_local && leg->way->serve)
		err = rpc_side_run(&side, leg->way->serve, RPC_PATIENCE_NS);
	side.end.cpu = caller->options->cpus[0];
	if (err == 0)
		err = rpc_side_run(
			&side, rpc_client_run,
			2 * (leg->warm_ns + leg->for_ns + RPC_PATIENCE_NS));
	if (err == 0) {
		take_round(caller, entry, side.end.board);
	} else {
		rpc_side_explain(&side, err, words);
		fail(entry, err, "", words);
	}
	rpc_side_close(&side);
}

static int run_leg(struct rpc_caller *caller, struct rpc_entry *entry)
{
	const char *refusal = refusal_of(caller, &entry->leg);
	int port;

	if (refusal) {
		fail(entry, RPC_LACKS, "", refusal);
		return 0;
	}
	if (entry->leg.way->is_local) {
		run_client(caller, entry, 0);
		/* The listener drops a caller that is silent for long. */
		return rpc_line_say(caller->fd, "wait");
	}
	port = ask_server(caller, entry);
	if (port <= 0)
		return port;
	run_client(caller, entry, (uint16_t)port);
	return end_server(caller, entry);
}

struct rpc_ratio rpc_entry_ratio(const struct rpc_entry *entry,
				 const struct rpc_entry *other)
{
	unsigned count = entry->rounds < other->rounds ? entry->rounds
						       : other->rounds;
	double ratios[PETAL_OPTIONS_ROUNDS_MAX], median;

	if (count == 0)
		return (struct rpc_ratio){ 0 };
	for (unsigned i = 0; i < count; i++)
		ratios[i] = entry->cost_ns[i] / other->cost_ns[i];
	median = petal_median(ratios, count);
	return (struct rpc_ratio){ median, ratios[0], ratios[count - 1],
				   count };
}

static void fill_row(struct petal_row *row, const struct rpc_entry *entry)
{
	double answered = (double)entry->answered;

	petal_row_take(row, &entry->samples);
	if (row->n == 0)
		row->n = entry->answered;
	row->rounds = entry->rounds;
	row->msgs_per_s = answered * 1e9 / (double)entry->wall_ns;
	row->far_cpu_ns_per_msg = (double)entry->cpu_ns[1] / answered;
	row->cpu_ns_per_msg =
		(double)(entry->cpu_ns[0] + entry->cpu_ns[1]) / answered;
	row->energy_nj_per_msg = petal_energy_nj(&entry->energy);
}

static int print_row(struct rpc_caller *caller, const struct rpc_entry *entry,
		     const struct rpc_entry *floor)
{
	const struct rpc_leg *leg = &entry->leg;
	const struct rpc_way *way = leg->way;
	struct rpc_ratio ratio = rpc_entry_ratio(entry, floor);
	struct petal_row row;
	char note[768] = "";

	petal_row_init(&row, caller->bench);
	row.question = entry->question;
	row.impl = way->name;
	row.wait = leg->spin ? "spin" : "sleep";
	row.level = way->level ? way->level : row.level;
	row.peer = way->peer;
	row.floor = way->floor;
	row.bytes = leg->bytes;
	row.producers = leg->pairs;
	row.window = leg->window;
	row.due_per_s = leg->due_per_s;
	row.two_hosts = true;
	row.note = note;
	if (entry->rounds > 0)
		fill_row(&row, entry);
	row.floor_ratio = ratio.median;
	row.floor_ratio_min = ratio.low;
	row.floor_ratio_max = ratio.high;
	if (entry->err < 0)
		petal_note_add(note, sizeof(note), "%s: %s",
			       entry->err == RPC_LACKS ? "not run" : "failed",
			       entry->words);
	else if (entry->unsent > 0)
		petal_note_add(
			note, sizeof(note),
			"too slow for this rate: some requests never left, so "
			"the true times are longer");
	else if (way->spins_first && !leg->spin)
		petal_note_add(
			note, sizeof(note),
			"it spins for up to 20 us before it sleeps, unlike the baselines");
	/* On a terminal, a note means that something needs attention. */
	if (caller->sink->json && entry->rounds > 0) {
		row.version = entry->version;
		petal_note_add(note, sizeof(note), "%s%s", *note ? "; " : "",
			       way->remark);
		if (ratio.rounds > 1 && entry != floor)
			petal_note_add(note, sizeof(note),
				       "; %.2f to %.2f x %s in the rounds",
				       ratio.low, ratio.high,
				       floor->leg.way->name);
	}
	caller->has_failed |= entry->err < 0 && entry->err != RPC_LACKS;
	return petal_row_print(caller->sink, &row);
}

int rpc_caller_compare(struct rpc_caller *caller, struct rpc_entry *entries,
		       unsigned count, unsigned rounds)
{
	int err = 0;

	/* Every second round runs backwards, so that a drift of the machine favours nobody. */
	for (unsigned turn = 0; turn < rounds * count && err == 0; turn++) {
		unsigned round = turn / count, place = turn % count;
		struct rpc_entry *entry =
			&entries[round % 2 ? count - 1 - place : place];

		petal_note_progress("round %u of %u: %s, %u B, %s", round + 1,
				    rounds, entry->leg.way->name,
				    entry->leg.bytes,
				    entry->leg.spin ? "spinning" : "sleeping");
		if (entry->err == 0)
			err = run_leg(caller, entry);
		/* Behind a firewall, each other contender would wait for its own timeout. */
		if (err == 0 && turn == 0 && entry->err < 0 &&
		    entry->err != RPC_LACKS) {
			petal_note_progress_end();
			fprintf(stderr,
				"%s: %s has failed, so nothing is measured: %s\n",
				caller->bench, entry->leg.way->name,
				entry->words);
			return entry->err;
		}
	}
	if (err < 0)
		return lose(caller, err);
	petal_note_progress_end();
	for (unsigned i = 0; i < count && err == 0; i++)
		err = print_row(caller, &entries[i], &entries[0]);
	if (err < 0)
		fprintf(stderr, "%s: cannot write the rows: %s\n",
			caller->bench, petal_strerror(err));
	return err;
}
