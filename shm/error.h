/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_SHM_ERROR_H
#define PETAL_SHM_ERROR_H

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: error - error codes, and their names and texts
 *
 * A function that can fail returns one of these numbers:
 *
 *    0         done
 *    positive  success, with a result that the function's comment describes
 *    negative  a failure: a negated errno such as -EAGAIN, or a negated code
 *              from the list below
 *
 * If a function fails because an inner call has failed, the function returns
 * the error of the inner call.
 *
 * The codes of Petalith begin at 5000, above all codes of Linux and libfabric,
 * so each number has only one meaning. The number and the meaning of a code
 * never change, because processes and machines with different versions of
 * Petalith exchange these numbers.
 *
 * Threads: any thread may call these functions at any time.
 */

/** enum petal_error - failures for which the kernel has no errno */
enum petal_error {
	/** @PETAL_ECORRUPT: a check has found damaged data. */
	PETAL_ECORRUPT = 5000,
	/**
	 * @PETAL_EVERSION: this build does not know the version of a layout.
	 */
	PETAL_EVERSION = 5001,
	/** @PETAL_EGEOMETRY: sizes or offsets contradict each other. */
	PETAL_EGEOMETRY = 5002,
	/**
	 * @PETAL_EUNKNOWN: it is not known yet whether the call took effect.
	 */
	PETAL_EUNKNOWN = 5003,
	/**
	 * @PETAL_EFENCED: another process has taken over the role in which the
	 *	caller acted, such as primary or keeper.
	 */
	PETAL_EFENCED = 5004,
	/**
	 * @PETAL_EDATALOSS: the call was refused, because it would lose
	 *	acknowledged data.
	 */
	PETAL_EDATALOSS = 5005,
	/** @PETAL_ENOQUORUM: too few members of the cluster can be reached. */
	PETAL_ENOQUORUM = 5006,
	/**
	 * @PETAL_ENOTLEADER: only the leader of the cluster's registry can do
	 *	this.
	 */
	PETAL_ENOTLEADER = 5007,
	/**
	 * @PETAL_ECONFLICT: the call was refused, because the value has changed
	 *	since the caller read it.
	 */
	PETAL_ECONFLICT = 5008,
	/** @PETAL_ENOTPRIMARY: only the durable ring's primary can do this. */
	PETAL_ENOTPRIMARY = 5009,
	/**
	 * @PETAL_EAUTH: the peer has not proved its identity, or is not
	 *	trusted.
	 */
	PETAL_EAUTH = 5010,
	/** @PETAL_EDISK: the journal has stopped after an I/O error. */
	PETAL_EDISK = 5011,
	/**
	 * @PETAL_EHUGEPAGES: too few huge pages of the required size are free.
	 *	The sysctl vm.nr_hugepages reserves more huge pages.
	 */
	PETAL_EHUGEPAGES = 5012,
	/** @PETAL_ETAKEN: another living process uses that seat or name. */
	PETAL_ETAKEN = 5013,
	/** @PETAL_EKIND: the name belongs to an object of another kind. */
	PETAL_EKIND = 5014,
};

/**
 * petal_strerror() - describe an error in words
 * @err: an error of Petalith or of the kernel, of either sign; 0: success
 *
 * The text is English in every locale, so that the logs of several machines can
 * be compared. For some errno codes, the text differs from that of strerror(3),
 * and says what the code means in Petalith's calls. The texts may change, so a
 * script should compare the names of petal_error_name().
 *
 * Return: a constant string without a full stop at its end; never NULL.
 */
const char *petal_strerror(int err);

/**
 * petal_error_name() - name of an error's constant, for logs and JSON
 * @err: an error of Petalith or of the kernel, of either sign; 0: success
 *
 * Return: a constant string such as "EAGAIN" or "PETAL_EFENCED"; "OK" for 0;
 * "UNKNOWN" for a number without a name. Never NULL.
 */
const char *petal_error_name(int err);

#ifdef __cplusplus
}
#endif

#endif
