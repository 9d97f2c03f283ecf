/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A saved run is a text. Each fault is a rule of topology/faults.h for a single message, which is
 * counted among those of its type. So a program can get new types, and its files still fit.
 *
 *    petalith run 1
 *    seed 17
 *    hash 6c1f00d2a8be4471
 *    type 3: drop message 1 from a@n1 to b@n2
 *    crash b@n2 at 1s
 *    end
 */
#include <ctype.h>
#include <sys/stat.h>

#include "topology/sim/private.h"

#define FIRST_LINE "petalith run 1"

void fault_write(const struct sim_record *record, const struct sim_fault *fault,
		 char ret_line[SIM_LINE_BYTES])
{
	struct petal_fault rule = { .kind = fault->kind,
				    .per_million = PETAL_FAULT_ALL,
				    .for_ns = PETAL_CLOCK_NEVER };
	char text[PETAL_FAULT_TEXT_BYTES], label[32];

	strcpy(rule.from, record->names[fault->from]);
	strcpy(rule.to, record->names[fault->to]);
	if (fault->kind >= PETAL_FAULT_CUT) {
		rule.at_ns = fault->number;
		rule.for_ns = fault->ns;
		petal_fault_format(&rule, ret_line);
		return;
	}
	rule.number = fault->number;
	rule.least_ns = rule.most_ns = fault->ns;
	petal_fault_format(&rule, text);
	record_label(record, fault->type, label, sizeof(label));
	snprintf(ret_line, SIM_LINE_BYTES, "type %" PRIu32 ": %s  # %s",
		 fault->type, text, label);
	if (strncmp(label, "type ", 5) == 0)
		strchr(ret_line, '#')[-2] = 0;
}

void file_write(const struct sim_record *record, uint64_t seed, FILE *file)
{
	const struct sim_outcome *outcome = &record->outcome;
	char line[SIM_LINE_BYTES];

	fprintf(file,
		FIRST_LINE "\n# %s\n%sseed %" PRIu64 "\nhash %016" PRIx64 "\n",
		outcome->why, record->comments ? record->comments : "", seed,
		petal_mix(outcome->hash));
	for (size_t i = 0; i < outcome->fault_count; i++) {
		fault_write(record, &record->faults[i], line);
		fprintf(file, "%s\n", line);
	}
	fputs("end\n", file);
}

/* Reads "WORD NUMBER". Return: the text behind it, or NULL. */
static const char *number_read(const char *line, const char *word, int base,
			       uint64_t *ret_number)
{
	size_t length = strlen(word);
	char *end;

	if (strncmp(line, word, length) != 0 ||
	    !isxdigit((unsigned char)line[length]))
		return NULL;
	errno = 0;
	*ret_number = strtoull(line + length, &end, base);
	return errno || end == line + length ? NULL : end;
}

static bool is_one_process(const char *name)
{
	return strchr(name, '@') && strchr(name, '@') == strrchr(name, '@') &&
	       !strchr(name, '*');
}

/* Return: what is wrong, or NULL. */
static const char *fault_read(struct sim_record *record, const char *line,
			      struct sim_fault *fault,
			      char why[PETAL_FAULT_TEXT_BYTES])
{
	uint64_t type = 0;
	const char *rest = number_read(line, "type ", 10, &type);
	bool has_type = rest && *rest == ':' && type < PETAL_RECORD_TYPE_OURS;
	struct petal_fault rule;
	int err;

	line = has_type ? rest + 1 : line;
	err = petal_fault_parse(&line, &rule, why);
	if (err < 0)
		return why;
	if (err || *line || has_type != (rule.kind < PETAL_FAULT_CUT) ||
	    (has_type &&
	     (!rule.number || rule.per_million != PETAL_FAULT_ALL ||
	      rule.least_ns != rule.most_ns || rule.at_ns ||
	      rule.for_ns != PETAL_CLOCK_NEVER || !is_one_process(rule.from) ||
	      !is_one_process(rule.to))))
		return "expected one cut, one crash, or a fault such as 'type 3: "
		       "drop message 1 from a@n1 to b@n2'";
	*fault = (struct sim_fault){
		.kind = rule.kind,
		.from = record_name(record, rule.from),
		.to = record_name(record, rule.to),
		.type = (uint32_t)type,
		.number = has_type ? rule.number : rule.at_ns,
		.ns = has_type ? rule.least_ns : rule.for_ns,
	};
	return NULL;
}

enum part { PART_HEAD, PART_SEED, PART_HASH, PART_FAULTS, PART_OVER };

struct reader {
	struct sim_record *record;
	struct sim_plan *plan;
	enum part part;
	char why[PETAL_FAULT_TEXT_BYTES];
};

/* Return: what is wrong, or NULL. */
static const char *line_read(struct reader *reader, const char *line)
{
	struct sim_faults *faults = &reader->plan->faults;
	const char *rest;
	struct sim_fault *at;

	switch (reader->part++) {
	case PART_HEAD:
		return strcmp(line, FIRST_LINE) == 0 ? NULL
						     : "expected '" FIRST_LINE
						       "'";
	case PART_SEED:
		rest = number_read(line, "seed ", 10, &reader->plan->seed);
		return rest && !*rest ? NULL : "expected 'seed NUMBER'";
	case PART_HASH:
		rest = number_read(line, "hash ", 16, &reader->plan->hash);
		return rest && !*rest
			       ? NULL
			       : "expected 'hash' and 16 hexadecimal digits";
	case PART_FAULTS:
		break;
	default:
		return "expected nothing behind the line 'end'";
	}
	if (strcmp(line, "end") == 0)
		return NULL;
	reader->part = PART_FAULTS;
	at = faults->count < SIM_FAULTS
		     ? sim_grow(faults->at, faults->count, sizeof(*at))
		     : NULL;
	if (!at)
		return "expected fewer faults";
	faults->at = at;
	return fault_read(reader->record, line, &at[faults->count++],
			  reader->why);
}

bool file_read(struct sim_record *record, const char *path,
	       struct sim_plan *ret_plan)
{
	struct reader reader = { .record = record, .plan = ret_plan };
	FILE *file = fopen(path, "re");
	const char *why = NULL;
	char line[2 * SIM_LINE_BYTES];
	size_t number = 0;

	*ret_plan = (struct sim_plan){ .mode = SIM_REPLAY };
	while (file && !why && fgets(line, sizeof(line), file)) {
		bool is_whole = strchr(line, '\n') || feof(file);
		size_t length = strcspn(line, "#");
		bool has_returns = number == 0 &&
				   line[strcspn(line, "\r\n")] == '\r' &&
				   !strstr(line, "\r\n");

		number++;
		while (length && isspace((unsigned char)line[length - 1]))
			length--;
		line[length] = 0;
		if (has_returns)
			why = "the lines end with a carriage return alone, expected LF or CRLF";
		else if (!is_whole)
			why = "expected a shorter line of text";
		else if (length)
			why = line_read(&reader, line);
	}
	if (!file || ferror(file))
		sim_say("cannot read '%s': %s", path, strerror(errno));
	else if (why)
		sim_say("line %zu of '%s' is damaged: %s", number, path, why);
	else if (reader.part != PART_OVER)
		sim_say("'%s' is not complete: expected a saved run with the last line 'end'",
			path);
	if (file)
		fclose(file);
	return !why && reader.part == PART_OVER;
}

char *file_comments(const struct sim_record *record, const char *path)
{
	struct stat status;
	/* A FIFO cannot be read twice. */
	FILE *file = stat(path, &status) == 0 && S_ISREG(status.st_mode)
			     ? fopen(path, "re")
			     : NULL;
	char line[2 * SIM_LINE_BYTES], label[32], *text = NULL;
	size_t size;
	FILE *comments = open_memstream(&text, &size);

	while (file && comments && fgets(line, sizeof(line), file)) {
		char *comment = strchr(line, '#');
		const char *own = record->outcome.why;
		uint64_t type;

		if (!comment)
			continue;
		comment[strcspn(comment, "\r\n")] = 0;
		if (number_read(line, "type ", 10, &type)) {
			record_label(record, (uint32_t)type, label,
				     sizeof(label));
			own = label;
		}
		if (comment[1] != ' ' || strcmp(comment + 2, own) != 0)
			fprintf(comments, "%s\n", comment);
	}
	if (file)
		fclose(file);
	if (!comments || fclose(comments))
		sim_give_up();
	return text;
}
