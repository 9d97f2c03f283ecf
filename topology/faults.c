/* SPDX-License-Identifier: Apache-2.0 */
#include "topology/faults.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "shm/clock.h"
#include "shm/duration.h"
#include "shm/mix.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))
#define BLANKS " \t\r"
#define ENDS ";\n#"
#define TIME_MAX_NS PETAL_S(1000 * 3600)
#define REORDER_NS PETAL_MS(10)
#define A_TIME "a time of at most 1000h, such as 10ms or 2s"

static const char *const kinds[] = { "delay",  "drop", "repeat", "reorder",
				     "damage", "cut",  "crash" };

/* ---- reading ---- */

struct reader {
	const char *word; /* the present one */
	size_t length;    /* 0: the rule has ended */
};

static void word_next(struct reader *reader)
{
	reader->word += reader->length;
	reader->word += strspn(reader->word, BLANKS);
	reader->length = strcspn(reader->word, BLANKS ENDS);
}

static bool word_is(const struct reader *reader, const char *word)
{
	return strlen(word) == reader->length &&
	       memcmp(word, reader->word, reader->length) == 0;
}

/* This call and the next ones move on only if they return true. */
static bool word_take(struct reader *reader, const char *word)
{
	if (!word_is(reader, word))
		return false;
	word_next(reader);
	return true;
}

/* Reads a decimal number with the suffix @unit, and multiplies it by @scale. */
static bool number_take(struct reader *reader, const char *unit, uint64_t scale,
			uint64_t least, uint64_t most, uint64_t *ret_number)
{
	const char *at = reader->word;
	uint64_t number = 0;

	if (*at < '0' || *at > '9')
		return false;
	for (; *at >= '0' && *at <= '9' && number <= most; at++)
		number = number * 10 + (uint64_t)(*at - '0') * scale;
	if (*at == '.') {
		for (at++; *at >= '0' && *at <= '9' && scale % 10 == 0; at++) {
			scale /= 10;
			number += (uint64_t)(*at - '0') * scale;
		}
	}
	if (number < least || number > most ||
	    !word_is(&(struct reader){ at,
				       reader->length -
					       (size_t)(at - reader->word) },
		     unit))
		return false;
	*ret_number = number;
	word_next(reader);
	return true;
}

static bool time_take(struct reader *reader, uint64_t *ret_ns)
{
	uint64_t ns;

	if (petal_duration_take(reader->word, 0, &ns) !=
		    reader->word + reader->length ||
	    ns > TIME_MAX_NS)
		return false;
	*ret_ns = ns;
	word_next(reader);
	return true;
}

static bool name_take(struct reader *reader, unsigned least_parts,
		      unsigned most_parts,
		      char ret_name[PETAL_FAULT_NAME_BYTES])
{
	const char *word = reader->word;
	unsigned parts = 1;

	if (reader->length == 0 || reader->length >= PETAL_FAULT_NAME_BYTES ||
	    word_is(reader, "at") || word_is(reader, "for") ||
	    word_is(reader, "from") || word_is(reader, "to"))
		return false;
	for (size_t i = 0; i < reader->length; i++) {
		bool is_last = i + 1 == reader->length || word[i + 1] == '@';

		if (word[i] < '!' || word[i] > '~' || strchr("%,", word[i]) ||
		    (word[i] == '*' && !is_last) ||
		    (word[i] == '@' && (i == 0 || is_last)))
			return false;
		parts += word[i] == '@';
	}
	if (parts < least_parts || parts > most_parts)
		return false;
	memcpy(ret_name, word, reader->length);
	word_next(reader);
	return true;
}

/* "to" begins the end of a range if a time follows, and else a receiver. */
static const char *range_read(struct reader *reader, struct petal_fault *fault)
{
	struct reader ahead = *reader;

	fault->most_ns = fault->least_ns;
	if (!word_take(&ahead, "to"))
		return NULL;
	if (!time_take(&ahead, &fault->most_ns))
		return NULL;
	if (fault->most_ns < fault->least_ns) {
		word_next(reader);
		return "a time that is not shorter than the first one";
	}
	*reader = ahead;
	return NULL;
}

enum clause { SHARE, MESSAGE, FROM, TO, TIME, AT, FOR, NO_CLAUSE };

/* A rule has each clause at most once. */
static enum clause clause_of(const struct reader *reader, unsigned allowed,
			     enum petal_fault_kind kind)
{
	static const char *const words[] = { "",   "message", "from", "to",
					     "by", "at",      "for" };
	enum clause clause = MESSAGE;

	while (clause < NO_CLAUSE && !word_is(reader, words[clause]))
		clause++;
	if (reader->word[reader->length - 1] == '%')
		clause = SHARE;
	else if (clause == NO_CLAUSE && kind == PETAL_FAULT_DELAY)
		clause = TIME;
	return allowed & 1u << clause ? clause : NO_CLAUSE;
}

/* This call and the next one return what they have expected, or NULL. */
static const char *clause_read(struct reader *reader, enum clause clause,
			       struct petal_fault *fault)
{
	uint64_t share;

	if (clause == SHARE) {
		if (!number_take(reader, "%", PETAL_FAULT_ALL / 100, 1,
				 PETAL_FAULT_ALL, &share))
			return "a share from 0.0001% to 100%";
		fault->per_million = (uint32_t)share;
		return NULL;
	}
	if (clause != TIME || word_is(reader, "by"))
		word_next(reader);
	switch (clause) {
	case MESSAGE:
		return number_take(reader, "", 1, 1, UINT64_C(1) << 60,
				   &fault->number)
			       ? NULL
			       : "the number of a message, from 1";
	case FROM:
	case TO:
		return name_take(reader, 1, 3,
				 clause == TO ? fault->to : fault->from)
			       ? NULL
			       : "a name such as n2, orders@n2 or stock@till@n2";
	case TIME:
		return time_take(reader, &fault->least_ns)
			       ? range_read(reader, fault)
			       : A_TIME;
	default:
		return time_take(reader,
				 clause == AT ? &fault->at_ns : &fault->for_ns)
			       ? NULL
			       : A_TIME;
	}
}

static const char *rule_read(struct reader *reader, struct petal_fault *fault)
{
	unsigned allowed = 1u << AT | 1u << FOR;
	const char *expected = NULL;

	while (!word_take(reader, kinds[fault->kind])) {
		if (fault->kind++ == PETAL_FAULT_CRASH)
			return "delay, drop, repeat, reorder, damage, cut or crash";
	}
	if (fault->kind == PETAL_FAULT_CUT) {
		if (!name_take(reader, 1, 1, fault->from))
			return "the name of a node";
		if (word_is(reader, fault->from) && !strchr(fault->from, '*'))
			return "another node";
		(void)name_take(reader, 1, 1, fault->to);
	} else if (fault->kind == PETAL_FAULT_CRASH) {
		if (!name_take(reader, 1, 2, fault->to))
			return "PROCESS@NODE or NODE";
	} else {
		allowed |= 1u << SHARE | 1u << MESSAGE | 1u << FROM | 1u << TO;
	}
	if (fault->kind == PETAL_FAULT_REORDER)
		fault->most_ns = REORDER_NS;
	if (fault->kind == PETAL_FAULT_DELAY ||
	    fault->kind == PETAL_FAULT_REORDER)
		allowed |= 1u << TIME;
	while (reader->length && !expected) {
		enum clause clause = clause_of(reader, allowed, fault->kind);

		if (clause == NO_CLAUSE)
			return fault->kind >= PETAL_FAULT_CUT
				       ? "'at TIME' or 'for TIME', each at most once"
				       : "a share such as 5%, 'message N', 'from NAME', 'to NAME', "
					 "'at TIME' or 'for TIME', each at most once";
		allowed &= ~(1u << clause);
		expected = clause_read(reader, clause, fault);
	}
	if (!expected && fault->kind == PETAL_FAULT_DELAY &&
	    allowed & 1u << TIME)
		return A_TIME;
	return expected;
}

static void why_write(const char *rule, const struct reader *reader,
		      const char *expected, char why[PETAL_FAULT_TEXT_BYTES])
{
	size_t length = strcspn(rule, ENDS);
	char found[72] = "ends too early";

	while (length && strchr(BLANKS, rule[length - 1]))
		length--;
	if (reader->length)
		snprintf(found, sizeof(found), "has '%.*s'",
			 (int)(reader->length < 60 ? reader->length : 60),
			 reader->word);
	snprintf(why, PETAL_FAULT_TEXT_BYTES, "the rule '%.*s' %s: expected %s",
		 (int)(length < 200 ? length : 200), rule, found, expected);
	for (; *why; why++) {
		if (*why < ' ' || *why > '~')
			*why = *why == '\t' ? ' ' : '?';
	}
}

int petal_fault_parse(const char **text, struct petal_fault *ret_fault,
		      char ret_why[PETAL_FAULT_TEXT_BYTES])
{
	struct petal_fault fault = { .per_million = PETAL_FAULT_ALL,
				     .for_ns = PETAL_CLOCK_NEVER };
	struct reader reader = { .word = *text };
	const char *rule, *expected;

	for (word_next(&reader); !reader.length; word_next(&reader)) {
		if (!*reader.word)
			return 1;
		reader.length = *reader.word == '#' ? strcspn(reader.word, "\n")
						    : 1;
	}
	rule = reader.word;
	expected = rule_read(&reader, &fault);
	if (expected) {
		why_write(rule, &reader, expected, ret_why);
		return -EINVAL;
	}
	fault.salt = petal_mix(petal_fault_way(fault.from, fault.to) +
			       fault.per_million * 8u + fault.kind) ^
		     petal_mix(petal_mix(fault.least_ns) + fault.most_ns);
	*text = reader.word;
	*ret_fault = fault;
	return 0;
}

/* ---- writing ---- */

/* Each clause has a limit, and their sum fits. So these calls need no size. */
static char *time_write(char *to, const char *before, uint64_t ns)
{
	size_t i = ns ? 1
		      : 3; /* hours, which older routers can read, or seconds */

	while (ns % petal_duration_units[i].ns)
		i++;
	return to + snprintf(to, 32, "%s %" PRIu64 "%s", before,
			     ns / petal_duration_units[i].ns,
			     petal_duration_units[i].name);
}

static char *name_write(char *to, const char *before, const char *name)
{
	return *name ? stpcpy(stpcpy(to, before), name) : to;
}

void petal_fault_format(const struct petal_fault *fault,
			char ret_text[PETAL_FAULT_TEXT_BYTES])
{
	bool has_ways = fault->kind < PETAL_FAULT_CUT;
	bool has_time = fault->kind == PETAL_FAULT_DELAY ||
			(fault->kind == PETAL_FAULT_REORDER &&
			 (fault->least_ns || fault->most_ns != REORDER_NS));
	char *to = stpcpy(ret_text, kinds[fault->kind]);
	struct reader reader = { .word = fault->to };
	uint64_t ns;

	if (fault->per_million != PETAL_FAULT_ALL) {
		to += snprintf(to, 16, " %u.%04u", fault->per_million / 10000,
			       fault->per_million % 10000);
		while (to[-1] == '0')
			to--;
		to = stpcpy(to - (to[-1] == '.'), "%");
	}
	if (has_time)
		to = time_write(to,
				fault->kind == PETAL_FAULT_DELAY ? "" : " by",
				fault->least_ns);
	/* A receiver may have a name like a time. */
	word_next(&reader);
	if (has_time &&
	    (fault->most_ns != fault->least_ns || time_take(&reader, &ns)))
		to = time_write(to, " to", fault->most_ns);
	if (fault->number)
		to += snprintf(to, 32, " message %" PRIu64, fault->number);
	to = name_write(to, has_ways ? " from " : " ", fault->from);
	to = name_write(to, has_ways ? " to " : " ", fault->to);
	if (fault->at_ns)
		to = time_write(to, " at", fault->at_ns);
	if (fault->for_ns != PETAL_CLOCK_NEVER)
		(void)time_write(to, " for", fault->for_ns);
}

/* ---- picking ---- */

/* The length of the last part of the first @length characters. */
static size_t part_length(const char *name, size_t length)
{
	const char *at = memrchr(name, '@', length);

	return at ? (size_t)(name + length - at - 1) : length;
}

bool petal_fault_matches(const char *pattern, const char *name)
{
	size_t left = strlen(pattern), name_left = left ? strlen(name) : 0;

	while (left) {
		size_t part = part_length(pattern, left);
		size_t name_part = part_length(name, name_left);
		size_t fixed = part - (pattern[left - 1] == '*');

		left -= part;
		name_left -= name_part;
		if ((fixed == part ? name_part != part : name_part < fixed) ||
		    memcmp(pattern + left, name + name_left, fixed) != 0)
			return false;
		left -= left != 0;
		name_left -= name_left != 0;
	}
	return true;
}

bool petal_fault_is_for(const struct petal_fault *fault, const char *from,
			const char *to)
{
	return fault->kind < PETAL_FAULT_CUT &&
	       petal_fault_matches(fault->to, to) &&
	       petal_fault_matches(fault->from, from);
}

bool petal_fault_cuts(const struct petal_fault *fault, const char *node,
		      const char *other)
{
	return fault->kind == PETAL_FAULT_CUT && strcmp(node, other) != 0 &&
	       ((petal_fault_matches(fault->from, node) &&
		 petal_fault_matches(fault->to, other)) ||
		(petal_fault_matches(fault->from, other) &&
		 petal_fault_matches(fault->to, node)));
}

uint64_t petal_fault_way(const char *from, const char *to)
{
	uint64_t way = PETAL_MIX_STEP;

	for (; *from; from++)
		way = (way ^ (uint8_t)*from) * PETAL_MIX_STEP;
	for (way = petal_mix(way); *to; to++)
		way = (way ^ (uint8_t)*to) * PETAL_MIX_STEP;
	return petal_mix(way);
}

bool petal_fault_pick(const struct petal_fault *fault, uint64_t seed,
		      uint64_t way, uint64_t number,
		      struct petal_fault_effect *effect)
{
	uint64_t luck, ns;

	if (fault->number && fault->number != number)
		return false;
	luck = petal_mix(petal_mix(petal_mix(seed ^ fault->salt) + way) +
			 number * PETAL_MIX_STEP);
	if (luck % PETAL_FAULT_ALL >= fault->per_million)
		return false;
	luck = petal_mix(luck + PETAL_MIX_STEP);
	ns = fault->least_ns + luck % (fault->most_ns - fault->least_ns + 1);
	effect->is_dropped |= fault->kind == PETAL_FAULT_DROP;
	effect->is_repeated |= fault->kind == PETAL_FAULT_REPEAT;
	effect->delay_ns += fault->kind == PETAL_FAULT_DELAY ? ns : 0;
	effect->aside_ns += fault->kind == PETAL_FAULT_REORDER ? ns : 0;
	if (fault->kind == PETAL_FAULT_DAMAGE)
		effect->damage = luck | 1;
	return true;
}

void petal_fault_damage(const struct petal_fault_effect *effect, void *bytes,
			size_t length)
{
	if (effect->damage && length)
		((uint8_t *)bytes)[(effect->damage >> 4) % length] ^=
			(uint8_t)(1u << (effect->damage >> 1 & 7));
}
