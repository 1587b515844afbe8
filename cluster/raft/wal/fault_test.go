package wal

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"syscall"
	"testing"

	"dfs/blockstore/disk/disktest"
	"dfs/net/fault"
)

// runWorkload saves batches of five entries, replaces some, compacts and resets, until a call fails. It returns the
// promised entries and the term of the last saved vote.
func runWorkload(l *Log) (promised []Entry, term uint64, err error) {
	for i := uint64(1); i < 200; i += 5 {
		term++
		entries := makeEntries(i, i+5, term)
		hard := HardState{Term: term, Vote: 1, Commit: i}
		b := Batch{Entries: entries, Hard: &hard}
		if i%35 == 1 && i > 1 { // a leader that never received the last two entries
			b.Entries = makeEntries(i-2, i+5, term)
			promised = promised[:len(promised)-2]
		}
		if err := l.Save(b); err != nil {
			return promised, term - 1, err
		}
		promised = append(promised, b.Entries...)
		if i%50 == 1 && i > 1 {
			if err := l.Compact(i-20, Conf{i - 20, []byte("conf")}); err != nil {
				return promised, term, err
			}
		}
	}
	return promised, term, nil
}

// checkPromisedEntries checks that a log opened later has every promised entry.
func checkPromisedEntries(l *Log, promised []Entry, term uint64) error {
	if l.Hard().Term < term {
		return fmt.Errorf("the vote of term %d is forgotten: %v", term, l.Hard())
	}
	if len(promised) == 0 {
		return nil
	}

	last := promised[len(promised)-1].Index
	if l.Last() < last || l.First() > last+1 {
		return fmt.Errorf("promised up to %d, there is %d to %d", last, l.First(), l.Last())
	}

	for _, e := range promised {
		if e.Index < l.First() {
			continue
		}
		got, err := l.Entries(e.Index, e.Index+1, 1<<20)
		if err != nil || !sameEntries(got, []Entry{e}) {
			return fmt.Errorf("entry %d: %v, %v", e.Index, got, err)
		}
	}
	return nil
}

// TestFailureOfAnyDiskCallLosesNoSavedEntry fails each call of a history in turn, including reads and opens. It
// simulates I/O errors, a full disk, short writes, and syncs that lose data. The log must then refuse every further
// Save with the same error. After the process has ended, the log must open again with all promised entries. The same
// must hold if the power fails too.
func TestFailureOfAnyDiskCallLosesNoSavedEntry(t *testing.T) {
	for _, errno := range []syscall.Errno{syscall.EIO, syscall.ENOSPC} {
		failedCalls := 0
		for n := 1; ; n++ {
			done, err := runWithFailingCall(n, errno)
			if err != nil {
				t.Fatalf("%v at call %d: %v", errno, n, err)
			}
			if done {
				break
			}
			failedCalls = n
		}
		if failedCalls < 150 {
			t.Errorf("only %d calls were failed", failedCalls)
		}
	}
}

// runWithFailingCall fails call n. The result done means that there were fewer calls.
func runWithFailingCall(n int, errno syscall.Errno) (done bool, err error) {
	memory := disktest.NewMemory()
	calls := 0
	d := disktest.Faulty(memory, func(disktest.Op, string) error {
		calls++
		if calls == n {
			return errno
		}
		return nil
	})

	opts := Options{SegmentBytes: 1 << 10, CacheBytes: 1 << 9, Cipher: smallOptions.Cipher, SecretKind: 1}
	l, err := Open(d, "me", opts)
	var promised []Entry
	var term uint64
	if err == nil {
		promised, term, err = runWorkload(l)
		if err != nil {
			if errno == syscall.ENOSPC && fault.KindOf(err) != fault.NoSpace {
				return false, fmt.Errorf("a full disk is called %w", err)
			}
			if retry := l.Save(Batch{Entries: makeEntries(500, 501, 9)}); !errors.Is(retry, errno) {
				return false, fmt.Errorf("after a failed save: %v", retry)
			}
		} else if err := l.Close(); calls < n {
			return true, err
		}
	}
	if !errors.Is(err, errno) && err != nil {
		return false, err
	}

	for retry := range 3 { // the repaired log must be durable, too
		memory.Crash(nil)
		if retry == 2 {
			memory.Crash(rand.New(rand.NewPCG(uint64(n), 7)))
		}
		l, err := Open(d, "me", opts)
		if err != nil {
			return false, fmt.Errorf("opened again: %w", err)
		}
		if err := checkPromisedEntries(l, promised, term); err != nil {
			return false, err
		}

		next := Batch{Entries: makeEntries(l.Last()+1, l.Last()+4, term+1), Hard: &HardState{Term: term + 1}}
		if err := l.Save(next); err != nil {
			return false, err
		}
		promised = append(promised, next.Entries...)
		term++
	}
	return false, nil
}
