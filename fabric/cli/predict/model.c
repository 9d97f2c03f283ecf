/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/predict/model.h"

#include <errno.h>
#include <math.h>
#include <stdarg.h>
#include <stdlib.h>

#include "shm/clock.h"
#include "shm/duration.h"

#define MS_MOST 1209600000.0 /* 14 days, as all times of the file */
#define RATE_LEAST 0.0001
#define RATE_MOST 1e7
#define KEYS_MOST 65536u
#define RESULTS_MOST 256.0
#define BYTES 64u
#define FOR_NS PETAL_S(60)
#define MESSAGES_LEAST 1000 /* in a run whose length the file leaves open */
#define FAILOVER_NS PETAL_MS(15) /* docs/reference/performance.md, "Failover" */
#define RESTART_NS PETAL_MS(10)  /* as in fabric/cli/pipeline/crew.c */

/* Each eat function passes over blanks and one thing, and returns whether the thing was there. */
static bool eat(const char **text, const char *word)
{
	*text += strspn(*text, " \t");
	if (strncmp(*text, word, strlen(word)) != 0)
		return false;
	*text += strlen(word);
	return true;
}

/* Digits and a point. A comma between digits may be a decimal comma, so it is refused. */
static bool eat_number(const char **text, double most, double *ret_number)
{
	char *end;

	eat(text, "");
	*ret_number = strtod(*text, &end);
	if (end == *text || end != *text + strspn(*text, "0123456789.") ||
	    (end[0] == ',' && end[1] >= '0' && end[1] <= '9'))
		return false;
	*text = end;
	return *ret_number <= most;
}

/* A bare number is milliseconds. */
static bool eat_time(const char **text, double *ret_ns)
{
	const char *end;
	uint64_t ns;

	eat(text, "");
	end = petal_duration_take(*text, PETAL_MS(1), &ns);
	if (end == NULL)
		return false;
	*text = end;
	*ret_ns = (double)ns;
	return *ret_ns <= MS_MOST * 1e6;
}

static bool is_end(const char *text)
{
	return eat(&text, "") && text[0] == '\0';
}

static bool parse_rate(const char *text, struct cli_model_queue *queue)
{
	double rate, from_s = 0, last_s = -1;

	queue->step_count = 0;
	do {
		if (queue->step_count == CLI_MODEL_STEPS_MAX ||
		    !eat_number(&text, RATE_MOST, &rate) ||
		    (rate > 0 && rate < RATE_LEAST))
			return false;
		if (queue->step_count > 0 &&
		    !(eat(&text, "at") &&
		      eat_number(&text, MS_MOST / 1000, &from_s) &&
		      eat(&text, "s") && from_s > last_s))
			return false;
		last_s = from_s;
		queue->steps[queue->step_count].rate = rate;
		queue->steps[queue->step_count++].from_ns =
			(uint64_t)(from_s * 1e9);
	} while (eat(&text, ","));
	return is_end(text);
}

static bool parse_time(const char *text, struct cli_model_time *ret_time)
{
	bool is_good = eat_time(&text, &ret_time->a_ns);

	ret_time->shape = CLI_MODEL_UNIFORM;
	ret_time->b_ns = ret_time->a_ns;
	if (eat(&text, "exponential")) {
		ret_time->shape = CLI_MODEL_EXPONENTIAL;
	} else if (eat(&text, "to")) {
		is_good &= eat_time(&text, &ret_time->b_ns);
	} else if (eat(&text, "p99 ")) {
		ret_time->shape = CLI_MODEL_LOGNORMAL;
		is_good &= eat_time(&text, &ret_time->b_ns) &&
			   ret_time->a_ns > 0;
	}
	return is_good && ret_time->a_ns <= ret_time->b_ns && is_end(text);
}

static bool parse_results(const char *text, struct cli_model_worker *worker)
{
	worker->result_count = 0;
	do {
		if (worker->result_count == PETAL_PIPELINE_OUTPUTS_MAX ||
		    !eat_number(&text, RESULTS_MOST,
				&worker->results[worker->result_count++]))
			return false;
	} while (eat(&text, ","));
	return is_end(text);
}

static int read_ms(struct petal_settings *settings, const char *name,
		   const char *value, uint64_t *ret_ns)
{
	const char *text = value;
	double ns;

	if (!eat_time(&text, &ns) || !is_end(text))
		return petal_settings_complain(settings, name, value,
					       "milliseconds such as 0.5");
	*ret_ns = (uint64_t)ns + 1;
	return 1;
}

static int read_queue(struct petal_settings *settings,
		      struct cli_model_queue *queue, const char *name,
		      const char *value)
{
	if (strcmp(name, "rate") == 0)
		return parse_rate(value, queue) ||
		       petal_settings_complain(
			       settings, name, value,
			       "0.0001 to 10000000 messages a second, such as "
			       "'100', or with up to 15 changes in their "
			       "order: '100, 400 at 20s, 0 at 30s'");
	if (strcmp(name, "keys") == 0)
		return petal_settings_number(settings, name, value, 1,
					     KEYS_MOST, &queue->keys);
	if (strcmp(name, "bytes") == 0)
		return petal_settings_number(settings, name, value, 1,
					     (16u << 20) - 1, &queue->bytes);
	if (strcmp(name, "arrivals") != 0)
		return 1;
	queue->is_even = strcmp(value, "even") == 0;
	return queue->is_even || strcmp(value, "random") == 0 ||
	       petal_settings_complain(settings, name, value, "random or even");
}

static int read_worker(struct petal_settings *settings,
		       struct cli_model_worker *worker, const char *name,
		       const char *value)
{
	const char *text = value;

	if (strcmp(name, "wait_ms") == 0 || strcmp(name, "cpu_ms") == 0)
		return parse_time(value, name[0] == 'w' ? &worker->wait
							: &worker->cpu) ||
		       petal_settings_complain(
			       settings, name, value,
			       "milliseconds such as '2.5', '10 to 30', '20 "
			       "exponential' or '20 p99 150', up to 14 days");
	if (strcmp(name, "results") == 0)
		return parse_results(value, worker) ||
		       petal_settings_complain(
			       settings, name, value,
			       "a number from 0 to 256 for each queue of "
			       "'put', such as '3' or '0.9, 0.1'");
	if (strcmp(name, "host") == 0)
		return petal_settings_text(settings, name, value,
					   worker->host_name,
					   sizeof(worker->host_name));
	if (strcmp(name, "fails") != 0)
		return 1;
	if (!eat_number(&text, 100, &worker->fails) || !eat(&text, "%") ||
	    !is_end(text))
		return petal_settings_complain(settings, name, value,
					       "a share from 0% to 100%");
	worker->fails /= 100;
	return 1;
}

/* Return: the place of the host, or host_count. */
static unsigned find_host(const struct cli_model *model, const char *name)
{
	unsigned i = 0;

	while (i < model->host_count && strcmp(model->hosts[i].name, name) != 0)
		i++;
	return i;
}

static int read_host(struct petal_settings *settings, struct cli_model *model,
		     const char *who, const char *name, const char *value)
{
	unsigned i = find_host(model, who);
	struct cli_model_host *host = &model->hosts[i];

	if (i == CLI_MODEL_HOSTS_MAX || !cli_plan_is_name(who) ||
	    strcmp(who, CLI_MODEL_PRIMARY) == 0)
		return petal_settings_complain(
			settings, "a host", who,
			"a name of letters, digits, '-' or '_' other than "
			"'primary', and at most 64 hosts");
	model->host_count += i == model->host_count;
	strcpy(host->name, who);
	if (strcmp(name, "cpu_count") == 0)
		return petal_settings_number(settings, name, value, 1,
					     CPU_SETSIZE, &host->cpus);
	if (strcmp(name, "delay_ms") == 0)
		return read_ms(settings, name, value, &host->delay_ns);
	return petal_settings_unknown(settings, "a key of [host]", name,
				      "cpu_count or delay_ms");
}

static int read_faults(struct petal_settings *settings, struct cli_model *model,
		       const char *value)
{
	char why[PETAL_FAULT_TEXT_BYTES];
	const char *text = value;
	struct petal_fault fault;
	int err;

	while ((err = petal_fault_parse(&text, &fault, why)) == 0) {
		if (model->fault_count == CLI_MODEL_FAULTS_MAX ||
		    (fault.kind != PETAL_FAULT_CRASH &&
		     fault.kind != PETAL_FAULT_CUT &&
		     fault.kind != PETAL_FAULT_DELAY))
			return petal_settings_complain(
				settings, "faults", value,
				"up to 32 rules with crash, cut or delay, "
				"because a queue loses no message");
		if (fault.kind == PETAL_FAULT_CRASH &&
		    fault.for_ns == PETAL_CLOCK_NEVER)
			fault.for_ns = cli_model_is_failover(&fault)
					       ? FAILOVER_NS
					       : RESTART_NS;
		model->faults[model->fault_count++] = fault;
	}
	if (err < 0)
		snprintf(settings->error, PETAL_SETTINGS_ERROR_BYTES,
			 "%s:%u: %.400s", settings->path, settings->line, why);
	return err > 0;
}

static int read_sim(struct petal_settings *settings, struct cli_model *model,
		    const char *name, const char *value)
{
	uint64_t seconds;

	if (strcmp(name, "faults") == 0)
		return read_faults(settings, model, value);
	if (strcmp(name, "commit_ms") == 0)
		return read_ms(settings, name, value, &model->commit_ns);
	if (strcmp(name, "seconds") != 0)
		return petal_settings_unknown(settings, "a key of [sim]", name,
					      "seconds, faults or commit_ms");
	if (!petal_settings_number(settings, name, value, 1,
				   (uint64_t)MS_MOST / 1000, &seconds))
		return 0;
	model->for_ns = PETAL_S(seconds);
	return 1;
}

static int set(struct petal_settings *settings, const char *section,
	       const char *name, const char *value)
{
	const struct cli_plan *plan = settings->self;
	struct cli_model *model = (struct cli_model *)plan->reader;
	const char *who = strchrnul(section, ' ');
	unsigned i = 0;

	if (model->line_count < CLI_MODEL_LINES_MAX) {
		struct cli_model_line *line =
			&model->lines[model->line_count++];

		snprintf(line->section, sizeof(line->section), "%s", section);
		snprintf(line->key, sizeof(line->key), "%s", name);
		line->number = settings->line;
	}
	/* The plan has checked the section, and knows its queue or worker. */
	switch (section[0]) {
	case 's':
		return read_sim(settings, model, name, value);
	case 'h':
		return read_host(settings, model, who + 1, name, value);
	case 'q':
		i = petal_graph_queue(CLI_GRAPH(&plan->pipeline), who + 1);
		return read_queue(settings, &model->queues[i - 1], name, value);
	case 'w':
		while (strcmp(plan->pipeline.workers[i].name, who + 1) != 0)
			i++;
		return read_worker(settings, &model->workers[i], name, value);
	default:
		return 1;
	}
}

/* How well a sentence fits a line: it names the line's section, and perhaps its key. */
static unsigned fit(const char *sentence, const struct cli_model_line *line)
{
	const char *who = strchr(line->section, ' ');
	char names[4][96];
	bool has_key, has_section;

	snprintf(names[0], sizeof(names[0]), "[%s]", line->section);
	snprintf(names[1], sizeof(names[1]), "%.*s '%s'",
		 (int)strcspn(line->section, " "), line->section,
		 who == NULL ? "" : who + 1);
	snprintf(names[2], sizeof(names[2]), " >%s > ", who == NULL ? "" : who);
	has_section = strstr(sentence, names[0]) != NULL ||
		      strstr(sentence, names[1]) != NULL ||
		      strstr(sentence, names[2]) != NULL;
	snprintf(names[0], sizeof(names[0]), "] %s", line->key);
	snprintf(names[1], sizeof(names[1]), "has '%s'", line->key);
	has_key = strstr(sentence, names[0]) != NULL ||
		  strstr(sentence, names[1]) != NULL ||
		  (sentence == strstr(sentence, line->key));
	return 2 * has_section + has_key;
}

/* Turns "PATH: sentence" into "PATH:LINE: sentence". */
static void add_line(const struct cli_model *model, const char *path,
		     char *error)
{
	char sentence[PETAL_SETTINGS_ERROR_BYTES];
	size_t length = strlen(path);
	unsigned best = 0;

	if (strncmp(error, path, length) != 0 ||
	    strncmp(error + length, ": ", 2) != 0)
		return;
	strcpy(sentence, error + length + 2);
	for (unsigned i = 1; i < model->line_count; i++) {
		if (fit(sentence, &model->lines[i]) >
		    fit(sentence, &model->lines[best]))
			best = i;
	}
	snprintf(error + length, PETAL_SETTINGS_ERROR_BYTES - length,
		 ":%u: %.480s",
		 model->line_count == 0 ? 1 : model->lines[best].number,
		 sentence);
}

__attribute__((format(printf, 3, 4))) static int
refuse(const struct cli_model *model, char *error, const char *format, ...)
{
	int used = snprintf(error, PETAL_SETTINGS_ERROR_BYTES,
			    "%.200s: ", model->plan.called);
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(error + used, PETAL_SETTINGS_ERROR_BYTES - (size_t)used,
		  format, arguments);
	va_end(arguments);
	return -EINVAL;
}

static int resolve_worker(struct cli_model *model, unsigned i, char *error)
{
	const struct petal_pipeline_worker *its =
		&model->plan.pipeline.workers[i];
	struct cli_model_worker *worker = &model->workers[i];

	if (worker->host_name[0] != '\0')
		worker->host = find_host(model, worker->host_name);
	if (worker->host == model->host_count)
		return refuse(model, error,
			      "[worker %s] host is '%s', expected the name of "
			      "a section [host NAME] with a key",
			      its->name, worker->host_name);
	if (!its->is_route && worker->wait.shape == CLI_MODEL_UNSET &&
	    worker->cpu.shape == CLI_MODEL_UNSET)
		return refuse(model, error,
			      "[worker %s] lacks its time for a message, "
			      "expected 'wait_ms' or 'cpu_ms'",
			      its->name);
	if (worker->result_count > 0 &&
	    (its->is_route || worker->result_count != its->output_count))
		return refuse(model, error,
			      "[worker %s] results has %u numbers, expected "
			      "one for each queue of 'put' without shares",
			      its->name, worker->result_count);
	for (unsigned j = worker->result_count; j < its->output_count; j++)
		worker->results[j] = 1;
	return 0;
}

bool cli_model_takes(const struct cli_model *model, unsigned worker,
		     unsigned queue)
{
	const struct petal_pipeline_worker *its =
		&model->plan.pipeline.workers[worker];

	for (unsigned i = 0; i < its->input_count; i++) {
		if (its->inputs[i] == queue + 1)
			return true;
	}
	return false;
}

bool cli_model_has_key(const struct cli_model *model, const char *worker,
		       const char *key)
{
	char section[sizeof(model->lines[0].section)];

	snprintf(section, sizeof(section), "worker %s", worker);
	for (unsigned i = 0; i < model->line_count; i++) {
		if (strcmp(model->lines[i].section, section) == 0 &&
		    strcmp(model->lines[i].key, key) == 0)
			return true;
	}
	return false;
}

static bool has_taker(const struct cli_model *model, unsigned queue)
{
	const struct cli_pipeline *pipeline = &model->plan.pipeline;

	for (unsigned i = 0; i < pipeline->worker_count; i++) {
		for (unsigned j = 0; j < pipeline->queue_count; j++) {
			if (cli_model_takes(model, i, j) &&
			    (j == queue ||
			     pipeline->queues[j].follows == queue + 1))
				return true;
		}
	}
	return false;
}

static int resolve_queue(struct cli_model *model, unsigned i, char *error)
{
	const char *name = model->plan.pipeline.queues[i].name;
	struct cli_model_queue *queue = &model->queues[i];

	if (queue->bytes == 0)
		queue->bytes = BYTES;
	if (queue->bytes >= model->plan.memory_bytes / 4)
		return refuse(model, error,
			      "[queue %s] bytes is too large, expected less "
			      "than a quarter of 'memory'",
			      name);
	if (queue->step_count > 0 && !has_taker(model, i))
		return refuse(model, error,
			      "[queue %s] has 'rate', expected it in a queue "
			      "from which a worker takes",
			      name);
	return 0;
}

unsigned cli_model_hits(const struct cli_model *model,
			const struct petal_fault *fault, unsigned worker)
{
	const char *name = model->plan.pipeline.workers[worker].name;
	const char *host = model->hosts[model->workers[worker].host].name;
	char full[2 * PETAL_QUEUE_NAME_BYTES];
	unsigned ways = 0;

	snprintf(full, sizeof(full), "%s@%s", name, host);
	if (petal_fault_cuts(fault, host, CLI_MODEL_PRIMARY))
		return CLI_MODEL_SILENT;
	if (fault->kind == PETAL_FAULT_CRASH && !cli_model_is_failover(fault) &&
	    petal_fault_matches(fault->to, full))
		return CLI_MODEL_CRASHES |
		       (strncmp(fault->to, "*@", 2) == 0 ? CLI_MODEL_SILENT
							 : 0);
	if (petal_fault_is_for(fault, full, CLI_MODEL_PRIMARY) ||
	    petal_fault_is_for(fault, name, CLI_MODEL_PRIMARY))
		ways |= CLI_MODEL_SENDS_LATE;
	if (petal_fault_is_for(fault, CLI_MODEL_PRIMARY, full) ||
	    petal_fault_is_for(fault, CLI_MODEL_PRIMARY, name))
		ways |= CLI_MODEL_HEARS_LATE;
	return ways;
}

static int check_fault(const struct cli_model *model,
		       const struct petal_fault *fault, char *error)
{
	char text[PETAL_FAULT_TEXT_BYTES];
	bool hits = cli_model_is_failover(fault);

	for (unsigned i = 0; i < model->plan.pipeline.worker_count; i++)
		hits |= cli_model_hits(model, fault, i) != 0;
	if (hits && fault->at_ns < model->for_ns)
		return 0;
	petal_fault_format(fault, text);
	return refuse(model, error, "[sim] faults has '%.200s', expected %s",
		      text,
		      hits ? "a time within the run's 'seconds'"
			   : "names of this file, as in 'crash WORKER@*', "
			     "'crash *@HOST', 'crash primary@*', 'cut HOST' or "
			     "'delay 5ms to HOST'");
}

/* The run is long enough for slow arrivals, and for the consequences of the last change. */
static uint64_t choose_length(const struct cli_model *model)
{
	double rate = 0, last_ns = 0;

	for (unsigned i = 0; i < model->plan.pipeline.queue_count; i++) {
		const struct cli_model_queue *queue = &model->queues[i];

		for (unsigned j = 0; j < queue->step_count; j++) {
			rate += queue->steps[j].rate;
			last_ns =
				fmax(last_ns, (double)queue->steps[j].from_ns);
		}
	}
	for (unsigned i = 0; i < model->fault_count; i++) {
		const struct petal_fault *fault = &model->faults[i];

		last_ns = fmax(last_ns,
			       (double)fault->at_ns +
				       (fault->for_ns == PETAL_CLOCK_NEVER
						? 0
						: (double)fault->for_ns));
	}
	last_ns = fmax(1.5 * last_ns,
		       MESSAGES_LEAST * 1e9 / fmax(rate, RATE_LEAST));
	return PETAL_S(
		(uint64_t)(fmin(fmax(last_ns, FOR_NS), MS_MOST * 1e6) / 1e9));
}

double cli_model_rate(const struct cli_model *model, unsigned queue)
{
	const struct cli_model_queue *its = &model->queues[queue];
	uint64_t end_ns = model->for_ns;
	double sum = 0;

	for (unsigned i = its->step_count; i-- > 0;) {
		if (its->steps[i].from_ns >= end_ns)
			continue;
		sum += its->steps[i].rate *
		       (double)(end_ns - its->steps[i].from_ns);
		end_ns = its->steps[i].from_ns;
	}
	return sum / (double)model->for_ns;
}

static int resolve(struct cli_model *model, char *error)
{
	const struct cli_pipeline *pipeline = &model->plan.pipeline;
	double rate = 0;
	int err = 0;

	if (model->host_count == 0)
		strcpy(model->hosts[model->host_count++].name, "local");
	if (model->for_ns == 0)
		model->for_ns = choose_length(model);
	for (unsigned i = 0; err == 0 && i < pipeline->queue_count; i++) {
		err = resolve_queue(model, i, error);
		rate += cli_model_rate(model, i);
	}
	if (err == 0 && rate == 0)
		return refuse(model, error,
			      "no message arrives, expected a line such as "
			      "'rate = 100' in [queue %s]",
			      pipeline->queues[0].name);
	for (unsigned i = 0; err == 0 && i < pipeline->worker_count; i++)
		err = resolve_worker(model, i, error);
	for (unsigned i = 0; err == 0 && i < model->fault_count; i++)
		err = check_fault(model, &model->faults[i], error);
	return err;
}

int cli_model_load(const char *path, struct cli_model *ret_model,
		   char ret_error[PETAL_SETTINGS_ERROR_BYTES])
{
	int err;

	memset(ret_model, 0, offsetof(struct cli_model, plan));
	ret_model->reader.set = set;
	err = cli_plan_sketch(path, &ret_model->reader, &ret_model->plan,
			      ret_error);
	if (err == 0)
		err = resolve(ret_model, ret_error);
	if (err == -EINVAL)
		add_line(ret_model, path, ret_error);
	petal_settings_clean(ret_error);
	return err;
}
