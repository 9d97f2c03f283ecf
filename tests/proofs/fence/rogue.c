/* SPDX-License-Identifier: Apache-2.0 */
/* What stands between petald and its wire: see rogue.h. */
#include "tests/proofs/fence/rogue.h"

#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "fabric/replica/storage/promise.h"

/* As in fabric/replica/epoch/rings.c: acks lie before it. */
#define ORDERS_OFFSET 4096u

struct rogue_page *rogue_page;

int __real_petal_wire_poll(struct petal_wire *wire,
			   struct petal_wire_event *events, unsigned max);
int __wrap_petal_wire_poll(struct petal_wire *wire,
			   struct petal_wire_event *events, unsigned max);
int __real_petal_wire_arm(struct petal_wire *wire);
int __wrap_petal_wire_arm(struct petal_wire *wire);
void __real_petal_wire_close(struct petal_wire *wire);
void __wrap_petal_wire_close(struct petal_wire *wire);
void __real_petal_wire_unregister(struct petal_wire_region *region);
void __wrap_petal_wire_unregister(struct petal_wire_region *region);
int __real_petal_wire_write(struct petal_wire *wire, uint32_t peer,
			    struct petal_wire_region *from, const void *local,
			    uint64_t length, const struct petal_wire_key *to,
			    uint64_t offset, bool notify, uint64_t data,
			    uint64_t cookie);
int __wrap_petal_wire_write(struct petal_wire *wire, uint32_t peer,
			    struct petal_wire_region *from, const void *local,
			    uint64_t length, const struct petal_wire_key *to,
			    uint64_t offset, bool notify, uint64_t data,
			    uint64_t cookie);
int __real_petal_wire_push(struct petal_wire *wire, uint32_t peer,
			   struct petal_wire_region *from, const void *local,
			   uint64_t length, const struct petal_wire_key *to,
			   uint64_t offset);
int __wrap_petal_wire_push(struct petal_wire *wire, uint32_t peer,
			   struct petal_wire_region *from, const void *local,
			   uint64_t length, const struct petal_wire_key *to,
			   uint64_t offset);
int __real_petal_wire_put(struct petal_wire *wire, uint32_t peer,
			  const void *bytes, uint32_t length,
			  const struct petal_wire_key *to, uint64_t offset);
int __wrap_petal_wire_put(struct petal_wire *wire, uint32_t peer,
			  const void *bytes, uint32_t length,
			  const struct petal_wire_key *to, uint64_t offset);
int __real_petal_promise_try(struct petal_promise *promise);
int __wrap_petal_promise_try(struct petal_promise *promise);

__attribute__((constructor)) static void open_page(void)
{
	static struct rogue_page alone;
	const char *path = getenv("PETAL_ROGUE");
	int fd = path == NULL ? -1 : open(path, O_RDWR | O_CLOEXEC);

	rogue_page = &alone;
	if (fd < 0)
		return;
	rogue_page = mmap(NULL, sizeof(*rogue_page), PROT_READ | PROT_WRITE,
			  MAP_SHARED, fd, 0);
	close(fd);
	if (rogue_page == MAP_FAILED)
		abort();
}

uint64_t rogue_random(uint64_t *state)
{
	uint64_t x = *state == 0 ? UINT64_C(0x9e3779b97f4a7c15) : *state;

	x ^= x << 13;
	x ^= x >> 7;
	x ^= x << 17;
	*state = x;
	return x * UINT64_C(0x2545f4914f6cdd1d) >> 16;
}

int __wrap_petal_wire_poll(struct petal_wire *wire,
			   struct petal_wire_event *events, unsigned max)
{
	uint64_t drop = atomic_exchange(&rogue_page->drop, 0);
	int count;

	if (drop != 0)
		petal_wire_drop(wire, (uint32_t)drop);
	if (atomic_load(&rogue_page->attack) != 0)
		rogue_attack(wire);
	count = __real_petal_wire_poll(wire, events, max);
	for (int i = 0; i < count; i++) {
		if (events[i].type == PETAL_WIRE_DOWN &&
		    atomic_load(&rogue_page->attack) != 0)
			rogue_page->ended++;
	}
	rogue_watch_look();
	rogue_watch_answer();
	return count;
}

/* Who attacks does not sleep. */
int __wrap_petal_wire_arm(struct petal_wire *wire)
{
	int more = __real_petal_wire_arm(wire);

	return more == 0 && atomic_load(&rogue_page->attack) != 0 ? 1 : more;
}

void __wrap_petal_wire_close(struct petal_wire *wire)
{
	rogue_forget(wire);
	__real_petal_wire_close(wire);
}

void __wrap_petal_wire_unregister(struct petal_wire_region *region)
{
	if (atomic_load(&rogue_page->plant) == 0)
		__real_petal_wire_unregister(region);
}

int __wrap_petal_wire_write(struct petal_wire *wire, uint32_t peer,
			    struct petal_wire_region *from, const void *local,
			    uint64_t length, const struct petal_wire_key *to,
			    uint64_t offset, bool notify, uint64_t data,
			    uint64_t cookie)
{
	int err = __real_petal_wire_write(wire, peer, from, local, length, to,
					  offset, notify, data, cookie);

	if (err == 0)
		rogue_note_data(wire, peer, to, local, length, offset);
	return err;
}

int __wrap_petal_wire_push(struct petal_wire *wire, uint32_t peer,
			   struct petal_wire_region *from, const void *local,
			   uint64_t length, const struct petal_wire_key *to,
			   uint64_t offset)
{
	int err = __real_petal_wire_push(wire, peer, from, local, length, to,
					 offset);

	if (err == 0)
		rogue_note_data(wire, peer, to, local, length, offset);
	return err;
}

int __wrap_petal_wire_put(struct petal_wire *wire, uint32_t peer,
			  const void *bytes, uint32_t length,
			  const struct petal_wire_key *to, uint64_t offset)
{
	int err = __real_petal_wire_put(wire, peer, bytes, length, to, offset);

	if (err == 0 && offset >= ORDERS_OFFSET)
		rogue_note_lines(wire, peer, to);
	return err;
}

int __wrap_petal_promise_try(struct petal_promise *promise)
{
	if (atomic_load(&rogue_page->hold) != 0)
		return -EAGAIN;
	return __real_petal_promise_try(promise);
}
