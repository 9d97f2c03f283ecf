/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The plan for "petal run PROGRAM" and "petal run -- COMMAND": one worker that serves durable
 * actors, as if the working directory had a file with the ring's name.
 */
#include "fabric/cli/pipeline/plan.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fabric/program/program.h"

static bool is_python(const char *path)
{
	const char *ending = strrchr(path, '.');

	return ending != NULL && strcmp(ending, ".py") == 0;
}

static const char *python_name(void)
{
	const char *python = getenv("PETAL_PYTHON");

	return python && *python ? python : "python3";
}

static bool is_file(const char *path)
{
	struct stat file;

	return stat(path, &file) == 0 && S_ISREG(file.st_mode);
}

/* A pipeline's file may be executable, too, with petal in its first line. */
bool cli_plan_is_program(const char *path)
{
	char head[256] = "";
	ssize_t length;
	int fd;

	if (is_python(path))
		return true;
	if (!is_file(path) || access(path, X_OK) < 0 ||
	    (fd = open(path, O_RDONLY | O_CLOEXEC)) < 0)
		return false;
	length = read(fd, head, sizeof(head) - 1);
	close(fd);
	head[strcspn(head, "\n")] = '\0';
	return length > 4 &&
	       (memcmp(head, "\177ELF", 4) == 0 ||
		(memcmp(head, "#!", 2) == 0 && strstr(head, "petal ") == NULL));
}

static void write_word(FILE *line, const char *word)
{
	const char *c = word;

	while (isalnum((unsigned char)*c) ||
	       (*c != '\0' && strchr("-_./:,+", *c) != NULL))
		c++;
	if (*c == '\0' && c != word) {
		fputs(word, line);
		return;
	}
	fputc('\'', line);
	for (c = word; *c != '\0'; c++) {
		if (*c == '\'')
			fputs("'\\''", line);
		else
			fputc(*c, line);
	}
	fputc('\'', line);
}

/* Returns false if the command is too long. */
static bool write_command(char *const *words, char command[CLI_PLAN_LINE_BYTES])
{
	FILE *line = fmemopen(command, CLI_PLAN_LINE_BYTES, "w");
	bool fits;

	if (line == NULL)
		return false;
	if (is_python(words[0])) {
		write_word(line, python_name());
		fputc(' ', line);
	}
	if (is_file(words[0]) && strchr(words[0], '/') == NULL)
		fputs("./", line);
	for (char *const *word = words; *word != NULL; word++) {
		fputs(word == words ? "" : " ", line);
		write_word(line, *word);
	}
	fits = fflush(line) == 0 && ftell(line) < CLI_PLAN_LINE_BYTES - 1;
	fclose(line);
	return fits;
}

static const char *base_of(const char *path)
{
	return strrchr(path, '/') == NULL ? path : strrchr(path, '/') + 1;
}

static bool is_interpreter(const char *word)
{
	const char *base = base_of(word);
	size_t length = strlen("python");

	return strncmp(base, "python", length) == 0 &&
	       base[length + strspn(base + length, "0123456789.")] == '\0';
}

/* The script or module of a Python interpreter, or else the first file. */
const char *cli_plan_program_among(char *const *words)
{
	const char *path = words[0];
	bool has_interpreter = false;

	for (size_t i = 1; words[i] != NULL; i++) {
		has_interpreter |= is_interpreter(words[i - 1]);
		if (((i == 1 || has_interpreter) && is_python(words[i])) ||
		    (has_interpreter && strcmp(words[i - 1], "-m") == 0))
			return words[i];
		if (!is_file(path) && is_file(words[i]))
			path = words[i];
	}
	return path;
}

static void name_ring(char *const *words, char ring[PETAL_QUEUE_NAME_BYTES + 1])
{
	const char *base = base_of(cli_plan_program_among(words));

	snprintf(ring, PETAL_QUEUE_NAME_BYTES + 1, "%.*s",
		 (int)strcspn(base, "."), base);
}

static unsigned count_cpus(void)
{
	cpu_set_t cpus;

	return sched_getaffinity(0, sizeof(cpus), &cpus) < 0
		       ? 1
		       : MIN((unsigned)CPU_COUNT(&cpus), CLI_PLAN_PROGRAM_MOST);
}

int cli_plan_of_program(char *const *words,
			const struct cli_plan_program *given,
			struct cli_plan *ret_plan,
			char ret_error[PETAL_SETTINGS_ERROR_BYTES])
{
	char guess[PETAL_QUEUE_NAME_BYTES + 1], section[64], count[32];
	char command[CLI_PLAN_LINE_BYTES] = "";
	const char *ring = given->ring == NULL ? guess : given->ring;
	const struct cli_plan_line lines[] = {
		{ "pipeline", "ring", ring },
		{ "pipeline", "memory", given->memory },
		{ "pipeline", "level", given->level },
		{ "pipeline", "shards", given->shards },
		{ section, "actors", CLI_PLAN_ALL_KINDS },
		{ section, "command", command },
		{ section, "count",
		  given->count == NULL ? count : given->count },
		{ 0 },
	};

	name_ring(words, guess);
	snprintf(section, sizeof(section), "worker %.40s", ring);
	snprintf(count, sizeof(count), "1 to %u", count_cpus());
	if (is_python(words[0]) && access(words[0], R_OK) < 0)
		snprintf(ret_error, PETAL_SETTINGS_ERROR_BYTES,
			 "cannot read '%.200s': %s", words[0],
			 strerrordesc_np(errno));
	else if (!cli_plan_is_name(ring))
		snprintf(ret_error, PETAL_SETTINGS_ERROR_BYTES,
			 "'%.200s' is not the name of a ring: expected --ring "
			 "with up to 31 letters, digits, '-' or '_'",
			 ring);
	else if (!write_command(words, command))
		snprintf(ret_error, PETAL_SETTINGS_ERROR_BYTES,
			 "the command is too long, expected at most %u bytes",
			 CLI_PLAN_LINE_BYTES - 2);
	else
		return cli_plan_of_lines(words[0], lines, given->url, ret_plan,
					 ret_error);
	petal_settings_clean(ret_error);
	return -EINVAL;
}

static bool lacks_package(char *program)
{
	static const char script[] =
		"import importlib.util, os, sys\n"
		"sys.path.insert(0, os.path.dirname(sys.argv[1]))\n"
		"sys.exit(0 if importlib.util.find_spec('petalith') else 3)";
	const char *const argv[] = { python_name(), "-c", script, program,
				     NULL };
	int status;
	pid_t pid;

	return posix_spawnp(&pid, argv[0], NULL, NULL, (char *const *)argv,
			    environ) == 0 &&
	       waitpid(pid, &status, 0) == pid && WIFEXITED(status) &&
	       WEXITSTATUS(status) == 3;
}

int cli_plan_check_python(char *program,
			  char ret_error[PETAL_SETTINGS_ERROR_BYTES])
{
	char folder[PATH_MAX], pattern[PATH_MAX + 32];
	glob_t wheels = {};
	int err = 0;

	if (!is_python(program) ||
	    !cli_program_beside("../share/petalith", folder) ||
	    realpath(folder, pattern) == NULL)
		return 0;
	strcat(pattern, "/petalith-*.whl");
	if (glob(pattern, 0, NULL, &wheels) == 0 && lacks_package(program)) {
		snprintf(
			ret_error, PETAL_SETTINGS_ERROR_BYTES,
			"%.100s lacks the package petalith: run 'pip install %.250s', "
			"or name another Python in PETAL_PYTHON",
			python_name(), wheels.gl_pathv[0]);
		petal_settings_clean(ret_error);
		err = -ENOPKG;
	}
	globfree(&wheels);
	return err;
}

/* NAME@DIR,... as in the address of a client. */
static bool has_dirs(const char *word)
{
	const char *at = word + strcspn(word, "@/");

	return *at == '@' && !is_file(word);
}

static bool is_set(const char *variable)
{
	const char *value = getenv(variable);

	return value != NULL && *value != '\0';
}

static bool is_ring_name(const char *word)
{
	return cli_plan_is_name(word) && !is_file(word);
}

static int plan_of_dirs(const char *word, const char *url,
			struct cli_plan *ret_plan,
			char ret_error[PETAL_SETTINGS_ERROR_BYTES])
{
	char ring[PETAL_QUEUE_NAME_BYTES + 1];
	char *const words[] = { ring, NULL };
	const struct cli_plan_program given = { .ring = ring };
	const char *rest = strchr(word, '@');
	bool is_valid;

	snprintf(ring, sizeof(ring), "%.*s", (int)(rest - word), word);
	is_valid = url == NULL && cli_plan_is_name(ring);
	if (is_valid &&
	    cli_plan_of_program(words, &given, ret_plan, ret_error) < 0)
		return -EINVAL;
	ret_plan->called = word;
	ret_plan->url[0] = ret_plan->own[0] = '\0';
	for (ret_plan->dir_count = 0; is_valid && *rest != '\0';) {
		size_t length = strcspn(++rest, ",");

		is_valid = length > 0 && length < PATH_MAX &&
			   ret_plan->dir_count < CLI_PLAN_NODES_MAX;
		if (is_valid)
			snprintf(ret_plan->dirs[ret_plan->dir_count++],
				 PATH_MAX, "%.*s", (int)length, rest);
		rest += length;
	}
	if (is_valid)
		return 0;
	snprintf(ret_error, PETAL_SETTINGS_ERROR_BYTES,
		 "the address is '%.200s', expected RING@DIR,... with up to 8 "
		 "directories, and no --url",
		 word);
	petal_settings_clean(ret_error);
	return -EINVAL;
}

bool cli_plan_has_no_file(const char *word)
{
	char own[PETAL_QUEUE_NAME_BYTES + sizeof(".petals")];

	if (cli_plan_is_program(word) || has_dirs(word))
		return true;
	snprintf(own, sizeof(own), "%.31s.petals", word);
	return is_ring_name(word) &&
	       (is_set("PETAL_DIRS") || is_set("PETAL_URL") ||
		access(own, F_OK) == 0);
}

int cli_plan_of_ring(char *word, const char *url, const char *queue,
		     struct cli_plan *ret_plan,
		     char ret_error[PETAL_SETTINGS_ERROR_BYTES])
{
	char *const words[] = { word, NULL };
	const struct cli_plan_program given = { .url = url };
	int err;

	err = has_dirs(word)
		      ? plan_of_dirs(word, url, ret_plan, ret_error)
		      : cli_plan_of_program(words, &given, ret_plan, ret_error);
	return err < 0 ? err : cli_plan_adopt(ret_plan, queue, ret_error);
}
