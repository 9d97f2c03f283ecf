/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The parts of petald and its front that the simulation leaves out: reports, key files, users, the
 * vault, the relay, HTTP, and the protocol of fabric/ring.h.
 */
#include "tests/sim/clients/os.h"

#include "fabric/daemon/serve/access.h"
#include "fabric/daemon/serve/audit.h"
#include "fabric/daemon/storage/journal.h"
#include "fabric/daemon/serve/keys.h"
#include "fabric/daemon/serve/mirrors.h"
#include "fabric/daemon/storage/pack_files.h"
#include "fabric/daemon/serve/status.h"
#include "fabric/daemon/serve/tunnel.h"
#include "fabric/daemon/serve/vault.h"
#include "fabric/program/below.h"
#include "fabric/program/program.h"
#include "fabric/front/actors.h"
#include "fabric/front/http.h"
#include "fabric/front/sqs/sqs.h"
#include "fabric/replica/core/clients.h"

#pragma GCC diagnostic ignored "-Wunused-parameter"

#define NEVER sim_fail(sim_current, "%s() is not simulated", __func__)

/* clang-format off */
json_t *daemon_status_json(struct daemon *d, const json_t *request, uint64_t asked_ns) { NEVER; }
json_t *daemon_status_node(const struct daemon *d) { NEVER; }
json_t *daemon_status_ring(struct daemon *d, struct daemon_ring *ring,
			   unsigned first_queue) { NEVER; }
json_t *daemon_status_times(const struct daemon *d, const struct daemon_ring *ring) { NEVER; }
void daemon_status_add_rings(struct daemon *d, const json_t *request, uint64_t asked_ns,
			     json_t *answer) { NEVER; }
void daemon_keys_tell(struct daemon *d, struct daemon_client *client) { NEVER; }
void daemon_keys_revoke(struct daemon *d, struct daemon_client *client,
			const json_t *request) { NEVER; }
void daemon_mirrors_report(struct daemon *d, struct daemon_client *client,
			   const json_t *request) { NEVER; }
void daemon_mirrors_forget(struct daemon *d, struct daemon_client *client,
			   const json_t *request) { NEVER; }
json_int_t daemon_mirrors_list_digest(const struct daemon *d) { NEVER; }
json_t *daemon_mirrors_digests(struct daemon *d, const json_t *request) { NEVER; }
struct daemon_swap *daemon_vault_create(struct daemon *d,
	void (*done)(struct replica *, const struct daemon_swap *, int)) { NEVER; }
bool daemon_journal_is_held(const struct daemon *d) { NEVER; }
OS_WRAP(int, petal_relay_run, const struct petal_relay_options *options, int calls_fd,
	int front_fd, struct petal_relay_counts *counts) { NEVER; }

int daemon_vault_seal(struct daemon *d, json_t *key) { return 0; }
void daemon_vault_unseal(struct daemon *d, json_t *key) {}
uint64_t daemon_vault_version(struct daemon *d) { return 0; }
void daemon_audit_request(struct daemon *d, const struct daemon_client *client,
			  const json_t *request) {}
void daemon_audit_answer(struct daemon *d, const struct daemon_client *client,
			 const json_t *answer) {}
void daemon_audit_refusal(struct daemon *d, struct daemon_client *client,
			  const json_t *request) { replica_clients_agree(&d->node, client); }
void daemon_vault_step(struct daemon *d) {}
void daemon_vault_close(struct daemon *d) {}
int daemon_access_open(const struct daemon *d, const char *path) { return 0; }
bool daemon_access_may(const struct daemon *d, int fd, char *ret_why, size_t room) { return true; }
int daemon_tunnel_way(struct daemon *d, uint32_t node, json_t *way, int *ret_fd, char *message,
		      size_t room) { return 0; }
bool cli_program_find(const char *folder, const char *name, char path[PATH_MAX]) { return true; }
void petal_below_settle(int parent, const int *kept, unsigned count) {}
int front_http_open(struct front *front, const struct front_parts *parts,
		    struct front_http **ret_http) { return 0; }
int front_actors_open(struct front *front, const struct front_parts *parts,
		      struct front_http *http) { return 0; }
int sqs_open(struct front *front, const struct front_parts *parts,
	     struct front_http *http) { return 0; }
/* clang-format on */

OS_WRAP(int, petal_keyring_load, struct petal_keyring *keyring,
	const struct petal_keyring_files *files, uint32_t self, const char *dir,
	char *ret_error)
{
	static const uint8_t key[PETAL_SEAL_KEY_BYTES] = { 1 };

	petal_keyring_init(keyring, self, key);
	return 0;
}
