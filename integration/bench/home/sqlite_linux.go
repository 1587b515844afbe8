package main

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"dfs/integration/harness"
)

// startInteractive runs a program until the scope ends. The result sends it a line, and checks the line that it
// answers.
func (t *trial) startInteractive(cmd *exec.Cmd) func(line, want string) {
	in, err := cmd.StdinPipe()
	t.check(err)
	out, err := cmd.StdoutPipe()
	t.check(err)
	cmd.Stderr = os.Stderr
	t.check(cmd.Start())

	t.Cleanup(func() {
		in.Close()
		if err := cmd.Wait(); err != nil {
			t.Errorf("%s: %v", cmd, err)
		}
	})

	answers := bufio.NewScanner(out)
	return func(line, want string) {
		_, err := fmt.Fprintln(in, line)
		t.check(err)
		if !answers.Scan() || answers.Text() != want {
			t.Fatalf("%s: got %q, want %q", line, answers.Text(), want)
		}
	}
}

// sqliteSession is a connection to SQLite.
type sqliteSession struct {
	send func(line, want string)
	rows int
}

func (s *sqliteSession) commit() {
	s.send("insert into notes values (randomblob(200)); select changes();", "1")
	s.rows++
}

func (s *sqliteSession) query() { s.send("select count(*) from notes;", fmt.Sprint(s.rows)) }

// withDatabase creates a database on one machine, uses it on another, and checks it on the first.
func (t *trial) withDatabase(creator, user *machine, use func(*sqliteSession)) {
	harness.NeedProgram(t, "sqlite3", "sqlite3")
	t.check(os.Mkdir(filepath.Join(creator.mount, "notes"), 0o755))
	var db sqliteSession
	session := func(m *machine, work func()) {
		t.withCleanups(func() {
			db.send = t.startInteractive(exec.Command("sqlite3", "-bail", filepath.Join(m.mount, "notes", "db")))
			db.send("pragma synchronous=full; pragma journal_mode=wal;", "wal")
			work()
			db.query()
		})
		time.Sleep(settleTime) // MooseFS caches attributes for a second
	}
	session(creator, func() { db.send("create table notes (body); select 1;", "1") })
	session(user, func() {
		db.commit() // creates the WAL
		use(&db)
	})
	session(creator, func() { db.send("pragma integrity_check;", "ok") })
}

func commitsOnServer(commits int, pause time.Duration) func(*trial) {
	return func(t *trial) { t.countFlushes(scaled(commits), pause) }
}

func (t *trial) countFlushes(commits int, pause time.Duration) {
	server := t.withDisk(harness.HardDisk)
	desktop := &machine{}
	if t.system == "ext4" {
		server.mount, desktop.mount = server.disk.Dir, server.disk.Dir
	} else {
		t.startHome(server, desktop, &machine{})
	}
	t.withDatabase(desktop, server, func(db *sqliteSession) {
		t.syncDisk(server.disk)
		work := t.countDiskWork(server.disk, func() {
			for range commits {
				db.commit()
				time.Sleep(pause)
			}
			time.Sleep(settleTime)
		})
		t.headline("flushes for a commit", float64(work.Flushes)/float64(commits))
		t.report("KiB written for a commit", float64(work.Written)/1024/float64(commits))
	})
}

func databaseFromAfar(t *trial) {
	_, desktop, laptop := t.startWithFarLaptop()
	t.withDatabase(desktop, laptop, func(db *sqliteSession) {
		t.reportTrips(laptop, "round trips for a commit", db.commit)
		t.reportTrips(laptop, "round trips for a query", db.query)
	})
}
