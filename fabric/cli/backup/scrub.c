/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/backup/scrub.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "shm/clock.h"

/* The pace is that of a node's scrubber, 2 MB/s, and takes at most a tenth of the mirror's time. */
#define NS_PER_BYTE 500u
#define NS_PER_FILE PETAL_MS(10)
#define TIME_SHARE 10u
#define PAUSE_LEAST_NS PETAL_S(1)
#define PAUSE_MOST_NS PETAL_S(86400)

void backup_scrub_skip_files(struct backup_scrub *scrub)
{
	scrub->file = 0;
}

void backup_scrub_fini(struct backup_scrub *scrub)
{
	free(scrub->packs);
	scrub->packs = NULL;
}

static void begin_pass(struct backup_scrub *scrub,
		       const struct backup_head *last,
		       const struct petal_pack_list *packs)
{
	scrub->is_in_pass = true;
	scrub->file = last->number;
	scrub->end_pos = UINT64_MAX;
	scrub->pack = (struct petal_pack_name){ 0 };
	scrub->packs = packs == NULL ? NULL : malloc(sizeof(*packs));
	if (scrub->packs != NULL)
		memcpy(scrub->packs, packs, petal_pack_list_bytes(packs));
}

static void end_pass(struct backup_scrub *scrub, uint64_t now_ns)
{
	backup_scrub_fini(scrub);
	scrub->is_in_pass = false;
	scrub->due_ns =
		now_ns + MIN(MAX(now_ns - scrub->first_ns, PAUSE_LEAST_NS),
			     PAUSE_MOST_NS);
}

static int read_file(struct backup_scrub *scrub,
		     const struct backup_chain *chain, size_t *ret_length,
		     char *why)
{
	struct backup_head head;
	uint8_t *body;

	if (backup_chain_read(chain, scrub->file, &head, &body, why) < 0) {
		backup_scrub_skip_files(scrub);
		return -1;
	}
	free(body);
	scrub->file--;
	scrub->end_pos = head.from_pos;
	*ret_length = head.body_bytes;
	return 0;
}

static bool find_pack(struct backup_scrub *scrub,
		      const struct petal_pack_list *packs)
{
	while (scrub->packs != NULL && packs != NULL &&
	       petal_pack_list_after(scrub->packs, &scrub->pack)) {
		if (petal_pack_list_has(packs, scrub->pack))
			return true;
	}
	return false;
}

enum backup_scrub_outcome backup_scrub_step(struct backup_scrub *scrub,
					    const struct backup_chain *chain,
					    const struct backup_head *last,
					    const struct petal_pack_list *packs,
					    uint64_t *ret_next_ns,
					    char why[BACKUP_WHY_BYTES])
{
	enum backup_scrub_outcome outcome = BACKUP_SCRUB_INTACT;
	uint64_t begun_ns = petal_clock_now_ns();
	struct backup_chain disk = *chain;
	size_t length = 0;

	disk.is_uncached = true;
	scrub->due_ns = begun_ns;
	if (scrub->first_ns == 0)
		scrub->first_ns = begun_ns;
	if (!scrub->is_in_pass)
		begin_pass(scrub, last, packs);
	if (scrub->file != 0 && scrub->end_pos > last->trim_pos) {
		if (read_file(scrub, &disk, &length, why) < 0)
			outcome = BACKUP_SCRUB_BAD_FILE;
	} else if (!find_pack(scrub, packs)) {
		end_pass(scrub, begun_ns);
	} else if (backup_chain_pack(&disk, last, scrub->pack, NULL, &length,
				     why) < 0) {
		outcome = BACKUP_SCRUB_BAD_PACK;
	}
	*ret_next_ns =
		begun_ns + MAX(NS_PER_FILE + (uint64_t)length * NS_PER_BYTE,
			       TIME_SHARE * (petal_clock_now_ns() - begun_ns));
	return outcome;
}
