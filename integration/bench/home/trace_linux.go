package main

import (
	"fmt"
	"io/fs"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// nameFiles adds to each read and write of a disk's trace the file and the offset where it begins. Requests to ext4's
// journal and metadata, and to files that are gone, get no name.
func nameFiles(trace, root string) (named []byte) {
	type fileExtent struct {
		file                string
		offset, first, last int64
	}
	var spans []fileExtent
	_ = filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return nil
		}
		out, _ := exec.Command("filefrag", "-e", "-b1", path).Output() // the file may be gone
		for line := range strings.Lines(strings.NewReplacer("..", " ", ":", " ").Replace(string(out))) {
			s := fileExtent{file: strings.TrimPrefix(path, root+"/")}
			_, err := fmt.Sscan(line, new(int), &s.offset, new(int64), &s.first, &s.last)
			if err == nil && s.first > 0 {
				spans = append(spans, s)
			}
		}
		return nil
	})

	for line := range strings.Lines(trace) {
		var at, size int64
		fmt.Sscan(line, new(string), new(string), &at, &size)
		named = append(named, strings.TrimSpace(line)...)
		i := slices.IndexFunc(spans, func(s fileExtent) bool { return s.first <= at && at <= s.last })
		if i >= 0 && size > 0 {
			named = fmt.Appendf(named, " %s %d", spans[i].file, spans[i].offset+at-spans[i].first)
		}
		named = append(named, '\n')
	}
	return named
}
