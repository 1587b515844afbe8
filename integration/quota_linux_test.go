package integration

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/cluster/admin"
	"dfs/integration/harness"
)

// writeUntilRefused writes files of some MiB into a new directory. It returns the accepted bytes and the first error.
func writeUntilRefused(dir string, mibs int) (accepted int64, err error) {
	if err := os.Mkdir(dir, 0o755); err != nil {
		return 0, err
	}
	piece := make([]byte, 1<<20)
	for i := 0; err == nil && accepted < 4<<30; i++ {
		var f *os.File
		if f, err = os.Create(fmt.Sprint(dir, "/", i)); err != nil {
			break
		}
		for k := 0; k < mibs && err == nil; k++ {
			var n int
			n, err = f.Write(piece)
			accepted += int64(n)
		}
		err = errors.Join(err, f.Close())
	}
	return accepted, err
}

// Quotas work without the control plane, and hold on all mounts.
func TestDirectoryQuotasHoldOnAllMounts(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{Args: []string{"--plane", "off"}})
	first, second := c.Peer(1), c.Peer(2)

	wantError := func(what string, want, err error) {
		t.Helper()
		if !errors.Is(err, want) {
			t.Fatalf("%s: %v, want %v", what, err, want)
		}
	}
	runQuota := func(args ...string) admin.DirQuota {
		t.Helper()
		var quotas admin.DirQuotas
		if code := first.CtlJSON(&quotas, append([]string{"quota"}, args...)...); code != 0 ||
			len(quotas.Directories) != 1 {
			t.Fatalf("quota %v: %+v, exit code %d", args, quotas, code)
		}
		return quotas.Directories[0]
	}

	must(t, errors.Join(os.MkdirAll(first.Path("photos/old/deep"), 0o755), os.Mkdir(first.Path("outside"), 0o755),
		os.WriteFile(first.Path("photos/old/deep/f"), make([]byte, 1<<20), 0o644),
		os.WriteFile(first.Path("big"), make([]byte, 4<<20), 0o644)))
	_, err := os.Stat(second.Path("photos/old/deep/f")) // it makes the first mount commit the file
	must(t, err)
	if q := runQuota("set", first.Path("photos")+"/", "bytes=4 MiB, files=4"); q.Path != "/photos" ||
		q.Bytes != 1<<20 || q.Files != 3 {
		t.Fatalf("%+v", q)
	}

	var df unix.Statfs_t
	must(t, os.Chmod(first.Path("big"), 0o600)) // a mount that shows this has also applied the count before it
	_, err = os.Stat(second.Path("big"))
	must(t, errors.Join(err, unix.Statfs(second.Path("photos/old"), &df)))
	if unit := uint64(df.Bsize); df.Blocks*unit != 4<<20 || df.Bavail*unit != 3<<20 || df.Files != 4 || df.Ffree != 1 {
		t.Errorf("df: %+v", df)
	}

	wantError("moving a large file in", unix.EDQUOT, os.Rename(second.Path("big"), second.Path("photos/big")))
	wantError("moving a directory in", unix.EXDEV, os.Rename(second.Path("outside"), second.Path("photos/in")))
	wantError("link", unix.EXDEV, os.Link(second.Path("big"), second.Path("photos/big")))

	f, err := os.Create(second.Path("photos/new"))
	must(t, err)
	defer f.Close()
	big, err := os.Open(second.Path("big"))
	must(t, err)
	defer big.Close()

	wantError("create", unix.EDQUOT, os.WriteFile(second.Path("photos/more"), nil, 0o644))
	wantError("mkdir", unix.EDQUOT, os.Mkdir(second.Path("photos/more"), 0o755))
	wantError("symlink", unix.EDQUOT, os.Symlink("new", second.Path("photos/more")))
	wantError("fallocate", unix.EDQUOT, unix.Fallocate(int(f.Fd()), 0, 0, 4<<20))
	_, err = unix.CopyFileRange(int(big.Fd()), nil, int(f.Fd()), nil, 4<<20, 0)
	wantError("copy_file_range", unix.EDQUOT, err)
	_, err = f.Write(make([]byte, 4<<20))
	wantError("write", unix.EDQUOT, err)
	must(t, f.Close())

	if out, _ := second.Ctl("status"); !strings.Contains(out, "the quota of 1 directory is full") {
		t.Errorf("status: %s", out)
	}
	var listed admin.DirQuotas
	second.CtlJSON(&listed, "quota", "list")
	ino := listed.Directories[0].Ino
	if out, code := second.Ctl("quota", "list"); code != 0 ||
		!strings.Contains(out, fmt.Sprintf("4 of 4 (full)  %d\n", ino)) {
		t.Errorf("quota list: %s", out)
	}

	metrics := fetchMetrics(t, second)
	for name, value := range map[string]float64{
		"dfs_quota_used_bytes":  float64(listed.Directories[0].Bytes),
		"dfs_quota_limit_bytes": 4 << 20,
		"dfs_quota_used_files":  4,
		"dfs_quota_limit_files": 4,
	} {
		if want := fmt.Sprintf("\n%s{inode=\"%d\"} %g\n", name, ino, value); !strings.Contains(metrics, want) {
			t.Errorf("the metrics lack %q", want)
		}
	}
	if strings.Contains(metrics, "photos") {
		t.Error("the metrics name the directory")
	}

	limit := int64(16 << 20)
	if harness.Soak() {
		limit = 512 << 20
	}
	must(t, errors.Join(os.Remove(second.Path("photos/new")), os.RemoveAll(second.Path("photos/old"))))
	runQuota("set", first.Path("photos"), fmt.Sprintf("files=none,bytes=%d", limit))

	var writers sync.WaitGroup
	var accepted [2]int64
	var errs [2]error
	for i, p := range c.Peers() {
		writers.Go(func() { accepted[i], errs[i] = writeUntilRefused(p.Path("photos", fmt.Sprint(i)), 1+i*1000) })
	}
	writers.Wait()
	for i, p := range c.Peers() {
		wantError("writing on two mounts", unix.EDQUOT, errs[i])
		p.Ctl("quota", "list") // it waits until the log has the mount's changes
	}

	total := accepted[0] + accepted[1]
	t.Logf("%d MiB were accepted under a limit of %d", total>>20, limit>>20)
	if total < limit || total > limit+2*64<<20 {
		t.Errorf("%d bytes were accepted under a limit of %d", total, limit)
	}

	for _, dir := range []string{"photos/0", "photos/1"} { // a look from the other side ends the delegations
		for _, p := range c.Peers() {
			entries, err := os.ReadDir(p.Path(dir))
			must(t, err)
			for _, e := range entries {
				_, err := e.Info()
				must(t, err)
			}
		}
	}
	if q := runQuota("list"); q.Bytes != total {
		t.Errorf("%+v, and %d bytes were written", q, total)
	}

	if out, code := first.Ctl("quota", "remove", first.Path("photos")); code != 0 {
		t.Fatal(out)
	}
	must(t, os.Rename(second.Path("big"), second.Path("photos/big")))
	must(t, os.Rename(second.Path("outside"), second.Path("photos/in")))
	if out, code := first.Ctl("quota", "remove", first.Path("photos")); code != 3 {
		t.Errorf("a second removal has the exit code %d: %s", code, out)
	}
}
