/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_FRONT_SQS_JOB_H
#define PETAL_FABRIC_FRONT_SQS_JOB_H

#include "fabric/client.h"
#include "fabric/front/budget.h"
#include "fabric/front/keys.h"
#include "fabric/front/seed.h"
#include "fabric/front/sqs/answer.h"
#include "fabric/front/sqs/handle.h"
#include "fabric/front/sqs/queue.h"
#include "fabric/front/sqs/signature.h"
#include "shm/clock.h"

/*
 * A job is the work for one request. Its connection holds it, and so does each thing for which it
 * waits: a call to a ring, a change of the store, or a pause. So a job may go on after its answer,
 * or after its client has gone.
 */

/* How long a failover or a full queue holds a request. Clients give up after 30 s or more. */
#define SQS_HOLD_NS PETAL_MS(15000)
#define SQS_PAUSE_NS PETAL_MS(50)
#define SQS_REVOKED "The key %s was revoked."
#define SQS_SECONDS(seconds) ((uint64_t)(seconds) * PETAL_MS(1000))

/* The state that all jobs share. */
struct sqs_jobs {
	struct front *front;
	const struct front_parts *parts;
	bool is_strict; /* false: the harmless answers of 0.3.0 stay */
	/* keyfile.c keeps these. */
	struct petal_secret *secret; /* NULL: no usable key */
	char key_names[9 * PETAL_SEAL_KEYS_MAX + 1], missed_key[10];
	bool stores_keys;
	uint64_t fit_ns, missed_ns;

	struct sqs_transfer *transfers; /* under way, the newest first */
	struct sqs_runner *runners;     /* of move tasks */
	size_t random_left;
	uint8_t random[4096];
};

struct sqs_job;
typedef void sqs_step(struct sqs_job *job);

/* A call to a ring. A job may have many of them under way. */
struct sqs_call {
	struct petal_client_call call;
	struct sqs_job *job;
	struct front_ring *ring; /* NULL: the call is not under way */
	void (*done)(struct sqs_call *call);
};

struct sqs_job {
	struct sqs_jobs *jobs;
	unsigned holds;

	/* service.c sets these. */
	struct front_http_exchange *exchange;
	sqs_step *answered; /* NULL: nobody waits for the answer */
	sqs_step *waits;    /* called before a long poll */
	const char *host;   /* valid while @answered is set */
	int fd;             /* likewise */
	bool is_tls;        /* between the client and its first proxy */
	struct front_account
		account; /* for the request, and the messages made of it */

	struct front_key *key;
	char region[SQS_REGION_BYTES];
	json_t *request;
	const char *action;
	char name[SQS_NAME_BYTES]; /* of the queue */
	sqs_step *run;             /* the first step of the action */
	struct sqs_queue queue;    /* valid in @run, after sqs_job_find() */
	uint64_t began_ns, deadline_ns;
	struct sqs_answer answer;
	struct sqs_fault fault;
	bool is_answered;

	/* For the action. The job frees @work and @bytes. */
	void *work;
	struct sqs_text bytes;
	struct sqs_call call; /* sqs_job_ask() uses it, too */
	sqs_step *gone; /* called if the client goes before it has the whole answer */

	/* A job waits for one swap, sync, request to petald or pause at a time. */
	sqs_step *next;
	struct front_timer timer;
	char *question;
	int status;    /* of the last swap, sync or request */
	json_t *reply; /* of petald; after a refusal, @fault has its reason */
};

void sqs_jobs_random(struct sqs_jobs *jobs, void *bytes, size_t length);
void sqs_jobs_uuid(struct sqs_jobs *jobs, char ret_uuid[SQS_UUID_BYTES]);
/* The time of day. Clients read it, and signatures need it. */
uint64_t sqs_day_ms(void);

/* Return: a job that the caller holds; NULL for lack of memory. */
struct sqs_job *sqs_job_new(struct sqs_jobs *jobs);
void sqs_job_drop(struct sqs_job *job);
/* Whether the deadline has passed. */
bool sqs_job_is_late(const struct sqs_job *job);
/* Replaces job->work by zeros. Return: NULL after it has answered with a fault. */
void *sqs_job_work(struct sqs_job *job, size_t bytes);

/* Send job->answer, or job->fault. Only a job's first answer counts. */
void sqs_job_answer(struct sqs_job *job);
void sqs_job_fail(struct sqs_job *job);
#define SQS_FAIL(job, error, ...)                                  \
	(sqs_fault_set(&(job)->fault, SQS_E_##error, __VA_ARGS__), \
	 sqs_job_fail(job))
/* Begins the answer. Return: &job->answer. */
struct sqs_answer *sqs_job_begin(struct sqs_job *job);
/* Sends an answer without values. */
void sqs_job_done(struct sqs_job *job);

/* Return: the value of a queue in the store, or NULL. @ret_version may be NULL. */
const json_t *sqs_job_value(const struct sqs_job *job, const char *name,
			    uint64_t *ret_version);
/* Fills job->queue and calls job->run, or answers that the queue does not exist. */
void sqs_job_find(struct sqs_job *job);

/*
 * Each of these calls @next once, with job->status set, maybe before it returns. A swap changes the
 * value of job->name; NULL deletes it. sqs_job_ask() releases @request.
 */
void sqs_job_pause(struct sqs_job *job, sqs_step *next);
void sqs_job_sync(struct sqs_job *job, sqs_step *next);
void sqs_job_swap(struct sqs_job *job, uint64_t version, const json_t *value,
		  sqs_step *next);
void sqs_job_swap_key(struct sqs_job *job, const char *key, uint64_t version,
		      const json_t *value, sqs_step *next);
void sqs_job_ask(struct sqs_job *job, json_t *request, sqs_step *next);
/* Whether a later try may end with another status. */
bool sqs_is_passing(int status);
/* Calls @next after a pause. After the deadline, it answers that the cluster is unavailable. */
void sqs_job_retry(struct sqs_job *job, sqs_step *next);

/* Starts call->call, and calls @done once, maybe before it returns. */
void sqs_job_call(struct sqs_job *job, const char *ring, struct sqs_call *call,
		  void (*done)(struct sqs_call *call));
/* Turns the negative result of a call into a fault. */
void sqs_call_explain(const struct sqs_call *call, struct sqs_fault *fault);
/* Answers with that fault. If the ring is missing, it finds the queue and runs the job again. */
void sqs_call_fail(struct sqs_call *call);

#endif
