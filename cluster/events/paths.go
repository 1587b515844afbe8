package events

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"dfs/blockstore/crypt"
	"dfs/blockstore/disk"
	"dfs/cluster/admin"
)

const pathsFile = "event-paths"

// PrivateDetailStore keeps the details of this peer's shared events about files through restarts. The log lacks them,
// because other peers must not learn the names.
type PrivateDetailStore struct {
	Dir    string
	Cipher *crypt.LocalCipher

	records []privateEventDetails // the oldest first
}

// privateEventDetails is the record of one event.
type privateEventDetails struct {
	Time     time.Time
	Kind     string
	With     map[string]string
	consumed bool
}

func (p *PrivateDetailStore) load() error {
	sealed, err := os.ReadFile(filepath.Join(p.Dir, pathsFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	text, err := p.Cipher.Open(nil, sealed, []byte(pathsFile))
	if err != nil {
		return err
	}
	return json.Unmarshal(text, &p.records)
}

// save records the details of e, if they name files.
func (p *PrivateDetailStore) save(e admin.Event) error {
	if e.With["file"] == "" && e.With["files"] == "" {
		return nil
	}
	p.records = append(p.records, privateEventDetails{Time: e.Time, Kind: e.Kind, With: e.With})
	p.records = p.records[max(0, len(p.records)-eventsMax):]
	text, _ := json.Marshal(p.records) // plain data
	return disk.Replace(p.Dir, pathsFile, p.Cipher.Seal(nil, text, []byte(pathsFile)))
}

// take returns the details of a logged event of this peer, or nil. A coarse clock gives several events the same time,
// so each record is used once.
func (p *PrivateDetailStore) take(e admin.Event) map[string]string {
	for i, old := range p.records {
		if !old.consumed && old.Kind == e.Kind && old.Time.Equal(e.Time) {
			p.records[i].consumed = true
			return old.With
		}
	}
	return nil
}
