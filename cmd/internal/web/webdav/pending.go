package webdav

import (
	"crypto/rand"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync"

	"dfs/cmd/internal/web/filepage"
	"dfs/cmd/internal/web/webdav/access"
	"dfs/net/cluster"
)

// tempFileCleanupJournal records the staged names in the drive, as one local file for each. If the server or the daemon
// dies, sweepStaged removes exactly these names, and never one that another program still writes.
//
// The record of a login or a link begins with its account and its root, each followed by a zero byte. The sweep acts as
// that account, which could have given the staged name to a folder with other people's files.
type tempFileCleanupJournal struct {
	dir         string
	activeNames sync.Map // the last elements of the names that requests still use
}

// newStagedName returns a new staged name beside name. cleanup removes what is left under it.
func (q *request) newStagedName(name string) (staged string, cleanup func(), err error) {
	base := cluster.UploadPrefix + rand.Text()
	staged = path.Join(path.Dir(name), base)
	cleanup = func() {
		q.cleanupJournal.removeStaged(q.root, staged)
		q.cleanupJournal.activeNames.Delete(base)
	}

	q.cleanupJournal.activeNames.Store(base, true)
	record := staged
	if !q.isOwner() {
		record = strings.Join([]string{q.credential.Account, q.rootDir, staged}, "\x00")
	}

	err = access.AsProcess(func() error {
		return os.WriteFile(filepath.Join(q.cleanupJournal.dir, base), []byte(record), 0o600)
	})
	if err != nil {
		cleanup()
		return "", nil, statusError{http.StatusInternalServerError,
			"cannot write to the state directory: " + filepage.ErrorText(err)}
	}
	return staged, cleanup, nil
}

// removeStaged removes a staged name, and then its record. After an error the record stays for the next sweep.
func (j *tempFileCleanupJournal) removeStaged(root *os.Root, staged string) {
	if err := root.RemoveAll(staged); err == nil || isMissing(err) {
		_ = access.AsProcess(func() error { return os.Remove(filepath.Join(j.dir, path.Base(staged))) })
	}
}

// sweepStaged removes the staged names that no request uses.
func (s *Server) sweepStaged() {
	records, _ := os.ReadDir(s.cleanupJournal.dir) // the next sweep tries again
	for _, record := range records {
		if _, used := s.cleanupJournal.activeNames.Load(record.Name()); used || !cluster.IsStaged(record.Name()) {
			continue
		}

		file := filepath.Join(s.cleanupJournal.dir, record.Name())
		text, err := os.ReadFile(file)
		if err != nil {
			continue
		}

		fields := strings.Split(string(text), "\x00")
		if path.Base(fields[len(fields)-1]) != record.Name() { // unfinished, so the name was never used
			_ = os.Remove(file)
		} else if top, err := s.opts.Open(); err == nil {
			s.cleanupJournal.cleanRecorded(top, fields)
			top.Close()
		}
	}
}

func (j *tempFileCleanupJournal) cleanRecorded(servedRoot *os.Root, fields []string) {
	if len(fields) == 1 {
		j.removeStaged(servedRoot, fields[0])
	} else if account, err := access.Lookup(fields[0]); err == nil && len(fields) == 3 {
		_ = withRootAs(servedRoot, fields[1], account, func(root *os.Root) error { // the next sweep tries again
			j.removeStaged(root, fields[2])
			return nil
		})
	}
}
