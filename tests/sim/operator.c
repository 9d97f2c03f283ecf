/* SPDX-License-Identifier: Apache-2.0 */
/* The requests of an operator, one at a time, through the first client of a node. */
#include "tests/sim/private.h"

#include <stdarg.h>

#define AGAIN_NS PETAL_MS(100)

static void finish(struct sim *sim, int status)
{
	json_decref(sim->errand.request);
	sim->errand = (struct sim_errand){ .status = status };
}

/* A node that has the ring says that it exists, whatever size is asked for. */
static void check_create(struct sim *sim, int err)
{
	const json_t *request = sim->errand.request;
	const char *name = json_string_value(json_object_get(request, "name"));
	const char *op = json_string_value(json_object_get(request, "op"));

	if (err != -EINVAL || op == NULL || name == NULL ||
	    strcmp(op, "ring-create") != 0)
		return;
	for (unsigned i = 0; i < sim->ring_count; i++) {
		const struct sim_ring *ring = &sim->rings[i];

		SIM_EXPECT(sim,
			   strcmp(name, ring->config.name) != 0 ||
				   sim_slot(&sim->nodes[sim->errand.node],
					    ring) == NULL,
			   "n%u does not say that %s exists", sim->errand.node,
			   name);
	}
}

void sim_errand_answered(struct sim *sim, const json_t *answer)
{
	struct sim_errand *errand = &sim->errand;
	const char *text =
		json_string_value(json_object_get(answer, "message"));
	int err = (int)json_integer_value(json_object_get(answer, "error"));

	if (errand->id == 0 ||
	    json_integer_value(json_object_get(answer, "id")) != errand->id)
		return;
	errand->id = 0;
	json_decref(sim->errand_answer);
	sim->errand_answer = json_incref((json_t *)answer);
	check_create(sim, err);
	if (err == 0 && json_is_false(json_object_get(answer, "done")))
		errand->status = -EINPROGRESS;
	else if (err != errand->status || err == 0)
		sim_tell(sim, "n%u answers: %s", errand->node,
			 text != NULL ? text : "done");
	if (err != 0 || !json_is_false(json_object_get(answer, "done")))
		errand->status = err;
	if (errand->end_ns == 0)
		finish(sim, err);
	else if (errand->status != -EAGAIN && errand->status != -EINPROGRESS)
		finish(sim, errand->status);
}

static void try_again(void *arg, const void *bytes, size_t length)
{
	struct sim *sim = arg;
	struct sim_errand *errand = &sim->errand;
	struct sim_node *node = &sim->nodes[errand->node];
	json_t *request;

	(void)length;
	if (errand->number != sim_word(bytes))
		return;
	if (node->d == NULL || node->life != errand->life ||
	    node->stage > SIM_DRAINS) {
		finish(sim, -EPIPE);
		return;
	}
	if (errand->end_ns != 0 && sim_now_ns(sim) >= errand->end_ns) {
		finish(sim, errand->status < 0 ? errand->status : -ETIMEDOUT);
		return;
	}
	sim_after(sim, AGAIN_NS, try_again, sim, errand->number);
	if (errand->id != 0 || node->is_suspended)
		return;
	request = json_copy(errand->request);
	errand->id = (json_int_t)++sim->next_number;
	json_object_set_new(request, "id", json_integer(errand->id));
	sim->local = node;
	node->d->now_ns = node->d->world.now_ns(node->d);
	replica_request(node->d, &node->d->clients[0], request);
	json_decref(request);
	sim_node_wake(node);
	sim_check(sim, node);
}

__attribute__((format(printf, 4, 0))) static void
begin(struct sim *sim, uint32_t node, uint64_t patience_ns, const char *format,
      va_list arguments)
{
	char text[1024];

	vsnprintf(text, sizeof(text), format, arguments);
	sim_tell(sim, "* the operator asks n%u: %s", node, text);
	for (char *at = strchr(text, '\''); at != NULL; at = strchr(at, '\''))
		*at = '"';
	finish(sim, 0);
	sim->errand = (struct sim_errand){
		.request = json_loads(text, 0, NULL),
		.number = ++sim->next_number,
		.node = node,
		.life = sim->nodes[node].life,
		.end_ns = patience_ns == 0 ? 0 : sim_now_ns(sim) + patience_ns,
	};
	SIM_EXPECT(sim, sim->errand.request != NULL, "this is no JSON: %s",
		   text);
	sim_after(sim, 0, try_again, sim, sim->errand.number);
}

void sim_errand_begin(struct sim *sim, uint32_t node, uint64_t patience_ns,
		      const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	begin(sim, node, patience_ns, format, arguments);
	va_end(arguments);
}

static bool is_idle(const struct sim *sim, unsigned unused)
{
	(void)unused;
	return sim->errand.request == NULL;
}

static int await(struct sim *sim)
{
	SIM_EXPECT(sim, sim_await(sim, is_idle, 0), "a request gets no answer");
	return sim->errand.status;
}

int sim_ask(struct sim *sim, uint32_t node, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	begin(sim, node, 0, format, arguments);
	va_end(arguments);
	return await(sim);
}

int sim_order(struct sim *sim, uint32_t node, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	begin(sim, node, SIM_PATIENCE_NS / 2, format, arguments);
	va_end(arguments);
	return await(sim);
}

void sim_errand_create(struct sim *sim, uint32_t node,
		       const struct sim_shape *shape)
{
	struct sim_ring *ring = &sim->rings[sim->ring_count];
	struct sim_shape *s = &ring->shape;
	char sizes[96], copy[512] = "", grows[64] = "", shards[32] = "";

	assert_in_range(sim->ring_count, 0, SIM_RINGS_MAX - 1);
	ring->sim = sim;
	ring->index = sim->ring_count++;
	snprintf(ring->name, sizeof(ring->name), "r%u", ring->index);
	*s = *shape;
	s->least = s->least != PETAL_LEVEL_NONE ? s->least : PETAL_LEVEL_MEM2;
	s->data_bytes = s->data_bytes != 0 ? s->data_bytes
					   : PETAL_LOG_DATA_BYTES_MIN;
	s->slots = s->slots != 0 ? s->slots : 64;
	s->message_bytes = s->message_bytes != 0 ? s->message_bytes : 64;
	sim_programs_open(ring);
	snprintf(sizes, sizeof(sizes), "'slots':%u,'lease_ns':%" PRIu64 "%s",
		 s->slots, SIM_LEASE_NS, s->has_state ? ",'state':true" : "");
	if (s->is_followed)
		snprintf(copy, sizeof(copy), ",{'name':'copy','follows':1,%s}",
			 sizes);
	for (uint32_t n = 0; n < s->more_groups; n++)
		snprintf(copy + strlen(copy), sizeof(copy) - strlen(copy),
			 ",{'name':'g%u','follows':1,%s}", n, sizes);
	if (s->grows)
		snprintf(grows, sizeof(grows), "'grows_to':%" PRIu64 ",",
			 s->data_bytes);
	if (s->shards > 1)
		snprintf(shards, sizeof(shards), "'shards':%u,", s->shards);
	sim_errand_begin(
		sim, node, PETAL_S(10),
		"{'op':'ring-create','name':'r%u','level':'%s','when_out':'%s',"
		"'sparse':%s,%s%s%s'data_bytes':%" PRIu64
		",'queues':[{'name':'work','known_ids':%u,"
		"'keep_ms':%" PRIu64 ",'keep_bytes':%" PRIu64 ","
		"%s},{'name':'done',%s}%s]}",
		ring->index, petal_level_name(s->least),
		petal_ring_config_out_name(s->when_out),
		s->is_sparse ? "true" : "false",
		s->is_spread ? "'by':'a client'," : "", grows, shards,
		s->data_bytes, s->has_ids ? 4 * SIM_WINDOW : s->known_ids,
		s->keep_ms, s->keep_bytes, sizes, sizes, copy);
}

unsigned sim_create(struct sim *sim, uint32_t node,
		    const struct sim_shape *shape)
{
	unsigned ring = sim->ring_count;

	sim_errand_create(sim, node, shape);
	SIM_EXPECT(sim, await(sim) == 0, "the ring is not created");
	for (unsigned i = ring; i < sim->ring_count; i++)
		assert_whole(sim, i);
	return ring;
}

void sim_errand_place(struct sim *sim, uint32_t node, const char *op,
		      uint32_t id, unsigned network)
{
	struct petal_config_node place;
	char clients[sizeof(place.clients) + 16] = "";

	assert_in_range(id, 1, SIM_NODES);
	sim_node_place(&place, id, network);
	if (sim->options.has_fronts)
		snprintf(clients, sizeof(clients), ",'clients':'%s'",
			 place.clients);
	sim_errand_begin(sim, node, PETAL_S(10),
			 "{'op':'node-%s','name':'%s','domain':'%s',"
			 "'fabric':'%s','registry':'%s'%s}",
			 op, place.member.name, place.member.domain,
			 place.member.address, place.registry, clients);
}

uint32_t sim_add(struct sim *sim, uint32_t at)
{
	uint32_t id = sim->list.last + 1;

	sim_errand_place(sim, at, "add", id, 0);
	SIM_EXPECT(sim, await(sim) == 0, "n%u is not added", id);
	sim_start(sim, id);
	return id;
}
