/* SPDX-License-Identifier: Apache-2.0 */
/*
 * petal metrics: lets Prometheus read the counts of this host's node by HTTP, and
 * people a page. It is a program of its own, so no request from the network reaches
 * petald, and petal loads no library for HTTP. It asks petald anew for each request.
 *
 * libmicrohttpd reads the requests, in one thread. It answers those that make no
 * sense by itself, and limits their size, number and duration.
 */
#include <errno.h>
#include <getopt.h>
#include <poll.h>
#include <sodium.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <microhttpd.h>

#include "fabric/cli/access.h"
#include "fabric/cli/cli.h"
#include "fabric/cli/glance.h"
#include "fabric/cli/metrics.h"
#include "fabric/cli/option.h"
#include "fabric/cli/times.h"
#include "fabric/config/begin.h"
#include "fabric/config/host.h"
#include "fabric/config/signals.h"
#include "fabric/node.h"
#include "shm/error.h"

#define LISTEN_DEFAULT "127.0.0.1:7501"
#define CONNECTIONS_MAX 32u
#define SILENCE_S 10u

#define OPENMETRICS "application/openmetrics-text; version=1.0.0; charset=utf-8"
#define PLAIN "text/plain; charset=utf-8"
#define HTML "text/html; charset=utf-8"
#define JSON "application/json"
/* The page has all that it needs, and asks nobody but us. */
#define PAGE_NEEDS                                         \
	"default-src 'none'; script-src 'unsafe-inline'; " \
	"style-src 'unsafe-inline'; img-src data:; "       \
	"connect-src 'self'; base-uri 'none'; form-action 'none'"

struct server {
	const char *dir;
	const char *listen;
	struct petal_node node;
	bool is_attached;
	bool was_there; /* petald, at the last request */
	json_t *glance; /* the last one, for rates */
};

/* page.html, line by line. */
static const char *const page[] = {
#include "page.inc"
};

/*
 * The state of the node, or NULL. Primaries on other nodes know more of their rings,
 * but it may take them a second to say so.
 */
static json_t *ask(struct server *server, bool with_primaries)
{
	json_t *answer = NULL, *request;

	/* petald may have been started anew, which ends the connection. */
	for (unsigned try = 0; try < 2 && answer == NULL; try++) {
		if (!server->is_attached)
			server->is_attached =
				petal_node_attach(server->dir, &server->node) ==
				0;
		if (!server->is_attached)
			break;
		request = json_pack("{s:s, s:b}", "op", "status",
				    "ask_primaries", with_primaries);
		if (petal_node_request(&server->node, request, NULL, 0,
				       &answer) < 0) {
			petal_node_detach(&server->node);
			server->is_attached = false;
			answer = NULL;
		}
		json_decref(request);
	}
	if (server->was_there != (answer != NULL))
		fprintf(stderr, "petal metrics: petald in '%s' %s\n",
			server->dir,
			answer != NULL ? "answers"
				       : "does not answer: petal_node_running "
					 "is 0 until it does");
	server->was_there = answer != NULL;
	return answer;
}

static void write_metrics(struct server *server, FILE *to)
{
	json_t *answer = ask(server, false);

	if (answer != NULL)
		cli_times_add(&server->node, answer);
	cli_metrics_print(to, CLI_METRICS_OPEN, answer);
	json_decref(answer);
}

static void write_glance(struct server *server, FILE *to)
{
	json_t *answer = ask(server, true);
	json_t *glance = cli_glance(&server->dir, &answer, 1, server->glance);

	json_decref(answer);
	json_decref(server->glance);
	server->glance = glance;
	json_dumpf(glance, to, JSON_COMPACT | JSON_PRESERVE_ORDER);
}

static void write_page(struct server *server, FILE *to)
{
	(void)server;
	for (unsigned i = 0; i < sizeof(page) / sizeof(page[0]); i++)
		fputs(page[i], to);
}

static const struct answer {
	const char *url;
	const char *type;
	void (*write)(struct server *server, FILE *to);
} answers[] = {
	{ "/", HTML, write_page },
	{ "/glance", JSON, write_glance },
	{ "/metrics", OPENMETRICS, write_metrics },
};

/* The text is of malloc(), or NULL. */
static char *write_text(struct server *server, const struct answer *answer,
			size_t *ret_length)
{
	char *text = NULL;
	FILE *to = open_memstream(&text, ret_length);

	if (to == NULL)
		return NULL;
	answer->write(server, to);
	if (fclose(to) == 0)
		return text;
	free(text);
	return NULL;
}

static enum MHD_Result send_text(struct MHD_Connection *connection,
				 unsigned status, const char *type, char *text,
				 size_t length,
				 enum MHD_ResponseMemoryMode mode)
{
	struct MHD_Response *response =
		MHD_create_response_from_buffer(length, text, mode);
	enum MHD_Result result;

	if (response == NULL) {
		if (mode == MHD_RESPMEM_MUST_FREE)
			free(text);
		return MHD_NO;
	}
	MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_TYPE, type);
	if (strcmp(type, HTML) == 0)
		MHD_add_response_header(response, "Content-Security-Policy",
					PAGE_NEEDS);
	if (status == MHD_HTTP_METHOD_NOT_ALLOWED)
		MHD_add_response_header(response, MHD_HTTP_HEADER_ALLOW,
					"GET, HEAD");
	result = MHD_queue_response(connection, status, response);
	MHD_destroy_response(response);
	return result;
}

static enum MHD_Result send_words(struct MHD_Connection *connection,
				  unsigned status, const char *words)
{
	return send_text(connection, status, PLAIN, (char *)(uintptr_t)words,
			 strlen(words), MHD_RESPMEM_PERSISTENT);
}

static enum MHD_Result on_request(void *self, struct MHD_Connection *connection,
				  const char *url, const char *method,
				  const char *version, const char *upload,
				  size_t *upload_bytes, void **state)
{
	const struct answer *answer = NULL;
	size_t length;
	char *text;

	(void)version;
	(void)upload;
	(void)upload_bytes;
	if (strcmp(method, MHD_HTTP_METHOD_GET) != 0 &&
	    strcmp(method, MHD_HTTP_METHOD_HEAD) != 0)
		return send_words(connection, MHD_HTTP_METHOD_NOT_ALLOWED,
				  "expected GET /metrics\n");
	/* An answer before the end of the request would end the connection. */
	if (*state == NULL) {
		*state = self;
		return MHD_YES;
	}
	for (unsigned i = 0; i < sizeof(answers) / sizeof(answers[0]); i++) {
		if (strcmp(url, answers[i].url) == 0)
			answer = &answers[i];
	}
	if (answer == NULL)
		return send_words(connection, MHD_HTTP_NOT_FOUND,
				  "the metrics are at /metrics, and a page for "
				  "people is at /\n");
	text = write_text(self, answer, &length);
	if (text == NULL)
		return send_words(connection, MHD_HTTP_SERVICE_UNAVAILABLE,
				  "there is no memory for the answer\n");
	return send_text(connection, MHD_HTTP_OK, answer->type, text, length,
			 MHD_RESPMEM_MUST_FREE);
}

static void usage(FILE *to)
{
	fputs("Usage: petal metrics [--dir DIR] [--listen ADDRESS]\n\n"
	      "Serves the metrics of this host's node to Prometheus, and a page to browsers,\n"
	      "until SIGTERM.\n\n"
	      "  --dir DIR         directory of the node (default " CLI_DIR_DEFAULT
	      ")\n"
	      "  --listen ADDRESS  address and port where to listen\n"
	      "                    (default " LISTEN_DEFAULT ")\n",
	      to);
}

/* -1 to go on, or the exit code. */
static int read_options(int argc, char **argv, struct server *server)
{
	const struct cli_option options[] = {
		{ "dir", .text = &server->dir },
		{ "listen", .text = &server->listen },
		{ 0 },
	};
	int code;

	*server = (struct server){ .dir = CLI_DIR_DEFAULT,
				   .listen = LISTEN_DEFAULT };
	code = cli_option_read(argc, argv, options, usage);
	if (code >= 0)
		return code;
	if (optind == argc)
		return -1;
	fprintf(stderr,
		"petal metrics: '%s' is no option: --listen ADDRESS "
		"names an address\n",
		argv[optind]);
	return 2;
}

static bool is_loopback(const char *address)
{
	static const struct in6_addr loopback = IN6ADDR_LOOPBACK_INIT;
	struct in6_addr host;

	return petal_host_of(address, &host) == 0 &&
	       petal_host_same(&host, &loopback);
}

static struct MHD_Daemon *listen_at(struct server *server)
{
	struct sockaddr_storage address;
	unsigned flags = MHD_USE_AUTO_INTERNAL_THREAD;
	struct MHD_Daemon *daemon;

	if (petal_host_address(server->listen, &address) < 0) {
		fprintf(stderr,
			"petal metrics: --listen is '%s', expected an address "
			"such as " LISTEN_DEFAULT "\n",
			server->listen);
		return NULL;
	}
	if (address.ss_family == AF_INET6)
		flags |= MHD_USE_IPv6;
	errno = 0;
	daemon = MHD_start_daemon(flags, 0, NULL, NULL, on_request, server,
				  MHD_OPTION_SOCK_ADDR, &address,
				  MHD_OPTION_CONNECTION_LIMIT, CONNECTIONS_MAX,
				  MHD_OPTION_CONNECTION_TIMEOUT, SILENCE_S,
				  MHD_OPTION_END);
	if (daemon == NULL)
		fprintf(stderr, "petal metrics: cannot listen at '%s': %s\n",
			server->listen,
			errno == 0 ? "libmicrohttpd does not start"
				   : strerrordesc_np(errno));
	else if (!is_loopback(server->listen))
		fprintf(stderr,
			"petal metrics: whoever reaches %s can read the names "
			"of rings and queues\n",
			server->listen);
	return daemon;
}

/* A petald that does not run may be started later. One that refuses us stays. */
static int look_once(struct server *server)
{
	char reason[CLI_ACCESS_BYTES];
	int err = petal_node_attach(server->dir, &server->node);

	server->is_attached = err == 0;
	server->was_there = true;
	if (err != -EACCES)
		return 0;
	fprintf(stderr, "petal metrics: %s\n",
		cli_access_refused(server->dir, reason)
			? reason
			: "petald does not serve this user");
	return err;
}

static int run(int argc, char **argv)
{
	struct server server;
	struct MHD_Daemon *daemon;
	struct pollfd end = { .events = POLLIN };
	int code = read_options(argc, argv, &server);

	if (code >= 0)
		return code;
	/* Before the server's thread begins, which inherits the signal mask. */
	end.fd = petal_signals_open();
	if (end.fd < 0) {
		fprintf(stderr, "petal metrics: cannot wait for signals: %s\n",
			petal_strerror(end.fd));
		return 1;
	}
	if (look_once(&server) < 0)
		return 1;
	daemon = listen_at(&server);
	if (daemon == NULL)
		return 1;
	printf("petal metrics: http://%s/metrics\n"
	       "petal metrics: http://%s/ is a page for browsers\n",
	       server.listen, server.listen);
	fflush(stdout);
	while (poll(&end, 1, -1) < 0 && errno == EINTR)
		;
	MHD_stop_daemon(daemon);
	if (server.is_attached)
		petal_node_detach(&server.node);
	json_decref(server.glance);
	return 0;
}

int main(int argc, char **argv)
{
	petal_begin();
	if (sodium_init() < 0) {
		fputs("petal metrics: cannot start libsodium\n", stderr);
		return 1;
	}
	return cli_end(run(argc, argv));
}
