/* Preloaded into a process, this fails its reads of a byte range of one file with EIO. See bad-sector.ts. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

/* The file that BAD_SECTOR names, which all processes map. Its layout must match bad-sector.ts. */
static struct {
  _Atomic uint64_t device, inode, start, end, failures_max, failures;
} *control;

static size_t (*next_fread)(void *, size_t, size_t, FILE *);

__attribute__((constructor)) static void map_control(void) {
  next_fread = dlsym(RTLD_NEXT, "fread_unlocked");
  const char *path = getenv("BAD_SECTOR");
  const int file = path == NULL ? -1 : open(path, O_RDWR);
  control = mmap(NULL, sizeof *control, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  if (control == MAP_FAILED) {
    fputs("bad-sector: BAD_SECTOR must name the control file\n", stderr);
    _exit(1);
  }
  close(file);
}

static bool is_bad_file(int file) {
  struct stat status;
  if (control == NULL || control->failures >= control->failures_max) return false;
  return fstat(file, &status) == 0 && status.st_dev == control->device && status.st_ino == control->inode;
}

static bool fails(uint64_t offset, size_t bytes) {
  if (offset >= control->end || offset + bytes <= control->start) return false;
  control->failures++;
  errno = EIO;
  return true;
}

ssize_t pread64(int file, void *buffer, size_t bytes, off64_t offset) {
  if (is_bad_file(file) && fails(offset, bytes)) return -1;
  return syscall(SYS_pread64, file, buffer, bytes, offset);
}

ssize_t pread(int file, void *buffer, size_t bytes, off_t offset) {
  return pread64(file, buffer, bytes, offset);
}

ssize_t read(int file, void *buffer, size_t bytes) {
  if (is_bad_file(file) && fails(lseek(file, 0, SEEK_CUR), bytes)) return -1;
  return syscall(SYS_read, file, buffer, bytes);
}

/* RocksDB reads its logs with this function, whose calls of read stay within the C library. */
#undef fread_unlocked
size_t fread_unlocked(void *buffer, size_t size, size_t count, FILE *stream) {
  if (is_bad_file(fileno(stream)) && fails(ftello(stream), size * count)) return 0;
  return next_fread(buffer, size, count, stream);
}
