/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Covers what rings/channel.h has since 0.4.0: the order of restarts, parked writers, batches,
 * fixed memory, history, alignment, events and wait sets.
 */
#include "tests/unit/rings/channel_steps.h"

#include <malloc.h>
#include <sys/ioctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>

#include "rings/channel/private.h"
#include "tests/parallel.h"

#define CLOSE(one, other) close_all((struct petal_channel *[]){ one, other }, 2)

static void close_all(struct petal_channel **channels, int count)
{
	for (int i = 0; i < count; i++)
		petal_channel_close(channels[i]);
}

static struct petal_channel_message assert_next(struct petal_channel *channel,
						uint64_t number)
{
	struct petal_channel_message message = next_of(channel);

	assert_int_equal(number_of(message), number);
	return message;
}

/* A reader parks its quiet writers after some thousand looks. */
static void poll_long(struct petal_channel *channel)
{
	for (int i = 0; i < 4000; i++)
		assert_empty(channel);
}

static void assert_event(struct petal_channel *channel, uint32_t change,
			 uint32_t peers, pid_t pid)
{
	struct petal_channel_event event = { .size = sizeof(event) };

	assert_ok(petal_channel_next_event(channel, &event, PATIENCE));
	assert_int_equal(event.change, change);
	assert_int_equal(event.peers, peers);
	assert_int_equal(event.pid, pid);
}

static void assert_ready(struct petal_channel_set *set,
			 struct petal_channel *channel, int interests)
{
	void *ready;

	assert_int_equal(petal_channel_set_wait(set, PATIENCE, &ready),
			 interests);
	assert_ptr_equal(ready, channel);
}

static void assert_quiet(struct petal_channel_set *set)
{
	void *ready;

	assert_outcome(petal_channel_set_wait(set, PETAL_MS(5), &ready),
		       -ETIMEDOUT);
}

/* The receiver is usually asleep by the time of the message. */
static void send_late(uint64_t number)
{
	struct petal_channel *sender = as(PETAL_CHANNEL_SEND, 0);

	usleep(20000);
	number_send(sender, number);
	pause();
}

static void route(uint64_t unused)
{
	struct petal_channel *watch;

	(void)unused;
	assert_ok(petal_far_watch("t", PETAL_CHANNEL_SUBSCRIBE, NULL, &watch));
	while (petal_far_tick(watch, 0) == 0)
		usleep(1000);
	petal_channel_close(watch);
}

static void send__a_restarted_writer_stays_behind_its_messages(void **state)
{
	(void)state;
	for (int kind = 0; kind < 3; kind++) {
		enum petal_channel_role role = kind == 2 ? PETAL_CHANNEL_PUBLISH
							 : PETAL_CHANNEL_SEND;
		struct petal_channel *reader =
			as(kind == 2 ? PETAL_CHANNEL_SUBSCRIBE
				     : PETAL_CHANNEL_RECEIVE,
			   kind ? PETAL_CHANNEL_SHARED : 0);
		struct petal_channel *guests[3];

		/* A guest takes the seat of each ended writer. */
		for (uint64_t life = 0; life < 3; life++) {
			struct petal_channel *writer =
				as(role, PETAL_CHANNEL_SHARED);

			for (uint64_t i = 0; i < 300; i++)
				number_send(writer, 300 * life + i);
			petal_channel_abort(writer);
			guests[life] = as(role, PETAL_CHANNEL_SHARED);
		}
		for (uint64_t i = 0; i < 900; i++)
			assert_next(reader, i);
		close_all(guests, 3);
		petal_channel_close(reader);
	}
}

static void next__finds_a_writer_that_any_reader_has_parked(void **state)
{
	struct petal_channel *fast = as(PETAL_CHANNEL_SUBSCRIBE, 0),
			     *slow = as(PETAL_CHANNEL_SUBSCRIBE, 0),
			     *writers[70];

	(void)state;
	for (int i = 0; i < 70; i++)
		writers[i] = as(PETAL_CHANNEL_PUBLISH, PETAL_CHANNEL_SHARED);
	for (uint64_t i = 0; i < 70; i++) {
		poll_long(slow);
		number_send(writers[i], i);
		assert_next(fast, i);
		number_send(writers[69], i);
		assert_next(fast, i);
		poll_long(fast);
		assert_next(slow, i);
		assert_next(slow, i);
	}
	close_all(writers, 70);
	CLOSE(fast, slow);
}

static void batch__keeps_order_and_bytes_at_each_length(void **state)
{
	static uint8_t bytes[3000];
	struct petal_channel_message got[8];
	struct iovec batch[8];

	(void)state;
	for (size_t i = 0; i < sizeof(bytes); i++)
		bytes[i] = (uint8_t)(i * 7);
	for (int kind = 0; kind < 3; kind++) {
		struct petal_channel *writer = with(
			kind ? PETAL_CHANNEL_PUBLISH : PETAL_CHANNEL_SEND,
			SETUP(.bytes = 4096, .flags = PETAL_CHANNEL_LOSSLESS));
		struct petal_channel *reader = as(
			kind ? PETAL_CHANNEL_SUBSCRIBE : PETAL_CHANNEL_RECEIVE,
			kind == 2 ? PETAL_CHANNEL_LOSSLESS : 0);
		size_t length = 0;

		while (length < 1100) {
			int left;

			for (size_t i = 0; i < 8; i++)
				batch[i] = (struct iovec){ bytes + length + i,
							   length + i };
			left = petal_channel_send_batch(writer, batch, 8, 0);
			assert_in_range(left, length ? 1 : 8, 8);
			while (left) {
				int count = petal_channel_next_batch(reader,
								     got, 8, 0);

				assert_in_range(count, length ? 1 : 8, left);
				for (int i = 0; i < count;
				     i++, left--, length++) {
					assert_int_equal(got[i].length +
								 got[i].lost,
							 length);
					assert_memory_equal(got[i].bytes,
							    bytes + length,
							    length);
				}
			}
			assert_empty(reader);
		}
		batch[1].iov_len = SIZE_MAX;
		assert_int_equal(petal_channel_send_batch(writer, batch, 2, 0),
				 1);
		assert_outcome(petal_channel_send_batch(writer, batch + 1, 1,
							0),
			       -EMSGSIZE);
		assert_outcome(petal_channel_next_batch(reader, got, 0, 0),
			       -EINVAL);
		next_of(reader);
		CLOSE(writer, reader);
	}
}

static void batch__comes_again_after_a_death(void **state)
{
	struct petal_channel *sender = as(PETAL_CHANNEL_SEND, 0),
			     *receiver = as(PETAL_CHANNEL_RECEIVE, 0);
	struct petal_channel_message got[3];

	(void)state;
	for (uint64_t i = 0; i < 4; i++)
		number_send(sender, i);
	assert_int_equal(petal_channel_next_batch(receiver, got, 3, 0), 3);
	petal_channel_abort(receiver);
	receiver = as(PETAL_CHANNEL_RECEIVE, 0);
	for (uint64_t i = 0; i < 4; i++)
		assert_int_equal(assert_next(receiver, i).again, i < 3);
	CLOSE(sender, receiver);
}

static void fixed__no_other_program_changes_the_memory(void **state)
{
	struct petal_channel *feed =
		with(PETAL_CHANNEL_PUBLISH, SETUP(.flags = PETAL_CHANNEL_FIXED,
						  .arena_bytes = 2 * MIB));
	struct petal_channel *visitor =
		with(PETAL_CHANNEL_SUBSCRIBE,
		     SETUP(.bytes = 16 * MIB, .arena_bytes = 64 * MIB));
	uint64_t used = state_now().used_bytes;

	(void)state;
	for (uint64_t i = 0; i < 20000; i++)
		number_send(feed, i);
	for (uint64_t i = 0; i < 10; i++)
		assert_ok(loan_send(feed, i % 2 ? MIB : 2 * MIB, i));
	assert_outcome(loan_send(feed, 2 * MIB + 1, 0), -EMSGSIZE);
	assert_int_equal(state_now().used_bytes, used);
	CLOSE(feed, visitor);
}

static void sent__is_exact_for_each_message_of_a_batch(void **state)
{
	(void)state;
	for (int kind = 0; kind < 3; kind++) {
		struct petal_channel *reader = as(
			kind ? PETAL_CHANNEL_SUBSCRIBE : PETAL_CHANNEL_RECEIVE,
			kind < 2 ? PETAL_CHANNEL_TIMES : 0);
		struct petal_channel *writer =
			as(kind ? PETAL_CHANNEL_PUBLISH : PETAL_CHANNEL_SEND,
			   kind < 2 ? 0
				    : PETAL_CHANNEL_TIMES | PETAL_CHANNEL_SPIN);
		struct petal_channel_message batch[20];
		uint64_t times_ns[21], ns;

		assert_outcome(petal_channel_sent_ns(reader, NULL, &ns),
			       -ENODATA);
		assert_outcome(petal_channel_sent_ns(writer, NULL, &ns),
			       -EINVAL);
		for (uint64_t i = 0; i <= 20; i++) {
			times_ns[i] = petal_clock_now_ns();
			number_send(writer, i);
		}
		assert_int_equal(petal_channel_next_batch(reader, batch, 20, 0),
				 20);
		for (int i = 0; i < 20; i++) {
			assert_ok(
				petal_channel_sent_ns(reader, &batch[i], &ns));
			assert_in_range(ns, times_ns[i], times_ns[i + 1]);
		}
		assert_next(reader, 20);
		assert_ok(petal_channel_sent_ns(reader, NULL, &ns));
		assert_in_range(ns, times_ns[20], petal_clock_now_ns());
		CLOSE(reader, writer);
	}
}

static void lossy__excludes_lossless_subscribers(void **state)
{
	struct petal_channel_setup setup = { .size = sizeof(setup),
					     .flags = PETAL_CHANNEL_LOSSLESS };
	struct petal_channel *first = as(PETAL_CHANNEL_PUBLISH,
					 PETAL_CHANNEL_LOSSY),
			     *second;

	(void)state;
	assert_outcome(petal_channel_open_with("t", PETAL_CHANNEL_SUBSCRIBE,
					       &setup, &second),
		       -EACCES);
	petal_channel_close(first);
}

static void lossy__neither_waits_nor_overwrites_a_message_in_use(void **state)
{
	struct petal_channel *reader =
		as(PETAL_CHANNEL_SUBSCRIBE, PETAL_CHANNEL_LOSSLESS);
	struct petal_channel *feed = as(PETAL_CHANNEL_PUBLISH, 0);
	struct petal_channel_message message;

	(void)state;
	number_send(feed, 7);
	for (uint64_t round = 0; round < 2; round++) {
		uint64_t number;

		petal_channel_close(feed);
		message = next_of(reader);
		number = number_of(message);
		assert_int_equal(number, round ? message.lost : 7);
		feed = as(PETAL_CHANNEL_PUBLISH, PETAL_CHANNEL_LOSSY);
		for (uint64_t i = 0; i < 100000; i++)
			assert_ok(petal_channel_send(feed, &i, sizeof(i), 0));
		assert_int_equal(number_of(message), number);
	}
	CLOSE(feed, reader);
}

static void no_wake__leaves_the_descriptor_quiet(void **state)
{
	struct petal_channel *feed =
		as(PETAL_CHANNEL_PUBLISH, PETAL_CHANNEL_NO_WAKE);
	struct petal_channel *reader = as(PETAL_CHANNEL_SUBSCRIBE, 0);
	int fd = petal_channel_fd(reader);
	char byte;

	(void)state;
	assert_empty(reader);
	number_send(feed, 1);
	assert_int_equal(read(fd, &byte, 1), -1);
	assert_int_equal(petal_channel_fd_timeout_ns(reader), PETAL_MS(1));
	assert_next(reader, 1);
	petal_channel_close(feed);
	assert_int_equal(petal_channel_fd_timeout_ns(reader), PETAL_S(1));
	petal_channel_close(reader);
}

static int pipe_bytes(int fd)
{
	int bytes;

	assert_ok(ioctl(fd, FIONREAD, &bytes));
	return bytes;
}

static void set__one_byte_wakes_all_subscribers(void **state)
{
	struct petal_channel *feed = as(PETAL_CHANNEL_PUBLISH, 0), *readers[4];
	struct petal_channel_set *sets[4];
	void *ready;

	(void)state;
	for (int i = 0; i < 4; i++) {
		readers[i] = as(PETAL_CHANNEL_SUBSCRIBE, 0);
		assert_ok(petal_channel_set_open(0, &sets[i]));
		assert_ok(petal_channel_set_add(sets[i], readers[i],
						PETAL_CHANNEL_READABLE, NULL));
	}
	for (uint64_t number = 0; number < 3; number++) {
		for (int i = 0; i < 4; i++) {
			while (!readers[i]->member.wake)
				assert_quiet(sets[i]);
		}
		/* A program that watches the descriptor itself needs a byte of its own. */
		if (number == 2) {
			assert_true(petal_channel_fd(readers[3]) > 0);
			assert_empty(readers[3]);
		}
		number_send(feed, number);
		assert_int_equal(pipe_bytes(readers[0]->common_fd), 1);
		/* The first subscriber drains the byte before the others look. */
		for (int i = 0; i < 4; i++) {
			assert_int_equal(
				pipe_bytes((int)petal_load(&readers[i]->fd,
							   PETAL_RELAXED)),
				number == 2 && i == 3);
			assert_int_equal(petal_channel_set_wait(sets[i], 0,
								&ready),
					 PETAL_CHANNEL_READABLE);
			assert_next(readers[i], number);
			assert_empty(readers[i]);
		}
	}
	for (int i = 0; i < 4; i++)
		petal_channel_set_close(sets[i]);
	close_all(readers, 4);
	petal_channel_close(feed);
}

static struct petal_channel *feed_of_mib(uint64_t count)
{
	return with(PETAL_CHANNEL_PUBLISH, SETUP(.flags = PETAL_CHANNEL_FIXED,
						 .arena_bytes = count * MIB));
}

static void keep_next(struct petal_channel *reader)
{
	struct petal_channel_message message = next_of(reader);

	assert_ok(petal_channel_keep(reader, &message));
}

static void fixed__small_pins_leave_room_for_the_longest_message(void **state)
{
	struct petal_channel *feed = feed_of_mib(4);
	struct petal_channel *reader = as(PETAL_CHANNEL_SUBSCRIBE, 0);

	(void)state;
	for (uint64_t i = 0; i < 40; i++) {
		assert_ok(loan_send(feed, i % 8 ? MIB / 4 : 2 * MIB, i));
		if (i % 8)
			keep_next(reader);
		else
			assert_next(reader, i);
	}
	CLOSE(feed, reader);
}

/* A driver keeps three buffers queued, and the first one never comes back. */
static void fixed__pins_leave_room_for_acquired_buffers(void **state)
{
	struct petal_channel *feed = feed_of_mib(5);
	struct petal_channel *reader = as(PETAL_CHANNEL_SUBSCRIBE, 0);
	void *buffers[3];

	(void)state;
	for (int i = 0; i < 3; i++)
		assert_ok(petal_channel_acquire(feed, MIB, 0, &buffers[i]));
	for (int i = 0; i < 10; i++) {
		void **buffer = &buffers[1 + i % 2];

		assert_ok(petal_channel_submit(feed, *buffer, MIB, 0));
		keep_next(reader);
		assert_ok(petal_channel_acquire(feed, MIB, 0, buffer));
	}
	CLOSE(feed, reader);
}

static void fixed__slow_routers_copy_and_notice_a_reuse(void **state)
{
	struct petal_channel *feed = feed_of_mib(2), *routers[3];
	struct petal_far_record records[3];
	uint64_t first;

	(void)state;
	for (uint64_t i = 0; i < 3; i++) {
		assert_ok(petal_far_sit("t", PETAL_CHANNEL_SUBSCRIBE, SETUP(),
					0, PATIENCE, &routers[i]));
		assert_ok(petal_far_way_start(routers[i], 0, &first));
		assert_ok(loan_send(feed, MIB, i));
		assert_ok(petal_far_peek(routers[i], 0, &records[i]));
		assert_int_equal(records[i].is_stable, i == 0);
	}
	for (int i = 0; i < 3; i++)
		assert_int_equal(petal_far_advance(routers[i], 0, &records[i]),
				 i != 1);
	close_all(routers, 3);
	petal_channel_close(feed);
}

static void fixed__a_greedy_subscriber_gets_copies(void **state)
{
	struct petal_channel *feed = feed_of_mib(3);
	struct petal_channel *reader = as(PETAL_CHANNEL_SUBSCRIBE, 0);
	struct petal_channel_message kept[8];

	(void)state;
	for (uint64_t i = 0; i < 8; i++) {
		assert_ok(loan_send(feed, MIB, i));
		kept[i] = next_of(reader);
		assert_int_equal(kept[i].in_buffer, i < 2);
		assert_ok(petal_channel_keep(reader, &kept[i]));
	}
	for (uint64_t i = 0; i < 8; i++)
		assert_int_equal(*(const uint64_t *)kept[i].bytes, i);
	CLOSE(feed, reader);
}

static void fixed__a_successor_has_no_page_faults(void **state)
{
	struct petal_channel *reader = as(PETAL_CHANNEL_SUBSCRIBE, 0);

	(void)state;
	for (int life = 0; life < 2; life++) {
		struct petal_channel *feed =
			with(PETAL_CHANNEL_PUBLISH,
			     SETUP(.flags = PETAL_CHANNEL_FIXED,
				   .arena_bytes = 8 * MIB));
		struct rusage before, after;
		void *bytes;

		getrusage(RUSAGE_THREAD, &before);
		for (int i = 0; i < 6; i++) {
			assert_ok(petal_channel_loan(feed, MIB, 0, &bytes));
			memset(bytes, i, MIB);
			petal_channel_publish(feed);
		}
		getrusage(RUSAGE_THREAD, &after);
#if !defined(__SANITIZE_ADDRESS__) && !defined(__SANITIZE_THREAD__)
		if (life)
			assert_in_range(after.ru_minflt - before.ru_minflt, 0,
					100);
#endif
		petal_channel_close(feed);
	}
	petal_channel_close(reader);
}

/* Hides the control groups behind a limit of 4 MiB. */
static bool limit_mount(void)
{
	static const char *const files[][2] = {
		{ "/sys/fs/cgroup/memory.max", "4194304" },
		{ "/sys/fs/cgroup/memory.current", "0" },
		{ "/sys/fs/cgroup/memory/memory.limit_in_bytes", "4194304" },
		{ "/sys/fs/cgroup/memory/memory.usage_in_bytes", "0" },
	};

	if (mount("tmpfs", "/sys/fs/cgroup", "tmpfs", 0, NULL))
		return false;
	assert_ok(mkdir("/sys/fs/cgroup/memory", 0700));
	for (size_t i = 0; i < sizeof(files) / sizeof(*files); i++) {
		FILE *file = fopen(files[i][0], "we");

		assert_non_null(file);
		fprintf(file, "%s\n", files[i][1]);
		fclose(file);
	}
	return true;
}

static void publish_and_die(uint64_t mib)
{
	feed_of_mib(mib);
	_exit(0);
}

static void fixed__a_successor_needs_no_memory_for_its_old_pages(void **state)
{
	struct petal_channel *reader = as(PETAL_CHANNEL_SUBSCRIBE, 0),
			     *feed = NULL, *other = NULL;
	const struct petal_channel_setup *setup =
		SETUP(.flags = PETAL_CHANNEL_FIXED, .arena_bytes = 16 * MIB);
	int inherited = 0, fresh = 0;

	(void)state;
	reap(start(publish_and_die, 16));
	if (limit_mount()) {
		inherited = petal_channel_open_with("t", PETAL_CHANNEL_PUBLISH,
						    setup, &feed);
		fresh = petal_channel_open_with("u", PETAL_CHANNEL_PUBLISH,
						setup, &other);
		assert_ok(umount("/sys/fs/cgroup"));
	}
	CLOSE(feed, other);
	petal_channel_close(reader);
	/* This machine has its control groups elsewhere. */
	if (!fresh)
		skip();
	assert_outcome(fresh, -ENOMEM);
	assert_ok(inherited);
}

static void fixed__no_message_allocates_or_maps(void **state)
{
	static const enum petal_channel_role roles[][2] = {
		{ PETAL_CHANNEL_SEND, PETAL_CHANNEL_RECEIVE },
		{ PETAL_CHANNEL_PUBLISH, PETAL_CHANNEL_SUBSCRIBE },
		{ PETAL_CHANNEL_CALL, PETAL_CHANNEL_SERVE }
	};
	static uint8_t bytes[3 * MIB];

	(void)state;
	for (unsigned n = 0; n < 12; n++) {
		const struct petal_channel_setup setup = {
			.size = sizeof(setup),
			.flags = PETAL_CHANNEL_FIXED |
				 (n & 1 ? PETAL_CHANNEL_SHARED : 0),
			.alignment = n & 2 ? 64 : 0,
			.bytes = n & 1 ? 8 * MIB : 0,
			.arena_bytes = 10 * MIB,
		};
		struct petal_channel *reader, *writer;
		struct channel_mapping *read, *written;
		struct mallinfo2 before;
		uint32_t id;

		assert_ok(petal_channel_open_with("t", roles[n / 4][1], &setup,
						  &reader));
		assert_ok(petal_channel_open_with("t", roles[n / 4][0], &setup,
						  &writer));
		assert_empty(reader);
		before = mallinfo2();
		read = reader->mappings;
		written = writer->mappings;
		for (uint32_t length = 8; length < sizeof(bytes);
		     length += length / 8) {
			assert_ok(n < 8 ? petal_channel_send(writer, bytes,
							     length, 0)
					: petal_channel_ask(writer, bytes,
							    length, 0, PATIENCE,
							    &id));
			memcpy(bytes, next_of(reader).bytes, length);
			if (n < 8)
				continue;
			assert_ok(petal_channel_answer(reader, bytes, length));
			memcpy(bytes, next_of(writer).bytes, length);
		}
		assert_int_equal(mallinfo2().uordblks, before.uordblks);
		assert_int_equal(mallinfo2().hblkhd, before.hblkhd);
		assert_ptr_equal(reader->mappings, read);
		assert_ptr_equal(writer->mappings, written);
		CLOSE(writer, reader);
	}
}

static void send__finds_a_removal_in_the_pause_after_a_burst(void **state)
{
	struct petal_channel *writers[4];
	char path[128];

	(void)state;
	for (int i = 0; i < 4; i++) {
		writers[i] = as(PETAL_CHANNEL_PUBLISH,
				PETAL_CHANNEL_SHARED |
					(i % 2 ? PETAL_CHANNEL_SPIN : 0));
		for (int j = 0; j < 5000 + i; j++)
			number_send(writers[i], 0);
	}
	snprintf(path, sizeof(path), "%s/t", user_folder);
	assert_int_equal(unlink(path), 0);
	unlink(strcat(path, "+r0"));
	usleep(1100000);
	for (int i = 0; i < 4; i++)
		assert_outcome(petal_channel_send(writers[i], "", 0, 0),
			       -EIDRM);
	close_all(writers, 4);
}

static void
send__finds_a_removal_in_the_pause_after_a_dense_stream(void **state)
{
	struct petal_channel *senders[2],
		*receiver = as(PETAL_CHANNEL_RECEIVE, 0);
	char path[128];

	(void)state;
	for (int i = 0; i < 2; i++) {
		senders[i] = with(PETAL_CHANNEL_SEND,
				  SETUP(.flags = i ? PETAL_CHANNEL_SPIN : 0,
					.bytes = 4 * MIB));
		for (int j = 0; j < 100000 && !senders[i]->dense_mark; j++)
			number_send(senders[i], 0);
	}
	petal_channel_close(receiver);
	snprintf(path, sizeof(path), "%s/t", user_folder);
	assert_int_equal(unlink(path), 0);
	unlink(strcat(path, "+r0"));
	usleep(1100000);
	for (int i = 0; i < 2; i++)
		assert_outcome(petal_channel_send(senders[i], "", 0, 0),
			       -EIDRM);
	close_all(senders, 2);
}

static void history__counts_losses_before_the_first_read(void **state)
{
	struct petal_channel *feed =
		with(PETAL_CHANNEL_PUBLISH, SETUP(.bytes = 4096, .history = 2));
	struct petal_channel_message first;
	struct petal_channel *late;

	(void)state;
	for (uint64_t i = 0; i < 10; i++)
		number_send(feed, i);
	late = with(PETAL_CHANNEL_SUBSCRIBE, SETUP(.history = 2));
	for (uint64_t i = 10; i < 1000; i++)
		number_send(feed, i);
	first = next_of(late);
	assert_true(first.lost > 0);
	assert_int_equal(first.lost, number_of(first) - 10);
	CLOSE(feed, late);
}

static void send__stamps_a_message_after_a_pause_with_its_time(void **state)
{
	struct petal_channel *sender =
				     as(PETAL_CHANNEL_SEND, PETAL_CHANNEL_SPIN),
			     *receiver = as(PETAL_CHANNEL_RECEIVE, 0);

	(void)state;
	number_send(sender, 0);
	next_of(receiver);
	for (int i = 0; i < 3; i++) {
		uint64_t before_ns = sender->coarse_ns;
		const struct channel_record *record;

		usleep(100000);
		/* The CPU's counter jumps ahead. */
		if (i == 1)
			sender->read_ticks -= sender->fresh_ticks / 4;
		number_send(sender, 0);
		record =
			(const struct channel_record *)next_of(receiver).bytes -
			1;
		assert_in_range(channel_age_ns(before_ns << CHANNEL_STAMP_TIME,
					       petal_load(&record->stamp,
							  PETAL_RELAXED) >>
						       CHANNEL_STAMP_TIME),
				PETAL_MS(50),
				petal_clock_now_ns() - sender->clock_offset_ns -
					before_ns);
	}
	CLOSE(sender, receiver);
}

static void next__a_sleep_makes_writers_fence_until_a_stream(void **state)
{
	struct petal_channel *sender = as(PETAL_CHANNEL_SEND, 0),
			     *receiver = as(PETAL_CHANNEL_RECEIVE, 0);
	struct petal_channel_message message;

	(void)state;
	while (!receiver->sleeps)
		assert_outcome(petal_channel_next(receiver, &message,
						  PETAL_MS(5)),
			       -ETIMEDOUT);
	for (uint64_t i = 0; i < 1000; i++) {
		assert_true(i > 10 || channel_bell_is_wanted(receiver->bell));
		number_send(sender, i);
		assert_next(receiver, i);
	}
	assert_false(channel_bell_is_wanted(receiver->bell));
	CLOSE(sender, receiver);
}

static void publish__grows_no_ring_for_a_subscriber_that_has_left(void **state)
{
	struct petal_channel *feed = as(PETAL_CHANNEL_PUBLISH, 0);

	(void)state;
	petal_channel_close(
		with(PETAL_CHANNEL_SUBSCRIBE, SETUP(.bytes = 16 * MIB)));
	for (uint64_t i = 0; i < 20000; i++)
		number_send(feed, i);
	assert_true(state_now().used_bytes < MIB);
	petal_channel_close(feed);
}

static void open__a_default_is_no_wish(void **state)
{
	struct petal_channel *viewer = as(PETAL_CHANNEL_SUBSCRIBE, 0);
	struct petal_channel *camera =
		with(PETAL_CHANNEL_PUBLISH,
		     SETUP(.bytes = 4096, .arena_bytes = 2 * MIB));

	(void)state;
	for (uint64_t i = 0; i < 10; i++)
		assert_ok(loan_send(camera, MIB, i));
	assert_int_equal(assert_next(viewer, 8).lost, 8);
	CLOSE(viewer, camera);
}

static void history__has_the_last_messages_at_any_size(void **state)
{
	static const uint32_t lengths[] = { 8, 2000, 60000, 70000, MIB };
	static uint64_t words[MIB / 8];

	(void)state;
	for (unsigned n = 0; n < 10; n++) {
		uint32_t length = lengths[n / 2], history = n % 2 ? 20 : 0;
		struct petal_channel *feed =
			with(PETAL_CHANNEL_PUBLISH,
			     SETUP(.history = history, .arena_bytes = MIB));
		struct petal_channel *newest = as(PETAL_CHANNEL_SUBSCRIBE,
						  PETAL_CHANNEL_NEWEST),
				     *late;

		for (uint64_t i = 0; i < 200; i++) {
			words[0] = words[length / 8 - 1] = i;
			assert_ok(petal_channel_send(feed, words, length, 0));
		}
		assert_int_equal(assert_next(newest, 199).lost, 199);
		assert_empty(newest);
		petal_channel_close(feed);
		late = with(PETAL_CHANNEL_SUBSCRIBE,
			    SETUP(.history = history ? history : 1));
		for (uint64_t i = history ? 200 - history : 199; i < 200; i++)
			assert_int_equal(assert_next(late, i).lost, 0);
		assert_empty(late);
		CLOSE(newest, late);
	}
}

/* The subscriber opens at each distance from the publisher's last look at its subscribers. */
static void history__stays_for_a_slow_lossless_subscriber(void **state)
{
	(void)state;
	for (uint64_t sent = 20; sent < 600; sent += 7) {
		uint32_t own = sent % 2 ? PETAL_CHANNEL_LOSSLESS : 0;
		struct petal_channel *feed =
			with(PETAL_CHANNEL_PUBLISH,
			     SETUP(.flags = own, .history = 20, .bytes = 4096));
		struct petal_channel *late;
		uint64_t end;

		for (uint64_t i = 0; i < sent; i++)
			number_send(feed, i);
		late = with(PETAL_CHANNEL_SUBSCRIBE,
			    SETUP(.flags = own ^ PETAL_CHANNEL_LOSSLESS,
				  .history = 20));
		assert_next(late, sent - 20);
		end = fill(feed, sent);
		for (uint64_t i = sent - 19; i < end; i++)
			assert_int_equal(assert_next(late, i).lost, 0);
		CLOSE(feed, late);
	}
}

static void alignment__holds_whether_or_not_the_writer_knows_it(void **state)
{
	static const enum petal_channel_role roles[][2] = {
		{ PETAL_CHANNEL_SEND, PETAL_CHANNEL_RECEIVE },
		{ PETAL_CHANNEL_PUBLISH, PETAL_CHANNEL_SUBSCRIBE },
		{ PETAL_CHANNEL_CALL, PETAL_CHANNEL_SERVE }
	};

	(void)state;
	for (unsigned n = 0; n < 12; n++) {
		uint32_t alignment = n & 1 ? 64 : 4096,
			 own = n & 2 ? alignment : 16, id;
		struct petal_channel *writer =
			with(roles[n / 4][0],
			     SETUP(.alignment = own, .bytes = 32768));
		struct petal_channel *reader =
			with(roles[n / 4][1], SETUP(.alignment = alignment));

		for (uint64_t i = 0; i < 1200; i++) {
			uint32_t length = 8 + 8 * (uint32_t)i;
			struct petal_channel_message message;
			void *bytes;

			assert_ok(
				petal_channel_claim(writer, length, 0, &bytes));
			assert_int_equal((uintptr_t)bytes % own, 0);
			((uint64_t *)bytes)[0] = ((uint64_t *)bytes)[i] = i;
			assert_ok(n < 8 ? petal_channel_send(writer, bytes,
							     length, 0)
					: petal_channel_ask(writer, bytes,
							    length, 0, PATIENCE,
							    &id));
			message = next_of(reader);
			if (i % 2)
				assert_ok(petal_channel_keep(reader, &message));
			assert_int_equal((uintptr_t)message.bytes % alignment,
					 0);
			assert_int_equal(number_of(message), i);
			assert_ok(n < 8 ? petal_channel_release(reader,
								message.id)
					: petal_channel_reply(reader,
							      message.id, &i,
							      sizeof(i)));
			if (n >= 8)
				assert_int_equal(
					(uintptr_t)assert_next(writer, i).bytes %
						own,
					0);
		}
		CLOSE(writer, reader);
	}
}

static void subscribe__cannot_write_to_a_payload(void **state)
{
	struct petal_channel *feed = as(PETAL_CHANNEL_PUBLISH, 0),
			     *reader = as(PETAL_CHANNEL_SUBSCRIBE,
					  PETAL_CHANNEL_LOSSLESS);
	int zero = open("/dev/zero", O_RDONLY | O_CLOEXEC);

	(void)state;
	number_send(feed, 1);
	assert_ok(loan_send(feed, MIB, 2));
	for (int i = 0; i < 2; i++) {
		assert_int_equal(
			syscall(SYS_read, zero, next_of(reader).bytes, 8), -1);
		assert_int_equal(errno, EFAULT);
	}
	close(zero);
	CLOSE(feed, reader);
}

static void event__reports_opens_closes_and_deaths(void **state)
{
	struct petal_channel *sender = as(PETAL_CHANNEL_SEND, 0),
			     *receiver = as(PETAL_CHANNEL_RECEIVE, 0);
	struct petal_channel_event event = { .size = sizeof(event) };
	pid_t child;

	(void)state;
	assert_event(receiver, PETAL_CHANNEL_JOINED, 1, getpid());
	assert_event(sender, PETAL_CHANNEL_JOINED, 1, getpid());
	petal_channel_close(as(PETAL_CHANNEL_SEND, 0));
	assert_event(receiver, PETAL_CHANNEL_JOINED, 2, getpid());
	assert_event(receiver, PETAL_CHANNEL_LEFT, 1, getpid());
	child = start(send_late, 5);
	assert_event(receiver, PETAL_CHANNEL_JOINED, 2, child);
	assert_int_equal(number_next(receiver), 5);
	kill_one(child);
	assert_event(receiver, PETAL_CHANNEL_LEFT, 1, child);
	assert_outcome(petal_channel_next_event(receiver, &event, 0),
		       -ETIMEDOUT);
	CLOSE(sender, receiver);
}

static void serve_and_die(uint64_t unused)
{
	(void)unused;
	next_of(as(PETAL_CHANNEL_SERVE, PETAL_CHANNEL_SHARED));
}

static void pool__a_slow_server_finds_a_death_among_many_callers(void **state)
{
	struct petal_channel *server = as(PETAL_CHANNEL_SERVE,
					  PETAL_CHANNEL_SHARED),
			     *callers[200];
	uint32_t id;

	(void)state;
	for (int i = 0; i < 200; i++) {
		callers[i] = with(PETAL_CHANNEL_CALL, SETUP(.bytes = 4096));
		assert_ok(
			petal_channel_ask(callers[i], "", 0, 0, PATIENCE, &id));
	}
	/* The patrol has passed the servers by the time of the death. */
	usleep(600000);
	next_of(server);
	reap(start(serve_and_die, 0));
	for (int turns = 0; channel_set_has(
		     &channel_shared(server)->present[CHANNEL_READERS], 1);
	     turns++) {
		assert_true(turns < 15);
		usleep(100000);
		next_of(server);
	}
	close_all(callers, 200);
	petal_channel_close(server);
}

static void set__reports_messages_space_and_events_in_turn(void **state)
{
	(void)state;
	for (uint32_t flags = 0; flags <= PETAL_CHANNEL_SPIN; flags++) {
		struct petal_channel *one = as(PETAL_CHANNEL_RECEIVE, 0),
				     *other = channel_of("u",
							 PETAL_CHANNEL_RECEIVE),
				     *sender = channel_of("u",
							  PETAL_CHANNEL_SEND);
		struct petal_channel_set *set;
		void *first, *second;
		pid_t child;

		assert_ok(petal_channel_set_open(flags, &set));
		assert_outcome(petal_channel_set_wait(set, 0, &first), -ENOENT);
		assert_ok(petal_channel_set_add(set, one,
						PETAL_CHANNEL_READABLE, one));
		assert_ok(petal_channel_set_add(set, other,
						PETAL_CHANNEL_READABLE, other));
		assert_outcome(petal_channel_set_add(
				       set, one, PETAL_CHANNEL_READABLE, one),
			       -EEXIST);
		assert_outcome(petal_channel_set_add(set, sender,
						     PETAL_CHANNEL_READABLE,
						     sender),
			       -EINVAL);
		child = start(send_late, 5);
		assert_ready(set, one, PETAL_CHANNEL_READABLE);
		kill_one(child);
		fill(sender, 0);
		for (int i = 0; i < 100; i++) {
			assert_true(petal_channel_set_wait(set, 0, &first) > 0);
			assert_true(petal_channel_set_wait(set, 0, &second) >
				    0);
		}
		assert_ptr_not_equal(first, second);
		assert_next(one, 5);
		assert_empty(one);
		assert_ok(petal_channel_set_remove(set, other));
		assert_ok(petal_channel_set_add(
			set, sender,
			PETAL_CHANNEL_WRITABLE | PETAL_CHANNEL_EVENTS, sender));
		assert_event(sender, PETAL_CHANNEL_JOINED, 1, getpid());
		assert_quiet(set);
		while (petal_channel_next(other,
					  &(struct petal_channel_message){ 0 },
					  0) == 0)
			continue;
		assert_int_equal(petal_channel_set_wait(set, 0, &first),
				 PETAL_CHANNEL_WRITABLE);
		assert_quiet(set);
		petal_channel_interrupt(one);
		assert_outcome(petal_channel_set_wait(set, 0, &first), -EINTR);
		CLOSE(one, other);
		assert_ready(set, sender, PETAL_CHANNEL_EVENTS);
		petal_channel_set_close(set);
		petal_channel_close(sender);
	}
}

static void set__reports_space_after_a_part_of_a_batch(void **state)
{
	static const uint8_t bytes[MIB];
	struct iovec messages[64];

	(void)state;
	/* A set sleeps or spins, and the batch fills the ring or the arena. */
	for (uint32_t i = 0; i < 4; i++) {
		struct petal_channel *receiver = as(PETAL_CHANNEL_RECEIVE, 0),
				     *sender = as(PETAL_CHANNEL_SEND,
						  PETAL_CHANNEL_FIXED);
		struct petal_channel_set *set;
		void *ready;
		int sent;

		for (uint32_t j = 0; j < 64; j++)
			messages[j] = (struct iovec){ (void *)bytes,
						      i / 2 ? MIB : MIB / 64 };
		assert_ok(petal_channel_set_open(i % 2 ? PETAL_CHANNEL_SPIN : 0,
						 &set));
		assert_ok(petal_channel_set_add(
			set, sender, PETAL_CHANNEL_WRITABLE, sender));
		assert_quiet(set);
		sent = petal_channel_send_batch(sender, messages, 64, 0);
		assert_in_range(sent, 1, 63);
		assert_quiet(set);
		while (sent--)
			next_of(receiver);
		assert_empty(receiver);
		assert_int_equal(petal_channel_set_wait(set, 0, &ready),
				 PETAL_CHANNEL_WRITABLE);
		assert_quiet(set);
		petal_channel_set_close(set);
		CLOSE(sender, receiver);
	}
}

static void fd__reports_space_after_a_part_of_a_batch(void **state)
{
	static const uint8_t bytes[MIB / 64];
	struct petal_channel *receiver = as(PETAL_CHANNEL_RECEIVE, 0),
			     *sender = as(PETAL_CHANNEL_SEND, 0);
	struct pollfd poller = { petal_channel_fd(sender), POLLIN, 0 };
	struct iovec messages[64];
	char first;
	int sent;

	(void)state;
	for (uint32_t i = 0; i < 64; i++)
		messages[i] = (struct iovec){ (void *)bytes, sizeof(bytes) };
	/* A new descriptor is readable once. */
	assert_int_equal(read(poller.fd, &first, 1), 1);
	sent = petal_channel_send_batch(sender, messages, 64, 0);
	assert_in_range(sent, 1, 63);
	while (sent--)
		next_of(receiver);
	assert_empty(receiver);
	assert_int_equal(poll(&poller, 1, 0), 1);
	CLOSE(sender, receiver);
}

static void set__reports_an_unfinished_message_once(void **state)
{
	(void)state;
	for (uint32_t flags = 0; flags <= PETAL_CHANNEL_SPIN; flags++) {
		struct petal_channel *receiver = as(PETAL_CHANNEL_RECEIVE, 0),
				     *sender = as(PETAL_CHANNEL_SEND,
						  PETAL_CHANNEL_FIXED);
		struct petal_channel_set *set;

		assert_ok(petal_channel_set_open(flags, &set));
		assert_ok(petal_channel_set_add(
			set, receiver, PETAL_CHANNEL_READABLE, receiver));
		for (uint64_t i = 0; i < 3; i++) {
			assert_ok(loan_send(sender, MIB, i));
			assert_ready(set, receiver, PETAL_CHANNEL_READABLE);
			assert_next(receiver, i);
			assert_ready(set, receiver, PETAL_CHANNEL_READABLE);
			assert_quiet(set);
			assert_empty(receiver);
		}
		petal_channel_set_close(set);
		CLOSE(sender, receiver);
	}
}

static void set__reports_a_descriptor_in_turn_with_channels(void **state)
{
	struct petal_channel *receiver = as(PETAL_CHANNEL_RECEIVE, 0),
			     *sender = as(PETAL_CHANNEL_SEND, 0);
	struct petal_channel_set *set;
	unsigned reports = 0;
	void *ready;
	int fds[2];

	(void)state;
	assert_ok(pipe(fds));
	assert_ok(petal_channel_set_open(PETAL_CHANNEL_SPIN, &set));
	assert_outcome(petal_channel_set_watch(set, fds[0], NULL), -EINVAL);
	petal_channel_set_close(set);
	assert_ok(petal_channel_set_open(0, &set));
	assert_ok(petal_channel_set_watch(set, fds[0], NULL));
	assert_ok(petal_channel_set_add(set, receiver, PETAL_CHANNEL_READABLE,
					receiver));
	assert_quiet(set);
	assert_int_equal(write(fds[1], "", 1), 1);
	for (int i = 0; i < 3; i++)
		assert_int_equal(petal_channel_set_wait(set, 0, &ready),
				 PETAL_CHANNEL_READABLE);
	/* Both stay ready, because the program reads neither. */
	number_send(sender, 1);
	for (int i = 0; i < 200; i++) {
		assert_int_equal(petal_channel_set_wait(set, PATIENCE, &ready),
				 PETAL_CHANNEL_READABLE);
		reports += ready == NULL;
	}
	assert_in_range(reports, 3, 101);
	assert_next(receiver, 1);
	assert_empty(receiver);
	assert_ready(set, NULL, PETAL_CHANNEL_READABLE);
	assert_ok(petal_channel_set_watch(set, -1, NULL));
	assert_quiet(set);
	petal_channel_set_close(set);
	close(fds[0]);
	close(fds[1]);
	CLOSE(sender, receiver);
}

static void set__finds_a_death_beside_a_slow_backlog(void **state)
{
	(void)state;
	for (uint32_t flags = 0; flags <= PETAL_CHANNEL_SPIN; flags++) {
		struct petal_channel *watched = as(PETAL_CHANNEL_RECEIVE, 0),
				     *feed = channel_of("u",
							PETAL_CHANNEL_PUBLISH),
				     *readers[50];
		pid_t child = start(send_late, 5);
		struct petal_channel_set *set;
		void *ready = NULL;

		assert_int_equal(number_next(watched), 5);
		assert_event(watched, PETAL_CHANNEL_JOINED, 1, child);
		assert_ok(petal_channel_set_open(flags, &set));
		assert_ok(petal_channel_set_add(set, watched,
						PETAL_CHANNEL_EVENTS, watched));
		for (int i = 0; i < 50; i++) {
			readers[i] = channel_of(i ? "v" : "u",
						PETAL_CHANNEL_SUBSCRIBE);
			assert_ok(petal_channel_set_add(set, readers[i],
							PETAL_CHANNEL_READABLE,
							readers[i]));
		}
		assert_quiet(set);
		number_send(feed, 0);
		kill_one(child);
		for (int turns = 0; ready != watched; turns++, usleep(50000)) {
			assert_true(turns < 30);
			assert_true(petal_channel_set_wait(set, 0, &ready) > 0);
		}
		petal_channel_set_close(set);
		close_all(readers, 50);
		CLOSE(feed, watched);
	}
}

static void set__reports_requests_answers_and_timeouts(void **state)
{
	struct petal_channel *server = as(PETAL_CHANNEL_SERVE, 0),
			     *caller = as(PETAL_CHANNEL_CALL, 0);
	struct petal_channel_set *set;
	uint32_t id;

	(void)state;
	assert_ok(petal_channel_set_open(0, &set));
	assert_ok(petal_channel_set_add(set, server, PETAL_CHANNEL_READABLE,
					server));
	assert_ok(petal_channel_set_add(set, caller, PETAL_CHANNEL_READABLE,
					caller));
	assert_quiet(set);
	assert_ok(petal_channel_ask(caller, "", 0, 0, PATIENCE, &id));
	assert_ready(set, server, PETAL_CHANNEL_READABLE);
	assert_ok(petal_channel_reply(server, next_of(server).id, "", 0));
	assert_ready(set, caller, PETAL_CHANNEL_READABLE);
	assert_int_equal(next_of(caller).id, id);
	petal_channel_close(server);
	assert_quiet(set);
	assert_ok(petal_channel_ask(caller, "", 0, 0, PETAL_MS(5), &id));
	assert_ready(set, caller, PETAL_CHANNEL_READABLE);
	assert_outcome(petal_channel_next(
			       caller, &(struct petal_channel_message){ 0 }, 0),
		       -ETIME);
	petal_channel_close(caller);
	petal_channel_set_close(set);
}

/* Each third message follows a gap, and a new router may come between the two. */
static void gaps_send(struct petal_channel **router, uint64_t from, uint64_t to)
{
	for (uint64_t i = from; i < to; i++) {
		if (i % 3 == 1)
			petal_far_gap(*router);
		if (i % 6 == 1) {
			petal_far_abandon(*router);
			assert_ok(petal_far_sit("t", PETAL_CHANNEL_PUBLISH,
						SETUP(), 1, PATIENCE, router));
		}
		number_send(*router, i);
	}
}

static void gap__each_one_marks_the_next_message_that_arrives(void **state)
{
	struct petal_channel *subscriber =
		with(PETAL_CHANNEL_SUBSCRIBE, SETUP(.bytes = 4096));
	struct petal_channel *newest =
		as(PETAL_CHANNEL_SUBSCRIBE, PETAL_CHANNEL_NEWEST);
	struct petal_channel_message messages[4];
	struct petal_channel *router;

	(void)state;
	assert_ok(petal_far_sit("t", PETAL_CHANNEL_PUBLISH, SETUP(), 1,
				PATIENCE, &router));
	/* The later rounds have more gaps than a seat remembers, and the last one laps the ring. */
	for (uint64_t next = 0, end = 9; end < 1000; end *= 10) {
		gaps_send(&router, next, end);
		while (next < end) {
			int count = petal_channel_next_batch(subscriber,
							     messages, 4, 0);

			assert_true(count > 0);
			for (int i = 0; i < count; i++, next++) {
				next += messages[i].lost;
				assert_int_equal(number_of(messages[i]), next);
				assert_int_equal(messages[i].after_gap,
						 next % 3 == 1 ||
							 messages[i].lost);
			}
		}
		assert_true(assert_next(newest, end - 1).after_gap);
	}
	/* An ordinary loss is no gap. */
	for (uint64_t i = 0; i < 1000; i++)
		number_send(router, i);
	assert_false(next_of(subscriber).after_gap);
	petal_channel_close(router);
	CLOSE(subscriber, newest);
}

static void open__replaces_a_file_that_only_a_router_has_opened(void **state)
{
	struct petal_channel *receiver;
	pid_t child = start(route, 0);
	struct petal_channel_snapshot *snapshot;

	(void)state;
	while (petal_channel_look("t", NULL, &snapshot))
		usleep(1000);
	petal_channel_snapshot_free(snapshot);
	receiver = as(PETAL_CHANNEL_RECEIVE, 0);
	reap(child);
	petal_channel_close(receiver);
}

#define TEST(name) cmocka_unit_test_teardown(name, nothing_is_left)

int main(void)
{
	struct CMUnitTest tests[] = {
		TEST(send__a_restarted_writer_stays_behind_its_messages),
		TEST(next__finds_a_writer_that_any_reader_has_parked),
		TEST(batch__keeps_order_and_bytes_at_each_length),
		TEST(batch__comes_again_after_a_death),
		TEST(fixed__no_other_program_changes_the_memory),
		TEST(fixed__no_message_allocates_or_maps),
		TEST(send__finds_a_removal_in_the_pause_after_a_burst),
		TEST(send__finds_a_removal_in_the_pause_after_a_dense_stream),
		TEST(history__counts_losses_before_the_first_read),
		TEST(send__stamps_a_message_after_a_pause_with_its_time),
		TEST(next__a_sleep_makes_writers_fence_until_a_stream),
		TEST(publish__grows_no_ring_for_a_subscriber_that_has_left),
		TEST(open__a_default_is_no_wish),
		TEST(sent__is_exact_for_each_message_of_a_batch),
		TEST(lossy__excludes_lossless_subscribers),
		TEST(lossy__neither_waits_nor_overwrites_a_message_in_use),
		TEST(no_wake__leaves_the_descriptor_quiet),
		TEST(set__one_byte_wakes_all_subscribers),
		TEST(fixed__small_pins_leave_room_for_the_longest_message),
		TEST(fixed__pins_leave_room_for_acquired_buffers),
		TEST(fixed__slow_routers_copy_and_notice_a_reuse),
		TEST(fixed__a_greedy_subscriber_gets_copies),
		TEST(fixed__a_successor_needs_no_memory_for_its_old_pages),
		TEST(fixed__a_successor_has_no_page_faults),
		TEST(history__has_the_last_messages_at_any_size),
		TEST(history__stays_for_a_slow_lossless_subscriber),
		TEST(alignment__holds_whether_or_not_the_writer_knows_it),
		TEST(subscribe__cannot_write_to_a_payload),
		TEST(event__reports_opens_closes_and_deaths),
		TEST(pool__a_slow_server_finds_a_death_among_many_callers),
		TEST(set__reports_messages_space_and_events_in_turn),
		TEST(set__reports_space_after_a_part_of_a_batch),
		TEST(fd__reports_space_after_a_part_of_a_batch),
		TEST(set__reports_an_unfinished_message_once),
		TEST(set__reports_a_descriptor_in_turn_with_channels),
		TEST(set__finds_a_death_beside_a_slow_backlog),
		TEST(set__reports_requests_answers_and_timeouts),
		TEST(gap__each_one_marks_the_next_message_that_arrives),
		TEST(open__replaces_a_file_that_only_a_router_has_opened),
	};

	petal_test_split(tests, 4);
	if (!shm_is_ours()) {
		printf("skipped: the kernel gives this test no /dev/shm of its own\n");
		return 77;
	}
	return cmocka_run_group_tests_name("channel_service", tests, NULL,
					   NULL);
}
