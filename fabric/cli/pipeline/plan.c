/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/pipeline/plan.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "actors/keys.h"
#include "actors/route.h"
#include "actors/scaler.h"
#include "actors/seen.h"
#include "fabric/cli/pipeline/address.h"
#include "fabric/config/config.h"
#include "fabric/config/text.h"
#include "fabric/cli/local/petals.h"
#include "fabric/log/hash_slots.h"
#include "shm/clock.h"

#define IDS_BY_SIZE UINT32_MAX /* until the ring's size is known */
#define TIMEOUT_MS 10000u
#define RETRY_MS 1000u
#define TRIES 5u
#define SILENCE_MS 8000u       /* a busy machine starts some late */
#define SILENCE_LEAST_MS 2000u /* we look at workers ten times a second */
#define DONE_MOST 1000000u
#define MOST_MS (14u * 24 * 3600 * 1000) /* as for the leases of a ring */
#define SHOWN_BYTES 200u                 /* of a wrong value in a sentence */
#define WORDS_MOST 64u
#define RING_SPELLED 26u /* letters of a ring's name before a hash */

static_assert(PETAL_LOG_QUEUES_MAX <= PETAL_GRAPH_QUEUES_MAX,
	      "the checker has room for all queues");
static_assert(PETAL_PIPELINE_OUTPUTS_MAX <= CLI_FILTER_OUTPUTS_MAX,
	      "a descriptor for each output");

/* Of letters, digits, and some more. */
static bool is_made_of(const char *text, const char *more)
{
	for (const char *c = text; *c != '\0'; c++) {
		if (!isalnum((unsigned char)*c) && strchr(more, *c) == NULL)
			return false;
	}
	return true;
}

/* It becomes a name in a ring, and in a graph. */
bool cli_plan_is_name(const char *text)
{
	return is_made_of(text, "-_") && text[0] != '\0' &&
	       strlen(text) < PETAL_QUEUE_NAME_BYTES;
}

/*
 * The next name of a list like "a, b", moved out of it; NULL at its end. What lies
 * between two commas may be no name.
 */
static char *next_item(char **list)
{
	char *item = strsep(list, ",");

	if (item == NULL)
		return NULL;
	item += strspn(item, " \t");
	for (size_t end = strlen(item); end > 0 && isblank(item[end - 1]);
	     end--)
		item[end - 1] = '\0';
	return item;
}

bool cli_plan_is_among(const char *name, const char *names)
{
	char list[CLI_PLAN_LIST_BYTES];
	char *rest = strcpy(list, names), *item;

	while ((item = next_item(&rest)) != NULL && strcmp(item, name) != 0)
		continue;
	return item != NULL;
}

static int read_queues(struct petal_settings *settings, const char *name,
		       const char *value)
{
	struct cli_plan *plan = settings->self;
	struct cli_pipeline *pipeline = &plan->pipeline;
	char list[sizeof(plan->queues)];
	char *rest = list, *item;

	if (petal_settings_text(settings, name, value, plan->queues,
				sizeof(plan->queues)) == 0)
		return 0;
	strcpy(list, plan->queues);
	while ((item = next_item(&rest)) != NULL) {
		struct petal_pipeline_queue *queue =
			&pipeline->queues[pipeline->queue_count];

		if (pipeline->queue_count == CLI_PLAN_QUEUES_MAX)
			return petal_settings_complain(
				settings, "the 24th name of queues", item,
				"1 to 23 names");
		if (!cli_plan_is_name(item))
			return petal_settings_complain(
				settings, name,
				strlen(value) < SHOWN_BYTES ? value : item,
				"1 to 23 names of letters, digits, '-' or '_', "
				"and commas between them");
		*queue = (struct petal_pipeline_queue){
			.slots = PETAL_SPEC_SLOTS,
			.lease_ns = PETAL_SPEC_LEASE_NS,
			.known_ids = IDS_BY_SIZE,
		};
		strcpy(queue->name, item);
		pipeline->queue_count++;
	}
	return 1;
}

static int read_ms(struct petal_settings *settings, const char *name,
		   const char *value, uint64_t least, uint64_t *ret_ns)
{
	uint64_t ms;

	if (petal_settings_number(settings, name, value, least, MOST_MS, &ms) ==
	    0)
		return 0;
	*ret_ns = PETAL_MS(ms);
	return 1;
}

static int read_level(struct petal_settings *settings, const char *value,
		      enum petal_level *ret_level)
{
	return petal_level_parse(value, ret_level) == 0 ||
	       petal_settings_complain(
		       settings, "level", value,
		       "none, local, mem2, mem3, disk2 or disk3");
}

static int read_pipeline(struct petal_settings *settings, const char *name,
			 const char *value)
{
	struct cli_plan *plan = settings->self;

	if (strcmp(name, "queues") == 0)
		return read_queues(settings, name, value);
	if (strcmp(name, "ring") == 0)
		return cli_plan_is_name(value)
			       ? petal_settings_text(settings, name, value,
						     plan->ring,
						     sizeof(plan->ring))
			       : petal_settings_complain(settings, name, value,
							 "a name of letters, "
							 "digits, '-' or '_'");
	if (strcmp(name, "nodes") == 0)
		return petal_settings_text(settings, name, value, plan->nodes,
					   sizeof(plan->nodes));
	if (strcmp(name, "level") == 0)
		return read_level(settings, value, &plan->level);
	plan->has_least_level |= strcmp(name, "least_level") == 0;
	if (strcmp(name, "least_level") == 0)
		return (petal_level_parse(value, &plan->least_level) == 0 &&
			plan->least_level >= PETAL_LEVEL_MEM2) ||
		       petal_settings_complain(settings, name, value,
					       "mem2, mem3, disk2 or disk3");
	if (strcmp(name, "within_ms") == 0)
		return read_ms(settings, name, value, 1,
			       &plan->pipeline.within_ns);
	if (strcmp(name, "shards") == 0)
		return petal_settings_number(settings, name, value, 1,
					     PETAL_LANES, &plan->shards);
	plan->has_memory |= strcmp(name, "memory") == 0;
	if (strcmp(name, "memory") == 0)
		return (petal_config_bytes(value, &plan->memory_bytes) == 0 &&
			plan->memory_bytes >= PETAL_LOG_DATA_BYTES_MIN &&
			plan->memory_bytes <= PETAL_LOG_DATA_BYTES_MAX &&
			(plan->memory_bytes & (plan->memory_bytes - 1)) == 0) ||
		       petal_settings_complain(settings, name, value,
					       "a power of two such as 16M, "
					       "up to 64G");
	return petal_settings_unknown(
		settings, "a key of [pipeline]", name,
		"queues, ring, nodes, level, least_level, "
		"within_ms, shards or memory");
}

static int read_known_ids(struct petal_settings *settings, const char *name,
			  const char *value, struct petal_pipeline_queue *queue)
{
	uint64_t count;

	if (petal_settings_number(settings, name, value, 0,
				  PETAL_SEEN_COUNT_MAX, &count) == 0)
		return 0;
	queue->known_ids = (uint32_t)count;
	return 1;
}

static int read_follows(struct petal_settings *settings, const char *name,
			const char *value, struct petal_pipeline_queue *queue)
{
	const struct cli_plan *plan = settings->self;
	uint32_t number = petal_graph_queue(CLI_GRAPH(&plan->pipeline), value);

	if (number == 0 || number > plan->pipeline.queue_count)
		return petal_settings_complain(
			settings, name, value,
			"a queue that 'queues' of [pipeline] names, further up");
	queue->follows = number;
	return 1;
}

static int read_keep(struct petal_settings *settings, const char *name,
		     const char *value,
		     char ret_keep[PETAL_RETENTION_TEXT_BYTES])
{
	struct petal_retention retention;

	if (!petal_retention_parse(value, strlen(value), &retention))
		return petal_settings_complain(settings, name, value,
					       PETAL_RETENTION_EXPECTED);
	petal_retention_text(retention, ret_keep);
	return 1;
}

static int read_queue(struct petal_settings *settings, const char *section,
		      const char *name, const char *value)
{
	struct cli_plan *plan = settings->self;
	uint32_t number = petal_graph_queue(CLI_GRAPH(&plan->pipeline),
					    section + strlen("queue "));
	struct petal_pipeline_queue *queue;
	uint64_t slots;

	if (number == 0 || number > plan->pipeline.queue_count)
		return petal_settings_complain(
			settings, "a section", section,
			"a queue that 'queues' of [pipeline] names, further up");
	queue = &plan->pipeline.queues[number - 1];
	if (strcmp(name, "lease_ms") == 0)
		return read_ms(settings, name, value, 1, &queue->lease_ns);
	if (strcmp(name, "expire_ms") == 0)
		return read_ms(settings, name, value, 1, &queue->expires_ns);
	if (strcmp(name, "known_ids") == 0)
		return read_known_ids(settings, name, value, queue);
	if (strcmp(name, "keep") == 0)
		return read_keep(settings, name, value,
				 plan->keeps[number - 1]);
	if (strcmp(name, "follows") == 0)
		return read_follows(settings, name, value, queue);
	if (strcmp(name, "level") == 0)
		return read_level(settings, value, &plan->levels[number - 1]);
	if (strcmp(name, "key") == 0)
		return petal_settings_text(settings, name, value,
					   plan->keys[number - 1], PATH_MAX);
	if (strcmp(name, "signers") == 0)
		return petal_settings_text(settings, name, value,
					   plan->signers[number - 1], PATH_MAX);
	if (strcmp(name, "alarm_ready") == 0)
		return petal_settings_number(settings, name, value, 1,
					     PETAL_QUEUE_SLOTS_MAX - 1,
					     &plan->alarms[number - 1].ready);
	if (strcmp(name, "alarm_age_ms") == 0)
		return read_ms(settings, name, value, 1,
			       &plan->alarms[number - 1].age_ns);
	if (cli_plan_is_among(name, CLI_PLAN_QUEUE_SIM_KEYS))
		return 1;
	if (strcmp(name, "slots") != 0)
		return petal_settings_unknown(
			settings, "a key of [queue]", name,
			"level, lease_ms, expire_ms, slots, known_ids, follows, "
			"keep, key, signers, " CLI_PLAN_QUEUE_SIM_KEYS
			", alarm_ready or alarm_age_ms");
	if (petal_settings_number(settings, name, value, 2,
				  PETAL_QUEUE_SLOTS_MAX, &slots) == 0 ||
	    (slots & (slots - 1)) != 0)
		return petal_settings_complain(settings, name, value,
					       "a power of two, from 2 on");
	queue->slots = (uint32_t)slots;
	return 1;
}

/* "2", or "1 to 8". */
static int read_count(struct petal_settings *settings, const char *value,
		      struct petal_pipeline_worker *worker)
{
	unsigned least, most;
	char more;
	int n = sscanf(value, "%3u to %3u%c", &least, &most, &more);

	if (n == 1 && strspn(value, "0123456789") == strlen(value))
		most = least;
	else if (n != 2)
		most = 0;
	if (most == 0 || most > PETAL_SCALER_WORKERS_MAX || least > most)
		return petal_settings_complain(
			settings, "count", value,
			"a number such as 2, or a range such as 1 to 8, up to "
			"256");
	worker->least = least;
	worker->most = most;
	return 1;
}

/* The worker of this name, which is new if its first key comes. */
static struct petal_pipeline_worker *worker_of(struct cli_plan *plan,
					       const char *name)
{
	struct cli_pipeline *pipeline = &plan->pipeline;
	struct petal_pipeline_worker *worker = pipeline->workers;

	for (unsigned i = 0; i < pipeline->worker_count; i++, worker++) {
		if (strcmp(worker->name, name) == 0)
			return worker;
	}
	if (pipeline->worker_count == CLI_PLAN_WORKERS_MAX)
		return NULL;
	*worker = (struct petal_pipeline_worker){
		.least = 1,
		.most = 1,
		.tries = TRIES,
		.timeout_ns = PETAL_MS(TIMEOUT_MS),
		.retry_ns = PETAL_MS(RETRY_MS),
		.silence_ns = PETAL_MS(SILENCE_MS),
	};
	strcpy(worker->name, name);
	memset(&plan->workers[pipeline->worker_count], 0,
	       sizeof(plan->workers[0]));
	pipeline->worker_count++;
	return worker;
}

static int read_accepts(struct petal_settings *settings, const char *value,
			struct petal_pipeline_worker *worker)
{
	if (value[strspn(value, ", \t")] == '\0' ||
	    !is_made_of(value, "-_.:/, \t"))
		return petal_settings_complain(
			settings, "accepts", value,
			"schemas of letters, digits, '-', '_', '.', ':' or '/', "
			"and commas between them");
	return petal_settings_text(settings, "accepts", value, worker->accepts,
				   sizeof(worker->accepts));
}

static int read_actors(struct petal_settings *settings, const char *value,
		       struct cli_plan_worker *program)
{
	char list[sizeof(program->actors)];
	char *rest = list, *item;

	if (petal_settings_text(settings, "actors", value, program->actors,
				sizeof(program->actors)) == 0)
		return 0;
	strcpy(list, program->actors);
	while (strcmp(value, CLI_PLAN_ALL_KINDS) != 0 &&
	       (item = next_item(&rest)) != NULL) {
		if (!cli_plan_is_name(item))
			return petal_settings_complain(
				settings, "actors", value,
				"names of kinds with commas between them, or *");
	}
	return 1;
}

static int read_delivery(struct petal_settings *settings, const char *value,
			 struct cli_plan_worker *program)
{
	program->once = strcmp(value, "at-most-once") == 0;
	return program->once || strcmp(value, "at-least-once") == 0 ||
	       petal_settings_complain(settings, "delivery", value,
				       "at-most-once or at-least-once");
}

/* "0-3, 6", as taskset(1) has it. */
static int read_cpus(struct petal_settings *settings, const char *value,
		     struct cli_plan_worker *program)
{
	char list[CLI_PLAN_LINE_BYTES] = "";
	char *rest = list, *item;

	if (CPU_COUNT(&program->cpus) > 0)
		return petal_settings_complain(settings, "cpus", value,
					       "it only once");
	if (petal_settings_text(settings, "cpus", value, list, sizeof(list)) ==
	    0)
		return 0;
	while ((item = next_item(&rest)) != NULL) {
		unsigned first, last;
		char more;

		if (sscanf(item, "%4u%c", &first, &more) == 1)
			last = first;
		else if (sscanf(item, "%4u-%4u%c", &first, &last, &more) != 2)
			last = CPU_SETSIZE;
		if (last >= CPU_SETSIZE || first > last)
			return petal_settings_complain(
				settings, "cpus", value,
				"numbers up to 1023 such as 0-3, 6");
		for (unsigned cpu = first; cpu <= last; cpu++)
			CPU_SET(cpu, &program->cpus);
	}
	return 1;
}

static int read_kept(struct petal_settings *settings, const char *value,
		     struct cli_plan_worker *program)
{
	if (strcasecmp(value, "named") == 0)
		program->kept = CLI_FILTER_KEPT_NAMED;
	else if (strcasecmp(value, "yes") == 0 ||
		 strcasecmp(value, "true") == 0)
		program->kept = CLI_FILTER_KEPT_PLAIN;
	else if (strcasecmp(value, "no") == 0 ||
		 strcasecmp(value, "false") == 0)
		program->kept = CLI_FILTER_KEPT_NO;
	else
		return petal_settings_complain(settings, "kept", value,
					       "named, yes or no");
	return 1;
}

static int read_worker(struct petal_settings *settings, const char *section,
		       const char *name, const char *value)
{
	struct cli_plan *plan = settings->self;
	const char *who = section + strlen("worker ");
	struct petal_pipeline_worker *worker =
		cli_plan_is_name(who) ? worker_of(plan, who) : NULL;
	struct cli_plan_worker *program;
	uint64_t tries, by, done;

	if (worker == NULL)
		return petal_settings_complain(
			settings, "a section", section,
			"[worker NAME], a name of letters, digits, '-' or '_', "
			"and at most 256 workers");
	program = &plan->workers[worker - plan->pipeline.workers];
	if (strcmp(name, "take") == 0)
		return petal_settings_text(settings, name, value, program->take,
					   sizeof(program->take));
	if (strcmp(name, "put") == 0)
		return petal_settings_text(settings, name, value, program->put,
					   sizeof(program->put));
	if (strcmp(name, "command") == 0)
		return petal_settings_text(settings, name, value,
					   program->command,
					   sizeof(program->command));
	if (strcmp(name, "object") == 0)
		return petal_settings_text(settings, name, value,
					   program->object, PATH_MAX);
	if (strcmp(name, "actors") == 0)
		return read_actors(settings, value, program);
	if (strcmp(name, "kept") == 0)
		return read_kept(settings, value, program);
	if (strcmp(name, "lines") == 0)
		return petal_settings_bool(settings, name, value,
					   &program->lines);
	if (strcmp(name, "keep_key") == 0) {
		bool keeps = true;
		int result = petal_settings_bool(settings, name, value, &keeps);

		program->drops_key = !keeps;
		return result;
	}
	if (strcmp(name, "cycle") == 0)
		return petal_settings_bool(
			settings, name, value,
			&plan->pipeline.cycles[program - plan->workers]);
	if (strcmp(name, "spared") == 0)
		return petal_settings_bool(settings, name, value,
					   &program->spared);
	if (strcmp(name, "delivery") == 0)
		return read_delivery(settings, value, program);
	if (strcmp(name, "cpus") == 0)
		return read_cpus(settings, value, program);
	if (strcmp(name, "count") == 0)
		return read_count(settings, value, worker);
	if (strcmp(name, "accepts") == 0)
		return read_accepts(settings, value, worker);
	if (strcmp(name, "by") == 0) {
		if (petal_settings_number(settings, name, value, 1, WORDS_MOST,
					  &by) == 0)
			return 0;
		worker->by = (unsigned)by;
		return 1;
	}
	if (strcmp(name, "done_least") == 0) {
		if (petal_settings_number(settings, name, value, 1, DONE_MOST,
					  &done) == 0)
			return 0;
		worker->done_least = (unsigned)done;
		return 1;
	}
	if (strcmp(name, "silence_ms") == 0)
		return read_ms(settings, name, value, SILENCE_LEAST_MS,
			       &worker->silence_ns);
	if (strcmp(name, "timeout_ms") == 0)
		return read_ms(settings, name, value, 1, &worker->timeout_ns);
	if (strcmp(name, "retry_ms") == 0)
		return read_ms(settings, name, value, 1, &worker->retry_ns);
	if (strcmp(name, "sign") == 0)
		return petal_settings_text(settings, name, value, program->sign,
					   PATH_MAX);
	if (cli_plan_is_among(name, CLI_PLAN_WORKER_SIM_KEYS))
		return 1;
	if (strcmp(name, "tries") != 0)
		return petal_settings_unknown(
			settings, "a key of [worker]", name,
			"take, put, command, object, actors, kept, lines, count, tries, "
			"timeout_ms, retry_ms, silence_ms, done_least, "
			"delivery, cpus, accepts, by, keep_key, cycle, " CLI_PLAN_WORKER_SIM_KEYS
			", sign or spared");
	if (petal_settings_number(settings, name, value, 1, 1000, &tries) == 0)
		return 0;
	worker->tries = (unsigned)tries;
	return 1;
}

static int read_line(struct petal_settings *settings, const char *section,
		     const char *name, const char *value)
{
	if (strcmp(section, "pipeline") == 0)
		return read_pipeline(settings, name, value);
	if (strncmp(section, "queue ", strlen("queue ")) == 0)
		return read_queue(settings, section, name, value);
	if (strncmp(section, "worker ", strlen("worker ")) == 0)
		return read_worker(settings, section, name, value);
	if (strcmp(section, "sim") == 0 ||
	    strncmp(section, "host ", strlen("host ")) == 0)
		return 1;
	return petal_settings_complain(
		settings, "a section", section,
		"[pipeline], [queue NAME], [worker NAME], [host NAME] or [sim]");
}

static int set(struct petal_settings *settings, const char *section,
	       const char *name, const char *value)
{
	const struct cli_plan *plan = settings->self;

	return read_line(settings, section, name, value) &&
	       (plan->reader == NULL ||
		plan->reader->set(settings, section, name, value));
}

/* What the keys mean together. */

/* Cuts the share off "old 99". Return: 1; 0 when there is none; or -EINVAL. */
static int cut_share(char *item, uint32_t *ret_share)
{
	char *share = item + strcspn(item, " \t");
	uint64_t number;

	if (*share == '\0')
		return 0;
	*share++ = '\0';
	share += strspn(share, " \t");
	if (petal_settings_parse(share, PETAL_ROUTE_SHARE_MAX, &number) < 0)
		return -EINVAL;
	*ret_share = (uint32_t)number;
	return 1;
}

/*
 * The queues of a list, and their shares. Returns 1 when each has one, 0 when none has; or
 * -EINVAL, also when a queue is none, or when there are more than @most.
 */
static int read_list(const struct cli_plan *plan, const char *text,
		     uint32_t *ret_queues, uint32_t *ret_shares, unsigned most,
		     unsigned *ret_count)
{
	char list[CLI_PLAN_LIST_BYTES];
	char *rest = text[0] == '\0' ? NULL : list, *item;
	unsigned shares = 0;

	strcpy(list, text);
	for (*ret_count = 0; (item = next_item(&rest)) != NULL; ++*ret_count) {
		int cut = *ret_count == most
				  ? -EINVAL
				  : cut_share(item, &ret_shares[*ret_count]);
		uint32_t queue =
			petal_graph_queue(CLI_GRAPH(&plan->pipeline), item);

		if (cut < 0 || queue == 0 || queue > plan->pipeline.queue_count)
			return -EINVAL;
		ret_queues[*ret_count] = queue;
		shares += (unsigned)cut;
	}
	if (shares == 0)
		return 0;
	return shares == *ret_count ? 1 : -EINVAL;
}

/* Who takes from a queue does so in the end: there is no share of 0. */
static int read_take(const struct cli_plan *plan, const char *text,
		     struct petal_pipeline_worker *worker)
{
	int shares = read_list(plan, text, worker->inputs, worker->input_shares,
			       PETAL_PIPELINE_INPUTS_MAX, &worker->input_count);

	if (shares < 0 || worker->input_count == 0)
		return -EINVAL;
	for (unsigned i = 0; shares > 0 && i < worker->input_count; i++) {
		if (worker->input_shares[i] == 0)
			return -EINVAL;
	}
	return 0;
}

/* A file that the plan names lies where the plan does, or where its path says. */
static void resolve_path(const struct cli_plan *plan, const char *name,
			 char path[2 * PATH_MAX])
{
	char dir[PATH_MAX];

	strcpy(dir, plan->path);
	if (name[0] == '/')
		strcpy(path, name);
	else
		snprintf(path, 2 * PATH_MAX, "%s/%s", dirname(dir), name);
}

/* Returns false if the path gets too long. An empty path stays so. */
static bool make_absolute(const struct cli_plan *plan, char name[PATH_MAX])
{
	char path[2 * PATH_MAX];

	if (name[0] == '\0')
		return true;
	resolve_path(plan, name, path);
	if (strlen(path) >= PATH_MAX)
		return false;
	strcpy(name, path);
	return true;
}

static int resolve_object(const struct cli_plan *plan,
			  struct cli_plan_worker *program, const char *name,
			  char *error)
{
	char path[2 * PATH_MAX];

	resolve_path(plan, program->object, path);
	if (strlen(path) >= sizeof(program->object) || access(path, R_OK) < 0)
		return snprintf(error, PETAL_SETTINGS_ERROR_BYTES,
				"%s: [worker %s] cannot read its object '%s'",
				plan->called, name, path);
	strcpy(program->object, path);
	return 0;
}

static int resolve_program(const struct cli_plan *plan,
			   const struct petal_pipeline_worker *worker,
			   struct cli_plan_worker *program, char *error)
{
	bool has_command = program->command[0] != '\0';
	bool has_object = program->object[0] != '\0';

	/* A sketch has a command that is not written yet. */
	has_command |= plan->reader != NULL && !has_object && !worker->is_route;
	if (has_command + has_object + worker->is_route != 1)
		return snprintf(error, PETAL_SETTINGS_ERROR_BYTES,
				"%s: [worker %s] needs either 'command' or "
				"'object', or shares in 'put'",
				plan->called, worker->name);
	if (!has_command && (program->kept || program->lines))
		return snprintf(error, PETAL_SETTINGS_ERROR_BYTES,
				"%s: [worker %s] has 'kept' or 'lines', which "
				"need a 'command'",
				plan->called, worker->name);
	if (worker->is_route && (program->once || worker->done_least > 0))
		return snprintf(error, PETAL_SETTINGS_ERROR_BYTES,
				"%s: [worker %s] has '%s', which needs a "
				"'command' or an 'object'",
				plan->called, worker->name,
				program->once ? "delivery" : "done_least");
	if (!worker->is_route && worker->by != 0)
		return snprintf(error, PETAL_SETTINGS_ERROR_BYTES,
				"%s: [worker %s] has 'by', which needs shares "
				"in 'put'",
				plan->called, worker->name);
	if (program->kept && worker->output_count > 1)
		return snprintf(error, PETAL_SETTINGS_ERROR_BYTES,
				"%s: [worker %s] is kept, and puts into "
				"several queues, expected one at most",
				plan->called, worker->name);
	return has_object && plan->reader == NULL
		       ? resolve_object(plan, program, worker->name, error)
		       : 0;
}

/* Returns a positive number, and a sentence, if a list names a queue that the pipeline lacks. */
static int name_stranger(const struct cli_plan *plan, const char *worker,
			 const char *verb, const char *text, char *error)
{
	char list[CLI_PLAN_LIST_BYTES];
	char *rest = text[0] == '\0' ? NULL : strcpy(list, text), *item;
	uint32_t share;

	while ((item = next_item(&rest)) != NULL) {
		if (cut_share(item, &share) >= 0 && item[0] != '\0' &&
		    petal_graph_queue(CLI_GRAPH(&plan->pipeline), item) == 0)
			return snprintf(
				error, PETAL_SETTINGS_ERROR_BYTES,
				"%s: [worker %s] %s '%s', expected one of the queues %s",
				plan->called, worker, verb, item, plan->queues);
	}
	return 0;
}

/* The first key of a worker that has no meaning together with 'actors', or NULL. */
static const char *find_needless(const struct cli_plan *plan, unsigned i)
{
	const struct petal_pipeline_worker *worker = &plan->pipeline.workers[i];
	const struct cli_plan_worker *program = &plan->workers[i];
	const struct {
		const char *name;
		bool is_set;
	} keys[] = {
		{ "take", program->take[0] != '\0' },
		{ "put", program->put[0] != '\0' },
		{ "object", program->object[0] != '\0' },
		{ "sign", program->sign[0] != '\0' },
		{ "accepts", worker->accepts[0] != '\0' },
		{ "kept", program->kept != CLI_FILTER_KEPT_NO },
		{ "lines", program->lines },
		{ "keep_key", program->drops_key },
		{ "delivery", program->once },
		{ "cycle", plan->pipeline.cycles[i] },
		{ "by", worker->by != 0 },
		{ "done_least", worker->done_least != 0 },
		{ "tries", worker->tries != TRIES },
		{ "retry_ms", worker->retry_ns != PETAL_MS(RETRY_MS) },
	};

	for (size_t k = 0; k < sizeof(keys) / sizeof(keys[0]); k++) {
		if (keys[k].is_set)
			return keys[k].name;
	}
	return NULL;
}

static int resolve_server(struct cli_plan *plan, unsigned i, char *error)
{
	const char *name = plan->pipeline.workers[i].name;
	const char *needless = find_needless(plan, i);

	plan->pipeline.serves[i] = true;
	if (plan->reader != NULL)
		return snprintf(error, PETAL_SETTINGS_ERROR_BYTES,
				"%s: [worker %s] has 'actors', expected only "
				"workers of queues for a prediction",
				plan->called, name);
	if (needless != NULL)
		return snprintf(error, PETAL_SETTINGS_ERROR_BYTES,
				"%s: [worker %s] has 'actors' and '%s', "
				"expected only one of them",
				plan->called, name, needless);
	if (plan->workers[i].command[0] == '\0')
		return snprintf(
			error, PETAL_SETTINGS_ERROR_BYTES,
			"%s: [worker %s] has 'actors', which needs a 'command'",
			plan->called, name);
	return 0;
}

static int resolve_worker(struct cli_plan *plan, unsigned i, char *error)
{
	struct petal_pipeline_worker *worker = &plan->pipeline.workers[i];
	struct cli_plan_worker *program = &plan->workers[i];
	int shares;

	if (program->actors[0] != '\0')
		return resolve_server(plan, i, error);
	if (name_stranger(plan, worker->name, "takes from", program->take,
			  error) ||
	    name_stranger(plan, worker->name, "puts into", program->put, error))
		return 1;
	if (read_take(plan, program->take, worker) < 0)
		return snprintf(
			error, PETAL_SETTINGS_ERROR_BYTES,
			"%s: [worker %s] takes from '%s', expected up to 4 "
			"of %s, all with a share of 1 to 1000 or none",
			plan->called, worker->name, program->take,
			plan->queues);
	shares = read_list(plan, program->put, worker->outputs, worker->shares,
			   PETAL_PIPELINE_OUTPUTS_MAX, &worker->output_count);
	if (shares < 0)
		return snprintf(
			error, PETAL_SETTINGS_ERROR_BYTES,
			"%s: [worker %s] puts into '%s', expected up to 4 "
			"of %s, all with a share of 0 to 1000 or none",
			plan->called, worker->name, program->put, plan->queues);
	if (!make_absolute(plan, program->sign))
		return snprintf(error, PETAL_SETTINGS_ERROR_BYTES,
				"%s: [worker %s] sign is too long a path",
				plan->called, worker->name);
	worker->is_route = shares > 0;
	if (program->once)
		worker->tries = 1;
	return resolve_program(plan, worker, program, error);
}

/* A queue has the messages of the one that it follows, and so its key, too. */
static int resolve_keys(struct cli_plan *plan, char *error)
{
	const struct cli_pipeline *pipeline = &plan->pipeline;

	for (unsigned i = 0; i < pipeline->queue_count; i++) {
		const struct petal_pipeline_queue *queue = &pipeline->queues[i];

		if (plan->keys[i][0] == '\0' && plan->signers[i][0] != '\0')
			return snprintf(
				error, PETAL_SETTINGS_ERROR_BYTES,
				"%s: [queue %s] has 'signers', expected "
				"it only together with 'key'",
				plan->called, queue->name);
		if (plan->keys[i][0] == '\0')
			continue;
		if (queue->follows != 0)
			return snprintf(
				error, PETAL_SETTINGS_ERROR_BYTES,
				"%s: [queue %s] has a 'key', expected "
				"it only in [queue %s], which it follows",
				plan->called, queue->name,
				pipeline->queues[queue->follows - 1].name);
		if (!make_absolute(plan, plan->keys[i]) ||
		    !make_absolute(plan, plan->signers[i]))
			return snprintf(error, PETAL_SETTINGS_ERROR_BYTES,
					"%s: [queue %s] has too long a path",
					plan->called, queue->name);
	}
	for (unsigned i = 0; i < pipeline->queue_count; i++) {
		uint32_t followed = pipeline->queues[i].follows;

		/* A queue that follows itself is refused later. */
		if (followed == 0 || followed == i + 1)
			continue;
		strcpy(plan->keys[i], plan->keys[followed - 1]);
		strcpy(plan->signers[i], plan->signers[followed - 1]);
	}
	return 0;
}

/* All results of a worker without a key of its own would be refused. */
static int check_signs(const struct cli_plan *plan, char *error)
{
	const struct cli_pipeline *pipeline = &plan->pipeline;

	for (unsigned i = 0; i < pipeline->worker_count; i++) {
		const struct petal_pipeline_worker *worker =
			&pipeline->workers[i];

		for (unsigned j = 0; j < worker->output_count; j++) {
			uint32_t queue = worker->outputs[j];

			if (cli_plan_signers(plan, queue) == NULL ||
			    plan->workers[i].sign[0] != '\0')
				continue;
			return snprintf(
				error, PETAL_SETTINGS_ERROR_BYTES,
				"%s: [worker %s] lacks 'sign', expected "
				"it because queue '%s' has signers",
				plan->called, worker->name,
				pipeline->queues[queue - 1].name);
		}
	}
	return 0;
}

/* A queue never shows more messages than it has slots. */
static int check_alarms(const struct cli_plan *plan, char *error)
{
	const struct cli_pipeline *pipeline = &plan->pipeline;

	for (unsigned i = 0; i < pipeline->queue_count; i++) {
		if (plan->alarms[i].ready >= pipeline->queues[i].slots)
			return snprintf(error, PETAL_SETTINGS_ERROR_BYTES,
					"%s: [queue %s] alarm_ready is %" PRIu64
					", expected less than its slots, which "
					"are %" PRIu32,
					plan->called, pipeline->queues[i].name,
					plan->alarms[i].ready,
					pipeline->queues[i].slots);
	}
	return 0;
}

/* So much of the file's name as a ring's name has room for. */
static void spell(const char *base, size_t length, size_t most, char *to)
{
	for (size_t i = 0; i < length && i < most; i++)
		to[i] = isalnum((unsigned char)base[i]) ? base[i] : '-';
	if (length == 0)
		strcpy(to, "pipeline");
}

/* Whether other files would come to the same name: letters are left out, or all alike. */
static bool is_vague(const char *base, size_t length)
{
	for (size_t i = 0; i < length; i++) {
		if (base[i] == '.' || (unsigned char)base[i] > 127)
			return true;
	}
	return length >= sizeof(((struct cli_plan *)0)->ring);
}

/*
 * The file's name, without its last ending. Nodes are shared, and so two files must not come
 * to one name: then it has a hash behind it. With petalds of its own a ring keeps the name
 * that it always had.
 */
static void name_ring(struct cli_plan *plan)
{
	const char *base = strrchr(plan->path, '/') + 1;
	const char *end = strrchr(base, '.');
	size_t length = end == NULL ? strlen(base) : (size_t)(end - base);
	uint64_t hash = petal_keys_hash(base, length);
	char old[sizeof(plan->ring)] = "";

	spell(base, strcspn(base, "."), sizeof(old) - 1, old);
	if (plan->nodes[0] == '\0' && !cli_plan_is_remote(plan)) {
		strcpy(plan->ring, old);
		return;
	}
	if (!is_vague(base, length)) {
		spell(base, length, sizeof(plan->ring) - 1, plan->ring);
		return;
	}
	spell(base, length, RING_SPELLED, plan->ring);
	snprintf(plan->ring + strlen(plan->ring),
		 sizeof(plan->ring) - RING_SPELLED, "-%04x",
		 (unsigned)(hash & 0xffff));
	strcpy(plan->old_ring, old);
}

/* As it is called: a link in it may lead elsewhere by the next look. */
static int find_path(struct cli_plan *plan, const char *path)
{
	char dir[PATH_MAX] = "";

	if (path[0] != '/' && getcwd(dir, sizeof(dir)) == NULL)
		return -errno;
	return snprintf(plan->path, sizeof(plan->path), "%s%s%s", dir,
			path[0] == '/' ? "" : "/", path) < PATH_MAX
		       ? 0
		       : -ENAMETOOLONG;
}

/* Beside the file, and found again when a link to their directory leads elsewhere. */
static int name_own(struct cli_plan *plan)
{
	char path[PATH_MAX], dir[PATH_MAX];

	strcpy(path, plan->path);
	if (realpath(dirname(path), dir) == NULL)
		return -errno;
	return snprintf(plan->own, sizeof(plan->own), "%s%s.petals", dir,
			strrchr(plan->path, '/')) < PATH_MAX - 16
		       ? 0
		       : -ENAMETOOLONG;
}

/* Copies "petal://HOST,..." without blanks, and without a slash at its end. */
static bool copy_url(const char *text, size_t length, struct cli_plan *plan)
{
	const char *hosts = plan->url + strlen(CLI_PLAN_SCHEME);
	size_t used = 0;

	if (!cli_plan_is_url(text) || length >= sizeof(plan->url))
		return false;
	for (size_t i = 0; i < length; i++) {
		if (!isblank((unsigned char)text[i]))
			plan->url[used++] = text[i];
	}
	used -= plan->url[used - 1] == '/';
	plan->url[used] = '\0';
	return used > strlen(CLI_PLAN_SCHEME) && is_made_of(hosts, "-_.,:[]%");
}

/* Takes the cluster of $PETAL_DIRS. Workers have another working directory. */
static int take_dirs(struct cli_plan *plan, char *error)
{
	static struct cli_address address;

	if (cli_address_read_dir(NULL, NULL, &address) != 0)
		return snprintf(error, PETAL_SETTINGS_ERROR_BYTES,
				"%s: cannot use PETAL_DIRS", plan->called);
	for (unsigned i = 0; i < address.count; i++) {
		if (realpath(address.places[i], plan->dirs[i]) == NULL)
			strcpy(plan->dirs[i], address.places[i]);
	}
	plan->dir_count = address.count;
	return 0;
}

/* The option comes first, then the file. A pipeline with nodes of its own keeps them. */
static int find_url(struct cli_plan *plan, const char *url, char *error)
{
	const char *source = "--url";

	if ((url == NULL || url[0] == '\0') && plan->nodes[0] != '\0') {
		source = "nodes";
		url = cli_plan_is_url(plan->nodes) ? plan->nodes : NULL;
	} else if (url == NULL || url[0] == '\0') {
		/* A program's clients look at the variable first (fabric/client.h). */
		bool has_run = !plan->is_program && name_own(plan) == 0 &&
			       access(plan->own, F_OK) == 0;
		const char *dirs = getenv("PETAL_DIRS");

		plan->own[0] = '\0';
		if (!has_run && dirs != NULL && dirs[0] != '\0')
			return take_dirs(plan, error);
		source = "PETAL_URL";
		url = has_run ? NULL : getenv(source);
	}
	if (url == NULL || url[0] == '\0' || copy_url(url, strlen(url), plan))
		return 0;
	return snprintf(
		error, PETAL_SETTINGS_ERROR_BYTES,
		"%s: %s is '%.200s', expected petal://HOST,HOST without "
		"a ring, which the key 'ring' names",
		plan->called, source, url);
}

static int find_nodes(struct cli_plan *plan, char *error)
{
	char *rest = plan->nodes[0] == '\0' ? NULL : plan->nodes, *item;

	if (cli_plan_is_remote(plan))
		return 0;
	while ((item = next_item(&rest)) != NULL) {
		if (item[0] != '/' || plan->dir_count == CLI_PLAN_NODES_MAX)
			return snprintf(error, PETAL_SETTINGS_ERROR_BYTES,
					"%s: nodes has '%s', expected up to 8 "
					"directories of petald, each an "
					"absolute path, or petal://HOST,HOST",
					plan->called, item);
		strcpy(plan->dirs[plan->dir_count++], item);
	}
	if (plan->dir_count == 0) {
		if (name_own(plan) < 0)
			return snprintf(error, PETAL_SETTINGS_ERROR_BYTES,
					"the path '%.64s...' is too long",
					plan->called);
		for (char name = 'a'; plan->dir_count < CLI_PETALS; name++)
			snprintf(plan->dirs[plan->dir_count++], PATH_MAX,
				 "%.*s/%c", PATH_MAX - 16, plan->own, name);
	}
	return 0;
}

static unsigned count_processes(const struct cli_plan *plan)
{
	const struct cli_pipeline *pipeline = &plan->pipeline;
	unsigned most = 0;

	for (unsigned i = 0; i < pipeline->worker_count; i++)
		most += pipeline->workers[i].leaves ? 0
						    : pipeline->workers[i].most;
	return most;
}

int cli_plan_check(const struct cli_plan *plan,
		   char ret_error[PETAL_SETTINGS_ERROR_BYTES])
{
	const struct cli_pipeline *pipeline = &plan->pipeline;
	char words[PETAL_PIPELINE_ERROR_BYTES];
	unsigned most = count_processes(plan);

	if (most > CLI_PLAN_PROCESSES_MAX)
		snprintf(ret_error, PETAL_SETTINGS_ERROR_BYTES,
			 "%s: up to %u workers would run together, expected %u "
			 "at most",
			 plan->called, most, CLI_PLAN_PROCESSES_MAX);
	else if (petal_graph_check(CLI_GRAPH(pipeline), words) < 0)
		snprintf(ret_error, PETAL_SETTINGS_ERROR_BYTES, "%s: %s",
			 plan->called, words);
	else
		return 0;
	return -EINVAL;
}

static void begin(const char *called, struct cli_plan *ret_plan)
{
	memset(ret_plan, 0, offsetof(struct cli_plan, workers));
	ret_plan->called = called;
	ret_plan->level = PETAL_LEVEL_COUNT;
	ret_plan->memory_bytes = PETAL_SPEC_DATA_BYTES;
	for (unsigned i = 0; i < PETAL_LOG_QUEUES_MAX; i++)
		ret_plan->levels[i] = PETAL_LEVEL_COUNT;
}

int cli_plan_adopt(struct cli_plan *plan, const char *queue,
		   char ret_error[PETAL_SETTINGS_ERROR_BYTES])
{
	if (!cli_plan_is_name(queue)) {
		snprintf(
			ret_error, PETAL_SETTINGS_ERROR_BYTES,
			"queue is '%.200s', expected a name of letters, digits, '-' or '_'",
			queue);
		petal_settings_clean(ret_error);
		return -EINVAL;
	}
	plan->adopts = true;
	plan->level = PETAL_LEVEL_MEM2;
	strcpy(plan->queues, queue);
	strcpy(plan->pipeline.queues[0].name, queue);
	plan->pipeline.queue_count = 1;
	plan->pipeline.worker_count = 0;
	return 0;
}

int cli_plan_of_url(const char *url, const char *queue,
		    struct cli_plan *ret_plan,
		    char ret_error[PETAL_SETTINGS_ERROR_BYTES])
{
	const char *slash = strrchr(url, '/');

	begin(url, ret_plan);
	ret_error[0] = '\0';
	if (!copy_url(url, (size_t)(slash - url), ret_plan) ||
	    !cli_plan_is_name(slash + 1)) {
		snprintf(
			ret_error, PETAL_SETTINGS_ERROR_BYTES,
			"the address is '%.200s', expected petal://HOST,HOST/RING",
			url);
		petal_settings_clean(ret_error);
		return -EINVAL;
	}
	strcpy(ret_plan->ring, slash + 1);
	return cli_plan_adopt(ret_plan, queue, ret_error);
}

bool cli_plan_has_actors(const struct cli_plan *plan)
{
	for (unsigned i = 0; i < plan->pipeline.worker_count; i++) {
		if (plan->workers[i].actors[0] != '\0')
			return true;
	}
	return false;
}

/* The highest least level that makes no queue wait for more than the file states. */
static enum petal_level weakest_level(const struct cli_plan *plan)
{
	enum petal_level least = plan->level;

	for (unsigned i = 0; i < plan->pipeline.queue_count; i++) {
		enum petal_level own = plan->levels[i];

		if (own == PETAL_LEVEL_COUNT || own == least ||
		    own == PETAL_LEVEL_DISK3)
			continue;
		least = least == PETAL_LEVEL_DISK3 ? own : PETAL_LEVEL_MEM2;
	}
	return least < PETAL_LEVEL_MEM2 ? PETAL_LEVEL_MEM2 : least;
}

static void resolve_levels(struct cli_plan *plan)
{
	if (plan->level == PETAL_LEVEL_COUNT) {
		/* The nodes of petal run die together, and may have an older ring at mem2. */
		plan->level = plan->own[0] != '\0' && !plan->has_least_level
				      ? PETAL_LEVEL_DISK2
				      : PETAL_LEVEL_MEM2;
	} else if (!plan->has_least_level && cli_plan_has_actors(plan)) {
		/* The programs of actors wait only for the ring's least level. */
		plan->least_level = plan->level < PETAL_LEVEL_MEM2
					    ? PETAL_LEVEL_MEM2
					    : plan->level;
		plan->has_least_level = true;
	} else if (!plan->has_least_level) {
		plan->least_level = weakest_level(plan);
	}
}

/* Completes a plan whose lines were read. */
static int resolve(const char *url, struct cli_plan *plan, char *ret_error)
{
	if (find_url(plan, url, ret_error) != 0)
		return -EINVAL;
	if (plan->ring[0] == '\0')
		name_ring(plan);
	if (plan->queues[0] == '\0' && !cli_plan_has_actors(plan)) {
		snprintf(ret_error, PETAL_SETTINGS_ERROR_BYTES,
			 "%s: [pipeline] lacks 'queues'", plan->called);
		return -EINVAL;
	}
	for (unsigned i = 0; i < plan->pipeline.queue_count; i++) {
		uint32_t *ids = &plan->pipeline.queues[i].known_ids;

		if (*ids == IDS_BY_SIZE)
			*ids = petal_spec_known_ids(plan->memory_bytes);
	}
	for (unsigned i = 0; i < plan->pipeline.worker_count; i++) {
		if (resolve_worker(plan, i, ret_error) != 0)
			return -EINVAL;
	}
	if (resolve_keys(plan, ret_error) != 0 ||
	    check_signs(plan, ret_error) != 0 ||
	    check_alarms(plan, ret_error) != 0 ||
	    find_nodes(plan, ret_error) != 0)
		return -EINVAL;
	resolve_levels(plan);
	return cli_plan_check(plan, ret_error);
}

int cli_plan_of_lines(const char *called, const struct cli_plan_line *lines,
		      const char *url, struct cli_plan *ret_plan,
		      char ret_error[PETAL_SETTINGS_ERROR_BYTES])
{
	char error[PETAL_SETTINGS_ERROR_BYTES] = "";
	struct petal_settings settings = { .path = "",
					   .error = error,
					   .self = ret_plan };

	begin(called, ret_plan);
	ret_plan->is_program = true;
	ret_error[0] = '\0';
	for (; lines->name != NULL; lines++) {
		if (lines->value == NULL ||
		    read_line(&settings, lines->section, lines->name,
			      lines->value))
			continue;
		/* The sentence names an option, instead of a file and a line. */
		snprintf(ret_error, PETAL_SETTINGS_ERROR_BYTES, "--%s",
			 error + strcspn(error, " ") + 1);
		petal_settings_clean(ret_error);
		return -EINVAL;
	}
	if (find_path(ret_plan, ret_plan->ring) < 0) {
		snprintf(ret_error, PETAL_SETTINGS_ERROR_BYTES,
			 "cannot find the path of the working directory");
		return -EINVAL;
	}
	return resolve(url, ret_plan, ret_error);
}

static int load(const char *path, const char *url, bool strict,
		struct cli_plan_reader *reader, struct cli_plan *ret_plan,
		char ret_error[PETAL_SETTINGS_ERROR_BYTES])
{
	struct petal_settings settings = { .path = path,
					   .error = ret_error,
					   .self = ret_plan,
					   .semicolons = true,
					   .strict = strict,
					   .set = set };
	int err;

	begin(path, ret_plan);
	ret_plan->reader = reader;
	/* What changes while we read is found at the next look. */
	stat(path, &ret_plan->file);
	err = petal_settings_read(&settings);
	if (err == 0)
		err = find_path(ret_plan, path);
	if (err < 0)
		return err;
	return resolve(url, ret_plan, ret_error);
}

/* Nodes that others keep may have its ring. */
static bool has_data(const struct cli_plan *plan)
{
	return plan->own[0] == '\0' || access(plan->own, F_OK) == 0 ||
	       errno != ENOENT;
}

/* A value that is checked after the reading may look right, and be wrong. */
static void name_invisible(char *error)
{
	const char *odd = petal_text_invisible(error);
	size_t length = strlen(error);

	if (odd != NULL && strstr(error, "; line ") == NULL)
		snprintf(error + length, PETAL_SETTINGS_ERROR_BYTES - length,
			 "; the value has %s", odd);
}

int cli_plan_load(const char *path, struct cli_plan *ret_plan,
		  char ret_error[PETAL_SETTINGS_ERROR_BYTES])
{
	return cli_plan_load_at(path, NULL, ret_plan, ret_error);
}

int cli_plan_load_at(const char *path, const char *url,
		     struct cli_plan *ret_plan,
		     char ret_error[PETAL_SETTINGS_ERROR_BYTES])
{
	char error[PETAL_SETTINGS_ERROR_BYTES], ring[PETAL_QUEUE_NAME_BYTES];
	int err = load(path, url, true, NULL, ret_plan, ret_error);

	if (err == -ENOENT && petal_lanes_ring(path, ring) != 0 &&
	    cli_plan_is_name(ring))
		snprintf(
			ret_error, PETAL_SETTINGS_ERROR_BYTES,
			"'%s' is no file, but looks like a shard: expected its ring '%s'",
			path, ring);
	if (err == -EINVAL)
		name_invisible(ret_error);
	if (err != -EINVAL ||
	    load(path, url, false, NULL, ret_plan, error) < 0 ||
	    !has_data(ret_plan))
		return err;
	petal_settings_keep(ret_error);
	return 0;
}

int cli_plan_sketch(const char *path, struct cli_plan_reader *reader,
		    struct cli_plan *ret_plan,
		    char ret_error[PETAL_SETTINGS_ERROR_BYTES])
{
	int err = load(path, NULL, true, reader, ret_plan, ret_error);

	if (err == -EINVAL)
		name_invisible(ret_error);
	return err;
}

/* Two disks do not promise what three memories do, nor these what the disks do. */
static enum petal_level both(enum petal_level a, enum petal_level b)
{
	enum petal_level least = a < b ? a : b, most = a < b ? b : a;

	return least == PETAL_LEVEL_MEM3 && most == PETAL_LEVEL_DISK2
		       ? PETAL_LEVEL_DISK3
		       : most;
}

/* The dead have none of their own. */
static enum petal_level level_of(const struct cli_plan *plan, uint32_t queue)
{
	bool has_own = queue <= plan->pipeline.queue_count &&
		       plan->levels[queue - 1] != PETAL_LEVEL_COUNT;

	return has_own ? plan->levels[queue - 1] : plan->level;
}

enum petal_level cli_plan_level(const struct cli_plan *plan,
				const uint32_t *queues, unsigned count)
{
	enum petal_level level = PETAL_LEVEL_NONE;

	for (unsigned i = 0; i < count; i++)
		level = both(level, level_of(plan, queues[i]));
	return level;
}

enum petal_level cli_plan_worker_level(const struct cli_plan *plan,
				       unsigned worker)
{
	const struct petal_pipeline_worker *its =
		&plan->pipeline.workers[worker];
	enum petal_level level =
		cli_plan_level(plan, its->inputs, its->input_count);

	return plan->workers[worker].once ? both(level, PETAL_LEVEL_DISK2)
					  : level;
}
