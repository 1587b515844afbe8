package integration

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

// restorePrelude has shell functions for scripts that remove and restore the directory d. They call each other without
// a pause.
const restorePrelude = `ctl=$0
export GIT_CONFIG_GLOBAL=/dev/null GIT_AUTHOR_NAME=a GIT_COMMITTER_NAME=a EMAIL=a@example.org
is() { [ "$1" = "$2" ] || { echo "$1" > got; echo "$2" | diff - got; exit 1; }; }
says() { # the exit code, a part of the output, and the arguments of dfsctl
	want=$1 part=$2 code=0; shift 2; out=$("$ctl" "$@" 2>&1) || code=$?
	case $code:$out in $want:*"$part"*) ;; *) is "$*: $code: $out" "$want: $part";; esac
}
state() { (cd "${1:-d}"; find . -printf '%p %y %m\n' -type f -exec cksum {} + | sort); }
fill() { mkdir -p d/s/t d/u; for f in a b old s/c s/old s/t/e u/f; do seq 500 > d/$f; done; }
rows() { sqlite3 d/db "pragma journal_mode=$1; create table t(x); insert into t values(1)"
	sqlite3 d/db 'insert into t values(2)'; }
count() { sqlite3 d/db 'select count(*) from t'; }
repo() { git -C d init -q --template=; git -C d add .; git -C d commit -qm 1; git -C d status; }
undone() { was=$(state); eval "$1"; says 0 "$2" trash restore d; is "$(state)" "$was"; }
`

// runRestoreScripts runs scripts, each in a new directory. The arguments alternate between a name and its script.
func runRestoreScripts(t *testing.T, p *harness.Peer, scripts ...string) {
	for i := 0; i < len(scripts); i += 2 {
		t.Run(scripts[i], func(t *testing.T) {
			must(t, os.Mkdir(p.Path(scripts[i]), 0o755))
			harness.Shell(t, p.Path(scripts[i]), `eval "$1"; `+scripts[i+1], harness.Program("dfsctl"), restorePrelude)
		})
	}
}

func TestTrashRestoresAStateThatExisted(t *testing.T) {
	harness.Parallel(t)
	for _, program := range []string{"sqlite3", "git", "python3"} {
		harness.NeedProgram(t, program, program)
	}

	c := harness.Start(t, 2, harness.Options{})
	runRestoreScripts(t, c.Peer(2),
		"journal", `mkdir d; rows delete; rm -r d; says 0 '' trash restore d; is "$(ls d) $(count)" 'db 2'`,
		"wal", `mkdir d; rows wal; rm -r d; says 0 '' trash restore d; is "$(ls d) $(count)" 'db 2'`,
		"open wal", `mkdir d; rows wal; sqlite3 d/db 'insert into t values(3)' '.system rm -r d; kill -9 $PPID' || :
			says 0 '' trash restore d; is $(count) 3`,
		"one process", `mkdir d; rows delete; python3 -c "import sqlite3, shutil
c = sqlite3.connect('d/db'); c.execute('insert into t values(3)'); c.commit(); open('d/f', 'w').write('x' * 999)
shutil.rmtree('d')"; says 0 '' trash restore d; is "$(count) $(wc -c < d/f)" '3 999'`,
		"git", `fill; repo; git -C d branch x; git -C d gc -q; git -C d branch -d x; git -C d rm -q old
			undone 'rm -rf d'; git -C d commit -qm 2; rm -rf d; says 0 '' trash restore d; git -C d fsck`,
		"note", `fill; repo; rm d/old; rows delete; undone 'rm d/a'
			rm d/b; sqlite3 d/db 'insert into t values(3)'; git -C d status; git -C d commit -qam 2
			says 0 ': 1 file and 0' trash restore d; test -s d/b; is $(count) 3`,
		"only journals", `mkdir d; rows delete; says 3 --all trash restore d; is $(count) 2`,
		"wrong ID", `fill; rm d/a; says 3 'the ID "zz"' trash restore d/a --id zz`,
		"unflushed", `mkdir d; seq 9999 > d/f; rm -r d; says 0 '' trash restore d; seq 9999 | cmp - d/f`,
		"earlier", `fill; rm d/s/old; rm d/old; undone 'rm -r d' '2 names'; says 0 '2 files' trash restore d --all`,
		"within", `fill; rows delete; was=$(state); rm d/old; rm -r d; says 0 '' trash restore d --within 1h
			is "$(state)" "$was"`,
		"find", `fill; rm d/old; undone 'find d -type f -exec rm {} \;'
			undone 'find d -depth -exec rm -r {} \;'
			undone 'find d -type f -exec sh -c "rm \$0; :" {} \; ; rm -r d'
			undone 'find d -depth -type f -exec rm {} \; -o -exec rmdir {} \;'`,
		"xargs", `fill; rm d/old; undone 'find d -type f | xargs -n 1 -P 3 rm; find d -depth | xargs -n 1 rmdir'`,
		"loop", `fill; rm d/old; undone 'for f in d/*; do rm -r $f; done; rmdir d'`,
		"dropped", `fill; rm d/old; rm -r d; for f in old a s; do says 0 '' trash empty d/$f --yes; done
			says 6 'dropped 6 names' trash restore d; test -s d/b`,
		"expired", `fill; says 0 '' layout set d/s trash=1s; rm -r d
			for i in $(seq 600); do "$ctl" trash list d --all | grep -q d/s/ || break; sleep 0.1; done
			says 0 '' trash restore d/u; says 6 '"missing":4' trash restore d --json`,
	)
	t.Run("webdav", func(t *testing.T) { checkRestoreAfterWebDAV(clusterFixture{c, t}) })
	t.Run("samba", func(t *testing.T) { checkRestoreAfterSamba(clusterFixture{c, t}) })
	t.Run("crash before the flush", func(t *testing.T) {
		p := c.Peer(2)
		harness.Shell(t, p.Mount, "mkdir -p crash/d; seq 9999 > crash/d/f; rm -r crash/d")
		p.Kill()
		p.Restart()
		eventually(t, "the replay of the removal", func() error {
			if out, code := p.Ctl("trash", "restore", p.Path("crash", "d")); code != 0 {
				return errors.New(out)
			}
			return nil
		})
		harness.Shell(t, c.Peer(1).Mount, "seq 9999 | cmp - crash/d/f")
	})
}

// restoreServedTree restores the tree that a server has written and removed, on the other peer.
func (fx clusterFixture) restoreServedTree(dir string) {
	fx.t.Helper()
	fx.ctl(2, 0, "3 files", "trash", "restore", fx.Peer(2).Path(dir, "d"))
	for _, name := range []string{"a", "b", "s/c"} {
		fx.wantContent(fx.Peer(2).Path(dir, "d", name), seededBytes(1, 5000))
	}
}

func checkRestoreAfterWebDAV(fx clusterFixture) {
	fx.must(os.MkdirAll(fx.Peer(1).Path("dav", "d", "s"), 0o755))
	server := startWebDAV(fx.t, fx.Peer(1).Path("dav"), fx.t.TempDir())

	send := func(method, names string, body []byte) {
		for name := range strings.FieldsSeq(names) {
			if status, _, text := server.send(method, name, bytes.NewReader(body)); status/100 != 2 {
				fx.t.Fatalf("%s %s: %d %s", method, name, status, text)
			}
		}
	}

	send(http.MethodPut, "d/a d/b d/s/c d/s/old", seededBytes(1, 5000))
	for _, names := range []string{"d/s/old d", "d/a d/b d/s/c d/s d", "d/a d/s d/b"} {
		send(http.MethodDelete, names, nil)
		fx.restoreServedTree("dav")
	}
}

func checkRestoreAfterSamba(fx clusterFixture) {
	testenv.Need(fx.t, testenv.OtherUsers)
	share := fx.Peer(1).Path("smb")
	dir := fx.t.TempDir()
	fx.must(os.Chmod(filepath.Dir(dir), 0o755), os.Chmod(fx.Peer(1).Path("../../.."), 0o755), os.Mkdir(share, 0o755),
		os.Chown(share, nobody, nobody), os.WriteFile(filepath.Join(dir, "f"), seededBytes(1, 5000), 0o644))

	smb := startSamba(fx.t, dir, fmt.Sprintf("[s]\npath = %s\nread only = no\n", share))
	for _, commands := range []string{
		`mkdir d; mkdir d\s; put f d\old; del d\old; put f d\a; put f d\b; put f d\s\c; deltree d`,
		`put f d\a; del d\a; del d\b; del d\s\c; rmdir d\s; rmdir d`,
		`put f d\b; del d\a; del d\b; del d\s\c`,
	} {
		if out, err := smb("s", commands); err != nil || strings.Contains(out, "NT_STATUS") {
			fx.t.Fatalf("%s: %v\n%s", commands, err, out)
		}
		fx.restoreServedTree("smb")
	}
}

func TestSnapshotRestoreKeepsSettingsAndFitsQuotas(t *testing.T) {
	harness.Parallel(t)
	const tightPrelude = `fill; for i in 1 2 3 4 5 6; do head -c 1M /dev/urandom > d/s/t/$i; done; ln d/s/t/1 d/s/z
		limit() { says 0 '' quota set $1 $2; says 0 '' snapshot create d s; was=$(state); }; `
	const killedPrelude = `mkdir d; put() { for i in 1 2 3 4; do head -c 1M /dev/urandom > d/$i; done; }
		put; was=$(state); says 0 '' snapshot create d s; cp -r d stage; put; now=$(cat d/? | cksum)
		mkdir d/before-restore-ktef; mv d/1 d/before-*; mv stage d/.dfs-restore-ABCDEFGH; `
	runRestoreScripts(t, harness.Start(t, 1, harness.Options{}).Peer(1),
		"settings", `fill; mkdir -p d/v d/s/t/deep; echo 1 > d/s/t/deep/f; says 0 '' quota set d/s/t bytes=10M
			says 0 '' snapshot schedule d/u daily=3; says 0 '' layout set d/v trash=30d
			says 0 '' snapshot create d s; was=$(state); echo 2 | tee d/a d/s/t/deep/f d/u/new; rm d/s/c; now=$(state)
			says 0 '' snapshot restore d s; is "$(state)" "$was"; is "$(state d.before-restore)" "$now"
			says 0 d/s/t quota get d/s/t --json; says 0 daily=3 snapshot list d/u; says 0 trash=30d layout get d/v`,
		"unchanged files stay", tightPrelude+`limit ./d bytes=10M; rm d/s/z d/b; echo new > d/u/new
			touch -r d/s/c time; printf X | dd of=d/s/c conv=notrunc; touch -r time d/s/c
			says 0 'stayed in place' snapshot restore d s; test d/s/z -ef d/s/t/1
			is "$(cd d/before-*; find . -type f | sort | xargs head -qc 1)" Xn; rm -r d/before-*; is "$(state)" "$was"`,
		"inner quota", tightPrelude+`limit d/s bytes=10M; echo 2 > d/s/t/2; says 0 '' snapshot restore d s
			is "$(state)" "$was"; is $(cat d.before-restore/s/t/2) 2; says 0 d/s quota get d/s --json`,
		"links stay in their quota", tightPrelude+`limit d/s bytes=20M; echo 2 > d/s/z
			says 0 'could not leave' snapshot restore d s; is $(cat d/s/before-*/t/1) 2`,
		"limit on files", tightPrelude+`limit ./d files=20; echo 2 > d/a; says 0 '' snapshot restore d s
			rm -r d/before-*; is "$(state)" "$was"`,
		"after a kill",
		killedPrelude+`says 0 '' quota set ./d bytes=10M; says 4 d/before-restore-ktef snapshot restore d s
			eval "rm -rf ${out##*rm -rf}"; says 0 '' snapshot restore d s
			is "$(cat d/before-*/before-*/1 d/before-*/? | cksum)" "$now"; rm -r d/before-*; is "$(state)" "$was"`,
		"after a kill with room", killedPrelude+`says 0 d/.dfs-restore-ABCDEFGH snapshot restore d s
			is "$(cat d/before-*/1 d.before-restore/? | cksum)" "$now"`,
		"leftover further down", killedPrelude+`mkdir d/z; mv d/.dfs-* d/z; says 0 '' quota set ./d bytes=10M
			says 4 d/z/.dfs-restore-ABCDEFGH snapshot restore d s`,
		"no room", tightPrelude+`limit ./d bytes=10M; for f in d/a d/s/t/?; do echo more >> $f; done
			now=$(state; stat -c %y d d/s/t); says 4 --to snapshot restore d s; is "$(state; stat -c %y d d/s/t)" "$now"
			says 0 '' snapshot restore d s --to e; is "$(state e)" "$was"`,
	)
}
