/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A pass reads the changes since the last pass, in pages. Deleted keys are in no page. But petald
 * also tells the number of its keys. If the copy has more, a second pass lists all keys without
 * their values.
 */
#include "fabric/front/store.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/queue.h>
#include <unistd.h>

#include "fabric/front/front.h"
#include "fabric/front/seed.h"
#include "fabric/ring/dial.h"
#include "shm/clock.h"
#include "shm/error.h"

#define WATCHERS_MAX 4u
#define SENT_MAX 8u
#define RETRY_NS PETAL_MS(50)
#define GIVE_UP_NS PETAL_S(10)

struct entry {
	char key[FRONT_STORE_KEY_MAX + 1];
	uint64_t version;
	uint64_t pass; /* the last one that has listed the key */
	json_t *value;
};

/* A swap or a sync. */
struct change {
	TAILQ_ENTRY(change) link;
	json_t *request; /* NULL: a sync */
	front_store_done *done;
	void *arg;
	json_int_t id;     /* of its request; 0: not sent yet */
	uint64_t revision; /* that the copy must reach after the answer */
	uint64_t give_up_ns;
	int status;
	bool is_answered;
};

struct pass {
	json_int_t
		id; /* of the request for its next page; 0: no pass is under way */
	uint64_t number;
	uint64_t revision; /* at its first page */
	uint64_t since;
	bool is_due, is_whole;
};

struct front_store {
	struct front *front;
	struct front_counts *counts;
	const char *dir;
	int fd; /* to petald; -1: not connected */
	struct front_watch answers, changed;
	struct front_timer timer;
	struct front_task task;
	json_int_t last_id;
	uint64_t revision;
	struct pass pass;
	TAILQ_HEAD(, change) changes;
	unsigned sent;
	uint64_t rest_ns; /* petald is busy or away, so nothing is sent before */
	struct entry *entries; /* sorted */
	size_t count, room;
	struct {
		const char *prefix;
		front_store_visit *visit;
		void *arg;
	} watchers[WATCHERS_MAX];
	unsigned watcher_count;
	front_store_leads *follow_leads;
};

/* The copy. */

static bool begins_with(const char *key, const char *prefix)
{
	return strncmp(key, prefix, strlen(prefix)) == 0;
}

/* Returns the index of the first entry whose key is not below @key. */
static size_t place_of(const struct front_store *store, const char *key)
{
	size_t low = 0, high = store->count;

	while (low < high) {
		size_t middle = (low + high) / 2;

		if (strcmp(store->entries[middle].key, key) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

static struct entry *find(const struct front_store *store, const char *key)
{
	size_t at = place_of(store, key);

	return at < store->count && strcmp(store->entries[at].key, key) == 0
		       ? &store->entries[at]
		       : NULL;
}

static struct entry *insert(struct front_store *store, const char *key)
{
	size_t at = place_of(store, key);
	struct entry *entry;

	if (store->count == store->room) {
		size_t room = 2 * store->room + 16;

		entry = reallocarray(store->entries, room, sizeof(*entry));
		if (entry == NULL)
			return NULL;
		store->entries = entry;
		store->room = room;
	}
	entry = &store->entries[at];
	memmove(entry + 1, entry, (store->count++ - at) * sizeof(*entry));
	*entry = (struct entry){ 0 };
	strcpy(entry->key, key);
	return entry;
}

static void announce(const struct front_store *store, const struct entry *entry)
{
	for (unsigned i = 0; i < store->watcher_count; i++) {
		if (begins_with(entry->key, store->watchers[i].prefix))
			store->watchers[i].visit(store->watchers[i].arg,
						 entry->key, entry->value,
						 entry->version);
	}
}

/* Returns false if the copy cannot follow, so that all values must be read again. */
static bool note_entry(struct front_store *store, const json_t *listed)
{
	const char *key = json_string_value(json_object_get(listed, "key"));
	uint64_t version = (uint64_t)json_integer_value(
		json_object_get(listed, "version"));
	json_t *value = json_object_get(listed, "value");
	struct entry *entry;

	if (key == NULL || strlen(key) > FRONT_STORE_KEY_MAX)
		return false;
	entry = find(store, key);
	if (entry == NULL && value != NULL)
		entry = insert(store, key);
	if (entry == NULL || (entry->version != version && value == NULL))
		return false;
	entry->pass = store->pass.number;
	if (value == NULL ||
	    (entry->version == version && json_equal(entry->value, value)))
		return true;
	json_decref(entry->value);
	entry->value = json_incref(value);
	entry->version = version;
	announce(store, entry);
	return true;
}

static void sweep(struct front_store *store)
{
	for (size_t at = store->count; at-- > 0;) {
		struct entry gone = store->entries[at];

		if (gone.pass == store->pass.number)
			continue;
		memmove(&store->entries[at], &store->entries[at + 1],
			(--store->count - at) * sizeof(gone));
		json_decref(gone.value);
		gone.value = NULL;
		gone.version = 0;
		announce(store, &gone);
	}
}

uint64_t front_store_revision(const struct front_store *store)
{
	return store->revision;
}

const json_t *front_store_get(const struct front_store *store, const char *key,
			      uint64_t *ret_version)
{
	const struct entry *entry = find(store, key);

	if (ret_version != NULL)
		*ret_version = entry == NULL ? 0 : entry->version;
	return entry == NULL ? NULL : entry->value;
}

void front_store_each(const struct front_store *store, const char *prefix,
		      front_store_visit *visit, void *arg)
{
	for (size_t at = place_of(store, prefix);
	     at < store->count && begins_with(store->entries[at].key, prefix);
	     at++)
		visit(arg, store->entries[at].key, store->entries[at].value,
		      store->entries[at].version);
}

int front_store_watch(struct front_store *store, const char *prefix,
		      front_store_visit *visit, void *arg)
{
	if (store->watcher_count == WATCHERS_MAX)
		return -ENOSPC;
	store->watchers[store->watcher_count].prefix = prefix;
	store->watchers[store->watcher_count].visit = visit;
	store->watchers[store->watcher_count++].arg = arg;
	return 0;
}

void front_store_watch_leads(struct front_store *store,
			     front_store_leads *follow)
{
	store->follow_leads = follow;
}

/* The connection. */

static void rest(struct front_store *store)
{
	store->rest_ns = petal_clock_now_ns() + RETRY_NS;
}

static void connect_to_node(struct front_store *store)
{
	int fd = node_dial(store->dir, 0);

	if (fd >= 0 &&
	    front_watch(store->front, &store->answers, fd, EPOLLIN) == 0)
		store->fd = fd;
	else if (fd >= 0)
		close(fd);
}

/* A swap that was sent may have taken effect, so it is not sent again. */
static void hang_up(struct front_store *store)
{
	struct change *change;

	front_unwatch(store->front, &store->answers);
	close(store->fd);
	store->fd = -1;
	store->sent = 0;
	store->pass.id = 0;
	store->pass.is_due = true;
	TAILQ_FOREACH(change, &store->changes, link)
	{
		if (change->id != 0 && !change->is_answered)
			change->give_up_ns = 0;
	}
	rest(store);
}

/* Releases @request. Returns its id, or 0 if it must be sent later. */
static json_int_t send_request(struct front_store *store, json_t *request)
{
	json_int_t id = ++store->last_id;

	if (store->fd < 0)
		connect_to_node(store);
	if (store->fd < 0 ||
	    json_object_set_new(request, "id", json_integer(id)) < 0 ||
	    petal_control_send(store->fd, request, NULL, 0) < 0) {
		rest(store);
		id = 0;
	}
	json_decref(request);
	return id;
}

/* Passes. */

static void ask_page(struct front_store *store, const char *after)
{
	struct pass *pass = &store->pass;

	pass->id = send_request(
		store, json_pack("{s:s, s:I, s:b, s:s}", "op", "store-list",
				 "since", (json_int_t)pass->since, "all",
				 pass->is_whole, "after", after));
	pass->is_due |= pass->id == 0;
}

static void begin_pass(struct front_store *store)
{
	store->pass.is_due = false;
	store->pass.number++;
	store->pass.revision = 0;
	ask_page(store, "");
}

static void repeat_pass(struct pass *pass, uint64_t since)
{
	pass->since = since;
	pass->is_due = pass->is_whole = true;
}

static void on_page(struct front_store *store, const json_t *answer)
{
	const json_t *entries = json_object_get(answer, "entries");
	const json_t *count = json_object_get(answer, "count");
	uint64_t revision = (uint64_t)json_integer_value(
		json_object_get(answer, "revision"));
	struct pass *pass = &store->pass;
	bool follows = revision >= pass->since;
	const json_t *listed = NULL;

	pass->id = 0;
	if (!json_is_array(entries)) {
		/* petald signals when it has read the registry. */
		pass->is_due |=
			json_integer_value(json_object_get(answer, "error")) !=
			-EAGAIN;
		rest(store);
		return;
	}
	if (pass->revision == 0)
		pass->revision = revision;
	for (size_t i = 0; follows && i < json_array_size(entries); i++) {
		listed = json_array_get(entries, i);
		follows = note_entry(store, listed);
	}
	if (!follows) {
		repeat_pass(pass, 0);
		rest(store);
	} else if (listed && json_is_true(json_object_get(answer, "more"))) {
		ask_page(store,
			 json_string_value(json_object_get(listed, "key")));
	} else if (!pass->is_whole &&
		   (count == NULL || revision != pass->revision ||
		    (size_t)json_integer_value(count) != store->count)) {
		repeat_pass(pass, pass->revision);
	} else {
		if (pass->is_whole)
			sweep(store);
		pass->is_whole = false;
		store->revision = pass->since = pass->revision;
		petal_store(&store->counts->revision, store->revision,
			    PETAL_RELAXED);
		if (store->follow_leads != NULL &&
		    !store->follow_leads(store->front,
					 json_object_get(answer, "leads"))) {
			pass->is_due = true;
			rest(store);
		}
	}
}

/* Changes. */

static void on_decision(struct front_store *store, json_int_t id,
			const json_t *answer)
{
	int status = (int)json_integer_value(json_object_get(answer, "error"));
	uint64_t revision = (uint64_t)json_integer_value(
		json_object_get(answer, "revision"));
	struct change *change;

	store->sent -= store->sent > 0;
	if (status == -EAGAIN)
		rest(store);
	TAILQ_FOREACH(change, &store->changes, link)
	{
		if (change->id != id)
			continue;
		change->id = status == -EAGAIN ? 0 : id;
		change->is_answered = status != -EAGAIN;
		change->status = status;
		if (status == 0 || status == -PETAL_ECONFLICT)
			change->revision = revision;
	}
}

static void end_change(struct change *change, int status)
{
	if (change->done != NULL)
		change->done(change->arg, status);
	json_decref(change->request);
	free(change);
}

static void end_changes(struct front_store *store, uint64_t now_ns)
{
	struct change *change, *next;

	for (change = TAILQ_FIRST(&store->changes); change; change = next) {
		bool is_decided = change->is_answered &&
				  change->revision <= store->revision;

		next = TAILQ_NEXT(change, link);
		if (!is_decided && now_ns < change->give_up_ns)
			continue;
		TAILQ_REMOVE(&store->changes, change, link);
		end_change(change,
			   is_decided ? change->status : -PETAL_EUNKNOWN);
	}
}

/* Only one sync is under way. All that come meanwhile share the next one. */
static void send_changes(struct front_store *store)
{
	json_int_t sync_id = 0;
	bool is_syncing = false;
	struct change *change;

	TAILQ_FOREACH(change, &store->changes, link)
	{
		bool is_sync = change->request == NULL;

		if (change->id != 0) {
			is_syncing |= is_sync && !change->is_answered;
		} else if (is_sync && (sync_id != 0 || is_syncing)) {
			change->id = sync_id;
		} else if (store->sent < SENT_MAX) {
			change->id = send_request(
				store,
				is_sync ? json_pack("{s:s}", "op", "store-sync")
					: json_incref(change->request));
			if (change->id == 0)
				return;
			store->sent++;
			sync_id = is_sync ? change->id : sync_id;
		}
	}
}

static void work(struct front_task *task)
{
	struct front_store *store = FRONT_OF(task, struct front_store, task);
	uint64_t now_ns = petal_clock_now_ns(), next_ns = PETAL_CLOCK_NEVER;
	const struct change *first;

	end_changes(store, now_ns);
	if (now_ns >= store->rest_ns && store->pass.is_due &&
	    store->pass.id == 0)
		begin_pass(store);
	if (now_ns >= store->rest_ns)
		send_changes(store);
	first = TAILQ_FIRST(&store->changes);
	if (now_ns < store->rest_ns)
		next_ns = store->rest_ns;
	else if (first != NULL)
		next_ns = first->give_up_ns;
	front_timer(store->front, &store->timer, next_ns);
}

static int add_change(struct front_store *store, json_t *request,
		      front_store_done *done, void *arg)
{
	struct change *change = malloc(sizeof(*change));

	if (change == NULL) {
		json_decref(request);
		return -ENOMEM;
	}
	*change = (struct change){
		.request = request,
		.done = done,
		.arg = arg,
		.give_up_ns = petal_clock_now_ns() + GIVE_UP_NS,
	};
	TAILQ_INSERT_TAIL(&store->changes, change, link);
	front_soon(store->front, &store->task);
	return 0;
}

int front_store_swap(struct front_store *store, const char *key,
		     uint64_t version, const json_t *value,
		     front_store_done *done, void *arg)
{
	json_t *request;

	if (key[0] == '\0' || strlen(key) > FRONT_STORE_KEY_MAX ||
	    (value == NULL ? version == 0 : !json_is_object(value)))
		return -EINVAL;
	if (value != NULL &&
	    json_dumpb(value, NULL, 0, JSON_COMPACT) > FRONT_STORE_VALUE_MAX)
		return -EMSGSIZE;
	request = json_pack("{s:s, s:s, s:I}", "op", "store-swap", "key", key,
			    "version", (json_int_t)version);
	if (request == NULL ||
	    (value != NULL && json_object_set_new(request, "value",
						  json_deep_copy(value)) < 0)) {
		json_decref(request);
		return -ENOMEM;
	}
	return add_change(store, request, done, arg);
}

int front_store_sync(struct front_store *store, front_store_done *done,
		     void *arg)
{
	return add_change(store, NULL, done, arg);
}

void front_store_tell(struct front_store *store, json_t *request)
{
	if (request != NULL)
		add_change(store, request, NULL, NULL);
}

/* Events. */

static void on_answer(struct front_watch *watch, uint32_t events)
{
	struct front_store *store =
		FRONT_OF(watch, struct front_store, answers);
	json_t *answer = NULL;
	int err = petal_control_receive(store->fd, &answer, NULL, 0);
	json_int_t id = json_integer_value(json_object_get(answer, "id"));

	(void)events;
	if (err == -EAGAIN)
		return;
	/* An answer without an id refuses the connection. */
	if (id == 0)
		hang_up(store);
	else if (id == store->pass.id)
		on_page(store, answer);
	else
		on_decision(store, id, answer);
	json_decref(answer);
	front_soon(store->front, &store->task);
}

static void on_changed(struct front_watch *watch, uint32_t events)
{
	struct front_store *store =
		FRONT_OF(watch, struct front_store, changed);
	eventfd_t count;

	(void)events;
	eventfd_read(watch->net.fd, &count);
	store->pass.is_due = true;
	front_soon(store->front, &store->task);
}

static void on_timer(struct front_timer *timer)
{
	work(&FRONT_OF(timer, struct front_store, timer)->task);
}

int front_store_open(struct front *front, const struct front_seed *seed,
		     struct front_counts *counts,
		     struct front_store **ret_store)
{
	struct front_store *store = malloc(sizeof(*store));
	int err;

	if (store == NULL)
		return -ENOMEM;
	*store = (struct front_store){
		.front = front,
		.dir = seed->dir,
		.counts = counts,
		.fd = -1,
		.answers.ready = on_answer,
		.changed.ready = on_changed,
		.timer.fire = on_timer,
		.task.run = work,
		.pass.is_due = true,
	};
	TAILQ_INIT(&store->changes);
	err = front_watch(front, &store->changed, seed->fds[FRONT_FD_CHANGED],
			  EPOLLIN);
	if (err < 0) {
		free(store);
		return err;
	}
	front_soon(front, &store->task);
	*ret_store = store;
	return 0;
}

void front_store_close(struct front_store *store)
{
	struct change *change;

	if (store == NULL)
		return;
	while ((change = TAILQ_FIRST(&store->changes)) != NULL) {
		TAILQ_REMOVE(&store->changes, change, link);
		end_change(change, -ECANCELED);
	}
	if (store->fd >= 0)
		hang_up(store);
	front_unwatch(store->front, &store->changed);
	front_timer(store->front, &store->timer, PETAL_CLOCK_NEVER);
	front_cancel(&store->task);
	for (size_t i = 0; i < store->count; i++)
		json_decref(store->entries[i].value);
	free(store->entries);
	free(store);
}
