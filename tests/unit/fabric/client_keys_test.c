/* SPDX-License-Identifier: Apache-2.0 */
/* Rights, passes and certificates of the front. system/clients.sh has the keys in the registry. */
#include "tests/check.h"

#include <sodium.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <time.h>

#include "fabric/config/replace.h"
#include "fabric/front/certificate.h"
#include "fabric/front/courier.h"
#include "fabric/front/front_private.h"
#include "fabric/front/keys.h"
#include "shm/clock.h"

#define NODE 1u

/* Rights. */

static void patterns__cover_their_queues_and_no_others(void **state)
{
	static const struct {
		const char *pattern, *ring, *queue; /* no ring: SQS */
		bool covers;
	} cases[] = {
		{ "*", "r", "q", true },
		{ "*", "r", NULL, true },
		{ "*", NULL, "q", true },
		{ "*/*", NULL, "q", false },
		{ "r/q", "r", "q", true },
		{ "r/q", "r", "qq", false },
		{ "r/q", "rr", "q", false },
		{ "r/q", "r", NULL, false },
		{ "r/q*", "r", NULL, false },
		{ "r/*", "r", NULL, true },
		{ "r", "r", "q", true },
		{ "r", "r", NULL, true },
		{ "r", NULL, "r", false },
		{ "r*", "ring", "q", true },
		{ "a*b*c/q", "aabcbc", "q", true },
		{ "a*b*c/q", "aabcb", "q", false },
		{ "sqs:q*.fifo", NULL, "q.fifo", true },
		{ "sqs:q*.fifo", NULL, "q.fifo2", false },
		{ "sqs:*", "sqs:q", "q", false },
	};

	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		json_t *rights = json_pack("{s:[s]}", "take", cases[i].pattern);

		assert_true(front_rights_is_pattern(cases[i].pattern));
		for (unsigned wanted = 1; wanted <= FRONT_ANY; wanted++) {
			bool may =
				cases[i].ring == NULL
					? front_rights_allow_sqs(rights, wanted,
								 cases[i].queue)
					: front_rights_allow(rights, wanted,
							     cases[i].ring,
							     cases[i].queue);

			if (may != (cases[i].covers && (wanted & FRONT_TAKE)))
				fail_msg("case %zu, rights %u", i, wanted);
		}
		json_decref(rights);
	}
}

static void patterns__of_other_forms_are_refused(void **state)
{
	static const char *const wrong[] = { "",      "/",    "r/",      "/q",
					     "r/q/x", "sqs:", "sqs:a/b", "a:b",
					     "a b",   "r/?" };

	(void)state;
	for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++)
		assert_false(front_rights_is_pattern(wrong[i]));
}

static bool may_ask(const json_t *rights, const char *op, const char *ring)
{
	json_t *request = json_pack("{s:s, s:s*}", "op", op, "name", ring);
	bool may = front_rights_allow_request(rights, request);

	json_decref(request);
	return may;
}

static void purge__needs_manage_for_its_queue(void **state)
{
	json_t *rights =
		json_pack("{s:[s], s:[s]}", "take", "*", "manage", "jobs/new");

	(void)state;
	for (unsigned i = 0; i < 3; i++) {
		json_t *request = json_pack(
			"{s:s, s:s, s:s*}", "op", "queue-purge", "name", "jobs",
			"queue", (const char *[]){ "new", "old", NULL }[i]);

		assert_int_equal(front_rights_allow_request(rights, request),
				 i == 0);
		json_decref(request);
	}
	json_decref(rights);
}

static void group__needs_take_for_its_source(void **state)
{
	json_t *rights = json_pack("{s:[s], s:[s]}", "take", "shop/report*",
				   "manage", "shop");

	(void)state;
	for (unsigned may = 0; may < 2; may++) {
		const char *source = may ? "reports" : "cards";
		json_t *follow = json_pack("{s:s, s:s, s:s, s:s}", "op",
					   "queue-follow", "name", "shop",
					   "queue", source, "group",
					   "reports2");
		json_t *create = json_pack("{s:s, s:s, s:[{s:s}, {s:s, s:i}]}",
					   "op", "ring-create", "name", "shop",
					   "queues", "name", source, "name",
					   "reports2", "follows", 1);

		assert_int_equal(front_rights_allow_request(rights, follow),
				 may);
		assert_int_equal(front_rights_allow_request(rights, create),
				 may);
		json_decref(follow);
		json_decref(create);
	}
	json_decref(rights);
}

static void rights__cover_the_shards_of_a_ring_but_no_outbox(void **state)
{
	json_t *rights = json_pack("{s:[s, s], s:[s], s:[s]}", "put",
				   "bank/jobs", "shop.16", "take", "*",
				   "manage", "bank");

	(void)state;
	assert_true(front_rights_allow(rights, FRONT_PUT, "bank.16", "jobs"));
	assert_false(front_rights_allow(rights, FRONT_PUT, "bank.16", "dead"));
	assert_false(front_rights_allow(rights, FRONT_PUT, "bank.x", "jobs"));
	assert_false(front_rights_allow(rights, FRONT_PUT, "shop.16", "jobs"));
	assert_false(
		front_rights_allow(rights, FRONT_ANY, "bank", "lanes.0-16"));
	assert_true(may_ask(rights, "ring-resize", "bank.48"));
	assert_false(may_ask(rights, "ring-resize", "banks.48"));
	json_decref(rights);
}

static void requests__reach_only_the_rings_of_a_key(void **state)
{
	static const char *const never[] = { "store-list", "store-swap",
					     "front-way",  "ring-open",
					     "status",     "node-add",
					     "key-revoke", "ring-recover" };
	json_t *all = json_pack("{s:[s], s:[s], s:[s]}", "put", "*", "take",
				"*", "manage", "*");
	json_t *some = json_pack("{s:[s], s:[s, s]}", "put", "a", "manage", "b",
				 "c/q");
	json_t *answer = json_pack("{s:[{s:s}, {s:s}, {}]}", "rings", "name",
				   "d", "name", "a");

	(void)state;
	for (size_t i = 0; i < sizeof(never) / sizeof(never[0]); i++)
		assert_false(may_ask(all, never[i], "a"));
	assert_true(may_ask(some, "ring-delete", "b"));
	assert_false(may_ask(some, "ring-delete", "a"));
	assert_false(may_ask(some, "ring-delete", "c"));
	assert_false(may_ask(some, "ring-delete", NULL));
	assert_true(may_ask(some, "ring-of", "c"));
	assert_false(may_ask(some, "ring-of", "d"));
	assert_false(may_ask(NULL, "rings", NULL));
	front_rights_filter(some, answer);
	assert_int_equal(json_array_size(json_object_get(answer, "rings")), 1);
	json_decref(all);
	json_decref(some);
	json_decref(answer);
}

struct fixture {
	char *dir;
	struct front_seed seed;
	struct front_counts counts;
	struct front_certificate authority;
	gnutls_certificate_credentials_t trusted;
};

static int set_up(void **state)
{
	static const char *const no_hosts[] = { NULL };
	struct fixture *f = calloc(1, sizeof(*f));

	f->dir = petal_test_tmpdir();
	f->seed.node = NODE;
	strcpy(f->seed.dir, f->dir);
	strcpy(f->seed.address, "[2001:db8::1]:7301");
	snprintf(f->seed.keys.key, PATH_MAX, "%s/key", f->dir);
	snprintf(f->seed.keys.tls_certificate, PATH_MAX, "%s/tls.pem", f->dir);
	assert_ok(petal_seal_key_create(f->seed.keys.key));
	assert_ok(
		front_certificate_make(NULL, "test", no_hosts, &f->authority));
	assert_ok(gnutls_certificate_allocate_credentials(&f->trusted));
	assert_int_equal(gnutls_certificate_set_x509_trust(
				 f->trusted, &f->authority.crt, 1),
			 1);
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	struct fixture *f = *state;

	gnutls_certificate_free_credentials(f->trusted);
	front_certificate_free(&f->authority);
	petal_test_tmpdir_remove(f->dir);
	free(f);
	return 0;
}

/* Passes. */

/* This front opens no shared rings, so the test needs no fabric/client/. */
int front_rings_open(struct front *)
{
	return 0;
}

void front_rings_close(struct front *front)
{
	(void)front;
}

bool front_couriers_follow(struct front *front, json_t *shards)
{
	(void)front, (void)shards;
	return true;
}

/* Makes a pass of node 2, and returns whether the front finds it, with the same secret. */
static bool passes(struct fixture *f, struct front_keys *keys,
		   const char *purpose, uint32_t to, uint64_t age_ns)
{
	uint8_t token[PETAL_SEAL_TOKEN_BYTES], answer[PETAL_SEAL_ANSWER_BYTES];
	char id[2 * sizeof(token) + 2] = "@", secret[2 * sizeof(answer) + 1];
	uint8_t key[PETAL_SEAL_KEY_BYTES];
	const struct front_key *pass;

	assert_ok(petal_seal_key_load(f->seed.keys.key, key));
	petal_seal_key_derive(key, purpose, key);
	petal_seal_token_make(key, f->seed.cluster, 2, to,
			      petal_clock_realtime_ns() - age_ns, token);
	petal_seal_answer_make(key, f->seed.cluster, to, token, answer);
	sodium_bin2hex(id + 1, sizeof(id) - 1, token, sizeof(token));
	sodium_bin2hex(secret, sizeof(secret), answer, sizeof(answer));
	assert_null(front_keys_find(keys, id, strlen(id) - 2));
	pass = front_keys_find(keys, id, strlen(id));
	if (pass == NULL)
		return false;
	assert_string_equal(pass->secret, secret);
	assert_true(pass->is_pass &&
		    front_rights_allow(pass->rights, FRONT_MANAGE, "r", NULL));
	return true;
}

static void pass__must_be_fresh_and_for_this_front(void **state)
{
	struct fixture *f = *state;
	struct front_store *store;
	struct front_keys *keys;
	struct front *front;

	f->seed.fds[FRONT_FD_CHANGED] = eventfd(0, EFD_CLOEXEC);
	assert_ok(front_open(f->dir, &f->counts, &front));
	assert_ok(front_store_open(front, &f->seed, &f->counts, &store));
	assert_ok(front_keys_open(&f->seed, &f->counts, store, &keys));
	assert_true(passes(f, keys, FRONT_PASS_PURPOSE, NODE, 0));
	assert_false(passes(f, keys, FRONT_PASS_PURPOSE, NODE + 2, 0));
	assert_false(passes(f, keys, FRONT_PASS_PURPOSE, NODE, PETAL_S(3600)));
	/* The released protocol shows a token and its answer to the network. */
	assert_false(passes(f, keys, "clients", NODE, 0));
	front_store_close(store);
	front_keys_close(keys);
	front_close(front);
	close(f->seed.fds[FRONT_FD_CHANGED]);
}

/* Certificates. */

enum flaw { SOUND, EXPIRED, WRONG_KEY };

static void install(struct fixture *f, const char *host, enum flaw flaw)
{
	const char *const hosts[] = { host, NULL };
	struct front_certificate made;
	gnutls_datum_t crt, key;
	char text[4096];

	assert_ok(front_certificate_make(&f->authority, "front", hosts, &made));
	if (flaw == EXPIRED) {
		gnutls_x509_crt_set_expiration_time(made.crt,
						    time(NULL) - 3600);
		assert_ok(gnutls_x509_crt_sign(made.crt, f->authority.crt,
					       f->authority.key));
	}
	assert_ok(gnutls_x509_crt_export2(made.crt, GNUTLS_X509_FMT_PEM, &crt));
	assert_ok(gnutls_x509_privkey_export2(
		flaw == WRONG_KEY ? f->authority.key : made.key,
		GNUTLS_X509_FMT_PEM, &key));
	snprintf(text, sizeof(text), "%.*s%.*s", (int)crt.size, crt.data,
		 (int)key.size, key.data);
	assert_ok(petal_file_replace(f->seed.keys.tls_certificate, text,
				     strlen(text)));
	gnutls_free(crt.data);
	gnutls_free(key.data);
	front_certificate_free(&made);
}

static gnutls_session_t begin(struct front_trust *trust)
{
	gnutls_session_t server;

	assert_ok(front_trust_begin(trust, &server));
	return server;
}

/* Ends @server. Returns whether a client accepts it as @host. NULL: the client checks nothing. */
static bool proves(const struct fixture *f, gnutls_session_t server,
		   const char *host)
{
	int fds[2], asked = GNUTLS_E_AGAIN, answered = GNUTLS_E_AGAIN;
	gnutls_session_t client;

	assert_ok(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds));
	assert_ok(gnutls_init(&client, GNUTLS_CLIENT | GNUTLS_NONBLOCK));
	assert_ok(gnutls_set_default_priority(client));
	assert_ok(gnutls_credentials_set(client, GNUTLS_CRD_CERTIFICATE,
					 f->trusted));
	if (host != NULL)
		gnutls_session_set_verify_cert(client, host, 0);
	gnutls_transport_set_int(client, fds[0]);
	gnutls_transport_set_int(server, fds[1]);
	while (asked == GNUTLS_E_AGAIN && answered == GNUTLS_E_AGAIN) {
		asked = gnutls_handshake(client);
		answered = gnutls_handshake(server);
	}
	gnutls_deinit(client);
	front_trust_end(server);
	close(fds[0]);
	close(fds[1]);
	return asked == 0;
}

static void certificate__is_replaced_only_by_a_sound_one(void **state)
{
	struct fixture *f = *state;
	const struct front_certificate_counts *counts = &f->counts.certificate;
	struct front_trust *trust;
	gnutls_session_t older;

	assert_ok(front_trust_open(&f->seed, &f->counts, &trust));
	assert_false(front_trust_has_certificate(trust));
	assert_non_null(strstr(counts->refusal, "cannot read the certificate"));
	assert_true(proves(f, begin(trust), NULL));
	assert_false(proves(f, begin(trust), "localhost"));

	install(f, "2001:db8::1", SOUND);
	front_trust_follow(trust, false);
	assert_true(front_trust_has_certificate(trust));
	assert_int_equal(petal_load(&counts->names_node, PETAL_RELAXED), 1);
	for (enum flaw flaw = EXPIRED; flaw <= WRONG_KEY; flaw++) {
		install(f, "new.example", flaw);
		front_trust_follow(trust, true);
		assert_non_null(strstr(counts->refusal,
				       flaw == EXPIRED ? "has expired"
						       : "does not belong"));
		assert_true(proves(f, begin(trust), "2001:db8::1"));
	}

	older = begin(trust);
	install(f, "new.example", SOUND);
	front_trust_follow(trust, false);
	assert_string_equal(counts->refusal, "");
	assert_int_equal(petal_load(&counts->names_node, PETAL_RELAXED), 0);
	assert_true(proves(f, begin(trust), "new.example"));
	assert_true(proves(f, older, "2001:db8::1"));
	front_trust_follow(trust, false);
	assert_int_equal(petal_load(&counts->loads, PETAL_RELAXED), 2);
	front_trust_close(trust);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(patterns__cover_their_queues_and_no_others),
		cmocka_unit_test(patterns__of_other_forms_are_refused),
		cmocka_unit_test(purge__needs_manage_for_its_queue),
		cmocka_unit_test(group__needs_take_for_its_source),
		cmocka_unit_test(
			rights__cover_the_shards_of_a_ring_but_no_outbox),
		cmocka_unit_test(requests__reach_only_the_rings_of_a_key),
		TEST(pass__must_be_fresh_and_for_this_front),
		TEST(certificate__is_replaced_only_by_a_sound_one),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
