/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One suite of behaviour for a local channel, through two routers, and through restarts of the
 * routers and of the writer's host. A host is a folder, and a reboot gives it an empty one.
 *
 *   channel_behaviour PETAL-ROUTER
 *
 * PETAL_TEST_ONLY selects tests.
 */
#include "tests/check.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "rings/channel/private.h"
#include "rings/channel_type.h"
#include "tests/parallel.h"

#define WAIT_NS PETAL_S(30)
#define LARGE 200000u
#define SETUP(...) ((struct petal_channel_setup){ __VA_ARGS__ })
#define PLAIN SETUP(0)
#define LOSSLESS SETUP(.flags = PETAL_CHANNEL_LOSSLESS)
#define UNTIL(condition)                                                     \
	for (uint64_t end_ns = petal_clock_now_ns() + WAIT_NS; !(condition); \
	     usleep(2000))                                                   \
	assert_false(petal_clock_has_come(end_ns))

enum setting { LOCAL, ROUTED, RESTARTS, REBOOTS };

struct host {
	const char *node, *program;
	char folder[32];
	unsigned port, boots, logged;
	pid_t router;
};

static enum setting setting;
static struct host writers = { .node = "w" }, readers = { .node = "r" };
static struct petal_channel *channels[16];
static unsigned channel_total, disturbances;
static unsigned gaps; /* that take() has seen, and the test has not claimed */
static bool has_peers;
static char *folder;

/* ---- hosts ---- */

static FILE *file_open(const struct host *host, const char *suffix,
		       const char *mode)
{
	char path[32];
	FILE *file;

	snprintf(path, sizeof(path), "%s.%s", host->node, suffix);
	file = fopen(path, mode);
	assert_non_null(file);
	return file;
}

/* Whether the router has said @words since the last match. */
static bool has_said(struct host *host, const char *words)
{
	FILE *log = file_open(host, "log", "a+e");
	bool is_found = false;
	char line[1024];

	fseek(log, host->logged, SEEK_SET);
	while (!is_found && fgets(line, sizeof(line), log))
		is_found = strstr(line, words) != NULL;
	if (is_found)
		host->logged = (unsigned)ftell(log);
	fclose(log);
	return is_found;
}

/* @keys: a digit for each key */
static void configure(const struct host *host, const char *keys,
		      const char *exports)
{
	const struct host *other = host == &writers ? &readers : &writers;
	FILE *file = file_open(host, "key", "we");

	for (; *keys; keys++)
		fprintf(file, "%064d\n", *keys);
	fclose(file);
	file = file_open(host, "conf", "we");
	fprintf(file, "[router]\nkey = %s.key\nexport = %s\npatience = 3600\n",
		host->node, exports);
	fprintf(file, "listen = 127.0.0.1:%u\n", host->port);
	if (host == &readers)
		fprintf(file, "seed = 127.0.0.1:%u\n", other->port);
	if (has_peers)
		fprintf(file, "peer = %s=127.0.0.1:%u\n", other->node,
			other->port);
	fclose(file);
}

static void start(struct host *host)
{
	char config[32];

	if (setting == LOCAL || host->router)
		return;
	configure(host, "1", "*");
	snprintf(config, sizeof(config), "%s.conf", host->node);
	host->router = fork();
	assert_true(host->router >= 0);
	if (host->router == 0) {
		prctl(PR_SET_PDEATHSIG, SIGKILL);
		dup2(fileno(file_open(host, "log", "ae")), STDERR_FILENO);
		execl(host->program, host->program, "--config", config,
		      "--node", host->node, "--folder", host->folder, NULL);
		_exit(127);
	}
	UNTIL(has_said(host, "listening at"));
}

static void stop(struct host *host)
{
	pid_t router = host->router;
	int status;

	host->router = 0;
	if (router <= 0)
		return;
	kill(router, SIGKILL);
	assert_int_equal(waitpid(router, &status, 0), router);
	assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL);
}

static void reload(struct host *host, const char *keys, const char *exports)
{
	configure(host, keys, exports);
	assert_ok(kill(host->router, host == &writers ? SIGHUP : SIGUSR1));
	UNTIL(has_said(host, "reloaded the keys"));
}

static void boot(struct host *host)
{
	snprintf(host->folder, sizeof(host->folder), "%s%u",
		 setting == LOCAL ? "" : host->node, host->boots++);
}

/* Kills and restarts one router after the other, if the setting says so. */
static void disturb(void)
{
	struct host *host = disturbances++ % 2 ? &readers : &writers;

	if (setting < RESTARTS)
		return;
	stop(host);
	start(host);
}

/* Ends a writer, together with as much of its host as the setting says. */
static void crash(struct petal_channel *writer)
{
	if (setting >= RESTARTS)
		stop(&writers);
	petal_channel_leave(writer, false);
	if (setting == REBOOTS)
		boot(&writers);
}

/* The socket stays bound, so that no other program gets the port while its router is down. */
static unsigned port_reserve(void)
{
	struct sockaddr_in address = {
		.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)
	};
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), one = 1;
	socklen_t bytes = sizeof(address);

	assert_ok(bind(fd, (struct sockaddr *)&address, bytes));
	assert_ok(setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof(one)));
	assert_ok(getsockname(fd, (struct sockaddr *)&address, &bytes));
	return ntohs(address.sin_port);
}

static int set_up(void **state)
{
	(void)state;
	folder = petal_test_tmpdir();
	assert_ok(chdir(folder));
	writers.boots = readers.boots = writers.logged = readers.logged =
		disturbances = 0;
	gaps = 0;
	has_peers = true;
	boot(&writers);
	boot(&readers);
	start(&writers);
	start(&readers);
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	while (channel_total)
		petal_channel_close(channels[--channel_total]);
	stop(&writers);
	stop(&readers);
	assert_ok(chdir("/"));
	petal_test_tmpdir_remove(folder);
	assert_true(gaps == 0 || setting == REBOOTS);
	return 0;
}

/* ---- programs ---- */

static int open_try(const struct host *host, const char *name,
		    enum petal_channel_role role,
		    struct petal_channel_setup setup)
{
	int err;

	setup.size = sizeof(setup);
	setup.folder = host->folder;
	err = petal_channel_open_with(name, role, &setup,
				      &channels[channel_total]);
	channel_total += err == 0;
	return err;
}

static struct petal_channel *open_at(const struct host *host, const char *name,
				     enum petal_channel_role role,
				     struct petal_channel_setup setup)
{
	int err = open_try(host, name, role, setup);

	if (err)
		fail_msg("%s", petal_channel_explain(NULL, err));
	return channels[channel_total - 1];
}

static const struct host *host_of(enum petal_channel_role role)
{
	return role == PETAL_CHANNEL_SEND || role == PETAL_CHANNEL_PUBLISH ||
			       role == PETAL_CHANNEL_CALL
		       ? &writers
		       : &readers;
}

static const char *name_of(enum petal_channel_role role)
{
	if (setting == LOCAL)
		return "c";
	if (role == PETAL_CHANNEL_SEND || role == PETAL_CHANNEL_CALL)
		return "c@r";
	return role == PETAL_CHANNEL_SUBSCRIBE ? "c@w" : "c";
}

static struct petal_channel *open_as(enum petal_channel_role role,
				     struct petal_channel_setup setup)
{
	return open_at(host_of(role), name_of(role), role, setup);
}

static void put(struct petal_channel *writer, uint32_t from, uint32_t to,
		uint32_t length)
{
	static uint32_t words[LARGE / 4];

	for (uint32_t i = from; i < to; i++) {
		words[0] = words[length / 4 - 1] = i;
		assert_ok(petal_channel_send(writer, words, length, WAIT_NS));
	}
}

/* Checks that a reader gets or counts each of these messages, in order. Return: the lost ones. */
static uint64_t take(struct petal_channel *reader, uint32_t from, uint32_t to)
{
	struct petal_channel_message message;
	uint64_t lost = 0;

	for (uint64_t i = from; i < to; i++) {
		assert_ok(petal_channel_next(reader, &message, WAIT_NS));
		i += message.lost;
		lost += message.lost;
		/* On a loaded machine, any open may end before its link is up. */
		gaps += message.after_gap && reader->count > 1;
		assert_int_equal(((const uint32_t *)message.bytes)[0], i);
		assert_int_equal(((const uint32_t *)message
					  .bytes)[message.length / 4 - 1],
				 i);
	}
	return lost;
}

/* The messages of the first publisher that have reached a subscriber's host, or are lost. */
static uint64_t arrived(const struct petal_channel *subscriber)
{
	return petal_load(&channel_seat(subscriber, CHANNEL_WRITERS, 0)->count,
			  PETAL_RELAXED);
}

/* A verdict that comes after the open shows in the explanation of a timeout. */
static void assert_refused(enum petal_channel_role role,
			   struct petal_channel_setup setup, const char *words)
{
	uint64_t begun_ns = petal_clock_now_ns();
	int err = open_try(host_of(role), name_of(role), role, setup);

	if (err) {
		assert_outcome(err, -EPROTOTYPE);
		assert_non_null(
			strstr(petal_channel_explain(NULL, err), words));
		return;
	}
	assert_true(petal_clock_has_come(begun_ns + PETAL_MS(400)));
	UNTIL(strstr(petal_channel_explain(channels[channel_total - 1],
					   -ETIMEDOUT),
		     words));
	petal_channel_close(channels[--channel_total]);
}

/* ---- each setting ---- */

static void queue__delivers_once_and_in_order_to_a_late_receiver(void **state)
{
	struct petal_channel *sender = open_as(PETAL_CHANNEL_SEND, PLAIN);

	(void)state;
	for (uint32_t i = 0; i < 3000; i += 1000) {
		put(sender, i, i + 999, 16);
		put(sender, i + 999, i + 1000, LARGE);
		disturb();
	}
	assert_int_equal(take(open_as(PETAL_CHANNEL_RECEIVE, PLAIN), 0, 3000),
			 0);
	assert_ok(petal_channel_flush(sender, WAIT_NS));
}

static void call__is_answered_once_by_a_late_server(void **state)
{
	struct petal_channel *caller = open_as(PETAL_CHANNEL_CALL, PLAIN),
			     *server = NULL;
	struct petal_channel_message requests[3];
	uint32_t id;

	(void)state;
	/* The requests stay open, so a repeated one would arrive before the next. */
	for (uint32_t i = 0; i < 3; i++) {
		assert_ok(petal_channel_ask(caller, &i, sizeof(i), 0, WAIT_NS,
					    &id));
		if (!server)
			server = open_as(PETAL_CHANNEL_SERVE, PLAIN);
		assert_ok(petal_channel_next(server, &requests[i], WAIT_NS));
		assert_memory_equal(requests[i].bytes, &i, sizeof(i));
		assert_ok(petal_channel_keep(server, &requests[i]));
		disturb();
	}
	for (uint32_t i = 0; i < 3; i++) {
		assert_ok(petal_channel_reply(server, requests[i].id, &i,
					      sizeof(i)));
		take(caller, i, i + 1);
	}
}

static void lossless__an_early_subscriber_gets_all(void **state)
{
	struct petal_channel *subscriber =
		open_as(PETAL_CHANNEL_SUBSCRIBE, LOSSLESS);
	struct petal_channel *publisher = open_as(PETAL_CHANNEL_PUBLISH, PLAIN);

	(void)state;
	assert_int_equal(petal_channel_peers(publisher, 1, WAIT_NS), 1);
	for (uint32_t i = 0; i < 600; i += 200) {
		put(publisher, i, i + 200, 1000);
		disturb();
		assert_int_equal(take(subscriber, i, i + 200), 0);
	}
}

static void lossless__a_publisher_waits_for_any_subscriber(void **state)
{
	struct petal_channel *publisher =
		open_as(PETAL_CHANNEL_PUBLISH, LOSSLESS);
	struct petal_channel *subscriber =
		open_as(PETAL_CHANNEL_SUBSCRIBE, PLAIN);
	uint32_t words[250] = { 0 };

	(void)state;
	assert_int_equal(petal_channel_peers(publisher, 1, WAIT_NS), 1);
	while (petal_channel_send(publisher, words, sizeof(words),
				  PETAL_MS(100)) == 0) {
		words[249] = ++words[0];
		assert_true(words[0] < 1000);
	}
	disturb();
	assert_int_equal(take(subscriber, 0, words[0]), 0);
}

static void lossless__a_closed_subscriber_blocks_nobody(void **state)
{
	struct petal_channel *publisher = open_as(PETAL_CHANNEL_PUBLISH, PLAIN);

	(void)state;
	for (int i = 0; i < 2; i++) {
		struct petal_channel *subscriber =
			open_as(PETAL_CHANNEL_SUBSCRIBE, LOSSLESS);
		struct host *host = i ? &writers : &readers;

		assert_int_equal(petal_channel_peers(subscriber, 1, WAIT_NS),
				 1);
		if (setting >= RESTARTS) {
			stop(host);
			UNTIL(petal_channel_peers(subscriber, 0, 0) == 0);
		}
		petal_channel_leave(subscriber, true);
		start(host);
		put(publisher, 0, 1000, 1000);
	}
}

static void order__a_restarted_sender_does_not_overtake_itself(void **state)
{
	struct petal_channel *receiver = open_as(PETAL_CHANNEL_RECEIVE, PLAIN);
	struct petal_channel *sender = open_as(PETAL_CHANNEL_SEND, PLAIN);
	struct petal_channel *guest = open_as(PETAL_CHANNEL_SEND, PLAIN);

	(void)state;
	/* The successor gets the guest's seat, which the other host knows already. */
	put(guest, 0, 1, 4);
	take(receiver, 0, 1);
	petal_channel_leave(guest, true);
	if (setting == RESTARTS)
		stop(&readers);
	put(sender, 1, 200, 1000);
	if (setting == REBOOTS)
		assert_ok(petal_channel_flush(sender, WAIT_NS));
	crash(sender);
	start(&writers);
	sender = open_as(PETAL_CHANNEL_SEND, PLAIN);
	put(sender, 200, 203, 4);
	start(&readers);
	assert_ok(petal_channel_flush(sender, WAIT_NS));
	take(receiver, 1, 203);
}

static void subscriber__gets_or_counts_all_of_a_restarted_feed(void **state)
{
	struct petal_channel *publisher = open_as(PETAL_CHANNEL_PUBLISH, PLAIN);
	struct petal_channel *subscriber =
		open_as(PETAL_CHANNEL_SUBSCRIBE, PLAIN);

	(void)state;
	put(publisher, 0, 1, 4);
	take(subscriber, 0, 1);
	/* The feed starts before its router. Its second run overwrites its ring. */
	for (uint32_t from = 1, count = 100; count <= 1000;
	     from += count, count *= 10) {
		crash(publisher);
		publisher = open_as(PETAL_CHANNEL_PUBLISH, PLAIN);
		put(publisher, from, from + count, 1000);
		start(&writers);
		assert_in_range(take(subscriber, from, from + count), 0,
				count - 100);
	}
	assert_int_equal(gaps, setting == REBOOTS ? 2 : 0);
}

static void subscriber__that_is_slow_loses_the_oldest(void **state)
{
	struct petal_channel *publisher =
		open_as(PETAL_CHANNEL_PUBLISH, SETUP(.bytes = 16384));
	struct petal_channel *subscriber =
		open_as(PETAL_CHANNEL_SUBSCRIBE, PLAIN);

	(void)state;
	for (uint32_t i = 0; i < 100; i += 10) {
		put(publisher, i, i + 10, 1000);
		if (i % 50 == 0)
			disturb();
		UNTIL(arrived(subscriber) == i + 10);
	}
	assert_in_range(take(subscriber, 0, 100), 84, 90);
}

static void subscriber__of_the_newest_skips_and_counts_the_rest(void **state)
{
	struct petal_channel *publisher = open_as(PETAL_CHANNEL_PUBLISH, PLAIN);
	struct petal_channel *subscriber = open_as(
		PETAL_CHANNEL_SUBSCRIBE, SETUP(.flags = PETAL_CHANNEL_NEWEST));

	(void)state;
	for (uint32_t i = 0; i < 20; i += 10) {
		put(publisher, i, i + 10, i ? LARGE : 4);
		disturb();
		UNTIL(arrived(subscriber) == i + 10);
		assert_int_equal(take(subscriber, i, i + 10), 9);
	}
}

static void subscriber__that_is_late_gets_the_last_few_of_any_size(void **state)
{
	struct petal_channel *publisher =
		open_as(PETAL_CHANNEL_PUBLISH, SETUP(.history = 5));
	struct petal_channel *subscriber;

	(void)state;
	put(publisher, 0, 10, LARGE);
	subscriber = open_as(PETAL_CHANNEL_SUBSCRIBE, SETUP(.history = 3));
	assert_int_equal(petal_channel_peers(subscriber, 1, WAIT_NS), 1);
	disturb();
	put(publisher, 10, 11, 4);
	assert_int_equal(take(subscriber, 7, 11), 0);
}

static void history__outlasts_the_ring_in_both_directions(void **state)
{
	const struct petal_channel_setup setup = { .history = 20 };
	const char *far = setting == LOCAL ? "d" : "d@r";
	struct petal_channel_message message;
	struct petal_channel *publisher, *subscriber;

	(void)state;
	put(open_as(PETAL_CHANNEL_PUBLISH, setup), 0, 30, 60000);
	subscriber = open_as(PETAL_CHANNEL_SUBSCRIBE, setup);
	UNTIL(arrived(subscriber) >= 20);
	assert_int_equal(take(subscriber, 10, 30), 0);
	subscriber = open_as(PETAL_CHANNEL_SUBSCRIBE,
			     SETUP(.flags = PETAL_CHANNEL_REPLAY));
	UNTIL(arrived(subscriber) >= 20);
	assert_ok(petal_channel_next(subscriber, &message, WAIT_NS));
	assert_in_range(*(const uint32_t *)message.bytes, 0, 10);
	publisher = open_at(&writers, far, PETAL_CHANNEL_PUBLISH, setup);
	put(publisher, 0, 30, 60000);
	assert_ok(petal_channel_flush(publisher, WAIT_NS));
	assert_int_equal(
		take(open_at(&readers, "d", PETAL_CHANNEL_SUBSCRIBE, setup), 10,
		     30),
		0);
}

static void history__that_is_missed_is_not_lost(void **state)
{
	const struct petal_channel_setup setups[] = {
		{ .history = 3 },
		{ .flags = PETAL_CHANNEL_REPLAY },
		{ .flags = PETAL_CHANNEL_NEWEST, .history = 3 },
		{ .flags = PETAL_CHANNEL_NEWEST | PETAL_CHANNEL_REPLAY },
	};
	struct petal_channel *publisher = open_as(
		PETAL_CHANNEL_PUBLISH, SETUP(.bytes = 16384, .history = 3));

	(void)state;
	put(publisher, 0, 10, 1000);
	for (uint32_t i = 0, end = 10; i < 4; i++, end += 100) {
		struct petal_channel *subscriber =
			open_as(PETAL_CHANNEL_SUBSCRIBE, setups[i]);

		assert_int_equal(petal_channel_peers(subscriber, 1, WAIT_NS),
				 1);
		if (setting >= RESTARTS)
			stop(&readers);
		put(publisher, end, end + 80, 1000);
		start(&readers);
		/* A router may skip most of a burst, and then overwrites no history. */
		for (uint32_t next = end + 80; next < end + 100; next++) {
			put(publisher, next, next + 1, 1000);
			UNTIL(petal_load(&channel_seat(subscriber,
						       CHANNEL_WRITERS, 0)
						  ->origin,
					 PETAL_RELAXED) +
				      arrived(subscriber) ==
			      next + 1);
		}
		assert_true(take(subscriber, end, end + 100) > 0);
		petal_channel_close(channels[--channel_total]);
	}
}

static void event_await(struct petal_channel *channel,
			enum petal_channel_change change, uint32_t peers)
{
	struct petal_channel_event event = { .size = sizeof(event) };

	assert_ok(petal_channel_next_event(channel, &event, WAIT_NS));
	assert_int_equal(event.change, change);
	assert_int_equal(event.peers, peers);
}

static void events__show_peers_that_come_and_go(void **state)
{
	struct petal_channel *subscriber =
		open_as(PETAL_CHANNEL_SUBSCRIBE, PLAIN);
	struct petal_channel *publisher = open_as(PETAL_CHANNEL_PUBLISH, PLAIN);

	(void)state;
	event_await(subscriber, PETAL_CHANNEL_JOINED, 1);
	crash(publisher);
	event_await(subscriber, PETAL_CHANNEL_LEFT, 0);
	publisher = open_as(PETAL_CHANNEL_PUBLISH, PLAIN);
	start(&writers);
	event_await(subscriber, PETAL_CHANNEL_JOINED, 1);
	event_await(publisher, PETAL_CHANNEL_JOINED, 1);
	petal_channel_leave(subscriber, true);
	event_await(publisher, PETAL_CHANNEL_LEFT, 0);
}

static void events__show_a_restart_between_two_calls(void **state)
{
	struct petal_channel *publisher = open_as(PETAL_CHANNEL_PUBLISH, PLAIN);
	struct petal_channel *subscriber =
		open_as(PETAL_CHANNEL_SUBSCRIBE, PLAIN);

	(void)state;
	event_await(subscriber, PETAL_CHANNEL_JOINED, 1);
	petal_channel_leave(publisher, true);
	put(open_as(PETAL_CHANNEL_PUBLISH, PLAIN), 0, 1, 4);
	take(subscriber, 0, 1);
	event_await(subscriber, PETAL_CHANNEL_LEFT, 0);
	event_await(subscriber, PETAL_CHANNEL_JOINED, 1);
}

static void events__show_a_killed_sender_that_returns_at_once(void **state)
{
	struct petal_channel *receiver = open_as(PETAL_CHANNEL_RECEIVE, PLAIN);
	pid_t child = fork();

	(void)state;
	assert_true(child >= 0);
	if (child == 0) {
		prctl(PR_SET_PDEATHSIG, SIGKILL);
		put(open_as(PETAL_CHANNEL_SEND, PLAIN), 0, 1, 4);
		for (;;)
			pause();
	}
	event_await(receiver, PETAL_CHANNEL_JOINED, 1);
	take(receiver, 0, 1);
	/* The second sender keeps the file of the far name. */
	open_as(PETAL_CHANNEL_SEND, PLAIN);
	event_await(receiver, PETAL_CHANNEL_JOINED, 2);
	kill(child, SIGKILL);
	assert_int_equal(waitpid(child, NULL, 0), child);
	put(open_as(PETAL_CHANNEL_SEND, PLAIN), 1, 2, 4);
	take(receiver, 1, 2);
	event_await(receiver, PETAL_CHANNEL_LEFT, 1);
	event_await(receiver, PETAL_CHANNEL_JOINED, 2);
}

static void events__show_each_sender_to_its_receiver(void **state)
{
	struct petal_channel *receiver = open_as(PETAL_CHANNEL_RECEIVE, PLAIN);
	struct petal_channel *first = open_as(PETAL_CHANNEL_SEND, PLAIN);

	(void)state;
	event_await(receiver, PETAL_CHANNEL_JOINED, 1);
	open_as(PETAL_CHANNEL_SEND, PLAIN);
	event_await(receiver, PETAL_CHANNEL_JOINED, 2);
	petal_channel_leave(first, true);
	event_await(receiver, PETAL_CHANNEL_LEFT, 1);
	open_as(PETAL_CHANNEL_SEND, PLAIN);
	event_await(receiver, PETAL_CHANNEL_JOINED, 2);
}

struct quote {
	uint32_t number, price;
};

struct longer {
	uint32_t number, price, volume;
};

struct changed {
	uint32_t number;
	float price;
};

PETAL_CHANNEL_TYPE(quote_type, struct quote, number, price);
PETAL_CHANNEL_TYPE(longer_type, struct longer, number, price, volume);
PETAL_CHANNEL_TYPE(changed_type, struct changed, number, price);

static void assert_fields(struct petal_channel *reader, uint32_t count)
{
	const struct petal_channel_type *type = NULL;

	assert_ok(petal_channel_get_type(reader, false, &type));
	assert_int_equal(type->field_count, count);
}

static void
type__refuses_a_changed_field_and_allows_an_appended_one(void **state)
{
	struct petal_channel *untyped = open_as(PETAL_CHANNEL_SUBSCRIBE, PLAIN);
	struct petal_channel *publisher =
		open_as(PETAL_CHANNEL_PUBLISH, SETUP(.type = &quote_type));
	struct petal_channel *typed =
		open_as(PETAL_CHANNEL_SUBSCRIBE, SETUP(.type = &quote_type));

	(void)state;
	assert_refused(PETAL_CHANNEL_SUBSCRIBE, SETUP(.type = &changed_type),
		       "price");
	assert_refused(PETAL_CHANNEL_SUBSCRIBE, SETUP(.type = &longer_type),
		       "volume");
	crash(publisher);
	put(open_as(PETAL_CHANNEL_PUBLISH, SETUP(.type = &longer_type)), 0, 1,
	    12);
	start(&writers);
	take(typed, 0, 1);
	take(untyped, 0, 1);
	assert_fields(untyped, 3);
}

static void type__changes_when_all_programs_restart_at_once(void **state)
{
	(void)state;
	for (uint32_t i = 0; i < 4; i++) {
		const struct petal_channel_type *type = i % 2 ? &changed_type
							      : &quote_type;
		struct petal_channel *publisher =
			open_as(PETAL_CHANNEL_PUBLISH, SETUP(.type = type));
		struct petal_channel *subscriber =
			open_as(PETAL_CHANNEL_SUBSCRIBE, SETUP(.type = type));

		put(publisher, i, i + 1, 8);
		take(subscriber, i, i + 1);
		petal_channel_leave(publisher, true);
		petal_channel_leave(subscriber, true);
	}
}

static void type__of_a_queue_holds_for_the_later_program(void **state)
{
	struct petal_channel *sender =
		open_as(PETAL_CHANNEL_SEND, SETUP(.type = &quote_type));

	(void)state;
	put(sender, 0, 1, 8);
	assert_ok(petal_channel_flush(sender, WAIT_NS));
	disturb();
	assert_refused(PETAL_CHANNEL_RECEIVE, SETUP(.type = &changed_type),
		       "price");
	assert_fields(open_as(PETAL_CHANNEL_RECEIVE, PLAIN), 2);
}

static void type__of_a_silent_publisher_holds_for_a_subscriber(void **state)
{
	const struct petal_channel_setup wrong[] = {
		{ .type = &changed_type },
		{ .type = &longer_type },
		{ .type = &changed_type, .nodes = 1 },
	};
	struct petal_channel *publisher =
		open_at(&writers, setting == LOCAL ? "c" : "c@r",
			PETAL_CHANNEL_PUBLISH, SETUP(.type = &quote_type));
	struct petal_channel *subscriber;

	(void)state;
	/* On a loaded machine, the open may end before its link is up. */
	UNTIL(setting == LOCAL ||
	      petal_load(&channel_shared(publisher)->far_answered,
			 PETAL_RELAXED));
	for (int i = 0; i < 3; i++) {
		int err = open_try(&readers, "c", PETAL_CHANNEL_SUBSCRIBE,
				   wrong[i]);

		assert_true(err == -EPROTOTYPE || (err && wrong[i].nodes));
	}
	disturb();
	subscriber = open_at(&readers, "c", PETAL_CHANNEL_SUBSCRIBE, PLAIN);
	put(publisher, 0, 1, 8);
	take(subscriber, 0, 1);
	assert_fields(subscriber, 2);
}

/* ---- only between hosts ---- */

static void owner__decides_the_kind_of_its_channel(void **state)
{
	(void)state;
	open_at(&readers, "c@w", PETAL_CHANNEL_CALL, PLAIN);
	open_at(&readers, "d@w", PETAL_CHANNEL_SEND, PLAIN);
	open_at(&readers, "e@w", PETAL_CHANNEL_SUBSCRIBE,
		SETUP(.type = &changed_type));
	open_at(&writers, "c", PETAL_CHANNEL_PUBLISH, PLAIN);
	open_at(&writers, "d", PETAL_CHANNEL_PUBLISH, PLAIN);
	open_at(&writers, "e", PETAL_CHANNEL_PUBLISH,
		SETUP(.type = &quote_type));
}

static void
owner__parks_the_messages_of_a_sender_with_a_wrong_role(void **state)
{
	struct petal_channel *sender = open_as(PETAL_CHANNEL_SEND, PLAIN),
			     *owner;

	(void)state;
	put(sender, 0, 3, 4);
	assert_ok(petal_channel_flush(sender, WAIT_NS));
	owner = open_at(&readers, "c", PETAL_CHANNEL_PUBLISH, PLAIN);
	put(sender, 3, 6, 4);
	UNTIL(strstr(petal_channel_explain(sender, -ETIMEDOUT), "a broadcast"));
	petal_channel_leave(owner, true);
	take(open_as(PETAL_CHANNEL_RECEIVE, PLAIN), 0, 6);
}

static void type__that_differs_after_the_open_ends_each_wait(void **state)
{
	struct petal_channel *subscriber =
		open_as(PETAL_CHANNEL_SUBSCRIBE, SETUP(.type = &changed_type));
	struct petal_channel *sender = open_at(&readers, "d@w",
					       PETAL_CHANNEL_SEND,
					       SETUP(.type = &changed_type));
	struct petal_channel *receiver = open_at(&writers, "d",
						 PETAL_CHANNEL_RECEIVE,
						 SETUP(.type = &quote_type));
	struct petal_channel_message message;

	(void)state;
	open_as(PETAL_CHANNEL_PUBLISH, SETUP(.type = &quote_type));
	assert_outcome(petal_channel_next(subscriber, &message, WAIT_NS),
		       -EPROTOTYPE);
	assert_outcome(petal_channel_next(subscriber, &message, 0),
		       -EPROTOTYPE);
	assert_non_null(strstr(petal_channel_explain(subscriber, -EPROTOTYPE),
			       "price"));
	put(sender, 0, 1, 8);
	assert_outcome(petal_channel_flush(sender, WAIT_NS), -EPROTOTYPE);
	petal_channel_leave(receiver, true);
	UNTIL(petal_channel_flush(sender, 0) == 0);
	take(open_at(&writers, "d", PETAL_CHANNEL_RECEIVE, PLAIN), 0, 1);
}

static void type__ends_with_a_writer_whose_router_was_down(void **state)
{
	static const enum petal_channel_role roles[][2] = {
		{ PETAL_CHANNEL_SEND, PETAL_CHANNEL_RECEIVE },
		{ PETAL_CHANNEL_PUBLISH, PETAL_CHANNEL_SUBSCRIBE },
		{ PETAL_CHANNEL_CALL, PETAL_CHANNEL_SERVE },
	};

	(void)state;
	for (uint32_t i = 0; i < 6; i++) {
		const enum petal_channel_role *role = roles[i / 2];
		struct host *host = i % 2 ? &readers : &writers;
		struct petal_channel *reader = open_at(
			&readers, "c", role[1], SETUP(.type = &quote_type));
		struct petal_channel *writer = open_at(
			&writers, "c@r", role[0], SETUP(.type = &quote_type));

		assert_int_equal(petal_channel_peers(reader, 1, WAIT_NS), 1);
		assert_int_equal(petal_channel_peers(writer, 1, WAIT_NS), 1);
		stop(host);
		if (host == &readers)
			UNTIL(petal_channel_peers(writer, 0, 0) == 0);
		while (channel_total)
			petal_channel_close(channels[--channel_total]);
		start(host);
		UNTIL(open_try(&readers, "c", role[1],
			       SETUP(.type = &changed_type)) == 0);
		petal_channel_close(channels[--channel_total]);
	}
}

/* Lets time pass for the seats that a router keeps in the readers' channel. */
static void seats_age(enum petal_channel_role role, uint64_t ns)
{
	const struct petal_channel_setup setup = { .size = sizeof(setup),
						   .folder = readers.folder };
	struct petal_channel *watch;

	assert_ok(petal_far_watch("c", role, &setup, &watch));
	channel_set_for_each (i, &channel_shared(watch)->made[CHANNEL_WRITERS])
		petal_add(&channel_seat(watch, CHANNEL_WRITERS, i)->kept_ns,
			  -ns, PETAL_RELAXED);
	petal_channel_close(watch);
}

static void type__ends_with_a_writer_that_never_says_so(void **state)
{
	static const enum petal_channel_role roles[][2] = {
		{ PETAL_CHANNEL_SEND, PETAL_CHANNEL_RECEIVE },
		{ PETAL_CHANNEL_PUBLISH, PETAL_CHANNEL_SUBSCRIBE },
		{ PETAL_CHANNEL_CALL, PETAL_CHANNEL_SERVE },
	};
	const struct petal_channel_setup before = { .type = &quote_type },
					 after = {
						 .type = &changed_type,
						 .flags = PETAL_CHANNEL_REPLAY
					 };

	(void)state;
	for (uint32_t i = 0; i < 6; i++) {
		const enum petal_channel_role *role = roles[i / 2];
		struct petal_channel *reader =
			open_at(&readers, "c", role[1], before);
		struct petal_channel *writer =
			open_at(&writers, "c@r", role[0], before);
		uint32_t words[2] = { 0 }, id;

		assert_ok(role[0] == PETAL_CHANNEL_CALL
				  ? petal_channel_ask(writer, words, 8, 0,
						      WAIT_NS, &id)
				  : petal_channel_send(writer, words, 8, 0));
		take(reader, 0, 1);
		stop(&readers);
		stop(&writers);
		while (channel_total)
			petal_channel_close(channels[--channel_total]);
		/* A short cut lets no wrong program in. */
		if (i == 2)
			assert_outcome(open_try(&readers, "c", role[1], after),
				       -EPROTOTYPE);
		seats_age(role[1], PETAL_FAR_TYPE_NS);
		boot(&writers);
		start(&writers);
		start(&readers);
		reader = i % 2 ? open_at(&readers, "c", role[1], after) : NULL;
		writer = open_at(&writers, "c@r", role[0], after);
		if (!reader)
			reader = open_at(&readers, "c", role[1], after);
		words[0] = words[1] = 1;
		assert_ok(role[0] == PETAL_CHANNEL_CALL
				  ? petal_channel_ask(writer, words, 8, 0,
						      WAIT_NS, &id)
				  : petal_channel_send(writer, words, 8, 0));
		take(reader, 1, 2);
		stop(&readers);
		stop(&writers);
		while (channel_total)
			petal_channel_close(channels[--channel_total]);
		boot(&readers);
		boot(&writers);
		start(&writers);
		start(&readers);
	}
}

static void owner__changes_the_kind_that_a_lost_sender_holds(void **state)
{
	struct petal_channel *receiver = open_as(PETAL_CHANNEL_RECEIVE, PLAIN);
	struct petal_channel *sender = open_as(PETAL_CHANNEL_SEND, PLAIN);

	(void)state;
	put(sender, 0, 2, 4);
	take(receiver, 0, 2);
	stop(&readers);
	petal_channel_leave(receiver, true);
	seats_age(PETAL_CHANNEL_RECEIVE, PETAL_FAR_TYPE_NS);
	petal_channel_leave(
		open_at(&readers, "c", PETAL_CHANNEL_PUBLISH, PLAIN), true);
	/* The sender's seat has waited, so nothing comes twice. */
	receiver = open_as(PETAL_CHANNEL_RECEIVE, PLAIN);
	assert_int_equal(arrived(receiver), 2);
	start(&readers);
	put(sender, 2, 3, 4);
	take(receiver, 2, 3);
}

static void owner__changes_the_kind_that_a_lost_caller_holds(void **state)
{
	struct petal_channel *server = open_as(PETAL_CHANNEL_SERVE, PLAIN);
	struct petal_channel *caller = open_as(PETAL_CHANNEL_CALL, PLAIN);
	const uint32_t number = 0;
	uint32_t id;

	(void)state;
	assert_ok(petal_channel_ask(caller, &number, 4, 0, WAIT_NS, &id));
	take(server, 0, 1);
	stop(&readers);
	petal_channel_leave(server, true);
	seats_age(PETAL_CHANNEL_SERVE, PETAL_FAR_TYPE_NS);
	petal_channel_leave(open_as(PETAL_CHANNEL_RECEIVE, PLAIN), true);
	/* The caller's seat has waited, so its request does not come twice. */
	server = open_as(PETAL_CHANNEL_SERVE, PLAIN);
	start(&readers);
	assert_ok(petal_channel_ask(caller, &(uint32_t){ 1 }, 4, 0, WAIT_NS,
				    &id));
	take(server, 1, 2);
}

/* Runs `petal channel remove` on the readers' host. Return: whether the file is gone. */
static bool is_removed(void)
{
	char text[2 * PATH_MAX];

	snprintf(text, sizeof(text),
		 "\"$(dirname '%s')/petal\" channel remove c --folder '%s'",
		 readers.program, readers.folder);
	assert_int_equal(system(text), 0);
	snprintf(text, sizeof(text), "%s/c", readers.folder);
	return access(text, F_OK) != 0;
}

static void owner__removes_the_channel_that_a_lost_sender_holds(void **state)
{
	struct petal_channel *receiver = open_as(PETAL_CHANNEL_RECEIVE, PLAIN);
	struct petal_channel *sender = open_as(PETAL_CHANNEL_SEND, PLAIN);
	int err;

	(void)state;
	put(sender, 0, 2, 4);
	take(receiver, 0, 2);
	assert_ok(petal_channel_flush(sender, WAIT_NS));
	stop(&readers);
	petal_channel_leave(receiver, true);
	seats_age(PETAL_CHANNEL_RECEIVE, PETAL_FAR_TYPE_NS);
	err = open_try(&readers, "c", PETAL_CHANNEL_RECEIVE,
		       (struct petal_channel_setup){
			       .flags = PETAL_CHANNEL_HUGE_PAGES });
	assert_outcome(err, -PETAL_ECONFLICT);
	assert_true(is_removed());
	assert_non_null(strstr(petal_channel_explain(NULL, err),
			       "petal channel remove c"));
	receiver = open_as(PETAL_CHANNEL_RECEIVE, PLAIN);
	start(&readers);
	put(sender, 2, 3, 4);
	take(receiver, 2, 3);
}

/* Checks that a subscriber gets the messages up to @to, and learns that earlier ones are gone. */
static void take_after_gap(struct petal_channel *subscriber, uint32_t to)
{
	struct petal_channel_message message;

	assert_ok(petal_channel_next(subscriber, &message, WAIT_NS));
	assert_true(message.after_gap);
	take(subscriber, *(const uint32_t *)message.bytes + 1, to);
}

static void subscriber__learns_of_a_gap_before_its_first_link(void **state)
{
	struct petal_channel *publisher = open_as(PETAL_CHANNEL_PUBLISH, PLAIN),
			     *subscriber;

	(void)state;
	stop(&writers);
	put(publisher, 0, 1, 4);
	usleep(100000);
	subscriber = open_as(PETAL_CHANNEL_SUBSCRIBE, PLAIN);
	put(publisher, 1, 1000, 1000);
	start(&writers);
	take_after_gap(subscriber, 1000);
}

/* The subscription waits in the link until after the open has returned. */
static void subscriber__misses_nothing_of_a_stopped_router(void **state)
{
	struct petal_channel *publisher = open_as(PETAL_CHANNEL_PUBLISH, PLAIN);
	struct petal_channel *subscriber =
		open_as(PETAL_CHANNEL_SUBSCRIBE, PLAIN);

	(void)state;
	put(publisher, 0, 1, 4);
	take(subscriber, 0, 1);
	assert_ok(kill(writers.router, SIGSTOP));
	assert_int_equal(waitpid(writers.router, NULL, WUNTRACED),
			 writers.router);
	usleep(100000);
	subscriber = open_as(PETAL_CHANNEL_SUBSCRIBE, PLAIN);
	put(publisher, 1, 10, 4);
	assert_ok(kill(writers.router, SIGCONT));
	assert_int_equal(take(subscriber, 1, 10), 0);
}

static void subscriber__follows_a_reboot_right_after_its_open(void **state)
{
	struct petal_channel *publisher = open_as(PETAL_CHANNEL_PUBLISH, PLAIN);
	struct petal_channel *subscriber =
		open_as(PETAL_CHANNEL_SUBSCRIBE, PLAIN);

	(void)state;
	put(publisher, 0, 1, 4);
	take(subscriber, 0, 1);
	stop(&writers);
	boot(&writers);
	put(open_as(PETAL_CHANNEL_PUBLISH, PLAIN), 0, 2, 4);
	/* To the other host, the link's delay makes the open seem so late. */
	petal_store(&subscriber->seat->joined_ns,
		    petal_clock_now_ns() - subscriber->clock_offset_ns,
		    PETAL_RELAXED);
	start(&writers);
	take_after_gap(subscriber, 2);
}

static void subscriber__learns_of_a_reboot_in_both_directions(void **state)
{
	struct petal_channel *far = open_as(PETAL_CHANNEL_SUBSCRIBE, PLAIN);
	struct petal_channel *near =
		open_at(&readers, "d", PETAL_CHANNEL_SUBSCRIBE, PLAIN);
	struct petal_channel *publisher = NULL;

	(void)state;
	UNTIL(petal_load(&channel_shared(far)->far_source, PETAL_RELAXED));
	for (uint32_t i = 0; i < 5; i++) {
		/* A close that its router has missed is no gap. */
		if (i == 2) {
			assert_ok(petal_channel_flush(publisher, WAIT_NS));
			stop(&writers);
		}
		petal_channel_leave(publisher, true);
		start(&writers);
		publisher =
			open_at(&writers, "d@r", PETAL_CHANNEL_PUBLISH, PLAIN);
		put(publisher, i, i + 1, 4);
		take(near, i, i + 1);
	}
	stop(&writers);
	boot(&writers);
	start(&writers);
	put(open_as(PETAL_CHANNEL_PUBLISH, PLAIN), 0, 2, 4);
	put(open_at(&writers, "d@r", PETAL_CHANNEL_PUBLISH, PLAIN), 0, 2, 4);
	take_after_gap(far, 2);
	take_after_gap(near, 2);
}

static void reboot_writers(void)
{
	stop(&writers);
	boot(&writers);
	start(&writers);
}

/* Opens a publisher of another host, and waits until it has a seat at the subscriber. */
static struct petal_channel *publisher_join(struct petal_channel *subscriber)
{
	uint64_t before = petal_far_sittings(subscriber);
	struct petal_channel *publisher =
		open_at(&writers, "d@r", PETAL_CHANNEL_PUBLISH,
			SETUP(.flags = PETAL_CHANNEL_SHARED));

	UNTIL(petal_far_sittings(subscriber) > before);
	return publisher;
}

static void subscriber__learns_of_a_reboot_from_any_publisher(void **state)
{
	struct petal_channel *subscriber =
		open_at(&readers, "d", PETAL_CHANNEL_SUBSCRIBE, PLAIN);
	struct petal_channel *silent;
	struct petal_channel_message message;

	(void)state;
	publisher_join(subscriber);
	reboot_writers();
	silent = publisher_join(subscriber);
	put(publisher_join(subscriber), 0, 1, 4);
	take_after_gap(subscriber, 1);
	put(silent, 1, 2, 4);
	assert_ok(petal_channel_next(subscriber, &message, WAIT_NS));
	assert_false(message.after_gap);
}

static void subscriber__learns_of_a_reboot_after_a_long_absence(void **state)
{
	struct petal_channel *subscriber =
		open_at(&readers, "d", PETAL_CHANNEL_SUBSCRIBE, PLAIN);

	(void)state;
	for (uint32_t i = 0; i < 2; i++) {
		put(publisher_join(subscriber), i, i + 1, 4);
		take(subscriber, i, i + 1);
		gaps = 0;
		stop(&readers);
		/* The time for which the seats are kept has passed. */
		channel_set_for_each (
			seat,
			&channel_shared(subscriber)->made[CHANNEL_WRITERS])
			petal_store(&channel_seat(subscriber, CHANNEL_WRITERS,
						  seat)
					     ->kept_ns,
				    0, PETAL_RELAXED);
		/* The second time, a local publisher uses the seat meanwhile. */
		if (i == 1)
			petal_channel_leave(open_at(&readers, "d",
						    PETAL_CHANNEL_PUBLISH,
						    PLAIN),
					    true);
		reboot_writers();
		start(&readers);
		put(publisher_join(subscriber), 0, 1, 4);
		take_after_gap(subscriber, 1);
	}
}

static void all__learns_of_a_reboot_before_the_first_message(void **state)
{
	struct petal_channel *subscriber =
		open_at(&readers, "c@*", PETAL_CHANNEL_SUBSCRIBE, PLAIN);
	struct petal_channel *newest =
		open_at(&readers, "c@*", PETAL_CHANNEL_SUBSCRIBE,
			SETUP(.flags = PETAL_CHANNEL_NEWEST));
	struct petal_channel *publisher =
		open_at(&writers, "c@*", PETAL_CHANNEL_PUBLISH, PLAIN);

	(void)state;
	UNTIL(petal_far_has_stream(subscriber, 0, 0) &&
	      petal_far_has_stream(newest, 0, 0));
	stop(&writers);
	put(publisher, 0, 1, 4);
	reboot_writers();
	/* The ring of a silent publisher must not swallow the gap. */
	open_at(&writers, "c@*", PETAL_CHANNEL_PUBLISH, PLAIN);
	put(open_at(&writers, "c@*", PETAL_CHANNEL_PUBLISH, PLAIN), 1, 2, 4);
	take_after_gap(subscriber, 2);
	take_after_gap(newest, 2);
}

static void subscriber__learns_of_a_publisher_that_left_no_trace(void **state)
{
	struct petal_channel *older =
		open_at(&writers, "d", PETAL_CHANNEL_PUBLISH, PLAIN);
	struct petal_channel *publisher, *subscriber, *of_older;
	struct petal_channel_message message;

	(void)state;
	stop(&writers);
	subscriber = open_as(PETAL_CHANNEL_SUBSCRIBE, PLAIN);
	of_older = open_at(&readers, "d@w", PETAL_CHANNEL_SUBSCRIBE, PLAIN);
	publisher = open_as(PETAL_CHANNEL_PUBLISH, PLAIN);
	put(publisher, 0, 5, 4);
	petal_channel_leave(publisher, true);
	start(&writers);
	put(open_as(PETAL_CHANNEL_PUBLISH, PLAIN), 5, 10, 4);
	take_after_gap(subscriber, 10);
	put(older, 0, 1, 4);
	assert_ok(petal_channel_next(of_older, &message, WAIT_NS));
	assert_false(message.after_gap);
}

static void lossless__a_rebooted_subscriber_replaces_its_seat(void **state)
{
	struct petal_channel *publisher = open_as(PETAL_CHANNEL_PUBLISH, PLAIN),
			     *subscriber;

	(void)state;
	open_as(PETAL_CHANNEL_SUBSCRIBE, LOSSLESS);
	assert_int_equal(petal_channel_peers(publisher, 1, WAIT_NS), 1);
	stop(&readers);
	assert_ok(rename(readers.folder, "before"));
	start(&readers);
	subscriber = open_as(PETAL_CHANNEL_SUBSCRIBE, LOSSLESS);
	for (uint32_t i = 0; i < 600; i += 100) {
		put(publisher, i, i + 100, 1000);
		assert_int_equal(take(subscriber, i, i + 100), 0);
	}
}

static void
lossless__a_rebooted_host_that_only_links_blocks_nobody(void **state)
{
	struct petal_channel *publisher = open_as(PETAL_CHANNEL_PUBLISH, PLAIN);

	(void)state;
	for (int i = 0; i < 3; i++) {
		open_as(PETAL_CHANNEL_SUBSCRIBE, LOSSLESS);
		assert_int_equal(petal_channel_peers(publisher, 1, WAIT_NS), 1);
		stop(&readers);
		/* The publisher's new router has never heard of the subscriber. */
		if (i == 1)
			stop(&writers);
		start(&writers);
		/* The overlay alone links the hosts. */
		has_peers = i == 0;
		boot(&readers);
		start(&readers);
		put(publisher, 0, 1000, 1000);
	}
}

static void history__returns_to_a_rebooted_host_for_those_who_ask(void **state)
{
	const struct petal_channel_setup three = { .history = 3 }, replay = {
		.flags = PETAL_CHANNEL_REPLAY
	};
	struct petal_channel *publisher = open_at(
		&writers, "d@r", PETAL_CHANNEL_PUBLISH, SETUP(.history = 5));
	struct petal_channel *plain =
		open_at(&writers, "e@r", PETAL_CHANNEL_PUBLISH, PLAIN);
	struct petal_channel_message message;
	uint32_t end = 0;

	(void)state;
	put(plain, 0, 1000, 1000);
	assert_ok(petal_channel_flush(plain, WAIT_NS));
	for (uint32_t round = 0; round < 2; round++) {
		struct petal_channel *fresh, *far, *early, *all;
		unsigned before = channel_total;

		far = open_at(&writers, "d@r", PETAL_CHANNEL_SUBSCRIBE, PLAIN);
		put(publisher, end, end + 10, round ? LARGE : 4);
		assert_int_equal(take(far, end, end + 10), 0);
		end += 10;
		assert_ok(petal_channel_flush(publisher, WAIT_NS));
		stop(&readers);
		boot(&readers);
		if (round)
			stop(&writers);
		fresh = open_at(&readers, "d", PETAL_CHANNEL_SUBSCRIBE,
				LOSSLESS);
		early = open_at(&readers, "d", PETAL_CHANNEL_SUBSCRIBE, three);
		all = open_at(&readers, "e", PETAL_CHANNEL_SUBSCRIBE, replay);
		start(&readers);
		start(&writers);
		assert_outcome(petal_channel_next(fresh, &message, 0),
			       -ETIMEDOUT);
		assert_int_equal(take(early, end - 3, end), 0);
		assert_int_equal(take(open_at(&readers, "d",
					      PETAL_CHANNEL_SUBSCRIBE,
					      SETUP(.history = 5)),
				      end - 5, end),
				 0);
		assert_ok(petal_channel_next(all, &message, WAIT_NS));
		assert_in_range(*(const uint32_t *)message.bytes, 700, 800);
		take(all, *(const uint32_t *)message.bytes + 1, 1000);
		UNTIL(petal_channel_peers(publisher, 0, 0) == 4);
		put(publisher, end, end + 1, 4);
		assert_int_equal(take(fresh, end, end + 1), 0);
		assert_ok(petal_channel_next(far, &message, WAIT_NS));
		assert_true(message.after_gap && !message.lost);
		assert_int_equal(*(const uint32_t *)message.bytes, end++);
		while (channel_total > before)
			petal_channel_close(channels[--channel_total]);
	}
}

static void history__counts_from_an_open_without_a_link(void **state)
{
	struct petal_channel *publisher = open_as(PETAL_CHANNEL_PUBLISH, PLAIN),
			     *subscriber;

	(void)state;
	put(publisher, 0, 20, 4);
	stop(&writers);
	subscriber = open_as(PETAL_CHANNEL_SUBSCRIBE, SETUP(.history = 3));
	put(publisher, 20, 25, 4);
	start(&writers);
	assert_int_equal(take(subscriber, 17, 25), 0);
}

static void history__hides_no_loss_after_an_open_without_a_link(void **state)
{
	struct petal_channel *publisher = open_as(PETAL_CHANNEL_PUBLISH, PLAIN);
	struct petal_channel *older, *of_older[2], *of_younger[2];
	const struct petal_channel_setup setups[] = {
		{ .history = 3 }, { .flags = PETAL_CHANNEL_REPLAY }
	};

	(void)state;
	older = open_at(&writers, "d", PETAL_CHANNEL_PUBLISH, PLAIN);
	/* This subscriber keeps the file, whose first publisher has left. */
	open_at(&writers, "c", PETAL_CHANNEL_SUBSCRIBE, PLAIN);
	put(publisher, 0, 10, 4);
	petal_channel_leave(publisher, true);
	put(older, 0, 10, 4);
	stop(&writers);
	usleep(100000);
	for (int i = 0; i < 2; i++) {
		of_younger[i] = open_as(PETAL_CHANNEL_SUBSCRIBE, setups[i]);
		of_older[i] = open_at(&readers, "d@w", PETAL_CHANNEL_SUBSCRIBE,
				      setups[i]);
	}
	put(open_as(PETAL_CHANNEL_PUBLISH, PLAIN), 10, 1000, 1000);
	put(older, 10, 1000, 1000);
	start(&writers);
	for (int i = 0; i < 2; i++) {
		assert_true(take(of_younger[i], 10, 1000) > 0);
		take_after_gap(of_older[i], 1000);
	}
}

static void subscriber__that_is_slow_learns_of_each_reboot(void **state)
{
	struct petal_channel *all =
		open_at(&writers, "c@*", PETAL_CHANNEL_SUBSCRIBE, PLAIN);
	struct petal_channel_message message;

	(void)state;
	for (uint32_t i = 0; i < 6; i += 2) {
		put(open_at(&readers, "c@*", PETAL_CHANNEL_PUBLISH, PLAIN), i,
		    i + 2, 4);
		UNTIL(arrived(all) == i + 2);
		stop(&readers);
		boot(&readers);
		start(&readers);
	}
	for (uint32_t i = 0; i < 6; i++) {
		assert_ok(petal_channel_next(all, &message, WAIT_NS));
		assert_true(i == 0 || message.after_gap == (i % 2 == 0));
	}
}

static void subscriber__learns_of_a_reboot_behind_the_other_host(void **state)
{
	struct host third = { .node = "t",
			      .program = readers.program,
			      .port = port_reserve() };
	struct petal_channel *subscriber =
		open_as(PETAL_CHANNEL_SUBSCRIBE, PLAIN);

	(void)state;
	for (uint32_t i = 0; i < 6; i += 2) {
		boot(&third);
		start(&third);
		put(open_at(&third, "c@w", PETAL_CHANNEL_PUBLISH, PLAIN), i,
		    i + 2, 4);
		if (i)
			take_after_gap(subscriber, i + 2);
		else
			take(subscriber, 0, 2);
		stop(&third);
	}
}

static void all__learns_of_a_gap_before_the_first_contact(void **state)
{
	struct petal_channel *publisher = open_at(&writers, "c@*",
						  PETAL_CHANNEL_PUBLISH, PLAIN),
			     *subscriber;

	(void)state;
	stop(&readers);
	put(publisher, 0, 1, 4);
	assert_ok(petal_channel_flush(publisher, WAIT_NS));
	stop(&writers);
	start(&readers);
	/* This open waits seconds for the seed, so the next one is clearly after the message. */
	open_at(&readers, "e@*", PETAL_CHANNEL_SUBSCRIBE, PLAIN);
	subscriber = open_at(&readers, "c@*", PETAL_CHANNEL_SUBSCRIBE, PLAIN);
	stop(&readers);
	start(&writers);
	put(publisher, 1, 2, 4);
	assert_ok(petal_channel_flush(publisher, WAIT_NS));
	stop(&writers);
	start(&writers);
	start(&readers);
	open_at(&readers, "d@*", PETAL_CHANNEL_SUBSCRIBE, PLAIN);
	put(publisher, 2, 4, 4);
	take_after_gap(subscriber, 4);
}

static void all__learns_of_a_gap_when_a_publishing_host_reboots(void **state)
{
	struct petal_channel *subscriber =
		open_at(&writers, "c@*", PETAL_CHANNEL_SUBSCRIBE, PLAIN);

	(void)state;
	put(open_at(&readers, "c@*", PETAL_CHANNEL_PUBLISH, PLAIN), 0, 1, 4);
	take(subscriber, 0, 1);
	stop(&readers);
	boot(&readers);
	start(&readers);
	put(open_at(&readers, "c@*", PETAL_CHANNEL_PUBLISH, PLAIN), 1, 3, 4);
	take_after_gap(subscriber, 3);
}

static void all__gives_the_newest_message_of_each_publisher(void **state)
{
	struct petal_channel *newest =
		open_at(&readers, "c@*", PETAL_CHANNEL_SUBSCRIBE,
			SETUP(.flags = PETAL_CHANNEL_NEWEST));
	struct petal_channel *all =
		open_at(&readers, "c@*", PETAL_CHANNEL_SUBSCRIBE, PLAIN);
	struct petal_channel *publishers[] = {
		open_at(&writers, "c@*", PETAL_CHANNEL_PUBLISH, PLAIN),
		open_at(&writers, "c@*", PETAL_CHANNEL_PUBLISH, PLAIN),
		open_at(&readers, "c@*", PETAL_CHANNEL_PUBLISH, PLAIN),
	};
	struct petal_channel_message message;
	uint32_t peers[3];

	(void)state;
	/* The messages of the first round are still unread when the router restarts. */
	for (uint32_t i = 0; i < 5; i++) {
		if (i == 3) {
			open_at(&readers, "d@*", PETAL_CHANNEL_SUBSCRIBE,
				PLAIN);
			stop(&readers);
			start(&readers);
			open_at(&readers, "e@*", PETAL_CHANNEL_SUBSCRIBE,
				PLAIN);
		}
		put(publishers[i % 3], 10 * i, 10 * i + 10, 4);
		take(all, 10 * i, 10 * i + 10);
	}
	/* The router answers an open only after it has served both subscribers. */
	open_at(&readers, "f@*", PETAL_CHANNEL_SUBSCRIBE, PLAIN);
	for (uint32_t i = 0; i < 3; i++) {
		assert_ok(petal_channel_next(newest, &message, WAIT_NS));
		assert_int_equal(*(const uint32_t *)message.bytes, 29 + 10 * i);
		assert_int_equal(message.lost, i ? 19 : 9);
		assert_false(message.after_gap);
		peers[i] = message.peer;
	}
	assert_true(peers[0] != peers[1] && peers[1] != peers[2]);
	assert_outcome(petal_channel_next(newest, &message, 0), -ETIMEDOUT);
}

static void open__waits_for_a_node_that_starts_later(void **state)
{
	struct petal_channel *slow = open_as(PETAL_CHANNEL_PUBLISH, PLAIN);
	struct petal_channel *fast =
		open_at(&writers, "d", PETAL_CHANNEL_PUBLISH, PLAIN);
	struct petal_channel *of_slow, *of_fast;

	(void)state;
	stop(&writers);
	stop(&readers);
	has_peers = false;
	start(&readers);
	put(fast, 0, 100, 4);
	for (uint32_t i = 0; i < 5; i++, usleep(1000))
		put(slow, i, i + 1, 4);
	of_slow = open_as(PETAL_CHANNEL_SUBSCRIBE, PLAIN);
	of_fast = open_at(&readers, "d@w", PETAL_CHANNEL_SUBSCRIBE, PLAIN);
	put(slow, 5, 10, 4);
	put(fast, 100, 105, 4);
	start(&writers);
	assert_int_equal(take(of_slow, 5, 10), 0);
	assert_int_equal(take(of_fast, 100, 105), 0);
}

static void all__reaches_the_other_host_with_a_type(void **state)
{
	struct petal_channel *subscriber = open_at(&readers, "c@*",
						   PETAL_CHANNEL_SUBSCRIBE,
						   SETUP(.type = &quote_type));

	(void)state;
	put(open_at(&writers, "c@*", PETAL_CHANNEL_PUBLISH,
		    SETUP(.type = &longer_type)),
	    0, 100, 12);
	assert_int_equal(take(subscriber, 0, 100), 0);
}

static void all__counts_messages_of_another_type_as_lost(void **state)
{
	struct petal_channel *subscriber = open_at(&readers, "c@*",
						   PETAL_CHANNEL_SUBSCRIBE,
						   SETUP(.type = &quote_type));

	(void)state;
	put(open_at(&writers, "c@*", PETAL_CHANNEL_PUBLISH,
		    SETUP(.type = &changed_type)),
	    0, 1, 8);
	UNTIL(strstr(petal_channel_explain(subscriber, -ETIMEDOUT), "price"));
	UNTIL(arrived(subscriber) == 1);
	put(open_at(&readers, "c@*", PETAL_CHANNEL_PUBLISH,
		    SETUP(.type = &quote_type)),
	    1, 2, 8);
	assert_int_equal(take(subscriber, 0, 2), 1);
}

static void all__counts_what_passes_while_its_router_is_down(void **state)
{
	struct petal_channel *late;
	struct petal_channel *publisher =
		open_at(&writers, "c@*", PETAL_CHANNEL_PUBLISH, PLAIN);
	struct petal_channel *subscriber =
		open_at(&readers, "c@*", PETAL_CHANNEL_SUBSCRIBE, PLAIN);

	(void)state;
	put(publisher, 0, 10, 4);
	take(subscriber, 0, 10);
	/* This one has had no message yet, and its router learns the position. */
	late = open_at(&readers, "c@*", PETAL_CHANNEL_SUBSCRIBE, PLAIN);
	UNTIL(petal_load(&channel_seat(late, CHANNEL_WRITERS, 0)->origin,
			 PETAL_RELAXED) == 10);
	stop(&readers);
	put(publisher, 10, 20, 4);
	assert_ok(petal_channel_flush(publisher, WAIT_NS));
	start(&readers);
	open_at(&readers, "d@*", PETAL_CHANNEL_SUBSCRIBE, PLAIN);
	put(publisher, 20, 30, 4);
	take(subscriber, 10, 30);
	take(late, 10, 30);
}

static void all__catches_up_with_a_quiet_feed_after_restarts(void **state)
{
	const struct petal_channel_setup typed = { .type = &quote_type };
	struct petal_channel *plain =
		open_at(&readers, "c@*", PETAL_CHANNEL_SUBSCRIBE, typed);
	struct petal_channel *newest =
		open_at(&readers, "c@*", PETAL_CHANNEL_SUBSCRIBE,
			SETUP(.flags = PETAL_CHANNEL_NEWEST));

	(void)state;
	/* Bit 0: the publisher's router restarts, too. Bit 1: the publisher has ended. */
	for (uint32_t i = 0; i < 4; i++) {
		struct petal_channel *publisher;

		stop(&readers);
		publisher =
			open_at(&writers, "c@*", PETAL_CHANNEL_PUBLISH, typed);
		put(publisher, 10 * i, 10 * i + 10, 8);
		assert_ok(petal_channel_flush(publisher, WAIT_NS));
		if (i & 2)
			petal_channel_close(channels[--channel_total]);
		if (i & 1)
			stop(&writers);
		start(&readers);
		start(&writers);
		take(plain, 10 * i, 10 * i + 10);
		take(newest, 10 * i, 10 * i + 10);
		assert_fields(newest, 2);
		if (!(i & 2))
			petal_channel_close(channels[--channel_total]);
	}
}

static void reload__a_change_of_key_loses_nothing(void **state)
{
	static const char *const keys[] = { "12", "21", "2" };
	struct petal_channel *subscriber =
		open_at(&readers, "c@*", PETAL_CHANNEL_SUBSCRIBE, PLAIN);
	struct petal_channel *publisher =
		open_at(&writers, "c@*", PETAL_CHANNEL_PUBLISH, PLAIN);
	struct petal_channel *receiver = open_as(PETAL_CHANNEL_RECEIVE, PLAIN);
	struct petal_channel *sender = open_as(PETAL_CHANNEL_SEND, PLAIN);

	(void)state;
	for (uint32_t i = 0; i < 6; i++) {
		reload(i % 2 ? &readers : &writers, keys[i / 2], "*");
		put(publisher, i, i + 1, 4);
		/* A large message needs a new connection, while the first keys differ. */
		put(sender, i, i + 1, i == 2 ? LARGE : 4);
		assert_int_equal(take(subscriber, i, i + 1), 0);
		take(receiver, i, i + 1);
	}
	reload(&readers, "3", "*");
	UNTIL(strstr(petal_channel_explain(sender, -ETIMEDOUT), "another key"));
}

static void reload__withdraws_and_restores_an_export(void **state)
{
	struct petal_channel *receiver = open_as(PETAL_CHANNEL_RECEIVE, PLAIN);
	struct petal_channel *sender = open_as(PETAL_CHANNEL_SEND, PLAIN);

	(void)state;
	reload(&readers, "1", "d");
	put(sender, 0, 1, 4);
	UNTIL(strstr(petal_channel_explain(sender, -ETIMEDOUT),
		     "does not export"));
	assert_outcome(petal_channel_flush(sender, 0), -ETIMEDOUT);
	reload(&readers, "1", "c");
	take(receiver, 0, 1);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(int argc, char **argv)
{
	static const char *const names[] = { "local", "routers", "restarts",
					     "reboots" };
	struct CMUnitTest basic[] = {
		TEST(queue__delivers_once_and_in_order_to_a_late_receiver),
		TEST(call__is_answered_once_by_a_late_server),
		TEST(lossless__an_early_subscriber_gets_all),
		TEST(lossless__a_publisher_waits_for_any_subscriber),
	}, further[] = {
		TEST(lossless__a_closed_subscriber_blocks_nobody),
		TEST(order__a_restarted_sender_does_not_overtake_itself),
		TEST(subscriber__gets_or_counts_all_of_a_restarted_feed),
		TEST(subscriber__that_is_slow_loses_the_oldest),
		TEST(subscriber__of_the_newest_skips_and_counts_the_rest),
		TEST(subscriber__that_is_late_gets_the_last_few_of_any_size),
		TEST(events__show_peers_that_come_and_go),
		TEST(history__outlasts_the_ring_in_both_directions),
		TEST(history__that_is_missed_is_not_lost),
		TEST(events__show_a_restart_between_two_calls),
		TEST(events__show_a_killed_sender_that_returns_at_once),
		TEST(events__show_each_sender_to_its_receiver),
		TEST(type__refuses_a_changed_field_and_allows_an_appended_one),
		TEST(type__changes_when_all_programs_restart_at_once),
		TEST(type__of_a_queue_holds_for_the_later_program),
		TEST(type__of_a_silent_publisher_holds_for_a_subscriber),
	}, gossip[] = {
		TEST(all__reaches_the_other_host_with_a_type),
	}, hosts[] = {
		TEST(all__counts_messages_of_another_type_as_lost),
		TEST(all__counts_what_passes_while_its_router_is_down),
		TEST(all__catches_up_with_a_quiet_feed_after_restarts),
		TEST(reload__a_change_of_key_loses_nothing),
		TEST(reload__withdraws_and_restores_an_export),
		TEST(owner__decides_the_kind_of_its_channel),
		TEST(owner__changes_the_kind_that_a_lost_sender_holds),
		TEST(owner__changes_the_kind_that_a_lost_caller_holds),
		TEST(owner__removes_the_channel_that_a_lost_sender_holds),
		TEST(owner__parks_the_messages_of_a_sender_with_a_wrong_role),
		TEST(type__that_differs_after_the_open_ends_each_wait),
		TEST(type__ends_with_a_writer_whose_router_was_down),
		TEST(type__ends_with_a_writer_that_never_says_so),
		TEST(subscriber__learns_of_a_gap_before_its_first_link),
		TEST(all__learns_of_a_gap_before_the_first_contact),
		TEST(all__learns_of_a_gap_when_a_publishing_host_reboots),
		TEST(subscriber__misses_nothing_of_a_stopped_router),
		TEST(subscriber__follows_a_reboot_right_after_its_open),
		TEST(subscriber__learns_of_a_reboot_in_both_directions),
		TEST(subscriber__learns_of_a_reboot_from_any_publisher),
		TEST(subscriber__learns_of_a_reboot_after_a_long_absence),
		TEST(all__learns_of_a_reboot_before_the_first_message),
		TEST(history__counts_from_an_open_without_a_link),
		TEST(history__hides_no_loss_after_an_open_without_a_link),
		TEST(subscriber__that_is_slow_learns_of_each_reboot),
		TEST(subscriber__learns_of_a_reboot_behind_the_other_host),
		TEST(subscriber__learns_of_a_publisher_that_left_no_trace),
		TEST(lossless__a_rebooted_subscriber_replaces_its_seat),
		TEST(lossless__a_rebooted_host_that_only_links_blocks_nobody),
		TEST(history__returns_to_a_rebooted_host_for_those_who_ask),
		TEST(all__gives_the_newest_message_of_each_publisher),
		TEST(open__waits_for_a_node_that_starts_later),
	};
	int failed = 0;

	if (argc != 2 || argv[1][0] != '/') {
		fputs("channel_behaviour: expected the absolute path of petal-router\n",
		      stderr);
		return 2;
	}
	umask(077);
	/* Each process gets one setting, and a share of the tests of hosts. */
	petal_test_split(hosts, REBOOTS + 1);
	writers.port = port_reserve();
	readers.port = port_reserve();
	writers.program = readers.program = argv[1];
	for (setting = LOCAL; hosts[setting].name == NULL; setting++)
		continue;
	print_message("setting: %s\n", names[setting]);
	failed += cmocka_run_group_tests(basic, NULL, NULL);
	failed += cmocka_run_group_tests(further, NULL, NULL);
	if (setting == ROUTED)
		failed += cmocka_run_group_tests(gossip, NULL, NULL);
	setting = ROUTED;
	failed += cmocka_run_group_tests(hosts, NULL, NULL);
	return failed != 0;
}
