package admin_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/admin/admintest"
	"dfs/net/fault"
)

func TestOpeningPeerReportsItsProgress(t *testing.T) {
	data := t.TempDir()
	s, err := admin.NewServer(admin.Options{Data: data})
	if err != nil {
		t.Fatal(err)
	}

	client := admin.NewClient(data)
	statusErr := make(chan error, 1)
	go func() { _, err := client.Status(t.Context()); statusErr <- err }()
	for _, reason := range []string{"1 %", "2 %"} {
		s.SetOpening(reason)
		if self, err := client.Serving(t.Context()); err != nil || !self.IsOpening() || self.Reason != reason {
			t.Fatalf("%+v, %v", self, err)
		}
	}

	shortCtx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := client.Status(shortCtx); !errors.Is(err, fault.Timeout) {
		t.Errorf("another question does not wait: %v", err)
	}

	runErr := make(chan error)
	go func() { runErr <- s.Run(t.Context(), admintest.New(data, "/mnt/dfs")) }()
	t.Cleanup(func() { <-runErr })
	if err := <-statusErr; err != nil {
		t.Errorf("the waiting question: %v", err)
	}
	if self, err := client.Serving(t.Context()); err != nil || self.IsOpening() {
		t.Errorf("once open: %+v, %v", self, err)
	}
}
