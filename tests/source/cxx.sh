#!/bin/bash
# A C++ program that uses rings and actors, linked with the C library, does what
# it says. That each header compiles as C++ is for headers.sh.
#
#   tests/source/cxx.sh LIBRARY [ROOT]
#
# Exit 77 where there is no C++ compiler.

set -euo pipefail

library=$1
root=${2:-$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)}
cxx=${CXX:-c++}
flags=(-std=c++17 -Wall -Wextra -Wpedantic -Werror -I "$root")

command -v "$cxx" >/dev/null || {
	echo "cxx: skipped, there is no C++ compiler"
	exit 77
}
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
"$cxx" "${flags[@]}" ${CXX_SANITIZE:+"-fsanitize=$CXX_SANITIZE"} \
	"$root/tests/source/cxx.cc" "$library" \
	-Wl,-rpath,"$(dirname "$(readlink -f "$library")")" -o "$scratch/cxx"
"$scratch/cxx"
# The build has compiled the C++ binding with one compiler; users may have the other one.
! command -v clang++-22 >/dev/null ||
	clang++-22 "${flags[@]}" -Wconversion -Wshadow -I "$root/rings/bindings/cpp" -fsyntax-only \
		-I "$root/fabric/bindings" "$root"/tests/bindings/{channel_test,queues}.cc
echo "cxx: rings and actors work for C++17"
