package integration

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"dfs/integration/harness"
)

func TestBackupRestoresFilesAndSettingsIntoNewCluster(t *testing.T) {
	harness.NeedProgram(t, "restic", "restic")
	harness.NeedProgram(t, "setfacl", "acl")
	harness.Parallel(t)
	options := harness.Options{Args: []string{"--plane", "off"}}
	repository := filepath.Join(t.TempDir(), "backup")
	env := []string{backupPassword, "TZ=America/Lima"}
	runScript := func(dir, script string) string {
		t.Helper()
		out, stderr, code := runWithEnv(t, env, "sh", "-ec", `cd "$1"; ctl=$0 repository=$2; `+script,
			harness.Program("dfsctl"), dir, repository)
		if code != 0 {
			t.Fatalf("%s: exit code %d\n%s%s", script, code, out, stderr)
		}
		return out + stderr
	}

	spreadSettings := func(p *harness.Peer) { // as the leader does after some minutes
		_, err := p.Admin.TreeSettings(t.Context(), "/", true)
		must(t, err)
	}
	const describeScript = `stat -c '%a %u %g %y' . photos photos/plain; getfacl -n . photos/large
		for d in . photos photos/sub photos/plain photos/plain/file odd* build build/*; do $ctl layout get $d; done
		$ctl shared list --json | sed 's/"ino":[0-9]*//'
		while $ctl quota list --json | grep -q '"counting":true'; do sleep 0.1; done
		$ctl quota list --json | sed 's/"ino":[0-9]*//'; $ctl snapshot schedule --json | grep -E 'dir|keep|plain'`

	oldPeer := harness.Start(t, 1, options).Peer(1)
	runScript(oldPeer.Mount, `mkdir photos; $ctl layout set photos copies=3,unit=64K,commit=close,trash=1y`)
	writeBackupTree(t, oldPeer.Path("photos"))
	spreadSettings(oldPeer)
	runScript(oldPeer.Mount,
		`mkdir photos/plain $(printf 'odd\377'); $ctl layout set photos/plain copies=auto,commit=auto
		echo text > photos/plain/file; $ctl trash keep odd* off; $ctl trash keep . 30d
		$ctl quota set photos bytes=1M,files=100; $ctl snapshot schedule photos daily=7
		$ctl shared add odd* --group $(id -g); $ctl snapshot exclude photos/plain
		mkdir -p build/obj build/keep; $ctl layout set build commit=writeback; $ctl layout set build/keep commit=auto
		$ctl layout set build/obj unit=64K
		chmod 2750 .; setfacl -m u:$(id -u):rwx,d:o:- .`)

	files := readTreeDetails(t, oldPeer.Mount, false)
	settings := runScript(oldPeer.Mount, describeScript)
	backUp(t, env, oldPeer.Mount, "--to", repository, "--every", "24h")
	beside := runScript(oldPeer.Mount, `$ctl backup restore copy --from $repository`)
	if strings.Contains(beside, "--every") {
		t.Errorf("advice to back up a copy beside its original:\n%s", beside)
	}
	oldPeer.Terminate()

	p := harness.Start(t, 1, options).Peer(1)
	if out := runScript(p.Mount, `$ctl backup restore . --from $repository`); !strings.Contains(out, "--every 1d") {
		t.Errorf("no advice about the schedule:\n%s", out)
	}
	spreadSettings(p)
	if got := runScript(p.Mount, describeScript); got != settings {
		t.Errorf("the settings were\n%s\nand are\n%s", settings, got)
	}
	harness.WantSameTree(t, "the restored tree", readTreeDetails(t, p.Mount, false), files)

	must(t, os.Truncate(p.Path("photos", "plain", "file"), 2))
	out := runScript(p.Mount, `$ctl backup restore . --from $repository || echo code $? $(cat photos/plain/file)
		mkdir again; $ctl trash keep again 2d; $ctl backup restore again --from $repository; $ctl trash keep again
		restic -r $repository ls latest`)
	for _, want := range []string{"code 7 te\n", "keeps its trash time 2d", "kept for 2 days", "\n/photos/large\n"} {
		if !strings.Contains(out, want) {
			t.Errorf("want %q in\n%s", want, out)
		}
	}

	out = runScript(p.Mount, `$ctl --data `+p.Data+` backup restore /inside --from $repository`)
	if !strings.Contains(out, "restored "+p.Path("inside")) {
		t.Errorf("it does not say where the files are:\n%s", out)
	}

	// Too few bytes would be refused in advance, if restic is old.
	runScript(p.Mount, `mkdir -p small/part; $ctl quota set small files=5
		if $ctl backup restore small/part --from $repository; then exit 1; fi
		grep zeros small/part/RESTORE-INCOMPLETE-*`)
	runScript(p.Mount, `$ctl quota set small files=none; cd small
		echo mine >part/letter; $ctl backup restore part --from $repository 2>&1 | grep 'was changed'
		mv part/letter .; $ctl backup restore part --from $repository`)
	harness.WantSameTree(t, "the resumed restore", readTreeDetails(t, p.Path("small", "part"), false), files)
}

func TestRestoreKeepsHolesOrRefusesFilesThatDoNotFit(t *testing.T) {
	restic := harness.NeedProgram(t, "restic", "restic")
	harness.Parallel(t)
	p := harness.Start(t, 1, harness.Options{Args: []string{"--plane", "off", "--capacity", "120M"}}).Peer(1)
	run := newBackupShell(t, p, filepath.Join(t.TempDir(), "backup"))
	version, err := exec.Command(restic, "version").Output()
	must(t, err)

	// Hard links take their room once.
	run(`mkdir d; echo boot >d/image; truncate -s 10M d/image; for i in $(seq 20); do ln d/image d/$i; done
		$ctl backup run d --to $repository; $ctl backup restore links --from $repository; cmp d/image links/20`)

	fillsHoles := strings.HasPrefix(string(version), "restic 0.14.")
	run(`mkdir small; $ctl quota set small bytes=5M`)
	const intoQuota = `$ctl backup restore small/new --from $repository`
	if fillsHoles {
		run(intoQuota+` || echo refused; test ! -e small/new`, "the quota of /small has space for 5.2 MB", "refused")
	} else {
		run(intoQuota + `; cmp d/image small/new/image`)
	}

	run(`rm d/[0-9]*; truncate -s 200M d/image; $ctl backup run d --to $repository`)
	const restore = `$ctl backup restore new --from $repository --snapshot $(restic snapshots --tag dfs --json |
		grep -o '"short_id":"[^"]*' | tail -1 | cut -c13-)`
	if fillsHoles {
		run(restore+` || echo refused; test ! -e new`, "will fill", "need 209.7 MB", "0.15 or newer", "refused")
	} else {
		run(restore + `; cmp d/image new/image`)
	}
}

// A restore pauses restic in the middle of its files. The conversion must not miss their buffered bytes.
func TestApplyLayoutsConvertsOpenFiles(t *testing.T) {
	harness.Parallel(t)
	fx := clusterFixture{harness.Start(t, 3, harness.Options{}), t}
	p := fx.Peer(1)
	fx.WaitHealthy()
	fx.ctl(1, 0, "", "layout", "set", p.Mount, "ec=2+1")

	f, err := os.Create(p.Path("open"))
	fx.must(err)
	defer f.Close()
	n, err := f.Write(seededBytes(1, 1<<20))
	fx.must(err)

	conversion, err := p.Admin.ApplyLayouts(t.Context(), "/")
	fx.must(err)
	waitUntil(t, "the conversion has ended", func() bool {
		conversion, err = p.Admin.Conversion(t.Context(), "/")
		return err == nil && !conversion.Running
	})

	if conversion.Bytes < int64(n) {
		t.Errorf("%d bytes were written, but: %+v", n, conversion)
	}
}

// The files need 84 % of the drive as stripes, and 112 % as copies. The restore is killed on the way.
func TestRestoreFitsNearlyFullDriveWithParity(t *testing.T) {
	harness.NeedProgram(t, "restic", "restic")
	harness.Parallel(t)
	fx := clusterFixture{harness.Start(t, 3, harness.Options{Args: []string{"--capacity", "120M"}}), t}
	p := fx.Peer(1)
	oldPeer := harness.Start(t, 1, harness.Options{}).Peer(1)
	fx.WaitHealthy()
	fx.ctl(1, 0, "", "layout", "set", p.Mount, "ec=2+1")

	const files = 6
	size := int(p.Status().Space.FreeBytes) / 100 * 112 / files
	for i := range files {
		fx.save(oldPeer.Path(fmt.Sprint(i)), seededBytes(uint64(i), size))
	}
	harness.Shell(t, oldPeer.Mount, `mkdir keys; $0 layout set keys copies=3`, harness.Program("dfsctl"))

	repository := filepath.Join(t.TempDir(), "backup")
	env := []string{backupPassword}
	backUp(t, env, oldPeer.Mount, "--to", repository)
	oldPeer.Terminate()

	newRestoreCmd := func() *exec.Cmd {
		c := exec.CommandContext(t.Context(), harness.Program("dfsctl"), "backup", "restore", p.Mount, "--from",
			repository)
		c.Env = append(os.Environ(), env...)
		return c
	}

	firstRestore := newRestoreCmd()
	firstRestore.Stderr = t.Output()
	fx.must(firstRestore.Start())
	exited := make(chan error, 1)
	go func() { exited <- firstRestore.Wait() }()
	waitUntil(t, "a part is converted", func() bool {
		if len(exited) > 0 {
			t.Fatalf("the restore of %d bytes has ended before a conversion: %v", files*size, <-exited)
		}
		c, _ := p.Admin.Conversion(t.Context(), "/")
		return c.Stripes > 0
	})
	fx.must(firstRestore.Process.Kill())
	<-exited

	out, err := newRestoreCmd().CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Fatal(err)
	}

	for i := range files {
		fx.wantContent(fx.Peer(2).Path(fmt.Sprint(i)), seededBytes(uint64(i), size))
	}
	fx.ctl(1, 0, "copies=3", "layout", "get", p.Path("keys"))
}
