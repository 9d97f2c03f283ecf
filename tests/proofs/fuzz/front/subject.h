/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TESTS_FUZZ_FRONT_SUBJECT_H
#define PETAL_TESTS_FUZZ_FRONT_SUBJECT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* A parser of untrusted bytes, for engine.c. */
struct subject {
	const char *name;
	/* Gives valid inputs to engine_add(). */
	void (*begin)(void);
	/* @bytes is a block of exactly @length bytes on the heap. Returns whether it is valid. */
	bool (*parse)(const uint8_t *bytes, size_t length);
	const char *const *words; /* for insertion; NULL ends the list */
};

extern const struct subject subject_frame, subject_request, subject_envelope,
	subject_rights, subject_handle, subject_http, subject_mcap;

/* Parses the signature and the body, for two subjects. Returns whether both are valid. */
struct front_http_request;
bool subject_check_http(const struct front_http_request *http);

void engine_add(const void *bytes, size_t length);
/* Reads all bytes, so that the sanitizer sees a pointer or a length that is wrong. */
void engine_touch(const void *bytes, size_t length);
/* Returns a copy on the heap with a NUL behind it, and no further room. */
char *engine_text(const void *bytes, size_t length);

void engine_fail(const char *file, int line, const char *claim);
#define CLAIM(condition) \
	((condition) ? (void)0 : engine_fail(__FILE__, __LINE__, #condition))

#endif
