/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The clients of native.sh. A "raw" client writes frames itself. So it stays at the front that it
 * has called, and can break the rules.
 *
 *    native certificate FILE
 *    native run CERTIFICATE DIR1 DIR2 DIR3 PORT1 PORT2 PORT3 PID1 PID2 PID3
 */
#include <arpa/inet.h>
#include <errno.h>
#include <jansson.h>
#include <malloc.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "actors/trace.h"
#include "fabric/client/remote/connection.h"
#include "fabric/front/certificate.h"
#include "fabric/node.h"
#include "fabric/log/lifecycle.h"
#include "fabric/ring.h"
#include "shm/clock.h"
#include "shm/error.h"

#define ALL_ID "AKIAALLALLALLALLALL0"
#define FEW_ID "AKIAFEWFEWFEWFEWFEW0"
#define SECRET "0123456789012345678901234567890123456789"
#define HOUR_NS PETAL_S(3600)
#define CROWD 200u
#define STREAM 3000u
#define WINDOW 64u

enum { PLAIN = 1, KNOWN, OTHER };

#define need(fact) need_at(__LINE__, #fact, fact)

static char **dirs, **ports, **pids;
static const char *ca_file;
static char everywhere[128];
static unsigned survivor;           /* a node that has not been killed */
static struct petal_client *talker; /* its sentence may explain a failure */

static void need_at(int line, const char *text, bool fact)
{
	if (fact)
		return;
	fprintf(stderr, "native.c:%d: not so: %s (%s)\n", line, text,
		talker ? petal_client_why(talker) : "");
	exit(1);
}

/* Ends a hang only. */
static uint64_t late(void)
{
	return petal_clock_now_ns() + PETAL_S(90);
}

static int number(const char *text)
{
	return (int)strtol(text, NULL, 10);
}

static int write_certificate(const char *path)
{
	static const char *const hosts[] = { "127.0.0.1", NULL };
	struct front_certificate made;
	char crt[4096], key[4096];
	size_t crt_size = sizeof(crt), key_size = sizeof(key);
	FILE *file = fopen(path, "we");

	need(file && front_certificate_make(NULL, "test", hosts, &made) == 0);
	need(!gnutls_x509_crt_export(made.crt, GNUTLS_X509_FMT_PEM, crt,
				     &crt_size));
	need(!gnutls_x509_privkey_export(made.key, GNUTLS_X509_FMT_PEM, key,
					 &key_size));
	front_certificate_free(&made);
	fprintf(file, "%s%s", crt, key);
	return fclose(file) != 0;
}

/* The nodes, from 0 on. */

/* Takes the request. Repeats it until the node agrees, or gives the error @fine. */
static json_t *ask(unsigned node, json_t *request, int fine)
{
	json_t *answer = NULL;
	struct petal_node link;

	for (uint64_t end_ns = late();; poll(NULL, 0, 20)) {
		int err;

		need(petal_node_attach(dirs[node], &link) == 0);
		err = petal_node_request(&link, request, NULL, 0, &answer);
		petal_node_detach(&link);
		if (err == 0 || err == fine)
			break;
		need(petal_clock_now_ns() < end_ns);
	}
	json_decref(request);
	return answer;
}

static json_int_t front_fact(unsigned node, const char *key)
{
	json_t *status = ask(node, json_pack("{s:s}", "op", "status"), 0);
	json_t *value = json_object_get(json_object_get(status, "front"), key);
	json_int_t fact = json_integer_value(value);

	need(json_is_integer(value));
	json_decref(status);
	return fact;
}

static unsigned primary_of(const char *name)
{
	json_t *list = ask(survivor, json_pack("{s:s}", "op", "rings"), 0);
	json_int_t id = 0;
	json_t *ring;
	size_t i;

	json_array_foreach (json_object_get(list, "rings"), i, ring) {
		if (!strcmp(json_string_value(json_object_get(ring, "name")),
			    name))
			id = json_integer_value(
				json_object_get(ring, "primary"));
	}
	json_decref(list);
	need(id >= 1 && id <= 3);
	return (unsigned)id - 1;
}

static unsigned primary(void)
{
	return primary_of("jobs");
}

static void set_key(const char *key, const char *id, const char *put,
		    const char *take)
{
	json_decref(ask(
		0,
		json_pack(
			"{s:s, s:s, s:i, s:{s:s, s:s, s:i, s:[s], s:[s], s:[]}}",
			"op", "store-swap", "key", key, "version", 0, "value",
			"id", id, "secret", SECRET, "created", 0, "put", put,
			"take", take, "manage"),
		-PETAL_ECONFLICT));
}

static void revoke_key(const char *key)
{
	json_t *list = ask(
		0, json_pack("{s:s, s:s}", "op", "store-list", "prefix", key),
		0);
	json_t *entry = json_array_get(json_object_get(list, "entries"), 0);

	json_decref(
		ask(0,
		    json_pack("{s:s, s:s, s:O}", "op", "store-swap", "key", key,
			      "version", json_object_get(entry, "version")),
		    -PETAL_ECONFLICT));
	json_decref(list);
}

static void make_ring(const char *name)
{
	static const struct petal_node_queue queues[] = {
		{ "plain", 4096, HOUR_NS, 0, 0 },
		{ "known", 4096, HOUR_NS, 16384, 0 },
		{ "other", 4096, HOUR_NS, 0, 0 },
	};
	struct petal_node node;
	uint64_t end_ns = late();
	int err;

	need(petal_node_attach(dirs[0], &node) == 0);
	while ((err = petal_ring_create(&node, name, 4u << 20, queues, 3)) &&
	       err != -EEXIST) {
		need(petal_clock_now_ns() < end_ns);
		poll(NULL, 0, 20);
	}
	petal_node_detach(&node);
}

/* Clients of the library. */

static int try_open(const char *address, const char *id, const char *secret,
		    const char *trusted, uint64_t deadline_ns)
{
	const struct petal_client_options options = {
		.size = sizeof(options),
		.key_id = id,
		.key_secret = secret,
		.ca_file = trusted,
	};

	return petal_client_open(address, &options, deadline_ns, &talker);
}

static struct petal_client *open_at(const char *address, const char *id,
				    const char *trusted)
{
	need(try_open(address, id, SECRET, trusted, late()) == 0);
	return talker;
}

static void finish(struct petal_client *client)
{
	talker = NULL;
	petal_client_close(client);
}

static void refused(int result, int expected, const char *words)
{
	need(result == expected && strstr(petal_client_why(talker), words));
}

static const char *address_of(unsigned node, const char *ring)
{
	static char address[64];

	snprintf(address, sizeof(address), "petal://127.0.0.1:%s/%s",
		 ports[node], ring);
	return address;
}

static int put(struct petal_client *client, uint32_t queue, const char *text)
{
	const struct petal_output output = { .queue = queue,
					     .length = (uint32_t)strlen(text),
					     .bytes = text };

	talker = client;
	return petal_client_put(client, &output, 1, late());
}

static const struct petal_client_message *take(struct petal_client *client,
					       uint32_t queue, const char *text)
{
	const struct petal_client_message *message;

	talker = client;
	need(petal_client_take(client, queue, 1, late(), &message) == 1);
	need(message->length == strlen(text) &&
	     memcmp(message->bytes, text, message->length) == 0);
	return message;
}

static void work_off(struct petal_client *client, uint32_t queue,
		     const char *text)
{
	need(petal_client_ack(client, &take(client, queue, text)->receipt, 1,
			      late()) == 0);
}

/* The queue hands out its oldest message first. */
static void is_empty(struct petal_client *client, uint32_t queue)
{
	need(put(client, queue, "last") == 0);
	work_off(client, queue, "last");
}

static struct petal_client_call call_of(enum petal_client_verb verb,
					uint32_t queue)
{
	return (struct petal_client_call){
		.size = sizeof(struct petal_client_call),
		.verb = verb,
		.deadline_ns = late(),
		.queue = queue,
		.most = 1,
	};
}

/* Raw clients. */

static void raw_send(struct line *line)
{
	struct pollfd room = { .fd = line->fd, .events = POLLOUT };

	while (line_write(line) == 1)
		need(poll(&room, 1, 90000) == 1);
}

static void raw_wait(const struct line *line)
{
	struct pollfd bytes = { .fd = line->fd, .events = POLLIN };

	need(poll(&bytes, 1, 90000) == 1);
}

/* Skips the news of the front. */
static struct frame raw_expect(struct line *line, enum frame_type type)
{
	struct frame frame;

	raw_send(line);
	for (;;) {
		int result = line_next(line, FRAME_ANSWER_MAX, &frame);

		need(result >= 0);
		if (result == 1) {
			raw_wait(line);
			line->err = 0;
			need(line_read(line) == 0);
		} else if (frame.type == type) {
			return frame;
		} else if (frame.type == FRAME_NO_RING) {
			line_frame(line, FRAME_REACH, 0);
			raw_send(line);
		} else {
			need(frame.type == FRAME_RING ||
			     frame.type == FRAME_STATE ||
			     frame.type == FRAME_FRONTS);
		}
	}
}

static struct sockaddr_in loopback(int port)
{
	return (struct sockaddr_in){ .sin_family = AF_INET,
				     .sin_port = htons((uint16_t)port),
				     .sin_addr.s_addr =
					     htonl(INADDR_LOOPBACK) };
}

static void raw_connect(struct line *line, unsigned node)
{
	struct sockaddr_in to = loopback(number(ports[node]));

	*line = (struct line){ .fd = socket(AF_INET, SOCK_STREAM, 0) };
	need(connect(line->fd, (struct sockaddr *)&to, sizeof(to)) == 0);
}

static void raw_preamble(struct line *line)
{
	int result;

	do {
		raw_wait(line);
		result = line_read_preamble(line);
	} while (result == 1);
	need(result == 0 && line->theirs.version == FRAME_VERSION);
}

static uint32_t raw_flags = FRAME_CLIENT_BITS;

static struct frame_hello *raw_greet(struct line *line, unsigned node)
{
	struct frame_hello *hello;

	raw_connect(line, node);
	need(line_greet(line, raw_flags) == 0);
	raw_preamble(line);
	hello = line_frame(line, FRAME_HELLO, sizeof(*hello));
	*hello = (struct frame_hello){ .ring = "jobs", .key_id = ALL_ID };
	line_prove(line, false, false, hello, SECRET, hello->proof);
	return hello;
}

static void raw_open(struct line *line, unsigned node)
{
	raw_greet(line, node);
	raw_expect(line, FRAME_WELCOME);
	line_frame(line, FRAME_REACH, 0);
	raw_expect(line, FRAME_RING);
}

static void raw_start(struct line *line, const struct petal_client_call *call,
		      uint32_t tag, const struct frame_name *name)
{
	void *to = line_frame(line, FRAME_CALL, frame_call_length(call));

	to = frame_call_write(to, call, tag, PETAL_CLOCK_NEVER, name);
	if (call->output_count > 0)
		frame_output_write(to, call->outputs, NULL);
}

static struct frame_answer raw_answer(struct line *line,
				      struct petal_receipt *ret_receipt)
{
	static struct petal_client_message messages[PETAL_CLIENT_TAKE_MAX];
	struct frame frame = raw_expect(line, FRAME_ANSWER);
	const char *text;
	const struct frame_answer *answer =
		frame_answer_read(&frame, 0, messages, &text);

	need(answer != NULL);
	if (ret_receipt)
		*ret_receipt = messages[0].receipt;
	return *answer;
}

static void raw_is_refused(struct line *line, int status)
{
	struct frame frame = raw_expect(line, FRAME_BYE);
	const char *text;
	const struct frame_note *note = frame_note_read(&frame, &text);

	need(note && note->status == status && text[0]);
	line_fini(line);
}

/* The scenes. */

static void each_verb_works_with_tls(struct petal_client *client)
{
	const struct petal_trace trace = { .id = { 7, 8 }, .span = 9 };
	struct petal_output output = { .queue = PLAIN,
				       .length = 3,
				       .bytes = "one",
				       .expires_ns = HOUR_NS,
				       .has_span = true,
				       .trace = &trace,
				       .key = 5 };
	struct petal_client_call call = call_of(PETAL_CLIENT_FORWARD, 0);
	const struct petal_client_message *message;
	struct petal_receipt receipt;
	uint64_t lsn;

	need(petal_client_queue(client, "other") == OTHER);
	call.outputs = &output;
	call.output_count = 1;
	need(petal_client_run(client, &call) == 0);
	lsn = call.lsn;
	message = take(client, PLAIN, "one");
	need(message->lsn == lsn && message->key == 5 && message->name[0]);
	need(message->trace && message->trace->id[1] == 8);
	need(message->lapse_ns > petal_clock_now_ns());
	receipt = message->receipt;
	need(petal_client_extend(client, &receipt, 1, HOUR_NS, late()) == 0);
	need(petal_client_release(client, &receipt, 1, 0, late()) == 0);
	need(petal_client_ack(client, &receipt, 1, late()) == -ESTALE);
	receipt = take(client, PLAIN, "one")->receipt;
	output.queue = OTHER;
	need(petal_client_forward(client, &receipt, 1, &output, 1, late()) ==
	     0);
	call = call_of(PETAL_CLIENT_AWAIT, PLAIN);
	call.lsn = lsn;
	call.until = PETAL_FATE_DONE;
	need(petal_client_run(client, &call) == PETAL_FATE_DONE);
	work_off(client, OTHER, "one");
	call = call_of(PETAL_CLIENT_DRAIN, OTHER);
	need(petal_client_run(client, &call) == 0);
	need(petal_client_take(client, PLAIN, 1, 0, &message) == 0);
	call = call_of(PETAL_CLIENT_ASK, 0);
	call.request = "{\"op\": \"rings\"}";
	need(petal_client_run(client, &call) == 0 &&
	     strstr(call.answer, "jobs"));
	call.request = "{\"op\": \"ring-delete\", \"name\": \"jobs\"}";
	refused(petal_client_run(client, &call), -EACCES,
		"lacks the right 'manage' for jobs/*");
	call.request =
		"{\"op\": \"ring-create\", \"name\": \"jobs\", \"may_exist\": true, "
		"\"data_bytes\": 65536}";
	need(petal_client_run(client, &call) == 0);
	call.request =
		"{\"op\": \"ring-create\", \"name\": \"jobs\", \"may_exist\": true, "
		"\"data_bytes\": 65536, \"queues\": [{\"name\": \"z\", \"lease_ns\": 1000000000}]}";
	refused(petal_client_run(client, &call), -EINVAL,
		"without the queue 'z'");
	call.request =
		"{\"op\": \"ring-create\", \"name\": \"unmade\", \"may_exist\": true, "
		"\"data_bytes\": 65536}";
	refused(petal_client_run(client, &call), -EACCES,
		"'manage' for unmade/*");

	output.length = petal_client_length_max(client);
	output.trace = NULL;
	output.key = output.expires_ns = 0;
	output.bytes = calloc(1, 2 * (size_t)output.length);
	need(petal_client_put(client, &output, 1, late()) == 0);
	need(petal_client_take(client, OTHER, 1, late(), &message) == 1);
	need(message->length == output.length);
	need(petal_client_ack(client, &message->receipt, 1, late()) == 0);
	output.length *= 2;
	need(petal_client_put(client, &output, 1, late()) == -EMSGSIZE);
	free((void *)output.bytes);
}

static void a_client_moves_to_the_primary(void)
{
	unsigned first = (primary() + 1) % 3;
	json_int_t accepted = front_fact(primary(), "accepted");
	struct petal_client *client =
		open_at(address_of(first, "jobs"), ALL_ID, ca_file);

	for (uint64_t end_ns = late(); front_fact(first, "native") > 0;) {
		struct petal_client_call look = call_of(PETAL_CLIENT_LOOK, 0);

		need(petal_clock_now_ns() < end_ns);
		need(petal_client_run(client, &look) == 0);
	}
	is_empty(client, PLAIN);
	need(front_fact(primary(), "accepted") > accepted);
	finish(client);
}

static void keys_are_checked(struct petal_client *all, const char *stranger)
{
	const struct petal_client_message *message;
	struct petal_client_call wait = call_of(PETAL_CLIENT_TAKE, OTHER);
	struct petal_receipt receipt;
	struct petal_client *few;

	refused(try_open(everywhere, ALL_ID, "wrong", NULL, late()), -EACCES,
		"secret is wrong");
	finish(talker);
	refused(try_open(everywhere, FEW_ID, SECRET, NULL, late()), -EACCES,
		"unknown");
	finish(talker);
	refused(try_open(everywhere, ALL_ID, SECRET, stranger, late()), -EACCES,
		"does not trust");
	finish(talker);
	refused(try_open(address_of(0, "none"), ALL_ID, SECRET, NULL, late()),
		-ENOENT, "no ring");
	finish(talker);

	set_key("key/few", FEW_ID, "jobs/plain", "jobs/other");
	few = open_at(address_of(2, "jobs"), FEW_ID, NULL);
	need(put(few, PLAIN, "mine") == 0);
	refused(put(few, OTHER, "no"), -EACCES, "'put' for jobs/other");
	refused(petal_client_take(few, PLAIN, 1, 0, &message), -EACCES,
		"'take' for jobs/plain");
	receipt = take(all, PLAIN, "mine")->receipt;
	need(petal_client_ack(few, &receipt, 1, late()) == -EACCES);
	need(petal_client_ack(all, &receipt, 1, late()) == 0);
	need(petal_client_start(few, &wait) == 0);
	need(petal_client_step(few, 0) == 0);
	revoke_key("key/few");
	need(petal_client_step(few, late()) == 1 && wait.result == -EACCES);
	finish(few);
}

/* A lease lasts an hour, so only the end of its connection can return a message. */
/* The kernel takes 0.0.0.0 for loopback. The client does not, so it checks the certificate. */
static void clients_share_the_trust_of_their_host(void)
{
	struct petal_client *clients[5];
	char address[64];
	size_t before = 0;

	snprintf(address, sizeof(address), "petal://0.0.0.0:%s/jobs", ports[0]);
	for (unsigned i = 0; i < 5; i++) {
		refused(try_open(address, ALL_ID, SECRET, NULL, late()),
			-EACCES, "does not trust");
		clients[i] = talker;
		if (i == 0)
			before = mallinfo2().uordblks;
	}
	need(mallinfo2().uordblks < before + (1u << 20));
	for (unsigned i = 0; i < 5; i++)
		finish(clients[i]);
}

static void copy_file(const char *from, const char *to)
{
	char text[8192];
	FILE *in = fopen(from, "re"), *out = fopen(to, "we");

	need(in && out);
	fwrite(text, 1, fread(text, 1, sizeof(text), in), out);
	need(fclose(in) == 0 && fclose(out) == 0);
}

/* With the deadline 0, a client reads the file at once, but shakes hands only in its first call. */
static void clients_follow_their_file_of_authorities(const char *stranger)
{
	struct petal_client_call look = call_of(PETAL_CLIENT_LOOK, 0);
	struct petal_client *client;
	char path[4096];

	snprintf(path, sizeof(path), "%s.changing", ca_file);
	for (unsigned is_added = 0; is_added < 2; is_added++) {
		copy_file(is_added ? stranger : ca_file, path);
		try_open(everywhere, ALL_ID, SECRET, path, 0);
		client = talker;
		copy_file(is_added ? ca_file : stranger, path);
		if (is_added)
			need(petal_client_run(client, &look) == 0);
		else
			refused(petal_client_run(client, &look), -EACCES,
				"does not trust");
		finish(client);
	}
	/* A program may remove a temporary file after the open. */
	try_open(everywhere, ALL_ID, SECRET, path, 0);
	need(unlink(path) == 0);
	need(petal_client_run(talker, &look) == 0);
	finish(talker);
}

static void leases_end_with_their_connection(struct petal_client *client)
{
	struct petal_client_call call = call_of(PETAL_CLIENT_TAKE, PLAIN);
	struct petal_receipt detached;
	struct line line;

	for (unsigned node = 0; node < 3; node++) {
		need(put(client, PLAIN, "detached") == 0);
		need(put(client, PLAIN, "tied") == 0);
		raw_open(&line, node);
		call.flags = PETAL_CLIENT_DETACHED;
		raw_start(&line, &call, 0, NULL);
		need(raw_answer(&line, &detached).result == 1);
		call.flags = 0;
		raw_start(&line, &call, 0, NULL);
		need(raw_answer(&line, NULL).result == 1);
		line_fini(&line);
		work_off(client, PLAIN, "tied");
		need(petal_client_ack(client, &detached, 1, late()) == 0);
	}
}

static struct petal_client *open_near(const char *ring, unsigned first,
				      unsigned count)
{
	const struct petal_client_options options = {
		.size = sizeof(options),
		.dirs = (const char *const *)dirs + first,
		.dir_count = count,
	};

	need(petal_client_open(ring, &options, late(), &talker) == 0);
	return talker;
}

struct holder {
	struct petal_client *client;
	struct petal_receipt receipt;
};

static struct holder hold(struct petal_client *client, const char *text)
{
	need(put(client, PLAIN, text) == 0);
	return (struct holder){ client, take(client, PLAIN, text)->receipt };
}

/* The holders make no calls, and step only if their descriptors say so. */
static void step_holders(const struct holder *holders, unsigned count)
{
	for (unsigned i = 0; i < count; i++) {
		struct pollfd any = { .fd = petal_client_fd(holders[i].client),
				      .events = POLLIN };

		if (poll(&any, 1, 10) == 1)
			need(petal_client_step(holders[i].client, 0) == 0);
	}
}

static void reshape(const char *op, const char *ring, const char *key,
		    int value, const struct holder *holders, unsigned count)
{
	uint64_t end_ns = late();

	for (bool is_done = false; !is_done; step_holders(holders, count)) {
		json_t *answer = ask(0,
				     json_pack("{s:s, s:s, s:i}", "op", op,
					       "name", ring, key, value),
				     -EAGAIN);

		is_done = json_is_true(json_object_get(answer, "done"));
		json_decref(answer);
		need(petal_clock_now_ns() < end_ns);
	}
}

/* The witness never steps. So its message comes again when the grace time is over. */
static void await_witness(const char *ring, const struct holder *holders,
			  unsigned count)
{
	struct petal_client *client = open_near(ring, 0, 3);
	const struct petal_client_message *message;

	for (uint64_t end_ns = late();
	     petal_client_take(client, PLAIN, 1, 0, &message) == 0;
	     step_holders(holders, count))
		need(petal_clock_now_ns() < end_ns);
	need(message->length == 7 && !memcmp(message->bytes, "witness", 7));
	need(petal_client_ack(client, &message->receipt, 1, late()) == 0);
	is_empty(client, PLAIN);
	finish(client);
}

/* It must not tie the lease to a connection that its holder has left. */
static void resume_too_late(const struct holder *holder)
{
	struct petal_client_call call = call_of(PETAL_CLIENT_EXTEND, 0);
	struct line line;

	call.flags = CLIENT_FOR_HOLDER;
	call.lsn = client_receipt_epoch(&holder->receipt);
	call.for_ns = HOUR_NS;
	call.receipts = &holder->receipt;
	call.receipt_count = 1;
	raw_open(&line, 0);
	raw_start(&line, &call, 0, NULL);
	need(raw_answer(&line, NULL).result == -ESRCH);
	line_fini(&line);
}

/*
 * The primary of "jobs" moves twice. So clients change between shared memory and fronts, and close
 * the connections that gave them their leases. "kept" gets a new epoch at the same primary, and
 * there the front and petald act for clients that do not step.
 */
static void leases_outlast_their_epochs(void)
{
	struct holder holders[5], witnesses[2], sleeper;
	struct petal_client *client;

	make_ring("kept");
	sleeper = hold(open_at(address_of(0, "kept"), ALL_ID, NULL), "sleeper");
	witnesses[0] = hold(open_near("kept", 0, 3), "witness");
	for (unsigned i = 0; i < 3; i++)
		holders[i] = hold(open_near("jobs", i, 1), "near");
	holders[3] = hold(open_near("jobs", 0, 3), "local");
	holders[4] = hold(open_at(everywhere, ALL_ID, NULL), "remote");
	witnesses[1] = hold(open_near("jobs", 0, 3), "witness");
	reshape("ring-resize", "kept", "data_bytes", 2 << 20, holders, 5);
	for (unsigned i = 0; i < 2; i++)
		reshape("ring-move", "jobs", "primary",
			(int)(primary() + 1) % 3 + 1, holders, 5);
	await_witness("jobs", holders, 5);
	resume_too_late(&holders[0]);
	for (unsigned i = 0; i < 4; i++) {
		talker = holders[i].client;
		need(petal_client_ack(talker, &holders[i].receipt, 1, late()) ==
		     0);
		finish(talker);
	}
	need(petal_client_ack(sleeper.client, &sleeper.receipt, 1, late()) ==
	     0);
	need(petal_client_ack(witnesses[0].client, &witnesses[0].receipt, 1,
			      late()) == 0);
	/* The new primary's front knows whose lease this is. */
	finish(holders[4].client);
	client = open_at(everywhere, ALL_ID, NULL);
	work_off(client, PLAIN, "remote");
	finish(client);
	finish(sleeper.client);
	finish(witnesses[0].client);
	finish(witnesses[1].client);
}

/* A front passes such a release on for a dead worker. Its connection must not inherit the key. */
static void a_release_with_a_stale_receipt_keeps_no_lease(void)
{
	const struct petal_output keyed = {
		.queue = PLAIN, .key = 1, .length = 5, .bytes = "keyed"
	};
	struct petal_client *client = open_at(everywhere, ALL_ID, NULL);
	struct petal_client_call call = call_of(PETAL_CLIENT_TAKE, PLAIN);
	struct petal_receipt receipts[2];
	struct line line;

	need(put(client, PLAIN, "stale") == 0);
	receipts[0] = take(client, PLAIN, "stale")->receipt;
	need(petal_client_release(client, receipts, 1, 0, late()) == 0);
	work_off(client, PLAIN, "stale");
	need(petal_client_put(client, &keyed, 1, late()) == 0);
	raw_open(&line, primary());
	raw_start(&line, &call, 0, NULL);
	need(raw_answer(&line, &receipts[1]).result == 1);
	call = call_of(PETAL_CLIENT_RELEASE, 0);
	call.flags = CLIENT_FOR_HOLDER;
	call.reason = CLIENT_HOLDER_SILENT;
	call.lsn = client_receipt_epoch(&receipts[1]);
	call.receipts = receipts;
	call.receipt_count = 2;
	raw_start(&line, &call, 0, NULL);
	need(raw_answer(&line, NULL).result == -ESTALE);
	reshape("ring-resize", "jobs", "data_bytes", 2 << 20, NULL, 0);
	work_off(client, PLAIN, "keyed");
	line_fini(&line);
	finish(client);
}

/* Without word of the close, the queue would wait 10 s for its owner. */
static void a_close_frees_the_leases_of_earlier_epochs(void)
{
	const char *address = address_of(primary(), "jobs");
	struct petal_client *owner = open_at(address, ALL_ID, NULL), *heir;

	need(petal_client_own(owner, PLAIN, HOUR_NS, late()) == 0);
	reshape("ring-move", "jobs", "primary", (int)(primary() + 1) % 3 + 1,
		NULL, 0);
	heir = open_at(address, ALL_ID, NULL);
	need(petal_client_own(heir, PLAIN, 0,
			      petal_clock_now_ns() + PETAL_MS(500)) < 0);
	finish(owner);
	talker = heir;
	need(petal_client_own(heir, PLAIN, 0,
			      petal_clock_now_ns() + PETAL_S(7)) == 0);
	need(petal_client_disown(heir, PLAIN, late()) == 0);
	finish(heir);
}

static void a_name_is_executed_once(struct petal_client *client)
{
	const struct petal_output output = { .queue = PLAIN,
					     .length = 4,
					     .bytes = "once" };
	struct petal_client_call call = call_of(PETAL_CLIENT_FORWARD, 0);
	struct frame_name name = { { 1, 2 }, 7, 7 };
	struct line lines[3];
	uint64_t lsn = 0;

	call.outputs = &output;
	call.output_count = 1;
	for (unsigned node = 0; node < 3; node++)
		raw_open(&lines[node], node);
	for (unsigned node = 0; node < 3; node++) {
		raw_start(&lines[node], &call, 0, &name);
		raw_send(&lines[node]);
	}
	for (unsigned node = 0; node < 3; node++) {
		struct frame_answer answer = raw_answer(&lines[node], NULL);

		need(answer.result == 0 && (node == 0 || answer.lsn == lsn));
		lsn = answer.lsn;
	}
	name.number = name.floor = 8;
	raw_start(&lines[0], &call, 0, &name);
	need(raw_answer(&lines[0], NULL).result == 0);
	name.number = name.floor = 7;
	raw_start(&lines[0], &call, 0, &name);
	need(raw_answer(&lines[0], NULL).result == -EALREADY);
	for (unsigned node = 0; node < 3; node++)
		line_fini(&lines[node]);
	work_off(client, PLAIN, "once");
	work_off(client, PLAIN, "once");
	is_empty(client, PLAIN);
}

/* The front's opening has a window of 120 records, which the first call must not hold up. */
static void a_level_out_of_reach_delays_nobody(void)
{
	const struct petal_output output = { .queue = OTHER, .bytes = "" };
	struct petal_client_call slow = call_of(PETAL_CLIENT_FORWARD, 0);
	struct petal_client_call look = call_of(PETAL_CLIENT_LOOK, 0);
	unsigned node = primary();
	struct petal_client *patient =
		open_at(address_of(node, "jobs"), ALL_ID, NULL);
	struct petal_client *client =
		open_at(address_of(node, "jobs"), ALL_ID, NULL);

	need(kill(number(pids[(node + 1) % 3]), SIGSTOP) == 0);
	slow.outputs = &output;
	slow.output_count = 1;
	slow.level = PETAL_LEVEL_MEM3;
	slow.deadline_ns = PETAL_CLOCK_NEVER;
	slow.result = 1;
	need(petal_client_start(patient, &slow) == 0);
	need(petal_client_run(patient, &look) == 0);
	for (unsigned i = 0; i < 150; i++)
		need(put(client, PLAIN, "quick") == 0);
	need(kill(number(pids[(node + 1) % 3]), SIGCONT) == 0);
	while (slow.result == 1)
		need(petal_client_step(patient, late()) == 1);
	/* On a slow machine, the stop may have ended the epoch. */
	need((slow.result == 0 && slow.lsn != 0) || slow.result == -ENODATA);
	for (unsigned i = 0; i < 150; i++)
		work_off(client, PLAIN, "quick");
	finish(client);
	finish(patient);
}

/* Half a greeting and half a call. All scenes until the refusals run beside them. */
static void begin_slow_requests(struct line slow[2])
{
	raw_connect(&slow[0], primary());
	need(line_greet(&slow[0], FRAME_CLIENT_BITS) == 0);
	raw_preamble(&slow[0]);
	need(write(slow[0].fd, "\x40\1\0\0\1\0\0\0half", 12) == 12);
	raw_open(&slow[1], primary());
	need(write(slow[1].fd, "\x40\0\0\0\3\0\0\0half", 12) == 12);
}

static void bad_input_is_refused(struct petal_client *client)
{
	struct petal_client_call call = call_of(PETAL_CLIENT_TAKE, OTHER);
	struct frame_head *head;
	struct frame_hello *hello, old;
	struct line line;

	raw_connect(&line, 0);
	need(write(line.fd, FRAME_MAGIC "\x63", 4) == 4);
	raw_preamble(&line);
	raw_wait(&line);
	need(line_read(&line) < 0);
	line_fini(&line);

	old = *raw_greet(&line, 0);
	line_fini(&line);
	hello = raw_greet(&line, 0);
	*hello = old;
	raw_is_refused(&line, -EACCES);
	head = (struct frame_head *)(void *)raw_greet(&line, 0) - 1;
	head->type = FRAME_CALL;
	raw_is_refused(&line, -EBADMSG);
	head = (struct frame_head *)(void *)raw_greet(&line, 0) - 1;
	head->length = FRAME_HELLO_MAX + 8;
	raw_is_refused(&line, -EMSGSIZE);

	raw_open(&line, 0);
	head = (struct frame_head *)line_frame(&line, FRAME_CALL, 0) - 1;
	head->length = FRAME_CALL_MAX + 8;
	raw_is_refused(&line, -EMSGSIZE);
	raw_open(&line, 0);
	memset(line_frame(&line, FRAME_CALL, 64), 0xff, 64);
	raw_is_refused(&line, -EBADMSG);
	raw_open(&line, 0);
	raw_start(&line, &call, 0, NULL);
	raw_start(&line, &call, 0, NULL);
	raw_is_refused(&line, -EBADMSG);

	is_empty(client, PLAIN);
}

static void raw_open_slot(struct line *line, uint32_t slot)
{
	*(struct frame_open *)line_frame(line, frame_in(slot, FRAME_OPEN),
					 sizeof(struct frame_open)) =
		(struct frame_open){ "jobs" };
}

static void raw_open_slots(struct line *line)
{
	raw_flags |= FRAME_SLOTS;
	raw_greet(line, 0);
	raw_flags &= ~FRAME_SLOTS;
	raw_expect(line, FRAME_WELCOME);
	raw_open_slot(line, 1);
}

static void slots_are_checked(void)
{
	static const uint32_t bad_numbers[] = { 0, 1, 3 };
	struct line line;

	for (unsigned i = 0; i < 3; i++) {
		raw_open_slots(&line);
		raw_open_slot(&line, bad_numbers[i]);
		raw_is_refused(&line, -EBADMSG);
	}
	raw_open_slots(&line);
	line_frame(&line, frame_in(2, FRAME_PING), 0);
	raw_is_refused(&line, -EBADMSG);
	raw_open(&line, 0);
	raw_open_slot(&line, 1);
	raw_is_refused(&line, -EBADMSG);

	/* A closed slot ignores its frames, and can be opened again. */
	raw_open_slots(&line);
	line_frame(&line, frame_in(1, FRAME_LEAVE), 0);
	line_frame(&line, frame_in(1, FRAME_REACH), 0);
	raw_open_slot(&line, 1);
	line_frame(&line, frame_in(1, FRAME_PING), 0);
	need(raw_expect(&line, FRAME_BYE).slot == 1);
	need(raw_expect(&line, FRAME_STATE).slot == 1);
	line_fini(&line);
}

/* The front must stop reading, or else its answers to these pings would need 400 MB. */
static void a_client_that_does_not_read_is_not_read(struct petal_client *client)
{
	static struct frame_head pings[8192];
	struct pollfd room = { .events = POLLOUT };
	size_t sent = 0;
	struct line line;

	for (unsigned i = 0; i < 8192; i++)
		pings[i].type = FRAME_PING;
	raw_open(&line, primary());
	room.fd = line.fd;
	while (poll(&room, 1, 100) == 1) {
		size_t from = sent % sizeof(pings);
		ssize_t more = send(line.fd, (char *)pings + from,
				    sizeof(pings) - from, MSG_DONTWAIT);

		need(more > 0 && sent < 128u << 20);
		sent += (size_t)more;
	}
	is_empty(client, PLAIN);
	line_fini(&line);
}

/* The front has begun a take when it has answered the call behind it. */
static void a_crowd_is_served_in_turn(struct petal_client *client)
{
	struct petal_client_call call = call_of(PETAL_CLIENT_TAKE, KNOWN);
	struct petal_client_call look = call_of(PETAL_CLIENT_LOOK, 0);
	static struct petal_receipt receipts[CROWD];
	static struct line lines[CROWD];
	unsigned node = primary();
	uint64_t first = 0;

	for (unsigned i = 0; i < CROWD; i++) {
		raw_open(&lines[i], node);
		raw_start(&lines[i], &call, 0, NULL);
		raw_start(&lines[i], &look, 1, NULL);
		need(raw_answer(&lines[i], NULL).tag == 1);
	}
	/* Each one asks again at once, and must wait behind all others. */
	for (unsigned i = 0; i < CROWD; i++) {
		need(put(client, KNOWN, "turn") == 0);
		first += (uint64_t)raw_answer(&lines[i], &receipts[i]).result;
		need(petal_client_ack(client, &receipts[i], 1, late()) == 0);
		raw_start(&lines[i], &call, 0, NULL);
		raw_send(&lines[i]);
	}
	need(first == CROWD);
	for (unsigned i = 0; i < CROWD; i++) {
		/* A recalled take does not call its queue empty. */
		line_note(&lines[i], FRAME_CANCEL, 0, 0, "");
		need(raw_answer(&lines[i], NULL).result == -ETIMEDOUT);
		line_fini(&lines[i]);
	}
}

/* The flags are those of the releases 0.3.0 and 0.4.0. */
static void an_old_client_is_refused(void)
{
	struct line line;

	for (raw_flags = 0; raw_flags <= 4; raw_flags += 4) {
		raw_greet(&line, 0);
		raw_is_refused(&line, -EACCES);
	}
	raw_flags = FRAME_CLIENT_BITS;
}

static struct {
	struct petal_client_call calls[STREAM];
	struct petal_output outputs[STREAM];
	uint32_t numbers[STREAM];
	unsigned ended;
} stream;

static void on_put(struct petal_client_call *call)
{
	need(call->result == 0);
	stream.ended++;
}

/* Puts numbers, and calls @trouble three times while puts are under way. */
static void put_once_in_spite_of(void (*trouble)(unsigned turn), uint32_t queue)
{
	const struct petal_client_message *messages[PETAL_CLIENT_RECEIPTS_MAX];
	struct petal_receipt receipts[PETAL_CLIENT_RECEIPTS_MAX];
	struct petal_client *client = open_at(everywhere, ALL_ID, ca_file);
	uint32_t next = 0;

	stream.ended = 0;
	for (uint32_t i = 0; i < STREAM; i++) {
		stream.numbers[i] = i;
		stream.outputs[i] =
			(struct petal_output){ .queue = queue,
					       .length = sizeof(uint32_t),
					       .bytes = &stream.numbers[i] };
		stream.calls[i] = call_of(PETAL_CLIENT_FORWARD, 0);
		stream.calls[i].done = on_put;
		stream.calls[i].outputs = &stream.outputs[i];
		stream.calls[i].output_count = 1;
		need(petal_client_start(client, &stream.calls[i]) == 0);
		if (i % 1000 == 500) {
			petal_client_step(client, 0);
			trouble(i / 1000);
		}
		while (i + 1 >= stream.ended + WINDOW)
			need(petal_client_step(client, late()) > 0);
	}
	while (stream.ended < STREAM)
		need(petal_client_step(client, late()) > 0);
	/* A new epoch may hand out messages again, but under their old names. */
	while (next < STREAM) {
		static char names[STREAM][48];
		int err, count = petal_client_take(client, queue, WINDOW,
						   late(), messages);

		need(count > 0);
		for (int i = 0; i < count; i++) {
			uint32_t value;

			memcpy(&value, messages[i]->bytes, sizeof(value));
			need(value <= next && value < STREAM);
			if (value == next)
				snprintf(names[next++], 48, "%s",
					 messages[i]->name);
			need(strcmp(names[value], messages[i]->name) == 0);
			receipts[i] = messages[i]->receipt;
		}
		err = petal_client_ack(client, receipts, (unsigned)count,
				       late());
		need(err == 0 || err == -ESTALE);
	}
	finish(client);
}

/* The front has the puts, and its answers are lost. */
static void cut_connections(unsigned turn)
{
	(void)turn;
	for (int fd = 3; fd < 64; fd++) {
		struct sockaddr_in peer = { 0 };
		socklen_t length = sizeof(peer);
		char bytes[65536];

		if (getpeername(fd, (struct sockaddr *)&peer, &length) < 0 ||
		    peer.sin_family != AF_INET)
			continue;
		shutdown(fd, SHUT_WR);
		while (poll(&(struct pollfd){ fd, POLLIN, 0 }, 1, 90000) == 1 &&
		       read(fd, bytes, sizeof(bytes)) > 0)
			;
	}
}

/* Kills the front of the primary, and later the primary. */
static void kill_servers(unsigned turn)
{
	unsigned node = primary();
	int pid = (int)front_fact(node, "process");

	if (turn == 0)
		need(pid > 0 && kill(pid, SIGKILL) == 0);
	if (turn == 2) {
		need(kill(number(pids[node]), SIGKILL) == 0);
		printf("%u\n", node + 1);
		survivor = (node + 1) % 3;
	}
}

/* The front still answers, so only its word can send the clients to another node. */
static void a_front_tells_of_its_stopped_node(void)
{
	unsigned node = primary();
	struct petal_client *near;
	struct line line;

	for (uint64_t end_ns = late(); (node + 1) % 3 == survivor;
	     node = primary())
		need(petal_clock_now_ns() < end_ns);
	raw_open(&line, node);
	near = open_near("jobs", node, 1);
	need(kill(number(pids[survivor]), SIGSTOP) == 0);
	need(kill(number(pids[(survivor + 1) % 3]), SIGSTOP) == 0);
	for (uint64_t end_ns = late();; poll(NULL, 0, 100)) {
		const struct frame_note *note;
		struct frame frame;
		const char *text;

		line_frame(&line, FRAME_PING, 0);
		frame = raw_expect(&line, FRAME_STATE);
		note = frame_note_read(&frame, &text);
		need(note && petal_clock_now_ns() < end_ns);
		if (note->status == -ETIMEDOUT)
			break;
	}
	/* A client without a choice of nodes can only say so. */
	for (uint64_t end_ns = late(); petal_client_waits(near) != -ETIMEDOUT;
	     petal_client_step(near, petal_clock_now_ns() + PETAL_MS(20)))
		need(petal_clock_now_ns() < end_ns);
	need(kill(number(pids[survivor]), SIGCONT) == 0);
	need(kill(number(pids[(survivor + 1) % 3]), SIGCONT) == 0);
	need(put(near, PLAIN, "back") == 0);
	finish(near);
	line_fini(&line);
}

static void await_ring(const char *name, bool exists)
{
	uint64_t end_ns = late();

	for (unsigned node = 0; node < 3; poll(NULL, 0, 10)) {
		json_t *list = ask(node,
				   json_pack("{s:s, s:s}", "op", "rings",
					     "only", name),
				   0);

		node += (json_array_size(json_object_get(list, "rings")) > 0) ==
			exists;
		json_decref(list);
		need(petal_clock_now_ns() < end_ns);
	}
}

static void delete_ring(const char *name)
{
	json_decref(ask(0,
			json_pack("{s:s, s:b, s:s, s:b}", "op", "ring-delete",
				  "discard", 1, "name", name, "force", 1),
			-ENOENT));
	await_ring(name, false);
}

/*
 * The numbers of the queues, and so the rights of a key, have another meaning in the new ring.
 * @moves: whether the new ring gets another primary than the old one
 */
static void no_call_reaches_a_new_ring_of_its_name(bool moves)
{
	struct petal_client *old[3];
	unsigned before;

	make_ring("again");
	await_ring("again", true);
	before = primary_of("again");
	for (unsigned node = 0; node < 3; node++)
		old[node] = open_at(address_of(node, "again"), ALL_ID, ca_file);
	delete_ring("again");
	/* Now the front has stopped looking for the ring. */
	need(put(old[0], PLAIN, "old") == -ENOENT);
	make_ring("again");
	await_ring("again", true);
	if (moves && primary_of("again") == before)
		reshape("ring-move", "again", "primary",
			(int)(before + 1) % 3 + 1, NULL, 0);
	for (unsigned node = 0; node < 3; node++) {
		int err = put(old[node], PLAIN, "old");

		need(err == -EIDRM || err == -ENOENT);
		finish(old[node]);
	}
	for (unsigned node = 0; node < 3; node++) {
		struct petal_client *client =
			open_at(address_of(node, "again"), ALL_ID, ca_file);

		is_empty(client, PLAIN);
		finish(client);
	}
	delete_ring("again");
}

/* The first host takes connections, and never answers. */
static struct petal_client *open_behind_mute_host(int *ret_fd)
{
	struct sockaddr_in mute = loopback(0);
	socklen_t length = sizeof(mute);
	char address[128];

	*ret_fd = socket(AF_INET, SOCK_STREAM, 0);
	need(bind(*ret_fd, (struct sockaddr *)&mute, length) == 0 &&
	     listen(*ret_fd, 8) == 0 &&
	     getsockname(*ret_fd, (struct sockaddr *)&mute, &length) == 0);
	snprintf(address, sizeof(address),
		 "petal://127.0.0.1:%u,localhost:%s/jobs", ntohs(mute.sin_port),
		 ports[0]);
	need(try_open(address, ALL_ID, SECRET, NULL,
		      petal_clock_now_ns() + PETAL_MS(50)) == -ETIMEDOUT);
	return talker;
}

/* Greets as a front of 0.3.0 does with @flags 0, and as one of 0.4.0 with 4. */
static void play_old_front(int listen_fd, uint32_t flags)
{
	struct line line = { .fd = accept(listen_fd, NULL, NULL) };

	need(line_greet(&line, flags) == 0);
	raw_preamble(&line);
	if (flags != 0) {
		struct frame frame = raw_expect(&line, FRAME_HELLO);

		line_prove(&line, true, true, frame_hello_read(&frame), SECRET,
			   line_frame(&line, FRAME_WELCOME, FRAME_PROOF_BYTES));
		memset(line_frame(&line, FRAME_RING, FRAME_OLD_RING_BYTES), 0,
		       FRAME_OLD_RING_BYTES);
		raw_send(&line);
	}
	do
		raw_wait(&line);
	while (line_read(&line) == 0);
}

static void an_old_front_is_refused(uint32_t flags)
{
	struct sockaddr_in at = loopback(0);
	socklen_t length = sizeof(at);
	int status, fd = socket(AF_INET, SOCK_STREAM, 0);
	char address[64];
	pid_t front;

	need(bind(fd, (struct sockaddr *)&at, length) == 0 &&
	     listen(fd, 1) == 0 &&
	     getsockname(fd, (struct sockaddr *)&at, &length) == 0);
	front = fork();
	if (front == 0) {
		play_old_front(fd, flags);
		_exit(0);
	}
	close(fd);
	snprintf(address, sizeof(address), "petal://127.0.0.1:%u/jobs",
		 ntohs(at.sin_port));
	refused(try_open(address, ALL_ID, SECRET, NULL, late()),
		-PETAL_EVERSION, "runs a release before 0.5.0");
	finish(talker);
	need(waitpid(front, &status, 0) == front && status == 0);
}

/* Only a mark in the ring's memory tells an opening of release 0.4.0 from a later one. */
static void an_old_opening_is_refused(void)
{
	const char *dir = dirs[primary()];
	const struct petal_client_options options = { .size = sizeof(options),
						      .dirs = &dir,
						      .dir_count = 1 };
	struct petal_node node;
	struct petal_ring ring;
	struct petal_u64 *mark;
	uint64_t origin;

	need(petal_ring_find(&dir, 1, "jobs", late(), &node, &ring) == 0);
	mark = &petal_lifecycle_marks(&ring.log)->origin;
	origin = petal_swap(mark, 0, PETAL_RELAXED);
	refused(petal_client_open("jobs", &options, late(), &talker),
		-PETAL_EVERSION, "runs a release before 0.5.0");
	petal_store(mark, origin, PETAL_RELAXED);
	finish(talker);
	petal_ring_close(&ring);
	petal_node_detach(&node);
}

int main(int argc, char **argv)
{
	struct petal_client *client, *patient;
	struct line slow[2];
	char stranger[4096];
	int mute_fd;

	if (argc == 3 && strcmp(argv[1], "certificate") == 0)
		return write_certificate(argv[2]);
	need(argc == 12);
	ca_file = argv[2];
	dirs = argv + 3;
	ports = argv + 6;
	pids = argv + 9;
	snprintf(everywhere, sizeof(everywhere),
		 "petal://127.0.0.1:%s,127.0.0.1:%s,127.0.0.1:%s/jobs",
		 ports[2], ports[1], ports[0]);
	snprintf(stranger, sizeof(stranger), "%s.other", ca_file);
	need(write_certificate(stranger) == 0);
	an_old_front_is_refused(0);
	an_old_front_is_refused(4);
	patient = open_behind_mute_host(&mute_fd);
	make_ring("jobs");
	set_key("key/all", ALL_ID, "*", "*");

	an_old_opening_is_refused();
	a_client_moves_to_the_primary();
	client = open_at(everywhere, ALL_ID, ca_file);
	each_verb_works_with_tls(client);
	keys_are_checked(client, stranger);
	clients_share_the_trust_of_their_host();
	clients_follow_their_file_of_authorities(stranger);
	leases_end_with_their_connection(client);
	a_name_is_executed_once(client);
	begin_slow_requests(slow);
	bad_input_is_refused(client);
	slots_are_checked();
	a_client_that_does_not_read_is_not_read(client);
	a_crowd_is_served_in_turn(client);
	an_old_client_is_refused();
	finish(client);
	is_empty(patient, PLAIN);
	finish(patient);
	close(mute_fd);
	no_call_reaches_a_new_ring_of_its_name(false);
	no_call_reaches_a_new_ring_of_its_name(true);
	leases_outlast_their_epochs();
	a_close_frees_the_leases_of_earlier_epochs();
	a_release_with_a_stale_receipt_keeps_no_lease();
	raw_is_refused(&slow[0], -ETIMEDOUT);
	raw_is_refused(&slow[1], -ETIMEDOUT);
	a_level_out_of_reach_delays_nobody();
	put_once_in_spite_of(cut_connections, PLAIN);
	put_once_in_spite_of(kill_servers, KNOWN);
	a_front_tells_of_its_stopped_node();
	return 0;
}
