/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Whether a logout removes the channels of the user who asks. When the last session of an ordinary
 * user ends, systemd-logind removes that user's files in /dev/shm, also those in use. It removes
 * /run/user/UID, too.
 */
#include "fabric/cli/doctor/check.h"

#include <limits.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "fabric/config/quote.h"

#define SYSTEM_UID_MAX 999u
#define USER_BYTES 64u

/* A file hides those with the same name in later folders. */
static const char *const folders[] = { "/etc/systemd", "/run/systemd",
				       "/usr/local/lib/systemd",
				       "/usr/lib/systemd" };

#define FOLDERS (sizeof(folders) / sizeof(folders[0]))

enum removal { REMOVAL_UNSET, REMOVAL_OFF, REMOVAL_ON };

static enum removal parse(const char *word)
{
	static const char *const off[] = { "no", "n", "false", "f", "off", "0" };

	for (unsigned i = 0; i < sizeof(off) / sizeof(off[0]); i++) {
		if (strcasecmp(word, off[i]) == 0)
			return REMOVAL_OFF;
	}
	return REMOVAL_ON;
}

/* @is_main: in logind.conf, a comment shows the default of this build of systemd. */
static enum removal read_file(const struct doctor_host *host, const char *name,
			      bool is_main)
{
	enum removal removal = REMOVAL_UNSET;
	char line[256], word[16];
	FILE *file = NULL;

	for (unsigned i = 0; i < FOLDERS && file == NULL; i++)
		file = doctor_open(host, "%s/logind.conf%s%s", folders[i],
				   is_main ? "" : ".d/", name);
	if (file == NULL)
		return removal;
	while (fgets(line, sizeof(line), file) != NULL) {
		if (sscanf(line, " RemoveIPC = %15s", word) == 1 ||
		    (is_main && removal == REMOVAL_UNSET &&
		     sscanf(line, "#RemoveIPC=%15s", word) == 1))
			removal = parse(word);
	}
	fclose(file);
	return removal;
}

/* If several drop-ins have the setting, the one with the last name counts. */
static bool removes_ipc(const struct doctor_host *host)
{
	enum removal removal = read_file(host, "", true), its;
	char last[NAME_MAX + 1] = "";

	for (unsigned i = 0; i < FOLDERS; i++) {
		DIR *list = doctor_list(host, "%s/logind.conf.d", folders[i]);
		const char *name, *end;

		while (list != NULL && (name = doctor_next(list)) != NULL) {
			end = strrchr(name, '.');
			if (end == NULL || strcmp(end, ".conf") != 0 ||
			    strcmp(name, last) <= 0)
				continue;
			its = read_file(host, name, false);
			if (its == REMOVAL_UNSET)
				continue;
			removal = its;
			snprintf(last, sizeof(last), "%s", name);
		}
		if (list != NULL)
			closedir(list);
	}
	return removal != REMOVAL_OFF;
}

static void name_user(const struct doctor_host *host, char name[USER_BYTES])
{
	const struct passwd *user = NULL;
	FILE *users = doctor_open(host, "/etc/passwd");

	while (users != NULL && (user = fgetpwent(users)) != NULL &&
	       user->pw_uid != host->caller)
		continue;
	/* The user may come from a directory service. */
	if (user == NULL && host->root[0] == '\0')
		user = getpwuid(host->caller);
	if (user != NULL)
		snprintf(name, USER_BYTES, "%s", user->pw_name);
	else
		snprintf(name, USER_BYTES, "%u", host->caller);
	if (users != NULL)
		fclose(users);
}

static bool is_below(const char *path, const char *folder)
{
	return strncmp(path, folder, strlen(folder)) == 0;
}

static void look_logout(const struct doctor_host *host,
			struct doctor_finding *finding)
{
	const char *folder = host->channel_dir;
	bool is_runtime = is_below(folder, "/run/user/");
	char user[USER_BYTES];
	struct stat mark;

	if (doctor_stat(host, &mark, "/run/systemd/seats") < 0) {
		doctor_say(finding, DOCTOR_IDLE, "systemd-logind does not run");
		return;
	}
	name_user(host, user);
	doctor_say(finding, DOCTOR_HEALTHY,
		   "a logout leaves the channels of user %s alone", user);
	if (doctor_stat(host, &mark, "/var/lib/systemd/linger/%s", user) == 0)
		return;
	if (!is_runtime &&
	    (host->caller <= SYSTEM_UID_MAX || !removes_ipc(host) ||
	     (folder[0] == '/' && !is_below(folder, "/dev/shm/"))))
		return;
	doctor_say(
		finding, DOCTOR_WARNING,
		"systemd removes the files of user %s in %s at the last logout",
		user, is_runtime ? "/run/user" : "/dev/shm (RemoveIPC)");
	doctor_effect(finding, "this user's channels then lose their unread "
			       "messages, and their programs get EIDRM");
	doctor_mend(finding, "loginctl enable-linger %s%s", PETAL_QUOTED(user),
		    is_runtime
			    ? ""
			    : ", or run the programs as a system user, or set "
			      "RemoveIPC=no in /etc/systemd/logind.conf");
}

const struct doctor_check doctor_logout[] = {
	{ "logout", look_logout, false },
	{ NULL, NULL, false },
};
