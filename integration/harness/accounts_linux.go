package harness

import (
	"fmt"
	"os/exec"
	"path/filepath"
)

// Accounts are lines that are added to /etc/passwd and /etc/group for the peers of a cluster. Each peer then has a
// mount namespace of its own, so all mount the drive at the same path, and the test reaches it only by Peer.EnterArgs.
//
// Such a test must not be parallel, because the namespaces would keep the mounts of other tests alive.
type Accounts struct{ Passwd, Group string }

const addAccounts = `mkdir -p "$0"
	(cat /etc/passwd; echo "$1") >"$0/passwd"; (cat /etc/group; echo "$2") >"$0/group"; chmod 644 "$0"/*
	mount --bind "$0/passwd" /etc/passwd; mount --bind "$0/group" /etc/group
	shift 2; exec "$@"`

// withAccounts returns a command that runs cmd as the peer's machine.
func (p *Peer) withAccounts(cmd *exec.Cmd) *exec.Cmd {
	accounts := p.cluster.opts.Accounts
	dir := filepath.Join(p.cluster.dir, fmt.Sprint("etc.", p.number))
	return exec.Command("unshare", append([]string{"--mount", "sh", "-ec", addAccounts, dir, accounts.Passwd,
		accounts.Group}, cmd.Args...)...)
}

// EnterArgs returns the words that run a command in the mount namespace of a running peer.
func (p *Peer) EnterArgs() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return []string{"nsenter", fmt.Sprintf("--mount=/proc/%d/ns/mnt", p.cmd.Process.Pid)}
}
