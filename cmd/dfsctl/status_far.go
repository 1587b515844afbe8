package main

import (
	"fmt"
	"io"

	"dfs/cluster/admin"
	"dfs/cluster/level"
	"dfs/net/cluster"
)

// formatFarBacklog returns the end of the first line of a status: the bytes that wait for far peers.
func formatFarBacklog(peers []admin.PeerStatus) (text string) {
	for _, p := range peers {
		if p.Far != nil && p.Far.BehindBytes > 0 {
			text += fmt.Sprintf("; %s is %s behind", p.Name, cluster.FormatBytes(p.Far.BehindBytes))
		}
	}
	return text
}

// printFarPeer describes a peer that gets its copies later.
func printFarPeer(w io.Writer, st admin.Status, p admin.PeerStatus) {
	f := p.Far
	if f == nil {
		return
	}

	fmt.Fprintf(w, "%s gets its copies later, at %s/s: ", p.Name, cluster.FormatBytes(f.BytesPerSecond))
	if f.BehindBytes == 0 {
		fmt.Fprint(w, "nothing waits")
	} else {
		fmt.Fprintf(w, "%s wait", cluster.FormatBytes(f.BehindBytes))
		if f.BehindSince != nil {
			fmt.Fprintf(w, ", some since %s", f.BehindSince.Local().Format("2006-01-02 15:04"))
		}
		switch {
		case f.Full:
			fmt.Fprint(w, ", but it is full")
		case st.Repair.UnreadableBytes > 0:
			fmt.Fprint(w, "; lost bytes wait until their files are deleted, also from the trash and from snapshots")
		case st.Cluster.Health == admin.Healthy:
			fmt.Fprint(w, formatTimeLeft(new(float64(f.BehindBytes)/float64(f.BytesPerSecond))))
		}
	}
	fmt.Fprintln(w)

	switch {
	case f.NoState != "":
		fmt.Fprintf(w, "%s has no whole state of the drive: %s\n", p.Name, f.NoState)
	case f.StateCurrent:
		fmt.Fprintf(w, "%s has the drive as it is now, unchanged for %s\n", p.Name, formatAge(*f.State))
	case f.State != nil:
		fmt.Fprintf(w, "%s has the drive as it was %s ago (%s)\n", p.Name, formatAge(*f.State),
			f.State.Local().Format("2006-01-02 15:04"))
	}

	if f.ExcludedBytes > 0 {
		layouts := "copies=1 or zones=1"
		if st.Cluster.FormatLevel < level.Programs {
			layouts = "copies=1, zones=1 or ec"
		}
		fmt.Fprintf(w, "note: layouts with %s keep %s from %s\n", layouts, cluster.FormatBytes(f.ExcludedBytes), p.Name)
	}
}
