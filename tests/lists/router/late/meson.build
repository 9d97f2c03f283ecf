# Tests with rules of their own.
channel_behaviour = executable('channel_behaviour',
  meson.project_source_root() / 'tests/system/channel_behaviour.c',
  dependencies: [libpetalith_dep, cmocka_dep])
test('channel_behaviour-system', find_program(meson.project_source_root() / 'tests/apart'),
  args: [files(meson.project_source_root() / 'tests/system/channel_behaviour.sh'),
    channel_behaviour, petal_router],
  suite: 'long',
  timeout: patience * 180)
test('routers-compat', find_program(meson.project_source_root() / 'tests/apart'),
  args: [files(meson.project_source_root() / 'tests/compat/routers.sh'),
    channel_behaviour, petal_router],
  suite: 'long',
  timeout: patience * 180)
