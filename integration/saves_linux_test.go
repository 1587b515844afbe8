package integration

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"dfs/cluster/admin"
	"dfs/integration/harness"
)

// listVersions returns the earlier versions of a file, the newest first, and checks their number.
func listVersions(t *testing.T, p *harness.Peer, file string, want int) []admin.FileVersion {
	t.Helper()
	var l admin.FileVersions
	p.CtlJSON(&l, "versions", file)
	if len(l.Versions) != want {
		t.Fatalf("%s has %d versions, want %d: %+v", file, len(l.Versions), want, l.Versions)
	}
	return l.Versions
}

// Ann saves five times on her laptop. She gets the third save back on the server, and then undoes that on the laptop.
func TestSavesOfCommonProgramsCanBeRestored(t *testing.T) {
	server, ann := startAnnsLaptop(t)
	harness.Shell(t, "testdata", `install -m 644 writer.py "$0"`, ann.home)
	dav := startWebDAV(t, ann.peer.Mount, t.TempDir())
	harness.Shell(t, ann.home, `install -m 644 "$0" server.pem`, dav.certificate)
	each := func(command string) string { return "for i in 1 2 3 4 5; do " + command + "; done" }
	const vim = "vim -N -u NONE -i NONE -e -c 'set backupskip=' " // by default it treats files in /tmp differently

	for _, c := range []struct {
		name, program, pkg string
		saves              string // writes save1 to save5 into $F
		shows              string // prints $F, if cat does not
		older              int    // versions from before the first save
	}{
		{name: "cp", saves: each("echo save$i >draft; cp draft $F")},
		{name: "cp-p", saves: each("echo save$i >draft; touch -d 2020-01-01 draft; cp -p draft $F")},
		{name: "cp-within", saves: each("echo save$i >$F.$i; cp $F.$i $F")},
		{name: "shell", saves: each("echo save$i >$F")},
		{name: "vim", program: "vim", pkg: "vim", saves: each(vim + `-c "call setline(1, 'save$i')" -c wq $F`)},
		{
			name:    "vim-open",
			program: "vim",
			pkg:     "vim",
			saves:   vim + `-c 'for i in range(1, 5) | call setline(1, "save" . i) | write | endfor' -c q $F`,
		},
		{
			name:    "office.odt",
			program: "lowriter",
			pkg:     "libreoffice-writer python3-uno",
			saves:   "/usr/bin/python3 writer.py --save $F save1 save2 save3 save4 save5",
			shows:   "python3 -m zipfile -e $F parts; cat parts/content.xml",
		},
		{name: "webdav", program: "curl", pkg: "curl", older: 1, saves: "touch $F; " + each(fmt.Sprintf(
			"echo save$i | curl -fsS --cacert server.pem -u ann:%s -T - %sann/webdav/webdav", dav.password, dav.url))},
		{
			name: "synced",
			saves: "mkdir docs; dfsctl sync add docs ${F%/*}; " +
				each("echo save$i >docs/synced; dfsctl sync run --once"),
			shows: "dfsctl sync run --once; cmp $F docs/synced; cat docs/synced",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.program != "" {
				harness.NeedProgram(t, c.program, c.pkg)
			}
			laptop := ann
			laptop.t = t
			desk := laptop
			desk.peer = server
			file := server.Path("ann", c.name, c.name)
			with := fmt.Sprintf("F=$D/ann/%s/%[1]s; ", c.name)
			shows := with + cmp.Or(c.shows, "cat $F")

			laptop.run(with+"mkdir ${F%/*}; "+c.saves, 0)
			third := listVersions(t, server, file, 4+c.older)[1]
			desk.run(with+"dfsctl versions $F", 0, third.ID)
			desk.run(with+"date -Ins >before; dfsctl restore $F --id "+third.ID, 0)
			laptop.run(shows, 0, "save3")
			laptop.run(with+"dfsctl restore $F --at $(cat before)", 0)
			laptop.run(shows, 0, "save5")
		})
	}
}

func TestOneCommandUndoesChangesOf200Files(t *testing.T) {
	server, ann := startAnnsLaptop(t)
	desk := ann
	desk.peer = server
	ann.run(`mkdir -p good/sub bad/sub
		for i in $(seq 100); do for f in $i.txt sub/$i.txt; do
			{ echo good $f; seq ${i}0; } >good/$f; echo bad >bad/$f
		done; done`, 0)
	for _, mistake := range []string{"sed -i s/good/bad/ *.txt sub/*.txt", "cp -r ~/bad/. ."} {
		with := "F=$D/ann/" + strings.Fields(mistake)[0] + "; "
		ann.run(with+"cp -r good $F; date -Ins >before; cd $F; "+mistake+"; echo work >later", 0)
		ann.run(with+"test $(grep -rl bad $F | wc -l) = 200", 0)
		ann.run(with+"dfsctl restore $F --at $(cat before) --yes", 0, "200 files")
		desk.run(with+"diff -r -x later good $F; cat $F/later", 0, "work")
	}
}

func TestTrashListHidesTemporaryFiles(t *testing.T) {
	harness.NeedProgram(t, "sqlite3", "sqlite3")
	harness.NeedProgram(t, "python3", "python3")
	_, ann := startAnnsLaptop(t)
	const list = "dfsctl trash list $D/ann "
	ann.run("cd $D/ann; sqlite3 db 'create table t (x); insert into t values (1)'", 0)
	ann.run(list, 0, "only temporary files", "hidden: 2 temporary files")
	ann.run(`cd $D/ann; python3 -I -c 'import os; open("draft", "w").write("work"); os.remove("draft")'
		for i in 1 2 3 4 5; do echo $i >status; done`, 0)
	ann.run(list+"--limit 2", 0, "/draft\n", "newest of 4", "hidden: 2 temporary files", "hidden: 3 older versions")
	ann.run(list+"| grep journal", 1)
	for _, flag := range []string{"--all", "--json"} {
		ann.run("test $("+list+flag+" | grep -oE '/(db-journal|draft|status)' | wc -l) = 7", 0)
	}
}
