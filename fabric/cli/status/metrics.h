/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_STATUS_METRICS_H
#define PETAL_FABRIC_CLI_STATUS_METRICS_H

#include <stdbool.h>
#include <stdio.h>

#include <jansson.h>

/**
 * DOC: metrics - the counts of petald, as text that Prometheus reads
 *
 *    # HELP petal_queue_ready_messages Messages that nobody works on yet.
 *    # TYPE petal_queue_ready_messages gauge
 *    petal_queue_ready_messages{ring="words",queue="lines"} 17
 *
 * A name that ends in _total only grows, until a ring has another primary. Times
 * are in seconds. Only the primary of a ring has its queues.
 */

enum cli_metrics_form {
	CLI_METRICS_TEXT, /* Prometheus' text format, version 0.0.4 */
	CLI_METRICS_OPEN, /* OpenMetrics, version 1.0.0 */
};

struct cli_status;

/**
 * cli_metrics_print() - write the metrics of a node and of its rings
 * @status: NULL if petald does not answer
 */
void cli_metrics_print(FILE *to, enum cli_metrics_form form,
		       const struct cli_status *status);

/** cli_metrics_rings() - write only those of the rings, without the last line of OpenMetrics */
void cli_metrics_rings(FILE *to, enum cli_metrics_form form,
		       const struct cli_status *status);

/**
 * cli_metrics_channels() - write the metrics of channels, without the last line of OpenMetrics
 * @picture: of cli_view_take(), or NULL
 */
void cli_metrics_channels(FILE *to, enum cli_metrics_form form,
			  const json_t *picture);

/* The parts of which these functions make their text. */

struct cli_metrics {
	FILE *to;
	enum cli_metrics_form form;
	bool has_labels; /* of the present sample */
};

/** cli_metrics_head() - begin a counter if @name ends in _total, otherwise a gauge */
void cli_metrics_head(const struct cli_metrics *out, const char *name,
		      const char *help);

/** cli_metrics_label() - add a label, whose value is a text or an integer */
void cli_metrics_label(struct cli_metrics *out, const char *label,
		       const json_t *value);

#endif
