/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CONFIG_NOTES_H
#define PETAL_FABRIC_CONFIG_NOTES_H

/* Files in a node's directory by which petald tells petal doctor what other nodes have said. */

/* Releases up to 0.4.0 note that the directory is an older copy. petald does not start then. */
#define PETAL_NOTE_OUTDATED "marks.outdated"
/* The cluster has removed this node. Each start of petald deletes the file, and asks again. */
#define PETAL_NOTE_REMOVED "removed"

#endif
