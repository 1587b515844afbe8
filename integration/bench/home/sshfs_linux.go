package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"golang.org/x/sys/unix"

	"dfs/integration/harness"
)

const sshdConfig = `ListenAddress %s
HostKey %[2]s
AuthorizedKeysFile %[2]s.pub
AuthenticationMethods publickey
StrictModes no
Subsystem sftp internal-sftp
`

// startSSHFS serves a directory of the first machine. Laptops mount it with the default options, and the other
// machines use it directly.
func (t *trial) startSSHFS(machines []*machine) {
	t.connectAll(machines)
	server := machines[0]
	dir := t.TempDir()
	data := server.dataDir(t)
	key := filepath.Join(dir, "key")
	config := filepath.Join(dir, "config")
	t.check(os.Mkdir(data, 0o755))
	t.output(server, "ssh-keygen", "-t", "ed25519", "-N", "", "-f", key)
	t.check(os.WriteFile(config, fmt.Appendf(nil, sshdConfig, server.host.IP(), key), 0o600))

	t.check(unix.Mount("tmpfs", "/run", "tmpfs", 0, "mode=755")) // only this trial sees it
	t.check(os.Mkdir("/run/sshd", 0o755))
	sshd, err := exec.LookPath("sshd") // it refuses to start by a relative name
	t.check(err)
	t.startDaemon(server, sshd, "-D", "-e", "-f", config)
	t.await("sshd", func() bool { return isListening(server.host, "22") })

	for _, m := range machines {
		m.mount = data
		if !m.laptop {
			continue
		}
		m.mount = t.TempDir()
		t.startDaemon(m, "sshfs", "-f", "-F", os.DevNull, server.host.IP()+":"+data, m.mount,
			"-o", "IdentityFile="+key+",IdentitiesOnly=yes,BatchMode=yes",
			"-o", "StrictHostKeyChecking=accept-new,UserKnownHostsFile="+filepath.Join(dir, "hosts"))
		t.await("sshfs", func() bool { return len(harness.Mounts(m.mount)) > 0 })
		t.Cleanup(func() { _ = unix.Unmount(m.mount, unix.MNT_DETACH) })
	}
}
