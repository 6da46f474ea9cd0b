/* Several nodes, which reach each other through the program. */
#include "contract.h"

#include <pthread.h>
#include <stdatomic.h>

struct member members[3] = {{"1", NULL}, {"the second", NULL}, {"three.example:0", NULL}};

static atomic_int calls;
static atomic_int under_way;
static atomic_int is_blocked;

int connect_by_name(void *argument, const char *address, int *fd)
{
	CHECK(argument == members);
	int status = 16;
	under_way++;
	calls++;
	while (is_blocked) {
		usleep(1000);
	}
	for (int number = 0; number < 3; number++) {
		if (strcmp(members[number].name, address) == 0 && members[number].bound != NULL) {
			*fd = reach(members[number].bound);
			status = *fd < 0;
		}
	}
	under_way--;
	return status;
}

dqlite_node *member(int number)
{
	dqlite_node *node = created((dqlite_node_id)number + 1, members[number].name, place(members[number].name));
	CHECK(dqlite_node_set_connect_func(node, connect_by_name, members) == 0);
	/* On a busy machine, too, nobody is to be elected before its turn. */
	CHECK(dqlite_node_set_network_latency_ms(node, 200) == 0);
	CHECK(dqlite_node_set_bind_address(node, "@") == 0);
	/* Others may still look for a node that was destroyed. */
	static char addresses[3][64];
	members[number].bound = strcpy(addresses[number], dqlite_node_get_bind_address(node));
	CHECK(dqlite_node_start(node) == 0);
	return node;
}

void administrate(const char *leader, int type, uint64_t id, const char *address, uint64_t role)
{
	struct message message = {.count = 0};
	int fd = client(leader);
	put_word(&message, id);
	if (type == ADD) {
		put_text(&message, address);
	} else if (type == ASSIGN) {
		put_word(&message, role);
	}
	CHECK(ask(fd, type, &message) == EMPTY);
	close(fd);
}

static void names_are_connected_by_the_program(void)
{
	dqlite_node *nodes[3] = {member(0), member(1), member(2)};
	const char *leader = members[0].bound;
	CHECK(await_leader(leader) == 1);
	int fd = session(leader);
	CHECK(execute(fd, "CREATE TABLE t(n)") == 0);
	for (int number = 1; number < 3; number++) {
		administrate(leader, ADD, (uint64_t)number + 1, members[number].name, 0);
		administrate(leader, ASSIGN, (uint64_t)number + 1, NULL, DQLITE_VOTER);
	}
	CHECK(calls > 0);
	CHECK(execute(fd, "INSERT INTO t VALUES (42)") == 0);
	close(fd);
	/* The leader lets another lead. On a busy machine it may be elected again. */
	while (dqlite_node_handover(nodes[0]) != 0 || await_leader(members[0].bound) == 1) {
		usleep(2000);
	}
	/* It leaves. The others go on, with all that was acknowledged. */
	ended(nodes[0]);
	members[0].bound = NULL;
	uint64_t next;
	do {
		next = await_leader(members[1].bound);
	} while (next == 1);
	fd = session(members[next - 1].bound);
	CHECK(query(fd, "SELECT n FROM t") == 42);
	CHECK(execute(fd, "INSERT INTO t VALUES (43)") == 0);
	close(fd);
	ended(nodes[1]);
	ended(nodes[2]);
}

/* What go-dqlite's `app` has the leader do before it closes, if no other has taken the lead. */
static void a_leader_gives_up_its_own_vote(void)
{
	dqlite_node *nodes[3] = {member(0), member(1), member(2)};
	CHECK(await_leader(members[0].bound) == 1);
	for (int number = 1; number < 3; number++) {
		administrate(members[0].bound, ADD, (uint64_t)number + 1, members[number].name, 0);
		administrate(members[0].bound, ASSIGN, (uint64_t)number + 1, NULL, DQLITE_VOTER);
	}
	administrate(members[0].bound, ASSIGN, 1, NULL, DQLITE_SPARE);
	uint64_t next;
	do {
		next = await_leader(members[1].bound);
	} while (next == 1);
	struct message message = {.count = 0};
	int fd = client(members[next - 1].bound);
	put_word(&message, next);
	CHECK(ask(fd, REMOVE, &message) == EMPTY);
	close(fd);
	for (int number = 0; number < 3; number++) {
		ended(nodes[number]);
	}
}

static void members_are_listed_in_join_order(void)
{
	dqlite_node *nodes[3] = {member(0), member(1), member(2)};
	const char *leader = members[0].bound;
	CHECK(await_leader(leader) == 1);
	administrate(leader, ADD, 9, "nine", 0);
	administrate(leader, ADD, 3, members[2].name, 0);
	administrate(leader, ADD, 5, "five", 0);
	administrate(leader, ADD, 2, members[1].name, 0);
	CHECK(strcmp(member_ids(leader), "1 9 3 5 2") == 0);
	administrate(leader, REMOVE, 9, NULL, 0);
	administrate(leader, ADD, 9, "nine", 0);
	administrate(leader, ASSIGN, 2, NULL, DQLITE_VOTER);
	administrate(leader, ASSIGN, 3, NULL, DQLITE_VOTER);
	CHECK(strcmp(member_ids(leader), "1 3 5 2 9") == 0);
	for (int number = 0; number < 3; number++) {
		ended(nodes[number]);
	}
	/* Each voter has the order on its own disk. */
	for (int number = 0; number < 3; number++) {
		dqlite_node *node = member(number);
		CHECK(strcmp(member_ids(members[number].bound), "1 3 5 2 9") == 0);
		ended(node);
	}
}

/* Starts a node as go-dqlite does when the program handles the connections. */
static dqlite_node *proxied(const char *bind_address)
{
	dqlite_node *node = created(1, "1", directory);
	CHECK(dqlite_node_set_connect_func(node, connect_by_name, members) == 0);
	CHECK(dqlite_node_set_bind_address(node, bind_address) == 0);
	CHECK(dqlite_node_start(node) == 0);
	CHECK(await_leader(bind_address) == 1);
	return node;
}

static void a_generated_socket_outlives_a_proxied_node(void)
{
	struct sockaddr_un generated = {.sun_family = AF_UNIX};
	socklen_t length = sizeof generated;
	int fd = socket(AF_UNIX, SOCK_STREAM, 0);
	CHECK(bind(fd, (struct sockaddr *)&generated, sizeof(sa_family_t)) == 0);
	CHECK(getsockname(fd, (struct sockaddr *)&generated, &length) == 0);
	close(fd);
	char *name = generated.sun_path, byte;
	name[0] = '@';
	/* The second node takes the socket over. */
	for (int round = 0; round < 2; round++) {
		ended(proxied(name));
		/* More connections than a backlog holds. */
		for (int number = 0; number < 4200; number++) {
			CHECK((fd = reach(name)) >= 0 && recv(fd, &byte, 1, 0) == 0);
			close(fd);
		}
	}
}

/* go-dqlite binds such a name itself before it starts the next node. */
static void a_chosen_socket_is_closed_with_a_proxied_node(void)
{
	char name[64];
	snprintf(name, sizeof name, "@ferrolite-proxied-%d", (int)getpid());
	ended(proxied(name));
	CHECK(reach(name) == -1);
}

static void *stop_node(void *node)
{
	CHECK(dqlite_node_stop(node) == 0);
	CHECK(under_way == 0);
	return NULL;
}

static void stop_waits_for_the_connect_function(void)
{
	dqlite_node *node = member(0);
	pthread_t thread;
	CHECK(await_leader(members[0].bound) == 1);
	is_blocked = 1;
	administrate(members[0].bound, ADD, 2, members[1].name, 0);
	/* A member that gets the log is connected to; that it never answers is its own business. */
	int fd = client(members[0].bound);
	uint64_t request[] = {2 | (uint64_t)ASSIGN << 32, 2, DQLITE_STANDBY};
	CHECK(send_all(fd, request, sizeof request) == 0);
	while (calls == 0) {
		usleep(1000);
	}
	CHECK(pthread_create(&thread, NULL, stop_node, node) == 0);
	do {
		usleep(1000);
		CHECK(dqlite_node_enable_disk_mode(node) == DQLITE_MISUSE);
	} while (!says(node, "another thread"));
	is_blocked = 0;
	CHECK(pthread_join(thread, NULL) == 0);
	int after = calls;
	dqlite_node_destroy(node);
	CHECK(calls == after);
	close(fd);
}

const struct test cluster_tests[] = {
	TEST(names_are_connected_by_the_program),
	TEST(a_leader_gives_up_its_own_vote),
	TEST(members_are_listed_in_join_order),
	TEST(a_generated_socket_outlives_a_proxied_node),
	TEST(a_chosen_socket_is_closed_with_a_proxied_node),
	TEST(stop_waits_for_the_connect_function),
	{NULL, NULL},
};
