/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Mutates valid inputs, and keeps each mutant that reaches new code of the parsers. The compiler
 * calls __sanitizer_cov_trace_pc() in each block of the product's sources. The same seed and the
 * same program give the same inputs.
 *
 *    parsers SUBJECT SEED INPUTS
 */
#include <inttypes.h>
#include <jansson.h>
#include <sanitizer/common_interface_defs.h>
#include <sanitizer/lsan_interface.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/proofs/fuzz/front/subject.h"

#define INPUT_MAX 20000u
#define KEPT_MAX 4096u
#define EDGES 65536u

struct input {
	uint8_t *bytes;
	size_t length;
};

static struct input kept[KEPT_MAX], present;
static unsigned kept_count, edge_count;
static uint8_t is_seen[EDGES];
static uintptr_t last_block;
static uint64_t state;

void __sanitizer_cov_trace_pc(void); /* NOLINT: the compiler's name */
void __sanitizer_cov_trace_pc(void)  /* NOLINT */
{
	uintptr_t block =
		(uintptr_t)__builtin_return_address(0) - (uintptr_t)engine_add;
	uint8_t *edge = &is_seen[(block ^ last_block * 31) % EDGES];

	edge_count += !*edge;
	*edge = 1;
	last_block = block;
}

/* SplitMix64. */
static uint64_t below(uint64_t end)
{
	uint64_t z = state += UINT64_C(0x9e3779b97f4a7c15);

	z = (z ^ z >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
	z = (z ^ z >> 27) * UINT64_C(0x94d049bb133111eb);
	return (z ^ z >> 31) % end;
}

char *engine_text(const void *bytes, size_t length)
{
	char *text = calloc(1, length + 1);

	return memcpy(text, bytes, length);
}

void engine_add(const void *bytes, size_t length)
{
	if (kept_count < KEPT_MAX)
		kept[kept_count++] =
			(struct input){ (uint8_t *)engine_text(bytes, length),
					length };
}

void engine_touch(const void *bytes, size_t length)
{
	static volatile uint8_t last;

	for (size_t i = 0; i < length; i++)
		last = ((const uint8_t *)bytes)[i];
	(void)last;
}

static void show_input(void)
{
	fputs("parsers: the input was \"", stderr);
	for (size_t i = 0; i < present.length; i++) {
		uint8_t c = present.bytes[i];

		fprintf(stderr,
			c >= ' ' && c <= '~' && c != '"' && c != '\\'
				? "%c"
				: "\\%03o",
			c);
	}
	fputs("\"\n", stderr);
}

void engine_fail(const char *file, int line, const char *claim)
{
	fprintf(stderr, "parsers: %s:%d: expected %s\n", file, line, claim);
	show_input();
	_Exit(1);
}

/* Mutations. */

static void insert(struct input *input, size_t at, const void *bytes,
		   size_t length)
{
	if (input->length + length > INPUT_MAX)
		return;
	memmove(input->bytes + at + length, input->bytes + at,
		input->length - at);
	memcpy(input->bytes + at, bytes, length);
	input->length += length;
}

static void set_number(struct input *input, size_t at)
{
	size_t width = (size_t)1 << below(4);
	uint64_t number =
		below(2) ? below(300)
			 : (UINT64_C(1) << below(8 * width) << 1) - below(10);

	at -= at % width;
	if (at + width <= input->length)
		memcpy(input->bytes + at, &number, width);
}

static void mutate(struct input *input, const struct subject *subject,
		   size_t word_count)
{
	const struct input *other = &kept[below(kept_count)];
	size_t at = below(input->length + 1), left = input->length - at;
	size_t from = below(other->length + 1);
	size_t piece = below(below(4) ? 16 : 256);
	const char *word;

	switch (below(8)) {
	case 0:
		if (left > 0)
			input->bytes[at] ^= (uint8_t)(1u << below(8));
		break;
	case 1:
		if (left > 0)
			input->bytes[at] = (uint8_t)below(256);
		break;
	case 2:
		set_number(input, at);
		break;
	case 3:
		piece = piece < left && below(8) ? piece : left;
		memmove(input->bytes + at, input->bytes + at + piece,
			left - piece);
		input->length -= piece;
		break;
	case 4:
	case 5:
		piece = piece < other->length - from ? piece
						     : other->length - from;
		for (uint64_t n = below(16) ? 1 : below(300); n > 0; n--)
			insert(input, at, other->bytes + from, piece);
		break;
	default:
		if (word_count == 0) {
			set_number(input, at);
			break;
		}
		word = subject->words[below(word_count)];
		insert(input, at, word, strlen(word));
	}
}

static bool try(const struct subject *subject, const struct input *input)
{
	bool is_valid;

	present.bytes = malloc(input->length + (input->length == 0));
	present.length = input->length;
	memcpy(present.bytes, input->bytes, input->length);
	last_block = 0;
	is_valid = subject->parse(present.bytes, present.length);
	free(present.bytes);
	present.length = 0;
	return is_valid;
}

/* This subject shows that a run can fail. It trusts a length. */

static void begin_planted(void)
{
	engine_add("\3abc", 4);
}

static bool parse_planted(const uint8_t *bytes, size_t length)
{
	if (length > 0 && bytes[0] <= length)
		engine_touch(bytes + 1, bytes[0]);
	return true;
}

static const struct subject *find(const char *name)
{
	static const struct subject planted = { "planted", begin_planted,
						parse_planted, NULL };
	const struct subject *all[] = { &subject_frame,    &subject_request,
					&subject_envelope, &subject_rights,
					&subject_handle,   &subject_http,
					&subject_mcap,     &planted };

	for (size_t i = 0; i < sizeof(all) / sizeof(all[0]); i++) {
		if (strcmp(all[i]->name, name) == 0)
			return all[i];
	}
	return NULL;
}

int main(int argc, char **argv)
{
	const struct subject *subject = argc == 4 ? find(argv[1]) : NULL;
	static uint8_t bytes[INPUT_MAX];
	uint64_t inputs, valid = 0;
	size_t word_count = 0;

	if (subject == NULL) {
		fputs("parsers: expected SUBJECT SEED INPUTS\n", stderr);
		return 2;
	}
	state = strtoull(argv[2], NULL, 10);
	inputs = strtoull(argv[3], NULL, 10);
	json_object_seed(1);
	__sanitizer_set_death_callback(show_input);
	while (subject->words != NULL && subject->words[word_count] != NULL)
		word_count++;
	subject->begin();
	for (unsigned i = 0; i < kept_count; i++)
		CLAIM(try(subject, &kept[i]));
	for (uint64_t i = 0; i < inputs; i++) {
		const struct input *from = &kept[below(kept_count)];
		struct input input = { memcpy(bytes, from->bytes, from->length),
				       from->length };
		unsigned edges = edge_count;

		for (uint64_t n = 1 + below(below(2) ? 2 : 8); n > 0; n--)
			mutate(&input, subject, word_count);
		valid += try(subject, &input);
		if (edge_count > edges)
			engine_add(input.bytes, input.length);
	}
	__lsan_do_leak_check();
	printf("{\"tried\": %" PRIu64 ", \"failed\": 0, \"valid\": %" PRIu64
	       ", \"edges\": %u}\n",
	       inputs, valid, edge_count);
	return 0;
}
