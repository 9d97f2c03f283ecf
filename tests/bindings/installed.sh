#!/bin/bash
# Programs find the installed libraries by pkg-config and by CMake, in a prefix that was moved. A
# fully static program of channels needs only libsodium and libc.
#
#   tests/bindings/installed.sh BUILD

# shellcheck source=tests/bindings/scratch.sh
. "$(dirname "$0")/scratch.sh"
needs cmake c++ ninja pkg-config
echo 'cmake_minimum_required(VERSION 4.4)' >version.cmake
cmake -P version.cmake 2>/dev/null || {
	echo "$name: skipped, CMake is older than 4.4"
	exit 77
}
unset LD_LIBRARY_PATH

quietly meson install -C "$build" --no-rebuild --tags runtime,devel --destdir "$scratch/first"
headers=$(find first -path '*/petalith/shm')
mv "${headers%/*/petalith/shm}" moved
lib=$(dirname "$(find "$scratch/moved" -name libpetalith.a)")

cat >core.c <<'END'
#include <string.h>

#include "rings/channel.h"

int main(void)
{
	struct petal_channel *in, *out;
	struct petal_channel_message got;

	if (petal_channel_open("installed", PETAL_CHANNEL_RECEIVE, NULL, &in) ||
	    petal_channel_open("installed", PETAL_CHANNEL_SEND, NULL, &out) ||
	    petal_channel_send(out, "hello", 6, 0) || petal_channel_next(in, &got, 0) ||
	    strcmp((const char *)got.bytes, "hello"))
		return 1;
	petal_channel_close(in);
	petal_channel_close(out);
	return 0;
}
END

# The whole archive is linked, so that the flags must suffice for each of its functions.
read -ra flags < <(PKG_CONFIG_PATH=$lib/pkgconfig \
	pkg-config --define-variable=prefix="$scratch/moved" --static --cflags --libs petalith)
quietly cc -static -Wl,--fatal-warnings core.c \
	-Wl,--whole-archive "$lib/libpetalith.a" -Wl,--no-whole-archive "${flags[@]}" -o whole
quietly cc -static core.c "${flags[@]}" -o static
quietly ./static
# pthread and dl are parts of glibc, with files of their own before 2.34.
extra=$(printf '%s\n' "${flags[@]}" | grep '^-l' |
	grep -vxE -- '-l(petalith|sodium|pthread|dl)' || :)
[[ -z $extra ]] || fail "a static program needs $extra"
extra=$(nm -g --defined-only "$lib/libpetalith.a" | awk 'NF == 3 && $3 !~ /^(petal_|__)/')
[[ -z $extra ]] || fail "these names of libpetalith.a may collide with a program's: $extra"

# Each further program calls only its own library, which has to find the others.
sed '1i #include <petalith.hpp>' core.c >petalith.cc
cp core.c static.cc
parts=(petalith static)
for use in arena:shm/arena.h:arena_open node:fabric/ring.h:ring_open \
	client:petalith_queues.hpp:client_open; do
	IFS=: read -r part header function <<<"$use"
	[[ -e $lib/libpetalith-$part.so ]] || continue
	parts+=("$part")
	printf '#include "%s"\nauto *used = petal_%s;\nint main() { return !used; }\n' \
		"$header" "$function" >"$part.cc"
done
# This library has no installed header.
if [[ -e $lib/libpetalith-fabric.so ]]; then
	parts+=(fabric)
	echo 'extern "C" void petal_wire_open(); auto *used = petal_wire_open;
		int main() { return !used; }' >fabric.cc
fi
if [[ -e client.cc ]]; then
	parts+=(client_static)
	cp client.cc client_static.cc
	read -ra flags < <(PKG_CONFIG_PATH=$lib/pkgconfig pkg-config \
		--define-variable=prefix="$scratch/moved" --static --cflags --libs petalith-client)
	quietly c++ -std=c++17 -fno-exceptions -static client.cc "${flags[@]}" -o static-client
	quietly ./static-client
fi
cat >CMakeLists.txt <<END
cmake_minimum_required(VERSION 4.4)
project(user CXX)
set(CMAKE_CXX_STANDARD 11)
foreach(wish 99 "COMPONENTS;unknown")
  find_package(petalith \${wish} QUIET)
  if(petalith_FOUND)
    message(FATAL_ERROR "petalith \${wish} is found")
  endif()
endforeach()
find_package(petalith 0.3 REQUIRED COMPONENTS ${parts[*]})
foreach(part ${parts[*]})
  add_executable(\${part} \${part}.cc)
  target_link_libraries(\${part} petalith::\${part})
endforeach()
END
quietly cmake -G Ninja -B out -DCMAKE_PREFIX_PATH="$scratch/moved"
quietly ninja -C out -j 1
for part in "${parts[@]}"; do
	# Below /usr, the libraries leave the search for each other to the loader.
	[[ $headers != first/usr/include/* ]] || export LD_LIBRARY_PATH=$lib
	quietly "out/$part"
done
[[ $(ldd out/petalith) == *"$lib/libpetalith.so"* ]] || fail 'CMake has found another library'
[[ $(ldd out/static) != *libpetalith* ]] || fail 'petalith::static needs a shared library'
[[ ! -e client.cc || $(ldd out/client_static) != *libpetalith* ]] ||
	fail 'petalith::client_static needs a shared library'

# The archive is such a prefix, with one more file. Without exceptions, a failure ends the program.
cp "$root/rings/bindings/cmake/archive/CMakeLists.txt" moved
mkdir fetched
cat >fetched/feed.cc <<'END'
#include <petalith.hpp>
int main(int, char **argv) { petalith::Publisher(argv[1]).send("hello"); }
END
cat >fetched/CMakeLists.txt <<END
cmake_minimum_required(VERSION 4.4)
project(user CXX)
include(FetchContent)
FetchContent_Declare(petalith SOURCE_DIR "$scratch/moved")
FetchContent_MakeAvailable(petalith)
add_executable(feed feed.cc)
target_compile_options(feed PRIVATE -fno-exceptions)
target_link_libraries(feed petalith::petalith)
END
quietly cmake -G Ninja -S fetched -B fetched/out
quietly ninja -C fetched/out
quietly fetched/out/feed installed
said=$(ulimit -c 0 && fetched/out/feed 'bad name' 2>&1) && fail 'a bad name is accepted'
[[ $said == "petalith: "*"bad name"* ]] || fail "without exceptions, a failure says: $said"
echo "installed: pkg-config links statically, and CMake finds ${parts[*]}"
