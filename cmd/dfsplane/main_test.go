package main

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/net/fault"
	"dfs/net/localrpc"
	"dfs/sched/runner"
)

func TestMain(m *testing.M) {
	runner.Main() // this program is its workers, too
	os.Exit(m.Run())
}

func TestSidecarServesHealthAndOwnsItsSocket(t *testing.T) {
	data := t.TempDir()
	ctx, stop := context.WithCancel(t.Context())
	runErr := make(chan error, 1)
	go func() { runErr <- run(ctx, sidecarSettings{dataDir: data, listenAddr: "off"}) }()

	client := http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _,
		_ string) (net.Conn, error) {
		for {
			c, err := localrpc.Dial(ctx, data, socketName)
			if err == nil || ctx.Err() != nil {
				return c, err
			}
		}
	}}}

	resp, err := client.Get("http://plane/health")
	if err != nil {
		t.Fatal(err)
	}
	text, _ := io.ReadAll(resp.Body)
	resp.Body.Close()
	if resp.StatusCode != http.StatusOK || !strings.Contains(string(text), `"health":"healthy"`) ||
		!strings.Contains(string(text), `{"runtime":"starlark"}`) {
		t.Errorf("%s %s", resp.Status, text)
	}

	canceledCtx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := run(canceledCtx, sidecarSettings{dataDir: data, listenAddr: "off"}); !errors.Is(err, fault.Busy) {
		t.Errorf("a second one: %v", err)
	}

	stop()
	if err := <-runErr; err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(filepath.Join(data, socketName)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the socket is left: %v", err)
	}
}
