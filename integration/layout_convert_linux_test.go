package integration

import (
	"reflect"
	"regexp"
	"strings"
	"testing"

	"dfs/cluster/admin"
	"dfs/integration/harness"
)

func TestConvertSaysWhatItLeavesUnchangedAndItsAdviceWorks(t *testing.T) {
	harness.Parallel(t)
	p := harness.Start(t, 1, harness.Options{}).Peer(1)
	harness.Shell(t, p.Mount, "mkdir -p top/sub; head -c 4096 /dev/urandom >top/sub/old; ln -s sub top/symlink")
	ctlOK(t, p, "layout", "set", p.Path("top"), "policy=lowest-latency", "unit=512")
	harness.Shell(t, p.Mount, "echo new >top/new")

	out := ctlOK(t, p, "layout", "convert", "--wait", p.Path("top"))

	const unchanged = " not changed to policy=lowest-latency,unit=512"
	advice := regexp.MustCompile("1 directory" + unchanged + ".*: (.*)\n.* 1 file" + unchanged + ".*: (.*)\n").
		FindStringSubmatch(out)
	if advice == nil {
		t.Fatalf("got\n%s\nwant advice for one directory and one file", out)
	}

	names := strings.NewReplacer("SUBDIRECTORY", "top/sub", "FILE", "top/sub/old")
	harness.Shell(t, p.Mount, `PATH=$0:$PATH; `+names.Replace(advice[1]+"; "+advice[2]), harness.Program(""))

	if out := ctlOK(t, p, "where", p.Path("top/sub/old")); !strings.Contains(out, " in 8 extents") {
		t.Errorf("after the advice got\n%s\nwant an extent for each block", out)
	}
	if out := ctlOK(t, p, "layout", "convert", "--wait", p.Path("top")); strings.Contains(out, "not changed") {
		t.Errorf("after the advice got\n%s\nwant nothing unchanged", out)
	}
}

func TestConvertCountsFilesThatHardLinksKeepSafer(t *testing.T) {
	harness.Parallel(t)
	p := harness.Start(t, 1, harness.Options{}).Peer(1)
	harness.Shell(t, p.Mount, "mkdir top; echo text | tee top/linked top/plain; ln top/linked outside")
	ctlOK(t, p, "layout", "set", p.Path("top"), "copies=1")

	var doc admin.Conversion
	code := p.CtlJSON(&doc, "layout", "convert", "--wait", p.Path("top"))

	if want := (admin.UnchangedLayouts{Linked: 1}); code != 0 || !reflect.DeepEqual(doc.Unchanged, want) {
		t.Errorf("exit code %d and %+v, want 0 and %+v", code, doc.Unchanged, want)
	}
}

func TestConvertNamesTheSubdirectoriesThatItSpares(t *testing.T) {
	harness.Parallel(t)
	p := harness.Start(t, 1, harness.Options{}).Peer(1)
	harness.Shell(t, p.Mount, "mkdir -p top/photos")
	ctlOK(t, p, "layout", "set", p.Path("top/photos"), "copies=3")

	out := ctlOK(t, p, "layout", "convert", "--wait", p.Path("top"))

	listed := regexp.MustCompile("1 directory kept a safer layout.*\n +" + regexp.QuoteMeta(p.Path("top/photos")) +
		" +copies=3,")
	if !listed.MatchString(out) {
		t.Errorf("got\n%s\nwant top/photos with its layout", out)
	}
}
