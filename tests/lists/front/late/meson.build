# Tests with rules of their own.
if with_tests and with_fabric
  test('secrets-compat', find_program('../../../apart'),
    args: [files('../../../compat/secrets.sh'), petal],
    depends: [petald, petal_front],
    suite: 'long',
    timeout: patience * 300)
endif

if with_tests and with_fabric and with_python and sanitize == 'none'
  foreach name, cases : {
    'progress': ['partition', 'silent_host', 'large_packets', 'blocked_port', 'dead_host', 'crowd'],
    'answers': ['secrets', 'revoked_key', 'unknown', 'lost_answer'],
    'memory': ['unread_answers', 'stuck_puts'],
  }
    test('front-' + name, python,
      args: ['-B', files('../../../system/front_faults.py'), petal, cases],
      depends: [petald, petal_front, petal_certificate, python_module, python_queues],
      suite: 'long',
      timeout: patience * 300)
  endforeach
endif
