/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Copies cuts (fabric/client/local/cut.h) into chains of files. Each ring has a client beside that
 * of the catalog, so a closed ring delays no other. A backup wants one cut that begins
 * after its start. A mirror wants one after each interval.
 *
 * SQS moves a dead letter by a put into one ring, and then an acknowledgement in another. So a
 * queue's point is held back until its queue of dead letters has a later one. A restore may then
 * find the message in both queues, but never in neither.
 *
 * The shards of a ring get their points together, in rounds. Each shard first catches up by a cut
 * that is no point, and whose range leads to the next shard. Then their sends to each other pause
 * until each has begun another cut. So the pause is short, and none begins while a shard is closed.
 * A failover, a split or another backup spoils a round, whose cuts then count as catching up.
 *
 * A ring whose last cut had no news is idle. A mirror of several rings asks each node for its
 * digests (fabric/log/cut_digest.h) after each interval. While these confirm all shards of an
 * idle ring, the ring rests, and gets no cuts. Resting rings wake in turn, to audit their files.
 */
#include "fabric/cli/backup/fetch.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/param.h>
#include <sys/queue.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fabric/cli/backup/catalog.h"
#include "fabric/cli/backup/digests.h"
#include "fabric/cli/backup/pause.h"
#include "fabric/cli/backup/scrub.h"
#include "fabric/client/local/cut.h"
#include "fabric/program/ask.h"
#include "fabric/program/signals.h"
#include "fabric/program/size.h"
#include "shm/clock.h"
#include "shm/error.h"

#define TICK_MS 25
#define LIST_NS PETAL_S(2)
#define RETRY_NS PETAL_MS(500)
#define SAY_NS PETAL_S(2)
/* A mirror tells the cluster its lag after so many intervals, but within these times. */
#define TELL_INTERVALS 20u
#define TELL_LEAST_NS PETAL_S(1)
#define TELL_MOST_NS PETAL_S(5)
#define ANSWER_NS PETAL_S(20)
#define LOST_NS \
	PETAL_S(5) /* between two requests for a pack that the cluster has lost */
#define LOST_LINES 10u /* name such packs of one ring */
#define AUDIT_PACKS \
	16u /* for each point, a mirror looks whether so many are still there */
#define AUDIT_NS \
	PETAL_MS(500) /* between two older files whose heads it reads */
#define WAKE_NS \
	PETAL_MS(250) /* between two resting rings that wake for an audit */
/* A resting ring then loses its client, whose connection would need keepalives. */
#define CLOSE_NS PETAL_S(3)
#define DIGESTS_LEAST \
	8u /* the cuts of fewer rings are as cheap as their digests */
#define WRONG_MS 60000u /* a clock that is further off gets a warning */
#define SPOILT_MS 50u   /* the longest random wait after a spoilt round */
#define LABEL_BYTES (3 * PATH_MAX + 16)
#define OPEN_MAX 16u /* rings that a backup reads at a time */
/* The size of an answer follows the speed of the link. */
#define UNITS_FIRST 32u
#define UNITS_MOST PETAL_CLIENT_TAKE_MAX

/* An answer that is not in a file yet. */
struct piece {
	struct backup_head head;
	char *settings; /* NULL: there is no piece */
	uint8_t *records;
	size_t length;
	uint64_t came_ns;
	/* A point is written only when the folder has all these packs. */
	struct petal_pack_list *packs;
	struct petal_pack_name name; /* the last one that was looked at */
	struct petal_pack *pack;     /* its bytes */
	uint32_t got;
	struct petal_pack_name next; /* the wanted one after it; row 0: none */
	bool wants_pack, lacks_pack;
	bool retries; /* the lost packs */
};

/* Where a shard is in the round of its ring. */
enum stage {
	CATCHING_UP,
	CAUGHT_UP,
	PAUSING,
	CUTTING, /* the answer will fix the end of its cut */
	CUT,
};

/* A ring, or one of its further shards. */
struct source {
	TAILQ_ENTRY(source) link; /* of a ring */
	struct source *ring;      /* the first shard */
	struct source *next;      /* shard; or NULL */
	struct fetch *fetch;
	char name[BACKUP_NAME_BYTES];
	json_t *settings;    /* from the catalog */
	struct source *dead; /* has its dead letters; or NULL */

	struct backup_chain chain;
	struct backup_head last;
	bool is_scanned;
	bool begins; /* the next answer need not continue the last file */

	struct petal_client *client;
	struct petal_client_call call;
	bool is_asking, is_stale;
	uint32_t units;
	struct piece piece;
	struct petal_pack_list *packs; /* of the last point of this run */
	uint64_t end_pos;              /* of the cut under way; 0: none */
	struct petal_pack_name
		audited; /* the last of these that was looked for again */
	/* The last older file that was read again, where its records begin, and the next time. */
	uint64_t audited_file, audited_pos, audit_ns;
	json_t *intact; /* an object whose keys are the packs that --full has read */
	json_t *lost; /* an object whose keys are the packs that the cluster has lost */
	size_t said_lost; /* their number in the last line */
	uint64_t lost_ns; /* they are not asked for again before */

	struct backup_scrub scrub;
	json_t *rotten; /* an object whose keys are the packs that it has found damaged */
	bool has_rotten_file;   /* so the chain has to begin again */
	uint64_t damaged_files; /* that it has found in this run */

	/* The lanes, epoch and number of queues of the last answer. */
	struct petal_lanes lanes;
	uint64_t epoch, queue_count;
	enum stage stage;
	struct backup_pause pause;
	uint64_t fixed_pos; /* the end of the cut that began in the pause */
	uint64_t spoilt_ns; /* of a ring's first spoilt round since its last point; 0: none */
	bool has_news; /* when it caught up */

	uint64_t digest;  /* of the last answer; 0: none */
	uint32_t witness; /* the node whose last digests had it; 0: none */
	uint64_t witnessed_ns;
	enum { RING_BUSY, RING_IDLE, RING_RESTING } activity; /* of a ring */

	uint64_t asked_ns; /* of the call */
	uint64_t cut_ns;   /* the cut under way is at least so new */
	uint64_t safe_ns; /* the same for the last point; 0: none in this run */
	uint64_t wanted_ns; /* a point must be at least so new */
	uint64_t absent_ns; /* when the last list lacked the ring; 0: none has */
	uint64_t age_ns;    /* of the last point at the start */
	uint64_t progress_ns, retry_ns;
	uint64_t packed_ns; /* of the last new pack or point; 0: no point has lacked a pack */
	uint64_t lag_ns; /* the highest since the last report */
	uint64_t bytes;  /* written in this run */
	bool has_failed, has_said;
};

#define FOR_SHARDS(s, ring) \
	for (struct source *s = (ring); s != NULL; s = s->next)

/* The report of a mirror to the cluster: see fabric/daemon/serve/mirrors.c. */
struct report {
	struct petal_client_call call;
	char request[192];
	uint64_t due_ns;
	uint64_t lag_ns; /* the highest since the last one */
	bool is_asking, has_said;
};

struct fetch {
	const struct backup_order *order;
	TAILQ_HEAD(, source) sources;
	/* The ring whose sends pause, or NULL. No file is written meanwhile, to keep that short. */
	struct source *paused;
	uint64_t paused_ns;
	struct backup_catalog catalog;
	struct backup_digests *digests[PETAL_MEMBER_NODE_MAX +
				       1]; /* by node; NULL: not asked */
	uint64_t digests_ns, wake_ns;      /* the next times */
	struct report report;
	int signal_fd;
	unsigned open_count;
	uint16_t reader; /* see client_cut_part() */
	uint64_t start_ns, listed_ns, list_ns, report_ns, line_ns, scrub_ns;
	uint64_t lag_ns; /* the highest since the last line */
	bool all_rest;   /* so no ring needs a step */
	bool needs_list; /* a whole one, whatever its digest */
	bool has_list, has_said, has_said_metrics;
	int code;
};

static bool is_mirror(const struct fetch *f)
{
	return f->order->interval_ns != 0;
}

static uint64_t number_of(const json_t *object, const char *key)
{
	return (uint64_t)json_integer_value(json_object_get(object, key));
}

static int refuse_client(int err, struct petal_client **client, char *why)
{
	backup_fail(why, "%s",
		    *client == NULL ? strerror(-err)
				    : petal_client_why(*client));
	petal_client_close(*client);
	*client = NULL;
	return -1;
}

static int open_client(struct fetch *f, const char *ring,
		       struct petal_client **ret_client, char *why)
{
	int err = petal_client_open_beside(f->catalog.client, ring, 0,
					   ret_client);

	return err < 0 ? refuse_client(err, ret_client, why) : 0;
}

static int open_catalog(struct fetch *f, char *why)
{
	const struct petal_client_options options = {
		.size = sizeof(options), .flags = CLIENT_CUT_READER
	};
	char address[PATH_MAX + 64];
	int err;

	if (f->order->url != NULL)
		snprintf(address, sizeof(address), "%s/", f->order->url);
	else
		snprintf(address, sizeof(address), "@%s", f->order->dirs);
	err = petal_client_open(address, &options, 0, &f->catalog.client);
	return err < 0 ? refuse_client(err, &f->catalog.client, why) : 0;
}

/* One ring. */

/* The ring gets cuts again, until one has no news. */
static void wake(struct source *s)
{
	s->ring->activity = RING_BUSY;
	s->fetch->all_rest = false;
}

static void drop_piece(struct source *s)
{
	free(s->piece.settings);
	free(s->piece.records);
	free(s->piece.packs);
	petal_pack_close(s->piece.pack);
	s->piece = (struct piece){ 0 };
}

static void close_source(struct source *s)
{
	if (s->client == NULL)
		return;
	s->fetch->open_count--;
	petal_client_close(s->client);
	s->client = NULL;
	s->is_stale = false;
}

static void say(const struct source *s, const char *what, const char *why)
{
	if (s == s->ring)
		fprintf(stderr, "petal backup: %s %s: %s\n", s->name, what,
			why);
	else
		fprintf(stderr, "petal backup: %s %s: shard %s: %s\n",
			s->ring->name, what, s->name, why);
}

static void say_once(struct source *s, const char *what, const char *why)
{
	if (!s->ring->has_said)
		say(s, what, why);
	s->ring->has_said = true;
}

/* A mirror tries again after any error. */
static void fail(struct source *s, const char *why)
{
	drop_piece(s);
	s->is_stale = true;
	s->retry_ns = petal_clock_now_ns() + RETRY_NS;
	if (is_mirror(s->fetch)) {
		say_once(s, "falls behind", why);
		return;
	}
	if (!s->ring->has_failed)
		say(s, "has no new point", why);
	s->ring->has_failed = true;
	s->fetch->code = 1;
}

/* The folder may have changed behind this program's back. */
static void forget_packs(struct source *s)
{
	free(s->packs);
	s->packs = NULL;
	json_object_clear(s->intact);
	json_object_clear(s->lost);
}

/* No ring may time out because the folder was read. */
static void excuse_pause(struct fetch *f)
{
	struct source *ring;

	TAILQ_FOREACH(ring, &f->sources, link)
	{
		for (struct source *s = ring; s != NULL; s = s->next)
			s->progress_ns = petal_clock_now_ns();
	}
}

/* Checks the numbered files that the next point will need. A mirror scrubs the older ones later. */
static int check_files(struct source *s, char *why)
{
	struct backup_head head;
	uint8_t *body;

	if (backup_chain_base(&s->chain, &s->last, &head, why) < 0)
		return -1;
	for (uint64_t n = is_mirror(s->fetch) ? s->last.number : head.number;
	     n <= s->last.number; n++) {
		if (backup_chain_read(&s->chain, n, &head, &body, why) < 0)
			return -1;
		free(body);
	}
	return 0;
}

static int scan(struct source *s, char *why)
{
	const struct backup_order *order = s->fetch->order;
	char time[BACKUP_TIME_BYTES];
	int damage;

	forget_packs(s);
	backup_chain_fini(&s->chain);
	if (backup_chain_scan(&s->chain, order->keys, order->folder, s->name,
			      why) < 0 ||
	    (damage = backup_chain_last(&s->chain, &s->last, why)) < 0)
		return -1;
	s->is_scanned = true;
	s->chain.appends = is_mirror(s->fetch);
	if (s->last.time_ms > backup_now_ms() + WRONG_MS)
		fprintf(stderr,
			"petal backup: warning: the last point of %s is "
			"dated %s, which is in the future\n",
			s->name, backup_time_text(s->last.time_ms, time));
	s->audited_pos = 0;
	backup_scrub_skip_files(&s->scrub);
	/* One key must be able to read all files of a point. */
	s->begins = order->is_full || s->last.to.lsn == 0 ||
		    memcmp(s->last.reader, order->keys->reader,
			   sizeof(s->last.reader)) != 0;
	if (s->last.time_ms != 0 && s->safe_ns == 0 &&
	    backup_now_ms() > s->last.time_ms)
		s->age_ns = PETAL_MS(backup_now_ms() - s->last.time_ms);
	if (s->begins && damage == 0)
		return 0;
	s->begins = damage > 0 || check_files(s, why) < 0;
	if (!is_mirror(s->fetch))
		excuse_pause(s->fetch);
	if (s->begins)
		fprintf(stderr,
			"petal backup: %s is copied in full, because %s\n",
			s->name, why);
	return 0;
}

/* Checks the records of an answer, and completes the piece's head. */
static bool check_records(const struct source *s, struct piece *piece)
{
	struct backup_head *head = &piece->head;
	bool begins = (head->flags & BACKUP_BEGINS) != 0;

	head->to =
		begins ? (struct petal_record_cursor){ .pos = head->from_pos }
		       : s->last.to;
	if (begins && piece->length >= PETAL_RECORD_DURABLE_BYTES)
		head->to = client_cut_before(piece->records, head->from_pos);
	if (head->to.pos != head->from_pos || head->trim_pos > head->from_pos ||
	    (head->trim_pos | head->from_pos) % PETAL_RECORD_ALIGN != 0 ||
	    head->from_pos > INT64_MAX / 8 ||
	    (begins && head->trim_pos != head->from_pos) ||
	    (!begins && (s->begins || head->trim_pos < s->last.trim_pos)))
		return false;
	for (size_t at = 0, bytes; at < piece->length; at += bytes) {
		bytes = client_cut_next(piece->records + at, piece->length - at,
					&head->to);
		if (bytes == 0)
			return false;
	}
	return true;
}

static int read_packs(const json_t *rows, struct piece *piece)
{
	struct petal_pack_list list = { 0 };

	if (json_array_size(rows) == 0 ||
	    (piece->head.flags & BACKUP_POINT) == 0)
		return 0;
	if (json_array_size(rows) > PETAL_PACK_ROWS_MAX)
		return -1;
	for (size_t i = 0; i < json_array_size(rows); i++) {
		json_int_t row, first, end;

		if (json_unpack(json_array_get(rows, i), "[I, I, I]", &row,
				&first, &end) < 0)
			return -1;
		list.rows[list.count++] = (struct petal_pack_span){
			(uint64_t)row, (uint32_t)first, (uint32_t)end
		};
	}
	piece->packs = malloc(sizeof(list));
	return piece->packs != NULL &&
			       petal_pack_list_read(
				       &list, petal_pack_list_bytes(&list),
				       piece->packs)
		       ? 0
		       : -1;
}

/* Returns false if the range does not begin where the shard's name says. */
static bool read_lanes(struct source *s, const json_t *line)
{
	const json_t *queues = json_object_get(line, "queues"), *queue;
	struct petal_lanes lanes = PETAL_LANES_ALL;
	size_t i;

	json_array_foreach (queues, i, queue)
		petal_lanes_read(cli_ask_text(queue, "name"), &lanes);
	if (lanes.first != s->lanes.first)
		return false;
	s->lanes = lanes;
	s->epoch = number_of(line, "epoch");
	s->queue_count = json_array_size(queues);
	return true;
}

static int read_answer(struct source *s, const char *text)
{
	const char *records = strchrnul(text, '\n');
	json_t *line = json_loadb(text, (size_t)(records - text), 0, NULL);
	json_t *settings = json_copy(s->ring->settings);
	size_t length = *records == '\0' ? 0 : strlen(++records);
	struct piece *piece = &s->piece;

	piece->head = (struct backup_head){
		.flags = (json_is_true(json_object_get(line, "continues"))
				  ? 0
				  : BACKUP_BEGINS) |
			 (json_is_true(json_object_get(line, "more"))
				  ? 0
				  : BACKUP_POINT),
		.trim_pos = number_of(line, "trim"),
		.from_pos = number_of(line, "from"),
	};
	if (number_of(line, "end") != s->end_pos)
		s->cut_ns = s->asked_ns;
	s->end_pos = number_of(line, "end");
	if (number_of(line, "digest") != s->digest)
		s->witness = 0;
	s->digest = number_of(line, "digest");
	json_object_set(settings, "grows_to",
			json_object_get(line, "grows_to"));
	json_object_set(settings, "epoch", json_object_get(line, "epoch"));
	if (read_lanes(s, line) &&
	    read_packs(json_object_get(line, "packs"), piece) == 0 &&
	    json_object_set(settings, "queues",
			    json_object_get(line, "queues")) == 0 &&
	    json_object_set(settings, "data_bytes",
			    json_object_get(line, "data_bytes")) == 0)
		piece->settings =
			json_dumps(settings, JSON_COMPACT | JSON_SORT_KEYS);
	json_decref(settings);
	json_decref(line);
	piece->records = aligned_alloc(PETAL_RECORD_ALIGN,
				       (length | (PETAL_RECORD_ALIGN - 1)) + 1);
	if (piece->settings == NULL || piece->records == NULL)
		return -1;
	piece->length = client_cut_unstuff(records, length, piece->records);
	return piece->length < BACKUP_BODY_MAX - (1u << 20) ? 0 : -1;
}

static void adapt(struct source *s, uint64_t took_ns)
{
	if (took_ns > PETAL_S(2) && s->units > 1)
		s->units /= 2;
	else if (took_ns < PETAL_MS(500) && s->units < UNITS_MOST &&
		 ((s->piece.head.flags & BACKUP_POINT) == 0 ||
		  s->piece.got > 0))
		s->units *= 2;
}

static void on_answer(struct petal_client_call *call)
{
	struct source *s = call->context;
	uint64_t now_ns = petal_clock_now_ns();

	s->is_asking = false;
	if (call->result == -ECANCELED)
		return;
	if (call->result == -ETIMEDOUT) {
		adapt(s, now_ns - s->asked_ns);
		s->retry_ns = now_ns + PETAL_MS(TICK_MS);
	} else if (call->result == -ENOENT && s != s->ring) {
		/* A split may be creating it anew. Otherwise the first shard will tell. */
		s->is_stale = true;
		s->retry_ns = now_ns + RETRY_NS;
	} else if (call->result == -ENOENT &&
		   json_array_size(s->fetch->order->names) == 0 &&
		   !is_mirror(s->fetch)) {
		printf("%s: deleted meanwhile\n", s->name);
		s->has_failed = true;
	} else if (call->result < 0) {
		fail(s, call->why);
	} else if (read_answer(s, call->answer) < 0) {
		fail(s, "the answer is malformed, or does not fit into memory");
	} else if (check_records(s, &s->piece)) {
		s->piece.came_ns = s->progress_ns = now_ns;
		s->piece.retries = now_ns >= s->lost_ns;
		if (s->stage == CUTTING) {
			s->stage = CUT;
			s->fixed_pos = s->end_pos;
		}
		adapt(s, now_ns - s->asked_ns);
	} else if (s->begins) {
		fail(s, "the answer has damaged records");
	} else {
		/* A new primary may have an older trim, whose files may be deleted by now. */
		drop_piece(s);
		s->begins = true;
	}
}

/* Returns false if the answer does not continue the pack. */
static bool read_part(struct piece *piece, const char *text)
{
	const char *stuffed = strchrnul(text, '\n');
	json_t *line = json_loadb(text, (size_t)(stuffed - text), 0, NULL);
	size_t length = *stuffed == '\0' ? 0 : strlen(++stuffed);
	uint64_t bytes = number_of(line, "bytes");
	uint8_t *part = malloc(length + 1);
	bool fits;

	json_decref(line);
	if (piece->pack == NULL && bytes <= PETAL_PACK_BYTES_MAX)
		piece->pack = petal_pack_open(0, (uint32_t)bytes);
	length = part == NULL ? 0 : client_cut_unstuff(stuffed, length, part);
	fits = piece->pack != NULL && piece->pack->length == bytes &&
	       length > 0 && length <= bytes - piece->got;
	if (fits) {
		memcpy(piece->pack->bytes + piece->got, part, length);
		piece->got += (uint32_t)length;
	}
	free(part);
	return fits;
}

/* A set of packs is an object with their names as keys, or NULL. */
static bool is_in(const json_t *set, struct petal_pack_name name)
{
	char text[PETAL_PACK_TEXT_BYTES];

	return json_object_size(set) > 0 &&
	       json_object_get(set, petal_pack_text(name, text)) != NULL;
}

/* Returns false without memory. */
static bool add_to(json_t **set, struct petal_pack_name name)
{
	char text[PETAL_PACK_TEXT_BYTES];

	if (*set == NULL)
		*set = json_object();
	return json_object_set_new(*set, petal_pack_text(name, text),
				   json_true()) == 0;
}

static void keep_listed(json_t *set, const struct petal_pack_list *packs)
{
	struct petal_pack_name name;
	const char *text;
	json_t *value;
	void *next;

	json_object_foreach_safe(set, next, text, value)
	{
		if (packs == NULL || !petal_pack_parse(text, &name) ||
		    !petal_pack_list_has(packs, name))
			json_object_del(set, text);
	}
}

static bool is_lost(const struct source *s, struct petal_pack_name name)
{
	return is_in(s->lost, name);
}

/* Writes the piece's pack, or notes its loss if there is a @loss to tell. */
static int add_pack(struct source *s, const char *loss, char *why)
{
	const struct piece *piece = &s->piece;
	char text[PETAL_PACK_TEXT_BYTES];

	if (backup_chain_add_pack(&s->chain, piece->name,
				  loss == NULL ? piece->pack : NULL, why) < 0)
		return -1;
	s->progress_ns = s->packed_ns = petal_clock_now_ns();
	petal_pack_text(piece->name, text);
	if (loss == NULL) {
		json_object_del(s->lost, text);
		if (json_object_del(s->rotten, text) == 0)
			fprintf(stderr,
				"petal backup: %s has a good copy of the pack %s again\n",
				s->name, text);
		s->ring->bytes += piece->got;
		if (!is_mirror(s->fetch))
			backup_progress(piece->got);
		return 0;
	}
	if (json_object_size(s->lost) < LOST_LINES)
		fprintf(stderr, "petal backup: %s: %s\n", s->name, loss);
	return add_to(&s->lost, piece->name)
		       ? 0
		       : backup_fail(why, "there is no memory");
}

static void on_pack(struct petal_client_call *call)
{
	struct source *s = call->context;
	struct piece *piece = &s->piece;
	uint64_t now_ns = petal_clock_now_ns();
	const char *loss = call->result == -PETAL_EDATALOSS ? call->why : NULL;
	char why[BACKUP_WHY_BYTES];
	bool is_good;

	s->is_asking = false;
	if (call->result == -ECANCELED || piece->settings == NULL)
		return;
	if (call->result < 0 && call->result != -ENODATA &&
	    call->result != -ETIMEDOUT && loss == NULL) {
		fail(s, call->why);
		return;
	}
	is_good = call->result == 0 && read_part(piece, call->answer);
	if (call->result != -ENODATA && loss == NULL)
		adapt(s, now_ns - s->asked_ns);
	if (call->result == -ETIMEDOUT)
		return;
	if (is_good && piece->got < piece->pack->length)
		return;
	is_good = is_good && petal_pack_is_whole(piece->pack, piece->name);
	if ((is_good || (loss != NULL && !is_lost(s, piece->name))) &&
	    add_pack(s, loss, why) < 0) {
		fail(s, why);
		return;
	}
	piece->lacks_pack |= !is_good && !is_lost(s, piece->name);
	piece->wants_pack = false;
	petal_pack_close(piece->pack);
	piece->pack = NULL;
	piece->got = 0;
}

/* The first point of --full reads each pack. */
static bool has_pack(struct source *s, struct petal_pack_name name)
{
	bool is_intact;

	if (is_in(s->rotten, name))
		return false;
	if (s->packs != NULL && petal_pack_list_has(s->packs, name))
		return true;
	if (!s->fetch->order->is_full || s->safe_ns != 0)
		return backup_chain_has_pack(&s->chain, name,
					     BACKUP_CHECK_HEAD);
	if (is_in(s->intact, name))
		return true;
	is_intact = backup_chain_has_pack(&s->chain, name, BACKUP_CHECK_ALL);
	if (is_intact)
		add_to(&s->intact, name);
	excuse_pause(s->fetch);
	return is_intact;
}

/* Finds the next pack that the point needs, and that the folder lacks. Row 0: there is none. */
static struct petal_pack_name find_wanted(struct source *s,
					  struct petal_pack_name name)
{
	while (petal_pack_list_after(s->piece.packs, &name)) {
		if (is_lost(s, name) ? s->piece.retries : !has_pack(s, name))
			return name;
	}
	return (struct petal_pack_name){ 0 };
}

/* After a missing pack the pin stays there, and so covers the next cut. */
static bool wants_pack(struct source *s)
{
	struct piece *piece = &s->piece;

	if (piece->wants_pack || piece->lacks_pack || piece->packs == NULL ||
	    (piece->name.row != 0 && piece->next.row == 0))
		return piece->wants_pack;
	piece->name = piece->name.row == 0 ? find_wanted(s, piece->name)
					   : piece->next;
	piece->wants_pack = piece->name.row != 0;
	if (piece->wants_pack)
		piece->next = find_wanted(s, piece->name);
	else
		piece->name.row = UINT64_MAX;
	return piece->wants_pack;
}

static void ask(struct source *s, uint64_t now_ns)
{
	char why[BACKUP_WHY_BYTES];

	wake(s);
	if (s->client == NULL) {
		if ((!s->is_scanned && scan(s, why) < 0) ||
		    open_client(s->fetch,
				s == s->ring ? cli_ask_text(s->settings, "ring")
					     : s->name,
				&s->client, why) < 0) {
			fail(s, why);
			return;
		}
		s->fetch->open_count++;
		s->progress_ns = now_ns;
	}
	s->begins |= s->has_rotten_file;
	s->call = (struct petal_client_call){
		.size = sizeof(s->call),
		.verb = PETAL_CLIENT_LOOK,
		.flags = CLIENT_CUT,
		.deadline_ns = now_ns + ANSWER_NS,
		.done = on_answer,
		.context = s,
		.lsn = s->begins ? 0 : s->last.to.pos,
		.index = s->last.to.crc,
		.for_ns = s->end_pos,
		.most = s->stage == CUTTING ? 1 : s->units,
	};
	if (s->piece.wants_pack) {
		s->call.done = on_pack;
		s->call.lsn = s->piece.name.row;
		s->call.index = s->piece.name.number;
		s->call.for_ns = client_cut_part(s->fetch->reader, s->piece.got,
						 s->piece.next.row == 0);
	}
	s->asked_ns = now_ns;
	s->is_asking = petal_client_start(s->client, &s->call) == 0;
	if (s->is_asking)
		petal_client_step(s->client, 0);
	else
		fail(s, petal_client_why(s->client));
}

/* An idle mirror writes nothing. A backup always writes its point, which has its time. */
static bool is_news(const struct source *s)
{
	const struct piece *piece = &s->piece;
	uint8_t hash[BACKUP_HASH_BYTES];

	if (!is_mirror(s->fetch) || s->safe_ns == 0 || piece->length > 0 ||
	    (s->last.flags & BACKUP_POINT) == 0 ||
	    ((piece->head.flags & BACKUP_BEGINS) != 0 &&
	     (s->last.trim_pos != s->last.to.pos || s->has_rotten_file)))
		return true;
	backup_hash_settings(s->chain.keys, piece->settings, hash);
	return memcmp(hash, s->last.settings, sizeof(hash)) != 0;
}

static void note_lag(struct source *s, uint64_t now_ns)
{
	uint64_t since_ns = MAX(s->safe_ns, s->absent_ns);
	uint64_t lag_ns = since_ns != 0
				  ? now_ns - since_ns
				  : now_ns - s->fetch->start_ns + s->age_ns;

	if (lag_ns > s->lag_ns)
		s->lag_ns = lag_ns;
}

static int write_piece(struct source *s, uint64_t time_ms)
{
	struct piece *piece = &s->piece;
	char why[BACKUP_WHY_BYTES];

	piece->head.time_ms = time_ms;
	if (backup_chain_add(&s->chain, &s->last, &piece->head, piece->settings,
			     piece->records, piece->length, piece->packs,
			     why) < 0) {
		s->is_scanned = false;
		fail(s, why);
		return -1;
	}
	s->last = piece->head;
	if ((s->last.flags & BACKUP_BEGINS) != 0) {
		s->audited_pos = 0;
		s->has_rotten_file = false;
		backup_scrub_skip_files(&s->scrub);
	}
	/* New messages may need a new key, which the digest of the list omits. */
	if (backup_catalog_is_sealed(s->ring->settings))
		s->fetch->needs_list = true;
	s->begins = s->last.to.lsn == 0;
	s->ring->bytes += sizeof(s->last) + s->last.body_bytes;
	if (!is_mirror(s->fetch))
		backup_progress(sizeof(s->last) + s->last.body_bytes);
	return 0;
}

/* Consumers have finished a pack before it was pinned, so a later cut does without it. */
static void skip_point(struct source *s)
{
	uint64_t now_ns = petal_clock_now_ns();

	if (s->packed_ns == 0)
		s->packed_ns = now_ns;
	if (now_ns >
	    s->packed_ns + MIN(s->fetch->order->timeout_ns, ANSWER_NS)) {
		s->packed_ns = 0;
		fail(s,
		     "its primary cannot read a pack of the backlog or history: "
		     "see petal status");
		return;
	}
	if (now_ns > s->packed_ns + RETRY_NS)
		s->retry_ns = now_ns + RETRY_NS;
	s->end_pos = 0;
	drop_piece(s);
}

/* Says how many lost packs the new point needs, if that has changed. */
static void report_lost(struct source *s)
{
	size_t count;

	keep_listed(s->lost, s->packs);
	if (s->piece.retries)
		s->lost_ns = petal_clock_now_ns() + LOST_NS;
	count = json_object_size(s->lost);
	if (count == s->said_lost)
		return;
	s->said_lost = count;
	s->fetch->code |= count > 0 && !is_mirror(s->fetch);
	if (count == 0)
		fprintf(stderr, "petal backup: %s lacks no pack any more\n",
			s->name);
	else
		fprintf(stderr,
			"petal backup: %s: the point lacks %zu pack%s of up to 4 MiB, and has all "
			"other messages: start all nodes, or see petal recover\n",
			s->name, count, count == 1 ? "" : "s");
}

/* Looks for some packs of the last point in turn. If one is gone, the next point checks all. */
static void audit_packs(struct source *s)
{
	for (unsigned n = 0; n < AUDIT_PACKS && s->packs != NULL; n++) {
		if (!petal_pack_list_after(s->packs, &s->audited)) {
			s->audited = (struct petal_pack_name){ 0 };
			return;
		}
		if (!is_lost(s, s->audited) &&
		    !backup_chain_has_pack(&s->chain, s->audited,
					   BACKUP_CHECK_NAME))
			forget_packs(s);
	}
}

/* Reads the heads of the older files that the last point needs in turn, from the newest on. */
static int audit_files(struct source *s, char *why)
{
	uint64_t now_ns = petal_clock_now_ns();
	struct backup_head head;

	if (s->begins || now_ns < s->audit_ns)
		return 0;
	s->audit_ns = now_ns + AUDIT_NS;
	if (s->audited_pos <= s->last.trim_pos) {
		s->audited_file = s->last.number;
		s->audited_pos = s->last.from_pos;
	}
	if (s->audited_pos <= s->last.trim_pos)
		return 0;
	if (backup_chain_read(&s->chain, --s->audited_file, &head, NULL, why) <
	    0)
		return -1;
	s->audited_pos = head.from_pos;
	return 0;
}

/* Fails if the folder has lost files that the next point needs, also while the ring is idle. */
static int check_folder(struct source *s)
{
	char path[PATH_MAX], why[BACKUP_WHY_BYTES];
	struct source *ring;
	struct stat about;

	if (s->last.number == 0)
		return 0;
	backup_chain_name_file(&s->chain, s->last.number, path);
	if (stat(path, &about) < 0)
		backup_fail(why, "cannot find its newest file '%s': %s", path,
			    strerror(errno));
	else if ((uint64_t)about.st_size < s->chain.index->open_bytes)
		backup_fail(why, "its newest file '%s' has become shorter",
			    path);
	else if (!is_mirror(s->fetch) || audit_files(s, why) == 0)
		return 0;
	/* Other rings may have lost files, too. */
	TAILQ_FOREACH(ring, &s->fetch->sources, link)
	wake(ring);
	s->is_scanned = false;
	fail(s, why);
	return -1;
}

/* The ring's last point is at least as new as @cut_ns. */
static void confirm(struct source *s, uint64_t cut_ns)
{
	if (s->safe_ns != 0)
		note_lag(s, petal_clock_now_ns());
	if (s->has_said && is_mirror(s->fetch))
		fprintf(stderr, "petal backup: %s has caught up\n", s->name);
	s->has_said = false;
	s->safe_ns = cut_ns;
	s->end_pos = 0;
	s->spoilt_ns = 0;
}

/* Whether a further cut could repair something, although the ring has not changed. */
static bool needs_cut(const struct source *s)
{
	return s->is_stale || s->has_rotten_file ||
	       json_object_size(s->lost) > 0 || json_object_size(s->rotten) > 0;
}

/* Confirms the point of an idle ring by the digests of its shards, and decides whether it rests. */
static void settle(struct source *ring)
{
	uint64_t same_ns = ring->activity != RING_BUSY ? UINT64_MAX : 0;

	FOR_SHARDS (s, ring)
		same_ns = s->witness == 0 || needs_cut(s)
				  ? 0
				  : MIN(same_ns, s->witnessed_ns);
	if (same_ns > ring->safe_ns)
		confirm(ring, same_ns);
	if (ring->activity != RING_BUSY)
		ring->activity = same_ns != 0 && ring->safe_ns >=
							 ring->wanted_ns
					 ? RING_RESTING
					 : RING_IDLE;
	ring->fetch->all_rest &= ring->activity == RING_RESTING;
}

static void store(struct source *s, bool has_news, uint64_t time_ms)
{
	bool is_point = (s->piece.head.flags & BACKUP_POINT) != 0;
	struct source *dead = s->dead;

	if (s->piece.lacks_pack) {
		skip_point(s);
		return;
	}
	if (is_point && has_news && dead != NULL && !dead->has_failed &&
	    dead->safe_ns < s->piece.came_ns) {
		if (dead->wanted_ns < s->piece.came_ns)
			dead->wanted_ns = s->piece.came_ns;
		wake(dead);
		return;
	}
	if (check_folder(s) < 0 || (has_news && write_piece(s, time_ms) < 0))
		return;
	if (is_point) {
		free(s->packs);
		s->packs = s->piece.packs;
		s->piece.packs = NULL;
		s->packed_ns = 0;
		keep_listed(s->rotten, s->packs);
		report_lost(s);
		audit_packs(s);
	}
	drop_piece(s);
	if (is_point)
		confirm(s, s->cut_ns);
	s->ring->activity = is_point && !has_news ? RING_IDLE : RING_BUSY;
	settle(s->ring);
}

static void watch(struct source *s, uint64_t now_ns)
{
	uint64_t since_ns =
		MAX(MAX(s->safe_ns, s->ring->safe_ns), s->progress_ns);
	const char *why = petal_client_waits(s->client) != 0
				  ? petal_client_why(s->client)
				  : "its primary has not answered yet";

	if (now_ns > since_ns + s->fetch->order->interval_ns + SAY_NS)
		say_once(s, is_mirror(s->fetch) ? "falls behind" : "waits",
			 why);
	if (!is_mirror(s->fetch) &&
	    now_ns > since_ns + s->fetch->order->timeout_ns)
		fail(s, why);
}

static void keep_interval(struct source *s, uint64_t now_ns)
{
	if (is_mirror(s->fetch) && s->activity != RING_RESTING &&
	    now_ns >= s->safe_ns + s->fetch->order->interval_ns &&
	    s->wanted_ns <= s->safe_ns)
		s->wanted_ns = s->safe_ns + 1;
}

static bool may_ask(const struct source *s, uint64_t now_ns)
{
	return !s->is_asking &&
	       (s->piece.settings == NULL || s->piece.wants_pack) &&
	       now_ns >= s->retry_ns;
}

/* Returns whether the ring still has work. */
static bool step_source(struct source *s)
{
	struct fetch *f = s->fetch;
	uint64_t now_ns;

	if (s->piece.settings != NULL && !wants_pack(s))
		store(s, is_news(s), backup_now_ms());
	now_ns = petal_clock_now_ns();
	if (s->is_asking)
		watch(s, now_ns);
	keep_interval(s, now_ns);
	if (s->is_stale || s->has_failed ||
	    (!is_mirror(f) && !s->piece.wants_pack &&
	     (s->safe_ns >= s->wanted_ns || s->piece.settings != NULL)))
		close_source(s);
	if (s->has_failed ||
	    (s->safe_ns >= s->wanted_ns && s->piece.settings == NULL))
		return false;
	if (may_ask(s, now_ns) &&
	    (is_mirror(f) || s->client != NULL || f->open_count < OPEN_MAX ||
	     s->wanted_ns > f->start_ns))
		ask(s, now_ns);
	return true;
}

static void free_source(struct source *s)
{
	close_source(s);
	drop_piece(s);
	json_decref(s->settings);
	json_decref(s->intact);
	json_decref(s->lost);
	json_decref(s->rotten);
	backup_scrub_fini(&s->scrub);
	backup_chain_fini(&s->chain);
	free(s->packs);
	free(s);
}

/* The shards of a ring. */

static void free_next(struct source *s)
{
	struct source *next = s->next;

	s->next = next->next;
	free_source(next);
}

static bool meets_next(const struct source *s)
{
	return s->lanes.end ==
	       (s->next != NULL ? s->next->lanes.first : PETAL_LANES);
}

/* Makes the next shard the one that begins where the lanes of this one end. */
static void find_next(struct source *s)
{
	struct source *next;

	while (s->next != NULL && s->next->lanes.first < s->lanes.end)
		free_next(s);
	if (meets_next(s))
		return;
	next = calloc(1, sizeof(*next));
	if (next == NULL) {
		fail(s, "there is no memory for its next shard");
		return;
	}
	next->fetch = s->fetch;
	next->ring = s->ring;
	next->next = s->next;
	next->lanes.first = s->lanes.end;
	next->units = UNITS_FIRST;
	petal_lanes_name(s->ring->name, s->lanes.end, next->name);
	s->next = next;
}

static bool has_whole_cut(struct source *s)
{
	return s->piece.settings != NULL &&
	       (s->piece.head.flags & BACKUP_POINT) != 0 && !wants_pack(s) &&
	       !s->piece.lacks_pack;
}

/* Keeps the records of a whole cut, but not as a point. */
static void catch_up(struct source *s)
{
	s->has_news = is_news(s);
	s->piece.head.flags &= ~BACKUP_POINT;
	free(s->piece.packs);
	s->piece.packs = NULL;
	store(s, s->piece.length > 0, backup_now_ms());
	s->end_pos = 0;
	s->stage = CAUGHT_UP;
	find_next(s);
}

static void step_shard(struct source *s)
{
	uint64_t now_ns;

	if (s->fetch->paused == NULL && s->piece.settings != NULL) {
		if (has_whole_cut(s) && s->stage == CATCHING_UP)
			catch_up(s);
		else if (!has_whole_cut(s) && !wants_pack(s))
			store(s, true, backup_now_ms());
	}
	now_ns = petal_clock_now_ns();
	if (s->is_asking)
		watch(s, now_ns);
	if (!s->is_stale && may_ask(s, now_ns) && s->stage != CAUGHT_UP &&
	    s->stage != PAUSING)
		ask(s, now_ns);
}

static bool all_are(struct source *ring, enum stage stage)
{
	FOR_SHARDS (s, ring) {
		if (s->stage != stage)
			return false;
	}
	return true;
}

static bool all_pauses_are(struct source *ring, enum backup_pause_state state)
{
	FOR_SHARDS (s, ring) {
		if (s->pause.state != state)
			return false;
	}
	return true;
}

static void enter_stage(struct source *ring, enum stage stage)
{
	FOR_SHARDS (s, ring) {
		s->stage = stage;
		if (!s->is_asking)
			s->progress_ns = petal_clock_now_ns();
	}
}

static void end_pauses(struct source *ring)
{
	FOR_SHARDS (s, ring)
		backup_pause_end(&s->pause, s->client);
	if (ring->fetch->paused == ring)
		ring->fetch->paused = NULL;
}

/* Whether the cuts of this round can no longer be a point. */
static bool is_spoilt(struct source *ring, uint64_t now_ns)
{
	const struct fetch *f = ring->fetch;

	FOR_SHARDS (s, ring) {
		if (s->is_stale || (s->stage >= PAUSING &&
				    s->pause.state == BACKUP_PAUSE_BROKEN))
			return true;
		if (s->stage == CUT &&
		    (s->end_pos != s->fixed_pos || s->epoch != s->pause.epoch ||
		     !meets_next(s) ||
		     (ring->stage == CUT && s->queue_count > ring->queue_count)))
			return true;
	}
	return f->paused == ring && now_ns > f->paused_ns + CLIENT_CUT_PAUSE_NS;
}

/* The random wait keeps two backups from spoiling each other's rounds for ever. */
static void begin_again(struct source *ring, uint64_t now_ns)
{
	uint64_t retry_ns = now_ns + PETAL_MS(randombytes_uniform(SPOILT_MS));

	end_pauses(ring);
	enter_stage(ring, CATCHING_UP);
	if (ring->spoilt_ns == 0)
		ring->spoilt_ns = now_ns;
	if (now_ns > ring->spoilt_ns + ring->fetch->order->timeout_ns)
		fail(ring,
		     "its shards could not be cut together: see petal status");
	FOR_SHARDS (s, ring) {
		s->retry_ns = MAX(s->retry_ns, retry_ns);
		if (s->is_stale)
			close_source(s);
	}
}

/* An idle mirror only confirms its last point. Returns whether it has. */
static bool confirm_idle(struct source *ring)
{
	uint64_t cut_ns = ring->cut_ns;

	FOR_SHARDS (s, ring) {
		if (s->has_news || s->last.time_ms != ring->last.time_ms)
			return false;
		cut_ns = MIN(cut_ns, s->cut_ns);
	}
	FOR_SHARDS (s, ring)
		audit_packs(s);
	confirm(ring, cut_ns);
	ring->activity = RING_IDLE;
	settle(ring);
	enter_stage(ring, CATCHING_UP);
	return true;
}

static void begin_pauses(struct source *ring)
{
	FOR_SHARDS (s, ring) {
		if (backup_pause_is_asking(&s->pause))
			return;
	}
	ring->fetch->paused = ring;
	ring->fetch->paused_ns = petal_clock_now_ns();
	enter_stage(ring, PAUSING);
	FOR_SHARDS (s, ring)
		backup_pause_begin(&s->pause, s->client);
}

/* Writes the points from the shard @s on, that of @s last. Returns false if one has failed. */
static bool store_points(struct source *s, uint64_t time_ms)
{
	if (s->next != NULL && !store_points(s->next, time_ms))
		return false;
	s->piece.head.flags |= (uint32_t)s->lanes.end << BACKUP_END_SHIFT;
	store(s, true, time_ms);
	return !s->is_stale;
}

static void finish_round(struct source *ring)
{
	uint64_t time_ms = backup_now_ms(), before_ms;

	FOR_SHARDS (s, ring) {
		if (!has_whole_cut(s))
			return;
	}
	do {
		before_ms = time_ms;
		FOR_SHARDS (s, ring)
			time_ms = backup_chain_new_time(&s->last, time_ms);
	} while (time_ms != before_ms);
	store_points(ring, time_ms);
	enter_stage(ring, CATCHING_UP);
}

/* Returns whether the sends pause, and the round has come further. */
static bool step_round(struct source *ring)
{
	enum stage before = ring->stage;
	uint64_t now_ns = petal_clock_now_ns();

	if (is_spoilt(ring, now_ns)) {
		begin_again(ring, now_ns);
	} else if (all_are(ring, CAUGHT_UP)) {
		if (ring->next == NULL)
			ring->stage = CATCHING_UP;
		else if (!confirm_idle(ring))
			begin_pauses(ring);
	} else if (before == PAUSING) {
		if (all_pauses_are(ring, BACKUP_PAUSE_HOLDS))
			enter_stage(ring, CUTTING);
	} else if (!all_are(ring, CUT)) {
		/* The pause of a spoilt round may have begun late. */
		if (before < PAUSING)
			end_pauses(ring);
	} else {
		end_pauses(ring);
		if (all_pauses_are(ring, BACKUP_PAUSE_HAS_HELD))
			finish_round(ring);
	}
	return ring->fetch->paused == ring && ring->stage != before;
}

/* Returns whether the ring still has work. */
static bool step_ring(struct source *ring)
{
	if (ring->activity == RING_RESTING)
		return true;
	if (ring->next == NULL && meets_next(ring))
		return step_source(ring);
	keep_interval(ring, petal_clock_now_ns());
	while (!ring->has_failed && ring->safe_ns < ring->wanted_ns) {
		FOR_SHARDS (s, ring)
			step_shard(s);
		if (!step_round(ring))
			return true;
	}
	if (is_mirror(ring->fetch))
		return true;
	end_pauses(ring);
	FOR_SHARDS (s, ring)
		close_source(s);
	return false;
}

/* Notes damage, which the next point repairs. */
static void scrub(struct source *s)
{
	char why[BACKUP_WHY_BYTES];
	enum backup_scrub_outcome outcome =
		backup_scrub_step(&s->scrub, &s->chain, &s->last, s->packs,
				  &s->fetch->scrub_ns, why);

	if (outcome != BACKUP_SCRUB_INTACT)
		wake(s);
	if (outcome == BACKUP_SCRUB_BAD_FILE && !s->has_rotten_file) {
		s->has_rotten_file = true;
		s->ring->damaged_files++;
		fprintf(stderr,
			"petal backup: %s is copied in full, because %s\n",
			s->name, why);
	} else if (outcome == BACKUP_SCRUB_BAD_PACK &&
		   !is_in(s->rotten, s->scrub.pack)) {
		add_to(&s->rotten, s->scrub.pack);
		s->ring->damaged_files++;
		fprintf(stderr,
			"petal backup: %s fetches a pack again, because %s\n",
			s->name, why);
	}
}

/* All rings share one pace, and take turns. */
static void step_scrub(struct fetch *f, uint64_t now_ns)
{
	struct source *ring, *next = NULL;

	if (now_ns < f->scrub_ns)
		return;
	TAILQ_FOREACH(ring, &f->sources, link)
	{
		FOR_SHARDS (s, ring) {
			if (s->is_scanned && s->safe_ns != 0 &&
			    s->scrub.due_ns <= now_ns &&
			    (next == NULL ||
			     s->scrub.due_ns < next->scrub.due_ns))
				next = s;
		}
	}
	if (next != NULL)
		scrub(next);
	else
		f->scrub_ns = now_ns + RETRY_NS;
}

/* Resting rings. */

static void take_digests(struct source *ring,
			 const struct backup_digests *digests)
{
	FOR_SHARDS (s, ring) {
		if (s->witness != 0 && s->witness != digests->node)
			continue;
		s->witness = backup_digests_have(digests, s->digest)
				     ? digests->node
				     : 0;
		s->witnessed_ns = digests->asked_ns;
	}
	settle(ring);
}

/* Each question ends with a result, and a node is asked again while a ring relies on it. */
static void ask_nodes(struct fetch *f, uint64_t now_ns)
{
	bool is_witness[PETAL_MEMBER_NODE_MAX + 1] = { 0 };
	struct source *ring, *oldest = NULL;
	unsigned count = 0;

	TAILQ_FOREACH(ring, &f->sources, link)
	{
		FOR_SHARDS (s, ring) {
			is_witness[s->witness] = true;
			count += s->digest != 0;
			if (ring->activity == RING_RESTING &&
			    now_ns > s->asked_ns + CLOSE_NS)
				close_source(s);
		}
		if (ring->activity == RING_RESTING &&
		    (oldest == NULL || ring->asked_ns < oldest->asked_ns))
			oldest = ring;
	}
	if (oldest != NULL && now_ns >= f->wake_ns) {
		wake(oldest);
		f->wake_ns = now_ns + WAKE_NS;
	}
	for (uint32_t node = 1; node <= PETAL_MEMBER_NODE_MAX; node++) {
		struct backup_digests **digests = &f->digests[node];

		/* A front whose list has no digest would log each question as a denial. */
		if (!is_witness[node] &&
		    (count < DIGESTS_LEAST || f->catalog.digest == 0 ||
		     !f->catalog.leads[node]))
			continue;
		if (*digests == NULL)
			*digests = calloc(1, sizeof(**digests));
		if (*digests == NULL ||
		    (*digests)->state == BACKUP_DIGESTS_ASKED)
			continue;
		(*digests)->client = f->catalog.client;
		(*digests)->node = node;
		backup_digests_ask(*digests);
	}
	petal_client_step(f->catalog.client, 0);
}

static void step_digests(struct fetch *f, uint64_t now_ns)
{
	for (uint32_t node = 1; node <= PETAL_MEMBER_NODE_MAX; node++) {
		struct backup_digests *digests = f->digests[node];
		struct source *ring;

		if (digests == NULL ||
		    digests->state != BACKUP_DIGESTS_ANSWERED)
			continue;
		digests->state = BACKUP_DIGESTS_NONE;
		TAILQ_FOREACH(ring, &f->sources, link)
		take_digests(ring, digests);
	}
	if (now_ns < f->digests_ns)
		return;
	f->digests_ns = now_ns + f->order->interval_ns;
	ask_nodes(f, now_ns);
}

/* The list of rings. */

static struct source *find_source(const struct fetch *f, const char *name)
{
	struct source *s;

	TAILQ_FOREACH(s, &f->sources, link)
	{
		if (strcmp(s->name, name) == 0)
			break;
	}
	return s;
}

static void free_ring(struct source *ring)
{
	TAILQ_REMOVE(&ring->fetch->sources, ring, link);
	while (ring->next != NULL)
		free_next(ring);
	if (ring->fetch->paused == ring)
		ring->fetch->paused = NULL;
	free_source(ring);
}

/* Adds or updates a ring, and the rings of its dead letters. A cycle of these is cut. */
static struct source *enter(struct fetch *f, json_t *list, const char *name)
{
	json_t *settings = json_object_get(list, name);
	struct source *s = find_source(f, name), *dead;
	char dead_name[BACKUP_NAME_BYTES];

	if (settings == NULL || (s != NULL && s->settings == settings))
		return settings == NULL ? NULL : s;
	if (s == NULL) {
		s = calloc(1, sizeof(*s));
		if (s == NULL) {
			fprintf(stderr,
				"petal backup: there is no memory for %s\n",
				name);
			f->code = 1;
			return NULL;
		}
		s->fetch = f;
		s->ring = s;
		s->lanes = PETAL_LANES_ALL;
		s->units = UNITS_FIRST;
		s->wanted_ns = f->start_ns;
		s->absent_ns = f->listed_ns;
		snprintf(s->name, sizeof(s->name), "%s", name);
		TAILQ_INSERT_TAIL(&f->sources, s, link);
	}
	s->is_stale |= strcmp(cli_ask_text(s->settings, "ring"),
			      cli_ask_text(settings, "ring")) != 0;
	if (!json_equal(s->settings, settings))
		wake(s);
	json_decref(s->settings);
	s->settings = json_incref(settings);
	if (backup_catalog_dead(settings, dead_name))
		s->dead = enter(f, list, dead_name);
	for (dead = s->dead; dead != NULL && dead != s;)
		dead = dead->dead;
	if (dead == s)
		s->dead = NULL;
	return s;
}

/* Notes that a ring was deleted, so that a restore of all rings leaves it out. */
static void bury(struct fetch *f, const char *name)
{
	struct backup_head last, head = { .flags = BACKUP_BEGINS | BACKUP_GONE,
					  .time_ms = backup_now_ms() };
	struct backup_chain chain;
	char why[BACKUP_WHY_BYTES];
	int err = backup_chain_scan(&chain, f->order->keys, f->order->folder,
				    name, why);

	if (err == 0)
		err = backup_chain_last(&chain, &last, why);
	if (err == 0 && (chain.last == 0 || (last.flags & BACKUP_GONE) != 0)) {
		backup_chain_fini(&chain);
		return;
	}
	if (err >= 0)
		err = backup_chain_add(&chain, &last, &head, "", NULL, 0, NULL,
				       why);
	backup_chain_fini(&chain);
	if (err == 0)
		printf("%s: the cluster no longer has it\n", name);
	else
		fprintf(stderr, "petal backup: %s\n", why);
	f->code |= err < 0;
}

static void bury_missing(struct fetch *f, const json_t *list)
{
	char why[BACKUP_WHY_BYTES];
	json_t *names = backup_chain_names(f->order->folder, why), *name;
	size_t i;

	json_array_foreach (names, i, name) {
		if (json_object_get(list, json_string_value(name)) == NULL &&
		    backup_catalog_covers(&f->catalog, json_string_value(name)))
			bury(f, json_string_value(name));
	}
	json_decref(names);
}

static void take_list(struct fetch *f, json_t *list)
{
	bool is_all = json_array_size(f->order->names) == 0;
	struct source *s, *next;
	const char *name;
	json_t *value;
	size_t i;

	TAILQ_FOREACH(s, &f->sources, link)
	s->dead = NULL;
	json_object_foreach(is_all ? list : NULL, name, value)
		enter(f, list, name);
	json_array_foreach (f->order->names, i, value) {
		if (enter(f, list, json_string_value(value)) != NULL ||
		    f->has_list)
			continue;
		fprintf(stderr, "petal backup: there is no ring '%s'%s\n",
			json_string_value(value),
			f->order->url != NULL
				? " for which the key has the right 'backup'"
				: "");
		f->code = 1;
	}
	for (s = TAILQ_FIRST(&f->sources); s != NULL; s = next) {
		next = TAILQ_NEXT(s, link);
		if (s->settings == json_object_get(list, s->name))
			continue;
		if (json_object_get(list, s->name) == NULL)
			bury(f, s->name);
		free_ring(s);
	}
	if (is_all && !f->has_list)
		bury_missing(f, list);
}

static void warn_of_clock(void)
{
	int64_t ahead_ms = (int64_t)(backup_host_ms() - backup_now_ms());

	if (llabs(ahead_ms) > WRONG_MS)
		fprintf(stderr,
			"petal backup: warning: this host's clock is %lld s %s the "
			"cluster's time, which the points get\n",
			llabs(ahead_ms) / 1000,
			ahead_ms < 0 ? "behind" : "ahead of");
}

static void check_keys(struct fetch *f)
{
	const struct source *s;

	TAILQ_FOREACH(s, &f->sources, link)
	{
		if (!backup_catalog_is_sealed(s->settings) ||
		    json_object_get(s->settings, "sqs_keys") != NULL)
			continue;
		fprintf(stderr,
			"petal backup: the backup of %s lacks its key: ask a node of 0.6.0 or "
			"later, whose file sqs_key passes petal doctor\n",
			s->name);
		f->code = 1;
		return;
	}
}

/* Returns false if the program has to end. */
static bool step_list(struct fetch *f, uint64_t now_ns)
{
	struct backup_catalog *c = &f->catalog;
	bool is_first = !f->has_list;

	if (c->result != NULL || c->is_same) {
		if (!c->is_same)
			take_list(f, c->result);
		c->is_same = false;
		if (is_first) {
			warn_of_clock();
			check_keys(f);
		}
		json_decref(c->result);
		c->result = NULL;
		f->has_list = true;
		f->listed_ns = now_ns;
		f->has_said = false;
		f->list_ns = is_mirror(f) ? now_ns + LIST_NS
					  : PETAL_CLOCK_NEVER;
		return !(is_first && is_mirror(f) && f->code != 0);
	}
	if (is_first && c->is_asking && now_ns > f->start_ns + SAY_NS &&
	    c->err == 0)
		backup_fail(c->why, "cannot list the rings: %s",
			    petal_client_waits(c->client) != 0
				    ? petal_client_why(c->client)
				    : "no node has answered yet");
	if (is_first &&
	    (c->err == -EACCES || c->err == -EINVAL ||
	     c->err == -PETAL_EVERSION ||
	     (!is_mirror(f) && now_ns > f->start_ns + f->order->timeout_ns))) {
		fprintf(stderr, "petal backup: %s\n", c->why);
		f->code = 1;
		return false;
	}
	if ((is_first || c->err != 0) && !f->has_said &&
	    now_ns > f->start_ns + SAY_NS) {
		fprintf(stderr, "petal backup: waiting: %s\n", c->why);
		f->has_said = true;
	}
	if (!c->is_asking && now_ns >= f->list_ns) {
		f->list_ns = now_ns + RETRY_NS;
		c->trusts_digest &= !f->needs_list;
		f->needs_list = false;
		backup_catalog_ask(c);
		petal_client_step(c->client, 0);
	}
	return true;
}

/* Reports. */

/* An idle mirror confirms its last point again and again. Returns 0 if the folder has no point. */
static uint64_t point_ms(const struct source *s)
{
	const struct backup_order *order = s->fetch->order;
	char why[BACKUP_WHY_BYTES];
	struct backup_chain chain;
	struct backup_head point;

	if (s->safe_ns != 0)
		return backup_now_ms() -
		       (petal_clock_now_ns() - s->safe_ns) / PETAL_MS(1);
	if (backup_chain_scan(&chain, order->keys, order->folder, s->name,
			      why) < 0 ||
	    backup_chain_find(&chain, UINT64_MAX, BACKUP_POINT, &point, why) <
		    0)
		point.time_ms = 0;
	backup_chain_fini(&chain);
	return point.time_ms;
}

/* The label that tells the backups of one host apart: the whole path, with escapes as in a URL. */
static void label_folder(const char *folder, char label[LABEL_BYTES])
{
	char path[PATH_MAX];

	if (realpath(folder, path) == NULL)
		snprintf(path, sizeof(path), "%s", folder);
	label = stpcpy(label, "folder=\"");
	for (const char *c = path; *c != '\0'; c++) {
		if (*c < ' ' || *c > '~' || strchr("\"\\%", *c) != NULL)
			label += sprintf(label, "%%%02X", (unsigned char)*c);
		else
			*label++ = *c;
	}
	strcpy(label, "\"");
}

static void print_metrics(const struct fetch *f, FILE *to)
{
	char folder[LABEL_BYTES];
	const struct source *s;

	label_folder(f->order->folder, folder);
	fputs("# HELP petal_backup_point_time_seconds Up to when the backup has "
	      "the ring, in seconds since 1970; 0: it has no point.\n"
	      "# TYPE petal_backup_point_time_seconds gauge\n",
	      to);
	TAILQ_FOREACH(s, &f->sources, link)
	fprintf(to, "petal_backup_point_time_seconds{%s,ring=\"%s\"} %.3f\n",
		folder, s->name, (double)point_ms(s) / 1e3);
	if (!is_mirror(f))
		return;
	fprintf(to,
		"# HELP petal_mirror_time_seconds When the mirror wrote this file.\n"
		"# TYPE petal_mirror_time_seconds gauge\n"
		"petal_mirror_time_seconds{%s} %.3f\n"
		"# HELP petal_mirror_lag_seconds Highest age "
		"of the last point, in the last second.\n"
		"# TYPE petal_mirror_lag_seconds gauge\n",
		folder, (double)backup_now_ms() / 1e3);
	TAILQ_FOREACH(s, &f->sources, link)
	fprintf(to, "petal_mirror_lag_seconds{%s,ring=\"%s\"} %.3f\n", folder,
		s->name, (double)s->lag_ns / 1e9);
	fputs("# HELP petal_mirror_written_bytes_total Bytes of the added files.\n"
	      "# TYPE petal_mirror_written_bytes_total counter\n",
	      to);
	TAILQ_FOREACH(s, &f->sources, link)
	fprintf(to,
		"petal_mirror_written_bytes_total{%s,ring=\"%s\"} %" PRIu64
		"\n",
		folder, s->name, s->bytes);
	fputs("# HELP petal_mirror_damaged_files_total Files that the scrubber has found damaged.\n"
	      "# TYPE petal_mirror_damaged_files_total counter\n",
	      to);
	TAILQ_FOREACH(s, &f->sources, link)
	fprintf(to,
		"petal_mirror_damaged_files_total{%s,ring=\"%s\"} %" PRIu64
		"\n",
		folder, s->name, s->damaged_files);
}

static void write_metrics(struct fetch *f)
{
	char path[PATH_MAX];
	FILE *file;

	snprintf(path, sizeof(path), "%s.new", f->order->metrics);
	file = fopen(path, "we");
	if (file != NULL)
		print_metrics(f, file);
	if (file != NULL && fclose(file) == 0 &&
	    rename(path, f->order->metrics) == 0) {
		f->has_said_metrics = false;
	} else if (!f->has_said_metrics) {
		fprintf(stderr, "petal backup: cannot write '%s': %s\n",
			f->order->metrics, strerror(errno));
		f->code |= !is_mirror(f);
		f->has_said_metrics = true;
	}
}

static void on_told(struct petal_client_call *call)
{
	struct report *report = call->context;
	bool is_refused = call->result == -ENOSPC || call->result == -EACCES ||
			  call->result == -EINVAL;

	if (is_refused && !report->has_said)
		fprintf(stderr,
			"petal backup: petal status will not show this mirror: %s\n",
			call->why);
	report->has_said = is_refused;
	report->is_asking = false;
}

static void tell_cluster(struct fetch *f, uint64_t now_ns)
{
	uint64_t every_ns =
		MIN(MAX(TELL_INTERVALS * f->order->interval_ns, TELL_LEAST_NS),
		    TELL_MOST_NS);
	struct report *report = &f->report;

	if (report->is_asking || now_ns < report->due_ns)
		return;
	snprintf(report->request, sizeof(report->request),
		 "{\"op\":\"mirror-report\",\"name\":\"%s\",\"lag_ms\":%" PRIu64
		 ",\"every_ms\":%" PRIu64 "}",
		 f->order->mirror, report->lag_ns / PETAL_MS(1),
		 every_ns / PETAL_MS(1));
	report->call = (struct petal_client_call){
		.size = sizeof(report->call),
		.verb = PETAL_CLIENT_ASK,
		.deadline_ns = now_ns + TELL_MOST_NS,
		.done = on_told,
		.context = report,
		.request = report->request,
	};
	report->due_ns = now_ns + every_ns;
	report->lag_ns = 0;
	report->is_asking =
		petal_client_start(f->catalog.client, &report->call) == 0;
	petal_client_step(f->catalog.client, 0);
}

static void report_lag(struct fetch *f, uint64_t now_ns)
{
	char size[CLI_SIZE_BYTES];
	uint64_t bytes = 0;
	unsigned count = 0;
	struct source *s;

	if (now_ns < f->report_ns || !f->has_list)
		return;
	f->report_ns = now_ns + PETAL_S(1);
	TAILQ_FOREACH(s, &f->sources, link)
	note_lag(s, now_ns);
	if (f->order->metrics != NULL)
		write_metrics(f);
	TAILQ_FOREACH(s, &f->sources, link)
	{
		f->lag_ns = s->lag_ns > f->lag_ns ? s->lag_ns : f->lag_ns;
		f->report.lag_ns = MAX(f->report.lag_ns, s->lag_ns);
		s->lag_ns = 0;
		bytes += s->bytes;
		count++;
	}
	tell_cluster(f, now_ns);
	if (now_ns < f->line_ns)
		return;
	printf("mirror of %u ring%s: lag at most %.2f s, %s written\n", count,
	       count == 1 ? "" : "s", (double)f->lag_ns / 1e9,
	       cli_size_text((int64_t)bytes, size));
	fflush(stdout);
	f->line_ns = now_ns + (isatty(STDOUT_FILENO) ? 0 : PETAL_S(60));
	f->lag_ns = 0;
}

static void report_points(const struct fetch *f)
{
	char size[CLI_SIZE_BYTES], time[BACKUP_TIME_BYTES];
	const struct source *s;

	TAILQ_FOREACH(s, &f->sources, link)
	{
		if (!s->has_failed)
			printf("%s: point %s, %s added\n", s->name,
			       backup_time_text(s->last.time_ms, time),
			       cli_size_text((int64_t)s->bytes, size));
	}
	if (TAILQ_EMPTY(&f->sources) && f->code == 0)
		puts("there is no ring to back up");
}

/* Returns false after a signal. */
static bool await_events(struct fetch *f)
{
	struct pollfd fds[] = { { f->signal_fd, POLLIN, 0 },
				{ petal_client_fd(f->catalog.client), POLLIN,
				  0 } };

	poll(fds, 2, TICK_MS);
	if (fds[1].revents != 0)
		petal_client_step(f->catalog.client, 0);
	return fds[0].revents == 0;
}

static void run(struct fetch *f)
{
	while (step_list(f, petal_clock_now_ns())) {
		bool has_work = is_mirror(f) || !f->has_list;
		struct source *s;

		if (is_mirror(f))
			step_digests(f, petal_clock_now_ns());
		/* The second pass serves rings for which the first one has made work. */
		for (unsigned pass = 0; pass < 2 && !f->all_rest; pass++) {
			f->all_rest = true;
			TAILQ_FOREACH(s, &f->sources, link)
			{
				has_work |=
					(f->paused != NULL && f->paused != s) ||
					step_ring(s);
				f->all_rest &= s->activity == RING_RESTING;
			}
		}
		if (is_mirror(f) && f->paused == NULL) {
			step_scrub(f, petal_clock_now_ns());
			report_lag(f, petal_clock_now_ns());
		}
		if (!has_work) {
			report_points(f);
			if (f->order->metrics != NULL)
				write_metrics(f);
			return;
		}
		if (await_events(f))
			continue;
		if (!is_mirror(f))
			fputs("petal backup: interrupted; the next backup goes on from here\n",
			      stderr);
		f->code = !is_mirror(f);
		return;
	}
}

static int fetch_all(const struct backup_order *order)
{
	struct fetch f = { .order = order, .signal_fd = petal_signals_open() };
	char why[BACKUP_WHY_BYTES];

	TAILQ_INIT(&f.sources);
	f.reader = (uint16_t)randombytes_random();
	f.start_ns = petal_clock_now_ns();
	f.report_ns = f.start_ns + PETAL_S(1);
	if (f.signal_fd < 0) {
		fprintf(stderr, "petal backup: cannot wait for events: %s\n",
			strerror(errno));
		return 1;
	}
	if (open_catalog(&f, why) < 0) {
		fprintf(stderr, "petal backup: %s\n", why);
		return 1;
	}
	run(&f);
	while (!TAILQ_EMPTY(&f.sources))
		free_ring(TAILQ_FIRST(&f.sources));
	petal_client_close(f.catalog.client);
	for (uint32_t node = 1; node <= PETAL_MEMBER_NODE_MAX; node++)
		free(f.digests[node]);
	json_decref(f.catalog.result);
	json_decref(f.catalog.rights);
	json_decref(f.catalog.sqs_keys);
	close(f.signal_fd);
	return f.code;
}

void backup_progress(uint64_t bytes)
{
	static uint64_t sum, next_ns;
	uint64_t now_ns = petal_clock_now_ns();
	char size[CLI_SIZE_BYTES];

	sum += bytes;
	if (next_ns != 0 && now_ns >= next_ns)
		fprintf(stderr, "petal: %s so far\n",
			cli_size_text((int64_t)sum, size));
	if (now_ns >= next_ns)
		next_ns = now_ns + PETAL_S(2);
}

json_t *backup_read_names(int count, char **words)
{
	json_t *names = json_array();

	for (int i = 0; i < count; i++) {
		char ring[PETAL_QUEUE_NAME_BYTES];

		if (petal_lanes_ring(words[i], ring) != 0 &&
		    backup_is_name(ring)) {
			fprintf(stderr,
				"petal: '%s' is a shard, which agrees with the others "
				"only if all are copied together: expected '%s'\n",
				words[i], ring);
			json_decref(names);
			return NULL;
		}
		if (!backup_is_name(words[i])) {
			fprintf(stderr,
				"petal: '%s' is no name of a ring: expected 1 to 31 letters, "
				"digits, '-' or '_', or sqs:QUEUE\n",
				words[i]);
			json_decref(names);
			return NULL;
		}
		json_array_append_new(names, json_string(words[i]));
	}
	return names;
}

/* If the file system has no locks, an existing file is still never replaced. */
int backup_fetch_locked(const struct backup_order *order)
{
	struct rlimit limit;
	int fd, code;

	/* A mirror needs several descriptors for each ring. */
	if (getrlimit(RLIMIT_NOFILE, &limit) == 0) {
		limit.rlim_cur = limit.rlim_max;
		setrlimit(RLIMIT_NOFILE, &limit);
	}
	if (mkdir(order->folder, 0777) < 0 && errno != EEXIST)
		fd = -1;
	else
		fd = open(order->folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0) {
		fprintf(stderr,
			"petal backup: cannot use the folder '%s': %s\n",
			order->folder, strerror(errno));
		return 1;
	}
	if (flock(fd, LOCK_EX | LOCK_NB) < 0 && errno == EWOULDBLOCK) {
		fprintf(stderr,
			"petal backup: another backup is writing into '%s': "
			"wait for its end, or stop it first\n",
			order->folder);
		code = 1;
	} else {
		code = fetch_all(order);
	}
	close(fd);
	return code;
}
