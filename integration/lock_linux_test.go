package integration

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/cluster/admin"
	"dfs/integration/harness"
)

// Locks hold across mounts. No update under a lock is lost, SQLite works on one database from all mounts at once, and
// when the daemon that has a lock is killed or frozen, the lock goes to a waiter.
func TestLocksHoldAcrossMounts(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{})
	var mounts []string
	for _, p := range c.Peers() {
		mounts = append(mounts, p.Mount)
	}
	t.Run("tested", func(t *testing.T) { checkGetLock(t, c.Peers()) })
	t.Run("counter under fcntl", func(t *testing.T) { countUnderLocks(t, mounts, "fcntl", setLock) })
	t.Run("counter under flock", func(t *testing.T) { countUnderLocks(t, mounts, "flock", setFlock) })
	t.Run("size", func(t *testing.T) { growUnderLocks(t, mounts) })
	t.Run("deadlock", func(t *testing.T) { checkDeadlockDetection(t, mounts[0], mounts[1]) })
	t.Run("sqlite", func(t *testing.T) { checkSharedDatabase(t, mounts) })
	t.Run("listed", func(t *testing.T) { checkDelegatedLockIsListed(t, c.Peer(1), c.Peer(2)) })
	t.Run("killed", func(t *testing.T) { checkKilledHolder(t, c.Peer(2), c.Peer(3)) })
	t.Run("frozen", func(t *testing.T) { checkFrozenHolder(t, c.Peer(2), c.Peer(3)) })
}

// checkGetLock checks that F_GETLK sees each lock and unlock of another mount at once, and adds nothing to the log.
// Samba calls it for each read.
func checkGetLock(t *testing.T, peers []*harness.Peer) {
	var fds []int
	for _, p := range peers {
		f, err := os.OpenFile(p.Path("tested"), os.O_RDWR|os.O_CREATE, 0o644)
		must(t, err)
		defer f.Close()
		fds = append(fds, int(f.Fd()))
	}

	wantLockType := func(i int, want int16) {
		l := unix.Flock_t{Type: unix.F_WRLCK}
		if err := unix.FcntlFlock(uintptr(fds[i%len(fds)]), unix.F_GETLK, &l); err != nil || l.Type != want {
			t.Fatalf("F_GETLK finds type %d (%v), want %d", l.Type, err, want)
		}
	}

	for i := range 30 {
		for _, typ := range []int16{unix.F_WRLCK, unix.F_UNLCK} {
			must(t, setLock(fds[i%len(fds)], typ))
			wantLockType(i+1+i%2, typ)
		}
	}

	const calls = 300
	before := peers[0].Status().Cluster.Index
	for i := range calls {
		wantLockType(i, unix.F_UNLCK)
	}
	if n := peers[0].Status().Cluster.Index - before; n > calls/3 { // background work adds some
		t.Errorf("%d calls have added %d entries to the log", calls, n)
	}
}

// countUnderLocks runs a program on each mount that increments a shared number under a lock. It checks that no
// increment is lost.
func countUnderLocks(t *testing.T, mounts []string, name string, set lockFunc) {
	rounds := 40
	if harness.Soak() {
		rounds = 2000
	}
	if err := os.WriteFile(mounts[0]+"/"+name, []byte("0"), 0o644); err != nil {
		t.Fatal(err)
	}

	began := time.Now()
	var work sync.WaitGroup
	for _, m := range mounts {
		work.Go(func() {
			if err := incrementCounter(m+"/"+name, rounds, set); err != nil {
				t.Errorf("%s: %v", m, err)
			}
		})
	}
	work.Wait()

	t.Logf("%d additions in %v", rounds*len(mounts), time.Since(began))
	logUncontended(t, mounts[1]+"/"+name, set)
	for _, m := range mounts {
		if b, err := os.ReadFile(m + "/" + name); err != nil || string(b) != strconv.Itoa(rounds*len(mounts)) {
			t.Errorf("%s: %q, %v, want %d", m, b, err, rounds*len(mounts))
		}
	}
}

// growUnderLocks has two mounts read a file to its end and add a byte, under a lock. A third one changes the file's
// mode all the time, so that the kernels ignore many replies with its size.
func growUnderLocks(t *testing.T, mounts []string) {
	const rounds = 60
	if err := os.WriteFile(mounts[0]+"/grows", nil, 0o644); err != nil {
		t.Fatal(err)
	}

	grow := func(path string) error {
		f, err := os.OpenFile(path, os.O_RDWR, 0)
		if err != nil {
			return err
		}
		defer f.Close()

		fd := int(f.Fd())
		b := make([]byte, 4*rounds)
		for range rounds {
			if err := setFlock(fd, unix.F_WRLCK); err != nil {
				return err
			}
			n, err := unix.Pread(fd, b, 0)
			if err == nil {
				_, err = unix.Pwrite(fd, []byte{1}, int64(n))
			}
			if err := errors.Join(err, setFlock(fd, unix.F_UNLCK)); err != nil {
				return err
			}
		}
		return nil
	}

	ended := make(chan error, 2)
	for _, m := range mounts[:2] {
		go func() { ended <- grow(m + "/grows") }()
	}
	for k := 0; len(ended) < 2; k++ {
		if err := os.Chmod(mounts[2]+"/grows", 0o640|os.FileMode(k%2*4)); err != nil {
			t.Error(err)
			break
		}
	}

	if err := errors.Join(<-ended, <-ended); err != nil {
		t.Fatal(err)
	}
	if b, err := os.ReadFile(mounts[2] + "/grows"); err != nil || len(b) != 2*rounds {
		t.Errorf("%d bytes of %d, %v", len(b), 2*rounds, err)
	}
}

// logUncontended logs the time of an uncontended lock and unlock.
func logUncontended(t *testing.T, path string, set lockFunc) {
	fd, err := unix.Open(path, unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fd)

	const times = 100
	began := time.Now()
	for range times {
		if err := errors.Join(set(fd, unix.F_WRLCK), set(fd, unix.F_UNLCK)); err != nil {
			t.Fatal(err)
		}
	}
	t.Logf("a lock and its unlock take %v", time.Since(began)/times)
}

// incrementCounter increments the number in a file several times. It locks the file each time and never closes it.
func incrementCounter(path string, times int, set lockFunc) error {
	fd, err := unix.Open(path, unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)

	for range times {
		if err := set(fd, unix.F_WRLCK); err != nil {
			return fmt.Errorf("lock: %w", err)
		}
		b := make([]byte, 20)
		n, err := unix.Pread(fd, b, 0)
		if err != nil {
			return err
		}

		k, err := strconv.Atoi(string(b[:n]))
		if err != nil {
			return err
		}
		if _, err := unix.Pwrite(fd, strconv.AppendInt(nil, int64(k)+1, 10), 0); err != nil {
			return err
		}
		if err := set(fd, unix.F_UNLCK); err != nil {
			return fmt.Errorf("unlock: %w", err)
		}
	}
	return nil
}

// lockFunc locks or unlocks a whole file: typ is unix.F_WRLCK or F_UNLCK.
type lockFunc func(fd int, typ int16) error

func setLock(fd int, typ int16) error {
	return unix.FcntlFlock(uintptr(fd), unix.F_SETLKW, &unix.Flock_t{Type: typ})
}

func setFlock(fd int, typ int16) error {
	how := unix.LOCK_EX
	if typ == unix.F_UNLCK {
		how = unix.LOCK_UN
	}
	for {
		if err := unix.Flock(fd, how); err != unix.EINTR {
			return err
		}
	}
}

// checkDeadlockDetection creates a deadlock between programs on two mounts. Exactly one of them gets EDEADLK, and then
// the other gets its lock.
func checkDeadlockDetection(t *testing.T, mounts ...string) {
	files := []string{"/one", "/other"}
	for _, name := range files {
		if err := os.WriteFile(mounts[0]+name, nil, 0o644); err != nil {
			t.Fatal(err)
		}
	}

	var locked sync.WaitGroup
	locked.Add(len(mounts))
	outcomes := make(chan error, len(mounts))
	for i, m := range mounts {
		go func() {
			own, err := os.OpenFile(m+files[i], os.O_RDWR, 0)
			if err == nil {
				defer own.Close()
				err = setLock(int(own.Fd()), unix.F_WRLCK)
			}
			others, oerr := os.OpenFile(m+files[1-i], os.O_RDWR, 0)
			locked.Done()
			if err = errors.Join(err, oerr); err == nil {
				defer others.Close()
				locked.Wait()
				err = setLock(int(others.Fd()), unix.F_WRLCK)
			}
			outcomes <- err
		}()
	}

	deadlocks := 0
	for range mounts {
		if err := <-outcomes; errors.Is(err, unix.EDEADLK) {
			deadlocks++
		} else if err != nil {
			t.Error(err)
		}
	}
	if deadlocks != 1 {
		t.Errorf("%d of two were told of the deadlock", deadlocks)
	}
}

// checkSharedDatabase inserts rows into one SQLite database from all mounts at once, with the rollback journal.
func checkSharedDatabase(t *testing.T, mounts []string) {
	sqlite := harness.NeedProgram(t, "sqlite3", "sqlite3")
	rows := 10
	if harness.Soak() {
		rows = 1000
	}

	ask := func(mount, text string) string {
		cmd := exec.Command(sqlite, "-bail", mount+"/shared.db")
		cmd.Stdin = strings.NewReader(".timeout 60000\n" + text)
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Errorf("sqlite3 on %s: %v: %s", mount, err, out)
		}
		return string(out)
	}

	ask(mounts[0], "create table t(who integer, n integer, unique(who, n));")
	var work sync.WaitGroup
	for i, m := range mounts {
		work.Go(func() {
			var text strings.Builder
			for n := range rows {
				fmt.Fprintf(&text, "insert into t values(%d, %d);\n", i, n)
			}
			if out := ask(m, text.String()); out != "" {
				t.Errorf("sqlite3 on %s: %s", m, out)
			}
		})
	}
	work.Wait()

	for _, m := range mounts {
		want := fmt.Sprintf("ok\n%d\n", rows*len(mounts))
		if got := ask(m, "pragma integrity_check; select count(*) from t;"); got != want {
			t.Errorf("%s: %q, want %q", m, got, want)
		}
	}
}

// checkDelegatedLockIsListed locks a file in a directory that no other machine has seen. Both machines list the lock as
// it is, and the other one cannot take it.
func checkDelegatedLockIsListed(t *testing.T, holder, other *harness.Peer) {
	if err := os.Mkdir(holder.Path("own"), 0o755); err != nil {
		t.Fatal(err)
	}
	fd, err := unix.Open(holder.Path("own", "file"), unix.O_CREAT|unix.O_RDWR|unix.O_CLOEXEC, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fd)

	if err := unix.FcntlFlock(uintptr(fd), unix.F_SETLK, &unix.Flock_t{
		Type:  unix.F_RDLCK,
		Start: 5,
		Len:   10,
	}); err != nil {
		t.Fatal(err)
	}

	for _, p := range []*harness.Peer{holder, other} {
		for _, path := range []string{"/own/file", ""} { // the other machine may not know of the file before it looks
			doc, err := p.Admin.Locks(t.Context(), path)
			if err != nil || len(doc.Files) != 1 || len(doc.Files[0].Held) != 1 || len(doc.Files[0].Waiting) != 0 {
				t.Fatalf("%s lists %+v, %v", p.Name(), doc, err)
			}
			if l := doc.Files[0].Held[0]; l.Mode != admin.LockShared || l.Offset != 5 || l.Length != 10 ||
				l.PID != uint32(os.Getpid()) {
				t.Errorf("%s lists %+v", p.Name(), l)
			}
		}
	}

	there, err := unix.Open(other.Path("own", "file"), unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(there)
	if err := unix.FcntlFlock(uintptr(there), unix.F_SETLK, &unix.Flock_t{Type: unix.F_WRLCK}); err != unix.EAGAIN {
		t.Errorf("a lock that another machine holds: %v", err)
	}
}

// checkKilledHolder kills all processes of the peer that has a lock, and checks that the waiter gets the lock.
func checkKilledHolder(t *testing.T, holder, waiter *harness.Peer) {
	if err := os.WriteFile(waiter.Path("precious"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	held, fd := lockAndOpen(t, holder, waiter, "precious")
	defer unix.Close(held)
	defer unix.Close(fd)

	doc, err := waiter.Admin.Users(t.Context(), "/precious")
	if err != nil || len(doc.Open) != 2 || len(doc.Silent) > 0 || doc.Open[0].PID != uint32(os.Getpid()) ||
		doc.Open[1].PID != uint32(os.Getpid()) || doc.Open[0].Peer == doc.Open[1].Peer {
		t.Errorf("it is open here, on two mounts, and lsof says %+v, %v", doc, err)
	}

	got := requestLock(t, waiter, "/precious", fd)
	began := time.Now()
	holder.Kill()
	holder.Up()
	if err := <-got; err != nil {
		t.Fatal(err)
	}
	t.Logf("the lock of a killed daemon was free after %v", time.Since(began))
	holder.WaitReady()
}

// checkFrozenHolder freezes the machine of the peer that has a lock. The waiter gets the lock within seconds, long
// before the half minute for which unwanted locks are kept. When the peer is back, its writes under the old lock are
// refused.
func checkFrozenHolder(t *testing.T, holder, waiter *harness.Peer) {
	if err := os.WriteFile(waiter.Path("cold"), []byte("old"), 0o644); err != nil {
		t.Fatal(err)
	}
	held, fd := lockAndOpen(t, holder, waiter, "cold")
	defer unix.Close(held)
	got := requestLock(t, waiter, "/cold", fd)

	holder.Freeze()
	began := time.Now()
	err := <-got
	took := time.Since(began)
	t.Logf("the lock of a frozen peer was free after %v", took)
	if err != nil || took > 25*time.Second {
		t.Errorf("the lock of a frozen peer was free after %v: %v", took, err)
	}

	if _, err := unix.Pwrite(fd, []byte("new"), 0); err != nil {
		t.Error(err)
	}
	if err := unix.Close(fd); err != nil {
		t.Error(err)
	}

	holder.Thaw()
	holder.WaitReady()
	if _, err := unix.Pwrite(held, []byte("late"), 0); err == nil && unix.Fsync(held) == nil {
		t.Error("written under a lock that is somebody else's by now")
	}
	for _, p := range []*harness.Peer{holder, waiter} {
		if b, err := os.ReadFile(p.Path("cold")); err != nil || string(b) != "new" {
			t.Errorf("%s reads %q, %v", p.Name(), b, err)
		}
	}
}

// lockAndOpen locks a file on one mount and opens it on another. It checks that the other mount cannot lock the file.
func lockAndOpen(t *testing.T, holder, waiter *harness.Peer, name string) (held, fd int) {
	t.Helper()
	held, err := unix.Open(holder.Path(name), unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err == nil {
		err = setLock(held, unix.F_WRLCK)
	}
	if err == nil {
		fd, err = unix.Open(waiter.Path(name), unix.O_RDWR|unix.O_CLOEXEC, 0)
	}
	if err != nil {
		t.Fatal(err)
	}

	if err := unix.FcntlFlock(uintptr(fd), unix.F_SETLK, &unix.Flock_t{Type: unix.F_WRLCK}); err != unix.EAGAIN {
		t.Fatalf("a lock that is held: %v", err)
	}
	return held, fd
}

// requestLock requests a lock that another mount has. It returns once the cluster knows of the request.
func requestLock(t *testing.T, p *harness.Peer, path string, fd int) <-chan error {
	t.Helper()
	got := make(chan error, 1)
	go func() { got <- setLock(fd, unix.F_WRLCK) }()
	for countWaiters(t, p, path) != 1 {
		sleep(10 * time.Millisecond)
	}
	return got
}

// countWaiters returns how many programs wait for a lock on a file, as dfsctl lists them.
func countWaiters(t *testing.T, p *harness.Peer, path string) int {
	t.Helper()
	doc, err := p.Admin.Locks(context.Background(), path)
	if err != nil || len(doc.Files) != 1 || len(doc.Files[0].Held) != 1 || doc.Files[0].Held[0].Mode != admin.LockExcl {
		t.Fatalf("%+v, %v", doc, err)
	}
	return len(doc.Files[0].Waiting)
}
