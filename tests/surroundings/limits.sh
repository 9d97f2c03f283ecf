# 256 descriptors, as an old service manager allows, and 64 KiB of locked memory.
# shellcheck shell=bash

surrounded() {
	local may=()
	((EUID)) || may=(setpriv --bounding-set=-ipc_lock)
	ulimit -n 256 -l 64
	inside "${may[@]}" "$@"
}
