package synced

import (
	"context"
	"errors"
	"io"
)

// TreeOpener opens one of the two folders for a round. An error that is fs.ErrNotExist means that the folder is
// missing, and pauses the pair. Any other error means that it is offline.
type TreeOpener func(context.Context) (Tree, error)

// Tree is an open folder. Paths are relative to it, with slashes; the folder itself is ".". No method follows a
// symbolic link or enters another mount. All may be called concurrently.
//
// An error is fs.ErrNotExist only if the name is certainly absent, which includes that a parent is no directory. It is
// fs.ErrExist if a new name is taken, or a directory is not empty. Other causes are told by syscall.Errno.
type Tree interface {
	TreeReader
	TreeWriter
	TreeCloner
	TreeNameEditor
	VersionAndACLReader
	// Era names the history of the file system: see the function Era. It is "" for a local disk.
	Era() string
	Close() error
}

// TreeReader is the part of a Tree that changes nothing.
type TreeReader interface {
	Stat(path string) (FileInfo, error)
	// List returns all entries of a directory, or an error.
	List(dir string) (map[string]FileInfo, error)
	// Read calls use with the bytes of a file, or the target of a symbolic link. The reader is an io.ReaderAt too.
	Read(path string, use func(io.Reader) error) error
	// Writers answers for each file: nil, ErrWriter, or the reason why that is unknown.
	Writers(paths []string) []error
}

// VersionAndACLReader is the part of a Tree that knows more than Stat.
type VersionAndACLReader interface {
	// Versions answers for each file with a number that changes whenever its bytes do, or with 0. It may return nil.
	Versions(paths []string) []uint64
	// SharedFolders returns the drive's shared folders in this one, or "." if this one lies in a shared folder.
	SharedFolders() ([]string, error)
	// Denied returns the bits that a copy must lack, so that it lets in nobody whom the original's ACL keeps out.
	Denied(path string) (uint16, error)
	// Free returns the bytes that the user may still fill.
	Free() (int64, error)
}

// TreeWriter is the part of a Tree that changes files. Only Sync makes a change durable.
type TreeWriter interface {
	// Create makes a file, a directory or a symbolic link under a free name. It uses the Kind, Perm, Group and Mtime
	// of as, and may refuse its Size early. A directory has no content. If replaces is not "", a new file inherits the
	// rights of that file, except for the executable bit. A failure may leave a part of the file.
	Create(path string, as FileInfo, replaces string, content io.Reader) error
	// WriteAt writes into a file that exists.
	WriteAt(path string, data []byte, off int64) error
	// SetAttrs sets the permissions and the mtime of a file or a directory. It adds no right to read, and the right to
	// write only for the owner of a file.
	SetAttrs(path string, perm uint16, mtime int64) error
	// Sync is fsync(2) of files and directories, and answers for each.
	Sync(paths []string) []error
}

// TreeCloner is the part of a Tree that lets a new file share bytes with the one that it replaces.
type TreeCloner interface {
	// CreateInParts is Create for a file whose bytes come from fill.
	CreateInParts(path string, as FileInfo, replaces string, fill func(Draft) error) error
	// CloneSource names the bytes that a file has now. The answer is zero on any doubt, if the file has a writer, and
	// if a clone into the draft would move the bytes, or be less safe than a copy.
	CloneSource(path, draft string) ContentID
}

// ContentID names the bytes of a file on the drive.
type ContentID struct {
	Era          string // asked after the others, unlike Tree.Era
	Ino, Version uint64
}

// Draft is a new file that is open.
type Draft interface {
	io.WriterAt
	// Clone copies a range of the replaced file to the same place. It fails unless that file has the given inode.
	Clone(ino uint64, off, bytes int64) error
	Sync() error
}

// TreeNameEditor is the part of a Tree that changes names.
type TreeNameEditor interface {
	Rename(from, to string, mode RenameMode) error
	Unlink(path string) error
	Rmdir(path string) error
}

// RenameMode has the values of the flags of renameat2(2).
type RenameMode uint32

// The ways to treat the target of a rename.
const (
	Replace RenameMode = iota
	NoReplace
	Exchange
)

// ErrWriter says that a program has a file open for writing.
var ErrWriter = errors.New("a program has it open for writing")

// ErrMaybeWriter says that a machine which may have a file open does not answer. The file waits like an open one, but
// does not become a conflict copy.
var ErrMaybeWriter = errors.New("it may be open on a machine that does not answer")

// FileKind is the type of a file.
type FileKind uint8

// The kinds. Their numbers are stored in the base.
const (
	Absent FileKind = iota
	File
	Dir
	Symlink
	Special // a socket, a pipe or a device
	Mount   // the top of another file system
	Unknown // List could not examine the entry
)

// FileInfo is the result of lstat(2). Times are in nanoseconds.
type FileInfo struct {
	Ino          uint64
	Size         int64
	Mtime, Ctime int64
	Group        uint32 // it is not stored in the base, and not compared
	Perm         uint16 // the nine bits
	Kind         FileKind
	Foreign      bool // another user owns it, so SetAttrs would fail
}

func (i FileInfo) hasBytes() bool   { return i.Kind == File || i.Kind == Symlink }
func (i FileInfo) executable() bool { return i.Perm&0o100 != 0 }
func (i FileInfo) private() bool    { return i.Perm&0o077 == 0 }

// same reports whether nothing has happened between two looks at a name. The entries of a directory do not count.
func (i FileInfo) same(o FileInfo) bool {
	i.Group = o.Group
	return i == o || (i.Kind == Dir && o.Kind == Dir && i.Ino == o.Ino)
}

// sameButRenamed is like same, but allows for a rename, which moves the ctime.
func (i FileInfo) sameButRenamed(o FileInfo) bool {
	i.Ctime = o.Ctime
	return i.same(o)
}

// sameButMode is like sameButRenamed, but also allows for a chmod.
func (i FileInfo) sameButMode(o FileInfo) bool {
	i.Perm = o.Perm
	return i.sameButRenamed(o)
}

// WithExecutable returns perm with the executable bits of like, for those who may read.
func WithExecutable(perm uint16, like FileInfo) uint16 {
	switch {
	case !like.executable():
		return perm &^ 0o111
	case perm&0o100 == 0:
		return perm | 0o100 | perm&0o044>>2&like.Perm
	}
	return perm
}

// pairSide is an index into the arrays that have a value for each folder.
type pairSide uint8

const (
	local pairSide = iota
	drive
)

var sides = [...]pairSide{local, drive}

func (s pairSide) other() pairSide { return 1 - s }

func (s pairSide) String() string { return [...]string{"on this machine", "on the drive"}[s] }
