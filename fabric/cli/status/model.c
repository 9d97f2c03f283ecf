/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/status/model.h"

#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "fabric/cli/common/json.h"
#include "fabric/cli/common/sharded.h"
#include "fabric/cli/status/faults.h"

#define RATE_S 0.5 /* a rate of less time is a guess */

/* --- memory --- */

struct cli_status_block {
	struct cli_status_block *next;
	max_align_t bytes[];
};

/* Copies @bytes to the start of a new block of @room bytes. Returns the block, or NULL. */
static void *copy(struct cli_status *status, const void *from, size_t bytes,
		  size_t room)
{
	struct cli_status_block *block = malloc(sizeof(*block) + room);

	if (block == NULL) {
		status->lacks_memory = true;
		return NULL;
	}
	block->next = status->blocks;
	status->blocks = block;
	return bytes == 0 ? block->bytes : memcpy(block->bytes, from, bytes);
}

/* Returns the list's address. A list whose length is 0 or a power of two moves to a new block. */
static void *insert(struct cli_status *status, void *list, size_t *count,
		    size_t index, const void *item, size_t bytes)
{
	char *to = (*count & (*count - 1)) != 0
			   ? list
			   : copy(status, list, *count * bytes,
				  (2 * *count + 1) * bytes);

	if (to == NULL)
		return list;
	memmove(to + (index + 1) * bytes, to + index * bytes,
		(*count - index) * bytes);
	memcpy(to + index * bytes, item, bytes);
	++*count;
	return to;
}

#define INSERT(status, list, index, item)                            \
	((list).at = insert(status, (list).at, &(list).count, index, \
			    (typeof (*(list).at)[]){ item },         \
			    sizeof(*(list).at)))
#define APPEND(status, list, item) INSERT(status, list, (list).count, item)

/* Hands a value over to the status. Returns it, or NULL without memory. */
static json_t *keep(struct cli_status *status, json_t *value)
{
	if (json_array_append_new(status->kept, value) == 0)
		return value;
	status->lacks_memory = true;
	return NULL;
}

static struct cli_status *begin(void)
{
	struct cli_status *status = calloc(1, sizeof(*status));

	if (status != NULL)
		status->kept = json_array();
	return status;
}

static struct cli_status *end(struct cli_status *status)
{
	if (!status->lacks_memory)
		return status;
	cli_status_free(status);
	return NULL;
}

void cli_status_free(struct cli_status *status)
{
	if (status == NULL)
		return;
	while (status->blocks != NULL) {
		struct cli_status_block *block = status->blocks;

		status->blocks = block->next;
		free(block);
	}
	json_decref(status->json);
	json_decref(status->kept);
	free(status);
}

/* --- nodes --- */

static struct cli_status_node read_node(const json_t *answer,
					const json_t *json)
{
	const json_t *absence;
	size_t i;
	struct cli_status_node node = {
		.json = json,
		.number = cli_json_number(json, "node"),
		.name = cli_ask_text(json, "name"),
		.state = CLI_NODE_GONE,
		.state_ns = cli_json_number(json, "state_ns"),
		.is_client = cli_json_is(json, "role", "client"),
		.votes = cli_json_is_true(json, "votes"),
		.is_slow = cli_json_is_true(json, "slow"),
		.free_bytes = CLI_STATUS_UNKNOWN,
	};

	if (cli_json_is_true(json, "up"))
		node.state = CLI_NODE_UP;
	else if (node.is_client)
		node.state = CLI_NODE_OFF;
	else if (cli_json_is(json, "state", "silent"))
		node.state = CLI_NODE_SILENT;
	json_array_foreach (cli_json_get(answer, "balance.away"), i, absence)
		node.is_announced |= cli_json_is(absence, "name", node.name);
	return node;
}

struct cli_status_node cli_status_node(const struct cli_status *status,
				       json_int_t number)
{
	CLI_STATUS_EACH (node, status->nodes) {
		if (node->number == number)
			return *node;
	}
	return (struct cli_status_node){ .number = number,
					 .name = "?",
					 .state = CLI_NODE_GONE };
}

static struct cli_status_report read_report(struct cli_status *status,
					    const json_t *json)
{
	const json_t *journal = json_object_get(json, "journal");
	const json_t *registry = json_object_get(json, "registry");
	const json_t *clients = json_object_get(json, "clients");
	const json_t *room = cli_json_get(json, "spill.free_bytes");
	time_t expires_s = cli_json_number(json, "front.certificate_expires_s");
	struct cli_status_node node =
		cli_status_node(status, cli_json_number(json, "node"));

	node.name = cli_ask_text(json, "name");
	/* A file system without a size has INT64_MAX. */
	for (size_t i = 0; i < status->nodes.count; i++) {
		if (status->nodes.at[i].number == node.number && room != NULL &&
		    json_integer_value(room) != INT64_MAX)
			status->nodes.at[i].free_bytes =
				json_integer_value(room);
	}
	return (struct cli_status_report){
		.json = json,
		.node = node,
		.journal.used_bytes = cli_json_number(journal, "used_bytes"),
		.journal.capacity_bytes =
			cli_json_number(journal, "capacity_bytes"),
		.journal.hung_ns = cli_json_number(journal, "hung_ns"),
		.journal.is_full = cli_json_is_true(journal, "full"),
		.journal.refuses = cli_json_is_true(journal, "refuses"),
		.journal.is_hung = cli_json_is_true(journal, "hung"),
		.journal.is_frozen = cli_json_is_true(journal, "frozen"),
		.journal.keeps_damaged =
			cli_json_is_true(journal, "damaged_kept"),
		.registry_err = (int)cli_json_number(registry, "failed"),
		.is_leaderless = json_is_object(registry) &&
				 cli_json_number(registry, "leader") == 0,
		.lacks_vote = cli_json_is_true(registry, "joins") &&
			      !node.is_client,
		.lacks_list = cli_json_is_false(json, "complete"),
		.is_shut = json_is_object(clients) &&
			   cli_json_number(clients, "minders") == 0,
		.has_deaf_relay = cli_json_is_false(clients, "relay.listens"),
		.has_expired_certificate = expires_s != 0 &&
					   expires_s < time(NULL),
		.stale_address = cli_ask_text(json, "stale_address"),
	};
}

/* --- rings --- */

static struct cli_status_queue read_queue(json_t *json, const char *ring)
{
	struct petal_lanes lanes;
	struct cli_status_queue queue = {
		.json = json,
		.name = cli_ask_text(json, "name"),
		.ring = ring,
		.follows = cli_ask_text(json, "follows"),
		.enqueued = cli_json_number(json, "enqueued"),
		.ready = cli_json_number(json, "ready"),
		.leased = cli_json_number(json, "leased"),
		.delayed = cli_json_number(json, "delayed"),
		.behind = cli_json_number(json, "behind"),
		.done = cli_json_number(json, "done"),
		.oldest_ns = cli_json_number(json, "oldest_ns"),
		.blocked = cli_json_number(json, "blocked"),
		.is_blocked_partial = cli_json_is_true(json, "blocked_partial"),
		.has_states = cli_json_has(json, "states"),
		.on_disk = json_object_get(json, "on_disk"),
		.history = json_object_get(json, "history"),
		.in_s = CLI_STATUS_UNKNOWN,
		.out_s = CLI_STATUS_UNKNOWN,
	};

	/* A send also waits behind the others of its lane, and a mark is no user's state. */
	if (petal_lanes_read(queue.name, &lanes)) {
		queue.name = CLI_STATUS_SENDS;
		queue.ready = cli_sharded_plus(queue.ready, queue.behind);
		queue.behind = queue.blocked = 0;
		queue.is_blocked_partial = queue.has_states = false;
	}
	return queue;
}

static struct cli_status_queue *find_queue(struct cli_status_queues queues,
					   const char *name)
{
	for (size_t i = 0; i < queues.count; i++) {
		if (strcmp(queues.at[i].name, name) == 0)
			return &queues.at[i];
	}
	return NULL;
}

static struct cli_status_member read_member(const struct cli_status *status,
					    const struct cli_status_ring *ring,
					    const json_t *json)
{
	bool is_told = !ring->is_primary && cli_json_has(json, "at_primary");
	const json_t *sharer;
	size_t i;
	struct cli_status_member member = {
		.json = json,
		.node = cli_status_node(status, cli_json_number(json, "node")),
		.state = cli_ask_text(json, is_told ? "at_primary" : "state"),
		.disk = cli_ask_text(json, "disk"),
		.way = cli_ask_text(json, "way"),
		.is_self = cli_json_is(json, "state", "self"),
		.is_confirmed = ring->is_primary || is_told,
		.is_unreachable = cli_json_is(json, "state", "away"),
		.has_lag = cli_json_has(json, "lag_records"),
		.lag_records = cli_json_number(json, "lag_records"),
		.lag_bytes = cli_json_number(json, "lag_bytes"),
		.missing_packs = cli_json_number(json, "packs.missing"),
	};

	json_array_foreach (json_object_get(ring->json, "shared_host"), i,
			    sharer)
		member.shares_host |= json_integer_value(sharer) ==
				      member.node.number;
	return member;
}

/* The registry still calls a ring open whose primary is lost. */
static enum cli_ring_state read_state(const json_t *json)
{
	if (!cli_json_is(json, "state", "open") ||
	    cli_json_is_false(json, "served"))
		return CLI_RING_CLOSED;
	return cli_json_is_false(json, "hands_out") ? CLI_RING_WAITING
						    : CLI_RING_OPEN;
}

/* Reads a ring as one node has it. */
static struct cli_status_ring read_view(struct cli_status *status,
					const json_t *json)
{
	const json_t *lanes = json_object_get(json, "lanes");
	char whole[PETAL_QUEUE_NAME_BYTES];
	json_t *item;
	size_t i;
	struct cli_status_ring ring = {
		.json = json,
		.name = cli_ask_text(json, "name"),
		.role = cli_ask_text(json, "role"),
		.is_primary = cli_json_is(json, "role", "primary"),
		.is_shard = lanes != NULL,
		.is_splitting = cli_json_is_true(json, "splitting"),
		.lanes = { json_integer_value(json_array_get(lanes, 0)),
			   json_integer_value(json_array_get(lanes, 1)) },
		.state = read_state(json),
		.primary = cli_status_node(status,
					   cli_json_number(json, "primary")),
		.epoch = cli_json_number(json, "epoch"),
		.data_bytes = cli_json_number(json, "data_bytes"),
		.is_full = cli_json_is_true(json, "full"),
		.used_bytes = cli_json_number(json, "used_bytes"),
		.room_bytes = cli_json_number(json, "room_bytes"),
		.accepted = cli_json_number(json, "counts.accepted"),
		.told_ns = cli_json_number(json, "uptime_ns"),
		.records_s = CLI_STATUS_UNKNOWN,
	};

	if (ring.told_ns == 0)
		ring.told_ns = cli_json_number(status->json, "uptime_ns");
	if (petal_lanes_ring(ring.name, whole) != 0)
		ring.whole_name =
			copy(status, whole, sizeof(whole), sizeof(whole));
	if (ring.whole_name == NULL)
		ring.whole_name = ring.name;
	json_array_foreach (json_object_get(json, "members"), i, item)
		APPEND(status, ring.members, read_member(status, &ring, item));
	ring.is_untold = !ring.is_primary && (ring.members.count == 0 ||
					      !ring.members.at[0].is_confirmed);
	json_array_foreach (json_object_get(json, "queues"), i, item) {
		struct cli_status_queue queue =
			read_queue(item, ring.whole_name);

		if (strcmp(queue.name, CLI_STATUS_SENDS) == 0)
			ring.outbox = queue;
		else if (!cli_json_is_true(item, "removed"))
			APPEND(status, ring.queues, queue);
	}
	return ring;
}

const struct cli_status_ring *cli_status_ring(const struct cli_status *status,
					      const char *name)
{
	CLI_STATUS_EACH (ring, status->rings) {
		if (strcmp(ring->name, name) == 0)
			return ring;
	}
	return NULL;
}

static double rate(json_int_t count, json_int_t before, double seconds)
{
	return count < before ? CLI_STATUS_UNKNOWN
			      : ((double)count - (double)before) / seconds;
}

static void add_queue_rates(struct cli_status_queue *queue,
			    const struct cli_status_queue *old, double seconds)
{
	if (old == NULL || old->json == NULL)
		return;
	queue->in_s = rate(queue->enqueued, old->enqueued, seconds);
	queue->out_s = rate(queue->done, old->done, seconds);
}

/* The counts are the primary's, and begin again with each epoch. */
static void add_rates(struct cli_status_ring *led,
		      const struct cli_status *before)
{
	const struct cli_status_ring *old = cli_status_ring(before, led->name);
	double seconds;

	if (old == NULL)
		return;
	old = cli_status_led(old);
	seconds = ((double)led->told_ns - (double)old->told_ns) / 1e9;
	if (!led->is_primary || !old->is_primary || led->epoch != old->epoch ||
	    seconds < RATE_S)
		return;
	led->records_s = rate(led->accepted, old->accepted, seconds);
	add_queue_rates(&led->outbox, &old->outbox, seconds);
	for (size_t i = 0; i < led->queues.count; i++)
		add_queue_rates(&led->queues.at[i],
				find_queue(old->queues, led->queues.at[i].name),
				seconds);
}

static struct cli_status_ring read_ring(struct cli_status *status,
					const json_t *json,
					const struct cli_status *before)
{
	const json_t *says = json_object_get(json, "primary_says");
	struct cli_status_ring ring = read_view(status, json), led;

	if (says == NULL) {
		add_rates(&ring, before);
		return ring;
	}
	led = read_view(status, says);
	add_rates(&led, before);
	ring.primary_says = copy(status, &led, sizeof(led), sizeof(led));
	if (ring.state != CLI_RING_CLOSED)
		ring.state = led.state;
	return ring;
}

/* --- shards --- */

static bool are_siblings(const struct cli_status_ring *one,
			 const struct cli_status_ring *other)
{
	return one->is_shard && other->is_shard &&
	       strcmp(one->whole_name, other->whole_name) == 0;
}

/* Keeps the shards of a ring together, in the order of their lanes. */
static void add_ring(struct cli_status *status,
		     const struct cli_status_ring *ring)
{
	size_t index = status->rings.count;

	for (size_t i = 0; ring->is_shard && i < status->rings.count; i++) {
		const struct cli_status_ring *other = &status->rings.at[i];

		if (!are_siblings(ring, other))
			continue;
		index = i + (other->lanes.first < ring->lanes.first);
		if (index == i)
			break;
	}
	INSERT(status, status->rings, index, *ring);
}

static double add_rate(double one, double other)
{
	return one < 0 ? other : other < 0 ? one : one + other;
}

/* The sum is made in JSON, because petal status --json prints all of its keys. */
static void add_queue(struct cli_status *status, struct cli_status_queue *sum,
		      const struct cli_status_queue *queue)
{
	struct cli_status_queue old = *sum;

	if (old.json == NULL) {
		*sum = *queue;
		sum->json = keep(status, json_deep_copy(queue->json));
		return;
	}
	cli_sharded_add(old.json, queue->json);
	*sum = read_queue(old.json, old.ring);
	sum->in_s = add_rate(old.in_s, queue->in_s);
	sum->out_s = add_rate(old.out_s, queue->out_s);
}

static void add_shard(struct cli_status *status, struct cli_status_sum *sum,
		      const struct cli_status_ring *shard)
{
	const struct cli_status_ring *led = cli_status_led(shard);

	sum->shards.count++;
	sum->is_splitting |= shard->is_splitting;
	if (cli_status_is_counted(shard))
		add_queue(status, &sum->outbox, &led->outbox);
	CLI_STATUS_EACH (queue, led->queues) {
		struct cli_status_queue first = { 0 };
		struct cli_status_queue *same =
			find_queue(sum->queues, queue->name);

		add_queue(status, same != NULL ? same : &first, queue);
		if (same == NULL)
			APPEND(status, sum->queues, first);
	}
}

/* The sums point into the list of rings, which must be complete. */
static void add_sums(struct cli_status *status)
{
	const struct cli_status_ring *rings = status->rings.at;

	for (size_t i = 0; i < status->rings.count;) {
		const struct cli_status_ring *first = &rings[i];
		struct cli_status_sum sum = { .name = first->whole_name,
					      .shards.at = first };

		if (!first->is_shard) {
			i++;
			continue;
		}
		while (i < status->rings.count &&
		       are_siblings(first, &rings[i]))
			add_shard(status, &sum, &rings[i++]);
		CLI_STATUS_EACH (unborn, status->unborn)
			sum.is_splitting |= are_siblings(first, unborn);
		APPEND(status, status->sums, sum);
	}
}

static json_t *sum_json(const struct cli_status_sum *sum)
{
	json_t *shards = json_array(), *uncounted = json_array();
	json_t *queues = json_array();

	CLI_STATUS_EACH (shard, sum->shards) {
		json_array_append_new(shards, json_string(shard->name));
		if (!cli_status_is_counted(shard))
			json_array_append_new(uncounted,
					      json_string(shard->name));
	}
	CLI_STATUS_EACH (queue, sum->queues)
		json_array_append(queues, queue->json);
	return json_pack("{s:s, s:o, s:o, s:b, s:o, s:I, s:I, s:I}", "name",
			 sum->name, "shards", shards, "uncounted", uncounted,
			 "splitting", sum->is_splitting, "queues", queues,
			 "sending", cli_sharded_sending(sum->outbox.json),
			 "sent", sum->outbox.done, "oldest_send_ns",
			 sum->outbox.oldest_ns);
}

json_t *cli_status_sums_json(const struct cli_status *status)
{
	json_t *sums = json_array();

	CLI_STATUS_EACH (sum, status->sums)
		json_array_append_new(sums, sum_json(sum));
	return sums;
}

/* --- one answer --- */

struct cli_status *cli_status_parse(json_t *answer,
				    const struct cli_status *before)
{
	static const struct cli_status nothing;
	struct cli_status *status = answer == NULL ? NULL : begin();
	const json_t *json;
	size_t i;

	if (status == NULL) {
		json_decref(answer);
		return NULL;
	}
	status->json = answer;
	status->dir_option = cli_ask_text(answer, "dir_option");
	status->mirrors = json_object_get(answer, "mirrors");
	json_array_foreach (json_object_get(answer, "nodes"), i, json)
		APPEND(status, status->nodes, read_node(answer, json));
	status->self = read_report(status, answer);
	json_array_foreach (json_object_get(answer, "others"), i, json)
		APPEND(status, status->others, read_report(status, json));
	json_array_foreach (json_object_get(answer, "rings"), i, json) {
		struct cli_status_ring ring = read_ring(
			status, json, before != NULL ? before : &nothing);

		if (ring.is_splitting && cli_json_is_true(json, "restoring"))
			APPEND(status, status->unborn, ring);
		else
			add_ring(status, &ring);
	}
	add_sums(status);
	cli_faults_judge(status);
	return end(status);
}

void cli_status_say(struct cli_status *status, unsigned kinds, json_t *text)
{
	struct cli_fault fault = { kinds,
				   json_string_value(keep(status, text)) };

	if (kinds == 0)
		APPEND(status, status->advice, fault.text);
	else
		APPEND(status, status->faults, fault);
}

const char *cli_status_fault(const struct cli_status *status, unsigned kinds)
{
	CLI_STATUS_EACH (fault, status->faults) {
		if (fault->kinds & kinds)
			return fault->text;
	}
	return NULL;
}

/* --- several answers --- */

/* Nodes may see each other differently. The worst view counts, and then the oldest. */
static void join_node(struct cli_status *status,
		      const struct cli_status_node *node)
{
	bool is_up = node->state == CLI_NODE_UP;

	for (size_t i = 0; i < status->nodes.count; i++) {
		struct cli_status_node *known = &status->nodes.at[i];
		json_int_t free_bytes = node->free_bytes >= 0
						? node->free_bytes
						: known->free_bytes;

		if (strcmp(known->name, node->name) != 0)
			continue;
		if (is_up != (known->state == CLI_NODE_UP)
			    ? !is_up
			    : node->state_ns > known->state_ns)
			*known = *node;
		known->free_bytes = free_bytes;
		return;
	}
	APPEND(status, status->nodes, *node);
}

/* The latest epoch counts and, of views that agree on it, the primary's. */
static bool is_later(const struct cli_status_ring *led,
		     const struct cli_status_ring *than)
{
	return led->epoch > than->epoch ||
	       (led->epoch == than->epoch && led->is_primary &&
		!than->is_primary);
}

static void join_ring(struct cli_status *status,
		      const struct cli_status_ring *ring,
		      struct cli_status *const *parts, unsigned count)
{
	if (cli_status_ring(status, ring->name) != NULL)
		return;
	for (unsigned i = 0; i < count; i++) {
		const struct cli_status_ring *other =
			parts[i] == NULL
				? NULL
				: cli_status_ring(parts[i], ring->name);

		if (other != NULL &&
		    is_later(cli_status_led(other), cli_status_led(ring)))
			ring = other;
	}
	add_ring(status, ring);
}

static void put_down_nodes_first(struct cli_status *status)
{
	const typeof(status->nodes) all = status->nodes;

	status->nodes.count = 0;
	for (int up = 0; up <= 1; up++) {
		CLI_STATUS_EACH (node, all) {
			if ((node->state == CLI_NODE_UP) == up)
				APPEND(status, status->nodes, *node);
		}
	}
}

static void add_unasked(struct cli_status *status, const char *primary)
{
	CLI_STATUS_EACH (name, status->unasked) {
		if (strcmp(*name, primary) == 0)
			return;
	}
	APPEND(status, status->unasked, primary);
}

static void list_queues(struct cli_status *status)
{
	CLI_STATUS_EACH (ring, status->rings) {
		const struct cli_status_ring *led = cli_status_led(ring);

		if (!led->is_primary && ring->state != CLI_RING_CLOSED)
			add_unasked(status, ring->primary.name);
		if (ring->is_shard)
			continue;
		CLI_STATUS_EACH (queue, led->queues)
			APPEND(status, status->queues, *queue);
	}
	CLI_STATUS_EACH (sum, status->sums) {
		CLI_STATUS_EACH (queue, sum->queues)
			APPEND(status, status->queues, *queue);
		if (sum->outbox.json != NULL)
			APPEND(status, status->queues, sum->outbox);
	}
}

struct cli_status *cli_status_join(struct cli_status *const *parts,
				   const char *const *dirs, unsigned count)
{
	struct cli_status *status = begin();

	if (status == NULL)
		return NULL;
	for (unsigned i = 0; i < count; i++) {
		if (parts[i] == NULL)
			cli_status_say(
				status, CLI_FAULT_STOP,
				json_sprintf("petald in '%s' does not answer: "
					     "is it running?",
					     dirs[i]));
	}
	for (unsigned i = 0; i < count; i++) {
		if (parts[i] == NULL)
			continue;
		CLI_STATUS_EACH (node, parts[i]->nodes)
			join_node(status, node);
		CLI_STATUS_EACH (ring, parts[i]->rings)
			join_ring(status, ring, parts, count);
		CLI_STATUS_EACH (fault, parts[i]->faults)
			APPEND(status, status->faults, *fault);
		CLI_STATUS_EACH (sentence, parts[i]->advice)
			APPEND(status, status->advice, *sentence);
		if (status->mirrors == NULL)
			status->mirrors = parts[i]->mirrors;
	}
	put_down_nodes_first(status);
	add_sums(status);
	list_queues(status);
	return end(status);
}
