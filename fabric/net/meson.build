net_sources = files(
  'address.c',
  'bytes.c',
  'lookup.c',
)

# Each library and program takes the objects that it needs, and exports none of them.
net_dep = declare_dependency(
  link_with: static_library('petalith-net',
    net_sources,
    include_directories: root_inc,
    gnu_symbol_visibility: 'hidden',
    pic: true,
    build_by_default: false))
