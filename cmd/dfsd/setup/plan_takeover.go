package setup

import (
	"cmp"
	"slices"

	"dfs/cluster/admin"
	"dfs/cmd/internal/copying/backup"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// isOrphanedBackup reports whether the machine that made a backup is removed, or about to be.
func (p *planner) isOrphanedBackup(b admin.Backup) bool {
	return !b.Here && len(p.otherPeers(func(x admin.PeerStatus) bool { return x.Name == b.Peer })) == 0
}

// isBackupPeerGone reports whether the machine of a backup has left, or may be lost. A lost one stays a member until
// its files are given up.
func (s machineState) isBackupPeerGone(b admin.Backup) bool {
	i := slices.IndexFunc(s.status.Peers, func(x admin.PeerStatus) bool { return x.Name == b.Peer })
	if b.Here || i < 0 {
		return !b.Here
	}
	peer := s.status.Peers[i]
	return mayBeLost(peer) || s.isAbsentWithOwnName(peer) ||
		(peer.State == cluster.Dead.String() && b.State == admin.BackupOverdue)
}

// stoppedBackups returns the backups to repositories that no machine serves now, apart from the lost ones.
func (s machineState) stoppedBackups(lost ...string) []admin.Backup {
	return slices.DeleteFunc(slices.Clone(s.backups), func(b admin.Backup) bool {
		return slices.ContainsFunc(s.backups, func(other admin.Backup) bool {
			return other.Repository == b.Repository && !s.isBackupPeerGone(other) && !slices.Contains(lost, other.Peer)
		})
	})
}

// describeStoppedBackup returns the text that offers a stopped backup, and whether Enter should continue it here.
func (p *planner) describeStoppedBackup(b admin.Backup) (text string, isDefault bool) {
	repository := string(b.Repository)
	cause := b.Peer + " is offline"
	if p.isOrphanedBackup(b) {
		cause = "its machine is gone"
	}
	text = "Nobody makes the backup to " + repository + " now, because " + cause + ".\n" +
		"With its password a machine can continue it, and restore the files that only the backup has."
		// After a loss, the new machine is the usual heir.
	if !p.isInteractive() || p.machineKind == laptop || len(p.lostPeers) > 0 {
		return text, false
	}
	if err := p.checkRunsReachable(repository); err != nil {
		return text + "\nThis machine cannot do that yet (" + fault.Text(err) + ").", false
	}
	return text, true
}

// checkRunsReachable returns an error unless this machine finds the runs of a repository. A new one at that path lacks
// them.
func (p *planner) checkRunsReachable(repository string) error {
	if err := p.checkRepository(repository); err != nil {
		return err
	}
	hasRuns, err := p.repositoryInUse(repository)
	if err == nil && !hasRuns {
		return fault.New("backup", fault.NotExist, "%s has no runs here; is its disk mounted?", repository)
	}
	return err
}

func (p *planner) checkRepository(repository string) error {
	return cmp.Or(p.requireProgram("restic"), p.checkBackup(backup.Repository(repository), p.mount, p.dataDir))
}

// retireSchedules follows the choice of this machine's repository. A member keeps its schedule, because it may return.
func (p *planner) retireSchedules(repository string) {
	for _, b := range p.backups {
		switch isSameRepo := string(b.Repository) == repository; {
		case isSameRepo && p.isOrphanedBackup(b):
			p.addStep("forget the former machine's schedule; its runs stay", "dfsctl", "backup", "remove", b.ID)
		case isSameRepo && p.isBackupPeerGone(b):
			p.printLine("%s keeps its schedule. If it is lost for good: dfsctl backup remove %s", b.Peer, b.ID)
		case p.isOrphanedBackup(b):
			p.printLine("The backup to %s stays overdue. \"dfsctl backup remove %s\" ends that.", b.Repository, b.ID)
		}
	}
}
