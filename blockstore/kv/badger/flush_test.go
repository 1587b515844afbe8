package badger

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"dfs/net/fault"
	"dfs/net/testenv"
)

// Versions committed before a flush survive a power cut, however small they are. Commits go on meanwhile.
func TestFlushMakesVersionsDurable(t *testing.T) {
	s := openStore(t, t.TempDir(), Options{Boot: fixedMountID("one")})
	for v := uint64(1); v <= 10; v++ {
		commitVersion(t, s, v)
	}
	if d := s.Durable(); d != 0 {
		t.Fatalf("%d versions are durable before the flush", d)
	}

	flushed := make(chan error, 1)
	go func() { flushed <- s.Flush(t.Context()) }()
	for v, done := uint64(11), false; !done; v++ {
		commitVersion(t, s, v)
		select {
		case err := <-flushed:
			if err != nil {
				t.Fatal(err)
			}
			done = true
		default:
		}
	}

	if d := s.Durable(); d < 10 {
		t.Errorf("only %d versions are durable", d)
	}

	recovered := openStore(t, copyAsKilled(t, s), Options{Boot: fixedMountID("two")})
	newest := recovered.Newest()
	if newest < 10 {
		t.Fatalf("a power cut after the flush leaves version %d", newest)
	}
	if v, _ := getAt(t, recovered, newest, "applied"); v != fmt.Sprint(newest) {
		t.Errorf("version %d reads as version %s", newest, v)
	}
}

// A flush of a small change makes a small table, without the bytes that filled the memtable.
func TestFlushOfSmallChangeWritesSmallTable(t *testing.T) {
	s := openStore(t, t.TempDir(), Options{})
	flushes := testenv.ByTier[int64](6, 20, 20)
	for v := uint64(1); v <= uint64(flushes); v++ {
		commitVersion(t, s, v)
		if err := s.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
		if d := s.Durable(); d != v {
			t.Fatalf("%d versions of %d are durable", d, v)
		}
	}
	if n := s.Size(); n > flushes*2*fillBytes {
		t.Errorf("%d small flushes take %d bytes", flushes, n)
	}
}

func TestFlushFailsAfterCancelOrClose(t *testing.T) {
	s := openStore(t, t.TempDir(), Options{})
	commitVersion(t, s, 1)

	canceledCtx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := s.Flush(canceledCtx); err == nil {
		t.Error("a flush whose context has ended succeeds")
	}

	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if err := s.Flush(t.Context()); !errors.Is(err, fault.Closed) {
		t.Errorf("a flush of a closed store: %v", err)
	}
}

func BenchmarkFlush(b *testing.B) {
	s, err := Open(b.TempDir(), Options{})
	if err != nil {
		b.Fatal(err)
	}
	defer s.Close()
	v := uint64(0)
	for b.Loop() {
		v++
		txn := s.Begin(v)
		if err := errors.Join(txn.Set([]byte("key"), fmt.Append(nil, v)), txn.Commit(),
			s.Flush(b.Context())); err != nil {
			b.Fatal(err)
		}
	}
}

// Verify does not report a table as rotten while badger writes it.
func TestVerifyReportsNoRotWhileTablesAreWritten(t *testing.T) {
	s := openStore(t, t.TempDir(), Options{})
	writerDone := make(chan error, 1)
	go func() {
		for v := uint64(1); v <= testenv.ByTier[uint64](6, 25, 25); v++ {
			txn := s.Begin(v)
			for k := range 500 {
				if err := txn.Set(fmt.Append(nil, k), make([]byte, 4000)); err != nil {
					writerDone <- err
					return
				}
			}
			if err := errors.Join(txn.Commit(), s.Flush(context.Background())); err != nil {
				writerDone <- err
				return
			}
		}
		writerDone <- nil
	}()

	for {
		select {
		case err := <-writerDone:
			if err != nil {
				t.Error(err)
			}
			return
		default:
		}
		if err := s.Verify(); err != nil {
			t.Error(err)
			<-writerDone
			return
		}
	}
}

// Large values become a table before they fill the memtable, and no commit is lost by that.
func TestLargeValuesAreFlushedEarly(t *testing.T) {
	const valueBytes = 32 << 10
	const versions = (memtablePayloadMax + 2*payloadCheckBytes) / valueBytes
	s := openStore(t, t.TempDir(), Options{})
	first, err := s.generation.activeMemtable()
	valueOf := func(v uint64) string { return fmt.Sprintf("%0*d", valueBytes, v) }

	for v := uint64(1); v <= versions && err == nil; v++ {
		txn := s.Begin(v)
		err = errors.Join(txn.Set(fmt.Append(nil, v), []byte(valueOf(v))), txn.Commit())
	}
	if err != nil {
		t.Fatal(err)
	}

	if last, err := s.generation.activeMemtable(); err != nil || last == first {
		t.Errorf("the memtable is still %s: %v", last, err)
	}
	for v := uint64(1); v <= versions; v++ {
		if got, _ := getAt(t, s, versions, fmt.Sprint(v)); got != valueOf(v) {
			t.Fatalf("key %d has another value", v)
		}
	}
}
