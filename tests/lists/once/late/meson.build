# Tests with rules of their own.
test('busy_workers-system', find_program('../../../apart'),
  args: [files('../../../system/handle.sh'), petal, examples['28-queue'],
    executable('busy_workers', '../../../system/busy_workers.c',
      dependencies: [client_dep, sodium_dep])],
  depends: [petald, petal_front],
  suite: 'long',
  timeout: patience * 300)
