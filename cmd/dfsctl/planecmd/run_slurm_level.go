package planecmd

import (
	"dfs/cluster/admin"
	"dfs/cluster/level"
	"dfs/cmd/internal/host/peerconf"
	"dfs/sched/slurm"
)

// checkSlurmLevel refuses a job script that needs srun or the newer variables, while some peers cannot provide them.
// It comes after all that selects the peer.
func (b *requestBuilder) checkSlurmLevel(d *taskDraft) error {
	if d.jobScript == nil {
		return nil
	}
	refusals := d.jobScript.RefusalsOfOldPeers(d.jobScript.Job, d.jobScript.lacksSubmitDir)
	if len(refusals) == 0 {
		return nil
	}

	if b.formatLevel == 0 {
		data, err := peerconf.ChosenData(b.cmd)
		if err != nil {
			return err
		}
		status, err := admin.NewClient(data).Status(b.cmd.Context())
		if err != nil {
			return addPlaneHint(err)
		}
		b.formatLevel = status.Cluster.FormatLevel
	}

	if b.formatLevel >= level.Cooperation {
		return nil
	}
	return d.jobScript.refuse(slurm.Errors(refusals), "update dfs on all peers; dfsctl status names the older ones")
}
