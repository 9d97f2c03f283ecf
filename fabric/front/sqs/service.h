/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_FRONT_SQS_SERVICE_H
#define PETAL_FABRIC_FRONT_SQS_SERVICE_H

#include "fabric/front/http.h"
#include "fabric/front/sqs/job.h"

/* SQS as a service of the front's server. Each request becomes a job. */

struct sqs_service {
	struct front_http_service http;
	struct sqs_jobs *jobs;
};

void sqs_service_init(struct sqs_service *service, struct sqs_jobs *jobs);
/*
 * Ends the long polls of a key, as a watcher of front_keys_watch(). With NULL, it ends those whose
 * messages this node may be unable to decrypt.
 */
void sqs_service_revoke(void *service, const struct front_key *key);

#endif
