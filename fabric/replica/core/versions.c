/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/core/versions.h"

#include <stdbool.h>
#include <string.h>

#include "fabric/auth/keyring.h"
#include "shm/error.h"

uint16_t replica_about_agree(struct daemon_versions ours,
			     struct daemon_versions theirs)
{
	uint16_t most = ours.most < theirs.most ? ours.most : theirs.most;

	return most >= ours.least && most >= theirs.least ? most : 0;
}

/* The text goes into logs and to terminals, so it must be one printable word. */
static bool is_word(const char text[DAEMON_RELEASE_BYTES])
{
	size_t length = strnlen(text, DAEMON_RELEASE_BYTES);

	for (size_t i = 0; i < length; i++) {
		if (text[i] <= ' ' || text[i] > '~')
			return false;
	}
	return length > 0 && length < DAEMON_RELEASE_BYTES;
}

int replica_about_read(const void *bytes, uint32_t length,
		       struct daemon_about *ret_about)
{
	struct daemon_about about;

	if (length < sizeof(about))
		return -PETAL_ECORRUPT;
	memcpy(&about, bytes, sizeof(about));
	if (about.messages.least == 0 ||
	    about.messages.least > about.messages.most ||
	    !is_word(about.release))
		return -PETAL_ECORRUPT;
	*ret_about = about;
	return 0;
}

int replica_transport_read(const void *bytes, uint32_t length,
			   struct daemon_transport *ret_transport)
{
	struct daemon_transport transport;

	if (length < sizeof(transport))
		return -PETAL_ECORRUPT;
	memcpy(&transport, bytes, sizeof(transport));
	if (!is_word(transport.provider) ||
	    transport.encrypt > PETAL_ENCRYPT_YES)
		return -PETAL_ECORRUPT;
	*ret_transport = transport;
	return 0;
}
