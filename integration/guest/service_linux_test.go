package guest

import "strings"

const (
	installService = "dfsd service install --mount /dfs"
	unitStatus     = "systemctl show --value --property=StatusText dfsd"

	// writeTestFiles writes files and their sums, and verifyTestFiles compares them.
	writeTestFiles = `cp -r /usr/share/common-licenses /dfs/ && head -c 300k /dev/urandom >/dfs/random
		find /dfs -type f -exec sync {} + -exec sha256sum {} + >/root/sums && sync /root/sums /root`
	verifyTestFiles = "sha256sum --check --quiet /root/sums"
)

func checkSystemService(g guestSession) {
	g.install()
	g.run(installService)
	g.await(unitStatus + " | grep -x 'serving /dfs'")

	g.checkOutput("find /etc/systemd/system -maxdepth 1 -name 'dfs*'", "") // the package's units are used
	g.run("dfsd service status && systemctl start dfs-ready")
	runTasks(g, "/dfs", "/var/lib/dfs", func(lines string) string { return lines })

	g.run("dfsd service remove")
	g.checkOutput("grep -c fuse.dfs /proc/mounts || systemctl is-active dfs-ready || :", "0\ninactive")
}

func checkUserService(g guestSession) {
	g.install()
	g.run("loginctl enable-linger " + User + " && systemctl start user@1000")
	g.run(asUser("dfsd service install --mount ~/dfs && dfsd service status && systemctl --user start dfs-ready"))

	// An update reloads the user's peer. Root cannot enter that mount, so the program runs beside the update.
	const awaitUpdate = `touch ~/.config/opened
		until [ -e /srv/updated ] && [ /proc/"$(cat ~/.local/share/dfs/serve.lock)"/exe -ef /usr/bin/dfsd ]; do
			sleep 0.5
		done`
	g.run(asUser(openFile+inSubshell(awaitUpdate)+checkStillOpen) + ` &
		until [ -e /home/` + User + `/.config/opened ]; do sleep 0.5; done
		dpkg -i /given/new.deb; touch /srv/updated; wait $!`)
	g.await(asUser("systemctl --user is-active dfsd | grep -x active"))

	const settings = "~/.local/share/dfs/dfsd.toml"
	g.run(asUser(`echo 'cache = "much"' >` + settings))
	g.run("dpkg -i /given/new.deb 2>&1 | grep 'the peer of " + User + " has not confirmed the update'")
	g.run(asUser("rm " + settings + " && dfsd reload"))

	runTasks(g, "~/dfs", "~/.local/share/dfs", asUser)
	g.run(asUser("dfsd service remove"))
	g.checkOutput("grep -c fuse.dfs /proc/mounts || :", "0")
}

// runTasks checks that tasks run, that they can use the drive, and that the sandbox hides the peer's data from them.
func runTasks(g guestSession, drive, dataDir string, asOwner func(lines string) string) {
	g.checkOutput(asOwner("cd "+drive+` && mkdir -m 777 work && cd work
		dfsctl run -- sh -c 'echo made >note' 2>~/waits && cat note`), "made")
	g.checkOutput(asOwner(`echo 'print(6 * 7)' >~/answer.py && dfsctl run ~/answer.py 2>~/waits`), "42")
	g.checkOutput(
		asOwner(`test -e `+dataDir+`/flags.json && dfsctl run -- sh -c 'test -e "$0" || echo hidden' `+
			dataDir+` 2>~/waits`),
		"hidden")
}

// writeAndKill closes 40 files in a new directory, and kills the daemon at once. Only its journal has the latest ones.
const writeAndKill = `python3 -c '
import os, time
daemon = int(open("/var/lib/dfs/serve.lock").read())
os.mkdir("/dfs/new")
for i in range(40):
    with open(f"/dfs/new/{i}", "w") as f:
        f.write(f"file {i}\n" * 100)
os.kill(daemon, 9)
while os.path.exists(f"/proc/{daemon}"):
    time.sleep(0.1)'`

// A killed daemon loses no closed file, and open ones go on. The mount ends only if `dfsd up` is killed too. Before
// Linux 6.5 it may then stay beneath the next one; mount(8) must not take that for the drive.
func checkDaemonCrash(g guestSession) {
	g.install()
	g.run(installService)

	checkOpenFileSurvives(g, writeAndKill)
	const countLines = "cat /dfs/new/* | grep -c '^file'"
	g.checkOutput(countLines+" || :", "4000")
	g.checkOutput("grep -c fuse.dfs /proc/mounts", "1")

	g.run("systemctl kill --signal KILL dfsd")
	g.await(`[ "$(systemctl show --value --property=NRestarts dfsd)" = 1 ]`)
	g.run("dfsctl wait ready")
	g.run("echo 'dfs /dfs dfs _netdev,nofail 0 0' >>/etc/fstab && umount /dfs && mount /dfs")
	g.checkOutput(countLines, "4000")
}

// The script of the installation test runs two peers by hand, and mounts by /etc/fstab. Here that starts the service.
func checkFstabMount(g guestSession) {
	g.install()
	g.run(". /given/testdata/two-peers.sh")
	g.checkOutput("systemctl is-active dfsd", "active")
}

// startThreePeers starts the machine's service, and two more peers that stand for other machines. All start at boot.
func startThreePeers(g guestSession) {
	g.install()
	g.run(installService)

	g.write("/etc/systemd/system/test-peer@.service", `[Service]
ExecStart=dfsd up --data /srv/%i --name %i --listen 127.0.0.1:%i --no-mount --http off --plane off
KillMode=mixed
[Install]
WantedBy=multi-user.target
`)

	g.run(`token=$(dfsctl token create --uses 2 | grep -o 'dfs1[^ ]*' | head -n 1)
		for port in 7002 7003; do mkdir -m 700 /srv/$port && echo $token >/srv/$port/join.token; done`)
	g.run("systemctl enable --now " + otherPeers)
	g.await(`[ "$(dfsctl peer list --json | grep -o '"voter": *true' | wc -l)" = 3 ]`)

	g.run("echo 'dfs /dfs dfs _netdev,nofail 0 0' >>/etc/fstab && dfsctl wait healthy")
	g.run(writeTestFiles)
}

const otherPeers = "test-peer@7002 test-peer@7003"

func checkReboot(g guestSession) {
	startThreePeers(g)

	g.ShutDown(g.t)
	g.Boot(g.t)
	g.checkOutput("systemctl is-system-running --wait || systemctl --failed", "running")
	g.run("dfsctl wait healthy && " + verifyTestFiles)
}

// Programs save three seconds after they are told to end: a service without any order, and a user's programs, on the
// machine's drive and on the user's own.
func checkSavesAtShutdown(g guestSession) {
	g.install()
	g.run(installService + " && mkdir -m 777 /dfs/work")

	g.write("/srv/editor", `trap 'sleep 3; echo saved >"$1"; exit' TERM
: >"$1"
while :; do sleep 1; done
`)
	const startEditor = ` -p KillMode=mixed sh /srv/editor $file && until [ -e $file ]; do sleep 0.5; done`

	g.run("loginctl enable-linger " + User + " && systemctl start user@1000")
	g.run(asUser("dfsd service install --mount ~/dfs --listen 127.0.0.1:7002 --http off --plane off"))
	g.run("file=/dfs/work/service; systemd-run" + startEditor)
	g.run(asUser("for file in /dfs/work/user ~/dfs/own; do systemd-run --user" + startEditor + "; done"))

	g.ShutDown(g.t)
	g.Boot(g.t)
	g.run("systemctl start dfs-ready user@1000")
	g.checkOutput(asUser("systemctl --user start dfs-ready && cat /dfs/work/* ~/dfs/own"), "saved\nsaved\nsaved")
}

// The boot ends, and so do a reload and a restart. A service that needs the drive waits until it works.
func checkBootWithoutMajority(g guestSession) {
	startThreePeers(g)
	g.write("/etc/systemd/system/test-reader.service", `[Unit]
Requires=dfs-ready.service
After=dfs-ready.service multi-user.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=`+verifyTestFiles+`
[Install]
WantedBy=multi-user.target
`)
	g.run("systemctl enable test-reader && systemctl disable " + otherPeers)

	g.ShutDown(g.t)
	g.Boot(g.t)
	g.await("systemctl is-active multi-user.target")

	if text := g.run(unitStatus); !strings.HasPrefix(text, "not serving: ") || !strings.Contains(text, "7002") {
		g.t.Errorf("the unit's status does not name the missing peers: %q", text)
	}

	g.run("systemctl reload dfsd && systemctl try-restart dfsd")
	g.checkOutput("systemctl is-active dfsd dfs-ready test-reader", "active\nactivating\ninactive")
	g.run("systemctl start " + otherPeers)
	g.await("systemctl is-active test-reader")
	g.await(unitStatus + " | grep -x 'serving /dfs'")
}

// All three peers lose power at once. Synced files survive.
func checkHardReset(g guestSession) {
	startThreePeers(g)
	g.run("sync && head -c 300k /dev/urandom >/dfs/last && sync /dfs/last /dfs")
	sum := g.run("sha256sum /dfs/last")

	g.CutPower()
	g.Boot(g.t)
	g.run("systemctl start dfs-ready && dfsctl wait healthy && " + verifyTestFiles)
	g.checkOutput("sha256sum /dfs/last", sum)
}

// The daily index leaves the drive out. Removal stops the peer, keeps its data, and leaves updatedb as it was.
func checkUpdatedbAndRemoval(g guestSession) {
	g.install()
	g.run(installService + " && touch /dfs/canary /root/canary")
	g.checkOutput("systemctl start plocate-updatedb && plocate canary", "/root/canary")
	g.run("dpkg -r dfs && test -d /var/lib/dfs/blocks")
	g.checkOutput("grep -c fuse.dfs /proc/mounts || :", "0")
	g.checkOutput("systemctl cat plocate-updatedb | grep dfs || dpkg --verify plocate", "")
}
