/* As much of a client of dqlite's wire protocol as the tests need. A message's words are little-endian. */
#ifndef CLIENT_H
#define CLIENT_H

#include <arpa/inet.h>
#include <endian.h>
#include <errno.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

enum { LEADER = 0, OPEN = 3, PREPARE = 4, EXEC = 5, QUERY = 6, EXEC_SQL = 8, QUERY_SQL = 9 };
enum { CONNECT = 11, ADD = 12, ASSIGN = 13, REMOVE = 14, CLUSTER = 16, DESCRIBE = 18 };
enum { FAILURE = 0, ANSWER_LEADER = 1, NODES = 3, DATABASE = 4, STATEMENT = 5, RESULT = 6, ROWS = 7, EMPTY = 8, METADATA = 10, CLOSED = -1 };

struct message {
	uint64_t words[512];
	size_t count;
};

static inline void put_word(struct message *message, uint64_t word)
{
	message->words[message->count++] = htole64(word);
}

static inline void put_text(struct message *message, const char *text)
{
	size_t words = strlen(text) / 8 + 1;
	memset(&message->words[message->count], 0, words * 8);
	strcpy((char *)&message->words[message->count], text);
	message->count += words;
}

/* A connection to `@NAME` or `IP:PORT`, or -1. */
static inline int reach(const char *address)
{
	struct sockaddr_un local = {.sun_family = AF_UNIX};
	struct sockaddr_in remote = {.sin_family = AF_INET};
	const struct sockaddr *to = (const struct sockaddr *)&local;
	socklen_t length = offsetof(struct sockaddr_un, sun_path) + strlen(address);
	if (address[0] == '@') {
		memcpy(local.sun_path + 1, address + 1, strlen(address + 1));
	} else {
		char host[64];
		const char *colon = strrchr(address, ':');
		if (colon == NULL) {
			return -1;
		}
		snprintf(host, sizeof host, "%.*s", (int)(colon - address), address);
		remote.sin_port = htons((uint16_t)atoi(colon + 1));
		inet_pton(AF_INET, host, &remote.sin_addr);
		to = (const struct sockaddr *)&remote;
		length = sizeof remote;
	}
	int fd = socket(to->sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (fd >= 0 && connect(fd, to, length) != 0) {
		close(fd);
		return -1;
	}
	return fd;
}

static inline int send_all(int fd, const void *bytes, size_t length)
{
	return send(fd, bytes, length, MSG_NOSIGNAL) == (ssize_t)length ? 0 : -1;
}

static inline int read_all(int fd, void *bytes, size_t length)
{
	return length == 0 || recv(fd, bytes, length, MSG_WAITALL) == (ssize_t)length ? 0 : -1;
}

/* A client's connection to a node, or -1. */
static inline int client(const char *address)
{
	uint64_t version = htole64(1);
	int fd = reach(address);
	if (fd >= 0 && send_all(fd, &version, sizeof version) != 0) {
		close(fd);
		return -1;
	}
	return fd;
}

/* Sends a request, and puts the answer into its place. Returns the answer's type, or CLOSED. */
static inline int ask(int fd, int type, struct message *message)
{
	uint64_t header = htole64(message->count | (uint64_t)type << 32);
	if (send_all(fd, &header, sizeof header) != 0 || send_all(fd, message->words, message->count * 8) != 0 ||
	    read_all(fd, &header, sizeof header) != 0) {
		return CLOSED;
	}
	header = le64toh(header);
	message->count = (uint32_t)header;
	if (message->count > 512 || read_all(fd, message->words, message->count * 8) != 0) {
		return CLOSED;
	}
	return (int)(header >> 32 & 0xff);
}

/* The number of the leader that a node knows, or 0. */
static inline uint64_t leader_of(const char *address)
{
	struct message message = {.count = 0};
	int fd = client(address);
	if (fd < 0) {
		return 0;
	}
	put_word(&message, 0);
	int type = ask(fd, LEADER, &message);
	close(fd);
	return type == ANSWER_LEADER ? le64toh(message.words[0]) : 0;
}

/* Waits until a node knows a leader. How long that may take is the business of who runs the tests. */
static inline uint64_t await_leader(const char *address)
{
	uint64_t leader;
	while ((leader = leader_of(address)) == 0) {
		usleep(2000);
	}
	return leader;
}

/* A connection to the database `test`, or -1. */
static inline int session(const char *address)
{
	struct message message = {.count = 0};
	int fd = client(address);
	put_text(&message, "test");
	put_word(&message, 0);
	put_text(&message, "");
	if (fd >= 0 && ask(fd, OPEN, &message) != DATABASE) {
		close(fd);
		return -1;
	}
	return fd;
}

/* Runs a statement without rows. Returns 0, or the code of the failure. */
static inline uint64_t execute(int fd, const char *sql)
{
	struct message message = {.count = 0};
	put_word(&message, 0);
	put_text(&message, sql);
	int type = ask(fd, EXEC_SQL, &message);
	return type == RESULT ? 0 : type == FAILURE ? le64toh(message.words[0]) : (uint64_t)-1;
}

/* The integer that a query gives, whose column has a short name; or -1. */
static inline int64_t query(int fd, const char *sql)
{
	struct message message = {.count = 0};
	put_word(&message, 0);
	put_text(&message, sql);
	/* How many columns, a name, types, a value. */
	return ask(fd, QUERY_SQL, &message) == ROWS && message.count >= 4 ? (int64_t)le64toh(message.words[3]) : -1;
}

#endif
