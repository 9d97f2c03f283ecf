/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/status/metrics.h"

#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "actors/port.h"
#include "fabric/cli/common/sharded.h"
#include "fabric/front/seed.h"
#include "fabric/program/ask.h"

/* One number of each object of a kind. */
struct family {
	const char *name;
	const char *help;
	const char *in; /* an object in it that has the key; NULL: itself */
	const char *key;
	const char *is; /* the number is 1 when it says so, else 0; or NULL */
};

/* Numbers of the node that answers. */
static const struct family of_node[] = {
	{ "petal_node_journal_used_bytes", "Bytes of the journal in use.",
	  "journal", "used_bytes", NULL },
	{ "petal_node_journal_capacity_bytes", "Size of the journal.",
	  "journal", "capacity_bytes", NULL },
	{ "petal_node_journal_full",
	  "1 if disk2 and disk3 wait for room, otherwise 0.", "journal", "full",
	  NULL },
	{ "petal_node_journal_refuses",
	  "1 if new messages wait for room in the journal, otherwise 0.",
	  "journal", "refuses", NULL },
	{ "petal_node_journal_frozen",
	  "1 if the journal stopped after a write error, otherwise 0.",
	  "journal", "frozen", NULL },
	{ "petal_node_journal_was_damaged",
	  "1 if petald has found a damaged journal at its start, otherwise 0.",
	  "journal", "was_damaged", NULL },
	{ "petal_node_journal_hung",
	  "1 if the disk of the journal finishes no write, otherwise 0.",
	  "journal", "hung", NULL },
	{ "petal_node_journal_memory_only",
	  "1 if the journal lies in memory, and nothing is durable, otherwise 0.",
	  "journal", "memory_only", NULL },
	{ "petal_node_journal_refused_full_total",
	  "How often the journal had no room for a batch.", "journal",
	  "refused_full", NULL },
	{ "petal_node_spills", "1 if backlogs spill to disk, otherwise 0.",
	  "spill", "on", NULL },
	{ "petal_node_disk_free_bytes", "Room for backlogs on the node's disk.",
	  "spill", "free_bytes", NULL },
	{ "petal_node_damaged_packs_total",
	  "Files of backlogs that the scrubber has found damaged.", "spill",
	  "damaged_packs", NULL },
	{ "petal_node_registry_leader",
	  "Number of the node that leads the registry; 0: none.", "registry",
	  "leader", NULL },
	{ "petal_node_registry_failed",
	  "The error that stopped the registry here; 0: it works.", "registry",
	  "failed", NULL },
	{ "petal_node_registry_joins",
	  "1 if this node has no vote in the registry yet, otherwise 0.",
	  "registry", "joins", NULL },
	{ "petal_node_busy_percent",
	  "Share of the last seconds in which petald or its front worked, or waited for a CPU.",
	  "busy", "percent", NULL },
	{ "petal_node_programs", "Connections of programs to petald.",
	  "programs", "open", NULL },
	{ "petal_node_programs_limit",
	  "The most connections that petald takes.", "programs", "limit",
	  NULL },
	{ "petal_node_remote_programs",
	  "Programs of other hosts that this node serves.", "clients", "open",
	  NULL },
	{ "petal_node_remote_programs_limit",
	  "The most programs of other hosts that this node serves.", "clients",
	  "limit", NULL },
	{ "petal_front_down", "1 if the front does not start, otherwise 0.",
	  "front", "down", NULL },
	{ "petal_front_starts_total", "How often the front was started.",
	  "front", "starts", NULL },
	{ "petal_front_certificate_expiry",
	  "End of the certificate, in seconds since 1970; 0: none.", "front",
	  "certificate_expires_s", NULL },
#define GAUGE(name, key, text) \
	{ "petal_front_" key, text ".", "front", key, NULL },
#define COUNTER(name, key, text) \
	{ "petal_front_" key "_total", text ".", "front", key, NULL },
	/* clang-format off */
	FRONT_GAUGES(GAUGE)
	FRONT_COUNTERS(COUNTER)
	/* clang-format on */
	{ "petal_node_failovers_total",
	  "Epochs that this node began as the primary.", "counts", "failovers",
	  NULL },
	{ "petal_node_no_spare_total",
	  "How often a ring needed a new member, and no node was free.",
	  "counts", "no_spare", NULL },
	{ "petal_node_restored",
	  "1 while the node waits for others after a restore, otherwise 0.",
	  "lineage", "restored", NULL },
	{ "petal_node_diverged",
	  "1 if the node refuses another one with a different history.",
	  "lineage", "diverged", NULL },
	{ "petal_node_given_up_total",
	  "Records of this node that were discarded after it was away.",
	  "counts", "given_up", NULL },
	{ "petal_node_silences_total",
	  "Connections that were ended, because a node was silent.", "members",
	  "silences", NULL },
	{ "petal_node_stalls_total",
	  "How often this node got too little CPU time.", "members", "stalls",
	  NULL },
	{ "petal_node_refused_token_total",
	  "Connections refused, because the other side lacks the key.", "wire",
	  "refused_token", NULL },
	{ "petal_node_refused_records_total",
	  "Connections ended by a failed TLS handshake, or a changed record.",
	  "wire", "refused_records", NULL },
	{ "petal_node_refused_clock_total",
	  "Connections refused, because of a wrong clock.", "wire",
	  "refused_clock", NULL },
};

static const struct family of_nodes[] = {
	{ "petal_node_up",
	  "1 if this node can reach the other one, otherwise 0.", NULL, "up",
	  NULL },
	{ "petal_node_slow",
	  "1 if a node holds up the other members of a ring, otherwise 0.",
	  NULL, "slow", NULL },
	{ "petal_node_clock_ahead_seconds",
	  "How far the clock of a node's host is ahead of the cluster's time.",
	  NULL, "clock_ahead_ns", NULL },
};

static const struct family of_mirrors[] = {
	{ "petal_mirror_lag_seconds",
	  "Lag of the mirror, which grows while it is silent.", NULL, "lag_ns",
	  NULL },
	{ "petal_mirror_silent",
	  "1 if the mirror has stopped or is cut off, otherwise 0.", NULL,
	  "silent", NULL },
};

static const struct family of_rings[] = {
	{ "petal_ring_open",
	  "1 if the ring has a primary that works, otherwise 0.", NULL, "state",
	  "open" },
	{ "petal_ring_loss_unconfirmed",
	  "1 if records may be lost, until an operator confirms that.", NULL,
	  "loss_unconfirmed", NULL },
	{ "petal_ring_primary",
	  "1 if this node is the ring's primary, otherwise 0.", NULL, "role",
	  "primary" },
	{ "petal_ring_epoch",
	  "The ring's epoch, which grows with each new "
	  "primary or member.",
	  NULL, "epoch", NULL },
	{ "petal_ring_memory_bytes",
	  "Size of the ring's memory at each "
	  "member.",
	  NULL, "data_bytes", NULL },
	{ "petal_ring_used_bytes", "Bytes of the ring's memory in use.", NULL,
	  "used_bytes", NULL },
	{ "petal_ring_room_bytes",
	  "Bytes in use from which on producers have to wait.", NULL,
	  "room_bytes", NULL },
	{ "petal_ring_full",
	  "1 if producers have to wait for room, otherwise 0.", NULL, "full",
	  NULL },
	{ "petal_ring_disk_full",
	  "1 if a member's disk has no room for the backlog, otherwise 0.",
	  NULL, "disk_full", NULL },
	{ "petal_ring_backlog_unreadable",
	  "1 if no running member can read a part of the backlog or history, otherwise 0.",
	  "on_disk", "unreadable", NULL },
	{ "petal_ring_programs", "Programs that have the ring open.",
	  "programs", "open", NULL },
	{ "petal_ring_programs_limit",
	  "The most programs that can have the ring open.", "programs", "limit",
	  NULL },
	{ "petal_ring_accepted_records_total", "Records accepted.", "counts",
	  "accepted", NULL },
	{ "petal_ring_refused_records_total",
	  "Records refused, including late acknowledgements.", "counts",
	  "refused", NULL },
	{ "petal_ring_written_bytes_total", "Bytes written to backups.",
	  "counts", "write_bytes", NULL },
};

static const struct family of_members[] = {
	{ "petal_ring_member_away",
	  "1 if the member cannot be reached, otherwise 0.", NULL, "state",
	  "away" },
	{ "petal_ring_member_by_network",
	  "1 if the memory levels wait for the backup's answer, otherwise 0.",
	  NULL, "way", "network" },
	{ "petal_ring_member_missing_packs",
	  "Files of the backlog that the member lacks.", "packs", "missing",
	  NULL },
};

static const struct family of_shards[] = {
	{ "petal_shard_splitting",
	  "1 while the shard gives lanes to a new one, otherwise 0.", NULL,
	  "splitting", NULL },
	{ "petal_shard_sending_messages",
	  "Messages that wait for their delivery to another shard.", NULL,
	  "sending", NULL },
	{ "petal_shard_sent_messages_total",
	  "Messages delivered to other shards.", NULL, "sent", NULL },
	{ "petal_shard_oldest_send_seconds",
	  "Time for which the oldest message for another shard has been ready, at least.",
	  NULL, "oldest_ns", NULL },
};

static const struct family of_queues[] = {
	{ "petal_queue_put_messages_total", "Messages put.", NULL, "enqueued",
	  NULL },
	{ "petal_queue_done_messages_total",
	  "Messages that were acknowledged, have expired, or were given up.",
	  NULL, "done", NULL },
	{ "petal_queue_lapsed_messages_total",
	  "Messages that expired before anybody took them.", NULL, "lapsed",
	  NULL },
	{ "petal_queue_redelivered_messages_total",
	  "Messages handed out again, for any reason.", NULL, "redelivered",
	  NULL },
	{ "petal_queue_expired_leases_total",
	  "Messages handed out again because their lease had ended.", NULL,
	  "expired", NULL },
	{ "petal_queue_reclaimed_leases_total",
	  "Messages handed out again because their taker had died.", NULL,
	  "reclaimed", NULL },
	{ "petal_queue_stale_acknowledgements_total",
	  "Acknowledgements that came after the end of their lease.", NULL,
	  "stale", NULL },
	{ "petal_queue_ready_messages", "Messages that can be taken.", NULL,
	  "ready", NULL },
	{ "petal_queue_leased_messages",
	  "Messages that were taken, and are "
	  "not acknowledged yet.",
	  NULL, "leased", NULL },
	{ "petal_queue_delayed_messages",
	  "Messages whose delay is not over, "
	  "or that wait for their next try.",
	  NULL, "delayed", NULL },
	{ "petal_queue_behind_messages",
	  "Messages that wait for another one with the same key.", NULL,
	  "behind", NULL },
	{ "petal_queue_blocked_keys",
	  "Keys or durable actors whose first message waits for a retry, or holds up others.",
	  NULL, "blocked", NULL },
	{ "petal_queue_dropped_messages_total",
	  "Messages dropped as duplicates, because the queue knew their id.",
	  "ids", "dropped", NULL },
	{ "petal_queue_late_messages",
	  "Ready messages that wait for a free slot of the queue.", NULL,
	  "late", NULL },
	{ "petal_queue_late_bytes",
	  "Bytes of the ring from the first message that waits for a slot.",
	  NULL, "late_bytes", NULL },
	{ "petal_queue_disk_messages", "Messages of the backlog on disk.",
	  "on_disk", "messages", NULL },
	{ "petal_queue_disk_bytes",
	  "Size of the backlog on each member's disk.", "on_disk", "bytes",
	  NULL },
	{ "petal_queue_limit_bytes",
	  "The size of the backlog at which its producers wait.", "limit",
	  "bytes", NULL },
	{ "petal_queue_at_limit",
	  "1 if the backlog has reached that size, otherwise 0.", "limit",
	  "reached", NULL },
	{ "petal_queue_states", "Keys that have a state.", NULL, "states",
	  NULL },
	{ "petal_queue_state_bytes", "Size of these states.", NULL,
	  "state_bytes", NULL },
	{ "petal_queue_history_messages", "Messages that the queue keeps.",
	  "history", "messages", NULL },
	{ "petal_queue_history_bytes", "Size of the history at each member.",
	  "history", "bytes", NULL },
	{ "petal_queue_history_oldest_timestamp_seconds",
	  "Time of the oldest message of the history; 0 if it has none.",
	  "history", "oldest_ms", NULL },
	{ "petal_queue_oldest_ready_seconds",
	  "Time for which the oldest message has been ready, at least.", NULL,
	  "oldest_ns", NULL },
};

/*
 * Objects in the list @list, told apart by @key: of each ring, or of the answer
 * itself.
 */
struct kind {
	bool is_of_ring;
	const char *list; /* NULL: the rings, or the answer, themselves */
	const char *key;
	const char *label;
	const struct family *families;
	unsigned count;
};

#define COUNT(list) (sizeof(list) / sizeof((list)[0]))

static const struct kind kinds[] = {
	{ false, NULL, NULL, NULL, of_node, COUNT(of_node) },
	{ false, "nodes", "node", "node", of_nodes, COUNT(of_nodes) },
	{ false, "mirrors", "name", "mirror", of_mirrors, COUNT(of_mirrors) },
	{ true, NULL, NULL, NULL, of_rings, COUNT(of_rings) },
	{ true, NULL, NULL, NULL, of_shards, COUNT(of_shards) },
	{ true, "members", "node", "node", of_members, COUNT(of_members) },
	{ true, "queues", "name", "queue", of_queues, COUNT(of_queues) },
};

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

/* Of a name: backslash, quote and line feed have to be escaped. */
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

static void label_ring(struct cli_metrics *out, const json_t *ring)
{
	char text[PETAL_QUEUE_NAME_BYTES];
	json_t *name = json_string(cli_sharded_name(ring, text));

	cli_metrics_label(out, "ring", name);
	json_decref(name);
	if (json_object_get(ring, "lanes") != NULL)
		cli_metrics_label(out, "shard", json_object_get(ring, "name"));
}

static void print_number(struct cli_metrics *out, const struct family *family,
			 const json_t *object, const json_t *value)
{
	json_int_t number = json_is_boolean(value) ? json_is_true(value)
						   : json_integer_value(value);
	/* The registry still calls a ring open whose primary is lost. */
	bool is_served = !json_is_false(json_object_get(object, "served")) ||
			 strcmp(family->name, "petal_ring_open") != 0;

	fputs(out->has_labels ? "} " : " ", out->to);
	if (family->is != NULL)
		fprintf(out->to, "%d\n",
			is_served && strcmp(json_string_value(value),
					    family->is) == 0);
	else if (strcmp(family->key, "oldest_ms") == 0)
		fprintf(out->to, "%.3f\n", (double)number / 1e3);
	else if (ends_in(family->name, "_seconds"))
		fprintf(out->to, "%.3f\n", (double)number / 1e9);
	else
		fprintf(out->to, "%" JSON_INTEGER_FORMAT "\n", number);
}

/* A primary leaves these keys out while it has no backlog on disk. They are 0 then. */
static bool is_of_backlog(const struct family *family)
{
	const char *key = family->in != NULL ? family->in : family->key;

	return strcmp(key, "on_disk") == 0 || strcmp(key, "packs") == 0 ||
	       strcmp(key, "disk_full") == 0;
}

/* What is not there at this node has no line. */
static void print_sample(struct cli_metrics *out, const struct family *family,
			 const struct kind *kind, const json_t *ring,
			 const json_t *object)
{
	const json_t *value = json_object_get(
		family->in == NULL ? object
				   : json_object_get(object, family->in),
		family->key);

	if (value == NULL && is_of_backlog(family) &&
	    strcmp(cli_ask_text(ring, "role"), "primary") == 0)
		value = json_false();
	if (value == NULL || (family->is != NULL && !json_is_string(value)))
		return;
	/* A client that is switched off must not raise an alert. */
	if (kind->families == of_nodes && json_is_false(value) &&
	    strcmp(cli_ask_text(object, "role"), "client") == 0)
		return;
	fputs(family->name, out->to);
	out->has_labels = false;
	if (ring != NULL)
		label_ring(out, ring);
	if (kind->list != NULL)
		cli_metrics_label(out, kind->label,
				  json_object_get(object, kind->key));
	print_number(out, family, object, value);
}

/* Only the primary of a shard has its outbox. */
static void print_shard(struct cli_metrics *out, const struct family *family,
			const struct kind *kind, const json_t *ring)
{
	const json_t *outbox = cli_sharded_outbox(ring);
	json_t *numbers;

	if (outbox == NULL)
		return;
	numbers = json_pack("{s:b, s:I, s:O*, s:O*}", "splitting",
			    json_object_get(ring, "splitting") != NULL,
			    "sending", cli_sharded_sending(outbox), "sent",
			    json_object_get(outbox, "done"), "oldest_ns",
			    json_object_get(outbox, "oldest_ns"));
	print_sample(out, family, kind, ring, numbers);
	json_decref(numbers);
}

/* @owner: the ring that has the objects, or the answer. */
static void print_samples(struct cli_metrics *out, const struct family *family,
			  const struct kind *kind, const json_t *owner)
{
	const json_t *ring = kind->is_of_ring ? owner : NULL, *object;
	size_t i;

	if (cli_sharded_is_unborn(ring))
		return;
	if (kind->families == of_shards)
		print_shard(out, family, kind, ring);
	else if (kind->list == NULL)
		print_sample(out, family, kind, ring, owner);
	json_array_foreach (json_object_get(owner, kind->list), i, object) {
		if (!kind->is_of_ring ||
		    (!json_is_true(json_object_get(object, "removed")) &&
		     !cli_sharded_is_outbox(object)))
			print_sample(out, family, kind, ring, object);
	}
}

static void print_family(struct cli_metrics *out, const struct family *family,
			 const struct kind *kind, const json_t *answer)
{
	const json_t *ring;
	size_t i;

	cli_metrics_head(out, family->name, family->help);
	if (!kind->is_of_ring)
		print_samples(out, family, kind, answer);
	json_array_foreach (kind->is_of_ring ? json_object_get(answer, "rings")
					     : NULL,
			    i, ring)
		print_samples(out, family, kind, ring);
}

static void print_levels(struct cli_metrics *out, const json_t *rings)
{
	static const char name[] = "petal_ring_level_bytes_total";
	const json_t *ring, *position;
	size_t i;

	cli_metrics_head(out, name,
			 "Bytes of the ring that have reached a level.");
	json_array_foreach (rings, i, ring) {
		for (unsigned j = 0; j < PETAL_LEVEL_COUNT; j++) {
			const char *level = petal_level_name(j);

			position = json_object_get(
				json_object_get(ring, "levels"), level);
			if (position == NULL)
				continue;
			fputs(name, out->to);
			out->has_labels = false;
			label_ring(out, ring);
			fprintf(out->to,
				",level=\"%s\"} %" JSON_INTEGER_FORMAT "\n",
				level, json_integer_value(position));
		}
	}
}

/* A summary has a line for each quantile, and one for the sum and the count. */
struct summary {
	const char *name;
	const char *help;
	const char *key;
};

static const struct summary summaries[] = {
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

static void print_time(struct cli_metrics *out, const struct summary *summary,
		       const char *end, const json_t *ring, const json_t *queue,
		       const char *quantile)
{
	fprintf(out->to, "%s%s", summary->name, end);
	out->has_labels = false;
	label_ring(out, ring);
	cli_metrics_label(out, "queue", json_object_get(queue, "name"));
	if (quantile != NULL)
		fprintf(out->to, ",quantile=\"%s\"", quantile);
	fputs("} ", out->to);
}

static void print_times(struct cli_metrics *out, const struct summary *summary,
			const json_t *ring, const json_t *queue)
{
	const json_t *times = json_object_get(queue, summary->key), *value;

	if (times == NULL || cli_sharded_is_outbox(queue) ||
	    json_is_true(json_object_get(queue, "removed")))
		return;
	for (unsigned i = 0; i < COUNT(quantiles); i++) {
		value = json_object_get(times, quantiles[i].key);
		if (value == NULL)
			continue;
		print_time(out, summary, "", ring, queue, quantiles[i].label);
		fprintf(out->to, "%.9f\n",
			(double)json_integer_value(value) / 1e9);
	}
	print_time(out, summary, "_sum", ring, queue, NULL);
	fprintf(out->to, "%.9f\n",
		(double)json_integer_value(json_object_get(times, "sum_ns")) /
			1e9);
	print_time(out, summary, "_count", ring, queue, NULL);
	fprintf(out->to, "%" JSON_INTEGER_FORMAT "\n",
		json_integer_value(json_object_get(times, "count")));
}

static void print_summary(struct cli_metrics *out,
			  const struct summary *summary, const json_t *rings)
{
	const json_t *ring, *queue;
	size_t i, j;

	fprintf(out->to, "# HELP %s %s\n# TYPE %s summary\n", summary->name,
		summary->help, summary->name);
	json_array_foreach (rings, i, ring) {
		json_array_foreach (json_object_get(ring, "queues"), j, queue)
			print_times(out, summary, ring, queue);
	}
}

void cli_metrics_print(FILE *to, enum cli_metrics_form form,
		       const json_t *answer)
{
	struct cli_metrics out = { .to = to, .form = form };
	/* "rings" has nothing of the node itself. */
	bool has_node = json_object_get(answer, "nodes") != NULL;

	if (has_node || answer == NULL) {
		cli_metrics_head(&out, "petal_node_running",
				 "1 if petald answers, otherwise 0.");
		fprintf(to, "petal_node_running %d\n", answer != NULL);
	}
	for (unsigned i = 0; i < COUNT(kinds); i++) {
		if (!kinds[i].is_of_ring && !has_node)
			continue;
		for (unsigned j = 0; j < kinds[i].count; j++)
			print_family(&out, &kinds[i].families[j], &kinds[i],
				     answer);
	}
	print_levels(&out, json_object_get(answer, "rings"));
	for (unsigned i = 0; i < COUNT(summaries); i++)
		print_summary(&out, &summaries[i],
			      json_object_get(answer, "rings"));
	if (form == CLI_METRICS_OPEN)
		fputs("# EOF\n", to);
}
