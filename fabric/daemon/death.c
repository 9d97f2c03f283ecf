/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/daemon/death.h"

#include <assert.h>
#include <linux/futex.h>
#include <stddef.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "fabric/replica/core/state.h"
#include "shm/barrier.h"

static_assert(PETAL_LOG_PRIMARY_DIED == FUTEX_OWNER_DIED,
	      "the kernel sets this bit");
static_assert(
	2 * DAEMON_RINGS_MAX <= ROBUST_LIST_LIMIT,
	"the kernel follows the links of the last two epochs of all rings");
static_assert(sizeof(struct petal_u64) == sizeof(struct robust_list),
	      "a link is a pointer");

/* The kernel's struct robust_list_head. */
static struct {
	struct petal_u64 link;
	long futex_offset;
	void *pending;
} head = {
	.futex_offset = (long)offsetof(struct petal_log_marks, primary_tid) -
			(long)offsetof(struct petal_log_marks, primary_link),
};

/* A private copy of the list. The head links to the last entry, and each to the one before it. */
static struct petal_u64 *entries[DAEMON_SLOTS_MAX];
static unsigned count;

/*
 * Links the entry at @place to the one before @next. The place @count is the head. One store
 * changes the list, so the list is whole at each instruction.
 */
static void link_before(unsigned place, unsigned next)
{
	petal_barrier_light();
	petal_store(place == count ? &head.link : entries[place],
		    (uintptr_t)(next == 0 ? &head.link : entries[next - 1]),
		    PETAL_RELAXED);
}

/* Returns the place of a log's entry; count: it has none. */
static unsigned find(const struct petal_log_marks *marks)
{
	unsigned place = 0;

	while (place < count && entries[place] != &marks->primary_link)
		place++;
	return place;
}

bool daemon_death_watch(struct petal_log_marks *marks)
{
	if (find(marks) < count)
		return true;
	if (count == 0) {
		link_before(0, 0);
		if (syscall(SYS_set_robust_list, &head, sizeof(head)) < 0)
			return false;
	}
	petal_store(&marks->primary_tid, (uint32_t)gettid(), PETAL_RELAXED);
	entries[count++] = &marks->primary_link;
	link_before(count - 1, count - 1);
	link_before(count, count);
	return true;
}

void daemon_death_unwatch(const struct petal_log_marks *marks)
{
	unsigned place = find(marks);

	if (place == count)
		return;
	link_before(place + 1, place);
	for (count--; place < count; place++)
		entries[place] = entries[place + 1];
}
