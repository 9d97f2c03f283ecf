# The workers of the proof bank. It uses the languages that this build has.
bank_workers = [executable('bank-c', 'worker.c', dependencies: client_dep, kwargs: on_demand)]
if add_languages('cpp', native: false, required: false)
  bank_workers += executable('bank-cpp', 'worker.cc',
    override_options: 'optimization=0',
    cpp_args: '-std=c++17',
    dependencies: client_cpp_dep,
    kwargs: on_demand)
endif
if with_rust
  bank_workers += custom_target('bank-rust',
    input: 'worker.rs',
    output: 'bank-rust',
    command: rust_client_program,
    depends: libpetalith_client,
    depend_files: rust_sources)
endif

proofs += {'bank': [product, consistency, bank_workers]}
