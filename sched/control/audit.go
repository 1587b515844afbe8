package control

import (
	"context"
	"log/slog"
	"time"

	"dfs/cluster/admin"
	"dfs/net/localrpc"
)

// auditLog records the acts that only machines with the role admin may carry out.
type auditLog struct {
	logger   *slog.Logger
	recorder adminActionRecorder // nil: nobody remembers them
}

// adminActionRecorder remembers administrative acts.
type adminActionRecorder interface {
	Record(ctx context.Context, a admin.Act) error
}

var _ adminActionRecorder = (*admin.Client)(nil)

const recordTimeout = 2 * time.Second

// record adds an act to the audit, also a refused one. The act is a command on an object.
func (a *auditLog) record(ctx context.Context, command, object string, result error) {
	if a.recorder == nil {
		return
	}
	who := localrpc.Account(ctx)
	if id := identityOf(ctx); id != nil {
		who = admin.UserName(int(id.UID))
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTimeout)
	defer cancel()
	if err := a.recorder.Record(ctx, admin.Act{
		Who:    who,
		What:   command,
		On:     object,
		Result: admin.ResultOf(result),
	}); err !=
		nil {
		a.logger.Warn("an act is missing in the audit", "what", command, "err", err)
	}
}
