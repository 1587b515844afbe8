package disk

import (
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

// Interceptor stands between this package and the files below one directory. It imitates the disks of a machine: see
// disktest.Driver. A real machine has none.
type Interceptor interface {
	// Root returns that directory, as a clean path.
	Root() string
	// Begin comes before each call, and may wait. Its error fails the call. Otherwise end gets the call's result.
	Begin(Syscall) (end func(error), err error)
	// MountID replaces MountIDOf.
	MountID() MountID
	// Free returns an upper limit of the free bytes in a directory.
	Free(dir string) int64
}

// Syscall is a request to a disk.
type Syscall struct {
	Op     Op
	Path   string
	To     string   // of OpRename
	Flags  int      // of OpOpen
	File   *os.File // if the call concerns an open file
	Off, N int64    // the bytes of OpRead and OpWrite; Off is also the size of OpResize
}

// Op is the kind of a Syscall.
type Op string

const (
	OpOpen      Op = "open"
	OpRead      Op = "read"
	OpWrite     Op = "write"
	OpResize    Op = "resize"
	OpSync      Op = "sync"
	OpDropCache Op = "forget" // the file leaves the page cache
	OpMkdir     Op = "mkdir"
	OpRename    Op = "rename"
	OpRemove    Op = "remove" // a file or a tree
	OpSyncDir   Op = "sync of names"
)

// interceptors is like the kernel's table of mounts: a path alone says to which machine's disk it leads.
var interceptors struct {
	mu  sync.Mutex // for changes
	all atomic.Value
}

func attachedInterceptors() []Interceptor {
	all, _ := interceptors.all.Load().([]Interceptor)
	return all
}

// Attach passes the calls below the root of interceptor through it, until detach is called. It does nothing if
// interceptor is nil.
func Attach(interceptor Interceptor) (detach func()) {
	if interceptor == nil {
		return func() {}
	}
	interceptors.mu.Lock()
	defer interceptors.mu.Unlock()
	interceptors.all.Store(append(slices.Clone(attachedInterceptors()), interceptor))
	return func() {
		interceptors.mu.Lock()
		defer interceptors.mu.Unlock()
		interceptors.all.Store(slices.DeleteFunc(slices.Clone(attachedInterceptors()), func(other Interceptor) bool {
			return other == interceptor
		}))
	}
}

// InterceptorOf returns the interceptor of a path, or nil.
func InterceptorOf(path string) Interceptor {
	for _, interceptor := range attachedInterceptors() {
		if rest, ok := strings.CutPrefix(path, interceptor.Root()); ok && (rest == "" || os.IsPathSeparator(rest[0])) {
			return interceptor
		}
	}
	return nil
}

// do makes the system call that s describes.
func (s Syscall) do(call func() error) error {
	interceptor := InterceptorOf(s.Path)
	if interceptor == nil {
		return call()
	}
	end, err := interceptor.Begin(s)
	if err != nil {
		return &os.PathError{Op: string(s.Op), Path: s.Path, Err: err}
	}
	err = call()
	end(err)
	return err
}

func fileCall(f *os.File, op Op, off, n int64) Syscall {
	return Syscall{Op: op, Path: f.Name(), File: f, Off: off, N: n}
}
