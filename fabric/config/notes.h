/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CONFIG_NOTES_H
#define PETAL_FABRIC_CONFIG_NOTES_H

/* Files in a node's directory by which petald tells petal doctor what other nodes have said. */

/* The directory is an older copy (fabric/replica/marks.h). petald does not start with this file. */
#define PETAL_NOTE_OUTDATED "marks.outdated"
/* The cluster has removed this node. Each start of petald deletes the file, and asks again. */
#define PETAL_NOTE_REMOVED "removed"

#endif
