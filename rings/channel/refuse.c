/* SPDX-License-Identifier: Apache-2.0 */
/* A failed open leaves no struct behind, so its sentence belongs to the thread. */
#include "rings/channel/private.h"

#include <stdarg.h>
#include <stdio.h>

static _Thread_local char sentence[CHANNEL_SENTENCE_BYTES];
static _Thread_local int sentence_err;

int channel_refuse(int err, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(sentence, sizeof(sentence), format, arguments);
	va_end(arguments);
	/* Names and paths come from users, and must not steer a terminal. */
	for (char *at = sentence; *at; at++) {
		if ((unsigned char)*at < ' ' || *at == 0x7f)
			*at = '?';
	}
	sentence_err = err;
	return err;
}

int channel_refuse_old(const struct petal_channel *channel)
{
	return channel_refuse(
		-PETAL_EVERSION,
		"a program of a release before 0.5.0 uses the channel '%s': end it, or "
		"restart it with a newer library",
		channel->path);
}

const char *channel_refusal(int err)
{
	return err == sentence_err && sentence[0] ? sentence : NULL;
}

const char *channel_error_text(int err)
{
	switch (err) {
	case -EIDRM:
		return "somebody has removed its file, as systemd does at a logout: open it again";
	case -ENOLINK:
		return "a forwarded message is lost, because somebody has removed its source";
	case -ENOSPC:
		return "its file system or device is full";
	case -ENOENT:
		return "it does not exist";
	case -EACCES:
		return "this user has no right to it: expected a folder to which "
		       "the user's group may write";
	case -PETAL_EHUGEPAGES:
		return "it cannot get huge pages: free some memory, or reserve "
		       "pages by vm.nr_hugepages for a folder on a hugetlbfs";
	case -PETAL_EKIND:
		return "the file is no channel of this kind";
	case -PETAL_ECORRUPT:
		return "a faulty program has overwritten its memory: end its "
		       "programs, and remove the file";
	default:
		return petal_strerror(err);
	}
}
