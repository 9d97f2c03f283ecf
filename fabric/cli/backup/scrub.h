/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_BACKUP_SCRUB_H
#define PETAL_FABRIC_CLI_BACKUP_SCRUB_H

#include "fabric/cli/backup/chain.h"

/**
 * DOC: backup_scrub - a mirror reads again what its last point needs
 *
 * A pass over a ring reads its numbered files from the newest one back, and then its packs, past
 * the page cache. It covers what the point needed when the pass began and still needs, so it ends
 * however fast the ring grows. Files that only older points need are left to --verify, because the
 * cluster could not replace them.
 *
 * The pause after a pass is as long as the ring has been mirrored, and at most a day. So a bad
 * disk shows soon, and a good one costs little.
 */

struct backup_scrub {
	uint64_t due_ns;   /* of the next step */
	uint64_t first_ns; /* of the first pass */
	bool is_in_pass;
	/* The next numbered file, or 0, and the position at which its records end. */
	uint64_t file, end_pos;
	struct petal_pack_list *packs; /* of this pass; NULL: none */
	struct petal_pack_name pack;   /* the last one that was read */
};

enum backup_scrub_outcome {
	BACKUP_SCRUB_INTACT,
	BACKUP_SCRUB_BAD_FILE,
	BACKUP_SCRUB_BAD_PACK, /* no copy of scrub->pack is intact */
};

/*
 * Reads at most one file or pack. Damage comes with a sentence.
 * @last: the head of the newest file
 * @packs: those of the last point; or NULL
 * @ret_next_ns: before this time, the next step of any ring would exceed the pace
 */
enum backup_scrub_outcome backup_scrub_step(struct backup_scrub *scrub,
					    const struct backup_chain *chain,
					    const struct backup_head *last,
					    const struct petal_pack_list *packs,
					    uint64_t *ret_next_ns,
					    char why[BACKUP_WHY_BYTES]);

/* The chain has begun again, so the pass needs none of its older numbered files. */
void backup_scrub_skip_files(struct backup_scrub *scrub);

void backup_scrub_fini(struct backup_scrub *scrub);

#endif
