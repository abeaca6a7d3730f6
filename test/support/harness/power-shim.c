/*
 * Simulates power cuts through LD_PRELOAD. Records every unsynced write to a file below $GYRE_POWER_DATA in
 * $GYRE_POWER_LOG/<inode>, with the old and the new bytes. An fsync that has ended clears what was recorded before it
 * began, and takes $GYRE_POWER_SYNC_US microseconds longer. After the process is killed, power-files.ts undoes some or
 * all of the recorded writes.
 *
 * While the file $GYRE_POWER_LOG/hang exists, fsyncs of SQLite's log wait, and create the file `hanging`. If `fail`
 * exists when the wait ends, the fsync fails as on Linux: each open descriptor reports EIO once, and what was written
 * stays readable but never reaches the disk. With `fail`, a second fsync of the log ends the wait too.
 *
 * The shim follows the checkpoints that run on another thread, which it knows by the descriptors that such a thread has
 * opened. It appends a letter to $GYRE_POWER_LOG/steps as each step begins. If the file `fail-LETTER` exists, the fsync
 * of that step fails as above. If `cut-LETTER` exists, the process is killed in that fsync.
 *
 * While the file $GYRE_POWER_LOG/quota exists, a write fails with ENOSPC if it would make the files directly in
 * $GYRE_POWER_DATA larger, in sum, than the number of bytes in it.
 *
 * Directory operations (create, rename, unlink) count as durable at once. Only the functions that Node, libuv and
 * SQLite call are interposed. Bun opens and writes its own files without them, so power-preload.ts passes on its
 * main thread's writes to the log. The shim finds any other erasure of the log's header by reading it.
 */
#define _GNU_SOURCE
#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/types.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#define FDS_MAX 65536
enum { WRITE = 0, TRUNCATE = 1, SYNCED = 2, FAILED = 3 };

/* The steps of a checkpoint, as in power-files.ts. NO_SPACE is only recorded, and followed by IDLE. */
enum { IDLE = '-', SYNC_LOG = 'l', COPY = 'd', ERASE_HEADER = 'h', REUSE_LOG = 'r', NO_SPACE = 'f' };
#define WAL_HEADER_BYTES 32
/* Descriptors whose opening was not seen are looked for below this number. */
#define UNSEEN_FDS_MAX 1024

static char tracked[FDS_MAX], is_wal[FDS_MAX], owes_error[FDS_MAX], is_checkpointer[FDS_MAX];
static _Atomic ino_t wal_inode;
/* The log's header when it was last seen. Like `step` and `was_erased`, it is guarded by `lock`. */
static char wal_header[WAL_HEADER_BYTES];
static const char ERASED[WAL_HEADER_BYTES];
static char step = IDLE, was_erased;
static const char *data_dir, *log_dir;
static useconds_t sync_us;
/* Held from recording an operation until it is done, because fsyncs run on other threads. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static int (*real_open)(const char *, int, ...);
static int (*real_openat)(int, const char *, int, ...);
static ssize_t (*real_pwrite)(int, const void *, size_t, off_t);
static ssize_t (*real_write)(int, const void *, size_t);
static ssize_t (*real_writev)(int, const struct iovec *, int);
static int (*real_ftruncate)(int, off_t);
static int (*real_fsync)(int);
static int (*real_fdatasync)(int);
static int (*real_close)(int);
static int (*real_unlink)(const char *);
static int (*real_unlinkat)(int, const char *, int);
static int (*real_remove)(const char *);
static int (*real_rename)(const char *, const char *);

__attribute__((constructor)) static void init(void) {
  if (real_open != NULL) return;
  real_openat = dlsym(RTLD_NEXT, "openat64");
  real_pwrite = dlsym(RTLD_NEXT, "pwrite64");
  real_write = dlsym(RTLD_NEXT, "write");
  real_writev = dlsym(RTLD_NEXT, "writev");
  real_ftruncate = dlsym(RTLD_NEXT, "ftruncate64");
  real_fsync = dlsym(RTLD_NEXT, "fsync");
  real_fdatasync = dlsym(RTLD_NEXT, "fdatasync");
  real_close = dlsym(RTLD_NEXT, "close");
  real_unlink = dlsym(RTLD_NEXT, "unlink");
  real_unlinkat = dlsym(RTLD_NEXT, "unlinkat");
  real_remove = dlsym(RTLD_NEXT, "remove");
  real_rename = dlsym(RTLD_NEXT, "rename");
  data_dir = getenv("GYRE_POWER_DATA");
  log_dir = getenv("GYRE_POWER_LOG");
  if (getenv("GYRE_POWER_SYNC_US") != NULL) sync_us = atoi(getenv("GYRE_POWER_SYNC_US"));
  if (log_dir != NULL) mkdir(log_dir, 0700);
  real_open = dlsym(RTLD_NEXT, "open64");
}

static int is_data(const char *path) {
  return data_dir != NULL && log_dir != NULL && path != NULL &&
         strncmp(path, data_dir, strlen(data_dir)) == 0 && strstr(path, "/lock") == NULL;
}

static void log_path(char *out, size_t size, ino_t inode) {
  snprintf(out, size, "%s/%llu", log_dir, (unsigned long long)inode);
}

static uint64_t now_ns(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000000000ull + now.tv_nsec;
}

/* Records an operation with the bytes that it replaces: `old`, or if that is null, those in the file now. */
static void record_over(int fd, uint64_t type, off_t offset, const void *old, const void *bytes, size_t length) {
  struct stat st;
  /* A deleted file does not outlive the cut. */
  if (fstat(fd, &st) != 0 || st.st_nlink == 0) return;
  char path[4096];
  log_path(path, sizeof path, st.st_ino);
  int log = real_open(path, O_CREAT | O_WRONLY | O_APPEND, 0600);
  if (log < 0) return;
  uint64_t head[5] = {type, (uint64_t)offset, length, (uint64_t)st.st_size, now_ns()};
  size_t total = sizeof head + length + (type == WRITE ? length : 0);
  char *buffer = calloc(1, total);
  memcpy(buffer, head, sizeof head);
  char name[64];
  snprintf(name, sizeof name, "/proc/self/fd/%d", fd);
  /* Reopen, because fd may be write-only. After a short read at the end of the file the rest stays zero. */
  int reader = real_open(name, O_RDONLY);
  if (reader >= 0) {
    if (pread(reader, buffer + sizeof head, length, offset) < 0) { /* nothing was there */ }
    real_close(reader);
  }
  if (old != NULL) memcpy(buffer + sizeof head, old, length);
  if (type == WRITE) memcpy(buffer + sizeof head + length, bytes, length);
  if (real_write(log, buffer, total) < 0) abort();
  free(buffer);
  real_close(log);
}

/* Call before the operation. */
static void record(int fd, uint64_t type, off_t offset, const void *bytes, size_t length) {
  record_over(fd, type, offset, NULL, bytes, length);
}

/* The path of a control file, or of the mark that an fsync of the recorded file has failed. */
static const char *named(char *out, const char *base, const char *name) {
  snprintf(out, 4200, "%s%s", base, name);
  return out;
}

static void enter(char next) {
  char path[4200];
  step = next;
  int log = real_open(named(path, log_dir, "/steps"), O_CREAT | O_WRONLY | O_APPEND, 0600);
  if (log >= 0 && real_write(log, &next, 1) < 0) abort();
  if (log >= 0) real_close(log);
}

/* Reads the log's header again. With `is_unseen`, an erasure since the last look is recorded as a write. */
static void look_at_header(int fd, int is_unseen) {
  char now[WAL_HEADER_BYTES] = {0};
  int is_whole = pread(fd, now, sizeof now, 0) == sizeof now;
  int is_erased = memcmp(now, ERASED, sizeof now) == 0;
  if (is_whole && is_erased && memcmp(wal_header, ERASED, sizeof now) != 0) {
    if (is_unseen) record_over(fd, WRITE, 0, wal_header, ERASED, sizeof now);
    was_erased = 1;
  } else if (was_erased && !is_erased) {
    was_erased = 0;
    enter(REUSE_LOG);
  }
  memcpy(wal_header, now, sizeof now);
}

/* Whether the quota, if there is one, lets the files grow by `more` bytes. */
static int fits_quota(off_t more) {
  char path[4200], text[32] = {0};
  struct stat st;
  int quota = real_open(named(path, log_dir, "/quota"), O_RDONLY);
  if (quota < 0) return 1;
  ssize_t length = read(quota, text, sizeof text - 1);
  real_close(quota);
  DIR *directory = length > 0 ? opendir(data_dir) : NULL;
  if (directory == NULL) return 1;
  long long used = more;
  for (struct dirent *entry; (entry = readdir(directory)) != NULL;) {
    if (fstatat(dirfd(directory), entry->d_name, &st, 0) == 0 && S_ISREG(st.st_mode)) used += st.st_size;
  }
  closedir(directory);
  return used <= atoll(text);
}

static int has_space(int fd, off_t size) {
  struct stat st;
  return fstat(fd, &st) != 0 || size <= st.st_size || fits_quota(size - st.st_size);
}

/* Bun's probe for free space is written unseen. It fails at its fsync instead, as it would on NFS. */
static int is_probe_over_quota(int fd) {
  char name[64], path[4096] = {0};
  if (tracked[fd] || fits_quota(0)) return 0;
  snprintf(name, sizeof name, "/proc/self/fd/%d", fd);
  return readlink(name, path, sizeof path - 1) > 0 && is_data(path) && strstr(path, ".probe") != NULL;
}

/* Call with `lock`, which it releases. */
static int refuse_write(int fd) {
  if (is_checkpointer[fd] && step == COPY) {
    enter(NO_SPACE);
    enter(IDLE);
  }
  pthread_mutex_unlock(&lock);
  errno = ENOSPC;
  return -1;
}

/* How often a record was cleared. */
static _Atomic uint64_t clearings;

static void forget(ino_t inode) {
  clearings++;
  char path[4096];
  log_path(path, sizeof path, inode);
  real_unlink(path);
  real_unlink(strcat(path, ".failed"));
}

static void forget_path(const char *path) {
  struct stat st;
  if (!is_data(path) || stat(path, &st) != 0) return;
  forget(st.st_ino);
  if (st.st_ino == wal_inode) wal_inode = 0;
}

static int opened(int fd, const char *path, int flags) {
  if (fd < 0 || fd >= FDS_MAX) return fd;
  tracked[fd] = (flags & O_ACCMODE) != O_RDONLY && is_data(path);
  /* A backup has a database and a log of the same names, which take no part in the node's checkpoints. */
  int is_live = tracked[fd] && strstr(path + strlen(data_dir), "/backups/") == NULL;
  is_wal[fd] = is_live && strstr(path, "/gyre.db-wal") != NULL;
  owes_error[fd] = 0;
  const char *name = is_live ? strrchr(path, '/') : NULL;
  is_checkpointer[fd] = name != NULL && (is_wal[fd] || strcmp(name, "/gyre.db") == 0) && gettid() != getpid();
  struct stat st;
  if (is_wal[fd] && fstat(fd, &st) == 0 && st.st_ino != wal_inode) {
    pthread_mutex_lock(&lock);
    wal_inode = st.st_ino;
    memset(wal_header, 0, sizeof wal_header);
    was_erased = 0;
    look_at_header(fd, 0);
    pthread_mutex_unlock(&lock);
  }
  return fd;
}

static int is_tracked(int fd) {
  return fd >= 0 && fd < FDS_MAX && tracked[fd];
}

/* Replaces O_TRUNC with a recorded truncation, so that it can be undone. */
static int open_by(int directory, const char *path, int flags, int mode) {
  init();
  int truncates = (flags & O_TRUNC) != 0 && is_data(path);
  int fd = real_openat(directory, path, truncates ? flags & ~O_TRUNC : flags, mode);
  opened(fd, path, flags);
  if (truncates && fd >= 0) ftruncate64(fd, 0);
  return fd;
}

#define MODE_OF(flags, mode)                       \
  int mode = 0;                                    \
  if ((flags & (O_CREAT | O_TMPFILE)) != 0) {      \
    va_list arguments;                             \
    va_start(arguments, flags);                    \
    mode = va_arg(arguments, int);                 \
    va_end(arguments);                             \
  }

int open(const char *path, int flags, ...) {
  MODE_OF(flags, mode)
  return open_by(AT_FDCWD, path, flags, mode);
}

int open64(const char *path, int flags, ...) {
  MODE_OF(flags, mode)
  return open_by(AT_FDCWD, path, flags, mode);
}

int openat(int directory, const char *path, int flags, ...) {
  MODE_OF(flags, mode)
  return open_by(directory, path, flags, mode);
}

int openat64(int directory, const char *path, int flags, ...) {
  MODE_OF(flags, mode)
  return open_by(directory, path, flags, mode);
}

ssize_t pwrite64(int fd, const void *bytes, size_t length, off_t offset) {
  init();
  if (!is_tracked(fd)) return real_pwrite(fd, bytes, length, offset);
  pthread_mutex_lock(&lock);
  if (!has_space(fd, offset + length)) return refuse_write(fd);
  int is_header = is_wal[fd] && offset == 0;
  if (is_header) look_at_header(fd, 1);
  record(fd, WRITE, offset, bytes, length);
  ssize_t written = real_pwrite(fd, bytes, length, offset);
  if (is_header) look_at_header(fd, 0);
  pthread_mutex_unlock(&lock);
  return written;
}

ssize_t pwrite(int fd, const void *bytes, size_t length, off_t offset) {
  return pwrite64(fd, bytes, length, offset);
}

/* For power-preload.ts. Bun also closes its descriptors unseen, so this one is tracked only during the write. */
int write_log(int fd, const void *bytes, size_t length, off_t offset) {
  if (fd < 0 || fd >= FDS_MAX) abort();
  tracked[fd] = is_wal[fd] = 1;
  int written = pwrite64(fd, bytes, length, offset);
  tracked[fd] = is_wal[fd] = 0;
  return written;
}

ssize_t write(int fd, const void *bytes, size_t length) {
  init();
  if (!is_tracked(fd)) return real_write(fd, bytes, length);
  pthread_mutex_lock(&lock);
  off_t offset = lseek(fd, 0, fcntl(fd, F_GETFL) & O_APPEND ? SEEK_END : SEEK_CUR);
  if (!has_space(fd, offset + length)) return refuse_write(fd);
  record(fd, WRITE, offset, bytes, length);
  ssize_t written = real_write(fd, bytes, length);
  pthread_mutex_unlock(&lock);
  return written;
}

ssize_t writev(int fd, const struct iovec *parts, int count) {
  init();
  if (!is_tracked(fd)) return real_writev(fd, parts, count);
  ssize_t total = 0;
  for (int i = 0; i < count; i++) {
    ssize_t written = write(fd, parts[i].iov_base, parts[i].iov_len);
    if (written < 0) return total > 0 ? total : written;
    total += written;
  }
  return total;
}

int ftruncate64(int fd, off_t size) {
  init();
  struct stat st;
  if (!is_tracked(fd) || fstat(fd, &st) != 0) return real_ftruncate(fd, size);
  pthread_mutex_lock(&lock);
  record(fd, TRUNCATE, size, NULL, size < st.st_size ? (size_t)(st.st_size - size) : 0);
  int result = real_ftruncate(fd, size);
  pthread_mutex_unlock(&lock);
  return result;
}

int ftruncate(int fd, off_t size) {
  return ftruncate64(fd, size);
}

static void mark(const char *path, uint64_t type, uint64_t at_ns, int flags) {
  uint64_t head[5] = {type, 0, 0, 0, at_ns};
  int log = real_open(path, O_WRONLY | O_APPEND | flags, 0600);
  if (log >= 0 && real_write(log, head, sizeof head) < 0) abort();
  if (log >= 0) real_close(log);
}

static int has(const char *base, const char *name) {
  char path[4200];
  return access(named(path, base, name), F_OK) == 0;
}

/* The unsynced writes of the file that `fd` has open never reach the disk. `path` is its record. */
static void lose_writes(int fd, const char *path) {
  char name[4200];
  struct stat file, other;
  pthread_mutex_lock(&lock);
  mark(path, FAILED, now_ns(), O_CREAT);
  mark(named(name, path, ".failed"), FAILED, 0, O_CREAT);
  pthread_mutex_unlock(&lock);
  if (fstat(fd, &file) != 0) abort();
  for (int each = 0; each < FDS_MAX; each++) {
    if ((each >= UNSEEN_FDS_MAX && !tracked[each]) || fstat(each, &other) != 0) continue;
    if (other.st_ino == file.st_ino && other.st_dev == file.st_dev) owes_error[each] = 1;
  }
}

/* Waits while the disk hangs. Returns whether this descriptor reports an error. `path` is the file's record. */
static int is_failing(int fd, const char *path) {
  static pthread_mutex_t disk = PTHREAD_MUTEX_INITIALIZER;
  static _Atomic int callers;
  char name[4200];
  callers++;
  pthread_mutex_lock(&disk);
  if (has(log_dir, "/hang")) mark(named(name, log_dir, "/hanging"), FAILED, 0, O_CREAT);
  while (has(log_dir, "/hang") && !(callers > 1 && has(log_dir, "/fail"))) usleep(2000);
  if (real_unlink(named(name, log_dir, "/fail")) == 0) {
    real_unlink(named(name, log_dir, "/hang"));
    lose_writes(fd, path);
  }
  int is_owed = owes_error[fd];
  owes_error[fd] = 0;
  callers--;
  pthread_mutex_unlock(&disk);
  return is_owed;
}

/* Returns the step to which an fsync that begins now belongs. Call with `lock`. */
static char begin_sync(int fd, int is_log) {
  if (is_log) look_at_header(fd, 1);
  if (is_checkpointer[fd] && is_log) enter(SYNC_LOG);
  if (is_checkpointer[fd]) return step;
  return is_log && (step == ERASE_HEADER || step == REUSE_LOG) ? step : IDLE;
}

/* The fsync that ends a step has succeeded. */
static void end_step(char ended) {
  pthread_mutex_lock(&lock);
  if (ended != IDLE && ended == step) enter(step == SYNC_LOG ? COPY : step == COPY ? ERASE_HEADER : IDLE);
  pthread_mutex_unlock(&lock);
}

/* Whether this descriptor reports an error, because the fsync of this step or an earlier one was to fail. */
static int is_step_failing(int fd, const char *path, char of_step) {
  char name[4200], control[] = {'/', 'f', 'a', 'i', 'l', '-', of_step, 0};
  if (of_step != IDLE && real_unlink(named(name, log_dir, control)) == 0) lose_writes(fd, path);
  int is_owed = owes_error[fd];
  owes_error[fd] = 0;
  return is_owed;
}

/* Any descriptor of the file will do, also one whose opening was not seen. */
static int sync_by(int fd, int (*real_sync)(int)) {
  struct stat st, before, after;
  if (log_dir == NULL || fd >= FDS_MAX || fstat(fd, &st) != 0) return real_sync(fd);
  char path[4096];
  log_path(path, sizeof path, st.st_ino);
  if (is_probe_over_quota(fd)) {
    errno = ENOSPC;
    return -1;
  }
  int is_log = is_wal[fd] || st.st_ino == wal_inode;
  pthread_mutex_lock(&lock);
  char of_step = begin_sync(fd, is_log);
  uint64_t began = now_ns();
  int is_recorded = stat(path, &before) == 0;
  uint64_t cleared = clearings;
  pthread_mutex_unlock(&lock);
  if (sync_us > 0) usleep(sync_us);
  char cut[] = {'/', 'c', 'u', 't', '-', of_step, 0};
  if (of_step != IDLE && has(log_dir, cut)) kill(getpid(), SIGKILL);
  if (is_step_failing(fd, path, of_step) || (is_log && is_failing(fd, path))) {
    errno = EIO;
    return -1;
  }
  int result = real_sync(fd);
  if (result != 0) return result;
  if (is_recorded) {
    pthread_mutex_lock(&lock);
    int is_unchanged = cleared == clearings && stat(path, &after) == 0 && after.st_size == before.st_size;
    if (is_unchanged && !has(path, ".failed")) forget(st.st_ino);
    else mark(path, SYNCED, began, 0);
    pthread_mutex_unlock(&lock);
  }
  end_step(of_step);
  return result;
}

int fsync(int fd) {
  init();
  return sync_by(fd, real_fsync);
}

int fdatasync(int fd) {
  init();
  return sync_by(fd, real_fdatasync);
}

int close(int fd) {
  init();
  if (fd >= 0 && fd < FDS_MAX) tracked[fd] = is_wal[fd] = is_checkpointer[fd] = 0;
  return real_close(fd);
}

/* The inode number of a deleted file may be reused. */
int unlink(const char *path) {
  init();
  forget_path(path);
  return real_unlink(path);
}

/* A recursive removal names each file relative to its open directory. */
int unlinkat(int directory, const char *name, int flags) {
  init();
  char link[64], parent[4096] = {0}, path[8400];
  snprintf(link, sizeof link, "/proc/self/fd/%d", directory);
  int is_relative = name[0] != '/' && readlink(link, parent, sizeof parent - 1) > 0;
  snprintf(path, sizeof path, "%s%s%s", parent, is_relative ? "/" : "", name);
  forget_path(path);
  return real_unlinkat(directory, name, flags);
}

int remove(const char *path) {
  init();
  forget_path(path);
  return real_remove(path);
}

int rename(const char *from, const char *to) {
  init();
  forget_path(to);
  return real_rename(from, to);
}
