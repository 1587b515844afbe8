// The structures that cgofuse and dfs share with WinFsp's library on amd64.

#include <stdint.h>

struct when { int64_t sec, nsec; };

struct attrs {
	uint32_t dev;
	uint64_t ino;
	uint32_t mode;
	uint16_t nlink;
	uint32_t uid, gid, rdev;
	int64_t size;
	struct when atime, mtime, ctime;
	int32_t blksize;
	int64_t blocks;
	struct when birth;
	uint32_t flags, reserved[7];
};

struct space { uint64_t bsize, frsize, blocks, bfree, bavail, files, ffree, favail, fsid, flag, namemax; };
struct info { int32_t flags, unused[3]; uint64_t fh, lock_owner; };
struct connection { uint32_t major, minor, async_read, max_write, readahead, capable, want, reserved[25]; };
struct context { void *fuse; uint32_t uid, gid; int32_t pid; void *data; uint32_t umask; };

enum { READDIR_PLUS = 1 << 21, STAT_EX = 1 << 23, DELETE_ACCESS = 1 << 24, IGNORES_CASE = 1 << 29 };
enum { TYPE = 0170000, DIRECTORY = 0040000, LINK = 0120000 };
enum { FLAG_SYSTEM = 0x80, FLAG_ARCHIVE = 0x800, FLAG_READONLY = 0x1000, FLAG_HIDDEN = 0x8000 };
enum { DELETE_OK = 0x40000000 };

typedef const char *path;
typedef int (*filler)(void *, const char *name, const struct attrs *, int64_t next);

struct operations {
	int (*getattr)(path, struct attrs *);
	void *getdir;
	int (*readlink)(path, char *, size_t);
	void *mknod;
	int (*mkdir)(path, uint32_t);
	int (*unlink)(path), (*rmdir)(path);
	void *symlink;
	int (*rename)(path, path);
	void *link;
	int (*chmod)(path, uint32_t), (*chown)(path, uint32_t, uint32_t);
	void *truncate, *utime;
	int (*open)(path, struct info *);
	int (*read)(path, char *, size_t, int64_t, struct info *), (*write)(path, char *, size_t, int64_t, struct info *);
	int (*statfs)(path, struct space *);
	int (*flush)(path, struct info *), (*release)(path, struct info *), (*fsync)(path, int, struct info *);
	void *setxattr;
	int (*getxattr)(path, const char *, char *, size_t);
	void *listxattr, *removexattr;
	int (*opendir)(path, struct info *);
	int (*readdir)(path, void *, filler, int64_t, struct info *);
	int (*releasedir)(path, struct info *);
	void *fsyncdir;
	void *(*init)(struct connection *);
	void (*destroy)(void *);
	int (*access)(path, int);
	int (*create)(path, uint32_t, struct info *);
	int (*ftruncate)(path, int64_t, struct info *);
	int (*fgetattr)(path, struct attrs *, struct info *);
	void *lock;
	int (*utimens)(path, const struct when *);
	void *unused1[8];
	int (*getpath)(path, char *, size_t, struct info *);
	void *unused2[7];
	int (*setchgtime)(path, const struct when *), (*setcrtime)(path, const struct when *);
	int (*chflags)(path, uint32_t);
	void *unused3[2];
};

// The beginning of a request from the driver. The fields after hint are those of a request to open.
struct request {
	uint16_t version, size;
	uint32_t kind;
	uint64_t hint;
	uint32_t options, attributes, descriptor;
	uint64_t allocation, token;
	uint32_t access, unused[7];
	uint16_t name_at, name_size; // of the driver's name of a file that is deleted or renamed
	_Alignas(8) uint16_t buffer[2048];
};

enum { OPEN = 1, CLEANUP = 3, READ = 5, WRITE = 6, SET_INFO = 8, FLUSH = 11, OTHER = 12 };
