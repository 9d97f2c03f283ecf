# Tests with rules of their own.
if with_fabric and get_option('b_sanitize') == 'none'
  test('pages-types', find_program(meson.project_source_root() / 'tests/apart'),
    args: [meson.project_source_root() / 'tests/pages/run.py', 'types', meson.project_build_root()],
    suite: 'install',
    timeout: patience * 120)
endif
