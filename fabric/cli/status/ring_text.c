/* SPDX-License-Identifier: Apache-2.0 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "fabric/cli/backup/chain.h"
#include "fabric/cli/common/survey.h"
#include "fabric/cli/status/faults.h"
#include "fabric/cli/status/overview.h"
#include "fabric/cli/status/text.h"
#include "fabric/config/retention.h"
#include "fabric/config/ring_config.h"
#include "fabric/program/ask.h"
#include "shm/clock.h"

static bool is_primary(const json_t *ring)
{
	return strcmp(text(ring, "role"), "primary") == 0;
}

/* Whether only the primary knows who is in, and it has not said. */
static bool is_untold(const json_t *ring)
{
	const json_t *first =
		json_array_get(json_object_get(ring, "members"), 0);

	return !is_primary(ring) &&
	       json_object_get(first, "at_primary") == NULL;
}

/* The node knows no ring, because it has still to hear from the registry. */
static bool is_unheard(const json_t *answer)
{
	return json_array_size(json_object_get(answer, "rings")) == 0 &&
	       json_is_false(json_object_get(answer, "complete"));
}

static void print_members(const json_t *ring)
{
	json_t *member;
	size_t i;

	json_array_foreach (json_object_get(ring, "members"), i, member) {
		int64_t out_s = number(member, "out_ns") / 1000000000;
		const char *word = cli_faults_member(ring, member);
		bool is_self = strcmp(text(member, "state"), "self") == 0;

		printf("%snode %" PRId64 " %s", i == 0 ? "" : ", ",
		       number(member, "node"), is_self ? "self" : word);
		if (is_self && strcmp(word, "self") != 0 &&
		    strcmp(word, "in") != 0)
			printf(" (%s)", word);
		if (strcmp(word, "catching up") != 0 &&
		    json_object_get(member, "disk") != NULL &&
		    strcmp(text(member, "disk"), "in") != 0)
			printf(" (disk %s)", text(member, "disk"));
		if (number(member, "follows") > 0)
			printf(" in place of node %" PRId64,
			       number(member, "follows"));
		if (out_s > 0)
			printf(" for %" PRId64 " s", out_s);
	}
	putchar('\n');
	if (is_untold(ring) && json_is_true(json_object_get(ring, "served")))
		printf("  node %" PRId64
		       " is the primary, and has not said yet which members are in\n",
		       number(ring, "primary"));
}

static bool is_on_shared_host(const json_t *ring, int64_t node)
{
	const json_t *one;
	size_t i;

	json_array_foreach (json_object_get(ring, "shared_host"), i, one) {
		if (json_integer_value(one) == node)
			return true;
	}
	return false;
}

/* A primary of an earlier release names no ways. */
static void print_ways(const json_t *ring)
{
	bool has_any = false, has_fallen_back = false;
	unsigned on_device = 0;
	const json_t *member;
	size_t i;

	json_array_foreach (json_object_get(ring, "members"), i, member) {
		if (json_object_get(member, "way") == NULL)
			continue;
		printf("%s %s to node %" PRId64,
		       has_any ? "," : "  ways:", text(member, "way"),
		       number(member, "node"));
		has_any = true;
		on_device += strcmp(text(member, "way"), "device") == 0;
		has_fallen_back |=
			strcmp(text(member, "way"), "memory") != 0 &&
			is_on_shared_host(ring, number(member, "node")) &&
			is_on_shared_host(ring, number(ring, "primary"));
	}
	if (has_fallen_back)
		printf(" (within one host: see map_backups, and the nodes' logs)");
	if (has_any)
		putchar('\n');
	if (on_device > 1)
		puts("  both backups share a device: losing it and the primary can take "
		     "the newest messages");
}

static void print_shared_host(const json_t *nodes)
{
	if (json_array_size(nodes) == PETAL_LOG_MEMBERS)
		puts("  all three copies share a host: "
		     "the ring does not survive the loss of that host");
	else if (json_array_size(nodes) > 0)
		printf("  nodes %d and %d share a host: "
		       "its loss can take messages below mem3 and disk3\n",
		       (int)json_integer_value(json_array_get(nodes, 0)),
		       (int)json_integer_value(json_array_get(nodes, 1)));
}

static void drop_removed(json_t *queues)
{
	for (size_t i = json_array_size(queues); i-- > 0;) {
		if (is_true(json_array_get(queues, i), "removed"))
			json_array_remove(queues, i);
	}
}

static void print_queues(const json_t *ring)
{
	json_t *queue;
	size_t i;

	json_array_foreach (json_object_get(ring, "queues"), i, queue)
		printf("  %-18s %12" PRId64 " %10" PRId64 " %8" PRId64
		       " %8" PRId64 " %8" PRId64 " %12" PRId64 " %12" PRId64
		       "\n",
		       text(queue, "name"), number(queue, "enqueued"),
		       number(queue, "ready"), number(queue, "leased"),
		       number(queue, "delayed"), number(queue, "behind"),
		       number(queue, "done"), number(queue, "redelivered"));
}

/* Of most there is nothing to say. */
static void print_ages(const json_t *ring)
{
	json_t *queue;
	size_t i;

	json_array_foreach (json_object_get(ring, "queues"), i, queue) {
		double waits_s = (double)number(queue, "oldest_ns") / 1e9;

		if (waits_s >= 1)
			printf("  %s: its oldest message has been ready for "
			       "%.1f s\n",
			       text(queue, "name"), waits_s);
	}
}

static void print_blocked(const json_t *ring)
{
	char sentence[CLI_GLANCE_BLOCKED_BYTES];
	json_t *queue;
	size_t i;

	json_array_foreach (json_object_get(ring, "queues"), i, queue) {
		if (number(queue, "blocked") > 0)
			printf("  %s: %s\n", text(queue, "name"),
			       cli_glance_blocked(text(ring, "name"), queue,
						  sentence));
	}
}

static void print_lapsed(const json_t *ring)
{
	json_t *queue;
	size_t i;

	json_array_foreach (json_object_get(ring, "queues"), i, queue) {
		if (number(queue, "lapsed") > 0)
			printf("  %s had %" PRId64
			       " messages that expired before anybody took "
			       "them\n",
			       text(queue, "name"), number(queue, "lapsed"));
		if (number(queue, "lost") > 0)
			printf("  %s has lost %" PRId64
			       " messages whose files were given up\n",
			       text(queue, "name"), number(queue, "lost"));
	}
}

static void print_again(const json_t *ring)
{
	json_t *queue;
	size_t i;

	json_array_foreach (json_object_get(ring, "queues"), i, queue) {
		int64_t died = number(queue, "reclaimed");
		int64_t late = number(queue, "expired");

		if (died + late > 0)
			printf("  %s handed out messages again: %" PRId64
			       " because a worker died, %" PRId64 " because a "
			       "lease ended\n",
			       text(queue, "name"), died, late);
	}
}

static void print_followers(const json_t *ring)
{
	json_t *queue;
	size_t i;

	json_array_foreach (json_object_get(ring, "queues"), i, queue) {
		if (json_object_get(queue, "follows") != NULL)
			printf("  %s follows %s, and hands out the same "
			       "messages\n",
			       text(queue, "name"), text(queue, "follows"));
		if (json_object_get(queue, "limit") != NULL)
			printf("  %s may have a backlog of %" PRId64 " KiB%s\n",
			       text(queue, "name"),
			       (number(json_object_get(queue, "limit"),
				       "bytes") +
				1023) >>
				       10,
			       json_object_get(ring, "shards") != NULL
				       ? ", which is the sum of its shards' limits"
				       : "");
		if (json_object_get(queue, "states") != NULL)
			printf("  %s keeps %" PRId64 " states, in %" PRId64
			       " KiB\n",
			       text(queue, "name"), number(queue, "states"),
			       (number(queue, "state_bytes") + 1023) >> 10);
	}
}

static void print_history(const char *queue, const json_t *history)
{
	const struct petal_retention retention = {
		(uint64_t)number(history, "keep_ms"),
		(uint64_t)number(history, "keep_bytes"),
	};
	char keep[PETAL_RETENTION_TEXT_BYTES], time[BACKUP_TIME_BYTES];

	printf("  %s keeps %s, and has a history of %" PRId64 " messages",
	       queue, petal_retention_text(retention, keep),
	       number(history, "messages"));
	if (number(history, "messages") > 0)
		printf(" in %" PRId64 " MiB, since %s",
		       (number(history, "bytes") + (1 << 20) - 1) >> 20,
		       backup_time_text((uint64_t)number(history, "oldest_ms"),
					time));
	if (number(history, "lost_packs") > 0)
		printf("; no running node has %" PRId64 " of its packs",
		       number(history, "lost_packs"));
	putchar('\n');
}

static void print_late(const json_t *ring)
{
	json_t *queue;
	size_t i;

	json_array_foreach (json_object_get(ring, "queues"), i, queue) {
		const json_t *disk = json_object_get(queue, "on_disk");

		if (json_object_get(queue, "history") != NULL)
			print_history(text(queue, "name"),
				      json_object_get(queue, "history"));
		if (disk != NULL)
			printf("  %s has %" PRId64
			       " messages on disk, in %" PRId64 " MiB\n",
			       text(queue, "name"), number(disk, "messages"),
			       (number(disk, "bytes") + (1 << 20) - 1) >> 20);
		else if (number(queue, "late") > 0)
			printf("  %s has given no slot yet to %" PRId64
			       " messages, which wait in the last %" PRId64
			       " KiB of the ring\n",
			       text(queue, "name"), number(queue, "late"),
			       (number(queue, "late_bytes") + 1023) >> 10);
	}
}

static void print_lacking(const json_t *ring)
{
	json_t *member;
	size_t i;

	json_array_foreach (json_object_get(ring, "members"), i, member) {
		const json_t *packs = json_object_get(member, "packs");

		if (is_true(packs, "whole") || number(packs, "missing") > 0)
			printf("  node %" PRId64 " lacks %" PRId64
			       " packs of this backlog, and has room for %" PRId64
			       " MiB\n",
			       number(member, "node"), number(packs, "missing"),
			       number(packs, "free_bytes") >> 20);
	}
}

static void print_actor_ids(const json_t *ids)
{
	int64_t minutes = number(ids, "oldest_ns") / (int64_t)PETAL_S(60);

	if (number(ids, "oldest_ns") > 0)
		printf("  the actors' oldest id is %" PRId64 " h %" PRId64
		       " min old\n",
		       minutes / 60, minutes % 60);
	if (number(ids, "evicted") > 0)
		printf("  the actors have forgotten %" PRId64
		       " ids in less than a day: the ring has no room for more\n",
		       number(ids, "evicted"));
}

/* Of those that are to know some. */
static void print_ids(const json_t *ring)
{
	json_t *queue;
	size_t i;

	json_array_foreach (json_object_get(ring, "queues"), i, queue) {
		const json_t *ids = json_object_get(queue, "ids");

		print_actor_ids(json_object_get(queue, "actor_ids"));
		if (ids == NULL || number(ids, "known") +
						   number(ids, "dropped") +
						   number(ids, "early") ==
					   0)
			continue;
		printf("  %s remembers %" PRId64 " ids, and has dropped "
		       "%" PRId64 " duplicate messages\n",
		       text(queue, "name"), number(ids, "known"),
		       number(ids, "dropped"));
		if (number(ids, "early") > 0)
			printf("  %s has forgotten %" PRId64
			       " ids early: the ring has no room for more\n",
			       text(queue, "name"), number(ids, "early"));
	}
}

static const char *role_words(const char *role)
{
	if (strcmp(role, "primary") == 0)
		return "this node is the primary";
	if (strcmp(role, "backup") == 0)
		return "this node is a backup";
	if (strcmp(role, "heir") == 0)
		return "the primary was lost, and this node takes over";
	if (strcmp(role, "lost") == 0)
		return "CLOSED, because this node was the primary and lost "
		       "the ring's memory";
	return "this node has no copy";
}

static void print_loss(const json_t *ring)
{
	char words[CLI_ASK_LOSS_BYTES];

	if (json_object_get(ring, "loss") == NULL)
		return;
	cli_ask_loss(ring, words);
	printf("  when epoch %" PRId64 " began, %s%s\n",
	       number(json_object_get(ring, "loss"), "epoch"), words,
	       json_is_false(json_object_get(ring, "loss_unconfirmed"))
		       ? " (confirmed)"
		       : "");
}

static void print_closed(const json_t *ring, const char *dir_option)
{
	bool is_closed = strcmp(text(ring, "state"), "recovering") == 0 ||
			 json_is_false(json_object_get(ring, "served"));

	if (is_closed && cli_survey_led(ring) != NULL)
		puts("  CLOSED until enough members have the records of the primary");
	else if (is_closed && number(ring, "awaits") == 0)
		printf("  CLOSED until another primary takes over: 'petal "
		       "recover%s %s' says what it waits for\n",
		       dir_option, text(ring, "name"));
	if (number(ring, "awaits") > 0)
		printf("  CLOSED until node %" PRId64 " is back, because it "
		       "may have records that no other node has: see 'petal "
		       "recover%s %s'\n",
		       number(ring, "awaits"), dir_option, text(ring, "name"));
}

/* A ring at the default level needs no line. */
static void print_level(const json_t *level)
{
	bool as_said = strcmp(text(level, "now"), text(level, "least")) == 0;

	if (strcmp(text(level, "least"),
		   petal_level_name(PETAL_RING_CONFIG_LEVEL)) != 0)
		printf("  least level for acknowledging and handing out "
		       "messages: %s%s%s\n",
		       text(level, "least"), as_said ? "" : "; at present: ",
		       as_said ? "" : text(level, "now"));
}

static void print_degraded(const json_t *degraded)
{
	if (degraded != NULL)
		printf("  DEGRADED since epoch %" PRId64 ", because node "
		       "%" PRId64 " is out: level mem3 promises no more than "
		       "mem2, and disk3 no more than disk2\n",
		       number(degraded, "epoch"), number(degraded, "node"));
}

static void print_room(const json_t *led)
{
	int64_t room = number(led, "room_bytes");
	const json_t *programs = json_object_get(led, "programs");

	if (room > 0)
		printf("  uses %" PRId64 " of %" PRId64
		       " KiB for messages%s; %" PRId64 " of %" PRId64
		       " programs have it open\n",
		       number(led, "used_bytes") >> 10, room >> 10,
		       json_is_true(json_object_get(led, "full"))
			       ? ", and is FULL"
			       : "",
		       number(programs, "open"), number(programs, "limit"));
}

/* print_numa() has told the usual case. */
static void print_ring_numa(const json_t *nodes)
{
	if (number(nodes, "records") != number(nodes, "marks"))
		printf("  records on NUMA node %" PRId64
		       ", polled lines on node %" PRId64 "\n",
		       number(nodes, "records"), number(nodes, "marks"));
}

/* @led: a ring as its primary has it, or the sum of a ring's shards */
static void print_contents(const json_t *led)
{
	drop_removed(json_object_get(led, "queues"));
	if (json_array_size(json_object_get(led, "queues")) == 0)
		return;
	printf("  %-18s %12s %10s %8s %8s %8s %12s %12s\n", "queue", "enqueued",
	       "ready", "leased", "delayed", "behind", "done", "redelivered");
	print_queues(led);
	print_followers(led);
	print_ages(led);
	print_blocked(led);
	print_lapsed(led);
	print_again(led);
	print_late(led);
	print_lacking(led);
	print_ids(led);
}

static void print_ring(const json_t *ring, const char *dir_option)
{
	const json_t *lanes = json_object_get(ring, "lanes");
	const json_t *led = cli_survey_led(ring);

	if (led == NULL)
		led = ring;
	if (lanes == NULL)
		printf("\nring %s: ", text(ring, "name"));
	else
		printf("shard %s: lanes %d to %d, primary node %" PRId64 ", ",
		       text(ring, "name"),
		       (uint8_t)json_integer_value(json_array_get(lanes, 0)),
		       (uint8_t)json_integer_value(json_array_get(lanes, 1)) -
			       1,
		       number(ring, "primary"));
	printf("epoch %" PRId64 ", %" PRId64 " KiB%s%s, %s, members ",
	       number(ring, "epoch"), number(ring, "data_bytes") >> 10,
	       number(ring, "grows_to") != 0 ? " (automatic)" : "",
	       strncmp(text(ring, "pages"), "huge", 4) == 0 ? " in huge pages"
							    : "",
	       role_words(text(ring, "role")));
	print_members(ring);
	print_ways(ring);
	print_shared_host(json_object_get(ring, "shared_host"));
	print_closed(ring, dir_option);
	print_ring_numa(json_object_get(ring, "numa_nodes"));
	if (json_object_get(ring, "damaged_lsn") != NULL)
		printf("  HALTED: record lsn %" PRId64 " is damaged in this "
		       "node's memory, and the other members are asked for it\n",
		       number(ring, "damaged_lsn"));
	if (json_is_false(json_object_get(led, "hands_out")))
		puts("  WAITS, and hands out no messages: no other member "
		     "answers the primary, so another primary may have taken "
		     "over");
	if (is_true(ring, "pinned"))
		puts("  placed by hand, and not balanced until petal ring move --release");
	print_level(json_object_get(ring, "level"));
	print_degraded(json_object_get(ring, "degraded"));
	print_loss(ring);
	if (strcmp(text(ring, "next_memory"), "lacking") == 0)
		puts("  this node LACKS the memory for a failover of the ring, so "
		     "one would be slow, or fail");
	print_room(led);
	if (lanes == NULL)
		print_contents(led);
	else
		print_lacking(led);
}

static void print_sends(const json_t *sum)
{
	double waits_s = (double)number(sum, "oldest_send_ns") / 1e9;

	if (number(sum, "sent") + number(sum, "sending") == 0)
		return;
	printf("  sends between shards: %" PRId64 " delivered, %" PRId64
	       " waiting",
	       number(sum, "sent"), number(sum, "sending"));
	if (waits_s >= 1)
		printf(", the oldest for %.1f s", waits_s);
	putchar('\n');
}

static void print_sharded(const json_t *answer, const json_t *sum)
{
	const json_t *shards = json_object_get(sum, "shards"), *name, *ring;
	size_t i, j;

	printf("\nring %s: %zu shard%s%s\n", text(sum, "name"),
	       json_array_size(shards), json_array_size(shards) == 1 ? "" : "s",
	       is_true(sum, "splitting") ? ", and a split is in progress" : "");
	print_contents(sum);
	print_sends(sum);
	json_array_foreach (json_object_get(sum, "uncounted"), i, name)
		printf("  the counts LACK shard %s, whose primary has not told them\n",
		       json_string_value(name));
	json_array_foreach (shards, i, name) {
		json_array_foreach (json_object_get(answer, "rings"), j, ring) {
			if (json_equal(json_object_get(ring, "name"), name))
				print_ring(ring,
					   cli_ask_text(answer, "dir_option"));
		}
	}
}

void cli_status_print_rings(const json_t *answer)
{
	const json_t *rings = json_object_get(answer, "rings");
	json_t *ring;
	size_t i;

	json_array_foreach (rings, i, ring) {
		if (json_object_get(ring, "lanes") == NULL)
			print_ring(ring, cli_ask_text(answer, "dir_option"));
	}
	json_array_foreach (json_object_get(answer, "sharded"), i, ring)
		print_sharded(answer, ring);
	if (is_unheard(answer))
		puts("\nno rings are KNOWN here yet: this node waits for the "
		     "registry's list of rings");
	else if (json_array_size(rings) == 0)
		puts("\nno rings");
	else if (json_is_false(json_object_get(answer, "complete")))
		puts("\nthere may be more rings: this node waits for the registry's list");
}
