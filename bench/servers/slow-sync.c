/*
 * Preloaded into a process, this adds SLOW_SYNC_US microseconds to every disk sync, as on a network disk. Only the
 * syncing thread waits. See slow-sync.ts.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static int later(long result) {
  const int error = errno;
  const char *text = getenv("SLOW_SYNC_US");
  const long micros = text == NULL ? 0 : atol(text);
  struct timespec left = {micros / 1000000, micros % 1000000 * 1000};
  while (nanosleep(&left, &left) != 0 && errno == EINTR) continue;
  errno = error;
  return (int)result;
}

int fsync(int file) { return later(syscall(SYS_fsync, file)); }

int fdatasync(int file) { return later(syscall(SYS_fdatasync, file)); }

int sync_file_range(int file, off64_t offset, off64_t bytes, unsigned int flags) {
  const long result = syscall(SYS_sync_file_range, file, offset, bytes, flags);
  /* Without these flags the call only starts the write-back. */
  return flags & (SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WAIT_AFTER) ? later(result) : (int)result;
}
