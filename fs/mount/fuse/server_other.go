//go:build !linux

package fuse

import (
	"context"

	"dfs/fs/coherence"
	"dfs/fs/meta"
	"dfs/fs/mount"
	"dfs/fs/mount/echo"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// Server is one mount; this system has none.
type Server struct{}

var _ coherence.Kernel = (*Server)(nil)

// Mount returns fault.Unsupported on this system.
func Mount(context.Context, string, *vfs.FS, Options) (*Server, error) { return nil, unsupported() }

func unsupported() error { return fault.New("mount", fault.Unsupported, "FUSE mounts need Linux") }

func (*Server) SetFS(*vfs.FS)                           {}
func (*Server) UseEvents(*echo.Queue)                   {}
func (*Server) Run(context.Context) error               { return unsupported() }
func (*Server) Unmount() error                          { return unsupported() }
func (*Server) Disconnect() error                       { return unsupported() }
func (*Server) Point() string                           { return "" }
func (*Server) HiddenFiles() (string, []string)         { return "", nil }
func (*Server) HadNestedMounts() bool                   { return false }
func (*Server) CanExpire() bool                         { return false }
func (*Server) Guard() coherence.LeaseExpiryWatchdog    { return nil }
func (*Server) RequestStats() mount.Stats               { return mount.Stats{} }
func (*Server) Has(meta.Ino) bool                       { return false }
func (*Server) InvalAttrNow(meta.Ino) bool              { return false }
func (*Server) NoteRenamed(meta.FileChangeEvent)        {}
func (*Server) KnownInodes() []meta.Ino                 { return nil }
func (*Server) InvalInode(meta.Ino, int64, int64) error { return unsupported() }
func (*Server) InvalEntry(meta.Ino, string) error       { return unsupported() }
func (*Server) ExpireNames() error                      { return unsupported() }
