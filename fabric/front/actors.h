/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_FRONT_ACTORS_H
#define PETAL_FABRIC_FRONT_ACTORS_H

struct front;
struct front_http;
struct front_parts;

/* Serves durable actors by HTTP, as docs/reference/http.md says. Return: 0, -ENOMEM or -ENOSPC. */
int front_actors_open(struct front *front, const struct front_parts *parts,
		      struct front_http *http);

#endif
