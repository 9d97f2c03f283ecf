/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/config/names.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include "fabric/net/lookup.h"
#include "shm/clock.h"

#define NAMES_MAX 256u /* more than three for each node */
#define AGAIN_NS PETAL_S(1)

/* Both texts end with ":0" in place of a port. */
struct name {
	char text[PETAL_HOST_ADDRESS_BYTES]; /* fixed while is_asked */
	char numeric[PETAL_HOST_ADDRESS_BYTES];
	int err; /* 0: numeric is valid */
	bool is_asked;
	uint64_t asked_ns;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct name names[NAMES_MAX];

static void *look_up(void *arg)
{
	char numeric[PETAL_HOST_ADDRESS_BYTES];
	struct name *name = arg;
	int err = petal_host_resolve(name->text, false, numeric);

	pthread_mutex_lock(&lock);
	if (err == 0)
		strcpy(name->numeric, numeric);
	if (name->err != 0)
		name->err = err;
	name->is_asked = false;
	pthread_mutex_unlock(&lock);
	return NULL;
}

static void ask(struct name *name)
{
	uint64_t now_ns = petal_clock_now_ns();

	if (name->is_asked ||
	    (name->asked_ns != 0 && now_ns < name->asked_ns + AGAIN_NS))
		return;
	name->asked_ns = now_ns;
	name->is_asked = lookup_thread_start(look_up, name) == 0;
}

/* A new name takes the place that was unused for longest. NULL: all places wait for answers. */
static struct name *name_of(const char *text)
{
	struct name *oldest = NULL;

	for (struct name *name = names; name < names + NAMES_MAX; name++) {
		if (strcmp(name->text, text) == 0)
			return name;
		if (!name->is_asked &&
		    (oldest == NULL || name->asked_ns < oldest->asked_ns))
			oldest = name;
	}
	if (oldest != NULL) {
		*oldest = (struct name){ .err = -EINPROGRESS };
		strcpy(oldest->text, text);
	}
	return oldest;
}

int petal_names_find(const char *address,
		     char ret_numeric[PETAL_HOST_ADDRESS_BYTES])
{
	char text[PETAL_HOST_ADDRESS_BYTES];
	struct name *name;
	int err = -EINPROGRESS;

	if (!petal_host_is_name(address))
		return petal_host_resolve(address, false, ret_numeric);
	petal_host_join(address, ":0", text);
	pthread_mutex_lock(&lock);
	name = name_of(text);
	if (name != NULL) {
		ask(name);
		err = name->err;
	}
	if (err == 0)
		petal_host_join(name->numeric, address, ret_numeric);
	pthread_mutex_unlock(&lock);
	return err;
}
