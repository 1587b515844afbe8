package driveadmin

import (
	"context"
	"fmt"

	"dfs/blockstore/placement"
	"dfs/cluster/admin"
	"dfs/cmd/dfsd/driveadmin/access"
	"dfs/fs/meta"
	"dfs/net/fault"
)

const gettingSaferText = "some files are getting a safer layout"

// layoutLagProblem says why some data survives fewer failures than its layout, and names one of the files if the caller
// may see it. The problem is "" if there is no such data, or if the members could not keep it safer.
func (r *ClusterStatusReporter) layoutLagProblem(ctx context.Context) (problem string, example admin.Path) {
	v := r.Store.FullView(0)
	defer v.Close()

	problem, example, err := describeLayoutLag(v, access.Viewer(ctx, r.Snapshotter.IDs, r.Roster.Role()))
	if err != nil {
		return "cannot tell whether all data is as safe as its layout: " + fault.Text(err), ""
	}
	return problem, example
}

// describeLayoutLag is layoutLagProblem for a view. It reads only the piece that the leader has recorded.
func describeLayoutLag(v *meta.StateView, user access.User) (problem string, example admin.Path, _ error) {
	lag, err := v.LayoutLag()
	if err != nil || lag.Noted == 0 {
		return "", "", err
	}
	members, err := v.RedundancyChecker()
	if err != nil || !lag.Degrades(members) {
		return "", "", err
	}

	forecast, err := v.LayoutForecast()
	if err != nil {
		return "", "", err
	}
	piece, err := forecast.FirstLaggingPiece(lag.Example)
	if err != nil {
		return "", "", err
	}
	// The leader is still searching, or repair is about to add replicas.
	if piece == nil || (!piece.Striped && !piece.Target.IsStriped()) {
		return gettingSaferText, "", nil
	}

	file, err := v.Stat(piece.Ino)
	if err != nil {
		return "", "", err
	}
	place := "in the trash "
	switch {
	case file.Ino.IsShadow():
		place = "in snapshots "
	case !file.InTrash():
		place = ""
		example = admin.Path(user.VisiblePath(v, file.Ino))
	}
	return fmt.Sprintf("some files %ssurvive fewer failures than their layout requires (%s)", place,
		lagRemedy(piece, &file, members)), example, nil
}

// lagRemedy says what ends the lag of a piece that needs a conversion.
func lagRemedy(piece *meta.LaggingPiece, file *meta.Inode, members *placement.RedundancyChecker) string {
	discard := "replace them with copies: cp --reflink=never"
	switch {
	case file.Ino.IsShadow():
		discard = "remove their snapshots: dfsctl snapshot remove"
	case file.InTrash():
		discard = "delete them: dfsctl trash empty"
	}

	target := piece.Target
	shards := int(target.Data) + int(target.Parity)
	if shards > members.FailuresMax()+1 {
		needs := fmt.Sprintf("ec=%d+%d needs %d storing peers; add peers, or ", target.Data, target.Parity, shards)
		if file.InTrash() { // it follows no directory
			return needs + discard
		}
		copies := members.Fit(placement.Layout{Copies: target.Replicas()}).Copies
		return fmt.Sprintf("%sreplicate them: dfsctl layout set DIR copies=%d", needs, copies)
	}

	switch {
	case piece.Cloned:
		return "they are clones, which the conversion may skip; if it does, " + discard
	case file.Ino.IsShadow() || file.InTrash():
		return "the leader converts them in the background, as far as there is space"
	}
	return "to convert them now: dfsctl layout convert DIR"
}
