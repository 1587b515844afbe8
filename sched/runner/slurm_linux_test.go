package runner

import (
	"os"
	"testing"
)

// The test binary lies in a directory that other users cannot enter.
func TestSrunWorksForEveryUserAndCannotBeChanged(t *testing.T) {
	const script = `srun -l echo ran; chmod --reference=/task-bin/.dfs /task-bin/.dfs 2>/dev/null && echo changed; true`
	withAndWithoutNamespaces(t, func(t *testing.T, r *Runner) {
		users := []*Identity{nil}
		if r.WholeSandbox() && os.Getuid() == 0 {
			users = append(users, &Identity{UID: 54321, GID: 54321})
		}

		for _, user := range users {
			got, outcome := runForOutput(t, r, Job{
				Command:            []string{"sh", "-c", script},
				Slurm:              true,
				Trusted:            true,
				ProgramEnvironment: ProgramEnvironment{As: user},
			})
			if got != "0: ran\n" {
				t.Errorf("user %v: got %q, want only the step's line; %+v", user, got, outcome)
			}
		}
	})
}
