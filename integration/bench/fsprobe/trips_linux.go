package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const (
	tripTimes    = 11 // how often each operation is done
	transactions = 10 // SQLite transactions, one after the other
)

// roundTripProbe measures single operations on a mount whose machine is a round trip away from the others. It works in
// two directories: another machine looks into one of them before each operation, and never into the other.
type roundTripProbe struct {
	shared, own string
	other       string // the shared directory on the other mount
	rtt         time.Duration
}

// measureRoundTrips prints a line for each operation: its name and the round trips that it takes.
func measureRoundTrips(mount, other string, rtt time.Duration) {
	name := fmt.Sprintf("trips.%d", os.Getpid())
	j := roundTripProbe{filepath.Join(mount, name, "shared"), filepath.Join(mount, name, "own"),
		filepath.Join(other, name, "shared"), rtt}
	exitOnError(os.MkdirAll(j.shared, 0o755))
	exitOnError(os.MkdirAll(j.own, 0o755))
	defer os.RemoveAll(filepath.Join(mount, name))
	f := filepath.Join(j.shared, "file")
	buf := make([]byte, 4096)
	fillRandom(buf, 5)
	exitOnError(os.WriteFile(f, buf, 0o644))

	k := 0
	j.measure("rename", func() func() {
		k++
		return func() { exitOnError(os.Rename(f, f+strconv.Itoa(k))); f += strconv.Itoa(k) }
	})
	j.measure("create_write_close", func() func() {
		k++
		return func() { exitOnError(os.WriteFile(filepath.Join(j.shared, strconv.Itoa(k)), buf, 0o644)) }
	})
	j.measure("create_write_100_close", func() func() {
		k++
		return func() { exitOnError(os.WriteFile(filepath.Join(j.shared, strconv.Itoa(k)), buf[:100], 0o644)) }
	})
	j.measure("rewrite_truncated", func() func() {
		return func() { exitOnError(os.WriteFile(f, buf, 0o644)) }
	})
	j.measure("close_after_4k", func() func() {
		w := open(f)
		_, err := w.Write(buf)
		exitOnError(err)
		return func() { exitOnError(w.Close()) }
	})

	w := open(f)
	defer w.Close()
	j.measure("write_fsync", func() func() {
		return func() {
			_, err := w.WriteAt(buf, 0)
			exitOnError(errors.Join(err, w.Sync()))
		}
	})

	j.measureLocks("", w)
	exitOnError(os.WriteFile(filepath.Join(j.own, "file"), buf, 0o644))
	w = open(filepath.Join(j.own, "file"))
	defer w.Close()
	j.measureLocks("_own", w)
	j.measureSQLite()
}

func open(path string) *os.File {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	exitOnError(err)
	return f
}

// measureLocks measures a lock and its release on a file.
func (p roundTripProbe) measureLocks(kind string, f *os.File) {
	set := func(typ int16) func() {
		return func() { exitOnError(unix.FcntlFlock(f.Fd(), unix.F_SETLK, &unix.Flock_t{Type: typ})) }
	}
	p.measure("lock"+kind, func() func() { set(unix.F_UNLCK)(); return set(unix.F_WRLCK) })
	p.measure("unlock"+kind, func() func() { set(unix.F_WRLCK)(); return set(unix.F_UNLCK) })
}

// measure prints the time of an operation. Other work on the machine makes some of them slower, so the third fastest
// counts. prepare returns the operation for the next time.
func (p roundTripProbe) measure(name string, prepare func() (operation func())) {
	var times []time.Duration
	for range tripTimes {
		operation := prepare()
		p.statFromOtherMount()
		start := time.Now()
		operation()
		times = append(times, time.Since(start))
	}
	slices.Sort(times)
	p.print(name, times[2])
}

func (p roundTripProbe) print(name string, took time.Duration) {
	fmt.Printf("%s %.1f\n", name, float64(took)/float64(p.rtt))
}

// statFromOtherMount has the other machine look at everything in the shared directory.
func (p roundTripProbe) statFromOtherMount() {
	entries, err := os.ReadDir(p.other)
	exitOnError(err)
	for _, e := range entries {
		_, err := e.Info()
		exitOnError(err)
	}
}

// measureSQLite measures a transaction of SQLite with its rollback journal, in the own directory.
func (p roundTripProbe) measureSQLite() {
	program, err := exec.LookPath("sqlite3")
	if err != nil {
		return
	}
	run := func(text string) {
		cmd := exec.Command(program, "-bail", filepath.Join(p.own, "db"))
		cmd.Stdin = strings.NewReader(text)
		cmd.Stdout = os.Stderr
		cmd.Stderr = os.Stderr
		exitOnError(cmd.Run())
	}
	run("create table t(n integer);")
	start := time.Now()
	run(strings.Repeat("insert into t values(1);\n", transactions))
	p.print("sqlite_transaction_own", time.Since(start)/transactions)
}
