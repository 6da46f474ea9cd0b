/* What prepared queries cost SQLite: the other side of `sql/examples/timed.rs`, with the same input and output.
 *
 *     views FILE RUNS [locking]
 *
 * SQLite has the file for itself, and so takes no locks, unless a third argument is given.
 */
#include <sqlite3.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

struct cost {
	uint64_t nanoseconds, steps, sum;
};

static uint64_t at_work(void)
{
	struct timespec time;
	clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &time);
	return (uint64_t)time.tv_sec * 1000000000 + (uint64_t)time.tv_nsec;
}

static uint64_t weight(sqlite3_stmt *statement, int column)
{
	switch (sqlite3_column_type(statement, column)) {
	case SQLITE_NULL:
		return 0;
	case SQLITE_INTEGER:
		return (uint64_t)sqlite3_column_int64(statement, column);
	case SQLITE_FLOAT:
		return 1;
	default:
		sqlite3_column_text(statement, column);
		return (uint64_t)sqlite3_column_bytes(statement, column);
	}
}

static struct cost run(sqlite3_stmt *statement, uint32_t most, uint32_t runs)
{
	struct cost cost = { 0 };
	uint32_t state = 1;
	int result;
	sqlite3_stmt_status(statement, SQLITE_STMTSTATUS_VM_STEP, 1);
	uint64_t begun = at_work();
	for (uint32_t nth = 0; nth < runs; nth++) {
		for (int param = 1; param <= sqlite3_bind_parameter_count(statement); param++) {
			state = state * 1664525 + 1013904223;
			sqlite3_bind_int64(statement, param, (state >> 8) % most + 1);
		}
		while ((result = sqlite3_step(statement)) == SQLITE_ROW) {
			for (int column = 0; column < sqlite3_column_count(statement); column++) {
				cost.sum += weight(statement, column);
			}
		}
		if (result != SQLITE_DONE) {
			fprintf(stderr, "%s\n", sqlite3_errmsg(sqlite3_db_handle(statement)));
			exit(1);
		}
		sqlite3_reset(statement);
	}
	cost.nanoseconds = (at_work() - begun) / runs;
	cost.steps = (uint64_t)sqlite3_stmt_status(statement, SQLITE_STMTSTATUS_VM_STEP, 0) / runs;
	return cost;
}

int main(int count, char **words)
{
	static char line[1 << 16];
	sqlite3 *database;
	if (count < 3 || sqlite3_open(words[1], &database) ||
	    (count == 3 && sqlite3_exec(database, "PRAGMA locking_mode = EXCLUSIVE", NULL, NULL, NULL))) {
		fprintf(stderr, "usage: views FILE RUNS [locking]\n");
		return 2;
	}
	while (fgets(line, sizeof line, stdin)) {
		char *sql;
		sqlite3_stmt *statement;
		uint32_t most = (uint32_t)strtoul(line, &sql, 10), runs = (uint32_t)strtoul(words[2], NULL, 10);
		if (sqlite3_prepare_v2(database, sql, -1, &statement, NULL)) {
			fprintf(stderr, "%s\n", sqlite3_errmsg(database));
			return 1;
		}
		/* What is slow is run less often. */
		struct cost first = run(statement, most, 10);
		struct cost cost = run(statement, most, first.nanoseconds > 1000000 ? runs / 1000 + 1 : runs);
		printf("%llu %llu %llu\n", (unsigned long long)cost.nanoseconds, (unsigned long long)cost.steps,
		       (unsigned long long)first.sum);
		sqlite3_finalize(statement);
	}
	return 0;
}
