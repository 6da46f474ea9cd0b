/* What a program relies on when it calls the functions of one node. */
#include "contract.h"

#include <fcntl.h>
#include <sys/file.h>

static void the_version_is_recent(void)
{
	CHECK(dqlite_version_number() >= 11800);
	CHECK(strncmp(dqlite_version_string, "1.", 2) == 0);
}

static void create_without_a_directory_says_which(void)
{
	dqlite_node *node = NULL;
	CHECK(dqlite_node_create(1, "1", "/does/not/exist", &node) == DQLITE_ERROR);
	CHECK(node != NULL && says(node, "/does/not/exist"));
	CHECK(dqlite_node_set_bind_address(node, "@") != 0);
	CHECK(dqlite_node_start(node) != 0 && says(node, "/does/not/exist"));
	dqlite_node_destroy(node);
	CHECK(dqlite_node_create(1, "1", "/dev/null", &node) == DQLITE_ERROR);
	CHECK(node != NULL && says(node, "/dev/null"));
	dqlite_node_destroy(node);
}

static void create_checks_its_arguments(void)
{
	dqlite_node *node = NULL;
	CHECK(dqlite_node_create(1, "1", directory, NULL) == DQLITE_MISUSE);
	CHECK(dqlite_node_create(1, NULL, directory, &node) == DQLITE_MISUSE && node != NULL);
	dqlite_node_destroy(node);
	CHECK(dqlite_node_create(1, "1", NULL, &node) == DQLITE_MISUSE && says(node, "NULL"));
	dqlite_node_destroy(node);
	CHECK(dqlite_node_create(0, "1", directory, &node) == DQLITE_MISUSE);
	dqlite_node_destroy(node);
	CHECK(dqlite_node_create(1, "\xff\xfe", directory, &node) == DQLITE_MISUSE);
	dqlite_node_destroy(node);
}

static void create_has_no_side_effects(void)
{
	dqlite_node *running = started(7, "7", place("data"));
	/* What looks at a directory takes any number for it, and must not disturb who uses it. */
	dqlite_node *other = created(1, "1", place("data"));
	dqlite_node_destroy(other);
	ended(running);
	dqlite_node *idle = created(1, "1", place("empty"));
	CHECK(entries(place("empty")) == 0);
	dqlite_node_destroy(idle);
	CHECK(entries(place("empty")) == 0);
}

static void null_is_refused(void)
{
	uint64_t number;
	CHECK(strcmp(dqlite_node_errmsg(NULL), "node is NULL") == 0);
	CHECK(dqlite_node_get_bind_address(NULL) == NULL);
	CHECK(dqlite_node_set_bind_address(NULL, "@") == DQLITE_MISUSE);
	CHECK(dqlite_node_start(NULL) == DQLITE_MISUSE);
	CHECK(dqlite_node_stop(NULL) == DQLITE_MISUSE);
	CHECK(dqlite_node_handover(NULL) == DQLITE_MISUSE);
	CHECK(dqlite_node_recover(NULL, NULL, 0) == DQLITE_MISUSE);
	CHECK(dqlite_node_describe_last_entry(NULL, &number, &number) == DQLITE_MISUSE);
	CHECK(dqlite_generate_node_id(NULL) != 0);
	dqlite_node_destroy(NULL);
	dqlite_node *node = created(1, "1", directory);
	CHECK(dqlite_node_set_bind_address(node, NULL) == DQLITE_MISUSE);
	CHECK(dqlite_node_set_connect_func(node, NULL, NULL) == 0);
	CHECK(dqlite_node_describe_last_entry(node, NULL, NULL) == DQLITE_MISUSE);
	dqlite_node_destroy(node);
}

static void a_node_that_is_gone_is_refused(void)
{
	dqlite_node *node = created(1, "1", directory);
	dqlite_node_destroy(node);
	dqlite_node *next = created(1, "1", directory);
	CHECK(dqlite_node_start(node) == DQLITE_MISUSE);
	CHECK(says(node, "destroyed"));
	CHECK(dqlite_node_get_bind_address(node) == NULL);
	dqlite_node_destroy(node);
	CHECK(dqlite_node_set_bind_address(next, "@") == 0);
	dqlite_node_destroy(next);
}

static void numbers_are_generated(void)
{
	dqlite_node_id first = dqlite_generate_node_id("127.0.0.1:9001");
	CHECK(first != 0 && first != 1 && first != FOUNDER && first <= INT64_MAX);
	CHECK(dqlite_generate_node_id("127.0.0.1:9001") != first);
}

static void the_system_chooses_an_abstract_name(void)
{
	dqlite_node *node = created(1, "1", directory);
	CHECK(dqlite_node_get_bind_address(node) == NULL);
	CHECK(dqlite_node_set_bind_address(node, "@") == 0);
	const char *address = dqlite_node_get_bind_address(node);
	CHECK(address[0] == '@' && strlen(address) == 6 && strspn(address + 1, "0123456789abcdef") == 5);
	CHECK(dqlite_node_start(node) == 0);
	CHECK(strcmp(dqlite_node_get_bind_address(node), address) == 0);
	CHECK(await_leader(address) == 1);
	CHECK(dqlite_node_stop(node) == 0);
	/* It belongs to the node until that is destroyed. */
	CHECK(strcmp(dqlite_node_get_bind_address(node), address) == 0);
	dqlite_node_destroy(node);
}

static void an_abstract_name_can_be_given(void)
{
	char name[64];
	snprintf(name, sizeof name, "@ferrolite-test-%d", (int)getpid());
	dqlite_node *node = created(1, "1", directory);
	CHECK(dqlite_node_set_bind_address(node, name) == 0);
	CHECK(strcmp(dqlite_node_get_bind_address(node), name) == 0);
	CHECK(dqlite_node_start(node) == 0);
	CHECK(await_leader(name) == 1);
	ended(node);
}

static void port_0_is_reported_as_what_it_became(void)
{
	dqlite_node *node = created(1, "1", directory);
	CHECK(dqlite_node_set_bind_address(node, "127.0.0.1:0") == 0);
	const char *address = dqlite_node_get_bind_address(node);
	CHECK(strncmp(address, "127.0.0.1:", 10) == 0 && atoi(address + 10) > 0);
	CHECK(dqlite_node_start(node) == 0);
	CHECK(await_leader(address) == 1);
	ended(node);
}

static void a_port_in_use_is_named(void)
{
	dqlite_node *first = created(1, "1", place("first"));
	dqlite_node *second = created(1, "1", place("second"));
	CHECK(dqlite_node_set_bind_address(first, "127.0.0.1:0") == 0);
	char address[64];
	strcpy(address, dqlite_node_get_bind_address(first));
	CHECK(dqlite_node_set_bind_address(second, address) == DQLITE_ERROR);
	CHECK(says(second, address));
	dqlite_node_destroy(first);
	CHECK(dqlite_node_set_bind_address(second, address) == 0);
	dqlite_node_destroy(second);
}

static void the_last_bind_address_counts(void)
{
	dqlite_node *node = created(1, "1", directory);
	CHECK(dqlite_node_set_bind_address(node, "@") == 0);
	const char *first = dqlite_node_get_bind_address(node);
	CHECK(dqlite_node_set_bind_address(node, "@") == 0);
	const char *second = dqlite_node_get_bind_address(node);
	CHECK(strcmp(first, second) != 0);
	CHECK(reach(first) == -1);
	CHECK(dqlite_node_set_bind_address(node, second) == 0);
	CHECK(dqlite_node_start(node) == 0);
	CHECK(await_leader(second) == 1);
	ended(node);
}

static void an_ip_address_has_a_default_port(void)
{
	/* Nobody else listens there, so that it works; or somebody does, and the message names it. */
	char ip[32], whole[40];
	snprintf(ip, sizeof ip, "127.%d.%d.9", 1 + getpid() / 250 % 250, getpid() % 250);
	snprintf(whole, sizeof whole, "%s:8080", ip);
	dqlite_node *node = created(1, "1", directory);
	if (dqlite_node_set_bind_address(node, ip) == 0) {
		CHECK(strcmp(dqlite_node_get_bind_address(node), whole) == 0);
	} else {
		CHECK(says(node, whole));
	}
	dqlite_node_destroy(node);
}

static void ipv6_will_do(void)
{
	dqlite_node *node = created(1, "1", directory);
	if (dqlite_node_set_bind_address(node, "[::1]:0") == 0) {
		const char *address = dqlite_node_get_bind_address(node);
		CHECK(strncmp(address, "[::1]:", 6) == 0 && atoi(address + 6) > 0);
	} else {
		/* Not every machine has it. */
		CHECK(says(node, "[::1]"));
	}
	dqlite_node_destroy(node);
}

static void what_is_no_address_is_refused(void)
{
	dqlite_node *node = created(1, "1", directory);
	CHECK(dqlite_node_set_bind_address(node, "") != 0);
	CHECK(dqlite_node_set_bind_address(node, "localhost:0") != 0);
	CHECK(dqlite_node_set_bind_address(node, "127.0.0.1:port") != 0);
	CHECK(dqlite_node_set_bind_address(node, "\xff") != 0);
	CHECK(dqlite_node_get_bind_address(node) == NULL);
	dqlite_node_destroy(node);
}

static void settings_are_checked(void)
{
	dqlite_node *node = created(1, "1", directory);
	CHECK(dqlite_node_set_network_latency(node, 0) == DQLITE_MISUSE);
	CHECK(dqlite_node_set_network_latency(node, 999999) == DQLITE_MISUSE);
	CHECK(dqlite_node_set_network_latency(node, 3600000000001ULL) == DQLITE_MISUSE);
	CHECK(dqlite_node_set_network_latency(node, 20000000) == 0);
	CHECK(dqlite_node_set_network_latency_ms(node, 0) == DQLITE_MISUSE);
	CHECK(dqlite_node_set_network_latency_ms(node, 3600001) == DQLITE_MISUSE);
	CHECK(dqlite_node_set_network_latency_ms(node, 20) == 0);
	CHECK(dqlite_node_set_snapshot_params(node, 1024, 8192) == 0);
	CHECK(dqlite_node_set_snapshot_params(node, 2, 3) == DQLITE_MISUSE);
	CHECK(dqlite_node_set_snapshot_params(node, 1024, 1023) == DQLITE_MISUSE);
	CHECK(dqlite_node_set_snapshot_params_v2(node, 1024, 8192, DQLITE_SNAPSHOT_TRAILING_DYNAMIC) == 0);
	CHECK(dqlite_node_set_snapshot_params_v2(node, 1024, 8192, 2) == DQLITE_MISUSE);
	CHECK(dqlite_node_set_snapshot_compression(node, true) == 0);
	CHECK(dqlite_node_set_block_size(node, 4096) == 0);
	CHECK(dqlite_node_set_block_size(node, 1000) == DQLITE_ERROR && says(node, "block size"));
	CHECK(dqlite_node_set_pool_thread_count(node, 4) == 0);
	CHECK(dqlite_node_set_auto_recovery(node, false) == 0);
	CHECK(dqlite_node_enable_disk_mode(node) == 0);
	CHECK(dqlite_node_set_busy_timeout(node, 5000) == 0);
	CHECK(dqlite_node_set_failure_domain(node, 4711) == 0);
	CHECK(dqlite_node_set_target_voters(node, 0) == DQLITE_MISUSE);
	CHECK(dqlite_node_set_target_voters(node, 3) == 0);
	CHECK(dqlite_node_set_target_standbys(node, -1) == DQLITE_MISUSE);
	CHECK(dqlite_node_set_target_standbys(node, 0) == 0);
	CHECK(dqlite_node_enable_role_management(node) == 0);
	CHECK(dqlite_node_set_bind_address(node, "@") == 0);
	CHECK(dqlite_node_start(node) == 0);
	struct message message = {.count = 0};
	int fd = client(dqlite_node_get_bind_address(node));
	put_word(&message, 0);
	CHECK(ask(fd, DESCRIBE, &message) == METADATA && message.words[0] == 4711);
	close(fd);
	ended(node);
}

static void settings_come_before_start(void)
{
	dqlite_node *node = started(1, "1", directory);
	CHECK(dqlite_node_set_bind_address(node, "@") == DQLITE_MISUSE);
	CHECK(dqlite_node_set_connect_func(node, NULL, NULL) == DQLITE_MISUSE);
	CHECK(dqlite_node_set_network_latency(node, 20000000) == DQLITE_MISUSE);
	CHECK(dqlite_node_set_network_latency_ms(node, 20) == DQLITE_MISUSE);
	CHECK(dqlite_node_set_snapshot_params(node, 1024, 8192) == DQLITE_MISUSE);
	CHECK(dqlite_node_set_busy_timeout(node, 20) == DQLITE_MISUSE);
	CHECK(dqlite_node_enable_disk_mode(node) == DQLITE_MISUSE);
	CHECK(dqlite_node_set_block_size(node, 1000) == DQLITE_MISUSE);
	CHECK(dqlite_node_set_failure_domain(node, 1) == 0);
	CHECK(dqlite_node_start(node) == DQLITE_MISUSE);
	ended(node);
}

static void a_bind_address_is_needed(void)
{
	dqlite_node *node = created(1, "1", place("name"));
	CHECK(dqlite_node_start(node) == DQLITE_ERROR && says(node, "bind address"));
	/* It can be given then. */
	CHECK(dqlite_node_set_bind_address(node, "127.0.0.1:0") == 0);
	char address[64];
	strcpy(address, dqlite_node_get_bind_address(node));
	dqlite_node_destroy(node);
	/* One that can be listened on does for both. */
	node = created(1, address, place("address"));
	CHECK(dqlite_node_start(node) == 0);
	CHECK(strcmp(dqlite_node_get_bind_address(node), address) == 0);
	CHECK(await_leader(address) == 1);
	ended(node);
}

static void a_founder_founds_once(void)
{
	dqlite_node *node = started(FOUNDER, "here", directory);
	const char *address = dqlite_node_get_bind_address(node);
	CHECK(await_leader(address) == FOUNDER);
	int fd = session(address);
	CHECK(execute(fd, "CREATE TABLE t(n)") == 0);
	CHECK(execute(fd, "INSERT INTO t VALUES (42)") == 0);
	close(fd);
	ended(node);
	CHECK(entries(directory) == 1);
	node = started(FOUNDER, "here", directory);
	address = dqlite_node_get_bind_address(node);
	CHECK(await_leader(address) == FOUNDER);
	fd = session(address);
	CHECK(query(fd, "SELECT n FROM t") == 42);
	close(fd);
	ended(node);
}

static void others_wait_to_be_added(void)
{
	dqlite_node *node = started(2, "2", directory);
	struct message message = {.count = 0};
	int fd = client(dqlite_node_get_bind_address(node));
	put_word(&message, 0);
	CHECK(ask(fd, LEADER, &message) == ANSWER_LEADER && message.words[0] == 0);
	close(fd);
	ended(node);
}

static void a_directory_in_use_is_refused(void)
{
	dqlite_node *first = started(1, "1", directory);
	dqlite_node *second = created(1, "1", directory);
	CHECK(dqlite_node_set_bind_address(second, "@") == 0);
	CHECK(dqlite_node_start(second) == DQLITE_ERROR);
	CHECK(strlen(dqlite_node_errmsg(second)) > 10);
	ended(first);
	CHECK(dqlite_node_start(second) == 0);
	ended(second);
}

static void the_lock_file_is_that_of_dqlite(void)
{
	char path[PATH_MAX + 16];
	snprintf(path, sizeof path, "%s/dqlite-lock", directory);
	dqlite_node *node = started(1, "1", directory);
	int fd = open(path, O_RDWR);
	CHECK(fd >= 0 && flock(fd, LOCK_EX | LOCK_NB) == -1 && errno == EWOULDBLOCK);
	close(fd);
	ended(node);

	/* A running dqlite node holds the lock like this. */
	fd = open(path, O_RDWR | O_CREAT, 0600);
	CHECK(fd >= 0 && flock(fd, LOCK_EX | LOCK_NB) == 0);
	node = created(1, "1", directory);
	CHECK(dqlite_node_set_bind_address(node, "@") == 0);
	CHECK(dqlite_node_start(node) == DQLITE_ERROR);
	CHECK(strcmp(dqlite_node_errmsg(node), "couldn't lock the raft directory") == 0);
	CHECK(dqlite_node_recover(node, &(dqlite_node_info){1, "1"}, 1) == DQLITE_ERROR && says(node, "lock"));
	close(fd);
	CHECK(dqlite_node_start(node) == 0);
	ended(node);
	/* dqlite's own files are left as they were. */
	CHECK(access(path, F_OK) == 0);
}

/* Appends a tuple of `count` integers, at most 7, that counts up from `first`. */
static void put_values(struct message *message, int count, uint64_t first)
{
	uint64_t header = (uint64_t)count;
	for (int number = 1; number <= count; number++) {
		header |= 1ULL << 8 * number;
	}
	put_word(message, header);
	for (int number = 0; number < count; number++) {
		put_word(message, first + (uint64_t)number);
	}
}

/* Sends SQL with `count` values. Returns the type of the response, which replaces `message`. */
static int with_values(int fd, int type, const char *sql, int count, uint64_t first, struct message *message)
{
	message->count = 0;
	put_word(message, 0);
	put_text(message, sql);
	if (count > 0) {
		put_values(message, count, first);
	}
	return ask(fd, type, message);
}

static void surplus_values_are_treated_as_in_dqlite(void)
{
	struct message message;
	dqlite_node *node = started(1, "1", directory);
	CHECK(await_leader(dqlite_node_get_bind_address(node)) == 1);
	int fd = session(dqlite_node_get_bind_address(node));
	CHECK(with_values(fd, EXEC_SQL, "CREATE TABLE t(n)", 1, 9, &message) == RESULT);
	CHECK(with_values(fd, EXEC_SQL, "INSERT INTO t VALUES (?) -- ?", 2, 1, &message) == RESULT);
	CHECK(with_values(fd, EXEC_SQL, "INSERT INTO t VALUES (?2); INSERT INTO t VALUES (:a + :a);", 5, 10, &message) == RESULT);
	CHECK(query(fd, "SELECT sum(n) AS n FROM t") == 1 + 11 + 24);
	CHECK(with_values(fd, QUERY_SQL, "SELECT ?", 2, 1, &message) == FAILURE);
	CHECK(message.words[0] == 1 && strcmp((char *)&message.words[1], "bind parameters") == 0);

	CHECK(with_values(fd, PREPARE, "INSERT INTO t VALUES (?)", 0, 0, &message) == STATEMENT);
	uint64_t statement = message.words[0];
	message.count = 1;
	put_values(&message, 3, 100);
	CHECK(ask(fd, EXEC, &message) == RESULT);
	message.count = 0;
	put_word(&message, statement);
	put_values(&message, 2, 200);
	CHECK(ask(fd, QUERY, &message) == FAILURE && strcmp((char *)&message.words[1], "bind parameters") == 0);
	CHECK(query(fd, "SELECT sum(n) AS n FROM t") == 136);
	close(fd);
	ended(node);
}

static void a_directory_belongs_to_its_node(void)
{
	ended(started(1, "1", directory));
	dqlite_node *other = created(2, "2", directory);
	CHECK(dqlite_node_set_bind_address(other, "@") == 0);
	CHECK(dqlite_node_start(other) == DQLITE_ERROR);
	CHECK(says(other, "node 1"));
	dqlite_node_destroy(other);
	/* It has come to no harm. */
	dqlite_node *node = started(1, "1", directory);
	CHECK(await_leader(dqlite_node_get_bind_address(node)) == 1);
	ended(node);
}

static void stop_needs_a_start(void)
{
	dqlite_node *node = created(1, "1", directory);
	CHECK(dqlite_node_stop(node) == DQLITE_MISUSE);
	CHECK(dqlite_node_set_bind_address(node, "@") == 0);
	CHECK(dqlite_node_stop(node) == DQLITE_MISUSE);
	CHECK(dqlite_node_start(node) == 0);
	CHECK(dqlite_node_stop(node) == 0);
	CHECK(dqlite_node_stop(node) == DQLITE_MISUSE);
	CHECK(dqlite_node_start(node) == DQLITE_MISUSE);
	dqlite_node_destroy(node);
}

static void destroy_stops(void)
{
	dqlite_node *node = started(1, "1", directory);
	char address[16];
	strcpy(address, dqlite_node_get_bind_address(node));
	CHECK(await_leader(address) == 1);
	dqlite_node_destroy(node);
	CHECK(reach(address) == -1);
	ended(started(1, "1", directory));
}

const struct test node_tests[] = {
	TEST(the_version_is_recent),
	TEST(create_without_a_directory_says_which),
	TEST(create_checks_its_arguments),
	TEST(create_has_no_side_effects),
	TEST(null_is_refused),
	TEST(a_node_that_is_gone_is_refused),
	TEST(numbers_are_generated),
	TEST(the_system_chooses_an_abstract_name),
	TEST(an_abstract_name_can_be_given),
	TEST(port_0_is_reported_as_what_it_became),
	TEST(a_port_in_use_is_named),
	TEST(the_last_bind_address_counts),
	TEST(an_ip_address_has_a_default_port),
	TEST(ipv6_will_do),
	TEST(what_is_no_address_is_refused),
	TEST(settings_are_checked),
	TEST(settings_come_before_start),
	TEST(a_bind_address_is_needed),
	TEST(a_founder_founds_once),
	TEST(others_wait_to_be_added),
	TEST(a_directory_in_use_is_refused),
	TEST(the_lock_file_is_that_of_dqlite),
	TEST(surplus_values_are_treated_as_in_dqlite),
	TEST(a_directory_belongs_to_its_node),
	TEST(stop_needs_a_start),
	TEST(destroy_stops),
	{NULL, NULL},
};
