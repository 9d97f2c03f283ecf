/* SPDX-License-Identifier: Apache-2.0 */
#include <errno.h>
#include <stdlib.h>

#include "fabric/cli/predict/forecast.h"

/* The lines of page.html. */
static const char *const lines[] = {
#include "fabric/cli/predict/page.inc"
};

bool cli_forecast_is_page(FILE *file)
{
	char start[1024];

	start[fread(start, 1, sizeof(start) - 1, file)] = '\0';
	return strstr(start, "<!DOCTYPE html>\n") == start &&
	       strstr(start, "\n<title>petal sim</title>\n") != NULL;
}

int cli_forecast_page(const json_t *forecast, FILE *to)
{
	char *data = json_dumps(forecast, CLI_FORECAST_JSON);

	if (data == NULL)
		return -ENOMEM;
	for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++) {
		fputs(lines[i], to);
		if (strstr(lines[i], "<script id=\"forecast\"") == NULL)
			continue;
		/* Without a '<', no text of the user can end the element. */
		for (const char *c = data; *c != '\0'; c++) {
			if (*c == '<')
				fputs("\\u003c", to);
			else
				fputc(*c, to);
		}
	}
	free(data);
	return 0;
}
