/* SPDX-License-Identifier: Apache-2.0 */
/* petal backup: the command line, and the listing, verifying and pruning of a folder. */
#include <getopt.h>
#include <inttypes.h>
#include <sodium.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "fabric/cli/pipeline/address.h"
#include "fabric/cli/backup/fetch.h"
#include "fabric/cli/backup/prune.h"
#include "fabric/program/ask.h"
#include "fabric/program/cli.h"
#include "fabric/program/option.h"
#include "fabric/program/patience.h"
#include "fabric/program/size.h"
#include "shm/clock.h"
#include "shm/duration.h"
#include "shm/error.h"

#define SCHEME "petal://"
#define BAD_MAX 100000 /* entries that a list skips */
#define MIRROR_BYTES 51u
#define MIRROR_LETTERS \
	"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.:"

static void usage(FILE *to)
{
	fputs("Usage: petal backup FOLDER [RING]... --key FILE [--to FILE] [--full] [--follow]\n"
	      "       petal backup FOLDER [RING]... --verify|--list|--prune TIME --signers FILE\n"
	      "       petal backup --forget NAME [--dir DIR]\n\n"
	      "Adds a consistent, encrypted and signed copy of running rings to FOLDER.\n"
	      "A RING may be sqs:QUEUE. Without one, the command takes all.\n\n"
	      "  --key FILE        key of petal key that signs the files, and can read them\n"
	      "  --to FILE         encrypt for this line of petal key --signer instead\n"
	      "  --full            copy all records, and each pack that is damaged in FOLDER\n"
	      "  --timeout-s N     timeout for a ring that makes no progress (default 60)\n"
	      "  --follow          keep copying, as a mirror, and show the lag\n"
	      "  --interval-ms MS  time between the points of a mirror (default 250)\n"
	      "  --metrics FILE    write the times of the last points, for Prometheus\n"
	      "  --name NAME       the mirror's name in petal status (default HOST:FOLDER)\n"
	      "  --forget NAME     remove a stopped mirror from petal status\n"
	      "  --verify          check all files of FOLDER\n"
	      "  --list            show the points to which petal restore can return\n"
	      "  --prune TIME      delete what only older points need; TIME may be an age, as 30d\n"
	      "  --signers FILE    lines of petal key --signer, whose signatures count, too\n"
	      "  --url URL         fronts of the cluster, "
	      "as petal://HOST,... (default $PETAL_URL)\n"
	      "  --dir DIR,...     or another address, as for petal status\n",
	      to);
}

/* Returns as backup_chain_verify(), for the further shards of a ring. */
static int verify_shards(const struct backup_chain *ring,
			 const struct backup_head *point, char *why)
{
	int lost = backup_chain_check_parts(ring, point, why);

	for (unsigned first = 1; lost >= 0 && first < PETAL_LANES; first++) {
		struct backup_chain shard;
		struct backup_head last;
		int more = backup_chain_scan_shard(&shard, ring, first, why);

		if (more == 0)
			more = backup_chain_find(&shard, UINT64_MAX,
						 BACKUP_POINT, &last, why);
		if (more == 0 && last.number != 0)
			more = backup_chain_verify(&shard, backup_progress,
						   &last, why);
		if (more < 0)
			lost = -1;
		else if (last.time_ms >= point->time_ms)
			lost += more;
		backup_chain_fini(&shard);
	}
	return lost;
}

static int verify(const struct backup_order *order,
		  const struct backup_chain *chain, char *why)
{
	char time[BACKUP_TIME_BYTES];
	struct backup_head point;
	int lost = backup_chain_verify(chain, backup_progress, &point, why);
	int more = lost < 0 ? 0 : verify_shards(chain, &point, why);

	(void)order;
	if (lost < 0 || more < 0) {
		size_t length = strlen(why);

		snprintf(
			why + length, BACKUP_WHY_BYTES - length, "%s",
			backup_chain_is_usable(chain, backup_progress)
				? "; the last point is intact"
				: "; petal backup --full adds an intact point");
		return -1;
	}
	lost += more;
	printf("%s: files %" PRIu64 " to %" PRIu64
	       "%s are intact; last point %s\n",
	       chain->name, chain->first,
	       backup_index_file(chain->index, chain->last),
	       backup_head_next_lane(&point) != 0
		       ? ", and those of its other shards,"
		       : "",
	       backup_time_text(point.time_ms, time));
	return lost == 0
		       ? 0
		       : backup_fail(
				 why,
				 "%s: the last point lacks %d pack%s that the cluster "
				 "had lost: see the files *.lost.petal",
				 chain->name, lost, lost == 1 ? "" : "s");
}

/* The oldest file that a point needs, among the @count files that begin at these positions. */
static size_t find_base(const uint64_t *from, size_t count, uint64_t trim_pos)
{
	size_t low = 0, high = count;

	while (low < high) {
		size_t middle = low + (high - low) / 2;

		if (from[middle] <= trim_pos)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

/* The parts of points that the further shards have: {"LANE TIME": [bytes, the next lane]}. */
static const char *name_part(unsigned first, uint64_t time_ms, char key[32])
{
	snprintf(key, 32, "%u %" PRIu64, first, time_ms);
	return key;
}

/* Prints nothing if a shard lacks its part, as after --prune. */
static void print_sharded(const struct backup_head *point, uint64_t bytes,
			  const json_t *parts)
{
	char time[BACKUP_TIME_BYTES], size[CLI_SIZE_BYTES], key[32];
	json_int_t next = backup_head_next_lane(point), more;
	unsigned count = 1;

	for (; next != 0; count++, bytes += (uint64_t)more) {
		name_part((unsigned)next, point->time_ms, key);
		if (json_unpack(json_object_get(parts, key), "[I, I]", &more,
				&next) < 0)
			return;
	}
	printf("%s  %s  %s  %u shards\n", point->name,
	       backup_time_text(point->time_ms, time),
	       cli_size_text((int64_t)bytes, size), count);
}

/* Goes on after a bad file, because the other points may still be of use. */
static int list_chain(const struct backup_chain *chain, unsigned first,
		      json_t *parts, char *why)
{
	char time[BACKUP_TIME_BYTES], size[CLI_SIZE_BYTES], key[32],
		later[BACKUP_WHY_BYTES];
	size_t count = 0, room = 0, base;
	uint64_t *from = NULL; /* of the files since the last beginning */
	struct backup_size whole = { 0 };
	struct backup_head head;
	int bad = 0, err = 0;

	for (uint64_t n = chain->first; n <= chain->last && bad < BAD_MAX;
	     n++) {
		char *to = err == 0 ? why : later;

		if (backup_chain_read(chain, n, &head, NULL, to) < 0 ||
		    backup_chain_size(chain, &head, &whole, to) < 0) {
			err = -1;
			bad++;
			count = 0;
			continue;
		}
		if ((head.flags & BACKUP_BEGINS) != 0)
			count = 0;
		if (count == room) {
			uint64_t *more = reallocarray(
				from, room = 2 * room + 64, sizeof(*from));

			if (more == NULL) {
				err = backup_fail(
					why, "there is no memory for the list");
				break;
			}
			from = more;
		}
		from[count++] = head.from_pos;
		base = find_base(from, count, head.trim_pos);
		if ((head.flags & BACKUP_GONE) != 0)
			printf("%s  %s  deleted\n", chain->name,
			       backup_time_text(head.time_ms, time));
		else if ((head.flags & BACKUP_POINT) == 0 || base == 0)
			continue;
		else if (first != 0)
			json_object_set_new(
				parts, name_part(first, head.time_ms, key),
				json_pack("[I, i]", (json_int_t)whole.bytes,
					  backup_head_next_lane(&head)));
		else if (backup_head_next_lane(&head) != 0)
			print_sharded(&head, whole.bytes, parts);
		else
			printf("%s  %s  %s  files %" PRIu64 " to %" PRIu64 "\n",
			       chain->name,
			       backup_time_text(head.time_ms, time),
			       cli_size_text((int64_t)whole.bytes, size),
			       backup_index_file(chain->index,
						 n - (count - base)),
			       backup_index_file(chain->index, n));
	}
	free(from);
	return err;
}

static int list(const struct backup_order *order,
		const struct backup_chain *chain, char *why)
{
	json_t *parts = json_object();
	int err = 0;

	(void)order;
	for (unsigned first = 1; first < PETAL_LANES; first++) {
		struct backup_chain shard;

		if (backup_chain_scan_shard(&shard, chain, first, why) < 0 ||
		    (shard.last != 0 &&
		     list_chain(&shard, first, parts, why) < 0))
			err = -1;
		backup_chain_fini(&shard);
	}
	err |= list_chain(chain, 0, parts, why);
	json_decref(parts);
	return err;
}

static int prune(const struct backup_order *order,
		 const struct backup_chain *chain, char *why)
{
	char time[BACKUP_TIME_BYTES], size[CLI_SIZE_BYTES];
	struct backup_pruned pruned;
	struct backup_head last;

	if (backup_prune(chain, order->prune_ms, backup_progress, &pruned,
			 why) < 0)
		return -1;
	if (pruned.time_ms == 0)
		printf("%s: no point is that old\n", chain->name);
	else
		printf("%s: %" PRIu64
		       " files with %s deleted; the points from %s on stay\n",
		       chain->name, pruned.files,
		       cli_size_text((int64_t)pruned.bytes, size),
		       backup_time_text(pruned.time_ms, time));
	if (backup_chain_read(chain, chain->last, &last, NULL, why) == 0 &&
	    (last.flags & BACKUP_GONE) != 0 && last.time_ms <= order->prune_ms)
		printf("%s: gone since %s; its last point stays until you remove '%s'\n",
		       chain->name, backup_time_text(last.time_ms, time),
		       chain->path);
	return pruned.damage[0] == '\0' ? 0
					: backup_fail(why, "%s", pruned.damage);
}

static int inspect(const struct backup_order *order,
		   int (*look)(const struct backup_order *order,
			       const struct backup_chain *chain, char *why))
{
	bool is_all = json_array_size(order->names) == 0;
	char why[BACKUP_WHY_BYTES];
	json_t *names = is_all ? backup_chain_names(order->folder, why)
			       : json_incref(order->names);
	unsigned found = 0, bad = 0;
	struct backup_chain chain;
	const json_t *name;
	size_t i;

	json_array_foreach (names, i, name) {
		int err = backup_chain_scan(&chain, order->keys, order->folder,
					    json_string_value(name), why);

		if (err == 0 && chain.last == 0 && is_all) {
			backup_chain_fini(&chain);
			continue;
		}
		found++;
		if (err == 0)
			err = chain.last != 0
				      ? look(order, &chain, why)
				      : backup_fail(
						why,
						"'%s' has no backup of '%s'",
						order->folder, chain.name);
		if (err < 0)
			fprintf(stderr, "petal backup: %s\n", why);
		bad += err < 0;
		backup_chain_fini(&chain);
	}
	if (names != NULL && found == 0)
		backup_fail(why, "'%s' has no backup", order->folder);
	if (found == 0)
		fprintf(stderr, "petal backup: %s\n", why);
	json_decref(names);
	return found == 0 || bad > 0;
}

static int misuse(const char *sentence)
{
	fprintf(stderr, "petal backup: %s\n", sentence);
	return 2;
}

/* An age counts from the newest point of the folder, unless this host's clock is earlier. */
static uint64_t age_to_time_ms(const struct backup_order *order,
			       uint64_t age_ms)
{
	char why[BACKUP_WHY_BYTES];
	json_t *names = backup_chain_names(order->folder, why), *name;
	uint64_t newest_ms = 0;
	size_t i;

	json_array_foreach (names, i, name) {
		struct backup_chain chain;
		struct backup_head last;

		if (backup_chain_scan(&chain, order->keys, order->folder,
				      json_string_value(name), why) == 0 &&
		    backup_chain_last(&chain, &last, why) >= 0)
			newest_ms = MAX(newest_ms, last.time_ms);
		backup_chain_fini(&chain);
	}
	json_decref(names);
	newest_ms = MIN(newest_ms, backup_host_ms());
	return newest_ms - MIN(age_ms, newest_ms);
}

/* A ring in the URL is the default. Returns false if the URL is not valid. */
static bool read_url(struct backup_order *order, const char *url,
		     char hosts[PATH_MAX])
{
	char *ring;

	if (strncmp(url, SCHEME, strlen(SCHEME)) != 0 ||
	    strlen(url) >= PATH_MAX)
		return false;
	order->url = strcpy(hosts, url);
	ring = strchr(hosts + strlen(SCHEME), '/');
	if (ring == NULL)
		return true;
	*ring++ = '\0';
	if (*ring != '\0' && json_array_size(order->names) == 0)
		json_array_append_new(order->names, json_string(ring));
	return *ring == '\0' || backup_is_name(ring);
}

/* Reads --url, or else --dir or its default. Return: 0, or the exit code. */
static int read_cluster(struct backup_order *order, const char *url)
{
	static char places[sizeof(struct cli_address)];
	static struct cli_address address;
	char *end = places;
	int code = 0;

	if (url == NULL || url[0] == '\0') {
		url = order->dirs;
		if (url == NULL || !cli_plan_is_url(url)) {
			code = cli_address_read_dir(
				order->dirs,
				json_string_value(
					json_array_get(order->names, 0)),
				&address);
			url = cli_plan_is_url(address.places[0])
				      ? address.places[0]
				      : NULL;
		}
	}
	if (code == 0 && url != NULL && !read_url(order, url, places))
		code = misuse(
			"expected the URL to be petal://HOST[:PORT],...[/RING]");
	for (unsigned i = 0; url == NULL && i < address.count; i++)
		end = stpcpy(stpcpy(end, i == 0 ? "" : ","), address.places[i]);
	order->dirs = url == NULL ? places : NULL;
	return code;
}

static bool is_mirror_name(const char *name)
{
	size_t length = strspn(name, MIRROR_LETTERS);

	return length > 0 && length < MIRROR_BYTES && name[length] == '\0';
}

/* The host's name, and the last part of the folder's. */
static const char *name_mirror(const char *folder, char name[MIRROR_BYTES])
{
	char host[HOST_NAME_MAX + 1] = "", path[PATH_MAX];
	size_t length;

	gethostname(host, sizeof(host) - 1);
	host[strcspn(host, ".")] = '\0';
	if (realpath(folder, path) == NULL)
		snprintf(path, sizeof(path), "%s", folder);
	length = strlen(path);
	while (length > 0 && path[length - 1] == '/')
		path[--length] = '\0';
	snprintf(name, MIRROR_BYTES, "%.30s:%.19s", host, basename(path));
	while (name[length = strspn(name, MIRROR_LETTERS)] != '\0')
		name[length] = '_';
	return name;
}

static int forget(const char *dir, const char *name)
{
	struct cli_patience patience;
	json_t *request, *answer = NULL;
	struct petal_node node;
	int err;

	err = cli_address_find_node(&dir, NULL);
	if (err != 0)
		return err;
	if (cli_ask_attach(dir, &node) != 0)
		return 1;
	request = json_pack("{s:s, s:s}", "op", "mirror-forget", "name", name);
	cli_patience_begin(&patience, dir);
	err = petal_node_request(&node, request, NULL, 0, &answer);
	cli_patience_end(&patience);
	if (err < 0)
		fprintf(stderr, "petal backup: cannot forget '%s': %s\n", name,
			node.error[0] != '\0' ? node.error
					      : petal_strerror(err));
	json_decref(request);
	json_decref(answer);
	petal_node_detach(&node);
	return err < 0;
}

int cli_backup(int argc, char **argv)
{
	static struct backup_keys keys;
	struct backup_order order = { .keys = &keys };
	const char *key = NULL, *reader = NULL, *signers = NULL, *url = NULL;
	const char *interval = NULL, *timeout = "60", *forgotten = NULL;
	const char *pruned = NULL;
	uint64_t age_ns = UINT64_MAX;
	bool follows = false, verifies = false, lists = false, is_local;
	const struct cli_option options[] = {
		{ "key", .text = &key },
		{ "to", .text = &reader },
		{ "full", .flag = &order.is_full },
		{ "timeout-s", .text = &timeout },
		{ "follow", .flag = &follows },
		{ "interval-ms", .text = &interval },
		{ "metrics", .text = &order.metrics },
		{ "name", .text = &order.mirror },
		{ "forget", .text = &forgotten },
		{ "verify", .flag = &verifies },
		{ "list", .flag = &lists },
		{ "prune", .text = &pruned },
		{ "signers", .text = &signers },
		{ "url", .text = &url },
		{ "dir", .text = &order.dirs },
		{ 0 },
	};
	char why[BACKUP_WHY_BYTES], name[MIRROR_BYTES];
	int code = cli_option_read(argc, argv, options, usage);

	if (code >= 0)
		return code;
	is_local = verifies || lists || pruned != NULL;
	if ((forgotten != NULL && !is_mirror_name(forgotten)) ||
	    (order.mirror != NULL && !is_mirror_name(order.mirror)))
		return misuse("expected a mirror's name to have 1 to 50 "
			      "letters, digits, '-', '_', '.' or ':'");
	if (forgotten != NULL &&
	    (optind < argc || url != NULL || follows || is_local))
		return misuse(
			"--forget takes only --dir, on the host of a node");
	if (forgotten != NULL)
		return forget(order.dirs, forgotten);
	if (optind == argc ||
	    strncmp(argv[optind], SCHEME, strlen(SCHEME)) == 0)
		return misuse(
			"expected the FOLDER of the backup first; --url names the cluster");
	if (follows + verifies + lists + (pruned != NULL) > 1 ||
	    (url != NULL && order.dirs != NULL))
		return misuse(
			"expected at most one of --follow, --verify, --list "
			"and --prune, and one of --url and --dir");
	if (!follows && (interval != NULL || order.mirror != NULL))
		return misuse("--interval-ms and --name need --follow");
	if (is_local && order.metrics != NULL)
		return misuse("--metrics needs a backup or a mirror");
	if (key == NULL && !is_local)
		return misuse(
			"expected --key FILE, which petal key FILE makes");
	if (key == NULL && signers == NULL)
		return misuse("expected --signers FILE with the line "
			      "of petal key --signer, or --key FILE");
	if (!petal_duration_parse(timeout, PETAL_S(1), &order.timeout_ns) ||
	    order.timeout_ns == 0 ||
	    (follows &&
	     (!petal_duration_parse(interval != NULL ? interval : "250",
				    PETAL_MS(1), &order.interval_ns) ||
	      order.interval_ns == 0)))
		return misuse("expected --timeout-s and --interval-ms to be "
			      "numbers above 0, or durations such as 10m");
	if (pruned != NULL && !petal_duration_parse(pruned, 0, &age_ns) &&
	    !backup_time_parse(pruned, &order.prune_ms))
		return misuse(
			"expected --prune to be a time such as 2027-01-31T12:00Z, "
			"or an age such as 30d or 12h");
	order.folder = argv[optind];
	if (order.mirror == NULL)
		order.mirror = name_mirror(order.folder, name);
	order.names = backup_read_names(argc - optind - 1, argv + optind + 1);
	if (order.names == NULL)
		return 2;
	code = is_local ? 0 : read_cluster(&order, url);
	if (code == 0 &&
	    backup_keys_load(&keys, key, signers, reader, why) < 0) {
		fprintf(stderr, "petal backup: %s\n", why);
		code = 1;
	} else if (code == 0) {
		if (age_ns != UINT64_MAX)
			order.prune_ms =
				age_to_time_ms(&order, age_ns / PETAL_MS(1));
		code = is_local ? inspect(&order, verifies ? verify
						  : lists  ? list
							   : prune)
				: backup_fetch_locked(&order);
	}
	sodium_memzero(&keys, sizeof(keys));
	json_decref(order.names);
	return code;
}
