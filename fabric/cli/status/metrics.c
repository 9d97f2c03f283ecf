/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/status/metrics.h"

#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "actors/port.h"
#include "fabric/cli/common/json.h"
#include "fabric/cli/common/sharded.h"
#include "fabric/cli/status/model.h"
#include "fabric/front/seed.h"

/* One number of each object of a kind. */
struct family {
	const char *name;
	const char *help;
	const char *key; /* its path in the object */
};

/* Numbers of the node that answers. */
static const struct family of_node[] = {
	{ "petal_node_journal_used_bytes", "Bytes of the journal in use.",
	  "journal.used_bytes" },
	{ "petal_node_journal_capacity_bytes", "Size of the journal.",
	  "journal.capacity_bytes" },
	{ "petal_node_journal_full",
	  "1 if disk2 and disk3 wait for room, otherwise 0.", "journal.full" },
	{ "petal_node_journal_refuses",
	  "1 if new messages wait for room in the journal, otherwise 0.",
	  "journal.refuses" },
	{ "petal_node_journal_frozen",
	  "1 if the journal stopped after a write error, otherwise 0.",
	  "journal.frozen" },
	{ "petal_node_journal_was_damaged",
	  "1 if petald has found a damaged journal at its start, otherwise 0.",
	  "journal.was_damaged" },
	{ "petal_node_journal_hung",
	  "1 if the disk of the journal finishes no write, otherwise 0.",
	  "journal.hung" },
	{ "petal_node_journal_memory_only",
	  "1 if the journal lies in memory, and nothing is durable, otherwise 0.",
	  "journal.memory_only" },
	{ "petal_node_journal_refused_full_total",
	  "How often the journal had no room for a batch.",
	  "journal.refused_full" },
	{ "petal_node_spills", "1 if backlogs spill to disk, otherwise 0.",
	  "spill.on" },
	{ "petal_node_disk_free_bytes", "Room for backlogs on the node's disk.",
	  "spill.free_bytes" },
	{ "petal_node_damaged_packs_total",
	  "Files of backlogs that the scrubber has found damaged.",
	  "spill.damaged_packs" },
	{ "petal_node_registry_leader",
	  "Number of the node that leads the registry; 0: none.",
	  "registry.leader" },
	{ "petal_node_registry_failed",
	  "The error that stopped the registry here; 0: it works.",
	  "registry.failed" },
	{ "petal_node_registry_joins",
	  "1 if this node has no vote in the registry yet, otherwise 0.",
	  "registry.joins" },
	{ "petal_node_busy_percent",
	  "Share of the last seconds in which petald or its front worked, or waited for a CPU.",
	  "busy.percent" },
	{ "petal_node_programs", "Connections of programs to petald.",
	  "programs.open" },
	{ "petal_node_programs_limit",
	  "The most connections that petald takes.", "programs.limit" },
	{ "petal_node_remote_programs",
	  "Programs of other hosts that this node serves.", "clients.open" },
	{ "petal_node_remote_programs_limit",
	  "The most programs of other hosts that this node serves.",
	  "clients.limit" },
	{ "petal_front_down", "1 if the front does not start, otherwise 0.",
	  "front.down" },
	{ "petal_front_starts_total", "How often the front was started.",
	  "front.starts" },
	{ "petal_front_certificate_expiry",
	  "End of the certificate, in seconds since 1970; 0: none.",
	  "front.certificate_expires_s" },
#define GAUGE(name, key, text) { "petal_front_" key, text ".", "front." key },
#define COUNTER(name, key, text) \
	{ "petal_front_" key "_total", text ".", "front." key },
	/* clang-format off */
	FRONT_GAUGES(GAUGE)
	FRONT_COUNTERS(COUNTER)
	/* clang-format on */
	{ "petal_node_failovers_total",
	  "Epochs that this node began as the primary.", "counts.failovers" },
	{ "petal_node_no_spare_total",
	  "How often a ring needed a new member, and no node was free.",
	  "counts.no_spare" },
	{ "petal_node_restored",
	  "1 while the node waits for others after a restore, otherwise 0.",
	  "lineage.restored" },
	{ "petal_node_diverged",
	  "1 if the node refuses another one with a different history.",
	  "lineage.diverged" },
	{ "petal_node_given_up_total",
	  "Records of this node that were discarded after it was away.",
	  "counts.given_up" },
	{ "petal_node_silences_total",
	  "Connections that were ended, because a node was silent.",
	  "members.silences" },
	{ "petal_node_stalls_total",
	  "How often this node got too little CPU time.", "members.stalls" },
	{ "petal_node_refused_token_total",
	  "Connections refused, because the other side lacks the key.",
	  "wire.refused_token" },
	{ "petal_node_refused_records_total",
	  "Connections ended by a failed TLS handshake, or a changed record.",
	  "wire.refused_records" },
	{ "petal_node_refused_clock_total",
	  "Connections refused, because of a wrong clock.",
	  "wire.refused_clock" },
};

static const struct family of_nodes[] = {
	{ "petal_node_up",
	  "1 if this node can reach the other one, otherwise 0.", "up" },
	{ "petal_node_slow",
	  "1 if a node holds up the other members of a ring, otherwise 0.",
	  "slow" },
	{ "petal_node_clock_ahead_seconds",
	  "How far the clock of a node's host is ahead of the cluster's time.",
	  "clock_ahead_ns" },
};

static const struct family of_mirrors[] = {
	{ "petal_mirror_lag_seconds",
	  "Lag of the mirror, which grows while it is silent.", "lag_ns" },
	{ "petal_mirror_silent",
	  "1 if the mirror has stopped or is cut off, otherwise 0.", "silent" },
};

static const struct family of_rings[] = {
	{ "petal_ring_open",
	  "1 if the ring has a primary that works, otherwise 0.", "open" },
	{ "petal_ring_loss_unconfirmed",
	  "1 if records may be lost, until an operator confirms that.",
	  "loss_unconfirmed" },
	{ "petal_ring_primary",
	  "1 if this node is the ring's primary, otherwise 0.", "is_primary" },
	{ "petal_ring_epoch",
	  "The ring's epoch, which grows with each new "
	  "primary or member.",
	  "epoch" },
	{ "petal_ring_memory_bytes",
	  "Size of the ring's memory at each "
	  "member.",
	  "data_bytes" },
	{ "petal_ring_used_bytes", "Bytes of the ring's memory in use.",
	  "used_bytes" },
	{ "petal_ring_room_bytes",
	  "Bytes in use from which on producers have to wait.", "room_bytes" },
	{ "petal_ring_full",
	  "1 if producers have to wait for room, otherwise 0.", "full" },
	{ "petal_ring_disk_full",
	  "1 if a member's disk has no room for the backlog, otherwise 0.",
	  "disk_full" },
	{ "petal_ring_backlog_unreadable",
	  "1 if no running member can read a part of the backlog or history, otherwise 0.",
	  "on_disk.unreadable" },
	{ "petal_ring_programs", "Programs that have the ring open.",
	  "programs.open" },
	{ "petal_ring_programs_limit",
	  "The most programs that can have the ring open.", "programs.limit" },
	{ "petal_ring_accepted_records_total", "Records accepted.",
	  "counts.accepted" },
	{ "petal_ring_refused_records_total",
	  "Records refused, including late acknowledgements.",
	  "counts.refused" },
	{ "petal_ring_written_bytes_total", "Bytes written to backups.",
	  "counts.write_bytes" },
};

static const struct family of_members[] = {
	{ "petal_ring_member_away",
	  "1 if the member cannot be reached, otherwise 0.", "away" },
	{ "petal_ring_member_by_network",
	  "1 if the memory levels wait for the backup's answer, otherwise 0.",
	  "by_network" },
	{ "petal_ring_member_missing_packs",
	  "Files of the backlog that the member lacks.", "packs.missing" },
};

static const struct family of_shards[] = {
	{ "petal_shard_splitting",
	  "1 while the shard gives lanes to a new one, otherwise 0.",
	  "splitting" },
	{ "petal_shard_sending_messages",
	  "Messages that wait for their delivery to another shard.",
	  "sending" },
	{ "petal_shard_sent_messages_total",
	  "Messages delivered to other shards.", "done" },
	{ "petal_shard_oldest_send_seconds",
	  "Time for which the oldest message for another shard has been ready, at least.",
	  "oldest_ns" },
};

static const struct family of_queues[] = {
	{ "petal_queue_put_messages_total", "Messages put.", "enqueued" },
	{ "petal_queue_done_messages_total",
	  "Messages that were acknowledged, have expired, or were given up.",
	  "done" },
	{ "petal_queue_lapsed_messages_total",
	  "Messages that expired before anybody took them.", "lapsed" },
	{ "petal_queue_redelivered_messages_total",
	  "Messages handed out again, for any reason.", "redelivered" },
	{ "petal_queue_expired_leases_total",
	  "Messages handed out again because their lease had ended.",
	  "expired" },
	{ "petal_queue_reclaimed_leases_total",
	  "Messages handed out again because their taker had died.",
	  "reclaimed" },
	{ "petal_queue_stale_acknowledgements_total",
	  "Acknowledgements that came after the end of their lease.", "stale" },
	{ "petal_queue_ready_messages", "Messages that can be taken.",
	  "ready" },
	{ "petal_queue_leased_messages",
	  "Messages that were taken, and are "
	  "not acknowledged yet.",
	  "leased" },
	{ "petal_queue_delayed_messages",
	  "Messages whose delay is not over, "
	  "or that wait for their next try.",
	  "delayed" },
	{ "petal_queue_behind_messages",
	  "Messages that wait for another one with the same key.", "behind" },
	{ "petal_queue_blocked_keys",
	  "Keys or durable actors whose first message waits for a retry, or holds up others.",
	  "blocked" },
	{ "petal_queue_dropped_messages_total",
	  "Messages dropped as duplicates, because the queue knew their id.",
	  "ids.dropped" },
	{ "petal_queue_late_messages",
	  "Ready messages that wait for a free slot of the queue.", "late" },
	{ "petal_queue_late_bytes",
	  "Bytes of the ring from the first message that waits for a slot.",
	  "late_bytes" },
	{ "petal_queue_disk_messages", "Messages of the backlog on disk.",
	  "on_disk.messages" },
	{ "petal_queue_disk_bytes",
	  "Size of the backlog on each member's disk.", "on_disk.bytes" },
	{ "petal_queue_limit_bytes",
	  "The size of the backlog at which its producers wait.",
	  "limit.bytes" },
	{ "petal_queue_at_limit",
	  "1 if the backlog has reached that size, otherwise 0.",
	  "limit.reached" },
	{ "petal_queue_states", "Keys that have a state.", "states" },
	{ "petal_queue_state_bytes", "Size of these states.", "state_bytes" },
	{ "petal_queue_history_messages", "Messages that the queue keeps.",
	  "history.messages" },
	{ "petal_queue_history_bytes", "Size of the history at each member.",
	  "history.bytes" },
	{ "petal_queue_history_oldest_timestamp_seconds",
	  "Time of the oldest message of the history; 0 if it has none.",
	  "history.oldest_ms" },
	{ "petal_queue_oldest_ready_seconds",
	  "Time for which the oldest message has been ready, at least.",
	  "oldest_ns" },
};

static const struct family of_levels[] = {
	{ "petal_ring_level_bytes_total",
	  "Bytes of the ring that have reached a level.", "bytes" },
};

/* A summary has a line for each quantile, and one for the sum and the count. */
static const struct family summaries[] = {
	{ "petal_queue_waiting_seconds",
	  "From the put of a message until it was taken for the last time.",
	  "waiting" },
	{ "petal_queue_working_seconds",
	  "From then until the message was acknowledged.", "working" },
};

static const struct {
	const char *label;
	const char *key;
} quantiles[] = { { "0.5", "p50_ns" },
		  { "0.9", "p90_ns" },
		  { "0.99", "p99_ns" },
		  { "0.999", "p999_ns" } };

#define COUNT(list) (sizeof(list) / sizeof((list)[0]))

static bool ends_in(const char *name, const char *end)
{
	size_t length = strlen(name), end_length = strlen(end);

	return length >= end_length &&
	       strcmp(name + length - end_length, end) == 0;
}

/* In OpenMetrics a counter's family has the name without its end. */
void cli_metrics_head(const struct cli_metrics *out, const char *name,
		      const char *help)
{
	bool is_counter = ends_in(name, "_total");
	int length = (int)strlen(name);

	if (is_counter && out->form == CLI_METRICS_OPEN)
		length -= (int)strlen("_total");
	fprintf(out->to, "# HELP %.*s %s\n# TYPE %.*s %s\n", length, name, help,
		length, name, is_counter ? "counter" : "gauge");
}

/* A name needs escapes for backslash, quote and line feed. */
void cli_metrics_label(struct cli_metrics *out, const char *label,
		       const json_t *value)
{
	const char *text = json_string_value(value);

	fprintf(out->to, "%c%s=\"", out->has_labels ? ',' : '{', label);
	out->has_labels = true;
	if (json_is_integer(value))
		fprintf(out->to, "%" JSON_INTEGER_FORMAT,
			json_integer_value(value));
	for (; text != NULL && *text != '\0'; text++) {
		if (strchr("\\\"\n", *text) != NULL)
			putc('\\', out->to);
		putc(*text == '\n' ? 'n' : *text, out->to);
	}
	putc('"', out->to);
}

/* --- rows --- */

/* An object of the status has one row, and a row has one sample of each family of its list. */
struct rows {
	json_t *rings, *shards, *members, *queues, *levels;
};

/*
 * A row has the keys of @object and of @more, and "labels". This call releases @more and @labels.
 * @more: values from the model, and defaults for keys that petald leaves out
 */
static void add_row(json_t *rows, const json_t *object, json_t *more,
		    json_t *labels)
{
	json_object_update(more, (json_t *)object);
	json_object_set_new(more, "labels", labels);
	json_array_append_new(rows, more);
}

/* @label: a further one; or NULL. This call releases its @value */
static json_t *labels_of(const struct cli_status_ring *ring, const char *label,
			 json_t *value)
{
	json_t *labels = json_pack("{s:s, s:s*}", "ring", ring->whole_name,
				   "shard", ring->is_shard ? ring->name : NULL);

	json_object_set_new(labels, label, value);
	return labels;
}

/* A primary leaves the numbers of a backlog out while it has none on disk. They are 0 then. */
static json_t *backlog_defaults(const struct cli_status_ring *ring)
{
	return ring->is_primary
		       ? json_pack("{s:b, s:{s:i, s:i, s:b}, s:{s:i}}",
				   "disk_full", 0, "on_disk", "messages", 0,
				   "bytes", 0, "unreadable", 0, "packs",
				   "missing", 0)
		       : json_object();
}

static void add_member(json_t *rows, const struct cli_status_ring *ring,
		       const struct cli_status_member *member)
{
	json_t *more = backlog_defaults(ring);

	json_object_set(more, "away", json_boolean(member->is_unreachable));
	if (member->way[0] != '\0')
		json_object_set(more, "by_network",
				json_boolean(strcmp(member->way, "network") ==
					     0));
	add_row(rows, member->json, more,
		labels_of(ring, "node", json_integer(member->node.number)));
}

/* Each node tells only its own view, so that a sum over all nodes counts a message once. */
static void add_ring(const struct rows *rows,
		     const struct cli_status_ring *ring)
{
	json_t *more = backlog_defaults(ring), *outbox = ring->outbox.json;

	json_object_set(more, "open",
			json_boolean(ring->state != CLI_RING_CLOSED));
	json_object_set(more, "is_primary", json_boolean(ring->is_primary));
	add_row(rows->rings, ring->json, more, labels_of(ring, NULL, NULL));
	if (outbox != NULL)
		add_row(rows->shards, outbox,
			json_pack("{s:b, s:I}", "splitting", ring->is_splitting,
				  "sending", cli_sharded_sending(outbox)),
			labels_of(ring, NULL, NULL));
	CLI_STATUS_EACH (member, ring->members)
		add_member(rows->members, ring, member);
	CLI_STATUS_EACH (queue, ring->queues)
		add_row(rows->queues, queue->json, backlog_defaults(ring),
			labels_of(ring, "queue", json_string(queue->name)));
	for (unsigned i = 0; i < PETAL_LEVEL_COUNT; i++) {
		const char *level = petal_level_name(i);
		json_t *bytes = json_object_get(
			json_object_get(ring->json, "levels"), level);

		add_row(rows->levels, NULL, json_pack("{s:O*}", "bytes", bytes),
			labels_of(ring, "level", json_string(level)));
	}
}

/* --- text --- */

static void begin_sample(struct cli_metrics *out, const char *name,
			 const char *end, const json_t *row,
			 const char *quantile)
{
	const char *label;
	json_t *value;

	fprintf(out->to, "%s%s", name, end);
	out->has_labels = false;
	json_object_foreach(json_object_get(row, "labels"), label, value)
		cli_metrics_label(out, label, value);
	if (quantile != NULL)
		fprintf(out->to, ",quantile=\"%s\"", quantile);
	fputs(out->has_labels ? "} " : " ", out->to);
}

/* A value that this node lacks has no line. */
static void print_sample(struct cli_metrics *out, const struct family *family,
			 const json_t *row)
{
	const json_t *value = cli_json_get(row, family->key);
	json_int_t number = json_is_true(value) ? 1 : json_integer_value(value);

	/* A client that is switched off must not raise an alert. */
	if (value == NULL ||
	    (json_is_false(value) && cli_json_is_true(row, "is_client")))
		return;
	begin_sample(out, family->name, "", row, NULL);
	if (strcmp(family->key, "history.oldest_ms") == 0)
		fprintf(out->to, "%.3f\n", (double)number / 1e3);
	else if (ends_in(family->name, "_seconds"))
		fprintf(out->to, "%.3f\n", (double)number / 1e9);
	else
		fprintf(out->to, "%" JSON_INTEGER_FORMAT "\n", number);
}

/* Releases @rows. */
static void print_families(struct cli_metrics *out,
			   const struct family *families, size_t count,
			   json_t *rows)
{
	const json_t *row;
	size_t i;

	for (size_t f = 0; f < count; f++) {
		cli_metrics_head(out, families[f].name, families[f].help);
		json_array_foreach (rows, i, row)
			print_sample(out, &families[f], row);
	}
	json_decref(rows);
}

#define PRINT_FAMILIES(out, families, rows) \
	print_families(out, families, COUNT(families), rows)

static void print_times(struct cli_metrics *out, const struct family *summary,
			const json_t *queue)
{
	const json_t *times = json_object_get(queue, summary->key);

	if (times == NULL)
		return;
	for (unsigned i = 0; i < COUNT(quantiles); i++) {
		if (!cli_json_has(times, quantiles[i].key))
			continue;
		begin_sample(out, summary->name, "", queue, quantiles[i].label);
		fprintf(out->to, "%.9f\n",
			(double)cli_json_number(times, quantiles[i].key) / 1e9);
	}
	begin_sample(out, summary->name, "_sum", queue, NULL);
	fprintf(out->to, "%.9f\n",
		(double)cli_json_number(times, "sum_ns") / 1e9);
	begin_sample(out, summary->name, "_count", queue, NULL);
	fprintf(out->to, "%" JSON_INTEGER_FORMAT "\n",
		cli_json_number(times, "count"));
}

static void print_summary(struct cli_metrics *out, const struct family *summary,
			  const json_t *queues)
{
	const json_t *queue;
	size_t i;

	fprintf(out->to, "# HELP %s %s\n# TYPE %s summary\n", summary->name,
		summary->help, summary->name);
	json_array_foreach (queues, i, queue)
		print_times(out, summary, queue);
}

static void print_node(struct cli_metrics *out, const struct cli_status *status)
{
	json_t *nodes = json_array(), *mirrors = json_array(), *mirror;
	size_t i;

	CLI_STATUS_EACH (node, status->nodes)
		add_row(nodes, node->json,
			json_pack("{s:b}", "is_client", node->is_client),
			json_pack("{s:I}", "node", node->number));
	json_array_foreach (status->mirrors, i, mirror)
		add_row(mirrors, mirror, json_object(),
			json_pack("{s:s}", "mirror",
				  cli_ask_text(mirror, "name")));
	PRINT_FAMILIES(out, of_node, json_pack("[O]", status->json));
	PRINT_FAMILIES(out, of_nodes, nodes);
	PRINT_FAMILIES(out, of_mirrors, mirrors);
}

void cli_metrics_rings(FILE *to, enum cli_metrics_form form,
		       const struct cli_status *status)
{
	const struct rows rows = { json_array(), json_array(), json_array(),
				   json_array(), json_array() };
	struct cli_metrics out = { .to = to, .form = form };

	for (size_t i = 0; status != NULL && i < status->rings.count; i++)
		add_ring(&rows, &status->rings.at[i]);
	PRINT_FAMILIES(&out, of_rings, rows.rings);
	PRINT_FAMILIES(&out, of_shards, rows.shards);
	PRINT_FAMILIES(&out, of_members, rows.members);
	PRINT_FAMILIES(&out, of_queues, json_incref(rows.queues));
	PRINT_FAMILIES(&out, of_levels, rows.levels);
	for (unsigned i = 0; i < COUNT(summaries); i++)
		print_summary(&out, &summaries[i], rows.queues);
	json_decref(rows.queues);
}

void cli_metrics_print(FILE *to, enum cli_metrics_form form,
		       const struct cli_status *status)
{
	struct cli_metrics out = { .to = to, .form = form };

	cli_metrics_head(&out, "petal_node_running",
			 "1 if petald answers, otherwise 0.");
	fprintf(to, "petal_node_running %d\n", status != NULL);
	if (status != NULL)
		print_node(&out, status);
	cli_metrics_rings(to, form, status);
	if (form == CLI_METRICS_OPEN)
		fputs("# EOF\n", to);
}
