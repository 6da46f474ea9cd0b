/* Tells the directory of a node who goes on with it, as recovery tools do.
 *
 *     recover DIRECTORY ID ADDRESS ROLE [ID ADDRESS ROLE]...
 */
#include <dqlite.h>
#include <stdio.h>
#include <stdlib.h>

int main(int count, char **words)
{
	dqlite_node_info_ext members[8];
	dqlite_node *node;
	int given = 0;

	for (int word = 2; word + 2 < count && given < 8; word += 3) {
		members[given++] = (dqlite_node_info_ext){
			.size = sizeof members[0],
			.id = strtoull(words[word], NULL, 10),
			.address = (uint64_t)(uintptr_t)words[word + 1],
			.dqlite_role = strtoull(words[word + 2], NULL, 10),
		};
	}
	/* Such tools do not know whose directory it is. */
	int failed = dqlite_node_create(1, "1", words[1], &node) || dqlite_node_recover_ext(node, members, given);
	if (failed) {
		fprintf(stderr, "%s\n", dqlite_node_errmsg(node));
	}
	dqlite_node_destroy(node);
	return failed;
}
