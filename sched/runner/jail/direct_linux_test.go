package jail

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"dfs/net/procstat"
	"dfs/net/testenv"
)

// A machine with both versions of control groups can imitate one that has only either.
func TestDirectProgramThatKillsItsFirstProcessEndsWithEachVersion(t *testing.T) {
	own := ownHierarchy()
	if !own.canLimit() {
		testenv.Lacks(t, testenv.ControlGroups, "none is writable")
	}

	for _, hierarchy := range []cgroupHierarchy{
		{unifiedDir: own.unifiedDir, hasControllers: own.hasControllers},
		{memoryDir: own.memoryDir, pidsDir: own.pidsDir},
	} {
		if hierarchy == (cgroupHierarchy{}) {
			continue
		}
		dir := t.TempDir()
		output, err := os.Create(dir + "/output")
		if err != nil {
			t.Fatal(err)
		}
		defer output.Close()

		spec := Spec{
			Argv: []string{"sh", "-c", `echo $(setsid sh -c 'sleep 600 >&2 & echo $!') $(cat /proc/self/cgroup)
				grep -q dfs-task /proc/$PPID/cgroup && echo inside; kill -KILL $PPID; sleep 600`},
			ProgramEnvironment: ProgramEnvironment{Env: []string{"PATH=" + Path}, Dir: "/"},
			Memory:             64 << 20,
			Processes:          16,
			Bare:               dir,
			Direct:             true,
		}
		spec.OpenFiles = allowedFileLimit(FileLimit{})
		pipes := Pipes{Stdin: output, Stdout: output, Stderr: output}
		sandbox, err := startOnce(hierarchy, "/proc/self/exe", spec, pipes)
		if err != nil {
			t.Fatal(err)
		}
		exit := sandbox.Wait()

		text, _ := os.ReadFile(output.Name())
		daemon := 0
		if _, err := fmt.Sscan(string(text), &daemon); err != nil || strings.Contains(string(text), "inside") ||
			strings.Count(string(text), groupPrefix) != len(sandbox.group.dirs()) {
			t.Fatalf("%+v: got %q and %+v, want only the program in each group", hierarchy, text, exit)
		}
		if status := procstat.ReadStatus(daemon); status.Field("VmSize") != "" {
			t.Errorf("%+v: process %d remains", hierarchy, daemon)
		}
	}
}
