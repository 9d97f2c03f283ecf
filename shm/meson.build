# petal links this object, too, because the library does not export its functions.
cgroup_source = files('kernel/cgroup.c')

shm_sources = cgroup_source + files(
  'barrier.c',
  'cache.c',
  'clock.c',
  'counters.c',
  'crc32c.c',
  'dax.c',
  'error.c',
  'extent.c',
  'histogram.c',
  'ledger.c',
  'name.c',
  'numa.c',
  'kernel/packet.c',
  'peer.c',
  'ref.c',
  'right.c',
  'segment.c',
  'segment_check.c',
)

shm_headers = files(
  'atomic.h',
  'barrier.h',
  'cache.h',
  'clock.h',
  'clock_inl.h',
  'counters.h',
  'counters_inl.h',
  'crc32c.h',
  'dax.h',
  'error.h',
  'extent.h',
  'extent_inl.h',
  'histogram.h',
  'histogram_inl.h',
  'ledger.h',
  'ledger_inl.h',
  'mix.h',
  'numa.h',
  'peer.h',
  'ref.h',
  'ref_inl.h',
  'right.h',
  'segment.h',
)

# A library of their own, for those who loan.
arena_sources = files('arena.c')
arena_headers = files('arena.h')
