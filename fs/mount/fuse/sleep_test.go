//go:build linux

package fuse

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/kv/mem"
	"dfs/blockstore/placement"
	"dfs/fs/coherence/coherencetest"
	"dfs/fs/fstest"
	"dfs/fs/meta/metatest"
	"dfs/fs/mount/mounttest"
	"dfs/fs/vfs"
	"dfs/net/clock"
	"dfs/net/fault"
)

// stalledBlockPool makes reads wait until resume is closed.
type stalledBlockPool struct {
	vfs.BlockPool
	resume chan struct{}
}

func (b stalledBlockPool) Read(ctx context.Context, s blockstore.Span, l placement.ExtentLocation, p []byte) error {
	if !clock.Await(ctx, b.resume) {
		return fault.WrapKind("read", fault.KindOfContext(ctx), ctx.Err())
	}
	return b.BlockPool.Read(ctx, s, l, p)
}

// Before a suspension a waiting read(2) fails, but a program that waits for a mapped page gets no SIGBUS.
func TestEndWaitsSparesPageFaults(t *testing.T) {
	mounttest.NeedFUSE(t)
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("there is no python3")
	}

	m, err := metatest.NewLocal(mem.New(), metatest.LocalOptions{UID: fstest.CurrentUser.UID})
	if err != nil {
		t.Fatal(err)
	}
	blocks := stalledBlockPool{fstest.NewBlocks(), make(chan struct{})}
	fs := fstest.NewFS(m.Machine(), m, blocks, coherencetest.SingleMount{Store: m}, vfs.Options{Session: m.Session()})
	s, err := Mount(context.Background(), t.TempDir(), fs, Options{})
	if err != nil {
		t.Fatal(err)
	}

	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { _ = s.Run(t.Context()) })
	resumeReads := sync.OnceFunc(func() { close(blocks.resume) })
	defer resumeReads()

	startReader := func(name, readCode string) chan error {
		exited := make(chan error, 1)
		cmd := exec.Command("python3", "-c", `import mmap, os, sys
f = os.open(sys.argv[1], os.O_RDWR | os.O_CREAT)
os.write(f, b"x" * 4096)
os.fsync(f)
os.posix_fadvise(f, 0, 0, os.POSIX_FADV_DONTNEED)
`+readCode, filepath.Join(s.Point(), name))
		cmd.Stderr = os.Stderr

		before := s.raw.waitingRequests.all()
		go func() { exited <- cmd.Run() }()
		waitUntil(t, "the read", func() bool {
			return slices.ContainsFunc(s.raw.waitingRequests.all(), func(c *requestCtx) bool {
				return c.opcode == opRead && !slices.Contains(before, c)
			})
		})
		return exited
	}

	mappedResult := startReader("mapped", "assert mmap.mmap(f, 0)[0] == 120")
	readResult := startReader("read", "try: os.pread(f, 1, 0); sys.exit(1)\nexcept OSError as e: assert e.errno == 5")
	waitUntil(t, "the end of the read", func() bool { s.EndWaits(time.Now()); return len(readResult) > 0 })
	resumeReads()

	if readResult, mappedResult := <-readResult, <-mappedResult; readResult != nil || mappedResult != nil {
		t.Errorf("read: %v; mapped: %v", readResult, mappedResult)
	}
}
