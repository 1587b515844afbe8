package jail

import (
	"regexp"
	"strings"
)

// credentialSetting matches a setting whose name announces a secret, or whose value is a URL with a user.
var credentialSetting = regexp.MustCompile(`(?i)(` +
	`(^|[^a-z])(pat|pw|pwd|pass|key|auth)|token|secret|passw(or)?d|passphrase|credentials?|apikey` +
	`)(_\w*)?\s*=|://[^/\s]+@`)

// withoutCredentials returns the lines NAME=VALUE of a file, except those that look like credentials. It also drops
// comments, in which people keep their earlier tokens.
func withoutCredentials(config string) (plain []byte) {
	setting := ""
	for line := range strings.Lines(config + "\n") { // R complains about a last line without its end
		text := strings.TrimSpace(line)
		if setting == "" && (text == "" || text[0] == '#' || text[0] == ';') {
			continue
		}

		setting += line
		if strings.HasSuffix(text, `\`) {
			continue
		}
		if !credentialSetting.MatchString(setting) {
			plain = append(plain, setting...)
		}
		setting = ""
	}
	return plain
}

// plainGitSection matches the start of a section that says how git treats files and commits. Others, such as http, url
// and credential, may hold passwords.
var plainGitSection = regexp.MustCompile(`(?i)^\[(advice|apply|branch|checkout|color|commit|core|diff|fetch|filter|` +
	`gc|index|init|log|merge|pack|protocol|pull|push|rebase|safe|status|user)[\s.\]]`)

// twoGitSections matches a line on which a second section starts.
var twoGitSections = regexp.MustCompile(`^\[[^\]]*\]\s*\[`)

// withoutGitCredentials returns the plain sections of git's settings. Without its filter, git would silently put
// pointers in place of the files of LFS.
func withoutGitCredentials(config string) []byte {
	var plain strings.Builder
	inPlainSection := false
	for line := range strings.Lines(strings.TrimPrefix(config, "\ufeff")) {
		if text := strings.TrimSpace(line); strings.HasPrefix(text, "[") {
			inPlainSection = plainGitSection.MatchString(text) && !twoGitSections.MatchString(text)
		}
		if inPlainSection {
			plain.WriteString(line)
		}
	}
	return withoutCredentials(plain.String())
}
