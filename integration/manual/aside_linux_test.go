package manual

import (
	"slices"
	"strings"
	"testing"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

// stopWithUnsentLetter closes a file before the mount misses the network. A slow machine may need several tries.
func (m machine) stopWithUnsentLetter() {
	m.t.Helper()
	m.nsenterArgs = slices.Clone(m.nsenterArgs)
	m.nsenterArgs[slices.Index(m.nsenterArgs, "-c")+1] = `. "$0/machines.sh"
		for dir in /srv/drive/{1..5}; do
			on $1 sh -c "mkdir $dir; echo sent >$dir/first; sync $dir/first"
			ip -n $1 link set eth0 down
			on $1 sh -c "seq 999 >$dir/letter" && break
			ip -n $1 link set eth0 up
			on $1 dfsctl wait ready
		done
		on $1 systemctl stop dfsd
		ip -n $1 link set eth0 up`
	m.run("")
}

// Only the laptop survives, with a letter that it could not send. The new server has the old one's address.
func TestLaptopJoinsNewDriveAndSalvagesUnsentFile(t *testing.T) {
	testenv.NeedAll(t, "boots two machines")
	machines := bootMachines(t, harness.Hosts(t, 1, nil)[0], "server", "laptop")
	server, laptop := machines[0], machines[1]

	createDrive := func() string { return string(tokenPattern.Find(server.output("dfsd setup --yes"))) }
	const pipeToSetup = " | dfsd setup --yes --token-file - --machine laptop --store no --mount /srv/drive"
	laptop.run("echo " + createDrive() + pipeToSetup)
	laptop.stopWithUnsentLetter()

	server.run("dfsd service remove; rm -r /var/lib/dfs")
	token := createDrive()
	server.run("echo restored >/dfs/photo")

	laptop.run("! echo "+token+pipeToSetup, "...", "next: ...type aside")
	laptop.run("systemctl start --no-block dfsd; until dfsctl peer list | grep laptop; do sleep 0.1; done")
	command, dialogue, _ := strings.Cut(findOnPage(t, loadPage(t, "docs/recovery.md"), "old\\$ ([^`]*)"), "\n")
	laptop.start(command).replyUntilExit(nil).waitForExit(4)
	laptop.start(command).expect("/letter", "").answer(strings.Replace(dialogue, "TOKEN", token, 1)).
		expect("Nothing was deleted", "").expect("/letter", "").answer("or a laptop? [sometimes off] laptop").
		acceptDefaultsUntil("Done.").waitForExit(0)
	laptop.run("cat /srv/drive/photo", "restored")

	laptop.run("dfsd salvage /var/lib/dfs/old-drives/* --to /srv/saved || test $? = 6")
	laptop.run("seq 999 | cmp - $(ls /srv/saved/*/letter | tail -1)")
}
