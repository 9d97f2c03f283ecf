/* SPDX-License-Identifier: Apache-2.0 */
#include "topology/mirror.h"

#include <assert.h>
#include <endian.h>
#include <errno.h>
#include <string.h>

#include "shm/crc32c.h"

#define FRAME_MAX (PETAL_MIRROR_HEAD_BYTES + PETAL_MIRROR_PAYLOAD_MAX)
/* Behind so many marks, a way gets only one for each block of MARK_BYTES, so that they last. */
#define EXACT_MARKS (PETAL_MIRROR_MARKS / 4)
#define MARK_BYTES (PETAL_MIRROR_WINDOW / (PETAL_MIRROR_MARKS - EXACT_MARKS))

/* Little-endian. */
struct head {
	uint32_t crc; /* of the rest of the head, so that a damaged length makes nobody wait */
	uint32_t length;
	uint32_t mirror;
	uint8_t type;
	uint8_t flags;
	uint16_t way;
	uint64_t number;
	uint64_t value;
	uint32_t total;
	uint32_t offset;
	uint32_t payload_crc;
	uint32_t reserved;
};

static_assert(sizeof(struct head) == PETAL_MIRROR_HEAD_BYTES, "layout");

/* ---- frames ---- */

static uint32_t head_crc(const struct head *head)
{
	return htole32(petal_crc32c(0,
				    (const uint8_t *)head + sizeof(head->crc),
				    sizeof(*head) - sizeof(head->crc)));
}

static uint32_t payload_crc(const struct petal_frame *frame, bool is_sealed)
{
	return is_sealed || frame->length == 0
		       ? 0
		       : htole32(petal_crc32c(0, frame->payload,
					      frame->length));
}

void petal_frame_write(const struct petal_frame *frame, bool is_sealed,
		       uint8_t ret_head[PETAL_MIRROR_HEAD_BYTES])
{
	struct head head = {
		.length = htole32(frame->length),
		.mirror = htole32(frame->mirror),
		.type = frame->type,
		.flags = frame->flags,
		.way = htole16(frame->way),
		.number = htole64(frame->number),
		.value = htole64(frame->value),
		.total = htole32(frame->total),
		.offset = htole32(frame->offset),
		.payload_crc = payload_crc(frame, is_sealed),
	};

	head.crc = head_crc(&head);
	memcpy(ret_head, &head, sizeof(head));
}

static bool batch_is_whole(const struct petal_frame *frame)
{
	uint32_t at = 0, count = 0;

	for (; frame->length - at >= 4; count++) {
		uint32_t length = petal_batch_length(frame->payload + at);

		if (length > frame->length - at - 4)
			return false;
		at += 4 + length;
	}
	return at == frame->length && count == frame->total && count > 0;
}

/* Return: what is wrong, or NULL. */
static const char *frame_fault(const struct petal_frame *frame)
{
	if (frame->type < PETAL_FRAME_HELLO || frame->type > PETAL_FRAME_PIECE)
		return "a frame of an unknown type";
	if ((frame->type <= PETAL_FRAME_PONG) != (frame->mirror == 0))
		return "a frame with a wrong mirror";
	if (frame->type < PETAL_FRAME_BATCH)
		return NULL;
	if (frame->number > PETAL_MIRROR_NUMBER_MAX)
		return "a message whose number is too high";
	if (frame->type == PETAL_FRAME_BATCH)
		return batch_is_whole(frame)
			       ? NULL
			       : "a batch whose messages do not fill it";
	if (frame->total > PETAL_MIRROR_TOTAL_MAX)
		return "a message that is too long";
	if (frame->offset > frame->total ||
	    frame->length > frame->total - frame->offset ||
	    (frame->length == 0 && frame->total > 0))
		return "a piece that lies outside of its message";
	return NULL;
}

int petal_frame_read(const uint8_t *bytes, size_t length, bool is_sealed,
		     struct petal_frame *ret_frame, const char **ret_why)
{
	struct petal_frame frame;
	struct head head;

	if (length < sizeof(head))
		return -EAGAIN;
	memcpy(&head, bytes, sizeof(head));
	if (head.crc != head_crc(&head)) {
		*ret_why = "a damaged frame";
		return -EPROTO;
	}
	frame = (struct petal_frame){
		.length = le32toh(head.length),
		.mirror = le32toh(head.mirror),
		.type = head.type,
		.flags = head.flags,
		.way = le16toh(head.way),
		.number = le64toh(head.number),
		.value = le64toh(head.value),
		.total = le32toh(head.total),
		.offset = le32toh(head.offset),
		.payload = bytes + sizeof(head),
	};
	if (frame.length > (frame.type < PETAL_FRAME_BATCH
				    ? PETAL_MIRROR_TEXT_MAX
				    : PETAL_MIRROR_PAYLOAD_MAX)) {
		*ret_why = "a frame that is too long";
		return -EPROTO;
	}
	if (length - sizeof(head) < frame.length)
		return -EAGAIN;
	*ret_why = head.payload_crc == payload_crc(&frame, is_sealed)
			   ? frame_fault(&frame)
			   : "a damaged frame";
	if (*ret_why)
		return -EPROTO;
	*ret_frame = frame;
	return 0;
}

/* ---- a mirror ---- */

static uint64_t bytes_of(const struct petal_frame *frame)
{
	return (uint64_t)PETAL_MIRROR_HEAD_BYTES + frame->length;
}

static const char *data_hear(struct petal_mirror *mirror,
			     const struct petal_frame *frame)
{
	const struct petal_frame *last = &mirror->piece;

	if (mirror->received + bytes_of(frame) - mirror->told >
	    PETAL_MIRROR_WINDOW)
		return "more data than its credit allows";
	if (frame->type == PETAL_FRAME_PIECE && frame->offset > 0 &&
	    (last->type != PETAL_FRAME_PIECE || frame->way != last->way ||
	     frame->number != last->number || frame->total != last->total ||
	     frame->offset != last->offset + last->length))
		return "a piece that does not follow the last one";
	mirror->piece = *frame;
	mirror->piece.payload = NULL;
	mirror->received += bytes_of(frame);
	return NULL;
}

static const char *hear(struct petal_mirror *mirror,
			const struct petal_frame *frame)
{
	const char *const untimely = "a frame that its mirror does not expect";

	if (frame->type == PETAL_FRAME_CLOSE)
		return NULL;
	if (frame->type == (mirror->is_opener ? PETAL_FRAME_ACCEPT
					      : PETAL_FRAME_OPEN) &&
	    !mirror->is_open) {
		mirror->is_open = true;
		return NULL;
	}
	if (!mirror->is_open || frame->type <= PETAL_FRAME_ACCEPT)
		return untimely;
	if (frame->type == PETAL_FRAME_MOVE || frame->type == PETAL_FRAME_PEERS)
		return mirror->is_opener ? NULL : untimely;
	if (frame->type == PETAL_FRAME_CREDIT) {
		if (frame->number < mirror->confirmed ||
		    frame->number > mirror->sent)
			return "credit for data that it cannot have";
		mirror->confirmed = frame->number;
	}
	return frame->type >= PETAL_FRAME_WAY ? data_hear(mirror, frame) : NULL;
}

int petal_mirror_hear(struct petal_mirror *mirror,
		      const struct petal_frame *frame, const char **ret_why)
{
	*ret_why = hear(mirror, frame);
	return *ret_why ? -EPROTO : 0;
}

bool petal_mirror_may_send(const struct petal_mirror *mirror)
{
	return mirror->is_open && mirror->mark_count < PETAL_MIRROR_MARKS &&
	       mirror->sent - mirror->confirmed + FRAME_MAX <=
		       PETAL_MIRROR_WINDOW;
}

void petal_mirror_send(struct petal_mirror *mirror, struct petal_frame *frame)
{
	assert(petal_mirror_may_send(mirror) &&
	       frame->length <= PETAL_MIRROR_PAYLOAD_MAX);
	frame->mirror = mirror->id;
	mirror->sent += bytes_of(frame);
}

static struct petal_mirror_mark *mark_at(struct petal_mirror *mirror,
					 uint32_t index)
{
	return &mirror->marks[(mirror->first_mark + index) % PETAL_MIRROR_MARKS];
}

/* Removes a way's mark from the current block of MARK_BYTES, if it has one there. */
static void mark_drop(struct petal_mirror *mirror, uint32_t way)
{
	uint64_t block = mirror->sent - mirror->sent % MARK_BYTES;
	uint32_t i = mirror->mark_count - 1;

	while (i >= EXACT_MARKS && mark_at(mirror, i)->sent >= block &&
	       mark_at(mirror, i)->way != way)
		i--;
	if (i < EXACT_MARKS || mark_at(mirror, i)->sent < block)
		return;
	for (mirror->mark_count--; i < mirror->mark_count; i++)
		*mark_at(mirror, i) = *mark_at(mirror, i + 1);
}

void petal_mirror_mark(struct petal_mirror *mirror, uint32_t way, uint64_t end)
{
	assert(mirror->mark_count < PETAL_MIRROR_MARKS);
	if (mirror->mark_count > EXACT_MARKS)
		mark_drop(mirror, way);
	*mark_at(mirror, mirror->mark_count++) = (struct petal_mirror_mark){
		.sent = mirror->sent, .end = end, .way = way
	};
}

bool petal_mirror_confirmed(struct petal_mirror *mirror,
			    struct petal_mirror_mark *ret_mark)
{
	if (mirror->mark_count == 0 ||
	    mirror->marks[mirror->first_mark].sent > mirror->confirmed)
		return false;
	*ret_mark = mirror->marks[mirror->first_mark];
	mirror->first_mark = (mirror->first_mark + 1) % PETAL_MIRROR_MARKS;
	mirror->mark_count--;
	return true;
}

void petal_mirror_take(struct petal_mirror *mirror,
		       const struct petal_frame *frame)
{
	mirror->taken += bytes_of(frame);
	mirror->is_owed |= (frame->flags & PETAL_FRAME_URGENT) != 0;
}

bool petal_mirror_credit(struct petal_mirror *mirror,
			 struct petal_frame *ret_frame)
{
	if (!mirror->is_owed &&
	    mirror->taken - mirror->told < PETAL_MIRROR_WINDOW / 8)
		return false;
	mirror->is_owed = false;
	mirror->told = mirror->taken;
	*ret_frame = (struct petal_frame){ .type = PETAL_FRAME_CREDIT,
					   .mirror = mirror->id,
					   .number = mirror->told };
	return true;
}
