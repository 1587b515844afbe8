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
	runErr := make(chan error, 1)
	go func() { runErr <- server.Run(ctx, peer) }()
	defer func() {
		cancel()
		<-runErr
	}()

	for _, problem := range []string{"", "the clock of desk is 2h0m0s behind that of server"} {
		peer.ChangeStatus(func(s *admin.Status) { s.Cluster.ClockProblem = problem })
		results := examineRunningPeer(t.Context(), data)
		i := slices.IndexFunc(results, func(f doctorCheckResult) bool { return f.Name == "time" })
		if i < 0 || results[i].OK != (problem == "") || results[i].Problem != problem {
			t.Errorf("%q: %+v", problem, results)
		}
	}
}
