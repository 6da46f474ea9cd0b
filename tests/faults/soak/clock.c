/* Preloaded into a node, whose clocks then follow two numbers of nanoseconds in the file $SOAK_CLOCK: the time that all clocks have
   lost, and the error of the date. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>

static int (*true_time)(clockid_t, struct timespec *);
static const volatile int64_t *errors;

__attribute__((constructor)) static void map_errors(void) {
    true_time = dlsym(RTLD_NEXT, "clock_gettime");
    errors = mmap(NULL, 2 * sizeof *errors, PROT_READ, MAP_SHARED, open(getenv("SOAK_CLOCK"), O_RDONLY), 0);
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    const int64_t second = 1000000000;
    int failed = true_time(clock, time);
    if (!failed && (clock == CLOCK_REALTIME || clock == CLOCK_MONOTONIC || clock == CLOCK_BOOTTIME)) {
        int64_t shown = time->tv_sec * second + time->tv_nsec - errors[0] + (clock == CLOCK_REALTIME ? errors[1] : 0);
        *time = (struct timespec){shown / second, shown % second};
    }
    return failed;
}
