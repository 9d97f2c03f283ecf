#!/bin/bash
# The parts of the build that need no archive: the choice of libfabric, the refusal of an old
# compiler and of a file that needs a later glibc, and what ./dev says on a host without dpkg.
# tests/prove/archive has the rest.
#
#   tests/source/dist.sh LOADER LIBPETALITH-FABRIC

set -euo pipefail

loader=$(realpath "${1:?the archive with fabric/packaging/libfabric.c}")
fabric=$(realpath "${2:?libpetalith-fabric.so}")
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$root/tests/system/sandbox.sh"
cd "$sandbox"
if [[ $(nm -u "$loader") == *__[at]san_* ]]; then
	echo 'dist: skipped, the loader needs a sanitizer'
	exit 77
fi

for name in $(nm -Du "$fabric" | sed -n 's/.* \(fi_.*\)@.*/\1/p'); do
	[[ $(nm "$loader") == *" T $name"* ]] || fail "fabric/packaging/libfabric.c lacks $name"
done

# libfabric FILE MAJOR MINOR: a library that only knows its version.
libfabric() {
	mkdir -p "${1%/*}"
	cc -shared -fPIC -o "$1" -Wl,--version-script=versions,-soname,libfabric.so.1 -x c - <<-END
		unsigned fi_version(void) { return $2 << 16 | $3; }
		$(printf 'void fi_%s(void) {}\n' dupinfo fabric freeinfo getinfo strerror)
	END
}

# chooses FOLDER VERSION: with the host's libfabric in this folder.
chooses() {
	local version
	version=$(LD_LIBRARY_PATH=$PWD/$1 ./version)
	[[ $version == "$2" ]] || fail "the host has $1: expected libfabric $2, but got $version"
}

cat >versions <<'END'
FABRIC_1.0 { fi_strerror; fi_version; };
FABRIC_1.1 { fi_fabric; };
FABRIC_1.3 { fi_dupinfo; fi_freeinfo; fi_getinfo; };
END
libfabric own/libfabric-bundled.so.1 1 18
libfabric 1.17/libfabric.so.1 1 17
libfabric 2.6/libfabric.so.1 2 6
libfabric 1.16/libfabric.so.1 1 16
mkdir damaged
echo text >damaged/libfabric.so.1
cc -o version -Wl,--enable-new-dtags,-rpath,"$PWD/own" -x c - -x none "$loader" -ldl <<'END'
#include <stdio.h>
unsigned fi_version(void);
int main(void) { return printf("%u.%u", fi_version() >> 16, fi_version() & 0xffff) < 0; }
END
chooses 1.17 1.17
chooses 2.6 2.6
chooses 1.16 1.18
chooses damaged 1.18

# The loader calls pthread_once(), whose version is 2.34.
if /usr/bin/python3 -c 'import sys; sys.exit(sys.version_info < (3, 11))'; then
	"$root/fabric/packaging/dist" --check --glibc 2.34 . || fail 'glibc 2.34 is refused'
	! "$root/fabric/packaging/dist" --check --glibc 2.33 . 2>errors || fail '2.33 is accepted'
	grep -q '^  version: .* of glibc 2.34' errors || fail "the refusal says: $(<errors)"
fi

# The real compiler claims to be an older one.
! CC='cc -U__GNUC__ -D__GNUC__=15 -U__clang_major__ -D__clang_major__=21' \
	meson setup old "$root" >errors || fail 'an old compiler is accepted'
grep -Eq 'needs GCC 16 or clang 22 .* is (gcc 15|clang 21)\.' errors ||
	fail "the refusal of an old compiler says: $(<errors)"

# A host without dpkg, and without two libraries.
mkdir bin
for name in ar awk dirname grep mktemp paste readlink rm tr; do
	ln -s "$(command -v "$name")" bin
done
ln -s "$(type -P true)" bin/meson
ln -s "$(type -P true)" bin/ninja
printf '#!/bin/sh\n[ "$2" != raft ] && [ "$2" != inih ]\n' >bin/pkg-config
chmod +x bin/pkg-config
for command in run test build; do
	! env -u PKG_CONFIG PATH="$PWD/bin" "$root/dev" "$command" 2>errors ||
		fail "./dev $command goes on"
	expected='inih C-Raft'
	[[ $command != build ]] || expected=inih
	[[ $(awk -F '[ ,]+' '/\.pc; / { print $2 }' errors | paste -sd ' ') == "$expected" ]] ||
		fail "./dev $command: expected $expected, but: $(<errors)"
done
