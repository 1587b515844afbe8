package state

import (
	"dfs/cluster/level"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// Limits of backups. They are part of the format.
const (
	BackupsMax    = 256  // in the cluster; beyond it, SetBackup returns fault.Quota
	BackupPathMax = 4096 // bytes in the path of a directory or repository
)

// BackupID identifies a Backup.
type BackupID [4]byte

// Backup records that a peer copies a directory to a repository outside the drive, and the results. It contains no
// secret. Times are UTC nanoseconds.
type Backup struct {
	ID         BackupID
	Peer       cluster.PeerID
	Dir        string
	Repository string
	Every      int64 // nanoseconds between two runs; 0: there is no schedule
	Since      int64 // when the schedule began

	Good  int64 // time of the files in the last complete run; 0: there was none
	Took  int64 // nanoseconds that this run took
	Files int64
	Bytes int64

	Failed   int64  // end of the last failed run
	Failures uint32 // since the last complete run
	Cause    string // of the last failure; it names no file

	Reminded bool // an event has said that the next complete run is overdue
}

// StoredBackup is a Backup as the state keeps it.
type StoredBackup struct {
	Backup
	RemovedPeer string // since level.Level28: the name that Peer had, once it is removed
}

// BackupUpdateKind is the kind of a SetBackup. The numbers are in logs: append only.
type BackupUpdateKind uint8

// The changes, and the fields that they take besides ID.
const (
	BackupDefined  BackupUpdateKind = iota // Peer, Dir, Repository, Every, Since; it creates the record if necessary
	BackupGood                             // Good, Took, Files, Bytes
	BackupFailed                           // Failed, Cause
	BackupReminded                         // Good, which must still be that of the record
	BackupRemoved
)

// SetBackup changes the record of a backup. It returns fault.NotExist if there is none, and fault.Conflict if the id
// belongs to another backup, or if a reminder is no longer needed.
type SetBackup struct {
	Change BackupUpdateKind
	Backup
}

func (SetBackup) factNumber() byte { return 18 }
func (SetBackup) level() uint32    { return level.Safety }

func (s *SetBackup) fields(f *wire.FieldCodec) {
	wire.Byte(f, &s.Change)
	s.Backup.fields(f)
}

func (b *Backup) fields(f *wire.FieldCodec) {
	wire.Fixed(f, b.ID[:])
	wire.Fixed(f, b.Peer[:])
	wire.String(f, &b.Dir, BackupPathMax)
	wire.String(f, &b.Repository, BackupPathMax)
	wire.Ints(f, &b.Every, &b.Since, &b.Good, &b.Took, &b.Files, &b.Bytes, &b.Failed)
	wire.Uint32s(f, &b.Failures)
	wire.ClippedString(f, &b.Cause, textMax)
	wire.Bools(f, &b.Reminded)
}

func (b *StoredBackup) fields(f *wire.FieldCodec) {
	b.Backup.fields(f)
	if f.More(b.RemovedPeer != "") {
		wire.ClippedString(f, &b.RemovedPeer, textMax)
	}
}

// keepNameInBackups writes the name of a member that is being removed into the records of its backups.
func (a *clusterOpApplier) keepNameInBackups(m cluster.Member) error {
	v := View{r: a.tx}
	current, err := v.Level()
	if err != nil || current < level.Level28 {
		return err
	}
	backups, err := v.Backups()
	if err != nil {
		return err
	}

	for _, b := range backups {
		if b.Peer != m.ID {
			continue
		}
		b.RemovedPeer = m.Name
		if err := a.tx.Set(backupKey(b.ID), wire.AppendFields(nil, b.fields)); err != nil {
			return err
		}
	}
	return nil
}

func (a *clusterOpApplier) setBackup(f SetBackup) error {
	b, known, err := View{r: a.tx}.Backup(f.ID)
	switch {
	case err != nil:
		return err
	case !known && f.Change != BackupDefined:
		return fault.New("backup", fault.NotExist, "%x", f.ID)
	case !known:
		backups, err := View{r: a.tx}.Backups()
		if err != nil {
			return err
		}
		if len(backups) >= BackupsMax {
			return fault.New("backup", fault.Quota, "the cluster has %d backups", len(backups))
		}
		b.Backup = Backup{ID: f.ID, Peer: f.Peer, Dir: f.Dir, Repository: f.Repository}
	}

	switch f.Change {
	case BackupDefined:
		if b.Peer != f.Peer || b.Dir != f.Dir || b.Repository != f.Repository {
			return fault.New("backup", fault.Conflict, "another backup has the id %x", f.ID)
		}
		if b.Every == 0 { // a schedule that is set again stays overdue
			b.Since = f.Since
			b.Reminded = false
		}
		b.Every = f.Every
	case BackupGood:
		b.Good = f.Good
		b.Took = f.Took
		b.Files = f.Files
		b.Bytes = f.Bytes
		b.Failed = 0
		b.Failures = 0
		b.Cause = ""
		b.Reminded = false
	case BackupFailed:
		b.Failed = f.Failed
		b.Failures++
		b.Cause = f.Cause
	case BackupReminded:
		if b.Reminded || b.Good != f.Good {
			return fault.New("backup", fault.Conflict, "%x needs no reminder", f.ID)
		}
		b.Reminded = true
	case BackupRemoved:
		return a.tx.Delete(backupKey(f.ID))
	default:
		return invalidError("change %d of a backup", f.Change)
	}
	return a.tx.Set(backupKey(f.ID), wire.AppendFields(nil, b.fields))
}

// Backup returns the record of one backup.
func (v View) Backup(id BackupID) (b StoredBackup, known bool, err error) {
	raw, known, err := v.r.Get(backupKey(id))
	if err != nil || !known {
		return StoredBackup{}, false, err
	}
	err = wire.ReadFields(raw, b.fields)
	return b, err == nil, wrapCorrupt("backup", err)
}

// Backups returns the records of all backups, ordered by id.
func (v View) Backups() (backups []StoredBackup, err error) {
	var decodeErr error
	err = v.r.Scan(backupPrefix, nil, func(_, raw []byte) bool {
		var b StoredBackup
		decodeErr = wrapCorrupt("backup", wire.ReadFields(raw, b.fields))
		backups = append(backups, b)
		return decodeErr == nil
	})
	if err == nil {
		err = decodeErr
	}
	return backups, err
}
