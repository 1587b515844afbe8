package integration

import (
	"strings"

	"dfs/integration/harness"
)

// checkMovedFolders needs a drive that records moves.
func (fx restoreFixture) checkMovedFolders() {
	before := fx.runScript(`mkdir web; cd web; mkdir -p site/gone site.new/gone
		echo old | tee site/index site/gone/f; echo new | tee site.new/index site.new/gone/f; sleep 0.2`)
	after := fx.runScript("cd web; mv site site.old; mv site.new site")

	fx.restore(0, "web/site", "--at", before, "--to", fx.path("web/copy"))
	fx.wantOutput("cat web/copy/index web/copy/gone/f", "old old")
	fx.wantSkipped(fx.restore(6, "web", "--at", before, "--dry-run"),
		map[string]string{"site": "moved", "site.new": "moved"})
	fx.ctl(1, 6, "created later", "restore", fx.path("web/copy"), "--at", after)
	fx.restore(0, "web/site", "--at", after)

	beforeMoves := fx.runScript("true")
	fx.runScript("cd web; mkdir .Trash-0; mv copy/index .Trash-0; mv copy/gone elsewhere")
	fx.restore(0, "web/copy", "--at", beforeMoves, "--to", fx.path("web/whole"))
	fx.wantOutput("cat web/whole/index web/whole/gone/f", "old old")
	fx.ctl(1, 6, "was moved to "+fx.path("web/elsewhere"), "restore", fx.path("web/copy"), "--at", beforeMoves, "--yes")

	fx.runScript("rm -r web/site/gone; mv web moved")
	fx.restore(0, "moved/site/gone", "--to", fx.path("moved/gone"))
	fx.wantOutput("cat moved/gone/f", "new")
	fx.restore(0, "moved/site", "--at", after, "--yes")
	fx.wantOutput("cat moved/site/gone/f", "new")
}

// checkUndoLines replaces one file that goes to the trash and one that stays aside, and runs the printed commands.
func (fx restoreFixture) checkUndoLines() {
	before := fx.runScript(`echo A > a; echo B > "b's"; echo 1 > saved; sleep 0.2`)
	fx.runScript(`mv a "b's"; save saved 2`)
	output, _ := fx.Peer(1).Ctl("restore", fx.path(""), "--at", before, "--yes")
	fx.wantOutput("cat b* saved", "B A 1")

	for line := range strings.Lines(output) {
		command, isUndo := strings.CutPrefix(strings.TrimSpace(line), "to undo: ")
		if args, isRestore := strings.CutPrefix(command, "dfsctl "); isUndo && isRestore {
			fx.Peer(1).Ctl(append(strings.Fields(args), "--yes")...) // it also names the file that stays aside
		} else if isUndo {
			harness.Shell(fx.t, fx.path(""), command)
		}
	}
	fx.wantOutput("cat b* saved", "A 2")
}
