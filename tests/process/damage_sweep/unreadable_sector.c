// Preloaded into a process, this library fails the reads of one sector with EIO.
//
// UNREADABLE_SECTOR is "DEVICE INODE OFFSET". The sector is unreadable for as long as it begins with MARK, so a write heals
// it, as on a disk that remaps sectors.

#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static unsigned long long device, inode;
static long long sector;

// Cairn reads from the page cache with preadv2, without the C library. A bad sector is never in that cache, so the call is
// told that it would have to wait, and the caller falls back to pread.
static bool hide_page_cache(void) {
    struct sock_filter steps[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_preadv2, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EAGAIN),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog filter = {sizeof steps / sizeof *steps, steps};
    return prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 && prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter) == 0;
}

__attribute__((constructor)) static void set_up(void) {
    const char *place = getenv("UNREADABLE_SECTOR");
    if (!place || sscanf(place, "%llu %llu %lld", &device, &inode, &sector) != 3 || !hide_page_cache()) {
        fputs("the unreadable sector cannot be set up\n", stderr);
        abort();
    }
}

// Opens the file again, because `fd` may accept only aligned reads.
static bool is_marked(int fd) {
    char path[32];
    unsigned char head[16];
    snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    int again = open(path, O_RDONLY | O_CLOEXEC);
    long got = syscall(SYS_pread64, again, head, sizeof head, sector);
    close(again);
    bool marked = got > 0;
    for (long at = 0; at < got; at++) {
        marked &= head[at] == MARK;
    }
    return marked;
}

// Returns how many of `count` bytes may be read, or -1 with errno set. A negative offset stands for the file position.
static ssize_t readable(int fd, size_t count, off64_t offset) {
    struct stat file;
    if (count == 0 || fstat(fd, &file) != 0 || file.st_dev != device || file.st_ino != inode) {
        return (ssize_t)count;
    }
    off64_t start = offset < 0 ? lseek64(fd, 0, SEEK_CUR) : offset;
    bool ends_before = start < sector && count <= (size_t)(sector - start);
    if (ends_before || start >= sector + SECTOR || start >= file.st_size || !is_marked(fd)) {
        return (ssize_t)count;
    }
    // A buffered read returns the bytes before the sector, and a direct read fails as a whole.
    if (start < sector && !(fcntl(fd, F_GETFL) & O_DIRECT)) {
        return sector - start;
    }
    errno = EIO;
    return -1;
}

ssize_t read(int fd, void *buffer, size_t count) {
    ssize_t allowed = readable(fd, count, -1);
    return allowed < 0 ? -1 : syscall(SYS_read, fd, buffer, allowed);
}

ssize_t pread64(int fd, void *buffer, size_t count, off64_t offset) {
    ssize_t allowed = readable(fd, count, offset);
    return allowed < 0 ? -1 : syscall(SYS_pread64, fd, buffer, allowed, offset);
}

ssize_t copy_file_range(int from, off64_t *from_offset, int to, off64_t *to_offset, size_t count, unsigned flags) {
    ssize_t allowed = readable(from, count, from_offset ? *from_offset : -1);
    return allowed < 0 ? -1 : syscall(SYS_copy_file_range, from, from_offset, to, to_offset, allowed, flags);
}
