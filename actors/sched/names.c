/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Names of actors, in a hash table with chains. Nothing happens here when an
 * actor ends. A search for a free entry finds by the actor's address that it
 * has ended, and takes the entry.
 *
 * If a supervisor keeps a name, the name has an address of its own. That
 * address leads to the entry, which has the present actor. When the entry is
 * given to others, it gets another generation, so that the old address reaches
 * nobody.
 *
 * A name has an address of its own, so a sender looks it up only once. During a
 * restart, a send gets the error of a full inbox, which senders handle anyway.
 * Price: they try again and again.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "actors/sched/finder.h"
#include "actors/sched/private.h"
#include "actors/sched/simulated.h"

struct sched_name {
	struct petal_u64 who;    /* the actor; 0: none at the moment */
	struct petal_u64 keeper; /* keeps the name for the next one; 0: none */
	/* gives the name to actors, while it lives */
	struct petal_address owner;
	struct petal_u32 generation;
	uint32_t first; /* entry for this hash, from 1 on; 0: none */
	uint32_t next;  /* in the same chain */
	char text[PETAL_SCHED_NAME_BYTES]; /* "": it is in no chain */
};

/* The new actor, owner and keeper of a name; 0: none. */
struct claim {
	struct petal_address who, owner, keeper;
};

int sched_open_names(struct petal_sched *sched)
{
	if (sched->options.names_max > 1u << PETAL_ADDRESS_INDEX_BITS)
		return -EINVAL;
	sched->names = calloc(sched->options.names_max, sizeof(*sched->names));
	pthread_mutex_init(&sched->names_lock, NULL);
	return sched->names == NULL ? -ENOMEM : 0;
}

void sched_close_names(struct petal_sched *sched)
{
	pthread_mutex_destroy(&sched->names_lock);
	free(sched->names);
}

static bool lives(struct petal_sched *sched, struct petal_address who)
{
	return cell_of(sched, who) != NULL;
}

static struct petal_address who_has(const struct sched_name *name)
{
	return (struct petal_address){ petal_load(&name->who, PETAL_RELAXED) };
}

static struct petal_address keeper_of(const struct sched_name *name)
{
	return (struct petal_address){ petal_load(&name->keeper,
						  PETAL_RELAXED) };
}

static bool is_kept(struct petal_sched *sched, const struct sched_name *name)
{
	return lives(sched, keeper_of(name));
}

/* ---- the table, with its lock ---- */

static bool is_taken(struct petal_sched *sched, const struct sched_name *name)
{
	return is_kept(sched, name) || lives(sched, name->owner) ||
	       lives(sched, who_has(name));
}

static uint32_t *chain_of(struct petal_sched *sched, const char *text)
{
	uint32_t hash = 2166136261u; /* FNV-1a */

	for (; *text != 0; text++)
		hash = (hash ^ (uint8_t)*text) * 16777619u;
	return &sched->names[hash % sched->options.names_max].first;
}

/* The link that leads to a name, or the last link of its chain. */
static uint32_t *link_to(struct petal_sched *sched, const char *text)
{
	uint32_t *link = chain_of(sched, text);

	while (*link != 0 && strcmp(sched->names[*link - 1].text, text) != 0)
		link = &sched->names[*link - 1].next;
	return link;
}

/*
 * Finds a free entry. The search begins where the last one ended, so that it is
 * short.
 */
static struct sched_name *free_place(struct petal_sched *sched)
{
	for (uint32_t i = 0; i < sched->options.names_max; i++) {
		struct sched_name *name =
			&sched->names[sched->next_name++ %
				      sched->options.names_max];

		if (is_taken(sched, name))
			continue;
		if (name->text[0] != 0)
			*link_to(sched, name->text) = name->next;
		return name;
	}
	return NULL;
}

static void renew(struct sched_name *name)
{
	uint32_t last = (1u << PETAL_ADDRESS_GENERATION_BITS) - 1;
	uint32_t generation = petal_load(&name->generation, PETAL_RELAXED);

	petal_store(&name->generation, generation % last + 1, PETAL_RELAXED);
}

/*
 * Gives an entry to a claim. The next owner of a kept name gets the same
 * address. In all other cases the address changes.
 */
static int claim_place(struct petal_sched *sched, struct sched_name *name,
		       const struct claim *claim)
{
	bool is_next = is_kept(sched, name) && !lives(sched, name->owner) &&
		       petal_address_equal(keeper_of(name), claim->keeper);
	bool has_it = claim->who.word != 0 &&
		      petal_address_equal(who_has(name), claim->who);

	if (!is_next && is_taken(sched, name))
		return has_it ? 0 : -EEXIST;
	if (!is_next)
		renew(name);
	name->owner = claim->owner;
	petal_store(&name->keeper, claim->keeper.word, PETAL_RELAXED);
	/* [NAME] Release: the generation was stored before. */
	petal_store(&name->who, claim->who.word, PETAL_RELEASE(NAME));
	return 0;
}

static int claim_name(struct petal_sched *sched, const char *text,
		      const struct claim *claim, struct sched_name **ret_name)
{
	uint32_t place = *link_to(sched, text);
	struct sched_name *name = place == 0 ? free_place(sched)
					     : &sched->names[place - 1];

	if (name == NULL)
		return -ENOSPC;
	if (place == 0) {
		strcpy(name->text, text);
		name->next = 0;
		*link_to(sched, text) = (uint32_t)(name - sched->names) + 1;
	}
	*ret_name = name;
	return claim_place(sched, name, claim);
}

static int take_name(struct petal_sched *sched, const char *text,
		     const struct claim *claim, struct sched_name **ret_name)
{
	size_t length = strnlen(text, PETAL_SCHED_NAME_BYTES);
	int err;

	if (length == 0 || length == PETAL_SCHED_NAME_BYTES)
		return length == 0 ? -EINVAL : -ENAMETOOLONG;
	pthread_mutex_lock(&sched->names_lock);
	err = claim_name(sched, text, claim, ret_name);
	pthread_mutex_unlock(&sched->names_lock);
	return err;
}

static struct petal_address address_of_name(const struct petal_sched *sched,
					    const struct sched_name *name)
{
	uint32_t generation = petal_load(&name->generation, PETAL_RELAXED);
	struct petal_address address =
		petal_address_of((uint32_t)(name - sched->names), generation);

	address.word |= PETAL_ADDRESS_NAME;
	return address;
}

int petal_sched_name(struct petal_sched *sched, struct petal_address who,
		     const char *name)
{
	const struct claim claim = { .who = who };
	struct sched_name *place;

	return lives(sched, who) ? take_name(sched, name, &claim, &place)
				 : -ESRCH;
}

uint64_t sched_monotonic_ns(const struct petal_sched *sched, uint64_t at_ns)
{
	if (sched->options.threads != 0 || at_ns == PETAL_CLOCK_NEVER)
		return at_ns;
	return petal_clock_after_ns(
		petal_clock_now_ns(),
		at_ns > sched->now_ns ? at_ns - sched->now_ns : 0);
}

int sched_add_finder(struct petal_sched *sched, struct sched_finder *finder)
{
	int err = -EEXIST;

	pthread_mutex_lock(&sched->names_lock);
	if (sched->finder == NULL) {
		sched->finder = finder;
		err = 0;
	}
	pthread_mutex_unlock(&sched->names_lock);
	return err;
}

static int find(struct petal_sched *sched, const char *name, bool is_for_other,
		struct petal_address *ret_address)
{
	const struct sched_name *found;
	struct sched_finder *finder;
	int err = -ENOENT;
	uint32_t place;

	pthread_mutex_lock(&sched->names_lock);
	place = *link_to(sched, name);
	found = place == 0 ? NULL : &sched->names[place - 1];
	if (found != NULL && is_taken(sched, found)) {
		*ret_address = is_kept(sched, found)
				       ? address_of_name(sched, found)
				       : who_has(found);
		err = 0;
	}
	finder = sched->finder;
	pthread_mutex_unlock(&sched->names_lock);
	if (err == -ENOENT && finder != NULL &&
	    name[strcspn(name, "/@")] == '/')
		return is_for_other ? -EXDEV
				    : finder->find(finder, name, ret_address);
	return err == -ENOENT && sched->gates != NULL
		       ? sched_find_out(sched, name, ret_address)
		       : err;
}

int petal_sched_find(struct petal_sched *sched, const char *name,
		     struct petal_address *ret_address)
{
	return find(sched, name, false, ret_address);
}

int sched_find_for_other(struct petal_sched *sched, const char *name,
			 struct petal_address *ret_address)
{
	int err = find(sched, name, true, ret_address);

	return err == 0 && sched_is_kept_local(sched, *ret_address) ? -EXDEV
								    : err;
}

/* ---- for supervisors ---- */

int sched_keep_name(struct petal_sched *sched, const char *text,
		    struct petal_address owner, struct petal_address keeper,
		    struct petal_address *ret_name)
{
	const struct claim claim = { .owner = owner, .keeper = keeper };
	struct sched_name *name;
	int err = take_name(sched, text, &claim, &name);

	if (err == 0)
		*ret_name = address_of_name(sched, name);
	return err;
}

void sched_lend_name(struct petal_sched *sched, struct petal_address name,
		     struct petal_address who)
{
	/* [NAME] Release: as in claim_place(). */
	petal_store(&sched->names[petal_address_index(name)].who, who.word,
		    PETAL_RELEASE(NAME));
}

/* This also works if an owner further down has ended. */
void sched_give_name_back(struct petal_sched *sched, const char *text,
			  struct petal_address owner,
			  struct petal_address keeper)
{
	struct sched_name *name;
	uint32_t place;

	pthread_mutex_lock(&sched->names_lock);
	place = *link_to(sched, text);
	name = place == 0 ? NULL : &sched->names[place - 1];
	if (name != NULL && petal_address_equal(keeper_of(name), keeper) &&
	    (petal_address_equal(name->owner, owner) ||
	     !lives(sched, name->owner))) {
		renew(name);
		name->owner.word = 0;
		petal_store(&name->keeper, 0, PETAL_RELAXED);
	}
	pthread_mutex_unlock(&sched->names_lock);
}

/* ---- for senders ---- */

/*
 * Finds the entry for the address of a name. NULL: the entry has another name
 * by now, or this is no such address.
 */
static struct sched_name *name_of(struct petal_sched *sched,
				  struct petal_address address,
				  struct petal_address *ret_who)
{
	uint32_t index = petal_address_index(address);
	struct sched_name *name = &sched->names[index];

	if (address.word >> 56 != PETAL_ADDRESS_NAME >> 56 ||
	    index >= sched->options.names_max)
		return NULL;
	/*
	 * [NAME] Acquire: the generation that is loaded next is not older than
	 * the actor.
	 */
	ret_who->word = petal_load(&name->who, PETAL_ACQUIRE(NAME));
	return petal_load(&name->generation, PETAL_RELAXED) ==
			       petal_address_generation(address)
		       ? name
		       : NULL;
}

struct cell *sched_by_name(struct petal_sched *sched, struct petal_address *to)
{
	struct petal_address who;
	struct cell *cell = NULL;

	if (name_of(sched, *to, &who) != NULL)
		cell = cell_of(sched, who);
	if (cell != NULL)
		*to = who;
	return cell;
}

int sched_absent(struct petal_sched *sched, struct petal_address to)
{
	struct petal_address who;
	const struct sched_name *name = name_of(sched, to, &who);

	return name != NULL && is_kept(sched, name) ? -EAGAIN : -ESRCH;
}

struct petal_address petal_sched_who(struct petal_sched *sched,
				     struct petal_address address)
{
	reach(sched, &address);
	return address;
}

const char *petal_sched_name_of(struct petal_sched *sched,
				struct petal_address who)
{
	reach(sched, &who);
	for (uint32_t i = 0; who.word != 0 && i < sched->next_name &&
			     i < sched->options.names_max;
	     i++)
		if (petal_address_equal(who_has(&sched->names[i]), who))
			return sched->names[i].text;
	return "";
}
