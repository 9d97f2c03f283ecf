/* SPDX-License-Identifier: Apache-2.0 */
/* The main function of a test program. Each run is a child process, which fills a shared record. */
#include <ctype.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

#include "topology/sim/private.h"

#define TWICE_EACH 16u /* seeds */
#define SHOWN_FAULTS 12u
/* The effort of shrinking without --shrink. A run counts as its marks, and RUN_MARKS more. */
#define SHRINK_MARKS 4000000u
#define RUN_MARKS 2000u
#define SLEEP_FACTOR 6u
#define LIMIT_S 10u
#define ENDLESS_FAULTS 10000u /* at most, in a saved run that has not ended */

enum { PASSED, FAILED, WRONG, UNFIT };

static const char usage[] =
	"Runs actors on simulated hosts. Without an option, it tries 100 seeds.\n"
	"\n"
	"  --seeds N       try N seeds; shorten and save the first run that fails\n"
	"  --seed N        the first seed (1); without --seeds, the only one\n"
	"  --search N      try each set of up to N lost messages; list the minimal ones that fail\n"
	"  --replay FILE   repeat a saved run\n"
	"  --shrink FILE   shorten a saved run as far as possible\n"
	"  --diagram       also draw the last run, as FILE.svg\n"
	"  --save FILE     where to save a run (PROGRAM.run)\n"
	"  --limit N       fail a run after N seconds of CPU time (10); 0: never\n"
	"\n"
	"Exit status: 0 passed, 1 failed, 2 wrong use, 3 the saved run no longer fits.\n";

struct job {
	petal_sim_scenario *scenario;
	struct sim_record *record;
	uint64_t seed, seeds, drops, limit_s;
	const char *replay, *shrink, *save;
	const char *word; /* the program's own last argument */
	bool draws;
	struct sim_plan plan;
	uint64_t runs, effort;
	uint64_t say_ns; /* the next sign of life */
};

void sim_say(const char *format, ...)
{
	char text[PATH_MAX];
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(text, sizeof(text), format, arguments);
	va_end(arguments);
	sim_clean(text);
	fflush(stdout);
	fprintf(stderr, "%s: %s\n", program_invocation_short_name, text);
}

static const char *plural(uint64_t count)
{
	return count == 1 ? "" : "s";
}

/* ---- one run ---- */

static _Noreturn void child_run(const struct job *job,
				const struct sim_plan *plan, bool is_loud)
{
	const struct itimerval limit = { .it_value.tv_sec =
						 (time_t)job->limit_s };
	int null = is_loud ? -1 : open("/dev/null", O_WRONLY | O_CLOEXEC);
	struct petal_sim *sim;

	prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (null >= 0) {
		dup2(null, STDOUT_FILENO);
		dup2(null, STDERR_FILENO);
		prctl(PR_SET_DUMPABLE, 0);
	}
	setvbuf(stdout, NULL, _IOLBF, 0);
	signal(SIGPROF, SIG_DFL);
	signal(SIGALRM, SIG_DFL);
	setitimer(ITIMER_PROF, &limit, NULL);
	alarm((unsigned)job->limit_s * SLEEP_FACTOR);
	if (plan->faults.count)
		qsort(plan->faults.at, plan->faults.count,
		      sizeof(struct sim_fault), sim_fault_compare);
	if (sim_open(plan, job->record, &sim))
		abort();
	job->scenario(sim);
	job->record->outcome.verdict = SIM_PASSED;
	fflush(NULL);
	_exit(0);
}

/* The verdict about a child that has ended without one. */
static void death_judge(const struct job *job, int status)
{
	struct sim_outcome *outcome = &job->record->outcome;
	const char *who = outcome->running
				  ? job->record->names[outcome->running]
				  : "the scenario";
	int signal = WIFSIGNALED(status) ? WTERMSIG(status) : 0;

	outcome->kind = (uint64_t)status & 0xff7f;
	outcome->verdict = signal == SIGPROF || signal == SIGALRM ? SIM_ENDLESS
								  : SIM_FAILED;
	if (signal == SIGPROF)
		snprintf(outcome->why, sizeof(outcome->why),
			 "the run has not ended after %" PRIu64
			 " s of CPU time (--limit); it was in %s",
			 job->limit_s, who);
	else if (signal == SIGALRM)
		snprintf(outcome->why, sizeof(outcome->why),
			 "the run has not ended after %" PRIu64
			 " s of real time (--limit); %s waits",
			 job->limit_s * SLEEP_FACTOR, who);
	else if (signal)
		snprintf(outcome->why, sizeof(outcome->why),
			 "%s has ended the run by the signal %d (%s)", who,
			 signal, strsignal(signal));
	else
		snprintf(outcome->why, sizeof(outcome->why),
			 "%s has ended the run with the exit status %d", who,
			 WEXITSTATUS(status));
}

static int child_await(struct job *job, pid_t child)
{
	struct pollfd end = { (int)syscall(SYS_pidfd_open, child, 0), POLLIN,
			      0 };
	int status = 0;

	do {
		if (petal_clock_now_ns() < job->say_ns)
			continue;
		sim_say("still at work, in the run %" PRIu64, job->runs + 1);
		job->say_ns = petal_clock_now_ns() + PETAL_S(10);
	} while (end.fd >= 0 && poll(&end, 1, 500) == 0);
	if (end.fd >= 0)
		close(end.fd);
	while (waitpid(child, &status, 0) < 0 && errno == EINTR)
		continue;
	return status;
}

/* Unless @is_loud, the output of the actors is dropped. */
static enum sim_verdict run(struct job *job, const struct sim_plan *plan,
			    bool is_loud)
{
	struct sim_outcome *outcome = &job->record->outcome;
	pid_t child;
	int status;

	*outcome = (struct sim_outcome){ 0 };
	fflush(NULL);
	child = fork();
	if (child == 0)
		child_run(job, plan, is_loud);
	if (child < 0) {
		snprintf(outcome->why, sizeof(outcome->why),
			 "cannot start a run: %s", strerror(errno));
		return outcome->verdict = SIM_MISUSED;
	}
	status = child_await(job, child);
	if (outcome->verdict == SIM_UNFINISHED)
		death_judge(job, status);
	job->runs++;
	job->effort += outcome->mark_count + RUN_MARKS;
	return outcome->verdict;
}

_Noreturn void sim_give_up(void)
{
	sim_say("there is no memory for the results of the runs");
	exit(WRONG);
}

static struct sim_faults faults_copy(const struct sim_fault *at, size_t count)
{
	struct sim_faults copy = { calloc(count + 1, sizeof(*at)), count };

	if (!copy.at)
		sim_give_up();
	if (count)
		memcpy(copy.at, at, count * sizeof(*at));
	return copy;
}

/* Makes the faults that have happened in the last run the job's plan. */
static void plan_take(struct job *job)
{
	const struct sim_record *record = job->record;
	struct sim_faults *faults = &job->plan.faults;

	free(faults->at);
	*faults = faults_copy(record->faults, record->outcome.fault_count);
	job->plan.mode = SIM_REPLAY;
	faults->count = 0;
	for (size_t i = 0; i < record->outcome.fault_count; i++) {
		if (faults->at[i].kind != PETAL_FAULT_DELAY || faults->at[i].ns)
			faults->at[faults->count++] = faults->at[i];
	}
}

static bool is_repeated(const struct job *job, const struct sim_outcome *first)
{
	const struct sim_outcome *second = &job->record->outcome;

	if (first->hash == second->hash && first->verdict == second->verdict &&
	    first->kind == second->kind)
		return true;
	sim_say("two runs of the seed %" PRIu64
		" differ, so the program has hidden randomness: "
		"expected no use of threads, files, process ids or uninitialised memory",
		job->plan.seed);
	return false;
}

/* ---- results ---- */

/* Follows a symbolic link. Return: what is wrong, or NULL. @ret_mode: 0 for a new file. */
static const char *target_find(const char *path, char ret_path[PATH_MAX + 1],
			       mode_t *ret_mode)
{
	struct stat status;

	*ret_mode = 0;
	if (lstat(path, &status)) {
		snprintf(ret_path, PATH_MAX + 1, "%s", path);
		return errno == ENOENT ? NULL : strerror(errno);
	}
	if (!realpath(path, ret_path) || stat(ret_path, &status) ||
	    !S_ISREG(status.st_mode))
		return "expected a regular file, or a new name";
	*ret_mode = status.st_mode;
	return access(ret_path, W_OK) ? strerror(errno) : NULL;
}

/* The file appears whole, or stays as it was. */
static bool save(const struct job *job, const char *suffix,
		 void (*write)(const struct sim_record *, uint64_t, FILE *))
{
	char name[PATH_MAX + 1], path[PATH_MAX + 1], draft[PATH_MAX + 16];
	const char *why;
	FILE *file = NULL;
	mode_t mode;

	snprintf(name, sizeof(name), "%s%s", job->save, suffix);
	why = target_find(name, path, &mode);
	if (!why) {
		snprintf(draft, sizeof(draft), "%s.%d", path, (int)getpid());
		file = fopen(draft, "wxe");
		why = file ? NULL : strerror(errno);
	}
	if (file) {
		bool has_failed = mode && fchmod(fileno(file), mode & 0777);

		write(job->record, job->plan.seed, file);
		has_failed |= ferror(file) != 0;
		if (fclose(file) || has_failed || rename(draft, path)) {
			why = strerror(errno);
			unlink(draft);
		}
	}
	if (why)
		sim_say("cannot write '%s': %s", name, why);
	return !why;
}

/* As a shell reads it. */
static void word_print(const char *word)
{
	bool is_plain = word[0] != 0;

	for (const char *at = word; *at; at++)
		is_plain &= isalnum((unsigned char)*at) ||
			    strchr("+,-./:@_", *at);
	fputs(is_plain ? " " : " '", stdout);
	for (; *word; word++) {
		if (*word == '\'')
			fputs("'\\'", stdout);
		putchar(*word);
	}
	fputs(is_plain ? "" : "'", stdout);
}

static void command_print(const struct job *job, const char *purpose,
			  const char *option, const char *value)
{
	printf("To %s:", purpose);
	word_print(program_invocation_name);
	if (strcmp(job->word, program_invocation_name) != 0)
		word_print(job->word);
	word_print(option);
	word_print(value);
	if (job->limit_s != LIMIT_S)
		printf(" --limit %" PRIu64, job->limit_s);
	putchar('\n');
}

static int draw(const struct job *job, int status)
{
	if (!job->draws)
		return status;
	if (!save(job, ".svg", diagram_write))
		return status ? status : WRONG;
	printf("The diagram is in %s.svg.\n", job->save);
	return status;
}

static void faults_print(const struct job *job, const struct sim_fault *faults,
			 size_t count)
{
	char line[SIM_LINE_BYTES];

	for (size_t i = 0; i < count && i < SHOWN_FAULTS; i++) {
		fault_write(job->record, &faults[i], line);
		printf("  %s\n", line);
	}
	if (count > SHOWN_FAULTS)
		printf("  and %zu more\n", count - SHOWN_FAULTS);
}

static void failure_print(const struct job *job)
{
	const struct sim_outcome *outcome = &job->record->outcome;

	diagram_print(job->record);
	printf("FAILED: %s\n", outcome->why);
	printf("The run has the seed %" PRIu64 ", and %zu fault%s%s\n",
	       job->plan.seed, outcome->fault_count,
	       plural(outcome->fault_count), outcome->fault_count ? ":" : ".");
	faults_print(job, job->record->faults, outcome->fault_count);
}

static int misuse_say(const struct job *job)
{
	sim_say("%s", job->record->outcome.why);
	return WRONG;
}

/*
 * Removes ever smaller parts of the plan, while the run fails in the same way (Zeller's ddmin).
 * @result: of the plan. Return: false: the effort has reached its limit.
 */
static bool shrink(struct job *job, uint64_t effort, struct sim_outcome *result)
{
	const struct sim_outcome *outcome = &job->record->outcome;
	const struct sim_faults *faults = &job->plan.faults;
	bool has_shrunk = true;

	job->effort = 0;
	for (size_t part = faults->count;
	     faults->count && (part > 1 || has_shrunk); part = (part + 1) / 2) {
		/* Only a whole round of single faults proves that each one is needed. */
		has_shrunk = part > 1;
		for (size_t at = 0; at < faults->count;) {
			size_t length = part < faults->count - at
						? part
						: faults->count - at;
			struct sim_plan less = job->plan;

			if (job->effort > effort)
				return false;
			less.faults = faults_copy(faults->at, faults->count);
			less.faults.count -= length;
			memcpy(less.faults.at + at, faults->at + at + length,
			       (less.faults.count - at) * sizeof(*faults->at));
			if (run(job, &less, false) == result->verdict &&
			    outcome->kind == result->kind &&
			    outcome->fault_count < faults->count) {
				*result = *outcome;
				plan_take(job);
				has_shrunk = true;
			} else {
				at += length;
			}
			free(less.faults.at);
		}
	}
	return true;
}

/* Shortens, shows and saves the last run, which has not passed. */
static int conclude(struct job *job, uint64_t effort)
{
	struct sim_record *record = job->record;
	struct sim_outcome result = record->outcome;
	bool is_endless = result.verdict == SIM_ENDLESS, is_short = true;
	char seed[24];
	size_t count;

	if (result.verdict == SIM_MISUSED)
		return misuse_say(job);
	if (result.fault_count > (is_endless ? ENDLESS_FAULTS : SIM_FAULTS)) {
		failure_print(job);
		printf("The run has too many faults to be saved.\n");
		snprintf(seed, sizeof(seed), "%" PRIu64, job->plan.seed);
		if (!job->drops && !job->shrink)
			command_print(job, "repeat it", "--seed", seed);
		return draw(job, FAILED);
	}
	plan_take(job);
	count = job->plan.faults.count;
	if (is_endless && !job->shrink) {
		/* Each further run would take as long as the limit. */
		memcpy(record->faults, job->plan.faults.at,
		       count * sizeof(record->faults[0]));
		record->outcome.fault_count = count;
	} else {
		is_short = shrink(job, effort, &result);
		if (job->plan.faults.count < count)
			printf("The run has been shortened from %zu fault%s to %zu.\n",
			       count, plural(count), job->plan.faults.count);
		run(job, &job->plan, true);
	}
	failure_print(job);
	if (!is_endless && !is_repeated(job, &result))
		return WRONG;
	if (save(job, "", file_write))
		command_print(job,
			      is_short ? "repeat it" : "shorten it further",
			      is_short ? "--replay" : "--shrink", job->save);
	return draw(job, FAILED);
}

/* Return: whether a behaviour of the last run has returned an error. */
static bool errors_say(const struct job *job)
{
	uint32_t name = job->record->outcome.erring;

	if (name)
		sim_say("with the seed %" PRIu64
			", a behaviour of %s has returned an error, "
			"and its message was dropped: --diagram shows when",
			job->plan.seed, job->record->names[name]);
	return name != SIM_NOBODY;
}

/* ---- commands ---- */

static int seeds_try(struct job *job)
{
	const struct sim_outcome *outcome = &job->record->outcome;
	bool has_warned = false, has_errors = false;

	for (uint64_t i = 0; i < job->seeds; i++) {
		struct sim_outcome first;

		job->plan.seed = job->seed + i;
		if (run(job, &job->plan, job->seeds == 1) == SIM_MISUSED)
			return misuse_say(job);
		first = *outcome;
		if (first.verdict == SIM_FAILED ||
		    (first.verdict == SIM_PASSED && i % TWICE_EACH == 0)) {
			run(job, &job->plan, false);
			if (!is_repeated(job, &first)) {
				if (first.verdict == SIM_FAILED)
					printf("FAILED once: %s\n", first.why);
				return WRONG;
			}
		}
		if (first.contents != outcome->contents && !has_warned) {
			sim_say("two runs of the seed %" PRIu64
				" send different bytes: expected no hidden randomness, "
				"pointers or padding in messages",
				job->plan.seed);
			has_warned = true;
		}
		if (first.verdict != SIM_PASSED) {
			printf("The seed %" PRIu64 " fails.\n", job->plan.seed);
			return conclude(job, SHRINK_MARKS);
		}
		has_errors = has_errors || errors_say(job);
	}
	for (uint32_t i = 0; i < job->record->rule_count; i++) {
		if (!job->record->rules[i].has_hit)
			sim_say("the rule '%s' has had no effect in any run: "
				"check its names and times",
				job->record->rules[i].text);
	}
	printf("%" PRIu64 " seed%s passed.\n", job->seeds,
	       job->seeds == 1 ? " has" : "s have");
	return draw(job, PASSED);
}

static bool has_fault(const struct sim_fault *faults, size_t count,
		      const struct sim_fault *fault)
{
	for (size_t i = 0; i < count; i++) {
		if (sim_fault_compare(&faults[i], fault) == 0)
			return true;
	}
	return false;
}

static int replay(struct job *job)
{
	const char *path = job->replay ? job->replay : job->shrink;
	const struct sim_outcome *outcome = &job->record->outcome;
	const struct sim_faults *faults = &job->plan.faults;
	char line[SIM_LINE_BYTES];

	if (!file_read(job->record, path, &job->plan))
		return WRONG;
	if (run(job, &job->plan, job->replay != NULL) == SIM_MISUSED)
		return misuse_say(job);
	if (outcome->verdict != SIM_PASSED && job->shrink) {
		char *comments = file_comments(job->record, path);
		int status;

		job->record->comments = comments;
		status = conclude(job, UINT64_MAX);
		free(comments);
		return status;
	}
	if (outcome->verdict != SIM_PASSED) {
		failure_print(job);
		printf("Its hash is %016" PRIx64 ", %s.\n",
		       petal_mix(outcome->hash),
		       petal_mix(outcome->hash) == job->plan.hash
			       ? "as in the file"
		       : outcome->verdict == SIM_ENDLESS
			       ? "which depends on the moment of the limit"
			       : "so the program or the file has changed");
		return draw(job, FAILED);
	}
	for (size_t i = 0;
	     i < faults->count && outcome->fault_count < faults->count; i++) {
		if (has_fault(job->record->faults, outcome->fault_count,
			      &faults->at[i]))
			continue;
		fault_write(job->record, &faults->at[i], line);
		sim_say("the run passes, but '%s' no longer fits the program: "
			"it has had no occasion for '%s', so test it by --seeds",
			path, line);
		return draw(job, UNFIT);
	}
	printf("The run of %s has passed%s.\n", path,
	       job->shrink ? ", so there is nothing to shorten" : "");
	errors_say(job);
	if (job->plan.hash && !outcome->has_met_plan)
		printf("Its messages or their times differ from those of the saved run. So "
		       "it may only have missed the bug: test by --seeds, too.\n");
	return draw(job, PASSED);
}

struct sets {
	struct sim_faults *at;
	size_t count;
};

static struct sim_faults *set_add(struct sets *sets,
				  const struct sim_faults *set)
{
	struct sim_faults *at = sim_grow(sets->at, sets->count, sizeof(*at));

	if (!at)
		sim_give_up();
	sets->at = at;
	at[sets->count] = faults_copy(set->at, set->count);
	return &at[sets->count++];
}

static void sets_free(struct sets *sets)
{
	for (size_t i = 0; i < sets->count; i++)
		free(sets->at[i].at);
	free(sets->at);
}

static bool has_subset(const struct sets *sets, const struct sim_faults *set)
{
	for (size_t i = 0; i < sets->count; i++) {
		size_t found = 0;

		while (found < sets->at[i].count &&
		       has_fault(set->at, set->count, &sets->at[i].at[found]))
			found++;
		if (found == sets->at[i].count)
			return true;
	}
	return false;
}

/* A loss changes only what follows it. So each message behind the last loss begins a new run. */
static void sets_extend(struct sets *sets, const struct sim_record *record,
			const struct sim_faults *set)
{
	size_t count = record->outcome.fault_count < SIM_FAULTS
			       ? record->outcome.fault_count
			       : SIM_FAULTS;
	size_t at = count;

	while (at && record->faults[at - 1].kind != PETAL_FAULT_DROP)
		at--;
	for (; at < count; at++) {
		struct sim_faults *more;

		if (record->faults[at].kind != PETAL_FAULT_DELAY)
			continue;
		/* A copy has room for one more. */
		more = set_add(sets, set);
		more->at[more->count] = record->faults[at];
		more->at[more->count++].kind = PETAL_FAULT_DROP;
	}
}

static int search(struct job *job)
{
	struct sim_plan plan = { .mode = SIM_SEARCH, .seed = job->seed };
	struct sets sets = { 0 }, minimal = { 0 };
	enum sim_verdict verdict = run(job, &plan, false);
	const struct sim_outcome first = job->record->outcome;
	int status = PASSED;

	job->plan.seed = job->seed;
	if (verdict != SIM_PASSED) {
		if (verdict != SIM_MISUSED)
			printf("The run fails without a lost message.\n");
		return conclude(job, SHRINK_MARKS);
	}
	set_add(&sets, &plan.faults);
	job->runs = 0;
	/* Smaller sets come first. So a failing set without an earlier one in it is minimal. */
	for (size_t i = 0; i < sets.count && status == PASSED; i++) {
		plan.faults = sets.at[i];
		if (has_subset(&minimal, &plan.faults))
			continue;
		verdict = run(job, &plan, false);
		if (i == 0 && !is_repeated(job, &first)) {
			status = WRONG;
		} else if (verdict == SIM_MISUSED) {
			status = misuse_say(job);
		} else if (verdict != SIM_PASSED) {
			set_add(&minimal, &plan.faults);
			printf("Set %zu: %s\n", minimal.count,
			       job->record->outcome.why);
			faults_print(job, plan.faults.at, plan.faults.count);
		} else if (plan.faults.count < job->drops) {
			sets_extend(&sets, job->record, &plan.faults);
		}
	}
	if (status == PASSED)
		printf("%" PRIu64 " run%s with up to %" PRIu64
		       " lost message%s: %zu minimal set%s.\n",
		       job->runs, plural(job->runs), job->drops,
		       plural(job->drops), minimal.count,
		       minimal.count == 1 ? " fails" : "s fail");
	if (status == PASSED && minimal.count) {
		printf("The run of set 1:\n");
		plan.faults = minimal.at[0];
		run(job, &plan, false);
		status = conclude(job, SHRINK_MARKS);
	} else if (status == PASSED) {
		status = draw(job, PASSED);
	}
	sets_free(&sets);
	sets_free(&minimal);
	return status;
}

/* ---- options ---- */

/* Return: how many words the option has; 0: it is wrong, and a sentence has been printed. */
static int option_read(struct job *job, const char *word, const char *value)
{
	const struct {
		const char *name;
		const char **path;
		uint64_t *number, least, most;
	} options[] = {
		{ "--seeds", NULL, &job->seeds, 1, UINT64_MAX },
		{ "--seed", NULL, &job->seed, 0, UINT64_MAX },
		{ "--search", NULL, &job->drops, 1, 1000 },
		{ "--limit", NULL, &job->limit_s, 0, 1000000 },
		{ "--replay", &job->replay, NULL, 0, 0 },
		{ "--shrink", &job->shrink, NULL, 0, 0 },
		{ "--save", &job->save, NULL, 0, 0 },
	};
	size_t length = strcspn(word, "=");
	char *end;

	if (strcmp(word, "--diagram") == 0) {
		job->draws = true;
		return 1;
	}
	value = word[length] ? word + length + 1 : value;
	for (size_t i = 0; i < sizeof(options) / sizeof(options[0]); i++) {
		if (strlen(options[i].name) != length ||
		    strncmp(word, options[i].name, length) != 0)
			continue;
		if (options[i].path && value[0] &&
		    strncmp(value, "--", 2) != 0) {
			*options[i].path = value;
			return word[length] ? 1 : 2;
		}
		if (options[i].path) {
			sim_say("%s has '%s': expected the name of a file",
				options[i].name, value);
			return 0;
		}
		errno = 0;
		*options[i].number = strtoull(value, &end, 10);
		if (isdigit((unsigned char)value[0]) && !*end && !errno &&
		    *options[i].number >= options[i].least &&
		    *options[i].number <= options[i].most)
			return word[length] ? 1 : 2;
		sim_say("%s has '%s': expected a number from %" PRIu64
			" to %" PRIu64,
			options[i].name, value, options[i].least,
			options[i].most);
		return 0;
	}
	sim_say("'%s' is no option: expected one of those that --help lists",
		word);
	return 0;
}

int petal_sim_main(int argc, char **argv, petal_sim_scenario *scenario)
{
	struct job job = { .scenario = scenario,
			   .seed = 1,
			   .limit_s = LIMIT_S,
			   .word = argc ? argv[0] : program_invocation_name,
			   .say_ns = petal_clock_now_ns() + PETAL_S(2) };
	char save[NAME_MAX + 1];
	bool has_seed = false;
	int status;

	for (int i = 1, words; i < argc; i += words) {
		if (strcmp(argv[i], "--help") == 0 ||
		    strcmp(argv[i], "-h") == 0)
			return fputs(usage, stdout) < 0 ? WRONG : PASSED;
		has_seed |= strcspn(argv[i], "=") == 6 &&
			    strncmp(argv[i], "--seed", 6) == 0;
		words = option_read(&job, argv[i],
				    i + 1 < argc ? argv[i + 1] : "");
		if (!words)
			return WRONG;
	}
	if ((job.seeds || (has_seed && !job.drops)) + !!job.drops +
		    !!job.replay + !!job.shrink >
	    1) {
		sim_say("the options do not go together: expected only one of --seeds, "
			"--search, --replay and --shrink");
		return WRONG;
	}
	snprintf(save, sizeof(save), "%.200s.run",
		 program_invocation_short_name);
	if (!job.save)
		job.save = job.replay   ? job.replay
			   : job.shrink ? job.shrink
					: save;
	if (!job.seeds)
		job.seeds = has_seed ? 1 : 100;
	job.record = record_open(true);
	if (!job.record)
		sim_give_up();
	/* If a parent has ignored this signal, no child would leave its status. */
	signal(SIGCHLD, SIG_DFL);
	if (job.drops)
		status = search(&job);
	else
		status = job.replay || job.shrink ? replay(&job)
						  : seeds_try(&job);
	free(job.plan.faults.at);
	record_close(job.record);
	return status;
}
