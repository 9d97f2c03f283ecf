// SPDX-License-Identifier: Apache-2.0
// The durable queues in C++, at the fronts of queues.sh: ownership, exceptions and calls under way.
#include <petalith_queues.hpp>

#include <cstdio>
#include <cstdlib>
#include <cstring>

#include <poll.h>
#include <sys/wait.h>
#include <unistd.h>

using namespace petalith::queues;
using namespace std::chrono_literals;

#define CHECK(condition) \
	check(static_cast<bool>(condition), #condition, __LINE__)
#define FAILS(code, call) \
	CHECK(code_of([&] { static_cast<void>(call); }) == (code))
#define REFUSES(words, call) CHECK(code_of([&] { call; }, words) == EINVAL)

namespace
{

static_assert(!std::is_copy_constructible_v<Message> &&
	      std::is_nothrow_move_constructible_v<Message>);
static_assert(!std::is_copy_constructible_v<Pending<void>>);

constexpr auto limit = 120s; // ends a hang only

void check(bool holds, const char *what, int line)
{
	if (holds)
		return;
	std::fprintf(stderr, "queues.cc:%d: expected %s\n", line, what);
	std::_Exit(1);
}

template <class Call> int code_of(Call call, const char *words = "")
{
	try {
		call();
	} catch (const petalith::Error &error) {
		CHECK(error.what()[0] != '\0' &&
		      std::strstr(error.what(), words));
		return error.code().value();
	}
	return 0;
}

Message next(const Queue &queue)
{
	auto message = queue.take(limit);

	if (!message)
		throw petalith::Error(ETIMEDOUT, "a message is missing");
	return std::move(*message);
}

void unfinished_messages_come_again(const Queue &a, const Queue &b)
{
	CHECK(!a.take(petalith::no_wait));
	a.put(std::uint64_t{ 42 });
	const std::string name = next(a).name();
	Message again = next(a);

	CHECK(again.name() == name && again.redelivered() == 1 &&
	      again.as<std::uint64_t>() == 42);
	again.extend(limit);
	Output output = b.output("next");

	output.key = 7;
	again.forward({ output });
	FAILS(EINVAL, again.ack());
	next(b).release();
	again = next(b);
	CHECK(again.text() == "next" && again.key() == 7);
	again.ack();
}

void many_calls_are_under_way(const Client &client, const Queue &a)
{
	std::vector<Pending<void>> puts;
	std::vector<Message> all;

	puts.reserve(100);
	for (int i = 0; i < 100; i++)
		puts.push_back(a.start_put(std::to_string(i)));
	// Nobody reads the result of this take, so its messages return.
	for (auto unread = a.start_take(100); client.step(), !unread.ready();) {
		pollfd ready = { client.fd(), POLLIN, 0 };

		CHECK(poll(&ready, 1, 120000) == 1);
	}
	for (auto &put : puts)
		put.get();
	FAILS(EINVAL, puts[0].get());
	while (all.size() < 100) {
		auto batch = a.take_many(1000, limit);

		CHECK(!batch.empty());
		std::move(batch.begin(), batch.end(), std::back_inserter(all));
	}
	client.ack(std::move(all));
	a.drain(limit);
}

void one_key_comes_in_batches(const Client &client)
{
	const Queue a = client.queue("a").with_key_batches();
	std::size_t done = 0, takes = 0;

	for (int i = 0; i < 30; i++) {
		Output output = a.output(std::to_string(i));

		output.key = 7;
		client.put({ output });
	}
	for (; done < 30; takes++) {
		auto batch = a.take_many(100, limit);

		for (const Message &message : batch)
			CHECK(message.text() == std::to_string(done++));
		client.ack(std::move(batch));
	}
	CHECK(takes < 30);
}

// The first client makes no further call, and its leases outlast the test.
void abandoned_messages_reach_another_client(const Client &client,
					     const Queue &other)
{
	const Queue a = client.queue("a");
	std::vector<Message> both;

	a.put("stale");
	both.push_back(std::move(a.take_many(1, limit, 100ms).at(0)));
	next(other).ack();
	a.put("valid");
	both.push_back(std::move(a.take_many(1, limit, 10 * limit).at(0)));
	FAILS(ESTALE, client.ack(std::move(both)));
	next(other).release();
	for (auto unread = a.start_take(1, limit, 10 * limit); !unread.ready();)
		client.look();
	next(other).ack();
}

void child_leaves_the_messages_of_its_parent(const Client &client,
					     const Queue &a)
{
	int status = -1;

	a.put("job");
	Message held = next(a);
	const pid_t child = fork();

	if (child == 0) {
		REFUSES("parent process", client.look());
		static_cast<void>(Message(std::move(held)));
		std::_Exit(0);
	}
	CHECK(waitpid(child, &status, 0) == child && status == 0);
	held.ack();
}

void sealed_and_owned(const Options &options)
{
	Client client("cpp-sealed", options);

	client.create({ { "a", "raw:follows=a" }, 1 << 16, 10 * limit });
	const Queue a = client.queue("a"),
		    other = Client("cpp-sealed", options).queue("a");

	FAILS(ENOENT, a.seal({ "none.key" }));
	a.seal({ "queue.key", "alice.key", "signers" });
	a.own(limit);
	FAILS(EBUSY, other.own(500ms));
	other.put("plain");
	next(client.queue("raw")).ack();
	FAILS(EPERM, other.take(limit));
	FAILS(EBADMSG, a.take(limit));
	a.put("confidential");
	Message message = next(a);

	CHECK(message.text() == "confidential" &&
	      message.originator() == "alice");
	message.ack();
	FAILS(ENOKEY, client.queue("raw").take(limit));
	FAILS(ENOKEY, other.put("plain"));
	a.disown();
	other.own(limit);
}

void history_is_read_again(const Options &options)
{
	Client client("cpp-history", options);
	Position position;

	client.create({ { "a" }, 1 << 18 });
	const Queue a = client.queue("a");

	FAILS(EINVAL, a.read(position));
	FAILS(EINVAL, client.keep("a", "7"));
	FAILS(EINVAL, Position("x"));
	client.keep("a", "1h");
	a.put("first");
	a.put("second");
	auto all = a.read(position);

	/* Like a take, a read may return only a part of what is there. */
	CHECK(!all.empty() && all[0].data == "first");
	if (all.size() == 1)
		all.push_back(a.read(position).at(0));
	CHECK(all.size() == 2 && all[1].data == "second");
	CHECK(a.read(position).empty());
	position = Position(all[1].time + 1h);
	CHECK(a.read(position).empty());
	client.add_group("a", "late", Position(all[1].name));
	CHECK(client.queue("late").take(limit).value().text() == "second");
}

/* With the directories of all nodes, the client is in the ring's memory. */
void written_and_read_in_place(const std::string &address, bool is_local)
{
	const std::size_t size = 3000;
	const Client client(address, { {}, {}, {}, PETAL_LEVEL_NONE, limit });

	client.create({ { "a", "b" }, 1 << 16, 10 * limit });
	const Queue a = client.queue("a");
	const auto put = [&](char letter, const Output &options = {}) {
		Loan loan = a.loan(size, options);

		std::memset(loan.data(), letter, loan.size());
		a.put(std::move(loan));
	};
	{
		Loan dropped = a.loan(size);

		FAILS(EBUSY, a.put("other"));
		FAILS(EBUSY, a.loan(1));
		FAILS(EINVAL, client.queue("b").put(std::move(dropped)));
	}
	FAILS(EMSGSIZE, a.loan(1 << 16));
	Output keyed;

	keyed.key = 7;
	put('k', keyed);
	Message view = a.take_view(limit).value();

	CHECK(view.text() == std::string(size, 'k') && view.key() == 7);
	view.check();
	view.ack();
	for (int i = 0; i < 24; i++) {
		put('x');
		a.take_view(limit).value().ack();
	}
	// The bytes last if they are a copy, or in the memory of a former primary.
	const int verdict = code_of([&] { view.check(); });

	CHECK(verdict == 0 ? view.text() == std::string(size, 'k')
			   : verdict == ESTALE && is_local);
	Loan loan = a.loan(size);

	loan.shrink(1);
	*loan.data() = std::byte{ 's' };
	a.put(std::move(loan));
	view = a.take_view(limit).value();
	CHECK(view.text() == "s");
	view.ack();
	CHECK(!a.take_view(petalith::no_wait));
	a.seal({ "queue.key" });
	put('e');
	view = a.take_view(limit).value();
	CHECK(view.text() == std::string(size, 'e'));
	view.ack();
	put('e');
	FAILS(ENOKEY, Client(address).queue("a").take(limit));
}

void a_poll_of_suspended_nodes_is_empty(const std::string &address,
					const Options &options)
{
	const Queue a = Client(address, options).queue("a");
	Position position;

	CHECK(std::system("kill -STOP $NODES") == 0);
	const int polled = code_of([&] { a.read(position); });
	const int waited = code_of([&] { a.read(position, 1ms); });

	CHECK(std::system("kill -CONT $NODES") == 0);
	CHECK(polled == 0 && waited == ETIMEDOUT);
}

} // namespace

int main(int argc, char **argv)
try {
	Options options;
	Ring ring = { { "a", "b" }, 1 << 20, 10 * limit };

	options.timeout = limit;
	CHECK(argc == 4);
	const auto dirs = std::string(argv[1]) + "," + argv[2] + "," + argv[3];

	if (std::getenv("NODES")) {
		a_poll_of_suspended_nodes_is_empty("cpp-history@" + dirs,
						   options);
		return 0;
	}
	Client client("cpp", options);

	FAILS(EINVAL, Client("no ring"));
	FAILS(ENOENT, client.queue("a"));
	FAILS(EINVAL, client.create({ { "a\"b" } }));
	client.create(ring);
	client.create(ring);
	REFUSES("without the queue 'c'", client.create({ { "a", "c" } }));
	REFUSES("queue 2 is 'ü?', expected", client.create({ { "a", "ü\n" } }));
	REFUSES("the ring's size is", client.create({ { "a" }, UINT64_MAX }));
	ring.level = PETAL_LEVEL_MEM2;
	REFUSES("level disk2, expected mem2", client.create(ring));
	FAILS(ENOENT, client.queue("none"));
	ring.shards = 65;
	REFUSES("expected shards to be a number from 1 to 64",
		client.create(ring));
	ring.shards = 1;
	// The queue keeps its connection open.
	const Queue a = Client("cpp", options).queue("a");

	FAILS(EMSGSIZE, a.put(std::string(1 << 20, 'x')));
	unfinished_messages_come_again(a, client.queue("b"));
	many_calls_are_under_way(client, client.queue("a"));
	one_key_comes_in_batches(client);
	child_leaves_the_messages_of_its_parent(client, client.queue("a"));
	abandoned_messages_reach_another_client(client, a);
	sealed_and_owned(options);
	history_is_read_again(options);
	written_and_read_in_place("cpp-far", false);
	written_and_read_in_place("cpp-near@" + dirs, true);
	ring.size = 1 << 16;
	Client("cpp-disk", options).create(ring);
	Client("cpp-disk", options).create({ { "a" } });
	return 0;
} catch (const std::exception &error) {
	std::fprintf(stderr, "queues.cc: %s\n", error.what());
	return 1;
}
