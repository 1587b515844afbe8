package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// syncPair is a local folder of a laptop, which dfsctl sync, Syncthing or rsync keeps equal to a folder of a server.
type syncPair struct {
	*trial
	server, laptop *machine
	local, remote  string
}

const rsyncConfig = "reverse lookup = no\n[home]\npath = %s\nread only = no\nuid = 0\ngid = 0\n"

// canSync reports whether the programs in a directory know synced folders.
func canSync(dir string) bool {
	help, _ := exec.Command(filepath.Join(dir, "dfsctl"), "sync", "--help").CombinedOutput()
	return strings.Contains(string(help), "dfsctl sync [command]")
}

// newPair prepares both machines. Nothing travels before firstCopy.
func (t *trial) newPair(mbit int) *syncPair {
	p := &syncPair{trial: t, server: &machine{mbit: mbit}, laptop: &machine{mbit: mbit, laptop: true}}
	switch all := []*machine{p.server, p.laptop}; t.system {
	case "syncthing":
		t.configureSyncthing(all)
		t.serveSyncthing(p.server)
		p.local, p.remote = p.laptop.mount, p.server.mount
	case "rsync":
		t.connectAll(all)
		p.local, p.remote = t.TempDir(), t.TempDir()
		config := filepath.Join(t.TempDir(), "config")
		t.check(os.WriteFile(config, fmt.Appendf(nil, rsyncConfig, p.remote), 0o600))
		t.startDaemon(p.server, "rsync", "--daemon", "--no-detach", "--config", config, "--log-file", "/dev/stderr")
		t.await("rsync", func() bool { return isListening(p.server.host, "873") })
	default:
		t.start(all...)
		p.local = t.TempDir()
		p.remote = filepath.Join(p.server.mount, "synced")
		t.check(os.Mkdir(p.remote, 0o755))
	}
	return p
}

// firstCopy makes the first copy, and returns its time without the start of Syncthing. The service keeps running.
func (p *syncPair) firstCopy() (took time.Duration) {
	names := p.names()
	began := time.Now()
	switch p.system {
	case "syncthing":
		p.serveSyncthing(p.laptop)
		began = time.Now()
		p.awaitNames(names)
		return time.Since(began)
	case "rsync":
		p.rsync(p.local)
		return time.Since(began)
	}
	sync := []string{"-i", "HOME=" + p.TempDir(), filepath.Join(p.programs(), "dfsctl"), "sync"}
	p.output(p.laptop, "env", append(sync, "add", p.local, filepath.Join(p.laptop.mount, "synced"), "--no-service")...)
	took = time.Since(began)
	p.startDaemon(p.laptop, "env", append(sync, "run")...)
	return took
}

// rsync carries the changes of one folder to the other, if it is the trial's system. The others need no command.
func (p *syncPair) rsync(changed string) {
	if p.system != "rsync" {
		return
	}
	from, to := p.local+"/", "rsync://"+p.server.host.IP()+"/home/"
	if changed == p.remote {
		from, to = to, from
	}
	p.output(p.laptop, "rsync", "--archive", "--delete", "--fsync", from, to)
}

// names lists the user's files on the laptop.
func (p *syncPair) names() []string {
	list := p.output(p.laptop, "find", p.local, "-path", p.local+"/.*", "-prune", "-o", "-type", "f", "-printf", `%P\0`)
	return strings.FieldsFunc(list, func(r rune) bool { return r == 0 })
}

// awaitNames waits for files on the server. All three systems give a file its name when it is complete.
func (p *syncPair) awaitNames(names []string) {
	for _, name := range names {
		for !exists(filepath.Join(p.remote, name)) { // the trial has a time limit
			time.Sleep(100 * time.Millisecond)
		}
	}
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// verify compares both folders without the systems' own files.
func (p *syncPair) verify() {
	p.output(p.laptop, "diff", "-rq", "--no-dereference", "-x", ".stfolder", "-x", ".dfs-sync*", p.local, p.remote)
}

// trafficMeter returns a function that tells the bytes on the laptop's link since now.
func (p *syncPair) trafficMeter() func() float64 {
	sentBefore, receivedBefore := p.laptop.host.Traffic()
	return func() float64 {
		sent, received := p.laptop.host.Traffic()
		return float64(sent - sentBefore + received - receivedBefore)
	}
}

// largestProcessMiB returns the MiB of the laptop's largest process with one of the names, from a line of its status.
func (p *syncPair) largestProcessMiB(label string, programs ...string) (largest float64) {
	for thread, kib := range p.readCounters(p.laptop, procCounter{"status", label}) {
		if program, _ := os.Readlink(thread + "/exe"); slices.Contains(programs, filepath.Base(program)) {
			largest = max(largest, kib/1024)
		}
	}
	if largest == 0 {
		p.Fatalf("the laptop runs none of %q", programs)
	}
	return largest
}
