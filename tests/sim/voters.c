/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/voters.h"

#include "tests/check.h"

#include "fabric/registry/join.h"
#include "topology/sim/kernel.h"

#define VOTERS_MAX 5u
#define ENTRIES 1024u /* of a log; the first is the same everywhere */
#define TERMS 65536u
#define TURN_NS UINT64_C(1000000) /* between two turns of a voter, on average */
#define BATCH 128u                /* entries that a message has at most */
#define PATIENCE 8u     /* turns without a leader, before an election */
#define IDLE_ROUNDS 20u /* as in fabric/registry/ask.c */

struct entry {
	uint64_t term;
	uint32_t value;
};

enum message_type { ASK, REPORT, VOTE, VOTED, APPEND, APPENDED, SHOW };

struct message {
	unsigned life; /* changes if one of its two voters begins again */
	enum message_type type;
	unsigned from, to;
	uint64_t term;
	unsigned index;      /* VOTE: the last; APPEND: the one before */
	uint64_t index_term; /* its term */
	unsigned commit;     /* APPEND: so far */
	bool yes;            /* VOTED, APPENDED */
	struct registry_report report;
	unsigned count; /* APPEND: of the next entries */
	struct entry entries[BATCH];
};

enum role { ASKS, FOLLOWS, RUNS, LEADS };

struct voter {
	/* On its disk. */
	uint64_t term, floor;
	unsigned voted; /* for whom in that term, from 1 on */
	struct entry log[ENTRIES + 1];
	unsigned stored; /* so many entries are there */
	/* In its memory. */
	enum role role;
	unsigned count, agreed, commit; /* of entries */
	unsigned leader;                /* from 1 on */
	unsigned votes, turns, rounds;
	unsigned next[VOTERS_MAX], match[VOTERS_MAX];
	struct registry_report reports[VOTERS_MAX];
};

struct voters {
	struct petal_kernel *kernel;
	uint64_t seed;
	unsigned count;
	struct voter at[VOTERS_MAX];
	struct petal_link *links[VOTERS_MAX][VOTERS_MAX];
	unsigned lives[VOTERS_MAX];
	unsigned away; /* whom a cut has met, from 1 on */
	unsigned from; /* the only one that it does not hear then; 0: all */
	bool quiet;
	uint32_t values;
	/* What was committed, and by the leader of which term. */
	struct entry committed[ENTRIES + 1];
	uint64_t committed_by[ENTRIES + 1];
	unsigned committed_count;
	uint8_t leader_of[TERMS]; /* from 1 on */
	struct voters_counts *counts;
};

#define VOTERS_ASSERT(v, condition)                                           \
	do {                                                                  \
		if (!(condition))                                             \
			fail_msg("voters, seed %llu step %llu: %s (line %d)", \
				 (unsigned long long)(v)->seed,               \
				 (unsigned long long)petal_kernel_steps(      \
					 (v)->kernel),                        \
				 #condition, __LINE__);                       \
	} while (0)

static uint64_t dice(struct voters *v, uint64_t sides)
{
	return petal_kernel_random(v->kernel, sides);
}

static unsigned majority(const struct voters *v)
{
	return v->count / 2 + 1;
}

static bool is_up(const struct voters *v, unsigned a, unsigned b)
{
	if (a + 1 != v->away && b + 1 != v->away)
		return true;
	return v->from != 0 && a + 1 != v->from && b + 1 != v->from;
}

static bool is_same(const struct entry *a, const struct entry *b)
{
	return a->term == b->term && a->value == b->value;
}

/* ---- messages ---- */

static void arrive(void *arg, const void *bytes, size_t length);

/* A message without a term gets that of its sender. */
static void tell(struct voters *v, unsigned from, unsigned to,
		 struct message *m)
{
	m->from = from;
	m->to = to;
	m->life = v->lives[from] + v->lives[to];
	if (m->term == 0)
		m->term = v->at[from].term;
	assert_ok(petal_link_send(v->links[from][to], arrive, v, m,
				  offsetof(struct message, entries) +
					  m->count * sizeof(m->entries[0])));
}

static void cut_links(struct voters *v)
{
	for (unsigned a = 0; a < v->count; a++) {
		for (unsigned b = 0; b < v->count; b++)
			petal_link_cut(v->links[a][b], !is_up(v, a, b));
	}
}

/* ---- a voter without a log ---- */

static struct registry_report report_of(const struct voter *voter)
{
	if (voter->role == ASKS)
		return (struct registry_report){ .standing = REGISTRY_EMPTY };
	return (struct registry_report){
		.standing = voter->floor != 0 ? REGISTRY_JOINING
					      : REGISTRY_VOTER,
		.term = voter->term,
		.last_index = voter->count,
	};
}

static void begin_log(struct voter *voter, uint64_t floor)
{
	voter->floor = floor;
	voter->term = registry_join_term(floor);
	voter->log[1] = (struct entry){ .term = 1 };
	voter->count = voter->stored = 1;
	voter->role = FOLLOWS;
	voter->rounds = 0;
}

/* As ask_or_begin() of fabric/registry/ask.c. */
static void ask_or_begin(struct voters *v, unsigned i)
{
	struct voter *voter = &v->at[i];
	struct registry_report reports[VOTERS_MAX];
	enum registry_verdict verdict;
	uint64_t floor = 0;
	unsigned count = 0;
	bool is_silent = false;

	for (unsigned n = 0; n < v->count; n++) {
		if (n == i)
			continue;
		is_silent |= voter->reports[n].standing == REGISTRY_SILENT;
		reports[count++] = voter->reports[n];
	}
	verdict = registry_join_decide(v->count, reports, &floor);
	if (verdict == REGISTRY_JOIN ||
	    (verdict == REGISTRY_BEGIN &&
	     (!is_silent || voter->rounds++ >= IDLE_ROUNDS))) {
		begin_log(voter, floor);
		return;
	}
	for (unsigned n = 0; n < v->count; n++) {
		if (n != i)
			tell(v, i, n, &(struct message){ .type = ASK });
	}
}

/* As show_floor() there. */
static void show_floor(struct voters *v, unsigned i)
{
	struct voter *voter = &v->at[i];
	uint64_t term = voter->term;

	if (term >= voter->floor && ++voter->rounds < IDLE_ROUNDS)
		return;
	voter->rounds = 0;
	if (voter->leader != 0)
		tell(v, i, voter->leader - 1,
		     &(struct message){ .type = SHOW,
					.term = term < voter->floor
							? voter->floor
							: term + 1 });
}

/* ---- what was committed ---- */

static void commit(struct voters *v, struct voter *voter, unsigned to)
{
	for (unsigned n = voter->commit + 1; n <= to; n++) {
		if (n <= v->committed_count) {
			VOTERS_ASSERT(v, is_same(&v->committed[n],
						 &voter->log[n]));
			continue;
		}
		VOTERS_ASSERT(v, voter->role == LEADS);
		v->committed[n] = voter->log[n];
		v->committed_by[n] = voter->term;
		v->committed_count = n;
		v->counts->entries++;
	}
	if (to > voter->commit)
		voter->commit = to;
}

static void check_leader(struct voters *v, unsigned i)
{
	const struct voter *voter = &v->at[i];

	VOTERS_ASSERT(v, voter->term < TERMS);
	VOTERS_ASSERT(v, v->leader_of[voter->term] == 0);
	v->leader_of[voter->term] = (uint8_t)(i + 1);
	for (unsigned n = 1; n <= v->committed_count; n++) {
		if (v->committed_by[n] < voter->term)
			VOTERS_ASSERT(v, n <= voter->count &&
						 is_same(&v->committed[n],
							 &voter->log[n]));
	}
}

/* ---- Raft ---- */

static void follow(struct voter *voter, uint64_t term)
{
	voter->term = term;
	voter->voted = 0;
	voter->role = FOLLOWS;
	voter->leader = 0;
	voter->agreed = 0;
}

static void append(struct voter *voter, uint32_t value)
{
	if (voter->count < ENTRIES)
		voter->log[++voter->count] =
			(struct entry){ .term = voter->term, .value = value };
}

static void lead(struct voters *v, unsigned i)
{
	struct voter *voter = &v->at[i];

	check_leader(v, i);
	v->counts->leaders++;
	voter->role = LEADS;
	voter->leader = i + 1;
	for (unsigned n = 0; n < v->count; n++) {
		voter->next[n] = voter->count + 1;
		voter->match[n] = 0;
	}
	append(voter, 0);
}

static bool is_as_long(const struct voter *voter, unsigned index, uint64_t term)
{
	uint64_t ours = voter->log[voter->count].term;

	return term != ours ? term > ours : index >= voter->count;
}

/* C-Raft asks the others before it begins a new term (pre-vote). Here it just knows. */
static uint64_t latest_term(const struct voters *v, unsigned i)
{
	uint64_t term = v->at[i].term;

	for (unsigned n = 0; n < v->count; n++) {
		if (is_up(v, i, n) && v->at[n].floor == 0 &&
		    v->at[n].term > term)
			term = v->at[n].term;
	}
	return term;
}

static bool would_win(const struct voters *v, unsigned i)
{
	const struct voter *voter = &v->at[i];
	unsigned votes = 1;

	for (unsigned n = 0; n < v->count; n++) {
		const struct voter *other = &v->at[n];

		votes += n != i && is_up(v, i, n) && other->role != ASKS &&
			 other->floor == 0 &&
			 is_as_long(other, voter->count,
				    voter->log[voter->count].term);
	}
	return votes >= majority(v);
}

static void run(struct voters *v, unsigned i)
{
	struct voter *voter = &v->at[i];

	if (voter->floor != 0 || !would_win(v, i))
		return;
	follow(voter, latest_term(v, i) + 1);
	voter->role = RUNS;
	voter->voted = i + 1;
	voter->votes = 1;
	for (unsigned n = 0; n < v->count; n++) {
		if (n != i)
			tell(v, i, n,
			     &(struct message){
				     .type = VOTE,
				     .index = voter->count,
				     .index_term =
					     voter->log[voter->count].term });
	}
}

static void on_vote(struct voters *v, const struct message *m)
{
	struct voter *voter = &v->at[m->to];
	bool yes = m->term == voter->term &&
		   (voter->voted == 0 || voter->voted == m->from + 1) &&
		   is_as_long(voter, m->index, m->index_term);

	if (yes)
		voter->voted = m->from + 1;
	tell(v, m->to, m->from, &(struct message){ .type = VOTED, .yes = yes });
}

static void on_voted(struct voters *v, const struct message *m)
{
	struct voter *voter = &v->at[m->to];

	if (m->term != voter->term || voter->role != RUNS || !m->yes)
		return;
	/* Each answers once: a message comes once here. */
	if (++voter->votes >= majority(v))
		lead(v, m->to);
}

static void send_entry(struct voters *v, unsigned from, unsigned to)
{
	const struct voter *voter = &v->at[from];
	struct message *m = &(struct message){ .type = APPEND };

	m->index = voter->next[to] - 1;
	m->index_term = voter->log[m->index].term;
	m->commit = voter->commit;
	while (m->count < BATCH && m->index + m->count < voter->count) {
		m->entries[m->count] = voter->log[m->index + m->count + 1];
		m->count++;
	}
	tell(v, from, to, m);
}

static void send_agreed(struct voters *v, unsigned i)
{
	const struct voter *voter = &v->at[i];
	unsigned index = voter->agreed < voter->stored ? voter->agreed
						       : voter->stored;

	if (voter->leader != 0 && voter->leader != i + 1)
		tell(v, i, voter->leader - 1,
		     &(struct message){
			     .type = APPENDED, .yes = true, .index = index });
}

static void take_entry(struct voters *v, struct voter *voter, unsigned at,
		       const struct entry *entry)
{
	if (at <= voter->count && !is_same(&voter->log[at], entry)) {
		VOTERS_ASSERT(v, at > voter->commit);
		voter->count = at - 1;
		if (voter->stored >= at)
			voter->stored = at - 1;
	}
	if (at > voter->count)
		voter->log[voter->count = at] = *entry;
}

static void on_append(struct voters *v, const struct message *m)
{
	struct voter *voter = &v->at[m->to];
	unsigned upto = m->index + m->count;
	struct message *answer = &(struct message){ .type = APPENDED };

	if (m->term < voter->term) {
		/* It learns of the term, and leads no more. */
		tell(v, m->to, m->from, answer);
		return;
	}
	VOTERS_ASSERT(v, voter->role != LEADS);
	voter->role = FOLLOWS;
	voter->leader = m->from + 1;
	voter->turns = 0;
	if (m->index > voter->count ||
	    voter->log[m->index].term != m->index_term) {
		answer->index = m->index > voter->count ? voter->count
							: m->index - 1;
		tell(v, m->to, m->from, answer);
		return;
	}
	for (unsigned n = 0; n < m->count; n++)
		take_entry(v, voter, m->index + 1 + n, &m->entries[n]);
	if (upto > voter->agreed)
		voter->agreed = upto;
	commit(v, voter, m->commit < voter->agreed ? m->commit : voter->agreed);
	send_agreed(v, m->to);
}

static void count_stored(struct voters *v, unsigned i)
{
	struct voter *voter = &v->at[i];

	for (unsigned n = voter->count; n > voter->commit; n--) {
		unsigned have = voter->stored >= n;

		for (unsigned other = 0; other < v->count; other++)
			have += other != i && voter->match[other] >= n;
		if (have < majority(v) || voter->log[n].term != voter->term)
			continue;
		commit(v, voter, n);
		return;
	}
}

static void on_appended(struct voters *v, const struct message *m)
{
	struct voter *voter = &v->at[m->to];

	if (m->term != voter->term || voter->role != LEADS)
		return;
	if (m->yes && m->index > voter->match[m->from])
		voter->match[m->from] = m->index;
	if (m->yes ? m->index >= voter->next[m->from]
		   : m->index < voter->next[m->from])
		voter->next[m->from] = m->index + 1;
	if (voter->next[m->from] <= voter->match[m->from])
		voter->next[m->from] = voter->match[m->from] + 1;
	if (m->yes)
		count_stored(v, m->to);
	else
		send_entry(v, m->to, m->from);
}

static void on_message(struct voters *v, const struct message *m)
{
	struct voter *voter = &v->at[m->to];

	if (m->type == ASK) {
		tell(v, m->to, m->from,
		     &(struct message){ .type = REPORT,
					.report = report_of(voter) });
		return;
	}
	if (m->type == REPORT) {
		voter->reports[m->from] = m->report;
		return;
	}
	/* Without a vote it neither gives one nor asks for one. */
	if (voter->role == ASKS ||
	    (voter->floor != 0 && (m->type == VOTE || m->type == VOTED)))
		return;
	if (m->term > voter->term)
		follow(voter, m->term);
	if (m->type == VOTE)
		on_vote(v, m);
	else if (m->type == VOTED)
		on_voted(v, m);
	else if (m->type == APPEND)
		on_append(v, m);
	else if (m->type == APPENDED)
		on_appended(v, m);
}

static void arrive(void *arg, const void *bytes, size_t length)
{
	struct voters *v = arg;
	struct message m;

	memcpy(&m, bytes, length);
	if (m.life == v->lives[m.from] + v->lives[m.to])
		on_message(v, &m);
}

/* Entries are on the disk. The first one of a term from the floor on gives the vote. */
static void store(struct voters *v, unsigned i)
{
	struct voter *voter = &v->at[i];

	if (voter->role == ASKS || voter->stored == voter->count ||
	    (i == 0 && !v->quiet && dice(v, 20) != 0))
		return;
	voter->stored += 1 + (unsigned)dice(v, voter->count - voter->stored);
	if (voter->floor != 0 &&
	    voter->log[voter->stored].term >= voter->floor) {
		voter->floor = 0;
		v->counts->joined++;
	}
	if (voter->role == LEADS)
		count_stored(v, i);
	else
		send_agreed(v, i);
}

static void take_turn(struct voters *v, unsigned i)
{
	struct voter *voter = &v->at[i];

	if (voter->role == ASKS) {
		ask_or_begin(v, i);
		return;
	}
	if (voter->floor != 0)
		show_floor(v, i);
	if (voter->role == LEADS) {
		for (unsigned n = 0; n < v->count; n++) {
			if (n != i)
				send_entry(v, i, n);
		}
	} else if (++voter->turns > PATIENCE + dice(v, PATIENCE)) {
		voter->turns = 0;
		run(v, i);
	}
}

/* ---- what goes wrong ---- */

static void begin_again(struct voters *v, unsigned i, bool is_empty)
{
	struct voter *voter = &v->at[i];
	const struct voter left = *voter;

	v->lives[i]++;
	memset(voter, 0, sizeof(*voter));
	if (is_empty || left.role == ASKS)
		return;
	voter->term = left.term;
	voter->voted = left.voted;
	voter->floor = left.floor;
	memcpy(voter->log, left.log, sizeof(left.log));
	voter->count = voter->stored = left.stored;
	voter->role = FOLLOWS;
}

/* Whether the others could still tell it what there was. */
static bool may_lose_log(const struct voters *v, unsigned i)
{
	unsigned whole = 0;

	for (unsigned n = 0; n < v->count; n++)
		whole += n != i && v->at[n].role != ASKS && v->at[n].floor == 0;
	return whole >= registry_join_needed(v->count);
}

static unsigned any_leader(struct voters *v)
{
	unsigned first = (unsigned)dice(v, v->count);

	for (unsigned n = 0; n < v->count; n++) {
		if (v->at[(first + n) % v->count].role == LEADS)
			return (first + n) % v->count;
	}
	return first;
}

/* The cut goes on to another voter, or is now between two that a third one hears. */
static void move_cut(struct voters *v, unsigned third)
{
	v->away = dice(v, 2) ? 1 + any_leader(v)
			     : (unsigned)dice(v, v->count + 1);
	v->from = 0;
	if (dice(v, 2)) {
		v->away = 1 + (third + 1) % v->count;
		v->from = 1 + (third + 2) % v->count;
	}
	cut_links(v);
}

static void go_wrong(struct voters *v)
{
	unsigned i = (unsigned)dice(v, v->count);
	bool is_empty = dice(v, 2) && may_lose_log(v, i);

	if (dice(v, 4) != 0)
		move_cut(v, i);
	if (dice(v, 2))
		return;
	begin_again(v, i, is_empty);
	v->counts->lost_logs += is_empty;
	v->counts->returns += v->away > 0;
}

static void put(struct voters *v)
{
	struct voter *voter = &v->at[dice(v, v->count)];

	if (voter->role == LEADS && !v->quiet)
		append(voter, ++v->values);
}

static void once(void *arg, const void *bytes, size_t length)
{
	struct voters *v = arg;

	switch (dice(v, 7)) {
	case 0:
	case 1:
	case 2:
		take_turn(v, (unsigned)dice(v, v->count));
		break;
	case 3:
	case 4:
		store(v, (unsigned)dice(v, v->count));
		break;
	case 5:
		if (dice(v, 4) == 0)
			put(v);
		break;
	default:
		if (!v->quiet && dice(v, 40) == 0)
			go_wrong(v);
	}
	/* Three of seven calls are a turn. */
	assert_ok(petal_kernel_after(v->kernel,
				     dice(v, 6 * TURN_NS / 7 / v->count), once,
				     v, bytes, length));
}

static bool is_whole(const struct voters *v)
{
	for (unsigned i = 0; i < v->count; i++) {
		const struct voter *voter = &v->at[i];

		if (voter->role == ASKS || voter->floor != 0 ||
		    voter->commit != voter->count ||
		    voter->commit != v->committed_count ||
		    voter->leader != v->at[0].leader)
			return false;
	}
	return v->at[0].leader != 0;
}

void voters_run(uint64_t seed, unsigned steps, struct voters_counts *counts)
{
	struct voters *v = calloc(1, sizeof(*v));

	assert_non_null(v);
	v->seed = seed;
	assert_ok(petal_kernel_open(seed, &v->kernel));
	v->counts = counts;
	v->count = seed % 3 == 0 ? 5 : 3;
	for (unsigned n = 0; n < v->count * v->count; n++) {
		struct petal_link **link =
			&v->links[n / v->count][n % v->count];

		assert_ok(petal_link_open(v->kernel, false, link));
		petal_link_delay(*link, 0, TURN_NS << dice(v, 4) >> 1);
		petal_link_lose(*link, 20000, 0);
	}
	assert_ok(petal_kernel_after(v->kernel, 0, once, v, NULL, 0));
	while (petal_kernel_steps(v->kernel) < steps)
		petal_kernel_step(v->kernel, UINT64_MAX);
	v->quiet = true;
	v->away = 0;
	cut_links(v);
	for (unsigned n = 0; n < 400000 && !is_whole(v); n++)
		petal_kernel_step(v->kernel, UINT64_MAX);
	VOTERS_ASSERT(v, is_whole(v));
	petal_kernel_close(v->kernel);
	free(v);
}
