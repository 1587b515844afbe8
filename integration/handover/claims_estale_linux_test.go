package handover

import (
	"fmt"
	"slices"
	"testing"

	"dfs/net/testenv"
)

// These calls pass an ESTALE from their look-up on to the program. The kernel still knows the open directory.
func TestCreatingTheNewNameOfAnOpenDirectoryFailsWithEEXIST(t *testing.T) {
	testenv.NeedAll(t, "it builds the programs, and starts a cluster")
	cluster := startWithoutPtrace(t, 2)
	c := newClaimers(t, cluster.Peer(1).Mount, cluster.Peer(2).Mount)
	renamer, user := c.workers[0], c.workers[1]

	for _, kind := range jobKinds {
		// The error remains if the mount had no lease during the rename, as happens on an overloaded machine.
		var results []string
		for i := 0; i < 5 && !slices.Contains(results, "EEXIST"); i++ {
			name := fmt.Sprint(kind, i)
			renamer.Must(t, fmt.Sprintf(`os.mkdir(%q)`, name))
			user.Must(t, fmt.Sprintf(`os.open(%q, os.O_RDONLY)`, name))

			renamer.Must(t, fmt.Sprintf(`os.rename(%q, "%[1]s-new")`, name))
			result, err := user.Run(fmt.Sprintf(`attempt(CREATE[%q], "%s-new")`, kind, name))
			if err != nil {
				t.Fatal(err)
			}
			results = append(results, result)
		}

		if !slices.Contains(results, "EEXIST") {
			t.Errorf("creating a %s: got %v, want EEXIST", kind, results)
		}
	}
}
