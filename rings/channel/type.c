/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The types in a channel's file. An area holds a length of 32 bits and a description (type.h), and
 * never changes. A program that knows more fills a new area, and swaps it into the word "types".
 * So nobody waits, and a program that dies halfway only wastes a page.
 *
 * Which versions of a struct are in use is a fact about living programs, so locks record it. A
 * program with n fields has a read lock on byte n of a range for writers, or of one for readers.
 * It sets its lock before it tests the other range, so one of two conflicting programs finds out.
 *
 * `petal channel` turns JSON into the channel's struct. Without one it sends the text as it is, and
 * first stores the type "json_text" as a mark. It holds a read lock on LOCK_TEXT from its look at
 * the type until the message is sent. A router that brings text from another host does the same.
 *
 * A struct replaces the mark under the write lock, and notes "text_end" in each ring. A receiver,
 * subscriber or router that knows the struct converts the text before that end as it reads. So all
 * text that it can reach must fit. A queue refuses the struct otherwise, and a broadcast lets new
 * subscribers start at "text_begin", behind the last text that does not fit.
 */
#include "rings/channel/type.h"

#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "rings/channel/private.h"

enum part { MESSAGES, ANSWERS, PARTS };

#define LOCK_TEXT 0xffffu
#define LOCKS_START 0x10000u
#define LOCKS_RANGE 0x4000u
/* The range of programs that declare no struct, but have asked for the channel's. */
#define LOCKS_LEARNED (LOCKS_START + 2 * PARTS * LOCKS_RANGE)
#define NUMBERS_BYTES 6u
#define STORE_TRIES 64

static_assert(PETAL_CHANNEL_SCHEMA_MAX <= LOCKS_RANGE, "a lock for each field");

struct description {
	struct petal_channel_type *types[PARTS]; /* NULL: none */
	uint32_t fields[PARTS];
};

/* A private copy of an area. Earlier ones stay, because the program may still point into them. */
struct channel_types {
	struct channel_types *earlier;
	uint64_t offset;
	struct description description;
};

/* ---- descriptions ---- */

static void description_fini(struct description *description)
{
	for (enum part part = 0; part < PARTS; part++)
		petal_channel_type_free(description->types[part]);
}

static uint8_t *number_put(uint8_t *at, uint32_t number)
{
	at[0] = (uint8_t)number;
	at[1] = (uint8_t)(number >> 8);
	return at + 2;
}

static uint32_t number_get(const uint8_t *at)
{
	return at[0] | (uint32_t)at[1] << 8;
}

static const struct petal_channel_type *
type_or_blank(const struct description *description, enum part part)
{
	static const struct petal_channel_type blank = { .name = "",
							 .encoding = "",
							 .schema = "" };

	return description->types[part] ? description->types[part] : &blank;
}

static uint32_t description_bytes(const struct description *description)
{
	size_t bytes = 0;

	for (enum part part = 0; part < PARTS; part++) {
		const struct petal_channel_type *type =
			type_or_blank(description, part);

		bytes += NUMBERS_BYTES + strlen(type->name) + 1 +
			 strlen(type->encoding) + 1 + type->schema_bytes;
	}
	return (uint32_t)bytes;
}

static void description_encode(const struct description *description,
			       uint8_t *at)
{
	for (enum part part = 0; part < PARTS; part++) {
		const struct petal_channel_type *type =
			type_or_blank(description, part);

		at = number_put(at, type->schema_bytes);
		at = number_put(at, type->alignment);
		at = number_put(at, description->fields[part]);
		at = mempcpy(at, type->name, strlen(type->name) + 1);
		at = mempcpy(at, type->encoding, strlen(type->encoding) + 1);
		at = mempcpy(at, type->schema, type->schema_bytes);
	}
}

static const char *string_get(const uint8_t **at, const uint8_t *end)
{
	const uint8_t *start = *at,
		      *zero = memchr(start, 0, (size_t)(end - start));

	*at = zero ? zero + 1 : end;
	return zero ? (const char *)start : NULL;
}

/* Fills an empty description, which the caller must finish even after an error. */
static int description_decode(struct description *description,
			      const uint8_t *at, uint32_t length)
{
	const uint8_t *end = at + length;

	for (enum part part = 0; part < PARTS; part++) {
		struct petal_channel_type type = { .size = sizeof(type) };
		struct channel_type_reason reason;
		int err = 0;

		if ((size_t)(end - at) < NUMBERS_BYTES)
			return -EBADMSG;
		type.schema_bytes = number_get(at);
		type.alignment = number_get(at + 2);
		description->fields[part] = number_get(at + 4);
		at += NUMBERS_BYTES;
		type.name = string_get(&at, end);
		type.encoding = string_get(&at, end);
		type.schema = at;
		if (!type.encoding || type.schema_bytes > (size_t)(end - at))
			return -EBADMSG;
		at += type.schema_bytes;
		if (type.encoding[0])
			err = channel_type_copy(&type, &reason,
						&description->types[part]);
		if (err)
			return err == -EINVAL ? -EBADMSG : err;
		if (description->fields[part] >
		    type_or_blank(description, part)->field_count)
			return -EBADMSG;
	}
	return 0;
}

/* As description_decode(), from the options of an open. */
static int description_declare(struct description *description,
			       const char *name,
			       const struct petal_channel_setup *setup)
{
	for (enum part part = 0; part < PARTS; part++) {
		const struct petal_channel_type *given =
			part == ANSWERS ? setup->answer_type : setup->type;
		struct channel_type_reason reason;
		int err = given ? channel_type_copy(given, &reason,
						    &description->types[part])
				: 0;

		if (err)
			return channel_refuse(
				err,
				"cannot use the %stype for the channel '%s': %s",
				part == ANSWERS ? "answer " : "", name,
				err == -EINVAL ? reason.text
					       : petal_strerror(err));
		description->fields[part] =
			type_or_blank(description, part)->field_count;
	}
	return 0;
}

/* ---- the stored description ---- */

/* As description_decode(), from an area. */
static int description_fetch(struct description *description,
			     struct petal_channel *channel, uint64_t offset)
{
	uint32_t length = 0;
	int err = channel_area_fetch(channel, offset, &length, sizeof(length));
	uint8_t *bytes;

	if (err || !length || length > PETAL_FAR_TYPE_BYTES)
		return err ? err : -PETAL_ECORRUPT;
	bytes = malloc(length);
	if (!bytes)
		return -ENOMEM;
	err = channel_area_fetch(channel, offset + sizeof(length), bytes,
				 length);
	if (!err)
		err = description_decode(description, bytes, length);
	free(bytes);
	return err == -EBADMSG ? -PETAL_ECORRUPT : err;
}

uint64_t petal_far_type_version(const struct petal_channel *channel)
{
	return petal_load(&channel_shared(channel)->types, PETAL_ACQUIRE(AREA));
}

static const struct channel_types *known(const struct petal_channel *channel)
{
	static const struct channel_types none;

	return channel->types ? channel->types : &none;
}

static int refresh(struct petal_channel *channel)
{
	uint64_t offset = petal_far_type_version(channel);
	struct channel_types *types;
	int err;

	if (likely(offset == known(channel)->offset))
		return 0;
	types = calloc(1, sizeof(*types));
	if (!types)
		return -ENOMEM;
	err = description_fetch(&types->description, channel, offset);
	if (err) {
		description_fini(&types->description);
		free(types);
		return err;
	}
	types->offset = offset;
	types->earlier = channel->types;
	channel->types = types;
	return 0;
}

/* Return: 0; -EAGAIN: another program has stored its types first; or another error. */
static int replace(struct petal_channel *channel,
		   const struct description *description)
{
	uint32_t length = description_bytes(description);
	uint64_t before = known(channel)->offset;
	struct channel_view view;
	int err = channel_area_reserve(channel, sizeof(length) + length, &view);

	if (!err)
		err = channel_view_allocate(channel, &view, 0, view.bytes);
	if (err)
		return err;
	description_encode(description,
			   mempcpy(view.base, &length, sizeof(length)));
	if (petal_cas(&channel_shared(channel)->types, &before, view.offset,
		      PETAL_RELEASE(AREA)))
		return 0;
	channel_view_trim(channel, &view, 0);
	return -EAGAIN;
}

int channel_type_erase(struct petal_channel *channel)
{
	int err = refresh(channel);

	return err ? err : replace(channel, &(struct description){ 0 });
}

void channel_type_free(struct petal_channel *channel)
{
	free(channel->converted);
	while (channel->types) {
		struct channel_types *types = channel->types;

		channel->types = types->earlier;
		description_fini(&types->description);
		free(types);
	}
}

/* ---- the versions in use ---- */

static bool writes(const struct petal_channel *channel, enum part part)
{
	return (channel->side == CHANNEL_WRITERS) == (part == MESSAGES);
}

static uint32_t range_start(enum part part, bool of_writers)
{
	return LOCKS_START + (2 * (uint32_t)part + of_writers) * LOCKS_RANGE;
}

static int own_fields_set(const struct petal_channel *channel, enum part part,
			  uint32_t fields)
{
	uint32_t start = range_start(part, writes(channel, part));
	struct flock below = { .l_type = F_UNLCK,
			       .l_start = start,
			       .l_len = fields };
	struct flock above = { .l_type = F_UNLCK,
			       .l_start = start + fields + 1,
			       .l_len = LOCKS_RANGE - fields - 1 };
	int err = fields ? channel_lock(channel, start + fields, F_RDLCK) : 0;

	if (!err && ((fields && fcntl(channel->lock_fd, F_OFD_SETLK, &below)) ||
		     fcntl(channel->lock_fd, F_OFD_SETLK, &above)))
		err = -errno;
	return err;
}

/* The most fields that the other side reads, or the fewest that it writes; 0: it has no type. */
static uint32_t peer_fields(const struct petal_channel *channel, enum part part)
{
	bool of_writers = !writes(channel, part);
	off_t start = range_start(part, of_writers), found = start;

	for (off_t from = start + 1, to = start + LOCKS_RANGE; from < to;) {
		struct flock lock = { .l_type = F_WRLCK,
				      .l_start = from,
				      .l_len = to - from };

		if (fcntl(channel->lock_fd, F_OFD_GETLK, &lock) ||
		    lock.l_type == F_UNLCK)
			break;
		found = lock.l_start > from ? lock.l_start : from;
		if (of_writers)
			to = found;
		else
			from = found + 1;
	}
	return (uint32_t)(found - start);
}

/* @type: the longest version that is known */
static int fields_check(const struct petal_channel *channel, enum part part,
			const struct petal_channel_type *type, uint32_t own)
{
	uint32_t peers = own ? peer_fields(channel, part) : 0;
	bool is_writer = writes(channel, part);
	uint32_t written = is_writer ? own : peers,
		 needed = is_writer ? peers : own;

	/* A reader whose longer type is not stored yet will check again, and find this writer. */
	if (!peers || written >= needed || written >= type->field_count)
		return 0;
	return channel_refuse(
		-EPROTOTYPE,
		"a reader of the channel '%.*s' needs the field '%s' of '%s', which a writer "
		"lacks: expected that writers get new fields first",
		(int)strcspn(channel->name, "@"), channel->name,
		type->fields[written].name, type->name);
}

/* ---- text that was sent without a type ---- */

static const struct petal_channel_type text = { .size = sizeof(text),
						.name = "json_text",
						.encoding = "json",
						.schema = "" };

static bool is_text(const struct petal_channel_type *type)
{
	return type && strcmp(type->name, text.name) == 0 &&
	       strcmp(type->encoding, text.encoding) == 0;
}

static bool has_had_router(const struct petal_channel *channel)
{
	for (enum channel_side side = CHANNEL_WRITERS; side <= CHANNEL_READERS;
	     side++) {
		channel_set_for_each (i, &channel_shared(channel)->made[side]) {
			if (petal_load(&channel_seat(channel, side, i)->key,
				       PETAL_RELAXED))
				return true;
		}
	}
	return channel->is_routed || channel->is_far;
}

/* Whether text may be on its way from or to another host, where no boundary can stop it. */
static bool is_routed(const struct petal_channel *channel)
{
	if (channel->kind != CHANNEL_REQUESTS && !strstr(channel->name, "@*"))
		return false;
	/* The router of a subscriber of NAME@* converts all later text. */
	if (channel->is_routed && channel->role == PETAL_CHANNEL_PUBLISH &&
	    strstr(channel->name, "@*"))
		return false;
	return has_had_router(channel);
}

/* The condition on older records, before a type may replace another one. */
struct rule {
	const struct petal_channel_type
		*type;  /* JSON of this struct; NULL: see below */
	uint32_t bytes; /* shorter than this, and so without a withdrawn field */
};

/* Return: 0; -EPROTOTYPE: the record breaks the rule; or another error. */
static int record_check(struct petal_channel *channel, struct channel_way *way,
			struct channel_found *found, const struct rule *rule)
{
	char wrong[PETAL_CHANNEL_TYPE_NAME_MAX + 1];
	struct channel_buffer buffer;
	int err = channel_found_payload(channel, way, found, &buffer);
	void *bytes;

	if (err || !rule->type)
		return err || found->length < rule->bytes ? err : -EPROTOTYPE;
	bytes = malloc(rule->type->bytes);
	if (!bytes)
		return -ENOMEM;
	if (petal_far_json_read(rule->type, found->payload, found->length,
				false, bytes, wrong))
		err = -EPROTOTYPE;
	free(bytes);
	return err;
}

/* Return: as record_check(), for the unread messages of a queue before @end. */
static int unread_check(struct petal_channel *channel, struct channel_way *way,
			uint64_t end, const struct rule *rule)
{
	uint64_t taken = petal_load(&way->seat->taken, PETAL_RELAXED);
	uint64_t pos = CHANNEL_TAKEN_POS(taken);
	struct channel_found found;
	int err = 0;

	/* A router sends the history of a stub again after a reboot of the other host. */
	if (petal_load(&way->seat->history, PETAL_RELAXED))
		pos = channel_tail_pos(
			petal_load(&way->seat->head, PETAL_RELAXED));
	while (pos < end && !err) {
		err = channel_record_read(way, pos, &found);
		if (!err)
			err = record_check(channel, way, &found, rule);
		if (!err)
			pos = found.end;
	}
	/*
	 * A sender may have overwritten what a receiver has taken meanwhile. The fence in this call
	 * also lets hand_check() see the hand and the copy of each take up to "taken".
	 */
	return channel_pool_is_overtaken(way, taken) &&
			       CHANNEL_TAKEN_POS(taken) < end
		       ? -EAGAIN
		       : err;
}

/* The same for the message that a member of a pool holds, or has held at its death. */
static int hand_check(struct petal_channel *channel, uint32_t index,
		      const struct rule *rule)
{
	const struct petal_u64 *word =
		&channel_seat(channel, CHANNEL_READERS, index)->hand;
	uint64_t hand = petal_load(word, PETAL_RELAXED);
	struct channel_way *member, *way;
	struct channel_found found;
	int err;

	if (!hand)
		return 0;
	member = channel_way(channel, CHANNEL_READERS, index);
	way = channel_way(channel, CHANNEL_WRITERS, CHANNEL_HAND_WRITER(hand));
	err = member && way ? channel_way_map(channel, member) : -ENOMEM;
	if (!err)
		err = channel_record_read(member, 0, &found);
	if (!err)
		err = record_check(channel, way, &found, rule);
	/* A member that has moved on holds nothing, or what was unread and has been checked. */
	return petal_load(word, PETAL_RELAXED) == hand ? err : 0;
}

/* The same for a broadcast. Text stands in the way only while a router has still to read it. */
static int history_check(struct petal_channel *channel, struct channel_way *way,
			 uint64_t end, const struct rule *rule)
{
	const struct channel_shared *shared = channel_shared(channel);
	uint64_t pos = channel_tail_pos(
			 petal_load(&way->seat->head, PETAL_RELAXED)),
		 begin = 0;
	struct channel_found found;

	for (; pos < end; pos = found.end) {
		if (channel_record_read(way, pos, &found)) {
			begin = end;
			break;
		}
		if (record_check(channel, way, &found, rule))
			begin = found.end;
	}
	channel_set_for_each (i, &shared->made[CHANNEL_READERS]) {
		const struct channel_seat *seat =
			channel_seat(channel, CHANNEL_READERS, i);

		if ((!rule->type || petal_load(&seat->key, PETAL_RELAXED)) &&
		    !channel_seat_is_relay(channel, i) &&
		    (channel_seat_is_kept(seat) ||
		     channel_set_has(&shared->present[CHANNEL_READERS], i)) &&
		    petal_load(&channel_cursor(channel, way->index, i)->pos,
			       PETAL_RELAXED) < begin)
			return -EPROTOTYPE;
	}
	if (rule->type ||
	    begin > petal_load(&way->seat->text_begin, PETAL_RELAXED))
		petal_store(&way->seat->text_begin, begin < end ? begin : end,
			    PETAL_RELAXED);
	return 0;
}

static bool has_hand(const struct petal_channel *channel)
{
	channel_set_for_each (i,
			      &channel_shared(channel)->made[CHANNEL_READERS]) {
		if (petal_load(&channel_seat(channel, CHANNEL_READERS, i)->hand,
			       PETAL_RELAXED))
			return true;
	}
	return false;
}

/* Return: as unread_check(). */
static int ring_check(struct petal_channel *channel, uint32_t index,
		      const struct rule *rule)
{
	struct channel_way *way = channel_way(channel, CHANNEL_WRITERS, index);
	int err = way ? channel_way_map(channel, way) : -ENOMEM;
	struct channel_found found;
	uint64_t end;

	if (err)
		return err == -EAGAIN ? 0 : err;
	/* The locks order this behind all text, and behind the records of a dead writer. */
	end = channel_tail_pos(petal_load(&way->seat->tail, PETAL_RELAXED));
	/* A writer that has died may have left one record behind its tail. */
	if (!channel_is_locked(channel,
			       CHANNEL_LOCK_SEAT(CHANNEL_WRITERS, index)) &&
	    channel_record_read(way, end, &found) == 0)
		end = found.end;
	err = channel->kind == CHANNEL_QUEUE
		      ? unread_check(channel, way, end, rule)
		      : history_check(channel, way, end, rule);
	if (!err && rule->type)
		petal_store(&way->seat->text_end, end, PETAL_RELAXED);
	return err;
}

/* The same for all messages that a reader may still get. */
static int records_check(struct petal_channel *channel, const struct rule *rule)
{
	const struct channel_shared *shared = channel_shared(channel);
	int err = 0;

	channel_set_for_each (i, &shared->made[CHANNEL_WRITERS]) {
		if (!err && channel->kind != CHANNEL_REQUESTS)
			err = ring_check(channel, i, rule);
	}
	channel_set_for_each (i, &shared->made[CHANNEL_READERS]) {
		if (!err && channel->kind == CHANNEL_QUEUE)
			err = hand_check(channel, i, rule);
	}
	return err;
}

/* Lets a struct replace the mark. No more text is sent until channel_type_store() has run. */
static int text_end(struct petal_channel *channel,
		    const struct petal_channel_type *type)
{
	int length = (int)strcspn(channel->name, "@"), err;

	if (is_routed(channel))
		return channel_refuse(
			-EPROTOTYPE,
			"the channel '%.*s' got JSON text or other text from `petal channel` "
			"before it had a type, and spans hosts: end its programs, and start the "
			"typed one first",
			length, channel->name);
	err = channel_lock(channel, LOCK_TEXT, F_WRLCK);
	if (err == -EAGAIN)
		return channel_refuse(
			-EBUSY,
			"`petal channel` is sending text to the channel '%.*s', which has no "
			"type yet: end that command, and start the typed program first",
			length, channel->name);
	if (!err)
		err = records_check(channel, &(struct rule){ .type = type });
	if (err == -EPROTOTYPE)
		return channel_refuse(
			err,
			"the channel '%.*s' has text from `petal channel` that is no JSON of this "
			"struct: finish that text by a reader without a type",
			length, channel->name);
	return err;
}

/* Whether this reader may still get a message from before the struct. */
static bool has_text(const struct petal_channel *channel)
{
	bool has_had = false;

	channel_set_for_each (i,
			      &channel_shared(channel)->made[CHANNEL_WRITERS]) {
		const struct channel_seat *seat =
			channel_seat(channel, CHANNEL_WRITERS, i);
		uint64_t end = petal_load(&seat->text_end, PETAL_RELAXED);
		const struct channel_way *way =
			channel->ways[CHANNEL_WRITERS][i];

		if (end > (channel->kind == CHANNEL_QUEUE
				   ? CHANNEL_TAKEN_POS(petal_load(
					     &seat->taken, PETAL_RELAXED))
			   : way ? way->pos
				 : 0))
			return true;
		has_had |= end > 0 && channel->kind == CHANNEL_QUEUE;
	}
	return has_had &&
	       (channel->mode == CHANNEL_POOLED || has_hand(channel));
}

int channel_text_open(struct petal_channel *channel)
{
	const struct petal_channel_type *type;
	int err;

	if (channel->side != CHANNEL_READERS ||
	    channel->kind == CHANNEL_REQUESTS || channel->is_routed ||
	    !has_text(channel))
		return 0;
	err = refresh(channel);
	type = known(channel)->description.types[MESSAGES];
	if (err || !type || !type->fields)
		return err;
	channel->converted =
		channel_payload_new(channel->read_mask, type->bytes);
	if (!channel->converted)
		return -ENOMEM;
	channel->text_type = type;
	channel->lone = NULL;
	return 0;
}

int channel_text_convert(struct petal_channel *channel,
			 struct petal_channel_message *message)
{
	const struct petal_channel_type *type = channel->text_type;
	char wrong[PETAL_CHANNEL_TYPE_NAME_MAX + 1];
	struct channel_hand *hand = &channel->hand;

	if (hand->end > petal_load(&hand->way->seat->text_end, PETAL_RELAXED)) {
		if (channel->mode != CHANNEL_POOLED && !has_text(channel))
			channel->text_type = NULL;
		return 0;
	}
	if (petal_far_json_read(type, message->bytes, message->length, true,
				channel->converted, wrong))
		return -PETAL_ECORRUPT;
	message->bytes = hand->bytes = channel->converted;
	message->length = hand->length = type->bytes;
	message->in_buffer = false;
	return 0;
}

int petal_far_text_convert(struct petal_channel *watch, uint32_t way,
			   struct petal_far_record *record)
{
	const struct petal_channel_type *type =
		known(watch)->description.types[MESSAGES];
	char wrong[PETAL_CHANNEL_TYPE_NAME_MAX + 1];

	if (!type || !type->fields ||
	    record->end > petal_load(&channel_seat(watch, CHANNEL_WRITERS, way)
					      ->text_end,
				     PETAL_RELAXED))
		return 0;
	free(watch->converted);
	watch->converted = malloc(type->bytes);
	if (!watch->converted)
		return -ENOMEM;
	if (petal_far_json_read(type, record->bytes, record->length, true,
				watch->converted, wrong))
		return -EBADMSG;
	record->bytes = watch->converted;
	record->length = type->bytes;
	return 0;
}

/* ---- withdrawn fields ---- */

/* Sets or frees the write locks that exclude all programs with more than @kept fields. */
static bool longer_lock(const struct petal_channel *channel, uint32_t kept,
			short type)
{
	const uint32_t starts[] = { range_start(MESSAGES, false),
				    range_start(MESSAGES, true),
				    LOCKS_LEARNED };

	for (size_t i = 0; i < sizeof(starts) / sizeof(*starts); i++) {
		struct flock lock = { .l_type = type,
				      .l_start = starts[i] + kept + 1,
				      .l_len = LOCKS_RANGE - kept - 1 };

		if (fcntl(channel->lock_fd, F_OFD_SETLK, &lock))
			return false;
	}
	return true;
}

/*
 * Lets a writer replace the last fields of the stored struct, if no living program and no unread
 * message has them. Other hosts have copies of the type, so a channel with routers keeps it.
 * Return: 0, and the locks stay until withdrawal_end(); -EPROTOTYPE; or another error.
 */
static int withdrawal_begin(struct petal_channel *channel,
			    const struct petal_channel_type *stored,
			    const struct petal_channel_type *type)
{
	uint32_t kept = channel_type_common_fields(stored, type);
	const struct petal_channel_field *first;

	if (!kept || kept == stored->field_count || kept == type->field_count ||
	    channel->mode != CHANNEL_WRITER || has_had_router(channel))
		return -EPROTOTYPE;
	channel->is_withdrawing = true;
	if (!longer_lock(channel, kept, F_WRLCK))
		return -EPROTOTYPE;
	first = &stored->fields[kept];
	return records_check(channel, &(struct rule){ .bytes = first->offset +
							       first->bytes });
}

/* The writer's own lock becomes a read lock first, so that it is never missing. */
static int withdrawal_end(struct petal_channel *channel, uint32_t fields)
{
	struct flock readers = { .l_type = F_UNLCK,
				 .l_start = range_start(MESSAGES, false),
				 .l_len = LOCKS_RANGE };
	struct flock learned = readers;

	if (!channel->is_withdrawing)
		return 0;
	channel->is_withdrawing = false;
	learned.l_start = LOCKS_LEARNED;
	if (fcntl(channel->lock_fd, F_OFD_SETLK, &readers) ||
	    fcntl(channel->lock_fd, F_OFD_SETLK, &learned))
		return -errno;
	return own_fields_set(channel, MESSAGES, fields);
}

/* ---- joining ---- */

/* Compares one part, and puts the type that the channel should remember into @merged. */
static int part_merge(struct petal_channel *channel, enum part part,
		      const struct description *own, struct description *merged)
{
	struct petal_channel_type *stored = merged->types[part],
				  *type = own->types[part];
	struct channel_type_reason reason;
	int err;

	if (!type || (part == ANSWERS && channel->kind != CHANNEL_REQUESTS))
		return 0;
	/* `petal channel` sends its text unchanged to each type but a struct. */
	if (stored && is_text(type) && !stored->fields)
		return 0;
	if (is_text(stored)) {
		err = type->fields ? text_end(channel, type) : 0;
		if (err)
			return err;
		stored = NULL;
	}
	if (stored && !channel_type_matches(stored, type, &reason)) {
		err = withdrawal_begin(channel, stored, type);
		if (err == -EPROTOTYPE)
			return channel_refuse(
				err,
				"the channel '%.*s' has the %stype '%s': %s",
				(int)strcspn(channel->name, "@"), channel->name,
				part == ANSWERS ? "answer " : "", stored->name,
				reason.text);
		if (err)
			return err;
		stored = NULL;
	}
	err = stored ? channel_type_inherit(stored, type) : 0;
	if (err)
		return err;
	if (!stored || channel_type_extends(stored, type))
		merged->types[part] = type;
	return fields_check(channel, part, merged->types[part],
			    own->fields[part]);
}

/* After a store, the loop runs once more, to see the locks of programs that have come meanwhile. */
static int join(struct petal_channel *channel, const struct description *own,
		bool stores)
{
	for (int tries = 0; tries < STORE_TRIES; tries++) {
		int err = 0, ended;
		struct description merged;
		bool replaces;

		for (enum part part = 0; part < PARTS && !err; part++)
			err = own_fields_set(channel, part, own->fields[part]);
		if (!err)
			err = refresh(channel);
		merged = known(channel)->description;
		for (enum part part = 0; part < PARTS && !err; part++)
			err = part_merge(channel, part, own, &merged);
		replaces = !err && stores &&
			   memcmp(merged.types,
				  known(channel)->description.types,
				  sizeof(merged.types)) != 0;
		if (replaces)
			err = replace(channel, &merged);
		ended = withdrawal_end(channel, own->fields[MESSAGES]);
		if (ended || !replaces || (err && err != -EAGAIN))
			return ended ? ended : err;
	}
	return -EAGAIN;
}

static int setup_join(struct petal_channel *channel,
		      const struct petal_channel_setup *setup, bool stores)
{
	struct description own = { 0 };
	int err;

	if (!setup->type && !setup->answer_type)
		return 0;
	err = description_declare(&own, channel->name, setup);
	if (own.fields[MESSAGES])
		channel->learned_fields = UINT32_MAX;
	if (!err)
		err = join(channel, &own, stores);
	description_fini(&own);
	return err;
}

int channel_type_validate(const char *name,
			  const struct petal_channel_setup *setup,
			  uint32_t *ret_alignment)
{
	struct description own = { 0 };
	int err = description_declare(&own, name, setup);
	uint32_t messages = type_or_blank(&own, MESSAGES)->alignment;
	uint32_t answers = type_or_blank(&own, ANSWERS)->alignment;

	description_fini(&own);
	if (!err)
		*ret_alignment = messages > answers ? messages : answers;
	return err;
}

int channel_type_check(struct petal_channel *channel,
		       const struct petal_channel_setup *setup)
{
	return setup_join(channel, setup, false);
}

int channel_type_store(struct petal_channel *channel,
		       const struct petal_channel_setup *setup)
{
	int err = setup_join(channel, setup, true);

	if (setup->type)
		petal_far_text_end(channel);
	return err;
}

/* ---- programs that declare nothing ---- */

static bool has_file(const struct petal_channel *channel)
{
	return channel->mode != CHANNEL_GONE;
}

int channel_type_compare(struct petal_channel *to, struct petal_channel *from)
{
	const struct petal_channel_type *wanted, *given;
	struct channel_type_reason reason;
	int err;

	if (!has_file(to) || !has_file(from) || !petal_far_type_version(to) ||
	    !petal_far_type_version(from))
		return 0;
	err = refresh(to);
	if (!err)
		err = refresh(from);
	if (err)
		return err;
	wanted = known(to)->description.types[MESSAGES];
	given = known(from)->description.types[from->mode == CHANNEL_CALLER
						       ? ANSWERS
						       : MESSAGES];
	return !wanted || !given || is_text(wanted) || is_text(given) ||
			       channel_type_matches(wanted, given, &reason)
		       ? 0
		       : -EPROTOTYPE;
}

int petal_far_server_await(struct petal_channel *channel, uint64_t timeout_ns)
{
	int err;

	if (channel->mode != CHANNEL_CALLER)
		return 0;
	/* A snapshot then shows that this caller is held up. */
	channel_full(channel, petal_load(&channel->seat->taken, PETAL_RELAXED));
	err = petal_channel_peers(channel, 1, timeout_ns);
	if (err < 0)
		return err;
	channel_not_full(channel);
	return 0;
}

int petal_far_text_begin(struct petal_channel *channel)
{
	int err;

	if (!has_file(channel))
		return 0;
	err = channel_lock(channel, LOCK_TEXT, F_RDLCK);
	if (!err)
		err = refresh(channel);
	if (err || known(channel)->description.types[MESSAGES])
		return err;
	err = setup_join(channel,
			 &(struct petal_channel_setup){ .type = &text }, true);
	if (!err)
		channel_announce(channel);
	/* A struct has come first. */
	return err == -EPROTOTYPE ? 0 : err;
}

void petal_far_text_end(struct petal_channel *channel)
{
	if (has_file(channel))
		channel_lock(channel, LOCK_TEXT, F_UNLCK);
}

/* A program that learns the struct uses all its fields from then on. */
static int learn(struct petal_channel *channel)
{
	for (;;) {
		int err = refresh(channel);
		uint32_t fields =
			type_or_blank(&known(channel)->description, MESSAGES)
				->field_count;

		if (err || fields <= channel->learned_fields)
			return err;
		/* During a withdrawal, the next call tries again. */
		if (channel_lock(channel, LOCKS_LEARNED + fields, F_RDLCK))
			return 0;
		channel->learned_fields = fields;
	}
}

int petal_channel_get_type(struct petal_channel *channel, bool of_answers,
			   const struct petal_channel_type **ret_type)
{
	int err = has_file(channel) ? learn(channel) : 0;
	const struct petal_channel_type *type =
		known(channel)->description.types[of_answers];

	if (err || !type || is_text(type) ||
	    (type->fields && channel_heard_text(channel, channel->hand.end)))
		return err ? err : -ENODATA;
	*ret_type = type;
	return 0;
}

static int description_look(struct description *description,
			    struct petal_channel *looker, const char *name,
			    const char *folder)
{
	int fd = channel_folder_open(looker, folder, name, false), err;
	uint64_t offset = 0;

	if (fd < 0)
		return fd;
	err = channel_file_open(looker, fd, name, O_RDONLY);
	close(fd);
	if (!err)
		err = channel_load(looker);
	if (err)
		return err == CHANNEL_IS_OLD ? 0 : err;
	looker->table = calloc(1, channel_table_bytes(looker));
	if (!looker->table)
		return -ENOMEM;
	err = channel_file_fetch(looker, 0, looker->table,
				 sizeof(struct channel_shared));
	if (!err)
		offset = petal_far_type_version(looker);
	if (offset)
		err = channel_memory_join(looker,
					  &(struct petal_channel_setup){ 0 });
	return err || !offset ? err
			      : description_fetch(description, looker, offset);
}

int petal_channel_look_type(const char *name, const char *folder,
			    bool of_answers,
			    struct petal_channel_type **ret_type)
{
	struct description description = { 0 };
	struct petal_channel *looker;
	int err;

	channel_refuse(0, "%s", "");
	err = channel_name_check(name);
	if (err)
		return err;
	looker = channel_new(CHANNEL_LOOKER);
	if (!looker)
		return -ENOMEM;
	err = description_look(&description, looker, name, folder);
	if (!err && description.types[of_answers] &&
	    !is_text(description.types[of_answers])) {
		*ret_type = description.types[of_answers];
		description.types[of_answers] = NULL;
	} else if (!err) {
		err = channel_refuse(-ENODATA, "the channel '%s' has no %stype",
				     name, of_answers ? "answer " : "");
	} else if (!channel_refusal(err)) {
		channel_refuse(err, "cannot look at the channel '%s': %s", name,
			       channel_error_text(err));
	}
	description_fini(&description);
	free(looker->table);
	channel_free(looker);
	return err;
}

/* ---- routers ---- */

int petal_far_type_export(struct petal_channel *channel, void **ret_bytes,
			  uint32_t *ret_length)
{
	int err = refresh(channel);
	struct description description = known(channel)->description;
	uint32_t length = channel->types ? description_bytes(&description) : 0;
	void *bytes = NULL;

	if (err)
		return err;
	for (enum part part = 0; part < PARTS; part++) {
		uint32_t most = type_or_blank(&description, part)->field_count;
		uint32_t fields = most ? peer_fields(channel, part) : 0;

		description.fields[part] = fields < most ? fields : most;
	}
	if (length) {
		bytes = malloc(length);
		if (!bytes)
			return -ENOMEM;
		description_encode(&description, bytes);
	}
	*ret_bytes = bytes;
	*ret_length = length;
	return 0;
}

int petal_far_type_import(struct petal_channel *channel, const void *bytes,
			  uint32_t length)
{
	struct description far = { 0 };
	uint64_t version = petal_far_type_version(channel);
	uint32_t untyped = 1;
	int err = length ? description_decode(&far, bytes, length) : 0;

	/* This router may bring text at any time. */
	if (!err && is_text(far.types[MESSAGES]) &&
	    channel_lock(channel, LOCK_TEXT, F_RDLCK))
		err = channel_refuse(
			-EPROTOTYPE,
			"the channel '%.*s' is getting a struct as its type, and takes no text",
			(int)strcspn(channel->name, "@"), channel->name);
	if (!err && (length || version))
		err = join(channel, &far, true);
	if (far.types[MESSAGES] && far.types[MESSAGES]->fields)
		petal_far_text_end(channel);
	if (err == -EPROTOTYPE && channel_forsaken_release(channel, err))
		err = -EIDRM;
	if (!err && far.types[MESSAGES] &&
	    channel->role == PETAL_CHANNEL_PUBLISH)
		petal_cas(&channel_shared(channel)->is_provisional, &untyped,
			  CHANNEL_FAR_TYPED, PETAL_RELAXED);
	description_fini(&far);
	/* Refused programs must not shut others out. */
	for (enum part part = 0; part < PARTS && err; part++)
		own_fields_set(channel, part, 0);
	if (!err && petal_far_type_version(channel) != version)
		channel_announce(channel);
	return err;
}

bool petal_far_type_is_text(const void *bytes, uint32_t length)
{
	struct description far = { 0 };
	bool is_mark = description_decode(&far, bytes, length) == 0 &&
		       is_text(far.types[MESSAGES]);

	description_fini(&far);
	return is_mark;
}

const char *petal_far_type_refusal(void)
{
	const char *sentence = channel_refusal(-EPROTOTYPE);

	return sentence ? sentence : "the channel has another type";
}
