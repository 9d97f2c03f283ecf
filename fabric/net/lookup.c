/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/net/lookup.h"

#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

#include "shm/kernel/descriptor.h"

struct question {
	char host[NET_HOST_BYTES];
	uint16_t port;
	uint32_t turn;
	int fd;
};

static void *lookup_run(void *argument)
{
	struct question *question = argument;
	struct net_found found =
		net_find(question->host, question->port, 0, question->turn);

	send(question->fd, &found, sizeof(found), MSG_NOSIGNAL);
	close(question->fd);
	free(question);
	return NULL;
}

int lookup_thread_start(void *(*run)(void *argument), void *argument)
{
	sigset_t all, before;
	pthread_t thread;
	int err;

	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	err = pthread_create(&thread, NULL, run, argument);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	if (!err)
		pthread_detach(thread);
	return -err;
}

int lookup_start(const char *host, uint16_t port, uint32_t turn)
{
	struct question *question = malloc(sizeof(*question));
	int fds[2], err;

	if (!question ||
	    socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, fds) < 0) {
		err = -errno;
		free(question);
		return err;
	}
	*question =
		(struct question){ .port = port, .turn = turn, .fd = fds[1] };
	snprintf(question->host, sizeof(question->host), "%s", host);
	err = lookup_thread_start(lookup_run, question);
	if (!err)
		return petal_descriptor_raise(fds[0]);
	close(fds[0]);
	close(fds[1]);
	free(question);
	return err;
}

struct net_found lookup_result(int fd)
{
	struct net_found found = { 0 };
	ssize_t length = recv(fd, &found, sizeof(found), MSG_DONTWAIT);

	if (length != sizeof(found))
		found.code = length < 0 && errno == EAGAIN ? EAI_INPROGRESS
							   : EAI_MEMORY;
	return found;
}
