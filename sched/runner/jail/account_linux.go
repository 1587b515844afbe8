package jail

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
)

// account is the user's entry in /etc/passwd.
type account struct {
	name string
	// passwd replaces that file. It names the program's home, because Java and ssh ignore HOME. It also has a user
	// whose account exists only on another peer or in a directory service, because LibreOffice needs the entry.
	passwd []byte
}

func (s *Spec) findAccount() account {
	const nameField, uidField, homeField = 0, 2, 5
	user := s.user()
	uid := fmt.Sprint(user.UID)
	home := s.homeOfAccount()

	var found account
	text, _ := os.ReadFile("/etc/passwd") // otherwise the user is the only one
	for line := range strings.Lines(string(text)) {
		fields := strings.Split(line, ":")
		if len(fields) > homeField+1 && fields[uidField] == uid && line[0] != '#' {
			found.name = cmp.Or(found.name, fields[nameField])
			fields[homeField] = home
			line = strings.Join(fields, ":")
		}
		found.passwd = append(found.passwd, line...)
	}
	if found.name != "" {
		return found
	}

	name := "user" + uid
	if s.Bare != "" { // the program can ask the directory service, and is the user of this process
		return account{name: cmp.Or(os.Getenv("USER"), name)}
	}
	return account{name, fmt.Appendf(nil, "%s:x:%s:%d::%s:/bin/sh\n%s", name, uid, user.GID, home, text)}
}

// homeOfAccount returns the program's HOME if /etc/passwd can name it, and otherwise its private home.
func (s *Spec) homeOfAccount() string {
	for _, variable := range slices.Backward(s.Env) {
		home, ok := strings.CutPrefix(variable, "HOME=")
		if ok && strings.HasPrefix(home, "/") && !strings.ContainsAny(home, ":\n\x00") {
			return home
		}
	}
	return s.Home()
}

// environment returns the program's variables. Those of env come last, and so count.
func (a account) environment(env []string) []string {
	return dedupeEnv(append([]string{"USER=" + a.name, "LOGNAME=" + a.name}, env...))
}
