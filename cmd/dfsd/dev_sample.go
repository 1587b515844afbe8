package main

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"dfs/blockstore"
	"dfs/cluster/admin"
	"dfs/cmd/internal/host/peerconf"
	"dfs/fs/check"
	"dfs/net/clock"
	"dfs/net/drafts"
	"dfs/net/fault"
)

const (
	sampleLayout = "unit=512,policy=least-stored"
	sampleBlocks = 12
)

const sampleIntro = `This folder has the layout ` + sampleLayout + `: each block of 512
bytes is placed by itself, on the peers that store the least.

Other folders place up to 4 MiB at a time. Compared with them, a file here takes
about 17 times the processor time to write, and 5 times to read. Every peer
records where each block is, which takes about 180 MiB of metadata for each GiB.
The layout unit=64K also spreads a large file over all peers, and costs far less.

`

// sampleText returns the bytes of the sample. After the introduction, each line says in which block it lies.
func sampleText() []byte {
	const lineBytes = 64
	text := []byte(sampleIntro)
	for len(text) < sampleBlocks*blockstore.Size {
		line := fmt.Sprintf("block %d ", len(text)/blockstore.Size)
		dots := max(0, lineBytes-1-len(text)%lineBytes-len(line))
		text = append(text, line+strings.Repeat(".", dots)+"\n"...)
	}
	return text
}

// sampleMarkerPath is a file that exists while a new drive still waits for its sample. It outlasts an interrupted
// start.
func (d *devCluster) sampleMarkerPath() string { return filepath.Join(d.dir, "sample-due") }

// checkSampleDue reports whether this start stores the sample. It marks a new drive.
func (d *devCluster) checkSampleDue() bool {
	if !d.isNewDrive() {
		_, err := os.Stat(d.sampleMarkerPath())
		return err == nil
	}

	_ = os.WriteFile(d.sampleMarkerPath(), nil, 0o600) // without it, only this start can store the sample
	return true
}

// announceSample stores the sample, and prints which peers have its blocks. st is the status of peer i, of n peers. The
// drive is of use without a sample, so a failure is only a note.
//
// A writer counts its bytes twice for some seconds. So the last peer writes them, and peer i, which the user tries
// next, spreads a file evenly as soon as it has the others' reports.
func (d *devCluster) announceSample(ctx context.Context, i, n int, st admin.Status) {
	var placement admin.Where
	err := runStep(ctx, "storing it", devStepTimeout, func(ctx context.Context) (err error) {
		if err := storeSample(ctx, admin.NewClient(d.dataDir(n))); err != nil {
			return err
		}
		placement, err = awaitSample(ctx, admin.NewClient(d.dataDir(i)))
		return err
	})
	if err != nil && ctx.Err() != nil {
		return
	}
	_ = os.Remove(d.sampleMarkerPath()) // if it stays, the next start finds the folder and leaves it alone
	if err != nil {
		fmt.Fprintf(d.out, "note: the sample %s may be missing (%s)\n", peerconf.DevSample, fault.Text(err))
		return
	}

	displayPath := peerconf.DevSample
	if st.Self.Mount != "" {
		displayPath = filepath.Join(d.mountText(i, st.Self), displayPath)
	}
	fmt.Fprintf(d.out, "The sample %s has %d blocks of %d bytes:\n", displayPath, sampleBlocks, blockstore.Size)
	peers := slices.SortedFunc(slices.Values(st.Peers), func(a, b admin.PeerStatus) int {
		return cmp.Or(cmp.Compare(len(a.Name), len(b.Name)), cmp.Compare(a.Name, b.Name)) // peer-9, peer-10
	})
	for _, peer := range peers {
		if blocks := blocksOn(placement, peer.ID); len(blocks) > 0 {
			fmt.Fprintf(d.out, "  %s has %s\n", peer.Name, strings.Join(blocks, " "))
		}
	}
}

// storeSample makes the sample's folder and stores the sample. A peer with a mount takes files only through that mount.
func storeSample(ctx context.Context, client *admin.Client) error {
	st, err := client.Status(ctx)
	if err != nil {
		return err
	}

	mountPoint := st.Self.Mount
	folder := path.Dir(peerconf.DevSample)
	if mountPoint == "" {
		err = client.MakePrivateDir(ctx, folder)
	} else {
		err = os.Mkdir(filepath.Join(mountPoint, folder), 0o700)
	}
	if err != nil {
		return err
	}
	if _, err := client.SetLayout(ctx, folder, sampleLayout); err != nil {
		return err
	}

	text := bytes.NewReader(sampleText())
	if mountPoint == "" {
		return client.PutFile(ctx, admin.FileAsk{Path: peerconf.DevSample, Mode: 0o644}, text)
	}
	root, err := os.OpenRoot(filepath.Join(mountPoint, folder))
	if err != nil {
		return err
	}
	defer root.Close()
	_, err = drafts.Store(ctx, root, path.Base(peerconf.DevSample), text, drafts.AtomicWriteOptions{Mode: 0o644})
	return err
}

// awaitSample returns where the sample is, once its blocks have moved from the log to the peers' disks, and the
// peers have reported them.
func awaitSample(ctx context.Context, client *admin.Client) (admin.Where, error) {
	inLog := func(extent admin.Extent) bool {
		return slices.ContainsFunc(extent.Replicas, func(r admin.Replica) bool { return r.State == check.Writing })
	}
	for {
		where, err := client.Where(ctx, peerconf.DevSample)
		if err != nil {
			return where, err
		}
		st, err := client.Status(ctx)
		if err != nil {
			return where, err
		}

		unreported := func(p admin.PeerStatus) bool {
			return p.StoredBytes < int64(len(blocksOn(where, p.ID)))*blockstore.Size
		}
		if !slices.ContainsFunc(where.Extents, inLog) && !slices.ContainsFunc(st.Peers, unreported) {
			return where, nil
		}
		if !clock.Sleep(ctx, 50*time.Millisecond) {
			return where, ctx.Err()
		}
	}
}

// blocksOn returns the numbers of the sample's blocks of which a peer has a good replica.
func blocksOn(where admin.Where, peer string) []string {
	var blocks []string
	for _, extent := range where.Extents {
		if slices.Contains(extent.Replicas, admin.Replica{Peer: peer, State: check.OK}) {
			blocks = append(blocks, strconv.FormatInt(extent.Offset/blockstore.Size, 10))
		}
	}
	return blocks
}
