package salvage

import (
	"cmp"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"dfs/blockstore/disk"
	"dfs/cluster/checkpoint"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// findCheckpoints finds, for each peer, the newest whole checkpoint on its further disks.
func (r *salvageRun) findCheckpoints() {
	var found []*sourceDir
	for _, dir := range r.furtherDirs {
		if s, err := r.checkpointIn(dir); err == nil {
			found = append(found, s)
		} else if !errors.Is(err, fault.NotExist) {
			r.report.addNote("the checkpoint in %s is not used: %s", dir, fault.Text(err))
		}
		for _, aside := range disk.QuarantineDirs(dir) {
			r.report.addNote(otherMetadataNote, aside)
		}
	}

	slices.SortStableFunc(found, func(a, b *sourceDir) int {
		return cmp.Or(cmp.Compare(b.checkpoint.Index, a.checkpoint.Index),
			cmp.Compare(b.checkpoint.Taken, a.checkpoint.Taken))
	})
	for _, s := range found {
		// A checkpoint that was taken later and has fewer entries may be of another history.
		if slices.ContainsFunc(r.checkpoints, func(o *sourceDir) bool {
			return o.checkpoint.Owner == s.checkpoint.Owner && o.checkpoint.Taken >= s.checkpoint.Taken
		}) {
			continue
		}
		if _, err := checkpoint.Verify(checkpoint.Path(s.path), s.cipher()); err != nil {
			r.report.addNote("the checkpoint in %s is not used: %s", s.path, fault.Text(err))
			continue
		}
		r.checkpoints = append(r.checkpoints, s)
	}
}

// checkpointIn returns the checkpoint in a folder of a further disk, with the keys of its peer.
func (r *salvageRun) checkpointIn(dir string) (*sourceDir, error) {
	file, err := checkpoint.Open(checkpoint.Path(dir), nil)
	if err != nil {
		return nil, err
	}
	file.Close()

	_, rest, _ := strings.Cut(file.Owner, "/")
	peer, epoch, _ := strings.Cut(rest, "/")
	i := slices.IndexFunc(r.peers, func(s *sourceDir) bool { return s.keys != nil && s.keys.ID().String() == peer })
	if i < 0 {
		return nil, fault.New("checkpoint", fault.Refused, "it needs the identity/ of peer %.7s", printable(peer))
	}

	keys := r.peers[i].keys
	e, err := cluster.ParseEpoch(epoch) // a saved identity may be from before a recovery
	return &sourceDir{
		path:       dir,
		peer:       keys.ID(),
		keys:       keys,
		checkpoint: &file.Header,
		epoch:      e,
		knowsEpoch: err == nil,
	}, nil
}

// warnCheckpointAge tells that the metadata ends with the checkpoint on a further disk.
func (r *salvageRun) warnCheckpointAge(s *sourceDir) {
	r.report.Checkpoint = time.Unix(0, s.checkpoint.Taken).UTC()
	r.report.addDoubt("the metadata is the checkpoint on %s, taken %s ago (%s): all later changes are missing",
		filepath.Dir(s.path), max(0, time.Since(r.report.Checkpoint)).Round(time.Second),
		r.report.Checkpoint.Local().Format(time.DateTime))
}
