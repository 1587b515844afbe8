package jail

import (
	"cmp"
	"fmt"
	"os"
	"strings"
)

// account is the user's entry in /etc/passwd.
type account struct {
	name string
	// passwd replaces that file if it lacks the user; otherwise it is nil. The account may exist only on another peer
	// or in a directory service, and programs such as LibreOffice do not start without it.
	passwd []byte
}

func (s *Spec) findAccount() account {
	user := s.user()
	text, _ := os.ReadFile("/etc/passwd") // otherwise the user is the only one
	uid := fmt.Sprint(user.UID)
	for line := range strings.Lines(string(text)) {
		if fields := strings.Split(line, ":"); len(fields) > 2 && fields[2] == uid && line[0] != '#' {
			return account{name: fields[0]}
		}
	}

	name := "user" + uid
	if s.Bare != "" { // the program can ask the directory service, and is the user of this process
		return account{name: cmp.Or(os.Getenv("USER"), name)}
	}
	return account{name, fmt.Appendf(nil, "%s:x:%s:%d::/tmp:/bin/sh\n%s", name, uid, user.GID, text)}
}

// environment returns the program's variables. Those of env come last, and so count.
func (a account) environment(env []string) []string {
	return dedupeEnv(append([]string{"USER=" + a.name, "LOGNAME=" + a.name}, env...))
}
