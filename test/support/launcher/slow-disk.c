/*
 * Preloaded into a process, this delays its table reads and its syncs, as on a network disk, and counts the
 * reads. Only the calling thread waits, so waits overlap freely. See slow-disk.ts.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

/* The file that SLOW_DISK names, which all processes of a system map. Its layout must match slow-disk.ts. */
static struct {
  _Atomic int64_t read_micros, sync_micros, main_reads, other_reads, waits;
} *control;

enum { readahead_bytes = 256 * 1024, streams_max = 256, path_bytes_max = 4096 };

/* Where this thread's last read of a file ended, and up to where the disk has read ahead for it. */
static __thread struct stream {
  int file;
  off64_t end, fetched_end;
} streams[streams_max];

__attribute__((constructor)) static void map_control(void) {
  const char *path = getenv("SLOW_DISK");
  const int file = path == NULL ? -1 : open(path, O_RDWR);
  control = mmap(NULL, sizeof *control, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  if (control == MAP_FAILED) {
    fputs("slow-disk: SLOW_DISK must name the control file\n", stderr);
    _exit(1);
  }
  close(file);
}

static void pause_micros(int64_t micros) {
  struct timespec left = {micros / 1000000, micros % 1000000 * 1000};
  while (micros > 0 && nanosleep(&left, &left) != 0 && errno == EINTR) continue;
}

/* Tables are RocksDB's and WiredTiger's. The result is not cached, because Node closes files without libc. */
static bool is_table(int file) {
  char link[32], path[path_bytes_max];
  snprintf(link, sizeof link, "/proc/self/fd/%d", file);
  const ssize_t length = readlink(link, path, sizeof path - 1);
  if (length < 0) return false;
  path[length] = 0;
  char *ending = strrchr(path, '.');
  if (ending == NULL) return false;
  /* The name of an unlinked file is followed by " (deleted)". */
  ending[strcspn(ending, " ")] = 0;
  return strcmp(ending, ".sst") == 0 || strcmp(ending, ".blob") == 0 || strcmp(ending, ".wt") == 0;
}

/* A read waits once for each 256 KiB that it starts. A sequential read continues those of the one before. */
static int64_t waits_of(int file, off64_t offset, ssize_t bytes) {
  struct stream *stream = &streams[file % streams_max];
  if (stream->file != file || stream->end != offset) stream->fetched_end = offset;
  stream->file = file;
  stream->end = offset + bytes;
  int64_t waits = 0;
  for (; stream->fetched_end < stream->end; waits++) stream->fetched_end += readahead_bytes;
  return waits;
}

ssize_t pread64(int file, void *buffer, size_t bytes, off64_t offset) {
  const ssize_t result = syscall(SYS_pread64, file, buffer, bytes, offset);
  if (result <= 0 || !is_table(file)) return result;
  if (syscall(SYS_gettid) == getpid()) control->main_reads++;
  else control->other_reads++;
  const int64_t waits = waits_of(file, offset, result);
  control->waits += waits;
  pause_micros(waits * control->read_micros);
  return result;
}

ssize_t pread(int file, void *buffer, size_t bytes, off_t offset) {
  return pread64(file, buffer, bytes, offset);
}

static int after_sync(long result) {
  if (result == 0) pause_micros(control->sync_micros);
  return (int)result;
}

int fsync(int file) { return after_sync(syscall(SYS_fsync, file)); }

int fdatasync(int file) { return after_sync(syscall(SYS_fdatasync, file)); }

int sync_file_range(int file, off64_t offset, off64_t bytes, unsigned int flags) {
  const long result = syscall(SYS_sync_file_range, file, offset, bytes, flags);
  /* Without these flags the call only starts the write-back. */
  const bool waits = flags & (SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WAIT_AFTER);
  return waits ? after_sync(result) : (int)result;
}
