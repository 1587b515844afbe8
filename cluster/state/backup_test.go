package state

import (
	"testing"

	"dfs/cluster/level"
)

func TestRemovingMemberKeepsItsNameInItsBackups(t *testing.T) {
	for current, want := range map[uint32]string{level.Cooperation: "", level.Level28: "b"} {
		fx := newFixtureWithGenesis(t)
		b := newMember(2, "b")
		fx.mustApply(factProposal(1, 3, RaiseFormatLevel{Level: current}),
			factProposal(1, 4, CreateJoinToken{JoinToken{ID: JoinTokenID{1}, Uses: 1}}),
			factProposal(1, 5, AdmitMember{JoinTokenID{1}, b}),
			factProposal(1, 6, SetBackup{Backup: Backup{ID: BackupID{1}, Peer: b.ID}}),
			factProposal(1, 7, SetBackup{Backup: Backup{ID: BackupID{2}, Peer: newGenesis().First.ID}}))

		fx.mustApply(factProposal(1, 8, RemoveMember{b.ID}),
			factProposal(1, 9, SetBackup{BackupReminded, Backup{ID: BackupID{1}}}))

		backups, err := fx.view().Backups()
		if err != nil || len(backups) != 2 || backups[0].RemovedPeer != want || backups[1].RemovedPeer != "" {
			t.Errorf("level %d: got %+v, %v; want the name %q in the first backup only", current, backups, err, want)
		}
	}
}
