package fuse

import (
	"cmp"
	"log/slog"
	"time"

	"dfs/cluster/people"
	"dfs/fs/mount/holder"
)

// Options are the options of a mount. The zero value works.
type Options struct {
	Source     string   // the source in the table of mounts: the data directory; default "dfs"
	AllowOther bool     // other users may use the mount, too; default for root
	ReadOnly   bool     // a new mount is read-only; so is one that replaces a read-only one
	MayHide    bool     // files at the mount point do not prevent the mount
	Readahead  int      // bytes that the kernel reads ahead, if this process is root; default readaheadBytes
	Background int      // maximum asynchronous requests at once; default 64
	NoExpiry   bool     // behave as on a kernel before 6.16
	OldFiles   bool     // every file counts as old enough for a long name (tests)
	Guard      []string // command of the mount's guard (fs/mount/guard); empty: the mount has no guard
	Echo       []string // command of dfs-echo (fs/mount/echo); Repeat needs it
	Debug      bool     // log every request
	// Patience is how long requests wait for Run before they fail. With 0 they wait until Run is called.
	Patience time.Duration
	// Squash reports whether this machine's root has no rights on the drive; nil: it has all.
	Squash func() bool
	IDs    people.IDs // translate users and groups
	Log    *slog.Logger

	Holder   *holder.DaemonLink // keeps the mount for the next daemon; nil: it ends with this one
	Identity string             // of the drive; a mount of another one is not taken over

	wrapConn func(kernelConn) kernelConn // replaces the mount's kernelConn in tests
}

// kernelConn is the part of the mount's connection to the kernel that tests replace.
type kernelConn interface {
	ExpireNames() error // mount.ErrEnded if the connection has ended and the kernel refuses
	HasEnded() bool
}

const (
	// Subtype is the subtype of the mount: the table of mounts shows fuse.dfs.
	Subtype = "dfs"
	// requestBytesMax is the size of the largest READ and WRITE.
	requestBytesMax = 1 << 20
	// readaheadBytes is the kernel's window. The kernel reads a whole one around each page that a memory map misses,
	// but smaller ones slow sequential readers. Package vfs reads further ahead once the program has gone on.
	readaheadBytes = 384 << 10
	// expiryMinor is the first minor protocol version with FUSE_NOTIFY_INC_EPOCH.
	expiryMinor = 44
)

func (opts *Options) setDefaults() {
	opts.Source = cmp.Or(opts.Source, "dfs")
	if opts.Readahead == 0 {
		opts.Readahead = readaheadBytes
	}
	opts.Background = cmp.Or(opts.Background, 64)
	opts.Log = cmp.Or(opts.Log, slog.New(slog.DiscardHandler))
}
