/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_CHANNEL_RECORDING_H
#define PETAL_FABRIC_CLI_CHANNEL_RECORDING_H

#include "fabric/cli/channel/script.h"
#include "fabric/cli/mcap/mcap.h"

/**
 * DOC: recording - petal channel record, replay and info
 *
 *    record.c   subscribes to channels, and merges their messages by the time of their send
 *    rotation.c     begins, completes and deletes the files of a recording
 *    replay.c   publishes the messages of a file
 *    info.c     opens a file, and prints what it holds
 *    mcap/              the format
 *
 * These commands have many channels. They use a struct cli_script for its options and sentences.
 */

int cli_record(int argc, char **argv);
int cli_replay(int argc, char **argv);
int cli_recording_info(int argc, char **argv);

/** cli_recording_open() - open and survey a file; NULL: the call has said what is wrong */
struct mcap_reader *
cli_recording_open(const struct cli_script *script, const char *path,
		   const struct mcap_contents **ret_contents);

/** cli_recording_print() - print what a file holds; returns the exit code */
int cli_recording_print(const struct cli_script *script, const char *path,
			bool as_json);

#endif
