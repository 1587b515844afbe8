package versions

import (
	"encoding/binary"
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/kv/badger"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/fs/history/trash"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/net/cluster"
)

var (
	benchEntries = flag.Int("entries", 1_000_000, "size of the trash in BenchmarkList")
	benchPeriod  = flag.Duration("period", 7*24*time.Hour, "fake time of BenchmarkStatusFile and BenchmarkRenames")
)

// benchFixture is the metadata of one peer, encrypted and on disk as in a daemon, with a fake clock.
type benchFixture struct {
	*metatest.Local
	b       *testing.B
	store   *badger.Store
	now     time.Time
	saves   uint64
	sentOps uint64 // ops in batches
}

func newBenchFixture(b *testing.B) *benchFixture {
	f := &benchFixture{b: b, now: time.Unix(1e9, 0)}
	var err error
	f.store, err = badger.Open(b.TempDir(), badger.Options{Key: &[32]byte{1}, Encrypt: func() bool { return true }})
	f.must(err)
	b.Cleanup(func() { f.store.Close() })

	f.Local, err = metatest.NewLocal(f.store, metatest.LocalOptions{Peers: 2, Now: f.clock})
	f.must(err)
	f.mustApply(meta.SetTrashRetention{Dir: meta.Root, Keep: trash.DefaultRetention})
	return f
}

func (f *benchFixture) must(err error) {
	if err != nil {
		f.b.Helper()
		f.b.Fatal(err)
	}
}

func (f *benchFixture) clock() time.Time      { return f.now }
func (f *benchFixture) metaTime() meta.Time   { return meta.Time(f.now.UnixNano()) }
func (f *benchFixture) view() *meta.StateView { return meta.NewView(f.Machine().At(0)) }

func (f *benchFixture) mustApply(op meta.Op) meta.Inode {
	res, err := f.Apply(f.b.Context(), op)
	f.must(err)
	f.Machine().SetFloor(f.Machine().Applied())
	return res.Inode
}

func (f *benchFixture) create(name string, typ meta.InodeType) meta.Ino {
	return f.mustApply(meta.Create{Dir: meta.Root, Name: name, Type: typ, Mode: 0o755, Time: f.metaTime()}).Ino
}

func (f *benchFixture) applyBatch(ops []meta.Op) {
	f.sentOps += uint64(len(ops))
	refused, err := f.ApplyBatch(meta.Batch{For: 1, Upto: f.sentOps, Ops: ops})
	if err != nil || len(refused) > 0 {
		f.b.Fatal(err, refused)
	}
	f.Machine().SetFloor(f.Machine().Applied())
}

// save overwrites the fixture's only file with 4 KiB, after each of some pauses. All its ops form one batch.
func (f *benchFixture) save(file meta.Ino, times int, pause time.Duration) {
	const blocks = 8
	e := extent.Extent{
		Span:     blockstore.Span{Count: blocks},
		Location: placement.ExtentLocation{Data: 1, Peers: f.Peers()},
	}

	var ops []meta.Op
	for range times {
		f.now = f.now.Add(pause)
		binary.BigEndian.PutUint64(e.Span.Extent[:], f.saves+1)
		ops = append(ops, meta.SetAttr{Ino: file, Mask: meta.SetSize | meta.KeepOld, Time: f.metaTime()},
			meta.Commit{
				Ino:      file,
				TruncGen: f.saves,
				Extents:  []extent.Extent{e},
				End:      blocks * blockstore.Size,
				Synced:   true,
				Mtime:    f.metaTime(),
				Time:     f.metaTime(),
			})
		f.saves++
	}
	f.applyBatch(ops)
}

// fillTrash fills the trash with empty files from many directories.
func (f *benchFixture) fillTrash(files int) {
	const perDir = 250
	for d := range files / perDir {
		dir := f.create(fmt.Sprint("folder-", d), meta.Dir)
		first := f.mustApply(meta.ReserveInos{Count: perDir}).Ino
		var ops []meta.Op
		for i := range meta.Ino(perDir) {
			name := fmt.Sprintf("photo-%d.jpg", i)
			ops = append(ops, meta.Create{Dir: dir, Name: name, Ino: first + i, Type: meta.File, Time: f.metaTime()},
				meta.Unlink{Dir: dir, Name: name, Time: f.metaTime()})
		}
		f.applyBatch(ops)
	}
}

// BenchmarkList lists five versions of a file beside a large trash.
func BenchmarkList(b *testing.B) {
	const versions = 5
	f := newBenchFixture(b)
	f.fillTrash(*benchEntries)
	file := f.create("letter", meta.File)
	f.save(file, versions+1, time.Hour)
	f.must(f.store.Flush(b.Context()))

	v := f.view()
	defer v.Close()
	for b.Loop() {
		h := &FileHistory{View: v}
		if _, earlier, err := h.List(b.Context(), "/letter"); len(earlier) != versions {
			b.Fatal(len(earlier), err)
		}
	}

	trashStats, err := v.Trash()
	f.must(err)
	b.ReportMetric(float64(trashStats.Entries), "entries")
}

// BenchmarkStatusFile reports the most that the versions of one file take. Run it with -benchtime 1x.
func BenchmarkStatusFile(b *testing.B) {
	for _, interval := range []time.Duration{time.Second, time.Minute} {
		b.Run(interval.String(), func(b *testing.B) {
			for b.Loop() {
				newBenchFixture(b).rewritePeriodically(interval)
			}
		})
	}
}

func (f *benchFixture) rewritePeriodically(interval time.Duration) {
	file := f.create("status", meta.File)
	start := f.now

	purger := &trash.Purger{
		Propose: f.Apply,
		Now:     f.clock,
		Changes: &trash.LateWriteCandidates{},
		Size:    &trash.SizeEstimator{},
		View:    func() (*meta.StateView, error) { return f.view(), nil },
		Members: func() cluster.View { return cluster.View{} },
		Open:    func() map[meta.Ino]bool { return nil },
		Stuck:   func() bool { return false },
		Cramped: func() bool { return false },
		Running: func() time.Duration { return f.now.Sub(start) },
	}
	f.Machine().Subscribe(purger.Changes)

	peaks := map[string]float64{}
	for minute := range *benchPeriod / time.Minute {
		f.save(file, int(time.Minute/interval), interval)
		if minute%61 == 0 || f.now.Sub(start) == *benchPeriod { // 61 meets each phase of the expiry
			for unit, n := range f.measureCosts() {
				peaks[unit] = max(peaks[unit], n)
			}
		}
		_, err := purger.Step(f.b.Context())
		f.must(err)
		f.reapOrphans()
	}

	for unit, n := range peaks {
		f.b.ReportMetric(n, unit)
	}
}

// BenchmarkRenames measures the metadata that one rename a second leaves.
func BenchmarkRenames(b *testing.B) {
	f := newBenchFixture(b)
	name := "report-0000000.txt"
	f.create(name, meta.File)

	for seconds := range slices.Chunk(make([]struct{}, *benchPeriod/time.Second), meta.BatchMax) {
		var ops []meta.Op
		for range seconds {
			f.now = f.now.Add(time.Second)
			next := fmt.Sprintf("report-%07d.txt", f.now.Unix()%1e7)
			op := meta.Rename{OldDir: meta.Root, OldName: name, NewDir: meta.Root, NewName: next, Time: f.metaTime()}
			ops = append(ops, op)
			name = next
		}
		f.applyBatch(ops)
	}

	costs := f.measureCosts()
	b.ReportMetric(costs["MB-keys"], "MB-keys")
	b.ReportMetric(costs["MB-tables"], "MB-tables")
}

// reapOrphans does the work of the leader and the peers for expired versions.
func (f *benchFixture) reapOrphans() {
	v := f.view()
	defer v.Close()
	orphans, err := v.Orphans(0, meta.ListMax)
	f.must(err)
	if len(orphans) == 0 {
		return
	}

	for batch := range slices.Chunk(orphans, 100) {
		f.mustApply(meta.ReapOrphans{Inos: batch})
	}
	for _, id := range f.Peers() {
		f.mustApply(meta.ConfirmFreed{Peer: id, Index: f.Machine().Applied()})
	}
}

func (f *benchFixture) measureCosts() map[string]float64 {
	keys, index := f.Machine().At(0)
	v := meta.NewView(keys, index)
	defer v.Close()
	trashStats, err := v.Trash()
	f.must(err)

	keyBytes := 0
	f.must(keys.Scan(nil, nil, func(key, value []byte) bool {
		keyBytes += len(key) + len(value)
		return true
	}))
	return map[string]float64{
		"entries":   float64(trashStats.Entries),
		"MB-blocks": float64(trashStats.Bytes()) / 1e6,
		"MB-keys":   float64(keyBytes) / 1e6,
		"MB-tables": float64(f.store.Size()) / 1e6,
	}
}
