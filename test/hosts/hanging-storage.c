/* Preloaded into a host: once the file $STORAGE_HANGS exists, no flush to the disk returns. */
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

static int flush(long call, int fd) {
  while (access(getenv("STORAGE_HANGS"), F_OK) == 0) sleep(1);
  return syscall(call, fd);
}

int fsync(int fd) { return flush(SYS_fsync, fd); }

int fdatasync(int fd) { return flush(SYS_fdatasync, fd); }
