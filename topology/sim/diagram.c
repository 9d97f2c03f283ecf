/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The last marks of a run, as lines for a terminal and as SVG. The picture has a lane for each
 * process. Its rows show the order of events, so its time axis has no scale.
 */
#include "topology/sim/private.h"

/* A long run is shown as the surroundings of its first faults and alarms, and its last marks. */
#define CAUSES 6u /* of each of the two kinds */
#define BEFORE 4u
#define AFTER 14u
#define PRINTED_END 60u
#define DRAWN_END 200u
/* Each message adds at most two arrivals, and each part one gap. */
#define DRAWN (3 * 2 * CAUSES * (BEFORE + AFTER + 2) + DRAWN_END + 1)
#define LEFT 84 /* the column of times */
#define TOP 112
#define ROW 22
#define LETTER 7 /* the width of a character */
#define LANE_MIN 170

static const char style[] =
	"<style>text{font:12px sans-serif;fill:#1f2937}\n"
	".title{font-size:14px;font-weight:bold}.name{font-weight:bold}\n"
	".time{font-size:11px;fill:#6b7280}.note{font-style:italic}\n"
	".halo{fill:#fff;stroke:#fff;stroke-width:4;stroke-linejoin:round}\n"
	"path{fill:none;stroke-width:1.4}</style>\n";

enum colour { PLAIN, TOUCHED, BAD, PALE, COLOURS };

static const char *const colours[COLOURS] = { "#2563eb", "#b45309", "#dc2626",
					      "#9ca3af" };

static const struct sim_mark *mark_at(const struct sim_record *record,
				      uint64_t number)
{
	return &record->marks[number % SIM_MARKS];
}

/* The next arrival of a message behind the mark @after; 0: there is none. */
static uint64_t arrival_find(const struct sim_record *record, uint64_t send,
			     uint64_t after)
{
	for (uint64_t i = after + 1; i < record->outcome.mark_count; i++) {
		if (mark_at(record, i)->kind == MARK_ARRIVAL &&
		    mark_at(record, i)->send == send)
			return i;
	}
	return 0;
}

static bool has(const struct sim_mark *mark, enum petal_fault_kind kind)
{
	return mark->faults >> kind & 1;
}

/* Such as "COMMIT (delayed, repeated)". */
static void caption_write(const struct sim_mark *mark, char ret_text[192])
{
	static const char *const words[] = { "delayed", "lost", "repeated",
					     "held back", "damaged" };
	const char *between = " (";
	char *to = stpcpy(ret_text, mark->text);

	for (unsigned kind = 0; kind < PETAL_FAULT_CUT; kind++) {
		if (has(mark, kind)) {
			to = stpcpy(stpcpy(to, between), words[kind]);
			between = ", ";
		}
	}
	strcpy(to, mark->faults ? ")" : "");
}

static double ms_of(uint64_t ns)
{
	return (double)ns / 1e6;
}

/* Sets the places of the chosen marks from @first on to 1. */
static void excerpt_choose(const struct sim_record *record, uint64_t first,
			   uint64_t end_marks, uint32_t *places)
{
	uint64_t count = record->outcome.mark_count - first;
	uint64_t causes[2] = { 0 };

	for (uint64_t i = 0; i < count; i++) {
		const struct sim_mark *mark = mark_at(record, first + i);

		places[i] |= count - i <= end_marks;
		if ((!mark->faults && mark->kind != MARK_ALARM) ||
		    causes[mark->kind == MARK_ALARM]++ >= CAUSES)
			continue;
		for (uint64_t j = i > BEFORE ? i - BEFORE : 0;
		     j <= i + AFTER && j < count; j++)
			places[j] = 1;
	}
}

/* A record with only the marks to show. Each of its messages keeps its arrivals. */
static struct sim_record *excerpt_make(const struct sim_record *record,
				       uint64_t end_marks)
{
	uint64_t count = record->outcome.mark_count;
	uint64_t first = count > SIM_MARKS ? count - SIM_MARKS : 0;
	uint32_t *places = calloc(count - first + 1, sizeof(*places)), used = 0;
	struct sim_record *excerpt = record_open(false);
	bool has_gap = first > 0;

	if (!places || !excerpt)
		sim_give_up();
	excerpt_choose(record, first, end_marks, places);
	for (uint64_t i = first; i < count; i++) {
		struct sim_mark mark = *mark_at(record, i);

		if (mark.kind == MARK_ARRIVAL) {
			if (mark.send < first || !places[mark.send - first])
				continue;
			mark.send = places[mark.send - first] - 1;
		} else if (!places[i - first]) {
			has_gap = true;
			continue;
		} else if (has_gap) {
			excerpt->marks[used++] = (struct sim_mark){
				.kind = MARK_NOTE,
				.at_ns = mark.at_ns,
				.text = "earlier events are left out"
			};
			has_gap = false;
		}
		excerpt->marks[used++] = mark;
		places[i - first] = used;
	}
	free(places);
	excerpt->outcome = record->outcome;
	excerpt->outcome.mark_count = used;
	memcpy(excerpt->names, record->names,
	       record->name_count * sizeof(record->names[0]));
	return excerpt;
}

void diagram_print(const struct sim_record *whole)
{
	struct sim_record *record = excerpt_make(whole, PRINTED_END);
	uint64_t count = record->outcome.mark_count;
	char caption[192];
	int width = 0;

	for (uint64_t i = 0; i < count; i++) {
		int length =
			(int)strlen(record->names[mark_at(record, i)->lane]);

		width = length > width ? length : width;
	}
	for (uint64_t i = 0; i < count; i++) {
		const struct sim_mark *mark = mark_at(record, i);
		uint64_t arrival = mark->kind == MARK_SEND
					   ? arrival_find(record, i, i)
					   : 0;

		if (mark->kind == MARK_ARRIVAL)
			continue;
		caption_write(mark, caption);
		printf("%10.3f ms  %-*s ", ms_of(mark->at_ns), width,
		       record->names[mark->lane]);
		if (mark->kind == MARK_SEND)
			printf("%s %-*s",
			       arrival                       ? "-->"
			       : has(mark, PETAL_FAULT_DROP) ? "--x"
							     : "...",
			       width, record->names[mark->other]);
		printf(" %s%s", mark->kind == MARK_SEND ? " " : "", caption);
		if (arrival)
			printf(", arrives at %.3f",
			       ms_of(mark_at(record, arrival)->at_ns));
		else if (mark->kind == MARK_SEND &&
			 !has(mark, PETAL_FAULT_DROP))
			printf(", has not arrived");
		putchar('\n');
	}
	record_close(record);
}

/* ---- SVG ---- */

struct picture {
	const struct sim_record *record;
	FILE *file;
	uint32_t lanes[2 * DRAWN + 1], lane_count; /* names */
	int rows[DRAWN];                           /* the y of each mark */
	int lane_width, margin, right, width, bottom;
};

static void text_draw(const struct picture *picture, int x, int y,
		      const char *class, const char *anchor, const char *colour,
		      const char *text)
{
	FILE *file = picture->file;

	fprintf(file, "<text x=\"%d\" y=\"%d\" class=\"%s\" text-anchor=\"%s\"",
		x, y, class, anchor);
	if (colour)
		fprintf(file, " style=\"fill:%s\"\n", colour);
	fputc('>', file);
	for (; *text; text++) {
		if (strchr("<>&", *text))
			fprintf(file, "&#%d;", *text);
		else
			fputc(*text, file);
	}
	fputs("</text>\n", file);
}

static void box_draw(const struct picture *picture, int x, int y,
		     const char *class, const char *fill, const char *colour,
		     const char *text)
{
	int width = (int)strlen(text) * LETTER + 22;

	fprintf(picture->file,
		"<rect x=\"%d\" y=\"%d\" width=\"%d\" height=\"18\" rx=\"4\" fill=\"%s\"/>\n",
		x - width / 2, y - 9, width, fill);
	text_draw(picture, x, y + 4, class, "middle", colour, text);
}

/* SIM_NOBODY is in the middle of all lanes. */
static int x_of(const struct picture *picture, uint32_t name)
{
	for (uint32_t i = 0; i < picture->lane_count; i++) {
		if (picture->lanes[i] == name)
			return LEFT + picture->margin +
			       (int)i * picture->lane_width;
	}
	return (LEFT + picture->right) / 2;
}

/* The lanes have the order of their names in the record. */
static void lane_add(struct picture *picture, uint32_t name)
{
	uint32_t at = 0;

	while (at < picture->lane_count && picture->lanes[at] < name)
		at++;
	if (name == SIM_NOBODY ||
	    (at < picture->lane_count && picture->lanes[at] == name))
		return;
	memmove(&picture->lanes[at + 1], &picture->lanes[at],
		(picture->lane_count++ - at) * sizeof(name));
	picture->lanes[at] = name;
}

static void widen(int *width, const char *text, int margin)
{
	int needed = (int)strlen(text) * LETTER + margin;

	*width = needed > *width ? needed : *width;
}

static bool is_in_last_row(const struct picture *picture, uint64_t count,
			   uint32_t lane)
{
	for (uint64_t i = count;
	     i-- && picture->rows[i] == picture->rows[count - 1];) {
		if (mark_at(picture->record, i)->lane == lane)
			return true;
	}
	return false;
}

/* The messages of a broadcast share a row. So do their arrivals, and the answers. */
static int row_height(const struct picture *picture, uint64_t number)
{
	const struct sim_mark *before = mark_at(picture->record, number - 1);
	const struct sim_mark *mark = mark_at(picture->record, number);

	if (before->at_ns != mark->at_ns || before->kind > MARK_ARRIVAL)
		return ROW + ROW / 2 * (mark->kind == MARK_ARRIVAL);
	if (mark->kind == MARK_ARRIVAL)
		return is_in_last_row(picture, number, mark->lane) ? ROW * 2 / 3
								   : 0;
	if (mark->kind != MARK_SEND || before->lane != mark->lane)
		return ROW;
	if (before->kind == MARK_ARRIVAL)
		return 0;
	return before->faults == mark->faults && before->other != mark->other &&
			       (before->other > mark->lane) ==
				       (mark->other > mark->lane) &&
			       strcmp(before->text, mark->text) == 0
		       ? 0
		       : ROW;
}

static void lay_out(struct picture *picture)
{
	const struct sim_record *record = picture->record;
	char caption[192];
	int y = TOP;

	picture->lane_width = LANE_MIN;
	for (uint64_t i = 0; i < record->outcome.mark_count; i++) {
		const struct sim_mark *mark = mark_at(record, i);

		lane_add(picture, mark->lane);
		lane_add(picture, mark->other);
		caption_write(mark, caption);
		if (mark->kind == MARK_SEND)
			widen(&picture->margin, caption, 12);
		widen(mark->lane ? &picture->lane_width : &picture->width,
		      caption, mark->lane ? 30 : LEFT + 30);
		widen(&picture->lane_width, record->names[mark->lane], 30);
		widen(&picture->lane_width, record->names[mark->other], 30);
		if (i > 0)
			y += row_height(picture, i);
		picture->rows[i] = y;
	}
	picture->bottom = y + 2 * ROW;
	if (picture->margin < picture->lane_width / 2)
		picture->margin = picture->lane_width / 2;
	picture->right = LEFT + 2 * picture->margin +
			 ((int)picture->lane_count - 1) * picture->lane_width;
	picture->right = picture->width = picture->width > picture->right
						  ? picture->width
						  : picture->right;
	widen(&picture->width, record->outcome.why,
	      100 + (int)strlen(record->outcome.why) * 3 / 2);
}

static void arrow_draw(const struct picture *picture, const int from[2], int x,
		       int y, enum colour colour, bool has_arrived)
{
	fprintf(picture->file, "<path d=\"M%d %dL%d %d\" stroke=\"%s\" ",
		from[0], from[1], x, y, colours[colour]);
	if (has_arrived)
		fprintf(picture->file, "marker-end=\"url(#head%d)\"/>\n",
			colour);
	else
		fputs("stroke-dasharray=\"5 3\"/>\n", picture->file);
	if (colour == BAD)
		fprintf(picture->file,
			"<path d=\"M%d %dl10 10m0 -10l-10 10\" stroke=\"%s\" "
			"style=\"stroke-width:2.5\"/>\n",
			x - 5, y - 5, colours[BAD]);
}

static enum colour colour_of(const struct sim_mark *mark)
{
	return has(mark, PETAL_FAULT_DROP) ? BAD
	       : mark->faults              ? TOUCHED
					   : PLAIN;
}

static void message_draw(const struct picture *picture, uint64_t send)
{
	const struct sim_mark *mark = mark_at(picture->record, send);
	const int from[] = { x_of(picture, mark->lane), picture->rows[send] };
	int x = x_of(picture, mark->other);
	uint64_t arrival = arrival_find(picture->record, send, send);

	if (!arrival)
		arrow_draw(picture, from, x + (x > from[0] ? -24 : 24),
			   from[1] + ROW / 2,
			   has(mark, PETAL_FAULT_DROP) ? BAD : PALE, false);
	for (; arrival; arrival = arrival_find(picture->record, send, arrival))
		arrow_draw(picture, from, x, picture->rows[arrival],
			   colour_of(mark), true);
	fprintf(picture->file,
		"<circle cx=\"%d\" cy=\"%d\" r=\"2.5\" fill=\"%s\"/>\n",
		from[0], from[1], colours[colour_of(mark)]);
}

static void words_draw(const struct picture *picture, uint64_t number)
{
	const struct sim_mark *mark = mark_at(picture->record, number);
	int x = x_of(picture, mark->lane), y = picture->rows[number];
	bool goes_right = x_of(picture, mark->other) > x;
	char text[192];

	if (number == 0 ||
	    mark_at(picture->record, number - 1)->at_ns != mark->at_ns) {
		snprintf(text, sizeof(text), "%.3f", ms_of(mark->at_ns));
		text_draw(picture, LEFT - 12, y + 4, "time", "end", NULL, text);
	}
	caption_write(mark, text);
	if (mark->lane == SIM_NOBODY)
		fprintf(picture->file,
			"<path d=\"M%d %dH%d\" stroke=\"%s\" stroke-dasharray=\"2 4\"/>\n",
			LEFT, y, picture->right - 8, colours[PALE]);
	if (mark->kind == MARK_NOTE)
		box_draw(picture, x, y, "note", "#fef9c3", NULL, text);
	if (mark->kind == MARK_ALARM)
		box_draw(picture, x, y, "name", "#fee2e2", colours[BAD], text);
	if (mark->kind != MARK_SEND)
		return;
	/* The label stands on the side where its arrow is not. */
	x += goes_right ? -8 : 8;
	text_draw(picture, x, y + 4, "halo", goes_right ? "end" : "start", NULL,
		  text);
	text_draw(picture, x, y + 4, "label", goes_right ? "end" : "start",
		  mark->faults ? colours[colour_of(mark)] : NULL, text);
}

static void frame_draw(const struct picture *picture, uint64_t seed)
{
	const struct sim_outcome *outcome = &picture->record->outcome;
	FILE *file = picture->file;
	char text[PETAL_FAULT_TEXT_BYTES + 32];

	fprintf(file,
		"<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"%d\" "
		"height=\"%d\">\n%s<rect width=\"100%%\" height=\"100%%\" fill=\"#fff\"/>\n",
		picture->width, picture->bottom + ROW, style);
	for (int i = 0; i < BAD; i++)
		fprintf(file,
			"<marker id=\"head%d\" markerWidth=\"7\" markerHeight=\"6\" "
			"refX=\"7\" refY=\"3\" orient=\"auto\">\n<polygon points=\"0,0 7,3 "
			"0,6\" fill=\"%s\"/></marker>\n",
			i, colours[i]);
	snprintf(text, sizeof(text), "%s%s",
		 outcome->why[0] ? "Failed: " : "The run has passed",
		 outcome->why);
	text_draw(picture, 16, 26, "title", "start",
		  outcome->why[0] ? colours[BAD] : NULL, text);
	snprintf(text, sizeof(text), "seed %" PRIu64 ", faults: %zu", seed,
		 outcome->fault_count);
	text_draw(picture, 16, 46, "time", "start", NULL, text);
	text_draw(picture, LEFT - 12, TOP - 32, "time", "end", NULL, "ms");
	for (uint32_t i = 0; i < picture->lane_count; i++) {
		int x = x_of(picture, picture->lanes[i]);

		fprintf(file, "<path d=\"M%d %dV%d\" stroke=\"#d1d5db\"/>\n", x,
			TOP - 36, picture->bottom);
		box_draw(picture, x, TOP - 36, "name", "#e5e7eb", NULL,
			 picture->record->names[picture->lanes[i]]);
	}
}

void diagram_write(const struct sim_record *whole, uint64_t seed, FILE *file)
{
	struct sim_record *record = excerpt_make(whole, DRAWN_END);
	const struct sim_outcome *outcome = &record->outcome;
	uint64_t count = outcome->mark_count;
	struct picture picture = { .record = record,
				   .file = file,
				   .width = 320 };
	char text[32];

	lane_add(&picture, outcome->running);
	lay_out(&picture);
	frame_draw(&picture, seed);
	for (uint64_t i = 0; i < count; i++) {
		if (mark_at(record, i)->kind == MARK_SEND)
			message_draw(&picture, i);
	}
	for (uint64_t i = 0; i < count; i++)
		words_draw(&picture, i);
	if (outcome->why[0]) {
		snprintf(text, sizeof(text), "%.3f", ms_of(outcome->now_ns));
		text_draw(&picture, LEFT - 12, picture.bottom + 4, "time",
			  "end", NULL, text);
		fprintf(file, "<path d=\"M%d %dH%d\" stroke=\"%s\"/>\n", LEFT,
			picture.bottom, picture.right - 8, colours[BAD]);
		box_draw(&picture, x_of(&picture, outcome->running),
			 picture.bottom, "name", colours[BAD], "#fff",
			 "the run fails");
	}
	fputs("</svg>\n", file);
	record_close(record);
}
