package coherence

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs/meta"
)

type pageCheckContext struct{ context.Context }

func (pageCheckContext) ChecksPages() bool { return true }

// The next lease begins while the kernel still has pages of the last one. No program may get to them.
func TestPagesOfALostLeaseAreNotRead(t *testing.T) {
	const openFile, closedFile = fileF, fileF + 1
	runWithDriver(t, Options{Open: func() []meta.Ino { return []meta.Ino{openFile} }}, true, func(fx *driverFixture) {
		dropClosed, dropOpen := make(chan struct{}), make(chan struct{})
		fx.fakeKernel.knownInodes = []meta.Ino{closedFile, openFile}
		fx.fakeKernel.stuck[fmt.Sprintf("bytes %d", closedFile)],
			fx.fakeKernel.stuck[fmt.Sprintf("bytes %d", openFile)] = dropClosed, dropOpen
		fx.grantLease(time.Second)
		time.Sleep(2 * time.Second)
		fx.grantLease(time.Minute)

		readErrs := make(chan error, 2)
		ctx := pageCheckContext{fx.t.Context()}
		reportRead := func(_ time.Duration, err error) { readErrs <- err }
		go func() { reportRead(fx.Read(ctx, Attr(openFile), func(meta.View) error { return nil })) }()
		go func() { reportRead(fx.ReadDelegated(ctx, Attr(openFile), func() error { return nil })) }()
		expectCached := func(ino meta.Ino, want bool) {
			if result := fx.requireAnswer(fx.startRead(Attr(ino), 0)); result.err != nil ||
				(result.valid > 0) != want || fx.IsClean(Attr(ino)) != want {
				fx.t.Errorf("inode %d: %+v, want cached: %v", ino, result, want)
			}
		}

		expectCached(openFile, false)
		expectCached(closedFile, false)
		if len(readErrs) > 0 {
			fx.t.Error("a read went on to the old pages")
		}

		close(dropOpen)
		synctest.Wait()
		if len(readErrs) < 2 || <-readErrs != nil || <-readErrs != nil {
			fx.t.Error("a read does not go on after the drop")
		}
		expectCached(openFile, true)

		close(dropClosed)
		synctest.Wait()
		expectCached(closedFile, true)
	})
}

func TestAwaitFreshNeedsALeaseAndTheDropOfOpenFiles(t *testing.T) {
	const openFile, closedFile = fileF, fileF + 1
	runWithDriver(t, Options{Open: func() []meta.Ino { return []meta.Ino{openFile} }}, true, func(fx *driverFixture) {
		dropClosed, dropOpen := make(chan struct{}), make(chan struct{})
		defer close(dropClosed)
		fx.fakeKernel.knownInodes = []meta.Ino{closedFile, openFile}
		fx.fakeKernel.stuck[fmt.Sprintf("bytes %d", closedFile)],
			fx.fakeKernel.stuck[fmt.Sprintf("bytes %d", openFile)] = dropClosed, dropOpen
		fx.grantLease(time.Second)
		time.Sleep(time.Second)

		freshErr := make(chan error, 1)
		go func() { freshErr <- fx.AwaitFresh(fx.t.Context()) }()
		time.Sleep(time.Second)
		if len(freshErr) > 0 {
			fx.t.Error("fresh without a lease")
		}

		fx.grantLease(time.Minute)
		time.Sleep(time.Second)
		if len(freshErr) > 0 {
			fx.t.Error("fresh with old pages of an open file")
		}

		close(dropOpen)
		synctest.Wait()
		if len(freshErr) == 0 || <-freshErr != nil {
			fx.t.Error("not fresh after the drop")
		}
	})
}
