/* SPDX-License-Identifier: Apache-2.0 */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>

#include "fabric/cli/local/layout.h"
#include "fabric/cli/demo/demo.h"
#include "shm/clock.h"
#include "shm/error.h"

#define START_NS PETAL_S(300) /* only ends a hang */
#define LOOK_NS PETAL_MS(20)
#define TRY_NS PETAL_MS(500)
#define LONGEST_TRY_NS PETAL_S(16)
#define DATA_BYTES (UINT64_C(16) << 20)
#define LEASE_NS PETAL_S(5)

bool demo_petals_is_kill_unseen(const struct demo *demo)
{
	return demo->petal_killed && !demo->petal_missed;
}

static bool has_ended(pid_t pid)
{
	siginfo_t info = { 0 };

	return waitid(P_PID, (id_t)pid, &info, WEXITED | WNOHANG | WNOWAIT) <
		       0 ||
	       info.si_pid != 0;
}

int demo_petals_poll(struct demo *demo)
{
	/* If a second node has ended, the ring cannot answer before a restart. */
	for (unsigned i = 0;
	     i < DEMO_PETALS && demo_petals_is_kill_unseen(demo); i++)
		demo->petal_missed = i != demo->victim &&
				     has_ended(demo->petals.at[i].pid);
	if (demo_petals_is_kill_unseen(demo))
		return 0;
	return cli_petals_poll(&demo->petals) < 0
		       ? demo_fail(demo, "%s", demo->petals.error)
		       : 0;
}

static void pause_for_petals(struct demo *demo)
{
	demo_pause(demo, petal_supervisor_fd(demo->petals.supervisor), LOOK_NS);
}

/*
 * The error may say no more than that the node's log has the reason. The log is
 * removed with the demo, so the reason is told here.
 */
static int fail_ring(struct demo *demo)
{
	static const char cannot[] = "petald: cannot ";
	char error[CLI_PETAL_ERROR_BYTES];

	cli_petal_last_error(&demo->petals.at[0], error);
	return demo_fail(demo, "cannot make the ring: %s",
			 strncmp(error, cannot, sizeof(cannot) - 1) == 0
				 ? error
				 : petal_client_why(demo->client));
}

/* Opens the client anew, for the first @count nodes. */
static int open_client(struct demo *demo, unsigned count)
{
	const char *dirs[DEMO_PETALS];
	const struct petal_client_options options = { .size = sizeof(options),
						      .dirs = dirs,
						      .dir_count = count };

	cli_petals_dirs(&demo->petals, dirs);
	petal_client_close(demo->client);
	if (petal_client_open(DEMO_RING, &options, 0, &demo->client) < 0)
		return demo_fail(demo, "cannot open the ring: %s",
				 petal_client_why(demo->client));
	return 0;
}

static bool is_temporary(int err)
{
	return err == -PETAL_ENOQUORUM || err == -PETAL_EUNKNOWN ||
	       err == -EAGAIN || err == -ETIMEDOUT || err == -EINTR;
}

static int create_ring(struct demo *demo)
{
	static const char *const queues[] = { DEMO_QUEUE_IN, DEMO_QUEUE_OUT };
	static const struct petal_spec spec = {
		.size = sizeof(spec),
		.data_bytes = DATA_BYTES,
		.slots = PETAL_SPEC_SLOTS,
		.lease_ns = LEASE_NS,
		.queues = queues,
		.queue_count = 2,
		.level = PETAL_LEVEL_MEM2, /* the price list needs each level */
		.flags = PETAL_SPEC_NO_DEAD,
	};
	uint64_t end_ns = petal_clock_now_ns() + START_NS, try_ns = TRY_NS;
	int err;

	do {
		if (demo_petals_poll(demo) < 0 || demo_is_interrupted(demo))
			return -1;
		err = petal_client_create(demo->client, &spec,
					  petal_clock_now_ns() + try_ns);
		if (err == 0)
			return 0;
		/* On a busy disk, an answer may take some seconds. */
		if (try_ns < LONGEST_TRY_NS)
			try_ns *= 2;
		pause_for_petals(demo);
	} while (is_temporary(err) && petal_clock_now_ns() < end_ns);
	return fail_ring(demo);
}

int demo_petals_open(struct demo *demo)
{
	demo_progress(demo, "starting three nodes");
	if (cli_petals_open(&demo->petals, demo->dir, demo->options.provider,
			    demo->options.address, DATA_BYTES, false) < 0)
		return demo_fail(demo, "%s", demo->petals.error);
	/* The node that creates the ring becomes its primary. */
	if (open_client(demo, 1) < 0 || create_ring(demo) < 0 ||
	    open_client(demo, DEMO_PETALS) < 0)
		return -1;
	cli_layout_say_memory(demo->dir);
	return demo_petals_look(demo);
}

/* Returns the answer to a look, or to @request; or NULL. Nodes that end meanwhile are restarted. */
static json_t *inquire(struct demo *demo, const char *request)
{
	uint64_t end_ns = petal_clock_now_ns() + START_NS;
	json_t *answer = NULL;
	int err;

	do {
		struct petal_client_call call = {
			.size = sizeof(call),
			.verb = request != NULL ? PETAL_CLIENT_ASK
						: PETAL_CLIENT_LOOK,
			.deadline_ns = petal_clock_now_ns() +
				       (request != NULL ? TRY_NS : LOOK_NS),
			.request = request,
		};

		if (demo_petals_poll(demo) < 0 || demo_is_interrupted(demo))
			return NULL;
		err = petal_client_run(demo->client, &call);
		if (err == 0)
			answer = json_loads(call.answer, 0, NULL);
	} while (is_temporary(err) && petal_clock_now_ns() < end_ns);
	if (answer == NULL)
		demo_fail(demo, "the ring does not answer: %s",
			  petal_client_why(demo->client));
	return answer;
}

static uint64_t number_of(const json_t *object, const char *key)
{
	return (uint64_t)json_integer_value(json_object_get(object, key));
}

/* The counts of each epoch begin anew. */
int demo_petals_look(struct demo *demo)
{
	json_t *answer = inquire(demo, NULL);

	if (answer == NULL)
		return -1;
	if (number_of(answer, "epoch") != demo->epoch) {
		memcpy(demo->before, demo->counts, sizeof(demo->before));
		demo->has_failed_over = demo->epoch != 0;
	}
	demo->epoch = number_of(answer, "epoch");
	demo->is_idle = true;
	for (unsigned i = 0; i < 2; i++) {
		const json_t *queue =
			json_array_get(json_object_get(answer, "queues"), i);
		const struct demo_counts *before = &demo->before[i];

		demo->counts[i] = (struct demo_counts){
			.enqueued =
				before->enqueued + number_of(queue, "enqueued"),
			.done = before->done + number_of(queue, "done"),
			.redelivered = before->redelivered +
				       number_of(queue, "redelivered"),
			.stale = before->stale + number_of(queue, "stale"),
		};
		demo->is_idle &= number_of(queue, "done") ==
				 number_of(queue, "enqueued");
	}
	json_decref(answer);
	return 0;
}

int demo_petals_primary(struct demo *demo, struct cli_petal **ret_petal)
{
	json_t *answer = inquire(
		demo, "{\"op\":\"ring-primary\",\"name\":\"" DEMO_RING "\"}");
	uint64_t node = number_of(answer, "primary");

	json_decref(answer);
	if (node - 1 >= DEMO_PETALS)
		return demo_fail(demo, "the ring has no primary");
	*ret_petal = &demo->petals.at[node - 1];
	return 0;
}

/* After a look, requests go to the primary's node. */
static json_t *rings_at_primary(struct demo *demo)
{
	return demo_petals_look(demo) < 0 ? NULL
					  : inquire(demo, "{\"op\":\"rings\"}");
}

int demo_petals_ways(struct demo *demo)
{
	json_t *answer = rings_at_primary(demo), *ring, *member;
	const char *first = NULL;
	size_t i;

	if (answer == NULL)
		return -1;
	strcpy(demo->way, "unknown");
	ring = json_array_get(json_object_get(answer, "rings"), 0);
	json_array_foreach (json_object_get(ring, "members"), i, member) {
		const char *way =
			json_string_value(json_object_get(member, "way"));

		if (way != NULL && first == NULL)
			snprintf(demo->way, sizeof(demo->way), "%s",
				 first = way);
		else if (way != NULL && strcmp(way, first) != 0)
			snprintf(demo->way, sizeof(demo->way), "%s and %s",
				 first, way);
	}
	json_decref(answer);
	return 0;
}

int demo_petals_whole(struct demo *demo, bool *ret_whole)
{
	json_t *answer = rings_at_primary(demo);
	json_t *ring, *member;
	size_t i;

	if (answer == NULL)
		return -1;
	*ret_whole = true;
	ring = json_array_get(json_object_get(answer, "rings"), 0);
	json_array_foreach (json_object_get(ring, "members"), i, member) {
		const char *state =
			json_string_value(json_object_get(member, "state"));

		if (state == NULL ||
		    (strcmp(state, "in") != 0 && strcmp(state, "self") != 0)) {
			*ret_whole = false;
			demo->petal_missed |= demo->petal_killed &&
					      number_of(member, "node") ==
						      demo->victim + 1;
		}
	}
	/* At first nobody may have noticed that a petal is gone. */
	if (demo_petals_is_kill_unseen(demo))
		*ret_whole = false;
	json_decref(answer);
	return 0;
}

void demo_petals_close(struct demo *demo)
{
	petal_client_close(demo->client);
	demo->client = NULL;
	cli_petals_close(&demo->petals);
}
