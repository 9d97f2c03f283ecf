socket_pair = executable('socket-pair', 'calls.c', 'pair.c', 'steps.c',
  include_directories: include_directories('../../..'),
  dependencies: dependency('threads'))

# The random calls on a copy of the library that has AddressSanitizer.
if get_option('b_sanitize').contains('address')
  test('socket-calls', find_program('calls.sh'),
    args: [
      shared_module('socket-sanitized', socket_sources,
        include_directories: root_inc,
        c_args: socket_args,
        link_args: '-Wl,-z,now',
        gnu_symbol_visibility: 'hidden',
        dependencies: [threads_dep, dependency('dl')]),
      socket_pair,
    ],
    suite: 'unit',
    timeout: patience * 120)
endif
