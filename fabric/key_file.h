/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_KEY_FILE_H
#define PETAL_FABRIC_KEY_FILE_H

#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: key_file - the files that hold the secret keys of clusters, queues and signers
 *
 * A key file contains 64 lower-case hexadecimal digits and a newline, 65 bytes in all. The file's
 * mode must be 0600 or stricter. The file's owner must be root or the user who runs the program.
 * The key file of a queue (fabric/secret.h) may have up to PETAL_SEAL_KEYS_MAX such lines.
 *
 * A file of root may also be readable by a group of the program (0440 or 0640), as Kubernetes
 * mounts it. Such a file must have no access control list. For root, the group root does not count.
 *
 * Threads: any thread may call these functions at any time.
 */

#define PETAL_SEAL_KEY_BYTES 32
#define PETAL_SEAL_KEYS_MAX 8 /* in the key file of a queue */

/**
 * petal_seal_key_create() - make a random key, and write it to a new file
 * @path: the file, which must not exist yet
 *
 * When the call returns, the file is safely on disk.
 *
 * Return: 0, -EEXIST when the file exists, or another error of the kernel. After another error, no
 * file remains.
 */
int petal_seal_key_create(const char *path);

/**
 * petal_seal_key_load() - read a key file
 * @ret_key: the key. The caller should erase it after the last use
 *
 * The call ignores blanks, ends of lines and a byte-order mark around the key.
 *
 * Return: 0, or one of these:
 *
 *    -EPERM             a user other than the owner has some access to the file, or the owner is
 *                       neither this user nor root. A group of this process may read a file of
 *                       root, though
 *    -ELOOP             the file is a symbolic link
 *    -EINVAL            the file is not a regular file
 *    -PETAL_ECORRUPT    the content is not 64 hexadecimal digits
 *    -EILSEQ            the file is in UTF-16
 *    another error      the kernel's error for opening or reading the file
 */
int petal_seal_key_load(const char *path,
			uint8_t ret_key[PETAL_SEAL_KEY_BYTES]);

/**
 * petal_seal_key_follow() - like petal_seal_key_load(), but follow symbolic links
 *
 * Kubernetes mounts a secret as such links. Each link must belong to this user or to root, because
 * its owner chooses the key. The checks of petal_seal_key_load() apply to the file to which the
 * last link leads.
 *
 * Return: 0, or an error of petal_seal_key_load(). -EPERM also: a link belongs to another user.
 * -ELOOP: there are more than 40 links.
 */
int petal_seal_key_follow(const char *path,
			  uint8_t ret_key[PETAL_SEAL_KEY_BYTES]);

/**
 * petal_seal_key_derive() - derive the key of one purpose
 * @key: the key of a key file
 * @purpose: any short text, such as "wire" or "registry"
 * @ret_key: the derived key; may be @key itself
 */
void petal_seal_key_derive(const uint8_t key[PETAL_SEAL_KEY_BYTES],
			   const char *purpose,
			   uint8_t ret_key[PETAL_SEAL_KEY_BYTES]);

#ifdef __cplusplus
}
#endif

#endif
