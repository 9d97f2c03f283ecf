/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Zero-copy between actors of two processes. The parent loans a frame of 16 MiB and fills it. An
 * actor of the child reads the frame in place, and answers with its brightness.
 *
 *   cc 32-frames.c $(pkg-config --cflags --libs petalith) && ./a.out
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "actors/loan.h"

#define FRAME_BYTES (16u << 20)

enum { FRAME = 1, BRIGHTNESS };

static struct petal_sched *sched;

static void check(int err, const char *what)
{
	if (err < 0) {
		fprintf(stderr, "frames: cannot %s: %s\n", what,
			petal_strerror(err));
		exit(1);
	}
}

static void settle(const char *homes, const char *name)
{
	char home[64];
	const struct petal_sched_options options = { .threads = 1,
						     .home = home };

	snprintf(home, sizeof(home), "%s/%s", homes, name);
	check(petal_sched_open(&options, &sched), "open a scheduler");
}

/* The behaviour is the same as for any message. Here mail->bytes is the parent's buffer. */
static int measure(struct petal_actor *actor, void *state,
		   const struct petal_mail *mail)
{
	const uint8_t *pixels = mail->bytes;
	uint64_t sum = 0;
	int err;

	(void)actor, (void)state;
	for (uint32_t i = 0; i < mail->length; i++)
		sum += pixels[i];
	sum /= mail->length;
	err = petal_sched_answer(sched, mail->from, mail->request, BRIGHTNESS,
				 &sum, sizeof(sum));
	return err == -EAGAIN ? PETAL_ACTOR_LATER : err;
}

/* Runs until the parent closes its end of the pipe. */
static int child(const char *homes, int pipe_fd)
{
	const struct petal_sched_spec spec = { .behave = measure };
	struct petal_address meter;
	char byte;

	settle(homes, "child");
	check(petal_sched_spawn(sched, &spec, &meter), "spawn");
	check(petal_sched_name(sched, meter, "meter"), "name the actor");
	check((int)read(pipe_fd, &byte, 1), "wait");
	petal_sched_close(sched);
	return 0;
}

static uint64_t parent(const char *homes)
{
	uint64_t deadline_ns = petal_clock_now_ns() + PETAL_S(30), brightness;
	struct petal_loan *frame, *answer;
	struct petal_address meter;
	uint32_t type;
	int err;

	settle(homes, "parent");
	while ((err = petal_sched_find(sched, "meter@child", &meter)) < 0 &&
	       petal_clock_now_ns() < deadline_ns)
		usleep(1000);
	check(err, "find the child's actor");

	check(petal_sched_loan(sched, FRAME_BYTES, &frame), "loan a frame");
	memset(petal_loan_bytes(frame), 200, FRAME_BYTES);
	check(petal_sched_call_loan(sched, meter, FRAME, frame, FRAME_BYTES,
				    deadline_ns, &type, &answer),
	      "call");
	memcpy(&brightness, petal_loan_bytes(answer), sizeof(brightness));
	petal_sched_release(sched, answer);
	petal_sched_release(sched, frame);
	petal_sched_close(sched);
	return brightness;
}

int main(void)
{
	char homes[] = "/tmp/frames-XXXXXX";
	uint64_t brightness;
	int ends[2];

	check(mkdtemp(homes) && pipe(ends) == 0 ? 0 : -errno,
	      "make a directory and a pipe");
	if (fork() == 0) {
		close(ends[1]);
		return child(homes, ends[0]);
	}
	brightness = parent(homes);
	close(ends[1]);
	wait(NULL);
	rmdir(homes);
	printf("the frame has the brightness %u\n", (unsigned)brightness);
	return brightness != 200;
}
