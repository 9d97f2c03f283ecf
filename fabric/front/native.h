/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_FRONT_NATIVE_H
#define PETAL_FABRIC_FRONT_NATIVE_H

/* The front's end of the protocol in fabric/client/remote/frame.h. */

struct front;
struct front_parts;

/* Serves FRONT_NATIVE from now on. @parts must stay valid. Returns 0, -ENOMEM or -ENOSPC. */
int native_open(struct front *front, const struct front_parts *parts);

#endif
