package main

import (
	"context"
	"log/slog"
	"slices"
	"testing"

	"dfs/cluster/admin"
	"dfs/cluster/admin/admintest"
)

func TestDoctorNamesAWrongClock(t *testing.T) {
	data := t.TempDir()
	peer := admintest.New(data, "/dfs")
	server, err := admin.NewServer(admin.Options{Data: data, HTTP: "off", Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- server.Run(ctx, peer) }()
	defer func() {
		cancel()
		<-ended
	}()

	for _, problem := range []string{"", "the clock of desk is 2h0m0s behind that of server"} {
		peer.Change(func(s *admin.Status) { s.Cluster.ClockProblem = problem })
		found := examineRunningPeer(t.Context(), data)
		i := slices.IndexFunc(found, func(f doctorCheckResult) bool { return f.Name == "time" })
		if i < 0 || found[i].OK != (problem == "") || found[i].Problem != problem {
			t.Errorf("%q: %+v", problem, found)
		}
	}
}
