/* SPDX-License-Identifier: Apache-2.0 */
/* The header of a channel's file, and the other channels of its folder, which relays connect. */
#include "rings/channel/private.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "shm/segment.h"

/* "PETALCHN" in memory: the body of a segment that release 0.2.0 has made for a channel. */
#define OLD_MAGIC UINT64_C(0x4e48434c41544550)

static bool is_old(const struct petal_channel *channel)
{
	struct petal_segment_header header;
	uint64_t magic;

	return !channel_file_fetch(channel, 0, &header, sizeof(header)) &&
	       !channel_file_fetch(channel, header.header_bytes, &magic,
				   sizeof(magic)) &&
	       magic == OLD_MAGIC;
}

int channel_load(struct petal_channel *channel)
{
	uint64_t plain_bytes = (uint64_t)sysconf(_SC_PAGESIZE);
	struct channel_shared shared;
	struct stat status;
	int err = channel_file_fetch(channel, 0, &shared, sizeof(shared));
	uint32_t kind, pages;

	if (err ||
	    petal_load(&shared.magic, PETAL_RELAXED) != PETAL_SEGMENT_MAGIC)
		return err && err != -PETAL_ECORRUPT ? err : -PETAL_EKIND;
	if (petal_load(&shared.layout, PETAL_RELAXED) == PETAL_SEGMENT_LAYOUT)
		return is_old(channel) ? CHANNEL_IS_OLD : -PETAL_EKIND;
	if (petal_load(&shared.layout, PETAL_RELAXED) != CHANNEL_LAYOUT &&
	    petal_load(&shared.layout, PETAL_RELAXED) != CHANNEL_LAYOUT_BEFORE)
		return -PETAL_EVERSION;
	kind = petal_load(&shared.kind, PETAL_RELAXED);
	pages = petal_load(&shared.pages, PETAL_RELAXED);
	channel->page_bytes = petal_load(&shared.page_bytes, PETAL_RELAXED);
	if (kind < CHANNEL_QUEUE || kind > CHANNEL_REQUESTS ||
	    pages > PETAL_CHANNEL_PAGES_DEVICE ||
	    channel->page_bytes < plain_bytes ||
	    channel->page_bytes > PETAL_CHANNEL_BYTES_MAX ||
	    channel->page_bytes & (channel->page_bytes - 1) ||
	    (pages == PETAL_CHANNEL_PAGES_PLAIN &&
	     channel->page_bytes != plain_bytes))
		return -PETAL_ECORRUPT;
	channel->kind = (enum channel_kind)kind;
	channel->pages = (enum petal_channel_pages)pages;
	channel->nodes = petal_load(&shared.nodes, PETAL_RELAXED);
	channel->id = petal_load(&shared.id, PETAL_RELAXED);
	memcpy(channel->device, shared.device, sizeof(channel->device) - 1);
	if (fstat(channel->lock_fd, &status))
		return -errno;
	return (uint64_t)status.st_size < channel_table_bytes(channel)
		       ? -PETAL_ECORRUPT
		       : 0;
}

void channel_sibling_close(struct petal_channel *sibling)
{
	if (!sibling)
		return;
	channel_file_close(sibling);
	channel_memory_close(sibling);
	channel_ways_free(sibling);
	free(sibling->path);
	free(sibling);
}

/* A missing file proves nothing to a program that has lost its way to the folder. */
static int missing_error(struct petal_channel *channel)
{
	struct stat ours, there;

	return fstat(channel->lock_fd, &ours) == 0 &&
			       stat(channel->path, &there) == 0 &&
			       ours.st_ino == there.st_ino &&
			       ours.st_dev == there.st_dev
		       ? -ENOLINK
		       : -EIDRM;
}

int channel_sibling_open(struct petal_channel *channel, const char *shared_name,
			 uint64_t id, struct petal_channel **ret_sibling)
{
	int length = (int)(channel->name - channel->path), err;
	char name[PETAL_CHANNEL_NAME_MAX + 1] = "";
	struct petal_channel *sibling;

	memcpy(name, shared_name, strnlen(shared_name, sizeof(name) - 1));
	if (channel_name_check(name))
		return -PETAL_ECORRUPT;
	/* The mode of a subscriber maps the buffers read-only. */
	sibling = channel_new(CHANNEL_SUBSCRIBER);
	if (!sibling || asprintf(&sibling->path, "%.*s%s", length,
				 channel->path, name) < 0) {
		free(sibling);
		return -ENOMEM;
	}
	sibling->name = sibling->path + length;
	sibling->side = CHANNEL_READERS;
	sibling->rights = channel->rights;
	sibling->clock_offset_ns = channel->clock_offset_ns;
	err = channel_file_open(sibling, AT_FDCWD, sibling->path, O_RDWR);
	if (!err)
		err = channel_load(sibling);
	if (err > 0 || err == -ENOENT || err == -EAGAIN ||
	    err == -PETAL_EKIND || (!err && sibling->id != id))
		err = missing_error(channel);
	if (!err && (sibling->kind == CHANNEL_REQUESTS ||
		     sibling->pages == PETAL_CHANNEL_PAGES_DEVICE))
		err = -PETAL_ECORRUPT;
	if (!err)
		err = channel_table_map(sibling);
	if (err)
		channel_sibling_close(sibling);
	else
		*ret_sibling = sibling;
	return err;
}
