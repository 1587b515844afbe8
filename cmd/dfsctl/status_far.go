package main

import (
	"fmt"
	"io"

	"dfs/cluster/admin"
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
func printFarPeer(w io.Writer, status admin.Status, p admin.PeerStatus) {
	far := p.Far
	if far == nil {
		return
	}

	fmt.Fprintf(w, "%s is replicated to asynchronously, at %s/s: ", p.Name, cluster.FormatBytes(far.BytesPerSecond))
	if far.BehindBytes == 0 {
		fmt.Fprint(w, "nothing waits")
	} else {
		fmt.Fprintf(w, "%s wait", cluster.FormatBytes(far.BehindBytes))
		if far.BehindSince != nil {
			fmt.Fprintf(w, ", some since %s", far.BehindSince.Local().Format("2006-01-02 15:04"))
		}
		switch {
		case far.Full:
			fmt.Fprint(w, ", but it is full")
		case status.Repair.UnreadableBytes > 0:
			fmt.Fprint(w,
				"; lost data stays pending until its files are deleted, also from the trash and from snapshots")
		case status.Cluster.Health == admin.Healthy:
			fmt.Fprint(w, formatTimeLeft(new(float64(far.BehindBytes)/float64(far.BytesPerSecond))))
		}
	}
	fmt.Fprintln(w)

	switch {
	case far.NoState != "":
		fmt.Fprintf(w, "%s has no complete off-site snapshot: %s\n", p.Name, far.NoState)
	case far.StateCurrent:
		fmt.Fprintf(w, "%s has the drive as it is now, unchanged for %s\n", p.Name, formatAge(*far.State))
	case far.State != nil:
		fmt.Fprintf(w, "%s has the drive as it was %s ago (%s)\n", p.Name, formatAge(*far.State),
			far.State.Local().Format("2006-01-02 15:04"))
	}

	if far.ExcludedBytes > 0 {
		fmt.Fprintf(w, "note: layouts with copies=1 or zones=1 keep %s from %s\n",
			cluster.FormatBytes(far.ExcludedBytes), p.Name)
	}
}
