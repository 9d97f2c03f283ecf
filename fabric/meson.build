# The journal has two engines and chooses one when it is opened. The proofs link
# one of their own, hence the list of what all have in common.
journal_sources = files(
  'journal/base_list.c',
  'journal/bases.c',
  'journal/batch.c',
  'journal/file.c',
  'journal/journal.c',
  'journal/pass.c',
  'journal/plug.c',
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
  'config/votes.c',
  'config/yield.c',
  'protocol/log.c',
  'protocol/pack.c',
  'protocol/room.c',
  'protocol/states.c',
  'protocol/txn.c',
  'ring/control.c',
  'ring/copies.c',
  'ring/fate.c',
  'ring/held.c',
  'ring/look.c',
  'ring/name.c',
  'ring/node.c',
  'ring/owner.c',
  'ring/remote.c',
  'ring/remote_line.c',
  'ring/ring.c',
  'ring/secret.c',
  'ring/sender.c',
  'ring/take.c',
  'ring/verify.c',
)

node_headers = files('key_file.h', 'node.h', 'ring.h', 'ring_log.h', 'secret.h', 'sender.h')

subdir('net')

node_deps = [inih_dep, jansson_dep, net_dep, sodium_dep, threads_dep]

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
  'wire/probe/answer.c',
  'wire/probe/ask.c',
  'wire/probe/probe.c',
  'protocol/aside.c',
  'protocol/backup.c',
  'protocol/dedup.c',
  'protocol/failover.c',
  'protocol/history.c',
  'protocol/history_expiry.c',
  'protocol/history_gaps.c',
  'protocol/history_groups.c',
  'protocol/history_rows.c',
  'protocol/history_tail.c',
  'protocol/holds.c',
  'protocol/keyed.c',
  'protocol/known.c',
  'protocol/memo.c',
  'protocol/mend.c',
  'protocol/past.c',
  'protocol/peek.c',
  'protocol/primary.c',
  'protocol/primary_aside.c',
  'protocol/primary_backlog.c',
  'protocol/primary_carry.c',
  'protocol/primary_compact.c',
  'protocol/primary_dedup.c',
  'protocol/primary_states.c',
  'protocol/primary_dispatch.c',
  'protocol/primary_holds.c',
  'protocol/primary_ids.c',
  'protocol/primary_parcels.c',
  'protocol/primary_known.c',
  'protocol/primary_lapse.c',
  'protocol/primary_lifecycle.c',
  'protocol/primary_members.c',
  'protocol/primary_memo.c',
  'protocol/primary_queues.c',
  'protocol/primary_recover.c',
  'protocol/primary_replication.c',
  'protocol/primary_retention.c',
  'protocol/primary_room.c',
  'protocol/primary_shard.c',
  'protocol/primary_stamps.c',
  'protocol/primary_tenants.c',
  'protocol/primary_upkeep.c',
  'protocol/quota.c',
  'protocol/recovery.c',
  'protocol/runs.c',
  'protocol/sessions.c',
  'protocol/shelves.c',
  'protocol/shelves_due.c',
  'protocol/shelves_gates.c',
  'protocol/shelves_index.c',
  'protocol/shelves_keys.c',
  'protocol/shelves_load.c',
  'protocol/shelves_merge.c',
  'protocol/shelves_notes.c',
  'protocol/shelves_read.c',
  'protocol/shelves_reserve.c',
  'protocol/shelves_scan.c',
  'protocol/shelves_stamps.c',
  'protocol/shelves_store.c',
  'protocol/shelves_summaries.c',
  'protocol/shelves_tails.c',
  'protocol/shelves_withdraw.c',
  'protocol/shrink.c',
  'protocol/size.c',
  'protocol/times.c',
  'registry/fsm.c',
  'registry/identity.c',
  'registry/nodes.c',
  'registry/segment.c',
  'replica/promise.c',
  'router/rdma.c',
  'router/tunnel.c',
  'wire/frames.c',
  'wire/gate.c',
  'wire/nameless.c',
  'wire/ofi.c',
  'wire/ofi_cm.c',
  'wire/ofi_door.c',
  'wire/ofi_gather.c',
  'wire/ofi_io.c',
  'wire/ofi_knock.c',
  'wire/ofi_look.c',
  'wire/ofi_rdm.c',
  'wire/ofi_rdm_io.c',
  'wire/ofi_tls.c',
  'wire/sealed.c',
)

# Only the registry calls C-Raft, and only petald has a registry.
registry_sources = files(
  'config/reserve.c',
  'registry/ask.c',
  'registry/generation.c',
  'registry/join.c',
  'registry/linger.c',
  'registry/match.c',
  'registry/proxy.c',
  'registry/queues.c',
  'registry/raft.c',
  'registry/recovery.c',
  'registry/registry.c',
  'registry/resume.c',
  'registry/space.c',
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

install_headers(node_headers, subdir: 'petalith' / 'fabric')

pkgconfig.generate(libpetalith_node,
  name: 'petalith-node',
  filebase: 'petalith-node',
  description: 'Durable rings, kept three times, for processes beside a petald',
  # Its answers are json_t.
  requires: [libpetalith, 'jansson'],
  subdirs: 'petalith')

# It has no headers. The name stays for the builds of users that ask for it.
pkgconfig.generate(libpetalith_fabric,
  name: 'petalith-fabric',
  filebase: 'petalith-fabric',
  description: 'What petald is made of, on libfabric and io_uring',
  requires: libpetalith_node,
  subdirs: 'petalith')

meson.override_dependency('petalith-node', node_dep)
meson.override_dependency('petalith-fabric', fabric_dep)

client_headers = files('actors.h', 'client.h')
subdir('client')
subdir('router')

# petal looks for petald beside itself and for other programs here.
program_args = [
  '-DPETAL_VERSION="@0@"'.format(meson.project_version()),
  '-DPETAL_LIBEXEC_DIR="@0@"'.format(
    get_option('prefix') / get_option('libexecdir') / 'petalith'),
]

# Each source is compiled once. Programs and tests link archives, from which the linker takes the
# objects that they need. No shared library links these archives, so their code need not be PIC.
internal = {'include_directories': root_inc, 'pic': false, 'build_by_default': false}

# The code that the programs share.
program_dep = declare_dependency(
  link_with: static_library('petalith-program',
    'program/access.c',
    'program/ask.c',
    'program/begin.c',
    'program/below.c',
    'program/folder.c',
    'program/holder.c',
    'program/option.c',
    'program/outlet.c',
    'program/patience.c',
    'program/program.c',
    'program/service.c',
    'program/verb.c',
    c_args: program_args,
    dependencies: node_deps,
    kwargs: internal),
  include_directories: root_inc)

subdir('front/sqs')
subdir('front')

# The node without a world. Its users add fabric_dep or fabric_static_dep, which have promise.c.
replica_sources = files(
  'replica/about.c',
  'replica/awake.c',
  'replica/changes.c',
  'replica/shards.c',
  'replica/check.c',
  'replica/clients.c',
  'replica/clocks.c',
  'replica/disks.c',
  'replica/domains.c',
  'replica/doubts.c',
  'replica/doze.c',
  'replica/pack_wire.c',
  'replica/packs.c',
  'replica/spill.c',
  'replica/end.c',
  'replica/enrol.c',
  'replica/epochs.c',
  'replica/failback.c',
  'replica/load.c',
  'replica/survey.c',
  'replica/balance.c',
  'replica/failover.c',
  'replica/former.c',
  'replica/had.c',
  'replica/hang.c',
  'replica/gaps.c',
  'replica/history.c',
  'replica/retention.c',
  'replica/idle.c',
  'replica/import.c',
  'replica/intake.c',
  'replica/join.c',
  'replica/keep.c',
  'replica/keyed.c',
  'replica/lag.c',
  'replica/lineage.c',
  'replica/loss.c',
  'replica/memos.c',
  'replica/mend.c',
  'replica/messages.c',
  'replica/news.c',
  'replica/nodes.c',
  'replica/opens.c',
  'replica/out.c',
  'replica/pacing.c',
  'replica/pages.c',
  'replica/peek.c',
  'replica/peers.c',
  'replica/place.c',
  'replica/polling.c',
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
  'replica/slow.c',
  'replica/speedtest.c',
  'replica/space.c',
  'replica/split.c',
  'replica/stop.c',
  'replica/sums.c',
  'replica/swaps.c',
  'replica/tidy.c',
  'replica/tie.c',
  'replica/upkeep.c',
  'replica/views.c',
  'replica/voices.c',
  'replica/voters.c',
)

replica_static = static_library('petalith-replica',
  replica_sources,
  c_args: program_args,
  dependencies: jansson_dep,
  kwargs: internal)

replica_dep = declare_dependency(
  link_with: replica_static,
  include_directories: root_inc,
  dependencies: jansson_dep)

daemon_sources = files(
  'daemon/access.c',
  'daemon/audit.c',
  'daemon/busy.c',
  'daemon/child.c',
  'daemon/death.c',
  'daemon/files.c',
  'daemon/flush.c',
  'daemon/front.c',
  'daemon/gateway.c',
  'daemon/huge.c',
  'daemon/journal.c',
  'daemon/keys.c',
  'daemon/mirrors.c',
  'daemon/locks.c',
  'daemon/main.c',
  'daemon/notify.c',
  'daemon/numa.c',
  'daemon/own.c',
  'daemon/probe.c',
  'daemon/reach.c',
  'daemon/refusals.c',
  'daemon/say.c',
  'daemon/pack_files.c',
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
)

cli_sources = figures_sources + files(
  'cli/backup/catalog.c',
  'cli/backup/chain.c',
  'cli/backup/clock.c',
  'cli/backup/fetch.c',
  'cli/backup/file.c',
  'cli/backup/index.c',
  'cli/backup/needs.c',
  'cli/backup/pause.c',
  'cli/backup/prune.c',
  'cli/backup/scrub.c',
  'cli/actors.c',
  'cli/backup.c',
  'cli/inspect.c',
  'cli/mailbox.c',
  'cli/predict/flow.c',
  'cli/predict/forecast.c',
  'cli/predict/limit.c',
  'cli/predict/model.c',
  'cli/predict/page.c',
  'cli/repair.c',
  'cli/channel.c',
  'cli/channel_child.c',
  'cli/channel_fields.c',
  'cli/channel_folders.c',
  'cli/channel_info.c',
  'cli/channel_metrics.c',
  'cli/channel_output.c',
  'cli/channel_read.c',
  'cli/channel_record.c',
  'cli/channel_replay.c',
  'cli/channel_script.c',
  'cli/channel_table.c',
  'cli/channel_view.c',
  'cli/channel_write.c',
  'cli/channels.c',
  'cli/client.c',
  'cli/contents.c',
  'cli/doctor.c',
  'cli/faults.c',
  'cli/glance.c',
  'cli/keep.c',
  'cli/key.c',
  'cli/metrics.c',
  'cli/node.c',
  'cli/place.c',
  'cli/readdress.c',
  'cli/recover.c',
  'cli/spill.c',
  'cli/split.c',
  'cli/balance.c',
  'cli/switch.c',
  'cli/replace.c',
  'cli/reshape.c',
  'cli/queue.c',
  'cli/restore.c',
  'cli/ring.c',
  'cli/router_view.c',
  'cli/rules.c',
  'cli/screen.c',
  'cli/sharded.c',
  'cli/sim.c',
  'cli/sim_figures.c',
  'cli/status.c',
  'cli/survey.c',
  'cli/top.c',
  'cli/demo/census.c',
  'cli/demo/demo.c',
  'cli/demo/demo_dir.c',
  'cli/demo/demo_input.c',
  'cli/demo/demo_job.c',
  'cli/demo/demo_petals.c',
  'cli/demo/demo_prices.c',
  'cli/demo/demo_report.c',
  'cli/demo/demo_roles.c',
  'cli/demo/stanza.c',
  'cli/doctor/check.c',
  'cli/doctor/cpu.c',
  'cli/doctor/disk.c',
  'cli/doctor/doctor.c',
  'cli/doctor/firewall.c',
  'cli/doctor/front.c',
  'cli/doctor/host.c',
  'cli/doctor/kernel.c',
  'cli/doctor/limits.c',
  'cli/doctor/logout.c',
  'cli/doctor/memory.c',
  'cli/doctor/network.c',
  'cli/doctor/rdma.c',
  'cli/doctor/router.c',
  'cli/doctor/service.c',
  'cli/doctor/setup.c',
  'cli/exec/connections.c',
  'cli/exec/exec.c',
  'cli/exec/fit.c',
  'cli/exec/young.c',
  'cli/local/cluster.c',
  'cli/local/down.c',
  'cli/local/grants.c',
  'cli/local/init.c',
  'cli/local/layout.c',
  'cli/local/pairs.c',
  'cli/local/petal.c',
  'cli/local/petals.c',
  'cli/local/petals_place.c',
  'cli/local/ports.c',
  'cli/local/up.c',
  'cli/local/welcome.c',
  'cli/pipeline/address.c',
  'cli/pipeline/alarm.c',
  'cli/pipeline/board.c',
  'cli/pipeline/call.c',
  'cli/pipeline/chaos.c',
  'cli/pipeline/crew.c',
  'cli/pipeline/filter.c',
  'cli/pipeline/graph.c',
  'cli/pipeline/input.c',
  'cli/pipeline/jam.c',
  'cli/pipeline/link.c',
  'cli/pipeline/lookup.c',
  'cli/pipeline/object.c',
  'cli/pipeline/plan.c',
  'cli/pipeline/plan_follow.c',
  'cli/pipeline/plan_program.c',
  'cli/pipeline/plan_ring.c',
  'cli/pipeline/pulse.c',
  'cli/pipeline/put.c',
  'cli/pipeline/read.c',
  'cli/pipeline/reload.c',
  'cli/pipeline/remains.c',
  'cli/pipeline/renewer.c',
  'cli/pipeline/run.c',
  'cli/pipeline/run_worker.c',
  'cli/pipeline/secrets.c',
  'cli/pipeline/serving.c',
  'cli/pipeline/spans.c',
  'cli/pipeline/take.c',
  'cli/pipeline/text.c',
  'cli/pipeline/warden.c',
  'cli/pipeline/teller.c',
  'cli/pipeline/why.c',
  'cli/pipeline/window.c',
  'cli/mcap/codec.c',
  'cli/mcap/read.c',
  'cli/mcap/write.c',
  'cli/report/bench.c',
  'cli/report/bench_change.c',
  'cli/report/bench_compare.c',
  'cli/report/bench_percentiles.c',
  'cli/report/bench_plot.c',
  'cli/report/bench_report.c',
  'cli/report/bench_rows.c',
  'cli/report/bench_run.c',
  'cli/report/headline.c',
  'cli/report/table.c',
  'cli/report/topic.c',
  'registry/stored.c',
)

cli_static = static_library('petalith-cli',
  cli_sources,
  c_args: program_args,
  dependencies: [node_deps, dl_dep],
  kwargs: internal)

cli_dep = declare_dependency(link_with: cli_static, dependencies: program_dep)

# Loaded before libfabric, although petald calls nothing of them: absent/absent.h.
absent_dir = get_option('prefix') / get_option('libexecdir') / 'petalith'
absent = [
  shared_library('psm_infinipath', 'wire/absent/psm.c',
    include_directories: root_inc,
    soversion: '1',
    install: true,
    install_dir: absent_dir),
  shared_library('psm2', 'wire/absent/psm2.c',
    include_directories: root_inc,
    link_args: '-Wl,--version-script=' + meson.current_source_dir() / 'wire/absent/psm2.map',
    link_depends: files('wire/absent/psm2.map'),
    soversion: '2',
    install: true,
    install_dir: absent_dir),
]

if with_petald
  daemon_static = static_library('petalith-daemon',
    daemon_sources,
    c_args: program_args,
    dependencies: fabric_deps,
    kwargs: internal)

  petald = executable('petald',
    # The library does not export all of it.
    objects: fabric_static.extract_objects('config/reserve.c'),
    link_whole: daemon_static,
    dependencies: [replica_dep, program_dep, fabric_dep, router_dep],
    link_args: ['-Wl,--no-as-needed', absent[0].full_path(), absent[1].full_path(),
      '-Wl,--as-needed'],
    # petald starts the front, so a build of petald includes it.
    link_depends: absent + [petal_front],
    # The second folder serves an installed copy that was moved.
    install_rpath: ':'.join([absent_dir, '$ORIGIN/../libexec/petalith', bin_rpath]).strip(':'),
    install: true)
endif

petal = executable('petal',
  'cli/petal.c',
  # Their libraries do not export these, or need libfabric or GnuTLS.
  objects: [
    core_static.extract_objects(cgroup_source, durable_format_source, spans_source),
    fabric_static.extract_objects('daemon/promise_file.c', 'journal/superblock.c',
      'registry/fsm.c', 'registry/identity.c', 'registry/nodes.c', 'registry/segment.c',
      'replica/promise.c'),
    front_static.extract_objects('rights.c'),
  ],
  c_args: program_args,
  link_depends: petal_certificate, # for petal init
  dependencies: [cli_dep, client_dep, node_dep, cc.find_library('m')],
  install_rpath: bin_rpath,
  install: true)

# `petal probe`: the one command that needs libfabric.
petal_probe = executable('petal-probe',
  'cli/probe.c',
  dependencies: [program_dep, fabric_dep],
  install_rpath: libexec_rpath,
  install: true,
  install_dir: get_option('libexecdir') / 'petalith')

# `petal router`, so that `petal` needs no GnuTLS.
petal_router = executable('petal-router',
  'cli/router.c',
  dependencies: [cli_dep, router_dep, node_dep],
  install_rpath: libexec_rpath,
  install: true,
  install_dir: get_option('libexecdir') / 'petalith')

install_data('packaging/grafana.json', install_dir: get_option('datadir') / 'petalith')
install_data('packaging/petal.bash',
  rename: 'petal',
  install_dir: get_option('datadir') / 'bash-completion/completions')
install_symlink('petald',
  pointing_to: 'petal',
  install_dir: get_option('datadir') / 'bash-completion/completions')

# `petal metrics`: the one command that needs libmicrohttpd.
petal_metrics = []
if microhttpd_dep.found()
  petal_metrics += executable('petal-metrics',
    'cli/metrics_http.c',
    dependencies: [cli_dep, client_dep, node_dep, microhttpd_dep],
    install_rpath: libexec_rpath,
    install: true,
    install_dir: get_option('libexecdir') / 'petalith')
endif

subdir('man')

product += [libpetalith_node, libpetalith_fabric, libpetalith_client, libpetalith_router, petal,
  petal_certificate, petal_front, petal_metrics, petal_probe, petal_router, absent,
  with_petald ? petald : []]
