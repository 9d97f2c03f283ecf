/* SPDX-License-Identifier: Apache-2.0 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/cli/demo/demo.h"
#include "fabric/cli/report/row.h"

#define SECTIONS_SHOWN 10u

struct verdict {
	uint64_t results; /* with the repeated ones */
	uint64_t lost;
	json_t *sections;
	char digest[CENSUS_DIGEST_BYTES];
	char reference[CENSUS_DIGEST_BYTES];
	double seconds;
	bool good;
};

static uint64_t number(const json_t *object, const char *key)
{
	return (uint64_t)json_integer_value(json_object_get(object, key));
}

static struct verdict judge(struct demo *demo)
{
	struct verdict v = {
		.results = demo->census.results + demo->duplicated,
		.lost = demo->input.records - demo->census.results,
		.sections = census_sections(&demo->census),
		.seconds = (double)(demo->ended_ns - demo->started_ns) / 1e9,
	};

	census_digest(&demo->census, v.digest);
	census_digest(&demo->input.reference, v.reference);
	v.good = v.lost == 0 && demo->duplicated == 0 &&
		 strcmp(v.digest, v.reference) == 0;
	return v;
}

/* For programs. */

static json_t *time_json(const struct demo_price *p, uint64_t ns)
{
	return p->measured ? json_integer((json_int_t)ns) : json_null();
}

static json_t *price_json(const struct demo_price *p, const char *key)
{
	return json_pack("{s:s, s:s, s:o, s:o}", key, p->name, "note", p->note,
			 "p50_ns", time_json(p, p->p50_ns), "p99_ns",
			 time_json(p, p->p99_ns));
}

static json_t *levels_json(const struct demo *demo)
{
	json_t *list = json_array();

	for (unsigned i = 0; demo->options.prices && i < PETAL_LEVEL_COUNT;
	     i++) {
		const struct demo_price *paused = &demo->levels[i].paused;
		json_t *row = price_json(&demo->levels[i].busy, "level");

		json_object_set_new(row, "pause_p50_ns",
				    time_json(paused, paused->p50_ns));
		json_object_set_new(row, "way", json_string(demo->way));
		json_array_append_new(list, row);
	}
	return list;
}

static json_t *trips_json(const struct demo *demo)
{
	json_t *list = json_array();

	for (unsigned i = 0; demo->options.prices && i < 2 * DEMO_TRIPS; i++) {
		const struct demo_trip *trip = &demo->trips[i / 2];
		json_t *row =
			price_json(i % 2 ? &trip->paused : &trip->busy, "impl");

		json_object_set_new(row, "wait", json_string(trip->wait));
		json_object_set_new(row, "case",
				    json_string(i % 2 ? "pause" : "busy"));
		json_array_append_new(list, row);
	}
	return list;
}

/* The key "rpc" has three of the trips, asleep and busy. */
static json_t *rpc_json(const struct demo *demo)
{
	json_t *list = json_array();

	for (unsigned i = 0; demo->options.prices && i < DEMO_TRIPS; i++) {
		const struct demo_trip *trip = &demo->trips[i];
		const char *name = trip->busy.name;

		if (strcmp(trip->wait, "sleep") == 0 &&
		    (strcmp(name, "af_unix") == 0 || strcmp(name, "tcp") == 0 ||
		     strcmp(name, "grpc-tcp") == 0))
			json_array_append_new(list,
					      price_json(&trip->busy, "impl"));
	}
	return list;
}

static json_t *kills_json(const struct demo *demo)
{
	json_t *list = json_array();

	for (unsigned i = 0; i < demo->kill_count; i++)
		json_array_append_new(
			list,
			json_pack("{s:s, s:s, s:I, s:I}", "what",
				  demo->kills[i].what, "name",
				  demo->kills[i].name, "pid",
				  (json_int_t)demo->kills[i].pid, "at_results",
				  (json_int_t)demo->kills[i].at_results));
	return list;
}

static void print_json(const struct demo *demo, const struct verdict *v)
{
	bool priced = demo->options.prices;
	json_t *answer = json_pack(
		"{s:I, s:I, s:I, s:I, s:I, s:s, s:s, s:o, s:f, s:o, s:o, s:I, "
		"s:I, s:I, s:f, s:f, s:s, s:O, s:o, s:o, s:b, s:s}",
		"input_records", (json_int_t)demo->input.records,
		"result_records", (json_int_t)v->results, "lost",
		(json_int_t)v->lost, "duplicated", (json_int_t)demo->duplicated,
		"redelivered", (json_int_t)demo->redelivered, "digest",
		v->digest, "reference_digest", v->reference, "killed",
		kills_json(demo), "seconds", v->seconds, "levels",
		levels_json(demo), "rpc", rpc_json(demo), "parse_errors",
		(json_int_t)demo->census.parse_errors, "stale_refused",
		(json_int_t)demo->stale, "workers_restarted",
		(json_int_t)(demo->worker_starts - demo->options.workers),
		"catch_up_seconds", (double)demo->catch_up_ns / 1e9,
		"failover_seconds", (double)demo->failover_ns / 1e9, "level",
		petal_level_name(demo->options.level), "sections", v->sections,
		"ring",
		priced ? json_pack("[o]", price_json(&demo->ring, "impl"))
		       : json_array(),
		"trips", trips_json(demo), "machine_busy",
		demo->is_machine_busy, "way", demo->way);

	json_dumpf(answer, stdout, JSON_COMPACT | JSON_PRESERVE_ORDER);
	putchar('\n');
	json_decref(answer);
}

/* For people. */

static void print_census(const json_t *sections)
{
	size_t count = json_array_size(sections);

	printf("Packages by section: the %u largest of %zu sections\n\n",
	       count < SECTIONS_SHOWN ? (unsigned)count : SECTIONS_SHOWN,
	       count);
	printf("  %-24s %10s %14s %13s\n", "section", "packages", "size [KiB]",
	       "dependencies");
	for (size_t i = 0; i < count && i < SECTIONS_SHOWN; i++) {
		const json_t *s = json_array_get(sections, i);

		printf("  %-24.24s %10" PRIu64 " %14" PRIu64 " %13" PRIu64 "\n",
		       json_string_value(json_object_get(s, "section")),
		       number(s, "packages"), number(s, "size_kib"),
		       number(s, "dependencies"));
	}
}

static void print_kills(const struct demo *demo)
{
	for (unsigned i = 0; i < demo->kill_count; i++) {
		const struct demo_kill *k = &demo->kills[i];

		printf("  killed (SIGKILL)         %s%s%s, pid %d, after "
		       "%" PRIu64 " results\n",
		       k->what, k->name[0] == '\0' ? "" : " ", k->name,
		       (int)k->pid, k->at_results);
	}
	if (demo->failover_ns > 0)
		printf("  next primary             ready after %.0f ms\n",
		       (double)demo->failover_ns / 1e6);
	else if (demo->options.kill)
		puts("  primary node             not killed, because the "
		     "level does not survive that");
}

static void print_proof(const struct demo *demo, const struct verdict *v)
{
	printf("\nThe proof: %s\n\n",
	       v->good ? "nothing was lost, nothing counted twice" : "FAILED");
	printf("  input                    %s\n", demo->input.what);
	printf("  records in, at %-9s %" PRIu64 "\n",
	       petal_level_name(demo->options.level), demo->input.records);
	printf("  way to the backups       %s\n", demo->way);
	printf("  results                  %" PRIu64 "\n", v->results);
	printf("  of these, parse errors   %" PRIu64 "\n",
	       demo->census.parse_errors);
	printf("  lost                     %" PRIu64 "\n", v->lost);
	printf("  counted twice            %" PRIu64 "\n", demo->duplicated);
	printf("  redelivered              %" PRIu64 "\n", demo->redelivered);
	print_kills(demo);
	if (demo->options.kill)
		printf("  killed node caught up    %.2f s after the last "
		       "result\n",
		       (double)demo->catch_up_ns / 1e9);
	printf("  digest                   %.32s...\n", v->digest);
	printf("  digest of a plain count  %.32s...\n", v->reference);
	printf("  time                     %.2f s, %.0f records/s\n",
	       v->seconds, (double)demo->input.records / v->seconds);
}

static void print_price(const struct demo_price *p, const char *what)
{
	if (p->measured)
		printf("  %-24s %12.1f %12.1f   %s\n", p->name,
		       (double)p->p50_ns / 1e3, (double)p->p99_ns / 1e3, what);
	else
		printf("  %-24s %12s %12s   %s\n", p->name, "-", "-", p->note);
}

static void print_trip(const struct demo_trip *trip)
{
	const struct demo_price *busy = &trip->busy, *paused = &trip->paused;

	if (trip->heading != NULL)
		printf("\n  %-24s %12s %12s %16s\n", trip->heading, "p50 [us]",
		       "p99 [us]", "p50 after pause");
	if (busy->measured && paused->measured)
		printf("  %-24s %12.1f %12.1f %16.1f   %s\n", busy->name,
		       (double)busy->p50_ns / 1e3, (double)busy->p99_ns / 1e3,
		       (double)paused->p50_ns / 1e3, trip->what);
	else
		print_price(busy->measured ? paused : busy, "");
}

/* A server that sleeps, over TCP, is what a program would call instead. */
static const struct demo_trip *grpc_call(const struct demo *demo)
{
	for (unsigned i = 0; i < DEMO_TRIPS; i++) {
		const struct demo_trip *trip = &demo->trips[i];

		if (strcmp(trip->wait, "sleep") == 0 &&
		    strcmp(trip->busy.name, "grpc-tcp") == 0 &&
		    trip->busy.p50_ns > 0 && trip->paused.p50_ns > 0)
			return trip;
	}
	return NULL;
}

/* @grpc may be NULL. */
static void print_level(const struct demo_price *busy,
			const struct demo_price *paused,
			const struct demo_trip *grpc, const char *promise)
{
	char ratio[24] = "-";

	if (grpc != NULL)
		snprintf(ratio, sizeof(ratio), "%.3f",
			 (double)busy->p50_ns / (double)grpc->busy.p50_ns);
	printf("  %-9s %9.1f %9.1f %7s %16.1f   %s\n", busy->name,
	       (double)busy->p50_ns / 1e3, (double)busy->p99_ns / 1e3, ratio,
	       (double)paused->p50_ns / 1e3, promise);
}

static void print_prices(const struct demo *demo)
{
	static const char *const promise[PETAL_LEVEL_COUNT] = {
		"published, nothing is promised",
		"survives the death of its producer",
		"survives the loss of any one node",
		"survives the loss of any two nodes",
		"survives a power cut and a lost disk",
		"survives a power cut and two lost disks",
	};
	const struct demo_trip *grpc = grpc_call(demo);

	printf("\nThe price of a call of 256 bytes and its answer, "
	       "between two processes of this host\n");
	for (unsigned i = 0; i < DEMO_TRIPS; i++)
		print_trip(&demo->trips[i]);
	printf("\nThe price of a blocking put of 256 bytes by client.h, "
	       "beside a unary gRPC call\n");
	printf("\n  %-9s %9s %9s %7s %16s   %s\n", "level", "p50 [us]",
	       "p99 [us]", "x gRPC", "p50 after pause", "promise");
	for (unsigned i = 0; i < PETAL_LEVEL_COUNT; i++)
		print_level(&demo->levels[i].busy, &demo->levels[i].paused,
			    grpc, promise[i]);
	if (grpc != NULL)
		print_level(&grpc->busy, &grpc->paused, grpc,
			    "one server answers, and stores nothing");
	printf("\nThe way to the backups was: %s. "
	       "A pause lasts %d ms before a put, and %u us before a call.\n",
	       demo->way, DEMO_PAUSE_MS, PETAL_ROW_PAUSE_US);
	puts("All three nodes share this host and one disk. "
	     "So no level survives the loss of this host or its\n"
	     "disk, and only disk2 and disk3 survive a power cut. "
	     "For all promises, give each node a host.");
	if (demo->is_machine_busy)
		puts("\nOther programs kept this machine too busy to be measured, "
		     "so do not quote these prices.");
}

int demo_report(struct demo *demo)
{
	struct verdict v = judge(demo);

	if (demo->options.json) {
		print_json(demo, &v);
	} else {
		print_census(v.sections);
		print_proof(demo, &v);
		if (demo->options.prices)
			print_prices(demo);
	}
	json_decref(v.sections);
	return v.good ? 0 : 1;
}
