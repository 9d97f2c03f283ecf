/* SPDX-License-Identifier: Apache-2.0 */
/* Loads the carrier of rdma.c, and with it libfabric. The library stays loaded. */
#include "fabric/router/rdma.h"

#include <dlfcn.h>
#include <errno.h>
#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>

#define LIBRARY "libpetalith-fabric.so.0"

/* libfabric may load libpsm_infinipath, which installs handlers for these. */
static const int signals[] = {
	SIGABRT, SIGBUS, SIGILL, SIGINT, SIGSEGV, SIGTERM
};

#define SIGNALS (sizeof(signals) / sizeof(signals[0]))

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
/* Not NULL if the program is linked with that library, as petald is. */
#pragma weak petal_rdma_carrier
static const struct router_carrier *loaded = &petal_rdma_carrier;

/* The library beside this one belongs to the same build, so it comes first. */
static void *open_library(void)
{
	char path[PATH_MAX];
	void *library = NULL;
	const char *slash;
	Dl_info own;

	if (dladdr(&router_rdma, &own) != 0 &&
	    (slash = strrchr(own.dli_fname, '/')) != NULL) {
		snprintf(path, sizeof(path), "%.*s/" LIBRARY,
			 (int)(slash - own.dli_fname), own.dli_fname);
		library = dlopen(path, RTLD_NOW);
	}
	return library != NULL ? library : dlopen(LIBRARY, RTLD_NOW);
}

static void load_once(char why[ROUTER_WHY_BYTES])
{
	struct sigaction before[SIGNALS];
	void *library;

	for (unsigned i = 0; i < SIGNALS; i++)
		sigaction(signals[i], NULL, &before[i]);
	library = open_library();
	for (unsigned i = 0; i < SIGNALS; i++)
		sigaction(signals[i], &before[i], NULL);
	if (library != NULL)
		loaded = dlsym(library, "petal_rdma_carrier");
	if (loaded == NULL)
		snprintf(why, ROUTER_WHY_BYTES,
			 "RDMA needs " LIBRARY " of this release, and "
			 "libfabric: %s",
			 dlerror());
}

static const struct router_carrier *load(char why[ROUTER_WHY_BYTES])
{
	const struct router_carrier *carrier;

	pthread_mutex_lock(&lock);
	if (loaded == NULL)
		load_once(why);
	carrier = loaded;
	pthread_mutex_unlock(&lock);
	return carrier;
}

static int load_and_check(const struct router_address *address,
			  char why[ROUTER_WHY_BYTES])
{
	const struct router_carrier *carrier = load(why);

	return carrier ? carrier->check(address, why) : -ELIBACC;
}

static int load_and_listen(const struct router_address *address,
			   struct router_stream **ret_listener,
			   char why[ROUTER_WHY_BYTES])
{
	const struct router_carrier *carrier = load(why);

	return carrier ? carrier->listen(address, ret_listener, why) : -ELIBACC;
}

static int load_and_dial(const struct router_address *address,
			 struct router_stream **ret_stream,
			 char why[ROUTER_WHY_BYTES])
{
	const struct router_carrier *carrier = load(why);

	return carrier ? carrier->dial(address, ret_stream, why) : -ELIBACC;
}

static void leave_if_loaded(const char *node)
{
	const struct router_carrier *carrier;

	pthread_mutex_lock(&lock);
	carrier = loaded;
	pthread_mutex_unlock(&lock);
	if (carrier != NULL)
		carrier->leave(node);
}

/* The streams name the loaded carrier, which has the other functions. */
const struct router_carrier router_rdma = {
	.name = ROUTER_RDMA_NAME,
	.has_hosts = true,
	.check = load_and_check,
	.listen = load_and_listen,
	.dial = load_and_dial,
	.leave = leave_if_loaded,
};
