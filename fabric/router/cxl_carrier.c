/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/router/cxl_carrier.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "fabric/router.h"
#include "fabric/router/cxl.h"
#include "shm/clock.h"
#include "shm/error.h"
#include "shm/kernel/device.h"
#include "shm/mix.h"

#define MIB (UINT64_C(1) << 20)
#define STRIDE_MIB 10u
#define OFFSET_DIGITS 12u
#define EACH "expected a device or an offset for each pair of routers"

static_assert(PETAL_CXL_BYTES > 8 * MIB && PETAL_CXL_BYTES <= 9 * MIB,
	      "the sentences say 9 MiB");

/* The listener and the streams of a router with the same address share a device. */
struct device {
	struct device *next;
	const char *node; /* stands for the router */
	char address[ROUTER_ADDRESS_BYTES];
	char path[ROUTER_ADDRESS_BYTES];
	uint64_t offset;
	int fd;
	struct stat status;
	void *memory; /* the mapping, which begins up to one page before @offset */
	uint64_t skipped_bytes;
	size_t mapped_bytes;
	unsigned users;
	uint64_t round, now_ns;
	bool has_told; /* accept() has reported the error of the side */
	struct petal_cxl cxl;
};

struct stream {
	struct router_stream base;
	struct device *device;
	bool is_listener;
	uint64_t round; /* that of the device at the last poll() */
	struct petal_cxl_stream cxl;
};

/* Protects only the list, because each device belongs to the thread of its router. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct device *devices;

static const char *reason_of(int err)
{
	switch (err) {
	case -ENOENT:
		return "it does not exist, expected a DAX device or a file";
	case -EISDIR:
	case -EMEDIUMTYPE:
		return "it is neither a DAX device nor a regular file";
	case -PETAL_EGEOMETRY:
		return "it is too small, expected at least 9 MiB from the offset";
	case -ENOTEMPTY:
		return "it holds other data, which only --overwrite destroys";
	case -EOPNOTSUPP:
		return "this CPU cannot write cache lines back";
	case -PETAL_ETAKEN:
		return "another router of this host uses this router's side, " EACH;
	case -EBUSY:
		return "another program writes to this router's side, " EACH;
	case -EADDRINUSE:
		return "this router uses it under another address, " EACH;
	case -EMLINK:
		return "this router has dialled on all of its 8 lanes";
	case -ETIMEDOUT:
		return "the other router has not answered for 5 s";
	case -ECONNRESET:
		return "the other router has ended, or has started over";
	case -PETAL_EVERSION:
		return "the other router has another version of the layout";
	case -PETAL_ECORRUPT:
		return "the bytes of a lane are damaged";
	default:
		return petal_strerror(err);
	}
}

static int explain(const char *address, int err, char why[ROUTER_WHY_BYTES])
{
	snprintf(why, ROUTER_WHY_BYTES, "the memory '%.120s': %s",
		 strchr(address, '/'), reason_of(err));
	return err;
}

/* Devices. */

static int find_range(struct device *device, struct petal_dax dax)
{
	if (dax.bytes < device->offset + PETAL_CXL_BYTES)
		return -PETAL_EGEOMETRY;
	device->skipped_bytes = device->offset % dax.align_bytes;
	device->mapped_bytes = (device->skipped_bytes + PETAL_CXL_BYTES +
				dax.align_bytes - 1) /
			       dax.align_bytes * dax.align_bytes;
	return petal_kernel_device_reserve(device->fd, device->offset,
					   PETAL_CXL_BYTES);
}

/* A router may be side 0 for one peer and side 1 for another, which no lock excludes. */
static bool is_used(const struct device *device)
{
	const struct device *other;

	pthread_mutex_lock(&lock);
	other = devices;
	while (other != NULL &&
	       (other->node != device->node ||
		other->offset != device->offset ||
		other->status.st_dev != device->status.st_dev ||
		other->status.st_ino != device->status.st_ino))
		other = other->next;
	pthread_mutex_unlock(&lock);
	return other != NULL;
}

static int device_map(struct device *device, unsigned side)
{
	struct flock byte = { .l_type = F_WRLCK,
			      .l_start = (off_t)(device->offset + side),
			      .l_len = 1 };
	struct petal_dax dax = { 0 };
	void *memory;
	int err;

	device->fd =
		petal_kernel_device_open(device->path, &device->status, &dax);
	if (device->fd < 0)
		return device->fd;
	err = find_range(device, dax);
	if (err != 0)
		return err;
	if (is_used(device))
		return -EADDRINUSE;
	if (fcntl(device->fd, F_OFD_SETLK, &byte) < 0)
		return errno == EAGAIN ? -PETAL_ETAKEN : -errno;
	memory = mmap(NULL, device->mapped_bytes, PROT_READ | PROT_WRITE,
		      MAP_SHARED, device->fd,
		      (off_t)(device->offset - device->skipped_bytes));
	if (memory == MAP_FAILED)
		return -errno;
	device->memory = memory;
	return 0;
}

/* Splits the address into path and offset. A file that has the whole name has no offset. */
static int find_offset(struct device *device, char why[ROUTER_WHY_BYTES])
{
	char *at, *unit;
	uint64_t mib;

	strcpy(device->path, strchr(device->address, '/'));
	at = strrchr(strrchr(device->path, '/'), '@');
	if (at == NULL || at[1] < '0' || at[1] > '9' ||
	    access(device->path, F_OK) == 0)
		return 0;
	mib = strtoull(at + 1, &unit, 10);
	if (unit > at + 1 + OFFSET_DIGITS || mib % STRIDE_MIB != 0 ||
	    (strcmp(unit, "M") != 0 && (mib != 0 || unit[0] != '\0'))) {
		snprintf(
			why, ROUTER_WHY_BYTES,
			"the offset is '%.40s', expected a multiple of 10M, so "
			"that no two pairs of routers overlap",
			at + 1);
		return -EINVAL;
	}
	*at = '\0';
	device->offset = mib * MIB;
	return 0;
}

/* Without an id of this boot, each start counts as one on another host. */
static uint64_t find_host(uint64_t otherwise)
{
	int fd = open("/proc/sys/kernel/random/boot_id", O_RDONLY | O_CLOEXEC);
	uint64_t words[4], host = 0;
	ssize_t got;

	if (fd < 0)
		return otherwise;
	got = read(fd, words, sizeof(words));
	close(fd);
	if (got != sizeof(words))
		return otherwise;
	for (unsigned i = 0; i < 4; i++)
		host = petal_mix(host ^ words[i]);
	return host;
}

static int find_side(const struct router_address *address, unsigned *ret_side,
		     char why[ROUTER_WHY_BYTES])
{
	size_t length = strcspn(address->text, "/");
	int order = strncmp(address->node, address->text, length);

	if (length == 0 || address->text[length] == '\0' ||
	    strlen(address->text) >= ROUTER_ADDRESS_BYTES ||
	    (order == 0 && address->node[length] == '\0')) {
		snprintf(why, ROUTER_WHY_BYTES,
			 "expected the name of the other router and a path, "
			 "such as cxl://n2/dev/dax0.0");
		return -EINVAL;
	}
	*ret_side = order >= 0;
	return 0;
}

static void device_free(struct device *device)
{
	if (device->memory != NULL)
		munmap(device->memory, device->mapped_bytes);
	if (device->fd >= 0)
		close(device->fd);
	free(device);
}

static int device_open(const struct router_address *address,
		       struct device **ret_device, char why[ROUTER_WHY_BYTES])
{
	struct petal_cxl_options options = {
		.overwrite = address->flags & PETAL_ROUTER_OVERWRITE
	};
	int err = find_side(address, &options.side, why);
	struct device *device;

	if (err != 0)
		return err;
	if (getrandom(&options.seed, sizeof(options.seed), 0) < 0)
		return -errno;
	options.host = find_host(options.seed);
	device = calloc(1, sizeof(*device));
	if (device == NULL)
		return -ENOMEM;
	device->node = address->node;
	device->now_ns = petal_clock_now_ns();
	snprintf(device->address, sizeof(device->address), "%s", address->text);
	err = find_offset(device, why);
	if (err != 0) {
		free(device);
		return err;
	}
	err = device_map(device, options.side);
	if (err == 0)
		err = petal_cxl_init(&device->cxl,
				     (uint8_t *)device->memory +
					     device->skipped_bytes,
				     &options, petal_clock_now_ns());
	if (err != 0) {
		device_free(device);
		return explain(address->text, err, why);
	}
	pthread_mutex_lock(&lock);
	device->next = devices;
	devices = device;
	pthread_mutex_unlock(&lock);
	*ret_device = device;
	return 0;
}

static struct device *device_find(const struct router_address *address)
{
	struct device *device;

	pthread_mutex_lock(&lock);
	device = devices;
	while (device != NULL && (device->node != address->node ||
				  strcmp(device->address, address->text) != 0))
		device = device->next;
	pthread_mutex_unlock(&lock);
	return device;
}

static void device_leave(struct device *device)
{
	struct device **at = &devices;

	if (--device->users > 0)
		return;
	pthread_mutex_lock(&lock);
	while (*at != device)
		at = &(*at)->next;
	*at = device->next;
	pthread_mutex_unlock(&lock);
	petal_cxl_fini(&device->cxl);
	device_free(device);
}

/* The carrier. */

static void stream_join(struct stream *s, struct device *device)
{
	s->base.carrier = &router_cxl;
	s->base.fd = -1;
	memcpy(s->base.address, device->address, sizeof(s->base.address));
	s->device = device;
	s->round = device->round;
	device->users++;
}

static void stream_free(struct stream *s)
{
	device_leave(s->device);
	free(s);
}

static int stream_open(const struct router_address *address,
		       struct stream **ret_stream, char why[ROUTER_WHY_BYTES])
{
	struct device *device = device_find(address);
	struct stream *s = calloc(1, sizeof(*s));
	int err = s == NULL ? -ENOMEM : 0;

	if (err == 0 && device == NULL)
		err = device_open(address, &device, why);
	if (err != 0 || device == NULL) {
		free(s);
		return err;
	}
	stream_join(s, device);
	*ret_stream = s;
	return 0;
}

static int stream_give(struct stream *s, int err,
		       struct router_stream **ret_stream,
		       char why[ROUTER_WHY_BYTES])
{
	if (err == 0) {
		*ret_stream = &s->base;
		return 0;
	}
	explain(s->base.address, err, why);
	stream_free(s);
	return err;
}

static int cxl_check(const struct router_address *address,
		     char why[ROUTER_WHY_BYTES])
{
	struct stream *s = NULL;
	int err = stream_open(address, &s, why);

	if (s != NULL)
		stream_free(s);
	return err;
}

static int cxl_listen(const struct router_address *address,
		      struct router_stream **ret_listener,
		      char why[ROUTER_WHY_BYTES])
{
	const struct timespec pause = petal_clock_timespec(PETAL_MS(20));
	struct stream *s = NULL;
	int err = stream_open(address, &s, why);

	if (s == NULL)
		return err;
	s->is_listener = true;
	while ((err = petal_cxl_step(&s->device->cxl, petal_clock_now_ns())) ==
	       -EINPROGRESS)
		nanosleep(&pause, NULL);
	return stream_give(s, err, ret_listener, why);
}

static int cxl_dial(const struct router_address *address,
		    struct router_stream **ret_stream,
		    char why[ROUTER_WHY_BYTES])
{
	struct stream *s = NULL;
	int err = stream_open(address, &s, why);

	if (s == NULL)
		return err;
	err = petal_cxl_dial(&s->device->cxl, address->lane > 0,
			     petal_clock_now_ns(), &s->cxl);
	return stream_give(s, err, ret_stream, why);
}

static bool has_news(const struct device *device)
{
	return petal_cxl_can_accept(&device->cxl) ||
	       (device->cxl.err != 0 && !device->has_told);
}

static int cxl_accept(struct router_stream *listener,
		      struct router_stream **ret_stream)
{
	struct device *device = ((struct stream *)listener)->device;
	struct stream *s;

	if (!has_news(device))
		return -EAGAIN;
	if (device->cxl.err != 0) {
		device->has_told = true;
		return explain(device->address, device->cxl.err, listener->why);
	}
	s = calloc(1, sizeof(*s));
	if (s == NULL)
		return -ENOMEM;
	stream_join(s, device);
	return stream_give(s, petal_cxl_accept(&device->cxl, &s->cxl),
			   ret_stream, listener->why);
}

static ssize_t outcome(struct router_stream *stream, ssize_t result)
{
	if (result < 0 && result != -EAGAIN && result != -EPIPE)
		snprintf(stream->why, sizeof(stream->why), "%s",
			 reason_of((int)result));
	return result;
}

static ssize_t cxl_send(struct router_stream *stream, const struct iovec *parts,
			int count)
{
	struct stream *s = (struct stream *)stream;

	return outcome(stream, petal_cxl_send(&s->cxl, parts, count));
}

static ssize_t cxl_receive(struct router_stream *stream, void *bytes,
			   size_t length)
{
	struct stream *s = (struct stream *)stream;

	return outcome(stream, petal_cxl_receive(&s->cxl, bytes, length));
}

static unsigned cxl_poll(struct router_stream *stream, unsigned wanted,
			 bool will_sleep)
{
	struct stream *s = (struct stream *)stream;
	struct device *device = s->device;
	unsigned found = 0;
	uint64_t nap_ns;

	/* A stream that has seen this round already begins the next one. */
	if (s->round == device->round) {
		/* A program that shares this CPU may be about to answer. */
		if (will_sleep && stream->nap_ns == 1)
			sched_yield();
		device->round++;
		device->now_ns = petal_clock_now_ns();
		petal_cxl_step(&device->cxl, device->now_ns);
	}
	s->round = device->round;
	if ((wanted & ROUTER_READABLE) &&
	    (s->is_listener ? has_news(device)
			    : petal_cxl_can_receive(&s->cxl)))
		found |= ROUTER_READABLE;
	if ((wanted & ROUTER_WRITABLE) && !s->is_listener &&
	    petal_cxl_can_send(&s->cxl))
		found |= ROUTER_WRITABLE;
	nap_ns = petal_cxl_nap_ns(&device->cxl, device->now_ns);
	stream->nap_ns = nap_ns > 0 ? nap_ns : 1;
	return found;
}

static void cxl_close(struct router_stream *stream, int reason)
{
	struct stream *s = (struct stream *)stream;

	(void)reason;
	if (!s->is_listener)
		petal_cxl_close(&s->cxl);
	stream_free(s);
}

const struct router_carrier router_cxl = {
	.name = "cxl",
	.check = cxl_check,
	.listen = cxl_listen,
	.dial = cxl_dial,
	.accept = cxl_accept,
	.send = cxl_send,
	.receive = cxl_receive,
	.poll = cxl_poll,
	.close = cxl_close,
};
