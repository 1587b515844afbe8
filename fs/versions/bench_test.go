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
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/fs/trash"
	"dfs/net/cluster"
)

var (
	benchEntries = flag.Int("entries", 1_000_000, "size of the trash in BenchmarkList")
	benchPeriod  = flag.Duration("period", 7*24*time.Hour, "fake time of BenchmarkStatusFile")
)

// benchFixture is the metadata of one peer, encrypted and on disk as in a daemon, with a fake clock.
type benchFixture struct {
	*metatest.Local
	b     *testing.B
	store *badger.Store
	now   time.Time
	saves uint64
	sent  uint64 // ops in batches
}

func newBenchFixture(b *testing.B) *benchFixture {
	r := &benchFixture{b: b, now: time.Unix(1e9, 0)}
	var err error
	r.store, err = badger.Open(b.TempDir(), badger.Options{Key: &[32]byte{1}, Encrypt: func() bool { return true }})
	r.must(err)
	b.Cleanup(func() { r.store.Close() })

	r.Local, err = metatest.NewLocal(r.store, metatest.LocalOptions{Peers: 2, Now: r.clock})
	r.must(err)
	_, err = r.Propose(state.Encode(state.RaiseFormatLevel{Level: level.Newest}))
	r.must(err)
	r.mustApply(meta.SetTrashRetention{Dir: meta.Root, Keep: trash.DefaultRetention})
	return r
}

func (r *benchFixture) must(err error) {
	if err != nil {
		r.b.Helper()
		r.b.Fatal(err)
	}
}

func (r *benchFixture) clock() time.Time                 { return r.now }
func (r *benchFixture) time() meta.Time                  { return meta.Time(r.now.UnixNano()) }
func (r *benchFixture) view() *meta.MaintenanceQueryView { return meta.NewView(r.Machine().At(0)) }

func (r *benchFixture) mustApply(op meta.Op) meta.Inode {
	res, err := r.Apply(r.b.Context(), op)
	r.must(err)
	r.Machine().SetFloor(r.Machine().Applied())
	return res.Inode
}

func (r *benchFixture) create(name string, typ meta.InodeType) meta.Ino {
	return r.mustApply(meta.Create{Dir: meta.Root, Name: name, Type: typ, Mode: 0o755, Time: r.time()}).Ino
}

func (r *benchFixture) applyBatch(ops []meta.Op) {
	r.sent += uint64(len(ops))
	refused, err := r.ApplyBatch(meta.Batch{For: 1, Upto: r.sent, Ops: ops})
	if err != nil || len(refused) > 0 {
		r.b.Fatal(err, refused)
	}
	r.Machine().SetFloor(r.Machine().Applied())
}

// save overwrites the fixture's only file with 4 KiB, after each of some pauses. All its ops form one batch.
func (r *benchFixture) save(file meta.Ino, times int, pause time.Duration) {
	const blocks = 8
	e := extent.Extent{
		Span:     blockstore.Span{Count: blocks},
		Location: placement.ExtentLocation{Data: 1, Peers: r.Peers()},
	}

	var ops []meta.Op
	for range times {
		r.now = r.now.Add(pause)
		binary.BigEndian.PutUint64(e.Span.Extent[:], r.saves+1)
		ops = append(ops, meta.SetAttr{Ino: file, Mask: meta.SetSize | meta.KeepOld, Time: r.time()},
			meta.Commit{
				Ino:      file,
				TruncGen: r.saves,
				Extents:  []extent.Extent{e},
				End:      blocks * blockstore.Size,
				Synced:   true,
				Mtime:    r.time(),
				Time:     r.time(),
			})
		r.saves++
	}
	r.applyBatch(ops)
}

// fillTrash fills the trash with empty files from many directories.
func (r *benchFixture) fillTrash(files int) {
	const perDir = 250
	for d := range files / perDir {
		dir := r.create(fmt.Sprint("folder-", d), meta.Dir)
		first := r.mustApply(meta.ReserveInos{Count: perDir}).Ino
		var ops []meta.Op
		for i := range meta.Ino(perDir) {
			name := fmt.Sprintf("photo-%d.jpg", i)
			ops = append(ops, meta.Create{Dir: dir, Name: name, Ino: first + i, Type: meta.File, Time: r.time()},
				meta.Unlink{Dir: dir, Name: name, Time: r.time()})
		}
		r.applyBatch(ops)
	}
}

// BenchmarkList lists five versions of a file beside a large trash.
func BenchmarkList(b *testing.B) {
	const versions = 5
	r := newBenchFixture(b)
	r.fillTrash(*benchEntries)
	file := r.create("letter", meta.File)
	r.save(file, versions+1, time.Hour)
	r.must(r.store.Flush(b.Context()))

	v := r.view()
	defer v.Close()
	for b.Loop() {
		h := &FileHistory{View: v}
		if _, earlier, err := h.List(b.Context(), "/letter"); len(earlier) != versions {
			b.Fatal(len(earlier), err)
		}
	}

	t, err := v.Trash()
	r.must(err)
	b.ReportMetric(float64(t.Entries), "entries")
}

// BenchmarkStatusFile reports the most that the versions of one file take. Run it with -benchtime 1x.
func BenchmarkStatusFile(b *testing.B) {
	for _, every := range []time.Duration{time.Second, time.Minute} {
		b.Run(every.String(), func(b *testing.B) {
			for b.Loop() {
				newBenchFixture(b).rewritePeriodically(every)
			}
		})
	}
}

func (r *benchFixture) rewritePeriodically(every time.Duration) {
	file := r.create("status", meta.File)
	began := r.now

	purger := &trash.Purger{
		Propose: r.Apply,
		Now:     r.clock,
		Changes: &trash.LateWriteCandidates{},
		Size:    &trash.SizeEstimator{},
		View:    func() (*meta.MaintenanceQueryView, error) { return r.view(), nil },
		Members: func() cluster.View { return cluster.View{} },
		Open:    func() map[meta.Ino]bool { return nil },
		Stuck:   func() bool { return false },
		Cramped: func() bool { return false },
		Running: func() time.Duration { return r.now.Sub(began) },
	}
	r.Machine().Subscribe(purger.Changes)

	peaks := map[string]float64{}
	for minute := range *benchPeriod / time.Minute {
		r.save(file, int(time.Minute/every), every)
		if minute%61 == 0 || r.now.Sub(began) == *benchPeriod { // 61 meets each phase of the expiry
			for unit, n := range r.costs() {
				peaks[unit] = max(peaks[unit], n)
			}
		}
		_, err := purger.Step(r.b.Context())
		r.must(err)
		r.reap()
	}

	for unit, n := range peaks {
		r.b.ReportMetric(n, unit)
	}
}

// reap does the work of the leader and the peers for expired versions.
func (r *benchFixture) reap() {
	v := r.view()
	defer v.Close()
	orphans, err := v.Orphans(0, meta.ListMax)
	r.must(err)
	if len(orphans) == 0 {
		return
	}

	for some := range slices.Chunk(orphans, 100) {
		r.mustApply(meta.ReapOrphans{Inos: some})
	}
	for _, id := range r.Peers() {
		r.mustApply(meta.ConfirmFreed{Peer: id, Index: r.Machine().Applied()})
	}
}

func (r *benchFixture) costs() map[string]float64 {
	keys, index := r.Machine().At(0)
	v := meta.NewView(keys, index)
	defer v.Close()
	t, err := v.Trash()
	r.must(err)

	live := 0
	r.must(keys.Scan(nil, nil, func(key, value []byte) bool {
		live += len(key) + len(value)
		return true
	}))
	return map[string]float64{
		"entries":   float64(t.Entries),
		"MB-blocks": float64(t.Bytes()) / 1e6,
		"MB-keys":   float64(live) / 1e6,
		"MB-tables": float64(r.store.Size()) / 1e6,
	}
}
