package guest

// openFile makes the shell a program that uses the drive: it has its working directory and a locked file there. It
// begins above the mount point. checkStillOpen checks the directory, the file and the lock.
const (
	openFile       = "cd dfs; exec 3>open; flock 3; printf a >&3; sync open\n"
	checkStillOpen = `
		printf b >&3
		[ "$(flock --nonblock --conflict-exit-code 9 open true || echo $?)" = 9 ] || { echo the lock is lost; exit 1; }
		exec 3>&- && grep -qx ab open`
)

// checkOpenFileSurvives runs lines that must replace the daemon, and must disturb neither a program nor the units.
func checkOpenFileSurvives(g guestSession, lines string) {
	g.t.Helper()
	const showDaemonPID = "cat /var/lib/dfs/serve.lock"
	g.run("systemctl start dfs-ready")

	invocationIDs, oldPID := g.run(showInvocationIDs), g.run(showDaemonPID)
	g.run(openFile + inSubshell(lines) + checkStillOpen)

	g.checkOutput(showInvocationIDs, invocationIDs)
	if g.run(showDaemonPID) == oldPID {
		g.t.Errorf("%s\nleaves the old daemon running", lines)
	}
	g.await(unitStatus + " | grep -x 'serving /dfs'")
}

// showInvocationIDs prints ids that change when a unit restarts.
const showInvocationIDs = "systemctl show --value --property=InvocationID dfsd dfs-ready"

// inSubshell runs lines without the directory and the file of openFile.
func inSubshell(lines string) string { return "(cd / && exec 3>&-\n" + lines + ")\n" }

// checkUpdateWithWebDAV runs update beside WebDAV services of root and of the user. Afterwards all must run the
// installed programs.
func checkUpdateWithWebDAV(g guestSession, update func()) {
	g.run(writeTestFiles)
	g.run("loginctl enable-linger " + User + " && systemctl start user@1000")

	const serve = "dfsctl serve webdav /dfs "
	const flags = "--install --no-tls --password-file ~/password --listen 127.0.0.1:"
	const install = "(umask 77 && echo " + password + " >~/password) && " + serve + flags
	g.run(install + "7422")
	g.run(asUser(install + "7423"))

	update()
	g.run("systemctl start dfs-ready")
	g.run(`for lock in up serve; do [ /proc/"$(cat /var/lib/dfs/$lock.lock)"/exe -ef /usr/bin/dfsd ]; done`)
	for home, port := range map[string]string{"/root": "7422", "/home/" + User: "7423"} {
		g.await(`[ /proc/"$(cat ` + home + `/.config/dfs/webdav/*/lock)"/exe -ef /usr/bin/dfsctl ]`)
		g.await(download + port + " | tail -c 300k | cmp - /dfs/random")
	}

	g.run(serve + "--uninstall && " + asUser(serve+"--uninstall"))
	g.run(verifyTestFiles)
}

const (
	password = "a-password-for-the-test"
	download = `bash -c 'exec 3<>/dev/tcp/127.0.0.1/$0 && printf "%s\r\n" "GET /random HTTP/1.0" "Host: 127.0.0.1:$0" \
		"Authorization: Basic $(printf any:` + password + ` | base64)" "" >&3 && cat <&3' `
)

// The package is installed over that of an older release. It restarts nothing, and names the steps.
func checkUpgradeWithStop(g guestSession) {
	g.run("dpkg -i /given/no-reload.deb && " + installService)
	checkUpdateWithWebDAV(g, func() {
		const showPIDs = "cat /var/lib/dfs/serve.lock && systemctl show --value --property=MainPID 'dfs-webdav-*'"
		pids := g.run(showPIDs)
		g.run(openFile + inSubshell("dpkg -i /given/new.deb >/root/said 2>&1") + checkStillOpen)
		g.run("grep 'stop all peers' /root/said")
		g.checkOutput(showPIDs, pids)

		g.run("systemctl stop dfsd && systemctl start dfsd dfs-ready")
		g.run("systemctl restart 'dfs-webdav-*' && " + asUser("systemctl --user restart dfs-webdav-\\*"))
	})
}

// The package is installed over that of the latest release.
func checkUpgrade(g guestSession) {
	g.run("dpkg -i /given/old.deb && " + installService)
	checkUpdateWithWebDAV(g, func() { checkOpenFileSurvives(g, "dpkg -i /given/new.deb") })
}

// The package is installed over itself.
func checkReinstall(g guestSession) {
	g.install()
	g.run(installService)
	checkUpdateWithWebDAV(g, func() { checkOpenFileSurvives(g, "dpkg -i /given/new.deb") })
}

// systemctl reload applies a new setting. With a wrong one it fails, and the peer runs on.
func checkReload(g guestSession) {
	g.install()
	g.run(installService)
	const settings = "/var/lib/dfs/dfsd.toml"
	g.run("touch " + settings + " && cp " + settings + " /root/settings")
	defer g.run("cp /root/settings " + settings)

	g.write(settings, `cache = "much"`)
	g.run(openFile + inSubshell("if systemctl reload dfsd; then exit 1; fi") + checkStillOpen)
	g.await("journalctl --unit dfsd | grep 'runs on as before'")

	g.write(settings, `zone = "attic"`)
	checkOpenFileSurvives(g, "systemctl reload dfsd")
	g.await("dfsctl peer list --json | grep attic")
	runTasks(g, "/dfs", "/var/lib/dfs", func(lines string) string { return lines })
}
