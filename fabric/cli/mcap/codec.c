/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The checksum and the compressions of chunks. Only files that other tools have rewritten are
 * compressed, so zstd and lz4 are loaded when such a file needs them, and no build depends on them.
 */
#include "fabric/cli/mcap/mcap.h"

#include <dlfcn.h>
#include <endian.h>
#include <errno.h>
#include <string.h>

#define POLYNOMIAL 0xedb88320u
#define LZ4F_VERSION 100u

/* Multiplies a remainder by x^@power. Bits are reflected, as in shm/crc32c.c. */
static uint32_t shift(uint32_t rest, unsigned power)
{
	while (power-- > 0)
		rest = rest >> 1 ^ (rest & 1 ? POLYNOMIAL : 0);
	return rest;
}

static uint32_t crc_by_tables(uint32_t crc, const uint8_t *at, size_t length)
{
	/* tables[n][b] is the remainder of the byte b with n zeros behind it. */
	static uint32_t tables[8][256];

	for (unsigned b = tables[7][255] ? 256 : 0; b < 256; b++)
		for (unsigned n = 0; n < 8; n++)
			tables[n][b] = shift(n ? tables[n - 1][b] : b, 8);
	for (; length >= 8; at += 8, length -= 8) {
		uint64_t word;

		memcpy(&word, at, 8);
		word = le64toh(word) ^ crc;
		crc = 0;
#pragma GCC unroll 8
		for (unsigned n = 0; n < 8; n++)
			crc ^= tables[7 - n][word >> 8 * n & 255];
	}
	while (length-- > 0)
		crc = crc >> 8 ^ tables[0][(crc ^ *at++) & 255];
	return crc;
}

#if defined(__x86_64__)
#include <immintrin.h>

#define FOLD_BYTES 128u
#define ONE 0x80000000u /* x^0 */

/* Folds the bytes into their last whole block, as shm/crc32c.c explains. */
static __attribute__((target("pclmul"))) uint32_t
crc_by_folding(uint32_t crc, const uint8_t *at, size_t length)
{
	const __m128i past = _mm_set_epi64x(shift(ONE, 8 * FOLD_BYTES - 33),
					    shift(ONE, 8 * FOLD_BYTES + 31));
	const uint8_t *last = at + length - FOLD_BYTES;
	__m128i sums[FOLD_BYTES / 16];

	memcpy(sums, at, FOLD_BYTES);
	sums[0] ^= _mm_cvtsi32_si128((int)crc);
	for (at += FOLD_BYTES; at <= last; at += FOLD_BYTES) {
#pragma GCC unroll 8
		for (unsigned i = 0; i < FOLD_BYTES / 16; i++)
			sums[i] = _mm_clmulepi64_si128(sums[i], past, 0x00) ^
				  _mm_clmulepi64_si128(sums[i], past, 0x11) ^
				  _mm_loadu_si128((const void *)(at + 16 * i));
	}
	crc = crc_by_tables(0, (const uint8_t *)sums, FOLD_BYTES);
	return crc_by_tables(crc, at, length % FOLD_BYTES);
}
#endif

uint32_t mcap_crc(const void *bytes, size_t length)
{
#if defined(__x86_64__)
	/* Fewer bytes do not pay for the two factors. */
	if (length >= 8192 && __builtin_cpu_supports("pclmul"))
		return ~crc_by_folding(~0u, bytes, length);
#endif
	return ~crc_by_tables(~0u, bytes, length);
}

/* @ret_function: the address of a pointer to a function. */
static bool find(const char *library, const char *name, void *ret_function)
{
	void *handle = dlopen(library, RTLD_NOW);
	void *symbol = handle != NULL ? dlsym(handle, name) : NULL;

	memcpy(ret_function, &symbol, sizeof(symbol));
	return symbol != NULL;
}

static int inflate_zstd(const void *from, size_t length, void *to, size_t size)
{
	size_t (*decompress)(void *, size_t, const void *, size_t);

	if (!find("libzstd.so.1", "ZSTD_decompress", &decompress))
		return -ELIBACC;
	return decompress(to, size, from, length) == size ? 0 : -EBADMSG;
}

static int inflate_lz4(const void *from, size_t length, void *to, size_t size)
{
	size_t (*create)(void **, unsigned);
	size_t (*decompress)(void *, void *, size_t *, const void *, size_t *,
			     const void *);
	size_t (*destroy)(void *);
	size_t written = size, missing;
	void *context;

	if (!find("liblz4.so.1", "LZ4F_createDecompressionContext", &create) ||
	    !find("liblz4.so.1", "LZ4F_decompress", &decompress) ||
	    !find("liblz4.so.1", "LZ4F_freeDecompressionContext", &destroy))
		return -ELIBACC;
	if (create(&context, LZ4F_VERSION) != 0)
		return -ENOMEM;
	missing = decompress(context, to, &written, from, &length, NULL);
	destroy(context);
	return missing == 0 && written == size ? 0 : -EBADMSG;
}

int mcap_inflate(const char *method, const void *from, size_t length, void *to,
		 size_t size)
{
	if (strcmp(method, "zstd") == 0)
		return inflate_zstd(from, length, to, size);
	if (strcmp(method, "lz4") == 0)
		return inflate_lz4(from, length, to, size);
	return -EPROTONOSUPPORT;
}
