/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/pipeline/spans.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "shm/error.h"

/* OpenTelemetry's numbers. */
#define KIND_CONSUMER 5
#define STATUS_ERROR 2

#define LINE_BYTES 4096u /* a pipe takes that much as a whole */

int cli_spans_open(const char *path, const char *worker,
		   struct cli_spans *ret_spans)
{
	/* Whoever reads from a pipe may be late, or not there. */
	int fd = path == NULL ? -1
			      : open(path,
				     O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC |
					     O_NONBLOCK,
				     0666);

	*ret_spans = (struct cli_spans){ .fd = fd, .worker = worker };
	return path != NULL && fd < 0 ? -errno : 0;
}

/* 64 bits are more than a number of JSON has for sure. */
static json_t *decimal(uint64_t number)
{
	return json_sprintf("%" PRIu64, number);
}

static json_t *hex(uint64_t number)
{
	return number == 0 ? json_string("")
			   : json_sprintf("%016" PRIx64, number);
}

static json_t *status_of(const struct petal_span *span)
{
	return span->reason == 0
		       ? json_object()
		       : json_pack("{s:i, s:s}", "code", STATUS_ERROR,
				   "message", petal_strerror(span->reason));
}

static json_t *describe(const char *queue, const struct petal_span *span)
{
	struct petal_trace trace = span->trace;

	/* Its own span is that of the last try. */
	if (span->reason != 0)
		petal_trace_follow(&span->trace, span->begun_ns,
				   span->trace.sent_ns, &trace);
	return json_pack(
		"{s:o, s:o, s:o, s:s, s:i, s:o, s:o, s:[{s:s, s:{s:o}}], s:o}",
		"traceId",
		json_sprintf("%016" PRIx64 "%016" PRIx64, trace.id[0],
			     trace.id[1]),
		"spanId", hex(trace.span), "parentSpanId", hex(trace.parent),
		"name", queue, "kind", KIND_CONSUMER, "startTimeUnixNano",
		decimal(span->begun_ns), "endTimeUnixNano",
		decimal(span->ended_ns), "attributes", "key", "petal.sent_ns",
		"value", "intValue", decimal(trace.sent_ns), "status",
		status_of(span));
}

static json_t *wrap(const char *worker, json_t *span)
{
	return json_pack("{s:[{s:{s:[{s:s, s:{s:s}}]}, s:[{s:{s:s}, s:[o]}]}]}",
			 "resourceSpans", "resource", "attributes", "key",
			 "service.name", "value", "stringValue", worker,
			 "scopeSpans", "scope", "name", "petalith", "spans",
			 span);
}

static int append(const struct cli_spans *spans, const json_t *line)
{
	char text[LINE_BYTES];
	size_t length = json_dumpb(line, text, sizeof(text) - 1, JSON_COMPACT);
	ssize_t n;

	if (length == 0 || length >= sizeof(text))
		return -EMSGSIZE;
	text[length++] = '\n';
	n = write(spans->fd, text, length);
	if (n < 0)
		return -errno;
	return (size_t)n == length ? 0 : -ENOSPC;
}

void cli_spans_add(struct cli_spans *spans, const char *queue,
		   const struct petal_span *span)
{
	json_t *line;
	int err;

	if (spans->fd < 0)
		return;
	line = wrap(spans->worker, describe(queue, span));
	err = append(spans, line);
	json_decref(line);
	if (err < 0 && spans->lost++ == 0)
		fprintf(stderr,
			"petal run: worker '%s': cannot write its spans: %s\n",
			spans->worker, petal_strerror(err));
}

void cli_spans_close(struct cli_spans *spans)
{
	if (spans->lost > 0)
		fprintf(stderr,
			"petal run: worker '%s': %" PRIu64
			" spans were not written\n",
			spans->worker, spans->lost);
	if (spans->fd >= 0)
		close(spans->fd);
	spans->fd = -1;
}
