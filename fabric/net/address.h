/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_NET_ADDRESS_H
#define PETAL_FABRIC_NET_ADDRESS_H

#include <stddef.h>
#include <stdint.h>

#define NET_HOST_BYTES 256u

/*
 * Reads "HOST[:PORT]" or "[HOST][:PORT]". Without a port in the text, @port keeps its value.
 * Return: the number of the port's digits, or -EINVAL.
 */
int net_address_parse(const char *text, size_t length, uint16_t *port,
		      char ret_host[NET_HOST_BYTES]);

#endif
