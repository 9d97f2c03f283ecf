/* SPDX-License-Identifier: Apache-2.0 */
#include "bench/peers/rabbit.h"

#include <amqp.h>
#include <amqp_tcp_socket.h>
#include <errno.h>
#include <glob.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "bench/method/payload.h"
#include "shm/clock.h"

#define SERVER "/usr/lib/rabbitmq/bin/rabbitmq-server"
#define CHANNEL 1
/* How long the library waits before we look for signals. */
#define LOOK_US 100000

static int error_of(int status)
{
	switch (status) {
	case AMQP_STATUS_OK:
		return 0;
	case AMQP_STATUS_TIMEOUT:
		return -ETIMEDOUT;
	case AMQP_STATUS_CONNECTION_CLOSED:
	case AMQP_STATUS_SOCKET_ERROR:
		return -ENOTCONN;
	default:
		return -EPROTO;
	}
}

static int error_of_reply(amqp_rpc_reply_t reply)
{
	if (reply.reply_type == AMQP_RESPONSE_SERVER_EXCEPTION)
		return -EREMOTEIO;
	return reply.reply_type == AMQP_RESPONSE_NORMAL
		       ? 0
		       : error_of(reply.library_error);
}

/* Returns the error of the last call that has waited for an answer. */
static int last_error(const struct petal_rabbit *rabbit)
{
	return error_of_reply(amqp_get_rpc_reply(rabbit->connection));
}

/* The connection. */

static void read_version(const struct petal_rabbit *rabbit,
			 struct trial_system *system)
{
	const amqp_table_t *table =
		amqp_get_server_properties(rabbit->connection);

	for (int i = 0; i < table->num_entries; i++) {
		const amqp_table_entry_t *entry = &table->entries[i];
		const amqp_bytes_t *text = &entry->value.value.bytes;

		if (entry->value.kind == AMQP_FIELD_KIND_UTF8 &&
		    entry->key.len == strlen("version") &&
		    memcmp(entry->key.bytes, "version", entry->key.len) == 0)
			snprintf(system->version, sizeof(system->version),
				 "rabbitmq %.*s", (int)text->len,
				 (const char *)text->bytes);
	}
}

/* Tries again while nobody listens. */
static int dial(amqp_socket_t *socket, uint16_t port)
{
	uint64_t end_ns = petal_clock_now_ns() + PETAL_S(TRIAL_START_S);

	while (amqp_socket_open(socket, "127.0.0.1", port) != AMQP_STATUS_OK) {
		if (petal_nest_stopped())
			return -EINTR;
		if (petal_clock_now_ns() > end_ns)
			return -ECONNREFUSED;
		poll(NULL, 0, 20);
	}
	return 0;
}

int petal_rabbit_open(struct petal_rabbit *rabbit, struct trial_system *system,
		      uint16_t port)
{
	const struct timeval patience = { .tv_sec = TRIAL_ANSWER_S };
	amqp_socket_t *socket;
	int err;

	rabbit->connection = amqp_new_connection();
	rabbit->oldest = 1;
	socket = rabbit->connection ? amqp_tcp_socket_new(rabbit->connection)
				    : NULL;
	if (!socket)
		return -ENOMEM;
	err = dial(socket, port);
	if (err == 0)
		err = error_of(
			amqp_set_rpc_timeout(rabbit->connection, &patience));
	if (err == 0)
		err = error_of_reply(amqp_login(
			rabbit->connection, "/", AMQP_DEFAULT_MAX_CHANNELS,
			AMQP_DEFAULT_FRAME_SIZE, AMQP_DEFAULT_HEARTBEAT,
			AMQP_SASL_METHOD_PLAIN, "guest", "guest"));
	if (err < 0)
		return err;
	read_version(rabbit, system);
	amqp_channel_open(rabbit->connection, CHANNEL);
	return last_error(rabbit);
}

void petal_rabbit_close(struct petal_rabbit *rabbit)
{
	if (rabbit->connection)
		amqp_destroy_connection(rabbit->connection);
	rabbit->connection = NULL;
}

/* A member of the queue has a directory at its node. */
int petal_rabbit_check_quorum(const struct petal_nest *nest)
{
	char pattern[PETAL_NEST_PATH];
	glob_t found = { .gl_pathc = 0 };
	size_t count;

	petal_nest_path(nest, "rabbit-*/*/quorum/*/2F_*", pattern);
	glob(pattern, 0, NULL, &found);
	count = found.gl_pathc;
	globfree(&found);
	return count == PETAL_RABBIT_NODES_MAX ? 0 : -EHOSTUNREACH;
}

int petal_rabbit_declare(struct petal_rabbit *rabbit, const char *queue,
			 const char *type)
{
	amqp_table_entry_t terms[] = {
		{ .key = amqp_cstring_bytes("x-queue-type"),
		  .value = { .kind = AMQP_FIELD_KIND_UTF8,
			     .value.bytes = amqp_cstring_bytes(type) } },
		{ .key = amqp_cstring_bytes("x-max-length"),
		  .value = { .kind = AMQP_FIELD_KIND_I32,
			     .value.i32 = 65536 } },
	};
	const amqp_table_t table = { rabbit->keeps_all ? 1 : 2, terms };
	int err;

	amqp_queue_declare(rabbit->connection, CHANNEL,
			   amqp_cstring_bytes(queue), false, true, false, false,
			   table);
	err = last_error(rabbit);
	if (err < 0)
		return err;
	amqp_confirm_select(rabbit->connection, CHANNEL);
	return last_error(rabbit);
}

/* Waits for a frame, which stays valid until the next call. */
static int read_frame(struct petal_rabbit *rabbit, uint8_t type,
		      amqp_frame_t *ret_frame)
{
	uint64_t end_ns = petal_clock_now_ns() + PETAL_S(TRIAL_ANSWER_S);
	int status;

	amqp_maybe_release_buffers(rabbit->connection);
	do {
		const struct timeval look = { .tv_usec = LOOK_US };

		status = amqp_simple_wait_frame_noblock(rabbit->connection,
							ret_frame, &look);
		if (petal_nest_stopped())
			return -EINTR;
	} while (status == AMQP_STATUS_TIMEOUT &&
		 petal_clock_now_ns() < end_ns);
	if (status != AMQP_STATUS_OK)
		return error_of(status);
	return ret_frame->frame_type == type ? 0 : -EPROTO;
}

/* Another method than the expected one ends the channel. */
static int expect(struct petal_rabbit *rabbit, amqp_method_number_t wanted,
		  amqp_frame_t *ret_frame)
{
	int err = read_frame(rabbit, AMQP_FRAME_METHOD, ret_frame);

	if (err < 0)
		return err;
	return ret_frame->payload.method.id == wanted ? 0 : -EREMOTEIO;
}

/* Putting. */

/*
 * The library sends each message by itself. While the socket is corked, the
 * kernel collects them, so that the server gets a batch at once.
 */
static int cork(struct petal_rabbit *rabbit, int corked)
{
	if (rabbit->corked == corked)
		return 0;
	rabbit->corked = corked;
	return setsockopt(amqp_get_sockfd(rabbit->connection), IPPROTO_TCP,
			  TCP_CORK, &corked, sizeof(corked)) == 0
		       ? 0
		       : -errno;
}

int petal_rabbit_post(struct petal_rabbit *rabbit, const char *queue,
		      bool persistent, uint64_t sequence, size_t length)
{
	const amqp_basic_properties_t properties = {
		._flags = AMQP_BASIC_DELIVERY_MODE_FLAG,
		.delivery_mode = persistent ? AMQP_DELIVERY_PERSISTENT
					    : AMQP_DELIVERY_NONPERSISTENT,
	};
	int err = cork(rabbit, true);

	if (err < 0)
		return err;
	petal_payload_fill(rabbit->payload, length, sequence);
	rabbit->published++;
	/* The exchange without a name knows all queues by their names. */
	return error_of(amqp_basic_publish(
		rabbit->connection, CHANNEL, amqp_empty_bytes,
		amqp_cstring_bytes(queue), false, false, &properties,
		(amqp_bytes_t){ length, rabbit->payload }));
}

static void take_answer(struct petal_rabbit *rabbit, uint64_t tag)
{
	bool *answered = &rabbit->answered[tag % PETAL_RABBIT_UNDER_WAY_MAX];

	rabbit->confirmed += !*answered;
	*answered = true;
}

/* The server answers tags one by one, in any order, or all up to one. */
static int read_answer(struct petal_rabbit *rabbit)
{
	const amqp_basic_ack_t *ack;
	amqp_frame_t frame;
	int err = expect(rabbit, AMQP_BASIC_ACK_METHOD, &frame);

	if (err < 0)
		return err;
	ack = frame.payload.method.decoded;
	if (ack->delivery_tag < rabbit->oldest ||
	    ack->delivery_tag > rabbit->published)
		return -EPROTO;
	for (uint64_t i = rabbit->oldest;
	     ack->multiple && i < ack->delivery_tag; i++)
		take_answer(rabbit, i);
	take_answer(rabbit, ack->delivery_tag);
	while (rabbit->oldest <= rabbit->published &&
	       rabbit->answered[rabbit->oldest % PETAL_RABBIT_UNDER_WAY_MAX]) {
		rabbit->answered[rabbit->oldest % PETAL_RABBIT_UNDER_WAY_MAX] =
			false;
		rabbit->oldest++;
	}
	return 0;
}

int petal_rabbit_confirm(struct petal_rabbit *rabbit, unsigned least)
{
	int err = cork(rabbit, false);

	while (err == 0 && (rabbit->confirmed < least ||
			    amqp_frames_enqueued(rabbit->connection) ||
			    amqp_data_in_buffer(rabbit->connection)))
		err = read_answer(rabbit);
	return err;
}

/* Taking. */

int petal_rabbit_consume(struct petal_rabbit *rabbit, const char *queue)
{
	amqp_basic_consume(rabbit->connection, CHANNEL,
			   amqp_cstring_bytes(queue), amqp_cstring_bytes(queue),
			   false, false, false, amqp_empty_table);
	return last_error(rabbit);
}

int petal_rabbit_cancel(struct petal_rabbit *rabbit, const char *queue)
{
	amqp_basic_cancel(rabbit->connection, CHANNEL,
			  amqp_cstring_bytes(queue));
	return last_error(rabbit);
}

/* The message is small, so its body comes in one frame. */
int petal_rabbit_take(struct petal_rabbit *rabbit, size_t length,
		      uint64_t *ret_tag)
{
	const amqp_bytes_t *body;
	amqp_frame_t frame;
	int err = expect(rabbit, AMQP_BASIC_DELIVER_METHOD, &frame);

	if (err < 0)
		return err;
	*ret_tag = ((const amqp_basic_deliver_t *)frame.payload.method.decoded)
			   ->delivery_tag;
	err = read_frame(rabbit, AMQP_FRAME_HEADER, &frame);
	if (err == 0)
		err = read_frame(rabbit, AMQP_FRAME_BODY, &frame);
	if (err < 0)
		return err;
	body = &frame.payload.body_fragment;
	return body->len == length ? petal_payload_check(body->bytes, length,
							 petal_payload_sequence(
								 body->bytes))
				   : -EPROTO;
}

int petal_rabbit_acknowledge(struct petal_rabbit *rabbit, uint64_t tag)
{
	return error_of(amqp_basic_ack(rabbit->connection, CHANNEL, tag, true));
}

/* The nodes. */

/* One of them, and the port of the epmd of all. */
struct node {
	unsigned number;
	unsigned count;
	uint16_t port;
	uint16_t dist_port;
	uint16_t epmd_port;
};

static int write_config(const struct petal_nest *nest, const struct node *node)
{
	char text[512], name[32];
	int used = snprintf(
		text, sizeof(text),
		"listeners.tcp.1 = 127.0.0.1:%u\nlog.console = true\n"
		"log.file = false\n"
		"cluster_formation.peer_discovery_backend = classic_config\n",
		node->port);

	for (unsigned i = 0; i < node->count; i++)
		used += snprintf(text + used, sizeof(text) - (size_t)used,
				 "cluster_formation.classic_config.nodes.%u = "
				 "r%u@localhost\n",
				 i + 1, i);
	snprintf(name, sizeof(name), "rabbit-%u.conf", node->number);
	return petal_nest_write(nest, name, text, 0600);
}

static int start_node(struct petal_nest *nest, const struct node *of)
{
	char name[32], dist[48], epmd[48], node[48], home[PETAL_NEST_PATH],
		config[PETAL_NEST_PATH], base[PETAL_NEST_PATH],
		logs[PETAL_NEST_PATH], plugins[PETAL_NEST_PATH],
		generated[PETAL_NEST_PATH];
	const char *argv[] = { SERVER, NULL };
	const char *env[] = { node,
			      dist,
			      epmd,
			      home,
			      config,
			      base,
			      logs,
			      plugins,
			      generated,
			      "RABBITMQ_ALLOW_INPUT=1",
			      "RABBITMQ_SERVER_START_ARGS=-noinput",
			      "RABBITMQ_CONF_ENV_FILE=/dev/null",
			      NULL };
	int err = write_config(nest, of);

	snprintf(name, sizeof(name), "rabbit-%u", of->number);
	snprintf(node, sizeof(node), "RABBITMQ_NODENAME=r%u@localhost",
		 of->number);
	snprintf(dist, sizeof(dist), "RABBITMQ_DIST_PORT=%u", of->dist_port);
	snprintf(epmd, sizeof(epmd), "ERL_EPMD_PORT=%u", of->epmd_port);
	snprintf(home, sizeof(home), "HOME=%s", nest->dir);
	snprintf(config, sizeof(config), "RABBITMQ_CONFIG_FILE=%s/%s.conf",
		 nest->dir, name);
	snprintf(base, sizeof(base), "RABBITMQ_MNESIA_BASE=%s/%s", nest->dir,
		 name);
	snprintf(logs, sizeof(logs), "RABBITMQ_LOG_BASE=%s/%s", nest->dir,
		 name);
	snprintf(plugins, sizeof(plugins),
		 "RABBITMQ_ENABLED_PLUGINS_FILE=%s/plugins", nest->dir);
	snprintf(generated, sizeof(generated),
		 "RABBITMQ_GENERATED_CONFIG_DIR=%s/%s", nest->dir, name);
	return err == 0 ? petal_nest_start(nest, name, argv, env) : err;
}

static int start_epmd(struct petal_nest *nest, uint16_t epmd_port)
{
	char program[PETAL_NEST_PATH], port[16];
	const char *argv[] = { program,    "-port",     port,
			       "-address", "127.0.0.1", NULL };

	if (!petal_nest_find("epmd", program))
		return -ENOENT;
	snprintf(port, sizeof(port), "%u", epmd_port);
	return petal_nest_start(nest, "epmd", argv, NULL);
}

/* How many lines of the first node's log say that a node has come up. */
static unsigned count_joined(const struct petal_nest *nest)
{
	char path[PETAL_NEST_PATH], line[512];
	unsigned count = 0;
	FILE *file;

	petal_nest_path(nest, "rabbit-0.log", path);
	file = fopen(path, "re");
	while (file && fgets(line, sizeof(line), file))
		count += strstr(line, "rabbit on node") && strstr(line, " up");
	if (file)
		fclose(file);
	return count;
}

static int wait_joined(const struct petal_nest *nest, unsigned first,
		       unsigned count)
{
	uint64_t end_ns = petal_clock_now_ns() + PETAL_S(TRIAL_START_S);

	while (count_joined(nest) < count - 1) {
		if (petal_nest_stopped())
			return -EINTR;
		if (petal_nest_check(nest, first, count + 1) < 0)
			return -ECHILD;
		if (petal_clock_now_ns() > end_ns)
			return -ETIMEDOUT;
		poll(NULL, 0, 100);
	}
	return 0;
}

int petal_rabbit_start(struct petal_nest *nest, unsigned count,
		       uint16_t *ret_port)
{
	uint16_t ports[2 * PETAL_RABBIT_NODES_MAX + 1];
	struct node node = { .count = count };
	unsigned first = nest->count;
	char cookie[64];
	int err;

	if (access(SERVER, X_OK) != 0)
		return -ENOENT;
	snprintf(cookie, sizeof(cookie), "BENCH%016llx",
		 (unsigned long long)petal_clock_now_ns());
	err = petal_nest_write(nest, ".erlang.cookie", cookie, 0400);
	if (err == 0)
		err = petal_nest_write(nest, "plugins", "[].\n", 0600);
	if (err == 0)
		err = petal_nest_ports(ports, 2 * count + 1);
	if (err == 0)
		err = start_epmd(nest, ports[2 * count]);
	for (unsigned i = 0; i < count && err == 0; i++) {
		node.number = i;
		node.port = ports[i];
		node.dist_port = ports[count + i];
		node.epmd_port = ports[2 * count];
		err = start_node(nest, &node);
	}
	if (err == 0)
		err = wait_joined(nest, first, count);
	if (err == 0)
		*ret_port = ports[0];
	return err;
}
