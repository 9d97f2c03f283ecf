/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_FRONT_HTTP_H
#define PETAL_FABRIC_FRONT_HTTP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <strings.h>
#include <sys/queue.h>

#include "fabric/front/seed.h"

/**
 * DOC: http - the front's server of HTTP and HTTPS
 *
 * The server has the connections, their limits of time and memory, the policy for TLS, and /health.
 * The beginning of a request's target chooses a service, which checks the key and does the work:
 *
 *    connection --> begin() --> ... --> front_http_answer() --> end()
 *
 * Always true: each begin() that returns true is followed by at most one answer, and then by one
 * end(), also if the client goes.
 */

#define FRONT_HTTP_HEADERS_MAX 64u
/* Each byte of a message of SQS may take three in either encoding. */
#define FRONT_HTTP_BODY_BYTES (4u << 20)

struct front;
struct front_http;
struct front_key;
struct front_parts;

/* A request, as it came. Its texts are valid until end(), and its body only in begin(). */
struct front_http_request {
	const char *method;
	const char *target;    /* the path and the query, not decoded */
	unsigned header_count; /* those beyond the array are missing */
	struct {
		const char *name, *value;
	} headers[FRONT_HTTP_HEADERS_MAX];
	const char *body;
	size_t length;
};

/* Return: the value of the first header with this name, or NULL. */
static inline const char *
front_http_header(const struct front_http_request *request, const char *name)
{
	for (unsigned i = 0; i < request->header_count; i++)
		if (strcasecmp(request->headers[i].name, name) == 0)
			return request->headers[i].value;
	return NULL;
}

/* A connection's present request, as its service sees it. */
struct front_http_exchange {
	void *job; /* for the service */
	int fd;
	bool is_tls;
	LIST_ENTRY(front_http_exchange) entry; /* after front_http_wait() */
};

/* The server's reason why a service must refuse a request, in its own format. */
struct front_http_refusal {
	unsigned status; /* 403: no TLS; 413: too long; 503: no memory */
	enum front_count counter; /* for the response */
	char why[256];
};

struct front_http_response {
	unsigned status;
	const char *headers[4][2]; /* names and values; unused ones are NULL */
	const char *body;          /* valid until end() */
	size_t length;
	size_t memory_bytes; /* of the body, for the budget */
	/* The counter of a refusal, or FRONT_COUNTS. All but FRONT_MALFORMED are audited. */
	enum front_count counter;
	const struct front_key *key; /* for the audit; NULL: none is proved */
	const char *why;             /* likewise; printable ASCII */
};

/* Set the fields up to the functions, and zero the rest. */
struct front_http_service {
	const char *prefix;   /* of its targets; the longest match wins */
	bool has_json_errors; /* the server's own ones are {"error": SENTENCE} */
	/* Without a known key, a long body is discarded, and begin() must refuse the request. */
	bool (*knows_key)(struct front_http_service *service,
			  const struct front_http_request *request);
	/* May answer before it returns. @refusal: NULL: none. Return: false without memory. */
	bool (*begin)(struct front_http_service *service,
		      struct front_http_exchange *exchange,
		      const struct front_http_request *request,
		      const struct front_http_refusal *refusal);
	/* The exchange is invalid afterwards. @has_answer: the client has been sent all of it. */
	void (*end)(struct front_http_exchange *exchange, bool has_answer);
	/* Returns NULL, or a line for /health if this node cannot serve. May be NULL. */
	const char *(*why_unfit)(struct front_http_service *service);

	LIST_HEAD(, front_http_exchange) waiting; /* see front_http_wait() */
	SLIST_ENTRY(front_http_service) entry;
};

/* Serves HTTP until the process ends. @parts must stay valid. Return: 0 or -ENOMEM. */
int front_http_open(struct front *front, const struct front_parts *parts,
		    struct front_http **ret_http);
/* Before the first connection, one service must have the prefix "". */
void front_http_add(struct front_http *http,
		    struct front_http_service *service);

/*
 * Lists the exchange as waiting until its answer, and watches for the end of its client.
 * @after_ns: the delay of that watch, which costs two system calls
 */
void front_http_wait(struct front_http_exchange *exchange, uint64_t after_ns);
/* Call it once. @response: NULL closes the connection, for lack of memory. */
void front_http_answer(struct front_http_exchange *exchange,
		       const struct front_http_response *response);
/* Closes the connection, for an account of the service that is evicted. */
void front_http_evict(struct front_http_exchange *exchange);

#endif
