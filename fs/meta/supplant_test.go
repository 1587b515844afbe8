package meta

import (
	"testing"

	"dfs/net/fault"
)

func TestSupplantNeedsOnlyTheDifference(t *testing.T) {
	d := newQuotaDrive(t)
	top := d.dir(Root, "top")
	old := d.filled(top, "doc", 6)
	d.do(SetQuota{Dir: top, MaxBytes: 10 * 512, MaxFiles: 1})
	d.endWalks()
	fitting := d.filled(Root, Nameless, 7)
	tooLarge := d.filled(Root, Nameless, 11)

	d.refuse(fault.Quota, LinkAndReplace{Ino: tooLarge, Dir: top, Name: "doc", Via: "draft", Over: old})
	d.refuse(fault.Invalid, LinkAndReplace{Ino: fitting, Dir: Root, Name: "free", Via: "free"})
	d.do(LinkAndReplace{Ino: fitting, Dir: top, Name: "doc", Via: "draft", Over: old})
	d.shows(top, "doc", fitting)
	d.uses(top, 7, 1)
}
