/*
 * shards.pml - sends between shards, through a split and a backup: see docs/internals/shards.md
 *
 * There are three lanes, and a shard is numbered like its first lane. LOW and HIGH begin in the
 * parent, which a split divides, and FAR is another shard. An actor in each lane sends numbered
 * messages to one actor in the lane TARGET. Each must arrive once and in order, and never without
 * the turn that sent it.
 *
 * ring.pml shows that a new epoch begins with a log that has every record at disk2. So a shard is
 * two values here: what its log amounts to, and what the part at disk2 does. Any shard may lose its
 * power at any time, and any number of times. A parcel may be repeated, and may go to any shard.
 *
 * Each -DWITHOUT_RULE leaves one rule out. -DBACKUP adds a backup.
 */

#define LOW 0
#define HIGH 1
#define FAR 2
#define NOBODY 3

typedef shard {
	byte sent[3];             /* the state of each sender */
	byte got[3];              /* the target's state: its last message of each sender */
	byte mark[3];             /* the last position of each source */
	byte outbox[MESSAGES];    /* an index is a position */
	byte head, tail
}

#define LETTER(source, sender, number) ((source) << 6 | (sender) << 4 | (number))
#define SENDER(letter) ((letter) >> 4 & 3)
#define NUMBER(letter) ((letter) & 15)
#ifdef WITHOUT_SOURCE
#define SOURCE(letter) 0
#else
#define SOURCE(letter) ((letter) >> 6)
#endif

/* The logs in memory, at disk2, and in the backup. */
shard logs[9];
#define DISK(s) (3 + (s))
#define SAVED(s) (6 + (s))

/* The registry. */
mtype = { whole, splitting, child_open, divided };
mtype phase = whole;

/* What the parent's primary knows about its last cut. */
bool is_cut, parent_has_it, child_has_it;
bool is_opening;          /* a swap that opens the child is in flight */

/* Each courier's last parcel: its end, who has accepted it, and whether that is at disk2. */
byte carried[3], taker[3] = NOBODY;
bool is_stored[3];

bool is_paused;
byte saved;               /* a bit for each shard in the backup */
mtype saved_phase;

#define HAS_CHILD (phase == child_open || phase == divided)
#define IS_OPEN(s) ((s) != HIGH || HAS_CHILD)
#define HOME(lane) (IS_OPEN(lane) -> (lane) : LOW)
#ifdef WITHOUT_HOLD
#define ACCEPTS(s, lane) ((s) == HOME(lane))
#else
#define ACCEPTS(s, lane) ((s) == HOME(lane) && ((lane) != HIGH || phase != splitting))
#endif
#define TOTAL (logs[HOME(LOW)].sent[LOW] + logs[HOME(HIGH)].sent[HIGH] + logs[FAR].sent[FAR])

/* Hidden variables save states, but the search for a shortest way does not allow them. */
#ifndef SHORTEST
hidden
#endif
byte i, j, n, waiting;

inline copy(to, from)
{
	for (i : 0 .. 2) {
		logs[to].sent[i] = logs[from].sent[i];
		logs[to].got[i] = logs[from].got[i];
		logs[to].mark[i] = logs[from].mark[i]
	}
	for (i : 0 .. MESSAGES - 1) {
		logs[to].outbox[i] = logs[from].outbox[i]
	}
	logs[to].head = logs[from].head;
	logs[to].tail = logs[from].tail
}

/* No credit is without its debit, and each debit is a credit or waits in an outbox. */
inline check(base)
{
	for (i : 0 .. 2) {
		waiting = 0;
		for (j : 0 .. 2) {
			for (n : logs[base + j].head .. logs[base + j].tail - 1) {
				waiting = waiting |
					  (IS_OPEN(j) && SENDER(logs[base + j].outbox[n]) == i) <<
					  NUMBER(logs[base + j].outbox[n])
			}
		}
		assert(logs[base + HOME(TARGET)].got[i] <= logs[base + HOME(i)].sent[i]);
		for (n : logs[base + HOME(TARGET)].got[i] + 1 .. logs[base + HOME(i)].sent[i]) {
			assert(waiting >> n & 1)
		}
	}
	skip
}

inline arrive(s, sender, number)
{
	assert(number == logs[s].got[sender] + 1);
	logs[s].got[sender]++
}

inline turn(lane)
{
	logs[_pid].sent[lane]++;
	if
	:: ACCEPTS(_pid, TARGET) -> arrive(_pid, lane, logs[_pid].sent[lane])
	:: else ->
		logs[_pid].outbox[logs[_pid].tail] = LETTER(_pid, lane, logs[_pid].sent[lane]);
		logs[_pid].tail++
	fi;
	check(0)
}

#define MAY_TURN(lane) \
	(ACCEPTS(_pid, lane) && TOTAL < MESSAGES && logs[_pid].tail < MESSAGES)
#ifdef WITHOUT_SOURCE_DISK
#define READY logs[_pid].tail
#else
#define READY logs[DISK(_pid)].tail
#endif
#ifdef WITHOUT_PAUSED_SENDS
#define MAY_SEND (IS_OPEN(_pid) && ACCEPTS(HOME(TARGET), TARGET))
#else
#define MAY_SEND (IS_OPEN(_pid) && ACCEPTS(HOME(TARGET), TARGET) && !is_paused)
#endif
#ifdef WITHOUT_PAUSED_ACKS
#define MAY_ACK true
#else
#define MAY_ACK (!is_paused)
#endif

/* Other shards refuse the parcel, which changes nothing. */
inline send(first, end)
{
	j = HOME(TARGET);
	carried[_pid] = end; taker[_pid] = j; is_stored[_pid] = false;
	for (i : first .. end - 1) {
		n = logs[_pid].outbox[i];
		if
		:: i >= logs[j].mark[SOURCE(n)] ->
			arrive(j, SENDER(n), NUMBER(n));
			logs[j].mark[SOURCE(n)] = i + 1
		:: else
		fi
	}
	check(0)
}

inline forget(s)
{
	carried[s] = 0; taker[s] = NOBODY; is_stored[s] = false
}

active [3] proctype primary()
{
end:	do
	:: d_step { MAY_TURN(LOW) -> turn(LOW) }
	:: d_step { MAY_TURN(HIGH) -> turn(HIGH) }
	:: d_step { MAY_TURN(FAR) -> turn(FAR) }
	:: d_step { MAY_SEND && logs[_pid].head < READY ->
		send(logs[_pid].head, logs[_pid].head + 1) }
	:: d_step { MAY_SEND && logs[_pid].head < READY -> send(logs[_pid].head, READY) }
#ifdef WITHOUT_HEAD
	:: d_step { MAY_SEND && logs[_pid].head + 1 < READY -> send(logs[_pid].head + 1, READY) }
#endif
	/* An earlier parcel arrives, whatever pause has begun since. */
	:: d_step { IS_OPEN(_pid) && ACCEPTS(HOME(TARGET), TARGET) && READY > 0 &&
		    (saved >> _pid & 1) == 0 ->
		send(0, READY) }
#ifdef WITHOUT_TARGET_DISK
	:: d_step { MAY_ACK && taker[_pid] != NOBODY ->
#else
	:: d_step { MAY_ACK && is_stored[_pid] ->
#endif
		logs[_pid].head = carried[_pid]; forget(_pid); check(0) }
	/* The log reaches disk2. */
	:: d_step { copy(DISK(_pid), _pid);
		for (i : 0 .. 2) {
			is_stored[i] = is_stored[i] || taker[i] == _pid
		}
		parent_has_it = parent_has_it || is_cut && _pid == LOW;
		child_has_it = child_has_it || is_cut && _pid == HIGH }
	/* A power cut. A failover or a move is the same, just after the step above. */
	:: d_step { copy(_pid, DISK(_pid));
		forget(_pid);
		for (i : 0 .. 2) {
			if
			:: taker[i] == _pid && !is_stored[i] -> forget(i)
			:: else
			fi
		}
		if
#ifdef WITHOUT_ONE_EPOCH
		:: _pid == HIGH ->
#else
		:: _pid != FAR ->
#endif
			is_cut = false; parent_has_it = false; child_has_it = false
		:: else
		fi;
		check(0) }
	od
}

inline drop_high(log)
{
	for (i : 0 .. 2) {
		logs[log].got[i] = (TARGET == HIGH -> 0 : logs[log].got[i])
	}
	logs[log].sent[HIGH] = 0
}

active proctype split()
{
end:	do
	:: d_step { phase == whole -> phase = splitting }
	/* The new epoch of the child makes a swap of an earlier primary fail. */
	:: d_step { phase == splitting && !is_cut ->
		copy(HIGH, LOW);
		is_cut = true; is_opening = false;
#ifdef WITHOUT_CHILD_OUTBOX
		logs[HIGH].head = logs[HIGH].tail;
#endif
#ifdef WITHOUT_CHILD_MARKS
		for (i : 0 .. 2) {
			logs[HIGH].mark[i] = 0
		}
#endif
		skip }
#if defined(WITHOUT_PARENT_DISK)
	:: d_step { child_has_it -> is_opening = true }
#elif defined(WITHOUT_CHILD_DISK)
	:: d_step { parent_has_it -> is_opening = true }
#else
	:: d_step { parent_has_it && child_has_it -> is_opening = true }
#endif
	:: d_step { is_opening ->
		phase = child_open;
		is_opening = false; is_cut = false; parent_has_it = false; child_has_it = false;
		check(0) }
	:: d_step { phase == child_open ->
		phase = divided; drop_high(LOW); drop_high(DISK(LOW)); check(0) }
#ifdef WITHOUT_OPEN_CHILD
	:: d_step { child_has_it -> drop_high(LOW); drop_high(DISK(LOW)); check(0) }
#endif
#ifdef GOAL_TWO_SOURCES
	:: assert(!(phase == divided && logs[HOME(TARGET)].mark[LOW] > 0 &&
		    logs[HOME(TARGET)].mark[HIGH] > 0 && logs[HIGH].head == MESSAGES))
#endif
	od
}

#ifdef BACKUP
inline save(s)
{
	copy(SAVED(s), s);
	saved = saved | 1 << s
}

active proctype backup()
{
	d_step { phase != splitting ->
		is_paused = true; saved_phase = phase; saved = (HAS_CHILD -> 0 : 1 << HIGH) }
end:	do
	:: d_step { (saved >> LOW & 1) == 0 -> save(LOW) }
	:: d_step { (saved >> HIGH & 1) == 0 -> save(HIGH) }
	:: d_step { (saved >> FAR & 1) == 0 -> save(FAR) }
#ifdef WITHOUT_SAME_MAP
	:: d_step { saved == 7 ->
		n = phase; phase = saved_phase; saved_phase = n;
		check(SAVED(0));
		n = phase; phase = saved_phase; saved_phase = n }
#else
	:: d_step { saved == 7 && phase == saved_phase -> check(SAVED(0)) }
#endif
	od
}
#endif
