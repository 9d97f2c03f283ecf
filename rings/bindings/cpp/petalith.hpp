/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETALITH_HPP
#define PETALITH_HPP

/**
 * DOC: petalith.hpp - channels for C++17
 *
 *    petalith::Sender sender("orders");
 *    sender.send("hello");
 *
 *    petalith::Receiver receiver("orders");
 *    for (auto &message : receiver)
 *            std::cout << message.text() << std::endl;
 *
 * rings/channel.h describes what a channel does, and all errors. This header adds ownership.
 *
 * Waiting: a call without a timeout waits for ever. A call with a timeout returns an empty optional
 * or false when the time is over, and why_waiting() then names the program that holds things up.
 * All other failures throw petalith::Error. With -fno-exceptions, they print it and abort.
 *
 * Lifetime: a Message is finished by its destructor, or earlier by the channel's next message or by
 * the close. A Claim ends when it is sent. Both are empty afterwards, and throw if they are read.
 * Pointers and references to their bytes end at the same moment, and nothing checks those.
 *
 * Exceptions: if an exception destroys a receiver's Message, the message is delivered again, also
 * to the same receiver. To drop a bad message, catch the exception while the Message exists. A
 * server's Request goes to the next server if the program closes the channel. If the program asks
 * for the next request instead, the caller gets ENODATA.
 *
 * Threads: only one thread at a time may use a channel, its messages and its claims. Any thread and
 * any signal handler may use an Interrupter.
 *
 * Since 0.3.0.
 */

#include <algorithm>
#include <array>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <exception>
#include <iterator>
#include <memory>
#include <new>
#include <optional>
#include <string>
#include <string_view>
#include <system_error>
#include <type_traits>
#include <utility>
#include <vector>

#include <cxxabi.h>
#include <sched.h>

#include "rings/channel.h"
#include "rings/channel_hold.h"
#include "rings/channel_look.h"
#include "rings/channel_type.h"

/**
 * Lists up to 64 fields of a struct for petalith::typed(), in the namespace of the struct. A field
 * is a number, an enum, a struct with a PETALITH_TYPE() of its own, or an array of these.
 */
#define PETALITH_TYPE(T, ...)                                              \
	[[maybe_unused]] inline const petal_channel_type *petalith_type(   \
		const T *)                                                 \
	{                                                                  \
		static const petal_channel_field fields[] = { PETAL_EACH_( \
			PETALITH_FIELD_, T, __VA_ARGS__) };                \
		static const petal_channel_type type =                     \
			::petalith::detail::describe<T>(#T, fields);       \
		return &type;                                              \
	}                                                                  \
	static_assert(std::is_trivially_copyable_v<T>,                     \
		      "expected a plain struct")
#define PETALITH_FIELD_(T, x) \
	::petalith::detail::field<decltype(T::x)>(#x, offsetof(T, x)),

#ifdef __cpp_exceptions
#define PETALITH_TRY_ try
#define PETALITH_CATCH_(what) catch (what)
#else
#define PETALITH_TRY_ if (true)
#define PETALITH_CATCH_(what) else
#endif

/* The headers of libc++ lack this function of the ABI. */
#ifndef __GLIBCXX__
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
namespace __cxxabiv1
{
extern "C" struct __cxa_eh_globals *__cxa_get_globals();
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
#endif

namespace petalith
{

/** The category of all codes. Those of the kernel compare equal to std::errc. */
inline const std::error_category &category() noexcept
{
	static const struct : std::error_category {
		const char *name() const noexcept override
		{
			return "petalith";
		}
		std::string message(int code) const override
		{
			return petal_strerror(code);
		}
		std::error_condition
		default_error_condition(int code) const noexcept override
		{
			if (code < PETAL_ECORRUPT)
				return { code, std::generic_category() };
			return { code, *this };
		}
	} only{};
	return only;
}

/** A failure. code().value() is positive, such as PETAL_ETAKEN. what() is one sentence. */
class Error : public std::system_error
{
public:
	Error(int code, const std::string &sentence)
	    : std::system_error(code, category()), sentence_(sentence)
	{
	}
	const char *what() const noexcept override
	{
		return sentence_.what();
	}

private:
	std::runtime_error sentence_; /* a string whose copy cannot throw */
};

/** Any std::chrono::duration. Zero or less: do not wait. Above 292 years: wait for ever. */
class Timeout
{
public:
	template <class Rep, class Period>
	constexpr Timeout(std::chrono::duration<Rep, Period> time) noexcept
	{
		const double ns =
			std::chrono::duration<double, std::nano>(time).count();

		if (ns >= 0x1p63)
			ns_ = PETAL_CHANNEL_FOREVER;
		else if (ns > 0)
			ns_ = static_cast<std::uint64_t>(ns);
	}
	constexpr std::uint64_t ns() const noexcept
	{
		return ns_;
	}

private:
	std::uint64_t ns_ = 0;
};

inline constexpr Timeout forever = std::chrono::hours::max();
inline constexpr Timeout no_wait = std::chrono::hours::zero();

/** The options of an open: see struct petal_channel_setup and enum petal_channel_flag. */
struct Options {
	std::string folder{};
	std::string device{};
	std::uint64_t bytes = 0;
	std::uint64_t arena_bytes = 0;
	std::uint64_t nodes = 0;
	bool spin = false;
	bool replay = false;
	bool shared = false;
	bool lossless = false;
	bool huge_pages = false;
	bool slow_tier = false;
	bool fixed = false;
	bool newest = false;
	std::uint32_t history = 0;
	std::uint32_t alignment = 0;
	std::optional<petal_channel_type> type{};
	std::optional<petal_channel_type> answer_type{};
	bool times = false;
	bool lossy = false;
	bool no_wake = false;
	bool references = false;
	bool latest = false;
	std::uint32_t keys = 0;
	std::uint32_t key_bytes = 0;
	std::uint32_t value_bytes = 0;
};

/** The type of a struct that has a PETALITH_TYPE(). */
template <class T> const petal_channel_type &type_of()
{
	return *petalith_type(static_cast<const T *>(nullptr));
}

/** Adds the types of messages and of answers to options: Publisher("quotes", typed<Quote>()). */
template <class T, class Reply = void> Options typed(Options options = {})
{
	options.type = type_of<T>();
	if constexpr (!std::is_void_v<Reply>)
		options.answer_type = type_of<Reply>();
	return options;
}

/** A type of another encoding, such as "flatbuffer". The arguments must last until the open. */
inline petal_channel_type encoded(const char *name, const char *encoding,
				  std::string_view schema = {}) noexcept
{
	petal_channel_type type{};

	type.size = sizeof(type);
	type.name = name;
	type.encoding = encoding;
	type.schema = schema.data();
	type.schema_bytes = static_cast<std::uint32_t>(
		std::min<std::size_t>(schema.size(), UINT32_MAX));
	return type;
}

/** A program on the other side has come or gone. See struct petal_channel_event. */
struct Event {
	bool joined;
	std::uint32_t peer;
	std::uint32_t peers;
	std::uint32_t pid;
	std::string program;
};

/** The addresses of an arena. See petal_channel_get_arena(). */
struct Arena {
	void *start;
	std::size_t size;
};

/** How forward() has passed a message on. */
enum class Forwarded { in_place, copied };

class Claim;
class Message;

namespace detail
{

template <class T>
inline constexpr bool is_plain = std::is_trivially_copyable_v<T> &&
				 !std::is_pointer_v<T> &&
				 !std::is_null_pointer_v<T>;

template <class T, class = void> inline constexpr bool is_range = false;
template <class T>
inline constexpr bool
	is_range<T, std::void_t<decltype(std::data(std::declval<T &>()),
					 std::size(std::declval<T &>()))>> =
		true;

[[noreturn]] inline void refuse(int code, const std::string &sentence)
{
#ifdef __cpp_exceptions
	throw Error(code, sentence);
#else
	std::fprintf(stderr, "petalith: %s\n", Error(code, sentence).what());
	std::abort();
#endif
}

/* As std::uncaught_exceptions(), which takes half as long as a receive. */
inline int exceptions() noexcept
{
#ifdef __cpp_exceptions
	/* The Itanium C++ ABI, 2.2.2, which all compilers for Linux follow. */
	struct Globals {
		void *caught;
		int uncaught;
	};
	static thread_local const void *globals;
	int count;

	if (!globals)
		globals = abi::__cxa_get_globals();
	std::memcpy(&count,
		    static_cast<const char *>(globals) +
			    offsetof(Globals, uncaught),
		    sizeof(count));
	return count;
#else
	return 0;
#endif
}

[[noreturn]] inline void fail(petal_channel *channel, int err)
{
	detail::refuse(-err, petal_channel_explain(channel, err));
}

/* The library refuses the largest number, so a longer message is never cut. */
inline std::uint32_t length(std::size_t size) noexcept
{
	return static_cast<std::uint32_t>(
		std::min<std::size_t>(size, UINT32_MAX));
}

inline const char *c_text(const std::string &text)
{
	if (text.find('\0') != std::string::npos)
		detail::refuse(EINVAL, "a name or a path contains a zero byte");
	return text.c_str();
}

inline const char *c_path(const std::string &path)
{
	return path.empty() ? nullptr : c_text(path);
}

[[noreturn]] inline void refuse_size(std::size_t size, std::size_t expected)
{
	refuse(EBADMSG, "the message has " + std::to_string(size) +
				" bytes, expected " + std::to_string(expected));
}

template <class T> void check_type(std::size_t size)
{
	static_assert(is_plain<T>, "expected a trivially copyable type");
	static_assert(alignof(T) <= 16, "a message is aligned to 16 bytes");
	if (size != sizeof(T))
		refuse_size(size, sizeof(T));
}

template <class T, class = void> inline constexpr bool is_described = false;
template <class T>
inline constexpr bool is_described<
	T, std::void_t<decltype(petalith_type(std::declval<const T *>()))>> =
	true;

/* A message may be longer than a described struct, because its writer may have more fields. */
template <class T> void check_view(const void *bytes, std::size_t size)
{
	static_assert(is_plain<T>, "expected a trivially copyable type");
	check_type<char[sizeof(T)]>(is_described<T> ? std::min(size, sizeof(T))
						    : size);
	if (alignof(T) > 16 &&
	    reinterpret_cast<std::uintptr_t>(bytes) % alignof(T))
		detail::refuse(
			EBADMSG,
			"the message is not aligned: expected a type or an alignment");
}

/* The number or struct of which a field consists. */
template <class T, bool = std::is_enum_v<T>> struct Element {
	using type = T;
};
template <class T> struct Element<T, true> : std::underlying_type<T> {
};
template <class T, std::size_t N> struct Element<T[N], false> : Element<T> {
};
template <class T, std::size_t N>
struct Element<std::array<T, N>, false> : Element<T> {
};

template <class T>
petal_channel_field field(const char *name, std::size_t offset)
{
	using E = typename Element<std::remove_cv_t<T>>::type;
	static_assert(
		std::is_arithmetic_v<E> || is_described<E>,
		"expected a number, an enum or a struct with PETALITH_TYPE()");
	petal_channel_field made{};

	made.size = sizeof(made);
	made.kind = is_described<E>               ? 'T'
		    : std::is_same_v<E, char>     ? 'S'
		    : std::is_same_v<E, bool>     ? 'b'
		    : std::is_floating_point_v<E> ? 'f'
		    : std::is_signed_v<E>         ? 'i'
						  : 'u';
	made.name = name;
	made.offset = length(offset);
	made.bytes = sizeof(T);
	made.item_bytes = sizeof(E);
	if constexpr (is_described<E>)
		made.type = &type_of<E>();
	return made;
}

template <class T, std::size_t N>
petal_channel_type describe(const char *name,
			    const petal_channel_field (&fields)[N])
{
	petal_channel_type type = encoded(name, "struct");

	type.alignment = alignof(T);
	type.bytes = sizeof(T);
	type.fields = fields;
	type.field_count = N;
	return type;
}

/* The close waits for the interrupts that have already read the pointer. */
struct Gate {
	std::atomic<petal_channel *> channel{ nullptr };
	std::atomic<unsigned> users{ 0 };

	void close() noexcept
	{
		channel = nullptr;
		while (users != 0)
			sched_yield();
	}
};

/* An open channel. Its handle and its kept messages own it together. */
struct Open : std::enable_shared_from_this<Open> {
	petal_channel *channel = nullptr;
	Message *last = nullptr;
	Claim *claim = nullptr;
	bool receives = false; /* the role is RECEIVE */
	bool serves = false;   /* the role is SERVE */
	bool unconfirmed =
		false; /* a request was abandoned since the last next() */
	bool aborts = false;
	std::vector<std::uint32_t> abandoned; /* kept requests */
	bool detaches = false; /* the role is RECEIVE or SUBSCRIBE */
	std::vector<petal_channel_message> kept; /* of such a role */
	std::vector<petal_channel_message> batch;
	std::weak_ptr<petal_channel_set> set;
	std::shared_ptr<Gate> gate = std::make_shared<Gate>();

	Open() = default;
	Open(const Open &) = delete;
	Open &operator=(const Open &) = delete;
	inline ~Open();
	inline void detach() noexcept;
	inline void end_last() noexcept;
	inline void end_claim() noexcept;
	inline void end_claim_after(const void *bytes, int err) noexcept;
	inline std::optional<Claim>
	take_space(decltype(petal_channel_claim) call, std::size_t size,
		   Timeout timeout);

	/* The library has finished the last message. The program goes on without abandoned ones. */
	void go_on() noexcept
	{
		end_last();
		if (!unconfirmed)
			return;
		unconfirmed = false;
		for (std::uint32_t id : abandoned)
			petal_channel_release(channel, id);
		abandoned.clear();
	}

	/* Returns false after a timeout. */
	bool in_time(int err)
	{
		if (err < 0 && err != -ETIMEDOUT)
			fail(channel, err);
		return err >= 0;
	}
};

template <class M> class Reader;
class Writer;

} // namespace detail

/**
 * The payload of a call that sends. It only refers to one of these:
 *    text                  a literal, a const char * or a char array, up to its zero byte
 *    contiguous elements   std::string, std::vector, std::array, std::span, a Message, a Claim
 *    one value             of a trivially copyable type, which should contain no pointers
 *    { address, size }     any bytes
 */
class Bytes
{
public:
	Bytes(const void *data, std::size_t size) noexcept
	    : data_(data), size_(size)
	{
	}
	Bytes(const char *text) noexcept : Bytes(text, std::strlen(text))
	{
	}
	template <class T, std::enable_if_t<detail::is_range<const T>, int> = 0>
	Bytes(const T &range)
	    : Bytes(std::data(range),
		    std::size(range) * sizeof(*std::data(range)))
	{
		static_assert(detail::is_plain<std::remove_reference_t<
				      decltype(*std::data(range))>>,
			      "expected trivially copyable elements");
	}
	template <class T, std::enable_if_t<!detail::is_range<const T> &&
						    detail::is_plain<T>,
					    int> = 0>
	Bytes(const T &value) noexcept : Bytes(std::addressof(value), sizeof(T))
	{
	}
	const std::byte *data() const noexcept
	{
		return static_cast<const std::byte *>(data_);
	}
	std::size_t size() const noexcept
	{
		return size_;
	}

private:
	const void *data_;
	std::size_t size_;
};

/**
 * Space in the channel. Fill it, and pass it to send(), call(), ask() or reply(), which then copy
 * nothing. It may contain an earlier message. A channel has one claim at a time.
 */
class Claim
{
public:
	Claim(Claim &&other) noexcept
	{
		*this = std::move(other);
	}
	Claim &operator=(Claim &&other) noexcept
	{
		if (this == &other)
			return *this;
		if (open_)
			open_->end_claim();
		open_ = std::exchange(other.open_, nullptr);
		data_ = other.data_;
		size_ = other.size_;
		if (open_)
			open_->claim = this;
		return *this;
	}
	~Claim()
	{
		if (open_)
			open_->end_claim();
	}

	std::byte *data() const
	{
		if (!open_)
			detail::refuse(EINVAL, "the claim was sent or dropped");
		return static_cast<std::byte *>(data_);
	}
	std::size_t size() const noexcept
	{
		return open_ ? size_ : 0;
	}
	/** Makes the message shorter. A larger size changes nothing. */
	void shrink(std::size_t size) noexcept
	{
		size_ = std::min(size_, size);
	}
	/** Constructs a T in the space, whose size must be sizeof(T). */
	template <class T, class... Arguments>
	T &emplace(Arguments &&...arguments)
	{
		void *space = data();

		detail::check_view<T>(space, size_);
		return *new (space) T{ std::forward<Arguments>(arguments)... };
	}

private:
	friend struct detail::Open;
	Claim(detail::Open &open, void *data, std::size_t size) noexcept
	    : open_(&open), data_(data), size_(size)
	{
		open.claim = this;
	}

	detail::Open *open_ = nullptr;
	void *data_ = nullptr;
	std::size_t size_ = 0;
};

/**
 * One of a writer's open loans, which submit() sends in any order. It is empty after that, and
 * after the close. Its destructor discards it. Since 0.5.0.
 */
class Buffer
{
public:
	Buffer(Buffer &&) noexcept = default;
	Buffer &operator=(Buffer &&other) noexcept
	{
		if (this != &other) {
			discard();
			open_ = std::move(other.open_);
			data_ = other.data_;
			size_ = other.size_;
		}
		return *this;
	}
	~Buffer()
	{
		discard();
	}

	std::byte *data() const
	{
		if (open_.expired())
			detail::refuse(EINVAL,
				       "the buffer was sent or discarded");
		return static_cast<std::byte *>(data_);
	}
	std::size_t size() const noexcept
	{
		return open_.expired() ? 0 : size_;
	}
	/** Makes the message shorter. A larger size changes nothing. */
	void shrink(std::size_t size) noexcept
	{
		size_ = std::min(size_, size);
	}
	/** Frees the buffer without sending it. */
	void discard() noexcept
	{
		if (auto open = open_.lock())
			petal_channel_discard(open->channel, data_);
		open_.reset();
	}

private:
	friend class detail::Writer;
	Buffer(detail::Open &open, void *data, std::size_t size) noexcept
	    : open_(open.weak_from_this()), data_(data), size_(size)
	{
	}

	std::weak_ptr<detail::Open> open_;
	void *data_;
	std::size_t size_;
};

/** A received message, which is read in place. See struct petal_channel_message. */
class Message
{
public:
	/** An empty message, to which another one can be assigned. */
	Message() = default;
	Message(Message &&other) noexcept
	{
		take(other);
	}
	Message &operator=(Message &&other) noexcept
	{
		if (this != &other) {
			destroy();
			take(other);
		}
		return *this;
	}
	~Message()
	{
		destroy();
	}

	/** Whether the message has bytes to read. */
	explicit operator bool() const noexcept
	{
		return open_ != nullptr;
	}
	const std::byte *data() const
	{
		check();
		return static_cast<const std::byte *>(raw_.bytes);
	}
	std::size_t size() const noexcept
	{
		return open_ ? raw_.length : 0;
	}
	std::string_view text() const
	{
		return { reinterpret_cast<const char *>(data()), size() };
	}
	/**
	 * The bytes as a T, without a copy. Throws EBADMSG unless their size is sizeof(T), or at
	 * least that for a struct with a PETALITH_TYPE().
	 */
	template <class T> const T &as() const
	{
		const void *bytes = data();

		detail::check_view<T>(bytes, size());
		return *static_cast<const T *>(bytes);
	}
	std::uint32_t peer() const noexcept
	{
		return raw_.peer;
	}
	bool again() const noexcept
	{
		return raw_.again;
	}
	std::uint64_t lost() const noexcept
	{
		return raw_.lost;
	}
	bool after_gap() const noexcept
	{
		return raw_.after_gap;
	}
	bool is_latest() const noexcept
	{
		return raw_.is_latest;
	}

	/**
	 * Keeps the message valid beyond the next one. It also outlives the close of its channel.
	 * data() may change. A receiver confirms the message by this call.
	 */
	void keep()
	{
		check();
		if (owner_)
			return;
		open_->kept.reserve(open_->detaches ? PETAL_CHANNEL_KEPT_MAX
						    : 0);
		if (int err = petal_channel_keep(open_->channel, &raw_))
			detail::fail(open_->channel, err);
		if (open_->detaches)
			open_->kept.push_back(raw_);
		owner_ = open_->shared_from_this();
		open_->last = nullptr;
	}
	/** Finishes the message now. */
	void finish() noexcept
	{
		if (open_ && !open_->aborts)
			petal_channel_release(open_->channel, raw_.id);
		forget();
	}
	/** Lets the message go without a confirmation, as an exception does. */
	void abandon() noexcept
	{
		if (open_ && open_->receives && !owner_) {
			petal_channel_redeliver(open_->channel);
			return forget();
		}
		if (!open_ || !open_->serves)
			return finish();
		open_->unconfirmed = true;
		PETALITH_TRY_
		{
			if (owner_)
				open_->abandoned.push_back(raw_.id);
		}
		PETALITH_CATCH_(const std::bad_alloc &)
		{
			open_->aborts = true;
		}
		forget();
	}

protected:
	void check() const
	{
		if (!open_)
			detail::refuse(EINVAL,
				       "the message is finished or empty");
	}
	void forget() noexcept
	{
		if (open_ && !owner_)
			open_->last = nullptr;
		if (owner_) {
			auto &kept = owner_->kept;
			auto is_this = [this](auto &each) {
				return each.id == raw_.id;
			};

			kept.erase(std::remove_if(kept.begin(), kept.end(),
						  is_this),
				   kept.end());
			owner_.reset();
		}
		open_ = nullptr;
	}

	detail::Open *open_ = nullptr;
	petal_channel_message raw_{};

private:
	friend struct detail::Open;
	friend class Caller;
	friend class detail::Writer;
	template <class M> friend class detail::Reader;

	void begin(detail::Open &open) noexcept
	{
		open_ = &open;
		open.last = this;
		exceptions_ = detail::exceptions();
	}
	void take(Message &other) noexcept
	{
		open_ = std::exchange(other.open_, nullptr);
		owner_ = std::move(other.owner_);
		raw_ = other.raw_;
		exceptions_ = other.exceptions_;
		if (open_ && !owner_)
			open_->last = this;
	}
	void destroy() noexcept
	{
		if (!open_)
			return;
		if (detail::exceptions() > exceptions_)
			abandon();
		else
			finish();
	}

	std::shared_ptr<detail::Open> owner_; /* set while the message is kept */
	int exceptions_ = 0;
};

/** Consecutive messages of one writer. They live and end together, as one Message does. */
class Batch : private Message
{
public:
	/** One message, with the calls of a Message. It is valid as long as its batch. */
	class Item
	{
	public:
		const std::byte *data() const noexcept
		{
			return static_cast<const std::byte *>(raw_->bytes);
		}
		std::size_t size() const noexcept
		{
			return raw_->length;
		}
		std::string_view text() const noexcept
		{
			return { static_cast<const char *>(raw_->bytes),
				 size() };
		}
		template <class T> const T &as() const
		{
			detail::check_view<T>(raw_->bytes, size());
			return *static_cast<const T *>(raw_->bytes);
		}
		bool again() const noexcept
		{
			return raw_->again;
		}
		std::uint64_t lost() const noexcept
		{
			return raw_->lost;
		}
		bool after_gap() const noexcept
		{
			return raw_->after_gap;
		}
		bool is_latest() const noexcept
		{
			return raw_->is_latest;
		}

		/* An item is its own iterator. */
		const Item &operator*() const noexcept
		{
			return *this;
		}
		void operator++() noexcept
		{
			++raw_;
		}
		bool operator!=(Item other) const noexcept
		{
			return raw_ != other.raw_;
		}

	private:
		friend class Batch;
		const petal_channel_message *raw_ = nullptr;
	};

	using Message::abandon;
	using Message::finish;
	using Message::peer;
	using Message::operator bool;

	/** The number of messages; 0 after a timeout, and when the batch is finished. */
	std::size_t size() const noexcept
	{
		return open_ ? count_ : 0;
	}
	Item operator[](std::size_t index) const noexcept
	{
		Item item;

		item.raw_ = open_ ? open_->batch.data() + index : nullptr;
		return item;
	}
	Item begin() const noexcept
	{
		return (*this)[0];
	}
	Item end() const noexcept
	{
		return (*this)[size()];
	}

private:
	template <class M> friend class detail::Reader;
	std::size_t count_ = 0;
};

/** A message for a server. If it is finished without a reply, the caller gets ENODATA. */
class Request : public Message
{
public:
	/** Answers and finishes the request. After an error, the server may try again. */
	void reply(Bytes bytes)
	{
		check();
		int err = petal_channel_reply(open_->channel, raw_.id,
					      bytes.data(),
					      detail::length(bytes.size()));
		open_->end_claim_after(bytes.data(), err);
		if (err)
			detail::fail(open_->channel, err);
		forget();
	}
};

/** The result of Caller::ask(). It has bytes only if error() is not set. */
class Answer : public Message
{
public:
	/** The number that ask() has returned. */
	std::uint32_t id() const noexcept
	{
		return raw_.id;
	}
	/** ENODATA: the server has not answered. ETIME: the request's timeout has passed. */
	std::error_code error() const noexcept
	{
		return { error_, category() };
	}

private:
	template <class M> friend class detail::Reader;
	int error_ = 0;
};

/** Ends a wait, as petal_channel_interrupt() does. It may outlive its channel. */
class Interrupter
{
public:
	/** An interrupter without a channel, which does nothing. */
	Interrupter() = default;

	/** The waiting call throws EINTR, and a range-based for loop ends. */
	void interrupt() const noexcept
	{
		if (!gate_)
			return;
		gate_->users++;
		if (petal_channel *channel = gate_->channel)
			petal_channel_interrupt(channel);
		gate_->users--;
	}

private:
	friend class Channel;
	std::shared_ptr<detail::Gate> gate_;
};

/** The counters and the programs of a channel at one moment. See rings/channel_look.h. */
class Snapshot
{
public:
	/** Looks at a channel without taking part in it. */
	explicit Snapshot(const std::string &name,
			  const std::string &folder = {})
	{
		petal_channel_snapshot *raw = nullptr;

		if (int err = petal_channel_look(detail::c_text(name),
						 detail::c_path(folder), &raw))
			detail::fail(nullptr, err);
		raw_.reset(raw, petal_channel_snapshot_free);
	}

	/** Valid as long as this snapshot or a copy of it. */
	const petal_channel_state &state() const noexcept
	{
		return *petal_channel_snapshot_state(raw_.get());
	}
	/** The writers come first. */
	std::vector<petal_channel_peer> peers() const
	{
		std::vector<petal_channel_peer> all;

		while (auto *peer = petal_channel_snapshot_peer(
			       raw_.get(), detail::length(all.size())))
			all.push_back(*peer);
		return all;
	}
	/** The time that messages spend in the channel. @share is from 0 to 1, such as 0.99. */
	std::chrono::nanoseconds
	quantile(double share, const Snapshot *earlier = nullptr) const noexcept
	{
		return std::chrono::nanoseconds(petal_channel_snapshot_quantile(
			raw_.get(), earlier ? earlier->raw_.get() : nullptr,
			share));
	}

private:
	friend class Channel;
	explicit Snapshot(petal_channel_snapshot *raw)
	    : raw_(raw, petal_channel_snapshot_free)
	{
	}

	std::shared_ptr<petal_channel_snapshot> raw_;
};

/** The names of the channels in a folder, sorted. An empty folder name means the default. */
inline std::vector<std::string> list(const std::string &folder = {})
{
	std::vector<std::string> names;
	auto add = [](void *all, const char *name) noexcept {
		PETALITH_TRY_
		{
			static_cast<decltype(names) *>(all)->emplace_back(name);
			return 0;
		}
		PETALITH_CATCH_(const std::bad_alloc &)
		{
			return -ENOMEM;
		}
	};

	if (int err = petal_channel_list(detail::c_path(folder), add, &names))
		detail::refuse(-err, "cannot list the channels in '" + folder +
					     "': " + petal_strerror(err));
	std::sort(names.begin(), names.end());
	return names;
}

/** The part that all six roles share. After a move or a close, its calls throw EBADF. */
class Channel
{
public:
	/**
	 * Closes the channel. Kept messages become private copies. But a kept request or answer, or
	 * a buffer on a hugetlbfs or a device, delays the close until it is finished.
	 */
	void close() noexcept
	{
		if (open_.use_count() > 1)
			open_->detach();
		open_.reset();
	}
	/** Closes the channel as if the program had died: unfinished messages come again. */
	void abort() noexcept
	{
		if (open_)
			open_->aborts = true;
		close();
	}
	/** How long to wait for fd(), as petal_channel_fd_timeout_ns() tells it. */
	std::chrono::nanoseconds fd_timeout()
	{
		return std::chrono::nanoseconds(
			petal_channel_fd_timeout_ns(open().channel));
	}
	/** A descriptor for epoll, which the channel owns. petal_channel_fd() has the rules. */
	int fd()
	{
		int fd = petal_channel_fd(open().channel);

		if (fd < 0)
			detail::fail(open().channel, fd);
		return fd;
	}
	Interrupter interrupter() const
	{
		Interrupter interrupter;

		interrupter.gate_ = open().gate;
		return interrupter;
	}
	/** When the last message was sent, as petal_channel_sent_ns() tells it. */
	std::uint64_t sent_ns()
	{
		std::uint64_t ns = 0;
		int err = petal_channel_sent_ns(open().channel, nullptr, &ns);

		if (err)
			detail::fail(open().channel, err);
		return ns;
	}
	/** Counts the living programs on the other side. */
	unsigned peers()
	{
		int count = petal_channel_peers(open().channel, 0, 0);

		if (count < 0)
			detail::fail(open().channel, count);
		return static_cast<unsigned>(count);
	}
	/** Waits until the other side has @count programs. Returns false after the timeout. */
	bool wait_for_peers(unsigned count, Timeout timeout = forever)
	{
		return open().in_time(petal_channel_peers(open().channel, count,
							  timeout.ns()));
	}
	/** Waits until a peer comes or goes. The first events name the peers that are there. */
	std::optional<Event> next_event(Timeout timeout = forever)
	{
		petal_channel_event raw{};

		raw.size = sizeof(raw);
		if (!open().in_time(petal_channel_next_event(
			    open().channel, &raw, timeout.ns())))
			return std::nullopt;
		return Event{ raw.change == PETAL_CHANNEL_JOINED, raw.peer,
			      raw.peers, raw.pid, raw.program };
	}
	/** The memory that the channel has got. Its texts are valid until the close. */
	struct petal_channel_memory memory() const
	{
		struct petal_channel_memory memory{};

		memory.size = sizeof(memory);
		if (int err = petal_channel_get_memory(open().channel, &memory))
			detail::fail(open().channel, err);
		return memory;
	}
	/** The fixed arena of this writer, or that of this reader's last message. Since 0.5.0. */
	Arena arena() const
	{
		void *start = nullptr;
		std::uint64_t size = 0;

		if (int err = petal_channel_get_arena(open().channel, &start,
						      &size))
			detail::refuse(
				-err,
				"there is no arena: expected \"fixed\" on both sides");
		return { start, static_cast<std::size_t>(size) };
	}
	Snapshot snapshot()
	{
		petal_channel_snapshot *raw = nullptr;

		if (int err = petal_channel_look_own(open().channel, &raw))
			detail::fail(open().channel, err);
		return Snapshot(raw);
	}
	/** After a timeout: one sentence that names the program that holds things up. */
	std::string why_waiting()
	{
		return petal_channel_explain(open().channel, -ETIMEDOUT);
	}

protected:
	Channel(const std::string &name, petal_channel_role role,
		const Options &options)
	    : open_(std::make_shared<detail::Open>())
	{
		auto flag = [](bool is_set, std::uint32_t bit) {
			return is_set ? bit : 0;
		};
		petal_channel_setup setup{};

		setup.size = sizeof(setup);
		setup.flags =
			flag(options.spin, PETAL_CHANNEL_SPIN) |
			flag(options.replay, PETAL_CHANNEL_REPLAY) |
			flag(options.shared, PETAL_CHANNEL_SHARED) |
			flag(options.lossless, PETAL_CHANNEL_LOSSLESS) |
			flag(options.huge_pages, PETAL_CHANNEL_HUGE_PAGES) |
			flag(options.slow_tier, PETAL_CHANNEL_SLOW_TIER) |
			flag(options.fixed, PETAL_CHANNEL_FIXED) |
			flag(options.times, PETAL_CHANNEL_TIMES) |
			flag(options.lossy, PETAL_CHANNEL_LOSSY) |
			flag(options.references, PETAL_CHANNEL_REFERENCES) |
			flag(options.no_wake, PETAL_CHANNEL_NO_WAKE) |
			flag(options.latest, PETAL_CHANNEL_LATEST) |
			flag(options.newest, PETAL_CHANNEL_NEWEST);
		setup.history = options.history;
		setup.keys = options.keys;
		setup.key_bytes = options.key_bytes;
		setup.value_bytes = options.value_bytes;
		setup.alignment = options.alignment;
		setup.type = options.type ? &*options.type : nullptr;
		setup.answer_type = options.answer_type ? &*options.answer_type
							: nullptr;
		setup.bytes = options.bytes;
		setup.arena_bytes = options.arena_bytes;
		setup.folder = detail::c_path(options.folder);
		setup.device = detail::c_path(options.device);
		setup.nodes = options.nodes;
		if (int err = petal_channel_open_with(detail::c_text(name),
						      role, &setup,
						      &open_->channel))
			detail::fail(nullptr, err);
		open_->gate->channel = open_->channel;
		open_->detaches = role == PETAL_CHANNEL_RECEIVE ||
				  role == PETAL_CHANNEL_SUBSCRIBE;
		open_->serves = role == PETAL_CHANNEL_SERVE;
		open_->receives = role == PETAL_CHANNEL_RECEIVE;
	}
	Channel(Channel &&) noexcept = default;
	Channel &operator=(Channel &&other) noexcept
	{
		if (this != &other) {
			close();
			open_ = std::move(other.open_);
		}
		return *this;
	}
	~Channel()
	{
		close();
	}

	detail::Open &open() const
	{
		if (!open_)
			detail::refuse(EBADF, "the channel is closed");
		return *open_;
	}

	/** Space for a message of at most @size bytes. */
	std::optional<Claim> claim(std::size_t size, Timeout timeout)
	{
		return open().take_space(petal_channel_claim, size, timeout);
	}
	Claim claim(std::size_t size)
	{
		return claim(size, forever).value();
	}
	/** As claim(), but no reader copies the message, even if it is small. */
	std::optional<Claim> loan(std::size_t size, Timeout timeout)
	{
		return open().take_space(petal_channel_loan, size, timeout);
	}
	Claim loan(std::size_t size)
	{
		return loan(size, forever).value();
	}

private:
	friend class WaitSet;
	std::shared_ptr<detail::Open> open_;
};

/** Lets one thread wait for many channels. See petal_channel_set_wait(). */
class WaitSet
{
public:
	static constexpr unsigned readable = PETAL_CHANNEL_READABLE;
	static constexpr unsigned writable = PETAL_CHANNEL_WRITABLE;
	static constexpr unsigned events = PETAL_CHANNEL_EVENTS;

	struct Ready {
		std::size_t key;
		unsigned interests;
	};

	explicit WaitSet(bool spin = false)
	{
		petal_channel_set *raw = nullptr;

		check(petal_channel_set_open(spin ? PETAL_CHANNEL_SPIN : 0,
					     &raw));
		set_.reset(raw, petal_channel_set_close);
	}
	WaitSet(WaitSet &&) noexcept = default;
	WaitSet &operator=(WaitSet &&) noexcept = default;

	/** Watches a channel until it is removed or closed. The channel may be moved meanwhile. */
	void add(Channel &channel, std::size_t key,
		 unsigned interests = readable)
	{
		detail::Open &open = channel.open();

		open.in_time(
			petal_channel_set_add(get(), open.channel, interests,
					      reinterpret_cast<void *>(key)));
		open.set = set_;
	}
	void remove(Channel &channel)
	{
		check(petal_channel_set_remove(get(), channel.open().channel));
	}
	/** The next ready channel, whose call with no_wait may still find nothing. */
	[[nodiscard]] std::optional<Ready> wait(Timeout timeout = forever)
	{
		void *key = nullptr;
		int ready = petal_channel_set_wait(get(), timeout.ns(), &key);

		if (ready == -ETIMEDOUT)
			return std::nullopt;
		check(ready);
		return Ready{ reinterpret_cast<std::size_t>(key),
			      static_cast<unsigned>(ready) };
	}

private:
	static void check(int err)
	{
		if (err == -ENOENT)
			detail::refuse(
				ENOENT,
				"the wait set is empty, or lacks this channel");
		if (err < 0)
			detail::refuse(-err, std::string("wait set: ") +
						     petal_strerror(err));
	}
	petal_channel_set *get() const
	{
		check(set_ ? 0 : -EBADF);
		return set_.get();
	}

	std::shared_ptr<petal_channel_set> set_;
};

namespace detail
{

Open::~Open()
{
	if (last)
		last->destroy();
	end_claim();
	gate->close();
	if (aborts || unconfirmed)
		petal_channel_abort(channel);
	else
		petal_channel_close(channel);
}

/* The handle is gone, and only kept messages own the channel. After an error, the seat stays. */
void Open::detach() noexcept
{
	if (auto watcher = set.lock())
		petal_channel_set_remove(watcher.get(), channel);
	if (!detaches)
		return;
	if (last)
		last->destroy();
	gate->close();
	petal_channel_detach(channel, !aborts, kept.data(),
			     length(kept.size()));
}

void Open::end_last() noexcept
{
	if (last)
		last->forget();
}

void Open::end_claim() noexcept
{
	if (claim)
		std::exchange(claim, nullptr)->open_ = nullptr;
}

/* A claim remains only if it was to be sent, and that has failed. */
void Open::end_claim_after(const void *bytes, int err) noexcept
{
	if (claim && (!err || claim->data_ != bytes))
		end_claim();
}

std::optional<Claim> Open::take_space(decltype(petal_channel_claim) call,
				      std::size_t size, Timeout timeout)
{
	void *space = nullptr;

	end_claim();
	if (!in_time(call(channel, length(size), timeout.ns(), &space)))
		return std::nullopt;
	return Claim(*this, space, size);
}

class Writer : public Channel
{
public:
	using Channel::claim;
	using Channel::loan;

	/** As loan(), but the writer may have many of these at once. Since 0.5.0. */
	std::optional<Buffer> acquire(std::size_t size, Timeout timeout)
	{
		Open &own = open();
		void *data = nullptr;

		own.end_claim();
		if (!own.in_time(petal_channel_acquire(
			    own.channel, length(size), timeout.ns(), &data)))
			return std::nullopt;
		return Buffer(own, data, size);
	}
	Buffer acquire(std::size_t size)
	{
		return acquire(size, forever).value();
	}
	/** Sends a buffer without a copy. After a timeout, returns false and leaves the buffer. */
	[[nodiscard]] bool submit(Buffer &buffer, Timeout timeout)
	{
		Open &own = open();

		own.end_claim();
		if (!own.in_time(petal_channel_submit(
			    own.channel, buffer.data(), length(buffer.size()),
			    timeout.ns())))
			return false;
		buffer.open_.reset();
		return true;
	}
	void submit(Buffer &buffer)
	{
		static_cast<void>(submit(buffer, forever));
	}

	/**
	 * Passes a received message on, as petal_channel_forward() does. The call uses both
	 * channels. Returns nothing after a timeout. Since 0.5.0.
	 */
	[[nodiscard]] std::optional<Forwarded> forward(const Message &message,
						       Timeout timeout)
	{
		Open &own = open();
		int result;

		message.check();
		own.end_claim();
		result = petal_channel_forward(own.channel,
					       message.open_->channel,
					       &message.raw_, timeout.ns());
		if (!own.in_time(std::min(result, 0)))
			return std::nullopt;
		return result ? Forwarded::copied : Forwarded::in_place;
	}
	Forwarded forward(const Message &message)
	{
		return forward(message, forever).value();
	}

	/** Returns false if the channel is still full after the timeout. */
	[[nodiscard]] bool send(Bytes bytes, Timeout timeout)
	{
		Open &own = open();
		int err = petal_channel_send(own.channel, bytes.data(),
					     length(bytes.size()),
					     timeout.ns());

		own.end_claim_after(bytes.data(), err);
		return own.in_time(err);
	}
	void send(Bytes bytes)
	{
		static_cast<void>(send(bytes, forever));
	}
	/**
	 * Sends each element of a container as a message, with few wake-ups. Returns their number,
	 * which is too low only if the channel has stayed full for @timeout.
	 */
	template <class Container>
	std::size_t send_batch(const Container &messages,
			       Timeout timeout = forever)
	{
		static_assert(std::is_lvalue_reference_v<decltype(*std::begin(
				      messages))>,
			      "expected a container that stores its elements");
		Open &own = open();
		std::size_t sent = 0;

		own.end_claim();
		for (auto first = std::begin(messages);
		     first != std::end(messages);) {
			iovec parts[64];
			std::uint32_t count = 0;

			for (auto at = first; at != std::end(messages) &&
					      count < std::size(parts);
			     ++at) {
				const Bytes bytes(*at);

				parts[count++] = { const_cast<std::byte *>(
							   bytes.data()),
						   bytes.size() };
			}
			int more = petal_channel_send_batch(
				own.channel, parts, count, timeout.ns());
			if (!own.in_time(more))
				break;
			std::advance(first, more);
			sent += static_cast<std::size_t>(more);
		}
		return sent;
	}
	/** NAME@NODE: waits until that host has all messages. Returns false after the timeout. */
	bool flush(Timeout timeout = forever)
	{
		return open().in_time(
			petal_channel_flush(open().channel, timeout.ns()));
	}

protected:
	using Channel::Channel;
};

template <class M> class Reader : public Channel
{
public:
	/** The end of a loop over messages. */
	struct End {
	};

	/** The messages for a range-based for loop. It ends by a timeout or an Interrupter. */
	class Iterator
	{
	public:
		M &operator*() noexcept
		{
			return message_;
		}
		Iterator &operator++()
		{
			message_.finish();
			int err = reader_->fetch(message_, timeout_);

			is_over_ = err == -EINTR ||
				   !reader_->open().in_time(err);
			return *this;
		}
		bool operator!=(End) const noexcept
		{
			return !is_over_;
		}

	private:
		friend class Reader;
		Iterator(Reader &reader, Timeout timeout)
		    : reader_(&reader), timeout_(timeout)
		{
			++*this;
		}

		Reader *reader_;
		Timeout timeout_;
		M message_;
		bool is_over_ = false;
	};

	struct Range {
		Reader &reader;
		Timeout timeout;

		Iterator begin() const
		{
			return Iterator(reader, timeout);
		}
		End end() const noexcept
		{
			return {};
		}
	};

	/** Finishes the previous message, and waits for the next one. */
	[[nodiscard]] std::optional<M> next(Timeout timeout)
	{
		std::optional<M> message(std::in_place);

		if (!open().in_time(fetch(*message, timeout)))
			message.reset();
		return message;
	}
	[[nodiscard]] M next()
	{
		M message;

		open().in_time(fetch(message, forever));
		return message;
	}
	/** Waits for a message, and takes up to @most that one writer has sent in a row. */
	[[nodiscard]] Batch next_batch(std::size_t most,
				       Timeout timeout = forever)
	{
		static_assert(std::is_same_v<M, Message>,
			      "expected a Receiver or a Subscriber");
		Open &own = open();
		Batch batch;

		own.go_on();
		own.batch.resize(most);
		int count =
			petal_channel_next_batch(own.channel, own.batch.data(),
						 length(most), timeout.ns());
		if (own.in_time(count)) {
			Message &last = batch;

			batch.count_ = static_cast<std::size_t>(count);
			last.raw_ = own.batch[batch.count_ - 1];
			last.begin(own);
		}
		return batch;
	}
	/** The messages until none has come for @timeout. With no_wait: those that are there. */
	Range messages(Timeout timeout) & noexcept
	{
		return { *this, timeout };
	}
	Iterator begin()
	{
		return Iterator(*this, forever);
	}
	End end() const noexcept
	{
		return {};
	}

protected:
	using Channel::Channel;

private:
	int fetch(M &message, Timeout timeout)
	{
		Open &own = open();

		own.go_on();
		int err = petal_channel_next(own.channel, &message.raw_,
					     timeout.ns());
		if constexpr (std::is_same_v<M, Answer>) {
			message.error_ = -err;
			if (err == -ENODATA || err == -ETIME)
				return 0;
		}
		if (!err)
			message.begin(own);
		return err;
	}
};

} // namespace detail

/** Sends messages, each of which one receiver gets. */
class Sender : public detail::Writer
{
public:
	explicit Sender(const std::string &name, const Options &options = {})
	    : Writer(name, PETAL_CHANNEL_SEND, options)
	{
	}
};

class Receiver : public detail::Reader<Message>
{
public:
	explicit Receiver(const std::string &name, const Options &options = {})
	    : Reader(name, PETAL_CHANNEL_RECEIVE, options)
	{
	}
};

/** Sends messages that all subscribers get. */
class Publisher : public detail::Writer
{
public:
	explicit Publisher(const std::string &name, const Options &options = {})
	    : Writer(name, PETAL_CHANNEL_PUBLISH, options)
	{
	}
};

class Subscriber : public detail::Reader<Message>
{
public:
	explicit Subscriber(const std::string &name,
			    const Options &options = {})
	    : Reader(name, PETAL_CHANNEL_SUBSCRIBE, options)
	{
	}
};

/** Sends requests, each of which one server answers. next() returns the results of ask(). */
class Caller : public detail::Reader<Answer>
{
public:
	explicit Caller(const std::string &name, const Options &options = {})
	    : Reader(name, PETAL_CHANNEL_CALL, options)
	{
	}
	using Channel::claim;
	using Channel::loan;

	/** Sends a request, and waits for its answer. Throws ENODATA if the server gives none. */
	[[nodiscard]] std::optional<Message> call(Bytes bytes, Timeout timeout)
	{
		detail::Open &own = open();
		std::optional<Message> answer(std::in_place);

		own.go_on();
		own.end_claim();
		if (own.in_time(petal_channel_call(own.channel, bytes.data(),
						   detail::length(bytes.size()),
						   timeout.ns(),
						   &answer->raw_)))
			answer->begin(own);
		else
			answer.reset();
		return answer;
	}
	Message call(Bytes bytes)
	{
		return call(bytes, forever).value();
	}
	/**
	 * Sends a request that may wait @timeout for its answer, and returns the request's number.
	 * Returns nothing if the channel is still full after @wait.
	 */
	[[nodiscard]] std::optional<std::uint32_t>
	ask(Bytes bytes, Timeout timeout, Timeout wait)
	{
		detail::Open &own = open();
		std::uint32_t id = 0;
		int err = petal_channel_ask(own.channel, bytes.data(),
					    detail::length(bytes.size()),
					    wait.ns(), timeout.ns(), &id);

		own.end_claim_after(bytes.data(), err);
		if (!own.in_time(err))
			return std::nullopt;
		return id;
	}
	std::uint32_t ask(Bytes bytes, Timeout timeout = forever)
	{
		return ask(bytes, timeout, forever).value();
	}
	/** Gives up a request of ask(), which then has no result. */
	void cancel(std::uint32_t id)
	{
		open().in_time(petal_channel_cancel(open().channel, id));
	}
};

/** Answers requests. A request that it keeps can be answered later, in any order. */
class Server : public detail::Reader<Request>
{
public:
	explicit Server(const std::string &name, const Options &options = {})
	    : Reader(name, PETAL_CHANNEL_SERVE, options)
	{
	}
	/* The space of petal_channel_claim() would end with the last request. */
	using Channel::loan;
};

} // namespace petalith

#endif
