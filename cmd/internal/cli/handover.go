package cli

import (
	"context"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"dfs/cluster/admin"
	"dfs/net/clock"
	"dfs/net/cluster"
)

const (
	progressLineInterval = 3 * time.Second // time between two lines of WithProgress
	repeatLineInterval   = time.Minute     // if the line has not changed
)

// WithProgress runs work. Meanwhile it regularly prints the result of line, unless that is empty.
func WithProgress(ctx context.Context, w io.Writer, line func(context.Context) string, work func() error) error {
	ctx, cancel := context.WithCancel(ctx)
	var printer sync.WaitGroup
	defer printer.Wait()
	defer cancel()
	printer.Go(func() {
		var lastText string
		var lastPrinted time.Time
		for clock.Sleep(ctx, progressLineInterval) {
			text := line(ctx)
			if text == "" || ctx.Err() != nil || (text == lastText && time.Since(lastPrinted) < repeatLineInterval) {
				continue
			}
			fmt.Fprintln(w, text)
			lastText = text
			lastPrinted = time.Now()
		}
	})
	return work()
}

// LeavingLine says what the removal of a peer waits for, or returns "" if that is unknown.
func LeavingLine(ctx context.Context, client *admin.Client, peer string) string {
	status, err := client.Status(ctx)
	if err != nil {
		return ""
	}

	drain, err := client.DrainPeer(ctx, admin.Drain{Peer: peer, Look: true})
	isOffline := func(p admin.PeerStatus) bool { return p.Name == drain.Peer && (p.Away || p.State == "dead") }
	switch {
	case err != nil:
		return ""
	case drain.State != cluster.Lost.String() && len(drain.SparedTasks) > 0 &&
		!slices.ContainsFunc(status.Peers, isOffline):
		return TaskWaitLine(drain)
	case drain.State != cluster.Lost.String():
		return "waiting for the other peers"
	case drain.Verification != nil && !drain.Verification.Done:
		return drain.Verification.Text()
	case drain.CopyBytes == 0:
		return "everything is copied; waiting for the other peers to take over"
	}

	line := "copying to other peers: " + cluster.FormatBytes(drain.CopyBytes) + " left"
	if s := status.Repair.SecondsLeft; s != nil {
		line += ", " + time.Duration(*s*float64(time.Second)).Round(time.Second).String()
	}
	for _, p := range status.Peers {
		if p.State == "dead" && !p.Optional() {
			line += "; " + p.Name + " cannot be reached"
		}
	}
	return line
}

// TaskWaitLine names the tasks for which a drain or removal waits.
func TaskWaitLine(drain admin.Drain) string {
	return "waiting, because " + admin.StillRunsText(drain.Peer, drain.SparedTasks) + "; dfsctl task cancel ID ends one"
}

// TaskOutputNote says what a removal does to the output of a peer's tasks.
func TaskOutputNote(peer string) string {
	return "the output of tasks that ran on " + peer + " goes with it, unless --log wrote it to the drive"
}

// WarnOfDamage prints a warning if some blocks are known to be bad in all copies. They do not prevent a removal.
func WarnOfDamage(ctx context.Context, w io.Writer, client *admin.Client) {
	if st, err := client.Status(ctx); err == nil && st.Repair.DamagedReplicas+st.Repair.Here.Damaged > 0 {
		fmt.Fprintln(w, "warning: some blocks are bad in all their copies; dfsctl fsck, on a member, lists the files")
	}
}
