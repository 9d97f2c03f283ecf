/* SPDX-License-Identifier: Apache-2.0 */
#include <stdio.h>
#include <string.h>

#include "fabric/cli/backup/chain.h"
#include "fabric/cli/common/json.h"
#include "fabric/cli/common/sharded.h"
#include "fabric/cli/status/overview.h"
#include "fabric/cli/status/text.h"
#include "fabric/config/retention.h"
#include "fabric/config/ring_config.h"
#include "shm/clock.h"

/* --- queues --- */

static void print_counts(const struct cli_status_queue *queue)
{
	printf("  %-18s %12lld %10lld %8lld %8lld %8lld %12lld %12lld\n",
	       queue->name, queue->enqueued, queue->ready, queue->leased,
	       queue->delayed, queue->behind, queue->done,
	       cli_json_number(queue->json, "redelivered"));
}

static void print_settings(const struct cli_status_queue *queue, bool is_sum)
{
	if (queue->follows[0] != '\0')
		printf("  %s follows %s, and hands out the same messages\n",
		       queue->name, queue->follows);
	if (cli_json_has(queue->json, "limit"))
		printf("  %s may have a backlog of %lld KiB%s\n", queue->name,
		       (cli_json_number(queue->json, "limit.bytes") + 1023) >>
			       10,
		       is_sum ? ", which is the sum of its shards' limits"
			      : "");
	if (queue->has_states)
		printf("  %s keeps %lld states, in %lld KiB\n", queue->name,
		       cli_json_number(queue->json, "states"),
		       (cli_json_number(queue->json, "state_bytes") + 1023) >>
			       10);
}

static void print_age(const struct cli_status_queue *queue)
{
	double waits_s = (double)queue->oldest_ns / 1e9;

	if (waits_s >= 1)
		printf("  %s: its oldest message has been ready for %.1f s\n",
		       queue->name, waits_s);
}

static void print_blocked(const struct cli_status_queue *queue)
{
	char sentence[CLI_GLANCE_BLOCKED_BYTES];

	if (queue->blocked > 0)
		printf("  %s: %s\n", queue->name,
		       cli_glance_blocked(queue, sentence));
}

static void print_lapsed(const struct cli_status_queue *queue)
{
	json_int_t lapsed = cli_json_number(queue->json, "lapsed");
	json_int_t lost = cli_json_number(queue->json, "lost");

	if (lapsed > 0)
		printf("  %s had %lld messages that expired before anybody took them\n",
		       queue->name, lapsed);
	if (lost > 0)
		printf("  %s has lost %lld messages whose files were given up\n",
		       queue->name, lost);
}

static void print_again(const struct cli_status_queue *queue)
{
	json_int_t died = cli_json_number(queue->json, "reclaimed");
	json_int_t late = cli_json_number(queue->json, "expired");

	if (died + late > 0)
		printf("  %s handed out messages again: %lld because a worker died, %lld "
		       "because a lease ended\n",
		       queue->name, died, late);
}

static void print_history(const char *queue, const json_t *history)
{
	const struct petal_retention retention = {
		(uint64_t)cli_json_number(history, "keep_ms"),
		(uint64_t)cli_json_number(history, "keep_bytes"),
	};
	char keep[PETAL_RETENTION_TEXT_BYTES], time[BACKUP_TIME_BYTES];

	printf("  %s keeps %s, and has a history of %lld messages", queue,
	       petal_retention_text(retention, keep),
	       cli_json_number(history, "messages"));
	if (cli_json_number(history, "messages") > 0)
		printf(" in %lld MiB, since %s",
		       (cli_json_number(history, "bytes") + (1 << 20) - 1) >>
			       20,
		       backup_time_text((uint64_t)cli_json_number(history,
								  "oldest_ms"),
					time));
	if (cli_json_number(history, "lost_packs") > 0)
		printf("; no running node has %lld of its packs",
		       cli_json_number(history, "lost_packs"));
	putchar('\n');
}

static void print_backlog(const struct cli_status_queue *queue)
{
	if (queue->history != NULL)
		print_history(queue->name, queue->history);
	if (queue->on_disk != NULL)
		printf("  %s has %lld messages on disk, in %lld MiB\n",
		       queue->name, cli_json_number(queue->on_disk, "messages"),
		       (cli_json_number(queue->on_disk, "bytes") + (1 << 20) -
			1) >> 20);
	else if (cli_json_number(queue->json, "late") > 0)
		printf("  %s has given no slot yet to %lld messages, which wait in the last "
		       "%lld KiB of the ring\n",
		       queue->name, cli_json_number(queue->json, "late"),
		       (cli_json_number(queue->json, "late_bytes") + 1023) >>
			       10);
}

static void print_lacking(const struct cli_status_ring *led)
{
	CLI_STATUS_EACH (member, led->members) {
		if (cli_json_is_true(member->json, "packs.whole") ||
		    member->missing_packs > 0)
			printf("  node %lld lacks %lld packs of this backlog, "
			       "and has room for %lld MiB\n",
			       member->node.number, member->missing_packs,
			       cli_json_number(member->json,
					       "packs.free_bytes") >>
				       20);
	}
}

static void print_actor_ids(const json_t *ids)
{
	json_int_t minutes =
		cli_json_number(ids, "oldest_ns") / (json_int_t)PETAL_S(60);

	if (cli_json_number(ids, "oldest_ns") > 0)
		printf("  the actors' oldest id is %lld h %lld min old\n",
		       minutes / 60, minutes % 60);
	if (cli_json_number(ids, "evicted") > 0)
		printf("  the actors have forgotten %lld ids in less than a day: "
		       "the ring has no room for more\n",
		       cli_json_number(ids, "evicted"));
}

static void print_ids(const struct cli_status_queue *queue)
{
	json_int_t known = cli_json_number(queue->json, "ids.known");
	json_int_t dropped = cli_json_number(queue->json, "ids.dropped");
	json_int_t early = cli_json_number(queue->json, "ids.early");

	print_actor_ids(json_object_get(queue->json, "actor_ids"));
	if (known + dropped + early != 0)
		printf("  %s remembers %lld ids, and has dropped %lld duplicate messages\n",
		       queue->name, known, dropped);
	if (early > 0)
		printf("  %s has forgotten %lld ids early: the ring has no room for more\n",
		       queue->name, early);
}

/*
 * The table, and then the remarks by subject. Most queues need none.
 * @led: their ring; NULL for the sum of a ring's shards
 */
static void print_queues(struct cli_status_queues queues,
			 const struct cli_status_ring *led)
{
	if (queues.count == 0)
		return;
	printf("  %-18s %12s %10s %8s %8s %8s %12s %12s\n", "queue", "enqueued",
	       "ready", "leased", "delayed", "behind", "done", "redelivered");
	CLI_STATUS_EACH (queue, queues)
		print_counts(queue);
	CLI_STATUS_EACH (queue, queues)
		print_settings(queue, led == NULL);
	CLI_STATUS_EACH (queue, queues)
		print_age(queue);
	CLI_STATUS_EACH (queue, queues)
		print_blocked(queue);
	CLI_STATUS_EACH (queue, queues)
		print_lapsed(queue);
	CLI_STATUS_EACH (queue, queues)
		print_again(queue);
	CLI_STATUS_EACH (queue, queues)
		print_backlog(queue);
	if (led != NULL)
		print_lacking(led);
	CLI_STATUS_EACH (queue, queues)
		print_ids(queue);
}

/* --- members --- */

static void print_member(const struct cli_status_member *member)
{
	json_int_t out_s = cli_json_number(member->json, "out_ns") / 1000000000;
	json_int_t former = cli_json_number(member->json, "follows");
	const char *state = member->state;

	printf("node %lld %s", member->node.number,
	       member->is_self ? "self" : state);
	if (member->is_self && strcmp(state, "self") != 0 &&
	    strcmp(state, "in") != 0)
		printf(" (%s)", state);
	if (strcmp(state, "catching up") != 0 && member->disk[0] != '\0' &&
	    strcmp(member->disk, "in") != 0)
		printf(" (disk %s)", member->disk);
	if (former > 0)
		printf(" in place of node %lld", former);
	if (out_s > 0)
		printf(" for %lld s", out_s);
}

static void print_members(const struct cli_status_ring *ring)
{
	CLI_STATUS_EACH (member, ring->members) {
		fputs(member == ring->members.at ? "" : ", ", stdout);
		print_member(member);
	}
	putchar('\n');
	if (ring->is_untold && ring->state != CLI_RING_CLOSED)
		printf("  node %lld is the primary, and has not said yet which members are in\n",
		       ring->primary.number);
}

static void print_ways(const struct cli_status_ring *ring)
{
	bool has_any = false, is_primary_shared = false,
	     has_fallen_back = false;
	unsigned on_device = 0;

	CLI_STATUS_EACH (member, ring->members) {
		if (member->node.number == ring->primary.number)
			is_primary_shared = member->shares_host;
		if (member->way[0] == '\0')
			continue;
		printf("%s %s to node %lld",
		       has_any ? "," : "  ways:", member->way,
		       member->node.number);
		has_any = true;
		on_device += strcmp(member->way, "device") == 0;
		has_fallen_back |= member->shares_host &&
				   strcmp(member->way, "memory") != 0;
	}
	if (has_fallen_back && is_primary_shared)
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

/* --- rings --- */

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

	if (!cli_json_has(ring, "loss"))
		return;
	cli_ask_loss(ring, words);
	printf("  when epoch %lld began, %s%s\n",
	       cli_json_number(ring, "loss.epoch"), words,
	       cli_json_is_false(ring, "loss_unconfirmed") ? " (confirmed)"
							   : "");
}

static void print_closed(const struct cli_status_ring *ring,
			 const char *dir_option)
{
	json_int_t awaited = cli_json_number(ring->json, "awaits");
	bool is_closed = ring->state == CLI_RING_CLOSED;

	if (is_closed && cli_status_led(ring)->is_primary)
		puts("  CLOSED until enough members have the records of the primary");
	else if (is_closed && awaited == 0)
		printf("  CLOSED until another primary takes over: 'petal "
		       "recover%s %s' says what it waits for\n",
		       dir_option, ring->name);
	if (awaited > 0)
		printf("  CLOSED until node %lld is back, because it "
		       "may have records that no other node has: see 'petal "
		       "recover%s %s'\n",
		       awaited, dir_option, ring->name);
}

/* A ring at the default level needs no line. */
static void print_level(const json_t *level)
{
	bool as_said = strcmp(cli_ask_text(level, "now"),
			      cli_ask_text(level, "least")) == 0;

	if (strcmp(cli_ask_text(level, "least"),
		   petal_level_name(PETAL_RING_CONFIG_LEVEL)) != 0)
		printf("  least level for acknowledging and handing out "
		       "messages: %s%s%s\n",
		       cli_ask_text(level, "least"),
		       as_said ? "" : "; at present: ",
		       as_said ? "" : cli_ask_text(level, "now"));
}

static void print_degraded(const json_t *degraded)
{
	if (degraded != NULL)
		printf("  DEGRADED since epoch %lld, because node "
		       "%lld is out: level mem3 promises no more than "
		       "mem2, and disk3 no more than disk2\n",
		       cli_json_number(degraded, "epoch"),
		       cli_json_number(degraded, "node"));
}

static void print_room(const struct cli_status_ring *led)
{
	if (led->room_bytes > 0)
		printf("  uses %lld of %lld KiB for messages%s; "
		       "%lld of %lld programs have it open\n",
		       led->used_bytes >> 10, led->room_bytes >> 10,
		       led->is_full ? ", and is FULL" : "",
		       cli_json_number(led->json, "programs.open"),
		       cli_json_number(led->json, "programs.limit"));
}

/* The line "memory" has told the usual case. */
static void print_ring_numa(const json_t *nodes)
{
	if (cli_json_number(nodes, "records") !=
	    cli_json_number(nodes, "marks"))
		printf("  records on NUMA node %lld, polled lines on node %lld\n",
		       cli_json_number(nodes, "records"),
		       cli_json_number(nodes, "marks"));
}

static void print_ring(const struct cli_status_ring *ring,
		       const char *dir_option)
{
	const struct cli_status_ring *led = cli_status_led(ring);
	const json_t *json = ring->json;

	if (ring->is_shard)
		printf("shard %s: lanes %d to %d, primary node %lld, ",
		       ring->name, ring->lanes.first, ring->lanes.end - 1,
		       ring->primary.number);
	else
		printf("\nring %s: ", ring->name);
	printf("epoch %lld, %lld KiB%s%s, %s, members ", ring->epoch,
	       ring->data_bytes >> 10,
	       cli_json_number(json, "grows_to") != 0 ? " (automatic)" : "",
	       strncmp(cli_ask_text(json, "pages"), "huge", 4) == 0
		       ? " in huge pages"
		       : "",
	       role_words(ring->role));
	print_members(ring);
	print_ways(ring);
	print_shared_host(json_object_get(json, "shared_host"));
	print_closed(ring, dir_option);
	print_ring_numa(json_object_get(json, "numa_nodes"));
	if (cli_json_has(json, "damaged_lsn"))
		printf("  HALTED: record lsn %lld is damaged in this "
		       "node's memory, and the other members are asked for it\n",
		       cli_json_number(json, "damaged_lsn"));
	if (ring->state == CLI_RING_WAITING)
		puts("  WAITS, and hands out no messages: its line FAULT says why");
	if (cli_json_is_true(json, "pinned"))
		puts("  placed by hand, and not balanced until petal ring move --release");
	print_level(json_object_get(json, "level"));
	print_degraded(json_object_get(json, "degraded"));
	print_loss(json);
	if (cli_json_is(json, "next_memory", "lacking"))
		puts("  this node LACKS the memory for a failover of the ring, so "
		     "one would be slow, or fail");
	print_room(led);
	if (ring->is_shard)
		print_lacking(led);
	else
		print_queues(led->queues, led);
}

static void print_sends(const struct cli_status_queue *outbox)
{
	json_int_t sending = cli_sharded_sending(outbox->json);
	double waits_s = (double)outbox->oldest_ns / 1e9;

	if (outbox->done == 0 && sending == 0)
		return;
	printf("  sends between shards: %lld delivered, %lld waiting",
	       outbox->done, sending);
	if (waits_s >= 1)
		printf(", the oldest for %.1f s", waits_s);
	putchar('\n');
}

static void print_sum(const struct cli_status_sum *sum, const char *dir_option)
{
	printf("\nring %s: %zu shard%s%s\n", sum->name, sum->shards.count,
	       sum->shards.count == 1 ? "" : "s",
	       sum->is_splitting ? ", and a split is in progress" : "");
	print_queues(sum->queues, NULL);
	print_sends(&sum->outbox);
	CLI_STATUS_EACH (shard, sum->shards) {
		if (!cli_status_is_counted(shard))
			printf("  the counts LACK shard %s, whose primary has not told them\n",
			       shard->name);
	}
	CLI_STATUS_EACH (shard, sum->shards)
		print_ring(shard, dir_option);
}

void cli_status_print_rings(const struct cli_status *status)
{
	bool has_none = status->rings.count + status->unborn.count == 0;

	CLI_STATUS_EACH (ring, status->rings) {
		if (!ring->is_shard)
			print_ring(ring, status->dir_option);
	}
	CLI_STATUS_EACH (sum, status->sums)
		print_sum(sum, status->dir_option);
	if (has_none && status->self.lacks_list)
		puts("\nno rings are KNOWN here yet: this node waits for the "
		     "registry's list of rings");
	else if (has_none)
		puts("\nno rings");
	else if (status->self.lacks_list)
		puts("\nthere may be more rings: this node waits for the registry's list");
}
