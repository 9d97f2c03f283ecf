/* SPDX-License-Identifier: Apache-2.0 */
#include "bench/remote/listener.h"

#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "bench/method/machine.h"
#include "bench/remote/line.h"
#include "bench/remote/side.h"
#include "shm/error.h"

#define LEG_MAX_NS PETAL_S(120)
#define CALLER_MAX_NS PETAL_S(3600)
#define PROOF_MAX_NS PETAL_S(5)
#define MARKS_MAX 2u
/* Fine readings of the energy betray what other programs calculate, so Linux hides the counters. */
#define ENERGY_MIN_NS PETAL_MS(20)

struct session {
	const struct rpc_listener *listener;
	int fd;
	const char *fault; /* of the caller */
};

static const struct rpc_way *way_named(const struct rpc_listener *listener,
				       const char *name)
{
	for (const struct rpc_way *const *way = listener->ways; *way; way++)
		if (!(*way)->is_local && strcmp((*way)->name, name) == 0)
			return *way;
	return NULL;
}

/* Returns what is wrong with the line, or NULL. An unknown way is NULL in the leg. */
static const char *leg_parse(const struct rpc_listener *listener, char *at,
			     struct rpc_leg *leg)
{
	const char *verb = strsep(&at, " "), *name = strsep(&at, " "),
		   *provider;
	uint64_t numbers[6];
	size_t length = 0;

	if (strcmp(verb, "leg") != 0 ||
	    !rpc_line_numbers(&at, UINT32_MAX, numbers, 6))
		return "expected the word leg, a contender and six numbers";
	*leg = (struct rpc_leg){
		.way = way_named(listener, name),
		.bytes = (uint32_t)numbers[0],
		.answer_bytes = (uint32_t)numbers[1],
		.bulk_bytes = (uint32_t)numbers[2],
		.window = (uint32_t)numbers[3],
		.pairs = (uint32_t)numbers[4],
		.spin = numbers[5] != 0,
	};
	provider = strsep(&at, " ");
	if (!at || strlen(provider) >= sizeof(leg->provider) ||
	    sodium_hex2bin(leg->key, sizeof(leg->key), at, strlen(at), NULL,
			   &length, NULL) != 0 ||
	    length != sizeof(leg->key))
		return "expected a provider, and a key of 64 hexadecimal digits";
	snprintf(leg->provider, sizeof(leg->provider), "%s", provider);
	if (!listener->is_private &&
	    (leg->pairs > 1 || leg->bulk_bytes || !leg->answer_bytes))
		return "expected one pair, with answers and without bulk";
	return rpc_leg_fault(leg);
}

/* A server listens only at the address that the caller has reached. */
static int choose_address(const struct session *session, struct rpc_end *end)
{
	int fd, err = rpc_address_of(session->fd, false, &end->address);

	if (err < 0)
		return err;
	rpc_address_move(&end->address, session->listener->data_port);
	fd = rpc_listen(&end->address);
	if (fd < 0)
		return rpc_fail(end, fd, "cannot listen at %s: %s",
				end->address.text, petal_strerror(fd));
	err = rpc_address_of(fd, false, &end->address);
	close(fd);
	return err;
}

static int serve(struct rpc_end *end)
{
	int fd = open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC);

	/* A caller could fill the memory through a router. Then the server dies first. */
	if (fd >= 0) {
		dprintf(fd, "1000");
		close(fd);
	}
	/* Only the listener talks to the caller. */
	close(end->control_fd);
	end->control_fd = -1;
	return end->leg->way->serve(end);
}

/* Waits for a line. If the server fails meanwhile, the caller is told. */
static int hear_beside(const struct session *session,
		       const struct rpc_side *side, uint64_t deadline_ns,
		       char line[RPC_LINE_BYTES])
{
	int err;

	while (rpc_poll(session->fd, POLLIN,
			petal_clock_now_ns() + PETAL_S(1)) == 1 &&
	       !petal_clock_has_come(deadline_ns)) {
		bool has_crashed = petal_nest_check(&side->nest, 0, 1) < 0 &&
				   !side->end.board->has_exited;

		if (has_crashed)
			side->end.board->err =
				rpc_fail(&side->end, -ECHILD,
					 "a signal has ended the server");
		if (side->end.board->err == 0)
			continue;
		err = rpc_line_say(session->fd, RPC_BROKEN);
		if (err < 0)
			return err;
		break;
	}
	return petal_clock_has_come(deadline_ns)
		       ? -ETIMEDOUT
		       : rpc_line_hear(session->fd, deadline_ns, line);
}

/* Answers marks until the caller ends the leg. */
static int attend(struct session *session, const struct rpc_side *side)
{
	uint64_t deadline_ns = petal_clock_now_ns() + LEG_MAX_NS;
	char line[RPC_LINE_BYTES];
	struct rpc_meter meter;
	uint64_t first_ns = 0, first_uj = 0;
	int err = 0;

	for (unsigned marks = 0; err == 0; marks++) {
		err = hear_beside(session, side, deadline_ns, line);
		if (err < 0 || strcmp(line, "end") == 0)
			break;
		if (strcmp(line, "mark") != 0) {
			session->fault = "expected mark or end";
			return -EPROTO;
		}
		if (marks == MARKS_MAX && !session->listener->is_private) {
			session->fault = "expected end after two marks";
			return -EPROTO;
		}
		rpc_meter_read(side->end.board, &meter);
		if (marks == 0) {
			first_ns = petal_clock_now_ns();
			first_uj = meter.energy_uj;
		}
		if (marks == 0 || meter.energy_uj < first_uj ||
		    !petal_clock_has_come(first_ns + ENERGY_MIN_NS))
			meter.energy_uj = first_uj;
		err = rpc_line_say(session->fd,
				   "%" PRIu64 " %" PRIu64 " %" PRIu64,
				   meter.cpu_ns, meter.energy_uj - first_uj,
				   meter.served);
	}
	return err;
}

static int run_leg(struct session *session, const struct rpc_leg *leg)
{
	struct rpc_side side = { .end = { .leg = leg,
					  .cpu = session->listener->cpu,
					  .device = session->listener->device,
					  .control_fd = session->fd } };
	char words[RPC_WORDS_BYTES] = "";
	int err = rpc_side_open(&side);

	if (err == 0)
		err = choose_address(session, &side.end);
	if (err == 0)
		err = rpc_side_run(&side, serve, RPC_PATIENCE_NS);
	if (err < 0) {
		rpc_side_explain(&side, err, words);
		rpc_side_close(&side);
		return rpc_line_say(session->fd, "%s %s",
				    err == RPC_LACKS ? "lacks" : "fails",
				    words);
	}
	err = rpc_line_say(session->fd, "port %u", side.end.address.port);
	if (err == 0)
		err = attend(session, &side);
	if (side.end.board->err < 0)
		rpc_side_explain(&side, side.end.board->err, words);
	rpc_side_close(&side);
	return err < 0 ? err : rpc_line_say(session->fd, "ended %s", words);
}

static int greet(int fd)
{
	struct petal_machine machine;

	petal_machine_read(&machine);
	return rpc_line_say(fd, RPC_GREETING " %u %u %d %d %s %s %s",
			    machine.cpus, machine.busy_percent,
			    machine.hugepages, machine.saves_power,
			    machine.boot, machine.kernel, machine.cpu);
}

static int authenticate(struct session *session)
{
	char line[RPC_LINE_BYTES] = RPC_PROVE, proof[RPC_PROOF_BYTES];
	uint8_t nonce[16];
	int err;

	randombytes_buf(nonce, sizeof(nonce));
	sodium_bin2hex(line + strlen(RPC_PROVE), 2 * sizeof(nonce) + 1, nonce,
		       sizeof(nonce));
	rpc_line_proof(session->listener->key, line, proof);
	err = rpc_line_say(session->fd, "%s", line);
	if (err == 0)
		err = rpc_line_hear(session->fd,
				    petal_clock_now_ns() + PROOF_MAX_NS, line);
	if (err < 0 || sodium_memcmp(line, proof, sizeof(proof)) == 0)
		return err;
	session->fault = "expected the listener's key";
	return -EACCES;
}

static int run_session(struct session *session)
{
	uint64_t end_ns = petal_clock_now_ns() + CALLER_MAX_NS;
	char line[RPC_LINE_BYTES];
	struct rpc_leg leg;
	int err = session->listener->key ? authenticate(session) : 0;

	if (err == 0)
		err = greet(session->fd);
	while (err == 0 && !petal_clock_has_come(end_ns)) {
		err = rpc_line_hear(session->fd,
				    petal_clock_now_ns() + RPC_PATIENCE_NS,
				    line);
		if (err < 0)
			return err == -ECONNRESET ? 0 : err;
		if (strcmp(line, "wait") == 0)
			continue;
		session->fault = leg_parse(session->listener, line, &leg);
		if (session->fault)
			return -EPROTO;
		err = leg.way ? run_leg(session, &leg)
			      : rpc_line_say(
					session->fd,
					"lacks this contender is not built");
	}
	return err < 0 ? err : -ETIMEDOUT;
}

int rpc_listener_run(const struct rpc_listener *listener)
{
	while (true) {
		struct session session = { .listener = listener,
					   .fd = rpc_accept(listener->fd) };
		struct rpc_address caller = { .text = "?" };
		int err;

		if (session.fd < 0)
			return session.fd;
		rpc_address_of(session.fd, true, &caller);
		if (!listener->is_private)
			fprintf(stderr, "rpc: %s measures\n", caller.text);
		err = run_session(&session);
		if (err == -EPROTO && !session.fault)
			session.fault = "expected a short line of text";
		if (session.fault)
			rpc_line_say(session.fd, "fails %s", session.fault);
		if (err < 0)
			fprintf(stderr, "rpc: %s is dropped: %s\n", caller.text,
				session.fault ? session.fault
					      : petal_strerror(err));
		else if (!listener->is_private)
			fprintf(stderr, "rpc: %s is done\n", caller.text);
		close(session.fd);
	}
}
