package backups

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"

	"dfs/blockstore/crypt"
	"dfs/blockstore/disk"
	"dfs/cluster/admin"
	"dfs/net/fault"
)

// Folder is the part of a data directory with the secrets of schedules, the locks of runs, and restic's cache.
const Folder = "backups"

const secretSuffix = ".secret"

// SecretStore stores what the schedules of this peer need to open their repositories. The files are encrypted with a
// key that is derived from the peer's private key, so a lock of that key also protects the backups.
type SecretStore struct {
	Data   string // the data directory
	Cipher *crypt.LocalCipher
}

// ScheduledIDs returns the ids of the backups whose secrets are in a data directory.
func ScheduledIDs(dataDir string) (ids []string) {
	entries, _ := os.ReadDir(filepath.Join(dataDir, Folder)) // a schedule that cannot run becomes overdue
	for _, e := range entries {
		if id, ok := strings.CutSuffix(e.Name(), secretSuffix); ok {
			ids = append(ids, id)
		}
	}
	return ids
}

func (s SecretStore) path(id string) string { return filepath.Join(s.Data, Folder, id+secretSuffix) }

func (s SecretStore) save(id string, access admin.BackupAccess) error {
	plain, err := json.Marshal(access)
	if err != nil {
		return err
	}
	dir, name := filepath.Split(s.path(id))
	if err := disk.Mkdir(dir); err != nil {
		return fault.WrapKind("save the password of the backup", fault.Other, err)
	}
	return disk.Replace(dir, name, s.Cipher.Seal(nil, plain, []byte(name)))
}

func (s SecretStore) load(id string) (access admin.BackupAccess, err error) {
	raw, err := os.ReadFile(s.path(id))
	if err == nil {
		raw, err = s.Cipher.Open(nil, raw, []byte(id+secretSuffix))
	}
	if err == nil {
		err = json.Unmarshal(raw, &access)
	}
	return access, fault.Advise(fault.WrapKind("read the password of the backup", fault.Other, err),
		"give it again: dfsctl backup run DIR --to REPOSITORY --every 24h --password-file FILE")
}

// erase deletes the files of a schedule. A later schedule then removes none of its runs.
func (s SecretStore) erase(id string) error {
	for _, suffix := range []string{rulesSuffix, RunsSuffix} {
		if err := disk.RemoveSynced(filepath.Join(s.Data, Folder, id+suffix)); err != nil {
			return fault.WrapKind("delete the retention of the backup", fault.Other, err)
		}
	}
	return fault.WrapKind("delete the password of the backup", fault.Other, disk.RemoveSynced(s.path(id)))
}
