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

	write := func(name, text string) {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text+"\n"), 0o755); err != nil {
			t.Fatal(err)
		}
	}

	expect := func(ok bool, text string) {
		t.Helper()
		found := checkSamba()
		if len(found) != 1 || found[0].OK != ok || !strings.Contains(found[0].Note+found[0].Fix, text) {
			t.Errorf("%+v, want %v and %q", found, ok, text)
		}
	}

	write("smbd", "#!/bin/sh\necho '   MODULESDIR: "+dir+"'")
	write("testparm", "#!/bin/sh\nexec "+testparm+` "$@" `+dir+"/smb.conf")
	write("smb.conf", "[dfs]\npath = /\n; vfs objects = glusterfs_fuse")
	expect(true, "samba-vfs-modules-extra")

	write("smb.conf", "[dfs]\npath = /\nVFS Object=fruit glusterfs_fuse")
	expect(false, "samba-vfs-modules-extra")
	write("vfs/glusterfs_fuse.so", "")
	expect(true, "is installed")
}
