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

var historyRounds = flag.Int("segment.rounds", testenv.ByTier(12, 60, 600),
	"random histories in TestPowerCutKeepsSyncedPutsAndDeletes")

// allVersionsIndex is an index that keeps all versions, because a power cut may take it back to any of them.
type allVersionsIndex struct{ *mem.Store }

func (allVersionsIndex) SetFloor(uint64) {}

// allowedStates holds the allowed states of one block of an extent.
type allowedStates struct{ present, absent bool }

// crashModel knows which blocks must, may and must not exist after a crash.
type crashModel struct {
	extents map[blockstore.ID]blockstore.Extent
	ids     []blockstore.ID
	live    map[blockstore.ID][]bool          // live blocks after the calls so far
	allowed map[blockstore.ID][]allowedStates // allowed states since the last sync
}

func newCrashModel() *crashModel {
	return &crashModel{
		extents: map[blockstore.ID]blockstore.Extent{},
		live:    map[blockstore.ID][]bool{},
		allowed: map[blockstore.ID][]allowedStates{},
	}
}

// Call recordPut and recordDelete with done false before the call of the store, because a call that fails may have
// taken effect.
func (m *crashModel) recordPut(extent blockstore.Extent, done bool) {
	if m.extents[extent.ID].Data == nil {
		m.extents[extent.ID] = extent
		m.ids = append(m.ids, extent.ID)
		m.live[extent.ID] = make([]bool, len(extent.Sums))
		m.allowed[extent.ID] = make([]allowedStates, len(extent.Sums))
		for i := range extent.Sums {
			m.allowed[extent.ID][i].absent = true
		}
	}

	for _, live := range m.live[extent.ID] {
		if live {
			return // known already: no change
		}
	}

	for i := range extent.Sums {
		m.allowed[extent.ID][i].present = true
		m.live[extent.ID][i] = done
	}
}

func (m *crashModel) recordDelete(s blockstore.Span, done bool) {
	for i := range m.live[s.Extent] {
		if uint32(i) >= s.First && uint32(i) < s.First+s.Count {
			m.allowed[s.Extent][i].absent = true
			if done {
				m.live[s.Extent][i] = false
			}
		}
	}
}

// recordSync makes the current state the only allowed one.
func (m *crashModel) recordSync() {
	for id, live := range m.live {
		for i := range live {
			m.allowed[id][i] = allowedStates{live[i], !live[i]}
		}
	}
}

// readBlock reads and compares block i. In a sealed extent it reads the run around it, if the block is alive.
func readBlock(s *Store, extent blockstore.Extent, i int) (matches bool, err error) {
	span := blockstore.Span{Extent: extent.ID, First: uint32(i), Count: 1}
	sealed := extent.Key != 0
	if sealed {
		live, err := s.Live(ctx, extent.ID)
		if err == nil && !live.Overlaps(blockset.Run{First: span.First, End: span.First + 1}) {
			err = fault.New("live", fault.NotExist, "%v", span)
		}
		if err != nil {
			return false, err
		}
		span = span.Runs(uint32(len(extent.Sums)))
	}

	buf := make([]byte, blockstore.BytesOf(span.Count, sealed))
	err = s.Get(ctx, span, buf)
	return bytes.Equal(blockstore.BlockOf(buf, i-int(span.First), sealed),
		blockstore.BlockOf(extent.Data, i, sealed)), err
}

// checkAfterCrash reads every block from a store that was opened after a crash. It fails for states that are not
// allowed, and makes the others the current state.
func (m *crashModel) checkAfterCrash(t *testing.T, s *Store, what string) {
	t.Helper()
	for _, id := range m.ids {
		extent := m.extents[id]
		for i, allowed := range m.allowed[id] {
			matches, err := readBlock(s, extent, i)
			switch {
			case err == nil && !matches:
				t.Fatalf("%s: block %d of %v has other bytes", what, i, id)
			case err == nil && !allowed.present:
				t.Fatalf("%s: deleted block %d of %v is back", what, i, id)
			case err != nil && fault.KindOf(err) != fault.NotExist:
				t.Fatalf("%s: block %d of %v: %v", what, i, id, err)
			case err != nil && !allowed.absent:
				t.Fatalf("%s: block %d of %v is lost: %v", what, i, id, err)
			}
			m.live[id][i] = err == nil
		}
	}
	m.recordSync()
}

// randomStep makes one random call and returns the store's error.
func (m *crashModel) randomStep(rng *rand.Rand, s *Store, n int) error {
	randomExtent := func() blockstore.Extent { return m.extents[m.ids[rng.IntN(len(m.ids))]] }
	switch roll := rng.IntN(20); {
	case roll < 9 || len(m.ids) == 0:
		var batch []blockstore.Extent
		for range 1 + rng.IntN(3) {
			batch = append(batch, storetest.RandomExtent(rng, uint64(n)<<32+rng.Uint64N(1<<30), 1+rng.IntN(12)))
		}
		if len(m.ids) > 0 && rng.IntN(3) == 0 {
			batch = append(batch, randomExtent())
		}

		for _, extent := range batch {
			m.recordPut(extent, false)
		}
		put := s.Put
		withSync := rng.IntN(3) == 0
		if withSync {
			put = s.PutSynced
		}

		err := put(ctx, batch...)
		if err == nil {
			for _, extent := range batch {
				m.recordPut(extent, true)
			}
			if withSync {
				m.recordSync()
			}
		}
		return err
	case roll < 16:
		var spans []blockstore.Span
		for range 1 + rng.IntN(4) {
			extent := randomExtent()
			first := 0
			if rng.IntN(2) == 0 {
				first = rng.IntN(len(extent.Sums))
			}
			spans = append(spans, blockstore.Span{
				Extent: extent.ID,
				First:  uint32(first),
				Count:  uint32(1 + rng.IntN(len(extent.Sums))),
			})
		}

		for _, span := range spans {
			m.recordDelete(span, false)
		}
		err := s.Delete(ctx, spans...)
		if err == nil {
			for _, span := range spans {
				m.recordDelete(span, true)
			}
		}
		return err
	case roll < 18:
		sync := s.Sync
		if rng.IntN(2) == 0 {
			sync = s.checkpoint
		}
		err := sync(ctx)
		if err == nil {
			m.recordSync()
		}
		return err
	default:
		_, err := s.Compact(ctx)
		return err
	}
}

// TestPowerCutKeepsSyncedPutsAndDeletes cuts the power between any two disk calls of random histories, several times in
// each, and takes the index back to any of its versions. Synced extents must be there, and synced deletes must hold.
// Any other block must be unchanged or absent.
func TestPowerCutKeepsSyncedPutsAndDeletes(t *testing.T) {
	rng := storetest.Rand(t)
	for round := range *historyRounds {
		d := newFaultyDisk(rng.Uint64())
		index := mem.New()
		model := newCrashModel()
		options := func() Options {
			return Options{Disk: d, KV: allVersionsIndex{index}, SegmentBytes: 24 << 10}
		}
		s, err := Open("", options())
		must(t, err)

		for cut := range 4 {
			d.powerOffAt = d.calls + 1 + rng.IntN(250)
			for n := 0; ; n++ {
				if err := model.randomStep(rng, s, round*1000+cut*100+n); err != nil {
					break
				}
			}

			for attempt := 0; ; attempt++ { // the power may fail during an opening too
				if rng.IntN(4) == 0 {
					d.killProcess()
				} else {
					d.cutPower()
					index = index.CloneAt(rng.Uint64N(index.Newest() + 1))
				}
				if attempt < 3 && rng.IntN(2) == 0 {
					d.powerOffAt = 1 + rng.IntN(40)
				}
				s, err = Open("", options())
				if err == nil {
					break
				}
				if !d.poweredOff {
					t.Fatalf("round %d: open: %v", round, err)
				}
			}

			d.powerOffAt = 0
			if d.poweredOff {
				t.Fatal("an opening without power")
			}
			model.checkAfterCrash(t, s, fmt.Sprintf("round %d, cut %d", round, cut))

			counted := s.Usage().Live
			var listed int64
			must(t, s.List(ctx, blockstore.ID{}, func(_ blockstore.ID, n uint32) bool {
				listed += int64(n) * blockstore.Size
				return true
			}))
			if counted != listed {
				t.Fatalf("round %d: %d bytes counted, %d listed", round, counted, listed)
			}
		}
	}
}

// TestPowerCutWithUnreadablePageGivesNoWrongBytes ends random histories with a power cut that leaves one page
// unreadable. The store must open, return no wrong bytes, and keep later extents. That must also hold when the page is
// readable again and the index has gone back.
func TestPowerCutWithUnreadablePageGivesNoWrongBytes(t *testing.T) {
	rng := storetest.Rand(t)
	roundsWithUnreadPage := 0
	for round := range *historyRounds * 3 {
		d := newFaultyDisk(rng.Uint64())
		index := mem.New()
		model := newCrashModel()
		badPage := &badPageDisk{Disk: d}
		if round%3 > 0 { // with lists, an opening seldom reads the page
			badPage.Disk = withoutLists(d)
		}

		options := func() Options {
			return Options{Disk: badPage, KV: allVersionsIndex{index}, SegmentBytes: 24 << 10}
		}
		s, err := Open("", options())
		must(t, err)
		d.powerOffAt = d.calls + 50 + rng.IntN(250)
		for n := 0; model.randomStep(rng, s, round*1000+n) == nil; n++ {
		}

		cutPower := func() {
			d.cutPower()
			index = index.CloneAt(rng.Uint64N(index.Newest() + 1))
		}

		cutPower()
		names, err := d.Names()
		must(t, err)
		badPage.name = names[rng.IntN(len(names))]
		if _, ok := parseSegmentName(badPage.name); !ok {
			badPage.name = ""
		}
		badPage.from = rng.Int64N(8) * 4096
		badPage.to = badPage.from + 4096
		if s, err = Open("", options()); err != nil {
			t.Fatalf("round %d: open: %v", round, err)
		}

		isReadable := func(extent blockstore.Extent) bool {
			found := true
			for i := range extent.Sums {
				matches, err := readBlock(s, extent, i)
				if err == nil && !matches {
					t.Fatalf("round %d: block %d of %v has other bytes", round, i, extent.ID)
				}
				found = found && err == nil
			}
			return found
		}
		for _, extent := range model.extents {
			isReadable(extent)
		}

		var laterExtents []blockstore.Extent
		for i := range 10 {
			extent := storetest.RandomExtent(rng, 1<<60+uint64(i), 1+rng.IntN(12))
			must(t, s.Put(ctx, extent))
			laterExtents = append(laterExtents, extent)
		}
		must(t, s.Sync(ctx))
		if s.UnreadPages() > 0 {
			roundsWithUnreadPage++
		}

		cutPower()
		if s.UnreadPages() == 0 || rng.IntN(2) == 0 { // otherwise the page is still unreadable
			badPage.name = ""
		}
		if s, err = Open("", options()); err != nil {
			t.Fatalf("round %d: open again: %v", round, err)
		}

		for _, extent := range model.extents {
			isReadable(extent)
		}
		for _, extent := range laterExtents {
			if !isReadable(extent) {
				t.Fatalf("round %d: %v is lost", round, extent.ID)
			}
		}
	}

	if roundsWithUnreadPage < *historyRounds/4 {
		t.Errorf("a page was not read in %d of %d rounds only", roundsWithUnreadPage, *historyRounds*3)
	}
}

// TestDiskFaultLosesNoConfirmedChange fails each disk call of a history in turn, with an I/O error and with a full
// disk. Every change that the store has confirmed must be there, now and after a reopening. After a failed sync the
// store must refuse changes.
func TestDiskFaultLosesNoConfirmedChange(t *testing.T) {
	testenv.NeedAll(t, "tries every fault in turn")
	for _, errno := range []error{syscall.EIO, syscall.ENOSPC} {
		for failAt := 1; failAt < 300; failAt++ {
			d := newFaultyDisk(uint64(failAt))
			index := mem.New()
			d.failAt = failAt
			d.failErr = errno
			runHistoryWithFault(t, fmt.Sprintf("%v at call %d", errno, failAt), d, index,
				allVersionsIndex{index}, errno, func() { d.failAt = 0 })
		}
	}
}

// TestIndexFaultLosesNoConfirmedChange does the same with the calls of the index's store.
func TestIndexFaultLosesNoConfirmedChange(t *testing.T) {
	for _, err := range []error{syscall.EIO, fault.WrapKind("kv commit", fault.NoSpace, syscall.ENOSPC)} {
		for failAt := 1; ; failAt += testenv.ByTier(3, 1, 1) {
			index := mem.New()
			diskFull := errors.Is(err, fault.NoSpace)
			calls := 0
			recovered := false
			faultyIndex := kvtest.Faulty(allVersionsIndex{index}, func(c kvtest.Call) error {
				if recovered || (diskFull && c != kvtest.Commit) { // only commits need room
					return nil
				}
				calls++
				if calls == failAt {
					return err
				}
				return nil
			})
			what := fmt.Sprintf("%v at call %d of the index", err, failAt)
			runHistoryWithFault(t, what, newFaultyDisk(uint64(failAt)), index, faultyIndex, err, func() {
				recovered = true
			})
			if calls < failAt {
				if calls < 3 {
					t.Errorf("%v: only %d calls of the index", err, calls)
				}
				break
			}
		}
	}
}

// runHistoryWithFault runs a history on a store of which one call fails with injectedErr. endFaults ends the faults.
func runHistoryWithFault(
	t *testing.T, what string, d *faultyDisk, index *mem.Store, faultyIndex kv.Store, injectedErr error,
	endFaults func(),
) {
	t.Helper()
	rng := rand.New(rand.NewPCG(11, 12))
	s, err := Open("", Options{Disk: d, KV: faultyIndex, SegmentBytes: 24 << 10})
	if err != nil {
		if s, err = Open("", Options{Disk: d, KV: faultyIndex, SegmentBytes: 24 << 10}); err != nil {
			t.Fatalf("%s: second open: %v", what, err)
		}
	}

	model := newCrashModel()
	for n := range 90 {
		err := model.randomStep(rng, s, n)
		if err == nil {
			continue
		}
		switch kind := fault.KindOf(err); {
		case kind == fault.ReadOnly:
			if err := s.Put(ctx, storetest.Extent(9, 1)); !errors.Is(err, fault.ReadOnly) {
				t.Fatalf("%s: after a failed sync a put: %v", what, err)
			}
		case errors.Is(injectedErr, syscall.ENOSPC) && kind != fault.NoSpace && kind != fault.Corrupt:
			t.Fatalf("%s: %v", what, err)
		}
	}

	endFaults()
	model.checkWithoutCrash(t, s, what)

	for n, crash := range []func(){d.killProcess, d.cutPower} { // everything found after a restart must be durable
		crash()
		reopened, err := Open("", Options{Disk: d, KV: index, SegmentBytes: 24 << 10})
		if err != nil {
			t.Fatalf("%s: reopen: %v", what, err)
		}
		model.checkAfterCrash(t, reopened, fmt.Sprintf("%s, opened again %d", what, n+1))
	}
}

// checkWithoutCrash checks a store that has not crashed: confirmed changes must be there, failed ones may be.
func (m *crashModel) checkWithoutCrash(t *testing.T, s *Store, what string) {
	t.Helper()
	for _, id := range m.ids {
		for i, live := range m.live[id] {
			matches, err := readBlock(s, m.extents[id], i)
			if live && err != nil && !m.allowed[id][i].absent {
				t.Fatalf("%s: block %d of %v: %v", what, i, id, err)
			}
			if err == nil && (!matches || !m.allowed[id][i].present) {
				t.Fatalf("%s: block %d of %v should not be there", what, i, id)
			}
		}
	}
}
