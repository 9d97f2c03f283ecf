/* SPDX-License-Identifier: Apache-2.0 */
/* The front and its keys, as petald reports them. If it has no key, the files may show why. */
#include "fabric/cli/doctor/check.h"

#include <errno.h>
#include <jansson.h>
#include <string.h>
#include <time.h>

#include "fabric/config/quote.h"
#include "fabric/ring/attach.h"
#include "shm/clock.h"

#define ANSWER_NS PETAL_S(1)
#define DAY_S 86400
#define WARNED_DAYS 14
#define NO_SQS_KEY \
	"this node serves no encrypted queue of SQS, and encrypts no new one"

void doctor_front_find(struct doctor_host *host)
{
	struct petal_node node;
	json_t *status = NULL, *journal;

	if (host->petald < 0 ||
	    petal_node_attach_within(host->config.dir, ANSWER_NS, &node) < 0)
		return;
	petal_node_status(&node, &status);
	petal_node_detach(&node);
	host->front = json_incref(json_object_get(status, "front"));
	journal = json_object_get(status, "journal");
	host->is_journal_full =
		json_is_true(json_object_get(journal, "refuses")) ||
		json_is_true(json_object_get(journal, "full"));
	json_decref(status);
}

static const char *text_of(const struct doctor_host *host, const char *key)
{
	const char *text = json_string_value(json_object_get(host->front, key));

	return text == NULL ? "" : text;
}

static bool has_front(const struct doctor_host *host)
{
	return doctor_self(host)->clients[0] != '\0';
}

static bool is_seen(const struct doctor_host *host,
		    struct doctor_finding *finding)
{
	if (!has_front(host))
		doctor_say(finding, DOCTOR_IDLE,
			   "the node has no address for clients");
	else if (!json_is_object(host->front))
		doctor_say(finding, DOCTOR_HIDDEN,
			   "no petald tells of its front");
	else
		return true;
	return false;
}

static void look_front(const struct doctor_host *host,
		       struct doctor_finding *finding)
{
	if (!is_seen(host, finding))
		return;
	if (!json_is_true(json_object_get(host->front, "down"))) {
		doctor_say(finding, DOCTOR_HEALTHY, "the front runs");
		return;
	}
	doctor_say(finding, DOCTOR_FAULT, "the front does not start: %s",
		   text_of(host, "last_end"));
	doctor_effect(finding, "no program of another host can use this node");
	doctor_mend(finding,
		    "read the log of petald; after an upgrade, restart petald");
}

static void say_none(const struct doctor_host *host,
		     struct doctor_finding *finding)
{
	const char *refusal = text_of(host, "certificate_refusal");

	if (refusal[0] != '\0')
		doctor_say(finding, DOCTOR_WARNING, "%s", refusal);
	else
		doctor_say(
			finding, DOCTOR_IDLE,
			"the node has no tls_certificate, so clients with keys "
			"must be on this host");
	doctor_effect(finding, "clients with keys must be on this host");
}

/*
 * Returns whether the front cannot read the file. If the mode lets a group read, an access
 * control list may admit petald, so only the running front can tell.
 */
static bool judge_pem(const struct doctor_host *host, const char *path,
		      struct doctor_finding *finding)
{
	struct stat file;
	int err = path[0] == '\0' ? -EINVAL
				  : doctor_stat_key(host, path, &file);

	if (err == -ENOENT) {
		doctor_say(finding, DOCTOR_WARNING, "there is no file %s",
			   path);
		doctor_mend(finding,
			    "make it, for example by petal certificate");
	} else if (err == 0 && host->uid != 0 &&
		   host->uid != DOCTOR_USER_UNKNOWN &&
		   host->uid != file.st_uid &&
		   (file.st_mode & (S_IRGRP | S_IROTH)) == 0) {
		doctor_say(finding, DOCTOR_WARNING,
			   "%s belongs to user %u, and petald runs as user %u",
			   path, file.st_uid, host->uid);
		doctor_mend(finding, "chown %u %s", host->uid,
			    PETAL_QUOTED(path));
	}
	doctor_effect(finding, "clients with keys must be on this host");
	return finding->state == DOCTOR_WARNING;
}

static void look_certificate(const struct doctor_host *host,
			     struct doctor_finding *finding)
{
	json_int_t expires_s = json_integer_value(
		json_object_get(host->front, "certificate_expires_s"));
	long long left_s = expires_s - time(NULL);
	const char *refusal = text_of(host, "certificate_refusal");

	if (has_front(host) && expires_s == 0 &&
	    (judge_pem(host, host->keys.tls_certificate, finding) ||
	     judge_pem(host, host->keys.tls_key, finding)))
		return;
	if (!is_seen(host, finding))
		return;
	doctor_effect(finding, "clients refuse this node");
	doctor_mend(finding, "replace %s, for example by petal certificate",
		    PETAL_QUOTED(host->keys.tls_certificate));
	if (expires_s == 0) {
		say_none(host, finding);
	} else if (left_s < 0) {
		doctor_say(finding, DOCTOR_FAULT,
			   "the certificate has expired %lld days ago",
			   -left_s / DAY_S);
	} else if (refusal[0] != '\0') {
		doctor_say(finding, DOCTOR_WARNING, "%s", refusal);
		doctor_effect(finding, "the front keeps its certificate only "
				       "until it starts again");
	} else if (!json_is_true(json_object_get(host->front,
						 "certificate_names_node"))) {
		doctor_say(finding, DOCTOR_WARNING,
			   "the certificate is for other hosts than that of %s",
			   host->written.clients);
		doctor_effect(finding,
			      "clients that use this address refuse the node");
	} else {
		doctor_say(finding,
			   left_s < (long long)WARNED_DAYS * DAY_S
				   ? DOCTOR_WARNING
				   : DOCTOR_HEALTHY,
			   "the certificate expires in %lld days",
			   left_s / DAY_S);
		doctor_effect(finding, "clients then refuse this node");
	}
}

static void look_sqs_key(const struct doctor_host *host,
			 struct doctor_finding *finding)
{
	const char *refusal = text_of(host, "sqs_key_refusal");

	if (host->keys.sqs_key[0] == '\0') {
		doctor_say(finding, DOCTOR_IDLE,
			   "the node has no sqs_key, so SQS encrypts no queue");
	} else if (has_front(host) &&
		   (host->front == NULL || refusal[0] != '\0') &&
		   doctor_judge_key(host, host->keys.sqs_key, finding)) {
		/* petald starts without this key. */
		if (finding->state == DOCTOR_FAULT)
			finding->state = DOCTOR_WARNING;
		doctor_effect(finding, NO_SQS_KEY);
	} else if (!is_seen(host, finding)) {
		return;
	} else if (text_of(host, "sqs_missing_key")[0] != '\0') {
		doctor_say(finding, DOCTOR_WARNING, "%s lacks the key %.8s",
			   PETAL_QUOTED(host->keys.sqs_key),
			   text_of(host, "sqs_missing_key"));
		doctor_effect(
			finding,
			"messages of SQS that need it cannot be received");
		doctor_mend(finding,
			    "append the old key to the file on each node");
	} else if (refusal[0] == '\0') {
		doctor_say(finding, DOCTOR_HEALTHY, "the front has the key");
	} else {
		doctor_say(finding, DOCTOR_WARNING, "cannot use %s: %s",
			   PETAL_QUOTED(host->keys.sqs_key), refusal);
		doctor_effect(finding, NO_SQS_KEY);
		doctor_mend(finding, "copy the file from another node");
	}
}

const struct doctor_check doctor_front[] = {
	{ "front", look_front, true },
	{ "certificate", look_certificate, true },
	{ "sqs_key", look_sqs_key, true },
	{ NULL, NULL, false },
};
