// SPDX-License-Identifier: Apache-2.0
// The end of the pipeline of camera.c: prints each frame's number, its spot, and its pixels' sum.
#include <algorithm>
#include <iostream>
#include <numeric>

#include <petalith.hpp>

struct Frame {
	std::uint64_t number;
	std::uint8_t pixels[480 * 640];
};

int main()
try {
	petalith::Receiver spots("spots");

	for (auto &message : spots) {
		const auto &frame =
			message.as<Frame>(); // still in the camera's memory
		auto begin = std::begin(frame.pixels),
		     end = std::end(frame.pixels);
		auto spot = std::find(begin, end, 255) - begin;

		std::cout << frame.number << ' ' << spot % 640 << ' '
			  << spot / 640 << ' '
			  << std::accumulate(begin, end, 0L) << std::endl;
	}
} catch (const petalith::Error &error) {
	std::cerr << "sink: " << error.what() << '\n';
	return 1;
}
