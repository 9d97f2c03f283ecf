/* SPDX-License-Identifier: Apache-2.0 */
/* What a run leaves behind: its verdict, its hash, its faults, and the marks of its diagram. */
#include <stdarg.h>
#include <sys/mman.h>
#include <unistd.h>

#include "topology/sim/private.h"

struct sim_record *record_open(bool is_shared)
{
	struct sim_record *record =
		mmap(NULL, sizeof(*record), PROT_READ | PROT_WRITE,
		     (is_shared ? MAP_SHARED : MAP_PRIVATE) | MAP_ANONYMOUS |
			     MAP_NORESERVE,
		     -1, 0);

	if (record == MAP_FAILED)
		return NULL;
	record->name_count = SIM_NOBODY + 1;
	return record;
}

void record_close(struct sim_record *record)
{
	if (record)
		munmap(record, sizeof(*record));
}

void *sim_grow(void *items, size_t count, size_t item_bytes)
{
	return count & (count - 1)
		       ? items
		       : reallocarray(items, count ? 2 * count : 1, item_bytes);
}

/* The bytes of a printable character, or 0. */
static size_t character_bytes(const uint8_t *at)
{
	static const uint32_t least[] = { 0, 0, 0xa0, 0x800, 0x10000 };
	size_t bytes = at[0] >= 0xf0 ? 4 : at[0] >= 0xe0 ? 3 : 2;
	uint32_t code = at[0] & 0xffu >> bytes;

	if (at[0] < 0xc0)
		return at[0] >= ' ' && at[0] <= '~';
	for (size_t i = 1; i < bytes; i++) {
		if (at[i] >> 6 != 2)
			return 0;
		code = code << 6 | (at[i] & 0x3f);
	}
	return code >= least[bytes] && code <= 0x10ffff &&
			       code >> 11 != 0xd800 >> 11 &&
			       (code | 1) != 0xffff
		       ? bytes
		       : 0;
}

void sim_clean(char *text)
{
	while (*text) {
		size_t bytes = character_bytes((const uint8_t *)text);

		if (!bytes)
			*text = *text == '\n' || *text == '\t' ? ' ' : '?';
		text += bytes ? bytes : 1;
	}
}

uint32_t record_name(struct sim_record *record, const char *name)
{
	for (uint32_t i = 0; i < record->name_count; i++) {
		if (strcmp(record->names[i], name) == 0)
			return i;
	}
	if (record->name_count == SIM_NAMES || strlen(name) >= SIM_NAME_BYTES)
		return SIM_NOBODY;
	strcpy(record->names[record->name_count], name);
	return record->name_count++;
}

static uint32_t label_find(const struct sim_record *record, uint32_t type)
{
	uint32_t i = 0;

	while (i < record->label_count && record->labels[i].type != type)
		i++;
	return i;
}

void petal_sim_label(struct petal_sim *sim, uint32_t type, const char *label)
{
	struct sim_record *record = sim->record;
	uint32_t i = label_find(record, type);

	if (i == SIM_LABELS)
		return;
	record->labels[i].type = type;
	snprintf(record->labels[i].text, sizeof(record->labels[i].text), "%s",
		 label);
	sim_clean(record->labels[i].text);
	record->label_count += i == record->label_count;
}

void record_label(const struct sim_record *record, uint32_t type, char *text,
		  size_t size)
{
	uint32_t i = label_find(record, type);

	if (i < record->label_count)
		snprintf(text, size, "%s", record->labels[i].text);
	else if (type == PETAL_SCHED_STOPPED)
		snprintf(text, size, "STOPPED");
	else
		snprintf(text, size, "type %" PRIu32, type);
}

void petal_sim_describe(struct petal_sim *sim, petal_sim_describer *describe)
{
	sim->describe = describe;
}

void record_fault(struct petal_sim *sim, struct sim_fault fault)
{
	struct sim_outcome *outcome = &sim->record->outcome;

	if (sim->is_child && outcome->fault_count < SIM_FAULTS)
		sim->record->faults[outcome->fault_count] = fault;
	outcome->fault_count++;
}

void record_rule(struct petal_sim *sim, const struct petal_fault *rule,
		 bool has_hit)
{
	struct sim_record *record = sim->record;
	/* A rule stays the same if its times differ from seed to seed. */
	uint64_t key = rule->salt + rule->number;
	uint32_t i = 0;

	if (!sim->is_child)
		return;
	while (i < record->rule_count && record->rules[i].key != key)
		i++;
	if (i == SIM_RULES_MAX)
		return;
	if (i == record->rule_count) {
		record->rules[i].key = key;
		petal_fault_format(rule, record->rules[i].text);
		record->rule_count++;
	}
	record->rules[i].has_hit |= has_hit;
}

void record_hash(struct petal_sim *sim, uint64_t word)
{
	struct sim_outcome *outcome = &sim->record->outcome;

	outcome->hash = petal_mix(outcome->hash +
				  petal_sim_now_ns(sim) * PETAL_MIX_STEP) ^
			word;
	outcome->has_met_plan |= petal_mix(outcome->hash) == sim->plan.hash;
}

uint64_t petal_sim_hash(const struct petal_sim *sim)
{
	return petal_mix(sim->record->outcome.hash);
}

struct sim_mark *record_mark(struct petal_sim *sim, enum sim_mark_kind kind,
			     uint32_t lane)
{
	struct sim_mark *mark;

	if (!sim->is_child)
		return NULL;
	mark = &sim->record
			->marks[sim->record->outcome.mark_count++ % SIM_MARKS];
	*mark = (struct sim_mark){ .kind = kind,
				   .lane = lane,
				   .at_ns = petal_sim_now_ns(sim) };
	return mark;
}

__attribute__((format(printf, 2, 0))) static void
mark_write(struct sim_mark *mark, const char *format, va_list arguments)
{
	if (!mark)
		return;
	vsnprintf(mark->text, sizeof(mark->text), format, arguments);
	sim_clean(mark->text);
}

void record_alarm(struct petal_sim *sim, uint32_t lane, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	mark_write(record_mark(sim, MARK_ALARM, lane), format, arguments);
	va_end(arguments);
}

void petal_sim_note(struct petal_sim *sim, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	mark_write(record_mark(sim, MARK_NOTE, sim->record->outcome.running),
		   format, arguments);
	va_end(arguments);
}

__attribute__((format(printf, 3, 0))) static void
conclude(struct petal_sim *sim, enum sim_verdict verdict, const char *format,
	 va_list arguments)
{
	struct sim_outcome *outcome = &sim->record->outcome;

	if (outcome->verdict != SIM_UNFINISHED)
		return;
	vsnprintf(outcome->why, sizeof(outcome->why), format, arguments);
	sim_clean(outcome->why);
	outcome->kind = petal_fault_way(format, "");
	outcome->now_ns = petal_sim_now_ns(sim);
	outcome->verdict = verdict;
	if (sim->is_child) {
		fflush(NULL);
		_exit(0);
	}
}

void petal_sim_fail(struct petal_sim *sim, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	conclude(sim, SIM_FAILED, format, arguments);
	va_end(arguments);
}

int sim_misuse(struct petal_sim *sim, int err, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	conclude(sim, SIM_MISUSED, format, arguments);
	va_end(arguments);
	return err;
}

int sim_lack(struct petal_sim *sim)
{
	return sim_misuse(sim, -ENOMEM,
			  "there is no memory for the simulation");
}

const char *petal_sim_failure(const struct petal_sim *sim)
{
	const struct sim_outcome *outcome = &sim->record->outcome;

	return outcome->verdict == SIM_UNFINISHED ? NULL : outcome->why;
}
