package driveadmin

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/level"
	"dfs/cluster/roster"
	"dfs/fs/mount/load"
	"dfs/fs/vfs/program"
	"dfs/net/cluster"
)

func reporterOf(counts map[load.Caller]load.Counts) *MountLoadReporter {
	return &MountLoadReporter{
		Sample: func(context.Context) (load.Sample, error) {
			return load.Sample{Duration: time.Second, Counts: counts}, nil
		},
		TaskIDs: func(context.Context) (map[uint32]uint64, error) { return map[uint32]uint64{20: 7, 30: 7}, nil },
	}
}

func TestMountLoadRanksRowsAndNamesTasksByID(t *testing.T) {
	task := func(process uint32) load.Caller {
		return load.Caller{UID: 1, Label: program.Label{IsTask: true, TaskProcess: process}}
	}
	r := reporterOf(map[load.Caller]load.Counts{
		task(20): {Operations: 50},
		task(30): {Operations: 5},
		task(40): {Operations: 1},
		{UID: 2, Label: program.Label{Name: "dd"}}: {Operations: 10, Written: 10 << 20},
	})

	reply, err := r.localLoad(t.Context(), mountLoadRequest{})

	wantPrograms := []loadRow{
		{loadSource{UID: 2, Program: "dd"}, load.Counts{Operations: 10, Written: 10 << 20}},
		{loadSource{UID: 1, Task: "7"}, load.Counts{Operations: 55}},
		{loadSource{UID: 1, Task: admin.UnknownTask}, load.Counts{Operations: 1}},
	}
	if err != nil || !slices.Equal(reply.Programs, wantPrograms) {
		t.Errorf("got the programs %v, %v; want %v", reply.Programs, err, wantPrograms)
	}
	if len(reply.Users) != 2 || reply.Users[1].Operations != 56 {
		t.Errorf("got the users %v, want 56 operations of the second", reply.Users)
	}
}

func TestBusierUsersDoNotDisplaceOwnRows(t *testing.T) {
	counts := map[load.Caller]load.Counts{}
	for uid := range uint32(2 * admin.LoadRowsMax) {
		counts[load.Caller{UID: uid}] = load.Counts{Operations: uint64(uid)}
	}
	r := reporterOf(counts)

	all, _ := r.localLoad(t.Context(), mountLoadRequest{})
	own, _ := r.localLoad(t.Context(), mountLoadRequest{OnlyOneUser: true, UID: 1})

	var decoded mountLoadReply
	if err := decoded.Decode(all.Append(nil)); err != nil || len(decoded.Users) != admin.LoadRowsMax {
		t.Errorf("got %d users, %v; want %d", len(decoded.Users), err, admin.LoadRowsMax)
	}
	if len(own.Programs) != 1 || own.Programs[0].UID != 1 {
		t.Errorf("got %v, want only the row of user 1", own.Programs)
	}
}

func TestPeerOfEarlierLevelIsNotAskedForItsLoad(t *testing.T) {
	r := &MountLoadReporter{Roster: roster.New(cluster.PeerID{1}, nil)} // it has no network
	old := cluster.Peer{Member: cluster.Member{ID: cluster.PeerID{2}}, Level: level.Cooperation}

	if _, err := r.loadOf(t.Context(), old, mountLoadRequest{}); !errors.Is(err, errTooOldForLoad) {
		t.Errorf("got %v, want %v", err, errTooOldForLoad)
	}
}
