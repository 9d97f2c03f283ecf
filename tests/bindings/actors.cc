/* SPDX-License-Identifier: Apache-2.0 */
/* petalith_actors.hpp, in the cluster of queues.sh. One handle serves and asks. */
#include <petalith_actors.hpp>

#include <unistd.h>

#include <iostream>

using namespace std::chrono_literals;
using petalith::actors::Actors;
using petalith::actors::Turn;

#define CHECK(condition)                                              \
	do {                                                          \
		if (!(condition)) {                                   \
			std::cerr << "actors.cc:" << __LINE__ << ": " \
				  << #condition << '\n';              \
			std::exit(1);                                 \
		}                                                     \
	} while (0)

/* Longer than the two default pauses together. */
constexpr auto retry_pause = 400ms;

struct Counter {
	long count = 10;

	void operator()(Turn &turn)
	{
		const std::string_view method = turn.method();

		if (method == "add")
			count += turn.as<long>();
		if (method == "fail" || (method == "retry" && turn->tries == 1))
			count = -1;
		if (method == "fail")
			throw std::runtime_error("100% wrong");
		if (method == "retry" && turn->tries == 1)
			throw petalith::actors::Retry{};
		if (method == "retry" && turn->tries == 2)
			throw petalith::actors::Retry{ retry_pause };
		if (method == "typo")
			throw petalith::actors::UnknownMethod{};
		if (method == "later") {
			turn.timer("add", 1ms, 5L);
			turn.timer("fail", 1ms);
			turn.cancel("fail");
		}
		if (method == "each")
			turn.every("tick", "tick", 1ms);
		if (method == "tick" && turn->timer == std::string("tick") &&
		    ++count == 12) {
			turn.cancel("tick");
			turn.schedule("one", "add", 1ms, 100L);
			turn.schedule("two", "add", 1ms, 200L);
		}
		if (method == "touch")
			turn.send("counter/other", "get");
		if (method == "fetch")
			turn.ask("counter/other", "get", "", "fetched", 7);
		if (method == "fetched" && turn->tag == 7)
			count = 100 * std::stol(std::string(turn.text()));
		if (method == "remove")
			turn.remove();
		turn.answer(std::to_string(count));
	}
};

struct Word {
	std::string text = "none";

	void operator()(Turn &turn)
	{
		if (turn.method() == "set")
			text = turn.text();
	}
	std::string save() const
	{
		return text;
	}
	void load(std::string_view state)
	{
		text = state;
	}
};

template <class F> static std::string error_of(int code, F function)
{
	try {
		function();
	} catch (const petalith::Error &error) {
		CHECK(error.code().value() == code);
		return error.what();
	}
	std::cerr << "actors.cc: expected an error\n";
	std::exit(1);
}

static void await(const Actors &shop, const std::string &count,
		  const std::string &actor = "counter/a")
{
	while (shop.ask(actor, "get") != count)
		continue;
}

static void check_lookups(const Actors &shop)
{
	shop.add<Word>("word");
	shop.ask("word/a", "get");
	CHECK(shop.ask("counter/b", "get") == "10");
	CHECK(!shop.state("word/a") && !shop.state("counter/b"));
	shop.ask("word/a", "set", "");
	CHECK(shop.state("word/a") == "");
	shop.ask("counter/b", "touch");
	CHECK(shop.ask("counter/b", "get") == "10" && shop.state("counter/b"));
}

/* Returns what the function has printed on stderr. */
template <class F> static std::string printed_by(F function)
{
	std::FILE *file = std::tmpfile();
	const int saved = dup(2);
	char text[1000];

	dup2(fileno(file), 2);
	function();
	dup2(saved, 2);
	close(saved);
	CHECK(std::fseek(file, 0, SEEK_SET) == 0);
	const std::size_t length = std::fread(text, 1, sizeof(text), file);

	std::fclose(file);
	return { text, length };
}

static void check_errors(const Actors &shop)
{
	petalith::actors::Kind kind;

	kind.retry = PETAL_RETRY_ERRORS;
	kind.timeout = 30s;
	shop.add(
		"flaky",
		[&shop](Turn &turn) {
			if (turn.method() == "stray")
				(void)shop.start_send("counter/b", "get");
			else if (turn.method() == "no")
				throw petalith::actors::Reject("not today");
			else if (turn->tries == 1)
				throw std::logic_error("a\nbug");
			turn.answer(std::to_string(turn->tries));
		},
		kind);
	CHECK(printed_by([&] { CHECK(shop.ask("flaky/a", "run") == "2"); }) ==
	      "petalith: 'flaky/a' has failed in 'run': a?bug\n");
	CHECK(printed_by([&] {
		      CHECK(error_of(EREMOTEIO, [&] {
				    shop.ask("flaky/a", "no");
			    }) == "not today");
	      }).empty());
	CHECK(printed_by([&] {
		      shop.ask("flaky/a", "stray");
	      }).find("'flaky/a' calls 'counter/b' outside") !=
	      std::string::npos);
	CHECK(printed_by([&] { shop.ask("flaky/a", "stray"); }).empty());
}

struct Order {
	int rounds = 0, pokes = 0;

	void operator()(Turn &turn)
	{
		if (turn.method() == "poke") {
			pokes++;
			return;
		}
		try {
			petalith::actors::Step first =
				turn.start("counter/w", "add", 1L);
			std::string text(turn.call("counter/w", "add", 2L));

			text += turn.wait(first);
			rounds++;
			text += turn.until([&] { return pokes == 2; }, 720h)
					? " poked "
					: " late ";
			rounds++;
			text += turn.once("draw", [] {
				return std::to_string(++effects);
			});
			turn.sleep(1h);
			if (turn.text() == "refuse")
				turn.once("pay", [] {
					petalith::actors::Reject error(
						"declined");

					error.fields = R"({"code":51})";
					throw error;
				});
			turn.answer(text + " " + std::to_string(rounds) +
				    std::to_string(pokes));
		} catch (const petalith::actors::Reject &) {
			rounds = -1;
			turn.put("undone", turn.name());
			throw;
		}
	}
	static inline int effects;
};

static void check_workflows(const char *address, int runs)
{
	petalith::actors::Options options;

	options.timeout = petalith::forever;
	const Actors shop(address, options);

	Order::effects = 0;
	shop.add<Counter>("counter");
	shop.add<Order>("order");
	shop.send("order/1", "place", "", "id");
	shop.send("order/1", "poke");
	shop.advance(700h);
	shop.send("order/1", "poke");
	CHECK(shop.ask("order/1", "place", "", "id") ==
	      "1311 poked " + std::to_string(runs) + " 22");
	CHECK(shop.ask("order/2", "place") ==
	      "1614 late " + std::to_string(2 * runs) + " 20");
	try {
		shop.ask("order/3", "place", "refuse");
		CHECK(false);
	} catch (const petalith::actors::Failure &error) {
		CHECK(error.cause == PETAL_CAUSE_REJECTED &&
		      error.fields == R"({"code":51})");
	}
	CHECK(shop.state("order/3")->front() == -1 &&
	      shop.take("undone") == "3");
	shop.send("order/4", "place");
	shop.cancel("order/4");
	CHECK(shop.take("undone") == "4" && !shop.take("undone") &&
	      !shop.take("dead"));
}

int main()
try {
	const std::string ring = "cpp-actors-" + std::to_string(getpid());
	petalith::actors::Kind second;

	alarm(240);
	check_workflows("memory:", 1);
	check_workflows("memory:twice", 2);
	{
		Actors shop(ring);

		shop.add<Counter>("counter");
		petalith::actors::Kind listed;

		listed.methods = { "put", "get" };
		shop.add(
			"nested", [&](Turn &) { shop.ask("counter/a", "get"); },
			listed);
		CHECK(error_of(EREMOTEIO, [&] {
			      shop.ask("nested/a", "other");
		      }) == "no worker knows the method 'other'");
		CHECK(!shop.state("counter/a"));
		auto one = shop.start_ask("counter/a", "add", 1L);
		auto two = shop.start_ask("counter/a", "add", 2L, "once");

		CHECK(two.get() == "13" && one.get() == "11");
		CHECK(shop.ask("counter/a", "add", 2L, "once") == "13");
		CHECK(error_of(EREMOTEIO, [&] {
			      shop.ask("counter/a", "fail");
		      }) == "100% wrong");
		error_of(EREMOTEIO, [&] { shop.ask("counter/a", "add", "x"); });
		error_of(EREMOTEIO, [&] { shop.ask("nested/a", "get"); });
		CHECK(error_of(EREMOTEIO, [&] {
			      shop.ask("counter/a", "typo");
		      }) == "no worker knows the method 'typo'");
		error_of(EINVAL, [&] { shop.send("no name", "get"); });
		const auto start = std::chrono::steady_clock::now();
		CHECK(shop.ask("counter/a", "retry") == "13");
		CHECK(std::chrono::steady_clock::now() - start >= retry_pause);
		shop.send("counter/a", "later");
		await(shop, "18");
		shop.send("counter/a", "fetch");
		await(shop, "1000");
		CHECK(shop.state("counter/a").value_or("").size() ==
		      sizeof(Counter));
		check_lookups(shop);
		check_errors(shop);
		shop.send("counter/c", "each");
		await(shop, "312", "counter/c");
		shop.ask("counter/other", "add", 1L);
		shop.ask("counter/other", "remove");
		CHECK(!shop.state("counter/other"));
		shop.stop();
		shop.serve();
	}
	Actors shop(ring);

	second.version = 1;
	second.convert = [](std::string_view state, std::uint32_t version) {
		return std::to_string(state.size()) + "v" +
		       std::to_string(version);
	};
	shop.add(
		"counter", [](Turn &turn) { turn.answer(turn.state()); },
		second);
	CHECK(shop.ask("counter/a", "get") == "8v0");
	CHECK(shop.ask("counter/a", "get") == "8v0");
} catch (const std::exception &error) {
	std::cerr << "actors.cc: " << error.what() << '\n';
	return 1;
}
