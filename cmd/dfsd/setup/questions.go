package setup

import (
	"net/url"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/pflag"

	"dfs/cluster/identity"
	"dfs/cmd/dfsd/hook"
	"dfs/cmd/internal/cli/human"
	"dfs/cmd/internal/copying/backup"
	"dfs/cmd/internal/host/peerconf"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// Answers after parsing.
const (
	yes     = "yes"
	no      = "no"
	none    = "none"
	off     = "off"
	forever = "forever"
	keep    = "keep" // the present alert, which is not shown; or the present vote and storing

	defaultSnapshots = "hourly=24,daily=7,monthly=12"
)

// question is answered by its flag, or at the terminal.
type question struct {
	flag   string
	parse  func(string) (string, error) // gives all spellings of an answer one form
	usage  string
	secret bool // the flag names a file with the answer
}

var (
	joinQuestion  = &question{"join", parseSwitch, "yes: join the drive of another machine; no: create a drive", false}
	tokenQuestion = &question{"token-file", parseToken, "join with the token in this file; - is standard input", true}
	mountQuestion = &question{"mount", parseMount, "where the drive appears", false}
	kindQuestion  = &question{"machine", parseKind, "its kind: always-on, sometimes-off, laptop or workstation", false}
	storeQuestion = &question{"store", parseSwitch, "yes or no: a laptop or workstation stores replicas", false}
	spareQuestion = &question{"spare", parseSwitch, "yes or no: take the vote while the only voter is shut down", false}

	fileManagersQuestion = &question{"file-managers", parseSwitch,
		"yes or no: file managers show remote changes at once", false}
	runTasksQuestion = &question{"run-tasks", parseSwitch, "yes or no: this machine runs tasks", false}
	readableQuestion = &question{"stay-readable", parseSwitch, "yes or no: allow stale reads while the server is off",
		false}

	peopleQuestion = &question{"people", parseNames, "comma-separated users who get a directory; or none", false}
	groupQuestion  = &question{"group", parseGroup, "their group, which gets the shared folder; or none", false}
	mapQuestion    = &question{"map-accounts", parseSwitch, "yes or no: map UIDs and GIDs to those on the drive",
		false}
	samePersonQuestion = &question{"same-person", parseSwitch, "yes or no: two names with one UID are one person",
		false}
	ownersQuestion = &question{"change-owners", parseSwitch, "yes or no: chown existing directories to their users",
		false}
	shareQuestion = &question{"share-existing", parseSwitch, "yes or no: share an existing directory with the group",
		false}
	tasksQuestion = &question{"tasks", parseSwitch, "yes or no: the members of the group may run tasks", false}

	snapshotsQuestion = &question{"snapshots", parseSnapshots, "their schedule, such as hourly=24,daily=7; or off",
		false}
	alertQuestion = &question{"alert-file", parseAlert, "a file with the web address or the command for alerts",
		true}
	testAlertQuestion  = &question{"test-alert", parseSwitch, "yes or no: test the present alert", false}
	backupQuestion     = &question{"backup", parseRepository, "the repository of a daily backup; or none", false}
	backupTimeQuestion = &question{"at", parseTimeOfDay, "the backup's time of day, such as 03:00", false}
	backupKeepQuestion = &question{"keep", parseKeep, "the number of backups to keep; or forever", false}
	passwordQuestion   = &question{"password-file", parsePath, "a file with the password of the repository", false}
	inviteQuestion     = &question{"invite", parseSwitch, "yes or no: print a token for one more machine", false}

	questions = []*question{joinQuestion, tokenQuestion, mountQuestion, kindQuestion, storeQuestion, spareQuestion,
		peopleQuestion, groupQuestion, mapQuestion, samePersonQuestion, ownersQuestion, shareQuestion, tasksQuestion,
		snapshotsQuestion, alertQuestion, testAlertQuestion, backupQuestion, backupTimeQuestion, backupKeepQuestion,
		passwordQuestion, inviteQuestion, restoreQuestion, fileManagersQuestion, readableQuestion, runTasksQuestion}
)

func invalidError(format string, args ...any) error {
	return fault.New("setup", fault.Invalid, format, args...)
}

func switchText(on bool) string {
	if on {
		return yes
	}
	return no
}

func parseSwitch(text string) (string, error) {
	on, err := human.ParseSwitch(text)
	return switchText(on), err
}

// meansAnswer reports whether a text is a spelling of yes, or of no.
func meansAnswer(text, answer string) bool {
	parsed, err := parseSwitch(text)
	return err == nil && parsed == answer
}

// parseToken also finds the token in a pasted command.
func parseToken(text string) (string, error) {
	for word := range strings.FieldsSeq(text) {
		if _, err := identity.ParseToken(word); err == nil {
			return word, nil
		}
	}
	return "",
		invalidError("the token is mistyped or truncated; dfsctl token create on the other machine prints a new one")
}

// checkToken refuses a token that can no longer admit a machine.
func checkToken(text string) error {
	if t, err := identity.ParseToken(text); err == nil && !t.Expiry.IsZero() && time.Now().After(t.Expiry) {
		return invalidError("by this machine's clock the token has expired; dfsctl token create prints a new one")
	}
	return nil
}

func expandHome(text string) (string, error) {
	var f pflag.FlagSet
	path := peerconf.PathFlag(&f, "path", "", "")
	err := f.Set("path", text)
	return *path, err
}

func parsePath(text string) (string, error) {
	if meansAnswer(text, yes) || meansAnswer(text, no) {
		return "", invalidError("%q: write a path", text)
	}
	path, err := expandHome(text)
	if err != nil {
		return "", err
	}
	return filepath.Abs(path)
}

func parseMount(text string) (string, error) {
	point, err := parsePath(text)
	if err != nil {
		return "", err
	}
	return peerconf.ResolveMountPoint(point), nil
}

func parseNames(text string) (string, error) {
	names := strings.FieldsFunc(text, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
	if names = slices.DeleteFunc(names, func(name string) bool { return name == "and" }); len(names) == 0 {
		return "", invalidError("write the names of accounts, or none")
	}
	if text = strings.Join(names, ","); human.IsOff(text) {
		return none, nil
	}
	return text, nil
}

var groupName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9._-]{0,31}$`)

func parseGroup(text string) (string, error) {
	switch {
	case meansAnswer(text, no):
		return none, nil
	case meansAnswer(text, yes), !groupName.MatchString(text):
		return "", invalidError("%q: write the name of a group, such as family; or none", text)
	}
	return text, nil
}

func parseSnapshots(text string) (string, error) {
	switch {
	case meansAnswer(text, yes):
		return yes, nil
	case meansAnswer(text, no):
		return off, nil
	}
	r, err := meta.ParseSchedule(text)
	return r.Text(), err
}

// parseAlert returns a command, none or keep. Its error does not repeat the secret.
func parseAlert(text string) (string, error) {
	lower := strings.ToLower(text)
	switch {
	case meansAnswer(text, no):
		return none, nil
	case meansAnswer(text, yes), lower == "ntfy":
		return "", invalidError("write a web address or a command, or none")
	case lower == keep:
		return keep, nil
	case strings.HasPrefix(lower, "ntfy.sh/"):
		text = "https://" + text
	case !strings.HasPrefix(lower, "http://") && !strings.HasPrefix(lower, "https://"):
		return text, checkCommand(text)
	}
	address, err := url.Parse(text)
	if err != nil || address.Host == "" {
		return "", invalidError("write the web address like https://ntfy.sh/TOPIC")
	}
	return hook.PostCommand(address.String()), nil
}

var plainWord = regexp.MustCompile(`^[\pL\d_@:./+-]+$`)

// checkCommand refuses a single word that is no program, because it would replace an alert that works.
func checkCommand(text string) error {
	if _, err := exec.LookPath(text); err != nil && plainWord.MatchString(text) {
		return invalidError("that is no program, and no web address like https://ntfy.sh/TOPIC; " +
			`for mail, write a command: echo "$DFS_EVENT_TEXT" | mail -s dfs ADDRESS`)
	}
	return nil
}

func parseRepository(text string) (string, error) {
	switch {
	case meansAnswer(text, no):
		return none, nil
	case !strings.ContainsAny(text, "/:"):
		return "", invalidError("%q: write a path such as /mnt/usb/backup, or none", text)
	}
	text, err := expandHome(text)
	if err != nil {
		return "", err
	}
	r, err := backup.ParseRepository("--backup", text)
	return string(r), err
}

func parseTimeOfDay(text string) (string, error) {
	at, err := backup.ParseAt(text)
	if err != nil || *at == "" {
		return off, err
	}
	return *at, nil
}

func parseKeep(text string) (string, error) {
	runs, err := backup.ParseKeep(text)
	if err != nil {
		return "", err
	}
	return keepText(*runs), nil
}

func keepText(runs int) string {
	if runs == 0 {
		return forever
	}
	return strconv.Itoa(runs)
}
