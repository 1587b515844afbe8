package main

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// runPythonClient runs a line with dfs.py for the peer in data, and returns all that it prints.
func runPythonClient(t *testing.T, data, plane, line string) string {
	t.Helper()
	python, err := exec.LookPath("python3")
	if err != nil {
		t.Skip("no python3")
	}
	cmd := exec.Command(python, "-c", "import dfs\ntry: "+line+"\nexcept (OSError, dfs.Error) as error: print(error)")
	cmd.Env = append(os.Environ(), "PYTHONPATH=../../sched/client", "PYTHONDONTWRITEBYTECODE=1", "DFS_DATA="+data,
		"DFS_PLANE="+plane)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v", out, err)
	}
	return string(out)
}

func TestPythonClientFindsOnlyARunningPeer(t *testing.T) {
	data := t.TempDir()
	addressFile := filepath.Join(data, addressName)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	runErr := make(chan error, 1)
	go func() { runErr <- run(ctx, sidecarSettings{dataDir: data, listenAddr: "127.0.0.1:0"}) }()

	address, err := os.ReadFile(addressFile)
	for err != nil {
		select {
		case err := <-runErr:
			t.Fatal(err)
		case <-time.After(10 * time.Millisecond):
		}
		address, err = os.ReadFile(addressFile)
	}

	// Only a client with the token learns the types.
	if got := runPythonClient(t, data, "", `dfs.Client().ask("NOTHING")`); !strings.Contains(got, "PUT_FILE") {
		t.Errorf("a running peer: %s", got)
	}
	const findAddress = "print(dfs.find_address())"
	if got := runPythonClient(t, data, "127.0.0.1:1", findAddress); got != "127.0.0.1:1\n" {
		t.Errorf("with DFS_PLANE: %s", got)
	}

	stop()
	if err := <-runErr; err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(addressFile); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the address is left: %v", err)
	}

	if err := os.WriteFile(addressFile, address, 0o600); err != nil {
		t.Fatal(err)
	}
	for peer, dir := range map[string]string{"killed": data, "missing": t.TempDir()} {
		if got := runPythonClient(t, dir, "", findAddress); !strings.Contains(got, "no running peer") {
			t.Errorf("a %s peer: %s", peer, got)
		}
	}
}
