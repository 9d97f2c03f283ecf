/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The last value of each key. A publisher copies each message into a hash table, after the record
 * and before the tail. So the table has all that precedes a tail, and the seat's next owner can
 * complete it from the one record behind the tail.
 *
 * A subscriber that would lose messages lists the slots that have changed, returns their values,
 * and continues in the ring. A value may be newer than that place. So until the subscriber has
 * passed the newest one, it drops the records that it has overtaken. Leaving such values out
 * instead would starve the busiest keys of a slow subscriber.
 */
#include "rings/channel/private.h"

/* A subscriber lets other work go first after so many copies that the publisher has spoilt. */
#define READ_TRIES 64

struct listed {
	uint64_t count;
	uint32_t slot;
};

struct channel_latest {
	struct channel_view view;
	struct channel_keys keys;
	uint32_t slots;       /* a power of two */
	uint32_t value_bytes; /* of a struct channel_value */

	/* A publisher. */
	uint32_t used;
	uint32_t chosen; /* the slot of the next message */

	/* A subscriber. It returns the values of list[next] to list[end - 1]. */
	uint32_t next, end;
	struct listed *list;
	uint64_t *got; /* by slot: the word "count" of the last value that it has returned */
	uint64_t ahead; /* the highest of these */
	/* Losses that no message has reported, less the values returned ahead of the ring. */
	int64_t lost;
	bool is_start; /* the listed messages precede the open, and count for nothing */
};

/* ---- the table ---- */

static struct channel_values *header(const struct channel_latest *table)
{
	return (void *)table->view.base;
}

static uint64_t slot_bytes(const struct channel_latest *table)
{
	return sizeof(struct channel_key) + 2 * (uint64_t)table->value_bytes;
}

static struct channel_key *slot_at(const struct channel_latest *table,
				   uint32_t slot)
{
	return (void *)(table->view.base + sizeof(struct channel_values) +
			slot * slot_bytes(table));
}

static struct channel_value *value_at(const struct channel_latest *table,
				      uint32_t slot, uint32_t copy)
{
	return (void *)((uint8_t *)(slot_at(table, slot) + 1) +
			(size_t)copy * table->value_bytes);
}

bool channel_keys_are_valid(const struct channel_keys *keys)
{
	return keys->count - 1 < PETAL_CHANNEL_KEYS_MAX &&
	       keys->key_bytes - 1 < PETAL_CHANNEL_KEY_BYTES_MAX &&
	       keys->value_bytes >= keys->key_bytes &&
	       keys->value_bytes <= PETAL_CHANNEL_VALUE_BYTES_MAX;
}

/* At least a quarter of the slots stays free. */
static void table_size(struct channel_latest *table, struct channel_keys keys)
{
	table->keys = keys;
	table->slots = UINT32_C(1)
		       << (32 - __builtin_clz(keys.count + keys.count / 3));
	table->value_bytes = (uint32_t)(sizeof(struct channel_value) +
					channel_round_up(keys.value_bytes, 8));
	table->view.bytes = sizeof(struct channel_values) +
			    table->slots * slot_bytes(table);
}

static int table_map(struct petal_channel *channel, uint64_t offset,
		     struct channel_latest *ret_table)
{
	struct channel_keys keys;
	int err = channel_area_fetch(channel, offset, &keys, sizeof(keys));

	if (err || !channel_keys_are_valid(&keys))
		return err ? err : -PETAL_ECORRUPT;
	*ret_table = (struct channel_latest){
		.view = { .offset = offset,
			  .is_read_only = channel->mode == CHANNEL_SUBSCRIBER }
	};
	table_size(ret_table, keys);
	return channel_view_reach(channel, &ret_table->view, 0,
				  ret_table->view.bytes);
}

/* Whether the table has all of the ring's first @count messages. */
static bool table_covers(const struct channel_latest *table, uint64_t count)
{
	return petal_load(&header(table)->count, PETAL_ACQUIRE(VALUE)) >= count;
}

static bool is_used(const struct channel_latest *table, uint32_t slot)
{
	return petal_load(&slot_at(table, slot)->is_used, PETAL_ACQUIRE(VALUE));
}

/* The slot of a message's key, or the free one that it would get; CHANNEL_NONE: neither exists. */
static uint32_t slot_find(const struct channel_latest *table, const void *bytes)
{
	uint64_t key[PETAL_CHANNEL_KEY_BYTES_MAX / 8] = {}, hash = 0;
	uint32_t words = (table->keys.key_bytes + 7) / 8;

	channel_copy(key, bytes, table->keys.key_bytes);
	for (uint32_t i = 0; i < words; i++) {
		hash = (hash ^ key[i]) * UINT64_C(0x9e3779b97f4a7c15);
		hash ^= hash >> 32;
	}
	hash = hash * UINT64_C(0x9e3779b97f4a7c15) >> 32;
	for (uint32_t step = 0; step < table->slots; step++) {
		uint32_t slot = (uint32_t)(hash + step) & (table->slots - 1);
		uint32_t same = 0;

		if (!is_used(table, slot))
			return slot;
		while (same < words &&
		       petal_load(&slot_at(table, slot)->words[same],
				  PETAL_RELAXED) == key[same])
			same++;
		if (same == words)
			return slot;
	}
	return CHANNEL_NONE;
}

/* The newer copy of a slot. @ret_count: its word "count"; 0: the publisher has spoilt the look. */
static uint32_t copy_newer(const struct channel_latest *table, uint32_t slot,
			   uint64_t *ret_count)
{
	uint64_t first = petal_load(&value_at(table, slot, 0)->count,
				    PETAL_ACQUIRE(VALUE));
	uint64_t second = petal_load(&value_at(table, slot, 1)->count,
				     PETAL_ACQUIRE(VALUE));

	*ret_count = first > second ? first : second;
	return first <= second;
}

/* The payload may change at any time, and so may the other fields until the caller has checked. */
static struct channel_found value_load(const struct channel_value *value)
{
	return (struct channel_found){
		.stamp = petal_load(&value->stamp, PETAL_RELAXED),
		.end = petal_load(&value->end, PETAL_RELAXED),
		.payload = value + 1,
		.length = petal_load(&value->length, PETAL_RELAXED),
	};
}

/* ---- a publisher ---- */

int channel_latest_admit(struct channel_latest *table, const void *bytes,
			 uint32_t length)
{
	if (length < table->keys.key_bytes || length > table->keys.value_bytes)
		return -EMSGSIZE;
	table->chosen = slot_find(table, bytes);
	if (table->chosen == CHANNEL_NONE)
		return -PETAL_ECORRUPT;
	return table->used < table->keys.count || is_used(table, table->chosen)
		       ? 0
		       : -ENOSPC;
}

static void value_store(struct channel_latest *table,
			const struct channel_found *message, uint64_t count)
{
	struct channel_key *key = slot_at(table, table->chosen);
	uint64_t unused;
	struct channel_value *value =
		value_at(table, table->chosen,
			 !copy_newer(table, table->chosen, &unused));

	petal_store(&value->count, 0, PETAL_RELEASE(VALUE));
	petal_fence(PETAL_RELEASE(VALUE));
	petal_store(&value->stamp, message->stamp, PETAL_RELAXED);
	petal_store(&value->end, message->end, PETAL_RELAXED);
	petal_store(&value->length, message->length, PETAL_RELAXED);
	channel_copy(value + 1, message->payload, message->length);
	petal_store(&value->count, count, PETAL_RELEASE(VALUE));
	if (likely(petal_load(&key->is_used, PETAL_RELAXED)))
		return;
	channel_copy(key->words, message->payload, table->keys.key_bytes);
	petal_store(&key->is_used, 1, PETAL_RELEASE(VALUE));
	table->used++;
}

void channel_latest_store(struct channel_latest *table,
			  const struct channel_found *message, uint64_t count)
{
	value_store(table, message, count);
	petal_store(&header(table)->count, count, PETAL_RELEASE(VALUE));
}

/* Completes the last owner's table. Return: whether it has all messages of the ring now. */
static bool inherit(struct petal_channel *channel, struct channel_latest *table,
		    struct channel_found *last)
{
	struct channel_buffer buffer;

	for (uint32_t slot = 0; slot < table->slots; slot++)
		table->used += is_used(table, slot);
	if (last && table_covers(table, channel->count - 1) &&
	    !channel_found_payload(channel, channel->own, last, &buffer) &&
	    !channel_latest_admit(table, last->payload, last->length))
		channel_latest_store(table, last, channel->count);
	return table_covers(table, channel->count);
}

/* Subscribers may still read the table, so no copy keeps its count while its slot is free. */
static void table_clear(struct channel_latest *table)
{
	for (uint32_t slot = 0; slot < table->slots; slot++) {
		petal_store(&slot_at(table, slot)->is_used, 0, PETAL_RELAXED);
		for (uint32_t copy = 0; copy < 2; copy++)
			petal_store(&value_at(table, slot, copy)->count, 0,
				    PETAL_RELAXED);
	}
	table->used = 0;
}

static struct channel_found value_newer(const struct channel_latest *table,
					uint32_t slot, uint64_t *ret_count)
{
	return value_load(
		value_at(table, slot, copy_newer(table, slot, ret_count)));
}

/* Refuses options with which the last owner's values would be lost. */
static int table_check(const struct petal_channel *channel,
		       const struct channel_latest *old)
{
	uint32_t longest = 0;
	uint64_t count;

	for (uint32_t slot = 0; slot < old->slots; slot++) {
		uint32_t length = value_newer(old, slot, &count).length;

		if (is_used(old, slot) && length > longest &&
		    length <= old->keys.value_bytes)
			longest = length;
	}
	if (old->used <= channel->keys.count &&
	    longest <= channel->keys.value_bytes)
		return 0;
	return channel_refuse(
		-EINVAL,
		"the channel '%s' has the last values of %u keys, of up to %u bytes: "
		"expected at least that in the options keys and value_bytes",
		channel->name, old->used, longest);
}

static void table_copy(struct channel_latest *to,
		       const struct channel_latest *from)
{
	for (uint32_t slot = 0; slot < from->slots; slot++) {
		uint64_t count;
		struct channel_found value = value_newer(from, slot, &count);

		if (is_used(from, slot) &&
		    value.length <= from->keys.value_bytes &&
		    !channel_latest_admit(to, value.payload, value.length))
			value_store(to, &value, count);
	}
}

int channel_latest_open(struct petal_channel *channel,
			struct channel_found *last)
{
	uint64_t offset = petal_load(&channel->seat->latest, PETAL_RELAXED);
	struct channel_latest old = {}, *table;
	bool is_whole;
	int err;

	/* The values of an earlier publisher in another seat are out of date from now on. */
	channel_set_for_each (i,
			      &channel_shared(channel)->made[CHANNEL_WRITERS]) {
		if (i != channel->index)
			petal_store(&channel_seat(channel, CHANNEL_WRITERS, i)
					     ->latest,
				    0, PETAL_RELAXED);
	}
	if (!channel->keys.count)
		return 0;
	table = channel->own->latest = calloc(1, sizeof(*table));
	err = !table ? -ENOMEM : offset ? table_map(channel, offset, &old) : 0;
	if (err)
		return err;
	is_whole = offset && inherit(channel, &old, last) &&
		   old.keys.key_bytes == channel->keys.key_bytes;
	if (!memcmp(&old.keys, &channel->keys, sizeof(old.keys))) {
		*table = old;
		if (!is_whole)
			table_clear(table);
	} else {
		table_size(table, channel->keys);
		err = is_whole ? table_check(channel, &old) : 0;
		if (!err)
			err = channel_area_make(channel, table->view.bytes,
						&table->view);
		if (err)
			return err;
		header(table)->keys = table->keys;
		if (is_whole)
			table_copy(table, &old);
	}
	petal_store(&header(table)->count, channel->count,
		    PETAL_RELEASE(VALUE));
	petal_store(&channel->seat->latest, table->view.offset,
		    PETAL_RELEASE(AREA));
	return 0;
}

/* ---- a subscriber ---- */

int petal_channel_get_keys(struct petal_channel *channel,
			   struct petal_channel_setup *setup)
{
	struct channel_values values;

	if (setup->size < offsetof(struct petal_channel_setup, reserved) ||
	    channel->mode != CHANNEL_SUBSCRIBER)
		return -EINVAL;
	channel_set_for_each (i,
			      &channel_shared(channel)->made[CHANNEL_WRITERS]) {
		auto seat = channel_seat(channel, CHANNEL_WRITERS, i);
		uint64_t count = petal_load(&seat->count, PETAL_RELAXED);
		uint64_t offset =
			petal_load(&seat->latest, PETAL_ACQUIRE(AREA));

		if (!offset ||
		    channel_area_fetch(channel, offset, &values,
				       sizeof(values)) ||
		    !channel_keys_are_valid(&values.keys) ||
		    petal_load(&values.count, PETAL_RELAXED) < count)
			continue;
		setup->keys = values.keys.count;
		setup->key_bytes = values.keys.key_bytes;
		setup->value_bytes = values.keys.value_bytes;
		return 0;
	}
	return -ENODATA;
}

/* A subscriber must not get a value again because the next publisher has made another table. */
static void progress_move(struct channel_latest *to,
			  const struct channel_latest *from)
{
	to->lost = from->lost;
	to->ahead = from->ahead;
	if (to->keys.key_bytes != from->keys.key_bytes)
		return;
	for (uint32_t slot = 0; slot < from->slots; slot++) {
		uint64_t key[PETAL_CHANNEL_KEY_BYTES_MAX / 8];
		uint32_t found;

		if (!from->got[slot])
			continue;
		for (uint32_t i = 0; i < (from->keys.key_bytes + 7) / 8; i++)
			key[i] = petal_load(&slot_at(from, slot)->words[i],
					    PETAL_RELAXED);
		found = slot_find(to, key);
		if (found != CHANNEL_NONE)
			to->got[found] = from->got[slot];
	}
}

int channel_latest_map(struct petal_channel *channel, struct channel_way *way)
{
	uint64_t offset = petal_load(&way->seat->latest, PETAL_ACQUIRE(AREA));
	struct channel_latest found, *table = way->latest;
	int err;

	if (!offset || (table && offset == table->view.offset))
		return offset ? 0 : -ENOENT;
	/* Areas follow each other, so a faulty program cannot make this one map two in turn. */
	if (table && offset < table->view.offset)
		return -PETAL_ECORRUPT;
	err = table_map(channel, offset, &found);
	if (err)
		return err;
	table = calloc(1, sizeof(*table) + found.slots * (sizeof(*table->list) +
							  sizeof(*table->got)));
	if (!table)
		return -ENOMEM;
	*table = found;
	table->got = (void *)(table + 1);
	table->list = (void *)(table->got + table->slots);
	if (way->latest)
		progress_move(table, way->latest);
	free(way->latest);
	way->latest = table;
	way->catch_up = CHANNEL_IN_STEP;
	return 0;
}

static int by_count(const void *one, const void *other)
{
	uint64_t first = ((const struct listed *)one)->count;
	uint64_t second = ((const struct listed *)other)->count;

	return (first > second) - (first < second);
}

static void state_update(struct channel_way *way)
{
	const struct channel_latest *table = way->latest;

	way->catch_up = table->next < table->end     ? CHANNEL_LISTING
			: way->number < table->ahead ? CHANNEL_AHEAD
						     : CHANNEL_IN_STEP;
}

int channel_latest_list(struct petal_channel *channel, struct channel_way *way,
			uint64_t from)
{
	int err = channel_latest_map(channel, way);
	struct channel_latest *table = way->latest;

	if (err || !table_covers(table, way->number))
		return err ? err : -ENOENT;
	table->is_start = from == CHANNEL_START;
	table->next = table->end = 0;
	for (uint32_t slot = 0; slot < table->slots; slot++) {
		uint64_t count;

		if (!is_used(table, slot))
			continue;
		copy_newer(table, slot, &count);
		/* A slot without a count has just changed twice. */
		if (!count)
			count = way->number + 1;
		/* At the start, the ring still has all later messages. */
		if (table->is_start ? count <= way->number
				    : count > from && count > table->got[slot])
			table->list[table->end++] =
				(struct listed){ count, slot };
	}
	qsort(table->list, table->end, sizeof(*table->list), by_count);
	if (table->is_start && channel->flags & PETAL_CHANNEL_COUNT_ALL) {
		table->is_start = false;
		from = 0;
	}
	if (!table->is_start)
		table->lost += (int64_t)(way->number - from) - table->end;
	state_update(way);
	return 0;
}

/* Copies a slot's value. Return: its word "count"; 0: the publisher was too fast. */
static uint64_t value_read(const struct channel_latest *table, uint32_t slot,
			   void *to, struct channel_found *ret_value)
{
	for (int i = 0; i < READ_TRIES; i++) {
		uint64_t count;
		const struct channel_value *value =
			value_at(table, slot, copy_newer(table, slot, &count));

		*ret_value = value_load(value);
		if (ret_value->length > table->keys.value_bytes)
			ret_value->length = 0;
		channel_copy_racy(to, ret_value->payload, ret_value->length);
		ret_value->payload = to;
		petal_fence(PETAL_ACQUIRE(VALUE));
		if (count && petal_load(&value->count, PETAL_RELAXED) == count)
			return count;
	}
	return 0;
}

uint32_t channel_latest_bytes(const struct channel_way *way)
{
	return way->latest->keys.value_bytes;
}

uint64_t channel_latest_steps(const struct channel_way *way)
{
	return way->latest->slots +
	       way->area.bytes / sizeof(struct channel_record);
}

int channel_latest_next(struct petal_channel *channel, struct channel_way *way,
			struct channel_found *ret_value)
{
	struct channel_latest *table = way->latest;
	uint32_t slot = table->list[table->next].slot;
	uint64_t count = value_read(table, slot, channel->copy, ret_value);
	bool is_news;

	if (count ? channel_way_before(channel, way, ret_value->stamp)
		  : is_used(table, slot))
		return -EAGAIN;
	/* A new subscriber has no use for a deletion, or for text before a struct. */
	is_news = count > table->got[slot] &&
		  !(table->is_start &&
		    (ret_value->length == table->keys.key_bytes ||
		     ret_value->end <= petal_load(&way->seat->text_begin,
						  PETAL_RELAXED)));
	table->next++;
	if (is_news) {
		table->got[slot] = count;
		if (count > table->ahead)
			table->ahead = count;
		table->lost -= table->is_start && count > way->number;
	} else {
		table->lost += !table->is_start;
	}
	state_update(way);
	if (is_news && ret_value->length < table->keys.key_bytes)
		return -PETAL_ECORRUPT;
	return is_news ? 0 : -EBUSY;
}

bool channel_latest_overtakes(struct channel_way *way,
			      const struct channel_found *record)
{
	struct channel_latest *table = way->latest;
	uint32_t slot = record->length < table->keys.key_bytes
				? CHANNEL_NONE
				: slot_find(table, record->payload);

	if (slot == CHANNEL_NONE || table->got[slot] <= way->number)
		return false;
	table->lost++;
	way->number++;
	state_update(way);
	return true;
}

uint64_t channel_latest_lost(struct channel_way *way)
{
	int64_t lost = way->latest->lost > 0 ? way->latest->lost : 0;

	way->latest->lost -= lost;
	state_update(way);
	return (uint64_t)lost;
}
