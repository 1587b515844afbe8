package control

import (
	"context"
	"net"
	"slices"

	"dfs/net/fault"
	"dfs/sched/plane"
	"dfs/sched/trust"
)

type trustKey struct{}

// OwnerCaller is Caller for the socket in the data directory. Under `dfsd dev --trust-own-tasks`, the tasks that the
// peer's own user submits there are trusted.
func (s *Service) OwnerCaller(ctx context.Context, conn net.Conn) context.Context {
	return s.withTrust(Caller(ctx, conn), trust.SameUser(conn))
}

func (s *Service) withTrust(ctx context.Context, trusted bool) context.Context {
	var registry *trust.Client
	if trusted {
		registry = s.trust
	}
	return context.WithValue(ctx, trustKey{}, registry)
}

// trustOf returns the place for the marks of a trusted caller, and nil for all other callers.
func trustOf(ctx context.Context) *trust.Client {
	registry, _ := ctx.Value(trustKey{}).(*trust.Client)
	return registry
}

// trustedRuntime adds plane.ForTrusting to a runtime that this peer has only because it trusts the caller, and to that
// of a trusted caller's task outside the sandbox.
func (s *taskSubmitter) trustedRuntime(ctx context.Context, req TaskAsk, runtime string) string {
	if trustOf(ctx) != nil && (req.NoSandbox || s.abilities()&plane.RuntimesOf(runtime+plane.ForTrusting) != 0) {
		return runtime + plane.ForTrusting
	}
	return runtime
}

// proposeAndMark calls propose, and marks the new tasks if their submitter is trusted. submits has the proposed Submit,
// or those of a SubmitAll.
func (s *taskSubmitter) proposeAndMark(ctx context.Context, submits []plane.Submit,
	propose func() (plane.Result, error)) (res plane.Result, err error) {
	registry := trustOf(ctx)
	if registry == nil || (s.abilities()&plane.WholeSandbox != 0 && !slices.ContainsFunc(submits, leavesSandbox)) {
		return propose()
	}

	err = registry.Grant(ctx, func() (marks []trust.Mark, err error) {
		if res, err = propose(); err != nil || res.Outcome == plane.Repeat { // anybody may have used the key
			return nil, err
		}

		firstIDs := res.Tokens
		if len(firstIDs) == 0 {
			firstIDs = []uint64{res.ID}
		}
		for i, op := range submits {
			marks = append(marks, trust.TaskMarks(firstIDs[i], op.Program, op.Tasks...)...)
		}
		return marks, nil
	})
	return res, err
}

func leavesSandbox(op plane.Submit) bool {
	return slices.ContainsFunc(op.Tasks, func(s plane.Spec) bool { return s.NoSandbox })
}

func (a forwardStdinRequest) mark() trust.Mark { return trust.InputMark(a.Task, a.From, a.Data, a.End) }

// checkOrigin refuses the input of others for a trusted task, which may be a shell.
func (f *stdinFeeder) checkOrigin(ctx context.Context, req forwardStdinRequest) error {
	if f.trust == nil {
		return nil
	}
	if isOwnInput, err := f.trust.Has(ctx, req.mark()); isOwnInput || err != nil {
		return err
	}

	r, _, err := f.log.Ask(ctx, plane.AskTaskWithProgram(req.Task), false)
	if err != nil {
		return err
	}

	trusted, err := f.trust.Has(ctx, trust.TaskMarks(req.Task, r.Program, r.Tasks[0].Spec)[0])
	if trusted {
		return fault.New("task feed", fault.Permission, "task %d takes input only from the user of dfsd dev", req.Task)
	}
	return err
}
