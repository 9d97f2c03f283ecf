socket_pair = executable('socket-pair', 'calls.c', 'pair.c', 'steps.c',
  include_directories: include_directories('../../..'),
  dependencies: dependency('threads'))
