/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/net/address.h"

#include <errno.h>
#include <string.h>

int net_address_parse(const char *text, size_t length, uint16_t *port,
		      char ret_host[NET_HOST_BYTES])
{
	const char *end = text + length, *name = text, *name_end, *rest;
	unsigned number = 0;

	if (length > 0 && text[0] == '[') {
		name_end = memchr(++name, ']', length - 1);
		if (!name_end)
			return -EINVAL;
		rest = name_end + 1;
	} else {
		name_end = memchr(text, ':', length);
		rest = name_end = name_end ? name_end : end;
	}
	if (name == name_end || (size_t)(name_end - name) >= NET_HOST_BYTES ||
	    (rest < end && (*rest++ != ':' || rest == end)))
		return -EINVAL;
	for (const char *at = rest; at < end; at++) {
		number = 10 * number + (unsigned)(*at - '0');
		if (*at < '0' || *at > '9' || number > UINT16_MAX)
			return -EINVAL;
	}
	*port = rest < end ? (uint16_t)number : *port;
	*(char *)mempcpy(ret_host, name, (size_t)(name_end - name)) = '\0';
	return (int)(end - rest);
}
