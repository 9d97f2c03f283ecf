# Programs that need the product's sources with other flags: hooks, sanitizers, or another
# optimization. They exist only with -Dproof_variants=true. The proofs set up such a build for each
# compiler that they use (../targets.py), so the usual build compiles each source once.
channel_own = files('../channel/company.c', '../channel/machine.c', '../channel/party.c')
hostile_own = files(
  '../fuzz/fuzz.c',
  '../fuzz/hostile.c',
  '../fuzz/subject_bcast.c',
  '../fuzz/subject_extent.c',
  '../fuzz/subject_ledger.c',
  '../fuzz/subject_mpmc.c',
  '../fuzz/subject_mpsc.c',
  '../fuzz/subject_pipe.c',
  '../fuzz/subject_spsc.c',
  '../fuzz/subject_tables.c',
)
parsers_own = files(
  '../fuzz/front/engine.c',
  '../fuzz/front/frame.c',
  '../fuzz/front/http.c',
  '../fuzz/front/mcap.c',
  '../fuzz/front/rights.c',
  '../fuzz/front/sqs.c',
)
parser_sources = files(
  '../../../fabric/cli/mcap/codec.c',
  '../../../fabric/cli/mcap/merge.c',
  '../../../fabric/cli/mcap/read.c',
  '../../../fabric/cli/mcap/write.c',
  '../../../fabric/client/remote/frame.c',
  '../../../fabric/front/actors_request.c',
  '../../../fabric/front/http.c',
  '../../../fabric/front/rights.c',
  '../../../fabric/front/sqs/answer.c',
  '../../../fabric/front/sqs/envelope.c',
  '../../../fabric/front/sqs/fault.c',
  '../../../fabric/front/sqs/handle.c',
  '../../../fabric/front/sqs/request.c',
  '../../../fabric/front/sqs/service.c',
  '../../../fabric/front/sqs/signature.c',
  '../../../fabric/front/sqs/text.c',
  '../../../fabric/net/bytes.c',
)

# Nothing links this. It shows the proofs' own sources to the linter and the compilers' warnings.
variant_sources += static_library('variant-sources',
  channel_own, '../channel/crash.c', '../channel/hostile.c', '../channel/kill.c',
  hostile_own, with_fabric ? parsers_own : [],
  kwargs: on_demand)

if not get_option('proof_variants')
  subdir_done()
endif

sanitizers = ['-fsanitize=address,undefined', '-fno-sanitize-recover=all']

foreach level : ['0', '2', '3']
  executable('crash-O' + level, '../crash/crash.c', '../crash/step.c', subject_sources,
    link_with: static_library('rings-O' + level, bare_sources, by_folder['queue'],
      override_options: ['optimization=' + level],
      pic: false,
      kwargs: on_demand),
    link_args: subject_link_args,
    override_options: ['optimization=' + level],
    kwargs: on_demand)
endforeach

# It counts its instructions: see ../crash/step.h. step_tick() is called below the stack pointer.
counted = ['-DSTEP_COUNTED=1', '-mno-red-zone']
executable('interleave', '../crash/step.c',
  c_args: counted,
  link_with: static_library('counted',
    '../crash/interleave.c', subject_sources, bare_sources, by_folder['queue'],
    c_args: [counted, '-B' + meson.current_source_dir() / 'counted'],
    override_options: ['optimization=2'],
    pic: false,
    kwargs: on_demand),
  link_args: subject_link_args,
  override_options: ['optimization=2'],
  kwargs: on_demand)

executable('hostile', hostile_own, bare_sources,
  c_args: [sanitizers, '-DPETAL_ATOMIC_HOOKS="tests/proofs/fuzz/hook.h"'],
  link_args: sanitizers,
  override_options: ['optimization=1'],
  kwargs: on_demand)

# Only the channel and its doorbell have the hook. ../channel/machine.h explains the wrappers.
below_channel = static_library('below-channel', bare_sources,
  override_options: ['optimization=0'],
  kwargs: on_demand)
foreach variant, names : {'hooked': ['crash', 'kill'], 'sanitized': ['hostile']}
  checks = variant == 'sanitized' ? sanitizers : []
  hooked = on_demand + {
    'c_args': [checks, '-DPETAL_ATOMIC_HOOKS="tests/proofs/channel/hook.h"'],
    'override_options': ['optimization=1'],
  }
  channel = static_library('channel-' + variant,
    channel_own, by_folder['channel'], '../../../rings/doorbell.c',
    pic: false,
    kwargs: hooked)
  foreach name : names
    executable('channel-' + name, '../channel' / name + '.c',
      link_whole: channel,
      link_with: below_channel,
      link_args: [
        checks,
        '-Wl,--wrap=clock_gettime,--wrap=epoll_wait,--wrap=nanosleep,--wrap=syscall',
        name == 'hostile' ? '-Wl,--wrap=mmap64,--wrap=madvise,--wrap=fallocate64' : [],
      ],
      kwargs: hooked)
  endforeach
endforeach

if with_fabric
  parser_deps = [jansson_dep, nettle_dep, http_dep, gnutls_dep, dl_dep]
  executable('parsers', parsers_own,
    c_args: sanitizers,
    link_whole: static_library('parsers-traced', parser_sources,
      c_args: [sanitizers, '-fsanitize-coverage=trace-pc'],
      dependencies: parser_deps,
      override_options: ['optimization=1'],
      pic: false,
      kwargs: on_demand),
    link_args: sanitizers,
    dependencies: parser_deps,
    override_options: ['optimization=1'],
    kwargs: on_demand)
endif
