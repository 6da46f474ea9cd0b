/* Ferrolite behind the interface of dqlite: a replicated SQLite node inside of a C program.
 *
 *     create, then settings, then set_bind_address, then start … stop, destroy
 *
 * A node that was stopped is not started again: create another on the same directory. Clients talk to a node over its bind
 * address, in dqlite's wire protocol.
 *
 * Functions that return an int return 0 when they have done what they say, and else one of the codes below; dqlite_node_errmsg
 * says more. They may be called from any thread and in any order: what makes no sense is refused with DQLITE_MISUSE, also a node
 * that was destroyed. Texts end with a NUL, and are copied. What no library can check is up to the caller: that a pointer to a text,
 * an array or a place for a result leads to one.
 *
 * The library is silent unless FERROLITE_LOG is set: to error, warn, info, debug or trace. LIBDQLITE_TRACE means debug.
 */
#ifndef DQLITE_H
#define DQLITE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Programs written for dqlite may rely on getting SQLite's header with this one. Nothing here needs it. */
#if defined(__has_include)
#if __has_include(<sqlite3.h>)
#include <sqlite3.h>
#endif
#endif

#ifdef __cplusplus
extern "C" {
#endif

/* Return codes. */
enum {
	DQLITE_OK = 0,
	DQLITE_ERROR = 1,  /* it failed */
	DQLITE_MISUSE = 2, /* an argument, or the moment, is wrong */
	DQLITE_NOMEM = 3
};

/* What a statement's answer may have as its code, beyond those of SQLite: this node does not lead; and it stopped leading before it
 * was certain whether the statement takes effect. */
#ifndef SQLITE_IOERR_NOT_LEADER
#define SQLITE_IOERR_NOT_LEADER (10 | (40 << 8))
#endif
#ifndef SQLITE_IOERR_LEADERSHIP_LOST
#define SQLITE_IOERR_LEADERSHIP_LOST (10 | (41 << 8))
#endif

/* The version of dqlite whose interface this is: major * 10000 + minor * 100 + release. */
int dqlite_version_number(void);
extern const char *dqlite_version_string;

typedef struct dqlite_node dqlite_node;
typedef unsigned long long dqlite_node_id;

/* Makes a node that runs in this process once it is started. It has its own number, not 0, and an address: the name under which the
 * other members know it, which nobody has to be able to resolve. Its files go into the folder `ferrolite` of `data_dir`, which must
 * exist; nothing is read, locked or written before the node is started.
 *
 * A node with the number 1 or 0x2dc171858c3155be founds a cluster if its directory is empty. Any other waits to be added to one.
 *
 * `*n` is set in any case where `n` is not NULL, so that dqlite_node_errmsg can tell what is wrong; destroy it in any case. */
int dqlite_node_create(dqlite_node_id id, const char *address, const char *data_dir, dqlite_node **n);

/* Frees a node and all texts that came from it. One that still runs is stopped first. */
void dqlite_node_destroy(dqlite_node *n);

/* Where the node listens: `IP:PORT`, `[IP]:PORT`, or `IP` with port 8080; port 0 lets the system choose one. `@NAME` is an abstract
 * Unix socket, and `@` one whose name the system chooses; there only this process is let in. The last call counts. A node without a
 * bind address listens on its address. */
int dqlite_node_set_bind_address(dqlite_node *n, const char *address);

/* The bind address with the port or name that the system has chosen, or NULL if there is none yet. */
const char *dqlite_node_get_bind_address(dqlite_node *n);

/* How the node reaches other members: `f` is given `arg` and the address of one, and returns 0 and a connected stream socket, which
 * the node then owns, or anything else. It may block, and is called from several threads of the node's, in which all signals are
 * blocked. When dqlite_node_stop or dqlite_node_destroy returns, no call is under way; so `f` should end in time, and must not
 * wait for them. Without it, nodes are reached at their addresses by TCP. */
int dqlite_node_set_connect_func(dqlite_node *n, int (*f)(void *arg, const char *address, int *fd), void *arg);

/* The time that a message takes between two nodes, from 1 ms to an hour. Without a leader for 15 to 30 times as long, another is
 * elected. */
int dqlite_node_set_network_latency(dqlite_node *n, unsigned long long nanoseconds);
int dqlite_node_set_network_latency_ms(dqlite_node *n, unsigned milliseconds);

/* A number that nodes share which may fail together. Clients can ask for it. */
int dqlite_node_set_failure_domain(dqlite_node *n, unsigned long long code);

/* How long a writer waits for its turn. */
int dqlite_node_set_busy_timeout(dqlite_node *n, unsigned msecs);

/* These are checked, and change nothing: Ferrolite decides by itself how much of its log it keeps, writes databases to files always,
 * and works with its own threads and blocks. */
enum {
	DQLITE_SNAPSHOT_TRAILING_STATIC = 0,
	DQLITE_SNAPSHOT_TRAILING_DYNAMIC = 1
};
int dqlite_node_set_snapshot_params(dqlite_node *n, unsigned snapshot_threshold, unsigned snapshot_trailing);
int dqlite_node_set_snapshot_params_v2(dqlite_node *n, unsigned snapshot_threshold, unsigned snapshot_trailing,
				       int trailing_strategy);
int dqlite_node_set_snapshot_compression(dqlite_node *n, bool enabled);
int dqlite_node_set_block_size(dqlite_node *n, size_t size);
int dqlite_node_set_pool_thread_count(dqlite_node *n, unsigned thread_count);
int dqlite_node_set_auto_recovery(dqlite_node *n, bool enabled);
int dqlite_node_enable_disk_mode(dqlite_node *n);

/* Has the node, when it leads, keep so many voters (3) and standbys (3): it gives members their roles that leave them to the cluster,
 * such as servers (below), and replaces voters that are gone. Nodes that a client has added get their roles from clients. All of it is off
 * unless it is enabled: programs that use go-dqlite's package `app` do it themselves. */
int dqlite_node_enable_role_management(dqlite_node *n);
int dqlite_node_set_target_voters(dqlite_node *n, int voters);
int dqlite_node_set_target_standbys(dqlite_node *n, int standbys);

/* Starts the node, and returns when it listens. If it has a vote and no other does, it leads by then; others may have no leader for a while
 * yet. */
int dqlite_node_start(dqlite_node *n);

/* Has another voter lead, if this node does: for a node that is about to stop. */
int dqlite_node_handover(dqlite_node *n);

/* Stops the node. Its threads, sockets and memory are freed on return; its files stay. */
int dqlite_node_stop(dqlite_node *n);

/* What went wrong last, or why a node that runs has given up; empty if nothing has. The text lives until the node is destroyed. */
const char *dqlite_node_errmsg(dqlite_node *n);

/* A random number for a new node. */
dqlite_node_id dqlite_generate_node_id(const char *address);

/* Roles of members. */
enum {
	DQLITE_VOTER = 0,
	DQLITE_STANDBY = 1,
	DQLITE_SPARE = 2
};

struct dqlite_node_info {
	dqlite_node_id id;
	const char *address;
};
typedef struct dqlite_node_info dqlite_node_info;

struct dqlite_node_info_ext {
	uint64_t size;    /* sizeof(dqlite_node_info_ext) */
	uint64_t id;
	uint64_t address; /* (uint64_t)(uintptr_t)text */
	uint64_t dqlite_role;
};
typedef struct dqlite_node_info_ext dqlite_node_info_ext;

/* When a majority of the members is gone for good: what the directory of this node has goes on as a new cluster of these members.
 * Call it between create and start, on the one node whose dqlite_node_describe_last_entry says the highest term, and among those
 * the highest index; then copy its directory to the other members, or let them start with an empty one. All that its log holds counts
 * as committed then. In an empty directory it founds a cluster. The first form makes all of them voters. */
int dqlite_node_recover(dqlite_node *n, dqlite_node_info infos[], int n_info);
int dqlite_node_recover_ext(dqlite_node *n, dqlite_node_info_ext infos[], int n_info);

/* The index and the term of the last entry in the log of a node that does not run; both are 0 if there is none. */
int dqlite_node_describe_last_entry(dqlite_node *n, uint64_t *last_entry_index, uint64_t *last_entry_term);

/* A server is a node that looks after itself: it founds its cluster or joins it, keeps who it is in the file `server-info` of its
 * directory, and gives members their roles when it leads. dqlite calls these functions experimental. They return 0, or anything else if
 * they fail; why is in the log (FERROLITE_LOG).
 *
 *     create, then set_address and auto_bootstrap or auto_join, then start … handover, stop, destroy */
typedef struct dqlite_server dqlite_server;
typedef int (*dqlite_connect_func)(void *arg, const char *addr, int *fd);

/* `path` is a directory that exists. */
int dqlite_server_create(const char *path, dqlite_server **server);

/* What a new server needs, and what has no effect on one that was a member already: the address by which others reach it, where port 0
 * lets the system choose one; whether it founds the cluster, which one server has to; and the addresses of members, which are asked by
 * TCP to take it in. */
int dqlite_server_set_address(dqlite_server *server, const char *address);
int dqlite_server_set_auto_bootstrap(dqlite_server *server, bool on);
int dqlite_server_set_auto_join(dqlite_server *server, const char *const *addrs, unsigned n);

/* As for a node. */
int dqlite_server_set_bind_address(dqlite_server *server, const char *addr);
int dqlite_server_set_connect_func(dqlite_server *server, dqlite_connect_func f, void *arg);

/* Starts the server. A new one is a member when this returns, and has failed if no cluster takes it in within half a minute. */
int dqlite_server_start(dqlite_server *server);

/* The server's number, or 0 if it was not started. */
dqlite_node_id dqlite_server_get_id(dqlite_server *server);

/* As for a node. */
int dqlite_server_handover(dqlite_server *server);
int dqlite_server_stop(dqlite_server *server);
void dqlite_server_destroy(dqlite_server *server);

#ifdef __cplusplus
}
#endif

#endif /* DQLITE_H */
