package handover

// The code in this table is Python, with the functions of testdata/program.py. It runs in the folder of its case, where
// "file" has the 20,000 bytes of OLD. The variable f is the program's descriptor of that file.

// writeMethod is a way to change the file.
type writeMethod struct {
	name    string
	prepare string // runs while the drive has room
	flags   string // of f, besides O_RDWR
	code    string

	mapped    bool // the bytes stay in the kernel
	closes    bool // f is closed before the bytes are written
	empties   bool // the old contents go first
	immediate bool // it changes an attribute, and so needs no handover
}

var (
	write     = &writeMethod{name: "write", code: `os.lseek(f, 9000, 0); write(f, NEW[9000:30000])`}
	appending = &writeMethod{name: "append", flags: "| os.O_APPEND", code: `write(f, NEW[20000:30000])`}
	save      = &writeMethod{
		name:    "save",
		empties: true,
		code:    `f = open_file("file", os.O_WRONLY | os.O_TRUNC); write(f, NEW[:20000])`,
	}
	mapOpen = &writeMethod{
		name:   "map before close",
		mapped: true,
		code:   `os.ftruncate(f, 30000); map_file(f); store(NEW[:30000])`,
	}
	mapClosed = &writeMethod{
		name:    "map after close",
		mapped:  true,
		closes:  true,
		empties: true,
		code:    `os.ftruncate(f, 0); os.ftruncate(f, 30000); map_file(f); close(f); f = None; store(NEW[:30000])`,
	}
	direct = &writeMethod{
		name:  "O_DIRECT",
		flags: "| os.O_DIRECT",
		code:  `os.lseek(f, 8192, 0); write(f, aligned(NEW[8192:32768]))`,
	}
	copyIn = &writeMethod{
		name:    "copy_file_range",
		prepare: `create("source", NEW[:30000])`,
		code:    `copy(open_file("source", os.O_RDONLY), f)`,
	}
	clone = &writeMethod{
		name:    "copy that shares blocks",
		prepare: `create("source", NEW[:1060000])`,
		code:    copyIn.code,
	}
	shorten  = &writeMethod{name: "truncation", immediate: true, code: `os.ftruncate(f, 9000)`}
	lengthen = &writeMethod{name: "longer truncation", immediate: true, code: `os.ftruncate(f, 30000)`}
	punch    = &writeMethod{name: "punched hole", code: `punch(f, 3000, 10000)`}

	writeMethods = []*writeMethod{
		write, appending, save, mapOpen, mapClosed, direct, copyIn, clone, shorten, lengthen, punch,
	}
)

// handover is a way to pass the file to the reader.
type handover struct {
	name string
	code string // the writer's last step

	lockedFile string // the file that the variable lock has open
	acquire    string // the writer's first step
	receive    string // the reader's first step
}

const flock, unflock = `fcntl.flock(lock, fcntl.LOCK_EX)`, `msync(); fcntl.flock(lock, fcntl.LOCK_UN)`

var (
	noHandover = &handover{name: "none"}
	closing    = &handover{name: "close", code: `close(f)`}
	fsync      = &handover{name: "fsync", code: `os.fsync(f or open_file("file", os.O_RDONLY))`}
	msync      = &handover{name: "msync", code: `msync()`}
	rename     = &handover{name: "rename", code: `unmap(); os.rename("file", "renamed")`}
	mkdir      = &handover{name: "mkdir", code: `os.mkdir("done")`, receive: `os.stat(folder + "/done")`}
	exit       = &handover{name: "exit", code: `os._exit(0)`}
	flockFile  = &handover{name: "flock", lockedFile: "file", acquire: flock, code: unflock, receive: flock}
	fcntlFile  = &handover{
		name:       "fcntl",
		lockedFile: "file",
		acquire:    `fcntl.lockf(lock, fcntl.LOCK_EX)`,
		code:       `msync(); fcntl.lockf(lock, fcntl.LOCK_UN)`,
		receive:    `fcntl.lockf(lock, fcntl.LOCK_SH)`,
	}
	flockOther = &handover{
		name:       "flock on another file",
		lockedFile: "lock",
		acquire:    flock,
		code:       unflock,
		receive:    flock,
	}

	handovers = []*handover{noHandover, closing, fsync, msync, rename, mkdir, exit, flockFile, fcntlFile, flockOther}
)

// readMethod is a way to find out the file's bytes or size. It is the reader's first use of the file after the
// handover.
type readMethod struct {
	name    string
	prepare string // runs before the handover
	flags   string // of f, besides O_RDONLY
	code    string // an expression of bytes

	writes         bool // it needs room
	usesCachedSize bool // the kernel uses the size that it has, and does not ask the daemon
}

var (
	read     = &readMethod{name: "read", code: `by_read(f)`}
	mapping  = &readMethod{name: "map", usesCachedSize: true, code: `by_map(f)`}
	stat     = &readMethod{name: "stat", code: `by_stat(f)`}
	seek     = &readMethod{name: "SEEK_DATA", code: `by_seek(f)`}
	sendfile = &readMethod{name: "sendfile", usesCachedSize: true, code: `by_sendfile(f)`}
	copyOut  = &readMethod{
		name:           "copy_file_range",
		usesCachedSize: true,
		writes:         true,
		code:           `by_copy(f, target)`,
		prepare:        `target = open_file(folder + ".copy", os.O_RDWR | os.O_CREAT)`,
	}
	execute = &readMethod{name: "exec", code: `by_exec(name)`}
	offset  = &readMethod{
		name:           "offset after append",
		usesCachedSize: true,
		writes:         true,
		flags:          "| os.O_RDWR | os.O_APPEND",
		code:           `by_append(f)`,
	}

	readMethods = []*readMethod{read, mapping, stat, seek, sendfile, copyOut, execute, offset}
)

type (
	descriptor string // of the reader
	mount      string // of the writer, as the reader sees it
	folder     string
)

const (
	oldDescriptor descriptor = "old descriptor" // has read the old contents and size
	newDescriptor descriptor = "new descriptor" // is opened after the handover

	sameMount  mount = "same mount"
	otherMount mount = "other mount"

	oldFolder folder = "old folder" // both mounts have looked into it
	newFolder folder = "new folder" // only the writer's mount has
)

// row is one case.
type row struct {
	writing    *writeMethod
	handover   *handover
	reading    *readMethod
	descriptor descriptor
	mount      mount
	folder     folder
}

// driveCondition is the state of the drive during a case.
type driveCondition struct {
	name    string
	full    bool // from before the write
	stalled bool // the reader's daemon, beyond its lease
}

var (
	healthy        = driveCondition{name: "calm"}
	full           = driveCondition{name: "full", full: true}
	stalled        = driveCondition{name: "stalled", stalled: true}
	fullAndStalled = driveCondition{name: "full and stalled", full: true, stalled: true}
)

// isMeaningful reports whether the values of a row go together.
func (r row) isMeaningful() bool {
	switch {
	case r.handover == msync && !r.writing.mapped:
	case r.writing.closes && (r.handover == closing || r.handover == fcntlFile): // a close ends fcntl's locks
	case r.reading == execute && r.descriptor == oldDescriptor: // exec always opens the file
	case r.reading == offset && !r.changeIsPromised(): // two unordered writers
	case r.descriptor == oldDescriptor && r.folderIsUnvisited():
	default:
		return true
	}
	return false
}

// folderIsUnvisited reports whether the reader must keep out of the folder until the handover, so that it stays new.
func (r row) folderIsUnvisited() bool { return r.mount == otherMount && r.folder == newFolder }

// namedCases lists cases that people meet. Those that are races run several times.

var namedCases = []struct {
	name    string
	trouble driveCondition
	times   int
	rows    []row
}{
	{"a document is saved on a full drive", full, 4, []row{
		{save, closing, read, newDescriptor, sameMount, oldFolder},
		{save, closing, read, newDescriptor, otherMount, oldFolder},
	}},
	{"a stalled machine gets a lock", stalled, 8, []row{
		{save, flockFile, read, oldDescriptor, otherMount, oldFolder},
		{save, flockFile, mapping, oldDescriptor, otherMount, oldFolder},
		{appending, fcntlFile, stat, oldDescriptor, otherMount, oldFolder},
	}},
	{"cp and tar copy a mapped file", healthy, 1, []row{
		{mapOpen, noHandover, seek, newDescriptor, sameMount, oldFolder},
		{mapClosed, noHandover, seek, oldDescriptor, sameMount, newFolder},
		{mapClosed, noHandover, stat, newDescriptor, sameMount, oldFolder},
	}},
	{"cp copies a mapped file off a full drive", full, 1, []row{
		{mapOpen, msync, seek, newDescriptor, sameMount, oldFolder},
	}},
	{"two machines take turns under a lock file", healthy, 1, []row{
		{write, flockOther, read, oldDescriptor, otherMount, oldFolder},
	}},
	{"a job keeps its output open, and creates a marker", healthy, 1, []row{
		{write, mkdir, read, newDescriptor, otherMount, oldFolder},
		{appending, mkdir, read, oldDescriptor, otherMount, oldFolder},
		{save, mkdir, stat, newDescriptor, otherMount, newFolder},
	}},
	{"a linker renames its output", healthy, 12, []row{
		{mapClosed, rename, execute, newDescriptor, otherMount, oldFolder},
		{mapOpen, rename, read, newDescriptor, otherMount, oldFolder},
	}},
	{"an open file grows on another machine", healthy, 1, []row{
		{appending, flockFile, sendfile, oldDescriptor, otherMount, oldFolder},
		{appending, flockFile, copyOut, oldDescriptor, otherMount, oldFolder},
		{appending, flockFile, offset, oldDescriptor, otherMount, oldFolder},
		{appending, flockOther, mapping, oldDescriptor, otherMount, oldFolder},
	}},
}
