#!/bin/bash
# Only petald needs C-Raft. Without that library, meson still sets up all other programs, and a
# command that needs petald says so in one sentence.
#
#   tests/source/without_petald.sh PETAL FILE...     FILE: a program or library that is not petald

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$root/tests/system/sandbox.sh"

for file; do
	[[ $(ldd "$file") != *libraft* ]] || fail "$file needs C-Raft"
done
cd "$sandbox"

cat >pkg-config <<'END'
#!/bin/sh
case " $* " in *' raft '* | *' libuv '*) exit 1 ;; esac
exec pkg-config "$@"
END
chmod +x pkg-config
PKG_CONFIG=$PWD/pkg-config CMAKE=false meson setup build "$root" -Dofi=enabled -Dpeers=disabled \
	>log 2>&1 || fail "meson setup: $(tail -n 5 log)"
ninja -C build -t targets all >targets
for target in petal petal-router client/libpetalith-client.so.0 libpetalith-fabric.so.0; do
	grep -q "^fabric/$target:" targets || fail "no $target without C-Raft"
done
! grep -E '^fabric/petald:|registry_raft' targets || fail 'these targets need C-Raft'

# A copy of petal has no petald beside it.
mkdir bin
cp "$petal" bin
LD_LIBRARY_PATH=$(ldd "$petal" | sed -n 's|.*libpetalith.* => \(.*\)/.*|\1|p' | paste -sd :)
export LD_LIBRARY_PATH
cp "$root/fabric/packaging/words.pipeline" .
for command in 'up' 'run words.pipeline' 'demo --input words.pipeline'; do
	status=0
	# shellcheck disable=SC2086 # words
	(inside bin/petal $command) >log 2>errors || status=$?
	[[ $status == 1 && $(wc -l <errors) == 1 && $(<errors) == *'needs petald'*C-Raft* ]] ||
		fail "petal $command ends with $status: $(<errors)"
done
