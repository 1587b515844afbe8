//go:build linux

package home

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"dfs/cmd/dfsd/node"
	"dfs/fs/salvage"
)

// salvageAllDisks stops all machines, and copies the files out of their disks. Of a server with an extra disk,
// sometimes only that disk's checkpoint supplies the names.
func salvageAllDisks(s *scenario) {
	runNormalLoad(s)
	s.settleAndCheck()

	opts := salvage.Options{To: filepath.Join(s.dir, s.newName("salvaged")), Parts: node.StateParts()}
	for _, m := range s.members { // the voter often goes first, and the others wait for it
		m.Stop()
	}
	for _, m := range s.servers() {
		opts.Data = append(opts.Data, filepath.Join(m.dir, "data"))
		if m.Disk > 0 {
			opts.Data = append(opts.Data, m.extraDiskDir())
			opts.MetadataFrom = pick(s.rng, opts.MetadataFrom, m.extraDiskDir(), m.extraDiskDir())
		}
	}

	s.Logf("salvage, with the metadata of %s", cmp.Or(opts.MetadataFrom, "all"))
	report, err := salvage.Run(context.Background(), opts)
	s.Must(err)

	// Without a log, unequal clocks and writes that a crash has cut off can cast doubt on a file. It must be whole.
	for _, file := range report.Missing {
		if opts.MetadataFrom == "" || !strings.HasPrefix(file.Cause, "by the clocks") {
			s.Failf("salvage misses files: %+v", report)
		}
		s.Must(os.Rename(filepath.Join(opts.To, file.Partial), opts.To+file.Path))
	}

	for _, f := range s.folders() {
		seen, err := readLocalDirFiles(opts.To + f.path)
		if err = cmp.Or(err, seen.checkIsOneOf(f.files)); err != nil {
			s.Failf("salvage does not give %s: %v; %+v", f.path, err, report)
		}
	}

	s.Must(os.RemoveAll(opts.To))
	s.startAll()
}

// readLocalDirFiles is readDirFiles for a directory outside the drive.
func readLocalDirFiles(dir string) (dirContents, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, ignoreErr(err, fs.ErrNotExist)
	}
	seen := dirContents{}
	for _, e := range entries {
		if path := filepath.Join(dir, e.Name()); !e.IsDir() {
			var st syscall.Stat_t
			data, readErr := os.ReadFile(path)
			err = errors.Join(err, readErr, syscall.Stat(path, &st))
			seen[e.Name()] = fileModel{id: fmt.Sprint(st.Ino), data: data, mode: st.Mode & 0o7777}
		}
	}
	return seen, err
}
