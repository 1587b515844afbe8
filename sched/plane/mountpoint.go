package plane

// SeenAs returns the path under which programs see a mount point. A path of Windows, which means nothing to other
// systems and to the built-in interpreters, is seen as /dfs.
func SeenAs(mount string) string {
	if len(mount) >= 2 && mount[0] != '/' && mount[1] == ':' {
		return "/dfs"
	}
	return mount
}
