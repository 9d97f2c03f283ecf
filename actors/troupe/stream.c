/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The reader's question is a request, and the end of the stream is its answer.
 * At most one item is marked, which means that it is a request, too. When its
 * answer comes, the reader has used all items up to this one.
 *
 * An item is marked if no other is, and half of the terms is used up. So while
 * no item is marked, there is room for one more, and the writer never waits for
 * an answer that nobody owes.
 */
#include "actors/stream.h"

#include <errno.h>
#include <string.h>

#include "actors/sched/private.h"
#include "shm/invariant.h"

static bool is_valid(const struct petal_stream_terms *terms)
{
	return terms->items > 0 && terms->type < PETAL_RECORD_TYPE_OURS;
}

/* An end and a credit are both answers with a reason, which may be 0. */
static int say(const struct petal_stream *stream, struct petal_address to,
	       uint32_t request, int reason)
{
	int err = petal_sched_answer(stream->sched, to, request,
				     stream->terms.type, &reason,
				     sizeof(reason));

	/* The other actor has ended. That comes as a message of its own. */
	return err == -ESRCH ? 0 : err;
}

static int said(const struct petal_stream *stream,
		const struct petal_mail *mail)
{
	int reason;

	if (mail->type != stream->terms.type || mail->length != sizeof(reason))
		return -EPROTO;
	memcpy(&reason, mail->bytes, sizeof(reason));
	return reason;
}

/*
 * Sends the question, or an item. A successor of the peer (troupe.h) must not
 * get it, because it would take it for a part of its own stream. @ret_request:
 * NULL: no answer is expected.
 */
static int send(const struct petal_stream *stream, uint32_t type,
		const void *bytes, uint32_t length, uint32_t *ret_request)
{
	struct thread *t = behaving(stream->sched);
	int err;

	if (t == NULL)
		return -EINVAL;
	t->marks = PETAL_LETTER_PERSONAL;
	err = ret_request == NULL
		      ? petal_sched_send(stream->sched, stream->peer, type,
					 bytes, length)
		      : petal_sched_ask(stream->sched, stream->peer, type,
					bytes, length, PETAL_CLOCK_NEVER,
					ret_request);
	t->marks = 0;
	return err;
}

/*
 * Ends the stream here. No more messages come, and no memory is kept for them.
 */
static void finish(struct petal_stream *stream, int reason)
{
	if (stream->is_over)
		return;
	stream->is_over = true;
	stream->reason = reason;
	petal_sched_cancel(stream->sched, stream->is_writer ? stream->marked
							    : stream->request);
	petal_sched_demonitor(stream->sched, stream->peer);
}

/* ---- the reader ---- */

int petal_stream_ask(struct petal_stream *stream, struct petal_sched *sched,
		     struct petal_address writer, uint32_t type,
		     const void *question, uint32_t length)
{
	int err;

	/* Items come from the actor, and not from its name. */
	writer = petal_sched_who(sched, writer);
	*stream = (struct petal_stream){ .sched = sched, .peer = writer };
	if (length < sizeof(stream->terms))
		return -EINVAL;
	memcpy(&stream->terms, question, sizeof(stream->terms));
	if (!is_valid(&stream->terms))
		return -EINVAL;
	err = petal_sched_monitor(sched, writer);
	if (err < 0)
		return err;
	err = send(stream, type, question, length, &stream->request);
	if (err < 0)
		petal_sched_demonitor(sched, writer);
	return err;
}

int petal_stream_release(struct petal_stream *stream, uint32_t request)
{
	if (request == 0)
		return 0;
	return say(stream, stream->peer, request,
		   stream->is_canceled ? -ECANCELED : 0);
}

void petal_stream_cancel(struct petal_stream *stream)
{
	stream->is_canceled = true;
}

/* ---- the writer ---- */

int petal_stream_begin(struct petal_stream *stream, struct petal_sched *sched,
		       const struct petal_mail *mail)
{
	struct petal_stream begun = {
		.sched = sched,
		.peer = mail->from,
		.request = mail->request,
		.is_writer = true,
	};
	int err;

	if (mail->request == 0 || mail->is_answer ||
	    mail->length < sizeof(begun.terms))
		return -EINVAL;
	memcpy(&begun.terms, mail->bytes, sizeof(begun.terms));
	if (!is_valid(&begun.terms))
		return -EINVAL;
	if (stream->request == begun.request &&
	    petal_address_equal(stream->peer, begun.peer))
		return PETAL_STREAM_ROOM;
	err = petal_sched_monitor(sched, begun.peer);
	if (err == 0)
		*stream = begun;
	return err;
}

/*
 * Behind a marked item, only half of the bytes may be used. So when its credit
 * comes, the next item has room, however long it is. That one is marked before
 * there is no room.
 */
static bool has_room(const struct petal_stream *stream, uint32_t length)
{
	const struct petal_stream_terms *terms = &stream->terms;
	bool is_marked = stream->items != stream->items_after;

	if (stream->items >= terms->items)
		return false;
	return terms->bytes == 0 ||
	       (stream->bytes + length <= terms->bytes &&
		(!is_marked ||
		 stream->bytes_after + length <= terms->bytes / 2));
}

static bool needs_mark(const struct petal_stream *stream, uint32_t length)
{
	const struct petal_stream_terms *terms = &stream->terms;

	if (stream->items != stream->items_after)
		return false;
	return stream->items + 1 >= terms->items - terms->items / 2 ||
	       (terms->bytes != 0 &&
		stream->bytes + length >= terms->bytes - terms->bytes / 2);
}

int petal_stream_put(struct petal_stream *stream, const void *bytes,
		     uint32_t length)
{
	const struct petal_stream_terms *terms = &stream->terms;
	bool marks = needs_mark(stream, length);
	uint32_t marked = stream->marked;
	int err;

	if (stream->is_over || stream->is_canceled)
		return -EPIPE;
	if (terms->bytes != 0 && length > terms->bytes / 2)
		return -EMSGSIZE;
	if (!has_room(stream, length))
		return PETAL_STREAM_FULL;
	err = send(stream, terms->type, bytes, length,
		   marks ? &stream->marked : NULL);
	if (err < 0)
		return err == -ESRCH ? -EPIPE : err;
	if (marks)
		stream->marked_before = marked;
	stream->items++;
	stream->bytes += length;
	stream->items_after = marks ? 0 : stream->items_after + 1;
	stream->bytes_after = marks ? 0 : stream->bytes_after + length;
	/* The credit leaves items_after in flight, and must make room. */
	PETAL_INVARIANT("stream.items_within_terms",
			stream->items <= terms->items &&
				stream->items_after < terms->items);
	return 0;
}

int petal_stream_end(struct petal_stream *stream, int reason)
{
	int err = stream->is_over
			  ? 0
			  : say(stream, stream->peer, stream->request, reason);

	if (err == 0)
		finish(stream, reason);
	return err;
}

/* ---- both ---- */

static int step_reader(struct petal_stream *stream,
		       const struct petal_mail *mail)
{
	if (mail->is_answer) {
		if (mail->request != stream->request)
			return PETAL_STREAM_FOREIGN;
		finish(stream, said(stream, mail));
		return PETAL_STREAM_ENDED;
	}
	return !stream->is_over && mail->type == stream->terms.type &&
			       petal_address_equal(mail->from, stream->peer)
		       ? PETAL_STREAM_ITEM
		       : PETAL_STREAM_FOREIGN;
}

static int step_writer(struct petal_stream *stream,
		       const struct petal_mail *mail)
{
	if (stream->is_over || !mail->is_answer)
		return PETAL_STREAM_FOREIGN;
	/*
	 * This credit was counted, and another item was marked after that. The
	 * message has come again.
	 */
	if (mail->request == stream->marked_before)
		return PETAL_STREAM_ROOM;
	if (mail->request != stream->marked)
		return PETAL_STREAM_FOREIGN;
	stream->items = stream->items_after;
	stream->bytes = stream->bytes_after;
	stream->is_canceled = said(stream, mail) != 0;
	return stream->is_canceled ? PETAL_STREAM_CANCELED : PETAL_STREAM_ROOM;
}

static bool is_death(const struct petal_stream *stream,
		     const struct petal_mail *mail)
{
	return mail->type == PETAL_SCHED_STOPPED && !mail->is_answer &&
	       petal_address_equal(mail->from, stream->peer);
}

/*
 * A reader that also supervises the writer hears of its end before it gets the
 * writer's last items. So the reader answers its own question. That answer
 * comes behind all items that wait, and behind the writer's own end of the
 * stream, if there was one. Without memory for the answer, the stream ends now.
 */
static int hear_death(struct petal_stream *stream,
		      const struct petal_sched_report *report)
{
	int reason = report->reason == 0 ? -EPIPE : report->reason;

	if (stream->is_over && !stream->is_orphan)
		return PETAL_STREAM_FOREIGN;
	if (!stream->is_writer && say(stream, petal_sched_self(stream->sched),
				      stream->request, reason) == 0)
		return PETAL_STREAM_FOREIGN;
	stream->is_orphan = true;
	finish(stream, reason);
	return PETAL_STREAM_ENDED;
}

int petal_stream_step(struct petal_stream *stream,
		      const struct petal_mail *mail)
{
	if (stream->request == 0)
		return PETAL_STREAM_FOREIGN;
	if (is_death(stream, mail))
		return hear_death(stream, mail->bytes);
	return stream->is_writer ? step_writer(stream, mail)
				 : step_reader(stream, mail);
}
