/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETALITH_QUEUES_HPP
#define PETALITH_QUEUES_HPP

/**
 * DOC: petalith_queues.hpp - the replicated queues of a cluster for C++17, from any host
 *
 *    petalith::queues::Client client("petal://a,b,c/shop");
 *    auto jobs = client.queue("jobs");
 *
 *    jobs.put("hello");
 *    while (auto message = jobs.take()) {
 *            std::cout << message->text() << std::endl;
 *            message->ack();
 *    }
 *
 * fabric/client.h describes what a client does, and all errors. This header adds ownership. A
 * failure throws petalith::Error. Its code is ESTALE if a lease has ended.
 *
 * Lifetime: queues, messages, loans and pending calls keep their connection open. A Message keeps
 * its bytes. If it is destroyed unfinished, as by an exception, the queue hands it out again a
 * second later. Only messages with its key wait for it, even if the client owns the queue.
 *
 * Threads: only one thread at a time may use a client and the objects that came from it.
 *
 * Since 0.3.0.
 */

#include <petalith.hpp>

#include <thread>

/* A function there has the name of a struct. */
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wshadow"
#include "fabric/client.h"
#pragma GCC diagnostic pop
#include "shm/clock.h"

namespace petalith::queues
{

/** Empty texts stand for $PETAL_KEY_ID, $PETAL_KEY_SECRET and $PETAL_CA_FILE. */
struct Options {
	std::string key_id{};
	std::string key_secret{};
	std::string ca_file{};
	/* The level for which puts and acknowledgements wait. NONE: the ring's least level. */
	petal_level level = PETAL_LEVEL_NONE;
	/* The time that each call may take, except for a take and a drain. */
	Timeout timeout = std::chrono::minutes(1);
	/* Reads have no times, and come from this host's copy: see PETAL_CLIENT_BARE. */
	bool bare = false;
};

/** The settings of a new ring. struct petal_spec describes them. */
struct Ring {
	std::vector<std::string> queues{};
	std::uint64_t size =
		0; /* bytes, a power of two; 0: it follows the work */
	Timeout lease = std::chrono::minutes(1);
	std::optional<std::uint64_t> known_ids{}; /* default: up to 16,384 */
	/* NONE: disk2 for a new ring, and any level for an existing one. */
	petal_level level = PETAL_LEVEL_NONE;
	std::uint64_t slots = PETAL_SPEC_SLOTS; /* since 0.4.0 */
	std::uint64_t shards = 1;               /* since 0.5.0 */
};

/** The files of a sealed queue: see petal_client_seal(). Empty: none. Since 0.4.0. */
struct Keys {
	std::string key_file{};
	std::string sign_file{};
	std::string signers_file{};
};

/** A message to put, from Queue::output(). struct petal_output describes the options. */
struct Output {
	std::uint32_t queue = 0;
	std::string data{};
	Timeout delay = no_wait;
	Timeout expires = no_wait; /* zero: never */
	std::uint64_t key = 0;
	std::uint64_t id = 0;
};

namespace detail
{

struct CloseView {
	void operator()(const petal_client_message *view) const noexcept
	{
		petal_client_view_close(view);
	}
};

using View = std::unique_ptr<const petal_client_message, CloseView>;

struct Taken {
	std::string data, name;
	std::uint32_t redelivered;
	std::uint64_t key;
	petal_receipt receipt;
	std::string originator;
	View view; /* has the bytes instead of @data */
};

inline petal_output raw_of(const Output &output)
{
	return { output.queue,
		 petalith::detail::length(output.data.size()),
		 output.data.data(),
		 output.delay.ns(),
		 output.expires.ns(),
		 false,
		 false,
		 nullptr,
		 output.key,
		 output.id };
}

inline std::uint64_t deadline(Timeout timeout) noexcept
{
	const std::uint64_t now = petal_clock_now_ns();

	return now + std::min(timeout.ns(), UINT64_MAX - now);
}

/* A call and all that it points to. It owns itself while it is under way. */
struct Call {
	struct petal_client_call raw{};
	petal_client *client;
	std::shared_ptr<Call> self;
	std::vector<petal_receipt> receipts;
	std::vector<Output> outputs;
	std::vector<petal_output> raw_outputs;
	std::string request,
		text; /* text: the answer, or the sentence of a failure */
	std::vector<Taken> taken;
	bool owns_messages = false; /* a failure gives them back */

	Call(petal_client *its_client, petal_client_verb verb, Timeout timeout)
	    : client(its_client)
	{
		raw.size = sizeof(raw);
		raw.verb = verb;
		raw.deadline_ns = deadline(timeout);
		raw.done = done;
		raw.context = this;
	}
	Call(const Call &) = delete;
	Call &operator=(const Call &) = delete;
	/* Gives back the messages that the program has never seen. */
	~Call()
	{
		for (const Taken &each : taken)
			give_back(client, each.receipt, no_wait);
	}

	static void done(struct petal_client_call *call) noexcept
	{
		const auto self =
			std::move(static_cast<Call *>(call->context)->self);
		const char *text = call->result < 0 ? call->why : call->answer;
		/* Such a take has only one message. */
		View view(call->result > 0 && (call->flags & PETAL_CLIENT_VIEW)
				  ? call->messages[0]
				  : nullptr);

		if (call->result < 0 && self->owns_messages) {
			for (const petal_receipt &each : self->receipts)
				give_back(self->client, each,
					  std::chrono::seconds(1));
		}
		PETALITH_TRY_
		{
			self->text = text == nullptr ? "" : text;
			for (int i = 0; call->verb == PETAL_CLIENT_TAKE &&
					i < call->result;
			     i++) {
				const petal_client_message &m =
					*call->messages[i];

				self->taken.push_back(
					{ { static_cast<const char *>(m.bytes),
					    view ? 0 : m.length },
					  m.name == nullptr ? "" : m.name,
					  m.redelivered,
					  m.key,
					  m.receipt,
					  m.originator == nullptr
						  ? ""
						  : m.originator,
					  std::move(view) });
			}
		}
		PETALITH_CATCH_(const std::bad_alloc &)
		{
			call->result = -ENOMEM;
		}
	}

	static void start(const std::shared_ptr<Call> &call)
	{
		using petalith::detail::length;
		struct petal_client_call &raw = call->raw;

		for (const Output &each : call->outputs)
			call->raw_outputs.push_back(raw_of(each));
		raw.outputs = call->raw_outputs.data();
		raw.output_count = length(call->raw_outputs.size());
		raw.receipts = call->receipts.data();
		raw.receipt_count = length(call->receipts.size());
		if (raw.verb == PETAL_CLIENT_ASK)
			raw.request = petalith::detail::c_text(call->request);
		if (const int err = petal_client_start(call->client, &raw))
			petalith::detail::refuse(
				-err, petal_client_why(call->client));
		call->self = call;
	}

	/* Returns false after a failure. The message then returns when its lease ends. */
	static bool give_back(petal_client *client,
			      const petal_receipt &receipt,
			      Timeout delay) noexcept
	{
		PETALITH_TRY_
		{
			const auto call = std::make_shared<Call>(
				client, PETAL_CLIENT_RELEASE,
				std::chrono::seconds(10));

			call->receipts.push_back(receipt);
			call->raw.for_ns = delay.ns();
			start(call);
			return true;
		}
		PETALITH_CATCH_(const std::exception &)
		{
			return false;
		}
	}
};

struct Open {
	petal_client *client = nullptr;
	std::string address;
	Timeout timeout = forever;

	Open() = default;
	Open(const Open &) = delete;
	Open &operator=(const Open &) = delete;
	~Open()
	{
		petal_client_close(client);
	}
	std::shared_ptr<Call> call(petal_client_verb verb) const
	{
		return std::make_shared<Call>(client, verb, timeout);
	}
};

/* A node reads no greater number. It refuses this limit with a sentence. */
inline std::uint64_t number(std::uint64_t value)
{
	return std::min<std::uint64_t>(value, INT64_MAX);
}

} // namespace detail

class Message;

/**
 * A call under way, like a std::future. Its client sends it at the next wait or step(). A take that
 * is destroyed gives its messages back. Other calls go on while the client is in use.
 */
template <class T> class [[nodiscard]] Pending
{
public:
	Pending(std::shared_ptr<detail::Open> open,
		std::shared_ptr<detail::Call> call)
	    : open_(std::move(open)), call_(std::move(call))
	{
		detail::Call::start(call_);
	}
	Pending(Pending &&) noexcept = default;
	Pending &operator=(Pending other) noexcept
	{
		std::swap(open_, other.open_);
		std::swap(call_, other.call_);
		return *this;
	}
	~Pending()
	{
		if (!call_ || call_->raw.verb != PETAL_CLIENT_TAKE)
			return;
		if (call_->self)
			petal_client_cancel(open_->client, &call_->raw);
		call_.reset();
		petal_client_step(open_->client, 0);
	}

	/** Whether an earlier wait or step has brought the result. */
	bool ready() const noexcept
	{
		return call_ && !call_->self;
	}
	/** Waits for the result, once. Other calls of the client go on meanwhile. */
	T get()
	{
		if (!call_)
			petalith::detail::refuse(
				EINVAL, "the result was taken already");
		const auto call = std::move(call_);

		while (call->self) {
			if (petal_client_step(open_->client, UINT64_MAX) ==
			    -EINVAL)
				petalith::detail::refuse(
					EINVAL,
					petal_client_why(open_->client));
		}
		if (call->raw.result < 0)
			petalith::detail::refuse(-call->raw.result, call->text);
		if constexpr (std::is_same_v<T, std::string>) {
			return std::move(call->text);
		} else if constexpr (!std::is_void_v<T>) {
			T messages;

			messages.reserve(call->taken.size());
			for (detail::Taken &each : call->taken)
				messages.emplace_back(open_, std::move(each));
			call->taken.clear();
			return messages;
		}
	}

private:
	std::shared_ptr<detail::Open> open_;
	std::shared_ptr<detail::Call> call_;
};

/** A message under a lease. Unless it is a view, its bytes stay right after it is finished. */
class Message
{
public:
	Message(std::shared_ptr<detail::Open> open,
		detail::Taken taken) noexcept
	    : open_(std::move(open)), taken_(std::move(taken))
	{
	}
	Message(Message &&) noexcept = default;
	Message &operator=(Message other) noexcept
	{
		std::swap(open_, other.open_);
		std::swap(taken_, other.taken_);
		return *this;
	}
	~Message()
	{
		if (open_ &&
		    detail::Call::give_back(open_->client, taken_.receipt,
					    std::chrono::seconds(1)))
			petal_client_step(open_->client, 0);
	}

	std::string_view text() const noexcept
	{
		if (!taken_.view)
			return taken_.data;
		return { static_cast<const char *>(taken_.view->bytes),
			 taken_.view->length };
	}
	const std::byte *data() const noexcept
	{
		return reinterpret_cast<const std::byte *>(text().data());
	}
	std::size_t size() const noexcept
	{
		return text().size();
	}
	/** Throws ESTALE if the ring may have overwritten what was read of a view. Since 0.5.0. */
	void check() const
	{
		if (taken_.view && petal_client_view_check(taken_.view.get()))
			petalith::detail::refuse(
				ESTALE, "the ring has reused the bytes of "
					"the message");
	}
	/** A copy of the bytes as a value of this type. Throws EBADMSG for another size. */
	template <class T> T as() const
	{
		T value;

		petalith::detail::check_type<T>(size());
		std::memcpy(&value, data(), sizeof(value));
		return value;
	}
	/** A text that is the same in each delivery, to recognize work that was done already. */
	const std::string &name() const noexcept
	{
		return taken_.name;
	}
	/** How often the message was handed out before. */
	std::uint32_t redelivered() const noexcept
	{
		return taken_.redelivered;
	}
	std::uint64_t key() const noexcept
	{
		return taken_.key;
	}
	/** The verified signer, if the queue has a file of signers; otherwise empty. */
	const std::string &originator() const noexcept
	{
		return taken_.originator;
	}

	/** Finishes the message. */
	void ack()
	{
		forward({});
	}
	/** Finishes the message and puts others, all or nothing. */
	void forward(std::vector<Output> outputs)
	{
		run(PETAL_CLIENT_FORWARD, no_wait, std::move(outputs));
		open_.reset();
	}
	/** Lets the lease last so long from now on. */
	void extend(Timeout lease)
	{
		run(PETAL_CLIENT_EXTEND, lease, {});
	}
	/** Gives the message back, to be handed out again after the delay. */
	void release(Timeout delay = no_wait)
	{
		run(PETAL_CLIENT_RELEASE, delay, {});
		open_.reset();
	}

private:
	friend class Client;

	const petal_receipt &receipt() const
	{
		if (!open_)
			petalith::detail::refuse(
				EINVAL,
				"the message was finished, released or moved");
		return taken_.receipt;
	}
	void run(petal_client_verb verb, Timeout time,
		 std::vector<Output> outputs)
	{
		const petal_receipt &its = receipt();
		auto call = open_->call(verb);

		call->receipts.push_back(its);
		call->outputs = std::move(outputs);
		call->raw.for_ns = time.ns();
		if (verb == PETAL_CLIENT_FORWARD)
			call->raw.flags = PETAL_CLIENT_BLOCKING;
		Pending<void>(open_, std::move(call)).get();
	}

	std::shared_ptr<detail::Open>
		open_; /* empty: the lease is not ours any more */
	detail::Taken taken_;
};

/**
 * Memory in the ring, from Queue::loan(). Fill it at once, and pass it to Queue::put(). Until then,
 * the client refuses other puts, acknowledgements and takes with EBUSY. Since 0.5.0.
 */
class Loan
{
public:
	Loan(Loan &&) noexcept = default;
	Loan &operator=(Loan other) noexcept
	{
		std::swap(open_, other.open_);
		std::swap(raw_, other.raw_);
		return *this;
	}
	~Loan()
	{
		if (open_)
			petal_client_drop_loan(open_->client);
	}

	std::byte *data() const
	{
		if (!open_)
			petalith::detail::refuse(EINVAL,
						 "the loan was put or moved");
		return static_cast<std::byte *>(const_cast<void *>(raw_.bytes));
	}
	std::size_t size() const noexcept
	{
		return open_ ? raw_.length : 0;
	}
	/** Makes the message shorter, which may cost a copy. A larger size changes nothing. */
	void shrink(std::size_t size) noexcept
	{
		if (size < raw_.length)
			raw_.length = static_cast<std::uint32_t>(size);
	}

private:
	friend class Queue;

	Loan(std::shared_ptr<detail::Open> open, const petal_output &raw)
	    : open_(std::move(open)), raw_(raw)
	{
		void *bytes;

		if (const int err =
			    petal_client_loan(open_->client, &raw_, &bytes))
			petalith::detail::refuse(
				-err, petal_client_why(open_->client));
		raw_.bytes = bytes;
	}

	std::shared_ptr<detail::Open> open_; /* empty: the loan has ended */
	petal_output raw_;
};

/** A message of a history. Since 0.4.0. */
struct Record {
	std::string data, name;
	std::chrono::system_clock::time_point time;
	std::uint64_t key;
	std::string originator;
};

/** A place in a history: its start, the name of a message, or a time. Since 0.4.0. */
struct Position {
	petal_position raw{};

	Position() = default;
	explicit Position(const std::string &name)
	{
		if (petal_position_of(petalith::detail::c_text(name), &raw) < 0)
			petalith::detail::refuse(
				EINVAL,
				"'" + name + "' is not the name of a message");
	}
	explicit Position(std::chrono::system_clock::time_point time)
	{
		const std::chrono::nanoseconds ns = time.time_since_epoch();

		raw.time_ns = ns.count() < 0
				      ? 0
				      : static_cast<std::uint64_t>(ns.count());
	}
};

/** A queue of a ring, from Client::queue(). With a lease of zero, the queue's own time counts. */
class Queue
{
public:
	Queue(std::shared_ptr<detail::Open> open, std::uint32_t number) noexcept
	    : open_(std::move(open)), number_(number),
	      since_(petal_client_queue_since(open_->client, number))
	{
	}

	/** From now on, the client encrypts and decrypts all messages of this queue. */
	void seal(const Keys &keys) const
	{
		using petalith::detail::c_path;
		const petal_client_keys raw{ sizeof(raw), c_path(keys.key_file),
					     c_path(keys.sign_file),
					     c_path(keys.signers_file) };
		int err = petal_client_seal(open_->client, number(), &raw);

		if (err == -EAGAIN) {
			Pending<void>(open_, open_->call(PETAL_CLIENT_LOOK))
				.get();
			err = petal_client_seal(open_->client, number(), &raw);
		}
		if (err < 0)
			petalith::detail::refuse(
				-err, petal_client_why(open_->client));
	}
	/** A copy whose takes are as petal_client_take_key_batches(). Since 0.6.0. */
	Queue with_key_batches() const
	{
		Queue copy = *this;

		copy.until_ = PETAL_TAKE_KEY_BATCHES;
		return copy;
	}
	/** Makes a message for this queue, whose options can be set before it is put. */
	Output output(Bytes bytes) const
	{
		return { number(),
			 { reinterpret_cast<const char *>(bytes.data()),
			   bytes.size() } };
	}
	/** Puts a message, and waits until it is safe. */
	void put(Bytes bytes) const
	{
		start_put(bytes).get();
	}
	Pending<void> start_put(Bytes bytes) const
	{
		auto call = open_->call(PETAL_CLIENT_FORWARD);

		call->outputs.push_back(output(bytes));
		return { open_, std::move(call) };
	}
	/**
	 * Lends memory for a message that is put without a copy: see petal_client_loan(). The
	 * fields queue and data of @options are ignored. Since 0.5.0.
	 */
	Loan loan(std::size_t size, const Output &options = {}) const
	{
		petal_output raw = detail::raw_of(options);

		raw.queue = number();
		raw.length = petalith::detail::length(size);
		return { open_, raw };
	}
	void put(Loan loan) const
	{
		start_put(std::move(loan)).get();
	}
	Pending<void> start_put(Loan loan) const
	{
		auto call = open_->call(PETAL_CLIENT_FORWARD);

		if (loan.open_ != open_ || loan.raw_.queue != number_)
			petalith::detail::refuse(
				EINVAL, "expected an open loan of this queue");
		call->raw_outputs.push_back(loan.raw_);
		Pending<void> pending(open_, std::move(call));

		loan.open_.reset();
		petal_client_step(open_->client, 0);
		return pending;
	}
	/**
	 * As take(), but the message is read in the ring: see petal_client_take_views(). Trust what
	 * you have read only after its ack(), forward() or check(). Since 0.5.0.
	 */
	std::optional<Message> take_view(Timeout timeout = forever,
					 Timeout lease = no_wait) const
	{
		return first(take_with(1, timeout, lease, PETAL_CLIENT_VIEW));
	}
	/** Waits for a message. Empty after the timeout; ETIMEDOUT if the ring cannot say. */
	std::optional<Message> take(Timeout timeout = forever,
				    Timeout lease = no_wait) const
	{
		return first(start_take(1, timeout, lease));
	}
	/** Waits for a message, and takes up to @most. */
	std::vector<Message> take_many(std::uint32_t most,
				       Timeout timeout = forever,
				       Timeout lease = no_wait) const
	{
		return start_take(most, timeout, lease).get();
	}
	Pending<std::vector<Message>> start_take(std::uint32_t most,
						 Timeout timeout = forever,
						 Timeout lease = no_wait) const
	{
		return take_with(most, timeout, lease, 0);
	}
	/** Waits until this client is the only consumer, or EBUSY: see petal_client_own(). */
	void own(Timeout timeout = forever, Timeout lease = no_wait) const
	{
		auto call = waiting(PETAL_CLIENT_OWN, timeout);

		call->raw.for_ns = lease.ns();
		Pending<void>(open_, std::move(call)).get();
	}
	void disown() const
	{
		Pending<void>(open_,
			      waiting(PETAL_CLIENT_DISOWN, open_->timeout))
			.get();
	}
	/** Waits until workers have finished all messages that the queue has now; or ETIMEDOUT. */
	void drain(Timeout timeout = forever) const
	{
		Pending<void>(open_, waiting(PETAL_CLIENT_DRAIN, timeout)).get();
	}
	/**
	 * Reads the next messages of the history, and moves @position behind them. Empty if there
	 * are no more until the timeout; ERANGE if they have expired. If the ring cannot say, a
	 * read without a wait is empty, and others fail with ETIMEDOUT. See petal_client_read().
	 */
	std::vector<Record> read(Position &position,
				 Timeout timeout = no_wait) const
	{
		using Clock = std::chrono::system_clock;
		const petal_client_message *found[PETAL_CLIENT_TAKE_MAX];
		const std::uint64_t deadline = detail::deadline(timeout);
		std::vector<Record> records;
		int count;

		do
			count = petal_client_read(open_->client, number(),
						  &position.raw,
						  PETAL_CLIENT_TAKE_MAX,
						  deadline, found);
		while (count == -EINTR);
		if (count < 0 && (count != -ETIMEDOUT || timeout.ns() != 0))
			petalith::detail::refuse(
				-count, petal_client_why(open_->client));
		for (int i = 0; i < count; i++) {
			const petal_client_message &m = *found[i];
			const std::chrono::nanoseconds ns(
				static_cast<std::int64_t>(m.time_ns));

			records.push_back(
				{ { static_cast<const char *>(m.bytes),
				    m.length },
				  m.name,
				  Clock::time_point(std::chrono::duration_cast<
						    Clock::duration>(ns)),
				  m.key,
				  m.originator == nullptr ? ""
							  : m.originator });
		}
		return records;
	}

private:
	std::uint32_t number() const noexcept
	{
		return petal_client_queue_since(open_->client, number_) ==
				       since_
			       ? number_
			       : PETAL_CLIENT_REMOVED;
	}
	static std::optional<Message> first(Pending<std::vector<Message>> take)
	{
		auto messages = take.get();

		if (messages.empty())
			return std::nullopt;
		return std::move(messages.front());
	}
	Pending<std::vector<Message>> take_with(std::uint32_t most,
						Timeout timeout, Timeout lease,
						std::uint32_t flags) const
	{
		auto call = waiting(PETAL_CLIENT_TAKE, timeout);

		call->raw.flags = flags;
		call->raw.until = until_;
		call->raw.most = std::min(most, PETAL_CLIENT_TAKE_MAX);
		call->raw.for_ns = lease.ns();
		return { open_, std::move(call) };
	}
	std::shared_ptr<detail::Call> waiting(petal_client_verb verb,
					      Timeout timeout) const
	{
		auto call = std::make_shared<detail::Call>(open_->client, verb,
							   timeout);

		call->raw.queue = number();
		return call;
	}

	std::shared_ptr<detail::Open> open_;
	std::uint32_t number_;
	std::uint32_t until_ = 0; /* of a take */
	std::uint64_t since_;
};

/** A connection to the queues of one ring. Copies share it. */
class Client
{
public:
	/** Notes where a ring is: petal://HOST,HOST/RING, RING@DIR or RING. It does not wait. */
	explicit Client(const std::string &address, const Options &options = {})
	{
		using petalith::detail::c_path;
		petal_client_options raw{};

		raw.size = sizeof(raw);
		raw.key_id = c_path(options.key_id);
		raw.key_secret = c_path(options.key_secret);
		raw.ca_file = c_path(options.ca_file);
		raw.level = options.level;
		raw.flags = options.bare ? PETAL_CLIENT_BARE : 0;
		open_->address = address;
		open_->timeout = options.timeout;
		if (const int err =
			    petal_client_open(petalith::detail::c_text(address),
					      &raw, 0, &open_->client))
			petalith::detail::refuse(
				-err, open_->client
					      ? petal_client_why(open_->client)
					      : petal_strerror(err));
	}

	/** Finds a queue. The first call waits until the client has reached the ring. */
	Queue queue(const std::string &name) const
	{
		const char *c_name = petalith::detail::c_text(name);

		/* A closed shard delays only the second look. */
		for (std::uint32_t until : { PETAL_LOOK_ANY_SHARD, 0u }) {
			if (petal_client_queue(open_->client, c_name) >= 0)
				break;
			auto call = open_->call(PETAL_CLIENT_LOOK);

			call->raw.until = until;
			Pending<void>(open_, call).get();
		}
		const int number = petal_client_queue(open_->client, c_name);

		if (number < 0)
			petalith::detail::refuse(ENOENT,
						 "'" + open_->address +
							 "' has no queue '" +
							 name + "'");
		return { open_, static_cast<std::uint32_t>(number) };
	}
	/**
	 * Creates the ring, unless it exists. An existing ring must have these queues and a named
	 * level, or the error is EINVAL. It may have further queues, and keeps its other settings.
	 */
	void create(const Ring &ring = {}) const
	{
		const std::uint64_t deadline = detail::deadline(open_->timeout);
		std::vector<const char *> queues;
		petal_spec spec{};
		int err;

		for (const std::string &name : ring.queues)
			queues.push_back(petalith::detail::c_text(name));
		spec.size = sizeof(spec);
		spec.data_bytes = detail::number(ring.size);
		spec.slots = detail::number(ring.slots);
		spec.lease_ns = detail::number(ring.lease.ns());
		spec.known_ids = ring.known_ids
					 ? detail::number(*ring.known_ids)
					 : PETAL_SPEC_IDS_BY_SIZE;
		spec.queues = queues.data();
		spec.queue_count = petalith::detail::length(queues.size());
		spec.level = ring.level;
		spec.shards = detail::number(ring.shards);
		do
			err = petal_client_create(open_->client, &spec,
						  deadline);
		while (err == -EINTR);
		if (err < 0)
			petalith::detail::refuse(
				-err, petal_client_why(open_->client));
	}
	/** Lets a queue keep a history: "7d", "100G", "7d,100G"; "off,discard" deletes it. */
	void keep(const std::string &queue, const std::string &keep) const
	{
		using petalith::detail::c_text;

		if (const int err = petal_client_keep(
			    open_->client, c_text(queue), c_text(keep),
			    detail::deadline(open_->timeout)))
			petalith::detail::refuse(
				-err, petal_client_why(open_->client));
	}
	/** Adds a queue @group that follows @queue, and begins in its history. Since 0.4.0. */
	void add_group(const std::string &queue, const std::string &group,
		       const Position &from = {}) const
	{
		using petalith::detail::c_text;

		if (const int err = petal_client_add_group(
			    open_->client, c_text(queue), c_text(group),
			    &from.raw, detail::deadline(open_->timeout)))
			petalith::detail::refuse(
				-err, petal_client_why(open_->client));
	}
	/** The settings and the counts of the ring and its queues, as JSON. */
	std::string look() const
	{
		return Pending<std::string>(open_,
					    open_->call(PETAL_CLIENT_LOOK))
			.get();
	}
	/** Sends one of the requests of petald(8) to a node. Both texts are JSON. */
	std::string ask(std::string request) const
	{
		auto call = open_->call(PETAL_CLIENT_ASK);

		call->request = std::move(request);
		return Pending<std::string>(open_, std::move(call)).get();
	}

	/** Finishes up to 64 messages and puts up to 256 others, all or nothing. */
	void forward(std::vector<Message> messages,
		     std::vector<Output> outputs) const
	{
		start(messages.data(), messages.size(), std::move(outputs),
		      PETAL_CLIENT_BLOCKING)
			.get();
	}
	Pending<void> start_forward(std::vector<Message> messages,
				    std::vector<Output> outputs) const
	{
		return start(messages.data(), messages.size(),
			     std::move(outputs));
	}
	/** Puts up to 256 messages with their options, all or nothing. */
	void put(std::vector<Output> outputs) const
	{
		forward({}, std::move(outputs));
	}
	/** Finishes messages. Each group of 64 is finished as a whole, or not at all. */
	void ack(std::vector<Message> messages) const
	{
		const std::size_t most = PETAL_CLIENT_RECEIPTS_MAX;
		std::vector<Pending<void>> groups;

		for (std::size_t at = 0; at < messages.size(); at += most)
			groups.push_back(start(
				&messages[at],
				std::min(most, messages.size() - at), {}));
		for (auto &group : groups)
			group.get();
	}

	/** A descriptor for epoll. Call step() when it is readable, and after a start. */
	int fd() const noexcept
	{
		return petal_client_fd(open_->client);
	}
	/** Sends the calls that were begun, and takes the answers that have come. */
	void step() const noexcept
	{
		petal_client_step(open_->client, 0);
	}

private:
	Pending<void> start(Message *messages, std::size_t count,
			    std::vector<Output> outputs,
			    std::uint32_t flags = 0) const
	{
		auto call = open_->call(PETAL_CLIENT_FORWARD);

		call->raw.flags = flags;
		for (std::size_t i = 0; i < count; i++)
			call->receipts.push_back(messages[i].receipt());
		call->outputs = std::move(outputs);
		call->owns_messages = true;
		Pending<void> pending(open_, std::move(call));

		for (std::size_t i = 0; i < count; i++)
			messages[i].open_.reset();
		return pending;
	}

	std::shared_ptr<detail::Open> open_ = std::make_shared<detail::Open>();
};

} // namespace petalith::queues

#endif
