# Calls that a sandbox or an older kernel has not, and for which there is another way. The seccomp
# profile of Docker 25 refuses io_uring. Without pidfd_open, no death is proved.
# shellcheck shell=bash disable=SC2154

surrounded() {
	inside "$tests/deny" futex_waitv,membarrier ENOSYS \
		"$tests/deny" mbind,get_mempolicy,set_mempolicy,kcmp,pidfd_open EPERM \
		"$tests/deny" io_uring_setup,io_uring_enter,io_uring_register EPERM "$@"
}

programs="$programs bench"
