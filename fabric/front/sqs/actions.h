/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_FRONT_SQS_ACTIONS_H
#define PETAL_FABRIC_FRONT_SQS_ACTIONS_H

#include "fabric/front/sqs/envelope.h"
#include "fabric/front/sqs/job.h"

/* The actions of SQS. Each one is the first step of a job, and leads to one answer. */

/* actions.c: checks the signature and the rights, and runs the action. */
void sqs_actions_run(struct sqs_job *job,
		     const struct front_http_request *http);
/* Whether the head of a request names a key of this cluster. */
bool sqs_actions_know_key(struct sqs_jobs *jobs,
			  const struct front_http_request *http);
/* Return: false after it has answered that the key has none of @rights for the queue @name. */
bool sqs_actions_allow(struct sqs_job *job, unsigned rights, const char *name);

/* send.c. A request has this header of HTTP as a parameter. */
#define SQS_TRACE_HEADER "X-Amzn-Trace-Id"
sqs_step sqs_send, sqs_send_batch;
/* The terms for a message. @group and @id count only in a FIFO queue. */
struct petal_output sqs_send_output(const struct sqs_queue *queue,
				    const char *group, const char *id);

#define SQS_SEQUENCE_BYTES 25u
/* The SequenceNumber of a message, which grows both as a number and as a text. */
void sqs_send_sequence(uint64_t lsn, uint32_t index,
		       char ret_text[SQS_SEQUENCE_BYTES]);

/* receive.c */
sqs_step sqs_receive;
/* The flag for a call that takes or ends the leases of a queue. */
uint32_t sqs_fifo_flag(const struct sqs_queue *queue);

/* receipts.c */
sqs_step sqs_delete, sqs_delete_batch, sqs_change, sqs_change_batch;

/* look.c */
sqs_step sqs_get_url, sqs_get_attributes, sqs_list, sqs_list_sources,
	sqs_list_tags;

/* The only action of STS. Terraform asks it for the account. */
sqs_step sqs_get_identity;

struct sqs_depth {
	json_int_t visible, in_flight, delayed;
};

/* Reads the result of a look at job->queue. Return: false after it has handled a failure. */
bool sqs_look_depth(struct sqs_call *call, struct sqs_depth *ret_depth);

/* tasks.c */
#define SQS_TASKS_PREFIX "move/"
sqs_step sqs_start_task, sqs_list_tasks, sqs_cancel_task;
/* Gives each running task a runner. Return: whether it should be called again. */
bool sqs_tasks_sweep(struct sqs_jobs *jobs);

/* manage.c */
sqs_step sqs_create, sqs_delete_queue, sqs_purge, sqs_set_attributes, sqs_tag,
	sqs_untag, sqs_add_permission, sqs_remove_permission;
/* Finishes what interrupted jobs have left. Return: whether it should be called again. */
bool sqs_manage_sweep(struct sqs_jobs *jobs);
/* Whether a value of the store, which may be NULL, has such work now or soon. */
bool sqs_manage_is_unfinished(const json_t *value);

#endif
