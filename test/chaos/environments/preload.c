/*
 * Preloaded into a node, this delays or skips its syncs, throttles its writes of tables and shifts its wall
 * clock, according to the current content of the file that KVORUM_FAULTS names.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

/* preload.ts writes it. */
struct faults {
  int64_t sync_delay_us;
  int64_t syncs_lie;
  int64_t wall_offset_us;
  /* For each thread; 0 is unlimited. */
  int64_t table_bytes_per_s;
};

static const volatile struct faults well;
static const volatile struct faults *faults = &well;

__attribute__((constructor)) static void begin(void) {
  const char *path = getenv("KVORUM_FAULTS");
  int file = path == NULL ? -1 : open(path, O_RDONLY | O_CLOEXEC);
  if (file < 0) return;
  void *at = mmap(NULL, sizeof(struct faults), PROT_READ, MAP_SHARED, file, 0);
  if (at != MAP_FAILED) faults = at;
  close(file);
}

static int hindered(const char *name, int file) {
  int (*real)(int) = (int (*)(int))dlsym(RTLD_NEXT, name);
  if (faults->sync_delay_us > 0) usleep(faults->sync_delay_us);
  return faults->syncs_lie ? 0 : real(file);
}

int fsync(int file) { return hindered("fsync", file); }

int fdatasync(int file) { return hindered("fdatasync", file); }

static int is_table(int file) {
  char link[32], path[4096];
  snprintf(link, sizeof link, "/proc/self/fd/%d", file);
  ssize_t length = readlink(link, path, sizeof path);
  return length > 5 && (memcmp(path + length - 4, ".sst", 4) == 0 || memcmp(path + length - 5, ".blob", 5) == 0);
}

ssize_t write(int file, const void *bytes, size_t count) {
  static ssize_t (*real)(int, const void *, size_t);
  static __thread int64_t owed_bytes;
  if (real == NULL) real = (ssize_t (*)(int, const void *, size_t))dlsym(RTLD_NEXT, "write");
  if (faults->table_bytes_per_s > 0 && is_table(file)) {
    /* Short sleeps, so that a new rate takes effect during a write. */
    for (owed_bytes += count; owed_bytes > 0 && faults->table_bytes_per_s > 0; usleep(10000))
      owed_bytes -= faults->table_bytes_per_s / 100;
  }
  return real(file, bytes, count);
}

int clock_gettime(clockid_t clock, struct timespec *now) {
  static int (*real)(clockid_t, struct timespec *);
  if (real == NULL) real = (int (*)(clockid_t, struct timespec *))dlsym(RTLD_NEXT, "clock_gettime");
  int result = real(clock, now);
  int64_t offset_us = faults->wall_offset_us;
  if (result != 0 || offset_us == 0 || (clock != CLOCK_REALTIME && clock != CLOCK_REALTIME_COARSE)) return result;
  int64_t nanos = now->tv_nsec + offset_us % 1000000 * 1000;
  now->tv_sec += offset_us / 1000000 + (nanos >= 1000000000) - (nanos < 0);
  now->tv_nsec = (nanos + 1000000000) % 1000000000;
  return 0;
}

int gettimeofday(struct timeval *restrict now, void *restrict zone) {
  struct timespec precise;
  (void)zone;
  if (clock_gettime(CLOCK_REALTIME, &precise) != 0) return -1;
  now->tv_sec = precise.tv_sec;
  now->tv_usec = precise.tv_nsec / 1000;
  return 0;
}
