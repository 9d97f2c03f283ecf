/*
 * shelf.pml - one message on its way through packs: see fabric/protocol/backlog/backlog.h
 *
 * ring.pml shows that a new epoch begins with a log that has every record at disk2. This model
 * takes that as given, and searches the rest: store, SHELVE, LOAD, lists, deletion, and
 * fetching. The log is one sequence, of which each disk has a prefix. A new epoch may cut it at any
 * place behind disk2. Lists arrive late or never, and one disk may be lost.
 *
 * For each prefix, note[] has the pack in which the message waits, or 0 if it is in the log.
 * Each -DWITHOUT_RULE leaves one rule out.
 */

#define RECORDS 3
#define PACKS 2
#define EPOCHS 2

byte note[RECORDS + 1];
byte length;          /* of the primary's log */
byte start;           /* the end of this epoch's first record */
byte disk[3];         /* the prefix on each disk */
byte disk2;
byte epoch = 1;
byte files[3];        /* a bit for each name */
byte stale;           /* a bit for each member whose file 1 is a pack that was given up */
byte made;            /* packs so far */
byte pending;         /* the name of the unfinished pack */
byte stored;          /* a bit for each member that has reported it */
byte kept[3];         /* the names that each member's last list keeps */
bool was_wiped;

#define ALL ((2 << PACKS) - 1)
#define HAS(m, n) ((files[m] >> (n) & 1) && !(stale >> (m) & 1))
#define ANY(n) (HAS(0, n) || HAS(1, n) || HAS(2, n))
#define SECOND(a, b, c) ((a) >= (b) && (a) <= (c) || (a) <= (b) && (a) >= (c) -> (a) : \
	((b) >= (a) && (b) <= (c) || (b) <= (a) && (b) >= (c) -> (b) : (c)))

#ifdef WITHOUT_TWO_COPIES
#define ENOUGH (stored != 0)
#else
#define ENOUGH (stored == 3 || stored >= 5)
#endif

inline check()
{
	/* Each log that can be recovered finds its pack. */
	i = disk2;
	do
	:: i <= length -> assert(note[i] == 0 || ANY(note[i])); i++
	:: else -> break
	od;
	i = 0;
#ifdef GOAL_EMPTY
	assert(!(epoch == EPOCHS && length == RECORDS && note[1] != 0 &&
		 (files[0] | files[1] | files[2]) == 0))
#endif
}

inline append(n)
{
	length++;
	note[length] = n
}

/* The list keeps the packs of all prefixes from a safe one on, and all that are newer than it. */
inline tell(m)
{
#ifdef WITHOUT_DISK2
	i = disk[m];
#else
	i = disk2;
#endif
#ifndef WITHOUT_OWN_DISK
	i = (disk[m] < i -> disk[m] : i);
#endif
#ifdef WITHOUT_NEWER_ROWS
	kept[m] = 1 << pending | 1;
#else
	kept[m] = (ALL << (pending != 0 -> pending : made + 1)) & ALL | 1;
#endif
	do
	:: i <= length -> kept[m] = kept[m] | (1 << note[i]); i++
	:: else -> break
	od;
	i = 0
}

inline put(m, n)
{
	files[m] = files[m] | (1 << n);
	stale = stale & ~(1 << m)
}

active [3] proctype member()
{
	byte i;

end:	do
	:: d_step { pending != 0 && !(stored >> _pid & 1) ->
		put(_pid, pending); stored = stored | (1 << _pid) }
	:: d_step { disk[_pid] < length ->
		disk[_pid]++;
		i = SECOND(disk[0], disk[1], disk[2]);
		disk2 = (i >= start && i > disk2 -> i : disk2);
		i = 0 }
	:: d_step { disk2 >= start && disk[_pid] >= start -> tell(_pid) }
	:: d_step { kept[_pid] != 0 && (files[_pid] & ~kept[_pid]) != 0 ->
		/* An operator may let a ring go on from this disk alone. */
		assert(note[disk[_pid]] == 0 || (kept[_pid] >> note[disk[_pid]] & 1) ||
		       !(files[_pid] >> note[disk[_pid]] & 1) || was_wiped);
		files[_pid] = files[_pid] & kept[_pid];
		check() }
	:: d_step { note[length] != 0 && !(files[_pid] >> note[length] & 1) &&
		    ANY(note[length]) ->
		put(_pid, note[length]) }
	/* The primary learns of the loss before it counts this member again. */
	:: d_step { !was_wiped ->
		was_wiped = true;
		files[_pid] = 0; kept[_pid] = 0;
		stored = stored & ~(1 << _pid);
		check() }
	od
}

active proctype primary()
{
	byte i;

end:	do
	:: d_step { pending == 0 && note[length] == 0 && made < PACKS ->
		made++;
#ifdef WITHOUT_OWN_NAMES
		pending = 1;
		stale = 7;
#else
		pending = made;
#endif
		check() }
	:: d_step { pending != 0 -> pending = 0; stored = 0 }
	:: d_step { pending != 0 && ENOUGH && length < RECORDS ->
		append(pending); pending = 0; stored = 0; check() }
	:: d_step { note[length] != 0 && length < RECORDS -> append(0); check() }
	:: atomic { epoch < EPOCHS && disk2 < RECORDS ->
		epoch++; pending = 0; stored = 0;
		do
		:: length > disk2 -> note[length] = 0; length--
		:: length < RECORDS -> break
		od;
		d_step {
			do
			:: i < 3 -> disk[i] = (disk[i] > length -> length : disk[i]); i++
			:: else -> break
			od;
			i = note[length];
			append(i);
			start = length;
			check()
		} }
	od
}
