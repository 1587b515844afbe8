package peerconf

import (
	"errors"
	"os"
	"testing"
)

func TestTaskPathsMustNotExposeAnyPeerData(t *testing.T) {
	dir := ResolveMountPoint(t.TempDir())
	defer func(old string) { accountsFile = old }(accountsFile)
	accountsFile = dir + "/passwd"
	if err := errors.Join(
		os.WriteFile(accountsFile, []byte("ann:x:7:7::"+dir+"/home/ann:\napp:x:8:8::"+dir+"/app:\n\n+"), 0o600),
		os.MkdirAll(dir+"/home/ann/.local/share/dfs", 0o700),
		os.Mkdir(dir+"/data", 0o700),
		os.Symlink("../big/journal", dir+"/data/journal"),
	); err != nil {
		t.Fatal(err)
	}

	for path, want := range map[string]bool{
		"/home":                        false,
		"/home/ann/.local":             false,
		"/home/ann/.local/share/dfs/x": false,
		"/big":                         false,
		"/home/ann/.local/lib":         true,
		"/app":                         true,
		"/big/conda":                   true,
	} {
		cfg := Config{Data: dir + "/data", TaskPaths: dir + path}
		if allowed, err := cfg.AllowedTaskPaths(); (err == nil) != want || (len(allowed) > 0) != want {
			t.Errorf("%s: %v, %v", path, allowed, err)
		}
	}
}
