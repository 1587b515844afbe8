package main

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"dfs/integration/harness"
)

// startMooseFS runs a master on the first machine, a chunk server on each that stores, and a mount on all. As in
// ../moosefs.sh, files have two copies, and all other settings are the defaults.
func (t *trial) startMooseFS(machines []*machine) {
	t.connectAll(machines)
	master := machines[0]
	for _, m := range machines {
		data := m.dataDir(t)
		chunks := filepath.Join(data, "chunks")
		t.check(os.MkdirAll(chunks, 0o755))

		file := func(name string, lines ...string) string {
			path := filepath.Join(data, name)
			t.check(os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o644))
			return path
		}
		serve := func(program, port string, settings ...string) {
			settings = append(settings, "WORKING_USER=root", "WORKING_GROUP=root", "DATA_PATH="+data, "")
			t.startDaemon(m, program, "-f", "-c", file(program+".cfg", settings...), "start")
			t.await(program, func() bool { return isListening(m.host, port) })
		}

		if m == master {
			file("metadata.mfs", "MFSM NEW")
			serve("mfsmaster", "9421", "TOPOLOGY_FILENAME="+file("topology.cfg"),
				"EXPORTS_FILENAME="+file("exports.cfg", "* / rw,alldirs,admin,maproot=0:0\n"))
		}
		if !m.laptop {
			serve("mfschunkserver", "9422", "MASTER_HOST="+master.host.IP(),
				"HDD_CONF_FILENAME="+file("disks.cfg", chunks+"\n"))
		}

		m.mount = t.TempDir()
		t.startDaemon(m, "mfsmount", "-f", m.mount, "-H", master.host.IP())
		t.await("mfsmount", func() bool { return len(harness.Mounts(m.mount)) > 0 })
		t.Cleanup(func() { _ = unix.Unmount(m.mount, unix.MNT_DETACH) })
	}

	// The master knows all chunk servers once a new file gets a copy on each.
	servers := 0
	tries := 0
	for _, m := range machines {
		if !m.laptop {
			servers++
		}
	}
	t.output(master, "mfssetgoal", fmt.Sprint(servers), master.mount)
	t.await("the chunk servers", func() bool {
		tries++
		probe := fileSet{fmt.Sprint("probe", tries), 1, 1}
		return probe.writeAndSync(master.mount) == nil && t.lackingChunks(master, probe.names()[0], servers) == 0
	})
	t.output(master, "mfssetgoal", "2", master.mount)
}

func (t *trial) lackingChunks(m *machine, name string, copies int) (lacking int) {
	info := t.output(m, "mfsfileinfo", filepath.Join(m.mount, name))
	chunks := strings.Split(info, "\tchunk ")[1:]
	if len(chunks) == 0 {
		t.Fatalf("no chunks: %s", info)
	}
	for _, chunk := range chunks {
		if strings.Count(chunk, "status:VALID") < copies {
			lacking++
		}
	}
	return lacking
}

func isListening(h harness.Host, port string) bool {
	return h.Do(func() error {
		c, err := net.Dial("tcp", net.JoinHostPort(h.IP(), port))
		if err != nil {
			return err
		}
		return c.Close()
	}) == nil
}

// startDaemon runs a program on a machine until the scope ends.
func (t *trial) startDaemon(m *machine, program string, args ...string) {
	log, err := os.CreateTemp("", "log")
	t.check(err)
	defer log.Close()
	t.saveLog(filepath.Base(program)+"-"+m.host.IP(), log.Name())
	cmd := exec.Command(program, args...)
	cmd.Stdout, cmd.Stderr = log, log
	t.check(m.host.Do(cmd.Start))
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
}

// output runs a program on a machine.
func (t *trial) output(m *machine, program string, args ...string) string {
	var out strings.Builder
	cmd := exec.Command(program, args...)
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := m.host.Do(cmd.Run); err != nil {
		t.Fatalf("%s: %v: %s", cmd, err, &out)
	}
	return out.String()
}
