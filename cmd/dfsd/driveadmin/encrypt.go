package driveadmin

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/identity"
	"dfs/cluster/member"
	"dfs/cluster/roster"
	"dfs/cluster/state"
	"dfs/fs/drive"
	"dfs/fs/rewrite"
	"dfs/net/cluster"
	"dfs/net/fault"
)

const (
	plainReportDelay  = 10 * time.Second // within which all peers have reported whether they have plain data left
	plainRemovalDelay = 24 * time.Hour   // within which a peer that runs has removed it
)

// EncryptionAdminService answers requests about the encryption of the cluster.
type EncryptionAdminService struct {
	ID     *identity.Identity
	Store  *drive.MetaStore
	Roster *roster.Roster
	Jobs   *rewrite.Jobs
	Rate   int64 // bytes a second that are rewritten; 0: no limit
}

// Encrypt implements admin.EncryptionHandler.
func (e *EncryptionAdminService) Encrypt(ctx context.Context, rotate bool) (admin.Encryption, error) {
	const op = "cluster encrypt"
	progress, keyCount, err := e.Jobs.Encryption()
	if err == nil {
		_, err = e.Store.ProposeKeys(ctx, func(v state.View) (state.ClusterFactOp, error) {
			if all, err := v.DataKeys(); err != nil || (len(all) > 0 && !rotate) {
				return nil, err
			}
			return member.NewDataKey(e.ID, v)
		})
	}

	if err == nil && !progress.IsRunning() && !(rotate && keyCount > 0) {
		err = e.Jobs.BeginEncryption(ctx)
	}
	if err != nil {
		return admin.Encryption{}, fault.Wrap(op, err)
	}
	return e.Progress(), nil
}

// Progress returns the progress according to the log.
func (e *EncryptionAdminService) Progress() admin.Encryption {
	status := admin.Encryption{Remains: []string{}}
	progress, keyCount, err := e.Jobs.Encryption()
	if err != nil {
		return status
	}

	status.DataKey = uint32(keyCount)
	status.Running = progress.IsRunning()
	status.DoneBytes = progress.Done
	status.LeftBytes = max(0, progress.Left)
	status.Began = timeOrNil(progress.Began)
	status.Ended = timeOrNil(progress.Ended)
	status.Note = progress.Note
	if took := time.Since(time.Unix(0, progress.Began)); progress.IsRunning() && progress.Done > 0 && took > 0 {
		seconds := took.Seconds() / float64(progress.Done) * float64(progress.Left)
		status.SecondsLeft = &seconds
	} else if progress.IsRunning() && progress.Left > 0 && e.Rate > 0 {
		seconds := float64(progress.Left) / float64(e.Rate)
		status.SecondsLeft = &seconds
	}
	if progress.Began == 0 {
		return status
	}

	var absences map[cluster.PeerID]state.MemberDowntime
	_ = e.Store.ReadFacts(func(v state.View) (err error) { // without them, more peers count
		absences, err = v.Absences()
		return err
	})

	peers := slices.SortedFunc(slices.Values(e.Roster.View().Peers),
		func(p, q cluster.Peer) int { return strings.Compare(p.Name, q.Name) })
	for _, p := range peers {
		awaySince := absences[p.ID].Since
		if !mayHavePlain(progress, p.Secrecy, awaySince, time.Now().UnixNano()) {
			continue
		}
		status.Remains = append(status.Remains, p.Name)
		if awaySince != 0 {
			status.Away = append(status.Away, p.Name)
		} else if p.Secrecy.Has(cluster.PlainState) {
			status.Restart = append(status.Restart, p.Name)
		}
	}
	return status
}

// mayHavePlain reports whether a peer's disk may still have plain data. secrecy is its last report, and awaySince the
// time since which it is absent, or 0.
func mayHavePlain(progress state.EncryptionProgress, secrecy cluster.Secrecy, awaySince, now int64) bool {
	switch {
	case secrecy.Has(cluster.PlainLeft):
		return true
	case secrecy.Has(cluster.SecrecyReported): // the report may be older than the run
		return progress.Done > 0 && progress.Ended > 0 && now-progress.Ended < int64(plainReportDelay)
	}
	return progress.IsRunning() || cmp.Or(awaySince, now)-progress.Ended < int64(plainRemovalDelay)
}
