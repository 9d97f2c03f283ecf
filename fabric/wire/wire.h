/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_WIRE_WIRE_H
#define PETAL_FABRIC_WIRE_WIRE_H

#include <stdbool.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: wire - RDMA writes and messages between nodes, over libfabric
 *
 * A node is one petald, and a peer is another node. A wire is the network endpoint of a node: it
 * listens at one address, and has at most one connection to each peer. A connection transfers three
 * things:
 *
 *    one-sided writes   copy bytes directly to a place in the peer's memory. The peer must first
 *                       have allowed writes to this memory (petal_wire_region_key())
 *    notifications      after such a write, the peer gets an event with a 64-bit number
 *    messages           short control messages
 *
 *      node 1                                             node 2
 *    +----------+   write(bytes, key, offset)           +----------+
 *    | region   | ------------------------------------> | region   |
 *    |          |   ... with notify: the peer's LANDED  |          |
 *    |          | <------------------------------------ |          |
 *    +----------+   WROTE: delivered, in the peer's     +----------+
 *                   memory, not only sent
 *
 * Three ways to write:
 *
 *    petal_wire_write()   A WROTE event says that the bytes are in the peer's memory.
 *    petal_wire_push()    The caller gets no event. The caller must not change the source bytes
 *                         until it gets the WROTE event of a later petal_wire_write() to the same
 *                         peer, or the peer's DOWN event.
 *    petal_wire_put()     The caller gets no event. The call copies the bytes, at most
 *                         PETAL_WIRE_PUT_MAX.
 *
 * A WROTE event wakes the writing program, which costs CPU time. So a program should write most
 * bytes by petal_wire_push().
 *
 * Always true for the events of each peer, in the order in which petal_wire_poll() returns them:
 *
 *    - UP says that the peer is connected, and DOWN says that the connection has ended. Exactly one
 *      DOWN follows each UP, unless the caller closes the wire first.
 *    - MESSAGE, WROTE and LANDED come between an UP and its DOWN.
 *    - The UP after a DOWN comes in a later call. So an answer to a message never leaves by a newer
 *      connection, if the caller sends it before the next call.
 *    - Each successful call of petal_wire_write() leads to exactly one WROTE. If the connection
 *      ends before the write is complete, the WROTE has a negative status, and comes before DOWN.
 *      In this case, all of the bytes may have arrived, or a part of them, or none.
 *    - After petal_wire_connect() has returned 0, the caller gets one UP or one DOWN.
 *    - Messages arrive once and in order, until the connection ends.
 *
 * Ordering: with some providers, the bytes of a later write may appear in the peer's memory before
 * those of an earlier write. So the peer needs a checksum to know that all bytes of a record have
 * arrived. But the writes to one peer complete in the order in which the caller made them. So a
 * WROTE event means that all earlier pushes and puts to that peer are complete, too. A message
 * never overtakes a write (libfabric's FI_ORDER_SAW): when the peer gets a message, its memory
 * already has the bytes of all earlier writes, pushes and puts. Puts to the same bytes land in the
 * order of their calls, so the peer's memory ends up with the last one.
 *
 * Authentication: a node reports UP only when the peer has proved that it has the cluster's key, by
 * a token or by an answer to a token (fabric/auth/seal.h). Before this proof, the provider parses
 * only the peer's connection request. The number and the duration of connections without a token
 * are limited (fabric/wire/gate.h).
 *
 * The token does not protect the bytes that follow. For that, petald can ask for TLS on each of its
 * connections (fabric/wire/sealed.h), which every wire accepts. Then the peer's poll places all
 * bytes, with any provider, and a push or a put gives no LANDED event.
 *
 * Two connections to one peer: a new authenticated connection replaces the old one. The caller
 * first gets the WROTE events of the old connection and its DOWN (-ESTALE), and then the UP of the
 * new connection.
 *
 * Sleeping: after petal_wire_arm() has returned 0, the descriptor petal_wire_fd() becomes readable
 * as soon as petal_wire_poll() may return events. The descriptor stays readable until the next
 * petal_wire_arm(). So the loop of a program must
 *
 *    1. call petal_wire_poll() until it returns no events;
 *    2. repeat the calls that have returned -EAGAIN;
 *    3. read the memory to which peers write;
 *    4. call petal_wire_arm();
 *    5. read that memory again, because petal_wire_arm() may have moved bytes into it, and because
 *       with tcp, no event reports a push or a put;
 *    6. sleep, if petal_wire_arm() has returned 0 and the memory had nothing new.
 *
 * Progress: with verbs, the adapter moves the bytes of a one-sided write into the peer's memory.
 * With all other providers, the peer's petal_wire_poll() moves these bytes. So the peer must call
 * petal_wire_poll() whenever petal_wire_fd() becomes readable.
 *
 * Providers: a provider is a driver of libfabric. The wire needs a provider with connections
 * (FI_EP_MSG), messages (FI_MSG), one-sided writes (FI_RMA) and a descriptor for waiting
 * (FI_WAIT_FD). If a provider has no connections, it needs reliable datagrams (FI_EP_RDM) with
 * one-sided writes: see below.
 *
 *    tcp     The default of petald.conf(5), which needs no special hardware.
 *    verbs   Needs an RDMA device. The number of a notification has only 32 bits. Some versions of
 *            verbs wait for up to two seconds for a host that is switched off.
 *    net     Works, but its descriptor is always readable (libfabric 1.17). So a program that waits
 *            for the descriptor never sleeps, and uses a whole CPU.
 *
 * Reliable datagrams: some providers, such as efa and opx, have no connections (FI_EP_MSG), but
 * only reliable datagrams (FI_EP_RDM). With such a provider, the wire makes the connections itself.
 * A TCP connection to the peer's address carries the tokens, the messages and the notifications.
 * The provider transfers only the bytes of writes, pushes and puts. A push or a put never leads to
 * a LANDED event. The wire keeps all promises above, except for these:
 *
 *    Authentication    A node without a valid token cannot send messages. But an endpoint for
 *                      datagrams accepts writes from every host that can send to it. So a program
 *                      without a token can write into a region if it knows the region's key.
 *                      tcp;ofi_rxm and opx have random keys. verbs;ofi_rxm and efa choose their
 *                      keys themselves, so an attacker may guess them. docs/operating/security.md
 *                      lists other protections.
 *    Sleeping          With an adapter, no descriptor shows the writes of a peer. So
 *                      petal_wire_fd() becomes readable every 0.2 ms while the wire has a
 *                      connection.
 *    Waiting           The end of a connection closes an endpoint. opx may need a second for
 *                      that, and efa waits for its writes to a dead host. The call that ends the
 *                      connection waits, too, except after petal_wire_end_aside().
 *
 * The wire does not support the provider cxi, because cxi registers memory for a single endpoint
 * (FI_MR_ENDPOINT), and the wire has an endpoint for each connection.
 *
 * Memory: a wire takes 43 KiB. A connection takes 782 KiB and four file descriptors. With
 * tcp;ofi_rxm, a connection takes up to 10 MiB and 12 file descriptors.
 *
 * Child processes: the descriptors of libfabric are not close-on-exec. So a child process must
 * close these descriptors (close_range()). Otherwise the child keeps the port and the connections
 * open.
 *
 * Signals: libfabric may load libpsm_infinipath. That library installs handlers for SIGSEGV,
 * SIGABRT, SIGINT, SIGTERM and other signals before main(). So a program that links Petalith's wire
 * should reset these signals at the beginning of main(). The wire itself does not change the
 * handling of signals, and never causes SIGPIPE.
 *
 * Environment: the library changes no variable and no limit of its process. With verbs, it bypasses
 * libfabric's registration cache. With ofi_rxm, all nodes need the same FI_OFI_RXM_BUFFER_SIZE.
 * Petalith's programs set it to 1024, and FI_UNIVERSE_SIZE to 4, unless the user has set them.
 * Before 0.4.0, the library set both, and also FI_MR_CACHE_MONITOR. verbs;ofi_rxm also needs
 * FI_OFI_RXM_USE_SRX=1, or libfabric 1.17 can crash if a connection ends during its setup.
 * Set FI_OFI_RXM_MSG_RX_SIZE=128 with it, as Petalith's programs do.
 *
 * Threads: the caller must use a wire, with its regions and peers, from one thread only. Different
 * wires are independent. petal_wire_shares_regions() names an exception.
 * With verbs and net, petal_wire_connect() starts a thread, and petal_wire_close() waits for that
 * thread.
 *
 * Crash: if this process dies, its peers get DOWN as soon as the kernel has closed the sockets. If
 * the whole machine dies, its peers get no event. So the caller must send heartbeats, and must call
 * petal_wire_drop() for a peer that is silent.
 */

/** Node ids are 0 to 255. */
#define PETAL_WIRE_PEER_MAX 256

/** The longest control message. */
#define PETAL_WIRE_MESSAGE_MAX 8192

/** The largest number of bytes of one petal_wire_put(). */
#define PETAL_WIRE_PUT_MAX 64

/** The largest number of messages in flight to one peer, and the largest number of writes. */
#define PETAL_WIRE_SENDS_MAX 32
#define PETAL_WIRE_WRITES_MAX 64

/** The most receives of a connection: see petal_wire_deepen(). */
#define PETAL_WIRE_RECEIVES_MAX 1024

/**
 * With tcp, the longest time from petal_wire_connect() to UP or DOWN. Other providers may take
 * twice this time.
 */
#define PETAL_WIRE_CONNECT_NS UINT64_C(3000000000)

struct petal_wire;
struct petal_wire_region;

/**
 * struct petal_wire_options - options of petal_wire_open()
 * @node: this node's id
 * @provider: the name of a libfabric provider, such as "tcp". NULL: verbs if verbs supports the
 *	address, or else tcp
 * @listen: the address at which to listen, such as "127.0.0.1:7101" or "[::1]:7101". A host name is
 *	invalid, because the wire must not wait for a name server. For port 0, the kernel chooses a
 *	free port
 * @cluster: the cluster's id
 * @key: the cluster's key, from petal_seal_key_load()
 */
struct petal_wire_options {
	uint32_t node;
	const char *provider;
	const char *listen;
	uint8_t cluster[16];
	uint8_t key[32];
};

/**
 * petal_wire_open() - open a wire, and listen
 * @options: not needed after the call
 *
 * Return: 0, or one of these:
 *
 *    -EINVAL           the address is invalid, or the node id is above 255
 *    -ENODATA          libfabric does not have the provider, or the provider lacks a capability
 *    -EADDRINUSE       another program listens at the address
 *    -EADDRNOTAVAIL    this machine does not have the address, or the provider cannot listen there,
 *                      for example an RDMA adapter at 127.0.0.1
 *    -EMSGSIZE         the adapter cannot send PETAL_WIRE_PUT_MAX bytes inline, which means without
 *                      registered memory
 *    -EPROTONOSUPPORT  the adapter cannot notify a peer of a write; no iWARP adapter can
 *    another error     an error of the kernel or of libfabric
 */
int petal_wire_open(const struct petal_wire_options *options,
		    struct petal_wire **ret_wire);

/**
 * petal_wire_strerror() - a text for an error of petal_wire_open()
 *
 * Return: for -EMSGSIZE and -EPROTONOSUPPORT, what the adapter lacks; for any other error, the text
 * of petal_strerror().
 */
const char *petal_wire_strerror(int err);

/**
 * petal_wire_look() - check that a provider exists, and has the capabilities for a wire
 * @provider: the provider's name in libfabric
 *
 * Return: 0, or one of these:
 *
 *    -ENODATA         libfabric does not offer the provider on this machine
 *    -EOPNOTSUPP      the provider has neither FI_EP_MSG nor FI_EP_RDM with one-sided writes to
 *                     other hosts
 *    another error    an error of libfabric
 */
int petal_wire_look(const char *provider);

/**
 * petal_wire_version() - the version of libfabric
 *
 * Return: the version of libfabric's API, with the major version in the upper 16 bits.
 */
uint32_t petal_wire_version(void);

/**
 * petal_wire_close() - end all connections, and free everything
 * @wire: may be NULL
 *
 * The caller gets no more events. The call also unregisters all regions, so the caller must not use
 * their pointers after the call.
 */
void petal_wire_close(struct petal_wire *wire);

/**
 * petal_wire_address() - the address at which this wire listens
 *
 * Return: the address with the actual port. The text is valid until the wire is closed.
 */
const char *petal_wire_address(const struct petal_wire *wire);

/**
 * petal_wire_provider() - the provider of this wire
 *
 * Return: the provider's name in libfabric. The text is valid until the wire is closed.
 */
const char *petal_wire_provider(const struct petal_wire *wire);

/**
 * petal_wire_locks() - whether the provider locks registered memory
 *
 * Locked memory counts towards RLIMIT_MEMLOCK, unless the process has CAP_IPC_LOCK.
 *
 * Return: true for RDMA adapters; false for tcp.
 */
bool petal_wire_locks(const struct petal_wire *wire);

/**
 * petal_wire_shares_regions() - whether other threads may register memory
 *
 * An adapter needs time for each page of a region. So with such a provider, any thread may call
 * petal_wire_register(), and petal_wire_region_key() and petal_wire_unregister() for a region that
 * no other thread uses. Since 0.3.0.
 *
 * Return: false for tcp, where these calls take no time; true for all other providers.
 */
bool petal_wire_shares_regions(const struct petal_wire *wire);

/**
 * petal_wire_end_aside() - let threads close the endpoints of ended connections
 *
 * The call has an effect only with reliable datagrams. From now on, the end of a connection starts
 * a thread, and DOWN does not wait for it. Until the thread ends, the provider may still read the
 * sources of the connection's writes, and write into regions. So the caller must call
 * petal_wire_await_ends() before it unregisters a source, or unmaps any region's memory.
 * petal_wire_close() waits for all these threads. Since 0.3.0.
 */
void petal_wire_end_aside(struct petal_wire *wire);

/**
 * petal_wire_await_ends() - wait until no ended connection uses registered memory
 *
 * Any thread may make this call. Since 0.3.0.
 */
void petal_wire_await_ends(struct petal_wire *wire);

/**
 * petal_wire_fd() - the descriptor for waiting by poll, select or epoll
 *
 * Return: an epoll descriptor, level-triggered. The caller may wait for the descriptor only after
 * petal_wire_arm() has returned 0.
 */
int petal_wire_fd(struct petal_wire *wire);

/**
 * petal_wire_arm() - prepare the descriptor for waiting
 *
 * Return: one of these:
 *
 *    0                   petal_wire_fd() will become readable for the next event, so the caller may
 *                        sleep
 *    1                   the caller must not sleep yet, because petal_wire_poll() may return
 *                        events, or because a call that has returned -EAGAIN may succeed
 *    a negative error    an error of libfabric
 */
int petal_wire_arm(struct petal_wire *wire);

/**
 * petal_wire_join() - let the caller's epoll set watch the wire's descriptors directly
 * @tag: each event has the data.u64 (descriptor << 8 | @tag)
 *
 * Use this instead of petal_wire_fd(), before the first connection. It saves up to two system calls
 * for each write. Pass each such event to petal_wire_ready(), and sleep no longer than
 * petal_wire_sleep_ns() allows. Since 0.4.0.
 *
 * Return: 0, or an error of epoll_ctl(2).
 */
int petal_wire_join(struct petal_wire *wire, int epoll_fd, uint8_t tag);

/** petal_wire_ready() - tell the next petal_wire_poll() that a descriptor is readable */
void petal_wire_ready(struct petal_wire *wire, int fd);

/** petal_wire_sleep_ns() - the time until the next petal_wire_arm() is due; UINT64_MAX: no limit */
uint64_t petal_wire_sleep_ns(const struct petal_wire *wire, uint64_t now_ns);

/** enum petal_wire_event_type - the types of events */
enum petal_wire_event_type {
	/** @PETAL_WIRE_UP: the peer is connected and authenticated. */
	PETAL_WIRE_UP,
	/** @PETAL_WIRE_DOWN: the connection has ended or failed, with @status. */
	PETAL_WIRE_DOWN,
	/** @PETAL_WIRE_MESSAGE: the peer has sent a message. */
	PETAL_WIRE_MESSAGE,
	/** @PETAL_WIRE_WROTE: a petal_wire_write() of this node has ended, with @status. */
	PETAL_WIRE_WROTE,
	/**
	 * @PETAL_WIRE_LANDED: the bytes of a write by the peer are in this node's memory. Each
	 *	petal_wire_write() for which the peer has set @notify leads to this event.
	 */
	PETAL_WIRE_LANDED,
};

/**
 * struct petal_wire_event - an event of a peer
 * @type: its type
 * @peer: the id of the peer's node, which is authenticated
 * @status: WROTE: 0 when the bytes are in the peer's memory, or else a negative error.
 *	DOWN: one of these errors, or another one of the kernel or of libfabric:
 *	-ECANCELED: this node has called petal_wire_drop();
 *	-ECONNRESET: the peer or the network has ended the connection;
 *	-ECONNREFUSED: no program listens at the address, or the peer refuses this node;
 *	-ETIMEDOUT: the peer did not answer in time;
 *	-PETAL_EAUTH: the peer could not prove its identity;
 *	-ESTALE: a newer connection to the same peer has replaced this one
 * @cookie: WROTE: the cookie of the petal_wire_write()
 * @data: LANDED: the number that the peer has sent
 * @bytes: MESSAGE: the message, valid until the next petal_wire_poll()
 * @length: MESSAGE: 1 to PETAL_WIRE_MESSAGE_MAX
 */
struct petal_wire_event {
	enum petal_wire_event_type type;
	uint32_t peer;
	int status;
	uint64_t cookie;
	uint64_t data;
	const void *bytes;
	uint32_t length;
};

/**
 * petal_wire_poll() - make progress, and collect events
 * @max: the number of events that fit into @events, at least 1
 *
 * The call never blocks.
 *
 * Return: the number of events, 0 to @max.
 */
int petal_wire_poll(struct petal_wire *wire, struct petal_wire_event *events,
		    unsigned max);

/**
 * petal_wire_connect() - begin to connect to a peer
 * @address: where the peer listens, in the form of @listen in struct petal_wire_options
 *
 * The call does not wait. If the caller continues to call petal_wire_poll(), it gets UP or DOWN in
 * the time that PETAL_WIRE_CONNECT_NS describes.
 *
 * Return: 0, or one of these:
 *
 *    -EISCONN         the peer is connected already
 *    -EALREADY        an earlier petal_wire_connect() to the peer has not ended yet
 *    -EINVAL          the address or the id is invalid, or the id is this node's own
 *    another error    an error of libfabric
 */
int petal_wire_connect(struct petal_wire *wire, uint32_t peer,
		       const char *address);

/**
 * petal_wire_drop() - end the connection to a peer, or the attempt to connect to it
 *
 * The call does not wait. Later, the caller gets a WROTE for each write in flight, and a DOWN, all
 * with the status -ECANCELED.
 *
 * Return: 0, or -ENOTCONN when no connection exists and no attempt has begun.
 */
int petal_wire_drop(struct petal_wire *wire, uint32_t peer);

/**
 * petal_wire_send() - send a control message
 * @peer: the id of a connected peer
 * @bytes: copied
 * @length: 1 to PETAL_WIRE_MESSAGE_MAX
 *
 * Return: 0, or one of these:
 *
 *    -EAGAIN          PETAL_WIRE_SENDS_MAX messages to the peer are in flight, or the provider has
 *                     no room for another message
 *    -ENOTCONN        the peer is not connected
 *    -EMSGSIZE        the length is out of range
 *    another error    an error of libfabric; the caller will also get a DOWN
 */
int petal_wire_send(struct petal_wire *wire, uint32_t peer, const void *bytes,
		    uint32_t length);

/**
 * petal_wire_register() - register memory as a source for writes
 * @base: the first byte. For RDMA adapters, the address should be page-aligned
 * @bytes: the length
 *
 * The caller must keep the memory mapped at the same address until petal_wire_unregister(). Peers
 * can write into the memory only after petal_wire_region_key().
 *
 * Return: 0, -EINVAL when the range is empty or impossible, or an error of libfabric.
 */
int petal_wire_register(struct petal_wire *wire, void *base, uint64_t bytes,
			struct petal_wire_region **ret_region);

/**
 * petal_wire_unregister() - end the registration of a region
 * @region: may be NULL
 *
 * The caller must first wait for the WROTE of every write from the region. With tcp, a later write
 * of a peer into the region fails, and ends the connection. With other providers, a peer may still
 * be able to write into the memory. So to stop the writes of a peer, also end the connection by
 * petal_wire_drop().
 */
void petal_wire_unregister(struct petal_wire_region *region);

/**
 * struct petal_wire_key - the key with which a peer can write into a region
 * @key: a secret number, which is random if the provider lets the wire choose it
 * @base: the provider's address of the region's first byte, to which the wire adds each offset; 0
 *	for some providers
 * @bytes: the length of the region
 *
 * Every connected peer that knows the key can write into the region. So the caller should send the
 * key only to the peer that needs it, by petal_wire_send().
 */
struct petal_wire_key {
	uint64_t key;
	uint64_t base;
	uint64_t bytes;
};

/**
 * petal_wire_region_key() - let peers write into a region
 * @ret_key: the key that these peers need
 *
 * Return: 0, or an error of libfabric.
 */
int petal_wire_region_key(struct petal_wire_region *region,
			  struct petal_wire_key *ret_key);

/**
 * petal_wire_write() - write into a peer's memory, and get an event
 * @peer: the id of a connected peer
 * @from: the region that contains the source
 * @local: the first byte of the source. The caller must not change the source until the WROTE
 * @length: the number of bytes; may be 0 if @notify is set
 * @to: the key of the peer's region
 * @offset: the place of the target in the peer's region
 * @notify: whether the peer gets a LANDED event
 * @data: the number in that LANDED event; at most 32 bits with verbs
 * @cookie: any number; the WROTE event returns it
 *
 * If the key is wrong, or the peer has closed the region, the write fails, and the connection ends.
 *
 * Return: 0, or one of these:
 *
 *    -EAGAIN          PETAL_WIRE_WRITES_MAX writes to the peer are in flight, or the provider has
 *                     no room for another write
 *    -ENOTCONN        the peer is not connected
 *    -EINVAL          the source or the target is not inside its region
 *    -EMSGSIZE        the provider does not allow such a long write
 *    -EOVERFLOW       @data has more than 32 bits, and the provider is verbs
 *    -ENOMEM          an earlier petal_wire_region_key() has failed for @from, so the provider
 *                     cannot read this region any more
 *    another error    an error of libfabric; the caller will also get a DOWN
 */
int petal_wire_write(struct petal_wire *wire, uint32_t peer,
		     struct petal_wire_region *from, const void *local,
		     uint64_t length, const struct petal_wire_key *to,
		     uint64_t offset, bool notify, uint64_t data,
		     uint64_t cookie);

/**
 * petal_wire_push() - write into a peer's memory, without an event
 * @wire, @peer, @from, @length, @to, @offset: as for petal_wire_write()
 * @local: the first byte of the source. The caller must not change the source or unregister its
 *	region until it gets the WROTE of a later petal_wire_write() to this peer, or the peer's
 *	DOWN
 *
 * The push makes the peer's petal_wire_fd() readable. With providers other than tcp, the peer also
 * gets a LANDED event with the number 0. petal_wire_peer_polls() turns both off. If the write
 * fails, the connection ends.
 *
 * Return: 0, -EAGAIN when the provider has no room for another write, or another error of
 * petal_wire_write(). After -EAGAIN, the caller may try again when petal_wire_fd() is readable.
 */
int petal_wire_push(struct petal_wire *wire, uint32_t peer,
		    struct petal_wire_region *from, const void *local,
		    uint64_t length, const struct petal_wire_key *to,
		    uint64_t offset);

/**
 * petal_wire_put() - copy a few bytes into a peer's memory, without an event
 * @wire, @peer, @to, @offset: as for petal_wire_write()
 * @bytes: the source, in any memory
 * @length: 1 to PETAL_WIRE_PUT_MAX
 *
 * The effects at the peer are those of petal_wire_push(). If the write fails, the connection ends.
 *
 * Return: 0, or one of these:
 *
 *    -EAGAIN          the provider has no room for another write, or might let this put overtake an
 *                     earlier one to the same bytes; the caller may try again when
 *                     petal_wire_fd() is readable
 *    -ENOTCONN        the peer is not connected
 *    -EINVAL          the length is out of range, or the target is not inside the peer's region
 *    another error    an error of libfabric; the caller will also get a DOWN
 */
int petal_wire_put(struct petal_wire *wire, uint32_t peer, const void *bytes,
		   uint32_t length, const struct petal_wire_key *to,
		   uint64_t offset);

/**
 * petal_wire_gather() - let short writes to a peer share their sends
 *
 * Call it directly after petal_wire_open(). It affects only tcp, and only connections whose other
 * end has made this call, too. Such a connection needs 646 KiB more memory. It copies each write,
 * push and put of up to 32 KiB into a frame, and the peer's wire checks the frame and places the
 * bytes. All promises of the wire hold, with these differences:
 *
 *    - More than PETAL_WIRE_WRITES_MAX writes may be in flight.
 *    - The WROTE events of a short and a long write may come in either order.
 *    - A write may get -EAGAIN until the peer has placed an earlier one to the same bytes.
 *
 * Since 0.5.0.
 */
void petal_wire_gather(struct petal_wire *wire);

/**
 * petal_wire_plug() - hold frames back, so that each peer gets one send
 * @is_on: true: short writes wait in their frames; false: the frames are sent
 *
 * A frame also leaves when it is full, before a message or a long write to its peer, and in
 * petal_wire_poll() and petal_wire_arm(). On an encrypted link, a message of PETAL_WIRE_MESSAGE_MAX
 * bytes waits like a short write, because more is likely to follow. Since 0.5.0.
 */
void petal_wire_plug(struct petal_wire *wire, bool is_on);

/**
 * petal_wire_peer_polls() - declare that a peer polls its memory, and never sleeps
 * @peer: the id of a connected peer; otherwise the call does nothing
 *
 * Until this connection ends, pushes and puts to the peer are plain RDMA writes: they need not wake
 * it, give it no LANDED event, and use up none of its receives. Since 0.5.0.
 */
void petal_wire_peer_polls(struct petal_wire *wire, uint32_t peer);

/**
 * petal_wire_deepen() - let more notifications wait for this node
 * @receives: the number of receives to post, for each connection that begins after this call; the
 *	wire rounds it down to a multiple of 64, from 64, the default, to PETAL_WIRE_RECEIVES_MAX
 *
 * With verbs, each message and each LANDED event uses up a receive until the next poll. A peer that
 * finds none gets a receiver-not-ready error, and its adapter stalls the connection before it tries
 * again. Each receive locks PETAL_WIRE_MESSAGE_MAX bytes. A connection begins with 64, and gets 64
 * more in each poll. With other providers, the call does nothing. Since 0.5.0.
 */
void petal_wire_deepen(struct petal_wire *wire, unsigned receives);

/**
 * struct petal_wire_counters - counters of connections and refusals
 * @admitted: incoming connections with a valid token
 * @refused_token: incoming connections without a valid token
 * @refused_clock: incoming connections that were refused only because the peer's clock differed by
 *	more than 30 s
 * @clock_peer: the node whose connection was last refused for its clock
 * @clock_ahead_ns: how far the clock of @clock_peer was ahead of this node's clock; negative:
 *	behind
 * @refused_crossing: incoming connections that were closed because this node was connecting to the
 *	same peer at that moment, or because the peer had given up its call
 * @refused_resources: authenticated connections that were refused for lack of memory or
 *	descriptors, or because too many connections came within a minute
 * @halfopen_expired: incoming connections that were closed because no token came in time
 * @halfopen_evicted: incoming connections that were closed before their token came, because too
 *	many such connections were open
 * @replaced: connections that were replaced by a newer connection of the same peer
 * @busy_sends: messages refused with -EAGAIN
 * @busy_writes: writes, pushes and puts refused with -EAGAIN
 * @stray: events of libfabric that belong to no known connection or operation
 */
struct petal_wire_counters {
	uint64_t admitted;
	uint64_t refused_token;
	uint64_t refused_clock;
	int64_t clock_ahead_ns;
	uint32_t clock_peer;
	uint64_t refused_crossing;
	uint64_t refused_resources;
	uint64_t halfopen_expired;
	uint64_t halfopen_evicted;
	uint64_t replaced;
	uint64_t busy_sends;
	uint64_t busy_writes;
	uint64_t stray;
};

/**
 * petal_wire_stranger() - the address from which the last connection without a valid token came
 *
 * Return: the address, or "" if no such connection came.
 */
const char *petal_wire_stranger(const struct petal_wire *wire);

/**
 * petal_wire_has_refused() - whether the last call of a peer was refused because it was plaintext
 *
 * Since 0.5.0.
 */
bool petal_wire_has_refused(const struct petal_wire *wire, uint32_t peer);

/**
 * petal_wire_refusals() - count what encryption has refused
 * @ret_plaintext: callers with a valid token that did not ask for encryption
 * @ret_records: connections that ended because of a failed handshake, or a changed or repeated
 *	record
 *
 * Since 0.5.0.
 */
void petal_wire_refusals(const struct petal_wire *wire, uint64_t *ret_plaintext,
			 uint64_t *ret_records);

/**
 * petal_wire_counters() - copy the counters
 */
void petal_wire_counters(const struct petal_wire *wire,
			 struct petal_wire_counters *ret_counters);

#ifdef __cplusplus
}
#endif

#endif
