# CMake's package. It needs no CMake here, and has paths only to compute their distance.
cmake_dir = get_option('libdir') / 'cmake/petalith'
foreach name : ['petalith-config.cmake', 'petalith-config-version.cmake']
  configure_file(input: 'cmake' / name + '.in',
    output: name,
    format: 'cmake@',
    configuration: {
      'version': meson.project_version(),
      'soversion': soversion,
      'libdir': get_option('prefix') / get_option('libdir'),
      'includedir': get_option('prefix') / get_option('includedir') / 'petalith',
      'pointer_bytes': cc.sizeof('void *'),
    },
    install_dir: cmake_dir,
    install_tag: 'devel')
endforeach
