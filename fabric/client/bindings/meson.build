# rings/bindings/python builds python*.c, because the modules belong into that package.
install_headers('petalith_actors.hpp', 'petalith_queues.hpp', subdir: 'petalith')

client_cpp_dep = declare_dependency(
  dependencies: [client_dep, libpetalith_cpp_dep],
  include_directories: '.')
