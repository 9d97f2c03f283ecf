/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_REMOTE_LINE_H
#define PETAL_BENCH_REMOTE_LINE_H

#include "bench/remote/way.h"

/**
 * DOC: line - the control connection, which carries lines of printable ASCII
 *
 *    the caller says                               the listener answers
 *                                                  prove NONCE, if it has a key
 *    PROOF, if it is asked to
 *                                                  petalith-bench-rpc 1 CPUS BUSY HUGE SAVES BOOT
 *                                                      KERNEL CPU
 *    leg WAY BYTES ANSWER BULK WINDOW PAIRS SPIN   port PORT, or lacks WORDS, or fails WORDS
 *        PROVIDER KEY
 *    mark                                          CPU_NS ENERGY_UJ SERVED
 *                                                  broken, as soon as the server has failed
 *    end                                           ended, and WORDS if the server has failed
 *    wait                                          nothing
 *
 * The energy counts from the first mark of a leg. The listener answers anything else with
 * "fails WORDS", and hangs up.
 */

#define RPC_GREETING "petalith-bench-rpc 1"
#define RPC_PROVE "prove "
#define RPC_PROOF_BYTES 65u /* in hexadecimal, with the zero byte */
#define RPC_BROKEN "broken"
#define RPC_PORT 7620u
#define RPC_LINE_BYTES 512u

/**
 * rpc_address_parse() - read HOST, HOST:PORT or [HOST]:PORT, and look the host up
 * @ret_why: a reason, after an error
 *
 * Return: 0; -EINVAL: the text has another form; -EHOSTUNREACH: the name is unknown.
 */
int rpc_address_parse(const char *text, struct rpc_address *ret_address,
		      const char **ret_why);

/** rpc_address_of() - get the address of a socket's own end, or of its peer */
int rpc_address_of(int fd, bool of_peer, struct rpc_address *ret_address);

/** rpc_address_move() - change the port */
void rpc_address_move(struct rpc_address *address, uint16_t port);

/** rpc_line_say() - send a line; other characters than printable ASCII become '?' */
int rpc_line_say(int fd, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

/**
 * rpc_line_hear() - wait for a line, and drop its end
 *
 * Return: 0; -ETIMEDOUT; -ECONNRESET; -EPROTO: the line is too long, or not printable.
 */
int rpc_line_hear(int fd, uint64_t deadline_ns, char line[RPC_LINE_BYTES]);

/** rpc_line_proof() - sign the line "prove NONCE" by HMAC with a key of RPC_KEY_BYTES */
void rpc_line_proof(const uint8_t *key, const char *line,
		    char proof[RPC_PROOF_BYTES]);

/** rpc_line_numbers() - take decimal numbers, up to @max each, from the beginning of *@at */
bool rpc_line_numbers(char **at, uint64_t max, uint64_t *numbers,
		      unsigned count);

#endif
