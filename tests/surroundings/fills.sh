# A disk that gets full while the pipeline runs, and has room again later.
# Mounts something.
# shellcheck shell=bash disable=SC2034,SC2154
programs=pipeline

prepare() {
	mount -t tmpfs -o size=400m tmpfs "$work"
}

started() {
	cat /dev/zero >"$work/filler" 2>/dev/null || :
}

usual() {
	rm -f "$work/filler"
	inside "$@"
}

# A new ring has to reserve its space.
expected() {
	case $1 in
	durable) echo 'No space left on device' ;;
	*) echo works ;;
	esac
}
