#!/bin/bash
# The tests and the documentation of the Rust crate, without warnings.
#
#   tests/bindings/rust.sh BUILD

# shellcheck source=tests/bindings/scratch.sh
. "$(dirname "$0")/scratch.sh"
needs cargo rustc rustdoc
[[ -e $build/tests/bindings/peer-rust ]] || {
	echo 'rust: skipped, meson has found no rustc 1.63 that can link this build'
	exit 77
}

export PETALITH_LIB_DIR=$build CARGO_TARGET_DIR=$scratch/target CARGO_INCREMENTAL=0
export CARGO_PROFILE_DEV_DEBUG=false RUSTFLAGS='-D warnings' RUSTDOCFLAGS='-D warnings'
crate=(--offline --locked --jobs 1 --manifest-path "$root/rings/bindings/rust/Cargo.toml")
if [[ -e $build/fabric/client/libpetalith-client.so ]]; then
	crate+=(--features queues)
	export LD_LIBRARY_PATH=$build/fabric/client:$build
fi

version=$(sed -n "s/^  version: '\(.*\)',$/\1/p" "$root/meson.build")
grep -qx "version = \"$version\"" "$root/rings/bindings/rust/Cargo.toml" ||
	fail "expected the version $version in Cargo.toml"
# With this variable, rustdoc also compares the error codes of the examples that must not compile.
RUSTC_BOOTSTRAP=1 quietly cargo test "${crate[@]}" -- --test-threads 2
grep '^test result' log
RUSTC_BOOTSTRAP=1 quietly cargo doc "${crate[@]}"

# PATH may have a newer toolchain, whose linker does not look for the dependencies of a library.
if [[ -x /usr/bin/cargo && ! $(command -v cargo) -ef /usr/bin/cargo ]]; then
	PATH=/usr/bin:$PATH LD_LIBRARY_PATH='' quietly cargo build "${crate[@]}" --test channel
fi
