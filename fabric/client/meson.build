# The library of fabric/client.h. Its sources are listed with those of the node's library.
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

# It has the node's library, too, because the two call each other.
libpetalith_client_static = custom_target('libpetalith-client.a',
  input: [client_static.extract_all_objects(recursive: false),
    node_static.extract_all_objects(recursive: false),
    net_static.extract_all_objects(recursive: false)],
  output: 'libpetalith-client.a',
  command: archive_make,
  install: true,
  install_dir: get_option('libdir'),
  install_tag: 'devel')

client_dep = declare_dependency(
  link_with: [libpetalith_client, libpetalith],
  include_directories: root_inc)

install_headers(client_headers, subdir: 'petalith' / 'fabric')

pkgconfig.generate(libpetalith_client,
  name: 'petalith-client',
  filebase: 'petalith-client',
  description: 'Replicated queues, from any host',
  requires: libpetalith,
  libraries_private: ['-linih', '-ljansson'],
  subdirs: 'petalith')

meson.override_dependency('petalith-client', client_dep)
