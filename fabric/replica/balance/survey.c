/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/balance/survey.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "fabric/config/shape.h"
#include "fabric/replica/balance/failback.h"
#include "fabric/replica/admin/load.h"
#include "fabric/replica/core/roles.h"
#include "fabric/replica/core/send.h"
#include "fabric/replica/core/slots.h"
#include "fabric/replica/core/slow.h"
#include "shm/clock.h"
#include "topology/balance.h"

#define PER_WAIT 6u        /* surveys in each failback_ms */
#define LOCAL_WAITS 60u    /* for which a primary stays after its programs */
#define DECAY (255 / 256.) /* of a peak, in each survey */
#define DOUBLINGS_MAX 10u
#define NUMBER_MAX \
	(UINT64_C(1) << 52) /* in an answer, so that sums cannot overflow */

/* The arguments of petal_balance_next_fitting(). */
struct plan {
	struct petal_balance balance;
	struct petal_balance_node nodes[PETAL_MEMBER_MAX];
	struct petal_balance_ring rings[DAEMON_RINGS_MAX];
	uint64_t ids[DAEMON_RINGS_MAX];
	uint64_t room_bytes[PETAL_MEMBER_MAX], disk_bytes[DAEMON_RINGS_MAX];
};

uint64_t replica_survey_period_ns(const struct replica *d)
{
	return MAX(d->failback.wait_ns / PER_WAIT, PETAL_MS(100));
}

/* Measuring. */

static struct daemon_traffic *find(struct replica *d, uint64_t ring)
{
	for (unsigned i = 0; i < d->survey.count; i++) {
		if (d->survey.rings[i].ring == ring)
			return &d->survey.rings[i];
	}
	return NULL;
}

static struct daemon_traffic *find_or_add(struct replica *d, uint64_t ring)
{
	struct daemon_traffic *traffic = find(d, ring);

	if (traffic != NULL || d->survey.count == DAEMON_RINGS_MAX)
		return traffic;
	traffic = &d->survey.rings[d->survey.count++];
	*traffic = (struct daemon_traffic){ .ring = ring,
					    .load = PETAL_BALANCE_IDLE_LOAD };
	return traffic;
}

static void hold_steady(uint64_t *value, uint64_t measured)
{
	if (measured > *value + *value / 4 || *value > measured + measured / 4)
		*value = measured;
}

static uint64_t number(const json_t *object, const char *key)
{
	json_int_t value = json_integer_value(json_object_get(object, key));

	return value < 0 ? 0 : MIN((uint64_t)value, NUMBER_MAX);
}

static void read_ring(struct replica *d, uint32_t node, const json_t *line)
{
	const char *name = json_string_value(json_object_get(line, "name"));
	const struct daemon_ring *ring =
		name == NULL ? NULL : replica_slots_find(d, name);
	uint64_t lsn = number(line, "lsn");
	struct petal_lanes lanes;
	struct daemon_traffic *t;

	if (ring == NULL || ring->config.primary != node ||
	    (t = find_or_add(d, ring->config.id)) == NULL)
		return;
	lanes = petal_shape_lanes(&ring->config);
	if (json_is_true(json_object_get(line, "used_here")))
		t->local_ns = d->now_ns + LOCAL_WAITS * d->failback.wait_ns;
	/* A split has taken a part of the traffic away. */
	if (lanes.end < t->lanes_end)
		t->peak *= (double)(lanes.end - lanes.first) /
			   (t->lanes_end - lanes.first);
	t->lanes_end = lanes.end;
	t->disk_bytes = number(line, "disk_kib") << 10;
	if (t->told_ns != 0 && lsn > t->lsn) {
		/* A late answer and the next one may arrive together. */
		uint64_t ns = MAX(d->now_ns - t->told_ns,
				  replica_survey_period_ns(d));

		t->peak =
			MAX(t->peak, (double)(lsn - t->lsn) * 1e9 / (double)ns);
	}
	t->lsn = lsn;
	t->told_ns = d->now_ns;
}

void replica_survey_heard(struct replica *d, uint32_t node,
			  const json_t *answer)
{
	struct daemon_capacity *capacity = &d->peers[node].capacity;
	uint64_t free_bytes = number(answer, "free_bytes"), used_bytes = 0;
	const json_t *line;
	size_t n;

	if (d->survey.rounds == 0 ||
	    !json_is_true(json_object_get(answer, "ok")))
		return;
	for (unsigned i = 0; i < d->slots_end; i++) {
		const struct daemon_ring *ring = &d->rings[i];

		if (replica_slots_is_current(ring) &&
		    petal_ring_config_member(&ring->config, node) >= 0)
			used_bytes += petal_shape_bytes(&ring->config);
	}
	capacity->told_ns = d->now_ns;
	capacity->ring_bytes_max =
		MIN(number(answer, "ring_bytes_max"), free_bytes / 2);
	capacity->disk_room_bytes = number(answer, "disk_room_bytes");
	hold_steady(&capacity->memory_bytes, free_bytes + used_bytes);
	json_array_foreach (json_object_get(answer, "rings"), n, line)
		read_ring(d, node, line);
}

static void age_rings(struct replica *d)
{
	struct daemon_survey *s = &d->survey;

	for (unsigned i = s->count; i-- > 0;) {
		struct daemon_traffic *t = &s->rings[i];

		hold_steady(&t->load,
			    PETAL_BALANCE_IDLE_LOAD + (uint64_t)t->peak);
		t->peak *= DECAY;
		if (replica_slots_by_id(d, t->ring) == NULL)
			*t = s->rings[--s->count];
	}
}

static void ask(struct replica *d, uint32_t node, const json_t *request)
{
	json_t *answer;

	if (node == d->config.self) {
		answer = d->world.programs.report(d, request);
		replica_survey_heard(d, node, answer);
		json_decref(answer);
	} else if (d->peers[node].up && d->peers[node].version != 0) {
		replica_send_proxy(d, node, false, DAEMON_SURVEY_COOKIE,
				   request);
	}
}

bool replica_survey_step(struct replica *d)
{
	struct daemon_survey *s = &d->survey;
	json_t *request;

	if (d->now_ns >= s->ask_ns &&
	    (request = json_pack("{s:s, s:b}", "op", "load", "lately", 1)) !=
		    NULL) {
		s->ask_ns = d->now_ns + replica_survey_period_ns(d);
		s->rounds = MIN(s->rounds + 1, 3);
		age_rings(d);
		for (unsigned i = 0; i < d->config.node_count; i++) {
			if (!d->config.nodes[i].is_client)
				ask(d, d->config.nodes[i].member.node, request);
		}
		json_decref(request);
	}
	/* A rate takes the answers of two rounds. */
	return s->rounds == 3;
}

void replica_survey_forget(struct replica *d)
{
	d->survey.rounds = d->survey.count = 0;
}

void replica_survey_failed(struct replica *d, uint64_t ring)
{
	struct daemon_traffic *t = d->survey.rounds == 0 ? NULL
							 : find_or_add(d, ring);

	if (t == NULL)
		return;
	t->retry_ns = d->now_ns + (d->failback.wait_ns << t->failures);
	t->failures = MIN(t->failures + 1, DOUBLINGS_MAX);
}

/* Planning. */

const char *replica_survey_unrest(const struct replica *d, uint32_t node)
{
	const struct daemon_peer *peer = &d->peers[node];
	bool is_self = node == d->config.self;

	if (d->now_ns < peer->away_ns)
		return "has an announced absence";
	if (d->now_ns >=
	    (is_self ? d->started_ns : peer->changed_ns) + d->failback.wait_ns)
		return NULL;
	if (is_self || peer->up)
		return "has just joined";
	return peer->changed_ns == 0 ? NULL : "has just left";
}

uint32_t replica_survey_stand_in(const struct replica *d,
				 const struct petal_ring_config *config)
{
	unsigned first =
		(unsigned)petal_ring_config_member(config, config->primary);

	for (unsigned i = 1; i < PETAL_LOG_MEMBERS; i++) {
		uint32_t node =
			config->members[(first + i) % PETAL_LOG_MEMBERS];

		if (replica_load_may_lead(d, node) &&
		    !replica_slow_is_shunned(d, node))
			return node;
	}
	return 0;
}

/* Whether a move may involve the node. */
static bool is_ready(const struct replica *d, uint32_t node)
{
	const struct daemon_peer *peer = &d->peers[node];

	return (node == d->config.self || peer->up) &&
	       replica_survey_unrest(d, node) == NULL &&
	       peer->capacity.told_ns != 0 &&
	       d->now_ns <
		       peer->capacity.told_ns + 3 * replica_survey_period_ns(d);
}

static void add_node(const struct replica *d, struct plan *p,
		     const struct petal_member_node *member)
{
	struct petal_balance_node *node = &p->nodes[p->balance.node_count++];
	const struct daemon_capacity *capacity =
		&d->peers[member->node].capacity;
	bool is_fit = (member->node == d->config.self ||
		       replica_failback_is_steady(d, member->node)) &&
		      !replica_slow_is_shunned(d, member->node);

	*node = (struct petal_balance_node){
		.node = member->node,
		.up = is_ready(d, member->node),
		.may_lead = is_fit && replica_load_may_lead(d, member->node),
		.memory_bytes = capacity->memory_bytes,
		.ring_bytes_max = is_fit ? capacity->ring_bytes_max : 0,
	};
	p->room_bytes[node - p->nodes] = capacity->disk_room_bytes;
	memcpy(node->domain, member->domain, sizeof(node->domain));
}

static void add_ring(struct replica *d, struct plan *p,
		     const struct petal_ring_config *config)
{
	const struct daemon_traffic *t = find(d, config->id);
	struct petal_balance_ring *ring = &p->rings[p->balance.ring_count];
	/* Failback is about to make the home the primary. */
	unsigned first = config->home != 0 ? config->home - 1u
					   : (unsigned)petal_ring_config_member(
						     config, config->primary);

	p->disk_bytes[p->balance.ring_count] = t != NULL ? t->disk_bytes : 0;
	p->ids[p->balance.ring_count++] = config->id;
	*ring = (struct petal_balance_ring){
		.keeps_primary = (t != NULL && d->now_ns < t->local_ns) ||
				 replica_survey_stand_in(d, config) == 0,
		.stays = config->recovering || config->is_restoring ||
			 config->is_splitting ||
			 (t != NULL && d->now_ns < t->retry_ns),
		.is_pinned = config->is_pinned || config->home != 0,
		.group = replica_load_group(config),
		.bytes = petal_shape_bytes(config),
		.load = t != NULL ? t->load : PETAL_BALANCE_IDLE_LOAD,
	};
	for (unsigned m = 0; m < PETAL_LOG_MEMBERS; m++) {
		ring->members[m] =
			config->members[(first + m) % PETAL_LOG_MEMBERS];
		/* The ring's when_out decides about a member that is away. */
		ring->stays |= !is_ready(d, ring->members[m]) ||
			       replica_nodes_is_client(d, ring->members[m]);
	}
}

static unsigned count_led(const struct plan *p, uint8_t group, uint32_t node)
{
	unsigned count = 0;

	for (uint32_t r = 0; group != 0 && r < p->balance.ring_count; r++)
		count += p->rings[r].group == group &&
			 p->rings[r].members[0] == node;
	return count;
}

/* @p: after the move */
static void explain(const struct plan *p, const struct daemon_move *move,
		    uint8_t group, char *ret_why)
{
	struct petal_balance_use from =
		petal_balance_use(&p->balance, move->from);
	struct petal_balance_use to = petal_balance_use(&p->balance, move->to);

	if (move->heals)
		strcpy(ret_why, "two of its copies are in one failure domain");
	else if (move->leads && count_led(p, group, move->from) >=
					MAX(count_led(p, group, move->to), 1))
		strcpy(ret_why, "the first leads more shards of this ring");
	else if (move->leads && from.primaries >= to.primaries)
		snprintf(ret_why, DAEMON_SURVEY_WHY_BYTES,
			 "these nodes lead %" PRIu32 " and %" PRIu32 " rings",
			 from.primaries + 1, to.primaries - 1);
	else if (move->is_copy && from.copies >= to.copies)
		snprintf(ret_why, DAEMON_SURVEY_WHY_BYTES,
			 "these nodes keep %" PRIu32 " and %" PRIu32 " copies",
			 from.copies + 1, to.copies - 1);
	else
		strcpy(ret_why,
		       move->is_copy
			       ? "the first has more load, or less memory to spare"
			       : "the first has more load");
}

bool replica_survey_choose(struct replica *d, struct daemon_move *ret_move,
			   char ret_why[DAEMON_SURVEY_WHY_BYTES])
{
	struct plan *p = malloc(sizeof(*p));
	struct petal_balance_move move;
	uint32_t risks;
	bool is_found;

	if (p == NULL)
		return false;
	p->balance = (struct petal_balance){
		.nodes = p->nodes,
		.rings = p->rings,
		.allow_same_host = d->config.allow_same_host,
	};
	for (unsigned i = 0; i < d->config.node_count; i++) {
		if (!d->config.nodes[i].is_client)
			add_node(d, p, &d->config.nodes[i].member);
	}
	for (unsigned i = 0;
	     i < d->slots_end && p->balance.ring_count < DAEMON_RINGS_MAX;
	     i++) {
		if (replica_slots_is_current(&d->rings[i]))
			add_ring(d, p, &d->rings[i].config);
	}
	risks = petal_balance_risks(&p->balance);
	is_found = petal_balance_next_fitting(
			   &p->balance,
			   &(struct petal_balance_disks){ p->room_bytes,
							  p->disk_bytes },
			   &move) == 0;
	if (is_found) {
		*ret_move = (struct daemon_move){
			.ring = p->ids[move.ring],
			.from = move.from,
			.to = move.to,
			.is_copy = move.is_copy,
			.leads = p->rings[move.ring].members[0] == move.to,
			.heals = petal_balance_risks(&p->balance) < risks,
		};
		explain(p, ret_move, p->rings[move.ring].group, ret_why);
	}
	free(p);
	return is_found;
}
