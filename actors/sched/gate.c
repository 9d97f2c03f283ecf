/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Letters to and from other processes. A letter that goes out is written like
 * any other. It waits behind those that found no room, and is then copied into
 * the ring. A thread of the other process copies it into a letter of its own.
 *
 * These things can go wrong:
 * - The other process dies. Then the porter ends the gate.
 * - It writes something that is no letter. Then that is dropped and counted.
 * - The ring cannot be read any further. Then the gate ends, too.
 * - The ring is full, or there is no memory for the letters in it. Then they
 *   stay where they are, and are tried again within a millisecond.
 * - The memory is full of letters that wait for a peer, whose memory may be full of letters for
 *   this process. So while any letters wait to go out, those that come in overdraw the memory, up
 *   to a few rings. That is enough, because a peer whose letters wait sends no new requests.
 * - The memory is full of states, which only a message may end. So the letters that come in
 *   may always overdraw it by the credit of one gate.
 * - The gate ends meanwhile. Then they overdraw the memory. The end cannot wait
 *   for them, because its watchers may be the ones that free that memory.
 *
 * An actor that waits for the end of an actor there also has a letter here, for
 * the end of that process. The letter has a number, which comes back with the
 * news.
 */
#include "actors/sched/gate.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>

#include "actors/sched/buffer.h"
#include "actors/sched/finder.h"
#include "shm/mix.h"

#define GENERATIONS ((1u << PETAL_ADDRESS_GENERATION_BITS) - 1)
/*
 * In the ring, this stands for the gate's number in addresses of the reader's
 * process.
 */
#define YOURS 1u
#define LETTERS_MAX 64u /* taken in one look */
/* The overdraft for each gate: its rings and its routers', in letters that are half empty. */
#define CREDIT_BYTES (8 * GATE_RING_BYTES)
#define JOINING_MAX 64u        /* letters that wait for the answer to a JOIN */
#define SCARCE_FLIGHTS_MAX 32u /* for one receiver */
#define HELD_NS PETAL_MS(1)
#define STREAMING_NS \
	PETAL_US(20) /* the same, while a long copy makes progress */

/* ---- addresses ---- */

static bool is_open(const struct gate *gate)
{
	return petal_load(&gate->is_open, PETAL_RELAXED) != 0;
}

static bool is_afar(const struct gate *gate)
{
	return petal_load(&gate->is_afar, PETAL_RELAXED) != 0;
}

/*
 * Shifts the generation of an address, and changes its gate. Generations wrap
 * around, and skip 0.
 */
static struct petal_address moved(struct petal_address address, uint32_t number,
				  uint32_t shift)
{
	uint32_t generation = petal_address_generation(address) - 1 + shift;
	struct petal_address result = petal_address_of(
		petal_address_index(address), generation % GENERATIONS + 1);

	result.word |= address.word & PETAL_ADDRESS_NAME;
	result.word |= (uint64_t)number << PETAL_ADDRESS_GATE_SHIFT;
	return result;
}

static struct petal_address bring_out(const struct gate *gate,
				      struct petal_address address)
{
	if (!is_outside(address))
		return address;
	if (petal_address_gate(address) != gate->number)
		return (struct petal_address){ 0 };
	return moved(address, YOURS,
		     GENERATIONS - petal_load(&gate->shift, PETAL_RELAXED));
}

/*
 * Whether a generation belongs to a dead process. The last ones do, until the
 * present process itself has got so far. @generation: as the other process
 * counts.
 */
static bool is_past(const struct gate *gate, uint32_t generation)
{
	uint32_t past = petal_load(&gate->past, PETAL_RELAXED);
	uint32_t newest = petal_load(&gate->newest, PETAL_RELAXED);

	return generation > GENERATIONS - past && generation > newest;
}

/*
 * Generations grow in small steps. A large step means that an address of a dead
 * process has come back, so ignore it.
 */
static void note_generation(struct gate *gate, uint32_t generation)
{
	uint32_t newest = petal_load(&gate->newest, PETAL_RELAXED);

	if (generation > newest && generation - newest <= GENERATIONS / 4)
		petal_store(&gate->newest, generation, PETAL_RELAXED);
}

/*
 * Call this with in_lock. Translates an address from the other process. Return:
 * 0 if it belongs to a third one.
 */
static struct petal_address bring_in(struct gate *gate,
				     struct petal_address address)
{
	uint32_t generation = petal_address_generation(address);
	uint32_t number = petal_address_gate(address);

	if (generation == 0 || number > YOURS)
		return (struct petal_address){ 0 };
	if (number == YOURS)
		return moved(address, 0, 0);
	note_generation(gate, generation);
	return moved(address, gate->number,
		     petal_load(&gate->shift, PETAL_RELAXED));
}

/* Each process at this gate has another shift, and so another address here. */
struct petal_address sched_gate_process(const struct gate *gate)
{
	uint64_t shift = petal_load(&gate->shift, PETAL_RELAXED);

	return (struct petal_address){
		(uint64_t)gate->number << PETAL_ADDRESS_GATE_SHIFT |
		shift % (1u << PETAL_ADDRESS_INDEX_BITS)
	};
}

/* Whether the address belongs to the process that is connected now. */
static bool is_behind(const struct gate *gate, struct petal_address address)
{
	if (!is_open(gate))
		return false;
	if (petal_address_generation(address) == 0)
		return petal_address_equal(address, sched_gate_process(gate));
	return !is_past(gate,
			petal_address_generation(bring_out(gate, address)));
}

/* NULL: that process is not connected, or not any more. */
static struct gate *gate_of(const struct petal_sched *sched,
			    struct petal_address address)
{
	uint32_t number = petal_address_gate(address);
	struct gate *gate;

	if (number == 0 || sched->gates == NULL)
		return NULL;
	gate = &sched->gates->gates[number - 1];
	return is_behind(gate, address) ? gate : NULL;
}

/*
 * The same, but NULL for an ordinary thread, because nothing can be sent there.
 */
static struct gate *gate_to(const struct petal_sched *sched,
			    struct petal_address address)
{
	return petal_address_generation(address) == 0 ? NULL
						      : gate_of(sched, address);
}

uint32_t sched_gate_salt(const char *name)
{
	uint64_t salt = 0;

	while (*name != 0)
		salt = petal_mix(salt + (uint8_t)*name++);
	return (uint32_t)salt;
}

uint32_t sched_host_id(const struct petal_sched *sched,
		       struct petal_address who)
{
	const struct gate *gate = gate_to(sched, who);
	uint64_t salt = sched->gates != NULL ? sched->gates->salt : 0;

	if (petal_address_generation(who) == 0 ||
	    (gate == NULL && is_outside(who)))
		return 0;
	if (gate != NULL) {
		who = moved(bring_out(gate, who), 0, 0);
		salt = petal_load(&gate->salt, PETAL_RELAXED);
	}
	return (uint32_t)petal_mix(who.word ^ salt << 32) | 1;
}

struct petal_address petal_sched_translate(struct petal_sched *sched,
					   struct petal_address from,
					   struct petal_address address)
{
	struct gate *gate = gate_of(sched, from);
	struct petal_address result = { 0 };

	if (!is_outside(from))
		return address;
	if (gate == NULL || is_outside(address))
		return result;
	pthread_mutex_lock(&gate->in_lock);
	/* The gate may have got another process meanwhile. */
	if (is_behind(gate, from))
		result = bring_in(gate, address);
	pthread_mutex_unlock(&gate->in_lock);
	return result;
}

bool sched_gate_is_open(const struct petal_sched *sched,
			struct petal_address who)
{
	return gate_to(sched, who) != NULL;
}

int petal_sched_distance(const struct petal_sched *sched,
			 struct petal_address who)
{
	const struct gate *gate = gate_of(sched, who);

	if (gate == NULL)
		return is_outside(who) ? -ESRCH : PETAL_SCHED_HERE;
	return is_afar(gate) ? PETAL_SCHED_AFAR : PETAL_SCHED_BESIDE;
}

void sched_keep_local(struct petal_sched *sched, struct petal_address actor)
{
	if (sched->gates != NULL)
		petal_store(&sched->gates->locals[petal_address_index(actor)],
			    petal_address_generation(actor), PETAL_RELAXED);
}

bool sched_is_kept_local(struct petal_sched *sched, struct petal_address who)
{
	return reach(sched, &who) != NULL &&
	       petal_load(&sched->gates->locals[petal_address_index(who)],
			  PETAL_RELAXED) == petal_address_generation(who);
}

/* ---- letters that wait, here or there ---- */

static void hold(struct petal_sched *sched, bool *is_held, bool holds)
{
	if (*is_held != holds)
		petal_add(&sched->gates->held, holds ? 1 : -1, PETAL_RELAXED);
	*is_held = holds;
}

static void hold_out(struct petal_sched *sched, struct gate *gate, bool holds)
{
	if (gate->holds_out != holds)
		petal_add(&sched->gates->held_out, holds ? 1 : -1,
			  PETAL_RELAXED);
	hold(sched, &gate->holds_out, holds);
}

uint64_t sched_gates_credit(const struct petal_sched *sched)
{
	const struct sched_gates *gates = sched->gates;

	if (petal_load(&gates->held_out, PETAL_RELAXED) == 0)
		return CREDIT_BYTES;
	return (petal_load(&gates->top, PETAL_RELAXED) + 2) * CREDIT_BYTES;
}

uint64_t sched_gates_until(const struct petal_sched *sched, uint64_t until_ns)
{
	uint64_t soon_ns;

	if (petal_load(&sched->gates->held, PETAL_RELAXED) == 0)
		return until_ns;
	soon_ns = petal_clock_now_ns();
	soon_ns += !is_simulated(sched) &&
				   soon_ns <
					   petal_load(&sched->gates->streams_ns,
						      PETAL_RELAXED)
			   ? STREAMING_NS
			   : HELD_NS;
	return soon_ns < until_ns ? soon_ns : until_ns;
}

struct petal_doorbell *sched_gates_bell(const struct petal_sched *sched)
{
	return petal_segment_body(&sched->gates->bells);
}

/* Call this with one of the two locks. */
static void wake_other(const struct gate *gate)
{
	struct petal_doorbell *bell = petal_segment_body(&gate->bells);

	if (is_afar(gate))
		petal_doorbell_ring_fd(bell, gate->wake_fd);
	else
		petal_doorbell_ring(bell, 1);
}

/* ---- out, with out_lock ---- */

/* Whether a loan goes in pieces, or must wait for the answer to a JOIN. */
static bool is_slow(const struct gate *gate, const struct petal_letter *letter)
{
	struct sched_share share;

	if (!(letter->flags & PETAL_LETTER_LOAN))
		return false;
	share = share_in(letter);
	if (share.buffer->kind == BUFFER_SHARED &&
	    (gate->sharing == SHARING_ASKED || gate->sharing == SHARING_YES))
		return gate->sharing == SHARING_ASKED;
	return share.length > PETAL_SCHED_LENGTH_MAX;
}

/* Return: how many letters are in "bulk", if one is of that sender; otherwise 0. */
static uint32_t bulk_before(const struct gate *gate, uint32_t sender)
{
	const struct petal_letter *letter = gate->bulk;
	uint32_t count = 0;
	bool has_any = false;

	do {
		letter = letter->next;
		has_any |= origin_of(letter).number == sender;
		count++;
	} while (letter != gate->bulk);
	return has_any ? count : 0;
}

/* Whether a letter may pass all of "bulk". The news of an end overtakes no message. */
static bool may_overtake(const struct gate *gate,
			 const struct petal_letter *letter)
{
	if (letter->type == GATE_TYPE_JOIN || letter->type == GATE_TYPE_JOINED)
		return true;
	return (letter->type < PETAL_RECORD_TYPE_OURS ||
		letter->type == TYPE_MONITOR ||
		letter->type == TYPE_DEMONITOR) &&
	       !stays_behind(letter) &&
	       bulk_before(gate, origin_of(letter).number) == 0;
}

/* The two words for a letter's place in an inbox have its receiver meanwhile. */
void sched_gate_queue(struct gate *gate, struct petal_address to,
		      struct petal_letter *letter)
{
	letter->generation = (uint32_t)(to.word >> 32);
	petal_store(&letter->waiting, (uint32_t)to.word, PETAL_RELAXED);
	if (gate->bulk == NULL)
		gate->bulk_pos = gate->out.pos;
	petal_letter_chain(is_slow(gate, letter) ||
					   (gate->bulk != NULL &&
					    !may_overtake(gate, letter))
				   ? &gate->bulk
				   : &gate->waiting,
			   letter);
}

static struct petal_address receiver_of(const struct petal_letter *letter)
{
	return (struct petal_address){ (uint64_t)letter->generation << 32 |
				       petal_load(&letter->waiting,
						  PETAL_RELAXED) };
}

static uint32_t tag_of(const struct petal_letter *letter)
{
	return letter->flags & PETAL_LETTER_FORWARDED
		       ? letter->tries % SENDERS_OUTSIDE
		       : letter->flags / PETAL_LETTER_THREAD_ONE;
}

/* Moves the first letter of a queue into the ring. Return: false: it has to wait. */
static inline __attribute__((always_inline)) bool
copy_out(struct thread *t, struct gate *gate, struct petal_letter **queue)
{
	const struct petal_letter *letter = (*queue)->next;
	const uint64_t tag = tag_of(letter);
	const struct gate_head head = {
		.to = bring_out(gate, receiver_of(letter)).word |
		      tag << GATE_TAG_SHIFT,
		.from = bring_out(gate, letter->from).word |
			tag / GATE_TAGS << GATE_TAG_SHIFT,
		.deadline_ns = letter->deadline_ns,
		.request = letter->request,
		.type = letter->type,
	};
	uint8_t *bytes;

	if (letter->flags & PETAL_LETTER_LOAN)
		return sched_transfer_out(t, gate, queue, &head);
	bytes = gate_claim(gate, &head, letter->length);
	if (bytes == NULL)
		return false;
	memcpy(bytes, letter->bytes, letter->length);
	gate_publish(gate, letter->length, gate_flags_of(letter));
	drop_letter(t, petal_letter_unchain(queue, *queue));
	return true;
}

static __attribute__((noinline)) void flush_bulk(struct thread *t,
						 struct gate *gate)
{
	const uint64_t pos = gate->out.pos;

	while (gate->bulk != NULL && copy_out(t, gate, &gate->bulk))
		continue;
	if (gate->out.pos != pos)
		gate->bulk_pos = gate->out.pos;
}

void sched_gate_flush(struct thread *t, struct gate *gate)
{
	bool has_sent, held = gate->holds_out;
	uint64_t pos = gate->out.pos;

	sanitizer_release(&gate->sent);
	/* [ECHO] Release: all that was done before this letter is visible. */
	petal_store(&gate->sent, 1, PETAL_RELEASE(ECHO));
	if (gate->flights != NULL)
		sched_transfers_land(t, gate);
	while (gate->waiting != NULL && copy_out(t, gate, &gate->waiting))
		continue;
	if (gate->bulk != NULL && gate->waiting == NULL)
		flush_bulk(t, gate);
	has_sent = gate->out.pos != pos;
	hold_out(t->sched, gate,
		 gate_has_letters(gate) || gate->flights != NULL);
	/*
	 * All threads may be asleep without a limit. So wake one, which tries
	 * these letters again soon. Loans in flight can wait for this thread.
	 */
	if (gate->holds_out && !held &&
	    (gate_has_letters(gate) || t == &t->sched->outside))
		petal_doorbell_ring(t->sched->bell, 1);
	t->talks |= has_sent;
	if (has_sent)
		wake_other(gate);
}

static uint32_t row_of(struct petal_address address)
{
	return petal_address_index(address) % GATE_ROWS;
}

static struct petal_address with_generation(struct petal_address address,
					    uint32_t generation)
{
	address.word &= ~petal_address_of(0, GENERATIONS).word;
	address.word |= petal_address_of(0, generation).word;
	return address;
}

/*
 * Return: 0: the actor has room; otherwise YOURS, with the bits GATE_FLAG_*. @ret_filter: as
 * from filter_of(); unchanged if the actor has no flag
 */
static uint32_t flag_there(const struct gate *gate, struct petal_address to,
			   uint32_t *ret_filter)
{
	const uint64_t bits = (uint64_t)(GATE_FLAG_BITS | GATE_FLAG_SCARCE)
			      << PETAL_ADDRESS_GATE_SHIFT;
	const struct petal_u64 *row = gate->theirs->full[row_of(to)];
	const struct petal_address who = bring_out(gate, to);
	unsigned others = 0;

	for (unsigned i = 0; i < GATE_ROW; i++) {
		struct petal_address full = { petal_load(&row[i],
							 PETAL_RELAXED) };
		const uint32_t flag = petal_address_gate(full);
		uint32_t filter = 0;

		if (flag & GATE_FLAG_KEEPER) {
			filter = petal_address_generation(full);
			full = with_generation(full,
					       petal_address_generation(who));
		}
		if ((full.word & ~bits) == who.word) {
			*ret_filter = filter;
			return flag;
		}
		others += full.word != 0;
	}
	/* An actor without a place for its flag may starve, too. */
	return others == GATE_ROW ? YOURS | GATE_FLAG_BITS : 0;
}

/* Call this with out_lock. */
static bool sends_long_copy(const struct thread *t, const struct gate *gate)
{
	const struct sched_share *share = t->share;

	return share != NULL && share->length > PETAL_SCHED_LENGTH_MAX &&
	       (gate->sharing == SHARING_NO ||
		share->buffer->kind != BUFFER_SHARED);
}

static bool sends_scarce_loan(const struct thread *t, const struct gate *gate)
{
	const struct sched_share *share = t->share;

	return share != NULL && share->buffer->is_scarce &&
	       gate->sharing == SHARING_YES;
}

/* A stopped process raises no flag, so the sender counts the loans that it has not accepted. */
static bool has_share_in_flight(struct thread *t, struct gate *gate,
				struct petal_address to)
{
	const struct petal_letter *letter;
	uint64_t bytes = 0;
	uint32_t count = 0;

	sched_transfers_land(t, gate);
	letter = gate->flights;
	if (letter == NULL)
		return false;
	do {
		letter = letter->next;
		if (petal_address_equal(receiver_of(letter), to)) {
			count++;
			bytes += share_in(letter).length;
		}
	} while (letter != gate->flights);
	return count >= SCARCE_FLIGHTS_MAX || bytes >= GATE_RING_BYTES;
}

/* Call this while "bulk" has letters. Whether it lets the present sender send another one. */
static bool may_join_bulk(const struct thread *t, const struct gate *gate)
{
	const struct cell *cell = own_cell(t);
	struct petal_letter letter = { .flags = cell == NULL
							? sched_thread_bits()
							: 0 };

	if (cell != NULL)
		letter.from = address_of(t->sched, cell);
	/* A flood of short letters must leave room for the next piece. */
	if (sends_long_copy(t, gate) ||
	    gate->out.pos - gate->bulk_pos > GATE_RING_BYTES / 2)
		return false;
	return bulk_before(gate, origin_of(&letter).number) <
	       (gate->sharing == SHARING_ASKED ? JOINING_MAX : 1);
}

static bool may_pass(struct thread *t, struct gate *gate,
		     struct petal_address to, uint32_t type)
{
	uint32_t filter = 0;
	const uint32_t flag = flag_there(gate, to, &filter);
	const bool is_long = flag != 0 && sends_long_copy(t, gate);
	const bool is_scarce = sends_scarce_loan(t, gate);

	if (is_scarce && has_share_in_flight(t, gate, to))
		return false;
	if (flag == 0 || (!is_long && sched_may_go_beyond(t)))
		return true;
	/* As with full inboxes, an actor that holds up others need not wait. */
	if (flag & GATE_FLAG_SCARCE && (!is_scarce || sched_is_rationed(t)))
		return true;
	if (flag & GATE_FLAG_STARVED &&
	    !(is_long && flag & GATE_FLAG_RATIONED) &&
	    (sched_may_go_beyond(t) ||
	     sched_may_crowd(t, to, type, filter, flag & GATE_FLAG_CROWDED)))
		return true;
	return is_long && sched_spend_credit(t, to, flag & GATE_FLAG_STARVED);
}

int sched_gate_may(struct thread *t, struct petal_address to, uint32_t type)
{
	struct gate *gate = gate_to(t->sched, to);
	int err = -ESRCH;

	if (gate == NULL)
		return err;
	pthread_mutex_lock(&gate->out_lock);
	if (is_open(gate)) {
		if (gate_has_letters(gate))
			sched_gate_flush(t, gate);
		err = gate->waiting == NULL &&
				      (gate->bulk == NULL ||
				       may_join_bulk(t, gate)) &&
				      may_pass(t, gate, to, type)
			      ? 0
			      : -EAGAIN;
	}
	if (err == -EAGAIN && own_cell(t) != NULL && sends_long_copy(t, gate)) {
		sched_starve(t, 0);
		petal_store(&t->sched->gates->refused_ns, now_of(t),
			    PETAL_RELAXED);
	}
	pthread_mutex_unlock(&gate->out_lock);
	return err == -EAGAIN ? sched_refuse(t, (struct petal_address){ 0 })
			      : err;
}

int sched_gate_may_share(struct thread *t, struct petal_address to,
			 const struct sched_share *share)
{
	struct gate *gate = gate_to(t->sched, to);
	int err = -ESRCH;

	if (gate == NULL)
		return err;
	pthread_mutex_lock(&gate->out_lock);
	if (is_open(gate))
		err = sched_transfer_may(t, gate, share);
	if (err == -EINPROGRESS)
		sched_gate_flush(t, gate);
	/* A behaviour cannot wait for the answer, so its loan does. */
	if (err == -EINPROGRESS && gate->sharing == SHARING_ASKED &&
	    own_cell(t) != NULL)
		err = 0;
	pthread_mutex_unlock(&gate->out_lock);
	return err;
}

void sched_gate_post(struct thread *t, struct petal_address to,
		     struct petal_letter *letter)
{
	struct gate *gate = gate_to(t->sched, to);

	if (gate != NULL) {
		pthread_mutex_lock(&gate->out_lock);
		if (is_open(gate)) {
			sched_gate_queue(gate, to, letter);
			sched_gate_flush(t, gate);
			letter = NULL;
		}
		pthread_mutex_unlock(&gate->out_lock);
	}
	if (letter != NULL) {
		count(&t->counts.dead);
		drop_letter(t, letter);
	}
}

/* ---- watches for an end there, with out_lock ---- */

/*
 * The actor that a watcher's letter is about. It is stored as the letter's
 * deadline, which has no other use.
 */
static struct petal_address watched_by(const struct petal_letter *letter)
{
	return (struct petal_address){ letter->deadline_ns };
}

static struct petal_letter **circle_of(struct gate *gate,
				       struct petal_address who)
{
	return &gate->watchers[petal_address_index(who) % GATE_CIRCLES];
}

/* Sends a watcher's letter to the other process, to end the watch there. */
static void take_back(struct gate *gate, struct petal_letter *letter)
{
	struct petal_address who = watched_by(letter);

	letter->type = TYPE_DEMONITOR;
	letter->deadline_ns = 0;
	sched_gate_queue(gate, who, letter);
}

/*
 * As sched_add_watcher(): also removes up to two letters whose watchers have
 * ended.
 */
static void add_watcher(struct petal_sched *sched, struct gate *gate,
			struct petal_letter **circle,
			struct petal_letter *letter)
{
	for (unsigned i = 0; i < 2 && *circle != NULL; i++) {
		struct petal_letter *first = (*circle)->next;

		if (cell_of(sched, first->from) != NULL)
			*circle = first;
		else
			take_back(gate, petal_letter_unchain(circle, *circle));
	}
	petal_letter_chain(circle, letter);
}

static bool keep_watch(struct thread *t, struct gate *gate,
		       struct petal_address who, struct petal_letter *own,
		       struct petal_letter *other)
{
	struct petal_letter **circle = circle_of(gate, who);
	bool is_kept;

	pthread_mutex_lock(&gate->out_lock);
	is_kept = is_open(gate);
	if (is_kept) {
		/* The circle can be found by this number, which is never 0. */
		gate->watches =
			(gate->watches + 1) % (UINT32_MAX / GATE_CIRCLES);
		own->request = (gate->watches + 1) * GATE_CIRCLES +
			       (uint32_t)(circle - gate->watchers);
		own->deadline_ns = who.word;
		other->request = own->request;
		add_watcher(t->sched, gate, circle, own);
		sched_gate_queue(gate, who, other);
		sched_gate_flush(t, gate);
	}
	pthread_mutex_unlock(&gate->out_lock);
	return is_kept;
}

int sched_gate_watch(struct thread *t, struct petal_address who,
		     struct petal_letter *letter)
{
	struct gate *gate = gate_to(t->sched, who);
	struct petal_letter *other;
	int err = sched_write_watcher(t, letter->from, letter->type, &other);

	if (err < 0) {
		drop_letter(t, letter);
	} else if (gate == NULL || !keep_watch(t, gate, who, letter, other)) {
		drop_letter(t, other);
		sched_tell(t, who, letter);
	}
	return err;
}

/*
 * Finds a watcher's letter. Return: the letter before it in the circle, or
 * NULL. @request: its number; 0: any letter that is about @who.
 */
static struct petal_letter *before_watch(struct petal_letter *last,
					 struct petal_address watcher,
					 uint32_t request,
					 struct petal_address who)
{
	struct petal_letter *before = last;

	if (before == NULL)
		return NULL;
	do {
		const struct petal_letter *letter = before->next;

		if (petal_address_equal(letter->from, watcher) &&
		    (request == 0 ? petal_address_equal(watched_by(letter), who)
				  : letter->request == request))
			return before;
		before = before->next;
	} while (before != last);
	return NULL;
}

void sched_gate_unwatch(struct thread *t, struct petal_address who)
{
	struct gate *gate = gate_to(t->sched, who);
	struct petal_letter **circle, *before;

	if (gate == NULL)
		return;
	circle = circle_of(gate, who);
	pthread_mutex_lock(&gate->out_lock);
	before = before_watch(*circle, address_of(t->sched, own_cell(t)), 0,
			      who);
	if (before != NULL) {
		take_back(gate, petal_letter_unchain(circle, before));
		sched_gate_flush(t, gate);
	}
	pthread_mutex_unlock(&gate->out_lock);
}

/*
 * The news of an end has come, so the letter here is not needed any more.
 * Return: false: no actor waits for that news.
 */
static bool end_watch(struct thread *t, struct gate *gate,
		      struct petal_address watcher, uint32_t request)
{
	struct petal_letter **circle = &gate->watchers[request % GATE_CIRCLES];
	struct petal_letter *before;

	pthread_mutex_lock(&gate->out_lock);
	before = before_watch(*circle, watcher, request, watcher);
	if (before != NULL)
		drop_letter(t, petal_letter_unchain(circle, before));
	pthread_mutex_unlock(&gate->out_lock);
	return before != NULL;
}

/* ---- in, with in_lock ---- */

/* Whether senders to this actor have to wait: as sched_may_put(). */
static bool is_full_here(struct petal_sched *sched, struct petal_address to)
{
	struct petal_address who = to;
	const struct cell *cell = reach(sched, &who);

	return cell == NULL ? sched_absent(sched, to) == -EAGAIN
			    : sched_is_full(sched, cell);
}

/* @who: 0: there is room again. @word: its flag */
static void say_full(struct gate *gate, uint32_t row, uint32_t place,
		     struct petal_address who, uint64_t word)
{
	struct petal_u64 *flag = &gate->ours->full[row][place];
	uint64_t before = petal_load(flag, PETAL_RELAXED);

	gate->full[row][place] = who;
	if (word == before)
		return;
	petal_store(flag, word, PETAL_RELAXED);
	/* Senders look again by themselves, but a router has to tell them. */
	if (before != 0 && is_afar(gate))
		wake_other(gate);
}

/* @bits: those of a new flag. Return: its place; GATE_ROW: its row is full. */
static uint32_t place_flag(struct gate *gate, struct petal_address to,
			   uint32_t bits)
{
	uint32_t row = row_of(to), place = GATE_ROW;

	for (uint32_t i = 0; i < GATE_ROW; i++) {
		if (petal_address_equal(gate->full[row][i], to))
			return i;
		if (gate->full[row][i].word == 0)
			place = i;
	}
	gate->raised |= UINT64_C(1) << row;
	/*
	 * If there is no free place, the full row holds up all of its actors.
	 */
	if (place < GATE_ROW)
		say_full(gate, row, place, to, moved(to, bits, 0).word);
	return place;
}

/* Return: the counter of the flag's copies; NULL: its row is full. */
static struct petal_u32 *raise_flag(struct gate *gate, struct petal_address to)
{
	uint32_t place = place_flag(gate, to, YOURS);

	return place < GATE_ROW ? &gate->unseen[row_of(to)][place] : NULL;
}

/* The same for the counter of its scarce loans. */
static struct petal_u32 *raise_scarce_flag(struct gate *gate,
					   struct petal_address to)
{
	uint32_t place = place_flag(gate, to, YOURS | GATE_FLAG_SCARCE);

	return place < GATE_ROW ? &gate->scarce[row_of(to)][place] : NULL;
}

/*
 * A long copy that finds no buffer holds up its whole gate, and the actor that would free one may
 * wait for a later message. So no single inbox gets all buffers: when they run short, an inbox
 * counts as full until its actor has come to the copy. A scarce loan holds up only its like.
 */
static void ration_copies(struct petal_sched *sched, struct gate *gate,
			  struct petal_address to,
			  const struct petal_letter *letter)
{
	struct sched_buffer *buffer = share_in(letter).buffer;

	if (buffer->budget == BUDGET_RECEIVED && sched_copies_pile_up(sched))
		buffer->unseen = raise_flag(gate, to);
	else if (buffer->budget == BUDGET_LENT && buffer->is_scarce)
		buffer->unseen = raise_scarce_flag(gate, to);
	if (buffer->unseen != NULL)
		petal_add(buffer->unseen, 1, PETAL_RELAXED);
}

static uint64_t flag_of(struct petal_sched *sched, struct petal_address who,
			bool is_rationed)
{
	struct petal_address actor = who;
	const struct cell *cell = reach(sched, &actor);
	uint32_t bits, filter;

	if (cell == NULL || hunger_of(cell) == 0)
		return moved(who, YOURS, 0).word;
	bits = YOURS | GATE_FLAG_STARVED |
	       (is_rationed ? GATE_FLAG_RATIONED : 0) |
	       (sched_is_crowded(sched, cell) ? GATE_FLAG_CROWDED : 0);
	filter = filter_of(cell);
	return filter == 0
		       ? moved(who, bits, 0).word
		       : with_generation(moved(who, bits | GATE_FLAG_KEEPER, 0),
					 filter)
				 .word;
}

/*
 * Lowers the flags of actors that have room. Return: whether any flags are
 * left.
 */
static bool lower_row(struct petal_sched *sched, struct gate *gate,
		      uint32_t row)
{
	const struct petal_address nobody = { 0 };
	bool has_any = false;

	for (uint32_t i = 0; i < GATE_ROW; i++) {
		const struct petal_address who = gate->full[row][i];
		bool is_rationed;

		if (who.word == 0)
			continue;
		is_rationed = petal_load(&gate->unseen[row][i], PETAL_RELAXED) >
				      0 &&
			      sched_copies_pile_up(sched);
		if (is_rationed || is_full_here(sched, who)) {
			say_full(gate, row, i, who,
				 flag_of(sched, who, is_rationed));
			has_any = true;
		} else if (petal_load(&gate->scarce[row][i], PETAL_RELAXED) >
			   0) {
			say_full(gate, row, i, who,
				 flag_of(sched, who, false) |
					 (uint64_t)GATE_FLAG_SCARCE
						 << PETAL_ADDRESS_GATE_SHIFT);
			has_any = true;
		} else {
			say_full(gate, row, i, nobody, 0);
		}
	}
	return has_any;
}

static void lower_flags(struct petal_sched *sched, struct gate *gate)
{
	for (uint64_t left = gate->raised; left != 0; left &= left - 1) {
		uint32_t row = (uint32_t)__builtin_ctzll(left);

		if (!lower_row(sched, gate, row))
			gate->raised &= ~(UINT64_C(1) << row);
	}
}

static bool is_sound(const struct gate_head *head, uint32_t length,
		     uint32_t flags)
{
	uint32_t least = flags & PETAL_LETTER_TRACED
				 ? (uint32_t)sizeof(struct petal_trace)
				 : 0;

	switch (head->type) {
	case PETAL_SCHED_CRASHED:
	case PETAL_SCHED_STOPPED:
	case TYPE_MONITOR:
	case TYPE_DEMONITOR:
		return length == sizeof(struct petal_sched_report);
	case TYPE_END:
		return length == 0;
	default:
		return head->type < PETAL_RECORD_TYPE_OURS && length >= least &&
		       length - least <= PETAL_SCHED_LENGTH_MAX;
	}
}

static bool is_message(const struct petal_letter *letter)
{
	return letter->type < PETAL_RECORD_TYPE_OURS;
}

/*
 * Writes the error for a message whose receiver is kept local. An answer or an error gets none.
 * Return: 0, or -EAGAIN: there is no memory at the moment.
 */
static RARE int write_refusal(struct thread *t, const struct gate_head *head,
			      uint32_t flags, struct petal_letter **ret_refusal)
{
	static const char why[] =
		"the address is that of another process's proxy: "
		"expected petal_durable_attach() and petal_sched_find() in this process";
	int err;

	if (head->type >= PETAL_RECORD_TYPE_OURS ||
	    flags & PETAL_LETTER_ANSWER ||
	    (head->type == SCHED_FAILED && head->request == 0))
		return 0;
	t->answers = true;
	err = sched_write(t, SCHED_FAILED, why, sizeof(why) - 1, ret_refusal);
	t->answers = false;
	return err;
}

/* For other processes, an actor that is kept local has ended. @refusal: may be NULL. */
static RARE void turn_away(struct thread *t, struct petal_address to,
			   struct petal_letter *letter,
			   struct petal_letter *refusal)
{
	if (letter->type == TYPE_MONITOR) {
		sched_tell(t, to, letter);
		return;
	}
	if (refusal != NULL && is_there(t->sched, letter->from)) {
		refusal->from = to;
		refusal->request = letter->request;
		refusal->flags = letter->request != 0 ? PETAL_LETTER_ANSWER : 0;
		post(t, cell_of(t->sched, letter->from), letter->from, refusal);
	} else if (refusal != NULL) {
		drop_letter(t, refusal);
	}
	count(&t->counts.dead);
	drop_letter(t, letter);
}

static void deliver(struct thread *t, struct gate *gate,
		    struct petal_address to, struct petal_letter *letter)
{
	struct petal_address who = to;
	struct cell *cell = reach(t->sched, &who);

	if (is_message(letter) && !(letter->flags & PETAL_LETTER_ANSWER) &&
	    is_full_here(t->sched, to))
		raise_flag(gate, to);
	if (letter->flags & PETAL_LETTER_LOAN &&
	    !(letter->flags & PETAL_LETTER_ANSWER))
		ration_copies(t->sched, gate, to, letter);
	if (cell != NULL) {
		put(t, cell, who, letter);
	} else if (letter->type == TYPE_MONITOR) {
		sched_tell(t, to, letter);
	} else {
		count(&t->counts.dead);
		drop_letter(t, letter);
	}
}

/*
 * The sender of a letter. Return: 0: it cannot be right. Only a forwarded
 * request can come from an actor of this process.
 */
static struct petal_address sender_of(struct gate *gate,
				      const struct gate_head *head)
{
	const struct petal_address nobody = { 0 };
	struct petal_address from;

	if (head->from == 0)
		return sched_gate_process(gate);
	from = bring_in(gate, (struct petal_address){ head->from });
	return is_outside(from) || head->request != 0 ? from : nobody;
}

/* Takes a letter for the message of a record, which may be a loan. Return: as copy_in(). */
static int copy_message(struct thread *t, struct gate *gate, uint32_t flags,
			const uint8_t *bytes, uint32_t length,
			struct petal_letter **ret_letter)
{
	bool is_loan = flags & (GATE_REFERENCE | GATE_WHOLE | GATE_LAST);
	uint32_t trace =
		flags & PETAL_LETTER_TRACED ? sizeof(struct petal_trace) : 0;
	uint32_t size = is_loan ? (uint32_t)sizeof(struct sched_share) + trace
				: length;
	struct petal_letter *letter =
		petal_letter_take(&t->sched->letters, &t->letters, size);
	int err = 0;

	if (letter == NULL)
		letter = sched_find_letter(t, size);
	if (letter == NULL)
		return -EAGAIN;
	if (is_loan)
		err = sched_transfer_in(t, gate, flags, bytes, length, letter);
	else
		memcpy(letter->bytes, bytes, length);
	if (err < 0)
		drop_letter(t, letter);
	else
		*ret_letter = letter;
	return err;
}

static void note_sender(const struct gate *gate, struct petal_letter *letter,
			uint32_t flags, uint32_t tag)
{
	const uint64_t there = (uint64_t)gate->number
			       << PETAL_ADDRESS_GATE_SHIFT;

	if (letter->type >= TYPE_INSIDE)
		return;
	if (flags & PETAL_LETTER_FORWARDED)
		set_sender(letter, (struct petal_address){ there | tag });
	else
		letter->flags |= (uint16_t)(tag * PETAL_LETTER_THREAD_ONE);
}

/*
 * Copies a letter from the ring, and checks it. A record about loans gives no
 * letter. A message stays in the ring until there is memory for its refusal, too, if it needs one.
 * @ret_refusal may also be set after an error. Return: -EAGAIN: there is no memory at the moment.
 */
static int copy_in(struct thread *t, struct gate *gate,
		   const struct petal_pipe_view *view,
		   struct petal_address *ret_to,
		   struct petal_letter **ret_letter,
		   struct petal_letter **ret_refusal)
{
	uint32_t length = view->length - (uint32_t)sizeof(struct gate_head);
	const uint8_t *bytes =
		(const uint8_t *)view->bytes + sizeof(struct gate_head);
	struct petal_letter *letter = NULL;
	struct petal_address from;
	struct gate_head head;
	uint32_t tag;
	int err;

	if (view->length < sizeof(head))
		return -PETAL_ECORRUPT;
	/* The other process may still write there, so copy the head once. */
	head = *(const volatile struct gate_head *)view->bytes;
	if (head.type >= GATE_TYPE_JOIN && head.type <= GATE_TYPE_PIECE)
		return sched_transfer_hear(t, gate, head.type, view->type,
					   bytes, length);
	tag = (uint32_t)(head.to >> GATE_TAG_SHIFT);
	head.to = GATE_UNTAGGED(head.to);
	if (view->type & PETAL_LETTER_FORWARDED) {
		tag += (uint32_t)(head.from >> GATE_TAG_SHIFT) * GATE_TAGS;
		head.from = GATE_UNTAGGED(head.from);
	}
	*ret_to = bring_in(gate, (struct petal_address){ head.to });
	if (!is_sound(&head, length, view->type) || ret_to->word == 0 ||
	    is_outside(*ret_to))
		return -PETAL_ECORRUPT;
	from = sender_of(gate, &head);
	if (from.word == 0)
		return -PETAL_ECORRUPT;
	if (sched_is_kept_local(t->sched, *ret_to) &&
	    is_there(t->sched, from) &&
	    write_refusal(t, &head, view->type, ret_refusal) < 0)
		return -EAGAIN;
	err = copy_message(t, gate,
			   head.type < PETAL_RECORD_TYPE_OURS ? view->type : 0,
			   bytes, length, &letter);
	if (err < 0)
		return err;
	letter->from = from;
	letter->type = head.type;
	letter->request = head.request;
	letter->deadline_ns = is_message(letter) ? head.deadline_ns : 0;
	letter->flags |= view->type &
			 (is_message(letter)
				  ? PETAL_LETTER_ANSWER | PETAL_LETTER_TRACED |
					    PETAL_LETTER_PERSONAL
				  : PETAL_LETTER_URGENT);
	note_sender(gate, letter, view->type, tag);
	if (letter->flags & PETAL_LETTER_LOAN)
		sched_import(t, *ret_to, letter);
	if (is_message(letter) && view->type & GATE_REPLY)
		letter->flags |= PETAL_LETTER_REPLY;
	if (!sched_trace_is_sound(letter)) {
		drop_letter(t, letter);
		return -PETAL_ECORRUPT;
	}
	*ret_letter = letter;
	return 0;
}

/*
 * Whether an actor waits for this letter. News of an end have the number of the
 * watch, or 0 for a supervisor.
 */
static bool is_awaited(struct thread *t, struct gate *gate,
		       struct petal_address to, struct petal_letter *letter)
{
	uint32_t request = letter->request;

	if (letter->type != PETAL_SCHED_STOPPED)
		return true;
	letter->request = 0;
	return request == 0 || end_watch(t, gate, to, request);
}

/*
 * Gives up the gate. The porters of both processes notice that its socket is
 * shut down.
 */
static void break_off(struct thread *t, struct gate *gate)
{
	gate->is_broken = true;
	count(&t->counts.strange);
	shutdown(gate->socket, SHUT_RDWR);
}

static bool is_from_router(const struct petal_pipe_view *view)
{
	const volatile struct gate_head *head = view->bytes;

	return view->length >= sizeof(*head) && head->from == GATE_NOBODY;
}

/* Takes one letter from the ring. Return: whether there was one. */
static bool take_in(struct thread *t, struct gate *gate)
{
	struct petal_letter *letter = NULL, *refusal = NULL;
	struct petal_pipe_view view;
	struct petal_address to;
	int err;

	if (gate->is_broken)
		return false;
	err = petal_pipe_peek(&gate->in, petal_pipe_pos(&gate->in), &view);
	if (err < 0)
		break_off(t, gate);
	if (err != PETAL_RING_FOUND) {
		hold(t->sched, &gate->holds_in, false);
		return false;
	}
	/*
	 * [ECHO] Acquire: if this is an answer, all that was done before its
	 * question is visible.
	 */
	petal_load(&gate->sent, PETAL_ACQUIRE(ECHO));
	sanitizer_acquire(&gate->sent);
	/* The first record of an old scheduler belongs to a search, so no message is lost. */
	if (!(view.type & GATE_KNOWS_LOANS) && !is_from_router(&view)) {
		gate->is_too_old = true;
		break_off(t, gate);
		return false;
	}
	err = copy_in(t, gate, &view, &to, &letter, &refusal);
	if (letter == NULL && refusal != NULL)
		drop_letter(t, refusal);
	hold(t->sched, &gate->holds_in, err == -EAGAIN);
	if (err == -EAGAIN)
		return false;
	petal_pipe_release(&gate->in, view.end);
	/* The sender keeps a loan until it sees this release. */
	if (view.type & GATE_REFERENCE)
		petal_pipe_store_head(&gate->in);
	/* A router may have more pieces, and polls a full ring only each millisecond. */
	if (letter == NULL && is_afar(gate))
		wake_other(gate);
	if (err < 0)
		count(&t->counts.strange);
	if (letter == NULL)
		return true;
	if (refusal != NULL || sched_is_kept_local(t->sched, to))
		turn_away(t, to, letter, refusal);
	else if (is_awaited(t, gate, to, letter))
		deliver(t, gate, to, letter);
	else
		drop_letter(t, letter);
	return true;
}

static void look_at(struct thread *t, struct gate *gate)
{
	unsigned left = LETTERS_MAX;

	if (pthread_mutex_trylock(&gate->in_lock) == 0) {
		t->receives = true;
		while (left > 0 && is_open(gate) && take_in(t, gate))
			left--;
		t->receives = false;
		if (is_open(gate))
			lower_flags(t->sched, gate);
		if (left == 0)
			hold(t->sched, &gate->holds_in, true);
		pthread_mutex_unlock(&gate->in_lock);
	}
	if (petal_load(&t->sched->gates->held, PETAL_RELAXED) != 0 &&
	    pthread_mutex_trylock(&gate->out_lock) == 0) {
		if (is_open(gate))
			sched_gate_flush(t, gate);
		pthread_mutex_unlock(&gate->out_lock);
	}
}

void sched_gates_look(struct thread *t)
{
	struct sched_gates *gates = t->sched->gates;
	uint32_t top = petal_load(&gates->top, PETAL_RELAXED);

	for (uint32_t i = 0; i < top; i++)
		if (is_open(&gates->gates[i]))
			look_at(t, &gates->gates[i]);
}

/* ---- for the porter ---- */

int sched_gate_begin(struct gate *gate, unsigned side)
{
	struct gate_shared *shared = petal_segment_body(&gate->rings);
	struct petal_pipe out, in;
	int err = gate_rings_attach(&gate->rings, side, &out, &in);

	if (err < 0)
		return err;
	pthread_mutex_lock(&gate->in_lock);
	pthread_mutex_lock(&gate->out_lock);
	gate->out = out;
	gate->in = in;
	gate->ours = &shared->sides[side];
	gate->theirs = &shared->sides[1 - side];
	memset(gate->full, 0, sizeof(gate->full));
	gate->raised = 0;
	gate->is_broken = false;
	gate->is_too_old = false;
	gate->sharing = is_afar(gate) ? SHARING_NO : SHARING_UNKNOWN;
	petal_store(&gate->salt, sched_gate_salt(gate->name), PETAL_RELAXED);
	petal_store(&gate->is_open, 1, PETAL_RELAXED);
	pthread_mutex_unlock(&gate->out_lock);
	pthread_mutex_unlock(&gate->in_lock);
	return 0;
}

static uint32_t half_at_most(uint32_t generations)
{
	return generations < GENERATIONS / 2 ? generations : GENERATIONS / 2;
}

/*
 * Prepares the gate for another process. The generations from there begin
 * behind those that were seen of this one. At least half of all generations are
 * left for it.
 */
static void move_on(struct gate *gate)
{
	uint32_t seen = half_at_most(petal_load(&gate->newest, PETAL_RELAXED));
	uint32_t shift = petal_load(&gate->shift, PETAL_RELAXED);
	uint32_t past = petal_load(&gate->past, PETAL_RELAXED);

	petal_store(&gate->shift, (shift + seen) % GENERATIONS, PETAL_RELAXED);
	petal_store(&gate->past, half_at_most(past + seen), PETAL_RELAXED);
	petal_store(&gate->newest, 0, PETAL_RELAXED);
}

static void tell_of_end(struct thread *t, const struct gate *gate,
			struct petal_letter *circle)
{
	while (circle != NULL) {
		struct petal_letter *letter =
			petal_letter_unchain(&circle, circle);
		struct petal_sched_report *report = (void *)letter->bytes;
		struct petal_address who = watched_by(letter);

		report->reason = gate->reason;
		letter->request = 0;
		letter->deadline_ns = 0;
		sched_tell(t, who, letter);
	}
}

void sched_gate_end(struct thread *t, struct gate *gate)
{
	struct petal_letter *watchers[GATE_CIRCLES];
	uint64_t left = GATE_RING_BYTES / PETAL_PIPE_ALIGN;

	pthread_mutex_lock(&gate->in_lock);
	t->overdraws = true;
	while (left > 0 && take_in(t, gate))
		left--;
	t->overdraws = false;
	pthread_mutex_lock(&gate->out_lock);
	petal_store(&gate->is_open, 0, PETAL_RELAXED);
	while (gate->waiting != NULL)
		drop_letter(t, petal_letter_unchain(&gate->waiting,
						    gate->waiting));
	while (gate->bulk != NULL)
		drop_letter(t, petal_letter_unchain(&gate->bulk, gate->bulk));
	sched_transfers_end(t, gate);
	memcpy(watchers, gate->watchers, sizeof(watchers));
	memset(gate->watchers, 0, sizeof(gate->watchers));
	hold_out(t->sched, gate, false);
	hold(t->sched, &gate->holds_in, false);
	move_on(gate);
	pthread_mutex_unlock(&gate->out_lock);
	pthread_mutex_unlock(&gate->in_lock);
	for (unsigned i = 0; i < GATE_CIRCLES; i++)
		tell_of_end(t, gate, watchers[i]);
}
