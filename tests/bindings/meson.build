# A sanitizer's runtime is not in the programs that users build, nor in those of rustc.
if get_option('b_sanitize') == 'none'
  foreach name : ['installed', 'rust']
    test(name, find_program('../apart'),
      args: [files(name + '.sh'), meson.project_build_root()],
      depends: libpetalith_static,
      suite: 'install',
      priority: 120,
      timeout: patience * 120)
  endforeach
endif

cross_peers = [executable('peer-c', 'peer.c', dependencies: libpetalith_dep)]
if add_languages('cpp', native: false, required: false)
  # The bindings must work in the oldest standard that users may have.
  strict = ['-std=c++17', '-Wconversion', '-Wsign-conversion', '-Wshadow']
  test('channel_cpp', find_program('../apart'),
    args: executable('channel_cpp_test', 'channel_test.cc',
      cpp_args: strict,
      override_options: 'optimization=0',
      dependencies: [libpetalith_cpp_dep, threads_dep]),
    suite: 'unit',
    timeout: patience * 60)
  cross_peers += executable('peer-cpp', 'peer.cc',
    cpp_args: strict,
    override_options: 'optimization=0',
    dependencies: libpetalith_cpp_dep)
endif
if with_rust
  cross_peers += custom_target('peer-rust',
    input: 'peer.rs',
    output: 'peer-rust',
    command: rust_program,
    depend_files: rust_sources,
    build_by_default: true)
endif

test('languages', find_program('../apart'),
  args: [files('languages.py'), cross_peers, with_python ? python.full_path() : []],
  env: with_python ? {'PYTHONPATH': python_path} : {},
  suite: 'system',
  timeout: patience * 120)

if with_petald
  queue_programs = []
  if add_languages('cpp', native: false, required: false)
    foreach name : ['actors', 'queues']
      queue_programs += executable(name + '-cpp', name + '.cc',
        cpp_args: strict,
        override_options: 'optimization=0',
        dependencies: client_cpp_dep)
    endforeach
  endif
  if with_rust
    foreach name : ['actors', 'queues']
      queue_programs += custom_target(name + '-rust',
        input: name + '.rs',
        output: name + '-rust',
        command: rust_client_program,
        depends: libpetalith_client,
        depend_files: rust_sources,
        build_by_default: true)
    endforeach
  endif
  test('queues-languages', find_program('../apart'),
    args: [files('queues.sh'), petal, queue_programs,
      with_python and get_option('b_sanitize') == 'none' ? python.full_path() : []],
    env: with_python ? {'PYTHONPATH': python_path} : {},
    suite: 'long',
    priority: 300,
    timeout: patience * 300)
endif
