/* What programs rely on when they embed a node, a test for each line of it.
 *
 *     contract              prints the names of the tests
 *     contract NAME DIR     runs one of them, in an empty directory
 *
 * A test that passes prints nothing and ends with 0. Tests wait for states without a limit: who runs them ends those that take too
 * long.
 */
#include "contract.h"

int main(int count, char **words)
{
	const struct test *groups[] = {node_tests, host_tests, cluster_tests, recovery_tests, servers_tests, careless_tests};
	for (size_t group = 0; group < sizeof groups / sizeof groups[0]; group++) {
		for (const struct test *test = groups[group]; test->name != NULL; test++) {
			if (count < 3) {
				puts(test->name);
			} else if (strcmp(test->name, words[1]) == 0) {
				snprintf(directory, sizeof directory, "%s", words[2]);
				test->run();
				return 0;
			}
		}
	}
	return count < 3 ? 0 : 2;
}
