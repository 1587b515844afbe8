package cli

import (
	"path/filepath"

	"dfs/cluster/admin"
)

// UnmetFiles returns the paths of files with unmet layouts, as people on this machine know them.
func UnmetFiles(files []admin.UnmetFile, mount string) (paths []string) {
	for _, f := range files {
		path := Printable(pathInMount(mount, f.Path))
		if f.InTrash {
			path += " (in the trash)"
		}
		paths = append(paths, path)
	}
	return paths
}

// UnmetAdvice names one of those files, and the ways to end unmet layouts.
func UnmetAdvice(doc *admin.UnmetLayouts, mount string) string {
	advice := "add a peer, or as the administrator: " + admin.FitLayoutsCommand
	if files := UnmetFiles(doc.Files, mount); len(files) > 0 {
		advice = "for " + files[0] + ", " + advice
	}
	return advice
}

func pathInMount(mount string, path admin.Path) string {
	if mount == "" {
		return string(path)
	}
	return filepath.Join(mount, filepath.FromSlash(string(path)))
}
