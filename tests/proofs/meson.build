# The programs of the proofs. The target `proofs` builds them. Those that need the product's sources
# with other flags are in variants/ and explore/.
on_demand = {'include_directories': root_inc, 'build_by_default': false}

# The programs that each tests/prove/NAME needs of this build. Its quick run is the test NAME-proof.
proofs = {
  'crash': [],
  'hostile': [],
  'interleave': [],
  'model': [],
  'mutants': [],
  'order': [],
}

# Time limits in seconds, other than 300.
proof_seconds = {
  'corrupt': 600,
  'crash': 1200,
  'demo': 900,
  'disk': 600,
  'faults': 600,
  'hostile': 900,
  'interleave': 1200,
  'kill': 600,
  'mutants': 1200,
  'order': 900,
  'parsers': 600,
  'power': 600,
  'predict': 120,
  'router': 120,
  'sim': 600,
  'socket': 600,
  'sqs': 600,
}

# The quick proofs take turns. First, those that compute run together. Then kill runs alone, which
# also ends the first turn. Then those that mostly wait for real nodes run together. A proof that
# is not named here runs alone at the end, because it measures time or wants all CPUs.
alone = {'is_parallel': false}
proof_turn = {'mutants': {'priority': 5}, 'kill': alone + {'priority': 2}}
# It also runs beside the long tests, and must not start last.
proof_turn += {'sim': {'priority': 1000}}
foreach priority, names : {
  '4': ['crash', 'hostile', 'interleave', 'lease', 'order', 'parsers'],
  '3': ['corrupt', 'disk', 'model', 'replay', 'stream'],
  '1': ['bank', 'consistency', 'demo', 'faults', 'gate', 'gossip', 'nodes', 'pipeline', 'predict',
    'socket', 'sqs'],
}
  foreach name : names
    proof_turn += {name: {'priority': priority.to_int()}}
  endforeach
endforeach
# These would share the ports of the loopback interface.
proofs_apart = ['demo', 'faults', 'gate', 'pipeline', 'predict', 'socket']
# These take --petal in place of --build.
proofs_by_petal = ['demo', 'faults', 'gossip', 'predict', 'router', 'socket', 'sqs']

# Processes that die in shared memory.
subject_sources = files(
  'crash/history.c',
  'crash/subject.c',
  'crash/subject_bcast.c',
  'crash/subject_extent.c',
  'crash/subject_ledger.c',
  'crash/subject_ledger_acts.c',
  'crash/subject_mpmc.c',
  'crash/subject_mpsc.c',
  'crash/subject_pipe.c',
  'crash/subject_queue.c',
  'crash/subject_spsc.c',
  'crash/verdict.c',
)
# Symbols are bound at once, or stepping would lead through the dynamic linker. The subject says
# whether a keeper is dead.
subject_link_args = ['-Wl,-z,now', '-Wl,--wrap=petal_peer_identify']
subjects = static_library('subjects', subject_sources, 'crash/step.c', kwargs: on_demand)
dying = {}
foreach name : ['crash', 'interleave', 'kill']
  dying += {name: executable('prove-' + name, 'crash' / name + '.c',
    link_with: subjects,
    link_args: subject_link_args,
    dependencies: core_static_dep,
    kwargs: on_demand)}
endforeach
proofs += {'kill': dying['kill']}

# Actors of one process.
actors = {}
foreach name : ['bulkhead', 'overload', 'replay', 'storm', 'stream', 'tree']
  actors += {name: executable(name, 'actors' / name + '.c',
    dependencies: core_static_dep,
    kwargs: on_demand)}
endforeach
proofs += {
  'overload': [actors['bulkhead'], actors['overload'], actors['storm']],
  'replay': actors['replay'],
  'stream': actors['stream'],
}

# The first process of the virtual machines of rdma, carriers, memory and device.
executable('guest-init', 'rdma/init.c',
  link_args: '-static',
  override_options: ['b_pie=false', 'b_sanitize=none'],
  kwargs: on_demand)

# The sources of the rings and of the queue, by the names of their folders.
by_folder = {}
foreach source : shm_sources + rings_sources + actors_sources
  folder = fs.name(fs.parent(source))
  by_folder += {folder: by_folder.get(folder, []) + [source]}
endforeach
bare_sources = by_folder['shm'] + by_folder['rings']

subdir('explore')
subdir('socket')
subdir('variants')

# The journal on a disk that fails. recorder.c is its engine.
if with_fabric
  disk = static_library('disk',
    '../disk/create.c', '../disk/life.c', '../disk/platter.c', '../disk/recorder.c',
    kwargs: on_demand)
  bases = executable('prove-bases', '../disk/bases.c',
    objects: disk.extract_objects('../disk/recorder.c'),
    link_args: [
      '-Wl,--wrap=pwrite64,--wrap=fsync,--wrap=fdatasync',
      '-Wl,--wrap=posix_fallocate64,--wrap=pthread_create',
    ],
    dependencies: fabric_static_dep,
    kwargs: on_demand)
  foreach name : ['corrupt', 'disk']
    proofs += {name: [bases, executable('prove-' + name, '../disk' / name + '.c',
      link_whole: disk,
      # All that reaches a journal, or takes memory for it, goes through platter.c.
      link_args: [
        '-Wl,--wrap=pread64,--wrap=pwrite64,--wrap=fsync',
        '-Wl,--wrap=mmap64,--wrap=munmap,--wrap=renameat',
      ],
      dependencies: fabric_static_dep,
      kwargs: on_demand)]}
  endforeach
  proofs += {'parsers': []}
endif

if with_fabric and with_uring
  subdir('power')
endif

if with_petald
  proofs += {'sim': [prove_sim_clients, executable('prove-sim', '../sim/prove.c',
    link_with: trio,
    dependencies: sim_dep,
    kwargs: on_demand)]}

  # A client asks a ring with a stated size to grow, and only a short round follows.
  test('sim-asked-growth', proofs['sim'][1],
    args: ['cluster', '1562', '1', '20000'], suite: 'sim', timeout: 120)

  # Such a growth is refused while a member is away, and nothing else wakes the ring afterwards.
  test('sim-postponed-growth', proofs['sim'][1],
    args: ['cluster', '885', '1', '20000'], suite: 'sim', timeout: 120)

  # A backup with a new disk needs a record that is damaged in the primary's memory.
  test('sim-damaged-catch-up', proofs['sim'][1],
    args: ['cluster', '3330', '1', '20000'], suite: 'sim', timeout: 120)
endif

# Real nodes.
if with_petald
  executable('guest-puts', 'rdma/puts.c',
    dependencies: [client_dep, node_dep, threads_dep],
    kwargs: on_demand)

  # The real petald, with what lets it go on writing after it was deposed.
  rogue_wrapped = [
    'petal_wire_poll', 'petal_wire_arm', 'petal_wire_close',
    'petal_wire_write', 'petal_wire_push', 'petal_wire_put',
    'petal_promise_try', 'petal_backup_fence', 'petal_backup_step',
    'petal_primary_step', 'petal_recovery_check', 'petal_recovery_copy',
    'petal_log_close', 'petal_wire_unregister',
  ]
  petald_rogue = executable('petald-rogue',
    'fence/rogue.c',
    'fence/rogue_attack.c',
    'fence/rogue_watch.c',
    link_whole: daemon_static,
    link_args: '-Wl,--wrap=' + ',--wrap='.join(rogue_wrapped),
    dependencies: [replica_dep, program_dep, fabric_static_dep, router_static_dep],
    kwargs: on_demand)

  # The real petald, which stops itself on the way from a record to its level.
  gate = [
    executable('petald-gate', 'gate/stop.c',
      link_whole: daemon_static,
      link_args: [
        '-Wl,--wrap=replica_ways_copy,--wrap=replica_ways_landed_pos',
        '-Wl,--wrap=petal_backup_stop,--wrap=petal_backup_fence',
      ],
      dependencies: [replica_dep, program_dep, fabric_static_dep, router_static_dep],
      kwargs: on_demand),
    executable('gate-client', 'gate/client.c', dependencies: node_dep, kwargs: on_demand),
  ]

  consistency = [
    jump,
    neighbours,
    executable('consistency-client',
      'consistency/client.c',
      'consistency/count.c',
      'consistency/handle.c',
      'consistency/put.c',
      'consistency/send.c',
      'consistency/take.c',
      dependencies: [client_dep, node_dep, threads_dep],
      kwargs: on_demand),
    executable('consistency-relay', 'consistency/relay.c', kwargs: on_demand),
  ]
  test('consistency-plants', find_program('consistency/plant_test.py'), suite: 'unit')

  foreach name, uses : {
    'consistency': consistency,
    'demo': [],
    'faults': [neighbours, slow_disk, clients['successor']],
    'fence': [petald_rogue, clients['successor']],
    'gate': gate,
    'gossip': [],
    'lease': [dying['crash'], dying['interleave'], clients['lease']],
    'loss': clients['successor'],
    'nodes': executable('prove-nodes', 'nodes/crowd.c',
      dependencies: [fabric_static_dep, cmocka_dep],
      kwargs: on_demand),
    'pipeline': [],
    'predict': [],
    'router': executable('router-traffic', 'router/traffic.c',
      dependencies: libpetalith_dep,
      kwargs: on_demand),
    'scale': actors['tree'],
    'sqs': [],
  }
    proofs += {name: [product, uses]}
  endforeach
  proofs += {'socket': [socket_pair, libpetalith_socket]}
endif

if with_petald and with_python and sanitize == 'none'
  subdir('bank')
endif

proof_programs = [variant_sources]
foreach name, uses : proofs
  script = files('../prove' / name)
  test(name + '-proof', find_program(name in proofs_apart ? '../apart' : script),
    args: [
      name in proofs_apart ? script : [],
      '--quick',
      name in proofs_by_petal ? '--petal' : '--build',
      name in proofs_by_petal ? petal.full_path() : meson.project_build_root(),
    ],
    depends: uses,
    suite: {'gate': 'long', 'sim': 'sim'}.get(name, 'prove'),
    kwargs: proof_turn.get(name, alone),
    timeout: patience * proof_seconds.get(name, 300))
  proof_programs += uses
endforeach
alias_target('proofs', proof_programs)
