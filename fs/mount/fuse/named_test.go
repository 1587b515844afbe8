//go:build linux

package fuse

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"dfs/blockstore/kv/mem"
	"dfs/fs/coherence"
	"dfs/fs/coherence/coherencetest"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/fs/mount"
	"dfs/fs/mount/mounttest"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// neverReleasingStore is a metadata store that applies ops, but returns only after the caller's context has ended.
type neverReleasingStore struct {
	meta.Store
	applied chan meta.Op
}

func (s neverReleasingStore) Apply(ctx context.Context, op meta.Op) (meta.Result, error) {
	r, err := s.Store.Apply(ctx, op)
	if err != nil || ctx.Done() == nil {
		return r, err
	}
	s.applied <- op
	<-ctx.Done()
	return meta.Result{}, fault.WrapKind("change", fault.Canceled, ctx.Err())
}

// hourCachingCoherence gives every answer a long validity.
type hourCachingCoherence struct{ coherencetest.SingleMount }

func (c hourCachingCoherence) Read(
	ctx context.Context, obj coherence.CachedObject, fn func(meta.View) error,
) (time.Duration, error) {
	_, err := c.SingleMount.Read(ctx, obj, fn)
	return time.Hour, err
}

// A program is killed while its change of a name waits for other mounts. The name shows the change afterwards, even if
// the kernel had cached it before.
func TestNameChangeOfKilledProgramBecomesVisible(t *testing.T) {
	mounttest.NeedFUSE(t)
	m, err := metatest.NewLocal(mem.New(), metatest.LocalOptions{UID: fstest.CurrentUser.UID})
	if err != nil {
		t.Fatal(err)
	}
	store := neverReleasingStore{m, make(chan meta.Op, 1)}
	fs := fstest.NewFS(m.Machine(), store, fstest.NewBlocks(),
		hourCachingCoherence{coherencetest.SingleMount{Store: m}}, vfs.Options{Session: m.Session()})

	point := t.TempDir()
	s, err := Mount(context.Background(), point, fs, Options{})
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	runResult := make(chan error, 1)
	go func() { runResult <- s.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-runResult; err != nil {
			t.Error(err)
		}
		if topMount, _ := mount.TopMountAt(point); topMount != nil {
			t.Errorf("still mounted: %+v", topMount)
		}
	})

	exists := func(name string) bool {
		_, err := os.Stat(filepath.Join(point, name))
		return err == nil
	}

	for _, c := range []struct {
		args    []string
		removed string
		created string
	}{
		{args: []string{"mkdir", "a"}, created: "a"},
		{args: []string{"mv", "-T", "a", "b"}, removed: "a", created: "b"},
		{args: []string{"rmdir", "b"}, removed: "b"},
	} {
		exists("a") // so that the kernel caches it
		exists("b")
		cmd := exec.Command(c.args[0], c.args[1:]...)
		cmd.Dir = point
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}

		exited := make(chan error, 1)
		go func() { exited <- cmd.Wait() }()
		select {
		case <-store.applied:
		case err := <-exited:
			t.Fatalf("%v changed nothing: %v", c.args, err)
		}

		if err := cmd.Process.Kill(); err != nil {
			t.Fatal(err)
		}
		<-exited
		waitUntil(t, fmt.Sprint("the names show ", c.args), func() bool { // the kernel would keep them for an hour
			return (c.created == "" || exists(c.created)) && (c.removed == "" || !exists(c.removed))
		})
	}
}
