/*
 * Fails reads of a file named gyre.db with EIO, through LD_PRELOAD. The file $GYRE_READ_PLAN has one byte for each
 * read, the next one last: "x" fails, and any other succeeds. A read uses up its byte. Without one, it succeeds.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static int is_database(int fd) {
  char link[32], path[4096];
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  ssize_t length = readlink(link, path, sizeof path);
  return length >= 8 && memcmp(path + length - 8, "/gyre.db", 8) == 0;
}

static int takes_failure(void) {
  int plan = open(getenv("GYRE_READ_PLAN"), O_RDWR);
  if (plan < 0) return 0;
  char step = '.';
  off_t last = lseek(plan, -1, SEEK_END);
  if (last >= 0 && (read(plan, &step, 1) != 1 || ftruncate(plan, last) != 0)) abort();
  close(plan);
  return step == 'x';
}

ssize_t pread64(int fd, void *bytes, size_t length, off64_t at) {
  static ssize_t (*real)(int, void *, size_t, off64_t);
  if (real == NULL) real = dlsym(RTLD_NEXT, "pread64");
  if (!is_database(fd) || !takes_failure()) return real(fd, bytes, length, at);
  errno = EIO;
  return -1;
}

ssize_t pread(int fd, void *bytes, size_t length, off_t at) { return pread64(fd, bytes, length, at); }
