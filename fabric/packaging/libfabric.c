/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Loads libfabric for the programs of the archive (./dev dist), which link this file in its place.
 *
 * The host's libfabric comes first, because it has the providers of the host's adapters. If it is
 * missing or older than 1.17, the archive's own copy is loaded. A search path cannot express that:
 * the loader reads RUNPATH before ld.so.cache, and knows no oldest version.
 *
 * The functions are hidden, so other users of libfabric in the process never get them. Each asks
 * for the symbol version of libfabric 1.17, which all later releases keep.
 */
#include <dlfcn.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include <rdma/fabric.h>
#include <rdma/fi_errno.h>

#define OLDEST FI_VERSION(1, 17)
#define HOST_LIBRARY "libfabric.so.1"
#define OWN_LIBRARY "libfabric-bundled.so.1" /* in the caller's RUNPATH */

/* clang-format off */
#define FUNCTIONS(X) \
	X(dupinfo, "1.3") X(fabric, "1.1") X(freeinfo, "1.3") X(getinfo, "1.3") \
	X(strerror, "1.0") X(version, "1.0")
/* clang-format on */

static struct {
#define FIELD(name, abi) __typeof__(fi_##name) *(name);
	FUNCTIONS(FIELD)
} real;

static pthread_once_t once = PTHREAD_ONCE_INIT;
static bool is_loaded;
static char why[256];

static bool find(void *library, const char *name, const char *abi,
		 void *ret_function)
{
	void *symbol = dlvsym(library, name, abi);

	memcpy(ret_function, &symbol, sizeof(symbol));
	return symbol != NULL;
}

/* A rejected library stays loaded, because it may have installed signal handlers. */
static bool load_from(const char *name)
{
	void *library = dlopen(name, RTLD_NOW);
	bool is_whole = library != NULL;

#define FIND(name, abi)        \
	is_whole = is_whole && \
		   find(library, "fi_" #name, "FABRIC_" abi, &real.name);
	FUNCTIONS(FIND)
	if (!is_whole)
		snprintf(why, sizeof(why), "cannot load libfabric: %s",
			 dlerror());
	return is_whole && real.version() >= OLDEST;
}

/*
 * The drivers of adapters fit only the host's rdma-core. So our libfabric is first tried with those
 * libraries, and then with its own copies, which have no drivers.
 */
static bool load_own(void)
{
	static const char *const names[] = { "libibverbs.so.1",
					     "librdmacm.so.1", "libefa.so.1" };
	void *libraries[sizeof(names) / sizeof(*names)];
	size_t i;

	for (i = 0; i < sizeof(names) / sizeof(*names); i++)
		libraries[i] = dlopen(names[i], RTLD_NOW);
	if (load_from(OWN_LIBRARY))
		return true;
	while (i-- > 0)
		if (libraries[i] != NULL)
			dlclose(libraries[i]);
	return load_from(OWN_LIBRARY);
}

static void load_once(void)
{
	is_loaded = load_from(HOST_LIBRARY) || load_own();
}

static bool load(void)
{
	pthread_once(&once, load_once);
	return is_loaded;
}

/* As early as a linked library, so that callers find its side effects where they expect them. */
__attribute__((constructor)) static void load_early(void)
{
	load();
}

struct fi_info *fi_dupinfo(const struct fi_info *info)
{
	return load() ? real.dupinfo(info) : NULL;
}

int fi_fabric(struct fi_fabric_attr *attr, struct fid_fabric **fabric,
	      void *context)
{
	return load() ? real.fabric(attr, fabric, context) : -FI_ENOSYS;
}

void fi_freeinfo(struct fi_info *info)
{
	if (load())
		real.freeinfo(info);
}

int fi_getinfo(uint32_t version, const char *node, const char *service,
	       uint64_t flags, const struct fi_info *hints,
	       struct fi_info **info)
{
	return load() ? real.getinfo(version, node, service, flags, hints, info)
		      : -FI_ENOSYS;
}

const char *fi_strerror(int errnum)
{
	return load() ? real.strerror(errnum) : why;
}

uint32_t fi_version(void)
{
	return load() ? real.version() : 0;
}
