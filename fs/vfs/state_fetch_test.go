package vfs_test

import (
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"dfs/blockstore/kv/mem"
	"dfs/fs/coherence/coherencetest"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/fs/vfs"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
)

// fetchingStore is a store whose newest state is empty while a snapshot is installed.
type fetchingStore struct {
	*metatest.Local
	empty atomic.Bool
}

func (s *fetchingStore) At(index uint64) (meta.View, error) {
	if s.empty.Load() {
		return meta.NewView(mem.New().At(0), 0), nil
	}
	return s.Local.At(index)
}

func newFetchingFS(t *testing.T, opts vfs.Options) (*vfs.FS, *fetchingStore) {
	d := fstest.NewDrive(t, vfs.Options{})
	s := &fetchingStore{Local: d.Meta}
	opts.Session = d.Meta.Session()
	return d.Remount(s, d.Blocks, coherencetest.SingleMount{Store: d.Meta}, opts), s
}

// While the state is being fetched, close, fsync and append wait for it, and no file counts as missing.
func TestFlushesWaitWhileTheStateIsFetched(t *testing.T) {
	for name, call := range map[string]func(*vfs.FS, vfs.Handle) error{
		"close": func(fs *vfs.FS, h vfs.Handle) error { return fs.Flush(bg, h) },
		"fsync": func(fs *vfs.FS, h vfs.Handle) error { return fs.Fsync(bg, h) },
		"append": func(fs *vfs.FS, h vfs.Handle) error {
			_, err := fs.Write(bg, h, vfs.AtEnd, []byte("!"), true)
			return errors.Join(err, fs.Flush(bg, h))
		},
	} {
		clocktest.Run(t, func(t *testing.T) {
			fs, store := newFetchingFS(t, vfs.Options{})
			ino, h := createFile(t, fs, "f")
			writeString(t, fs, h, 0, "bytes")

			store.empty.Store(true)
			done := startAsync(func() error { return call(fs, h) })
			time.Sleep(time.Second)
			select {
			case err := <-done:
				t.Errorf("%s did not wait for the state: %v", name, err)
				return
			default:
			}

			store.empty.Store(false)
			must(t, <-done)
			if got := readContent(t, fs, ino)[:5]; got != "bytes" {
				t.Errorf("%s: got %q", name, got)
			}
		})
	}
}

// If the peer is cut off, calls that wait for the state return, and the written bytes stay in the buffer.
func TestCutOffDuringStateFetchKeepsDirtyBytes(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		var cutOff atomic.Bool
		fs, store := newFetchingFS(t, vfs.Options{CutOff: func() error {
			if cutOff.Load() {
				return fault.CutOff
			}
			return nil
		}})

		ino, h := createFile(t, fs, "f")
		writeString(t, fs, h, 0, "bytes")

		store.empty.Store(true)
		done := startAsync(func() error { return fs.Flush(bg, h) })
		time.Sleep(time.Second)
		cutOff.Store(true)
		if err := <-done; !errors.Is(err, fault.CutOff) {
			t.Fatalf("close: %v", err)
		}

		cutOff.Store(false)
		store.empty.Store(false)
		must(t, fs.Flush(bg, h))
		if got := readContent(t, fs, ino); got != "bytes" {
			t.Fatalf("got %q", got)
		}
	})
}

// While the state is being fetched, every open file counts as held, because it may have no name.
func TestOpenOrphanIsListedDuringStateFetch(t *testing.T) {
	fs, store := newFetchingFS(t, vfs.Options{})
	ino, _ := createFile(t, fs, "f")
	must(t, fs.Unlink(bg, meta.Root, "f"))
	store.empty.Store(true)
	if held := fs.OpenOrphans(); !slices.Equal(held, []meta.Ino{ino}) {
		t.Fatalf("held: %v", held)
	}
}
