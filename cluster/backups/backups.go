// Package backups keeps the records of backups: their schedules and results in the replicated state, and the secrets of
// this peer's schedules on its own disk. Every peer judges from the records whether a backup is overdue.
//
// It starts no program. cmd/internal/backup makes the backups, and reports through the control socket.
package backups

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/job"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// Limits of the time between two scheduled runs.
const (
	EveryMin = time.Second
	EveryMax = 366 * 24 * time.Hour
)

const (
	progressLife  = 10 * time.Second // a run without a report for so long has died
	checkEvery    = 5 * time.Second
	proposeWithin = 30 * time.Second
	// quietBelow is the shortest schedule whose good runs are all events. Shorter ones would flood the list.
	quietBelow = time.Hour
)

// Keeper implements admin.BackupKeeper. Set its fields before use.
type Keeper struct {
	Self    cluster.PeerID
	Levels  level.Source
	Facts   func(func(state.View) error) error
	Propose func(context.Context, state.Fact) ([]byte, error)
	Member  func(cluster.PeerID) (cluster.Member, bool)
	Serving func() bool // this peer's state is at least as new as its start
	Event   func(kind, text string, pairs ...any)
	Secrets Secrets

	Expected func(missed []string) []string // selects the peers whose missing changes are an event

	changing sync.Mutex // held while the secrets and the records may disagree

	mu   sync.Mutex
	news map[state.BackupID]news // of this peer's backups
}

var _ admin.BackupKeeper = (*Keeper)(nil)

// news is the last report of a run.
type news struct {
	at       time.Time
	progress *admin.BackupProgress
	detail   string
}

// ID returns the id of the backup that a peer makes of a directory in a repository.
func ID(peer, dir, repository string) string {
	sum := sha256.Sum256([]byte(peer + "\x00" + dir + "\x00" + repository))
	return idText(state.BackupID(sum[:]))
}

func idText(id state.BackupID) string { return hex.EncodeToString(id[:]) }

func (k *Keeper) records() (all []state.Backup, err error) {
	if k.Levels.Level() < level.Safety {
		return nil, fault.Advise(fault.New("backup", fault.Unsupported, "all peers must be updated first"),
			"dfsctl status names the peers with an older version")
	}
	err = k.Facts(func(v state.View) (err error) {
		all, err = v.Backups()
		return err
	})
	return all, err
}

func (k *Keeper) record(id string) (state.Backup, error) {
	all, err := k.records()
	if err != nil {
		return state.Backup{}, err
	}
	if i := slices.IndexFunc(all, func(b state.Backup) bool { return idText(b.ID) == id }); i >= 0 {
		return all[i], nil
	}
	return state.Backup{}, fault.Advise(fault.New("backup", fault.NotExist, "%q", id), "dfsctl backup list")
}

// ownRecord is record for the backups that this peer makes.
func (k *Keeper) ownRecord(id string) (state.Backup, error) {
	b, err := k.record(id)
	if err == nil && b.Peer != k.Self {
		err = fault.New("backup", fault.Refused, "another peer makes %s", id)
	}
	return b, err
}

func (k *Keeper) change(ctx context.Context, c state.BackupChange, b state.Backup) error {
	ctx, cancel := context.WithTimeout(ctx, proposeWithin)
	defer cancel()
	_, err := k.Propose(ctx, state.SetBackup{Change: c, Backup: b})
	return err
}

func (k *Keeper) describe(b state.Backup, now time.Time) admin.Backup {
	peer := b.Peer.Short()
	if m, ok := k.Member(b.Peer); ok {
		peer = m.Name
	}
	doc := admin.Backup{BackupStatus: judge(b, peer, now), Path: admin.Path(b.Dir),
		Repository: admin.Path(b.Repository), Here: b.Peer == k.Self, Files: b.Files, Bytes: b.Bytes}
	k.mu.Lock()
	defer k.mu.Unlock()
	n := k.news[b.ID]
	if doc.Detail = n.detail; now.Sub(n.at) < progressLife {
		doc.Running = n.progress
	}
	return doc
}

// Backups implements admin.BackupKeeper.
func (k *Keeper) Backups(context.Context) (admin.Backups, error) {
	all, err := k.records()
	doc := admin.Backups{Backups: []admin.Backup{}}
	for _, b := range all {
		doc.Backups = append(doc.Backups, k.describe(b, time.Now()))
	}
	return doc, err
}

// BackupStatus returns what every user may know of the backups. It is empty while this peer has no state.
func (k *Keeper) BackupStatus() (list []admin.BackupStatus) {
	all, _ := k.records()
	for _, b := range all {
		list = append(list, k.describe(b, time.Now()).BackupStatus)
	}
	return list
}

// SetBackup implements admin.BackupKeeper.
func (k *Keeper) SetBackup(ctx context.Context, p admin.BackupPlan) (doc admin.Backup, err error) {
	if _, err := k.records(); err != nil {
		return doc, err
	}
	b := state.Backup{Peer: k.Self, Dir: string(p.Path), Repository: string(p.Repository), Every: int64(p.Every),
		Since: time.Now().UnixNano()}
	switch {
	case p.Every != 0 && (p.Every < EveryMin || p.Every > EveryMax):
		return doc, fault.New("backup", fault.Invalid, "every %s", p.Every)
	case max(len(b.Dir), len(b.Repository)) > state.BackupPathMax:
		return doc, fault.New("backup", fault.NameTooLong, "a path has more than %d bytes", state.BackupPathMax)
	}
	id := ID(k.Self.String(), b.Dir, b.Repository)
	if _, err := hex.Decode(b.ID[:], []byte(id)); err != nil {
		return doc, err
	}
	k.changing.Lock()
	defer k.changing.Unlock()
	if p.Every > 0 {
		if err := k.Secrets.save(id, p.Access); err != nil {
			return doc, err
		}
	}
	if err := k.change(ctx, state.BackupDefined, b); err != nil {
		return doc, err
	}
	if p.Every == 0 {
		if err := k.Secrets.erase(id); err != nil {
			return doc, err
		}
	}
	b, err = k.record(id)
	return k.describe(b, time.Now()), err
}

// BackupAccess implements admin.BackupKeeper.
func (k *Keeper) BackupAccess(_ context.Context, id string) (admin.BackupAccess, error) {
	if _, err := k.ownRecord(id); err != nil {
		return admin.BackupAccess{}, err
	}
	return k.Secrets.load(id)
}

// ReportBackup implements admin.BackupKeeper.
func (k *Keeper) ReportBackup(ctx context.Context, r admin.BackupReport) error {
	b, err := k.ownRecord(r.ID)
	if err != nil {
		return err
	}
	now := time.Now()
	if k.note(b.ID, r, now); r.Progress != nil {
		return nil
	}
	before := k.describe(b, now).BackupStatus
	if r.Cause != "" {
		cause := admin.Plain(r.Cause)
		err := k.change(ctx, state.BackupFailed, state.Backup{ID: b.ID, Failed: now.UnixNano(), Cause: cause})
		if cause != b.Cause { // the retries of a schedule would repeat the event
			k.Event("backup failed", fmt.Sprintf("backup %s failed: %s; %s", r.ID, cause, LastGood(before)))
		}
		return err
	}
	if r.Taken.IsZero() {
		return fault.New("backup", fault.Invalid, "a report without a result")
	}
	err = k.change(ctx, state.BackupGood, state.Backup{ID: b.ID, Good: r.Taken.UnixNano(),
		Took: int64(max(0, now.Sub(r.Taken))), Files: r.Files, Bytes: r.Bytes})
	if missed := k.Expected(r.Missed); err == nil && len(missed) > 0 {
		k.Event("snapshot incomplete", fmt.Sprintf("backup %s may lack the newest changes of %s", r.ID,
			admin.Plain(strings.Join(missed, ", "))))
	}
	if err == nil && (b.Every == 0 || b.Every >= int64(quietBelow) || before.State != admin.BackupGood) {
		k.Event("backup done", fmt.Sprintf("backup %s is complete, with %s", r.ID, cluster.Bytes(r.Bytes)))
	}
	return err
}

// note remembers the parts of a report that stay on this peer.
func (k *Keeper) note(id state.BackupID, r admin.BackupReport, now time.Time) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.news == nil {
		k.news = map[state.BackupID]news{}
	}
	if r.Progress != nil {
		r.Detail = k.news[id].detail
	}
	k.news[id] = news{at: now, progress: r.Progress, detail: admin.Plain(r.Detail)}
}

// RemoveBackup implements admin.BackupKeeper.
func (k *Keeper) RemoveBackup(ctx context.Context, id string) error {
	k.changing.Lock()
	defer k.changing.Unlock()
	b, err := k.record(id)
	if err == nil {
		err = k.change(ctx, state.BackupRemoved, state.Backup{ID: b.ID})
	}
	if err != nil {
		return err
	}
	k.mu.Lock()
	delete(k.news, b.ID)
	k.mu.Unlock()
	return k.Secrets.erase(id)
}

// Jobs returns the background work for backups.
func (k *Keeper) Jobs() []job.Job {
	return []job.Job{
		{Name: "overdue backups", Failure: "cannot report an overdue backup", Every: checkEvery, Level: level.Safety,
			Step: func(ctx context.Context) (job.Result, error) { return job.Done, k.remind(ctx, time.Now()) }},
		{Name: "passwords of backups", Failure: "cannot delete the password of a removed backup", Every: checkEvery,
			Level: level.Safety, EveryPeer: true,
			Step: func(ctx context.Context) (job.Result, error) { return job.Done, k.eraseUnused(ctx) }},
	}
}

// remind adds one event for each backup that has become overdue.
func (k *Keeper) remind(ctx context.Context, now time.Time) error {
	all, err := k.records()
	for _, b := range all {
		if b.Reminded || !overdue(b, now) {
			continue
		}
		switch err := k.change(ctx, state.BackupReminded, state.Backup{ID: b.ID, Good: b.Good}); {
		case job.Count(ctx, err) == nil:
			s := k.describe(b, now).BackupStatus
			k.Event("backup overdue", fmt.Sprintf("backup %s by %s is overdue: %s", s.ID, s.Peer, LastGood(s)))
		case !errors.Is(err, fault.Conflict) && !errors.Is(err, fault.NotExist):
			return err
		}
	}
	return err
}

// eraseUnused deletes the secrets of schedules that were removed on another peer.
func (k *Keeper) eraseUnused(ctx context.Context) error {
	k.changing.Lock()
	defer k.changing.Unlock()
	ids := Scheduled(k.Secrets.Data)
	if len(ids) == 0 || !k.Serving() {
		return nil
	}
	all, err := k.records()
	for _, id := range ids {
		if err == nil && !slices.ContainsFunc(all, func(b state.Backup) bool { return idText(b.ID) == id }) {
			err = job.Count(ctx, k.Secrets.erase(id))
		}
	}
	return err
}
