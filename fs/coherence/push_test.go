package coherence

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"dfs/cluster/lease"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// fakeStoringKernel is a kernel that accepts bytes without asking for them.
type fakeStoringKernel struct{ *fakeKernel }

func (k fakeStoringKernel) Store(ino meta.Ino, off int64, p []byte) error {
	return k.recordNotify("store %d at %d: %s", ino, off, p)
}

// runWithStoringKernel runs test with a driver whose kernel is a fakeStoringKernel.
func runWithStoringKernel(t *testing.T, test func(*driverFixture)) {
	runWithDriver(t, Options{}, true, func(fx *driverFixture) {
		fx.Attach(fakeStoringKernel{fx.fakeKernel}, true, nil)
		test(fx)
	})
}

func samplePage() (int64, []byte, error) { return 4096, []byte("page"), nil }

func dataChange(index uint64) meta.Change {
	return meta.Change{
		Index:   index,
		Session: otherSession,
		Data:    []meta.DataChange{{Ino: fileF}},
		Attrs:   []meta.Ino{fileF},
	}
}

func TestPushStoresPagesInTheKernel(t *testing.T) {
	runWithStoringKernel(t, func(fx *driverFixture) {
		fx.grantLease(2 * time.Second)
		if err := fx.Push(fileF, samplePage); err != nil {
			t.Fatal(err)
		}
		if notifies := fx.fakeKernel.takeNotifies(); len(notifies) != 1 || notifies[0] != "store 11 at 4096: page" {
			t.Fatalf("the kernel got %q", notifies)
		}
	})
}

// Bytes that were read before a change must not reach the kernel after it has dropped the file's pages.
func TestOvertakenPushIsDropped(t *testing.T) {
	for name, overtakePush := range map[string]func(*driverFixture){
		"a change, released": func(fx *driverFixture) {
			fx.Applied(dataChange(5))
			synctest.Wait()
			fx.Released(lease.NewLogIndexSet(5, nil))
		},
		"a change under way": func(fx *driverFixture) { fx.Prepared(1, dataChange(5)) },
		"the lease's end":    func(fx *driverFixture) { fx.SetLease(0) },
		"another state":      func(fx *driverFixture) { fx.Reset(9) },
		"a lease lost and back": func(fx *driverFixture) {
			fx.SetLease(0)
			time.Sleep(time.Second)
			fx.grantLease(2 * time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			runWithStoringKernel(t, func(fx *driverFixture) {
				fx.grantLease(2 * time.Second)
				err := fx.Push(fileF, func() (int64, []byte, error) {
					overtakePush(fx)
					return samplePage()
				})
				if err != nil {
					t.Fatal(err)
				}

				for _, notify := range fx.fakeKernel.takeNotifies() {
					if notify == "store 11 at 4096: page" {
						t.Fatal("the kernel got old bytes")
					}
				}
			})
		})
	}
}

// If pages change while they are in flight to the kernel, it is told to drop them after it has them, not before.
func TestPagesInFlightAreDroppedToo(t *testing.T) {
	runWithStoringKernel(t, func(fx *driverFixture) {
		fx.grantLease(2 * time.Second)
		storeDone := make(chan struct{})
		fx.fakeKernel.stuck["store 11 at 4096: page"] = storeDone
		pushErr := make(chan error, 1)
		go func() { pushErr <- fx.Push(fileF, samplePage) }()
		synctest.Wait()
		fx.fakeKernel.takeNotifies()

		fx.Applied(dataChange(5))
		synctest.Wait()
		if notifies := fx.fakeKernel.takeNotifies(); len(notifies) > 0 || fx.Acked().Has(5) {
			t.Fatalf("notifies %q while pages are in flight, acknowledged up to %v", notifies, fx.Acked())
		}

		close(storeDone)
		synctest.Wait()
		if notifies := fx.fakeKernel.takeNotifies(); len(notifies) != 1 || notifies[0] != "bytes 11" ||
			!fx.Acked().Has(5) {
			t.Fatalf("notifies %q afterwards, acknowledged up to %v", notifies, fx.Acked())
		}
		if err := <-pushErr; err != nil {
			t.Fatal(err)
		}
	})
}

func TestPushIsUnsupportedIfKernelCannotStore(t *testing.T) {
	runWithDriver(t, Options{}, true, func(fx *driverFixture) {
		fx.grantLease(2 * time.Second)
		if err := fx.Push(fileF, samplePage); fault.KindOf(err) != fault.Unsupported {
			t.Fatal(err)
		}
	})
}

// If the lease is lost while pages are in flight, they may wait for a read, and that read for the next lease. The pages
// are then old. Until the kernel has dropped them, nobody gets the file's attributes, and without those the kernel
// answers no read.
func TestPagesThatLandAfterTheLeaseAreNeverRead(t *testing.T) {
	// The kernel may have forgotten the file itself and asked for it again.
	for _, inodeUnknown := range []bool{false, true} {
		runWithStoringKernel(t, func(fx *driverFixture) {
			fx.grantLease(2 * time.Second)
			if !inodeUnknown {
				fx.fakeKernel.knownInodes = []meta.Ino{fileF}
			}

			storeDone := make(chan struct{})
			fx.fakeKernel.stuck["store 11 at 4096: page"] = storeDone
			pushErr := make(chan error, 1)
			go func() { pushErr <- fx.Push(fileF, samplePage) }()
			synctest.Wait()

			fx.SetLease(0)
			fx.Applied(dataChange(5))
			fx.Released(lease.NewLogIndexSet(5, nil))
			time.Sleep(time.Second)
			synctest.Wait()
			if fx.rejoins != 1 {
				t.Fatalf("rejoined %d times", fx.rejoins)
			}

			fx.grantLease(2 * time.Second)
			if result := fx.requireAnswer(fx.startRead(Bytes(fileF), 0)); result.index != 5 {
				t.Fatalf("the read: %+v", result)
			}
			read := fx.startRead(Attr(fileF), 0)
			fx.requirePending(read, "the kernel is still getting old pages")
			if fx.IsClean(Attr(fileF)) {
				t.Error("clean")
			}

			fx.fakeKernel.takeNotifies()
			close(storeDone)
			if result := fx.requireAnswer(read); result.index != 5 ||
				fx.requireAnswer(fx.startRead(Attr(fileF), 0)).valid == 0 {
				t.Fatalf("%+v", result)
			}
			if notifies := fx.fakeKernel.takeNotifies(); !slices.Contains(notifies, "bytes 11") {
				t.Fatalf("the kernel got %q", notifies)
			}
			if err := <-pushErr; err != nil {
				t.Fatal(err)
			}
		})
	}
}
