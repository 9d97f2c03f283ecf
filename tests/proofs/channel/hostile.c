/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A faulty peer writes into a channel's file, while all roles and petal_channel_look() run.
 *
 *    hostile --dir FOLDER [--only PATTERN] [--amount ROUNDS] [--seed S] [--list]
 *
 * The peer acts between two calls, and before any access to a shared word. It changes that word, a
 * word near it, or any word that is in use. In some rounds, it changes the word at each access from
 * one place in the code, so that a loop there could go on forever. In other rounds, it takes each
 * lie back after one load, so that messages still flow, and the lies reach the rare paths.
 *
 * A call may return anything. But it must not crash, touch memory outside of the channel, or
 * outlast its timeout. Each mapping lies far from all others, so an access outside of it crashes.
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "rings/channel/layout.h"
#include "rings/channel_look.h"
#include "tests/proofs/channel/machine.h"
#include "tests/proofs/channel/party.h"

#define USERS 4u
#define HONEST_CALLS 40u
#define CALLS 400u
/* After so many calls without a message, the channel is destroyed, and the round ends. */
#define IDLE_CALLS 40u
#define MAPPINGS 256u
#define TYPE_BYTES 80u
#define TARGETS 4096u
/* No honest call needs a tenth of these accesses. */
#define ACCESSES_MAX 2000000u
/* Beyond that tenth, an access takes virtual time, so that a busy call can reach its timeout. */
#define ACCESS_NS 20u
#define WAIT_NS PETAL_MS(20)
#define LATE_NS PETAL_MS(100)
/* An open may wait for ten seconds, and its last sleep may be late. */
#define OPEN_NS PETAL_MS(10500)
/* The peer may ask for any size. So the file system is full after these bytes in each round. */
#define ALLOCATION_MAX (UINT64_C(1) << 23)
/* Addresses that neither the kernel nor the sanitizers use by themselves. */
#define FAR_BASE (UINT64_C(0x20) << 40)
#define FAR_STEP (UINT64_C(1) << 37)
#define FAR_PLACES 256u
/* Real seconds. They only end a hang. */
#define PATIENCE_S 120u

struct user {
	struct petal_channel *channel;
	struct petal_channel_message message; /* the last one; bytes NULL: none */
	uint32_t id; /* of a kept message, or of a request */
	struct petal_channel_holds *holds;
};

struct mapping {
	uintptr_t address;
	uint64_t bytes, offset;
};

#define CORRECTED "[('note','<u4'),('length','<i4')]"

/* It replaces the last field of the writers' usual type. */
static const struct petal_channel_type corrected_type = {
	.size = sizeof(corrected_type),
	.name = "payload",
	.schema = CORRECTED,
	.schema_bytes = sizeof(CORRECTED) - 1,
};

static struct mapping mappings[MAPPINGS];
static unsigned mapping_count;
static struct user users[USERS];
/* The two ends of the channel from which writers forward. */
static struct petal_channel *camera, *input;
static uint8_t scratch[PARTY_HUGE];
static char path[PATH_MAX];
static uint64_t dice, calls, refused, lies, allocated, idle_calls;

/* The faulty peer. */
static struct {
	int fd; /* -1: it is still honest */
	uint32_t odds;
	bool is_stubborn;
	uint64_t fickle; /* chooses the places at which it lies for one load; 0: its lies stay */
	uint64_t truth, truth_offset;
	unsigned truth_bytes; /* 0: there is no lie to take back */
	uintptr_t place;      /* at which it always lies */
	uint64_t accesses;
	uint64_t targets[TARGETS]; /* offsets of words that are in use */
	unsigned target_count;
} peer;

void *__real_mmap64(void *address, size_t bytes, int access, int flags, int fd,
		    off_t offset);
void *__wrap_mmap64(void *address, size_t bytes, int access, int flags, int fd,
		    off_t offset);
int __real_madvise(void *address, size_t bytes, int advice);
int __wrap_madvise(void *address, size_t bytes, int advice);
int __real_fallocate64(int fd, int mode, off_t offset, off_t bytes);
int __wrap_fallocate64(int fd, int mode, off_t offset, off_t bytes);

static uint32_t roll(uint32_t bound)
{
	return (uint32_t)machine_random(&dice, bound);
}

void *__wrap_mmap64(void *address, size_t bytes, int access, int flags, int fd,
		    off_t offset)
{
	static unsigned turn;
	uint64_t far = FAR_BASE + turn++ % FAR_PLACES * FAR_STEP;
	/* NOLINTNEXTLINE(performance-no-int-to-ptr) */
	void *memory = __real_mmap64(address ? address : (void *)far, bytes,
				     access, flags, fd, offset);

	if (memory != MAP_FAILED && fd >= 0)
		mappings[mapping_count++ % MAPPINGS] =
			(struct mapping){ (uintptr_t)memory, bytes,
					  (uint64_t)offset };
	return memory;
}

int __wrap_fallocate64(int fd, int mode, off_t offset, off_t bytes)
{
	if (mode & FALLOC_FL_PUNCH_HOLE ||
	    (allocated += (uint64_t)bytes) <= ALLOCATION_MAX)
		return __real_fallocate64(fd, mode, offset, bytes);
	errno = ENOSPC;
	return -1;
}

/* A false length would fill a gigabyte of holes with pages. */
int __wrap_madvise(void *address, size_t bytes, int advice)
{
	return bytes > ALLOCATION_MAX ? 0
				      : __real_madvise(address, bytes, advice);
}

/* ---- the faulty peer ---- */

static uint64_t lie_about(uint64_t truth)
{
	switch (roll(8)) {
	case 0:
		return 0;
	case 1:
		return UINT64_MAX << roll(64) >> roll(64);
	case 2:
		return truth ^ UINT64_C(1) << roll(64);
	case 3:
		return truth + (UINT64_C(1) << roll(40));
	case 4:
		return truth - (UINT64_C(1) << roll(40));
	case 5:
		return truth + roll(33) - 16;
	case 6:
		return (UINT64_C(1) << roll(64)) - roll(2);
	default:
		return machine_random(&dice, UINT64_MAX);
	}
}

/* Return: the word before. */
static uint64_t lie_at(uint64_t offset, unsigned bytes)
{
	uint64_t word = 0, lie;

	if (pread(peer.fd, &word, bytes, (off_t)offset) != (ssize_t)bytes)
		return 0;
	lie = lie_about(word);
	lies += pwrite(peer.fd, &lie, bytes, (off_t)offset) > 0;
	return word;
}

static void lie_anywhere(void)
{
	unsigned bytes = roll(2) ? 4 : 8;

	if (peer.target_count)
		lie_at(peer.targets[roll(peer.target_count)] +
			       (bytes == 4 ? 4 * roll(2) : 0),
		       bytes);
}

/* Return: false if the word is private. The newest mapping of an address counts. */
static bool offset_of(uintptr_t address, uint64_t *ret_offset)
{
	for (unsigned i = 1; i <= MAPPINGS && i <= mapping_count; i++) {
		const struct mapping *mapping =
			&mappings[(mapping_count - i) % MAPPINGS];

		if (address - mapping->address < mapping->bytes) {
			*ret_offset =
				address - mapping->address + mapping->offset;
			return true;
		}
	}
	return false;
}

static void lie_take_back(void)
{
	if (peer.truth_bytes)
		EXPECT(pwrite(peer.fd, &peer.truth, peer.truth_bytes,
			      (off_t)peer.truth_offset) > 0,
		       "pwrite: %s", petal_strerror(errno));
	peer.truth_bytes = 0;
}

static void lie_once(uintptr_t address, unsigned bytes, uintptr_t place)
{
	uint64_t choice = peer.fickle ^ place;

	if (machine_random(&choice, 8) || roll(2) ||
	    !offset_of(address, &peer.truth_offset))
		return;
	peer.truth = lie_at(peer.truth_offset, bytes);
	peer.truth_bytes = bytes;
}

static void on_access(const volatile void *word, unsigned bytes, bool is_store,
		      uintptr_t place)
{
	uint64_t offset;

	EXPECT(++peer.accesses < ACCESSES_MAX,
	       "a call does not end, place 0x%" PRIxPTR, place);
	if (peer.accesses > ACCESSES_MAX / 10)
		machine->now_ns += ACCESS_NS;
	lie_take_back();
	if (peer.fd >= 0 && peer.fickle && !is_store)
		lie_once((uintptr_t)word, bytes, place);
	if (peer.fd < 0 || peer.fickle ||
	    (place != peer.place && roll(peer.odds)) ||
	    !offset_of((uintptr_t)word, &offset))
		return;
	if (peer.is_stubborn && !peer.place)
		peer.place = place;
	if (place == peer.place || roll(2))
		lie_at(offset, bytes);
	else if (roll(2))
		lie_at((offset & ~UINT64_C(63)) + 4 * roll(16), 4);
	else
		lie_anywhere();
}

/* Payloads are all zero, so each other word of the file belongs to the channel itself. */
static void peer_begin(void)
{
	uint64_t page[512];
	off_t at = 0;
	char source[PATH_MAX];

	snprintf(source, sizeof(source), "%s/" PARTY_SOURCE,
		 machine_options.folder);
	peer.fd = open(camera && roll(3) == 0 ? source : path,
		       O_RDWR | O_CLOEXEC);
	EXPECT(peer.fd >= 0, "%s: %s", path, petal_strerror(errno));
	peer.odds = 8u << roll(8);
	peer.fickle = roll(3) ? machine_random(&dice, UINT64_MAX) : 0;
	peer.is_stubborn = roll(3) == 0;
	peer.place = 0;
	peer.target_count = 0;
	while ((at = lseek(peer.fd, at, SEEK_DATA)) >= 0 &&
	       pread(peer.fd, page, sizeof(page), at) == sizeof(page)) {
		for (unsigned i = 0; i < 512; i++)
			if (page[i] && peer.target_count < TARGETS)
				peer.targets[peer.target_count++] =
					(uint64_t)at + 8 * i;
		at += (off_t)sizeof(page);
	}
}

/* ---- the honest programs ---- */

static void touch(const void *bytes, uint32_t length)
{
	const volatile uint8_t *first = bytes;

	if (length)
		scratch[0] = (first[0] | first[length - 1]) & 0;
}

static int look(struct petal_channel *channel)
{
	const struct petal_channel_state *state;
	const struct petal_channel_peer *program;
	struct petal_channel_snapshot *snapshot;
	int err = channel ? petal_channel_look_own(channel, &snapshot)
			  : petal_channel_look(PARTY_CHANNEL,
					       machine_options.folder,
					       &snapshot);

	if (err)
		return err;
	state = petal_channel_snapshot_state(snapshot);
	touch(state->memory->device, (uint32_t)strlen(state->memory->device));
	touch(state->holder, state->holder ? sizeof(*state->holder) : 0);
	for (uint32_t i = 0;
	     (program = petal_channel_snapshot_peer(snapshot, i)); i++) {
		EXPECT(memchr(program->program, 0, sizeof(program->program)) &&
			       memchr(program->host, 0, sizeof(program->host)),
		       "a name in a snapshot has no end");
		for (const char *c = program->program; *c; c++)
			EXPECT(*c >= ' ' && *c <= '~',
			       "a name in a snapshot is not printable");
	}
	petal_channel_snapshot_quantile(snapshot, NULL, 0.99);
	petal_channel_snapshot_free(snapshot);
	return 0;
}

static void type_touch(const struct petal_channel_type *type)
{
	touch(type->name, (uint32_t)strlen(type->name));
	touch(type->schema, type->schema_bytes);
	for (uint32_t i = 0; i < type->field_count; i++) {
		const struct petal_channel_field *field = &type->fields[i];

		touch(field->name, (uint32_t)strlen(field->name));
		EXPECT((uint64_t)field->offset + field->bytes <= type->bytes,
		       "a field lies outside of its struct");
	}
}

/* A type is read without atomic accesses, so the peer changes one of its bytes beforehand. */
static void lie_about_type(void)
{
	uint64_t offset = 0;

	if (pread(peer.fd, &offset, sizeof(offset),
		  offsetof(struct channel_shared, types)) > 0 &&
	    offset)
		lie_at(offset + roll(TYPE_BYTES), 1);
}

static int type_try(struct petal_channel *channel)
{
	const struct petal_channel_type *own;
	struct petal_channel_type *type;
	int err;

	if (roll(2))
		lie_about_type();
	if (petal_channel_get_type(channel, roll(2), &own) == 0)
		type_touch(own);
	err = petal_channel_look_type(PARTY_CHANNEL, machine_options.folder,
				      roll(2), &type);
	if (err)
		return err;
	type_touch(type);
	petal_channel_type_free(type);
	return 0;
}

static void user_close(struct user *user, bool finish)
{
	petal_channel_holds_free(user->holds);
	(finish ? petal_channel_close : petal_channel_abort)(user->channel);
	*user = (struct user){ 0 };
}

static uint32_t any_length(void)
{
	static const uint32_t lengths[] = { 0,
					    PARTY_SMALL,
					    PARTY_SMALL,
					    PARTY_MEDIUM,
					    PARTY_MEDIUM,
					    PARTY_LARGE };

	return roll(32) ? lengths[roll(6)] : PARTY_HUGE;
}

static int submit_one(struct petal_channel *channel, uint32_t length,
		      uint64_t timeout_ns)
{
	void *spare = NULL, *bytes = NULL;
	int err = petal_channel_acquire(channel, length, 0, &spare);
	uint64_t size;

	if (!err)
		err = petal_channel_acquire(channel, length, 0, &bytes);
	if (!err)
		err = petal_channel_submit(channel, memset(bytes, 0, length),
					   length, timeout_ns);
	petal_channel_discard(channel, spare);
	petal_channel_discard(channel, bytes);
	if (petal_channel_get_arena(channel, &bytes, &size) == 0)
		touch(bytes, (uint32_t)size);
	return err;
}

static int forward_one(struct petal_channel *channel, uint64_t timeout_ns)
{
	struct petal_channel_message message;
	int err = petal_channel_send(camera, scratch, PARTY_LARGE, 0);

	if (!err)
		err = petal_channel_next(input, &message, 0);
	if (err || message.length > PARTY_HUGE)
		return err;
	return petal_channel_forward(channel, input, &message, timeout_ns);
}

static int write_one(struct user *user, enum petal_channel_role role,
		     uint64_t timeout_ns)
{
	struct petal_channel *channel = user->channel;
	uint32_t length = any_length();
	void *bytes = scratch;
	int err = 0;

	if (camera && roll(2))
		return forward_one(channel, timeout_ns);
	if ((role == PETAL_CHANNEL_SEND || role == PETAL_CHANNEL_PUBLISH) &&
	    roll(8) == 0)
		return submit_one(channel, length, timeout_ns);
	if (roll(3) == 0)
		err = (roll(2) ? petal_channel_claim : petal_channel_loan)(
			channel, length, timeout_ns, &bytes);
	if (err)
		return err;
	memset(bytes, 0, length);
	if (length > 64 && roll(4) == 0) {
		bytes = (uint8_t *)bytes + 64;
		length -= 64;
	}
	if (role == PETAL_CHANNEL_SERVE)
		return roll(2) ? petal_channel_answer(channel, bytes, length)
			       : petal_channel_reply(channel, user->id, bytes,
						     length);
	if (role != PETAL_CHANNEL_CALL && roll(4) == 0) {
		const struct iovec batch[] = { { scratch, length },
					       { scratch, 48 },
					       { scratch, any_length() } };

		return petal_channel_send_batch(channel, batch, 3, timeout_ns);
	}
	if (role != PETAL_CHANNEL_CALL)
		return petal_channel_send(channel, bytes, length, timeout_ns);
	if (roll(8))
		return petal_channel_ask(channel, bytes, length, timeout_ns,
					 PETAL_S(roll(4)), &user->id);
	err = petal_channel_call(channel, bytes, length, timeout_ns,
				 &user->message);
	if (err == 0)
		touch(user->message.bytes, user->message.length);
	return err;
}

static int read_one(struct user *user, uint64_t timeout_ns)
{
	struct petal_channel_message batch[PARTY_BATCH];
	int count = petal_channel_next_batch(user->channel, batch,
					     1 + roll(PARTY_BATCH), timeout_ns);
	uint64_t size;
	void *arena;

	if (count < 0)
		return count;
	idle_calls = 0;
	for (int i = 0; i < count; i++) {
		touch(batch[i].bytes, batch[i].length);
		petal_channel_sent_ns(user->channel, &batch[i],
				      &(uint64_t){ 0 });
	}
	user->message = batch[count - 1];
	if (petal_channel_get_arena(user->channel, &arena, &size) == 0)
		touch(arena, (uint32_t)size);
	if (roll(4) == 0 &&
	    petal_channel_hold(user->channel, &user->holds) >= 0) {
		petal_channel_release(user->channel, 0);
		return petal_channel_unhold(user->channel, user->holds, roll(3),
					    roll(2));
	}
	if (roll(4) || petal_channel_keep(user->channel, &user->message))
		return 0;
	touch(user->message.bytes, user->message.length);
	user->id = user->message.id;
	if (peer.fd >= 0 && roll(16) == 0 &&
	    user->message.length <= PARTY_HUGE) {
		petal_channel_detach(user->channel, roll(2), &user->message, 1);
		touch(user->message.bytes, user->message.length);
		user_close(user, true);
	}
	return 0;
}

static int set_try(struct petal_channel *channel, uint64_t timeout_ns)
{
	struct petal_channel_set *set;
	void *ready;
	int result =
		petal_channel_set_open(roll(2) ? PETAL_CHANNEL_SPIN : 0, &set);

	EXPECT(result == 0, "a wait set: %s", petal_strerror(result));
	if (petal_channel_set_add(set, channel, PETAL_CHANNEL_READABLE, NULL))
		petal_channel_set_add(
			set, channel,
			PETAL_CHANNEL_WRITABLE | PETAL_CHANNEL_EVENTS, NULL);
	result = petal_channel_set_wait(set, roll(4) ? 0 : timeout_ns / 20,
					&ready);
	petal_channel_set_close(set);
	return result;
}

static int act_rarely(struct user *user, uint64_t timeout_ns)
{
	struct petal_channel_memory memory = { .size = sizeof(memory) };
	struct petal_channel_event event = { .size = sizeof(event) };
	struct petal_channel *channel = user->channel;

	switch (roll(11)) {
	case 0:
		return look(roll(2) ? channel : NULL);
	case 1:
		return petal_channel_fd(channel);
	case 2:
		return petal_channel_peers(channel, roll(4), timeout_ns);
	case 3:
		return petal_channel_get_memory(channel, &memory);
	case 4:
		return petal_channel_cancel(channel, user->id);
	case 5:
		user_close(user, roll(2));
		return 0;
	case 6:
		return set_try(channel, timeout_ns);
	case 7:
		return petal_channel_next_event(channel, &event, timeout_ns);
	case 8:
		return type_try(channel);
	default:
		return petal_channel_release(channel, user->id);
	}
}

static void act(const struct pattern *pattern, unsigned index)
{
	struct user *user = &users[index];
	bool is_writer = index % 2;
	enum petal_channel_role role = is_writer ? pattern->writer
						 : pattern->reader;
	struct petal_channel_setup setup = {
		.size = sizeof(setup),
		.flags = is_writer ? pattern->writer_flags
				   : pattern->reader_flags,
		.bytes = PARTY_RING_BYTES << (roll(8) == 0),
		.arena_bytes = PARTY_ARENA_BYTES,
		.folder = machine_options.folder,
	};
	bool does_both = pattern->writer == PETAL_CHANNEL_CALL;
	uint64_t timeout_ns = roll(8) ? 0 : WAIT_NS;
	uint64_t begin_ns = machine->now_ns;
	int err;

	peer.accesses = 0;
	if (!user->channel) {
		timeout_ns = OPEN_NS;
		setup.flags |= (camera ? PETAL_CHANNEL_REFERENCES : 0) |
			       (roll(6) ? 0 : PETAL_CHANNEL_FIXED) |
			       (roll(6) ? 0 : PETAL_CHANNEL_NEWEST) |
			       (roll(6) ? 0 : PETAL_CHANNEL_TIMES) |
			       (roll(6) ? 0 : PETAL_CHANNEL_NO_WAKE) |
			       (roll(12) ? 0 : PETAL_CHANNEL_LOSSY);
		if (pattern == &patterns[LATEST] && roll(8)) {
			setup.keys = 1 + (uint32_t)roll(8);
			setup.key_bytes = 1;
			setup.value_bytes = PARTY_LARGE;
		}
		setup.type = roll(3) ? NULL : &party_types[is_writer];
		if (is_writer && roll(12) == 0)
			setup.type = &corrected_type;
		setup.answer_type =
			!does_both || roll(3) ? NULL : &party_types[!is_writer];
		setup.history = roll(4) ? 0 : roll(8);
		setup.alignment = roll(12) ? 0 : 32u << roll(8);
		err = petal_channel_open_with(PARTY_CHANNEL, role, &setup,
					      &user->channel);
	} else if (roll(6) == 0 && peer.fd >= 0) {
		err = act_rarely(user, timeout_ns);
	} else if (does_both ? roll(2) : is_writer) {
		err = write_one(user, role, timeout_ns);
	} else {
		err = read_one(user, timeout_ns);
		if (!err && user->channel && role == PETAL_CHANNEL_SERVE &&
		    roll(2))
			err = write_one(user, role, 0);
	}
	EXPECT(machine->now_ns - begin_ns < timeout_ns + LATE_NS,
	       "a call with a timeout of %" PRIu64 " ns takes %" PRIu64 " ns",
	       timeout_ns, machine->now_ns - begin_ns);
	if (err < 0 && roll(8) == 0)
		EXPECT(*petal_channel_explain(user->channel, err),
		       "the error %d has no explanation", err);
	lie_take_back();
	calls += peer.fd >= 0;
	refused += err == -PETAL_ECORRUPT;
}

/* A destroyed channel may stay. */
static void folder_empty(void)
{
	DIR *folder = opendir(machine_options.folder);
	const struct dirent *entry;

	EXPECT(folder, "%s: %s", machine_options.folder, petal_strerror(errno));
	while ((entry = readdir(folder)))
		unlinkat(dirfd(folder), entry->d_name, 0);
	closedir(folder);
}

static struct petal_channel *source_open(enum petal_channel_role role)
{
	const struct petal_channel_setup setup = {
		.size = sizeof(setup),
		.bytes = PARTY_RING_BYTES,
		.arena_bytes = PARTY_ARENA_BYTES,
		.folder = machine_options.folder,
	};
	struct petal_channel *channel = NULL;

	EXPECT(petal_channel_open_with(PARTY_SOURCE, role, &setup, &channel) ==
		       0,
	       "cannot open the source");
	return channel;
}

static void round_play(const struct pattern *pattern)
{
	alarm(PATIENCE_S);
	peer.fd = -1;
	allocated = 0;
	if (pattern->writer != PETAL_CHANNEL_CALL && roll(3) == 0) {
		camera = source_open(PETAL_CHANNEL_PUBLISH);
		input = source_open(PETAL_CHANNEL_SUBSCRIBE);
	}
	for (unsigned i = 0; i < HONEST_CALLS; i++)
		act(pattern, roll(USERS));
	peer_begin();
	idle_calls = 0;
	for (unsigned i = 0; i < CALLS && idle_calls++ < IDLE_CALLS; i++) {
		if (!peer.fickle && roll(peer.odds) < 4)
			lie_anywhere();
		if (roll(32) == 0)
			machine->now_ns += PETAL_S(roll(2) ? 2 : 12);
		act(pattern, roll(USERS));
	}
	for (unsigned i = 0; i < USERS; i++) {
		peer.accesses = 0;
		user_close(&users[i], true);
	}
	petal_channel_close(camera);
	petal_channel_close(input);
	camera = input = NULL;
	lie_take_back();
	close(peer.fd);
	folder_empty();
}

static void on_signal(int number)
{
	/* NOLINTNEXTLINE(bugprone-signal-handler): the process ends here. */
	machine_fail(number == SIGALRM ? "a call does not end"
				       : "the sanitizers have found a fault");
}

/* So that a report of the sanitizers ends with the seed. */
const char *__asan_default_options(void);
const char *__asan_default_options(void)
{
	return "abort_on_error=1:detect_leaks=0";
}

const char *__ubsan_default_options(void);
const char *__ubsan_default_options(void)
{
	return "abort_on_error=1";
}

int main(int argc, char **argv)
{
	machine_start(argc, argv, true);
	machine_hook = on_access;
	signal(SIGALRM, on_signal);
	signal(SIGABRT, on_signal);
	for (unsigned i = 0; i < PATTERNS; i++) {
		const char *name = patterns[i].name;

		if (!machine_wants(name))
			continue;
		snprintf(path, sizeof(path), "%s/" PARTY_CHANNEL,
			 machine_options.folder);
		for (uint64_t n = 0; n < machine_options.amount; n++) {
			dice = machine_options.seed + n;
			snprintf(machine->where, sizeof(machine->where),
				 "hostile: %s: seed %" PRIu64, name, dice);
			round_play(&patterns[i]);
		}
	}
	if (!machine_options.is_list)
		printf("{\"tried\": %" PRIu64 ", \"failed\": 0, "
		       "\"channel_lies\": %" PRIu64 ", \"refused\": %" PRIu64
		       "}\n",
		       calls, lies, refused);
	return 0;
}
