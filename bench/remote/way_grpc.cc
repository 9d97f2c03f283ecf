/* SPDX-License-Identifier: Apache-2.0 */
/*
 * gRPC: unary calls, or one bidirectional stream, in plaintext. Both are set up for latency as in
 * bench/peers/peers_grpc.cc. The messages are byte buffers without protobuf, and each side has one
 * thread that polls one completion queue.
 */
#include <chrono>
#include <deque>
#include <memory>
#include <string>

#include <grpc/grpc.h>
#include <grpcpp/generic/async_generic_service.h>
#include <grpcpp/generic/generic_stub.h>
#include <grpcpp/grpcpp.h>

#include "bench/method/payload.h"
#include "bench/remote/way.h"

namespace
{

const std::string method = "/petalith.Bench/Trip";

enum Variant : unsigned { UNARY, STREAM };

/* Returns 0 for an event, 1 at the deadline, or -errno. */
int next_event(const rpc_end *end, grpc::CompletionQueue &queue,
	       std::uint64_t deadline_ns, void **tag, bool *ok)
{
	const bool never = deadline_ns == PETAL_CLOCK_NEVER;

	while (true) {
		gpr_timespec until = gpr_inf_past(GPR_CLOCK_MONOTONIC);

		if (!end->leg->spin && never)
			until = gpr_inf_future(GPR_CLOCK_MONOTONIC);
		else if (!end->leg->spin)
			until = gpr_time_add(
				gpr_now(GPR_CLOCK_MONOTONIC),
				gpr_time_from_nanos(
					static_cast<std::int64_t>(
						deadline_ns -
						petal_clock_now_ns()),
					GPR_TIMESPAN));
		auto status = queue.AsyncNext(tag, ok, until);
		if (status != grpc::CompletionQueue::TIMEOUT)
			return status == grpc::CompletionQueue::GOT_EVENT
				       ? 0
				       : -ESHUTDOWN;
		if (!never && petal_clock_has_come(deadline_ns))
			return 1;
	}
}

grpc::ByteBuffer buffer_of(grpc_slice raw)
{
	grpc::Slice slice(raw, grpc::Slice::STEAL_REF);

	return grpc::ByteBuffer(&slice, 1);
}

/* A large message arrives in pieces, and costs a copy. After an error, the slice is empty. */
grpc::Slice slice_of(const grpc::ByteBuffer &buffer)
{
	grpc::Slice slice;

	if (buffer.TrySingleSlice(&slice).ok() ||
	    buffer.DumpToSingleSlice(&slice).ok())
		return slice;
	return grpc::Slice();
}

/* One side of a stream. gRPC allows one read and one write at a time, so later writes wait here. */
template <class Stream> struct Duplex {
	Stream *stream = nullptr;
	std::deque<grpc::ByteBuffer> unsent; /* the first is being written */
	grpc::ByteBuffer received;
	bool is_reading = false;

	void write_first()
	{
		grpc::WriteOptions options;

		/* Messages that wait behind this one share its system call. */
		if (unsent.size() > 1)
			options.set_buffer_hint();
		stream->Write(unsent.front(), options, &unsent);
	}

	void send(grpc_slice raw)
	{
		unsent.push_back(buffer_of(raw));
		if (unsent.size() == 1)
			write_first();
	}

	/* Returns 0 for a message in @received, 1 at the deadline, or -errno. */
	int receive(const rpc_end *end, grpc::CompletionQueue &queue,
		    std::uint64_t deadline_ns)
	{
		void *tag;
		bool ok;

		if (!is_reading)
			stream->Read(&received, &received);
		is_reading = true;
		while (true) {
			int err =
				next_event(end, queue, deadline_ns, &tag, &ok);

			if (err != 0 || !ok)
				return err != 0 ? err : -ECONNRESET;
			if (tag == &received)
				break;
			unsent.pop_front();
			if (!unsent.empty())
				write_first();
		}
		is_reading = false;
		return 0;
	}
};

/* Waits for the one operation that starts a stream. */
int started(const rpc_end *end, grpc::CompletionQueue &queue)
{
	void *tag;
	bool ok;
	int err = next_event(end, queue, PETAL_CLOCK_NEVER, &tag, &ok);

	return err == 0 && !ok ? -ECONNRESET : err;
}

[[noreturn]] void serve_stream(rpc_end *end, grpc::AsyncGenericService &service,
			       grpc::ServerCompletionQueue &queue)
{
	grpc::GenericServerContext context;
	grpc::GenericServerAsyncReaderWriter stream(&context);
	Duplex<grpc::GenericServerAsyncReaderWriter> duplex;

	duplex.stream = &stream;
	service.RequestCall(&context, &stream, &queue, &queue, &context);
	rpc_ready(end);
	int err = started(end, queue);
	while (err == 0 &&
	       (err = duplex.receive(end, queue, PETAL_CLOCK_NEVER)) == 0) {
		grpc_slice raw = grpc_slice_malloc(end->leg->answer_bytes);
		grpc::Slice request = slice_of(duplex.received);

		err = rpc_work(end, request.begin(), request.size(),
			       GRPC_SLICE_START_PTR(raw));
		/* A client must not fill the memory with answers that it never reads. */
		if (duplex.unsent.size() > 2 * end->leg->window + 2)
			err = -ENOBUFS;
		if (err == 0)
			duplex.send(raw);
	}
	rpc_exit(end, err);
}

/* One call at the server. */
struct Served {
	enum { REQUESTED, READING, FINISHED } state = REQUESTED;
	grpc::GenericServerContext context;
	grpc::GenericServerAsyncReaderWriter stream{ &context };
	grpc::ByteBuffer request;
};

int answer(const rpc_end *end, Served *call)
{
	grpc_slice raw = grpc_slice_malloc(end->leg->answer_bytes);
	grpc::Slice request = slice_of(call->request);
	int err = rpc_work(end, request.begin(), request.size(),
			   GRPC_SLICE_START_PTR(raw));

	call->state = Served::FINISHED;
	if (err == 0)
		call->stream.WriteAndFinish(buffer_of(raw),
					    grpc::WriteOptions(),
					    grpc::Status::OK, call);
	return err;
}

int serve(rpc_end *end)
{
	grpc::AsyncGenericService service;
	grpc::ServerBuilder builder;
	int port = 0, err = 0;
	unsigned calls = 0;
	void *tag;
	bool ok;

	builder.AddListeningPort(end->address.text,
				 grpc::InsecureServerCredentials(), &port);
	builder.AddChannelArgument(GRPC_ARG_OPTIMIZATION_TARGET, "latency");
	builder.AddChannelArgument(GRPC_ARG_MINIMAL_STACK, 1);
	builder.AddChannelArgument(GRPC_ARG_ALLOW_REUSEPORT, 0);
	builder.SetMaxReceiveMessageSize(static_cast<int>(end->leg->bytes));
	builder.RegisterAsyncGenericService(&service);
	auto queue = builder.AddCompletionQueue();
	auto server = builder.BuildAndStart();
	auto expect = [&] {
		auto *call = new Served;

		/* A client must not fill the memory with more calls than it has announced. */
		if (++calls > 4 * end->leg->window + 64)
			rpc_exit(end, -ENOBUFS);
		service.RequestCall(&call->context, &call->stream, queue.get(),
				    queue.get(), call);
	};

	if (!server || port <= 0)
		rpc_exit(end, -EADDRNOTAVAIL);
	if (end->leg->way->variant == STREAM)
		serve_stream(end, service, *queue);
	for (unsigned i = 0; i <= end->leg->window; i++)
		expect();
	rpc_ready(end);
	while (err == 0 && (err = next_event(end, *queue, PETAL_CLOCK_NEVER,
					     &tag, &ok)) == 0) {
		auto *call = static_cast<Served *>(tag);

		if (!ok || call->state == Served::FINISHED) {
			delete call;
			calls--;
		} else if (call->state == Served::REQUESTED) {
			expect();
			call->state = Served::READING;
			call->stream.Read(&call->request, call);
		} else {
			err = answer(end, call);
		}
	}
	/* A return would run gRPC's destructors in the middle of its work. */
	rpc_exit(end, err);
}

struct Client {
	grpc::CompletionQueue queue;
	std::unique_ptr<grpc::GenericStub> stub;
	grpc::ClientContext context;
	Duplex<grpc::GenericClientAsyncReaderWriter> duplex;
};

/* One call at the client. */
struct Asked {
	grpc::ClientContext context;
	std::unique_ptr<grpc::GenericClientAsyncResponseReader> reader;
	grpc::ByteBuffer answer;
	grpc::Status status;
};

int dial(rpc_end *end)
{
	grpc::ChannelArguments arguments;

	snprintf(end->board->version, sizeof(end->board->version),
		 "gRPC C++ %s", grpc::Version().c_str());
	arguments.SetString(GRPC_ARG_OPTIMIZATION_TARGET, "latency");
	arguments.SetInt(GRPC_ARG_MINIMAL_STACK, 1);
	arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
	arguments.SetMaxReceiveMessageSize(RPC_BYTES_MAX);
	/* With this prefix, gRPC asks no name server. */
	auto channel = grpc::CreateCustomChannel(
		std::string(*end->address.text == '[' ? "ipv6:" : "ipv4:") +
			end->address.text,
		grpc::InsecureChannelCredentials(), arguments);
	auto *client = new Client;

	end->state = client;
	client->stub = std::make_unique<grpc::GenericStub>(channel);
	if (end->leg->way->variant == UNARY)
		return 0;
	client->duplex.stream =
		client->stub
			->PrepareCall(&client->context, method, &client->queue)
			.release();
	client->duplex.stream->StartCall(client);
	return started(end, client->queue);
}

int post_stream(rpc_end *end, std::uint64_t sequence)
{
	grpc_slice raw = grpc_slice_malloc(end->bytes);

	petal_payload_fill(GRPC_SLICE_START_PTR(raw), end->bytes, sequence);
	static_cast<Client *>(end->state)->duplex.send(raw);
	return 0;
}

int await_stream(rpc_end *end, std::uint64_t deadline_ns,
		 std::uint64_t *ret_sequence)
{
	auto *client = static_cast<Client *>(end->state);
	int err = client->duplex.receive(end, client->queue, deadline_ns);

	if (err != 0)
		return err;
	grpc::Slice slice = slice_of(client->duplex.received);
	return rpc_check(end, slice.begin(), slice.size(), ret_sequence);
}

int post(rpc_end *end, std::uint64_t sequence)
{
	auto *client = static_cast<Client *>(end->state);
	grpc_slice raw = grpc_slice_malloc(end->bytes);
	auto *call = new Asked;

	petal_payload_fill(GRPC_SLICE_START_PTR(raw), end->bytes, sequence);
	call->reader = client->stub->PrepareUnaryCall(
		&call->context, method, buffer_of(raw), &client->queue);
	call->reader->StartCall();
	call->reader->Finish(&call->answer, &call->status, call);
	return 0;
}

int await(rpc_end *end, std::uint64_t deadline_ns, std::uint64_t *ret_sequence)
{
	void *tag;
	bool ok;
	int err = next_event(end, static_cast<Client *>(end->state)->queue,
			     deadline_ns, &tag, &ok);

	if (err != 0)
		return err;
	std::unique_ptr<Asked> call(static_cast<Asked *>(tag));
	if (!ok || !call->status.ok())
		return rpc_fail(end, -ECONNRESET, "gRPC: %s",
				call->status.error_message().c_str());
	grpc::Slice slice = slice_of(call->answer);
	return rpc_check(end, slice.begin(), slice.size(), ret_sequence);
}

constexpr rpc_way way()
{
	rpc_way way = {};

	way.name = "grpc";
	way.remark =
		"plaintext unary calls, without protobuf, with the minimal stack; asleep, its "
		"timers count whole milliseconds, which delays requests at a fixed rate";
	way.peer = true;
	way.serve = serve;
	way.connect = dial;
	way.post = post;
	way.await = await;
	return way;
}

constexpr rpc_way stream_way()
{
	rpc_way stream = way();

	stream.name = "grpc-stream";
	stream.remark =
		"one bidirectional stream in plaintext, without protobuf, with the "
		"minimal stack; asleep, its timers count whole milliseconds";
	stream.variant = STREAM;
	stream.post = post_stream;
	stream.await = await_stream;
	return stream;
}

} // namespace

const rpc_way rpc_grpc = way();
const rpc_way rpc_grpc_stream = stream_way();
