package mount

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
)

// helperProfile is where AppArmor's rules for fusermount3 are. Ubuntu has them from 25.04 on: users may mount only in
// some directories.
const helperProfile = "/etc/apparmor.d/fusermount3"

// BlockedByAppArmor reports whether AppArmor keeps this user from mounting at point, and what an administrator types to
// allow it. Root mounts without the helper and is never blocked.
func BlockedByAppArmor(point string) (advice string, blocked bool) {
	enabled, err := os.ReadFile("/sys/module/apparmor/parameters/enabled")
	if os.Geteuid() == 0 || err != nil || strings.TrimSpace(string(enabled)) != "Y" {
		return "", false
	}

	profile, err := os.ReadFile(helperProfile)
	if err != nil {
		return "", false
	}

	localRules, _ := os.ReadFile("/etc/apparmor.d/local/fusermount3") // may be missing
	home, _ := os.UserHomeDir()
	if profileAllows(string(profile)+"\n"+string(localRules), point, home, os.Getuid()) {
		return "", false
	}
	return appArmorAdvice(point), true
}

// appArmorAdvice is one command line that adds a rule for point and loads it.
func appArmorAdvice(point string) string {
	dir := filepath.Clean(point) + "/"
	rule := "mount fstype=@{fuse_types} options=(nosuid,nodev) options in (ro,rw) -> " + dir + ", umount " + dir + ","
	return "choose a directory in your home or in /mnt, or as root: echo '" + rule +
		"' >> /etc/apparmor.d/local/fusermount3 && apparmor_parser -r " + helperProfile
}

// profileAllows reports whether some mount rule of a profile names point. Profiles without such rules allow everything.
func profileAllows(profile, point, home string, uid int) bool {
	variables := strings.NewReplacer("@{HOME}", home, "@{run}", "/run", "@{uid}", strconv.Itoa(uid))
	hasMountRule := false
	for line := range strings.Lines(profile) {
		_, rest, ok := strings.Cut(line, "->")
		targets := strings.Fields(rest)
		if !ok || len(targets) == 0 || !strings.HasPrefix(strings.TrimSpace(line), "mount ") {
			continue
		}
		hasMountRule = true
		re, err := regexp.Compile(globToRegexp(variables.Replace(strings.TrimSuffix(targets[0], ","))))
		if err == nil && re.MatchString(filepath.Clean(point)+"/") {
			return true
		}
	}
	return !hasMountRule
}

// globToRegexp turns a path of AppArmor's language into a regular expression: ** is anything, * anything but a slash,
// and {a,b} is a or b.
func globToRegexp(path string) string {
	p := regexp.QuoteMeta(path)
	p = strings.NewReplacer(`\*\*`, `.+`, `\*`, `[^/]*`, `\{`, `(?:`, `\}`, `)`).Replace(p)

	var b strings.Builder
	depth := 0
	for _, r := range p {
		switch r {
		case '(':
			depth++
		case ')':
			depth--
		case ',':
			if depth > 0 {
				r = '|'
			}
		}
		b.WriteRune(r)
	}
	return "^" + b.String() + "$"
}
