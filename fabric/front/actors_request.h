/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_FRONT_ACTORS_REQUEST_H
#define PETAL_FABRIC_FRONT_ACTORS_REQUEST_H

#include "actors/durable.h"
#include "fabric/front/http.h"

/*
 * The path and the preferences of a request for a durable actor:
 *
 *    POST /actors/RING/KIND/NAME/METHOD     an ask; a send with "Prefer: respond-async"
 *    GET  /actors/RING/KIND/NAME            a read
 *
 * A slash in a part must be written %2F. Otherwise a stray one would name another actor.
 */

#define FRONT_ACTORS_PREFIX "/actors/"

struct front_actors_request {
	enum petal_durable_verb verb;
	char ring[PETAL_KIND_NAME_MAX + 1];
	char queue[PETAL_KIND_NAME_MAX + 1]; /* the kind, up to its first dot */
	char kind[PETAL_TURN_NAME_MAX + 1];
	char to[2 * (PETAL_TURN_NAME_MAX + 1)]; /* KIND/NAME */
	char method[PETAL_TURN_NAME_MAX + 1];
	const char *allowed; /* the methods of HTTP for this path; NULL: none */
	uint64_t wait_ns;
};

/*
 * Fills @request, which has zeros. It checks only the names that rights depend on, and leaves the
 * others to petal_durable_start(). Return: 0, or a status of HTTP with a sentence in @ret_why.
 */
unsigned front_actors_request_parse(struct front_actors_request *request,
				    const struct front_http_request *http,
				    const char **ret_why);

#endif
