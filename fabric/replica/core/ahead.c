/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/core/ahead.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "fabric/replica/core/state.h"
#include "shm/crc32c.h"

#define VERSION 1u /* begins each checksum */
/* A registry that only lags catches up sooner, so a failover writes no file. */
#define LAG_NS PETAL_MS(100)
#define ENTRY_MAX (sizeof(struct daemon_ahead_value) + PETAL_REGISTRY_VALUE_MAX)

static_assert(sizeof(struct daemon_ahead_value) == 64, "layout");

static size_t size_of(const struct daemon_ahead_value *value)
{
	return sizeof(*value) + roundup((size_t)value->length, 8);
}

static uint32_t crc_of(const struct daemon_ahead_value *value)
{
	return petal_crc32c(VERSION,
			    (const uint8_t *)value + sizeof(value->crc),
			    size_of(value) - sizeof(value->crc));
}

static size_t offset_of(const struct replica *d,
			const struct daemon_ahead_value *value)
{
	return (size_t)((const uint8_t *)value - d->ahead.bytes);
}

static struct daemon_ahead_value *at(const struct replica *d, size_t offset)
{
	return offset < d->ahead.length ? (void *)(d->ahead.bytes + offset)
					: NULL;
}

struct daemon_ahead_value *
replica_ahead_next(const struct replica *d,
		   const struct daemon_ahead_value *value)
{
	return at(d, value == NULL ? 0 : offset_of(d, value) + size_of(value));
}

struct daemon_ahead_value *replica_ahead_find(const struct replica *d,
					      uint64_t id)
{
	struct daemon_ahead_value *value = at(d, 0);

	while (value != NULL && value->id != id)
		value = replica_ahead_next(d, value);
	return value;
}

struct daemon_ahead_value *replica_ahead_drop(struct replica *d,
					      struct daemon_ahead_value *value)
{
	size_t offset, size;

	if (value == NULL)
		return NULL;
	offset = offset_of(d, value);
	size = size_of(value);
	d->ahead.length -= size;
	memmove(value, (uint8_t *)value + size, d->ahead.length - offset);
	d->ahead.is_dirty = true;
	return at(d, offset);
}

void replica_ahead_note(struct replica *d,
			const struct petal_ring_config *config)
{
	struct daemon_ahead *a = &d->ahead;
	struct daemon_ahead_value *value = at(d, 0), head = {
		.recovered =
			MAX(a->recovered,
			    d->rejoin.known.history.recoveries.at[0].revision),
	};
	struct petal_registry_status status;
	json_t *object;
	uint8_t *bytes;

	d->world.registry.status(d->registry, &status);
	if (config->version <= status.revision)
		return;
	while (value != NULL && strcmp(value->name, config->name) != 0)
		value = replica_ahead_next(d, value);
	if (value != NULL && value->version >= config->version)
		return;
	if (value != NULL && value->id == config->id)
		head = *value;
	replica_ahead_drop(d, value);
	bytes = realloc(a->bytes, a->length + ENTRY_MAX);
	if (bytes == NULL)
		return;
	a->bytes = bytes;
	value = memset(bytes + a->length, 0, ENTRY_MAX);
	*value = head;
	value->id = config->id;
	value->version = config->version;
	strcpy(value->name, config->name);
	object = petal_ring_config_json(config);
	value->length = (uint16_t)json_dumpb(
		object, value->text, PETAL_REGISTRY_VALUE_MAX, JSON_COMPACT);
	json_decref(object);
	if (value->length == 0 || value->length > PETAL_REGISTRY_VALUE_MAX)
		return;
	a->length += size_of(value);
	a->is_dirty = true;
	if (a->look_ns == 0 || status.leader == 0)
		a->look_ns = d->now_ns + (status.leader == 0 ? 0 : LAG_NS);
}

uint64_t replica_ahead_fork(struct replica *d,
			    const struct daemon_ahead_value *value)
{
	struct registry_recoveries list = { 0 };
	uint64_t fork = 0;

	d->world.registry.get(d->registry, REGISTRY_RECOVERY_KEY, &list,
			      sizeof(list), NULL, NULL);
	for (unsigned i = 0; i < REGISTRY_RECOVERIES; i++) {
		if (list.at[i].revision > value->recovered)
			fork = list.at[i].revision;
	}
	return fork <= value->version ? fork : 0;
}

bool replica_ahead_outranks(struct replica *d,
			    const struct daemon_ahead_value *value,
			    uint64_t *ret_version)
{
	char key[PETAL_REGISTRY_KEY_MAX + 1], text[PETAL_REGISTRY_VALUE_MAX];
	uint64_t fork = value == NULL ? 0 : replica_ahead_fork(d, value);
	uint64_t version = 0, lost;
	uint32_t length = 0;
	json_t *object;

	if (fork == 0)
		return false;
	snprintf(key, sizeof(key), PETAL_RING_CONFIG_PREFIX "%s", value->name);
	if (d->world.registry.get(d->registry, key, text, sizeof(text), &length,
				  &version) < 0 &&
	    value->was_listed)
		return false;
	object = json_loadb(text, length, 0, NULL);
	lost = (uint64_t)json_integer_value(
		json_object_get(object, DAEMON_AHEAD_MARK));
	json_decref(object);
	if (ret_version != NULL)
		*ret_version = version;
	return version < fork || (lost != 0 && lost < value->version);
}

int replica_ahead_open(struct replica *d)
{
	const size_t room = DAEMON_RINGS_MAX * ENTRY_MAX;
	struct daemon_ahead *a = &d->ahead;
	struct daemon_ahead_value *value;
	int length;
	char byte;

	if (d->world.files.read(d, DAEMON_AHEAD_FILE, &byte, 1) == -ENOENT)
		return 0;
	a->bytes = malloc(room);
	if (a->bytes == NULL)
		return -ENOMEM;
	length = d->world.files.read(d, DAEMON_AHEAD_FILE, a->bytes, room);
	a->has_file = a->is_dirty = true;
	a->look_ns = d->now_ns;
	for (size_t left = (size_t)MAX(length, 0); left >= sizeof(*value);
	     left -= size_of(value)) {
		value = (void *)(a->bytes + a->length);
		if (size_of(value) > left || value->crc != crc_of(value))
			break;
		a->length += size_of(value);
	}
	return 0;
}

void replica_ahead_save(struct replica *d)
{
	struct daemon_ahead *a = &d->ahead;
	int err = 0;

	if (!a->is_dirty || d->hang.is_hung)
		return;
	for (struct daemon_ahead_value *value = at(d, 0); value != NULL;
	     value = replica_ahead_next(d, value))
		value->crc = crc_of(value);
	if (a->length > 0)
		err = d->world.files.replace(d, DAEMON_AHEAD_FILE, a->bytes,
					     a->length);
	else if (a->has_file)
		err = d->world.files.remove(d, DAEMON_AHEAD_FILE);
	a->is_dirty = err < 0 && err != -ENOENT;
	a->has_file = a->length > 0 || a->is_dirty;
}
