# rings/bindings/python builds python*.c, because the modules belong into that package.
install_headers('petalith_actors.hpp', 'petalith_queues.hpp', subdir: 'petalith')

client_cpp_dep = declare_dependency(
  dependencies: [client_dep, libpetalith_cpp_dep],
  include_directories: '.')

# Compiles a Rust program with the feature queues, for tests and benchmarks.
client_folder = meson.project_build_root() / 'fabric/client'
rust_client_program = [rust_compile, libpetalith, '--cfg', 'feature="queues"',
  '-L', 'native=' + client_folder, '-l', 'dylib=petalith-client',
  '-L', 'native=' + meson.project_build_root(),
  '-Clink-arg=-Wl,-rpath,@0@:@1@'.format(client_folder, meson.project_build_root())]
