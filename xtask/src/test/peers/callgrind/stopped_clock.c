// Stops the clocks of a server as soon as the file STOP_FILE exists. LD_PRELOAD loads this library.
//
// Periodic work costs a fixed number of instructions per second, so its share of a request would depend on the speed of
// the machine. With stopped clocks it does not run. A request that needs a timer still ends: a wait with a timeout takes
// STRETCH times as long, and moves the clocks to its deadline if nothing else has ended it.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <limits.h>
#include <linux/futex.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <sys/epoll.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define STRETCH 100
#define MILLISECOND 1000000LL
#define SECOND 1000000000LL
// Longer timeouts would overflow when they are stretched.
#define SECONDS_MAX 1000000

static int (*real_clock_gettime)(clockid_t, struct timespec *);
static int (*real_epoll_wait)(int, struct epoll_event *, int, int);
static long (*real_syscall)(long, ...);

static atomic_bool is_stopped;
// The time of each clock at the stop, and how far waits have moved all clocks since then, in nanoseconds.
static long long stopped_at[CLOCK_BOOTTIME + 1];
static atomic_llong moved;

__attribute__((constructor)) static void find_real_functions(void) {
    real_clock_gettime = dlsym(RTLD_NEXT, "clock_gettime");
    real_epoll_wait = dlsym(RTLD_NEXT, "epoll_wait");
    real_syscall = dlsym(RTLD_NEXT, "syscall");
}

static long long to_nanoseconds(const struct timespec *time) {
    return time->tv_sec * SECOND + time->tv_nsec;
}

static struct timespec from_nanoseconds(long long time) {
    return (struct timespec){time / SECOND, time % SECOND};
}

static void stop(void) {
    for (clockid_t clock = 0; clock <= CLOCK_BOOTTIME; clock++) {
        struct timespec now = {0};
        real_clock_gettime(clock, &now);
        stopped_at[clock] = to_nanoseconds(&now);
    }
    is_stopped = 1;
}

static void move_to(long long deadline) {
    long long seen = moved;
    while (seen < deadline && !atomic_compare_exchange_weak(&moved, &seen, deadline)) {
    }
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    if (clock < 0 || clock > CLOCK_BOOTTIME) {
        return real_clock_gettime(clock, time);
    }
    if (!is_stopped) {
        // The clock is read before the file is checked, so no thread sees a time after the stop.
        int result = real_clock_gettime(clock, time), error = errno;
        if (access(STOP_FILE, F_OK) != 0) {
            errno = error;
            return result;
        }
        pthread_once(&once, stop);
    }
    *time = from_nanoseconds(stopped_at[clock] + moved);
    return 0;
}

int epoll_wait(int poller, struct epoll_event *events, int count, int timeout) {
    if (!is_stopped || timeout <= 0 || timeout > INT_MAX / STRETCH) {
        return real_epoll_wait(poller, events, count, timeout);
    }
    long long deadline = moved + timeout * MILLISECOND;
    int ready = real_epoll_wait(poller, events, count, timeout * STRETCH);
    if (ready == 0) {
        move_to(deadline);
    }
    return ready;
}

// Threads of Rust wait with futex(2). FUTEX_WAIT has a relative timeout, and FUTEX_WAIT_BITSET an absolute one.
long syscall(long number, ...) {
    long arguments[6];
    va_list list;
    va_start(list, number);
    for (int index = 0; index < 6; index++) {
        arguments[index] = va_arg(list, long);
    }
    va_end(list);
    int command = arguments[1] & FUTEX_CMD_MASK;
    const struct timespec *timeout = (const struct timespec *)arguments[3];
    int is_wait = number == SYS_futex && (command == FUTEX_WAIT || command == FUTEX_WAIT_BITSET);
    if (!is_stopped || !is_wait || !timeout) {
        return real_syscall(number, arguments[0], arguments[1], arguments[2], arguments[3], arguments[4], arguments[5]);
    }
    long long begin = moved;
    long long origin = command == FUTEX_WAIT ? 0 : stopped_at[CLOCK_MONOTONIC] + begin;
    int is_long = timeout->tv_sec > origin / SECOND + SECONDS_MAX;
    long long duration = is_long ? SECONDS_MAX * SECOND : to_nanoseconds(timeout) - origin;
    struct timespec stretched = from_nanoseconds(duration > 0 ? duration * STRETCH : 0);
    long operation = FUTEX_WAIT | (arguments[1] & FUTEX_PRIVATE_FLAG);
    long result = real_syscall(SYS_futex, arguments[0], operation, arguments[2], &stretched, 0L, 0L);
    if (result != 0 && errno == ETIMEDOUT) {
        move_to(begin + duration);
    }
    return result;
}
