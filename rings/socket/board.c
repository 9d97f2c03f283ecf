/* SPDX-License-Identifier: Apache-2.0 */

/* The writing side of the board that report.h describes. */

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "rings/socket/private.h"

#define OWN_ROWS 16383
#define LOCKED_ROWS 255 /* in a process that locks its memory */
#define OWN_BYTES (sizeof(*board) + capacity * sizeof(*board->rows))

bool board_is_common;

static struct petal_socket_board *board;
static uint64_t capacity;
static struct own_fd file;
static char program[sizeof(board->rows->program)];
static uint64_t next_free; /* no row before this one is free */

/* nginx and PostgreSQL later write their title over the name. */
__attribute__((constructor)) static void note_program(void)
{
	memcpy(program, program_invocation_short_name,
	       strnlen(program_invocation_short_name, sizeof(program)));
}

/* Makes only calls that the loader has made, so it is safe under any filter. */
void board_join(const char *path)
{
	int fd = open(path, O_RDWR | O_CLOEXEC | O_NONBLOCK | O_NOCTTY);
	struct petal_socket_board head = { 0 };
	struct stat status = { 0 };

	if (fd < 0)
		return;
	if (!fstat(fd, &status) && S_ISREG(status.st_mode) &&
	    read(fd, &head, sizeof(head)) == sizeof(head) &&
	    head.magic == PETAL_SOCKET_BOARD_MAGIC &&
	    head.capacity < (size_t)status.st_size / sizeof(*board->rows)) {
		capacity = head.capacity;
		board = kernel_map(NULL, (size_t)status.st_size, fd);
		board_is_common = board;
	}
	close(fd);
}

/* Makes the process's own board, or a new file for it if the program closed ours. */
static void publish(void)
{
	struct petal_socket_board empty = { .magic = PETAL_SOCKET_BOARD_MAGIC };
	const struct petal_socket_board *old = board ? board : &empty;
	void *memory;
	int fd;

	if (!board)
		capacity = PEEK(process.locks_memory) ? LOCKED_ROWS : OWN_ROWS;
	empty.capacity = capacity;
	fd = kernel_memfd(PETAL_SOCKET_BOARD, OWN_BYTES);
	if (fd < 0)
		return;
	KERNEL(pwrite64, fd, old,
	       sizeof(*old) + LEAST(old->used, capacity) * sizeof(*old->rows));
	memory = kernel_map(board, OWN_BYTES, fd);
	if (memory)
		board = memory;
	own_keep(&file, fd);
}

static struct petal_socket_row *take_row(void)
{
	uint64_t index;

	if (!board_is_common) {
		if (!own_valid(&file))
			publish();
		if (!board)
			return NULL;
		for (; next_free < LEAST(board->used, capacity); next_free++)
			if (board->rows[next_free].state != PETAL_SOCKET_OPEN)
				return &board->rows[next_free];
	}
	index = petal_add(BOARD_WORD(board->used), 1, PETAL_RELAXED);
	return index < capacity ? &board->rows[index] : NULL;
}

/* The caller holds the process's lock. */
void board_add(struct slot *slot, int fd, const struct ends *ends)
{
	struct petal_socket_row *row = take_row();
	struct stream stream = { 0 };

	if (!row)
		return;
	*row = (struct petal_socket_row){ .pid = (int32_t)PEEK(*process.pid),
					  .fd = fd,
					  .local_port = ends->local_port,
					  .remote_port = ends->remote_port };
	memcpy(row->local, ends->local, sizeof(row->local));
	memcpy(row->remote, ends->remote, sizeof(row->remote));
	memcpy(row->program, program, sizeof(row->program));

	/* The kernel knows the bytes of the calls before this row. */
	if (petal_load(&slot->calls, PETAL_SEQ_CST(MEET)) &&
	    kernel_stream(fd, &stream)) {
		uint64_t queued = (uint64_t)kernel_queued(fd);

		row->calls = board_is_common ? 0
					     : petal_load(&slot->calls,
							  PETAL_SEQ_CST(MEET)) -
						       1;
		row->tcp_sent = stream.sent;
		row->tcp_received =
			stream.received - LEAST(queued, stream.received);
	}
	petal_store(BOARD_WORD(row->state), PETAL_SOCKET_OPEN,
		    PETAL_SEQ_CST(ROW));
	petal_store(&slot->row, (uintptr_t)row, PETAL_SEQ_CST(ROW));
}

void board_reason(struct slot *slot, int reason)
{
	struct petal_socket_row *row = pointer_in(PEEK(slot->row));

	if (row)
		petal_store(BOARD_WORD(row->reason), (uint32_t)reason,
			    PETAL_RELAXED);
}

void board_remove(struct slot *slot)
{
	struct petal_socket_row *row;

	if (!PEEK(slot->row))
		return;
	lock_take(&process.lock);
	row = pointer_in(petal_swap(&slot->row, 0, PETAL_SEQ_CST(ROW)));
	if (row) {
		row->state = PETAL_SOCKET_CLOSED;
		next_free = LEAST(next_free, (uint64_t)(row - board->rows));
	}
	lock_drop(&process.lock);
}

void board_forked(void)
{
	if (board_is_common || !board)
		return;
	own_close(&file);
	KERNEL(munmap, board, OWN_BYTES);
	board = NULL;
	next_free = 0;
}
