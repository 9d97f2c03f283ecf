/* SPDX-License-Identifier: Apache-2.0 */
/* The options of a router, and its files in the folder. */
#include "fabric/router/private.h"

#include <fcntl.h>
#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/stat.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "fabric/auth/keyring.h"
#include "fabric/router/fault.h"
#include "fabric/router/report.h"
#include "fabric/auth/seal.h"
#include "shm/kernel/descriptor.h"

#define FLAGS_ALL                                                              \
	(PETAL_ROUTER_IN_CLEAR | PETAL_ROUTER_SPIN | PETAL_ROUTER_OVERWRITE |  \
	 PETAL_ROUTER_FAULTS | PETAL_ROUTER_BATCH | PETAL_ROUTER_PREFER_RDMA | \
	 PETAL_ROUTER_DIRECT_IN_CLEAR)
#define FILE_FLAGS (O_RDWR | O_NONBLOCK | O_CLOEXEC | O_NOFOLLOW | O_NOCTTY)
#define CONNECTIONS 4u
#define PATIENCE_MS 60000u

/* ---- options ---- */

static int options_check(const struct petal_router_options *options)
{
	bool is_newer = false;

	if (!options || options->size < sizeof(*options))
		return router_refuse(
			-EINVAL,
			"the router's options have a wrong size: expected "
			"sizeof(struct petal_router_options)");
	for (size_t i = sizeof(*options); i < options->size; i++)
		is_newer |= ((const uint8_t *)options)[i] != 0;
	if (is_newer || options->flags & ~(uint32_t)FLAGS_ALL)
		return router_refuse(
			-EINVAL,
			"the router has an option that this version of Petalith does not know");
	if (options->connections > PETAL_ROUTER_CONNECTIONS_MAX)
		return router_refuse(-EINVAL,
				     "the router has %" PRIu32
				     " connections: expected at most %u",
				     options->connections,
				     PETAL_ROUTER_CONNECTIONS_MAX);
	if (!options->key == !options->key_file)
		return router_refuse(
			-EINVAL,
			"the router needs one key: expected a file as petal router key makes it");
	return 0;
}

static int node_set(struct petal_router *router, const char *node)
{
	char host[256] = "";

	if (!node) {
		gethostname(host, sizeof(host) - 1);
		host[strcspn(host, ".")] = '\0';
		node = host;
	}
	if (!petal_far_is_name(node, strlen(node), PETAL_FAR_NODE_MAX))
		return router_refuse(
			-EINVAL,
			"'%.100s' is no name for a node: expected up to 63 "
			"letters, digits, '.', '_' and '-'",
			node);
	strcpy(router->node, node);
	return 0;
}

static int exports_check(const char *list)
{
	const char *word;

	for (size_t length; (length = router_word_next(&list, &word)) > 0;) {
		char name[PETAL_CHANNEL_NAME_MAX + 1] = "";

		for (size_t i = 0; i < length && i < PETAL_CHANNEL_NAME_MAX;
		     i++)
			name[i] = (char)(word[i] == '*' ? 'x' : word[i]);
		if (!petal_far_is_name(name, length, PETAL_CHANNEL_NAME_MAX))
			return router_refuse(
				-EINVAL,
				"cannot export '%.*s': expected the name of a channel, in "
				"which '*' stands for any letters",
				(int)length, word);
	}
	return 0;
}

int petal_router_set_exports(struct petal_router *router, const char *exports)
{
	int err = exports_check(exports);
	char *copy = err ? NULL : strdup(exports ? exports : "");

	if (!copy)
		return err ? err
			   : router_refuse(
				     -ENOMEM,
				     "there is no memory for the exports");
	free(router->exports);
	router->exports = copy;
	mirrors_revoke(router);
	gates_revoke(router);
	router_chores_at(router, 0);
	return 0;
}

/* Takes @key, or else the keys of @file. An error changes nothing. */
static int keys_load(struct petal_router *router, const uint8_t *key,
		     const char *file)
{
	struct petal_seal_keys keys = { .count = 1 };
	int err = sodium_init() < 0 ? -EOPNOTSUPP : 0;

	if (!err && key)
		memcpy(keys.keys[0], key, PETAL_ROUTER_KEY_BYTES);
	else if (!err)
		err = petal_seal_keys_load(file, &keys);
	if (err)
		return router_refuse(err, "cannot use the key '%.250s': %s",
				     key ? "" : file,
				     petal_keyring_strerror(err));
	sodium_memzero(router->keys, sizeof(router->keys));
	router->key_count = keys.count;
	for (uint32_t i = 0; i < keys.count; i++) {
		struct router_key *to = &router->keys[i];

		petal_seal_key_derive(keys.keys[i], "router", to->bytes);
		petal_seal_key_derive(to->bytes, "name", keys.keys[i]);
		sodium_bin2hex(to->name, sizeof(to->name), keys.keys[i],
			       sizeof(to->name) / 2);
	}
	sodium_memzero(&keys, sizeof(keys));
	petal_seal_key_derive(router->keys[0].bytes, "carrier",
			      router->carrier_key);
	return 0;
}

static bool is_revoked(const struct router_link *link)
{
	for (uint32_t i = 0; i < link->router->key_count; i++) {
		if (strcmp(link->router->keys[i].name, link->key_name) == 0)
			return false;
	}
	return link->key_name[0] != '\0';
}

int petal_router_set_keys(struct petal_router *router, const char *key_file)
{
	char first[ROUTER_KEY_NAME_BYTES];
	int err;

	strcpy(first, router->keys[0].name);
	err = key_file ? keys_load(router, NULL, key_file)
		       : router_refuse(-EINVAL, "the router needs a key file");
	if (err)
		return err;
	for (struct router_link *link = router->links; link;
	     link = link->next) {
		if (!is_revoked(link))
			continue;
		network_redial(link);
		link_fail(link, -ENOLINK, "its key was removed");
	}
	if (strcmp(first, router->keys[0].name) != 0)
		peers_rekey(router);
	router_chores_at(router, 0);
	return 0;
}

static int peers_add(struct petal_router *router, const char *list)
{
	const char *word;
	int err = 0;

	for (size_t length;
	     !err && (length = router_word_next(&list, &word)) > 0;) {
		char *node = strndup(word, length),
		     *equals = node ? strchr(node, '=') : NULL;

		if (!node)
			return router_refuse(-ENOMEM,
					     "there is no memory for a peer");
		if (equals)
			*equals = '\0';
		err = equals ? petal_router_add_peer(router, node, equals + 1)
			     : router_refuse(
				       -EINVAL,
				       "'%.100s' is no peer: expected NODE=ADDRESS, without blanks",
				       node);
		free(node);
	}
	return err;
}

static int listeners_add(struct petal_router *router, const char *list)
{
	struct router_place place;
	const char *word;
	int err = 0;

	for (size_t length;
	     !err && (length = router_word_next(&list, &word)) > 0;) {
		err = place_parse(word, length, &place);
		if (!err)
			err = peers_listen(router, &place);
	}
	return err;
}

/* ---- descriptors ---- */

/* The files get the rights of their folder, as those of channels do. */
static int file_open(const struct petal_router *router, const char *name,
		     mode_t type, mode_t mode)
{
	struct stat status, folder;
	int fd;

	if (mknodat(router->folder_fd, name, type | mode, 0) && errno != EEXIST)
		return -errno;
	fd = petal_descriptor_raise(
		openat(router->folder_fd, name, FILE_FLAGS));
	if (fd < 0)
		return fd;
	if (fstat(fd, &status) || (status.st_mode & S_IFMT) != type ||
	    status.st_nlink > 1 || fstat(router->folder_fd, &folder)) {
		close(fd);
		return -PETAL_EKIND;
	}
	/* Another user may have made the file, and then these calls change nothing. */
	if (fchown(fd, geteuid() ? (uid_t)-1 : folder.st_uid,
		   mode & S_IWGRP ? folder.st_gid : (gid_t)-1))
		errno = 0;
	fchmod(fd, mode);
	return fd;
}

int router_file_open(const struct petal_router *router, const char *name)
{
	struct stat status;

	return fstat(router->status_fd, &status)
		       ? -errno
		       : file_open(router, name, S_IFREG,
				   status.st_mode & 0666);
}

/* Return: 0; -EAGAIN: the last program or router has just removed the folder or the file. */
static int folder_try(struct petal_router *router, const char *folder)
{
	struct flock lock = { .l_type = F_WRLCK };
	struct stat status;
	mode_t mode = 0;
	int fd;

	router->folder_fd =
		petal_far_folder_open(folder, &router->folder, &mode);
	if (router->folder_fd < 0)
		return router_refuse(router->folder_fd, "%s",
				     petal_channel_explain(NULL,
							   router->folder_fd));
	fd = file_open(router, ROUTER_REPORT_FILE, S_IFREG, mode);
	if (fd >= 0 && fcntl(fd, F_OFD_SETLK, &lock)) {
		close(fd);
		return router_refuse(
			-PETAL_ETAKEN,
			"the folder '%s' has a router already: expected one router for each folder",
			router->folder);
	}
	if (fd >= 0 && fstat(fd, &status) == 0 && status.st_nlink == 0) {
		close(fd);
		fd = -ENOENT;
	}
	if (fd >= 0) {
		router->status_fd = fd;
		fd = router->door_fd =
			file_open(router, PETAL_FAR_DOOR, S_IFIFO, mode);
	}
	if (fd >= 0)
		return 0;
	return router_refuse(fd == -ENOENT && router->status_fd < 0 ? -EAGAIN
								    : fd,
			     "cannot make the router's files in '%s': %s",
			     router->folder, petal_strerror(fd));
}

static int folder_take(struct petal_router *router, const char *folder)
{
	int err = folder_try(router, folder);

	for (int i = 0; i < 100 && err == -EAGAIN; i++) {
		close(router->folder_fd);
		free(router->folder);
		router->folder = NULL;
		err = folder_try(router, folder);
	}
	return err;
}

static int descriptors_open(struct petal_router *router)
{
	int err;

	router->epoll_fd = petal_descriptor_raise(epoll_create1(EPOLL_CLOEXEC));
	router->timer_fd = petal_descriptor_raise(
		timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK));
	router->wake_fd =
		petal_descriptor_raise(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
	err = router->epoll_fd < 0   ? router->epoll_fd
	      : router->timer_fd < 0 ? router->timer_fd
				     : router->wake_fd;
	if (err >= 0)
		err = router_watch(router, router->timer_fd, EVENT_TIMER);
	if (!err)
		err = router_watch(router, router->wake_fd, EVENT_WAKE);
	if (!err && !router->relay)
		err = router_watch(router, router->door_fd, EVENT_DOOR);
	return err ? router_refuse(err, "cannot start the router: %s",
				   petal_strerror(err))
		   : 0;
}

/* ---- a router ---- */

static int start(struct petal_router *router,
		 const struct petal_router_options *options)
{
	int err = node_set(router, options->node);

	router->exports = strdup(options->exports ? options->exports : "");
	router->provider = options->provider ? strdup(options->provider) : NULL;
	if (!err &&
	    (!router->exports || (options->provider && !router->provider)))
		err = router_refuse(-ENOMEM,
				    "there is no memory for the router");
	if (!err)
		err = exports_check(router->exports);
	if (!err)
		err = keys_load(router, options->key, options->key_file);
	if (!err)
		err = tls_init(router);
	if (!err)
		err = folder_take(router, options->folder);
	if (!err)
		err = descriptors_open(router);
	if (!err)
		err = gates_open(router, options);
	if (!err)
		err = faults_open(router);
	if (!err)
		err = peers_add(router, options->peers);
	if (!err)
		err = listeners_add(router, options->listen);
	return err ? err : network_open(router, options);
}

static struct petal_router *
router_new(const struct petal_router_options *options)
{
	struct petal_router *router = malloc(sizeof(*router));

	if (!router)
		return NULL;
	*router = (struct petal_router){
		.flags = options->flags,
		.connections = options->connections ? options->connections
						    : CONNECTIONS,
		.patience_ns = PETAL_MS(options->patience_ms
						? options->patience_ms
						: PATIENCE_MS),
		.memory_max = ROUTER_MEMORY_MAX,
		.say = options->say,
		.context = options->context,
		.epoll_fd = -1,
		.timer_fd = -1,
		.wake_fd = -1,
		.door_fd = -1,
		.status_fd = -1,
		.folder_fd = -1,
		.now_ns = petal_clock_now_ns(),
		.timer_ns = PETAL_CLOCK_NEVER,
		.scan_ns = PETAL_CLOCK_NEVER,
	};
	TAILQ_INIT(&router->ready);
	router_host_init(router);
	return router;
}

int petal_router_open(const struct petal_router_options *options,
		      struct petal_router **ret_router)
{
	struct petal_router *router;
	int err = options_check(options);

	if (err)
		return err;
	router = router_new(options);
	if (!router)
		return router_refuse(-ENOMEM,
				     "there is no memory for the router");
	router->scan_ns = 0;
	err = start(router, options);
	if (err) {
		petal_router_close(router);
		return err;
	}
	router->boot = boot_of(router);
	status_write(router);
	router_chores_at(router, 0);
	*ret_router = router;
	return 0;
}

int router_open_relay(struct router_relay *relay, const char *provider,
		      struct petal_router **ret_router)
{
	struct petal_router *router =
		router_new(&(struct petal_router_options){ 0 });
	int err;

	if (!router)
		return -ENOMEM;
	router->relay = relay;
	snprintf(router->node, sizeof(router->node), "%" PRIu32,
		 relay->member.keyring.self);
	router->provider = strdup(provider);
	err = router->provider ? descriptors_open(router) : -ENOMEM;
	if (err) {
		petal_router_close(router);
		return err;
	}
	*ret_router = router;
	return 0;
}

static void fd_close(int fd)
{
	if (fd >= 0)
		close(fd);
}

void petal_router_close(struct petal_router *router)
{
	if (!router)
		return;
	while (router->guests) {
		struct petal_channel *channel = router->guests->channel;

		router->host.leave(&router->host, channel);
		petal_far_unhost(channel);
	}
	for (struct router_mirror *mirror = router->mirrors; mirror;
	     mirror = mirror->next) {
		if (mirror->is_near && mirror->watch) {
			stub_check(mirror);
			petal_far_report_peers(mirror->watch, 0);
		}
		mirror->is_leaving = true;
		mirror_fail(mirror, -EAGAIN, "the router '%s' has ended",
			    router->node);
	}
	mirrors_reap(router);
	boots_free(router);
	gates_close(router);
	faults_close(router);
	network_close(router);
	peers_free(router);
	tls_fini(router);
	if (router->status_fd >= 0 && !router->is_removed) {
		unlinkat(router->folder_fd, PETAL_FAR_DOOR, 0);
		unlinkat(router->folder_fd, ROUTER_REPORT_FILE, 0);
	}
	fd_close(router->door_fd);
	fd_close(router->status_fd);
	fd_close(router->folder_fd);
	fd_close(router->wake_fd);
	fd_close(router->timer_fd);
	fd_close(router->epoll_fd);
	free(router->exports);
	free(router->pipe_tasks);
	free(router->provider);
	free(router->folder);
	sodium_memzero(router, sizeof(*router));
	free(router);
}
