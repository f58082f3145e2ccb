/*
 * Preloaded into redis-benchmark, this sends WAIT 1 after each pipeline of SET or INCR, and withholds the replies until
 * WAIT returns. A write thus counts only when a replica has it. See redis.ts.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#define FILES_MAX 1024
#define REPLIES_MAX 16384

static const char wait_one[] = "*3\r\n$4\r\nWAIT\r\n$1\r\n1\r\n$1\r\n0\r\n";

static struct {
  /* Reply lines still expected, including WAIT's. 0 if nothing is withheld. */
  int open;
  size_t length;
  char replies[REPLIES_MAX];
} held[FILES_MAX];

static int begins_with(const char *bytes, size_t length, const char *text) {
  return length >= strlen(text) && memcmp(bytes, text, strlen(text)) == 0;
}

ssize_t send(int file, const void *bytes, size_t length, int flags) {
  const int writes =
      begins_with(bytes, length, "*3\r\n$3\r\nSET\r\n") || begins_with(bytes, length, "*2\r\n$4\r\nINCR\r\n");
  if (!writes) return syscall(SYS_sendto, file, bytes, length, flags, NULL, 0);
  const size_t whole = length + sizeof wait_one - 1;
  char *all = malloc(whole);
  if (all == NULL || file >= FILES_MAX) abort();
  memcpy(all, bytes, length);
  memcpy(all + length, wait_one, sizeof wait_one - 1);
  const ssize_t sent = syscall(SYS_sendto, file, all, whole, flags, NULL, 0);
  /* Each command starts with an asterisk, and keys and values contain none. */
  for (size_t i = 0; i < whole; i++) held[file].open += all[i] == '*';
  free(all);
  /* It always fits into an empty socket buffer. */
  if (sent != (ssize_t)whole) abort();
  return (ssize_t)length;
}

ssize_t recv(int file, void *bytes, size_t length, int flags) {
  if (file >= FILES_MAX || held[file].open == 0)
    return syscall(SYS_recvfrom, file, bytes, length, flags, NULL, NULL);
  char *replies = held[file].replies;
  const size_t before = held[file].length;
  const ssize_t got =
      syscall(SYS_recvfrom, file, replies + before, REPLIES_MAX - before, flags, NULL, NULL);
  if (got <= 0) return got;
  size_t end = before + (size_t)got;
  for (size_t i = before; i < end; i++) held[file].open -= replies[i] == '\n';
  held[file].length = end;
  if (held[file].open > 0) {
    errno = EAGAIN;
    return -1;
  }
  /* All but the last line, which is the reply to WAIT. */
  for (end--; replies[end - 1] != '\n'; end--) continue;
  if (end > length) abort();
  memcpy(bytes, replies, end);
  held[file].length = 0;
  return (ssize_t)end;
}
