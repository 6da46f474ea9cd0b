/* dqlite's C interface, implemented by Ferrolite: a replicated SQLite node embedded in a C program.
 *
 *     create, then settings, then set_bind_address, then start … stop, destroy
 *
 * A stopped node cannot be restarted; create another on the same directory. Clients connect to a node's bind address
 * and use dqlite's wire protocol.
 *
 * Functions that return an int return 0 on success and one of the codes below on failure; dqlite_node_errmsg gives
 * details. They can be called from any thread and in any order. An invalid call, including one on a destroyed node,
 * returns DQLITE_MISUSE. Strings are NUL-terminated and are copied. The caller must ensure that pointers to strings,
 * arrays and output parameters are valid.
 *
 * The library logs nothing unless FERROLITE_LOG is set to error, warn, info, debug or trace. LIBDQLITE_TRACE selects
 * debug. */
#ifndef DQLITE_H
#define DQLITE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Programs written for dqlite may rely on this header to include SQLite's. This header does not need it. */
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
	DQLITE_ERROR = 1,  /* the operation failed */
	DQLITE_MISUSE = 2, /* invalid argument or state */
	DQLITE_NOMEM = 3
};

/* Result codes in addition to SQLite's: the node is not the leader; and the node lost leadership before the outcome
 * of the statement was known. */
#ifndef SQLITE_IOERR_NOT_LEADER
#define SQLITE_IOERR_NOT_LEADER (10 | (40 << 8))
#endif
#ifndef SQLITE_IOERR_LEADERSHIP_LOST
#define SQLITE_IOERR_LEADERSHIP_LOST (10 | (41 << 8))
#endif

/* The version of dqlite whose interface this library implements: major * 10000 + minor * 100 + release. */
int dqlite_version_number(void);
extern const char *dqlite_version_string;

typedef struct dqlite_node dqlite_node;
typedef unsigned long long dqlite_node_id;

/* Creates a node that runs in this process once it is started. `id` must be unique and not 0. `address` is the name
 * by which the other members know the node; it need not be resolvable. The node stores its files in the subdirectory
 * `ferrolite` of `data_dir`, which must exist. Nothing is read, locked or written before the node is started.
 *
 * A node with the id 1 or 0x2dc171858c3155be bootstraps a cluster if its directory is empty. Any other node waits to
 * be added to one.
 *
 * If `n` is not NULL, `*n` is set even on failure, so that dqlite_node_errmsg can report the error. Always destroy
 * the node. */
int dqlite_node_create(dqlite_node_id id, const char *address, const char *data_dir, dqlite_node **n);

/* Frees a node and all strings obtained from it. A running node is stopped first. */
void dqlite_node_destroy(dqlite_node *n);

/* Sets the bind address: `IP:PORT`, `[IP]:PORT`, or `IP` for port 8080. With port 0 the system chooses a port.
 * `@NAME` is an abstract Unix socket, and `@` is one whose name the system chooses; these accept connections only
 * from this process. The last call takes effect. A node without a bind address listens on its own address. */
int dqlite_node_set_bind_address(dqlite_node *n, const char *address);

/* Returns the bind address, including the port or name that the system chose, or NULL if there is none yet. */
const char *dqlite_node_get_bind_address(dqlite_node *n);

/* Sets the callback for connecting to other members. `f` receives `arg` and a member's address. On success it
 * returns 0 and stores a connected stream socket, which the node then owns; on failure it returns nonzero. It may
 * block, and is called from several of the node's threads, with all signals blocked. dqlite_node_stop and
 * dqlite_node_destroy wait for calls in progress, so `f` should return promptly and must not wait for those
 * functions. Without a callback, the node connects to the members' addresses by TCP. */
int dqlite_node_set_connect_func(dqlite_node *n, int (*f)(void *arg, const char *address, int *fd), void *arg);

/* Sets the one-way network latency between nodes, from 1 ms to one hour. An election starts after 15 to 30 times
 * this latency without a leader. */
int dqlite_node_set_network_latency(dqlite_node *n, unsigned long long nanoseconds);
int dqlite_node_set_network_latency_ms(dqlite_node *n, unsigned milliseconds);

/* Sets the failure domain, a number shared by nodes that may fail together. Clients can query it. */
int dqlite_node_set_failure_domain(dqlite_node *n, unsigned long long code);

/* Sets how long a writer waits for the write lock. */
int dqlite_node_set_busy_timeout(dqlite_node *n, unsigned msecs);

/* These settings are validated but have no effect. Ferrolite manages its own log retention, threads and block size,
 * and always stores databases in files. */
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

/* Enables role management. While it is the leader, the node maintains the target numbers of voters (default 3) and
 * standbys (default 3). It assigns roles to members that leave their role to the cluster, such as servers (see
 * below), and replaces failed voters. Nodes that a client has added get their roles from clients. Role management is
 * off by default, because programs that use go-dqlite's `app` package manage roles themselves. */
int dqlite_node_enable_role_management(dqlite_node *n);
int dqlite_node_set_target_voters(dqlite_node *n, int voters);
int dqlite_node_set_target_standbys(dqlite_node *n, int standbys);

/* Starts the node and returns when it is listening. If it is the only voter, it is the leader by then. Other nodes
 * may have no leader yet. A running node holds a lock on the file `dqlite-lock` in its data directory. */
int dqlite_node_start(dqlite_node *n);

/* Transfers leadership to another voter, if this node is the leader. Call it before stopping the node. */
int dqlite_node_handover(dqlite_node *n);

/* Stops the node. Its threads, sockets and memory are released on return; its files remain.
 *
 * There is one exception, for programs that forward connections to the node, as go-dqlite does. If the node has a
 * connect callback, and the program has passed a bind address in the form that Linux generates (`@` and five
 * hexadecimal digits), that socket stays open and closes each connection. Another node can still bind to it. */
int dqlite_node_stop(dqlite_node *n);

/* Returns the last error message, or the reason why a running node has halted, or an empty string. The string is
 * valid until the node is destroyed. */
const char *dqlite_node_errmsg(dqlite_node *n);

/* Returns a random id for a new node. */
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
	uint64_t size;    /* sizeof(dqlite_node_info_ext); further fields of a longer structure must be zero */
	uint64_t id;
	uint64_t address; /* (uint64_t)(uintptr_t)text */
	uint64_t dqlite_role;
};
typedef struct dqlite_node_info_ext dqlite_node_info_ext;

/* Recovers from a permanent loss of quorum: the data in this node's directory becomes a new cluster with these
 * members. Call it between create and start, only on the node for which dqlite_node_describe_last_entry reports the
 * highest term and, within that term, the highest index. Then copy its directory to the other members, or start them
 * with empty directories. All entries in its log then count as committed. In an empty directory it bootstraps a
 * cluster. The members are listed in the given order. The first form makes all members voters. */
int dqlite_node_recover(dqlite_node *n, dqlite_node_info infos[], int n_info);
int dqlite_node_recover_ext(dqlite_node *n, dqlite_node_info_ext infos[], int n_info);

/* Returns the index and term of the last log entry of a node that is not running. Both are 0 if the log is empty. */
int dqlite_node_describe_last_entry(dqlite_node *n, uint64_t *last_entry_index, uint64_t *last_entry_term);

/* A server is a self-managing node. It bootstraps or joins its cluster, stores its identity in the file
 * `server-info` in its directory, and assigns roles while it is the leader. dqlite marks these functions as
 * experimental. They return 0 on success and nonzero on failure; the reason is logged (see FERROLITE_LOG).
 *
 *     create, then set_address and auto_bootstrap or auto_join, then start … handover, stop, destroy */
typedef struct dqlite_server dqlite_server;
typedef int (*dqlite_connect_func)(void *arg, const char *addr, int *fd);

/* `path` must be an existing directory. */
int dqlite_server_create(const char *path, dqlite_server **server);

/* Settings for a new server, ignored if it has already been a member: its advertised address, where port 0 lets the
 * system choose; whether it bootstraps the cluster, which one server must do; and the addresses of members that it
 * contacts by TCP to join. */
int dqlite_server_set_address(dqlite_server *server, const char *address);
int dqlite_server_set_auto_bootstrap(dqlite_server *server, bool on);
int dqlite_server_set_auto_join(dqlite_server *server, const char *const *addrs, unsigned n);

/* Same as the corresponding node functions. */
int dqlite_server_set_bind_address(dqlite_server *server, const char *addr);
int dqlite_server_set_connect_func(dqlite_server *server, dqlite_connect_func f, void *arg);

/* Starts the server. A new server is a member when this returns; the call fails if it cannot join a cluster within
 * 30 seconds. A stopped server can be configured and started again. */
int dqlite_server_start(dqlite_server *server);

/* Returns the server's id, or 0 if it has not been started. */
dqlite_node_id dqlite_server_get_id(dqlite_server *server);

/* Same as the corresponding node functions. */
int dqlite_server_handover(dqlite_server *server);
int dqlite_server_stop(dqlite_server *server);
void dqlite_server_destroy(dqlite_server *server);

#ifdef __cplusplus
}
#endif

#endif /* DQLITE_H */
