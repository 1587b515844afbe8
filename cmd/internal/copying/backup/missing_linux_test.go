package backup

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"dfs/cluster/admin"
)

func TestMissingFilesKeepTheirNamesAndRightsAcrossBatches(t *testing.T) {
	top := t.TempDir()
	access := admin.BackupAccess{Password: []byte("x")}
	restic, err := newRestic(Repository(filepath.Join(top, "repository")), access, t.TempDir(), false, func(string) {})
	if _, setfaclErr := exec.LookPath("setfacl"); err != nil || setfaclErr != nil {
		t.Skip("restic or setfacl is missing: install restic and acl")
	}

	runShell := func(script string) {
		t.Helper()
		cmd := exec.Command("bash", "-ec", `odd=('*' 'a[1]' 'b\c' '?' $'d\351' $'e,\n"f '); dir=$'caf\351'; `+script)
		cmd.Dir = top
		cmd.Env = append(os.Environ(), restic.env...)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", script, err, out)
		}
	}

	runShell(`mkdir -p d/$dir; cd d/$dir; touch "${odd[@]}" a1 x dx; setfacl -dm u:1500:rwx .; chmod 550 .
		getfacl . "${odd[@]}" >../../rights; (cd ..; restic init; restic backup .); chmod 750 .; rm "${odd[@]}"`)
	missing, err := restic.findMissing(t.Context(), "latest", filepath.Join(top, "d"), unreadableDriveFiles{})
	if err != nil || missing.Files != 6 {
		t.Fatalf("%+v, %v", missing, err)
	}

	target := filepath.Join(top, "new")
	batches := 0
	err = restoreInBatches(target, missing.paths, 70, func(flags ...string) error {
		batches++
		_, err := restic.call(t.Context(), nil, nil, append([]string{"restore", "latest", "-t", target}, flags...)...)
		return err
	})
	if err != nil || batches < 2 {
		t.Fatalf("%d batches, %v", batches, err)
	}

	runShell(`cd new/$dir; getfacl . "${odd[@]}" | diff - ../../rights; chmod 750 .; rm "${odd[@]}"; rmdir "$PWD"`)
}

// A file with lost bytes still has the size and the times that the backup knows.
func TestUnreadableFilesCountAsMissing(t *testing.T) {
	t.Chdir(t.TempDir())
	diff := backupToDriveDiff{damage: unreadableDriveFiles{
		paths:  map[string]bool{"/lost": true, "/linked": true},
		inodes: map[uint64]bool{},
	}}
	err := errors.Join(os.WriteFile("sound", nil, 0o600), os.WriteFile("lost", nil, 0o600),
		os.WriteFile("linked", nil, 0o600), os.Link("linked", "second"), diff.enterFolder("/", "."))
	if err != nil {
		t.Fatal(err)
	}

	for _, name := range []string{"linked", "lost", "second", "sound"} {
		info, err := os.Lstat(name)
		if err != nil {
			t.Fatal(err)
		}
		if name == "linked" {
			diff.damage.inodes[linkedInode(info)] = true
		}
		if err := diff.visit(resticEntry{Type: "file", Path: "/" + name, Mtime: info.ModTime()}); err != nil {
			t.Fatal(err)
		}
	}

	if want := []string{"/linked", "/lost", "/second"}; !slices.Equal(diff.paths, want) {
		t.Errorf("%q are missing, want %q", diff.paths, want)
	}
}
