/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Distributed Erlang with its defaults, in clear. Its processes neither fill nor check the payload,
 * which favours Erlang. A node runs any code for its peers, so only a listener in a private network
 * may offer this way.
 */
#include <inttypes.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "bench/peers/erl.h"
#include "bench/remote/line.h"

/* After its first line, a client runs for each line that has a duration; 0 asks for the samples. */
static const char module[] =
	"-module(petal_far). -export([main/0, echo/1]).\n"
	"main() -> io:format(\"~s~n\", [erlang:system_info(otp_release)]),\n"
	"  start(io:fread(\"\", \"~a ~d ~d ~d ~d\")).\n"
	"start(eof) -> halt();\n"
	"start({ok, [Node, Bytes, Answer, Pairs, Bulk]}) -> persistent_term:put(gap, Bulk > 0),\n"
	"  New = fun() -> spawn_link(Node, petal_far, echo, [Answer]) end,\n"
	"  [spawn_link(fun() -> calls(New(), bytes(Bulk), infinity, []) end) || Bulk > 0],\n"
	"  obey([New() || _ <- lists:seq(1, Pairs)], bytes(Bytes), Answer, []).\n"
	"bytes(N) -> binary:copy(<<1>>, N).\n"
	"now_ns() -> erlang:monotonic_time(nanosecond).\n"
	"echo(Bytes) -> answer(bytes(Bytes)).\n"
	"answer(A) -> receive {From, _} -> From ! A; _ -> ok end, answer(A).\n"
	"calls(To, B, End, Times) ->\n"
	"  [timer:sleep(1) || End /= infinity, persistent_term:get(gap)],\n"
	"  T0 = now_ns(), To ! {self(), B},\n"
	"  receive _ -> ok end, T1 = now_ns(), All = [T1 - T0 | Times],\n"
	"  if T1 < End -> calls(To, B, End, All); true -> {length(All), All} end.\n"
	"stream(To, B, End, N) -> [To ! B || _ <- lists:seq(1, 4096)],\n"
	"  calls(To, B, now_ns(), []),\n"
	"  case now_ns() < End of true -> stream(To, B, End, N + 4096); _ -> {N + 4096, []} end.\n"
	"obey(Far, B, Answer, Last) -> case io:fread(\"\", \"~d\") of\n"
	"  eof -> halt();\n"
	"  {ok, [0]} -> io:put_chars([[integer_to_list(T), 10] || T <- Last ++ [0]]),\n"
	"    obey(Far, B, Answer, []);\n"
	"  {ok, [Ns]} -> Me = self(), T0 = now_ns(),\n"
	"    [spawn_link(fun() -> Me ! {done, if Answer > 0 -> calls(To, B, T0 + Ns, []);\n"
	"      true -> stream(To, B, T0 + Ns, 0) end} end) || To <- Far],\n"
	"    {Counts, Times} = lists:unzip([receive {done, R} -> R end || _ <- Far]),\n"
	"    io:format(\"~b ~b~n\", [lists:sum(Counts), now_ns() - T0]),\n"
	"    obey(Far, B, Answer, lists:append(Times)) end.\n";

static struct petal_erl erl = { .keeps_cpus = true };

static int start(struct rpc_end *end, bool is_server)
{
	char flags[256], cookie[2 * RPC_KEY_BYTES + 1];
	int err;

	if (access(PETAL_ERL_PATH, X_OK) != 0)
		return rpc_fail(end, RPC_LACKS, "erlang-base is not installed");
	sodium_bin2hex(cookie, sizeof(cookie), end->leg->key, RPC_KEY_BYTES);
	snprintf(
		flags, sizeof(flags),
		"-name %s@%s -setcookie c%s -start_epmd false -erl_epmd_port %u%s",
		is_server ? "far" : "near", end->address.host, cookie,
		end->address.port, is_server ? "" : " -dist_listen false");
	if (setenv("ERL_FLAGS", flags, 1) < 0 ||
	    setenv("ERL_CRASH_DUMP_SECONDS", "0", 1) < 0)
		return -errno;
	err = petal_erl_open(&erl, module);
	if (err == 0)
		rpc_count(end, erl.pid);
	snprintf(end->board->version, sizeof(end->board->version), "%s",
		 erl.version);
	return err;
}

static int erlang_serve(struct rpc_end *end)
{
	int err = start(end, true);

	if (err < 0)
		return err;
	rpc_ready(end);
	return rpc_poll(-1, 0, PETAL_CLOCK_NEVER);
}

static int hear(uint64_t *numbers, unsigned count)
{
	char line[64], *at = line;

	if (petal_erl_hear(&erl, line, sizeof(line)) < 0)
		return -EPIPE;
	line[strcspn(line, "\n")] = '\0';
	return rpc_line_numbers(&at, UINT64_MAX, numbers, count) ? 0 : -EPROTO;
}

static int run_for(struct rpc_board *board, uint64_t for_ns)
{
	uint64_t numbers[2] = { 0 };
	int err = fprintf(erl.to, "%" PRIu64 "\n", for_ns) < 0
			  ? -EPIPE
			  : hear(numbers, 2);

	board->answered = numbers[0];
	board->wall_ns = numbers[1];
	return err;
}

static int erlang_run(struct rpc_end *end)
{
	const struct rpc_leg *leg = end->leg;
	uint64_t sample_ns;
	int err = start(end, false);

	if (err < 0)
		return err;
	fprintf(erl.to, "far@%s %u %u %u %u\n", end->address.host, leg->bytes,
		leg->answer_bytes, leg->pairs, leg->bulk_bytes);
	err = run_for(end->board, 1);
	if (err == 0)
		err = run_for(end->board, leg->warm_ns);
	if (err == 0)
		err = rpc_mark(end, false);
	if (err == 0)
		err = run_for(end->board, leg->for_ns);
	if (err == 0)
		err = rpc_mark(end, true);
	fputs("0\n", erl.to);
	while (err == 0 && (err = hear(&sample_ns, 1)) == 0 && sample_ns > 0)
		petal_histogram_record(&end->board->samples, sample_ns);
	return err;
}

const struct rpc_way rpc_erlang = {
	.name = "erlang",
	.remark =
		"distributed Erlang with its defaults, in plaintext; it checks no payload",
	.peer = true,
	.serve = erlang_serve,
	.run = erlang_run,
};
