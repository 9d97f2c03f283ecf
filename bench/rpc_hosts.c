/* SPDX-License-Identifier: Apache-2.0 */
/*
 * rpc_hosts - `petal bench rpc` with --listen, --to or --dir
 *
 * The question: what do a request, a little work and an answer cost between two hosts, through
 * Petalith and through what a user would take instead? bench/remote/way.h has the method. This is a
 * program of its own, so that `rpc` on one host loads none of these libraries.
 */
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "bench/method/pair.h"
#include "bench/remote/caller.h"
#include "bench/remote/line.h"
#include "bench/remote/listener.h"
#include "bench/remote/side.h"
#include "bench/rpc.h"
#include "fabric/key_file.h"
#include "fabric/program/signals.h"
#include "shm/error.h"

#define SIZES_MAX 16u
#define RATE_MAX 10000000u
/* A leg at a low fixed rate lasts for so many requests. */
#define RATE_SAMPLES_MIN 10u

/* The first one is the measure of the others. */
static const struct rpc_way *const ways[] = {
	&rpc_tcp,           &rpc_tls,
	&rpc_ofi,           &rpc_perftest,
	&rpc_embedded,      &rpc_embedded_tls,
	&rpc_embedded_rdma, &rpc_embedded_cxl,
	&rpc_router,        &rpc_router_tls,
	&rpc_router_rdma,   &rpc_router_cxl,
	&rpc_grpc,          &rpc_grpc_stream,
	&rpc_channel,       &rpc_local,
	&rpc_mem2,          &rpc_mem3,
	&rpc_disk2,         &rpc_disk3,
	&rpc_log,           NULL,
};

#define WAYS (sizeof(ways) / sizeof(*ways) - 1)

struct plan {
	struct petal_options options;
	const char *values[RPC_OPTIONS];
	struct rpc_address address;
	uint8_t key[RPC_KEY_BYTES];
	struct rpc_leg leg; /* what all legs have in common */
	uint64_t sizes[SIZES_MAX];
	unsigned size_count;
	bool busy, paused; /* the cases */
};

static int refuse(const char *option, const char *value, const char *why)
{
	fprintf(stderr, "rpc: --%s cannot be '%s': %s\n", option, value, why);
	return -EINVAL;
}

/* Reads up to @room numbers from 1 to @max, with commas between them. Returns their count, or 0. */
static unsigned parse_list(const char *text, uint64_t max, uint64_t *numbers,
			   unsigned room)
{
	char copy[256], *at = copy;
	unsigned count = 0;

	if (snprintf(copy, sizeof(copy), "%s", text) >= (int)sizeof(copy))
		return 0;
	for (char *comma = copy; (comma = strchr(comma, ','));)
		*comma = ' ';
	for (; at; count++)
		if (count == room ||
		    !rpc_line_numbers(&at, max, &numbers[count], 1) ||
		    !numbers[count])
			return 0;
	return count;
}

static int parse_load(struct plan *plan)
{
	const char *const *values = plan->values;
	const char *provider = values[RPC_PROVIDER] ? values[RPC_PROVIDER]
						    : "tcp";
	struct rpc_leg *leg = &plan->leg;
	uint64_t window = values[RPC_RATE] ? 64 : 1;

	if (values[RPC_RATE] &&
	    !parse_list(values[RPC_RATE], RATE_MAX, &leg->due_per_s, 1))
		return refuse("rate", values[RPC_RATE],
			      "expected 1 to 10000000");
	if (values[RPC_WINDOW] &&
	    !parse_list(values[RPC_WINDOW], RPC_WINDOW_MAX, &window, 1))
		return refuse("window", values[RPC_WINDOW],
			      "expected 1 to 256");
	if (strlen(provider) >= sizeof(leg->provider))
		return refuse("provider", provider,
			      "expected a name such as tcp or verbs");
	snprintf(leg->provider, sizeof(leg->provider), "%s", provider);
	leg->window = (uint32_t)window;
	leg->pairs = 1;
	leg->for_ns = plan->options.leg_ns;
	leg->warm_ns = leg->for_ns / 8;
	if (leg->due_per_s &&
	    leg->for_ns < PETAL_S(RATE_SAMPLES_MIN) / leg->due_per_s)
		leg->for_ns = PETAL_S(RATE_SAMPLES_MIN) / leg->due_per_s;
	return 0;
}

static int parse_case(struct plan *plan)
{
	const char *name = plan->options.question;

	plan->busy = !name || strcmp(name, "busy") == 0;
	plan->paused = (!name || strcmp(name, PETAL_ROW_PAUSE) == 0) &&
		       plan->leg.window == 1 && !plan->leg.due_per_s;
	return plan->busy || plan->paused
		       ? 0
		       : refuse("case", name,
				"expected busy, or pause without --window and --rate");
}

static int parse_sizes(struct plan *plan)
{
	const char *sizes = plan->values[RPC_SIZES];

	plan->sizes[0] = plan->options.bytes ? plan->options.bytes : 64;
	plan->size_count =
		sizes ? parse_list(sizes, RPC_BYTES_MAX, plan->sizes, SIZES_MAX)
		      : 1;
	if (plan->size_count == 0)
		return refuse(
			"sizes", sizes,
			"expected up to 16 sizes of 8 to 16777216, such as 64,4096");
	for (unsigned i = 0; i < plan->size_count; i++) {
		const char *fault;

		plan->leg.bytes = (uint32_t)plan->sizes[i];
		fault = rpc_leg_fault(&plan->leg);
		if (fault) {
			fprintf(stderr, "rpc: %s (--help explains)\n", fault);
			return -EINVAL;
		}
	}
	return 0;
}

/* Whether the options only shape the load of a channel and its peers on this host. */
static bool is_one_host(const struct plan *plan)
{
	return !plan->values[RPC_LISTEN] && !plan->values[RPC_TO] &&
	       !plan->values[RPC_DIR];
}

/* The caller chooses what is measured, so a listener must not seem to. */
static int check_role(const struct plan *plan)
{
	const char *const *values = plan->values;

	if (is_one_host(plan)
		    ? values[RPC_KEY] || values[RPC_PROVIDER] || values[RPC_CXL]
		    : values[RPC_LISTEN] && values[RPC_TO]) {
		fputs("rpc: expected either --listen ADDRESS or --to ADDRESS (--help explains)\n",
		      stderr);
		return -EINVAL;
	}
	if (values[RPC_LISTEN] &&
	    (values[RPC_SIZES] || values[RPC_WINDOW] || values[RPC_RATE] ||
	     values[RPC_PROVIDER] || values[RPC_DIR] || plan->options.bytes ||
	     plan->options.question)) {
		fputs("rpc: --listen takes only --key, --cpus and --cxl; give the rest to --to\n",
		      stderr);
		return -EINVAL;
	}
	return 0;
}

static int key_load(struct plan *plan)
{
	const char *path = plan->values[RPC_KEY], *host = plan->address.host;
	int err = path ? petal_seal_key_follow(path, plan->key) : 0;

	if (err < 0)
		return refuse(
			"key", path,
			err == -EPERM
				? "expected a file that only its owner can read"
			: err == -PETAL_ECORRUPT
				? "expected a file of petal router key"
				: petal_strerror(err));
	if (path || !plan->values[RPC_LISTEN] ||
	    strncmp(host, "127.", 4) == 0 || strcmp(host, "::1") == 0)
		return 0;
	fputs("rpc: other hosts can reach this address, so give both sides --key FILE, "
	      "which 'petal router key FILE' creates\n",
	      stderr);
	return -EINVAL;
}

static int parse(struct plan *plan, int argc, char **argv)
{
	const struct petal_options_form form = {
		.bytes_max = RPC_BYTES_MAX,
		.bytes_help =
			"bytes of payload each way, 8 to 16777216 (default 64)",
		.rounds = 10,
		.quick_rounds = 3,
		.places = true,
		.cases = true,
		.cases_help = "only the case busy, or only the case pause",
		.extras = rpc_options,
		.extra_values = plan->values,
	};
	const char *why, *text;
	int err = petal_options_parse(&form, argc, argv, &plan->options);

	if (err == 0)
		err = check_role(plan);
	if (err == 0)
		err = parse_load(plan);
	if (err == 0)
		err = parse_case(plan);
	if (err == 0)
		err = parse_sizes(plan);
	if (err != 0)
		return err;
	plan->options.dir = plan->values[RPC_DIR];
	text = plan->values[RPC_TO] ? plan->values[RPC_TO]
				    : plan->values[RPC_LISTEN];
	if (text == NULL && plan->options.dir) {
		plan->options.only = rpc_mem2.name;
		plan->options.spin = plan->paused = false;
		plan->options.sleep = plan->busy = true;
	}
	err = rpc_address_parse(text ? text : "127.0.0.1:0", &plan->address,
				&why);
	return err < 0 ? refuse(plan->values[RPC_TO] ? "to" : "listen", text,
				why)
		       : key_load(plan);
}

static int listen_at(struct plan *plan)
{
	const struct rpc_listener listener = {
		.ways = ways,
		.device = plan->values[RPC_CXL],
		.key = plan->values[RPC_KEY] ? plan->key : NULL,
		.fd = rpc_listen(&plan->address),
		.cpu = plan->options.cpus[1],
		.data_port = plan->address.port ? plan->address.port + 1 : 0,
	};
	int err = listener.fd < 0
			  ? listener.fd
			  : rpc_address_of(listener.fd, false, &plan->address);

	if (err == 0) {
		bool is_any = strspn(plan->address.host, "0.:") ==
			      strlen(plan->address.host);
		const char *key = listener.key ? " --key FILE" : "";

		printf("Listening at %s until Ctrl-C. On the other host, run:\n",
		       plan->address.text);
		if (is_any)
			printf("  petal bench rpc --to THIS_HOST:%u%s\n",
			       plan->address.port, key);
		else
			printf("  petal bench rpc --to %s%s\n",
			       plan->address.text, key);
		fflush(stdout);
		err = rpc_listener_run(&listener);
	}
	fprintf(stderr, "rpc: cannot listen at %s: %s\n", plan->address.text,
		petal_strerror(err));
	return err;
}

static bool joins(const struct plan *plan, const struct rpc_way *way, bool spin)
{
	char path[PETAL_NEST_PATH];

	if (way == ways[0])
		return true;
	if ((spin ? way->only_sleeps : way->only_spins) ||
	    !petal_options_want(plan->options.only, way->name))
		return false;
	if (is_one_host(plan))
		return way == &rpc_channel || way == &rpc_grpc ||
		       way == &rpc_grpc_stream;
	if (way == &rpc_perftest)
		return petal_nest_find(way->name, path);
	if (way == &rpc_embedded_rdma || way == &rpc_router_rdma)
		return plan->values[RPC_PROVIDER] != NULL;
	if (way == &rpc_embedded_cxl || way == &rpc_router_cxl)
		return plan->values[RPC_CXL] != NULL;
	return !way->level || plan->values[RPC_DIR];
}

static int compare(struct rpc_caller *caller, const struct plan *plan,
		   uint32_t bytes, bool spin, bool paused)
{
	struct rpc_entry *entries = calloc(WAYS, sizeof(*entries));
	char question[32] = "";
	unsigned count = 0;
	int err;

	if (!entries) {
		fputs("rpc: out of memory\n", stderr);
		return -ENOMEM;
	}
	if (plan->leg.due_per_s)
		snprintf(question, sizeof(question), "%u/s",
			 (unsigned)plan->leg.due_per_s);
	for (size_t i = 0; i < WAYS; i++) {
		struct rpc_entry *entry = &entries[count];

		/* A way with its own case or its own loop has no pauses. */
		if (!joins(plan, ways[i], spin) ||
		    (paused && (ways[i]->question || ways[i]->run)))
			continue;
		entry->question = paused ? PETAL_ROW_PAUSE : question;
		if (ways[i]->question && !is_one_host(plan))
			entry->question = ways[i]->question;
		entry->leg = plan->leg;
		entry->leg.way = ways[i];
		entry->leg.bytes = entry->leg.answer_bytes = bytes;
		entry->leg.spin = spin;
		if (paused) {
			entry->leg.pause_ns = PETAL_US(PETAL_ROW_PAUSE_US);
			entry->leg.for_ns /= 2;
		}
		count++;
	}
	err = rpc_caller_compare(caller, entries, count, plan->options.rounds);
	free(entries);
	return err;
}

static int compare_case(struct rpc_caller *caller, const struct plan *plan,
			uint32_t bytes, bool paused)
{
	int err = 0;

	if (plan->options.sleep)
		err = compare(caller, plan, bytes, false, paused);
	if (plan->options.spin && err == 0)
		err = compare(caller, plan, bytes, true, paused);
	return err;
}

static int call(const struct plan *plan)
{
	struct petal_row_sink sink = { .out = stdout,
				       .json = plan->options.json };
	struct rpc_caller caller = { .bench = "rpc",
				     .options = &plan->options,
				     .sink = &sink,
				     .device = plan->values[RPC_CXL],
				     .key = plan->values[RPC_KEY] ? plan->key
								  : NULL };
	int err;

	petal_machine_read(&caller.here);
	err = rpc_caller_open(&caller, &plan->address);
	if (err < 0)
		return err;
	if (petal_row_host_print(&sink, "machine", &caller.here) < 0 ||
	    petal_row_host_print(&sink, "listener", &caller.there) < 0) {
		fputs("rpc: cannot write to standard output\n", stderr);
		return -EIO;
	}
	for (unsigned i = 0; i < plan->size_count && err == 0; i++) {
		uint32_t bytes = (uint32_t)plan->sizes[i];

		if (plan->busy)
			err = compare_case(&caller, plan, bytes, false);
		if (plan->paused && err == 0)
			err = compare_case(&caller, plan, bytes, true);
	}
	if (err < 0 || !caller.has_failed)
		return err;
	fputs("rpc: a contender has failed, and the note of its row says why\n",
	      stderr);
	return -EIO;
}

/* Without a second host, a listener of this program serves the calls. */
static int call_self(struct plan *plan)
{
	const struct rpc_listener listener = {
		.ways = ways,
		.fd = rpc_listen(&plan->address),
		.cpu = plan->options.cpus[1],
	};
	int err = listener.fd < 0
			  ? listener.fd
			  : rpc_address_of(listener.fd, false, &plan->address);
	pid_t child = err == 0 ? fork() : -1;

	if (child < 0) {
		err = err < 0 ? err : -errno;
		fprintf(stderr, "rpc: cannot start a listener at %s: %s\n",
			plan->address.text, petal_strerror(err));
		return err;
	}
	if (child == 0) {
		prctl(PR_SET_PDEATHSIG, SIGKILL);
		_exit(rpc_listener_run(&listener) < 0);
	}
	close(listener.fd);
	err = call(plan);
	kill(child, SIGKILL);
	waitpid(child, NULL, 0);
	return err;
}

int main(int argc, char **argv)
{
	static struct plan plan;
	int err;

	petal_signals_reset();
	err = parse(&plan, argc, argv);
	if (err != 0)
		return err > 0 ? 0 : 2;
	if (plan.values[RPC_LISTEN])
		return listen_at(&plan) < 0;
	return (plan.values[RPC_TO] ? call(&plan) : call_self(&plan)) < 0;
}
