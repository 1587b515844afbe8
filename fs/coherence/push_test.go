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

// storer is a kernel that accepts bytes without asking for them.
type storer struct{ *kernel }

func (k storer) Store(ino meta.Ino, off int64, p []byte) error {
	return k.tell("store %d at %d: %s", ino, off, p)
}

// pushing runs test with a driver whose kernel is a storer.
func pushing(t *testing.T, test func(*bench)) {
	drive(t, Options{}, true, func(b *bench) {
		b.Attach(storer{b.k}, true, nil)
		test(b)
	})
}

func page() (int64, []byte, error) { return 4096, []byte("page"), nil }

func changed(index uint64) meta.Change {
	return meta.Change{Index: index, Session: other, Data: []meta.DataChange{{Ino: fileF}}, Attrs: []meta.Ino{fileF}}
}

func TestPushStoresPagesInTheKernel(t *testing.T) {
	pushing(t, func(b *bench) {
		b.lease(2 * time.Second)
		if err := b.Push(fileF, page); err != nil {
			t.Fatal(err)
		}
		if told := b.k.heard(); len(told) != 1 || told[0] != "store 11 at 4096: page" {
			t.Fatalf("the kernel got %q", told)
		}
	})
}

// Bytes that were read before a change must not reach the kernel after it has dropped the file's pages.
func TestOvertakenPushIsDropped(t *testing.T) {
	for name, overtake := range map[string]func(*bench){
		"a change, released": func(b *bench) {
			b.Applied(changed(5))
			synctest.Wait()
			b.Released(lease.NewLogIndexSet(5, nil))
		},
		"a change under way":    func(b *bench) { b.Prepared(1, changed(5)) },
		"the lease's end":       func(b *bench) { b.SetLease(0) },
		"another state":         func(b *bench) { b.Reset(9) },
		"a lease lost and back": func(b *bench) { b.SetLease(0); time.Sleep(time.Second); b.lease(2 * time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			pushing(t, func(b *bench) {
				b.lease(2 * time.Second)
				err := b.Push(fileF, func() (int64, []byte, error) {
					overtake(b)
					return page()
				})
				if err != nil {
					t.Fatal(err)
				}
				for _, what := range b.k.heard() {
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
	pushing(t, func(b *bench) {
		b.lease(2 * time.Second)
		busy := make(chan struct{})
		b.k.stuck["store 11 at 4096: page"] = busy
		ended := make(chan error, 1)
		go func() { ended <- b.Push(fileF, page) }()
		synctest.Wait()
		b.k.heard()

		b.Applied(changed(5))
		synctest.Wait()
		if told := b.k.heard(); len(told) > 0 || b.Acked().Has(5) {
			t.Fatalf("notifies %q while pages are in flight, acknowledged up to %v", told, b.Acked())
		}

		close(busy)
		synctest.Wait()
		if told := b.k.heard(); len(told) != 1 || told[0] != "bytes 11" || !b.Acked().Has(5) {
			t.Fatalf("notifies %q afterwards, acknowledged up to %v", told, b.Acked())
		}
		if err := <-ended; err != nil {
			t.Fatal(err)
		}
	})
}

func TestPushNeedsAStorer(t *testing.T) {
	drive(t, Options{}, true, func(b *bench) {
		b.lease(2 * time.Second)
		if err := b.Push(fileF, page); fault.KindOf(err) != fault.Unsupported {
			t.Fatal(err)
		}
	})
}

// If the lease is lost while pages are in flight, they may wait for a read, and that read for the next lease. The pages
// are then old. Until the kernel has dropped them, nobody gets the file's attributes, and without those the kernel
// answers no read.
func TestPagesThatLandAfterTheLeaseAreNeverRead(t *testing.T) {
	for _, bare := range []bool{false, true} { // the kernel may have forgotten the file itself and asked for it again
		pushing(t, func(b *bench) {
			b.lease(2 * time.Second)
			if !bare {
				b.k.knows = []meta.Ino{fileF}
			}

			busy := make(chan struct{})
			b.k.stuck["store 11 at 4096: page"] = busy
			ended := make(chan error, 1)
			go func() { ended <- b.Push(fileF, page) }()
			synctest.Wait()

			b.SetLease(0)
			b.Applied(changed(5))
			b.Released(lease.NewLogIndexSet(5, nil))
			time.Sleep(time.Second)
			synctest.Wait()
			if b.rejoins != 1 {
				t.Fatalf("rejoined %d times", b.rejoins)
			}

			b.lease(2 * time.Second)
			if a := b.got(b.ask(Bytes(fileF), 0)); a.index != 5 {
				t.Fatalf("the read: %+v", a)
			}
			ch := b.ask(Attr(fileF), 0)
			b.pending(ch, "the kernel is still getting old pages")
			if b.IsClean(Attr(fileF)) {
				t.Error("clean")
			}

			b.k.heard()
			close(busy)
			if a := b.got(ch); a.index != 5 || b.got(b.ask(Attr(fileF), 0)).valid == 0 {
				t.Fatalf("%+v", a)
			}
			if told := b.k.heard(); !slices.Contains(told, "bytes 11") {
				t.Fatalf("the kernel got %q", told)
			}
			if err := <-ended; err != nil {
				t.Fatal(err)
			}
		})
	}
}
