/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The "object" of the demo's worker (petal-pipeline(5)), which petal run loads. It parses a record,
 * and puts the result.
 *
 * Rejected: a command. A trip through its pipes for each record doubled the job's CPU time.
 */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <unistd.h>

#include "actors/worker.h"
#include "fabric/cli/demo/line.h"

petal_worker_behave petal_behave;

const unsigned petal_outputs_max = 1;

/* The demo learns which worker has the marked record, and kills it. Only the first one hangs. */
static void hang_once(void)
{
	const int fd = open(LINE_FIFO, O_WRONLY | O_NONBLOCK | O_CLOEXEC);

	if (fd < 0)
		return;
	/* The wait ends if the demo closes its end instead. */
	if (unlink(LINE_FIFO) == 0 && dprintf(fd, "%d\n", (int)getpid()) > 0)
		poll(&(struct pollfd){ .fd = fd }, 1, -1);
	close(fd);
}

int petal_behave(void *, const struct petal_message *message,
		 struct petal_outputs *outputs)
{
	static char bytes[LINE_RECORD_BYTES];
	char line[LINE_RESULT_BYTES];
	struct stanza_result result;
	struct line_record record;

	if (line_record_read(message->bytes, message->length, bytes, &record) <
	    0)
		return -EINVAL;
	if (record.is_marked)
		hang_once();
	stanza_parse(record.bytes, record.length, &result);
	result.number = record.number;
	return petal_outputs_put(outputs, 1, line,
				 (uint32_t)line_result_write(&result, line));
}
