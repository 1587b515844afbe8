package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"dfs/integration/harness"
)

// localShare is the share of ext4, which has no snapshots.
const localShare = "[home]\npath = %s\nread only = no\noplocks = no\nvfs objects = fruit streams_xattr\n"

// photosBySamba adds photos to an old folder of 10,000 files, and to an empty one. dfs has two servers.
func photosBySamba(t *trial) {
	server, second := &machine{}, &machine{}
	var share struct{ Config string }
	if t.system == "ext4" {
		server = t.withDisk(harness.HardDisk)
		server.mount = server.disk.Dir
		second = server
		t.connectAll([]*machine{server})
		share.Config = fmt.Sprintf(localShare, server.mount)
	} else {
		t.start(server, second)
		server.peer.CtlJSON(&share, "serve", "samba", server.mount, "--print", "--name", "home", "--user", "root")
	}
	t.shell(second.mount, "mkdir large empty && seq -f large/IMG_%05g.JPG 10000 | xargs touch")
	t.shell(server.mount, "ls -l large empty") // ends the delegations
	smb := t.startSamba(server, share.Config)
	time.Sleep(settleTime)

	for _, folder := range []string{"large", "empty"} {
		s := photos(folder, 100)
		source := t.TempDir()
		t.check(s.write(source))
		before := fuseRequests(server)
		onSecond := t.startMeter(second, nanoseconds)
		spent := smb.upload(source, s)
		name := "a photo in the " + folder + " folder, "
		count := float64(s.count)
		t.headline(name+"processor ms", spent/1e6/count)
		if server.peer != nil {
			t.report(name+"processor ms of the second server", onSecond()/1e6/count)
			t.report(name+"FUSE requests", (fuseRequests(server)-before)/count)
		}
		t.check(s.read(second.mount))
	}
}

// sambaServer is an smbd on the loopback of a machine.
type sambaServer struct {
	t      *trial
	server *machine
	config string
}

func (t *trial) startSamba(m *machine, share string) sambaServer {
	smbd := harness.NeedProgram(t, "smbd", "samba samba-vfs-modules")
	dir := t.TempDir()
	smb := sambaServer{t, m, harness.ConfigureSamba(t, dir, "root", share)}
	t.startDaemon(m, smbd, "--foreground", "--configfile", smb.config, "--log-basename", dir)
	t.await("Samba", func() bool { return m.host.Do(smb.client("ls").Run) == nil })
	return smb
}

func (ss sambaServer) client(commands string) *exec.Cmd {
	return exec.Command(harness.NeedProgram(ss.t, "smbclient", "smbclient"), "//127.0.0.1/home", "--configfile",
		ss.config, "--user", "root%secret", "--command", commands)
}

// upload copies files from source into the share. It returns the processor time of the whole server without the client,
// in nanoseconds. The client then waits in "notify", because the meter would miss an smbd that has ended.
func (ss sambaServer) upload(source string, s fileSet) float64 {
	t := ss.t
	client := ss.client(fmt.Sprintf(`cd %s; prompt; mput *; cd ..; mkdir %[1]s.done; notify %[1]s.done`, s.dir))
	client.Dir = filepath.Join(source, s.dir)
	all := t.startMeter(ss.server, nanoseconds)
	t.check(ss.server.host.Do(client.Start))
	defer client.Wait()
	defer client.Process.Kill()
	t.await("the upload", func() bool {
		_, err := os.Stat(filepath.Join(ss.server.mount, s.dir+".done"))
		return err == nil
	})
	time.Sleep(settleTime)
	own, err := nanoseconds.read(fmt.Sprint("/proc/", client.Process.Pid))
	t.check(err)
	return all() - own
}
