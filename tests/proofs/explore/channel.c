/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Programs on the real code of rings/channel. Thread n uses the nth channel that the setup has
 * opened. A ring holds three messages. A payload has its number in an atomic word, because some
 * readers copy it while it may change, and a plain word, whose accesses must never race.
 */
#include "tests/proofs/explore/channel_kernel.h"

#include "rings/channel/loans.h"
#include "rings/channel/private.h"
#include "rings/channel/type.h"

const char explore_kind[] = "channel";
const char *const explore_scope = "rings/channel/";

#define RECORD 1008u
#define REQUEST 128u
#define PLAIN_WORD 14
#define KEY 5u

static struct {
	struct petal_channel *channels[EXPLORE_THREADS_MAX + 1];
	uint32_t count;
	bool loans;    /* messages lie in buffers */
	bool may_lose; /* but each loss is counted */
	bool is_pool;
	bool joins_late; /* the first number is not known */
	uint64_t sent, last;
	uint32_t deliveries[KERNEL_RESULTS], id;
	struct petal_channel_message kept;
	struct channel_entry *lent;
	struct petal_channel *output; /* of a stage */
	uint32_t keys, values[2];     /* of short messages */
} *state;

static void begin(void)
{
	kernel_reset();
	state = kernel_allocate(sizeof(*state));
}

static struct petal_channel_setup setup_of(uint32_t flags)
{
	return (struct petal_channel_setup){
		.size = sizeof(struct petal_channel_setup),
		.flags = flags,
		.bytes = 4096,
		.arena_bytes = 1024
	};
}

static struct petal_channel **slot(void)
{
	return &state->channels[explore_is_running() ? explore_self()
						     : state->count++];
}

static struct petal_channel *join_with(enum petal_channel_role role,
				       struct petal_channel_setup setup)
{
	struct petal_channel **channel = slot();

	explore_check(petal_channel_open_with("a", role, &setup, channel) == 0);
	return *channel;
}

static struct petal_channel *join(enum petal_channel_role role, uint32_t flags)
{
	return join_with(role, setup_of(flags));
}

static struct petal_channel *own(void)
{
	return *slot();
}

/* Return: a filled claim; NULL: the channel is full. */
static void *fill(struct petal_channel *channel, uint32_t length,
		  uint64_t number)
{
	void *bytes = NULL;
	int err = (state->loans ? petal_channel_loan : petal_channel_claim)(
		channel, length, 0, &bytes);

	explore_check(!err || err == -ETIMEDOUT);
	if (err)
		return NULL;
	petal_store((struct petal_u64 *)bytes, number, PETAL_RELAXED);
	explore_write((uint64_t *)bytes + PLAIN_WORD, 0);
	return bytes;
}

static uint64_t number_in(const void *bytes)
{
	if (kernel_is_shared((uintptr_t)bytes))
		explore_read((const uint64_t *)bytes + PLAIN_WORD);
	return petal_load((const struct petal_u64 *)bytes, PETAL_RELAXED);
}

static void put(struct petal_channel *channel, unsigned tries)
{
	while (tries--) {
		if (!fill(channel, RECORD, state->sent + 1))
			continue;
		state->sent++;
		petal_channel_publish(channel);
	}
}

static void account(const struct petal_channel_message *message)
{
	uint64_t number = number_in(message->bytes);

	explore_check(number >= 1 && number <= state->sent);
	explore_check(!state->deliveries[number]++ || message->again);
	explore_check(state->may_lose || !message->lost);
	explore_check(state->is_pool || state->joins_late ||
		      number == state->last + 1 + message->lost);
	state->joins_late = false;
	state->last = number;
}

static bool get(struct petal_channel *channel, uint64_t timeout_ns)
{
	struct petal_channel_message message;
	int err = petal_channel_next(channel, &message, timeout_ns);

	explore_check(!err || err == -ETIMEDOUT);
	if (!err)
		account(&message);
	return !err;
}

static void send_1(void)
{
	put(own(), 1);
}

static void send_3(void)
{
	put(own(), 3);
}

static void receive_1(void)
{
	get(own(), 0);
}

static void receive_4(void)
{
	for (int i = 0; i < 4; i++)
		get(own(), 0);
}

static void leave_now(void)
{
	petal_channel_abort(own());
}

/* The first channel is a reader, which gets the rest without a patrol. */
static void all_arrive(void)
{
	while (get(state->channels[0], 0))
		continue;
	for (uint64_t i = state->may_lose ? state->sent : 1;
	     i && i <= state->sent; i++)
		explore_check(state->deliveries[i]);
}

/* ---- queues ---- */

static void receiver_alone(void)
{
	begin();
	join(PETAL_CHANNEL_RECEIVE, 0);
}

static void queue_empty(void)
{
	receiver_alone();
	join(PETAL_CHANNEL_SEND, 0);
	get(state->channels[0], 0);
}

static void queue_full(void)
{
	queue_empty();
	put(state->channels[1], 3);
}

static void queue_of_buffers(void)
{
	queue_empty();
	state->loans = true;
}

static void queue_that_grows(void)
{
	struct petal_channel_setup larger = setup_of(0);

	queue_full();
	larger.bytes *= 2;
	petal_channel_close(join_with(PETAL_CHANNEL_SEND, larger));
}

static void open_and_send(void)
{
	put(join(PETAL_CHANNEL_SEND, 0), 1);
}

static void send_and_restart(void)
{
	send_1();
	petal_channel_close(own());
	open_and_send();
}

static void send_batch(void)
{
	uint64_t payloads[3][RECORD / 8] = { { 1 }, { 2 }, { 3 } };
	const struct iovec messages[] = { { payloads[0], RECORD },
					  { payloads[1], RECORD },
					  { payloads[2], RECORD } };

	state->sent = 3;
	explore_check(petal_channel_send_batch(own(), messages, 3, 0) == 3);
}

static void receive_batch(void)
{
	struct petal_channel_message messages[3];
	int count = petal_channel_next_batch(own(), messages, 3, 0);

	for (int i = 0; i < count; i++)
		account(&messages[i]);
}

static void send_from_two_seats(void)
{
	send_1();
	open_and_send();
}

static void writers_parked(void)
{
	queue_empty();
	join(PETAL_CHANNEL_SEND, 0);
	join(PETAL_CHANNEL_SEND, 0);
	for (uint32_t i = 0;
	     i < 4 * CHANNEL_ROUND && state->channels[0]->polled_count; i++)
		get(state->channels[0], 0);
	explore_check(state->channels[0]->polled_count == 0);
}

/* ---- pools ---- */

static void pool_with(bool loans)
{
	begin();
	state->is_pool = true;
	state->loans = loans;
	join(PETAL_CHANNEL_RECEIVE, PETAL_CHANNEL_SHARED);
	join(PETAL_CHANNEL_RECEIVE, PETAL_CHANNEL_SHARED);
	join(PETAL_CHANNEL_SEND, 0);
	get(state->channels[0], 0);
	get(state->channels[1], 0);
	put(state->channels[2], 3);
}

static void pool(void)
{
	pool_with(false);
}

static void pool_of_buffers(void)
{
	pool_with(true);
}

static void repair_thread_1(void)
{
	explore_proved_dead(1);
	channel_exit(state->channels[1]);
	channel_repair_dead(own());
}

/* A member may have died with the lock of another seat, or before an announcement. */
static void all_arrive_after_a_patrol(void)
{
	channel_patrol(state->channels[0], PETAL_S(2));
	all_arrive();
}

static void work(struct petal_channel *channel, unsigned tries)
{
	struct petal_channel_message message;

	while (tries-- && petal_channel_next(channel, &message, 0) == 0) {
		petal_store(kernel_result(number_in(message.bytes)), 1,
			    PETAL_RELAXED);
		petal_channel_release(channel, 0);
		/* A place to die right behind the release. */
		petal_store(kernel_result(0), 1, PETAL_RELAXED);
	}
}

static void work_1(void)
{
	work(own(), 1);
}

static void all_have_results(void)
{
	work(state->channels[0], KERNEL_RESULTS);
	for (uint64_t i = 1; i <= state->sent; i++)
		explore_check(petal_load(kernel_result(i), PETAL_RELAXED));
}

/* ---- broadcasts ---- */

static void broadcast_with(uint32_t flags, bool loans)
{
	begin();
	state->may_lose = !(flags & PETAL_CHANNEL_LOSSLESS);
	state->loans = loans;
	join(PETAL_CHANNEL_SUBSCRIBE, flags);
	join(PETAL_CHANNEL_PUBLISH, PETAL_CHANNEL_SHARED);
	get(state->channels[0], 0);
	put(state->channels[1], 3);
}

static void lossy(void)
{
	broadcast_with(0, false);
}

static void lossy_buffers(void)
{
	broadcast_with(0, true);
}

static void lossless(void)
{
	broadcast_with(PETAL_CHANNEL_LOSSLESS, false);
}

static void newest(void)
{
	broadcast_with(PETAL_CHANNEL_NEWEST, false);
}

static void publish_from_two_seats(void)
{
	send_1();
	put(join(PETAL_CHANNEL_PUBLISH, PETAL_CHANNEL_SHARED), 1);
}

/* The next record laps that of a buffer, and the next loan reuses the buffer. */
static void buffer_at_the_head(void)
{
	broadcast_with(0, true);
	state->loans = false;
	put(state->channels[1], 3);
}

static void send_and_loan(void)
{
	send_1();
	state->loans = true;
	send_1();
}

static void send_a_page(void)
{
	explore_check(fill(state->channels[1], 4096, ++state->sent));
	petal_channel_publish(state->channels[1]);
}

/* The arena holds one page, so the subscriber may not pin it. */
static void arena_without_room(void)
{
	begin();
	state->may_lose = state->loans = true;
	join(PETAL_CHANNEL_SUBSCRIBE, 0);
	join(PETAL_CHANNEL_PUBLISH, PETAL_CHANNEL_FIXED);
	get(state->channels[0], 0);
	send_a_page();
}

static void publisher_alone(void)
{
	begin();
	state->count = 1;
	join(PETAL_CHANNEL_PUBLISH, 0);
}

static void send_5(void)
{
	put(own(), 5);
}

static void subscribe_late(void)
{
	state->joins_late = true;
	join(PETAL_CHANNEL_SUBSCRIBE, PETAL_CHANNEL_LOSSLESS);
	receive_4();
}

static void subscribe(void)
{
	join(PETAL_CHANNEL_SUBSCRIBE, 0);
}

/* ---- short paths and last values ---- */

/* A short message has the words of a struct channel_ref: a key, and its number twice. */
static bool brief_send(struct petal_channel *channel)
{
	struct channel_ref brief;
	uint32_t number = (uint32_t)++state->sent;
	int err;

	petal_store(&brief.offset,
		    state->keys ? 1 + number % state->keys : number,
		    PETAL_RELAXED);
	petal_store(&brief.length, number, PETAL_RELAXED);
	petal_store(&brief.entry, number, PETAL_RELAXED);
	err = petal_channel_send(channel, &brief, sizeof(brief), 0);
	explore_check(!err || err == -ETIMEDOUT);
	state->sent -= err != 0;
	return !err;
}

static bool brief_get(struct petal_channel *channel)
{
	struct petal_channel_message message;
	const struct channel_ref *brief;
	int err = petal_channel_next(channel, &message, 0);
	uint32_t number;
	uint64_t key;

	explore_check(!err || err == -ETIMEDOUT);
	if (err)
		return false;
	brief = message.bytes;
	key = petal_load(&brief->offset, PETAL_RELAXED);
	number = petal_load(&brief->length, PETAL_RELAXED);
	explore_check(message.length == sizeof(*brief) &&
		      number == petal_load(&brief->entry, PETAL_RELAXED) &&
		      key == (state->keys ? 1 + number % state->keys : number));
	if (state->keys) {
		explore_check(number > state->values[key - 1]);
		state->values[key - 1] = number;
	} else if (state->is_pool) {
		explore_check(number >= KERNEL_RESULTS ||
			      !state->deliveries[number]++);
	} else {
		explore_check(number == state->last + 1 + message.lost);
	}
	state->last = number;
	return true;
}

static void briefs_send(void)
{
	for (int i = 0; i < 4; i++)
		brief_send(own());
}

static void briefs_get(void)
{
	for (int i = 0; i < 2; i++)
		brief_get(own());
}

/* The reader stands at the third record, which is no sample. The ring is one record from full. */
static void briefs_with(enum petal_channel_role role, uint32_t flags)
{
	begin();
	state->is_pool = flags & PETAL_CHANNEL_SHARED;
	join(role, flags);
	join(role == PETAL_CHANNEL_RECEIVE ? PETAL_CHANNEL_SEND
					   : PETAL_CHANNEL_PUBLISH,
	     0);
	kernel_hold_ticks();
	while (state->sent < 4096 / 32 - 1)
		brief_send(state->channels[1]);
	brief_get(state->channels[0]);
	brief_get(state->channels[0]);
}

static void brief_queue(void)
{
	briefs_with(PETAL_CHANNEL_RECEIVE, 0);
}

static void brief_pool(void)
{
	briefs_with(PETAL_CHANNEL_RECEIVE, PETAL_CHANNEL_SHARED);
	join(PETAL_CHANNEL_RECEIVE, PETAL_CHANNEL_SHARED);
	brief_get(state->channels[2]);
	brief_get(state->channels[0]);
}

static void brief_lossy(void)
{
	briefs_with(PETAL_CHANNEL_SUBSCRIBE, 0);
}

static void brief_lossless(void)
{
	briefs_with(PETAL_CHANNEL_SUBSCRIBE, PETAL_CHANNEL_LOSSLESS);
}

/* The reader has caught up, so it races with the short path of each send. */
static void brief_stream(void)
{
	brief_lossless();
	for (int i = 0; i < 8; i++) {
		while (brief_get(state->channels[0]))
			continue;
		brief_send(state->channels[1]);
	}
	brief_get(state->channels[0]);
}

static void keyed_join(void)
{
	struct petal_channel_setup setup = setup_of(0);

	setup.keys = 4;
	setup.value_bytes = sizeof(struct channel_ref);
	join_with(PETAL_CHANNEL_PUBLISH, setup);
}

static void values_with(uint32_t keys)
{
	begin();
	state->keys = keys;
	state->count = 1;
	keyed_join();
	brief_send(state->channels[1]);
}

static void one_value(void)
{
	values_with(1);
}

static void two_values(void)
{
	values_with(2);
}

static void values_get(void)
{
	join(PETAL_CHANNEL_SUBSCRIBE, PETAL_CHANNEL_LATEST);
	briefs_get();
}

static void values_send(void)
{
	brief_send(own());
	brief_send(own());
}

static void last_values_arrive(void)
{
	while (brief_get(state->channels[0]))
		continue;
	for (uint64_t i = state->sent; i + state->keys > state->sent; i--)
		explore_check(state->values[i % state->keys] == i);
}

/* ---- peers and types ---- */

static void send_to_a_peer(void)
{
	explore_check(petal_channel_peers(own(), 1, PETAL_CHANNEL_FOREVER) ==
		      1);
	send_1();
}

static void publisher_full(void)
{
	publisher_alone();
	put(state->channels[1], 3);
}

static void subscribe_lossless(void)
{
	join(PETAL_CHANNEL_SUBSCRIBE, PETAL_CHANNEL_LOSSLESS);
}

/* A subscriber that counts as a peer has its position, and so holds no earlier message. */
static void count_and_send(void)
{
	for (int i = 0; i < 8; i++) {
		if (!petal_channel_peers(own(), 0, 0))
			continue;
		explore_check(petal_load(&channel_cursor(own(), 0, 0)->pos,
					 PETAL_RELAXED));
		explore_check(fill(own(), RECORD, 0));
	}
}

static void watch_events(void)
{
	struct petal_channel_event event = { .size = sizeof(event) };

	for (int i = 0; i < 3; i++) {
		if (petal_channel_next_event(state->channels[1], &event, 0))
			continue;
		explore_check(event.change == PETAL_CHANNEL_JOINED &&
			      event.pid == KERNEL_PID);
		state->last++;
	}
}

static void one_event_arrives(void)
{
	watch_events();
	explore_check(state->last == 1);
}

static void declare_type(void)
{
	const struct petal_channel_type type = { .size = sizeof(type),
						 .name = "n",
						 .encoding = "text" };
	struct petal_channel_setup setup = setup_of(0);

	setup.type = &type;
	put(join_with(PETAL_CHANNEL_SEND, setup), 1);
}

static void find_type(void)
{
	const struct petal_channel_type *type;
	bool has_message = get(own(), 0);
	int err = petal_channel_get_type(own(), false, &type);

	explore_check(!err || (err == -ENODATA && !has_message));
}

/* ---- sleeping ---- */

static void sleep_for_a_message(void)
{
	explore_check(get(own(), PETAL_CHANNEL_FOREVER));
}

/* An interrupt executes a fence, so it ends even the first sleep at once. */
static void queue_without_naps(void)
{
	queue_empty();
	kernel_forbid_naps();
}

static void sleep_for_an_interrupt(void)
{
	struct petal_channel_message message;

	explore_check(petal_channel_next(own(), &message,
					 PETAL_CHANNEL_FOREVER) == -EINTR);
	explore_check(explore_read(kernel_scratch()));
}

static void interrupt(void)
{
	explore_write(kernel_scratch(), 1);
	petal_channel_interrupt(state->channels[0]);
}

static void descriptor_new(void)
{
	queue_empty();
	explore_check(petal_channel_fd(state->channels[0]) > 0);
}

static void descriptor_used(void)
{
	descriptor_new();
	get(state->channels[0], 0);
	put(state->channels[1], 1);
	get(state->channels[0], 0);
}

static void descriptor_is_readable(void)
{
	explore_check(state->last == state->sent ||
		      kernel_read(petal_channel_fd(state->channels[0])) > 0);
}

/* Two subscribers watch the common pipe. The first thread has the later seat. */
static void common_pipe(void)
{
	begin();
	state->count = 2;
	join(PETAL_CHANNEL_SUBSCRIBE, 0);
	state->count = 0;
	join(PETAL_CHANNEL_SUBSCRIBE, 0);
	join(PETAL_CHANNEL_PUBLISH, 0);
	for (unsigned i = 0; i <= 2; i += 2) {
		explore_check(channel_fd_open(state->channels[i]) > 0 &&
			      channel_common_open(state->channels[i]));
		channel_common_listen(state->channels[i], true);
		get(state->channels[i], 0);
	}
}

static void wake_and_sleep(void)
{
	if (kernel_read(own()->common_fd) > 0)
		receive_4();
}

static void next_send_wakes(void)
{
	put(state->channels[1], 1);
	explore_check(kernel_read(state->channels[0]->common_fd) > 0);
}

static void leave_the_common_pipe(void)
{
	explore_check(petal_channel_fd(own()) > 0);
	receive_1();
}

static void subscriber_alone(void)
{
	begin();
	join(PETAL_CHANNEL_SUBSCRIBE, 0);
}

static void ask_for_the_timeout(void)
{
	petal_channel_fd_timeout_ns(own());
}

static void publish_without_waking(void)
{
	join(PETAL_CHANNEL_PUBLISH, PETAL_CHANNEL_NO_WAKE);
}

/* The subscriber keeps the flags of its peers until the next change. */
static void subscriber_polls(void)
{
	explore_check(petal_channel_fd_timeout_ns(state->channels[0]) ==
		      CHANNEL_POLL_NS);
}

/* ---- requests ---- */

static void ask(struct petal_channel *caller)
{
	void *bytes = fill(caller, REQUEST, state->sent + 1);

	if (!bytes)
		return;
	state->sent++;
	explore_check(petal_channel_ask(caller, bytes, REQUEST, 0,
					PETAL_CHANNEL_FOREVER,
					&state->id) == 0);
}

/* The request stays valid after its answer, until the release. */
static void answer(struct petal_channel *server,
		   const struct petal_channel_message *request)
{
	void *bytes = fill(server, REQUEST, number_in(request->bytes));

	explore_check(petal_channel_answer_kept(server, request->id, bytes,
						REQUEST) == 0);
	account(request);
	petal_channel_release(server, request->id);
}

static void serve_2(void)
{
	struct petal_channel_message request;

	for (int i = 0; i < 2; i++) {
		if (petal_channel_next(own(), &request, 0) == 0)
			answer(own(), &request);
	}
}

static void collect(void)
{
	struct petal_channel_message result;
	uint64_t number;

	if (petal_channel_next(own(), &result, 0))
		return;
	number = number_in(result.bytes);
	explore_check(result.length == REQUEST && number >= 1 &&
		      number <= state->sent);
	petal_channel_release(own(), result.id);
}

static void collect_and_ask(void)
{
	collect();
	ask(own());
	collect();
}

static void cancel_and_ask(void)
{
	explore_check(petal_channel_cancel(own(), state->id) == 0);
	ask(own());
}

static void requests_with(bool loans, unsigned servers)
{
	begin();
	state->is_pool = true;
	state->loans = loans;
	for (unsigned i = 0; i < servers; i++)
		join(PETAL_CHANNEL_SERVE, PETAL_CHANNEL_SHARED);
	join(PETAL_CHANNEL_CALL, 0);
	for (unsigned i = 0; i < servers; i++)
		get(state->channels[i], 0);
	ask(state->channels[servers]);
}

static void requests(void)
{
	requests_with(false, 1);
}

static void requests_in_buffers(void)
{
	requests_with(true, 1);
	ask(state->channels[1]);
}

static void two_servers(void)
{
	requests_with(true, 2);
}

/* The server has the first request, and the caller's next ticket belongs to the same slot. */
static void slots_used_up(void)
{
	requests();
	explore_check(petal_channel_next(state->channels[0], &state->kept, 0) ==
		      0);
	for (uint32_t i = 1, id; i < CHANNEL_SLOTS; i++) {
		explore_check(petal_channel_ask(state->channels[1], "", 0, 0,
						PETAL_CHANNEL_FOREVER,
						&id) == 0);
		petal_channel_cancel(state->channels[1], id);
	}
}

static void answer_kept(void)
{
	answer(own(), &state->kept);
}

static void server_alone(void)
{
	begin();
	join(PETAL_CHANNEL_SERVE, 0);
}

static void open_and_ask(void)
{
	ask(join(PETAL_CHANNEL_CALL, 0));
}

static void ask_1(void)
{
	ask(own());
}

/* The successor continues with the buffers that the entries describe. */
static void caller_restarts(void)
{
	channel_exit(state->channels[1]);
	join(PETAL_CHANNEL_CALL, 0);
}

static void receive_and_leave(void)
{
	receive_1();
	leave_now();
}

/* A new server searches for orphans at its first look, before it has loaded any ticket. */
static void servers_new(void)
{
	begin();
	state->is_pool = true;
	state->count = 2;
	join(PETAL_CHANNEL_CALL, 0);
	state->count = 0;
	join(PETAL_CHANNEL_SERVE, PETAL_CHANNEL_SHARED);
	join(PETAL_CHANNEL_SERVE, PETAL_CHANNEL_SHARED);
}

static void leave_an_orphan(void)
{
	ask(state->channels[2]);
	receive_and_leave();
}

static void answer_and_leave(void)
{
	struct petal_channel_message request;

	explore_assume(petal_channel_next(own(), &request, 0) == 0);
	petal_channel_answer(own(), fill(own(), REQUEST, 1), REQUEST);
	account(&request);
	leave_now();
}

/* ---- routers ---- */

static struct petal_channel *router_sit(enum petal_channel_role role,
					uint64_t key)
{
	struct petal_channel_setup setup = setup_of(0);
	struct petal_channel **channel = slot();

	explore_assume(petal_far_sit("a", role, &setup, key, PETAL_S(60),
				     channel) == 0);
	return *channel;
}

static void stub_empty(void)
{
	begin();
	router_sit(PETAL_CHANNEL_RECEIVE, 0);
	join(PETAL_CHANNEL_SEND, 0)->is_far = true;
}

static void stub_full(void)
{
	stub_empty();
	put(state->channels[1], 3);
}

static void forward(void)
{
	struct petal_far_record record;
	uint64_t first;

	explore_check(petal_far_way_start(own(), 0, &first) == 0);
	for (int i = 0; i < 3 && petal_far_peek(own(), 0, &record) == 0; i++) {
		explore_check(number_in(record.bytes) == ++state->last);
		explore_write(kernel_scratch(), state->last);
		petal_far_advance(own(), 0, &record);
		petal_far_confirm(own(), 0, record.end);
	}
}

static void flush(void)
{
	explore_check(petal_channel_flush(own(), 0) ||
		      explore_read(kernel_scratch()) == state->sent);
}

static void watch_backlog(void)
{
	explore_check(petal_far_backlog(own()) ||
		      explore_read(kernel_scratch()) == state->sent);
}

/* The router's verdict is about the program as it was before it asked. */
static void refuse(void)
{
	petal_far_report(own(), -EACCES, "", true);
	explore_assume(petal_load(&channel_shared(own())->far_answered,
				  PETAL_RELAXED));
	explore_check(explore_read(kernel_scratch()));
}

static void greet(void)
{
	explore_write(kernel_scratch(), 1);
	explore_check(channel_far_greet(own()) == -EACCES);
}

static void note_changes(void)
{
	state->id = petal_far_changes(own());
	state->last = petal_far_type_version(own());
}

static void no_change_is_missed(void)
{
	explore_check(state->last ||
		      state->id != petal_far_changes(state->channels[0]));
}

static void router_restarts(void)
{
	petal_far_renumber(router_sit(PETAL_CHANNEL_SEND, KEY), 100);
	send_1();
	petal_far_abandon(own());
	explore_check(petal_far_expected(router_sit(PETAL_CHANNEL_SEND, KEY)) ==
		      101);
}

/* The other host has confirmed one message, and then has lost it by a reboot. */
static void stub_confirmed(void)
{
	struct petal_far_record record;
	struct petal_channel *router;
	uint64_t first;

	stub_empty();
	router = state->channels[0];
	put(state->channels[1], 1);
	explore_check(petal_far_way_start(router, 0, &first) == 0 &&
		      petal_far_peek(router, 0, &record) == 0);
	petal_far_confirm(router, 0, record.end);
}

static void restore_history(void)
{
	struct petal_far_record record;
	uint64_t first;

	explore_check(petal_far_way_start(own(), 0, &first) == 0);
	petal_far_way_rewind(own(), 0);
	explore_check(petal_far_peek(own(), 0, &record) == 0);
	explore_check(number_in(record.bytes) == 1 && record.past == 1);
}

/* The calls of subscriber_seat() in fabric/router/topics.c. The receiver serves as the watch. */
static void streams_sit(uint64_t key)
{
	explore_check(petal_far_streams_open(state->channels[0]) == 0);
	petal_far_stream_end(router_sit(PETAL_CHANNEL_SEND, key));
}

static void router_seated(void)
{
	receiver_alone();
	streams_sit(KEY);
}

static void router_seated_without_key(void)
{
	receiver_alone();
	streams_sit(0);
}

static void deliver_a_stream(void)
{
	petal_far_stream_begin(own(), KEY, 100);
	send_1();
	petal_far_stream_end(own());
	petal_far_stream_begin(own(), KEY + 1, 200);
}

static void stream_continues(void)
{
	channel_exit(state->channels[1]);
	streams_sit(state->channels[1]->key);
	get(state->channels[0], 0);
	explore_check(petal_far_stream_begin(own(), KEY, 100) ==
		      100 + state->last);
}

/* The first message follows a gap, which the router's next one pushes out of the seat. */
static void gaps_full(void)
{
	struct petal_channel *router;

	begin();
	join(PETAL_CHANNEL_SUBSCRIBE, 0);
	router = router_sit(PETAL_CHANNEL_PUBLISH, KEY);
	get(state->channels[0], 0);
	petal_far_gap(router);
	put(router, 1);
	for (uint32_t i = 1; i < CHANNEL_GAPS; i++) {
		petal_far_gap(router);
		channel_writer_skip(router, 1);
	}
}

static void note_a_gap(void)
{
	petal_far_gap(own());
}

static void find_the_gap(void)
{
	struct petal_channel_message message;

	explore_check(petal_channel_next(own(), &message, 0) == 0 &&
		      message.after_gap);
}

static void visit_seats(void)
{
	petal_channel_close(join(PETAL_CHANNEL_SEND, 0));
}

/* ---- loans ---- */

static void loan_in_flight(void)
{
	struct channel_buffer buffer;
	struct petal_channel *lender;

	begin();
	lender = join(PETAL_CHANNEL_SEND, 0);
	explore_check(channel_arena_lend(lender, RECORD, 0,
					 (struct channel_limit){
						 CHANNEL_BUDGET_BUFFERS, 1024 },
					 &buffer) == 0);
	state->lent = channel_entry(lender->own, buffer.entry);
	channel_entry_pin(state->lent, CHANNEL_HOLDERS);
}

static void collect_the_loan(void)
{
	uint64_t bytes;

	explore_check(channel_arena_lent(own(), 0, &bytes) == 1);
}

/* The new pin lies in an earlier word than the old one. */
static void accept_the_loan(void)
{
	channel_entry_pin(state->lent, 1);
	channel_set_drop(&state->lent->pins, CHANNEL_HOLDERS);
}

/* ---- forwarding: the camera, the stage's two ends, and the sink ---- */

static struct petal_channel *target_open(enum petal_channel_role role,
					 uint32_t flags)
{
	struct petal_channel_setup setup = setup_of(flags);
	struct petal_channel *channel = NULL;

	explore_check(petal_channel_open_with("b", role, &setup, &channel) ==
		      0);
	return channel;
}

static void stage_with(enum petal_channel_role role)
{
	begin();
	state->loans = true;
	state->may_lose = role == PETAL_CHANNEL_PUBLISH;
	put(join(PETAL_CHANNEL_SEND, 0), 2);
	join(PETAL_CHANNEL_RECEIVE, 0);
	state->output = target_open(role, PETAL_CHANNEL_REFERENCES);
}

static void relay_to_a_queue(void)
{
	stage_with(PETAL_CHANNEL_SEND);
	*slot() = target_open(PETAL_CHANNEL_RECEIVE, 0);
	get(state->channels[2], 0);
}

static void relay_to_a_subscriber(void)
{
	stage_with(PETAL_CHANNEL_PUBLISH);
	*slot() = target_open(PETAL_CHANNEL_SUBSCRIBE, 0);
	get(state->channels[2], 0);
}

/* The stage does not know this subscriber, like one that joins late and asks for old messages. */
static void relay_to_a_latecomer(void)
{
	relay_to_a_subscriber();
	channel_set_drop(
		&channel_shared(state->output)->present[CHANNEL_READERS], 0);
}

static void forward_2(void)
{
	struct petal_channel_message message;

	for (int i = 0; i < 2 && petal_channel_next(own(), &message, 0) == 0;
	     i++) {
		int err = petal_channel_forward(state->output, own(), &message,
						0);

		explore_check(!err || err == -ETIMEDOUT);
		if (err)
			return;
		petal_channel_release(own(), 0);
	}
}

static void no_pin_stays(void)
{
	struct petal_channel_message message;

	while (petal_channel_next(state->channels[2], &message, 0) == 0)
		account(&message);
	for (uint32_t i = 0; i < 5; i++)
		explore_check(channel_entry_is_free(
			channel_entry(state->channels[0]->own, i)));
}

/* An acquired buffer has the lower offset, but is sent later. */
static void submit_2(void)
{
	void *frames[2];

	for (int i = 0; i < 2; i++)
		explore_check(petal_channel_acquire(own(), RECORD, 0,
						    &frames[i]) == 0);
	for (int i = 2; i-- > 0;) {
		petal_store((struct petal_u64 *)frames[i], ++state->sent,
			    PETAL_RELAXED);
		explore_write((uint64_t *)frames[i] + PLAIN_WORD, 0);
		explore_check(
			petal_channel_submit(own(), frames[i], RECORD, 0) == 0);
	}
	send_1();
}

#define MODEL_WITH(victims, title, start, end, ...)                          \
	(&(const struct explore_model){ .name = (title),                     \
					.setup = (start),                    \
					.finish = (end),                     \
					.threads = { __VA_ARGS__ },          \
					.shared = &kernel_shared,            \
					.shared_bytes = KERNEL_SHARED_BYTES, \
					.state = &kernel_state,              \
					.state_bytes = KERNEL_STATE_BYTES,   \
					.mortal = (victims),                 \
					.delays_stores = true,               \
					.has_private_words = true,           \
					.is_large = true })
#define MODEL(...) MODEL_WITH(0, __VA_ARGS__)

const struct explore_model *const explore_models[] = {
	MODEL("queue", queue_full, all_arrive, receive_4, send_3),
	MODEL("buffers", queue_of_buffers, all_arrive, receive_4, send_3),
	MODEL("new-arena", queue_of_buffers, NULL, leave_now, send_1),
	MODEL("growth", queue_that_grows, all_arrive, receive_4, send_3),
	MODEL("new-sender", receiver_alone, all_arrive, receive_4,
	      open_and_send),
	MODEL("restart", queue_of_buffers, all_arrive, receive_4,
	      send_and_restart),
	MODEL("batch", queue_empty, all_arrive, receive_batch, send_batch),
	MODEL("two-seats", queue_empty, all_arrive, receive_4,
	      send_from_two_seats),
	MODEL("parked", writers_parked, all_arrive, receive_1, send_1),
	MODEL("pool", pool, all_arrive, receive_4, receive_4, send_3),
	MODEL("pool-buffers", pool_of_buffers, all_arrive, receive_4, receive_4,
	      send_3),
	MODEL_WITH(1u << 1, "pool-death", pool, all_arrive_after_a_patrol,
		   receive_1, receive_1, repair_thread_1),
	MODEL_WITH(1u << 1, "pool-results", pool, all_have_results,
		   repair_thread_1, work_1),
	MODEL("lossy", lossy, all_arrive, receive_4, send_3),
	MODEL("lossy-batch", lossy, all_arrive, receive_batch, send_3),
	MODEL("lossy-buffers", lossy_buffers, all_arrive, receive_4, send_3),
	MODEL("lapped-buffer", buffer_at_the_head, all_arrive, receive_1,
	      send_and_loan),
	MODEL("copied-buffer", arena_without_room, all_arrive, receive_4,
	      send_a_page),
	MODEL("lossless", lossless, all_arrive, receive_4, send_3),
	MODEL("two-publishers", lossless, all_arrive, receive_4,
	      publish_from_two_seats),
	MODEL("newest", newest, all_arrive, receive_4, send_3),
	MODEL("late-subscriber", publisher_alone, NULL, subscribe_late, send_5),
	MODEL("short-queue", brief_queue, NULL, briefs_get, briefs_send),
	MODEL("short-pool", brief_pool, NULL, briefs_get, briefs_send,
	      briefs_get),
	MODEL("short-lossy", brief_lossy, NULL, briefs_get, briefs_send),
	MODEL("short-lossless", brief_lossless, NULL, briefs_get, briefs_send),
	MODEL("short-stream", brief_stream, NULL, briefs_get, briefs_send),
	MODEL("last-value", one_value, last_values_arrive, values_get,
	      values_send),
	MODEL("new-key", two_values, last_values_arrive, values_get,
	      values_send),
	MODEL("peers", publisher_alone, all_arrive, subscribe, send_to_a_peer),
	MODEL("ready", publisher_full, NULL, subscribe_lossless,
	      count_and_send),
	MODEL("events", publisher_alone, one_event_arrives, subscribe,
	      watch_events),
	MODEL("type", receiver_alone, all_arrive, find_type, declare_type),
	MODEL("sleep", queue_empty, NULL, sleep_for_a_message, send_1),
	MODEL("interrupt", queue_without_naps, NULL, sleep_for_an_interrupt,
	      interrupt),
	MODEL("first-poll", descriptor_new, descriptor_is_readable, receive_1,
	      send_1),
	MODEL("poll", descriptor_used, descriptor_is_readable, receive_1,
	      send_1),
	MODEL("common-pipe", common_pipe, next_send_wakes, wake_and_sleep,
	      send_1),
	MODEL("own-pipe-again", common_pipe, descriptor_is_readable,
	      leave_the_common_pipe, send_1),
	MODEL("no-wake", subscriber_alone, subscriber_polls,
	      ask_for_the_timeout, publish_without_waking),
	MODEL("call", requests, all_arrive, serve_2, collect_and_ask),
	MODEL("call-buffers", requests_in_buffers, all_arrive, serve_2,
	      collect_and_ask),
	MODEL("slot-reuse", slots_used_up, NULL, answer_kept, collect_and_ask),
	MODEL("new-caller", server_alone, all_arrive, serve_2, open_and_ask),
	MODEL_WITH(1u << 1, "caller-death", requests_in_buffers,
		   caller_restarts, receive_1, ask_1),
	MODEL("caller-leaves", requests_in_buffers, NULL, serve_2, leave_now),
	MODEL("server-leaves", two_servers, all_arrive, serve_2,
	      receive_and_leave, collect_and_ask),
	MODEL("server-answers-and-leaves", requests_in_buffers, NULL,
	      answer_and_leave, collect_and_ask),
	MODEL("orphan", servers_new, all_arrive, serve_2, leave_an_orphan),
	MODEL("cancel", two_servers, NULL, serve_2, receive_and_leave,
	      cancel_and_ask),
	MODEL("forward", stub_full, NULL, forward, send_3),
	MODEL("flush", stub_full, NULL, forward, flush),
	MODEL("backlog", stub_full, NULL, forward, watch_backlog),
	MODEL("verdict", stub_empty, NULL, refuse, greet),
	MODEL("changes", stub_empty, no_change_is_missed, note_changes,
	      declare_type),
	MODEL("kept-seat", receiver_alone, all_arrive, receive_1,
	      router_restarts, visit_seats),
	MODEL_WITH(1u << 1, "router-death", router_seated, stream_continues,
		   receive_1, deliver_a_stream),
	MODEL_WITH(1u << 1, "router-death-no-key", router_seated_without_key,
		   stream_continues, receive_1, deliver_a_stream),
	MODEL("loan-moves", loan_in_flight, NULL, collect_the_loan,
	      accept_the_loan),
	MODEL("acquire", queue_of_buffers, all_arrive, receive_4, submit_2),
	MODEL("relay", relay_to_a_queue, no_pin_stays, send_3, forward_2,
	      receive_4),
	MODEL("relay-lossy", relay_to_a_subscriber, no_pin_stays, send_3,
	      forward_2, receive_4),
	MODEL("relay-late", relay_to_a_latecomer, NULL, send_3, forward_2,
	      receive_4),
	MODEL("gaps", gaps_full, NULL, find_the_gap, note_a_gap),
	MODEL("rewind", stub_confirmed, NULL, restore_history, send_1),
	NULL,
};

const struct explore_excuse explore_excuses[] = {
	{ "rings/channel/relay.c", "SEATED", EXPLORE_RELEASE, EXPLORE_RELAXED,
	  "the seat's lock orders all readers; the release only binds the compiler, for a kill" },
	{ "rings/channel/way.c", "SEATED", EXPLORE_ACQUIRE, EXPLORE_RELAXED,
	  "seq_cst loads follow, which the explorer never runs early; processors do" },
	{ "rings/channel/latest.c", "AREA", EXPLORE_RELEASE, EXPLORE_RELAXED,
	  "it publishes the table's sizes, which a subscriber reads by a system call" },
	{ "rings/channel/latest.c", "AREA", EXPLORE_ACQUIRE, EXPLORE_RELAXED,
	  "a subscriber reads the table's sizes by a system call, and the rest behind [VALUE]" },
	{ .file = NULL },
};
