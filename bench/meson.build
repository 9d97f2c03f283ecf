# To add a program, add a line. One program answers one question; what they
# share is how two processes are paired, timed, counted and printed.
bench_support_sources = files(
  'method/contest.c',
  'method/contest_rows.c',
  'method/duplex.c',
  'method/flow.c',
  'method/flow_leg.c',
  'method/homes.c',
  'method/limit.c',
  'method/quota.c',
  'method/machine.c',
  'method/median.c',
  'method/nest.c',
  'method/note.c',
  'method/options.c',
  'method/pair.c',
  'method/ratios.c',
  'method/row.c',
  'method/scaling.c',
  'method/talk.c',
  'method/usl.c',
  'peers/duplex_kernel.c',
  'peers/erl.c',
  'duplex_spsc.c',
  'method/delay.c',
)

# Without the fabric, there is no archive of petal that has these.
bench_cli_sources = files(
  '../fabric/cli/report/headline.c',
  '../fabric/cli/report/table.c',
  '../fabric/cli/report/topic.c',
  '../fabric/program/begin.c',
)

# For the programs that start nodes.
bench_cluster_sources = files(
  'cells.c',
  'method/callgrind.c',
  'method/tally.c',
  'method/trial.c',
  'method/trio.c',
  'porch.c',
  'queue_front.c',
  'replicate_client.c',
  'replicate_petal.c',
)

# Beside failover, tests of failovers have it.
if with_fabric
  bench_succession = static_library('petalith-bench-succession', 'succession.c',
    dependencies: node_deps,
    kwargs: internal)
endif

# Those that measure beside the rings of Concurrency Kit and DPDK.
bench_ck_sources = files('peers/fanin_ck.c', 'peers/stream_ck.c')
bench_rte_sources = files('peers/channel_rte.c', 'peers/fanin_rte.c', 'peers/stream_rte.c')

# Transports beside which rtt measures: a file each, and the library it needs.
bench_peer_libraries = {
  'ofi': 'libfabric',
  'ucx': 'ucx',
  'zmq': 'libzmq',
}

# A subproject is there for its libraries.
bench = get_option('bench').disable_auto_if(meson.is_subproject())
with_bench = not bench.disabled()
with_grpc = false

# Libraries of others are used where they are found, unless the option says no.
peers = get_option('peers')
peers_wanted = peers.disabled() ? peers : false

bench_install = {
  'install': true,
  'install_dir': get_option('libexecdir') / 'petalith',
  'install_rpath': libexec_rpath,
}

if with_bench
  commit_h = vcs_tag(
    command: ['git', 'describe', '--always', '--dirty=+'],
    input: 'method/commit.h.in',
    output: 'commit.h',
    fallback: meson.project_version())

  bench_peer_sources = files('peers/peers.c')
  bench_peer_deps = []
  foreach peer, library : bench_peer_libraries
    peer_dep = dependency(library, required: peers_wanted)
    if not peer_dep.found()
      peer_dep = cc.find_library(library, required: peers_wanted)
    endif
    if peer_dep.found()
      bench_peer_sources += files('peers/duplex_' + peer + '.c')
      bench_peer_deps += peer_dep
    endif
  endforeach

  # And those whose libraries are C++.
  fanin_sources = files('fanin.c', 'peers/fanin_erl.c')
  savina_sources = files('actors.c', 'savina_bare.c', 'peers/savina_erl.c', 'savina_petal.c')
  caf_dep = dependency('', required: false)
  grpc_dep = dependency('', required: false)
  # Packages are built without the other peers, but with gRPC.
  if peers.disabled() and bench.enabled() and add_languages('cpp', native: false, required: false)
    grpc_dep = dependency('grpc++', required: false)
    with_grpc = grpc_dep.found()
  endif
  if not peers.disabled() and add_languages('cpp', native: false, required: bench)
    grpc_dep = dependency('grpc++', required: bench)
    with_grpc = grpc_dep.found()
    iceoryx_dep = dependency('iceoryx_posh',
      method: 'cmake',
      modules: ['iceoryx_posh::iceoryx_posh'],
      include_type: 'system',
      required: false)
    if iceoryx_dep.found()
      bench_peer_sources += files('peers/duplex_iceoryx.cc')
      bench_peer_deps += iceoryx_dep
    endif
    # Headers are not asked for: meson would remember for ever that they were not
    # there. Debian has them in the same package.
    caf_dep = meson.get_compiler('cpp').find_library('caf_core',
      required: false)
    if caf_dep.found()
      fanin_sources += files('peers/fanin_caf.cc')
      savina_sources += files('peers/savina_caf.cc')
    endif
  endif

  if with_grpc
    # A package must run without the compiler's libstdc++: see fabric/packaging/README.md.
    is_static = peers.disabled() and not get_option('dist')
    grpc_dep = declare_dependency(dependencies: grpc_dep,
      # Debian's Abseil includes <ciso646>, which C++20 has removed. The assertions of libstdc++
      # would slow the peer down, and put the compiler's folder into the programs.
      compile_args: ['-Wno-cpp', '-U_GLIBCXX_ASSERTIONS', '-D_GLIBCXX_NO_ASSERTIONS'],
      link_args: is_static ? ['-static-libstdc++', '-Wl,--exclude-libs,libstdc++.a'] : [])
  endif

  bench_support = static_library('petalith-bench',
    bench_support_sources,
    with_fabric ? 'method/steady.c' : bench_cli_sources,
    commit_h,
    include_directories: root_inc,
    dependencies: [jansson_dep, sodium_dep],
    build_by_default: false)

  bench_dep = declare_dependency(
    link_with: bench_support,
    dependencies: [with_fabric ? [cli_dep, node_dep] : libpetalith_dep, threads_dep,
      cc.find_library('m')])

  if with_fabric
    bench_cluster_dep = declare_dependency(
      link_with: static_library('petalith-bench-cluster',
        bench_cluster_sources,
        dependencies: [node_deps, gnutls_dep, nettle_dep],
        link_with: front_static,
        kwargs: internal),
      dependencies: [bench_dep, client_dep, gnutls_dep, net_dep, nettle_dep])
  endif

  # Rings of other people that are compiled into the caller: ck_ring is headers
  # only, and of DPDK nothing but its ring is linked.
  ck_dep = dependency('ck', required: peers_wanted, include_type: 'system')
  dpdk_dep = dependency('libdpdk', required: peers_wanted, include_type: 'system')
  rte_ring_deps = [
    cc.find_library('rte_ring', required: peers_wanted),
    cc.find_library('rte_eal', required: peers_wanted),
  ]
  with_ck = ck_dep.found()
  with_rte = dpdk_dep.found() and rte_ring_deps[0].found() and rte_ring_deps[1].found()
  if with_rte
    rte_ring_deps += dpdk_dep.partial_dependency(compile_args: true, includes: true)
  else
    rte_ring_deps = []
  endif

  bench_ck = static_library('petalith-bench-ck',
    bench_ck_sources,
    c_args: with_ck
      ? ['-DPETAL_WITH_CK=1', '-DPETAL_CK_VERSION="' + ck_dep.version() + '"']
      : ['-DPETAL_WITH_CK=0'],
    include_directories: root_inc,
    dependencies: with_ck ? ck_dep.partial_dependency(compile_args: true, includes: true) : [],
    build_by_default: false)

  # DPDK's headers cast as they like.
  bench_rte = static_library('petalith-bench-rte',
    bench_rte_sources,
    c_args: (with_rte
      ? ['-DPETAL_WITH_RTE=1', '-DALLOW_EXPERIMENTAL_API',
         '-DPETAL_RTE_VERSION="' + dpdk_dep.version() + '"']
      : ['-DPETAL_WITH_RTE=0']) + cc.get_supported_arguments('-Wno-cast-align', '-Wno-pedantic'),
    include_directories: root_inc,
    dependencies: rte_ring_deps,
    build_by_default: false)

  bench_rings_dep = declare_dependency(
    link_with: [bench_ck, bench_rte],
    dependencies: [rte_ring_deps, bench_dep])

  # Erlang is a program of its own, and looked for when it runs.
  executable('fanin', fanin_sources,
    dependencies: [bench_rings_dep, caf_dep], kwargs: bench_install)

  executable('actors', savina_sources,
    dependencies: [bench_dep, caf_dep, cc.find_library('m')], kwargs: bench_install)

  executable('reach', 'reach.c', dependencies: bench_dep, kwargs: bench_install)

  # README.md says how to run it under valgrind.
  executable('misses', 'misses.c', dependencies: libpetalith_dep)

  foreach name : ['loan', 'wake']
    executable(name, name + '.c', dependencies: bench_dep, kwargs: bench_install)
  endforeach

  bench_grpc_dep = declare_dependency(
    link_with: static_library('petalith-bench-grpc',
      with_grpc ? 'peers/peers_grpc.cc' : 'peers/peers_grpc_absent.c',
      include_directories: root_inc,
      dependencies: grpc_dep,
      build_by_default: false),
    dependencies: grpc_dep)

  # `petal demo` runs it for its price list.
  bench_rpc = executable('rpc', 'rpc.c', 'rpc_channel.c',
    dependencies: [bench_grpc_dep, bench_dep], kwargs: bench_install)

  # Other people's transports, each where its library is: rtt says of the rest
  # which package they come from.
  bench_peers_lib = static_library('petalith-bench-peers',
    bench_peer_sources,
    include_directories: root_inc,
    dependencies: bench_peer_deps,
    build_by_default: false)
  bench_peers_dep = declare_dependency(
    link_whole: bench_peers_lib,
    dependencies: bench_peer_deps + [bench_grpc_dep, bench_dep])

  executable('stream', 'stream.c', 'peers/stream_ipc.c',
    dependencies: [bench_rings_dep, bench_peers_dep], kwargs: bench_install)

  if with_grpc
    executable('rpc_grpc', 'rpc_grpc.c',
      dependencies: [bench_grpc_dep, bench_dep], kwargs: bench_install)
  endif

  # Without its library, a row of Redis or NATS says what is missing.
  # Packages have both, as they have gRPC.
  servers_wanted = bench.enabled() ? false : peers_wanted
  hiredis_dep = dependency('hiredis', required: servers_wanted, include_type: 'system')
  libnats_dep = dependency('libnats', required: servers_wanted, include_type: 'system')
  bench_servers = {}
  foreach peer, library : {'redis': hiredis_dep, 'nats': libnats_dep}
    bench_servers += {peer: declare_dependency(
      link_with: static_library('petalith-bench-' + peer,
        library.found()
          ? [f'peers/@peer@.c', f'peers/queue_@peer@.c', f'peers/replicate_@peer@.c',
             {'nats': 'peers/backlog_nats.c'}.get(peer, [])]
          : f'peers/@peer@_absent.c',
        include_directories: root_inc,
        dependencies: [library, gnutls_dep],
        build_by_default: false),
      dependencies: library)}
  endforeach
  redis_dep = bench_servers['redis']
  nats_dep = bench_servers['nats']

  if with_fabric
    zmq_dep = dependency('libzmq', required: peers_wanted)
    bench_remote_deps = [bench_dep, client_dep, router_dep, libfabric_dep, sodium_dep, gnutls_dep,
      grpc_dep]
    bench_remote = static_library('petalith-bench-remote',
      'remote/caller.c',
      'remote/client.c',
      'remote/line.c',
      'remote/listener.c',
      'remote/side.c',
      'remote/way_channel.c',
      grpc_dep.found() ? 'remote/way_grpc.cc' : 'remote/way_grpc_absent.c',
      'remote/way_ofi.c',
      'remote/way_perftest.c',
      'remote/way_ring.c',
      'remote/way_router.c',
      'remote/way_tcp.c',
      dependencies: bench_remote_deps,
      build_by_default: false)
    executable('far_loan', 'far_loan.c', dependencies: [bench_dep, router_dep],
      kwargs: bench_install)
    bench_rpc_hosts = executable('rpc_hosts', 'rpc_hosts.c', link_with: bench_remote,
      dependencies: bench_remote_deps, kwargs: bench_install)
    executable('hosts',
      'hosts.c',
      'remote/way_erlang.c',
      libnats_dep.found() ? 'remote/way_nats.c' : 'remote/way_nats_absent.c',
      zmq_dep.found() ? 'remote/way_zmq.c' : 'remote/way_zmq_absent.c',
      link_with: bench_remote,
      dependencies: [nats_dep, bench_remote_deps, zmq_dep], kwargs: bench_install)
  endif

  # Without the library, a row of RabbitMQ says that it is missing.
  rabbit_dep = dependency('librabbitmq', required: peers_wanted, include_type: 'system')
  bench_rabbit = static_library('petalith-bench-rabbit',
    rabbit_dep.found() ? 'peers/rabbit.c' : 'peers/rabbit_absent.c',
    include_directories: root_inc,
    dependencies: rabbit_dep,
    build_by_default: false)
  replicate_rabbit = rabbit_dep.found() ? files('peers/replicate_rabbit.c') : []
  queue_rabbit = rabbit_dep.found() ? files('peers/queue_rabbit.c') : []

  # These start petald.
  if with_fabric
    # The floor of replication is libfabric's own.
    star_dep = declare_dependency(
      link_with: static_library('petalith-bench-star',
        'replicate_star.c',
        with_uring ? 'replicate_keeper.c' : 'replicate_keeper_absent.c',
        dependencies: [node_deps, libfabric_dep, uring_dep],
        kwargs: internal),
      dependencies: [libfabric_dep, uring_dep])
    executable('replicate',
      replicate_rabbit,
      'replicate.c',
      'replicate_device.c',
      link_with: bench_rabbit,
      dependencies: [redis_dep, nats_dep, bench_cluster_dep, star_dep, rabbit_dep],
      kwargs: bench_install)

    bench_queue = executable('queue',
      queue_rabbit,
      'queue.c',
      'queue_petal.c',
      link_with: bench_rabbit,
      dependencies: [redis_dep, nats_dep, bench_cluster_dep, rabbit_dep], kwargs: bench_install)

    bench_fronts = []
    foreach name, sources : {
      'bank': [],
      'bindings': [],
      'front': [],
      'crowd': [],
      'levels': [],
      'log': [],
      'calls': [],
      'costs': [],
      'spread': [],
      'nodes': [],
      'backlog': ['backlog_depth.c', 'backlog_history.c', 'backlog_petal.c', 'backlog_retries.c',
        rabbit_dep.found() ? 'peers/backlog_rabbit.c' : []],
      'mirror': [],
      'python': [],
      'sqs': rabbit_dep.found() ? 'peers/sqs_rabbit.c' : [],
    }
      bench_fronts += executable(name, name + '.c', sources,
        c_args: rabbit_dep.found() ? '-DWITH_RABBIT' : [],
        link_with: [bench_rabbit, sqs_static],
        dependencies: [{'backlog': nats_dep, 'front': [nats_dep, redis_dep],
          'python': redis_dep, 'spread': [nats_dep, redis_dep]}.get(name, []), bench_cluster_dep,
          rabbit_dep],
        kwargs: bench_install)
    endforeach
    foreach script : ['bank_caller.py', 'bindings.py', 'python.py']
      fs.copyfile(script, install: true, install_dir: bench_install['install_dir'])
    endforeach

    executable('mirror-month', 'mirror_month.c', dependencies: [cli_dep, client_dep, node_dep])

    succession_dep = declare_dependency(link_with: bench_succession)
    foreach name, uses : {
      'distance': star_dep,
      'encrypt': [],
      'failover': succession_dep,
      'idle': succession_dep,
      'ladder': [],
      'puts': [star_dep, bench_grpc_dep, declare_dependency(sources: 'replicate_gate.c')],
      'many': [],
      'polls': [redis_dep, star_dep],
      'takeover': [sodium_dep, declare_dependency(link_with: core_static)],
      'turns': redis_dep,
    }
      executable(name, name + '.c', dependencies: [bench_cluster_dep, uses], kwargs: bench_install)
    endforeach

    if cc.has_header('valgrind/callgrind.h') and get_option('b_sanitize') == 'none'
      bench_fronts += shared_module('callgrind-probe', 'method/callgrind_probe.c',
        name_prefix: '',
        include_directories: root_inc,
        dependencies: [dl_dep, threads_dep],
        kwargs: bench_install)
    endif

    bench_exec = executable('exec', 'exec.c', 'exec_cases.c', 'exec_lean.c', 'exec_leg.c',
      c_args: program_args,
      dependencies: bench_dep, kwargs: bench_install)
  endif

  # Debian has no Aeron, so even -Dpeers=enabled does not require it.
  aeron_prefix = get_option('aeron')
  aeron_dirs = []
  aeron_args = []
  aeron_install = bench_install
  if aeron_prefix != ''
    aeron_dirs = [aeron_prefix / 'lib', aeron_prefix / 'lib64']
    aeron_args = ['-isystem' + aeron_prefix / 'include']
    aeron_install += {'install_rpath': ':'.join([libexec_rpath] + aeron_dirs).strip(':')}
  endif
  aeron_deps = [
    cc.find_library('aeron_driver', has_headers: ['aeron/aeronc.h', 'aeronmd/aeronmd.h'],
      dirs: aeron_dirs, header_args: aeron_args, required: aeron_prefix != ''),
    cc.find_library('aeron', dirs: aeron_dirs, required: false),
    declare_dependency(compile_args: aeron_args),
  ]
  with_aeron = aeron_deps[0].found() and not peers.disabled()

  # A sanitizer has its own malloc(), so the program cannot count allocations then.
  bench_channel = executable('channel',
    'channel.c',
    'channel_bystanders.c',
    'channel_count.c',
    'channel_leg.c',
    'channel_load_bare.c',
    'channel_load_petal.c',
    'channel_open.c',
    'channel_program.c',
    'channel_stream.c',
    'channel_trip.c',
    'peers/channel_aeron.c',
    get_option('b_sanitize') == 'none' and cc.has_function('__libc_malloc')
      ? 'method/allocations.c' : 'method/allocations_absent.c',
    c_args: '-DPETAL_WITH_AERON=' + (with_aeron ? '1' : '0'),
    dependencies: [bench_rings_dep, with_aeron ? aeron_deps : []], kwargs: aeron_install)
  import('fs').copyfile('channel.py', install: true, install_dir: bench_install['install_dir'])

  executable('load', 'load.c', dependencies: bench_dep, kwargs: bench_install)

  bench_rtt = executable('rtt', 'rtt.c', 'rtt_play.c',
    dependencies: bench_peers_dep, kwargs: bench_install)

  # The legs of the bindings. Like peers, they depend on what this machine has installed.
  if not peers.disabled() and add_languages('cpp', native: false, required: false)
    executable('channel-cxx', 'channel_cxx.cc',
      dependencies: libpetalith_cpp_dep, kwargs: bench_install)
    if with_fabric
      executable('bindings-cxx', 'bindings_cxx.cc',
        dependencies: client_cpp_dep, kwargs: bench_install)
    endif
  endif
  if not peers.disabled() and with_rust
    custom_target('channel-rust',
      input: 'channel_rust.rs',
      output: 'channel-rust',
      command: [rust_program, '-Copt-level=3'],
      env: {'RUSTC_VERSION': 'rustc ' + rustc_says[1]},
      depend_files: rust_sources,
      install: true,
      install_dir: bench_install['install_dir'])
    # It is linked with the libraries of this build, so it is not installed.
    if with_fabric
      custom_target('bindings-rust',
        input: 'bindings_rust.rs',
        output: 'bindings-rust',
        command: [rust_client_program, '-Copt-level=3'],
        depends: libpetalith_client,
        depend_files: rust_sources,
        build_by_default: true)
    endif
  endif
endif
