package repair

import (
	"slices"
	"testing"

	"dfs/fs/meta"
	"dfs/net/cluster"
)

func TestOnlyRepairsAfterMemberLossReportTheirEnd(t *testing.T) {
	members := func(states ...cluster.State) (all []cluster.Peer) {
		for i, s := range states {
			all = append(all, cluster.Peer{Member: cluster.Member{ID: cluster.PeerID{byte(i)}, State: s}})
		}
		return all
	}

	const alive, dead, drained = cluster.Alive, cluster.Dead, cluster.Draining
	var episode repairEpisode
	for _, step := range []struct {
		name     string
		members  []cluster.Peer
		copied   int
		complete bool
		want     int
	}{
		{"a repair runs at the start", members(alive, alive, alive, dead), 0, false, 0},
		{"its first walk", members(alive, alive, alive, dead), 3, false, 0},
		{"its last walk", members(alive, alive, alive, dead), 2, true, 5},
		{"a write lacked a copy", members(alive, alive, alive, dead), 1, true, 0},
		{"the dead member is removed", members(alive, alive, alive), 0, true, 0},
		{"a member is drained", members(alive, alive, drained), 4, true, 4},
		{"it is undrained", members(alive, alive, alive), 0, true, 0},
		{"it is removed", members(alive, alive), 0, false, 0},
		{"its data is copied", members(alive, alive), 7, true, 7},
	} {
		episode.copiedExtents += step.copied
		if got := episode.pollEnd(step.members, func() bool { return step.complete }); got != step.want {
			t.Errorf("%s: %d, want %d", step.name, got, step.want)
		}
	}
}

func TestStuckRepairIsReportedOnce(t *testing.T) {
	episode := repairEpisode{isActive: true}
	for i, restored := range []int{0, 0, 5, 0, 0, 0, 0, 0} {
		if got := episode.recordWalk(restored); got != (i == 5) {
			t.Errorf("walk %d: %v", i, got)
		}
	}
}

func TestRepairWithMissingCopiesIsReportedAsStuck(t *testing.T) {
	var kinds []string
	jobs := NewJobs(New(Options{}), ClusterHooks{
		Roster: func() cluster.View { return cluster.View{} },
		Safety: func() meta.SafetySummary { return meta.SafetySummary{Below: meta.DataAmount{Extents: 1, Blocks: 1}} },
		Event:  func(kind, _ string, _ ...any) { kinds = append(kinds, kind) },
	})
	jobs.episode = repairEpisode{isActive: true, copiedExtents: 3}
	if _, err := jobs.reportEnd(t.Context()); err != nil || len(kinds) != 1 || kinds[0] != "repair stuck" {
		t.Errorf("%q, %v", kinds, err)
	}
}

func TestStuckRepairIsReportedAsDoneWithoutNewCopies(t *testing.T) {
	var kinds []string
	safety := meta.SafetySummary{Below: meta.DataAmount{Extents: 1, Blocks: 1}}
	jobs := NewJobs(New(Options{}), ClusterHooks{
		Roster: func() cluster.View { return cluster.View{} },
		Safety: func() meta.SafetySummary { return safety },
		Event:  func(kind, _ string, _ ...any) { kinds = append(kinds, kind) },
	})
	jobs.reportStuck()

	for _, safety = range []meta.SafetySummary{safety, {}, {}} {
		if _, err := jobs.reportEnd(t.Context()); err != nil {
			t.Fatal(err)
		}
	}

	if want := []string{"repair stuck", "repair done"}; !slices.Equal(kinds, want) {
		t.Errorf("got the events %q, want %q", kinds, want)
	}
}
