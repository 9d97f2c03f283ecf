/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Each `petal backup --follow` reports its lag every few seconds. The last report is a key of the
 * registry, so all nodes know it, also after a restart of the whole cluster. A mirror that has
 * stopped or is cut off cannot say so. Therefore the report has the cluster's time of day, and its
 * age is added to the lag once further reports are overdue. That time decides nothing else.
 */
#include "fabric/daemon/serve/mirrors.h"

#include <errno.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "fabric/daemon/serve/store.h"
#include "fabric/front/store.h"
#include "fabric/log/cut_digest.h"
#include "fabric/replica/core/clients.h"
#include "fabric/replica/core/clocks.h"
#include "fabric/replica/epoch/rings.h"
#include "fabric/replica/core/slots.h"
#include "fabric/replica/core/cas.h"
#include "shm/clock.h"
#include "shm/error.h"
#include "shm/mix.h"

#define PREFIX FRONT_STORE_PREFIX "mirror/"
#define KEY_BYTES (PETAL_REGISTRY_KEY_MAX + 1)
#define NAME_MAX_BYTES (KEY_BYTES - sizeof(PREFIX))
#define MIRRORS_MAX 32u
#define OVERDUE_REPORTS 3
#define MS_MAX (INT64_MAX / 4000000) /* sums of two still fit as nanoseconds */

static json_int_t now_ms(const struct daemon *d)
{
	return (json_int_t)(replica_clocks_day_ns(&d->node) / PETAL_MS(1));
}

static json_int_t ms_of(const json_t *object, const char *key)
{
	json_int_t ms = json_integer_value(json_object_get(object, key));

	return MIN(MAX(ms, 0), MS_MAX);
}

struct listing {
	json_t *list;
	json_int_t now_ms;
};

static int add_mirror(void *arg, const char *key, const void *bytes,
		      uint32_t length, uint64_t version)
{
	const struct listing *listing = arg;
	json_t *list = listing->list;
	json_t *report = json_loadb(bytes, length, 0, NULL);
	json_int_t age_ms = listing->now_ms - ms_of(report, "time_ms");
	json_int_t lag_ms = ms_of(report, "lag_ms");
	bool is_silent = age_ms > OVERDUE_REPORTS * ms_of(report, "every_ms");

	(void)version;
	age_ms = MIN(MAX(age_ms, 0), MS_MAX);
	json_array_append_new(
		list, json_pack("{s:s, s:I, s:I, s:b}", "name",
				key + strlen(PREFIX), "lag_ns",
				(lag_ms + (is_silent ? age_ms : 0)) * 1000000,
				"reported_ns", age_ms * 1000000, "silent",
				is_silent));
	json_decref(report);
	return json_array_size(list) == MIRRORS_MAX;
}

static json_t *list_mirrors(const struct daemon *d)
{
	struct listing listing = { json_array(), now_ms(d) };

	petal_registry_each(d->node.registry, PREFIX, add_mirror, &listing);
	return listing.list;
}

void daemon_mirrors_add_json(const struct daemon *d, json_t *status)
{
	json_t *list = list_mirrors(d);

	if (json_array_size(list) > 0)
		json_object_set(status, "mirrors", list);
	json_decref(list);
}

/* Returns 0 for a new key. */
static uint64_t version_of(const struct daemon *d, const char *key)
{
	uint64_t version = 0;

	(void)petal_registry_get(d->node.registry, key, NULL, 0, NULL,
				 &version);
	return version;
}

/* Finds the key and its version. Returns false after a refusal. */
static bool find(struct daemon *d, struct daemon_client *client,
		 const json_t *request, char key[KEY_BYTES],
		 uint64_t *ret_version)
{
	const char *name = json_string_value(json_object_get(request, "name"));

	if (name == NULL || name[0] == '\0' || strlen(name) > NAME_MAX_BYTES) {
		replica_clients_refuse(
			&d->node, client, -EINVAL,
			"expected a mirror's name of 1 to 50 characters");
		return false;
	}
	snprintf(key, KEY_BYTES, PREFIX "%s", name);
	*ret_version = version_of(d, key);
	return true;
}

/* Releases @value. */
static void swap(struct daemon *d, struct daemon_client *client,
		 const char *key, uint64_t version, json_t *value)
{
	json_t *request = json_pack("{s:s, s:I, s:o}", "key",
				    key + strlen(FRONT_STORE_PREFIX), "version",
				    (json_int_t)version, "value", value);

	daemon_store_serve(d, client, "store-swap", request);
	json_decref(request);
}

static bool has_room(const struct daemon *d)
{
	json_t *list = list_mirrors(d);
	size_t count = json_array_size(list);

	json_decref(list);
	return count < MIRRORS_MAX;
}

void daemon_mirrors_report(struct daemon *d, struct daemon_client *client,
			   const json_t *request)
{
	char key[KEY_BYTES];
	uint64_t version;
	json_t *report;

	if (!find(d, client, request, key, &version))
		return;
	if (version == 0 && !has_room(d)) {
		replica_clients_refuse(&d->node, client, -ENOSPC,
				       "the cluster knows 32 mirrors already: "
				       "see petal backup --forget");
		return;
	}
	report = json_pack("{s:I, s:I, s:I}", "time_ms", now_ms(d), "lag_ms",
			   ms_of(request, "lag_ms"), "every_ms",
			   ms_of(request, "every_ms"));
	if (report == NULL)
		replica_clients_refuse(&d->node, client, -ENOMEM,
				       "there is no memory");
	else
		swap(d, client, key, version, report);
}

static void delete_key(struct daemon *d, struct daemon_client *client,
		       const char *key);

static void deleted(struct replica *node, const struct daemon_swap *swap,
		    int status)
{
	struct daemon_client *client = replica_swaps_client(swap);

	if (client == NULL)
		return;
	/* The mirror's last report was still in flight. */
	if (status == -PETAL_ECONFLICT)
		delete_key(daemon_of(node), client, swap->key);
	else if (status < 0)
		replica_clients_refuse(
			node, client, status,
			"the registry has not confirmed the change, because no "
			"majority of its voters answers");
	else
		replica_clients_agree(node, client);
}

static void delete_key(struct daemon *d, struct daemon_client *client,
		       const char *key)
{
	struct daemon_swap *deletion =
		replica_swaps_add(&d->node, DAEMON_SWAP_VALUE, deleted, key,
				  version_of(d, key), "", 0);

	if (deletion == NULL)
		replica_clients_refuse(&d->node, client, -EAGAIN,
				       "too many changes are under way");
	else
		replica_swaps_await(deletion, client);
}

void daemon_mirrors_forget(struct daemon *d, struct daemon_client *client,
			   const json_t *request)
{
	char key[KEY_BYTES];
	uint64_t version;

	if (!find(d, client, request, key, &version))
		return;
	if (version == 0)
		replica_clients_refuse(
			&d->node, client, -ENOENT,
			"there is no such mirror: petal status lists them");
	else
		delete_key(d, client, key);
}

/* No two values of the registry have the same version. */
static int add_version(void *sum, const char *key, const void *bytes,
		       uint32_t length, uint64_t version)
{
	(void)bytes;
	(void)length;
	if (strncmp(key, PREFIX, strlen(PREFIX)) != 0)
		*(uint64_t *)sum += petal_mix(version);
	return 0;
}

json_int_t daemon_mirrors_list_digest(const struct daemon *d)
{
	uint64_t sum = 0;

	for (unsigned i = 0; i < d->node.slots_end; i++) {
		if (replica_slots_is_current(&d->node.rings[i]))
			sum += petal_mix(d->node.rings[i].config.version);
	}
	petal_registry_each(d->node.registry, FRONT_STORE_PREFIX, add_version,
			    &sum);
	return (json_int_t)(sum >> 1 | 1);
}

json_t *daemon_mirrors_digests(struct daemon *d, const json_t *request)
{
	uint64_t slot =
		(uint64_t)json_integer_value(json_object_get(request, "first"));
	uint64_t digests[PETAL_CUT_DIGEST_PAGE], now_ns = petal_clock_now_ns();
	char hex[2 * sizeof(digests) + 1];
	size_t count = 0;

	for (; slot < d->node.slots_end && count < PETAL_CUT_DIGEST_PAGE;
	     slot++) {
		struct daemon_ring *ring = &d->node.rings[slot];

		if (!replica_slots_is_current(ring) ||
		    !replica_slots_is_open(ring))
			continue;
		/* The tenure of a ring that nobody has open is not kept up to date. */
		if (ring->open_count == 0)
			replica_rings_tell(ring);
		if (petal_log_hands_out(&ring->log, now_ns))
			digests[count++] = petal_cut_digest(
				&ring->log,
				petal_load(
					&ring->log.marks
						 ->level_pos[PETAL_LEVEL_MEM2],
					PETAL_RELAXED));
	}
	sodium_bin2hex(hex, sizeof(hex), (const uint8_t *)digests,
		       count * sizeof(digests[0]));
	return json_pack("{s:b, s:s, s:I}", "ok", 1, "digests", hex, "next",
			 (json_int_t)(slot < d->node.slots_end ? slot : 0));
}
