package segment

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"syscall"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/kv"
	"dfs/blockstore/kv/kvtest"
	"dfs/blockstore/kv/mem"
	"dfs/blockstore/storetest"
	"dfs/net/fault"
	"dfs/net/testenv"
)

var rounds = flag.Int("segment.rounds", testenv.ByTier(12, 60, 600), "random histories in TestPowerCut")

// allVersions is an index that keeps all versions, because a power cut may take it back to any of them.
type allVersions struct{ *mem.Store }

func (allVersions) SetFloor(uint64) {}

// block holds the allowed states of one block of an extent.
type block struct{ present, absent bool }

// oracle knows which blocks must, may and must not exist after a crash.
type oracle struct {
	extents map[blockstore.ID]blockstore.Extent
	ids     []blockstore.ID
	now     map[blockstore.ID][]bool  // live blocks after the calls so far
	may     map[blockstore.ID][]block // allowed states since the last sync
}

func newOracle() *oracle {
	return &oracle{extents: map[blockstore.ID]blockstore.Extent{}, now: map[blockstore.ID][]bool{},
		may: map[blockstore.ID][]block{}}
}

// Call put and delete with done false before the call of the store, because a call that fails may have taken effect.
func (o *oracle) put(b blockstore.Extent, done bool) {
	if o.extents[b.ID].Data == nil {
		o.extents[b.ID] = b
		o.ids = append(o.ids, b.ID)
		o.now[b.ID] = make([]bool, len(b.Sums))
		o.may[b.ID] = make([]block, len(b.Sums))
		for i := range b.Sums {
			o.may[b.ID][i].absent = true
		}
	}
	for _, live := range o.now[b.ID] {
		if live {
			return // known already: no change
		}
	}
	for i := range b.Sums {
		o.may[b.ID][i].present = true
		o.now[b.ID][i] = done
	}
}

func (o *oracle) delete(s blockstore.Span, done bool) {
	for i := range o.now[s.Extent] {
		if uint32(i) >= s.First && uint32(i) < s.First+s.Count {
			o.may[s.Extent][i].absent = true
			if done {
				o.now[s.Extent][i] = false
			}
		}
	}
}

// synced makes the current state the only allowed one.
func (o *oracle) synced() {
	for id, live := range o.now {
		for i := range live {
			o.may[id][i] = block{live[i], !live[i]}
		}
	}
}

// readBlock reads block i of b and compares it. In a sealed extent it reads the run around it, if the block is alive.
func readBlock(s *Store, b blockstore.Extent, i int) (right bool, err error) {
	x := blockstore.Span{Extent: b.ID, First: uint32(i), Count: 1}
	sealed := b.Key != 0
	if sealed {
		live, err := s.Live(ctx, b.ID)
		if err == nil && !live.Overlaps(blockset.Run{First: x.First, End: x.First + 1}) {
			err = fault.New("live", fault.NotExist, "%v", x)
		}
		if err != nil {
			return false, err
		}
		x = x.Runs(uint32(len(b.Sums)))
	}
	p := make([]byte, blockstore.BytesOf(x.Count, sealed))
	err = s.Get(ctx, x, p)
	return bytes.Equal(blockstore.BlockOf(p, i-int(x.First), sealed), blockstore.BlockOf(b.Data, i, sealed)), err
}

// inspect reads every block from a store that was opened after a crash. It fails for states that are not allowed, and
// makes the others the current state.
func (o *oracle) inspect(t *testing.T, s *Store, what string) {
	t.Helper()
	for _, id := range o.ids {
		b := o.extents[id]
		for i, may := range o.may[id] {
			right, err := readBlock(s, b, i)
			switch {
			case err == nil && !right:
				t.Fatalf("%s: block %d of %v has other bytes", what, i, id)
			case err == nil && !may.present:
				t.Fatalf("%s: deleted block %d of %v is back", what, i, id)
			case err != nil && fault.KindOf(err) != fault.NotExist:
				t.Fatalf("%s: block %d of %v: %v", what, i, id, err)
			case err != nil && !may.absent:
				t.Fatalf("%s: block %d of %v is lost: %v", what, i, id, err)
			}
			o.now[id][i] = err == nil
		}
	}
	o.synced()
}

// step makes one random call and returns the store's error.
func (o *oracle) step(rng *rand.Rand, s *Store, n int) error {
	any := func() blockstore.Extent { return o.extents[o.ids[rng.IntN(len(o.ids))]] }
	switch d := rng.IntN(20); {
	case d < 9 || len(o.ids) == 0:
		var all []blockstore.Extent
		for range 1 + rng.IntN(3) {
			all = append(all, storetest.RandomExtent(rng, uint64(n)<<32+rng.Uint64N(1<<30), 1+rng.IntN(12)))
		}
		if len(o.ids) > 0 && rng.IntN(3) == 0 {
			all = append(all, any())
		}

		for _, b := range all {
			o.put(b, false)
		}
		put := s.Put
		hard := rng.IntN(3) == 0
		if hard {
			put = s.PutSynced
		}

		err := put(ctx, all...)
		if err == nil {
			for _, b := range all {
				o.put(b, true)
			}
			if hard {
				o.synced()
			}
		}
		return err
	case d < 16:
		var spans []blockstore.Span
		for range 1 + rng.IntN(4) {
			b := any()
			first := 0
			if rng.IntN(2) == 0 {
				first = rng.IntN(len(b.Sums))
			}
			spans = append(spans, blockstore.Span{Extent: b.ID, First: uint32(first),
				Count: uint32(1 + rng.IntN(len(b.Sums)))})
		}

		for _, x := range spans {
			o.delete(x, false)
		}
		err := s.Delete(ctx, spans...)
		if err == nil {
			for _, x := range spans {
				o.delete(x, true)
			}
		}
		return err
	case d < 18:
		sync := s.Sync
		if rng.IntN(2) == 0 {
			sync = s.checkpoint
		}
		err := sync(ctx)
		if err == nil {
			o.synced()
		}
		return err
	default:
		_, err := s.Compact(ctx)
		return err
	}
}

// TestPowerCut cuts the power between any two disk calls of random histories, several times in each, and takes the
// index back to any of its versions. Synced extents must be there, and synced deletes must hold. Any other block must
// be unchanged or absent.
func TestPowerCut(t *testing.T) {
	rng := storetest.Rand(t)
	for round := range *rounds {
		d := newFaults(rng.Uint64())
		index := mem.New()
		o := newOracle()
		options := func() Options {
			return Options{Disk: d, KV: allVersions{index}, SegmentBytes: 24 << 10}
		}
		s, err := Open("", options())
		ok(t, err)

		for cut := range 4 {
			d.offAt = d.calls + 1 + rng.IntN(250)
			for n := 0; ; n++ {
				if err := o.step(rng, s, round*1000+cut*100+n); err != nil {
					break
				}
			}

			for attempt := 0; ; attempt++ { // the power may fail during an opening too
				if rng.IntN(4) == 0 {
					d.kill()
				} else {
					d.cut()
					index = index.CloneAt(rng.Uint64N(index.Newest() + 1))
				}
				if attempt < 3 && rng.IntN(2) == 0 {
					d.offAt = 1 + rng.IntN(40)
				}
				s, err = Open("", options())
				if err == nil {
					break
				}
				if !d.off {
					t.Fatalf("round %d: open: %v", round, err)
				}
			}

			d.offAt = 0
			if d.off {
				t.Fatal("an opening without power")
			}
			o.inspect(t, s, fmt.Sprintf("round %d, cut %d", round, cut))

			counted := s.Usage().Live
			var listed int64
			ok(t, s.List(ctx, blockstore.ID{}, func(_ blockstore.ID, n uint32) bool {
				listed += int64(n) * blockstore.Size
				return true
			}))
			if counted != listed {
				t.Fatalf("round %d: %d bytes counted, %d listed", round, counted, listed)
			}
		}
	}
}

// TestPowerCutWithUnreadablePage ends random histories with a power cut that leaves one page unreadable. The store
// must open, return no wrong bytes, and keep later extents. That must also hold when the page is readable again and
// the index has gone back.
func TestPowerCutWithUnreadablePage(t *testing.T) {
	rng := storetest.Rand(t)
	unread := 0
	for round := range *rounds * 3 {
		d := newFaults(rng.Uint64())
		index := mem.New()
		o := newOracle()
		page := &scratched{Disk: d}
		if round%3 > 0 { // with lists, an opening seldom reads the page
			page.Disk = withoutLists(d)
		}

		options := func() Options {
			return Options{Disk: page, KV: allVersions{index}, SegmentBytes: 24 << 10}
		}
		s, err := Open("", options())
		ok(t, err)
		d.offAt = d.calls + 50 + rng.IntN(250)
		for n := 0; o.step(rng, s, round*1000+n) == nil; n++ {
		}

		back := func() {
			d.cut()
			index = index.CloneAt(rng.Uint64N(index.Newest() + 1))
		}

		back()
		names, err := d.Names()
		ok(t, err)
		page.name = names[rng.IntN(len(names))]
		if _, is := parseSegmentName(page.name); !is {
			page.name = ""
		}
		page.from = rng.Int64N(8) * 4096
		page.to = page.from + 4096
		if s, err = Open("", options()); err != nil {
			t.Fatalf("round %d: open: %v", round, err)
		}

		right := func(b blockstore.Extent) bool {
			found := true
			for i := range b.Sums {
				right, err := readBlock(s, b, i)
				if err == nil && !right {
					t.Fatalf("round %d: block %d of %v has other bytes", round, i, b.ID)
				}
				found = found && err == nil
			}
			return found
		}
		for _, b := range o.extents {
			right(b)
		}

		var later []blockstore.Extent
		for i := range 10 {
			b := storetest.RandomExtent(rng, 1<<60+uint64(i), 1+rng.IntN(12))
			ok(t, s.Put(ctx, b))
			later = append(later, b)
		}
		ok(t, s.Sync(ctx))
		if s.UnreadPages() > 0 {
			unread++
		}

		back()
		if s.UnreadPages() == 0 || rng.IntN(2) == 0 { // otherwise the page is still unreadable
			page.name = ""
		}
		if s, err = Open("", options()); err != nil {
			t.Fatalf("round %d: open again: %v", round, err)
		}

		for _, b := range o.extents {
			right(b)
		}
		for _, b := range later {
			if !right(b) {
				t.Fatalf("round %d: %v is lost", round, b.ID)
			}
		}
	}

	if unread < *rounds/4 {
		t.Errorf("a page was not read in %d of %d rounds only", unread, *rounds*3)
	}
}

// TestFaults fails each disk call of a history in turn, with an I/O error and with a full disk. Every change that the
// store has confirmed must be there, now and after a reopening. After a failed sync the store must refuse changes.
func TestFaults(t *testing.T) {
	testenv.NeedAll(t, "tries every fault in turn")
	for _, errno := range []error{syscall.EIO, syscall.ENOSPC} {
		for failAt := 1; failAt < 300; failAt++ {
			d := newFaults(uint64(failAt))
			index := mem.New()
			d.failAt = failAt
			d.fail = errno
			withFaults(t, fmt.Sprintf("%v at call %d", errno, failAt), d, index, allVersions{index}, errno,
				func() { d.failAt = 0 })
		}
	}
}

// TestFaultsOfTheIndex does the same with the calls of the index's store.
func TestFaultsOfTheIndex(t *testing.T) {
	for _, err := range []error{syscall.EIO, fault.WrapKind("kv commit", fault.NoSpace, syscall.ENOSPC)} {
		for failAt := 1; ; failAt += testenv.ByTier(3, 1, 1) {
			index := mem.New()
			full := errors.Is(err, fault.NoSpace)
			calls := 0
			well := false
			faulty := kvtest.Faulty(allVersions{index}, func(c kvtest.Call) error {
				if well || (full && c != kvtest.Commit) { // only commits need room
					return nil
				}
				calls++
				if calls == failAt {
					return err
				}
				return nil
			})
			what := fmt.Sprintf("%v at call %d of the index", err, failAt)
			withFaults(t, what, newFaults(uint64(failAt)), index, faulty, err, func() { well = true })
			if calls < failAt {
				if calls < 3 {
					t.Errorf("%v: only %d calls of the index", err, calls)
				}
				break
			}
		}
	}
}

// withFaults runs a history on a store of which one call fails with fail. well ends the faults.
func withFaults(t *testing.T, what string, d *faults, index *mem.Store, faulty kv.Store, fail error, well func()) {
	t.Helper()
	rng := rand.New(rand.NewPCG(11, 12))
	s, err := Open("", Options{Disk: d, KV: faulty, SegmentBytes: 24 << 10})
	if err != nil {
		if s, err = Open("", Options{Disk: d, KV: faulty, SegmentBytes: 24 << 10}); err != nil {
			t.Fatalf("%s: second open: %v", what, err)
		}
	}
	o := newOracle()
	for n := range 90 {
		err := o.step(rng, s, n)
		if err == nil {
			continue
		}
		switch k := fault.KindOf(err); {
		case k == fault.ReadOnly:
			if err := s.Put(ctx, storetest.Extent(9, 1)); !errors.Is(err, fault.ReadOnly) {
				t.Fatalf("%s: after a failed sync a put: %v", what, err)
			}
		case errors.Is(fail, syscall.ENOSPC) && k != fault.NoSpace && k != fault.Corrupt:
			t.Fatalf("%s: %v", what, err)
		}
	}
	well()
	o.inspectNow(t, s, what)
	for n, end := range []func(){d.kill, d.cut} { // everything found after a restart must be durable
		end()
		again, err := Open("", Options{Disk: d, KV: index, SegmentBytes: 24 << 10})
		if err != nil {
			t.Fatalf("%s: reopen: %v", what, err)
		}
		o.inspect(t, again, fmt.Sprintf("%s, opened again %d", what, n+1))
	}
}

// inspectNow checks a store that has not crashed: confirmed changes must be there, failed ones may be.
func (o *oracle) inspectNow(t *testing.T, s *Store, what string) {
	t.Helper()
	for _, id := range o.ids {
		for i, live := range o.now[id] {
			right, err := readBlock(s, o.extents[id], i)
			if live && err != nil && !o.may[id][i].absent {
				t.Fatalf("%s: block %d of %v: %v", what, i, id, err)
			}
			if err == nil && (!right || !o.may[id][i].present) {
				t.Fatalf("%s: block %d of %v should not be there", what, i, id)
			}
		}
	}
}
