/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/pipeline/reload.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "fabric/cli/pipeline/sources.h"
#include "shm/clock.h"
#include "shm/mix.h"

/* An editor or a linker has finished a file that stays the same for so long. */
#define REST_NS PETAL_MS(200)

static uint64_t digest_of(const char *path)
{
	struct stat file;

	if (stat(path, &file) < 0 || !S_ISREG(file.st_mode))
		return 0;
	return petal_mix(petal_mix(petal_mix(file.st_ino) +
				   (uint64_t)file.st_size) +
			 PETAL_S((uint64_t)file.st_ctim.tv_sec) +
			 (uint64_t)file.st_ctim.tv_nsec) |
	       1;
}

void cli_reload_close(struct cli_reload *reload)
{
	json_decref(reload->paths);
	free(reload->files);
}

/* Without memory, no file is watched. */
static void note_files(struct cli_reload *reload)
{
	const json_t *path;
	size_t i;

	cli_reload_close(reload);
	reload->paths = cli_sources(reload->program);
	reload->files = calloc(json_array_size(reload->paths) + 1,
			       sizeof(*reload->files));
	if (reload->files == NULL)
		json_array_clear(reload->paths);
	json_array_foreach (reload->paths, i, path)
		reload->files[i].running = reload->files[i].seen =
			digest_of(json_string_value(path));
}

bool cli_reload_open(struct cli_reload *reload, const char *path, bool is_on)
{
	*reload = (struct cli_reload){ .program = path };
	if (path == NULL || digest_of(path) == 0)
		return false;
	reload->stage = is_on ? CLI_RELOAD_STARTING : CLI_RELOAD_WATCHING;
	snprintf(reload->path, sizeof(reload->path), "%s", path);
	note_files(reload);
	return true;
}

static bool has_changed(struct cli_reload *reload, uint64_t now_ns)
{
	const char *changed = NULL;
	const json_t *path;
	size_t i;

	json_array_foreach (reload->paths, i, path) {
		struct cli_reload_file *file = &reload->files[i];
		const uint64_t digest = digest_of(json_string_value(path));

		if (digest != file->seen)
			reload->seen_ns = now_ns;
		file->seen = digest;
		if (changed == NULL && digest != 0 && digest != file->running)
			changed = json_string_value(path);
	}
	if (changed == NULL || now_ns < reload->seen_ns + REST_NS)
		return false;
	snprintf(reload->path, sizeof(reload->path), "%s", changed);
	note_files(reload);
	return true;
}

const char *cli_reload_step(struct cli_reload *reload, struct cli_crew *crew,
			    unsigned started, uint64_t now_ns)
{
	const char *news = NULL;

	if (reload->stage == CLI_RELOAD_OFF)
		return NULL;
	if (has_changed(reload, now_ns)) {
		if (reload->stage == CLI_RELOAD_WATCHING) {
			reload->stage = CLI_RELOAD_OFF;
			return "has changed, but running workers keep the old code: restart "
			       "petal run, or use --reload";
		}
		reload->stage = CLI_RELOAD_ENDING;
		news = "has changed: restarts the workers after their running turns";
	} else if (reload->stage == CLI_RELOAD_STARTING && started > 0) {
		reload->stage = CLI_RELOAD_SERVING;
	} else if (reload->stage == CLI_RELOAD_STARTING &&
		   crew->exits != reload->exits) {
		reload->stage = CLI_RELOAD_BROKEN;
		snprintf(reload->path, sizeof(reload->path), "%s",
			 reload->program);
		news = "exits before it serves: messages wait until one of its files changes";
	}
	if (cli_reload_holds(reload))
		cli_crew_rest(crew);
	if (reload->stage == CLI_RELOAD_ENDING && crew->count == 0) {
		reload->stage = CLI_RELOAD_STARTING;
		reload->exits = crew->exits;
		crew->parked_ns = 0;
	}
	return news;
}
