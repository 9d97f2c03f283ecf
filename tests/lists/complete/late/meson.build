# Tests with rules of their own.
if with_fabric and get_option('b_sanitize') == 'none'
  if with_arena and with_bench
    test('compat-3', find_program('../../../apart'),
      args: [files('../../../compat/compat.sh'), meson.project_build_root(), '3'],
      suite: 'install',
      priority: 600,
      timeout: patience * 900)
  endif
  test('compat-3-rolling', find_program('../../../apart'),
    args: [files('../../../compat/rolling.py'), petal],
    suite: 'install',
    priority: 600,
    timeout: patience * 900)
  if with_python
    standby = executable('standby', '../../../system/standby.c', dependencies: client_dep)
    foreach subject : ['Creation', 'Sealing', 'Ownership']
      test('client-' + subject.to_lower(), find_program('../../../apart'),
        args: [files('../../../system/client_features.sh'), petal, standby, python.full_path(),
          subject],
        env: {'PYTHONPATH': python_path},
        suite: subject == 'Ownership' ? 'long' : 'system',
        timeout: patience * 300)
    endforeach
  endif
  if with_python and microhttpd_dep.found()
    test('compat-3-stored', find_program('../../../apart'),
      args: [files('../../../compat/stored-3.sh'), petal, python.full_path()],
      env: {'PYTHONPATH': python_path},
      suite: 'install',
      timeout: patience * 300)
  endif
endif
