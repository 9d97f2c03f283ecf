#include "shm/error.h"
/*
 * Our codes begin at 5000, because those of the kernel and of libfabric are lower.
 */

#include <errno.h>
#include <limits.h>
#include <locale.h>
#include <stddef.h>
#include <string.h>

struct error_text {
	const char *name;
	const char *text;
};

#define ERROR_FIRST PETAL_ECORRUPT
#define ERROR_TEXT(code, words) [code - ERROR_FIRST] = { #code, words }

static const struct error_text error_texts[] = {
	ERROR_TEXT(PETAL_ECORRUPT, "Bytes are damaged"),
	ERROR_TEXT(PETAL_EVERSION, "Layout version is not known to this build"),
	ERROR_TEXT(PETAL_EGEOMETRY, "Sizes contradict each other"),
	ERROR_TEXT(
		PETAL_EUNKNOWN,
		"Outcome is unknown, because the ring or its node was lost meanwhile"),
	ERROR_TEXT(PETAL_EFENCED,
		   "Fenced by a later epoch: another process has this role now"),
	ERROR_TEXT(PETAL_EDATALOSS, "Acknowledged data would be lost"),
	ERROR_TEXT(PETAL_ENOQUORUM, "Too few members can be reached"),
	ERROR_TEXT(PETAL_ENOTLEADER, "Not the leader of the registry"),
	ERROR_TEXT(PETAL_ECONFLICT, "Value has changed since it was read"),
	ERROR_TEXT(PETAL_ENOTPRIMARY, "Not the primary of the ring"),
	ERROR_TEXT(PETAL_EAUTH, "Identity was not proved"),
	ERROR_TEXT(PETAL_EDISK, "Journal is frozen after an I/O error"),
	ERROR_TEXT(PETAL_EHUGEPAGES, "No huge pages of that size are free"),
	ERROR_TEXT(PETAL_ETAKEN, "Another process has this role or place"),
	ERROR_TEXT(PETAL_EKIND, "Name belongs to something of another kind"),
};

#define ERROR_COUNT ((int)(sizeof(error_texts) / sizeof(error_texts[0])))

/* As strerrorname_np(), which glibc has only from 2.32 on. */
#define NAME(code) [code] = #code
/* clang-format off */
static const char *const kernel_names[] = {
	NAME(EPERM), NAME(ENOENT), NAME(ESRCH), NAME(EINTR), NAME(EIO),
	NAME(ENXIO), NAME(E2BIG), NAME(ENOEXEC), NAME(EBADF), NAME(ECHILD),
	NAME(EAGAIN), NAME(ENOMEM), NAME(EACCES), NAME(EFAULT), NAME(ENOTBLK),
	NAME(EBUSY), NAME(EEXIST), NAME(EXDEV), NAME(ENODEV), NAME(ENOTDIR),
	NAME(EISDIR), NAME(EINVAL), NAME(ENFILE), NAME(EMFILE), NAME(ENOTTY),
	NAME(ETXTBSY), NAME(EFBIG), NAME(ENOSPC), NAME(ESPIPE), NAME(EROFS),
	NAME(EMLINK), NAME(EPIPE), NAME(EDOM), NAME(ERANGE), NAME(EDEADLK),
	NAME(ENAMETOOLONG), NAME(ENOLCK), NAME(ENOSYS), NAME(ENOTEMPTY),
	NAME(ELOOP), NAME(ENOMSG), NAME(EIDRM), NAME(ECHRNG), NAME(EL2NSYNC),
	NAME(EL3HLT), NAME(EL3RST), NAME(ELNRNG), NAME(EUNATCH), NAME(ENOCSI),
	NAME(EL2HLT), NAME(EBADE), NAME(EBADR), NAME(EXFULL), NAME(ENOANO),
	NAME(EBADRQC), NAME(EBADSLT), NAME(EBFONT), NAME(ENOSTR), NAME(ENODATA),
	NAME(ETIME), NAME(ENOSR), NAME(ENONET), NAME(ENOPKG), NAME(EREMOTE),
	NAME(ENOLINK), NAME(EADV), NAME(ESRMNT), NAME(ECOMM), NAME(EPROTO),
	NAME(EMULTIHOP), NAME(EDOTDOT), NAME(EBADMSG), NAME(EOVERFLOW),
	NAME(ENOTUNIQ), NAME(EBADFD), NAME(EREMCHG), NAME(ELIBACC),
	NAME(ELIBBAD), NAME(ELIBSCN), NAME(ELIBMAX), NAME(ELIBEXEC),
	NAME(EILSEQ), NAME(ERESTART), NAME(ESTRPIPE), NAME(EUSERS),
	NAME(ENOTSOCK), NAME(EDESTADDRREQ), NAME(EMSGSIZE), NAME(EPROTOTYPE),
	NAME(ENOPROTOOPT), NAME(EPROTONOSUPPORT), NAME(ESOCKTNOSUPPORT),
	NAME(EOPNOTSUPP), NAME(EPFNOSUPPORT), NAME(EAFNOSUPPORT),
	NAME(EADDRINUSE), NAME(EADDRNOTAVAIL), NAME(ENETDOWN),
	NAME(ENETUNREACH), NAME(ENETRESET), NAME(ECONNABORTED),
	NAME(ECONNRESET), NAME(ENOBUFS), NAME(EISCONN), NAME(ENOTCONN),
	NAME(ESHUTDOWN), NAME(ETOOMANYREFS), NAME(ETIMEDOUT),
	NAME(ECONNREFUSED), NAME(EHOSTDOWN), NAME(EHOSTUNREACH), NAME(EALREADY),
	NAME(EINPROGRESS), NAME(ESTALE), NAME(EUCLEAN), NAME(ENOTNAM),
	NAME(ENAVAIL), NAME(EISNAM), NAME(EREMOTEIO), NAME(EDQUOT),
	NAME(ENOMEDIUM), NAME(EMEDIUMTYPE), NAME(ECANCELED), NAME(ENOKEY),
	NAME(EKEYEXPIRED), NAME(EKEYREVOKED), NAME(EKEYREJECTED),
	NAME(EOWNERDEAD), NAME(ENOTRECOVERABLE), NAME(ERFKILL), NAME(EHWPOISON),
};
/* clang-format on */

#define KERNEL_COUNT ((int)(sizeof(kernel_names) / sizeof(kernel_names[0])))

static const char *kernel_name(int err)
{
	return err < KERNEL_COUNT ? kernel_names[err] : NULL;
}

/* Unlike strerror(), this needs no buffer and ignores the locale. Return: NULL: unknown. */
static const char *kernel_text(int err)
{
#if __GLIBC_PREREQ(2, 32)
	return strerrordesc_np(err);
#else
	/* For "C", glibc returns a static object. The text of a known code is static, too. */
	return err == 0 || kernel_name(err)
		       ? strerror_l(err, newlocale(LC_ALL_MASK, "C", NULL))
		       : NULL;
#endif
}

/*
 * The absolute value of an error. INT_MIN has none, so it becomes INT_MAX,
 * which is unknown, too.
 */
static int error_magnitude(int err)
{
	if (err == INT_MIN)
		return INT_MAX;
	return err < 0 ? -err : err;
}

static const struct error_text *error_find(int err)
{
	if (err < ERROR_FIRST || err - ERROR_FIRST >= ERROR_COUNT)
		return NULL;
	return &error_texts[err - ERROR_FIRST];
}

/*
 * The C library's texts for these codes speak of connections, devices or files,
 * which our calls do not involve. Each text here must also be true if the
 * kernel has returned the code.
 */
static const char *error_reworded(int err)
{
	switch (err) {
	case EAGAIN:
		return "Full or not ready at the moment, try again";
	case EBUSY:
		return "Already in use";
	case EMEDIUMTYPE:
		return "Wrong kind of device";
	case ENOBUFS:
		return "Table or buffer is full";
	case ENODATA:
		return "Data is not stored, or not any more";
	case ENOTCONN:
		return "Not connected";
	case EPIPE:
		return "Closed by the other side";
	case ESHUTDOWN:
		return "Shut down on request";
	case ESRCH:
		return "No such process or actor";
	case ESTALE:
		return "Lease, claim or handle is no longer valid";
	case ETIMEDOUT:
		return "Time limit was reached";
	case EUSERS:
		return "Limit of programs, rings or queues is reached";
	case EXDEV:
		return "Belongs to another process, namespace, queue or file system";
	default:
		return NULL;
	}
}

const char *petal_strerror(int err)
{
	const struct error_text *ours;
	const char *theirs;

	err = error_magnitude(err);
	ours = error_find(err);
	if (ours)
		return ours->text;
	if (error_reworded(err))
		return error_reworded(err);

	theirs = kernel_text(err);
	return theirs ? theirs : "Unknown error";
}

const char *petal_error_name(int err)
{
	const struct error_text *ours;
	const char *theirs;

	err = error_magnitude(err);
	if (err == 0)
		return "OK";
	ours = error_find(err);
	if (ours)
		return ours->name;
	theirs = kernel_name(err);
	return theirs ? theirs : "UNKNOWN";
}
