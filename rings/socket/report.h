/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_RINGS_SOCKET_REPORT_H
#define PETAL_RINGS_SOCKET_REPORT_H

/*
 * The settings of libpetalith-socket.so, and the board on which it counts.
 *
 * A board is a memfd named PETAL_SOCKET_BOARD: a head, and a row for each
 * connection. It vanishes with its last holder.
 *
 * A process makes its own board when its first connection has made
 * PETAL_SOCKET_MEET_CALLS calls. Younger connections have no row, so they cost
 * nothing. The rows of closed connections are used again. `petal top` finds a
 * board among the links of /proc/PID/fd.
 *
 * `petal exec --report` makes one board for all its descendants: a file of
 * sizeof(head) + capacity * sizeof(row) bytes, with @magic and @capacity set.
 * A connection gets its row there at its first read or write, and no row is
 * used twice. The row of a killed process stays PETAL_SOCKET_OPEN.
 *
 * Another process writes the board. A reader checks each value, and uses
 * pread(), because the file may shrink.
 */

#include <stdint.h>

/* LD_PRELOAD with this file is all that a program needs. */
#define PETAL_SOCKET_LIBRARY "libpetalith-socket.so"

/*
 * The absolute path of a folder in which the ends of two network namespaces
 * meet. Both ends must have the same user, unless the folder is closed to all
 * but its owner and a group that may write (mode 0700 or 0770).
 */
#define PETAL_SOCKET_ENV_FOLDER "PETAL_SOCKET_FOLDER"
#define PETAL_SOCKET_FOLDER_MAX 80 /* bytes */

/* "1", for test suites: the ends meet at once, and gates open at every chance. */
#define PETAL_SOCKET_ENV_FORCE "PETAL_SOCKET_FORCE"

/*
 * "1": the seccomp filters that the process has inherited allow clone(CLONE_VFORK).
 * `petal exec` tests that, and sets "tested:N", which counts only under N filters.
 */
#define PETAL_SOCKET_ENV_MAY_FORK "PETAL_SOCKET_MAY_FORK"
#define PETAL_SOCKET_TESTED "tested:"

/* The path of a common board, such as /proc/PID/fd/N. It is opened at the start. */
#define PETAL_SOCKET_ENV_REPORT "PETAL_SOCKET_REPORT"

#define PETAL_SOCKET_BOARD "petalith-socket-board"
#define PETAL_SOCKET_BOARD_MAGIC UINT64_C(0x3164616f62737470) /* "ptsboad1" */

/* Reads and writes before the ends meet. Each 16 KiB count as one call more. */
#define PETAL_SOCKET_MEET_CALLS 128
#define PETAL_SOCKET_CALL_BYTES 16384

/*
 * The limits of one process. A connection touches at most 4 KiB and two narrow
 * rings. Both ends share that memory.
 */
#define PETAL_SOCKET_LINKS 1024         /* connections with rings */
#define PETAL_SOCKET_GATES 128          /* connections with an open gate */
#define PETAL_SOCKET_NARROW (64u << 10) /* bytes of a ring */
#define PETAL_SOCKET_WIDE (1u << 20)    /* bytes of a ring for bulk data */
#define PETAL_SOCKET_WIDE_RINGS 16      /* wide rings that it writes */

/* Why a connection uses TCP. New reasons go to the end. */
enum petal_socket_reason {
	PETAL_SOCKET_YOUNG,   /* too few calls for a meeting */
	PETAL_SOCKET_RING,    /* has rings; TCP only wakes a sleeping reader */
	PETAL_SOCKET_NO_SPIN, /* has rings, but a CPU quota forbids spinning */
	PETAL_SOCKET_NO_PEER, /* the other end has not come to the meeting */
	PETAL_SOCKET_ELSEWHERE, /* the other end is in another namespace, and no folder is set */
	PETAL_SOCKET_STRANGER, /* a process that does not own the other end came */
	PETAL_SOCKET_FOLDER,  /* the folder cannot be used */
	PETAL_SOCKET_NO_DIAG, /* the kernel does not say who owns a socket */
	PETAL_SOCKET_LIMIT,   /* out of links, descriptors, memory or threads */
	PETAL_SOCKET_SHARED,  /* a second holder: dup, fork, exec, SCM_RIGHTS */
	PETAL_SOCKET_UNSEEN, /* calls that pass the library by: stdio, splice, raw calls */
	PETAL_SOCKET_OPTION, /* a socket option or flag that needs the kernel */
	PETAL_SOCKET_EPOLL,  /* EPOLLONESHOT, or two epoll sets */
	PETAL_SOCKET_IO_URING,  /* the process uses io_uring */
	PETAL_SOCKET_SECCOMP,   /* the process has installed a seccomp filter */
	PETAL_SOCKET_PEER_LEFT, /* the other end went back to TCP */
	PETAL_SOCKET_FAULTY,    /* reset: the other end damaged a ring */
	PETAL_SOCKET_HOLE, /* reset: bytes would have been lost or reordered */
	PETAL_SOCKET_UNMAPPED, /* this user namespace does not map the peer's user */
	PETAL_SOCKET_REASONS
};

enum petal_socket_row_state {
	PETAL_SOCKET_FREE, /* unused, or not filled in yet */
	PETAL_SOCKET_OPEN,
	PETAL_SOCKET_CLOSED,
};

/* One end of a connection. Bytes of unseen calls are not counted. */
struct petal_socket_row {
	uint32_t state;  /* enum petal_socket_row_state; stored last */
	uint32_t reason; /* enum petal_socket_reason */
	int32_t pid;     /* in the process's own namespace */
	int32_t fd;
	uint8_t local[16]; /* IPv6, or IPv4 as ::ffff:a.b.c.d */
	uint8_t remote[16];
	uint16_t local_port; /* host order */
	uint16_t remote_port;
	uint32_t taken_back; /* times that bytes went from the ring to TCP */
	char program[16];    /* may lack the final 0 */
	uint64_t calls;      /* reads and writes that moved bytes */
	uint64_t ring_writes;
	uint64_t ring_reads;
	uint64_t ring_sent; /* bytes; those taken back move to @tcp_sent */
	uint64_t ring_received;
	uint64_t tcp_sent;
	uint64_t tcp_received;
};

struct petal_socket_board {
	uint64_t magic;
	uint64_t capacity; /* rows */
	uint64_t used; /* rows handed out; those above @capacity were lost */
	uint64_t unused[13];
	struct petal_socket_row rows[];
};

_Static_assert(sizeof(struct petal_socket_row) == 128, "a row's format");
_Static_assert(sizeof(struct petal_socket_board) == 128, "a board's format");

#endif
