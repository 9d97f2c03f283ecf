/* SPDX-License-Identifier: Apache-2.0 */
/* Sentences, and lists of words. */
#include "fabric/router/private.h"

#include <stdarg.h>
#include <stdio.h>

#define SENTENCE_BYTES 640u

static _Thread_local char explanation[SENTENCE_BYTES];

void router_text_copy(char *to, size_t size, const void *from, size_t length)
{
	const uint8_t *bytes = from;
	size_t i = 0;

	for (; i < length && i + 1 < size; i++)
		to[i] = (char)(bytes[i] < ' ' || bytes[i] > '~' ? '?'
								: bytes[i]);
	to[i] = '\0';
}

int router_refuse(int err, const char *format, ...)
{
	char text[SENTENCE_BYTES];
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(text, sizeof(text), format, arguments);
	va_end(arguments);
	/* A user's paths keep their letters. */
	for (char *at = text; *at; at++) {
		if ((unsigned char)*at < ' ' || *at == 0x7f)
			*at = '?';
	}
	strcpy(explanation, text);
	return err;
}

const char *petal_router_explain(void)
{
	return explanation;
}

void router_say(struct petal_router *router, const char *format, ...)
{
	char text[SENTENCE_BYTES];
	va_list arguments;

	if (!router->say)
		return;
	va_start(arguments, format);
	vsnprintf(text, sizeof(text), format, arguments);
	va_end(arguments);
	router->say(router->context, text);
}

void router_say_refusal(struct petal_router *router, const char *format, ...)
{
	char text[ROUTER_TEXT_BYTES];
	va_list arguments;
	bool is_same;

	va_start(arguments, format);
	vsnprintf(text, sizeof(text), format, arguments);
	va_end(arguments);
	router->refusals++;
	/* A refused router tries again and again. */
	is_same = strcmp(text, router->refusal) == 0;
	if (router->refusal[0] &&
	    router->now_ns - router->refusal_ns < PETAL_S(is_same ? 60 : 1))
		return;
	strcpy(router->refusal, text);
	router->refusal_ns = router->now_ns;
	router_say(router, "%s", text);
}

void router_refuse_old(struct petal_router *router)
{
	router_say_refusal(
		router,
		"refused a program of a release before 0.5.0: restart it with a newer library");
}

bool router_is_word(const char *text)
{
	while (*text > ' ' && *text <= '~')
		text++;
	return !*text;
}

size_t router_word_next(const char **list, const char **ret_word)
{
	size_t length;

	if (!*list)
		return 0;
	*ret_word = *list + strspn(*list, ", \t");
	length = strcspn(*ret_word, ", \t");
	*list = *ret_word + length;
	return length;
}
