/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Durable actors for a scheduler. Each name that was found has a proxy actor, which copies its
 * messages into a list. One more actor, the pump, is the only user of the handle.
 *
 *    sender --> proxy of KIND/NAME --> list --> pump --> petal_durable_start() ... done()
 *       ^-------------------------------------- pump <-----------------------------+
 *
 * Users of one name share its proxy without knowing of each other, and an end waits in the inbox.
 * So a proxy counts its finds, and stops only when it has got as many ends.
 *
 * Always true: an orderly end loses no send that was accepted, or reports it. A proxy serves only
 * its own process, so no message for it is ever in transit. When no actor can send any more, the
 * closing thread empties the proxies, and takes the place of the pump.
 *
 * Each kind has a limit for its calls in flight. Beyond it, messages stay in the inboxes of the
 * proxies, so their senders feel the backpressure, and other kinds go on.
 */
#include <poll.h>
#include <pthread.h>
#include <search.h>
#include <stdio.h>

#include "actors/durable/private.h"
#include "actors/sched/finder.h"
#include "shm/invariant.h"

#define ERRANDS_MAX 4096u /* of one kind */
#define AGAIN_NS PETAL_MS(1)
#define DRAIN_NS PETAL_S(10) /* so long a plain close waits without progress */

static_assert(PETAL_DURABLE_FAILED == SCHED_FAILED, "the scheduler knows it");

enum { POKE = 1, READY, TICK };

struct tally {
	struct tally *next;
	unsigned count; /* of errands */
	char kind[STORE_QUEUE_BYTES];
};

struct errand {
	struct tally *tally;
	TAILQ_ENTRY(errand) link;
	struct bridge *bridge;
	struct petal_durable_call call;
	struct petal_address from;
	uint32_t request, type;
	struct buffer reply;
	char method[sizeof("4294967295")];
	uint8_t bytes[]; /* and then the name */
};

TAILQ_HEAD(errands, errand);

struct refusal {
	int err; /* 0: none */
	char why[DURABLE_TEXT_BYTES];
};

struct bridge {
	struct sched_finder finder;
	struct proxies proxies;
	struct petal_durable *durable;
	struct petal_sched *sched;
	struct petal_address pump;
	bool is_watching, is_ticking;
	struct errands started, ended;
	uint64_t sends; /* among the started errands */
	struct refusal
		untold; /* the first failed send that no actor is told of */
	struct refusal told; /* the last one whose sender has got a message */
	bool is_draining;

	pthread_mutex_t lock; /* for all below */
	void *names;          /* a tree of struct name */
	LIST_HEAD(, name) all_names;
	struct errands fresh;
	struct tally *tallies;
};

struct name {
	struct petal_address proxy;
	LIST_ENTRY(name) link;
	uint64_t finds; /* without an end */
	char text[PETAL_TURN_NAME_MAX + 1];
};

struct proxy {
	struct bridge *bridge;
	struct name *name;
	struct tally *tally;
};

/* The pump. */

/* A full inbox has pokes already. */
static void poke(void *context)
{
	struct bridge *bridge = context;

	petal_sched_send(bridge->sched, bridge->pump, POKE, NULL, 0);
}

static void end_errand(struct errand *errand, bool is_failed, const void *bytes,
		       size_t length)
{
	if (length > PETAL_SCHED_LENGTH_MAX) {
		is_failed = true;
		bytes = "the answer is too long for an actor of a scheduler";
		length = strlen(bytes);
	}
	errand->reply.bytes = length > 0 ? malloc(length) : NULL;
	if (errand->reply.bytes != NULL) {
		memcpy(errand->reply.bytes, bytes, length);
		errand->reply.length = length;
	}
	if (is_failed || errand->reply.length != length)
		errand->type = PETAL_DURABLE_FAILED;
	PETAL_INVARIANT("proxy.counts_each_send",
			errand->request != 0 || errand->bridge->sends > 0);
	errand->bridge->sends -= errand->request == 0;
	TAILQ_REMOVE(&errand->bridge->started, errand, link);
	TAILQ_INSERT_TAIL(&errand->bridge->ended, errand, link);
}

static void on_done(struct petal_durable_call *call)
{
	if (call->result < 0)
		end_errand(call->context, true, call->why, strlen(call->why));
	else
		end_errand(call->context, false, call->answer,
			   call->answer_length);
}

static int start_errand(struct bridge *bridge, struct errand *errand)
{
	if (errand->type != PETAL_DURABLE_FAILED)
		return petal_durable_start(bridge->durable, &errand->call);
	/* A sender that passes on all its messages would pass on this error, too, for ever. */
	if (errand->request == 0)
		errand->from.word = 0;
	return durable_fail(
		bridge->durable, -EINVAL,
		"the type PETAL_DURABLE_FAILED is for errors only: expected a lower one%s%s",
		bridge->told.err < 0 ? ". The last such error was for " : "",
		bridge->told.why);
}

static void start_fresh(struct bridge *bridge)
{
	struct errands fresh = TAILQ_HEAD_INITIALIZER(fresh);
	struct errand *errand;
	int err;

	pthread_mutex_lock(&bridge->lock);
	TAILQ_CONCAT(&fresh, &bridge->fresh, link);
	pthread_mutex_unlock(&bridge->lock);
	while ((errand = TAILQ_FIRST(&fresh)) != NULL) {
		TAILQ_REMOVE(&fresh, errand, link);
		TAILQ_INSERT_TAIL(&bridge->started, errand, link);
		bridge->sends += errand->request == 0;
		err = start_errand(bridge, errand);
		if (err < 0) {
			errand->call.result = err;
			end_errand(errand, true, bridge->durable->why,
				   strlen(bridge->durable->why));
		}
	}
}

static void note_refusal(struct bridge *bridge, const struct errand *errand,
			 bool is_told)
{
	struct refusal *refusal = is_told ? &bridge->told : &bridge->untold;

	if (errand->request != 0 || errand->call.result >= 0 ||
	    bridge->untold.err < 0)
		return;
	refusal->err = errand->call.result;
	snprintf(refusal->why, sizeof(refusal->why), "'%s': %.*s",
		 errand->call.to, (int)errand->reply.length,
		 errand->reply.bytes != NULL ? (const char *)errand->reply.bytes
					     : "");
}

/* The scheduler reports a timeout by itself. */
static int reply(struct bridge *bridge, const struct errand *errand)
{
	uint32_t length = (uint32_t)errand->reply.length;
	int err = -ESRCH;

	if (errand->call.result == -ETIMEDOUT && errand->request != 0)
		return 0;
	if (errand->request != 0)
		return petal_sched_answer(bridge->sched, errand->from,
					  errand->request, errand->type,
					  errand->reply.bytes, length);
	if (errand->type != PETAL_DURABLE_FAILED)
		return 0;
	if (errand->from.word != 0)
		err = petal_sched_send(bridge->sched, errand->from,
				       errand->type, errand->reply.bytes,
				       length);
	if (err != -EAGAIN)
		note_refusal(bridge, errand, err == 0);
	return err;
}

static void errand_free(struct errand *errand)
{
	free(errand->reply.bytes);
	free(errand);
}

static void reply_to_all(struct bridge *bridge)
{
	struct errands replied = TAILQ_HEAD_INITIALIZER(replied);

	for (struct errand *errand = TAILQ_FIRST(&bridge->ended), *next;
	     errand != NULL; errand = next) {
		next = TAILQ_NEXT(errand, link);
		if (reply(bridge, errand) == -EAGAIN)
			continue;
		TAILQ_REMOVE(&bridge->ended, errand, link);
		TAILQ_INSERT_TAIL(&replied, errand, link);
	}
	pthread_mutex_lock(&bridge->lock);
	for (struct errand *errand = TAILQ_FIRST(&replied), *next;
	     errand != NULL; errand = next) {
		next = TAILQ_NEXT(errand, link);
		errand->tally->count--;
		errand_free(errand);
	}
	pthread_mutex_unlock(&bridge->lock);
}

static int pump(struct petal_actor *actor, void *state,
		const struct petal_mail *mail)
{
	struct bridge *bridge = state;
	int fd = petal_durable_fd(bridge->durable);

	(void)actor;
	bridge->is_watching &= mail->type != READY;
	bridge->is_ticking &= mail->type != TICK;
	start_fresh(bridge);
	petal_durable_step(bridge->durable, 0);
	reply_to_all(bridge);
	if (fd >= 0 && !bridge->is_watching)
		bridge->is_watching = petal_sched_watch(bridge->sched, fd,
							POLLIN, READY) == 0;
	/* A scheduler without threads cannot watch descriptors. */
	if (bridge->is_ticking ||
	    (TAILQ_EMPTY(&bridge->ended) && (fd < 0 || bridge->is_watching)))
		return 0;
	bridge->is_ticking =
		petal_sched_after(bridge->sched, AGAIN_NS, TICK, NULL, 0) == 0;
	return bridge->is_ticking ? 0 : PETAL_ACTOR_LATER;
}

/* Proxies. */

static struct errand *errand_make(const struct proxy *proxy,
				  const struct petal_mail *mail)
{
	/* petal_durable_start() refuses a longer loan without reading it. */
	uint32_t length = mail->length < DURABLE_LENGTH_MAX ? mail->length : 0;
	struct errand *errand = malloc(sizeof(*errand) + length +
				       strlen(proxy->name->text) + 1);
	bool is_ask = mail->request != 0 && !mail->is_answer;

	if (errand == NULL)
		return NULL;
	*errand = (struct errand){
		.tally = proxy->tally,
		.bridge = proxy->bridge,
		.call = {
			.size = sizeof(errand->call),
			.verb = is_ask ? PETAL_DURABLE_ASK : PETAL_DURABLE_SEND,
			.method = errand->method,
			.bytes = errand->bytes,
			.length = mail->length,
			.deadline_ns = PETAL_CLOCK_NEVER,
			.done = on_done,
			.context = errand,
		},
		.from = mail->from,
		.request = is_ask ? mail->request : 0,
		.type = mail->type,
	};
	errand->call.to =
		strcpy((char *)errand->bytes + length, proxy->name->text);
	if (is_ask && mail->deadline_ns != 0)
		errand->call.deadline_ns = sched_monotonic_ns(
			proxy->bridge->sched, mail->deadline_ns);
	snprintf(errand->method, sizeof(errand->method), "%u", mail->type);
	if (length > 0)
		memcpy(errand->bytes, mail->bytes, length);
	return errand;
}

static int compare_names(const void *a, const void *b)
{
	return strcmp(((const struct name *)a)->text,
		      ((const struct name *)b)->text);
}

static int end_proxy(const struct proxy *proxy)
{
	bool is_last;

	pthread_mutex_lock(&proxy->bridge->lock);
	is_last = --proxy->name->finds == 0;
	if (is_last) {
		LIST_REMOVE(proxy->name, link);
		tdelete(proxy->name, &proxy->bridge->names, compare_names);
	}
	pthread_mutex_unlock(&proxy->bridge->lock);
	if (!is_last)
		return 0;
	free(proxy->name);
	return PETAL_ACTOR_STOP;
}

static int relay(struct petal_actor *actor, void *state,
		 const struct petal_mail *mail)
{
	const struct proxy *proxy = state;
	struct bridge *bridge = proxy->bridge;
	struct errand *errand = NULL;

	(void)actor;
	if (mail->type == PETAL_SCHED_END)
		return end_proxy(proxy);
	if (mail->type > PETAL_DURABLE_FAILED)
		return 0;
	pthread_mutex_lock(&bridge->lock);
	/* The pump takes the list only after this call has unlocked it. */
	if (bridge->is_draining ||
	    (proxy->tally->count < ERRANDS_MAX &&
	     (!TAILQ_EMPTY(&bridge->fresh) ||
	      petal_sched_send(bridge->sched, bridge->pump, POKE, NULL, 0) ==
		      0)))
		errand = errand_make(proxy, mail);
	if (errand != NULL) {
		TAILQ_INSERT_TAIL(&bridge->fresh, errand, link);
		proxy->tally->count++;
	}
	pthread_mutex_unlock(&bridge->lock);
	return errand == NULL ? PETAL_ACTOR_LATER : 0;
}

/* NULL: there is no memory. */
static struct tally *tally_of(struct bridge *bridge, const char *kind)
{
	struct tally **place = &bridge->tallies;

	while (*place != NULL && strcmp((*place)->kind, kind) != 0)
		place = &(*place)->next;
	if (*place == NULL && (*place = calloc(1, sizeof(**place))) != NULL)
		strcpy((*place)->kind, kind);
	return *place;
}

/* The proxy traps exits, so that it outlives linked actors, and can free its name. */
static int add_proxy(struct bridge *bridge, const struct name *wanted,
		     const char *kind, struct petal_address *ret_address)
{
	size_t bytes = offsetof(struct name, text) + strlen(wanted->text) + 1;
	struct name *name = malloc(bytes);
	const struct proxy proxy = { bridge, name, tally_of(bridge, kind) };
	const struct petal_sched_spec spec = {
		.behave = relay,
		.state = &proxy,
		.state_bytes = sizeof(proxy),
		.traps_exits = true,
	};
	int err = -ENOMEM;

	if (name == NULL)
		return err;
	memcpy(name, wanted, bytes);
	if (proxy.tally != NULL &&
	    tsearch(name, &bridge->names, compare_names) != NULL)
		err = petal_sched_spawn(bridge->sched, &spec, &name->proxy);
	if (err == 0) {
		sched_keep_local(bridge->sched, name->proxy);
		LIST_INSERT_HEAD(&bridge->all_names, name, link);
		*ret_address = name->proxy;
		return 0;
	}
	tdelete(name, &bridge->names, compare_names);
	free(name);
	return err;
}

static int find(struct sched_finder *finder, const char *text,
		struct petal_address *ret_address)
{
	struct bridge *bridge = STORE_OF(finder, struct bridge, finder);
	char kind[STORE_QUEUE_BYTES];
	struct name wanted = { .finds = 1 }, **found;
	int err = 0;

	if (durable_actor_fault(text, kind) != NULL)
		return -EINVAL;
	strcpy(wanted.text, text);
	pthread_mutex_lock(&bridge->lock);
	found = tfind(&wanted, &bridge->names, compare_names);
	if (found != NULL) {
		(*found)->finds++;
		*ret_address = (*found)->proxy;
	} else {
		err = add_proxy(bridge, &wanted, kind, ret_address);
	}
	pthread_mutex_unlock(&bridge->lock);
	return err;
}

/* The bridge. */

/* Gives up after @timeout_ns in which the ring has confirmed no send. */
static void await_sends(struct bridge *bridge, uint64_t timeout_ns, bool prints)
{
	uint64_t now_ns = petal_clock_now_ns();
	uint64_t end_ns = petal_clock_after_ns(now_ns, timeout_ns);
	uint64_t say_ns = prints ? now_ns + SCHED_SAY_NS : PETAL_CLOCK_NEVER;

	for (uint64_t before; (before = bridge->sends) > 0;) {
		petal_durable_step(bridge->durable, sooner(end_ns, say_ns));
		now_ns = petal_clock_now_ns();
		if (bridge->sends < before)
			end_ns = petal_clock_after_ns(now_ns, timeout_ns);
		if (now_ns >= end_ns)
			return;
		if (now_ns >= say_ns) {
			say_ns = PETAL_CLOCK_NEVER;
			fputs("petal_sched_close: waiting for the ring to store the last "
			      "messages for durable actors\n",
			      stderr);
		}
	}
}

static int drain(struct sched_finder *finder, uint64_t timeout_ns, bool prints)
{
	struct bridge *bridge = STORE_OF(finder, struct bridge, finder);
	const struct errand *errand;
	int err = 0;

	bridge->is_draining = true;
	/* The handler of a turn could send more, or wait for an actor. */
	bridge->durable->is_stopping = true;
	bridge->durable->store->notify = NULL;
	for (struct name *name = LIST_FIRST(&bridge->all_names), *next;
	     name != NULL; name = next) {
		next = LIST_NEXT(name, link);
		if (!sched_empty_inbox(bridge->sched, name->proxy))
			err = -ETIMEDOUT;
	}
	start_fresh(bridge);
	await_sends(bridge, prints ? sooner(timeout_ns, DRAIN_NS) : timeout_ns,
		    prints);
	TAILQ_FOREACH(errand, &bridge->ended, link)
	note_refusal(bridge, errand, false);
	if (bridge->untold.err == 0 && bridge->told.err < 0 &&
	    sched_has_unread_failure(bridge->sched))
		bridge->untold = bridge->told;
	if (bridge->sends > 0)
		err = -ETIMEDOUT;
	if (prints && bridge->untold.err < 0)
		fprintf(stderr,
			"petal_sched_close: a send has failed, to the durable actor %s\n",
			bridge->untold.why);
	if (prints && err < 0)
		fputs("petal_sched_close: the ring has not confirmed the last messages for "
		      "durable actors, so they may be lost\n",
		      stderr);
	return err < 0 ? err : bridge->untold.err;
}

static void bridge_free(struct proxies *proxies)
{
	struct bridge *bridge = STORE_OF(proxies, struct bridge, proxies);

	TAILQ_CONCAT(&bridge->ended, &bridge->started, link);
	TAILQ_CONCAT(&bridge->ended, &bridge->fresh, link);
	for (struct errand *errand = TAILQ_FIRST(&bridge->ended), *next;
	     errand != NULL; errand = next) {
		next = TAILQ_NEXT(errand, link);
		errand_free(errand);
	}
	for (struct tally *tally; (tally = bridge->tallies) != NULL;
	     free(tally))
		bridge->tallies = tally->next;
	tdestroy(bridge->names, free);
	pthread_mutex_destroy(&bridge->lock);
	free(bridge);
}

int petal_durable_attach(struct petal_durable *durable,
			 struct petal_sched *sched)
{
	struct petal_sched_spec spec = { .behave = pump };
	struct bridge *bridge;
	int err;

	if (durable->store == NULL)
		return durable->failure;
	if (durable->proxies != NULL)
		return durable_fail(durable, -EEXIST,
				    "the handle has a scheduler already");
	spec.state = bridge = malloc(sizeof(*bridge));
	if (bridge == NULL)
		return durable_fail(durable, -ENOMEM, DURABLE_NO_MEMORY);
	*bridge = (struct bridge){
		.finder = { .find = find, .drain = drain },
		.proxies.free = bridge_free,
		.durable = durable,
		.sched = sched,
		.started = TAILQ_HEAD_INITIALIZER(bridge->started),
		.ended = TAILQ_HEAD_INITIALIZER(bridge->ended),
		.fresh = TAILQ_HEAD_INITIALIZER(bridge->fresh),
	};
	pthread_mutex_init(&bridge->lock, NULL);
	err = petal_sched_spawn(sched, &spec, &bridge->pump);
	durable->proxies = &bridge->proxies;
	if (err == 0 && (err = sched_add_finder(sched, &bridge->finder)) < 0)
		petal_sched_end(sched, bridge->pump);
	if (err < 0) {
		durable->proxies = NULL;
		bridge_free(&bridge->proxies);
		return durable_fail(
			durable, err,
			"cannot attach the handle to the scheduler: %s",
			petal_strerror(err));
	}
	sched_keep_local(sched, bridge->pump);
	durable->store->notify = poke;
	durable->store->context = bridge;
	poke(bridge);
	return 0;
}
