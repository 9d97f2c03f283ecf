/* SPDX-License-Identifier: Apache-2.0 */
#include "bench/peers/nats.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/wait.h>
#include <unistd.h>

#include "shm/clock.h"

#define NODES 3u
#define LOOK_MS 100
#define REQUEST_MS 2000
#define BUFFER_BYTES (256 << 10)

int petal_nats_start(struct petal_nest *nest, const char *name,
		     const char *config, const char *const *env)
{
	char program[PETAL_NEST_PATH], path[PETAL_NEST_PATH], file[64];
	const char *argv[] = { program, "-c", path, NULL };
	int err;

	if (!petal_nest_find("nats-server", program))
		return -ENOENT;
	snprintf(file, sizeof(file), "%.50s.conf", name);
	petal_nest_path(nest, file, path);
	err = petal_nest_write(nest, file, config, 0600);
	return err == 0 ? petal_nest_start(nest, name, argv, env) : err;
}

void petal_nats_version(char *version, size_t size)
{
	char program[PETAL_NEST_PATH], line[64] = "";
	char *const argv[] = { program, (char *)"--version", NULL };
	posix_spawn_file_actions_t actions;
	const char *number;
	int ends[2];
	pid_t pid;

	/* libnats does not tell the version of its server. */
	if (petal_nest_find("nats-server", program) &&
	    pipe2(ends, O_CLOEXEC) == 0) {
		posix_spawn_file_actions_init(&actions);
		posix_spawn_file_actions_adddup2(&actions, ends[1], 1);
		if (posix_spawn(&pid, program, &actions, NULL, argv, environ) ==
		    0)
			waitpid(pid, NULL, 0);
		posix_spawn_file_actions_destroy(&actions);
		close(ends[1]);
		if (read(ends[0], line, sizeof(line) - 1) < 0)
			*line = '\0';
		close(ends[0]);
	}
	number = line + strcspn(line, "0123456789");
	snprintf(version, size, "nats %.*s, libnats %s",
		 (int)strcspn(number, "\n"), number, nats_GetVersion());
}

/* The event loop that libnats sees. */

static natsStatus on_attach(void **ret_data, void *loop,
			    natsConnection *connection, natsSock fd)
{
	struct petal_nats *nats = loop;

	(void)connection;
	nats->fd = fd;
	fcntl(fd, F_SETFD, FD_CLOEXEC);
	*ret_data = nats;
	return NATS_OK;
}

static natsStatus on_read(void *data, bool add)
{
	(void)data;
	(void)add;
	return NATS_OK;
}

static natsStatus on_write(void *data, bool add)
{
	((struct petal_nats *)data)->has_output = add;
	return NATS_OK;
}

static natsStatus on_detach(void *data)
{
	(void)data;
	return NATS_OK;
}

/* @nats: the connection's event loop; NULL: libnats uses its threads */
static natsStatus dial(struct petal_nats *nats, const char *host, uint16_t port,
		       natsConnection **ret_connection)
{
	natsOptions *options;
	natsStatus status = natsOptions_Create(&options);
	char url[96];

	if (status != NATS_OK)
		return status;
	snprintf(url, sizeof(url), "nats://%s:%u", host, port);
	natsOptions_SetURL(options, url);
	natsOptions_SetAllowReconnect(options, false);
	natsOptions_SetSendAsap(options, true);
	natsOptions_SetIOBufSize(options, BUFFER_BYTES);
	/* A ping would come from another thread. The server's own pings are answered. */
	natsOptions_SetPingInterval(options, 0);
	if (nats)
		natsOptions_SetEventLoop(options, nats, on_attach, on_read,
					 on_write, on_detach);
	status = natsConnection_Connect(ret_connection, options);
	natsOptions_Destroy(options);
	return status;
}

static int wait_for(struct petal_nats *nats, short events, uint64_t end_ns)
{
	struct pollfd one = { .fd = nats->fd, .events = events };

	while (!natsConnection_IsClosed(nats->connection)) {
		if (poll(&one, 1, LOOK_MS) > 0)
			return 0;
		if (petal_nest_stopped())
			return -EINTR;
		if (petal_clock_has_come(end_ns))
			return -ETIMEDOUT;
	}
	return -ENOTCONN;
}

int petal_nats_flush(struct petal_nats *nats)
{
	int err = 0;

	while (err == 0 && nats->has_output) {
		natsConnection_ProcessWriteEvent(nats->connection);
		if (nats->has_output)
			err = wait_for(nats, POLLOUT,
				       petal_clock_now_ns() +
					       PETAL_S(TRIAL_ANSWER_S));
	}
	return err;
}

bool petal_nats_has_message(struct petal_nats *nats)
{
	int count = 0;

	natsSubscription_GetPending(nats->subscription, &count, NULL);
	return count > 0;
}

static void destroy_kept(struct petal_nats *nats)
{
	while (nats->kept_count > 0)
		natsMsg_Destroy(nats->kept[--nats->kept_count]);
}

int petal_nats_read(struct petal_nats *nats, natsMsg **ret_message)
{
	while (!petal_nats_has_message(nats)) {
		int err = petal_nats_flush(nats);

		if (err == 0)
			err = wait_for(nats, POLLIN,
				       petal_clock_now_ns() +
					       PETAL_S(TRIAL_ANSWER_S));
		if (err < 0)
			return err;
		natsConnection_ProcessReadEvent(nats->connection);
	}
	if (nats->kept_count == PETAL_NATS_KEPT)
		destroy_kept(nats);
	if (natsSubscription_NextMsg(ret_message, nats->subscription, 1) !=
	    NATS_OK)
		return -ENOTCONN;
	nats->kept[nats->kept_count++] = *ret_message;
	return 0;
}

int petal_nats_publish(struct petal_nats *nats, const char *subject,
		       const char *reply, const void *bytes, size_t length)
{
	natsStatus status =
		reply ? natsConnection_PublishRequest(nats->connection, subject,
						      reply, bytes, (int)length)
		      : natsConnection_Publish(nats->connection, subject, bytes,
					       (int)length);

	if (status == NATS_MAX_PAYLOAD)
		return -EMSGSIZE;
	return status == NATS_OK ? 0 : -ENOTCONN;
}

int petal_nats_open(struct petal_nats *nats, const char *host, uint16_t port,
		    unsigned seconds)
{
	uint64_t end_ns = petal_clock_now_ns() + PETAL_S(seconds);
	natsMsg *echo = NULL;
	int err;

	while (dial(nats, host, port, &nats->connection) != NATS_OK) {
		if (petal_nest_stopped())
			return -EINTR;
		if (petal_clock_has_come(end_ns))
			return -ECONNREFUSED;
		poll(NULL, 0, 20);
	}
	if (natsConnection_SubscribeSync(&nats->subscription, nats->connection,
					 nats->inbox) != NATS_OK)
		return -ENOTCONN;
	/* The echo of a message proves that the server has the subscription. */
	err = petal_nats_publish(nats, nats->inbox, NULL, "", 0);
	if (err == 0)
		err = petal_nats_read(nats, &echo);
	return err;
}

void petal_nats_close(struct petal_nats *nats)
{
	destroy_kept(nats);
	natsSubscription_Destroy(nats->subscription);
	natsConnection_Destroy(nats->connection);
	*nats = (struct petal_nats){ .inbox = nats->inbox };
}

int petal_nats_post(struct petal_nats *nats, const void *bytes, size_t length)
{
	return petal_nats_publish(nats, PETAL_NATS_SUBJECT, nats->inbox, bytes,
				  length);
}

int petal_nats_confirm(struct petal_nats *nats)
{
	natsMsg *answer;
	int err = petal_nats_read(nats, &answer);

	if (err < 0)
		return err;
	if (natsMsg_GetDataLength(answer) == 0 ||
	    strstr(natsMsg_GetData(answer), "\"error\""))
		err = -EREMOTEIO;
	return err;
}

static int start_node(struct petal_nest *nest, const uint16_t *ports,
		      unsigned n, const char *const *env)
{
	char name[32], config[1024];

	snprintf(name, sizeof(name), "nats-%u", n);
	snprintf(config, sizeof(config),
		 "server_name: n%u\nlisten: 127.0.0.1:%u\n"
		 "jetstream { store_dir: \"%s/nats-%u\" }\n"
		 "cluster {\n  name: bench\n  listen: 127.0.0.1:%u\n"
		 "  routes: [ nats://127.0.0.1:%u, nats://127.0.0.1:%u,\n"
		 "            nats://127.0.0.1:%u ]\n}\n",
		 n, ports[2 * n], nest->dir, n, ports[2 * n + 1], ports[1],
		 ports[3], ports[5]);
	return petal_nats_start(nest, name, config, env);
}

static bool find_leader(const jsStreamInfo *info, unsigned *ret_leader)
{
	return info->Cluster && info->Cluster->Leader &&
	       sscanf(info->Cluster->Leader, "n%u", ret_leader) == 1 &&
	       *ret_leader < NODES;
}

static bool is_led_by(const jsConsumerInfo *info, const char *server)
{
	return info->Cluster && info->Cluster->Leader &&
	       strcmp(info->Cluster->Leader, server) == 0;
}

/*
 * Moves the consumer's leader to the stream's, where the clients connect. Otherwise each message
 * and each acknowledgement would cross a route between two servers. Servers before 2.11 cannot be
 * told where to move it, so the leader steps down until the election has the right result.
 */
static bool place_consumer(natsConnection *connection, jsCtx *js,
			   const char *stream, const char *name,
			   const char *server)
{
	jsConsumerInfo *info = NULL;
	natsMsg *answer = NULL;
	char subject[256];
	bool is_placed = js_GetConsumerInfo(&info, js, stream, name, NULL,
					    NULL) == NATS_OK &&
			 is_led_by(info, server);

	snprintf(subject, sizeof(subject),
		 "$JS.API.CONSUMER.LEADER.STEPDOWN.%s.%s", stream, name);
	if (!is_placed && info && info->Cluster && info->Cluster->Leader)
		natsConnection_Request(&answer, connection, subject, "", 0,
				       REQUEST_MS);
	natsMsg_Destroy(answer);
	jsConsumerInfo_Destroy(info);
	return is_placed;
}

static bool try_create(uint16_t port, jsStreamConfig *stream,
		       jsConsumerConfig *consumer, unsigned *ret_leader)
{
	natsConnection *connection = NULL;
	jsStreamInfo *info = NULL;
	jsCtx *js = NULL;
	bool is_made =
		dial(NULL, "127.0.0.1", port, &connection) == NATS_OK &&
		natsConnection_JetStream(&js, connection,
					 &(jsOptions){ .Wait = REQUEST_MS }) ==
			NATS_OK &&
		js_AddStream(NULL, js, stream, NULL, NULL) == NATS_OK &&
		js_GetStreamInfo(&info, js, stream->Name, NULL, NULL) ==
			NATS_OK &&
		(!ret_leader || find_leader(info, ret_leader)) &&
		(!consumer || js_AddConsumer(NULL, js, stream->Name, consumer,
					     NULL, NULL) == NATS_OK) &&
		(!consumer || !ret_leader ||
		 place_consumer(connection, js, stream->Name, consumer->Durable,
				info->Cluster->Leader));

	jsStreamInfo_Destroy(info);
	jsCtx_Destroy(js);
	natsConnection_Destroy(connection);
	return is_made;
}

int petal_nats_create(uint16_t port, jsStreamConfig *stream,
		      jsConsumerConfig *consumer, unsigned *ret_leader)
{
	static const char *subjects[] = { PETAL_NATS_SUBJECT };
	uint64_t end_ns = petal_clock_now_ns() + PETAL_S(TRIAL_START_S);

	stream->Name = PETAL_NATS_STREAM;
	stream->Subjects = subjects;
	stream->SubjectsLen = 1;
	while (!try_create(port, stream, consumer, ret_leader)) {
		if (petal_nest_stopped())
			return -EINTR;
		if (petal_clock_has_come(end_ns))
			return -ETIMEDOUT;
		poll(NULL, 0, 100);
	}
	return 0;
}

/* Creates a stream and its consumer, and moves their leaders one step towards @server. */
static bool try_place(natsConnection *connection, jsCtx *js,
		      jsStreamConfig *stream, jsConsumerConfig *consumer,
		      const char *server)
{
	jsStreamInfo *info = NULL;
	natsMsg *answer = NULL;
	char subject[256];
	unsigned leader;
	bool is_led = js_AddStream(NULL, js, stream, NULL, NULL) == NATS_OK &&
		      js_GetStreamInfo(&info, js, stream->Name, NULL, NULL) ==
			      NATS_OK &&
		      find_leader(info, &leader);
	bool is_placed = is_led && strcmp(info->Cluster->Leader, server) == 0;

	snprintf(subject, sizeof(subject), "$JS.API.STREAM.LEADER.STEPDOWN.%s",
		 stream->Name);
	if (is_led && !is_placed)
		natsConnection_Request(&answer, connection, subject, "", 0,
				       REQUEST_MS);
	natsMsg_Destroy(answer);
	jsStreamInfo_Destroy(info);
	return is_placed &&
	       js_AddConsumer(NULL, js, stream->Name, consumer, NULL, NULL) ==
		       NATS_OK &&
	       place_consumer(connection, js, stream->Name, consumer->Durable,
			      server);
}

/* Each election takes about a second, so each stream has a thread. */
struct placer {
	pthread_t thread;
	natsConnection *connection;
	jsCtx *js;
	jsStreamConfig stream;
	jsConsumerConfig consumer;
	const char *server;
	unsigned number;
	bool is_placed;
};

static void *place(void *arg)
{
	uint64_t end_ns = petal_clock_now_ns() + PETAL_S(3 * TRIAL_START_S);
	struct placer *p = arg;
	jsStreamConfig stream = p->stream;
	char name[32], subject[32];
	const char *subjects[] = { subject };

	snprintf(name, sizeof(name), PETAL_NATS_STREAM "%u", p->number);
	snprintf(subject, sizeof(subject), PETAL_NATS_SUBJECT ".%u", p->number);
	stream.Name = name;
	stream.Subjects = subjects;
	while (!p->is_placed && !petal_nest_stopped() &&
	       !petal_clock_has_come(end_ns)) {
		p->is_placed = try_place(p->connection, p->js, &stream,
					 &p->consumer, p->server);
		poll(NULL, 0, 5 * LOOK_MS);
	}
	return NULL;
}

/* Returns the number of streams that have their place. */
static unsigned place_all(const struct placer *model, unsigned count)
{
	struct placer *placers = calloc(count, sizeof(*placers));
	unsigned started = 0, placed = 0;

	for (; placers && started < count; started++) {
		placers[started] = *model;
		placers[started].number = started;
		if (pthread_create(&placers[started].thread, NULL, place,
				   &placers[started]) != 0)
			break;
	}
	for (unsigned i = 0; i < started; i++) {
		pthread_join(placers[i].thread, NULL);
		placed += placers[i].is_placed;
	}
	free(placers);
	return placed;
}

int petal_nats_spread(uint16_t port, jsStreamConfig *stream,
		      jsConsumerConfig *consumer, unsigned count)
{
	struct placer model = { .stream = *stream, .consumer = *consumer };
	jsStreamInfo *first = NULL;
	unsigned placed = 0, leader;

	if (dial(NULL, "127.0.0.1", port, &model.connection) == NATS_OK &&
	    natsConnection_JetStream(&model.js, model.connection,
				     &(jsOptions){ .Wait = REQUEST_MS }) ==
		    NATS_OK &&
	    js_GetStreamInfo(&first, model.js, PETAL_NATS_STREAM, NULL, NULL) ==
		    NATS_OK &&
	    find_leader(first, &leader)) {
		model.server = first->Cluster->Leader;
		placed = place_all(&model, count);
	}
	jsStreamInfo_Destroy(first);
	jsCtx_Destroy(model.js);
	natsConnection_Destroy(model.connection);
	return petal_nest_stopped() ? -EINTR : placed < count ? -ETIMEDOUT : 0;
}

/* The servers share the CPUs, and Go's idle threads would spin on those of the others. */
static int threads_of_server(void)
{
	cpu_set_t cpus;

	return sched_getaffinity(0, sizeof(cpus), &cpus) == 0
		       ? MAX(1, CPU_COUNT(&cpus) / (int)NODES)
		       : 1;
}

int petal_nats_three(struct petal_nest *nest, jsStreamConfig *stream,
		     jsConsumerConfig *consumer, uint16_t *ret_port)
{
	uint16_t ports[2 * NODES];
	unsigned leader = 0;
	char threads[32];
	/* The heap is small, so the default would collect it many times in a second. */
	const char *const tuning[] = { threads, "GOGC=800", NULL };
	const char *const *env = stream->Storage == js_MemoryStorage ? tuning
								     : NULL;
	int err = petal_nest_ports(ports, 2 * NODES);

	snprintf(threads, sizeof(threads), "GOMAXPROCS=%d",
		 threads_of_server());
	stream->Replicas = NODES;
	for (unsigned i = 0; i < NODES && err == 0; i++)
		err = start_node(nest, ports, i, env);
	if (err == 0)
		err = petal_nats_create(ports[0], stream, consumer, &leader);
	if (err == 0)
		*ret_port = ports[2 * leader];
	return err;
}
