#!/bin/sh
# The last step of `meson install`: renews the loader's cache, and says what other programs need if
# the loader or pkg-config does not search the folder of the libraries.
#
#   installed.sh LIBDIR

PATH=$PATH:/sbin:/usr/sbin
ldconfig 2>/dev/null # only root may

ldconfig -p 2>/dev/null | grep -qF "=> ${1#/usr}/libpetalith.so" ||
	ldconfig -p 2>/dev/null | grep -qF "=> $1/libpetalith.so" ||
	echo "The loader does not search $1: add this folder to LD_LIBRARY_PATH."
[ "$(pkg-config --variable=libdir petalith 2>/dev/null)" = "$1" ] ||
	echo "pkg-config does not search $1/pkgconfig: add this folder to PKG_CONFIG_PATH."
