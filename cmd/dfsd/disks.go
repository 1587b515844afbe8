package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"dfs/blockstore/disks"
	"dfs/cluster/admin"
	"dfs/cmd/dfsd/driveadmin"
	"dfs/cmd/internal/host/mounttab"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/peerdir"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// printDisksHint tells a user who creates a second peer on this machine that one peer can have several disks.
func printDisksHint(out io.Writer, cfg peerconf.Config) {
	mounts, _ := mounttab.Mounts()
	others := slices.DeleteFunc(peerconf.RunningPeers(mounts), func(data string) bool { return data == cfg.Data })
	if len(others) == 1 && !cfg.NoStore { // somebody who runs several knows why
		fmt.Fprintf(out, "note: a peer runs on this machine already. An additional disk needs no second peer, only "+
			"dfsd up --disk DIR, or now: dfsctl disk add DIR --data %s\n", others[0])
	}
}

// checkDisks returns the doctor's findings about the further disks. It asks the peer if that runs.
func checkDisks(ctx context.Context, cfg peerconf.Config, running bool) (findings []doctorCheckResult) {
	if err := peerdir.CheckNewDisks(cfg); err != nil {
		findings = append(findings, failedCheck("disk", fault.NextStep(err), "%v", fault.WithoutAdvice(err)))
	}

	var peerDisks []admin.Disk
	if running {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		st, _ := admin.NewClient(cfg.Data).Status(ctx) // checkPeer reports the error
		peerDisks = st.Self.Disks
	} else {
		listed, _ := disks.ListOffline(cfg.Data) // peerdir.CheckNewDisks has reported the error
		for _, i := range listed {
			peerDisks = append(peerDisks, driveadmin.DescribeDisk(i))
		}
	}

	for _, d := range peerDisks {
		switch {
		case d.Out():
			findings = append(findings, failedCheck("disk", d.Advice(), "%s is out of use: %s", d.Path, d.Problem))
		case d.Data:
		case running:
			findings = append(findings, passedCheck("disk", "%s of %s used at %s", cluster.FormatBytes(d.StoredBytes),
				cluster.FormatBytes(d.CapacityBytes), d.Path))
		default:
			findings = append(findings, passedCheck("disk", "%s is there", d.Path))
		}
	}
	return findings
}
