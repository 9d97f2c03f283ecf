/* SPDX-License-Identifier: Apache-2.0 */
/*
 * petal metrics: lets Prometheus read the counts of this host's node and channels by
 * HTTP, and people a page. It is a program of its own, so no request from the network
 * reaches petald, and petal loads no library for HTTP. It asks petald anew for each scrape.
 *
 * libmicrohttpd reads the requests, in one thread. It answers those that make no
 * sense by itself, and limits their size, number and duration. Prometheus gives up after
 * 10 s, so no request may keep that thread for long: a petald that hangs is awaited
 * only once, and all browsers share one answer. Nor may idle connections keep it out: when
 * all places are taken, the connection whose last whole request is oldest is ended.
 */
#include <errno.h>
#include <getopt.h>
#include <poll.h>
#include <sodium.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include <microhttpd.h>

#include "fabric/cli/status/channel_view.h"
#include "fabric/cli/status/overview.h"
#include "fabric/cli/status/metrics.h"
#include "fabric/cli/status/text.h"
#include "fabric/cli/pipeline/address.h"
#include "fabric/cli/common/survey.h"
#include "fabric/config/host.h"
#include "fabric/program/access.h"
#include "fabric/program/begin.h"
#include "fabric/program/cli.h"
#include "fabric/program/option.h"
#include "fabric/program/service.h"
#include "shm/clock.h"
#include "shm/error.h"

#define LISTEN_DEFAULT "127.0.0.1:7501"
#define CONNECTIONS_MAX 256u
#define SILENCE_S 10u
#define PATIENCE_NS PETAL_S(2)  /* for an answer of petald */
#define GLANCE_NS PETAL_MS(500) /* browsers get the same answer so long */
#define WINDOW_NS PETAL_S(60) /* least time that a channel's quantiles cover */

#define OPENMETRICS "application/openmetrics-text; version=1.0.0; charset=utf-8"
#define PROMETHEUS "text/plain; version=0.0.4; charset=utf-8"
#define PLAIN "text/plain; charset=utf-8"
#define HTML "text/html; charset=utf-8"
#define JSON "application/json"
/* The page has all that it needs, and asks nobody but us. */
#define PAGE_NEEDS                                         \
	"default-src 'none'; script-src 'unsafe-inline'; " \
	"style-src 'unsafe-inline'; img-src data:; "       \
	"connect-src 'self'; base-uri 'none'; form-action 'none'"

/* The place of a connection. */
struct caller {
	int fd;
	uint64_t turn; /* when it began, or last sent a whole request; 0: the place is free */
};

struct server {
	const char *dir;
	const char *listen;
	bool has_no_node; /* --channels */
	struct cli_view view;
	struct cli_survey survey;
	bool was_there;            /* petald, at the last request */
	struct cli_status *status; /* of the last glance, for rates */
	json_t *glance;
	uint64_t glance_ns; /* when it was complete */
	struct caller callers[CONNECTIONS_MAX];
	uint64_t turns;
};

static const unsigned char page[] = {
#embed "page.html"
};

/* The answer, or NULL. */
static json_t *ask(struct server *server, enum cli_survey_reach reach)
{
	json_t *answer = NULL;

	cli_survey_ask(&server->survey, reach, &answer);
	if (server->was_there != (answer != NULL))
		fprintf(stderr, "petal metrics: petald in '%s' %s\n",
			server->dir,
			answer != NULL ? "answers"
				       : "does not answer: petal_node_running "
					 "is 0 until it does");
	server->was_there = answer != NULL;
	return answer;
}

/* Each of these functions writes a text, and returns the status for HTTP. */

static unsigned write_form(struct server *server, FILE *to,
			   enum cli_metrics_form form)
{
	json_t *picture = cli_view_take(&server->view), *answer;
	struct cli_status *status;

	cli_metrics_channels(to, form, picture);
	json_decref(picture);
	if (server->has_no_node) {
		fputs(form == CLI_METRICS_OPEN ? "# EOF\n" : "", to);
		return MHD_HTTP_OK;
	}
	answer = ask(server, CLI_SURVEY_NODE);
	cli_survey_times(&server->survey, answer);
	status = cli_status_parse(answer, NULL);
	cli_metrics_print(to, form, status);
	cli_status_free(status);
	return MHD_HTTP_OK;
}

static unsigned write_open(struct server *server, FILE *to)
{
	return write_form(server, to, CLI_METRICS_OPEN);
}

static unsigned write_plain(struct server *server, FILE *to)
{
	return write_form(server, to, CLI_METRICS_TEXT);
}

static unsigned write_ready(struct server *server, FILE *to)
{
	struct cli_status *status =
		cli_status_parse(ask(server, CLI_SURVEY_MEMBERS), NULL);
	bool is_ready = status != NULL && !cli_status_print_unready(to, status);

	if (status == NULL)
		fputs("not ready: petald does not answer\n", to);
	if (is_ready)
		fputs("ready\n", to);
	cli_status_free(status);
	return is_ready ? MHD_HTTP_OK : MHD_HTTP_SERVICE_UNAVAILABLE;
}

static unsigned write_glance(struct server *server, FILE *to)
{
	if (server->glance == NULL ||
	    petal_clock_now_ns() - server->glance_ns > GLANCE_NS) {
		struct cli_status *status = cli_status_parse(
			ask(server, CLI_SURVEY_CLUSTER), server->status);
		struct cli_status *joined =
			cli_status_join(&status, &server->dir, 1);

		json_decref(server->glance);
		server->glance = joined == NULL ? NULL : cli_glance(joined);
		cli_status_free(joined);
		cli_status_free(server->status);
		server->status = status;
		server->glance_ns = petal_clock_now_ns();
	}
	json_dumpf(server->glance, to, JSON_COMPACT | JSON_PRESERVE_ORDER);
	return MHD_HTTP_OK;
}

static unsigned write_page(struct server *server, FILE *to)
{
	(void)server;
	fwrite(page, 1, sizeof(page), to);
	return MHD_HTTP_OK;
}

/* The first one that fits is given. */
static const struct answer {
	const char *url;
	const char *accept; /* the request must name this type; or NULL */
	const char *type;
	unsigned (*write)(struct server *server, FILE *to);
} answers[] = {
	{ "/", NULL, HTML, write_page },
	{ "/glance", NULL, JSON, write_glance },
	{ "/metrics", "application/openmetrics-text", OPENMETRICS, write_open },
	{ "/metrics", NULL, PROMETHEUS, write_plain },
	{ "/ready", NULL, PLAIN, write_ready },
};

/* Whether the header Accept names a type, and not with the weight 0. */
static bool accepts(struct MHD_Connection *connection, const char *type)
{
	const char *at = MHD_lookup_connection_value(
		connection, MHD_HEADER_KIND, MHD_HTTP_HEADER_ACCEPT);

	while (at != NULL && (at = strcasestr(at, type)) != NULL) {
		const char *weight = strcasestr(at, "q=");

		at += strcspn(at, ",");
		if (weight == NULL || weight > at ||
		    strtod(weight + strlen("q="), NULL) > 0)
			return true;
	}
	return false;
}

static const struct answer *choose(struct MHD_Connection *connection,
				   const char *url)
{
	for (unsigned i = 0; i < sizeof(answers) / sizeof(answers[0]); i++) {
		if (strcmp(url, answers[i].url) == 0 &&
		    (answers[i].accept == NULL ||
		     accepts(connection, answers[i].accept)))
			return &answers[i];
	}
	return NULL;
}

/* The text is of malloc(), or NULL. */
static char *write_text(struct server *server, const struct answer *answer,
			size_t *ret_length, unsigned *ret_status)
{
	char *text = NULL;
	FILE *to = open_memstream(&text, ret_length);

	if (to == NULL)
		return NULL;
	*ret_status = answer->write(server, to);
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
	/* An open page would keep its connection for ever. */
	if (strcmp(type, HTML) == 0 || strcmp(type, JSON) == 0)
		MHD_add_response_header(response, MHD_HTTP_HEADER_CONNECTION,
					"close");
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

/* Ends the connection with the oldest turn if there is no place for the next one. */
static void keep_a_place(struct server *server)
{
	struct caller *oldest = &server->callers[0];

	for (unsigned i = 1; i < CONNECTIONS_MAX; i++) {
		if (server->callers[i].turn < oldest->turn)
			oldest = &server->callers[i];
	}
	/* libmicrohttpd notices this, and closes the socket. */
	if (oldest->turn != 0)
		shutdown(oldest->fd, SHUT_RDWR);
}

static void on_connection(void *self, struct MHD_Connection *connection,
			  void **place,
			  enum MHD_ConnectionNotificationCode code)
{
	struct server *server = self;
	struct caller *caller = *place;

	if (code != MHD_CONNECTION_NOTIFY_STARTED) {
		if (caller != NULL)
			caller->turn = 0;
		return;
	}
	for (unsigned i = 0; i < CONNECTIONS_MAX && caller == NULL; i++) {
		if (server->callers[i].turn == 0)
			caller = &server->callers[i];
	}
	if (caller == NULL)
		return;
	caller->fd = MHD_get_connection_info(connection,
					     MHD_CONNECTION_INFO_CONNECTION_FD)
			     ->connect_fd;
	caller->turn = ++server->turns;
	*place = caller;
	keep_a_place(server);
}

static void note_request(struct server *server,
			 struct MHD_Connection *connection)
{
	struct caller *caller =
		MHD_get_connection_info(connection,
					MHD_CONNECTION_INFO_SOCKET_CONTEXT)
			->socket_context;

	if (caller != NULL)
		caller->turn = ++server->turns;
}

static enum MHD_Result on_request(void *self, struct MHD_Connection *connection,
				  const char *url, const char *method,
				  const char *version, const char *upload,
				  size_t *upload_bytes, void **state)
{
	struct server *server = self;
	const struct answer *answer;
	unsigned status;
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
	note_request(server, connection);
	if (server->has_no_node && strcmp(url, "/metrics") != 0)
		return send_words(connection, MHD_HTTP_NOT_FOUND,
				  "the metrics are at /metrics\n");
	answer = choose(connection, url);
	if (answer == NULL)
		return send_words(connection, MHD_HTTP_NOT_FOUND,
				  "the metrics are at /metrics, and a page for "
				  "people is at /\n");
	text = write_text(server, answer, &length, &status);
	if (text == NULL)
		return send_words(connection, MHD_HTTP_SERVICE_UNAVAILABLE,
				  "there is no memory for the answer\n");
	return send_text(connection, status, answer->type, text, length,
			 MHD_RESPMEM_MUST_FREE);
}

static void usage(FILE *to)
{
	fputs("Usage: petal metrics [--dir DIR | --channels] [--folder DIR]... [--all]\n"
	      "                     [--listen ADDRESS]\n\n"
	      "Serves the metrics of this host's node and channels to Prometheus, and a page\n"
	      "about the cluster to browsers, until SIGTERM.\n\n"
	      "  --dir DIR         directory of the node (default " CLI_DIR_DEFAULT
	      ")\n"
	      "  --channels        serve only the metrics of channels: this host has no node\n"
	      "  --folder DIR      directory of channels, as for petal channels\n"
	      "  --all             also the directories of all running programs\n"
	      "  --listen ADDRESS  address and port where to listen (default " LISTEN_DEFAULT
	      ");\n"
	      "                    :PORT means all addresses of this host\n",
	      to);
}

/* -1 to go on, or the exit code. */
static int read_options(int argc, char **argv, struct server *server)
{
	const struct cli_option options[] = {
		{ "dir", .text = &server->dir },
		{ "listen", .text = &server->listen },
		{ "channels", .flag = &server->has_no_node },
		{ "folder", .texts = &server->view.folders.named },
		{ "all", .flag = &server->view.folders.has_all },
		{ 0 },
	};
	int code;

	*server = (struct server){ .listen = LISTEN_DEFAULT,
				   .view.window_ns = WINDOW_NS };
	code = cli_option_read(argc, argv, options, usage);
	if (code >= 0)
		return code;
	if (optind == argc) {
		code = server->has_no_node
			       ? 0
			       : cli_address_find_node(&server->dir, NULL);
		return code == 0 ? -1 : code;
	}
	fprintf(stderr,
		"petal metrics: '%s' is no option: --listen ADDRESS "
		"names an address\n",
		argv[optind]);
	return 2;
}

static bool is_loopback(const struct sockaddr_storage *address)
{
	const struct sockaddr_in6 *six = (const void *)address;
	const struct sockaddr_in *four = (const void *)address;

	return address->ss_family == AF_INET6
		       ? IN6_IS_ADDR_LOOPBACK(&six->sin6_addr)
		       : ntohl(four->sin_addr.s_addr) >> 24 == IN_LOOPBACKNET;
}

static bool has_ipv6(void)
{
	int fd = socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0);

	if (fd >= 0)
		close(fd);
	return fd >= 0;
}

/* ":7501" means all addresses, as for other exporters. */
static bool read_address(const char *text, struct sockaddr_storage *ret_address)
{
	char numeric[PETAL_HOST_ADDRESS_BYTES];
	int err = 0;

	if (text[0] == ':' && strlen(text) <= strlen(":65535"))
		snprintf(numeric, sizeof(numeric), "%s%s",
			 has_ipv6() ? "[::]" : "0.0.0.0", text);
	else
		err = petal_host_resolve(text, true, numeric);
	if (err == 0 && petal_host_address(numeric, ret_address) == 0)
		return true;
	fprintf(stderr, "petal metrics: --listen is '%s', expected %s\n", text,
		err == -ENXIO || err == -EADDRNOTAVAIL
			? "a name that stands for an address of this host"
			: "an address or a name, and a port, such as " LISTEN_DEFAULT);
	return false;
}

static struct MHD_Daemon *listen_at(struct server *server)
{
	struct sockaddr_storage address;
	unsigned flags = MHD_USE_AUTO_INTERNAL_THREAD;
	struct MHD_Daemon *daemon;

	if (!read_address(server->listen, &address))
		return NULL;
	if (address.ss_family == AF_INET6)
		flags |= MHD_USE_DUAL_STACK;
	errno = 0;
	daemon = MHD_start_daemon(flags, 0, NULL, NULL, on_request, server,
				  MHD_OPTION_SOCK_ADDR, &address,
				  MHD_OPTION_CONNECTION_LIMIT, CONNECTIONS_MAX,
				  MHD_OPTION_CONNECTION_TIMEOUT, SILENCE_S,
				  MHD_OPTION_NOTIFY_CONNECTION, on_connection,
				  server, MHD_OPTION_END);
	if (daemon == NULL)
		fprintf(stderr, "petal metrics: cannot listen at '%s': %s\n",
			server->listen,
			errno == 0 ? "libmicrohttpd does not start"
				   : strerrordesc_np(errno));
	else if (!is_loopback(&address))
		fprintf(stderr,
			"petal metrics: whoever reaches %s can read the names "
			"of rings, queues and channels\n",
			server->listen);
	return daemon;
}

/* A petald that does not run may be started later. One that refuses us stays. */
static int look_once(struct server *server)
{
	char reason[CLI_ACCESS_BYTES];
	int err;

	cli_survey_init(&server->survey, server->dir, PATIENCE_NS);
	err = cli_survey_attach(&server->survey);
	server->was_there = true;
	if (err != -EACCES)
		return 0;
	fprintf(stderr, "petal metrics: %s\n",
		cli_access_refused(server->dir, reason)
			? reason
			: "petald does not serve this user");
	return err;
}

static void await_end(int signal_fd)
{
	struct pollfd news = { .fd = signal_fd, .events = POLLIN };
	struct signalfd_siginfo info;

	while (poll(&news, 1, -1) >= 0 || errno == EINTR) {
		int err;

		if (read(signal_fd, &info, sizeof(info)) != sizeof(info))
			continue;
		if (petal_service_ends((int)info.ssi_signo))
			return;
		err = petal_service_reopen();
		if (err < 0)
			fprintf(stderr,
				"petal metrics: cannot open the log again: %s\n",
				petal_strerror(err));
	}
}

static int run(int argc, char **argv)
{
	struct server server;
	struct MHD_Daemon *daemon;
	const char *host;
	int signal_fd, code = read_options(argc, argv, &server);

	if (code >= 0)
		return code;
	/* Before the server's thread begins, which inherits the signal mask. */
	signal_fd = petal_service_open();
	if (signal_fd < 0) {
		fprintf(stderr, "petal metrics: cannot wait for signals: %s\n",
			petal_strerror(signal_fd));
		return 1;
	}
	if (!server.has_no_node && look_once(&server) < 0)
		return 1;
	daemon = listen_at(&server);
	if (daemon == NULL)
		return 1;
	host = server.listen[0] == ':' ? "localhost" : "";
	printf("petal metrics: http://%s%s/metrics\n", host, server.listen);
	if (!server.has_no_node)
		printf("petal metrics: http://%s%s/ is a page for browsers\n",
		       host, server.listen);
	fflush(stdout);
	await_end(signal_fd);
	MHD_stop_daemon(daemon);
	if (!server.has_no_node)
		cli_survey_close(&server.survey);
	cli_view_close(&server.view);
	cli_status_free(server.status);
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
