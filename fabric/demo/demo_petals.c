/* SPDX-License-Identifier: Apache-2.0 */
#include <errno.h>
#include <string.h>

#include "fabric/client.h"
#include "fabric/demo/demo.h"
#include "shm/clock.h"
#include "shm/error.h"

#define START_NS PETAL_S(300) /* only ends a hang */
#define LOOK_NS PETAL_MS(20)
#define DATA_BYTES (UINT64_C(16) << 20)
#define SLOTS PETAL_SPEC_SLOTS
#define LEASE_NS PETAL_S(5)

int demo_petals_poll(struct demo *demo)
{
	return cli_petals_poll(&demo->petals) < 0
		       ? demo_fail(demo, "%s", demo->petals.error)
		       : 0;
}

static void pause_for_petals(struct demo *demo)
{
	demo_pause(demo, petal_supervisor_fd(demo->petals.supervisor), LOOK_NS);
}

static int wait_attached(struct demo *demo)
{
	uint64_t end_ns = petal_clock_now_ns() + START_NS;
	int err;

	do {
		if (demo_petals_poll(demo) < 0 || demo_is_interrupted(demo))
			return -1;
		err = petal_node_attach(demo->petals.at[0].dir, &demo->node);
		if (err == 0) {
			demo->attached = true;
			return 0;
		}
		pause_for_petals(demo);
	} while (petal_clock_now_ns() < end_ns);
	return demo_fail(demo, "petald '%s' did not become ready: %s",
			 demo->petals.at[0].name, petal_strerror(err));
}

/* The node's own sentence, if it had one. */
static const char *reason(const struct demo *demo, int err)
{
	return demo->node.error[0] != '\0' ? demo->node.error
					   : petal_strerror(err);
}

/*
 * The error may say no more than that the node's log has the reason. The log is
 * removed with the demo, so the reason is told here.
 */
static int fail_ring(struct demo *demo, int err)
{
	static const char cannot[] = "petald: cannot ";
	char error[CLI_PETAL_ERROR_BYTES];

	cli_petal_last_error(&demo->petals.at[0], error);
	return demo_fail(demo, "cannot make the ring: %s",
			 strncmp(error, cannot, sizeof(cannot) - 1) == 0
				 ? error
				 : reason(demo, err));
}

static int create_ring(struct demo *demo)
{
	static const struct petal_node_queue queues[] = {
		{ DEMO_QUEUE_IN, SLOTS, LEASE_NS, 0, 0 },
		{ DEMO_QUEUE_OUT, SLOTS, LEASE_NS, 0, 0 },
	};
	uint64_t end_ns = petal_clock_now_ns() + START_NS;
	int err;

	do {
		if (demo_petals_poll(demo) < 0 || demo_is_interrupted(demo))
			return -1;
		err = petal_ring_create(&demo->node, DEMO_RING, DATA_BYTES,
					queues, 2);
		if (err == 0 || err == -EEXIST)
			return 0;
		if (err != -PETAL_ENOQUORUM && err != -PETAL_EUNKNOWN &&
		    err != -EAGAIN)
			break;
		pause_for_petals(demo);
	} while (petal_clock_now_ns() < end_ns);
	return fail_ring(demo, err);
}

int demo_petals_open(struct demo *demo)
{
	int err;

	demo_progress(demo, "starting three nodes");
	if (cli_petals_open(&demo->petals, demo->dir, demo->options.provider,
			    demo->options.address, DATA_BYTES, false) < 0)
		return demo_fail(demo, "%s", demo->petals.error);
	if (wait_attached(demo) < 0 || create_ring(demo) < 0)
		return -1;
	err = petal_ring_open(&demo->node, DEMO_RING, &demo->ring);
	if (err < 0)
		return demo_fail(demo, "cannot open the ring: %s",
				 reason(demo, err));
	demo->opened = true;
	return 0;
}

int demo_petals_follow(struct demo *demo)
{
	uint64_t end_ns = petal_clock_now_ns() + START_NS;
	const char *dirs[DEMO_PETALS];
	int err;

	cli_petals_dirs(&demo->petals, dirs);
	petal_ring_close(&demo->ring);
	petal_node_detach(&demo->node);
	demo->opened = demo->attached = false;
	do {
		if (demo_petals_poll(demo) < 0 || demo_is_interrupted(demo))
			return -1;
		err = petal_ring_find(dirs, DEMO_PETALS, DEMO_RING,
				      petal_clock_now_ns() + LOOK_NS,
				      &demo->node, &demo->ring);
	} while (err == -ETIMEDOUT && petal_clock_now_ns() < end_ns);
	if (err < 0)
		return demo_fail(demo,
				 "no node took over from the killed primary: "
				 "%s",
				 petal_strerror(err));
	demo->opened = demo->attached = true;
	return 0;
}

int demo_petals_whole(struct demo *demo, bool *ret_whole)
{
	json_t *answer, *ring, *member;
	size_t i;

	if (petal_ring_list(&demo->node, &answer) < 0)
		return demo_fail(demo, "the primary node does not answer");
	*ret_whole = true;
	ring = json_array_get(json_object_get(answer, "rings"), 0);
	json_array_foreach (json_object_get(ring, "members"), i, member) {
		const char *state =
			json_string_value(json_object_get(member, "state"));

		if (state == NULL ||
		    (strcmp(state, "in") != 0 && strcmp(state, "self") != 0))
			*ret_whole = false;
	}
	json_decref(answer);
	return 0;
}

void demo_petals_close(struct demo *demo)
{
	if (demo->opened)
		petal_ring_close(&demo->ring);
	if (demo->attached)
		petal_node_detach(&demo->node);
	demo->opened = false;
	demo->attached = false;
	cli_petals_close(&demo->petals);
}
