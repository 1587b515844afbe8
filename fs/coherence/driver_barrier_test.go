package coherence

import (
	"testing"
	"time"

	"dfs/cluster/lease"
	"dfs/fs/meta"
)

func TestGateWaitsForTheNamesOfALateListing(t *testing.T) {
	for name, outdate := range map[string]func(*bench){
		"lost lease":     func(b *bench) { b.SetLease(0) },
		"blocked notify": func(b *bench) { b.Applied(create(5, other, "a")) },
		"next daemon":    func(b *bench) { b.InheritListings([]meta.Ino{dirD}) },
	} {
		t.Run(name, func(t *testing.T) {
			drive(t, Options{}, false, func(b *bench) {
				locked := make(chan struct{})
				defer close(locked)
				b.k.stuck["name 10 a"] = locked
				b.lease(time.Minute)
				b.got(b.ask(List(dirD), 0))
				endLookup := b.Hold(false, dirD)
				outdate(b)
				time.Sleep(time.Second)
				b.lease(time.Minute)
				b.Released(lease.NewLogIndexSet(5, nil))

				mode := make(chan answer, 1)
				go func() {
					_, err := b.Read(pageCheck{b.t.Context()}, Attr(dirD), func(meta.View) error { return nil })
					mode <- answer{err: err}
				}()
				if a := b.got(b.ask(Attr(dirD), 0)); a.valid > 0 || b.IsClean(Attr(dirD)) {
					b.t.Error("a reply about the parent may let programs pass the gate")
				}

				time.Sleep(time.Second)
				endLookup()
				time.Sleep(NameValidity + DeliverySlack)
				b.pending(mode, "the names are still valid")
				time.Sleep(4 * pollInterval)
				if a := b.got(mode); a.err != nil || b.got(b.ask(Attr(dirD), 0)).valid == 0 {
					b.t.Error("the gate stays closed", a.err)
				}
			})
		})
	}
}

func TestInodesOfALateListingAreAwaitedTogether(t *testing.T) {
	drive(t, Options{}, false, func(b *bench) {
		late := make(chan struct{})
		defer close(late)
		b.k.knows = []meta.Ino{20, 21}
		b.k.stuck["attr 20"] = late
		b.k.stuck["attr 21"] = late
		b.lease(time.Second)
		time.Sleep(2 * time.Second)
		if got := b.k.heard(); len(got) != 2 {
			b.t.Errorf("the kernel was told %q", got)
		}
	})
}
