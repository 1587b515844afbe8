package disktest

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"syscall"
	"testing"

	"dfs/blockstore/disk"
	"dfs/net/fault"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func readContent(t *testing.T, f disk.File) []byte {
	t.Helper()
	n, err := f.Size()
	must(t, err)
	b := make([]byte, n)
	if _, err := f.ReadAt(b, 0); err != nil && err != io.EOF {
		t.Fatal(err)
	}
	return b
}

// Every Disk passes the same checks.
func TestDisksMeetContract(t *testing.T) {
	noFault := func(Op, string) error { return nil }
	for name, d := range map[string]disk.Disk{
		"directory": disk.Dir(t.TempDir()),
		"memory":    NewMemory(),
		"no faults": Faulty(NewMemory(), noFault),
	} {
		t.Run(name, func(t *testing.T) {
			lock, err := d.Lock()
			must(t, err)
			if _, err := d.Lock(); !errors.Is(err, fault.Busy) {
				t.Errorf("a second lock: %v", err)
			}

			if _, err := d.Open("f", false); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("open of an absent file: %v", err)
			}
			f, err := d.Open("f", true)
			must(t, err)
			want := []byte{0, 0, 0, 0, 0, 1, 2, 3, 4, 5}
			must(t, f.WriteAll(5, []byte{1, 2}, nil, []byte{3, 4, 5}))
			must(t, f.Allocate(4)) // long enough already
			if got := readContent(t, f); !bytes.Equal(got, want) {
				t.Errorf("wrote %v, read %v", want, got)
			}

			must(t, f.Truncate(7))
			must(t, f.Allocate(2000))
			want = append(append([]byte{}, want[:7]...), make([]byte, 1993)...)
			must(t, f.Sync())
			must(t, f.Refresh())
			if got := readContent(t, f); !bytes.Equal(got, want) {
				t.Errorf("after a truncation %d bytes, %v", len(got), got[:10])
			}
			if n, err := f.ReadAt(make([]byte, 10), 1995); n != 5 || err != io.EOF {
				t.Errorf("a read across the end: %d, %v", n, err)
			}

			must(t, f.Close())
			reopened, err := d.Open("f", true)
			must(t, err)
			if got := readContent(t, reopened); !bytes.Equal(got, want) {
				t.Errorf("opened again: %d bytes", len(got))
			}
			must(t, reopened.Close())

			must(t, d.Sync())
			names, err := d.Names()
			must(t, err)
			if !slices.Contains(names, "f") {
				t.Errorf("names %q", names)
			}

			must(t, d.Remove("f"))
			if err := d.Remove("f"); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("removed twice: %v", err)
			}

			must(t, lock.Close())
			lock, err = d.Lock()
			must(t, err)
			must(t, lock.Close())
		})
	}
}

// After a power cut synced bytes are there. Unsynced ones are old or new, sector by sector, and every outcome
// happens.
func TestCutKeepsSyncedBytesAndMixesOthers(t *testing.T) {
	seen := map[string]bool{}
	for seed := range uint64(200) {
		m := NewMemory()
		f, err := m.Open("f", true)
		must(t, err)
		old, newer := bytes.Repeat([]byte{1}, 3*Sector), bytes.Repeat([]byte{2}, 2*Sector)
		must(t, f.WriteAll(0, old))
		must(t, f.Sync())
		must(t, m.Sync())
		must(t, f.WriteAll(0, newer))
		_, err = m.Open("g", true)
		must(t, err)

		m.Crash(rand.New(rand.NewPCG(seed, 1)))
		if err := f.Sync(); !errors.Is(err, os.ErrClosed) {
			t.Fatalf("a file opened before the cut: %v", err)
		}

		f, err = m.Open("f", false)
		must(t, err)
		got := readContent(t, f)
		if len(got) != 3*Sector || !bytes.Equal(got[2*Sector:], old[2*Sector:]) {
			t.Fatal("synced bytes are gone")
		}

		outcome := []byte{got[0], got[Sector], '-'}
		if _, err := m.Open("g", false); err == nil {
			outcome[2] = 'g'
		}
		seen[string(outcome)] = true
	}
	if len(seen) != 8 {
		t.Errorf("%d outcomes of 8: %v", len(seen), seen)
	}
}

// A killed process loses no bytes and makes none durable.
func TestKillKeepsBytesButDoesNotSyncThem(t *testing.T) {
	memory := NewMemory()
	f, err := memory.Open("f", true)
	must(t, err)
	must(t, f.WriteAll(0, make([]byte, Sector)))
	must(t, f.Sync())
	must(t, memory.Sync())
	must(t, f.WriteAll(0, bytes.Repeat([]byte{7}, Sector)))

	memory.Crash(nil)
	f, err = memory.Open("f", false)
	must(t, err)
	if readContent(t, f)[0] != 7 {
		t.Fatal("a killed process lost its bytes")
	}

	lost := false
	for seed := range uint64(20) {
		clone := &Memory{
			visible: map[string]*inode{"f": memory.visible["f"]},
			synced:  map[string]*inode{"f": memory.visible["f"]},
		}
		clone.Crash(rand.New(rand.NewPCG(seed, 1)))
		g, err := clone.Open("f", false)
		must(t, err)
		lost = lost || readContent(t, g)[0] == 0
	}
	if !lost {
		t.Error("the end of the process made its bytes durable")
	}
}

// After a failed sync the bytes still read as written and a second sync succeeds, but a power cut shows that they are
// lost. Refresh reveals that at once.
func TestFailedSyncLosesBytesThatStayReadable(t *testing.T) {
	m := NewMemory()
	failSyncs := false
	d := Faulty(m, func(op Op, _ string) error {
		if op == Sync && failSyncs {
			return syscall.EIO
		}
		return nil
	})

	f, err := d.Open("f", true)
	must(t, err)
	must(t, f.WriteAll(0, make([]byte, 100)))
	must(t, f.Sync())
	must(t, d.Sync())
	must(t, f.WriteAll(0, []byte("written")))

	failSyncs = true
	if err := f.Sync(); !errors.Is(err, syscall.EIO) {
		t.Fatal(err)
	}

	failSyncs = false
	must(t, f.Sync())
	if got := readContent(t, f); string(got[:7]) != "written" {
		t.Errorf("it reads %q", got[:7])
	}

	must(t, f.Refresh())
	if got := readContent(t, f); got[0] != 0 {
		t.Errorf("refreshed it reads %q", got[:7])
	}
}

// A failed write may have written none, some or all of its bytes.
func TestFailedWriteLeavesPrefixOfAnyLength(t *testing.T) {
	m := NewMemory()
	d := Faulty(m, func(op Op, _ string) error {
		if op == Write {
			return syscall.ENOSPC
		}
		return nil
	})

	var sizes []int
	for range 4 {
		f, err := d.Open("f", true)
		must(t, err)
		must(t, f.Truncate(0))
		err = f.WriteAll(0, make([]byte, 20), make([]byte, 10))
		if fault.KindOf(disk.WrapError("write", err)) != fault.NoSpace {
			t.Fatal(err)
		}
		sizes = append(sizes, len(readContent(t, f)))
	}

	slices.Sort(sizes)
	if !slices.Equal(sizes, []int{0, 10, 20, 30}) {
		t.Errorf("it wrote %v of 30 bytes", sizes)
	}
}
