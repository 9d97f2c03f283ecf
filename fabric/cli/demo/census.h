/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_DEMO_CENSUS_H
#define PETAL_FABRIC_CLI_DEMO_CENSUS_H

#include <jansson.h>
#include <stdint.h>

#include "fabric/cli/demo/stanza.h"

/**
 * DOC: census - the sums of all results
 *
 * Per section: packages, their size and their dependencies. And a digest of
 * all results that does not depend on their order: the sum, modulo 2^256, of
 * the SHA-256 of each result without its number. A sum and not an exclusive or,
 * so that a result counted twice shows.
 */

#define CENSUS_SECTIONS_MAX 4096u
#define CENSUS_DIGEST_BYTES 65u /* as a text */

struct census_section {
	char name[STANZA_NAME_MAX + 1];
	uint64_t packages;
	uint64_t size_kib;
	uint64_t dependencies;
};

struct census {
	uint64_t results;
	uint64_t parse_errors;
	uint64_t digest[4];
	unsigned section_count;
	struct census_section *sections; /* CENSUS_SECTIONS_MAX */
};

/**
 * census_open() - an empty one
 *
 * Return: 0, or -ENOMEM.
 */
int census_open(struct census *ret_census);

void census_close(struct census *census);

/** census_add() - count one result */
void census_add(struct census *census, const struct stanza_result *result);

/** census_digest() - the digest in hexadecimal digits */
void census_digest(const struct census *census,
		   char ret_text[CENSUS_DIGEST_BYTES]);

/** census_sections() - a list of the sections, by falling number of packages */
json_t *census_sections(struct census *census);

#endif
