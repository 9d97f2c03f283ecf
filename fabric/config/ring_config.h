/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CONFIG_RING_CONFIG_H
#define PETAL_FABRIC_CONFIG_RING_CONFIG_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "actors/port.h"
#include "fabric/log/log.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: ring_config - the metadata of a ring: its members, its epoch and its queues
 *
 * A ring is a log of records on three nodes, the members of the ring, in memory and on disk. One
 * member, the primary, accepts records and hands out their messages. An epoch is a period in which
 * the ring has the same primary. The lsn is the number of a record in the ring. A level says which
 * failures a record survives (enum petal_level).
 *
 * The registry is a small replicated store on the nodes, which has one JSON value for each ring,
 * under the key "ring/NAME". Nodes change this value only by compare-and-swap:
 *
 *    {"id": 7, "epoch": 1, "primary": 1, "state": "open",
 *     "data_bytes": 16777216,
 *     "sealed": {"epoch": 0, "lsn": 0, "pos": 0, "crc": 0},
 *     "loss": {"epoch": 0, "lsn": 0},
 *     "when_out": "replace", "degraded": {"epoch": 0, "node": 0},
 *     "level": {"least": "mem3", "epoch": 1},
 *     "members": [{"node": 1, "inc": "9f..", "disk": "07.."}, ...],
 *     "queues": [{"name": "stanzas", "slots": 4096, "lease_ns": 2000000000,
 *                 "known_ids": 0, "follows": 0}]}
 *
 * state     "recovering" from the beginning of an epoch until its primary has the log of the
 *           earlier epochs. After that, "open". If fewer than two members still have the log in
 *           memory, one of these states replaces "recovering":
 *
 *           "recovering-from-disks": all members have lost their memory, so the primary recovers
 *           the log from the disks of two or more members.
 *
 *           "recovering-from-one-disk": the primary recovers the log from a single member, because
 *           an operator has decided not to wait for a second one.
 *
 *           "recovering-from-survivor": the primary recovers the log from a single member, which
 *           certainly has all acknowledged records (see "level" below).
 *
 * sealed    the last record of the earlier epochs. The primary sets this field once in each epoch,
 *           when the state becomes "open" (rule I9 in docs/internals/protocol.md).
 *
 * loss      epoch: the last epoch that began after a possible loss of acknowledged records; 0:
 *           never. Records of earlier epochs may be missing if their lsn is "lsn" or higher.
 *           "most" is the greatest possible number of missing records, if this number is known.
 *           The warning covers all losses that no operator has confirmed. "confirmed": an operator
 *           has done so. While that epoch is recovering, the warning is provisional. With "back",
 *           the other keys then still describe the loss from so many epochs before.
 *
 * when_out  what the ring does when a member stays away: enum petal_ring_config_out.
 *
 * degraded  epoch: the epoch in which the ring began to work with two members instead of three.
 *           node: the missing member. Both fields are 0 while the ring works with three members.
 *
 * level     least: the ring acknowledges a record, and hands out its messages, only when the record
 *           has reached this level. epoch: in this epoch and the later ones, the ring acknowledges
 *           a record only when all three members have it. So a member whose log ends in one of
 *           these epochs has all acknowledged records, and may continue alone if the other two
 *           members are lost. epoch is 0 if the ring does not wait for all three members.
 *           "changed": true, until the ring has opened with a level that an operator has set. Its
 *           earlier records may have reached only mem2 so far.
 *
 * known_ms  optional: the queues forget an id this long after they have accepted its message.
 *
 * queues    If a lease is longer than an hour, "long" has its duration in milliseconds, and
 *           "lease_ns" has an hour, which is the most that nodes before 0.3.0 accept.
 *           A queue that keeps a value for each key has "state": true.
 *
 * sparse    true: the ring takes memory only for its records, and none for its next epoch. Other
 *           rings do not have this key.
 *
 * grows_to  the ring sizes itself, and grows up to so many bytes under load. While it is smaller,
 *           the key "small_bytes" replaces "data_bytes". A ring with a stated size has neither
 *           key.
 *
 * restoring true: `petal restore` has made the ring, and has not finished it. No program can open
 *           it. Other rings do not have this key.
 *
 * home      optional: the member from which a failure has taken the primary's role, and to which
 *           the ring returns.
 *
 * pinned    true: an operator has placed the ring, so balancing leaves it alone. Other rings do not
 *           have this key.
 *
 * splitting true: the shard has given up the upper part of its range, and holds the messages and
 *           states of that part until a new shard has them. Other rings do not have this key.
 *
 * stage     "creating", "abandoned" or "deleting": this is the first shard of a ring that may lack
 *           some of its other shards. No program can open it. Other rings do not have this key.
 *
 * members   inc: the incarnation of the member, which is a random name for its memory. disk: the
 *           uuid of its journal, the file in which the node stores the records of all its rings. If
 *           a member comes back with empty memory or with another journal, its inc or disk is new,
 *           and the member is a learner. The primary does not use the acknowledgements of a learner
 *           for the levels. When the learner has got all records, the primary writes the learner's
 *           new inc and disk into this value.
 */

/* From where the new primary recovers the log when an epoch begins. */
enum petal_ring_config_source {
	PETAL_RING_CONFIG_MEMORY, /* the memory of two or more members */
	PETAL_RING_CONFIG_DISKS,  /* the disks of two or more members */
	/*
	 * The memory or disk of one member, because an operator has accepted that records may be
	 * lost.
	 */
	PETAL_RING_CONFIG_ONE_DISK,
	/* One member, which certainly has all acknowledged records. */
	PETAL_RING_CONFIG_SURVIVOR,
};

/*
 * The reaction of a ring when a member stays away. While a member is away, no record reaches mem3
 * or disk3.
 */
enum petal_ring_config_out {
	PETAL_RING_CONFIG_REPLACE, /* another node takes the member's place */
	/* The ring works with two members. A wait for mem3 or disk3 returns PETAL_RING_DEGRADED. */
	PETAL_RING_CONFIG_DEGRADE,
	/* The ring does nothing. A wait for mem3 or disk3 ends only when the member is back. */
	PETAL_RING_CONFIG_BLOCK,
};

/* Whether a ring with shards has all of them. Only its first shard says so. */
enum petal_ring_config_stage {
	PETAL_RING_CONFIG_WHOLE,
	PETAL_RING_CONFIG_CREATING,
	PETAL_RING_CONFIG_ABANDONED,
	PETAL_RING_CONFIG_DELETING,
};

struct petal_ring_config_degraded {
	/*
	 * The epoch in which the ring began to work with two members; 0: the ring has three
	 * members.
	 */
	uint32_t epoch;
	uint32_t node; /* id of the missing member; 0: none */
};

struct petal_ring_config_level {
	enum petal_level least; /* mem2, mem3, disk2 or disk3 */
	/*
	 * Since this epoch, the ring acknowledges a record only when all three members have it; 0:
	 * the ring does not wait for all three members.
	 */
	uint32_t epoch;
	bool is_changed; /* the ring has not opened with this level yet */
};

/* The least level of a new ring, unless its creator states one. */
#define PETAL_RING_CONFIG_LEVEL PETAL_LEVEL_DISK2

struct petal_ring_config_loss {
	/* The last epoch that began after a possible loss of acknowledged records; 0: none. */
	uint32_t epoch;
	/*
	 * Greatest possible number of missing records; 0: unknown.
	 */
	uint32_t most;
	/* Records of earlier epochs may be missing if their lsn is this number or higher. */
	uint64_t lsn;
};

#define PETAL_RING_CONFIG_PREFIX "ring/"
#define PETAL_RING_CONFIG_INC_BYTES 33u /* 32 hexadecimal digits and a 0 */

/* A value of the registry. The text above explains the fields that the JSON value also has. */
struct petal_ring_config {
	char name[32]; /* name of the ring */
	/*
	 * The ring's id. The id is 1 to UINT32_MAX, because some RDMA adapters send only 32 bits
	 * with a write.
	 */
	uint64_t id;
	/* Version of the value in the registry, for compare-and-swap. */
	uint64_t version;
	uint32_t epoch;   /* number of the present epoch, from 1 on */
	uint32_t primary; /* id of the primary */
	bool recovering;  /* the state is not "open" */
	bool is_sparse;   /* since 0.3.0 */
	/* The next three and full_order are in former padding, since 0.4.0. */
	bool is_loss_confirmed : 1;
	bool is_restoring : 1;
	unsigned home : 2; /* 1 + the index of that member; 0: none */
	/* The next three are in former padding, since 0.5.0. */
	bool is_pinned : 1;
	bool is_splitting : 1;
	unsigned stage : 2; /* enum petal_ring_config_stage */
	uint8_t full_order; /* "grows_to" is 2 to this power; 0: the size is stated */
	enum petal_ring_config_source source; /* valid if recovering */
	struct petal_record_cursor sealed;    /* see rings/record.h */
	struct petal_ring_config_loss loss;
	enum petal_ring_config_out when_out;
	struct petal_ring_config_degraded degraded;
	struct petal_ring_config_level level;
	uint32_t members[PETAL_LOG_MEMBERS]; /* node ids, all different */
	char incs[PETAL_LOG_MEMBERS][PETAL_RING_CONFIG_INC_BYTES];
	char disks[PETAL_LOG_MEMBERS][PETAL_RING_CONFIG_INC_BYTES];
	uint16_t loss_back;   /* since 0.4.0, in former padding */
	uint64_t data_bytes;  /* size of the ring's data area */
	unsigned queue_count; /* number of used entries in queues */
	uint32_t known_ms; /* since 0.3.0; earlier releases have padding here */
	struct petal_queue_geometry queues[PETAL_LOG_QUEUES_MAX];
};

/**
 * petal_ring_config_name_check() - check that a name has 1 to 31 letters, digits, '-' and '_'
 *
 * Return: 0, or -EINVAL when the name is not valid.
 */
int petal_ring_config_name_check(const char *name);

/**
 * petal_ring_config_parse() - parse a value of the registry
 *
 * Return: 0, or -PETAL_ECORRUPT when anything is missing or out of range.
 */
int petal_ring_config_parse(const char *name, const void *value,
			    uint32_t length, uint64_t version,
			    struct petal_ring_config *ret_config);

/**
 * petal_ring_config_loss_json() - make the JSON object "loss"
 */
json_t *petal_ring_config_loss_json(const struct petal_ring_config_loss *loss);

/**
 * petal_ring_config_state() - the text of "state", such as "open" or "recovering"
 */
const char *petal_ring_config_state(const struct petal_ring_config *config);

/**
 * petal_ring_config_out_name() - "replace", "degrade" or "block"
 */
const char *petal_ring_config_out_name(enum petal_ring_config_out out);

/**
 * petal_ring_config_out_parse() - parse "replace", "degrade" or "block"
 * @name: may be NULL, which is invalid
 *
 * Return: 0, or -EINVAL for any other text.
 */
int petal_ring_config_out_parse(const char *name,
				enum petal_ring_config_out *ret_out);

/**
 * petal_ring_config_least() - get the least level of the ring in its present epoch
 *
 * While the ring is degraded, the call returns mem2 instead of mem3, and disk2 instead of disk3.
 */
enum petal_level
petal_ring_config_least(const struct petal_ring_config *config);

/**
 * petal_ring_config_had() - get the level that each acknowledged record had reached
 *
 * A recovery relies on this level. It is below the least level until a change has taken effect.
 */
static inline enum petal_level
petal_ring_config_had(const struct petal_ring_config *config)
{
	return config->level.is_changed ? PETAL_LEVEL_MEM2
					: config->level.least;
}

/**
 * petal_ring_config_promise() - set "degraded" and "level.epoch" for a new epoch
 * @config: the value of the ring, in which the caller must already have set the new epoch
 * @out: the node that is missing, or 0 if all three members take part
 */
void petal_ring_config_promise(struct petal_ring_config *config, uint32_t out);

/**
 * petal_ring_config_is_alone() - whether the ring is being recovered from one member only
 */
bool petal_ring_config_is_alone(const struct petal_ring_config *config);

/**
 * petal_ring_config_level_parse() - parse a least level: mem2, mem3, disk2 or disk3
 * @name: may be NULL, which is invalid
 *
 * Return: 0, or -EINVAL for any other text.
 */
int petal_ring_config_level_parse(const char *name,
				  enum petal_level *ret_level);

/**
 * petal_ring_config_shape() - parse "queues", "data_bytes" and "known_ms"
 * @object: a value of the registry, or a request to create a ring
 *
 * If "slots" is missing or 0, the queue gets 4096 slots. Two queues must not have the same name.
 *
 * Return: 0, or -EINVAL when a value is missing or out of range.
 */
int petal_ring_config_shape(const json_t *object,
			    struct petal_ring_config *config);

/**
 * petal_ring_config_json() - make the JSON object for the registry
 */
json_t *petal_ring_config_json(const struct petal_ring_config *config);

/**
 * petal_ring_config_geometry() - get the layout of the ring's memory
 */
struct petal_log_geometry
petal_ring_config_geometry(const struct petal_ring_config *config);

/**
 * petal_ring_config_member() - the index of a node among the members
 *
 * Return: 0 to PETAL_LOG_MEMBERS - 1, or -ENOENT when the node is not a member.
 */
int petal_ring_config_member(const struct petal_ring_config *config,
			     uint32_t node);

#ifdef __cplusplus
}
#endif

#endif
