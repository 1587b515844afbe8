package integration

import (
	"path/filepath"
	"strings"
	"testing"

	"dfs/cluster/admin"
	"dfs/integration/harness"
	"dfs/net/testenv"
)

// backupScript runs a script in a mount, and looks for texts in the output.
type backupScript func(script string, want ...string)

// startBackupShell starts a peer, and returns it with a function that runs scripts in its mount.
func startBackupShell(t *testing.T) (*harness.Peer, backupScript) {
	harness.NeedProgram(t, "restic", "restic")
	harness.Parallel(t)
	p := harness.Start(t, 1, harness.Options{Args: []string{"--plane", "off"}}).Peer(1)
	return p, newBackupShell(t, p, filepath.Join(t.TempDir(), "backup"))
}

func newBackupShell(t *testing.T, p *harness.Peer, repository string) backupScript {
	env := []string{backupPassword, "RESTIC_REPOSITORY=" + repository, "repository=" + repository,
		"ctl=" + harness.Program("dfsctl")}
	return func(script string, want ...string) {
		t.Helper()
		out, _, code := runWithEnv(t, env, "sh", "-ec", `exec 2>&1; cd "$0"; `+script, p.Mount)
		for _, text := range append(want, "") {
			if code != 0 || !strings.Contains(out, text) {
				t.Fatalf("%s: exit code %d, want %q in\n%s", script, code, text, out)
			}
		}
		t.Log(out)
	}
}

func TestRestoreOfEmptiedBackupAsksForSnapshot(t *testing.T) {
	_, run := startBackupShell(t)
	run(`mkdir d; for i in $(seq 20); do echo text >d/$i; done; $ctl backup run d --to $repository
		rm d/*; $ctl backup run d --to $repository
		$ctl backup restore new --from $repository >list 2>&1 || echo code $?; cat list; test ! -e new`,
		"code 2", "lost half", "--snapshot")
	run(`$ctl backup restore new --from $repository --snapshot $(awk '/20 files/ {print $1}' list); cat new/20`,
		"20 files, 100 B", "text")
}

func TestBackupLeavesOutPatterns(t *testing.T) {
	_, run := startBackupShell(t)
	// The path of the snapshot has a name that matches .*, and one that is a pattern itself.
	run(`mkdir 'd[1]'; cd d*; mkdir -p films a/films; touch films/x a/films/x a/.cache a/b.iso c.iso
		$ctl backup run . --to $repository --every 7d --at 3am --keep 9 \
			--exclude '.*' --exclude "$PWD/films/" --exclude '*.iso'
		$ctl backup run . --to $repository
		$ctl backup restore ../new --from $repository; cd ../new; echo has $(find . -type f) only`,
		"has ./a/films/x only", "has left out: '.*' /films '*.iso'")
	run(`$ctl backup run new --to $repository`, "it leaves out: '.*' /films '*.iso'")
	run(`$ctl backup run d* --to $repository --exclude '[' || echo code $?
		$ctl backup run d* --to $repository --exclude ''`, "code 2", "5 files")
}

func TestRestoreAdvisesResumingOnlyStoppedBackups(t *testing.T) {
	_, run := startBackupShell(t)
	run(`mkdir d; touch d/a; $ctl backup run d --to $repository --every 7d --at 3am --keep 9 --exclude '.*'
		$ctl backup restore beside --from $repository | grep 'to resume' || echo no advice; ls beside/a`,
		"no advice", "beside/a")

	run(`$ctl backup remove d; $ctl backup restore instead --from $repository`,
		"to resume the backups: ", "--every 7d --at 03:00 --keep 9 --exclude '.*'")
}

func TestBackupLeavesOutNamesWithBrackets(t *testing.T) {
	_, run := startBackupShell(t)
	run(`mkdir -p 'Film [2020]' a; touch 'Film [2020]/x' 'Film 2' 'a/b [HD].mkv' c.o
		$ctl backup run . --to $repository --exclude 'Film [2020]' --exclude 'a/*[HD]*' --exclude '*.[ao]' \
			--exclude typo
		echo has $(restic ls -q latest | grep ^/) only`, "has /Film 2 /a only", "typo leaves out nothing")
}

func TestBackupReadsANegatedSetAsAShellDoes(t *testing.T) {
	_, run := startBackupShell(t)
	run(`mkdir logs; touch logs/2026.log logs/app.log
		$ctl backup run . --to $repository --exclude 'logs/[!0-9]*'
		echo has $(restic ls -q latest | grep ^/) only`, "has /logs /logs/2026.log only")
}

func TestBackupReadsClassesAndDashesAsAShellDoes(t *testing.T) {
	_, run := startBackupShell(t)
	run(`mkdir Ärzte; touch Ärzte/a Ärzte/a-old Ärzte/a_old Ärzte/€ _tmp
		$ctl backup run . --to $repository --exclude '[![:alnum:]]*' --exclude '*[-_]old'
		echo has $(restic ls -q latest | grep ^/) only`, "has /Ärzte /Ärzte/a only")
}

// sftpPrelude returns script lines that fake ssh. It runs sftp-server, unless the file $repository.offline exists.
func sftpPrelude(t *testing.T) string {
	const server = "/usr/lib/openssh/sftp-server"
	harness.NeedProgram(t, server, "openssh-sftp-server")
	return `mkdir -p d $repository $repository.bin; PATH=$repository.bin:$PATH; export to=sftp:localhost:$repository
		printf '#!/bin/sh\ntest -e %s || exec ` + server + `; echo >>%s; exit 255' \
			$repository.offline $repository.offline >$repository.bin/ssh; chmod +x $repository.bin/ssh; `
}

func TestBackupCleansUpFullSFTPRepository(t *testing.T) {
	testenv.Need(t, testenv.Mounts)
	_, run := startBackupShell(t)
	run(sftpPrelude(t)+`head -c 30M /dev/urandom >d/film; unshare --mount sh -ec '
		mount -t tmpfs -o size=24m none $repository; export RESTIC_PACK_SIZE=4
		$ctl backup run d --to $to || echo failed with $(find $repository/data -type f | wc -l) packs'`,
		"free again", "failed with 0 packs")
}

func TestMissedBackupWaitsForNetwork(t *testing.T) {
	p, run := startBackupShell(t)
	run(sftpPrelude(t) + `touch d/letter; $ctl backup run d --to $to --every 40s; touch $repository.offline
		timeout 150 sh -c 'until test -s $repository.offline; do sleep 0.2; done'; rm $repository.offline`)
	awaitNewBackup(t, p)
	run(`events=$($ctl events); ! echo "$events" | grep 'backup failed'`)
}

func TestOversizedBackupRunFreesItsSpace(t *testing.T) {
	testenv.Need(t, testenv.Mounts)
	p, run := startBackupShell(t)
	// The film is far too large, because restic 0.14 can hang if only its last packs are refused.
	run(`mkdir d $repository; echo text >d/letter; unshare --mount sh -ec '
		mount -t tmpfs -o size=24m none $repository; export RESTIC_PACK_SIZE=4
		run() { $ctl backup run d --to $repository || echo failed with $(du -sm $repository/data | cut -f1) MB; }
		run; head -c 90M /dev/urandom >d/film; run
		echo $(ls $repository/snapshots | wc -l) snapshots
		echo other | restic backup --stdin; run; test $(du -sm $repository | cut -f1) -gt 4'`,
		"failed with 1 MB", "2 snapshots", "other backups", "prune --max-repack-size 0")
	awaitBackup(t, p, "has failed", func(b admin.BackupStatus) bool { return strings.Contains(b.Cause, "is full") })
	awaitEventKind(t, p, "backup failed")
}

// The backup has another id at the repository's new path, as it has on a new server.
func TestBackupContinuesInMovedRepository(t *testing.T) {
	testenv.Need(t, testenv.Mounts)
	_, run := startBackupShell(t)
	run(`mkdir d $repository; echo old >d/letter; unshare --mount sh -ec '
		mount -t tmpfs -o size=8m none $repository; export RESTIC_PACK_SIZE=4
		$ctl backup run d --to $repository/a; mv $repository/a $repository/b; head -c 10M /dev/urandom >d/film
		$ctl backup run d --to $repository/b || rm d/film; echo newest >d/letter; $ctl backup run d --to $repository/b
		$ctl backup restore new --from $repository/b; echo has $(cat new/letter)
		$ctl backup run new --to $repository/b; ! $ctl backup restore third --from $repository/b'`,
		"free again", "has newest", "several backups")
}

// Some versions of restic end with 0 if an append-only repository refuses to forget.
func TestRetentionCountsOnlyRunsThatAreGone(t *testing.T) {
	p, run := startBackupShell(t)
	const backUp = `$ctl backup run d --to $repository --every 7d --keep 1 --resume-retention;`
	run(`mkdir d $repository.bin; touch d/file
		printf '#!/bin/sh\ntest $1 = forget || exec %s "$@"' $(command -v restic) >$repository.bin/restic
		chmod +x $repository.bin/restic; PATH=$repository.bin:$PATH;`+backUp+backUp, "has not removed 1 old run")
	awaitEventKind(t, p, "backup not thinned")
	run(backUp, "removed 2 old runs")
}

// A folder that only its settings create would belong to root, and its former owner could not even remove it.
func TestRestoreCreatesNoFolderThatWasLeftOut(t *testing.T) {
	_, run := startBackupShell(t)
	run(`kept=d/$(printf 'caf\351'); mkdir -p d/films/old $kept; touch d/letter
		$ctl quota set d/films/old bytes=1G; $ctl quota set $kept bytes=1G
		$ctl backup run d --to $repository --exclude films
		$ctl backup restore new --from $repository; test ! -e new/films; $ctl quota list`, "/new/caf")
}

// The files of an incomplete restore have their full sizes, so the retention would replace the good runs with zeros.
func TestIncompleteRestoreIsNotBackedUp(t *testing.T) {
	p, run := startBackupShell(t)
	run(`mkdir d $repository.bin; echo text >d/letter; $ctl backup run d --to $repository; rm d/letter
		printf '#!/bin/sh\ntest $1 != restore && exec %s "$@"' $(command -v restic) >$repository.bin/restic
		chmod +x $repository.bin/restic
		PATH=$repository.bin:$PATH $ctl backup restore d --from $repository || truncate -s 5 d/letter
		$ctl backup run d --to $repository || echo $(ls $repository/snapshots | wc -l) snapshots`, "2 snapshots")
	awaitBackup(t, p, "has failed", func(b admin.BackupStatus) bool { return strings.Contains(b.Cause, "restore") })
	run(`mkdir d/sub; for dir in . d/sub; do $ctl backup run $dir --to $repository.2 || echo refused $dir; done
		rmdir d/sub; $ctl backup run . --to $repository.2 --exclude /d`, "refused .", "refused d/sub")
	run(`rm d/letter; $ctl backup restore d --from $repository; $ctl backup run d --to $repository`, "backed up")
}
