// SPDX-License-Identifier: Apache-2.0
// The C++ binding: ownership, exceptions, timeouts and types. The channel has tests of its own.
#include <petalith.hpp>

#include <array>
#include <cstdio>
#include <cstdlib>
#include <thread>

#include <poll.h>
#include <unistd.h>

using namespace petalith;
using namespace std::chrono_literals;

#define CHECK(condition) \
	check(static_cast<bool>(condition), #condition, __LINE__)
#define FAILS(code, call) \
	CHECK(code_of([&] { static_cast<void>(call); }) == (code))

namespace
{

struct Tick {
	std::uint64_t number;
	double price;
};

template <class... T>
constexpr bool move_only = ((!std::is_copy_constructible_v<T> &&
			     std::is_nothrow_move_constructible_v<T> &&
			     std::is_nothrow_move_assignable_v<T>) &&
			    ...);

static_assert(move_only<Sender, Receiver, Publisher, Subscriber, Caller, Server,
			Message, Request, Answer, Claim>);
static_assert(!std::is_convertible_v<Tick *, Bytes>, "an address is not sent");
static_assert(!std::is_convertible_v<int, Timeout>, "a timeout has a unit");
static_assert(Timeout(-1s).ns() == 0 && Timeout(1.5ms).ns() == 1500000);
static_assert(Timeout(std::chrono::seconds::max()).ns() == forever.ns());
static_assert(forever.ns() == PETAL_CHANNEL_FOREVER && no_wait.ns() == 0);

constexpr std::size_t large = 1 << 20;

void check(bool holds, const char *what, int line)
{
	if (!holds) {
		std::fprintf(stderr, "line %d: expected %s\n", line, what);
		std::abort();
	}
}

template <class Call> int code_of(Call call)
{
	try {
		call();
	} catch (const std::system_error &error) {
		return error.code().value();
	}
	return 0;
}

void crash()
{
	throw Error(EIO, "planted");
}

void payloads_keep_their_bytes()
{
	Sender sender("types");
	Receiver receiver("types");

	sender.send("text");
	CHECK(sender.flush());
	sender.send(std::string("a\0b", 3));
	sender.send(std::string_view("view"));
	sender.send(std::vector<std::uint32_t>(5));
	sender.send({ "pair", 2 });
	sender.send("");
	sender.send(Tick{ 7, 1.5 });
	CHECK(receiver.next().text() == "text");
	CHECK(receiver.next().size() == 3);
	CHECK(receiver.next().text() == "view");
	CHECK(receiver.next().size() == 20);
	CHECK(receiver.next().text() == "pa");
	CHECK(receiver.next().text().empty());
	auto message = receiver.next();
	CHECK(message.as<Tick>().price == 1.5 && message.peer() == 1);
	FAILS(EBADMSG, message.as<std::uint64_t>());
	FAILS(EMSGSIZE, sender.send({ "", SIZE_MAX / 2 + 2 }));
	FAILS(EMSGSIZE, sender.claim(SIZE_MAX / 2 + 2));
}

void errors_have_a_code_and_a_sentence()
{
	Receiver first("taken");

	try {
		Receiver second("taken");
		CHECK(false);
	} catch (const std::system_error &error) {
		CHECK(error.code().value() == PETAL_ETAKEN);
		CHECK(std::strstr(error.what(), "taken"));
	}
	CHECK(Error(EINTR, "").code() == std::errc::interrupted);
	FAILS(EINVAL, Sender(std::string("a\0b", 3)));
	FAILS(ENOENT, Snapshot("absent"));
	first.close();
	FAILS(EBADF, first.next());
}

void options_reach_the_library()
{
	Options options;

	options.bytes = 1 << 19;
	options.arena_bytes = 1 << 27;
	options.shared = options.lossless = options.spin = true;
	options.folder = std::getenv("PETAL_CHANNEL_DIR") + std::string("/in");
	{
		Publisher publisher("options", options);
		Snapshot snapshot("options", options.folder);

		CHECK(publisher.memory().bytes == options.bytes);
		CHECK(publisher.memory().arena_bytes == options.arena_bytes);
		CHECK(list(options.folder) ==
		      std::vector<std::string>{ "options" });
		CHECK(snapshot.peers().at(0).flags ==
		      (PETAL_CHANNEL_SHARED | PETAL_CHANNEL_LOSSLESS |
		       PETAL_CHANNEL_SPIN));
		options.device = options.folder + "/absent";
		FAILS(ENXIO, Sender("device", options));
	}
	CHECK(rmdir(options.folder.c_str()) == 0);
}

void timeouts_are_no_errors()
{
	Sender sender("full");
	Receiver receiver("full");
	std::array<char, 1000> bytes{};
	std::uint64_t sent = 0, received = 0;

	CHECK(!receiver.next(1ms));
	CHECK(sender.peers() == 1 && !sender.wait_for_peers(2, 1ms));
	while (sender.send(bytes, no_wait))
		sent++;
	CHECK(!sender.claim(bytes.size(), 1ms));
	CHECK(sender.why_waiting().find(std::to_string(getpid())) !=
	      std::string::npos);
	CHECK(sender.snapshot().state().depth == sent);
	for (auto &message : receiver.messages(no_wait))
		received += message.size() == bytes.size();
	CHECK(received == sent && receiver.snapshot().quantile(0.5) > 0ns);
}

void stale_objects_are_empty()
{
	Sender sender("stale");
	Receiver receiver("stale");
	auto dropped = sender.claim(8);
	auto claim = sender.claim(100);

	FAILS(EINVAL, sender.send(dropped));
	claim.shrink(sizeof(Tick));
	claim.emplace<Tick>(1u, 2.0);
	sender.send(claim);
	FAILS(EINVAL, claim.data());
	claim = sender.loan(large);
	claim.data()[large - 1] = std::byte{ 9 };
	sender.send(claim);
	claim = sender.claim(1);
	sender.close();
	FAILS(EINVAL, claim.data());

	auto first = receiver.next();
	CHECK(first.as<Tick>().price == 2.0);
	Receiver moved = std::move(receiver);
	auto second = moved.next();
	FAILS(EINVAL, first.data());
	first = std::move(second);
	CHECK(first.data()[large - 1] == std::byte{ 9 });
	moved.close();
	CHECK(!first && first.size() == 0);
}

void kept_messages_outlive_their_channel()
{
	Subscriber subscriber("kept");
	Publisher publisher("kept");
	std::vector<Message> kept;

	// More than a reader may keep at once, so each destructor must release.
	for (unsigned i = 0; i < 2 * PETAL_CHANNEL_KEPT_MAX; i++) {
		publisher.send("passing");
		subscriber.next().keep();
	}
	publisher.send("small");
	publisher.send(std::string(large, 'x'));
	for (auto &message : subscriber.messages(no_wait)) {
		message.keep();
		kept.push_back(std::move(message));
	}
	subscriber.close();
	CHECK(publisher.peers() == 0);
	for (int i = 0; i < 100; i++)
		publisher.send(std::string(i < 90 ? 9000 : large, 'y'));
	CHECK(kept.at(0).text() == "small");
	CHECK(kept.at(1).text() == std::string(large, 'x'));
}

// Whether the next receiver gets the message that @work has taken.
template <class Work> bool comes_again(Work work)
{
	Sender sender("again");

	sender.send("job");
	code_of([&] { work(Receiver("again")); });
	Receiver heir("again");
	auto message = heir.next(no_wait);
	CHECK(!message || (message->again() && message->text() == "job"));
	return message.has_value();
}

void an_exception_confirms_nothing()
{
	CHECK(comes_again([](Receiver receiver) {
		for (auto &message : receiver)
			if (message)
				crash();
	}));
	CHECK(comes_again([](Receiver receiver) {
		code_of([&] {
			auto message = receiver.next();
			crash();
		});
	}));
	CHECK(comes_again([](Receiver receiver) {
		Message outer;
		Receiver inner = std::move(receiver);

		outer = inner.next();
		crash();
	}));
	CHECK(comes_again(
		[](Receiver receiver) { receiver.next().abandon(); }));
	CHECK(comes_again([](Receiver receiver) {
		auto message = receiver.next();
		receiver.abort();
	}));

	CHECK(!comes_again([](Receiver receiver) {
		CHECK(receiver.next());
		crash();
	}));
	CHECK(!comes_again([](Receiver receiver) {
		auto message = receiver.next();
		receiver.close();
	}));
}

void a_message_comes_again_after_a_caught_exception()
{
	for (bool shared : { false, true }) {
		Options options;

		options.shared = shared;
		Sender sender("caught");
		Receiver receiver("caught", options);

		for (const std::string &job :
		     { std::string("job"), std::string(large, 'x') }) {
			sender.send(job);
			sender.send("next");
			// More failures than a channel has seats.
			for (int i = 0; i < 300; i++)
				FAILS(EIO, [&] {
					auto message = receiver.next(no_wait);

					CHECK(message &&
					      message->text() == job);
					CHECK(message->again() == (i > 0));
					crash();
				}());
			receiver.next_batch(8, no_wait).abandon();
			CHECK(receiver.next(no_wait).value().text() == job);
			CHECK(receiver.next(no_wait).value().text() == "next");
			CHECK(!receiver.next(no_wait));
		}
		sender.send_batch(std::vector<std::string>(200, "many"));
		receiver.next_batch(200).abandon();
		for (int i = 0; i < 200; i++)
			CHECK(receiver.next(no_wait));
		CHECK(!receiver.next(no_wait));

		sender.send("last");
		receiver.next().abandon();
		sender.close();
		receiver.close();
		CHECK(Receiver("caught").next(no_wait).value().again());
	}
}

void requests_are_answered_in_any_order()
{
	Caller caller("calls");
	std::uint32_t first = caller.ask("first"),
		      second = caller.ask("second");

	FAILS(EIO, [] {
		Server server("calls");
		auto kept = server.next();

		kept.keep();
		auto last = server.next();
		crash();
	}());
	Server server("calls");
	auto early = server.next();
	early.keep();
	auto late = server.next();
	CHECK(early.again() && late.again());
	if (early.text() != "first") {
		late.keep();
		std::swap(early, late);
	}
	auto claim = server.loan(sizeof(Tick));
	claim.emplace<Tick>(2u, 0.0);
	late.reply(claim);
	FAILS(EINVAL, late.reply("twice"));
	auto answer = caller.next();
	CHECK(answer.id() == second && answer.as<Tick>().number == 2);
	early.reply(early);
	answer = caller.next();
	CHECK(answer.id() == first && !answer.error() &&
	      answer.text() == "first");

	first = caller.ask("ignored");
	server.next().finish();
	answer = caller.next();
	CHECK(answer.id() == first && !answer &&
	      answer.error().value() == ENODATA);
	caller.cancel(caller.ask("cancelled"));
	first = caller.ask("late", 1ms);
	answer = caller.next();
	CHECK(answer.id() == first && answer.error().value() == ETIME);
	CHECK(!caller.call("unheard", 1ms) && !server.next(no_wait));
}

void an_interrupter_ends_waits()
{
	Server server("echo");
	Caller caller("echo");
	Interrupter stop = server.interrupter();
	std::thread thread([&] {
		for (auto &request : server)
			if (request.size() != 0)
				request.reply(request);
	});

	CHECK(caller.call(caller.call("twice")).text() == "twice");
	FAILS(ENODATA, caller.call(""));
	stop.interrupt();
	thread.join();
	stop.interrupt();
	FAILS(EINTR, server.next());
	server.close();
	stop.interrupt();
}

void the_descriptor_reports_a_message()
{
	Sender sender("poll");
	Receiver receiver("poll");
	pollfd watch = { receiver.fd(), POLLIN, 0 };

	CHECK(!receiver.next(no_wait));
	sender.send("wake");
	CHECK(poll(&watch, 1, 0) == 1 && receiver.next(no_wait));
}

struct Level {
	float price;
	enum class Side : std::int8_t { buy, sell } side;
};
PETALITH_TYPE(Level, price, side);

struct alignas(64) Book {
	float price;
	std::int8_t side;
	std::array<Level, 2> levels;
	char symbol[4];
};
PETALITH_TYPE(Book, price, side, levels, symbol);

struct Cents {
	std::int32_t price;
};
PETALITH_TYPE(Cents, price);

void a_channel_checks_its_type()
{
	Subscriber old("typed", typed<Level>()), young("typed", typed<Book>());

	FAILS(EPROTOTYPE, Publisher("typed", typed<Cents>()));
	FAILS(EPROTOTYPE, Publisher("typed", typed<Level>()));
	Publisher publisher("typed", typed<Book>());
	for (int i = 0; i < 8; i++) {
		auto claim = publisher.claim(sizeof(Book));

		claim.emplace<Book>().price = 1.5f;
		publisher.send(claim);
		CHECK(old.next().as<Level>().price == 1.5f);
		CHECK(young.next().as<Book>().price == 1.5f);
	}
	publisher.send("x");
	FAILS(EBADMSG, old.next().as<Level>());
}

void batches_keep_their_order()
{
	std::vector<Tick> ticks(200);
	std::uint64_t number = 0;
	Sender sender("batch");

	for (auto &tick : ticks)
		tick.number = number++;
	CHECK(sender.send_batch(ticks) == 200);
	code_of([] {
		Receiver receiver("batch");
		auto batch = receiver.next_batch(10);

		CHECK(batch.size() == 10);
		crash();
	});
	Receiver receiver("batch");
	number = 0;
	while (auto batch = receiver.next_batch(32, no_wait)) {
		for (auto &message : batch) {
			CHECK(message.again() == (number < 10));
			CHECK(message.as<Tick>().number == number++);
		}
	}
	CHECK(number == 200);
}

void a_wait_set_reports_events_and_messages()
{
	Options fixed, newest, late;

	fixed.fixed = newest.newest = true;
	late.history = 2;
	Subscriber idle("idle"), subscriber("set", newest);
	WaitSet set;

	set.add(idle, 1);
	set.add(subscriber, 2, WaitSet::readable | WaitSet::events);
	CHECK(!set.wait(1ms));
	Publisher publisher("set", fixed);
	CHECK(set.wait().value().interests & WaitSet::events);
	CHECK(subscriber.next_event(no_wait).value().joined);
	publisher.send_batch(std::array{ "a", "b", "c" });
	CHECK(set.wait().value().key == 2 && subscriber.next().text() == "c");
	CHECK(Subscriber("set", late).next().text() == "b");
	FAILS(EMSGSIZE, publisher.loan(16 * large));
	set.remove(idle);
	subscriber.close();
	FAILS(ENOENT, set.wait());
}

void a_publisher_limits_its_readers_and_tells_its_time()
{
	auto now_ns = [] {
		return static_cast<std::uint64_t>(
			std::chrono::steady_clock::now().time_since_epoch() /
			1ns);
	};
	Options strict, lossless;

	strict.times = strict.lossy = strict.no_wake = lossless.lossless = true;
	Publisher publisher("strict", strict);
	Subscriber subscriber("strict");
	FAILS(EACCES, Subscriber("strict", lossless));
	FAILS(ENODATA, subscriber.sent_ns());
	CHECK(subscriber.fd_timeout() == 1ms);
	std::uint64_t before_ns = now_ns();
	publisher.send("a");
	std::uint64_t after_ns = now_ns();
	CHECK(subscriber.next().text() == "a");
	CHECK(before_ns <= subscriber.sent_ns() &&
	      subscriber.sent_ns() <= after_ns);
}

void a_stage_forwards_in_place()
{
	Options references;
	references.references = true;
	Sender camera("frames"), out("marked", references);
	Receiver in("frames"), sink("marked");
	auto frame = camera.acquire(large);
	std::byte *pixel = frame.data();

	camera.submit(frame);
	camera.send("small");
	auto kept = in.next();
	kept.keep();
	CHECK(out.forward(in.next()) == Forwarded::copied);
	CHECK(out.forward(kept) == Forwarded::in_place);
	kept.finish();
	FAILS(EINVAL, out.forward(kept));
	CHECK(sink.next().text() == "small");
	*pixel = std::byte{ 7 };
	CHECK(*sink.next().data() == std::byte{ 7 });
}

void buffers_are_submitted_in_any_order()
{
	Options fixed;
	fixed.fixed = true;
	fixed.arena_bytes = 2 * large;
	Sender sender("buffers", fixed);
	Receiver receiver("buffers");
	auto first = sender.acquire(large), second = sender.acquire(large);

	CHECK(first.data() == sender.arena().start);
	FAILS(ENOBUFS, sender.acquire(1));
	second.discard();
	second = sender.acquire(1);
	first.data()[0] = std::byte{ 'a' };
	second.data()[0] = std::byte{ 'b' };
	first.shrink(1);
	sender.submit(second);
	sender.submit(first);
	FAILS(EINVAL, sender.submit(first));
	CHECK(receiver.next().text() == "b");
	CHECK(receiver.next().text() == "a");
	first = sender.acquire(1);
	sender.close();
	FAILS(EINVAL, first.data());
}

} // namespace

int main()
try {
	char folder[] = "/dev/shm/petal-cpp.XXXXXX";

	CHECK(mkdtemp(folder) && setenv("PETAL_CHANNEL_DIR", folder, 1) == 0);
	payloads_keep_their_bytes();
	errors_have_a_code_and_a_sentence();
	options_reach_the_library();
	timeouts_are_no_errors();
	stale_objects_are_empty();
	kept_messages_outlive_their_channel();
	an_exception_confirms_nothing();
	a_message_comes_again_after_a_caught_exception();
	requests_are_answered_in_any_order();
	an_interrupter_ends_waits();
	the_descriptor_reports_a_message();
	a_channel_checks_its_type();
	batches_keep_their_order();
	a_stage_forwards_in_place();
	buffers_are_submitted_in_any_order();
	a_wait_set_reports_events_and_messages();
	a_publisher_limits_its_readers_and_tells_its_time();
	CHECK(rmdir(folder) == 0);
} catch (const std::exception &error) {
	std::fprintf(stderr, "unexpected: %s\n", error.what());
	return 1;
}
