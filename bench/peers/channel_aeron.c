/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An installed Aeron as the transport of channel_load.h: exclusive IPC publications, filled and
 * read in place, with pre-touched terms. Party 0 runs the media driver whenever it has to wait, so
 * that the leg needs no third CPU.
 */
#include "bench/channel_leg.h"

#if PETAL_WITH_AERON

#include <aeron/aeronc.h>
#include <aeronmd/aeronmd.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

#include "bench/channel_load.h"

static aeron_driver_context_t *driver_context;
static aeron_driver_t *driver;
static aeron_t *client;
static aeron_exclusive_publication_t *outs[LOAD_LANES_MAX];
static aeron_image_t *ins[LOAD_LANES_MAX];

static void lanes_idle(void)
{
	if (driver)
		aeron_driver_main_do_work(driver);
	if (client)
		aeron_main_do_work(client);
}

static bool driver_start(const char *folder)
{
	return aeron_driver_context_init(&driver_context) == 0 &&
	       aeron_driver_context_set_dir(driver_context, folder) == 0 &&
	       aeron_driver_context_set_dir_delete_on_start(driver_context,
							    true) == 0 &&
	       aeron_driver_context_set_dir_delete_on_shutdown(driver_context,
							       true) == 0 &&
	       aeron_driver_context_set_term_buffer_sparse_file(driver_context,
								false) == 0 &&
	       aeron_driver_context_set_threading_mode(
		       driver_context, AERON_THREADING_MODE_INVOKER) == 0 &&
	       aeron_driver_init(&driver, driver_context) == 0 &&
	       aeron_driver_start(driver, true) == 0;
}

static bool client_start(const char *folder)
{
	aeron_context_t *context;

	return aeron_context_init(&context) == 0 &&
	       aeron_context_set_dir(context, folder) == 0 &&
	       aeron_context_set_use_conductor_agent_invoker(context, true) ==
		       0 &&
	       aeron_context_set_pre_touch_mapped_memory(context, true) == 0 &&
	       aeron_init(&client, context) == 0 && aeron_start(client) == 0;
}

static bool publication_add(const struct load *load, uint32_t lane)
{
	aeron_async_add_exclusive_publication_t *request;
	int result = aeron_async_add_exclusive_publication(
		&request, client,
		load->lanes > 1 ? "aeron:ipc?term-length=256k"
		: load->bytes > CHANNEL_SMALL
			? "aeron:ipc?term-length=1m|mtu=32k"
			: "aeron:ipc?term-length=1m",
		(int32_t)(1 + 2 * lane + !load->leg->party));

	for (; result == 0; lanes_idle())
		result = aeron_async_add_exclusive_publication_poll(&outs[lane],
								    request);
	return result > 0;
}

static bool image_add(const struct load *load, uint32_t lane)
{
	aeron_async_add_subscription_t *request;
	aeron_subscription_t *subscription = NULL;
	int result = aeron_async_add_subscription(
		&request, client, "aeron:ipc",
		(int32_t)(1 + 2 * (lane % load->lanes) + load->leg->party),
		NULL, NULL, NULL, NULL);

	for (; result == 0; lanes_idle())
		result = aeron_async_add_subscription_poll(&subscription,
							   request);
	for (; result > 0 && !ins[lane]; lanes_idle())
		ins[lane] = aeron_subscription_image_at_index(subscription, 0);
	return result > 0;
}

static int lanes_open(struct load *load)
{
	struct channel_score *score = &load->leg->court->score;
	char folder[PATH_MAX];
	bool is_well;

	snprintf(score->version, sizeof(score->version), "Aeron %s",
		 aeron_version_text());
	snprintf(folder, sizeof(folder), "%s/aeron",
		 getenv("PETAL_CHANNEL_DIR"));
	is_well = load->leg->party || driver_start(folder);
	if (is_well) {
		lanes_idle();
		load_meet(load);
		is_well = client_start(folder);
	}
	for (uint32_t i = 0; i < load->lanes && is_well; i++)
		is_well = (!load->writes || publication_add(load, i)) &&
			  (!load->reads || image_add(load, i));
	for (uint32_t i = 1; i < load->fanout && load->reads && is_well; i++)
		is_well = image_add(load, i);
	return is_well ? 0 : channel_leg_skip(load->leg, "%s", aeron_errmsg());
}

ALWAYS int lanes_send(struct load *load, uint32_t lane, uint64_t value)
{
	aeron_buffer_claim_t claim;
	int64_t result;

	while ((result = aeron_exclusive_publication_try_claim(
			outs[lane], load->bytes, &claim)) < 0) {
		if (result < AERON_PUBLICATION_ADMIN_ACTION)
			return -EPIPE;
		lanes_idle();
	}
	load_fill(load, claim.data, value);
	return aeron_buffer_claim_commit(&claim) < 0 ? -EPIPE : 0;
}

static void on_fragment(void *load, const uint8_t *bytes, size_t length,
			aeron_header_t *header)
{
	(void)length;
	(void)header;
	load_arrive(load, bytes);
}

static void on_further_fragment(void *load, const uint8_t *bytes, size_t length,
				aeron_header_t *header)
{
	(void)length;
	(void)header;
	load_overhear(load, bytes);
}

ALWAYS int lanes_poll(struct load *load)
{
	static uint32_t misses;
	int found = 0;

	for (uint32_t i = 1; i < load->fanout; i++)
		found |= aeron_image_poll(ins[i], on_further_fragment, load,
					  LOAD_FRAGMENTS);
	for (uint32_t i = 0; i < load->lanes && found >= 0; i++)
		found |= aeron_image_poll(
			ins[i], on_fragment, load,
			load->shape == CHANNEL_STREAM ? LOAD_FRAGMENTS : 1);
	/* An echo that is late waits for the driver. */
	misses = found ? 0 : misses + 1;
	if (driver && misses > 1000)
		lanes_idle();
	return found < 0 ? -EPIPE : 0;
}

static void lanes_close(void)
{
	if (!driver)
		return;
	aeron_driver_close(driver);
	aeron_driver_context_close(driver_context);
}

#endif

int channel_load_aeron(struct channel_leg *leg)
{
#if PETAL_WITH_AERON
	return load_run(leg);
#else
	return channel_leg_skip(leg, "Aeron was not found when this was built");
#endif
}
