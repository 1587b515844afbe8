package integration

import (
	"os"
	"testing"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

// The user has another number than the files, and is in only one of their groups. Some files have the mode 000.
func TestRestoreWithoutRootGrantsNoExtraAccess(t *testing.T) {
	testenv.Need(t, testenv.Mounts, testenv.OtherUsers)
	harness.NeedProgram(t, "fusermount3", "fuse3")
	harness.NeedProgram(t, "setfacl", "acl")
	_, run := startBackupShell(t)
	run(`umask 027; mkdir -p d/sub d/shut; cd d; echo text | tee ours theirs listed locked shut/file
		chown -R 4001:5002 .; chgrp 5001 ours; chmod 0 locked shut; chmod 2775 sub; ln -s ours link
		setfacl -m u:4002:r listed; setfacl -m d:o::- sub; $ctl backup run . --to $repository
		export HOME=$(mktemp -d); trap 'rm -rf $HOME' EXIT; cd; cp -r $repository $ctl ${ctl%ctl}d .
		mkdir mnt; mknod fuse c 10 229; chown -R 65534 .; chmod 666 fuse
		cat >script <<-'END'
		./dfsd up --data data --mount $PWD/mnt --listen 127.0.0.1:0 --http off --plane off >log 2>&1 &
		trap "cd; kill $!; wait" EXIT
		until ./dfsctl wait ready --data data 2>>log; do kill -0 $!; done
		restore() {
			./dfsctl backup restore mnt/new --from $PWD/backup --json >result
			(cd mnt/new; echo $1 $(stat -c %n=%a:%g . ours theirs sub locked shut; getfacl -cn listed; getfacl -cd sub))
		}
		restore first
		touch -d '1 minute' mnt/new/RESTORE-INCOMPLETE-$(grep -oP '"restic_snapshot":"\K.{8}' result).txt
		restore resumed
		chmod -R u+rX mnt/new; grep text mnt/new/locked; grep text mnt/new/shut/file
		END
		chmod 644 script; unshare --mount sh -ec 'mount --bind fuse /dev/fuse
			exec setpriv --reuid 65534 --regid 65534 --groups 5001 sh -e script'`,
		"first "+rightsWithoutRoot, "resumed "+rightsWithoutRoot)
}

const rightsWithoutRoot = ".=700:65534 ours=640:5001 theirs=600:65534 sub=755:65534 locked=0:65534 shut=0:65534 " +
	"user::rw- user:4002:r-- group::--- mask::r-- other::--- user::rwx group::--- other::---"

// Only getent knows these people, and their numbers are swapped on the new machine.
func TestRestoreTranslatesDirectoryServiceUsers(t *testing.T) {
	testenv.Need(t, testenv.Mounts, testenv.OtherUsers)
	if _, err := os.Stat("/var/lib/extrausers"); err != nil {
		t.Skip("needs libnss-extrausers")
	}
	_, run := startBackupShell(t)
	run(`mkdir -p d/a/b/c/deep d/.Trash/70001/doras d/.Trash/70002/emils d/.Trash-70001
		chown -R 70001 d/.Trash/70001 d/.Trash-70001; chown -R 70002 d/.Trash/70002; chown 70003 d/a/b/c/deep
		unshare --mount sh -ec 'at=/var/lib/extrausers; mount -t tmpfs none $at
		echo passwd: files extrausers >$at/conf; mount --bind $at/conf /etc/nsswitch.conf
		accounts() { printf "%s:x:%s:70000::/:/bin/sh\n" "$@" >$at/passwd; }
		accounts dora 70001 emil 70002 fay 70003; $ctl backup run d --to $repository
		accounts dora 70002 emil 70001 fay 70004; $ctl backup restore new --from $repository
		cd new; stat -c %n=%U a/b/c/deep .Trash/*/* .Trash-*'`,
		"deep=fay", "70002/doras=dora", "70001/emils=emil", ".Trash-70002=dora")
}
