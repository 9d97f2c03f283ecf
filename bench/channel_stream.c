/* SPDX-License-Identifier: Apache-2.0 */
/* Streams of small messages. The writer measures, because a full ring makes it wait. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "bench/channel_small.h"
#include "bench/method/nest.h"
#include "bench/method/ticks.h"

#define BATCH 1024u /* messages in a sample */
#define GROUP UINT64_C(16)

ALWAYS int write_all(struct channel_leg *leg,
		     int (*send)(struct channel_leg *leg, uint64_t sequence))
{
	const struct channel_way *way = leg->way;
	const uint64_t length = channel_leg_ticks(leg, leg->leg_ns);
	/* In a pool, each reader needs its own last message. */
	unsigned ends = way->flags & PETAL_CHANNEL_SHARED
				? channel_way_parties(way) - 1
				: 1;
	uint64_t last = petal_ticks(), start = last + length / 8;
	uint64_t sequence = 0, sum = 0;
	int err = 0;

	while (err == 0 && sum < length) {
		uint64_t now;

		for (unsigned i = 0; i < BATCH && err == 0; i++)
			err = send(leg, ++sequence);
		now = petal_ticks();
		if (last >= start) {
			petal_histogram_record(leg->samples, now - last);
			sum += now - last;
		}
		last = now;
	}
	if (err < 0)
		return err;
	leg->seat->messages = sequence;
	channel_leg_score(leg, BATCH);
	leg->court->score.ns = (double)sum * leg->ns_per_tick /
			       (double)(leg->samples->count * BATCH);
	while (err == 0 && ends-- > 0)
		err = send(leg, 0);
	/* [END] A party that sees this word also finds the last message. */
	petal_store(&leg->court->steps[0], 1, PETAL_RELEASE(END));
	return err;
}

int channel_stream_pipe(struct channel_leg *leg)
{
	uint64_t taken = 0;
	int result = channel_leg_pipes(leg);

	if (result < 0)
		return result;
	if (leg->party == 0)
		return write_all(leg, bare_send);
	while ((result = bare_receive(leg, taken + 1)) == 0)
		taken++;
	leg->seat->messages = taken;
	return result == CHANNEL_END ? 0 : result;
}

/* A reader may get only some of the messages, but it must get them in order. */
static int read_all(struct channel_leg *leg)
{
	struct petal_channel_message message;
	uint64_t last = 0, taken = 0, lost = 0;
	int result;

	while ((result = petal_channel_next(leg->in, &message,
					    PETAL_CHANNEL_FOREVER)) == 0) {
		uint64_t sequence =
			message.length == CHANNEL_SMALL
				? petal_payload_sequence(message.bytes)
				: UINT64_MAX;

		lost += message.lost;
		result = sequence <= last
				 ? -EBADMSG
				 : small_check(message.bytes, message.length,
					       sequence);
		if (result != 0)
			break;
		last = sequence;
		taken++;
	}
	leg->seat->messages = taken + lost;
	if (leg->party == 1 && lost > 0)
		leg->court->score.missed =
			(double)lost / (double)(taken + lost);
	return result == CHANNEL_END ? 0 : result;
}

/* Sends in groups, because one reading of the clock may take longer than a gap. */
ALWAYS int paced_send(struct channel_leg *leg, uint64_t sequence)
{
	static uint64_t due;

	if (sequence % GROUP == 1) {
		const uint64_t gap =
			channel_leg_ticks(leg, GROUP * leg->way->gap_ns);
		const uint64_t now = petal_ticks();

		/* A publisher that was interrupted does not catch up in a burst. */
		due = due + gap > now ? due + gap : now;
		while (petal_ticks() < due)
			;
	}
	return small_send(leg, sequence);
}

int channel_stream(struct channel_leg *leg)
{
	const struct channel_way *way = leg->way;
	int err = leg->party ? channel_leg_open(leg, way->impl,
						channel_reader_of(way->role),
						&leg->in)
			     : channel_leg_open(leg, way->impl, way->role,
						&leg->out);

	if (err < 0)
		return err;
	channel_leg_meet(leg);
	if (leg->party)
		return read_all(leg);
	return way->gap_ns ? write_all(leg, paced_send)
			   : write_all(leg, small_send);
}

/* Runs the recorder until the stream has ended. Its output goes to @out. */
static int recorder_run(struct channel_leg *leg, const char *petal,
			const char *file, int out)
{
	pid_t pid = fork();
	int status;

	if (pid == 0) {
		prctl(PR_SET_PDEATHSIG, SIGKILL);
		dup2(out, STDOUT_FILENO);
		dup2(out, STDERR_FILENO);
		execl(petal, "petal", "channel", "record", file, leg->way->impl,
		      leg->way->flags & PETAL_CHANNEL_LOSSLESS ? "--lossless"
							       : NULL,
		      NULL);
		_exit(127);
	}
	while (pid > 0 && access(file, F_OK) < 0 &&
	       waitpid(pid, &status, WNOHANG) == 0)
		usleep(1000);
	if (access(file, F_OK) < 0)
		return -ECHILD;
	channel_leg_meet(leg);
	do
		usleep(20000);
	while (!petal_load(&leg->court->steps[0], PETAL_ACQUIRE(END)));
	kill(pid, SIGINT);
	if (waitpid(pid, &status, 0) != pid || !WIFEXITED(status))
		return -ECHILD;
	/* The status is 1 after losses, which the summary counts. */
	return WEXITSTATUS(status) <= 1 ? 0 : -ECHILD;
}

/* The summary's row for the channel must account for each message. */
static int recorder_count(struct channel_leg *leg, int out)
{
	char text[2048] = "", *row;
	uint64_t taken, lost;

	row = pread(out, text, sizeof(text) - 1, 0) > 0 ? strstr(text, "TYPE\n")
							: NULL;
	if (row == NULL || (row = strchr(row, ' ')) == NULL)
		return -EPROTO;
	taken = strtoull(row, &row, 10);
	lost = strtoull(row, NULL, 10);
	leg->seat->messages =
		taken + lost - 1; /* the last one ends the stream */
	leg->court->score.missed = (double)lost / (double)(taken + lost);
	return 0;
}

int channel_stream_recorder(struct channel_leg *leg)
{
	char petal[PETAL_NEST_PATH], file[64];
	int out, err;

	if (!petal_nest_find_beside("../fabric/petal", petal) &&
	    !petal_nest_find_beside("../../bin/petal", petal))
		return channel_leg_skip(leg, "this build has no petal");
	out = memfd_create("summary", MFD_CLOEXEC);
	if (out < 0)
		return -errno;
	snprintf(file, sizeof(file), "/tmp/petal-bench-%d.mcap", getpid());
	err = recorder_run(leg, petal, file, out);
	unlink(file);
	if (err == 0)
		err = recorder_count(leg, out);
	close(out);
	return err;
}
