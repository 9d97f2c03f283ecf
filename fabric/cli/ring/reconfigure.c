/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/ring/reconfigure.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "fabric/program/ask.h"
#include "fabric/program/patience.h"
#include "shm/clock.h"
#include "shm/error.h"

#define LOOK_NS PETAL_MS(10)
#define AWAY_NS PETAL_MS(1500) /* a node may come back within this time */
#define DISK_NS \
	PETAL_S(20) /* a disk that hangs may come back within this time */
#define SAY_NS PETAL_S(2)
#define BEGIN_NS PETAL_S(15) /* the longest wait until a change begins */
#define END_NS PETAL_S(300)  /* and until it ends */
#define BEGINS_MAX 5u

static json_int_t number(const json_t *object, const char *key)
{
	return json_integer_value(json_object_get(object, key));
}

/*
 * Takes the reference to @request. If this host's node has ended, the result is -EAGAIN, and the
 * next call attaches again.
 */
static int ask(struct cli_reshape *r, json_t *request, json_t **ret_answer)
{
	struct cli_patience patience;
	int err = 0;

	cli_patience_begin(&patience, r->dir);
	if (r->node.fd < 0)
		err = petal_node_attach(r->dir, &r->node);
	if (err == 0)
		err = petal_node_request(&r->node, request, NULL, 0,
					 ret_answer);
	cli_patience_end(&patience);
	json_decref(request);
	if (r->node.fd >= 0 && err != -EPIPE)
		return err;
	petal_node_detach(&r->node);
	strcpy(r->node.error, "the petald of this host has ended");
	return -EAGAIN;
}

static const char *reason(const struct cli_reshape *r, int err)
{
	return r->node.error[0] != '\0' ? r->node.error : petal_strerror(err);
}

int cli_reshape_open(const char *dir, struct cli_reshape *ret_reshape)
{
	struct cli_reshape *r = ret_reshape;
	struct cli_patience patience;
	int err;

	*r = (struct cli_reshape){ .dir = dir };
	cli_patience_begin(&patience, dir);
	err = cli_ask_attach(dir, &r->node);
	if (err < 0) {
		cli_patience_end(&patience);
		return err;
	}
	err = cli_ask_full_status(&r->node, &r->status);
	cli_patience_end(&patience);
	if (err < 0)
		fprintf(stderr, "petal: petald in '%s' does not answer: %s\n",
			dir, reason(r, err));
	else if (json_is_false(json_object_get(r->status, "complete")))
		fprintf(stderr,
			"petal: petald in '%s' cannot say yet which rings there "
			"are: try again\n",
			dir);
	else
		return 0;
	cli_reshape_close(r);
	return err < 0 ? err : -EAGAIN;
}

void cli_reshape_close(struct cli_reshape *r)
{
	json_decref(r->status);
	petal_node_detach(&r->node);
}

static const json_t *find_node(const struct cli_reshape *r, uint32_t node)
{
	const json_t *line;
	size_t i;

	json_array_foreach (json_object_get(r->status, "nodes"), i, line) {
		if (number(line, "node") == node)
			return line;
	}
	return NULL;
}

const char *cli_reshape_name(const struct cli_reshape *r, uint32_t node)
{
	const json_t *line = find_node(r, node);

	return line == NULL ? "?" : cli_ask_text(line, "name");
}

uint32_t cli_reshape_node(const struct cli_reshape *r, const char *text)
{
	uint32_t numbered = 0;
	const json_t *line;
	char digits[24];
	size_t i;

	json_array_foreach (json_object_get(r->status, "nodes"), i, line) {
		if (strcmp(cli_ask_text(line, "name"), text) == 0)
			return (uint32_t)number(line, "node");
		snprintf(digits, sizeof(digits), "%" JSON_INTEGER_FORMAT,
			 number(line, "node"));
		if (strcmp(digits, text) == 0)
			numbered = (uint32_t)number(line, "node");
	}
	if (numbered == 0)
		fprintf(stderr,
			"petal: there is no node '%s', expected a name or a "
			"number that petal status shows\n",
			text);
	return numbered;
}

json_t *cli_reshape_load(struct cli_reshape *r, uint32_t node)
{
	const struct timespec pause = petal_clock_timespec(LOOK_NS);
	uint64_t end_ns = petal_clock_now_ns() + AWAY_NS;
	json_t *answer = NULL;

	/* A busy node may be missed for a moment. */
	while (ask(r, json_pack("{s:s, s:i}", "op", "load", "node", (int)node),
		   &answer) == -EAGAIN &&
	       petal_clock_now_ns() < end_ns)
		nanosleep(&pause, NULL);
	return answer;
}

__attribute__((format(printf, 2, 3))) static int tell(const char *ring,
						      const char *format, ...)
{
	va_list arguments;

	fprintf(stderr, "petal: ring '%s': ", ring);
	va_start(arguments, format);
	vfprintf(stderr, format, arguments);
	va_end(arguments);
	fputc('\n', stderr);
	return -ECANCELED;
}

/* @lasted_ns: for how long the answers have had this error */
static bool is_worth_repeating(const json_t *request, int err,
			       uint64_t lasted_ns, bool has_begun)
{
	/* A busy node may be missed for a moment. The move of a copy outlasts a restart. */
	if (err == -EHOSTDOWN)
		return lasted_ns < AWAY_NS ||
		       (has_begun && number(request, "to") != 0);
	/* This host's node may hear of a new shard late. */
	if (err == -ENOENT &&
	    strcmp(cli_ask_text(request, "op"), "ring-split") == 0)
		return lasted_ns < AWAY_NS;
	if (err == -PETAL_EDISK)
		return has_begun && lasted_ns < DISK_NS;
	return err == 0 || err == -EAGAIN;
}

/*
 * Repeats a request until the ring has its state. Takes the reference to it.
 *
 * @begins: how often the change was begun before
 *
 * Return: 0; -EBUSY if the node that leaves is the primary; or another error after a sentence.
 */
static int insist(struct cli_reshape *r, const char *ring, unsigned begins,
		  json_t *request)
{
	const struct timespec pause = petal_clock_timespec(LOOK_NS);
	uint64_t begin_ns = petal_clock_now_ns(), waited_ns = 0;
	uint64_t changed_ns = 0; /* waited_ns at the last new outcome */
	char said[sizeof(r->node.error)] = "";
	uint64_t say_ns = SAY_NS;
	bool is_copy = number(request, "to") != 0, done = false;
	int err = 0;

	if (r->pins)
		json_object_set_new(request, "pinned", json_true());
	do {
		json_t *answer = NULL;
		int before = err;

		err = ask(r, json_incref(request), &answer);
		snprintf(r->next, sizeof(r->next), "%s",
			 cli_ask_text(answer, "next_shard"));
		done = json_is_true(json_object_get(answer, "done"));
		r->epoch = number(answer, "epoch");
		r->end = number(answer, "end");
		json_decref(answer);
		waited_ns = petal_clock_now_ns() - begin_ns;
		if (err != before)
			changed_ns = waited_ns;
		if (done ||
		    !is_worth_repeating(request, err, waited_ns - changed_ns,
					begins > 0))
			break;
		begins += err == 0;
		if (err < 0 && waited_ns > say_ns &&
		    strcmp(said, reason(r, err)) != 0) {
			snprintf(said, sizeof(said), "%s", reason(r, err));
			tell(ring, "waiting, because %s", said);
			say_ns = waited_ns + SAY_NS;
		}
		nanosleep(&pause, NULL);
	} while (begins <= BEGINS_MAX &&
		 (err == 0 || waited_ns < (begins == 0 ? BEGIN_NS : END_NS)));
	json_decref(request);
	if (err == -EBUSY && is_copy)
		return err;
	if (done) {
		/* The next command at this host has to see the change, too. */
		json_decref(
			cli_ask_open_ring(&r->node, ring, r->epoch, SAY_NS));
		return 0;
	}
	if (err == 0)
		return tell(ring,
			    "the change was begun %u times, and did not "
			    "succeed: the primary's log says why",
			    begins);
	if (begins > 0 && waited_ns >= END_NS)
		return tell(
			ring,
			"the change is not complete after %u s, because %s: it goes on, "
			"and petal rings ends with 0 when it is complete",
			(unsigned)(END_NS / PETAL_S(1)), reason(r, err));
	if (err == -EAGAIN)
		return tell(ring, "%s: try again later", reason(r, err));
	return tell(ring, "%s", reason(r, err));
}

/* Takes the reference to @change. */
static int change_shards(struct cli_reshape *r, const char *op,
			 const char *ring, json_t *change)
{
	char next[sizeof(r->next)];
	int err;

	r->shards = 0;
	for (const char *shard = ring;; shard = strcpy(next, r->next)) {
		json_t *request = json_pack("{s:s, s:s, s:b}", "op", op, "name",
					    shard, "shards", 1);

		json_object_update(request, change);
		err = insist(r, shard, 0, request);
		r->shards++;
		if (err < 0 || r->next[0] == '\0' || strchr(ring, '.') != NULL)
			break;
	}
	json_decref(change);
	return err;
}

int cli_reshape_size(struct cli_reshape *r, const char *ring, uint64_t bytes)
{
	return change_shards(r, "ring-resize", ring,
			     json_pack("{s:I}", "data_bytes",
				       (json_int_t)bytes));
}

int cli_reshape_slots(struct cli_reshape *r, const char *ring,
		      const char *queue, uint64_t slots)
{
	return change_shards(r, "ring-resize", ring,
			     json_pack("{s:s*, s:I}", "queue", queue, "slots",
				       (json_int_t)slots));
}

int cli_reshape_level(struct cli_reshape *r, const char *ring,
		      const char *level)
{
	return change_shards(r, "ring-level", ring,
			     json_pack("{s:s}", "level", level));
}

int cli_reshape_primary(struct cli_reshape *r, const char *ring, uint32_t node)
{
	return insist(r, ring, 0,
		      json_pack("{s:s, s:s, s:i}", "op", "ring-move", "name",
				ring, "primary", (int)node));
}

int cli_reshape_split(struct cli_reshape *r, const char *shard, unsigned lane)
{
	/* The first request begins to make the memory, which takes long for a large ring. */
	int err = insist(r, shard, lane != 0,
			 json_pack("{s:s, s:s, s:o*}", "op", "ring-split",
				   "name", shard, "lane",
				   lane == 0 ? NULL : json_integer(lane)));

	return err < 0 ? err : (int)r->end;
}

int cli_reshape_pin(struct cli_reshape *r, const char *ring, bool is_pinned)
{
	return insist(r, ring, 0,
		      json_pack("{s:s, s:s, s:b}", "op", "ring-move", "name",
				ring, "pinned", is_pinned));
}

bool cli_reshape_is_member(const json_t *ring, uint32_t node)
{
	const json_t *member;
	size_t i;

	json_array_foreach (json_object_get(ring, "members"), i, member) {
		if (number(member, "node") == node)
			return true;
	}
	return false;
}

/* Whether an earlier command has begun this move. */
static bool is_under_way(const json_t *ring, uint32_t from, uint32_t to)
{
	const json_t *member;
	size_t i;

	json_array_foreach (json_object_get(ring, "members"), i, member) {
		if (number(member, "node") == to &&
		    number(member, "follows") == from)
			return true;
	}
	return false;
}

static bool shares_domain(const struct cli_reshape *r, const json_t *ring,
			  uint32_t from, uint32_t to)
{
	const char *domain = cli_ask_text(find_node(r, to), "domain");
	const json_t *member;
	size_t i;

	json_array_foreach (json_object_get(ring, "members"), i, member) {
		uint32_t node = (uint32_t)number(member, "node");

		if (node != from &&
		    strcmp(cli_ask_text(find_node(r, node), "domain"),
			   domain) == 0)
			return true;
	}
	return false;
}

/*
 * Refuses a move before its first step. The primary checks most of this, too,
 * but a primary that leaves has handed the ring over by then.
 */
static int check_copy(struct cli_reshape *r, const json_t *ring, uint32_t from,
		      uint32_t to)
{
	const char *name = cli_ask_text(ring, "name");
	const char *target = cli_reshape_name(r, to);
	json_int_t bytes = number(ring, "data_bytes");
	json_t *load;
	int err = 0;

	if (!cli_reshape_is_member(ring, from))
		return tell(name, "node '%s' is no member of the ring",
			    cli_reshape_name(r, from));
	if (cli_reshape_is_member(ring, to))
		return tell(name,
			    "node '%s' is a member already; --primary makes a "
			    "member the primary",
			    target);
	if (strcmp(cli_ask_text(find_node(r, to), "role"), "client") == 0)
		return tell(name,
			    "node '%s' is a client, so it keeps no copies: see "
			    "petal node role",
			    target);
	load = cli_reshape_load(r, to);
	if (load == NULL)
		err = tell(name, "%s", reason(r, -EAGAIN));
	else if (number(load, "free_bytes") < bytes)
		err = tell(name,
			   "node '%s' has %" JSON_INTEGER_FORMAT " KiB of free "
			   "memory, expected at least %" JSON_INTEGER_FORMAT,
			   target, number(load, "free_bytes") >> 10,
			   bytes >> 10);
	else if (number(load, "journal_bytes") / 2 < bytes &&
		 number(load, "ring_bytes_max") < bytes)
		err = tell(name,
			   "node '%s' has a journal of %" JSON_INTEGER_FORMAT
			   " KiB, expected at least %" JSON_INTEGER_FORMAT
			   " (journal_bytes)",
			   target, number(load, "journal_bytes") >> 10,
			   bytes >> 9);
	/* The primary judges the other moves, but this one begins with a handover. */
	else if (!json_is_true(json_object_get(load, "allow_same_host")) &&
		 from == number(ring, "primary") &&
		 shares_domain(r, ring, from, to) &&
		 !shares_domain(r, ring, from, from))
		err = tell(name,
			   "node '%s' is in the failure domain of a member "
			   "that stays: choose a node of another domain",
			   target);
	json_decref(load);
	return err;
}

/* Whether programs of other hosts can use a ring whose primary is this node. */
static bool has_clients(struct cli_reshape *r, uint32_t node)
{
	json_t *load = cli_reshape_load(r, node);
	bool has = json_is_true(json_object_get(load, "clients"));

	json_decref(load);
	return has;
}

/* The member that is the primary while the old primary leaves. */
static uint32_t other_member(struct cli_reshape *r, const json_t *ring,
			     uint32_t from)
{
	const json_t *member;
	uint32_t other = 0;
	size_t i;

	json_array_foreach (json_object_get(ring, "members"), i, member) {
		uint32_t node = (uint32_t)number(member, "node");

		if (node == from)
			continue;
		/* A member that is away makes the move fail before any step. */
		if (!json_is_true(json_object_get(find_node(r, node), "up")))
			return node;
		if (other == 0 ||
		    (!has_clients(r, other) && has_clients(r, node)))
			other = node;
	}
	return other;
}

static json_t *move_request(const char *name, uint32_t from, uint32_t to)
{
	return json_pack("{s:s, s:s, s:i, s:i}", "op", "ring-move", "name",
			 name, "from", (int)from, "to", (int)to);
}

/* A failover can undo the move, and make the node that leaves the primary. */
static int move_copy(struct cli_reshape *r, const char *name, unsigned begins,
		     uint32_t from, uint32_t to)
{
	for (unsigned i = 0; i < BEGINS_MAX; i++) {
		int err = insist(r, name, begins, move_request(name, from, to));
		json_t *ring;

		if (err != -EBUSY)
			return err;
		ring = cli_ask_ring(&r->node, name);
		err = ring == NULL
			      ? 0
			      : cli_reshape_primary(
					r, name, other_member(r, ring, from));
		json_decref(ring);
		if (err < 0)
			return err;
	}
	return tell(name, "node '%s' has become the primary again and again",
		    cli_reshape_name(r, from));
}

int cli_reshape_replace(struct cli_reshape *r, const char *name, uint32_t from,
			uint32_t to)
{
	json_t *request = move_request(name, from, to), *answer = NULL;
	int err;

	json_object_set_new(request, "op", json_string("ring-replace"));
	err = ask(r, request, &answer);
	json_decref(answer);
	/* A restart may have cost the answer, or moved the primary. "ring-move" follows it. */
	if (err < 0 && err != -PETAL_ENOTPRIMARY && r->node.fd >= 0)
		return tell(name, "%s", reason(r, err));
	return move_copy(r, name, 1, from, to);
}

int cli_reshape_copy(struct cli_reshape *r, const char *name, uint32_t from,
		     uint32_t to)
{
	json_t *ring = cli_ask_ring(&r->node, name);
	bool leads = number(ring, "primary") == from;
	bool has_begun = is_under_way(ring, from, to);
	int err = ring == NULL ? tell(name, "there is no such ring") : 0;

	if (err == 0 && !has_begun)
		err = check_copy(r, ring, from, to);
	if (err == 0 && leads)
		err = cli_reshape_primary(r, name, other_member(r, ring, from));
	json_decref(ring);
	if (err == 0)
		err = move_copy(r, name, has_begun, from, to);
	return err == 0 && leads ? cli_reshape_primary(r, name, to) : err;
}
