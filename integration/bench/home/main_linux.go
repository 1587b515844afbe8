// Command home measures dfs on the hardware of a home: shaped links and modelled disks. Raw TCP and ext4 show the limit
// of that hardware, and other systems such as MooseFS, sshfs and Syncthing run on it too. `make bench ONLY=home` calls
// it, and -help lists the rows. Those with a size belong to `make bench ONLY=terabytes`, and run only if they are
// named.
//
// A trial is one row for one system. It is a process with its own mounts, networks and process ids, so several may run
// at once. Its files are in memory, so that only the shaped or modelled hardware is slow; only the rows of `make bench
// ONLY=training` use a real disk. Trials verify the bytes that they move.
//
// It needs root, 4 GiB of memory (the row webdav 12), /dev/fuse, loop devices, iproute2, nftables, e2fsprogs,
// inotify-tools, sqlite3, git, rsync, python3, python3-numpy, samba, smbclient, curl and restic.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"dfs/integration/harness"
)

const allSystems = "tcp,ext4,moosefs,sshfs,syncthing,rsync,restic,rclone,zip,parallel,base,dfs"

var (
	bin      = flag.String("bin", "bin", "`directory` with the programs to measure")
	base     = flag.String("base", "", "`directory` with the programs to compare with")
	rowNames = flag.String("rows", "", "rows to measure, with commas (default all)")
	systems  = flag.String("systems", allSystems, "systems, if a row has them")
	rounds   = flag.Int("rounds", 1, "rounds, in which the systems alternate")
	scale    = flag.Float64("scale", 1, "factor for the amounts of data")
	mbit     = flag.Int("mbit", 100, "rate of the links")
	rtt      = flag.Duration("rtt", 80*time.Millisecond, "round trip in the rows sqlite and save*")
	window   = flag.Duration("window", time.Minute, "time for which an idle laptop is watched; long pause of warm")
	patient  = flag.Bool("patient", false, "keep the shipped waits before a mount rests and a file is defragmented")
	ages     = flag.Int("snapshots", 10, "snapshots in the rows aged and fsck")
	oldDir   = flag.Bool("old-dir", false, "write into directories that another machine has created")
	flags    = flag.String("flags", "", "further flags for each dfsd of -bin")
	keep     = flag.String("keep", "", "`directory` for the logs and the disk's requests of each trial")
	diskDir  = flag.String("disk", "/var/tmp", "`directory` on a real disk, for the data of the training rows")
	timeout  = flag.Duration("timeout", 30*time.Minute, "time limit of a trial")
)

// benchmark is one workload on one kind of hardware.
type benchmark struct {
	name, about string
	others      []string // systems besides dfs; tcp and ext4 are limits for the row's first figure
	measure     func(*trial)
}

var rows = slices.Concat(hardwareRows, folderRows, costRows, paceRows, syncRows, featureRows, trainingRows)

// groups are names for several rows.
var groups = map[string][]benchmark{
	"old":      folderRows,
	"cost":     costRows,
	"pace":     paceRows,
	"sync":     syncRows,
	"features": featureRows,
	"training": trainingRows,
}

var hardwareRows = []benchmark{
	{"write", "a laptop writes photos to two servers", []string{"tcp", "moosefs"}, laptopWrites},
	{"read", "a laptop reads a large file", []string{"tcp", "moosefs"}, laptopReads},
	{"slow", "writes beside a third peer on a tenth of the link", nil, besideSlowPeer},
	{"far", "writes beside a third copy behind 10 Mbit/s and 40 ms", nil, besideFarPeer},
	{"watch", "a source tree is copied while another machine watches with inotify", nil, watchedCopy},
	{"convert", "conversion to stripes of 2+1 on three peers", []string{"tcp"}, conversion},
	{"stream", "a large file on the writer's hard disk", []string{"ext4", "moosefs"}, streamOnDisk},
	{"photo", "photos on the writer's hard disk", []string{"ext4", "moosefs"}, photosOnDisk},
	{"overwrite", "a large file on the writer's hard disk is overwritten", nil, imageOnDisk},
	{"edit", "files of 64 KiB on the writer's hard disk are overwritten", nil, editsOnDisk},
	{"rename", "renames while another peer streams to a hard disk", nil, renamesBesideStream(harness.HardDisk)},
	{"rename-sd", "renames while another peer streams to an SD card", nil, renamesBesideStream(harness.SDCard)},
	{"sweep", "a sweep of a hard disk", nil, sweep},
	{"start", "a start after a power cut at rest", nil, startAfterCut},
	{"scrub", "a requested scrub of a hard disk", nil, scrub},
	{"warm", "a second run on 4,000 cached files", []string{"ext4", "moosefs"}, secondRuns},
	{"samba", "Samba adds photos to a folder of 10,000", []string{"ext4"}, photosBySamba},
}

var mounted, allOthers = []string{"sshfs", "moosefs"}, []string{"sshfs", "moosefs", "syncthing"}

// costRows run in the home of docs/guide.md.
var costRows = []benchmark{
	{"idle", "an idle laptop", allOthers, idleLaptop},
	{"idle-open", "an idle laptop with an open file and a shell in the drive", mounted, idleWithOpenFile},
	{"idle-log", "an idle laptop while the server appends a line each second", allOthers, idleBesideLog},
	{"commit", "SQLite (WAL) on the server, in an old directory", []string{"ext4"}, commitsOnServer(200, 0)},
	{"aged", "an image with 1 % overwritten after each snapshot", nil, agedImage},
	{"fsck", "checks of such an image, and of packed small files", nil, checkCosts},
	{"sqlite", "SQLite (WAL) on the laptop", mounted, databaseFromAfar},
	{"save", "the laptop saves a document in place", mounted, savesFromAfar},
	{"small", "the laptop reads 1,000 small files in a row", mounted, smallFilesFromAfar},
	{"seek", "the laptop seeks in a video at 40 ms", mounted, seeksFromAfar},
	{"scattered", "the laptop samples a mapped file, and tags a song", mounted, scatteredReads},
	{"streams", "the laptop reads two parts of a file by turns at 40 ms", mounted, alternatingStreams},
	{"cipher", "a peer without AES instructions reads a PC's new file", nil, readsWithoutAES},
}

var copiers = []string{"syncthing", "rsync"}

// syncRows have a server, and a laptop with a synced folder.
var syncRows = []benchmark{
	{"sync-save", "a document is saved in a synced folder", copiers, syncedSaves},
	{"sync-edit", "4 KiB are changed in a synced file of 16 MiB", copiers, syncedEdit},
	{"sync-move", "a synced folder of 20 photos is renamed", copiers, syncedRename},
	{"sync-idle", "an idle laptop with a synced folder", []string{"syncthing"}, syncedIdle},
	{"sync-tree", "the first copy of Go's source tree", copiers, syncedTree},
	{"sync-photo", "the first copy of 300 photos", copiers, syncedPhotos},
	{"sync-many", "one change among 200,000 synced files", copiers, syncedManyFiles},
}

// concurrentRows lists rows that only count, or mostly wait. All trials of such a list run at once in each round.
var concurrentRows = [][]string{
	{"idle", "idle-open", "idle-log"}, {"commit", "aged", "fsck"}, {"sqlite", "save"}, {"small", "seek"},
	{"sync-save", "sync-edit", "sync-move", "sync-idle"}, {"commit-1", "commit-30", "save-1", "save-30"},
}

// rivalPrograms lists the programs that the other systems need, and their Debian packages.
var rivalPrograms = []struct{ system, program, packages string }{
	{"moosefs", "mfsmaster", "moosefs-{master,chunkserver,client}"},
	{"sshfs", "sshfs", "sshfs openssh-server"},
	{"sshfs", "sshd", "openssh-server"},
	{"syncthing", "syncthing", "syncthing"},
	{"rsync", "rsync", "rsync"},
	{"restic", "restic", "restic"},
	{"rclone", "rclone", "rclone"},
	{"zip", "zip", "zip"},
	{"parallel", "parallel", "parallel"},
}

func main() {
	flag.Usage = func() {
		flag.PrintDefaults()
		fmt.Fprintln(os.Stderr, "Rows:")
		for _, r := range rows {
			fmt.Fprintf(os.Stderr, "  %-10s %s\n", r.name, r.about)
		}
		for _, name := range slices.Sorted(maps.Keys(groups)) {
			g := groups[name]
			fmt.Fprintf(os.Stderr, "  %-10s the rows from %s to %s\n", name, g[0].name, g[len(g)-1].name)
		}
		for _, k := range sizedRows {
			fmt.Fprintf(os.Stderr, "  %-10s N %s; steps: %s\n", k.name+":N", k.about, strings.Join(k.steps, ","))
		}
	}

	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	run := compareSystems
	if os.Getenv(trialVariable) != "" {
		run = runTrial
	}
	if err := run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "home:", err)
		os.Exit(1)
	}
}

// compareSystems measures the chosen rows, and prints a table for each. A failed trial does not stop the others.
func compareSystems(ctx context.Context) (failures error) {
	chosen, err := findRows(*rowNames)
	switch {
	case err != nil:
		return err
	case flag.NArg() > 0 || *rounds < 1 || *scale <= 0 || *mbit < 10:
		return errors.New("give only flags, with -rounds and -scale above 0 and -mbit from 10; see -help")
	case len(chosen) == 0:
		return errors.New("these rows have none of the steps; see -help")
	case os.Geteuid() != 0:
		return errors.New("namespaces and loop devices need root; use sudo")
	}

	os.Setenv("PATH", os.Getenv("PATH")+":/usr/sbin:/sbin")
	wanted := map[string]bool{}
	for s := range strings.SplitSeq(*systems, ",") {
		wanted[s] = s != "base" || *base != ""
	}
	for _, r := range rivalPrograms {
		if _, err := exec.LookPath(r.program); err != nil && wanted[r.system] {
			fmt.Printf("%s is left out: apt install %s\n", r.system, r.packages)
			wanted[r.system] = false
		}
	}

	if slices.ContainsFunc(chosen, func(r benchmark) bool { return r.name == "snapshot" }) {
		dir, err := os.MkdirTemp("", "dfs-home-repository-")
		if err != nil {
			return err
		}
		defer os.RemoveAll(dir)
		if err := shareRepository(dir); err != nil {
			return err
		}
	}

	var tables []*resultTable
	for _, r := range chosen {
		order := slices.Concat(r.others, []string{"base", "dfs"})
		if wanted["base"] && lacksFeature(*base, r) {
			order = append(slices.Clone(r.others), "dfs")
		}
		if order = slices.DeleteFunc(order, func(s string) bool { return !wanted[s] }); len(order) == 0 {
			return fmt.Errorf("the row %s has none of the systems %s; see -help", r.name, *systems)
		}
		tables = append(tables, newTable(r, order))
	}

	for rest := tables; len(rest) > 0; {
		n := 1
		for n < len(rest) && runTogether(rest[0].row, rest[n].row) {
			n++
		}
		trials := *rounds
		if takesTurns(rest[0].row) {
			trials = 1
		}
		for round := 1; round <= trials; round++ {
			failures = errors.Join(failures, runRound(ctx, rest[:n], round))
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
		}
		for _, results := range rest[:n] {
			results.print(os.Stdout)
		}
		rest = rest[n:]
	}

	printSummary(os.Stdout, tables)
	return failures
}

// lacksFeature reports whether the programs in a directory are too old for a row.
func lacksFeature(dir string, r benchmark) bool {
	if r.name == "watch" {
		help, _ := exec.Command(filepath.Join(dir, "dfsd"), "up", "--help").CombinedOutput()
		return !strings.Contains(string(help), "--inotify")
	}
	return strings.HasPrefix(r.name, "sync-") && !canSync(dir)
}

func runTogether(a, b benchmark) bool {
	return slices.ContainsFunc(concurrentRows, func(names []string) bool {
		return slices.Contains(names, a.name) && slices.Contains(names, b.name)
	})
}

func takesTurns(r benchmark) bool {
	return r.isIn(turnRows) || r.isIn(trainingTurnRows)
}

func (r benchmark) isIn(list []benchmark) bool {
	return slices.ContainsFunc(list, func(other benchmark) bool { return other.name == r.name })
}

// runRound adds one trial of each system to the tables.
func runRound(ctx context.Context, tables []*resultTable, round int) (failures error) {
	var running sync.WaitGroup
	var mu sync.Mutex
	run := func(results *resultTable, system string, tn turn) {
		name := fmt.Sprint(results.row.name, ".", system, ".", round)
		began := time.Now()
		figures, err := spawnTrial(ctx, name, tn)
		if ctx.Err() != nil {
			return
		}

		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			failures = errors.Join(failures, fmt.Errorf("%s: %w", name, err))
			figures = []measurement{{Name: "FAILED in round", Value: float64(round), Headline: true}}
		}
		fmt.Fprintf(os.Stderr, "%s took %.0f s: %s %.4g\n", name, time.Since(began).Seconds(),
			figures[0].Name, figures[0].Value)
		results.add(system, figures)
	}

	for _, results := range tables {
		order := slices.Clone(results.systems)
		if round%2 == 0 {
			slices.Reverse(order)
		}

		shared := newTurn()
		for _, system := range order {
			if takesTurns(results.row) {
				running.Go(func() { run(results, system, shared) })
				continue
			}
			running.Go(func() { run(results, system, newTurn()) })
			if !runTogether(results.row, results.row) {
				running.Wait()
			}
		}
	}
	running.Wait()
	return failures
}

// findRows returns the rows in a list with commas, or all for an empty list.
func findRows(list string) (found []benchmark, err error) {
	if list == "" {
		return rows, nil
	}
	for name := range strings.SplitSeq(list, ",") {
		if groups[name] != nil {
			found = append(found, groups[name]...)
			continue
		}
		if strings.Contains(name, ":") {
			sized, err := sizedRow(name)
			if err != nil {
				return nil, err
			}
			found = append(found, sized...)
			continue
		}
		i := slices.IndexFunc(rows, func(r benchmark) bool { return r.name == name })
		if i < 0 {
			return nil, fmt.Errorf("there is no row %q; see -help", name)
		}
		found = append(found, rows[i])
	}
	return found, nil
}
