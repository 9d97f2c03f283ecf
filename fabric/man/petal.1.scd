petal(1) "Petalith" "User Commands"

# NAME

petal - use channels, replicated queues and durable actors, and operate a Petalith cluster

# SYNOPSIS

*petal* *init* [*-n* _N_ | *--nodes* _NAME_=_ADDRESS_,...] [*--cluster* _NAME_] [*--journal*
_SIZE_] [*--keys* _KIND_] [*--shared-name* _NAME_] [*--provider* _NAME_] [*--poll-us*
_VALUE_] [*--encrypt* _yes_|_no_] [*--map-backups* _yes_|_no_] [_DIR_]

*petal* *up* [_DIR_]++
*petal* *down* [_DIR_]

*petal* [*status*] [*--dir* _DIR_] [*--json* [*--cluster*]]++
*petal* *status* [*--json* [*--cluster*]] _ADDRESS_

*petal* *rings* [*--dir* _DIR_ | _ADDRESS_] [*--json* [*--cluster*] | *--metrics*]

*petal* *ready* [*--dir* _DIR_]

*petal* *ring* *create* [*--size* _SIZE_] [*--queue* _QUEUE_]... [*--level* _LEVEL_] [*--slots*
_N_] [*--keep* _KEEP_] [*--shards* _N_] [*--dir* _DIR_] _NAME_++
*petal* *ring* *resize* [*--size* _SIZE_] [*--slots* _N_ [*--queue* _QUEUE_]...] [*--dir* _DIR_]
_NAME_++
*petal* *ring* *level* [*--dir* _DIR_] _NAME_ _LEVEL_++
*petal* *ring* *split* [*--shards* _N_] [*--dir* _DIR_] _NAME_++
*petal* *ring* *move* [*--from* _NODE_ *--to* _NODE_] [*--primary* _NODE_] [*--dir* _DIR_] _NAME_++
*petal* *ring* *move* *--release* [*--dir* _DIR_] _NAME_++
*petal* *ring* *keep* [*--queue* _QUEUE_] [*--yes*] [*--dir* _DIR_] _NAME_ _KEEP_++
*petal* *ring* *follow* [*--queue* _QUEUE_] *--from* _FROM_ [*--dir* _DIR_] _NAME_ _GROUP_++
*petal* *ring* *unfollow* [*--yes*] [*--dir* _DIR_] _NAME_ _GROUP_++
*petal* *ring* *limit* [*--dir* _DIR_] _NAME_ [_QUEUE_] _SIZE_|*off*++
*petal* *ring* *encryption* [*--dir* _DIR_] _NAME_ [_QUEUE_] *on*|*off*++
*petal* *ring* *purge*|*remove* [*--yes*] [*--dir* _DIR_] _NAME_ [_QUEUE_]++
*petal* *ring* *delete* [*--yes*] [*--dir* _DIR_] _NAME_++
*petal* *ring* *list* [*--dir* _DIR_ | _ADDRESS_] [*--json* | *--metrics*]

*petal* *place* [*--apply*] [*--json*] [*--dir* _DIR_]

*petal* *balance* [*--dir* _DIR_] [*on*|*off*]

*petal* *top* [*--dir* _DIR_... | _ADDRESS_ | *--channels*] [*--folder* _DIR_]... [*--all*]
\[*--once*]

*petal* *top* *--connections* [*--once* | *--json*]

*petal* *metrics* [*--dir* _DIR_ | *--channels*] [*--folder* _DIR_]... [*--all*] [*--listen*
_ADDRESS_]

*petal* *channels* [*--folder* _DIR_]... [*--all*] [*--json* | *--metrics*] [_NAME_]

*petal* *channel* *send*|*publish*|*call* [_OPTION_]... _NAME_ [_MESSAGE_]...++
*petal* *channel* *receive*|*subscribe* [_OPTION_]... _NAME_ [*--* _PROGRAM_ [_ARG_]...]++
*petal* *channel* *serve* [_OPTION_]... _NAME_ *--* _PROGRAM_ [_ARG_]...++
*petal* *channel* *type* [*--answer*] [*--schema*] [*--folder* _DIR_] _NAME_++
*petal* *channel* *remove* [*--folder* _DIR_] _NAME_++
*petal* *channel* *record* [_OPTION_]... _FILE_ _NAME_...++
*petal* *channel* *replay* [_OPTION_]... _FILE_... [_NAME_]...++
*petal* *channel* *info* [*--json*] _FILE_...

*petal* *router* [*--config* _FILE_] [_OPTION_]...++
*petal* *router* *key* _FILE_++
*petal* *router* *neighbours* *all*|*seeds*|_N_ [*--folder* _DIR_]++
*petal* *router* *status* [*--folder* _DIR_]... [*--all*] [*--json*]

*petal* *fault* [*add*] _RULE_ [*--folder* _DIR_]... [*--all*] [*--json*]++
*petal* *fault* *list* [_OPTION_]...++
*petal* *fault* *clear* [_NUMBER_] [_OPTION_]...

*petal* *exec* [*--report*] [*--folder* _DIR_] [*--*] _COMMAND_ [_ARG_]...++
*petal* *exec* *--library*

*petal* *node* *add* [*--domain* _DOMAIN_] [*--ports* _F_,_R_,_C_] [*--dir* _DIR_]
_NAME_=_ADDRESS_++
*petal* *node* *move* [*--ports* _F_,_R_,_C_] [*--dir* _DIR_] _NAME_=_ADDRESS_++
*petal* *node* *move* *--stopped* [*--config* _FILE_] [_NAME_=_ADDRESS_,...]++
*petal* *node* *role* [*--dir* _DIR_] _NAME_ *server*|*client*++
*petal* *node* *remove* [*--accept-loss*] [*--dir* _DIR_] _NAME_++
*petal* *node* *away* [*--dir* _DIR_] _NAME_ _TIME_|*off*

*petal* *client* *add* [*--put*|*--take*|*--manage*|*--all*|*--backup* _PATTERN_]... [*--json*]
\[*--watch*] [*--dir* _DIR_] _NAME_++
*petal* *client* *list* [*--json*] [*--dir* _DIR_]++
*petal* *client* *revoke* [*--json*] [*--dir* _DIR_] _NAME_

*petal* *certificate* [*--authority* _DIR_] [*--shared-name* _NAME_] _FILE_ _HOST_...

*petal* *replace* [*--dir* _DIR_] _OLD_ _NEW_

*petal* *recover* [*--dir* _DIR_] [*--json*] [*--accept-loss*] _RING_++
*petal* *recover* [*--dir* _DIR_] *--confirm-loss* [_RING_]++
*petal* *recover* [*--dir* _DIR_] [*--accept-loss*] *--registry*

*petal* *spill* [*--dir* _DIR_] [*on*|*off*]

*petal* *backup* *--key* _FILE_ [_OPTION_]... _FOLDER_ [_RING_]...++
*petal* *backup* *--verify*|*--list*|*--prune* _TIME_ *--signers* _FILE_ _FOLDER_ [_RING_]...++
*petal* *backup* *--forget* _NAME_ [*--dir* _DIR_]

*petal* *restore* *--key* _FILE_ [*--at* _TIME_] [*--as* _NAME_] [_OPTION_]... _FOLDER_ [_RING_]...

*petal* *doctor* [_ADDRESS_ | *--dir* _DIR_ | *--config* _FILE_] [*--router* _FILE_] [*--verbose* |
*--json*]

*petal* *probe* *--config* _FILE_ [*--peer* _NODE_] *--listen* _ADDRESS_ [*--seconds* _N_]++
*petal* *probe* *--config* _FILE_ [*--peer* _NODE_] [*--provider* _NAME_]... [*--json*] _ADDRESS_

*petal* *run* [*--until-done*] [*--add-queues*] [*--spans* _OUT_] [*--chaos* _SECONDS_ [*--seed*
_N_]] [*--url* _URL_] [*--patience* _SECONDS_] _FILE_++
*petal* *run* [_OPTION_]... [*--ring* _NAME_] [*--count* _COUNT_] [*--memory* _SIZE_] [*--level*
_LEVEL_] [*--shards* _N_] [*--reload*] _PROGRAM_ | *--* _COMMAND_...

*petal* *key* [*--add* | *--next* | *--drop*] _FILE_++
*petal* *key* *--signer* _NAME_ _FILE_++
*petal* *key* *--node* _CONFIG_++
*petal* *key* *--revoke* [*--dir* _DIR_] _NODE_

*petal* *put* [*--whole* | *--raw*] [*--delay* _MS_] [*--expire* _MS_] [*--id* _ID_ |
*--until* _taken_|_done_] [*--key* _KEY_] [*--sign* _KEYFILE_] [*--trace*] [*--url*
_URL_] [*--patience* _SECONDS_] _FILE_|_URL_/_RING_|_RING_@_DIR_ _QUEUE_

*petal* *take* [*--count* _N_ | *--whole*] [*--follow*] [*--names*] [*--back* |
*--remove*] [*--url* _URL_] [*--patience* _SECONDS_] _FILE_|_URL_/_RING_|_RING_@_DIR_ _QUEUE_ [*--*
_PROGRAM_ [_ARG_]...]

*petal* *read* *--from* _FROM_ [*--follow*] [*--json*] [*--count* _N_] [*--url*
_URL_] [*--patience* _SECONDS_] _FILE_|_URL_/_RING_|_RING_@_DIR_ _QUEUE_

*petal* *send* [*--id* _ID_] [_OPTION_]... _RING_ _KIND_/_NAME_ _METHOD_ [_MESSAGE_ | _WORD_...]++
*petal* *ask* [*--id* _ID_] [*--json*] [_OPTION_]... _RING_ _KIND_/_NAME_ _METHOD_ [_MESSAGE_ |
_WORD_...]++
*petal* *actors* [*--json*] [_OPTION_]... _RING_ [_KIND_ | _KIND_/_NAME_]

*petal* *actors* *--blocked* [_OPTION_]... _RING_ [_KIND_]++
*petal* *actors* *--show*|*--drop* [_OPTION_]... _RING_ _KIND_/_NAME_++
*petal* *actors* *--retry*|*--delete* [_OPTION_]... _RING_ _KIND_ | _KIND_/_NAME_++
*petal* *actors* *--reject*|*--unreject* _METHOD_ [_OPTION_]... _RING_ _KIND_

*petal* *graph* [*--svg*] [*--url* _URL_] _FILE_

*petal* *sim* [*--json*] [*--page* _OUT_ | *--no-page*] [*--seed* _N_] _FILE_++
*petal* *sim* *figures* [_OPTION_]...

*petal* *demo* [_OPTION_]...

*petal* *bench* [_NAME_ [_OPTION_]...]++
*petal* *bench* *--report* _DIR_ [_NAME_]... [*--* _OPTION_...]++
*petal* *bench* *--compare* [*--json*] _OLD_ _NEW_ [_NAME_]... [*--* _OPTION_...]

*petal* *--help* | *--version*

# DESCRIPTION

*petal* has these commands. A section below describes each command:

|[ *init*
:< write the keys and the configurations of a new cluster
|  *up*, *down*
:  start and stop a cluster whose nodes all run on this host
|  *status*
:  show the state of the cluster; *petal* without a command does the same
|  *rings*
:  show the rings, and how many messages wait in their queues
|  *ready*
:  say whether this host's node has all its records
|  *ring*
:  create, resize, split, move or delete a ring
|  *place*
:  plan how to spread the rings over the nodes, and move the rings
|  *balance*
:  show or set whether rings spread over the nodes by themselves
|  *top*
:  show nodes, rings, queues, channels and the bottleneck on one screen
|  *metrics*
:  let Prometheus and browsers read the state of this host's node and channels by HTTP
|  *channels*
:  show the channels of this host, and which program stalls one
|  *channel*
:  send, receive, call or serve through a channel, or remove one
|  *router*
:  extend channels across hosts, or show the links
|  *fault*
:  inject delays, losses, partitions and crashes at the routers
|  *exec*
:  run an unmodified program with its local TCP connections in shared memory
|  *node*
:  add, move or remove a node of a running cluster
|  *client*
:  add, list or revoke the keys of clients on other hosts
|  *certificate*
:  create the TLS certificate with which a node serves these clients
|  *replace*
:  replace a member of the rings by another node
|  *spill*
:  show or set whether backlogs spill to disk
|  *backup*, *restore*
:  back up or mirror running rings, and create rings again from a backup
|  *recover*
:  show why a ring has no primary, or let the ring continue although a member is missing
|  *doctor*
:  find faults of this host, and the commands that repair them
|  *probe*
:  test whether the network between two hosts is good enough for replication
|  *run*
:  run durable actors, or a pipeline of queues and workers
|  *key*
:  create, change or revoke the keys of queues and nodes
|  *put*
:  put lines into a queue
|  *take*
:  print the messages of a queue, and remove them from the queue
|  *read*
:  print the messages that a queue has retained
|  *send*, *ask*
:  send a message to a durable actor, and with *ask* print its reply
|  *actors*
:  list durable actors, or print the state of one
|  *graph*
:  draw a pipeline
|  *sim*
:  predict the queues and latencies of a pipeline, or simulate networks
|  *demo*
:  start a cluster on this machine, kill parts of it, and check that no record is lost
|  *bench*
:  measure latency, throughput and CPU time of messages

Results go to standard output, and errors to standard error. If a command has to wait for more than
two seconds, it prints the reason. *TERMS* in *petald*(8) explains words such as node, ring, primary
and epoch.

# ADDRESSES

All commands name a cluster, or one of its rings, in the same ways:

_DIR_
	The directory of a node, which is _dir_ in *petald.conf*(5), or a folder of nodes such as
	_petalith_.

_FILE_
	A pipeline, or a program that *petal run* serves.

_RING_@_DIR_,...
	A ring, and up to eight directories.

petal://_HOST_,...[/_RING_]
	The fronts of other hosts. This needs a client key: see *ENVIRONMENT*.

_RING_
	The ring in the cluster that a command without an address uses.

*--dir* takes these forms, too, and may stand before the command. A mistyped *--dir* is an error,
and never leads to another cluster. Without an address, each command uses the first of
*PETAL_DIRS*, *PETAL_URL*, the folder _RING.petals_ of the ring that it names, the node in
_/var/lib/petalith_, and _./petalith_.

*node*, *client*, *place*, *balance*, *replace*, *recover*, *restore*, *spill*, *ring resize*,
*ring level*, *ring split*, *ring move*, *ready*, *metrics* and *doctor* need a node on this host.
They refuse a URL, so give them *--dir* where *PETAL_URL* is set.

# INIT

*petal init* writes the keys of a new cluster, and a *petald.conf*(5) for each node.
The files go to the directory _DIR_, which is _petalith_ by default. If one of the files exists, the
command writes nothing.

*-n* _N_
	Write configurations for _N_ nodes that all run on this host, from 3 to 26. *petal up*
	starts these nodes. The nodes have the names _a_, _b_ and so on, and listen at free ports of
	the loopback address. Default: 3.

*--nodes* _NAME_=_ADDRESS_,...
	Write configurations for nodes on several hosts instead: one node for each _NAME_, at the
	_ADDRESS_ of its host, which may be a host name.
	Each node has a failure domain of its own, listens at the ports 7101
	(for other nodes), 7201 (for the registry) and 7301 (for programs of other hosts), and keeps
	its data in _/var/lib/petalith_. Copy the configuration of each host to
	_/etc/petalith/petald.conf_ on that host. The command prints where you must copy the keys.
	It also writes a certificate _NAME.tls.pem_ for each host, as *petal certificate* does.

*--shared-name* _NAME_
	With *--nodes*: a host name of all nodes, for their certificates. See *CERTIFICATE*.

*--provider* _NAME_
	libfabric's provider between the nodes: _tcp_, _verbs_ for RoCE and InfiniBand, _efa_, _opx_
	or _psm3_; for tests also _tcp;ofi_rxm_ or _verbs;ofi_rxm_. With _verbs_, *--nodes* must
	have the addresses of the adapters. For any other provider, write *provider* into the files.
	Default: _tcp_.

*--encrypt* _yes_|_no_
	*encrypt* of *petald.conf*(5) for all nodes: whether they use TLS with each other. Default:
	_yes_. With a provider other than _tcp_, the option is required, because encryption gives up
	one-sided writes.

*--device* _PATH_
	*device* of *petald.conf*(5) for all nodes that keep copies: a DAX device that their hosts
	share, over which they replicate. It needs *--encrypt no*.

*--poll-us* _VALUE_
	*poll_us* of *petald.conf*(5) for all nodes: _auto_, _always_, or up to 10000 microseconds.
	_always_ gives the lowest latency, and needs a core for each node. Default: _auto_.

*--map-backups* _yes_|_no_
	*map_backups* of *petald.conf*(5) for all nodes: whether those of one host replicate through
	shared memory instead of the network. Default: _yes_.

*--keys* _KIND_
	_pairs_: write a secret key _NAME.node.key_ for each node, and all public keys to
	_nodes.pub_. _cluster_: write one key, _petalith.key_, which all nodes share. Default:
	_pairs_ with *--nodes*, and otherwise _cluster_.

*--client-nodes* _NAME_,...
	The nodes that get the role _client_, and so no vote and no copies. Three other nodes must
	remain.

*--numa-node* _N_
	The NUMA node on which the other nodes keep their rings.

*--cluster* _NAME_
	The name of the cluster: 1 to 31 letters, digits, - or \_. Default: _petalith_.

*--journal* _SIZE_
	The size of each node's journal. You can change it later: see *journal_bytes* in
	*petald.conf*(5). Default: 256M.

# UP AND DOWN

*petal up* starts the nodes of a cluster that *petal init -n* has configured in _DIR_. If some nodes
already run, the command starts only the others. The command returns when programs can connect to
all nodes. The command also prints the directory of each node, which other commands expect as
*--dir*. The first start takes longer, because each node fills its journal with zeros.

The first *petal up* also adds the client key _up_, which has all rights. Each call writes the
variables that clients need to _DIR/client.env_, as commands of a shell. If you delete this file,
the next call replaces the key.

The nodes continue to run after the command and its terminal have ended. If a node fails later, run
*petal up* again to restart it. Each node writes its log to a file such as _DIR/a.log_, which it
opens again after SIGHUP. The nodes inherit no file descriptors from the command.

*petal down* stops all nodes of the cluster, and waits until they have written all messages to disk.
If the log of a node says that it could not write everything, *petal down* repeats these lines, and
exits with status 1. It gives up on a node that says nothing about its stop for a minute.

_DIR_
	The directory of the cluster. Default: _petalith_.

# STATUS AND RINGS

*petal status* shows the nodes of the cluster, the connections between them, the journal of this
node, and how many programs of other hosts use this node. The line _fabric_ names the libfabric
provider that connects the nodes, and says whether it also replicates the rings. The line _programs_
says whether programs of other hosts use TCP or that provider (see *relay_port* in
*petald.conf*(5)). The lines _others_ show the journals of the other nodes. The rings follow, as
*petal rings* shows them. The list of nodes begins with those that cannot be reached, which have one
of these states:

|[ *SILENT*
:< The node does not answer, for example because it is slow or cut off.
|  *GONE*
:  The connection to the node has ended.

For each release of Petalith in the cluster, a line *release* names the nodes that are up and run
this release. The lines *traffic* give their provider, and name the nodes whose connection with this
one is encrypted or plaintext. This node counts as encrypted if it refuses plaintext.

Both commands ask the other nodes through this host's *petald*, and wait at most a second for each.
The output ends with a line _FAULT_ for each problem of the cluster (see *EXIT STATUS*). A node that
is up and does not answer is such a problem. So is a node whose release is refused.

*petal rings* shows the epoch, the size and the three members of each ring, the role of this node,
and how many programs have the ring open. The line _ways_ says how records reach each backup: by
_memory_ of the same host, a shared _device_, _rdma_, or the _network_. Another line names copies
that share a host. The command also shows how much of the room for new messages is in
use. A ring is FULL while it applies backpressure to a producer, while less room than a 256th of the
ring is left, unless it can spill, or while old messages keep new ones from a queue. These numbers
are shown for each queue:

|[ *enqueued*
:< messages that have entered the queue in this epoch
|  *ready*
:  messages that a worker can take
|  *leased*
:  messages that a worker has taken and not acknowledged yet
|  *delayed*
:  messages that wait for the end of their delay, or for their next try
|  *behind*
:  messages that wait for an earlier message with the same key
|  *done*
:  messages that were acknowledged, or expired
|  *redelivered*
:  messages that were redelivered

For some queues, *petal rings* adds lines with these values:

- how long the oldest message has been ready, if that is a second or more
- how many keys or durable actors are blocked
- how many messages expired
- how many messages were redelivered, because their worker had died or was too slow
- how many message ids the queue remembers, and how many new messages it has dropped because it
  remembered their ids
- how many messages wait for one of the queue's *slots* (see *petal-pipeline*(5)), and how many KiB
  were written to the ring from the first of these messages on
- the name of the queue whose messages this queue also gets (*follows*)

*petal rings* also shows the state of each member of a ring:

|[ *self*
:< the member is the node of this host
|  *in*
:  the member has all records in memory and on disk, and can become the primary
|  *catching up*
:  the member still lacks records, in memory or on disk
|  *away*
:  the member cannot be reached

Only the ring's primary knows whether a member has all records, so *petal rings* asks the primary.
If the primary does not answer within a second, the output says so, and the exit status is 1.

A ring with shards has one table, with the sums of its queues. The sends between its shards follow,
and then each shard with its lanes and members. A line _advice_ of *petal status* recommends a split
if one ring or shard has kept its primary busy for five seconds, while another node had time. That
is no fault.

A ring is CLOSED if it has no primary. *petal recover* says why. A ring is DEGRADED if it works with
two members: see *when_out* in *petald.conf*(5).

_ADDRESS_
	See *ADDRESSES*. If it names a ring, *petal status* omits the other rings and their faults,
	while *petal rings* shows all. If the cluster lacks that ring, the exit status is 1. At a
	front, the key needs the right _watch_, and "this node" is the front's node. For a pipeline,
	*petal* asks the node through which the pipeline uses its ring. If the ring does not open,
	*petal* says so, and asks any node of the file.

*--json*
	Print the reply of *petald* as one JSON object. *petald*(8) describes the keys of this
	object in the sections *status* and *rings*. *petal* adds _faults_, the sentences of the
	lines _FAULT_, and _unseen_, which is empty. *petal status* also adds the list _advice_.

	Each shard is an entry of _rings_. The list _sharded_ has an object for each ring with
	shards: its _name_; the names of its _shards_; _uncounted_, those whose counts are missing;
	_splitting_; its _queues_, added up; and for the sends between its shards _sending_ (that
	wait), _sent_ and _oldest_send_ns_.

*--cluster*
	With *--json*: add the replies of other nodes.

	- _others_, only for *status*: for each other node that is up, its reply to *status-of*.
	  Without a reply: _node_, _name_, _unknown_ (the reason) and _is_older_, which is false.
	- _primary_says_, in a ring that another node leads: the ring as its primary has it, with
	  the queues.

*--metrics*
	Only for *petal rings*: print metrics for Prometheus. Collect the metrics on each node,
	because only the primary of a ring has the numbers of its queues.

	Metrics with the label _ring_. The full name of each metric has petal_ring\_ before it:

	- open (1 if the ring has a primary that works)
	- primary (1 if this node is the primary)
	- epoch
	- memory_bytes (size of the ring's memory at each member)
	- used_bytes (memory that unfinished messages keep in use)
	- room_bytes (used_bytes at which backpressure begins)
	- full (1 if the ring is FULL)
	- disk_full (1 if the disk of a member has no room for the backlog)
	- backlog_unreadable (1 if no running member can read a part of the backlog)
	- loss_unconfirmed (1 if records may be lost, until an operator confirms that)
	- programs (that have the ring open)
	- programs_limit
	- accepted_records_total
	- refused_records_total (records that the primary did not accept, such as acknowledgements
	  after the end of a lease)
	- written_bytes_total (bytes written to the backups)
	- level_bytes_total (bytes that were written to the ring since its creation, and that have
	  reached the level in the label _level_)
	- member_missing_packs (files of the backlog that the member in the label _node_ lacks)
	- member_by_network (1 if the way to the backup in the label _node_ is _network_)
	- member_away (1 if the member in the label _node_ cannot be reached).

	All metrics of a shard have the ring's name in _ring_, and the shard's in _shard_. Its
	primary also has these, with petal_shard\_ before them:

	- sending_messages (messages that wait for their delivery to another shard)
	- sent_messages_total
	- oldest_send_seconds (how long the oldest of them has been ready)
	- splitting (1 while the shard gives lanes to a new one).

	Metrics with the labels _ring_ and _queue_. The full name of each metric has petal_queue\_
	before it:

	- put_messages_total
	- done_messages_total (acknowledged, or expired)
	- lapsed_messages_total (expired before a worker took them; done_messages_total includes
	  them)
	- redelivered_messages_total
	- expired_leases_total (redelivered, because the lease ended)
	- reclaimed_leases_total (redelivered, because the worker died)
	- stale_acknowledgements_total (refused, because the lease had ended already)
	- ready_messages
	- leased_messages
	- delayed_messages
	- behind_messages
	- blocked_keys (keys or durable actors that are _blocked_, as in *petald*(8))
	- late_messages (ready messages that wait, because all slots of the queue are in use)
	- late_bytes (bytes that were written to the ring from the first late message on)
	- disk_messages (messages of the backlog on disk)
	- disk_bytes (size of this backlog on the disk of each member)
	- history_messages, history_bytes, history_oldest_timestamp_seconds (the history, and the
	  time of its oldest message; only for a queue that keeps one)
	- limit_bytes, at_limit (the limit of the backlog, and 1 if it is reached; only for a queue
	  that has one)
	- states, state_bytes (keys that have a state, and the size of these states; only for a
	  queue that keeps states)
	- dropped_messages_total (dropped, because the queue knew their id)
	- oldest_ready_seconds (how long the oldest message has been ready: an estimate, which is
	  never too high)
	- waiting_seconds (from the put of a message until a program took it; if the message was
	  taken several times, the last time counts)
	- working_seconds (from the time when the program took the message until the
	  acknowledgement).

	The metrics waiting_seconds and working_seconds are summaries. Their label _quantile_ is
	0.5, 0.9, 0.99 or 0.999. The quantiles cover the messages of the last one to two minutes.
	Their \_sum and \_count cover all messages since this node became the primary.

If this node has no vote in the registry, *petal rings* prints a warning on standard error, and
exits with status 1.

# READY

*petal ready* is the health check of one node, for example the readiness probe of Kubernetes. It
exits with status 0 if all of this is true, and otherwise prints the reasons:

- *petald* answers, has read the list of rings, and has its vote in the registry.
- The node has all records of its rings, in memory and on disk. If a ring has no primary, the
  node's memory must still count for this ring.
- The node reaches a majority of the voters, which confirms its client keys. It is no primary
  that is cut off from its ring's other members.
- The node's disk works, and its address is the one in the cluster's list of nodes.

Other nodes' faults do not count. Neither does a full ring or journal, because all members may
have it at the same time. So *petal ready* does not say that another node may be stopped; *petal
rings* does.

# RING

*petal ring create* _NAME_ creates a ring, and prints a pipeline file. With this file, *petal put*,
*petal take* and *petal run* can use the ring. The ring's primary is the node of this host, or
another node of the same domain that is the primary of fewer rings. You do not need this command for
a pipeline, because the first *petal run* creates the ring of the pipeline. If the ring exists, the
command changes nothing, prints the pipeline file of that ring, and exits with status 1.

_NAME_ may be any address of a ring. At a front, the key needs the right _manage_ for the ring.

*--size* _SIZE_
	The memory for all messages that are not done, on each of three nodes. The size must be a
	power of two from 64K to 64G. Each of these nodes reserves twice the size on its disk, or
	refuses the ring. By default, the ring starts small, grows up to 16M under load and up to
	64M for long messages, and shrinks when it is idle: see *ring_memory* in *petald.conf*(5).

	Such a ring has at least 16M while a program of _ring.h_ or _sender.h_ has it open on the
	primary's host. It stays at least four times as large as the longest message in its history,
	because a new consumer group must copy that message even if a member cannot grow. With a
	*journal_bytes* below 65M, growth for long messages, unspilled messages and states stops at
	the largest power of two below half the journal.

*--queue* _QUEUE_
	The name of a queue. Give the option once for each queue, up to 23 times. Default: one queue
	with the name of the ring.

	Each ring also gets the queue _dead_, for messages that workers have given up.

	A queue may have settings of its own behind its name, which *petal-pipeline*(5) describes:
	*audit:follows=jobs:slots=64:lease_ms=500:known_ids=0*.
	With *state=yes*, the queue keeps a value for each key. With *takers=no*, only its history
	and its groups get its messages.

*--lease-ms* _MS_
	How long a worker may keep a message, up to 14 days. Default: 60000.

*--known-ids* _N_
	How many message ids each queue remembers, at most one for each 64 bytes of the ring.
	Default: that limit, but at most 16384.

*--level* _LEVEL_
	The level that each message must reach before it is confirmed or handed out: _mem2_,
	_mem3_, _disk2_ or _disk3_. See *LEVELS*. Default: _disk2_.

*--slots* _N_
	How many messages of each queue can be leased at a time: a power of two from 2 to 1048576.
	A slot takes up to 116 bytes on each of the three nodes. Default: 4096.

*--keep* _KEEP_
	Let each queue that follows no other one keep a history, for *petal read*. _KEEP_ is an age
	such as _7d_ (see *DURATIONS*), a size from _64K_ such as _100G_, both as _7d,100G_, or
	_off_. A queue may have *keep=*_KEEP_ among its own settings. Default: _off_.

*--shards* _N_
	Divide the keys among _N_ shards, at most 64, whose primaries are spread over the nodes.
	Each shard has the size, the slots and the ids that the other options give. The ring can
	have 22 queues beside _dead_, no history, and a name of 28 characters. If the creation
	is interrupted, the nodes delete the unfinished ring after ten seconds, unless the cluster
	has ever had a *petal recover --registry*. Default: 1.

*petal ring level* _NAME_ _LEVEL_ changes that level while programs use the ring. All three members
must be up, with working disks. The command ends when the earlier messages have reached the level.

*petal ring keep* _NAME_ _KEEP_ sets or changes the history of the queue that *--queue* names, or of
the queue with the ring's name. A new history begins with the next message. A lower limit deletes
the messages beyond it at once, and _off_ deletes all. If there are any, this needs *--yes*.

*petal ring follow* _NAME_ _GROUP_ *--from* _FROM_ adds the queue _GROUP_, which follows the queue
that *--queue* names, or the queue with the ring's name. The group first gets the messages of the
history from _FROM_ on (see *READ*), under new names, and then all later ones. The history keeps
these messages until the group has them. If the group exists, nothing changes.

*petal ring purge* _NAME_ _QUEUE_ drops all messages of a queue or group, also delayed and leased
ones. Its states and history stay. _QUEUE_ defaults to the ring's name, and may also be given with
*--queue*.

*petal ring remove* _NAME_ _QUEUE_ removes a queue or group with its messages and history, so that
another one can have its place and its name. It refuses _dead_, the ring's last other queue, a queue
that a group follows, and a queue that has states. *petal ring unfollow* does the same, but only for
a group. Without *--yes*, these three commands say what would go, and exit with 1.

*petal ring limit* _NAME_ _QUEUE_ _SIZE_ makes the producers of a queue wait while its backlog has
_SIZE_ bytes or more, such as _10G_. The limit of a group stops the producers of the queue that it
follows. _off_ removes the limit. A queue with states cannot have one.

*petal ring encryption* _NAME_ _QUEUE_ *on* makes a queue and its groups refuse clients without a
key. The first encrypted message does the same, and so does *petal run*. After *off*, the queue
accepts plaintext until it gets the next encrypted message.

*petal ring resize* _NAME_ *--slots* _N_ changes this number for each queue of the ring, or for
the queues that *--queue* names. The members must have the memory.

*petal ring resize* _NAME_ *--size* _SIZE_ gives a ring more or less memory, and keeps its messages.
The ring then no longer sizes itself. The command refuses the change, and says why, unless all of
this is true:

- The members' disks work.
- All three members are up. Two are enough for a larger size or other slots, unless the ring's least
  level needs all three.
- Each member has free memory for the new size, in addition to the ring's current memory.
- Each member may lock enough memory for the new size, if its provider locks memory.
- Each member has room on its disk for twice the new size.
- For a smaller size, the waiting messages fill at most a quarter of that size, and each message
  fits into the smaller ring.
- The new size is at least 64 bytes times the largest *known_ids* of the ring's queues (see
  *petal-pipeline*(5)). A queue with the default number gets the default of the new size.

A program that puts a message which is too long for the smaller ring gets an error.

*petal ring move* _NAME_ gives a copy of a ring to another node, gives the ring another primary, or
does both. _NODE_ is the name or the number of a node.

*--from* _NODE_ *--to* _NODE_
	Give the copy of the member *--from* to the node *--to*, which must not be a member yet. The
	old member need not run, but the two other members must, and their disks must work. If the
	old member is the primary, the new member becomes the primary. The command refuses the move
	of a working copy if the new member has no room for the waiting messages, the backlog and
	the history. If its disk fills up during the move, the copy goes back to the old member.

	The old member keeps its copy until the new member has all records in memory and on disk.
	The levels _mem3_ and _disk3_ wait meanwhile. If the ring stays without a primary for three
	seconds, the old member gets its place back, and the command begins the move again.

*--primary* _NODE_
	Make this member the primary. The old primary hands the ring over, so no node waits for a
	timeout. The handover begins only when the registry answers, and the disks of this member
	and of one more have written a record. Otherwise the ring keeps its primary.

*--release*
	Let balancing move the ring again. Without this option, *move* pins the ring, even if it
	already is where you ask: see *BALANCE*.

You can run *resize* and *move* on the host of any node, while programs use the ring. Each change
begins a new epoch, so all programs must open the ring again, as after a failover. *petal put*,
*petal take* and *petal run* do this by themselves. A C program gets the error -PETAL_EUNKNOWN, and
must call *petal_ring_find()*. Messages that workers have not finished are redelivered.

*resize* and *move* return when all members that are up have all records in memory and on disk.
After two seconds, the commands say for which node they wait. They exit with status 1 if a disk
fails, or if the change is not complete after five minutes. If you interrupt a command, the change
continues, and *petal rings* shows its state. Repeat the command to wait for the end.

*petal ring split* _NAME_ gives half of the keys of a ring to a new shard, while programs use it.
_NAME_ may be a shard, such as _bank.32_; the ring's own name stands for its first shard. With
*--shards* _N_, the command splits until the ring has _N_ shards, at most 64. They get equal parts
if the present shards allow that. Otherwise the widest shard is halved each time. A split cannot be
undone. The new shard begins on the nodes of the old one, with the same size, and balancing then
moves it. The command refuses, and says why, unless all of this is true:

- All three members are up, and have an address for clients.
- Each member has the memory and the disk space for a second ring of this size.
- No queue keeps a history or has an owner, and the ring is no SQS queue.
- The ring has at most 23 queues, and its name has at most 28 characters.
- No program on the primary's host has the ring open through _fabric/ring.h_. The command does not
  check other hosts, where such programs would lose the ring.

Each split begins a new epoch, as a resize does. The keys that move wait until two disks have the
new shard. If you interrupt the command, or a node fails, the present split either ends by itself or
leaves no trace.

For a ring with shards, *resize*, *limit* and *purge* change one shard after the other, and a size
or a limit applies to each. Repeat the command if it stops halfway. The name of a shard, such as
_bank.32_, selects only that one. A purge of all shards repeats until the older sends between them
have arrived, and fails if that takes ten seconds. *move* always moves one shard, and the ring's
name stands for the first. *keep* and *follow* are refused. *unfollow*, *remove* and *delete* take
only the whole ring, and *remove* refuses a queue with _state_.

*petal ring delete* _NAME_ deletes a ring on all nodes. It refuses a ring that holds data, and
prints the counts: messages that are not done (in memory, on disk or delayed), states such as those
of durable actors, and the messages of a history. It also refuses if no primary can count them, or
while a program of this host has the ring open. Programs of other hosts do not keep an empty ring
from being deleted, and then get an error.

*--yes*
	Delete the ring with all its messages, states and histories.

*petal ring list* is another name for *petal rings*.

# SHARDS

For a ring with shards, *petal ring level* and *petal recover* also act on each shard in turn. A
purge or a removal drops the queue's messages that were on their way between shards. Programs never
see half a ring. A split in progress is a fault only after 5 s, but the status may show a closed
shard for a moment, so let an alert wait for a second failure.

## Sends between shards

Waiting sends are part of the sender's backlog, so they spill, or stop its producers, and after 5 s
*petald* logs why they wait. Workers wait while sends spill. Sends that cannot spill make their ring
grow, even beyond a stated size. These are the first two of each lane, or all of them while spilling
is off or a disk is full. A shard that is too small for another shard's send grows, too.

A waiting send counts for the limit of its queue in the sender's shard, and beyond that for the
limits of the queues whose workers send. That stops the shard's producers, but neither its workers
nor the sends of other shards. The bytes are those of the whole outbox, so they may include sends to
other queues. The outbox of a middle stage can still grow if that stage's keys lie in other shards
than those of its producers.

The delay of a send begins when its target accepts it. Its expiry also runs in the outbox.

## Workers

A finished turn of a durable actor leaves its place in *in_flight* while its shard stores it, so a
closed or full shard does not stop the worker, and *petal run* scales by the open shards. The worker
takes no more of a kind from a shard while 1,024 turns wait to be stored there. A plain worker
forwards a batch with messages of several shards one message at a time. *petal take* lists or
returns dead letters shard by shard.

Views are copies. A client has one connection to each node for all shards. With directories, it
needs up to eight descriptors for each shard.

## During a split

- Messages without a key stay in the old shard, which spills nothing during the split.
- A lease follows its message, and ends about 10 s after its worker has died. A forward with results
  is stale if the split has separated its messages.
- In a ring with durable actors, the moved leases of all state queues end. A plain consumer of such
  a queue may thus still work on a key that a second worker has got, but only the second one's
  forward takes effect.
- Both shards rewrite a backlog on disk in the background. Until then, their counts and limits
  include the other's messages. The messages on disk behind a blocked key may count twice until
  consumers run.
- Without a stated size, both shards shrink to half before the next split begins, which is one more
  brief pause. A shard keeps its size if its work needs that, and 16 MiB for a backlog on disk.

# PLACE

*petal place* measures the memory and the load of all nodes for one second. The command then prints
these values, a plan of moves, and the gain of this plan. The plan has these goals:

. Fewer copies are at risk. A copy is at risk if its node is away, or if another copy of the ring is
  in the same failure domain.
. Each node uses about the same share of its memory, has about the same load, and leads about
  equally many rings.

The load of a ring is its number of records per second, plus 1. This load counts twice at the
primary, and once at each backup. The plan adds about 1,000 to each ring's load, so that quiet rings
count alike, and omits moves that gain little. It does not move a primary while a program of the
primary's host has the ring open, and of a pinned ring it moves only a backup at risk. The plan
chooses no primary that lacks *clients* in *petald.conf*(5), because programs of other hosts could
not reach that node.

*--apply*
	Make the moves one after the other, as *petal ring move* does. The first move that fails
	ends the command. No ring is pinned. Without this option, the command changes nothing.

*--json*
	Print one JSON object. *nodes* has the memory and load of each node, *before* and *after*
	the plan. Each of the *moves* has *ring*, *from* and *to*. The keys *copy* and *primary* of
	a move say what moves, and *made* says whether the move was made. The top-level keys
	*before* and *after* show the gain: *copies_at_risk*, the *memory_share* of the fullest
	node, and the *load_share* of the busiest node. Shares are numbers from 0 to 1.

# BALANCE

The cluster makes the moves of *petal place* by itself, one at a time, and the registry's leader
logs each move with its reason. *petal balance* and *petal status* show the state:

[[ *on*
:< no move is due
|  *moving*
:  a primary or a copy of the named ring is moving
|  *resting*
:  a node has just left or joined, has an announced absence, runs another release or is copying a
   ring; or the registry has no leader. In the first two cases, a copy that shares a failure
   domain with another one may still move.
|  *off*
:  an operator has turned balancing off, or *failback_ms* is 0 in this node's *petald.conf*(5)

*on* and *off* set the switch for the whole cluster, and it outlasts restarts. *off* ends a move
after its present stage, and affects neither failback nor the replacement of lost members.

A ring that *petal ring move* has pinned stays, except for a backup that shares a failure domain
with another copy. A primary stays while programs of its host use it. The primaries of a ring's
shards go to different nodes whatever their load, and only the first shard stays beside programs.

# TOP

*petal top* shows a cluster on one screen, and refreshes the screen once a second. The first line
names the bottleneck, which is the first of these problems that exists:

- A *petald* does not answer, a ring delivers no messages, or a journal is full or has failed.
- A ring is full, or a ring or a node refuses further programs.
- Messages wait for a second or more in a queue other than _dead_. If there are several such queues,
  the line names the queue whose oldest message has waited longest.
- Keys or durable actors are blocked. The line names the queue with the most.
- One primary is busy, so that *petal status* advises a split. This is added to the two before.
- A node cannot be reached, or *petal status* has another fault.
- A backup lacks many records.
- Messages wait behind earlier ones of their keys, or a backlog on disk may hide such ones.
- A node has not told its queues.

A line _FAULT_ follows if a queue is the bottleneck, and something else does not work. The next line
shows for how long each node has been up or away. _DISKS_ has the room for backlogs on each node,
and _MIRROR_ the lag of a mirror. Below are these tables:

|[ rings
:< the primary and the epoch of each ring, its new records per second, and how much of its room for
   new messages is used. For each backup: the number and size of the records that the backup lacks.
   Also the packs of a backlog that a member lacks
|  queues
:  how many messages of each queue are ready, leased and delayed, and how many are put and finished
   per second. Also: how long the oldest message has been ready, and the size of a backlog on disk
   and of a history. With both, the leased messages are left out

Each shard has a row among the rings, but the queues of a ring's shards are added up. The queue
_(sends)_ has the messages between its shards.

One node is enough, because it asks the others. *petal top* names a primary that has not reported
its queues below the tables.

If this host has channels, the table of *petal channels* follows, and their faults appear at the
top. Its quantiles are those of the last second. If the screen is too small for all channels, those
with faults and the busiest ones are shown. Without an address, the command needs no
*petald*: if none answers, it shows only the channels and connections.

If programs run under *petal exec*, a table lists their open connections: see *EXEC*. Only root sees
the programs of other users. A connection of another network namespace appears after 128 reads and
writes.

*--dir* _DIR_
	The directory of a node on this host. To ask several nodes, give the option once for each of
	them, up to 26 times.

_ADDRESS_
	See *ADDRESSES*. At a front, the key needs the right _watch_.

*--channels*
	Show only channels, even if there is none yet, and ask no node.

*--connections*
	Show only the connections of *petal exec*, even if there is none yet, and ask no node.

*--json*
	Print only these connections, once, as the list _connections_ of one object. Each end of a
	connection has the keys _program_, _pid_, _fd_, _local_, _remote_, _open_, _calls_,
	_ring_sent_bytes_, _ring_received_bytes_, _tcp_sent_bytes_, _tcp_received_bytes_, _reason_
	and _reason_text_.

*--folder* _DIR_, *--all*
	Where to look for channels: see *CHANNELS*.

*--once*
	Print the tables once, as text, and exit. The command takes about two seconds, because it
	calculates the rates from two replies of each node.

The key *q* quits. The left and right arrow keys choose the column by which the queues are sorted.
You can also choose a column by its letter: *n* (name), *r* (ready), *l* (leased), *d* (delayed),
*i* (in), *o* (out) or *a* (age of the oldest message).

If standard output is not a terminal, *petal top* prints the tables as text once a second. In
scripts, use *petal rings --json* instead.

# METRICS

*petal metrics* serves these paths at _http://127.0.0.1:7501_:

|[ _/metrics_
:< the metrics of this host's node and channels: as OpenMetrics 1.0.0 if the header Accept
   names this format, otherwise in the text format 0.0.4 of Prometheus
|  _/_
:  a page for browsers, which shows the whole cluster like *petal top*, and refreshes itself every
   two seconds
|  _/ready_
:  a health check: status 200 if *petal ready* would succeed, otherwise 503 and the reasons

Run the command as the user of *petald*, or as root. Run it on each host, because each node has
only the metrics of the queues that it leads, so that no queue is counted twice. The command runs
until SIGTERM or SIGINT. It treats SIGHUP and SIGUSR1 as *petald*(8) does.

If *petald* does not answer within two seconds, petal_node_running is 0, and the node's other
metrics are missing. Later requests do not wait again until *petald* has answered. The command has
places for 256 connections. When all are taken, it closes the one whose last whole request is
oldest.

The command serves the metrics of *petal rings --metrics* and of *petal channels --metrics*, and the
following metrics of the node. The full name of each metric has petal_node\_ before it:

- running (1 if *petald* answers)
- up (1 if this node can reach the node in the label _node_)
- slow (1 if that node holds up the other members of a ring)
- clock_ahead_seconds (how far the clock of that node is ahead of the cluster's time)
- journal_used_bytes
- journal_capacity_bytes
- journal_full (1 if the journal has no room, so that no record reaches disk2 or disk3)
- journal_refuses (1 if new messages wait until consumers have made room in the journal)
- journal_was_damaged (1 if *petald* has found a damaged journal at its start)
- journal_hung (1 if the disk of the journal finishes no write)
- journal_frozen (1 if a write to the journal has failed, so that *petald* writes nothing more to
  it)
- journal_memory_only (1 if the journal is on a file system in memory, so that no record is durable)
- journal_refused_full_total (how often the journal had no room)
- spills (1 if backlogs spill to disk)
- disk_free_bytes (room for backlogs on the disk of the node)
- damaged_packs_total (files of backlogs that the scrubber has found damaged)
- registry_leader (number of the node that leads the registry; 0 if no node does)
- registry_failed (the error that has stopped the registry on this node; 0 if it works)
- registry_joins (1 if this node has no vote yet)
- busy_percent (share of the last seconds in which *petald* or its front was busy)
- programs (connections to *petald*)
- programs_limit
- remote_programs (programs of other hosts that this node serves)
- remote_programs_limit
- failovers_total (epochs that this node has begun as the primary of a ring)
- no_spare_total (how often a ring needed a new member, but no node could become this member)
- restored (1 while the node waits for others after a restore of its directory)
- diverged (1 if the node refuses another one with a different history)
- given_up_total (records of this node that were discarded, because their ring had continued without
  them while this node was away)
- silences_total (connections that this node closed, because the other node sent no heartbeats)
- stalls_total (how often this node sent its heartbeats late, because *petald* got too little CPU
  time)
- refused_token_total (refused connections from programs or nodes without the cluster's key)
- refused_records_total (connections between nodes that failed a check of TLS)
- refused_clock_total (refused connections from nodes with a wrong clock).

The metrics that begin with _petal_front\__ have the numbers of _front_ in the status.
_petal_front_certificate_expiry_ is in seconds since 1970.

Each mirror (*petal backup --follow*) has _petal_mirror_lag_seconds_ and _petal_mirror_silent_, with
the label _mirror_. The second one is 1 after three missed reports, and the lag then grows.

The section *status* in *petald*(8) explains these values in more detail.

*--listen* _ADDRESS_
	The address or host name, and the port, where to listen. Default: _127.0.0.1:7501_, which
	only this host can reach. _:7501_ and _[::]:7501_ mean all addresses of this host, of IPv4
	and IPv6. The command uses neither a password nor encryption. So if other hosts can reach
	the address, anybody on these hosts can read the names and the numbers of rings, queues and
	channels.

*--channels*
	Serve only _/metrics_, with the metrics of channels. Use this on a host without a node.

*--folder* _DIR_, *--all*
	Where to look for channels: see *CHANNELS*.

This command needs a build with libmicrohttpd.

# CHANNELS

A channel carries messages between programs of one host: see _rings/channel.h_. *petal channels*
reads the counters in the channels' memory. It needs no *petald*, changes nothing, and makes no
program wait. It takes half a second, to measure the rates. Below the name of each directory, the
table has a row for each channel:

|[ KIND
:< _queue_ (send and receive), _broadcast_ (publish and subscribe) or _calls_ (call and serve)
|  MSG/S
:  messages or requests sent per second
|  DEPTH
:  messages that wait; of a broadcast: for the slowest subscriber
|  LOST
:  messages that subscribers have missed
|  P50, P99
:  quantiles of the time from sending a message until a reader takes it, since the channel was
   created. They come from samples, and are at most an eighth too high
|  HELD
:  how long the channel has been held up
|  MEMORY
:  the memory that the channel takes
|  WRITERS > READERS
:  the first program of each side, and the number of further ones

A channel is _held up_, or stalled, while a writer finds it full. Calls are also held up while there
is no server, while the server is suspended, or when a request has waited two seconds for a free
server. A request on which a server works is in flight, however long it takes. A channel that has
been held up for two seconds gets a line _FAULT_, which names the program that it waits for. Losses
are no fault, and neither are messages that wait in a channel with free space.

A file without counters gets a row that says why: it is a channel of another release, no channel,
damaged, or not readable for this user. The last two are faults.

_NAME_
	Show all values of this channel, and a row for each of its programs. BEHIND counts the
	messages that a program has not finished, or that were not finished for a writer. The PID is
	the one that *kill* needs here. If *petal* cannot see into a program's container, the PID is
	that in the container, and NOTE has the container's host name.

*--folder* _DIR_
	Look in this directory. The option may be repeated. Default: *PETAL_CHANNEL_DIR*. Without
	this variable: _/dev/shm/petalith.UID_, and for root these directories of all users.

*--all*
	Look in the default directories, and in each directory from which a running program has
	mapped a channel, according to _/proc/PID/maps_. Only root can see the programs of other
	users. A directory that only a container has appears as _/proc/PID/root/FOLDER_.

*--json*
	Print one JSON object, with _healthy_, the sentences _faults_, and two lists.

	Each of _channels_ has _name_, _folder_, _user_ (the directory's owner), _kind_, the living
	_writers_ and _readers_, the counters _sent_, _sent_bytes_, _received_, _lost_, _again_ and
	_expired_, the rates _sent_s_, _sent_bytes_s_, _received_s_ and _lost_s_, _depth_,
	_oldest_ns_, _unfinished_ns_ (age of the oldest message that a reader is working on),
	_held_ns_, _waits_ns_ (which includes a request that is in flight), and perhaps a _fault_.
	_time_ (all messages) and _recent_ (those of the half second) have _samples_, and unless
	that is 0, _p50_ns_, _p90_ns_, _p99_ns_ and _p999_ns_. _memory_ has _used_bytes_, _pages_
	(plain, transparent, reserved or device), _page_bytes_, _nodes_, _device_, _ring_bytes_ and
	_arena_bytes_.

	Each of its _programs_ has _role_, _seat_, _program_, _pid_, _uid_, _host_, _alive_,
	_suspended_, _foreign_ (in such a container), _spin_, _shared_, _lossless_,
	_joined_ns_, _messages_, _lost_, _behind_ and _waits_ns_. _holder_ repeats the program for
	which a writer waits, if there is one.

	Each of _others_ has _name_, _folder_, _user_, _state_ (other version, foreign, damaged or
	unreadable), the text _what_, and perhaps a _fault_. An empty name means the directory
	itself.

*--metrics*
	Print these metrics for Prometheus. Their labels are _folder_ and _channel_, and their full
	names begin with petal_channel\_:

	- sent_messages_total, sent_bytes_total, received_messages_total, lost_messages_total
	- redelivered_messages_total (after the death of a reader)
	- expired_requests_total (requests that no server got)
	- depth_messages, oldest_seconds, unfinished_seconds, writers, readers, memory_bytes
	- held_seconds (0 unless the channel is held up)
	- holder_seconds (the same after two seconds, with the labels _program_, _pid_ and _host_)
	- time_seconds (quantiles; in *petal metrics*, of the last one to two minutes)
	- program_messages_total, program_lost_messages_total, program_behind_messages (of each
	  living program, with the labels _role_, _seat_ and _program_)
	- unseen (1 for each of _others_ but foreign files, with the label _state_).

# CHANNEL

*petal channel* lets a script take part in a channel. The other side may be any program, and may
start earlier or later. For *send*, *publish*, *call* and *subscribe*, _NAME_@_NODE_ is a channel of
another host: see *ROUTER*. *send* and *publish* then wait until that host has their messages.

|[ *send*, *receive*
:< Each message goes to one receiver, and waits in the channel until then.
|  *publish*, *subscribe*
:  Each message goes to all programs that subscribe at that moment.
|  *call*, *serve*
:  Each request goes to one server. *call* prints its reply, and then sends the next request.
|  *type*
:  Print a channel's fields; with *--answer*, of its replies. *--schema* writes its schema.
|  *remove*
:  Drop the unread messages of a channel that no program has open, which removes the channel.

A writer sends each _MESSAGE_. Without one, it sends each line of standard input, without the line
feed and otherwise unchanged. A reader prints each message with a line feed. With a _PROGRAM_, the
reader starts that program for each message instead, with the message on standard input. For
*serve*, the program's output is the reply, without its last line feed. The structs of a typed
channel are read and printed as one JSON object each, except with *--whole* or a _PROGRAM_. On a
terminal, control characters and bytes that are not UTF-8 are printed as \\xNN.

*receive* finishes a message only after it has written the message out, or after _PROGRAM_ has
exited with status 0. Otherwise the command fails, and the next receiver gets the message again. A
message in a pipe counts as written when it has been read. So *petal channel receive jobs | head -n
1* takes one message, and a program must read the pipe before it waits for the command's end.

If the _PROGRAM_ of *serve* fails, the caller gets an error, and the server continues. If a signal
ends *serve* during a request, the next server gets that request. *subscribe* reports lost messages
on standard error, and then exits with status 1.

*--whole*
	All of standard input is one message, of up to 1 GiB, and no line feed is added or removed.
	A file is read straight into the channel's memory. Without _PROGRAM_ and *--count*, a reader
	takes one message.

*--file* _FILE_
	Send this file as with *--whole*. The option may be repeated.

*--count* _N_
	Exit after _N_ messages. Without this option, a reader runs until Ctrl-C, SIGTERM or its
	timeout, and exits with status 0 then.

*--timeout* _SECONDS_
	Exit if one wait for space, a message, a reply or the other side takes this long. Fractions
	are allowed. *receive --timeout 0* takes the messages that wait now. Default: no limit.

*--wait* _N_
	First wait until _N_ programs are on the other side. Without this option, a node that the
	router does not find is an error.

*--shared*
	*receive*, *serve*: join a pool, of which one program gets each message. *publish*: allow
	other publishers.

*--lossless*
	*publish*, *subscribe*: publishers wait for slow subscribers.

*--replay*
	*subscribe*: begin with the oldest message that the channel still has.

*--history* _N_
	*publish*: retain the last _N_ messages. *subscribe*: begin with the last _N_.

*--lossy*
	*publish*: wait for no subscriber, and refuse later ones with *--lossless*.

*--keys* _N_, *--key-bytes* _BYTES_, *--value-bytes* _SIZE_
	*publish*: keep the last message of up to _N_ keys. Each message begins with its key, of 8
	bytes by default, and has at most 256 bytes by default.

*--latest*
	*subscribe*: begin with the last message of each key, and catch up by these after a loss.

*--no-wake*
	*publish*: wake no subscriber. Waiting subscribers poll each millisecond instead.

*--newest*
	*subscribe*: skip to each publisher's newest message. Skipped messages are no error.

*--events*
	*receive*, *subscribe*, *serve*: report on standard error when a writer comes or goes.

*--fixed*
	Allocate the ring and the arena at the start, and never resize them.

*--align* _BYTES_
	The alignment of each payload, a power of two up to 4096. Default: 16.

*--spin*
	Busy-poll instead of sleeping, which uses a whole CPU.

*--folder* _DIR_
	The channel's directory. Default: *PETAL_CHANNEL_DIR*, or _/dev/shm/petalith.UID_.

*--size* _SIZE_, *--arena* _SIZE_
	The size of each writer's ring, and the space for its long messages. Default: 256K and 64M.

*--huge-pages*, *--nodes* _N_,..., *--slow-tier*, *--device* _PATH_
	The memory of a new channel: huge pages, these NUMA nodes, the nearest node without CPUs, or
	a DAX device, which the channel overwrites. If the channel cannot get this memory, the
	command fails.

# TYPED CHANNELS

On an untyped channel, *send*, *publish* and *call* send text. Once a program declares a struct,
they switch to it, and new readers get earlier JSON as structs. Text that does not fit the struct is
never mistaken for one:

In a queue
	Typed opens fail until an untyped receiver finishes the text.

In a broadcast
	The history starts after it, and a remote subscriber that is not yet linked counts the gap
	as lost. Typed opens fail while it is in flight between hosts.

As a request
	It is rejected.

For NAME@NODE, if that is typed already
	It waits on the sending host until the typed programs exit, and the command exits with 1.

For NAME@\*
	Typed subscribers count it as lost. After any text, typed publishers on that host fail until
	all its publishers exit.

# GAPS

If no host can know how many messages a subscriber has missed, as after a reboot of the publisher's
host, the next message has _after_gap_ set. *petal channel subscribe* exits with 1 if a gap follows
its first message. A subscriber more than 11 gaps behind may see extra ones.

A subscriber that opened before the link was up gets the messages since its open that are still in
the ring. It sees a gap if some were overwritten, or if the remote channel is younger than its open.

A reboot goes unnoticed if the subscriber's host has never heard of the publisher. That depends on
the name that the publisher opens:

NAME@NODE
	The host knows of it after its open, once the link is up. A flush returns when that node has
	the messages.

NAME
	The host knows of it after the subscriber's open, once the link is up. A flush returns at
	once, or with an embedded router, when the subscribers' hosts have the messages.

NAME@\*
	The host knows of it one trip after both opens, if the routers are linked. A flush returns
	when its own router has sent the messages, which no other host acknowledges.

# RECORD AND REPLAY

*petal channel record* subscribes to channels, and writes their messages to the new MCAP file
_FILE_, with times, types and counted losses. A _NAME_ may be a shell pattern, which also finds the
publish/subscribe channels that appear later. The file appears when the channels are open. SIGINT,
SIGTERM and SIGHUP end the recording with a summary. The status is 1 if the recorder has missed
messages. Only the file's owner can read it. The command also takes *--count*, *--lossless*,
*--replay*, *--spin*, *--size* and *--folder* of *subscribe*.

*petal channel replay* publishes the channels of the files again, or those that match a _NAME_, in
the order of the messages' times. It also takes *--count*, *--wait*, *--timeout*, *--shared*,
*--size*, *--arena* and *--folder* of *publish*. It always waits for slow subscribers, so
*--lossless* has no effect. Without *--shared*, a channel keeps last values if the recorded one did.

*petal channel info* prints each channel of the files, with its messages, losses and type. A plus
sign behind the losses means that more may be missing. *--json* prints a JSON object for each file.

A file that was cut off opens up to its last whole message. If it ends inside a record, a replay
that gets there exits with status 1, and other MCAP tools may need it repaired first. Chunks may be
compressed by zstd or lz4.

A recording, each split file and a replay with *--from* begin with the last values of each channel
that has keys. If a message does not fit the recorded options, the replay says so and continues
without last values. A channel that a pattern finds later begins with the messages that it still
has, and the others count as lost.

*--duration* _SECONDS_
	*record*: end after this time. *replay*: end after so much of the recording.

*--split-size* _SIZE_, *--split-time* _SECONDS_
	*record*: begin a new file after this size or time. For _run.mcap_, the files are named
	_run.000001.mcap_ and so on. The numbers continue after the highest one that exists, unless
	another recorder is still writing that file.

*--keep* _N_
	*record*: delete all but the last _N_ of these files, including those of earlier recorders.

*--times*
	*record*: ask the publishers to read the clock for each message. Otherwise the times in a
	dense stream may be early by some milliseconds.

*--rate* _X_
	*replay*: publish _X_ times as fast, such as 0.5 or 10. With _max_, there are no pauses.

*--from* _TIME_
	*replay*: begin so many seconds after the file's first message, or at a time in UTC, such as
	2027-01-31T14:30:00Z.

*--rename* _OLD_=_NEW_
	*replay*: publish a channel under another name. The option may be repeated. Without it, a
	recorded _NAME_@_NODE_ is published as _NAME_ on this host, and _/a/b_ as _a.b_.

# ROUTER

*petal router* carries channels between hosts, until it gets SIGTERM or SIGINT. It needs no
*petald*. A router that is killed and starts again loses and repeats no message. *petal router key*
creates the key, of which each host needs a copy. *petal router status* shows the links, and exits
with status 1 if no router runs, or if a link has a problem. Its *--folder*, *--all* and *--json*
are as for *petal channels*. The page docs/guides/hosts.md describes its JSON keys.

*petal router neighbours* changes that option of a running router. SIGUSR1 makes a router reload its
key file, and *export* and *neighbours* from its *--config*. SIGHUP does the same, but stops a
router without *--config*. A key file holds up to eight keys, one on each line: the router dials
with the first and accepts all (see docs/guides/hosts.md). Publishers and subscribers of _NAME_@\*
meet across all nodes, as docs/operating/networks.md describes.

*--key* _FILE_
	The key. It is required, and so is *--listen*, a seed, or *--peer*.

*--node* _NAME_
	This router's name, which its peers must use. Default: the host's name, up to its first dot.

*--listen* _ADDRESS_
	Accept other routers at _HOST_ or _HOST_:_PORT_. The default port is 7601. May be repeated.

*--export* _NAME_
	A channel that other routers may open. A \* matches any characters. May be repeated.

*--seed* _ADDRESS_
	A router through which this one finds all nodes. Each address of a host name is a seed. May
	be repeated. Default: *PETAL_ROUTER_SEEDS*.

*--neighbours* *all*|*seeds*|_N_
	The overlay: a full mesh, a star around the seeds, or partial views of 3 to 100 neighbours.
	Default: *all*.

*--advertise* _ADDRESS_
	Where other routers dial this one. Default: the first address of *--listen* for TCP, but the
	loopback comes last. For 0.0.0.0, the router takes its own address in its first connection.

*--peer* _NODE_=_ADDRESS_
	A node with a fixed address, which needs no seed. May be repeated.

*--folder* _DIR_
	The directory of the channels, as for *petal channel*. A directory has at most one router.

*--homes* _DIR_
	Carry actors, too, for the schedulers of this user that have their home in _DIR_. *--export*
	then also names their processes. The page docs/guides/actors.md has an example.

*--connections* _N_
	Connections to each peer for channels with messages above 64 KiB, up to 64. Default: 4.

*--patience* _SECONDS_
	How long publishers wait for a lossless subscriber whose link is broken. Default: 60.
	Actors wait as long for a broken link, but by default for 5 seconds.

*--in-clear*
	Use plaintext, after the routers have authenticated each other with the key. Both routers of
	a link need this option.

*--direct-in-clear*
	Like *--in-clear*, but only for links over RDMA and CXL.

*--spin*
	Busy-poll instead of sleeping, which uses a whole CPU.

*--faults*
	Let the router's user and root give it rules by *petal fault*.

*--provider* _NAME_
	libfabric's provider, for the RDMA transport.

*--prefer-rdma*
	Links to nodes that a seed finds use RDMA. Both routers of a link need this option, and an
	address with rdma:// in *--listen*.

*--overwrite*
	The CXL transport may overwrite a device that has other contents.

*--config* _FILE_
	Read these options, without their dashes, from the section [router] of _FILE_. An option
	replaces the file's value, or adds to it if it may be repeated. Letter case, quotes and
	comments are as in *petald.conf*(5).

## Seeds

A host name stands for its first 16 addresses, and is resolved at each try. After joining, only
stars and routers that cannot listen need a seed. A *--peer* overrides discovery. A router that
listens on 0.0.0.0 replaces its advertised address at a later connection if it was a loopback one,
or if the host has lost it.

In *petal router status --json*, each of _routers_ has an object _network_, with these keys:

- _used_: whether there is a seed, a neighbour or a broadcast to all nodes
- _overlay_, _address_: the setting *neighbours*; the advertised address, or ""
- _neighbours_: each one's _node_, _address_ and _round_trip_ns_
- _known_: neighbours and spares, which with partial views are not all routers
- _forwarded_: connections relayed for routers that only dial
- _published_, _delivered_, _lost_: broadcasts from, to, and lost for this host
- _problem_: why there is no neighbour

## Broadcasts to all nodes

- A message above 64 KiB fails with -EMSGSIZE. Other roles than publisher and subscriber, LOSSLESS,
  REPLAY and a subscriber's history fail with -EINVAL. *petal_channel_peers()* counts only the
  router.
- A subscriber gets all publishers through one ring, with _peer_ 0; *--size* helps with bursts.
  Messages of another type count as lost.
- With NEWEST, a subscriber keeps each publisher's newest message instead, distinguished by _peer_.
  Each publisher takes a ring, and those after the first 250 share one.
- Neighbours skip a node that is 4 MiB behind, and it later requests what they still have.
- Routers announce their positions every 10 s, and repeat a publisher's latest message for
  subscribers that missed it, even after it exits. With NEWEST, a message after a loss waits up to 4
  s for that.
- Positions and latest messages survive a router's restart, but not a reboot, in _+router.streams_
  and _+router.latest_: up to 4,096 publishers, within 32 MiB or an eighth of the file system.
- A publisher waits only while all links to neighbours are full and its host has no subscriber.
  While a router has no neighbour, messages wait even for local subscribers, except at a seed or a
  router without seeds.

## RDMA and CXL

A router does not start without its provider or device. While it waits for an RDMA adapter, it
executes itself again every 2 s, because libfabric lists adapters only once; an embedded router
gets -ENETDOWN instead. A connection ends after 5 s of silence, and the routers reconnect without a
loss. With *--spin*, a router polls the kernel every millisecond; with idle channels, broadcasts or
TCP channels, every 50 us under load and otherwise at each step.

The provider is _verbs_ by default, which refuses 0.0.0.0 and the loopback. The provider _tcp_ needs
no adapter, but is slower than the TCP transport. Each local address takes up to 255 connections. A
router dials from an address in the peer's subnet, or else from one on which it listens, so source
routing works. With *--prefer-rdma*, both routers need the same provider, and use their first RDMA
address other than 0.0.0.0.

Over CXL, a router can dial 8 connections to each peer. It spins for 80 us after a message, and then
sleeps for an eighth of the idle time. Memory with foreign data needs *--overwrite* at the first
start of both routers, and a third router that names the same memory is refused while the first pair
runs. After a boot, a router waits 1 s. A corrupted message fails its checksum, and a new connection
repeats it.

## Limits

A router admits 64 unauthenticated callers, for 10 s each, and holds up to 512 MiB for other
routers. Beyond that, the node that uses most loses its largest channel or connection, and retries
without loss. The shared memory of exported channels is limited only by its file system. After a
damaged or oversized frame, the routers log it and reconnect.

# FAULT

*petal fault* gives a rule to the routers of this host that run with *--faults*. A rule delays,
drops, repeats, reorders or damages the messages that arrive there, cuts a link, or kills a process.
Examples are "drop 5% to orders@n2 for 30s", "cut n1 n2 at 2s for 1s" and "crash till@n2". A rule
ends after a minute, or after its own time of at most an hour. *petal fault list* shows the rules,
and *petal fault clear* ends one or all. *--folder*, *--all* and *--json* are as for
*petal channels*. The page docs/reference/fault-injection.md describes the rules.

A router holds up to 16 rules until it stops, and logs when each begins and ends. The relay in
*petald* accepts none. If one rule is refused, none begins. With *--json*, the list has _routers_,
whose _rules_ have _id_, _rule_, _begins_in_ns_, _ends_in_ns_ and _hits_.

*repeat*, *reorder*
	They skip channel messages above 64 KiB, and buffer up to 1 MiB per channel or process pair.
	Copies leave early if the sender exits or its link breaks, and are lost if the router is
	killed or the receiver is full. A long loan of an actor is dropped, delayed, reordered or
	damaged as a whole, but never repeated.

*delay*, *reorder*
	When the rule ends, waiting messages leave immediately.

*cut*
	Reconnecting can take two seconds. No other rule affects NAME@\*.

*crash* NAME@NODE
	It waits for a match, sends SIGKILL, and ends. It kills the actor process _NAME_, or the
	router's local peers on the channel _NAME_, sparing an embedded router's program and channel
	peers in other containers.

*from*, *to*
	Only *to* can name an actor, by its full name. The router resolves that once a second, which
	raises the count _dead_ of the sender's scheduler.

# EXEC

*petal exec* runs _COMMAND_ with _libpetalith-socket.so_ at the end of *LD_PRELOAD*. If both ends of
a TCP connection run this way on one host, their traffic goes through shared-memory rings. Every
other connection stays plain TCP. The program takes the place of *petal*, so it keeps the pid, the
descriptors and the signals. Its children inherit the library.

Go, static linking, another C library, setuid, setgid and file capabilities each keep a program on
plain TCP. *petal exec* says so in one sentence, and runs the program. It judges a script by its
interpreter.

*--report*
	When the program has ended, list its first 65,536 connections and those of its children on
	standard error. A line has the bytes by ring, the bytes by TCP, and the reason for TCP.
	*petal* stays as the program's parent, passes signals on, and exits as the program did.

*--folder* _DIR_
	Also meet peers of other network namespaces that share this directory. Each user who may
	write to _DIR_ is trusted. Both ends must have the same user, unless _DIR_ is closed to
	others (mode 0770).

*--library*
	Print the path of the library, for *LD_PRELOAD* in a systemd unit or a container.

Packet captures, traffic shaping and later firewall rules do not see the traffic in the rings. The
library does not see system calls that bypass glibc's functions. It then falls back to TCP without a
loss, except in two cases. In these, it resets the connection if it notices them:

- Data waits in a ring, the reader reads unseen, and the writer is killed or writes unseen, too. Or
  an unseen write comes just while the library moves bytes from the ring to TCP.
- An unseen *epoll_ctl*(2) changes a registration that the library has seen.

Under an inherited seccomp filter, the library first tries its calls in a child. It starts that
child only if *PETAL_SOCKET_MAY_FORK* is 1, if the program has started a thread with *clone3*(2), or
if *petal exec* has tried the call under the same filters. *petal exec* forks for that with
*--report*, or if its parent has those filters; if *fork*(2) is fatal but *vfork*(2) is allowed, use
*LD_PRELOAD* instead. A program that installs its own filter by *prctl*(2) or *syscall*(2) returns
to TCP first.

A program may notice these further differences from TCP:

- Rings take at most 1/64 of RLIMIT_AS, and 16 outgoing rings can grow to 1 MiB. The library holds
  up to 65 descriptors, from 512 up.
- Writing to rings needs one thread, which exits after 0.1 s idle and before *setuid*(2),
  *capset*(2), *setns*(2), *unshare*(2) and similar calls. It starts only while half of both
  _pids.max_ and RLIMIT_NPROC is free, plus 32 tasks; all the host's tasks count toward the latter.
  Without the thread, the connection stays on TCP.
- The library tracks the first 32 signal handlers that a program installs, except fault handlers,
  and defers their signals during ring operations. Any other handler causes no EINTR during the
  50 us spin, and must not use TCP sockets or throw.
- If a reader exits with data in a ring, the writer may see end-of-file instead of ECONNRESET. If a
  kernel that is short of memory refuses a ring's data for a second, *close*(2), *shutdown*(2) and
  *exit*(3) reset the connection, after a preloaded reader has got everything.
- *close*(2) waits about 10 ms, at most 0.1 s, while the peer moves data from the ring to TCP. A
  peer stopped in mid-move withholds the data, and reads may return EAGAIN after a second despite
  readiness. After a large move, a read may return less than a peek or FIONREAD showed.
- EPOLLET in both directions may repeat an event for data left unread for 5 ms.
- Bad buffers cause SIGSEGV instead of EFAULT.
- AddressSanitizer needs *ASAN_OPTIONS=verify_asan_link_order=0*.

The page docs/guides/exec.md explains the reasons for TCP, and has the main limits.

# NODE

*petal node* changes the nodes of a running cluster. Run the command on any host of the cluster.
Rings continue to work during the change. If the command was interrupted, run the same command
again. _ADDRESS_ is an IP address or a host name.

*add* _NAME_=_ADDRESS_
	Add a node to the cluster, and print its *petald.conf*(5). Copy this file and the
	keys to the host of the new node, and start *petald* there. You may also start
	*petald* before this command. The new node gets its vote in the registry when it runs.

	The file has the settings of this host's node, such as its times and *relay_port*. The key
	*group* is only a comment, because the group may have other members on the new host.

	If the nodes have key pairs, the command writes the secret key _NAME.node.key_ into the
	working directory, unless this file exists. In a cluster on one host, the command writes the
	key into the directory of the public keys instead. The command adds the public key to the
	file that *public_keys* names in this host's *petald.conf*(5). Copy that file to all hosts.

	In a cluster of several hosts, the command writes the certificate _NAME.tls.pem_, if the
	working directory has _ca.key_ and lacks that file. Without a certificate, the key
	*tls_certificate* is only a comment.

*role* _NAME_ _server_|_client_
	Change the role of a node (*petald.conf*(5)). A new client loses its vote, and the command
	moves its copies to servers. At least three servers must remain. A new server asks for a
	vote, and may get copies.

*move* _NAME_=_ADDRESS_
	Give a node another address. First stop its *petald*. Then change the node's own section in
	its *petald.conf*(5), and start *petald* again. The command prints this section.

*move* *--stopped* [*--config* _FILE_] [_NAME_=_ADDRESS_,...]
	Give nodes other addresses without a majority. Stop all nodes, and run the same command for
	each of them. It writes the addresses into _FILE_, and into the list of nodes in the node's
	directory. The ports stay. Without _NAME_=_ADDRESS_, the directory gets the addresses and
	ports of all sections in _FILE_. Default: _/etc/petalith/petald.conf_.

*remove* _NAME_
	Remove a node. First stop its *petald*. If the node is a member of rings, the command first
	puts other nodes in its place, whatever *when_out* says. The command waits up to three
	minutes until the disks of these nodes have the rings. Keep the directory of the removed
	node until then. At least three nodes must remain. The next new node does not get the number
	of the removed node. If the removed node has a key pair, the command also revokes this pair.
	If the command is interrupted between the removal and the revocation, run *petal
	key --revoke* yourself.

*away* _NAME_ _TIME_|*off*
	Announce that the node may be away for up to 24 hours, such as *90s*, *10m* or *2h*. Until
	that time has passed, or until *off*, its rings do not replace it, and balancing rests. Its
	primaries fail over as usual. Rings whose level is _mem3_ or _disk3_ still replace it.
	The absence also ends when the node has started again, and has run for *failback_ms* and
	*member_out_ms*. Meanwhile *petal status* does not count the missing node as a fault.

*--accept-loss*
	With *remove*: do not wait until the members of each ring have all packs of its backlog. The
	node may have the last good copy of a pack, so use this only if the node is lost
	permanently.

*--domain* _DOMAIN_
	The failure domain of the new node. Default: the name of the node.

*--role* _ROLE_
	The role of the new node: _server_ or _client_. Default: _server_.

*--numa-node* _N_
	The NUMA node on which the new node keeps its rings.

*--ports* _F_,_R_,_C_
	The ports at which the node listens for other nodes, for the registry and for clients.
	Default: 7101,7201,7301. On the address 127.0.0.1, *add* chooses free ports. By default,
	*move* does not change the ports.

*--dir* _DIR_
	The directory of a node that runs on this host. Default: _/var/lib/petalith_.

# CLIENT

A client of SQS or of _petal://_ needs a key. The registry has all keys, so they are valid at all
nodes. *add* and *revoke* return when all fronts know the change, and name each node that has not
confirmed it. *revoke* then exits with status 1, and such a node refuses the key within 10 s.
Secrets are encrypted in the registry and between the nodes.

*add* _NAME_
	Create a key, and print its variables as commands of a shell. No command shows the secret
	again. _NAME_ has 1 to 48 letters, digits, -, \_ or dots.

*list*
	Show the name, the id, the day and the rights of each key.

*revoke* _NAME_
	Delete the key with this name or this id.

*--put* _PATTERN_, *--take* _PATTERN_, *--manage* _PATTERN_, *--all* _PATTERN_
	Let the key put messages; take, acknowledge and read them; create, change, purge and delete
	queues; or do all that. A _PATTERN_ is _RING_/_QUEUE_, _RING_ for all its queues, or
	sqs:_NAME_ for a queue of SQS. In a name, \* stands for any characters. A \* alone
	stands for all queues. A new consumer group needs *--manage*, and *--take* for its source.

*--backup* _PATTERN_
	Let the key read whole rings with *petal backup*, and the keys of their SQS messages.
	*--all* does not include this right.

*--watch*
	Let the key use *status*, *rings* and *top* for all nodes and rings. It reads no message.

*--json*
	Print JSON. A key has _name_, _id_, _created_ in seconds since 1970, and the lists _put_,
	_take_, _manage_ and perhaps _backup_ and _watch_. *add* also prints _secret_ and
	_variables_, *list* prints the list _keys_, and *revoke* prints _name_ and _id_.

# CERTIFICATE

*petal certificate* writes a new certificate and its key into _FILE_, for *tls_certificate* in
*petald.conf*(5). The command replaces an older _FILE_. Each _HOST_ is a name or an address by which
clients reach the node. The certificate lasts ten years.

*--authority* _DIR_
	The directory with _ca.pem_ and _ca.key_, which sign the certificate. The command creates
	them if both are missing. Clients need a copy of _ca.pem_. Default: the directory of _FILE_.

*--shared-name* _NAME_
	A host name that has the addresses of all nodes, so that clients of SQS continue when one
	node is down. At a node with this certificate, *petal client add* prints the name as the
	endpoint of SQS, and *petal node add* writes it into the new node's certificate.

# REPLACE

*petal replace* _OLD_ _NEW_ moves copies of rings from node _OLD_ to node _NEW_, permanently. _OLD_
and _NEW_ are numbers or names of nodes. Node _OLD_ need not run. The command changes
only rings whose primary is the node of this host.

The ring continues with the new member in a new epoch, as after a failover, and the primary sends
all records to node _NEW_. Node _OLD_ keeps its copy until _NEW_ has all records in memory and on
disk. The command waits for that, as *petal ring move* does. Both commands also wait while a node
restarts, even that of this host, and say why after two seconds. After five minutes they exit with
status 1, and the change goes on.

The command cannot replace the primary of a ring. *petal ring move* can do that, for one ring at a
time.

# RECOVER

*petal recover* _RING_ says for which members a ring without a primary waits. Usually two running
members recover the ring without an operator, from their memory or, after a power cut everywhere,
from their disks. So you usually only have to start members until two of them run. For a ring with
shards, the command and its options apply to each shard, unless you name one, such as _bank.32_.

Two members are not enough if one of them still has its memory, and the other one has lost its
memory. A message at the level mem2 may have been only in the lost memory, and in the memory of the
third member. So the ring waits for the third member.

A replaced member keeps its copy until the new member has the ring on its disk. If such a node runs,
the members give it its place back by themselves. If no member runs, use *--accept-loss* on that
node.

*--accept-loss*
	Let the ring continue without the missing members. The ring continues with the best log of
	all running members, which is the log with the latest record. You may run the command on any
	of these members. Acknowledged records that are not in the best log are lost permanently,
	even if a missing member comes back later.

	The reply names the node with the best log, and the last record of this log. If only the
	*petald* processes had ended, and their hosts continued to run, the reply also says how many
	records are lost at most. Later, *petal rings* still shows the number of the first record
	that may be missing.

	Even with *--accept-loss*, a ring needs two running members, of which one may have a new
	disk. The registry needs more than half of its voting nodes. So in a cluster of three nodes,
	a single node cannot recover a ring.

*--confirm-loss*
	Confirm the loss that _RING_ reports, or of the losses of all rings. Until then, a loss
	is a fault, and the metric _petal_ring_loss_unconfirmed_ is 1.

*--registry*
	Show why this node has no vote in the registry. A new node, or one with a lost or restored
	directory, has no vote until enough other nodes have answered. The command names the nodes
	for which this node waits.

	With *--accept-loss*, the node votes without waiting for these nodes. Rings and messages
	that only these nodes have are lost. So use *--accept-loss* only if these nodes will never
	come back. If the node has heard from a voter that still has the registry, it then waits
	for that voter's copy. If that voter is lost too, run the command again on each waiting
	node. A node that returns after all is refused if its registry has changes that the others
	lack.

*--json*
	Print the ring as one JSON object, in the form of *petal rings --json*.

If no running member can read a file of an open ring's backlog, the command names that file on the
primary's host, with the greatest possible number of its messages. With *--accept-loss*, the queue
continues without the messages of this one file. A file that the queue has not reached yet is only
named, with status 1: take the messages before it first. For lost files of a history, the command
names the number, the times and the records of their messages. Otherwise it changes nothing in a
ring that has a primary, and exits with status 0.

# SPILL

*petal spill* shows whether the backlogs of the cluster spill to disk, and *on* or *off* sets that.
With *on*, a queue can hold as many messages as fit on the disks of its three nodes. With *off*, a
full ring applies backpressure to producers, and consumers still get the messages on disk.

A new cluster turns it on by itself, but one from before 0.4.0 does not.

# BACKUP

Add a restore point of each _RING_, or of all rings, to _FOLDER_, while the cluster runs. A _RING_
may be sqs:_QUEUE_, which includes its dead-letter queue. The command copies only the records that
_FOLDER_ lacks, and never changes or removes a file. The exit status is 1 if a ring has got no
point, or if its point lacks a pack that no running node has, or the key of its SQS messages.

Each pack of a backlog is copied once, and shared by all points. The primary keeps the packs that a
running backup needs, unless its disk is full. If an omitted pack returns, the next point adds it to
the earlier ones, too. Restoring packs needs *petal spill on*, and space on each running member.

On storage that refuses to append, each point of a mirror is a file, so raise *--interval-ms* there.
One request to each node confirms all idle rings of a mirror, with 16 bytes for each, and the mirror
looks for missing files of four such rings a second.

A point has all shards of its ring. To make them agree, it briefly pauses the sends between them.
These sends get at least a fifth of the time, however often a backup pauses them.

*--key* _FILE_
	A file of *petal key*. Its first key signs the files, and can decrypt them.

*--to* _FILE_
	Encrypt for the one line of *petal key --signer* in _FILE_, so that this host cannot read
	the backup.

*--signers* _FILE_
	Lines of *petal key --signer*, whose signatures are accepted beside those of *--key*.

*--full*
	Copy all records again, so that the new points need no older numbered file. Read each pack
	that they share with older points, and add another copy if it is damaged. Use it if
	*--verify* finds damage. If a numbered file that the next point needs is damaged, a backup
	copies all records by itself.

*--timeout-s* _N_
	Give up on a ring after _N_ seconds without progress. Default: 60.

*--follow*
	Keep running as a mirror, and try again after any error. Print the highest lag each minute,
	or each second on a terminal. The lag is the age of the state in a ring's last point. A
	mirror also reads the files of its last points again, at 2 MB/s and with pauses that grow to
	a day. It names a damaged one, and adds a good copy from the cluster.

*--interval-ms* _MS_
	The time between two points of a mirror. Points are appended to files of 1 MiB, and an idle
	ring gets none. Default: 250.

*--metrics* _FILE_
	Replace _FILE_ with _petal_backup_point_time_seconds_, the time up to which _FOLDER_ has
	each ring, in the text format of Prometheus. A ring whose backup fails keeps its old time,
	which is 0 if it has no point. A mirror does so each second, and adds its lag, written bytes
	and damaged files for each ring, and the current time. Each series has the label _folder_,
	the absolute path with the escapes of a URL for quotes, backslashes, "%" and all but ASCII.

*--name* _NAME_
	The name under which the mirror reports its lag to the cluster: 1 to 50 letters, digits,
	"-", "\_", "." or ":". Default: the host's name, a colon, and the last part of _FOLDER_. A
	report goes out every 20 intervals, but after 1 to 5 seconds. A cluster knows 32 mirrors.

*--forget* _NAME_
	Remove a mirror that has ended from the status and the metrics. Run it on a node's host.

*--verify*
	Check the signature, hash and order of all files, that each point has its packs, and that
	the last one has its records. It needs no secret and no cluster. Only the printed time shows
	whether newer files are missing.

*--list*
	Show each point with its time, its size including packs, and the files that it needs.

*--prune* _TIME_
	Delete the files and packs that only a restore to before _TIME_ needs. _TIME_ is as for
	*petal restore --at*, or an age such as _30d_ or _12h_, which counts from the newest point
	of _FOLDER_. The last point up to then stays,
	with all later ones, and nothing is deleted unless it is intact. A damaged later file is
	named, and makes the exit status 1. A deleted ring keeps its last point until you remove its
	directory. It needs no secret and no cluster, and a mirror may run meanwhile.

*--url* _URL_, *--dir* _DIR_[,_DIR_]...
	The fronts of the cluster, or any other address: see *ADDRESSES*. A front needs a client key
	with the right *--backup*.

# RESTORE

Create each _RING_, or all rings that existed at the time, from _FOLDER_. The command runs on the
host of a node, which becomes the primary. Only *--replace* changes a ring that exists. A ring stays
closed until it is whole and on two disks. After a failure or a kill, run the command again.
Histories and queues of SQS do not age between the point and the restore.
Most leases end within 10 s. The keys of an encrypted queue of SQS are installed for all nodes, and
a ring gets the shards that it had at the point. Each rollback adds a point to the folder of
*--save*, so *--at* can undo several.

*--key* _FILE_, *--signers* _FILE_
	The key for which the backup is encrypted, and further accepted signers.

*--at* _TIME_
	Use the last point up to _TIME_, such as 2027-01-31T12:00:00Z. An offset such as +09:00 may
	replace the Z, and without either it is local time. Default: the last point.

*--as* _NAME_
	Another name for the one _RING_. Consumers can decrypt end-to-end encrypted messages only
	under the old name.

*--accept-loss*
	Continue without the packs that are damaged or missing in _FOLDER_, and name them. Consumers
	and readers stop at such a gap until *petal recover --accept-loss* skips it. Also restore
	an encrypted queue of SQS whose keys are neither in the backup nor at the nodes.

*--keep-expired*
	Let expiry times and delays continue from the point. Otherwise the time since then counts,
	and the command says how many messages have expired.

*--replace*, *--yes*, *--save* _FOLDER_
	Roll back rings that exist, even while programs have them open. Without *--yes*, name what
	would go, and change nothing. The present ring is first stopped, and backed up into the
	folder of *--save*, by default the backup's own with _.replaced_ appended. Until the restore
	succeeds, programs wait for the ring, and nobody can create it.

*--abandon* _RING_
	Give up a restore that was killed: delete its unfinished ring or let the stopped one go on,
	and free the name.

*--dir* _DIR_
	The directory of the node. Default: _/var/lib/petalith_.

# DOCTOR

*petal doctor* looks for faults of this host and of its configuration, whether *petald* runs or not.
The command changes nothing, and needs no special rights. For each fault and each warning, the
command prints a line with the problem, its consequence, and a command that solves the problem.

|[ *fault*
:< A part of Petalith cannot work. The exit status is 1.
|  *warning*
:  A part of Petalith may fail later, or in some cases.

All other checks have one of the results below. The last line of the output says how often each
result occurred. With *--verbose*, the command also prints a line for each of these checks:

|[ *advice*
:< *petald* works, but messages could be faster.
|  *healthy*
:  The check found nothing wrong.
|  *not needed*
:  This node does not use the checked part, such as an RDMA adapter.
|  *not seen*
:  This user or this container cannot read the necessary information. Run *petal doctor* as root.

These are the names of the checks, and the faults that they find:

|[ *config*, *nodes*, *hosts*, *key*
:< The configuration has an error. There are too few nodes or domains. Two nodes are on one host.
   The key is missing, damaged, or open to other users.
|  *pairs*
:  The file of public keys is damaged, open to other users, or lacks this node. The node's key was
   revoked. The node has a key pair, and still accepts the cluster's key.
|  *group*, *relay*
:  The group of the key *group* does not exist, or lacks the user of *petald*. The node has
   *relay_port* without *clients*.
|  *sandbox*, *keeper*
:  The systemd service does not let *petald* use the network or the adapters, or kills the process
   that keeps the memory of the rings.
|  *system-calls*, *io-uring*, *pid-namespace*, *clock*
:  The kernel or a container refuses a system call that *petald* needs. No program synchronises the
   clock.
|  *locked-memory*, *descriptors*, *file-size*
:  The limits of *petald* are too low: for locked memory, for open files, or for the size of the
   journal's file.
|  *memory*, *huge-pages*, *numa*, *dev-shm*
:  The host, the container or the service has too little memory for a ring.
|  *logout*
:  systemd removes the channels of the user who runs *petal doctor* when this user logs out
   (*RemoveIPC* in *logind.conf*(5)).
|  *directory*, *file-system*, *journal*, *owner*, *direct-io*
:  The node's directory cannot be used, or lies in memory, in a container's layer or on a network
   file system. The disk is full, or its file system does not keep the journal's space. The
   directory belongs to another node, cluster or list of nodes. Its files are gone, or their heads
   are damaged. The journal of the running node is full.
|  *front*, *certificate*
:  The front of the running node does not start. Its certificate cannot be used, is for other hosts,
   or expires within 14 days. The file is missing, or only another user may read it.
|  *sqs_key*
:  The front cannot use this key file, or the keys of the running node differ from the others.
|  *answer*
:  *petald* runs, but is suspended or does not answer.
|  *membership*, *moved*, *names*, *address*, *port*, *outgoing-ports*, *link*, *time-outs*,
   *firewall*
:  The node was removed, or its directory is an older copy, or has another address for it. A host
   name has no address. This host does not have the node's address. Another program has its port.
   The link is down, or too slow for the timeouts. ufw or firewalld blocks connections from other
   nodes.
|  *provider*, *rdma-adapter*, *rdma-access*, *rdma-driver*, *rdma-address*, *rdma-port*, *roce*,
   *rdma-completions*, *rdma-numa*, *rdma-unused*
:  libfabric's provider cannot be used. The adapter is missing, belongs to another network
   namespace, has no IP address, is not active, or is on another NUMA node than *numa_node*. Its
   completions failed the probe, so a primary waits for the answers of its backups.
|  *router*, *router-memory*, *cxl*
:  The router's configuration cannot be read. The router may lock too little memory for RDMA. A
   device of its _cxl://_ addresses is missing, is system RAM instead of devdax, is closed to the
   router's user, or is open to all users.
|  *frequency*, *sleep-states*, *shared-cores*, *stolen-time*, *cpu-quota*, *clock-source*
:  Settings of the CPUs that cost latency: advice only.
|  *polling*
:  _poll_us = always_ on a host with fewer than three CPUs. With _verbs_ and 16 or more CPUs, the
   advice to use that value instead of _auto_.

*petal doctor* does not connect to other hosts, so it cannot detect a network that drops packets. To
test the network, use *petal probe*.

_ADDRESS_, *--dir* _DIR_
	The nodes of this host to check: see *ADDRESSES*. Each node of a folder is checked.

*--config* _FILE_
	The *petald.conf*(5) of the node. Default: _DIR.conf_, or the file that the systemd service
	of *petald* names, or _/etc/petald.conf_, or _/etc/petalith/petald.conf_. On a host without
	a node, the command checks only the host.

	If systemd starts *petald* with this file, *petal doctor* checks the limits of the service,
	for example for locked memory. Otherwise *petal doctor* checks its own limits, so run it as
	the user who runs *petald*, or as root.

*--router* _FILE_
	The configuration of a router, as for *petal router --config*. Limits and the user are found
	as for *petald*. Default without *--config*: the file that the router's systemd service
	names, if it exists.

*--verbose*
	List all checks.

*--json*
	Print one JSON object: _healthy_, _config_ and _checks_. Each check has a _name_, a _state_
	as above, and the texts _what_, _effect_ and _command_.

*--root* _DIR_
	For tests: read all files below _DIR_, such as _DIR/proc_ and _DIR/etc_. The command still
	uses the network interfaces, the clock and the system calls of this host.

# PROBE

*petal probe* tests whether the providers of libfabric work correctly between two hosts. On one
host, start the command with *--listen*, so that it answers. On the other host, start the command
without *--listen*, so that it runs the test and prints the result. Then test the other direction.
The test takes about three seconds for each provider, and longer on a busy machine. The test needs
no *petald*, and does not disturb a running *petald*.

*--config* _FILE_
	A *petald.conf*(5), from which the command reads the name of the cluster, the keys and the
	provider. Both hosts need the same name, and the same shared key or the same public keys.
	Required.

*--peer* _NODE_
	The name or the number of the node on the other host. If the nodes have key pairs, both
	commands need this option.

*--listen* _ADDRESS_
	Answer at this address of this host, such as _10.0.0.2:7401_. With port 0, the command
	chooses a free port, and prints its number. For each provider, the command also listens on
	another free port of the same address. So a firewall must let the other host connect to all
	ports. SIGTERM and SIGINT stop the command.

*--seconds* _N_
	Answer requests for _N_ seconds, from 1 to 86400, and then exit. Default: 600.

*--provider* _NAME_
	Test only this provider. You may give this option up to 16 times. Default: the provider in
	the configuration, and each of tcp, verbs, net, sockets, shm, efa, cxi and opx.

*--json*
	Print one JSON object: _peer_, and _providers_. _providers_ has an object for each provider,
	with these keys:

	- _provider_: the name
	- _here_: whether this host has the provider, so that the test was possible
	- _levels_: the levels that are possible with this provider
	- _refused_: why the other levels are not possible, or null
	- _completions_: whether a completed write may count as a backup's acknowledgement
	- _completions_seen_: a text with the reason
	- _checks_: an object for each check, from _P1_ to _P5_: _passed_ is true or false, and
	  _seen_ is a text with the observed values

The test runs these checks:

|[ *P1 landed*
:< A write that is reported as delivered is in the other host's memory, even if the other host's CPU
   has done nothing for it.
|  *P2 fenced*
:  If the other host has closed its memory or ended the connection, a write changes nothing in that
   memory, and is not reported as delivered.
|  *P3 whole*
:  Each record arrives in the other host's memory. If the checksum of a record is valid, the whole
   record has arrived. The records are 64 to 65536 bytes in size. Some overwrite older records, and
   some wrap around the end of the memory.
|  *P4 again*
:  After a connection has ended, both hosts are connected again within 2 seconds.
|  *P5 asleep*
:  A write wakes a sleeping program on the other host within 1 second. Without a write, that program
   sleeps. Providers that cannot wake a program, such as efa, fail this check, but all levels are
   possible with them.

The levels none and local need no provider. All other levels need P3 and P4. These levels also need
a part of P1 (each write arrives at some time), and a part of P5 (a write wakes a sleeping program).
P2 and the other parts are not needed, because each node checks the records that it has received,
and acknowledges them itself.

If a provider does what P4 and P5 ask, but needs more time, the command still reports that all
levels are possible.

The line _completion_ says whether a primary may count a completed write, and need not wait for the
backup's answer. That takes P1, P2, P3 and two more tests, which only adapters with connections
pass. A write must complete while the other program makes no call. And if that program ends the
connection during a stream of writes, it must then find every write that is reported as delivered.

# RUN

*petal run* _FILE_ runs a pipeline: it starts the queues and workers of the file, and keeps them
running. *petal-pipeline*(5) describes the file. After SIGINT or SIGTERM, *petal run* stops its
workers, and then exits.

- *petal run* restarts a worker's process that dies. If the same process dies again and again,
  *petal run* waits for 30 seconds before each restart of this process. The exit status is 1 if a
  worker has no running process at the end.
- If the file has no _nodes_, *petal run* starts three *petald* of its own. If one of these *petald*
  exits, *petal run* reports the reason and starts it again.
- If the program that reads the standard error of *petal run* is too slow, *petal run* does not
  wait, but drops lines of its log. The next line says how many lines are missing.

*--until-done*
	Exit when no message waits for any worker. The exit status is 1 if the pipeline has given up
	a message.

*--add-queues*
	If the ring lacks some queues of the file, add them before the workers start, and name them.

*--spans* _OUT_
	Append a line to the file _OUT_ each time that a worker has handled a message with a trace:
	see *TRACES* in *petal-pipeline*(5).

*--chaos* _SECONDS_
	Test the pipeline: kill one of its processes about every _SECONDS_ seconds, from 2 to 3600.
	*petal run* also kills the processes of *petald*, but no worker with *spared* = _yes_.

*--seed* _N_
	A number from 1 to 4294967295, from which *--chaos* derives the moments and the order of the
	kills.

*--url* _URL_, *--patience* _SECONDS_
	See *NODES OF A PIPELINE*.

*petal run* _PROGRAM_ and *petal run --* _COMMAND_... need no file. They run a program that serves
durable actors, as a worker with *actors* = \* in *petal-pipeline*(5). A _PROGRAM_ is an executable,
or a file that ends in _.py_. Without *--url*, *PETAL_DIRS* and *PETAL_URL*, the three nodes are in
_RING.petals_ in the working directory, where *petal ask* and other programs of this user find them.
*petal put*, *petal take* and *petal read* accept the _PROGRAM_, or that _RING_, in place of a
_FILE_.

*--ring* _NAME_
	The ring that the program serves. Default: the name of the program's file, without its
	ending.

*--count* _COUNT_
	The number of processes, such as _2_ or _"1 to 8"_. Default: 1 to the number of CPUs, but at
	most 16.

*--memory* _SIZE_, *--level* _LEVEL_, *--shards* _N_
	The size, the minimum level and the shards of a new ring, as the keys of these names. The
	default level is _disk2_. An existing ring with another level than the stated one is
	refused.

*--reload*
	Restart the processes when the program's file changes, or a module that a Python program
	imports from its own directory and the packages in it. Only *import* and *from* statements
	count. The old processes store their running turns and exit before the new ones start.
	If the new code exits before it serves, as after a syntax error, messages wait for the next
	change. Without this option, *petal run* only reports the first change.

# NODES OF A PIPELINE

*petal run*, *put*, *take* and *graph* also work on a host without a *petald*. They then use the
nodes of a _URL_, which has the form petal://_HOST_[:_PORT_],... and names the *clients* addresses
of some nodes (see *petald.conf*(5)). The commands need a client key in *PETAL_KEY_ID* and
*PETAL_KEY_SECRET*. The key needs the rights _put_ and _take_ for the queues, and _manage_ if
*petal run* is to create the ring or to add queues.

*--url* _URL_
	Use these nodes, whatever *nodes* in _FILE_ says. Without the option and without *nodes*,
	the commands use *PETAL_DIRS* or *PETAL_URL*, unless the directory _FILE.petals_ exists.

*petal put*, *petal take* and *petal read* accept _URL_/_RING_ in place of _FILE_, or
_RING_@_DIR_,... with the directories of up to eight nodes on this host. _RING_ alone is enough if
no file has that name. With a _URL_, *put* and *take* wait for the ring's level.
End-to-end encrypted queues, and *--back* through a worker with shares, need the
file.

If the ring does not answer, the commands say after two seconds what they wait for. Once they have
reached the ring, *petal put* and *petal take --follow* wait for it without a limit, so they outlive
a restart of any length. If the nodes belong to a *petal run* that has ended, they give up after 20
seconds. *petal run* and its workers wait without a limit. With a _URL_, the commands continue with
another node of the list.

*--patience* _SECONDS_|_forever_
	The timeout: exit with status 1 when the ring has not answered for this time. For *petal
	put* and *petal take*, the value also replaces each timeout of 20 seconds: for a ring that
	they have not reached yet, and for a full ring.

# KEY

*petal key* _FILE_ creates a file with a random key, whose mode is 0600. The command does not change
a file that exists. The key *key* in *petal-pipeline*(5) names the file: see *END-TO-END ENCRYPTION*
there. The following options change the keys of an existing file, while programs use it:

*--add*
	Add a new key at the end of the file. This key decrypts messages, but does not encrypt them
	yet.

*--next*
	Move the last key to the beginning of the file. From now on, this key encrypts new messages.

*--drop*
	Remove the last key of the file, so that programs can no longer read the messages of this
	key. The command stores the key in _FILE_.dropped-_NAME_. If a message still needs the key,
	append that file to _FILE_. Otherwise delete that file.

Each of the three options prints the names of the keys, and which key encrypts. A name has 8
hexadecimal digits, and is no secret.

*petal key --signer* _NAME_ _FILE_ prints the name and the public key of an originator, which is a
program that signs messages. Add this line to the file of a queue's *signers* (see *SIGNATURES* in
*petal-pipeline*(5)). _FILE_ has the originator's secret key. If _FILE_ does not exist, the command
creates it.

Two options are for the key pairs of nodes (see *node_key* in *petald.conf*(5)):

*--node* _CONFIG_
	Print a node's public key, as a line for the file that *public_keys* names. _CONFIG_ is the
	node's *petald.conf*(5). If the file that *node_key* names does not exist, the command
	creates it. A relative path in *node_key* begins in the directory of _CONFIG_.

*--revoke* _NODE_
	Make all nodes refuse the current key of _NODE_ permanently, and close the connections that
	use this key. _NODE_ is a number or a name in the file of public keys. The command also
	removes the node's line from this host's copy of that file. *--dir* names the directory of a
	node that runs on this host, and this node must not be _NODE_.

# PUT

*petal put* _FILE_ _QUEUE_ puts each line of standard input that is not empty into a queue, as one
message. The command returns when all messages have reached the level of the queue (see *LEVELS*),
and prints the number of messages. The queue gets each message once, even if the ring loses its
primary while the command runs.

- A line may end with LF or CRLF, and the last line needs no end. The command removes these bytes,
  and a byte-order mark before a line. The command refuses an input in UTF-16, and one whose lines
  end with CR alone.
- If the input is a file that grows meanwhile, the command puts only the lines that the file had at
  first, and says so. To follow a file, use a pipe from *tail -f*.
- While the command waits for input, the nodes may restart. If the ring is deleted and created
  again, the command says so, and puts the next lines into the queue of the same name.
- If the command exits early, it prints the number of the first line that it has not put.
- If the ring is full, the command waits until workers have finished older messages. The command
  gives up only if for 20 seconds no worker has a message, and no message waits for its next try.
- If an error interrupts the input, the command puts the complete lines before the error. The exit
  status is 1.
- After Ctrl-C or SIGTERM, the command prints how many messages it has put, and exits. After a
  second signal, the command exits at once.

*--whole*
	Put the whole input as one message, and change no byte. If an error interrupts the input,
	the command puts nothing.

*--raw*
	Keep all bytes of each line before its LF, also a carriage return or a byte-order mark, and
	do not look for UTF-16. Empty lines are still left out.

*--delay* _MS_
	Deliver the messages only after _MS_ milliseconds. During this time, workers get other
	messages, but no later message with the same key. The delay continues through planned
	operations, failovers and restarts.

*--expire* _MS_
	Drop each message that no worker has taken within _MS_ milliseconds, for example because no
	worker was running. *petal rings* shows the number of dropped messages. A worker that has
	taken a message in time may finish it later. But the results of the message also expire _MS_
	milliseconds after the message was put. The time continues like a delay. Default:
	_expire_ms_ of the queue.

*--key* _KEY_
	Give all messages this key, which may be any text. Workers handle messages with the same key
	one at a time, in the order of the input, even if a message has to be tried again. Messages
	with another key, or without a key, do not wait for these messages.

*--id* _ID_
	Name the input. If you repeat the command with the same _ID_, it puts only the lines that
	are missing, however long the input is. It refuses an input that does not begin with the
	lines that were put, or has another *--key*. The command waits for at least _disk2_, and
	the queue needs _known_ids_.

	The ring stores the number and the digest of the confirmed lines, at the end and at least
	every 1,024 lines. If the command is killed, the queue's ids cover the lines since then. A
	ring keeps one such record per 2 KiB of its size, from 128 to 4,096, and only newer inputs
	replace them.

*--until* _taken_|_done_
	Return only when a worker has taken (_taken_) or finished (_done_) each message. The command
	waits without a timeout. At most 64 of its messages are in the queue at a time.

	A message is also done if it has expired, or if it is in the queue _dead_. If the worker has
	*delivery* = _at-most-once_, a message is done as soon as the worker has taken it. The
	command does not wait for the results of a message in later queues.

*--sign* _KEYFILE_
	Sign the messages with this secret key. A queue with *signers* needs this option.

*--trace*
	Begin a new trace for each message. If the environment has *TRACEPARENT*, in the format of
	W3C's Trace Context, all messages belong to that trace instead. If the flags in
	*TRACEPARENT* say that the trace is not recorded, the messages have no trace.

*--url* _URL_, *--patience* _SECONDS_
	See *NODES OF A PIPELINE*.

# TAKE

*petal take* _FILE_ _QUEUE_ prints the messages of a queue, each on its own line. It removes a
message when a terminal has shown it, or when a file has it on disk. It takes up to 256 messages at
once, also several of one key, and extends their leases while it waits for a slow reader.

The command cannot see whether the reader of a pipe or socket succeeds. For such an output, it needs
*--remove* or a _PROGRAM_, and otherwise exits with status 2.

The command adds a newline to each message that does not end with one. Except on a terminal, a
message with another newline or a NUL byte needs *--whole*. Without that option, the message stays
in the queue, and the command exits with status 1.

To remove the printed messages, the command needs some room in the ring. If the ring is full, the
command waits until workers have finished older messages. If workers finish no older message for 20
seconds, the command exits with status 1, and the last printed messages stay in the queue. With
*--follow*, the command continues to wait.

A primary that is cut off from the other members delivers no messages, and gives no count. The
command then waits for 20 seconds, and exits with status 1. It does the same if the next messages
are on disk and the primary cannot load them, or if the leases of other programs leave no room for
them.

*--count* _N_
	Take at most _N_ messages.

*--* _PROGRAM_ [_ARG_]...
	Run _PROGRAM_ for each message, with the message on its standard input. Status 0 removes
	the message. After any other status, the message stays, and the command exits with 1.

*--remove*
	Remove each message as soon as it is written, also into a pipe or socket.

*--follow*
	Wait for more messages. If the command only lists the queue _dead_, wait until that
	has one message, or as many as *--count* says. Then print the messages, and exit.

*--url* _URL_, *--patience* _SECONDS_
	See *NODES OF A PIPELINE*.

*--whole*
	Print one message of any bytes, without adding a newline. With a _PROGRAM_, pass each
	message that way.

*--names*
	Print the name of each message and a tab before the message. If a message is redelivered,
	for example after the loss of a *petald*, it has the same name: see *PETAL_MESSAGE* in
	*petal-pipeline*(5). If the message has a trace, the name is followed by a space and the
	_traceparent_ of the message. If the message is signed, the word _by_ and the originator's
	name come last.

The queue _dead_ contains the messages that the pipeline has given up. For each message of this
queue, *petal take* also prints the reason and the results of the last tries on standard error.
It shows them without a lease, also those on disk and those that another program holds. So a listing
changes nothing, even if it is interrupted. It leaves out the messages that arrive after its start.
If it cannot show all the others, it says why, and exits with 1. That happens if the ring is deleted
or a file is lost, or if delayed or blocked ones fill over 1,024 files, or over 32 MiB in mixed
order. A _PROGRAM_ and the following options take the messages instead.
They exit with 1 if some are delayed, or held by another program:

*--back*
	Put each message back into the queue in which it failed, and not into the groups that follow
	this queue. Plaintext for an encrypted queue stays in _dead_. A worker
	with shares may have passed the message to this queue (see *VERSIONS* in
	*petal-pipeline*(5)). Then the command puts the message back into the queue from which that
	worker takes, and the current shares decide where the message goes. If a message fails again
	while the command runs, it stays in _dead_. With *--follow*, the command puts the message
	back each time that it fails. An encrypted message always goes back into the queue in which
	it failed. A message for a durable actor goes to the kind of that name. If the kind was
	deleted, the message stays in _dead_.

*--remove*
	Remove the messages.

# READ

*petal read* _FILE_ _QUEUE_ prints the history of a queue in its order, as *petal take* prints
messages. It takes no lease and removes nothing. The queue needs *keep*: see *RING*. The command
continues through failovers. It exits with status 1 if its next message has expired, or if the key
of an end-to-end encrypted queue cannot decrypt a message. Except on a terminal, a message that is
not one line needs *--json*.

*--from* _FROM_
	Where to begin: with the message of this name; at a time such as _2027-01-31T12:00Z_, which
	is local without the Z; at an age such as _2h_; _now_; or at the _start_ of the history.

*--follow*
	Wait for more messages at the end.

*--json*
	Print an object on each line, with the _name_, the _time_ and the _key_ of the message. The
	key is a number in a string, or null. The bytes are in _text_ if they are UTF-8, and
	otherwise in _base64_. A message may also have a _trace_ and an _originator_.

*--count* _N_
	Read at most _N_ messages.

*--url* _URL_, *--patience* _SECONDS_
	See *NODES OF A PIPELINE*.

# SEND, ASK AND ACTORS

These commands reach durable actors, which the page docs/guides/durable-actors.md describes. _RING_
is the name of a ring, _NAME_@_DIR_,... or petal://_HOST_,.../_NAME_. A name alone is looked for as
in *petalith-client*(3).

*petal send* sends a message to the actor _KIND_/_NAME_, and returns when the ring has the message.
No worker has to run. _METHOD_ is a text for the actor's handler. The message has the bytes of
_MESSAGE_, or those of standard input if _MESSAGE_ is *-*. Write *--* before a message that begins
with a dash. If the ring or the kind does not exist, the command waits for a worker to create it,
and says so, or creates it with *--create*. It also says if the actor waits for a worker that knows
an earlier message. A _KIND_ with a dot, such as _billing.invoice_, belongs to the group _billing_.

Two or more words after _METHOD_ are sent as a JSON array, which a method in Python takes as its
arguments. A word that is not JSON becomes a string, so *bob 30* is *["bob",30]*. Python converts
each word, and a single one, to its parameter's annotation, or refuses the message.

*petal ask* does the same, waits for the actor's turn, and prints the reply. A reply that is text
gets a newline. If the handler fails, the command prints its text on standard error, and exits with
status 1. After a timeout, the message may still take effect. It creates no ring or kind.

*petal actors* lists the actors of the ring or of one _KIND_, in any order. Each line has the name,
the version of the state, the number of timers, and the length and the start of the state. With
_KIND_/_NAME_, the command prints the whole state of that actor. A state that is no text is printed
as hexadecimal digits. A line ends with "(blocked)" if *--blocked* lists its actor. On a terminal,
control characters in replies, states and errors appear as \\xNN.

At a front, *--blocked*, *--show* and the repairs of actors need a worker's rights. No worker has to
run.

*--blocked*
	List the actors whose first message waits for a retry, has been handed out three times in
	vain, or has been in a turn for 10 seconds. If no worker has taken a message of a kind for
	10 seconds although one was ready, its actors with a ready message are listed too. Each
	shard judges that by itself. A + after the number of waiting messages means that the kind's
	backlog may have more.

*--show*
	Print why the actor waits, its running turn, its tries, last error and next try, its first
	25 messages, its timers, and the last 25 steps of each workflow. A turn's age begins again
	with each epoch of the ring. A worker on another host is named once it has renewed the lease
	of a turn of a second. The reason is _idle_, _ready_ (no worker has taken its message yet),
	_no-worker_ (none has taken any of its kind for 10 seconds), _running_, _operator_ (a
	removal is in progress) or _unknown_ (the backlog may have messages). Or it says what ended
	the last try: _error_, _timeout_, _worker-lost_, _unknown-method_, _newer-state_,
	_unserved-kind_ or _no-room_; or only _retry_, if the worker has recorded nothing.

*--retry*
	End the pause before the next try of the actor's first message, or of all blocked actors of
	_KIND_ whose messages are in memory. Their counts of tries stay.

*--cancel*
	Fail the step that each of the actor's workflows awaits, so that their compensation runs. A
	workflow is cancelled only once. The cancellation waits behind the actor's other messages,
	unless the first is a failing step of its only workflow. An effect or a request may have
	happened all the same. *--drop* of a blocked cancellation ends the workflow at once.

*--drop*, *--message* _ID_
	End the actor's first message: its asker gets an error, or else it is a dead letter. A
	running turn of that message stores nothing. With *--message*, nothing is dropped unless the
	first message has this _ID_.

*--yes*
	Carry out *--drop*, or *--delete* for an actor. Without it, the command says what would be
	lost, and exits with status 1.

*--delete*
	Delete the actor _KIND_/_NAME_ with its state, timers, workflows and messages, none of which
	runs. Their callers get an error. A later message creates the actor again. The command
	first loads the actor's delayed messages from disk, as *--retry* and *--drop* do for one
	actor. It refuses while the backlog may have further ones.

	Or delete _KIND_, or a whole group, and with *--yes* its waiting messages.
	The next new kind gets its place in the ring. A kind that has actors is refused. The command
	waits for running turns, and the callers of the deleted messages get an error. In a ring
	with shards, the empty kind keeps its place.

*--reject* _METHOD_
	Let each message of _KIND_ with this method fail if its worker does not know it, until
	*--unreject*. Such a message otherwise waits for a newer worker, and holds up its actor.
	Without a caller, it becomes a dead letter. One that waits already fails at its next try.

*--unreject* _METHOD_
	Withdraw a rejection, so that such messages wait again.

*--id* _ID_
	An idempotency id. For a day after the turn, the actor ignores a repetition with this id.
	For five minutes, *ask* prints the first reply again; later it fails, and says that the
	message has had its turn. Another method or message is refused under the same id. A full
	ring forgets its oldest ids earlier, and *petal rings* shows the age of the oldest.

*--trace*
	Begin a trace, or continue the one in the environment variable *TRACEPARENT*. The trace
	follows the sends, requests and puts of the turns, and *petal run --spans* writes it.

*--json*
	For *ask*, print an object with _ok_, and _answer_ or _error_. For *actors*, print a line
	for each actor, with _actor_, _version_, _timers_, _bytes_ and _state_. If a value is no
	text, its key ends with \_hex. A blocked actor also has _blocked_.

	*--blocked* prints _actor_, _kind_, _reason_, _waiting_, and _partial_ if more may wait. If
	they are known, it adds the id _first_, its _method_, _tries_, _tries_max_, _error_,
	_next_try_s_, _last_worker_ and _running_. The last two have _pid_ and _host_ or _node_, and
	_running_ has _age_s_. On a ring with shards, _shard_ is that of the actor. *--show* adds
	_version_, _bytes_, _state_, and two lists. _messages_ have _id_, _type_, _method_, _from_,
	_age_s_, _bytes_ and the first kilobyte as _message_. _timers_ have _name_, _method_,
	_due_s_, _every_s_ and _message_. _workflows_, if any, have _method_, _from_, _cancelled_,
	_awaits_, _due_s_, and all _steps_ with _step_, _state_ and _result_. _tries_max_ is there
	only for a kind that sets its tries. The repairs print _retried_, _cancelled_, _dropped_ or
	_deleted_.

*--timeout* _SECONDS_|*forever*
	Give up after this time. Default: 30.

*--dir* _DIR_
	The directory of a node, if _RING_ is only a name. The option may be repeated.

# GRAPH

*petal graph* _FILE_ prints the pipeline in the language of Graphviz. If the pipeline is running,
the graph also shows two numbers for each queue. The first is the number of messages that wait. The
second is the number of messages that were redelivered, because their worker had died or was too
slow.

*--svg*
	Draw the graph with *dot*(1), as SVG.

*--url* _URL_
	See *NODES OF A PIPELINE*.

# SIM

*petal sim* runs simulations in virtual time. It needs no node.

*petal sim* _FILE_ predicts the depths of a pipeline's queues, its latencies, its bottleneck and its
highest rate. _FILE_ needs rates and service times: see *PREDICTIONS* in *petal-pipeline*(5). The
command prints a table, and writes a page with charts. The status is 1 if more messages arrive
than the pipeline can finish, on average or after the last change of a rate. It is also 1 if faults
leave a backlog, or if 5 % of the messages are given up or expire. It is 2 if _FILE_ is wrong, or if
the page cannot be written.

*--json*
	Print the prediction as one JSON object. Write a page only with *--page*. The object has
	_rate_, _highest_rate_, _keeps_up_, _lost_share_, _bottleneck_, _latency_ms_, _verdict_, the
	lists _queues_, _workers_, _hosts_ and _curve_, and the page's other data.

*--page* _OUT_
	Write the page to _OUT_. Default: _FILE.html_. The page replaces only an earlier page or an
	empty file. A symbolic link is followed only if it is _OUT_.

*--no-page*
	Write no page.

*--seed* _N_
	The start of the random numbers. The same file and seed give the same result. Default: 1.

*petal sim figures* simulates the overlay of routers: partial views, broadcasts and near neighbours.
It prints each figure beside the published one and its tolerance. The status is 1 if a figure is
outside its tolerance. With the defaults, the command takes some minutes.

*--nodes* _N_
	The size of the network, 500 to 100000. Default: 10000.

*--seeds* _N_
	The number of runs, each with other random numbers, 1 to 1000. Default: 10.

*--json*
	Print one JSON object with _nodes_, _seeds_, _events_, _events_per_s_, _memory_bytes_, _ok_
	and _figures_. Each figure has _case_, _figure_, _paper_, _least_, _mean_, _most_,
	_limit_least_, _limit_most_, _ok_ and _limit_for_, which is _each_ run or their _mean_.

# DEMO

*petal demo* runs a pipeline with three nodes on this machine, by *petal run*. *petal put* sends the
records of a file to workers, which parse them, and the demo counts the results of *petal take*.
While the workers run, the demo kills a worker that has a message, and then a backup. When the
backup is back, the demo kills the primary together with all workers. With *--level* _none_ or
_local_, the demo does not kill the primary, because records could be lost. At the end, the command
shows that no record was lost or counted twice. The command also compares a call of 256 bytes
through a channel with a Unix socket, TCP and gRPC. All of them spin, and then all of them sleep,
without and with pauses between the calls.
Then the command shows how long a blocking put of 256 bytes takes at each level of a durable ring,
back to back and after a pause of 1 ms, beside a unary gRPC call. It names the way by which the
records reached the backups: _memory_, or _network_ with *PETAL_MAP_BACKUPS*=_no_. The three nodes
share a host and a disk, so no level survives the loss of either. The demo takes about half a
minute, and removes all its processes and files at the end.

*--input* _FILE_
	A file of records, which are separated by empty lines. _-_ means standard input. A truncated
	or binary record counts as a parse error. Default: the output of *apt-cache dumpavail* or
	the file _/var/lib/dpkg/status_, whichever first has 1000 records. On other hosts, the demo
	generates 20,000 records.

*--level* _LEVEL_
	The level at which the ring acknowledges each record: see *LEVELS*. Default: _disk2_.

*--workers* _N_
	Number of worker processes, 1 to 32. Default: 4.

*--provider* _NAME_
	The libfabric provider; *fi_info*(1) lists them. Default: _tcp_, with which the nodes
	replicate through shared memory. With any other provider, the records go through that
	provider, and are not encrypted.

*--address* _IP_
	The IPv4 address of this host at which the nodes listen. For RDMA, give the address of the
	adapter, because RDMA does not work over the loopback address. Default: a loopback address.

*--dir* _DIR_
	Keep the file _demo.pipeline_ in this directory, which must be new or empty, and journals,
	configurations and logs in its _demo.pipeline.petals_. Default: a temporary directory in
	_$TMPDIR_ or _/tmp_. If the demo is killed, the next demo removes this directory.

*--kill-seed* _N_
	A number from which the demo derives the moments of the kills. The same _N_ gives the same
	moments. Default: kill the worker when a sixth of the records are done, and the backup when
	a quarter of them are done.

*--no-kill*
	Do not kill any process.

*--no-prices*
	Do not measure how long a record takes to reach each level.

*--json*
	Print one JSON object with the keys below, and no progress:

	- _input_records_, _result_records_: records that the demo put, and results that it got
	- _lost_, _duplicated_: records without a result, and records that were counted twice
	- _redelivered_: how often a message was redelivered
	- _digest_, _reference_digest_: checksums of the results, and of the results that a single
	  process gets from the same file without Petalith
	- _killed_: an object for each killed process: _what_, _name_, _pid_, and _at_results_, the
	  number of results at that moment
	- _seconds_: how long the workers took for all records
	- _levels_, _rpc_: an object for each level, and for a Unix socket, TCP and unary gRPC
	  between sleeping processes, with the latencies _p50_ns_ and _p99_ns_. If there was
	  no measurement, both values are null, and _note_ gives the reason. A level's latencies are
	  those of puts back to back. It also has _pause_p50_ns_ and _way_ (since 0.6.0)
	- _parse_errors_: records that the workers could not parse
	- _stale_refused_: acknowledgements that were refused, because the lease had ended
	- _workers_restarted_: how many workers were restarted
	- _catch_up_seconds_: how long after the last result the killed node had all records again
	- _failover_seconds_: how long the ring had no primary
	- _level_: the value of *--level*
	- _sections_: the results: the packages of each section
	- _ring_: a list with one object, the round trip through a ring in shared memory, with the
	  same keys as in _rpc_
	- _trips_: all measured calls, with these keys, _wait_ (_spin_ or _sleep_) and _case_
	  (_busy_ or _pause_)
	- _machine_busy_: whether other programs used so much CPU time that the latencies mean
	  little
	- _way_: how the records reached the backups: _memory_, _rdma_ or _network_ (since 0.6.0)

# BENCH

*petal bench* _NAME_ runs a program that measures one aspect of Petalith in several rounds. For
comparison, the program also measures other products, and a baseline: the least work that any system
must do on this machine. Without a name, the command lists the programs by task. Start with _rpc_,
_channel_, _actors_, _queue_, _turns_ or _failover_.

*petal bench rpc* compares a channel with a Unix socket, TCP and gRPC on this host.
*petal bench rpc --listen* _ADDRESS_ on one host, and *petal bench rpc --to* _ADDRESS_ on another
one, compare channels across these hosts with TCP, TLS, gRPC and libfabric. The listener uses the
TCP ports 7620 and 7621, unless _ADDRESS_ names another port. Beyond the loopback, both sides need
*--key* _FILE_, with copies of a file that *petal router key* has created.

_OPTION_
	An option of the program, such as *--json*, *--quick* or *--rounds* _N_. *petal bench*
	_NAME_ *--help* lists them.

*--report* _DIR_
	Run all programs, or only the named ones, and write their results to the directory _DIR_, as
	JSON, tables, plots and files of HdrHistogram. Some plots need *gnuplot*(1). Among the
	options of one program, *--report* _DIR_ also prints the table.

*--compare* _OLD_ _NEW_
	Run the programs of two builds in turns, and report what is slower in _NEW_: see *COMPARING
	BUILDS*.

# COMPARING BUILDS

*petal bench --compare* _OLD_ _NEW_ _NAME_ runs the program _NAME_ of each build 24 times, in turns.
_OLD_ and _NEW_ are build directories, or the programs *petal* of two installed copies. A program
prints a row for each case that it measures, such as a size of the messages. Without a _NAME_, all
programs run, which takes hours. To save time, name only the programs that matter, and choose some
of their rows with *-- --only* _TEXT_.

Each row has up to four figures: the median latency (p50), the 99th percentile of the latency (p99),
the rate, and the CPU time for each message. For each figure, the command prints the median of the
old build, the median of the new build, and the median ratio of new to old. The next column is the
range of the middle half of the measured ratios: a quarter of them are lower, and a quarter are
higher. The last column is the verdict:

|[ *same*
:< The difference is not larger than the differences between runs of the same build.
|  *slower*
:  The new build takes longer, has a lower rate, or needs more CPU time.
|  *faster*
:  The new build takes less time, has a higher rate, or needs less CPU time.
|  *not comparable*
:  Only one of the builds has the row, or too few runs have it.

The command leaves out rows that measure other products or baselines. The exit status is 1 if any
row is slower, or if a program fails more than three times.

*--json*
	Print one JSON object for each figure. The keys from _bench_ to _window_ name the row. The
	other keys are _figure_, _old_, _new_, _ratio_, _ratio_low_, _ratio_high_, _spread_, _pairs_
	and _verdict_. _pairs_ is the number of measured ratios. _spread_ is the typical factor by
	which two successive runs of the same build differ.

# LEVELS

A record that has reached a level survives these failures:

|[ *none*
:< no failure, because no other process has read the record yet
|  *local*
:  SIGKILL of its producer
|  *mem2*
:  the loss of any one node
|  *mem3*
:  the loss of any two nodes
|  *disk2*
:  a power cut everywhere, and the loss of one disk
|  *disk3*
:  a power cut everywhere, and the loss of two disks

# DURATIONS

Each option and key that takes a duration accepts a decimal number with one of the units _d_, _h_,
_m_ or _min_, _s_, _ms_, _us_ and _ns_, such as _10m_ or _0.5s_. A bare number has the unit that the
option's description names. A date looks like _2027-01-31T12:00Z_; seconds are optional, and
without a zone it is local time.

# EXIT STATUS

*0*
	The command has succeeded, and has found no problem. For *demo*: no record was lost or
	counted twice, and the results are correct.

*1*
	The command has failed, or has found a problem. In particular:

	- *status* and *rings*: no *petald* runs in the directory. A ring is closed, recovering or
	  degraded. A member is away, is catching up or does not answer, or its journal is full,
	  hangs or is frozen. A node has no vote, or has not read the list of rings yet. So *rings*
	  exits with status 0 only if a node may be stopped.
	- *status*: any line _FAULT_. Besides the problems above: a node is away. A ring is full, or
	  delivers no messages. A ring or a node refuses further programs. The registry has no
	  leader, or has stopped on a node. The _petald.conf_ of a node has another address than the
	  cluster's list of nodes. A damaged journal is not refilled. Programs of other hosts cannot
	  connect to a node. A durable actor is stuck: its first message has failed or needs other
	  code, and either pauses for more than a second, or is older than a second and has had four
	  tries. A kind of actors has had a ready message for 10 seconds, and no worker has taken
	  one; a turn in the ring that has run for half of that wait excuses it. Other messages
	  that wait for a worker are no fault.
	- *ready*: the node is not ready.
	- *down*: a node has not stopped, or could not write everything to its disk.
	- *take*: the key of the queue cannot decrypt a message.
	- *send*, *ask* and *actors*: the timeout has expired, the handler has failed, or the actor
	  to read does not exist.
	- *run*: a worker has died again and again. With *--until-done* also: the pipeline has given
	  up a message.
	- *demo*: the demo could not run, was interrupted, or has lost or repeated a record.
	- *doctor*: the host has a fault.
	- *top*: no *petald* runs in the directories; without *--dir*, only if there is no channel
	  and no connection either. With *--once* also: each problem for which *status* or
	  *channels* exits with status 1. A host that has never had a node needs no *petald* for
	  status 0.
	- *channels*: any line _FAULT_, or _NAME_ is no channel with counters.
	- *channel*: a timeout has expired before the work was done, a request got no reply, a
	  message could not be written out, or a subscriber has lost messages.
	- *probe*: the other host does not answer, or a provider is missing or fails a check that
	  the levels need. Only the providers of *--provider* count, or without that option the
	  provider in the configuration.
	- *bench --compare*: a row is slower.

*2*
	An option, the file of the pipeline, or a key file that the pipeline names is wrong.

*126*, *127*
	*exec* cannot run the program (126), or does not find it (127). Otherwise *exec* exits as
	its program does.

*130*, *143*
	Ctrl-C (130) or SIGTERM (143) has stopped *put*. *put* has printed how many messages it has
	put. The same applies to a writer of *channel*, and for a reader before its *--count*.

# ENVIRONMENT

*PETAL_CHANNEL_DIR*
	The default directory of channels.

*PETAL_URL*, *PETAL_KEY_ID*, *PETAL_KEY_SECRET*, *PETAL_CA_FILE*
	Nodes of other hosts, a client key, and the certificates to trust in place of the host's:
	see *NODES OF A PIPELINE*.

*PETAL_DIRS*
	The directories of nodes on this host, with commas between them, for a command or client
	without another address. *run* sets it for the programs of durable actors.

*PETAL_AWAIT_RING*
	The name of a ring that workers wait for instead of creating it, or \* for all. *run*
	sets it once its ring exists, so that restarted workers leave a deleted ring to its restore.
	Set it for workers that another supervisor restarts.

*PETAL_PYTHON*
	The absolute path of the interpreter for *run* _FILE.py_ and for *bench*. Default:
	*python3*, or the Python into which pip has installed *petal*.

*PETAL_SPANS*
	A file to which workers of durable actors append their spans. *run --spans* sets it.

*PETAL_WATCH*
	*run* sets it for the programs of durable actors, which show their leases in that file.

*PETAL_ROUTER_SEEDS*
	The seeds of a router without *--seed*, with commas between them.

*PETAL_SOCKET_FOLDER*
	The same as *exec --folder*, as an absolute path of at most 80 bytes. The library reads it.

*TMPDIR*
	The directory in which *demo* creates its temporary directory. Default: _/tmp_.

*TRACEPARENT*
	The trace to which the messages of *put --trace* belong.

# FILES

_DIR/petald.sock_
	The socket of the node. The owner of the socket, root, and the members of *group* in
	*petald.conf*(5) may connect. The path of _DIR_ may have any length.

_petalith/_
	The cluster of *init*, *up* and *down*, if they have no _DIR_.

_FILE.petals_
	The directory of the three nodes that *petal run* starts if _FILE_ has no _nodes_: see
	*petal-pipeline*(5).

# EXAMPLES

Start a cluster on this host, with a ring, and stop it:

```
petal init -n 3
petal up
petal ring create jobs --dir petalith/a
petal down
```

Show the state of this host's node, and the nodes and rings that it knows:

```
petal
```

Run a pipeline in one terminal, and use it in another:

```
printf '[pipeline]\\nqueues = jobs\\n' >jobs.pipeline
petal run jobs.pipeline
```

```
seq 3 | petal put jobs.pipeline jobs
petal take jobs.pipeline jobs
```

Watch the cluster that *petal up* has started:

```
petal top --dir=petalith/{a,b,c}
```

Wait until all members of all rings have all records again, for example before you stop the next
node:

```
until petal rings >/dev/null; do sleep 1; done
```

Create a ring with two queues, and delete it:

```
petal ring create orders --size 64M --queue new --queue paid
petal ring delete orders
```

Add a node to a running cluster:

```
petal node add d=10.0.0.4 >d.conf
```

Write metrics for the text file collector of Prometheus' node exporter, for example once a minute.
The second command replaces the old file in one step, so that the collector never reads an
incomplete file:

```
cd /var/lib/prometheus/node-exporter
petal rings --metrics >petal.new; mv petal.new petal.prom
```

Find out why a node does not start, or check a node before its first start:

```
petal doctor --config /etc/petalith/petald.conf
```

Check the network between two hosts. Run the first command on 10.0.0.2, and the second command on
the other host. If the nodes have key pairs, add *--peer* to both commands:

```
petal probe --config /etc/petalith/petald.conf --listen 10.0.0.2:7401
petal probe --config /etc/petalith/petald.conf 10.0.0.2:7401
```

Run the demo on a file, at a level that survives a power cut:

```
petal demo --input records.txt --level mem2
```

# SEE ALSO

*petal-pipeline*(5), *petald*(8), *petald.conf*(5)
