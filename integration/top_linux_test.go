package integration

import (
	"encoding/json"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"

	"dfs/cluster/admin"
	"dfs/integration/harness"
)

// repeatAs runs a shell command in a peer's mount again and again, until the test ends.
func repeatAs(t *testing.T, p *harness.Peer, uid uint32, command string) {
	cmd := exec.Command("sh", "-c", `cd "$0"; while :; do `+command+`; sleep 0.05; done`, p.Mount)
	cmd.Dir = "/"
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Credential: &syscall.Credential{Uid: uid, Gid: uid}}
	must(t, cmd.Start())
	t.Cleanup(func() {
		syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		cmd.Wait()
	})
}

// writersInTop returns the programs and tasks that u sees writing, as "PEER UID NAME". It fails the test if u sees any
// row of another machine or user that want does not name.
func writersInTop(u shellUser, want []string) map[string]bool {
	var doc admin.MountLoads
	must(u.t, json.Unmarshal([]byte(u.run("cd /; dfsctl top --json --data "+u.peer.Data, 0, "")), &doc))

	writers := map[string]bool{}
	for _, mount := range doc.Mounts {
		for _, row := range slices.Concat(mount.Users, mount.Programs) {
			if row.UID == nil {
				u.t.Fatalf("user %d sees a row without a user: %+v", u.id, row)
			}
			prefix := fmt.Sprint(mount.Peer, " ", *row.UID, " ")
			isOwn := mount.Peer == u.peer.Name() && *row.UID == u.id
			if !isOwn && !slices.ContainsFunc(want, func(w string) bool { return strings.HasPrefix(w, prefix) }) {
				u.t.Fatalf("user %d on %s sees %s%+v", u.id, u.peer.Name(), prefix, row)
			}
			if name := row.Program + row.Task; name != "" && row.Written > 0 {
				writers[prefix+name] = true
			}
		}
	}
	return writers
}

func wantWritersInTop(u shellUser, want ...string) {
	u.t.Helper()
	eventually(u.t, "top shows the writers", func() error {
		if got := slices.Sorted(maps.Keys(writersInTop(u, want))); !slices.Equal(got, want) {
			return fmt.Errorf("user %d on %s sees %q, want %q", u.id, u.peer.Name(), got, want)
		}
		return nil
	})
}

// Ann is 3000 on the server and 3001 on the laptop, where Bob is 3000. The laptop has the role user.
func TestTopShowsEachUserThePermittedRows(t *testing.T) {
	harness.Parallel(t)
	programs := installForAllUsers(t)
	c := harness.Start(t, 1, harness.Options{})
	server := c.Peer(1)
	harness.Shell(t, server.Mount, "install -d -m 777 shared")
	laptop := c.AddWithFlags("--map-user", "3001=3000")
	ctlOK(t, server, "peer", "role", laptop.Name(), "user")
	waitUntil(t, "the role applies", func() bool {
		loads, err := laptop.Admin.MountLoads(t.Context())
		return err == nil && loads.OnlyThisMachine
	})
	user := func(p *harness.Peer, id uint32) shellUser {
		return shellUser{t: t, programs: programs, peer: p, id: id}
	}

	repeatAs(t, server, 3000, "cp /etc/passwd shared/a")
	repeatAs(t, server, 3001, "cat /etc/passwd > shared/b")
	repeatAs(t, laptop, 3001, "head /etc/passwd > shared/c")
	repeatAs(t, laptop, 0, "sort /etc/passwd > shared/d")

	wantWritersInTop(user(server, 0), "peer-1 3000 cp", "peer-1 3001 cat", "peer-2 0 sort", "peer-2 3000 head")
	wantWritersInTop(user(server, 3000), "peer-1 3000 cp", "peer-2 3000 head")
	wantWritersInTop(user(server, 3001), "peer-1 3001 cat")
	wantWritersInTop(user(laptop, 0), "peer-2 0 sort", "peer-2 3001 head")
	wantWritersInTop(user(laptop, 3001), "peer-2 3001 head")
	wantWritersInTop(user(laptop, 3000))
	wantWritersInTop(user(laptop, 65534)) // root is nobody on this mount, but its rows stay its own

	user(server, 0).run("dfsctl top", 0, "WRITTEN/S")
	user(laptop, 3001).run("dfsctl top", 0, "you see only your own programs")
}

func TestTopShowsTasksByID(t *testing.T) {
	harness.Parallel(t)
	programs := installForAllUsers(t)
	p := harness.Start(t, 1, harness.Options{}).Peer(1)
	root := shellUser{t: t, programs: programs, peer: p}
	eventually(t, "the control plane", func() error {
		return exec.Command(harness.Program("dfsctl"), "kv", "set", "a", "b", "--data", p.Data).Run()
	})

	out := root.run(`dfsctl run --detach -- sh -c 'while :; do date > a; sleep 0.05; done' 2>/dev/null`, 0, "")
	id := strings.TrimSpace(out)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(p.Ctl("task", "info", id))
		}
	})

	wantWritersInTop(root, "peer-1 0 "+id)
	root.run("cd /; dfsctl top --data "+p.Data, 0, "task "+id)
}

func TestTopWorksBesideTheLastRelease(t *testing.T) {
	harness.NeedFUSE(t)
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{ProgramsDir: harness.LastRelease().Programs(t)})
	old, updated := c.Peer(1), c.Peer(2)
	c.Update(updated)

	for p, want := range map[*harness.Peer]string{
		updated: "on peer-1 are unknown: its version of dfs does not count them",
		old:     "busiest users and programs: unknown",
	} {
		eventually(t, "top explains the missing rows", func() error {
			out, err := exec.Command(harness.Program("dfsctl"), "top", "--data", p.Data).CombinedOutput()
			if err != nil || !strings.Contains(string(out), want) {
				return fmt.Errorf("on %s: %v, want %q in:\n%s", p.Name(), err, want, out)
			}
			return nil
		})
	}
}
