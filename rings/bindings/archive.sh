#!/bin/sh
# Makes the static library. An archive has no version script, so its private functions get the
# prefix petal__, and do not collide with those of a program.
#
#   archive.sh AR NM OBJCOPY ARCHIVE OBJECT...

set -eu

ar=$1 nm=$2 objcopy=$3 archive=$4
shift 4
trap 'rm -f "$archive.names"' EXIT
rm -f "$archive"
"$ar" crsD "$archive" "$@"
"$nm" -g --defined-only "$archive" |
	awk 'NF == 3 && $3 ~ /^[a-zA-Z]/ && $3 !~ /^petal_/ && !seen[$3]++ { print $3 }' |
	sed 's/.*/& petal__&/' >"$archive.names"
"$objcopy" -D --redefine-syms="$archive.names" "$archive" ||
	echo "$archive keeps its private names, because objcopy cannot change objects for LTO"
