/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sqs - batches of 10 messages through the endpoint of SQS
 *
 * The question: how many batches a second can 64 connections send, receive and delete? A record of
 * the rows is one batch. The connections use all three fronts in turn, so two of three requests go
 * on to another front. Each request is signed JSON over HTTP. The peer has no TLS either.
 * In the rows "sealed", our queue has SqsManagedSseEnabled. The peer encrypts nothing there.
 */
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <time.h>
#include <unistd.h>

#include "bench/porch.h"
#include "bench/sqs.h"
#include "fabric/front/sqs/signature.h"
#include "fabric/front/sqs/text.h"
#include "shm/clock.h"

#define LINES 64u
#define READ_BYTES 16384u
#define HANDLE "\"ReceiptHandle\":\""
#define BODY "\"Body\":\""

enum stage { IDLE, SENDS, RECEIVES, DELETES };

static struct {
	struct porch porch;
	int epoll_fd;
	char queue[32];
	char message[16384];
	size_t bytes;
	uint64_t posted, done;
	struct sqs_text body, request;
	struct line {
		int fd;
		enum stage stage;
		unsigned left; /* messages of its batch that are not received yet */
		struct sqs_text answer;
	} lines[LINES];
} ours = { .porch.trio.name = "sqs-" };

static void begin_body(const char *rest)
{
	ours.body.length = 0;
	sqs_text_say(&ours.body, "{\"QueueUrl\":\"http://bench/0/");
	sqs_text_say(&ours.body, ours.queue);
	sqs_text_say(&ours.body, "\",");
	sqs_text_say(&ours.body, rest);
}

static void add_entry(unsigned i, const char *field, const char *bytes,
		      size_t length)
{
	sqs_text_say(&ours.body, i > 0 ? ",{\"Id\":\"" : "{\"Id\":\"");
	sqs_text_say(&ours.body, (char[]){ (char)('0' + i), '"', ',', '\0' });
	sqs_text_say(&ours.body, field);
	sqs_text_add(&ours.body, bytes, length);
	sqs_text_say(&ours.body, "\"}");
}

static int ask(struct line *line, const char *target, enum stage stage)
{
	struct sqs_signature signature = {
		.region = "us-east-1",
		.headers = "host;x-amz-date;x-amz-target",
	};
	const struct front_http_request http = {
		.method = "POST",
		.target = "/",
		.header_count = 3,
		.headers = { { "host", "bench" },
			     { "x-amz-date", signature.time },
			     { "x-amz-target", target } },
		.body = ours.body.bytes,
		.length = ours.body.length,
	};
	time_t now = time(NULL);
	struct sqs_fault fault;
	char head[640];
	struct tm day;

	strftime(signature.time, sizeof(signature.time), "%Y%m%dT%H%M%SZ",
		 gmtime_r(&now, &day));
	if (ours.body.has_failed ||
	    !sqs_signature_make(&signature, &http, ours.porch.secret,
				signature.hex, &fault))
		return -ENOMEM;
	snprintf(
		head, sizeof(head),
		"POST / HTTP/1.1\r\nHost: bench\r\nContent-Type: application/x-amz-json-1.0\r\n"
		"Content-Length: %zu\r\nX-Amz-Date: %s\r\nX-Amz-Target: %s\r\n"
		"Authorization: AWS4-HMAC-SHA256 Credential=" PORCH_KEY_ID
		"/%.8s/us-east-1/sqs/aws4_request, SignedHeaders=%.40s, Signature=%s\r\n\r\n",
		http.length, signature.time, target, signature.time,
		signature.headers, signature.hex);
	ours.request.length = line->answer.length = 0;
	sqs_text_say(&ours.request, head);
	sqs_text_add(&ours.request, http.body, http.length);
	line->stage = stage;
	return send(line->fd, ours.request.bytes, ours.request.length,
		    MSG_NOSIGNAL) == (ssize_t)ours.request.length
		       ? 0
		       : -ENOTCONN;
}

static int refused(const struct line *line, const char *body)
{
	static const char *const actions[] = {
		[IDLE] = "CreateQueue",
		[SENDS] = "SendMessageBatch",
		[RECEIVES] = "ReceiveMessage",
		[DELETES] = "DeleteMessageBatch",
	};

	fprintf(stderr, "sqs: %s has failed at node %td: %.1000s\n",
		actions[line->stage], (line - ours.lines) % PETAL_TRIO + 1,
		body);
	return -EREMOTEIO;
}

/* Return: 1 with the body of a whole answer, 0 for a part, or -errno. */
static int hear(struct line *line, const char **ret_body)
{
	char *to = sqs_text_grow(&line->answer, READ_BYTES + 1);
	const char *answer = line->answer.bytes, *body, *length;
	ssize_t count = to ? recv(line->fd, to, READ_BYTES, 0) : -1;

	if (count <= 0)
		return -ENOTCONN;
	to[count] = '\0';
	line->answer.length = (size_t)(to + count - answer);
	body = strstr(answer, "\r\n\r\n");
	length = strstr(answer, "Content-Length:");
	if (body == NULL || length == NULL ||
	    (size_t)(to + count - body - 4) <
		    strtoul(strchr(length, ':') + 1, NULL, 10))
		return 0;
	*ret_body = body + 4;
	return strncmp(answer, "HTTP/1.1 200", 12) == 0
		       ? 1
		       : refused(line, *ret_body);
}

static int receive(struct line *line)
{
	char rest[80];

	snprintf(rest, sizeof(rest),
		 "\"WaitTimeSeconds\":5,\"MaxNumberOfMessages\":%u}",
		 line->left);
	begin_body(rest);
	return ask(line, "AmazonSQS.ReceiveMessage", RECEIVES);
}

static int delete_all(struct line *line, const char *at)
{
	unsigned count = 0;

	begin_body("\"Entries\":[");
	while ((at = strstr(at, HANDLE)) != NULL) {
		at += strlen(HANDLE);
		add_entry(count++, HANDLE, at, strcspn(at, "\""));
		at = strstr(at, BODY);
		if (at == NULL || count > line->left ||
		    strncmp(at + strlen(BODY), ours.message, ours.bytes) != 0)
			return -EBADMSG;
	}
	if (count == 0)
		return -ETIMEDOUT;
	line->left -= count;
	sqs_text_say(&ours.body, "]}");
	return ask(line, "AmazonSQS.DeleteMessageBatch", DELETES);
}

static int step(struct line *line)
{
	const char *body;
	int err = hear(line, &body);

	if (err <= 0)
		return err;
	if (line->stage == RECEIVES)
		return delete_all(line, body);
	if (strstr(body, "\"Failed\":[]") == NULL)
		return refused(line, body);
	line->stage = IDLE;
	return line->left > 0 ? receive(line) : 0;
}

static int dial(struct line *line, uint16_t port)
{
	const struct sockaddr_in address = {
		.sin_family = AF_INET,
		.sin_port = htons(port),
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK),
	};

	line->fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (line->fd < 0 ||
	    setsockopt(line->fd, IPPROTO_TCP, TCP_NODELAY, &(int){ 1 },
		       sizeof(int)) < 0 ||
	    connect(line->fd, (const struct sockaddr *)&address,
		    sizeof(address)) < 0 ||
	    epoll_ctl(ours.epoll_fd, EPOLL_CTL_ADD, line->fd,
		      &(struct epoll_event){ EPOLLIN, { .ptr = line } }) < 0)
		return -errno;
	return 0;
}

static int petal_end(struct trial_system *system)
{
	(void)system;
	for (unsigned i = 0; i < LINES; i++) {
		if (ours.lines[i].fd > 0)
			close(ours.lines[i].fd);
		free(ours.lines[i].answer.bytes);
		ours.lines[i] = (struct line){ 0 };
	}
	return 0;
}

static int petal_open(struct trial_system *system, struct petal_nest *nest)
{
	snprintf(system->version, sizeof(system->version), "petald, tcp");
	ours.epoll_fd = epoll_create1(EPOLL_CLOEXEC);
	return ours.epoll_fd < 0
		       ? -errno
		       : porch_start(&ours.porch, nest, system->reason,
				     sizeof(system->reason));
}

/* Each leg has new connections, because a front closes idle ones. */
static int petal_begin(struct trial_system *system, const struct trial_leg *leg)
{
	const char *level = petal_level_name((enum petal_level)leg->level),
		   *body;
	char create[160];
	int err = 0;

	(void)system;
	if (leg->bytes > sizeof(ours.message))
		return -EMSGSIZE;
	ours.bytes = leg->bytes;
	for (size_t i = 0; i < ours.bytes; i++)
		ours.message[i] = (char)('a' + i % 26);
	snprintf(ours.queue, sizeof(ours.queue), "%s-%s", leg->question, level);
	snprintf(create, sizeof(create),
		 "{\"QueueName\":\"%s\",\"Attributes\":{\"PetalLevel\":\"%s\","
		 "\"SqsManagedSseEnabled\":\"%s\"}}",
		 ours.queue, level,
		 strcmp(leg->question, "sealed") == 0 ? "true" : "false");
	ours.body.length = 0;
	sqs_text_say(&ours.body, create);
	for (unsigned i = 0; i < LINES && err == 0; i++) {
		err = dial(
			&ours.lines[i],
			ours.porch.trio.layout.nodes[i % PETAL_TRIO].clients);
		if (err == 0)
			err = ask(&ours.lines[i], "AmazonSQS.CreateQueue",
				  IDLE);
	}
	for (unsigned i = 0; i < LINES && err >= 0; i++)
		while ((err = hear(&ours.lines[i], &body)) == 0)
			continue;
	return err < 0 ? err : 0;
}

static int petal_post(struct trial_system *system, uint64_t sequence)
{
	struct line *line = &ours.lines[ours.posted++ % LINES];

	(void)system;
	(void)sequence;
	begin_body("\"Entries\":[");
	for (unsigned i = 0; i < SQS_BENCH_BATCH; i++)
		add_entry(i, "\"MessageBody\":\"", ours.message, ours.bytes);
	sqs_text_say(&ours.body, "]}");
	line->left = SQS_BENCH_BATCH;
	return ask(line, "AmazonSQS.SendMessageBatch", SENDS);
}

static int petal_await(struct trial_system *system, unsigned least)
{
	struct epoll_event events[LINES];
	uint64_t before = ours.done;

	(void)system;
	while (ours.done - before < least) {
		int count = epoll_wait(ours.epoll_fd, events, LINES,
				       TRIAL_ANSWER_S * 1000);

		if (count <= 0)
			return count < 0 ? -errno : -ETIMEDOUT;
		for (int i = 0; i < count; i++) {
			int err = step(events[i].data.ptr);

			if (err < 0)
				return err;
		}
		while (ours.done < ours.posted &&
		       ours.lines[ours.done % LINES].stage == IDLE)
			ours.done++;
	}
	return (int)(ours.done - before);
}

static uint64_t petal_cpu_ns(const struct trial_system *system)
{
	(void)system;
	return porch_cpu_ns(&ours.porch);
}

static void petal_close(struct trial_system *system)
{
	petal_end(system);
	if (ours.epoll_fd > 0)
		close(ours.epoll_fd);
	free(ours.body.bytes);
	free(ours.request.bytes);
}

static struct trial_system sqs_petal = {
	.impl = "petal-sqs",
	.levels = SQS_BENCH_LEVELS,
	.ours = true,
	.remark = "a record is a batch of 10; 64 connections to three fronts",
	.end = petal_end,
	.more_cpu_ns = petal_cpu_ns,
	TRIAL_CALLS(petal),
};

static struct trial_system *const systems[] = { &sqs_petal, &sqs_rabbit };

static const struct trial_leg legs[] = {
	{ .question = "w64", .level = PETAL_LEVEL_MEM2, .window = LINES },
	{ .question = "w64", .level = PETAL_LEVEL_DISK2, .window = LINES },
	{ .question = "sealed", .level = PETAL_LEVEL_MEM2, .window = LINES },
	{ .question = "sealed", .level = PETAL_LEVEL_DISK2, .window = LINES },
};

int main(int argc, char **argv)
{
	static const struct trial trial = {
		.bench = "sqs",
		TRIAL_TABLES,
		.levels = { [PETAL_LEVEL_MEM2] = "mem2",
			    [PETAL_LEVEL_DISK2] = "disk2" },
		.stores = 1u << PETAL_LEVEL_DISK2,
		.consumers = 1,
		/* A batch is under way for about 10 ms. */
		.leg_times = 4,
	};

	return trial_main(&trial, argc, argv);
}
