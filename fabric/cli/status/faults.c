/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/status/faults.h"

#include <errno.h>
#include <stdarg.h>
#include <stdbool.h>
#include <string.h>
#include <time.h>

#include "fabric/cli/common/sharded.h"
#include "fabric/cli/common/survey.h"
#include "fabric/program/ask.h"
#include "shm/error.h"

/* Added to the kind of a fault that makes the node itself not ready. */
#define OWN (CLI_FAULTS_ALL + 1u)
/* A split is routine until its keys have waited so long. */
#define SPLIT_S 5LL

struct verdict {
	const json_t *answer;
	unsigned kinds; /* those that are wanted */
	json_t *sentences;
};

__attribute__((format(printf, 3, 4))) static void
say(struct verdict *v, unsigned kinds, const char *format, ...)
{
	va_list arguments;

	if ((v->kinds & kinds) == 0)
		return;
	va_start(arguments, format);
	json_array_append_new(v->sentences, json_vsprintf(format, arguments));
	va_end(arguments);
}

static long long number(const json_t *object, const char *key)
{
	return json_integer_value(json_object_get(object, key));
}

static bool is_true(const json_t *object, const char *key)
{
	return json_is_true(json_object_get(object, key));
}

/* A missing key is neither true nor false. */
static bool is_false(const json_t *object, const char *key)
{
	return json_is_false(json_object_get(object, key));
}

static bool is_text(const json_t *object, const char *key, const char *text)
{
	return strcmp(cli_ask_text(object, key), text) == 0;
}

static const json_t *find_node(const json_t *list, long long node)
{
	const json_t *object;
	size_t i;

	json_array_foreach (list, i, object) {
		if (number(object, "node") == node)
			return object;
	}
	return NULL;
}

static bool is_client(const struct verdict *v, const json_t *node)
{
	return is_text(find_node(json_object_get(v->answer, "nodes"),
				 number(node, "node")),
		       "role", "client");
}

static bool is_up(const struct verdict *v, const json_t *node)
{
	return is_true(find_node(json_object_get(v->answer, "nodes"),
				 number(node, "node")),
		       "up");
}

static bool is_slow(const struct verdict *v, const json_t *node)
{
	const json_t *line = find_node(json_object_get(v->answer, "nodes"),
				       number(node, "node"));

	return is_true(line, "slow") && is_true(line, "up");
}

static const char *name_of(const struct verdict *v, long long node)
{
	const json_t *line =
		find_node(json_object_get(v->answer, "nodes"), node);

	return line == NULL ? "?" : cli_ask_text(line, "name");
}

/* Whether an operator has announced that the node may be away. */
static bool is_announced(const struct verdict *v, const json_t *node)
{
	const json_t *absence, *balance = json_object_get(v->answer, "balance");
	size_t i;

	json_array_foreach (json_object_get(balance, "away"), i, absence) {
		if (is_text(absence, "name", name_of(v, number(node, "node"))))
			return true;
	}
	return false;
}

static bool has_no_place(const json_t *places)
{
	return number(places, "limit") > 0 &&
	       number(places, "open") >= number(places, "limit");
}

/* --- rings --- */

const char *cli_faults_member(const json_t *ring, const json_t *member)
{
	bool is_told = !is_text(ring, "role", "primary") &&
		       json_object_get(member, "at_primary") != NULL;

	return cli_ask_text(member, is_told ? "at_primary" : "state");
}

static bool is_closed(const json_t *ring)
{
	return !is_text(ring, "state", "open") || is_false(ring, "served") ||
	       is_text(ring, "role", "lost");
}

static bool needs_all(const json_t *ring)
{
	const json_t *level = json_object_get(ring, "level");

	return is_text(level, "now", "mem3") || is_text(level, "now", "disk3");
}

static bool is_untold(const json_t *ring)
{
	return !is_text(ring, "role", "primary") &&
	       json_object_get(json_array_get(json_object_get(ring, "members"),
					      0),
			       "at_primary") == NULL;
}

static void judge_member(struct verdict *v, const json_t *ring,
			 const json_t *member)
{
	const char *word = cli_faults_member(ring, member);
	const char *name = cli_ask_text(ring, "name");
	const char *node = name_of(v, number(member, "node"));
	unsigned kinds = CLI_FAULTS_COPIES;

	if (is_client(v, member))
		say(v, kinds,
		    "ring %s still has a copy on client %s: 'petal node role%s %s "
		    "client' moves it",
		    name, node, cli_ask_text(v->answer, "dir_option"), node);
	if (is_text(member, "state", "self"))
		kinds |= OWN;
	if (!is_up(v, member) && is_announced(v, member))
		return;
	if (strcmp(word, "away") == 0 && is_slow(v, member))
		say(v, kinds,
		    "ring %s: member %s is detached, because it is slow", name,
		    node);
	else if (strcmp(word, "away") == 0 && is_up(v, member))
		say(v, kinds,
		    "ring %s: member %s is up, but has not joined it: see that node's log",
		    name, node);
	else if (strcmp(word, "away") == 0 || is_text(member, "state", "away"))
		say(v, kinds, "ring %s: member %s is away", name, node);
	else if (strcmp(word, "catching up") == 0)
		say(v, kinds, "ring %s: member %s is still catching up", name,
		    node);
	else if (is_text(member, "disk", "failed"))
		say(v, kinds, "ring %s: the disk of member %s has failed", name,
		    node);
	else if (is_text(member, "disk", "catching up"))
		say(v, kinds,
		    "ring %s: the disk of member %s is still catching up", name,
		    node);
}

static void judge_copies(struct verdict *v, const json_t *ring)
{
	const char *name = cli_ask_text(ring, "name");
	const json_t *member;
	size_t i;

	json_array_foreach (json_object_get(ring, "members"), i, member)
		judge_member(v, ring, member);
	if (json_object_get(ring, "degraded") != NULL)
		say(v, CLI_FAULTS_COPIES,
		    "ring %s is degraded, and has only two members", name);
	if (!is_text(ring, "shared_domain", ""))
		say(v, CLI_FAULTS_OTHER,
		    "ring %s has two copies in domain %s, so that domain alone can "
		    "acknowledge messages, and its loss would close the ring",
		    name, cli_ask_text(ring, "shared_domain"));
	if (is_untold(ring) && !is_closed(ring))
		say(v,
		    CLI_FAULTS_COPIES |
			    (is_text(ring, "role", "none") ? 0 : OWN),
		    "ring %s: its primary %s has not said which members have "
		    "all records",
		    name, name_of(v, number(ring, "primary")));
	/* Without a primary, the registry says whose memory has all records. */
	if (is_closed(ring) && is_false(ring, "memory_counts"))
		say(v, OWN,
		    "ring %s is closed, and this node lacks its records", name);
}

static void judge_limits(struct verdict *v, const char *ring,
			 const json_t *queues)
{
	const json_t *queue;
	size_t i;

	json_array_foreach (queues, i, queue) {
		if (!is_true(json_object_get(queue, "limit"), "reached"))
			continue;
		if (json_object_get(queue, "follows") == NULL)
			say(v, CLI_FAULTS_CROWD,
			    "ring %s: the backlog of %s is at its limit, so its producers wait",
			    ring, cli_ask_text(queue, "name"));
		else
			say(v, CLI_FAULTS_CROWD,
			    "ring %s: the backlog of the group %s is at its limit, so the "
			    "producers of %s wait until it is taken, purged or removed",
			    ring, cli_ask_text(queue, "name"),
			    cli_ask_text(queue, "follows"));
	}
}

/*
 * Whether busy workers may explain why nobody takes from a kind in one shard. They have turns of
 * that kind in other shards, or a long turn of any kind keeps their thread.
 */
static bool has_busy_workers(const struct verdict *v, const char *name,
			     const json_t *kind)
{
	char other[PETAL_QUEUE_NAME_BYTES];
	const json_t *ring, *queue;
	size_t i, j;

	json_array_foreach (json_object_get(v->answer, "rings"), i, ring) {
		if (strcmp(cli_sharded_name(ring, other), name) != 0)
			continue;
		json_array_foreach (json_object_get(cli_survey_led(ring),
						    "queues"),
				    j, queue) {
			if (number(queue, "oldest_lease_ns") >
				    number(kind, "oldest_unserved_ns") / 2 ||
			    (number(queue, "leased") > 0 &&
			     is_text(queue, "name",
				     cli_ask_text(kind, "name"))))
				return true;
		}
	}
	return false;
}

static void judge_actors(struct verdict *v, const json_t *ring,
			 const json_t *queues)
{
	char text[PETAL_QUEUE_NAME_BYTES];
	const char *whole = cli_sharded_name(ring, text);
	const json_t *queue;
	size_t i;

	json_array_foreach (queues, i, queue) {
		const char *kind = cli_ask_text(queue, "name");
		const long long stuck = number(queue, "stuck");
		const long long unserved_s =
			number(queue, "oldest_unserved_ns") / 1000000000;

		if (unserved_s > 0 && !has_busy_workers(v, whole, queue))
			say(v, CLI_FAULTS_OTHER,
			    "ring %s: actors of the kind %s have messages, but no worker has taken "
			    "one for %lld s",
			    cli_ask_text(ring, "name"), kind, unserved_s);
		if (stuck > 0)
			say(v, CLI_FAULTS_OTHER,
			    "ring %s: %s%lld actor%s of the kind %s %s stuck on a message that "
			    "fails or needs other code: see 'petal actors%s --blocked %s %s'",
			    cli_ask_text(ring, "name"),
			    is_true(queue, "blocked_partial") ? "at least "
							      : "",
			    stuck, stuck == 1 ? "" : "s", kind,
			    stuck == 1 ? "is" : "are",
			    cli_ask_text(v->answer, "dir_option"), whole, kind);
	}
}

static void judge_ring(struct verdict *v, const json_t *ring)
{
	const char *name = cli_ask_text(ring, "name");
	const json_t *led = cli_survey_led(ring);
	const json_t *programs = json_object_get(led, "programs");
	const json_t *primary = find_node(json_object_get(v->answer, "others"),
					  number(ring, "primary"));

	if (cli_sharded_is_unborn(ring))
		return;
	if (number(ring, "splitting_ns") >= SPLIT_S * 1000000000)
		say(v, CLI_FAULTS_STOP,
		    "the split of %s has taken %lld s so far, and the keys that move "
		    "wait until two members have their new shard on disk",
		    name, number(ring, "splitting_ns") / 1000000000);
	if (is_closed(ring) && led != NULL)
		say(v, CLI_FAULTS_STOP | CLI_FAULTS_COPIES,
		    "ring %s is closed until enough members have the records of its "
		    "primary %s",
		    name, name_of(v, number(ring, "primary")));
	else if (is_closed(ring))
		say(v, CLI_FAULTS_STOP | CLI_FAULTS_COPIES,
		    "ring %s is closed, because it has no primary: "
		    "'petal recover%s %s' says why",
		    name, cli_ask_text(v->answer, "dir_option"), name);
	else if (is_false(led, "hands_out"))
		say(v,
		    CLI_FAULTS_STOP |
			    (is_text(ring, "role", "primary") ? OWN : 0),
		    "ring %s hands out no messages, because %s", name,
		    needs_all(ring)
			    ? "a member is away, and its level needs all three"
			    : "no other member answers its primary");
	else if (led == NULL && primary != NULL &&
		 json_object_get(primary, "unknown") == NULL)
		say(v, CLI_FAULTS_OTHER,
		    "ring %s: its queues are unknown, because its primary %s "
		    "has not told them",
		    name, cli_ask_text(primary, "name"));
	if (json_object_get(led, "unreadable_pack") != NULL)
		say(v, CLI_FAULTS_OTHER,
		    "ring %s cannot read the pack %s of its backlog on any running "
		    "member: see petal recover at its primary",
		    name, cli_ask_text(led, "unreadable_pack"));
	else if (is_true(json_object_get(led, "on_disk"), "unreadable"))
		say(v, CLI_FAULTS_OTHER,
		    "ring %s cannot read a part of its backlog or history on any "
		    "running member: see petal recover at its primary",
		    name);
	if (is_true(led, "full") && is_true(led, "disk_full"))
		say(v, CLI_FAULTS_CROWD,
		    "ring %s and a member's disk are full, so its producers wait: "
		    "petal top shows the room of each node",
		    name);
	else if (is_true(led, "full"))
		say(v, CLI_FAULTS_CROWD,
		    "ring %s is full, so its producers wait", name);
	if (is_text(led, "cannot_grow", "ring_memory"))
		say(v, CLI_FAULTS_CROWD,
		    "ring %s cannot grow, because a member has used up its ring_memory",
		    name);
	else if (json_object_get(led, "cannot_grow") != NULL)
		say(v, CLI_FAULTS_CROWD,
		    "ring %s cannot grow: the log of its primary %s says why",
		    name, name_of(v, number(ring, "primary")));
	judge_limits(v, name, json_object_get(led, "queues"));
	judge_actors(v, ring, json_object_get(led, "queues"));
	if (has_no_place(programs))
		say(v, CLI_FAULTS_CROWD,
		    "ring %s refuses further programs, because %lld have it "
		    "open",
		    name, number(programs, "open"));
	if (is_true(ring, "restoring"))
		say(v, CLI_FAULTS_OTHER,
		    "ring %s is closed until 'petal restore' has finished it: "
		    "if that has ended, run it again",
		    name);
	if (is_true(ring, "stopped"))
		say(v, CLI_FAULTS_OTHER,
		    "ring %s is stopped until 'petal restore' has replaced it: if that "
		    "has ended, run it again, or 'petal restore%s --abandon %s'",
		    name, cli_ask_text(v->answer, "dir_option"), name);
	if (is_true(ring, "loss_unconfirmed"))
		say(v, CLI_FAULTS_OTHER,
		    "ring %s may have lost records: confirm that with "
		    "'petal recover%s --confirm-loss %s'",
		    name, cli_ask_text(v->answer, "dir_option"), name);
	judge_copies(v, ring);
}

/* --- nodes --- */

/* A node without rings has no copy that could be missing. */
static unsigned copies_of(const struct verdict *v, const json_t *node)
{
	const json_t *ring;
	size_t i;

	json_array_foreach (json_object_get(v->answer, "rings"), i, ring) {
		if (find_node(json_object_get(ring, "members"),
			      number(node, "node")) != NULL)
			return CLI_FAULTS_COPIES;
	}
	return 0;
}

static void judge_journal(struct verdict *v, const json_t *node)
{
	const json_t *journal = json_object_get(node, "journal");
	const char *name = cli_ask_text(node, "name");
	unsigned kinds = CLI_FAULTS_STOP | copies_of(v, node);

	if (is_true(journal, "hung"))
		say(v, kinds | OWN,
		    "the disk of node %s hangs: it has finished no write for "
		    "%lld s",
		    name, number(journal, "hung_ns") / 1000000000);
	else if (is_true(journal, "frozen"))
		say(v, kinds | OWN,
		    "the journal of node %s has stopped after a write error",
		    name);
	if (is_true(journal, "full"))
		say(v, kinds,
		    "the journal of node %s is full, so levels disk2 and "
		    "disk3 wait",
		    name);
	else if (is_true(journal, "refuses"))
		say(v, CLI_FAULTS_CROWD | copies_of(v, node),
		    "the journal of node %s is full, so new messages wait "
		    "until takers have finished others, or its disk has more room",
		    name);
	if (is_true(journal, "damaged_kept"))
		say(v, CLI_FAULTS_OTHER,
		    "node %s keeps a damaged journal as journal.damaged", name);
}

static void judge_registry(struct verdict *v, const json_t *node)
{
	const json_t *registry = json_object_get(node, "registry");
	const char *name = cli_ask_text(node, "name");

	if (number(registry, "failed") == -ESTALE)
		say(v, CLI_FAULTS_OTHER | OWN,
		    "the registry has stopped on node %s: its history and "
		    "the leader's have diverged",
		    name);
	else if (number(registry, "failed") != 0)
		say(v, CLI_FAULTS_OTHER | OWN,
		    "the registry has stopped on node %s: %s", name,
		    petal_strerror((int)number(registry, "failed")));
	if (is_true(registry, "joins") && !is_client(v, node))
		say(v, CLI_FAULTS_COPIES | OWN,
		    "node %s has no vote in the registry yet: do not stop "
		    "another node until it has one",
		    name);
	if (node == v->answer && json_is_object(registry) &&
	    number(registry, "leader") == 0)
		say(v, CLI_FAULTS_OTHER,
		    "the registry has no leader, so no ring can be created or "
		    "recovered");
	if (is_false(node, "complete"))
		say(v, CLI_FAULTS_COPIES | OWN,
		    "node %s has not read the registry's list of rings yet",
		    name);
	if (!is_text(node, "stale_address", ""))
		say(v, CLI_FAULTS_OTHER | OWN,
		    "node %s has a wrong address: %s", name,
		    cli_ask_text(node, "stale_address"));
}

static void judge_lineage(struct verdict *v, const json_t *node)
{
	const json_t *lineage = json_object_get(node, "lineage"), *other;
	const char *name = cli_ask_text(node, "name");
	size_t i;

	if (is_true(lineage, "restored"))
		say(v, CLI_FAULTS_COPIES | OWN,
		    "node %s runs with a restored directory, and has no vote "
		    "yet: 'petal recover --registry' on its host says why",
		    name);
	json_array_foreach (json_object_get(lineage, "refuses"), i, other)
		say(v, CLI_FAULTS_COPIES,
		    "the histories of nodes %s and %s have diverged after a "
		    "restore or a recovery, so each may have messages that the other lacks",
		    name, name_of(v, json_integer_value(other)));
}

static void judge_programs(struct verdict *v, const json_t *node)
{
	const json_t *programs = json_object_get(node, "programs");
	const json_t *clients = json_object_get(node, "clients");
	long long expires_s =
		number(json_object_get(node, "front"), "certificate_expires_s");
	const char *name = cli_ask_text(node, "name");

	if (has_no_place(programs))
		say(v, CLI_FAULTS_CROWD,
		    "node %s refuses further programs, because it has %lld "
		    "connections; process %lld has %lld of them",
		    name, number(programs, "open"),
		    number(programs, "most_pid"), number(programs, "most"));
	if (has_no_place(clients))
		say(v, CLI_FAULTS_CROWD,
		    "node %s refuses further programs of other hosts, because "
		    "it serves %lld",
		    name, number(clients, "open"));
	if (json_is_object(clients) && number(clients, "minders") == 0)
		say(v, CLI_FAULTS_CROWD,
		    "programs of other hosts cannot connect to node %s: "
		    "restart its petald",
		    name);
	if (expires_s != 0 && expires_s < time(NULL))
		say(v, CLI_FAULTS_CROWD,
		    "the certificate of node %s has expired, so clients refuse that node",
		    name);
	if (is_false(json_object_get(clients, "relay"), "listens"))
		say(v, CLI_FAULTS_CROWD,
		    "the relay of node %s cannot listen: its log says why",
		    name);
}

static void judge_front(struct verdict *v, const json_t *node)
{
	const json_t *front = json_object_get(node, "front"), *blocked;
	size_t i;

	if (is_true(front, "keys_stale"))
		say(v, CLI_FAULTS_CROWD | OWN,
		    "node %s refuses client keys, because no majority of the "
		    "registry's voters confirms them",
		    cli_ask_text(node, "name"));
	if (!is_text(front, "sqs_missing_key", ""))
		say(v, CLI_FAULTS_OTHER,
		    "node %s cannot decrypt messages of SQS: its sqs_key lacks the key %.8s",
		    cli_ask_text(node, "name"),
		    cli_ask_text(front, "sqs_missing_key"));
	json_array_foreach (json_object_get(front, "unreachable"), i, blocked) {
		const json_t *line =
			find_node(json_object_get(v->answer, "nodes"),
				  json_integer_value(blocked));

		say(v, CLI_FAULTS_CROWD,
		    "clients cannot reach node %s as a primary: node %s gets no connection to %s",
		    cli_ask_text(line, "name"), cli_ask_text(node, "name"),
		    cli_ask_text(line, "clients"));
	}
}

static void judge_clock(struct verdict *v, const json_t *node)
{
	long long ahead_s = number(node, "clock_ahead_ns") / 1000000000;

	if (is_true(node, "clock_wrong"))
		say(v, CLI_FAULTS_OTHER,
		    "the clock of node %s, at %s, is %lld s %s the cluster's time: set it right",
		    cli_ask_text(node, "name"), cli_ask_text(node, "address"),
		    ahead_s < 0 ? -ahead_s : ahead_s,
		    ahead_s < 0 ? "behind" : "ahead of");
}

static void judge_majority(struct verdict *v)
{
	unsigned voters = 0, up = 0;
	const json_t *node;
	size_t i;

	json_array_foreach (json_object_get(v->answer, "nodes"), i, node) {
		voters += is_true(node, "votes");
		up += is_true(node, "votes") && is_true(node, "up");
	}
	if (voters > 0 && 2 * up <= voters)
		say(v, OWN,
		    "node %s reaches only %u of the %u voters, expected a majority",
		    cli_ask_text(v->answer, "name"), up, voters);
}

static void judge_node(struct verdict *v, const json_t *node)
{
	if (json_object_get(node, "unknown") != NULL && !is_client(v, node))
		say(v, CLI_FAULTS_OTHER | copies_of(v, node),
		    "the state of node %s is unknown, because %s",
		    cli_ask_text(node, "name"), cli_ask_text(node, "unknown"));
	judge_journal(v, node);
	judge_registry(v, node);
	judge_lineage(v, node);
	judge_programs(v, node);
	judge_front(v, node);
}

json_t *cli_faults(const json_t *answer, unsigned kinds)
{
	struct verdict v = { answer, kinds, json_array() };
	const json_t *object;
	size_t i;

	json_array_foreach (json_object_get(answer, "nodes"), i, object) {
		if (json_object_get(object, "refused") != NULL)
			say(&v, CLI_FAULTS_OTHER,
			    "node %s is refused, because %s",
			    cli_ask_text(object, "name"),
			    cli_ask_text(object, "refused"));
		else if (!is_true(object, "up") &&
			 !is_text(object, "role", "client") &&
			 !is_announced(&v, object))
			say(&v, CLI_FAULTS_OTHER,
			    "node %s is %s, so its rings have fewer copies",
			    cli_ask_text(object, "name"),
			    is_text(object, "state", "silent") ? "silent"
							       : "gone");
		if (is_true(object, "slow"))
			say(&v, CLI_FAULTS_OTHER,
			    "node %s is slow: its %s holds up the other members of a ring",
			    cli_ask_text(object, "name"),
			    cli_ask_text(object, "slow_cause"));
		judge_clock(&v, object);
	}
	json_array_foreach (json_object_get(answer, "rings"), i, object)
		judge_ring(&v, object);
	json_array_foreach (json_object_get(answer, "replacing"), i, object) {
		if (json_is_string(object))
			say(&v, CLI_FAULTS_STOP,
			    "ring %s waits for petal restore --replace: if that has ended, "
			    "repeat it, or see petal restore --abandon",
			    json_string_value(object));
	}
	judge_node(&v, answer);
	judge_majority(&v);
	v.kinds &= ~OWN;
	json_array_foreach (json_object_get(answer, "others"), i, object)
		judge_node(&v, object);
	return v.sentences;
}

json_t *cli_faults_own(const json_t *answer)
{
	return cli_faults(answer, OWN);
}
