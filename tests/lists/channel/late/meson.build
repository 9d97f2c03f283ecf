# Tests with rules of their own.
test('compat-3-channels', find_program('../../../apart'),
  args: [files('../../../compat/channels-3.py'), party],
  suite: 'install',
  timeout: patience * 300)
