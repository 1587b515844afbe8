package integration

import (
	"path/filepath"
	"testing"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

// startServerAndDesktop returns two peers of which the first has the vote, and a shell on each with one repository.
func startServerAndDesktop(t *testing.T) (server, desktop *harness.Peer, onServer, onDesktop backupScript) {
	testenv.Need(t, testenv.OtherUsers)
	harness.NeedProgram(t, "restic", "restic")
	harness.NeedProgram(t, "script", "bsdutils")
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{Args: []string{"--plane", "off", "--cut-off-after", "2s"}})
	repository := filepath.Join(t.TempDir(), "backup")
	return c.Peer(1), c.Peer(2), newBackupShell(t, c.Peer(1), repository), newBackupShell(t, c.Peer(2), repository)
}

func TestBackupOffersFilesThatRecoveredDriveLacks(t *testing.T) {
	server, desktop, onServer, onDesktop := startServerAndDesktop(t)
	onServer(`mkdir -m 750 ann; chown 1500:1600 ann; echo old | tee ann/same ann/letter ann/song; ln -s same ann/link
		$ctl backup run . --to $repository; $ctl wait durable .`)

	desktop.Terminate()
	onServer(`cd ann; mkdir trip; echo photo >trip/1; chown 1500 trip/1; chmod 600 trip/1; echo newer >letter
		time=$(stat -c %y song); echo tag >song; touch -d "$time" song; $ctl backup run .. --to $repository`)

	server.Kill()
	server.MarkRemoved()
	desktop.Up()
	recoverAlone(t, desktop)

	onDesktop(`cp -a $repository $repository.2; $ctl backup run . --to $repository.2 2>$repository.log; test $(ls) = ann
		$ctl $(sed -n 's/.*To get them: dfsctl//p' $repository.log); rm -r from-backup-*`, "Restored 3 files")
	onDesktop(`echo | script -qec "$ctl backup run . --to $repository" /dev/null; echo kept $(cat ann/letter)
		cd from-backup-*; echo has $(find . ! -type d | sort | xargs cat) only; stat -c '%n %u:%g %a' ann ann/trip/1`,
		"has 3 files, 16 B", "Restore them? [yes]", "kept old", "has newer tag photo only", "ann 1500:1600 750",
		"keep their UIDs and GIDs", "ann/trip/1 1500:0 600", "6 files")
}

func TestBackupRestoresLostFilesButNotRemovedOnes(t *testing.T) {
	server, desktop, onServer, onDesktop := startServerAndDesktop(t)
	onServer(`mkdir whole single; $ctl layout set single copies=1,policy=local-first; echo text >whole/removed
		seq 200000 >single/film; ln single/film single/link; touch single/empty whole/empty
		$ctl backup run whole --to $repository; $ctl backup run single --to $repository
		rm whole/removed; $ctl wait durable .`)
	onDesktop(`test ! -e whole/removed`)

	server.Kill()
	server.MarkRemoved()
	recoverAlone(t, desktop)
	onDesktop(`$ctl backup run whole --to $repository --restore-missing; test $(ls whole) = empty`)
	onDesktop(`$ctl peer remove --force-lost `+server.Name()+`
		$ctl backup run single --to $repository --restore-missing --exclude /film --exclude /link
		mv single/from-backup-*/* single; seq 200000 | cmp - single/film; cmp single/film single/link`,
		"Restored 2 files", "replace or remove the unreadable files")
}

// Old snapshots keep the lost file unreadable. That is no reason to offer files that people remove later.
func TestBackupRestoresLostFilesOfSharedFolderOnce(t *testing.T) {
	server, desktop, onServer, onDesktop := startServerAndDesktop(t)
	onServer(`mkdir -p family/films; $ctl shared add family --group 1600; chmod o= family; cd family/films
		$ctl layout set . copies=1,policy=local-first; seq 200000 >film; touch note
		$ctl snapshot create . old; $ctl wait durable .`)
	const backUp = `$ctl backup run family/films --to $repository --restore-missing; `
	onDesktop(backUp)

	server.Kill()
	server.MarkRemoved()
	recoverAlone(t, desktop)
	onDesktop(`$ctl peer remove --force-lost `+server.Name()+`; rm family/films/film; `+backUp+`
		stat -c 'has %g %a' from-backup-*; seq 200000 | cmp - from-backup-*/film`, "Restored 1 file", "has 1600 770")
	onDesktop(`rm -r from-backup-* family/films/note; `+backUp+`echo has $(ls) only`, "has family only")
}

func TestRestoredMissingFilesStayPrivate(t *testing.T) {
	_, run := startBackupShell(t)
	run(`mkdir -m 700 ann; mkdir -m 755 ann/d ann/d/inner; touch ann/d/diary; $ctl backup run ann/d --to $repository
		rm ann/d/diary; restore="$ctl backup restore --from $repository --missing-from"
		$restore . found || echo above $?; $restore ann/d/inner found || echo below $?
		$restore ann/d found; $restore ann/d ann/near; stat -c '%n %a' found ann/near`,
		"above 2", "below 2", "give --missing-from", "found 700", "near 755")
}

// The file that is no longer missing must not stay with its zeros.
func TestInterruptedRestoreOfMissingFilesResumes(t *testing.T) {
	_, run := startBackupShell(t)
	run(`mkdir d $repository.bin; echo text | tee d/a d/b; $ctl backup run d --to $repository; mv d/a d/b .
		printf '#!/bin/sh\ntest $1 != restore && exec %s "$@"; truncate -s 5 new/a new/b; exit 1' $(command -v restic) \
			>$repository.bin/restic; chmod +x $repository.bin/restic
		restore="$ctl backup restore new --from $repository --missing-from d"
		PATH=$repository.bin:$PATH $restore || mv a d; $ctl status`, "/new is incomplete")
	run(`$ctl $($ctl status | sed -n 's/.*resume it with: dfsctl//p'); echo has $(ls new) $(cat new/b)
		! $ctl status | grep incomplete`, "has b text")
}
