/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A process's connection to its node: who is there, what a refusal leaves, and
 * answers that come too late. The node's end is played by a thread that speaks
 * fabric/ring/control.h; the real one is in system/durable.sh.
 */
#include "tests/check.h"

#include <fcntl.h>
#include <jansson.h>
#include <pthread.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>

#include "fabric/client.h"
#include "fabric/node.h"
#include "fabric/ring/control.h"

struct fixture {
	char *dir;
	int listen_fd;
	pthread_t thread;
	bool is_old; /* the node answers as release 0.4.0 does */
	/* How the node treats the requests that follow those of the attachment. */
	void (*_Atomic act)(int fd, json_int_t id);
};

static void answer(int fd, json_t *object, const int *fds, unsigned count)
{
	assert_ok(petal_control_send(fd, object, fds, count));
	json_decref(object);
}

static void *node_main(void *arg)
{
	struct fixture *f = arg;
	json_t *request;
	json_int_t id;
	int fd = accept(f->listen_fd, NULL, NULL);

	for (unsigned n = 0; petal_control_receive(fd, &request, NULL, 0) == 0;
	     n++) {
		id = json_integer_value(json_object_get(request, "id"));
		json_decref(request);
		if (n == 0)
			answer(fd,
			       json_pack("{s:b, s:i, s:s, s:I}", "ok", 1,
					 "node", 7, "name", "seven", "id", id),
			       NULL, 0);
		else if (n == 1)
			answer(fd,
			       json_pack("{s:b, s:[], s:o*, s:I}", "ok", 1,
					 "rings", "time_ms",
					 f->is_old ? NULL : json_integer(1),
					 "id", id),
			       NULL, 0);
		else
			f->act(fd, id);
	}
	close(fd);
	return NULL;
}

static int set_up(void **state)
{
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	struct fixture *f = calloc(1, sizeof(*f));

	f->dir = petal_test_tmpdir();
	snprintf(address.sun_path, sizeof(address.sun_path), "%s/%s", f->dir,
		 PETAL_NODE_SOCKET);
	f->listen_fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);
	assert_int_equal(bind(f->listen_fd, (struct sockaddr *)&address,
			      sizeof(address)),
			 0);
	assert_int_equal(listen(f->listen_fd, 1), 0);
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	struct fixture *f = *state;

	close(f->listen_fd);
	petal_test_tmpdir_remove(f->dir);
	free(f);
	return 0;
}

static void start(struct fixture *f, void (*act)(int fd, json_int_t id),
		  struct petal_node *node)
{
	f->act = act;
	assert_int_equal(pthread_create(&f->thread, NULL, node_main, f), 0);
	assert_ok(petal_node_attach(f->dir, node));
}

static void finish(struct fixture *f, struct petal_node *node)
{
	petal_node_detach(node);
	pthread_join(f->thread, NULL);
}

static void agree(int fd, json_int_t id)
{
	answer(fd, json_pack("{s:b, s:I, s:[]}", "ok", 1, "id", id, "rings"),
	       NULL, 0);
}

static void refuse(int fd, json_int_t id)
{
	answer(fd,
	       json_pack("{s:b, s:i, s:s, s:I}", "ok", 0, "error", -EEXIST,
			 "message", "it is there", "id", id),
	       NULL, 0);
}

/* The answer of a request that was given up, with a descriptor, comes first. */
static void answer_late_then_refuse(int fd, json_int_t id)
{
	int null_fd = open("/dev/null", O_RDONLY | O_CLOEXEC);

	answer(fd, json_pack("{s:b, s:I}", "ok", 1, "id", id - 1), &null_fd, 1);
	close(null_fd);
	refuse(fd, id);
}

static void answer_no_verdict(int fd, json_int_t id)
{
	answer(fd, json_pack("{s:I}", "id", id), NULL, 0);
}

static void hang_up(int fd, json_int_t id)
{
	(void)id;
	shutdown(fd, SHUT_RDWR);
}

static void attach__says_who_is_there(void **state)
{
	struct fixture *f = *state;
	struct petal_node node;
	json_t *rings;

	start(f, agree, &node);
	assert_int_equal(node.id, 7);
	assert_string_equal(node.name, "seven");
	assert_ok(petal_ring_list(&node, &rings));
	assert_int_equal(json_array_size(json_object_get(rings, "rings")), 0);
	json_decref(rings);
	finish(f, &node);
}

static void attach__node_before_0_5_0_is_refused(void **state)
{
	struct fixture *f = *state;
	struct petal_node node;

	f->is_old = true;
	assert_int_equal(pthread_create(&f->thread, NULL, node_main, f), 0);
	assert_outcome(petal_node_attach(f->dir, &node), -PETAL_EVERSION);
	assert_non_null(strstr(node.error, "before 0.5.0: upgrade it"));
	pthread_join(f->thread, NULL);
}

/* Agrees to one request as release 0.4.0 does, with the way to another node. */
static void *show_old_way(void *arg)
{
	const struct fixture *f = arg;
	int fd = accept(f->listen_fd, NULL, NULL);
	json_t *request;

	assert_ok(petal_control_receive(fd, &request, NULL, 0));
	json_decref(request);
	answer(fd, json_pack("{s:b, s:s}", "ok", 1, "address", "127.0.0.1:0"),
	       NULL, 0);
	assert_outcome(petal_control_receive(fd, &request, NULL, 0), -EPIPE);
	close(fd);
	return NULL;
}

/* @request: NULL: the client only opens its ring. */
static void expect_old_node(struct fixture *f, const char *ring,
			    const char *request)
{
	const char *dir = f->dir;
	const struct petal_client_options options = { .size = sizeof(options),
						      .dirs = &dir,
						      .dir_count = 1 };
	struct petal_client_call call = { .size = sizeof(call),
					  .verb = PETAL_CLIENT_ASK,
					  .deadline_ns = UINT64_MAX,
					  .request = request };
	struct petal_client *client;
	int err;

	assert_int_equal(pthread_create(&f->thread, NULL, show_old_way, f), 0);
	err = petal_client_open(ring, &options, UINT64_MAX, &client);
	if (err == 0 && request != NULL)
		err = petal_client_run(client, &call);
	assert_outcome(err, -PETAL_EVERSION);
	assert_non_null(
		strstr(petal_client_why(client), "before 0.5.0: upgrade it"));
	petal_client_close(client);
	pthread_join(f->thread, NULL);
}

static void client__node_before_0_5_0_is_refused(void **state)
{
	expect_old_node(*state, "jobs", NULL);
	expect_old_node(
		*state, "",
		"{\"op\": \"ring-create\", \"name\": \"jobs\", \"shards\": 2}");
}

/* A socket's own address has room for 107 characters. */
static void attach__a_long_path_leads_there_too(void **state)
{
	struct fixture *f = *state;
	struct petal_node node;
	char path[400];

	snprintf(path, sizeof(path), "%s/%0200d/..", f->dir, 0);
	assert_outcome(petal_node_attach(path, &node), -ENOENT);
	*strrchr(path, '/') = '\0';
	assert_int_equal(mkdir(path, 0700), 0);
	strcat(path, "/..");
	f->act = agree;
	assert_int_equal(pthread_create(&f->thread, NULL, node_main, f), 0);
	assert_ok(petal_node_attach(path, &node));
	assert_int_equal(node.id, 7);
	finish(f, &node);
}

/* Programs that have closed them may write there all the same. */
static void attach__it_leaves_the_standard_descriptors_alone(void **state)
{
	struct fixture *f = *state;
	int kept = fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 3);
	struct petal_node node;

	close(STDIN_FILENO);
	start(f, agree, &node);
	assert_true(node.fd > STDERR_FILENO);
	finish(f, &node);
	dup2(kept, STDIN_FILENO);
	close(kept);
}

static void attach__nobody_there_is_an_error_and_writes_nothing(void **state)
{
	struct fixture *f = *state;
	struct petal_node node = { .id = 99 };

	assert_outcome(petal_node_attach("/nowhere", &node), -ENOENT);
	close(f->listen_fd);
	f->listen_fd = -1;
	assert_outcome(petal_node_attach(f->dir, &node), -ECONNREFUSED);
	assert_int_equal(node.id, 99);
}

/* As petald does with who is one too many: it reads no request. */
static void *turn_away(void *arg)
{
	const struct fixture *f = arg;
	int fd = accept(f->listen_fd, NULL, NULL);

	answer(fd,
	       json_pack("{s:b, s:i, s:s}", "ok", 0, "error", -EUSERS,
			 "message", "we are full"),
	       NULL, 0);
	close(fd);
	return NULL;
}

/* The end of the socket may come before the hello, or with it unread. */
static void attach__who_is_turned_away_hears_why(void **state)
{
	struct fixture *f = *state;
	struct petal_node node = { .id = 99 };

	for (uint64_t i = petal_test_rounds(200); i > 0; i--) {
		pthread_create(&f->thread, NULL, turn_away, f);
		assert_outcome(petal_node_attach(f->dir, &node), -EUSERS);
		assert_string_equal(node.error, "we are full");
		pthread_join(f->thread, NULL);
	}
	assert_int_equal(node.id, 99);
}

static void request__refusal_leaves_the_sentence_until_the_next(void **state)
{
	struct fixture *f = *state;
	struct petal_node node;
	json_t *rings;

	start(f, refuse, &node);
	assert_outcome(petal_ring_delete(&node, "ring"), -EEXIST);
	assert_string_equal(node.error, "it is there");
	f->act = agree; /* the node waits for a request now */
	assert_ok(petal_ring_list(&node, &rings));
	assert_string_equal(node.error, "");
	json_decref(rings);
	finish(f, &node);
}

static void request__late_answer_is_not_taken_for_this_ones(void **state)
{
	struct fixture *f = *state;
	struct petal_node node;
	unsigned before;

	start(f, answer_late_then_refuse, &node);
	before = petal_test_fds();
	assert_outcome(petal_ring_create(&node, "ring", 1 << 16, NULL, 0),
		       -EEXIST);
	assert_outcome(petal_ring_delete(&node, "ring"), -EEXIST);
	assert_int_equal(petal_test_fds(), before);
	finish(f, &node);
}

static void create__queue_that_cannot_be_told_is_refused(void **state)
{
	const struct petal_node_queue queues[] = {
		{ .name = "in", .lease_ns = 1 },
		{ .name = "caf\xe9", .lease_ns = 1 },
		{ .name = "out", .lease_ns = 1 },
	};
	struct fixture *f = *state;
	struct petal_node node;

	start(f, agree, &node);
	assert_outcome(petal_ring_create(&node, "ring", 1 << 16, queues, 3),
		       -EINVAL);
	finish(f, &node);
}

static void request__answer_without_a_verdict_is_corrupt(void **state)
{
	struct fixture *f = *state;
	struct petal_node node;

	start(f, answer_no_verdict, &node);
	assert_outcome(petal_ring_delete(&node, "ring"), -PETAL_ECORRUPT);
	finish(f, &node);
}

static void request__node_that_hangs_up_is_a_broken_pipe(void **state)
{
	struct fixture *f = *state;
	struct petal_node node;

	start(f, hang_up, &node);
	assert_outcome(petal_ring_delete(&node, "ring"), -EPIPE);
	assert_outcome(petal_ring_delete(&node, "ring"), -EPIPE);
	finish(f, &node);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(attach__says_who_is_there),
		TEST(attach__node_before_0_5_0_is_refused),
		TEST(client__node_before_0_5_0_is_refused),
		TEST(attach__a_long_path_leads_there_too),
		TEST(attach__it_leaves_the_standard_descriptors_alone),
		TEST(attach__nobody_there_is_an_error_and_writes_nothing),
		TEST(attach__who_is_turned_away_hears_why),
		TEST(request__refusal_leaves_the_sentence_until_the_next),
		TEST(request__late_answer_is_not_taken_for_this_ones),
		TEST(create__queue_that_cannot_be_told_is_refused),
		TEST(request__answer_without_a_verdict_is_corrupt),
		TEST(request__node_that_hangs_up_is_a_broken_pipe),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
