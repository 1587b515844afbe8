package backup

import (
	"bytes"
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"dfs/net/fault"
)

const passwordMax = 4096 // bytes

var (
	// storagePrefixes begin the variables that restic and its helpers read. A schedule stores them.
	storagePrefixes = []string{"RESTIC_", "AWS_", "MINIO_", "B2_", "AZURE_", "GOOGLE_", "OS_", "ST_", "RCLONE_"}
	// generalVariables are the other variables that a schedule stores, in upper or lower case. SSH_AUTH_SOCK is not
	// among them, because an agent ends with its login.
	generalVariables = slices.Concat(searchPaths, []string{"HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY", "NO_PROXY",
		"SSL_CERT_FILE", "USER", "LOGNAME", "TZ", "GOMAXPROCS", "GOGC", "GOMEMLIMIT", "GODEBUG"})
	// searchPaths are the variables with directories in which programs look for files.
	searchPaths = []string{"PATH", "LD_LIBRARY_PATH", "TMPDIR", "HOME", "XDG_CONFIG_HOME", "SSL_CERT_DIR"}
	// reservedPrefixes begin the variables for which dfs sets the values.
	reservedPrefixes = []string{"RESTIC_PASSWORD", "RESTIC_REPOSITORY", "RESTIC_PROGRESS_FPS", "RESTIC_FROM_"}
	// pathSuffixes end the names of variables whose values are paths.
	pathSuffixes = []string{"_FILE", "_DIR", "CACERT", "_CERT", "APPLICATION_CREDENTIALS", "RCLONE_CONFIG"}
	// secretWords are in the names of variables whose values must not be shown.
	secretWords = []string{"SECRET", "KEY", "PASS", "TOKEN", "SAS"}
)

func hasPrefix(s string, prefixes []string) bool {
	return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(s, p) })
}

// StorageEnv returns the variables that concern the repository. Those in env replace the stored ones. Paths become
// absolute, because restic runs in the snapshot, where other users choose the names.
func StorageEnv(stored, env []string) (result []string) {
	values := map[string]string{}
	for _, v := range slices.Concat(stored, env) {
		name, value, _ := strings.Cut(v, "=")
		general := slices.Contains(generalVariables, strings.ToUpper(name))
		if !general && (!hasPrefix(name, storagePrefixes) || hasPrefix(name, reservedPrefixes) || value == "") {
			continue
		}

		if value == "" || slices.Contains(searchPaths, name) {
			value = onlyAbsolute(value)
		} else if slices.ContainsFunc(pathSuffixes, func(s string) bool { return strings.HasSuffix(name, s) }) {
			paths := []string{value}
			if name == "RESTIC_CACERT" {
				paths = strings.Split(value, ",")
			}
			for i := range paths {
				paths[i], _ = filepath.Abs(paths[i]) // empty without a current directory
			}
			value = strings.Join(paths, ",")
		}
		values[name] = value
	}

	for name, value := range values {
		if value != "" {
			result = append(result, name+"="+value)
		}
	}
	slices.Sort(result)
	return result
}

// inheritedEnv returns the other variables of this process that restic gets. It leaves out all that could make restic
// look for programs or files in its current directory.
func inheritedEnv(env []string) (result []string) {
	for _, v := range env {
		switch name, value, _ := strings.Cut(v, "="); {
		case hasPrefix(name, storagePrefixes):
		case slices.Contains(searchPaths, name):
			if value = onlyAbsolute(value); value != "" {
				result = append(result, name+"="+value)
			}
		default:
			result = append(result, v)
		}
	}
	return result
}

func onlyAbsolute(list string) string {
	paths := slices.DeleteFunc(filepath.SplitList(list), func(p string) bool { return !filepath.IsAbs(p) })
	return strings.Join(paths, string(filepath.ListSeparator))
}

// envValue returns the value that a program with these variables sees.
func envValue(env []string, name string) string {
	for _, v := range slices.Backward(env) {
		if value, ok := strings.CutPrefix(v, name+"="); ok {
			return value
		}
	}
	return ""
}

// resticEnv completes the stored variables with those of this process. The runs of a schedule get only the stored
// ones, so that the first run proves the later ones. But version 0.3.0 stored no PATH, and Windows needs many more.
func resticEnv(stored, processEnv []string, scheduled bool) []string {
	if scheduled && envValue(stored, "PATH") != "" && runtime.GOOS != "windows" {
		processEnv = nil
	}
	return slices.DeleteFunc(slices.Concat(inheritedEnv(processEnv), stored), func(v string) bool {
		dir, temporary := strings.CutPrefix(v, "TMPDIR=")
		if !temporary {
			return false
		}
		_, err := os.Stat(dir) // it may have ended with a login
		return err != nil
	})
}

// PasswordFile returns the file that ReadPassword reads, or "".
func PasswordFile(given string) string {
	if given == "" && os.Getenv("RESTIC_PASSWORD_COMMAND") == "" {
		return os.Getenv("RESTIC_PASSWORD_FILE")
	}
	return given
}

// ReadPassword returns the password from a file, or else from restic's variables, in restic's order. It returns nil if
// none of them is set.
func ReadPassword(ctx context.Context, file string) (password []byte, err error) {
	command := os.Getenv("RESTIC_PASSWORD_COMMAND")
	file = PasswordFile(file)
	switch {
	case file != "":
		f, err := os.Open(file)
		if err == nil {
			defer f.Close()
			password, err = io.ReadAll(io.LimitReader(f, passwordMax+1))
		}
		if err != nil {
			return nil, fault.WrapKind("password file", fault.Invalid, err)
		}
	case command != "":
		cmd := exec.CommandContext(ctx, "/bin/sh", "-c", command)
		if runtime.GOOS == "windows" {
			cmd = exec.CommandContext(ctx, "cmd", "/C", command)
		}
		cmd.Stderr = os.Stderr
		if password, err = cmd.Output(); err != nil {
			return nil, fault.WrapKind("RESTIC_PASSWORD_COMMAND", fault.Invalid, err)
		}
	case os.Getenv("RESTIC_PASSWORD") != "":
		return []byte(os.Getenv("RESTIC_PASSWORD")), nil
	default:
		return nil, nil
	}

	if len(password) > passwordMax || bytes.Contains(password, []byte{0}) {
		return nil, fault.New("password", fault.Invalid, "it must be text in UTF-8, of at most %d bytes", passwordMax)
	}
	// restic reads the same file in this way when it restores.
	if password = bytes.TrimSpace(bytes.TrimPrefix(password, []byte("\uFEFF"))); len(password) == 0 {
		return nil, fault.New("password", fault.Invalid, "it is empty")
	}
	return password, nil
}

// loginInAddress finds the password in the address of a proxy or a rest-server.
var loginInAddress = regexp.MustCompile(`://[^/:@]*(:[^/@]+@)`)

// newSecretRedactor returns a replacer that hides the values of secret variables.
func newSecretRedactor(env []string) *strings.Replacer {
	var pairs []string
	for _, v := range env {
		name, value, _ := strings.Cut(v, "=")
		if login := loginInAddress.FindStringSubmatch(value); login != nil {
			pairs = append(pairs, login[1], ":***@")
		}
		// A shorter value would match ordinary words, and so reveal itself.
		if len(value) >= 6 &&
			slices.ContainsFunc(secretWords, func(w string) bool { return strings.Contains(name, w) }) {
			pairs = append(pairs, value, "***")
		}
	}
	return strings.NewReplacer(pairs...)
}
