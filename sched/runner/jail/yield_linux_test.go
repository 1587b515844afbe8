package jail

import (
	"cmp"
	"os"
	"os/exec"
	"testing"

	"dfs/net/mountinfo"
	"dfs/net/testenv"
)

// An outer control group stands for a machine that runs out of memory.
func TestOOMKillByOuterLimitIsDistinguished(t *testing.T) {
	self, _ := os.ReadFile("/proc/self/cgroup")
	mounts, _ := os.ReadFile(mountinfo.Self)
	hierarchy := findHierarchy(self, mounts)
	if !hierarchy.canLimit() {
		testenv.Lacks(t, testenv.ControlGroups, "this user has none")
	}

	for _, ownLimit := range []int64{16 << 20, 256 << 20} {
		const machineLimit = 48 << 20
		machine, err := hierarchy.newGroup(NewGroupName(), machineLimit, 10)
		if err != nil {
			t.Fatal(err)
		}
		defer machine.remove()
		if hierarchy.hasControllers {
			if err := writeSetting(machine.unifiedDir+"/cgroup.subtree_control", "+memory +pids"); err != nil {
				t.Fatal(err)
			}
		}

		inner := cgroupHierarchy{machine.unifiedDir, hierarchy.hasControllers, machine.memoryDir, machine.pidsDir}
		task, err := inner.newGroup(NewGroupName(), ownLimit, 10)
		if err != nil {
			t.Fatal(err)
		}
		defer task.remove()

		const script = `echo $$ >"$0/cgroup.procs" && head -c 100M /dev/zero | tail >/dev/null`
		out, err := exec.Command("sh", "-c", script, cmp.Or(task.memoryDir, task.unifiedDir)).CombinedOutput()
		if !task.hitMemoryLimit() || task.reachedOwnLimit() != (ownLimit < machineLimit) {
			t.Errorf("with a limit of %d MiB: killed %v, at its own limit %v; %v %s", ownLimit>>20,
				task.hitMemoryLimit(), task.reachedOwnLimit(), err, out)
		}
	}
}
