/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/doctor/check.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/config/host.h"

void doctor_say(struct doctor_finding *finding, enum doctor_state state,
		const char *format, ...)
{
	va_list arguments;

	finding->state = state;
	va_start(arguments, format);
	vsnprintf(finding->what, sizeof(finding->what), format, arguments);
	va_end(arguments);
}

void doctor_effect(struct doctor_finding *finding, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(finding->effect, sizeof(finding->effect), format, arguments);
	va_end(arguments);
}

void doctor_mend(struct doctor_finding *finding, const char *format, ...)
{
	va_list arguments;
	int length;

	va_start(arguments, format);
	length = vsnprintf(finding->command, sizeof(finding->command), format,
			   arguments);
	va_end(arguments);
	/* A part of a path would name another file. */
	if (length >= (int)sizeof(finding->command))
		strcpy(finding->command, "(the command is too long to print)");
}

struct doctor_size doctor_size(uint64_t bytes)
{
	static const char *const units[] = { "bytes", "KiB", "MiB", "GiB" };
	struct doctor_size size;
	unsigned unit = 0;

	while (unit < 3 && bytes >= 1024 &&
	       (bytes % 1024 == 0 || bytes > 9999)) {
		bytes /= 1024;
		unit++;
	}
	snprintf(size.text, sizeof(size.text), "%" PRIu64 " %s", bytes,
		 units[unit]);
	return size;
}

bool doctor_is_container(const struct doctor_host *host)
{
	struct stat mark;

	return doctor_stat(host, &mark, "/.dockerenv") == 0 ||
	       doctor_stat(host, &mark, "/run/.containerenv") == 0 ||
	       doctor_stat(host, &mark, "/run/secrets/kubernetes.io") == 0;
}

/* The path below the root; of malloc(), or NULL. */
__attribute__((format(printf, 2, 0))) static char *
find_path(const struct doctor_host *host, const char *format, va_list arguments)
{
	char *path, *whole;

	if (vasprintf(&path, format, arguments) < 0)
		return NULL;
	if (asprintf(&whole, "%s%s", host->root, path) < 0)
		whole = NULL;
	free(path);
	return whole;
}

FILE *doctor_open(const struct doctor_host *host, const char *format, ...)
{
	va_list arguments;
	FILE *file;
	char *path;

	va_start(arguments, format);
	path = find_path(host, format, arguments);
	va_end(arguments);
	file = path == NULL ? NULL : fopen(path, "re");
	free(path);
	return file;
}

DIR *doctor_list(const struct doctor_host *host, const char *format, ...)
{
	va_list arguments;
	char *path;
	DIR *list;

	va_start(arguments, format);
	path = find_path(host, format, arguments);
	va_end(arguments);
	list = path == NULL ? NULL : opendir(path);
	free(path);
	return list;
}

int doctor_stat(const struct doctor_host *host, struct stat *ret_stat,
		const char *format, ...)
{
	va_list arguments;
	char *path;
	int err;

	va_start(arguments, format);
	path = find_path(host, format, arguments);
	va_end(arguments);
	if (path == NULL)
		return -ENOMEM;
	err = lstat(path, ret_stat) < 0 ? -errno : 0;
	free(path);
	return err;
}

static bool read_line(FILE *file, char *line, size_t size)
{
	bool has_one;

	if (file == NULL)
		return false;
	has_one = fgets(line, (int)size, file) != NULL;
	fclose(file);
	if (has_one)
		line[strcspn(line, "\n")] = '\0';
	return has_one;
}

bool doctor_line(const struct doctor_host *host, char *ret_line, size_t size,
		 const char *format, ...)
{
	va_list arguments;
	FILE *file;
	char *path;

	va_start(arguments, format);
	path = find_path(host, format, arguments);
	va_end(arguments);
	file = path == NULL ? NULL : fopen(path, "re");
	free(path);
	return read_line(file, ret_line, size);
}

bool doctor_number(const struct doctor_host *host, uint64_t *ret_number,
		   const char *format, ...)
{
	va_list arguments;
	char line[64];
	FILE *file;
	char *path;

	va_start(arguments, format);
	path = find_path(host, format, arguments);
	va_end(arguments);
	file = path == NULL ? NULL : fopen(path, "re");
	free(path);
	return read_line(file, line, sizeof(line)) && line[0] != '-' &&
	       sscanf(line, "%" SCNu64, ret_number) == 1;
}

const char *doctor_next(DIR *list)
{
	const struct dirent *entry;

	do {
		entry = readdir(list);
	} while (entry != NULL && (strcmp(entry->d_name, ".") == 0 ||
				   strcmp(entry->d_name, "..") == 0));
	return entry == NULL ? NULL : entry->d_name;
}

const struct petal_config_node *doctor_self(const struct doctor_host *host)
{
	const struct petal_config *config = &host->config;
	unsigned i = 0;

	/* petal_config_load() refuses a file without this section. */
	while (i + 1 < config->node_count &&
	       config->nodes[i].member.node != config->self)
		i++;
	return &config->nodes[i];
}

static bool read_address(const struct sockaddr *from, struct in6_addr *ret_host)
{
	const struct sockaddr_in *in4 = (const void *)from;
	const struct sockaddr_in6 *in6 = (const void *)from;

	if (from == NULL ||
	    (from->sa_family != AF_INET && from->sa_family != AF_INET6))
		return false;
	if (from->sa_family == AF_INET6) {
		*ret_host = in6->sin6_addr;
		return true;
	}
	*ret_host = (struct in6_addr){ .s6_addr = { [10] = 0xff, 0xff } };
	memcpy(&ret_host->s6_addr[12], &in4->sin_addr, sizeof(in4->sin_addr));
	return true;
}

const struct ifaddrs *doctor_interface(const struct doctor_host *host,
				       const char *address)
{
	const struct ifaddrs *one;
	struct in6_addr wanted, its;

	if (petal_host_of(address, &wanted) < 0)
		return NULL;
	for (one = host->interfaces; one != NULL; one = one->ifa_next) {
		if (read_address(one->ifa_addr, &its) &&
		    petal_host_same(&wanted, &its))
			return one;
	}
	return NULL;
}

bool doctor_is_loopback(const char *address)
{
	static const struct in6_addr loopback = IN6ADDR_LOOPBACK_INIT;
	struct in6_addr host;

	return petal_host_of(address, &host) == 0 &&
	       petal_host_same(&host, &loopback);
}
