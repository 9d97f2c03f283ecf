#!/bin/bash
# What embedding libpetalith.so costs its host: libc and libsodium, nothing
# else; it can be loaded late; it leaves every signal as it was. And what it
# costs to loan: libpetalith-arena.so has its jemalloc inside, so it needs none,
# and shows nobody a malloc. And what a durable ring costs who uses it: nothing of
# libfabric, which is petald's. And what petald does not wait for: the
# constructors of libpsm.
#
#   tests/source/linkage.sh LIBRARY LOADER SANITIZER ARENA|none NODE|none PETALD|none

set -euo pipefail

library=${1:?the library}
loader=${2:?the program that loads it}
sanitizer=${3:?the sanitizer it is built with, or none}
arena=${4:?the library that loans, or none}
node=${5:?the library of durable rings, or none}
petald=${6:?petald, or none}

if [[ $sanitizer != none ]]; then
	echo "a sanitizer adds libraries and handlers of its own"
	exit 77
fi

needed() {
	LC_ALL=C readelf -d "$1" | sed -n 's/.*(NEEDED).*\[\(.*\)\]$/\1/p'
}

# Prints the libraries that have no business there.
strangers() {
	grep -Ev '^(libc\.so\.|libsodium\.so\.|ld-linux.*\.so\.)' || true
}

# The same for the library that loans; the last two are what jemalloc needs.
arena_strangers() {
	strangers | grep -Ev '^(libpetalith\.so\.|libm\.so\.|libgcc_s\.so\.)' || true
}

# And for the library of durable rings.
node_strangers() {
	strangers | grep -Ev '^(libpetalith\.so\.|libjansson\.so\.|libinih\.so\.)' ||
		true
}

# Exported names that are not ours would collide with the host's.
foreign_exports() {
	LC_ALL=C nm -D --defined-only "$1" |
		awk '$3 !~ /^petal_/ && $2 != "A" { print $3 }'
}

# Who is initialised with that program, by the loader's own word.
initialised() {
	LD_DEBUG=libs "$@" 2>&1 >/dev/null | sed -n 's/.*calling init: //p'
}

fail() {
	echo "linkage: $*" >&2
	exit 1
}

# The check itself must be able to fail.
[[ $(printf 'libc.so.6\nlibm.so.6\n' | strangers) == libm.so.6 ]] ||
	fail "the check itself lets strangers in"

extra=$(needed "$library" | strangers)
[[ -z $extra ]] || fail "$library needs ${extra//$'\n'/, }"

extra=$(foreign_exports "$library")
[[ -z $extra ]] || fail "$library exports ${extra//$'\n'/, }"

if [[ $arena != none ]]; then
	[[ $(printf 'libjemalloc.so.2\nlibm.so.6\n' | arena_strangers) == \
		libjemalloc.so.2 ]] || fail "the check itself lets jemalloc in"
	extra=$(needed "$arena" | arena_strangers)
	[[ -z $extra ]] || fail "$arena needs ${extra//$'\n'/, }"
	extra=$(foreign_exports "$arena")
	[[ -z $extra ]] || fail "$arena exports ${extra//$'\n'/, }"
fi

if [[ $node != none ]]; then
	[[ $(printf 'libfabric.so.1\nlibinih.so.1\n' | node_strangers) == \
		libfabric.so.1 ]] || fail "the check itself lets libfabric in"
	extra=$(needed "$node" | node_strangers)
	[[ -z $extra ]] || fail "$node needs ${extra//$'\n'/, }"
	extra=$(foreign_exports "$node")
	[[ -z $extra ]] || fail "$node exports ${extra//$'\n'/, }"
	"$loader" "$node" petal_node_attach
fi

# Ours lie beside it; Debian's measure clocks (fabric/wire/absent/absent.h).
if [[ $petald != none ]]; then
	all=$(initialised "$petald" --version)
	[[ $all == *libfabric.so* ]] || fail "the loader does not say what it loads"
	extra=$(grep libpsm <<<"$all" | grep -vF "$(dirname "$petald")/" || true)
	[[ -z $extra ]] || fail "$petald waits for ${extra//$'\n'/, }"
fi

"$loader" "$library" petal_strerror
