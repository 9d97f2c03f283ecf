/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/proofs/channel/company.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "rings/channel/layout.h"
#include "rings/channel_look.h"
#include "tests/proofs/channel/machine.h"

#define COMPANY_MAX 16u
#define FLOW_MESSAGES 24u
/* A little more than the "about a second" of rings/channel.h. */
#define NOTICE_NS PETAL_MS(1100)

static struct party *company[COMPANY_MAX];
static unsigned company_count;

void company_add(struct party *party)
{
	EXPECT(party && company_count < COMPANY_MAX, "too many parties");
	company[company_count++] = party;
}

int company_join(bool is_writer)
{
	company_add(party_new(is_writer));
	company[company_count - 1]->options = book_options() &
					      (PARTY_TYPED | PARTY_EVENTS);
	return party_open(company[company_count - 1], PARTY_RING_BYTES);
}

static unsigned count_of(bool is_writer)
{
	unsigned count = 0;

	for (unsigned i = 0; i < company_count; i++)
		count += company[i]->channel &&
			 company[i]->is_writer == is_writer;
	return count;
}

bool company_has(bool is_writer)
{
	return count_of(is_writer) > 0;
}

static bool step(struct party *party, bool is_woken)
{
	uint32_t length = party->taken % 3 ? PARTY_SMALL : PARTY_LARGE;
	bool is_silent;

	if (!party->channel ||
	    (party->is_writer && party->role != PETAL_CHANNEL_CALL))
		return false;
	party_answer(party, length);
	if (party_release(party, length) || party_unhold(party, true))
		return true;
	is_silent = is_woken && party->is_drained && !party_is_woken(party, 0);
	if (!party_next(party, 0))
		return false;
	EXPECT(!is_silent, "a descriptor has said nothing of a message");
	return true;
}

void company_drain(bool is_woken)
{
	for (bool goes_on = true; goes_on;) {
		goes_on = false;
		for (unsigned i = 0; i < company_count; i++)
			goes_on |= step(company[i], is_woken);
	}
}

static void notice(void)
{
	struct timespec span = petal_clock_timespec(NOTICE_NS);

	nanosleep(&span, NULL);
	company_drain(false);
}

void company_settle(void)
{
	company_drain(false);
	notice();
	notice();
}

static bool send_patiently(struct party *party, uint32_t length)
{
	if (party_send(party, length, PARTY_COPY, 0))
		return true;
	company_drain(false);
	if (party_send(party, length, PARTY_COPY, NOTICE_NS))
		return true;
	company_settle();
	return party_send(party, length, PARTY_COPY, NOTICE_NS);
}

void company_flow(bool must)
{
	static const uint32_t lengths[] = { PARTY_MEDIUM, PARTY_SMALL,
					    PARTY_LARGE, PARTY_MEDIUM };
	uint32_t first = book_mark();

	for (unsigned i = 0; i < company_count; i++) {
		struct party *party = company[i];

		if (!party->channel || !party->is_writer)
			continue;
		for (unsigned n = 0; n < FLOW_MESSAGES; n++) {
			if (send_patiently(party, lengths[n % 4]))
				continue;
			EXPECT(!must, "a writer is held up: %s",
			       petal_channel_explain(party->channel,
						     -ETIMEDOUT));
			break;
		}
	}
	company_drain(false);
	if (must)
		book_check(first);
}

void company_leave(void)
{
	for (unsigned i = 0; i < company_count; i++)
		if (company[i]->channel)
			party_close(company[i]);
	company_count = 0;
}

static void all_check(void)
{
	book_check(0);
	for (unsigned i = 0; i < company_count; i++) {
		struct party *party = company[i];

		if (!party->channel)
			continue;
		party_check(party);
		party_read_events(party);
		EXPECT(!(party->options & PARTY_EVENTS) ||
			       party->peers == count_of(!party->is_writer),
		       "the events leave %u peers, expected %u", party->peers,
		       count_of(!party->is_writer));
	}
}

static void fetch(int fd, void *to, size_t bytes, uint64_t offset)
{
	EXPECT(pread(fd, to, bytes, (off_t)offset) == (ssize_t)bytes,
	       "the channel's file is too short");
}

/* A buffer that stays pinned only makes its arena grow, so this check must know the layout. */
static void pins_check(void)
{
	static struct channel_entry entries[CHANNEL_ENTRIES];
	static const struct channel_set nobody;
	struct channel_shared shared;
	struct channel_seat seat;
	char path[PATH_MAX];
	int fd;

	snprintf(path, sizeof(path), "%s/" PARTY_CHANNEL,
		 machine_options.folder);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	fetch(fd, &shared, sizeof(shared), 0);
	for (uint32_t i = 0; i < CHANNEL_SEATS; i++) {
		if (!(shared.made[CHANNEL_WRITERS].words[i / 64].bits >>
			      i % 64 &
		      1))
			continue;
		fetch(fd, &seat, sizeof(seat),
		      offsetof(struct channel_table, seats) +
			      2 * sizeof(seat) * i);
		if (!seat.arena.bits)
			continue;
		fetch(fd, entries, sizeof(entries), seat.arena.bits);
		for (uint32_t j = 0; j < CHANNEL_ENTRIES; j++)
			EXPECT(memcmp(&entries[j].pins, &nobody,
				      sizeof(nobody)) == 0,
			       "buffer %u of the writer in seat %u stays pinned",
			       j, i + 1);
	}
	close(fd);
}

/* A writer always has room for two unread buffers. These two leave no room for a third one. */
static void buffers_check(void)
{
	for (unsigned i = 0; i < company_count; i++) {
		struct party *party = company[i];

		if (!party->channel || !party->is_writer)
			continue;
		for (unsigned n = 0; n < 2; n++)
			EXPECT(party_send(party, PARTY_HUGE, PARTY_COPY,
					  NOTICE_NS),
			       "a buffer has not come back");
		company_drain(false);
	}
}

static void seats_check(void)
{
	const struct petal_channel_state *state;
	struct petal_channel_snapshot *snapshot;
	const struct petal_channel_peer *peer;
	int err = petal_channel_look(PARTY_CHANNEL, machine_options.folder,
				     &snapshot);

	EXPECT(err == 0, "look: %s", petal_channel_explain(NULL, err));
	state = petal_channel_snapshot_state(snapshot);
	EXPECT(state->writers == count_of(true) &&
		       state->readers == count_of(false) && state->depth == 0,
	       "a look finds %u writers, %u readers and %" PRIu64
	       " messages, expected %u, %u and 0",
	       state->writers, state->readers, state->depth, count_of(true),
	       count_of(false));
	/* A dead sender or publisher holds nobody up, so it stays until its seat is taken. */
	for (uint32_t i = 0; (peer = petal_channel_snapshot_peer(snapshot, i));
	     i++)
		EXPECT(peer->is_alive || peer->role == PETAL_CHANNEL_SEND ||
			       peer->role == PETAL_CHANNEL_PUBLISH,
		       "a dead program keeps its seat");
	petal_channel_snapshot_free(snapshot);
}

/* Return: whether there are files of a creator or a stage that has died. */
static bool files_check(bool may_be_unfinished)
{
	DIR *folder = opendir(machine_options.folder);
	const struct dirent *file;
	bool has_files = false;

	EXPECT(folder, "%s: %s", machine_options.folder, petal_strerror(errno));
	while ((file = readdir(folder))) {
		if (file->d_name[0] == '.')
			continue;
		EXPECT(may_be_unfinished &&
			       (strchr(file->d_name, '~') ||
				strstr(file->d_name, PARTY_SOURCE)),
		       "the file %s stays", file->d_name);
		has_files = true;
	}
	closedir(folder);
	return has_files;
}

void company_judge(struct book_totals *totals)
{
	if (company_has(false)) {
		company_settle();
		all_check();
	}
	for (unsigned side = 0; side < 2; side++)
		if (!company_has(side) || !party_is_alone(side))
			EXPECT(company_join(side) == 0,
			       "a new program cannot open the channel");
	company_flow(true);
	company_settle();
	buffers_check();
	pins_check();
	all_check();
	seats_check();
	company_leave();
	/* The next creator removes them. */
	if (files_check(true)) {
		company_join(true);
		company_leave();
		files_check(false);
	}
	book_end(totals);
}
