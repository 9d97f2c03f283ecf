/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROGRAM_BELOW_H
#define PETAL_FABRIC_PROGRAM_BELOW_H

#include <stddef.h>

/**
 * DOC: below - the start of a program that petald runs, and starts again
 *
 * The program's last two arguments are the number of a memfd that it shares with petald, and the
 * node's directory. The directory only tells an operator whose process this is.
 */

/* Maps the first @bytes of the memfd. Return: NULL if @argument names none of that size. */
void *petal_below_map(const char *argument, size_t bytes);

/*
 * Lets this process end with @parent, forbids core dumps, and closes all descriptors but @kept and
 * the standard ones. A terminal and a service manager ask all processes of petald to end. petald
 * then ends in order, and ends its children itself. So the call blocks these signals.
 */
void petal_below_settle(int parent, const int *kept, unsigned count);

#endif
