package main

import (
	"archive/tar"
	"compress/gzip"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/synccmd"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/copying/syncer"
	"dfs/fs/synced"
)

func readArchive(t *testing.T, name string) map[string]string {
	t.Helper()
	f, err := os.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	unzipped, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}

	files := map[string]string{}
	for archive := tar.NewReader(unzipped); ; {
		header, err := archive.Next()
		if err == io.EOF {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(archive)
		if err != nil {
			t.Fatal(err)
		}
		files[header.Name] = string(text)
	}
	return files
}

// A support archive has the status and the events. It never replaces a file.
func TestBundleHasStatusAndEventsAndNeverOverwrites(t *testing.T) {
	p := startFakePeer(t)
	name := filepath.Join(t.TempDir(), "help.tar.gz")
	if code, out, stderr := p.runCtl(t, "bundle", name, "--data", p.data); code != 0 || out != name+"\n" {
		t.Fatalf("%d %q %q", code, out, stderr)
	}

	files := readArchive(t, name)
	for name, want := range map[string]string{
		"dfs/status.json":    "amber-otter",
		"dfs/events.json":    `"schema":1`,
		"dfs/goroutines.txt": "goroutine profile",
		"dfs/version.txt":    "dfsctl",
	} {
		if !strings.Contains(files[name], want) {
			t.Errorf("%s lacks %s: %.300s", name, want, files[name])
		}
	}

	if code, _, _ := p.runCtl(t, "bundle", name, "--data", p.data); code != cli.Conflict {
		t.Errorf("over a file: exit code %d", code)
	}
}

// Help is needed most when the daemon does not start.
func TestBundleWorksWithoutDaemon(t *testing.T) {
	p := startFakePeer(t)
	data := t.TempDir()
	name := filepath.Join(t.TempDir(), "help.tar.gz")
	if code, _, stderr := p.runCtl(t, "bundle", name, "--data", data); code == 0 ||
		!strings.Contains(stderr, "dfsd join") {
		t.Errorf("a directory without a peer: %d %q", code, stderr)
	}

	if err := os.Mkdir(filepath.Join(data, "identity"), 0o700); err != nil {
		t.Fatal(err)
	}
	if code, _, stderr := p.runCtl(t, "bundle", name, "--data", data); code != 0 ||
		!strings.Contains(stderr, "not answer") {
		t.Fatalf("%d %q", code, stderr)
	}
	if found := readArchive(t, name); found["dfs/status.txt"] == "" || found["dfs/version.txt"] == "" {
		t.Errorf("%q", found)
	}
}

func TestBundleMetricsOmitQueueNames(t *testing.T) {
	got := withoutQueueNames([]byte("a 1\ndfs_queue_ready_messages{queue=\"secret\"} 3\nb 2\n"))
	if string(got) != "a 1\nb 2\n" {
		t.Errorf("%q", got)
	}
}

func TestTopPrintsStatusAsTextAndJSON(t *testing.T) {
	p := startFakePeer(t)
	code, out, stderr := p.runCtl(t, "top", "--data", p.data)
	if code != 0 || !strings.HasPrefix(out, "amber-otter is healthy\ntasks: unknown (") ||
		!strings.Contains(out, "host-a") {
		t.Errorf("%d %q %q", code, out, stderr)
	}

	code, out, _ = p.runCtl(t, "top", "--data", p.data, "--json")
	var doc topReport
	if err := json.Unmarshal([]byte(out), &doc); err != nil || code != 0 || len(doc.Status.Peers) == 0 {
		t.Errorf("%d %v %s", code, err, out)
	}
}

func TestBundleNamesNoFiles(t *testing.T) {
	paths := []admin.Path{"/diary"}
	details := map[string]string{
		"file":     "/diary",
		"files":    "/diary",
		"names":    "/diary",
		"original": "/diary",
		"extent":   "c0ffee",
	}
	folder := syncer.FolderStatus{
		FolderConfig: syncer.FolderConfig{Local: "/diary", Drive: "/diary"},
		PairReport: synced.PairReport{
			State:  synced.Waiting,
			Reason: "diary",
			Stuck:  []synced.StuckPath{{Path: "diary"}},
		},
	}

	for want, doc := range map[string]any{
		"waiting": synccmd.SyncedFoldersStatus{Folders: []syncer.FolderStatus{folder}, Problem: "/diary"},
		`"count":7`: admin.Status{
			StuckFiles:  paths,
			LaggingFile: paths[0],
			Shortened:   admin.Shortened{Count: 7, Files: paths},
			HiddenFiles: []string{string(paths[0])},
		},
		`"count":9`: admin.Status{FailedSaves: admin.FailedSaves{
			Count:  9,
			Files:  []admin.FailedSave{{Path: "/diary"}},
			Folder: admin.FailedSavesFolder{Path: "/diary"},
		}},
		`"count":6`: admin.Status{OpenDeleted: admin.OpenDeletedFiles{
			Count: 6,
			Files: []admin.OpenDeletedFile{{Path: "/diary"}},
		}},
		`"count":8`: admin.Status{Snapshots: admin.SnapshotStatus{Count: 8, Excluded: paths}},
		"schema":    admin.Status{Restores: []admin.UnfinishedRestore{{Path: "/diary"}}},
		"c0ffee":    admin.Events{Events: []admin.Event{{}, {With: details}}},
	} {
		got := string(withoutPaths(appendError(json.Marshal(doc))))
		if strings.Contains(got, "diary") || !strings.Contains(got, want) {
			t.Error(got)
		}
	}
}
