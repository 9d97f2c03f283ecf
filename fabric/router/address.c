/* SPDX-License-Identifier: Apache-2.0 */
/* Addresses. getaddrinfo(3) may take seconds, so a thread looks host names up. */
#include "fabric/router/private.h"

#include <netdb.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

/* The thread sends its result through a pair of sockets, so it shares no memory with the router. */
struct router_lookup {
	int fd;
};

struct question {
	struct router_place place;
	uint32_t turn;
	int fd;
};

struct result {
	int err;
	socklen_t socket_bytes;
	struct sockaddr_storage socket;
	struct router_addresses all;
};

static bool host_parse(struct router_place *place)
{
	int digits;

	place->port = PETAL_ROUTER_PORT;
	digits = net_address_parse(place->text, strlen(place->text),
				   &place->port, place->host);
	place->has_port = digits > 0;
	return digits >= 0 && digits <= 5;
}

int place_parse(const char *text, size_t length, struct router_place *ret_place)
{
	const char *rest = memmem(text, length, "://", 3);
	struct router_place place = { .carrier = rest ? NULL
						      : router_carriers[0] };
	size_t prefix = rest ? (size_t)(rest - text) : 0,
	       skipped = rest ? prefix + 3 : 0;
	char names[64] = "";

	for (size_t i = 0; rest && router_carriers[i]; i++) {
		const char *name = router_carriers[i]->name;

		if (strlen(name) == prefix && memcmp(name, text, prefix) == 0)
			place.carrier = router_carriers[i];
		snprintf(names + strlen(names), sizeof(names) - strlen(names),
			 "%s%s://", i ? " or " : "", name);
	}
	if (!place.carrier)
		return router_refuse(
			-EINVAL,
			"the address '%.*s' names no carrier: expected %s",
			(int)length, text, names);
	if (length - skipped < sizeof(place.text))
		memcpy(place.text, text + skipped, length - skipped);
	if (!place.text[0] || (place.carrier->has_hosts && !host_parse(&place)))
		return router_refuse(
			-EINVAL,
			"'%.*s' is no address: expected HOST or HOST:PORT, with "
			"an IPv6 address in brackets",
			(int)length, text);
	*ret_place = place;
	return 0;
}

void place_address(const struct petal_router *router,
		   const struct router_place *place,
		   struct router_address *ret_address)
{
	*ret_address = (struct router_address){
		.member = router->relay ? &router->relay->member : NULL,
		.text = place->text,
		.provider = router->provider,
		.node = router->node,
		.key = router->carrier_key,
		.flags = router->flags,
	};
}

static void address_add(struct router_addresses *list,
			const struct addrinfo *one)
{
	char host[64], port[8];

	if (list->count < sizeof(list->texts) / sizeof(list->texts[0]) &&
	    getnameinfo(one->ai_addr, one->ai_addrlen, host, sizeof(host), port,
			sizeof(port), NI_NUMERICHOST | NI_NUMERICSERV) == 0)
		snprintf(list->texts[list->count++], sizeof(list->texts[0]),
			 one->ai_family == AF_INET6 ? "[%s]:%s" : "%s:%s", host,
			 port);
}

/* @list may be NULL. */
static int resolve(const struct router_place *place, int flags, uint32_t turn,
		   struct router_address *address,
		   struct router_addresses *list)
{
	const struct addrinfo hints = { .ai_flags = flags | AI_NUMERICSERV,
					.ai_socktype = SOCK_STREAM };
	struct addrinfo *all, *one;
	uint32_t count = 1;
	char port[8];
	int err;

	snprintf(port, sizeof(port), "%u", place->port);
	err = getaddrinfo(place->host, port, &hints, &all);
	if (err)
		return err;
	for (one = all->ai_next; one; one = one->ai_next)
		count++;
	for (one = all; one && list; one = one->ai_next)
		address_add(list, one);
	one = all;
	for (turn %= count; turn > 0 && one->ai_next; turn--)
		one = one->ai_next;
	memcpy(&address->socket, one->ai_addr, one->ai_addrlen);
	address->socket_bytes = one->ai_addrlen;
	freeaddrinfo(all);
	return 0;
}

int place_resolve(const struct router_place *place, int flags, uint32_t turn,
		  struct router_address *address)
{
	return resolve(place, flags, turn, address, NULL);
}

int place_resolve_all(const struct router_place *place, int flags,
		      struct router_addresses *ret_all)
{
	ret_all->count = 0;
	return resolve(place, flags, 0, &(struct router_address){ 0 }, ret_all);
}

static void *lookup_run(void *argument)
{
	struct question *question = argument;
	struct router_address address = { 0 };
	struct result result = { 0 };

	result.err = resolve(&question->place, 0, question->turn, &address,
			     &result.all);
	result.socket = address.socket;
	result.socket_bytes = address.socket_bytes;
	send(question->fd, &result, sizeof(result), MSG_NOSIGNAL);
	close(question->fd);
	free(question);
	return NULL;
}

/* The program's signals must not reach the thread. */
static int thread_start(struct question *question)
{
	sigset_t all, before;
	pthread_t thread;
	int err;

	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	err = pthread_create(&thread, NULL, lookup_run, question);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	if (!err)
		pthread_detach(thread);
	return err;
}

struct router_lookup *lookup_start(const struct router_place *place,
				   uint32_t turn)
{
	struct router_lookup *lookup = malloc(sizeof(*lookup));
	struct question *question = malloc(sizeof(*question));
	int fds[2];

	if (lookup && question &&
	    socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK,
		       0, fds) == 0) {
		*question = (struct question){ *place, turn, fds[1] };
		lookup->fd = fds[0];
		if (thread_start(question) == 0)
			return lookup;
		close(fds[0]);
		close(fds[1]);
	}
	free(question);
	free(lookup);
	return NULL;
}

int lookup_fd(const struct router_lookup *lookup)
{
	return lookup->fd;
}

static struct result result_take(const struct router_lookup *lookup)
{
	struct result result = { 0 };
	ssize_t length = recv(lookup->fd, &result, sizeof(result), 0);

	if (length != sizeof(result))
		result.err = length < 0 && errno == EAGAIN ? EAI_INPROGRESS
							   : EAI_MEMORY;
	return result;
}

int lookup_result(struct router_lookup *lookup, struct router_address *address)
{
	const struct result result = result_take(lookup);

	address->socket = result.socket;
	address->socket_bytes = result.socket_bytes;
	return result.err;
}

int lookup_result_all(struct router_lookup *lookup,
		      struct router_addresses *ret_all)
{
	const struct result result = result_take(lookup);

	*ret_all = result.all;
	return result.err;
}

void lookup_free(struct router_lookup *lookup)
{
	close(lookup->fd);
	free(lookup);
}
