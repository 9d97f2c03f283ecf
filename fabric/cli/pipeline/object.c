/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/pipeline/object.h"

#include <dlfcn.h>
#include <errno.h>
#include <string.h>
#include <sys/time.h>

#include "shm/clock.h"

int cli_object_open(const char *path,
		    const struct petal_pipeline_worker *worker,
		    struct cli_object *ret_object, const char **ret_why)
{
	const unsigned *most;
	void *symbol;

	*ret_object = (struct cli_object){
		.handle = dlopen(path, RTLD_NOW | RTLD_LOCAL),
		.worker = worker,
	};
	symbol = ret_object->handle == NULL
			 ? NULL
			 : dlsym(ret_object->handle, CLI_OBJECT_BEHAVE);
	if (symbol == NULL) {
		*ret_why = dlerror();
		return -ENOEXEC;
	}
	memcpy(&ret_object->behave, &symbol, sizeof(symbol));
	most = dlsym(ret_object->handle, CLI_OBJECT_OUTPUTS_MAX);
	ret_object->outputs_max = most == NULL ? PETAL_OUTPUTS_MAX : *most;
	if (ret_object->outputs_max - 1 >= PETAL_OUTPUTS_MAX) {
		*ret_why = "its object's " CLI_OBJECT_OUTPUTS_MAX
			   " is not 1 to 256";
		return -ENOEXEC;
	}
	return 0;
}

/* 0: never. */
static void alarm_in(uint64_t ns)
{
	const struct itimerval timer = {
		.it_value = { .tv_sec = (time_t)(ns / PETAL_S(1)),
			      .tv_usec =
				      (suseconds_t)(ns % PETAL_S(1) / 1000) },
	};

	setitimer(ITIMER_REAL, &timer, NULL);
}

int cli_object_run(const struct cli_object *object,
		   const struct petal_message *message,
		   struct petal_outputs *outputs)
{
	const struct petal_pipeline_worker *worker = object->worker;
	unsigned first = outputs->count;
	int err;

	alarm_in(worker->timeout_ns);
	err = object->behave(NULL, message, outputs);
	alarm_in(0);
	if (err > 0)
		return -EINVAL;
	for (unsigned i = first; err == 0 && i < outputs->count; i++) {
		uint32_t queue = outputs->list[i].queue;

		if (queue == 0 || queue > worker->output_count)
			return -EINVAL;
		outputs->list[i].queue = worker->outputs[queue - 1];
	}
	return err;
}

void cli_object_close(struct cli_object *object)
{
	if (object->handle != NULL)
		dlclose(object->handle);
	object->handle = NULL;
}
