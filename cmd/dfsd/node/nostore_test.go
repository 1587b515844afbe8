package node

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/cluster/admin"
	"dfs/net/cluster"
	"dfs/net/fault"
)

func noStore(c *Config) { c.NoStore = true }

func (l *live) status() admin.Status {
	l.t.Helper()
	s, err := l.Status(l.t.Context())
	if err != nil {
		l.t.Fatal(err)
	}
	return s
}

func (l *live) votesAlone() bool {
	st := l.store.Group.Status()
	return st.Leading && !st.Joint && slices.Equal(st.Voters, []cluster.PeerID{l.id.ID()})
}

// The first peer has the only copy and the only vote when it is told to store nothing.
func TestAPeerThatStoresNothing(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		laptop := up(t, filepath.Join(dir, "laptop"), impatient)
		laptop.write("old", content(7))
		laptop.stop()

		laptop = up(t, laptop.data, impatient, noStore)
		if s := laptop.status().Cluster; s.Health != admin.Degraded || !strings.Contains(s.Reason, "--no-store") {
			t.Errorf("without a peer that stores: %+v", s)
		}
		if _, err := laptop.pool.Write(t.Context(), content(7), blockstore.ExtentOwner{},
			placement.Layout{}); !errors.Is(err,
			fault.NoSpace) {
			t.Errorf("a write without a peer that stores: %v", err)
		}

		server := up(t, filepath.Join(dir, "server"), laptop.token(), impatient)
		laptop.until("it is empty", func() bool { return !laptop.holds("/old", content(7)) })
		server.until("it has the file and the vote", func() bool {
			return server.holds("/old", content(7)) && server.votesAlone() && server.healthy()
		})
		if _, err := server.DrainPeer(t.Context(), admin.Drain{Peer: "laptop", Undo: true}); !errors.Is(err,
			fault.Refused) {
			t.Errorf("undrain: %v", err)
		}

		laptop.until("it knows the server", laptop.healthy)
		laptop.write("new", content(7))
		server.until("it has the new file", func() bool { return server.holds("/new", content(7)) })
		if laptop.holds("/new", content(7)) {
			t.Error("it got a new copy")
		}

		laptop.stop()
		server.until("it is declared dead", func() bool { return server.stateOf(laptop) == cluster.Dead })
		server.write("alone", content(7))
		if s := server.status().Cluster; s.Health != admin.Healthy || s.Copies != 1 || s.VotersTarget != 1 ||
			strings.Contains(s.NextFailure, " too") {
			t.Errorf("while it is away: %+v", s)
		}

		if l, err := server.Layout(t.Context(), "/"); err != nil || l.Copies != 1 {
			t.Errorf("the layout counts it: %+v, %v", l, err)
		}
		if scrub, err := server.Scrub(t.Context(), admin.ScrubStatus); err != nil || len(scrub.Peers) != 1 {
			t.Errorf("a scrub waits for it: %+v, %v", scrub, err)
		}
		for _, e := range server.events.Since(0).Events {
			if e.Kind == "peer away" && !strings.HasPrefix(e.Text, "server ") { // its start may outlast the grace time
				t.Errorf("%+v", e)
			}
		}

		laptop = up(t, laptop.data, impatient)
		for _, name := range []string{"/old", "/new", "/alone"} {
			laptop.until("it stores "+name+" again", func() bool { return laptop.holds(name, content(7)) })
		}
		server.until("it wants two copies",
			func() bool { return server.healthy() && server.status().Cluster.Copies == 2 })
	})
}

// Three admins usually have three votes. With two laptops the server has the only one, so nobody could admit it again.
func TestAServerWithTwoLaptopsReplacesItsDamagedLog(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		server := up(t, filepath.Join(dir, "server"))
		for _, name := range []string{"a", "b"} {
			up(t, filepath.Join(dir, name), server.token(), noStore).stop()
		}
		server.write("f", content(1))

		server.stop()
		flip(t, server.data, "log/*.log")
		if !up(t, server.data).holds("/f", content(1)) {
			t.Error("the file is lost")
		}
	})
}
