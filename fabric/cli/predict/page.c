/* SPDX-License-Identifier: Apache-2.0 */
#include <errno.h>
#include <stdlib.h>

#include "fabric/cli/predict/forecast.h"

static const unsigned char page[] = {
#embed "page.html" suffix(, 0)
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
	static constexpr char tag[] =
		"<script id=\"forecast\" type=\"application/json\">\n";
	const char *text = (const char *)page;
	const char *rest = strstr(text, tag) + strlen(tag);
	char *data = json_dumps(forecast, CLI_FORECAST_JSON);

	if (data == NULL)
		return -ENOMEM;
	fwrite(text, 1, (size_t)(rest - text), to);
	/* Without a '<', no text of the user can end the element. */
	for (const char *c = data; *c != '\0'; c++) {
		if (*c == '<')
			fputs("\\u003c", to);
		else
			fputc(*c, to);
	}
	fputs(rest, to);
	free(data);
	return 0;
}
