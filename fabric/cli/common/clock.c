/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/common/clock.h"

#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "shm/clock.h"

static uint64_t told_ms, told_ns;

void backup_clock_set(uint64_t cluster_ms)
{
	told_ms = cluster_ms;
	told_ns = petal_clock_now_ns();
}

bool backup_clock_is_set(void)
{
	return told_ms != 0;
}

uint64_t backup_host_ms(void)
{
	return petal_clock_realtime_ns() / PETAL_MS(1);
}

uint64_t backup_now_ms(void)
{
	return backup_clock_is_set()
		       ? told_ms +
				 (petal_clock_now_ns() - told_ns) / PETAL_MS(1)
		       : backup_host_ms();
}

const char *backup_time_text(uint64_t ms, char ret_text[BACKUP_TIME_BYTES])
{
	time_t seconds = (time_t)(ms / 1000);
	struct tm fields;
	size_t length = 0;

	if (gmtime_r(&seconds, &fields) != NULL)
		length = strftime(ret_text, BACKUP_TIME_BYTES - 6, "%FT%T",
				  &fields);
	snprintf(ret_text + length, 6, ".%03uZ", (unsigned)(ms % 1000));
	return ret_text;
}

static bool read_zone(const char *text, time_t *ret_east_s)
{
	struct tm zone = { 0 };
	const char *end = *text == ' ' ? NULL : strptime(text, "%z", &zone);

	*ret_east_s = zone.tm_gmtoff;
	return end != NULL && *end == '\0' && labs(zone.tm_gmtoff) < 86400;
}

bool backup_time_parse(const char *text, uint64_t *ret_ms)
{
	struct tm fields = { .tm_isdst = -1 };
	const char *at = strptime(text, "%F", &fields);
	int month = fields.tm_mon;
	unsigned ms = 0;
	time_t seconds, east_s = 0;

	if (at == NULL || (*at != 'T' && *at != ' '))
		return false;
	at = strptime(at + 1, "%R", &fields);
	if (at != NULL && *at == ':')
		at = strptime(at + 1, "%S", &fields);
	if (at != NULL && (*at == '.' || *at == ',')) {
		for (unsigned unit = 100; *++at >= '0' && *at <= '9';
		     unit /= 10)
			ms += unit * (unsigned)(*at - '0');
	}
	if (at == NULL || (*at != '\0' && !read_zone(at, &east_s)))
		return false;
	seconds = *at != '\0' ? timegm(&fields) : mktime(&fields);
	/* Both turn February 31 into a day of March. */
	if (seconds < 0 || seconds < east_s || fields.tm_mon != month)
		return false;
	*ret_ms = (uint64_t)(seconds - east_s) * 1000 + ms;
	return true;
}
