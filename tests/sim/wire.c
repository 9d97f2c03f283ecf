/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The wire of fabric/wire/wire.h, over one ordered link for each direction between two hosts.
 *
 * A write lands when it arrives, as with an RDMA adapter, even at a suspended node. Its two parts
 * may land in either order. All other packets wait in an inbox until the node polls.
 *
 * On an unordered wire, a write without a report may land after the next one. A push or a put to a
 * peer that polls is plain: it does not wake that node.
 *
 * On a wire that gathers, short writes travel in the frames of fabric/wire/frames.h. These wait
 * until the node polls, so direct writes overtake them.
 */
#include "tests/sim/private.h"

#include "fabric/replica/core/message.h"
#include "fabric/wire/frames.h"

enum kind {
	CALL,
	ACCEPT,
	RESET,
	MESSAGE,
	FRAME,
	WRITE,
	WROTE,
	LANDED,
	PUT_ENDED
};

#define LATE_NS PETAL_MS(10)

struct sim_packet {
	struct sim_packet *next;
	enum kind kind;
	uint32_t from, to;
	uint64_t connection;
	uint64_t key, offset, data;
	int status;
	bool is_reported, notifies, is_put, is_plain;
	uint32_t length;
	uint8_t bytes[];
};

struct sim_gather {
	struct sim_node *node;
	uint32_t id;
	struct wire_frames frames;
};

static struct sim_node *node_of(struct petal_wire *wire)
{
	return (struct sim_node *)wire;
}

static void arrive(void *arg, const void *bytes, size_t length);

static void depart(void *arg, const void *bytes, size_t length)
{
	struct sim *sim = arg;
	const struct sim_packet *packet = bytes;

	if (petal_link_send(sim->links[packet->from][packet->to], arrive,
			    &sim->nodes[packet->to], packet, length) < 0)
		abort();
}

static void post(struct sim_node *node, uint32_t to, struct sim_packet head,
		 const void *bytes)
{
	struct sim_packet *packet = malloc(sizeof(head) + head.length);
	uint64_t wait_ns =
		sim_slow_packet_ns(node, to, head.connection, head.length);

	if (packet == NULL)
		abort();
	*packet = head;
	packet->from = node->id;
	packet->to = to;
	if (head.length > 0)
		memcpy(packet->bytes, bytes, head.length);
	node->sim->scheduled++;
	if (wait_ns == 0)
		depart(node->sim, packet, sizeof(head) + head.length);
	else if (wait_ns != PETAL_CLOCK_NEVER)
		assert_ok(petal_kernel_after(node->sim->kernel, wait_ns, depart,
					     node->sim, packet,
					     sizeof(head) + head.length));
	free(packet);
}

static void reset(struct sim_node *node, uint32_t to, uint64_t connection,
		  int status)
{
	post(node, to,
	     (struct sim_packet){ .kind = RESET,
				  .connection = connection,
				  .status = status },
	     NULL);
}

static bool is_live(const struct sim_peer *peer)
{
	return peer->state == SIM_CALLING || peer->state == SIM_CONNECTED;
}

static void end(struct sim_node *node, uint32_t id, int status)
{
	struct sim_peer *peer = &node->wire.peers[id];

	if (!is_live(peer))
		return;
	if (peer->gather != NULL)
		wire_frames_take(&peer->gather->frames);
	reset(node, id, peer->connection, -ECONNRESET);
	peer->state = SIM_ENDING;
	peer->connection = 0;
	peer->status = status;
	sim_node_wake(node);
}

/* Frames. */

static int post_frame(void *self, const void *frame, uint32_t bytes,
		      uint32_t offset)
{
	struct sim_gather *gather = self;
	struct sim_node *node = gather->node;
	struct sim_packet packet = {
		.kind = FRAME,
		.is_plain = node->wire.peers[gather->id].polls,
		.connection = node->wire.peers[gather->id].connection,
		.offset = offset,
		.length = bytes,
	};

	if (sim_dice(node->sim, 8) == 0) {
		packet.length = (uint32_t)sim_dice(node->sim, bytes);
		post(node, gather->id, packet, frame);
		packet.offset += packet.length;
		packet.length = bytes - packet.length;
	}
	post(node, gather->id, packet,
	     (const uint8_t *)frame + bytes - packet.length);
	return 0;
}

static void *find_target(void *self, uint64_t key, uint64_t offset,
			 uint32_t length)
{
	const struct sim_gather *gather = self;
	struct sim_node *node = gather->node;
	struct petal_wire_region *region = node->wire.regions;

	while (region != NULL && region->key != key)
		region = region->next;
	if (region == NULL) {
		sim_tell(node->sim, "n%u gets a write of n%u into freed memory",
			 node->id, gather->id);
		return NULL;
	}
	SIM_EXPECT(node->sim, offset + length <= region->bytes,
		   "n%u writes beyond a region", gather->id);
	return region->base + offset;
}

static void open_frames(struct sim_node *node, uint32_t id)
{
	struct sim_gather *gather;

	if (!node->sim->options.gathers)
		return;
	gather = calloc(1, sizeof(*gather));
	if (gather == NULL)
		abort();
	gather->node = node;
	gather->id = id;
	gather->frames.port =
		(struct wire_frames_port){ gather, post_frame, find_target };
	node->wire.peers[id].gather = gather;
}

/* Return: the frames of a connection that is up, or NULL. */
static struct wire_frames *frames_of(struct sim_node *node, uint32_t id)
{
	struct sim_peer *peer = &node->wire.peers[id];

	return peer->state == SIM_CONNECTED && peer->gather != NULL
		       ? &peer->gather->frames
		       : NULL;
}

static void flush_frames(struct sim_node *node)
{
	for (uint32_t id = 1; id <= SIM_NODES; id++) {
		if (frames_of(node, id) != NULL)
			wire_frames_flush(frames_of(node, id));
	}
}

/* Return: whether the frames have events. */
static bool take_frames(struct sim_node *node)
{
	bool has_events = false;

	for (uint32_t id = 1; id <= SIM_NODES; id++) {
		struct wire_frames *frames = frames_of(node, id);
		int err = frames == NULL ? 0 : wire_frames_take(frames);

		SIM_EXPECT(node->sim, err != -EPROTO, "n%u sends a bad frame",
			   id);
		if (err != 0)
			end(node, id, -ECONNRESET);
		has_events |= frames != NULL && wire_frames_has_event(frames);
	}
	return has_events;
}

static bool frame_event(struct sim_node *node, struct petal_wire_event *event)
{
	for (uint32_t id = 1; id <= SIM_NODES; id++) {
		struct sim_peer *peer = &node->wire.peers[id];

		if (peer->gather != NULL &&
		    wire_frames_event(&peer->gather->frames,
				      peer->state == SIM_ENDING, event)) {
			event->peer = id;
			return true;
		}
	}
	return false;
}

/* The simulated records are short, so some of them go directly, as long ones would. */
static int gather(struct sim_node *node, uint32_t id,
		  struct wire_frames_write write)
{
	struct wire_frames *frames = frames_of(node, id);
	int outcome;

	if (frames == NULL)
		return WIRE_FRAMES_DIRECT;
	if (write.kind != WIRE_FRAMES_PUT && sim_dice(node->sim, 8) == 0)
		outcome = wire_frames_make_way(frames, &write);
	else
		outcome = wire_frames_add(frames, &write);
	if (outcome == 0 && !node->wire.is_plugged)
		wire_frames_flush(frames);
	return outcome;
}

static void wire_plug(struct petal_wire *self, bool is_on)
{
	node_of(self)->wire.is_plugged = is_on;
	if (!is_on)
		flush_frames(node_of(self));
}

/* Packets. */

static struct sim_packet *copy_of(const struct sim_packet *packet,
				  uint32_t length)
{
	struct sim_packet *copy = malloc(sizeof(*copy) + length);

	if (copy == NULL)
		abort();
	memcpy(copy, packet, sizeof(*copy) + length);
	copy->next = NULL;
	return copy;
}

static void keep(struct sim_node *node, const struct sim_packet *packet,
		 enum kind kind, uint32_t length)
{
	struct sim_wire *wire = &node->wire;
	struct sim_packet *copy = copy_of(packet, length);

	copy->kind = kind;
	*(wire->inbox == NULL ? &wire->inbox : wire->inbox_end) = copy;
	wire->inbox_end = &copy->next;
}

static void land(struct sim_node *node, const struct sim_packet *packet)
{
	struct petal_wire_region *region = node->wire.regions;

	if (node->wire.peers[packet->from].connection != packet->connection)
		return;
	while (region != NULL && region->key != packet->key)
		region = region->next;
	if (region == NULL) {
		sim_tell(node->sim, "n%u gets a write of n%u into freed memory",
			 node->id, packet->from);
		end(node, packet->from, -ECONNRESET);
		return;
	}
	SIM_EXPECT(node->sim, packet->offset + packet->length <= region->bytes,
		   "n%u writes beyond a region", packet->from);
	memcpy(region->base + packet->offset, packet->bytes, packet->length);
	SIM_EXPECT(node->sim,
		   !packet->is_plain ||
			   node->d->config.poll_us == PETAL_CONFIG_POLL_ALWAYS,
		   "n%u does not wake n%u, which may sleep", packet->from,
		   node->id);
	if (packet->is_plain && !node->wire.has_plain)
		sim_tell(node->sim, "n%u gets plain writes", node->id);
	node->wire.has_plain |= packet->is_plain;
	sim_completions_observe(node);
	node->wire.notifications += packet->notifies;
	if (packet->notifies)
		keep(node, packet, LANDED, 0);
	if (packet->is_reported)
		post(node, packet->from,
		     (struct sim_packet){ .kind = WROTE,
					  .connection = packet->connection },
		     NULL);
	if (packet->is_put)
		post(node, packet->from,
		     (struct sim_packet){ .kind = PUT_ENDED,
					  .connection = packet->connection,
					  .key = packet->key,
					  .offset = packet->offset },
		     NULL);
}

static void land_late(struct sim_node *node, uint32_t from)
{
	struct sim_packet *packet = node->wire.late[from];

	if (packet == NULL)
		return;
	node->wire.late[from] = NULL;
	land(node, packet);
	if (!packet->is_plain)
		sim_node_wake(node);
	free(packet);
}

static void end_delay(void *arg, const void *bytes, size_t length)
{
	(void)length;
	land_late(arg, (uint32_t)sim_word(bytes));
}

static void land_or_delay(struct sim_node *node,
			  const struct sim_packet *packet)
{
	struct sim *sim = node->sim;

	if (!sim->options.is_unordered ||
	    node->wire.late[packet->from] != NULL || sim_dice(sim, 4) != 0) {
		land(node, packet);
		if (packet->is_plain && node->wire.late[packet->from] != NULL &&
		    !node->wire.has_overtaken) {
			node->wire.has_overtaken = true;
			sim_tell(sim, "a plain write to n%u overtakes another",
				 node->id);
		}
		land_late(node, packet->from);
		return;
	}
	node->wire.late[packet->from] = copy_of(packet, packet->length);
	sim_after(sim, sim_dice(sim, LATE_NS), end_delay, node, packet->from);
}

/* Return: the put in flight to the line with this byte, or NULL. */
static struct sim_target *find_put(struct sim_peer *peer, uint64_t key,
				   uint64_t offset)
{
	for (unsigned i = 0; i < peer->put_count; i++) {
		if (peer->puts[i].key == key &&
		    offset - peer->puts[i].offset < PETAL_LOG_LINE_BYTES)
			return &peer->puts[i];
	}
	return NULL;
}

static void end_put(struct sim_peer *peer, const struct sim_packet *packet)
{
	struct sim_target *put = find_put(peer, packet->key, packet->offset);

	if (put != NULL && peer->connection == packet->connection)
		*put = peer->puts[--peer->put_count];
}

static void arrive(void *arg, const void *bytes, size_t length)
{
	struct sim_node *node = arg;
	const struct sim_packet *packet = bytes;
	struct sim_peer *sender =
		&node->sim->nodes[packet->from].wire.peers[node->id];

	(void)length;
	if (packet->kind == MESSAGE && sender->connection == packet->connection)
		sender->sends--;
	if (node->d == NULL) {
		if (node->has_power && packet->kind != RESET)
			reset(node, packet->from, packet->connection,
			      -ECONNREFUSED);
		return;
	}
	if (packet->kind == FRAME) {
		struct sim_peer *peer = &node->wire.peers[packet->from];

		if (peer->connection == packet->connection)
			memcpy(peer->gather->frames.inbox + packet->offset,
			       packet->bytes, packet->length);
	} else if (packet->kind == PUT_ENDED) {
		end_put(&node->wire.peers[packet->from], packet);
	} else if (packet->kind == WRITE && !packet->is_reported) {
		land_or_delay(node, packet);
	} else {
		land_late(node, packet->from);
		if (packet->kind == WRITE)
			land(node, packet);
		else
			keep(node, packet, packet->kind, packet->length);
	}
	if (!packet->is_plain)
		sim_node_wake(node);
}

/* Return: 1: the event is UP; 0: the call is void; -1: another connection has to end first. */
static int take_call(struct sim_node *node, const struct sim_packet *packet)
{
	struct sim_peer *peer = &node->wire.peers[packet->from];
	const struct sim_node *caller = &node->sim->nodes[packet->from];

	if (caller->wire.peers[node->id].connection != packet->connection)
		return 0;
	/* If two calls cross, that of the higher number wins. */
	if (peer->state == SIM_CALLING && packet->from < node->id) {
		reset(node, packet->from, packet->connection, -ECONNREFUSED);
		return 0;
	}
	if (peer->state != SIM_APART) {
		end(node, packet->from, -ESTALE);
		return -1;
	}
	*peer = (struct sim_peer){ .state = SIM_CONNECTED,
				   .connection = packet->connection };
	open_frames(node, packet->from);
	post(node, packet->from,
	     (struct sim_packet){ .kind = ACCEPT,
				  .connection = packet->connection },
	     NULL);
	return 1;
}

static uint64_t take_cookie(struct sim_peer *peer)
{
	uint64_t cookie = peer->cookies[0];

	memmove(peer->cookies, peer->cookies + 1,
		--peer->writes * sizeof(cookie));
	return cookie;
}

/* Return: the number of events, or -1 if the packet has to wait. */
static int take(struct sim_node *node, const struct sim_packet *packet,
		struct petal_wire_event *event)
{
	struct sim_peer *peer = &node->wire.peers[packet->from];

	*event = (struct petal_wire_event){ .type = PETAL_WIRE_UP,
					    .peer = packet->from };
	if (packet->kind == CALL)
		return take_call(node, packet);
	if (packet->connection != peer->connection) {
		if (packet->kind == MESSAGE)
			reset(node, packet->from, packet->connection,
			      -ECONNRESET);
		return 0;
	}
	if (packet->kind == RESET) {
		end(node, packet->from,
		    peer->state == SIM_CALLING ? -ECONNREFUSED : -ECONNRESET);
		return 0;
	}
	if (packet->kind == ACCEPT) {
		peer->state = SIM_CONNECTED;
		take_frames(node);
	} else if (packet->kind == WROTE) {
		event->type = PETAL_WIRE_WROTE;
		event->cookie = take_cookie(peer);
	} else if (packet->kind == LANDED) {
		event->type = PETAL_WIRE_LANDED;
		event->data = packet->data;
	} else {
		event->type = PETAL_WIRE_MESSAGE;
		event->bytes = packet->bytes;
		event->length = packet->length;
	}
	return 1;
}

static void free_packets(struct sim_packet **list)
{
	while (*list != NULL) {
		struct sim_packet *packet = *list;

		*list = packet->next;
		free(packet);
	}
}

static uint32_t find_ending(const struct sim_wire *wire)
{
	for (uint32_t id = 1; id <= SIM_NODES; id++) {
		if (wire->peers[id].state == SIM_ENDING)
			return id;
	}
	return 0;
}

static int wire_poll(struct petal_wire *self, struct petal_wire_event *events,
		     unsigned max)
{
	struct sim_node *node = node_of(self);
	struct sim_wire *wire = &node->wire;
	unsigned count = 0;

	free_packets(&wire->polled);
	flush_frames(node);
	take_frames(node);
	while (count < max) {
		uint32_t id = find_ending(wire);
		struct sim_peer *peer = &wire->peers[id];
		struct sim_packet *packet = wire->inbox;
		int taken;

		if (frame_event(node, &events[count])) {
			count++;
			continue;
		}
		if (id != 0) {
			struct petal_wire_event *event = &events[count++];

			*event = (struct petal_wire_event){
				.type = peer->writes > 0 ? PETAL_WIRE_WROTE
							 : PETAL_WIRE_DOWN,
				.peer = id,
				.status = peer->status,
			};
			if (peer->writes > 0) {
				event->cookie = take_cookie(peer);
				continue;
			}
			peer->state = SIM_APART;
			free(peer->gather);
			peer->gather = NULL;
			/* The next UP has to come in a later call. */
			break;
		}
		if (packet == NULL)
			break;
		taken = take(node, packet, &events[count]);
		if (taken < 0)
			continue;
		count += (unsigned)taken;
		wire->inbox = packet->next;
		packet->next = wire->polled;
		wire->polled = packet;
	}
	return (int)count;
}

static int wire_arm(struct petal_wire *self)
{
	const struct sim_wire *wire = &node_of(self)->wire;
	bool has_events = take_frames(node_of(self));

	flush_frames(node_of(self));
	return has_events || wire->inbox != NULL || find_ending(wire) != 0;
}

static void wire_peer_polls(struct petal_wire *self, uint32_t id)
{
	struct sim_peer *peer = &node_of(self)->wire.peers[id];

	peer->polls = peer->state == SIM_CONNECTED;
}

static void give_up_call(void *arg, const void *bytes, size_t length)
{
	struct sim_node *node = arg;

	(void)length;
	for (uint32_t id = 1; id <= SIM_NODES; id++) {
		if (node->wire.peers[id].state == SIM_CALLING &&
		    node->wire.peers[id].connection == sim_word(bytes))
			end(node, id, -ETIMEDOUT);
	}
}

static int wire_connect(struct petal_wire *self, uint32_t id,
			const char *address)
{
	struct sim_node *node = node_of(self);
	struct sim_peer *peer = &node->wire.peers[id];
	struct sim *sim = node->sim;

	if (peer->state != SIM_APART)
		return peer->state == SIM_CONNECTED ? -EISCONN : -EALREADY;
	*peer = (struct sim_peer){ .state = SIM_CALLING,
				   .connection = ++sim->next_number };
	open_frames(node, id);
	if (strcmp(address, sim->nodes[id].place.member.address) == 0)
		post(node, id,
		     (struct sim_packet){ .kind = CALL,
					  .connection = peer->connection },
		     NULL);
	sim_after(sim, PETAL_WIRE_CONNECT_NS, give_up_call, node,
		  peer->connection);
	return 0;
}

static int wire_drop(struct petal_wire *self, uint32_t id)
{
	if (!is_live(&node_of(self)->wire.peers[id]))
		return -ENOTCONN;
	end(node_of(self), id, -ECANCELED);
	return 0;
}

static int wire_send(struct petal_wire *self, uint32_t id, const void *bytes,
		     uint32_t length)
{
	static const struct message_about older = {
		.head = { MESSAGE_MAGIC, 13, MESSAGE_ABOUT },
		.about = { { 13, 14 }, "0.4.0" },
	};
	struct sim_node *node = node_of(self);
	struct sim_peer *peer = &node->wire.peers[id];

	if (peer->state != SIM_CONNECTED)
		return -ENOTCONN;
	if (node->greets_as_older && length >= sizeof(older) &&
	    memcmp(bytes, &older.head, sizeof(older.head)) == 0) {
		bytes = &older;
		length = sizeof(older);
	}
	if (peer->sends == PETAL_WIRE_SENDS_MAX)
		return -EAGAIN;
	if (peer->gather != NULL)
		wire_frames_flush(&peer->gather->frames);
	peer->sends++;
	sim_check_message(node, id, bytes);
	post(node, id,
	     (struct sim_packet){ .kind = MESSAGE,
				  .connection = peer->connection,
				  .length = length },
	     bytes);
	return 0;
}

static int write_to(struct sim_node *node, uint32_t id, struct sim_packet last,
		    const uint8_t *bytes)
{
	const struct sim_peer *peer = &node->wire.peers[id];
	struct sim_packet first;
	bool is_reversed;

	if (peer->state != SIM_CONNECTED)
		return -ENOTCONN;
	last.kind = WRITE;
	last.connection = peer->connection;
	last.is_plain = peer->polls && !last.notifies;
	if (last.length < 2 || sim_dice(node->sim, 8) != 0) {
		post(node, id, last, bytes);
		return 0;
	}
	first = last;
	first.is_reported = first.notifies = first.is_put = false;
	first.length = 1 + (uint32_t)sim_dice(node->sim, last.length - 1);
	/* The bytes of one cache line land in order. */
	is_reversed = last.length % PETAL_RECORD_ALIGN == 0 &&
		      sim_dice(node->sim, 2) == 0;
	if (is_reversed)
		first.length -= first.length % PETAL_RECORD_ALIGN;
	last.length -= first.length;
	if (!is_reversed) {
		last.offset += first.length;
		post(node, id, first, bytes);
		post(node, id, last, bytes + first.length);
	} else {
		first.offset += last.length;
		post(node, id, first, bytes + last.length);
		post(node, id, last, bytes);
	}
	return 0;
}

static int wire_write(struct petal_wire *self, uint32_t id,
		      struct petal_wire_region *from, const void *local,
		      uint64_t length, const struct petal_wire_key *to,
		      uint64_t offset, bool notify, uint64_t data,
		      uint64_t cookie)
{
	struct sim_peer *peer = &node_of(self)->wire.peers[id];
	int err;

	SIM_EXPECT(node_of(self)->sim, from != NULL, "a write has no region");
	err = gather(node_of(self), id,
		     (struct wire_frames_write){
			     notify ? WIRE_FRAMES_NOTIFY : WIRE_FRAMES_WRITE,
			     local, length, to->key, offset, data, cookie });
	if (err != WIRE_FRAMES_DIRECT)
		return err;
	err = -EAGAIN;
	if (peer->writes < PETAL_WIRE_WRITES_MAX)
		err = write_to(node_of(self), id,
			       (struct sim_packet){ .key = to->key,
						    .offset = offset,
						    .length = (uint32_t)length,
						    .is_reported = true,
						    .notifies = notify,
						    .data = data },
			       local);
	if (err == 0)
		peer->cookies[peer->writes++] = cookie;
	return err;
}

static int wire_put(struct petal_wire *self, uint32_t id, const void *bytes,
		    uint32_t length, const struct petal_wire_key *to,
		    uint64_t offset)
{
	struct sim_node *node = node_of(self);
	struct sim_peer *peer = &node->wire.peers[id];
	bool is_noted = node->sim->options.is_unordered &&
			peer->state == SIM_CONNECTED;
	int err = gather(node, id,
			 (struct wire_frames_write){ WIRE_FRAMES_PUT, bytes,
						     length, to->key, offset, 0,
						     0 });

	if (err != WIRE_FRAMES_DIRECT)
		return err;
	if (is_noted && (peer->put_count == SIM_PUTS ||
			 find_put(peer, to->key, offset) != NULL))
		return -EAGAIN;
	if (is_noted)
		peer->puts[peer->put_count++] =
			(struct sim_target){ to->key, offset };
	return write_to(node, id,
			(struct sim_packet){ .key = to->key,
					     .offset = offset,
					     .length = length,
					     .is_put = is_noted },
			bytes);
}

static int wire_push(struct petal_wire *self, uint32_t id,
		     struct petal_wire_region *from, const void *local,
		     uint64_t length, const struct petal_wire_key *to,
		     uint64_t offset)
{
	int err = gather(node_of(self), id,
			 (struct wire_frames_write){ WIRE_FRAMES_PUSH, local,
						     length, to->key, offset, 0,
						     0 });

	SIM_EXPECT(node_of(self)->sim, from != NULL, "a push has no region");
	if (err != WIRE_FRAMES_DIRECT)
		return err;
	return write_to(node_of(self), id,
			(struct sim_packet){ .key = to->key,
					     .offset = offset,
					     .length = (uint32_t)length },
			local);
}

struct petal_wire_region *sim_wire_register(struct sim_node *node, void *base,
					    uint64_t bytes)
{
	struct petal_wire_region *region = malloc(sizeof(*region));

	if (region == NULL)
		abort();
	*region = (struct petal_wire_region){ node, node->wire.regions,
					      ++node->sim->next_number, bytes,
					      base };
	node->wire.regions = region;
	return region;
}

static int wire_open_region(struct petal_wire *self, void *base, uint64_t bytes,
			    struct petal_wire_region **ret_region)
{
	*ret_region = sim_wire_register(node_of(self), base, bytes);
	return 0;
}

static int wire_region_key(struct petal_wire_region *region,
			   struct petal_wire_key *ret_key)
{
	SIM_EXPECT(sim_current, region != NULL, "a node asks for no region");
	*ret_key = (struct petal_wire_key){ .key = region->key,
					    .bytes = region->bytes };
	return 0;
}

static void wire_unregister(struct petal_wire_region *region)
{
	struct petal_wire_region **at;

	if (region == NULL)
		return;
	for (at = &region->node->wire.regions; *at != region; at = &(*at)->next)
		continue;
	*at = region->next;
	free(region);
}

static void wire_counters(const struct petal_wire *self,
			  struct petal_wire_counters *ret_counters)
{
	(void)self;
	*ret_counters = (struct petal_wire_counters){ 0 };
}

static int wire_find(const char *address,
		     char ret_address[PETAL_HOST_ADDRESS_BYTES])
{
	strcpy(ret_address, address);
	return 0;
}

const struct replica_wire sim_wire = {
	.poll = wire_poll,
	.spin = wire_poll,
	.arm = wire_arm,
	.peer_polls = wire_peer_polls,
	.connect = wire_connect,
	.drop = wire_drop,
	.send = wire_send,
	.write = wire_write,
	.push = wire_push,
	.put = wire_put,
	.plug = wire_plug,
	.open_region = wire_open_region,
	.region_key = wire_region_key,
	.unregister = wire_unregister,
	.counters = wire_counters,
	.find = wire_find,
};

void sim_wire_close(struct sim_node *node, bool is_told)
{
	struct sim_wire *wire = &node->wire;

	/* A process that dies takes no more frames. */
	for (uint32_t id = 1; id <= SIM_NODES; id++) {
		free(wire->peers[id].gather);
		wire->peers[id].gather = NULL;
	}
	for (uint32_t id = 1; is_told && id <= SIM_NODES; id++)
		end(node, id, 0);
	for (uint32_t id = 1; id <= SIM_NODES; id++)
		free(wire->late[id]);
	free_packets(&wire->inbox);
	free_packets(&wire->polled);
	while (wire->regions != NULL) {
		struct petal_wire_region *region = wire->regions;

		wire->regions = region->next;
		free(region);
	}
	memset(wire, 0, sizeof(*wire));
}

void sim_cut(struct sim *sim, uint32_t a, uint32_t b, bool is_cut)
{
	if (a == b || (petal_link_is_cut(sim->links[a][b]) == is_cut &&
		       petal_link_is_cut(sim->links[b][a]) == is_cut))
		return;
	if (sim->nodes[a].exists && sim->nodes[b].exists)
		sim_tell(sim, "* the link of n%u and n%u is %s", a, b,
			 is_cut ? "cut" : "back");
	petal_link_cut(sim->links[a][b], is_cut);
	petal_link_cut(sim->links[b][a], is_cut);
}

void sim_isolate(struct sim *sim, uint32_t node, bool is_cut)
{
	for (uint32_t id = 1; id <= SIM_NODES; id++)
		sim_cut(sim, node, id, is_cut);
}

void sim_disconnect(struct sim *sim, uint32_t a, uint32_t b)
{
	sim_tell(sim, "* the connection of n%u and n%u ends", a, b);
	end(&sim->nodes[a], b, -ECONNRESET);
}
