package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestDoctorFindsAShareWithoutItsModule(t *testing.T) {
	testparm, err := exec.LookPath("testparm")
	if err != nil {
		t.Skip("testparm is missing: apt-get install samba")
	}
	dir := t.TempDir()
	t.Setenv("PATH", dir)

	writeFile := func(name, text string) {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text+"\n"), 0o755); err != nil {
			t.Fatal(err)
		}
	}

	expectFinding := func(ok bool, text string) {
		t.Helper()
		results := checkSamba()
		if len(results) != 1 || results[0].OK != ok || !strings.Contains(results[0].Note+results[0].Fix, text) {
			t.Errorf("%+v, want %v and %q", results, ok, text)
		}
	}

	writeFile("smbd", "#!/bin/sh\necho '   MODULESDIR: "+dir+"'")
	writeFile("testparm", "#!/bin/sh\nexec "+testparm+` "$@" `+dir+"/smb.conf")
	writeFile("smb.conf", "[dfs]\npath = /\n; vfs objects = glusterfs_fuse")
	expectFinding(true, "samba-vfs-modules-extra")

	writeFile("smb.conf", "[dfs]\npath = /\nVFS Object=fruit glusterfs_fuse")
	expectFinding(false, "samba-vfs-modules-extra")
	writeFile("vfs/glusterfs_fuse.so", "")
	expectFinding(true, "is installed")
}
