/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REGISTRY_SEGMENT_H
#define PETAL_FABRIC_REGISTRY_SEGMENT_H

#include <stdbool.h>
#include <stdint.h>

/**
 * DOC: registry_segment - checks the files of C-Raft's log before C-Raft reads them
 *
 * The name of a closed file has the indexes of its first and its last entry. If two files have the
 * same index, C-Raft reads both, and applies entries under wrong indexes.
 *
 * C-Raft truncates a file in two steps, and a kill between them leaves two such files:
 *
 *    before    2-9
 *    step 1    2-9  2-5     copies the entries that stay
 *    step 2         2-5     removes the old file
 *
 * C-Raft confirms no entry while it truncates. So it is safe to remove the copy, and the leader
 * then asks for the truncation again. A file counts as a copy only if the longer file begins with
 * the same entries, byte by byte. So no entry is lost, whatever has left the two files.
 *
 * C-Raft then removes the later files, the oldest one first, so a kill may leave a gap. The loss of
 * a file with confirmed entries leaves the same gap. The file "confirmed" tells them apart: it
 * announces each cut before C-Raft begins it, until the next entry is confirmed. Files behind an
 * announced gap are removed, and any other gap is refused.
 *
 * A member that gets its leader's snapshot writes it, and then removes its closed files. A kill
 * between these steps leaves closed files that end before the snapshot. C-Raft would number the
 * entries of a later open file from their end, and so refuse the log or apply the wrong entries.
 * The snapshot has all that those files have, so they are removed while no open file has an entry.
 * The same holds for longer files that end in an earlier term than the snapshot, or whose removal
 * was announced. They come from a deposed leader, and C-Raft would send their entries to others.
 *
 * C-Raft cuts an open file at the first batch with a wrong checksum. This is right only if the
 * write of that batch was not finished. An open file is made of zeros, and a disk writes whole
 * sectors. So an unfinished batch has a sector of zeros. One write may have several batches, so
 * whole ones may follow it, but only beyond the index in "confirmed". Any other wrong batch may
 * have been confirmed, and the log is refused.
 *
 * C-Raft stores its term and its vote without a checksum, so a flipped bit could let a member vote
 * twice. The file "vote" has a copy with a checksum, and C-Raft's state must equal or follow it.
 * A copy that is missing or damaged is written again.
 *
 * Neither "vote" nor a rising index in "confirmed" is flushed, because that would double the
 * flushes. So after a power cut they may be behind, and then give only a lower bound. Releases
 * before 0.4.0 ignore "confirmed".
 */

#define REGISTRY_VOTE_FILE "vote"
#define REGISTRY_CONFIRMED_FILE "confirmed"

struct registry_confirmed {
	uint64_t index; /* this member has confirmed no later entry */
	uint64_t cut_end; /* the last entry of a log that is being cut; 0: no cut */
	uint64_t snapshot; /* the index of the leader's snapshot that causes the cut; or 0 */
};

/** registry_segments_confirm() - write the file "confirmed"; returns 0 or -errno */
int registry_segments_confirm(int dir_fd, const char *name,
			      const struct registry_confirmed *confirmed,
			      bool flushes);

/** registry_segments_copy_vote() - copy what C-Raft has flushed; returns 0 or an error */
int registry_segments_copy_vote(int dir_fd, const char *name);

/**
 * registry_segments_check() - find damage over which C-Raft would pass; writes nothing
 *
 * Return: 0; -PETAL_ECORRUPT: an open file, the term or the vote is damaged; -PETAL_EDATALOSS: the
 * files with the term and the vote are missing; -errno.
 */
int registry_segments_check(int dir_fd, const char *name);

/**
 * registry_segments_check_cut() - check a truncation, after the first write that follows it
 * @first: the index of that write's first entry
 *
 * C-Raft ignores a failure to close or remove a file, and writes the new entries behind the old
 * ones. The open files are removed then, which leaves the log as after a kill during the cut.
 *
 * Return: 0; or an error, after which no write may be confirmed.
 */
int registry_segments_check_cut(int dir_fd, const char *name, uint64_t first);

/**
 * registry_segments_open_bytes() - the disk space of the log's open segments, or 0 after an error
 */
__attribute__((visibility("hidden"))) uint64_t
registry_segments_open_bytes(int dir_fd, const char *name);

/**
 * registry_segments_mend() - remove what an unfinished truncation, snapshot or write has left
 * @dir_fd: the registry's directory
 * @name: the log's directory in it
 *
 * Return: 0; -PETAL_ECORRUPT: two other files have the same index; -errno.
 */
int registry_segments_mend(int dir_fd, const char *name);

#endif
