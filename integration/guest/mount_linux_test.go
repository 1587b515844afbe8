package guest

import (
	"os"
	"strings"
	"testing"
	"time"

	"dfs/integration/harness"
)

// providePrograms provides the programs and the tests of the package integration. It adds the files that the variable
// GIVE names.
func providePrograms(t *testing.T, dir string) {
	harness.Shell(t, ".", `mkdir "$0/programs" && cp "$1" "$2" "$3" "$0/programs"
		CGO_ENABLED=0 go test -c -trimpath -vet=off -o "$0" dfs/integration && cp -r ../testdata $GIVE "$0"`,
		dir, harness.Program("dfsd"), harness.Program("dfsplane"), harness.Program("dfsctl"))
}

// The tests of the package integration that depend most on the kernel pass on Debian's kernels.
//
// With the variable COMMAND, the guest runs those lines of shell instead.
func TestMountWorksOnDebianKernels(t *testing.T) {
	forEachKernel(t, func(t *testing.T, k Kernel) {
		machine := lazyMachine(t, k, providePrograms)
		runScenario := func(name, lines string) {
			t.Run(name, func(t *testing.T) {
				result := machine(t).Run(t, 10*time.Minute, "cd /given; PATH=$PATH:$DFS_PROGRAMS\n"+lines)
				t.Log(result.Output)
				if result.Code != 0 || strings.Contains(result.Output, "no tests to run") {
					t.Errorf("exit code %d", result.Code)
				}
			})
		}

		if lines := os.Getenv("COMMAND"); lines != "" {
			runScenario("command", lines)
			return
		}

		for _, test := range kernelTests {
			runScenario(test.scenario,
				"./integration.test -test.v -test.short -test.run '^"+test.test+"$/"+test.subtests+"'")
		}
		runScenario("thumbnails", thumbnailScript())
	})
}

// kernelTest selects a test of the package integration. subtests is a regular expression.
type kernelTest struct{ scenario, test, subtests string }

var kernelTests = []kernelTest{
	{"freshness", "TestChangesAreVisibleOnOtherMountsAfterClose", "this_kernel"},
	{"one directory", "TestTwoMountsSeeConcurrentDirectoryChanges", "this_kernel"},
	{"short names", "TestNamesStayShortOnOldKernels", ""},
	{"locks", "TestLocksHoldAcrossMounts", "(counter|size|deadlock|listed|killed)"},
	{"overlay", "TestOverlayfsWorksOnDrive", ""},
	{"inotify", "TestInotifyReportsEveryKindOfRemoteChange", ""},
	restartTest("TestProgramsOutliveTheirDaemon"),
	restartTest("TestWaitsForLocksOutlastAReload"),
	restartTest("TestKillsAndReloadsLoseNoConfirmedWrite"),
	restartTest("TestLocksOutliveTheirDaemon"),
	restartTest("TestCrashThatLosesWriteEndsMount"),
	restartTest("TestCrashThatLosesNameEndsMount"),
	restartTest("TestSmallWritesOutliveACrash"),
	restartTest("TestInheritedMountNoticesChangesAndLostLocks"),
	restartTest("TestInheritedMountFailsCallsUntilClusterReturns"),
	restartTest("TestMountIsReplacedWhenHandoverFails"),
	restartTest("TestInnerMountsOutliveTheirDaemon"),
	restartTest("TestReadersOutliveTheirDaemonWhileCutOff"),
}

func restartTest(test string) kernelTest {
	return kernelTest{scenario: "restarts " + strings.TrimPrefix(test, "Test"), test: test}
}

// This test needs no guest, so make test notices a renamed test.
func TestKernelTestsExist(t *testing.T) {
	declared := harness.Shell(t, "..", `grep -h '^func Test' *_test.go`)
	for _, test := range kernelTests {
		if !strings.Contains(declared, "func "+test.test+"(") {
			t.Errorf("the package integration has no %s", test.test)
		}
	}
}
