/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/exec/connections.h"

#include <arpa/inet.h>
#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fabric/cli/exec/young.h"
#include "fabric/program/ask.h"
#include "fabric/program/size.h"
#include "rings/socket/report.h"

#define ROWS_MAX (1u << 18) /* of a list */
#define ADDRESS_BYTES (INET6_ADDRSTRLEN + 8)
#define SOCKET "socket:["
#define LINK "/memfd:" PETAL_SOCKET_BOARD " (deleted)"

static const struct {
	const char *key, *words;
} reasons[] = {
	[PETAL_SOCKET_YOUNG] = { "young", "too few messages for rings" },
	[PETAL_SOCKET_RING] = { "ring", "the start, and a reader that slept" },
	[PETAL_SOCKET_NO_SPIN] = { "no-spin",
				   "a CPU quota forbids spinning: lift CPUQuota= or --cpus" },
	[PETAL_SOCKET_NO_PEER] = { "no-peer",
				   "no peer under petal exec has the other end: set its "
				   "LD_PRELOAD, or see its reason" },
	[PETAL_SOCKET_ELSEWHERE] = { "elsewhere",
				     "the peer is on another host, or needs --folder" },
	[PETAL_SOCKET_STRANGER] = { "stranger",
				    "another user came: match User= with the socket's "
				    "owner, or give --folder mode 0770" },
	[PETAL_SOCKET_FOLDER] = { "folder",
				  "--folder must be writable (ReadWritePaths=), absolute, "
				  "and at most 80 bytes" },
	[PETAL_SOCKET_NO_DIAG] = { "no-diag",
				   "the peer's user is unknown: add AF_NETLINK to "
				   "RestrictAddressFamilies=" },
	[PETAL_SOCKET_UNMAPPED] = { "unmapped",
				    "a user namespace hides the peer's user: set PrivateUsers=no" },
	[PETAL_SOCKET_LIMIT] = { "limit",
				 "out of rings, or of LimitNOFILE=, TasksMax=, "
				 "LimitNPROC=, LimitAS= or LimitFSIZE=; or mlockall" },
	[PETAL_SOCKET_SHARED] = { "shared",
				  "the socket has a second holder, after dup, fork or "
				  "exec; no setting helps" },
	[PETAL_SOCKET_UNSEEN] = { "unseen",
				  "stdio, splice or raw calls; for RTLD_DEEPBIND, add the "
				  "client library to LD_PRELOAD" },
	[PETAL_SOCKET_OPTION] = { "option",
				  "a socket option needs the kernel: unset SO_RCVLOWAT, "
				  "TCP_NOTSENT_LOWAT or kernel TLS" },
	[PETAL_SOCKET_EPOLL] = { "epoll",
				 "EPOLLONESHOT or two epoll sets (MariaDB: "
				 "thread_handling=one-thread-per-connection)" },
	[PETAL_SOCKET_IO_URING] = { "io-uring",
				    "the program uses io_uring: turn it off (MariaDB: "
				    "innodb_use_native_aio=0)" },
	[PETAL_SOCKET_SECCOMP] = { "seccomp",
				   "a seccomp filter: allow @system-service in SystemCallFilter=, "
				   "and set PETAL_SOCKET_MAY_FORK=1" },
	[PETAL_SOCKET_PEER_LEFT] = { "peer-left",
				     "the peer has left the rings: see the reason at its end" },
	[PETAL_SOCKET_FAULTY] = { "faulty", "RESET: the peer damaged a ring" },
	[PETAL_SOCKET_HOLE] = { "hole",
				"RESET: bytes would have been lost or reordered" },
	[PETAL_SOCKET_REASONS] = { "unknown", "a reason of a newer library" },
};

static_assert(sizeof(reasons) / sizeof(*reasons) == PETAL_SOCKET_REASONS + 1,
	      "words for each reason");

struct rows {
	struct petal_socket_row *at;
	size_t count, room;
	ino_t *boards; /* those that were read; several processes may hold one */
	size_t board_count;
};

/* --- rows --- */

static bool add_row(struct rows *rows, const struct petal_socket_row *row)
{
	if (rows->count == rows->room) {
		size_t room = rows->room == 0 ? 64 : 2 * rows->room;
		void *at = room > ROWS_MAX
				   ? NULL
				   : reallocarray(rows->at, room, sizeof(*row));

		if (at == NULL)
			return false;
		rows->at = at;
		rows->room = room;
	}
	rows->at[rows->count++] = *row;
	return true;
}

enum choice { ALL, OPEN, OPEN_AND_ALIVE };

static bool is_chosen(const struct petal_socket_row *row, enum choice choice)
{
	if (row->state != PETAL_SOCKET_OPEN)
		return row->state == PETAL_SOCKET_CLOSED && choice == ALL;
	return choice != OPEN_AND_ALIVE ||
	       (row->pid > 0 && (kill(row->pid, 0) == 0 || errno != ESRCH));
}

/* Returns the number of rows that were lost. */
static uint64_t read_rows(int fd, enum choice choice, struct rows *rows)
{
	struct petal_socket_row some[64];
	struct petal_socket_board head;
	uint64_t count, done = 0;

	if (pread(fd, &head, sizeof(head), 0) != sizeof(head) ||
	    head.magic != PETAL_SOCKET_BOARD_MAGIC)
		return 0;
	count = head.used < head.capacity ? head.used : head.capacity;
	while (done < count && done < ROWS_MAX) {
		ssize_t got =
			pread(fd, some, sizeof(some),
			      (off_t)(sizeof(head) + done * sizeof(*some)));

		if (got < (ssize_t)sizeof(*some))
			break;
		for (size_t i = 0;
		     i < (size_t)got / sizeof(*some) && done < count;
		     i++, done++) {
			if (is_chosen(&some[i], choice) &&
			    !add_row(rows, &some[i]))
				return head.used - done;
		}
	}
	return head.used - done;
}

/* --- the list --- */

static int compare(const void *a, const void *b)
{
	const struct petal_socket_row *one = a, *other = b;
	uint64_t its = one->ring_sent + one->ring_received + one->tcp_sent +
		       one->tcp_received;
	uint64_t others = other->ring_sent + other->ring_received +
			  other->tcp_sent + other->tcp_received;

	if (its != others)
		return its < others ? 1 : -1;
	return one->pid != other->pid ? (one->pid > other->pid ? 1 : -1)
				      : one->local_port - other->local_port;
}

static const char *address(const uint8_t bytes[16], unsigned port,
			   char text[ADDRESS_BYTES])
{
	static const uint8_t ipv4[12] = { [10] = 0xff, 0xff };
	bool is_ipv4 = memcmp(bytes, ipv4, sizeof(ipv4)) == 0;
	char host[INET6_ADDRSTRLEN] = "";

	inet_ntop(is_ipv4 ? AF_INET : AF_INET6, is_ipv4 ? bytes + 12 : bytes,
		  host, sizeof(host));
	snprintf(text, ADDRESS_BYTES, "%s%s%s:%u", is_ipv4 ? "" : "[", host,
		 is_ipv4 ? "" : "]", port);
	return text;
}

/* Two of them must not overflow in a sum. */
static json_int_t counted(uint64_t count)
{
	return count > INT64_MAX / 2 ? INT64_MAX / 2 : (json_int_t)count;
}

static unsigned reason_of(const struct petal_socket_row *row)
{
	uint64_t calls = row->calls + (row->tcp_sent + row->tcp_received) /
					      PETAL_SOCKET_CALL_BYTES;

	/* The meeting takes some calls, so the peer may still come. */
	if (row->reason == PETAL_SOCKET_NO_PEER &&
	    calls / 2 < PETAL_SOCKET_MEET_CALLS)
		return PETAL_SOCKET_YOUNG;
	return row->reason < PETAL_SOCKET_REASONS ? row->reason
						  : PETAL_SOCKET_REASONS;
}

static const char *words_for(const struct petal_socket_row *row,
			     unsigned reason)
{
	if (reason == PETAL_SOCKET_RING &&
	    row->ring_sent + row->ring_received <
		    (row->tcp_sent + row->tcp_received) / 10)
		return "mostly TCP: the start, and a reader that lagged or slept";
	if (reason == PETAL_SOCKET_NO_PEER &&
	    memcmp(row->local, row->remote, sizeof(row->local)) != 0)
		return "no peer under petal exec came; a sidecar needs the same --folder";
	return reasons[reason].words;
}

static json_t *end_of(const struct petal_socket_row *row)
{
	char local[ADDRESS_BYTES], remote[ADDRESS_BYTES];
	char program[sizeof(row->program) + 1] = "";
	unsigned reason = reason_of(row);

	for (size_t i = 0; i < sizeof(row->program) && row->program[i]; i++) {
		program[i] = row->program[i];
		if (program[i] < ' ' || program[i] > '~')
			program[i] = '?';
	}
	return json_pack("{ss si si ss ss sb sI sI sI sI sI ss ss}", "program",
			 program, "pid", row->pid, "fd", row->fd, "local",
			 address(row->local, row->local_port, local), "remote",
			 address(row->remote, row->remote_port, remote), "open",
			 row->state == PETAL_SOCKET_OPEN, "calls",
			 counted(row->calls), "ring_sent_bytes",
			 counted(row->ring_sent), "ring_received_bytes",
			 counted(row->ring_received), "tcp_sent_bytes",
			 counted(row->tcp_sent), "tcp_received_bytes",
			 counted(row->tcp_received), "reason",
			 reasons[reason].key, "reason_text",
			 words_for(row, reason));
}

/* Frees the rows. */
static json_t *list_of(struct rows *rows)
{
	json_t *list = json_array();

	if (rows->count > 0)
		qsort(rows->at, rows->count, sizeof(*rows->at), compare);
	for (size_t i = 0; i < rows->count && list != NULL; i++)
		json_array_append_new(list, end_of(&rows->at[i]));
	free(rows->at);
	free(rows->boards);
	return list;
}

json_t *cli_connections_read(int fd, uint64_t *ret_lost)
{
	struct rows rows = { 0 };

	*ret_lost = read_rows(fd, ALL, &rows);
	return list_of(&rows);
}

/* --- the boards of this host --- */

static bool is_new(struct rows *rows, ino_t board)
{
	ino_t *boards;

	for (size_t i = 0; i < rows->board_count; i++) {
		if (rows->boards[i] == board)
			return false;
	}
	boards = reallocarray(rows->boards, rows->board_count + 1,
			      sizeof(board));
	if (boards == NULL)
		return false;
	rows->boards = boards;
	boards[rows->board_count++] = board;
	return true;
}

/* The rows of a killed process stay open. Only in our own namespace do we know their pids. */
static enum choice choice_for(int fds)
{
	struct stat its, ours;

	return fstatat(fds, "../ns/pid", &its, 0) == 0 &&
			       stat("/proc/self/ns/pid", &ours) == 0 &&
			       its.st_ino == ours.st_ino
		       ? OPEN_AND_ALIVE
		       : OPEN;
}

static void gather_board(int fds, const char *name, struct rows *rows)
{
	int fd =
		openat(fds, name, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY);
	struct stat file;

	if (fd < 0)
		return;
	if (fstat(fd, &file) == 0 && S_ISREG(file.st_mode) &&
	    is_new(rows, file.st_ino))
		read_rows(fd, choice_for(fds), rows);
	close(fd);
}

static FILE *open_file(const char *pid, const char *name)
{
	char path[NAME_MAX + 16];

	snprintf(path, sizeof(path), "/proc/%s/%s", pid, name);
	return fopen(path, "re");
}

/* Returns whether the process has loaded the library, and then its name. */
static bool has_library(const char *pid, char program[16])
{
	FILE *file = open_file(pid, "maps");
	char line[PATH_MAX + 128];
	bool has = false;

	while (file != NULL && !has && fgets(line, sizeof(line), file) != NULL)
		has = strstr(line, "/" PETAL_SOCKET_LIBRARY) != NULL;
	if (file != NULL)
		fclose(file);
	file = has ? open_file(pid, "comm") : NULL;
	if (file != NULL && fgets(program, 16, file) != NULL)
		program[strcspn(program, "\n")] = '\0';
	if (file != NULL)
		fclose(file);
	return has;
}

static bool has_filter(const char *pid)
{
	FILE *file = open_file(pid, "status");
	char line[64];
	bool has = false;

	while (file != NULL && !has && fgets(line, sizeof(line), file) != NULL)
		has = strcmp(line, "Seccomp:\t2\n") == 0;
	if (file != NULL)
		fclose(file);
	return has;
}

struct search {
	struct rows counted; /* by the library */
	struct rows known;   /* to the kernel */
	struct cli_young young;
};

static void gather_process(const char *pid, struct search *search)
{
	char path[NAME_MAX + 16], program[16] = "";
	const struct dirent *entry;
	struct petal_socket_row row;
	bool is_judged = false, has = false, has_board = false;
	size_t first = search->known.count;
	DIR *fds;

	snprintf(path, sizeof(path), "/proc/%s/fd", pid);
	fds = opendir(path);
	if (fds == NULL)
		return;
	while ((entry = readdir(fds)) != NULL) {
		char link[sizeof(LINK) + 1] = "";

		if (readlinkat(dirfd(fds), entry->d_name, link, sizeof(LINK)) <
		    0)
			continue;
		if (strcmp(link, LINK) == 0) {
			has_board = true;
			gather_board(dirfd(fds), entry->d_name,
				     &search->counted);
		}
		if (strncmp(link, SOCKET, strlen(SOCKET)) != 0)
			continue;
		has = is_judged ? has : has_library(pid, program);
		is_judged = true;
		if (!has ||
		    !cli_young_take(&search->young,
				    strtoull(link + strlen(SOCKET), NULL, 10),
				    &row))
			continue;
		row.pid = (int32_t)strtol(pid, NULL, 10);
		row.fd = (int32_t)strtol(entry->d_name, NULL, 10);
		memcpy(row.program, program, sizeof(row.program));
		add_row(&search->known, &row);
	}
	closedir(fds);
	/* The library makes no board under a filter that it has not found harmless. */
	if (has_board || first == search->known.count || !has_filter(pid))
		return;
	for (size_t i = first; i < search->known.count; i++) {
		if (search->known.at[i].reason == PETAL_SOCKET_UNSEEN)
			search->known.at[i].reason = PETAL_SOCKET_SECCOMP;
	}
}

/* The addresses and the ports follow each other in a row. */
static int compare_ends(const void *a, const void *b)
{
	const size_t from = offsetof(struct petal_socket_row, local);

	return memcmp((const char *)a + from, (const char *)b + from,
		      offsetof(struct petal_socket_row, taken_back) - from);
}

json_t *cli_connections_gather(void)
{
	DIR *processes = opendir("/proc");
	struct search search = { 0 };
	struct rows *rows = &search.counted;
	const struct dirent *entry;
	size_t count;

	while (processes != NULL && (entry = readdir(processes)) != NULL) {
		if (entry->d_name[0] >= '1' && entry->d_name[0] <= '9')
			gather_process(entry->d_name, &search);
	}
	if (processes != NULL)
		closedir(processes);
	count = rows->count;
	if (count > 0)
		qsort(rows->at, count, sizeof(*rows->at), compare_ends);
	for (size_t i = 0; i < search.known.count; i++) {
		if (count == 0 ||
		    bsearch(&search.known.at[i], rows->at, count,
			    sizeof(*rows->at), compare_ends) == NULL)
			add_row(rows, &search.known.at[i]);
	}
	free(search.known.at);
	cli_young_fini(&search.young);
	return list_of(rows);
}

/* --- the table --- */

static int64_t number(const json_t *end, const char *key)
{
	return json_integer_value(json_object_get(end, key));
}

/* The peer's host is left out if it is the same. Returns the length. */
static int write_ends(const json_t *end, char text[2 * ADDRESS_BYTES])
{
	const char *local = cli_ask_text(end, "local");
	const char *remote = cli_ask_text(end, "remote");
	const char *port = strrchr(remote, ':');

	if (port != NULL &&
	    strncmp(local, remote, (size_t)(port + 1 - remote)) == 0)
		remote = port;
	return snprintf(text, 2 * (size_t)ADDRESS_BYTES, "%s %s", local,
			remote);
}

struct cli_connections_table
cli_connections_heading(const json_t *list,
			char line[CLI_CONNECTIONS_LINE_BYTES])
{
	struct cli_connections_table table = { 7, 10 };
	char ends[2 * ADDRESS_BYTES];
	const json_t *end;
	size_t i;

	json_array_foreach (list, i, end) {
		int program = (int)strlen(cli_ask_text(end, "program"));
		int width = write_ends(end, ends);

		table.program = program > table.program ? program
							: table.program;
		table.ends = width > table.ends ? width : table.ends;
	}
	snprintf(line, CLI_CONNECTIONS_LINE_BYTES, "%-*s %7s  %-*s %9s %9s  %s",
		 table.program, "PROGRAM", "PID", table.ends, "CONNECTION",
		 "BY RING", "BY TCP", "WHY TCP");
	return table;
}

void cli_connections_line(struct cli_connections_table table, const json_t *end,
			  char line[CLI_CONNECTIONS_LINE_BYTES])
{
	char ends[2 * ADDRESS_BYTES], ring[CLI_SIZE_BYTES];
	char tcp[CLI_SIZE_BYTES];

	write_ends(end, ends);
	cli_size_text(number(end, "ring_sent_bytes") +
			      number(end, "ring_received_bytes"),
		      ring);
	cli_size_text(number(end, "tcp_sent_bytes") +
			      number(end, "tcp_received_bytes"),
		      tcp);
	snprintf(line, CLI_CONNECTIONS_LINE_BYTES,
		 "%-*s %7" PRId64 "  %-*s %9s %9s  %s", table.program,
		 cli_ask_text(end, "program"), number(end, "pid"), table.ends,
		 ends, ring, tcp, cli_ask_text(end, "reason_text"));
}
