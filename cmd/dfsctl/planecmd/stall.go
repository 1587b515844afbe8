package planecmd

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/fault"
	"dfs/sched/assign"
	"dfs/sched/control"
)

// stallProbe finds out whether a command waits for a peer that has stopped.
type stallProbe struct {
	dataDir   string
	client    *control.Client
	taskIDs   func() []string // of the awaited tasks
	explained atomic.Bool     // explainWait has said that the task's peer is away
}

type stallProbeContextKey struct{}

// reportStall prints one note if c waits for a stopped peer before stop is called. That may be its own peer, or the
// only one that can run the first of its tasks. Calls within that time do nothing.
func reportStall(c *cobra.Command, taskIDs func() []string) (stop func()) {
	ctx := c.Context()
	dataDir, err := peerconf.ChosenData(c)
	if err != nil || stallProbeOf(c) != nil { // the command's own request reports the error
		return func() {}
	}

	probe := &stallProbe{dataDir: dataDir, client: control.NewClient(dataDir), taskIDs: taskIDs}
	c.SetContext(context.WithValue(ctx, stallProbeContextKey{}, probe))
	stopProbing := cli.ReportStall(ctx, c.ErrOrStderr(), probe.describeStall)
	return func() {
		stopProbing()
		c.SetContext(ctx)
	}
}

func stallProbeOf(c *cobra.Command) *stallProbe {
	probe, _ := c.Context().Value(stallProbeContextKey{}).(*stallProbe)
	return probe
}

// taskList returns an argument for reportStall.
func taskList(ids ...string) func() []string { return func() []string { return ids } }

// describeStall returns the note, or "" if no peer is missed.
func (p *stallProbe) describeStall(ctx context.Context) string {
	// The sidecar refuses this verb without waking its daemon. A refusal is an answer, too.
	if isUnanswered(p.client.Ask(ctx, "ping", struct{}{}, nil)) {
		return cli.StoppedPeerNote(p.dataDir)
	}

	ids := p.taskIDs()
	if len(ids) == 0 {
		return ""
	}

	var task control.TaskInfo
	err := p.client.Ask(ctx, "task/info", control.TaskName{ID: ids[0]}, &task)
	if isUnanswered(err) {
		return "the cluster does not answer; waiting for it (dfsctl status says why)"
	}
	if awaitsAbsentPeer(task) && !p.explained.Load() {
		return "task " + task.ID + " waits for " + strings.Join(task.Reasons, "; ")
	}
	return ""
}

func isUnanswered(err error) bool {
	return slices.Contains([]fault.Kind{fault.Unreachable, fault.Timeout, fault.CutOff}, fault.KindOf(err))
}

// awaitsAbsentPeer reports whether a task waits only because its peers are away.
func awaitsAbsentPeer(task control.TaskInfo) bool {
	isOtherReason := func(reason string) bool { return !strings.HasSuffix(reason, assign.Unavailable) }
	return task.State == "pending" && len(task.Reasons) > 0 && !slices.ContainsFunc(task.Reasons, isOtherReason)
}
