// A stand-in for winfsp-x64.dll, written from what the source of WinFsp 2.2 does. cgofuse loads it in dfsd.exe.
//
// There is no driver. A test sends the driver's requests over TCP, one for each connection, and the stand-in makes the
// calls that WinFsp would make. It has one thread, and knows no sharing modes, locks or caches.
//
// The variable STANDIN names a directory:
//
//	port        written by the stand-in: where it listens
//	hold-STAGE  while this exists, the stand-in waits at that stage, and says so with the file at-STAGE
//	refuse      the mount point cannot be created
//	options     replaces the options of the mount

#include <winsock2.h>
#include <windows.h>
#include <winternl.h>
#include <sddl.h>
#include <errno.h>
#include <stdio.h>

#include "abi.h"

#define EXPORT __declspec(dllexport)
#define NONE ((uint32_t)-1)

static struct operations fs;
static uint32_t wants; // capabilities that the file system has chosen
static struct { char security[1024], name[64], label[64]; long uid, gid, umask, flush_on_cleanup; } option;
static struct volume { SOCKET listener; } *volatile volume;
static volatile int exited;

static struct context mounter, caller;
static struct request request;
static DWORD dispatcher;

static const char *control(const char *prefix, const char *name) {
	static char file[1024];
	snprintf(file, sizeof file, "%s\\%s%s", getenv("STANDIN"), prefix, name);
	return file;
}

static int exists(const char *file) { return GetFileAttributesA(file) != INVALID_FILE_ATTRIBUTES; }

static void hold(const char *stage) {
	if (exists(control("hold-", stage)))
		fclose(fopen(control("at-", stage), "w"));
	while (exists(control("hold-", stage)))
		Sleep(10);
}

#include "access.c"
#include "requests.c"

EXPORT struct context *fuse_get_context(void) { return GetCurrentThreadId() == dispatcher ? &caller : &mounter; }
EXPORT void fuse_exit(void *fuse) { exited = 1; }

EXPORT struct request **FspFileSystemGetOperationContext(void) {
	static struct request *both[2] = {&request}; // and the response
	return GetCurrentThreadId() == dispatcher ? both : NULL;
}

// cgofuse needs these two names, but calls them only for a file system that parses options.
EXPORT void fuse_opt_parse(void) { abort(); }
EXPORT void fuse_opt_free_args(void) { abort(); }

EXPORT int fuse_notify(void *fuse, path changed, uint32_t actions) {
	enum { MKDIR = 1, RMDIR = 2, CREATE = 4, UNLINK = 8 };
	if (!volume) {
		fputs("stand-in: notification without a volume\n", stderr);
		*(volatile SOCKET *)&volume->listener = 0; // WinFsp crashes here
	}
	name upper;
	strcpy(upper, changed);
	if (wants & IGNORES_CASE)
		capitals(upper);
	report(actions & (MKDIR | CREATE) ? "added" : actions & (RMDIR | UNLINK) ? "removed" : "modified", upper);
	return 0;
}

static void parse(char *list) {
	for (char *o = strtok(list, ","); o; o = strtok(NULL, ",")) { // WinFsp ignores unknown options
		sscanf(o, "uid=%ld", &option.uid);
		sscanf(o, "gid=%ld", &option.gid);
		sscanf(o, "umask=%lo", &option.umask);
		sscanf(o, "FlushOnCleanup=%ld", &option.flush_on_cleanup);
		sscanf(o, "FileSecurity=%1023s", option.security);
		sscanf(o, "volname=%63[^,]", option.label);
		sscanf(o, "ExactFileSystemName=%63s", option.name);
		if (sscanf(o, "FileSystemName=%58s", option.name + 5) == 1)
			memcpy(option.name, "FUSE-", 5);
	}
}

// probe asks what WinFsp asks before it creates the volume, and returns an error that ends the mount.
static int probe(void) {
	struct space space;
	struct attrs st;
	name text;
	int err = fs.statfs("/", &space);
	if (err || (err = fs.getattr("/", &st)))
		return err;
	if ((has_links = fs.readlink("/", text, sizeof text) != -ENOSYS))
		fs.getattr("/.", &st);
	fs.getxattr("/", "does-not-exist", text, sizeof text);
	return 0;
}

NTSTATUS NTAPI NtCreateSymbolicLinkObject(HANDLE *, ACCESS_MASK, OBJECT_ATTRIBUTES *, UNICODE_STRING *);

// define_letter creates a drive letter that lasts as long as its handle.
static HANDLE define_letter(char letter) {
	WCHAR text[] = L"\\DosDevices\\?:";
	text[12] = letter;
	UNICODE_STRING link, target;
	RtlInitUnicodeString(&link, text);
	RtlInitUnicodeString(&target, L"\\Device\\Null");
	OBJECT_ATTRIBUTES object = {.Length = sizeof object, .ObjectName = &link};
	HANDLE handle;
	return exists(control("", "refuse")) || NtCreateSymbolicLinkObject(&handle, DELETE, &object, &target) ? 0 : handle;
}

static SOCKET listen_on_loopback(void) {
	struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	int size = sizeof at;
	SOCKET s = socket(AF_INET, SOCK_STREAM, 0);
	if (bind(s, (void *)&at, size) || listen(s, 8) || getsockname(s, (void *)&at, &size))
		abort();
	FILE *f = fopen(control("", "port"), "w");
	fprintf(f, "%d", ntohs(at.sin_port));
	fclose(f);
	return s;
}

static DWORD WINAPI dispatch(void *unused) {
	static char line[sizeof reply];
	while (!exited) {
		fd_set ready = {1, {volume->listener}};
		if (select(0, &ready, NULL, NULL, &(struct timeval){0, 20000}) != 1)
			continue;
		SOCKET s = accept(volume->listener, NULL, NULL);
		int size = 0;
		for (int n; (n = recv(s, line + size, sizeof line - 1 - size, 0)) > 0;)
			size += n;
		line[size] = 0;
		answer(line);
		send(s, reply, replied, 0);
		closesocket(s);
	}
	return 0;
}

EXPORT int fuse_main_real(int argc, char **argv, const struct operations *ops, size_t size, void *data) {
	if (size != sizeof fs)
		abort();
	setvbuf(stderr, NULL, _IONBF, 0);
	fs = *ops;
	option.uid = option.gid = option.umask = UNSET;
	FILE *other = fopen(control("", "options"), "r");
	if (other) {
		name list;
		parse(fgets(list, sizeof list, other));
		fclose(other);
	}
	for (int i = 2; i + 1 < argc && !other; i++)
		if (!strcmp(argv[i], "-o"))
			parse(argv[++i]);
	if (!read_security()) {
		fputs("Cannot create WinFsp-FUSE file system: invalid file security.\n", stderr);
		return 1;
	}

	mounter = (struct context){&fs, NONE, NONE, -1, data};
	struct connection c = {7, 12, .capable = READDIR_PLUS | STAT_EX | DELETE_ACCESS | IGNORES_CASE};
	mounter.data = fs.init(&c);
	wants = c.want;
	HANDLE letter = NULL;
	if (!probe()) {
		hold("probed");
		static struct volume created;
		created.listener = listen_on_loopback();
		volume = &created;
		if ((letter = define_letter(argv[1][strncmp(argv[1], "\\\\.\\", 4) ? 0 : 4]))) {
			HANDLE thread = CreateThread(NULL, 0, dispatch, NULL, CREATE_SUSPENDED, &dispatcher);
			ResumeThread(thread);
			WaitForSingleObject(thread, INFINITE);
			dispatcher = 0;
			CloseHandle(letter);
		} else {
			fputs("Cannot set WinFsp-FUSE file system mount point.\n", stderr);
		}
		volume = NULL;
		closesocket(created.listener);
		hold("deleted");
	}
	fs.destroy(mounter.data);
	return !letter;
}
