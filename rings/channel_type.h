/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_RINGS_CHANNEL_TYPE_H
#define PETAL_RINGS_CHANNEL_TYPE_H

#include <stddef.h>
#include <stdint.h>

#include "rings/channel.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: channel_type - a channel remembers the type of its messages, and checks it at each open
 *
 *    struct quote { char symbol[8]; uint8_t side; double price; };
 *    PETAL_CHANNEL_TYPE(quote_type, struct quote, symbol, side, price);
 *
 *    struct petal_channel_setup setup = { .size = sizeof(setup), .type = &quote_type };
 *    petal_channel_open_with("quotes", PETAL_CHANNEL_PUBLISH, &setup, &channel);
 *
 * The first program that declares a type stores it in the channel's file, where it stays until the
 * file is removed. An open with another type fails with -EPROTOTYPE, and petal_channel_explain()
 * names the first field that differs. Messages carry no type, and cost nothing more.
 *
 * Structs match if their fields have the same names, offsets, kinds, sizes and byte order. The name
 * of the struct is not compared. Fields whose names begin with '_' are padding. Text matches an
 * array of bytes, and bool matches uint8_t, because not every language tells them apart.
 *
 * A writer may have more fields at the end than its readers. A reader that needs a field cannot be
 * open together with a writer that lacks it: the later of the two opens fails. So upgrade writers
 * first. The channel remembers the longest version.
 *
 * Types of other encodings, such as "flatbuffer", match if their encodings and names are equal.
 * The channel stores the longest schema for tools, and does not interpret it.
 *
 * A program without a type may open any channel, and a queue may still hold messages of an earlier
 * version. So a reader checks the length of a message, as PETAL_CHANNEL_VIEW() does.
 *
 * All of this is new in 0.4.0.
 */

/* Bytes of a schema; bytes of any name; levels of nested structs. */
#define PETAL_CHANNEL_SCHEMA_MAX 16384u
#define PETAL_CHANNEL_TYPE_NAME_MAX 127u
#define PETAL_CHANNEL_TYPE_DEPTH_MAX 8u

/**
 * struct petal_channel_field - a field of a struct
 * @size: sizeof(struct petal_channel_field)
 * @kind: 'i' signed, 'u' unsigned, 'f' floating point, 'b' bool, 'S' a character of text that is
 *	padded with zeros, or 'T' a struct
 * @is_swapped: whether the byte order is not that of this machine
 * @name: letters, digits and '_'
 * @offset: from the start of its struct, in bytes
 * @bytes: size of the whole field
 * @item_bytes: size of one element; less than @bytes in an array
 * @type: 'T': the struct, which must have @fields
 */
struct petal_channel_field {
	uint32_t size;
	char kind;
	bool is_swapped;
	const char *name;
	uint32_t offset;
	uint32_t bytes;
	uint32_t item_bytes;
	const struct petal_channel_type *type;
};

/**
 * struct petal_channel_type - the type of the messages, requests or answers of a channel
 * @size: sizeof(struct petal_channel_type)
 * @alignment: of a payload, a power of two up to 4096; 0: the channel's default
 * @name: such as "Quote", in printable ASCII
 * @encoding: "struct", "flatbuffer", or any other label; NULL: "struct"
 * @schema: for a struct, the text of numpy's dtype.descr: [('side','|u1'),('','|V7'),('n','<f8')].
 *	It is ignored if @fields is set. For another encoding, any bytes, or NULL.
 * @schema_bytes: length of @schema
 * @bytes: size of the struct, if @fields is set
 * @fields: the fields of a struct, in the order of their offsets; or NULL
 * @field_count: number of @fields
 */
struct petal_channel_type {
	uint32_t size;
	uint32_t alignment;
	const char *name;
	const char *encoding;
	const void *schema;
	uint32_t schema_bytes;
	uint32_t bytes;
	const struct petal_channel_field *fields;
	uint32_t field_count;
};

/**
 * petal_channel_get_type() - get the type that a channel remembers
 * @of_answers: true: the type of the answers; false: that of the messages or requests
 * @ret_type: the type, valid until the channel is closed. A struct has both @schema and @fields.
 *
 * A type may appear or gain fields while the channel is open, always before the first message that
 * needs it. The result then has another address. While nothing changes, the call costs one load
 * from shared memory, so a reader can repeat it for each message.
 *
 * Return: 0.
 * -ENODATA: no program has declared a type.
 * -PETAL_ECORRUPT: a faulty program has overwritten the type.
 * -ENOMEM: this process has no memory.
 */
int petal_channel_get_type(struct petal_channel *channel, bool of_answers,
			   const struct petal_channel_type **ret_type);

/**
 * petal_channel_look_type() - get the type of a channel without opening the channel
 * @folder: the channel's folder; NULL: the default folder
 * @ret_type: the type, which the caller frees by petal_channel_type_free()
 *
 * Return: as petal_channel_get_type() and petal_channel_look().
 */
int petal_channel_look_type(const char *name, const char *folder,
			    bool of_answers,
			    struct petal_channel_type **ret_type);

/** petal_channel_type_free() - free a result of petal_channel_look_type(), or NULL */
void petal_channel_type_free(struct petal_channel_type *type);

/*
 * Defines the static constant @variable, which describes up to 64 fields of the struct @T. A field
 * is a number, an enum, a bool or an array of these. A nested struct, or an array of them, is
 * listed as (field, its_type_variable). A pointer does not compile. C++ has PETALITH_TYPE().
 */
#define PETAL_CHANNEL_TYPE(variable, T, ...)                               \
	enum { variable##_bytes = sizeof(T) };                             \
	static const struct petal_channel_field variable##_fields[] = {    \
		PETAL_EACH_(PETAL_FIELD_, T, __VA_ARGS__)                  \
	};                                                                 \
	static const struct petal_channel_type variable                    \
		__attribute__((unused)) = {                                \
			.size = sizeof(struct petal_channel_type),         \
			.alignment = _Alignof(T),                          \
			.name = #T,                                        \
			.bytes = sizeof(T),                                \
			.fields = variable##_fields,                       \
			.field_count = sizeof(variable##_fields) /         \
				       sizeof(struct petal_channel_field), \
		}

/* The payload of a struct petal_channel_message as a const @T *; NULL: it cannot hold a @T. */
#define PETAL_CHANNEL_VIEW(T, message)                                 \
	((const T *)((message).length >= sizeof(T) &&                  \
				     (uintptr_t)(message).bytes %      \
						     __alignof__(T) == \
					     0                         \
			     ? (message).bytes                         \
			     : NULL))

#ifdef __cplusplus
}
#endif

/* The macros behind PETAL_CHANNEL_TYPE() and PETALITH_TYPE(). Programs do not use them. */

/* clang-format off */
#define PETAL_SECOND_(a, b, ...) b
#define PETAL_PICK_(...) PETAL_SECOND_(__VA_ARGS__)

/* Expands to f(T, x) for each argument x. Marks pad the list, and expand to nothing. */
#define PETAL_EACH_(f, T, ...) PETAL_EACH_PADDED_(f, T, __VA_ARGS__, PETAL_64_(PETAL_END_), ~)
#define PETAL_EACH_PADDED_(...) PETAL_EACH_64_(__VA_ARGS__)
#define PETAL_8_(x) x, x, x, x, x, x, x, x
#define PETAL_64_(x) PETAL_8_(x), PETAL_8_(x), PETAL_8_(x), PETAL_8_(x), \
	PETAL_8_(x), PETAL_8_(x), PETAL_8_(x), PETAL_8_(x)
#define PETAL_END_(...) ~, PETAL_NOTHING_
#define PETAL_NOTHING_(T, x)
#define PETAL_ONE_(f, T, x) PETAL_PICK_(x(~), f, ~)(T, x)
#define PETAL_EIGHT_(f, T, a, b, c, d, e, g, h, i) \
	PETAL_ONE_(f, T, a) PETAL_ONE_(f, T, b) PETAL_ONE_(f, T, c) PETAL_ONE_(f, T, d) \
	PETAL_ONE_(f, T, e) PETAL_ONE_(f, T, g) PETAL_ONE_(f, T, h) PETAL_ONE_(f, T, i)
#define PETAL_EACH_64_(f, T, a, b, c, d, e, g, h, i, ...) \
	PETAL_EIGHT_(f, T, a, b, c, d, e, g, h, i) PETAL_EACH_56_(f, T, __VA_ARGS__)
#define PETAL_EACH_56_(f, T, a, b, c, d, e, g, h, i, ...) \
	PETAL_EIGHT_(f, T, a, b, c, d, e, g, h, i) PETAL_EACH_48_(f, T, __VA_ARGS__)
#define PETAL_EACH_48_(f, T, a, b, c, d, e, g, h, i, ...) \
	PETAL_EIGHT_(f, T, a, b, c, d, e, g, h, i) PETAL_EACH_40_(f, T, __VA_ARGS__)
#define PETAL_EACH_40_(f, T, a, b, c, d, e, g, h, i, ...) \
	PETAL_EIGHT_(f, T, a, b, c, d, e, g, h, i) PETAL_EACH_32_(f, T, __VA_ARGS__)
#define PETAL_EACH_32_(f, T, a, b, c, d, e, g, h, i, ...) \
	PETAL_EIGHT_(f, T, a, b, c, d, e, g, h, i) PETAL_EACH_24_(f, T, __VA_ARGS__)
#define PETAL_EACH_24_(f, T, a, b, c, d, e, g, h, i, ...) \
	PETAL_EIGHT_(f, T, a, b, c, d, e, g, h, i) PETAL_EACH_16_(f, T, __VA_ARGS__)
#define PETAL_EACH_16_(f, T, a, b, c, d, e, g, h, i, ...) \
	PETAL_EIGHT_(f, T, a, b, c, d, e, g, h, i) PETAL_EACH_8_(f, T, __VA_ARGS__)
#define PETAL_EACH_8_(f, T, a, b, c, d, e, g, h, i, ...) \
	PETAL_EIGHT_(f, T, a, b, c, d, e, g, h, i) PETAL_EACH_0_(f, T, __VA_ARGS__)
#define PETAL_EACH_0_(f, T, x, ...) PETAL_ONE_(a_type_lists_at_most_64_fields, T, x)

/* An argument in parentheses is a nested struct. */
#define PETAL_FIELD_(T, x) PETAL_PICK_(PETAL_IF_PAIR_ x, PETAL_SCALAR_, ~)(T, x),
#define PETAL_IF_PAIR_(...) ~, PETAL_PAIR_
#define PETAL_OPEN_(...) __VA_ARGS__
#define PETAL_PAIR_(T, pair) PETAL_SPLIT_(T, PETAL_OPEN_ pair)
#define PETAL_SPLIT_(...) PETAL_NESTED_(__VA_ARGS__)
#define PETAL_PLACE_(T, x) .size = sizeof(struct petal_channel_field), .name = #x, \
	.offset = offsetof(T, x), .bytes = sizeof(((T *)0)->x)
#define PETAL_NESTED_(T, x, inner) \
	{ PETAL_PLACE_(T, x), .kind = 'T', .item_bytes = inner##_bytes, .type = &(inner) }
#define PETAL_SCALAR_(T, x) { PETAL_PLACE_(T, x), \
	.kind = (char)(PETAL_CODE_(T, x) >> 8), .item_bytes = PETAL_CODE_(T, x) & 255 }

#define PETAL_CASE_(E, kind) E *: (kind) << 8 | sizeof(E), E (*)[]: (kind) << 8 | sizeof(E)
#define PETAL_SIGNS_(E) PETAL_CASE_(signed E, 'i'), PETAL_CASE_(unsigned E, 'u')
#define PETAL_CODE_(T, x) _Generic((__typeof__(((T *)0)->x) *)0, \
	PETAL_CASE_(char, 'S'), PETAL_CASE_(_Bool, 'b'), PETAL_CASE_(float, 'f'), \
	PETAL_CASE_(double, 'f'), PETAL_SIGNS_(char), PETAL_SIGNS_(short), PETAL_SIGNS_(int), \
	PETAL_SIGNS_(long), PETAL_SIGNS_(long long))
/* clang-format on */

#endif
