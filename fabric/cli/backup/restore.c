/* SPDX-License-Identifier: Apache-2.0 */
/*
 * petal restore. For each ring, it writes the cut into memory of this host's petald, creates the
 * ring with the mark "restoring", and lets petald begin an epoch with the cut
 * (fabric/replica/admin/import.h). A queue of SQS gets its value in the store last.
 *
 * A second run deletes a ring that still has the mark. It recognizes the finished rings of the
 * first run by notes in the store, "restore/RING", which the end of a whole run removes.
 *
 * --replace checks the whole point, and reserves the name by "replace/RING", which stops the ring
 * (fabric/replica/epoch/intake.h). It backs that ring up into a second folder, and only then
 * deletes it. So at any moment each version is in the cluster or in a folder, with all that was
 * confirmed, and programs wait for the name instead of creating an empty ring.
 *
 * The first of a ring's shards is created first and finished last. Its mark keeps programs away
 * until all are whole, and its deletion takes the others with it.
 */
#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <signal.h>
#include <sodium.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fabric/cli/pipeline/address.h"
#include "fabric/cli/backup/catalog.h"
#include "fabric/cli/backup/fetch.h"
#include "fabric/cli/backup/needs.h"
#include "fabric/cli/common/contents.h"
#include "fabric/front/sqs/restored.h"
#include "fabric/front/store.h"
#include "fabric/program/ask.h"
#include "fabric/program/cli.h"
#include "fabric/program/option.h"
#include "fabric/program/size.h"
#include "fabric/config/ring_config.h"
#include "shm/clock.h"
#include "shm/error.h"

#define TRIES 5u /* for each ring, if failovers interrupt it */
#define PATIENCE_NS PETAL_S(30)
#define PAUSE_US 5000
#define KEYS_NS PETAL_S(3) /* until fronts have announced a changed key file */
#define EXPIRY_US \
	200000 /* without a further expired message, so that the count is complete */

struct restore {
	struct backup_keys keys;
	const char *folder, *dir, *as;
	uint64_t at_ms;
	bool accepts_loss, keeps_expired, replaces, is_confirmed;
	const char *save; /* the folder for replaced rings */
	struct petal_node node;
	/* The packs of the present ring: how many its point lacks, and the others. */
	json_int_t lost, packs;
	struct backup_needs needs;
	char former[PETAL_QUEUE_NAME_BYTES]; /* the stopped ring of an SQS queue, or "" */
	json_t *notes; /* keys of the store, to be removed at the end */
	char why[BACKUP_WHY_BYTES];
};

/* One ring, or one of its further shards. */
struct target {
	struct target *next; /* shard; or NULL */
	struct backup_chain chain;
	struct backup_head point;
	json_t *settings;
	const char *name; /* RING or sqs:QUEUE */
	char ring[PETAL_QUEUE_NAME_BYTES];
	char hash[2 * BACKUP_HASH_BYTES + 1]; /* of the point */
	char note_key[FRONT_STORE_KEY_MAX + 1];
	char reserve_key[FRONT_STORE_KEY_MAX + 1];
	bool may_replace;
	char queue_key[FRONT_STORE_KEY_MAX + 1]; /* "": it is no queue of SQS */
	uint64_t data_bytes;
};

static void usage(FILE *to)
{
	fputs("Usage: petal restore FOLDER [RING]... --key FILE [--at TIME] [--as NAME]\n"
	      "       petal restore FOLDER [RING]... --key FILE [--at TIME] --replace [--yes]\n"
	      "       petal restore --abandon RING\n\n"
	      "Creates rings from the files of petal backup. Run it on the host of a node.\n"
	      "A RING may be sqs:QUEUE. Without one, the command takes all. Only --replace\n"
	      "changes a ring that exists. It can be run again after a failure.\n\n"
	      "  --key FILE      key for which the backup is encrypted\n"
	      "  --signers FILE  lines of petal key --signer, whose signatures count, too\n"
	      "  --at TIME       the last point up to this time, such as 2027-01-31T12:00:00Z\n"
	      "                  (default: the last point; petal backup --list shows all)\n"
	      "  --as NAME       another name for the one RING\n"
	      "  --replace       roll back rings that exist, while their programs wait\n"
	      "  --yes           confirm that; without it, --replace names what would go\n"
	      "  --save FOLDER   where the replaced rings are backed up (default FOLDER.replaced)\n"
	      "  --abandon RING  give up an unfinished restore, and free the ring's name\n"
	      "  --keep-expired  let expiry times and delays go on from the point, as in SQS\n"
	      "  --accept-loss   continue without damaged or missing packs, and keys of SQS\n"
	      "  --dir DIR       directory of the node (default " CLI_DIR_DEFAULT
	      ")\n",
	      to);
}

static json_int_t number_of(const json_t *object, const char *key)
{
	return json_integer_value(json_object_get(object, key));
}

static int advise(struct restore *r, const char *advice)
{
	size_t length = strlen(r->why);

	snprintf(r->why + length, sizeof(r->why) - length, "; %s", advice);
	return -1;
}

/* Only the numbered files have no substitute. */
static int advise_other_point(struct restore *r)
{
	return advise(
		r,
		"give --at a time of petal backup --list that does not need this file");
}

/* Requests. */

static void say_wait(uint64_t begun_ns, bool *has_said, const char *why)
{
	if (!*has_said && petal_clock_now_ns() > begun_ns + PETAL_S(2)) {
		fprintf(stderr, "petal restore: waiting: %s\n", why);
		*has_said = true;
	}
	usleep(PAUSE_US);
}

/* Repeats a request that a new or a busy cluster refuses, and releases it. */
static int ask(struct restore *r, json_t *request, int *ret_fd,
	       json_t **ret_answer)
{
	uint64_t begun_ns = petal_clock_now_ns();
	json_t *answer = NULL;
	bool has_said = false;
	int err = -ENOMEM;

	while (request != NULL) {
		r->node.error[0] = '\0';
		err = petal_node_request(&r->node, request, ret_fd,
					 ret_fd != NULL, &answer);
		if ((err != -EAGAIN && err != -PETAL_ENOQUORUM &&
		     err != -EBUSY) ||
		    petal_clock_now_ns() > begun_ns + PATIENCE_NS)
			break;
		say_wait(begun_ns, &has_said, r->node.error);
	}
	json_decref(request);
	if (err == -EPIPE || err == -ECONNRESET)
		backup_fail(
			r->why,
			"the petald of '%s' has ended: start it, and restore again",
			r->dir);
	else if (err < 0)
		backup_fail(r->why, "%s",
			    r->node.error[0] != '\0' ? r->node.error
						     : petal_strerror(err));
	if (ret_answer != NULL)
		*ret_answer = err < 0 ? NULL : answer;
	else if (err == 0)
		json_decref(answer);
	return err;
}

/* *@ret_entry becomes NULL if the store lacks the key. */
static int get_entry(struct restore *r, const char *key, json_t **ret_entry)
{
	json_t *answer, *entry;
	int err = ask(
		r, json_pack("{s:s, s:s}", "op", "store-list", "prefix", key),
		NULL, &answer);

	entry = json_array_get(json_object_get(answer, "entries"), 0);
	*ret_entry = strcmp(cli_ask_text(entry, "key"), key) == 0
			     ? json_incref(entry)
			     : NULL;
	json_decref(answer);
	return err;
}

/* Afterwards, this node's registry has all changes that had ended anywhere. */
static int catch_up(struct restore *r)
{
	return ask(r, json_pack("{s:s}", "op", "store-sync"), NULL, NULL);
}

/* Releases @value; NULL deletes the key. */
static int set_value(struct restore *r, const char *key, json_t *value)
{
	json_t *entry;
	int err = get_entry(r, key, &entry);

	if (err == 0 && (value != NULL || entry != NULL))
		err = ask(r,
			  json_pack("{s:s, s:s, s:I, s:O*}", "op", "store-swap",
				    "key", key, "version",
				    number_of(entry, "version"), "value",
				    value),
			  NULL, NULL);
	json_decref(entry);
	json_decref(value);
	return err;
}

static int find_ring(struct restore *r, const char *name, json_t **ret_ring)
{
	uint64_t begun_ns = petal_clock_now_ns();
	bool has_said = false;
	json_t *answer;
	int err;

	while ((err = ask(r,
			  json_pack("{s:s, s:s, s:s}", "op", "rings", "only",
				    name, "name", name),
			  NULL, &answer)) == 0 &&
	       !json_is_true(json_object_get(answer, "complete")) &&
	       petal_clock_now_ns() < begun_ns + PATIENCE_NS) {
		json_decref(answer);
		say_wait(begun_ns, &has_said,
			 "the node does not know yet which rings there are");
	}
	*ret_ring = json_incref(
		json_array_get(json_object_get(answer, "rings"), 0));
	json_decref(answer);
	return err;
}

static int list_nodes(struct restore *r, json_t **ret_nodes)
{
	json_t *answer;
	int err = ask(r, json_pack("{s:s, s:s}", "op", "status", "only", ""),
		      NULL, &answer);

	*ret_nodes = json_incref(json_object_get(answer, "nodes"));
	json_decref(answer);
	return err;
}

/* Names. */

/* As sqs_queue_key() and sqs_queue_new(). A second run must find the same ring. */
static void name_queue(struct target *t, const char *queue)
{
	uint8_t hash[crypto_hash_sha256_BYTES];
	char hex[33], seed[sizeof(t->hash) + BACKUP_NAME_BYTES];

	crypto_hash_sha256(hash, (const uint8_t *)queue, strlen(queue));
	sodium_bin2hex(hex, sizeof(hex), hash, 16);
	if (snprintf(t->queue_key, sizeof(t->queue_key), "sqs/%s", queue) >=
	    (int)sizeof(t->queue_key))
		snprintf(t->queue_key, sizeof(t->queue_key), "sqs/%.20s#%s",
			 queue, hex);
	snprintf(seed, sizeof(seed), "%s%s", t->hash, queue);
	crypto_hash_sha256(hash, (const uint8_t *)seed, strlen(seed));
	snprintf(t->ring, sizeof(t->ring), "sqs-%.18s-%.8s", queue,
		 sodium_bin2hex(hex, sizeof(hex), hash, 4));
	if (strchr(t->ring, '.') != NULL)
		*strchr(t->ring, '.') = '-';
}

static void name_target(struct target *t)
{
	uint8_t hash[BACKUP_HASH_BYTES];

	backup_head_hash(&t->point, hash);
	sodium_bin2hex(t->hash, sizeof(t->hash), hash, sizeof(hash));
	if (strchr(t->name, ':') != NULL)
		name_queue(t, strchr(t->name, ':') + 1);
	else
		snprintf(t->ring, sizeof(t->ring), "%.31s", t->name);
	snprintf(t->note_key, sizeof(t->note_key), "restore/%s", t->ring);
	snprintf(t->reserve_key, sizeof(t->reserve_key), "replace/%s", t->ring);
	for (struct target *s = t; s->next != NULL; s = s->next) {
		petal_lanes_name(t->ring, backup_head_next_lane(&s->point),
				 s->next->ring);
		s->next->name = s->next->ring;
	}
}

/* The log. */

static bool is_queue(const struct target *t)
{
	return t->queue_key[0] != '\0';
}

static void warn_of_seals(const struct target *t)
{
	if (!is_queue(t) && strcmp(t->name, t->chain.name) != 0)
		fprintf(stderr,
			"petal restore: warning: %s has sealed messages, which consumers "
			"can only open in a ring with the name '%s'\n",
			t->name, t->chain.name);
}

static int stage(struct restore *r, const struct target *t, int *ret_fd)
{
	uint8_t *data;
	int fd = -1;
	int err = ask(r,
		      json_pack("{s:s, s:I}", "op", "restore-open",
				"data_bytes", (json_int_t)t->data_bytes),
		      &fd, NULL);

	if (err < 0)
		return err;
	data = mmap(NULL, t->data_bytes, PROT_READ | PROT_WRITE, MAP_SHARED, fd,
		    0);
	if (data == MAP_FAILED)
		err = backup_fail(r->why, "cannot map its memory: %s",
				  strerror(errno));
	else if (backup_chain_load(&t->chain, &t->point, data, t->data_bytes,
				   backup_progress, r->why) < 0)
		err = advise_other_point(r);
	if (err == 0 &&
	    !backup_needs_add_log(&r->needs, &t->point, data, t->data_bytes))
		err = backup_fail(r->why, "there is no memory");
	if (data != MAP_FAILED)
		munmap(data, t->data_bytes);
	*ret_fd = fd;
	return err;
}

/* Returns as backup_chain_pack(), but 1 for a bad pack whose loss the operator accepts. */
static int read_pack(struct restore *r, const struct target *t,
		     struct petal_pack_name name, uint8_t *to,
		     size_t *ret_length)
{
	int err = backup_chain_pack(&t->chain, &t->point, name, to, ret_length,
				    r->why);

	if (err >= 0)
		return err;
	if (!r->accepts_loss)
		return advise(r, "--accept-loss restores all other messages");
	fprintf(stderr, "petal restore: warning: %s\n", r->why);
	return 1;
}

/* The stage has room for one pack behind the log. With @id 0, the packs are only read. */
static int send_packs(struct restore *r, const struct target *t, json_int_t id,
		      int fd)
{
	struct petal_pack_name name = { 0 };
	struct petal_pack_list packs;
	int err = backup_chain_packs(&t->chain, &t->point, &packs, r->why);
	size_t length;
	uint8_t *to;

	r->lost = r->packs = 0;
	if (err < 0 || packs.count == 0)
		return err;
	to = mmap(NULL, PETAL_PACK_BYTES_MAX, PROT_READ | PROT_WRITE,
		  MAP_SHARED, fd, (off_t)t->data_bytes);
	if (to == MAP_FAILED)
		return backup_fail(r->why, "cannot map its memory: %s",
				   strerror(errno));
	while (err >= 0 && petal_pack_list_after(&packs, &name)) {
		err = read_pack(r, t, name, to, &length);
		r->lost += err > 0;
		if (err != 0)
			continue;
		backup_needs_add_pack(&r->needs, to, length);
		r->packs++;
		backup_progress(length);
		if (id == 0)
			continue;
		err = ask(r,
			  json_pack("{s:s, s:s, s:I, s:I, s:I, s:I}", "op",
				    "restore-pack", "name", t->ring, "ring", id,
				    "row", (json_int_t)name.row, "number",
				    (json_int_t)name.number, "bytes",
				    (json_int_t)length),
			  NULL, NULL);
	}
	munmap(to, PETAL_PACK_BYTES_MAX);
	if (err >= 0 && r->lost > 0 && id != 0)
		fprintf(stderr,
			"petal restore: warning: %s lacks %jd pack%s of up to 4 MiB: "
			"consumers and readers stop there until petal recover --accept-loss %s\n",
			t->name, (intmax_t)r->lost, r->lost == 1 ? "" : "s",
			t->ring);
	return err;
}

static int create(struct restore *r, const struct target *t, json_int_t *ret_id)
{
	json_t *request = json_pack("{s:s, s:s, s:b}", "op", "ring-create",
				    "name", t->ring, "restoring", 1);
	static const char *const keys[] = { "data_bytes", "queues",   "level",
					    "when_out",   "known_ms", "sparse",
					    "grows_to" };
	json_t *ring = NULL;
	int err;

	for (size_t i = 0; i < sizeof(keys) / sizeof(keys[0]); i++)
		json_object_set(request, keys[i],
				json_object_get(t->settings, keys[i]));
	err = ask(r, request, NULL, NULL);
	if (err == 0)
		err = find_ring(r, t->ring, &ring);
	*ret_id = number_of(ring, "id");
	json_decref(ring);
	return err;
}

/* The log moves on by one lap, so that it lies beyond the log of the empty ring. */
static int import(struct restore *r, const struct target *t, json_int_t id)
{
	const struct petal_record_cursor *to = &t->point.to;
	uint64_t trim_pos = t->point.trim_pos + t->data_bytes;
	uint64_t begun_ns = petal_clock_now_ns();
	bool has_said = false, is_done = false;
	const char *level = cli_ask_text(t->settings, "level");
	json_t *answer;
	uint64_t end_pos = to->pos + t->data_bytes;
	/* Other shards remember the epoch of a shard's sends, also if its log is empty by now. */
	json_int_t epoch = trim_pos == end_pos ? number_of(t->settings, "epoch")
					       : to->epoch;
	int err = 0;

	while (err == 0 && !is_done) {
		err = ask(
			r,
			json_pack(
				"{s:s, s:s, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:b}",
				"op", "restore-step", "name", t->ring, "ring",
				id, "trim", (json_int_t)trim_pos, "pos",
				(json_int_t)end_pos, "lsn", (json_int_t)to->lsn,
				"epoch", epoch, "crc", (json_int_t)to->crc,
				"lost", r->lost, "time_ms",
				(json_int_t)t->point.time_ms, "keep_expired",
				r->keeps_expired || is_queue(t)),
			NULL, &answer);
		is_done = json_is_true(json_object_get(answer, "done"));
		json_decref(answer);
		if (err == 0 && !is_done)
			say_wait(
				begun_ns, &has_said,
				strchr(level, '3') != NULL
					? "the ring's level needs all three members, "
					  "and one has yet to get it: see petal status"
					: "two members have yet to get the ring "
					  "onto their disks: see petal status");
	}
	return err;
}

/* Returns 1 if an earlier run has finished the ring, 0 if there is no ring now, or an error. */
static int clear_way(struct restore *r, const struct target *t)
{
	json_t *ring = NULL, *entry = NULL, *note;
	int err = catch_up(r);

	if (err == 0)
		err = find_ring(r, t->ring, &ring);
	if (err == 0)
		err = get_entry(r, t->note_key, &entry);
	note = json_object_get(entry, "value");
	if (err == 0 && json_object_get(ring, "restoring") != NULL) {
		err = ask(r,
			  json_pack("{s:s, s:s}", "op", "ring-delete", "name",
				    t->ring),
			  NULL, NULL);
		/* The primary may have finished the ring in the same moment. */
		err = err == -EEXIST ? -ESTALE : err;
	} else if (err == 0 && ring != NULL) {
		err = number_of(note, "id") == number_of(ring, "id") &&
				      strcmp(cli_ask_text(note, "point"),
					     t->hash) == 0
			      ? 1
			      : -EEXIST;
	}
	json_decref(ring);
	json_decref(entry);
	return err;
}

/* Keys. */

/* Stores the key of this name if the backup has it, and replaces the name by that of @wrapper. */
static int install_key(struct restore *r, const struct target *t,
		       const uint8_t *wrapper,
		       char name[SQS_RESTORED_NAME_BYTES])
{
	char entry[FRONT_STORE_KEY_MAX + 1], found[SQS_RESTORED_NAME_BYTES];
	uint8_t key[PETAL_SEAL_KEY_BYTES];
	const json_t *hex;
	size_t i;

	json_array_foreach (json_object_get(t->settings, "sqs_keys"), i, hex) {
		if (!sqs_restored_bytes(hex, key, sizeof(key)) ||
		    sodium_memcmp(key, wrapper, sizeof(key)) == 0)
			continue;
		sqs_restored_name(key, found);
		if (strcmp(found, name) != 0)
			continue;
		snprintf(entry, sizeof(entry), SQS_RESTORED_PREFIX "%s", name);
		sqs_restored_name(wrapper, name);
		return set_value(r, entry, sqs_restored_wrap(wrapper, key));
	}
	return 0;
}

static int install_keys(struct restore *r, const struct target *t)
{
	uint8_t wrapper[PETAL_SEAL_KEY_BYTES];
	json_t *answer;
	int err = ask(r,
		      json_pack("{s:s, s:s, s:b}", "op", "store-list", "prefix",
				SQS_RESTORED_PREFIX, "for_backup", 1),
		      NULL, &answer);
	bool has_wrapper = sqs_restored_bytes(
		json_array_get(json_object_get(answer, "sqs_keys"), 0), wrapper,
		sizeof(wrapper));

	for (unsigned n = 0; has_wrapper && err == 0 && n < r->needs.key_count;
	     n++)
		err = install_key(r, t, wrapper, r->needs.keys[n]);
	json_decref(answer);
	return err;
}

/* Returns 0, or 1 with the names of a node and of a key that it lacks. */
static int find_lacked_key(struct restore *r, const json_t *nodes,
			   const char **ret_node, const char **ret_key)
{
	char key[FRONT_STORE_KEY_MAX + 1];
	const json_t *node;
	json_t *entry;
	size_t i;
	int err = 0;

	json_array_foreach (nodes, i, node) {
		const char *has;

		if (err != 0 || !json_is_true(json_object_get(node, "up")) ||
		    cli_ask_text(node, "clients")[0] == '\0')
			continue;
		snprintf(key, sizeof(key), "seal/%d",
			 (int)number_of(node, "node"));
		err = get_entry(r, key, &entry);
		has = cli_ask_text(json_object_get(entry, "value"), "keys");
		for (unsigned n = 0; err == 0 && n < r->needs.key_count; n++) {
			*ret_node = cli_ask_text(node, "name");
			*ret_key = r->needs.keys[n];
			err = strstr(has, *ret_key) == NULL;
		}
		json_decref(entry);
	}
	return err;
}

/* A receive counts even if the front cannot decrypt the message, so all fronts need the keys. */
static int check_keys(struct restore *r)
{
	uint64_t end_ns = petal_clock_now_ns() + KEYS_NS;
	const char *node = "", *key = "";
	json_t *nodes;
	int err = list_nodes(r, &nodes);

	while (err == 0 && (err = find_lacked_key(r, nodes, &node, &key)) > 0 &&
	       petal_clock_now_ns() < end_ns) {
		usleep(20 * PAUSE_US);
		err = 0;
	}
	if (err > 0)
		err = backup_fail(
			r->why,
			"its messages need the key %s, which node %s lacks: give all nodes the "
			"same file sqs_key, append the old cluster's file to it if the backup "
			"is older than 0.6.0, or give --accept-loss",
			key, node);
	json_decref(nodes);
	return err;
}

/* Replacing. */

static int check_cluster(struct restore *r)
{
	json_t *spill = NULL;
	int err = 0;

	if (r->packs > 0)
		err = ask(r, json_pack("{s:s}", "op", "spill"), NULL, &spill);
	if (json_is_false(json_object_get(spill, "on")))
		err = backup_fail(
			r->why,
			"it has a backlog on disk, which needs petal spill on");
	json_decref(spill);
	return err;
}

/* A backup takes the signals of its process, so it gets one of its own. */
static int save(struct restore *r, const struct target *t)
{
	const struct backup_order order = {
		.keys = &r->keys,
		.folder = r->save,
		.dirs = r->dir,
		.names = json_pack("[s]", t->name),
		.timeout_ns = PATIENCE_NS,
	};
	const pid_t parent = getpid();
	int status = 1;
	pid_t child;

	printf("%s: saving the present version in '%s'\n", t->name, r->save);
	fflush(stdout);
	child = fork();
	if (child == 0) {
		prctl(PR_SET_PDEATHSIG, SIGKILL);
		if (getppid() == parent)
			status = backup_fetch_locked(&order);
		fflush(stdout);
		_exit(status);
	}
	json_decref(order.names);
	if (child < 0 || waitpid(child, &status, 0) < 0 || status != 0)
		return backup_fail(
			r->why,
			"its present version cannot be saved in '%s', so nothing has changed: "
			"give --save another folder, or delete the ring first",
			r->save);
	return 0;
}

/* Without @is_on, a failure keeps the sentence of the earlier one. */
static int reserve(struct restore *r, const char *ring, bool is_on)
{
	char key[FRONT_STORE_KEY_MAX + 1], why[BACKUP_WHY_BYTES];
	int err;

	strcpy(why, r->why);
	snprintf(key, sizeof(key), "replace/%s", ring);
	err = set_value(r, key, is_on ? json_object() : NULL);
	if (!is_on)
		strcpy(r->why, why);
	return err;
}

/* Waits until the primaries of all shards have stopped, and a backup would get all records. */
static int await_stop(struct restore *r, const char *ring)
{
	uint64_t begun_ns = petal_clock_now_ns();
	char shard[PETAL_QUEUE_NAME_BYTES];
	bool has_said = false;
	json_int_t lane = 0;

	while (petal_clock_now_ns() < begun_ns + PATIENCE_NS) {
		json_t *led;
		bool is_stopped;

		petal_lanes_name(ring, (unsigned)lane, shard);
		ask(r, json_pack("{s:s, s:s}", "op", "ring-of", "name", shard),
		    NULL, &led);
		is_stopped = json_is_true(json_object_get(led, "stopped"));
		if (is_stopped)
			lane = json_integer_value(json_array_get(
				json_object_get(led, "lanes"), 1));
		json_decref(led);
		if (is_stopped && lane % PETAL_LANES == 0)
			return 0;
		if (!is_stopped)
			say_wait(begun_ns, &has_said,
				 "the present ring has yet to stop");
	}
	return backup_fail(
		r->why,
		"its puts cannot be stopped, so nothing has changed: that needs an open "
		"ring whose primary has 0.6.0 or later; or delete the ring first");
}

static int stop_and_save(struct restore *r, const struct target *t)
{
	json_t *entry = NULL;
	int err = is_queue(t) ? get_entry(r, t->queue_key, &entry) : 0;
	const char *ring =
		cli_ask_text(json_object_get(entry, "value"), "ring");

	if (ring[0] == '\0' || strcmp(ring, t->ring) == 0)
		ring = t->ring;
	else
		snprintf(r->former, sizeof(r->former), "%s", ring);
	if (err == 0)
		err = reserve(r, ring, true);
	if (err == 0) {
		fprintf(stderr,
			"petal restore: ring '%s' stops until it is replaced; after an "
			"interruption, repeat the command, or use --abandon %s\n",
			ring, ring);
		err = await_stop(r, ring);
	}
	if (err == 0)
		err = save(r, t);
	if (err < 0)
		reserve(r, ring, false);
	json_decref(entry);
	return err;
}

static int delete_ring(struct restore *r, const char *ring)
{
	return ask(r,
		   json_pack("{s:s, s:s, s:b, s:b}", "op", "ring-delete",
			     "name", ring, "force", 1, "discard", 1),
		   NULL, NULL);
}

/* A front that has yet to learn of the queue's new ring must not put into the former one. */
static int release_former(struct restore *r, int outcome)
{
	int err = outcome < 0 ? 0 : delete_ring(r, r->former);

	if (err == 0 || err == -ENOENT)
		err = reserve(r, r->former, false);
	r->former[0] = '\0';
	return outcome < 0 ? outcome : err;
}

/* Makes all checks that can be made before the ring changes. */
static int prepare(struct restore *r, const struct target *t, int fd,
		   bool replaces)
{
	bool is_sealed = backup_catalog_is_sealed(t->settings);
	int err = replaces || is_sealed ? send_packs(r, t, 0, fd) : 0;

	if (err >= 0 && is_sealed)
		err = install_keys(r, t);
	if (err >= 0 && is_sealed && !r->accepts_loss && r->needs.key_count > 0)
		err = check_keys(r);
	if (err >= 0 && replaces)
		err = check_cluster(r);
	if (err >= 0 && replaces)
		err = stop_and_save(r, t);
	return err < 0 ? err : 0;
}

/* With @creates false, it only checks that the shards behind @t can be restored. */
static int restore_shards(struct restore *r, const struct target *t,
			  bool creates)
{
	int err = 0;

	while (err >= 0 && (t = t->next) != NULL) {
		json_int_t id = 0;
		int fd = -1;

		err = stage(r, t, &fd);
		if (err == 0 && creates)
			err = create(r, t, &id);
		if (err == 0)
			err = send_packs(r, t, id, fd);
		if (fd >= 0)
			close(fd);
		if (err >= 0)
			err = creates ? import(r, t, id) : check_cluster(r);
	}
	return err;
}

/* @has_other: the queue of SQS exists, with another ring */
static int restore_ring(struct restore *r, const struct target *t,
			bool has_other)
{
	json_int_t id = 0;
	int err = clear_way(r, t), fd = -1;
	bool exists = t->may_replace && (err == -EEXIST || err == 1);

	if (err != 0 && !exists)
		return err;
	r->needs = (struct backup_needs){ 0 };
	err = exists ? restore_shards(r, t, false) : 0;
	if (err == 0)
		err = stage(r, t, &fd);
	if (err == 0)
		err = prepare(r, t, fd, exists || has_other);
	if (err == 0 && exists)
		err = delete_ring(r, t->ring);
	if (err == 0)
		err = create(r, t, &id);
	if (err == 0)
		err = set_value(r, t->note_key,
				json_pack("{s:I, s:s}", "id", id, "point",
					  t->hash));
	/* The node has only one stage. */
	if (err == 0 && t->next != NULL) {
		close(fd);
		fd = -1;
		err = restore_shards(r, t, true);
		if (err == 0)
			err = stage(r, t, &fd);
	}
	if (err == 0)
		err = send_packs(r, t, id, fd);
	if (fd >= 0)
		close(fd);
	if (err >= 0 && r->needs.has_sealed)
		warn_of_seals(t);
	if (err >= 0)
		err = import(r, t, id);
	/* Half a ring is of no use, and its packs could stop the producers of other rings. */
	if (err < 0 && err != -ESTALE && err != -PETAL_EUNKNOWN && id != 0) {
		char why[BACKUP_WHY_BYTES];

		strcpy(why, r->why);
		clear_way(r, t);
		strcpy(r->why, why);
	}
	return err;
}

/* Returns 0 if the store lacks the queue, 1 if an earlier run has added it, or an error. */
static int look_at_queue(struct restore *r, const struct target *t)
{
	json_t *entry = NULL;
	int err = catch_up(r);

	if (err == 0)
		err = get_entry(r, t->queue_key, &entry);
	if (entry != NULL)
		err = strcmp(cli_ask_text(json_object_get(entry, "value"),
					  "ring"),
			     t->ring) == 0
			      ? 1
			      : -EEXIST;
	if (t->may_replace &&
	    sqs_restored_is_sealed(json_object_get(entry, "value")) &&
	    !sqs_restored_is_sealed(json_object_get(t->settings, "sqs"))) {
		backup_fail(
			r->why,
			"the queue is encrypted now, but was not at that point: "
			"first set SqsManagedSseEnabled to false, or use --as");
		err = -ENOKEY;
	}
	json_decref(entry);
	return err;
}

/* One change of the store replaces a queue. The fronts then delete its former ring. */
static int add_queue(struct restore *r, const struct target *t)
{
	json_t *value = json_object_get(t->settings, "sqs"), *entry = NULL;
	int err = t->may_replace ? get_entry(r, t->queue_key, &entry) : 0;
	json_t *old = json_object_get(entry, "value"), *gone = json_array();

	json_array_extend(gone, json_object_get(old, "gone"));
	if (json_object_get(old, "ring") != NULL)
		json_array_append(gone, json_object_get(old, "ring"));
	for (size_t i = json_array_size(gone); i-- > 0;) {
		if (json_is_string(json_array_get(gone, i)) &&
		    strcmp(json_string_value(json_array_get(gone, i)),
			   t->ring) == 0)
			json_array_remove(gone, i);
	}
	if (json_array_size(gone) > 0)
		json_object_set(value, "gone", gone);
	json_object_set_new(value, "name",
			    json_string(strchr(t->name, ':') + 1));
	json_object_set_new(value, "ring", json_string(t->ring));
	if (err == 0)
		err = ask(r,
			  json_pack("{s:s, s:s, s:I, s:O}", "op", "store-swap",
				    "key", t->queue_key, "version",
				    number_of(entry, "version"), "value",
				    value),
			  NULL, NULL);
	json_decref(gone);
	json_decref(entry);
	return err;
}

static bool is_reserved(struct restore *r, const struct target *t)
{
	char why[BACKUP_WHY_BYTES];
	json_t *entry;

	strcpy(why, r->why);
	get_entry(r, t->reserve_key, &entry);
	strcpy(r->why, why);
	json_decref(entry);
	return entry != NULL;
}

static int restore_target(struct restore *r, const struct target *t)
{
	int has_queue = is_queue(t) ? look_at_queue(r, t) : 1;
	bool has_other = has_queue == -EEXIST && t->may_replace;
	int err = has_queue < 0 && !has_other ? has_queue : -ESTALE;

	for (unsigned n = 0;
	     n < TRIES && (err == -ESTALE || err == -PETAL_EUNKNOWN); n++)
		err = restore_ring(r, t, has_other);
	if (err >= 0 && is_queue(t) && (has_queue == 0 || t->may_replace))
		err = add_queue(r, t);
	if (r->former[0] != '\0')
		err = release_former(r, err);
	if (err >= 0)
		return set_value(r, t->reserve_key, NULL);
	if (err == -EEXIST)
		backup_fail(r->why,
			    "it exists already: roll it back with "
			    "--replace, or give another name with --as");
	else if (is_reserved(r, t))
		advise(r,
		       "its programs wait for another restore, or petal restore --abandon");
	return err;
}

/* Reports. */

static void open_survey(struct restore *r, struct cli_survey *survey)
{
	cli_survey_init(survey, r->dir, PATIENCE_NS);
	survey->node = r->node;
}

static json_int_t count_expired(struct restore *r, const struct target *t)
{
	struct cli_survey survey;
	json_int_t count = 0;
	json_t *led, *queue;
	size_t i;

	open_survey(r, &survey);
	for (; t != NULL; t = t->next) {
		led = cli_survey_ring(&survey, t->ring,
				      petal_clock_now_ns() + PATIENCE_NS);
		json_array_foreach (json_object_get(led, "queues"), i, queue)
			count += number_of(queue, "lapsed");
		json_decref(led);
	}
	r->node = survey.node;
	return count;
}

static void warn_of_expiry(struct restore *r, const struct target *t)
{
	uint64_t end_ns = petal_clock_now_ns() + PATIENCE_NS;
	json_int_t count = -1, before;

	do {
		before = count;
		usleep(EXPIRY_US);
		count = count_expired(r, t);
	} while (count != before && petal_clock_now_ns() < end_ns);
	if (count > 0 || r->needs.packs_expire)
		fprintf(stderr,
			"petal restore: warning: %s has dropped %jd "
			"message%s whose expiry time has passed%s; "
			"--keep-expired keeps them\n",
			t->name, (intmax_t)count, count == 1 ? "" : "s",
			r->needs.packs_expire
				? ", and drops such messages on disk as it reaches them"
				: "");
}

static void report(struct restore *r, const struct target *t)
{
	char time[BACKUP_TIME_BYTES], text[CLI_SIZE_BYTES];
	uint64_t bytes = 0;
	unsigned count = 0;

	for (const struct target *s = t; s != NULL; s = s->next, count++) {
		struct backup_size size = { 0 };

		backup_chain_size(&s->chain, &s->point, &size, r->why);
		bytes += size.bytes;
	}
	printf("%s: restored to %s, %s", t->name,
	       backup_time_text(t->point.time_ms, time),
	       cli_size_text((int64_t)bytes, text));
	if (count > 1)
		printf(" in %u shards", count);
	putchar('\n');
	fflush(stdout);
	if ((r->needs.log_expires || r->needs.packs_expire) &&
	    !r->keeps_expired && !is_queue(t))
		warn_of_expiry(r, t);
}

/* Names what --replace would discard. Returns whether there is such a ring. */
static bool say_loss(struct restore *r, const struct target *t)
{
	json_t *entry = NULL, *ring = NULL;
	char time[BACKUP_TIME_BYTES], text[PETAL_CONTENTS_TEXT_BYTES];
	struct petal_contents contents;
	struct cli_survey survey;
	const char *name = t->ring;
	int err = catch_up(r);
	bool exists;

	if (err == 0 && is_queue(t)) {
		err = get_entry(r, t->queue_key, &entry);
		name = cli_ask_text(json_object_get(entry, "value"), "ring");
	}
	if (err == 0 && name[0] != '\0')
		err = find_ring(r, name, &ring);
	exists = ring != NULL && json_object_get(ring, "restoring") == NULL;
	open_survey(r, &survey);
	if (exists && cli_contents_count(&survey, name, &contents) == 0 &&
	    !petal_contents_is_empty(&contents))
		fprintf(stderr, "petal restore: %s\n",
			petal_contents_text(&contents, "ring", name, text));
	r->node = survey.node;
	if (err < 0)
		fprintf(stderr, "petal restore: %s\n", r->why);
	else if (exists)
		fprintf(stderr,
			"petal restore: --yes saves %s in '%s', and "
			"replaces all of it by the point %s\n",
			t->name, r->save,
			backup_time_text(t->point.time_ms, time));
	json_decref(entry);
	json_decref(ring);
	return exists || err < 0;
}

static int read_settings(struct restore *r, struct target *t)
{
	struct petal_ring_config config = { 0 };
	struct backup_head head;
	uint8_t *body;

	if (backup_chain_read(&t->chain, t->point.number, &head, &body,
			      r->why) < 0)
		return advise_other_point(r);
	free(body);
	t->settings = backup_chain_settings(&t->chain, &t->point, r->why);
	if (t->settings == NULL)
		return -1;
	if (petal_ring_config_shape(t->settings, &config) < 0 ||
	    (strchr(t->chain.name, ':') != NULL &&
	     !json_is_object(json_object_get(t->settings, "sqs"))))
		return backup_fail(r->why,
				   "the settings in its backup are not valid");
	t->data_bytes = config.data_bytes;
	return 0;
}

/* Adds the further shards of a ring's point. */
static int find_shards(struct restore *r, struct target *ring)
{
	unsigned first;

	if (backup_head_next_lane(&ring->point) != 0 &&
	    strlen(ring->name) > PETAL_LANES_RING_MAX)
		return backup_fail(
			r->why,
			"it has shards, so its name may have at most %u characters",
			PETAL_LANES_RING_MAX);
	for (struct target *t = ring;
	     (first = backup_head_next_lane(&t->point)) != 0;) {
		t = t->next = calloc(1, sizeof(*t));
		if (t == NULL)
			return backup_fail(r->why, "there is no memory");
		if (backup_chain_scan_shard(&t->chain, &ring->chain, first,
					    r->why) < 0)
			return -1;
		if (backup_chain_find_part(&t->chain, ring->point.time_ms,
					   &t->point, r->why) < 0)
			return advise_other_point(r);
		if (read_settings(r, t) < 0)
			return -1;
	}
	return 0;
}

/* Returns 0; 1 if a ring that nobody has named is left out; or -1. */
static int choose_point(struct restore *r, struct target *t, const char *name,
			bool is_named)
{
	char time[BACKUP_TIME_BYTES];

	if (backup_chain_scan(&t->chain, &r->keys, r->folder, name, r->why) < 0)
		return -1;
	if (backup_chain_find(&t->chain, r->at_ms,
			      BACKUP_POINT | (is_named ? 0 : BACKUP_GONE),
			      &t->point, r->why) < 0)
		return backup_head_is_whole(&t->point) ? -1
						       : advise_other_point(r);
	if (!is_named && t->chain.last == 0)
		return 1;
	if (t->point.number == 0 && (is_named || r->at_ms == UINT64_MAX))
		return backup_fail(
			r->why, "'%s' has no finished backup of it%s",
			r->folder,
			r->at_ms == UINT64_MAX ? "" : " up to that time");
	if (t->point.number == 0 || (t->point.flags & BACKUP_GONE) != 0) {
		if (t->point.number == 0)
			printf("%s: left out, because it has no point up to that time\n",
			       name);
		else
			printf("%s: left out, because it was gone at %s; name it to restore it\n",
			       name, backup_time_text(t->point.time_ms, time));
		return 1;
	}
	return read_settings(r, t) < 0 ? -1 : find_shards(r, t);
}

static bool has_name(const json_t *names, const char *name)
{
	for (size_t i = 0; i < json_array_size(names); i++) {
		if (strcmp(json_string_value(json_array_get(names, i)), name) ==
		    0)
			return true;
	}
	return false;
}

static void free_target(struct target *t)
{
	if (t->next != NULL)
		free_target(t->next);
	free(t->next);
	json_decref(t->settings);
	backup_chain_fini(&t->chain);
}

/* Returns whether --replace needs --yes. Errors are left to the restore itself. */
static bool ask_to_confirm(struct restore *r, const json_t *names,
			   bool is_named)
{
	const json_t *name;
	bool any = false;
	size_t i;

	json_array_foreach (names, i, name) {
		struct target t = { .name = r->as != NULL
						    ? r->as
						    : json_string_value(name) };

		if (choose_point(r, &t, json_string_value(name), is_named) ==
		    0) {
			name_target(&t);
			any |= say_loss(r, &t);
		}
		free_target(&t);
	}
	return any;
}

/* A queue of SQS brings its queue of dead letters along, unless the cluster has that. */
static int restore_all(struct restore *r, json_t *names, bool is_named)
{
	char dead[BACKUP_NAME_BYTES];
	size_t given = json_array_size(names);
	unsigned done = 0, failed = 0;

	for (size_t i = 0; i < json_array_size(names); i++) {
		const char *name = json_string_value(json_array_get(names, i));
		struct target t = {
			.name = i == 0 && r->as != NULL ? r->as : name,
			.may_replace = r->is_confirmed && i < given
		};
		int err = choose_point(r, &t, name, is_named && i < given);

		if (err == 0) {
			name_target(&t);
			err = restore_target(r, &t);
		}
		if (err == 0) {
			report(r, &t);
			json_array_append_new(r->notes,
					      json_string(t.note_key));
			if (backup_catalog_dead(t.settings, dead) &&
			    !has_name(names, dead))
				json_array_append_new(names, json_string(dead));
			done++;
		} else if (err < 0 && (i < given || err != -EEXIST)) {
			fprintf(stderr,
				"petal restore: cannot restore %s: %s\n",
				t.name, r->why);
			failed++;
		}
		free_target(&t);
	}
	if (done + failed == 0)
		fprintf(stderr,
			"petal restore: '%s' has no backup to restore\n",
			r->folder);
	for (size_t i = 0; failed == 0 && i < json_array_size(r->notes); i++)
		set_value(r, json_string_value(json_array_get(r->notes, i)),
			  NULL);
	return failed > 0 || done == 0;
}

static int misuse(const char *sentence)
{
	fprintf(stderr, "petal restore: %s\n", sentence);
	return 2;
}

static bool is_same_kind(const char *name, const char *other)
{
	return (strchr(name, ':') == NULL) == (strchr(other, ':') == NULL) &&
	       (strchr(name, '.') == NULL) == (strchr(other, '.') == NULL);
}

static int run(struct restore *r, json_t *names, const char *key,
	       const char *signers)
{
	bool is_named = json_array_size(names) > 0;
	int code = 1;

	names = is_named ? json_incref(names)
			 : backup_chain_names(r->folder, r->why);
	if (names == NULL ||
	    backup_keys_load(&r->keys, key, signers, NULL, r->why) < 0) {
		fprintf(stderr, "petal restore: %s\n", r->why);
	} else if (cli_ask_attach(r->dir, &r->node) == 0) {
		r->notes = json_array();
		if (!r->replaces || r->is_confirmed ||
		    !ask_to_confirm(r, names, is_named))
			code = restore_all(r, names, is_named);
		json_decref(r->notes);
		petal_node_detach(&r->node);
	}
	sodium_memzero(&r->keys, sizeof(r->keys));
	json_decref(names);
	return code;
}

static int abandon(struct restore *r, const char *name)
{
	struct target t = { .name = name };
	int err;

	if (strchr(name, ':') != NULL || !backup_is_name(name))
		return misuse("expected --abandon with the name of a ring");
	err = cli_address_find_node(&r->dir, name);
	if (err != 0)
		return err;
	if (cli_ask_attach(r->dir, &r->node) != 0)
		return 1;
	name_target(&t);
	err = clear_way(r, &t);
	if (err >= 0 || err == -EEXIST)
		err = set_value(r, t.reserve_key, NULL);
	if (err == 0)
		printf("%s: no restore holds this name any more\n", name);
	else
		fprintf(stderr, "petal restore: %s\n", r->why);
	petal_node_detach(&r->node);
	return err != 0;
}

/* It lies beside the backup, whose last point must not become the replaced version. */
static const char *name_save(const char *folder)
{
	static char path[PATH_MAX + sizeof(".replaced")];

	if (realpath(folder, path) == NULL)
		snprintf(path, PATH_MAX, "%s", folder);
	return strcat(path, ".replaced");
}

static bool is_same_folder(const char *a, const char *b)
{
	struct stat one, other;

	return stat(a, &one) == 0 && stat(b, &other) == 0 &&
	       one.st_dev == other.st_dev && one.st_ino == other.st_ino;
}

int cli_restore(int argc, char **argv)
{
	static struct restore r = { .at_ms = UINT64_MAX };
	const char *key = NULL, *signers = NULL, *at = NULL, *abandoned = NULL;
	const struct cli_option options[] = {
		{ "key", .text = &key },
		{ "signers", .text = &signers },
		{ "at", .text = &at },
		{ "as", .text = &r.as },
		{ "dir", .text = &r.dir },
		{ "accept-loss", .flag = &r.accepts_loss },
		{ "keep-expired", .flag = &r.keeps_expired },
		{ "replace", .flag = &r.replaces },
		{ "yes", .flag = &r.is_confirmed },
		{ "save", .text = &r.save },
		{ "abandon", .text = &abandoned },
		{ 0 },
	};
	int code = cli_option_read(argc, argv, options, usage);
	json_t *names;

	if (code >= 0)
		return code;
	if (abandoned != NULL && (optind < argc || r.replaces))
		return misuse(
			"--abandon takes only the ring's name, and --dir");
	if (abandoned != NULL)
		return abandon(&r, abandoned);
	if (!r.replaces && (r.is_confirmed || r.save != NULL))
		return misuse("--yes and --save need --replace");
	if (optind == argc || key == NULL)
		return misuse(
			"expected the FOLDER of a backup, and --key FILE");
	if (at != NULL && !backup_time_parse(at, &r.at_ms))
		return misuse(
			"expected --at to be a time such as 2027-01-31T12:00:00Z, "
			"with an offset such as +09:00 for the Z, or without it for local time");
	if (r.as != NULL && (argc - optind != 2 || !backup_is_name(r.as) ||
			     !is_same_kind(r.as, argv[optind + 1])))
		return misuse("expected one RING, and --as with a name of the "
			      "same kind: NAME, sqs:NAME or sqs:NAME.fifo");
	code = cli_address_find_node(&r.dir, argv[optind + 1]);
	if (code != 0)
		return code;
	r.folder = argv[optind];
	if (r.save == NULL)
		r.save = name_save(r.folder);
	if (is_same_folder(r.save, r.folder))
		return misuse(
			"expected --save to be another folder than the backup");
	names = backup_read_names(argc - optind - 1, argv + optind + 1);
	code = names == NULL ? 2 : run(&r, names, key, signers);
	json_decref(names);
	return code;
}
