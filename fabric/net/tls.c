/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/net/tls.h"

#include <dlfcn.h>
#include <pthread.h>
#include <stdbool.h>
#include <string.h>

static pthread_once_t once = PTHREAD_ONCE_INIT;
static struct tls table;
static bool is_loaded;

static void find(void *library, const char *name, void *ret_function)
{
	void *symbol = dlsym(library, name);

	memcpy(ret_function, &symbol, sizeof(symbol));
	is_loaded = is_loaded && symbol != NULL;
}

static void load(void)
{
	/* The wheel's copy has a private name: fabric/packaging/dist. */
	void *library = dlopen("libgnutls-petalith.so.30", RTLD_NOW);

	if (!library)
		library = dlopen(TLS_LIBRARY, RTLD_NOW);
	if (!library)
		return;
	is_loaded = true;
#define TLS_FIND(name) find(library, "gnutls_" #name, &table.name);
	TLS_FUNCTIONS(TLS_FIND)
}

const struct tls *tls_load(void)
{
	pthread_once(&once, load);
	return is_loaded ? &table : NULL;
}
