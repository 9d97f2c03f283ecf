/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Puts a sanitizer's wrappers behind the library's hooks. A preloaded library would run inside
 * them, where ThreadSanitizer ignores atomics, and so sees no lock during a wait.
 */
#undef dlsym
#include <dlfcn.h>
#include <stdio.h>

void *find_behind_hook(void *handle, const char *name);

void *find_behind_hook(void *handle, const char *name)
{
	char wrapper[80];
	void *found;

	snprintf(wrapper, sizeof(wrapper), "__interceptor_%s", name);
	found = dlsym(RTLD_DEFAULT, wrapper);
	return found ? found : dlsym(handle, name);
}
