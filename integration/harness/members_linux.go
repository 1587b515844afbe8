package harness

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"time"

	"dfs/cluster/admin"
)

// members returns the current members of the cluster, running or not.
func (c *Cluster) members() (members []*Peer) {
	for _, p := range c.peers {
		if !p.removed {
			members = append(members, p)
		}
	}
	return members
}

// Name returns the name with which the peer first started. If it was taken, the cluster has added a suffix.
func (p *Peer) Name() string { return fmt.Sprintf("peer-%d", p.number) }

// Token creates a token for one more peer.
func (p *Peer) Token() string {
	p.cluster.t.Helper()
	tok, err := p.Admin.CreateToken(p.cluster.t.Context(), admin.TokenAsk{Uses: 1, TTL: time.Hour})
	if err != nil {
		p.cluster.t.Fatalf("token: %v", err)
	}
	return tok.Text
}

// Join starts the peer as a new member with an empty data directory, and returns when it serves.
func (p *Peer) Join(token string) {
	p.cluster.t.Helper()
	p.removed = false
	p.startFresh(token)
	p.WaitReady()
}

// JoinAgain starts a member that has ended with `dfsd join`, and does not wait.
func (p *Peer) JoinAgain(token string) {
	p.cluster.t.Helper()
	p.start(token, "join", "-", "--data", p.Data)
}

// Dfsd runs a dfsd command with the peer's data directory, and returns its output and exit code.
func (p *Peer) Dfsd(verb string, args ...string) (string, int) {
	p.cluster.t.Helper()
	cmd := exec.Command(p.program("dfsd"), append([]string{verb, "--data", p.Data}, args...)...)
	out, err := cmd.CombinedOutput()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		p.cluster.t.Fatal(err)
	}
	return string(out), cmd.ProcessState.ExitCode()
}

// Leave ends the peer's membership, and returns when the peer has ended.
func (p *Peer) Leave() {
	p.cluster.t.Helper()
	if out, code := p.Dfsd("leave", "--yes"); code != 0 {
		p.cluster.t.Fatalf("peer %d does not leave: %d %s", p.number, code, out)
	}
	p.removed = true
	if code := p.WaitExitCode(); code != 0 {
		p.cluster.t.Errorf("peer %d left and ended with exit code %d", p.number, code)
	}
}

// MarkRemoved records that the peer is no longer a member.
func (p *Peer) MarkRemoved() { p.removed = true }

// WaitExitCode waits until `dfsd up` has ended by itself, and returns its exit code.
func (p *Peer) WaitExitCode() int {
	p.cluster.t.Helper()
	p.mu.Lock()
	cmd, ended := p.cmd, p.ended
	p.mu.Unlock()
	select {
	case <-ended:
	case <-time.After(exitTimeout):
		p.cluster.t.Fatalf("peer %d does not end", p.number)
	}
	return cmd.ProcessState.ExitCode()
}

// CountInLog counts the occurrences of a text in the peer's log.
func (p *Peer) CountInLog(text string) int {
	log, err := os.ReadFile(p.Log)
	if err != nil {
		p.cluster.t.Fatal(err)
	}
	return strings.Count(string(log), text)
}

// Metric returns the value of one of the peer's metrics. For a name without its labels, that is their sum.
func (p *Peer) Metric(name string) (value float64) {
	p.cluster.t.Helper()
	dial := func(_ context.Context, network, addr string) (c net.Conn, err error) {
		if p.cluster.net == nil {
			return net.Dial(network, addr)
		}
		err = p.cluster.net.namespaces[p.number-1].run(func() (err error) {
			c, err = net.Dial(network, addr)
			return err
		})
		return c, err
	}

	client := http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	resp, err := client.Get("http://" + p.Status().Self.HTTP + "/metrics")
	if err != nil {
		p.cluster.t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		p.cluster.t.Fatal(err)
	}

	found := false
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, name+" ") || strings.HasPrefix(line, name+"{") {
			var sample float64
			fmt.Sscan(line[strings.LastIndex(line, " "):], &sample)
			value += sample
			found = true
		}
	}
	if !found {
		p.cluster.t.Fatalf("peer %d has no metric %s", p.number, name)
	}
	return value
}
