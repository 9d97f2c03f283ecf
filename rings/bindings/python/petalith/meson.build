python_sources = [
  '__init__.py',
  '_arrays.py',
  '_channel.py',
  '_core.pyi',
  '_look.py',
  '_roles.py',
  'aio.py',
  'py.typed',
]
python.install_sources(python_sources, subdir: 'petalith')
foreach source : python_sources
  configure_file(input: source, output: source, copy: true)
endforeach

# The linker takes only the channel from the archive, and the channel needs no other library.
python_core = not is_wheel ? core_static : static_library('petalith-rings',
  shm_sources + rings_sources,
  include_directories: root_inc,
  pic: true)

# python.extension_module() knows the limited API only since meson 1.3.
python_module = shared_module('_core',
  files('../core.c', '../handle.c', '../look.c', '../pages.c', '../ticket.c', '../transfer.c'),
  name_prefix: '',
  name_suffix: 'abi3.so',
  c_args: [
    '-isystem' + python_include,
    '-DPy_LIMITED_API=0x030b0000',
    '-DCORE_VERSION="@0@"'.format(meson.project_version()),
    # The slots of a type are functions as `void *`.
    '-Wno-pedantic',
  ],
  include_directories: root_inc,
  link_with: python_core,
  link_args: ['-Wl,--exclude-libs,ALL'],
  dependencies: dependency('threads'),
  gnu_symbol_visibility: 'hidden',
  install: true,
  install_dir: python.get_install_dir(subdir: 'petalith'),
  install_tag: 'python-runtime')
