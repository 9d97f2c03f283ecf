/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/balance/balance.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "fabric/replica/core/awake.h"
#include "fabric/replica/core/clients.h"
#include "fabric/replica/core/clocks.h"
#include "fabric/replica/balance/failback.h"
#include "fabric/replica/core/former.h"
#include "fabric/replica/admin/load.h"
#include "fabric/replica/core/message.h"
#include "fabric/replica/admin/place.h"
#include "fabric/replica/admin/reconfigure.h"
#include "fabric/replica/core/logging.h"
#include "fabric/replica/core/slots.h"
#include "fabric/replica/balance/survey.h"
#include "fabric/replica/core/cas.h"
#include "fabric/replica/core/views.h"
#include "shm/clock.h"
#include "shm/error.h"
#include "shm/invariant.h"

#define STAGE_NS PETAL_MS(100)  /* between two looks at a move */
#define TRY_NS PETAL_S(10)      /* until a stage must have begun */
#define MOVE_NS PETAL_S(3600)   /* until a move must have ended */
#define AWAY_MS_MAX 86400000    /* a day */
#define SMALL_BYTES (16u << 20) /* of a backlog that is copied in a moment */
#define WHY_BYTES DAEMON_RESHAPE_WHY_BYTES

static const char *name_of(const struct replica *d, uint32_t node)
{
	const struct petal_member_node *member =
		petal_member_find(&d->members, node);

	return member == NULL ? "?" : member->name;
}

static uint64_t day_ms(const struct replica *d)
{
	return replica_clocks_day_ns(d) / PETAL_MS(1);
}

/* The key. */

static bool is_node(json_int_t node)
{
	return node >= 1 && node <= PETAL_MEMBER_NODE_MAX;
}

/* Return: the key's value, or an empty object. */
static json_t *read_key(struct replica *d, uint64_t *ret_version)
{
	char text[PETAL_REGISTRY_VALUE_MAX];
	json_t *value = NULL;
	uint32_t length;

	*ret_version = 0;
	if (d->world.registry.get(d->registry, DAEMON_BALANCE_KEY, text,
				  sizeof(text), &length, ret_version) == 0)
		value = json_loadb(text, length, 0, NULL);
	if (json_is_object(value))
		return value;
	json_decref(value);
	return json_object();
}

static struct daemon_move read_move(const json_t *object)
{
	json_int_t from = json_integer_value(json_object_get(object, "from"));
	json_int_t to = json_integer_value(json_object_get(object, "to"));

	if (!is_node(from) || !is_node(to))
		return (struct daemon_move){ 0 };
	return (struct daemon_move){
		.ring = (uint64_t)json_integer_value(
			json_object_get(object, "ring")),
		.from = (uint32_t)from,
		.to = (uint32_t)to,
		.is_copy = json_is_true(json_object_get(object, "copy")),
		.leads = json_is_true(json_object_get(object, "leads")),
		.heals = json_is_true(json_object_get(object, "heals")),
	};
}

static void read_absences(struct replica *d, const json_t *list)
{
	uint64_t now_ms = day_ms(d), ends_ns[PETAL_MEMBER_NODE_MAX + 1] = { 0 };
	bool has_changed = false;
	const json_t *absence;
	size_t i;

	d->balance.announced_ms = 0;
	json_array_foreach (list, i, absence) {
		json_int_t node =
			json_integer_value(json_array_get(absence, 0));
		json_int_t end_ms =
			json_integer_value(json_array_get(absence, 1));

		if (!is_node(node) || end_ms <= (json_int_t)now_ms)
			continue;
		ends_ns[node] =
			d->world.now_ns(d) +
			PETAL_MS(MIN((uint64_t)end_ms - now_ms, AWAY_MS_MAX));
		if (node == d->config.self)
			d->balance.announced_ms = (uint64_t)json_integer_value(
				json_array_get(absence, 2));
	}
	for (uint32_t node = 1; node <= PETAL_MEMBER_NODE_MAX; node++) {
		has_changed |= d->peers[node].away_ns != ends_ns[node];
		d->peers[node].away_ns = ends_ns[node];
	}
	if (has_changed)
		replica_awake_all(d);
}

/* Whether a ring has the members and the primary that a move has asked for. */
static bool has_arrived(const struct daemon_ring *ring,
			const struct daemon_move *move)
{
	return petal_ring_config_member(&ring->config, move->to) >= 0 &&
	       (!move->is_copy ||
		petal_ring_config_member(&ring->config, move->from) < 0) &&
	       (!move->leads || ring->config.primary == move->to);
}

static void take_move(struct replica *d, struct daemon_move move)
{
	struct daemon_balance *b = &d->balance;
	const struct daemon_ring *ring;

	if (move.ring == b->move.ring && move.from == b->move.from &&
	    move.to == b->move.to)
		return;
	ring = b->move.ring == 0 ? NULL : replica_slots_by_id(d, b->move.ring);
	if (ring != NULL && !has_arrived(ring, &b->move))
		replica_survey_failed(d, b->move.ring);
	b->move = move;
	b->moved_ns = d->now_ns;
	b->plan_ns = d->now_ns + replica_survey_period_ns(d) / 10;
	b->give_up_ns = b->begun_epoch = 0;
}

void replica_balance_look(struct replica *d)
{
	struct daemon_balance *b = &d->balance;
	uint64_t version;
	json_t *value = read_key(d, &version);

	if (version != b->version) {
		b->version = version;
		b->is_off = json_is_true(json_object_get(value, "off"));
		b->step_ns = 0;
		read_absences(d, json_object_get(value, "away"));
		take_move(d, read_move(json_object_get(value, "move")));
	}
	json_decref(value);
}

/* Proposes to change one field of the key. It takes the reference to @field, which may be NULL. */
static struct daemon_swap *
write_key(struct replica *d, const char *name, json_t *field,
	  void (*done)(struct replica *, const struct daemon_swap *, int))
{
	char text[PETAL_REGISTRY_VALUE_MAX];
	uint64_t version;
	json_t *value = read_key(d, &version);
	size_t length;

	if (field == NULL)
		json_object_del(value, name);
	else
		json_object_set_new(value, name, field);
	/* A swap that finds its own value counts as done, also if that is an older, equal one. */
	json_object_set_new(value, "by",
			    json_pack("[i, I]", (int)d->config.self,
				      (json_int_t)replica_clocks_day_ns(d)));
	length = json_dumpb(value, text, sizeof(text), JSON_COMPACT);
	json_decref(value);
	if (length == 0 || length > sizeof(text))
		return NULL;
	/* The caller has decided by the version of the last look. */
	return replica_swaps_add(d, DAEMON_SWAP_VALUE, done, DAEMON_BALANCE_KEY,
				 d->balance.version, text, (uint32_t)length);
}

static void step_written(struct replica *d, const struct daemon_swap *swap,
			 int status)
{
	(void)swap;
	(void)status;
	d->balance.is_writing = false;
	replica_balance_look(d);
}

/* @move: NULL ends the present one */
static bool write_move(struct replica *d, const struct daemon_move *move)
{
	json_t *field =
		move == NULL ? NULL
			     : json_pack("{s:I, s:i, s:i, s:b, s:b, s:b}",
					 "ring", (json_int_t)move->ring, "from",
					 (int)move->from, "to", (int)move->to,
					 "copy", move->is_copy, "leads",
					 move->leads, "heals", move->heals);

	PETAL_INVARIANT("balance.one_move_at_a_time",
			!d->balance.is_writing &&
				(move == NULL || d->balance.move.ring == 0));
	d->balance.is_writing = write_key(d, "move", field, step_written) !=
				NULL;
	return d->balance.is_writing;
}

/* Return: the key's absences that have not ended, except that of @node. */
static json_t *other_absences(struct replica *d, uint32_t node)
{
	uint64_t version;
	json_t *value = read_key(d, &version), *list = json_array(), *absence;
	size_t i;

	json_array_foreach (json_object_get(value, "away"), i, absence) {
		if (json_integer_value(json_array_get(absence, 0)) != node &&
		    json_integer_value(json_array_get(absence, 1)) >
			    (json_int_t)day_ms(d))
			json_array_append(list, absence);
	}
	json_decref(value);
	return list;
}

/* Whether this node has an absence, and has started since it was announced. */
static bool is_back(const struct replica *d)
{
	return d->balance.announced_ms != 0 &&
	       d->now_ns < d->peers[d->config.self].away_ns &&
	       d->balance.announced_ms <
		       day_ms(d) - (d->now_ns - d->started_ns) / PETAL_MS(1);
}

/* The rings first get the time to take this node in again, or they would replace it at once. */
static void end_absence(struct replica *d)
{
	if (d->now_ns <
	    d->started_ns + MAX(d->failback.wait_ns, d->config.member_out_ns))
		return;
	d->balance.is_writing = write_key(d, "away",
					  other_absences(d, d->config.self),
					  step_written) != NULL;
}

/* Reasons to make no move. */

static bool is_off(const struct replica *d, char *ret_why)
{
	if (d->balance.is_off)
		strcpy(ret_why, "an operator has turned it off");
	else if (d->failback.wait_ns == 0)
		strcpy(ret_why, "failback_ms is 0");
	return d->balance.is_off || d->failback.wait_ns == 0;
}

static bool has_other_release(const struct replica *d, char *ret_why)
{
	for (unsigned i = 0; i < d->config.node_count; i++) {
		const struct petal_member_node *member =
			&d->config.nodes[i].member;
		const struct daemon_peer *peer = &d->peers[member->node];

		if (!peer->up || peer->version == 0 ||
		    strcmp(peer->release, PETAL_VERSION) == 0)
			continue;
		snprintf(ret_why, WHY_BYTES, "node '%s' runs another release",
			 member->name);
		return true;
	}
	return false;
}

/* Whether no ring may move. */
static bool is_barred(const struct replica *d, char *ret_why)
{
	if (!d->checked || d->world.registry.leader(d->registry) == 0) {
		strcpy(ret_why, "the registry has no leader");
		return true;
	}
	return has_other_release(d, ret_why);
}

/* Whether only moves that heal are allowed. @move and @ring: only their nodes count; or NULL */
static bool rests(const struct replica *d, const struct daemon_move *move,
		  const struct daemon_ring *ring, char *ret_why)
{
	unsigned count = 0, absent = 0;

	for (unsigned i = 0; i < d->config.node_count; i++) {
		const struct petal_member_node *member =
			&d->config.nodes[i].member;
		const char *what = replica_survey_unrest(d, member->node);

		if (what == NULL || d->config.nodes[i].is_client ||
		    (move != NULL && member->node != move->to &&
		     petal_ring_config_member(&ring->config, member->node) < 0))
			continue;
		absent += d->now_ns < d->peers[member->node].away_ns;
		if (count++ == 0)
			snprintf(ret_why, WHY_BYTES, "node '%s' %s",
				 member->name, what);
	}
	if (absent > 1)
		snprintf(ret_why, WHY_BYTES,
			 "%u nodes have an announced absence", absent);
	return count > 0;
}

/* A repair or an operator's move counts as the one move, too. */
static bool is_copying(const struct replica *d, char *ret_why)
{
	for (unsigned i = 0; i < d->slots_end; i++) {
		const struct petal_ring_config *config = &d->rings[i].config;

		if (!replica_slots_is_current(&d->rings[i]))
			continue;
		for (unsigned m = 0; m < PETAL_LOG_MEMBERS; m++) {
			uint32_t node = config->members[m];

			if (replica_former_of(config, m) == 0 ||
			    config->recovering ||
			    (node != d->config.self && !d->peers[node].up))
				continue;
			snprintf(ret_why, WHY_BYTES,
				 "node '%s' is copying ring '%s'",
				 name_of(d, node), config->name);
			return true;
		}
	}
	return false;
}

/* The primary's part. */

static int refuse(char *ret_why, int err, const char *why)
{
	snprintf(ret_why, WHY_BYTES, "%s", why);
	return err;
}

static bool is_whole(const struct replica *d, const struct daemon_ring *ring)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (replica_views_see(d, ring, i) != DAEMON_VIEW_IN ||
		    replica_views_see_disk(d, ring, i) != DAEMON_VIEW_DISK_IN)
			return false;
	}
	return !ring->config.recovering;
}

/* Whether all producers of the ring would wait for a long copy. */
static bool would_stall(const struct daemon_ring *ring)
{
	const struct petal_primary *p = &ring->primary;
	uint64_t bytes = p->accepted.pos - p->trim_pos;

	for (unsigned i = 0;
	     p->retention.shelves != NULL && i < ring->config.queue_count; i++)
		bytes += petal_shelves_count(p, i).bytes;
	return ring->config.level.epoch != 0 && bytes > SMALL_BYTES;
}

/*
 * The leader's knowledge may be old, so the primary has the last word. Returns as
 * admin/reconfigure.h.
 */
static int begin_stage(struct replica *d, struct daemon_ring *ring,
		       char *ret_why)
{
	const struct daemon_move *move = &d->balance.move;
	bool copies = move->is_copy &&
		      petal_ring_config_member(&ring->config, move->from) >= 0;
	uint32_t heir = copies ? replica_survey_stand_in(d, &ring->config)
			       : move->to;

	if (ring->config.is_pinned && !move->heals)
		return refuse(ret_why, -EPERM,
			      "an operator has placed the ring");
	if (copies == (petal_ring_config_member(&ring->config, move->to) >= 0))
		return refuse(ret_why, -ESTALE,
			      "the ring has got other members");
	if (copies && !replica_place_knows_room(ring))
		return refuse(ret_why, -EAGAIN,
			      "the new node has not said how much room it has");
	if (copies && !replica_place_has_room(d, &ring->config, move->to, 0))
		return refuse(ret_why, -ENOSPC,
			      "the new node has no room for it");
	if (copies && !move->heals && would_stall(ring))
		return refuse(
			ret_why, -EBUSY,
			"its level would make producers wait for the copy");
	if (replica_failback_has_long_lease(ring))
		return refuse(ret_why, -EAGAIN,
			      "a worker holds a message for long");
	if (copies && move->from != d->config.self)
		return replica_reconfigure_member(ring, move->from, move->to,
						  ret_why);
	if (replica_load_is_local(ring))
		return refuse(ret_why, -EBUSY,
			      "programs of this host use the ring");
	if (heir == 0)
		return refuse(ret_why, -EBUSY,
			      "no other member can lead it meanwhile");
	return replica_reconfigure_primary(ring, heir, ret_why);
}

static void give_up(struct replica *d, const struct daemon_ring *ring,
		    const char *why)
{
	if (write_move(d, NULL))
		replica_say(
			d, DAEMON_NOTICE,
			"balancing gives up the move of ring '%s', because %s",
			ring->config.name, why);
}

static void carry_out(struct replica *d, struct daemon_ring *ring)
{
	struct daemon_balance *b = &d->balance;
	char why[WHY_BYTES];
	int outcome;

	if (ring->swapping || ring->replace_to != 0 ||
	    ring->reshape.heir != 0 || ring->primary.deposed ||
	    ring->config.recovering)
		return;
	if (is_off(d, why)) {
		give_up(d, ring, why);
		return;
	}
	/* Each try may pause the producers, so a stage has only one. */
	if (b->begun_epoch == ring->config.epoch) {
		give_up(d, ring,
			"a member or the registry has answered too slowly");
		return;
	}
	if (has_arrived(ring, &b->move) && is_whole(d, ring)) {
		write_move(d, NULL);
		return;
	}
	/* A copy may take long. */
	if (!is_whole(d, ring) && is_copying(d, why))
		return;
	if (b->give_up_ns == 0)
		b->give_up_ns = d->now_ns + TRY_NS;
	outcome = is_whole(d, ring)
			  ? begin_stage(d, replica_awake_ring(ring), why)
			  : refuse(why, -EAGAIN,
				   "a member does not have all records");
	if (outcome > 0) {
		b->begun_epoch = ring->config.epoch;
		b->give_up_ns = 0;
	} else if (outcome < 0 &&
		   (outcome != -EAGAIN || d->now_ns >= b->give_up_ns)) {
		give_up(d, ring, why);
	}
}

/* The leader's part. */

static const char *kind_of(const struct daemon_move *move)
{
	if (!move->is_copy)
		return "the primary";
	return move->leads ? "the primary and its copy" : "a copy";
}

static void plan(struct replica *d)
{
	char why[DAEMON_SURVEY_WHY_BYTES], unrest[WHY_BYTES];
	struct daemon_move move;

	d->balance.plan_ns = d->now_ns + replica_survey_period_ns(d);
	if (replica_survey_choose(d, &move, why) &&
	    (move.heals || !rests(d, NULL, NULL, unrest)) &&
	    write_move(d, &move))
		replica_say(
			d, DAEMON_NOTICE,
			"ring '%s': balancing moves %s from node '%s' to node '%s', because %s",
			replica_slots_by_id(d, move.ring)->config.name,
			kind_of(&move), name_of(d, move.from),
			name_of(d, move.to), why);
}

/* @ring: of the present move, or NULL */
static void lead(struct replica *d, const struct daemon_ring *ring)
{
	struct daemon_balance *b = &d->balance;
	char why[WHY_BYTES] = "it has taken an hour";
	bool is_on = !is_off(d, why),
	     is_known = is_on && replica_survey_step(d);
	bool may_move = is_on && !is_barred(d, why);

	if (b->is_writing)
		return;
	if (ring != NULL &&
	    (!may_move ||
	     rests(d, b->move.heals ? &b->move : NULL, ring, why) ||
	     d->now_ns >= b->moved_ns + MOVE_NS))
		give_up(d, ring, why);
	else if (ring == NULL && b->move.ring != 0)
		write_move(d, NULL);
	else if (ring == NULL && may_move && is_known &&
		 d->now_ns >= b->plan_ns && !d->is_behind &&
		 !is_copying(d, why))
		plan(d);
}

void replica_balance_step(struct replica *d)
{
	struct daemon_balance *b = &d->balance;
	bool is_on = !b->is_off && d->failback.wait_ns != 0;
	bool leads = d->world.registry.leader(d->registry) == d->config.self;
	struct daemon_ring *ring;

	if (d->now_ns < b->step_ns)
		return;
	if (b->move.ring != 0)
		b->step_ns = d->now_ns + STAGE_NS;
	else
		b->step_ns =
			is_on || is_back(d)
				? d->now_ns + replica_survey_period_ns(d) / 10
				: PETAL_CLOCK_NEVER;
	if (!leads || !is_on)
		replica_survey_forget(d);
	if (!d->checked || d->stopping)
		return;
	if (is_back(d) && !b->is_writing)
		end_absence(d);
	ring = b->move.ring == 0 ? NULL : replica_slots_by_id(d, b->move.ring);
	if (leads)
		lead(d, ring);
	if (ring != NULL && ring->role == DAEMON_PRIMARY && !b->is_writing)
		carry_out(d, ring);
}

/* Operators. */

static json_t *absences_json(const struct replica *d)
{
	json_t *list = json_array();

	for (unsigned i = 0; i < d->config.node_count; i++) {
		const struct petal_member_node *member =
			&d->config.nodes[i].member;
		uint64_t end_ns = d->peers[member->node].away_ns;

		if (d->now_ns < end_ns)
			json_array_append_new(
				list,
				json_pack("{s:s, s:I}", "name", member->name,
					  "left_ms",
					  (json_int_t)((end_ns - d->now_ns) /
						       PETAL_MS(1))));
	}
	return list;
}

json_t *replica_balance_json(const struct replica *d)
{
	const struct daemon_move *move = &d->balance.move;
	const char *state = "on", *ring = NULL;
	char why[WHY_BYTES] = "";

	for (unsigned i = 0; move->ring != 0 && i < d->slots_end; i++) {
		if (replica_slots_is_current(&d->rings[i]) &&
		    d->rings[i].config.id == move->ring)
			ring = d->rings[i].config.name;
	}
	if (ring != NULL) {
		state = "moving";
		snprintf(why, sizeof(why),
			 "ring '%s', %s from node '%s' to node '%s'", ring,
			 kind_of(move), name_of(d, move->from),
			 name_of(d, move->to));
	} else if (is_off(d, why)) {
		state = "off";
	} else if (is_barred(d, why) || rests(d, NULL, NULL, why) ||
		   is_copying(d, why)) {
		state = "resting";
	}
	return json_pack("{s:s, s:s, s:o}", "state", state, "detail", why,
			 "away", absences_json(d));
}

static void answer(struct replica *d, struct daemon_client *client)
{
	replica_clients_answer(d, client,
			       json_pack("{s:b, s:o}", "ok", 1, "balance",
					 replica_balance_json(d)),
			       NULL, 0);
}

static void order_written(struct replica *d, const struct daemon_swap *swap,
			  int status)
{
	struct daemon_client *client = replica_swaps_client(swap);

	replica_balance_look(d);
	if (client != NULL && status == 0)
		answer(d, client);
	else if (client != NULL)
		replica_clients_refuse(d, client,
				       status == -PETAL_ECONFLICT ? -EAGAIN
								  : status,
				       "the registry has not taken the change: "
				       "see petal status, and try again");
}

static void order(struct replica *d, struct daemon_client *client,
		  const char *name, json_t *field)
{
	struct daemon_swap *swap = write_key(d, name, field, order_written);

	if (swap == NULL)
		replica_clients_refuse(d, client, -EAGAIN,
				       "too many changes are under way");
	else
		replica_swaps_await(swap, client);
}

void replica_balance_switch(struct replica *d, struct daemon_client *client,
			    const json_t *request)
{
	const json_t *on = json_object_get(request, "on");

	if (on == NULL)
		answer(d, client);
	else if (!json_is_boolean(on))
		replica_clients_refuse(d, client, -EINVAL,
				       "expected 'on' to be true or false");
	else
		order(d, client, "off", json_is_false(on) ? json_true() : NULL);
}

void replica_balance_announce(struct replica *d, struct daemon_client *client,
			      const json_t *request)
{
	const char *name = json_string_value(json_object_get(request, "name"));
	const json_t *time = json_object_get(request, "for_ms");
	json_int_t for_ms = json_integer_value(time);
	json_int_t now_ms = (json_int_t)day_ms(d);
	uint32_t node = 0;
	json_t *list;
	char why[WHY_BYTES];
	int err = 0;

	for (unsigned i = 0; name != NULL && i < d->config.node_count; i++) {
		const struct petal_member_node *member =
			&d->config.nodes[i].member;

		if (strcmp(member->name, name) == 0)
			node = member->node;
	}
	if (!json_is_integer(time) || for_ms < 0 || for_ms > AWAY_MS_MAX)
		err = refuse(why, -EINVAL,
			     "expected an absence of at most 24 hours");
	else if (node == 0)
		err = refuse(why, -ENOENT,
			     "the cluster has no node of that name");
	if (err < 0) {
		replica_clients_refuse(d, client, err, why);
		return;
	}
	list = other_absences(d, node);
	if (for_ms != 0)
		json_array_append_new(list, json_pack("[i, I, I]", (int)node,
						      now_ms + for_ms, now_ms));
	order(d, client, "away", list);
}
