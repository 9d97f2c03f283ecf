/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/log/delivery_state.h"

#include <string.h>

/* About the year 2116. Sums and differences of such times do not overflow. */
#define TIME_MAX (UINT64_C(1) << 62)

void petal_memo_write(void *to, const struct petal_memo *memo)
{
	uint8_t *dates = (uint8_t *)to + sizeof(memo->head);
	size_t date_bytes = memo->head.date_count * sizeof(memo->dates[0]);

	memcpy(to, &memo->head, sizeof(memo->head));
	memcpy(dates, memo->dates, date_bytes);
	memcpy(dates + date_bytes, memo->tries,
	       memo->head.tries_count * sizeof(memo->tries[0]));
	if (memo->secret.magic == PETAL_MEMO_SECRET_MAGIC)
		memcpy((uint8_t *)to + petal_memo_bytes(&memo->head),
		       &memo->secret, sizeof(memo->secret));
}

static bool read_head(const void *bytes, uint64_t length,
		      struct petal_memo_head *head)
{
	if (length < sizeof(*head))
		return false;
	memcpy(head, bytes, sizeof(*head));
	return head->magic == PETAL_MEMO_MAGIC &&
	       head->date_count <= PETAL_MEMO_ENTRIES_MAX &&
	       head->tries_count <= PETAL_MEMO_ENTRIES_MAX &&
	       petal_memo_bytes(head) <= length && head->clock_ns < TIME_MAX &&
	       head->day_ns < TIME_MAX;
}

bool petal_memo_read(const void *bytes, uint64_t length,
		     struct petal_memo *ret_memo)
{
	const struct petal_memo_head *head = &ret_memo->head;
	const uint8_t *dates = (const uint8_t *)bytes + sizeof(*head);
	size_t date_bytes;

	if (!read_head(bytes, length, &ret_memo->head))
		return false;
	date_bytes = head->date_count * sizeof(ret_memo->dates[0]);
	memcpy(ret_memo->dates, dates, date_bytes);
	memcpy(ret_memo->tries, dates + date_bytes,
	       head->tries_count * sizeof(ret_memo->tries[0]));
	ret_memo->secret.magic = 0;
	if (length - petal_memo_bytes(head) >= sizeof(ret_memo->secret))
		memcpy(&ret_memo->secret,
		       (const uint8_t *)bytes + petal_memo_bytes(head),
		       sizeof(ret_memo->secret));
	for (unsigned n = 0; n < head->date_count; n++) {
		if (ret_memo->dates[n].accepted_ns > head->clock_ns)
			return false;
	}
	return true;
}

void petal_memo_hear(struct petal_memo_clock *clock,
		     const struct petal_record_durable *record,
		     uint64_t record_bytes, uint64_t now_ns)
{
	struct petal_memo_head head;
	int64_t offset_ns;

	if (!read_head(record + 1, record_bytes - sizeof(*record), &head))
		return;
	/* The memo that was under way for the shortest time says most. */
	offset_ns = (int64_t)(head.clock_ns - now_ns);
	if (clock->epoch != record->epoch || offset_ns > clock->offset_ns)
		*clock = (struct petal_memo_clock){ offset_ns, record->epoch };
}
