#!/bin/sh
# Compiles a Rust program with this crate, for meson. Users of the crate need only cargo.
#
#   program.sh RUSTC OUTPUT SOURCE LIBRARY [FLAG...]

set -eu

rustc=$1 output=$2 source=$3 library=$4 linkage=dylib
case $library in *.a) linkage=static ;; esac
shift 4
trap 'rm -rf "$output.crate"' EXIT
"$rustc" --edition 2021 "$@" --crate-type rlib --crate-name petalith --out-dir "$output.crate" \
	-L "native=$(dirname "$library")" -l "$linkage=petalith" "$(dirname "$0")/src/lib.rs"
"$rustc" --edition 2021 "$@" --extern "petalith=$output.crate/libpetalith.rlib" \
	-o "$output" "$source"
