/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The systemd service that runs petald, as its files describe it: the unit, and
 * the drop-ins that change it. No program is asked, so a unit that a generator
 * or "systemctl set-property" makes in another folder is found, too, if it is a
 * file below the folders of systemd.unit(5).
 */
#include "fabric/cli/doctor/check.h"

#include <ctype.h>
#include <errno.h>
#include <limits.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define DROP_INS_MAX 64u

/* The first folder that has a unit wins. */
static const char *const folders[] = { "/etc/systemd/system",
				       "/run/systemd/system",
				       "/usr/local/lib/systemd/system",
				       "/usr/lib/systemd/system",
				       "/lib/systemd/system" };

#define FOLDERS (sizeof(folders) / sizeof(folders[0]))

static bool ends_in(const char *name, const char *end)
{
	size_t length = strlen(name), end_length = strlen(end);

	return length > end_length &&
	       strcmp(name + length - end_length, end) == 0;
}

/* Removes blanks around a line, and its end. */
static char *trim(char *line)
{
	size_t length;

	line += strspn(line, " \t");
	length = strlen(line);
	while (length > 0 && strchr(" \t\r\n", line[length - 1]) != NULL)
		line[--length] = '\0';
	return line;
}

/*
 * Copies the settings of a service, or those of systemd for all services, one a
 * line. A line may go on after "\".
 */
static void copy_settings(FILE *from, FILE *to)
{
	bool is_service = false, goes_on = false;
	char *line = NULL;
	size_t size = 0;

	while (getline(&line, &size, from) > 0) {
		char *text = trim(line);
		size_t length = strlen(text);

		if (!goes_on && text[0] == '[')
			is_service = strcmp(text, "[Service]") == 0 ||
				     strcmp(text, "[Manager]") == 0;
		if (!is_service || length == 0 || strchr("[#;", text[0]))
			continue;
		goes_on = text[length - 1] == '\\';
		if (goes_on)
			text[length - 1] = ' ';
		fprintf(to, "%s%s", text, goes_on ? "" : "\n");
	}
	free(line);
}

static void copy_file(const struct doctor_host *host, const char *folder,
		      const char *name, FILE *to)
{
	FILE *from = doctor_open(host, "%s/%s", folder, name);

	if (from == NULL)
		return;
	copy_settings(from, to);
	fclose(from);
}

static int compare(const void *one, const void *other)
{
	return strcmp(*(char *const *)one, *(char *const *)other);
}

/* The drop-ins of one folder, in the order of their names. */
static void copy_drop_ins(const struct doctor_host *host, const char *folder,
			  const char *unit, FILE *to)
{
	DIR *list = doctor_list(host, "%s/%s.d", folder, unit);
	char *names[DROP_INS_MAX], path[PATH_MAX];
	const char *name;
	unsigned count = 0;

	if (list == NULL)
		return;
	while (count < DROP_INS_MAX && (name = doctor_next(list)) != NULL) {
		if (ends_in(name, ".conf") &&
		    (names[count] = strdup(name)) != NULL)
			count++;
	}
	closedir(list);
	qsort(names, count, sizeof(names[0]), compare);
	for (unsigned i = 0; i < count; i++) {
		snprintf(path, sizeof(path), "%s/%s.d", folder, unit);
		copy_file(host, path, names[i], to);
		free(names[i]);
	}
}

/* The settings of a unit; of malloc(), or NULL. */
static char *read_unit(const struct doctor_host *host, const char *folder,
		       const char *unit)
{
	char *text = NULL;
	size_t size;
	FILE *to = open_memstream(&text, &size);

	if (to == NULL)
		return NULL;
	copy_file(host, "/etc/systemd", "system.conf", to);
	copy_drop_ins(host, "/etc/systemd", "system.conf", to);
	copy_file(host, folder, unit, to);
	for (unsigned i = FOLDERS; i-- > 0;)
		copy_drop_ins(host, folders[i], unit, to);
	fclose(to);
	return text;
}

bool doctor_setting(const struct doctor_host *host, const char *key,
		    char ret_value[DOCTOR_TEXT_BYTES])
{
	size_t length = strlen(key);
	const char *line = host->service, *found = NULL;

	while (line != NULL && *line != '\0') {
		const char *rest = line + length;

		if (strncmp(line, key, length) == 0 &&
		    rest[strspn(rest, " \t")] == '=')
			found = rest + strspn(rest, " \t") + 1;
		line = strchr(line, '\n');
		line = line == NULL ? NULL : line + 1;
	}
	if (found == NULL)
		return false;
	found += strspn(found, " \t");
	snprintf(ret_value, DOCTOR_TEXT_BYTES, "%.*s",
		 (int)strcspn(found, "\n"), found);
	return true;
}

bool doctor_service_config(const struct doctor_host *host,
			   char ret_path[PATH_MAX])
{
	char call[DOCTOR_TEXT_BYTES];
	const char *path;

	if (!doctor_setting(host, "ExecStart", call) ||
	    (path = strstr(call, "--config")) == NULL)
		return false;
	path += strlen("--config");
	path += strspn(path, " =\"'");
	snprintf(ret_path, PATH_MAX, "%.*s", (int)strcspn(path, " \"'"), path);
	return ret_path[0] == '/';
}

/* Whether the service runs the command, with our configuration if there is one. */
static bool is_ours(const struct doctor_host *host, const char *command)
{
	char call[DOCTOR_TEXT_BYTES], path[PATH_MAX];
	const char *name;

	if (!doctor_setting(host, "ExecStart", call))
		return false;
	name = memrchr(call, '/', strcspn(call, " \t"));
	return name != NULL &&
	       strncmp(name + 1, command, strlen(command)) == 0 &&
	       isblank((unsigned char)name[1 + strlen(command)]) &&
	       doctor_service_config(host, path) &&
	       (host->file[0] == '\0' || strcmp(host->file, path) == 0);
}

static bool is_yes(const char *value)
{
	return strcmp(value, "yes") == 0 || strcmp(value, "true") == 0 ||
	       strcmp(value, "on") == 0 || strcmp(value, "1") == 0;
}

static uid_t find_user(const struct doctor_host *host)
{
	char name[DOCTOR_TEXT_BYTES];
	const struct passwd *user;
	uid_t uid = DOCTOR_USER_UNKNOWN;
	uint64_t number;
	FILE *users;

	if (doctor_setting(host, "DynamicUser", name) && is_yes(name))
		return uid;
	if (!doctor_setting(host, "User", name) || name[0] == '\0')
		return 0;
	if (petal_settings_parse(name, UINT32_MAX, &number) == 0)
		return (uid_t)number;
	users = doctor_open(host, "/etc/passwd");
	while (users != NULL && (user = fgetpwent(users)) != NULL) {
		if (strcmp(user->pw_name, name) == 0)
			uid = user->pw_uid;
	}
	if (users != NULL)
		fclose(users);
	return uid;
}

static bool look_in(struct doctor_host *host, const char *folder,
		    const char *command)
{
	DIR *list = doctor_list(host, "%s", folder);
	const char *name;
	bool found = false;

	while (list != NULL && !found && (name = doctor_next(list)) != NULL) {
		if (!ends_in(name, ".service"))
			continue;
		host->service = read_unit(host, folder, name);
		found = is_ours(host, command);
		if (found) {
			snprintf(host->service_file, PATH_MAX, "%s/%s", folder,
				 name);
		} else {
			free(host->service);
			host->service = NULL;
		}
	}
	if (list != NULL)
		closedir(list);
	return found;
}

void doctor_service_find(struct doctor_host *host, const char *command)
{
	struct stat running;

	/* A container may have the files of systemd, and another first process. */
	if (doctor_stat(host, &running, "/run/systemd/system") < 0)
		return;
	for (unsigned i = 0; i < FOLDERS; i++) {
		if (look_in(host, folders[i], command)) {
			host->uid = find_user(host);
			return;
		}
	}
}

/* A setting that keeps petald from its work. */
struct bar {
	const char *key;
	bool only_rdma;
	const char *effect;
};

static const struct bar bars[] = {
	{ "PrivateNetwork", false, "no other node can reach petald" },
	{ "PrivateDevices", true,
	  "petald does not see the adapters in /dev/infiniband" },
};

static void look_sandbox(const struct doctor_host *host,
			 struct doctor_finding *finding)
{
	bool is_rdma = strcmp(host->config.provider, "tcp") != 0;
	char value[DOCTOR_TEXT_BYTES];

	if (host->service == NULL) {
		doctor_say(finding, DOCTOR_IDLE,
			   "no service of systemd has "
			   "this configuration");
		return;
	}
	doctor_say(finding, DOCTOR_HEALTHY,
		   "%s lets petald reach network and devices",
		   host->service_file);
	for (unsigned i = 0; i < sizeof(bars) / sizeof(bars[0]); i++) {
		const struct bar *bar = &bars[i];

		if ((bar->only_rdma && !is_rdma) ||
		    !doctor_setting(host, bar->key, value) || !is_yes(value))
			continue;
		doctor_say(finding, DOCTOR_FAULT, "%s has %s=%s",
			   host->service_file, bar->key, value);
		doctor_effect(finding, "%s", bar->effect);
		doctor_mend(finding, "%s=no below [Service] in %s", bar->key,
			    host->service_file);
	}
}

/* The keeper of the memory has to outlive petald. */
static void look_keeper(const struct doctor_host *host,
			struct doctor_finding *finding)
{
	char value[DOCTOR_TEXT_BYTES];

	if (host->service == NULL || host->config.keep_memory_ns == 0) {
		doctor_say(finding, DOCTOR_IDLE,
			   "no service has to keep memory (keep_memory_ms)");
		return;
	}
	if (doctor_setting(host, "KillMode", value) &&
	    (strcmp(value, "process") == 0 || strcmp(value, "none") == 0)) {
		doctor_say(finding, DOCTOR_HEALTHY,
			   "systemd leaves the keeper of the memory alone");
		return;
	}
	doctor_say(finding, DOCTOR_FAULT,
		   "keep_memory_ms is set, and %s has no KillMode=process",
		   host->service_file);
	doctor_effect(finding, "systemd ends the keeper of the memory with "
			       "petald");
	doctor_mend(finding, "KillMode=process below [Service] in %s",
		    host->service_file);
}

const struct doctor_check doctor_service[] = {
	{ "sandbox", look_sandbox, true },
	{ "keeper", look_keeper, true },
	{ NULL, NULL, false },
};
