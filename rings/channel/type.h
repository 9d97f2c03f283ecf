/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_RINGS_CHANNEL_TYPE_PRIVATE_H
#define PETAL_RINGS_CHANNEL_TYPE_PRIVATE_H

#include "rings/channel_type.h"

/**
 * DOC: type - how a channel stores its types, and how routers carry them
 *
 * A description has the same bytes in a channel's file and between routers. It consists of two
 * parts, for messages and for answers. Numbers are little-endian.
 *
 *    | schema bytes, 16 | alignment, 16 | fields, 16 | name, 0 | encoding, 0 | schema |
 *
 * An empty encoding means no type. Between routers, "fields" is the least number of fields that the
 * sender's programs write, or the greatest that they read; 0: no such program has a type. Bytes
 * behind the second part are ignored.
 */

#define PETAL_FAR_TYPE_BYTES (33u << 10)

/* ---- type_schema.c ---- */

/* Why a type is invalid, or how two types differ. */
struct channel_type_reason {
	char text[320];
};

/*
 * Checks and copies a type. The copy of a struct has fields without padding, and a canonical
 * schema. Return: 0; -EINVAL, with a reason; or -ENOMEM.
 */
int channel_type_copy(const struct petal_channel_type *given,
		      struct channel_type_reason *reason,
		      struct petal_channel_type **ret_type);
/* Whether two copies agree, apart from appended fields. */
bool channel_type_matches(const struct petal_channel_type *stored,
			  const struct petal_channel_type *own,
			  struct channel_type_reason *reason);
/* The number of leading fields in which two copies agree. */
uint32_t channel_type_common_fields(const struct petal_channel_type *stored,
				    const struct petal_channel_type *own);
/* Gives a matching copy the texts and bools of the stored type. Return: 0 or an error. */
int channel_type_inherit(const struct petal_channel_type *stored,
			 struct petal_channel_type *own);
/* Whether a matching type says more than the stored one. */
bool channel_type_extends(const struct petal_channel_type *stored,
			  const struct petal_channel_type *own);

/* ---- type_json.c ---- */

/*
 * Fills a struct from a JSON object. @is_lenient: a byte may have become a bool or text since the
 * JSON was checked. Return: 0; -EBADMSG: it is no JSON object; -ERANGE: the field @wrong is unknown
 * or does not fit.
 */
int petal_far_json_read(const struct petal_channel_type *type, const char *text,
			size_t length, bool is_lenient, void *bytes,
			char wrong[PETAL_CHANNEL_TYPE_NAME_MAX + 1]);

/* ---- type.c ---- */

/* Checks the options. @ret_alignment: what the types need; 0: nothing. */
int channel_type_validate(const char *name,
			  const struct petal_channel_setup *setup,
			  uint32_t *ret_alignment);
/* Compares the types before the program takes a seat, so that no peer sees a refused program. */
int channel_type_check(struct petal_channel *channel,
		       const struct petal_channel_setup *setup);
/* Compares again and stores them, so that a program without a seat leaves no type behind. */
int channel_type_store(struct petal_channel *channel,
		       const struct petal_channel_setup *setup);
/* Return: 0; -EPROTOTYPE: both channels have a type, and they differ; or another error. */
int channel_type_compare(struct petal_channel *to, struct petal_channel *from);
/* Removes the stored types. No other program may have the channel open. */
int channel_type_erase(struct petal_channel *channel);
void channel_type_free(struct petal_channel *channel);

/* Ends a reader's open: prepares for JSON that is older than the channel's struct. */
int channel_text_open(struct petal_channel *channel);
/* Turns such a reader's message into the struct, if it is that JSON. Return: 0 or an error. */
int channel_text_convert(struct petal_channel *channel,
			 struct petal_channel_message *message);
struct petal_far_record;
/*
 * The same for a router, by the type that @watch has last exported. The struct stays until the next
 * call. Return: 0; -EBADMSG: the text does not fit, or was overwritten; or -ENOMEM.
 */
int petal_far_text_convert(struct petal_channel *watch, uint32_t way,
			   struct petal_far_record *record);

/* Waits for a server, which may bring a type. Return: 0, or an error of petal_channel_peers(). */
int petal_far_server_await(struct petal_channel *channel, uint64_t timeout_ns);
/*
 * `petal channel` and routers call these around what they may send as text. In between, a channel
 * without a struct gets none. Return: 0; -EAGAIN: a program is storing a struct; or as an open.
 */
int petal_far_text_begin(struct petal_channel *channel);
void petal_far_text_end(struct petal_channel *channel);

/* A number that changes with the stored types; 0: there are none. */
uint64_t petal_far_type_version(const struct petal_channel *channel);
/* Describes the types, and the programs on the other side. The caller frees the bytes. */
int petal_far_type_export(struct petal_channel *channel, void **ret_bytes,
			  uint32_t *ret_length);
/*
 * Makes this router stand for the programs of a description, instead of those of an earlier one.
 * Return: 0; -EPROTOTYPE; -EIDRM: open the channel again; -EBADMSG: the bytes are no description;
 * or another error.
 */
int petal_far_type_import(struct petal_channel *channel, const void *bytes,
			  uint32_t length);
/* Whether a description stands for the text of `petal channel`. */
bool petal_far_type_is_text(const void *bytes, uint32_t length);
/* The sentence about this thread's last -EPROTOTYPE. */
const char *petal_far_type_refusal(void);

#endif
