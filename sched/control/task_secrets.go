package control

import (
	"context"
	"time"

	"dfs/net/clock"
	"dfs/sched/plane"
)

const secretsEvery = time.Hour

// sweepSecrets regularly removes secrets of confidential tasks that the cluster has forgotten.
func (t *taskHandler) sweepSecrets(ctx context.Context, every time.Duration) {
	for t.secrets != nil && clock.Sleep(ctx, every) {
		hidden := t.secrets.SecretsOlderThan(every) // skip newer secrets, whose tasks may not be in the log yet
		known := map[string]bool{}
		if len(hidden) == 0 || t.forEachTask(ctx, 0, func(x plane.Task) { known[x.Private] = true }) != nil {
			continue // an error: the next round tries again
		}
		for _, name := range hidden {
			if !known[name] {
				t.secrets.DeleteSecret(name)
			}
		}
	}
}
