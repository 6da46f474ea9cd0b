/* What the tests of the contract share. */
#ifndef CONTRACT_H
#define CONTRACT_H

#define _GNU_SOURCE
#include "client.h"

#include <dqlite.h>
#include <limits.h>

#define CHECK(condition)                                                                                      \
	do {                                                                                                  \
		if (!(condition)) {                                                                           \
			fprintf(stderr, "%s:%d: not so: %s\n", __FILE__, __LINE__, #condition);               \
			_exit(1);                                                                             \
		}                                                                                             \
	} while (0)

#define FOUNDER 0x2dc171858c3155beULL

struct test {
	const char *name;
	void (*run)(void);
};
#define TEST(name) {#name, name}

/* Those of each file. The last one has no name. */
extern const struct test node_tests[], host_tests[], cluster_tests[], recovery_tests[], servers_tests[], careless_tests[];

/* The empty directory that a test gets. */
extern char directory[PATH_MAX];

/* A directory of its own for a node. */
const char *place(const char *name);
int entries(const char *path);
dqlite_node *created(dqlite_node_id id, const char *address, const char *path);
/* A node that listens on a name that the system chooses. */
dqlite_node *started(dqlite_node_id id, const char *address, const char *path);
void ended(dqlite_node *node);
/* Whether the node's last message has this in it. */
int says(dqlite_node *node, const char *part);
/* The IDs of the members, in the order in which a node lists them and separated by spaces. */
const char *member_ids(const char *address);
/* Sends ADD with an address, ASSIGN with a role, or REMOVE, which must succeed. */
void administrate(const char *leader, int type, uint64_t id, const char *address, uint64_t role);

/* Addresses are names, which only the connect function knows the meaning of. */
struct member {
	const char *name;
	_Atomic(const char *) bound;
};
extern struct member members[3];
int connect_by_name(void *argument, const char *address, int *fd);
/* Starts one of them; its number is one higher. */
dqlite_node *member(int number);

#endif
