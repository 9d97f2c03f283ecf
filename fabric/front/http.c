/* SPDX-License-Identifier: Apache-2.0 */
/*
 * libmicrohttpd parses HTTP and drives TLS. A connection is suspended while its service works.
 *
 * To resume one connection, a daemon of the library visits all that are suspended. With 9,000 of
 * them, a request took 115 us of CPU time, and with 128 it took 8 us. So each daemon gets only a
 * few connections.
 *
 * The library does not watch a suspended connection, and its time limit begins again with each
 * byte. So this file watches for the end of a long poll's client, and has its own timers.
 *
 * The library also takes a connection for ready during its whole handshake, and would never let the
 * loop sleep. So a connection is suspended, too, while its handshake waits for the peer.
 */
#include "fabric/front/http.h"

#include <errno.h>
#include <gnutls/abstract.h>
#include <microhttpd.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "fabric/front/audit.h"
#include "fabric/front/budget.h"
#include "fabric/net/bytes.h"
#include "shm/clock.h"
#include "shm/invariant.h"

#define LINKS_MAX 128u             /* of a daemon */
#define HEAD_BYTES 16384u          /* the library's memory for a connection */
#define STRANGER_BYTES (64u << 10) /* of a body, without a known key */
/* Above this use of the budget, a long request gets an error that SDKs retry. */
#define ADMIT_BYTES (FRONT_BUDGET_BYTES / 8 * 7)
#define SHORT_BYTES \
	4096u /* of a body that is served whatever the budget says */
#define IDLE_NS PETAL_S(120)
/* A request or an answer gets this long, and one more second for each BYTES_A_SECOND. */
#define SLOW_NS PETAL_S(10)
#define BYTES_A_SECOND 65536u
#define NO_TLS "A client of another host must use https://, and "

struct front_http {
	struct front *front;
	const struct front_parts *parts;
	SLIST_HEAD(, front_http_service) services;
	LIST_HEAD(, server) servers;
	struct front_audit audit;
};

struct server {
	struct front_http *http;
	LIST_ENTRY(server) entry;
	LIST_HEAD(, link) shaking; /* in their handshakes, and not suspended */
	unsigned count;
	bool is_tls;
	struct MHD_Daemon *daemon;
	struct front_watch watch;
	struct front_task task;
	struct front_timer timer;
};

struct link {
	struct server *server;
	struct MHD_Connection *connection;
	struct front_http_exchange exchange;
	bool is_loopback;
	gnutls_session_t session;
	bool is_shaking; /* the peer's last message of the handshake is missing */
	LIST_ENTRY(link) shake;
	struct front_proof *proof;
	struct front_timer timer, watch_timer;
	struct front_watch watch; /* for a handshake, or the end of the client */
	struct front_account account; /* for the body and the answer */

	/* The present request. */
	char *target;
	uint64_t began_ns;
	struct front_http_service *service;
	struct net_bytes body;
	size_t arrived; /* bytes of the body, also discarded ones */
	struct MHD_Response *response; /* NULL also without memory */
	unsigned status;
	size_t answer_bytes, answer_memory_bytes;
	bool has_head, is_discarded, is_begun, is_answered;
	bool is_suspended, is_gone, is_waiting;
};

static struct front *front_of(const struct server *server)
{
	return server->http->front;
}

static void count(const struct server *server, enum front_count which,
		  int64_t by)
{
	front_count(server->http->parts->counts, which, by);
}

static int on_finished(gnutls_session_t session, unsigned type, unsigned when,
		       unsigned is_incoming, const gnutls_datum_t *message)
{
	struct link *link = gnutls_session_get_ptr(session);

	(void)type;
	(void)when;
	(void)message;
	if (is_incoming && link->is_shaking) {
		LIST_REMOVE(link, shake);
		link->is_shaking = false;
	}
	return 0;
}

static void pause_handshake(struct link *link)
{
	uint32_t events = gnutls_record_get_direction(link->session) == 0
				  ? EPOLLIN
				  : EPOLLOUT;

	LIST_REMOVE(link, shake);
	if (front_watch(front_of(link->server), &link->watch, link->exchange.fd,
			events) < 0) {
		link->is_shaking = false;
		shutdown(link->exchange.fd, SHUT_RDWR);
		return;
	}
	link->is_suspended = true;
	MHD_suspend_connection(link->connection);
}

static void run(struct front_task *task)
{
	struct server *server = FRONT_OF(task, struct server, task);
	MHD_UNSIGNED_LONG_LONG ms;

	MHD_run(server->daemon);
	while (!LIST_EMPTY(&server->shaking))
		pause_handshake(LIST_FIRST(&server->shaking));
	/* The library reads once from each connection. The next round reads more. */
	if (MHD_get_timeout(server->daemon, &ms) == MHD_YES)
		front_timer(front_of(server), &server->timer,
			    front_now_ns(front_of(server)) + 1 + PETAL_MS(ms));
}

static void ready(struct front_watch *watch, uint32_t events)
{
	struct server *server = FRONT_OF(watch, struct server, watch);

	(void)events;
	front_soon(front_of(server), &server->task);
}

static void due(struct front_timer *timer)
{
	struct server *server = FRONT_OF(timer, struct server, timer);

	front_soon(front_of(server), &server->task);
}

static void allow(struct link *link, uint64_t from_ns, size_t bytes)
{
	front_timer(front_of(link->server), &link->timer,
		    from_ns + SLOW_NS + PETAL_S(bytes / BYTES_A_SECOND));
}

/* The library cannot answer in the middle of a request. */
static void refuse(struct link *link, const char *status, const char *sentence)
{
	const bool is_json = link->service->has_json_errors;
	char body[128], text[320];
	size_t length;

	snprintf(body, sizeof(body), is_json ? "{\"error\":\"%s\"}\n" : "%s\n",
		 sentence);
	length = (size_t)snprintf(
		text, sizeof(text),
		"HTTP/1.1 %s\r\nConnection: close\r\nContent-Type: %s\r\n"
		"Content-Length: %zu\r\n\r\n%s",
		status, is_json ? "application/json" : "text/plain",
		strlen(body), body);
	if (link->session != NULL)
		(void)gnutls_record_send(link->session, text, length);
	else
		(void)send(link->exchange.fd, text, length, MSG_NOSIGNAL);
}

static void too_slow(struct front_timer *timer)
{
	struct link *link = FRONT_OF(timer, struct link, timer);

	if (link->target != NULL || link->began_ns == 0)
		count(link->server, FRONT_SLOW, 1);
	if (link->target != NULL && !link->is_begun)
		refuse(link, "408 Request Timeout",
		       "The request took more than 10 s, and 1 s for each 64 KiB.");
	shutdown(link->exchange.fd, SHUT_RDWR);
}

static void charge(struct link *link)
{
	front_charge(front_of(link->server), &link->account,
		     link->body.end + link->answer_memory_bytes);
}

static struct link *link_of(struct front_http_exchange *exchange)
{
	return FRONT_OF(exchange, struct link, exchange);
}

void front_http_evict(struct front_http_exchange *exchange)
{
	struct server *server = link_of(exchange)->server;

	shutdown(exchange->fd, SHUT_RDWR);
	front_soon(front_of(server), &server->task);
}

static void evict(struct front_account *account)
{
	front_http_evict(&FRONT_OF(account, struct link, account)->exchange);
}

static void end_wait(struct link *link)
{
	front_timer(front_of(link->server), &link->watch_timer,
		    PETAL_CLOCK_NEVER);
	front_unwatch(front_of(link->server), &link->watch);
	if (link->is_waiting)
		LIST_REMOVE(&link->exchange, entry);
	link->is_waiting = false;
}

static void resume(struct link *link)
{
	end_wait(link);
	if (!link->is_suspended)
		return;
	link->is_suspended = false;
	MHD_resume_connection(link->connection);
	front_soon(front_of(link->server), &link->server->task);
}

static void free_body(struct link *link)
{
	bytes_free(&link->body);
	charge(link);
}

static void end_request(struct link *link, bool has_answer)
{
	end_wait(link);
	if (link->is_begun)
		link->service->end(&link->exchange, has_answer);
	if (link->response != NULL)
		MHD_destroy_response(link->response);
	free(link->target);
	link->response = NULL;
	link->target = NULL;
	link->arrived = link->answer_memory_bytes = 0;
	free_body(link);
	link->has_head = link->is_discarded = false;
	link->is_begun = link->is_answered = false;
}

static void link_ready(struct front_watch *watch, uint32_t events)
{
	struct link *link = FRONT_OF(watch, struct link, watch);

	(void)events;
	if (link->is_shaking) {
		LIST_INSERT_HEAD(&link->server->shaking, link, shake);
	} else {
		link->is_gone = true;
		end_request(link, false);
	}
	resume(link);
}

static void watch_client(struct front_timer *timer)
{
	struct link *link = FRONT_OF(timer, struct link, watch_timer);

	/* Without the watch, the request ends when its answer fails. */
	(void)front_watch(front_of(link->server), &link->watch,
			  link->exchange.fd, EPOLLRDHUP);
}

void front_http_wait(struct front_http_exchange *exchange, uint64_t after_ns)
{
	struct link *link = link_of(exchange);
	struct front *front = front_of(link->server);

	if (!link->is_waiting)
		LIST_INSERT_HEAD(&link->service->waiting, exchange, entry);
	link->is_waiting = true;
	if (after_ns == 0)
		watch_client(&link->watch_timer);
	else
		front_timer(front, &link->watch_timer,
			    front_now_ns(front) + after_ns);
}

static void take_response(struct link *link,
			  const struct front_http_response *response)
{
	struct front_http *http = link->server->http;
	const enum front_count counter = response->counter;

	if (counter != FRONT_COUNTS)
		count(link->server, counter, 1);
	if (counter != FRONT_COUNTS && counter != FRONT_MALFORMED)
		front_audit_refusal(&http->audit, http->parts,
				    link->exchange.fd, response->key,
				    response->why);
	link->status = response->status;
	link->answer_bytes = response->length;
	link->answer_memory_bytes = response->memory_bytes;
	link->response = MHD_create_response_from_buffer(
		response->length, (void *)response->body,
		MHD_RESPMEM_PERSISTENT);
	for (size_t i = 0;
	     i < sizeof(response->headers) / sizeof(*response->headers); i++) {
		if (link->response != NULL && response->headers[i][1] != NULL)
			MHD_add_response_header(link->response,
						response->headers[i][0],
						response->headers[i][1]);
	}
}

void front_http_answer(struct front_http_exchange *exchange,
		       const struct front_http_response *response)
{
	struct link *link = link_of(exchange);

	PETAL_INVARIANT("http.one_answer_before_the_end",
			link->target != NULL && !link->is_answered);
	link->is_answered = true;
	if (response != NULL)
		take_response(link, response);
	charge(link);
	resume(link);
}

static enum MHD_Result add_header(void *arg, enum MHD_ValueKind kind,
				  const char *name, const char *value)
{
	struct front_http_request *request = arg;

	(void)kind;
	request->headers[request->header_count].name = name;
	request->headers[request->header_count].value = value ? value : "";
	return ++request->header_count < FRONT_HTTP_HEADERS_MAX ? MHD_YES
								: MHD_NO;
}

static void describe(const struct link *link, const char *method,
		     struct front_http_request *ret_request)
{
	ret_request->method = method;
	ret_request->target = link->target;
	ret_request->body = (const char *)link->body.at;
	ret_request->length = link->body.end;
	ret_request->header_count = 0;
	MHD_get_connection_values(link->connection, MHD_HEADER_KIND, add_header,
				  ret_request);
}

static enum MHD_Result respond(struct link *link)
{
	if (link->response == NULL)
		return MHD_NO;
	allow(link, front_now_ns(front_of(link->server)), link->answer_bytes);
	return MHD_queue_response(link->connection, link->status,
				  link->response);
}

static enum MHD_Result begin(struct link *link,
			     const struct front_http_request *request,
			     const struct front_http_refusal *refusal)
{
	link->is_begun = link->service->begin(link->service, &link->exchange,
					      request, refusal);
	free_body(link);
	if (!link->is_begun || link->is_answered)
		return respond(link);
	front_timer(front_of(link->server), &link->timer, PETAL_CLOCK_NEVER);
	link->is_suspended = true;
	MHD_suspend_connection(link->connection);
	return MHD_YES;
}

static enum MHD_Result on_head(struct link *link, const char *method)
{
	const char *announced = MHD_lookup_connection_value(
		link->connection, MHD_HEADER_KIND, "Content-Length");
	struct front_http_refusal refusal;
	struct front_http_request request;

	link->has_head = true;
	if (announced == NULL ||
	    strtoull(announced, NULL, 10) <= FRONT_HTTP_BODY_BYTES)
		return MHD_YES;
	describe(link, method, &request);
	refusal = (struct front_http_refusal){ 413, FRONT_MALFORMED, "" };
	snprintf(refusal.why, sizeof(refusal.why),
		 "The body has %.20s bytes, expected at most %u.", announced,
		 FRONT_HTTP_BODY_BYTES);
	return begin(link, &request, &refusal);
}

static enum MHD_Result on_bytes(struct link *link, const char *method,
				const char *bytes, size_t length)
{
	size_t before = link->arrived;
	struct front_http_request request;

	link->arrived += length;
	if (link->arrived > FRONT_HTTP_BODY_BYTES) {
		count(link->server, FRONT_MALFORMED, 1);
		refuse(link, "413 Content Too Large",
		       "The body has more than 4 MiB.");
		return MHD_NO;
	}
	if (link->arrived > STRANGER_BYTES) {
		allow(link, link->began_ns, link->arrived);
		link->is_discarded |= front_charged(front_of(link->server)) >
				      ADMIT_BYTES;
	}
	if (before <= STRANGER_BYTES && link->arrived > STRANGER_BYTES) {
		describe(link, method, &request);
		link->is_discarded |=
			!link->service->knows_key(link->service, &request);
	}
	if (link->is_discarded)
		return MHD_YES;
	link->is_discarded = !bytes_append(&link->body, bytes, length);
	charge(link);
	return MHD_YES;
}

/* Return: NULL if this node can serve. */
static const char *why_unfit(const struct front_http *http)
{
	struct front_http_service *service = SLIST_FIRST(&http->services);
	const char *why = NULL;

	if (front_store_revision(http->parts->store) == 0)
		return "this node has not read the registry yet\n";
	if (front_keys_are_stale(http->parts, front_now_ns(http->front)))
		return FRONT_KEYS_STALE "\n";
	for (; why == NULL && service != NULL;
	     service = SLIST_NEXT(service, entry))
		why = service->why_unfit ? service->why_unfit(service) : NULL;
	return why;
}

static enum MHD_Result respond_health(struct link *link)
{
	const char *why = why_unfit(link->server->http);
	const char *text = why != NULL ? why : "ok\n";
	struct MHD_Response *response = MHD_create_response_from_buffer(
		strlen(text), (void *)text, MHD_RESPMEM_PERSISTENT);
	enum MHD_Result result;

	if (response == NULL)
		return MHD_NO;
	MHD_add_response_header(response, "Content-Type", "text/plain");
	result = MHD_queue_response(link->connection, why != NULL ? 503 : 200,
				    response);
	MHD_destroy_response(response);
	return result;
}

static enum MHD_Result on_end(struct link *link, const char *method)
{
	static const struct front_http_refusal
		plain = { 403, FRONT_PLAIN,
			  NO_TLS "this request came by http://." },
		uncertified = { 403, FRONT_PLAIN,
				NO_TLS FRONT_TRUST_NO_CERTIFICATE "." },
		full = { 503, FRONT_COUNTS,
			 "The node has too many long requests now." };
	const struct front_http *http = link->server->http;
	bool has_certificate = front_trust_has_certificate(http->parts->trust);
	struct front_http_request request;

	if (strcmp(link->target, "/health") == 0 && link->arrived == 0)
		return respond_health(link);
	describe(link, method, &request);
	if (!link->is_loopback && !(link->server->is_tls && has_certificate))
		return begin(link, &request,
			     has_certificate ? &plain : &uncertified);
	if ((link->is_discarded &&
	     link->service->knows_key(link->service, &request)) ||
	    (link->arrived > SHORT_BYTES &&
	     front_charged(http->front) > FRONT_BUDGET_BYTES))
		return begin(link, &request, &full);
	return begin(link, &request, NULL);
}

static enum MHD_Result on_request(void *arg, struct MHD_Connection *connection,
				  const char *url, const char *method,
				  const char *version, const char *bytes,
				  size_t *length, void **context)
{
	struct link *link = *context;
	size_t arrived = *length;

	(void)arg;
	(void)connection;
	(void)url;
	(void)version;
	*length = 0;
	if (link == NULL || link->target == NULL || link->is_gone)
		return MHD_NO;
	if (link->is_begun)
		return respond(link);
	if (!link->has_head)
		return on_head(link, method);
	return arrived > 0 ? on_bytes(link, method, bytes, arrived)
			   : on_end(link, method);
}

static struct front_http_service *service_of(const struct front_http *http,
					     const char *target)
{
	struct front_http_service *best = NULL;

	for (struct front_http_service *one = SLIST_FIRST(&http->services);
	     one != NULL; one = SLIST_NEXT(one, entry)) {
		if (strncmp(target, one->prefix, strlen(one->prefix)) == 0 &&
		    (best == NULL ||
		     strlen(one->prefix) > strlen(best->prefix)))
			best = one;
	}
	return best;
}

/* Only this callback gets the target as it came. */
static void *on_target(void *arg, const char *target,
		       struct MHD_Connection *connection)
{
	struct link *link =
		MHD_get_connection_info(connection,
					MHD_CONNECTION_INFO_SOCKET_CONTEXT)
			->socket_context;

	(void)arg;
	if (link == NULL)
		return NULL;
	end_request(link, false);
	target = target != NULL ? target : "";
	link->target = strdup(target);
	link->service = service_of(link->server->http, target);
	link->began_ns = front_now_ns(front_of(link->server));
	allow(link, link->began_ns, 0);
	return link;
}

static void on_completed(void *arg, struct MHD_Connection *connection,
			 void **context, enum MHD_RequestTerminationCode code)
{
	struct link *link = *context;

	(void)arg;
	(void)connection;
	if (link == NULL)
		return;
	end_request(link, code == MHD_REQUEST_TERMINATED_COMPLETED_OK);
	front_timer(front_of(link->server), &link->timer,
		    front_now_ns(front_of(link->server)) + IDLE_NS);
}

static struct link *link_open(struct server *server,
			      struct MHD_Connection *connection)
{
	int fd = MHD_get_connection_info(connection,
					 MHD_CONNECTION_INFO_CONNECTION_FD)
			 ->connect_fd;
	const struct sockaddr_in *peer =
		(const void *)MHD_get_connection_info(
			connection, MHD_CONNECTION_INFO_CLIENT_ADDRESS)
			->client_addr;
	struct link *link = calloc(1, sizeof(*link));

	if (link == NULL) {
		shutdown(fd, SHUT_RDWR);
		return NULL;
	}
	link->server = server;
	link->connection = connection;
	link->exchange.fd = fd;
	link->exchange.is_tls = server->is_tls;
	link->is_loopback = peer->sin_addr.s_addr != 0;
	link->timer.fire = too_slow;
	link->watch_timer.fire = watch_client;
	link->watch.ready = link_ready;
	link->account.evict = evict;
	if (server->is_tls) {
		link->session =
			MHD_get_connection_info(
				connection, MHD_CONNECTION_INFO_GNUTLS_SESSION)
				->tls_session;
		link->proof = front_trust_lend(server->http->parts->trust,
					       link->session);
		/* The library needs this pointer only for pre-shared keys. */
		gnutls_session_set_ptr(link->session, link);
		gnutls_handshake_set_hook_function(link->session,
						   GNUTLS_HANDSHAKE_FINISHED,
						   GNUTLS_HOOK_POST,
						   on_finished);
		link->is_shaking = true;
		LIST_INSERT_HEAD(&server->shaking, link, shake);
	}
	server->count++;
	count(server, FRONT_HTTP_OPEN, 1);
	allow(link, front_now_ns(front_of(server)), 0);
	return link;
}

static void on_connection(void *arg, struct MHD_Connection *connection,
			  void **context,
			  enum MHD_ConnectionNotificationCode code)
{
	struct server *server = arg;
	struct link *link = *context;

	if (code == MHD_CONNECTION_NOTIFY_STARTED) {
		*context = link_open(server, connection);
		return;
	}
	if (link == NULL)
		return;
	if (link->is_shaking) {
		LIST_REMOVE(link, shake);
		count(server, FRONT_TLS_FAILURES, 1);
	}
	end_request(link, false);
	front_timer(front_of(server), &link->timer, PETAL_CLOCK_NEVER);
	front_trust_return(link->proof);
	server->count--;
	count(server, FRONT_HTTP_OPEN, -1);
	free(link);
}

/* The library wants a source of certificates. A session gets the front's in link_open(). */
static int no_certificate(gnutls_session_t session,
			  const gnutls_datum_t *issuers, int issuer_count,
			  const gnutls_pk_algorithm_t *algorithms,
			  int algorithm_count, gnutls_pcert_st **ret_chain,
			  unsigned *ret_length, gnutls_privkey_t *ret_key)
{
	(void)session;
	(void)issuers;
	(void)issuer_count;
	(void)algorithms;
	(void)algorithm_count;
	*ret_chain = NULL;
	*ret_length = 0;
	*ret_key = NULL;
	return -1;
}

static struct server *server_open(struct front_http *http, bool is_tls)
{
	struct server *server = calloc(1, sizeof(*server));

	if (server == NULL)
		return NULL;
	*server = (struct server){ .http = http,
				   .is_tls = is_tls,
				   .watch.ready = ready,
				   .task.run = run,
				   .timer.fire = due };
	server->daemon = MHD_start_daemon(
		MHD_USE_EPOLL | MHD_USE_NO_LISTEN_SOCKET |
			MHD_ALLOW_SUSPEND_RESUME | (is_tls ? MHD_USE_TLS : 0),
		0, NULL, NULL, on_request, NULL,
		MHD_OPTION_CONNECTION_MEMORY_LIMIT, (size_t)HEAD_BYTES,
		MHD_OPTION_URI_LOG_CALLBACK, on_target, NULL,
		MHD_OPTION_NOTIFY_COMPLETED, on_completed, NULL,
		MHD_OPTION_NOTIFY_CONNECTION, on_connection, server,
		is_tls ? MHD_OPTION_HTTPS_CERT_CALLBACK : MHD_OPTION_END,
		no_certificate, MHD_OPTION_END);
	if (server->daemon != NULL &&
	    front_watch(front_of(server), &server->watch,
			MHD_get_daemon_info(server->daemon,
					    MHD_DAEMON_INFO_EPOLL_FD)
				->epoll_fd,
			EPOLLIN) == 0) {
		LIST_INSERT_HEAD(&http->servers, server, entry);
		return server;
	}
	if (server->daemon != NULL)
		MHD_stop_daemon(server->daemon);
	free(server);
	return NULL;
}

static void adopt(struct front_http *http, int fd, bool is_tls,
		  bool is_loopback)
{
	/* From its release 1.0 on, the library calls link_open() later, which gets this address. */
	const struct sockaddr_in peer = {
		.sin_family = AF_INET,
		.sin_addr.s_addr = is_loopback ? htonl(INADDR_LOOPBACK) : 0,
	};
	struct server *server;

	LIST_FOREACH(server, &http->servers, entry)
	if (server->is_tls == is_tls && server->count < LINKS_MAX)
		break;
	if (server == NULL && (server = server_open(http, is_tls)) == NULL) {
		front_count(http->parts->counts, FRONT_FULL, 1);
		close(fd);
		return;
	}
	if (MHD_add_connection(server->daemon, fd,
			       (const struct sockaddr *)&peer,
			       sizeof(peer)) != MHD_YES)
		count(server, FRONT_FULL, 1);
	front_soon(front_of(server), &server->task);
}

static void adopt_http(void *context, int fd, bool is_loopback)
{
	adopt(context, fd, false, is_loopback);
}

static void adopt_https(void *context, int fd, bool is_loopback)
{
	adopt(context, fd, true, is_loopback);
}

int front_http_open(struct front *front, const struct front_parts *parts,
		    struct front_http **ret_http)
{
	struct front_http *http = calloc(1, sizeof(*http));

	if (http == NULL)
		return -ENOMEM;
	http->front = front;
	http->parts = parts;
	front_serve(front, FRONT_HTTP, adopt_http, http);
	front_serve(front, FRONT_HTTPS, adopt_https, http);
	*ret_http = http;
	return 0;
}

void front_http_add(struct front_http *http, struct front_http_service *service)
{
	SLIST_INSERT_HEAD(&http->services, service, entry);
}
