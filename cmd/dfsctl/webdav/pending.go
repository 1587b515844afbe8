package webdav

import (
	"crypto/rand"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"sync"

	"dfs/net/cluster"
)

// pending records the staged names in the drive, as one local file for each. If the server or the daemon dies, sweep
// removes exactly these names, and never one that another program still writes.
type pending struct {
	dir    string
	active sync.Map // the last elements of the names that requests still use
}

// stage returns a new staged name beside name. end removes what is left under it.
func (q *request) stage(name string) (staged string, end func(), err error) {
	base := cluster.UploadPrefix + rand.Text()
	staged = path.Join(path.Dir(name), base)
	end = func() {
		q.pending.clean(q.root, staged)
		q.pending.active.Delete(base)
	}
	q.pending.active.Store(base, true)
	if err := os.WriteFile(filepath.Join(q.pending.dir, base), []byte(staged), 0o600); err != nil {
		end()
		return "", nil, refusal{http.StatusInternalServerError, "cannot write to the state directory: " + cause(err)}
	}
	return staged, end, nil
}

// clean removes a staged name, and then its record. After an error the record stays for the next sweep.
func (p *pending) clean(root *os.Root, staged string) {
	if err := root.RemoveAll(staged); err == nil || missing(err) {
		_ = os.Remove(filepath.Join(p.dir, path.Base(staged)))
	}
}

// sweep removes the staged names that no request uses.
func (s *Server) sweep() {
	records, _ := os.ReadDir(s.pending.dir) // the next sweep tries again
	for _, record := range records {
		if _, used := s.pending.active.Load(record.Name()); used || !cluster.IsStaged(record.Name()) {
			continue
		}
		file := filepath.Join(s.pending.dir, record.Name())
		staged, err := os.ReadFile(file)
		if err != nil {
			continue
		}
		if path.Base(string(staged)) != record.Name() { // unfinished, so the name was never used
			_ = os.Remove(file)
		} else if root, err := s.o.Open(); err == nil {
			s.pending.clean(root, string(staged))
			root.Close()
		}
	}
}
