/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Joins a simulated node to the files of fabric/daemon that serve programs: the socket, the store,
 * the passes, and the supervision of the front.
 */
#include "tests/sim/clients/private.h"

#include <stdarg.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "fabric/daemon/serve/front.h"
#include "fabric/daemon/serve/gateway.h"
#include "fabric/daemon/host/logging.h"
#include "fabric/daemon/serve/serve.h"
#include "fabric/daemon/serve/socket.h"
#include "fabric/daemon/serve/store.h"
#include "fabric/daemon/host/watch.h"
#include "fabric/replica/admin/load.h"

#define EVENTS 64

void daemon_say(enum daemon_level level, const char *format, ...)
{
	char text[DAEMON_SAY_BYTES];
	va_list arguments;

	(void)level;
	va_start(arguments, format);
	vsnprintf(text, sizeof(text), format, arguments);
	va_end(arguments);
	sim_tell(sim_current, "n%u: %s", sim_current->local->id, text);
}

OS_WRAP(int, petal_registry_each, struct petal_registry *registry,
	const char *prefix, petal_registry_visit visit, void *arg)
{
	return sim_registry.each(registry, prefix, visit, arg);
}

OS_WRAP(int, petal_registry_get, struct petal_registry *registry,
	const char *key, void *value, uint32_t size, uint32_t *ret_length,
	uint64_t *ret_version)
{
	return sim_registry.get(registry, key, value, size, ret_length,
				ret_version);
}

/* The first client of a node is the operator, which needs no socket. */
static int answer(struct replica *d, struct daemon_client *client,
		  const json_t *object, const int *fds, unsigned fd_count)
{
	if (client != &d->clients[0])
		return daemon_socket_answer(d, client, object, fds, fd_count);
	sim_errand_answered(sim_current, object);
	return 0;
}

/* petald would report the free memory of the real host. */
static json_t *report(struct replica *d, const json_t *request)
{
	const char *op = json_string_value(json_object_get(request, "op"));

	return strcmp(op, "load") == 0
		       ? replica_load_json(d, request, SIM_FREE_BYTES)
		       : daemon_serve_report(d, request);
}

static int open_signal(struct replica *d)
{
	(void)d;
	return eventfd(0, EFD_NONBLOCK);
}

static void raise_signal(struct replica *d, int fd)
{
	(void)d;
	eventfd_write(fd, 1);
}

static void close_fd(struct replica *d, int fd)
{
	(void)d;
	close(fd);
}

static int open_bell(struct daemon_ring *ring)
{
	int fd = open_signal(ring->daemon);

	daemon_watch(daemon_of(ring->daemon), fd, DAEMON_TAG_BELL,
		     (unsigned)(ring - ring->daemon->rings));
	petal_store(&ring->log.marks->primary_tid, (uint32_t)getpid(),
		    PETAL_RELAXED);
	return fd;
}

static int arm_bell(struct daemon_ring *ring)
{
	return petal_doorbell_arm_fd(&ring->log.marks->node_bell);
}

static void close_bell(struct daemon_ring *ring)
{
	daemon_unwatch(daemon_of(ring->daemon), ring->bell_fd);
	close(ring->bell_fd);
}

static void notice(struct os_process *process)
{
	struct sim_node *node = process->host->node;
	struct pollfd any = { daemon_of(node->d)->epoll_fd, POLLIN, 0 };

	if (os_poll(process, &any, 1) > 0)
		sim_node_wake(node);
}

static void prepare(struct sim_node *node, struct replica_world *world)
{
	struct petal_config *config = &node->d->config;
	struct daemon *d = daemon_of(node->d);
	struct os_host *host = os_host(node->id);

	host->petald = os_process(host);
	d->epoll_fd = epoll_create1(0);
	d->programs_max = DAEMON_PROGRAMS_MAX;
	host->petald->notice = notice;
	for (unsigned i = 0; i < config->node_count; i++) {
		struct petal_config_node *place = &config->nodes[i];

		snprintf(place->clients, sizeof(place->clients), "10.0.0.%u:%u",
			 place->member.node, OS_PORT);
		if (place->member.node == node->id)
			d->own = *place;
	}
	world->programs.answer = answer;
	world->programs.serve = daemon_serve;
	world->programs.report = report;
	world->programs.open_signal = open_signal;
	world->programs.signal = raise_signal;
	world->programs.close = close_fd;
	world->programs.open_bell = open_bell;
	world->programs.arm_bell = arm_bell;
	world->programs.close_bell = close_bell;
}

static void open_doors(struct sim_node *node)
{
	static const uint8_t cluster[PETAL_SEAL_CLUSTER_BYTES] = "sim";
	struct daemon *d = daemon_of(node->d);
	char error[PETAL_CONFIG_ERROR_BYTES];
	struct petal_keyring keyring;

	assert_ok(daemon_front_open(d, cluster));
	assert_ok(petal_keyring_load(&keyring, &d->keys.files, node->id,
				     d->node.config.dir, error));
	daemon_gateway_seal(d, cluster, &keyring);
	assert_ok(daemon_socket_open(d));
}

static void step(struct sim_node *node, bool has_news)
{
	struct daemon *d = daemon_of(node->d);
	struct epoll_event events[EVENTS];
	int count = epoll_wait(d->epoll_fd, events, EVENTS, 0);

	for (int i = 0; i < count; i++) {
		unsigned index = (unsigned)(events[i].data.u64 >> 8);
		enum daemon_tag tag = events[i].data.u64 & 0xff;

		if (tag == DAEMON_TAG_LISTEN)
			daemon_socket_accept(d);
		else if (tag == DAEMON_TAG_CLIENT)
			daemon_socket_take(d, index);
		else if (tag == DAEMON_TAG_DEATH)
			daemon_socket_death(d, index);
		else if (tag == DAEMON_TAG_BELL)
			replica_rang(node->d, index);
		else
			daemon_front_ended(d, index);
	}
	daemon_front_step(d);
	daemon_store_step(d, has_news);
	notice(os_self());
}

static void close_doors(struct sim_node *node)
{
	replica_bury(node->d, &node->d->clients[0]);
	daemon_front_close(daemon_of(node->d));
	daemon_socket_close(daemon_of(node->d));
}

struct os_process *petald_front(uint32_t node)
{
	const struct replica *d = sim_current->nodes[node].d;
	int pid = d == NULL ? 0 : daemon_of(d)->front.front.pid;

	return pid == 0 ? NULL : os_find(pid);
}

/* The kernel marks the rings of a dead primary (fabric/daemon/death.h), and kills its front. */
static void end(struct sim_node *node)
{
	for (unsigned i = 0; i < node->d->slots_end; i++) {
		const struct daemon_ring *ring = &node->d->rings[i];

		if (ring->used && ring->log.marks != NULL &&
		    ring->bell_fd >= OS_FD_FIRST)
			petal_store(&ring->log.marks->primary_tid,
				    PETAL_LOG_PRIMARY_DIED, PETAL_RELAXED);
	}
	node->sim->local = node;
	os_kill(os_host(node->id)->petald);
	if (petald_front(node->id) != NULL)
		os_kill(petald_front(node->id));
}

const struct sim_service petald_service = { prepare, open_doors,
					    step,    close_doors,
					    end,     sharding_notice };
