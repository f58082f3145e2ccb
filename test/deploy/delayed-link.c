// A link between two new TAP devices that delays each frame of one direction (delayed-link.ts).
//   delayed-link FROM TO MICROSECONDS
// It prints "linked" once both devices exist, and exits when one of them is deleted.
#define _GNU_SOURCE
#include <fcntl.h>
#include <linux/if.h>
#include <linux/if_tun.h>
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <time.h>
#include <unistd.h>

// A frame holds an MTU of 1,500 bytes and its header. While the queue is full, the kernel drops frames.
enum { frame_bytes_max = 1536, queued_max = 4096 };

struct frame {
  int64_t due_ns;
  ssize_t length;
  char bytes[frame_bytes_max];
};

static struct frame queue[queued_max];

static int64_t now_ns(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000000000LL + now.tv_nsec;
}

static int create_tap(const char *name) {
  struct ifreq request = {.ifr_flags = IFF_TAP | IFF_NO_PI};
  strncpy(request.ifr_name, name, IFNAMSIZ - 1);
  int fd = open("/dev/net/tun", O_RDWR);
  if (fd < 0 || ioctl(fd, TUNSETIFF, &request) < 0) {
    perror(name);
    exit(1);
  }
  return fd;
}

// A device that is down rejects the frame, which is then lost as on a cable.
static void deliver(int fd, const struct frame *frame) {
  if (frame->length > 0 && write(fd, frame->bytes, frame->length) < 0) return;
}

int main(int argc, char **argv) {
  if (argc != 4) return 2;
  int from = create_tap(argv[1]);
  int to = create_tap(argv[2]);
  int64_t delay_ns = atoll(argv[3]) * 1000;
  puts("linked");
  fflush(stdout);

  uint64_t received = 0, sent = 0;
  for (;;) {
    int64_t now = now_ns();
    while (sent < received && queue[sent % queued_max].due_ns <= now)
      deliver(to, &queue[sent++ % queued_max]);

    int64_t wait_ns = sent < received ? queue[sent % queued_max].due_ns - now : 1000000000;
    struct timespec wait = {wait_ns / 1000000000, wait_ns % 1000000000};
    struct pollfd ends[] = {{from, received - sent < queued_max ? POLLIN : 0}, {to, POLLIN}};
    if (ppoll(ends, 2, &wait, NULL) < 0) continue;
    if ((ends[0].revents | ends[1].revents) & POLLERR) return 0;

    if (ends[0].revents & POLLIN) {
      struct frame *frame = &queue[received++ % queued_max];
      frame->length = read(from, frame->bytes, frame_bytes_max);
      frame->due_ns = now_ns() + delay_ns;
    }
    if (ends[1].revents & POLLIN) {
      struct frame frame;
      frame.length = read(to, frame.bytes, frame_bytes_max);
      deliver(from, &frame);
    }
  }
}
