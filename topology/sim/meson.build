# The client's library has a copy, for the address "memory:".
sim_ring_source = files('ring.c')

# The simulator replaces the clock of the C library, so it is a library of its own.
sim_static = static_library('petalith-sim-core',
  sim_ring_source,
  files(
    'checks.c',
    'diagram.c',
    'fates.c',
    'file.c',
    'libc.c',
    'main.c',
    'network.c',
    'record.c',
    'sim.c',
    'store.c',
  ),
  include_directories: root_inc,
  pic: true,
  build_by_default: false)

libpetalith_sim = shared_library('petalith-sim',
  link_whole: sim_static,
  link_with: libpetalith,
  dependencies: dl_dep,
  link_args: '-Wl,--version-script=' + meson.current_source_dir() / 'exports.map',
  link_depends: 'exports.map',
  version: soversion,
  soversion: soversion,
  install_rpath: lib_rpath,
  install: true)

sim_dep = declare_dependency(
  link_with: [libpetalith_sim, libpetalith],
  include_directories: root_inc)

install_headers(sim_headers, subdir: 'petalith' / 'topology')

pkgconfig.generate(
  name: 'petalith-sim',
  filebase: 'petalith-sim',
  description: 'Actors on simulated hosts, with failures that can be replayed',
  libraries: libpetalith_sim,
  requires: libpetalith,
  subdirs: 'petalith')

meson.override_dependency('petalith-sim', sim_dep)
