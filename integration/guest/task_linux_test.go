package guest

// Under both kinds of services, a task has the controller cpu, without which Java ignores its limit of memory. Its
// weight is low, and that of dfs stays.
func checkTaskPriority(g guestSession) {
	const (
		showTaskLimits = `cd /sys/fs/cgroup; grep -ow cpu cgroup.controllers; cat cpu.weight /proc/self/oom_score_adj`
		showDFSWeights = `cd /sys/fs/cgroup$(systemctl $manager show --value --property=ControlGroup dfsd)
			cat cpu.weight dfs/cpu.weight`
	)
	checkWeights := func(asOwner func(lines string) string) {
		g.checkOutput(asOwner("dfsctl run -- sh -c "+quote(showTaskLimits)+" 2>~/waits"), "cpu\n10\n1000")
		g.checkOutput(asOwner(showDFSWeights), "100\n100")
	}
	g.install()

	g.run(installService + " && systemctl start dfs-ready")
	checkWeights(func(lines string) string { return lines })
	checkOOMKillsTask(g)
	g.run("dfsd service remove")

	g.run("loginctl enable-linger " + User + " && systemctl start user@1000")
	g.run(asUser("dfsd service install --mount ~/dfs && systemctl --user start dfs-ready"))
	checkWeights(func(lines string) string { return asUser("manager=--user\n" + lines) })
	g.run(asUser("dfsd service remove"))
}

// checkOOMKillsTask lets a large program grow until the kernel kills a process. That must be a small one of a task.
// The limit of the slice stands for the machine's memory, which would take long to fill.
func checkOOMKillsTask(g guestSession) {
	g.write("/srv/editor.py", `import os
def kills(): return open("/sys/fs/cgroup/system.slice/memory.events").read().split("oom_kill ")[1].split()[0]
before, kept = kills(), []
while kills() == before: kept.append(b"x" * (1 << 20))
print("survived", flush=True)
os._exit(0)
`)
	g.run(`dfsctl run --detach --at-most-once -- python3 -c 'x = b"x" * (30 << 20); print("up", flush=True)
import time; time.sleep(600)' >/srv/task`)
	g.await(`dfsctl task logs "$(cat /srv/task)" | grep up`)

	g.run(`used=$(cat /sys/fs/cgroup/system.slice/memory.current)
		systemctl set-property --runtime system.slice MemoryMax=$((used + 100000000))`)
	defer g.run("systemctl set-property --runtime system.slice MemoryMax=infinity")

	g.checkOutput("python3 /srv/editor.py", "survived")
	g.run(`dfsctl task wait "$(cat /srv/task)" 2>&1 | grep 'out of memory'`)
}
