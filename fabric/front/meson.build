front_sources = files(
  'actors.c',
  'actors_request.c',
  'answers.c',
  'audit.c',
  'backup.c',
  'budget.c',
  'caller.c',
  'certificate.c',
  'courier.c',
  'front.c',
  'http.c',
  'keys.c',
  'loop.c',
  'native.c',
  'native_calls.c',
  'native_slots.c',
  'rights.c',
  'rings.c',
  'store.c',
  'trust.c',
)

# The archives bring no client along, because the benchmarks link its shared library.
front_deps = [node_deps, gnutls_dep]

# All but main(), for the unit tests.
front_static = static_library('petalith-front',
  front_sources,
  c_args: '-ffunction-sections',
  dependencies: [front_deps, http_dep],
  kwargs: internal)

front_dep = declare_dependency(link_with: front_static,
  dependencies: [client_static_dep, gnutls_dep])

sqs_static = static_library('petalith-sqs',
  sqs_sources,
  dependencies: [front_deps, nettle_dep],
  kwargs: internal)

petal_front = executable('petal-front',
  # It has a folder of its own, because it calls fabric/front/sqs/, which calls this folder.
  'main/main.c',
  link_with: sqs_static,
  dependencies: [front_dep, program_dep, http_dep, nettle_dep],
  link_args: '-Wl,--gc-sections',
  install_rpath: libexec_rpath,
  install: true,
  install_dir: get_option('libexecdir') / 'petalith')

petal_certificate = executable('petal-certificate',
  'authority.c',
  link_with: front_static,
  dependencies: [program_dep, node_dep, gnutls_dep],
  install_rpath: libexec_rpath,
  install: true,
  install_dir: get_option('libexecdir') / 'petalith')
