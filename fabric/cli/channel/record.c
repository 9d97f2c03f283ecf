/* SPDX-License-Identifier: Apache-2.0 */
/*
 * petal channel record.
 *
 * The recorder polls, and never sleeps on a channel, so no publisher makes a system call to wake
 * it. It merges the channels by the times of their messages. An effect has a later time than its
 * cause, which was published first. So before the recorder writes a batch, it looks once more at
 * the channels that were empty, and for new ones.
 */
#include "fabric/cli/channel/recording.h"

#include <errno.h>
#include <fnmatch.h>
#include <getopt.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>
#include <unistd.h>

#include "fabric/cli/channel/rotation.h"
#include "fabric/cli/channel/values.h"
#include "fabric/config/config.h"
#include "fabric/config/settings.h"
#include "rings/channel_look.h"

#define BATCH 256u
#define FLUSH_NS PETAL_MS(100) /* a kill loses what is not flushed */
#define SEARCH_NS PETAL_MS(250)
#define NAP_MIN_NS PETAL_US(20)
#define NAP_MAX_NS PETAL_MS(1)
/* Each message of a channel that appears during the recording is recorded or counted. */
#define FROM_THE_START (PETAL_CHANNEL_REPLAY | PETAL_CHANNEL_COUNT_ALL)

struct track {
	struct track *next;
	char *name;
	struct petal_channel *channel;
	const struct petal_channel_type *type; /* of the stream */
	struct mcap_keys keys;                 /* of the stream */
	struct cli_values values;              /* for the next file */
	uint16_t stream;                       /* 0: none yet */
	bool has_begun;     /* the file has a message of it */
	uint32_t at, count; /* in the batch */
	uint64_t batches; /* of the recorder, when this track was last found empty */
	uint64_t taken_ns; /* when the batch was read */
	uint64_t last_ns;  /* of the batch's last message */
	uint64_t sent_ns; /* of the message @at; PETAL_CLOCK_NEVER: there is none */
	struct petal_channel_message batch[BATCH];
};

struct recorder {
	struct cli_script script;
	struct track *tracks;
	struct cli_reel reel;
	uint64_t batches; /* rises with each batch and each round */
	/* With a pattern, a channel of the recorder keeps the folder, which inotify watches. */
	struct petal_channel *anchor;
	int watch_fd;
	uint64_t begun_ns, duration_ns;
	uint64_t epoch_ns; /* turns the monotonic clock into the time since 1970 */
	uint64_t lost;
	bool has_gap; /* messages are missing that @lost cannot count */
	enum { RECORDING, CHANNEL_FAILED, FILE_FAILED } state;
};

static void usage(FILE *to)
{
	fputs("Usage: petal channel record [OPTION]... FILE NAME...\n\n"
	      "Write the messages of publish/subscribe channels to a new MCAP file, until Ctrl-C.\n"
	      "A NAME may be a pattern such as 'camera.*', which also finds later channels.\n\n"
	      "  --count N           end after N messages\n"
	      "  --duration SECONDS  end after this time\n"
	      "  --split-size SIZE   begin a new file after about this size, such as 1G\n"
	      "  --split-time TIME   begin a new file after this time, such as 10m. The files of\n"
	      "                      run.mcap are run.000001.mcap, run.000002.mcap and so on,\n"
	      "                      and the numbers continue after those that exist\n"
	      "  --keep N            delete all but the last N of these files\n"
	      "  --lossless          publishers wait for the recorder (default: a loss fails)\n"
	      "  --times             ask publishers to read the clock for each message\n"
	      "  --replay            begin with the oldest messages in the channels\n"
	      "  --spin              busy-poll, which uses a whole CPU\n"
	      "  --size SIZE         ask for rings of this size, which helps with bursts\n"
	      "  --folder DIR        the channels' directory\n",
	      to);
}

static bool is_pattern(const char *word)
{
	return strpbrk(word, "*?[") != NULL && strchr(word, '@') == NULL;
}

static bool is_done(const struct recorder *recorder)
{
	return recorder->state != RECORDING ||
	       recorder->script.done == recorder->script.count;
}

static void fail(struct recorder *recorder, struct petal_channel *channel,
		 int err)
{
	cli_script_say(&recorder->script, "%s",
		       petal_channel_explain(channel, err));
	recorder->state = CHANNEL_FAILED;
}

static int track_open(const struct recorder *recorder, struct track *track,
		      uint32_t flags)
{
	struct petal_channel_setup setup = recorder->script.setup;

	setup.flags |= flags | PETAL_CHANNEL_MERGE |
		       (strchr(track->name, '@') ? 0 : PETAL_CHANNEL_LATEST);
	track->stream = 0;
	track->channel = NULL;
	cli_values_clear(&track->values);
	return petal_channel_open_with(track->name, PETAL_CHANNEL_SUBSCRIBE,
				       &setup, &track->channel);
}

/* Returns the end of the list; NULL: the channel has a track. */
static struct track **track_place(struct recorder *recorder, const char *name)
{
	struct track **place = &recorder->tracks;

	for (; *place != NULL; place = &(*place)->next)
		if (strcmp((*place)->name, name) == 0)
			return NULL;
	return place;
}

static int track_add(struct recorder *recorder, const char *name,
		     struct track **ret_track)
{
	struct track **place = track_place(recorder, name), *track;

	if (place == NULL)
		return 0;
	track = calloc(1, sizeof(*track));
	if (track == NULL || (track->name = strdup(name)) == NULL) {
		free(track);
		return -ENOMEM;
	}
	track->sent_ns = PETAL_CLOCK_NEVER;
	*place = track;
	*ret_track = track;
	return track_open(recorder, track,
			  recorder->reel.writer ? FROM_THE_START : 0);
}

/* The id of the open channel; 0: not known. */
static uint64_t id_of(struct petal_channel *channel)
{
	struct petal_channel_snapshot *snapshot;
	uint64_t id;

	if (petal_channel_look_own(channel, &snapshot) < 0)
		return 0;
	id = petal_channel_snapshot_state(snapshot)->id;
	petal_channel_snapshot_free(snapshot);
	return id;
}

/* Begins a stream if the track has none, or its type or keys have changed. */
static void track_declare(struct recorder *recorder, struct track *track)
{
	struct petal_channel_setup setup = { .size = sizeof(setup) };
	const struct petal_channel_type *type = NULL;
	struct mcap_keys keys;

	petal_channel_get_keys(track->channel, &setup);
	keys = (struct mcap_keys){ setup.keys, setup.key_bytes,
				   setup.value_bytes };
	petal_channel_get_type(track->channel, false, &type);
	if (track->stream == 0 || type != track->type ||
	    memcmp(&keys, &track->keys, sizeof(keys)) != 0)
		track->stream = mcap_writer_stream(recorder->reel.writer,
						   track->name, type, keys);
	track->type = type;
	track->keys = keys;
}

/* The file must show that it lacks messages of a channel. */
static void gap_mark(struct recorder *recorder, const char *name,
		     struct track *track)
{
	struct mcap_writer *writer = recorder->reel.writer;

	if (track != NULL)
		track_declare(recorder, track);
	mcap_writer_gap(writer,
			track != NULL
				? track->stream
				: mcap_writer_stream(writer, name, NULL,
						     (struct mcap_keys){}));
}

static int track_found(void *self, const char *name)
{
	struct recorder *recorder = self;
	struct petal_channel_snapshot *snapshot;
	struct petal_channel_state state;
	char **word = recorder->script.words;
	struct track *track = NULL;
	int err;

	while (*word != NULL && fnmatch(*word, name, 0) != 0)
		word++;
	if (*word == NULL || strchr(name, '@') != NULL ||
	    track_place(recorder, name) == NULL)
		return 0;
	err = petal_channel_look(name, recorder->script.setup.folder,
				 &snapshot);
	if (err == 0) {
		state = *petal_channel_snapshot_state(snapshot);
		petal_channel_snapshot_free(snapshot);
		if (state.role != PETAL_CHANNEL_PUBLISH)
			return 0;
		err = track_add(recorder, name, &track);
		if (err == 0 && id_of(track->channel) == state.id)
			return 0;
	} else if (err != -ENOENT) {
		return 0;
	}
	if ((err == 0 || track == NULL) && recorder->reel.writer == NULL)
		return 0;
	/* One channel that refuses the recorder does not end the recording of the others. */
	recorder->has_gap = true;
	if (track == NULL || track->channel != NULL)
		gap_mark(recorder, name, track);
	cli_script_say(
		&recorder->script, "not recording %s: %s", name,
		err == 0 || err == -ENOENT
			? "it has ended before the recorder could open it"
			: petal_channel_explain(NULL, err));
	return 0;
}

static void tracks_search(struct recorder *recorder)
{
	if (recorder->anchor != NULL)
		petal_channel_list(recorder->script.setup.folder, track_found,
				   recorder);
}

/* Adds the channels that have just appeared. The search finds those that this call misses. */
static void tracks_notice(struct recorder *recorder)
{
	alignas(struct inotify_event) char events[4096];
	ssize_t length;

	while (recorder->anchor != NULL &&
	       (length = read(recorder->watch_fd, events, sizeof(events))) >
		       0) {
		for (const char *at = events; at < events + length;) {
			const struct inotify_event *event = (const void *)at;

			if (event->len > 0)
				track_found(recorder, event->name);
			at += sizeof(*event) + event->len;
		}
	}
}

static int folder_watch(struct recorder *recorder)
{
	const struct petal_channel_setup setup = {
		.size = sizeof(setup),
		.flags = PETAL_CHANNEL_SHARED,
		.bytes = 4096,
		.folder = recorder->script.setup.folder
	};
	struct petal_channel_memory memory = { .size = sizeof(memory) };
	char name[PATH_MAX];
	int err;

	/* The receivers of a pool admit each other, and no pattern records a queue. */
	err = petal_channel_open_with("petal-recorders", PETAL_CHANNEL_RECEIVE,
				      &setup, &recorder->anchor);
	if (err < 0)
		return cli_script_fail(&recorder->script, err);
	petal_channel_get_memory(recorder->anchor, &memory);
	snprintf(name, sizeof(name), "%s", memory.path);
	strrchr(name, '/')[1] = '\0';
	recorder->watch_fd = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
	if (recorder->watch_fd >= 0 &&
	    inotify_add_watch(recorder->watch_fd, name,
			      IN_CREATE | IN_MOVED_TO) >= 0)
		return 0;
	cli_script_say(&recorder->script,
		       "cannot watch %s for new channels by inotify: %s", name,
		       strerror(errno));
	return 1;
}

static uint64_t track_time(const struct track *track, uint32_t index)
{
	uint64_t ns;

	if (petal_channel_sent_ns(track->channel, &track->batch[index], &ns))
		return track->taken_ns;
	return ns < track->taken_ns ? ns : track->taken_ns;
}

static void track_fill(struct recorder *recorder, struct track *track)
{
	int count = petal_channel_next_batch(track->channel, track->batch,
					     BATCH, 0);

	track->at = 0;
	track->count = count > 0 ? (uint32_t)count : 0;
	if (count > 0) {
		track->taken_ns = petal_clock_now_ns();
		track->last_ns = track_time(track, track->count - 1);
		track_declare(recorder, track);
		recorder->batches++;
		return;
	}
	track->batches = recorder->batches;
	if (count == -EIDRM) {
		petal_channel_close(track->channel);
		count = track_open(recorder, track, FROM_THE_START);
	}
	if (count < 0 && count != -ETIMEDOUT)
		fail(recorder, track->channel, count);
}

/*
 * Finds the track's next message, and its time. A batch comes from one publisher, so the messages
 * between two with the same time have that time, too.
 */
static inline void track_peek(struct recorder *recorder, struct track *track)
{
	if (track->at == track->count && track->channel != NULL &&
	    (track->count > 0 || track->batches != recorder->batches))
		track_fill(recorder, track);
	if (track->at == track->count)
		track->sent_ns = PETAL_CLOCK_NEVER;
	else if (track->at == 0 || track->sent_ns != track->last_ns)
		track->sent_ns = track_time(track, track->at);
}

static void flush(struct recorder *recorder)
{
	if (mcap_writer_flush(recorder->reel.writer) < 0)
		recorder->state = FILE_FAILED;
}

static void values_repeat(struct recorder *recorder, const struct track *track,
			  uint64_t time_ns)
{
	const struct cli_value *value = NULL;

	while (track->values.key_bytes == track->keys.key_bytes &&
	       (value = cli_values_next(&track->values, value)) != NULL) {
		const struct petal_channel_message repeat = {
			.bytes = value->bytes,
			.length = value->length,
			.again = true,
		};

		if (mcap_writer_add(recorder->reel.writer, track->stream,
				    time_ns, &repeat))
			flush(recorder);
	}
}

/* Each file begins with the last values, because the earlier files may be deleted. */
static void file_turn(struct recorder *recorder, uint64_t time_ns)
{
	if (!cli_reel_turn(&recorder->reel)) {
		recorder->state = FILE_FAILED;
		return;
	}
	for (struct track *at = recorder->tracks; at; at = at->next) {
		if (at->stream == 0)
			continue;
		at->stream = mcap_writer_stream(recorder->reel.writer, at->name,
						at->type, at->keys);
		values_repeat(recorder, at, time_ns);
	}
	recorder->reel.base_bytes = mcap_writer_bytes(recorder->reel.writer);
}

static void track_write(struct recorder *recorder, struct track *track)
{
	struct petal_channel_message *message = &track->batch[track->at++];
	uint64_t time_ns = recorder->epoch_ns + track->sent_ns;
	bool is_full;

	message->again = message->is_latest &&
			 track->sent_ns < recorder->begun_ns;
	/* A replay must not wait for as long as a key was quiet before the recording. */
	if (message->again)
		time_ns = recorder->epoch_ns + recorder->begun_ns;
	if (cli_reel_is_full(&recorder->reel, track->taken_ns))
		file_turn(recorder, time_ns);
	is_full = mcap_writer_add(recorder->reel.writer, track->stream, time_ns,
				  message);
	if ((track->keys.key_bytes | track->values.key_bytes) != 0 &&
	    cli_reel_is_split(&recorder->reel) &&
	    cli_values_put(&track->values, track->keys.key_bytes,
			   message->bytes, message->length) < 0)
		fail(recorder, NULL, -ENOMEM);
	recorder->lost += message->lost;
	/* A recorder may start before the other host does. */
	recorder->has_gap |= message->after_gap && track->has_begun;
	track->has_begun = true;
	recorder->script.done++;
	/* This gives a large message's buffer back before the disk can stall. */
	track_peek(recorder, track);
	if (is_full)
		flush(recorder);
}

/* Writes the messages that were sent up to @end_ns, oldest first. */
static void round_run(struct recorder *recorder, uint64_t end_ns)
{
	uint64_t seen = recorder->batches++;

	while (!is_done(recorder)) {
		struct track *oldest;
		uint64_t limit_ns = end_ns;

		while (seen != recorder->batches) {
			seen = recorder->batches;
			tracks_notice(recorder);
			for (struct track *at = recorder->tracks; at;
			     at = at->next)
				track_peek(recorder, at);
		}
		oldest = recorder->tracks;
		if (oldest == NULL)
			return;
		for (struct track *at = oldest->next; at; at = at->next) {
			const struct track *later = at;

			if (at->sent_ns < oldest->sent_ns) {
				later = oldest;
				oldest = at;
			}
			if (later->sent_ns < limit_ns)
				limit_ns = later->sent_ns;
		}
		if (oldest->sent_ns > end_ns)
			return;
		while (oldest->sent_ns <= limit_ns &&
		       seen == recorder->batches && !is_done(recorder))
			track_write(recorder, oldest);
	}
}

static void record(struct recorder *recorder)
{
	uint64_t now_ns = petal_clock_now_ns(), nap_ns = NAP_MIN_NS;
	uint64_t flush_ns = now_ns + FLUSH_NS, search_ns = now_ns + SEARCH_NS;
	const uint64_t end_ns =
		petal_clock_after_ns(now_ns, recorder->duration_ns);

	recorder->begun_ns = now_ns;
	recorder->epoch_ns = petal_clock_realtime_ns() - now_ns;
	for (bool is_last = false; !is_last && !is_done(recorder);) {
		const uint64_t before = recorder->script.done;

		is_last = cli_script_signal() != 0 || now_ns >= end_ns;
		now_ns = petal_clock_now_ns();
		if (now_ns >= search_ns || is_last) {
			tracks_search(recorder);
			search_ns = now_ns + SEARCH_NS;
		}
		round_run(recorder, now_ns);
		if (now_ns >= flush_ns) {
			flush(recorder);
			flush_ns = now_ns + FLUSH_NS;
		}
		if (recorder->script.done > before) {
			nap_ns = NAP_MIN_NS;
		} else if (!(recorder->script.setup.flags &
			     PETAL_CHANNEL_SPIN)) {
			usleep((useconds_t)(nap_ns / PETAL_US(1)));
			nap_ns += nap_ns < NAP_MAX_NS ? nap_ns / 4 : 0;
		}
	}
}

/* Records into the open file, and closes it. Returns the exit code. */
static int file_fill(struct recorder *recorder)
{
	const struct cli_script *script = &recorder->script;
	const char *path = recorder->reel.path;

	cli_script_say(script, "recording to %s%s; Ctrl-C ends", path,
		       recorder->tracks ? "" : ", but no channel matches yet");
	record(recorder);
	for (struct track *at = recorder->tracks; at; at = at->next) {
		if (at->channel == NULL)
			gap_mark(recorder, at->name, NULL);
		else if (at->stream == 0)
			track_declare(recorder, at);
		/* No lossless publisher waits for the sync. */
		petal_channel_close(at->channel);
		at->channel = NULL;
	}
	if (!cli_reel_close(&recorder->reel))
		return 1;
	if (recorder->reel.files > 1)
		cli_script_say(script,
			       "%" PRIu64 " messages went to %" PRIu64 " files",
			       script->done, recorder->reel.files);
	if (recorder->lost > 0)
		cli_script_say(script,
			       "%" PRIu64 " messages were lost (a larger "
			       "--size helps with bursts; with --lossless, "
			       "publishers wait)",
			       recorder->lost);
	if (recorder->has_gap)
		cli_script_say(script,
			       "an unknown number of messages is missing");
	return cli_recording_print(script, path, false) ||
	       recorder->state != RECORDING || recorder->lost > 0 ||
	       recorder->has_gap;
}

/* The file appears only when the channels are open, so a script can wait for it. */
static int run(struct recorder *recorder)
{
	struct cli_script *script = &recorder->script;

	for (char **word = script->words; *word != NULL; word++) {
		struct track *track;
		int err = is_pattern(*word)
				  ? 0
				  : track_add(recorder, *word, &track);

		if (err < 0)
			return cli_script_fail(script, err);
		if (is_pattern(*word) && recorder->anchor == NULL &&
		    folder_watch(recorder) != 0)
			return 1;
	}
	tracks_search(recorder);
	if (cli_script_catch(script) != 0 || !cli_reel_open(&recorder->reel))
		return 1;
	return file_fill(recorder);
}

static bool splits_read(struct cli_reel *reel, const char *size,
			const char *time, const char *keep)
{
	if (size && (petal_config_bytes(size, &reel->split_bytes) < 0 ||
		     reel->split_bytes == 0))
		return cli_script_refuse(reel->script, "split-size", size,
					 "a size such as 1G");
	if (!cli_script_seconds(reel->script, "split-time", time,
				&reel->split_ns))
		return false;
	if (time && reel->split_ns == 0)
		return cli_script_refuse(reel->script, "split-time", time,
					 "a time above 0");
	if (keep && (petal_settings_parse(keep, INT64_MAX, &reel->keep) < 0 ||
		     reel->keep == 0 || !(size || time)))
		return cli_script_refuse(
			reel->script, "keep", keep,
			"a number of files above 0, with --split-size or --split-time");
	return true;
}

int cli_record(int argc, char **argv)
{
	struct recorder recorder = {
		.script = cli_script_make("petal channel record",
					  PETAL_CHANNEL_SUBSCRIBE),
		.reel.script = &recorder.script,
		.watch_fd = -1,
		.duration_ns = PETAL_CLOCK_NEVER,
	};
	struct cli_script *script = &recorder.script;
	const char *duration = NULL, *size = NULL, *time = NULL, *keep = NULL;
	bool has_times = false;
	const struct cli_option own[] = {
		{ "duration", .text = &duration },
		{ "split-size", .text = &size },
		{ "split-time", .text = &time },
		{ "keep", .text = &keep },
		{ "times", .flag = &has_times },
		{ 0 },
	};
	int code = cli_script_options(
		script, argc, argv, " count lossless replay spin size folder ",
		own, usage);

	if (code >= 0)
		return code;
	if (!cli_script_seconds(script, "duration", duration,
				&recorder.duration_ns) ||
	    !splits_read(&recorder.reel, size, time, keep))
		return 2;
	if (argc - optind < 2) {
		cli_script_say(script, "expected a FILE and the NAME of a "
				       "channel, or '*' for all");
		return 2;
	}
	script->setup.flags |= has_times ? PETAL_CHANNEL_TIMES : 0;
	script->words = argv + optind + 1;
	recorder.reel.name = argv[optind];
	code = run(&recorder);
	petal_channel_close(recorder.anchor);
	if (recorder.watch_fd >= 0)
		close(recorder.watch_fd);
	while (recorder.tracks != NULL) {
		struct track *track = recorder.tracks;

		recorder.tracks = track->next;
		petal_channel_close(track->channel);
		cli_values_clear(&track->values);
		free(track->name);
		free(track);
	}
	return code;
}
