/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The first program of a pipeline that copies no frame: camera.c, detector.py and sink.cc.
 *
 *    cc camera.c $(pkg-config --cflags --libs petalith) -o camera
 *    c++ -std=c++17 sink.cc $(pkg-config --cflags --libs petalith) -o sink
 *    ./sink & python3 detector.py & seq 30 | ./camera
 *
 * Each number on the standard input triggers an exposure. As a driver would, the camera keeps
 * several buffers ready. Its history lets a restarted detector catch up.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "rings/channel.h"

#define WIDTH 640
#define HEIGHT 480
#define READY 4

struct frame {
	uint64_t number;
	uint8_t pixels[HEIGHT][WIDTH];
};

/* Two of three frames show a bright spot. */
static void expose(struct frame *frame, uint64_t number)
{
	frame->number = number;
	for (uint64_t y = 0; y < HEIGHT; y++)
		memset(frame->pixels[y], (int)((number + y) % 200), WIDTH);
	if (number % 3)
		frame->pixels[number % HEIGHT][number * 7 % WIDTH] = 255;
}

static int run(struct petal_channel *channel)
{
	void *ready[READY];
	char line[32];
	int err = 0;

	for (int i = 0; i < READY && !err; i++)
		err = petal_channel_acquire(channel, sizeof(struct frame),
					    PETAL_CHANNEL_FOREVER, &ready[i]);
	while (!err && fgets(line, sizeof(line), stdin)) {
		uint64_t number = strtoull(line, NULL, 10);
		void **frame = &ready[number % READY];

		expose(*frame, number);
		err = petal_channel_submit(channel, *frame,
					   sizeof(struct frame),
					   PETAL_CHANNEL_FOREVER);
		if (!err)
			err = petal_channel_acquire(channel,
						    sizeof(struct frame),
						    PETAL_CHANNEL_FOREVER,
						    frame);
	}
	return err;
}

int main(void)
{
	const struct petal_channel_setup setup = {
		.size = sizeof(setup),
		.flags = PETAL_CHANNEL_FIXED | PETAL_CHANNEL_LOSSLESS,
		.arena_bytes = 48 * sizeof(struct frame),
		.history = 16,
	};
	struct petal_channel *channel = NULL;
	int err = petal_channel_open_with("frames", PETAL_CHANNEL_PUBLISH,
					  &setup, &channel);

	if (!err)
		err = petal_channel_peers(channel, 1, PETAL_CHANNEL_FOREVER);
	if (err >= 0)
		err = run(channel);
	if (err)
		fprintf(stderr, "camera: %s\n",
			petal_channel_explain(channel, err));
	petal_channel_close(channel);
	return err != 0;
}
