/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/demo/census.h"

#include <errno.h>
#include <stdbool.h>
#include <stdckdint.h>
#include <stdlib.h>
#include <string.h>

#include <sodium.h>

int census_open(struct census *ret_census)
{
	memset(ret_census, 0, sizeof(*ret_census));
	ret_census->sections =
		calloc(CENSUS_SECTIONS_MAX, sizeof(*ret_census->sections));
	return ret_census->sections == NULL ? -ENOMEM : 0;
}

void census_close(struct census *census)
{
	free(census->sections);
	memset(census, 0, sizeof(*census));
}

static void add_digest(struct census *census, const struct stanza_result *r)
{
	uint8_t bytes[STANZA_RESULT_BYTES_MAX], hash[32];
	struct stanza_result nameless = *r;
	unsigned carry = 0;
	uint64_t lane;

	nameless.number = 0;
	crypto_hash_sha256(hash, bytes, stanza_result_write(&nameless, bytes));
	for (unsigned i = 0; i < 4; i++) {
		unsigned long long sum;
		bool over;

		memcpy(&lane, hash + 8 * i, sizeof(lane));
		over = ckd_add(&sum, census->digest[i], lane);
		over |= ckd_add(&sum, sum, carry);
		census->digest[i] = sum;
		carry = over;
	}
}

/* The last row takes what there is no room for. */
static struct census_section *section_of(struct census *census,
					 const char *name)
{
	if (name[0] == '\0')
		name = "(none)";
	for (unsigned i = 0; i < census->section_count; i++) {
		if (strcmp(census->sections[i].name, name) == 0)
			return &census->sections[i];
	}
	if (census->section_count == CENSUS_SECTIONS_MAX)
		return &census->sections[CENSUS_SECTIONS_MAX - 1];
	if (census->section_count == CENSUS_SECTIONS_MAX - 1)
		name = "(all others)";
	strcpy(census->sections[census->section_count].name, name);
	return &census->sections[census->section_count++];
}

void census_add(struct census *census, const struct stanza_result *r)
{
	struct census_section *section;

	census->results++;
	census->parse_errors += r->parse_error;
	add_digest(census, r);
	if (r->parse_error)
		return;
	section = section_of(census, r->section);
	section->packages++;
	section->size_kib += r->size_kib;
	section->dependencies += r->dependencies;
}

static int by_packages(const void *a, const void *b)
{
	const struct census_section *x = a, *y = b;

	if (x->packages != y->packages)
		return x->packages < y->packages ? 1 : -1;
	return strcmp(x->name, y->name);
}

void census_digest(const struct census *census,
		   char ret_text[CENSUS_DIGEST_BYTES])
{
	uint8_t bytes[32];

	/* Most significant first, as people write numbers. */
	for (unsigned i = 0; i < 32; i++)
		bytes[i] = (uint8_t)(census->digest[3 - i / 8] >>
				     (56 - 8 * (i % 8)));
	sodium_bin2hex(ret_text, CENSUS_DIGEST_BYTES, bytes, sizeof(bytes));
}

json_t *census_sections(struct census *census)
{
	json_t *sections = json_array();

	qsort(census->sections, census->section_count,
	      sizeof(*census->sections), by_packages);
	for (unsigned i = 0; i < census->section_count; i++) {
		const struct census_section *s = &census->sections[i];

		/* A name may hold bytes that are no UTF-8: JSON has none. */
		json_t *name = json_string(s->name);

		json_array_append_new(
			sections,
			json_pack("{s:o, s:I, s:I, s:I}", "section",
				  name != NULL ? name : json_string("?"),
				  "packages", (json_int_t)s->packages,
				  "size_kib", (json_int_t)s->size_kib,
				  "dependencies", (json_int_t)s->dependencies));
	}
	return sections;
}
