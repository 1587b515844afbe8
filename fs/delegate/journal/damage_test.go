package journal

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"dfs/blockstore/disk"
)

// A file with a damaged header or record is reported and kept. One that only ends in a part of a record is not.
func TestDamagedFileIsNeverDeleted(t *testing.T) {
	for name, tc := range map[string]struct {
		change  func(b []byte) []byte
		damaged bool
	}{
		"header": {func(b []byte) []byte { b[6] ^= 1; return b }, true},
		"record": {func(b []byte) []byte { b[fileHeaderLen+recordHeaderLen] ^= 1; return b }, true},
		"torn":   {func(b []byte) []byte { return b[:len(b)-1] }, false},
	} {
		dir := t.TempDir()
		j, _, err := Open(dir, 1, Options{})
		if err == nil {
			_, err = j.Append(1, []byte("the only copy"))
		}
		b, readErr := os.ReadFile(j.path(0))
		if err := errors.Join(err, readErr, j.Close()); err != nil {
			t.Fatal(err)
		}

		b = tc.change(append(encodeHeader(1, sealedBoot), b[fileHeaderLen:]...))
		if err := os.WriteFile(j.path(0), b, 0o600); err != nil {
			t.Fatal(err)
		}

		if j, _, err = Open(dir, 2, Options{}); err != nil {
			t.Fatal(err)
		}
		reported := len(j.Damaged()) == 1
		if err := errors.Join(j.Forget(), j.Close()); err != nil {
			t.Fatal(err)
		}

		var quarantined []byte
		for _, quarantineDir := range disk.QuarantineDirs(dir) {
			quarantined, _ = os.ReadFile(filepath.Join(quarantineDir, filepath.Base(j.path(0))))
		}
		if reported != tc.damaged || bytes.Equal(quarantined, b) != tc.damaged {
			t.Errorf("%s: reported %v, kept %q", name, reported, quarantined)
		}
	}
}
