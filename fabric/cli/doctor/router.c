/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A router's configuration, and the CXL memory that it names. Linux shows such
 * memory as a device on the bus "dax". Its driver is the mode: device_dax gives
 * a file in /dev, and kmem makes it system RAM, which no other host may write.
 */
#include "fabric/cli/doctor/check.h"

#include <errno.h>
#include <grp.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fabric/config/quote.h"
#include "fabric/config/settings.h"

#define BUS "/sys/bus/dax/devices"
#define GROUPS_MAX 256

/* The router itself checks the other keys. */
static int note_key(struct petal_settings *settings, const char *section,
		    const char *name, const char *value)
{
	struct doctor_host *router = settings->self;
	char *before = router->addresses, *longer;

	if (strcmp(section, "router") != 0)
		return petal_settings_complain(settings, "the section", section,
					       "[router]");
	if (strcmp(name, "provider") == 0)
		return petal_settings_text(settings, name, value,
					   router->config.provider,
					   sizeof(router->config.provider));
	if ((strcmp(name, "listen") == 0 || strcmp(name, "peer") == 0) &&
	    asprintf(&longer, "%s,%s", before == NULL ? "" : before, value) >
		    0) {
		router->addresses = longer;
		free(before);
	}
	return 1;
}

void doctor_router_read(struct doctor_host *router, const char *path)
{
	char error[PETAL_SETTINGS_ERROR_BYTES] = "";
	struct petal_settings settings = {
		.path = path, .error = error, .self = router, .set = note_key
	};
	int err = petal_settings_read(&settings);

	router->has_config = err == 0;
	/* The file of a service may be for its user alone. */
	if (err != -EACCES)
		snprintf(router->said, sizeof(router->said), "%s", error);
}

static const char *list_addresses(const struct doctor_host *router)
{
	return router != NULL && router->has_config && router->addresses != NULL
		       ? router->addresses
		       : "";
}

bool doctor_router_locks(const struct doctor_host *router)
{
	return strstr(list_addresses(router), "rdma://") != NULL &&
	       strncmp(router->config.provider, "tcp", 3) != 0;
}

bool doctor_dax_of_node(const struct doctor_host *host, int node,
			char ret_name[NAME_MAX + 1])
{
	DIR *devices = doctor_list(host, BUS);
	const char *name;
	bool found = false;
	uint64_t its;

	while (devices != NULL && !found &&
	       (name = doctor_next(devices)) != NULL) {
		found = doctor_number(host, &its, BUS "/%s/target_node",
				      name) &&
			its == (uint64_t)node;
		if (found)
			snprintf(ret_name, NAME_MAX + 1, "%s", name);
	}
	if (devices != NULL)
		closedir(devices);
	return found;
}

static bool is_system_ram(const struct doctor_host *host, const char *name)
{
	char path[3 * PATH_MAX], link[PATH_MAX] = "";
	const char *driver;

	snprintf(path, sizeof(path), "%s" BUS "/%s/driver", host->root, name);
	return readlink(path, link, sizeof(link) - 1) > 0 &&
	       (driver = strrchr(link, '/')) != NULL &&
	       strcmp(driver, "/kmem") == 0;
}

/* Lenient, if the service adds groups. */
static bool is_member(const struct doctor_host *router, gid_t group)
{
	char value[DOCTOR_TEXT_BYTES];
	const struct passwd *user;
	gid_t groups[GROUPS_MAX];
	int count = GROUPS_MAX;

	if (router->service == NULL)
		return group == getegid() || group_member(group);
	if (doctor_setting(router, "Group", value) ||
	    doctor_setting(router, "SupplementaryGroups", value) ||
	    (user = getpwuid(router->uid)) == NULL ||
	    getgrouplist(user->pw_name, user->pw_gid, groups, &count) < 0)
		return true;
	while (count > 0 && groups[count - 1] != group)
		count--;
	return count > 0;
}

static bool may_map(const struct doctor_host *router, const struct stat *file)
{
	if (router->uid == 0 || router->uid == DOCTOR_USER_UNKNOWN)
		return true;
	if (file->st_uid == router->uid)
		return (file->st_mode & 0600) == 0600;
	return (file->st_mode & 0006) == 0006 ||
	       ((file->st_mode & 0060) == 0060 &&
		is_member(router, file->st_gid));
}

/* @name: of a DAX device, or NULL for a file. */
static void mend_access(const struct doctor_host *router, const char *path,
			const char *name, struct doctor_finding *finding)
{
	const struct passwd *user = getpwuid(router->uid);
	char owner[64];

	if (user != NULL)
		snprintf(owner, sizeof(owner), "%s", user->pw_name);
	else
		snprintf(owner, sizeof(owner), "%u", router->uid);
	if (name == NULL)
		doctor_mend(finding, "chown %s %s; chmod 600 %s", owner,
			    PETAL_QUOTED(path), PETAL_QUOTED(path));
	else
		doctor_mend(
			finding,
			"the line SUBSYSTEM==\"dax\", KERNEL==\"%s\", OWNER=\"%s\", "
			"MODE=\"0600\" in /etc/udev/rules.d/90-petalith-dax.rules, "
			"then udevadm control --reload; udevadm trigger -s dax",
			name, owner);
}

static void say_missing(const struct doctor_host *router, const char *path,
			const char *name, struct doctor_finding *finding)
{
	struct stat device;

	doctor_say(finding, DOCTOR_FAULT, "there is no %s", path);
	if (name == NULL) {
		doctor_mend(
			finding,
			"correct the path in %s (for a trial on one host: truncate -s 9M %s)",
			router->file, PETAL_QUOTED(path));
	} else if (doctor_stat(router, &device, BUS "/%s", name) < 0) {
		doctor_mend(
			finding,
			"daxctl list --idle shows the devices, and cxl create-region makes one");
	} else if (doctor_is_container(router)) {
		doctor_mend(finding, "docker run --device %s",
			    PETAL_QUOTED(path));
	} else {
		doctor_say(finding, DOCTOR_FAULT,
			   "%s is not in the mode devdax", name);
		doctor_mend(finding,
			    "daxctl reconfigure-device --mode=devdax %s", name);
	}
}

static void judge_memory(const struct doctor_host *router, const char *path,
			 struct doctor_finding *finding)
{
	const char *name = strncmp(path, "/dev/dax", 8) == 0 &&
					   !strchr(path + 5, '/')
				   ? path + 5
				   : NULL;
	char whole[2 * PATH_MAX];
	struct stat file;

	snprintf(whole, sizeof(whole), "%s%s", router->root, path);
	doctor_effect(finding, "the router does not start");
	if (name != NULL && is_system_ram(router, name)) {
		doctor_say(finding, DOCTOR_FAULT,
			   "%s is system RAM, which two hosts must not share",
			   name);
		doctor_mend(
			finding,
			"daxctl reconfigure-device --mode=devdax --force %s, "
			"on both hosts and after each boot",
			name);
	} else if (stat(whole, &file) < 0) {
		if (errno == EACCES)
			doctor_say(finding, DOCTOR_HIDDEN, "cannot look at %s",
				   path);
		else
			say_missing(router, path, name, finding);
	} else if (!may_map(router, &file)) {
		doctor_say(
			finding, DOCTOR_FAULT,
			"the router runs as user %u, who may not read and write %s",
			router->uid, path);
		mend_access(router, path, name, finding);
	} else if ((file.st_mode & (S_IROTH | S_IWOTH)) != 0) {
		doctor_say(finding, DOCTOR_WARNING,
			   "all users have access to %s (mode %04o)", path,
			   file.st_mode & 07777);
		doctor_effect(finding, "they can read the messages");
		mend_access(router, path, name, finding);
	} else {
		doctor_say(finding, DOCTOR_HEALTHY, "the router may map %s",
			   path);
	}
}

/* As for the router, a file that has this very name counts first. */
static void cut_offset(const struct doctor_host *router, char *path)
{
	char *at = strrchr(strrchr(path, '/'), '@');
	struct stat file;

	if (at != NULL && at[1] >= '0' && at[1] <= '9' &&
	    doctor_stat(router, &file, "%s", path) < 0)
		*at = '\0';
}

/* The worst finding of all addresses cxl://NODE/PATH[@OFFSET] counts. */
static void look_cxl(const struct doctor_host *host,
		     struct doctor_finding *finding)
{
	const char *rest = list_addresses(host->router);

	doctor_say(finding, DOCTOR_IDLE,
		   "no router names CXL memory (--router FILE)");
	while ((rest = strstr(rest, "cxl://")) != NULL) {
		struct doctor_finding one = { .name = finding->name };
		char path[PATH_MAX];

		rest += strlen("cxl://");
		rest += strcspn(rest, "/, \t");
		snprintf(path, sizeof(path), "%.*s", (int)strcspn(rest, ", \t"),
			 rest);
		if (path[0] == '\0')
			continue;
		cut_offset(host->router, path);
		judge_memory(host->router, path, &one);
		if (one.state < finding->state || finding->state == DOCTOR_IDLE)
			*finding = one;
	}
}

static void look_router(const struct doctor_host *host,
			struct doctor_finding *finding)
{
	const struct doctor_host *router = host->router;

	if (router == NULL) {
		doctor_say(
			finding, DOCTOR_IDLE,
			"no configuration of a router is known (--router FILE)");
	} else if (router->has_config) {
		doctor_say(finding, DOCTOR_HEALTHY, "%s describes a router",
			   router->file);
	} else if (router->said[0] == '\0') {
		doctor_say(finding, DOCTOR_HIDDEN, "cannot look at %s",
			   router->file);
	} else {
		doctor_say(finding, DOCTOR_FAULT, "%s", router->said);
		doctor_effect(finding, "the router does not start");
		doctor_mend(finding, "petal router --help lists the keys");
	}
}

const struct doctor_check doctor_router[] = {
	{ "router", look_router, false },
	{ "cxl", look_cxl, false },
	{ NULL, NULL, false },
};
