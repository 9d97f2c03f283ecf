/* SPDX-License-Identifier: Apache-2.0 */
/* The accounts of the proof bank, in C++: worker ADDRESS. worker.py is the model. */
#include <petalith_actors.hpp>

#include <cstdio>

using std::to_string;

struct Account {
	long count = 0, balance = 0, credited = 0;

	void load(std::string_view state)
	{
		if (std::sscanf(std::string(state).c_str(),
				R"({"count":%ld,"balance":%ld,"credited":%ld})",
				&count, &balance, &credited) != 3)
			throw std::runtime_error("the state is not valid");
	}
	std::string save() const
	{
		return R"({"count":)" + to_string(count) + R"(,"balance":)" +
		       to_string(balance) + R"(,"credited":)" +
		       to_string(credited) + "}";
	}
	std::string look() const
	{
		return "[" + to_string(count) + "," + to_string(balance) + "," +
		       to_string(credited) + R"(,"c++"])";
	}
	void operator()(petalith::actors::Turn &turn)
	{
		const std::string before = look(), text(turn.text());
		long to, amount;

		if (turn.method() == "credit") {
			balance += std::stol(text);
			credited += std::stol(text);
		} else if (std::sscanf(text.c_str(), "[%ld,%ld]", &to,
				       &amount) == 2) {
			count++;
			balance -= amount;
			turn.send("account/" + to_string(to), "credit",
				  to_string(amount));
		}
		if (balance < 0)
			throw std::runtime_error("ValueError: " + before);
		turn.answer(look());
	}
};

int main(int, char **argv)
{
	petalith::actors::Actors bank(argv[1]);
	petalith::actors::Kind kind;

	kind.lease = std::chrono::seconds(1);
	kind.tries = 1000;
	bank.add<Account>("account", kind);
	bank.serve();
}
