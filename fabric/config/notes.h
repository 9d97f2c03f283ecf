/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CONFIG_NOTES_H
#define PETAL_FABRIC_CONFIG_NOTES_H

/* Files in a node's directory by which petald tells petal doctor what it has found out. */

/* Releases up to 0.4.0 note that the directory is an older copy. petald does not start then. */
#define PETAL_NOTE_OUTDATED "marks.outdated"
/* The cluster has removed this node. Each start of petald deletes the file, and asks again. */
#define PETAL_NOTE_REMOVED "removed"
/* The provider has passed the probe. The second line is one of these texts, and the reason. */
#define PETAL_NOTE_PROBE "probe"
#define PETAL_NOTE_COMPLETES "completions count: "
#define PETAL_NOTE_ANSWERS "completions do not count: "

#endif
