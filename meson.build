project('petalith', 'c',
  version: '0.6.0',
  license: 'Apache-2.0',
  meson_version: '>= 1.0.0',
  default_options: [
    'warning_level=3',
    'buildtype=debugoptimized',
    'b_ndebug=false',
    'b_pie=true',
  ])

# Assertions stay in every build: they are for bugs, and a bug in shared
# memory is cheaper as a core dump than as a wrong byte on three machines.

cc = meson.get_compiler('c')
fs = import('fs')
pkgconfig = import('pkgconfig')

oldest_compilers = {'gcc': '>= 16', 'clang': '>= 22'}
if not cc.version().version_compare(oldest_compilers.get(cc.get_id(), '< 0'))
  error('Petalith needs GCC 16 or clang 22 or later, but the C compiler (CC) is @0@ @1@.'.format(
    cc.get_id(), cc.version()))
endif
if not cc.has_header_symbol('limits.h', '__GLIBC__')
  error('Petalith needs the GNU C library (glibc), but this compiler uses another one.')
endif

# These are not c_std and cpp_std, because meson 1.0 does not know the two standards.
add_project_arguments('-std=gnu23', '-D_GNU_SOURCE', language: 'c')
add_project_arguments('-std=gnu++23', language: 'cpp')
add_project_arguments(
  '-Wshadow',
  '-Wmissing-prototypes',
  '-Wundef',
  '-Wvla',
  '-Wpointer-arith',
  '-Wcast-align',
  '-Wwrite-strings',
  '-Wimplicit-fallthrough',
  language: 'c')

# The number of the shared libraries moves with the layout of a segment and
# with the inline calls, not with the version of the project.
soversion = '0'

# A layout, a wire or a journal is exported under its noun; all else is ours.
exports_file = files('petalith.map')
exports = ['-Wl,--version-script=' + meson.current_source_dir() / 'petalith.map']

# Installed programs find their libraries below any prefix, also in a copy that was moved.
# The loader searches /usr by itself.
bin_rpath = ''
libexec_rpath = ''
lib_rpath = ''
if get_option('prefix') != '/usr'
  bin_rpath = '$ORIGIN/..' / get_option('libdir')
  libexec_rpath = '$ORIGIN/../..' / get_option('libdir')
  lib_rpath = '$ORIGIN'
endif

root_inc = include_directories('.')

subdir('shm')
subdir('rings')

is_wheel = get_option('wheel')
ofi = get_option('ofi')
uring = get_option('uring')
petald_option = get_option('petald').disable_auto_if(ofi.disabled())

# The oldest versions that work are those of Debian 12.
libfabric_dep = dependency('libfabric', version: '>= 1.17', required: ofi)
raft_dep = dependency('raft', version: '>= 0.15', required: petald_option)
uv_dep = dependency('libuv', required: petald_option)
foreach name, untried : {'libfabric': [libfabric_dep, '2.7'], 'C-Raft': [raft_dep, '0.23']}
  if untried[0].found() and untried[0].version().version_compare('>=' + untried[1])
    warning('@0@ @1@ is untested: Petalith was tested with versions before @2@.'.format(
      name, untried[0].version(), untried[1]))
  endif
endforeach
jansson_dep = dependency('jansson', required: ofi)
inih_dep = dependency('inih', required: ofi)
# Debian's inih has its options as variables.
if not cc.has_header_symbol('ini.h', 'ini_max_line', dependencies: inih_dep, required: ofi)
  inih_dep = dependency('', required: false)
endif
gnutls_dep = dependency('gnutls', version: '>= 3.6.5', required: ofi)
nettle_dep = dependency('nettle', required: ofi)
http_dep = dependency('libmicrohttpd', required: ofi)
sodium_dep = dependency('libsodium', required: not is_wheel)
threads_dep = dependency('threads')
dl_dep = dependency('dl') # part of libc from glibc 2.34 on
microhttpd_dep = dependency('libmicrohttpd', required: get_option('metrics'))
uring_dep = dependency('liburing', version: '>= 2.3', required: uring)

# The archive, not the shared library: that one would take malloc from every
# program that links it. Ours stays hidden behind the version script.
jemalloc_dep = cc.find_library('jemalloc_pic',
  static: true,
  has_headers: 'jemalloc/jemalloc.h',
  required: get_option('arena'))
with_arena = jemalloc_dep.found()

# The fabric is petal, routers and the client of queues. Only petald also needs C-Raft.
with_fabric = (libfabric_dep.found() and jansson_dep.found() and inih_dep.found()
  and gnutls_dep.found() and nettle_dep.found() and http_dep.found() and sodium_dep.found())
with_petald = petald_option.require(with_fabric,
  error_message: 'petald needs the fabric; -Dofi=enabled names the missing library').allowed()
with_petald = with_petald and raft_dep.found() and uv_dep.found()
with_uring = uring_dep.found()

if is_wheel
  wheel_folder = 'wheel/petalith' # fabric/packaging/wheels.py takes the package from here
  subdir('fabric/packaging')
  # Without the fabric, a wheel has only channels, which need none of these libraries.
  if not with_fabric
    subdir('rings/bindings/python')
    subdir_done()
  endif
endif

if with_fabric
  libfabric_headers = libfabric_dep.partial_dependency(compile_args: true, includes: true)
  libfabric_loader = static_library('petalith-libfabric-loader', 'fabric/packaging/libfabric.c',
    dependencies: libfabric_headers,
    gnu_symbol_visibility: 'hidden',
    pic: true)
  libfabric_loader_dep = declare_dependency(
    link_with: libfabric_loader,
    dependencies: [libfabric_headers, dependency('dl')])
  if get_option('dist')
    libfabric_dep = libfabric_loader_dep
  endif
endif

subdir('rings/socket')
subdir('actors')
subdir('topology')

# The archive is what the unit tests link, so that they may reach what the
# version script hides. Everyone else links the shared library.
core_static = static_library('petalith-core',
  shm_sources + rings_sources + actors_sources + topology_sources,
  include_directories: root_inc,
  dependencies: [sodium_dep, threads_dep, dl_dep],
  pic: true,
  build_by_default: false)

libpetalith = shared_library('petalith',
  link_whole: core_static,
  include_directories: root_inc,
  dependencies: [sodium_dep, threads_dep, dl_dep],
  link_args: exports,
  link_depends: exports_file,
  version: soversion,
  soversion: soversion,
  install: true)

archive_make = [find_program('rings/bindings/archive.sh'), find_program('ar'), find_program('nm'),
  find_program('objcopy'), '@OUTPUT@', '@INPUT@']

libpetalith_static = custom_target('libpetalith.a',
  input: core_static.extract_all_objects(recursive: false),
  output: 'libpetalith.a',
  command: archive_make,
  install: true,
  install_dir: get_option('libdir'),
  install_tag: 'devel')

libpetalith_dep = declare_dependency(
  link_with: libpetalith,
  include_directories: root_inc)

core_static_dep = declare_dependency(
  link_with: core_static,
  include_directories: root_inc,
  dependencies: [sodium_dep, threads_dep, dl_dep])

foreach folder, headers : {
  'shm': shm_headers,
  'rings': rings_headers,
  'actors': actors_headers,
  'topology': topology_headers,
}
  install_headers(headers, subdir: 'petalith' / folder)
endforeach

# Includes are written from the root of the house, `#include "rings/spsc.h"`,
# hence the -I of the folder's parent.
pkgconfig.generate(libpetalith,
  name: 'petalith',
  filebase: 'petalith',
  description: 'Lock-free rings, queues and actors in shared memory',
  libraries_private: ['-lsodium', '-pthread', '-ldl'],
  subdirs: 'petalith')

libpetalith_cpp_dep = declare_dependency(
  dependencies: libpetalith_dep,
  include_directories: 'rings/bindings/cpp')

# A project that has Petalith as a subproject finds it by the same names.
meson.override_dependency('petalith', libpetalith_cpp_dep)

if with_arena
  libpetalith_arena = shared_library('petalith-arena',
    arena_sources,
    include_directories: root_inc,
    link_with: libpetalith,
    dependencies: [jemalloc_dep, cc.find_library('m')],
    link_args: exports,
    link_depends: exports_file,
    version: soversion,
    soversion: soversion,
    install_rpath: lib_rpath,
    install: true)

  libpetalith_arena_dep = declare_dependency(
    link_with: [libpetalith_arena, libpetalith],
    include_directories: root_inc)

  install_headers(arena_headers, subdir: 'petalith' / 'shm')

  pkgconfig.generate(
    name: 'petalith-arena',
    filebase: 'petalith-arena',
    description: 'Payload buffers loaned out of shared memory',
    libraries: [libpetalith_arena, libpetalith],
    subdirs: 'petalith')

  meson.override_dependency('petalith-arena', libpetalith_arena_dep)
endif

subdir('topology/sim')

# All that is installed, except for the benchmarks. `./dev test` builds it for any test.
product = [libpetalith, libpetalith_static, libpetalith_sim, libpetalith_socket,
  with_arena ? libpetalith_arena : []]

if with_fabric
  subdir('fabric')
endif

subdir('rings/bindings')
if with_fabric
  subdir('fabric/bindings')
endif
subdir('rings/bindings/python')
subdir('docs')
if with_python
  product += [python_module, with_fabric ? [python_queues, python_actors] : []]
endif
alias_target('product', product, with_reference ? reference : [])

subdir('bench')
subdir('tests')

meson.add_install_script('sh', files('fabric/packaging/installed.sh'),
  get_option('prefix') / get_option('libdir'),
  skip_if_destdir: true)

summary({
  'petal, routers, client (libfabric)': with_fabric,
  'petald (C-Raft, libuv)': with_petald,
  'journal by io_uring': with_fabric and with_uring,
  'metrics by HTTP (libmicrohttpd)': with_fabric and microhttpd_dep.found(),
  'arena (jemalloc)': with_arena,
  'Python module': with_python,
  'tests': with_tests,
  'bench': with_bench,
  'peer gRPC': with_grpc,
}, bool_yn: true, section: 'Parts')
