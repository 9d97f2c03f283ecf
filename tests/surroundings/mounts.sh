# A /proc that shows only processes (ProcSubset=pid of systemd), and a /dev/shm of 64 KiB.
# Mounts something.
# shellcheck shell=bash

prepare() {
	mount -t proc -o subset=pid proc /proc
	[[ ! -d /dev/shm ]] || mount -t tmpfs -o size=64k tmpfs /dev/shm
}
