/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/daemon/host/notify.h"

#include <errno.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

static const char *socket_name(void)
{
	const char *name = getenv("NOTIFY_SOCKET");

	return name == NULL ? "" : name;
}

bool daemon_notify_is_asked(void)
{
	return socket_name()[0] != '\0';
}

static int notify(const char *word)
{
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	const char *name = socket_name();
	size_t length = strlen(name);
	int fd, err = 0;

	if (length == 0)
		return 0;
	if (name[0] != '/' && name[0] != '@')
		return -EAFNOSUPPORT;
	if (length >= sizeof(address.sun_path))
		return -ENAMETOOLONG;
	memcpy(address.sun_path, name, length);
	if (name[0] == '@')
		address.sun_path[0] = '\0';
	fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	if (fd < 0)
		return -errno;
	/*
	 * An abstract name has no end of its own, so the length of the address
	 * ends it.
	 */
	length += offsetof(struct sockaddr_un, sun_path);
	if (sendto(fd, word, strlen(word), MSG_NOSIGNAL,
		   (const struct sockaddr *)&address, (socklen_t)length) < 0)
		err = -errno;
	close(fd);
	return err;
}

int daemon_notify_ready(void)
{
	return notify("READY=1");
}

int daemon_notify_extend(unsigned seconds)
{
	char word[48];

	snprintf(word, sizeof(word), "EXTEND_TIMEOUT_USEC=%u000000", seconds);
	return notify(word);
}
