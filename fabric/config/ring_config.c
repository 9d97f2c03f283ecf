/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/config/ring_config.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "actors/seen.h"
#include "fabric/config/shape.h"
#include "fabric/protocol/primary/size.h"
#include "shm/clock.h"
#include "shm/error.h"
#include "topology/member.h"

#define SLOTS_DEFAULT 4096
#define LEASE_NS_MAX PETAL_S(14 * 24 * 3600)
/* Nodes before 0.3.0 close a ring whose "lease_ns" is higher. They ignore "long". */
#define OLD_LEASE_NS_MAX PETAL_S(3600)
#define KNOWN_MS_MAX (LEASE_NS_MAX / PETAL_MS(1))

int petal_ring_config_name_check(const char *name)
{
	size_t length = name == NULL ? 0 : strlen(name);

	if (length == 0 || length >= PETAL_QUEUE_NAME_BYTES)
		return -EINVAL;
	for (size_t i = 0; i < length; i++) {
		if (!isalnum((unsigned char)name[i]) && name[i] != '-' &&
		    name[i] != '_')
			return -EINVAL;
	}
	return 0;
}

/* Returns the duration of a lease in ns; 0 if it is not valid. */
static json_int_t lease_of(const json_t *queue)
{
	const json_t *given = json_object_get(queue, "long");
	json_int_t ms = json_integer_value(given);

	if (given == NULL)
		return json_integer_value(json_object_get(queue, "lease_ns"));
	return (uint64_t)ms > LEASE_NS_MAX / PETAL_MS(1)
		       ? 0
		       : (json_int_t)PETAL_MS(ms);
}

__attribute__((format(printf, 2, 3))) static int
refuse(char why[PETAL_SHAPE_WHY], const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(why, PETAL_SHAPE_WHY, format, arguments);
	va_end(arguments);
	for (; *why != '\0'; why++) {
		if ((unsigned char)*why < ' ' || *why == 0x7f)
			*why = '?';
	}
	return -EINVAL;
}

/* Reads a number up to @most; 0 if the key is missing. @whose completes the sentence. */
static int read_count(const json_t *object, const char *key, const char *whose,
		      uint64_t most, uint32_t *ret_count, char *why)
{
	const json_t *given = json_object_get(object, key);
	json_int_t count = json_integer_value(given);

	if (given != NULL && !json_is_integer(given))
		return refuse(
			why,
			"%s of %s is no whole number, expected 0 to %" PRIu64,
			key, whose, most);
	if ((uint64_t)count > most)
		return refuse(why, "%s of %s is %lld, expected 0 to %" PRIu64,
			      key, whose, count, most);
	*ret_count = (uint32_t)count;
	return 0;
}

static bool has_queue(const struct petal_ring_config *config, unsigned count,
		      const char *name)
{
	for (unsigned i = 0; i < count; i++) {
		if (strcmp(config->queues[i].name, name) == 0)
			return true;
	}
	return false;
}

#define NAME_RULE "expected 1 to 31 ASCII letters, digits, '-' or '_'"

static int check_queue_name(const struct petal_ring_config *config,
			    unsigned index, const char *name, char *why)
{
	struct petal_lanes lanes;

	if (name == NULL)
		return refuse(why,
			      "the name of queue %u is no text, " NAME_RULE,
			      index + 1);
	if (strlen(name) >= PETAL_QUEUE_NAME_BYTES)
		return refuse(why,
			      "the name of queue %u has %zu bytes, " NAME_RULE,
			      index + 1, strlen(name));
	/* A shard has one outbox. */
	if (petal_ring_config_name_check(name) < 0 &&
	    (!petal_lanes_read(name, &lanes) ||
	     petal_lanes_of(config->queues, index, &lanes) != 0))
		return refuse(why, "the name of queue %u is '%s', " NAME_RULE,
			      index + 1, name);
	if (has_queue(config, index, name))
		return refuse(
			why,
			"queue %u repeats the name '%s', expected a name of its own",
			index + 1, name);
	return 0;
}

static int parse_queue(const json_t *object, unsigned index,
		       struct petal_ring_config *config, char *why)
{
	struct petal_queue_geometry *queue = &config->queues[index];
	const char *name = json_string_value(json_object_get(object, "name"));
	const json_t *state = json_object_get(object, "state");
	json_int_t lease_ns = lease_of(object);
	uint64_t ids = petal_shape_bytes(config) / PETAL_LOG_ID_BYTES;
	char whose[PETAL_QUEUE_NAME_BYTES + sizeof("queue ''")];

	if (check_queue_name(config, index, name, why) < 0)
		return -EINVAL;
	snprintf(whose, sizeof(whose), "queue '%s'", name);
	if (read_count(object, "slots", whose, PETAL_QUEUE_SLOTS_MAX,
		       &queue->slot_count, why) < 0 ||
	    read_count(object, "known_ids", whose,
		       ids < PETAL_SEEN_COUNT_MAX ? ids : PETAL_SEEN_COUNT_MAX,
		       &queue->known_ids, why) < 0 ||
	    read_count(object, "follows", whose, config->queue_count,
		       &queue->follows, why) < 0)
		return -EINVAL;
	if (queue->slot_count == 0)
		queue->slot_count = SLOTS_DEFAULT;
	if (queue->slot_count < 2 ||
	    (queue->slot_count & (queue->slot_count - 1)) != 0)
		return refuse(
			why,
			"slots of %s is %u, expected a power of two from 2 to %u",
			whose, queue->slot_count, PETAL_QUEUE_SLOTS_MAX);
	if (lease_ns < 1 || (uint64_t)lease_ns > LEASE_NS_MAX)
		return refuse(
			why,
			"the lease of %s is %lld ns, expected more than 0 and at most 14 days",
			whose, lease_ns);
	if (state != NULL && !json_is_boolean(state))
		return refuse(
			why,
			"state of %s is no boolean, expected true or false",
			whose);
	strcpy(queue->name, name);
	queue->id = (uint16_t)(index + 1);
	queue->has_state = json_is_true(state);
	queue->lease_ns = (uint64_t)lease_ns;
	return 0;
}

#define SIZE_RULE "expected a power of two from 64 KiB to 64 GiB"

static int read_full(const json_t *object, struct petal_ring_config *config,
		     char *why)
{
	const json_t *given = json_object_get(object, "grows_to");
	uint64_t bytes = (uint64_t)json_integer_value(given);

	if (given != NULL && bytes != petal_size_round(bytes))
		return refuse(why, "the ring's grows_to is wrong, " SIZE_RULE);
	config->full_order = given == NULL ? 0
					   : (uint8_t)__builtin_ctzll(bytes);
	return 0;
}

int petal_shape_read(const json_t *object, struct petal_ring_config *config,
		     char why[PETAL_SHAPE_WHY])
{
	const json_t *queues = json_object_get(object, "queues");
	const json_t *small = json_object_get(object, "small_bytes");
	const json_t *size =
		small != NULL ? small : json_object_get(object, "data_bytes");
	uint64_t bytes = (uint64_t)json_integer_value(size);
	struct petal_log_geometry geometry;

	if (!json_is_integer(size))
		return refuse(why,
			      "the ring's size is no whole number, " SIZE_RULE);
	if (bytes < PETAL_LOG_DATA_BYTES_MIN ||
	    bytes > PETAL_LOG_DATA_BYTES_MAX || (bytes & (bytes - 1)) != 0)
		return refuse(why, "the ring's size is %lld bytes, " SIZE_RULE,
			      json_integer_value(size));
	if (queues != NULL && !json_is_array(queues))
		return refuse(
			why,
			"the ring's queues are no list, expected a list of objects");
	if (json_array_size(queues) > PETAL_LOG_QUEUES_MAX)
		return refuse(
			why,
			"the ring would have %zu queues, expected at most %u",
			json_array_size(queues), PETAL_LOG_QUEUES_MAX);
	if (read_count(object, "known_ms", "the ring", KNOWN_MS_MAX,
		       &config->known_ms, why) < 0 ||
	    read_full(object, config, why) < 0)
		return -EINVAL;
	config->data_bytes = bytes;
	config->is_sparse = json_is_true(json_object_get(object, "sparse"));
	config->is_restoring =
		json_is_true(json_object_get(object, "restoring"));
	config->queue_count = (unsigned)json_array_size(queues);
	for (unsigned i = 0; i < config->queue_count; i++) {
		if (parse_queue(json_array_get(queues, i), i, config, why) < 0)
			return -EINVAL;
	}
	for (unsigned i = 0; i < config->queue_count; i++) {
		uint32_t follows = config->queues[i].follows;

		if (follows != 0 && config->queues[follows - 1].follows != 0)
			return refuse(
				why,
				"queue '%s' follows queue '%s', expected a queue that follows none",
				config->queues[i].name,
				config->queues[follows - 1].name);
		if (follows != 0 && (config->queues[i].has_state ||
				     config->queues[follows - 1].has_state))
			return refuse(
				why,
				"queue '%s' follows queue '%s', expected that neither keeps states",
				config->queues[i].name,
				config->queues[follows - 1].name);
	}
	geometry = petal_ring_config_geometry(config);
	geometry.ring = 1; /* the client does not choose these two */
	geometry.epoch = 1;
	return petal_log_geometry_check(&geometry) < 0
		       ? refuse(why, "the ring's values do not fit together")
		       : 0;
}

int petal_ring_config_shape(const json_t *object,
			    struct petal_ring_config *config)
{
	char why[PETAL_SHAPE_WHY];

	return petal_shape_read(object, config, why);
}

static bool has_states(const struct petal_ring_config *config, const char *name)
{
	for (unsigned i = 0; i < config->queue_count; i++) {
		if (strcmp(config->queues[i].name, name) == 0)
			return config->queues[i].has_state != 0;
	}
	return false;
}

int petal_shape_match(const struct petal_ring_config *ring,
		      const struct petal_ring_config *wanted,
		      char why[PETAL_SHAPE_WHY])
{
	for (unsigned i = 0; i < wanted->queue_count; i++) {
		if (!has_queue(ring, ring->queue_count, wanted->queues[i].name))
			return refuse(
				why,
				"the ring '%s' exists without the queue '%s', "
				"expected a ring with all requested queues",
				ring->name, wanted->queues[i].name);
		if (wanted->queues[i].has_state &&
		    !has_states(ring, wanted->queues[i].name))
			return refuse(
				why,
				"the queue '%s' of the ring '%s' keeps no states, "
				"expected a queue with state=yes",
				wanted->queues[i].name, ring->name);
	}
	if (wanted->level.least != PETAL_LEVEL_NONE &&
	    ring->level.least != wanted->level.least)
		return refuse(
			why,
			"the ring '%s' exists with the level %s, expected %s: "
			"petal ring level changes it",
			ring->name, petal_level_name(ring->level.least),
			petal_level_name(wanted->level.least));
	return 0;
}

static int parse_members(const json_t *object, struct petal_ring_config *config)
{
	const json_t *members = json_object_get(object, "members");

	if (json_array_size(members) != PETAL_LOG_MEMBERS)
		return -EINVAL;
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		const json_t *member = json_array_get(members, i);
		json_int_t node =
			json_integer_value(json_object_get(member, "node"));
		const char *inc =
			json_string_value(json_object_get(member, "inc"));
		const char *disk =
			json_string_value(json_object_get(member, "disk"));

		if (node < 1 || node > PETAL_MEMBER_NODE_MAX || inc == NULL ||
		    strlen(inc) >= PETAL_RING_CONFIG_INC_BYTES ||
		    disk == NULL ||
		    strlen(disk) >= PETAL_RING_CONFIG_INC_BYTES ||
		    petal_ring_config_member(config, (uint32_t)node) >= 0)
			return -EINVAL;
		config->members[i] = (uint32_t)node;
		strcpy(config->incs[i], inc);
		strcpy(config->disks[i], disk);
	}
	return petal_ring_config_member(config, config->primary) < 0 ? -EINVAL
								     : 0;
}

static int parse_number(const json_t *object, const char *key, uint64_t most,
			uint64_t *ret_number)
{
	const json_t *number = json_object_get(object, key);
	json_int_t value = json_integer_value(number);

	if (!json_is_integer(number) || value < 0 || (uint64_t)value > most)
		return -EINVAL;
	*ret_number = (uint64_t)value;
	return 0;
}

static const char *const state_names[] = {
	[PETAL_RING_CONFIG_MEMORY] = "recovering",
	[PETAL_RING_CONFIG_DISKS] = "recovering-from-disks",
	[PETAL_RING_CONFIG_ONE_DISK] = "recovering-from-one-disk",
	[PETAL_RING_CONFIG_SURVIVOR] = "recovering-from-survivor",
};
#define SOURCES (sizeof(state_names) / sizeof(state_names[0]))

const char *petal_ring_config_state(const struct petal_ring_config *config)
{
	return config->recovering ? state_names[config->source] : "open";
}

static int parse_state(const json_t *object, struct petal_ring_config *config)
{
	const char *state = json_string_value(json_object_get(object, "state"));

	if (state == NULL)
		return -EINVAL;
	for (unsigned i = 0; i < SOURCES; i++) {
		if (strcmp(state, state_names[i]) == 0) {
			config->recovering = true;
			config->source = (enum petal_ring_config_source)i;
			return 0;
		}
	}
	return strcmp(state, "open") == 0 ? 0 : -EINVAL;
}

static const char *const out_names[] = {
	[PETAL_RING_CONFIG_REPLACE] = "replace",
	[PETAL_RING_CONFIG_DEGRADE] = "degrade",
	[PETAL_RING_CONFIG_BLOCK] = "block",
};
#define OUTS (sizeof(out_names) / sizeof(out_names[0]))

const char *petal_ring_config_out_name(enum petal_ring_config_out out)
{
	return out_names[out];
}

int petal_ring_config_out_parse(const char *name,
				enum petal_ring_config_out *ret_out)
{
	for (unsigned i = 0; name != NULL && i < OUTS; i++) {
		if (strcmp(name, out_names[i]) == 0) {
			*ret_out = (enum petal_ring_config_out)i;
			return 0;
		}
	}
	return -EINVAL;
}

int petal_ring_config_level_parse(const char *name, enum petal_level *ret_level)
{
	enum petal_level level;

	if (name == NULL || petal_level_parse(name, &level) < 0 ||
	    level < PETAL_LEVEL_MEM2)
		return -EINVAL;
	*ret_level = level;
	return 0;
}

/* Whether a level needs all three members. */
static bool is_of_all(enum petal_level level)
{
	return level == PETAL_LEVEL_MEM3 || level == PETAL_LEVEL_DISK3;
}

enum petal_level petal_ring_config_least(const struct petal_ring_config *config)
{
	enum petal_level least = config->level.least;

	if (config->degraded.epoch == 0 || !is_of_all(least))
		return least;
	return least == PETAL_LEVEL_MEM3 ? PETAL_LEVEL_MEM2 : PETAL_LEVEL_DISK2;
}

void petal_ring_config_promise(struct petal_ring_config *config, uint32_t out)
{
	config->degraded = (struct petal_ring_config_degraded){
		.epoch = out == 0 ? 0 : config->epoch,
		.node = out,
	};
	config->level.epoch =
		out == 0 && is_of_all(config->level.least) ? config->epoch : 0;
}

bool petal_ring_config_is_alone(const struct petal_ring_config *config)
{
	return config->recovering &&
	       (config->source == PETAL_RING_CONFIG_ONE_DISK ||
		config->source == PETAL_RING_CONFIG_SURVIVOR);
}

static int parse_level(const json_t *object, struct petal_ring_config *config)
{
	const json_t *level = json_object_get(object, "level");
	uint64_t epoch;

	if (petal_ring_config_level_parse(
		    json_string_value(json_object_get(level, "least")),
		    &config->level.least) < 0 ||
	    parse_number(level, "epoch", config->epoch, &epoch) < 0 ||
	    (epoch != 0) != is_of_all(petal_ring_config_least(config)))
		return -EINVAL;
	config->level.epoch = (uint32_t)epoch;
	config->level.is_changed =
		json_is_true(json_object_get(level, "changed"));
	return 0;
}

static int parse_degraded(const json_t *object,
			  struct petal_ring_config *config)
{
	const json_t *degraded = json_object_get(object, "degraded");
	uint64_t epoch, node;

	if (parse_number(degraded, "epoch", config->epoch, &epoch) < 0 ||
	    parse_number(degraded, "node", PETAL_MEMBER_NODE_MAX, &node) < 0 ||
	    (epoch == 0) != (node == 0))
		return -EINVAL;
	config->degraded.epoch = (uint32_t)epoch;
	config->degraded.node = (uint32_t)node;
	return 0;
}

static int parse_loss(const json_t *object, struct petal_ring_config *config)
{
	const json_t *loss = json_object_get(object, "loss");
	uint64_t epoch, most = 0, back = 0;

	/* Old values in the registry have no "most". */
	if (parse_number(loss, "epoch", config->epoch, &epoch) < 0 ||
	    parse_number(loss, "lsn", INT64_MAX, &config->loss.lsn) < 0 ||
	    (json_object_get(loss, "most") != NULL &&
	     parse_number(loss, "most", UINT32_MAX, &most) < 0))
		return -EINVAL;
	if (json_object_get(loss, "back") != NULL &&
	    (parse_number(loss, "back", UINT16_MAX, &back) < 0 ||
	     back >= epoch))
		return -EINVAL;
	config->loss_back = (uint16_t)back;
	config->is_loss_confirmed =
		json_is_true(json_object_get(loss, "confirmed"));
	config->loss.epoch = (uint32_t)epoch;
	config->loss.most = (uint32_t)most;
	return 0;
}

static int parse_sealed(const json_t *object, struct petal_ring_config *config)
{
	const json_t *sealed = json_object_get(object, "sealed");
	uint64_t epoch, crc;

	if (parse_number(sealed, "epoch", config->epoch - 1, &epoch) < 0 ||
	    parse_number(sealed, "lsn", INT64_MAX, &config->sealed.lsn) < 0 ||
	    parse_number(sealed, "pos", INT64_MAX, &config->sealed.pos) < 0 ||
	    parse_number(sealed, "crc", UINT32_MAX, &crc) < 0)
		return -EINVAL;
	config->sealed.epoch = (uint32_t)epoch;
	config->sealed.crc = (uint32_t)crc;
	return 0;
}

static const char *const stage_names[] = {
	[PETAL_RING_CONFIG_WHOLE] = NULL,
	[PETAL_RING_CONFIG_CREATING] = "creating",
	[PETAL_RING_CONFIG_ABANDONED] = "abandoned",
	[PETAL_RING_CONFIG_DELETING] = "deleting",
};

static int parse_stage(const json_t *object, struct petal_ring_config *config)
{
	const json_t *given = json_object_get(object, "stage");

	for (unsigned i = PETAL_RING_CONFIG_CREATING;
	     json_is_string(given) && i <= PETAL_RING_CONFIG_DELETING; i++) {
		if (strcmp(json_string_value(given), stage_names[i]) == 0)
			config->stage = i & 3;
	}
	return given != NULL && config->stage == PETAL_RING_CONFIG_WHOLE
		       ? -EINVAL
		       : 0;
}

static int parse_object(const json_t *object, struct petal_ring_config *config)
{
	json_int_t id = json_integer_value(json_object_get(object, "id"));
	json_int_t epoch = json_integer_value(json_object_get(object, "epoch"));

	json_int_t primary =
		json_integer_value(json_object_get(object, "primary"));

	if (id < 1 || id > UINT32_MAX || epoch < 1 || epoch > UINT32_MAX ||
	    primary < 1 || primary > PETAL_MEMBER_NODE_MAX ||
	    json_object_get(object, "queues") == NULL)
		return -EINVAL;
	config->id = (uint64_t)id;
	config->epoch = (uint32_t)epoch;
	config->primary = (uint32_t)primary;
	if (parse_members(object, config) < 0 ||
	    parse_state(object, config) < 0 ||
	    parse_sealed(object, config) < 0 ||
	    parse_loss(object, config) < 0 ||
	    parse_degraded(object, config) < 0 ||
	    parse_level(object, config) < 0 ||
	    parse_stage(object, config) < 0 ||
	    petal_ring_config_out_parse(
		    json_string_value(json_object_get(object, "when_out")),
		    &config->when_out) < 0)
		return -EINVAL;
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (json_integer_value(json_object_get(object, "home")) ==
		    config->members[i])
			config->home = (i + 1) & 3;
	}
	config->is_pinned = json_is_true(json_object_get(object, "pinned"));
	config->is_splitting =
		json_is_true(json_object_get(object, "splitting"));
	return petal_ring_config_shape(object, config);
}

int petal_ring_config_parse(const char *name, const void *value,
			    uint32_t length, uint64_t version,
			    struct petal_ring_config *ret_config)
{
	struct petal_ring_config config = { .version = version };
	json_t *object;
	int err;

	if (petal_shape_name_check(name) < 0)
		return -PETAL_ECORRUPT;
	strcpy(config.name, name);
	object = json_loadb(value, length, JSON_REJECT_DUPLICATES, NULL);
	err = parse_object(object, &config);
	json_decref(object);
	if (err < 0 || !petal_shape_fits_name(&config))
		return -PETAL_ECORRUPT;
	*ret_config = config;
	return 0;
}

json_t *petal_ring_config_loss_json(const struct petal_ring_config_loss *loss)
{
	json_t *object = json_pack("{s:I, s:I}", "epoch",
				   (json_int_t)loss->epoch, "lsn",
				   (json_int_t)loss->lsn);

	if (loss->most != 0)
		json_object_set_new(object, "most",
				    json_integer((json_int_t)loss->most));
	return object;
}

static json_t *stored_loss_json(const struct petal_ring_config *config)
{
	json_t *object = petal_ring_config_loss_json(&config->loss);

	if (config->loss_back != 0)
		json_object_set_new(object, "back",
				    json_integer(config->loss_back));
	if (config->is_loss_confirmed)
		json_object_set_new(object, "confirmed", json_true());
	return object;
}

static json_t *degraded_json(const struct petal_ring_config_degraded *degraded)
{
	return json_pack("{s:I, s:I}", "epoch", (json_int_t)degraded->epoch,
			 "node", (json_int_t)degraded->node);
}

static json_t *level_json(const struct petal_ring_config_level *level)
{
	return json_pack("{s:s, s:I, s:o*}", "least",
			 petal_level_name(level->least), "epoch",
			 (json_int_t)level->epoch, "changed",
			 level->is_changed ? json_true() : NULL);
}

static json_t *sealed_json(const struct petal_record_cursor *sealed)
{
	return json_pack("{s:I, s:I, s:I, s:I}", "epoch",
			 (json_int_t)sealed->epoch, "lsn",
			 (json_int_t)sealed->lsn, "pos",
			 (json_int_t)sealed->pos, "crc",
			 (json_int_t)sealed->crc);
}

static json_t *queue_json(const struct petal_queue_geometry *queue)
{
	bool is_long = queue->lease_ns > OLD_LEASE_NS_MAX;
	uint64_t ms = (queue->lease_ns - 1) / PETAL_MS(1) + 1;

	return json_pack(
		"{s:s, s:I, s:I, s:o*, s:I, s:I, s:o*}", "name", queue->name,
		"slots", (json_int_t)queue->slot_count, "lease_ns",
		(json_int_t)(is_long ? OLD_LEASE_NS_MAX : queue->lease_ns),
		"long", is_long ? json_integer((json_int_t)ms) : NULL,
		"known_ids", (json_int_t)queue->known_ids, "follows",
		(json_int_t)queue->follows, "state",
		queue->has_state ? json_true() : NULL);
}

json_t *petal_ring_config_json(const struct petal_ring_config *config)
{
	json_t *members = json_array();
	json_t *queues = json_array();

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		json_array_append_new(members,
				      json_pack("{s:i, s:s, s:s}", "node",
						(int)config->members[i], "inc",
						config->incs[i], "disk",
						config->disks[i]));
	for (unsigned i = 0; i < config->queue_count; i++)
		json_array_append_new(queues, queue_json(&config->queues[i]));
	return json_pack(
		"{s:I, s:I, s:i, s:s, s:o, s:o, s:s, s:o, s:o, s:I, s:o, s:o, "
		"s:o*, s:o*, s:o*, s:o*, s:o*, s:o*, s:o*, s:s*}",
		"id", (json_int_t)config->id, "epoch",
		(json_int_t)config->epoch, "primary", (int)config->primary,
		"state", petal_ring_config_state(config), "sealed",
		sealed_json(&config->sealed), "loss", stored_loss_json(config),
		"when_out", petal_ring_config_out_name(config->when_out),
		"degraded", degraded_json(&config->degraded), "level",
		level_json(&config->level),
		petal_shape_is_small(config) ? "small_bytes" : "data_bytes",
		(json_int_t)config->data_bytes, "members", members, "queues",
		queues, "known_ms",
		config->known_ms == 0 ? NULL : json_integer(config->known_ms),
		"sparse", config->is_sparse ? json_true() : NULL, "restoring",
		config->is_restoring ? json_true() : NULL, "grows_to",
		config->full_order == 0
			? NULL
			: json_integer((json_int_t)petal_shape_full(config)),
		"pinned", config->is_pinned ? json_true() : NULL, "home",
		config->home == 0
			? NULL
			: json_integer(config->members[config->home - 1]),
		"splitting", config->is_splitting ? json_true() : NULL, "stage",
		stage_names[config->stage]);
}

struct petal_log_geometry
petal_ring_config_geometry(const struct petal_ring_config *config)
{
	struct petal_log_geometry geometry = {
		.ring = config->id,
		.data_bytes = config->data_bytes,
		.epoch = config->epoch,
		.queue_count = config->queue_count,
	};

	memcpy(geometry.queues, config->queues, sizeof(geometry.queues));
	for (unsigned i = 0;
	     petal_shape_is_small(config) && i < config->queue_count; i++) {
		struct petal_queue_geometry *queue = &geometry.queues[i];

		queue->slot_count = (uint32_t)MIN(
			queue->slot_count,
			config->data_bytes / PETAL_SIZE_SLOT_BYTES);
		queue->known_ids =
			(uint32_t)MIN(queue->known_ids,
				      config->data_bytes / PETAL_LOG_ID_BYTES);
	}
	return geometry;
}

int petal_ring_config_member(const struct petal_ring_config *config,
			     uint32_t node)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (node != 0 && config->members[i] == node)
			return (int)i;
	}
	return -ENOENT;
}
