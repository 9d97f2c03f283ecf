# The programs of the proofs, and a test NAME-proof for the quick run of tests/prove/NAME.
# The numbers are time limits in seconds.

proofs = {
  'demo': 900,
  'faults': 300,
  'gossip': 300,
  'order': 900,
  'predict': 120,
  'router': 120,
  'socket': 600,
  'sqs': 600,
}

# These build what they prove, each in its own ways, and need no petal.
proofs_built = {
  'corrupt': 600,
  'crash': 1200,
  'disk': 600,
  'hostile': 900,
  'interleave': 1200,
  'kill': 600,
  'model': 300,
  'mutants': 1200,
  'parsers': 600,
  'power': 600,
}

# The quick proofs take turns. First, those that compute run together. Then kill runs alone, which
# also ends the first turn. Then those that mostly wait for real nodes run together. A proof that
# is not named here runs alone at the end, because it measures time or wants all CPUs.
alone = {'is_parallel': false}
proof_turn = {'mutants': {'priority': 5}, 'kill': alone + {'priority': 2}}
foreach priority, names : {
  '4': ['crash', 'hostile', 'interleave', 'lease', 'order', 'parsers'],
  '3': ['corrupt', 'disk', 'model', 'replay', 'stream'],
  '1': ['consistency', 'demo', 'faults', 'gossip', 'nodes', 'pipeline', 'predict', 'socket', 'sqs'],
}
  foreach name : names
    proof_turn += {name: {'priority': priority.to_int()}}
  endforeach
endforeach
# These would share the ports of the loopback interface.
proofs_apart = ['demo', 'faults', 'pipeline', 'predict', 'socket']

subdir('explore')
subdir('socket')

# The proofs build these anew, in ways of their own; here they are built to be
# checked like all other sources.
crash_sources = files(
  'crash/history.c',
  'crash/step.c',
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
foreach name : ['crash', 'interleave', 'kill']
  executable('prove-' + name, 'crash' / name + '.c', crash_sources,
    link_args: '-Wl,--wrap=petal_peer_identify',
    dependencies: core_static_dep)
endforeach
static_library('prove-channel', 'channel/company.c',
  'channel/crash.c', 'channel/hostile.c',
  'channel/kill.c', 'channel/machine.c',
  'channel/party.c',
  dependencies: core_static_dep)
foreach name, seconds : proofs_built
  test(name + '-proof', find_program('../prove' / name),
    args: ['--quick', '--build', meson.project_build_root()],
    suite: 'prove',
    kwargs: proof_turn.get(name, alone),
    timeout: patience * seconds)
endforeach

# All that reaches a journal, or takes memory for it, goes through platter.c.
disk_link_args = [
  '-Wl,--wrap=pread,--wrap=pwrite,--wrap=fsync',
  '-Wl,--wrap=pread64,--wrap=pwrite64,--wrap=mmap64',
  '-Wl,--wrap=mmap,--wrap=munmap,--wrap=renameat',
]
if with_petald
  disk_sources = files(
    '../../fabric/auth/seal.c',
    '../../fabric/config/replace.c',
    '../disk/create.c',
    '../disk/life.c',
    '../disk/platter.c',
    '../disk/recorder.c',
  )
  foreach name : ['corrupt', 'disk']
    executable('prove-' + name, '../disk' / name + '.c', disk_sources,
      journal_sources,
      include_directories: root_inc,
      link_args: disk_link_args,
      dependencies: [core_static_dep, sodium_dep])
  endforeach
  executable('prove-bases', '../disk/bases.c', '../disk/recorder.c', journal_sources,
    include_directories: root_inc,
    link_args: [
      '-Wl,--wrap=pwrite,--wrap=fsync,--wrap=fdatasync',
      '-Wl,--wrap=posix_fallocate,--wrap=pthread_create',
    ],
    dependencies: core_static_dep)
endif

if with_petald
  prove_sim = executable('prove-sim', '../sim/prove.c',
    link_with: trio,
    dependencies: sim_dep)
  test('sim-proof', find_program('../prove/sim'),
    args: ['--quick', '--build', meson.project_build_root()],
    depends: [prove_sim, prove_sim_clients],
    suite: 'sim',
    priority: 1000,
    timeout: patience * 600)
endif

# Actors of one process.
actors = {}
foreach name : ['bulkhead', 'overload', 'replay', 'storm', 'stream', 'tree']
  actors += {name: executable(name, 'actors' / name + '.c',
    dependencies: [core_static_dep, threads_dep])}
endforeach
foreach name, uses : {
  'overload': [actors['bulkhead'], actors['overload'], actors['storm']],
  'replay': actors['replay'],
  'stream': actors['stream'],
}
  test(name + '-proof', find_program('../prove' / name),
    args: ['--quick', '--build', meson.project_build_root()],
    depends: uses,
    suite: 'prove',
    kwargs: proof_turn.get(name, alone),
    timeout: patience * 300)
endforeach

# The real petald, with what lets it go on writing after it was deposed.
if with_petald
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
    dependencies: [replica_dep, program_dep, fabric_static_dep, router_static_dep])
endif

# Each of these runs whole fabrics, in namespaces of its own (apart).
if with_petald
  consistency = [
    jump,
    executable('consistency-client',
      'consistency/client.c',
      'consistency/count.c',
      'consistency/handle.c',
      'consistency/put.c',
      'consistency/send.c',
      'consistency/take.c',
      dependencies: [client_dep, node_dep, threads_dep]),
    executable('consistency-relay', 'consistency/relay.c'),
  ]
  test('consistency-plants', find_program('consistency/plant_test.py'), suite: 'unit')

  traffic = [petal_router, executable('router-traffic', 'router/traffic.c',
    dependencies: libpetalith_dep)]
  proof_uses = {'faults': slow_disk, 'gossip': petal_router,
    'router': traffic, 'socket': [socket_pair, libpetalith_socket]}
  foreach name, seconds : proofs
    test(name + '-proof', find_program(name in proofs_apart ? '../apart' : '../prove' / name),
      args: [name in proofs_apart ? files('../prove' / name) : [], '--quick', '--petal', petal],
      depends: [petald, proof_uses.get(name, [])],
      suite: 'prove',
      kwargs: proof_turn.get(name, alone),
      timeout: patience * seconds)
  endforeach

  foreach name, uses : {
    'consistency': [petald, consistency],
    'fence': petald_rogue,
    'lease': [petald, clients['lease']],
    'loss': petald,
    'nodes': [petald, executable('prove-nodes', 'nodes/crowd.c',
      dependencies: [fabric_static_dep, cmocka_dep])],
    'pipeline': petald,
    'scale': [petald, actors['tree']],
  }
    test(name + '-proof', find_program(name in proofs_apart ? '../apart' : '../prove' / name),
      args: [
        name in proofs_apart ? files('../prove' / name) : [],
        '--quick', '--build', meson.project_build_root(),
      ],
      depends: [uses, petal, clients['successor']],
      suite: 'prove',
      kwargs: proof_turn.get(name, alone),
      timeout: patience * 300)
  endforeach
endif

if with_petald and with_python and sanitize == 'none'
  subdir('bank')
endif
