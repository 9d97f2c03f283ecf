#!/bin/bash
# A user has only the installed headers. Each of them compiles alone there, and so does each
# example. C++ can use them, too: a C++ program links with each exported function that they declare.
#
#   tests/source/headers.sh ROOT LIBRARY... -- HEADER...

set -euo pipefail

root=${1:?the root of the sources}
shift
libraries=()
while [[ ${1:?-- and the headers} != -- ]]; do
	libraries+=("$1")
	shift
done
shift
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
mkdir "$scratch/alone"
for header; do
	name=$(realpath --relative-to "$root" "$header")
	mkdir -p "$scratch/include/${name%/*}"
	cp "$header" "$scratch/include/$name"
	# What a header includes last is no header of its own.
	[[ $name == *_inl.h ]] ||
		echo "#include \"$name\"" >"$scratch/alone/${name//\//-}.c"
done
flags=(-Wall -Wextra -Werror -I "$scratch/include" -fsyntax-only)
"${CC:-cc}" "${flags[@]}" "$scratch"/alone/*.c "$root"/tests/examples/*.c
command -v "${CXX:-c++}" >/dev/null || {
	echo "headers: skipped for C++, there is no C++ compiler"
	exit 77
}

# A function that is declared outside of extern "C" gets another symbol, which no library has.
cat "$scratch"/alone/*.c >"$scratch/all.cc"
nm -D --defined-only "${libraries[@]}" | awk '$2 == "T" { sub(/@.*/, "", $3); print $3 }' |
	sort -u >"$scratch/exported"
"${CXX:-c++}" -std=c++17 -E -P -I "$scratch/include" "$scratch/all.cc" |
	grep -oP '\bpetal_\w+(?=\()' | sort -u |
	comm -12 - "$scratch/exported" >"$scratch/functions"
for known in petal_channel_open petal_arena_open petal_ring_open petal_wire_open; do
	grep -qx "$known" "$scratch/functions" || {
		echo "headers: the list of functions lacks $known" >&2
		exit 1
	}
done
sed 's/.*/auto *use_& = \&&;/' "$scratch/functions" >>"$scratch/all.cc"
echo 'int main() {}' >>"$scratch/all.cc"
# A sanitizer's runtime, which the libraries may need, is not linked.
"${CXX:-c++}" -std=c++17 -Wall -Wextra -Wpedantic -Werror -I "$scratch/include" "$scratch/all.cc" \
	"${libraries[@]}" -Wl,--allow-shlib-undefined -o "$scratch/all"
echo "headers: $# headers are all that a program needs," \
	"and C++ links their $(wc -l <"$scratch/functions") functions"
