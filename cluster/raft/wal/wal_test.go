package wal

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"dfs/blockstore/crypt"
	"dfs/blockstore/disk"
	"dfs/blockstore/disk/disktest"
	"dfs/net/fault"
	"dfs/net/testenv"
)

func makeEntries(lo, hi, term uint64) []Entry {
	var entries []Entry
	for i := lo; i < hi; i++ {
		entries = append(entries, Entry{
			Index: i,
			Term:  term,
			Kind:  uint8(i % 3),
			Data:  fmt.Appendf(nil, "entry %d of term %d", i, term),
		})
	}
	return entries
}

// smallOptions are the options of logs with many segments. A third of the entries is encrypted, see makeEntries.
var smallOptions = Options{SegmentBytes: 4 << 10, CacheBytes: 2 << 10, Cipher: newEnabledCipher(1), SecretKind: 1}

func newEnabledCipher(key byte) *crypt.LocalCipher {
	c := crypt.NewLocalCipher(crypt.Key{key})
	c.Enable()
	return c
}

func mustOpen(t *testing.T, d disk.Disk) *Log {
	t.Helper()
	l, err := Open(d, "me", smallOptions)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func mustSave(t *testing.T, l *Log, b ...Batch) {
	t.Helper()
	if err := l.Save(b...); err != nil {
		t.Fatal(err)
	}
}

func readAllEntries(t *testing.T, l *Log) []Entry {
	t.Helper()
	if l.First() > l.Last() {
		return nil
	}
	entries, err := l.Entries(l.First(), l.Last()+1, 1<<40)
	if err != nil {
		t.Fatal(err)
	}
	return entries
}

func sameEntries(a, b []Entry) bool {
	return slices.EqualFunc(a, b, func(x, y Entry) bool {
		return x.Index == y.Index && x.Term == y.Term && x.Kind == y.Kind && string(x.Data) == string(y.Data)
	})
}

func TestReopenedLogKeepsEntriesAndHardState(t *testing.T) {
	for name, d := range map[string]disk.Disk{"memory": disktest.NewMemory(), "directory": disk.Dir(t.TempDir())} {
		t.Run(name, func(t *testing.T) {
			l := mustOpen(t, d)
			mustSave(t, l, Batch{
				Entries: makeEntries(1, 300, 1),
				Hard:    &HardState{1, 7, 12},
				Conf:    &Conf{1, []byte("conf")},
			})
			mustSave(t, l, Batch{Entries: makeEntries(200, 210, 2), Hard: &HardState{2, 9, 150}})
			want := append(makeEntries(1, 200, 1), makeEntries(200, 210, 2)...)
			if got := readAllEntries(t, l); !sameEntries(got, want) {
				t.Fatal("before reopening:", len(got))
			}

			if _, err := Open(d, "me", Options{}); !errors.Is(err, fault.Busy) {
				t.Fatal("a second open:", err)
			}
			if err := l.Close(); err != nil {
				t.Fatal(err)
			}
			if _, err := Open(d, "you", Options{}); !errors.Is(err, fault.Conflict) {
				t.Fatal("the log of another owner:", err)
			}

			l = mustOpen(t, d)
			if got := readAllEntries(t, l); !sameEntries(got, want) {
				t.Fatal("after reopening:", len(got))
			}
			if l.Hard() != (HardState{2, 9, 150}) || string(l.Conf().Data) != "conf" {
				t.Fatal(l.Hard(), l.Conf())
			}

			if err := l.Compact(150, Conf{150, []byte("later")}); err != nil {
				t.Fatal(err)
			}
			if l.First() == 1 || l.First() > 151 {
				t.Fatal("first after compaction:", l.First())
			}

			first := l.First()
			l.Close()
			l = mustOpen(t, d)
			if got := readAllEntries(t, l); l.First() != first || !sameEntries(got, want[first-1:]) ||
				string(l.Conf().Data) != "later" {
				t.Fatal("after compaction:", l.First(), l.Last(), l.Conf())
			}

			mustSave(t, l, Batch{
				Base:    &LogPosition{1000, 5},
				Conf:    &Conf{1000, []byte("snap")},
				Entries: makeEntries(1001, 1003, 5),
			})
			l.Close()
			l = mustOpen(t, d)
			defer l.Close()
			term, err := l.Term(1000)
			if got := readAllEntries(t, l); !sameEntries(got, makeEntries(1001, 1003, 5)) || term != 5 || err != nil {
				t.Fatal("after a snapshot:", l.First(), l.Last(), term, err)
			}
		})
	}
}

// TestRandomPowerCutsLoseNoSavedEntry runs random histories and cuts the power at a random call. Every entry that Save
// confirmed must be there. Any other entry that is there must have been in a Save.
func TestRandomPowerCutsLoseNoSavedEntry(t *testing.T) {
	for seed := range testenv.Seeds(t, testenv.ByTier(60, 300, 300)) {
		if err := runPowerCutHistory(t, seed); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}

func runPowerCutHistory(t *testing.T, seed uint64) error {
	rng := rand.New(rand.NewPCG(seed, 1))
	memory := disktest.NewMemory()
	callsLeft := 0
	cutErr := errors.New("power cut")
	d := disktest.Faulty(memory, func(op disktest.Op, _ string) error {
		if !op.Changes() {
			return nil
		}
		callsLeft--
		if callsLeft < 0 {
			return cutErr
		}
		return nil
	})

	var base LogPosition
	var confirmed []Entry // entries whose Save has succeeded
	term := uint64(1)
	hard := HardState{}
	conf := Conf{}
	var l *Log

	for range 12 {
		callsLeft = rng.IntN(60)
		var err error
		if l == nil {
			var opened *Log
			opts := smallOptions
			opts.SegmentBytes = 2 << 10
			opts.CacheBytes = 1 << 10
			if opened, err = Open(d, "me", opts); err == nil {
				l = opened
				base = LogPosition{l.First() - 1, 0}
				got := readAllEntries(t, l)
				if len(confirmed) > 0 {
					last := confirmed[len(confirmed)-1].Index
					if l.First() > last+1 {
						return fmt.Errorf("first is %d, promised up to %d", l.First(), last)
					}
					i := slices.IndexFunc(confirmed, func(e Entry) bool { return e.Index == l.First() })
					if i >= 0 && (len(got) < len(confirmed)-i || !sameEntries(got[:len(confirmed)-i], confirmed[i:])) {
						return fmt.Errorf("promised %d to %d, there is %d to %d", confirmed[i].Index, last, l.First(),
							l.Last())
					}
				}
				if l.Hard().Term < hard.Term || l.Conf().Index < conf.Index {
					return fmt.Errorf("hard %v, promised %v; conf %v, promised %v", l.Hard(), hard, l.Conf().Index,
						conf.Index)
				}

				confirmed = got
				hard = l.Hard()
				conf = l.Conf()
				term = max(term, l.Hard().Term) + 1
			}
		}

		for err == nil && callsLeft > -1 {
			next := l.Last() + 1
			var b Batch
			switch rng.IntN(12) {
			case 0: // replace a suffix after the "applied" entries; conf.Index stands for the applied index here
				if n := l.Last() - max(l.First()-1, conf.Index); n > 0 {
					next -= rng.Uint64N(n)
				}
				term++
			case 1:
				to := conf.Index
				if err = l.Compact(to, conf); err == nil {
					base = LogPosition{l.First() - 1, 0}
				}
				continue
			case 2:
				if len(confirmed) > 0 {
					c := Conf{Index: l.Last(), Data: []byte("conf")}
					b.Conf = &c
				}
			case 3:
				if rng.IntN(4) == 0 {
					at := LogPosition{l.Last() + 10, term}
					b = Batch{Base: &at, Conf: &Conf{at.Index, []byte("snap")}}
					next = at.Index + 1
				}
			}

			h := HardState{Term: term, Vote: rng.Uint64N(5)}
			b.Hard = &h
			b.Entries = makeEntries(next, next+rng.Uint64N(20), term)
			if len(b.Entries) > 0 && len(confirmed) > 0 {
				// From now on the replaced entries may be missing.
				if b.Base == nil {
					confirmed = slices.DeleteFunc(slices.Clone(confirmed), func(e Entry) bool {
						return e.Index >= next
					})
				}
			}

			if b.Base != nil {
				err = l.Save(b)
				if err != nil {
					// Either state is valid; the next open shows which one it is.
					confirmed = nil
					base = LogPosition{}
					break
				}
				base = *b.Base
				confirmed = slices.Clone(b.Entries)
			} else if err = l.Save(b); err == nil {
				confirmed = append(confirmed, b.Entries...)
			}

			if err == nil {
				hard = h
				if b.Conf != nil {
					conf = *b.Conf
				}
				if i := slices.IndexFunc(confirmed, func(e Entry) bool { return e.Index > l.First()-1 }); i > 0 {
					confirmed = confirmed[i:]
				}
				if got := readAllEntries(t, l); !sameEntries(got, confirmed) {
					return fmt.Errorf("running: want %d entries after %v, have %d to %d",
						len(confirmed), base, l.First(), l.Last())
				}
			}
		}

		if err != nil && !errors.Is(err, cutErr) {
			return err
		}
		l = nil
		if rng.IntN(5) == 0 {
			memory.Crash(nil)
		} else {
			memory.Crash(rng)
		}
	}
	return nil
}

// TestBitFlipIsNotMistakenForTornTail flips bits of a log that was synced and marked. Open must refuse the log or lose
// nothing, not even the very last record. Verify must give the same verdict, and Salvage must find the same entries.
func TestBitFlipIsNotMistakenForTornTail(t *testing.T) {
	d := newDiskWithLog(t)
	want := makeEntries(1, 150, 1)
	names, _ := d.Names()

	var refused, opened int
	for _, name := range names {
		f, err := d.Open(name, false)
		if err != nil {
			t.Fatal(err)
		}
		size, _ := f.Size()
		for bit := 0; bit < int(size)*8; bit += testenv.ByTier(181, 37, 37) {
			d.FlipBit(name, int64(bit/8), uint(bit%8))
			verifyErr := Verify(d)
			salvaged, err := Salvage(d, nil)
			if err != nil || salvaged.Last < 148 || salvaged.Term != 1 || (salvaged.Last == 148 && !salvaged.Hole) {
				t.Fatalf("%s bit %d: %+v, %v", name, bit, salvaged, err)
			}

			l, err := Open(d, "me", smallOptions)
			if errors.Is(verifyErr, fault.Corrupt) != errors.Is(err, fault.Corrupt) {
				t.Fatalf("%s bit %d: Verify says %v, Open %v", name, bit, verifyErr, err)
			}
			switch {
			case errors.Is(err, fault.Corrupt):
				refused++
				d.FlipBit(name, int64(bit/8), uint(bit%8))
			case err != nil:
				t.Fatal(err)
			default:
				got := readAllEntries(t, l)
				l.Close()
				if !sameEntries(got, want) {
					t.Fatalf("%s bit %d: %d of %d entries", name, bit, len(got), len(want))
				}
				opened++
				d = newDiskWithLog(t) // opening has removed the flipped bit
			}
		}
	}

	if refused == 0 || opened == 0 {
		t.Fatal(refused, opened)
	}
}

// MarkSynced marks synced records soon after a save. If the process is then killed, damage to those records must not
// look like a torn tail.
func TestSyncMarkerTellsDamageFromTornTail(t *testing.T) {
	for _, marked := range []bool{false, true} {
		d := disktest.NewMemory()
		l := mustOpen(t, d)
		mustSave(t, l, Batch{Entries: makeEntries(1, 4, 1), Hard: &HardState{1, 1, 3}})
		end := l.segs[0].end

		for range 3 { // the first call is enough, and the others must do nothing
			if !marked {
				break
			}
			if err := l.MarkSynced(); err != nil {
				t.Fatal(err)
			}
		}
		if grown := l.segs[0].end > end; grown != marked || l.segs[0].end > end+64 {
			t.Fatalf("marked %v: %d, then %d", marked, end, l.segs[0].end)
		}

		d.Crash(nil) // killed
		d.FlipBit(segmentName(1), end-9, 0)
		l, err := Open(d, "me", smallOptions)
		if err == nil {
			l.Close()
		}
		if errors.Is(err, fault.Corrupt) != marked {
			t.Fatalf("marked %v: %v", marked, err)
		}
	}

	for seed := range uint64(100) {
		d := disktest.NewMemory()
		l := mustOpen(t, d)
		want := makeEntries(1, 40, 1)
		for i := range want { // across the ends of segments, too
			want[i].Data = make([]byte, 400+8*seed)
			mustSave(t, l, Batch{Entries: want[i : i+1]})
			if err := l.MarkSynced(); err != nil {
				t.Fatal(err)
			}
		}

		d.Crash(rand.New(rand.NewPCG(seed, 4)))
		l, err := Open(d, "me", smallOptions)
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		if got := readAllEntries(t, l); !sameEntries(got, want) {
			t.Fatal(len(got))
		}
		l.Close()
	}
}

// A discarded log is empty and keeps its owner. One of the two files that name the owner may be damaged.
func TestDiscardedLogIsEmptyAndKeepsOwner(t *testing.T) {
	d := newDiskWithLog(t)
	if err := Discard(d); err != nil {
		t.Fatal(err)
	}

	for _, name := range ownerFiles {
		d.FlipBit(name, 26, 3)
		if id, err := Owner(d); id != "me" || err != nil {
			t.Fatal(id, err)
		}
		if _, err := Open(d, "you", Options{}); !errors.Is(err, fault.Conflict) {
			t.Fatal(err)
		}
		l := mustOpen(t, d) // this restores the other file
		if l.First() != 1 || l.Last() != 0 || l.Hard() != (HardState{}) {
			t.Fatal(l.First(), l.Last())
		}
		l.Close()
	}
}

func newDiskWithLog(t *testing.T) *disktest.Memory {
	d := disktest.NewMemory()
	l := mustOpen(t, d)
	for i := uint64(1); i < 150; i++ {
		mustSave(t, l, Batch{Entries: makeEntries(i, i+1, 1), Hard: &HardState{1, 1, i}})
	}
	l.Close()
	return d
}

func FuzzRecord(f *testing.F) {
	h := segmentHead{seq: 3, base: LogPosition{4, 2}, hard: HardState{2, 1, 3}, conf: Conf{4, []byte("c")}}
	f.Add(appendRecord(nil, recordPosition{3, 0}, 0, kindHead, h.appendTo))
	f.Add(appendRecord(nil, recordPosition{3, 0}, 0, kindEntry,
		func(b []byte) []byte { return appendEntry(b, Entry{5, 2, 0, []byte("x")}) }))
	f.Fuzz(func(t *testing.T, b []byte) {
		records, end := scanRecords(b, 3)
		provesDamage(b, 3, end)
		for _, rec := range records {
			if int64(len(rec.payload)) > rec.size {
				t.Fatal("payload beyond the record")
			}
			readHead(rec.payload)
			if e, err := readEntry(rec.payload); err == nil {
				decoded, err := readEntry(appendEntry(nil, e))
				if err != nil || decoded.Index != e.Index || string(decoded.Data) != string(e.Data) {
					t.Fatal(decoded, e, err)
				}
			}
		}
	})
}

func BenchmarkSave(b *testing.B) {
	l, err := Open(disk.Dir(b.TempDir()), "me", Options{})
	if err != nil {
		b.Fatal(err)
	}
	defer l.Close()
	data := make([]byte, 200)
	b.ReportAllocs()
	for i := uint64(1); b.Loop(); i++ {
		if err := l.Save(Batch{Entries: []Entry{{Index: i, Term: 1, Data: data}}}); err != nil {
			b.Fatal(err)
		}
	}
}
