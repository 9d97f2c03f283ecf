/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/daemon/serve/stage.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "fabric/replica/core/clients.h"
#include "fabric/replica/admin/import.h"
#include "fabric/replica/storage/packs.h"
#include "shm/error.h"

struct daemon_stage {
	const struct daemon_client *client;
	struct petal_log log; /* has only its data area, and the size of that */
};

static uint64_t number_of(const json_t *request, const char *key)
{
	return (uint64_t)json_integer_value(json_object_get(request, key));
}

void daemon_stage_close(struct daemon *d, const struct daemon_client *client)
{
	if (d->stage == NULL || d->stage->client != client)
		return;
	replica_import_end(&d->node);
	munmap(d->stage->log.data,
	       d->stage->log.geometry.data_bytes + PETAL_PACK_BYTES_MAX);
	free(d->stage);
	d->stage = NULL;
}

/* The seals keep the program from shrinking the memory while petald reads it. */
static int make_stage(struct daemon *d, const struct daemon_client *client,
		      uint64_t bytes)
{
	int fd = memfd_create("petal-restore", MFD_CLOEXEC | MFD_ALLOW_SEALING);
	void *data = MAP_FAILED;

	if (fd < 0)
		return -1;
	d->stage =
		aligned_alloc(alignof(struct daemon_stage), sizeof(*d->stage));
	if (d->stage != NULL &&
	    ftruncate(fd, (off_t)(bytes + PETAL_PACK_BYTES_MAX)) == 0 &&
	    fcntl(fd, F_ADD_SEALS, F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_SEAL) ==
		    0)
		data = mmap(NULL, bytes + PETAL_PACK_BYTES_MAX, PROT_READ,
			    MAP_SHARED, fd, 0);
	if (data == MAP_FAILED) {
		free(d->stage);
		d->stage = NULL;
		close(fd);
		return -1;
	}
	*d->stage = (struct daemon_stage){
		.client = client,
		.log = { .geometry.data_bytes = bytes, .data = data },
	};
	return fd;
}

void daemon_stage_open(struct daemon *d, struct daemon_client *client,
		       const json_t *request)
{
	uint64_t bytes = number_of(request, "data_bytes");
	int fd;

	daemon_stage_close(d, client);
	if (bytes < PETAL_LOG_DATA_BYTES_MIN ||
	    bytes > PETAL_LOG_DATA_BYTES_MAX || (bytes & (bytes - 1)) != 0) {
		replica_clients_refuse(
			&d->node, client, -EINVAL,
			"expected data_bytes to be a power of two from 64K to 64G");
	} else if (d->stage != NULL) {
		replica_clients_refuse(
			&d->node, client, -EBUSY,
			"another restore is at work on this node");
	} else if ((fd = make_stage(d, client, bytes)) < 0) {
		replica_clients_refuse(
			&d->node, client, -ENOMEM,
			"petald has no memory or no descriptor for the restore");
	} else {
		replica_clients_answer(&d->node, client,
				       json_pack("{s:b}", "ok", 1), &fd, 1);
		close(fd);
	}
}

void daemon_stage_pack(struct daemon *d, struct daemon_client *client,
		       const struct daemon_ring *ring, const json_t *request)
{
	const struct petal_pack_name name = {
		number_of(request, "row"),
		(uint32_t)number_of(request, "number"), 0
	};
	uint64_t bytes = number_of(request, "bytes");
	struct petal_pack *pack = NULL;

	if (d->node.spill.version == 0) {
		replica_clients_refuse(
			&d->node, client, -PETAL_EVERSION,
			"it has a backlog on disk, which needs petal spill on");
		return;
	}
	if (ring == NULL || ring->config.id != number_of(request, "ring") ||
	    !ring->config.is_restoring ||
	    ring->config.primary != d->node.config.self) {
		replica_clients_refuse(
			&d->node, client, -ESTALE,
			"the ring has had a failover during the restore");
		return;
	}
	if (d->stage != NULL && d->stage->client == client &&
	    bytes <= PETAL_PACK_BYTES_MAX)
		pack = petal_pack_open(0, (uint32_t)bytes);
	if (pack != NULL)
		memcpy(pack->bytes,
		       d->stage->log.data + d->stage->log.geometry.data_bytes,
		       bytes);
	if (pack != NULL && petal_pack_is_whole(pack, name))
		replica_packs_import(&d->node, client, ring->config.id, name,
				     pack);
	else
		replica_clients_refuse(
			&d->node, client, -EINVAL,
			"expected restore-open, and then a whole pack");
	petal_pack_close(pack);
}

void daemon_stage_step(struct daemon *d, struct daemon_client *client,
		       struct daemon_ring *ring, const json_t *request)
{
	const struct petal_record_cursor end = {
		number_of(request, "pos"),
		number_of(request, "lsn"),
		(uint32_t)number_of(request, "epoch"),
		(uint32_t)number_of(request, "crc"),
	};
	const struct daemon_import_point point = {
		number_of(request, "lost"),
		number_of(request, "time_ms"),
		json_is_true(json_object_get(request, "keep_expired")),
	};
	const char *why = "expected restore-open first";
	int outcome = -EINVAL;

	if (ring == NULL || ring->config.id != number_of(request, "ring")) {
		why = "the ring was deleted during the restore";
		outcome = -ENOENT;
	} else if (d->stage != NULL && d->stage->client == client) {
		outcome = replica_import_step(ring, &d->stage->log,
					      number_of(request, "trim"), &end,
					      point, &why);
	}
	if (outcome < 0)
		replica_clients_refuse(&d->node, client, outcome, why);
	else
		replica_clients_answer(&d->node, client,
				       json_pack("{s:b, s:b}", "ok", 1, "done",
						 outcome == 0),
				       NULL, 0);
}
