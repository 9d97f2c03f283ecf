/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Gathers what the checks need and no file tells. Each fact that the kernel
 * refuses to tell stays at a value that raises no alarm.
 */
#include <errno.h>
#include <jansson.h>
#include <linux/io_uring.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <sys/timex.h>
#include <unistd.h>

#include "fabric/cli/doctor/check.h"
#include "fabric/ring/dial.h"

static const char *const usual_files[] = { "/etc/petald.conf",
					   "/etc/petalith/petald.conf" };

static int try_uring(void)
{
	struct io_uring_params parameters = { 0 };
	int fd = (int)syscall(SYS_io_uring_setup, 1, &parameters);
	int err = errno;

	if (fd < 0)
		return err;
	close(fd);
	return 0;
}

/* Each is called so that it fails or changes nothing if the kernel has it. */
static const char *find_lack(void)
{
	struct timespec now = { 0 };
	int fd;

	if (syscall(SYS_epoll_pwait2, -1, NULL, 1, &now, NULL, 0) < 0 &&
	    (errno == ENOSYS || errno == EPERM))
		return "epoll_pwait2";
	fd = memfd_create("petal-doctor", MFD_CLOEXEC);
	if (fd < 0 && (errno == ENOSYS || errno == EPERM))
		return "memfd_create";
	if (fd >= 0)
		close(fd);
	return NULL;
}

static bool runs_free(void)
{
	struct timex clock = { 0 };

	return adjtimex(&clock) >= 0 && (clock.status & STA_UNSYNC) != 0;
}

/* The kernel names the process that listens at the node's socket. */
static pid_t find_petald(const char *dir)
{
	struct ucred listener = { .pid = DOCTOR_PETALD_SECRET };
	socklen_t size = sizeof(listener);
	/* The backlog of a stopped petald may be full. */
	int fd = node_dial(dir, 0);

	if (fd == -ENOENT || fd == -ENOTDIR || fd == -ENAMETOOLONG ||
	    fd == -ECONNREFUSED)
		return DOCTOR_PETALD_NONE;
	if (fd >= 0) {
		getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &listener, &size);
		close(fd);
	}
	return listener.pid;
}

/* The directory may have to be made first; then its parent tells. */
static uint64_t find_free(const struct doctor_host *host, char *dir)
{
	struct statvfs disk;
	char *slash;

	while (statvfs(dir, &disk) < 0) {
		slash = strrchr(dir, '/');
		if (errno != ENOENT || slash == NULL || slash == dir)
			return UINT64_MAX;
		*slash = '\0';
	}
	/* Root may use the part that file systems reserve. */
	return (uint64_t)disk.f_frsize *
	       (host->uid == 0 ? disk.f_bfree : disk.f_bavail);
}

/*
 * Without a service, the owner of the node's directory runs petald. If that is
 * not the caller, nothing is known of the owner's limits and groups.
 */
static void find_user(struct doctor_host *host)
{
	struct stat of;

	if (host->petald > 0 &&
	    doctor_stat(host, &of, "/proc/%d", (int)host->petald) == 0)
		host->uid = of.st_uid;
	else if (host->service == NULL &&
		 doctor_stat(host, &of, "%s", host->config.dir) == 0 &&
		 of.st_uid != host->uid)
		host->uid = DOCTOR_USER_UNKNOWN;
}

static void look_at_dir(struct doctor_host *host)
{
	char *dir;

	if (asprintf(&dir, "%s%s", host->root, host->config.dir) < 0)
		return;
	host->petald = find_petald(dir);
	find_user(host);
	host->disk_free = find_free(host, dir);
	free(dir);
}

/* Services name their configuration by its whole path. */
static void name_file(struct doctor_host *host, const char *file)
{
	char *whole = file[0] == '/' ? NULL : realpath(file, NULL);

	snprintf(host->file, sizeof(host->file), "%s",
		 whole == NULL ? file : whole);
	free(whole);
}

static void find_file(struct doctor_host *host)
{
	struct stat file;

	if (doctor_service_config(host, host->file))
		return;
	for (unsigned i = 0; i < sizeof(usual_files) / sizeof(usual_files[0]);
	     i++) {
		if (doctor_stat(host, &file, "%s", usual_files[i]) == 0) {
			strcpy(host->file, usual_files[i]);
			return;
		}
	}
}

static void put_below(char path[PATH_MAX], const char *folder)
{
	char *whole;

	if (path[0] == '\0' || path[0] == '/' ||
	    asprintf(&whole, "%s/%s", folder, path) < 0)
		return;
	snprintf(path, PATH_MAX, "%s", whole);
	free(whole);
}

/*
 * petald takes relative paths from where it is started. That is mostly the
 * folder of the configuration, as petal up does it, and otherwise perhaps this
 * one.
 */
static void name_paths(struct doctor_host *host)
{
	struct petal_keyring_files *keys = &host->keys;
	const char *first = keys->key[0] != '\0' ? keys->key : keys->node_key;
	char folder[PATH_MAX], here[PATH_MAX];
	struct stat key;

	strcpy(folder, host->file);
	*strrchr(folder, '/') = '\0';
	if (first[0] != '/' &&
	    doctor_stat(host, &key, "%s/%s", folder, first) < 0 &&
	    access(first, F_OK) == 0 && getcwd(here, sizeof(here)) != NULL)
		strcpy(folder, here);
	put_below(host->config.key, folder);
	put_below(keys->key, folder);
	put_below(keys->old_key, folder);
	put_below(keys->node_key, folder);
	put_below(keys->public_keys, folder);
	put_below(host->config.dir, folder);
}

static void read_config(struct doctor_host *host, bool is_below_root)
{
	char error[PETAL_CONFIG_ERROR_BYTES], *path;

	if (asprintf(&path, "%s%s", is_below_root ? host->root : "",
		     host->file) < 0)
		return;
	host->has_config = petal_config_load_keys(path, &host->config,
						  &host->keys, host->said) == 0;
	if (host->has_config) {
		name_paths(host);
		doctor_names_find(host);
		petal_config_group(path, host->group, error);
		petal_config_relay_port(path, &host->relay_port, error);
		petal_config_numa_node(path, &host->numa_node, error);
		petal_config_huge_pages(path, &host->requires_huge, error);
	}
	free(path);
}

/* @host has only the facts that do not depend on a program. */
static struct doctor_host *open_router(const struct doctor_host *host,
				       const char *file)
{
	struct doctor_host *router = malloc(sizeof(*router));
	char path[2 * PATH_MAX];
	struct stat there;

	if (router == NULL)
		return NULL;
	*router = *host;
	if (file != NULL)
		name_file(router, file);
	doctor_service_find(router, "petal router");
	/* The package brings the unit also to hosts that run no router. */
	if (file == NULL &&
	    (!doctor_service_config(router, router->file) ||
	     doctor_stat(router, &there, "%s", router->file) < 0)) {
		free(router->service);
		free(router);
		return NULL;
	}
	snprintf(path, sizeof(path), "%s%s", file == NULL ? host->root : "",
		 router->file);
	doctor_router_read(router, path);
	return router;
}

void doctor_host_open(const char *root, const char *file,
		      const char *router_file, struct doctor_host *ret_host)
{
	memset(ret_host, 0, sizeof(*ret_host));
	ret_host->root = root;
	ret_host->uid = ret_host->caller = geteuid();
	ret_host->channel_dir = getenv("PETAL_CHANNEL_DIR");
	if (ret_host->channel_dir == NULL)
		ret_host->channel_dir = "";
	ret_host->petald = DOCTOR_PETALD_NONE;
	ret_host->disk_free = UINT64_MAX;
	ret_host->lacks_call = find_lack();
	ret_host->fi_provider = getenv("FI_PROVIDER");
	if (ret_host->fi_provider == NULL)
		ret_host->fi_provider = "";
	ret_host->uring_error = try_uring();
	ret_host->clock_runs_free = runs_free();
	if (getifaddrs(&ret_host->interfaces) < 0)
		ret_host->interfaces = NULL;
	ret_host->is_slurm_job = getenv("SLURM_JOB_ID") != NULL;
	if (router_file != NULL || file == NULL)
		ret_host->router = open_router(ret_host, router_file);
	if (file != NULL)
		name_file(ret_host, file);
	doctor_service_find(ret_host, "petald");
	if (file == NULL)
		find_file(ret_host);
	if (ret_host->file[0] != '\0')
		read_config(ret_host, file == NULL);
	if (!ret_host->has_config)
		return;
	look_at_dir(ret_host);
	doctor_front_find(ret_host);
}

void doctor_host_close(struct doctor_host *host)
{
	freeifaddrs(host->interfaces);
	free(host->service);
	json_decref(host->front);
	if (host->router != NULL) {
		free(host->router->service);
		free(host->router->addresses);
		free(host->router);
	}
}
