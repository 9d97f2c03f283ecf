/* SPDX-License-Identifier: Apache-2.0 */
/* A program that opens NAME@NODE: its stub, and what it hears from the router. See far.h. */
#include "rings/channel/private.h"

#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "shm/kernel/descriptor.h"

#define KNOCK_NS PETAL_MS(100)
/* A router that was started together with the program gets this time to appear. */
#define GRACE_NS PETAL_S(1)
#define VERDICT_NS PETAL_S(10)
/* A router that has read none of so many knocks is suspended. */
#define UNREAD_MAX 50u

int channel_far_file(const char *name, enum petal_channel_role *role,
		     uint32_t flags, char ret_file[CHANNEL_FILE_MAX + 1])
{
	struct petal_far_name far;
	uint64_t random;

	if (!petal_far_name_parse(name, &far) || far.role != PETAL_CHANNEL_SEND)
		return channel_refuse(
			-EINVAL,
			"'%.200s' is no name for a channel: expected NAME or NAME@NODE, each of "
			"letters, digits, '.', '_' and '-', with no '.' at the beginning",
			name);
	if (petal_far_is_all(&far) && *role != PETAL_CHANNEL_PUBLISH &&
	    *role != PETAL_CHANNEL_SUBSCRIBE)
		return channel_refuse(
			-EINVAL,
			"only a publisher or a subscriber can open '%s': "
			"expected the name of one node",
			name);
	if (petal_far_is_all(&far) &&
	    flags & (PETAL_CHANNEL_LOSSLESS | PETAL_CHANNEL_REPLAY))
		return channel_refuse(
			-EINVAL,
			"the channel '%s' is neither lossless, nor can it replay: "
			"expected the name of one node",
			name);
	if (*role == PETAL_CHANNEL_RECEIVE || *role == PETAL_CHANNEL_SERVE)
		return channel_refuse(
			-EINVAL,
			"a receiver or a server cannot open '%s': expected '%s', which its "
			"router exports",
			name, far.name);
	if (*role == PETAL_CHANNEL_SEND || *role == PETAL_CHANNEL_PUBLISH) {
		snprintf(ret_file, CHANNEL_FILE_MAX + 1, "%s@%s%s", far.name,
			 far.node,
			 *role == PETAL_CHANNEL_SEND ? "" : "@publish");
		*role = PETAL_CHANNEL_SEND;
		return 0;
	}
	if (getrandom(&random, sizeof(random), 0) < 0)
		return -errno;
	snprintf(ret_file, CHANNEL_FILE_MAX + 1, "%s@%s@%s.%016" PRIx64,
		 far.name, far.node,
		 *role == PETAL_CHANNEL_CALL ? "call" : "subscribe", random);
	return 0;
}

static int folder_length(const struct petal_channel *channel)
{
	return (int)(channel->name - channel->path) - 1;
}

/* @ret_unread: the earlier knocks that are still in the pipe */
static bool knock(const struct petal_channel *channel, int *ret_unread)
{
	const int flags = O_NONBLOCK | O_CLOEXEC | O_NOFOLLOW | O_NOCTTY;
	char path[PATH_MAX];
	struct stat status;
	bool is_there;
	int fd;

	snprintf(path, sizeof(path), "%.*s/" PETAL_FAR_DOOR,
		 folder_length(channel), channel->path);
	/* This open fails if the pipe has no reader. */
	fd = open(path, O_WRONLY | flags);
	if (fd < 0)
		return false;
	close(fd);
	/* A pipe that is open for reading, too, raises no SIGPIPE. */
	fd = petal_descriptor_raise(open(path, O_RDWR | flags));
	if (fd < 0)
		return false;
	is_there = fstat(fd, &status) == 0 && S_ISFIFO(status.st_mode) &&
		   ioctl(fd, FIONREAD, ret_unread) == 0 &&
		   (write(fd, channel->name, strlen(channel->name) + 1) > 0 ||
		    errno == EAGAIN);
	close(fd);
	return is_there;
}

bool channel_far_knock(const struct petal_channel *channel)
{
	int unread;

	return knock(channel, &unread);
}

static int refuse_unheard(const struct petal_channel *channel)
{
	struct petal_far_name far = { 0 };

	petal_far_name_parse(channel->name, &far);
	return channel_refuse(
		-ETIMEDOUT,
		"cannot open the channel '%s@%s', because the router of the folder '%.*s' "
		"does not answer: it is suspended, or its program is busy",
		far.name, far.node, folder_length(channel), channel->path);
}

static int refuse_alone(const struct petal_channel *channel, int err)
{
	struct petal_far_name far = { 0 };

	petal_far_name_parse(channel->name, &far);
	return channel_refuse(
		err,
		"the channel '%s@%s' needs a router, but none runs for the folder '%.*s': "
		"start one by petal router",
		far.name, far.node, folder_length(channel), channel->path);
}

static int refuse_reported(const struct petal_channel *channel, int err)
{
	struct petal_far_name far = { 0 };

	petal_far_name_parse(channel->name, &far);
	return channel_refuse(err, "channel '%s@%s': %.*s", far.name, far.node,
			      (int)CHANNEL_TEXT_BYTES,
			      channel_shared(channel)->far_text);
}

static int reported_err(const struct petal_channel *channel)
{
	uint32_t number = petal_load(&channel_shared(channel)->far_errno,
				     PETAL_ACQUIRE(SEATED));

	return number == PETAL_FAR_ESOUGHT ? -ENOLINK : -(int)(number & 0xffff);
}

bool petal_far_is_sought(const struct petal_channel *channel)
{
	return channel->is_far &&
	       petal_load(&channel_shared(channel)->far_errno, PETAL_RELAXED) ==
		       PETAL_FAR_ESOUGHT;
}

static bool is_answered(const struct petal_channel *channel, uint32_t asked)
{
	return (int32_t)(petal_load(&channel_shared(channel)->far_answered,
				    PETAL_ACQUIRE(SEATED)) -
			 asked) >= 0;
}

/* Ends early if the link comes up, because the subscriber then has its seat on the other host. */
static void unlinked_wait(struct petal_channel *channel)
{
	struct channel_wait wait = { .timeout_ns = PETAL_FAR_UNLINKED_NS };

	while (reported_err(channel) == -ENOLINK &&
	       channel_wait(channel, &wait) == 0)
		continue;
	channel_wait_end(channel, &wait);
}

static int verdict_await(struct petal_channel *channel)
{
	uint32_t asked = petal_add(&channel_shared(channel)->far_asked, 1,
				   PETAL_RELEASE(SEATED)) +
			 1;
	uint64_t begun_ns = petal_clock_now_ns();
	uint32_t unheard = 0;
	int err;

	while (!is_answered(channel, asked)) {
		struct channel_wait wait = { .timeout_ns = KNOCK_NS };
		uint64_t waited_ns = petal_clock_now_ns() - begun_ns;
		int unread = 0;

		if (!knock(channel, &unread) && waited_ns > GRACE_NS)
			return refuse_alone(channel, -ENOTCONN);
		unheard = unread ? unheard + 1 : 0;
		if (unheard > UNREAD_MAX)
			return refuse_unheard(channel);
		/* The knock may have brought a refusal. */
		if ((reported_err(channel)
			     ? waited_ns > GRACE_NS
			     : waited_ns > VERDICT_NS && !unheard) &&
		    !is_answered(channel, asked))
			return 0;
		while (!is_answered(channel, asked) &&
		       channel_wait(channel, &wait) == 0)
			continue;
		channel_wait_end(channel, &wait);
		if (channel->is_removed)
			return -EAGAIN;
	}
	if (channel->mode == CHANNEL_SUBSCRIBER &&
	    !strchr(channel->name, '*') &&
	    !petal_clock_has_come(begun_ns + PETAL_FAR_UNLINKED_NS))
		unlinked_wait(channel);
	err = reported_err(channel);
	/* A link may break right after a good verdict. */
	return err && err != -ENOLINK ? refuse_reported(channel, err) : 0;
}

int channel_far_greet(struct petal_channel *channel)
{
	int err = verdict_await(channel);
	uint64_t none = 0;

	/* Until the link is up, a publisher may come and go without a trace. */
	if (!err && channel->mode == CHANNEL_SUBSCRIBER &&
	    (reported_err(channel) || !is_answered(channel, 1)))
		petal_cas(&channel_shared(channel)->far_source, &none,
			  CHANNEL_UNLINKED, PETAL_RELAXED);
	return err;
}

void channel_far_explain(struct petal_channel *channel, int err)
{
	static const char *const nouns[] = {
		[PETAL_CHANNEL_SEND] = "receiver",
		[PETAL_CHANNEL_PUBLISH] = "subscriber",
		[PETAL_CHANNEL_CALL] = "server",
		[PETAL_CHANNEL_SUBSCRIBE] = "publisher",
	};
	uint32_t peers =
		petal_load(&channel_shared(channel)->far_peers, PETAL_RELAXED);
	struct petal_far_name far = { 0 };

	petal_far_name_parse(channel->name, &far);
	if (!channel_far_knock(channel))
		refuse_alone(channel, err);
	else if (reported_err(channel))
		refuse_reported(channel, err);
	else if (peers == 0 &&
		 !is_answered(channel,
			      petal_load(&channel_shared(channel)->far_asked,
					 PETAL_RELAXED)))
		channel_refuse(
			err,
			"the channel '%s@%s' has no answer from the router of this host",
			far.name, far.node);
	else if (petal_far_is_all(&far))
		channel_refuse(
			err, "the channel '%s@*' %s", far.name,
			far.role == PETAL_CHANNEL_PUBLISH
				? "waits for the neighbours of its router"
				: "has no message from any node");
	else if (peers == 0)
		channel_refuse(err,
			       "the channel '%s' has no %s on the node '%s'",
			       far.name, nouns[far.role], far.node);
	else
		channel_refuse(err,
			       "the channel '%s@%s' waits for its %" PRIu32
			       " %s%s on the node '%s'",
			       far.name, far.node, peers, nouns[far.role],
			       peers == 1 ? "" : "s", far.node);
}
