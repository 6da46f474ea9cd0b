/* Tools that look after the directory of a node that does not run. */
#include "contract.h"

static dqlite_node_info_ext info(uint64_t id, const char *address, uint64_t role)
{
	return (dqlite_node_info_ext){sizeof(dqlite_node_info_ext), id, (uint64_t)(uintptr_t)address, role};
}

/* The last entry of a directory, by somebody who does not know whose it is. */
static uint64_t last_entry(const char *path, uint64_t *term)
{
	uint64_t index = 4711;
	dqlite_node *node = created(1, "1", path);
	CHECK(dqlite_node_describe_last_entry(node, &index, term) == 0);
	dqlite_node_destroy(node);
	return index;
}

static void the_last_entry_is_described(void)
{
	uint64_t term = 4711;
	CHECK(last_entry(place("data"), &term) == 0 && term == 0);
	CHECK(entries(place("data")) == 0);
	dqlite_node *node = started(FOUNDER, "here", place("data"));
	CHECK(await_leader(dqlite_node_get_bind_address(node)) == FOUNDER);
	CHECK(dqlite_node_describe_last_entry(node, &term, &term) == DQLITE_MISUSE);
	ended(node);
	uint64_t last = last_entry(place("data"), &term);
	CHECK(last > 0 && term > 0);
	/* Where others keep theirs there is none. */
	CHECK(last_entry(directory, &term) == 0 && term == 0);
}

static void recovery_checks_its_arguments(void)
{
	dqlite_node_info_ext infos[2] = {info(1, "1", DQLITE_VOTER), info(2, "2", DQLITE_VOTER)};
	dqlite_node *node = created(1, "1", directory);
	infos[1].size = 24;
	CHECK(dqlite_node_recover_ext(node, infos, 2) == DQLITE_MISUSE && says(node, "size"));
	infos[1] = info(2, "2", 3);
	CHECK(dqlite_node_recover_ext(node, infos, 2) == DQLITE_MISUSE && says(node, "role"));
	infos[1] = info(2, NULL, DQLITE_VOTER);
	CHECK(dqlite_node_recover_ext(node, infos, 2) == DQLITE_MISUSE && says(node, "address"));
	infos[1] = info(1, "2", DQLITE_VOTER);
	CHECK(dqlite_node_recover_ext(node, infos, 2) != 0);
	CHECK(dqlite_node_recover_ext(node, infos, 0) != 0);
	CHECK(dqlite_node_recover_ext(node, NULL, 1) != 0);
	CHECK(dqlite_node_set_bind_address(node, "@") == 0);
	CHECK(dqlite_node_start(node) == 0);
	CHECK(dqlite_node_recover_ext(node, infos, 1) == DQLITE_MISUSE);
	ended(node);
}

/* A program that was compiled with a later header, whose structure has another field. */
static void recovery_accepts_a_longer_structure(void)
{
	struct {
		dqlite_node_info_ext known;
		uint64_t unknown;
	} infos[3] = {{info(9, "nine", DQLITE_SPARE), 0}, {info(7, "seven", DQLITE_VOTER), 0}, {info(8, "eight", DQLITE_SPARE), 1}};
	for (int number = 0; number < 3; number++) {
		infos[number].known.size = sizeof infos[0];
	}
	dqlite_node *node = created(7, "seven", directory);
	CHECK(dqlite_node_recover_ext(node, &infos[0].known, 3) == DQLITE_MISUSE && says(node, "zero"));
	infos[2].unknown = 0;
	infos[2].known.size = sizeof infos[0] - 1;
	CHECK(dqlite_node_recover_ext(node, &infos[0].known, 3) == DQLITE_MISUSE && says(node, "size"));
	infos[2].known.size = UINT64_MAX - 7;
	CHECK(dqlite_node_recover_ext(node, &infos[0].known, 3) == DQLITE_MISUSE && says(node, "size"));
	infos[2].known.size = sizeof infos[0];
	CHECK(dqlite_node_recover_ext(node, &infos[0].known, 3) == 0);
	CHECK(dqlite_node_set_bind_address(node, "@") == 0);
	CHECK(dqlite_node_start(node) == 0);
	CHECK(await_leader(dqlite_node_get_bind_address(node)) == 7);
	CHECK(strcmp(member_ids(dqlite_node_get_bind_address(node)), "9 7 8") == 0);
	ended(node);
}

static void an_empty_directory_founds_what_it_is_told(void)
{
	dqlite_node_info infos[] = {{7, "seven"}};
	dqlite_node *node = created(7, "seven", directory);
	CHECK(dqlite_node_recover(node, infos, 1) == 0);
	CHECK(dqlite_node_set_bind_address(node, "@") == 0);
	CHECK(dqlite_node_start(node) == 0);
	CHECK(await_leader(dqlite_node_get_bind_address(node)) == 7);
	ended(node);
}

/* What `lxc cluster enable` does. */
static void a_node_gets_another_address(void)
{
	dqlite_node *node = started(1, "1", directory);
	const char *address = dqlite_node_get_bind_address(node);
	CHECK(await_leader(address) == 1);
	int fd = session(address);
	CHECK(execute(fd, "CREATE TABLE t(n)") == 0);
	CHECK(execute(fd, "INSERT INTO t VALUES (42)") == 0);
	close(fd);
	ended(node);
	dqlite_node_info_ext infos[] = {info(1, "10.0.0.1:8443", DQLITE_VOTER)};
	node = created(1, "10.0.0.1:8443", directory);
	CHECK(dqlite_node_set_bind_address(node, "@") == 0);
	CHECK(dqlite_node_recover_ext(node, infos, 1) == 0);
	CHECK(dqlite_node_start(node) == 0);
	address = dqlite_node_get_bind_address(node);
	CHECK(await_leader(address) == 1);
	struct message message = {.count = 0};
	fd = client(address);
	put_word(&message, 0);
	CHECK(ask(fd, LEADER, &message) == ANSWER_LEADER);
	CHECK(strcmp((char *)&message.words[1], "10.0.0.1:8443") == 0);
	close(fd);
	fd = session(address);
	CHECK(query(fd, "SELECT n FROM t") == 42);
	close(fd);
	ended(node);
}

static void others_start_on_copies_of_a_recovered_directory(void)
{
	const char *first = place(members[0].name);
	dqlite_node *nodes[2] = {member(0), NULL};
	CHECK(await_leader(members[0].bound) == 1);
	int fd = session(members[0].bound);
	CHECK(execute(fd, "CREATE TABLE t(n)") == 0);
	CHECK(execute(fd, "INSERT INTO t VALUES (42)") == 0);
	close(fd);
	ended(nodes[0]);
	dqlite_node_info_ext infos[] = {info(1, members[0].name, DQLITE_VOTER), info(2, members[1].name, DQLITE_VOTER)};
	dqlite_node *tool = created(1, "1", first);
	CHECK(dqlite_node_recover_ext(tool, infos, 2) == 0);
	dqlite_node_destroy(tool);
	char command[3 * PATH_MAX];
	snprintf(command, sizeof command, "cp -a '%s/.' '%s'", first, place(members[1].name));
	CHECK(system(command) == 0);
	nodes[0] = member(0);
	nodes[1] = member(1);
	uint64_t leader = await_leader(members[0].bound);
	fd = session(members[leader - 1].bound);
	CHECK(query(fd, "SELECT n FROM t") == 42);
	CHECK(execute(fd, "INSERT INTO t VALUES (43)") == 0);
	close(fd);
	ended(nodes[0]);
	ended(nodes[1]);
}

/* The founder of a recovered cluster is lost before it has sent the data to the other member. */
static void a_member_without_the_data_cannot_be_recovered(void)
{
	dqlite_node *node = started(1, "1", directory);
	int fd = session(dqlite_node_get_bind_address(node));
	CHECK(execute(fd, "CREATE TABLE t AS SELECT 42 AS n") == 0);
	close(fd);
	ended(node);
	dqlite_node_info_ext infos[] = {info(1, "1", DQLITE_VOTER), info(2, "2", DQLITE_VOTER)};
	node = created(1, "1", directory);
	CHECK(dqlite_node_recover_ext(node, infos, 2) == 0);
	dqlite_node_destroy(node);
	ended(started(2, "2", directory));

	node = created(2, "2", directory);
	CHECK(dqlite_node_recover_ext(node, &infos[1], 1) == DQLITE_ERROR && says(node, "superseded"));
	char command[2 * PATH_MAX];
	snprintf(command, sizeof command, "cd '%s' && mv ferrolite empty && mv empty/superseded ferrolite", directory);
	CHECK(system(command) == 0);
	CHECK(dqlite_node_recover_ext(node, &infos[1], 1) == 0);
	dqlite_node_destroy(node);
	node = started(2, "2", directory);
	CHECK(await_leader(dqlite_node_get_bind_address(node)) == 2);
	fd = session(dqlite_node_get_bind_address(node));
	CHECK(query(fd, "SELECT n FROM t") == 42);
	close(fd);
	ended(node);
}

const struct test recovery_tests[] = {
	TEST(the_last_entry_is_described),
	TEST(recovery_checks_its_arguments),
	TEST(recovery_accepts_a_longer_structure),
	TEST(an_empty_directory_founds_what_it_is_told),
	TEST(a_node_gets_another_address),
	TEST(others_start_on_copies_of_a_recovered_directory),
	TEST(a_member_without_the_data_cannot_be_recovered),
	{NULL, NULL},
};
