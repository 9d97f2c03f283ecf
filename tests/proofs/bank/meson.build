# The workers of the proof bank. It uses the languages that this build has.
bank_workers = [executable('bank-c', 'worker.c', dependencies: client_dep)]
if add_languages('cpp', native: false, required: false)
  bank_workers += executable('bank-cpp', 'worker.cc',
    override_options: ['optimization=0', 'cpp_std=c++17'],
    dependencies: client_cpp_dep)
endif
if with_rust
  bank_workers += custom_target('bank-rust',
    input: 'worker.rs',
    output: 'bank-rust',
    command: rust_client_program,
    depends: libpetalith_client,
    depend_files: rust_sources,
    build_by_default: true)
endif

test('bank-proof', find_program('../../prove/bank'),
  args: ['--quick', '--build', meson.project_build_root()],
  depends: [petal, petald, petal_front, petal_certificate, bank_workers, python_module,
    python_queues, python_actors],
  suite: 'prove',
  priority: 1,
  timeout: patience * 300)
