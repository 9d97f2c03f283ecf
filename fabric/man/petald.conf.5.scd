petald.conf(5) "Petalith" "File Formats"

# NAME

petald.conf - configuration of a Petalith node

# SYNOPSIS

*petald* *--config* _FILE_

# DESCRIPTION

The file says which node *petald*(8) runs, where that node keeps its data, and at which addresses
all nodes of the cluster listen. *petald* reads the file once, when it starts. *EXAMPLES* has a
complete file. *TERMS* in *petald*(8) explains words such as ring, member and epoch.

The file has one section *[petal]* with the settings of this node. The file also has one section
*[node* _N_*]* for each node of the cluster, including this node. All nodes of a new cluster need
the same *[node* _N_*]* sections, in the same order.

Each section consists of lines _key_ = _value_, with these rules:

- A line that begins with *;* or *#* is a comment. After a value, a comment begins with whitespace
  and *;* or *#*. After a path, *#* also needs whitespace after it. _disk #1_ has no comment.
- Keys and sections may have any letter case.
- A value may be in single or double quotes. There are no escape sequences, and a *;* after
  whitespace begins a comment even inside quotes.
- Whitespace before a key and around a value is ignored. In a value, a no-break space counts as a
  space. One within a key or a path is an error, and so are curly quotes around a value.
- The values of *cluster*, *name* and *domain* stay as typed, because other nodes know them in that
  form: quotes are part of the name, and only *;* begins a comment. A value that is the name of an
  existing file also stays as typed.
- A line can be up to 4000 characters long.
- You may write _true_ and _false_ for _yes_ and _no_, in upper or lower case.
- An unknown section, an unknown key or a value out of range is an error. A required key that is
  missing, or a key that is given twice, is an error, too.
- Two nodes with the same name or address are an error.

# THE SECTION [petal]

## Identity

*node* = _N_
	The number of this node, from 1 to 255. The section *[node* _N_*]* describes this node.
	Required.

*dir* = _DIRECTORY_
	The directory for the journal, the files of the registry, and the socket. If the directory
	does not exist, *petald* creates it, but its parent must exist. Each node needs its own
	directory: a second *petald* for the same directory does not start. Required.

*key* = _FILE_
	The file with the cluster's key, which is the same at all nodes. The file contains 64
	hexadecimal digits, on one line. The file must belong to the user of *petald* or
	to root, and no other user may have access to it (mode 0600). *petald* follows symbolic
	links that belong to its user or to root. Required, unless the node has *node_key*.

	A file of root may also be readable by a group of *petald* (mode 0440 or 0640), if the file
	has no access control list. This group must not be the one that *group* names. If *petald*
	runs as root, the group _root_ does not count.

*node_key* = _FILE_
	The file with this node's own secret key, by which the node proves its identity. The rules
	for the file of *key* apply to this file, too. *petal init* and *petal key --node* create
	the file. Default: the node has no key pair.

*tls_certificate* = _FILE_, *tls_key* = _FILE_
	The certificate of the node's front with any intermediate ones, and its private key, in PEM.
	Without *tls_key*, the first file must have the key, too. Without a certificate, the front
	accepts client keys only from loopback. *petal certificate* creates such a file. New in
	0.3.0.

	The front reads changed files within a second. If they cannot be used, *petald* logs the
	reason, and the front keeps its certificate.

*sqs_key* = _FILE_
	The key file of *petal key* with which the front encrypts messages of SQS. All nodes need
	the same keys, outside *dir*. With this file, new queues have *SqsManagedSseEnabled*. The
	front reads a changed file within a second. It encrypts with a key only when a second node
	has it, too. New in 0.4.0.

*sqs_level* = *mem2* | *mem3* | *disk2* | *disk3*
	The level of the queues of SQS that clients create at this node without *PetalLevel*.
	Default: *disk2*.

*sqs_strict* = *yes* | *no*
	With *yes*, SQS answers as Amazon does. With *no*, it keeps the harmless differences of
	0.3.0, and accepts *FifoQueue=false*, for example. Default: *no*. *petal init* writes *yes*.
	New in 0.4.0.

*sqs_url* = _URL_
	The beginning of all queue URLs, such as _https://sqs.example.org_, without a path.
	Default: the scheme and the header *Host* of each request. New in 0.4.0.

*public_keys* = _FILE_
	The file with the public keys of all nodes, including this node. Required with *node_key*.
	Each line has the number of a node, its key, and optionally its name, as *petal key --node*
	prints them. A line that begins with # is a comment. The file must be writable only by its
	owner.

	*petald* reads a changed file within a second, and closes all connections whose key is no
	longer listed. If the changed file has an error, *petald* logs the error, and keeps the
	previous keys.

	The last line should be _# end_, as in the file of *petal init*. A file without this line
	may be half copied. So a running *petald* takes new keys from such a file, but keeps the
	keys of missing lines, and logs a warning.

*old_key* = _FILE_
	The file with the cluster's key, while the cluster changes to key pairs. With *key* and
	*node_key*, a node accepts both kinds of keys, and connects to other nodes with the
	cluster's key. With *old_key* and *node_key*, the node accepts both kinds, and connects with
	its key pair. With only *node_key*, the node refuses the cluster's key.

*cluster* = _NAME_
	The name of the cluster, up to 63 bytes. *petald* refuses the nodes, the journal and the
	registry of another cluster. Default: _petalith_.

*relay_port* = _PORT_
	The port of this node's relay, for example 7611. The relay is a separate process, which
	listens at the IP address of *fabric*. If two nodes both have a relay, programs of one node
	reach the rings of the other over the *provider* instead of TCP. Nodes on one host need
	different ports. The node must also have *clients*. Default: none, so programs use TCP. See
	*OTHER HOSTS* in *petald*(8).

## Access

*group* = _NAME_
	A Unix group of this host, whose members may also connect to this *petald*. Default: no
	group, so only the user of *petald* and root may connect.

	Only people and applications that you trust with all messages of the cluster should be in
	this group. Each member of the group can

	- read, take, change and delete the messages of every ring,
	- write into the shared memory of a ring. Invalid data can stop the ring for all programs,
	  but cannot make *petald* read memory outside the ring,
	- create and delete rings, replace members, and accept losses (*petal recover*),
	- use up the connections and the memory that *petald* reserves for programs.

	Members cannot read the key, the journal or other files of the node.

	*petald* gives the group the right to enter *dir*, and to use the socket in it. The group
	must also be able to enter all directories above *dir*. *petald* must run as root, or as a
	member of the group.

## Journal

*journal_bytes* = _SIZE_
	The size of the journal, from 1M to 1T, and a multiple of 4K. The size is a number of bytes,
	or a number followed by _K_, _M_, _G_ or _T_, for 2^10, 2^20, 2^30 or 2^40 bytes. You may
	also write _64 MiB_ for _64M_. Default: _80M_.

	You need not set it, because *petald* moves older messages into _DIR/bases.0_. Only a
	journal below 65M, which is too small for the longest message, limits each ring to less than
	half of its size.

	At the first start, *petald* fills the whole journal with zeros, which may take some time.

	To change the size, change this key, and restart the node. *petald* copies all unfinished
	records into a new file, which then replaces the old one. A kill or a power cut meanwhile
	loses nothing. The disk needs room for both files. A smaller journal must allow each ring,
	and be four times as large as the waiting messages. Otherwise *petald* logs a warning, and
	runs with the old size.

*device* = _PATH_
	A DAX device, or a file, whose memory this host shares with other hosts of the cluster. A
	primary copies records there for each backup that has the same device, and does not wait for
	that backup's answer at _mem2_ and _mem3_. The hosts' caches need not be coherent. The key
	requires *encrypt* = *no*. *petald* does not start if the device is too small, or holds
	other data than those of this cluster. Default: none.

	A file on a network file system does not work. Nodes test that they see the same memory, and
	otherwise use another way. A ring's part is zeroed when the ring is deleted or its epoch has
	ended, as soon as both nodes run; zero the device yourself after you stop using it. If a
	backup's host fails, its copy counts until the primary misses its heartbeats.

	*petal node add* does not write this key or the next. Stop a node with SIGTERM before you
	remove the key, because after a kill it needs the device to use its kept memory. To change
	the number of shares, remove the key from all nodes, zero the device, and add it again.

*device_shares* = _N_
	The number of equal shares into which the *device* is divided, from 2 to 255. It must be
	the same on all nodes, and at least the highest number of a node with this device. A node
	needs 512 KiB of its share, and a ring's size for each backup of each ring that it leads.
	Without room, it uses the network. Default: 16.

*numa_node* = _N_
	The NUMA node, from 0 to 63, on which this node keeps the memory of its rings, also that for
	their next epochs. *petald* does not start if the host has no such NUMA node with memory.
	If the NUMA node has no CPUs, as with CXL memory, only the records lie there. The counters
	and tables that nodes and programs poll move to the memory of *petald*'s CPU. Default: the
	kernel chooses.

*huge_pages* = *auto* | *require*
	With *auto*, the default, a ring of at least 2 MiB gets reserved huge pages if enough are
	free. With *require*, each ring on this node lies in reserved pages of 2 MiB at every size,
	apart from sparse rings. With *numa_node*, only the pages of that NUMA node count. *petald*
	does not start if none are reserved.

	The node then refuses a new ring that does not fit. It also refuses growth that would leave
	too few pages for a failover of all its rings, and the ring continues at its size. A ring
	that gets no pages at a start or a failover stays closed on this node until some are free.

*journal_engine* = *auto* | *io_uring* | *posix*
	The kernel interface by which *petald* writes the journal. *io_uring* and *posix* write the
	same file format and give the same guarantees. So you may change this key between two
	starts. Default: _auto_.

	*io_uring* needs the least CPU time. But the kernel may refuse io_uring, because of the
	seccomp profile of a container, or because of *kernel.io_uring_disabled* in *sysctl*(8). If
	the kernel refuses io_uring, *petald* exits with status 1.

	*posix* works on every kernel.

	*auto* chooses *io_uring* if the kernel allows it, and otherwise *posix*. *petal status*
	shows the choice and its reason.

## Network

*encrypt* = _yes_|_outgoing_|_no_
	_yes_: this node uses TLS 1.3 with other nodes, and refuses plaintext. _outgoing_: it calls
	with TLS, and accepts both. _no_: it calls in plaintext, and accepts both. To encrypt a
	running cluster, restart the nodes one at a time with _outgoing_, and then again with _yes_.
	Over RDMA, encryption replaces one-sided writes by messages. Default: _yes_.

*provider* = _NAME_
	The libfabric provider by which nodes send data to each other. *fi_info*(1) lists the
	providers. *petal probe* tests whether a provider works between two hosts. Default: _tcp_.

	The providers _efa_ and _opx_ have no connections, but only reliable datagrams. With these,
	*petald* makes the connections itself, over TCP. Then *fabric* may be any IP address of the
	host, but all nodes need addresses of the same kind, IPv4 or IPv6. They also need
	*encrypt* = _no_.

	For an RDMA adapter, *fabric* in the section of each node must be the adapter's own address,
	because RDMA does not work over the loopback address. With an RDMA adapter, *petald* must
	also lock memory: up to four times the size of all rings, and 1.5 MiB for each node. An
	ordinary process may often lock only 8 MiB (*ulimit -l*). _LimitMEMLOCK=infinity_ in the
	systemd unit of *petald* removes this limit. Without a limit, _verbs_ locks up to 8 MiB more
	for each node, and 128 MiB in all, for a deeper receive queue.

*heartbeat_ms* = _N_
	The time between two heartbeats that this node sends to each other node, from 1 to 60000
	milliseconds. Default: 20.

	If *suspect_beats* is larger than 8, the node sends fewer heartbeats, to save CPU time: 8 in
	*heartbeat_ms* times *suspect_beats*.

*suspect_beats* = _N_
	How many heartbeats of another node may be missing before this node closes the connection,
	from 2 to 1000. All nodes must have the same *heartbeat_ms* and *suspect_beats*. Default: 5,
	so another node may be silent for 5 times 20 ms, which is 100 ms.

	This timeout matters if another host or the network fails. If only the *petald* of another
	host dies, the other nodes notice the death at once, because the connections end.

	A primary that is cut off from the other members stops delivering messages after 7/8 of this
	timeout. After the timeout, another member may become the primary, and deliver the same
	messages. If *suspect_beats* is 2, these 7/8 are shorter than two heartbeats. So a single
	late heartbeat can be enough to make programs wait for messages.

*dial_ms* = _N_
	The timeout for connecting to another node, from 10 to 3000 milliseconds. After this time,
	the node tries again. The timeout also applies when a program of this host connects to a
	ring on another host. Default: *heartbeat_ms* times *suspect_beats*, but at least 1000 and
	at most 3000.

*election_ms* = _N_
	How long the leader of the registry may be silent before the other nodes elect another
	leader, from 20 to 60000 milliseconds. If this time is short and the hosts are busy, a
	healthy leader may answer too late and be replaced. Default: 300.

## Latency

*poll_us* = *auto* | *always* | _N_
	How long *petald* polls for the next record before it sleeps, up to 10000 microseconds.
	Polling makes messages faster, because a sleeping thread needs tens of microseconds to wake
	up. The node's front also polls for this time, and so do programs that wait for this node,
	on any host. Default: _auto_.

	*auto*: *petald* polls for 100 us after each record. It spins for the first 20 us if the
	next record needs no other node, and otherwise yields between two looks. If polling costs
	more time than the wake-ups that it saves, because records are rare or other programs keep
	the CPUs busy, *petald* and its programs mostly sleep at once.

	_N_: *petald* polls for _N_ microseconds after each record, even if other programs want the
	CPU. Choose a number only if each *petald*, and each program that waits, has a CPU of its
	own. On busy CPUs, this kind of polling makes records slower.

	_0_: *petald* never polls. Choose 0 if a CPU quota limits *petald* or its programs.

	*always*: *petald* never sleeps or yields, so it uses a whole CPU even while it has no work.
	The front and programs poll for 10 ms after each call. Programs of this host wait for their
	puts without a system call; those built with a library before 0.5.0 poll as with _10000_.
	With the provider _verbs_, other nodes send this node plain RDMA writes, which cause no
	interrupt. Choose it only if *petald*, a busy front, and each program that waits, has a core
	of its own. The nodes of a cluster may have different values. Since 0.5.0.

	With all other values, *petald* sleeps while it has no work.

*map_backups* = _yes_ | _no_
	Whether this node replicates through shared memory with the other nodes of its host. A
	primary then maps the logs of its backups and copies each record there, so mem2 and mem3
	wait for no backup's CPU. These records are not encrypted. Both nodes need _yes_, the same
	user and the same network namespace; otherwise they use the network, and the backup or the
	primary logs why. Choose _no_ to try or measure a cluster's network path on one host. See
	also *PETAL_MAP_BACKUPS* in *petald*(8). Default: _yes_. Since 0.6.0.

## Failures

*when_out* = *replace* | *degrade* | *block*
	What a ring does when one of its three members stays away, or makes no progress. Without
	this member, no record can reach mem3 or disk3, but records can still reach mem2 and disk2.
	Default: _replace_.

	*replace*: another node replaces the member, as with *petal replace*. The new node must be
	running, and in a domain that *allow_same_domain* permits. While no such node exists,
	the ring behaves as with *block*.

	*degrade*: the ring continues with two members, in a new epoch. In this epoch, a program
	that waits for mem3 or disk3 gets the result PETAL_RING_DEGRADED when two members have the
	record. When all members are back, the ring continues with three members, in another epoch.

	*block*: programs that wait for mem3 or disk3 wait until the member is back.

	The value applies to the rings that are created at this node later. Existing rings keep
	their value.

*member_out_ms* = _N_
	How long a member may be away, make no progress, or have a failed or hung disk, before the
	ring does what *when_out* says, from 100 to 86400000 milliseconds. After this time, a
	primary with such a disk also hands the ring to a backup. With *when_out* = *replace*, a
	backup that stays slow for this time is replaced, too. This key applies to rings whose
	primary is this node. The time should be longer than a restart of *petald*. Otherwise each
	restart makes the rings replace the node, or continue with two members. After four times
	this time, the registry's leader gives the vote of an absent node to another server.
	Default: 30000.

*allow_same_domain* = _yes_ | _no_
	Whether two copies of a ring may share a failure domain while no node of a third domain can
	take one. They are always on different hosts, and the third copy is in another domain. With
	_yes_, a ring survives the loss of a further host, and mem3 and disk3 continue, but one
	domain alone can acknowledge mem2 and disk2. *petal status* reports such rings. With _no_,
	the ring keeps two copies until a third domain is up. This key applies to rings that this
	node creates or leads, so give all nodes the same value. Default: _yes_. Since 0.5.0.

*failback_ms* = _N_
	How long a node must be healthy before it gets back the rings that it led until it failed or
	restarted, up to 86400000 milliseconds. The time doubles for a node that fails again soon.
	A ring stays while a lease is older than a second, and after *petal ring move* has chosen
	its primary. This key applies to rings whose primary is this node. Balancing rests for
	this time after a node has left or joined, and compares the nodes six times within it, so
	give all nodes the same value. 0: no ring returns, and balancing is off. Default: 60000.

*stall_ms* = _N_
	How long a suspended program may block a ring whose primary is this node, from 10 to 60000
	milliseconds. A program blocks the ring if it is suspended (SIGSTOP) while it writes a
	record. A killed program does not block the ring. After this time, the ring continues in a
	new epoch, without that record. If the program is not suspended, but only waits for a CPU,
	the timeout is ten times as long. Default: 1000.

*ring_memory* = _SIZE_
	The sum of the sizes up to which the rings without an explicit size may grow on this node,
	such as _4G_. At this limit, a full ring applies backpressure to its producers, and
	consumers continue. New rings, ids, and programs that need a ring at its full size may
	exceed it. Memory for a failover is not counted. Default: half of the memory that is free
	when *petald* starts.

	The pages of sparse rings count, too, whether their size is stated or not. Above the limit,
	their producers wait until pages are free again.

*keep_memory_ms* = _N_
	How long the memory of this node's rings is kept after *petald* has exited, up to 86400000
	milliseconds (a day). Default: 0, the memory is freed when *petald* exits.

	A process named _petal-keeper_ keeps the memory. If *petald* starts again within this time,
	it checks every record in the memory, and continues with these records. So the other members
	do not have to send all records again. If a part of the kept memory is missing or damaged,
	*petald* gets the records from its journal and from the other members.

	When systemd stops *petald*, systemd also kills _petal-keeper_, unless the unit contains
	*KillMode=process*: see *systemd.kill*(5). If you stop *petald* permanently, stop
	_petal-keeper_, too. Otherwise the memory stays in use until the time has passed.

*allow_memory_journal* = _yes_ | _no_
	Whether *petald* may create its journal on tmpfs or ramfs. _yes_ is only for a trial,
	because a reboot then erases the node's data, at any level. An existing journal always
	opens. Default: _no_.

*allow_same_host* = _yes_ | _no_
	Whether nodes of different domains may run on the same host. _yes_ is only for a trial,
	because a ring may lose all three copies with that host. With _yes_, the members of a ring
	may also share a domain if the cluster has fewer than three domains. Default: _no_.

	With _no_, *petald* refuses the file if nodes of different domains have addresses of the
	same host, such as loopback addresses. *petald* also refuses a connection from another node
	on its own host, if the two nodes have different domains.

	The option *petald --allow-same-host* means _yes_ until *petald* exits.

# THE SECTIONS [node N]

_N_ is the number of the node, from 1 to 255. The file may have up to 64 of these sections. To
create a ring, you need at least three nodes, because each ring has three members. Each section must
have all keys below, except *clients* and *role*.

After the first start of the cluster, *petal node* changes the list of nodes: see *NODE* in
*petal*(1). From then on, the list is stored in the registry. *petald* then uses only the addresses
of its own node from this file, and ignores the other sections. The file of a new node needs only
the sections of this node and of one node that is up.

Up to seven nodes vote in the registry. *petald* gives a vote to the first node of each domain in
the file, then to the second node of each domain, and so on. If the cluster has three or more
domains, and one of them would get half of the votes or more, some of its nodes get no vote. So the
registry keeps its majority if any one domain is lost. A server without a vote replaces a voter that
stays away (*member_out_ms*). From then on, the registry holds the list of nodes, as after *petal
node add*.

A large host may run several nodes, for example one for each disk, network card or group of CPUs.
These nodes must have the same *domain*. When you create a ring at one of these nodes, the ring's
primary is the node of this domain that is the primary of the fewest rings.

*name* = _NAME_
	The name by which messages of *petald* and *petal* call the node, up to 31 bytes.

*domain* = _NAME_
	The failure domain of the node, up to 31 bytes. Nodes that may fail together must have the
	same domain. A domain is for example a host, a rack, a power feed or a CXL pod. The three
	members of a ring are in three different domains if possible: see *allow_same_domain*.

*role* = _server_ | _client_
	A client has no vote in the registry, and gets no copy of a ring. So the cluster loses
	nothing when a client is switched off. A file with a client must have three servers.
	After the first start, only *petal node role* changes the
	role. Default: _server_.

*fabric* = _ADDRESS_
	The address and port at which the node listens for other nodes, such as _10.0.0.1:7101_,
	_[2001:db8::1]:7101_ or _a.example.org:7101_, with at most 63 bytes. With the provider
	_tcp_, every node must be able to connect to every other node.

	*petald* looks up a host name again when a connection fails. At its start, *petald* waits
	until its own name has an address of this host. A loopback address counts only for
	_localhost_, or with *allow_same_host*.
	Nodes prefer a name's lowest IPv4 address, then its lowest IPv6 address, then loopback. They
	look it up at most once a second, and keep the known addresses if the name server fails.

*registry* = _ADDRESS_
	The address and port at which the registry of the node listens, over TCP. The form is the
	same as for *fabric*, but the port must be different.

*clients* = _ADDRESS_
	The address and port at which the node's front serves programs of other hosts, over TCP. The
	form is the same as for *fabric*. Without this key, the node has no front, and only programs
	of its own host can use the rings whose primary it is. See *OTHER HOSTS* in *petald*(8).

To change the address of a node, use *petal node move*: see *petal*(1). With *--stopped*, the
command needs no majority. The other nodes refuse a node whose address differs from their list.

# FILES

_DIR_ is the value of *dir*.

_DIR/journal.0_
	The journal of all rings.

_DIR/packs/_
	The backlogs that have spilled to disk, in one directory for each ring.

_DIR/bases.0_
	Older records of the journal, and the space that is reserved for them.

_DIR/reserve_
	Space for the registry and the small files, so that *petald* can start on a full disk.

_DIR/journal.damaged_, _DIR/bases.damaged_
	A damaged journal and its bases, which *petald* has renamed and not changed: see
	*petald*(8).

_DIR/ended_
	For each ring, the number of the last record that was in memory when *petald* exited. At the
	next start, *petald* compares these numbers with the journal, to find out how many records
	are lost. Then *petald* removes the file.

_DIR/promise_
	For each ring, the latest epoch in which this node has promised to take part.

_DIR/ahead_
	The settings of rings that this node has learned from other members, while its registry
	lacks them. The node restores them if a forced recovery of the registry has lost them.

_DIR/doubts_
	The rings of which this disk may lack acknowledged records.

_DIR/lineage_
	When each node has taken part in the cluster. It reveals restores and diverged histories.

_DIR/marks.outdated_
	A release up to 0.4.0 has found that _DIR_ is an older copy. The node does not start then.

_DIR/removed_
	The last start has found that the node was removed from the cluster.

_DIR/probe_
	The result of the last successful test of the provider: see *START* in *petald*(8).

_DIR/revoked_
	The revoked public keys, which this node never accepts again.

_DIR/registry/_
	The log of the registry, and the file _identity_, which names the cluster, the node and the
	voters. If _DIR_ has the journal but not this directory, the node does not start.

	If all of _DIR_ was lost, the node starts without a vote in the registry. The node gets its
	vote back when it has received the list of rings from the other nodes.

_DIR/petald.sock_
	The socket for programs of this host. The socket exists only while *petald* runs.

_DIR/keeper.sock_
	The socket of _petal-keeper_, if *keep_memory_ms* is not 0.

# DIAGNOSTICS

If the file has an error, *petald* prints the line, the value and the expected value. Then *petald*
exits with status 1, or 78 (see *EXIT STATUS* in *petald*(8)):

```
error petald: /etc/petalith/petald.conf:6: journal_bytes is '10K', expected a size such as 64M,
from 1M to 1T, a multiple of 4K
```

Release 0.1.0 accepted these mistakes:

- a comment with *#* after a value that stays as typed: the comment becomes a part of the value
- a key that is given twice, and whose values are numbers: the last number counts
- a name that is not in UTF-8
- a path in quotes, if a file has that name: the quotes are part of the path
- 0.0.0.0 as an address, or a text in *clients* that is no address

If the node already has a journal, *petald* still accepts these mistakes, and writes a warning. A
new node accepts these mistakes only in the sections *[node* _N_*]*, because these sections must be
the same on all nodes.

# EXAMPLES

Write the keys and the configurations of three hosts: see *petal init* in *petal*(1). Then copy the
keys and one configuration to each host:

```
petal init --cluster orders --nodes a=10.0.0.1,b=10.0.0.2,c=10.0.0.3 orders
```

This is the file of the first of three nodes. In the files of the other two nodes, only *node* is
different:

```
[petal]
node = 1
cluster = orders
dir = /var/lib/petalith
node_key = /etc/petalith/node.key
public_keys = /etc/petalith/nodes.pub

[node 1]
name = a
domain = rack-1
fabric = 10.0.0.1:7101
registry = 10.0.0.1:7201
clients = 10.0.0.1:7301

[node 2]
name = b
domain = rack-2
fabric = 10.0.0.2:7101
registry = 10.0.0.2:7201
clients = 10.0.0.2:7301

[node 3]
name = c
domain = rack-3
fabric = 10.0.0.3:7101
registry = 10.0.0.3:7201
clients = 10.0.0.3:7301
```

# SEE ALSO

*petald*(8), *petal*(1), *petal-pipeline*(5)
