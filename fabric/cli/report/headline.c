/* SPDX-License-Identifier: Apache-2.0 */
/* The result of a bench program in plain words: see petal_headline(). */
#include <inttypes.h>
#include <stdarg.h>
#include <string.h>

#include "fabric/cli/report/table.h"
#include "fabric/cli/report/topic.h"

/* Below this factor, two figures of one run are called equal. */
#define SAME 1.05
/* Below this share of a fixed rate, a contender works at its full speed. */
#define KEEPS_UP 0.9
#define BAR_COLUMNS 50

enum kind { OURS, PEER, FLOOR };

static enum kind kind_of(const struct petal_row *row)
{
	if (row->floor)
		return FLOOR;
	return row->peer ? PEER : OURS;
}

/* With many messages under way at full speed, a latency only tells the length of the queue. */
static enum petal_measure measure_of(const struct petal_row *row)
{
	if (row->msgs_per_s < KEEPS_UP * (double)row->due_per_s)
		return PETAL_MEASURE_RATE;
	if (row->p50_ns > 0 &&
	    (row->window <= 1 || row->due_per_s > 0 || row->msgs_per_s <= 0))
		return PETAL_MEASURE_TIME;
	return row->msgs_per_s > 0 ? PETAL_MEASURE_RATE : PETAL_MEASURE_CPU;
}

/* Nanoseconds for a message; 0: the row has no such figure. */
static double cost_of(const struct petal_row *row, enum petal_measure measure)
{
	if (row->n == 0)
		return 0;
	if (measure == PETAL_MEASURE_RATE)
		return row->msgs_per_s > 0 ? 1e9 / row->msgs_per_s : 0;
	return measure == PETAL_MEASURE_TIME ? (double)row->p50_ns
					     : row->cpu_ns_per_msg;
}

/* A topic, and the row that answers it. */
struct answer {
	const struct petal_topic *topic;
	const struct petal_row *row, *first;
	enum petal_measure measure;
};

static bool matches(const char *pattern, const char *text)
{
	size_t length = pattern ? strcspn(pattern, "*") : 0;

	return !pattern ||
	       strncmp(pattern, text, length + !pattern[length]) == 0;
}

/* @name: a pattern, as in a topic */
static const struct petal_row *fastest(const struct petal_table *table,
				       enum kind kind, const char *name,
				       const struct answer *answer)
{
	const struct petal_row *best = NULL;

	for (size_t i = 0; i < table->count; i++) {
		const struct petal_row *row = &table->rows[i];
		double cost = cost_of(row, answer->measure);

		if (kind_of(row) == kind && matches(name, row->impl) &&
		    petal_table_alike(row, answer->row) && cost > 0 &&
		    (!best || cost < cost_of(best, answer->measure)))
			best = row;
	}
	return best;
}

static bool is_about(const struct petal_topic *topic,
		     const struct petal_row *row)
{
	return matches(topic->bench, row->bench) &&
	       matches(topic->question, row->question) &&
	       matches(topic->impl, row->impl) &&
	       matches(topic->wait, row->wait) &&
	       matches(topic->level, row->level) &&
	       (!topic->window || topic->window == row->window) &&
	       (!topic->two_hosts || row->two_hosts) &&
	       (!topic->noted || strstr(row->note, topic->noted));
}

/* A program without rows of Petalith is about its peers. */
static enum kind subject_of(const struct petal_table *table)
{
	for (size_t i = 0; i < table->count; i++)
		if (kind_of(&table->rows[i]) == OURS && table->rows[i].n > 0)
			return OURS;
	return PEER;
}

static bool answer_topic(const struct petal_table *table,
			 const struct petal_topic *topic, struct answer *answer)
{
	enum kind kind = subject_of(table);

	*answer = (struct answer){ .topic = topic };
	for (size_t i = 0; i < table->count && (!answer->row || topic->is_last);
	     i++) {
		const struct petal_row *row = &table->rows[i];
		enum petal_measure measure = topic->measure ? topic->measure
							    : measure_of(row);

		if (!is_about(topic, row) ||
		    (!topic->impl && kind_of(row) != kind) ||
		    cost_of(row, measure) <= 0)
			continue;
		answer->first = answer->first ? answer->first : row;
		answer->row = row;
		answer->measure = measure;
	}
	if (answer->row && !topic->impl)
		answer->row = fastest(table, kind, NULL, answer);
	return answer->row;
}

/* Finds the paragraph @index of these topics. Two topics with the same row give one paragraph. */
static bool answer_among(const struct petal_table *table,
			 const struct petal_topic *topics, unsigned index,
			 struct answer *answer)
{
	for (const struct petal_topic *topic = topics; topic->bench; topic++) {
		bool is_new = answer_topic(table, topic, answer);
		struct answer earlier;

		for (const struct petal_topic *at = topics;
		     is_new && at < topic; at++)
			is_new = !answer_topic(table, at, &earlier) ||
				 earlier.row != answer->row;
		if (is_new && index-- == 0)
			return true;
	}
	return false;
}

static bool answer_find(const struct petal_table *table, unsigned index,
			struct answer *answer)
{
	/* Options may have left out all rows of the program's own topics. */
	static const struct petal_topic any[] = {
		{ .bench = "*" },
		{ .bench = "*", .wait = "sleep" },
		{ .bench = "*", .wait = "spin" },
		{ 0 },
	};

	return answer_among(table,
			    answer_among(table, petal_topics, 0, answer)
				    ? petal_topics
				    : any,
			    index, answer);
}

__attribute__((format(printf, 2, 3))) static void say(char *text,
						      const char *format, ...)
{
	size_t used = strlen(text);
	va_list args;

	va_start(args, format);
	vsnprintf(text + used, PETAL_HEADLINE_BYTES - used, format, args);
	va_end(args);
}

static struct petal_figure figure_of(const struct petal_row *row,
				     enum petal_measure measure)
{
	if (measure == PETAL_MEASURE_RATE)
		return petal_figure(PETAL_UNIT_COUNT, row->msgs_per_s, " ");
	return petal_figure(PETAL_UNIT_NS, cost_of(row, measure), " ");
}

static void say_subject(char *text, const struct petal_row *row,
			enum petal_measure measure)
{
	char label[PETAL_TABLE_LABEL_BYTES];

	petal_table_label(row, label);
	say(text, "With %s processes",
	    strcmp(row->wait, "spin") == 0 ? "spinning" : "sleeping");
	if (row->bytes > 0)
		say(text, " and %" PRIu64 " B", row->bytes);
	if (*label)
		say(text, " (%s)", label);
	if (measure == PETAL_MEASURE_RATE)
		say(text, ", %s moves %s messages a second.", row->impl,
		    figure_of(row, measure).text);
	else
		say(text, ", %s takes %s %s.", row->impl,
		    figure_of(row, measure).text,
		    measure == PETAL_MEASURE_TIME ? "in the median"
						  : "of CPU time");
}

/* The parts of a note are separated by semicolons. */
static void say_noted(char *text, const char *note, const char *words)
{
	const char *part = strstr(note, words);

	while (part > note && part[-1] != ';')
		part--;
	part += strspn(part, " ");
	say(text, "%.*s", (int)strcspn(part, ";"), part);
}

static void say_topic(char *text, const struct answer *answer)
{
	const struct petal_row *row = answer->row;

	for (const char *at = answer->topic->text; *at; at++) {
		if (*at == '#')
			say(text, "%s", figure_of(row, answer->measure).text);
		else if (*at == '@')
			say(text, "%u",
			    row->producers > row->consumers ? row->producers
							    : row->consumers);
		else if (*at == '&')
			say(text, "%s", row->question);
		else if (*at == '$')
			say_noted(text, row->note, answer->topic->noted);
		else
			say(text, "%c", *at);
	}
}

/* Whether a row has times that are paired with the baseline's, round by round. */
static bool is_paired(const struct answer *answer, const struct petal_row *row)
{
	return answer->measure == PETAL_MEASURE_TIME &&
	       row->floor_ratio_min > 0 && petal_table_alike(row, answer->row);
}

static void say_factor(char *text, double factor)
{
	say(text, "%.*f", (factor < 9.95) + (factor < 0.995), factor);
}

/* The range pairs the best round of each side with the worst round of the other. */
static void say_range(char *text, const struct petal_row *slow,
		      const struct petal_row *fast)
{
	say(text, "; range ");
	say_factor(text, slow->floor_ratio_min / fast->floor_ratio_max);
	say(text, " to ");
	say_factor(text, slow->floor_ratio_max / fast->floor_ratio_min);
}

static struct petal_figure p99_of(const struct petal_row *row)
{
	return petal_figure(PETAL_UNIT_NS, (double)row->p99_ns, " ");
}

static void say_against(char *text, const struct answer *answer,
			const struct petal_row *other)
{
	const struct petal_row *row = answer->row;
	enum petal_measure measure = answer->measure;
	bool has_pairs = is_paired(answer, row) && is_paired(answer, other);
	double gain = has_pairs
			      ? other->floor_ratio / row->floor_ratio
			      : cost_of(other, measure) / cost_of(row, measure);
	double factor = gain < 1 ? 1 / gain : gain;

	if (factor < SAME)
		say(text, "about as %s",
		    measure == PETAL_MEASURE_CPU ? "much" : "fast");
	else if (measure == PETAL_MEASURE_CPU)
		say(text, "%.*f times as much", gain > 1 ? 2 : 1, 1 / gain);
	else
		say(text, "%.*f times as %s", factor < 9.95, factor,
		    gain < 1 ? "slow" : "fast");
	say(text, " as %s (%s%s",
	    answer->topic->baseline ? answer->topic->baseline : other->impl,
	    other->floor ? "the baseline, " : "",
	    figure_of(other, measure).text);
	if (has_pairs)
		say(text, ", p99 %s", p99_of(other).text);
	if (has_pairs && row->rounds > 1)
		say_range(text, gain < 1 ? row : other, gain < 1 ? other : row);
	say(text, ")");
}

static const struct petal_row *named(const struct petal_table *table,
				     const struct answer *answer)
{
	for (size_t i = 0; i < table->count; i++) {
		const struct petal_row *row = &table->rows[i];

		if (strcmp(row->impl, answer->topic->against) == 0 &&
		    strcmp(row->question, answer->row->question) == 0 &&
		    strcmp(row->level, answer->row->level) == 0 &&
		    cost_of(row, answer->measure) > 0)
			return row;
	}
	return NULL;
}

/* Returns the number of rows with which the answer is compared. */
static unsigned rivals_of(const struct petal_table *table,
			  const struct answer *answer,
			  const struct petal_row *rivals[4])
{
	const struct petal_topic *topic = answer->topic;
	const struct petal_row *found[4] = { 0 };
	unsigned count = 0;

	if (topic->baseline)
		found[0] = answer->first;
	else if (topic->against)
		found[0] = named(table, answer);
	else
		found[0] = fastest(table, PEER, NULL, answer);
	if (topic->has_bars) {
		found[1] = fastest(table, PEER, "tcp", answer);
		found[2] = fastest(table, PEER, "grpc*", answer);
	}
	found[3] = fastest(table, FLOOR, NULL, answer);
	for (unsigned i = 0; i < 4; i++)
		if (found[i] && found[i] != answer->row &&
		    (i == 0 || found[i] != found[0]))
			rivals[count++] = found[i];
	return count;
}

bool petal_headline(const struct petal_table *table, unsigned index,
		    char text[PETAL_HEADLINE_BYTES])
{
	const struct petal_row *rivals[4];
	struct answer answer;
	unsigned count;

	if (!answer_find(table, index, &answer))
		return false;
	*text = '\0';
	if (answer.topic->text)
		say_topic(text, &answer);
	else
		say_subject(text, answer.row, answer.measure);
	count = rivals_of(table, &answer, rivals);
	for (unsigned i = 0; i < count; i++) {
		say(text, i == 0          ? " That is "
			  : i + 1 < count ? ", "
					  : ", and ");
		say_against(text, &answer, rivals[i]);
	}
	if (count > 0)
		say(text, ".");
	if (is_paired(&answer, answer.row))
		say(text, " The p99 of %s is %s.", answer.row->impl,
		    p99_of(answer.row).text);
	return true;
}

void petal_headline_draw(const struct petal_table *table, unsigned index,
			 FILE *out)
{
	struct answer answer;
	double longest = 0;

	if (!answer_find(table, index, &answer) || !answer.topic->has_bars)
		return;
	for (size_t i = 0; i < table->count; i++)
		if (petal_table_alike(&table->rows[i], answer.row) &&
		    cost_of(&table->rows[i], answer.measure) > longest)
			longest = cost_of(&table->rows[i], answer.measure);
	fputc('\n', out);
	for (size_t i = 0; i < table->count; i++) {
		const struct petal_row *row = &table->rows[i];
		double cost = cost_of(row, answer.measure);

		if (!petal_table_alike(row, answer.row) || cost <= 0)
			continue;
		fprintf(out, "  %-18.18s %8s |", row->impl,
			figure_of(row, answer.measure).text);
		for (int n = (int)(BAR_COLUMNS * cost / longest + 0.5); n > 0;
		     n--)
			fputc('#', out);
		fputs(petal_table_spins_first(row) ? " (spins first)\n" : "\n",
		      out);
	}
}
