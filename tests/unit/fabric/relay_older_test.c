/* SPDX-License-Identifier: Apache-2.0 */
/* Node 1 has relay_port, and hears node 2 before and after that node's upgrade from 0.2.0. */
#include "tests/check.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "fabric/daemon/say.h"
#include "fabric/daemon/tunnel.h"
#include "fabric/replica/messages.h"
#include "fabric/replica/peers.h"
#include "fabric/replica/replica.h"
#include "tests/unit/fabric/lone.h"

/* The bit by which 0.2.0 announces its relay. */
#define KNOWS_OLDER_RELAY 0x40u

static struct lone lone;
static struct petal_wire_event next;
static bool has_next;
static unsigned sentences;
static uint8_t own_knows;

#define WRAP(type, name, arguments)   \
	type __wrap_##name arguments; \
	type __wrap_##name arguments

WRAP(void, daemon_say, (enum daemon_level level, const char *format, ...))
{
	sentences += level == DAEMON_WARNING &&
		     strstr(format, "use TCP") != NULL;
}

static int poll_wire(struct petal_wire *wire, struct petal_wire_event *events,
		     unsigned max)
{
	int count = has_next;

	(void)wire;
	(void)max;
	events[0] = next;
	has_next = false;
	return count;
}

/* So node 1 calls nobody. */
static int find_none(const char *address,
		     char ret_address[PETAL_HOST_ADDRESS_BYTES])
{
	(void)address;
	ret_address[0] = '\0';
	return -EAGAIN;
}

static int send_message(struct petal_wire *wire, uint32_t peer,
			const void *bytes, uint32_t length)
{
	struct message_hello hello = { 0 };

	(void)wire;
	(void)peer;
	memcpy(&hello, bytes, length < sizeof(hello) ? length : sizeof(hello));
	lone.sent[hello.head.type]++;
	if (hello.head.type == MESSAGE_HELLO)
		own_knows = hello.knows;
	return 0;
}

static void journal_stats(const struct petal_journal *journal,
			  struct petal_journal_stats *ret_stats)
{
	(void)journal;
	*ret_stats = (struct petal_journal_stats){ 0 };
}

static void meet(struct petal_registry *registry, uint32_t node)
{
	(void)registry;
	(void)node;
}

static void hear(struct petal_wire_event event)
{
	next = event;
	next.peer = 2;
	has_next = true;
	daemon_messages_poll(&lone.daemon.node);
}

static void greet(uint8_t knows)
{
	struct message_hello hello = {
		.head = { MESSAGE_MAGIC, MESSAGE_VERSION, MESSAGE_HELLO },
		.knows = knows | MESSAGE_KNOWS_ABOUT,
		.address = "127.0.0.2:7400",
	};

	memset(hello.inc, 'a', sizeof(hello.inc) - 1);
	memset(hello.disk, 'b', sizeof(hello.disk) - 1);
	hear((struct petal_wire_event){ .type = PETAL_WIRE_MESSAGE,
					.bytes = &hello,
					.length = sizeof(hello) });
	daemon_tunnel_step(&lone.daemon);
	daemon_tunnel_step(&lone.daemon);
}

static void expect_lists(size_t nodes, size_t older_nodes)
{
	json_t *relay = daemon_tunnel_json(&lone.daemon);

	assert_int_equal(json_array_size(json_object_get(relay, "nodes")),
			 nodes);
	assert_int_equal(json_array_size(json_object_get(relay, "older_nodes")),
			 older_nodes);
	json_decref(relay);
}

static void older_relay__means_tcp_and_one_sentence(void **state)
{
	static struct daemon_shared shared;
	struct replica *d = lone_begin(&lone, 1, NULL);
	struct replica_world world = d->world;
	char message[256];
	int fd = 0;

	(void)state;
	world.wire.find = find_none;
	world.wire.poll = poll_wire;
	world.registry.meet = meet;
	world.wire.send = send_message;
	world.journal.stats = journal_stats;
	d->config.node_count = 2;
	for (unsigned i = 0; i < 2; i++) {
		struct petal_member_node *node = &d->config.nodes[i].member;

		node->node = i + 1;
		sprintf(node->name, "n%u", i + 1);
		sprintf(node->domain, "rack-%u", i + 1);
		sprintf(node->address, "127.0.0.%u:7400", i + 1);
	}
	assert_ok(replica_init(d, &world));
	daemon_peers_event(d, PETAL_MEMBER_START, 0, 0);
	d->relay_port = 7601;
	lone.daemon.front.shared = &shared;
	hear((struct petal_wire_event){ .type = PETAL_WIRE_UP });
	assert_int_equal(lone.sent[MESSAGE_HELLO], 1);
	assert_int_equal(own_knows & (KNOWS_OLDER_RELAY | MESSAGE_KNOWS_ROUTER),
			 MESSAGE_KNOWS_ROUTER);

	greet(KNOWS_OLDER_RELAY);
	assert_ok(daemon_tunnel_way(&lone.daemon, 2, NULL, &fd, message,
				    sizeof(message)));
	assert_int_equal(fd, -1);
	assert_int_equal(lone.sent[MESSAGE_TUNNEL], 0);
	assert_int_equal(sentences, 1);
	expect_lists(0, 1);

	greet(MESSAGE_KNOWS_ROUTER);
	assert_int_equal(lone.sent[MESSAGE_TUNNEL], 1);
	assert_int_equal(sentences, 1);
	expect_lists(1, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(older_relay__means_tcp_and_one_sentence),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
