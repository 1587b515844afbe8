package repair_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"dfs/blockstore/placement"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// laggingMount is one mount as the leader sees it: the changes its kernel has acknowledged, the files that its programs
// have open, and its reports that are on their way to the leader, in order.
type laggingMount struct {
	acked          uint64
	open           map[meta.Ino]bool
	pendingReports []repair.PeerSyncWatermarks
}

// Three mounts open, unlink and close files. Each lags behind the log, and its reports lag even more, while the leader
// reaps orphans at random times. Open files must stay readable, and closed orphans must eventually be deleted.
func TestOpenFilesAreNotReaped(t *testing.T) {
	first, n := testenv.FirstSeed(), testenv.ByTier[uint64](6, 60, 600)
	if *seedFlag != 0 {
		first = *seedFlag
		n = 1
	}
	for seed := first; seed < first+n; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { runRandomReaping(t, rand.New(rand.NewPCG(seed, 15))) })
	}
}

func runRandomReaping(t *testing.T, rng *rand.Rand) {
	r := newRig(t, 1)
	mounts := []*laggingMount{{open: map[meta.Ino]bool{}}, {open: map[meta.Ino]bool{}}, {open: map[meta.Ino]bool{}}}
	sessions := []uint64{11, 12, 13}
	lastReports := make([]repair.PeerSyncWatermarks, len(mounts))
	unlinkedAt := map[meta.Ino]uint64{} // by the index of the unlink
	names := map[meta.Ino]string{}
	var files []meta.Ino

	queueReport := func(i int) {
		m := mounts[i]
		watermarks := repair.PeerSyncWatermarks{Session: sessions[i], Acked: m.acked}
		for ino := range m.open {
			if unlinkIndex, ok := unlinkedAt[ino]; ok && unlinkIndex <= m.acked {
				watermarks.OpenOrphans = append(watermarks.OpenOrphans, ino)
			}
		}
		m.pendingReports = append(m.pendingReports, watermarks)
	}
	deliverReport := func(i int) {
		if m := mounts[i]; len(m.pendingReports) > 0 {
			lastReports[i], m.pendingReports = m.pendingReports[0], m.pendingReports[1:]
		}
	}

	reap := func() {
		if err := r.ReapOrphans(ctx, lastReports, sessions); err != nil {
			t.Fatal(err)
		}
		for _, m := range mounts {
			for ino := range m.open {
				r.stat(ino) // fails if the inode was reaped
			}
		}
	}

	for range 400 {
		i := rng.IntN(len(mounts))
		m := mounts[i]
		switch rng.IntN(8) {
		case 0:
			name := fmt.Sprintf("f%d", len(files))
			ino := r.createFile(name, placement.Layout{})
			files = append(files, ino)
			names[ino] = name
		case 1, 2: // opens by a name that the mount still knows
			if len(files) > 0 {
				ino := files[rng.IntN(len(files))]
				if unlinkIndex, ok := unlinkedAt[ino]; !ok || m.acked < unlinkIndex {
					m.open[ino] = true
				}
			}
		case 3:
			if len(files) > 0 {
				ino := files[rng.IntN(len(files))]
				if _, ok := unlinkedAt[ino]; !ok {
					r.mustApply(meta.Unlink{Dir: meta.Root, Name: names[ino], Time: 1})
					unlinkedAt[ino] = r.logIndex()
				}
			}
		case 4:
			for ino := range m.open {
				delete(m.open, ino)
				break
			}
		case 5:
			m.acked += rng.Uint64N(r.logIndex() - m.acked + 1)
			queueReport(i)
		case 6:
			deliverReport(i)
		case 7:
			reap()
		}
	}

	for range 4 {
		for i, m := range mounts {
			clear(m.open)
			m.acked = r.logIndex()
			m.pendingReports = nil
			queueReport(i)
			deliverReport(i)
		}
		reap()
	}

	v := r.metaView()
	defer v.Close()
	for ino := range unlinkedAt {
		if _, err := v.Stat(ino); !errors.Is(err, fault.NotExist) {
			t.Fatalf("inode %d is open nowhere and not reaped: %v", ino, err)
		}
	}
}
