/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the report of report.h. */
#include "fabric/router/private.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fabric/router/fault.h"
#include "fabric/router/gates.h"
#include "fabric/router/network.h"
#include "fabric/router/report.h"
#include "shm/crc32c.h"

/* A link has a problem if its peer has owed an answer for so long. */
#define SILENCE_NS PETAL_S(2)
#define COPY(to, from) router_text_copy(to, sizeof(to), from, strlen(from))

static struct router_link_report *row_find(struct router_report *report,
					   const char *node, bool is_dialled)
{
	struct router_link_report *row = report->links;

	while (row < report->links + report->count &&
	       (row->is_dialled != is_dialled || row->is_neighbour ||
		strcmp(row->node, node) != 0))
		row++;
	if (row == report->links + ROUTER_REPORT_LINKS_MAX)
		return NULL;
	if (row == report->links + report->count) {
		report->count++;
		COPY(row->node, node);
		row->is_dialled = is_dialled;
	}
	return row;
}

static void link_add(struct router_report *report, struct router_link *link,
		     uint64_t since_ns)
{
	struct router_link_report *row =
		row_find(report, link->peer ? link->peer->node : link->node,
			 link->peer != NULL);
	/* An early report must not turn a greeting into a high rate. */
	double seconds = since_ns < PETAL_S(1) ? 1 : (double)since_ns / 1e9;

	if (!row)
		return;
	row->connections += link->state == LINK_UP;
	row->sent_bytes += link->sent;
	row->received_bytes += link->received;
	row->sent_rate +=
		(uint64_t)((double)(link->sent - link->sent_before) / seconds);
	row->received_rate +=
		(uint64_t)((double)(link->received - link->received_before) /
			   seconds);
	link->sent_before = link->sent;
	link->received_before = link->received;
	if (link->lane > 0 && row->carrier[0])
		return;
	COPY(row->address,
	     link->peer ? link->peer->place.text : link->stream->address);
	COPY(row->carrier, link->peer ? link->peer->place.carrier->name
				      : link->stream->carrier->name);
	COPY(row->problem, link->state == LINK_UP ? ""
			   : link->err            ? link->text
						  : "it has not answered yet");
	row->is_up = link->state == LINK_UP;
	if (row->is_up && link_silence_ns(link) >= SILENCE_NS)
		snprintf(
			row->problem, sizeof(row->problem),
			"it has not answered for %u s: it is cut off, suspended or busy",
			(unsigned)(link_silence_ns(link) / PETAL_S(1)));
	row->is_encrypted = row->is_up && link->wire.session;
	row->round_trip_ns = link->round_trip_ns;
}

static void neighbour_add(struct router_report *report,
			  const struct router_link *link)
{
	struct router_link_report *row = &report->links[report->count];

	if (report->count == ROUTER_REPORT_LINKS_MAX)
		return;
	report->count++;
	row->is_neighbour = true;
	COPY(row->node, link->node);
	COPY(row->address, link->gossip.card.address);
	row->round_trip_ns = link->round_trip_ns;
}

static void mirror_add(struct router_report *report,
		       const struct router_mirror *mirror)
{
	struct router_link_report *row = row_find(
		report,
		mirror->is_near ? mirror->name.node : mirror->link->node,
		mirror->is_near);
	uint64_t waiting = mirror->is_near ? petal_far_backlog(mirror->watch)
					   : 0;
	/* Requests and answers get their credit late, because nobody waits for it. */
	uint64_t unconfirmed =
		mirror->end && mirror->step.mark_count
			? mirror->step.sent - mirror->step.confirmed
			: 0;
	uint64_t held = mirror->end ? mirror->step.received - mirror->step.taken
				    : 0;

	if (!row)
		return;
	if (waiting + unconfirmed + held >
	    row->waiting + row->unconfirmed_bytes + row->held_bytes)
		COPY(row->channel,
		     mirror->is_near ? mirror->name.name : mirror->file);
	row->channels++;
	row->waiting += waiting;
	row->unconfirmed_bytes += unconfirmed;
	row->held_bytes += held;
	if (mirror->is_near && !mirror->peer)
		COPY(row->problem, "the router does not know this node");
	else if (!mirror->end && !row->problem[0] &&
		 mirror->due_ns > mirror->router->now_ns + PETAL_MS(10))
		COPY(row->problem, mirror->text);
}

/* A gate counts as a channel with the name of its called process. */
static void gate_add(struct router_report *report,
		     const struct router_gate *gate)
{
	struct router_link_report *row =
		gate->step.is_joined
			? row_find(report, gate->node, gate->step.is_near)
			: NULL;
	uint64_t held = gate->step.held_bytes;
	/* Fewer bytes get their credit late, because nobody waits for it. */
	uint64_t unconfirmed = gate->step.unconfirmed_bytes < GATE_CREDIT_BYTES
				       ? 0
				       : gate->step.unconfirmed_bytes;

	if (!row)
		return;
	if (unconfirmed + held >
	    row->waiting + row->unconfirmed_bytes + row->held_bytes)
		COPY(row->channel,
		     gate->step.is_near ? gate->step.there : gate->step.here);
	row->channels++;
	row->unconfirmed_bytes += unconfirmed;
	row->held_bytes += held;
}

/* Returns 0 or a negative errno. A hugetlbfs has no write(2), and maps only whole pages. */
static int store(int fd, const void *report, size_t bytes)
{
	struct stat file;
	size_t mapped;
	void *memory;

	if (pwrite(fd, report, bytes, 0) >= 0)
		return 0;
	if (errno != EINVAL || fstat(fd, &file) < 0)
		return -errno;
	mapped = roundup(bytes, (size_t)file.st_blksize);
	/* A page that is missing would otherwise raise SIGBUS. */
	if (fallocate(fd, 0, 0, (off_t)mapped) < 0)
		return -errno;
	memory = mmap(NULL, mapped, PROT_WRITE, MAP_SHARED, fd, 0);
	if (memory == MAP_FAILED)
		return -errno;
	memcpy(memory, report, bytes);
	munmap(memory, mapped);
	return 0;
}

void status_write(struct petal_router *router)
{
	uint64_t since_ns = router->now_ns - router->status_ns + 1;
	const size_t checked = offsetof(struct router_report, count);
	struct router_report *report;
	size_t bytes = sizeof(*report);
	struct stat door;
	int err;

	if (router->relay)
		return;
	router->is_removed = fstat(router->door_fd, &door) == 0 &&
			     door.st_nlink == 0;
	for (const struct router_link *link = router->links; link;
	     link = link->next)
		bytes += sizeof(report->links[0]);
	for (const struct router_mirror *mirror = router->mirrors; mirror;
	     mirror = mirror->next)
		bytes += mirror->is_near && !mirror->peer
				 ? sizeof(report->links[0])
				 : 0;
	report = calloc(1, bytes + ROUTER_RULES_MAX *
					   sizeof(struct router_rule_report));
	if (!report)
		return;
	router->status_ns = router->now_ns;
	router->has_new_link = false;
	report->magic = ROUTER_REPORT_MAGIC;
	report->pid = (uint32_t)getpid();
	report->written_ns = petal_clock_now_ns();
	report->refusals = router->refusals;
	COPY(report->node, router->node);
	network_report(router, &report->network);
	for (struct router_link *link = router->links; link;
	     link = link->next) {
		if (network_is_neighbour(link))
			neighbour_add(report, link);
		else if (link->lane < ROUTER_LANE_OVERLAY && !link->twin &&
			 (link->peer || link->state == LINK_UP))
			link_add(report, link, since_ns);
	}
	for (const struct router_mirror *mirror = router->mirrors; mirror;
	     mirror = mirror->next) {
		if (mirror->watch)
			mirror_add(report, mirror);
	}
	for (const struct router_gate *gate =
		     router->gates ? router->gates->first : NULL;
	     gate; gate = gate->next)
		gate_add(report, gate);
	report->rule_count = faults_report(router, router_report_rules(report));
	bytes = router_report_bytes(report);
	report->crc = petal_crc32c(0, (const uint8_t *)report + checked,
				   bytes - checked);
	err = store(router->status_fd, report, bytes);
	/* After a failure, monitors see that the report is old. */
	if (err < 0)
		router_say_refusal(router,
				   "cannot write the router's status: %s",
				   petal_strerror(err));
	free(report);
}
