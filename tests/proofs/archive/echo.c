/* SPDX-License-Identifier: Apache-2.0 */
/* A TCP program that knows nothing of Petalith. It serves if it has an argument, or calls. */
#include <arpa/inet.h>
#include <sys/socket.h>
#include <unistd.h>

#define CALLS 20000

int main(int argc, char **argv)
{
	const struct sockaddr_in at = { .sin_family = AF_INET,
					.sin_port = htons(6379),
					.sin_addr = {
						htonl(INADDR_LOOPBACK) } };
	int fd = socket(AF_INET, SOCK_STREAM, 0), number;

	(void)argv;
	if (argc > 1) {
		if (bind(fd, (const void *)&at, sizeof(at)) || listen(fd, 1))
			return 1;
		fd = accept(fd, NULL, NULL);
		while (read(fd, &number, sizeof(number)) == sizeof(number))
			if (write(fd, &number, sizeof(number)) < 0)
				return 1;
		return 0;
	}
	if (connect(fd, (const void *)&at, sizeof(at)))
		return 1;
	for (int i = 0; i < CALLS; i++)
		if (write(fd, &i, sizeof(i)) < 0 ||
		    read(fd, &number, sizeof(number)) < 0 || number != i)
			return 1;
	return 0;
}
