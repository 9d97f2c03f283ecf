pair_sources = files('calls.c', 'pair.c', 'steps.c')
socket_pair = executable('socket-pair', pair_sources,
  include_directories: include_directories('../../..'),
  dependencies: dependency('threads'))

# The library has no sanitizer. So under one, the program is linked with the library's sources.
socket_checked = [socket_pair, libpetalith_socket]
if get_option('b_sanitize') != 'none'
  socket_checked = executable('socket-sanitized', pair_sources, 'sanitized.c', socket_sources,
    include_directories: root_inc,
    c_args: [socket_args, '-DPETAL_SOCKET_SANITIZED', '-Ddlsym=find_behind_hook'],
    dependencies: [threads_dep, dependency('dl')])
endif
test('socket-calls', find_program('calls.sh'),
  args: socket_checked,
  suite: 'unit',
  timeout: patience * 120)
