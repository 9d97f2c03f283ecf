# A program per kind of ring or table, of its own sources, compiled anew with the
# explorer in place of the processor's atomics. To add one, add a line: a model
# is NAME.c, and these are the sources that it explores.

explored = {
  'bcast': files(
    '../../../rings/bcast.c',
    '../../../rings/bcast_far.c',
    '../../../rings/bcast_reader.c',
    '../../../shm/crc32c.c',
  ),
  'litmus': [],
  'doorbell': files(
    '../../../rings/doorbell.c',
    '../../../shm/barrier.c',
    '../../../shm/clock.c',
  ),
  'extent': files(
    '../../../shm/cgroup.c',
    '../../../shm/crc32c.c',
    '../../../shm/dax.c',
    '../../../shm/extent.c',
    '../../../shm/numa.c',
    '../../../shm/peer.c',
    '../../../shm/segment.c',
    '../../../shm/segment_check.c',
  ),
  'ledger': files('../../../shm/ledger.c'),
  'mpmc': files('../../../rings/mpmc.c'),
  'mpsc': files('../../../rings/mpsc.c', '../../../rings/mpsc_repair.c'),
  'old_channel': files(
    '../../../rings/bcast.c',
    '../../../rings/bcast_far.c',
    '../../../rings/bcast_reader.c',
    '../../../rings/channel/old/channel.c',
    '../../../rings/channel/old/fd.c',
    '../../../rings/channel/old/file.c',
    '../../../rings/channel/old/seat.c',
    '../../../rings/doorbell.c',
    '../../../rings/pipe.c',
    '../../../rings/waiter.c',
    '../../../shm/barrier.c',
    '../../../shm/cgroup.c',
    '../../../shm/clock.c',
    '../../../shm/crc32c.c',
    '../../../shm/dax.c',
    '../../../shm/extent.c',
    '../../../shm/numa.c',
    '../../../shm/peer.c',
    '../../../shm/segment.c',
    '../../../shm/segment_check.c',
  ),
  'owner': files(
    '../../../rings/doorbell.c',
    '../../../shm/barrier.c',
    '../../../shm/clock.c',
  ),
  'pipe': files('../../../rings/pipe.c'),
  'queue': files(
    '../../../actors/queue/keys.c',
    '../../../actors/queue/queue.c',
    '../../../actors/queue/marks.c',
    '../../../actors/queue/room.c',
    '../../../actors/queue/takeover.c',
    '../../../rings/doorbell.c',
    '../../../shm/barrier.c',
    '../../../shm/clock.c',
  ),
  'socket': files(
    '../../../rings/socket/gate.c',
    '../../../rings/socket/link.c',
    '../../../rings/socket/receive.c',
    '../../../rings/socket/send.c',
  ),
  'spsc': files(
    '../../../rings/spsc.c',
    '../../../rings/spsc_far.c',
    '../../../shm/crc32c.c',
  ),
}

# Stacks are switched here, which no sanitizer follows, and hardly a debug build is
# fast enough.
explore_options = ['b_sanitize=none', 'optimization=2']
explore_args = [
  '-DPETAL_ATOMIC_HOOKS="tests/proofs/explore/hook.h"',
  '-DPETAL_CACHE_HOOKS="tests/proofs/explore/coherent.h"',
]
explore = static_library('explore',
  'coroutine.c', 'edges.c', 'explore.c', 'history.c', 'order.c',
  c_args: explore_args,
  include_directories: root_inc,
  override_options: explore_options)

explorers = []
foreach kind, sources : explored
  explorers += executable('explore-' + kind, kind + '.c', sources,
    c_args: explore_args,
    link_with: explore,
    include_directories: root_inc,
    override_options: explore_options)
endforeach

# The channel runs on the kernel of channel_kernel.c.
explored_channel = files('../../../rings/doorbell.c', '../../../shm/barrier.c',
  '../../../shm/clock.c', '../../../shm/error.c')
foreach name : ['active', 'align', 'arena', 'bell', 'call', 'calls', 'door', 'events', 'far',
  'open', 'order', 'pool', 'read', 'refuse', 'repair', 'seat', 'serve', 'type', 'type_schema',
  'wait', 'way', 'write']
  explored_channel += files('../../../rings/channel' / name + '.c')
endforeach
# The explored sources call these functions only on paths that no model takes.
unreached = []
foreach name : ['channel_file_close', 'channel_file_enlist', 'channel_file_fetch',
  'channel_file_open', 'channel_has_unread', 'channel_load', 'channel_memory_join',
  'channel_rename', 'channel_forsaken_release', 'petal_far_json_read',
  'channel_rights_give', 'channel_routers_evict', 'channel_table_bytes', 'old_channel_answer',
  'old_channel_call', 'old_channel_claim', 'old_channel_fd', 'old_channel_leave',
  'old_channel_next', 'old_channel_open', 'old_channel_publish', 'old_channel_release',
  'old_channel_send', 'old_channel_sweep', 'petal_channel_set_remove', 'petal_waiter_doze']
  unreached += '-Wl,--defsym=@0@=kernel_unreached'.format(name)
endforeach
explorers += executable('explore-channel', 'channel.c', 'channel_kernel.c', explored_channel,
  c_args: [explore_args, '-include', 'tests/proofs/explore/channel_kernel.h',
    '-Wno-unused-parameter'],
  link_args: unreached,
  link_with: explore,
  include_directories: root_inc,
  override_options: explore_options)
