/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/queue/renewer.h"

#include <pthread.h>
#include <sys/param.h>
#include <time.h>

#include "shm/clock.h"

#define PAUSE_MIN_NS PETAL_MS(10)
#define PAUSE_MAX_NS PETAL_S(1)

static struct {
	pthread_mutex_t lock; /* also of the client, while @count is not 0 */
	bool has_thread;
	struct petal_client *client;
	uint64_t lease_ns, due_ns;
	unsigned count;
	struct petal_receipt receipts[PETAL_CLIENT_TAKE_MAX];
} renewer = { .lock = PTHREAD_MUTEX_INITIALIZER };

static uint64_t pause_ns(void)
{
	return MAX(MIN(renewer.lease_ns / 4, PAUSE_MAX_NS), PAUSE_MIN_NS);
}

/* A failure needs no handling: the acknowledgement finds out whether the leases have ended. */
static void *run(void *unused)
{
	for (;;) {
		struct timespec pause;

		pthread_mutex_lock(&renewer.lock);
		for (unsigned at = 0;
		     at < renewer.count && petal_clock_has_come(renewer.due_ns);
		     at += PETAL_CLIENT_RECEIPTS_MAX)
			petal_client_extend(
				renewer.client, &renewer.receipts[at],
				MIN(renewer.count - at,
				    PETAL_CLIENT_RECEIPTS_MAX),
				renewer.lease_ns,
				petal_clock_now_ns() + PAUSE_MAX_NS);
		pause = petal_clock_timespec(pause_ns());
		pthread_mutex_unlock(&renewer.lock);
		nanosleep(&pause, NULL);
	}
	return unused;
}

void cli_renewer_begin(struct petal_client *client,
		       const struct petal_client_message *const *messages,
		       unsigned count, uint64_t lease_ns)
{
	pthread_t thread;

	pthread_mutex_lock(&renewer.lock);
	renewer.client = client;
	renewer.lease_ns = lease_ns;
	renewer.due_ns = petal_clock_now_ns() + pause_ns();
	renewer.count = count;
	for (unsigned i = 0; i < count; i++)
		renewer.receipts[i] = messages[i]->receipt;
	pthread_mutex_unlock(&renewer.lock);
	if (!renewer.has_thread &&
	    pthread_create(&thread, NULL, run, NULL) == 0) {
		pthread_detach(thread);
		renewer.has_thread = true;
	}
}

void cli_renewer_end(void)
{
	pthread_mutex_lock(&renewer.lock);
	renewer.count = 0;
	pthread_mutex_unlock(&renewer.lock);
}
