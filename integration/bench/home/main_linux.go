// Command home measures dfs on the hardware of a home: shaped links and modelled disks. Raw TCP and ext4 show the limit
// of that hardware, and MooseFS runs on it too. `make bench ONLY=home` calls it, and -help lists the rows.
//
// A trial is one row for one system. It is a process with its own mounts, networks and process ids, so several may run
// at once. Its files are in memory, so that only the shaped or modelled hardware is slow. Each trial verifies the bytes
// that it has written, and their copies.
//
// It needs root, 4 GiB of memory, /dev/fuse, loop devices, iproute2, nftables and e2fsprogs.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"dfs/integration/harness"
)

var (
	bin      = flag.String("bin", "bin", "`directory` with the programs to measure")
	base     = flag.String("base", "", "`directory` with the programs to compare with")
	rowNames = flag.String("rows", "", "rows to measure, with commas (default all)")
	systems  = flag.String("systems", "tcp,ext4,moosefs,base,dfs", "systems to measure, in the rows that have them")
	rounds   = flag.Int("rounds", 1, "rounds, in which the systems alternate")
	scale    = flag.Float64("scale", 1, "factor for the amounts of data")
	mbit     = flag.Int("mbit", 100, "rate of the links")
	oldDir   = flag.Bool("old-dir", false, "write into directories that another machine has created")
	flags    = flag.String("flags", "", "further flags for each dfsd of -bin")
	keep     = flag.String("keep", "", "`directory` for the logs and the disk's requests of each trial")
	timeout  = flag.Duration("timeout", 10*time.Minute, "time limit of a trial")
)

// row is one workload on one kind of hardware.
type row struct {
	name, about string
	others      []string // systems besides dfs; tcp and ext4 are limits for the row's first figure
	measure     func(*trial)
}

var rows = []row{
	{"write", "a laptop writes photos to two servers", []string{"tcp", "moosefs"}, laptopWrites},
	{"read", "a laptop reads a large file", []string{"tcp", "moosefs"}, laptopReads},
	{"slow", "writes beside a third peer on a tenth of the link", nil, besideSlowPeer},
	{"far", "writes beside a third copy behind 10 Mbit/s and 40 ms", nil, besideFarPeer},
	{"convert", "conversion to stripes of 2+1 on three peers", []string{"tcp"}, conversion},
	{"stream", "a large file on the writer's hard disk", []string{"ext4", "moosefs"}, streamOnDisk},
	{"photo", "photos on the writer's hard disk", []string{"ext4", "moosefs"}, photosOnDisk},
	{"overwrite", "a large file on the writer's hard disk is overwritten", nil, imageOnDisk},
	{"edit", "files of 64 KiB on the writer's hard disk are overwritten", nil, editsOnDisk},
	{"rename", "renames while another peer streams to a hard disk", nil, renames(harness.HardDisk)},
	{"rename-sd", "renames while another peer streams to an SD card", nil, renames(harness.SDCard)},
	{"sweep", "a sweep of a hard disk", nil, sweep},
	{"start", "a start after a power cut at rest", nil, startAfterCut},
	{"scrub", "a requested scrub of a hard disk", nil, scrub},
}

func main() {
	flag.Usage = func() {
		flag.PrintDefaults()
		fmt.Fprintln(os.Stderr, "Rows:")
		for _, r := range rows {
			fmt.Fprintf(os.Stderr, "  %-10s %s\n", r.name, r.about)
		}
	}
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	run := compare
	if os.Getenv(trialVariable) != "" {
		run = runTrial
	}
	if err := run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "home:", err)
		os.Exit(1)
	}
}

// compare measures the chosen rows, and prints a table for each. A failed trial does not stop the others.
func compare(ctx context.Context) (failures error) {
	chosen, err := findRows(*rowNames)
	switch {
	case err != nil:
		return err
	case flag.NArg() > 0 || *rounds < 1 || *scale <= 0 || *mbit < 10:
		return errors.New("give only flags, with -rounds and -scale above 0 and -mbit from 10; see -help")
	case os.Geteuid() != 0:
		return errors.New("namespaces and loop devices need root; use sudo")
	}
	os.Setenv("PATH", os.Getenv("PATH")+":/usr/sbin:/sbin")
	wanted := map[string]bool{}
	for s := range strings.SplitSeq(*systems, ",") {
		wanted[s] = s != "base" || *base != ""
	}
	if _, err := exec.LookPath("mfsmaster"); err != nil && wanted["moosefs"] {
		fmt.Println("MooseFS is left out: apt install moosefs-{master,chunkserver,client}")
		wanted["moosefs"] = false
	}
	for _, r := range chosen {
		order := slices.Concat(r.others, []string{"base", "dfs"})
		if order = slices.DeleteFunc(order, func(s string) bool { return !wanted[s] }); len(order) == 0 {
			return fmt.Errorf("the row %s has none of the systems %s; see -help", r.name, *systems)
		}
		results := newTable(order)
		for round := 1; round <= *rounds; round++ {
			for _, system := range order {
				name, began := fmt.Sprint(r.name, ".", system, ".", round), time.Now()
				figures, err := spawnTrial(ctx, name)
				if ctx.Err() != nil {
					return context.Cause(ctx)
				}
				if err != nil {
					failures = errors.Join(failures, fmt.Errorf("%s: %w", name, err))
					figures = []figure{{"FAILED in round", float64(round)}}
				}
				fmt.Fprintf(os.Stderr, "%s took %.0f s: %s %.4g\n", name, time.Since(began).Seconds(),
					figures[0].Name, figures[0].Value)
				results.add(system, figures)
			}
			slices.Reverse(order)
		}
		results.print(os.Stdout, r.name+": "+r.about)
	}
	return failures
}

// findRows returns the rows in a list with commas, or all for an empty list.
func findRows(list string) (found []row, err error) {
	if list == "" {
		return rows, nil
	}
	for name := range strings.SplitSeq(list, ",") {
		i := slices.IndexFunc(rows, func(r row) bool { return r.name == name })
		if i < 0 {
			return nil, fmt.Errorf("there is no row %q; see -help", name)
		}
		found = append(found, rows[i])
	}
	return found, nil
}
