/* Servers, which look after themselves. */
#include "contract.h"

#include <stdatomic.h>

/* The address that a server has noted, with the port that the system has chosen. */
static void noted_address(const char *path, char address[64])
{
	char name[PATH_MAX + 64];
	snprintf(name, sizeof name, "%s/server-info", path);
	FILE *info = fopen(name, "r");
	CHECK(info != NULL && fscanf(info, "v1 %63s", address) == 1);
	fclose(info);
}

static dqlite_server *server(const char *path, const char *member)
{
	dqlite_server *server;
	CHECK(dqlite_server_create(path, &server) == 0);
	CHECK(dqlite_server_get_id(server) == 0);
	CHECK(dqlite_server_stop(server) != 0);
	CHECK(dqlite_server_set_address(server, "127.0.0.1:0") == 0);
	CHECK(dqlite_server_set_auto_bootstrap(server, member == NULL) == 0);
	CHECK(dqlite_server_set_auto_join(server, &member, member != NULL) == 0);
	CHECK(dqlite_server_start(server) == 0);
	CHECK(dqlite_server_get_id(server) != 0);
	CHECK(dqlite_server_set_address(server, "127.0.0.1:0") != 0);
	return server;
}

/* Whether a server knows three members, all of them with a vote. */
static int has_three_voters(const char *address)
{
	struct message message = {.count = 0};
	int fd = client(address);
	put_word(&message, 1);
	CHECK(ask(fd, CLUSTER, &message) == NODES);
	close(fd);
	return message.words[0] == 3 && message.words[4] + message.words[8] + message.words[12] == 0;
}

static void servers_make_a_cluster(void)
{
	char first[64], second[64];
	dqlite_server *servers[3];
	servers[0] = server(place("1"), NULL);
	noted_address(place("1"), first);
	servers[1] = server(place("2"), first);
	noted_address(place("2"), second);
	servers[2] = server(place("3"), second);
	CHECK(dqlite_server_get_id(servers[0]) == FOUNDER);
	while (!has_three_voters(second)) {
		usleep(2000);
	}
	/* So one may leave. On a busy machine it may be elected again. */
	while (dqlite_server_handover(servers[0]) != 0 || await_leader(second) == FOUNDER) {
		usleep(2000);
	}
	CHECK(dqlite_server_stop(servers[0]) == 0);
	dqlite_server_destroy(servers[0]);
	CHECK(await_leader(second) != 0);

	/* It comes back as who it was, whatever it is told. */
	CHECK(dqlite_server_create(place("1"), &servers[0]) == 0);
	CHECK(dqlite_server_set_address(servers[0], "127.0.0.1:1") == 0);
	CHECK(dqlite_server_start(servers[0]) == 0);
	CHECK(dqlite_server_get_id(servers[0]) == FOUNDER);
	CHECK(await_leader(first) != 0);
	for (int number = 0; number < 3; number++) {
		CHECK(dqlite_server_stop(servers[number]) == 0);
		dqlite_server_destroy(servers[number]);
	}
}

static atomic_int connections;

static int refuse_to_connect(void *argument, const char *address, int *fd)
{
	(void)fd;
	CHECK(argument == &connections && strcmp(address, "the second") == 0);
	connections++;
	return 16;
}

static void servers_listen_and_connect_as_they_are_told(void)
{
	char name[64];
	snprintf(name, sizeof name, "@ferrolite-server-%d", (int)getpid());
	dqlite_server *server;
	CHECK(dqlite_server_create(directory, &server) == 0);
	CHECK(dqlite_server_set_address(server, "the first") == 0);
	CHECK(dqlite_server_set_auto_bootstrap(server, true) == 0);
	CHECK(dqlite_server_set_bind_address(server, name) == 0);
	CHECK(dqlite_server_set_connect_func(server, refuse_to_connect, &connections) == 0);
	CHECK(dqlite_server_start(server) == 0);
	CHECK(await_leader(name) == FOUNDER);
	CHECK(connections == 0);
	/* It connects to a member that is to have the log, and goes on without it. */
	struct message message = {.count = 0};
	int fd = client(name);
	put_word(&message, 2);
	put_text(&message, "the second");
	CHECK(ask(fd, ADD, &message) == EMPTY);
	uint64_t request[] = {2 | (uint64_t)ASSIGN << 32, 2, DQLITE_STANDBY};
	CHECK(send_all(fd, request, sizeof request) == 0);
	while (connections == 0) {
		usleep(1000);
	}
	close(fd);
	CHECK(await_leader(name) == FOUNDER);
	CHECK(dqlite_server_stop(server) == 0);
	/* The callback is used again after a restart. */
	connections = 0;
	CHECK(dqlite_server_start(server) == 0);
	while (connections == 0) {
		usleep(1000);
	}
	CHECK(dqlite_server_stop(server) == 0);
	dqlite_server_destroy(server);
}

static void a_server_restarts(void)
{
	char address[64];
	dqlite_server *own = server(directory, NULL);
	noted_address(directory, address);
	int fd = session(address);
	CHECK(execute(fd, "CREATE TABLE t(n)") == 0);
	close(fd);
	for (int round = 1; round <= 2; round++) {
		CHECK(dqlite_server_stop(own) == 0);
		CHECK(dqlite_server_stop(own) != 0 && dqlite_server_handover(own) != 0);
		CHECK(dqlite_server_get_id(own) == FOUNDER);
		CHECK(dqlite_server_set_auto_bootstrap(own, false) == 0);
		CHECK(dqlite_server_start(own) == 0);
		CHECK(dqlite_server_start(own) != 0);
		CHECK(await_leader(address) == FOUNDER);
		fd = session(address);
		CHECK(execute(fd, "INSERT INTO t VALUES (1)") == 0);
		CHECK(query(fd, "SELECT sum(n) AS n FROM t") == round);
		close(fd);
	}
	dqlite_server_destroy(own);
}

static void servers_check_what_they_are_told(void)
{
	dqlite_server *server = NULL;
	const char *nothing = NULL;
	CHECK(dqlite_server_create(directory, NULL) != 0);
	CHECK(dqlite_server_create(NULL, &server) != 0 && server == NULL);
	CHECK(dqlite_server_start(NULL) != 0 && dqlite_server_get_id(NULL) == 0);
	dqlite_server_destroy(NULL);
	CHECK(dqlite_server_create(directory, &server) == 0);
	CHECK(dqlite_server_start(server) != 0);
	CHECK(dqlite_server_set_address(server, NULL) != 0);
	CHECK(dqlite_server_set_auto_join(server, &nothing, 1) != 0);
	CHECK(dqlite_server_handover(server) != 0);
	/* It may found a cluster, or join one. */
	const char *member = "127.0.0.1:1";
	CHECK(dqlite_server_set_address(server, "127.0.0.1:0") == 0);
	CHECK(dqlite_server_set_auto_bootstrap(server, true) == 0);
	CHECK(dqlite_server_set_auto_join(server, &member, 1) == 0);
	CHECK(dqlite_server_start(server) != 0);
	CHECK(dqlite_server_set_auto_join(server, NULL, 0) == 0);
	CHECK(dqlite_server_start(server) == 0);
	CHECK(dqlite_server_start(server) != 0);
	dqlite_server_destroy(server);
	CHECK(dqlite_server_start(server) != 0);
}

const struct test servers_tests[] = {
	TEST(servers_make_a_cluster),
	TEST(servers_listen_and_connect_as_they_are_told),
	TEST(a_server_restarts),
	TEST(servers_check_what_they_are_told),
	{NULL, NULL},
};
