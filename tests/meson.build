# To add a test, add a line: a unit test is unit/FOLDER/NAME_test.c, an example is
# examples/NAME.c, a system test is system/NAME.sh, a proof is prove/NAME. The
# number is its time limit in seconds on a slow machine, sanitizers included; the
# tests that may take longest start first, so that none of them is late. Where others
# want the CPUs, too, a test gets several times as long: the limit only ends a hang.
patience = 4

unit_core = {
  'shm': {
    'backing': 30,
    'bad_input': 30,
    'cache': 30,
    'cache_hooks': 30,
    'cgroup': 30,
    'clock': 30,
    'counters': 30,
    'crc32c': 30,
    'error': 30,
    'extent': 120,
    'histogram': 30,
    'invariant': 30,
    'ledger': 180,
    'peer': 60,
    'peer_hidden': 60,
    'ref': 30,
    'right': 60,
    'segment': 60,
  },
  'rings': {
    'bcast': 120,
    'bcast_process': 300,
    'bcast_spill': 120,
    'channel': 120,
    'channel_acquire': 30,
    'channel_forward': 30,
    'channel_latest': 60,
    'channel_loans': 120,
    'channel_patterns': 120,
    'channel_service': 120,
    'channel_type': 30,
    'doorbell': 60,
    'hot_path': 60,
    'mpmc': 120,
    'mpmc_step': 30,
    'mpsc': 120,
    'mpsc_death': 180,
    'mpsc_repair': 60,
    'noncoherent': 60,
    'noncoherent_bcast': 120,
    'pace': 30,
    'pipe': 120,
    'record': 60,
    'spsc': 120,
    'waiter': 30,
  },
  'actors': {
    'actor': 60,
    'age': 30,
    'batch': 30,
    'budget': 30,
    'clerk': 60,
    'counter': 30,
    'deadletter': 30,
    'dossier': 30,
    'entity': 120,
    'entity_seen': 30,
    'errands': 60,
    'fsm': 30,
    'gather': 60,
    'keys': 30,
    'letter': 30,
    'mailbox': 120,
    'outputs': 30,
    'pipeline': 30,
    'projection': 60,
    'queue': 120,
    'queue_batch': 30,
    'queue_fate': 30,
    'queue_step': 30,
    'queue_time': 30,
    'restart': 30,
    'route': 60,
    'saga': 60,
    'scaler': 180,
    'sched': 120,
    'sched_ask': 60,
    'sched_blocked': 60,
    'sched_call': 120,
    'sched_crowd': 300,
    'sched_fds': 60,
    'sched_gate': 120,
    'sched_input': 120,
    'sched_loan': 180,
    'sched_memory': 120,
    'sched_names': 60,
    'sched_pipeline': 120,
    'sched_allowance': 120,
    'sched_cycle': 120,
    'sched_random': 120,
    'sched_room': 120,
    'sched_trace': 60,
    'sched_turn': 120,
    'sched_watch': 120,
    'sched_width': 60,
    'seen': 120,
    'service': 60,
    'shards': 120,
    'stack': 60,
    'stream': 120,
    'supervisor': 120,
    'supervisor_signs': 300,
    'supervisor_strategy': 120,
    'trace': 30,
    'troupe': 120,
    'troupe_inbox': 120,
    'troupe_stream': 30,
    'variable': 120,
    'wheel': 30,
    'width': 30,
    'worker': 60,
  },
  'topology': {
    'balance': 60,
    'faults': 30,
    'kernel': 30,
    'member': 60,
    'member_mesh': 60,
    'mirror': 30,
    'overlay': 60,
    'place': 60,
  },
}

unit_fabric = {
  'fabric': {
    'access': 30,
    'aside': 30,
    'about': 30,
    'backup_file': 60,
    'begin': 30,
    'carried': 30,
    'sqs': 30,
    'carrier': 120,
    'carry': 60,
    'client_keys': 60,
    'config': 30,
    'control': 60,
    'cut': 60,
    'cxl': 60,
    'dedup': 60,
    'device': 60,
    'doctor': 60,
    'end': 60,
    'epochs': 60,
    'resized': 60,
    'retain': 60,
    'stock': 60,
    'sums': 30,
    'swaps': 30,
    'sharded': 30,
    'shrink': 60,
    'failover': 30,
    'relay_stream': 120,
    'follow': 60,
    'frames': 60,
    'gate': 30,
    'groups': 60,
    'hang': 60,
    'holds': 30,
    'journal': 180,
    'journal_crash': 180,
    'journal_disk': 60,
    'journal_engine': 60,
    'journal_file': 60,
    'keep': 60,
    'keyring': 60,
    'known': 60,
    'known_copy': 60,
    'lapse': 60,
    'states': 120,
    'lasting': 60,
    'log': 120,
    'memo': 60,
    'mend': 60,
    'names': 60,
    'native': 60,
    'net': 30,
    'node': 60,
    'nodes': 30,
    'notify': 30,
    'outlet': 30,
    'parcels': 30,
    'poll': 30,
    'primary': 300,
    'primary_ids': 60,
    'primary_member': 60,
    'primary_owner': 60,
    'primary_space': 60,
    'probe': 300,
    'promise': 60,
    'recovery': 60,
    'registry': 300,
    'registry_alone': 60,
    'registry_crash': 120,
    'registry_fsm': 60,
    'registry_generation': 180,
    'registry_join': 30,
    'registry_lost': 180,
    'registry_match': 30,
    'registry_recovery': 30,
    'registry_outage': 180,
    'registry_reserve': 60,
    'registry_truncate': 30,
    'restore': 60,
    'resume': 60,
    'quote': 30,
    'quota': 60,
    'ring_config': 30,
    'ring_fate': 60,
    'ring_take': 60,
    'room': 60,
    'runs': 60,
    'say': 30,
    'seal': 60,
    'sealed': 60,
    'secret': 60,
    'sessions': 60,
    'slow': 60,
    'stray': 60,
    'tenure': 60,
    'times': 60,
    'turns': 60,
    'txn': 60,
    'views': 30,
    'waits': 60,
    'window': 30,
    'router_rdma': 120,
    'wire': 120,
    'wire_adapter': 120,
    'wire_close': 120,
    'wire_gather': 120,
    'wire_process': 300,
    'wire_stranger': 180,
    'wire_write': 120,
  },
  'cli': {
    'alarm': 30,
    'bench_change': 30,
    'board': 30,
    'crew': 60,
    'filter': 120,
    'glance': 30,
    'input': 30,
    'patience': 30,
    'plan': 30,
    'predict': 60,
    'pulse': 30,
    'stanza': 30,
  },
}

# These play with the members of a ring (sim/trio.h), or have the world of one node
# (unit/fabric/lone.h). With the scenes, they are the suite replica.
unit_replica = [
  'about', 'carried', 'carry', 'cut', 'dedup', 'doctor', 'end', 'epochs', 'follow', 'gate',
  'groups', 'hang', 'known_copy', 'lapse', 'lasting', 'memo', 'mend', 'nodes', 'primary',
  'primary_ids', 'parcels', 'primary_member', 'primary_owner', 'primary_space', 'promise', 'quota',
  'recovery', 'resized', 'restore', 'resume', 'retain', 'ring_fate', 'ring_take', 'room', 'shrink',
  'slow', 'states', 'stock', 'stray', 'sums', 'swaps', 'tenure', 'turns', 'views', 'waits',
]

unit_link_args = {
  'relay_stream': ['-Wl,--undefined=petal_rdma_carrier'],
  'router_rdma': ['-Wl,--undefined=petal_rdma_carrier,--wrap=epoll_wait'],
  # The stock lies below the node's table, so its test holds back the library.
  'stock': [
    '-Wl,--wrap=petal_wire_register,--wrap=petal_wire_await_ends',
    '-Wl,--wrap=petal_segment_open,--wrap=petal_segment_room',
  ],
  'carrier': '-Wl,--wrap=petal_clock_realtime_ns',
  'cut': '-Wl,--wrap=petal_log_read_last,--wrap=opening_end',
  'gate': '-Wl,--wrap=petal_gate_check',
  'journal_file': '-Wl,--wrap=fsync',
  'say': '-Wl,--wrap=poll,--wrap=write',
  'wire_adapter': '-Wl,--wrap=eventfd_read,--wrap=eventfd_write',
}

unit_bench = {
  'flow': 60,
  'limit': 30,
  'note': 30,
  'options': 30,
  'row': 30,
  'usl': 30,
}

examples_core = {
  '01-ring': 60,
  '02-actor': 60,
  '04-strangers': 60,
  '05-epoll': 60,
  '06-ticks': 60,
  '08-sieve': 60,
  '09-stream': 60,
  '10-right': 60,
  '12-troupe': 60,
  '13-sockets': 60,
  '15-processes': 60,
  '16-service': 60,
  '17-trace': 60,
  '19-crowd': 60,
  '20-dossier': 60,
  '21-ads': 60,
  '23-blocked': 60,
  '25-channel': 60,
  '26-channel-publish': 60,
  '27-channel-call': 60,
  '32-frames': 60,
  'cyclon': 60,
  'scamp': 60,
}

# Their functions have names at run time.
named = ['23-blocked', 'sched_blocked', 'stack']

# These have a name in /dev/shm, where another run of the tests may have it, too.
by_name = ['25-channel', '26-channel-publish', '27-channel-call']

# An example that needs nodes is run by the system test that starts them.
examples_node = {
  'durable': '03-durable',
  'actors': '30-bank',
  'errands': '14-errands',
  'far': '03-durable',
  'handle': '28-queue',
  'keepers': '24-keepers',
  'places': '22-places',
  'projection': '18-projection',
  'shop': '11-order',
}

# And a client for what no example shows.
clients_node = {
  'accepted': ['successor', 'outage'],
  'adapter': ['outage'],
  'clerks': ['clerks'],
  'device': ['successor'],
  'durable': ['churn'],
  'encrypt': ['successor', 'distant'],
  'engine': ['outage'],
  'far': ['successor', 'distant'],
  'held': ['held'],
  'hosts': ['successor'],
  'lostdir': ['successor'],
  'members': ['successor'],
  'replace': ['successor'],
  'reshape': ['successor'],
  'degrade': ['successor'],
  'mend': ['outage'],
  'moved': ['distant'],
  'native': ['native'],
  'outage': ['outage'],
  'parted': ['distant'],
  'register': ['register'],
  'relay': ['successor', 'distant'],
  'full': ['rude'],
  'actors': ['durable', 'answers'],
  'actors_http': ['actors_http'],
  'handle': ['handle', 'in_place'],
  'polls': ['polling'],
  'pullers': ['rude'],
  'quiet': ['sender'],
  'restart': ['successor', 'outage'],
  'sender': ['outage', 'sender'],
  'shop': ['shards'],
  'survivor': ['successor', 'outage'],
  'takeover': ['takeover'],
  'users': ['users'],
  'whole': ['successor'],
}

system_tests = {
  'accepted': 240,
  'adapter': 240,
  'badinput': 300,
  'carriers': 120,
  'channel_commands': 120,
  'recording': 120,
  'mcap': 120,
  'router': 60,
  'router_huge': 60,
  'rules': 120,
  'seeds': 120,
  'clerks': 300,
  'clients': 300,
  'compare': 120,
  'copies': 180,
  'deleted': 120,
  'demo': 600,
  'device': 300,
  'demo_failover': 300,
  'demo_slow_node': 600,
  'doctor': 300,
  'durable': 600,
  'encrypt': 300,
  'ended': 240,
  'engine': 300,
  'errands': 300,
  'far': 600,
  'former': 300,
  'flushed': 240,
  'held': 120,
  'hosts': 240,
  'hung': 240,
  'invariant': 120,
  'handover': 240,
  'overfill': 180,
  'restored': 120,
  'lostdir': 600,
  'native': 300,
  'names': 300,
  'oldcopy': 240,
  'given_up': 360,
  'keepers': 240,
  'manual': 60,
  'mapping': 300,
  'predict_page': 240,
  'members': 300,
  'zones': 300,
  'replace': 240,
  'reshape': 300,
  'degrade': 300,
  'replicate': 240,
  'failover': 300,
  'mend': 300,
  'metrics': 240,
  'dashboard': 240,
  'operators': 240,
  'outage': 600,
  'overview': 300,
  'policies': 240,
  'service': 180,
  'surroundings': 600,
  'survivor': 300,
  'takeover': 240,
  'tight': 180,
  'full': 600,
  'brim': 600,
  'backlog': 300,
  'stuck': 300,
  'late': 120,
  'timers': 300,
  'doubles': 120,
  'attention': 60,
  'group': 180,
  'grown': 240,
  'client_nodes': 300,
  'ring_pages': 300,
  'cluster': 300,
  'ring': 180,
  'stopped': 120,
  'suspended': 180,
  'top': 240,
  'logs': 180,
  'misfits': 300,
  'moved': 300,
  'pairs': 400,
  'parted': 300,
  'pipeline': 600,
  'places': 180,
  'polls': 120,
  'probe': 300,
  'projection': 300,
  'pullers': 240,
  'queues': 180,
  'puts': 240,
  'quiet': 120,
  'kept': 60,
  'crawler': 180,
  'hostless': 300,
  'throng': 400,
  'register': 240,
  'relay': 300,
  'restart': 300,
  'restarted': 120,
  'sealed': 300,
  'actors': 450,
  'actors_http': 300,
  'handle': 300,
  'sender': 120,
  'shop': 300,
  'sqs': 300,
  'sqs_http': 300,
  'sqs_moves': 300,
  'traced': 240,
  'users': 180,
  'waits': 600,
  'versions': 300,
  'watched': 600,
  'walls': 300,
  'whole': 240,
}

# These tests are of the suite long, which plain ./dev test leaves out. Most of them play failures
# with real nodes.
system_long = [
  'accepted', 'actors', 'adapter', 'backlog', 'backups', 'brim', 'clerks', 'client_nodes',
  'compare', 'copies', 'dashboard', 'degrade', 'demo_failover', 'demo_slow_node', 'device',
  'durable', 'encrypt', 'ended', 'engine', 'failover', 'far', 'flushed', 'former', 'full',
  'given_up', 'grown', 'handover', 'held', 'history', 'hostless', 'hosts', 'hung', 'keepers',
  'levels', 'lostdir', 'mapping', 'members', 'mend', 'metrics', 'misfits', 'moved', 'names',
  'native', 'oldcopy', 'operators', 'outage', 'overfill', 'pairs', 'parted', 'places',
  'predict_page', 'probe', 'pullers', 'puts', 'queue_life', 'quiet', 'register', 'relay', 'replace',
  'replicate', 'reshape', 'restart', 'restarted', 'sealed', 'seeds', 'sender', 'spill', 'sqs_moves',
  'sqs_sealed', 'surroundings', 'survivor', 'takeover', 'shard_backups', 'shard_life',
  'shard_sends', 'shard_status', 'split', 'throng', 'timers', 'traced', 'versions', 'waits',
  'walls', 'watched', 'whole', 'zones',
]
# Nodes of one host replicate through memory. These tests run a second time over the network, as
# NAME-network.
system_both_ways = [
  'failover', 'handle', 'native', 'register', 'reshape', 'restart', 'split',
]
# These run only over the network, so that the failures of real nodes cover both ways. A test whose
# subject is the network says so itself, or gives each node a network namespace.
system_by_network = [
  'accepted', 'brim', 'clerks', 'degrade', 'former', 'given_up', 'grown', 'history', 'hung',
  'lostdir', 'operators', 'pairs', 'puts', 'shard_life', 'takeover', 'timers', 'versions', 'walls',
]
by_network = {'PETAL_MAP_BACKUPS': 'no'}
# For each test, the endings of its names, and their variables.
system_ways = {}
foreach name : system_both_ways
  system_ways += {name: {'-system': {}, '-network': by_network}}
endforeach
foreach name : system_by_network
  system_ways += {name: {'-system': by_network}}
endforeach
unit_long = [
  'brim', 'carry', 'deaf', 'history', 'predict', 'registry_crash', 'registry_generation',
  'registry_outage', 'scaler', 'sched_cycle', 'shard', 'shelves', 'shelves_memory',
  'supervisor_signs',
]

# A subproject's tests are not those of the project that uses it.
tests = get_option('tests').disable_auto_if(meson.is_subproject())
cmocka_dep = dependency('cmocka', required: tests)
with_tests = cmocka_dep.found()
if with_tests and get_option('debug')
  # Line tables are enough for the tests' own code, and compile faster.
  cmocka_dep = declare_dependency(dependencies: cmocka_dep, compile_args: '-g1')
endif

# A test's own code compiles three times as fast without optimisation. The tests of shm and rings,
# and these, race the inline calls of lock-free code, so they are optimised as users' programs are.
plain = {'override_options': 'optimization=0'}
unit_races = ['mailbox', 'queue']

if with_tests
  foreach folder, units : unit_core
    foreach unit, seconds : units
      test(unit,
        executable(unit + '_test', 'unit' / folder / unit + '_test.c',
          export_dynamic: unit in named,
          dependencies: [core_static_dep, cmocka_dep],
          kwargs: folder in ['shm', 'rings'] or unit in unit_races ? {} : plain),
        suite: unit in unit_long ? 'long' : 'unit',
        priority: seconds,
        timeout: patience * seconds)
    endforeach
  endforeach

  loan_memory = executable('sched_loan_memory_test', 'unit/actors/sched_loan_test.c',
    'doubles/dax.c',
    link_args: ['-Wl,--wrap=petal_dax_look', '-Wl,--wrap=petal_dax_open'],
    dependencies: [core_static_dep, cmocka_dep], kwargs: plain)
  foreach memory : ['dax', 'hugetlbfs', 'large', 'numa']
    test('sched_loan-' + memory, loan_memory,
      args: memory,
      suite: memory == 'large' ? 'long' : 'unit',
      priority: 120,
      timeout: patience * 300)
  endforeach

  # A sanitizer's runtime must be the first library, and the preloaded one comes before it.
  test('socket',
    executable('socket_test', 'unit/rings/socket_test.c',
      override_options: ['b_sanitize=none'],
      include_directories: root_inc,
      dependencies: [cmocka_dep, threads_dep, dependency('dl')]),
    args: libpetalith_socket,
    suite: 'unit',
    timeout: patience * 30)

  test('spin',
    executable('spin_test', 'unit/rings/spin_test.c',
      objects: libpetalith_socket.extract_objects('spin.c'),
      include_directories: root_inc,
      dependencies: [cmocka_dep, threads_dep]),
    suite: 'unit',
    timeout: patience * 30)

  test('simulator',
    executable('simulator_test', 'unit/topology/simulator_test.c',
      dependencies: [sim_dep, cmocka_dep], kwargs: plain),
    suite: 'unit',
    timeout: patience * 60)
  test('simulator_loan',
    executable('simulator_loan_test', 'unit/topology/simulator_loan_test.c',
      dependencies: [sim_dep, cmocka_dep], kwargs: plain),
    suite: 'unit',
    timeout: patience * 60)
  # system/actors.sh runs the same tests in a cluster.
  test('durable',
    executable('durable_test', 'unit/actors/durable_test.c',
      objects: core_static.extract_objects(durable_format_source),
      c_args: '-DSIMULATED',
      link_with: static_library('simulated-bank', 'examples/30-bank.c',
        c_args: ['-Dmain=bank_main', '-Wno-missing-prototypes'],
        include_directories: root_inc),
      dependencies: [sim_dep, cmocka_dep, sodium_dep], kwargs: plain),
    suite: 'unit',
    timeout: patience * 60)
  test('durable-calls',
    executable('durable_calls_test', 'unit/actors/durable_calls_test.c',
      dependencies: [sim_dep, cmocka_dep, jansson_dep], kwargs: plain),
    suite: 'unit',
    timeout: patience * 60)
  test('causal',
    executable('causal_test', 'unit/actors/causal_test.c',
      dependencies: [sim_dep, cmocka_dep], kwargs: plain),
    suite: 'unit',
    timeout: patience * 60)
  simulated = [
    executable('example-29-commit', 'examples/29-commit.c', dependencies: sim_dep),
    executable('sim_bugs', 'system/sim_bugs.c', dependencies: sim_dep),
  ]
  test('simulator-system', find_program('system/simulator.sh'),
    args: [simulated, get_option('b_sanitize') == 'none' ? '50' : '3'],
    suite: 'long',
    priority: 300,
    timeout: patience * 300)

  test('overlay_figures',
    executable('overlay_figures_test', 'unit/topology/overlay_figures_test.c',
      with_fabric ? [] : figures_sources,
      dependencies: [with_fabric ? cli_dep : [], core_static_dep, cmocka_dep,
        cc.find_library('m')]),
    suite: 'long',
    timeout: patience * 120)

  examples_alone = {}
  foreach example, seconds : examples_core
    program = executable('example-' + example, 'examples' / example + '.c',
      export_dynamic: example in named,
      dependencies: [libpetalith_dep, threads_dep])
    examples_alone += {example: program}
    test(example, example in by_name ? find_program('apart') : program,
      args: example in by_name ? program : [],
      suite: 'example',
      priority: seconds,
      timeout: patience * seconds)
  endforeach

  if get_option('b_sanitize') == 'none' and not meson.is_cross_build()
    test('sanitized', find_program('system/sanitized.sh'),
      args: [libpetalith, '02-actor', '08-sieve', '12-troupe', '15-processes', '32-frames'],
      suite: 'long',
      timeout: patience * 120)
  endif

  if with_arena
    test('arena',
      executable('arena_test', 'unit/shm/arena_test.c',
        dependencies: [libpetalith_arena_dep, cmocka_dep]),
      suite: 'unit',
      # Of all its locks, which fork takes at once, jemalloc has too many for it.
      env: {'TSAN_OPTIONS': 'detect_deadlocks=0'},
      timeout: patience * 60)

    # It measures its own memory, of which the sanitizer for threads takes more.
    if not get_option('b_sanitize').contains('thread')
      test('07-loan',
        executable('example-07-loan', 'examples/07-loan.c',
          dependencies: libpetalith_arena_dep),
        suite: 'example',
        timeout: patience * 60)
    endif
  endif

  # For platforms/check.
  foreach name : ['pages', 'populate']
    shared_module(name, 'doubles' / name + '.c', name_prefix: 'lib', include_directories: root_inc,
      override_options: ['b_sanitize=none'])
  endforeach

  test('layers', find_program('source/layers.sh'),
    suite: 'system',
    timeout: patience * 60)

  test('links', find_program('source/links.py'),
    args: [meson.project_source_root()],
    suite: 'system',
    timeout: patience * 60)

  test('helpers', find_program('source/helpers.py'),
    args: [meson.project_source_root()],
    suite: 'system',
    timeout: patience * 60)

  if with_reference
    test('reference', find_program('source/reference.py'),
      args: [meson.project_source_root(), reference, reference_headers],
      suite: 'system',
      timeout: patience * 120)
  endif

  test('figures', find_program('source/figures.py'),
    args: [meson.project_source_root(), meson.project_build_root()],
    suite: 'system',
    timeout: patience * 60)

  test('clocks', find_program('source/clocks.sh'),
    suite: 'system',
    timeout: patience * 60)

  test('orders', find_program('source/orders.sh'),
    suite: 'system',
    timeout: patience * 120)

  # The objects of another build type call other functions.
  if with_petald and get_option('b_sanitize') == 'none'
    test('rooms', find_program('source/rooms.py'),
      args: [meson.project_source_root(), meson.project_build_root()],
      suite: 'system',
      timeout: patience * 60)
    test('threads', find_program('source/threads.py'),
      args: [meson.project_source_root(), meson.project_build_root()],
      suite: 'long',
      timeout: patience * 60)
  endif

  # A sanitizer's runtime is of the compiler that built the library.
  sanitize = get_option('b_sanitize')
  cxx_env = environment()
  if sanitize != 'none'
    cxx_env.set('CXX_SANITIZE', sanitize)
    cxx_env.set('CXX', cc.get_id() == 'clang' ? 'clang++-22' : 'g++')
  endif
  test('cxx', find_program('source/cxx.sh'),
    args: libpetalith,
    env: cxx_env,
    suite: 'install',
    timeout: patience * 120)

  # The project that uses Petalith is built without a sanitizer.
  if sanitize == 'none'
    test('subproject', find_program('source/subproject.sh'),
      args: [
        'petalith',
        with_arena ? 'petalith-arena' : [],
        with_fabric ? ['petalith-node', 'petalith-fabric'] : [],
      ],
      suite: 'install',
      priority: 300,
      timeout: patience * 300)
  endif

  subdir('bindings')

  if with_petald and with_arena and sanitize == 'none'
    test('pages', find_program('source/pages.py'),
      args: [
        meson.project_source_root(),
        libpetalith,
        libpetalith_arena,
        libpetalith_node,
        libpetalith_fabric,
        libpetalith_router,
        libpetalith_client,
        libpetalith_sim,
      ],
      suite: 'install',
      timeout: patience * 120)
  endif

  if with_petald and with_arena
    test('exports', find_program('source/exports.py'),
      args: [meson.project_source_root(), libpetalith, libpetalith_sim, libpetalith_node,
        libpetalith_client, libpetalith_router, libpetalith_arena, reference_headers],
      suite: 'system',
      timeout: patience * 120)
    test('headers', find_program('source/headers.sh'),
      args: [
        meson.project_source_root(),
        libpetalith,
        libpetalith_arena,
        libpetalith_node,
        libpetalith_client,
        libpetalith_router,
        libpetalith_sim,
        '--',
        shm_headers,
        rings_headers,
        actors_headers,
        topology_headers,
        sim_headers,
        arena_headers,
        node_headers,
        client_headers,
        files('../fabric/router.h', '../rings/bindings/cpp/petalith.hpp',
          '../fabric/bindings/petalith_actors.hpp',
          '../fabric/bindings/petalith_queues.hpp'),
      ],
      suite: 'install',
      timeout: patience * 300)
  endif

  if with_petald
    test('registry-stored', find_program('apart'),
      args: [
        executable('registry-stored', 'compat/registry.c',
          dependencies: [fabric_static_dep, cmocka_dep]),
        files('compat/registry-1.tar.xz'),
      ],
      suite: 'system',
      timeout: patience * 60)
  endif

  party = executable('party', 'system/party.c', dependencies: core_static_dep)
  foreach name, script : {
    'channel-matrix': 'system/channel_matrix.py',
    'compat-unread': 'compat/unread.py',
  }
    test(name, find_program('apart'),
      args: [files(script), party],
      suite: 'system',
      priority: 300,
      timeout: patience * 300)
  endforeach
  if with_bench
    test('channel-bench', find_program('apart'),
      args: [files('system/channel_bench.sh'), bench_channel],
      suite: 'long',
      priority: 300,
      timeout: patience * 300)
  endif

  # gRPC and libfabric are not built for the sanitizers.
  if with_bench and with_petald and sanitize == 'none'
    test('rpc-bench', find_program('apart'),
      args: [files('system/rpc_bench.sh'), petal],
      depends: [bench_rpc, bench_rpc_hosts],
      suite: 'long',
      priority: 300,
      timeout: patience * 300)
    test('backlog-bench', find_program('apart'),
      args: [files('system/backlog_bench.sh'), petal],
      depends: bench_fronts,
      suite: 'long',
      priority: 300,
      timeout: patience * 300)
    test('front-bench', find_program('apart'),
      args: [files('system/front_bench.sh'), petal, with_python ? 'python' : []],
      depends: [bench_fronts, bench_queue,
        with_python ? [python_module, python_queues, python_actors] : []],
      suite: 'long',
      priority: 300,
      timeout: patience * 300)
  endif

  # They preload the library into programs that have no sanitizer.
  if with_fabric and sanitize == 'none'
    test('exec', find_program('apart'),
      args: [files('system/exec.sh'), petal],
      depends: libpetalith_socket,
      suite: 'system',
      timeout: patience * 240)
    if with_bench
      test('exec-bench', find_program('apart'),
        args: [files('system/exec_bench.sh'), bench_exec],
        depends: [petal, libpetalith_socket],
        suite: 'long',
        priority: 300,
        timeout: patience * 300)
    endif
  endif

  # It links programs as their users do, who have no sanitizer.
  if with_petald and with_arena and with_bench and sanitize == 'none'
    test('compat-5', find_program('apart'),
      args: [files('compat/compat.sh'), meson.project_build_root()],
      suite: 'install',
      priority: 600,
      timeout: patience * 900)
  endif

  if with_petald
    foreach name, script : {
      '1-stored': 'stored.sh',
      '1-copied': 'copied.sh',
      '1-upgraded': 'upgraded.sh',
      '2-stored': 'stored-2.sh',
    }
      test('compat-' + name, find_program('apart'),
        args: [files('compat' / script), petal],
        depends: [petald, petal_front],
        suite: 'install',
        timeout: patience * 300)
    endforeach
  endif

  if with_petald and with_arena and with_bench and microhttpd_dep.found() and sanitize == 'none'
    foreach walk : ['channels', 'clusters', 'embedding', 'hosts', 'log', 'others', 'pipelines',
                    'readme', 'schedulers', 'sources', 'native', 'actors', 'sqs', 'exec',
                    'simulator', 'networks', 'types', 'durable', 'workflows']
      test('pages-' + walk, find_program('apart'),
        args: [files('pages/run.py'), walk, meson.project_build_root()],
        suite: walk == 'readme' ? 'long' : 'install',
        priority: walk == 'clusters' ? 600 : 300,
        timeout: patience * 600)
    endforeach
  endif

  if with_petald and sanitize == 'none'
    test('slips-system', find_program('apart'),
      args: [files('system/slips.sh'), meson.project_build_root()],
      suite: 'install',
      timeout: patience * 300)
  endif

  if with_fabric
    test('without_petald', find_program('apart'),
      args: [files('source/without_petald.sh'), petal, libpetalith_client, petal_router],
      suite: 'install',
      timeout: patience * 120)
    test('help', find_program('system/help.sh'),
      args: [petal],
      suite: 'system',
      timeout: patience * 60)
    test('dist', find_program('source/dist.sh'),
      args: [libfabric_loader, libpetalith_fabric],
      suite: 'system',
      timeout: patience * 60)
  endif

  test('linkage', find_program('source/linkage.sh'),
    args: [
      libpetalith,
      executable('linkage', 'source/linkage.c',
        dependencies: cc.find_library('dl', required: false)),
      get_option('b_sanitize'),
      with_arena ? libpetalith_arena : 'none',
      with_fabric ? libpetalith_node : 'none',
      with_petald ? petald : 'none',
    ],
    suite: 'system',
    timeout: patience * 60)
endif

if with_tests and with_petald
  # The members of one ring, and the world of one node.
  trio = static_library('trio',
    'sim/trio.c', 'sim/trio_actor.c', 'sim/trio_check.c', 'sim/voters.c', 'sim/world.c',
    dependencies: [fabric_static_dep, cmocka_dep],
    kwargs: internal)
  lone = static_library('lone', 'unit/fabric/lone.c',
    dependencies: [fabric_static_dep, cmocka_dep],
    kwargs: internal)

  # A cluster of real nodes in virtual time (sim/sim.h). Its disk.c takes the place of two
  # files of the journal, so the linker has to see it first.
  sim_dep = declare_dependency(
    link_whole: static_library('sim',
      'sim/balance.c', 'sim/census.c', 'sim/heal.c', 'sim/shards.c',
      'sim/check.c', 'sim/completions.c', 'sim/device.c', 'sim/disk.c', 'sim/history.c',
      'sim/ledger.c', 'sim/memory.c',
      'sim/node.c', 'sim/operator.c', 'sim/packs.c', 'sim/pause.c', 'sim/programs.c',
      'sim/reader.c', 'sim/registry.c', 'sim/segment.c', 'sim/sim.c', 'sim/slow.c', 'sim/spread.c',
      'sim/ways.c', 'sim/wire.c',
      dependencies: [fabric_static_dep, cmocka_dep],
      kwargs: internal),
    link_args: [
      '-Wl,--wrap=clock_gettime,--wrap=petal_segment_open',
      '-Wl,--wrap=petal_segment_attach_first,--wrap=petal_segment_close',
      '-Wl,--wrap=petal_ring_config_parse',
    ],
    dependencies: [replica_dep, fabric_static_dep, cmocka_dep])
  # Scenes: unit/fabric/NAME_test.c.
  foreach unit : [
    'ahead',
    'backpressure',
    'balancer',
    'brim',
    'completion',
    'damage',
    'deaf',
    'defaults',
    'always',
    'doubts',
    'failback',
    'history',
    'idle',
    'lifecycle',
    'losses',
    'lostdir',
    'out',
    'outage',
    'pacing',
    'passive',
    'replace',
    'reshape',
    'retries',
    'roles',
    'shard',
    'shard_life',
    'shelves',
    'shelves_memory',
    'sim',
    'sizes',
    'sparse',
    'split',
    'standstill',
    'survivor',
    'zones',
  ]
    test(unit,
      executable(unit + '_test', 'unit/fabric' / unit + '_test.c',
        dependencies: sim_dep, kwargs: plain),
      suite: [unit in unit_long ? 'long' : 'unit', 'replica'],
      priority: unit in unit_long ? 240 : 60,
      timeout: patience * (unit in unit_long ? 240 : 60))
  endforeach

  # A provider that lies, as libfabric looks for one, and who asks for it.
  liar = shared_module('liar-fi', 'doubles/liar.c', dependencies: libfabric_dep)
  unit_liar = ['carrier', 'probe', 'router_rdma', 'wire_adapter', 'wire_close']

  # Some providers have no connections, and some of these have no descriptors,
  # so that nobody can sleep.
  wire_rdm = {'rdm': {'PETAL_TEST_PROVIDER': 'tcp;ofi_rxm'}}
  wire_mute = {'mute': {
    'PETAL_TEST_PROVIDER': 'liar',
    'PETAL_LIAR': 'mute',
    'FI_PROVIDER_PATH': meson.current_build_dir(),
  }}
  wire_tls = {
    'tls': {'PETAL_TEST_ENCRYPT': 'yes'},
    'tls_rdm': wire_rdm['rdm'] + {'PETAL_TEST_ENCRYPT': 'yes'},
  }
  unit_ways = {
    'wire': wire_rdm + wire_mute + wire_tls,
    'relay_stream': wire_rdm,
    'wire_process': wire_rdm,
    'wire_stranger': wire_rdm,
    'wire_write': wire_rdm + wire_mute + wire_tls
      + {'swaps': wire_mute['mute'] + {'PETAL_LIAR': 'swaps'}},
  }

  # The registry takes a snapshot much more often here.
  unit_c_args = {
    'registry_outage':
      craft_args + ['-DSNAPSHOT_THRESHOLD=20', '-DSNAPSHOT_TRAILING=5'],
    'registry_crash': craft_args,
    'registry_reserve': craft_args,
    'registry_truncate': craft_args,
  }
  test('network',
    executable('network_test', 'unit/fabric/network_test.c',
      dependencies: [router_static_dep, cmocka_dep], kwargs: plain),
    suite: 'unit',
    priority: 60,
    timeout: patience * 60)
  test('router',
    executable('router_test', 'unit/fabric/router_test.c',
      dependencies: [router_static_dep, cmocka_dep], kwargs: plain),
    suite: 'unit',
    priority: 60,
    timeout: patience * 60)

  foreach folder, units : unit_fabric
    foreach unit, seconds : units
      unit_test = executable(unit + '_test', 'unit' / folder / unit + '_test.c',
        unit == 'registry_outage' ? '../fabric/registry/raft.c' : [],
        c_args: unit_c_args.get(unit, []),
        link_args: unit_link_args.get(unit, []),
        # The linker takes from each archive only what the test does not define itself.
        link_with: [trio, unit in unit_replica ? [lone, replica_static] : [],
          cli_static, daemon_static, sqs_static, front_static, router_static],
        dependencies: [program_dep, fabric_static_dep, cmocka_dep, gnutls_dep, nettle_dep,
          unit in ['client_keys', 'cut', 'native', 'node'] ? front_dep : [],
          cc.find_library('m')],
        kwargs: plain)
      other = []
      if unit in unit_liar
        other += meson.current_build_dir()
      endif
      # The journal works with either engine, and with a trail or without.
      if unit.startswith('journal') and unit != 'journal_engine'
        foreach way, arguments : {
          'posix': ['--engine', 'posix'],
          'trail': '--trail',
        }
          test(unit + '_' + way, unit_test,
            args: arguments,
            suite: 'long',
            priority: seconds,
            timeout: patience * seconds)
        endforeach
      endif
      foreach way, variables : unit_ways.get(unit, {})
        test(unit + '_' + way, unit_test,
          env: variables,
          depends: liar,
          suite: 'long',
          priority: seconds,
          timeout: patience * seconds)
      endforeach
      test(unit, unit_test,
        args: other,
        depends: unit in unit_liar ? [liar] : [],
        suite: [unit in unit_long ? 'long' : 'unit', unit in unit_replica ? 'replica' : []],
        priority: seconds,
        timeout: patience * seconds)
    endforeach
  endforeach

  test('lookup',
    executable('lookup_test', 'unit/fabric/lookup_test.c',
      dependencies: [router_static_dep, cmocka_dep], kwargs: plain),
    suite: 'unit',
    timeout: patience * 60)

  test('router_actors',
    executable('router_actors_test', 'unit/fabric/router_actors_test.c',
      dependencies: [router_static_dep, cmocka_dep], kwargs: plain),
    suite: 'unit',
    priority: 60,
    timeout: patience * 60)
endif

if with_tests and with_bench
  foreach unit, seconds : unit_bench
    test(unit,
      executable(unit + '_test', 'unit/bench' / unit + '_test.c',
        dependencies: [bench_dep, cmocka_dep], kwargs: plain),
      suite: 'unit',
      priority: seconds,
      timeout: patience * seconds)
  endforeach
endif

if with_tests and with_python and get_option('b_sanitize') == 'none'
  subdir('python')
endif

if with_tests and with_petald
  subdir('sim/clients')
endif

# Refuses system calls to a command, as the profile of a container does.
if with_tests
  deny = executable('deny', 'surroundings/deny.c', include_directories: root_inc)
endif

# Each of these runs whole fabrics, in namespaces of its own (apart).
if with_tests and with_petald
  jump = shared_module('jump', 'doubles/jump.c', name_prefix: 'lib',
    include_directories: root_inc, dependencies: cc.find_library('dl'))
  neighbours = shared_module('neighbours', 'doubles/neighbours.c', name_prefix: 'lib')
  hold = shared_module('hold', 'doubles/hold.c', name_prefix: 'lib')
  clients = {}
  foreach name : [
    'churn',
    'clerks',
    'distant',
    'held',
    'lease',
    'outage',
    'register',
    'rude',
    'sender',
    'shards',
    'successor',
    'takeover',
    'users',
  ]
    clients += {name: executable(name, 'system' / name + '.c',
      link_with: name == 'successor' ? bench_succession : [],
      dependencies: [node_dep, threads_dep], kwargs: plain)}
  endforeach
  clients += {'handle': executable('handle', 'system/handle.c',
    dependencies: [client_dep, jansson_dep], kwargs: plain)}
  clients += {'durable': executable('durable_cluster_test', 'unit/actors/durable_test.c',
    dependencies: [client_dep, cmocka_dep], kwargs: plain)}
  clients += {'answers': executable('answers', 'system/answers.c',
    dependencies: client_dep, kwargs: plain)}
  clients += {'actors_http': executable('actors_http', 'system/actors_http.c',
    dependencies: client_dep, kwargs: plain)}
  clients += {'native': executable('native', 'system/native.c',
    dependencies: front_dep, kwargs: plain)}
  clients += {'in_place': executable('in_place', 'system/in_place.c',
    dependencies: client_dep, kwargs: plain)}
  clients += {'polling': executable('polling', 'system/polling.c',
    dependencies: client_dep, kwargs: plain)}
  examples = {}
  foreach name, title : examples_node
    if title not in examples
      examples += {title: executable('example-' + title,
        'examples' / title + '.c',
        dependencies: [client_dep, node_dep, threads_dep])}
    endif
  endforeach
  slow_disk = shared_module('slow', 'doubles/slow.c', name_prefix: 'lib',
    dependencies: cc.find_library('dl'))
  foreach name, seconds : system_tests
    example = []
    if name in examples_node
      example += examples[examples_node[name]]
    endif
    foreach client : clients_node.get(name, [])
      example += clients[client]
    endforeach
    if name in ['adapter', 'carriers', 'probe', 'tight']
      example += liar
    endif
    if name == 'rules'
      example += [examples_alone['15-processes'],
        executable('damaged_group', 'system/damaged_group.c',
          dependencies: [libpetalith_dep, threads_dep])]
    endif
    if name in ['doctor', 'engine']
      example += deny
    endif
    # petal runs it for the price list.
    uses = []
    if name == 'demo' and with_bench
      uses += bench_rpc
    endif
    if name in ['demo_slow_node', 'full', 'misfits', 'waits']
      example += jump
    endif
    if name in ['demo_failover', 'demo_slow_node']
      example += hold
    endif
    if name in ['flushed', 'former', 'handover', 'hung', 'replace', 'restored']
      example += slow_disk
    endif
    if name == 'invariant'
      example += shared_module('twice', 'doubles/twice.c', name_prefix: 'lib',
        include_directories: root_inc, dependencies: cc.find_library('dl'))
    endif
    if name == 'sealed'
      example += shared_module('sized', 'doubles/sized.c', name_prefix: '',
        dependencies: libpetalith_dep)
    endif
    if name == 'pipeline'
      example += shared_module('words', 'examples/words.c', name_prefix: '',
        dependencies: libpetalith_dep)
    endif
    foreach ending, variables : system_ways.get(name, {'-system': {}})
      if name == 'actors_http' and with_python and sanitize == 'none'
        variables += {'PYTHONPATH': python_path, 'PETAL_TEST_PYTHON': python.full_path()}
      endif
      test(name + ending, find_program('apart'),
        args: [files('system' / name + '.sh'), petal, example],
        env: variables,
        depends: [product, uses],
        suite: name in system_long or ending == '-network' ? 'long' : 'system',
        is_parallel: name != 'ring_pages', # it takes all free huge pages
        priority: seconds,
        timeout: patience * seconds)
    endforeach
  endforeach

  test('sqs-long', find_program('apart'),
    args: [files('system/abreast', 'system/sqs.sh'), petal, '--',
      'actions https native interrupted expiry journal', 'patience other_hosts outage'],
    depends: [petald, libpetalith_client],
    suite: 'long',
    priority: 300,
    timeout: patience * 300)
endif

# Channels through routers, and queue clients through failures and upgrades.
if with_tests and with_petald
  channel_behaviour = executable('channel_behaviour', 'system/channel_behaviour.c',
    dependencies: [libpetalith_dep, cmocka_dep], kwargs: plain)
  test('compat-5-beside', find_program('apart'),
    args: [files('compat/beside.py'), party, petal_router,
      executable('actors_compat', 'compat/actors.c', dependencies: libpetalith_dep)],
    suite: 'install',
    priority: 300,
    timeout: patience * 300)
  test('beside-system', find_program('apart'),
    args: [files('system/beside.sh'), petal,
           executable('beside', 'system/beside.c', dependencies: client_dep)],
    depends: petald,
    suite: 'long',
    priority: 300,
    timeout: patience * 300)
  busy_workers = executable('busy_workers', 'system/busy_workers.c',
    dependencies: [client_dep, sodium_dep])
  foreach name, arguments : {
    'busy_workers-system': [files('system/handle.sh'), petal, examples['28-queue'], busy_workers],
    'channel_behaviour-system':
      [files('system/channel_behaviour.sh'), channel_behaviour, petal_router],
    'secrets-compat': [files('compat/secrets.sh'), petal],
  }
    test(name, find_program('apart'),
      args: arguments,
      depends: [petal, petald, petal_front],
      suite: 'long',
      priority: 300,
      timeout: patience * 300)
  endforeach

  if sanitize == 'none' and with_python
    foreach ending, variables : {'': {}, '-network': by_network}
      test('compat-5-rolling' + ending, find_program('apart'),
        args: [python.full_path(), files('compat/rolling.py'), petal],
        env: variables,
        depends: [petald, petal_front, python_module, python_queues, python_actors],
        suite: 'install',
        priority: 600,
        timeout: patience * 900)
    endforeach
  endif
endif

if with_tests and with_petald and with_python and sanitize == 'none'
  foreach name : ['backups', 'history', 'levels', 'queue_life', 'ring_delete', 'shard_backups',
                  'shard_life', 'shard_sends', 'shard_status', 'spill', 'split', 'sqs_sealed']
    foreach ending, variables : system_ways.get(name, {'-system': {}})
      test(name + ending, find_program('apart'),
        args: [files('system' / name + '.sh'), petal, python.full_path()]
          + (name in ['levels', 'split'] ? [slow_disk] : []),
        env: variables + {'PYTHONPATH': python_path},
        depends: [petald, python_module, python_queues],
        suite: name in system_long ? 'long' : 'system',
        priority: 300,
        timeout: patience * 300)
    endforeach
  endforeach

  test('shard_routes-system', find_program('apart'),
    args: [files('system/shard_routes.sh'), petal, python.full_path(),
           executable('shard_routes', 'system/shard_routes.c',
             dependencies: [client_static_dep, jansson_dep, sodium_dep])],
    depends: petald,
    suite: 'long',
    priority: 300,
    timeout: patience * 300)

  foreach name : ['disasters', 'frozen', 'power']
    test('spill-' + name, find_program('apart'),
      args: [files('system/spill.sh'), petal, python.full_path(), name],
      env: {'PYTHONPATH': python_path},
      depends: [petald, python_module, python_queues],
      suite: 'long',
      priority: 300,
      timeout: patience * 300)
  endforeach

  run_actors = [python.full_path(), '-B', files('system/run_actors.py'), petal]
  foreach name, command : {
    'run_actors-system': [run_actors, 'Run'],
    'run_actors-hangs': [run_actors, 'Hangs'],
    'actor_repair-system': [python.full_path(), '-B', files('system/actor_repair.py'), petal,
      'Repair'],
    'actor_repair-shards': [python.full_path(), '-B', files('system/actor_repair.py'), petal,
      'Sharded'],
    'shard_actors-system': [python.full_path(), '-B', files('system/shard_actors.py'), petal],
    'shard_workers-system': [python.full_path(), '-B', files('system/shard_workers.py'), petal],
    'order_service-system': [python.full_path(), '-B', files('system/order_service.py'), petal,
      '1000'],
    'bank-example': [files('examples/bank.sh'), petal],
  }
    test(name, find_program('apart'),
      args: command,
      env: {'PYTHONPATH': python_path},
      depends: [petald, python_module, python_queues, python_actors],
      suite: name == 'bank-example' ? 'system' : 'long',
      priority: 300,
      timeout: patience * 300)
  endforeach

  foreach name, cases : {
    'sizes': [],
    'sizes-budget': ['budget', 'pages', 'failback'],
    'sizes-idle': ['idle'],
  }
    test(name + '-system', find_program('apart'),
      args: [files('system/sizes.sh'), petal, python.full_path(), cases],
      env: {'PYTHONPATH': python_path},
      depends: [petald, python_module, python_queues],
      suite: name == 'sizes-budget' ? 'system' : 'long',
      priority: 300,
      timeout: patience * 300)
  endforeach

  test('states-system', find_program('apart'),
    args: [files('system/states.sh'), petal,
           executable('states', 'system/states.c',
             dependencies: [client_static_dep, jansson_dep],
             link_args: ['-Wl,--wrap=petal_ring_lease,--wrap=petal_ring_extend',
                         '-Wl,--wrap=petal_ring_note'])],
    depends: petald,
    suite: 'long',
    priority: 300,
    timeout: patience * 300)

  standby = executable('standby', 'system/standby.c', dependencies: client_dep)
  foreach subject : ['Creation', 'Sealing', 'Taking', 'Ownership']
    test('client-' + subject.to_lower(), find_program('apart'),
      args: [files('system/client_features.sh'), petal, standby, python.full_path(), subject],
      env: {'PYTHONPATH': python_path},
      suite: subject in ['Taking', 'Ownership'] ? 'long' : 'system',
      priority: 300,
      timeout: patience * 300)
  endforeach

  test('front-faults', python,
    args: ['-B', files('system/front_faults.py'), petal],
    env: {'PETAL_SPILL': 'off'},
    depends: [petald, petal_front, petal_certificate, python_module, python_queues],
    suite: 'long',
    priority: 300,
    timeout: patience * 300)

  if microhttpd_dep.found()
    foreach number, script : {
      '1': files('compat/stored.sh'),
      '2': files('compat/stored-2.sh'),
      '3': [files('compat/killed.sh'), '3'],
    }
      test('compat-' + number + '-rough', find_program('apart'),
        args: [files('compat/rough.sh'), script, petal, python.full_path()],
        env: {'PYTHONPATH': python_path},
        suite: 'install',
        timeout: patience * 300)
    endforeach
    foreach number : ['3', '4']
      test('compat-' + number + '-stored', find_program('apart'),
        args: [files('compat/killed.sh'), number, petal, python.full_path()],
        env: {'PYTHONPATH': python_path},
        suite: 'install',
        timeout: patience * 300)
    endforeach
  endif
endif

if with_tests
  subdir('proofs')
endif
