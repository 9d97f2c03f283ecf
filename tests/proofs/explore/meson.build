# A program for each kind of ring or table. It links the kind's sources, compiled with the explorer
# in place of the processor's atomics. To add one, add its name: its models are in NAME.c.
explored = ['bcast', 'doorbell', 'extent', 'ledger', 'litmus', 'mpmc', 'mpsc', 'owner',
  'pipe', 'queue', 'socket', 'spsc']
explored_socket = files(
  '../../../rings/socket/gate.c',
  '../../../rings/socket/link.c',
  '../../../rings/socket/receive.c',
  '../../../rings/socket/send.c',
)

# Stacks are switched here, which no sanitizer follows, and hardly a debug build is
# fast enough.
with_hooks = on_demand + {
  'c_args': [
    '-DPETAL_ATOMIC_HOOKS="tests/proofs/explore/hook.h"',
    '-DPETAL_CACHE_HOOKS="tests/proofs/explore/coherent.h"',
  ],
  'override_options': ['b_sanitize=none', 'optimization=2'],
}
explore = static_library('explore',
  'coroutine.c', 'edges.c', 'explore.c', 'history.c', 'order.c',
  kwargs: with_hooks)

# The channel runs on the kernel of channel_kernel.c.
on_kernel = with_hooks + {
  'c_args': with_hooks['c_args'] +
    ['-include', 'tests/proofs/explore/channel_kernel.h', '-Wno-unused-parameter'],
}
explored_channel = files('../../../rings/doorbell.c', '../../../shm/barrier.c',
  '../../../shm/clock.c', '../../../shm/error.c')
foreach name : ['active', 'align', 'arena', 'bell', 'call', 'calls', 'door', 'events', 'far',
  'forward', 'latest', 'open', 'order', 'patrol', 'pool', 'read', 'reference', 'refuse', 'relay',
  'repair', 'room', 'seat', 'serve', 'type', 'type_schema', 'wait', 'way', 'write']
  explored_channel += files('../../../rings/channel' / name + '.c')
endforeach

models = {'channel': static_library('channel-models', 'channel.c', 'channel_kernel.c',
  kwargs: on_kernel)}
variant_sources = [explore, models['channel']]
foreach kind : explored
  models += {kind: static_library(kind + '-models', kind + '.c', kwargs: with_hooks)}
  variant_sources += models[kind]
endforeach

# See ../variants/meson.build.
if not get_option('proof_variants')
  subdir_done()
endif

explored_sources = explored_socket + by_folder['queue']
foreach source : bare_sources
  # coherent.h takes its place.
  if fs.name(source) != 'cache.c'
    explored_sources += source
  endif
endforeach
explored_rings = static_library('explored-rings', explored_sources, kwargs: with_hooks)
explorers = []
foreach kind : explored
  explorers += executable('explore-' + kind,
    link_whole: models[kind],
    link_with: [explore, explored_rings],
    kwargs: with_hooks)
endforeach

# The explored sources call these functions only on paths that no model takes.
unreached = []
foreach name : ['channel_file_close', 'channel_file_fetch',
  'channel_file_open', 'channel_has_unread', 'channel_load', 'channel_memory_join',
  'channel_rename', 'channel_forsaken_release', 'petal_far_json_read',
  'channel_rights_give', 'channel_routers_evict', 'channel_table_bytes', 'channel_sibling_close',
  'petal_channel_set_remove', 'petal_waiter_doze']
  unreached += '-Wl,--defsym=@0@=kernel_unreached'.format(name)
endforeach
explorers += executable('explore-channel', explored_channel,
  link_whole: models['channel'],
  link_with: explore,
  link_args: unreached,
  kwargs: on_kernel)
alias_target('explorers', explorers)
