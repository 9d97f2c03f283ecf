# The handle of fabric/client.h.
client_sources = files(
  'actors.c',
  'address.c',
  'asks.c',
  'client.c',
  'confirm.c',
  'counts.c',
  'create.c',
  'cut.c',
  'direct.c',
  'divert.c',
  'frame.c',
  'heartbeat.c',
  'held.c',
  'history.c',
  'keep.c',
  'inquiry.c',
  'states.c',
  'leases.c',
  'line.c',
  'link.c',
  'loan.c',
  'names.c',
  'near.c',
  'opening.c',
  'ownership.c',
  'polling.c',
  'port.c',
  'pump.c',
  'records.c',
  'remote.c',
  'remote_dial.c',
  'removals.c',
  'sealing.c',
  'shards.c',
  'shards_all.c',
  'shards_calls.c',
  'shards_takes.c',
  'spares.c',
  'view.c',
  'wait.c',
)

# GnuTLS is loaded when it is needed: net/tls.h.
client_deps = [jansson_dep, sodium_dep, threads_dep, cc.find_library('dl', required: false),
  gnutls_dep.partial_dependency(compile_args: true, includes: true)]

# The front and the unit tests link the archive, because they use client/private.h.
client_static = static_library('petalith-client-core',
  client_sources,
  include_directories: root_inc,
  dependencies: client_deps,
  pic: true,
  build_by_default: false)

client_static_dep = declare_dependency(
  link_with: client_static,
  dependencies: [node_dep, client_deps])

libpetalith_client = shared_library('petalith-client',
  link_whole: client_static,
  dependencies: [node_dep, client_deps],
  link_args: exports,
  link_depends: exports_file,
  version: soversion,
  soversion: soversion,
  install_rpath: lib_rpath,
  install: true)

client_dep = declare_dependency(
  link_with: [libpetalith_client, libpetalith],
  include_directories: root_inc)

install_headers(client_headers, subdir: 'petalith' / 'fabric')

pkgconfig.generate(libpetalith_client,
  name: 'petalith-client',
  filebase: 'petalith-client',
  description: 'Replicated queues, from any host',
  requires: libpetalith,
  subdirs: 'petalith')

meson.override_dependency('petalith-client', client_dep)
