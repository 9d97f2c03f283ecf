/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How fast a program on the nodes' host reads a history from its start. The floor is cat of one
 * member's packs into /dev/null. Both read from the page cache, in turns. The reader checks each
 * message's checksum, makes its name, and compares its number.
 */
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <spawn.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "bench/backlog_petal.h"
#include "bench/method/note.h"
#include "bench/method/payload.h"
#include "bench/method/steady.h"
#include "fabric/log/pack.h"

#define RING "history"
/* The size of a message in a pack. */
#define ENTRY_BYTES petal_pack_entry_bytes(PETAL_PACK_STAMPED, BACKLOG_BYTES)

struct reader {
	uint64_t count, next;
	bool is_under_way, is_in_order;
};

static void was_read(struct petal_client_call *call)
{
	struct reader *reader = call->context;

	reader->is_under_way = false;
	for (int i = 0; i < call->result; i++) {
		uint64_t number =
			petal_payload_sequence(call->messages[i]->bytes);

		reader->is_in_order &= reader->count++ == 0 ||
				       number == reader->next;
		reader->next = number + 1;
	}
}

/* The rates are messages for each second. */
static int time_read(const struct backlog_user *user,
		     struct backlog_series *rates)
{
	uint64_t start_ns = petal_clock_now_ns();
	struct reader reader = { .is_in_order = true };
	struct petal_client_call call = {
		.size = sizeof(call),
		.verb = PETAL_CLIENT_READ,
		.deadline_ns = start_ns + 10 * BACKLOG_PATIENCE_NS,
		.done = was_read,
		.context = &reader,
		.queue = 1,
		.most = PETAL_CLIENT_TAKE_MAX,
	};
	int err = 0;

	while (err == 0 && reader.count < user->stored) {
		err = petal_client_start(user->client, &call);
		reader.is_under_way = err == 0;
		while (reader.is_under_way) {
			if (petal_client_step(user->client,
					      PETAL_CLOCK_NEVER) == -EINTR)
				petal_client_cancel(user->client, &call);
		}
		if (err == 0 && call.result <= 0)
			err = call.result < 0 ? call.result : -ETIMEDOUT;
	}
	backlog_add(rates, (double)reader.count * 1e9 /
				   (double)(petal_clock_now_ns() - start_ns));
	return err == 0 && !reader.is_in_order ? -EBADMSG : err;
}

static int time_cat(const glob_t *files, struct backlog_series *rates)
{
	posix_spawn_file_actions_t actions;
	uint64_t bytes = 0, start_ns;
	int err, status = -1;
	struct stat file;
	pid_t pid;

	for (size_t i = 1; i <= files->gl_pathc; i++)
		bytes += stat(files->gl_pathv[i], &file) == 0
				 ? (uint64_t)file.st_size
				 : 0;
	posix_spawn_file_actions_init(&actions);
	posix_spawn_file_actions_addopen(&actions, STDOUT_FILENO, "/dev/null",
					 O_WRONLY, 0);
	start_ns = petal_clock_now_ns();
	err = -posix_spawnp(&pid, "cat", &actions, NULL, files->gl_pathv,
			    environ);
	if (err == 0 && (waitpid(pid, &status, 0) != pid || status != 0))
		err = -EIO;
	backlog_add(rates, (double)bytes / (double)ENTRY_BYTES * 1e9 /
				   (double)(petal_clock_now_ns() - start_ns));
	posix_spawn_file_actions_destroy(&actions);
	return err;
}

static int print(struct petal_row_sink *sink,
		 const struct backlog_series *rates,
		 const struct backlog_series *floor)
{
	char note[128] = "";
	struct petal_row row =
		backlog_row("history", rates == floor ? "cat" : "petal",
			    PETAL_LEVEL_MEM2, rates->count, note);

	row.msgs_per_s = backlog_median(rates);
	snprintf(note, sizeof(note), "%.0f MB/s",
		 row.msgs_per_s * (double)ENTRY_BYTES / 1e6);
	row.floor = rates == floor;
	row.floor_ratio = row.floor ? 1
				    : 1 / backlog_compare(rates, floor,
							  "the rate of cat",
							  note, sizeof(note));
	return petal_row_print(sink, &row);
}

static int compare(struct petal_row_sink *sink, const struct petal_trio *trio,
		   const struct backlog_user *user, unsigned rounds)
{
	struct backlog_series reads = { .count = 0 }, cats = { .count = 0 };
	char pattern[PETAL_NEST_PATH + 32], cat[] = "cat";
	glob_t files = { .gl_offs = 1 };
	int err = 0;

	snprintf(pattern, sizeof(pattern), "%s/packs/*/*-*", trio->dirs[0]);
	if (glob(pattern, GLOB_DOOFFS, NULL, &files) != 0)
		return -ENOENT;
	files.gl_pathv[0] = cat;
	/* The first turn fills the page cache. */
	for (unsigned i = 0; err == 0 && i <= rounds; i++) {
		reads.count = cats.count = i == 0 ? 0 : i - 1;
		err = time_cat(&files, &cats);
		if (err == 0)
			err = time_read(user, &reads);
	}
	globfree(&files);
	if (err == 0)
		err = print(sink, &cats, &cats);
	return err < 0 ? err : print(sink, &reads, &cats);
}

int backlog_history(struct petal_row_sink *sink,
		    const struct petal_options *options, uint64_t mibs)
{
	static struct petal_trio trio = { .times = "" };
	static struct petal_nest nest;
	struct backlog_user user = { 0 };
	int err = petal_nest_open(&nest, options->dir);

	if (err < 0)
		return err;
	petal_note_progress("backlog: history");
	err = petal_trio_start(&trio, &nest);
	if (err == 0)
		err = backlog_spill(&trio, true);
	if (err == 0)
		err = backlog_create(&trio, RING, &user.client);
	if (err == 0)
		err = petal_client_keep(user.client, RING, "1d",
					petal_clock_now_ns() +
						BACKLOG_PATIENCE_NS);
	if (err == 0)
		err = backlog_pump(&user, mibs * BACKLOG_PER_MIB,
				   mibs * BACKLOG_PER_MIB);
	if (err == 0)
		err = petal_steady_await(&trio, RING);
	petal_note_progress_end();
	if (err == 0)
		err = compare(sink, &trio, &user, options->rounds);
	petal_client_close(user.client);
	petal_nest_close(&nest);
	return err;
}
