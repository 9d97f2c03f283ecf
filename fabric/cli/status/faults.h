/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_STATUS_FAULTS_H
#define PETAL_FABRIC_CLI_STATUS_FAULTS_H

#include <jansson.h>

/**
 * DOC: faults - what is wrong in a cluster, as sentences
 *
 * petal, petal rings, petal ready, petal top and the page of petal metrics all judge here, so
 * they cannot disagree. The input is an answer of survey.h. It may come from any release, or
 * make no sense. Each function returns a JSON array of sentences, to be released by
 * json_decref().
 *
 * A message that waits for a worker is no fault, unless its kind of durable actors has none.
 * Neither is a node that is down, while the answer's "balance" lists an absence of it.
 */

/* A fault has one or two of these bits. */
enum cli_faults_kind {
	CLI_FAULTS_STOP = 1,   /* messages do not flow */
	CLI_FAULTS_CROWD = 2,  /* no room for a message or a program */
	CLI_FAULTS_COPIES = 4, /* no further node may be stopped */
	CLI_FAULTS_OTHER = 8,
	CLI_FAULTS_ALL = 15,
};

/** cli_faults() - the faults of the cluster that have one of the bits @kinds */
json_t *cli_faults(const json_t *answer, unsigned kinds);

/**
 * cli_faults_own() - why the answering node is not ready
 *
 * A node is ready if it has its vote and all records of its rings. Faults of other nodes do not
 * count, and neither does a full journal or ring, which all members have at the same time.
 */
json_t *cli_faults_own(const json_t *answer);

/** cli_faults_member() - "in", "catching up" and so on: by the primary's word, if there is one */
const char *cli_faults_member(const json_t *ring, const json_t *member);

#endif
