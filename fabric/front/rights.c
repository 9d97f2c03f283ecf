/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/front/rights.h"

#include <string.h>

#include "fabric/log/hash_slots.h"

#define SQS "sqs:"
#define PATTERN_MAX 128u
#define NAME_CHARS                                             \
	"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ" \
	"0123456789-_.*"

/* A queue of a ring, or of SQS if @ring is NULL. */
struct subject {
	const char *ring, *queue;
	bool is_any_queue;
};

static bool is_sqs(const char *pattern)
{
	return strncmp(pattern, SQS, strlen(SQS)) == 0;
}

bool front_rights_is_pattern(const char *pattern)
{
	const char *name = is_sqs(pattern) ? pattern + strlen(SQS) : pattern;
	size_t length = strspn(name, NAME_CHARS);

	if (length > 0 && name == pattern && name[length] == '/') {
		name += length + 1;
		length = strspn(name, NAME_CHARS);
	}
	return length > 0 && name[length] == '\0' &&
	       strlen(pattern) <= PATTERN_MAX;
}

/* After a mismatch only the last star takes more, so the time is quadratic at most. */
static bool matches(const char *pattern, const char *end, const char *name)
{
	const char *star = NULL, *taken = NULL;

	while (*name != '\0') {
		if (pattern < end && *pattern == '*') {
			star = ++pattern;
			taken = name;
		} else if (pattern < end && *pattern == *name) {
			pattern++;
			name++;
		} else if (star != NULL) {
			pattern = star;
			name = ++taken;
		} else {
			return false;
		}
	}
	while (pattern < end && *pattern == '*')
		pattern++;
	return pattern == end;
}

static bool covers(const char *pattern, const struct subject *subject)
{
	const char *end = strchr(pattern, '\0'),
		   *slash = strchrnul(pattern, '/');

	if (strcmp(pattern, "*") == 0)
		return true;
	if (is_sqs(pattern) || subject->ring == NULL)
		return is_sqs(pattern) && subject->ring == NULL &&
		       matches(pattern + strlen(SQS), end, subject->queue);
	if (!matches(pattern, slash, subject->ring))
		return false;
	if (slash == end || subject->is_any_queue)
		return true;
	return subject->queue == NULL ? strcmp(slash, "/*") == 0
				      : matches(slash + 1, end, subject->queue);
}

static bool allow(const json_t *rights, unsigned wanted,
		  const struct subject *subject)
{
	for (unsigned right = 0; right < FRONT_RIGHTS; right++) {
		const json_t *list =
			json_object_get(rights, front_right_names[right]);

		if ((wanted & 1u << right) == 0)
			continue;
		for (size_t i = 0; i < json_array_size(list); i++) {
			const char *pattern =
				json_string_value(json_array_get(list, i));

			if (pattern != NULL && covers(pattern, subject))
				return true;
		}
	}
	return false;
}

/* A shard has the rights of its ring. */
static const char *ring_of(const char *name, char whole[PETAL_QUEUE_NAME_BYTES])
{
	return petal_lanes_ring(name, whole) != 0 ? whole : name;
}

bool front_rights_allow(const json_t *rights, unsigned wanted, const char *ring,
			const char *queue)
{
	char whole[PETAL_QUEUE_NAME_BYTES];
	struct petal_lanes lanes;

	return ring != NULL &&
	       (queue == NULL || !petal_lanes_read(queue, &lanes)) &&
	       allow(rights, wanted,
		     &(struct subject){ ring_of(ring, whole), queue, false });
}

bool front_rights_allow_ring(const json_t *rights, const char *ring)
{
	char whole[PETAL_QUEUE_NAME_BYTES];

	return ring != NULL &&
	       allow(rights, FRONT_ANY,
		     &(struct subject){ ring_of(ring, whole), NULL, true });
}

bool front_rights_allow_sqs(const json_t *rights, unsigned wanted,
			    const char *name)
{
	return allow(rights, wanted, &(struct subject){ NULL, name, false });
}

static bool is_among(const char *op, const char *const *ops)
{
	while (*ops != NULL && strcmp(op, *ops) != 0)
		ops++;
	return *ops != NULL;
}

static bool watches(const json_t *rights)
{
	return json_array_size(json_object_get(rights, "watch")) > 0;
}

static const char *text_of(const json_t *object, const char *key)
{
	const char *text = json_string_value(json_object_get(object, key));

	return text != NULL ? text : "";
}

const char *front_rights_lacked_source(const json_t *rights,
				       const json_t *request)
{
	const char *op = text_of(request, "op"),
		   *ring = text_of(request, "name");
	const char *source = text_of(request, "queue");
	const json_t *queues = json_object_get(request, "queues"), *queue;
	size_t i;

	if (strcmp(op, "queue-follow") == 0 &&
	    !front_rights_allow(rights, FRONT_TAKE, ring, source))
		return source;
	if (strcmp(op, "ring-create") != 0)
		return NULL;
	json_array_foreach (queues, i, queue) {
		size_t follows = (size_t)json_integer_value(
			json_object_get(queue, "follows"));

		source = text_of(json_array_get(queues, follows - 1), "name");
		if (follows != 0 &&
		    !front_rights_allow(rights, FRONT_TAKE, ring, source))
			return source;
	}
	return NULL;
}

bool front_rights_allow_request(const json_t *rights, const json_t *request)
{
	static const char *const reads[] = { "ring-of", "ring-count", "times",
					     NULL };
	static const char *const changes[] = {
		"ring-create",  "ring-match",  "ring-delete",
		"ring-queue",   "ring-resize", "queue-keep",
		"queue-follow", "ring-level",  NULL
	};
	const char *op = json_string_value(json_object_get(request, "op"));
	const char *ring = json_string_value(json_object_get(request, "name"));
	const char *queue =
		json_string_value(json_object_get(request, "queue"));

	if (op == NULL || rights == NULL)
		return false;
	if (strcmp(op, "rings") == 0)
		return true;
	if (strcmp(op, "status") == 0 || strcmp(op, "status-of") == 0)
		return watches(rights);
	if (strcmp(op, "queue-purge") == 0 || strcmp(op, "queue-limit") == 0)
		return front_rights_allow(rights, FRONT_MANAGE, ring, queue);
	if (strcmp(op, "queue-input") == 0)
		return front_rights_allow(rights, FRONT_PUT, ring, queue);
	if (strcmp(op, "queue-keys") == 0)
		return front_rights_allow(rights, FRONT_TAKE, ring, queue);
	if (is_among(op, reads))
		return watches(rights) || front_rights_allow_ring(rights, ring);
	return is_among(op, changes) &&
	       front_rights_allow(rights, FRONT_MANAGE, ring, NULL) &&
	       front_rights_lacked_source(rights, request) == NULL;
}

void front_rights_filter(const json_t *rights, json_t *answer)
{
	json_t *rings = json_object_get(answer, "rings");

	for (size_t i = watches(rights) ? 0 : json_array_size(rings);
	     i-- > 0;) {
		const json_t *name =
			json_object_get(json_array_get(rings, i), "name");

		if (!front_rights_allow_ring(rights, json_string_value(name)))
			json_array_remove(rings, i);
	}
}
