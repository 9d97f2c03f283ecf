/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Whole connections of HTTP, through libmicrohttpd and fabric/front/http.c. An input is all
 * that a client sends, in pieces, before it closes its side. The front must then end the
 * connection, at the latest by its timer, and must have freed each job and each body. This file
 * stands in for the front's loop and the actions.
 */
#include "fabric/front/http.h"

#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "fabric/front/actors_request.h"
#include "fabric/front/audit.h"
#include "fabric/front/sqs/actions.h"
#include "fabric/front/sqs/sealing.h"
#include "fabric/front/sqs/service.h"
#include "tests/proofs/fuzz/front/subject.h"

#define HEAD                                                                   \
	" HTTP/1.1\r\nHost: a:1\r\nX-Amz-Date: 20150830T123600Z\r\n"           \
	"Authorization: AWS4-HMAC-SHA256 Credential=KEY/20150830/r/sqs/"       \
	"aws4_request, SignedHeaders=host;x-amz-date;x-amz-target, Signature=" \
	"0000000000000000000000000000000000000000000000000000000000000000\r\n"
#define QUERY "POST /0/q" HEAD "Content-Length: 17\r\n\r\nAction=ListQueues"
#define PATIENT_TURNS 1000u

static const char *const words[] = {
	"\r\n",
	"\n",
	"\r\n\r\n",
	": ",
	" ",
	"\t",
	"%",
	"?",
	"0\r\n\r\n",
	"ffffffffffffffff",
	"Content-Length: 4194305\r\n",
	"Content-Length: 0\r\n",
	"Transfer-Encoding: chunked\r\n",
	"Expect: 100-continue\r\n",
	"Connection: close\r\n",
	"X-Amz-Target: \r\n",
	"Host:\r\n",
	"HTTP/1.0",
	"HEAD",
	"%2F",
	"%00",
	"/",
	".",
	"Prefer: ,wait=\"\r\n",
	QUERY,
	NULL,
};

static struct front_counts counts;
static struct sqs_jobs jobs = { .parts = &(const struct front_parts){
					.counts = &counts } };
static struct sqs_service service;
static struct front_http *server;
static front_adopt *adopt;
static struct front_task *work;   /* of the only daemon */
static struct front_timer *limit; /* of the connection; NULL: it is not set */
static struct sqs_job *waiting;
static unsigned job_count, valid_count;
static size_t charged_bytes;

/* A node that can serve. */

uint64_t front_store_revision(const struct front_store *store)
{
	(void)store;
	return 1;
}

bool sqs_sealing_is_ready(const struct sqs_jobs *all)
{
	(void)all;
	return true;
}

bool sqs_sealing_can_take(struct sqs_job *job)
{
	(void)job;
	return true;
}

/* The loop, in which time stands still. */

void front_serve(struct front *front, enum front_speech speech,
		 front_adopt *its_adopt, void *context)
{
	(void)front, (void)context;
	if (speech == FRONT_HTTP)
		adopt = its_adopt;
}

int front_watch(struct front *front, struct front_watch *watch, int fd,
		uint32_t events)
{
	(void)front, (void)watch, (void)fd, (void)events;
	return 0;
}

void front_unwatch(struct front *front, struct front_watch *watch)
{
	(void)front, (void)watch;
}

void front_timer(struct front *front, struct front_timer *timer, uint64_t at_ns)
{
	(void)front;
	if (at_ns != PETAL_CLOCK_NEVER && at_ns > PETAL_S(5))
		limit = timer;
	else if (at_ns == PETAL_CLOCK_NEVER && timer == limit)
		limit = NULL;
}

void front_soon(struct front *front, struct front_task *task)
{
	(void)front;
	work = task;
}

void front_audit_refusal(struct front_audit *audit,
			 const struct front_parts *parts, int fd,
			 const struct front_key *key, const char *why)
{
	(void)audit, (void)parts, (void)fd, (void)key;
	engine_touch(why, strlen(why));
}

uint64_t front_now_ns(const struct front *front)
{
	(void)front;
	return 1;
}

void front_charge(struct front *front, struct front_account *account,
		  size_t bytes)
{
	(void)front;
	charged_bytes += bytes - account->bytes;
	account->bytes = bytes;
}

size_t front_charged(const struct front *front)
{
	(void)front;
	return charged_bytes;
}

bool front_trust_has_certificate(const struct front_trust *trust)
{
	return trust != NULL;
}

struct front_proof *front_trust_lend(struct front_trust *trust,
				     gnutls_session_t session)
{
	(void)trust, (void)session;
	return NULL;
}

void front_trust_return(struct front_proof *proof)
{
	(void)proof;
}

/* Jobs. A valid request gets its answer in a later turn, and the others get theirs at once. */

struct sqs_job *sqs_job_new(struct sqs_jobs *all)
{
	struct sqs_job *job = calloc(1, sizeof(*job));

	job->jobs = all;
	strcpy(job->answer.id, "id");
	job_count++;
	return job;
}

void sqs_job_drop(struct sqs_job *job)
{
	if (job == waiting)
		waiting = NULL;
	job_count--;
	front_charge(NULL, &job->account, 0);
	free(job->answer.text.bytes);
	free(job);
}

void sqs_job_fail(struct sqs_job *job)
{
	sqs_answer_fault(&job->answer, &job->fault);
	job->is_answered = true;
	job->answered(job);
}

bool sqs_actions_know_key(struct sqs_jobs *all,
			  const struct front_http_request *http)
{
	(void)all;
	return front_http_header(http, "Authorization") != NULL;
}

/* Rights are checked for the queue, so the actor must be of that queue. */
static void check_actors(const struct front_http_request *http)
{
	struct front_actors_request request = { 0 };
	const char *why;

	if (strncmp(http->target, FRONT_ACTORS_PREFIX,
		    strlen(FRONT_ACTORS_PREFIX)) != 0 ||
	    front_actors_request_parse(&request, http, &why) != 0)
		return;
	CLAIM(sqs_is_word(request.ring, 31, "-_") &&
	      sqs_is_word(request.queue, 31, "-_"));
	CLAIM(strcspn(request.to, "./") == strlen(request.queue) &&
	      strncmp(request.to, request.queue, strlen(request.queue)) == 0);
	valid_count++;
}

void sqs_actions_run(struct sqs_job *job, const struct front_http_request *http)
{
	CLAIM(sqs_is_word(job->host, 270, "-_.:[]") && waiting == NULL);
	check_actors(http);
	sqs_fault_set(&job->fault, SQS_E_MISSING, "The answer.");
	if (subject_check_http(http)) {
		valid_count++;
		waiting = job;
	} else {
		sqs_job_fail(job);
	}
}

static void begin_http(void)
{
	static const char *const texts[] = {
		QUERY QUERY,
		"POST /actors/r/k.l/a%2Fb/m?x" HEAD
		"Prefer: respond-async, wait=5\r\n\r\n",
		"GET /?Action=ListQueues" HEAD "\r\n",
		"POST /" HEAD
		"X-Amz-Target: AmazonSQS.SendMessage\r\nExpect: 100-continue\r\n"
		"Transfer-Encoding: chunked\r\n\r\n"
		"1\r\n{\r\n12\r\n\"MessageBody\":\"a\"}\r\n0\r\n\r\n",
	};

	CLAIM(front_http_open(NULL, jobs.parts, &server) == 0);
	sqs_service_init(&service, &jobs);
	front_http_add(server, &service.http);
	for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++)
		engine_add(texts[i], strlen(texts[i]));
}

/* Returns whether the connection is still open. */
static bool turn(int fd)
{
	struct sqs_job *job = waiting;
	char answer[4096];

	waiting = NULL;
	if (job != NULL)
		sqs_job_fail(job);
	work->run(work);
	while (read(fd, answer, sizeof(answer)) > 0)
		;
	return petal_load(&counts.counts[FRONT_HTTP_OPEN], PETAL_RELAXED) > 0;
}

static bool parse_http(const uint8_t *bytes, size_t length)
{
	size_t piece = 1 + length / (1 + length % 4);
	unsigned turns = 0;
	int fds[2];

	valid_count = 0;
	CLAIM(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds) == 0);
	adopt(server, fds[0], true);
	for (size_t at = 0; at < length && turn(fds[1]); at += piece)
		send(fds[1], bytes + at,
		     piece < length - at ? piece : length - at, MSG_NOSIGNAL);
	/* Each later turn may serve one more request. */
	while (turn(fds[1]) &&
	       (waiting != NULL || job_count > 0 || ++turns < 3))
		;
	shutdown(fds[1], SHUT_WR);
	/* The library misses an end that has come together with the last bytes. */
	while (turn(fds[1])) {
		CLAIM(++turns < 2 * PATIENT_TURNS);
		if (turns == PATIENT_TURNS) {
			CLAIM(limit != NULL);
			limit->fire(limit);
		}
	}
	close(fds[1]);
	CLAIM(job_count == 0 && charged_bytes == 0);
	return valid_count > 0;
}

const struct subject subject_http = { "http", begin_http, parse_http, words };
