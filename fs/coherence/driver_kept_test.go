package coherence

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"dfs/cluster/lease"
	"dfs/fs/meta"
)

const (
	keptFile     = fileF
	usedFile     = fileF + 1
	snapshotFile = keptFile | 1<<40
)

// keepingKernel is a fakeKernel that has opened three files in dirD.
type keepingKernel struct{ *fakeKernel }

func (keepingKernel) OpenedFiles() []meta.Ino { return []meta.Ino{keptFile, usedFile, snapshotFile} }
func (keepingKernel) KnownDirs() []meta.Ino   { return []meta.Ino{dirD} }

// keptFixture is a driver with a keepingKernel, a guard, and a lease of a second.
type keptFixture struct {
	*driverFixture
	guard *fakeGuard
}

func runWithKeptPages(t *testing.T, test func(*keptFixture)) {
	opts := Options{
		InUse:     func(ino meta.Ino) bool { return ino == usedFile },
		Rest:      func() {},
		RestAfter: time.Minute,
		Unused:    func(context.Context) bool { return true },
	}
	runWithDriver(t, opts, true, func(base *driverFixture) {
		fx := &keptFixture{base, &fakeGuard{}}
		fx.guard.working.Store(true)
		fx.fakeKernel.knownInodes = []meta.Ino{dirD, keptFile, usedFile, snapshotFile}
		fx.Attach(keepingKernel{fx.fakeKernel}, true, fx.guard)
		fx.grantLease(time.Second)
		test(fx)
	})
}

// block makes a notify wait until unblock is called.
func (fx *keptFixture) block(format string, args ...any) (unblock func()) {
	stuck := make(chan struct{})
	fx.fakeKernel.mu.Lock()
	defer fx.fakeKernel.mu.Unlock()
	fx.fakeKernel.stuck[fmt.Sprintf(format, args...)] = stuck
	return func() {
		close(stuck)
		synctest.Wait()
	}
}

func (fx *keptFixture) outliveLease() { time.Sleep(3 * time.Second) }

func (fx *keptFixture) goIdle() {
	fx.grantLease(time.Hour)
	time.Sleep(2 * time.Minute)
}

func (fx *keptFixture) getNextLease() {
	fx.MarkUsed()
	synctest.Wait()
	fx.grantLease(time.Minute)
}

// apply applies and releases a change of another mount.
func (fx *keptFixture) apply(c meta.Change) {
	c.Index = 5
	c.Session = ownSession + 1
	fx.Applied(c)
	fx.Released(lease.NewLogIndexSet(c.Index, nil))
}

// wantNotified checks which of the given notifies the kernel has got since the last call.
func (fx *keptFixture) wantNotified(want map[string]bool) {
	fx.t.Helper()
	synctest.Wait()
	got := fx.fakeKernel.takeNotifies()
	for notify, wanted := range want {
		if slices.Contains(got, notify) != wanted {
			fx.t.Errorf("%q: want %v, got %q", notify, wanted, got)
		}
	}
}

func dropOf(ino meta.Ino) string { return fmt.Sprintf("bytes %d", ino) }

func forEachEndOfLease(t *testing.T, test func(fx *keptFixture, endLease func())) {
	t.Run("lost", func(t *testing.T) { runWithKeptPages(t, func(fx *keptFixture) { test(fx, fx.outliveLease) }) })
	t.Run("idle", func(t *testing.T) { runWithKeptPages(t, func(fx *keptFixture) { test(fx, fx.goIdle) }) })
}

func TestOnlyPagesOfClosedFilesOutliveALease(t *testing.T) {
	forEachEndOfLease(t, func(fx *keptFixture, endLease func()) {
		endLease()
		fx.getNextLease()

		fx.wantNotified(map[string]bool{
			fmt.Sprintf("attr %d", keptFile): true,
			dropOf(keptFile):                 false,
			dropOf(usedFile):                 true,
			dropOf(snapshotFile):             true,
			dropOf(dirD):                     true,
			"expire":                         false,
		})
		if !fx.IsClean(Bytes(keptFile)) {
			fx.t.Error("an open would drop the pages")
		}
	})
}

func TestNoOpenKeepsOutdatedPagesUntilTheyAreDropped(t *testing.T) {
	write := meta.Change{Data: []meta.DataChange{{Ino: keptFile}}}
	for name, outdate := range map[string]func(*keptFixture){
		"write":      func(fx *keptFixture) { fx.apply(write) },
		"delegation": func(fx *keptFixture) { fx.apply(meta.Change{Acquired: []meta.AcquiredInode{{Ino: keptFile}}}) },
		"refusal":    func(fx *keptFixture) { fx.ForgetAll() },
		"snapshot": func(fx *keptFixture) {
			fx.Reset(4)
			synctest.Wait()
		},
	} {
		t.Run(name, func(t *testing.T) {
			forEachEndOfLease(t, func(fx *keptFixture, endLease func()) {
				endLease()
				finishDrop := fx.block("%s", dropOf(keptFile))
				outdate(fx)
				fx.getNextLease()

				result := fx.requireAnswer(fx.startRead(Attr(keptFile), 0))
				if result.valid > 0 || fx.IsClean(Bytes(keptFile)) {
					fx.t.Errorf("an open would keep the pages during the drop: %+v", result)
				}

				finishDrop()
				if !fx.IsClean(Bytes(keptFile)) {
					fx.t.Error("an open would drop the pages after the drop")
				}
			})
		})
	}
}

func TestPagesAreNotKeptIfTheirNotifyOutlastsTheLease(t *testing.T) {
	runWithKeptPages(t, func(fx *keptFixture) {
		defer fx.block("%s", dropOf(keptFile))()
		fx.apply(meta.Change{Data: []meta.DataChange{{Ino: keptFile}}})

		fx.outliveLease()
		fx.getNextLease()

		if fx.IsClean(Bytes(keptFile)) {
			t.Error("an open would keep the pages")
		}
	})
}

func TestDistrustedPagesDoNotOutliveTheLease(t *testing.T) {
	forEachEndOfLease(t, func(fx *keptFixture, endLease func()) {
		fx.ForgetAll()
		endLease()
		fx.wantNotified(map[string]bool{dropOf(keptFile): true})
	})
}

func TestGuardIsPostponedOnlyAfterDirAttrsAreDropped(t *testing.T) {
	runWithKeptPages(t, func(fx *keptFixture) {
		end := fx.guard.watchedLease()
		finishDrop := fx.block("attr %d", dirD)

		time.Sleep(time.Second - DirDropMargin + 2*pollInterval)
		if fx.DirsUntil() != 0 || fx.guard.watchedLease() != end {
			t.Errorf("during the drop, directories last until %v, and the guard watches %v",
				fx.DirsUntil(), fx.guard.watchedLease())
		}

		finishDrop()
		if got := fx.guard.watchedLease(); got != end+GuardDelay {
			t.Errorf("after the drop the guard watches %v, want %v", got, end+GuardDelay)
		}

		fx.grantLease(time.Second)
		if fx.DirsUntil() == 0 || fx.guard.watchedLease() != fx.now()+time.Second {
			t.Errorf("after a renewal, directories last until %v, and the guard watches %v",
				fx.DirsUntil(), fx.guard.watchedLease())
		}
	})
}

func TestNamesExpireIfDirAttrsAreDroppedLate(t *testing.T) {
	runWithKeptPages(t, func(fx *keptFixture) {
		defer fx.block("attr %d", dirD)()
		time.Sleep(time.Second - DeliverySlack)
		fx.wantNotified(map[string]bool{"expire": true})
	})
}

func TestNextLeaseWaitsForKeptShortNames(t *testing.T) {
	runWithKeptPages(t, func(fx *keptFixture) {
		time.Sleep(time.Second + NameValidity)
		fx.grantLease(time.Minute)
		if _, ok := fx.LeaseUntil(); ok {
			t.Error("the lease counts while names of the last one are valid")
		}
	})
}

// A memory map shows its pages without any request, and the leader waits only briefly after the end of a lease.
func TestPagesOfOpenFilesDoNotWaitForKeptNames(t *testing.T) {
	runWithKeptPages(t, func(fx *keptFixture) {
		time.Sleep(time.Second + DeliverySlack + pollInterval)
		fx.wantNotified(map[string]bool{dropOf(usedFile): true, "expire": false})
	})
}

// A reply may leave only after the freeze, and the validity of its name begins then.
func TestFreezeDoesNotShortenTheWaitForKeptNames(t *testing.T) {
	runWithKeptPages(t, func(fx *keptFixture) {
		time.Sleep(time.Second + pollInterval/2)
		fx.stoppedFor.Add(int64(2 * time.Second))

		time.Sleep(NameValidity)
		fx.grantLease(time.Minute)
		if _, ok := fx.LeaseUntil(); ok {
			t.Error("the lease counts while names of the last one may be valid")
		}

		time.Sleep(NameValidity)
		fx.grantLease(time.Minute)
		if _, ok := fx.LeaseUntil(); !ok {
			t.Error("the lease does not count after the names have timed out")
		}
	})
}

// The notify of a prepared change is not repeated when the change is applied.
func TestPagesReadWithoutALeaseAreNotKept(t *testing.T) {
	runWithKeptPages(t, func(fx *keptFixture) {
		fx.mu.Lock()
		fx.opts.WhenCutOff = Read
		fx.mu.Unlock()
		write := meta.Change{Index: 5, Session: ownSession + 1, Data: []meta.DataChange{{Ino: keptFile}}}
		fx.Prepared(1, write)
		time.Sleep(time.Minute)
		fx.requireAnswer(fx.startRead(Bytes(keptFile), 0))
		fx.fakeKernel.takeNotifies()

		fx.apply(write)
		fx.getNextLease()

		fx.wantNotified(map[string]bool{dropOf(keptFile): true})
	})
}

func TestChangeOfAKeptLongNameExpiresAllNames(t *testing.T) {
	for name, child := range map[string]meta.Ino{"long": keptFile, "short": usedFile} {
		t.Run(name, func(t *testing.T) {
			runWithKeptPages(t, func(fx *keptFixture) {
				fx.GrantLongName(keptFile, meta.NameInDir{Dir: dirD, Name: "long"}, fx.NameChanges())
				fx.outliveLease()

				fx.apply(meta.Change{Names: []meta.NameChange{{Dir: dirD, Name: name, Child: child}}})

				fx.wantNotified(map[string]bool{"expire": child == keptFile})
			})
		})
	}
}

func TestDistantMountKeepsDirAttrsBetweenRenewals(t *testing.T) {
	runWithKeptPages(t, func(fx *keptFixture) {
		for range 20 {
			fx.grantLease(DirDropMargin + pollInterval)
			time.Sleep(lease.RenewInterval + pollInterval)
		}
		fx.wantNotified(map[string]bool{fmt.Sprintf("attr %d", dirD): false})
	})
}

// Pruning a file with a long name would free its pages.
func TestMarksEndBeforeAMountGoesIdle(t *testing.T) {
	runWithIdleDriver(t, Options{}, func(fx *idleFixture) {
		fx.core.marks.set(keptFile, meta.NameInDir{Dir: dirD, Name: "long"}, fx.now())
		time.Sleep(IdleAfter - marksSweepInterval)
		if fx.core.marks.Any() {
			t.Fatal("the mark is still there")
		}
	})
}
