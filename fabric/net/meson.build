net_sources = files(
  # It needs the packets of ring/control.h, so it lies in that row.
  '../ring/dial.c',
  'address.c',
  'bytes.c',
  'events.c',
  'keepalive.c',
  'lookup.c',
  'psk.c',
  'tls.c',
  'trust.c',
  'tls_stream.c',
)

# Each library and program takes the objects that it needs, and exports none of them.
net_static = static_library('petalith-net',
  net_sources,
  include_directories: root_inc,
  dependencies: [gnutls_dep.partial_dependency(compile_args: true, includes: true), jansson_dep],
  gnu_symbol_visibility: 'hidden',
  pic: true,
  build_by_default: false)
net_dep = declare_dependency(link_with: net_static)
