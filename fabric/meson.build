# The journal has two engines and chooses one when it is opened. The proofs link
# one of their own, hence the list of what all have in common.
journal_sources = files(
  'journal/batch.c',
  'journal/file.c',
  'journal/journal.c',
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
  'config/config.c',
  'config/host.c',
  'config/keyring.c',
  'config/local.c',
  'config/quote.c',
  'config/replace.c',
  'config/ring_config.c',
  'config/roster.c',
  'config/seal.c',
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
  'ring/node.c',
  'ring/remote.c',
  'ring/remote_line.c',
  'ring/ring.c',
  'ring/secret.c',
  'ring/sender.c',
  'ring/take.c',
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
  install: true)

node_dep = declare_dependency(
  link_with: [libpetalith_node, libpetalith],
  include_directories: root_inc,
  dependencies: node_deps)

fabric_sources = journal_sources + journal_engines + files(
  'config/names.c',
  'daemon/keeper.c',
  'daemon/promise.c',
  'gateway/gateway.c',
  'gateway/relay.c',
  'gateway/serve.c',
  'gateway/tunnel.c',
  'probe/answer.c',
  'probe/ask.c',
  'probe/probe.c',
  'protocol/aside.c',
  'protocol/backup.c',
  'protocol/failover.c',
  'protocol/holds.c',
  'protocol/known.c',
  'protocol/mend.c',
  'protocol/primary.c',
  'protocol/primary_aside.c',
  'protocol/primary_carry.c',
  'protocol/primary_dispatch.c',
  'protocol/primary_holds.c',
  'protocol/primary_ids.c',
  'protocol/primary_lapse.c',
  'protocol/primary_members.c',
  'protocol/primary_queues.c',
  'protocol/primary_recover.c',
  'protocol/primary_room.c',
  'protocol/quota.c',
  'protocol/recovery.c',
  'protocol/runs.c',
  'protocol/sessions.c',
  'protocol/shrink.c',
  'protocol/times.c',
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
  'registry/truncate.c',
  'registry/transport.c',
  'wire/gate.c',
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
  'registry.h',
  'wire.h',
)

# What this C-Raft can do: registry/craft.h.
craft_args = []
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

# petal looks for petald beside itself and for other programs here.
program_args = [
  '-DPETAL_VERSION="@0@"'.format(meson.project_version()),
  '-DPETAL_LIBEXEC_DIR="@0@"'.format(
    get_option('prefix') / get_option('libexecdir') / 'petalith'),
]

petald_sources = files(
  'config/begin.c',
  'config/holder.c',
  'config/outlet.c',
  'config/service.c',
  'daemon/about.c',
  'daemon/access.c',
  'daemon/changes.c',
  'daemon/check.c',
  'daemon/clients.c',
  'daemon/disks.c',
  'daemon/end.c',
  'daemon/enrol.c',
  'daemon/epochs.c',
  'daemon/failover.c',
  'daemon/former.c',
  'daemon/gateway.c',
  'daemon/had.c',
  'daemon/hang.c',
  'daemon/intake.c',
  'daemon/join.c',
  'daemon/journal.c',
  'daemon/keep.c',
  'daemon/keys.c',
  'daemon/load.c',
  'daemon/locks.c',
  'daemon/main.c',
  'daemon/marks.c',
  'daemon/mend.c',
  'daemon/messages.c',
  'daemon/news.c',
  'daemon/nodes.c',
  'daemon/notify.c',
  'daemon/opens.c',
  'daemon/out.c',
  'daemon/own.c',
  'daemon/peers.c',
  'daemon/place.c',
  'daemon/ports.c',
  'daemon/probe.c',
  'daemon/propose.c',
  'daemon/queues.c',
  'daemon/recover.c',
  'daemon/refusals.c',
  'daemon/proxy.c',
  'daemon/replace.c',
  'daemon/reshape.c',
  'daemon/requests.c',
  'daemon/restore.c',
  'daemon/retain.c',
  'daemon/rings.c',
  'daemon/quota.c',
  'daemon/room.c',
  'daemon/say.c',
  'daemon/scribe.c',
  'daemon/send.c',
  'daemon/slots.c',
  'daemon/space.c',
  'daemon/start.c',
  'daemon/status.c',
  'daemon/stop.c',
  'daemon/swaps.c',
  'daemon/tidy.c',
  'daemon/tie.c',
  'daemon/tunnel.c',
  'daemon/views.c',
  'daemon/voices.c',
  'daemon/watch.c',
  'daemon/witness.c',
)
# The checks of `petal doctor`, which their tests link, too.
doctor_sources = files(
  '../shm/cgroup.c',
  'doctor/check.c',
  'doctor/cpu.c',
  'doctor/disk.c',
  'doctor/doctor.c',
  'doctor/firewall.c',
  'doctor/host.c',
  'doctor/kernel.c',
  'doctor/limits.c',
  'doctor/memory.c',
  'doctor/network.c',
  'doctor/rdma.c',
  'doctor/service.c',
  'doctor/setup.c',
  'daemon/marks.c',
  'daemon/promise.c',
  'journal/superblock.c',
  'registry/fsm.c',
  'registry/identity.c',
  'registry/nodes.c',
  'registry/segment.c',
  'registry/stored.c',
)
petal_sources = doctor_sources + files(
  'cli/access.c',
  'cli/alarm.c',
  'cli/ask.c',
  'cli/bench.c',
  'cli/bench_change.c',
  'cli/bench_compare.c',
  'cli/bench_report.c',
  'cli/bench_run.c',
  'cli/board.c',
  'cli/call.c',
  'cli/census.c',
  'cli/chaos.c',
  'cli/cluster.c',
  'cli/crew.c',
  'cli/demo.c',
  'cli/demo_dir.c',
  'cli/demo_input.c',
  'cli/demo_job.c',
  'cli/demo_petals.c',
  'cli/demo_prices.c',
  'cli/demo_report.c',
  'cli/demo_roles.c',
  'cli/doctor.c',
  'cli/down.c',
  'cli/faults.c',
  'cli/filter.c',
  'cli/folder.c',
  'cli/glance.c',
  'cli/graph.c',
  'cli/init.c',
  'cli/input.c',
  'cli/jam.c',
  'cli/key.c',
  'cli/lastword.c',
  'cli/lookup.c',
  'cli/metrics.c',
  'cli/node.c',
  'cli/object.c',
  'cli/option.c',
  'cli/pairs.c',
  'cli/patience.c',
  'cli/petal.c',
  'cli/petals.c',
  'cli/petals_place.c',
  'cli/plan.c',
  'cli/plan_follow.c',
  'cli/plan_ring.c',
  'cli/ports.c',
  'cli/program.c',
  'cli/pulse.c',
  'cli/place.c',
  'cli/put.c',
  'cli/readdress.c',
  'cli/recover.c',
  'cli/remains.c',
  'cli/replace.c',
  'cli/reshape.c',
  'cli/ring.c',
  'cli/run.c',
  'cli/run_worker.c',
  'cli/screen.c',
  'cli/secrets.c',
  'cli/spans.c',
  'cli/stanza.c',
  'cli/status.c',
  'cli/survey.c',
  'cli/take.c',
  'cli/teller.c',
  'cli/top.c',
  'cli/up.c',
  'cli/verb.c',
  'cli/why.c',
  'config/begin.c',
  'config/holder.c',
  'config/outlet.c',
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

petald = executable('petald',
  petald_sources,
  c_args: program_args,
  dependencies: fabric_dep,
  link_args: ['-Wl,--no-as-needed', absent[0].full_path(), absent[1].full_path(),
    '-Wl,--as-needed'],
  link_depends: absent,
  # The second folder serves an installed copy that was moved.
  install_rpath: ':'.join([absent_dir, '$ORIGIN/../libexec/petalith', bin_rpath]).strip(':'),
  install: true)

petal = executable('petal',
  petal_sources,
  c_args: program_args,
  dependencies: [node_dep, cc.find_library('m')],
  install_rpath: bin_rpath,
  install: true)

# `petal probe`: the one command that needs libfabric.
petal_probe = executable('petal-probe',
  'cli/probe.c',
  'config/begin.c',
  dependencies: fabric_dep,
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
    'cli/access.c',
    'cli/glance.c',
    'cli/metrics.c',
    'cli/metrics_http.c',
    'cli/ask.c',
    'cli/folder.c',
    'cli/option.c',
    'cli/faults.c',
    'cli/survey.c',
    'config/begin.c',
    'config/service.c',
    dependencies: [node_dep, microhttpd_dep],
    install_rpath: libexec_rpath,
    install: true,
    install_dir: get_option('libexecdir') / 'petalith')
endif

subdir('man')
