package integration

import (
	"errors"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"dfs/cluster/admin"
	"dfs/integration/harness"
)

// shortCutOffArgs makes the calls of a peer that is shut out fail instead of waiting.
var shortCutOffArgs = []string{"--plane", "off", "--cut-off-after", "3s"}

// removeNow removes a peer that has seen the file "shared", and checks that it has no access. A frozen peer is thawed
// after that. It has missed its removal, and so continues with the connections that it had.
func removeNow(t *testing.T, server, stolen *harness.Peer, isFrozen bool) (output string) {
	t.Helper()
	output = ctlOK(t, server, "peer", "remove", stolen.Name(), "--now")
	stolen.MarkRemoved()
	if slices.ContainsFunc(server.Status().Peers, func(p admin.PeerStatus) bool { return p.Name == stolen.Name() }) {
		t.Error("it is still a member")
	}

	must(t, os.WriteFile(server.Path("new"), []byte("secret"), 0o644))
	if isFrozen {
		stolen.Thaw()
	}
	if text, err := os.ReadFile(stolen.Path("new")); err == nil {
		t.Errorf("it reads a new file: %q", text)
	}
	if err := os.Remove(stolen.Path("shared")); err == nil {
		t.Error("it removes a file")
	}
	if text, err := os.ReadFile(server.Path("shared")); err != nil || string(text) != "for all" {
		t.Errorf("the shared file has %q, %v", text, err)
	}
	return output
}

func shareFileWith(t *testing.T, server, desktop *harness.Peer) {
	t.Helper()
	must(t, os.Chmod(server.Mount, 0o777))
	must(t, os.WriteFile(server.Path("shared"), []byte("for all"), 0o644))
	_, err := os.ReadFile(desktop.Path("shared"))
	must(t, err)
}

// holdUnsentBytes fills the drive, and leaves desktop with accepted bytes that find no room.
func holdUnsentBytes(t *testing.T, server, desktop *harness.Peer) {
	t.Helper()
	fillDrive(t, server)
	if err := writeMapped(t, desktop.Path("unsent"), seededBytes(1, mib)); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("msync on a full drive: %v", err)
	}
}

// The cluster has three servers and two desktops. Firewalls can keep peer 5 from the servers, and then peer 4 relays
// it.
func TestRemoveNowShutsOutAWorkstation(t *testing.T) {
	for _, scenario := range []string{"connected", "relayed", "relayed and frozen"} {
		t.Run(scenario, func(t *testing.T) {
			c := harness.Start(t, 3, harness.Options{
				Net:     true,
				NoTrash: true,
				Args:    append([]string{"--capacity", "24M"}, shortCutOffArgs...),
			})
			server := c.Peer(1)
			c.AddWithFlags("--no-store")
			stolen := c.AddWithFlags("--no-store")
			ctlOK(t, server, "peer", "role", stolen.Name(), "user")

			if strings.Contains(scenario, "relayed") {
				for i := 1; i <= 3; i++ {
					c.Cut(i, 5)
				}
				waitUntil(t, "it is relayed", func() bool {
					direct := slices.DeleteFunc(stolen.Status().Peers, func(p admin.PeerStatus) bool {
						return p.Link == "relayed"
					})
					return len(direct) == 2 // the two desks
				})
			}
			eventually(t, "the desk answers", func() error { _, err := os.ReadDir(stolen.Mount); return err })
			shareFileWith(t, server, stolen)

			isFrozen := strings.Contains(scenario, "frozen")
			if isFrozen {
				stolen.Freeze()
			} else {
				holdUnsentBytes(t, server, stolen)
				out, code := server.Ctl("peer", "remove", stolen.Name(), "--yes", "--force-lost", "--timeout", "4s")
				if code == 0 {
					t.Fatalf("nothing holds up its removal: %s", out)
				}
			}

			var token admin.Token
			server.CtlJSON(&token, "token", "create")
			out := removeNow(t, server, stolen, isFrozen)
			if !strings.Contains(out, "had not sent stay there") || !strings.Contains(out, token.ID) {
				t.Errorf("the output lacks the unsent bytes or the token %s: %s", token.ID, out)
			}
			_, err := os.ReadFile(c.Peer(4).Path("new"))
			must(t, err)
		})
	}
}

func TestRemoveNowShutsOutAVoter(t *testing.T) {
	for _, victimRole := range []string{"leader", "frozen leader", "frozen follower"} {
		t.Run(victimRole, func(t *testing.T) {
			c := harness.Start(t, 3, harness.Options{Args: shortCutOffArgs})
			c.WaitHealthy()
			leader := slices.Index(c.Peers(), c.Leader(t, c.Peer(1)))
			stolen := c.Peers()[leader]
			server := c.Peers()[(leader+1)%3]
			if strings.Contains(victimRole, "follower") {
				stolen = c.Peers()[(leader+2)%3]
			}
			shareFileWith(t, server, stolen)
			harness.Shell(t, stolen.Mount, "seq 300000 >numbers; sync numbers")

			isFrozen := strings.Contains(victimRole, "frozen")
			if isFrozen {
				stolen.Freeze()
			}
			removeNow(t, server, stolen, isFrozen)
			ctlOK(t, server, "wait", "healthy")
			harness.Shell(t, server.Mount, "seq 300000 | cmp - numbers")
		})
	}
}
