/* What most tests need. */
#include "contract.h"

#include <dirent.h>
#include <sys/stat.h>

char directory[PATH_MAX];

const char *place(const char *name)
{
	static _Thread_local char path[8][PATH_MAX + 32];
	static _Thread_local int next;
	char *own = path[next++ % 8];
	snprintf(own, sizeof path[0], "%s/%s", directory, name);
	CHECK(mkdir(own, 0700) == 0 || errno == EEXIST);
	return own;
}

int entries(const char *path)
{
	int count = 0;
	DIR *open = opendir(path);
	CHECK(open != NULL);
	while (readdir(open) != NULL) {
		count++;
	}
	closedir(open);
	return count - 2;
}

dqlite_node *created(dqlite_node_id id, const char *address, const char *path)
{
	dqlite_node *node = NULL;
	CHECK(dqlite_node_create(id, address, path, &node) == 0);
	CHECK(node != NULL);
	return node;
}

dqlite_node *started(dqlite_node_id id, const char *address, const char *path)
{
	dqlite_node *node = created(id, address, path);
	CHECK(dqlite_node_set_bind_address(node, "@") == 0);
	CHECK(dqlite_node_start(node) == 0);
	return node;
}

void ended(dqlite_node *node)
{
	CHECK(dqlite_node_stop(node) == 0);
	dqlite_node_destroy(node);
}

int says(dqlite_node *node, const char *part)
{
	return strstr(dqlite_node_errmsg(node), part) != NULL;
}

const char *member_ids(const char *address)
{
	static char ids[256];
	struct message message = {.count = 0};
	int fd = client(address), length = 0;
	put_word(&message, 1);
	CHECK(ask(fd, CLUSTER, &message) == NODES);
	close(fd);
	ids[0] = '\0';
	/* After the count, each member has an ID, an address and a role. */
	for (size_t at = 1; at < message.count; at += strlen((char *)&message.words[at + 1]) / 8 + 3) {
		length += sprintf(ids + length, at == 1 ? "%llu" : " %llu", (unsigned long long)message.words[at]);
	}
	return ids;
}
