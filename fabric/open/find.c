/* SPDX-License-Identifier: Apache-2.0 */
/* Opens a ring of fabric/ring.h where its primary is: in this host's memory, or by a client. */
#include <errno.h>
#include <jansson.h>
#include <sys/param.h>
#include <time.h>

#include "fabric/open/far.h"
#include "fabric/ring/attach.h"
#include "shm/clock.h"
#include "shm/kernel/packet.h"

/* The first and the longest pause before all nodes are asked again. */
#define FIND_NS PETAL_MS(1)
#define FIND_MAX_NS PETAL_MS(20)
/* The least time for a connection to another host, even at the deadline. */
#define FAR_NS PETAL_S(1)

/* The arguments of a search, for the client of a far ring. */
struct search {
	const char *const *dirs;
	unsigned dir_count;
	const char *name;
	uint64_t deadline_ns;
};

/* @far: the ring may be at another host */
static int open_ring(struct petal_node *node, const struct search *search,
		     bool far, struct petal_ring *ret_ring)
{
	json_t *request, *answer;
	int fds[3];
	int err;

	request = json_pack("{s:s, s:s, s:b}", "op", "ring-open", "name",
			    search->name, "far", far);
	if (request == NULL)
		return -EINVAL;
	err = petal_node_request(node, request, fds, 3, &answer);
	json_decref(request);
	if (err < 0)
		return err;
	if (json_object_get(answer, "address") == NULL) {
		err = petal_ring_enter(node, search->name, answer, fds,
				       ret_ring);
	} else {
		petal_packet_close(fds, 3);
		err = ring_far_open(
			node, search->dirs, search->dir_count, search->name,
			MAX(search->deadline_ns, petal_clock_now_ns() + FAR_NS),
			ret_ring);
	}
	json_decref(answer);
	return err;
}

int petal_ring_open(struct petal_node *node, const char *name,
		    struct petal_ring *ret_ring)
{
	const char *dir = node->dir;
	const struct search search = {
		&dir, 1, name, petal_clock_now_ns() + PETAL_NODE_REQUEST_NS
	};

	return open_ring(node, &search, true, ret_ring);
}

static int find_at(const char *dir, const struct search *search, bool far,
		   uint64_t patience_ns, struct petal_node *ret_node,
		   struct petal_ring *ret_ring)
{
	int err = petal_node_attach_within(dir, patience_ns, ret_node);

	if (err < 0)
		return err;
	err = open_ring(ret_node, search, far, ret_ring);
	if (err < 0)
		petal_node_detach(ret_node);
	return err;
}

/*
 * Whether the error may go away in time: another node becomes the primary, or a
 * node starts.
 */
static bool may_change(int err)
{
	switch (err) {
	case -EINVAL:
	case -EUSERS:
	case -EACCES:
	case -PETAL_EVERSION:
		return false;
	default:
		return true;
	}
}

/*
 * Asks each node once. Returns 0; an error that will not go away; -ETIMEDOUT if
 * a node has not answered in time; or else -EAGAIN.
 */
static int find_at_any(const struct search *search, bool far,
		       uint64_t patience_ns, struct petal_node *ret_node,
		       struct petal_ring *ret_ring)
{
	int outcome = -EAGAIN;

	for (unsigned i = 0; i < search->dir_count; i++) {
		int err = find_at(search->dirs[i], search, far, patience_ns,
				  ret_node, ret_ring);

		if (err == 0 || !may_change(err))
			return err;
		if (err == -ETIMEDOUT)
			outcome = err;
	}
	return outcome;
}

/*
 * A stopped node must not hide a primary that comes after it in @dirs, so the
 * nodes are asked briefly at first. But a slow node may be the primary, so
 * other hosts are tried only after each node has had its full time.
 */
int petal_ring_find(const char *const *dirs, unsigned dir_count,
		    const char *name, uint64_t deadline_ns,
		    struct petal_node *ret_node, struct petal_ring *ret_ring)
{
	const struct search search = { dirs, dir_count, name, deadline_ns };
	struct timespec pause = { .tv_nsec = (long)FIND_NS };
	uint64_t begin_ns = petal_clock_now_ns();

	if (dir_count == 0)
		return -EINVAL;
	ret_node->error[0] = '\0';
	for (;;) {
		uint64_t now_ns = petal_clock_now_ns();
		uint64_t spent_ns = now_ns - begin_ns;
		bool is_last = now_ns >= deadline_ns;
		bool is_patient = is_last || dir_count == 1 ||
				  spent_ns > PETAL_NODE_REQUEST_NS;
		uint64_t brief_ns =
			PETAL_NODE_BRIEF_NS + (is_patient ? 0 : spent_ns / 4);
		int err = -ETIMEDOUT;

		if (dir_count > 1)
			err = find_at_any(&search, false, brief_ns, ret_node,
					  ret_ring);
		if (err == -ETIMEDOUT && is_patient)
			err = find_at_any(&search, false, PETAL_NODE_REQUEST_NS,
					  ret_node, ret_ring);
		if (err == -EAGAIN || (err == -ETIMEDOUT && is_patient))
			err = find_at_any(&search, true, PETAL_NODE_REQUEST_NS,
					  ret_node, ret_ring);
		if (err == 0 || !may_change(err))
			return err;
		if (is_last)
			return -ETIMEDOUT;
		nanosleep(&pause, NULL);
		if (pause.tv_nsec < (long)FIND_MAX_NS)
			pause.tv_nsec += pause.tv_nsec / 4;
	}
}
