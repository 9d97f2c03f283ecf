// SPDX-License-Identifier: Apache-2.0
// The C++ program of languages.py, which describes what a peer does.
#include <fstream>
#include <iostream>

#include <petalith.hpp>

namespace
{

std::string say_and_wait(const char *word)
{
	std::string line;

	std::cout << word << std::endl;
	std::getline(std::cin, line);
	return line;
}

template <class Role> void write(Role channel)
{
	for (std::string path; !(path = say_and_wait("ready")).empty();) {
		std::ifstream file(path, std::ios::ate);
		std::streamsize size = file.tellg();
		auto claim = channel.claim(static_cast<std::size_t>(size));

		file.seekg(0).read(reinterpret_cast<char *>(claim.data()),
				   size);
		say_and_wait("filled");
		if constexpr (std::is_same_v<Role, petalith::Caller>) {
			auto answer = channel.call(claim);

			std::ofstream(path) << answer.text();
		} else {
			channel.send(claim);
		}
	}
}

template <class Role> void read(Role channel)
{
	for (std::string path; !(path = say_and_wait("ready")).empty();) {
		auto message = channel.next();

		std::ofstream(path) << message.text();
		say_and_wait(message.again() ? "again" : "new");
		if constexpr (std::is_same_v<Role, petalith::Server>)
			message.reply(message);
	}
}

} // namespace

int main(int argc, char **argv)
try {
	if (argc != 3)
		return 2;
	const std::string role = argv[1], name = argv[2];
	petalith::Options together;

	together.shared = together.lossless = true;
	if (role == "Sender")
		write(petalith::Sender(name));
	else if (role == "Publisher")
		write(petalith::Publisher(name, together));
	else if (role == "Caller")
		write(petalith::Caller(name));
	else if (role == "Receiver")
		read(petalith::Receiver(name));
	else if (role == "Subscriber")
		read(petalith::Subscriber(name));
	else
		read(petalith::Server(name));
} catch (const std::exception &error) {
	std::cerr << "peer: " << error.what() << '\n';
	return 1;
}
