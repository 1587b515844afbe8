package carry

import (
	"errors"
	"os"
	"os/exec"
	"testing"
)

func TestMoveRemovesOnlyUnchangedSources(t *testing.T) {
	root, err := os.OpenRoot(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()

	runShell := func(lines string) {
		t.Helper()
		if out, err := exec.Command("sh", "-exc", `cd "$0"; `+lines, root.Name()).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}

	runShell("mkdir -p a/d; echo 1 >a/d/same; echo 1 >a/edited; ln -s d a/link; chmod 440 a/d/same; touch -d @5 a/d/*")
	if err := Move(t.Context(), root, "a", "refused", func() error { return os.ErrExist }); err != os.ErrExist {
		t.Fatal(err)
	}

	err = Move(t.Context(), root, "a", "staged", func() error {
		runShell("mv staged b; echo 2 >>a/edited; touch a/new")
		return nil
	})
	if _, ok := errors.AsType[MoveRefusedError](err); !ok {
		t.Fatal(err)
	}
	runShell(`test "$(echo a/*)" = "a/edited a/new"; test -L b/link; test $(stat -c %a:%Y:%s b/d/same) = 440:5:2`)
}
