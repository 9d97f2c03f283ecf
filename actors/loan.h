/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_LOAN_H
#define PETAL_ACTORS_LOAN_H

#include "actors/sched.h"
#include "rings/channel.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: loan - zero-copy messages of up to 1 GiB between actors
 *
 * A loan is a buffer in shared memory. The sender fills it, sends it, and releases its handle:
 *
 *    petal_sched_loan(sched, length, &loan);
 *    render(petal_loan_bytes(loan), length);
 *    petal_sched_send_loan(sched, to, FRAME, loan, length);
 *    petal_sched_release(sched, loan);
 *
 * The receiver gets an ordinary message, whose bytes are the buffer itself, 64-byte aligned. It may
 * pass the message on by petal_sched_forward(), or keep it beyond its turn by petal_sched_keep().
 * One loan may go to many receivers. Nobody may write to a buffer after its first send.
 *
 * A buffer returns to its lender when its last handle and its last message are gone. The handles of
 * an actor are released when the actor ends.
 *
 *    the receiver is                           it reads
 *    in this process                           in place
 *    in another process of the same directory  in place, through a read-only mapping
 *    on another host, or in a simulation       a copy, which it can pass on in place
 *
 * A long copy goes in pieces. Its sender's later messages to that process wait behind it, and so do
 * other long copies and the news of actors' ends. Short messages of other senders pass between the
 * pieces. Between hosts, the routers fit their window to the link, up to 8 MiB.
 * petal_sched_close() sends the rest, unless the receiver takes no piece for 20 seconds.
 *
 * Memory: the processes whose homes are in one directory share the file "actors.ID" in the folder
 * of channels (rings/channel.h). A process opens it for its first loan, and each has an arena
 * there. The arena grows on demand, and gives back memory that was unused for ten seconds. At most
 * 128 processes share the file. A process that cannot open the same file gets copies.
 *
 * Backpressure: a process has a budget of 512 buffers, with at most @arena_bytes together. Two
 * always fit. By default, @arena_bytes is a quarter of the memory that the folder, the huge page
 * pool and the cgroup leave to the process, and at most the scheduler's memory_bytes. So it shrinks
 * when neighbours take memory. Set it if a consumer needs a batch of a certain size.
 *
 * Ordinary threads never exceed the budget. Actors may, so that a fast source does not deadlock its
 * pipeline:
 * - A stage is an actor that is handling a loan or a request, or has a handle. All stages share a
 *   reserve of less than the budget, or of 22 buffers if these are longer than 1/32 of it.
 * - If a stage has waited, and none of its buffers has come back, it may have twice as many out
 *   from then on, up to a whole budget. The first wait is 25 ms to 0.4 s, by its backlog.
 * - Any other actor gets the same, up to half a budget, while the budget grants no such buffer. It
 *   waits for up to a second, and for one more for each two buffers that it has out.
 * - These waits double with each quarter of a budget that such grants have added. So the memory
 *   before a stuck consumer grows with the logarithm of time.
 * Except in a cycle, no actor gets more than a whole budget, so its consumers must not wait for a
 * larger batch. Where the arena has no room for a buffer beyond the budget, it lies on the heap,
 * and other processes get a copy of it. The heap never gives more than half of the free memory.
 *
 * Slow receivers: a loan is scarce if it takes the budget above one half. Its send to another
 * process of the host returns -EAGAIN while the receiving actor has not come to an earlier scarce
 * loan, or while that process has not accepted 32 loans or 256 KiB for the actor. So a slow or
 * suspended receiver holds about half of the budget, and the others go on if the budget has room
 * for four buffers. Kept loans, answers and plain messages do not count. The rules for full inboxes
 * in cycles apply, too. Within one process, only inbox_max limits a receiver.
 *
 * Cycles: the buffers that an actor waits for may lie in replies, behind its own backlog. Then it
 * gets enough to finish its present message, and handles the replies first. They may also exceed
 * its inbox_max, by the logarithm of time. These messages count as replies:
 * - Answers, and messages from an actor that has one of its loans, or a loan made from that.
 * - After a stall of 0.4 s: the loans of any sender that may lie downstream, as in a shuffle. The
 *   scheduler only estimates who that is.
 * - After such a stall, if the actor keeps most of its buffers itself: all messages of other types
 *   than those in which it has taken them. So the confirmation for which it releases a buffer may
 *   be any message with a type of its own, also a timer. It may replace that buffer by another one.
 * The messages of each sender always keep their order, but those of different senders may not. Up
 * to 15 ordinary threads of a process are different senders, and a forwarded message counts as one
 * of its forwarder. Replies come between two tries of a message only if that message has taken most
 * of the buffers that the actor keeps, and only once the process has had two budgets out.
 *
 * No order of messages can make up for memory in two cases. A reply cannot pass the backlog of its
 * own sender, so the budget must hold the buffers for that. And an actor that keeps a job's buffer
 * while it waits for another one must limit its jobs in flight, as with any pool. If an actor keeps
 * its buffers and waits for 2 s, a line goes to stderr.
 *
 * The long copies that a process has received have a second budget: 512, and @arena_bytes. Above
 * half of it, an inbox that gets one counts as full until its actor has come to that copy. If
 * actors keep so many that the budget is used up, all messages of a process that sends another one
 * wait. While the process cannot send its own copies, it exceeds that budget, with the logarithm of
 * time. A copy of up to PETAL_SCHED_LENGTH_MAX bytes takes the scheduler's memory, as a plain
 * message does.
 *
 * An actor that gets no loan and returns PETAL_ACTOR_LATER sleeps until a buffer comes back. Each
 * millisecond, up to four such actors run again in turn, so a behaviour can also give up.
 *
 * Crash: any process may be killed at any instruction. The buffers that it has held come back
 * within a second. A buffer stays valid for its holders when its lender or a forwarder ends, and so
 * does one whose message is on its way to a process of this host, unless it waits for the first
 * exchange with that process (see petal_sched_send_loan()).
 *
 * Threads: any thread may make any call, unless the call says otherwise.
 *
 * All of this is new in 0.4.0.
 */

#define PETAL_LOAN_LENGTH_MAX PETAL_CHANNEL_LENGTH_MAX

/* A handle of a buffer. It belongs to the actor that has got it, or else to all threads. */
struct petal_loan;

/**
 * struct petal_loan_counts - the loans of a scheduler
 * @size: sizeof(struct petal_loan_counts), which the caller sets
 * @lent: buffers of this process that have not come back, without received copies
 * @lent_bytes: their sizes
 * @shared: messages that other processes have got in place
 * @copied: loans that other processes have got as copies
 * @memory: the memory of the buffers; all zero before the first loan, and in a simulation
 */
struct petal_loan_counts {
	uint32_t size;
	uint32_t lent;
	uint64_t lent_bytes;
	uint64_t shared;
	uint64_t copied;
	struct petal_channel_memory memory;
};

/**
 * petal_sched_loan_memory() - choose the memory of the loans
 * @setup: the fields @folder, @device, @nodes and @arena_bytes count, and the flags
 *	PETAL_CHANNEL_HUGE_PAGES, PETAL_CHANNEL_SLOW_TIER and PETAL_CHANNEL_FIXED. The default of
 *	@arena_bytes follows the free memory; for a device or a fixed arena, it is
 *	PETAL_CHANNEL_ARENA_BYTES
 *
 * The call is optional, and should follow petal_sched_open() at once. As for a channel, the first
 * process chooses the pages, and a later one with another choice fails. All processes need the same
 * folder. A simulation uses only @arena_bytes.
 *
 * PETAL_CHANNEL_FIXED allocates the caller's own arena at once, so leave it out in a process that
 * only receives. That process maps a lender's fixed arena whole, with the first loan from it.
 *
 * Return: 0, or an error of petal_channel_open_with(), for which petal_channel_explain(NULL, error)
 * has a sentence.
 */
int petal_sched_loan_memory(struct petal_sched *sched,
			    const struct petal_channel_setup *setup);

/**
 * petal_sched_loan() - get a buffer to fill
 * @length: up to PETAL_LOAN_LENGTH_MAX. The buffer may contain an earlier message
 *
 * Return: 0, or one of these:
 *
 *    -EAGAIN          the budget or the arena is full at the moment
 *    -EMSGSIZE        @length is too large, also for a fixed arena or a device
 *    -ENOSPC          the file system has no room for such a buffer; -ENOMEM and
 *                     -PETAL_EHUGEPAGES are alike
 *    another error    an error of petal_sched_loan_memory()
 */
int petal_sched_loan(struct petal_sched *sched, uint32_t length,
		     struct petal_loan **ret_loan);

/**
 * petal_sched_keep() - keep the bytes of the present message beyond the behaviour's return
 *
 * Only a behaviour may call this function. If the message is a loan, the call copies nothing.
 * Otherwise it copies the message into a new loan.
 *
 * Return: 0; an error of petal_sched_loan(); or -EINVAL when the caller is not a behaviour, or has
 * passed its message on.
 */
int petal_sched_keep(struct petal_sched *sched, struct petal_loan **ret_loan);

/** petal_loan_bytes() - the buffer, which only its lender may write, and only before it sends it */
void *petal_loan_bytes(const struct petal_loan *loan);

/** petal_loan_length() - the length of the loan, or of the kept message */
uint32_t petal_loan_length(const struct petal_loan *loan);

/**
 * petal_sched_release() - give up a handle
 * @loan: the handle; NULL: the call does nothing
 *
 * petal_sched_close() releases all handles.
 *
 * Return: 0, or -EPERM when the handle belongs to another actor.
 */
int petal_sched_release(struct petal_sched *sched, struct petal_loan *loan);

/**
 * petal_sched_send_loan() - as petal_sched_send(), without a copy
 * @loan: stays valid, so the caller must still release it
 * @length: the message has the first @length bytes of the loan
 *
 * Before the first loan to another process, the two processes exchange a message. Meanwhile, up to
 * 64 messages of behaviours wait in the sender's process. An ordinary thread waits in the call, for
 * up to a second.
 *
 * Return: as petal_sched_send(), or one of these:
 *
 *    -EMSGSIZE          @length is above the length of the loan
 */
int petal_sched_send_loan(struct petal_sched *sched, struct petal_address to,
			  uint32_t type, const struct petal_loan *loan,
			  uint32_t length);

/**
 * petal_sched_ask_loan() - as petal_sched_ask(), without a copy
 *
 * Return: as petal_sched_ask() and petal_sched_send_loan().
 */
int petal_sched_ask_loan(struct petal_sched *sched, struct petal_address to,
			 uint32_t type, const struct petal_loan *loan,
			 uint32_t length, uint64_t timeout_ns,
			 uint32_t *ret_request);

/**
 * petal_sched_answer_loan() - as petal_sched_answer(), without a copy
 *
 * Return: as petal_sched_answer() and petal_sched_send_loan().
 */
int petal_sched_answer_loan(struct petal_sched *sched, struct petal_address to,
			    uint32_t request, uint32_t type,
			    const struct petal_loan *loan, uint32_t length);

/**
 * petal_sched_call_loan() - as petal_sched_call(), without a copy in either direction
 * @ret_type: the type of the answer
 * @ret_answer: the answer, as from petal_sched_keep(), which the caller must release. It comes
 *	even while the budget is used up
 *
 * Return: as petal_sched_call() and petal_sched_send_loan().
 */
int petal_sched_call_loan(struct petal_sched *sched, struct petal_address to,
			  uint32_t type, const struct petal_loan *loan,
			  uint32_t length, uint64_t deadline_ns,
			  uint32_t *ret_type, struct petal_loan **ret_answer);

/**
 * petal_sched_loan_counts() - count the loans, and tell which memory they have
 * @counts: a struct whose field @size is set
 *
 * Return: 0, or -EINVAL when @size is too small.
 */
int petal_sched_loan_counts(struct petal_sched *sched,
			    struct petal_loan_counts *counts);

#ifdef __cplusplus
}
#endif

#endif
