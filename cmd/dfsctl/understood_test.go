package main

import (
	"regexp"
	"strings"
	"testing"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/clitest"
	"dfs/cmd/internal/cli/human"
)

func TestDeleteIsAliasOfRemove(t *testing.T) {
	nouns := 0
	for _, noun := range newRootCmd(&locate.Locator{}).Commands() {
		remove, _, _ := noun.Find([]string{"remove"})
		if alias, _, _ := noun.Find([]string{"delete"}); alias != remove {
			t.Errorf("%s takes only one of the words", noun.Name())
		} else if remove.Name() == "remove" {
			nouns++
		}
	}
	if nouns < 10 {
		t.Errorf("only %d commands document remove", nouns)
	}
}

func TestLsIsAliasOfList(t *testing.T) {
	lists := 0
	for queue := newRootCmd(&locate.Locator{}).Commands(); len(queue) > 0; queue = queue[1:] {
		cmd := queue[0]
		queue = append(queue, cmd.Commands()...)
		if cmd.Name() != "list" {
			continue
		}

		lists++
		if found, _, _ := cmd.Parent().Find([]string{"ls"}); found != cmd {
			t.Errorf("%s does not take ls", cmd.Parent().CommandPath())
		}
	}
	if lists < 20 {
		t.Errorf("only %d commands are called list", lists)
	}
}

func TestNoArgumentsShowCommonCommands(t *testing.T) {
	code, out := fakePeerGroup{}.runCtl(t, []string{}...)

	lines := regexp.MustCompile(`(?m)^  dfsctl ([a-z]+(?: [a-z]+)?) `).FindAllStringSubmatch(out, -1)
	if code != cli.Usage || len(lines) != 12 || !strings.Contains(out, "\nnext: dfsctl --help") {
		t.Errorf("exit code %d: %s", code, out)
	}
	for _, line := range lines {
		c, args, _ := newRootCmd(&locate.Locator{}).Find(strings.Fields(line[1]))
		if c.HasSubCommands() || (len(args) > 0 && !strings.Contains(c.Use, "|"+args[0])) { // as in "wait durable"
			t.Errorf("there is no dfsctl %s", line[1])
		}
	}
}

func TestRunAdvisesAShellOnlyForALineWithoutInputs(t *testing.T) {
	group := fakePeerGroup{startFakePeer(t)}

	group.expectOutput(t, "next: dfsctl run -- sh -c 'ls /tmp | wc -l'\n", "run", "ls /tmp | wc", "--", "-l")
	group.expectOutput(t, "next: give the command without quotes", "run", "--each", "gzip {}", ":::", "a;b")
}

func TestVotesAndRolesHaveTheirOwnColumns(t *testing.T) {
	status := admin.Status{Peers: []admin.PeerStatus{{ID: "a", Voter: true}, {ID: "b", Role: "reader", State: "dead"}}}
	status.Cluster.Leader = "a"
	var out strings.Builder
	printPeers(&out, status)
	want := regexp.MustCompile("\tVOTE\tROLE\t.*\n.*\tleader\tadmin\t.*\n.*\taway\tnon-voter\treader\t")
	if !want.MatchString(out.String()) {
		t.Error(&out)
	}
}

func TestQuotaIsShownAsTyped(t *testing.T) {
	for text, want := range map[string]string{
		"bytes=100G,files=50,000": "100 GiB (107,374,182,400 bytes) and 50,000 files",
		"bytes=1.5gb,files=none":  "1.5 GB (1,500,000,000 bytes)",
		"bytes=2 GB,files=off":    "2 GB (2,000,000,000 bytes)",
		"bytes=100":               "100 bytes",
	} {
		if got := limitsInWords(text); got != want {
			t.Errorf("%s: %q, want %q", text, got, want)
		}
	}

	var out strings.Builder
	limit := int64(100 << 30)
	quotas := admin.DirQuotas{Directories: []admin.DirQuota{{Bytes: 1 << 30, MaxBytes: &limit}}}
	printDirQuotas(&out, quotas, printablePath)
	if !strings.Contains(out.String(), "1.0 GiB of 100 GiB") {
		t.Error(&out)
	}
}

func TestTrashKeepRejectsBadArguments(t *testing.T) {
	p := startFakePeer(t)
	for _, args := range [][]string{{"30d"}, {p.mnt, ""}, {p.mnt, "none"}, {p.mnt, "no"}, {p.mnt, "1d,copies=1"}} {
		code, _, stderr := p.runCtl(t, append([]string{"trash", "keep"}, args...)...)
		if code != cli.Usage || !strings.HasPrefix(stderr, "dfsctl: trash") {
			t.Errorf("%q: %d %s", args, code, stderr)
		}
	}
}

func TestNamesAreNeverPrintedRaw(t *testing.T) {
	const name = "a\x1b[2J\nb"
	var text strings.Builder
	printFsck(&text, admin.Fsck{Path: name})
	if !strings.HasPrefix(text.String(), `"a\x1b[2J\nb": `) {
		t.Errorf("%q", &text)
	}

	p := startFakePeer(t)
	p.fake.ChangeStatus(func(s *admin.Status) {
		s.Peers[0].Zone = name
		s.Cluster.Note = "see \x1b[2J"
	})
	for _, args := range [][]string{
		{"status"}, {"where", "/" + name}, {"stat", "/" + name}, {"peer", "info", name}, {"token", "revoke", name},
		{"mem", "remove", name}, {"sim", "mem", "--exercise", "\x1b[2J"}, {"status", "--\x1b[2J"},
	} {
		_, out, stderr := p.runCtl(t, append(args, "--data", p.data)...)
		out += stderr
		if strings.Contains(out, "\x1b") || strings.Contains(stderr, "\nb") || !strings.Contains(out, `\x1b`) {
			t.Errorf("%q: %q", args, out)
		}
	}
}

func TestCountFlagAcceptsThousandsSeparator(t *testing.T) {
	p := startFakePeer(t)
	_, out, stderr := p.runCtl(t, "token", "create", "--uses", "1,000", "--json", "--data", p.data)
	if !strings.Contains(out, ":1000") {
		t.Error(out, stderr)
	}
}

func TestFlagsAcceptEverySpelling(t *testing.T) { clitest.Flags(t, newRootCmd(&locate.Locator{})) }

func TestHelpIsShort(t *testing.T) { clitest.Help(t, newRootCmd(&locate.Locator{})) }

func TestLayoutSpellingsAreNormalized(t *testing.T) {
	for typed, want := range map[string]string{
		"unit=64 KiB":                    "unit=65536",
		"unit=1m, Policy=Balanced":       "unit=1048576,policy=balanced",
		"trash=2 weeks copies=3":         "trash=2 weeks,copies=3",
		"trash=2 weeks,ec=4+2":           "trash=2 weeks,ec=4+2",
		"trash=6M":                       "trash=6M",
		"trash=none":                     "trash=none",
		"Photos copies=1":                "Photos,copies=1",
		"Replicas=3 policy=least_stored": "copies=3,policy=least-stored",
	} {
		if got := human.PlainLayout(strings.Fields(typed)...); got != want {
			t.Errorf("%s is %q, want %q", typed, got, want)
		}
	}
}
