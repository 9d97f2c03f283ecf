/* SPDX-License-Identifier: Apache-2.0 */
/* petal channels: the channels of this host, as a table, as JSON or as metrics. */
#include <getopt.h>
#include <time.h>

#include "fabric/cli/status/channel_table.h"
#include "fabric/cli/status/channel_view.h"
#include "fabric/cli/status/metrics.h"
#include "fabric/config/quote.h"
#include "fabric/program/cli.h"
#include "fabric/program/option.h"
#include "shm/clock.h"

#define RATE_NS PETAL_MS(500) /* between the two pictures */

static void usage(FILE *to)
{
	fputs("Usage: petal channels [--folder DIR]... [--all] [--json | --metrics] [NAME]\n\n"
	      "Shows each channel of this host: its rate, depth, losses, time in the channel,\n"
	      "memory and programs. No petald is needed. The exit status is 1 if a channel is\n"
	      "damaged, or has been stalled for two seconds.\n\n"
	      "  NAME          show all about this channel, and each of its programs\n"
	      "  --folder DIR  look in DIR; may be repeated (default: PETAL_CHANNEL_DIR,\n"
	      "                or /dev/shm/petalith.UID; for root: those of all users)\n"
	      "  --all         also find the directories of all running programs and containers\n"
	      "  --json        print one JSON object\n"
	      "  --metrics     print metrics for Prometheus\n",
	      to);
}

static size_t size_of(const json_t *picture, const char *key)
{
	return json_array_size(json_object_get(picture, key));
}

static json_t *take_with_rates(struct cli_view *view)
{
	const struct timespec pause = petal_clock_timespec(RATE_NS);
	json_t *picture = cli_view_take(view), *channel;
	bool has_programs = false;
	size_t i;

	json_array_foreach (json_object_get(picture, "channels"), i, channel)
		has_programs |= size_of(channel, "programs") > 0;
	if (size_of(picture, "channels") == 0)
		return picture;
	json_decref(picture);
	if (has_programs)
		nanosleep(&pause, NULL);
	return cli_view_take(view);
}

static void say_none(FILE *to, const struct cli_view *view)
{
	const struct cli_folders *folders = &view->folders;
	char path[PATH_MAX];

	cli_folders_default(path);
	fputs("there is no channel", to);
	if (view->name != NULL)
		fprintf(to, " %s", PETAL_QUOTED(view->name));
	if (folders->has_all)
		fputs(" that this user can see\n", to);
	else if (folders->named.count > 1)
		fputs(" in these folders\n", to);
	else
		fprintf(to, " in %s (--all searches other folders)\n",
			PETAL_QUOTED(folders->named.count == 1
					     ? folders->named.at[0]
					     : path));
}

static int print_text(const struct cli_view *view, json_t *picture)
{
	json_t *channels = json_object_get(picture, "channels"), *channel;
	struct cli_screen screen = { .is_terminal = false };
	size_t i;

	if (!cli_screen_begin(&screen))
		return -ENOMEM;
	if (view->name != NULL) {
		json_array_foreach (channels, i, channel) {
			if (i > 0)
				cli_screen_line(&screen, CLI_SCREEN_PLAIN, "%s",
						"");
			cli_table_details(&screen, channel);
		}
		json_array_clear(channels);
	}
	cli_table_draw(&screen, picture, "time", SIZE_MAX);
	cli_table_faults(&screen, picture);
	return cli_screen_show(&screen);
}

static int show(struct cli_view *view, bool is_json, bool is_metrics)
{
	json_t *picture = is_metrics ? cli_view_take(view)
				     : take_with_rates(view);
	bool is_empty = cli_table_rows(picture) == 0;
	bool is_well = cli_view_is_healthy(picture) &&
		       (view->name == NULL || size_of(picture, "channels") > 0);

	if (picture == NULL) {
		fputs("petal channels: there is not enough memory\n", stderr);
		return 1;
	}
	if (is_empty && view->name != NULL) {
		fputs("petal channels: ", stderr);
		say_none(stderr, view);
	}
	if (is_json) {
		json_dumpf(picture, stdout,
			   JSON_INDENT(2) | JSON_REAL_PRECISION(9));
		putchar('\n');
	} else if (is_metrics) {
		cli_metrics_channels(stdout, CLI_METRICS_TEXT, picture);
	} else if (!is_empty) {
		is_well &= print_text(view, picture) == 0;
	} else if (view->name == NULL) {
		say_none(stdout, view);
	}
	json_decref(picture);
	return !is_well;
}

int cli_channels(int argc, char **argv)
{
	struct cli_view view = { 0 };
	bool is_json = false, is_metrics = false;
	const struct cli_option options[] = {
		{ "folder", .texts = &view.folders.named },
		{ "all", .flag = &view.folders.has_all },
		{ "json", .flag = &is_json },
		{ "metrics", .flag = &is_metrics },
		{ 0 },
	};
	int code = cli_option_read(argc, argv, options, usage);

	if (code >= 0)
		return code;
	if (is_json && is_metrics) {
		fputs("petal channels: expected --json or --metrics, not both\n",
		      stderr);
		return 2;
	}
	if (argc - optind > 1) {
		fprintf(stderr,
			"petal channels: unexpected argument %s, expected at most "
			"one NAME (petal channel sends and receives)\n",
			PETAL_QUOTED(argv[optind + 1]));
		return 2;
	}
	view.name = argv[optind];
	if (view.name != NULL && strchr(view.name, '/') != NULL) {
		fprintf(stderr,
			"petal channels: %s is a path, expected a NAME "
			"(--folder names its folder)\n",
			PETAL_QUOTED(view.name));
		return 2;
	}
	code = show(&view, is_json, is_metrics);
	cli_view_close(&view);
	return code;
}
