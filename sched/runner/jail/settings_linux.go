package jail

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// settingPatterns match the files outside /usr that common programs read. Files that are meant for credentials are not
// among them: Maven's settings.xml, Subversion's servers, hgrc, npmrc, pip.conf, wgetrc, profile.d, and the settings of
// PHP's servers. Neither are secrets of accounts, keys, and the configuration of services.
var settingPatterns = strings.Fields(`
	/etc/alternatives /etc/ld.so.cache /etc/ld.so.conf /etc/ld.so.conf.d /etc/os-release /etc/debian_version
	/etc/group /etc/nsswitch.conf /etc/profile /etc/inputrc /etc/terminfo /etc/manpath.config
	/etc/locale.alias /etc/locale.conf /etc/localtime /etc/timezone /etc/magic /etc/mime.types
	/etc/gai.conf /etc/host.conf /etc/networks /etc/protocols /etc/resolv.conf /etc/services
	/etc/ca-certificates /etc/ca-certificates.conf /etc/crypto-policies /etc/pki/ca-trust /etc/pki/tls/certs
	/etc/ssl/certs /etc/ssl/openssl.cnf /etc/gnutls/config

	/etc/gitattributes /etc/subversion/config /etc/gdb
	/etc/mercurial/hgrc.d/cacerts.rc /etc/mercurial/hgrc.d/default-tools.rc /etc/mercurial/hgrc.d/hgext.rc
	/etc/java /etc/java-*-openjdk /etc/groovy /etc/maven/m2.conf /etc/maven/logging /etc/maven/toolchains.xml
	/etc/php/*/cli /etc/php/*/mods-available /etc/perl /etc/python3 /etc/python3.*
	/etc/R /etc/octaverc /etc/matplotlibrc /etc/openmpi

	/etc/libreoffice /var/lib/libreoffice /var/spool/libreoffice
	/etc/texmf /var/lib/texmf /etc/groff /etc/papersize /etc/sgml /etc/xml /var/lib/aspell
	/etc/ghostscript /var/lib/ghostscript /etc/ImageMagick-6 /etc/ImageMagick-7 /etc/X11/rgb.txt
	/etc/fonts /var/cache/fontconfig`)

// mixedPatterns match files below settingPatterns that their program needs, and in which people also keep credentials.
// A copy without the lines that look like these covers each file.
var mixedPatterns = []string{"/etc/R/Renviron.site", "/etc/php/*/cli/php.ini"}

// A copy of Open MPI's settings ends with openMPIAddition, which keeps its versions 4 and 5 from reading the memory of
// other processes. The filter refuses that, and Open MPI would print an error for each large message.
const (
	openMPIConfigPath = "/etc/openmpi/openmpi-mca-params.conf"
	openMPIAddition   = "\nbtl_vader_single_copy_mechanism = none\nsmsc = ^cma\n"
)

// gitConfigPath is shown as a copy, see withoutGitCredentials.
const gitConfigPath = "/etc/gitconfig"

// machineSettings are the settings that a sandbox shows.
type machineSettings struct {
	paths     []string
	private   []privatePath // below paths; only found for user 0, whom permissions do not stop
	copies    []settingsCopy
	gitConfig []byte
	foundAt   time.Time
}

// settingsCopy is the text that a task sees in place of a file.
type settingsCopy struct {
	name string
	text []byte
}

// privatePath is a file or directory that ordinary users cannot read.
type privatePath struct {
	name  string
	isDir bool
}

// settingsCache saves a series of tasks the search, which takes longer than the start of a sandbox.
var settingsCache struct {
	sync.Mutex
	ofRoot, ofOthers machineSettings
}

const settingsMaxAge = time.Second

func currentSettings(forRoot bool) machineSettings {
	settingsCache.Lock()
	defer settingsCache.Unlock()
	cached := &settingsCache.ofOthers
	if forRoot {
		cached = &settingsCache.ofRoot
	}
	if time.Since(cached.foundAt) > settingsMaxAge {
		*cached = findSettings(forRoot)
	}
	return *cached
}

func findSettings(forRoot bool) machineSettings {
	found := machineSettings{foundAt: time.Now()}
	for _, pattern := range settingPatterns {
		names, _ := filepath.Glob(pattern) // the patterns are valid
		found.paths = append(found.paths, slices.DeleteFunc(names, isPrivate)...)
	}

	if forRoot {
		for _, name := range found.paths {
			found.private = append(found.private, findPrivatePaths(name)...)
		}
	}

	for _, pattern := range mixedPatterns {
		names, _ := filepath.Glob(pattern)
		for _, name := range names {
			if file, text, ok := readPublicFile(name); ok {
				found.copies = append(found.copies, settingsCopy{file, withoutCredentials(text)})
			}
		}
	}

	if file, text, ok := readPublicFile(openMPIConfigPath); ok {
		found.copies = append(found.copies, settingsCopy{file, []byte(text + openMPIAddition)})
	}
	if _, text, ok := readPublicFile(gitConfigPath); ok {
		found.gitConfig = withoutGitCredentials(text)
	}
	return found
}

// readPublicFile returns the real path and the text of a file that ordinary users can read.
func readPublicFile(name string) (file, text string, ok bool) {
	file, err := filepath.EvalSymlinks(name)
	if err != nil || isPrivate(file) {
		return "", "", false
	}
	content, err := os.ReadFile(file)
	return file, string(content), err == nil
}

// isPrivate reports whether ordinary users cannot read a path, or cannot reach it.
func isPrivate(name string) bool {
	if info, err := os.Lstat(name); err != nil || !othersCanRead(info.Mode()) {
		return true
	}
	for dir := filepath.Dir(name); dir != "/"; dir = filepath.Dir(dir) {
		if info, err := os.Stat(dir); err != nil || info.Mode()&0o001 == 0 {
			return true
		}
	}
	return false
}

func othersCanRead(mode fs.FileMode) bool {
	return mode&0o004 != 0 && (!mode.IsDir() || mode&0o001 != 0)
}

// findPrivatePaths searches a tree. It follows no link, because a link shows nothing that the sandbox lacks.
func findPrivatePaths(top string) (paths []privatePath) {
	_ = filepath.WalkDir(top, func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.Type() == fs.ModeSymlink { // the task can read no more than this process
			return nil
		}
		if info, err := entry.Info(); err != nil || othersCanRead(info.Mode()) {
			return nil
		}

		paths = append(paths, privatePath{name, entry.IsDir()})
		if entry.IsDir() {
			return fs.SkipDir
		}
		return nil
	})
	return paths
}

func (s *syscallScript) mountSettings(settings machineSettings, trees map[string]int) {
	for _, name := range settings.paths {
		if tree, ok := trees[name]; ok {
			s.mountHostTree(name, tree)
		} else {
			s.mountHostPath(name)
		}
	}
	for _, private := range settings.private {
		s.hide(private)
	}
	for _, replacement := range settings.copies {
		s.coverWithCopy(replacement)
	}

	if settings.gitConfig != nil {
		s.describe("show", gitConfigPath)
		s.storeFile(gitConfigPath[1:], settings.gitConfig, 0o444)
	}
}

// coverWithCopy replaces a file of the new root, if it exists. The mount keeps the copy after its name is gone.
func (s *syscallScript) coverWithCopy(replacement settingsCopy) {
	const temporaryName = "copy"
	s.describe("show", replacement.name)
	s.storeFile(temporaryName, replacement.text, 0o444)
	s.call(unix.SYS_MOUNT, temporaryName, replacement.name[1:], "", unix.MS_BIND).tolerate(unix.ENOENT)
	s.call(unix.SYS_UNLINKAT, cwd, temporaryName, 0)
}

// emptyDir is a directory of the new root that stays empty.
const emptyDir = "var/empty"

// hide covers a path of the new root with an empty one, if it exists.
func (s *syscallScript) hide(path privatePath) {
	cover := "dev/null"
	if path.isDir {
		cover = emptyDir
	}
	s.describe("hide", path.name)
	s.call(unix.SYS_MOUNT, cover, path.name[1:], "", unix.MS_BIND).tolerate(unix.ENOENT)
}
