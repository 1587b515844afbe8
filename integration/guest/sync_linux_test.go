package guest

// A user without root syncs a folder, which goes on after a reboot.
func checkSyncedFolder(g guestSession) {
	g.install()
	g.run("loginctl enable-linger " + User + " && systemctl start user@1000")
	g.run(asUser(`dfsd service install --mount ~/dfs; mkdir ~/synced; echo before >~/synced/letter
		dfsctl sync add ~/synced ~/dfs/synced; systemctl --user is-active dfs-sync`))

	g.ShutDown(g.t)
	g.Boot(g.t)

	g.run(asUser("echo after >~/synced/letter"))
	g.await(asUser("grep after ~/dfs/synced/letter"))

	g.run(asUser("dfsctl sync remove ~/synced; rm -r ~/synced; dfsd service remove"))
	g.checkOutput(asUser("systemctl --user is-active dfs-sync || find ~/.config -name 'dfs-sync*'"), "inactive")
}
