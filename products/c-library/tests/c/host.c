/* What a node does to the process that it is in: nothing. */
#include "contract.h"

#include <dirent.h>
#include <fcntl.h>
#include <malloc.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/wait.h>

static unsigned long long signals(const char *task, const char *field)
{
	char path[64], line[256];
	unsigned long long mask = 0;
	snprintf(path, sizeof path, "/proc/self/task/%s/status", task);
	FILE *status = fopen(path, "r");
	if (status == NULL) {
		return ~0ULL; /* it has ended */
	}
	while (fgets(line, sizeof line, status) != NULL) {
		if (strncmp(line, field, strlen(field)) == 0) {
			mask = strtoull(line + strlen(field), NULL, 16);
		}
	}
	fclose(status);
	return mask;
}

static void threads_have_all_signals_blocked(void)
{
	char own[16];
	snprintf(own, sizeof own, "%d", (int)getpid());
	unsigned long long before = signals(own, "SigBlk:"), all = 0;
	for (int number = 1; number < 32; number++) {
		if (number != SIGKILL && number != SIGSTOP) {
			all |= 1ULL << (number - 1);
		}
	}
	dqlite_node *node = started(1, "1", directory);
	const char *address = dqlite_node_get_bind_address(node);
	CHECK(await_leader(address) == 1);
	int fd = session(address), seen = 0;
	CHECK(execute(fd, "CREATE TABLE t(n)") == 0);
	DIR *tasks = opendir("/proc/self/task");
	for (struct dirent *task; (task = readdir(tasks)) != NULL;) {
		if (task->d_name[0] != '.' && strcmp(task->d_name, own) != 0) {
			CHECK((signals(task->d_name, "SigBlk:") & all) == all);
			seen++;
		}
	}
	closedir(tasks);
	CHECK(seen > 2);
	CHECK(signals(own, "SigBlk:") == before);
	close(fd);
	ended(node);
	CHECK(signals(own, "SigBlk:") == before);
	/* Beyond these are the C library's own. */
	CHECK((signals(own, "SigCgt:") & all) == 0);
}

static void nothing_happens_before_create(void)
{
	CHECK(entries("/proc/self/task") == 1);
	int descriptors = entries("/proc/self/fd");
	CHECK(dqlite_version_number() > 0 && dqlite_generate_node_id("1") != 0);
	dqlite_node *node = created(1, "1", directory);
	CHECK(entries("/proc/self/task") == 1);
	CHECK(entries("/proc/self/fd") == descriptors);
	dqlite_node_destroy(node);
}

static void no_child_inherits_a_descriptor(void)
{
	bool was_open[1024];
	for (int other = 0; other < 1024; other++) {
		was_open[other] = fcntl(other, F_GETFD) != -1;
	}
	dqlite_node *node = started(1, "1", directory);
	CHECK(await_leader(dqlite_node_get_bind_address(node)) == 1);
	int fd = session(dqlite_node_get_bind_address(node)), seen = 0;
	CHECK(execute(fd, "CREATE TABLE t(n)") == 0);
	for (int other = 0; other < 1024; other++) {
		int flags = was_open[other] ? -1 : fcntl(other, F_GETFD);
		CHECK(flags == -1 || (flags & FD_CLOEXEC) != 0);
		seen += flags != -1;
	}
	CHECK(seen > 3);
	close(fd);
	ended(node);
}

static void clients_that_vanish_end_nothing(void)
{
	/* SIGPIPE is not ignored here: it would end this process. */
	dqlite_node *node = started(1, "1", directory);
	const char *address = dqlite_node_get_bind_address(node);
	CHECK(await_leader(address) == 1);
	for (int round = 0; round < 50; round++) {
		struct {
			uint64_t version, header, body;
		} request = {1, 1 | (uint64_t)CLUSTER << 32, 1};
		int fd = reach(address);
		for (int again = 0; again < round; again++) {
			send_all(fd, &request, sizeof request);
		}
		close(fd);
	}
	CHECK(await_leader(address) == 1);
	ended(node);
}

static void other_processes_are_kept_out(void)
{
	dqlite_node *node = started(1, "1", directory);
	const char *address = dqlite_node_get_bind_address(node);
	CHECK(await_leader(address) == 1);
	pid_t child = fork();
	if (child == 0) {
		_exit(leader_of(address) == 0 ? 0 : 1);
	}
	int status;
	CHECK(waitpid(child, &status, 0) == child && status == 0);
	CHECK(leader_of(address) == 1);
	ended(node);
}

static void a_forked_child_leaves_the_node_alone(void)
{
	dqlite_node *node = started(1, "1", directory);
	const char *address = dqlite_node_get_bind_address(node);
	CHECK(await_leader(address) == 1);
	pid_t child = fork();
	if (child == 0) {
		CHECK(dqlite_node_stop(node) == DQLITE_MISUSE);
		dqlite_node_destroy(node);
		_exit(0);
	}
	int status;
	CHECK(waitpid(child, &status, 0) == child && status == 0);
	CHECK(leader_of(address) == 1);
	ended(node);
}

static void a_writer_sees_that_the_node_has_stopped(void)
{
	dqlite_node *node = started(1, "1", directory);
	CHECK(await_leader(dqlite_node_get_bind_address(node)) == 1);
	int fd = session(dqlite_node_get_bind_address(node));
	CHECK(execute(fd, "CREATE TABLE t(n)") == 0);
	ended(node);
	uint64_t word = 1;
	CHECK(send(fd, &word, sizeof word, MSG_NOSIGNAL) == -1 && (errno == EPIPE || errno == ECONNRESET));
	close(fd);
}

static void a_writer_sees_that_the_node_has_dropped_it(void)
{
	dqlite_node *node = started(1, "1", directory);
	const char *address = dqlite_node_get_bind_address(node);
	CHECK(await_leader(address) == 1);
	/* Longer than any message may be. */
	uint64_t header = 0xffffffff, answer;
	int fd = client(address);
	CHECK(send_all(fd, &header, sizeof header) == 0);
	while (recv(fd, &answer, sizeof answer, 0) > 0) {
	}
	CHECK(send(fd, &header, sizeof header, MSG_NOSIGNAL) == -1 && (errno == EPIPE || errno == ECONNRESET));
	close(fd);
	ended(node);
}

static void a_node_without_its_disk_says_so(void)
{
	dqlite_node *node = started(1, "1", place("data"));
	const char *address = dqlite_node_get_bind_address(node);
	CHECK(await_leader(address) == 1);
	int fd = session(address);
	CHECK(execute(fd, "CREATE TABLE t(n)") == 0);
	CHECK(strcmp(dqlite_node_errmsg(node), "") == 0);
	/* Longer files than that cannot be written. */
	struct rlimit limit = {.rlim_cur = 0, .rlim_max = RLIM_INFINITY};
	signal(SIGXFSZ, SIG_IGN);
	CHECK(setrlimit(RLIMIT_FSIZE, &limit) == 0);
	while (!says(node, "the node has stopped")) {
		if (execute(fd, "INSERT INTO t VALUES (randomblob(100000))") == (uint64_t)-1) {
			close(fd);
			fd = session(address);
		}
	}
	close(fd);
	CHECK(dqlite_node_stop(node) == DQLITE_ERROR);
	dqlite_node_destroy(node);
}

/* Memory that is allocated, but for what any thread may keep. */
static size_t allocated(void)
{
	return mallinfo2().uordblks;
}

/* Creates, starts, stops and destroys so many nodes, and then as many again: those may need no more. */
static void many(int count)
{
	int threads = 0, descriptors = 0;
	size_t memory = 0;
	for (int round = 0; round < 2; round++) {
		for (int number = 0; number < count; number++) {
			dqlite_node *node = started(1, "1", directory);
			if (number % 8 == 0) {
				CHECK(await_leader(dqlite_node_get_bind_address(node)) == 1);
			}
			ended(node);
		}
		if (round == 0) {
			threads = entries("/proc/self/task");
			descriptors = entries("/proc/self/fd");
			memory = allocated();
		}
	}
	CHECK(entries("/proc/self/task") == threads && threads == 1);
	CHECK(entries("/proc/self/fd") == descriptors);
	if (allocated() > memory + 64 * 1024) {
		fprintf(stderr, "%d nodes have left %zu bytes\n", count, allocated() - memory);
		_exit(1);
	}
}

static void a_stopped_node_leaves_nothing(void)
{
	many(32);
}

static void a_thousand_nodes_leave_nothing(void)
{
	many(500);
}

const struct test host_tests[] = {
	TEST(threads_have_all_signals_blocked),
	TEST(nothing_happens_before_create),
	TEST(no_child_inherits_a_descriptor),
	TEST(clients_that_vanish_end_nothing),
	TEST(other_processes_are_kept_out),
	TEST(a_forked_child_leaves_the_node_alone),
	TEST(a_writer_sees_that_the_node_has_stopped),
	TEST(a_writer_sees_that_the_node_has_dropped_it),
	TEST(a_node_without_its_disk_says_so),
	TEST(a_stopped_node_leaves_nothing),
	TEST(a_thousand_nodes_leave_nothing),
	{NULL, NULL},
};
