/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/ring/control.h"

#include <assert.h>
#include <errno.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "shm/error.h"
#include "shm/kernel/packet.h"

static_assert(PETAL_CONTROL_FDS_MAX <= PETAL_PACKET_FDS_MAX,
	      "descriptors of a packet");

int petal_control_send(int fd, const json_t *object, const int *fds,
		       unsigned fd_count)
{
	size_t length;
	char *text;
	int err;

	if (fd_count > PETAL_CONTROL_FDS_MAX)
		return -EINVAL;
	text = json_dumps(object, JSON_COMPACT);
	if (text == NULL)
		return -ENOMEM;
	length = strlen(text);
	err = length > PETAL_CONTROL_BYTES_MAX
		      ? -EMSGSIZE
		      : petal_packet_send(fd, text, length, fds, fd_count, 0);
	free(text);
	return err;
}

int petal_control_receive(int fd, json_t **ret_object, int *ret_fds,
			  unsigned fd_max)
{
	char *text = malloc(PETAL_CONTROL_BYTES_MAX);
	json_t *object = NULL;
	ssize_t n;

	if (text == NULL)
		return -ENOMEM;
	n = petal_packet_receive(fd, text, PETAL_CONTROL_BYTES_MAX, ret_fds,
				 fd_max, 0);
	if (n > 0)
		object = json_loadb(text, (size_t)n, JSON_REJECT_DUPLICATES,
				    NULL);
	free(text);
	if (n < 0)
		return n == -EPROTO ? -PETAL_ECORRUPT : (int)n;
	if (!json_is_object(object)) {
		json_decref(object);
		/*
		 * An empty packet looks like the end, but may have descriptors.
		 */
		petal_packet_close(ret_fds, fd_max);
		return n == 0 ? -EPIPE : -PETAL_ECORRUPT;
	}
	*ret_object = object;
	return 0;
}

int petal_control_ask_pages(const json_t *request,
			    int (*ask)(void *arg, json_t *request,
				       json_t **ret_answer),
			    void *arg, json_t **ret_answer)
{
	json_t *asked = json_deep_copy(request), *whole = NULL, *page;
	int err = json_object_set_new(asked, "after", json_string("")) < 0
			  ? -ENOMEM
			  : 0;

	while (err == 0 && (err = ask(arg, asked, &page)) == 0) {
		const char *after =
			json_string_value(json_object_get(asked, "after"));
		const char *next =
			json_string_value(json_object_get(page, "next"));
		bool is_last = next == NULL;

		if (!is_last && strcmp(next, after) <= 0)
			err = -PETAL_ECORRUPT;
		else if (!is_last)
			json_object_set_new(asked, "after", json_string(next));
		if (whole == NULL)
			whole = json_incref(page);
		else
			json_array_extend(json_object_get(whole, "rings"),
					  json_object_get(page, "rings"));
		json_decref(page);
		if (is_last)
			break;
	}
	json_decref(asked);
	json_object_del(whole, "next");
	if (err == 0)
		*ret_answer = whole;
	else
		json_decref(whole);
	return err;
}
