/* SPDX-License-Identifier: Apache-2.0 */

/*
 * The meeting of the two ends of a connection. No step waits.
 *
 * Both ends derive one name from the connection's addresses. The first end
 * listens there on a unix socket: its offer. The second end connects, checks
 * who listens, and sends a sealed memfd. The first end checks who has come at
 * one of its later calls.
 *
 * In one network namespace the name is abstract, and the kernel says which user
 * the other end must have. Between namespaces the name is a file in the shared
 * folder, and the folder's permissions are the trust.
 */

#include <fcntl.h>
#include <linux/magic.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "rings/socket/private.h"

#define OFFERS 64
#define OFFER_CALLS 1024 /* an offer's life */

struct place {
	struct sockaddr_un name;
	socklen_t size;
	bool in_folder;
	bool only_own_user;
	bool by_table; /* the check of a peer is slow */
};

static struct offer {
	struct slot *slot; /* NULL: unused */
	struct own_fd listener, guest;
	struct ends ends;
	struct place place;
	struct lookup peer; /* from a scan since the offer was made */
	uint64_t cookie;
	uint64_t since;      /* ns */
	uint32_t first_call; /* the slot's calls at the start */
} offers[OFFERS];

union one_descriptor {
	struct cmsghdr head;
	char space[CMSG_SPACE(sizeof(int))];
};

static struct ends mirrored(const struct ends *ends)
{
	struct ends other = { .local_port = ends->remote_port,
			      .remote_port = ends->local_port };

	memcpy(other.local, ends->remote, sizeof(other.local));
	memcpy(other.remote, ends->local, sizeof(other.remote));
	return other;
}

/* Two connections may get one name. The hello tells them apart. */
static void name_place(struct place *place, const struct ends *ends,
		       uint64_t space)
{
	struct ends other = mirrored(ends);
	const uint8_t *first = memcmp(ends, &other, sizeof(other)) < 0
				       ? (const uint8_t *)ends
				       : (const uint8_t *)&other;
	uint64_t hash = RING_MAGIC ^ space;
	char *at = place->name.sun_path;

	for (size_t i = 0; i < sizeof(other); i++)
		hash = (hash ^ first[i]) * UINT64_C(0x100000001b3);
	place->name.sun_family = AF_UNIX;
	if (place->in_folder)
		at = stpcpy(stpcpy(at, process.folder), "/petalith-");
	else
		at = stpcpy(at + 1, "petalith-socket-");
	for (int shift = 60; shift >= 0; shift -= 4)
		*at++ = "0123456789abcdef"[hash >> shift & 15];
	place->size = (socklen_t)(at - (char *)&place->name);
}

/* Returns 0, or the reason why the ends cannot meet. */
static int find_place(int fd, const struct ends *ends, struct place *place)
{
	struct owner owner;
	struct stat status = { 0 };
	uint64_t space = 0;
	socklen_t size = sizeof(space);
	int error = kernel_diag(ends, &owner);
	bool by_table = error == -ENOSYS && !process.folder &&
			table_covers(ends);

	if (by_table)
		error = 0;
	*place = (struct place){ .in_folder = error, .by_table = by_table };
	if (error == -EMFILE)
		return PETAL_SOCKET_LIMIT;
	if (error && !process.folder)
		return error != -ENOENT ? PETAL_SOCKET_NO_DIAG
		       : kernel_is_loopback(ends->remote)
			       ? PETAL_SOCKET_NO_PEER
			       : PETAL_SOCKET_ELSEWHERE;
	if (error) {
		if (process.folder[0] != '/' ||
		    strlen(process.folder) > PETAL_SOCKET_FOLDER_MAX ||
		    KERNEL(newfstatat, AT_FDCWD, process.folder, &status))
			return PETAL_SOCKET_FOLDER;
		/* A user who may only enter the folder can visit an offer, too. */
		place->only_own_user = status.st_mode & S_IXOTH ||
				       (status.st_mode & (S_IWGRP | S_IXGRP)) ==
					       S_IXGRP;
		/* Each namespace has the loopback addresses for itself. */
		if (kernel_is_loopback(ends->remote) &&
		    KERNEL(getsockopt, fd, SOL_SOCKET, SO_NETNS_COOKIE, &space,
			   &size))
			return PETAL_SOCKET_NO_DIAG;
	}
	name_place(place, ends, space);
	return 0;
}

/*
 * Returns 0 if the process behind the unix socket @fd may be the other end.
 * @known has the answer of a scan, or is NULL.
 */
static int find_doubt(int fd, const struct place *place,
		      const struct ends *ends, const struct lookup *known)
{
	struct ucred peer = { 0 };
	socklen_t size = sizeof(peer);
	struct owner owner = { .accepted = true };
	int error = 0;

	if (KERNEL(getsockopt, fd, SOL_SOCKET, SO_PEERCRED, &peer, &size))
		return PETAL_SOCKET_STRANGER;
	if (place->in_folder && !place->only_own_user)
		return 0;
	if (!machine_knows_user(peer.uid))
		return PETAL_SOCKET_UNMAPPED;
	if (place->in_folder)
		owner.user = geteuid();
	else if (!known)
		error = kernel_owner(ends, &owner);
	else if (!(error = known->error))
		owner = known->owner;
	if (error)
		return error == -ENOENT   ? PETAL_SOCKET_NO_PEER
		       : error == -EMFILE ? PETAL_SOCKET_LIMIT
					  : PETAL_SOCKET_NO_DIAG;
	return owner.accepted && owner.user == peer.uid ? 0
							: PETAL_SOCKET_STRANGER;
}

/* Returns 0, or the reason why this end can never have rings. */
static int find_obstacle(int fd)
{
	static const int options[][3] = {
		{ SOL_SOCKET, SO_RCVLOWAT, 1 },
		{ SOL_SOCKET, SO_PEEK_OFF, -1 },
		{ SOL_SOCKET, SO_TIMESTAMP, 0 },
		{ SOL_SOCKET, SO_TIMESTAMPNS, 0 },
		{ SOL_SOCKET, SO_TIMESTAMPING, 0 },
		{ SOL_SOCKET, SO_ZEROCOPY, 0 },
		{ IPPROTO_TCP, TCP_ULP, 0 },
		{ IPPROTO_TCP, TCP_NOTSENT_LOWAT, 0 },
	};
	struct stream stream;

	for (size_t i = 0; i < sizeof(options) / sizeof(*options); i++) {
		int value = kernel_option(fd, options[i][0], options[i][1]);
		socklen_t size = sizeof(value);

		/* Zero is also the answer of a kernel without the option. */
		if (value != options[i][2] &&
		    (value || !KERNEL(getsockopt, fd, options[i][0],
				      options[i][1], &value, &size)))
			return PETAL_SOCKET_OPTION;
	}
	/* Bytes in a SYN would upset the guard's count. */
	if (KERNEL(fcntl, fd, F_GETFL) & O_ASYNC ||
	    !kernel_stream(fd, &stream) || stream.fast_open)
		return PETAL_SOCKET_OPTION;
	/* Two holders with rings of their own would not see each other's bytes. */
	if (KERNEL(fcntl, fd, F_SETLK, &(struct flock){ .l_type = F_WRLCK }) ==
	    -EAGAIN)
		return PETAL_SOCKET_SHARED;
	if (machine_has_io_uring())
		return PETAL_SOCKET_IO_URING;
	petal_store(&spin_allowed, machine_may_spin(), PETAL_SEQ_CST(MEET));
	return 0;
}

/* The second end's part. @host is connected to the offer. */
static int visit(struct slot *slot, int fd, const struct ends *ends, int host)
{
	struct ring_hello hello = { .magic = RING_MAGIC, .ends = *ends };
	struct iovec part = { &hello, sizeof(hello) };
	union one_descriptor control = { .head = { CMSG_LEN(sizeof(int)),
						   SOL_SOCKET, SCM_RIGHTS } };
	struct msghdr message = { .msg_iov = &part,
				  .msg_iovlen = 1,
				  .msg_control = &control,
				  .msg_controllen = sizeof(control) };
	struct stream stream = { 0 };
	int memfd, reason = find_obstacle(fd);

	if (reason)
		return reason;
	memfd = kernel_memfd("petalith-socket-rings", RING_MEMORY);
	if (memfd < 0)
		return PETAL_SOCKET_LIMIT;
	kernel_stream(fd, &stream);
	hello.sent = stream.sent;
	hello.received = stream.received;
	memcpy(CMSG_DATA(&control.head), &memfd, sizeof(memfd));
	if (KERNEL(sendmsg, host, &message, MSG_DONTWAIT | MSG_NOSIGNAL) < 0)
		reason = PETAL_SOCKET_NO_PEER;
	else if (!link_open(slot, fd, ends, memfd, 1))
		reason = PETAL_SOCKET_LIMIT;
	KERNEL(close, memfd);
	/* The link changes the reason when the peer has mapped the rings. */
	return reason ? reason : PETAL_SOCKET_NO_PEER;
}

/* No access to such a file can raise SIGBUS. */
static bool is_safe_memory(int memfd)
{
	long seals = KERNEL(fcntl, memfd, F_GET_SEALS);
	struct statfs system = { 0 };
	struct stat status = { 0 };

	return seals >= 0 && seals & F_SEAL_SHRINK &&
	       !KERNEL(fstatfs, memfd, &system) &&
	       system.f_type == TMPFS_MAGIC && !KERNEL(fstat, memfd, &status) &&
	       status.st_size == RING_MEMORY;
}

static bool mirrors(const struct ring_hello *hello, const struct offer *offer,
		    int fd)
{
	struct ends expected = mirrored(&offer->ends);
	struct stream stream;

	/* The guard compares the counts exactly, before each write. */
	return hello->magic == RING_MAGIC &&
	       !memcmp(&hello->ends, &expected, sizeof(expected)) &&
	       kernel_stream(fd, &stream) && hello->received <= stream.sent;
}

/* The first end's part. Returns 0 while the guest has said nothing. */
static int hear(struct offer *offer, int fd, int guest)
{
	struct ring_hello hello = { 0 };
	struct iovec part = { &hello, sizeof(hello) };
	union one_descriptor control = { 0 };
	/* The length has room for exactly one descriptor. */
	struct msghdr message = { .msg_iov = &part,
				  .msg_iovlen = 1,
				  .msg_control = &control,
				  .msg_controllen = CMSG_LEN(sizeof(int)) };
	long size = KERNEL(recvmsg, guest, &message,
			   MSG_DONTWAIT | MSG_CMSG_CLOEXEC);
	int memfd, reason = PETAL_SOCKET_STRANGER;

	if (size == -EAGAIN)
		return 0;
	if (control.head.cmsg_type != SCM_RIGHTS ||
	    control.head.cmsg_len != CMSG_LEN(sizeof(int)))
		return size > 0 ? reason : PETAL_SOCKET_NO_PEER;
	memcpy(&memfd, CMSG_DATA(&control.head), sizeof(memfd));
	if (size == sizeof(hello) && mirrors(&hello, offer, fd) &&
	    is_safe_memory(memfd)) {
		reason = find_obstacle(fd);
		if (!reason)
			reason = link_open(offer->slot, fd, &offer->ends, memfd,
					   0)
					 ? link_reason()
					 : PETAL_SOCKET_LIMIT;
	}
	KERNEL(close, memfd);
	return reason;
}

static void withdraw(struct offer *offer, bool inherited)
{
	if (offer->place.in_folder && !inherited)
		KERNEL(unlinkat, AT_FDCWD, offer->place.name.sun_path);
	own_close(&offer->guest);
	own_close(&offer->listener);
	offer->slot = NULL;
}

static struct offer *offer_of(const struct slot *slot)
{
	for (struct offer *offer = offers; offer < offers + OFFERS; offer++)
		if (offer->slot == slot)
			return offer;
	return NULL;
}

void meet_withdraw(struct slot *slot)
{
	struct offer *offer = offer_of(slot);

	if (offer)
		withdraw(offer, false);
}

void meet_withdraw_all(bool inherited)
{
	for (struct offer *offer = offers; offer < offers + OFFERS; offer++)
		if (offer->slot)
			withdraw(offer, inherited);
}

/* Says whether a guest can be checked now. */
static bool is_prepared(struct offer *offer)
{
	struct pollfd door = { .fd = offer->listener.fd, .events = POLLIN };
	struct lookup *list[OFFERS];
	int count = 0;

	if (!offer->place.by_table ||
	    (!offer->peer.error && offer->peer.owner.accepted))
		return true;
	if (!table_is_affordable() ||
	    KERNEL(ppoll, &door, 1, &(struct timespec){ 0 }) != 1)
		return false;
	for (struct offer *each = offers; each < offers + OFFERS; each++) {
		if (!each->slot || !each->place.by_table)
			continue;
		each->peer.ends = each->ends;
		list[count++] = &each->peer;
	}
	table_scan(list, count);
	return true;
}

/* Looks whether somebody has come. Returns 0 while the offer stands. */
static int tend(struct offer *offer, int fd)
{
	long guest;
	int reason;

	if (!own_valid(&offer->listener) || kernel_cookie(fd) != offer->cookie)
		return PETAL_SOCKET_NO_PEER;
	if (!own_valid(&offer->guest)) {
		if (!is_prepared(offer))
			return 0;
		guest = KERNEL(accept4, offer->listener.fd, 0, 0, SOCK_CLOEXEC);
		if (guest < 0)
			return 0;
		reason =
			find_doubt((int)guest, &offer->place, &offer->ends,
				   offer->place.by_table ? &offer->peer : NULL);
		if (reason) {
			KERNEL(close, guest);
			return reason;
		}
		if (!own_keep(&offer->guest, (int)guest))
			return PETAL_SOCKET_LIMIT;
	}
	return hear(offer, fd, offer->guest.fd);
}

/* The offer of a quiet connection makes room after a second. */
static struct offer *free_offer(uint64_t now)
{
	struct offer *offer = offer_of(NULL);

	for (int i = 0; !offer && i < OFFERS; i++) {
		if (now - offers[i].since < SECOND)
			continue;
		offer = &offers[i];
		withdraw(offer, false);
	}
	return offer;
}

/* Takes over @listener, which is bound. Returns 0 if the offer stands. */
static int make_offer(struct offer *offer, int listener)
{
	int saved = errno;

	/* The folder's mode decides who may come, not this process's umask. */
	if (offer->place.in_folder)
		fchmodat(AT_FDCWD, offer->place.name.sun_path, 0666,
			 AT_SYMLINK_NOFOLLOW);
	errno = saved;
	KERNEL(listen, listener, 1);
	if (own_keep(&offer->listener, listener))
		return 0;
	withdraw(offer, false);
	return PETAL_SOCKET_LIMIT;
}

/* Visits the other end's offer, or makes one. Returns 0 if the meeting goes on. */
static int arrive(struct slot *slot, int fd, const struct ends *ends)
{
	uint64_t now = kernel_now();
	struct offer *offer;
	struct place place;
	int own, reason = find_place(fd, ends, &place);
	long error;

	if (reason)
		return reason;
	own = (int)KERNEL(socket, AF_UNIX,
			  SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK);
	if (own < 0)
		return PETAL_SOCKET_LIMIT;

	/* A visit needs a scan at once, but an offer can wait for the next one. */
	error = place.by_table && !table_is_affordable()
			? -EAGAIN
			: KERNEL(connect, own, &place.name, place.size);
	if (!error) {
		reason = find_doubt(own, &place, ends, NULL);
		if (!reason)
			reason = visit(slot, fd, ends, own);
	} else if ((offer = free_offer(now))) {
		/* A killed process has left its file. */
		if (place.in_folder && error == -ECONNREFUSED)
			KERNEL(unlinkat, AT_FDCWD, place.name.sun_path);
		error = KERNEL(bind, own, &place.name, place.size);
		if (!error) {
			*offer = (struct offer){ .slot = slot,
						 .ends = *ends,
						 .place = place,
						 .cookie = kernel_cookie(fd),
						 .since = now,
						 .first_call = petal_load(
							 &slot->calls,
							 PETAL_SEQ_CST(MEET)) };
			return make_offer(offer, own);
		}
		if (error != -EADDRINUSE)
			reason = place.in_folder ? PETAL_SOCKET_FOLDER
						 : PETAL_SOCKET_LIMIT;
	}
	KERNEL(close, own);
	return reason;
}

static void step(struct slot *slot, int fd)
{
	struct offer *offer = offer_of(slot);
	uint32_t calls = petal_load(&slot->calls, PETAL_SEQ_CST(MEET)),
		 pause = 1 + calls / 32;
	struct ends ends;
	int reason =
		(int)(petal_load(&slot->barred, PETAL_SEQ_CST(MEET))
			      ? petal_load(&slot->barred, PETAL_SEQ_CST(MEET))
			      : petal_load(&process.barred,
					   PETAL_SEQ_CST(MEET)));

	/* The streams of stdio use the first three descriptors unseen. */
	if (!reason && fd <= STDERR_FILENO)
		reason = PETAL_SOCKET_UNSEEN;
	if (!reason && !link_is_affordable())
		reason = PETAL_SOCKET_LIMIT;
	if (!reason && offer) {
		reason = tend(offer, fd);
		pause = 1 + (calls - offer->first_call) / 2;
		if (!reason && calls - offer->first_call > OFFER_CALLS)
			reason = PETAL_SOCKET_NO_PEER;
	} else if (!reason) {
		reason = kernel_ends(fd, &ends) ? arrive(slot, fd, &ends)
						: PETAL_SOCKET_NO_PEER;
		if (offer_of(slot))
			pause = 1;
	}
	board_reason(slot, reason ? reason : PETAL_SOCKET_NO_PEER);
	if (reason) {
		meet_withdraw(slot);
		pause = calls + 1;
	}
	petal_store(&slot->due, calls + pause, PETAL_SEQ_CST(MEET));

	/* Only a lack may pass. The next try comes after as many calls again. */
	if (calls > UINT32_MAX / 4 || (reason && reason != PETAL_SOCKET_LIMIT &&
				       reason != PETAL_SOCKET_NO_PEER))
		petal_store(&slot->kind, SLOT_SETTLED, PETAL_SEQ_CST(MEET));
}

static void examine(struct slot *slot, int fd)
{
	struct ends ends;

	if (kernel_option(fd, SOL_SOCKET, SO_PROTOCOL) != IPPROTO_TCP ||
	    kernel_option(fd, SOL_SOCKET, SO_TYPE) != SOCK_STREAM) {
		petal_store(&slot->kind, SLOT_OTHER, PETAL_SEQ_CST(MEET));
	} else if (kernel_ends(fd, &ends)) {
		board_add(slot, fd, &ends);
		petal_store(&slot->due,
			    process.force ? 0 : PETAL_SOCKET_MEET_CALLS,
			    PETAL_SEQ_CST(MEET));
		petal_store(&slot->kind, SLOT_MEETING, PETAL_SEQ_CST(MEET));
	}
}

/* Does the next step for a descriptor whose calls have reached its mark. */
void meet_step(struct slot *slot, int fd)
{
	filter_try();
	if (!filter_is_open()) {
		if (PEEK(filter_state) != FILTER_SHUT)
			return;
		if (petal_load(&slot->kind, PETAL_SEQ_CST(MEET)) ==
		    SLOT_MEETING)
			board_reason(slot, PETAL_SOCKET_SECCOMP);
		petal_store(&slot->kind,
			    slot_row(slot) ? SLOT_SETTLED : SLOT_OTHER,
			    PETAL_SEQ_CST(MEET));
		return;
	}
	if (process_borrowed())
		return;
	lock_take(&process.lock);
	if (petal_load(&slot->kind, PETAL_SEQ_CST(MEET)) == SLOT_YOUNG &&
	    PEEK(process.barred) != PETAL_SOCKET_SECCOMP)
		examine(slot, fd);
	if (petal_load(&slot->kind, PETAL_SEQ_CST(MEET)) == SLOT_MEETING &&
	    !slot_link(slot) &&
	    (petal_load(&slot->calls, PETAL_SEQ_CST(MEET)) >=
		     petal_load(&slot->due, PETAL_SEQ_CST(MEET)) ||
	     (process.force && petal_load(&slot->calls, PETAL_SEQ_CST(MEET)) <
				       PETAL_SOCKET_MEET_CALLS)))
		step(slot, fd);
	lock_drop(&process.lock);
}
