package trash

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
)

const (
	// EntriesMax bounds the metadata of the trash, which every peer stores. Beyond it, one part in entriesSlack goes.
	EntriesMax   = 4_000_000
	entriesSlack = 256
	entryBytes   = 512 // of metadata, roughly

	peerReportDelay = 2 * time.Second // the peers have reported freed room, or a lost disk, after this time
	pauseRatio      = 50              // the pause after a fruitless check, as a multiple of its duration
)

// evictEarly drops entries and expendable snapshots before their time if that is needed, and reports whether it has.
func (pg *Purger) evictEarly(ctx context.Context, trash meta.TrashState, now time.Time) (dropped bool, err error) {
	entriesMax := cmp.Or(pg.entriesMax, EntriesMax)
	members := pg.Members()
	needs := pg.pendingNeeds(members)
	noYieldPeers := pg.checkYields(members)
	if len(needs) == 0 && trash.Entries <= entriesMax {
		pg.pendingFreedBytes = nil
		return false, nil
	}

	if pg.stepStart < pg.nextCheck || (pg.stepStart < pg.pausedUntil && len(pg.evictionRequests) == 0) {
		return false, nil
	}

	order, err := pg.openOrder(ctx, trash.Entries)
	if err != nil {
		return false, err
	}

	choice := evictionChoice{}
	cause := meta.GaveWay
	fruitless := false
	if trash, err = order.view.Trash(); err == nil {
		err = order.findFallbacks(now, trash.WantedAt)
	}
	if err == nil && trash.Entries > entriesMax {
		cause = meta.OverLimit
		excess := min(trash.Entries-entriesMax+entriesMax/entriesSlack, 8*uint64(stepMax.Max()))
		choice.entries, err = order.takeFirst(ctx, int(trash.Entries-entriesMax), int(excess),
			pg.lateWrites.protectedFiles())
	} else if err == nil {
		chooser := &evictionChooser{
			view:         order.view,
			members:      members,
			order:        order,
			openFiles:    pg.filesInUse(),
			noYieldPeers: noYieldPeers,
			estimateGain: pg.Gain,
		}
		choice, fruitless, err = pg.chooseEviction(ctx, chooser, needs, trash)
	}

	var snapshotBytes int64
	if err == nil && len(choice.snapshots) > 0 {
		snapshotBytes, _, err = FreedBy(ctx, order.view, choice.snapshots)
	}
	order.view.Close()

	elapsed := pg.Running() - pg.stepStart
	pg.nextCheck = pg.stepStart + elapsed + peerReportDelay
	if fruitless || err != nil {
		pg.pausedUntil = pg.stepStart + pauseRatio*elapsed
	}
	if pg.pausedUntil > pg.nextCheck && len(pg.evictionRequests) == 0 &&
		len(choice.entries)+len(choice.snapshots) == 0 {
		pg.pendingFreedBytes = nil // it will be outdated
	}

	if err != nil {
		return false, err
	}
	if len(choice.denial.Wants) > 0 {
		_, err := pg.Propose(ctx, choice.denial)
		return false, err
	}
	if choice.farStateNumber != 0 {
		return true, pg.dropFarState(ctx, choice.farStateNumber)
	}

	if len(choice.entries) > 0 && cause == meta.GaveWay {
		pg.reportShortage(trash, now, "space is short, so entries of the trash go early")
	}
	if err = pg.drop(ctx, choice.entries, cause, now); err == nil {
		err = pg.dropSnapshots(ctx, choice.snapshots, snapshotBytes)
	}
	return len(choice.entries)+len(choice.snapshots) > 0, err
}

// reportShortage reports that entries go early, unless some have done so within an hour.
func (pg *Purger) reportShortage(t meta.TrashState, now time.Time, text string) {
	if now.Sub(time.Unix(0, int64(t.GaveWayAt))).Abs() > time.Hour {
		pg.Event("trash", text)
	}
}

// chooseEviction chooses for the first need that deletions can meet. The first check of a shortage only notes it,
// because the reports of the peers may be outdated. fruitless says that another check will probably choose nothing
// either.
func (pg *Purger) chooseEviction(
	ctx context.Context, chooser *evictionChooser, needs []roomNeed, trash meta.TrashState,
) (_ evictionChoice, fruitless bool, err error) {
	previousFreedBytes := pg.pendingFreedBytes
	droppedSinceCheck := trash.DroppedAt != pg.checkedDropAt
	pg.checkedDropAt = trash.DroppedAt

	farStateNumber, err := costlyFarState(chooser.view)
	if err != nil {
		return evictionChoice{}, false, err
	}

	expendable, err := countExpendable(chooser.view)
	nothingToDrop := trash.Entries == 0 && expendable == 0 && farStateNumber == 0
	if err != nil || (nothingToDrop && len(pg.evictionRequests) == 0) { // a write still needs its denial
		pg.pendingFreedBytes = nil
		return evictionChoice{}, false, err
	}

	pg.pendingFreedBytes, err = chooser.countPendingFreed(previousFreedBytes)
	if err != nil || previousFreedBytes == nil {
		return evictionChoice{}, false, err
	}

	chooser.surplusSnapshots, err = chooser.order.surplusSnapshots(ctx)
	if err != nil {
		return evictionChoice{}, false, err
	}

	space, err := pg.Size.driveSpace(chooser.view, chooser.members, nil)
	if err != nil {
		return evictionChoice{}, false, err
	}
	versions, err := chooser.order.rankedByBytes(ctx, shareOfVersions(space), chooser.predictWithout)
	if err != nil {
		return evictionChoice{}, false, err
	}
	chooser.order.excessEntries = excessVersions(versions, shareOfVersions(space))

	denial := meta.DenyTrashEviction{Seen: chooser.view.Index()}
	for _, need := range needs {
		chosen, ok, err := chooser.choose(ctx, need)
		if !ok && need.write != nil && len(denial.Wants) < meta.DeniedMax {
			denial.Wants = append(denial.Wants, *need.write)
		}
		if ok && farStateNumber != 0 {
			return evictionChoice{farStateNumber: farStateNumber}, false, err
		}

		if err == nil && need.forMetadata && len(chooser.noYieldPeers) == 0 {
			chosen, err = pg.chooseForMetadata(ctx, chooser, chosen, ok, trash)
		}
		if err != nil {
			return evictionChoice{}, false, err
		}

		if len(chosen.entries)+len(chosen.snapshots) == 0 {
			continue
		}

		for _, p := range chooser.members.Peers {
			if bytes := chosen.freed[p.ID] - chooser.baseline.freed[p.ID]; bytes > 0 {
				pg.pendingFreedBytes[p.ID] += bytes
				pg.expectYield(&p, bytes)
			}
		}
		if len(pg.evictionRequests) > 0 {
			pg.batchStreak = min(pg.batchStreak+1, streakMax)
			pg.lastBatchAt = pg.stepStart
		}

		if need.forMetadata {
			all, err := chooser.view.Snapshots()
			if err != nil {
				return evictionChoice{}, false, err
			}
			pg.metadataPause = reclaimGracePeriod{pg.stepStart + metadataFullPause, len(all) - len(chosen.snapshots),
				trash.Blocks}
		}
		return chosen, false, nil
	}

	// A denial would be premature while a version may yet give way, or the peers may not have reported the room of
	// entries that have just expired, or were deleted for another reason.
	if chooser.order.hasTransientFallback || droppedSinceCheck {
		return evictionChoice{}, true, nil
	}
	return evictionChoice{denial: denial}, true, nil
}

// chooseForMetadata returns entries whose own metadata is enough for new names, or else byBlocks. If that choice is
// enough too, only excess versions take its place.
func (pg *Purger) chooseForMetadata(
	ctx context.Context, c *evictionChooser, byBlocks evictionChoice, blocksSuffice bool, t meta.TrashState,
) (evictionChoice, error) {
	shortfall := metadataShortfall(c.members, c.baseline.freed)
	n := int(shortfall/entryBytes + 1)
	if (blocksSuffice && shortfall <= 0) || n > int(t.Entries) {
		return byBlocks, nil
	}

	needed := n
	if blocksSuffice {
		needed = 0
	}
	entries, err := c.order.takeFirst(ctx, needed, n, pg.lateWrites.protectedFiles())
	if blocksSuffice && len(entries) < n {
		return byBlocks, err
	}
	return evictionChoice{entries: entries}, err
}

func (pg *Purger) dropSnapshots(ctx context.Context, list []meta.Snapshot, heldBytes int64) error {
	if len(list) > 0 {
		newest := time.Unix(0, int64(list[len(list)-1].Time)).UTC()
		kind := "scheduled snapshots"
		if !slices.ContainsFunc(list, func(s meta.Snapshot) bool { return s.Scheduled }) {
			kind = "snapshots of users beyond their quotas"
		} else if slices.ContainsFunc(list, func(s meta.Snapshot) bool { return s.Owner != 0 }) {
			kind += " and those of users beyond their quotas"
		}
		pg.Event("snapshots dropped", fmt.Sprintf("the drive is nearly full, so %s go early: "+
			"%d up to %s, which hold %s", kind, len(list), newest.Format(time.RFC3339), cluster.FormatBytes(heldBytes)))
	}
	for _, s := range list {
		_, err := pg.Propose(ctx, meta.DropSnapshot{Dir: s.Dir, Name: s.Name, Number: s.Number})
		if err != nil && !errors.Is(err, fault.NotExist) {
			return err
		}
	}
	return nil
}
