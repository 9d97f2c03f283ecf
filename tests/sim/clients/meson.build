# The functions that OS_WRAP() defines.
sim_clients_wraps = []
foreach function : [
  'accept4', 'bind', 'close', 'connect', 'epoll_create1', 'epoll_ctl', 'epoll_wait', 'eventfd',
  'eventfd_read', 'eventfd_write', 'fcntl64', 'freeaddrinfo',
  'front_trust_begin', 'front_trust_end', 'front_trust_follow',
  'front_trust_has_certificate', 'front_trust_open', 'fsync', 'ftruncate64', 'getaddrinfo',
  'gethostname', 'getpeername', 'getpid', 'getrandom', 'getsockname', 'getsockopt', 'kill',
  'listen', 'memfd_create', 'mmap64', 'nanosleep', 'open64', 'petal_keyring_load',
  'petal_packet_receive', 'petal_packet_send', 'petal_peer_dead', 'petal_peer_watch_socket',
  'petal_registry_each', 'petal_registry_get', 'petal_relay_run', 'poll', 'posix_spawn',
  'posix_spawn_file_actions_adddup2', 'ppoll', 'pthread_create', 'pthread_detach', 'pthread_join',
  'pthread_mutex_lock', 'randombytes_buf', 'randombytes_uniform', 'read', 'recv', 'secure_getenv',
  'send', 'setsockopt', 'shutdown', 'signalfd', 'socket', 'socketpair', 'syscall', 'timerfd_create',
  'timerfd_settime', 'tls_load', 'tls_trust_begin', 'tls_trust_check', 'turn_of_thread', 'unlink',
  'waitid', 'waitpid',
  'write',
]
  sim_clients_wraps += '-Wl,--wrap=' + function
endforeach

sim_clients_sources = files(
  'absent.c', 'actors.c', 'actors_history.c', 'actors_judge.c', 'actors_process.c',
  'admin_actions.c', 'admin_history.c', 'admin_programs.c', 'bank.c',
  'faults.c', 'file.c', 'front.c', 'history.c', 'judge.c', 'petald.c', 'process.c', 'programs.c',
  'prove.c', 'sharding.c', 'socket.c', 'states.c', 'tls.c', 'workflows.c',
)

prove_sim_clients = executable('prove-sim-clients', sim_clients_sources,
  link_with: [front_static, daemon_static, client_static],
  link_args: sim_clients_wraps,
  dependencies: [sim_dep, client_deps, gnutls_dep])

# The answer to the creation of a split's child is lost, and another node deletes the child.
test('sim-deleted-child', prove_sim_clients,
  args: ['shard-actors', '900154', '1', '20000'], suite: 'sim', timeout: 120)

# Unread answers fill the budget, so a turn with an id runs again until they expire.
test('sim-unread-answers', prove_sim_clients,
  args: ['actors', '76', '1', '20000'], suite: 'sim', timeout: 120)

# An ask cancels its wait while the handle replaces the client of a restored ring.
test('sim-outdated-client', prove_sim_clients,
  args: ['admin', '378', '1', '20000'], suite: 'sim', timeout: 120)

# An ask names a kind of a deleted ring, whose number is an outbox in the next ring of that name.
test('sim-outdated-tag', prove_sim_clients,
  args: ['admin', '621', '1', '20000'], suite: 'sim', timeout: 120)

# A split ends the lease of a message with one try, before the record of its run is stored.
test('sim-late-record', prove_sim_clients,
  args: ['shard-actors', '278', '1', '20000'], suite: 'sim', timeout: 120)

# A split makes a scan repeat its round after the deadline, and a front hangs in both rounds.
test('sim-late-scan', prove_sim_clients,
  args: ['bank', '259', '1', '20000'], suite: 'sim', timeout: 120)

# Beside a full disk, the messages behind a key leave no memory for the load that they wait for.
test('sim-load-beside-full-disk', prove_sim_clients,
  args: ['admin', '77', '1', '20000'], suite: 'sim', timeout: 120)

# A group has filled a member's disk, so that member cannot catch up before the removal.
test('sim-unfollow-beside-full-disk', prove_sim_clients,
  args: ['admin', '4', '1', '20000'], suite: 'sim', timeout: 120)

# The same in a ring whose level needs all three members.
test('sim-unfollow-at-level-three', prove_sim_clients,
  args: ['admin', '881', '1', '20000'], suite: 'sim', timeout: 120)

# A node leads a shard of a new ring, and still knows the deleted ring of that name.
test('sim-shard-beside-deleted-ring', prove_sim_clients,
  args: ['admin', '18', '1', '20000'], suite: 'sim', timeout: 120)

# A ring without room for its consumers must grow, although a member's disk is full.
test('sim-jam-beside-full-disk', prove_sim_clients,
  args: ['admin', '407', '1', '20000'], suite: 'sim', timeout: 120)

# A proposal from before a forced recovery fits the value to which the registry goes back.
test('sim-proposal-before-recovery', prove_sim_clients,
  args: ['admin', '456', '1', '20000'], suite: 'sim', timeout: 120)

# A front that hears nothing still ends waits, and these answers arrive in pieces.
test('sim-news-in-pieces', prove_sim_clients,
  args: ['clients', '898', '1', '20000'], suite: 'sim', timeout: 120)

# A front that was stopped begins a scan's wait after its deadline.
test('sim-scan-at-woken-front', prove_sim_clients,
  args: ['bank', '521', '1', '20000'], suite: 'sim', timeout: 120)
