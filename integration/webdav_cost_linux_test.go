package integration

import (
	"fmt"
	"os"
	"testing"

	"dfs/integration/harness"
)

func TestWebDAVOpensNoFoldersOnTheWay(t *testing.T) {
	harness.Parallel(t)
	const files = 20
	p := harness.Start(t, 1, harness.Options{}).Peer(1)
	must(t, os.MkdirAll(p.Path("a", "b", "c"), 0o755))
	server := startWebDAV(t, p.Mount, t.TempDir())
	opendirs := func() float64 { return p.Metric(`dfs_mount_request_seconds_count{request="opendir"}`) }
	server.wantStatus(201, "PUT", "a/b/c/first", []byte("text"))

	atStart := opendirs()
	for i := range files {
		server.wantStatus(201, "PUT", fmt.Sprint("a/b/c/", i), []byte("text"))
	}
	afterUploads := opendirs()
	server.wantStatus(200, "GET", ".dfs-page/zip/a/b/c", nil)

	// An upload opens the served directory, and the folder that it syncs.
	if got := afterUploads - atStart; got >= 3*files {
		t.Errorf("%d uploads have opened %.0f folders, want two each", files, got)
	}
	if got := opendirs() - afterUploads; got >= files {
		t.Errorf("a zip of %d files has opened %.0f folders, want none for a file", files, got)
	}
}
