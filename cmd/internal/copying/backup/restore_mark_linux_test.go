package backup

import (
	"os/exec"
	"testing"
)

// A move keeps the times of the files inside a folder. A resumed restore would overwrite them, and remove their links.
func TestRestoreDoesNotResumeOverMovedFolder(t *testing.T) {
	const setupScript = `mkdir -m 700 top top/restored mine; echo >top/restored/file; ln -s target mine/link
		echo >mine/other; echo >$0; until [ clock -nt $0 ]; do touch clock; done; `
	for script, resumes := range map[string]bool{
		"mv top/restored .":              true,
		"mv mine top; mv top/mine .":     true,
		"mv mine top/lost+found-0":       true,
		"mv mine top/lost+found-mine":    false,
		"touch -r $0 top/restored/file":  true,
		"echo >>top/restored/file":       false,
		"mv mine top":                    false,
		"mv mine top; rm top/mine/other": false,
		"mv top/restored top/renamed":    false,
	} {
		t.Chdir(t.TempDir())
		mark := markPath("top", "0123abcd")
		if out, err := exec.Command("bash", "-ec", setupScript+script, mark).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", script, err, out)
		}
		if err := checkPartialRestore(mark, "top",
			map[string]bool{"top/restored/file": true}); (err == nil) != resumes {
			t.Errorf("%s: %v", script, err)
		}
	}
}
