# The journal with one engine, as the first process of a kernel. Each engine is also built without
# its wait for the disk, which the proof has to notice.
power = static_library('power', 'chain.c', 'mapper.c', 'power.c', 'write_log.c',
  # A request of the device mapper has text behind a flexible array.
  c_args: cc.get_supported_arguments('-Wno-pedantic', '-Wno-gnu-variable-sized-type-not-at-end'),
  kwargs: on_demand)
no_uring = static_library('no-uring', '../../../fabric/journal/no_uring.c', kwargs: on_demand)

power_programs = []
foreach engine, bug : {
  'posix': 's/if (fdatasync(io->fd))/if (!io)/',
  'uring': 's/sqe->rw_flags = RWF_DSYNC;/sqe->rw_flags = 0;/',
}
  planted = custom_target(
    input: '../../../fabric/journal' / engine + '.c',
    output: engine + '_planted.c',
    command: ['sed', bug, '@INPUT@'],
    capture: true)
  foreach name, sources : {engine: [], engine + '-planted': planted}
    power_programs += executable('power-' + name, sources,
      link_whole: [power, engine == 'posix' ? no_uring : []],
      dependencies: fabric_static_dep,
      kwargs: on_demand)
  endforeach
endforeach
proofs += {'power': power_programs}
