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

	reportedAfter = 2 * time.Second // the peers have reported freed room, or a lost disk, after this time
	pauseRatio    = 50              // the pause after a fruitless check, as a multiple of its duration
)

// evictEarly drops entries and expendable snapshots before their time if that is needed, and reports whether it has.
func (pg *Purger) evictEarly(ctx context.Context, t meta.TrashState, now time.Time) (dropped bool, err error) {
	entriesMax := cmp.Or(pg.entriesMax, EntriesMax)
	members := pg.Members()
	needs := pg.pendingNeeds(members)
	barren := pg.checkYields(members)
	if len(needs) == 0 && t.Entries <= entriesMax {
		pg.coming = nil
		return false, nil
	}

	if pg.running < pg.nextCheck || (pg.running < pg.pausedUntil && len(pg.wanted) == 0) {
		return false, nil
	}

	o, err := pg.openOrder(ctx, t.Entries)
	if err != nil {
		return false, err
	}

	c := evictionChoice{}
	cause := meta.GaveWay
	fruitless := false
	if t, err = o.v.Trash(); err == nil {
		err = o.findFallbacks(now, t.WantedAt)
	}
	if err == nil && t.Entries > entriesMax {
		cause = meta.OverLimit
		excess := min(t.Entries-entriesMax+entriesMax/entriesSlack, 8*uint64(stepMax.Max()))
		c.entries, err = o.takeFirst(ctx, int(t.Entries-entriesMax), int(excess), pg.late.protectedFiles())
	} else if err == nil {
		picker := &evictionChooser{v: o.v, members: members, order: o, open: pg.filesInUse(), barren: barren,
			gain: pg.Gain}
		c, fruitless, err = pg.chooseEviction(ctx, picker, needs, t)
	}

	var held int64
	if err == nil {
		held, err = o.v.BytesHeldBy(c.snapshots)
	}
	o.v.Close()

	took := pg.Running() - pg.running
	pg.nextCheck = pg.running + took + reportedAfter
	if fruitless || err != nil {
		pg.pausedUntil = pg.running + pauseRatio*took
	}
	if pg.pausedUntil > pg.nextCheck && len(pg.wanted) == 0 && len(c.entries)+len(c.snapshots) == 0 {
		pg.coming = nil // it will be outdated
	}

	if err != nil {
		return false, err
	}
	if len(c.denial.Wants) > 0 {
		_, err := pg.Propose(ctx, c.denial)
		return false, err
	}
	if c.farState != 0 {
		return true, pg.dropFarState(ctx, c.farState)
	}

	if len(c.entries) > 0 && cause == meta.GaveWay {
		pg.reportShortage(t, now, "space is short, so entries of the trash go early")
	}
	if err = pg.drop(ctx, c.entries, cause, now); err == nil {
		err = pg.dropSnapshots(ctx, c.snapshots, held)
	}
	return len(c.entries)+len(c.snapshots) > 0, err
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
	ctx context.Context, c *evictionChooser, needs []roomNeed, t meta.TrashState,
) (_ evictionChoice, fruitless bool, err error) {
	earlier := pg.coming
	farState, err := costlyFarState(c.v)
	if err != nil {
		return evictionChoice{}, false, err
	}

	snapshots, err := expendableSnapshots(c.v)
	nothingToDrop := t.Entries == 0 && len(snapshots) == 0 && farState == 0
	if err != nil || (nothingToDrop && len(pg.wanted) == 0) { // a write still needs its denial
		pg.coming = nil
		return evictionChoice{}, false, err
	}

	pg.coming, err = c.countComingRoom(earlier)
	if err != nil || earlier == nil {
		return evictionChoice{}, false, err
	}

	c.surplus, err = c.order.surplusSnapshots(ctx)
	if err != nil {
		return evictionChoice{}, false, err
	}

	space, err := pg.Size.space(c.v, c.members, nil)
	if err != nil {
		return evictionChoice{}, false, err
	}
	versions, err := c.order.rankedByBytes(ctx, shareOfVersions(space), c.predictWithout)
	if err != nil {
		return evictionChoice{}, false, err
	}
	c.order.excess = excessVersions(versions, shareOfVersions(space))

	denial := meta.DenyRoom{Seen: c.v.Index()}
	for _, n := range needs {
		chosen, ok, err := c.choose(ctx, n)
		if !ok && n.write != nil && len(denial.Wants) < meta.DeniedMax {
			denial.Wants = append(denial.Wants, *n.write)
		}
		if ok && farState != 0 {
			return evictionChoice{farState: farState}, false, err
		}

		if err == nil && n.metadata && len(c.barren) == 0 {
			chosen, err = pg.chooseForMetadata(ctx, c, chosen, ok, t)
		}
		if err != nil {
			return evictionChoice{}, false, err
		}

		if len(chosen.entries)+len(chosen.snapshots) == 0 {
			continue
		}

		for _, p := range c.members.Peers {
			if bytes := chosen.freed[p.ID] - c.baseline.freed[p.ID]; bytes > 0 {
				pg.coming[p.ID] += bytes
				pg.expectYield(&p, bytes)
			}
		}
		if len(pg.wanted) > 0 {
			pg.streak = min(pg.streak+1, streakMax)
			pg.batchAt = pg.running
		}

		if n.metadata {
			all, err := c.v.Snapshots()
			if err != nil {
				return evictionChoice{}, false, err
			}
			pg.metadataPause = metadataPause{pg.running + crampedPause, len(all) - len(chosen.snapshots), t.Blocks}
		}
		return chosen, false, nil
	}

	if can, err := c.v.DeniesRoom(); err != nil || !can || c.order.passing {
		return evictionChoice{}, true, err
	}
	return evictionChoice{denial: denial}, true, nil
}

// chooseForMetadata returns entries whose own metadata is enough for new names, or else byBlocks. If that choice is
// enough too, only excess versions take its place.
func (pg *Purger) chooseForMetadata(
	ctx context.Context, c *evictionChooser, byBlocks evictionChoice, enough bool, t meta.TrashState,
) (evictionChoice, error) {
	lack := lackOfState(c.members, c.baseline.freed)
	n := int(lack/entryBytes + 1)
	if (enough && lack <= 0) || n > int(t.Entries) {
		return byBlocks, nil
	}

	needed := n
	if enough {
		needed = 0
	}
	entries, err := c.order.takeFirst(ctx, needed, n, pg.late.protectedFiles())
	if enough && len(entries) < n {
		return byBlocks, err
	}
	return evictionChoice{entries: entries}, err
}

func (pg *Purger) dropSnapshots(ctx context.Context, list []meta.Snapshot, held int64) error {
	if len(list) > 0 {
		newest := time.Unix(0, int64(list[len(list)-1].Time)).UTC()
		kind := "scheduled snapshots"
		if !slices.ContainsFunc(list, func(s meta.Snapshot) bool { return s.Scheduled }) {
			kind = "snapshots of users"
		} else if slices.ContainsFunc(list, func(s meta.Snapshot) bool { return s.Owner != 0 }) {
			kind += " and those of users"
		}
		pg.Event("snapshots dropped", fmt.Sprintf("the drive is nearly full, so %s go early: "+
			"%d up to %s, which hold %s", kind, len(list), newest.Format(time.RFC3339), cluster.FormatBytes(held)))
	}
	for _, s := range list {
		_, err := pg.Propose(ctx, meta.DropSnapshot{Dir: s.Dir, Name: s.Name, Number: s.Number})
		if err != nil && !errors.Is(err, fault.NotExist) {
			return err
		}
	}
	return nil
}
