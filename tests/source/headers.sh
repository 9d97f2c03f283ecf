#!/bin/bash
# A user has only the installed headers. Each of them compiles alone there as C17 and as C23, and
# the examples need no others. All compile together as C++17, C++23 and C++26, and a C++ program
# links with each exported function that they declare.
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
	[[ $name == *.h ]] || name=${name##*/}
	install -D -m 644 "$header" "$scratch/include/$name"
	# What a header includes last is no header of its own.
	[[ $name != *_inl.h ]] || continue
	echo "#include \"$name\"" >>"$scratch/all.cc"
	# ISO C forbids a file that declares nothing.
	[[ $name != *.h ]] ||
		printf '#include "%s"\nint main(void);\n' "$name" >"$scratch/alone/${name//\//-}.c"
done
flags=(-Wall -Wextra -Werror -I "$scratch/include")
for standard in c17 c23; do
	"${CC:-cc}" -std=$standard -D_GNU_SOURCE -Wpedantic "${flags[@]}" -fsyntax-only \
		"$scratch"/alone/*.c
done
# The docs compile without options, so the headers must not need _GNU_SOURCE in that case.
"${CC:-cc}" "${flags[@]}" -fsyntax-only "$scratch"/alone/*.c "$root"/tests/examples/*.c
command -v "${CXX:-c++}" >/dev/null || {
	echo "headers: skipped for C++, there is no C++ compiler"
	exit 77
}

# A function that is declared outside of extern "C" gets another symbol, which no library has.
nm -D --defined-only "${libraries[@]}" | awk '$2 == "T" { sub(/@.*/, "", $3); print $3 }' |
	sort -u >"$scratch/exported"
"${CXX:-c++}" -std=c++17 -E -P -I "$scratch/include" "$scratch/all.cc" |
	grep -oP '\bpetal_\w+(?=\()' | sort -u |
	comm -12 - "$scratch/exported" >"$scratch/functions"
for known in petal_channel_open petal_arena_open petal_ring_open petal_client_open \
	petal_router_open; do
	grep -qx "$known" "$scratch/functions" || {
		echo "headers: the list of functions lacks $known" >&2
		exit 1
	}
done
sed 's/.*/auto *use_& = \&&;/' "$scratch/functions" >>"$scratch/all.cc"
echo 'int main() {}' >>"$scratch/all.cc"
# A sanitizer's runtime, which the libraries may need, is not linked.
for standard in c++17 c++23 c++26; do
	"${CXX:-c++}" -std=$standard -Wpedantic "${flags[@]}" "$scratch/all.cc" \
		"${libraries[@]}" -Wl,--allow-shlib-undefined -o "$scratch/all"
done
echo "headers: $# headers are all that a program needs," \
	"and C++ links their $(wc -l <"$scratch/functions") functions"
