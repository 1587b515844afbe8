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
	t.Run("counter under fcntl", func(t *testing.T) { checkCounterUnderLocks(t, mounts, "fcntl", setLock) })
	t.Run("counter under flock", func(t *testing.T) { checkCounterUnderLocks(t, mounts, "flock", setFlock) })
	t.Run("size", func(t *testing.T) { checkGrowthUnderLocks(t, mounts) })
	t.Run("deadlock", func(t *testing.T) { checkDeadlockDetection(t, mounts[0], mounts[1]) })
	t.Run("sqlite", func(t *testing.T) { checkSharedDatabase(t, mounts) })
	t.Run("listed", func(t *testing.T) { checkDelegatedLockIsListed(t, c.Peer(1), c.Peer(2)) })
	t.Run("killed", func(t *testing.T) { checkKilledHolder(t, c.Peer(2), c.Peer(3)) })
	t.Run("frozen", func(t *testing.T) { checkFrozenHolder(t, c.Peer(2), c.Peer(3)) })
}

// The first mount begins with write-back caching, and loses it to the others in the middle of its work.
func TestLocksHoldInWriteBackTree(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{})
	newTree := func(t *testing.T, dir string, files ...string) (mounts []string) {
		must(t, os.Mkdir(c.Peer(2).Path(dir), 0o755))
		for _, file := range files {
			must(t, os.WriteFile(c.Peer(2).Path(dir, file), nil, 0o644))
		}
		acquireWriteBackTree(t, c.Peer(1), dir)
		return []string{c.Peer(1).Path(dir), c.Peer(2).Path(dir)}
	}

	for name, set := range map[string]lockFunc{"fcntl": setLock, "flock": setFlock} {
		t.Run(name, func(t *testing.T) { checkCounterUnderLocks(t, newTree(t, name, name), name, set) })
	}
	t.Run("sqlite", func(t *testing.T) { checkSharedDatabase(t, newTree(t, "sqlite", "shared.db")) })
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
		lock := unix.Flock_t{Type: unix.F_WRLCK}
		if err := unix.FcntlFlock(uintptr(fds[i%len(fds)]), unix.F_GETLK, &lock); err != nil || lock.Type != want {
			t.Fatalf("F_GETLK finds type %d (%v), want %d", lock.Type, err, want)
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

// checkCounterUnderLocks runs a program on each mount that increments a shared number under a lock. It checks that no
// increment is lost.
func checkCounterUnderLocks(t *testing.T, mounts []string, name string, set lockFunc) {
	rounds := 40
	if harness.Soak() {
		rounds = 2000
	}
	if err := os.WriteFile(mounts[0]+"/"+name, []byte("0"), 0o644); err != nil {
		t.Fatal(err)
	}

	start := time.Now()
	var wg sync.WaitGroup
	for _, mount := range mounts {
		wg.Go(func() {
			if err := incrementCounter(mount+"/"+name, rounds, set); err != nil {
				t.Errorf("%s: %v", mount, err)
			}
		})
	}
	wg.Wait()

	t.Logf("%d additions in %v", rounds*len(mounts), time.Since(start))
	logUncontended(t, mounts[1]+"/"+name, set)
	for _, mount := range mounts {
		if b, err := os.ReadFile(mount + "/" + name); err != nil || string(b) != strconv.Itoa(rounds*len(mounts)) {
			t.Errorf("%s: %q, %v, want %d", mount, b, err, rounds*len(mounts))
		}
	}
}

// checkGrowthUnderLocks has two mounts read a file to its end and add a byte, under a lock. A third one changes the
// file's mode all the time, so that the kernels ignore many replies with its size.
func checkGrowthUnderLocks(t *testing.T, mounts []string) {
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

	results := make(chan error, 2)
	for _, mount := range mounts[:2] {
		go func() { results <- grow(mount + "/grows") }()
	}
	for k := 0; len(results) < 2; k++ {
		if err := os.Chmod(mounts[2]+"/grows", 0o640|os.FileMode(k%2*4)); err != nil {
			t.Error(err)
			break
		}
	}

	if err := errors.Join(<-results, <-results); err != nil {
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
	start := time.Now()
	for range times {
		if err := errors.Join(set(fd, unix.F_WRLCK), set(fd, unix.F_UNLCK)); err != nil {
			t.Fatal(err)
		}
	}
	t.Logf("a lock and its unlock take %v", time.Since(start)/times)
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

		counter, err := strconv.Atoi(string(b[:n]))
		if err != nil {
			return err
		}
		if _, err := unix.Pwrite(fd, strconv.AppendInt(nil, int64(counter)+1, 10), 0); err != nil {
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
	for i, mount := range mounts {
		go func() {
			ownFile, err := os.OpenFile(mount+files[i], os.O_RDWR, 0)
			if err == nil {
				defer ownFile.Close()
				err = setLock(int(ownFile.Fd()), unix.F_WRLCK)
			}
			otherFile, openErr := os.OpenFile(mount+files[1-i], os.O_RDWR, 0)
			locked.Done()
			if err = errors.Join(err, openErr); err == nil {
				defer otherFile.Close()
				locked.Wait()
				err = setLock(int(otherFile.Fd()), unix.F_WRLCK)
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

	runSQL := func(mount, text string) string {
		cmd := exec.Command(sqlite, "-bail", mount+"/shared.db")
		cmd.Stdin = strings.NewReader(".timeout 60000\n" + text)
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Errorf("sqlite3 on %s: %v: %s", mount, err, out)
		}
		return string(out)
	}

	runSQL(mounts[0], "create table t(who integer, n integer, unique(who, n));")
	var wg sync.WaitGroup
	for i, m := range mounts {
		wg.Go(func() {
			var text strings.Builder
			for n := range rows {
				fmt.Fprintf(&text, "insert into t values(%d, %d);\n", i, n)
			}
			if out := runSQL(m, text.String()); out != "" {
				t.Errorf("sqlite3 on %s: %s", m, out)
			}
		})
	}
	wg.Wait()

	for _, m := range mounts {
		want := fmt.Sprintf("ok\n%d\n", rows*len(mounts))
		if got := runSQL(m, "pragma integrity_check; select count(*) from t;"); got != want {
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
			locks, err := p.Admin.Locks(t.Context(), path)
			if err != nil || len(locks.Files) != 1 || len(locks.Files[0].Held) != 1 ||
				len(locks.Files[0].Waiting) != 0 {
				t.Fatalf("%s lists %+v, %v", p.Name(), locks, err)
			}
			if lock := locks.Files[0].Held[0]; lock.Mode != admin.LockShared || lock.Offset != 5 || lock.Length != 10 ||
				lock.PID != uint32(os.Getpid()) {
				t.Errorf("%s lists %+v", p.Name(), lock)
			}
		}
	}

	otherFD, err := unix.Open(other.Path("own", "file"), unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(otherFD)
	if err := unix.FcntlFlock(uintptr(otherFD), unix.F_SETLK, &unix.Flock_t{Type: unix.F_WRLCK}); err != unix.EAGAIN {
		t.Errorf("a lock that another machine holds: %v", err)
	}
}

// checkKilledHolder kills all processes of the peer that has a lock, and checks that the waiter gets the lock.
func checkKilledHolder(t *testing.T, holder, waiter *harness.Peer) {
	if err := os.WriteFile(waiter.Path("precious"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	holderFD, waiterFD := lockAndOpen(t, holder, waiter, "precious")
	defer unix.Close(holderFD)
	defer unix.Close(waiterFD)

	users, err := waiter.Admin.Users(t.Context(), "/precious")
	if err != nil || len(users.Open) != 2 || len(users.Silent) > 0 || users.Open[0].PID != uint32(os.Getpid()) ||
		users.Open[1].PID != uint32(os.Getpid()) || users.Open[0].Peer == users.Open[1].Peer {
		t.Errorf("it is open here, on two mounts, and lsof says %+v, %v", users, err)
	}

	lockResult := requestLock(t, waiter, "/precious", waiterFD)
	start := time.Now()
	holder.Kill()
	holder.Up()
	if err := <-lockResult; err != nil {
		t.Fatal(err)
	}
	t.Logf("the lock of a killed daemon was free after %v", time.Since(start))
	holder.WaitReady()
}

// checkFrozenHolder freezes the machine of the peer that has a lock. The waiter gets the lock within seconds, long
// before the half minute for which unwanted locks are kept. When the peer is back, its writes under the old lock are
// refused.
func checkFrozenHolder(t *testing.T, holder, waiter *harness.Peer) {
	if err := os.WriteFile(waiter.Path("cold"), []byte("old"), 0o644); err != nil {
		t.Fatal(err)
	}
	holderFD, waiterFD := lockAndOpen(t, holder, waiter, "cold")
	defer unix.Close(holderFD)
	lockResult := requestLock(t, waiter, "/cold", waiterFD)

	holder.Freeze()
	start := time.Now()
	err := <-lockResult
	took := time.Since(start)
	t.Logf("the lock of a frozen peer was free after %v", took)
	if err != nil || took > 25*time.Second {
		t.Errorf("the lock of a frozen peer was free after %v: %v", took, err)
	}

	if _, err := unix.Pwrite(waiterFD, []byte("new"), 0); err != nil {
		t.Error(err)
	}
	if err := unix.Close(waiterFD); err != nil {
		t.Error(err)
	}

	holder.Thaw()
	holder.WaitReady()
	if _, err := unix.Pwrite(holderFD, []byte("late"), 0); err == nil && unix.Fsync(holderFD) == nil {
		t.Error("written under a lock that is somebody else's by now")
	}
	for _, p := range []*harness.Peer{holder, waiter} {
		if b, err := os.ReadFile(p.Path("cold")); err != nil || string(b) != "new" {
			t.Errorf("%s reads %q, %v", p.Name(), b, err)
		}
	}
}

// lockAndOpen locks a file on one mount and opens it on another. It checks that the other mount cannot lock the file.
func lockAndOpen(t *testing.T, holder, waiter *harness.Peer, name string) (holderFD, waiterFD int) {
	t.Helper()
	holderFD, err := unix.Open(holder.Path(name), unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err == nil {
		err = setLock(holderFD, unix.F_WRLCK)
	}
	if err == nil {
		waiterFD, err = unix.Open(waiter.Path(name), unix.O_RDWR|unix.O_CLOEXEC, 0)
	}
	if err != nil {
		t.Fatal(err)
	}

	if err := unix.FcntlFlock(uintptr(waiterFD), unix.F_SETLK, &unix.Flock_t{Type: unix.F_WRLCK}); err != unix.EAGAIN {
		t.Fatalf("a lock that is held: %v", err)
	}
	return holderFD, waiterFD
}

// requestLock requests a lock that another mount has. It returns once the cluster knows of the request.
func requestLock(t *testing.T, p *harness.Peer, path string, fd int) <-chan error {
	t.Helper()
	result := make(chan error, 1)
	go func() { result <- setLock(fd, unix.F_WRLCK) }()
	for countWaiters(t, p, path) != 1 {
		sleep(10 * time.Millisecond)
	}
	return result
}

// countWaiters returns how many programs wait for a lock on a file, as dfsctl lists them.
func countWaiters(t *testing.T, p *harness.Peer, path string) int {
	t.Helper()
	locks, err := p.Admin.Locks(context.Background(), path)
	if err != nil || len(locks.Files) != 1 || len(locks.Files[0].Held) != 1 ||
		locks.Files[0].Held[0].Mode != admin.LockExcl {
		t.Fatalf("%+v, %v", locks, err)
	}
	return len(locks.Files[0].Waiting)
}
