package meta

import (
	"testing"

	"dfs/net/fault"
)

func TestLinkAndReplaceChargesQuotaOnlyTheDifference(t *testing.T) {
	d := newQuotaDrive(t)
	top := d.createDir(Root, "top")
	old := d.createFilledFile(top, "doc", 6)
	d.mustApply(SetQuota{Dir: top, MaxBytes: 10 * 512, MaxFiles: 1})
	d.finishQuotaWalks()
	fitting := d.createFilledFile(Root, Nameless, 7)
	tooLarge := d.createFilledFile(Root, Nameless, 11)

	d.requireRefused(fault.Quota, LinkAndReplace{Ino: tooLarge, Dir: top, Name: "doc", Via: "draft", Over: old})
	d.requireRefused(fault.Invalid, LinkAndReplace{Ino: fitting, Dir: Root, Name: "free", Via: "free"})
	d.mustApply(LinkAndReplace{Ino: fitting, Dir: top, Name: "doc", Via: "draft", Over: old})
	d.requireNameResolves(top, "doc", fitting)
	d.requireQuotaUsage(top, 7, 1)
}
