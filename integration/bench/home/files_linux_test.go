package main

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestReadNoticesWrongBytes(t *testing.T) {
	root := t.TempDir()
	files := fileSet{"photos", 2, 2 * callSize}
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	check(files.write(root))
	check(files.read(root))

	otherFile, err := os.ReadFile(filepath.Join(root, files.names()[0]))
	check(err)
	path := filepath.Join(root, files.names()[1])
	original, err := os.ReadFile(path)
	check(err)
	last := len(original) - 1

	for damage, content := range map[string][]byte{
		"another file":   otherFile,
		"a missing byte": original[:last],
		"a further byte": slices.Concat(original, []byte{0}),
		"a flipped bit":  slices.Concat(original[:last], []byte{original[last] ^ 1}),
		"swapped halves": slices.Concat(original[callSize:], original[:callSize]),
	} {
		check(os.WriteFile(path, content, 0o644))
		if files.read(root) == nil {
			t.Errorf("read accepts %s", damage)
		}
	}
}
