# The journal has two engines and chooses one when it is opened. The proofs link
# one of their own, hence the list of what all have in common.
journal_sources = files(
  'journal/bases.c',
  'journal/batch.c',
  'journal/file.c',
  'journal/journal.c',
  'journal/pass.c',
  'journal/pool.c',
  'journal/replay.c',
  'journal/space.c',
  'journal/stall.c',
  'journal/superblock.c',
  'journal/trail.c',
)
journal_engines = files(
  'journal/engine.c',
  'journal/posix.c',
  with_uring ? 'journal/uring.c' : 'journal/no_uring.c',
)

# What a process needs that uses its host's node. Of libfabric it needs nothing,
# which takes 0.2 s to load where it brings Debian's PSM along.
node_sources = files(
  'auth/keyring.c',
  'auth/roster.c',
  'auth/seal.c',
  'config/config.c',
  'config/host.c',
  'config/local.c',
  'config/quote.c',
  'config/replace.c',
  'config/ring_config.c',
  'config/settings.c',
  'config/turn.c',
  'config/votes.c',
  'protocol/log.c',
  'protocol/room.c',
  'protocol/txn.c',
  'ring/control.c',
  'ring/copies.c',
  'ring/fate.c',
  'ring/held.c',
  'ring/look.c',
  'ring/name.c',
  'ring/node.c',
  'ring/remote.c',
  'ring/remote_line.c',
  'ring/ring.c',
  'ring/secret.c',
  'ring/sender.c',
  'ring/take.c',
  'ring/verify.c',
)

node_headers = files(
  'config.h',
  'log.h',
  'node.h',
  'ring.h',
  'ring_config.h',
  'seal.h',
  'secret.h',
  'sender.h',
  'sessions.h',
  'settings.h',
  'txn.h',
)

node_deps = [inih_dep, jansson_dep, sodium_dep, threads_dep]

node_static = static_library('petalith-node-core',
  node_sources,
  include_directories: root_inc,
  dependencies: node_deps,
  pic: true,
  build_by_default: false)

libpetalith_node = shared_library('petalith-node',
  link_whole: node_static,
  link_with: libpetalith,
  include_directories: root_inc,
  dependencies: node_deps,
  link_args: exports,
  link_depends: exports_file,
  version: soversion,
  soversion: soversion,
  install_rpath: lib_rpath,
  install: true)

node_dep = declare_dependency(
  link_with: [libpetalith_node, libpetalith],
  include_directories: root_inc,
  dependencies: node_deps)

fabric_sources = journal_sources + journal_engines + files(
  'config/names.c',
  'daemon/keeper.c',
  'daemon/promise_file.c',
  'probe/answer.c',
  'probe/ask.c',
  'probe/probe.c',
  'protocol/aside.c',
  'protocol/backup.c',
  'protocol/dedup.c',
  'protocol/failover.c',
  'protocol/holds.c',
  'protocol/known.c',
  'protocol/memo.c',
  'protocol/mend.c',
  'protocol/past.c',
  'protocol/primary.c',
  'protocol/primary_aside.c',
  'protocol/primary_carry.c',
  'protocol/primary_compact.c',
  'protocol/primary_dedup.c',
  'protocol/primary_dispatch.c',
  'protocol/primary_holds.c',
  'protocol/primary_ids.c',
  'protocol/primary_known.c',
  'protocol/primary_lapse.c',
  'protocol/primary_members.c',
  'protocol/primary_memo.c',
  'protocol/primary_queues.c',
  'protocol/primary_recover.c',
  'protocol/primary_room.c',
  'protocol/primary_stamps.c',
  'protocol/primary_tenants.c',
  'protocol/quota.c',
  'protocol/recovery.c',
  'protocol/runs.c',
  'protocol/sessions.c',
  'protocol/shrink.c',
  'protocol/size.c',
  'protocol/times.c',
  'replica/promise.c',
  'router/rdma.c',
  'router/tunnel.c',
  'wire/gate.c',
  'wire/nameless.c',
  'wire/ofi.c',
  'wire/ofi_cm.c',
  'wire/ofi_door.c',
  'wire/ofi_io.c',
  'wire/ofi_knock.c',
  'wire/ofi_look.c',
  'wire/ofi_rdm.c',
  'wire/ofi_rdm_io.c',
)

fabric_headers = files(
  'journal.h',
  'probe.h',
  'wire.h',
)

# Only the registry calls C-Raft, and only petald has a registry.
registry_sources = files(
  'registry/ask.c',
  'registry/fsm.c',
  'registry/generation.c',
  'registry/identity.c',
  'registry/join.c',
  'registry/linger.c',
  'registry/match.c',
  'registry/nodes.c',
  'registry/queues.c',
  'registry/raft.c',
  'registry/registry.c',
  'registry/segment.c',
  'registry/store.c',
  'registry/thread.c',
  'registry/ticks.c',
  'registry/transport.c',
  'registry/truncate.c',
)

# What this C-Raft can do: registry/craft.h.
craft_args = []
if with_petald
  fabric_sources += registry_sources
  fabric_headers += files('registry.h')
  foreach name, has : {
    'SHORT_NAMES': cc.has_header_symbol('raft.h', 'RAFT_APPEND_ENTRIES',
      dependencies: raft_dep),
    'KEEPS_TO_RAFT': cc.has_member('struct raft_uv_transport', 'version',
      prefix: '#include <raft.h>\n#include <raft/uv.h>', dependencies: raft_dep),
    'SAYS_VERSIONS': cc.has_member('struct raft_append_entries_result', 'version',
      prefix: '#include <raft.h>', dependencies: raft_dep),
    'MINDS_ROOM': cc.has_header_symbol('raft.h', 'raft_set_capacity_threshold',
      dependencies: raft_dep),
  }
    if has
      craft_args += '-DCRAFT_' + name
    endif
  endforeach
endif

fabric_deps = node_deps + [libfabric_dep, raft_dep, uring_dep, uv_dep]

fabric_static = static_library('petalith-fabric-core',
  fabric_sources,
  c_args: craft_args,
  include_directories: root_inc,
  dependencies: fabric_deps,
  pic: true,
  build_by_default: false)

libpetalith_fabric = shared_library('petalith-fabric',
  link_whole: fabric_static,
  link_with: [libpetalith_node, libpetalith],
  include_directories: root_inc,
  dependencies: fabric_deps,
  link_args: exports,
  link_depends: exports_file,
  version: soversion,
  soversion: soversion,
  install_rpath: lib_rpath,
  install: true)

fabric_dep = declare_dependency(
  link_with: [libpetalith_fabric, libpetalith_node, libpetalith],
  include_directories: root_inc,
  dependencies: fabric_deps)

fabric_static_dep = declare_dependency(
  link_with: [fabric_static, node_static, core_static],
  include_directories: root_inc,
  dependencies: fabric_deps)

install_headers(node_headers + fabric_headers, subdir: 'petalith' / 'fabric')

pkgconfig.generate(libpetalith_node,
  name: 'petalith-node',
  filebase: 'petalith-node',
  description: 'Durable rings, kept three times, for processes beside a petald',
  # Its answers are json_t.
  requires: [libpetalith, 'jansson'],
  subdirs: 'petalith')

pkgconfig.generate(libpetalith_fabric,
  name: 'petalith-fabric',
  filebase: 'petalith-fabric',
  description: 'What petald is made of, on libfabric and io_uring',
  requires: libpetalith_node,
  subdirs: 'petalith')

meson.override_dependency('petalith-node', node_dep)
meson.override_dependency('petalith-fabric', fabric_dep)

client_headers = files('client.h')
subdir('client')
subdir('router')

# petal looks for petald beside itself and for other programs here.
program_args = [
  '-DPETAL_VERSION="@0@"'.format(meson.project_version()),
  '-DPETAL_LIBEXEC_DIR="@0@"'.format(
    get_option('prefix') / get_option('libexecdir') / 'petalith'),
]

subdir('sqs')
subdir('front')

# The node without a world. Its users add fabric_dep or fabric_static_dep, which have promise.c.
replica_sources = files(
  'replica/about.c',
  'replica/awake.c',
  'replica/changes.c',
  'replica/check.c',
  'replica/clients.c',
  'replica/disks.c',
  'replica/doubts.c',
  'replica/doze.c',
  'replica/end.c',
  'replica/enrol.c',
  'replica/epochs.c',
  'replica/failover.c',
  'replica/former.c',
  'replica/had.c',
  'replica/hang.c',
  'replica/idle.c',
  'replica/import.c',
  'replica/intake.c',
  'replica/join.c',
  'replica/keep.c',
  'replica/lineage.c',
  'replica/loss.c',
  'replica/marks.c',
  'replica/memos.c',
  'replica/mend.c',
  'replica/messages.c',
  'replica/news.c',
  'replica/nodes.c',
  'replica/opens.c',
  'replica/out.c',
  'replica/peers.c',
  'replica/place.c',
  'replica/ports.c',
  'replica/propose.c',
  'replica/proxy.c',
  'replica/queues.c',
  'replica/quota.c',
  'replica/recover.c',
  'replica/rejoin.c',
  'replica/replace.c',
  'replica/replica.c',
  'replica/requests.c',
  'replica/reshape.c',
  'replica/restore.c',
  'replica/rests.c',
  'replica/retain.c',
  'replica/rings.c',
  'replica/roles.c',
  'replica/room.c',
  'replica/say.c',
  'replica/send.c',
  'replica/sizing.c',
  'replica/slots.c',
  'replica/space.c',
  'replica/stop.c',
  'replica/swaps.c',
  'replica/tidy.c',
  'replica/tie.c',
  'replica/views.c',
  'replica/voices.c',
  'replica/witness.c',
)

replica_dep = declare_dependency(
  link_with: static_library('petalith-replica',
    replica_sources,
    c_args: program_args,
    include_directories: root_inc,
    dependencies: jansson_dep,
    build_by_default: false),
  include_directories: root_inc,
  dependencies: jansson_dep)

petald_sources = files(
  'daemon/access.c',
  'daemon/child.c',
  'daemon/death.c',
  'daemon/files.c',
  'daemon/flush.c',
  'daemon/front.c',
  'daemon/gateway.c',
  'daemon/journal.c',
  'daemon/keys.c',
  'daemon/load.c',
  'daemon/locks.c',
  'daemon/main.c',
  'daemon/notify.c',
  'daemon/numa.c',
  'daemon/own.c',
  'daemon/probe.c',
  'daemon/reach.c',
  'daemon/refusals.c',
  'daemon/say.c',
  'daemon/scribe.c',
  'daemon/serve.c',
  'daemon/socket.c',
  'daemon/stage.c',
  'daemon/start.c',
  'daemon/status.c',
  'daemon/stock.c',
  'daemon/stopwatch.c',
  'daemon/store.c',
  'daemon/trail.c',
  'daemon/tunnel.c',
  'daemon/vault.c',
  'daemon/view.c',
  'daemon/watch.c',
  'daemon/world.c',
  'program/begin.c',
  'program/below.c',
  'program/holder.c',
  'program/outlet.c',
  'program/program.c',
  'program/service.c',
)
# The checks of `petal doctor`, which their tests link, too.
doctor_sources = files(
  '../shm/cgroup.c',
  'daemon/marks_file.c',
  'daemon/promise_file.c',
  'doctor/check.c',
  'doctor/cpu.c',
  'doctor/disk.c',
  'doctor/doctor.c',
  'doctor/firewall.c',
  'doctor/front.c',
  'doctor/host.c',
  'doctor/kernel.c',
  'doctor/limits.c',
  'doctor/logout.c',
  'doctor/memory.c',
  'doctor/network.c',
  'doctor/rdma.c',
  'doctor/router.c',
  'doctor/service.c',
  'doctor/setup.c',
  'journal/superblock.c',
  'registry/fsm.c',
  'registry/identity.c',
  'registry/nodes.c',
  'registry/segment.c',
  'registry/stored.c',
  'replica/marks.c',
  'replica/promise.c',
)
subdir('predict')
petal_sources = doctor_sources + figures_sources + files(
  'backup/catalog.c',
  'backup/chain.c',
  'backup/command.c',
  'backup/fetch.c',
  'backup/file.c',
  'backup/restore.c',
  'cli/channel.c',
  'cli/channel_child.c',
  'cli/channel_fields.c',
  'cli/channel_folders.c',
  'cli/channel_metrics.c',
  'cli/channel_output.c',
  'cli/channel_read.c',
  'cli/channel_script.c',
  'cli/channel_table.c',
  'cli/channel_view.c',
  'cli/channel_write.c',
  'cli/channels.c',
  'cli/client.c',
  'cli/doctor.c',
  'cli/faults.c',
  'cli/glance.c',
  'cli/key.c',
  'cli/metrics.c',
  'cli/node.c',
  'cli/petal.c',
  'cli/place.c',
  'cli/readdress.c',
  'cli/recover.c',
  'cli/replace.c',
  'cli/reshape.c',
  'cli/ring.c',
  'cli/router_view.c',
  'cli/rules.c',
  'cli/screen.c',
  'cli/sim.c',
  'cli/sim_figures.c',
  'cli/status.c',
  'cli/survey.c',
  'cli/top.c',
  'demo/census.c',
  'demo/demo.c',
  'demo/demo_dir.c',
  'demo/demo_input.c',
  'demo/demo_job.c',
  'demo/demo_petals.c',
  'demo/demo_prices.c',
  'demo/demo_report.c',
  'demo/demo_roles.c',
  'demo/stanza.c',
  'exec/connections.c',
  'exec/exec.c',
  'exec/fit.c',
  'exec/young.c',
  'front/rights.c',
  'local/cluster.c',
  'local/down.c',
  'local/grants.c',
  'local/init.c',
  'local/layout.c',
  'local/pairs.c',
  'local/petal.c',
  'local/petals.c',
  'local/petals_place.c',
  'local/ports.c',
  'local/up.c',
  'local/welcome.c',
  'pipeline/alarm.c',
  'pipeline/board.c',
  'pipeline/call.c',
  'pipeline/chaos.c',
  'pipeline/crew.c',
  'pipeline/filter.c',
  'pipeline/graph.c',
  'pipeline/input.c',
  'pipeline/jam.c',
  'pipeline/link.c',
  'pipeline/lookup.c',
  'pipeline/object.c',
  'pipeline/plan.c',
  'pipeline/plan_follow.c',
  'pipeline/plan_ring.c',
  'pipeline/pulse.c',
  'pipeline/put.c',
  'pipeline/remains.c',
  'pipeline/run.c',
  'pipeline/run_worker.c',
  'pipeline/secrets.c',
  'pipeline/spans.c',
  'pipeline/take.c',
  'pipeline/teller.c',
  'pipeline/why.c',
  'pipeline/window.c',
  'program/access.c',
  'program/ask.c',
  'program/begin.c',
  'program/folder.c',
  'program/holder.c',
  'program/option.c',
  'program/outlet.c',
  'program/patience.c',
  'program/program.c',
  'program/verb.c',
  'report/bench.c',
  'report/bench_change.c',
  'report/bench_compare.c',
  'report/bench_percentiles.c',
  'report/bench_plot.c',
  'report/bench_report.c',
  'report/bench_rows.c',
  'report/bench_run.c',
  'report/headline.c',
  'report/table.c',
  'report/topic.c',
)

# Loaded before libfabric, although petald calls nothing of them: absent/absent.h.
absent_dir = get_option('prefix') / get_option('libexecdir') / 'petalith'
absent = [
  shared_library('psm_infinipath', 'absent/psm.c',
    include_directories: root_inc,
    soversion: '1',
    install: true,
    install_dir: absent_dir),
  shared_library('psm2', 'absent/psm2.c',
    include_directories: root_inc,
    link_args: '-Wl,--version-script=' + meson.current_source_dir() / 'absent/psm2.map',
    link_depends: files('absent/psm2.map'),
    soversion: '2',
    install: true,
    install_dir: absent_dir),
]

if with_petald
  petald = executable('petald',
    petald_sources,
    c_args: program_args,
    dependencies: [replica_dep, fabric_dep, router_dep],
    link_args: ['-Wl,--no-as-needed', absent[0].full_path(), absent[1].full_path(),
      '-Wl,--as-needed'],
    # petald starts the front, so a build of petald includes it.
    link_depends: absent + [petal_front],
    # The second folder serves an installed copy that was moved.
    install_rpath: ':'.join([absent_dir, '$ORIGIN/../libexec/petalith', bin_rpath]).strip(':'),
    install: true)
endif

petal = executable('petal',
  petal_sources,
  predict_sources,
  c_args: program_args,
  link_depends: petal_certificate, # for petal init
  dependencies: [client_dep, node_dep, cc.find_library('m')],
  install_rpath: bin_rpath,
  install: true)

# `petal probe`: the one command that needs libfabric.
petal_probe = executable('petal-probe',
  'cli/probe.c',
  'program/begin.c',
  'program/option.c',
  dependencies: fabric_dep,
  install_rpath: libexec_rpath,
  install: true,
  install_dir: get_option('libexecdir') / 'petalith')

# `petal router`, so that `petal` needs no GnuTLS.
petal_router = executable('petal-router',
  'cli/channel_folders.c',
  'cli/router.c',
  'cli/router_view.c',
  'program/begin.c',
  'program/option.c',
  dependencies: [router_dep, node_dep],
  install_rpath: libexec_rpath,
  install: true,
  install_dir: get_option('libexecdir') / 'petalith')

install_data('packaging/petal.bash',
  rename: 'petal',
  install_dir: get_option('datadir') / 'bash-completion/completions')
install_symlink('petald',
  pointing_to: 'petal',
  install_dir: get_option('datadir') / 'bash-completion/completions')

# `petal metrics`: the one command that needs libmicrohttpd.
petal_metrics = []
if microhttpd_dep.found()
  page = custom_target('page',
    input: ['cli/page.sed', 'cli/page.html'],
    output: 'page.inc',
    command: ['sed', '-f', '@INPUT@'],
    capture: true)
  petal_metrics += executable('petal-metrics',
    page,
    'cli/channel_folders.c',
    'cli/channel_metrics.c',
    'cli/channel_view.c',
    'cli/faults.c',
    'cli/glance.c',
    'cli/metrics.c',
    'cli/metrics_http.c',
    'cli/router_view.c',
    'cli/survey.c',
    'program/access.c',
    'program/ask.c',
    'program/begin.c',
    'program/folder.c',
    'program/option.c',
    'program/service.c',
    dependencies: [node_dep, microhttpd_dep],
    install_rpath: libexec_rpath,
    install: true,
    install_dir: get_option('libexecdir') / 'petalith')
endif

subdir('man')
