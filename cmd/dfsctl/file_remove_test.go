package main

import (
	"errors"
	"io/fs"
	"os"
	"runtime"
	"testing"
)

func TestRemoveFindsTheParentOfALinksTarget(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows resolves .. before links")
	}
	for dir, typed := range map[string]string{"/": "link/../x", "/link": "../x"} {
		p := startFakePeer(t)
		target, other := p.mnt+"/a/x", p.mnt+"/x"
		err := errors.Join(os.MkdirAll(p.mnt+"/a/b", 0o700), os.Symlink("a/b", p.mnt+"/link"),
			os.WriteFile(target, nil, 0o600), os.WriteFile(other, nil, 0o600))
		if err != nil {
			t.Fatal(err)
		}

		t.Chdir(p.mnt + dir)
		_, out, stderr := p.runCtl(t, "file", "remove", "--force", typed)
		_, meantErr := os.Stat(target)
		_, otherErr := os.Stat(other)
		if !errors.Is(meantErr, fs.ErrNotExist) || otherErr != nil {
			t.Errorf("%s in %s must remove only /a/x: %s%s", typed, dir, out, stderr)
		}
	}
}
