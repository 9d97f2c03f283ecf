/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/epoch/retain.h"

#include "fabric/replica/storage/disks.h"
#include "fabric/replica/epoch/epochs.h"
#include "fabric/replica/core/former.h"
#include "fabric/replica/core/logging.h"
#include "fabric/replica/core/membership.h"

static void release(struct replica *d, struct daemon_ring *ring)
{
	/* A lost connection may have erased the answers to the first CLOSED. */
	if (ring->older != NULL && ring->older->data_region != NULL)
		ring->older->said_closed = false;
	/* A slot that closes drops the journal's log itself. */
	if (ring->older == NULL && !replica_disks_forget(d, ring->config.id))
		return;
	replica_epochs_drop_older(ring);
	ring->retains = false;
}

/* Writes the last records of the log to the journal, and goes on with a renewal. */
static void flush(struct daemon_ring *log)
{
	struct petal_backup *backup = &log->backup;

	/* Memory from the keeper has no port. */
	if (log->role != DAEMON_BACKUP || backup->port.journal == NULL)
		return;
	replica_epochs_attach_journal(log);
	/* No primary can start this slot again, and only a log without a fence is renewed. */
	backup->fenced = false;
	petal_backup_flush(backup);
}

void replica_retain_step(struct replica *d, struct daemon_ring *ring)
{
	if (ring->older != NULL) {
		replica_epochs_stop_writing(ring->older);
		flush(ring->older);
	}
	/* Our registry may be behind before that. */
	if (!d->checked)
		return;
	if (replica_former_find(&ring->config, d->config.self) < 0) {
		if (replica_tie_is_back(ring))
			return;
		release(d, ring);
		if (!ring->retains)
			replica_say(d, DAEMON_INFO,
				    "ring '%s': the new member has the log on "
				    "its disk, so this node drops its copy",
				    ring->config.name);
	}
}
