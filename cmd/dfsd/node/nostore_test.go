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

func withNoStore(c *Config) { c.NoStore = true }

func (peer *testPeer) mustStatus() admin.Status {
	peer.t.Helper()
	s, err := peer.Status(peer.t.Context())
	if err != nil {
		peer.t.Fatal(err)
	}
	return s
}

func (peer *testPeer) isSoleVoter() bool {
	status := peer.store.Group.Status()
	return status.Leading && !status.Joint && slices.Equal(status.Voters, []cluster.PeerID{peer.id.ID()})
}

// The first peer has the only copy and the only vote when it is told to store nothing.
func TestNoStorePeerGivesUpCopiesAndVote(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		laptop := startPeer(t, filepath.Join(dir, "laptop"), withShortGrace)
		laptop.writeFile("old", testBlocks(7))
		laptop.stop()

		laptop = startPeer(t, laptop.dataDir, withShortGrace, withNoStore)
		if status := laptop.mustStatus().Cluster; status.Health != admin.Degraded ||
			!strings.Contains(status.Reason, "--no-store") {
			t.Errorf("without a peer that stores: %+v", status)
		}
		if _, err := laptop.pool.Write(t.Context(), testBlocks(7), blockstore.ExtentOwner{},
			placement.Layout{}); !errors.Is(err,
			fault.NoSpace) {
			t.Errorf("a write without a peer that stores: %v", err)
		}

		server := startPeer(t, filepath.Join(dir, "server"), laptop.withNewToken(), withShortGrace)
		laptop.waitUntil("it is empty", func() bool { return !laptop.storesFile("/old", testBlocks(7)) })
		server.waitUntil("it has the file and the vote", func() bool {
			return server.storesFile("/old", testBlocks(7)) && server.isSoleVoter() && server.isHealthy()
		})
		if _, err := server.DrainPeer(t.Context(), admin.Drain{Peer: "laptop", Undo: true}); !errors.Is(err,
			fault.Refused) {
			t.Errorf("undrain: %v", err)
		}

		laptop.waitUntil("it knows the server", laptop.isHealthy)
		laptop.writeFile("new", testBlocks(7))
		server.waitUntil("it has the new file", func() bool { return server.storesFile("/new", testBlocks(7)) })
		if laptop.storesFile("/new", testBlocks(7)) {
			t.Error("it got a new copy")
		}

		laptop.stop()
		server.waitUntil("it is declared dead", func() bool { return server.stateOf(laptop) == cluster.Dead })
		server.writeFile("alone", testBlocks(7))
		if status := server.mustStatus().Cluster; status.Health != admin.Healthy || status.Copies != 1 ||
			status.VotersTarget != 1 || strings.Contains(status.NextFailure, " too") {
			t.Errorf("while it is away: %+v", status)
		}

		if layout, err := server.Layout(t.Context(), "/"); err != nil || layout.Copies != 1 {
			t.Errorf("the layout counts it: %+v, %v", layout, err)
		}
		if scrub, err := server.Scrub(t.Context(), admin.ScrubStatus); err != nil || len(scrub.Peers) != 1 {
			t.Errorf("a scrub waits for it: %+v, %v", scrub, err)
		}
		for _, e := range server.events.Since(0).Events {
			if e.Kind == "peer away" && !strings.HasPrefix(e.Text, "server ") { // its start may outlast the grace time
				t.Errorf("%+v", e)
			}
		}

		laptop = startPeer(t, laptop.dataDir, withShortGrace)
		for _, name := range []string{"/old", "/new", "/alone"} {
			laptop.waitUntil("it stores "+name+" again", func() bool { return laptop.storesFile(name, testBlocks(7)) })
		}
		server.waitUntil("it wants two copies",
			func() bool { return server.isHealthy() && server.mustStatus().Cluster.Copies == 2 })
	})
}

// Three admins usually have three votes. With two laptops the server has the only one, so nobody could admit it again.
func TestSoleVoterReplacesItsDamagedLog(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		server := startPeer(t, filepath.Join(dir, "server"))
		for _, name := range []string{"a", "b"} {
			startPeer(t, filepath.Join(dir, name), server.withNewToken(), withNoStore).stop()
		}
		server.writeFile("f", testBlocks(1))

		server.stop()
		flipBit(t, server.dataDir, "log/*.log")
		if !startPeer(t, server.dataDir).storesFile("/f", testBlocks(1)) {
			t.Error("the file is lost")
		}
	})
}
