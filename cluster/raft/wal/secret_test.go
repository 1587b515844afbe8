package wal

import (
	"bytes"
	"errors"
	"math"
	"testing"

	"dfs/blockstore/crypt"
	"dfs/blockstore/disk"
	"dfs/blockstore/disk/disktest"
	"dfs/net/fault"
)

// A log that began plain goes on encrypted. Then its new data is on the disk only in encrypted form, and a salvage
// needs no key for everything else.
func TestPlainLogContinuesEncrypted(t *testing.T) {
	d := disktest.NewMemory()
	opts := Options{SegmentBytes: 4 << 10, CacheBytes: 1, Cipher: crypt.NewLocalCipher(crypt.Key{1})}
	openLog := func() *Log {
		t.Helper()
		l, err := Open(d, "me", opts)
		if err != nil {
			t.Fatal(err)
		}
		return l
	}
	batchOf := func(i uint64, kind uint8, text string) Batch {
		return Batch{Entries: []Entry{{Index: i, Term: 3, Kind: kind, Data: []byte(text)}}}
	}
	want := []Entry{
		{1, 3, 0, []byte("an old name")},
		{2, 3, 0, []byte("a new name")},
		{3, 3, 1, []byte("a member")},
		{4, 3, 0, []byte{}},
	}

	l := openLog()
	mustSave(t, l, batchOf(1, 0, "an old name"))
	opts.Cipher.Enable()
	mustSave(t, l, batchOf(2, 0, "a new name"), batchOf(3, 1, "a member"), batchOf(4, 0, ""))
	if got := readAllEntries(t, l); !sameEntries(got, want) {
		t.Fatalf("before the restart: %v", got)
	}
	l.Close()

	for text, plain := range map[string]bool{"an old name": true, "a new name": false, "a member": true} {
		if diskContains(t, d, text) != plain {
			t.Errorf("%q is plain on the disk: %v", text, !plain)
		}
	}

	var found []Entry
	salvaged, err := Salvage(d, func(e Entry) { found = append(found, e) })
	want[1].Data = nil
	if err != nil || salvaged.Last != 4 || salvaged.Term != 3 || salvaged.Hole || !sameEntries(found, want) {
		t.Errorf("salvage: %+v, %v, %v", salvaged, found, err)
	}
	want[1].Data = []byte("a new name")
	if err := Verify(d); err != nil {
		t.Errorf("verify: %v", err)
	}

	for name, cipher := range map[string]*crypt.LocalCipher{
		"another key": crypt.NewLocalCipher(crypt.Key{2}),
		"no key":      nil,
	} {
		if _, err := Open(d, "me", Options{Cipher: cipher}); !errors.Is(err, fault.Refused) ||
			errors.Is(err, fault.Corrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}

	opts.Cipher = crypt.NewLocalCipher(crypt.Key{1})
	l = openLog()
	defer func() { l.Close() }()
	if got := readAllEntries(t, l); !sameEntries(got, want) {
		t.Errorf("after the restart: %v", got)
	}
	if plain, err := l.HasPlaintext(); plain || err != nil {
		t.Errorf("a log that does not encrypt yet has no old data: %v, %v", plain, err)
	}

	opts.Cipher.Enable()
	for range 2 {
		if plain, err := l.HasPlaintext(); !plain || err != nil {
			t.Errorf("the log has plain data: %v, %v", plain, err)
		}
	}

	mustSave(t, l, batchOf(5, 0, "the latest name"))
	if err := l.Compact(4, Conf{4, []byte("conf")}); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if plain, err := l.HasPlaintext(); plain || err != nil || diskContains(t, d, "an old name") {
			t.Errorf("plain data was not deleted: %v, %v", plain, err)
		}
		if got := readAllEntries(t, l); !sameEntries(got, batchOf(5, 0, "the latest name").Entries) {
			t.Errorf("the rest of the log: %v", got)
		}
		l.Close()
		l = openLog()
	}
}

func diskContains(t *testing.T, d disk.Disk, text string) bool {
	t.Helper()
	names, err := d.Names()
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		f, err := d.Open(name, false)
		if err != nil {
			t.Fatal(err)
		}
		b, err := readUpTo(f, math.MaxInt64)
		f.Close()
		if err != nil {
			t.Fatal(err)
		}
		if bytes.Contains(b, []byte(text)) {
			return true
		}
	}
	return false
}
