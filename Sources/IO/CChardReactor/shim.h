#pragma once
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/prctl.h>
#include <time.h>

// eventfd is not in Swift's Glibc module; ppoll takes its time limit in nanoseconds.
static inline int chard_eventfd(void) { return eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC); }
static inline int chard_poll(struct pollfd *descriptors, nfds_t count, long long nanoseconds) {
  if (nanoseconds < 0) return poll(descriptors, count, -1);
  struct timespec limit = {nanoseconds / 1000000000LL, nanoseconds % 1000000000LL};
  extern int ppoll(struct pollfd *, nfds_t, const struct timespec *, const void *);
  return ppoll(descriptors, count, &limit, (void *)0);
}

// prctl is variadic, and pthread_setname_np is not in Swift's Glibc module.
static inline void chard_name_thread(const char *name) { prctl(PR_SET_NAME, name, 0, 0, 0); }

// Swift ascribes `timespec` to whichever C module it reads first, so its fields are only used here.
static inline long long chard_nanoseconds(clockid_t clock) {
  struct timespec time = {0, 0};
  clock_gettime(clock, &time);
  return time.tv_sec * 1000000000LL + time.tv_nsec;
}
