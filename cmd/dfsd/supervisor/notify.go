package supervisor

import (
	"cmp"
	"context"
	"os"
	"strings"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/upsocket"
	"dfs/cmd/internal/host/systemd"
)

const (
	defaultStartTimeout = 15 * time.Second // the meaning of --cut-off-after 0
	bootTimeout         = 30 * time.Second // the longest that the boot, and so every login, waits for this peer
	statusInterval      = 2 * time.Second  // interval at which the status text is renewed
)

// notifySocket is the socket on which a service manager such as systemd receives messages from this process
// (sd_notify(3)); "": there is none.
type notifySocket string

// takeNotifySocket returns the socket of the service manager of this process. Child processes do not inherit it.
func takeNotifySocket() notifySocket {
	socket := notifySocket(os.Getenv("NOTIFY_SOCKET"))
	os.Unsetenv("NOTIFY_SOCKET")
	return socket
}

func (s notifySocket) notify(state string) { systemd.Notify(string(s), state) }

// LimitBootWait reports the start as complete after bootTimeout, whatever it waits for: a disk, a key, or the majority.
func LimitBootWait() (stop func() bool) {
	socket := notifySocket(os.Getenv("NOTIFY_SOCKET"))
	return time.AfterFunc(bootTimeout, func() { socket.notify("READY=1") }).Stop
}

// reportStatus keeps the unit's status text up to date until ctx ends. It reports the start as complete when served is
// closed, or at the latest after timeout. The machine's boot waits for that, and must end without a majority too.
func (s notifySocket) reportStatus(
	ctx context.Context, client *admin.Client, served <-chan struct{}, timeout time.Duration,
) {
	if s == "" {
		return
	}
	// even if the daemon hangs
	readyTimer := time.AfterFunc(cmp.Or(timeout, defaultStartTimeout), func() { s.notify("READY=1") })
	defer readyTimer.Stop()
	tick := time.NewTicker(statusInterval)
	defer tick.Stop()

	lastStatus := "starting"
	answered := false
	s.notify("STATUS=" + lastStatus)
	defer s.notify("STATUS=") // systemd would keep showing the last text

	for {
		ready := false
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-served:
			served = nil
			ready = true
		}

		statusCtx, cancel := context.WithTimeout(ctx, upsocket.RequestTimeout)
		self, err := client.Serving(statusCtx)
		cancel()
		text := lastStatus
		if err == nil {
			text = StatusText(self)
			answered = true
		} else if answered {
			text = "the daemon does not answer"
		}

		if text != lastStatus && ctx.Err() == nil {
			s.notify("STATUS=" + text)
			lastStatus = text
		}
		if ready && readyTimer.Stop() {
			s.notify("READY=1")
		}
	}
}

// StatusText says in one line whether the peer serves, or why not.
func StatusText(self admin.SelfStatus) string {
	text := "serving"
	notReadyPrefix := "not serving: "
	if self.ReadsLastState {
		notReadyPrefix = "read-only: "
	}
	switch {
	case !self.Ready && self.Next != "":
		text = notReadyPrefix + self.Reason + "; next: " + self.Next
	case !self.Ready:
		text = notReadyPrefix + self.Reason
	case self.Mount != "":
		text += " " + self.Mount
	}
	return strings.ReplaceAll(text, "\n", " ") // another line would be another message
}
