/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A worker object for tests/system/sealed.sh, whose results have the sizes that the message names.
 *
 *    copy COUNT BYTES    adds results in the memory of the outputs
 *    pass COUNT BYTES    adds results that lie elsewhere
 *
 * If the outputs refuse a result, the only result is the word "refused".
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "actors/worker.h"

int petal_behave(void *state, const struct petal_message *message,
		 struct petal_outputs *outputs);

const unsigned petal_outputs_max = 3;

int petal_behave(void *state, const struct petal_message *message,
		 struct petal_outputs *outputs)
{
	static char zeros[32 << 20];
	struct petal_outputs_mark mark = petal_outputs_mark(outputs);
	unsigned long count, bytes;
	char text[64], *end;
	int err = 0;

	(void)state;
	snprintf(text, sizeof(text), "%.*s", (int)message->length,
		 (const char *)message->bytes);
	if (strlen(text) < 5)
		return -EINVAL;
	count = strtoul(text + 5, &end, 10);
	bytes = strtoul(end, NULL, 10);
	if (bytes > sizeof(zeros))
		return -EINVAL;
	for (; err == 0 && count > 0; count--)
		err = text[0] == 'c' ? petal_outputs_put(outputs, 1, zeros,
							 (uint32_t)bytes)
				     : petal_outputs_pass(outputs, 1, zeros,
							  (uint32_t)bytes);
	if (err == 0)
		return 0;
	petal_outputs_cut(outputs, mark);
	return petal_outputs_put(outputs, 1, "refused", 7);
}
