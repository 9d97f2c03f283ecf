/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REGISTRY_NODES_H
#define PETAL_FABRIC_REGISTRY_NODES_H

#include <stdbool.h>
#include <stdint.h>

#include "fabric/config/config.h"
#include "fabric/registry/registry.h"

/**
 * DOC: nodes - the list of nodes that a cluster has now
 *
 * A cluster begins with the list in petald.conf(5). The first change of this
 * list (petal node) stores it in the registry, under the key "nodes". From then
 * on, the list in the registry counts, and not that in the files. Each change
 * makes a new list, whose generation is one higher:
 *
 *    generation 1   petald.conf, no key   nodes 1 2 3
 *    generation 2   the key "nodes"       nodes 1 2 3 4: node 4 was added
 *    generation 3   the key "nodes"       nodes 1 2 3 4, and now node 4 votes
 *
 * fabric/registry/generation.h explains how the registry gets the members of a
 * new list.
 *
 * The value of the key is JSON, with an array for each node:
 *
 *    {"version": 1, "generation": 2, "last": 4, "nodes": [
 *      [1, 1, "a", "rack-1", "10.0.0.1:7101", ":7201", ":7301"], ...]}
 *       |  |   |      |         fabric      registry  clients, or ""
 *       |  |  name  domain
 *       |  1: it votes; 0: it does not; -1: it is a client, which never votes
 *       number
 *
 * A list with a client has version 2, because 0.2.0 would give that node a vote and copies.
 *
 * "last" is the number of the node that was added last, even if that node has left.
 *
 * An address that begins with ":" has the host of the fabric address. So 64
 * nodes have room in one value, unless their names are long.
 *
 * Always true: petal_nodes_check() accepts each list that a function here
 * returns, or stores.
 *
 * The functions do no I/O and read no clock. Any thread may call them.
 */

#define PETAL_NODES_KEY "nodes"
#define PETAL_NODES_WHY_BYTES 256u

/* The nodes are in the order of their numbers. */
struct petal_nodes {
	uint32_t generation;
	uint32_t last; /* the number that was given out last */
	unsigned count;
	struct petal_config_node at[PETAL_MEMBER_MAX];
};

/**
 * petal_nodes_begin() - make the first list, that of a configuration
 */
void petal_nodes_begin(struct petal_nodes *ret_list,
		       const struct petal_config *config);

/**
 * petal_nodes_check() - check a list
 * @ret_why: after a failure, what is wrong, as a part of a sentence
 *
 * Return: 0; -EINVAL.
 */
int petal_nodes_check(const struct petal_nodes *list,
		      char ret_why[PETAL_NODES_WHY_BYTES]);

/**
 * petal_nodes_find() - find a node by its number
 *
 * Return: NULL if the list has no such node.
 */
const struct petal_config_node *petal_nodes_find(const struct petal_nodes *list,
						 uint32_t node);

/**
 * petal_nodes_named() - find a node by its name
 *
 * Return: NULL if the list has no such node.
 */
const struct petal_config_node *
petal_nodes_named(const struct petal_nodes *list, const char *name);

/**
 * petal_nodes_is_same_place() - whether two nodes have the same three addresses
 */
bool petal_nodes_is_same_place(const struct petal_config_node *one,
			       const struct petal_config_node *other);

/**
 * petal_nodes_number() - choose a number for a new node
 *
 * The numbers are given out in turn, so a removed node that is started again cannot
 * be taken for the new one. After PETAL_MEMBER_NODE_MAX comes the lowest free number.
 *
 * Return: the number; 0 if all numbers are in use.
 */
uint32_t petal_nodes_number(const struct petal_nodes *list);

/**
 * petal_nodes_add() - make the next list, with one more node
 * @node: the new node, which has no vote at first
 * @ret_why: after a failure, what is wrong, as a part of a sentence
 *
 * Return: 0; -EALREADY: the list has exactly this node; -EEXIST: another node
 * has the number, the name or an address; -EINVAL. After a failure, the list
 * has not changed.
 */
int petal_nodes_add(struct petal_nodes *list,
		    const struct petal_config_node *node,
		    char ret_why[PETAL_NODES_WHY_BYTES]);

/**
 * petal_nodes_move() - make the next list, with other addresses of a node
 * @node: the node with its new addresses; only its number and addresses are used
 *
 * Return: 0; -EALREADY: the node has these addresses; -ENOENT: there is no such
 * node; -EEXIST; -EINVAL. After a failure, the list has not changed.
 */
int petal_nodes_move(struct petal_nodes *list,
		     const struct petal_config_node *node,
		     char ret_why[PETAL_NODES_WHY_BYTES]);

/**
 * petal_nodes_role() - make the next list, in which a node is a client or a server
 * @ret_why: after a failure, what is wrong, as a part of a sentence
 *
 * A new client loses its vote. A new server may ask for one.
 *
 * Return: 0; -EALREADY: the node has this role; -ENOENT: there is no such node;
 * -EINVAL: too few servers would be left. After a failure, the list has not changed.
 */
int petal_nodes_role(struct petal_nodes *list, uint32_t node, bool is_client,
		     char ret_why[PETAL_NODES_WHY_BYTES]);

/**
 * petal_nodes_remove() - make the next list, without a node
 * @ret_why: after a failure, what is wrong, as a part of a sentence
 *
 * The remaining voters share the votes. Other nodes may ask for one then.
 *
 * Return: 0; -ENOENT: there is no such node; -EINVAL: too few nodes would be
 * left. After a failure, the list has not changed.
 */
int petal_nodes_remove(struct petal_nodes *list, uint32_t node,
		       char ret_why[PETAL_NODES_WHY_BYTES]);

/**
 * petal_nodes_vote() - make the next list, in which a node votes
 * @node: the node that asks; it is up, and has all keys
 * @up: for each number, whether that node is up
 *
 * The votes are distributed as in a new cluster (fabric/config/votes.h), but
 * only among the nodes that have one, and this node. So another node may lose
 * its vote, but only for a more even spread over the domains. No vote moves if
 * fewer voters would be up afterwards, unless all voters are up, and a cluster that
 * gets its third domain has too many in one.
 *
 * A single vote more may give a domain half of all votes. Then a second node that
 * is up gets a vote, too, if that restores the balance. The second node may still
 * lack keys, so the voters that are up must be a majority without it.
 *
 * Return: whether the node gets a vote. If it gets none, or has one, the list has
 * not changed.
 */
bool petal_nodes_vote(struct petal_nodes *list, uint32_t node,
		      const bool up[PETAL_MEMBER_NODE_MAX + 1]);

/**
 * petal_nodes_have_majority() - whether most voters of a list are up
 * @up: for each number, whether that node is up
 */
bool petal_nodes_have_majority(const struct petal_nodes *list,
			       const bool up[PETAL_MEMBER_NODE_MAX + 1]);

/**
 * petal_nodes_encode() - write a list as the value of the key
 *
 * Return: the length of the value; -EMSGSIZE: the registry has no room for it;
 * -EILSEQ: a name is not UTF-8.
 */
int petal_nodes_encode(const struct petal_nodes *list,
		       char ret_value[PETAL_REGISTRY_VALUE_MAX]);

/**
 * petal_nodes_parse() - read the value of the key
 * @value: untrusted
 *
 * Return: 0; -PETAL_EVERSION: a later release has written the value;
 * -PETAL_ECORRUPT.
 */
int petal_nodes_parse(const void *value, uint32_t length,
		      struct petal_nodes *ret_list);

#endif
