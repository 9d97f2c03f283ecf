/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Starts C-Raft again after its disk was full or has failed.
 *
 * C-Raft cannot go on after a failed write, so it closes. Once a second, a test file shows whether
 * the disk takes a segment. Then C-Raft reads its log again, as after a restart of the process. So
 * Raft sees only a member that has crashed and come back.
 *
 * The caller's keys must not go back meanwhile. So C-Raft applies its log to a second state
 * machine, until that has the revision of the first one. Equal revisions have equal keys.
 *
 * Rejected: only a reserve of space. C-Raft creates its files itself, so another program may take
 * the space between its release and its use.
 */
#include "fabric/registry/generation.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "fabric/config/replace.h"
#include "shm/error.h"

#define AGAIN_MS 1000u
#define TEST_FILE "room"
#define TEST_BYTES (REGISTRY_SEGMENT_BYTES + (64u << 10))

bool registry_resume_may_follow(int failed)
{
	return failed == -ENOSPC || failed == -PETAL_EDISK;
}

int registry_resume_test_disk(struct petal_registry *registry)
{
	int fd, err;

	petal_reserve_lend(registry->reserve, TEST_BYTES, false);
	fd = openat(registry->dir_fd, TEST_FILE,
		    O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
	if (fd < 0)
		return errno == EDQUOT ? -ENOSPC : -errno;
	unlinkat(registry->dir_fd, TEST_FILE, 0);
	err = -posix_fallocate(fd, 0, TEST_BYTES);
	if (err == 0)
		err = petal_file_fill(fd, TEST_FILE, sizeof(TEST_FILE));
	/* Some file systems reuse the blocks only after a commit. */
	if (ftruncate(fd, 0) == 0)
		fsync(fd);
	close(fd);
	return err == -EDQUOT ? -ENOSPC : err;
}

struct petal_registry_fsm *registry_resume_keys(struct petal_registry *registry)
{
	if (registry->replay != NULL &&
	    (registry->sealed ||
	     registry->replay->revision >= registry->fsm.revision)) {
		free(registry->replay);
		registry->replay = NULL;
	}
	return registry->replay != NULL ? registry->replay : &registry->fsm;
}

/* Makes the keys with which the present log begins. */
static int begin_replay(struct petal_registry *registry)
{
	size_t length;
	uint8_t *base;
	int err;

	registry->replay = malloc(sizeof(*registry->replay));
	if (registry->replay == NULL)
		return -ENOMEM;
	petal_registry_fsm_init(registry->replay);
	if (registry->generation == 1)
		return 0;
	err = registry_store_base_read(registry, &base, &length);
	if (err < 0)
		return err;
	err = petal_registry_fsm_restore(registry->replay, base, length);
	free(base);
	return err;
}

static void again_cb(uv_timer_t *timer)
{
	struct petal_registry *registry = timer->data;
	int err;

	if (registry_resume_test_disk(registry) < 0)
		return;
	registry_generation_close(registry);
	if (!registry->sealed && (registry_generation_retire(registry) < 0 ||
				  begin_replay(registry) < 0))
		return;
	registry_lock(registry);
	registry_note_resumed(registry);
	registry_unlock(registry);
	/* Otherwise registry_generation_next() begins the next log. */
	if (registry->sealed)
		return;
	petal_registry_transport_reopen(&registry->transport);
	err = registry_ask_next(registry, !registry->asking);
	if (err == 0)
		return;
	registry_lock(registry);
	registry_note_failed(registry, err);
	registry_unlock(registry);
}

void registry_resume_look(struct petal_registry *registry)
{
	if (registry_resume_may_follow(registry->failed) &&
	    !registry->raft_open &&
	    !uv_is_active((uv_handle_t *)&registry->again))
		uv_timer_start(&registry->again, again_cb, AGAIN_MS, 0);
}
