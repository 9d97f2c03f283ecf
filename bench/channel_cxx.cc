// SPDX-License-Identifier: Apache-2.0
// The C++ leg of `petal bench channel`: the time of 1000 sends and 1000 receives in one thread.
// It does the same work as the leg in C, and prints the same line.
#include <array>
#include <cstdio>
#include <cstdlib>

#include <petalith.hpp>

namespace
{

using Clock = std::chrono::steady_clock;
using Payload = std::array<std::uint64_t, 8>;

std::vector<long long> measure(petalith::Sender &sender,
			       petalith::Receiver &receiver,
			       Clock::duration time)
{
	const auto end = Clock::now() + time;
	std::vector<long long> samples;
	Payload payload{};

	do {
		const auto begin = Clock::now();

		for (int i = 0; i < 1000; i++) {
			payload[0]++;
			if (!sender.send(payload, petalith::no_wait))
				throw std::runtime_error("the channel is full");
			auto message = receiver.next(petalith::no_wait);
			if (!message || message->as<Payload>()[0] != payload[0])
				throw std::runtime_error("a message is wrong");
		}
		samples.push_back(
			std::chrono::nanoseconds(Clock::now() - begin).count());
	} while (Clock::now() < end);
	std::sort(samples.begin(), samples.end());
	return samples;
}

} // namespace

int main(int argc, char **argv)
try {
	const std::chrono::milliseconds leg(argc == 2 ? std::atoi(argv[1]) : 0);

	if (leg.count() <= 0)
		throw std::runtime_error("expected a number of milliseconds");
	petalith::Sender sender("calls");
	petalith::Receiver receiver("calls");

	measure(sender, receiver, leg / 8);
	const auto samples = measure(sender, receiver, leg);
	const std::size_t count = samples.size();

	std::printf("%zu %lld %lld %lld %lld C++ %s\n", count,
		    samples[count / 2], samples[count * 99 / 100],
		    samples[count * 999 / 1000], samples.back(), __VERSION__);
} catch (const std::exception &error) {
	std::fprintf(stderr, "channel-cxx: %s\n", error.what());
	return 1;
}
