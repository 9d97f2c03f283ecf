/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/core/retention.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "fabric/protocol/backlog/history.h"
#include "shm/error.h"

#define KEY ",\"history\":"

static int refuse(char why[PETAL_SHAPE_WHY], int err, const char *text)
{
	snprintf(why, PETAL_SHAPE_WHY, "%s", text);
	return err;
}

int replica_retention_read(const json_t *object,
			   struct petal_retention *ret_retention,
			   char why[PETAL_SHAPE_WHY])
{
	const json_t *ms = json_object_get(object, "keep_ms");
	const json_t *bytes = json_object_get(object, "keep_bytes");
	const struct petal_retention retention = {
		(uint64_t)json_integer_value(ms),
		(uint64_t)json_integer_value(bytes),
	};

	if ((ms != NULL && !json_is_integer(ms)) ||
	    (bytes != NULL && !json_is_integer(bytes)) ||
	    !petal_retention_is_valid(retention))
		return refuse(
			why, -EINVAL,
			"expected keep_ms up to 100 years, and keep_bytes "
			"from 64 KiB to 1 PiB; 0 is no limit");
	*ret_retention = retention;
	return 0;
}

int replica_retention_read_all(const json_t *request,
			       const struct petal_ring_config *config,
			       struct daemon_retentions *ret_retentions,
			       char why[PETAL_SHAPE_WHY])
{
	const json_t *queues = json_object_get(request, "queues");

	ret_retentions->untaken = 0;
	for (unsigned i = 0; i < config->queue_count; i++) {
		const json_t *takers =
			json_object_get(json_array_get(queues, i), "takers");

		if (replica_retention_read(json_array_get(queues, i),
					   &ret_retentions->at[i], why) < 0)
			return -EINVAL;
		if (takers != NULL && !json_is_true(takers) &&
		    (!json_is_false(takers) || config->queues[i].has_state ||
		     !petal_retention_is_on(ret_retentions->at[i]))) {
			snprintf(
				why, PETAL_SHAPE_WHY,
				"queue '%s' has no takers, expected keep for it, and no states",
				config->queues[i].name);
			return -EINVAL;
		}
		ret_retentions->untaken |= (uint32_t)json_is_false(takers) << i;
		if (config->queues[i].follows == 0 ||
		    !petal_retention_is_on(ret_retentions->at[i]))
			continue;
		snprintf(
			why, PETAL_SHAPE_WHY,
			"queue '%s' follows queue '%s', expected keep only for that one",
			config->queues[i].name,
			config->queues[config->queues[i].follows - 1].name);
		return -EINVAL;
	}
	return 0;
}

void replica_retention_write(json_t *value,
			     const struct daemon_retentions *retentions)
{
	json_t *list = json_array();

	for (unsigned i = 0; i < PETAL_LOG_QUEUES_MAX; i++) {
		if (petal_retention_is_on(retentions->at[i]))
			json_array_append_new(
				list,
				json_pack(retentions->untaken >> i & 1
						  ? "[i, I, I, b]"
						  : "[i, I, I]",
					  (int)i + 1,
					  (json_int_t)retentions->at[i].ms,
					  (json_int_t)retentions->at[i].bytes,
					  false));
	}
	if (json_array_size(list) > 0)
		json_object_set(value, "history", list);
	json_decref(list);
}

/* Returns the end of a value from KEY on, or NULL. */
static const char *end_of(const char *value, size_t length)
{
	for (size_t n = 0; n + strlen(KEY) <= length; n++) {
		if (value[n] == ',' && memcmp(value + n, KEY, strlen(KEY)) == 0)
			return value + n;
	}
	return NULL;
}

/* The same for a ring's present value, as a string. */
static const char *find(struct replica *d, const char *key,
			char value[PETAL_REGISTRY_VALUE_MAX + 1])
{
	uint32_t length;
	uint64_t version;

	if (d->world.registry.get(d->registry, key, value,
				  PETAL_REGISTRY_VALUE_MAX, &length,
				  &version) != 0)
		return NULL;
	value[length] = '\0';
	return end_of(value, length);
}

static const char *find_ring(struct replica *d, const char *name,
			     char value[PETAL_REGISTRY_VALUE_MAX + 1])
{
	char key[PETAL_REGISTRY_KEY_MAX + 1];

	snprintf(key, sizeof(key), PETAL_RING_CONFIG_PREFIX "%s", name);
	return find(d, key, value);
}

/* Puts @end, which may be NULL, in the place of a value's last brace. Returns the new length. */
static size_t append(void *value, size_t length, size_t size, const char *end)
{
	/* Only further queues make the value too long, and the log has the settings by then. */
	if (end == NULL || length - 1 + strlen(end) > size)
		return length;
	memcpy((char *)value + length - 1, end, strlen(end));
	return length - 1 + strlen(end);
}

size_t replica_retention_append(const struct daemon_ring *ring, void *value,
				size_t length, size_t size)
{
	char own[PETAL_REGISTRY_VALUE_MAX + 1];

	return append(value, length, size,
		      find_ring(ring->daemon, ring->config.name, own));
}

bool replica_retention_is_known(struct replica *d, const char *name,
				const void *value, size_t length)
{
	char own[PETAL_REGISTRY_VALUE_MAX + 1];
	const char *end = find_ring(d, name, own);
	const char *at = end_of(value, length);

	if (at == NULL || end == NULL)
		return at == NULL && end == NULL;
	return (size_t)((const char *)value + length - at) == strlen(end) &&
	       memcmp(at, end, strlen(end)) == 0;
}

void replica_retention_repeat(struct replica *d, struct daemon_swap *swap)
{
	char value[PETAL_REGISTRY_VALUE_MAX + 1];

	if (swap->kind == DAEMON_SWAP_CREATE ||
	    swap->kind == DAEMON_SWAP_FORWARDED || swap->length == 0 ||
	    strncmp(swap->key, PETAL_RING_CONFIG_PREFIX,
		    strlen(PETAL_RING_CONFIG_PREFIX)) != 0)
		return;
	swap->length = (uint32_t)append(swap->value, swap->length,
					sizeof(swap->value),
					find(d, swap->key, value));
}

static uint64_t number_at(const json_t *list, size_t i)
{
	return (uint64_t)json_integer_value(json_array_get(list, i));
}

static json_t *list_of(const char *end)
{
	return json_loadb(end + strlen(KEY), strlen(end) - strlen(KEY),
			  JSON_DISABLE_EOF_CHECK, NULL);
}

static bool is_untaken(struct replica *d, const struct petal_ring_config *ring,
		       const char *name)
{
	char value[PETAL_REGISTRY_VALUE_MAX + 1];
	const char *end = find_ring(d, ring->name, value);
	json_t *list = end != NULL ? list_of(end) : NULL;
	bool is = false;

	for (size_t i = 0; i < json_array_size(list); i++) {
		const json_t *one = json_array_get(list, i);
		const uint64_t queue = number_at(one, 0) - 1;

		is |= queue < ring->queue_count &&
		      strcmp(ring->queues[queue].name, name) == 0 &&
		      json_is_false(json_array_get(one, 3));
	}
	json_decref(list);
	return is;
}

int replica_retention_match(struct replica *d,
			    const struct petal_ring_config *ring,
			    const struct petal_ring_config *wanted,
			    const struct daemon_retentions *retentions,
			    char why[PETAL_SHAPE_WHY])
{
	for (unsigned i = 0; i < wanted->queue_count; i++) {
		if ((retentions->untaken >> i & 1) == 0 ||
		    is_untaken(d, ring, wanted->queues[i].name))
			continue;
		snprintf(why, PETAL_SHAPE_WHY,
			 "the queue '%s' of the ring '%s' has takers, "
			 "expected a queue that was created with takers=no",
			 wanted->queues[i].name, ring->name);
		return -EINVAL;
	}
	return 0;
}

int replica_retention_inherit(struct daemon_ring *ring)
{
	char value[PETAL_REGISTRY_VALUE_MAX + 1];
	const char *end = find_ring(ring->daemon, ring->config.name, value);
	json_t *list;
	int err = 0;

	if (end == NULL)
		return 0;
	list = list_of(end);
	for (size_t i = 0; err == 0 && i < json_array_size(list); i++) {
		const json_t *one = json_array_get(list, i);
		const struct petal_retention retention = { number_at(one, 1),
							   number_at(one, 2) };

		if (number_at(one, 0) - 1 < ring->config.queue_count &&
		    petal_retention_is_valid(retention))
			err = petal_history_inherit(
				&ring->primary, (unsigned)number_at(one, 0) - 1,
				retention,
				!json_is_false(json_array_get(one, 3)));
	}
	json_decref(list);
	return list == NULL ? -ENOMEM : err;
}
