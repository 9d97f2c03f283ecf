python_sources = [
  '__init__.py',
  '_actors.pyi',
  '_arrays.py',
  '_changes.py',
  '_channel.py',
  '_core.pyi',
  '_errors.py',
  '_interpreter.py',
  '_look.py',
  '_memory.py',
  '_merge.py',
  '_messages.py',
  '_queues.pyi',
  '_history.py',
  '_queuing.py',
  '_record.py',
  '_roles.py',
  '_signals.py',
  '_skipped.py',
  '_state.py',
  '_tasks.py',
  '_threads.py',
  '_turns.py',
  '_types.py',
  '_values.py',
  '_wait_set.py',
  '_workflows.py',
  'actors.py',
  'aio.py',
  'py.typed',
  'queues.py',
]
python_copies = []
foreach source : python_sources
  python_copies += fs.copyfile(source)
endforeach

python_folder = python.get_install_dir(subdir: 'petalith')
python_rpath = lib_rpath == '' ? '' : get_option('prefix') / get_option('libdir')
if is_wheel
  python_folder = wheel_folder
  python_rpath = '$ORIGIN/../petalith_programs/lib'
  install_data(python_sources, install_dir: python_folder)
elif python_folder == '/usr/local/lib/python3/dist-packages/petalith'
  # Debian's meson 1.0 chooses this folder, in which Python does not look.
  python_folder = 'lib/python@0@/dist-packages/petalith'.format(python.language_version())
  install_data(python_sources, install_dir: python_folder, install_tag: 'python-runtime')
else
  python.install_sources(python_sources, subdir: 'petalith')
endif

# The linker takes only the channel from the archive, and the channel needs no other library.
python_core = with_fabric or not is_wheel ? core_static : static_library('petalith-rings',
  shm_sources + rings_sources,
  include_directories: root_inc,
  pic: true)

# A free-threaded Python has no limited API.
python_is_free = '@0@'.format(python.get_variable('Py_GIL_DISABLED', 0)) == '1'

# python.extension_module() knows the limited API only since meson 1.3.
python_extension = {
  'name_prefix': '',
  'name_suffix': python_is_free ? python.get_variable('EXT_SUFFIX').substring(1) : 'abi3.so',
  'c_args': [
    '-isystem' + python_include,
    python_is_free ? [] : '-DPy_LIMITED_API=0x030b0000',
    '-DCORE_VERSION="@0@"'.format(meson.project_version()),
    # The slots of a type are functions as `void *`.
    '-Wno-pedantic',
  ],
  'include_directories': root_inc,
  'link_depends': python_copies,
  'gnu_symbol_visibility': 'hidden',
  'install': true,
  'install_dir': python_folder,
  'install_tag': 'python-runtime',
}

python_module = shared_module('_core',
  files('../array.c', '../core.c', '../handle.c', '../look.c', '../pages.c', '../set.c',
    '../ticket.c', '../transfer.c', '../worker.c'),
  link_with: python_core,
  link_args: ['-Wl,--exclude-libs,ALL'],
  dependencies: dependency('threads'),
  kwargs: python_extension)

# In a wheel without the fabric, these link no library. They get the host's when they are imported.
if is_wheel or with_fabric
  python_queues = shared_module('_queues', files('../../../../fabric/bindings/python.c'),
    dependencies: with_fabric ? client_dep : [],
    install_rpath: python_rpath,
    kwargs: python_extension)
  python_actors = shared_module('_actors',
    files('../../../../fabric/bindings/python_actors.c'),
    dependencies: with_fabric ? client_dep : [],
    install_rpath: python_rpath,
    kwargs: python_extension)
endif
