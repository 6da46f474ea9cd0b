/* Runs SQL on a node, restarts the node, and checks the data. Works with any C library and byte order.
 *
 *     node DIRECTORY */
#include "../c/client.h"

#include <dqlite.h>

static dqlite_node *node;

static void require(bool holds, const char *what)
{
	if (!holds) {
		fprintf(stderr, "%s failed: %s\n", what, dqlite_node_errmsg(node));
		exit(1);
	}
}

/* Starts the node, and returns a connection to its database. */
static int start(const char *directory)
{
	require(dqlite_node_create(1, "1", directory, &node) == 0, "create");
	require(dqlite_node_set_bind_address(node, "@") == 0, "bind");
	require(dqlite_node_start(node) == 0, "start");
	const char *address = dqlite_node_get_bind_address(node);
	require(await_leader(address) == 1, "election");
	int fd = session(address);
	require(fd >= 0, "open");
	return fd;
}

static void stop(int fd)
{
	close(fd);
	require(dqlite_node_stop(node) == 0, "stop");
	dqlite_node_destroy(node);
}

int main(int argc, char **argv)
{
	require(argc == 2, "reading the arguments");
	int fd = start(argv[1]);
	require(execute(fd, "CREATE TABLE t(n, padding)") == 0, "CREATE TABLE");
	require(execute(fd, "CREATE INDEX t_padding ON t(padding)") == 0, "CREATE INDEX");
	/* The index splits many pages, which an unpatched engine does incorrectly on a big-endian machine. */
	require(execute(fd, "INSERT INTO t SELECT value, printf('%0400d', value * 37 % 301) FROM generate_series(1, 300)") == 0,
		"INSERT");
	stop(fd);

	fd = start(argv[1]);
	require(query(fd, "SELECT sum(n) AS n FROM t INDEXED BY t_padding WHERE padding > ''") == 45150, "SELECT");
	stop(fd);
	return 0;
}
