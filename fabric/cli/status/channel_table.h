/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_STATUS_CHANNEL_TABLE_H
#define PETAL_FABRIC_CLI_STATUS_CHANNEL_TABLE_H

#include <jansson.h>

#include "fabric/cli/common/screen.h"

/**
 * DOC: channel_table - a picture of channel_view.h, as text of at most 100 columns
 *
 * No channel's name is cut. A name that is too long for its column gets a line of its own.
 */

/** cli_table_rows() - the lines that cli_table_draw() needs; 0: there is nothing to draw */
unsigned cli_table_rows(const json_t *picture);

/**
 * cli_table_draw() - draw a row for each channel, below the name of its folder
 * @times: the key of the quantiles to show: "time" or "recent"
 * @room: the most lines. If they are too few, channels with faults and busy ones are preferred.
 */
void cli_table_draw(struct cli_screen *screen, const json_t *picture,
		    const char *times, size_t room);

/** cli_table_faults() - draw a sentence for each fault; on a terminal, only for the first ones */
void cli_table_faults(struct cli_screen *screen, const json_t *picture);

/** cli_table_details() - draw all about one channel, with a row for each program */
void cli_table_details(struct cli_screen *screen, const json_t *channel);

#endif
