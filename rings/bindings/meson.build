install_headers('cpp/petalith.hpp', subdir: 'petalith')

# CMake's package. It needs no CMake here, and has paths only to compute their distance.
cmake_dir = get_option('libdir') / 'cmake/petalith'
foreach name : ['petalith-config.cmake', 'petalith-config-version.cmake']
  configure_file(input: 'cmake' / name + '.in',
    output: name,
    format: 'cmake@',
    configuration: {
      'version': meson.project_version(),
      'soversion': soversion,
      'libdir': get_option('prefix') / get_option('libdir'),
      'includedir': get_option('prefix') / get_option('includedir') / 'petalith',
      'pointer_bytes': cc.sizeof('void *'),
    },
    install_dir: cmake_dir,
    install_tag: 'devel')
endforeach

# Only tests and benchmarks are Rust programs. The archive must be plain code for this machine.
rustc = find_program('rustc', native: true, required: false)
with_rust = (rustc.found() and not meson.is_cross_build() and not get_option('b_lto')
  and not get_option('b_coverage') and get_option('b_sanitize') == 'none')
if with_rust
  rustc_says = run_command(rustc, '--version', check: false).stdout().split()
  with_rust = rustc_says.length() > 1 and rustc_says[1].version_compare('>= 1.63')
endif
rust_compile = [find_program('rust/program.sh'), rustc, '@OUTPUT@', '@INPUT@']
rust_program = [rust_compile, libpetalith_static]
rust_sources = files(
  'rust/src/actors.rs',
  'rust/src/buffer.rs',
  'rust/src/channel.rs',
  'rust/src/error.rs',
  'rust/src/lib.rs',
  'rust/src/message.rs',
  'rust/src/options.rs',
  'rust/src/plain.rs',
  'rust/src/queues.rs',
  'rust/src/queues/history.rs',
  'rust/src/queues/in_place.rs',
  'rust/src/roles.rs',
  'rust/src/snapshot.rs',
  'rust/src/steps.rs',
  'rust/src/sys.rs',
  'rust/src/sys/client.rs',
  'rust/src/sys/durable.rs',
  'rust/src/wait_set.rs',
)
