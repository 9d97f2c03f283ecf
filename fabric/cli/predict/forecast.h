/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_PREDICT_FORECAST_H
#define PETAL_FABRIC_CLI_PREDICT_FORECAST_H

#include <jansson.h>

#include "fabric/cli/predict/model.h"

/**
 * DOC: forecast - all that petal sim says of a model, as one JSON object
 *
 *    run of flow.h             gives
 *    the story of the file     depths, latencies and utilisation, also over time
 *    those of limit.h          the highest rate, and the bottleneck
 *    steady runs below it      response time against throughput
 *
 * Each run has a limit of work, so the size and the rates of a model do not make it slow.
 * SIM in petal(1) lists the keys of the object.
 */

/** cli_forecast() - simulate a model. Return: a new object, or NULL without memory. */
json_t *cli_forecast(const struct cli_model *model, uint64_t seed);

/**
 * cli_forecast_page() - write a forecast as a page that needs no other file
 *
 * Return: 0, or -ENOMEM. The caller checks @to for errors.
 */
int cli_forecast_page(const json_t *forecast, FILE *to);

/** cli_forecast_is_page() - whether a file begins like such a page */
bool cli_forecast_is_page(FILE *file);

#define CLI_FORECAST_NUMBER_BYTES 32u

/** cli_forecast_number() - write a number with three digits or more, and return @ret_text */
const char *cli_forecast_number(double number,
				char ret_text[CLI_FORECAST_NUMBER_BYTES]);

#define CLI_FORECAST_NUMBER(number) \
	cli_forecast_number(number, (char[CLI_FORECAST_NUMBER_BYTES]){ 0 })

/* For json_dumps() and its like. */
#define CLI_FORECAST_JSON (JSON_COMPACT | JSON_REAL_PRECISION(7))

#endif
