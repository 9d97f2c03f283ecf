/* SPDX-License-Identifier: Apache-2.0 */
/*
 * TLS 1.3 with a pre-shared key and ECDHE. GnuTLS reads and writes only the link's buffers. So it
 * works over each carrier, and one system call moves many records.
 */
#include "fabric/router/private.h"

#define IDENTITY "petalith-router"

/* The router links GnuTLS, so it need not load it. */
#define TLS_LINK(name) .name = &gnutls_##name,
static const struct tls linked = { TLS_FUNCTIONS(TLS_LINK) };

/*
 * A dialler names its key as the server name. Without a known name the first key counts, so that a
 * wrong key always gets the same alert.
 */
static const struct router_key *key_choose(const struct router_link *link)
{
	const struct petal_router *router = link->router;
	char name[ROUTER_KEY_NAME_BYTES];
	size_t length = sizeof(name);
	unsigned type;

	if (link->peer ||
	    gnutls_server_name_get(link->wire.session, name, &length, &type, 0))
		return router->keys;
	for (uint32_t i = 0; i < router->key_count; i++) {
		if (strcmp(router->keys[i].name, name) == 0)
			return &router->keys[i];
	}
	return router->keys;
}

static int key_give(gnutls_session_t session, const char *identity,
		    gnutls_datum_t *ret_key)
{
	struct router_link *link = gnutls_session_get_ptr(session);
	const struct router_key *key = key_choose(link);

	if (strcmp(identity, IDENTITY) != 0)
		return -1;
	ret_key->data = gnutls_malloc(PETAL_ROUTER_KEY_BYTES);
	if (!ret_key->data)
		return -1;
	ret_key->size = PETAL_ROUTER_KEY_BYTES;
	memcpy(ret_key->data, key->bytes, ret_key->size);
	strcpy(link->key_name, key->name);
	return 0;
}

static int key_offer(gnutls_session_t session, char **ret_identity,
		     gnutls_datum_t *ret_key)
{
	char *identity = gnutls_strdup(IDENTITY);

	if (!identity || key_give(session, IDENTITY, ret_key)) {
		gnutls_free(identity);
		return -1;
	}
	*ret_identity = identity;
	return 0;
}

int tls_init(struct petal_router *router)
{
	int err =
		gnutls_priority_init(&router->priority, TLS_PSK_PRIORITY, NULL);

	if (!err)
		err = gnutls_psk_allocate_client_credentials(&router->client);
	if (!err)
		err = gnutls_psk_allocate_server_credentials(&router->server);
	if (err)
		return router_refuse(-EOPNOTSUPP, "cannot use TLS 1.3: %s",
				     gnutls_strerror(err));
	gnutls_psk_set_client_credentials_function(router->client, key_offer);
	gnutls_psk_set_server_credentials_function(router->server, key_give);
	return 0;
}

void tls_fini(struct petal_router *router)
{
	if (router->client)
		gnutls_psk_free_client_credentials(router->client);
	if (router->server)
		gnutls_psk_free_server_credentials(router->server);
	if (router->priority)
		gnutls_priority_deinit(router->priority);
}

void tls_begin(struct router_link *link)
{
	const struct petal_router *router = link->router;
	int err = gnutls_init(&link->wire.session,
			      (link->peer ? GNUTLS_CLIENT : GNUTLS_SERVER) |
				      GNUTLS_NONBLOCK | GNUTLS_NO_TICKETS);

	if (err)
		link->wire.session = NULL;
	if (!err)
		err = gnutls_priority_set(link->wire.session, router->priority);
	if (!err)
		err = gnutls_credentials_set(link->wire.session, GNUTLS_CRD_PSK,
					     link->peer
						     ? (void *)router->client
						     : (void *)router->server);
	if (!err && link->peer)
		err = gnutls_server_name_set(link->wire.session,
					     GNUTLS_NAME_DNS,
					     router->keys[0].name,
					     ROUTER_KEY_NAME_BYTES - 1);
	if (err) {
		link_fail(link, -ENOLINK, "TLS cannot start: %s",
			  gnutls_strerror(err));
		return;
	}
	gnutls_session_set_ptr(link->wire.session, link);
	tls_stream_begin(&link->wire, &linked, link->wire.session);
}

static bool is_wrong_key(const struct router_link *link, int err)
{
	gnutls_alert_description_t alert = gnutls_alert_get(link->wire.session);

	if (err == GNUTLS_E_FATAL_ALERT_RECEIVED)
		return alert == GNUTLS_A_ILLEGAL_PARAMETER ||
		       alert == GNUTLS_A_DECRYPT_ERROR ||
		       alert == GNUTLS_A_BAD_RECORD_MAC;
	return err == GNUTLS_E_RECEIVED_ILLEGAL_PARAMETER ||
	       err == GNUTLS_E_DECRYPTION_FAILED;
}

bool tls_prove(struct router_link *link)
{
	int err = tls_stream_shake(&link->wire);

	if (!err || !gnutls_error_is_fatal(err))
		return !err;
	if (is_wrong_key(link, err))
		link_fail(
			link, -PETAL_EAUTH,
			"it has another key: expected copies of one key file on both hosts");
	else
		link_fail(link, -ENOLINK,
			  "it does not speak as a router does: %s",
			  gnutls_strerror(err));
	gnutls_alert_send_appropriate(link->wire.session, err);
	return false;
}

void tls_seal(struct router_link *link, const void *bytes, size_t length)
{
	struct net_bytes plain = { .at = (uint8_t *)bytes, .end = length };
	int err = tls_stream_seal(&link->wire, &plain, SIZE_MAX);

	if (err)
		link_fail(link, -ENOLINK, "TLS has failed: %s",
			  gnutls_strerror(err));
}

/* Frames in clear may follow the record with the greeting, so that record is read alone. */
void tls_unseal(struct router_link *link)
{
	int err = tls_stream_unseal(&link->wire, &link->in,
				    link->state != LINK_UP);

	if (err && err != GNUTLS_E_AGAIN)
		link_fail(link, -ENOLINK,
			  "it has sent a damaged record of TLS: %s",
			  gnutls_strerror(err < 0 ? err : 0));
}

void tls_end(struct router_link *link)
{
	if (link->wire.session)
		gnutls_deinit(link->wire.session);
	link->wire.session = NULL;
}
