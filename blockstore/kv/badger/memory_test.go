package badger

import (
	"encoding/binary"
	"math/rand/v2"
	"runtime/metrics"
	"testing"
)

// BenchmarkRewrite changes a million records all over an encrypted store, as the return of a large disk does. Like the
// records of extents, they shrink to a fifth in the tables. It reports the largest live heap.
func BenchmarkRewrite(b *testing.B) {
	const records, batch = 1_000_000, 1000
	s, err := Open(b.TempDir(), Options{Key: &[32]byte{1}, Encrypt: func() bool { return true }})
	if err != nil {
		b.Fatal(err)
	}
	defer s.Close()
	random := rand.New(rand.NewPCG(1, 2))
	heapSample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	var peak uint64
	writeRecords := func(key func(int) int) {
		for at := 0; at < records; at += batch {
			txn := s.Begin(s.Newest() + 1)
			for i := at; i < at+batch; i++ {
				value := binary.BigEndian.AppendUint64(make([]byte, 120), random.Uint64())
				if err := txn.Set(binary.BigEndian.AppendUint64(nil, uint64(key(i))), value); err != nil {
					b.Fatal(err)
				}
			}
			if err := txn.Commit(); err != nil {
				b.Fatal(err)
			}
			s.SetFloor(s.Newest())
			metrics.Read(heapSample)
			peak = max(peak, heapSample[0].Value.Uint64())
		}
	}
	writeRecords(func(i int) int { return i })
	for b.Loop() {
		writeRecords(func(int) int { return random.IntN(records) })
	}
	b.ReportMetric(float64(peak>>20), "MiB")
}
