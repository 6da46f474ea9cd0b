/* Programs that call anything at any time. */
#include "contract.h"

#include <pthread.h>

static dqlite_node *_Atomic shared[4];

static void *anything(void *seed)
{
	unsigned random = (unsigned)(uintptr_t)seed;
	uint64_t number;
	for (int step = 0; step < 400; step++) {
		int which = rand_r(&random) % 4;
		dqlite_node *node = shared[which];
		switch (rand_r(&random) % 16) {
		case 0:
			dqlite_node_create(1, "1", place(which % 2 ? "a" : "b"), &node);
			shared[which] = node;
			break;
		case 1:
			dqlite_node_destroy(node);
			break;
		case 2:
		case 3:
			dqlite_node_start(node);
			break;
		case 4:
			dqlite_node_stop(node);
			break;
		case 5:
		case 6:
			dqlite_node_set_bind_address(node, "@");
			break;
		case 7:
			dqlite_node_get_bind_address(node);
			break;
		case 8:
			dqlite_node_set_connect_func(node, connect_by_name, members);
			break;
		case 9:
			dqlite_node_describe_last_entry(node, &number, &number);
			break;
		case 10:
			dqlite_node_handover(node);
			break;
		case 11:
			dqlite_node_set_bind_address(node, "nonsense");
			break;
		case 12:
			dqlite_node_recover(node, NULL, -1);
			break;
		case 13:
			dqlite_node_set_network_latency(node, step);
			break;
		default:
			dqlite_node_errmsg(node);
		}
	}
	return NULL;
}

static void any_order_will_do(void)
{
	pthread_t threads[4];
	for (uintptr_t number = 0; number < 4; number++) {
		CHECK(pthread_create(&threads[number], NULL, anything, (void *)(number + 1)) == 0);
	}
	for (int number = 0; number < 4; number++) {
		CHECK(pthread_join(threads[number], NULL) == 0);
	}
}

const struct test careless_tests[] = {
	TEST(any_order_will_do),
	{NULL, NULL},
};
