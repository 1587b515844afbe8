package manual

import (
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

const noMountsNotice = "so the peers start without mounts"

// README's examples work after `make run`. Only those that name a mount need FUSE.
func TestReadme(t *testing.T) {
	testenv.NeedAll(t, "starts six clusters")
	for name, profile := range map[string]userProfile{
		"root":                     {fuseMode: "600"},
		"user":                     {uid: nobodyUID, fuseMode: "666"},
		"root without FUSE":        {},
		"user without FUSE":        {uid: nobodyUID},
		"root in a container":      {inContainer: true},
		"user in an old container": {uid: nobodyUID, inContainer: true, oldKernel: true},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Parallel(t)
			c := newRepoClone(t, profile)
			output, stop := c.startDev(makeRun)
			if strings.Contains(output, "tasks run with little or no sandbox") != profile.inContainer ||
				strings.Contains(output, "note: your own tasks run") != (profile.inContainer || profile.uid != 0) {
				t.Error("the announcement is for another sandbox")
			}

			otherForm := "dfsctl file "
			if profile.fuseMode == "" {
				otherForm = "/mnt"
			}
			if strings.Contains(output, otherForm) ||
				strings.Contains(output, noMountsNotice) != (profile.fuseMode == "") {
				t.Error("the announcement is for another machine")
			}

			checkDashboardLink(t, output)
			checkSamplePlacement(t, output)
			exports := ""
			for _, b := range loadPage(t, "README.md").blocks {
				if b.lang == "console" && (profile.fuseMode != "" || !strings.Contains(b.text, "/mnt")) {
					exports = c.runBlock(b, exports)
				}
			}
			c.checkDesignTable(exports, profile.fuseMode != "")

			if profile.fuseMode != "" {
				harness.NeedProgram(t, "inotifywait", "inotify-tools")
				c.run(`inotifywait -t 60 -e create run/2/mnt &
					while kill -0 $!; do mktemp -p run/1/mnt; sleep 0.5; done; wait $!`)
			}

			stop()
			c.run("! ls -d run/*/mnt")
		})
	}
}

var (
	peerNamePattern    = regexp.MustCompile(`peer-\d`)
	sandboxNotePattern = regexp.MustCompile(`(?m)^note: this task runs .*\n`)
)

// runBlock types the commands of a block after the exports of earlier ones, and returns all exports. Any peer may stand
// where the page names one.
func (c *repoClone) runBlock(b block, exports string) string {
	for _, s := range b.steps() {
		got := sandboxNotePattern.ReplaceAllString(c.run(exports+s.command), "")
		for i, line := range s.want {
			s.want[i] = peerNamePattern.ReplaceAllString(line, "peer-...")
		}
		if !matchesOutput(s.want, got) {
			c.t.Errorf("README.md:%d: %s:\n%s\nwant\n%s", s.line, s.command, got, strings.Join(s.want, "\n"))
		}
		switch {
		case strings.HasPrefix(s.command, "export "):
			exports += s.command + "\n"
		case strings.HasPrefix(s.command, "dfsctl where "):
			checkReplicaSpread(c.t, got)
		}
	}
	return exports
}

// designRowPattern matches the folders and the command of a row in README's table of the design.
var designRowPattern = regexp.MustCompile("(?m)^\\|[^|]+\\| `([^|]+)` \\| (?:`(.+)` )?\\|$")

// checkDesignTable checks that the table's folders exist, that its commands succeed, and that the row for erasure
// coding shows shards.
func (c *repoClone) checkDesignTable(exports string, hasMounts bool) {
	table := findOnPage(c.t, loadPage(c.t, "README.md"), "(?s)\n## The design\n(.*?)\n## ")
	rows := designRowPattern.FindAllStringSubmatch(table, -1)
	if want := strings.Count(table, "\n| ") - 1; len(rows) != want {
		c.t.Fatalf("%d of %d rows have folders and at most one command", len(rows), want)
	}

	c.run(exports + "dfsctl wait healthy") // an example has stopped a peer
	for _, row := range rows {
		for folder := range strings.SplitSeq(row[1], "`, `") {
			if _, err := os.Stat(filepath.Join(repoRoot(c.t), folder)); err != nil {
				c.t.Error(err)
			}
		}
		if command := row[2]; command != "" && (hasMounts || !strings.Contains(command, "/mnt")) {
			output := c.run(exports + command)
			if strings.Contains(row[1], "blockstore/erasure") {
				checkShardSpread(c.t, output)
			}
		}
	}
}

// checkShardSpread checks that `where` shows five blocks, each with shards on three different peers.
func checkShardSpread(t *testing.T, where string) {
	t.Helper()
	rows := regexp.MustCompile(`(?m)  (peer-\d), (peer-\d), (peer-\d); any 2 shards `).FindAllStringSubmatch(where, -1)
	if len(rows) != 5 {
		t.Errorf("%d blocks have shards, want 5:\n%s", len(rows), where)
	}

	for _, row := range rows {
		if row[1] == row[2] || row[1] == row[3] || row[2] == row[3] {
			t.Errorf("the shards are on %q, want three different peers", row[1:])
		}
	}
}

// checkSamplePlacement checks that the announcement names two of three peers for each of the sample's twelve blocks.
func checkSamplePlacement(t *testing.T, output string) {
	t.Helper()
	rows := regexp.MustCompile(`(?m)^  peer-\d has ([\d ]+)$`).FindAllStringSubmatch(output, -1)
	copies := map[string]int{}
	for _, row := range rows {
		for number := range strings.FieldsSeq(row[1]) {
			copies[number]++
		}
	}
	for number := range 12 {
		if copies[strconv.Itoa(number)] != 2 || len(rows) != 3 {
			t.Fatalf("block %d of the sample is not on two of three peers", number)
		}
	}
}

// checkReplicaSpread checks that `where` shows five blocks with two replicas each, on three peers.
func checkReplicaSpread(t *testing.T, where string) {
	t.Helper()
	peers := map[string]bool{}
	rows := regexp.MustCompile(`(?m)  (peer-\d), (peer-\d)$`).FindAllStringSubmatch(where, -1)
	for _, row := range rows {
		peers[row[1]], peers[row[2]] = true, true
	}
	if len(rows) != 5 || len(peers) != 3 {
		t.Errorf("the blocks are not spread:\n%s", where)
	}
}

// checkDashboardLink checks that the announced link logs a browser in.
func checkDashboardLink(t *testing.T, output string) {
	t.Helper()
	answer, err := http.Get(regexp.MustCompile(`http://127.0.0.1:\d+/login/\w+`).FindString(output))
	if err != nil {
		t.Fatal("the link to the dashboard:", err)
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK || len(answer.Cookies()) != 1 {
		t.Errorf("the link to the dashboard: %s", answer.Status)
	}
}

// /dev/fuse exists, as in some containers, but mounts are forbidden. The printed commands work, and `up` still refuses.
func TestMakeRunSkipsForbiddenMounts(t *testing.T) {
	testenv.NeedAll(t, "starts three clusters")
	for name, profile := range map[string]userProfile{
		"device":     {uid: nobodyUID, fuseMode: "600"},
		"setuid":     {uid: nobodyUID, fuseMode: "666", dropFlags: []string{"--no-new-privs"}},
		"capability": {fuseMode: "666", dropFlags: []string{"--bounding-set=-sys_admin", "--inh-caps=-sys_admin"}},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Parallel(t)
			c := newRepoClone(t, profile)

			output, stop := c.startDev(makeRun + " PEERS=1")
			if !strings.Contains(output, noMountsNotice) {
				t.Error("it does not say that there are no mounts")
			}

			for _, command := range regexp.MustCompile(`dfsctl (file|status) .*`).FindAllString(output, -1) {
				c.run(command)
			}
			c.run("test -s run/example.log; test ! -e run/1/mnt; test ! -e run/.trial")
			stop()
			c.run("! dfsd up --data run/1/data --mount drive")
		})
	}
}

// A trial mount that never ends, as under gVisor, counts as forbidden.
func TestMakeRunSkipsMountsIfTrialMountHangs(t *testing.T) {
	testenv.NeedAll(t, "waits for the limit of the trial mount")
	harness.Parallel(t)
	c := newRepoClone(t, userProfile{uid: nobodyUID, fuseMode: "666"})
	c.run(`printf '#!/bin/sh\nexec sleep 600\n' > bin/fusermount3; chmod +x bin/fusermount3`)
	output, _ := c.startDev(makeRun + " PEERS=1")
	if !strings.Contains(output, noMountsNotice+" (") || !strings.Contains(output, "a trial mount did not end") {
		t.Error("it does not say why there are no mounts")
	}
	checkDashboardLink(t, output)
}

func TestMakeRunStoresTheSampleAfterAnInterruptedStart(t *testing.T) {
	testenv.NeedAll(t, "starts a cluster twice")
	harness.Parallel(t)
	c := newRepoClone(t, userProfile{uid: nobodyUID})
	c.run("dfsd dev --sample >/dev/null & until test -e run/2/log; do sleep 0.02; done; kill $!; wait")

	output, _ := c.startDev(makeRun)
	checkSamplePlacement(t, output)
}

// The mounts of a start do not depend on those of the last one.
func TestMakeRunChoosesMountsAtEachStart(t *testing.T) {
	testenv.NeedAll(t, "starts a cluster five times")
	harness.Parallel(t)
	c := newRepoClone(t, userProfile{fuseMode: "600"})
	_, stop := c.startDev("dfsd dev --peers 2 --no-mount")
	stop()

	c.run("mkdir run/1/mnt; echo local > run/1/mnt/stray")
	_, stop = c.startDev(makeRun + " PEERS=2")
	c.run("echo hello > run/1/mnt/letter; grep hello run/2/mnt/letter; grep local run/1/mnt.saved-*/stray")
	c.run("test ! -e run/1/mnt/blocks") // only a new drive gets the sample
	stop()

	if err := os.Rename(c.dir, c.dir+" renamed"); err != nil {
		t.Fatal(err)
	}
	c.dir += " renamed"
	_, stop = c.startDev(makeRun + " PEERS=2")
	c.run("grep hello run/1/mnt/letter; test ! -e ../dfs")
	const stopSecond = "dfsd stop --data run/2/data; while test -e run/2/mnt; do sleep 0.1; done"
	c.run(stopSecond)
	c.run("dfsd up --data run/2/data >> run/2/log 2>&1 & until test -e run/2/mnt/letter; do sleep 1; done")
	c.run("sleep 3") // dev polls the mounts, and may miss a very short run
	c.run(stopSecond)
	stop()

	c.run(`dfsd config set --data run/2/data mount "$PWD/chosen"`)
	_, stop = c.startDev(makeRun + " PEERS=2")
	c.run("grep hello chosen/letter")
	stop()

	c.run("mkdir run/1/mnt; mount --bind /dev/null /dev/fuse")
	c.startDev(makeRun + " PEERS=2")
	c.run("test ! -e run/1/mnt; dfsctl file get /letter back --data run/1/data; grep hello back")
}
