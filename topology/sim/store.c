/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The durable actors of a simulation. This library comes before petalith-client, and replaces
 * petal_durable_open(), so a program needs no change.
 *
 * A ring (ring.h) is on no node. A node that is cut from all others, by "cut n1", also loses the
 * ring, and its calls wait. A crashed process returns its messages at once, and a crashed host when
 * their leases end.
 */
#include "topology/sim/private.h"
#include "topology/sim/ring.h"

#define SLICE_NS PETAL_MS(1) /* the scenario waits in such steps */

struct sim_store {
	struct sim_store *next;
	struct sim_ring *ring;
};

static struct petal_kernel *kernel_of(void *world)
{
	return ((struct petal_sim *)world)->kernel;
}

static void count(void *world, int events)
{
	if (events > 0)
		((struct petal_sim *)world)->pending++;
	else
		sim_event_begin(world);
}

static uint64_t latency_ns(void *world, uint64_t serial)
{
	const struct petal_sim *sim = world;

	return sim->least_ns + petal_mix(petal_mix(sim->plan.seed) + serial) %
				       (sim->more_ns + 1);
}

static void note(void *world, uint32_t length)
{
	record_hash(world, length ^ petal_sim_now_ns(world) << 24);
}

/* The owner of a handle is its process, or NULL for the scenario. */
static bool is_cut(const struct sim_handle *handle)
{
	const struct sim_process *process = handle->owner;

	for (size_t i = 0; process != NULL && i < process->sim->cut_count;
	     i++) {
		if (petal_fault_cuts(&process->sim->cuts[i], process->node,
				     "(ring)"))
			return true;
	}
	return false;
}

static void rouse(struct sim_handle *handle)
{
	struct sim_process *process = handle->owner;

	if (process == NULL)
		return;
	if (handle->is_sleeping)
		process->boot_ns = petal_sim_now_ns(process->sim);
	process->has_work = true;
	sim_serve_after(process, 0);
}

static int sleep_until(struct sim_handle *handle, uint64_t deadline_ns)
{
	struct petal_sim *sim = sim_current;
	const uint64_t now_ns = petal_sim_now_ns(sim);

	if (now_ns >= deadline_ns)
		return 0;
	if (sim->is_running && sim->booting == NULL) {
		if (handle->store.is_leaving)
			return -EDEADLK;
		sim_misuse(sim, -EINVAL,
			   "a behaviour has waited for a durable actor: "
			   "expected petal_durable_attach()");
		abort();
	}
	sim_sleep(sim, sim->booting == NULL && deadline_ns - now_ns > SLICE_NS
			       ? SLICE_NS
			       : deadline_ns - now_ns);
	return 0;
}

/* The ring's name is the part of an address after its hosts, and before its directories. */
static struct sim_ring *ring_get(struct petal_sim *sim, const char *address)
{
	static const struct sim_world world = {
		kernel_of, count, latency_ns,  note,
		is_cut,    rouse, sleep_until, NULL,
	};
	const char *scheme = address != NULL ? strstr(address, "://") : NULL;
	const char *name = scheme != NULL ? strchr(scheme + 3, '/') : address;
	char own[STORE_QUEUE_BYTES] = "";
	struct sim_store *store;
	size_t length;

	if (name == NULL)
		return NULL;
	name += scheme != NULL;
	length = strcspn(name, "@");
	if (length == 0 || length >= sizeof(own))
		return NULL;
	memcpy(own, name, length);
	for (store = sim->stores; store != NULL; store = store->next) {
		if (strcmp(sim_ring_name(store->ring), own) == 0)
			return store->ring;
	}
	store = malloc(sizeof(*store));
	if (store == NULL)
		abort();
	*store = (struct sim_store){ sim->stores,
				     sim_ring_open(&world, sim, own, false) };
	sim->stores = store;
	return store->ring;
}

/* As in fabric/actors.h, which this layer cannot include. The options are for clusters. */
struct petal_durable_options;
int petal_durable_open(const char *address,
		       const struct petal_durable_options *options,
		       struct petal_durable **ret_durable);

int petal_durable_open(const char *address,
		       const struct petal_durable_options *options,
		       struct petal_durable **ret_durable)
{
	struct petal_sim *sim = sim_current;
	struct sim_ring *ring = sim != NULL ? ring_get(sim, address) : NULL;
	struct sim_handle *handle;
	int err;

	(void)options;
	if (ring == NULL)
		return petal_durable_make(
			NULL, -EINVAL,
			sim != NULL
				? "the address names no ring of 1 to 31 characters"
				: "the program has the simulator, but no open simulation",
			ret_durable);
	handle = sim_ring_connect(ring, sim->running);
	err = petal_durable_make(&handle->store, 0, NULL, ret_durable);
	handle->durable = err == 0 ? *ret_durable : NULL;
	return err;
}

int petal_sim_take(struct petal_sim *sim, const char *ring, const char *queue,
		   void *ret_bytes, size_t size)
{
	struct sim_ring *own = ring_get(sim, ring);
	const void *bytes;
	int length = own != NULL ? sim_ring_take(own, queue, size, &bytes)
				 : -ENOENT;

	if (length > 0)
		memcpy(ret_bytes, bytes, (size_t)length);
	return length;
}

void store_lose(struct sim_process *process, bool is_silent)
{
	for (struct sim_store *store = process->sim->stores; store != NULL;
	     store = store->next) {
		for (struct sim_handle *handle = sim_ring_handles(store->ring);
		     handle != NULL; handle = handle->next) {
			if (handle->owner != process || handle->durable == NULL)
				continue;
			handle->is_silent = is_silent;
			petal_durable_abandon(handle->durable);
		}
	}
}

void store_cut(struct petal_sim *sim)
{
	for (struct sim_store *store = sim->stores; store != NULL;
	     store = store->next)
		sim_ring_follow_cuts(store->ring);
}

void store_free(struct petal_sim *sim)
{
	for (struct sim_store *store; (store = sim->stores) != NULL;
	     free(store)) {
		sim_ring_close(store->ring);
		sim->stores = store->next;
	}
}
