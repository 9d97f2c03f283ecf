/* SPDX-License-Identifier: Apache-2.0 */
/*
 * etcd: three members, each of which syncs its log before it votes; Put calls
 * to the leader, on one connection, as many at a time as the window holds.
 *
 * The calls go through gRPC's library for C, with one completion queue and without optional
 * filters. A request has only two fields, so it needs no code of protobuf. Calls that are under way
 * together end in any order, and are counted in that of their ends.
 */
#include <errno.h>
#include <grpc/grpc.h>
#include <grpc/grpc_security.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>

#include "bench/method/payload.h"
#include "bench/method/talk.h"
#include "bench/replicate.h"
#include "shm/clock.h"
#include "shm/error.h"

#define NODES 3u
#define KEYS 4096u
#define KEY_BYTES 4u
/* The tags and lengths of a request, and its key. */
#define HEAD_BYTES_MAX 24u

struct call {
	grpc_call *call;
	grpc_byte_buffer *request;
	grpc_byte_buffer *answer;
	grpc_metadata_array head;
	grpc_metadata_array tail;
	grpc_status_code status;
	grpc_slice details;
	struct call *next_free;
};

static struct etcd {
	uint16_t ports[2 * NODES];
	unsigned leader;
	grpc_channel *channel;
	grpc_completion_queue *queue;
	struct call calls[TRIAL_WINDOW_MAX];
	struct call *free;
	uint64_t bytes;
} etcd;

/* The members. */

static int start_node(struct petal_nest *nest, const char *program, unsigned n)
{
	char name[16], dir[PETAL_NEST_PATH], client[48], peer[48], all[256];
	const char *argv[] = { program, "--name",
			       name,    "--data-dir",
			       dir,     "--listen-client-urls",
			       client,  "--advertise-client-urls",
			       client,  "--listen-peer-urls",
			       peer,    "--initial-advertise-peer-urls",
			       peer,    "--initial-cluster",
			       all,     "--initial-cluster-state",
			       "new",   "--log-level",
			       "error", NULL };
	int used = 0;

	for (unsigned i = 0; i < NODES; i++)
		used += snprintf(all + used, sizeof(all) - (size_t)used,
				 "%setcd-%u=http://127.0.0.1:%u", i ? "," : "",
				 i, etcd.ports[2 * i + 1]);
	snprintf(name, sizeof(name), "etcd-%u", n);
	petal_nest_path(nest, name, dir);
	snprintf(client, sizeof(client), "http://127.0.0.1:%u",
		 etcd.ports[2 * n]);
	snprintf(peer, sizeof(peer), "http://127.0.0.1:%u",
		 etcd.ports[2 * n + 1]);
	return petal_nest_start(nest, name, argv, NULL);
}

/* 1: it leads; 0: not, or not yet. */
static int ask_leads(struct trial_system *system, uint16_t port)
{
	static const char leads[] = "etcd_server_is_leader 1";
	static const char version[] = "etcd_server_version{server_version=\"";
	struct petal_talk talk;
	char *line;
	int found = 0;
	int err = petal_talk_open(&talk, port, 1);

	if (err == 0)
		err = petal_talk_print(&talk, "GET /metrics HTTP/1.0\r\n\r\n");
	if (err == 0)
		err = petal_talk_flush(&talk);
	while (err == 0 && petal_talk_line(&talk, &line) == 0) {
		if (strncmp(line, leads, sizeof(leads) - 1) == 0)
			found = 1;
		if (strncmp(line, version, sizeof(version) - 1) != 0)
			continue;
		line += sizeof(version) - 1;
		snprintf(system->version, sizeof(system->version), "etcd %.*s",
			 (int)strcspn(line, "\""), line);
	}
	petal_talk_close(&talk);
	return err == -EINTR ? err : found;
}

static int find_leader(struct trial_system *system)
{
	uint64_t end_ns = petal_clock_now_ns() + PETAL_S(TRIAL_START_S);

	do {
		for (unsigned i = 0; i < NODES; i++) {
			int leads = ask_leads(system, etcd.ports[2 * i]);

			etcd.leader = i;
			if (leads != 0)
				return leads < 0 ? leads : 0;
		}
		poll(NULL, 0, 50);
	} while (petal_clock_now_ns() < end_ns);
	return -ETIMEDOUT;
}

static int etcd_open(struct trial_system *system, struct petal_nest *nest)
{
	char program[PETAL_NEST_PATH];
	int err;

	if (!petal_nest_find("etcd", program))
		return -ENOENT;
	err = petal_nest_ports(etcd.ports, 2 * NODES);
	for (unsigned i = 0; i < NODES && err == 0; i++)
		err = start_node(nest, program, i);
	return err == 0 ? find_leader(system) : err;
}

/* A leg. */

/* gRPC starts threads, so it begins only when all servers have been forked. */
static void open_channel(void)
{
	grpc_arg options[] = {
		{ GRPC_ARG_INTEGER,
		  (char[]){ GRPC_ARG_MINIMAL_STACK },
		  { .integer = 1 } },
		{ GRPC_ARG_INTEGER,
		  (char[]){ GRPC_ARG_ENABLE_HTTP_PROXY },
		  { .integer = 0 } },
	};
	const grpc_channel_args args = { 2, options };
	grpc_channel_credentials *plain;
	char target[32];

	grpc_init();
	snprintf(target, sizeof(target), "ipv4:127.0.0.1:%u",
		 etcd.ports[2 * etcd.leader]);
	plain = grpc_insecure_credentials_create();
	etcd.channel = grpc_channel_create(target, plain, &args);
	grpc_channel_credentials_release(plain);
	etcd.queue = grpc_completion_queue_create_for_next(NULL);
	for (unsigned i = 0; i < TRIAL_WINDOW_MAX; i++) {
		etcd.calls[i].next_free = etcd.free;
		etcd.free = &etcd.calls[i];
	}
}

static int etcd_begin(struct trial_system *system, const struct trial_leg *leg)
{
	(void)system;
	if (!etcd.channel)
		open_channel();
	etcd.bytes = leg->bytes;
	return 0;
}

/* A PutRequest: field 1 is the key, field 2 the value. */
static grpc_byte_buffer *make_request(uint64_t sequence)
{
	grpc_slice slice = grpc_slice_malloc(HEAD_BYTES_MAX + etcd.bytes);
	uint8_t *start = GRPC_SLICE_START_PTR(slice), *at = start;
	uint64_t length = etcd.bytes;
	grpc_byte_buffer *request;

	*at++ = 1 << 3 | 2;
	*at++ = KEY_BYTES;
	at += snprintf((char *)at, KEY_BYTES + 1, "%04u",
		       (unsigned)(sequence % KEYS));
	*at++ = 2 << 3 | 2;
	for (; length >= 128; length >>= 7)
		*at++ = (uint8_t)(length | 128);
	*at++ = (uint8_t)length;
	petal_payload_fill(at, etcd.bytes, sequence);
	GRPC_SLICE_SET_LENGTH(slice, (size_t)(at - start) + etcd.bytes);
	request = grpc_raw_byte_buffer_create(&slice, 1);
	grpc_slice_unref(slice);
	return request;
}

static int start_call(struct call *call)
{
	const grpc_op ops[] = {
		{ .op = GRPC_OP_SEND_INITIAL_METADATA },
		{ .op = GRPC_OP_SEND_MESSAGE,
		  .data.send_message = { call->request } },
		{ .op = GRPC_OP_SEND_CLOSE_FROM_CLIENT },
		{ .op = GRPC_OP_RECV_INITIAL_METADATA,
		  .data.recv_initial_metadata = { &call->head } },
		{ .op = GRPC_OP_RECV_MESSAGE,
		  .data.recv_message = { &call->answer } },
		{ .op = GRPC_OP_RECV_STATUS_ON_CLIENT,
		  .data.recv_status_on_client = { &call->tail, &call->status,
						  &call->details, NULL } },
	};
	grpc_call_error error = grpc_call_start_batch(
		call->call, ops, sizeof(ops) / sizeof(*ops), call, NULL);

	return error == GRPC_CALL_OK ? 0 : -EIO;
}

static int etcd_post(struct trial_system *system, uint64_t sequence)
{
	struct call *call = etcd.free;

	(void)system;
	etcd.free = call->next_free;
	*call = (struct call){ .request = make_request(sequence) };
	call->call = grpc_channel_create_call(
		etcd.channel, NULL, GRPC_PROPAGATE_DEFAULTS, etcd.queue,
		grpc_slice_from_static_string("/etcdserverpb.KV/Put"), NULL,
		gpr_inf_future(GPR_CLOCK_MONOTONIC), NULL);
	return start_call(call);
}

static int end_call(struct call *call)
{
	grpc_byte_buffer_destroy(call->request);
	grpc_byte_buffer_destroy(call->answer);
	grpc_metadata_array_destroy(&call->head);
	grpc_metadata_array_destroy(&call->tail);
	grpc_slice_unref(call->details);
	grpc_call_unref(call->call);
	call->next_free = etcd.free;
	etcd.free = call;
	return call->status == GRPC_STATUS_OK ? 0 : -EREMOTEIO;
}

static int etcd_await(struct trial_system *system, unsigned least)
{
	const gpr_timespec late = gpr_time_add(
		gpr_now(GPR_CLOCK_MONOTONIC),
		gpr_time_from_seconds(TRIAL_ANSWER_S, GPR_TIMESPAN));
	const gpr_timespec past = gpr_inf_past(GPR_CLOCK_MONOTONIC);

	(void)system;
	for (unsigned done = 0;; done++) {
		grpc_event event = grpc_completion_queue_next(
			etcd.queue, done < least ? late : past, NULL);
		int err;

		if (event.type != GRPC_OP_COMPLETE)
			return done < least ? -ETIMEDOUT : (int)done;
		err = end_call(event.tag);
		if (err < 0)
			return err;
	}
}

/* After a failure, calls may still use the queue. So it stays until the process ends. */
static void etcd_close(struct trial_system *system)
{
	(void)system;
	if (etcd.channel)
		grpc_channel_destroy(etcd.channel);
	etcd.channel = NULL;
}

struct trial_system replicate_etcd = {
	.impl = "etcd",
	.package = "etcd-server",
	.levels = 1u << REPLICATE_DISK2,
	.peer = true,
	.remark = "Put to the leader, gRPC on one connection",
	TRIAL_CALLS(etcd),
};
