// SPDX-License-Identifier: Apache-2.0
// The C++ leg of `petal bench bindings`: see bindings.c.
#include <chrono>
#include <iostream>
#include <string>
#include <vector>

#include <petalith_actors.hpp>
#include <petalith_queues.hpp>

namespace
{

struct Cell {
	std::uint64_t count = 0;

	void operator()(petalith::actors::Turn &turn)
	{
		turn.answer(std::to_string(++count));
	}
};

template <typename Call> void measure(const char *count, Call call)
{
	std::vector<std::chrono::nanoseconds> times(std::stoul(count));

	for (auto &time : times) {
		const auto begin = std::chrono::steady_clock::now();

		call();
		time = std::chrono::steady_clock::now() - begin;
	}
	for (auto time : times)
		std::cout << time.count() << '\n';
}

} // namespace

int main(int argc, char **argv)
try {
	const std::string bytes(256, 'x');

	if (argc != 4)
		throw std::runtime_error(
			"expected put or ask, an address and a count");
	if (std::string(argv[1]) == "ask") {
		petalith::actors::Options options;

		options.level = PETAL_LEVEL_MEM2;
		petalith::actors::Actors cells(argv[2], options);

		cells.add<Cell>("cell");
		measure(argv[3], [&] { cells.ask("cell/one", "add", bytes); });
	} else {
		petalith::queues::Client client(argv[2]);
		auto jobs = client.queue("jobs");

		measure(argv[3], [&] { jobs.put(bytes); });
	}
} catch (const std::exception &error) {
	std::cerr << "bindings-cxx: " << error.what() << '\n';
	return 1;
}
