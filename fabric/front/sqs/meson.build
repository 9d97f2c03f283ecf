# The files without state, which the tests and the load generator link, too.
sqs_pure_sources = files(
  'answer.c',
  'envelope.c',
  'fault.c',
  'handle.c',
  'policy.c',
  'queue.c',
  'request.c',
  'signature.c',
  'text.c',
)

sqs_sources = sqs_pure_sources + files(
  'actions.c',
  'http.c',
  'job.c',
  'keyfile.c',
  'look.c',
  'manage.c',
  'receipts.c',
  'receive.c',
  'sealing.c',
  'send.c',
  'sqs.c',
  'tasks.c',
  'transfer.c',
)
