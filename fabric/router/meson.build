router_sources = files(
  'address.c',
  'boots.c',
  'carriers.c',
  'cxl.c',
  'cxl_carrier.c',
  'fault_lines.c',
  'fault_rules.c',
  'forward.c',
  'homes.c',
  'latest.c',
  'letters.c',
  'link.c',
  'loop.c',
  'memory.c',
  'mirrors.c',
  'names.c',
  'network.c',
  'open.c',
  'peers.c',
  'rdma_load.c',
  'records.c',
  'relay.c',
  'requests.c',
  'seeds.c',
  'status.c',
  'stubs.c',
  'tasks.c',
  'tcp.c',
  'terms.c',
  'text.c',
  'tls.c',
  'topics.c',
)

router_deps = [gnutls_dep, net_dep, sodium_dep, threads_dep]

router_static = static_library('petalith-router-core',
  router_sources,
  include_directories: root_inc,
  dependencies: router_deps,
  c_args: '-fno-semantic-interposition',
  pic: true,
  build_by_default: false)

libpetalith_router = shared_library('petalith-router',
  link_whole: router_static,
  link_with: [libpetalith_node, libpetalith],
  dependencies: router_deps,
  link_args: exports,
  link_depends: exports_file,
  version: soversion,
  soversion: soversion,
  install_rpath: lib_rpath,
  install: true)

router_dep = declare_dependency(
  link_with: [libpetalith_router, libpetalith],
  include_directories: root_inc)

router_static_dep = declare_dependency(
  link_with: [router_static, node_static, core_static],
  include_directories: root_inc,
  dependencies: router_deps + node_deps)

install_headers('../router.h', subdir: 'petalith' / 'fabric')

pkgconfig.generate(
  name: 'petalith-router',
  filebase: 'petalith-router',
  description: 'Channels across hosts, by a router inside the program',
  libraries: libpetalith_router,
  requires: libpetalith,
  subdirs: 'petalith')

meson.override_dependency('petalith-router', router_dep)
