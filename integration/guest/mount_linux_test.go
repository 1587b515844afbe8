package guest

import (
	"os"
	"strings"
	"testing"
	"time"

	"dfs/integration/harness"
)

// givePrograms provides the programs and the tests of the package integration. It adds the files that the variable
// GIVE names.
func givePrograms(t *testing.T, dir string) {
	harness.Shell(t, ".", `mkdir "$0/programs" && cp "$1" "$2" "$3" "$0/programs"
		CGO_ENABLED=0 go test -c -trimpath -vet=off -o "$0" dfs/integration && cp -r ../testdata $GIVE "$0"`,
		dir, harness.Program("dfsd"), harness.Program("dfsplane"), harness.Program("dfsctl"))
}

// The tests of the package integration that depend most on the kernel pass on Debian's kernels.
//
// With the variable COMMAND, the guest runs those lines of shell instead.
func TestMount(t *testing.T) {
	eachKernel(t, func(t *testing.T, k Kernel) {
		machine := lazily(t, k, givePrograms)
		run := func(name, lines string) {
			t.Run(name, func(t *testing.T) {
				r := machine(t).Run(t, 10*time.Minute, "cd /given; PATH=$PATH:$DFS_PROGRAMS\n"+lines)
				if t.Log(r.Output); r.Code != 0 || strings.Contains(r.Output, "no tests to run") {
					t.Errorf("exit code %d", r.Code)
				}
			})
		}
		if lines := os.Getenv("COMMAND"); lines != "" {
			run("command", lines)
			return
		}
		const test = "./integration.test -test.v -test.short -test.run "
		run("freshness", test+"'^TestFreshness$/this_kernel'")
		run("one directory", test+"'^TestTwoMountsChangeOneDirectory$/this_kernel'")
		run("short names", test+"'^TestNamesStayShortOnOldKernels$'")
		run("locks", test+"'^TestLocksAcrossMounts$/(counter|size|deadlock|listed|killed)'")
		run("overlay", test+"'^TestDriveUnderAnOverlay$'")
		run("inotify", test+"'^TestEveryKindOfEventArrives$'")
		run("thumbnails", thumbnailsOfServices())
		for _, name := range []string{
			"ProgramsOutliveTheirDaemon", "WaitsForLocksOutlastAReload", "KillsAndReloadsUnderLoad",
			"LocksOutliveTheirDaemon", "BytesLostInACrashAreReported", "ChangesBetweenTwoDaemons",
			"InheritedMountWithoutItsCluster", "MountsThatAreNotInherited", "InnerMountsOutliveTheirDaemon",
			"ReadersOutliveTheirDaemonWhileCutOff",
		} {
			run("restarts "+name, test+"'^Test"+name+"$'")
		}
	})
}
