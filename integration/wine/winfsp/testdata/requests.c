// The driver's requests, and the calls that WinFsp makes for them. A request is a line of fields between tabs: the
// caller's SIDs, a verb, a handle and arguments. The reply has a line for each value, and the result in the last line.

struct handle {
	int open, directory, deletes, watches;
	struct info info;
	name opened; // WinFsp never changes this path, not even after a rename
	name node;   // the driver's name of the file
};

static struct handle handles[64];
static SRWLOCK watching; // guards changes, and the fields of handles that report reads
static char changes[1 << 16], reply[1 << 20];
static int replied;

#define SAY(...) (replied += snprintf(reply + replied, sizeof reply - replied, __VA_ARGS__), reply[replied++] = '\n')
#define EACH(h) for (struct handle *h = handles; h < handles + sizeof handles / sizeof *handles; h++)

static void capitals(name text) {
	WCHAR wide[sizeof(name)];
	CharUpperBuffW(wide, MultiByteToWideChar(CP_UTF8, 0, text, -1, wide, sizeof(name)));
	WideCharToMultiByte(CP_UTF8, 0, wide, -1, text, sizeof(name), NULL, NULL);
}

static int same(path a, path b) {
	name x, y;
	capitals(strcpy(x, a));
	capitals(strcpy(y, b));
	return !strcmp(x, y);
}

// report tells the watchers of a file's directory. An open file goes by the name of its node. Windows compares the
// names of directories byte by byte.
static void report(const char *action, path file) {
	AcquireSRWLockExclusive(&watching);
	EACH(h)
		if (h->open && same(h->node, file))
			file = h->node;
	name dir;
	EACH(h)
		if (h->open && h->watches && strcmp(file, "/") && !strcmp(h->node, parent(dir, file))) {
			size_t used = strlen(changes);
			snprintf(changes + used, sizeof changes - used, "%s %s\n", action, strrchr(file, '/') + 1);
		}
	ReleaseSRWLockExclusive(&watching);
}

static int stat_of(struct handle *h, struct attrs *st) {
	return h->directory ? fs.getattr(h->opened, st) : fs.fgetattr(h->opened, st, &h->info);
}

static uint32_t flags_of(uint32_t attributes) {
	return (attributes & FILE_ATTRIBUTE_READONLY ? FLAG_READONLY : 0) |
		(attributes & FILE_ATTRIBUTE_HIDDEN ? FLAG_HIDDEN : 0) |
		(attributes & FILE_ATTRIBUTE_SYSTEM ? FLAG_SYSTEM : 0) |
		(attributes & FILE_ATTRIBUTE_ARCHIVE ? FLAG_ARCHIVE : 0);
}

static int create(struct handle *h, uint32_t attributes) {
	name dir;
	struct attrs st;
	h->directory = request.options & FILE_DIRECTORY_FILE;
	int err = check(parent(dir, h->opened), h->directory ? FILE_ADD_SUBDIRECTORY : FILE_ADD_FILE);
	if (err)
		return err;
	h->info.flags = 0x100 | 0x400 | 2; // O_CREAT, O_EXCL, O_RDWR
	uint32_t mode = 0700;              // from the default access list of a token
	if (!h->directory)
		err = fs.create(h->opened, mode, &h->info);
	else if (!(err = fs.mkdir(h->opened, mode)))
		err = fs.opendir(h->opened, &h->info);
	if (!err && attributes)
		err = fs.chflags(h->opened, flags_of(attributes) | (h->directory ? 0 : FLAG_ARCHIVE));
	return err ?: stat_of(h, &st);
}

static int open_existing(struct handle *h) {
	struct attrs st;
	int err = h->deletes && wants & DELETE_ACCESS ? fs.access(h->opened, DELETE_OK) : 0;
	if (err || (err = fs.getattr(h->opened, &st)))
		return err;
	h->directory = (st.mode & TYPE) == DIRECTORY;
	if (request.access & FILE_WRITE_DATA)
		h->info.flags = request.access & FILE_READ_DATA ? 2 : 1;
	else if (request.access & FILE_APPEND_DATA && !h->directory)
		h->info.flags = 1; // never O_APPEND
	return (h->directory ? fs.opendir : fs.open)(h->opened, &h->info);
}

// open_file is CreateFile. how is "open", "create", or "overwrite", which also creates.
static int open_file(struct handle *h, path file, const char *how, uint32_t attributes) {
	struct handle made = {.deletes = request.options & FILE_DELETE_ON_CLOSE};
	strcpy(made.opened, file);
	int overwrites = !strcmp(how, "overwrite"), creates = !strcmp(how, "create"), err = 0;
	if (!creates) {
		err = check(file, request.access | (overwrites ? FILE_WRITE_DATA : 0) | (made.deletes ? DELETE : 0));
		err = err ?: open_existing(&made);
		creates = overwrites && err == -ENOENT;
	}
	if (creates)
		err = create(&made, attributes);
	if (err)
		return err;
	if (fs.getpath(file, made.node, sizeof made.node, &made.info))
		capitals(strcpy(made.node, file));
	if (!same(made.node, file))
		return NAME_INVALID;
	made.open = 1;
	AcquireSRWLockExclusive(&watching);
	*h = made;
	ReleaseSRWLockExclusive(&watching);
	SAY("%s", h->node);
	if (creates)
		report("added", h->node);
	else if (overwrites && !(err = fs.ftruncate(file, 0, &h->info)) && attributes)
		err = fs.chflags(file, flags_of(attributes) | FLAG_ARCHIVE);
	return err;
}

// name_in_request adds the driver's name of a file to the request.
static void name_in_request(struct handle *h) {
	int units = MultiByteToWideChar(CP_UTF8, 0, h->node, -1, request.buffer, sizeof(name));
	for (int i = 0; i < units; i++)
		request.buffer[i] = request.buffer[i] == '/' ? '\\' : request.buffer[i];
	request.name_size = 2 * units;
}

// close_file is the cleanup and the close of a handle. Neither can return an error.
static int close_file(struct handle *h) {
	if (!h->directory && option.flush_on_cleanup)
		fs.flush(h->opened, &h->info);
	if (h->deletes) {
		name_in_request(h);
		(h->directory ? fs.rmdir : fs.unlink)(h->opened);
		report("removed", h->node);
	}
	if (!h->directory && !option.flush_on_cleanup)
		fs.flush(h->opened, &h->info);
	(h->directory ? fs.releasedir : fs.release)(h->opened, &h->info);
	AcquireSRWLockExclusive(&watching);
	h->open = 0;
	ReleaseSRWLockExclusive(&watching);
	return 0;
}

static int read_file(struct handle *h, int64_t at) {
	static char bytes[1 << 16];
	int n = fs.read(h->opened, bytes, sizeof bytes, at, &h->info);
	for (int i = 0; i < n; i++)
		replied += sprintf(reply + replied, "%02x", (unsigned char)bytes[i]);
	SAY("%s", "");
	return min(n, 0);
}

// write_file writes at the size that the file has just before if at is -1.
static int write_file(struct handle *h, int64_t at, char *hex) {
	struct attrs st;
	int size = strlen(hex) / 2, err = stat_of(h, &st);
	for (int i = 0; i < size; i++)
		hex[i] = strtol((char[]){hex[2 * i], hex[2 * i + 1], 0}, NULL, 16);
	hold("write");
	int n = err ?: fs.write(h->opened, hex, size, at == -1 ? st.size : at, &h->info);
	return n == size ? 0 : n < 0 ? n : -EIO;
}

// set_basic sets the attributes unless they are -1, and the time of the last write unless it is 0.
static int set_basic(struct handle *h, int64_t attributes, int64_t written) {
	struct attrs st;
	int err = attributes == -1 ? 0 : fs.chflags(h->opened, flags_of(attributes));
	if (!err && written && !(err = stat_of(h, &st)))
		err = fs.utimens(h->opened, (struct when[]){st.atime, {written}});
	return err ?: stat_of(h, &st);
}

// set_security gives a file the access list that it shows already, and the caller as its owner.
static int set_security(struct handle *h) {
	struct attrs st;
	int err = stat_of(h, &st);
	struct rights r = rights_of(&st);
	if (!err && mode_from(&r) != mode_of(&st)) // always, because WinFsp compares the type, too
		err = fs.chmod(h->opened, mode_from(&r));
	return err ?: fs.chown(h->opened, 197609, 197121);
}

static int count_entry(void *count, const char *entry, const struct attrs *st, int64_t next) {
	return *(int *)count += strcmp(entry, ".") && strcmp(entry, "..");
}

static int mark_deleted(struct handle *h) {
	struct attrs st;
	name_in_request(h);
	int children = 0, err = stat_of(h, &st);
	if (!err && st.flags & FLAG_READONLY)
		return CANNOT_DELETE;
	err = wants & DELETE_ACCESS ? fs.access(h->opened, DELETE_OK) : 0;
	if (!err && h->directory)
		err = fs.readdir(h->opened, &children, count_entry, 0, &h->info);
	err = children ? -ENOTEMPTY : err;
	h->deletes = !err;
	return err;
}

// rename_file moves a file into the open directory dir. The driver builds the new path from that directory's node.
static int rename_file(struct handle *h, struct handle *dir, const char *last, int replaces) {
	name to;
	struct attrs st;
	name_in_request(h);
	snprintf(to, sizeof to, "%.1700s/%.255s", strcmp(dir->node, "/") ? dir->node : "", last);
	int err = replaces ? check(to, DELETE) : 0;
	if (err && err != -ENOENT && err != REPARSE)
		return err;
	if ((err = fs.getattr(to, &st)) && err != -ENOENT)
		return err;
	if (!err && !same(h->node, to) && (!replaces || (st.mode & TYPE) == DIRECTORY))
		return replaces ? -EACCES : -EEXIST;
	hold("rename");
	if ((err = fs.rename(h->opened, to)))
		return err;
	AcquireSRWLockExclusive(&watching);
	strcpy(h->node, to);
	ReleaseSRWLockExclusive(&watching);
	return 0;
}

static int say_entry(void *unused, const char *entry, const struct attrs *st, int64_t next) {
	if (strcmp(entry, ".") && strcmp(entry, ".."))
		SAY("%s", entry);
	return 0;
}

// find_entry is a listing of one name, which the driver sends in capitals.
static int find_entry(struct handle *h, char *last) {
	name file, spelled;
	struct attrs st;
	capitals(strcpy(spelled, last));
	snprintf(file, sizeof file, "%.1700s/%.255s", strcmp(h->opened, "/") ? h->opened : "", spelled);
	if (fs.getattr(file, &st))
		return -ENOENT;
	SAY("%s", fs.getpath(file, spelled, sizeof spelled, NULL) ? strrchr(file, '/') + 1 : strrchr(spelled, '/') + 1);
	SAY("%lld", st.size);
	return 0;
}

static int describe_volume(void) {
	struct space space;
	DWORD process;
	int err = fs.statfs("/", &space);
	SAY("%s\n%s\n%s\n%s", option.name, option.label, space.bfree ? "has room" : "is full",
		GetConsoleProcessList(&process, 1) ? "has a console" : "has no console");
	return err;
}

static int watch(struct handle *h) {
	AcquireSRWLockExclusive(&watching);
	h->watches = 1;
	replied = sprintf(reply, "%s", changes);
	*changes = 0;
	ReleaseSRWLockExclusive(&watching);
	return 0;
}

// begin returns true if verb is wanted, and then prepares the contexts of such a request. The driver sends the caller's
// identity only with some.
static int begin(const char *verb, const char *wanted, uint32_t kind, int identified) {
	if (strcmp(verb, wanted))
		return 0;
	request.kind = kind;
	request.name_at = request.name_size = 0;
	caller = mounter;
	if (identified)
		caller.uid = 197609, caller.gid = 197121, caller.pid = 4;
	return 1;
}

static int carry_out(const char *verb, struct handle *h, char **a) {
	struct attrs st;
	memset(&request, 0xff, sizeof request); // other requests have other fields in the place of an open's
	if (begin(verb, "open", OPEN, 1)) {
		request.access = atoll(a[2]), request.options = atoll(a[3]);
		return open_file(h, a[0], a[1], atoll(a[4]));
	}
	if (begin(verb, "close", CLEANUP, 0))
		return close_file(h);
	if (begin(verb, "read", READ, 0))
		return read_file(h, atoll(a[0]));
	if (begin(verb, "write", WRITE, 0))
		return write_file(h, atoll(a[0]), a[1]);
	if (begin(verb, "flush", FLUSH, 0))
		return fs.fsync(h->opened, 0, &h->info) ?: stat_of(h, &st);
	if (begin(verb, "size", SET_INFO, 0))
		return stat_of(h, &st) ?: fs.ftruncate(h->opened, atoll(a[0]), &h->info);
	if (begin(verb, "basic", SET_INFO, 0))
		return set_basic(h, atoll(a[0]), atoll(a[1]));
	if (begin(verb, "delete", SET_INFO, 0))
		return mark_deleted(h);
	if (begin(verb, "rename", SET_INFO, 0) || begin(verb, "replace", SET_INFO, 1))
		return rename_file(h, handles + atoi(a[0]), a[1], !strcmp(verb, "replace"));
	if (begin(verb, "secure", OTHER, 0))
		return set_security(h);
	if (begin(verb, "list", OTHER, 0))
		return fs.readdir(h->opened, NULL, say_entry, 0, &h->info);
	if (begin(verb, "find", OTHER, 0))
		return find_entry(h, a[0]);
	if (begin(verb, "volume", OTHER, 0))
		return describe_volume();
	if (!strcmp(verb, "watch")) // replies with the changes since the last such request
		return watch(h);
	return -ENOSYS;
}

static void answer(char *line) {
	char *field[8] = {strtok(line, "\t")};
	for (int i = 1; i < 8; i++)
		field[i] = strtok(NULL, "\t");
	token = field[0];
	replied = 0;
	int result = carry_out(field[1], handles + atoi(field[2]), field + 3);
	SAY("%d", result);
}
