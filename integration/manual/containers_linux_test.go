package manual

import (
	"strings"
	"testing"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

// prepareEngineScript fits podman to a machine that is itself a container, and makes the image of an app. The app
// notes its starts and stops on the drive. make has nothing left to build.
const prepareEngineScript = `cat >/etc/containers/containers.conf <<END
[containers]
default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
default_sysctls = []
netns = "host"
pids_limit = 0
[engine]
runtime = "runc"
END
printf '[storage]\ndriver="vfs"\nrunroot="/run/containers/storage"\ngraphroot="/var/lib/containers/storage"\n' \
	>/etc/containers/storage.conf
cat >/etc/systemd/system/share.service <<END
[Unit]
DefaultDependencies=no
Before=sysinit.target
[Service]
Type=oneshot
# runc unshares the mount that has a container's root, which would be / with the driver vfs.
ExecStart=mkdir -p /var/lib/containers
ExecStart=mount --bind /var/lib/containers /var/lib/containers
ExecStart=mount --make-rshared /
[Install]
WantedBy=sysinit.target
END
systemctl enable --now share
ln -s /bin/true /usr/bin/make; mkdir -p /src/bin /image/bin; cd /image; cp /bin/busybox bin; ln -s busybox bin/sh
cat >app <<'END'
note() { [ ! -d /dfs ] || { mkdir -p /dfs/drive/notes && echo $1 >>/dfs/drive/notes/$(hostname); }; }
trap 'note saved; exit' TERM
note started
sleep 9999 & wait
END
tar c . | podman import -q --change 'CMD ["/bin/sh", "/app"]' - localhost/notes`

// neverOnlineScript makes a machine wait for an unplugged port.
const neverOnlineScript = `cat >/etc/systemd/system/unplugged.service <<END
[Unit]
Before=network-online.target
[Service]
Type=oneshot
ExecStart=sh -c 'until [ -e /run/online ]; do sleep 0.1; done'
[Install]
WantedBy=network-online.target
END
systemctl enable unplugged`

// eventually repeats a command until it succeeds.
func (m machine) eventually(line string) {
	m.t.Helper()
	m.run("until " + line + "; do [ $SECONDS -lt 120 ] || { journalctl -n 60; exit 1; }; sleep 0.1; done")
}

// waitForAppNotes waits until the app has written exactly these words.
func (m machine) waitForAppNotes(words string) {
	m.t.Helper()
	m.eventually(`[ "$(xargs </srv/dfs/drive/notes/$(cat /app.name))" = '` + words + `' ]`)
}

// The server has a peer of its own, and the box has one in a container. Both run apps, and get their addresses late
// after a restart.
func TestContainersPageWorksWithPodman(t *testing.T) {
	testenv.NeedAll(t, "boots two machines")
	machines := bootMachinesWith(t, harness.Hosts(t, 1, nil)[0],
		[]string{"podman", "runc", "busybox-static"}, "server", "box")
	server, box := machines[0], machines[1]
	blocks := loadPage(t, "docs/containers.md").blocks
	if len(blocks) != 5 { // TestGuestDirectoryStaysReadOnly plays the last one
		t.Fatalf("the page has %d blocks, want 5", len(blocks))
	}

	runBlock := func(m machine, block int, words ...string) {
		t.Helper()
		m.run("cd /src; export BUILDAH_LAYERS=false\n" + // -e ignores a failure before &&
			strings.NewReplacer(append(words, " && ", "; ")...).Replace(blocks[block].text))
	}

	runBlock(server, 0)
	server.run("! dfsd service install --listen 10.8.0.9:9001", "...no address of this machine...", "...")
	server.run("dfsd service install --listen 10.8.0.1:9001")
	token := tokenPattern.FindString(server.start("dfsctl token create").waitForExit(0))

	server.run(prepareEngineScript)
	box.run(prepareEngineScript + "; cp /usr/local/bin/dfs* /src/bin")
	runBlock(box, 3, "TOKEN", token)

	for _, m := range machines {
		runBlock(m, 1, "IMAGE", "localhost/notes")
		runBlock(m, 2)
		m.run("podman exec app busybox hostname >/app.name; echo cat >/srv/dfs/drive/photos/1")
		m.waitForAppNotes("started")
	}
	server.run("! podman exec viewer busybox rm -f /photos/1", "...Read-only file system")

	box.rebootOffline()
	box.eventually("systemctl is-active default.target && test -S /var/lib/dfs/control.sock")
	box.run("! systemctl is-active container-app; busybox ip addr add 10.8.0.2/24 dev eth0", "inactive")
	box.waitForAppNotes("started saved started")
	checkProcessNamespace(box)

	server.run(neverOnlineScript)
	server.rebootOffline()
	server.eventually("systemctl show dfsd -p StatusText | grep 'waiting for the network'")
	server.run("busybox ip addr add 10.8.0.1/24 dev eth0")
	server.eventually("systemctl is-active systemd-user-sessions")
	server.run("touch /run/online")
	server.waitForAppNotes("started saved started")
	for _, m := range machines {
		m.run("systemctl start container-viewer; podman exec viewer busybox cat /photos/1", "cat")
		m.run("journalctl >/tmp/journal; ! grep 'ordering cycle' /tmp/journal")
	}

	checkAppsWithoutUnits(server)
	checkOrderOfServices(server)
}

// Only a peer without the host's processes warns.
func checkProcessNamespace(m machine) {
	m.run("podman logs dfs &>/tmp/dfs-log; ! grep -e '--pid host' /tmp/dfs-log")
	m.run(`podman run -d --name blind --network none --device /dev/fuse --cap-add SYS_ADMIN \
		--security-opt apparmor=unconfined dfs up --mount /drive`)
	m.eventually("podman logs blind |& grep -e '--pid host'")
	m.run("! podman exec blind dfsd doctor", "...", "fix: create the container with --pid host", "...")
}

// One app keeps a dead volume. Another one makes its directory while the peer is stopped, and writes there later.
func checkAppsWithoutUnits(m machine) {
	m.run("systemctl stop container-viewer; podman start viewer; systemctl stop dfsd")
	m.run("! mkdir /srv/dfs/drive/early", "...Operation not permitted")
	m.run(`chattr -i /srv/dfs/drive; mkdir -p /srv/dfs/drive/early/data; cd /srv/dfs/drive/early/data
		systemctl start dfs-ready; dfsctl wait healthy --timeout 2m; touch late; dfsctl status || :`,
		"...", "the files that the drive hides include:", `..."early"`, "...")
	m.run("! dfsd doctor", "...", "PROBLEM mounts the volume /photos of process ...", "...")
	m.run("podman restart viewer; dfsd doctor || :", "...", "ok mounts ...", "...")
}

// The lines of the installation page suit a service after which another one starts.
func checkOrderOfServices(m machine) {
	_, lines, _ := strings.Cut(loadPage(m.t, "docs/installation.md").text, "```ini\n")
	lines, _, _ = strings.Cut(lines, "```")
	m.run(`cd /etc/systemd/system; rest='[Service]\nExecStart=true\n[Install]\nWantedBy=multi-user.target\n'
		printf "` + lines + `$rest" >base.service; printf "[Unit]\nAfter=base.service\n$rest" >shop.service
		systemctl enable base shop; systemd-analyze verify --man=no multi-user.target &>/verdict
		! grep cycle /verdict`)
}
