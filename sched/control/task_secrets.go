package control

import (
	"context"
	"time"

	"dfs/net/clock"
	"dfs/sched/plane"
)

const secretSweepInterval = time.Hour

// sweepSecrets regularly removes secrets of confidential tasks that the cluster has forgotten.
func (t *taskHandler) sweepSecrets(ctx context.Context, interval time.Duration) {
	for t.secrets != nil && clock.Sleep(ctx, interval) {
		oldSecrets := t.secrets.SecretsOlderThan(interval) // skip newer secrets, whose tasks may not be in the log yet
		secretsInUse := map[string]bool{}
		if len(oldSecrets) == 0 || t.forEachTask(ctx, 0, func(x plane.Task) { secretsInUse[x.Private] = true }) != nil {
			continue // an error: the next round tries again
		}
		for _, name := range oldSecrets {
			if !secretsInUse[name] {
				t.secrets.DeleteSecret(name)
			}
		}
	}
}
