/* SPDX-License-Identifier: Apache-2.0 */
/*
 * mirror - how far `petal backup --follow` lags behind a ring
 *
 *    this program --> three nodes <-- TLS -- a proxy that delays each byte by 50 ms -- the mirror
 *
 * The program puts messages at a fixed rate, and takes and acknowledges all but a backlog. A sample
 * is the time from the start of a put until the mirror's folder has a restore point that includes
 * it. A round is one second. The proxy does not limit the bandwidth, and loses nothing.
 */
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "bench/method/options.h"
#include "bench/method/row.h"
#include "bench/porch.h"
#include "fabric/cli/backup/file.h"
#include "shm/clock.h"

#define DELAY_NS PETAL_MS(50)
#define PATIENCE_NS PETAL_S(60)
#define BYTES 1024u
#define BYTES_MAX 2048u
#define BATCH 50u
#define BACKLOG 2000u
#define CHUNK_BYTES 65536u

static const struct {
	const char *question;
	unsigned per_s;
} legs[] = { { "1000/s", 1000 }, { "20000/s", 20000 } };

static struct porch porch;
static struct petal_nest nest;
static struct petal_histogram lags;
static uint8_t payload[BYTES_MAX];

/* The proxy. */

struct chunk {
	struct chunk *next;
	uint64_t due_ns;
	ssize_t length;
	uint8_t bytes[CHUNK_BYTES];
};

static void delay_bytes(int from, int to)
{
	struct chunk *first = NULL, **end = &first, *one;
	struct pollfd watch = { from, POLLIN, 0 };

	for (;;) {
		uint64_t now_ns = petal_clock_now_ns();
		struct timespec left = petal_clock_timespec(
			first != NULL && first->due_ns > now_ns
				? first->due_ns - now_ns
				: 0);

		if (ppoll(&watch, 1, first != NULL ? &left : NULL, NULL) > 0) {
			one = malloc(sizeof(*one));
			if (one == NULL ||
			    (one->length =
				     read(from, one->bytes, CHUNK_BYTES)) <= 0)
				_exit(shutdown(to, SHUT_RDWR));
			one->due_ns = petal_clock_now_ns() + DELAY_NS;
			one->next = NULL;
			*end = one;
			end = &one->next;
		}
		while ((one = first) != NULL &&
		       one->due_ns <= petal_clock_now_ns()) {
			if (send(to, one->bytes, (size_t)one->length,
				 MSG_NOSIGNAL) != one->length)
				_exit(0);
			first = one->next;
			end = first == NULL ? &first : end;
			free(one);
		}
	}
}

/* Each direction of a connection has a process, which ends with the connection. */
static void serve_proxy(void *arg)
{
	const struct sockaddr_in front = {
		.sin_family = AF_INET,
		.sin_port = htons(porch.trio.layout.nodes[0].clients),
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK),
	};
	const int on = 1;
	int fds[2];

	while ((fds[0] = accept(*(int *)arg, NULL, NULL)) >= 0) {
		fds[1] = socket(AF_INET, SOCK_STREAM, 0);
		if (connect(fds[1], (const void *)&front, sizeof(front)) < 0)
			return;
		for (unsigned i = 0; i < 2; i++) {
			setsockopt(fds[i], IPPROTO_TCP, TCP_NODELAY, &on,
				   sizeof(on));
			if (fork() == 0)
				delay_bytes(fds[i], fds[1 - i]);
		}
		close(fds[0]);
		close(fds[1]);
	}
}

/* Returns the proxy's port, or -errno. */
static int start_proxy(void)
{
	struct sockaddr_in address = {
		.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)
	};
	socklen_t length = sizeof(address);
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), err;

	if (fd < 0 || bind(fd, (void *)&address, length) < 0 ||
	    listen(fd, 16) < 0 ||
	    getsockname(fd, (void *)&address, &length) < 0)
		err = -errno;
	else
		err = petal_nest_fork(&nest, serve_proxy, &fd);
	close(fd);
	return err < 0 ? err : ntohs(address.sin_port);
}

/* The mirror. */

static int start_mirror(int port)
{
	char petal[PETAL_NEST_PATH], key[PETAL_NEST_PATH], url[64];
	char secret[64], ca[PETAL_NEST_PATH + 16];
	const char *const argv[] = { petal,      "backup", "mirror",
				     "--follow", "--key",  key,
				     "--url",    url,      NULL };
	const char *const env[] = { "PETAL_KEY_ID=" PORCH_KEY_ID, secret, ca,
				    NULL };
	int err;

	/* petal is beside petald. */
	snprintf(petal, sizeof(petal), "%.*s",
		 (int)strlen(porch.trio.petald) - 1, porch.trio.petald);
	snprintf(url, sizeof(url), "petal://127.0.0.1:%d", port);
	snprintf(secret, sizeof(secret), "PETAL_KEY_SECRET=%s", porch.secret);
	snprintf(ca, sizeof(ca), "PETAL_CA_FILE=%s", porch.ca_file);
	petal_nest_path(&nest, "backup.key", key);
	err = petal_seal_key_create(key);
	return err < 0 ? err : petal_nest_start(&nest, "mirror", argv, env);
}

/* Reads the head of an entry that is complete. See fabric/cli/backup/index.h. */
static bool read_entry(uint64_t file, off_t offset,
		       struct backup_head *ret_head)
{
	char name[64], path[PETAL_NEST_PATH];
	bool is_complete;
	int fd;

	snprintf(name, sizeof(name),
		 "mirror/" PORCH_RING "/%012" PRIu64 ".petal", file);
	petal_nest_path(&nest, name, path);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return false;
	is_complete = pread(fd, ret_head, sizeof(*ret_head), offset) ==
			      sizeof(*ret_head) &&
		      lseek(fd, 0, SEEK_END) >=
			      offset + (off_t)(sizeof(*ret_head) +
					       ret_head->body_bytes);
	close(fd);
	return is_complete;
}

/* Returns the last record of the newest point. */
static uint64_t mirrored_lsn(void)
{
	static uint64_t number = 1, file = 1, lsn;
	static off_t offset;
	struct backup_head head;

	for (;; number++) {
		if (read_entry(number, 0, &head)) {
			file = number;
			offset = 0;
		} else if (!read_entry(file, offset, &head)) {
			return lsn;
		}
		offset += (off_t)(sizeof(head) + head.body_bytes);
		if ((head.flags & BACKUP_POINT) != 0)
			lsn = head.to.lsn;
	}
}

/* The load. */

struct batch {
	uint64_t put_ns, lsn;
};

static int put_batch(struct petal_client *client, uint32_t bytes,
		     struct batch *batch)
{
	struct petal_output outputs[BATCH];
	struct petal_client_call call = {
		.size = sizeof(call),
		.verb = PETAL_CLIENT_FORWARD,
		.deadline_ns = petal_clock_now_ns() + PATIENCE_NS,
		.outputs = outputs,
		.output_count = BATCH,
	};
	int err;

	for (unsigned i = 0; i < BATCH; i++)
		outputs[i] = (struct petal_output){ .queue = PORCH_WORK,
						    .bytes = payload,
						    .length = bytes };
	batch->put_ns = petal_clock_now_ns();
	err = petal_client_run(client, &call);
	batch->lsn = call.lsn;
	return err;
}

static int finish_batch(struct petal_client *client)
{
	uint64_t end_ns = petal_clock_now_ns() + PATIENCE_NS;
	const struct petal_client_message *messages[BATCH];
	struct petal_receipt receipts[BATCH];
	int count =
		petal_client_take(client, PORCH_WORK, BATCH, end_ns, messages);

	for (int i = 0; i < count; i++)
		receipts[i] = messages[i]->receipt;
	return count <= 0 ? count
			  : petal_client_ack(client, receipts, (unsigned)count,
					     end_ns);
}

/* Puts @count batches, and waits until the mirror has all. Returns their rate, or -errno. */
static int run_leg(struct petal_client *client, uint32_t bytes, unsigned per_s,
		   unsigned count, bool takes)
{
	const struct timespec pause = petal_clock_timespec(PETAL_MS(1));
	uint64_t begun_ns = petal_clock_now_ns(),
		 gap_ns = PETAL_S(BATCH) / per_s, put_ns = 0;
	struct batch *batches = calloc(count, sizeof(*batches));
	unsigned put = 0, seen = 0;
	int err = batches == NULL ? -ENOMEM : 0;

	petal_histogram_init(&lags);
	while (err == 0 && seen < count) {
		uint64_t lsn = mirrored_lsn(), now_ns = petal_clock_now_ns();

		for (; seen < put && batches[seen].lsn <= lsn; seen++)
			petal_histogram_record(&lags,
					       now_ns - batches[seen].put_ns);
		if (petal_nest_stopped()) {
			err = -EINTR;
		} else if (seen < put &&
			   now_ns > batches[seen].put_ns + PATIENCE_NS) {
			err = -ETIMEDOUT;
		} else if (put < count && now_ns >= begun_ns + put * gap_ns) {
			err = put_batch(client, bytes, &batches[put++]);
			if (err == 0 && takes)
				err = finish_batch(client);
			put_ns = now_ns + gap_ns - begun_ns;
		} else {
			nanosleep(&pause, NULL);
		}
	}
	free(batches);
	return err < 0 ? err : (int)(PETAL_S(BATCH) * count / put_ns);
}

static int measure(struct petal_row_sink *sink,
		   const struct petal_options *options,
		   struct petal_client *client)
{
	uint32_t bytes = options->bytes != 0 ? (uint32_t)options->bytes : BYTES;
	int err = run_leg(client, bytes, 100000, BACKLOG / BATCH, false);
	struct petal_row row;

	for (size_t i = 0; err >= 0 && i < sizeof(legs) / sizeof(legs[0]);
	     i++) {
		err = run_leg(client, bytes, legs[i].per_s,
			      options->rounds * legs[i].per_s / BATCH, true);
		if (err < 0)
			break;
		petal_row_init(&row, "mirror");
		row.question = legs[i].question;
		row.impl = "petal backup --follow";
		row.level = "mem2";
		row.bytes = bytes;
		row.rounds = options->rounds;
		row.msgs_per_s = err;
		row.note = "the lag, behind 50 ms in each direction";
		petal_row_take(&row, &lags);
		err = petal_row_print(sink, &row);
	}
	return err;
}

static int run(struct petal_row_sink *sink, const struct petal_options *options)
{
	char words[256] = "", address[PETAL_NEST_PATH + 16];
	struct petal_client *client = NULL;
	int err = petal_nest_open(&nest, options->dir);

	if (err < 0)
		return err;
	err = porch_start(&porch, &nest, words, sizeof(words));
	if (err == 0)
		err = start_proxy();
	if (err > 0)
		err = start_mirror(err);
	snprintf(address, sizeof(address), PORCH_RING "@%s",
		 porch.trio.dirs[0]);
	if (err == 0)
		err = petal_client_open(address, NULL,
					petal_clock_now_ns() + PATIENCE_NS,
					&client);
	if (err == 0)
		err = measure(sink, options, client);
	if (err == -ETIMEDOUT)
		petal_nest_words(&nest, "mirror", words, sizeof(words));
	if (words[0] != '\0')
		fprintf(stderr, "mirror: %s\n", words);
	petal_client_close(client);
	petal_nest_close(&nest);
	return err;
}

int main(int argc, char **argv)
{
	static const struct petal_options_form form = {
		.bytes_max = BYTES_MAX,
		.bytes_help = "of each message",
		.quick_rounds = 2,
		.stores = true,
	};

	return petal_options_main("mirror", &form, argc, argv, run);
}
