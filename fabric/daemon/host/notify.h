/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_HOST_NOTIFY_H
#define PETAL_FABRIC_DAEMON_HOST_NOTIFY_H

#include <stdbool.h>

/**
 * DOC: daemon_notify - petald tells its service manager that it is ready
 *
 * If the unit has Type=notify, systemd names a datagram socket in
 * NOTIFY_SOCKET: a path, or '@' and the name of an abstract socket. The
 * protocol is that of sd_notify(3). It takes one datagram, so petald needs no
 * library for it.
 */

/** The exit status of a start that would fail again, as sysexits.h has it. */
#define DAEMON_NOTIFY_MISCONFIGURED 78

/** daemon_notify_is_asked() - whether a service manager waits for the datagram */
bool daemon_notify_is_asked(void);

/**
 * daemon_notify_ready() - send READY=1, or nothing if nobody waits for it
 *
 * Return: 0; -EAFNOSUPPORT: NOTIFY_SOCKET is neither a path nor an abstract name;
 * -ENAMETOOLONG; or why the datagram was not sent.
 */
int daemon_notify_ready(void);

/**
 * daemon_notify_extend() - ask that the stop may take @seconds more from now on
 *
 * Return: as for daemon_notify_ready().
 */
int daemon_notify_extend(unsigned seconds);

#endif
