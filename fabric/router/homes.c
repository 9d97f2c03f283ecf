/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The schedulers in the router's directory of homes, and the life of their gates: see gates.h.
 * The sockets have an epoll of their own, which the router serves among its chores.
 */
#include "fabric/router/gates.h"

#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/random.h>
#include <sys/stat.h>

#include "fabric/router/fault.h"
#include "shm/kernel/packet.h"

#define GATES_MOST 4096u
#define EVENTS 64
/* While a gate waits, its link is dialled so often. */
#define HURRY_NS PETAL_MS(100)
/* A scheduler wakes nobody when its ring has room again. */
#define POLL_NS PETAL_MS(1)

static int watch(const struct router_gates *gates, int fd,
		 struct router_gate *gate)
{
	struct epoll_event wish = { .events = EPOLLIN, .data.ptr = gate };

	return epoll_ctl(gates->epoll_fd, EPOLL_CTL_ADD, fd, &wish) ? -errno
								    : 0;
}

/* A child of the program may have a copy, which would stay in the epoll. */
static void unwatch(const struct router_gates *gates, int fd)
{
	epoll_ctl(gates->epoll_fd, EPOLL_CTL_DEL, fd, NULL);
}

/* ---- a gate and its process ---- */

struct router_gate *gate_new(struct petal_router *router, bool is_near)
{
	struct router_gates *gates = router->gates;
	struct router_gate *gate =
		gates->count < GATES_MOST ? calloc(1, sizeof(*gate)) : NULL;

	if (!gate)
		return NULL;
	gate->router = router;
	petal_gate_init(&gate->step, &gate_world, is_near, gates->patience_ns);
	gate->socket = -1;
	gate->next = gates->first;
	gates->first = gate;
	gates->count++;
	return gate;
}

/* After an error, the caller ends the gate. */
static int process_take(struct router_gate *gate, int socket)
{
	int err = petal_peer_open_socket(socket, &gate->process);

	gate->socket = socket;
	gate->step.has_process = true;
	if (err)
		gate->process.fd = -1;
	if (!gate_is_same_user(socket))
		return -PETAL_EAUTH;
	if (!err)
		err = watch(gate->router->gates, socket, gate);
	return err ? err
		   : watch(gate->router->gates, petal_peer_fd(&gate->process),
			   gate);
}

static void process_drop(struct router_gate *gate)
{
	if (gate->socket < 0)
		return;
	unwatch(gate->router->gates, gate->socket);
	unwatch(gate->router->gates, petal_peer_fd(&gate->process));
	shutdown(gate->socket, SHUT_RDWR);
	close(gate->socket);
	petal_peer_close(&gate->process);
	gate->socket = -1;
}

void gate_part(struct petal_gate *step, int reason)
{
	struct router_gate *gate = gate_of(step);
	const struct gate_hello hello = { .magic = GATE_MAGIC,
					  .layout = GATE_LAYOUT,
					  .word = reason };

	faults_leave(gate->line);
	if (step->is_damaged)
		router_say(gate->router,
			   "the process '%s' has damaged its gate to '%s@%s'",
			   step->here, step->there, gate->node);
	if (gate->socket >= 0)
		petal_packet_send(gate->socket, &hello, sizeof(hello), NULL, 0,
				  MSG_DONTWAIT);
	process_drop(gate);
}

static int process_call(struct router_gate *gate)
{
	struct sockaddr_un address = gate->router->gates->address;
	size_t at = strlen(address.sun_path) - strlen(GATE_ROUTER);
	int socket, err;

	if (at + strlen(gate->step.here) >= sizeof(address.sun_path))
		return -ENOENT;
	strcpy(address.sun_path + at, gate->step.here);
	socket = gate_dial(&address);
	err = socket < 0 ? socket : process_take(gate, socket);
	if (!err)
		err = gate_rings_make(&gate->rings);
	return err ? err : petal_gate_attach(&gate->step, &gate->rings);
}

int gate_greet(struct petal_gate *step)
{
	struct router_gate *gate = gate_of(step);
	const struct router_gates *gates = gate->router->gates;
	struct gate_hello hello = { .magic = GATE_MAGIC,
				    .layout = GATE_LAYOUT,
				    .word = GATE_AFAR,
				    .porter = gate->step.far_porter };
	int err = gate->step.is_near ? 0 : process_call(gate);
	const int fds[] = { gates->bells.fd,
			    gate->step.is_near ? gates->wake_fd
					       : gate->rings.fd,
			    gates->wake_fd };
	char name[GATE_FAR_BYTES];

	snprintf(name, sizeof(name), "%s@%s", gate->step.there, gate->node);
	gate_name(name, hello.name);
	if (!err)
		err = petal_packet_send(gate->socket, &hello, sizeof(hello),
					fds, gate->step.is_near ? 2 : 3,
					MSG_DONTWAIT);
	/* The process has just ended. */
	return err == -ESRCH || err == -EPIPE || err == -ECONNRESET ? -ENOENT
								    : err;
}

static bool has_hung_up(const struct router_gate *gate)
{
	char byte;
	ssize_t length = recv(gate->socket, &byte, 1, MSG_PEEK | MSG_DONTWAIT);

	return length == 0 || (length < 0 && errno != EAGAIN) ||
	       petal_peer_dead(&gate->process) == 1;
}

static void process_leave(struct router_gate *gate)
{
	petal_gate_lose_process(&gate->step);
	process_drop(gate);
}

struct router_gate *gate_twin(const struct router_gate *gate)
{
	for (struct router_gate *other = gate->router->gates->first; other;
	     other = other->next) {
		if (other == gate || other->socket < 0 ||
		    strcmp(other->step.here, gate->step.here) != 0 ||
		    strcmp(other->step.there, gate->step.there) != 0 ||
		    strcmp(other->node, gate->node) != 0)
			continue;
		if (!has_hung_up(other))
			return other;
		process_leave(other);
	}
	return NULL;
}

static int call_hear(struct router_gate *gate,
		     const struct gate_far_hello *packet, int rings_fd)
{
	struct petal_router *router = gate->router;
	struct petal_far_name name;
	int err;

	if (!memchr(packet->far, 0, sizeof(packet->far)) ||
	    !petal_far_name_parse(packet->far, &name) ||
	    name.role != PETAL_CHANNEL_SEND ||
	    strlen(name.name) >= sizeof(gate->step.there) ||
	    !petal_far_is_name(packet->hello.name, strlen(packet->hello.name),
			       sizeof(gate->step.here) - 1)) {
		router_say_refusal(
			router,
			"refused a scheduler: expected names of letters, digits, '.', '_' and '-'");
		return -EINVAL;
	}
	strcpy(gate->step.here, packet->hello.name);
	strcpy(gate->step.there, name.name);
	strcpy(gate->node, name.node);
	if (!peer_seek(router, gate->node)) {
		router_say_refusal(
			router,
			"the process '%s' looks for the unknown node '%s': "
			"expected the option --peer %s=ADDRESS, or --seed ADDRESS",
			gate->step.here, gate->node, gate->node);
		return -ENXIO;
	}
	if (gate_twin(gate))
		return -EAGAIN;
	err = petal_segment_attach(rings_fd, true, &gate->rings);
	if (!err && getrandom(&gate->step.key, sizeof(gate->step.key), 0) < 0)
		err = -errno;
	gate->step.phase = PHASE_OPENING;
	return err ? err : petal_gate_attach(&gate->step, &gate->rings);
}

static int hello_hear(struct router_gate *gate,
		      const struct gate_far_hello *packet, ssize_t length,
		      const int fds[GATE_FDS])
{
	size_t expected = gate->step.is_near ? sizeof(*packet)
					     : sizeof(packet->hello);
	int err;

	if ((size_t)length != expected || !gate_hello_is_sound(&packet->hello))
		return -EPROTO;
	if (packet->hello.word != GATE_AFAR) {
		router_refuse_old(gate->router);
		return -PETAL_EVERSION;
	}
	err = petal_segment_attach(fds[GATE_FD_BELLS], true, &gate->bells);
	if (err || petal_segment_body_bytes(&gate->bells) <
			   sizeof(struct petal_doorbell))
		return err ? err : -PETAL_EGEOMETRY;
	gate->step.porter = packet->hello.porter;
	if (gate->step.is_near)
		return call_hear(gate, packet, fds[GATE_FD_RINGS]);
	petal_gate_accept(&gate->step);
	return 0;
}

static void process_hear(struct router_gate *gate)
{
	struct gate_far_hello packet;
	int fds[GATE_FDS], err = 0;
	ssize_t length;

	if (gate->socket < 0)
		return;
	length = petal_packet_receive(gate->socket, &packet, sizeof(packet),
				      fds, GATE_FDS, MSG_DONTWAIT);
	if (length > 0 && (gate->step.phase == PHASE_CALLED ||
			   gate->step.phase == PHASE_CALLING))
		err = hello_hear(gate, &packet, length, fds);
	else if (length != -EAGAIN || petal_peer_dead(&gate->process) == 1)
		process_leave(gate);
	petal_packet_close(fds, GATE_FDS);
	if (err)
		petal_gate_end(&gate->step, err);
}

static void caller_accept(struct petal_router *router)
{
	struct router_gates *gates = router->gates;
	int fd = petal_descriptor_raise(accept4(gates->listener, NULL, NULL,
						SOCK_CLOEXEC | SOCK_NONBLOCK));
	struct router_gate *gate = fd < 0 ? NULL : gate_new(router, true);
	int err = gate ? process_take(gate, fd) : fd < 0 ? fd : -ENOSPC;

	if (!gate && fd >= 0)
		close(fd);
	if (gate && err)
		petal_gate_end(&gate->step, err);
	if (!err || err == -EAGAIN || err == -ECONNABORTED || err == -ESRCH)
		return;
	/* The listener stays readable, or the scheduler calls again at once. */
	router_say_refusal(router, "cannot accept a scheduler: %s",
			   petal_strerror(err));
	unwatch(gates, gates->listener);
	gates->listen_ns = router->now_ns + HURRY_NS;
}

/* ---- for the loop ---- */

static void link_seek(struct router_gate *gate)
{
	struct petal_router *router = gate->router;
	struct router_link *link = peer_find(router, gate->node)->lanes[0];

	if (link->state == LINK_UP && !link->fault) {
		petal_gate_ask(&gate->step, link);
	} else if (link->state != LINK_DOWN) {
		return;
	} else if ((link->err == -PETAL_EAUTH || link->err == -ENXIO) &&
		   gate->step.phase == PHASE_OPENING) {
		petal_gate_end(&gate->step, link->err);
	} else if (link->due_ns > router->now_ns + HURRY_NS) {
		link->due_ns = router->now_ns + HURRY_NS;
		router_chores_at(router, link->due_ns);
	}
}

static void gate_give_up(struct router_gate *gate)
{
	bool has_name = gate->step.phase != PHASE_CALLED;
	bool is_slow = petal_gate_give_up(&gate->step) == -ETIMEDOUT;

	if (has_name)
		router_say(
			gate->router,
			"the process '%s' cannot reach '%s@%s': %s",
			gate->step.here, gate->step.there, gate->node,
			is_slow ? "one of them has not answered for five seconds"
				: "the link has been down for too long");
}

void gates_chores(struct petal_router *router)
{
	struct router_gates *gates = router->gates;
	struct epoll_event events[EVENTS];
	int count;

	if (!gates)
		return;
	if (gates->listen_ns && router->now_ns >= gates->listen_ns &&
	    watch(gates, gates->listener, NULL) == 0)
		gates->listen_ns = 0;
	count = epoll_wait(gates->epoll_fd, events, EVENTS, 0);
	for (int i = 0; i < count; i++) {
		if (events[i].data.ptr)
			process_hear(events[i].data.ptr);
		else
			caller_accept(router);
	}
	for (struct router_gate *gate = gates->first; gate; gate = gate->next) {
		uint64_t due_ns = petal_gate_due_ns(&gate->step);

		if (due_ns == PETAL_CLOCK_NEVER)
			continue;
		router_chores_at(router, due_ns);
		if (router->now_ns >= due_ns)
			gate_give_up(gate);
		else if (petal_gate_needs_link(&gate->step))
			link_seek(gate);
	}
}

bool gates_pump(struct petal_router *router)
{
	struct router_gates *gates = router->gates;
	bool has_more = false;

	if (!gates)
		return false;
	for (struct router_gate **at = &gates->first, *gate;
	     (gate = *at) != NULL;) {
		if (gate->step.phase == PHASE_OPEN)
			has_more |= gate_pump(gate);
		if (gate->step.phase != PHASE_OVER) {
			if (gate->step.held_bytes)
				router_chores_at(router,
						 router->now_ns + POLL_NS);
			at = &gate->next;
			continue;
		}
		*at = gate->next;
		gates->count--;
		petal_segment_close(&gate->rings);
		petal_segment_close(&gate->bells);
		petal_gate_fini(&gate->step);
		free(gate);
	}
	return has_more;
}

void gates_revoke(struct petal_router *router)
{
	for (struct router_gate *gate = router->gates ? router->gates->first
						      : NULL;
	     gate; gate = gate->next) {
		if (!gate->step.is_near && gate->step.phase != PHASE_OVER &&
		    !router_is_exported(router, gate->step.here))
			petal_gate_end(&gate->step, -EACCES);
	}
}

void gates_arm(struct petal_router *router)
{
	int nap_ms;

	if (!router->gates || !router->gates->first)
		return;
	nap_ms = petal_doorbell_arm_fd(
		petal_segment_body(&router->gates->bells));
	if (nap_ms >= 0)
		router_chores_at(router, router->now_ns + PETAL_MS(nap_ms));
}

/* ---- opening ---- */

static int listener_open(struct router_gates *gates, const char *homes)
{
	const char *path = gates->address.sun_path;
	int fd;

	if (mkdir(homes, 0700) && errno != EEXIST)
		return -errno;
	fd = gate_dial(&gates->address);
	if (fd >= 0)
		close(fd);
	if (fd != -ENOENT)
		return fd < 0 ? fd : -PETAL_ETAKEN;
	gates->listener = gate_socket();
	if (gates->listener < 0)
		return gates->listener;
	unlink(path);
	if (bind(gates->listener, (const struct sockaddr *)&gates->address,
		 sizeof(gates->address)) ||
	    chmod(path, 0600) || listen(gates->listener, SOMAXCONN))
		return -errno;
	return watch(gates, gates->listener, NULL);
}

static int descriptors_open(struct petal_router *router,
			    struct router_gates *gates)
{
	const struct petal_segment_options bells = {
		.name = "petalith bell",
		.body_bytes = sizeof(struct petal_doorbell)
	};
	int err;

	gates->epoll_fd = petal_descriptor_raise(epoll_create1(EPOLL_CLOEXEC));
	gates->wake_fd =
		petal_descriptor_raise(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
	if (gates->epoll_fd < 0 || gates->wake_fd < 0)
		return gates->epoll_fd < 0 ? gates->epoll_fd : gates->wake_fd;
	err = router_watch(router, gates->epoll_fd, EVENT_LOOKUP);
	if (!err)
		err = task_watch(router, NULL, gates->wake_fd);
	return err ? err : petal_segment_open(&bells, &gates->bells);
}

int gates_open(struct petal_router *router,
	       const struct petal_router_options *options)
{
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	const char *homes = options->homes;
	struct router_gates *gates;
	int err;

	if (!homes)
		return 0;
	if (!homes[0] ||
	    (size_t)snprintf(address.sun_path, sizeof(address.sun_path),
			     "%s/" GATE_ROUTER,
			     homes) >= sizeof(address.sun_path))
		return router_refuse(-EINVAL,
				     "'%.200s' is no directory for homes: "
				     "expected a path of 1 to %zu characters",
				     homes,
				     sizeof(address.sun_path) -
					     sizeof("/" GATE_ROUTER));
	gates = router->gates = malloc(sizeof(*gates));
	if (!gates)
		return router_refuse(-ENOMEM,
				     "there is no memory for the router");
	*gates = (struct router_gates){
		.address = address,
		.listener = -1,
		.patience_ns = PETAL_MS(options->patience_ms
						? options->patience_ms
						: GATE_PATIENCE_MS),
	};
	err = descriptors_open(router, gates);
	if (!err)
		err = listener_open(gates, homes);
	if (err == -PETAL_ETAKEN)
		return router_refuse(
			err,
			"the directory '%s' has a router already: "
			"expected one router for each directory of homes",
			homes);
	return err ? router_refuse(err, "cannot serve the homes in '%s': %s",
				   homes, petal_strerror(err))
		   : 0;
}

void gates_close(struct petal_router *router)
{
	struct router_gates *gates = router->gates;

	if (!gates)
		return;
	if (gates->listener >= 0) {
		unlink(gates->address.sun_path);
		close(gates->listener);
	}
	for (struct router_gate *gate = gates->first; gate; gate = gate->next)
		petal_gate_end(&gate->step, -EHOSTUNREACH);
	gates_pump(router);
	if (gates->epoll_fd >= 0)
		close(gates->epoll_fd);
	if (gates->wake_fd >= 0)
		close(gates->wake_fd);
	petal_segment_close(&gates->bells);
	free(gates);
	router->gates = NULL;
}
