package runner

import (
	"errors"
	"os"
	"testing"

	"dfs/net/testenv"
)

// The user has no account here, and has mounted the drive below one of this peer's further paths.
func TestTaskOfUnknownUserGetsAccountAndDrive(t *testing.T) {
	testenv.Need(t, testenv.OtherUsers)
	drive := t.TempDir()
	if err := errors.Join(os.Chmod(drive, 0o755), os.Mkdir(drive+"/photos", 0o755)); err != nil {
		t.Fatal(err)
	}
	r := startSandboxRunner(t)
	r.opts.Further = func() map[string]string { return map[string]string{"/srv": "/usr", "/srv/d": "/usr"} }

	var output syncBuffer
	outcome := runJob(t, r, Job{
		Stdout:  &output,
		Stderr:  &output,
		Command: []string{"sh", "-c", "id -un; id -un 0; ls -d /srv/d/bin /srv/dfs/*"},
		ProgramEnvironment: ProgramEnvironment{
			As:    &Identity{UID: 54321, GID: 54321},
			Binds: []Bind{{Host: drive, Inside: "/srv/dfs"}},
		},
	})

	if output.String() != "user54321\nroot\n/srv/d/bin\n/srv/dfs/photos\n" {
		t.Errorf("%+v\n%s", outcome, output.String())
	}
}
