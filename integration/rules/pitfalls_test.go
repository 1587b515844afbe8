package rules

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// pitfalls lists mistakes of similar systems, with the tests here that fail if dfs makes the same mistake: a directory
// with a test in it, or a file of cases with the name of a case.
var pitfalls = []struct {
	what  string
	tests []string
}{
	// The mount
	{"a signal that a program handles makes its close fail", []string{"fs/mount/fuse TestCtrlC"}},
	{"an invalidation waits for a page whose reader waits for the daemon: a deadlock", []string{
		"fs/coherence TestStuckNotifiesDelayNoOthers",
		"fs/coherence TestOldBytesReadDuringInvalidationAreDroppedAgain"}},
	{"two mounts that create names in one directory wait for each other's directory lock", []string{
		"fs/coherence TestConflictsExpireNoNames",
		"fs/coherence TestNotifyThatDoesNotReturnIsGivenUp", "integration TestContention"}},
	{"the kernel shows attributes from before another mount's close", []string{
		"fs/coherence/sim TestSim", "fs/coherence/sim TestSimNoticesBrokenRules",
		"fs/mount/fuse TestInvalidateReplyInFlight", "integration TestFreshness"}},
	{"a program that follows a growing file reads zeros", []string{"fs/vfs TestAFollowedLogHasNoZeros"}},
	{"appends of two mounts overwrite each other",
		[]string{"fs/vfs TestAppendsOfTwoMounts", "fs/vfs TestAnAppendBehindOneThatIsBeingTakenIn"}},
	{"the process that serves the mount starts programs, which may need the mount",
		[]string{"integration/rules TestLibrariesHaveTheirImporters"}},
	{"inodes of listings stay in memory forever",
		[]string{"fs/mount/fuse TestListedInodesAreForgotten", "fs/mount/fuse TestReferencesForgotten"}},
	{"locks work on one machine only, and databases break", []string{
		"fs/mount/fuse TestLocksOfPrograms", "fs/vfs/locking TestALockShowsWritesOfTheLastHolder",
		"integration TestLocksAcrossMounts"}},
	{"du counts holes", []string{"fs/fstest/cases/attr.txt holes have no blocks", "fs/vfs TestBlocksAreCountedOnce",
		"fs/meta TestBlocksOfATruncatedFile"}},
	{"df counts every copy, or space that only one copy can use",
		[]string{"blockstore/placement TestDf", "blockstore/placement TestFitting"}},

	// Writing
	{"close succeeds although the bytes were not stored", []string{"fs/vfs TestErrorsStick"}},
	{"written bytes are dropped before they are stored",
		[]string{"fs/vfs TestErrorsStick", "fs/vfs TestAFlushGoesOnWithoutItsCaller"}},
	{"synced data is lost in a power cut, or when members change during a partition", []string{
		"integration TestFsyncSurvivesAPowerCut", "cluster/raft TestSimulation", "cluster/raft TestLostLogsUnderLoad",
		"integration TestMembershipChangesUnderLoad"}},
	{"files that were written with too few copies never get more",
		[]string{"fs/repair TestRaiseLiftsOneCopyToTwo", "fs/meta TestTargetsFollowTheMembers"}},
	{"the log is synced only on request",
		[]string{"cluster/raft/wal TestPowerCuts", "cluster/raft TestLeaderDiskFailures"}},
	{"file data in a key-value store causes a hundred times as many reads",
		[]string{"blockstore/kv/badger TestContract", "integration/rules TestLibrariesHaveTheirImporters"}},
	{"a rotten replica is served as good",
		[]string{"blockstore/remote TestReaderVerifies", "integration TestFlippedBlocksAreRepaired"}},

	// Placement, repair and deletion
	{"all writers choose the same emptiest peer",
		[]string{"blockstore/placement TestWritersAtOnceSpread", "blockstore/pool TestWritersAtOnceUseAllPeers"}},
	{"new data goes to a full disk again and again",
		[]string{"blockstore/placement TestEachFilterHasItsReason", "integration TestFullDrive"}},
	{"an incomplete listing is taken as complete, and the missing data is deleted",
		[]string{"fs/repair TestSweepDeletesNothingAfterAnError"}},
	{"uncommitted data of a slow writer is deleted as orphaned",
		[]string{"fs/repair TestExtentsOfADeadWriterAreSwept", "fs/vfs TestExtentsOfAnEndedSessionAreNotCommitted"}},
	{"after another disk is mounted in the same place, good data is deleted as orphaned",
		[]string{"blockstore/segment TestIdentity", "cmd/dfsd/node TestADirectoryBelongsTogether"}},
	{"the restart of a peer causes copies, and deletions when it is back",
		[]string{"fs/repair TestAbsenceCausesNoCopies"}},
	{"a long task starts from zero after a restart",
		[]string{"fs/repair TestScrubByItself", "cmd/dfsd/node TestALeaveThatWasCutShortIsFinished"}},
	{"a writer hangs because two other peers cannot reach each other",
		[]string{"blockstore/pool TestWriteDoesNotWaitForSilentPeer", "integration TestPartialPartitions"}},
	{"a new peer gets no new data", []string{"blockstore/placement TestSharesEvenOut"}},

	// Consensus and membership
	{"both sides of a partition accept writes, and never agree again",
		[]string{"cluster/raft TestSimulation", "integration TestMinorityFails"}},
	{"a voter votes although a part of its state is missing",
		[]string{"cluster/raft TestLostLog", "cluster/raft TestTruncatedLog",
			"cluster/state TestInterruptedRestoreIsDetected"}},
	{"with two voters, the loss of one stops the cluster",
		[]string{"cluster/voters TestChoiceOfVoters", "cluster/voters TestPlansAreSound"}},
	{"a member with a new address is not recognised", []string{"cluster/gossip TestBackAtAnotherAddress"}},
	{"gossip adds and removes members",
		[]string{"cluster/roster TestTheRosterJoinsFactsAndHints", "cluster/gossip TestStrangersAreIgnored"}},
	{"a second join of the same peer is ignored silently", []string{"integration TestBadInput"}},

	// Running programs
	{"programs run without a sandbox on machines that do not support one",
		[]string{"sched/runner TestEscapes", "sched/runner/jail TestFilter"}},
	{"a program with a huge list ends the daemon", []string{"sched/runner TestLimits"}},
	{"a cancelled task continues to run", []string{"sched/runner TestNothingSurvivesKill", "integration TestTasks"}},
	{"a task is done before others can see its output", []string{"integration TestTasks"}},
	{"a task with two attempts leaves partial output, or two results",
		[]string{"sched/plane TestLateAttemptIsRefused", "sched/worker TestNoTaskIsLost", "integration TestTasks"}},
	{"no message explains why a task does not run",
		[]string{"sched/assign TestUnableOrBusyPeersGetNoTask", "cmd/dfsctl TestTaskCommands"}},

	// Found in the source of an older file system of this kind
	{"overwriting the head of a file cuts the rest off",
		[]string{"fs/fstest/cases/defects.txt overwriting the head of a file leaves the rest"}},
	{"the place of a block is computed from the file's size",
		[]string{"fs/fstest/cases/defects.txt the place of a block comes from the offset, not from the size"}},
	{"one dead peer ends the daemon", []string{"integration TestPeerDiesDuringACopy"}},
	{"a replica that fails once is never used again",
		[]string{"blockstore/pool TestWriteRetriesFailedPeer", "blockstore/pool TestReadFailsOver"}},
	{"a read succeeds and returns too few bytes",
		[]string{"fs/fstest/cases/defects.txt a read gives all there is", "blockstore/remote TestLyingPeer"}},
	{"fsync only writes a line to a log",
		[]string{"fs/fstest/cases/defects.txt fsync is heard of where it fails, and done where not",
			"fs/vfs TestErrorsStick"}},
	{"metadata is saved only on an interrupt, and only for the root", []string{
		"fs/fstest/cases/defects.txt names below the root are there when they are looked at again",
		"integration TestAllDataSurvivesTheDeathOfAllPeers"}},
	{"no directories, no renames",
		[]string{"fs/fstest/cases/defects.txt directories are made, named, listed and removed"}},
	{"block names restart with each start, and old blocks are overwritten",
		[]string{"blockstore/pool TestIDsSortByTimeAndDiffer"}},
	{"network traffic is encrypted with a key that everybody knows",
		[]string{"cluster/identity TestGossipKeysDifferByEpochAndSecret", "net/peer TestOnlyMembersGetIn"}},
	{"the latency is measured before the answer arrives", []string{"net/peer TestLinksAreReported"}},
	{"the sender estimates how much a peer stores",
		[]string{"cluster/gossip TestReportRoundTrip", "blockstore/placement TestPoliciesFollowTheirNames"}},
	{"a connection and a message for each block", []string{"blockstore/remote TestRequests"}},
	{"a peer's message determines the name of a local file",
		[]string{"blockstore/segment TestHeader", "blockstore/remote FuzzHandler"}},
	{"an empty file has a negative number of blocks",
		[]string{"fs/fstest/cases/defects.txt empty files, and each size around a block and a page",
			"integration TestSizes"}},
}

func TestPitfallsHaveTests(t *testing.T) {
	root, err := Root(".")
	if err != nil {
		t.Fatal(err)
	}
	tests := map[string]bool{}
	named := regexp.MustCompile(`(?m)^func ((?:Test|Fuzz)\w+)\(`)
	for _, f := range tree(t) {
		if f.Test {
			for _, m := range named.FindAllSubmatch(f.Source, -1) {
				tests[f.Dir+" "+string(m[1])] = true
			}
		}
	}
	for _, p := range pitfalls {
		if len(p.tests) == 0 {
			t.Errorf("%s: no test", p.what)
		}
		for _, name := range p.tests {
			place, test, _ := strings.Cut(name, " ")
			if !strings.HasSuffix(place, ".txt") {
				if !tests[name] {
					t.Errorf("%s: %s is missing in %s", p.what, test, place)
				}
				continue
			}
			text, err := os.ReadFile(filepath.Join(root, filepath.FromSlash(place)))
			if err != nil || !slices.ContainsFunc(bytes.Split(text, []byte("\n")),
				func(l []byte) bool { return string(l) == test }) {
				t.Errorf("%s: case %q is missing in %s, %v", p.what, test, place, err)
			}
		}
	}
}
