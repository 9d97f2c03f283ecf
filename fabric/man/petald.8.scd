petald(8) "Petalith" "System Administration"

# NAME

petald - run one node of a Petalith cluster

# SYNOPSIS

*petald* *--config* _FILE_ [*--directory* _DIR_] [*--ready-fd* _N_] [*--allow-same-host*]

*petald* *--help* | *--version*

# DESCRIPTION

*petald* keeps replicated queues in memory and on disk, together with the *petald* of two other
hosts. *petald* accepts messages from programs, and copies each message into the memory and to the
disks of the three hosts. When there are enough copies, *petald* acknowledges the message, and
delivers it to a consumer.

*petald* runs in the foreground until SIGTERM or SIGINT, and then exits with status 0. A service
manager should run *petald*, because *petald* must be started again after a crash.

# TERMS

|[ node
:< A *petald* with its directory. Nodes have numbers from 1 to 255.
|  ring
:  A log with one or more queues. Three nodes keep a copy of each ring.
|  domain
:  A group of nodes that can fail together, such as those of one rack. The copies of a ring are in
   different domains, unless too few are up.
|  member
:  One of the three nodes that keep a ring.
|  primary
:  The member that accepts and delivers messages. The other two members are its backups.
|  epoch
:  A numbered period in which a ring has the same primary, members and queues. If any of them
   changes, the next epoch begins.
|  record
:  An entry in the log of a ring. A record puts messages into queues, or acknowledges messages, or
   both.
|  lsn
:  The number of a record in its ring.
|  level
:  The failures that an acknowledged record survives: none, local, mem2, mem3, disk2 or disk3. See
   *LEVELS* in *petal*(1).
|  registry
:  A small replicated store on the nodes of a cluster, which contains the members and the primary of
   each ring.
|  incarnation
:  A random name for the memory of a node. The name changes when *petald* starts with empty memory.
|  journal
:  The file in which a node keeps the records of all its rings on disk.
|  consumer, lease
:  A consumer is a program that takes messages from a queue. With each message, the consumer gets a
   lease: the right to work on the message until a deadline.

# OPTIONS

*--config* _FILE_
	The configuration: see *petald.conf*(5). Required.

*--directory* _DIR_
	Change to this directory first. All relative paths, also that of *--config*, begin at this
	directory.

*--ready-fd* _N_
	When programs can connect, write the line _ready_ to this file descriptor, and close it.

*--allow-same-host*
	Let nodes of different domains run on one host, to try a cluster. *allow_same_host* = _yes_
	in the configuration does the same.

# START

*The provider.* *petald* sends records to other nodes by a provider of libfabric. First, *petald*
tests this provider at the node's own address: see *PROBE* in *petal*(1). The test takes some tenths
of a second, or longer on a busy machine. If the test fails, *petald* says which check failed, and
exits with status 1. If the test passes, *petald* writes the result to the file _probe_ in the
node's directory, and does not test again at the next start. *petald* repeats the test only after a
reboot, and after a change of the provider, the address, libfabric or *petald*.

*The other nodes.* When a node starts, the other nodes compare it with their own list of nodes. The
other nodes refuse a node in three cases:

- The node listens at another address than the other nodes have in their list. Then one of the
  configurations is wrong, or two nodes have the same number.
- *petal node remove* has removed the node.
- The node runs on the same host as a node of another domain, without *--allow-same-host*.

A refused node reports the reason on standard error. A refused node exits with status 1, unless
another node has accepted it.

*Nodes of the same host.* For each of them, *petald* listens at an abstract unix socket whose name
begins with "petalith-logs-". A backup passes the memory of its rings to its primary there, if both
run as the same user: see *map_backups* in *petald.conf*(5).

*The clock.* When a node starts, its clock may differ from those of the other nodes by up to 30
seconds. If the difference is larger, the other nodes refuse the node until its clock is correct,
and report the difference on standard error. You may set the clock while the node runs. The
cluster's time follows only if most connected nodes agree, and the node logs when its host differs.

# RESTART

After a restart, *petald* has the memory of its rings only if *keep_memory_ms* in *petald.conf*(5)
was long enough. If the memory is lost, each ring continues in one of these ways:

- *The node was a backup.* The node reads the ring from its journal, and the primary sends the
  missing records. Meanwhile, programs can use the ring.
- *The node was the primary.* If the other two members still have their memory, one of them has
  become the primary.
- *All members lost their memory*, as after a power cut everywhere. Two of the three members recover
  the ring from their journals, some seconds after the second member has started. The ring continues
  with the log of the disk that has the latest record. This log has all records that were
  acknowledged at disk2 or disk3, and may have later records, too.

If only one member has started, the ring waits for a second one. *petal recover* says for which
member the ring waits: see *petal*(1). There is one exception: a ring that was created with the
minimum level mem3 or disk3 (see *ring-create* below). Each member of such a ring has all
acknowledged records. So a single member continues alone when the other members have been away for
*member_out_ms*.

If the journal is damaged, *petald* renames it to _journal.damaged_, and reports the place of the
damage. *petald* continues with a new journal, and the other members send all records again. Until
the other members have sent all records, no ring can be recovered from this journal after a power
cut, and *petal status* exits with status 1. Then *petald* deletes the damaged file, unless a ring
has a loss that is not confirmed. If the new journal is damaged, too, while _journal.damaged_
exists, it is kept as _journal.damaged.2_.

*petald* starts a second process, _petal-memory_, which exits shortly after *petald*. This process
lets the other nodes notice sooner that *petald* was killed. _petal-memory_ also stores the number
of the last record, so that the next *petald* knows how many records are lost.

# FAILURES

The nodes handle these failures by themselves. docs/reference/failures.md lists those that programs
see. A learner is a member that is catching up, and has no vote. A candidate is one that is trying
to become the primary. The counters are in *petal status --json*.

## Members

A member stays away
	After *member_out_ms*, *when_out* applies. A missing replacement is logged, and counted as
	_no_spare_. After four times that long, another server gets the vote of an absent voter.

The primary's *petald* is suspended
	Another member takes over. Calls return -PETAL_EUNKNOWN after 2 s or more, and requests to
	that *petald* return -ETIMEDOUT.

The primary and a backup are lost at once
	The last member continues alone or waits: see *RESTART*. The ring opens once it has new
	members or is degraded.

A bug breaks an invariant
	*petald* logs "invariant NAME is broken", and aborts before the wrong state reaches a disk
	or another node. Its rings fail over as after any crash, and it can be started again.

*petald* restarts within *keep_memory_ms*
	It checks every record and keeps its vote, although the primary may change. If
	_petal-keeper_ has failed, or the memory is damaged or incomplete, the node starts empty, as
	a learner.

A candidate's disk fails, or it is cut off from the registry's leader
	The other members relay between it and the registry. If it cannot write its promise, another
	member takes over.

A candidate cannot open the ring
	It retries each second. After the second try it yields, if both other members have their
	memory. If the log has no room for the next epoch's first record, it doubles the ring, and
	logs that.

A candidate fails during a recovery
	Another member starts over in the next epoch. Nothing is lost, because members keep their
	old logs until a recovery completes.

A primary is halted, and no backup has joined it
	After 5 s it gives up its memory and begins a new epoch, as if restarted.

A backup sends invalid positions
	The primary ignores them, counts _bad_messages_, and disconnects it.

Two nodes have the same identity
	With the same directory or local address, the second does not start. Otherwise the cluster
	refuses the one with the unknown address, which exits with 1. The real node briefly loses
	its connections, so its rings may fail over.

A member fails during a move or a replacement
	The old member keeps its copy, even through a power cut, until the new one is complete. If
	the ring has no primary for 3 s, the move is undone. This needs the old member, one current
	member, and a majority of voters; if no current member is left, run
	*petal recover --accept-loss* on the old one. If the new member's disk fails or hangs, its
	memory counts alone, and the old member returns with its disk only if that memory is lost
	too.

*petald* refuses a program
	It is another user's, one too many, or one whose exit *petald* cannot detect (another PID
	namespace, before Linux 6.5). The refusal counts in _bad_requests_, and
	*petal_client_why*(3) has the reason.

A new certificate is unusable
	The front logs why, and keeps the old one until it restarts.

## Memory

A member's memory is corrupted
	Checksums are verified at each take, before a log on disk is replaced, and at the latest in
	a new epoch. Records that are fetched again from other members or the journals count as
	_mended_.

The primary's shared memory is invalid
	The ring halts there, and *petald* reports the place. Another member takes over with a good
	copy, since records are checked before they are sent. The halted node has no vote until it
	has the new log. If a second copy is lost first, and the ring stays closed for 5 s, it votes
	with its journal.

A producer stalls between claim and publish
	The next epoch gets new memory, because the producer may still write to the old one.

The provider cannot lock enough memory
	*petald* warns at startup. A ring above the limit stays closed on this node, and the log
	names the required RLIMIT_MEMLOCK.

## Disks

A disk hangs
	After 3 s without a completed write it counts as failed, and it catches up when it responds
	again. A registry leader with a hung disk falls silent, so another is elected.

A disk fails
	Its journal accepts no more records, and *petal status* shows FROZEN. With fewer than two
	working disks after a failover, *petal_producer_outcome*(3) returns -ETIMEDOUT instead
	of -ENOENT. If the second disk is lost during a recovery, the ring continues and reports a
	possible loss.

The registry cannot write
	It stops on this node and keeps its keys, tests the disk each second, and then rejoins.

A member has a new disk or an empty directory
	It is a learner, and a recovery after a power cut cannot use the disk until it has all
	records.

The newest batches are torn or damaged after a crash
	Both look alike, so *petald* drops them, and the disk is in doubt until it has caught up. A
	recovery waits for the third member, unless the second has all dropped records. It reports a
	loss at disk2 only if the third disk is empty.

The journal has no room for a batch
	The batch waits until older ones have moved to _bases.0_, while the memory levels continue.

Records in _bases.0_ are damaged
	A scrubber finds them (2 MB/s, an hour between rounds), and the node rewrites its log from
	memory in a new epoch. If the start finds them first, the disk drops that ring's log, and
	has no vote until it is refilled. A batch that is damaged when it moves to _bases.0_ freezes
	the journal, and the next start finds the damage.

The file _bases.0_ is missing, or its table is damaged
	One damaged copy of the table is rewritten from the other. Otherwise the start drops the
	logs that had records there, which _journal.0_ lists, and keeps the rest.

# SIGNALS

After SIGTERM or SIGINT, *petald* first sends the last records of the rings that it leads to a
backup, which takes at most one second. Next, *petald* writes to disk the records that are only in
its memory. *petald* waits as long as the disk makes progress, and logs that it waits after two
seconds. If the disk makes no progress for 10 seconds, has failed, or has no room in the journal,
*petald* names the rings that it could not write, and exits with status 1.

After SIGHUP or SIGUSR1, *petald* continues. If standard error is a file, *petald* opens the name
that this file had at the start, so that *logrotate*(8) can rename the log. The name must not be a
symbolic link. *petald* does not read its configuration again, but the front reads its certificate.
Only if standard error is a terminal, SIGHUP stops *petald* like SIGTERM.

# LOG

*petald* writes one line for each event to standard error, with the time in UTC and the severity of
the event:

```
2026-12-22T15:54:52.118Z info petald: node 2 'b' is up, at 10.0.0.2:7101
```

The severity is _error_, _warning_, _notice_ or _info_. If standard error goes to the log of
systemd, the lines have no time and no name, because systemd adds both. *journalctl -p warning*
selects lines by their severity.

If the program that reads the standard error of *petald* is too slow, or the disk of the log file
hangs, *petald* does not wait, but drops lines. A later line says how many lines are missing.

These are the most important lines:

_start: version V, node N 'NAME' of cluster 'C', in 'DIR'_ (info)
	The first line. If the start fails, *petald* writes an _error_ instead.

_reads the journal 'FILE' of N MiB_, or _makes, and fills, the journal ..._ (info)
	*petald* reads or creates its journal, which may take some time. *petald* writes this line
	only for a journal of 1G or more.

_audit: WHO: REQUEST: done_, or _audit: WHO: refused: REASON_ (notice)
	A user or a client key has changed a ring, a key or a node, or the front has refused a
	client.

_ready: serves processes at ... and nodes at ..._ (info)
	Programs and other nodes can connect.

_node N 'NAME' is up, at ADDRESS_ (info)
	The other node has connected, and matches the configuration.

_node N 'NAME' is gone: WHY_ (warning)
	The connection to the other node has ended, or its heartbeats have stopped.

_this node waits for node N 'NAME' at ADDRESS: WHY_ (warning)
	The other node has not connected within two seconds after the start.

_refused: WHO, and what was expected_ (warning)
	*petald* has refused a node or a program. For each reason, *petald* writes at most one such
	line in a minute. The line also has the number of refusals since the previous line.

_ring 'R': the primary in epoch E is node P; this node is ..._ (info, notice)
	The role of this node in the ring has changed, or the ring has another primary. After a
	failover, the severity is _notice_, and the line names the former primary.

_the journal is full for new messages, ..._ (warning)
	The disk lacks room for more waiting messages. This node's rings apply backpressure to their
	producers, and consumers continue.

_the journal takes new messages again_ (notice)
	The producers continue.

_the journal is full, ..._ (warning)
	No record reaches disk2 or disk3 until the journal has room. Records still reach the other
	levels, until the memory of their ring is full, too. The line says how much space the disk
	lacks.

_the journal has room again_ (notice)
	Records reach disk2 and disk3 again.

_ring 'R' is deleted_ (info)

_stop: asked to end by SIGTERM, from process P_ (info)

_end: status S_ (info)
	The last line.

The same refusal of a client appears in the audit lines once a minute, and at most 32 different ones
do; a later line counts the others. A change whose caller has gone before the answer ends with
_outcome unknown_. A rollback appears as a *ring-delete*, and a *ring-create* with _restoring=true_.
*petal actors* reports its own *actor-drop* and *actor-delete*. The work of consumers is not logged.

# OTHER HOSTS

If the configuration has *clients* for this node, *petald* starts the process _petal-front_, which
serves all programs of other hosts. *petald* starts another front if this one dies, or stalls for
five seconds. The front stops together with *petald*.

Clients of SQS and of _petal://_ need a key of *petal client*, and TLS unless they are on loopback:
see *tls_certificate* in *petald.conf*(5). The rest of this section is about programs beside another
*petald*.

When a program's connection ends, the messages that the program had taken return to their queues. If
the program's host fails or is cut off, the messages return only after some seconds.

A program needs a pass to connect, which it gets from the *petald* of its own host, and always uses
TLS. The front closes a connection that stays silent for two seconds at its start.

Programs connect over TCP, unless their own node and the primary both have *relay_port*. Then a
router named _petal-relay_ on each of the two hosts carries the connection over the provider. The
program needs a pass, as over TCP. If a relay dies, *petald* starts a new one, and the programs
connect again. If the relays cannot reach each other, the programs wait, and the log says why.

## Relays

A relay uses the node's keys, and carries no channels. Except with _verbs_, the firewall must allow
TCP to *relay_port*. A client for which a ring on its own host has no free opening uses TCP.

- A host has up to 256 connections to each other node, one for each client or worker process.
  Further clients wait.
- Each program has up to 512 KiB in flight in each direction, and a slow one delays no other.
- A relay locks about 3 MiB for each node and direction in use.
- A relay that hangs is replaced after about 5 s, unless it only waits for a CPU or a disk. If the
  network fails, both relays close the connections after 5 s.

## How clients follow the primary

A front tells native clients about the other fronts whenever the nodes change, so a connected client
outlives the replacement of all hosts. After 200 ms without progress, a client opens up to three
more connections. It switches only to a front that has a newer primary, or that reaches the ring
while its own cannot. At a front with more than 400 connections, waiting clients keep a second
connection to another node instead of pinging often.

If other nodes cannot connect to a running node's front, *petal status* fails, and rings that
clients ask for get another primary within about 5 s.

## The end of a connection

Leased messages without a key return to their queues at once. Keyed messages and owned queues wait
for a worker that may still be alive, and stay with it if it shows that in time. They return:

- at once if the program closes its client, but after 10 s if its front has just failed or does not
  know the primary;
- at once if the program dies, and its kernel closes a direct connection cleanly. A connection is
  direct if both ends see the same addresses and ports;
- after 10 s at a reset, as when a program dies with unread replies, and at a close through a proxy,
  relay or NAT, which may hide a reset;
- 2.5 s after the client's host has been silent for 8 s, and owned queues a second later. The kernel
  answers for a worker that is busy computing.

## The memory of a front

A front accepts up to 65,536 connections, within the hard descriptor limit of *petald*. A client
with more than 4,096 rings or shards opens a second one. Beyond each connection's fixed memory,
requests and unread replies share 256 MiB:

- Above half of that, the front returns one message for each take or receive.
- Above 7/8, it answers SQS requests of more than 64 KiB with 503 RequestThrottled.
- Above all of it, it closes the connections that hold the most. Native clients reconnect, and retry
  with fewer calls in flight.

# PLACEMENT

## Votes

A voter of the initial list counts even if it has never run. The vote of an absent node goes to a
healthy server in the domain with the fewest votes. With three or more domains, no domain gets half
of the votes, so a vote, or a new node, may have to wait for another domain. A node that returns
gets a vote again only if that spreads the votes more evenly.

Each such move changes the list of nodes. Each change of the list causes an election in the
registry, which delays failovers and new rings. Node numbers are reused only after 255, and client
nodes count toward the limit of 64.

## New rings

The primary is the node with the fewest primaries in the domain where the ring is created, or among
all servers if it is created on a client node or through a front. The backups are running nodes of
two other domains, preferably those with the least ring memory. Nodes that were slow lately or have
an announced absence come last, and a node without the memory or disk space is skipped.

A ring can be created while one of three nodes is down, but mem3, disk3 and a failover then wait for
that node. If a whole domain has been down for *member_out_ms*, the ring gets a second host of
another domain instead.

## Failback and balancing

If a node fails again within 16 times *failback_ms*, its next wait doubles, up to 64 times the
first. Such a node, or one that was slow, also waits longer for rings from balancing. Primaries move
only to nodes with a *clients* address.

A ring's load is its peak rate of records, which fades by half in about half an hour, so bursts do
not move it back and forth. These times scale with *failback_ms*. Balancing and *petal place* choose
only nodes whose disk has twice the room for the ring's backlog and history. A lost member is
replaced by a node with room if there is one, or else by any.

- A primary that programs of its host use stays until an hour after their last use, or until an
  election in the registry.
- A ring stays while a member is away, or while a worker holds a message for long.
- The copies of a ring at mem3 or disk3 stay until its backlog is below 16 MiB, because its
  producers would wait for the copy.
- A ring that has replaced a host does not remember it, so announce the reboot of a host whose rings
  must stay.

## Memory for a failover

*petald* prepares the memory of a ring's next epoch at about a second per GiB, unless less than 64
MiB would be left. A failover waits for that memory, or allocates it. *petald* releases it if a new
ring needs it, or if the host has less than 16 MiB left. Programs on the primary's host must still
unmap the pages that they used, which takes longer for a large ring. *petal bench failover --bytes
536870912 --rounds 20 --only primary* compares 512 MiB with 16 MiB, and *--case full* fills a
quarter of each ring.

A ring of 256 MiB or more with states prepares only half, which suffices for the failover. With its
index, it takes 1.7 times its size, or 2.2 times with huge pages or a provider that pins memory.

With *huge_pages* = _require_, reserve the rings' memory including that for a failover, plus 4 MiB
for each ring. After a change of *numa_node*, kept memory moves only in a ring's next epoch. Several
NUMA nodes are tested only in a virtual machine.

## Sparse rings and many rings

A sparse ring uses memory only for its tables, less than 1 MiB for a queue, and its records, except
with providers that pin memory, such as _verbs_. The primary frees pages soon after their messages
are done, and a backup after 250 ms of quiet. The disk reserve is the usual one. Above
*ring_memory*, producers wait at a backlog of 512 KiB, and after each 512 KiB until the backups have
freed their pages. Consumers and their results are not limited.

After 250 ms without a record, a ring rests, and its next record costs one more message to each
backup. Rings prefer their first primary after a restart of all nodes. With more than 64 rings, all
nodes are busy after one comes or goes, so for the next 30 s a node may be silent for 2 ms per ring,
up to about 2 s.

# BACKLOGS

Ready messages spill when a backlog builds up, and return when consumers have few left. Delayed
messages and retries spill if they are due in over 2 s or crowd the ring, and return when they are
due. Messages behind a blocked key spill when they keep other keys from consumers, and any that
nobody takes spill when others need their memory and the ring cannot grow. Due messages come before
the ready backlog, in time order, but retries take turns with it.

A message first reaches all working disks, and at least two. Spilling adds no encryption. Backlogs
leave about 3 % of the file system free, from 8 MiB to 4 GiB.

A delayed message blocks its key also while it is on disk, where it takes 33 bytes more for the
pack's index of keys. A keyed message, and the newer ones of its queue, may wait while the primary
reads these indexes: all of them after a failover, restart or resize, and otherwise only a few.
Beyond two million keys the reads take longer, and a larger ring shortens them.

Expired messages leave the disk only while few of the queue's messages are ready in memory. The sum
of a queue's counts is exact, but on disk a blocked, expired or almost due message may count as
ready, and one behind a delayed message of its key as delayed.

At a queue's limit, the results of workers wait too, unless that could deadlock a cycle of queues.

The times of a history are the cluster's, never precede the put, and never decrease. A failover can
make the newest ones later, by up to a second without a backlog. The newest messages stay in the
ring until they fill a file. A reader needs the right _take_ at a front. The copies for a new group
keep their key and trace, and leave out expired messages.

## Missing packs

Former members keep their files until the new ones have them. A ring whose minimum level needs a new
member stays closed until that member has all files.

While no running member has a good copy of a file, the messages from that file on wait. So do those
of keys that may be in it, for up to a minute after the repair, and after a failover the puts at
mem3 or disk3. Readers of a history can continue from a later time, while new groups and members
wait.

*petal recover* refuses to skip a file that a hung disk has, until the disk responds or its node
stops. Skipping a file opens a ring that it had kept closed, and counts as a loss. A backlog's
counts include the skipped messages until consumers reach the next file.

# RECOVERY

## Hung and full disks

A slow disk gets smaller writes, and does not count as hung while it writes 64 KiB, or one longer
message, in 3 s. After a sudden slowdown, it may count as hung until its large writes finish. A node
notices a hang only when it has something to write. Meanwhile it cannot vote, and its copy of the
registry is stale: it may miss new rings and revoked keys, and list deleted rings.

A write that fails despite the disk's reserve is retried every second. If the registry has stopped
for lack of space, the node neither votes nor learns of changes. A new node needs *journal_bytes*
plus 16 MiB to start.

A full journal still accepts short messages for nearly empty queues, and the results of workers. If
these fill it further, results longer than their input wait until their queue is consumed.

## Slow members

The primary tries a detached backup again after 2 s, and then every 4 s. The backup returns at once
if another member fails, or if the others are hardly faster without it. A node that was slow takes
no slow node's place for five minutes.

If a primary waits for a CPU, or its records keep taking over 50 ms to reach either backup, one
backup sends test data to the other for a second, at four times the primary's rate. It gets the ring
only if it keeps that pace, so both backups must be up. A failed test is repeated after 10 s at the
earliest. If programs of the primary's host have the ring open, the backup needs a *clients*
address. Behind a narrow link, producers pause until the backup has all records.

## Restored directories

*petald* recognizes copied files by their creation time, even if they overwrote the originals. A
restored node waits for a majority of voters that were not restored, or else for all nodes that
store rings.

A disk snapshot looks like a power cut, and is recognized by stamps. Nodes exchange them after each
change of the registry and while they write: once a minute, or once a second while a node is away. A
snapshot that lacks no stamp passes as a restart. After a fork, neither side overwrites the other,
and the side with most voters continues. The fork is forgotten if the restored node starts seven
more times before the sides meet.

## After a forced recovery of the registry

The cluster remembers its last six such recoveries. The remaining registry may lack the last changes
of a ring, such as a growth or a split. Each member stores the settings that it has followed within
about 0.1 s, and writes them back, unless the ring has been changed or deleted since.

A ring with shards that seems half created may have data, so the nodes then never delete one by
themselves. They open it if it has all its shards, and otherwise log a warning.

## Losses

Further losses widen the reported range, and no recovery erases it. Programs still see a confirmed
loss in *struct petal_ring*. A node that returns with the lost records discards them, and logs their
number.

# RDMA

On the way _rdma_, a record of more than 64 KiB waits for the backup's answer, and so do the records
behind it until that answer comes. A stopped backup keeps counting until its heartbeats time out,
its ring is full, or its receives are used up.

A backup without *poll_us* = _always_ uses a receive for each batch on the way _rdma_, and for each
write on the way _network_. A record of 64 KiB or more always uses one, and so does each encrypted
write, which travels as messages of up to 8 KiB. A node posts 1,024 receives for each connection,
fewer in a cluster of more than 16 nodes, and 64 under a limit on locked memory. If it pauses until
they are used up, receiver-not-ready errors stall that connection for all rings.

With *poll_us* = _always_, the loop makes no system call for a put, apart from those of the journal.
It calls epoll every 200 us, reads the host's memory limits once a second, and occasionally starts a
thread for housekeeping. A ring that has had no record for 10 ms calls *membarrier*(2) once.

*petald* raises its soft limit on locked memory to the hard one, and logs the size needed if a ring
does not fit.

*petald* refuses iWARP, which cannot notify a peer of a write, and adapters that cannot send 64
bytes inline. It also refuses Slingshot, which registers memory for a single endpoint, while
*petald* has one for each peer.

## Providers without connections

- *FI_EFA_IFACE* and *FI_OPX_HFI_SELECT* choose among several adapters: see *fi_efa*(7) and
  *fi_opx*(7).
- The libfabric of Debian 12 and 13 lacks _opx_, and *petald* cannot use _psm2_. Use _verbs_, or
  another libfabric.
- *petald* uses the fabric _efa_, although libfabric lists _efa-direct_ first since 2.1. With
  libfabric 1.17, set *FI_EFA_USE_DEVICE_RDMA=1* on hosts whose adapter has RDMA.
- _efa_ locks packets of about 8 KiB for 256 sends and 256 receives per peer.
- A relay with connections polls, as *petald* does. Closing a lost node's endpoint can take a second
  or more, and happens in a background thread.
- _opx_ does not start with *FI_MR_CACHE_MONITOR=disabled*. *petald* and *petal router* set that
  value only for _verbs_ and _efa_, and only if it is unset.
- *tcp;ofi_rxm* and *verbs;ofi_rxm* are only for tests. With the second, *petald* polls, because
  libfabric 1.17 can crash if a connection ends with an unread notification.

Memory keys have 64 random bits with *tcp;ofi_rxm* and _opx_, but only 16 with _opx_ of an older
libfabric; *FI_OPX_PKEY* sets a partition key. With _efa_ and *verbs;ofi_rxm*, the adapter chooses
32 guessable bits, so isolate the network. *ofi_rxm* has no authorization keys, and with
*tcp;ofi_rxm* any connection can stop *petald*.

# SECURITY

Nodes use ECDHE, and fronts speak TLS 1.2 and 1.3. Node numbers, public keys, the times of tokens,
and the sizes and times of records remain visible between nodes. *petald* closes a connection with
another key or cluster before libfabric or the registry reads from it. No node can add a public key
to another host's file. A node that was down learns of a revoked node key seconds after its start.

A front needs a client's secret itself to check SQS signatures, so *petald* encrypts it for the node
keys before it enters the registry. With key pairs, restoring client keys needs one node's secret
key. With a shared key, the directory's files whose names begin with _vault-_ decrypt the secrets,
which lets them survive a change of that key. A front whose list of keys is not confirmed answers
SQS with 503, and redirects native clients. Receipts carry a MAC, so a client cannot derive those of
others.

A cluster holds up to 1,000 client keys, each with about 3,800 bytes of patterns. Each right shows a
queue's counts, and any right for an existing ring lets a client's call to create it succeed. With
the right _manage_, a client can send *ring-delete*.

The replies of durable actors share the queue _actor-answers_. Unless a key may take the whole ring,
it cannot list that queue, and reads only the replies of kinds that it may put or take. It cannot
write there either, except as a worker, which may also take another queue and put _dead_. Replies
that workers of 0.4.0 stored have no kind, so a client that guesses the actor and the id can read
them.

Programs get only the primary's log. A backup passes its own log only to a process of its own user,
and the primary accepts logs only from that user. So run the nodes of a host as different users if
they must not trust each other's memory.

With end-to-end encryption, a producer's retry that puts the same encrypted bytes twice has its
second copy refused as a replay. Other holders of the key can neither change a signed message nor
encrypt it again as a new one.

# SQS

The front serves the protocol of Amazon SQS. docs/reference/sqs.md shows how to use it, and lists
the differences from Amazon.

## Requests and rights

Requests use JSON or Query, with a version 4 signature in the header or a presigned URL, and up to
15 minutes of clock skew. A request above 4 MiB gets 413, and one slower than 10 s plus 1 s per 64
KiB gets 408. A connection is closed after 120 s without a request. An abandoned long poll takes no
message. When a key is revoked, its long polls get 403, its move tasks fail, and its other requests
in flight complete.

Queue URLs use the request's *Host*, and the scheme of *X-Forwarded-Proto* or the connection, unless
*sqs_url* is set. A TCP load balancer needs its name in the certificates, and also serves native
clients. *CreateQueue* fails with *OverLimit* if a node lacks the disk space.

*put*
	Allows sends, and being the target of a *RedrivePolicy* or a move task.

*take*
	Allows receives, deletions, visibility changes, starting and cancelling a move task, and
	setting a *RedrivePolicy* whose target the key may take from.

*manage*
	Allows creating, deleting and purging queues, and changing attributes, tags and permissions.

Any right allows *GetQueueUrl*, *GetQueueAttributes*, the *List* actions, and *CreateQueue* of an
existing queue.

## Encryption keys

A change of *SqsManagedSseEnabled* applies to later messages, and earlier ones stay readable. A dead
letter is encrypted if the message was, or the target queue is. A restore into another cluster
stores the old key in the registry, encrypted with the present one. *petal doctor* reports missing
keys.

A node has no usable key
	It returns 503 for encrypted queues, and refuses to enable the attribute. Its new queues
	report _false_.

A node lacks a key that others use
	It returns 503 for all receives, without counting them, and for encrypted sends.

Only one node has a key
	Encrypted sends there wait up to 15 s for a second node to get it, and then return 503.

All nodes have dropped a key too early
	Receives of its messages return 503, and count. *petal status* names the key.

## FIFO groups, dead letters and move tasks

A receive gets up to ten messages of a group, in order, and later ones wait until these are deleted.
As at Amazon, the oldest returns as soon as it is visible, even while the others are in flight or
after a failover.

A dead letter moves in the background when a receive finds it. The front copies before it deletes,
so a crash loses nothing, but may leave a duplicate in a standard queue. The message stays in flight
until the copy reaches its level. A FIFO message first leaves its group, and its next try relies on
deduplication, so it needs a receive within five minutes.

If the dead-letter queue is full or unavailable, the message counts as delayed, and a receive
retries it after 1 to 32 s, so FIFO dead letters may arrive out of order. The metric
*petal_front_sqs_failed_moves_total* counts these failures, and *petald* logs at most one a minute.

*StartMessageMoveTask* moves one message at a time in the same way, and waits while the destination
is full. If its node dies, another continues after about 5 s, and the count of moved messages may be
too low.

## Strict mode

With *sqs_strict* = _yes_, these requests are answered as at Amazon.

*FifoQueue=false*
	Strict: *InvalidAttributeName*. Otherwise it is accepted.

*ListQueues* at a queue's URL
	Strict: *InvalidAction*. Otherwise it is accepted.

A request without an action
	Strict: 404 *UnknownOperationException*. Otherwise 400 *MissingAction*.

An empty *Failed* of a send, or empty *Attributes*
	Strict: omitted. Otherwise present.

*ChangeMessageVisibility* with an earlier handle
	Strict: it changes the current receive, or gets *InvalidParameterValue* in a FIFO queue.
	Otherwise *MessageNotInflight*.

A late *ChangeMessageVisibility* in a FIFO queue
	Strict: *InvalidParameterValue*. Otherwise it is accepted for a group's oldest message, if
	nobody holds it.

A dead letter
	Strict: it keeps its receive count, and its *MessageId* becomes its deduplication id.
	Otherwise it counts from 1, and keeps its deduplication id.

A new *DeduplicationScope*
	Strict: it applies after 60 s. Otherwise at once.

## Native clients

The queue _orders_ is a ring named like _sqs-orders-5f0c1e7a_, with up to 18 characters of its name.
A native client with rights for that ring uses its queue _messages_, where this line precedes each
body from SQS. An empty JSON object is omitted.

```
sqs1 MESSAGE_ID SENT_MS SENDER {"attributes": {...}, "system": {...}}
```

Native producers can omit the line. SQS delivers their binary messages in base64, with the attribute
*PetalEncoding*. A native consumer takes one message of a FIFO group at a time, possibly while an
SQS client holds later ones.

For an encrypted queue, a native client needs the key file, or else it gets ENOKEY. A queue that
0.5.0 or earlier has created refuses its plaintext puts once *SqsManagedSseEnabled* is set again.

# SOCKET

Programs of this host connect to _DIR/petald.sock_, where _DIR_ is *dir* of the configuration. This
is a unix socket of type SOCK_SEQPACKET. Only the user of *petald*, root, and the members of *group*
in *petald.conf*(5) may connect. Programs normally use the C functions of *petalith/fabric/node.h*
and *petalith/fabric/ring.h*, which send the requests below. Messages do not go through this socket.

A request is one JSON object in one packet of at most 327680 bytes. A reply has the same form. The
key _op_ names the operation. If a request has an integer _id_ other than 0, its reply has the same
_id_. If a program sends several requests, the replies may come in another order.

Each reply has _ok_. If _ok_ is true, the reply has the keys that are listed below. If _ok_ is
false, the reply has _error_, a negative number, and _message_, a sentence for people. The lists
below name an error without its minus sign, such as ENOENT for -ENOENT. *petalith/shm/error.h*
defines the numbers from -5000 down. For a request that is no JSON object, the error is -5000. For
an unknown operation, the error is EINVAL.

Keys that end with \_ns are times in nanoseconds. Keys that end with \_pos are positions in the log
of a ring, in bytes since the ring began.

When a connected process dies or closes a ring, the messages that the process had taken return to
their queues.

*{"op": "hello", "version": 2}*
	Check the version of the socket's protocol. Programs should send this request first. Reply:
	_node_, the number of the node, and _name_. The error is -5001 if *petald* uses another
	version of the protocol.

	A program that speaks several versions names the newest one in _version_, and the oldest one
	in _least_. Then _version_ in the reply is the newest version that both sides speak.

	While programs have all their connections, eight more are open to programs that add
	_watches_: true. They may only send *status*, *rings*, *status-of*, *ring-of* and *times*. A
	ninth connection closes the oldest of them. But first, a connection that has sent nothing in
	its first two seconds loses its place to the new one.

## status

*{"op": "status"}*

The node replies with these keys:

|[ _node_, _name_
:< number and name of this node
|  _pid_, _uptime_ns_
:  process id of *petald*, and the time since its start
|  _incarnation_
:  name of the node's memory
|  _lineage_
:  _restored_: whether the directory is a copy that has not caught up with the registry yet;
   _refuses_: the nodes with a different history; _diverged_: whether there is such a node
|  _spill_
:  since 0.4.0: _on_, whether backlogs spill to disk; _free_bytes_, the room for them on this disk;
   _damaged_packs_, the files that the scrubber has found damaged since the start
|  _balance_
:  since 0.5.0: the _state_ of *petal balance*; _detail_, its reason or the present move; _away_,
   the announced absences, each with the node's _name_ and _left_ms_
|  _busy_
:  since 0.5.0, for a recent period of five seconds or more: _percent_, the share in which the
   busier of *petald* and its front worked or waited for a CPU, without polling; _records_s_, the
   records per second of all rings that this node leads; the busiest _ring_, and _ring_records_s_
|  _replacing_
:  since 0.5.0: the rings whose *petal restore --replace* is running, or was interrupted
|  _mirrors_
:  since 0.4.0, if mirrors have reported: for each its _name_; _reported_ns_, the age of its last
   report; _silent_, whether three reports are overdue; _lag_ns_, the highest lag before that
   report, plus the report's age if the mirror is silent
|  _stale_address_
:  a sentence if _petald.conf_ gives this node another address than the cluster's list of nodes;
   otherwise empty
|  _programs_
:  _open_: connections of programs; _limit_: the most that *petald* takes; _most_pid_: the process
   with most of them; _most_: their number
|  _complete_, _rings_
:  as in the reply of *rings* below

_nodes_ has an object for each node of the cluster:

|[ _node_, _name_
:< the node's number and name
|  _domain_, _address_
:  the node's failure domain, and the address at which it listens for other nodes
|  _up_
:  whether this node can reach that node
|  _state_, _state_ns_
:  *up*, *silent* or *gone*; and how long that node has been up, or has not been up
|  _clients_
:  the address of that node's front, or ""
|  _role_
:  *server*, or *client* for a node that gets no vote and no copies
|  _votes_
:  whether that node has a vote in the registry
|  _slow_, _slow_cause_
:  whether that node holds up the other members of a ring; and its slow part: *disk*, *link*,
   *CPU*, *link or CPU*, or else an empty string
|  _avoided_ms_
:  how much longer that node gets no rings, because it was slow; otherwise 0
|  _clock_ahead_ns_, _clock_wrong_
:  how far the clock of that node is ahead of the cluster's time, or 0 if that is unknown; and
   whether it is more than 5 s off
|  _protocol_
:  the version of the messages between nodes, which is 15; only if the node is up
|  _release_
:  the release of Petalith that the node runs; only if the node is up
|  _refused_
:  why that node is refused for its release or its encryption, with advice; only then
|  _provider_
:  the libfabric provider that the node uses; only if the node is up
|  _encrypted_
:  whether all traffic of the node with other nodes is encrypted: it has _encrypt = yes_, or no
   node that is up has _encrypt = no_; only if the node is up
|  _message_version_
:  the version of the messages on which both nodes have agreed; only for other nodes that are up

A *silent* node does not answer, or sends no heartbeats, because it is slow, stopped or cut off. A
node is *gone* if its connection has ended, if it has refused a connection, or if it has not
connected yet.

_members_ counts connections between nodes:

|[ _dials_
:< attempts to connect to other nodes
|  _dials_refused_
:  attempts that were refused
|  _dials_unanswered_
:  attempts that had no reply within *dial_ms*
|  _ups_
:  connections that were established
|  _silences_
:  connections that this node closed, because the other node sent no heartbeat for *suspect_beats*
|  _stalls_
:  how often this node sent its heartbeats late, by *heartbeat_ms* or more, because *petald* got too
   little CPU time

_wire_ has the state and the counters of the network between nodes:

|[ _provider_
:< libfabric provider
|  _always_polls_
:  whether the node has _poll_us = always_
|  _admitted_
:  connections that were accepted
|  _refused_token_
:  connections that were refused, because the other side did not prove that it has the key
|  _stranger_
:  address from which the last of these refused connections came
|  _encrypt_
:  the value of *encrypt* in *petald.conf*(5)
|  _refused_plaintext_
:  connections that were refused, because the other node did not ask for encryption
|  _refused_records_
:  connections that ended because of a failed TLS handshake, or a changed or repeated record
|  _refused_clock_
:  connections that were refused, because the clock of the other node was wrong
|  _refused_crossing_
:  connections that were closed, because both nodes had connected to each other at the same moment
|  _refused_resources_
:  connections that were refused, because this node had too little memory or too few file
   descriptors, or because the other node had connected too often
|  _halfopen_expired_
:  connections that were closed, because the other side sent nothing
|  _halfopen_evicted_
:  connections that were closed before the other side had sent anything, to make room for others
|  _busy_sends_, _busy_writes_
:  messages and writes that had to wait for free buffers

_registry_ has the state and the counters of the registry:

|[ _awaited_
:< nodes that must answer before this node may vote: see *petal recover --registry* in *petal*(1)
|  _joins_
:  true while this node has no vote, because it is new or has lost its directory. Do not stop
   another voter while _joins_ is true
|  _leader_
:  number of the node that leads the registry; 0: no node does
|  _failed_
:  the error that has stopped the registry on this node; 0: it works
|  _keys_, _revision_
:  number of entries in the registry, and number of changes since the cluster was first started
|  _conflicts_
:  changes that failed, because another node had changed the same entry before
|  _refused_
:  connections to the registry of this node that were refused, because their token, node number or
   address was wrong
|  _swaps_given_up_
:  changes by this node that got no reply within 8 seconds
|  _snapshots_taken_
:  snapshots that this node took
|  _snapshots_restored_
:  snapshots that this node read at its start, or got from the leader

_journal_:

|[ _engine_, _engine_reason_
:< *io_uring* or *posix*, and the reason for this choice: see *journal_engine* in *petald.conf*(5)
|  _direct_
:  whether writes bypass the page cache
|  _memory_only_
:  whether the journal's file system is in memory, so that no record is durable
|  _capacity_bytes_, _used_bytes_
:  size of the journal, and how many bytes of it are in use
|  _batches_
:  batches that were written
|  _copied_bytes_, _direct_bytes_
:  bytes that *petald* copied into a buffer before it wrote them, and bytes that it wrote directly
   from the memory of the rings
|  _replayed_batches_
:  batches that were read at the start
|  _by_trail_
:  whether *petald* found these batches quickly, without reading the whole file
|  _refused_full_
:  how often the journal had no room for the next batch
|  _full_
:  true if the journal has had no room for some seconds, so that no record reaches disk2 or disk3
|  _refuses_
:  true if the journal is so full that new messages wait, while consumers continue
|  _disk_lacks_bytes_
:  since 0.3.0: the free disk space that is missing for a raised *journal_bytes*; 0 if none
|  _bases_bytes_, _bases_used_bytes_
:  since 0.4.0: the size of the file _bases.0_, and how much of it is in use
|  _bases_lack_bytes_
:  since 0.4.0: the part of that file's reserve for which the disk has no room
|  _moved_bytes_
:  since 0.4.0: the records that were moved into that file
|  _oldest_ring_
:  the ring that has the oldest batch, and so keeps the space of all later ones; "" if none
|  _frozen_
:  true if a write has failed. After that, records can reach disk2 only with the disks of the other
   two members, and cannot reach disk3
|  _hung_
:  true if no write has completed for three seconds. The effect is that of _frozen_, but the disk
   counts again when it answers
|  _hung_ns_
:  for how long the disk has hung; 0 if it does not hang
|  _damaged_kept_
:  whether a ring may still need the file _journal.damaged_
|  _was_damaged_
:  since 0.4.0: whether that file existed when this *petald* had started

_memory_:

|[ _kept_
:< whether the memory of the rings outlives *petald* for *keep_memory_ms*
|  _keeper_
:  process id of _petal-keeper_, or 0
|  _resumed_rings_
:  rings that this *petald* found complete in memory when it started
|  _numa_node_
:  the NUMA node of the rings' memory; only if the configuration has this key
|  _device_
:  only with this key: the _bytes_ that the node's share has for records, and its _used_bytes_

_front_ is null if the configuration has no *clients* for this node. Its counters continue when the
front starts again:

|[ _process_, _starts_, _stalls_
:< the front's process, or 0; how often a front was started; how often one was killed as stuck
|  _down_, _last_end_
:  whether the front fails at its start; why the last front has exited
|  _revision_
:  the registry's revision that the front has reached, as in *store-list*; 0 at its start
|  _certificate_expires_s_
:  the expiry of the certificate in use, in seconds since 1970; 0: the front has none
|  _certificate_names_node_
:  whether this certificate is valid for the host of *clients*
|  _certificate_shared_name_
:  the name that *petal certificate --shared-name* has written into this certificate, or ""
|  _certificate_loads_, _certificate_refusal_
:  how often a certificate was taken into use; why the current files are not in use, or ""
|  _sqs_key_, _sqs_level_, _sqs_strict_, _sqs_url_, _sqs_key_refusal_
:  these settings of *petald.conf*(5), or ""; why the key file is not in use, or ""
|  _sqs_missing_key_
:  the name of a key that a message has needed in the last 15 minutes, and the file lacks; or ""
|  _native_, _http_, _rings_, _keys_
:  open connections of both kinds, open rings, and known client keys
|  _buffered_bytes_, _evicted_
:  memory for requests and replies; connections that were closed to keep it within 256 MiB
|  _keys_stale_
:  the front refuses client keys, because no majority of the voters has confirmed them for 8 s
|  _unreachable_
:  numbers of the nodes that are up, but to whose port *clients* this node gets no connection
|  _accepted_, _native_calls_, _sqs_requests_, _sqs_errors_
:  connections, calls and requests so far, and requests of SQS that got an error
|  _sqs_failed_moves_
:  tries to move a dead letter or a message of a move task that failed. The log names the queues
|  _actor_requests_, _actor_errors_
:  requests of HTTP for durable actors so far, and those that got an error
|  _parcels_, _stuck_parcels_
:  batches of sends that other shards took; failed ones for a shard that took none for 5 s
|  _bad_keys_, _denied_
:  callers with an unknown key or a wrong secret; requests for which a key had no right
|  _malformed_, _slow_, _tls_failures_
:  requests that were malformed or too long; connections that were too slow; failed handshakes
|  _plain_, _full_
:  callers that were refused for lack of TLS; or for lack of descriptors or memory

_clients_ is null in the same case. It describes the port for programs of other hosts:

|[ _address_
:< address to which these programs connect
|  _open_, _limit_
:  their connections at this moment, as _native_; the most that the front takes
|  _refused_
:  connections that began with no protocol of this release
|  _silent_
:  connections that were closed before any bytes came: by the caller, after two seconds, or to make
   room for others
|  _doors_
:  how often the front was started
|  _minders_
:  1, or 0 while the front does not start. The log then says why
|  _relay_
:  null without *relay_port*, or else an object: see the next table

|[ _address_, _provider_
:< where the relay listens, and its provider
|  _listens_
:  false if the relay has died, and the new relay cannot listen
|  _nodes_
:  the other nodes that have a relay. Between this node and any node that is not listed, programs
   use TCP
|  _older_nodes_
:  always empty
|  _in_, _out_
:  connections that the relay carries at this moment, from other hosts and to other hosts
|  _starts_
:  how often the relay was started
|  _failures_
:  how often programs have lost the connection between two relays, or have waited for it in vain
|  _refused_
:  connections of other relays that were refused, because the token was wrong

_counts_ says how often some events have happened since the start of this *petald*:

|[ _loops_
:< rounds of the main loop of *petald*
|  _looks_
:  how often *petald* began to poll for records instead of sleeping: see *poll_us* in
   *petald.conf*(5)
|  _finds_
:  how often *petald* received a record or an acknowledgement while it polled, so that it need not
   be woken up
|  _failovers_
:  epochs that this node began as the primary
|  _stalls_
:  how many of these epochs began because a suspended program had blocked the ring for *stall_ms*
|  _degraded_
:  how many of these epochs began with two members, because the third one was away
|  _replaced_
:  how many of these epochs began with a new member
|  _no_spare_
:  how often a ring needed a new member, but no node could become this member
|  _renewals_
:  always 0 since 0.4.0
|  _mended_
:  records that were damaged in memory, and that another member has sent again
|  _given_up_
:  records of this node that were discarded, because the ring had continued without them while the
   node was away
|  _shut_out_
:  connections that this node closed after a failover, so that the former primary of the ring cannot
   write into this node's memory any more
|  _bad_messages_
:  invalid messages from other nodes
|  _bad_requests_
:  invalid requests from programs of this host

## rings

*{"op": "rings", "ask_primaries": B}*

Only the primary of a ring knows whether the ring's members have all records. If _ask_primaries_ is
true, the node first asks the primaries on other nodes, and waits for their replies for at most a
second. Then the reply has _at_primary_ for each member. _ask_primaries_ is optional, and the
request *status* accepts it, too.

Both requests also accept _only_, the name of one ring or shard, and since 0.6.0 _of_, which selects
a ring with all its shards. A list of more than 128 rings or 512 queues needs pages: send _after_:
"" first. While a reply has _next_, repeat the request with that value as _after_.
*petal_node_request*(3) does this by itself.

Since 0.6.0, a request *rings* with _for_backup_: true gets the number _digest_ in its first page.
It changes with the list and the settings of rings, SQS queues and client keys. If the request has
the present one as _unless_, the reply lacks _rings_.

The node replies with these keys:

|[ _complete_
:< whether this node has read the list of all rings from the registry
|  _time_ms_
:  the cluster's time, since 1970
|  _joins_
:  as in _registry_ above
|  _rings_
:  an object for each ring

Each ring has:

|[ _name_, _id_
:< name and unique number of the ring
|  _data_bytes_
:  size of the ring's memory
|  _epoch_, _primary_
:  current epoch, and number of the node that is the primary
|  _state_
:  *open*, or the kind of recovery: see below
|  _served_
:  whether the ring has a primary that works, as far as this node knows
|  _next_memory_
:  only at members that allocate it in advance: whether the memory for the ring's next epoch is
   *ready*, *coming* or *lacking*
|  _grows_to_
:  the full size of a ring that sizes itself; otherwise missing
|  _sparse_
:  true for a sparse ring; otherwise missing
|  _pinned_
:  true if an operator has placed the ring, so that balancing leaves it alone; otherwise missing
|  _queue_names_
:  in the reply to _only_ at a node that is not the primary: each queue's _name_, and _follows_
|  _restoring_
:  true until *petal restore* has finished the ring; otherwise missing
|  _splitting_
:  true during a split, for the old shard and, with _restoring_, for the new one
|  _splitting_ns_
:  for the old shard: how long the split has taken in the present epoch
|  _lanes_
:  only for a shard: its first lane, and the end of its range. Its queues include the outbox,
   whose name begins with "lanes."
|  _known_ms_
:  how long the queues remember an id; 0: no limit
|  _role_
:  role of this node: see below
|  _level_
:  _least_: the minimum level that was chosen when the ring was created; _now_: the lowest level at
   this moment, which may be lower while the ring is degraded
|  _when_out_
:  what the ring does when a member stays away: see *petald.conf*(5)
|  _shared_domain_
:  the failure domain that has two members; empty if there is none, or with *allow_same_host*
|  _shared_host_
:  only if there are any: the members that are on one host, by their numbers
|  _degraded_
:  only while the ring works with two members: the _epoch_ in which that began, and the _node_ that
   is missing
|  _loss_
:  only after a possible loss of records. _epoch_: the epoch that began with the loss; _lsn_:
   records of earlier epochs may be missing from this number on; _most_: the greatest possible
   number of missing records, if that is known
|  _loss_unconfirmed_
:  whether an operator has yet to confirm _loss_. Until then, further losses widen its range
|  _awaits_
:  only if the ring has no primary: the node that must come back first, because it may have records
   that no other node has
|  _full_journals_
:  only if there are any: the members whose journal refuses new messages, by their numbers
|  _damaged_lsn_
:  only if this node is an *heir*: the lsn of the damaged record that it requests from the other
   members
|  _memory_counts_
:  only for a member: whether the registry says that its memory has the ring's records
|  _pages_
:  kind of the pages of the ring's memory, such as huge pages
|  _numa_nodes_
:  only with *numa_node*: the NUMA nodes of the ring's _records_, and of the _marks_ that are polled
|  _members_
:  an object for each member, with _node_ and _state_. If this node is the primary, the state is
   *self*, *in*, *catching up* or *away*. For a backup, the primary adds _lag_records_ and
   _lag_bytes_: the records that the backup has not acknowledged yet, and their size. If a member
   lacks records, the primary adds _out_ns_: the time for which the member has made no progress. If
   this node is not the primary, the state is *self*, *up* or *away*. If the primary was asked and
   has answered, this node adds _at_primary_: *in*, *catching up* or *away*. A member is *in* when
   its memory and its disk have all records that the primary had when the member joined. If the
   primary is known to reach a member, _disk_ is *in*, *catching up* or *failed*. A member with a
   failed disk is *in* by its memory alone. _follows_ is the replaced node that keeps its copy until
   this member's disk is *in*. For a backup that it reaches, the primary adds _way_: *memory*,
   *device*, *rdma* or *network*. *petal status* and *petal rings* show it at every node

The _state_ of a ring is one of these:

|[ *open*
:< the ring works
|  *recovering*
:  the primary was lost, and the next primary is not ready yet
|  *recovering-from-disks*
:  all members lost their memory, and recover the ring from two disks
|  *recovering-from-one-disk*
:  the ring continues with the log of one member, because an operator accepted the loss
|  *recovering-from-survivor*
:  one member has all acknowledged records, and continues alone

The _role_ of this node in a ring is one of these:

|[ *primary*, *backup*
:< the node is the primary, or one of the two backups
|  *heir*
:  the node wants to become the next primary, and waits for the promises of the other members
|  *lost*
:  the node was the primary, has restarted without the ring's memory, and waits until another member
   becomes the primary
|  *none*
:  the node is not a member of the ring

If a ring has _loss_, only records that were acknowledged below disk2 can be missing. After a
recovery from one disk, or from damaged or restored ones, records at disk2 can be missing, too.

Only the primary adds these keys to a ring:

|[ _hands_out_
:< whether the ring delivers messages. This value is false while no other member receives the
   heartbeats of this node, because another node may have become the primary
|  _used_bytes_, _room_bytes_
:  memory that is in use, and the part of _data_bytes_ that new messages may use
|  _full_
:  whether the ring applies backpressure to producers: see FULL in *petal*(1)
|  _cannot_grow_
:  only if the ring has failed to grow: _ring_memory_ if a member has used that up, or else _other_
|  _disk_full_
:  only if true: a member's disk has no room for more of the backlog
|  _on_disk_
:  only with a backlog on disk: its _messages_, _bytes_ and _packs_ (files), and _unreadable_ if no
   running member can read the next file. Each of the _members_ then has _packs_, with _whole_, the
   number of _missing_ files, and the _free_bytes_ of its disk
|  _unreadable_pack_
:  only if no running member can read the backlog's next file: the name of that file
|  _programs_
:  _open_: programs that have the ring open; _limit_: the most that can
|  _levels_
:  for each level, the position up to which all records have reached it, in bytes since the ring
   began
|  _counts_
:  numbers of records: see below
|  _queues_
:  an object for each queue: see below. Unless the request has _only_, the list is empty until
   a new primary has counted the messages.

The _counts_ of a ring are:

|[ _accepted_
:< accepted records
|  _refused_
:  refused records
|  _stale_
:  refused records that were acknowledgements, because the lease had ended
|  _padding_
:  records without a message, such as those that fill the end of the memory
|  _malformed_
:  records that were skipped, because their producer had changed them after they were accepted
|  _repaired_
:  unfinished records of dead producers, which the primary has turned into padding
|  _writes_, _write_bytes_
:  number and bytes of the writes to the backups

Each queue has a _name_, and these numbers of messages:

|[ _enqueued_
:< messages that have entered the queue in this epoch
|  _ready_
:  messages that consumers can get
|  _late_
:  ready messages that wait for one of the queue's _slots_
|  _on_disk_
:  as for the ring. The other counts include these messages
|  _history_
:  only if the queue keeps one: its _keep_ms_ and _keep_bytes_, its _messages_, _bytes_ and _packs_,
   and the time of its oldest message as _oldest_ms_ since 1970. No running node has
   _lost_packs_ of its files
|  _limit_
:  only if its backlog has one: the limit in _bytes_, and whether it is _reached_
|  _removed_
:  only if true: this entry is the free place of a removed queue
|  _late_bytes_
:  bytes that were written to the ring from the first late message on
|  _leased_
:  messages that were taken, and are not acknowledged yet
|  _delayed_
:  messages that wait for the end of their delay, or for their next try
|  _behind_
:  messages that wait for an earlier message of their key
|  _blocked_
:  keys whose first message waits for a retry, has lost or returned three leases, or holds up a
   later one by its delay or by a lease of 10 s or more. Since 0.5.0. With _oldest_unserved_ns_,
   also the keys whose first message is ready
|  _stuck_
:  only for a kind of durable actors, like the next two: blocked keys whose first message has
   failed, and pauses for more than 1 s or has had four tries in more than 1 s. Since 0.6.0
|  _oldest_unserved_ns_
:  for how long the kind has had a ready message but no lease; 0 if that is less than 10 s
|  _oldest_lease_ns_
:  the age of the kind's oldest lease
|  _blocked_partial_
:  true, if the backlog may hide further blocked keys
|  _done_
:  messages that were acknowledged, or have expired
|  _lapsed_
:  done messages that had expired before a consumer got them
|  _redelivered_
:  how often a message was redelivered
|  _expired_, _reclaimed_
:  how often a message was redelivered because its lease had ended, or because its consumer had died
|  _stale_
:  acknowledgements that were refused, because the lease had ended
|  _carried_
:  how often the primary has copied a waiting message to the end of the ring. Without such a copy,
   the message would keep the memory of all later messages in use. The other numbers do not count
   these copies as new messages
|  _oldest_ns_
:  how long the oldest ready message has been ready: an estimate, which is never too high
|  _follows_
:  only if the queue gets all messages of another queue: the name of that other queue
|  _states_, _state_bytes_
:  only if the queue keeps states: the keys that have one, and the size of the values
|  _ids_
:  only if the queue remembers message ids. _known_: remembered ids; _dropped_: messages that were
   dropped, because their id was known; _early_: ids that were forgotten early, because the ring had
   no room
|  _actor_ids_
:  only for the replies of durable actors. _oldest_ns_: the age of the oldest idempotency id;
   _evicted_: ids that the primary has forgotten in less than a day, because the ring had no room

Only a backup adds _backup_ to a ring:

|[ _started_
:< whether the primary has told this node from which position on it sends records
|  _memory_pos_, _disk_pos_
:  positions up to which the node's memory and disk have all records, in bytes since the ring began
|  _starts_
:  how often the primary has begun to send records to this node, for example after a lost connection
|  _records_
:  records that the node has received
|  _acks_
:  reports to the primary about the records that this node has received

## Changes of rings

*{"op": "ring-create", "name": S, "data_bytes": N, "queues": [Q, ...]}*
	Create a ring. The ring's primary is this node, or another node of the same domain that is
	the primary of fewer rings. For a remote client, it is the node with the fewest primaries.
	If no third node is running, one that is away becomes the third member, and joins when it is
	back. Until then, the levels mem3 and disk3 wait as in any ring that lacks a member.

	_name_: 1 to 31 letters, digits, - or \_.

	_sparse_: optional. If true, the ring takes memory only for its records, and its primary is
	the node with the fewest primaries.

	_grows_to_: optional, since 0.4.0, and the same number as _data_bytes_. The ring then starts
	with a 64th of this size, grows up to it under load, and shrinks when it is idle. A long
	message may make it four times as large.

	_shards_: optional, 1 to 64. Nodes before 0.5.0 ignore it. Each shard is a ring with these
	settings, an equal share of the 64 lanes, and one more queue, named lanes._FIRST_-_END_. Its
	name is that of the ring, with a dot and its first lane unless that is 0. Programs can open
	the ring when all shards exist. If none has been added for ten seconds before that, the
	primary of the first shard deletes the ring. With two or more, the reply has _knows_shards_.

	_may_exist_: optional, since 0.3.0. If true, an existing ring of this name is no error if it
	has all these queues, and the minimum level if the request names one. A queue that is
	requested without takers must have been created so. Otherwise the error is EINVAL, and the
	message names the difference.

	_repeated_ns_: optional, since 0.6.0: the time since the first try of a request whose reply
	was lost. If this node has seen a ring of this name come and go in that time, it does not
	create the ring again, and the error is ENOENT.

	_data_bytes_: the size of the ring's memory: a power of two, at least 65536. If a member's
	disk has no room for twice that, the reply is ENOSPC.

	_queues_: up to 24 queues. Each queue is an object
	with these keys:

	- _name_: the queue's name, different from those of the ring's other queues.
	- _keep_ms_, _keep_bytes_: optional, since 0.4.0. See *queue-keep*.
	- _takers_: false gives the messages only to the queue's history and groups. Since 0.6.0.
	- _slots_: how many messages can be ready or leased at a time, a power of two from 2 to
	  1048576. Default: 4096.
	- _lease_ns_: how long a consumer may keep a message, in nanoseconds, up to 1209600000000000
	  (14 days).
	- _known_ids_: how many message ids the queue remembers. The queue drops a repeated message
	  whose id it remembers, and refuses another one. The number must be at most a 64th of
	  _data_bytes_. Default: 0.
	- _follows_: the number of another queue in this list, from 1 on. The new queue also gets
	  all messages of that other queue. The other queue itself must not follow a queue. Default:
	  0, the queue follows no other queue.
	- _state_: *true* if the queue keeps a value for each key. Such a queue neither follows nor
	  is followed.

	_known_ms_ (optional): each queue forgets an id this long after it has accepted the id's
	message, up to 14 days. After a failover, an id may last a little longer. Default: 0, a
	queue forgets an id only to make room for a newer one.

	_when_out_ (optional): what the ring does when a member stays away: see *petald.conf*(5).
	Default: the value in the configuration of this node.

	_level_ (optional): the minimum level of the ring: mem2, mem3, disk2 or disk3. The ring
	delivers a message only when the message has reached this level. A producer that waits for
	mem2 or a higher level also waits for the minimum level. Default: disk2.

	If the minimum level is mem3 or disk3, a single remaining member can continue alone. With
	disk3, a single remaining disk is enough, too. But after a failover, programs can use the
	ring only when all three members have all records. If a member stays away, programs must
	wait until another node has replaced that member, or until the ring is degraded.

	Errors:

	- EEXIST: a ring has this name already, or another program has just created it.
	- EINVAL: a value is wrong. The message says which values are valid.
	- -5006: fewer than three nodes keep copies, or fewer than two of them are running.
	- -5003, with _may_exist_: this node neither knows the ring nor reaches a majority.
	- ENOTUNIQ: the running nodes, with one that is away, are in fewer than three domains, and
	  *allow_same_domain* of *petald.conf*(5) does not help.
	- EUSERS: the cluster has 1,024 rings. Each shard counts as one.
	- ENOTEMPTY: a shard of an earlier ring of this name is left. Delete it by its own name.
	- ENOMEM: the host or the control group of a member has not enough memory. The message says
	  whether the ring exists nevertheless.
	- EAGAIN: too many changes are in progress, or this node could not read the list of rings
	  within 8 seconds.
	- EBUSY: an earlier request of this connection has no reply yet.
	- -5003: the registry did not answer within 8 seconds. The ring may still be created.

*{"op": "ring-replace", "name": S, "from": N, "to": N}*
	Replace the member _from_ by the node _to_, permanently. Send this request to the primary of
	the ring. The primary replies when the change has begun, and the request *rings* shows the
	progress. During the change, the backup that is not replaced must have a complete copy of
	the ring, and the disks of this backup and of the primary must work. If that is not so
	within 30 seconds, the primary gives up the change.

	Errors:

	- ENOENT: there is no such ring.
	- EINVAL: one of the two nodes cannot be used. The message says which node, and why.
	- EAGAIN: the ring is being changed.
	- -5009: another node is the primary.

*{"op": "ring-resize", "name": S, "data_bytes": N}*++
*{"op": "ring-resize", "name": S, "slots": N, "queue": S}*++
*{"op": "ring-level", "name": S, "level": S}*++
*{"op": "ring-move", "name": S, "primary": N}*++
*{"op": "ring-move", "name": S, "from": N, "to": N}*
	Give the ring another size or level, make a backup the primary, or give a backup's place to
	another node. You may send these requests to any node, which passes them to the primary.
	Each request makes one step of the change. So repeat the request while the reply is EAGAIN,
	or has _done_ with the value false. The reply also has the present _epoch_. *petal*(1) lists
	the conditions under *RING*. Without _queue_, each queue of the ring gets the _slots_.

	These requests, *queue-purge*, *queue-limit* and *queue-keys* are for one shard. Unless it
	is the last one, the reply has the name of the _next_shard_. To show
	that it knows this, the caller of *ring-resize*, *ring-level*, *queue-purge* or
	*queue-limit* must set
	_shards_ to true, or a shard answers EOPNOTSUPP. A shard always gives that error for a
	history, and for the deletion of a queue, except with _drain_, which only empties it.

*{"op": "ring-split", "name": S, "lane": N}*
	Give the lanes of a ring or shard from _lane_ on to a new shard. Repeat the request like
	*ring-resize*. The reply also has the _end_ of the shard's range. Without _lane_, the
	request only asks for that, and the reply is EAGAIN while a split is unfinished.

	Since 0.5.0, *ring-move* may have _pinned_, with or without nodes. Its last step then sets
	whether balancing has to leave the ring where it is.

	Errors:

	- ENOENT: there is no such ring.
	- EINVAL: the size or a node cannot be used. The message says why.
	- EAGAIN: the change has to wait, or is in progress. The message says why.
	- EHOSTDOWN: _to_ is away; or a member is, and the change needs all three.
	- -5011: the disk of a member has failed.
	- ENOMEM: a member has too little memory.
	- ENOSPC, EMSGSIZE: the waiting messages are too many, or too long, for the smaller size.
	- EBUSY: _from_ is the primary, or an earlier request of this connection has no reply yet.

*{"op": "load", "node": N}*
	Ask a node of the cluster for its free memory and its load. The reply has these keys:

	- _now_ns_: the monotonic time of that node.
	- _free_bytes_: the memory that the node could still get for rings.
	- _journal_bytes_: the capacity of its journal.
	- _ring_bytes_max_: since 0.4.0, the largest ring that this journal allows.
	- _disk_room_bytes_: since 0.6.0, the disk space left for backlogs and histories.
	- _clients_, _allow_same_host_: whether its configuration sets these keys.
	- _rings_: the rings whose primary is that node. Each ring has its _name_, and the _lsn_ of
	  its last record. _used_here_ says whether a program of that host has the ring open. If
	  the request has _lately_, it also counts programs that have just opened the ring. The
	  shards of one ring have the same number _group_, and only the first can be _used_here_.
	  _disk_kib_, since 0.6.0, is the disk space that a new copy takes.

	Errors:

	- ENOENT: there is no such node.
	- EAGAIN: the node is away, or has not answered within 2 seconds.

*{"op": "ring-queue", "name": S, "queue": Q}*
	Add a queue to the ring. The queue gets the next free number in the ring, or else that of a
	removed queue. Send this request to the primary of the ring.
	_queue_ is an object as in *ring-create*, without _follows_. The
	primary replies when the change has begun. The queue can be used when the request *rings*
	shows it. The ring continues in a new epoch, as after a failover. Only the first shard of a
	ring takes this request, and the primaries of the other shards then copy the queue.

	Errors:

	- ENOENT: there is no such ring.
	- EINVAL: a value of the queue is wrong, its name is taken, or the ring already has 24
	  queues.
	- EEXIST: the name is taken in a ring with shards, some of which may still lack the queue.
	- ENOMEM: a member has not enough memory for the slots of the queue.
	- EAGAIN: the ring is being changed, or no other member has all records.
	- -5009: another node is the primary.

*{"op": "queue-keep", "name": S, "queue": S, "keep_ms": N, "keep_bytes": N}*
	Set the greatest age and size of a queue's history. 0 is no limit, and two zeros delete the
	history. With _unless_kept_: true, a queue that has a history keeps its setting. You may
	send this request to any node. Repeat it while the error is EAGAIN. EBUSY: a group still
	needs the history. ENOTEMPTY: kept messages would go at once, which needs _discard_: true.

*{"op": "queue-follow", "name": S, "queue": S, "group": S, "after": N, "from_ns": N}*
	Add the queue _group_, which follows _queue_ and begins in its history. Its first message is
	above _after_, which is 256 times an lsn plus an index, and not older than _from_ns_ since
	1970. Two zeros mean the start. Send and repeat it like *queue-keep*.
	An optional _stamp_ is the second number of the
	first message's name, divided by 1000. ERANGE: the message has expired, or the history
	has no record with this stamp. EINVAL: the start is in the future.

*{"op": "history-read", "name": S, "queue": N, "after": N, "from_ns": N}*
	For the client library, at the primary. The reply has the descriptor of a pack with the next
	message, or the _end_ of the log if there is none. A _stamp_ is checked likewise. Since
	0.6.0, a reply with _end_ has the name _next_ at which to continue, or 0, and its _stamp_.

*{"op": "ring-tail", "name": S}*
	For the client library, at any member. The reply has the descriptors of the member's log,
	and of a signal for new records. EAGAIN: the node has no current copy. Since 0.6.0.

*{"op": "queue-peek", "name": S, "queue": N, "after": N}*
	The same for the messages that are not done yet, in the order of their names. It leases
	none. ERANGE says that the next ones are delayed or blocked, and would have to be sorted out
	of more than 32 MiB of packs, or more than 1,024 packs. Since 0.4.0.

*{"op": "queue-keys", "name": S, "queue": S, "key": N, "after": N}*
	List the messages of a key that are in the primary's memory, from the name _after_ on.
	Without _key_, list the first message of each key above _after_ that is blocked, or has been
	leased for 10 s, unless only the disk has its name. Keys are signed here. You may send this
	request to any node. At a front, it needs the right _take_ for the queue. Since 0.5.0.

	The reply has _list_, _more_ if the list goes on, the _count_ of all messages or blocked
	keys, and _partial_ if the backlog may have further ones. An entry has _name_, _state_,
	_length_, _deliveries_, _age_ns_, _delay_ns_, _leased_ns_, the _pid_ of its taker or
	_front_, and its first 1,200 bytes as _head_, in hexadecimal. In a list of keys, it also has
	_key_, _count_ and _partial_. A ready message has _unserved_ if its kind has no worker.

	With _retry_: true, the delay of the key's first message ends. With _seize_: N, its first N
	messages lose their leases and delays, and are reserved for *petal actors* for 10 s. Neither
	happens if _first_ is set, and is not the name of the first message. The reply's _changed_
	counts these messages. With _actor_, the node logs that the caller has dropped that actor's
	_message_, or else has deleted the actor.

	With _summon_: true, a queue with _state_ loads the key's delayed messages from disk, and
	keeps them in memory for 10 s. Repeat the request until _changed_ is 0. Since 0.6.0.

	With _retry_reason_: N, the request only ends the delays of the keyed messages in memory
	that were released with this reason, and the reply's _retried_ counts them. A primary before
	0.6.0 replies with a list instead.

*{"op": "queue-purge", "name": S, "queue": S, "lsn": N}*
	Let all messages of a queue expire at once, also delayed and leased ones. The request needs
	_discard_: true, except to delete a queue with _state_ that has no messages. You may send
	this request to any node. Omit _lsn_ at first. The reply has the _lsn_ of the ring's last
	record, and later messages stay. _done_ is true when no failover can bring a purged message
	back. Until then, you may repeat the request with this _lsn_.

	With _delete_: true, the queue is deleted. Repeat the request with the _lsn_ of the latest
	reply, until the error is ENOENT. The queue keeps its number under the name
	unused-queue-_N_, until *ring-queue* gives it to another queue. A queue without _state_
	loses its messages and its history, and no group may follow it. In a ring with shards, the
	first shard deletes it for all, and each shard answers with _done_ in place of ENOENT.

	A queue with _state_: true must have no states, and no messages but timers. Only another
	such queue gets its number. With _drain_: true, which *petal actors --delete* sets, workers
	get no message of a queue without states for the next second.

	Errors:

	- ENOENT: there is no such ring, or no such queue.
	- ENOTEMPTY: _discard_ is missing, and the message has the counts; or the queue to delete
	  has states, or keeps a history.
	- EMLINK: messages wait in the queue to delete. Take or purge them first.
	- EINVAL: the ring has no record _lsn_.
	- EAGAIN: the ring is getting another primary or epoch, or the queue to delete is in use.

*{"op": "queue-limit", "name": S, "queue": S, "limit_bytes": N, "lsn": N}*
	Let the producers of a queue wait while its backlog has _limit_bytes_ or more. 0 removes the
	limit. _lsn_ and _done_ work as in *queue-purge*. The boolean _encrypted_, beside or in
	place of _limit_bytes_, sets whether the queue refuses clients without a key.

*{"op": "queue-input", "name": S, "queue": S, "input": N, "messages": N, "digest": N}*
	For *petal put --id*. The reply has the stored _messages_ and _digest_ of an input, or 0. If
	the request has more messages, the primary then stores its numbers. A client key needs the
	right _put_ for the queue.

*{"op": "restore-open", "data_bytes": N}*, *{"op": "restore-step", "name": S, ...}*
	For *petal restore* only. The first reply has a descriptor of memory for a log. The second
	request gives that log to a ring that was created with _restoring_. Since 0.4.0. While the
	store has the key _replace/NAME_, no other ring of that name can be created, and an existing
	one accepts no records. Its primary reports _stopped_: true once a backup would be complete.

*{"op": "restore-pack", "name": S, ...}*, *{"op": "pack-read", "name": S, ...}*
	For *petal restore* and *petal backup* only: store a file of a backlog, or get a descriptor
	of memory with a part of one. Since 0.4.0.

*{"op": "balance", "on": B}*++
*{"op": "node-away", "name": S, "for_ms": N}*
	See *petal balance* and *petal node away*. Without _on_, the first request changes nothing.
	A _for_ms_ of 0 ends an absence. Repeat a request after EAGAIN. Reply: _balance_, as in the
	status. Since 0.5.0.

*{"op": "spill", "on": B}*
	See *petal spill*. Without _on_, the request changes nothing. Reply: _on_. Since 0.4.0.

*{"op": "ring-match", "name": S, "data_bytes": N, "queues": [Q, ...]}*
	As *ring-create* with _may_exist_, but the error is ENOENT if the ring does not exist.
	A front sends this for a key that may not create the ring. Since 0.4.0.

*{"op": "ring-count", "name": S, "queue": S}*
	Count the _messages_, the _delayed_ ones among them, the _states_ and the _history_ of a
	ring, a shard or only its _queue_. Send and repeat it like *queue-keep*. Since 0.6.0.

*{"op": "ring-delete", "name": S}*
	Delete a ring at all nodes. A ring with messages, states or a history needs _discard_: true.
	With _force_: true, programs may have it
	open at this node, too. A ring with shards needs _force_ or _shards_: true, and loses all of
	them. If this node fails halfway, the primary of the first shard deletes the rest.

	Errors:

	- ENOENT: there is no such ring.
	- EINVAL: the name is that of a shard, whose ring needs it.
	- EOPNOTSUPP: the ring has shards, and the request does not say that it expects them.
	- EBUSY: a program has the ring open at this node.
	- ENOTEMPTY: the ring has data, and the message has the counts.
	- EEXIST: another program changed the ring at the same time.
	- EAGAIN: no primary has counted the data within 8 seconds; or as for *ring-create*.
	- -5003: as for *ring-create*.

*{"op": "node-add", "name": S, "domain": S, "fabric": S, "registry": S, "clients": S}*
	*petal node add* sends this request. The strings are the values of a section *[node* _N_*]*
	in *petald.conf*(5). Optional: _node_ is the number of the new node. If _any_ports_ is true
	and the host already has a node of this name, nothing changes.

	Reply: _node_, the number of the node; _cluster_, _provider_, _journal_bytes_ and
	_allow_same_host_, as in the configuration of this node; _nodes_, a list with the values of
	all sections *[node* _N_*]*; _timing_, an object with the times that all nodes must share;
	and _settings_, an object with the other keys of *[petal]* for the new node.

	Errors:

	- EEXIST: another node has the number, the name or an address.
	- EAGAIN: another change came first, or the registry has not answered. Repeat the request.

*{"op": "node-move", "name": S, "fabric": S, "registry": S, "clients": S}*
	*petal node move* sends this request. If the request has _host_ instead of the addresses,
	the node keeps its ports. The reply and the errors are those of *node-add*. EBUSY: the node
	is up.

*{"op": "node-role", "name": S, "role": S}*
	*petal node role* sends this request, with the role _server_ or _client_. *node-add* also
	takes _role_. The reply and the errors are those of *node-add*. But if the node is a client
	already, and still has a copy, the reply has only _node_, _ring_ and _to_. The caller then
	moves the copy of that ring to the node _to_, and repeats the request.

*{"op": "keys"}*
	Ask which keys this node uses. The reply has _key_, _old_key_ and _node_key_, each true if
	the configuration has that line. _public_keys_ is the path of the file with the public keys,
	or "".

*{"op": "key-revoke", "key": S}*
	*petal key --revoke* sends this request, with a public key of 64 hexadecimal digits. The
	reply comes when the registry has the revocation. EAGAIN: repeat the request. EBUSY: the key
	belongs to the node that got the request. ENOKEY: this node has no key pair.

*{"op": "store-list", "prefix": S, "after": S, "since": N, "all": B}*
	List the front's values in the registry, whose keys begin with _prefix_ and sort behind
	_after_. Reply: _revision_; _entries_, each with _key_, _version_ and _value_; _more_, if
	another page follows; and perhaps _count_, the number of all keys with the prefix. With the
	_revision_ of an earlier reply as _since_, only changed values come, and with _all_ also the
	other keys. Only the front gets the field _secret_ of a value, and in _leads_ the shards
	whose sends it delivers. With _for_backup_: true, the reply has the keys of SQS messages in
	_sqs_keys_, if this node has them all. EAGAIN: the node has not read the registry yet.

*{"op": "store-swap", "key": S, "version": N, "value": OBJECT}*, *{"op": "store-sync"}*
	Change such a value if it has this version, or delete it if _value_ is missing. Version 0
	means that the key must not exist. *store-sync* only waits until this node has all earlier
	changes. Reply: _revision_. EAGAIN: repeat the request. *petal client* sends these three.

*{"op": "mirror-report", "name": S, "lag_ms": N, "every_ms": N}*
	Since 0.4.0. Store the lag of a mirror, and the time until its next report, in the registry.
	A client key needs the right _backup_ for any ring. ENOSPC: there are 32 mirrors already.

*{"op": "digests-of", "node": N, "first": N}*
	Since 0.6.0. Ask a node which states its open rings have, so that a mirror can skip the
	unchanged ones. _digests_ has 16 hexadecimal digits for each ring that the node leads, and
	names none. Unless _next_ is 0, repeat the request with it as _first_. A client key needs
	the right _backup_ for any ring. The errors are those of *status-of*.

*{"op": "mirror-forget", "name": S}*
	Since 0.4.0. Delete the report of a mirror. ENOENT: there is none.

*{"op": "audit", "by": S, "why": S}*
	Since 0.5.0, and only for the front. Log a client that it has refused. The front also adds
	_by_ to the requests of its clients.

*{"op": "ring-primary", "name": S}*
	Get the _primary_ and the _epoch_ of a ring, as far as this node knows them, and in _self_
	this node's number.

*{"op": "front-way", "name": S}*
	Get the _address_ of the front of the ring's primary, and in _front_ the _id_ and the
	_secret_ of a pass, which this front accepts for 30 seconds.
	The reply of *ring-open* for a ring on another host has the same keys.

*{"op": "front-ways", "name": S}*
	Get in _ways_ such a reply for each other member of the ring. A client sends its heartbeats
	there while this node is down.

*{"op": "node-remove", "name": S, "accept_loss": B}*
	*petal node remove* sends this request. The reply and the errors are those of *node-add*.
	EBUSY: the node is up. The error is also EAGAIN if the node is a member of a ring, and the
	ring's primary was asked to replace the node. Without _accept_loss_, it is EAGAIN while the
	members of any ring lack a pack. ENOENT: the cluster has no such node.

*{"op": "ring-recover", "name": S, "accept_loss": B}*
	*petal recover* sends this request. If _accept_loss_ is true, the ring continues with the
	best log of the members that are running. Reply: _message_, which names the log that the
	ring uses.

	Errors:

	- ENOENT: there is no such ring.
	- EALREADY: the ring has a primary.
	- EAGAIN: no operator is needed, because two members recover the ring, or because this
	  member will recover it alone. The error is also EAGAIN if a member has not reported its
	  log yet.
	- ENODATA: this node is not a member, or no disk of a running member has the ring.
	- -5000: a record is damaged, and no running member has an undamaged copy.
	- -5005: _accept_loss_ is false, and the ring needs another disk, or waits for a member that
	  may have records that no other member has. Also for a lost file of a backlog, which
	  _accept_loss_ skips only when its queue has reached it.
	- -5006: the registry has no leader.

*{"op": "ring-confirm-loss", "name": S, "epoch": N}*
	*petal recover --confirm-loss* sends this request, with the _epoch_ of the ring's _loss_.

	Errors:

	- ENOENT: there is no such ring.
	- ESTALE: the ring has no loss, or one of another epoch.
	- EAGAIN: the ring is being recovered or changed.

*{"op": "registry-recover", "accept_loss": B}*
	*petal recover --registry* sends this request. Reply: _message_.

	Errors:

	- EALREADY: the node does not wait for other nodes.
	- EAGAIN: _accept_loss_ is false. The message names the nodes for which this node waits.

## Use of rings

*{"op": "ring-open", "name": S, "far": B, "relay": B, "shards": B}*
	Open a ring for this process. A ring with shards is refused without _shards_: true. Its
	replies and refusals have _map_, a signed 64-bit word: a bit for each shard's first lane.
	Refusals, and replies that name a front, have _self_: the number of the answering node.
	_far_ says whether the process can also use a ring whose
	primary is another node. _relay_ says whether the process can use a relay for such a ring.
	With _patient_: true, an unknown ring gets EAGAIN until the registry's leader has confirmed
	that it does not exist, and then ENOENT with _sure_: true. An opening with _front_: true
	keeps nobody from deleting the ring. _unreached_: true says that the last connection to the
	primary's front has failed, so that the node probes it. _resizes_: true says that the
	process follows a resize by itself. Without it, a ring that sizes itself first grows to its
	full size, which delays the reply by at most 5 seconds. If this node is the primary, the
	reply has:

	- _owner_: the place of this opening in the ring's memory, from 1 to 95.
	- _session_: a number for this opening of the ring. The program writes the number into each
	  of its records.
	- _loss_epoch_ and _loss_lsn_: the values _epoch_ and _lsn_ of the ring's _loss_, or 0 if no
	  records may be missing.
	- _degraded_epoch_: the epoch in which the ring began to work with two members, or 0 if it
	  has three.
	- Three file descriptors (SCM_RIGHTS): the memory of the ring, and two eventfds. The program
	  wakes *petald* by the first eventfd. The second one becomes readable when a record has
	  reached its level: see *petal_ring_signal()* in *petalith/fabric/ring.h*.

	If another node is the primary and _far_ is true, the reply has:

	- _node_ and _address_: the primary's number, and the address at which it listens for
	  programs.
	- _front_: a pass for that address, with _id_ and _secret_.
	- One file descriptor: an eventfd that becomes readable when another node becomes the
	  primary. The program must not read from this eventfd.
	- _relay_: the address of the primary's relay; only if _relay_ is true in the request, and
	  both nodes have a relay. The reply then has a second file descriptor: a socket, which the
	  program uses instead of a TCP connection. One byte arrives on this socket when the two
	  relays are connected.

	Errors:

	- ENOENT: there is no such ring.
	- -5001: the request has the keys _far_, _relay_, _patient_ and _front_, but not _shards_.
	  That is how *petald* recognizes *petalith/fabric/client.h* of a release before 0.5.0. With
	  another primary, _relay_ without _shards_ shows *petalith/fabric/ring.h* before 0.6.0.
	- -5009: another node is the primary, and _far_ is false, or the primary has no *clients*.
	  The message names the primary.
	- EAGAIN: this node is the primary, but is not ready yet, or another node is the primary,
	  and cannot be reached.
	- -5005: the primary has restarted without the ring's memory, and no other member has
	  replaced it yet.
	- -5000: a program has damaged the ring's memory, and no other member has become the primary
	  yet.
	- EUSERS: 95 programs have the ring open, or this connection has 1,024 rings open.

*{"op": "ring-close", "name": S, "ring": N, "session": N, "final": B}*
	Close a ring. _ring_ is the _id_ of the ring in *rings*. _session_ is the number from
	*ring-open*. _final_ is optional, and says that the program will not resume its leases in a
	later epoch. Error: ENOENT, this process does not have the ring open.

*{"op": "outcome", "name": S, "session": N, "sequence": N}*
	Ask whether a record from an earlier session is in the ring. _session_ is the number from
	that *ring-open*, and _sequence_ is the record's number in that session. The session may be
	from this epoch or from an older epoch. Reply:

	- _decided_: whether the reply is final. _decided_ is false while a program still uses the
	  earlier session, because this program could still publish the record. _decided_ is also
	  false if a record of an older epoch is missing, but could come back from a disk after a
	  power cut. In this case, repeat the request when all records before _pos_ have reached the
	  level disk2.
	- _lsn_: the number of the record, or 0 if the ring no longer has the record.
	- _pos_: the position of the end of the log at this moment. When all records before _pos_
	  have reached a level, the record that you have asked for has reached it, too.

	Errors:

	- ENOENT: the record is not in the ring, and never will be.
	- ENODATA: the ring no longer remembers whether it had the record.
	- -5009: another node is the primary.

*{"op": "calls", "name": S, "pos": N, "calls": [[N, N, N], ...]}*
	Ask whether the ring has executed up to 256 numbered calls of clients. Each has a producer,
	a number, and the nanoseconds since it was first sent. The reply has _pos_, the end of the
	log. Once that has reached the _pos_ of the request, it also has _calls_, with a result, an
	lsn and an index for each. The result is 0, or the negative of ENOENT (not executed),
	EALREADY (its client has the reply) or ENODATA (forgotten).

*{"op": "aside", "name": S, "queue": N, "lsn": N, "index": N}*
	Ask whether a message still waits for one of the _slots_ of its queue. No consumer can get a
	message without a slot. _lsn_ is the number of the message's record, and _index_ is the
	message's place in this record, from 0 on. If _index_ is 4294967295, the reply says whether
	any message up to _lsn_ waits for a slot. Reply: _waits_. Errors: EINVAL, the queue does not
	exist; -5009, another node is the primary.

*{"op": "stamp", "name": S, "ring": N, "epoch": N, "lsn": N}*
	Ask for the random part of the names of a record's messages. The library asks only if
	messages of more than 128 epochs wait. _ring_ and _epoch_ are the ring's present _id_ and
	_epoch_. Reply: _stamp_. Error: -5009, another node is the primary, or the epoch has ended.

*{"op": "times", "name": S}*
	Ask how long messages wait in each queue of a ring, and how long programs work on them.
	Reply: _queues_, a list of the ring's queues, in the same order as in the reply to the
	request *rings*. Each object has the _name_ of the queue, and the objects _waiting_ and
	_working_:

	- _count_, _sum_ns_: number of messages that were acknowledged since this node became the
	  primary, and the sum of their times.
	- _p50_ns_, _p90_ns_, _p99_ns_, _p999_ns_: quantiles of the last one to two minutes. The
	  quantiles are missing if no message was acknowledged in that time.
	- _recent_: number of messages in the quantiles.

	_waiting_ is the time from the put of a message until a program takes it. If the message is
	taken several times, the last time counts, so _waiting_ includes delays and earlier tries.
	_working_ is the time from this last take until the acknowledgement. The error is -5009 if
	another node is the primary.

*{"op": "status-of", "node": N}*
	Ask a node for its reply to *status*, without _nodes_ and _rings_. Errors: EAGAIN, the node
	is away, or has not answered within a second.

*{"op": "ring-of", "name": S, "first": N}*
	Ask the primary of a ring for its object in the reply to *rings*, with up to eight queues
	from the index _first_ on. The reply also has the primary's _uptime_ns_, and _more_: whether
	further queues follow. The errors are those of *status-of*.

# LIMITS

|[ rings in a cluster
:< 1,024
|  queues in a ring
:  24
|  programs that use a node
:  a fifth of the hard limit of open files, from 192 to 4,096. A program on another host counts once
   for each open ring
|  rings that one connection has open
:  1,024
|  programs that use one ring
:  95

When a limit is reached, *petald* refuses the next program or ring, and reports the refusal on
standard error.

# EXIT STATUS

*0*
	*petald* was asked to stop, and its disk has all records.

*1*
	*petald* could not start or continue, the other nodes refused it, or it could not write all
	records when it stopped. An _error_ on standard error gives the reason.

*2*
	An option is wrong or missing.

*78*
	The configuration or the key is invalid, so another start would fail, too. *petald* exits
	with this status only if a service manager has set *NOTIFY_SOCKET*. Otherwise the status is
	1.

# ENVIRONMENT

*JOURNAL_STREAM*
	Set by systemd if standard error goes to the log of systemd: see *LOG*.

*NOTIFY_SOCKET*
	The socket of a service manager. *petald* sends *READY=1* to this socket when programs can
	connect: see *sd_notify*(3). While its shutdown waits for the disk, *petald* sends
	*EXTEND_TIMEOUT_USEC*. systemd sets the variable for a unit with _Type=notify_.

*PETAL_MAP_BACKUPS*
	_no_ acts as *map_backups* = _no_ in *petald.conf*(5). _yes_ or an empty value leaves the
	choice to that file, and *petald* refuses to start with any other value.

*PETAL_SPILL*
	A new cluster runs *petal spill on* by itself, when all its nodes are first connected. It
	does not if this variable is _off_ on all nodes.

# FILES

*petald.conf*(5) lists the files in the node's directory.

# EXAMPLES

Run a node:

```
petald --config /etc/petalith/petald.conf
```

Ask a node for its rings, without the C library:

```
python3 - <<'END'
import json, socket
s = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
s.connect("/var/lib/petalith/petald.sock")
s.send(json.dumps({"op": "rings", "id": 1}).encode())
print(s.recv(327680).decode())
END
```

# SEE ALSO

*petal*(1), *petald.conf*(5), *petal-pipeline*(5)
