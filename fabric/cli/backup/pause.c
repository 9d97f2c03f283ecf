/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/backup/pause.h"

#include <jansson.h>

#include "fabric/client/local/cut.h"
#include "shm/clock.h"

static void on_answer(struct petal_client_call *call)
{
	struct backup_pause *pause = call->context;
	json_t *answer = call->result < 0 ? NULL
					  : json_loads(call->answer, 0, NULL);
	json_int_t until_ns, epoch;

	if (pause->state == BACKUP_PAUSE_BEGINNING &&
	    json_unpack(answer, "{s:I, s:I}", "until", &until_ns, "epoch",
			&epoch) == 0) {
		pause->until_ns = (uint64_t)until_ns;
		pause->epoch = (uint32_t)epoch;
		pause->state = BACKUP_PAUSE_HOLDS;
	} else if (pause->state == BACKUP_PAUSE_ENDING &&
		   json_is_true(json_object_get(answer, "held"))) {
		pause->state = BACKUP_PAUSE_HAS_HELD;
	} else {
		pause->state = BACKUP_PAUSE_BROKEN;
	}
	json_decref(answer);
}

static void ask(struct backup_pause *pause, struct petal_client *client,
		enum backup_pause_state state)
{
	pause->state = state;
	pause->call = (struct petal_client_call){
		.size = sizeof(pause->call),
		.verb = PETAL_CLIENT_LOOK,
		.flags = CLIENT_CUT,
		.deadline_ns = petal_clock_now_ns() + CLIENT_CUT_PAUSE_NS,
		.done = on_answer,
		.context = pause,
		.lsn = pause->until_ns,
		.index = pause->epoch,
		.for_ns = state == BACKUP_PAUSE_BEGINNING ? CLIENT_CUT_PAUSE
							  : CLIENT_CUT_RESUME,
	};
	if (client != NULL && petal_client_start(client, &pause->call) == 0)
		petal_client_step(client, 0);
	else
		pause->state = BACKUP_PAUSE_BROKEN;
}

void backup_pause_begin(struct backup_pause *pause, struct petal_client *client)
{
	ask(pause, client, BACKUP_PAUSE_BEGINNING);
}

void backup_pause_end(struct backup_pause *pause, struct petal_client *client)
{
	if (pause->state == BACKUP_PAUSE_HOLDS)
		ask(pause, client, BACKUP_PAUSE_ENDING);
}
