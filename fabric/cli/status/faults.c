/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/status/faults.h"

#include <errno.h>
#include <string.h>

#include "fabric/cli/common/json.h"
#include "shm/error.h"

/* A split is routine until its keys have waited so long. */
#define SPLIT_S 5LL
#define BUSY_PERCENT 80
#define IDLE_PERCENT 50
/* At a lower rate, the node is busy with something else. */
#define RECORDS_S_LEAST 50

#define SAY(status, kinds, ...) \
	cli_status_say(status, kinds, json_sprintf(__VA_ARGS__))

static bool has_no_place(const json_t *places)
{
	return cli_json_number(places, "limit") > 0 &&
	       cli_json_number(places, "open") >=
		       cli_json_number(places, "limit");
}

/* --- rings --- */

static void judge_member(struct cli_status *s,
			 const struct cli_status_ring *ring,
			 const struct cli_status_member *member)
{
	const char *name = ring->name, *node = member->node.name;
	bool is_up = member->node.state == CLI_NODE_UP;
	bool is_away = strcmp(member->state, "away") == 0;
	unsigned kinds = CLI_FAULT_COPIES;

	if (member->node.is_client)
		SAY(s, kinds,
		    "ring %s still has a copy on client %s: 'petal node role%s %s "
		    "client' moves it",
		    name, node, s->dir_option, node);
	if (member->is_self)
		kinds |= CLI_FAULT_OWN;
	if (!is_up && member->node.is_announced)
		return;
	if (is_away && is_up && member->node.is_slow)
		SAY(s, kinds,
		    "ring %s: member %s is detached, because it is slow", name,
		    node);
	else if (is_away && is_up)
		SAY(s, kinds,
		    "ring %s: member %s is up, but has not joined it: see that node's log",
		    name, node);
	else if (is_away || member->is_unreachable)
		SAY(s, kinds, "ring %s: member %s is away", name, node);
	else if (strcmp(member->state, "catching up") == 0)
		SAY(s, kinds, "ring %s: member %s is still catching up", name,
		    node);
	else if (strcmp(member->disk, "failed") == 0)
		SAY(s, kinds, "ring %s: the disk of member %s has failed", name,
		    node);
	else if (strcmp(member->disk, "catching up") == 0)
		SAY(s, kinds,
		    "ring %s: the disk of member %s is still catching up", name,
		    node);
}

static void judge_copies(struct cli_status *s,
			 const struct cli_status_ring *ring)
{
	const char *domain = cli_ask_text(ring->json, "shared_domain");
	bool is_closed = ring->state == CLI_RING_CLOSED;
	const char *name = ring->name;

	CLI_STATUS_EACH (member, ring->members)
		judge_member(s, ring, member);
	if (cli_json_has(ring->json, "degraded"))
		SAY(s, CLI_FAULT_COPIES,
		    "ring %s is degraded, and has only two members", name);
	if (domain[0] != '\0')
		SAY(s, CLI_FAULT_OTHER,
		    "ring %s has two copies in domain %s, so that domain alone can "
		    "acknowledge messages, and its loss would close the ring",
		    name, domain);
	if (ring->is_untold && !is_closed)
		SAY(s,
		    CLI_FAULT_COPIES |
			    (strcmp(ring->role, "none") == 0 ? 0
							     : CLI_FAULT_OWN),
		    "ring %s: its primary %s has not said which members have "
		    "all records",
		    name, ring->primary.name);
	/* Without a primary, the registry says whose memory has all records. */
	if (is_closed && cli_json_is_false(ring->json, "memory_counts"))
		SAY(s, CLI_FAULT_OWN,
		    "ring %s is closed, and this node lacks its records", name);
}

static void judge_limit(struct cli_status *s, const char *ring,
			const struct cli_status_queue *queue)
{
	if (!cli_json_is_true(queue->json, "limit.reached"))
		return;
	if (queue->follows[0] == '\0')
		SAY(s, CLI_FAULT_CROWD,
		    "ring %s: the backlog of %s is at its limit, so its producers wait",
		    ring, queue->name);
	else
		SAY(s, CLI_FAULT_CROWD,
		    "ring %s: the backlog of the group %s is at its limit, so the "
		    "producers of %s wait until it is taken, purged or removed",
		    ring, queue->name, queue->follows);
}

/*
 * Whether busy workers may explain why nobody takes from a kind in one shard. They have turns of
 * that kind in other shards, or a long turn of any kind keeps their thread.
 */
static bool has_busy_workers(const struct cli_status *s,
			     const struct cli_status_queue *kind,
			     long long unserved_ns)
{
	CLI_STATUS_EACH (ring, s->rings) {
		if (strcmp(ring->whole_name, kind->ring) != 0)
			continue;
		CLI_STATUS_EACH (queue, cli_status_led(ring)->queues) {
			if (cli_json_number(queue->json, "oldest_lease_ns") >
				    unserved_ns / 2 ||
			    (queue->leased > 0 &&
			     strcmp(queue->name, kind->name) == 0))
				return true;
		}
	}
	return false;
}

static void judge_actors(struct cli_status *s, const char *ring,
			 const struct cli_status_queue *kind)
{
	const long long stuck = cli_json_number(kind->json, "stuck");
	const long long unserved_ns =
		cli_json_number(kind->json, "oldest_unserved_ns");

	if (unserved_ns >= 1000000000 &&
	    !has_busy_workers(s, kind, unserved_ns))
		SAY(s, CLI_FAULT_OTHER,
		    "ring %s: actors of the kind %s have messages, but no worker has taken "
		    "one for %lld s",
		    ring, kind->name, unserved_ns / 1000000000);
	if (stuck > 0)
		SAY(s, CLI_FAULT_OTHER,
		    "ring %s: %s%lld actor%s of the kind %s %s stuck on a message that "
		    "fails or needs other code: see 'petal actors%s --blocked %s %s'",
		    ring, kind->is_blocked_partial ? "at least " : "", stuck,
		    stuck == 1 ? "" : "s", kind->name,
		    stuck == 1 ? "is" : "are", s->dir_option, kind->ring,
		    kind->name);
}

static bool has_answered(const struct cli_status *s, json_int_t node)
{
	CLI_STATUS_EACH (other, s->others) {
		if (other->node.number == node)
			return !cli_json_has(other->json, "unknown");
	}
	return false;
}

static void judge_flow(struct cli_status *s, const struct cli_status_ring *ring)
{
	long long splitting_s =
		cli_json_number(ring->json, "splitting_ns") / 1000000000;
	bool is_led = ring->is_primary || ring->primary_says != NULL;
	bool needs_all = cli_json_is(ring->json, "level.now", "mem3") ||
			 cli_json_is(ring->json, "level.now", "disk3");
	const char *name = ring->name;

	if (splitting_s >= SPLIT_S)
		SAY(s, CLI_FAULT_STOP,
		    "the split of %s has taken %lld s so far, and the keys that move "
		    "wait until two members have their new shard on disk",
		    name, splitting_s);
	if (ring->state == CLI_RING_CLOSED && is_led)
		SAY(s, CLI_FAULT_STOP | CLI_FAULT_COPIES,
		    "ring %s is closed until enough members have the records of its "
		    "primary %s",
		    name, ring->primary.name);
	else if (ring->state == CLI_RING_CLOSED)
		SAY(s, CLI_FAULT_STOP | CLI_FAULT_COPIES,
		    "ring %s is closed, because it has no primary: "
		    "'petal recover%s %s' says why",
		    name, s->dir_option, name);
	else if (ring->state == CLI_RING_WAITING)
		SAY(s, CLI_FAULT_STOP | (ring->is_primary ? CLI_FAULT_OWN : 0),
		    "ring %s hands out no messages, because %s", name,
		    needs_all
			    ? "a member is away, and its level needs all three"
			    : "no other member answers its primary, so another primary "
			      "may have taken over");
	else if (!is_led && has_answered(s, ring->primary.number))
		SAY(s, CLI_FAULT_OTHER,
		    "ring %s: its queues are unknown, because its primary %s "
		    "has not told them",
		    name, ring->primary.name);
}

static void judge_room(struct cli_status *s, const struct cli_status_ring *ring)
{
	const struct cli_status_ring *led = cli_status_led(ring);
	const json_t *programs = json_object_get(led->json, "programs");
	const char *name = ring->name;

	if (cli_json_has(led->json, "unreadable_pack"))
		SAY(s, CLI_FAULT_OTHER,
		    "ring %s cannot read the pack %s of its backlog on any running "
		    "member: see petal recover at its primary",
		    name, cli_ask_text(led->json, "unreadable_pack"));
	else if (cli_json_is_true(led->json, "on_disk.unreadable"))
		SAY(s, CLI_FAULT_OTHER,
		    "ring %s cannot read a part of its backlog or history on any "
		    "running member: see petal recover at its primary",
		    name);
	if (led->is_full && cli_json_is_true(led->json, "disk_full"))
		SAY(s, CLI_FAULT_CROWD,
		    "ring %s and a member's disk are full, so its producers wait: "
		    "petal top shows the room of each node",
		    name);
	else if (led->is_full)
		SAY(s, CLI_FAULT_CROWD,
		    "ring %s is full, so its producers wait", name);
	if (cli_json_is(led->json, "cannot_grow", "ring_memory"))
		SAY(s, CLI_FAULT_CROWD,
		    "ring %s cannot grow, because a member has used up its ring_memory",
		    name);
	else if (cli_json_has(led->json, "cannot_grow"))
		SAY(s, CLI_FAULT_CROWD,
		    "ring %s cannot grow: the log of its primary %s says why",
		    name, ring->primary.name);
	CLI_STATUS_EACH (queue, led->queues)
		judge_limit(s, name, queue);
	CLI_STATUS_EACH (queue, led->queues)
		judge_actors(s, name, queue);
	if (has_no_place(programs))
		SAY(s, CLI_FAULT_CROWD,
		    "ring %s refuses further programs, because %lld have it "
		    "open",
		    name, cli_json_number(programs, "open"));
}

static void judge_ring(struct cli_status *s, const struct cli_status_ring *ring)
{
	const char *name = ring->name;

	judge_flow(s, ring);
	judge_room(s, ring);
	if (cli_json_is_true(ring->json, "restoring"))
		SAY(s, CLI_FAULT_OTHER,
		    "ring %s is closed until 'petal restore' has finished it: "
		    "if that has ended, run it again",
		    name);
	if (cli_json_is_true(ring->json, "stopped"))
		SAY(s, CLI_FAULT_OTHER,
		    "ring %s is stopped until 'petal restore' has replaced it: if that "
		    "has ended, run it again, or 'petal restore%s --abandon %s'",
		    name, s->dir_option, name);
	if (cli_json_is_true(ring->json, "loss_unconfirmed"))
		SAY(s, CLI_FAULT_OTHER,
		    "ring %s may have lost records: confirm that with "
		    "'petal recover%s --confirm-loss %s'",
		    name, s->dir_option, name);
	judge_copies(s, ring);
}

/* --- nodes --- */

static bool has_member(const struct cli_status_ring *ring, json_int_t node)
{
	CLI_STATUS_EACH (member, ring->members) {
		if (member->node.number == node)
			return true;
	}
	return false;
}

/* A node without rings has no copy that could be missing. */
static unsigned copies_of(const struct cli_status *s,
			  const struct cli_status_report *report)
{
	bool has_copy = false;

	CLI_STATUS_EACH (ring, s->rings)
		has_copy |= has_member(ring, report->node.number);
	CLI_STATUS_EACH (ring, s->unborn)
		has_copy |= has_member(ring, report->node.number);
	return has_copy ? CLI_FAULT_COPIES : 0;
}

/* Only the answering node's own faults make it not ready. */
static unsigned own(const struct cli_status *s,
		    const struct cli_status_report *report)
{
	return report == &s->self ? CLI_FAULT_OWN : 0;
}

static void judge_journal(struct cli_status *s,
			  const struct cli_status_report *report)
{
	const char *name = report->node.name;
	unsigned kinds = CLI_FAULT_STOP | copies_of(s, report);

	if (report->journal.is_hung)
		SAY(s, kinds | own(s, report),
		    "the disk of node %s hangs: it has finished no write for "
		    "%lld s",
		    name, report->journal.hung_ns / 1000000000);
	else if (report->journal.is_frozen)
		SAY(s, kinds | own(s, report),
		    "the journal of node %s has stopped after a write error",
		    name);
	if (report->journal.is_full)
		SAY(s, kinds,
		    "the journal of node %s is full, so levels disk2 and "
		    "disk3 wait",
		    name);
	else if (report->journal.refuses)
		SAY(s, CLI_FAULT_CROWD | copies_of(s, report),
		    "the journal of node %s is full, so new messages wait "
		    "until takers have finished others, or its disk has more room",
		    name);
	if (report->journal.keeps_damaged)
		SAY(s, CLI_FAULT_OTHER,
		    "node %s keeps a damaged journal as journal.damaged", name);
}

static void judge_registry(struct cli_status *s,
			   const struct cli_status_report *report)
{
	const char *name = report->node.name;

	if (report->registry_err == -ESTALE)
		SAY(s, CLI_FAULT_OTHER | own(s, report),
		    "the registry has stopped on node %s: its history and "
		    "the leader's have diverged",
		    name);
	else if (report->registry_err != 0)
		SAY(s, CLI_FAULT_OTHER | own(s, report),
		    "the registry has stopped on node %s: %s", name,
		    petal_strerror(report->registry_err));
	if (report->lacks_vote)
		SAY(s, CLI_FAULT_COPIES | own(s, report),
		    "node %s has no vote in the registry yet: do not stop "
		    "another node until it has one",
		    name);
	if (report == &s->self && report->is_leaderless)
		SAY(s, CLI_FAULT_OTHER,
		    "the registry has no leader, so no ring can be created or "
		    "recovered");
	if (report->lacks_list)
		SAY(s, CLI_FAULT_COPIES | own(s, report),
		    "node %s has not read the registry's list of rings yet",
		    name);
	if (report->stale_address[0] != '\0')
		SAY(s, CLI_FAULT_OTHER | own(s, report),
		    "node %s has a wrong address: %s", name,
		    report->stale_address);
}

static void judge_lineage(struct cli_status *s,
			  const struct cli_status_report *report)
{
	const json_t *lineage = json_object_get(report->json, "lineage"),
		     *other;
	const char *name = report->node.name;
	size_t i;

	if (cli_json_is_true(lineage, "restored"))
		SAY(s, CLI_FAULT_COPIES | own(s, report),
		    "node %s runs with a restored directory, and has no vote "
		    "yet: 'petal recover --registry' on its host says why",
		    name);
	json_array_foreach (json_object_get(lineage, "refuses"), i, other)
		SAY(s, CLI_FAULT_COPIES,
		    "the histories of nodes %s and %s have diverged after a "
		    "restore or a recovery, so each may have messages that the other lacks",
		    name, cli_status_node(s, json_integer_value(other)).name);
}

static void judge_programs(struct cli_status *s,
			   const struct cli_status_report *report)
{
	const json_t *programs = json_object_get(report->json, "programs");
	const json_t *clients = json_object_get(report->json, "clients");
	const char *name = report->node.name;

	if (has_no_place(programs))
		SAY(s, CLI_FAULT_CROWD,
		    "node %s refuses further programs, because it has %lld "
		    "connections; process %lld has %lld of them",
		    name, cli_json_number(programs, "open"),
		    cli_json_number(programs, "most_pid"),
		    cli_json_number(programs, "most"));
	if (has_no_place(clients))
		SAY(s, CLI_FAULT_CROWD,
		    "node %s refuses further programs of other hosts, because "
		    "it serves %lld",
		    name, cli_json_number(clients, "open"));
	if (report->is_shut)
		SAY(s, CLI_FAULT_CROWD,
		    "programs of other hosts cannot connect to node %s: "
		    "restart its petald",
		    name);
	if (report->has_expired_certificate)
		SAY(s, CLI_FAULT_CROWD,
		    "the certificate of node %s has expired, so clients refuse that node",
		    name);
	if (report->has_deaf_relay)
		SAY(s, CLI_FAULT_CROWD,
		    "the relay of node %s cannot listen: its log says why",
		    name);
}

static void judge_front(struct cli_status *s,
			const struct cli_status_report *report)
{
	const json_t *front = json_object_get(report->json, "front"), *blocked;
	size_t i;

	if (cli_json_is_true(front, "keys_stale"))
		SAY(s, CLI_FAULT_CROWD | own(s, report),
		    "node %s refuses client keys, because no majority of the "
		    "registry's voters confirms them",
		    report->node.name);
	if (*cli_ask_text(front, "sqs_missing_key") != '\0')
		SAY(s, CLI_FAULT_OTHER,
		    "node %s cannot decrypt messages of SQS: its sqs_key lacks the key %.8s",
		    report->node.name, cli_ask_text(front, "sqs_missing_key"));
	json_array_foreach (json_object_get(front, "unreachable"), i, blocked) {
		struct cli_status_node node =
			cli_status_node(s, json_integer_value(blocked));

		SAY(s, CLI_FAULT_CROWD,
		    "clients cannot reach node %s as a primary: node %s gets no connection to %s",
		    node.name, report->node.name,
		    cli_ask_text(node.json, "clients"));
	}
}

static void judge_report(struct cli_status *s,
			 const struct cli_status_report *report)
{
	if (cli_json_has(report->json, "unknown") && !report->node.is_client)
		SAY(s, CLI_FAULT_OTHER | copies_of(s, report),
		    "the state of node %s is unknown, because %s",
		    report->node.name, cli_ask_text(report->json, "unknown"));
	judge_journal(s, report);
	judge_registry(s, report);
	judge_lineage(s, report);
	judge_programs(s, report);
	judge_front(s, report);
}

static void judge_node(struct cli_status *s, const struct cli_status_node *node)
{
	long long ahead_s =
		cli_json_number(node->json, "clock_ahead_ns") / 1000000000;
	bool is_silent = node->state == CLI_NODE_SILENT;

	if (cli_json_has(node->json, "refused"))
		SAY(s, CLI_FAULT_OTHER, "node %s is refused, because %s",
		    node->name, cli_ask_text(node->json, "refused"));
	else if ((is_silent || node->state == CLI_NODE_GONE) &&
		 !node->is_announced)
		SAY(s, CLI_FAULT_OTHER,
		    "node %s is %s, so its rings have fewer copies", node->name,
		    is_silent ? "silent" : "gone");
	if (node->is_slow)
		SAY(s, CLI_FAULT_OTHER,
		    "node %s is slow: its %s holds up the other members of a ring",
		    node->name, cli_ask_text(node->json, "slow_cause"));
	if (cli_json_is_true(node->json, "clock_wrong"))
		SAY(s, CLI_FAULT_OTHER,
		    "the clock of node %s, at %s, is %lld s %s the cluster's time: set it right",
		    node->name, cli_ask_text(node->json, "address"),
		    ahead_s < 0 ? -ahead_s : ahead_s,
		    ahead_s < 0 ? "behind" : "ahead of");
}

static void judge_majority(struct cli_status *s)
{
	unsigned voters = 0, up = 0;

	CLI_STATUS_EACH (node, s->nodes) {
		voters += node->votes;
		up += node->votes && node->state == CLI_NODE_UP;
	}
	if (voters > 0 && 2 * up <= voters)
		SAY(s, CLI_FAULT_OWN,
		    "node %s reaches only %u of the %u voters, expected a majority",
		    s->self.node.name, up, voters);
}

/* --- advice --- */

static bool has_time(const struct cli_status_report *report)
{
	return cli_json_has(report->json, "busy") && !report->node.is_client &&
	       cli_json_number(report->json, "busy.percent") <= IDLE_PERCENT;
}

static bool can_split(const struct cli_status_ring *ring)
{
	CLI_STATUS_EACH (queue, cli_status_led(ring)->queues) {
		if (queue->history != NULL)
			return false;
	}
	return !ring->is_splitting &&
	       ring->lanes.end != ring->lanes.first + 1 &&
	       strncmp(ring->name, "sqs-", strlen("sqs-")) != 0;
}

/* If several rings share the work, the balancer moves one of them. */
static void advise_node(struct cli_status *s,
			const struct cli_status_report *report)
{
	const json_t *busy = json_object_get(report->json, "busy");
	const struct cli_status_ring *ring =
		cli_status_ring(s, cli_ask_text(busy, "ring"));
	json_int_t rate = cli_json_number(busy, "ring_records_s");

	if (cli_json_number(busy, "percent") < BUSY_PERCENT ||
	    rate < RECORDS_S_LEAST ||
	    rate < cli_json_number(busy, "records_s") / 4 * 3 || ring == NULL ||
	    !can_split(ring) || ring->primary.number != report->node.number)
		return;
	SAY(s, 0,
	    "node %s is %lld %% busy as the primary of %s, while other nodes have "
	    "time: 'petal ring split%s %s' spreads its keys",
	    report->node.name, cli_json_number(busy, "percent"), ring->name,
	    s->dir_option, ring->name);
}

/* A split helps if one ring or shard keeps its primary busy, while another node has time. */
static void advise(struct cli_status *s)
{
	bool has_room = has_time(&s->self);

	CLI_STATUS_EACH (other, s->others)
		has_room |= has_time(other);
	if (!has_room)
		return;
	advise_node(s, &s->self);
	CLI_STATUS_EACH (other, s->others)
		advise_node(s, other);
}

void cli_faults_judge(struct cli_status *s)
{
	const json_t *name;
	size_t i;

	CLI_STATUS_EACH (node, s->nodes)
		judge_node(s, node);
	CLI_STATUS_EACH (ring, s->rings)
		judge_ring(s, ring);
	json_array_foreach (json_object_get(s->json, "replacing"), i, name) {
		if (json_is_string(name))
			SAY(s, CLI_FAULT_STOP,
			    "ring %s waits for petal restore --replace: if that has ended, "
			    "repeat it, or see petal restore --abandon",
			    json_string_value(name));
	}
	judge_report(s, &s->self);
	judge_majority(s);
	CLI_STATUS_EACH (other, s->others)
		judge_report(s, other);
	advise(s);
}
