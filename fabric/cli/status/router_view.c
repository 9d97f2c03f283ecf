/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/status/router_view.h"

#include <errno.h>
#include <fcntl.h>
#include <getopt.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fabric/cli/status/channel_view.h"
#include "fabric/router/report.h"
#include "rings/channel/far.h"
#include "shm/clock.h"
#include "shm/crc32c.h"

#define BYTES_MAX                                               \
	(sizeof(struct router_report) +                         \
	 ROUTER_RULES_MAX * sizeof(struct router_rule_report) + \
	 ROUTER_REPORT_LINKS_MAX * sizeof(struct router_link_report))
/* A router writes its report once a second, unless it is suspended, or its program is busy. */
#define STALE_NS PETAL_S(10)
#define OBEY_NS PETAL_S(10)
#define TEXT(field) text_of(field, sizeof(field))

/* ---- the report ---- */

static json_t *text_of(const char *field, size_t size)
{
	char text[512];
	size_t i = 0;

	for (; i + 1 < size && field[i]; i++)
		text[i] = (char)(field[i] < ' ' || field[i] > '~' ? '?'
								  : field[i]);
	return json_stringn(text, i);
}

static json_int_t number_of(uint64_t number)
{
	return (json_int_t)(number & INT64_MAX);
}

static json_t *trip_of(const struct router_link_report *link)
{
	return link->round_trip_ns
		       ? json_integer(number_of(link->round_trip_ns))
		       : json_null();
}

static json_t *link_of(const struct router_link_report *link)
{
	return json_pack(
		"{so ss so so sb sb sI sI so sI sI sI sI sI sI sI so so}",
		"node", TEXT(link->node), "direction",
		link->is_dialled ? "to" : "from", "address",
		TEXT(link->address), "carrier", TEXT(link->carrier), "up",
		link->is_up, "encrypted", link->is_encrypted, "connections",
		number_of(link->connections), "channels",
		number_of(link->channels), "round_trip_ns", trip_of(link),
		"sent_bytes", number_of(link->sent_bytes), "received_bytes",
		number_of(link->received_bytes), "sent_rate",
		number_of(link->sent_rate), "received_rate",
		number_of(link->received_rate), "waiting",
		number_of(link->waiting), "unconfirmed_bytes",
		number_of(link->unconfirmed_bytes), "held_bytes",
		number_of(link->held_bytes), "channel", TEXT(link->channel),
		"problem", TEXT(link->problem));
}

static json_int_t left_of(uint64_t at_ns, uint64_t now_ns)
{
	return number_of(at_ns > now_ns ? at_ns - now_ns : 0);
}

static json_t *rules_of(const struct router_report *report, uint64_t now_ns)
{
	const struct router_rule_report *rule = router_report_rules(report);
	json_t *rules = json_array();

	for (uint32_t i = 0; i < report->rule_count; i++, rule++)
		json_array_append_new(
			rules,
			json_pack("{sI so sI sI sI}", "id", number_of(rule->id),
				  "rule", TEXT(rule->text), "begins_in_ns",
				  left_of(rule->begin_ns, now_ns), "ends_in_ns",
				  left_of(rule->end_ns, now_ns), "hits",
				  number_of(rule->hits)));
	return rules;
}

static json_t *overlay_of(uint32_t neighbours)
{
	if (neighbours == PETAL_OVERLAY_ALL)
		return json_string("all");
	return neighbours == PETAL_OVERLAY_SEEDS
		       ? json_string("seeds")
		       : json_sprintf("%" PRIu32, neighbours);
}

static json_t *network_of(const struct router_report *report)
{
	const struct router_network_report *network = &report->network;
	json_t *neighbours = json_array();

	for (uint32_t i = report->count; i-- > 0;) {
		const struct router_link_report *link = &report->links[i];

		if (!link->is_neighbour)
			continue;
		json_array_append_new(
			neighbours,
			json_pack("{so so so}", "node", TEXT(link->node),
				  "address", TEXT(link->address),
				  "round_trip_ns", trip_of(link)));
	}
	return json_pack("{sb so so so sI sI sI sI sI so}", "used",
			 network->is_used != 0, "overlay",
			 overlay_of(network->overlay), "address",
			 TEXT(network->address), "neighbours", neighbours,
			 "known", number_of(network->known), "forwarded",
			 number_of(network->forwarded), "published",
			 number_of(network->sent), "delivered",
			 number_of(network->received), "lost",
			 number_of(network->lost), "problem",
			 TEXT(network->problem));
}

/* The router may be writing the file meanwhile. */
static bool report_read(int fd, struct router_report *report, size_t size)
{
	const size_t checked = offsetof(struct router_report, count);

	for (int tries = 0; tries < 100; tries++) {
		ssize_t length = pread(fd, report, size, 0);
		size_t bytes = router_report_bytes(report);

		if (length >= (ssize_t)sizeof(*report) &&
		    report->magic == ROUTER_REPORT_MAGIC &&
		    report->count <= ROUTER_REPORT_LINKS_MAX &&
		    report->rule_count <= ROUTER_RULES_MAX &&
		    bytes <= (size_t)length &&
		    report->crc ==
			    petal_crc32c(0, (const uint8_t *)report + checked,
					 bytes - checked))
			return true;
		usleep(2000);
	}
	return false;
}

static json_t *router_of(const struct router_report *report, const char *folder)
{
	uint64_t now_ns = petal_clock_now_ns();
	json_t *links = json_array();

	for (uint32_t i = report->count; i-- > 0;) {
		if (!report->links[i].is_neighbour)
			json_array_append_new(links,
					      link_of(&report->links[i]));
	}
	return json_pack("{so so* sI sI sI so so so}", "node",
			 TEXT(report->node), "folder", json_string(folder),
			 "pid", number_of(report->pid), "age_ns",
			 number_of(now_ns > report->written_ns
					   ? now_ns - report->written_ns
					   : 0),
			 "refusals", number_of(report->refusals), "links",
			 links, "rules", rules_of(report, now_ns), "network",
			 network_of(report));
}

json_t *cli_router_look(const char *folder)
{
	struct flock lock = { .l_type = F_RDLCK };
	struct router_report *report = NULL;
	json_t *router = NULL;
	char path[PATH_MAX];
	struct stat status;
	int fd;

	snprintf(path, sizeof(path), "%s/" ROUTER_REPORT_FILE, folder);
	fd = open(path,
		  O_RDONLY | O_NONBLOCK | O_CLOEXEC | O_NOFOLLOW | O_NOCTTY);
	if (fd < 0)
		return NULL;
	if (fstat(fd, &status) == 0 && S_ISREG(status.st_mode) &&
	    fcntl(fd, F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK)
		report = calloc(1, BYTES_MAX);
	if (report != NULL && report_read(fd, report, BYTES_MAX))
		router = router_of(report, folder);
	free(report);
	close(fd);
	return router;
}

bool cli_router_lacks(const char *command, const struct cli_folders *folders,
		      bool has_router)
{
	char path[PATH_MAX + sizeof(ROUTER_REPORT_FILE) + 1], first[PATH_MAX];
	bool is_denied = false;

	cli_folders_default(first);
	if (folders->named.count)
		snprintf(first, sizeof(first), "%s", folders->named.at[0]);
	for (unsigned i = 0; i == 0 || i < folders->named.count; i++) {
		const char *folder = i ? folders->named.at[i] : first;

		snprintf(path, sizeof(path), "%s/" ROUTER_REPORT_FILE, folder);
		if (faccessat(AT_FDCWD, path, R_OK, AT_EACCESS) == 0 ||
		    errno != EACCES)
			continue;
		fprintf(stderr,
			"%s: this user may not use the folder '%s': "
			"expected its owner or its group\n",
			command, folder);
		is_denied = true;
	}
	if (!is_denied && !has_router)
		fprintf(stderr, "%s: no router runs for the folder '%s'\n",
			command, first);
	return is_denied || !has_router;
}

/* ---- the table ---- */

static const char *text(const json_t *object, const char *key)
{
	const char *value = json_string_value(json_object_get(object, key));

	return value != NULL ? value : "";
}

static void link_row(const json_t *link, char *line)
{
	bool is_up = json_is_true(json_object_get(link, "up"));
	const char *where =
		cli_view_number(link, "held_bytes") ? "for a reader here"
		: cli_view_number(link, "waiting") +
					cli_view_number(link,
							"unconfirmed_bytes") ==
				0
			? ""
		: is_up ? "for that node"
			: "for the link";
	int64_t trip_ns = cli_view_number(link, "round_trip_ns");
	char carrier[16], trip[24] = "-";

	if (trip_ns)
		snprintf(trip, sizeof(trip), "%.0f", (double)trip_ns / 1e3);
	snprintf(carrier, sizeof(carrier), "%.7s%s",
		 is_up ? text(link, "carrier") : "down",
		 json_is_true(json_object_get(link, "encrypted")) ? "+tls"
		 : is_up                                          ? " clear"
								  : "");
	snprintf(line, CLI_ROUTER_LINE_BYTES,
		 "  %-4s %-12s %-10s %7s %8.2f %8.2f %8" PRId64 " %8" PRId64
		 "%s%.16s%s%s",
		 text(link, "direction"), text(link, "node"), carrier, trip,
		 (double)cli_view_number(link, "sent_rate") / 1e6,
		 (double)cli_view_number(link, "received_rate") / 1e6,
		 cli_view_number(link, "channels"),
		 cli_view_number(link, "waiting"), where[0] ? "  " : "",
		 where[0] ? text(link, "channel") : "", where[0] ? " " : "",
		 where);
}

void cli_router_rule_line(const json_t *rule,
			  char ret_line[CLI_ROUTER_LINE_BYTES])
{
	int64_t begins_ns = cli_view_number(rule, "begins_in_ns");
	int64_t ns = begins_ns ? begins_ns
			       : cli_view_number(rule, "ends_in_ns");

	snprintf(ret_line, CLI_ROUTER_LINE_BYTES,
		 "  rule %" PRId64 " %s in %.0f %s, hits %" PRId64 ": %s",
		 cli_view_number(rule, "id"), begins_ns ? "begins" : "ends",
		 (double)ns / (ns < 1000000000 ? 1e6 : 1e9),
		 ns < 1000000000 ? "ms" : "s", cli_view_number(rule, "hits"),
		 text(rule, "rule"));
}

static void neighbours_row(const json_t *neighbours, char *line)
{
	int used = snprintf(line, CLI_ROUTER_LINE_BYTES, "  neighbours");
	const json_t *neighbour;
	size_t i;

	json_array_foreach (neighbours, i, neighbour) {
		bool is_full = used > 64;

		used += snprintf(line + used,
				 CLI_ROUTER_LINE_BYTES - (size_t)used, " %s",
				 is_full ? "..." : text(neighbour, "node"));
		if (is_full)
			return;
	}
}

/* Counts @index down, as router_line() does. */
static int network_line(const json_t *network, unsigned *index, char *line)
{
	const json_t *neighbours = json_object_get(network, "neighbours");

	if (!json_is_true(json_object_get(network, "used")))
		return -1;
	if ((*index)-- == 0) {
		snprintf(line, CLI_ROUTER_LINE_BYTES,
			 "  overlay    %s: linked to %zu of %" PRId64
			 " known routers; %s%s",
			 text(network, "overlay"), json_array_size(neighbours),
			 cli_view_number(network, "known"),
			 text(network, "address")[0] ? "this one is at "
						     : "this one only dials",
			 text(network, "address"));
		return 0;
	}
	if (text(network, "problem")[0] && (*index)-- == 0) {
		snprintf(line, CLI_ROUTER_LINE_BYTES, "       %s",
			 text(network, "problem"));
		return 1;
	}
	if (json_array_size(neighbours) && (*index)-- == 0) {
		neighbours_row(neighbours, line);
		return 0;
	}
	if ((*index)-- != 0)
		return -1;
	snprintf(line, CLI_ROUTER_LINE_BYTES,
		 "  NAME@*     %" PRId64 " published, %" PRId64
		 " delivered, %" PRId64 " lost",
		 cli_view_number(network, "published"),
		 cli_view_number(network, "delivered"),
		 cli_view_number(network, "lost"));
	return 0;
}

/* Counts @index down. Return: as cli_router_line(). */
static int router_line(const json_t *router, unsigned *index, char *line)
{
	const json_t *links = json_object_get(router, "links"), *link;
	const json_t *rules = json_object_get(router, "rules");
	bool is_stale = (uint64_t)cli_view_number(router, "age_ns") > STALE_NS;
	const json_t *network = json_object_get(router, "network");
	int outcome;
	size_t i;

	if ((*index)-- == 0) {
		snprintf(
			line, CLI_ROUTER_LINE_BYTES, "router %s of %s%s%s",
			text(router, "node"), text(router, "folder"),
			json_array_size(links) ||
					json_array_size(json_object_get(
						network, "neighbours"))
				? ""
				: " has no link",
			is_stale
				? " is suspended or busy, so these figures are old"
				: "");
		return is_stale;
	}
	for (i = 0; i < json_array_size(rules); i++) {
		if ((*index)-- == 0) {
			cli_router_rule_line(json_array_get(rules, i), line);
			return 1;
		}
	}
	outcome = network_line(network, index, line);
	if (outcome >= 0)
		return outcome;
	if (json_array_size(links) && (*index)-- == 0) {
		snprintf(line, CLI_ROUTER_LINE_BYTES,
			 "  %-17s %-10s %7s %8s %8s %8s %8s", "link", "carrier",
			 "trip us", "out MB/s", "in MB/s", "channels",
			 "waiting");
		return 0;
	}
	json_array_foreach (links, i, link) {
		if ((*index)-- == 0) {
			link_row(link, line);
			return 0;
		}
		if (text(link, "problem")[0] && (*index)-- == 0) {
			snprintf(line, CLI_ROUTER_LINE_BYTES, "       %s%s%s",
				 text(link, "address"),
				 text(link, "address")[0] ? ": " : "",
				 text(link, "problem"));
			return 1;
		}
	}
	return -1;
}

int cli_router_line(const json_t *routers, unsigned index,
		    char ret_line[CLI_ROUTER_LINE_BYTES])
{
	int outcome = -1;

	for (size_t i = 0; i < json_array_size(routers) && outcome < 0; i++)
		outcome = router_line(json_array_get(routers, i), &index,
				      ret_line);
	return outcome;
}

/* ---- petal router status ---- */

static void folder_add(void *routers, const struct cli_folder *folder)
{
	json_array_append_new(routers, cli_router_look(folder->path));
}

int cli_router_status(int argc, char **argv, void (*usage)(FILE *to))
{
	static struct cli_folders folders;
	bool is_json = false;
	const struct cli_option options[] = {
		{ "folder", .texts = &folders.named },
		{ "all", .flag = &folders.has_all },
		{ "json", .flag = &is_json },
		{ 0 },
	};
	int code = cli_option_read(argc, argv, options, usage), outcome;
	char line[CLI_ROUTER_LINE_BYTES];
	json_t *routers, *all;

	if (code >= 0)
		return code;
	if (optind < argc) {
		fprintf(stderr, "petal router: '%s' is no option of status\n",
			argv[optind]);
		return 2;
	}
	routers = json_array();
	cli_folders_visit(&folders, folder_add, routers);
	code = cli_router_lacks("petal router", &folders,
				json_array_size(routers) > 0);
	for (unsigned i = 0; (outcome = cli_router_line(routers, i, line)) >= 0;
	     i++) {
		code |= outcome;
		if (!is_json)
			puts(line);
	}
	all = json_pack("{so}", "routers", routers);
	if (is_json && json_dumpf(all, stdout, JSON_INDENT(2)) == 0)
		putchar('\n');
	json_decref(all);
	return code;
}

/* ---- petal router neighbours ---- */

/* Return: 0; -ENOENT: no router runs; -EAGAIN: it has another overlay. */
static int overlay_check(const char *folder, int number)
{
	json_t *router = cli_router_look(folder);
	const char *now = text(json_object_get(router, "network"), "overlay");
	int err = router == NULL                           ? -ENOENT
		  : router_neighbours_parse(now) == number ? 0
							   : -EAGAIN;

	json_decref(router);
	return err;
}

static int overlay_order(const char *folder, int number)
{
	const uint8_t byte = (uint8_t)(ROUTER_DOOR_NEIGHBOURS + number);
	uint64_t end_ns = petal_clock_now_ns() + OBEY_NS;
	int err = overlay_check(folder, number), fd;
	char path[PATH_MAX + sizeof(PETAL_FAR_DOOR) + 1];
	struct stat status;

	if (err == -ENOENT)
		return err;
	snprintf(path, sizeof(path), "%s/" PETAL_FAR_DOOR, folder);
	/* A pipe that is open for reading, too, raises no SIGPIPE. */
	fd = open(path,
		  O_RDWR | O_NONBLOCK | O_CLOEXEC | O_NOFOLLOW | O_NOCTTY);
	if (fd < 0)
		return -errno;
	err = fstat(fd, &status) || !S_ISFIFO(status.st_mode) ? -ENOENT
	      : write(fd, &byte, 1) < 0                       ? -errno
							      : err;
	close(fd);
	for (int i = 0; err == -EAGAIN && petal_clock_now_ns() < end_ns; i++) {
		if (i == 200)
			fputs("petal router: still waiting for the router\n",
			      stderr);
		usleep(10000);
		err = overlay_check(folder, number);
	}
	return err;
}

int cli_router_neighbours(int argc, char **argv, void (*usage)(FILE *to))
{
	char fallback[PATH_MAX];
	const char *folder = fallback;
	const struct cli_option options[] = { { "folder", .text = &folder },
					      { 0 } };
	int code = cli_option_read(argc, argv, options, usage), number;

	if (code >= 0)
		return code;
	number = argc - optind == 1 ? router_neighbours_parse(argv[optind])
				    : -1;
	if (number < 0) {
		fputs("petal router: neighbours needs a word: expected " ROUTER_NEIGHBOURS_EXPECTED
		      "\n",
		      stderr);
		return 2;
	}
	cli_folders_default(fallback);
	code = overlay_order(folder, number);
	if (code == -ENOENT)
		cli_router_lacks(
			"petal router",
			&(struct cli_folders){
				.named = { .at = { folder }, .count = 1 } },
			false);
	else if (code)
		fprintf(stderr,
			"petal router: the router of '%s' has not changed its overlay: %s\n",
			folder,
			code == -EAGAIN
				? "it is suspended or busy, and will do so later"
				: petal_strerror(code));
	return code != 0;
}
