/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETALITH_ACTORS_HPP
#define PETALITH_ACTORS_HPP

/**
 * DOC: petalith_actors.hpp - durable actors for C++17
 *
 *    using namespace petalith::actors;
 *
 *    struct Counter {
 *            long count = 0;
 *            void operator()(Turn &turn) { turn.answer(std::to_string(++count)); }
 *    };
 *
 *    Actors shop("shop");
 *    shop.add<Counter>("counter");
 *    shop.serve();                                   // in the workers
 *    std::cout << shop.ask("counter/door", "add");   // in any program
 *
 * actors/turn.h and actors/durable.h describe the guarantees and all errors. A failed call throws
 * petalith::Error. If the actor's handler has failed, that is a Failure with the code EREMOTEIO.
 *
 * An exception that leaves a handler fails the turn, whose state and messages are dropped. Reject
 * ends the message, and Retry gets it again after a pause. Any exception but these and
 * UnknownMethod is printed on stderr. A waiting program gets its what(), and otherwise the message
 * is tried again.
 *
 * Threads: only one thread at a time may use a handle and its pending calls, except for stop(). A
 * handler must not wait for its own handle, and gets EDEADLK if it tries. Since 0.4.0.
 */

#include <petalith_queues.hpp>

#include <cstdio>
#include <functional>
#include <list>
#include <optional>
#include <stdexcept>
#include <utility>
#include <vector>

#include "fabric/actors.h"

namespace petalith::actors
{

using Options = queues::Options;

/** Thrown by a handler: drop the results, and try the message again. This counts as a try. */
struct Retry {
	/* The pause; by default that of petal_turn_retry(). */
	std::optional<Timeout> after = std::nullopt;
};

/** Thrown by a handler: the message waits for a worker with newer code, as after -ENOSYS. */
struct UnknownMethod {
};

/** Thrown by a handler: refuse the message for good. The asker gets the text. Since 0.5.0. */
struct Reject : std::runtime_error {
	using std::runtime_error::runtime_error;
	std::string type, fields; /* as in struct petal_failure. Since 0.6.0 */
};

/** The error of an actor's turn, as struct petal_failure has it. Since 0.6.0. */
struct Failure : Error {
	using Error::Error;
	petal_cause cause = PETAL_CAUSE_REJECTED;
	std::string type, fields;
};

/** A request that has left, for Turn::wait() in the same handler. Since 0.6.0. */
struct [[nodiscard]] Step {
	petal_step raw{};
};

namespace detail
{

/* Ends the turn of a workflow. */
struct Waits {
};

} // namespace detail

/** The settings of a kind. struct petal_kind describes them, and 0 means the default. */
struct Kind {
	std::uint32_t version = 0;
	/* Returns the state for a stored one of an earlier version. */
	std::function<std::string(std::string_view state, std::uint32_t version)>
		convert{};
	Timeout lease = no_wait;
	std::uint32_t tries = 0;
	std::uint32_t in_flight = 0;
	/* If there are any, messages with other methods wait for newer workers, without a run. */
	std::vector<std::string> methods{};
	Timeout timeout = no_wait;
	/* With PETAL_RETRY_ERRORS, a waiting program gets another try instead of an exception. */
	petal_retry retry = PETAL_RETRY_TRANSIENT;
};

/** One message for one actor. All its effects are stored together after the handler, or none. */
class Turn
{
public:
	explicit Turn(petal_turn *raw) noexcept : raw_(raw)
	{
	}
	Turn(const Turn &) = delete;
	Turn &operator=(const Turn &) = delete;

	/** The other fields, such as from, tries, is_new, and the error and the tag of a reply. */
	const petal_turn *operator->() const noexcept
	{
		return raw_;
	}
	/** The NAME of KIND/NAME. */
	std::string_view name() const noexcept
	{
		return raw_->name;
	}
	std::string_view method() const noexcept
	{
		return raw_->method;
	}
	std::string_view text() const noexcept
	{
		return { static_cast<const char *>(raw_->bytes), raw_->length };
	}
	/** A copy of the message as a value of this type. Throws EBADMSG for another size. */
	template <class T> T as() const
	{
		T value;

		petalith::detail::check_type<T>(raw_->length);
		std::memcpy(&value, raw_->bytes, sizeof(value));
		return value;
	}
	/** The stored bytes, until the next save(); empty for a new actor. */
	std::string_view state() const noexcept
	{
		return { static_cast<const char *>(raw_->state),
			 raw_->state_length };
	}

	/** Whether the turn has sent a message or set a timer. Since 0.5.0. */
	bool has_effects() const noexcept
	{
		return petal_turn_has_effects(raw_);
	}

	/* If the library refuses one of these, the turn fails with its sentence. */

	void save(Bytes state) noexcept
	{
		petal_turn_save(raw_, state.data(), state.size());
	}
	void answer(Bytes bytes) noexcept
	{
		petal_turn_answer(raw_, bytes.data(), bytes.size());
	}
	void send(const std::string &to, const std::string &method,
		  Bytes bytes = "")
	{
		petal_turn_send(raw_, c(to), c(method), bytes.data(),
				bytes.size());
	}
	/** As send(). The answer or the error comes in a later turn, with the method @then. */
	void ask(const std::string &to, const std::string &method, Bytes bytes,
		 const std::string &then, std::uint64_t tag = 0)
	{
		petal_turn_ask(raw_, c(to), c(method), bytes.data(),
			       bytes.size(), c(then), tag);
	}
	/** Puts a message into a plain queue of the ring. */
	void put(const std::string &queue, Bytes bytes)
	{
		petal_turn_put(raw_, c(queue), bytes.data(), bytes.size());
	}
	/** Sets or replaces the durable timer of a method. */
	void timer(const std::string &method, Timeout after, Bytes bytes = "")
	{
		petal_turn_timer(raw_, c(method), after.ns(), bytes.data(),
				 bytes.size());
	}
	/** Sets or replaces a timer with a name of its own, so that a method can have many. */
	void schedule(const std::string &name, const std::string &method,
		      Timeout after, Bytes bytes = "")
	{
		petal_turn_schedule(raw_, c(name), c(method), after.ns(), 0,
				    bytes.data(), bytes.size());
	}
	/** As schedule(), but the timer fires after each period, also after a rejection. */
	void every(const std::string &name, const std::string &method,
		   Timeout period, Bytes bytes = "")
	{
		/* The library refuses 1 ns, whereas 0 would mean once. */
		petal_turn_schedule(raw_, c(name), c(method), period.ns(),
				    period.ns() + (period.ns() == 0),
				    bytes.data(), bytes.size());
	}
	/** Cancels a timer. That of timer() has the name of its method. */
	void cancel(const std::string &name)
	{
		timer(name, forever);
	}
	/** Deletes the actor's state and timers at the end of the turn. */
	void remove() noexcept
	{
		petal_turn_delete(raw_);
	}
	/** Lets the turn take so long from now on. Throws ESTALE if it is too late. */
	void extend(Timeout lease)
	{
		if (const int err = petal_turn_extend(raw_, lease.ns()))
			throw Error(-err, petal_strerror(err));
	}

	/*
	 * The steps of a workflow (actors/step.h). One that has to wait ends the turn by an
	 * exception, which `catch (...)` must throw again. One that has failed or was cancelled
	 * throws Reject. After each step, state() and the object of add<T>() show what other turns
	 * have changed. Since 0.6.0.
	 */

	/** Sends a request, which overlaps with later steps. */
	Step start(const std::string &to, const std::string &method,
		   Bytes bytes = "")
	{
		return begin(PETAL_STEP_ASK, to, 0, method, bytes);
	}
	/** Waits for its reply, which is valid until the end of the turn. */
	std::string_view wait(Step &step)
	{
		follow(step, petal_turn_step(raw_, &step.raw));
		return result_of(step);
	}
	/** Asks an actor, and waits for its reply. */
	std::string_view call(const std::string &to, const std::string &method,
			      Bytes bytes = "")
	{
		Step step = start(to, method, bytes);

		return wait(step);
	}
	void sleep(Timeout length)
	{
		Step step = begin(PETAL_STEP_SLEEP, {}, length.ns());

		wait(step);
	}
	/** Waits until other messages have made condition() true. False: the timeout came first. */
	template <class F> bool until(F &&condition, Timeout timeout = forever)
	{
		Step step = begin(PETAL_STEP_UNTIL, {},
				  timeout.ns() + (timeout.ns() == 0));

		if (follow(step, petal_turn_step(raw_, &step.raw)))
			settle(step, condition() ? 0 : -EAGAIN);
		return step.raw.is_true;
	}
	/** Stores the bytes that effect() returns, or its Reject. Let other exceptions pass. */
	template <class F>
	std::string_view once(const std::string &name, F &&effect)
	{
		Step step = begin(PETAL_STEP_ONCE, name, 0);
		std::string result;
		int err = 0;

		if (!follow(step, petal_turn_step(raw_, &step.raw)))
			return result_of(step);
		try {
			if constexpr (std::is_void_v<decltype(effect())>)
				effect();
			else
				result = effect();
		} catch (const Reject &error) {
			err = reject(error);
		}
		settle(step, err, result);
		return result_of(step);
	}
	/** Guards new steps: false in a workflow that has passed this place without the change. */
	bool since(const std::string &change)
	{
		return begin(PETAL_STEP_SINCE, change, 0).raw.is_true;
	}

	/* For this header: the two directions between the state and the object of add<T>(). */
	std::function<void()> load_object, store_object;

	int reject(const Reject &error) noexcept
	{
		petal_turn_describe(raw_, error.type.c_str(),
				    error.fields.c_str());
		return petal_turn_fail(raw_, "%s", error.what());
	}

private:
	Step begin(petal_step_type type, const std::string &name,
		   std::uint64_t after_ns, const std::string &method = {},
		   Bytes bytes = "")
	{
		Step step;

		step.raw.size = sizeof(step.raw);
		step.raw.type = type;
		step.raw.name = c(name);
		step.raw.method = c(method);
		step.raw.bytes = bytes.data();
		step.raw.length = bytes.size();
		step.raw.after_ns = after_ns;
		follow(step, petal_turn_start(raw_, &step.raw));
		return step;
	}
	void settle(Step &step, int result, Bytes bytes = "")
	{
		follow(step, petal_turn_settle(raw_, &step.raw, result,
					       bytes.data(), bytes.size()));
	}
	static std::string_view result_of(const Step &step) noexcept
	{
		return { static_cast<const char *>(step.raw.result),
			 step.raw.result_length };
	}
	/* Returns whether the step is due. After a refusal, the library knows the reason. */
	bool follow(const Step &step, int outcome)
	{
		if (step.raw.has_state && load_object)
			load_object();
		if (outcome == 0 || outcome == PETAL_STEP_DUE)
			return outcome != 0;
		if (outcome == -EREMOTEIO && step.raw.is_done) {
			Reject error(step.raw.failure.text);

			error.type = step.raw.failure.type;
			error.fields = step.raw.failure.fields;
			throw error;
		}
		/* The destructors that run next must not change the state. */
		if (const auto store = std::exchange(store_object, nullptr))
			store();
		throw detail::Waits();
	}
	static const char *c(const std::string &text)
	{
		return petalith::detail::c_text(text);
	}

	petal_turn *raw_;
};

namespace detail
{

struct Open;

struct Handler {
	Open *open;
	std::function<void(Turn &)> handle;
	Kind kind;
};

struct Open {
	petal_durable *durable = nullptr;
	Timeout timeout = forever;
	std::list<Handler> handlers;
	bool is_in_handler = false;

	Open() = default;
	Open(const Open &) = delete;
	Open &operator=(const Open &) = delete;
	~Open()
	{
		petal_durable_close(durable);
	}
	int check(int err) const
	{
		if (err < 0 && err != -EINTR)
			throw Error(-err, petal_durable_why(durable));
		return err;
	}
	petal_durable *for_waiting() const
	{
		if (is_in_handler)
			throw Error(
				EDEADLK,
				"a handler must not wait, expected Turn::send() or Turn::ask()");
		return durable;
	}
};

/* Unlike -EREMOTEIO, the result is no rejection. */
inline int fail_unexpectedly(petal_turn *raw, const char *what) noexcept
{
	std::string text;

	try {
		text = what;
	} catch (const std::bad_alloc &) {
		return -ENOMEM;
	}
	petal_turn_fail(raw, "%s", what);
	/* The text may quote a message, so it must not control a terminal. */
	for (char &c : text)
		c = static_cast<unsigned char>(c) < ' ' ? '?' : c;
	std::fprintf(stderr, "petalith: '%s' has failed in '%s': %s\n",
		     raw->actor, raw->method, text.c_str());
	return -EIO;
}

template <bool converts> int run(petal_turn *raw) noexcept
{
	Handler &handler = *static_cast<Handler *>(raw->context);
	Turn turn(raw);
	const bool was_in_handler =
		std::exchange(handler.open->is_in_handler, true);
	int err = 0;

	try {
		if constexpr (converts)
			turn.save(handler.kind.convert(turn.state(),
						       raw->version));
		else
			handler.handle(turn);
	} catch (const Retry &retry) {
		err = retry.after ? petal_turn_retry(raw, retry.after->ns())
				  : -EAGAIN;
	} catch (const UnknownMethod &) {
		err = -ENOSYS;
	} catch (const Reject &error) {
		err = turn.reject(error);
	} catch (const Waits &) {
		err = 0;
	} catch (const std::exception &error) {
		err = fail_unexpectedly(raw, error.what());
	} catch (...) {
		err = fail_unexpectedly(raw,
					"the handler has thrown an exception");
	}
	handler.open->is_in_handler = was_in_handler;
	return err;
}

inline int check_method(petal_turn *raw) noexcept
{
	for (const auto &method :
	     static_cast<Handler *>(raw->context)->kind.methods) {
		if (method == raw->method)
			return 0;
	}
	return -ENOSYS;
}

template <class T, class = void> constexpr bool has_save = false;
template <class T>
constexpr bool has_save<T, std::void_t<decltype(std::declval<T &>().save())>> =
	true;

inline bool is_same(Bytes one, Bytes other) noexcept
{
	return one.size() == other.size() &&
	       (one.size() == 0 ||
		std::memcmp(one.data(), other.data(), one.size()) == 0);
}

/* Whether the next turn would begin with this state anyway. T{} may be random, or incomplete. */
template <class T> bool is_initial(Bytes state) noexcept
{
	try {
		T fresh{};

		if constexpr (has_save<T>)
			return is_same(state, fresh.save());
		else
			return !std::has_unique_object_representations_v<T> ||
			       is_same(state, { &fresh, sizeof(T) });
	} catch (...) {
		return false;
	}
}

/* A lookup stores no actor. */
template <class T> void keep(Turn &turn, Bytes state, bool has_changed = false)
{
	if (!turn->is_new || has_changed || turn.has_effects() ||
	    !is_initial<T>(state))
		turn.save(state);
}

template <class T> void load(const Turn &turn, T &actor)
{
	const std::string_view stored = turn.state();

	if constexpr (has_save<T>) {
		actor.load(stored);
	} else {
		static_assert(
			std::is_trivially_copyable_v<T>,
			"expected a trivially copyable class, or save() and load()");
		if (stored.size() != sizeof(T))
			throw Error(EBADMSG,
				    "the state has " +
					    std::to_string(stored.size()) +
					    " bytes, expected " +
					    std::to_string(sizeof(T)) +
					    ", or a new version with convert");
		std::memcpy(&actor, stored.data(), stored.size());
	}
}

template <class T> void run_class(Turn &turn)
{
	/* Two objects may differ in their padding, so this is the same one. */
	std::string before;
	T actor{};

	if (!turn->is_new)
		load(turn, actor);
	else if constexpr (!has_save<T>)
		before.assign(reinterpret_cast<const char *>(&actor),
			      sizeof(T));
	const auto store = [&] {
		if constexpr (has_save<T>)
			keep<T>(turn, actor.save());
		else
			keep<T>(turn, { &actor, sizeof(T) },
				!is_same(before, { &actor, sizeof(T) }));
	};

	turn.load_object = [&] { load(turn, actor); };
	turn.store_object = std::cref(store);
	try {
		actor(turn);
	} catch (const Reject &) {
		if (turn->workflow != 0 && turn.store_object)
			store();
		throw;
	}
	if (turn.store_object)
		store();
}

/* It owns itself while it is in flight. */
struct Call {
	petal_durable_call raw{};
	std::shared_ptr<Call> self;
	std::string text; /* the answer, a state, or the sentence of a failure */
	std::exception_ptr failure;
	bool lacks_memory = false;

	void keep(const void *bytes, std::size_t size) noexcept
	{
		try {
			if (size > 0)
				text.assign(static_cast<const char *>(bytes),
					    size);
		} catch (const std::bad_alloc &) {
			lacks_memory = true;
		}
	}
	static void each(petal_durable_call *raw,
			 const petal_durable_actor *actor) noexcept
	{
		static_cast<Call *>(raw->context)
			->keep(actor->state, actor->state_length);
	}
	static void done(petal_durable_call *raw) noexcept
	{
		const auto call =
			std::move(static_cast<Call *>(raw->context)->self);
		const char *why = raw->why != nullptr
					  ? raw->why
					  : petal_strerror(raw->result);

		if (raw->result < 0)
			call->keep(why, std::strlen(why));
		else
			call->keep(raw->answer, raw->answer_length);
		if (raw->failure == nullptr)
			return;
		try {
			Failure failure(-raw->result, why);

			failure.cause = raw->failure->cause;
			failure.type = raw->failure->type;
			failure.fields = raw->failure->fields;
			call->failure =
				std::make_exception_ptr(std::move(failure));
		} catch (const std::bad_alloc &) {
			call->lacks_memory = true;
		}
	}
};

} // namespace detail

/** A call in flight, like a std::future. Its handle sends it at the next wait or step(). */
class [[nodiscard]] Pending
{
public:
	Pending(std::shared_ptr<detail::Open> open,
		std::shared_ptr<detail::Call> call) noexcept
	    : open_(std::move(open)), call_(std::move(call))
	{
	}
	Pending(Pending &&) noexcept = default;
	Pending &operator=(Pending &&) noexcept = default;

	/** Whether an earlier wait or step has brought the result. */
	bool ready() const noexcept
	{
		return call_ && !call_->self;
	}
	/** Waits for the answer, once. Other calls and turns of the handle go on meanwhile. */
	std::string get()
	{
		if (!call_)
			throw Error(EINVAL, "the result was taken already");
		while (call_->self) {
			const int err = petal_durable_step(open_->for_waiting(),
							   PETAL_CLOCK_NEVER);

			if (call_->self)
				open_->check(err);
		}
		const auto call = std::move(call_);

		if (call->lacks_memory)
			throw std::bad_alloc();
		if (call->failure)
			std::rethrow_exception(call->failure);
		if (call->raw.result < 0)
			throw Error(-call->raw.result, call->text);
		return std::move(call->text);
	}

private:
	std::shared_ptr<detail::Open> open_;
	std::shared_ptr<detail::Call> call_;
};

/** The durable actors of one ring. Copies share the handle. An actor is named KIND/NAME. */
class Actors
{
public:
	/** Notes where a ring is: petal://HOST,HOST/RING, RING@DIR, RING, or memory: for tests. */
	explicit Actors(const std::string &address, const Options &options = {})
	{
		using petalith::detail::c_path;
		petal_client_options client{};
		petal_durable_options raw{};

		client.size = sizeof(client);
		client.key_id = c_path(options.key_id);
		client.key_secret = c_path(options.key_secret);
		client.ca_file = c_path(options.ca_file);
		client.level = options.level;
		raw.size = sizeof(raw);
		raw.client = &client;
		open_->timeout = options.timeout;
		if (const int err = petal_durable_open(
			    petalith::detail::c_text(address), &raw,
			    &open_->durable))
			throw Error(-err,
				    open_->durable
					    ? petal_durable_why(open_->durable)
					    : petal_strerror(err));
	}

	/** Serves a kind by a function, which uses Turn::state() and Turn::save(). */
	void add(const std::string &name, std::function<void(Turn &)> handle,
		 Kind kind = {}) const
	{
		petal_kind raw{};

		raw.size = sizeof(raw);
		raw.name = petalith::detail::c_text(name);
		raw.handle = detail::run<false>;
		raw.version = kind.version;
		raw.convert = kind.convert ? detail::run<true> : nullptr;
		raw.lease_ns = kind.lease.ns();
		raw.timeout_ns = kind.timeout.ns();
		raw.retry = kind.retry;
		raw.tries = kind.tries;
		raw.in_flight = kind.in_flight;
		raw.check = kind.methods.empty() ? nullptr
						 : detail::check_method;
		open_->handlers.push_back(
			{ open_.get(), std::move(handle), std::move(kind) });
		raw.context = &open_->handlers.back();
		const int err = petal_durable_add(open_->durable, &raw);

		if (err < 0)
			open_->handlers.pop_back();
		open_->check(err);
	}
	/**
	 * Serves a kind by a class with operator()(Turn &), whose object is the state. A new actor
	 * is T{}. It is stored as it is in memory, unless T has save() and load(std::string_view).
	 */
	template <class T>
	void add(const std::string &name, Kind kind = {}) const
	{
		add(name, detail::run_class<T>, std::move(kind));
	}
	/** Runs turns until stop(), SIGTERM or SIGINT. */
	void serve() const
	{
		open_->check(petal_durable_serve(open_->for_waiting()));
	}
	/** For any thread, and for signal handlers. */
	void stop() const noexcept
	{
		petal_durable_stop(open_->durable);
	}

	/** Waits until the ring has the message. A repeated message with an @id has no effect. */
	void send(const std::string &to, const std::string &method,
		  Bytes bytes = "", const std::string &id = {}) const
	{
		open_->for_waiting();
		start_send(to, method, bytes, id).get();
	}
	/** Waits for the actor's answer. */
	std::string ask(const std::string &to, const std::string &method,
			Bytes bytes = "", const std::string &id = {}) const
	{
		open_->for_waiting();
		return start_ask(to, method, bytes, id).get();
	}
	Pending start_send(const std::string &to, const std::string &method,
			   Bytes bytes = "", const std::string &id = {}) const
	{
		return start(PETAL_DURABLE_SEND, to, method, bytes, id);
	}
	Pending start_ask(const std::string &to, const std::string &method,
			  Bytes bytes = "", const std::string &id = {}) const
	{
		return start(PETAL_DURABLE_ASK, to, method, bytes, id);
	}
	/** The stored state of an actor, without a turn; empty if there is no such actor. */
	std::optional<std::string> state(const std::string &actor) const
	{
		try {
			return start(PETAL_DURABLE_READ, actor, {}, "", {})
				.get();
		} catch (const Error &error) {
			if (error.code().value() != ENOENT)
				throw;
			return std::nullopt;
		}
	}

	/** Cancels the actor's workflows: the step that each one awaits fails. This is a send. */
	void cancel(const std::string &actor) const
	{
		start(PETAL_DURABLE_CANCEL, actor, {}, "", {}).get();
	}

	/** For the address memory: lets time pass, so that timers fire and retries run. */
	void advance(Timeout length) const
	{
		open_->check(petal_durable_advance(open_->for_waiting(),
						   length.ns()));
	}
	/** For the address memory: removes the first message of a plain queue. */
	std::optional<std::string> take(const std::string &queue) const
	{
		const void *bytes = nullptr;
		const int length = petal_durable_take(open_->durable,
						      queue.c_str(), &bytes);

		if (length == -ENOENT)
			return std::nullopt;
		return std::string(
			static_cast<const char *>(bytes),
			static_cast<std::size_t>(open_->check(length)));
	}

	/** A descriptor for epoll. Call step() when it is readable, and after an add or a start. */
	int fd() const noexcept
	{
		return petal_durable_fd(open_->durable);
	}
	/** Does what needs no wait. Returns false after stop(), when all turns are stored. */
	bool step() const
	{
		return open_->check(
			       petal_durable_step(open_->for_waiting(), 0)) !=
		       PETAL_DURABLE_STOPPED;
	}

private:
	Pending start(petal_durable_verb verb, const std::string &to,
		      const std::string &method, Bytes bytes,
		      const std::string &id) const
	{
		const auto call = std::make_shared<detail::Call>();
		petal_durable_call &raw = call->raw;

		raw.size = sizeof(raw);
		raw.verb = verb;
		raw.to = petalith::detail::c_text(to);
		raw.method = petalith::detail::c_text(method);
		raw.bytes = bytes.data();
		raw.length = bytes.size();
		raw.id = petalith::detail::c_path(id);
		raw.deadline_ns = queues::detail::deadline(open_->timeout);
		raw.done = detail::Call::done;
		raw.each = detail::Call::each;
		raw.context = call.get();
		open_->check(petal_durable_start(open_->durable, &raw));
		call->self = call;
		return { open_, call };
	}

	std::shared_ptr<detail::Open> open_ = std::make_shared<detail::Open>();
};

} // namespace petalith::actors

#endif
