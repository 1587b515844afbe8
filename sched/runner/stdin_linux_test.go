package runner

import (
	"strings"
	"testing"
)

func TestOutcomeTellsWhetherEmptyInputWasRead(t *testing.T) {
	if !readSetsAccessTime() {
		t.Skip("needs a kernel that records reads")
	}

	withAndWithoutNamespaces(t, func(t *testing.T, r *Runner) {
		for script, want := range map[string]bool{
			"wc -l":                           true,
			"wc -c":                           true,
			"cat | sort":                      true,
			"cat /dev/stdin":                  true,
			"tail -n 1":                       true,
			"read line; :":                    true,
			"true":                            false,
			"wc -l </dev/null":                false,
			"stat -L /dev/stdin":              false,
			"echo a >&0; [ ! -s /dev/stdin ]": false,
		} {
			got := runJob(t, r, Job{Command: []string{"sh", "-c", script}, WatchStdin: true, Trusted: true})

			if got.ExitCode != 0 || got.ReadStdin == nil || *got.ReadStdin != want {
				t.Errorf("%s: %+v, want ReadStdin %v", script, got, want)
			}
		}
	})
}

// Programs such as ripgrep search their input if it is a file, and else the working directory.
func TestUnwatchedInputIsTheNullDevice(t *testing.T) {
	got := runJob(t, startSandboxRunner(t), Job{Command: []string{"test", "-c", "/dev/stdin"}})

	if got.ExitCode != 0 || got.ReadStdin != nil {
		t.Errorf("%+v, want exit code 0 and no ReadStdin", got)
	}
}

func TestOutcomeTellsWhetherWasmReadEmptyInput(t *testing.T) {
	r := startRunner(t, Options{Warm: -1})
	writer := string(sampleModule)
	reader := strings.NewReplacer(
		"\x02\x46\x02", "\x02\x45\x02", // the size of the imports
		"\x08fd_write", "\x07fd_read",
		"\x41\x01\x41\x00\x41\x01", "\x41\x00\x41\x00\x41\x01", // the descriptor
	).Replace(writer)

	for module, want := range map[string]bool{writer: false, reader: true} {
		got := runJob(t, r, Job{Code: Code{Program: []byte(module)}, WatchStdin: true})

		if got.ExitCode != 7 || got.ReadStdin == nil || *got.ReadStdin != want {
			t.Errorf("%+v, want ReadStdin %v", got, want)
		}
	}
}
