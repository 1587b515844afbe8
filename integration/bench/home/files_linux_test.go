package main

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestReadNoticesWrongBytes(t *testing.T) {
	root := t.TempDir()
	s := fileSet{"photos", 2, 2 * callSize}
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	check(s.write(root))
	check(s.read(root))

	other, err := os.ReadFile(filepath.Join(root, s.names()[0]))
	check(err)
	path := filepath.Join(root, s.names()[1])
	good, err := os.ReadFile(path)
	check(err)
	last := len(good) - 1

	for what, content := range map[string][]byte{
		"another file":   other,
		"a missing byte": good[:last],
		"a further byte": slices.Concat(good, []byte{0}),
		"a flipped bit":  slices.Concat(good[:last], []byte{good[last] ^ 1}),
		"swapped halves": slices.Concat(good[callSize:], good[:callSize]),
	} {
		check(os.WriteFile(path, content, 0o644))
		if s.read(root) == nil {
			t.Errorf("read accepts %s", what)
		}
	}
}
