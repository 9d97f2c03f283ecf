petal-pipeline(5) "Petalith" "File Formats"

# NAME

petal-pipeline - a file that describes queues, and the programs that take and put their messages

# SYNOPSIS

*petal* *run* _FILE_

# DESCRIPTION

Messages wait in queues. A worker takes a message from a queue, starts a program with the message as
its input, and puts the output of the program into other queues. *petal run* starts the workers, and
*petal put* and *petal take* use the queues: see *petal*(1).

```
[pipeline]
queues = lines, words

[worker split]
take = lines
put = words
command = tr -cs a-zA-Z '\\n'
lines = yes
count = 1 to 4
```

The worker acknowledges its message and puts the results in one step. So each result is in its queue
exactly once, even if any process is killed.

The queues of a pipeline are in a ring: a log of messages, of which three nodes have a copy. A node
is a running *petald*(8). One of the three nodes, the primary, delivers the messages. If the primary
fails, another node becomes the primary. When a worker takes a message, it gets a lease: the right
to work on the message for a limited time.

The file has a section *[pipeline]*. The file may also have a section *[queue* _NAME_*]* for each
queue, and up to 256 sections *[worker* _NAME_*]*. A pipeline without workers is enough for *petal
put* and *petal take*. A section consists of lines _key_ = _value_, with these rules:

- A line that begins with *;* or *#* is a comment. After a value, a comment begins with whitespace
  and *;* or *#*. After a path, *#* also needs whitespace after it. _disk #1_ has no comment.
- Keys and the first word of a section may have any letter case. Names are case-sensitive.
- A value may be in single or double quotes. There are no escape sequences.
- Whitespace before a key and around a value is ignored. In a value, a no-break space counts as a
  space. One within a key or a path is an error, and so are curly quotes around a value.
- A *command* goes to the shell as typed, with its quotes, *;* and *#*. A value that is the name of
  an existing file also stays as typed.
- A line can be up to 4000 bytes long, and the value of *accepts* up to 191.
- A name consists of up to 31 letters, digits, - and \_.
- An unknown key, or a key that is given twice, is an error.
- All times are in milliseconds, up to 1209600000 (14 days).

*petal run* reads the file again when it changes: see *VERSIONS*.

# THE SECTION [pipeline]

*queues* = _NAME_, ...
	The names of 1 to 23 queues, in any order. This key must come before the sections that name
	the queues. Required, unless a worker has *actors*.

	Each pipeline also has the queue _dead_, which contains the messages that the pipeline has
	given up.

	*petal run --add-queues* adds queues to an existing ring.

*level* = _LEVEL_
	The failures that each message must survive before it counts as put: see *LEVELS* in
	*petal*(1). *petal put* and the workers wait until each of their messages has reached this
	level. A queue may have its own level. From _mem2_ on, they also wait for the ring's least
	level. Default: that level; without *nodes* and *least_level*, at least _disk2_.

*least_level* = _LEVEL_
	The level that each message must reach before it is confirmed or handed out, whichever
	program puts it: _mem2_, _mem3_, _disk2_ or _disk3_. *petal run* refuses an existing ring
	with another level, which *petal ring level* changes. If a worker has *actors*, a stated
	*level* has this meaning, too. Default for a new ring: _disk2_; or, if *level* is stated,
	the lowest level in the file, but at least _mem2_.

*nodes* = petal://_HOST_[:_PORT_], ...
	The *clients* addresses of some nodes, for a host without a *petald*: see *NODES OF A
	PIPELINE* in *petal*(1). The option *--url* replaces both forms of this key.

*nodes* = _DIR_, ...
	The directories of up to 8 nodes on this host, as absolute paths. The first node that
	answers creates the ring. Later, a node on another host may become the ring's primary. Then
	the pipeline can use the ring only if *petald.conf*(5) has *clients* for that node.

	Default: the nodes in *PETAL_DIRS* or else *PETAL_URL*, unless _FILE.petals_ exists.
	Without those variables, or with that directory, *petal run* starts three nodes of its own
	in _FILE.petals_. These nodes stop together with *petal run*. The messages stay in this
	directory, and the next *petal run* continues with them. If _FILE_ is a symbolic link, the
	directory is next to the link. In this case, use the name of the link for *petal put* and
	the other commands, too.

*ring* = _NAME_
	The name of the ring that contains the queues. If two pipelines have the same ring, the
	workers of each pipeline also take messages of the other pipeline. *petal run* prints the
	name of the ring, so that you can notice a ring that two pipelines share by mistake.

	Default without *nodes*: the name of the file, up to its first dot.

	Default with *nodes*: the name of the file without its last ending. *petal run* replaces
	each character other than a letter or a digit by a hyphen. If the name has more than 31
	letters, a dot, or letters beyond ASCII, *petal run* also shortens the name, and adds a hash
	of the original name.

	Release 0.1.0 used only the part of the file's name before the first dot. A pipeline
	continues to use a ring with this old name if the ring has the queues of the file, and no
	ring with the new name exists. In this case, *petal run* also prints the line _ring = NAME_
	that would give the file a ring of its own.

*memory* = _SIZE_
	The memory for all messages that wait or are being handled: a power of two from 64K to 64G.
	The value applies only when the ring is created. *petal ring resize* changes the size of an
	existing ring. By default, the ring starts small, grows up to 16M under load and up to 64M
	for long messages, and shrinks when it is idle. *MEMORY* below says how much a backlog
	needs.

	Each of three nodes reserves twice this size on its disk. If you raise *memory*, the next
	*petal run* prints the command that resizes the ring.

*shards* = _N_
	Divide the ring by key among _N_ shards, from 1 to 64, each with its own primary and its own
	*memory*. Messages then keep their order only by key, and no queue can have *keep*. This
	applies only when the ring is created. *petal ring split* adds shards later. Default: 1.

*within_ms* = _N_
	The longest time that a message, and the results that workers produce from it, may take
	through the whole pipeline, with all tries. *petal run* calculates this time from the
	timeouts of the workers, and refuses the pipeline if a message could take longer. Default:
	no limit.

# THE SECTIONS [queue NAME]

*level* = _LEVEL_
	The level that messages of this queue, and their acknowledgements, must reach. *petal put*,
	*petal take*, and the workers that take from this queue wait for this level. A worker that
	takes from several queues waits for the levels of all these queues. Default: the level of
	the pipeline.

*lease_ms* = _N_
	How long a worker may keep a message, at least 1 ms. After this time, another worker gets
	the message. If a worker dies, other workers get its messages at once. Default: 60000.

	A later change of the value has no effect on an existing ring, and *petal run* then prints
	the lease that the queue really has.

*expire_ms* = _N_
	Drop a message if no worker has taken it within this time. *petal rings* shows the number of
	dropped messages. The time begins when the message is put into this queue. *petal
	put --expire* can set another time for its messages. Default: never.

	The results of a message expire at the same time as the message, in all later queues. But
	results in a queue from which no worker takes do not expire.

*slots* = _N_
	How many messages can be ready or leased at a time: a power of two from 2 to 1048576.
	Further messages wait until a slot is free. Default: 4096.

*known_ids* = _N_
	How many message ids the queue remembers. The queue drops a new message whose id it
	remembers. *petal put --id* gives an id to each message, and an *object* can give ids to its
	results. A later change of the value has no effect on an existing ring. With 0, the queue
	refuses messages with an id. Default: one for each 64 bytes of *memory*, but at most 16384.

	The length of the messages does not matter. All queues together remember one id for each 64
	bytes of *memory* at most. Beyond that, a queue forgets its oldest ids early, and *petal
	rings* shows how many.

	The queue may also forget ids early while the disk of a node is full.

*follows* = _QUEUE_
	This queue also gets all messages of _QUEUE_: see *GROUPS*. _QUEUE_ itself must not follow
	another queue. If an existing ring has another value, *petal run* refuses the pipeline.
	Default: the queue follows no other queue.

*keep* = _AGE_ | _SIZE_ | _AGE_,_SIZE_ | off
	Keep a history of the queue's messages for *petal read*, such as _7d_, _100G_ or _7d,100G_.
	*petal run* also gives the value to an existing ring, and follows a change of the file.
	It refuses a value that would delete kept messages: use *petal ring keep* for that. The
	queue must not follow another one. Default: a new queue keeps
	none, and an existing one keeps its setting.

*key* = _FILE_
	The key file for end-to-end encryption of this queue: see *END-TO-END ENCRYPTION*. A
	relative path begins in the directory of the pipeline's file. A queue that follows another
	queue uses the key of that queue. Default: the messages are plaintext.

	A change of the value takes effect at the next *petal run*, but at once for *petal put* and
	*petal take*. So first let the workers finish all messages of the queue, and stop *petal
	run*. Before you remove the value, also run *petal ring encryption* _RING_ _QUEUE_ *off*.

*signers* = _FILE_
	The file with the public keys of all programs whose signed messages this queue accepts: see
	*SIGNATURES*. The queue needs a *key*, too. A relative path, and a change of the value, work
	as for *key*. Default: the messages are not signed.

*alarm_ready* = _N_, *alarm_age_ms* = _N_
	*petal run* writes a warning to standard error when more than *alarm_ready* messages are
	ready, or when the oldest message has been ready for longer than *alarm_age_ms*. When both
	values have fallen below half of their limits, *petal run* reports the end of the alarm.
	*alarm_ready* must be less than *slots*. Default: no warning.

# THE SECTIONS [worker NAME]

Each worker needs the key *take*. A worker also needs a *command* or an *object*, unless its key
*put* has shares (see below).

## Queues

*take* = _QUEUE_, ...
	Up to 4 queues. The worker takes from the first of these queues that has a message, so name
	the most urgent queue first. Every eighth time, the worker begins with one of the later
	queues, in turn, so that no queue waits forever. Required.

*take* = _QUEUE_ _SHARE_, ...
	Up to 4 queues with shares from 1 to 1000. The worker takes from each queue in proportion to
	its share. With _urgent 3, bulk 1_, three of four messages come from _urgent_, as long as
	both queues have messages. While a queue is empty, the worker takes only from the other
	queues. When the queue has messages again, the usual shares apply again.

*put* = _QUEUE_, ...
	Up to 4 queues for the results. Default: none.

*put* = _QUEUE_ _SHARE_, ...
	Up to 4 queues with shares from 0 to 1000. A worker with shares has no program, but passes
	each message unchanged to one of these queues: see *VERSIONS*. All messages of a group go to
	the same queue. The key *by* says which messages form a group. A change of the shares moves
	as few groups as possible. For example, change _old 99, new 1_ to _old 90, new 10_. Then the
	queue _new_ keeps its groups, and also gets some groups of the queue _old_.

*cycle* = _yes_ | _no_
	The results of this worker may lead back to its own queue, or to an earlier one: see
	*CYCLES*. Default: _no_.

*by* = _N_
	Only with shares in *put*: messages with the same _N_-th word form a group. _N_ is 1 to 64.
	Default: messages with the same key (*petal put --key*) form a group. Messages without a key
	form a group if their texts are equal.

*accepts* = _SCHEMA_, ...
	The message schemas that the worker accepts. The first word of a message, up to a space or a
	comma, is the name of its schema. If the worker does not accept the schema of a message, the
	message goes to _dead_ at once. A worker with shares in *put* passes a message only to
	queues whose workers accept its schema. Default: the worker accepts all messages.

## Program

*command* = _TEXT_
	A command for *bash -e -o pipefail*. The worker starts the command for each message, in the
	directory of the pipeline's file.

	- The command reads the message from standard input, byte for byte. *petal put* removes the
	  newline of each line, so the command's *read* also accepts a last line without one. In a
	  script of its own, write *read -r line || [ -n "$line" ]*.
	- The worker puts the command's output on descriptor 1 into the first queue of *put*, as one
	  message. Output on the descriptors 3, 4 and 5 goes into the second, third and fourth
	  queue. If the command writes nothing, the worker puts no message.
	- If the command exits with status 0, the message is done. With any other status, the try
	  has failed, and the worker puts no message.
	- A failed stage fails the command, as in *gunzip | sort* or *a; b*. Add *|| true* where a
	  stage may fail: *grep* without a match, or a writer whose reader stops early.

*lines* = _yes_ | _no_
	Put each line that the command writes as a separate message, except empty lines. A command
	may write at most 256 lines for one message. Default: _no_.

*keep_key* = _yes_ | _no_
	Give each result the key of its message, so that the results of one key also stay in order
	in the next queue. With _no_, they may be processed in parallel. Default: _yes_.

*kept* = _named_ | _yes_ | _no_
	Start the command only once, and not for each message. The command reads each message as one
	line, and must reply at once with one line. A *kept* worker can have at most one queue in
	*put*. Default: _no_.

	With _named_, each line of standard input has the name of a message, a space, and the
	message. The name is the message's idempotency key: see *PETAL_MESSAGE*. The command replies
	on descriptor 3, with the same name, a space, and the result. The name alone puts no result.
	A reply with another name fails the try. Standard output is only a log.

	With _yes_, the lines have no names, and the command replies on standard output, as *sed -u*
	and *awk* with *fflush()* do (mawk also needs *-W interactive*). An empty line puts no
	result. The worker cannot tell a reply from another line, such as a warning, so messages may
	get wrong results. The worker notices a surplus line that comes between two messages,
	together with another line, or before the command has read its message.

	- After a surplus line, the worker restarts the command, and *petal run* reports the line.
	  *petal run --until-done* then exits with status 1. A line that comes before the command
	  reads its first message is only reported and dropped.
	- To fail a try, the command exits. The worker starts it again for the next message.
	- A message may end with a newline, but must not have more than one line. Otherwise the
	  message goes to _dead_. If the messages are the output of another worker, that worker may
	  need *lines* = _yes_.
	- If a reply takes longer than *timeout_ms*, the worker restarts the command, and *petal
	  run* reports the restart. The start of the command counts for the time of its first reply,
	  so a command that starts slowly needs a longer *timeout_ms*.
	- If the command hangs between two messages, one try of the next message fails.

*actors* = _KIND_, ... | \*
	The *command* is a program that serves these kinds of durable actors, or any kinds. It keeps
	running, and opens the pipeline's ring by its name. *petal run* restarts it, and scales it
	by the messages of these kinds. A process whose turn outlasts its lease by *silence_ms* is
	killed and started again, once its other handles have stored their turns, unless the turn
	returns before that. Of the asynchronous turns that block one thread, the last lease counts.
	The same holds for a worker that reports a hang, as one in Python does when calls in an
	executor do not return. Until the restart, another copy of the command serves if *count*
	allows one. Otherwise the hung command keeps serving, except for last tries, and the restart
	may abort the turns that it has begun since the hang.

	The process gets only about a second during a stop, or while a kind has waiting messages and
	finishes no turn, unless another turn of the same handle is within its lease and has not
	sent its result. Waiting messages do not shorten the third try of a message, so that a slow
	handler can warm up. With fewer than four tries, that is the last but one, or the only one.

	If the processes have worked, and then take no waiting message for *silence_ms*, all that
	have begun to serve are restarted. Only kinds that they have begun to serve count, so each
	program of a command may take any time for its start. These checks need *$PETAL_WATCH* in
	the program's environment.

	After SIGTERM, a process may finish its turns within their leases, and then has *timeout_ms*
	and 10 seconds to exit. A program under a script gets the signal when that script has
	exited.

	The only other keys of such a worker are *count*, *cpus* and *spared*. The program itself
	sets the lease and the tries of a turn.

*object* = _FILE_
	A shared object instead of a command. A relative path begins in the directory of the
	pipeline's file. The object must export the function *petal_behave()*, which the header
	*actors/worker.h* describes. The function runs in the worker's own process. The function
	selects a queue of *put* by its number, from 1 to 4. If the function crashes or takes longer
	than *timeout_ms*, the worker's process exits, and *petal run* starts it again. If the
	results of a message are too long for a single record of the ring, the message goes to the
	queue _dead_.

	The object may also export *const unsigned petal_outputs_max*, the most results of one
	message, from 1 to 256 (the default). With a lower number, the worker acknowledges up to 32
	messages together, and so waits less often for the level (since 0.6.0).

*sign* = _FILE_
	The secret key with which the worker signs its results for queues that have *signers*. The
	worker reads the file when it starts. Required if *put* names such a queue.

*count* = _N_ | _N_ to _N_
	The number of processes of this worker. With a range, *petal run* starts more processes
	while many messages wait, and stops some while few messages wait. A worker can have 256
	processes, and all workers together 1024. Default: 1.

	If a process dies, *petal run* starts it again at once, and other processes get its
	messages.

	The first 90 programs of a ring use its memory directly. Further ones go through the front
	of its primary, which needs *clients* in *petald.conf*(5). Without a front, they wait until
	one of 95 programs exits, and say so. The nodes of *petal run* have fronts, unless a
	sandbox forbids *pidfd_open*(2).

*cpus* = _LIST_
	The CPUs on which the processes of the worker and their programs run, such as _0-3, 6_.
	Default: all CPUs.

## Failures

*tries* = _N_
	How many tries of a message may fail before the worker gives up the message, 1 to 1000.
	Default: 5.

	A try has failed if the program reports an error or takes too long. If the worker was
	killed, or the lease ended, the try was only interrupted, and does not count as failed. But
	after 4 \* _N_ interrupted tries, the worker gives up the message, too. There is one
	exception: if a worker with the key *object* dies while it has only this message, the try
	has failed, because the C function has probably crashed. Both numbers continue after planned
	operations, failovers and restarts. Only the tries of the last moments before a failure of
	the primary may not be counted.

	The worker puts a message that it gives up into the queue _dead_, with the reason: see *DEAD
	LETTERS*.

*timeout_ms* = _N_
	The timeout of one try, which must be less than *lease_ms* of the queue. Default: 10000.

*retry_ms* = _N_
	The time between two tries of a message. During this time, the worker handles other
	messages. Default: 1000.

*silence_ms* = _N_
	If a process of the worker is unresponsive for this time, *petal run* kills and restarts the
	process. For example, a suspended process (SIGSTOP) is unresponsive. *petal run* notices the
	silence within twice this time. _N_ must be at least 2000. Default: 8000.

*done_least* = _N_
	The number of messages that a busy process must finish in each *silence_ms*, 1 to 1000000.
	If a process finishes fewer messages, *petal run* restarts it, within twice *silence_ms*.
	The process may first finish its current message, within *timeout_ms* plus 10 seconds.
	Default: *petal run* does not check the speed.

	- A message that goes to _dead_ counts as finished, but a failed try does not.
	- A process is busy if it spends less than a quarter of its time on waiting for messages, or
	  for room in the ring.
	- *timeout_ms* must be less than *silence_ms*, because otherwise one message could make a
	  process too slow.
	- If a process is too slow several times in a row, *petal run* waits for 30 seconds before
	  each restart.

	*petal run* prints on standard error why it has stopped a process.

*delivery* = *at-least-once* | *at-most-once*
	With *at-least-once*, the default, another worker handles a message again if the first
	worker dies. The results of the message are still put only once.

	With *at-most-once*, the worker first acknowledges the message, and then handles it. Use
	this value if work that is done twice is worse than work that is not done at all.
	*at-most-once* has these consequences:

	- The worker waits for _disk2_, even if the queue has a lower level, so that a power cut
	  cannot undo the acknowledgement. For a queue with _mem3_, the worker waits for _disk3_.
	- If the worker dies, the message is lost. If the worker's program fails or does not start,
	  the message goes to _dead_ after this single try.
	- While a worker handles a message, another worker may already get the next message with the
	  same key.
	- If the ring stays full for too long, the results are lost. *petal run* reports how many
	  messages have lost their results.

*spared* = _yes_ | _no_
	Whether *petal run --chaos* must not kill this worker. Default: _no_.

# DEAD LETTERS

*petal take* _FILE_ _dead_ prints the messages that the pipeline has given up. *TAKE* in *petal*(1)
says how to put these messages back or delete them. For each message, the command also prints why
the last try failed. After that reason come the reasons of up to four earlier tries, beginning with
the oldest try. These are the possible reasons:

|[ *died*
:< the worker died
|  *too late*
:  the worker did not finish the message before its lease ended
|  *failed*
:  the command exited with a status other than 0, or by a signal
|  *ETIMEDOUT*
:  the command took longer than *timeout_ms*
|  *EMSGSIZE*
:  the command wrote more than 256 messages, or too many bytes
|  *EBADMSG*
:  the command is *kept*, and a message or a reply was not one line, or had a wrong name
|  another error
:  the *object* returned this error
|  *message* ...
:  the message was refused: see *END-TO-END ENCRYPTION*

# END-TO-END ENCRYPTION

With *key*, the messages of a queue are end-to-end encrypted and authenticated, so the nodes, the
network and the disks see only ciphertext:

```
[pipeline]
queues = orders, bills

[queue orders]
key = orders.key

[worker bill]
take = orders
put = bills
command = ./bill
```

*petal key* _orders.key_ creates the key file. *petal put* and the workers encrypt each message that
they put into the queue. The workers and *petal take* decrypt the messages that they take. In this
example, the results in the queue _bills_ are plaintext, because this queue has no *key*.

The ring records that the queue is encrypted, when *petal run* starts or the first encrypted message
arrives. From then on, a command or program without the key can neither put nor take.

The key file must belong to the user who runs the command, or to root, and its mode must be 0600 or
stricter. A file of root may also be readable by a group of this user (0440 or 0640). Each host on
which such a command runs needs a copy of the file.

A worker never gets a message that was not encrypted with the queue's key, or that was changed,
copied, or put into another queue than that for which it was encrypted. The worker puts such a
message into _dead_ with the reason, and *petal run* prints the reason. *petal take* also moves the
message to _dead_, and then exits with status 1. When *petal run* exits, it prints how often its
workers have refused a message.

A queue may deliver a message more than once, for example because a worker has died. This is no
copy, because the message has the same name each time. A copy has the bytes of another message, but
a name of its own. The workers of one *petal run* notice a copy if they have decrypted the other
message before, and not many more than 16,000 messages since then. *petal run* forgets these
messages when it exits.

*Keys* can change while the pipeline runs. A file holds up to 8 keys. The first key encrypts new
messages, and all keys decrypt. Use these steps:

- Add a key by *petal key --add*, and copy the file to all hosts.
- Let the new key encrypt by *petal key --next*, and copy the file again. All programs use the
  changed file within a second.
- When no message of the old key is left, also in _dead_, remove this key by *petal key --drop*.

If the key of a message is not in the file, the message counts as failed, and is tried again. So the
file may arrive late on a host.

*petal take* _FILE_ _dead_ shows the plaintext of encrypted messages only to users who can read the
key. *--back* needs no key. *--back* puts an encrypted message back into the queue in which it
failed, even if a worker with shares had passed the message to this queue.

These parts of a message are *not* protected: its length, *--key*, *--id*, the delay and the expiry,
the trace, and the time when it was put. Somebody who controls a node can also delay, drop and
reorder messages. Each program with the key can create messages.

An encrypted message takes 48 bytes more. The processes of *petal put*, *petal take* and the workers
have the plaintext in their memory.

If *--back* puts a message into a queue that other queues follow, these queues get the message
again, too. Their workers accept the message if they belong to the same *petal run* as the worker
that gave it up. Other workers may refuse the message as a copy.

# SIGNATURES

Each program with the key of a queue can create messages. A signature (Ed25519) proves which of
these programs, the originator, has created a message. With *signers*, the queue accepts only
messages of the originators in that file. Each line of the file has a name and a public key, as
*petal key --signer* prints them. A line that begins with # is a comment. The file must be writable
only by its owner. All programs use a changed file within a second.

*petal put --sign* and workers with *sign* sign their messages. A worker that hands a message on,
also a worker with shares, becomes the message's originator in the next queue. A signed message is
144 bytes longer than its plaintext.

A message with a missing or wrong signature is refused, like a changed message. A message of an
unknown originator counts as failed, and is tried again, because a new file of signers may arrive
late on a host. To replace an originator's key, add the new key under another name. Remove the old
line when no message of the old key is left.

# MEMORY

All queues of a pipeline share its *memory*. A message takes 128 bytes or more. Messages that
*petal put* has put can fill three eighths of the memory. The rest is for results and
acknowledgements of workers.

If a worker produces hundreds of results from one message, choose a larger *memory*. All these
results must fit into the ring at the same time.

A backlog spills to disk, and is then limited only by the disks: see *SPILL* in *petal*(1). The
following limits apply if it cannot spill.

If no worker takes from a queue, this queue can use 5/32 of the memory while other queues are busy.
If the other queues are idle, this queue can use three eighths of the memory. When the queue has
reached its limit, it is full and applies backpressure: *petal put* waits for room, and names the
full queue. *petal put* also waits before it puts messages into a queue whose workers put their
results into the full queue. The workers themselves can still put results into the full queue.

The other queues keep working. But if the full queue uses three eighths of the memory, the other
queues become slower, because only a small part of the memory is left for each of them. For example,
if the pipeline has 16M, three queues and _dead_, each of the other queues has only 32K left. A
message that is longer than the part of its queue waits until the full queue has become shorter.

A slow message keeps only its own memory, and other messages pass it. If slow messages take more
than a sixth of the memory, the ring becomes slower, because it has to move them often. They count
for the three eighths. So while a worker has a message of the largest length, a new message of more
than an eighth of the memory waits.

# CYCLES

Each cycle of queues needs one worker with *cycle* = _yes_. A pipeline with this key cannot have
*within_ms*.

*petal put --until done* waits only for the messages that it has put, and not for their results.
*petal run --until-done* exits when the whole cycle is empty.

A cycle that produces more messages than it finishes fills the disks, or the *memory* if its backlog
cannot spill. So a worker with *cycle* takes no message while the ring is more than half full. After
two seconds without a finished message, *petal run* reports that the cycle stalls. No message is
lost, and the worker continues when *petal take* has removed messages, or *petal ring resize* has
enlarged the ring. With *--until-done*, *petal run* waits for this for 20 seconds, and then exits
with status 1. While a worker has a message, both times begin only after the longest time that all
tries of a message may take.

# GROUPS

Two groups of workers can work independently of each other, and each group gets all messages:

```
[pipeline]
queues = orders, priced, audit

[queue audit]
follows = orders

[worker price]
take = orders
put = priced
command = ./price
count = 4

[worker note]
take = audit
command = ./note
```

Each message that is put into _orders_ is also in _audit_. Both queues deliver the messages in the
same order, and each message once. Each queue has its own leases, tries and dead letters.

Both queues share one copy of each message, which stays in the memory until both groups have
finished the message. So if one group has no running workers, its messages fill the *memory* of all
queues. A message that is put into _audit_ itself does not go to _orders_. *petal take --back*
_FILE_ _dead_ returns a message only to the queue in which it failed.

If _orders_ has *keep*, a group can be added later, and begin in the past: run *petal ring follow*
(see *petal*(1)), and then add the group to the file.

# VERSIONS

A new version of a worker can run at the same time as the old version, and get a part of the
messages:

```
[pipeline]
queues = orders, old, new, priced

[worker versions]
take = orders
put = old 99, new 1
by = 2

[worker price-1]
take = old
put = priced
command = ./price-1
accepts = order.1

[worker price-2]
take = new
put = priced
command = ./price-2
accepts = order.1, order.2
```

In this example, a message is a line such as _order.1 ada 3_, whose second word is the customer. The
new version, _price-2_, handles the messages of one customer in a hundred. The new version also
handles all messages with the schema _order.2_, because _price-1_ does not accept them.

*petal run* checks ten times a second whether the file has changed. If the name of the file is a
symbolic link, you may also let the link point to another file. *petal run* reports when all workers
use the new settings. The following changes take effect without a restart, and do not interrupt the
other workers:

- shares in *put*, *by*, *accepts*, and alarms
- new workers
- workers that were removed from the file

All other changes, such as another *command*, take effect only when you restart *petal run*. So a
new version of a worker needs a new name. If the new file has an error, *petal run* continues with
the old settings, also for workers that it starts later.

When you remove a worker from the file, its processes stop if other workers take from its queues.
Otherwise one process of the removed worker continues until these queues have been empty for a
second. Until then, the removed worker counts towards the limit of 256 workers. If you add a worker
with the same name during this time, the old worker continues instead, with its old command.

To return to the old version, write *put* = _old 1, new 0_. After about 0.2 seconds, the queue _new_
gets no more messages. The new version finishes the messages that are already in this queue. If the
new version has given up some messages, *petal take --back* _FILE_ _dead_ passes them to the old
version.

# PREDICTIONS

*petal sim* _FILE_ reads the following keys. All other commands ignore them, and do not check their
values. For *petal sim*, a worker needs no *command*. The times here may have a decimal point.

## In [queue NAME]

*rate* = _N_[, _N_ at _SECONDS_s]...
	The messages a second that arrive from outside, with up to 15 changes, such as _100, 400 at
	20s_. At least one queue needs a rate.

*arrivals* = _random_ | _even_
	The gaps between these messages. Default: _random_, a Poisson process.

*keys* = _N_
	Each message of this queue has one of _N_ keys, at random. Default: no keys.

*bytes* = _N_
	The length of a message. Default: 64.

## In [worker NAME]

*wait_ms* = _TIME_, *cpu_ms* = _TIME_
	The time for which a try waits, and the time for which it computes. A worker without shares
	needs one of them, or both. _TIME_ is fixed (_20_), uniform (_10 to 30_), exponential with a
	mean (_20 exponential_), or log-normal with a median and a p99 (_20 p99 150_).

*results* = _N_, ...
	The mean number of results of a message, for each queue of *put*. Default: 1 for each.

*fails* = _N_%
	The share of the tries that fail. Default: 0%.

*host* = _NAME_
	The host of all processes of this worker. Default: the first host of the file.

## In [host NAME]

*cpu_count* = _N_
	The CPUs that the processes of this host share. Default: one for each process.

*delay_ms* = _N_
	The time of a packet between this host and the primary, one way. Default: 0.

## In [sim]

*seconds* = _N_
	The length of the run. Default: 60, or longer if few messages arrive or changes come late.

*commit_ms* = _N_
	The time of an acknowledgement. Default: a measured median for the worker's level.

*faults* = _RULE_; ...
	Up to 32 rules. Each may end with *at* _TIME_ and *for* _TIME_. The rules are _crash
	WORKER@\*_, _crash \*@HOST_, _crash primary@\*_, _cut HOST_, and _delay TIME to HOST_.

	After the crash of a worker, its messages return immediately, and it restarts after 10 ms by
	default. Those of a crashed or cut host return when their leases expire or the host is back.
	A crash of the primary pauses all puts and takes, for 15 ms by default. A delay holds up the
	primary's replies to that host, or a share of them, as in _delay 5ms to 40ms 10% to web_.

## The model

latency
	The time until a message and all its results are finished, including backpressure from a
	full *memory*.

highest rate
	The utilisation law, applied to a run at full load with each *count* at its maximum, and
	without faults or expiry. Abandoned messages count as finished. It includes the lower CPU
	contention of even arrivals, unless the file has a fault or a higher rate.

lost
	A message that is abandoned or expires, or has such a result. The abandoned share is the
	larger of this run's and that of a long run at a low rate.

bottleneck
	A worker, a host's CPUs, a queue's keys, or the memory.

The model uses the real autoscaler, and follows *tries*, *retry_ms*, *timeout_ms* (default 10000),
*expire_ms*, *follows*, shares, cycles, and the batches of kept programs. On a host with *delay_ms*,
each take and acknowledgement adds a round trip. During a backlog, *cpu_ms* varies by up to 20 %, so
that processes on shared CPUs do not run in lockstep.

The model ignores the nodes' CPU time, other programs, bandwidth, *accepts*, *cpus* and duplicates.
A queue without workers drains immediately. A pipeline can have 23 queues, and a run stops after
five million events and messages.

# TRACES

A trace shows how long each worker needed for a message and its results. *petal put --trace* begins
a trace for each message. The results of the message belong to the same trace, through all workers.
The trace also continues if the message was given up and put back.

*petal run --spans* _OUT_ appends a line to the file _OUT_ each time that a worker has handled a
message with a trace. This line, the span, describes one try of the message. The format is OTLP as
JSON, like that of OpenTelemetry's file exporter. OpenTelemetry's collector can read this file with
its receiver _otlpjsonfile_. You can also upload the file on Jaeger's web page. A span contains:

|[ _service.name_
:< the worker
|  name of the span
:  the queue
|  end of the span
:  when the message was acknowledged, or returned to its queue for another try
|  _petal.sent_ns_
:  when the message was put. The message waited from this time until the span began

If a message needs several tries, each try has a span. The spans of the failed tries are children of
the span of the last try. If a queue gets all messages of another queue (*follows*), a message has
the same span id in both queues.

If *petal run* cannot write a span to _OUT_, it reports the error, and the workers continue.

Durable actors write the span of each turn that has a trace, and drop it if they cannot. Its service
is the kind, its name is _KIND_._METHOD_, and its attribute _petal.actor_ names the actor.

# PROCESSES

A command may start other processes, even in the background or in another session. *petal run* makes
sure that these processes exit:

- If a try takes longer than *timeout_ms*, or a *kept* command gives an invalid reply, the worker
  kills the command and all processes that the command has started.
- If a command exits by itself, the processes that it has started continue until the worker exits.
  If the message depends on their work, the command must *wait* for them.
- If a worker is killed, *petal run* kills the worker's command and all processes that the command
  has started. If the next try of the message runs on the same host, it begins after these processes
  have exited. If the next try runs on another host, it may begin a tenth of a second before these
  processes have exited.
- If *petal run* is killed, its workers kill their commands and all processes that the commands have
  started. Then the workers exit.

*petal run* cannot find the following processes, so they continue:

- processes that changed their user, or cleared their environment
- processes whose worker was killed at the same time as *petal run*, for example by *killall -9
  petal*

To stop these processes, too, run the pipeline as a systemd service or in a container.

In a container, *petal run* can be process 1.

# ENVIRONMENT

A worker starts its command with these variables. With *kept* = _named_, the command gets only
*PETAL_RUN*. With *kept* = _yes_, *PETAL_MESSAGE* and *PETAL_TRY* describe only the first message.

*PETAL_MESSAGE*
	The name of the message, which is the same in all its tries. If the command calls another
	service, for example for a payment, it should pass this name as an idempotency key. If a
	queue gets all messages of another queue (*follows*), a message has the same name in both
	queues. A message gets a new name in _dead_, and again when it is put back.

	The name consists of two numbers and a dot, such as _17.4830184730184002_. The first number
	is the lsn of the message's record. The second number has up to 19 digits and a random part,
	so messages of other rings and of restored backups have other names. If the message was put
	while a node of the cluster ran a release before 0.3.0, the second number is only the
	message's place in its record.

*PETAL_TRY*
	The number of the try: 1 for the first try.

*PETAL_ORIGINATOR*
	The name of the originator who has signed the message. The variable is missing if the queue
	has no *signers*, or if the command is *kept*. An *object* reads the variable by
	*getenv*(3).

*PETAL_LEFT_MS*
	How many milliseconds after the start of the command the message and its results expire. 0
	means that they have expired already. The variable is missing if the message does not
	expire, or if the command is *kept*.

*TRACEPARENT*
	The place of the message in its trace, in the format of W3C's Trace Context. The variable is
	missing if the message has no trace, or if the command is *kept*.

*PETAL_RUN*
	*petal run* uses this variable to find the processes that the command has started. So the
	command must not change the variable.

# FILES

_FILE.petals_
	The directory of the three nodes that *petal run* starts if the file has no *nodes*. Each
	node has a directory (_a_, _b_ or _c_) with its messages, a configuration and a log.

# DIAGNOSTICS

*petal run* checks the file before it starts any process. If the file has an error, *petal run*
prints one sentence, and exits with status 2:

```
petal run: words.pipeline:7: a key of [worker] is 'comand', expected 'command'
```

*petal run* also refuses a file that has one of these faults:

- a cycle in which no worker has *cycle*, because the cycle could fill the memory
- a *timeout_ms* that is not less than *lease_ms* of the queue, because another worker would get the
  message during the try
- more than 1024 processes of all workers together

Release 0.1.0 accepted two mistakes:

- a comment after a path, if a file has that whole name: the comment is a part of the path
- a key that is given twice, and whose values are numbers: the last number counts

If the pipeline has run before, or has *nodes*, *petal run* still accepts these mistakes, and prints
a warning.

# EXAMPLES

Save the file from *DESCRIPTION* as _words.pipeline_, and run the pipeline in one terminal:

```
petal run words.pipeline
```

In another terminal, put a line into the pipeline, and take the words of that line:

```
echo 'to be or not to be' | petal put --until done words.pipeline lines
petal take words.pipeline words
```

# SEE ALSO

*petal*(1), *petald*(8), *petald.conf*(5)
