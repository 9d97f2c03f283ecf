# The tests of the Python package. They import it from the build folder.
foreach name : ['failures', 'hosts', 'records', 'roles', 'stubs', 'tasks', 'together', 'views']
  test('python-' + name, python,
    args: ['-B', '-X', 'dev', files(name + '.py')],
    env: {'PYTHONPATH': python_path, 'PETAL': with_fabric ? petal.full_path() : ''},
    depends: python_module,
    suite: name == 'stubs' ? 'install' : 'system',
    priority: 120,
    timeout: patience * 120)
endforeach

if with_fabric and add_languages('cpp', native: false, required: false)
  test('python-camera', python,
    args: ['-B', files('camera.py'),
      executable('example-camera', '../examples/camera.c', dependencies: libpetalith_dep),
      executable('example-sink', '../examples/sink.cc',
        override_options: 'optimization=0',
        cpp_args: '-std=c++17',
        dependencies: libpetalith_cpp_dep),
      petal],
    env: {'PYTHONPATH': python_path},
    depends: python_module,
    suite: 'long',
    priority: 120,
    timeout: patience * 120)
endif

if with_fabric
  test('python-values', python,
    args: ['-B', '-X', 'dev', files('values.py')],
    env: {'PYTHONPATH': python_path},
    depends: python_actors,
    suite: 'unit',
    timeout: patience * 60)
endif

test('pages-python', find_program('../apart'),
  args: [files('../pages/run.py'), 'python', with_petald ? meson.project_build_root() : []],
  suite: 'install',
  priority: 300,
  timeout: patience * 300)
