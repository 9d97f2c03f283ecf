/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/front/actors_request.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define WAIT_S 30u
#define WAIT_MAX_S 3600u
#define PARTS 4u
#define NAME_CHARS \
	"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_"

/* Decodes the part at @at. Return: its end; NULL if it is empty, too long or badly escaped. */
static const char *read_part(const char *at,
			     char ret_part[PETAL_TURN_NAME_MAX + 1])
{
	size_t length = 0;

	for (; strchr("/?", *at) == NULL; at++) {
		char c = *at;

		if (c == '%') {
			if (!isxdigit((uint8_t)at[1]) ||
			    !isxdigit((uint8_t)at[2]))
				return NULL;
			c = (char)strtol((char[]){ at[1], at[2], 0 }, NULL, 16);
			at += 2;
		}
		if (c == '\0' || length == PETAL_TURN_NAME_MAX)
			return NULL;
		ret_part[length++] = c;
	}
	ret_part[length] = '\0';
	return length > 0 ? at : NULL;
}

static bool copy_name(const char *text, size_t length,
		      char ret_name[PETAL_KIND_NAME_MAX + 1])
{
	if (length == 0 || length > PETAL_KIND_NAME_MAX ||
	    strspn(text, NAME_CHARS) < length)
		return false;
	memcpy(ret_name, text, length);
	return true;
}

/* By RFC 7240, unknown and malformed preferences are ignored. */
static void read_preferences(struct front_actors_request *request,
			     const char *at)
{
	for (; *(at += strspn(at, ", \t")) != '\0'; at += strcspn(at, ",")) {
		size_t length = strcspn(at, ",;= \t");
		const char *value = at + length + strspn(at + length, "= \t\"");

		if (length == strlen("respond-async") &&
		    strncasecmp(at, "respond-async", length) == 0 &&
		    request->verb == PETAL_DURABLE_ASK)
			request->verb = PETAL_DURABLE_SEND;
		if (length == strlen("wait") &&
		    strncasecmp(at, "wait", length) == 0 &&
		    isdigit((uint8_t)*value)) {
			uint64_t seconds = strtoull(value, NULL, 10);

			request->wait_ns =
				PETAL_S(MIN(MAX(seconds, 1), WAIT_MAX_S));
		}
	}
}

static unsigned refuse(unsigned status, const char *why, const char **ret_why)
{
	*ret_why = why;
	return status;
}

unsigned front_actors_request_parse(struct front_actors_request *request,
				    const struct front_http_request *http,
				    const char **ret_why)
{
	char ring[PETAL_TURN_NAME_MAX + 1], name[PETAL_TURN_NAME_MAX + 1];
	char *const parts[PARTS] = { ring, request->kind, name,
				     request->method };
	const char *at = http->target + strlen(FRONT_ACTORS_PREFIX) - 1;
	unsigned count = 0;

	/* A dropped Idempotency-Key would let a message take effect twice. */
	if (http->header_count == FRONT_HTTP_HEADERS_MAX)
		return refuse(431, "the request has too many headers", ret_why);
	while (*at == '/' && count < PARTS) {
		at = read_part(at + 1, parts[count++]);
		if (at == NULL)
			return refuse(
				400,
				"each part of the path needs 1 to 255 bytes, "
				"with %XX for special ones, and no %00",
				ret_why);
	}
	if (*at == '/' || count < PARTS - 1)
		return refuse(
			404,
			"the path is not /actors/RING/KIND/NAME[/METHOD], "
			"with %2F for a slash in a name",
			ret_why);
	request->allowed = count == PARTS ? "POST" : "GET, HEAD";
	if (count == PARTS ? strcmp(http->method, "POST") != 0
			   : strcmp(http->method, "GET") != 0 &&
				     strcmp(http->method, "HEAD") != 0)
		return refuse(405,
			      "expected POST /actors/RING/KIND/NAME/METHOD, or "
			      "GET /actors/RING/KIND/NAME",
			      ret_why);
	if (!copy_name(ring, strlen(ring), request->ring) ||
	    !copy_name(request->kind, strcspn(request->kind, "."),
		       request->queue) ||
	    strchr(request->kind, '/') != NULL)
		return refuse(
			400,
			"the names of a ring and of a kind need 1 to 31 letters, "
			"digits, '-' or '_'",
			ret_why);
	stpcpy(stpcpy(stpcpy(request->to, request->kind), "/"), name);
	request->verb = count == PARTS ? PETAL_DURABLE_ASK : PETAL_DURABLE_READ;
	request->wait_ns = PETAL_S(WAIT_S);
	for (unsigned i = 0; i < http->header_count; i++) {
		if (strcasecmp(http->headers[i].name, "Prefer") == 0)
			read_preferences(request, http->headers[i].value);
	}
	return 0;
}
