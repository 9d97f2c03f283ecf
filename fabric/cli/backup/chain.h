/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_BACKUP_CHAIN_H
#define PETAL_FABRIC_CLI_BACKUP_CHAIN_H

#include <jansson.h>
#include <limits.h>

#include "fabric/cli/common/clock.h"
#include "fabric/cli/backup/index.h"

/**
 * DOC: backup_chain - the numbered entries of one ring
 *
 *    FOLDER/orders/000000000001.petal      FOLDER/sqs.jobs/000000000001.petal
 *
 *    [1 begins][2][3 point][4 point][5 begins, point][6 point]
 *                  ^------- 4 needs these, back to the one that has its trim
 *
 * A backup writes a file for each entry, and a mirror fills its files with many (index.h).
 *
 * Each pack of a backlog on disk (fabric/log/pack.h) is one file, which all points share:
 *
 *    FOLDER/orders/packs-READER/ROW-NUMBER.petal      READER is the beginning of that key
 *
 * A damaged file cannot always be deleted, so further copies are ROW-NUMBER.1.petal and so on. Any
 * good copy will do.
 *
 * If the cluster has lost a pack, ROW-NUMBER.lost.petal says so, and points do without it. That
 * file is signed, so a pack that was removed from the folder is still an error. If the pack comes
 * back, a later backup adds it, which also completes the earlier points.
 *
 * Each further shard of a ring (fabric/log/hash_slots.h) has a chain within that of the first:
 *
 *    FOLDER/bank/000000000007.petal      FOLDER/bank/shard-16/000000000003.petal
 *
 * A point of such a ring is a point in each of these chains. They all have the same time, which no
 * other point of their chains has, and each names the next shard. The first shard's is written
 * last, and without it the others do not count.
 *
 * Entries are only added. Each counts whole or not at all, and is on disk before the next one. So a
 * killed backup leaves at most entries without a point, which the next one continues. Only
 * prune.h deletes files.
 *
 * Functions return 0, or -1 with a whole sentence in @why.
 */

struct backup_chain {
	const struct backup_keys *keys;
	const char *folder;
	char name[BACKUP_NAME_BYTES];
	char path[PATH_MAX - 64];
	uint64_t first, last; /* the numbers of its entries; 0: it has none */
	struct backup_index *index; /* a copy of the chain shares it */
	bool appends;     /* a new entry goes into the last file, if it can */
	bool is_uncached; /* reads get what the disk has, not the page cache */
};

/* Returns the sorted names of the rings in a folder; or NULL. */
json_t *backup_chain_names(const char *folder, char why[BACKUP_WHY_BYTES]);

/* Finds the files of a ring. Its folder need not exist. Call backup_chain_fini() in any case. */
int backup_chain_scan(struct backup_chain *chain,
		      const struct backup_keys *keys, const char *folder,
		      const char *name, char why[BACKUP_WHY_BYTES]);

/* The same for the shard of @ring's ring that begins at the lane @first. */
int backup_chain_scan_shard(struct backup_chain *chain,
			    const struct backup_chain *ring, unsigned first,
			    char why[BACKUP_WHY_BYTES]);

void backup_chain_fini(struct backup_chain *chain);

/* Reads and checks an entry. With @ret_body NULL, it checks only the head and the length. */
int backup_chain_read(const struct backup_chain *chain, uint64_t number,
		      struct backup_head *ret_head, uint8_t **ret_body,
		      char why[BACKUP_WHY_BYTES]);

/* The same by a path. A pack has the number 0. */
int backup_chain_read_path(const struct backup_chain *chain, const char *path,
			   uint64_t number, struct backup_head *ret_head,
			   uint8_t **ret_body, char why[BACKUP_WHY_BYTES]);

/* The file that has an entry. */
void backup_chain_name_file(const struct backup_chain *chain, uint64_t number,
			    char path[PATH_MAX]);

/*
 * Finds the head behind which the next file is added. Returns 1 with a sentence if the newest file
 * is damaged: @ret_head then has only a number and a time. A whole head that belongs to another
 * key, ring or release is an error.
 */
int backup_chain_last(const struct backup_chain *chain,
		      struct backup_head *ret_head, char why[BACKUP_WHY_BYTES]);

/* Finds the oldest file that the cut of @head needs, and checks all heads on the way. */
int backup_chain_base(const struct backup_chain *chain,
		      const struct backup_head *head,
		      struct backup_head *ret_base, char why[BACKUP_WHY_BYTES]);

/*
 * Finds the last file up to the time @at_ms that has one of the @flags. Its number is 0 if there is
 * none. A bad file is an error, unless an earlier one has the time @at_ms or a later one.
 */
int backup_chain_find(const struct backup_chain *chain, uint64_t at_ms,
		      uint32_t flags, struct backup_head *ret_head,
		      char why[BACKUP_WHY_BYTES]);

/* Finds a shard's part of its ring's point with this time. */
int backup_chain_find_part(const struct backup_chain *chain, uint64_t time_ms,
			   struct backup_head *ret_head,
			   char why[BACKUP_WHY_BYTES]);

/* Checks that each further shard has its part of a point, and the heads of all that part needs. */
int backup_chain_check_parts(const struct backup_chain *ring,
			     const struct backup_head *point,
			     char why[BACKUP_WHY_BYTES]);

/* The earliest time from @time_ms on that is not that of @last, and needs no raising. */
uint64_t backup_chain_new_time(const struct backup_head *last,
			       uint64_t time_ms);

/*
 * Adds an entry behind @last, whose number is 0 if there is none. Arguments: backup_file_seal().
 * Its time is raised to that of @last, unless the cluster's time shows that one to be wrong.
 */
int backup_chain_add(struct backup_chain *chain, const struct backup_head *last,
		     struct backup_head *head, const char *settings,
		     const void *records, size_t length,
		     const struct petal_pack_list *packs,
		     char why[BACKUP_WHY_BYTES]);

enum backup_check { BACKUP_CHECK_NAME, BACKUP_CHECK_HEAD, BACKUP_CHECK_ALL };

/* Whether a pack has a file for the present reader that passes this check. */
bool backup_chain_has_pack(const struct backup_chain *chain,
			   struct petal_pack_name name,
			   enum backup_check check);

/* With @pack NULL, it notes that the cluster has lost the pack. */
int backup_chain_add_pack(const struct backup_chain *chain,
			  struct petal_pack_name name,
			  const struct petal_pack *pack,
			  char why[BACKUP_WHY_BYTES]);

/* Reads which packs a point needs. */
int backup_chain_packs(const struct backup_chain *chain,
		       const struct backup_head *point,
		       struct petal_pack_list *ret_packs,
		       char why[BACKUP_WHY_BYTES]);

/* The size of a point. It begins with zeros, and saves work for the chain's next point. */
struct backup_size {
	uint64_t bytes, pack_bytes; /* all, and the part in packs */
	struct petal_pack_list packs;
	uint8_t reader[PETAL_ROSTER_KEY_BYTES];
};

int backup_chain_size(const struct backup_chain *chain,
		      const struct backup_head *point, struct backup_size *size,
		      char why[BACKUP_WHY_BYTES]);

/*
 * Checks a pack of a point. With @to, it also decrypts it into PETAL_PACK_BYTES_MAX bytes.
 * Returns 1 if the cluster had lost the pack.
 */
int backup_chain_pack(const struct backup_chain *chain,
		      const struct backup_head *point,
		      struct petal_pack_name name, uint8_t *to,
		      size_t *ret_length, char why[BACKUP_WHY_BYTES]);

/*
 * Checks all files, the packs of all points, and that the last point has its records. Returns how
 * many packs of that point the cluster had lost.
 */
int backup_chain_verify(const struct backup_chain *chain,
			void (*progress)(uint64_t bytes),
			struct backup_head *ret_point,
			char why[BACKUP_WHY_BYTES]);

/* Checks only the files that one point needs, the oldest of which is @ret_base. */
int backup_chain_verify_point(const struct backup_chain *chain,
			      const struct backup_head *point,
			      void (*progress)(uint64_t bytes),
			      struct backup_head *ret_base,
			      char why[BACKUP_WHY_BYTES]);

/* Whether there is a point, and all files that the last one needs are intact. */
bool backup_chain_is_usable(const struct backup_chain *chain,
			    void (*progress)(uint64_t bytes));

/* Returns the settings of a point; or NULL. */
json_t *backup_chain_settings(const struct backup_chain *chain,
			      const struct backup_head *point,
			      char why[BACKUP_WHY_BYTES]);

/* Writes the cut of a point into the zeroed memory of a ring, and checks each record. */
int backup_chain_load(const struct backup_chain *chain,
		      const struct backup_head *point, uint8_t *data,
		      uint64_t data_bytes, void (*progress)(uint64_t bytes),
		      char why[BACKUP_WHY_BYTES]);

#endif
