package planecmd

import (
	"fmt"

	"dfs/cluster/admin"
	"dfs/cluster/level"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerconf"
	"dfs/sched/slurm"
)

// checkSlurmLevel refuses a job script that needs srun, and warns of the newer variables, while some peers lack them.
// It comes after all that selects the peer.
func (b *requestBuilder) checkSlurmLevel(d *taskDraft) error {
	if d.jobScript == nil {
		return nil
	}
	refusals := d.jobScript.RefusalsOfOldPeers(d.jobScript.Job, d.jobScript.lacksSubmitDir)
	variableLine, usesVariable := d.jobScript.FindNewerVariable()
	if len(refusals) == 0 && !usesVariable {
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
	if len(refusals) == 0 {
		b.warn(fmt.Sprintf("warning: line %d of %s uses a variable of Slurm that older peers do not set; "+
			"dfsctl status names them", variableLine.Number, cli.Printable(d.jobScript.file)))
		return nil
	}
	return d.jobScript.refuse(slurm.Errors(refusals), "update dfs on all peers; dfsctl status names the older ones")
}
