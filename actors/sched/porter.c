/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The porter is an actor. It accepts and makes connections to other processes,
 * and notices their end. It sleeps like any other actor, and its sockets wake
 * it. So only one thread at a time opens and closes gates.
 *
 * The calling process sends the two rings, and the doorbell at which it sleeps.
 * The other one sends its doorbell. If two processes call each other, only one
 * gate stays: that of the process whose name comes first.
 *
 * A name in another process is asked of the porter there. The answer is ready
 * when the same name is looked for again.
 *
 * For "till@n2", the porter calls the router in its directory, which plays that
 * process. If both hosts call at once, the routers choose the gate that stays.
 *
 * These things can go wrong:
 * - There is no such process.
 * - It does not answer. Then the search fails after a second.
 * - It dies, which its pidfd proves.
 * - It closes its scheduler, and hangs up.
 * - A router hangs up, and says why. If it dies, the host cannot be reached.
 */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#include "actors/sched/gate.h"
#include "shm/kernel/calls.h"
#include "shm/kernel/packet.h"

#define PATIENCE_NS PETAL_S(1)
/* A router gives its verdict sooner. */
#define FAR_PATIENCE_NS PETAL_S(10)
/* The holder of the directory's lock creates a file, which takes seconds on a busy disk. */
#define LOCK_PATIENCE_NS PETAL_S(10)
#define NAP_NS PETAL_US(100)
#define BREATHER_NS PETAL_MS(10) /* without descriptors or memory */

/* Types of messages to the porter. Only WHO may come from another process. */
enum { READY = 1, SEEK, WHO };

/* The answer to WHO. */
struct found {
	int32_t outcome;
	uint32_t reserved;
	struct petal_address address;
};

/* ---- names in other processes ---- */

static const char *process_of(const char *text)
{
	return strchr(text, '@') + 1;
}

static bool is_far(const char *process)
{
	return strchr(process, '@') != NULL;
}

static uint64_t patience_for(const char *text)
{
	return is_far(process_of(text)) ? FAR_PATIENCE_NS : PATIENCE_NS;
}

/* Ends the open questions of a gate. @outcome: -EAGAIN: they are posed again. */
static void end_questions(struct sched_gates *gates, const char *gate,
			  int outcome)
{
	pthread_mutex_lock(&gates->questions_lock);
	for (unsigned i = 0; i < QUESTIONS_MAX; i++) {
		struct question *question = &gates->questions[i];

		if (question->outcome != -EAGAIN ||
		    strcmp(question->gate, gate) != 0)
			continue;
		if (outcome == -EAGAIN)
			question->text[0] = 0;
		question->outcome = outcome;
		question->asked_ns = petal_clock_now_ns();
	}
	pthread_mutex_unlock(&gates->questions_lock);
}

/* Call these functions with questions_lock. */

static struct question *question_of(struct sched_gates *gates, const char *text)
{
	for (unsigned i = 0; i < QUESTIONS_MAX; i++)
		if (strcmp(gates->questions[i].text, text) == 0)
			return &gates->questions[i];
	return NULL;
}

/*
 * A free place, or that of the oldest question, whose answer is probably not
 * needed any more.
 */
static struct question *place_for_question(struct sched_gates *gates)
{
	struct question *oldest = &gates->questions[0];

	for (unsigned i = 0; i < QUESTIONS_MAX && oldest->text[0] != 0; i++)
		if (gates->questions[i].text[0] == 0 ||
		    gates->questions[i].asked_ns < oldest->asked_ns)
			oldest = &gates->questions[i];
	return oldest;
}

static int pose(struct petal_sched *sched, const char *text, uint64_t now_ns)
{
	struct question *question = place_for_question(sched->gates);

	*question = (struct question){ .asked_ns = now_ns, .outcome = -EAGAIN };
	gate_name(process_of(text), question->gate);
	if (petal_sched_send(sched, sched->gates->porter, SEEK, text,
			     (uint32_t)strlen(text) + 1) == 0)
		strcpy(question->text, text);
	return -EAGAIN;
}

/* Return: -EAGAIN: the other process is being asked. */
static int look_up(struct petal_sched *sched, const char *text,
		   struct petal_address *ret_address)
{
	struct question *question = question_of(sched->gates, text);
	uint64_t now_ns = petal_clock_now_ns();
	bool is_old;
	int outcome;

	if (question == NULL)
		return pose(sched, text, now_ns);
	outcome = question->outcome;
	is_old = now_ns - question->asked_ns >
		 (outcome == -EAGAIN ? patience_for(text) : PATIENCE_NS);
	if (outcome == -EAGAIN && !is_old)
		return outcome;
	question->text[0] = 0;
	if (outcome == -EAGAIN)
		return -ETIMEDOUT;
	if (is_old)
		return pose(sched, text, now_ns);
	if (outcome == 0)
		*ret_address = question->address;
	return outcome;
}

/* An ordinary thread waits. An actor gets -EAGAIN, and tries again. */
static int await_answer(struct petal_sched *sched, const char *text,
			struct petal_address *ret_address)
{
	const struct timespec nap = petal_clock_timespec(NAP_NS);
	uint64_t until_ns = petal_clock_now_ns() + patience_for(text);
	int err;

	for (;;) {
		pthread_mutex_lock(&sched->gates->questions_lock);
		err = look_up(sched, text, ret_address);
		pthread_mutex_unlock(&sched->gates->questions_lock);
		if (err != -EAGAIN || sched_thread != NULL)
			return err;
		if (petal_clock_now_ns() > until_ns)
			return -ETIMEDOUT;
		nanosleep(&nap, NULL);
	}
}

/* Whether "till" or "till@n2" has a possible length. */
static bool is_process(const char *process)
{
	return strcspn(process, "@") < PETAL_SCHED_NAME_BYTES &&
	       strlen(process) < GATE_FAR_BYTES;
}

int sched_find_out(struct petal_sched *sched, const char *text,
		   struct petal_address *ret_address)
{
	char name[PETAL_SCHED_NAME_BYTES];
	const char *at = strchr(text, '@');
	size_t length = at == NULL ? 0 : (size_t)(at - text);

	if (length == 0 || length >= sizeof(name) || !is_process(at + 1))
		return -ENOENT;
	if (strcmp(at + 1, sched->gates->name) != 0)
		return await_answer(sched, text, ret_address);
	memcpy(name, text, length);
	name[length] = 0;
	return petal_sched_find(sched, name, ret_address);
}

/* ---- sockets ---- */

static int address_of_process(const struct sched_gates *gates, const char *name,
			      struct sockaddr_un *ret_address)
{
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	int length = snprintf(address.sun_path, sizeof(address.sun_path),
			      "%.*s%s", (int)(gates->name - gates->home),
			      gates->home, name);

	if (length >= (int)sizeof(address.sun_path))
		return -ENAMETOOLONG;
	*ret_address = address;
	return 0;
}

/* @far: the process for which a router is called, or NULL. */
static int send_hello(struct petal_sched *sched, const struct gate *gate,
		      const char *far)
{
	const struct sched_gates *gates = sched->gates;
	const int fds[] = { gates->bells.fd, gate->rings.fd };
	struct gate_far_hello
		packet = { .hello = {
				   .magic = GATE_MAGIC,
				   .layout = GATE_LAYOUT,
				   .word = is_far(gate->name) ? GATE_AFAR : 0,
				   .porter = petal_sched_self(sched).word,
			   } };

	strcpy(packet.hello.name, gates->name);
	strcpy(packet.far, far == NULL ? "" : far);
	return petal_packet_send(
		gate->socket, &packet,
		far == NULL ? sizeof(packet.hello) : sizeof(packet), fds,
		gate->state == GATE_CALLING ? 2 : 1, MSG_DONTWAIT);
}

/*
 * Return: -EAGAIN: nothing has come; -EPIPE: nothing will come. The caller
 * closes the descriptors.
 */
static int receive_hello(struct gate *gate, struct gate_hello *ret_hello,
			 int ret_fds[GATE_FDS])
{
	ssize_t length = petal_packet_receive(gate->socket, ret_hello,
					      sizeof(*ret_hello), ret_fds,
					      GATE_FDS, MSG_DONTWAIT);

	if (length < 0)
		return (int)length;
	if (length == 0)
		return -EPIPE;
	if (length != sizeof(*ret_hello) || !gate_hello_is_sound(ret_hello))
		return -EPROTO;
	if (ret_hello->word >= 0)
		return 0;
	gate->reason = ret_hello->word;
	return -EPIPE;
}

/* ---- gates ---- */

/* A simulation has many schedulers, so it touches the memory of a gate only when it needs that. */
static void prepare_gates(struct sched_gates *gates, uint32_t count)
{
	while (gates->prepared < count) {
		struct gate *gate = &gates->gates[gates->prepared++];

		gate->number = gates->prepared;
		pthread_mutex_init(&gate->out_lock, NULL);
		pthread_mutex_init(&gate->in_lock, NULL);
	}
}

static uint32_t top_of(const struct sched_gates *gates)
{
	return petal_load(&gates->top, PETAL_RELAXED);
}

static struct gate *gate_named(struct sched_gates *gates, const char *name)
{
	for (unsigned i = 0; i < top_of(gates); i++)
		if (gates->gates[i].state > GATE_CALLED &&
		    strcmp(gates->gates[i].name, name) == 0)
			return &gates->gates[i];
	return NULL;
}

static struct gate *gate_with(struct sched_gates *gates, int fd)
{
	for (unsigned i = 0; i < top_of(gates); i++) {
		struct gate *gate = &gates->gates[i];

		if (gate->state != GATE_FREE &&
		    (gate->socket == fd || petal_peer_fd(&gate->peer) == fd))
			return gate;
	}
	return NULL;
}

static struct gate *free_gate(struct sched_gates *gates)
{
	for (uint32_t i = 0; i < GATES_MAX; i++) {
		if (gates->gates[i].state != GATE_FREE)
			continue;
		prepare_gates(gates, i + 1);
		if (i >= top_of(gates))
			petal_store(&gates->top, i + 1, PETAL_RELAXED);
		return &gates->gates[i];
	}
	return NULL;
}

static void let_go(struct gate *gate)
{
	/* This also works if a child has a copy of the socket. */
	shutdown(gate->socket, SHUT_RDWR);
	close(gate->socket);
	if (gate->wake_fd >= 0)
		close(gate->wake_fd);
	petal_peer_close(&gate->peer);
	petal_segment_close(&gate->rings);
	petal_segment_close(&gate->bells);
	gate->state = GATE_FREE;
}

static void end_gate(struct thread *t, struct gate *gate)
{
	int outcome = gate->state == GATE_CALLING && is_far(gate->name)
			      ? gate->reason
			      : -EAGAIN;

	if (gate->state == GATE_OPEN) {
		sched_gate_end(t, gate);
		if (gate->is_too_old)
			outcome = -PETAL_EVERSION;
	}
	if (gate->state != GATE_CALLED)
		end_questions(t->sched->gates, gate->name, outcome);
}

static void close_gate(struct petal_sched *sched, struct gate *gate)
{
	struct gate_hello hello;
	int fds[GATE_FDS];

	/* A router's last packet may not have been read yet. */
	receive_hello(gate, &hello, fds);
	petal_packet_close(fds, GATE_FDS);
	end_gate(sched_thread, gate);
	petal_sched_unwatch(sched, gate->socket);
	petal_sched_unwatch(sched, petal_peer_fd(&gate->peer));
	let_go(gate);
}

/* Takes a gate for a new connection. After an error, the socket is closed. */
static int take_place(struct petal_sched *sched, int socket,
		      enum gate_state state, struct gate **ret_gate)
{
	struct gate *gate = free_gate(sched->gates);
	int err = gate == NULL ? -ENOSPC : 0;

	if (err == 0 && !gate_is_same_user(socket))
		err = -PETAL_EAUTH;
	if (err == 0)
		err = petal_peer_open_socket(socket, &gate->peer);
	if (err < 0) {
		close(socket);
		return err;
	}
	gate->socket = socket;
	gate->state = state;
	gate->name[0] = 0;
	gate->reason = -EAGAIN;
	gate->wake_fd = -1;
	err = petal_sched_watch(sched, socket, POLLIN, READY);
	if (err == 0)
		err = petal_sched_watch(sched, petal_peer_fd(&gate->peer),
					POLLIN, READY);
	if (err < 0)
		close_gate(sched, gate);
	else
		*ret_gate = gate;
	return err;
}

/* Return: as gate_dial(). */
static int dial(const struct sched_gates *gates, const char *name)
{
	struct sockaddr_un address;
	int err = address_of_process(gates, name, &address);

	return err < 0 ? err : gate_dial(&address);
}

static int call(struct petal_sched *sched, const char *process)
{
	const char *far = is_far(process) ? process : NULL;
	int socket = dial(sched->gates, far == NULL ? process : GATE_ROUTER);
	struct gate *gate = NULL;
	int err = socket < 0 ? socket
			     : take_place(sched, socket, GATE_CALLING, &gate);

	if (err < 0)
		return err;
	gate_name(process, gate->name);
	err = gate_rings_make(&gate->rings);
	if (err == 0)
		err = send_hello(sched, gate, far);
	if (err < 0) {
		/* The caller ends the questions. */
		gate->name[0] = 0;
		close_gate(sched, gate);
	}
	return err;
}

static int call_world(struct sched_gates *gates, const char *process)
{
	struct gate *gate = free_gate(gates);
	int err = gate == NULL ? -ENOSPC
			       : gates->world->call(gates->context, process);

	if (err == 0) {
		gate->state = GATE_CALLING;
		gate_name(process, gate->name);
	}
	return err;
}

/* ---- messages to the porter ---- */

static void ask(struct petal_sched *sched, const struct gate *gate,
		struct question *question)
{
	uint32_t length =
		(uint32_t)(process_of(question->text) - question->text) - 1;

	/*
	 * If there is no memory, no answer comes, and the name is asked again.
	 */
	petal_sched_ask(sched, gate->porter, WHO, question->text, length,
			patience_for(question->text), &question->request);
}

static void ask_all(struct petal_sched *sched, const struct gate *gate)
{
	struct sched_gates *gates = sched->gates;

	pthread_mutex_lock(&gates->questions_lock);
	for (unsigned i = 0; i < QUESTIONS_MAX; i++) {
		struct question *question = &gates->questions[i];

		if (question->text[0] != 0 && question->outcome == -EAGAIN &&
		    question->request == 0 &&
		    strcmp(question->gate, gate->name) == 0)
			ask(sched, gate, question);
	}
	pthread_mutex_unlock(&gates->questions_lock);
}

/*
 * The same process may be connected already. Or two processes call each other,
 * and one of them has to give way. Return: -EALREADY: close this gate.
 */
static int give_way(struct petal_sched *sched, const struct gate *gate,
		    const struct gate_hello *hello)
{
	struct gate *other = gate_named(sched->gates, hello->name);

	if (other == NULL)
		return 0;
	if (!is_far(hello->name) &&
	    (other->state == GATE_CALLING
		     ? strcmp(sched->gates->name, hello->name) < 0
		     : memcmp(&other->peer.id, &gate->peer.id,
			      sizeof(gate->peer.id)) == 0))
		return -EALREADY;
	close_gate(sched, other);
	return 0;
}

static int begin_gate(struct petal_sched *sched, struct gate *gate,
		      bool was_called, uint64_t porter)
{
	int err = sched_gate_begin(gate, was_called);

	if (err < 0)
		return err;
	gate->state = GATE_OPEN;
	gate->reason = is_far(gate->name) ? -EHOSTUNREACH : -EOWNERDEAD;
	gate->porter = petal_sched_translate(sched, sched_gate_process(gate),
					     (struct petal_address){ porter });
	return 0;
}

static int meet(struct petal_sched *sched, struct gate *gate,
		const struct gate_hello *hello, int fds[GATE_FDS])
{
	bool was_called = gate->state == GATE_CALLED;
	bool is_afar = is_far(hello->name);
	int *last = &fds[was_called ? GATE_FD_RINGS + 1 : GATE_FD_RINGS];
	int err;

	if ((*last >= 0) != is_afar)
		return -EPROTO;
	gate->wake_fd = *last;
	*last = -1;
	petal_store(&gate->is_afar, is_afar, PETAL_RELAXED);
	strcpy(gate->name, hello->name);
	err = petal_segment_attach(fds[GATE_FD_BELLS], true, &gate->bells);
	if (err == 0 && was_called)
		err = give_way(sched, gate, hello);
	if (err == 0 && was_called)
		err = petal_segment_attach(fds[GATE_FD_RINGS], true,
					   &gate->rings);
	if (err == 0 && was_called)
		err = send_hello(sched, gate, NULL);
	if (err == 0)
		err = begin_gate(sched, gate, was_called, hello->porter);
	if (err == 0)
		ask_all(sched, gate);
	return err;
}

/*
 * The socket or the pidfd is ready. Return: < 0, but not -EAGAIN: close the
 * gate.
 */
static int hear(struct petal_sched *sched, struct gate *gate)
{
	struct gate_hello hello;
	int fds[GATE_FDS], err;

	if (petal_peer_dead(&gate->peer) == 1)
		return -EOWNERDEAD;
	err = receive_hello(gate, &hello, fds);
	if (err == 0)
		err = gate->state == GATE_OPEN ? -EPROTO
					       : meet(sched, gate, &hello, fds);
	petal_packet_close(fds, GATE_FDS);
	return err;
}

/*
 * Accepts a connection. Return: false: wait for a moment before the next one.
 */
static bool let_in(struct petal_sched *sched)
{
	uint64_t overdraft = petal_letter_overdraft(&sched->letters);
	struct gate *gate;
	int fd;

	if (overdraft > OVERDRAFT_BYTES &&
	    overdraft > OVERDRAFT_PEERS_BYTES + PETAL_SLAB_BYTES +
				sched_gates_credit(sched))
		return false;
	fd = accept4(sched->gates->listener, NULL, NULL,
		     SOCK_CLOEXEC | SOCK_NONBLOCK);
	if (fd >= 0)
		take_place(sched, fd, GATE_CALLED, &gate);
	return fd >= 0 || errno == EAGAIN || errno == ECONNABORTED;
}

static int tend(struct petal_sched *sched, const struct petal_mail *mail)
{
	struct petal_sched_ready ready;
	struct gate *gate;
	int err;

	memcpy(&ready, mail->bytes, sizeof(ready));
	if (ready.fd == sched->gates->listener) {
		if (!let_in(sched))
			return petal_sched_after(sched, BREATHER_NS, READY,
						 &ready, sizeof(ready)) < 0
				       ? PETAL_ACTOR_LATER
				       : 0;
	} else {
		gate = gate_with(sched->gates, ready.fd);
		err = gate == NULL ? 0 : hear(sched, gate);
		if (err < 0 && err != -EAGAIN)
			close_gate(sched, gate);
		if (gate == NULL || gate->state == GATE_FREE)
			return 0;
	}
	err = petal_sched_watch(sched, ready.fd, POLLIN, READY);
	return err < 0 ? PETAL_ACTOR_LATER : 0;
}

/*
 * Whether the message looks like one of pose(), because another process may
 * send anything.
 */
static bool is_question(const struct petal_mail *mail)
{
	const char *text = mail->bytes, *at = NULL;

	if (mail->length > 0 && text[mail->length - 1] == 0)
		at = strchr(text, '@');
	return at != NULL && is_process(at + 1);
}

static int seek(struct petal_sched *sched, const char *text)
{
	const char *process = process_of(text);
	char name[PETAL_SCHED_NAME_BYTES];
	struct gate *gate;
	int err = 0;

	gate_name(process, name);
	gate = gate_named(sched->gates, name);
	if (gate == NULL)
		err = is_simulated(sched) ? call_world(sched->gates, process)
					  : call(sched, process);
	/* The other process may have ended just now. */
	if (!is_simulated(sched) && (err == -ENOENT || err == -ESRCH ||
				     err == -EPIPE || err == -ECONNRESET))
		err = is_far(process) ? -ENOTCONN : -ENOENT;
	if (err < 0)
		end_questions(sched->gates, name, err);
	else if (gate != NULL && gate->state == GATE_OPEN)
		ask_all(sched, gate);
	return 0;
}

/* The porter of another process looks for an actor of this one. */
static int say_who(struct petal_sched *sched, const struct petal_mail *mail)
{
	char name[PETAL_SCHED_NAME_BYTES] = { 0 };
	struct found found = { .outcome = -ENOENT };
	int err;

	if (mail->length < sizeof(name)) {
		memcpy(name, mail->bytes, mail->length);
		if (strchr(name, '@') == NULL)
			found.outcome = sched_find_for_other(sched, name,
							     &found.address);
	}
	err = petal_sched_answer(sched, mail->from, mail->request, WHO, &found,
				 sizeof(found));
	return err == -EAGAIN ? PETAL_ACTOR_LATER : 0;
}

static void hear_who(struct petal_sched *sched, const struct petal_mail *mail)
{
	struct sched_gates *gates = sched->gates;
	struct found found = { .outcome = -ETIMEDOUT };

	if (mail->type == WHO && mail->length == sizeof(found))
		memcpy(&found, mail->bytes, sizeof(found));
	found.address = petal_sched_translate(sched, mail->from, found.address);
	if (found.outcome > 0 ||
	    (found.outcome == 0 && found.address.word == 0))
		found.outcome = -ENOENT;
	pthread_mutex_lock(&gates->questions_lock);
	for (unsigned i = 0; i < QUESTIONS_MAX; i++) {
		struct question *question = &gates->questions[i];

		if (question->text[0] == 0 ||
		    question->request != mail->request)
			continue;
		question->outcome = found.outcome;
		question->address = found.address;
		question->asked_ns = petal_clock_now_ns();
	}
	pthread_mutex_unlock(&gates->questions_lock);
}

static int behave(struct petal_actor *actor, void *state,
		  const struct petal_mail *mail)
{
	struct petal_sched *sched = state;
	/* Another process can give only a request a sender of this process. */
	bool is_own = mail->request == 0 && !is_outside(mail->from);

	(void)actor;
	if (mail->is_answer)
		hear_who(sched, mail);
	else if (is_own && mail->type == READY &&
		 mail->length == sizeof(struct petal_sched_ready))
		return tend(sched, mail);
	else if (is_own && mail->type == SEEK && is_question(mail))
		return seek(sched, mail->bytes);
	else if (mail->type == WHO && mail->request != 0)
		return say_who(sched, mail);
	return 0;
}

/* ---- opening ---- */

/*
 * Only one process at a time may open its socket in the directory. Between
 * bind(2) and listen(2), the socket looks like that of a dead process.
 */
static int lock_directory(const struct sched_gates *gates, uint64_t patience_ns,
			  int *ret_fd)
{
	const struct timespec nap = petal_clock_timespec(NAP_NS);
	uint64_t until_ns = petal_clock_now_ns() + patience_ns;
	char path[sizeof(gates->home) + 1];
	int fd, err;

	snprintf(path, sizeof(path), "%.*s.", (int)(gates->name - gates->home),
		 gates->home);
	fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0)
		return -errno;
	while (flock(fd, LOCK_EX | LOCK_NB) < 0) {
		err = -errno;
		if (err != -EAGAIN || petal_clock_now_ns() > until_ns) {
			close(fd);
			return err;
		}
		nanosleep(&nap, NULL);
	}
	*ret_fd = fd;
	return 0;
}

static void unlock_directory(int fd)
{
	/* This also works if a child has a copy of the descriptor. */
	flock(fd, LOCK_UN);
	close(fd);
}

/* Return: 0: there is no file. */
static ino_t inode_at(const char *path)
{
	struct stat found;

	return stat(path, &found) < 0 ? 0 : found.st_ino;
}

/* Replaces the socket of a dead process, but not that of a living one. */
static int take_home(struct sched_gates *gates)
{
	struct sockaddr_un address;
	int err, fd = dial(gates, gates->name);

	if (fd >= 0)
		close(fd);
	if (fd != -ENOENT)
		return fd < 0 ? fd : -EADDRINUSE;
	err = address_of_process(gates, gates->name, &address);
	gates->listener = gate_socket();
	if (err < 0 || gates->listener < 0)
		return err < 0 ? err : gates->listener;
	unlink(address.sun_path);
	if (bind(gates->listener, (const struct sockaddr *)&address,
		 sizeof(address)) < 0)
		return -errno;
	gates->socket = inode_at(address.sun_path);
	return chmod(address.sun_path, 0600) < 0 ||
			       listen(gates->listener, GATES_MAX) < 0
		       ? -errno
		       : 0;
}

static int settle_down(struct sched_gates *gates)
{
	int fd, err = lock_directory(gates, LOCK_PATIENCE_NS, &fd);

	if (err < 0)
		return err;
	err = take_home(gates);
	unlock_directory(fd);
	return err;
}

/*
 * If the socket stays, it does no harm, because the next process replaces it.
 */
static void leave_home(const struct sched_gates *gates)
{
	int fd;

	if (gates->socket == 0 || lock_directory(gates, PATIENCE_NS, &fd) < 0)
		return;
	if (inode_at(gates->home) == gates->socket)
		unlink(gates->home);
	unlock_directory(fd);
}

static int set_home(struct sched_gates *gates, const char *home)
{
	const char *slash;

	if (strlen(home) >= sizeof(gates->home))
		return -ENAMETOOLONG;
	strcpy(gates->home, home);
	slash = strrchr(gates->home, '/');
	gates->name = slash == NULL ? gates->home : slash + 1;
	gates->salt = sched_gate_salt(gates->name);
	if (strlen(gates->name) >= PETAL_SCHED_NAME_BYTES)
		return -ENAMETOOLONG;
	return gates->name[0] == 0 || strchr(gates->name, '@') != NULL ? -EINVAL
								       : 0;
}

/*
 * Threads sleep at two doorbells, so that a stray write of another process cannot hold up local
 * work. If the kernel cannot wait for two, the shared doorbell serves for both.
 */
static int open_bells(struct petal_sched *sched)
{
	const struct petal_segment_options options = {
		.name = "petalith bell",
		.body_bytes = sizeof(struct petal_doorbell),
	};
	int err = petal_segment_open(&options, &sched->gates->bells);

	if (err == 0 && !petal_futex_has_waitv())
		sched->bell = sched_gates_bell(sched);
	return err;
}

static size_t locals_bytes(const struct petal_sched *sched)
{
	return sched->cells.slabs.bytes / CELL_BYTES *
	       sizeof(*sched->gates->locals);
}

static int make_gates(struct petal_sched *sched, const char *home)
{
	void *locals;

	sched->gates = calloc(1, sizeof(*sched->gates));
	if (sched->gates == NULL)
		return -ENOMEM;
	sched->gates->listener = -1;
	pthread_mutex_init(&sched->gates->questions_lock, NULL);
	/* Without proxies, none of these pages is ever written. */
	locals = mmap(NULL, locals_bytes(sched), PROT_READ | PROT_WRITE,
		      MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
	if (locals == MAP_FAILED)
		return -ENOMEM;
	sched->gates->locals = locals;
	return set_home(sched->gates, home);
}

int sched_open_gates(struct petal_sched *sched)
{
	int err;

	if (sched->options.home == NULL)
		return 0;
	if (sched->options.threads == 0)
		return -EINVAL;
	err = make_gates(sched, sched->options.home);
	if (err < 0)
		return err;
	prepare_gates(sched->gates, GATES_MAX);
	err = open_bells(sched);
	return err < 0 ? err : settle_down(sched->gates);
}

int sched_spawn_porter(struct petal_sched *sched)
{
	const struct petal_sched_ready ready = {
		.fd = sched->gates == NULL ? -1 : sched->gates->listener,
	};
	const struct petal_sched_spec spec = {
		.behave = behave,
		.state = sched,
		.traps_exits = true, /* so no other process can end it */
		.first = { is_simulated(sched) ? 0 : READY, sizeof(ready),
			   &ready },
	};

	return sched->gates == NULL
		       ? 0
		       : petal_sched_spawn(sched, &spec, &sched->gates->porter);
}

void sched_close_gates(struct petal_sched *sched)
{
	struct sched_gates *gates = sched->gates;

	if (gates == NULL)
		return;
	/* While the listener is open, no other file has its inode number. */
	leave_home(gates);
	if (gates->listener >= 0)
		close(gates->listener);
	for (uint32_t i = 0; i < gates->prepared; i++) {
		if (gates->gates[i].state != GATE_FREE && !is_simulated(sched))
			let_go(&gates->gates[i]);
		pthread_mutex_destroy(&gates->gates[i].out_lock);
		pthread_mutex_destroy(&gates->gates[i].in_lock);
	}
	sched->bell = &sched->own_bell;
	petal_segment_close(&gates->bells);
	pthread_mutex_destroy(&gates->questions_lock);
	if (gates->locals != NULL)
		munmap(gates->locals, locals_bytes(sched));
	free(gates);
}

/* ---- in a simulation: see simulated.h ---- */

int petal_sched_simulate(struct petal_sched *sched, const char *name,
			 const struct petal_sched_world *world, void *context,
			 struct petal_address *ret_porter)
{
	int err = make_gates(sched, name);

	if (err < 0)
		return err;
	sched->gates->world = world;
	sched->gates->context = context;
	err = sched_spawn_porter(sched);
	*ret_porter = sched->gates->porter;
	return err;
}

void sched_stray(const struct petal_sched *sched)
{
	if (is_simulated(sched))
		sched->gates->world->stray(sched->gates->context);
}

int petal_sched_meet(struct petal_sched *sched, const char *process,
		     bool was_called, const struct petal_segment *rings,
		     struct petal_address porter)
{
	static struct petal_doorbell unheard; /* nobody arms it */
	char name[PETAL_SCHED_NAME_BYTES], text[1 + GATE_FAR_BYTES];
	struct gate *gate;
	int err;

	gate_name(process, name);
	gate = gate_named(sched->gates, name);
	if (gate == NULL)
		gate = free_gate(sched->gates);
	if (gate == NULL)
		return -ENOSPC;
	strcpy(gate->name, name);
	gate->socket = -1;
	gate->rings = *rings;
	gate->bells.base = &unheard;
	petal_store(&gate->is_afar, is_far(name), PETAL_RELAXED);
	err = begin_gate(sched, gate, was_called, porter.word);
	if (err < 0)
		return err;
	petal_pace_limit(&gate->in.pace, 0);
	/* Only the porter can send its open questions. */
	snprintf(text, sizeof(text), "@%s", process);
	petal_sched_send(sched, sched->gates->porter, SEEK, text,
			 (uint32_t)strlen(text) + 1);
	return 0;
}

void petal_sched_part(struct petal_sched *sched, const char *process,
		      int reason)
{
	char name[PETAL_SCHED_NAME_BYTES];
	struct gate *gate;

	gate_name(process, name);
	gate = gate_named(sched->gates, name);
	if (gate == NULL)
		return;
	gate->reason = reason;
	end_gate(&sched->threads[0], gate);
	gate->state = GATE_FREE;
}
