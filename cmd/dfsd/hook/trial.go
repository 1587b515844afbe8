package hook

import (
	"context"
	"strings"
	"time"

	"dfs/cluster/admin"
	"dfs/net/fault"
)

// SendTest answers `dfsctl events test`. dfsctl does not call the hook itself, because a service has other variables
// and rights than a shell.
func (n *AlertNotifier) SendTest(ctx context.Context, severity string) (admin.Event, error) {
	if n.target == "" {
		return admin.Event{}, fault.New("hook", fault.NotExist, "this peer has none")
	}
	e := admin.Event{
		Time:     time.Now().UTC(),
		Kind:     "test",
		Severity: severity,
		Peer:     n.peerName(),
		Text:     "this is a test of the alert",
	}
	return e, n.callWithOutput(ctx, e)
}

// callWithOutput calls the hook once. Its error includes the last output of a command.
func (n *AlertNotifier) callWithOutput(ctx context.Context, e admin.Event) error {
	var out outputTail
	err := n.callHook(ctx, e, &out)
	if err == nil {
		return nil
	}
	why := strings.TrimSuffix(err.Error()+": "+strings.Join(strings.Fields(string(out)), " "), ": ")
	return fault.Advise(fault.New("hook", fault.Other, "%s", admin.Printable(why)), "dfsd config set on-event COMMAND")
}

// outputTail keeps the end of a command's output.
type outputTail []byte

func (o *outputTail) Write(p []byte) (int, error) {
	const tailMax = 500
	all := append(*o, p...)
	*o = all[max(0, len(all)-tailMax):]
	return len(p), nil
}
