# A manual page for each public function and header. A build without Python 3.9 has none.
reference_python = find_program('python3', version: '>= 3.9', required: false)
with_reference = reference_python.found() and not meson.is_subproject()

reference_modules = {'petalith': shm_headers + rings_headers + actors_headers + topology_headers}
reference_modules += {'petalith-sim': sim_headers}
if with_arena
  reference_modules += {'petalith-arena': arena_headers}
endif
if with_fabric
  reference_modules += {'petalith-node': node_headers, 'petalith-client': client_headers,
    'petalith-router': files('../fabric/router.h')}
endif

reference_headers = []
foreach module, headers : reference_modules
  reference_headers += ['--module', module, headers]
endforeach

if with_reference
  reference = custom_target('man3',
    output: 'man3',
    command: [reference_python, files('reference.py'), '@OUTPUT@', meson.project_version(),
      reference_headers],
    install: true,
    install_dir: get_option('mandir'),
    install_tag: 'man')
endif
