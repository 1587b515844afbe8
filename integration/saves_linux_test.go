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
	var list admin.FileVersions
	p.CtlJSON(&list, "versions", file)
	if len(list.Versions) != want {
		t.Fatalf("%s has %d versions, want %d: %+v", file, len(list.Versions), want, list.Versions)
	}
	return list.Versions
}

// Ann saves five times on her laptop. She gets the third save back on the server, and then undoes that on the laptop.
func TestSavesOfCommonProgramsCanBeRestored(t *testing.T) {
	server, ann := startAnnsLaptop(t)
	harness.Shell(t, "testdata", `install -m 644 writer.py "$0"`, ann.home)
	dav := startWebDAV(t, ann.peer.Mount, t.TempDir())
	harness.Shell(t, ann.home, `install -m 644 "$0" server.pem`, dav.certificate)
	fiveTimes := func(command string) string { return "for i in 1 2 3 4 5; do " + command + "; done" }
	const vim = "vim -N -u NONE -i NONE -e -c 'set backupskip=' " // by default it treats files in /tmp differently

	for _, tc := range []struct {
		name, program, pkg string
		saveScript         string // writes save1 to save5 into $F
		showScript         string // prints $F, if cat does not
		olderVersions      int    // versions from before the first save
	}{
		{name: "cp", saveScript: fiveTimes("echo save$i >draft; cp draft $F")},
		{name: "cp-p", saveScript: fiveTimes("echo save$i >draft; touch -d 2020-01-01 draft; cp -p draft $F")},
		{name: "cp-within", saveScript: fiveTimes("echo save$i >$F.$i; cp $F.$i $F")},
		{name: "shell", saveScript: fiveTimes("echo save$i >$F")},
		{
			name:       "vim",
			program:    "vim",
			pkg:        "vim",
			saveScript: fiveTimes(vim + `-c "call setline(1, 'save$i')" -c wq $F`),
		},
		{
			name:       "vim-open",
			program:    "vim",
			pkg:        "vim",
			saveScript: vim + `-c 'for i in range(1, 5) | call setline(1, "save" . i) | write | endfor' -c q $F`,
		},
		{
			name:       "office.odt",
			program:    "lowriter",
			pkg:        "libreoffice-writer python3-uno",
			saveScript: "/usr/bin/python3 writer.py --save $F save1 save2 save3 save4 save5",
			showScript: "python3 -m zipfile -e $F parts; cat parts/content.xml",
		},
		{
			name:          "webdav",
			program:       "curl",
			pkg:           "curl",
			olderVersions: 1,
			saveScript: "touch $F; " + fiveTimes(fmt.Sprintf(
				"echo save$i | curl -fsS --cacert server.pem -u ann:%s -T - %sann/webdav/webdav",
				dav.password, dav.url)),
		},
		{
			name: "synced",
			saveScript: "mkdir docs; dfsctl sync add docs ${F%/*}; " +
				fiveTimes("echo save$i >docs/synced; dfsctl sync run --once"),
			showScript: "dfsctl sync run --once; cmp $F docs/synced; cat docs/synced",
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if tc.program != "" {
				harness.NeedProgram(t, tc.program, tc.pkg)
			}
			annOnLaptop := ann
			annOnLaptop.t = t
			annOnServer := annOnLaptop
			annOnServer.peer = server
			file := server.Path("ann", tc.name, tc.name)
			setFile := fmt.Sprintf("F=$D/ann/%s/%[1]s; ", tc.name)
			showCommand := setFile + cmp.Or(tc.showScript, "cat $F")

			annOnLaptop.run(setFile+"mkdir ${F%/*}; "+tc.saveScript, 0)
			thirdSave := listVersions(t, server, file, 4+tc.olderVersions)[1]
			annOnServer.run(setFile+"dfsctl versions $F", 0, thirdSave.ID)
			annOnServer.run(setFile+"date -Ins >before; dfsctl restore $F --id "+thirdSave.ID, 0)
			annOnLaptop.run(showCommand, 0, "save3")
			annOnLaptop.run(setFile+"dfsctl restore $F --at $(cat before)", 0)
			annOnLaptop.run(showCommand, 0, "save5")
		})
	}
}

func TestOneCommandUndoesChangesOf200Files(t *testing.T) {
	server, ann := startAnnsLaptop(t)
	annOnServer := ann
	annOnServer.peer = server
	ann.run(`mkdir -p good/sub bad/sub
		for i in $(seq 100); do for f in $i.txt sub/$i.txt; do
			{ echo good $f; seq ${i}0; } >good/$f; echo bad >bad/$f
		done; done`, 0)
	for _, mistake := range []string{"sed -i s/good/bad/ *.txt sub/*.txt", "cp -r ~/bad/. ."} {
		setFolder := "F=$D/ann/" + strings.Fields(mistake)[0] + "; "
		ann.run(setFolder+"cp -r good $F; date -Ins >before; cd $F; "+mistake+"; echo work >later", 0)
		ann.run(setFolder+"test $(grep -rl bad $F | wc -l) = 200", 0)
		ann.run(setFolder+"dfsctl restore $F --at $(cat before) --yes", 0, "200 files")
		annOnServer.run(setFolder+"diff -r -x later good $F; cat $F/later", 0, "work")
	}
}

func TestTrashListHidesTemporaryFiles(t *testing.T) {
	harness.NeedProgram(t, "sqlite3", "sqlite3")
	harness.NeedProgram(t, "python3", "python3")
	_, ann := startAnnsLaptop(t)
	const listCommand = "dfsctl trash list $D/ann "
	ann.run("cd $D/ann; sqlite3 db 'create table t (x); insert into t values (1)'", 0)
	ann.run(listCommand, 0, "only temporary files", "hidden: 2 temporary files")
	ann.run(`cd $D/ann; python3 -I -c 'import os; open("draft", "w").write("work"); os.remove("draft")'
		for i in 1 2 3 4 5; do echo $i >status; done`, 0)
	ann.run(listCommand+"--limit 2", 0, "/draft\n", "newest of 4", "hidden: 2 temporary files",
		"hidden: 3 older versions")
	ann.run(listCommand+"| grep journal", 1)
	for _, flag := range []string{"--all", "--json"} {
		ann.run("test $("+listCommand+flag+" | grep -oE '/(db-journal|draft|status)' | wc -l) = 7", 0)
	}
}
