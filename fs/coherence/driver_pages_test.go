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
	const open, closed = fileF, fileF + 1
	runWithDriver(t, Options{Open: func() []meta.Ino { return []meta.Ino{open} }}, true, func(b *driverFixture) {
		locked, unlock := make(chan struct{}), make(chan struct{})
		b.fakeKernel.knownInodes = []meta.Ino{closed, open}
		b.fakeKernel.stuck[fmt.Sprintf("bytes %d", closed)], b.fakeKernel.stuck[fmt.Sprintf("bytes %d", open)] =
			locked, unlock
		b.grantLease(time.Second)
		time.Sleep(2 * time.Second)
		b.grantLease(time.Minute)

		checks := make(chan error, 2)
		ctx := pageCheckContext{b.t.Context()}
		done := func(_ time.Duration, err error) { checks <- err }
		go func() { done(b.Read(ctx, Attr(open), func(meta.View) error { return nil })) }()
		go func() { done(b.ReadDelegated(ctx, Attr(open), func() error { return nil })) }()
		expectCached := func(ino meta.Ino, want bool) {
			if a := b.requireAnswer(b.startRead(Attr(ino), 0)); a.err != nil || (a.valid > 0) != want ||
				b.IsClean(Attr(ino)) != want {
				b.t.Errorf("inode %d: %+v, want cached: %v", ino, a, want)
			}
		}

		expectCached(open, false)
		expectCached(closed, false)
		if len(checks) > 0 {
			b.t.Error("a read went on to the old pages")
		}

		close(unlock)
		synctest.Wait()
		if len(checks) < 2 || <-checks != nil || <-checks != nil {
			b.t.Error("a read does not go on after the drop")
		}
		expectCached(open, true)

		close(locked)
		synctest.Wait()
		expectCached(closed, true)
	})
}

func TestAwaitFreshNeedsALeaseAndTheDropOfOpenFiles(t *testing.T) {
	const open, closed = fileF, fileF + 1
	runWithDriver(t, Options{Open: func() []meta.Ino { return []meta.Ino{open} }}, true, func(b *driverFixture) {
		dropClosed, dropOpen := make(chan struct{}), make(chan struct{})
		defer close(dropClosed)
		b.fakeKernel.knownInodes = []meta.Ino{closed, open}
		b.fakeKernel.stuck[fmt.Sprintf("bytes %d", closed)], b.fakeKernel.stuck[fmt.Sprintf("bytes %d", open)] =
			dropClosed, dropOpen
		b.grantLease(time.Second)
		time.Sleep(time.Second)

		fresh := make(chan error, 1)
		go func() { fresh <- b.AwaitFresh(b.t.Context()) }()
		time.Sleep(time.Second)
		if len(fresh) > 0 {
			b.t.Error("fresh without a lease")
		}

		b.grantLease(time.Minute)
		time.Sleep(time.Second)
		if len(fresh) > 0 {
			b.t.Error("fresh with old pages of an open file")
		}

		close(dropOpen)
		synctest.Wait()
		if len(fresh) == 0 || <-fresh != nil {
			b.t.Error("not fresh after the drop")
		}
	})
}
