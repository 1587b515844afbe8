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
	runWithDriver(t, Options{}, true, func(b *driverFixture) {
		b.Attach(fakeStoringKernel{b.fakeKernel}, true, nil)
		test(b)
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
	runWithStoringKernel(t, func(b *driverFixture) {
		b.grantLease(2 * time.Second)
		if err := b.Push(fileF, samplePage); err != nil {
			t.Fatal(err)
		}
		if notifies := b.fakeKernel.takeNotifies(); len(notifies) != 1 || notifies[0] != "store 11 at 4096: page" {
			t.Fatalf("the kernel got %q", notifies)
		}
	})
}

// Bytes that were read before a change must not reach the kernel after it has dropped the file's pages.
func TestOvertakenPushIsDropped(t *testing.T) {
	for name, overtake := range map[string]func(*driverFixture){
		"a change, released": func(b *driverFixture) {
			b.Applied(dataChange(5))
			synctest.Wait()
			b.Released(lease.NewLogIndexSet(5, nil))
		},
		"a change under way": func(b *driverFixture) { b.Prepared(1, dataChange(5)) },
		"the lease's end":    func(b *driverFixture) { b.SetLease(0) },
		"another state":      func(b *driverFixture) { b.Reset(9) },
		"a lease lost and back": func(b *driverFixture) {
			b.SetLease(0)
			time.Sleep(time.Second)
			b.grantLease(2 * time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			runWithStoringKernel(t, func(b *driverFixture) {
				b.grantLease(2 * time.Second)
				err := b.Push(fileF, func() (int64, []byte, error) {
					overtake(b)
					return samplePage()
				})
				if err != nil {
					t.Fatal(err)
				}

				for _, what := range b.fakeKernel.takeNotifies() {
					if what == "store 11 at 4096: page" {
						t.Fatal("the kernel got old bytes")
					}
				}
			})
		})
	}
}

// If pages change while they are in flight to the kernel, it is told to drop them after it has them, not before.
func TestPagesInFlightAreDroppedToo(t *testing.T) {
	runWithStoringKernel(t, func(b *driverFixture) {
		b.grantLease(2 * time.Second)
		busy := make(chan struct{})
		b.fakeKernel.stuck["store 11 at 4096: page"] = busy
		ended := make(chan error, 1)
		go func() { ended <- b.Push(fileF, samplePage) }()
		synctest.Wait()
		b.fakeKernel.takeNotifies()

		b.Applied(dataChange(5))
		synctest.Wait()
		if notifies := b.fakeKernel.takeNotifies(); len(notifies) > 0 || b.Acked().Has(5) {
			t.Fatalf("notifies %q while pages are in flight, acknowledged up to %v", notifies, b.Acked())
		}

		close(busy)
		synctest.Wait()
		if notifies := b.fakeKernel.takeNotifies(); len(notifies) != 1 || notifies[0] != "bytes 11" ||
			!b.Acked().Has(5) {
			t.Fatalf("notifies %q afterwards, acknowledged up to %v", notifies, b.Acked())
		}
		if err := <-ended; err != nil {
			t.Fatal(err)
		}
	})
}

func TestPushIsUnsupportedIfKernelCannotStore(t *testing.T) {
	runWithDriver(t, Options{}, true, func(b *driverFixture) {
		b.grantLease(2 * time.Second)
		if err := b.Push(fileF, samplePage); fault.KindOf(err) != fault.Unsupported {
			t.Fatal(err)
		}
	})
}

// If the lease is lost while pages are in flight, they may wait for a read, and that read for the next lease. The pages
// are then old. Until the kernel has dropped them, nobody gets the file's attributes, and without those the kernel
// answers no read.
func TestPagesThatLandAfterTheLeaseAreNeverRead(t *testing.T) {
	for _, bare := range []bool{false, true} { // the kernel may have forgotten the file itself and asked for it again
		runWithStoringKernel(t, func(b *driverFixture) {
			b.grantLease(2 * time.Second)
			if !bare {
				b.fakeKernel.knownInodes = []meta.Ino{fileF}
			}

			busy := make(chan struct{})
			b.fakeKernel.stuck["store 11 at 4096: page"] = busy
			ended := make(chan error, 1)
			go func() { ended <- b.Push(fileF, samplePage) }()
			synctest.Wait()

			b.SetLease(0)
			b.Applied(dataChange(5))
			b.Released(lease.NewLogIndexSet(5, nil))
			time.Sleep(time.Second)
			synctest.Wait()
			if b.rejoins != 1 {
				t.Fatalf("rejoined %d times", b.rejoins)
			}

			b.grantLease(2 * time.Second)
			if a := b.requireAnswer(b.startRead(Bytes(fileF), 0)); a.index != 5 {
				t.Fatalf("the read: %+v", a)
			}
			ch := b.startRead(Attr(fileF), 0)
			b.requirePending(ch, "the kernel is still getting old pages")
			if b.IsClean(Attr(fileF)) {
				t.Error("clean")
			}

			b.fakeKernel.takeNotifies()
			close(busy)
			if a := b.requireAnswer(ch); a.index != 5 || b.requireAnswer(b.startRead(Attr(fileF), 0)).valid == 0 {
				t.Fatalf("%+v", a)
			}
			if notifies := b.fakeKernel.takeNotifies(); !slices.Contains(notifies, "bytes 11") {
				t.Fatalf("the kernel got %q", notifies)
			}
			if err := <-ended; err != nil {
				t.Fatal(err)
			}
		})
	}
}
