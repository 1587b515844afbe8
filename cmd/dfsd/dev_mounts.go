package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/pflag"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/mounttab"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/peerdir"
	"dfs/fs/mount"
	"dfs/fs/mount/echo"
	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
)

// prepareMounts decides whether the n peers mount the drive, and clears the mount points of earlier starts.
func (d *devCluster) prepareMounts(ctx context.Context, n int) error {
	if !d.noMountFlag {
		// Ctrl-C waits for the trial, which would otherwise leave its mount behind.
		err := runStep(context.WithoutCancel(ctx), "a trial mount", devTrialTimeout, func(context.Context) error {
			return mount.TryMount(peerconf.ResolveMountPoint(filepath.Join(d.dir, ".trial")))
		})
		d.usesMounts = err == nil
		if err != nil {
			fmt.Fprintf(d.out, "note: FUSE cannot be used here, so the peers start without mounts (%s)\n",
				fault.Text(err))
		}
		if next := fault.NextStep(err); next != "" {
			fmt.Fprintf(d.out, "To get mounts: %s\n", strings.TrimSuffix(next, ", or --no-mount"))
		}
	}

	for _, i := range d.peerNumbers(n) {
		err := runStep(ctx, "the check of "+d.displayMountDir(i), devStepTimeout, func(context.Context) error {
			return d.clearMountPoint(i)
		})
		if errors.Is(err, fault.Timeout) {
			return cli.Hint(err, "unmount it, or %s", otherDirHint)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// mountFlag returns the flag that replaces the mount which peer i remembers: the directory may have been renamed since.
// A mount point that the user has chosen stays.
func (d *devCluster) mountFlag(i int) string {
	if !d.usesMounts {
		return "--no-mount"
	}
	sources, err := peerconf.ReadSources(d.dataDir(i), pflag.NewFlagSet("", pflag.ContinueOnError), os.LookupEnv)
	if err == nil {
		v := sources.Values()["mount"]
		chosenByUser := v.Source == peerconf.FromStored && v.Text != "" &&
			!strings.HasSuffix(filepath.ToSlash(v.Text), fmt.Sprintf("/%d/mnt", i))
		if chosenByUser || v.Where == filepath.Join(d.dataDir(i), "dfsd.toml") {
			return "--no-mount=false"
		}
	}
	return "--mount=" + d.mountDir(i)
}

// inotifyFlags turns the events of peer i on.
func (d *devCluster) inotifyFlags(i int) []string {
	if !d.fileManagersFlag || !d.usesMounts || echo.CheckSupport() != nil {
		return nil
	}
	return d.flagUnlessSet(i, "inotify", echo.Watched)
}

// clearMountPoint frees the name of peer i's mount point. Files that were written there without a mount are kept beside
// it.
func (d *devCluster) clearMountPoint(i int) error {
	if peerdir.IsRunning(d.dataDir(i)) {
		return nil
	}

	point := d.realMountDir(i)

	// Several dead mounts may be stacked on one point.
	for mounttab.IsDead(point) {
		if err := mounttab.Detach(point); err != nil {
			return err
		}
	}

	d.removeMountPoint(i)
	if entries, _ := os.ReadDir(point); len(entries) == 0 {
		return nil
	}
	if err := mount.CheckPoint(point); err != nil && !errors.Is(err, fault.NotEmpty) {
		return nil // a link or another mount, which is left to the peer
	}

	suffix := time.Now().Format(".saved-20060102-150405")
	if err := os.Rename(point, point+suffix); err != nil {
		return oserr.Wrap("dev", err)
	}

	displayPath := cli.Printable(d.displayMountDir(i))
	fmt.Fprintf(d.out, "note: the files in %s were on the local disk, not in the drive; they are now in %s\n",
		displayPath, displayPath+suffix)
	return nil
}

// removeMountPoint removes the empty mount point of a stopped peer, so that a write there fails instead of landing on
// the local disk.
func (d *devCluster) removeMountPoint(i int) {
	if !peerdir.IsRunning(d.dataDir(i)) {
		_ = syscall.Rmdir(d.mountDir(i)) // anything but an empty directory stays
	}
}

// followRestarts removes the mount point again whenever peer i ends after the user has started it.
func (d *devCluster) followRestarts(ctx context.Context, i int) {
	point := d.realMountDir(i)
	mounted := false
	for range clock.Ticks(ctx, 200*time.Millisecond) {
		mounts, _ := mounttab.Mounts()
		if slices.ContainsFunc(mounts, func(m mounttab.Mount) bool { return m.Point == point }) {
			mounted = true
		} else if mounted && !peerdir.IsRunning(d.dataDir(i)) { // IsRunning takes the lock, so it could disturb a start
			d.removeMountPoint(i)
			mounted = false
		}
	}
}

// realMountDir returns peer i's mount point as the kernel names it, without a call to the mount.
func (d *devCluster) realMountDir(i int) string {
	return filepath.Join(peerconf.ResolveMountPoint(filepath.Dir(d.mountDir(i))), "mnt")
}
