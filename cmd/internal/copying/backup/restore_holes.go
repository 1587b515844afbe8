package backup

import (
	"context"
	"math"
	"path"
	"strings"

	"dfs/blockstore/placement"
	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// Before 0.15, restic writes zeros into the holes of sparse files. A backup may then not fit into the like of its
// drive. This file finds that out before the restore writes.

const sparseFlag = "--sparse"

// canKeepHoles reports whether restic has sparseFlag.
func (r *resticRunner) canKeepHoles(ctx context.Context) (bool, error) {
	var help strings.Builder
	variant := *r
	variant.rawStdout = &help
	_, err := variant.call(ctx, nil, nil, "help", "restore")
	return strings.Contains(help.String(), sparseFlag), err
}

// planHoles warns of a restic that fills holes, and refuses the restore if the filled files do not fit.
func (r *restoreRun) planHoles(ctx context.Context, restic *resticRunner, snapshot resticSnapshot) (err error) {
	r.keepsHoles, err = restic.canKeepHoles(ctx)
	if err != nil || r.keepsHoles {
		return err
	}

	r.Note("restic is older than 0.15, so it will fill the holes of sparse files, such as disk images, with zeros")
	if r.missingFiles != nil { // checkRoom has compared their full sizes with the drive's room
		return r.roomInQuotas(ctx, r.Dir).check(r.missingFiles.Bytes)
	}
	return r.checkRoomWithoutHoles(ctx, restic, snapshot)
}

// checkRoomWithoutHoles refuses a run whose files do not fit at their full sizes. In doubt the restore goes ahead,
// because the backup may be the last copy: a damaged run, for example, cannot be measured.
func (r *restoreRun) checkRoomWithoutHoles(ctx context.Context, restic *resticRunner, snapshot resticSnapshot) error {
	st, err := r.Client.Status(ctx)
	if err != nil || st.Space == nil {
		return err
	}

	layouts := r.plannedLayouts(ctx)
	bytesByLayout := map[placement.Layout]int64{}
	var need int64
	err = restic.list(ctx, func(e resticEntry) {
		if e.Type == "file" && e.Size > 0 {
			bytesByLayout[layouts.of(e.Path)] += e.Size
			need += e.Size
		}
	}, snapshot.ID)
	if err != nil || need == 0 {
		return ctx.Err()
	}

	room := r.roomInQuotas(ctx, r.Dir)
	if free := roomForFiles(st, r.layoutAt(ctx, "/"), bytesByLayout, r.resumedSnapshot != ""); free < room.bytes {
		room = restoreRoom{free, "the drive"}
	}
	if need <= room.bytes {
		return nil
	}

	// The listing has a file once for each of its hard links.
	var stats struct {
		Bytes int64 `json:"total_size"`
	}
	if err := restic.readJSON(ctx, &stats, "stats", snapshot.ID); err != nil {
		return ctx.Err()
	}
	return room.check(stats.Bytes)
}

// restoreRoom is the number of bytes that a restore may write.
type restoreRoom struct {
	bytes     int64
	limitedBy string // the drive or a quota, in words
}

// check refuses files that need more bytes than there is room for.
func (room restoreRoom) check(need int64) error {
	if need <= room.bytes {
		return nil
	}
	return cli.Hint(fault.New(opRestore, fault.NoSpace,
		"the files need %s with their holes filled, and %s has space for %s",
		cluster.FormatBytes(need), room.limitedBy, cluster.FormatBytes(room.bytes)),
		"install restic 0.15 or newer, which keeps holes, or free up space; then repeat the command")
}

// roomInQuotas returns the room in the tightest quota at or above a directory, which need not exist yet. A resumed
// restore may own all the used bytes.
func (r *restoreRun) roomInQuotas(ctx context.Context, dir string) restoreRoom {
	quotas, err := r.Client.Quotas(ctx, dir)
	if err != nil && path.Dir(dir) != dir {
		return r.roomInQuotas(ctx, path.Dir(dir))
	}

	room := restoreRoom{bytes: math.MaxInt64}
	for _, q := range quotas.Directories {
		if q.MaxBytes == nil {
			continue
		}

		free := *q.MaxBytes
		if r.resumedSnapshot == "" && !quotas.Counting {
			free = max(0, free-q.Bytes)
		}
		if free < room.bytes {
			room = restoreRoom{free, "the quota of " + cli.Printable(string(q.Path))}
		}
	}
	return room
}

// layoutsByDir has the layouts of a run's directories, by their listed paths.
type layoutsByDir map[string]placement.Layout

// of returns the layout that a file gets.
func (l layoutsByDir) of(file string) placement.Layout {
	for dir := path.Dir(file); len(dir) > 1; dir = path.Dir(dir) {
		if layout, found := l[dir]; found {
			return layout
		}
	}
	return l["/"]
}

// plannedLayouts returns the layouts in which the files will be written: see keepChosenSettings and restoreFiles.
func (r *restoreRun) plannedLayouts(ctx context.Context) layoutsByDir {
	layouts := layoutsByDir{}
	for _, d := range r.Directories {
		if layout, err := placement.ParseLayout(d.Layout); err == nil && d.Layout != "" && r.sameRun {
			layouts[toListedPath(path.Join("/", string(d.Path)))] = layout
		}
	}
	if chosen := r.layoutAt(ctx, r.Dir); chosen.String() != (placement.Layout{}).String() {
		layouts["/"] = chosen
	}
	return layouts
}

// layoutAt returns the layout that a directory of the drive has, or would inherit.
func (r *restoreRun) layoutAt(ctx context.Context, dir string) placement.Layout {
	tree, err := r.Client.TreeSettings(ctx, dir, true)
	switch {
	case err == nil:
		layout, _ := placement.ParseLayout(tree.Directories[0].Layout) // an unknown one counts as the default
		return layout
	case path.Dir(dir) != dir:
		return r.layoutAt(ctx, path.Dir(dir))
	}
	return placement.Layout{}
}

// roomForFiles returns how many bytes fit into a drive if they have the given mix of layouts. top is the layout of the
// drive's top, for which the status tells the free space. A resumed restore may own all that the disks hold, including
// what the status counts as neither used nor free, such as the replicas that a conversion is about to release.
func roomForFiles(st admin.Status, top placement.Layout, bytesByLayout map[placement.Layout]int64, resumed bool) int64 {
	var members int
	var capacity, freeOnDisks int64
	for _, p := range st.Peers {
		if !p.NoStore && p.Far == nil {
			members++
			capacity += p.CapacityBytes
			freeOnDisks += max(0, p.CapacityBytes-p.StoredBytes-p.OverlapBytes)
		}
	}

	topCopies := copiesOf(top, members)
	room := float64(st.Space.FreeBytes) * topCopies
	var fileBytes, storedBytes float64
	for layout, bytes := range bytesByLayout {
		factor := copiesOf(layout, members)
		if shards := int(layout.Data) + int(layout.Parity); layout.IsStriped() && shards <= members {
			factor = float64(shards) / float64(layout.Data)
		}
		if copiesOf(layout, members) < topCopies { // it can also use the part by which a disk is larger than the others
			room = max(room, float64(freeOnDisks))
		}
		fileBytes += float64(bytes)
		storedBytes += float64(bytes) * factor
	}

	factor := storedBytes / fileBytes
	if resumed {
		room = float64(capacity)
	}
	return int64(room / factor)
}

// copiesOf returns how many copies of a new file the members store.
func copiesOf(layout placement.Layout, members int) float64 {
	return float64(max(1, min(placement.TargetCopies(layout, members), members)))
}
