front_sources = files(
  'backup.c',
  'budget.c',
  'certificate.c',
  'front.c',
  'keys.c',
  'loop.c',
  'native.c',
  'native_calls.c',
  'released.c',
  'rights.c',
  'rings.c',
  'store.c',
  'trust.c',
  'visit.c',
)

front_deps = [client_static_dep, gnutls_dep]

# All but main(), for the unit tests.
front_dep = declare_dependency(
  link_with: static_library('petalith-front',
    front_sources,
    c_args: '-ffunction-sections',
    dependencies: front_deps,
    build_by_default: false),
  dependencies: front_deps)

petal_front = executable('petal-front',
  # It has a folder of its own, because it calls fabric/front/sqs/, which calls this folder.
  'main/main.c',
  '../program/below.c',
  sqs_sources,
  dependencies: [front_dep, http_dep, nettle_dep],
  link_args: '-Wl,--gc-sections',
  install_rpath: libexec_rpath,
  install: true,
  install_dir: get_option('libexecdir') / 'petalith')

petal_certificate = executable('petal-certificate',
  'authority.c',
  'certificate.c',
  '../program/begin.c',
  '../program/option.c',
  dependencies: [node_dep, gnutls_dep],
  install_rpath: libexec_rpath,
  install: true,
  install_dir: get_option('libexecdir') / 'petalith')
