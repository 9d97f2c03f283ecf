/* SPDX-License-Identifier: Apache-2.0 */
/* Opening and closing a channel. */
#include "rings/channel/private.h"

#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "rings/channel/type.h"

#define FLAGS_MEMORY (PETAL_CHANNEL_HUGE_PAGES | PETAL_CHANNEL_SLOW_TIER)
#define FLAGS_ALL                                                              \
	(PETAL_CHANNEL_SPIN | PETAL_CHANNEL_REPLAY | PETAL_CHANNEL_SHARED |    \
	 PETAL_CHANNEL_LOSSLESS | PETAL_CHANNEL_FIXED | PETAL_CHANNEL_NEWEST | \
	 PETAL_CHANNEL_TIMES | PETAL_CHANNEL_LOSSY | PETAL_CHANNEL_NO_WAKE |   \
	 PETAL_CHANNEL_REFERENCES | PETAL_CHANNEL_LATEST |                     \
	 PETAL_CHANNEL_MERGE | PETAL_CHANNEL_COUNT_ALL | FLAGS_MEMORY)

#define PATIENCE_NS PETAL_S(10)
/* Two programs that create one channel together both want its device, for a moment. */
#define DEVICE_PATIENCE_NS PETAL_S(1)
/* A router leaves a channel only when it has heard that its far programs have ended. */
#define ROUTER_PATIENCE_NS PETAL_S(1)
#define PAUSE_NS PETAL_MS(1)

static const struct {
	enum channel_kind kind;
	enum channel_side side;
	enum channel_mode mode;
	uint32_t flags; /* that have an effect, besides those for all roles */
} roles[] = {
	[PETAL_CHANNEL_SEND] = { CHANNEL_QUEUE, CHANNEL_WRITERS, CHANNEL_WRITER,
				 PETAL_CHANNEL_REFERENCES },
	[PETAL_CHANNEL_RECEIVE] = { CHANNEL_QUEUE, CHANNEL_READERS,
				    CHANNEL_RECEIVER, PETAL_CHANNEL_SHARED },
	[PETAL_CHANNEL_SUBSCRIBE] = { CHANNEL_BROADCAST, CHANNEL_READERS,
				      CHANNEL_SUBSCRIBER,
				      PETAL_CHANNEL_REPLAY |
					      PETAL_CHANNEL_NEWEST |
					      PETAL_CHANNEL_LATEST |
					      PETAL_CHANNEL_MERGE |
					      PETAL_CHANNEL_COUNT_ALL |
					      PETAL_CHANNEL_LOSSLESS },
	[PETAL_CHANNEL_PUBLISH] = { CHANNEL_BROADCAST, CHANNEL_WRITERS,
				    CHANNEL_WRITER,
				    PETAL_CHANNEL_SHARED | PETAL_CHANNEL_LOSSY |
					    PETAL_CHANNEL_NO_WAKE |
					    PETAL_CHANNEL_LOSSLESS },
	[PETAL_CHANNEL_CALL] = { CHANNEL_REQUESTS, CHANNEL_WRITERS,
				 CHANNEL_CALLER, 0 },
	[PETAL_CHANNEL_SERVE] = { CHANNEL_REQUESTS, CHANNEL_READERS,
				  CHANNEL_SERVER, PETAL_CHANNEL_SHARED },
};

/* ---- options ---- */

/* A program that was built with a later header may pass a longer struct, with zeros in the rest. */
static int setup_copy(const char *name, const struct petal_channel_setup *given,
		      struct petal_channel_setup *ret_setup)
{
	*ret_setup = (struct petal_channel_setup){ 0 };
	if (!given)
		return 0;
	if (given->size < offsetof(struct petal_channel_setup, history) ||
	    given->size % sizeof(void *))
		return channel_refuse(
			-EINVAL,
			"the options of the channel '%s' have the size %" PRIu32
			": expected sizeof(struct petal_channel_setup)",
			name, given->size);
	for (size_t i = sizeof(*given); i < given->size; i++) {
		if (((const uint8_t *)given)[i])
			return channel_refuse(
				-EINVAL,
				"the channel '%s' has an option that this version of "
				"Petalith does not know",
				name);
	}
	memcpy(ret_setup, given,
	       given->size < sizeof(*given) ? given->size : sizeof(*given));
	if (ret_setup->device && !ret_setup->device[0])
		ret_setup->device = NULL;
	return 0;
}

static int setup_check(const char *name, struct petal_channel_setup *setup)
{
	uint64_t bytes = 4096;
	uint32_t alignment = 0;
	int err = channel_type_validate(name, setup, &alignment);

	if (err)
		return err;
	if (setup->alignment > PETAL_CHANNEL_ALIGNMENT_MAX ||
	    setup->alignment & (setup->alignment - 1))
		return channel_refuse(
			-EINVAL,
			"the channel '%s' cannot have the alignment %" PRIu32
			": expected a power of two up to %u",
			name, setup->alignment, PETAL_CHANNEL_ALIGNMENT_MAX);
	if (setup->alignment < alignment)
		setup->alignment = alignment;
	if (setup->history > PETAL_CHANNEL_HISTORY_MAX)
		return channel_refuse(
			-EINVAL,
			"the channel '%s' cannot have a history of %" PRIu32
			" messages: expected at most %u",
			name, setup->history, PETAL_CHANNEL_HISTORY_MAX);
	if (setup->flags & ~(uint32_t)FLAGS_ALL || setup->reserved)
		return channel_refuse(
			-EINVAL,
			"the channel '%s' has a flag that this version of Petalith does not know",
			name);
	if (setup->bytes > PETAL_CHANNEL_BYTES_MAX ||
	    setup->arena_bytes > PETAL_CHANNEL_ARENA_BYTES_MAX)
		return channel_refuse(
			-EINVAL,
			"the channel '%s' is too large: expected at most 1 GiB "
			"for a ring, and 32 GiB for an arena",
			name);
	if ((setup->device && (setup->nodes || setup->flags & FLAGS_MEMORY)) ||
	    (setup->nodes && setup->flags & PETAL_CHANNEL_SLOW_TIER))
		return channel_refuse(
			-EINVAL,
			"the wishes for the memory of the channel '%s' exclude "
			"each other: expected a device alone, and either nodes or "
			"the slow tier",
			name);
	if (setup->device && (setup->device[0] != '/' ||
			      strlen(setup->device) >= CHANNEL_DEVICE_BYTES))
		return channel_refuse(
			setup->device[0] == '/' ? -ENAMETOOLONG : -EINVAL,
			"'%.100s' cannot be the device of the channel '%s': "
			"expected an absolute path of less than %u bytes",
			setup->device, name, CHANNEL_DEVICE_BYTES);
	while (bytes < setup->bytes)
		bytes *= 2;
	if (setup->bytes)
		setup->bytes = bytes;
	return 0;
}

static struct channel_keys keys_of(const struct petal_channel_setup *setup)
{
	return (struct channel_keys){
		.count = setup->keys,
		.key_bytes = setup->key_bytes ? setup->key_bytes
					      : PETAL_CHANNEL_KEY_BYTES,
		.value_bytes = setup->value_bytes ? setup->value_bytes
						  : PETAL_CHANNEL_VALUE_BYTES,
	};
}

static int keys_check(const char *name, enum petal_channel_role role,
		      bool is_far, struct petal_channel_setup *setup)
{
	struct channel_keys keys = keys_of(setup);

	if (role != PETAL_CHANNEL_PUBLISH)
		setup->keys = 0;
	else if ((keys.count || setup->key_bytes || setup->value_bytes) &&
		 !channel_keys_are_valid(&keys))
		return channel_refuse(
			-EINVAL,
			"the channel '%s' cannot keep %" PRIu32
			" keys of %" PRIu32 " bytes in messages of %" PRIu32
			" bytes: expected 1 to %" PRIu32
			" keys of up to %u bytes, and messages from a key's length to 1 MiB",
			name, keys.count, keys.key_bytes, keys.value_bytes,
			PETAL_CHANNEL_KEYS_MAX, PETAL_CHANNEL_KEY_BYTES_MAX);
	if ((setup->keys || setup->flags & PETAL_CHANNEL_LATEST) &&
	    (is_far || setup->flags & PETAL_CHANNEL_SHARED))
		return channel_refuse(
			-EINVAL,
			"the channel '%s' cannot have last values: expected a channel "
			"of this host, whose publisher is not \"shared\"",
			name);
	return 0;
}

static void wish_raise(struct petal_u64 *wish, uint64_t bytes)
{
	uint64_t was = petal_load(wish, PETAL_RELAXED);

	for (int tries = 0; tries < 64 && was < bytes &&
			    !petal_cas(wish, &was, bytes, PETAL_RELAXED);
	     tries++)
		continue;
}

/* Combines this program's options with those of the channel's earlier programs. */
static void sizes_choose(struct petal_channel *channel,
			 const struct petal_channel_setup *setup)
{
	const struct channel_shared *shared = channel_shared(channel);
	uint32_t mask = petal_load(&shared->alignment, PETAL_RELAXED);
	bool is_fixed = channel->flags & PETAL_CHANNEL_FIXED;
	uint64_t bytes = channel_wish_bytes(channel);

	if (setup->bytes && (setup->bytes > bytes || is_fixed ||
			     !petal_load(&shared->bytes, PETAL_RELAXED)))
		bytes = setup->bytes;
	channel->wish_bytes = bytes;
	channel->own_bytes = setup->bytes;
	if (is_fixed)
		channel->fixed_bytes = channel_round_up(
			setup->arena_bytes ? setup->arena_bytes : 4 * bytes,
			4096);
	channel->history = setup->history;
	channel->keys = keys_of(setup);
	channel->read_mask = setup->alignment > 16 ? setup->alignment - 1 : 0;
	channel->claim_mask = channel->read_mask;
	if (mask > 16 && mask < PETAL_CHANNEL_ALIGNMENT_MAX &&
	    !(mask & (mask + 1)))
		channel->claim_mask |= mask;
}

/* ---- opening ---- */

static bool has_far_type(const struct petal_channel *channel)
{
	return channel->table &&
	       petal_load(&channel_shared(channel)->is_provisional,
			  PETAL_RELAXED) == CHANNEL_FAR_TYPED;
}

/* Whether only routers keep the file, and with it the kind, memory and type of earlier programs. */
static bool has_only_routers(const struct petal_channel *channel)
{
	for (enum channel_side side = CHANNEL_WRITERS; side <= CHANNEL_READERS;
	     side++) {
		if (channel->is_far && side != channel->side)
			continue;
		channel_set_for_each (i,
				      &channel_shared(channel)->present[side]) {
			if (!petal_load(&channel_seat(channel, side, i)->key,
					PETAL_RELAXED) &&
			    channel_is_locked(channel,
					      CHANNEL_LOCK_SEAT(side, i)))
				return false;
		}
	}
	return true;
}

/* Asks the routers to leave a file that only they keep. Return: whether to wait for that. */
static bool awaits_routers(const struct petal_channel *channel,
			   uint64_t begun_ns)
{
	return !channel->is_routed && has_only_routers(channel) &&
	       !petal_clock_has_come(begun_ns + ROUTER_PATIENCE_NS) &&
	       channel_far_knock(channel);
}

/* Whether this is a stub with a type, which its router keeps for no message and no broken link. */
static bool is_idle_typed_stub(struct petal_channel *channel)
{
	return channel->is_far && petal_far_type_version(channel) &&
	       !channel_has_unread(channel) &&
	       !(petal_far_is_retained(channel) &&
		 petal_load(&channel_shared(channel)->far_errno,
			    PETAL_RELAXED));
}

static int join(struct petal_channel *channel, const char *name,
		const struct petal_channel_setup *setup, bool is_seatless,
		uint64_t begun_ns)
{
	int folder = channel_folder_open(channel, setup->folder, name, true),
	    err;

	if (folder < 0)
		return folder;
	err = channel_enter(channel, folder, roles[channel->role].kind, setup);
	close(folder);
	/* A wrong type must not replace the file by way of a wish for other memory. */
	if (err == -PETAL_ECONFLICT && has_far_type(channel) &&
	    channel_type_check(channel, setup) == -EPROTOTYPE)
		return -EPROTOTYPE;
	if (err)
		return err;
	/* An untyped writer would inherit the type of one that has ended, and keep it alive. */
	if (!setup->type && is_idle_typed_stub(channel) &&
	    awaits_routers(channel, begun_ns))
		return -EAGAIN;
	/* A wish that this program cannot meet itself must not make the opens of others fail. */
	sizes_choose(channel, setup);
	err = channel_type_check(channel, setup);
	if (!err && !is_seatless)
		err = channel_seat_take(channel);
	if (!err)
		err = channel_type_store(channel, setup);
	if (!err)
		err = channel_text_open(channel);
	if (err)
		return err;
	wish_raise(&channel_shared(channel)->bytes, setup->bytes);
	wish_raise(&channel_shared(channel)->arena_bytes, setup->arena_bytes);
	petal_or(&channel_shared(channel)->alignment, channel->read_mask,
		 PETAL_RELAXED);
	if (!channel->is_routed)
		petal_store(&channel_shared(channel)->is_provisional, 0,
			    PETAL_RELAXED);
	/* A program that has waited for this one finds its type. */
	if (!is_seatless)
		channel_seat_show(channel);
	if (!channel_fd_is_spare(channel->map_fd)) {
		close(channel->map_fd);
		channel->map_fd = 0;
	}
	return 0;
}

/* Whether an open that conflicts with the file should try again. */
static bool may_pass(struct petal_channel *channel, int err, uint64_t begun_ns,
		     uint32_t *evicted)
{
	if (channel_forsaken_release(channel, err))
		return true;
	if (!(err == -EPROTOTYPE && has_far_type(channel)) &&
	    channel_routers_evict(channel, evicted))
		return true;
	return awaits_routers(channel, begun_ns);
}

static int open_try(const char *name, enum petal_channel_role role,
		    const struct petal_channel_setup *setup,
		    const struct channel_manner *manner, uint64_t begun_ns,
		    uint32_t *evicted, struct petal_channel **ret_channel)
{
	uint32_t flags = setup->flags;
	bool is_pooled = role == PETAL_CHANNEL_RECEIVE &&
			 flags & PETAL_CHANNEL_SHARED;
	struct petal_channel *channel =
		channel_new(is_pooled ? CHANNEL_POOLED : roles[role].mode);
	int err;

	if (!channel)
		return -ENOMEM;
	channel->role = role;
	channel->side = roles[role].side;
	channel->flags = flags;
	channel->spin = flags & PETAL_CHANNEL_SPIN;
	channel->is_routed = manner->is_routed;
	channel->is_far = !manner->is_routed && strchr(name, '@');
	channel->key = manner->key;
	channel->host = manner->host;
	err = join(channel, name, setup, manner->is_seatless, begun_ns);
	if ((err == -PETAL_EKIND || err == -PETAL_ECONFLICT ||
	     err == -EPROTOTYPE) &&
	    channel->table && may_pass(channel, err, begun_ns, evicted))
		err = -EAGAIN;
	/* An embedded router can leave the file only in this thread. */
	if (err == -EAGAIN && channel->host)
		channel->host->wait(channel->host, 0);
	if (!err && channel->host)
		err = channel->host->join(channel->host, channel);
	if (!err && channel->is_far)
		err = channel_far_greet(channel);
	if (!err) {
		/* The subscribers of the replaced file were open, and should miss nothing. */
		if (*evicted && role == PETAL_CHANNEL_PUBLISH)
			petal_channel_peers(channel, *evicted,
					    CHANNEL_YIELD_NS);
		*ret_channel = channel;
		return 0;
	}
	if (!channel_refusal(err))
		channel_refuse(err, "cannot open the channel '%s': %s",
			       channel->path ? channel->path : name,
			       channel_error_text(err));
	if (channel->is_resumed)
		petal_far_abandon(channel);
	else
		petal_channel_abort(channel);
	return err;
}

int channel_open(const char *name, enum petal_channel_role role,
		 const struct petal_channel_setup *given,
		 const struct channel_manner *manner,
		 struct petal_channel **ret_channel)
{
	const struct timespec pause = petal_clock_timespec(PAUSE_NS);
	uint64_t begun_ns = petal_clock_now_ns();
	struct petal_channel_setup setup;
	bool is_far = name && strchr(name, '@') && !manner->is_routed;
	int err = is_far ? 0 : channel_name_check(name);
	char file[CHANNEL_FILE_MAX + 1];
	uint32_t evicted = 0;

	if (!err && (unsigned)role > PETAL_CHANNEL_SERVE)
		err = channel_refuse(
			-EINVAL,
			"%d is no role for the channel '%s': expected an enum petal_channel_role",
			(int)role, name);
	if (!err)
		err = setup_copy(name, given, &setup);
	if (!err)
		err = setup_check(name, &setup);
	if (err)
		return err;
	if (manner->folder)
		setup.folder = manner->folder;
	setup.flags &= roles[role].flags | PETAL_CHANNEL_SPIN |
		       PETAL_CHANNEL_FIXED | PETAL_CHANNEL_TIMES | FLAGS_MEMORY;
	if (is_far)
		setup.flags &= ~(uint32_t)PETAL_CHANNEL_COUNT_ALL;
	if (is_far || manner->host)
		setup.flags &= ~(uint32_t)PETAL_CHANNEL_NO_WAKE;
	if (setup.flags & PETAL_CHANNEL_LOSSY &&
	    (is_far || setup.flags & PETAL_CHANNEL_LOSSLESS))
		return channel_refuse(
			-EINVAL,
			"a publisher of the channel '%s' cannot be \"lossy\": expected a "
			"channel of this host, and not \"lossless\"",
			name);
	if (setup.flags & PETAL_CHANNEL_NEWEST &&
	    setup.flags & PETAL_CHANNEL_LOSSLESS)
		return channel_refuse(
			-EINVAL,
			"a subscriber of the channel '%s' cannot both skip and get all messages: "
			"expected either \"newest\" or \"lossless\"",
			name);
	err = keys_check(name, role, is_far, &setup);
	if (err)
		return err;
	if (roles[role].kind != CHANNEL_BROADCAST)
		setup.history = 0;
	err = is_far ? channel_far_file(
			       name, &role,
			       setup.flags | (role == PETAL_CHANNEL_SUBSCRIBE &&
							      setup.history
						      ? PETAL_CHANNEL_REPLAY
						      : 0),
			       file)
		     : 0;
	if (err)
		return err;
	for (int tries = 0;; tries++) {
		uint64_t waited_ns;

		channel_refuse(0, "%s", "");
		err = open_try(is_far ? file : name, role, &setup, manner,
			       begun_ns, &evicted, ret_channel);
		/* A router must not sleep, so it tries again later. */
		if (manner->is_routed && (tries > 1 || err != -EAGAIN))
			return err;
		if (manner->is_routed)
			continue;
		waited_ns = petal_clock_now_ns() - begun_ns;
		if (err != -EAGAIN &&
		    (err != -EBUSY || waited_ns > DEVICE_PATIENCE_NS))
			return err;
		if (tries > 8 && waited_ns > PATIENCE_NS)
			return channel_refuse(
				-ETIMEDOUT,
				"cannot open the channel '%s': another program has been "
				"removing it for ten seconds, and may be suspended",
				name);
		if (tries > 0)
			nanosleep(&pause, NULL);
	}
}

int petal_channel_open_with(const char *name, enum petal_channel_role role,
			    const struct petal_channel_setup *setup,
			    struct petal_channel **ret_channel)
{
	return channel_open(name, role, setup, &(struct channel_manner){ 0 },
			    ret_channel);
}

int petal_channel_open(const char *name, enum petal_channel_role role,
		       const struct petal_channel_options *options,
		       struct petal_channel **ret_channel)
{
	struct petal_channel_setup setup = { .size = sizeof(setup) };

	if (options) {
		setup.bytes = options->bytes;
		setup.flags = (options->spin ? PETAL_CHANNEL_SPIN : 0) |
			      (options->replay ? PETAL_CHANNEL_REPLAY : 0);
	}
	return petal_channel_open_with(name, role, &setup, ret_channel);
}

/* ---- closing ---- */

void petal_channel_leave(struct petal_channel *channel, bool finish)
{
	if (channel && channel->member.set)
		petal_channel_set_remove(channel->member.set, channel);
	if (!channel || channel->mode == CHANNEL_GONE)
		return;
	if (channel->host)
		channel->host->leave(channel->host, channel);
	channel->host = NULL;
	channel_seat_leave(channel, finish);
	channel_exit(channel);
	if (channel->is_far && channel->path)
		channel_far_knock(channel);
	channel->mode = CHANNEL_GONE;
	channel->lone = NULL;
}

void petal_far_abandon(struct petal_channel *channel)
{
	if (!channel)
		return;
	if (channel->mode != CHANNEL_GONE)
		channel_exit(channel);
	channel_free(channel);
}

void petal_channel_close(struct petal_channel *channel)
{
	if (!channel)
		return;
	petal_channel_leave(channel, true);
	channel_free(channel);
}

void petal_channel_abort(struct petal_channel *channel)
{
	petal_channel_leave(channel, false);
	petal_channel_close(channel);
}
