/* SPDX-License-Identifier: Apache-2.0 */
#include "bench/porch.h"

#include <errno.h>
#include <jansson.h>
#include <poll.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "bench/method/mem2.h"
#include "bench/method/steady.h"
#include "bench/method/trial.h"
#include "fabric/front/certificate.h"
#include "fabric/node.h"
#include "fabric/auth/seal.h"
#include "shm/clock.h"
#include "fabric/ring_log.h"
#include "shm/error.h"

#define DATA_BYTES (UINT64_C(16) << 20)

int porch_certificate(const struct petal_nest *nest, const char *name,
		      char ret_path[PETAL_NEST_PATH])
{
	static const char *const hosts[] = { "127.0.0.1", NULL };
	char text[4096];
	size_t length = sizeof(text), rest;
	struct front_certificate made;
	int code = front_certificate_make(NULL, "bench", hosts, &made);

	if (code != 0)
		return -EOPNOTSUPP;
	code = gnutls_x509_crt_export(made.crt, GNUTLS_X509_FMT_PEM, text,
				      &length);
	length = code == 0 ? strlen(text) : 0;
	rest = sizeof(text) - length;
	if (code == 0)
		code = gnutls_x509_privkey_export(made.key, GNUTLS_X509_FMT_PEM,
						  text + length, &rest);
	front_certificate_free(&made);
	petal_nest_path(nest, name, ret_path);
	return code == 0 ? petal_nest_write(nest, name, text, 0600)
			 : -EOPNOTSUPP;
}

static int configure(struct porch *porch, struct petal_nest *nest)
{
	char name[64], sqs_key[PETAL_NEST_PATH];
	int err;

	snprintf(name, sizeof(name), "%sfront.pem", porch->trio.name);
	err = porch_certificate(nest, name, porch->ca_file);
	snprintf(name, sizeof(name), "%ssqs.key", porch->trio.name);
	petal_nest_path(nest, name, sqs_key);
	snprintf(porch->config, sizeof(porch->config),
		 CLI_LAYOUT_PATIENT "tls_certificate = %s\nsqs_key = %s\n%s",
		 porch->ca_file, sqs_key, porch->more ? porch->more : "");
	return err < 0 ? err : petal_seal_key_create(sqs_key);
}

static int make_key(const struct porch *porch, struct petal_node *node)
{
	json_t *answer,
		*request = json_pack(
			"{s:s, s:s, s:i, s:{s:s, s:s, s:i, s:[s], s:[s], s:[s], s:[s]}}",
			"op", "store-swap", "key", "key/bench", "version", 0,
			"value", "id", PORCH_KEY_ID, "secret", porch->secret,
			"created", 0, "put", "*", "take", "*", "manage", "*",
			"backup", "*");
	int err = petal_node_request(node, request, NULL, 0, &answer);

	json_decref(request);
	if (err == 0)
		json_decref(answer);
	return err == -PETAL_ECONFLICT ? 0 : err;
}

static int create_ring(const struct porch *porch, struct petal_node *node)
{
	const unsigned count = MAX(porch->queue_count, PORCH_QUIET);
	char names[PETAL_LOG_QUEUES_MAX][16] = { "work", "quiet" };
	struct petal_node_queue queues[PETAL_LOG_QUEUES_MAX];

	for (unsigned i = 0; i < count; i++) {
		if (i >= PORCH_QUIET)
			snprintf(names[i], sizeof(names[i]), "more-%u", i);
		queues[i] = (struct petal_node_queue){ names[i], 4096,
						       PETAL_S(60), 0, 0 };
	}
	return (porch->is_on_disk ? petal_ring_create : petal_mem2_create)(
		node, PORCH_RING, DATA_BYTES, queues, count);
}

static int prepare_node(struct porch *porch, unsigned n)
{
	struct petal_node node;
	const json_t *front;
	json_t *status;
	int err = petal_node_attach(porch->trio.dirs[n], &node);

	if (err < 0)
		return err;
	if (n == 0)
		err = create_ring(porch, &node);
	if (n == 0 && (err == 0 || err == -EEXIST))
		err = make_key(porch, &node);
	if (err == 0)
		err = petal_node_status(&node, &status);
	petal_node_detach(&node);
	if (err < 0)
		return err;
	front = json_object_get(status, "front");
	porch->fronts[n] =
		(int)json_integer_value(json_object_get(front, "process"));
	/* Like petal client add, wait until each front has the key. SQS refuses it before. */
	if (porch->fronts[n] <= 0 ||
	    json_integer_value(json_object_get(front, "keys")) == 0)
		err = -EAGAIN;
	json_decref(status);
	return err;
}

int porch_start(struct porch *porch, struct petal_nest *nest, char *reason,
		size_t size)
{
	const struct cli_layout_node *nodes = porch->trio.layout.nodes;
	uint64_t end_ns = petal_clock_now_ns() + PETAL_S(TRIAL_START_S);
	uint8_t secret[20];
	int err = configure(porch, nest);

	randombytes_buf(secret, sizeof(secret));
	sodium_bin2hex(porch->secret, sizeof(porch->secret), secret,
		       sizeof(secret));
	porch->trio.fronts = true;
	porch->trio.times = porch->config;
	if (err == 0)
		err = petal_trio_start(&porch->trio, nest);
	for (unsigned n = 0; err == 0 && n < porch->trio.count;) {
		if (prepare_node(porch, n) == 0)
			n++;
		else if (petal_trio_words(&porch->trio, reason, size) < 0)
			err = -ECHILD;
		else if (petal_clock_now_ns() > end_ns || petal_nest_stopped())
			err = -ETIMEDOUT;
		else
			poll(NULL, 0, 50);
	}
	snprintf(porch->address, sizeof(porch->address),
		 "petal://127.0.0.1:%u,127.0.0.1:%u,127.0.0.1:%u/" PORCH_RING,
		 nodes[0].clients, nodes[1].clients, nodes[2].clients);
	return err < 0 ? err : petal_steady_await(&porch->trio, PORCH_RING);
}

int porch_client(const struct porch *porch, uint64_t deadline_ns,
		 struct petal_client **ret_client)
{
	return porch_client_of(porch, PORCH_RING, deadline_ns, ret_client);
}

int porch_client_of(const struct porch *porch, const char *ring,
		    uint64_t deadline_ns, struct petal_client **ret_client)
{
	char address[2 * sizeof(porch->address)];
	const struct petal_client_options options = {
		.size = sizeof(options),
		.key_id = PORCH_KEY_ID,
		.key_secret = porch->secret,
		.ca_file = porch->is_plain ? NULL : porch->ca_file,
		.level = PETAL_LEVEL_MEM2,
	};

	snprintf(address, sizeof(address), "%.*s%s",
		 (int)(strlen(porch->address) - strlen(PORCH_RING)),
		 porch->address, ring);
	return petal_client_open(address, &options, deadline_ns, ret_client);
}

int porch_create(const struct petal_trio *trio, struct petal_client *client,
		 uint64_t data_bytes)
{
	uint64_t end_ns = petal_clock_now_ns() + PETAL_S(3 * TRIAL_START_S);
	struct petal_spec spec = PETAL_SPEC_DEFAULTS;

	spec.data_bytes = data_bytes;
	spec.level = PETAL_LEVEL_MEM2;
	for (;;) {
		int err = petal_client_create(
			client, &spec, petal_clock_now_ns() + PETAL_S(2));

		if (petal_nest_stopped())
			return -EINTR;
		if (err == 0 || petal_clock_has_come(end_ns))
			return err;
		if (trio &&
		    petal_nest_check(trio->nest, trio->first, PETAL_TRIO) < 0)
			return -ECHILD;
		poll(NULL, 0, 20);
	}
}

int porch_consume(struct petal_client *client, uint64_t deadline_ns)
{
	const struct petal_client_message *messages[PETAL_CLIENT_RECEIPTS_MAX];
	struct petal_receipt receipts[PETAL_CLIENT_RECEIPTS_MAX];
	int err, count = petal_client_take(client, 1, PETAL_CLIENT_RECEIPTS_MAX,
					   deadline_ns, messages);

	if (count <= 0)
		return count < 0 ? count : -ETIMEDOUT;
	for (int i = 0; i < count; i++)
		receipts[i] = messages[i]->receipt;
	err = petal_client_ack(client, receipts, (unsigned)count, deadline_ns);
	return err < 0 ? err : count;
}

uint64_t porch_cpu_ns(const struct porch *porch)
{
	uint64_t sum_ns = 0;
	struct timespec time;
	clockid_t clock;

	for (unsigned n = 0; n < PETAL_TRIO; n++) {
		if (clock_getcpuclockid(porch->fronts[n], &clock) == 0 &&
		    clock_gettime(clock, &time) == 0)
			sum_ns += PETAL_S(time.tv_sec) + (uint64_t)time.tv_nsec;
	}
	return sum_ns;
}

uint64_t porch_bytes(const struct porch *porch)
{
	uint64_t pages = 0;

	for (unsigned n = 0; n < PETAL_TRIO; n++) {
		char path[64], text[128];
		FILE *file;

		snprintf(path, sizeof(path), "/proc/%d/statm",
			 porch->fronts[n]);
		file = fopen(path, "re");
		if (file && fgets(text, sizeof(text), file))
			pages += strtoull(text + strcspn(text, " "), NULL, 10);
		if (file)
			fclose(file);
	}
	return pages * (uint64_t)sysconf(_SC_PAGESIZE);
}
